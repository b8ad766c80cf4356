//! Identifies the process that registered an instance, so that a successor on the same host knows at once whether it
//! has crashed.

use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Process {
    /// The boot id and PID namespace. A PID means nothing outside them.
    space: String,
    pid: i32,
    /// The start time in clock ticks. It is needed because PIDs are reused.
    started: u64,
}

impl Process {
    /// Returns the current process, or `None` if the system does not provide the details.
    pub(super) fn current() -> Option<Self> {
        let boot = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").ok()?;
        let numbers = std::fs::read_link("/proc/self/ns/pid").ok()?;
        let pid = i32::try_from(std::process::id()).ok()?;
        Some(Self { space: format!("{} {}", boot.trim(), numbers.display()), pid, started: read_start_time(pid)? })
    }

    /// Returns whether the process is alive, or `None` if that cannot be determined from here.
    pub(super) fn is_alive(&self) -> Option<bool> {
        if Self::current()?.space != self.space {
            return None;
        }
        let is_there = process_exists(self.pid)?;
        Some(is_there && read_start_time(self.pid).is_none_or(|started| started == self.started))
    }
}

/// Returns this host's name, or `localhost` if the system does not provide it.
#[must_use]
pub fn host_name() -> String {
    #[cfg(target_os = "macos")]
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    #[cfg(not(target_os = "macos"))]
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    if host.trim().is_empty() { "localhost".to_owned() } else { host.trim().to_owned() }
}

/// This also works for processes that `/proc` hides.
#[cfg(unix)]
fn process_exists(pid: i32) -> Option<bool> {
    use rustix::process::{Pid, test_kill_process};
    Some(test_kill_process(Pid::from_raw(pid)?) != Err(rustix::io::Errno::SRCH))
}

#[cfg(not(unix))]
fn process_exists(_: i32) -> Option<bool> {
    None
}

fn read_start_time(pid: i32) -> Option<u64> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // The name may contain anything, so count from its end: the state is field 3 and the start time is field 22.
    stat.rsplit_once(") ")?.1.split(' ').nth(19)?.parse().ok()
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;

    #[test]
    fn reused_pid_is_not_mistaken_for_the_same_process() {
        let own = Process::current().unwrap();
        assert_eq!(own.is_alive(), Some(true));
        assert_eq!(Process { started: own.started + 1, ..own.clone() }.is_alive(), Some(false));
        assert_eq!(Process { space: "elsewhere".to_owned(), ..own.clone() }.is_alive(), None);
        let mut ended = std::process::Command::new("true").spawn().unwrap();
        let pid = i32::try_from(ended.id()).unwrap();
        ended.wait().unwrap();
        assert_eq!(Process { pid, ..own }.is_alive(), Some(false));
    }
}
