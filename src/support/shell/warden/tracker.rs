//! Finds the processes of a command on systems that have no subreaper, such as macOS.
//!
//! There, a process whose parent exits is adopted by process 1 and stops being our descendant. So the tracker remembers
//! the descendants that `ps` has shown, and the warden refreshes it before sending any signal. A process that is
//! orphaned before it was seen is found only if the command has its own process group and the process is still in it.

use rustix::io::Errno;
use rustix::process::{Pid, Signal, getpid, kill_process, test_kill_process_group};
use std::cell::{Cell, RefCell};
use std::io;
use std::process::{Command, Stdio};
use std::sync::Once;
use std::time::Duration;
use tenure_env::host_time;
use tenure_telemetry::stderr;

/// Interval for polling whether all processes have exited. It backs off for those that survive SIGKILL.
const POLL_INTERVAL: Duration = Duration::from_millis(25);
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The time allowed for one run of `ps`. Polling ends this long before SIGKILL is due, so that it cannot delay it.
const LISTING_TIME: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct Tracker {
    /// The command's own process group. It is forgotten once it is empty, because its id may then be reused.
    group: Cell<Option<Pid>>,
    known: RefCell<Vec<Process>>,
}

#[derive(Debug)]
struct Process {
    pid: Pid,
    parent: Option<Pid>,
    group: Option<Pid>,
    /// The start time, which tells this process from a later one with the same id.
    started: String,
}

impl Tracker {
    pub(super) fn new(group: Option<Pid>) -> Self {
        Self { group: Cell::new(group), known: RefCell::default() }
    }

    /// Updates the list of the command's running processes. If `ps` fails, all are forgotten, because their ids may be
    /// reused unnoticed.
    pub(super) fn refresh(&self) {
        static WARNING: Once = Once::new();
        let all = list_processes().unwrap_or_else(|error| {
            let note = format!("cannot run ps, so the child processes of the command may keep running: {error}");
            WARNING.call_once(|| print_note(&note));
            Vec::new()
        });
        self.update(all, getpid());
    }

    /// Sends `first` to all processes of the command, and SIGKILL from `kill_at` on, until they have exited.
    pub(super) async fn stop(&self, first: Signal, kill_at: Duration) {
        self.refresh();
        self.signal_known(first);
        // Resume stopped processes, so that they receive the signal too.
        self.signal_known(Signal::CONT);
        while self.has_known() && host_time() + POLL_INTERVAL + LISTING_TIME < kill_at {
            tokio::time::sleep(POLL_INTERVAL).await;
            self.refresh();
        }
        if self.has_known() {
            tokio::time::sleep(kill_at.saturating_sub(host_time())).await;
        }
        let mut pause = POLL_INTERVAL;
        while self.has_known() {
            self.signal_known(Signal::KILL);
            tokio::time::sleep(pause).await;
            pause = (2 * pause).min(POLL_INTERVAL_MAX);
            self.refresh();
        }
    }

    /// Returns whether any process of the command is still running, after the command itself has been reaped.
    pub(super) fn has_orphans(&self) -> bool {
        // Most commands exit without a signal and leave nothing behind. They should not have to wait for `ps`.
        let is_group_empty = self.group.get().is_none_or(|group| test_kill_process_group(group) == Err(Errno::SRCH));
        if is_group_empty && !self.has_known() {
            return false;
        }
        self.refresh();
        self.has_known()
    }

    fn has_known(&self) -> bool {
        !self.known.borrow().is_empty()
    }

    fn signal_known(&self, signal: Signal) {
        for process in self.known.borrow().iter() {
            // A process may have just exited, or belong to another user, so errors are ignored.
            kill_process(process.pid, signal).ok();
        }
    }

