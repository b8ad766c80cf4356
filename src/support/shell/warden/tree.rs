//! Stops a command and all its descendants.
//!
//! The process group is not used for this: it may be that of the calling script, and shells within it create other
//! groups. On Linux this process adopts orphans as a subreaper, so every process to stop is its descendant. Without
//! `/proc`, only the command itself can be signalled here. Other systems use `tracker` first.

use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, wait};
use std::time::Duration;
use tenure_env::host_time;

/// Interval for polling whether all processes have exited. It backs off for those that survive SIGKILL.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);

/// Sends `first` to all descendants, and SIGKILL from `kill_at` on, until this process has no more children.
/// Falls back to `signal_command` where descendants cannot be listed.
pub(super) async fn stop_descendants(signal_command: impl Fn(Signal), first: Signal, kill_at: Duration) {
    let signal_all = |signal| {
        let Some(all) = list_descendants() else { return signal_command(signal) };
        for pid in all {
            // A process may have just exited, or belong to another user, so errors are ignored.
            kill_process(pid, signal).ok();
        }
    };
    signal_all(first);
    // Resume stopped processes, so that they receive the signal too.
    signal_all(Signal::CONT);
    let mut pause = POLL_INTERVAL;
    loop {
        match wait(WaitOptions::NOHANG) {
            Ok(Some(_)) => continue,
            Ok(None) => {}
            Err(_) => return,
        }
        if host_time() >= kill_at {
            signal_all(Signal::KILL);
            pause = (2 * pause).min(POLL_INTERVAL_MAX);
        }
        tokio::time::sleep(pause).await;
    }
}

/// Returns all descendants of this process, or `None` if processes or their ids cannot be listed here.
fn list_descendants() -> Option<Vec<Pid>> {
    let own = Pid::from_raw(std::fs::read_link("/proc/self").ok()?.to_str()?.parse().ok()?)?;
    let entries = std::fs::read_dir("/proc").ok()?;
    let all = entries.flatten().filter_map(|entry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        // The name is truncated to 15 bytes, possibly in the middle of a character.
        let stat = std::fs::read(entry.path().join("stat")).ok()?;
        Some(Process { pid: Pid::from_raw(pid)?, parent: parse_parent_pid(&String::from_utf8_lossy(&stat))? })
    });
    let descendants = find_descendants(&all.collect::<Vec<_>>(), own);
    // A `/proc` from outside our PID namespace, as after `unshare --pid`, has other ids than we use.
    let Some(own_ids) = read_namespace_ids(own) else { return (own == getpid()).then_some(descendants) };
    Some(descendants.into_iter().filter_map(|pid| read_namespace_ids(pid)?.get(own_ids.len() - 1).copied()).collect())
}

/// Returns a process's id in each PID namespace, from that of `/proc` inwards.
fn read_namespace_ids(pid: Pid) -> Option<Vec<Pid>> {
    let status = std::fs::read(format!("/proc/{pid}/status")).ok()?;
    let status = String::from_utf8_lossy(&status);
    let ids = status.lines().find_map(|line| line.strip_prefix("NSpid:"))?;
    ids.trim().split('\t').map(|id| Pid::from_raw(id.parse().ok()?)).collect()
}

/// Parses the parent id from a `/proc/…/stat` line, `pid (name) state parent`. The name may contain anything.
fn parse_parent_pid(stat: &str) -> Option<Pid> {
    Pid::from_raw(stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()?)
}

struct Process {
    pid: Pid,
    parent: Pid,
}

/// Returns the descendants of `root`.
fn find_descendants(all: &[Process], root: Pid) -> Vec<Pid> {
    let mut found = vec![root];
    let mut at = 0;
    while let Some(parent) = found.get(at).copied() {
        found.extend(all.iter().filter(|process| process.parent == parent).map(|process| process.pid));
        at += 1;
    }
    found.split_off(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pid(number: i32) -> Pid {
        Pid::from_raw(number).unwrap()
    }

    #[test]
    fn parent_pid_is_parsed_whatever_the_process_name() {
        assert_eq!(parse_parent_pid("12 (sh) S 7 12 12 0"), Some(pid(7)));
        assert_eq!(parse_parent_pid("12 (a) Z 1 (b) c) R 7 12"), Some(pid(7)));
        for none in ["1 (init) S 0 1 1", "", "12 sh S 7"] {
            assert_eq!(parse_parent_pid(none), None, "{none}");
        }
    }

    #[test]
    fn descendants_are_found_in_any_order() {
        let all = [(9, 5), (5, 3), (3, 1), (4, 1), (6, 4), (7, 2), (8, 3)]
            .map(|(child, of)| Process { pid: pid(child), parent: pid(of) });
        assert_eq!(find_descendants(&all, pid(1)), [3, 4, 5, 8, 6, 9].map(pid));
        assert_eq!(find_descendants(&all, pid(9)), []);
    }
}
