//! Finds the process that owns a local connection, from the kernel's tables. It must not know what the connection
//! carries.

/// Returns the index of the process that owns the socket from `port` to `peer_port`. The table is read in pieces, so a
/// socket can be missed while others open and close. Retry if you need an answer.
pub(crate) fn find_owner(port: u16, peer_port: u16, processes: &[Option<u32>]) -> Option<usize> {
    if cfg!(not(target_os = "linux")) {
        return find_owner_with_lsof(port, peer_port, processes);
    }
    let socket = find_socket_name(port, peer_port)?;
    processes.iter().position(|process| process.is_some_and(|process| has_socket_open(process, &socket)))
}

fn find_owner_with_lsof(port: u16, peer_port: u16, processes: &[Option<u32>]) -> Option<usize> {
    let pids: Vec<String> = processes.iter().flatten().map(u32::to_string).collect();
    let mut lsof = std::process::Command::new("lsof");
    let output = lsof.args(["-b", "-w", "-n", "-P", "-a", "-iTCP", "-Fpn", "-p", &pids.join(",")]).output().ok()?;
    // A line `pPID` precedes the sockets of that process.
    let listing = String::from_utf8_lossy(&output.stdout);
    let (before, _) = listing.split_once(&format!("\nn127.0.0.1:{port}->127.0.0.1:{peer_port}\n"))?;
    let owner = before.lines().rev().find_map(|line| line.strip_prefix('p'))?.parse().ok()?;
    processes.iter().position(|process| *process == Some(owner))
}

/// Returns the socket's name as `/proc/<pid>/fd` shows it. Matches both ports, because several connections, including
/// old ones, can share one.
fn find_socket_name(port: u16, peer_port: u16) -> Option<String> {
    let at = |port: u16| format!("0100007F:{port:04X}");
    let ends = (at(port), at(peer_port));
    let table = std::fs::read_to_string("/proc/net/tcp").ok()?;
    let inode = table.lines().find_map(|line| {
        let fields: Vec<&str> = line.split_whitespace().collect();
        let is_it = fields.get(1) == Some(&ends.0.as_str()) && fields.get(2) == Some(&ends.1.as_str());
        is_it.then(|| fields.get(9).copied())?
    })?;
    Some(format!("socket:[{inode}]"))
}

fn has_socket_open(process: u32, socket: &str) -> bool {
    let Ok(open) = std::fs::read_dir(format!("/proc/{process}/fd")) else { return false };
    open.flatten().any(|entry| std::fs::read_link(entry.path()).is_ok_and(|link| link.as_os_str() == socket))
}
