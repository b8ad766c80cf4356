//! Asks `ps` about a process, for systems without `/proc`.

/// Returns one column of `ps`, such as `state` or `rss`, or `None` if the process has exited.
pub fn read_column(pid: u32, column: &str) -> Option<String> {
    let mut ps = std::process::Command::new("ps");
    let output = ps.args(["-o", &format!("{column}="), "-p", &pid.to_string()]).output().expect("ps is installed");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
