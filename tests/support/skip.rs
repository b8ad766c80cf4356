//! Finds optional tools, and reports the tests that this machine cannot run. It must not install anything.

use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;

/// Reports that `what` is not tested. With `TENURE_FAULTS_REQUIRED` set, the test fails instead.
pub fn report_skipped(what: &str, why: &str) {
    print_skipped(what, why);
    let is_required = std::env::var_os("TENURE_FAULTS_REQUIRED").is_some();
    assert!(!is_required, "TENURE_FAULTS_REQUIRED forbids skips: {what}: {why}");
}

/// Like `report_skipped`, for what even root with all tools may be unable to do. It never fails the test.
pub fn print_skipped(what: &str, why: &str) {
    let line = format!("SKIPPED {what}: {why} ({})\n", std::thread::current().name().unwrap_or("a test"));
    // The test runner hides what a passing test prints with `eprintln!`, but not what it writes to the handle.
    std::io::stderr().write_all(line.as_bytes()).expect("standard error is open");
}

pub fn is_installed(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .any(|folder| folder.join(program).metadata().is_ok_and(|file| file.is_file() && file.mode() & 0o111 != 0))
}

/// Reports `what` as skipped and returns true if `program` is not installed.
pub fn is_skipped_without(program: &str, what: &str) -> bool {
    let is_missing = !is_installed(program);
    if is_missing {
        report_skipped(what, &format!("{program} is not installed"));
    }
    is_missing
}

/// Reports `what` as skipped and returns true on other systems than Linux. `needs` names what they lack.
pub fn is_skipped_unless_linux(what: &str, needs: &str) -> bool {
    let is_other_system = cfg!(not(target_os = "linux"));
    if is_other_system {
        report_skipped(what, &format!("it needs {needs}"));
    }
    is_other_system
}

/// The library that shifts a process's clock.
pub fn find_faketime() -> Option<PathBuf> {
    let folders = std::fs::read_dir("/usr/lib").into_iter().flatten().flatten().map(|entry| entry.path());
    let folders = folders.chain(["/usr/lib".into(), "/usr/lib64".into(), "/usr/local/lib".into()]);
    folders.map(|folder| folder.join("faketime/libfaketimeMT.so.1")).find(|library| library.exists())
}