    fn update(&self, all: Vec<Process>, warden: Pid) {
        let group = self.group.get().filter(|group| all.iter().any(|process| process.group == Some(*group)));
        self.group.set(group);
        let known = self.known.take();
        let (mut found, mut others): (Vec<_>, Vec<_>) = all.into_iter().partition(|process| {
            process.parent == Some(warden)
                || (group.is_some() && process.group == group)
                || known.iter().any(|seen| seen.pid == process.pid && seen.started == process.started)
        });
        let mut at = 0;
        while let Some(parent) = found.get(at).map(|process| process.pid) {
            found.extend(others.extract_if(.., |process| process.parent == Some(parent)));
            at += 1;
        }
        self.known.replace(found);
    }
}

/// Lists all running processes. It blocks, so the warden cannot reap `ps` by accident while it waits for its children.
fn list_processes() -> io::Result<Vec<Process>> {
    let mut ps = Command::new("/bin/ps");
    ps.args(["-A", "-o", "pid=", "-o", "ppid=", "-o", "pgid=", "-o", "state=", "-o", "lstart="]);
    // Start times are compared as text, so they must not follow the system's time zone.
    ps.env_clear().env("TZ", "UTC0").stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::null());
    let ps = ps.spawn()?;
    let ps_pid = Pid::from_child(&ps);
    let output = ps.wait_with_output()?;
    if !output.status.success() {
        return Err(io::Error::other(output.status.to_string()));
    }
    let listing = String::from_utf8_lossy(&output.stdout);
    Ok(listing.lines().filter_map(parse_process).filter(|process| process.pid != ps_pid).collect())
}

/// Parses a line of `ps`. Returns `None` for a zombie, which has already exited.
fn parse_process(line: &str) -> Option<Process> {
    let mut fields = line.split_whitespace();
    let mut next_id = || Pid::from_raw(fields.next()?.parse().ok()?);
    let (pid, parent, group) = (next_id()?, next_id(), next_id());
    let is_zombie = fields.next()?.starts_with('Z');
    (!is_zombie).then(|| Process { pid, parent, group, started: fields.collect::<Vec<_>>().join(" ") })
}

/// Prints a note without blocking. Few wardens ever print one, so the queue and its thread start only here.
pub(super) fn print_note(text: &str) {
    stderr::start_queue();
    crate::session::print_note(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    const WARDEN: i32 = 10;

    fn update(tracker: &Tracker, lines: &[&str]) -> Vec<i32> {
        let all = lines.iter().copied().filter_map(parse_process).collect();
        tracker.update(all, Pid::from_raw(WARDEN).unwrap());
        tracker.known.borrow().iter().map(|process| process.pid.as_raw_pid()).collect()
    }

    #[test]
    fn descendants_stay_known_after_their_parent_exits() {
        let tracker = Tracker::new(None);
        let before = ["  1 0 1 Ss 9:00", " 13 12 5 S 9:03", " 10 5 10 S 9:01", " 11 10 5 S+ 9:02", " 12 11 5 R 9:02"];
        assert_eq!(update(&tracker, &before), [11, 12, 13]);
        let after = ["11 10 5 Z 9:02", "12 1 5 S 9:02", "14 12 5 S 9:04", "15 1 5 S 9:04"];
        assert_eq!(update(&tracker, &after), [12, 14]);
    }

    #[test]
    fn reused_process_id_is_not_tracked() {
        let tracker = Tracker::new(None);
        assert_eq!(update(&tracker, &["11 10 5 S Sun Dec  6 09:02:00 2026"]), [11]);
        assert!(update(&tracker, &["11 1 5 S Sun Dec  6 09:07:00 2026"]).is_empty());
    }

    #[test]
    fn orphans_are_found_in_the_group_until_it_is_empty() {
        let tracker = Tracker::new(Pid::from_raw(11));
        assert_eq!(update(&tracker, &["1 0 1 Ss 9:00", "12 1 11 S 9:02", "13 12 13 S 9:02"]), [12, 13]);
        assert!(update(&tracker, &["1 0 1 Ss 9:00"]).is_empty());
        assert!(update(&tracker, &["11 1 11 S 9:09"]).is_empty());
    }
}
