//! Finds the process that owns a local connection, from the kernel's tables. It must not know what the connection
//! carries.

use std::collections::HashMap;
use std::sync::{Condvar, Mutex};
use std::time::Instant;

/// The index of each socket's process, by the socket's port and its peer's.
type Owners = HashMap<(u16, u16), usize>;

/// Reading the tables takes many milliseconds, so lookups that wait at the same time share one reading. With one reading
/// each, a burst of connections would time out, be opened again, and never let up.
#[derive(Debug, Default)]
pub struct SocketOwners {
    /// This lock is released while the tables are read. If it were held, new lookups could keep taking it, and starve
    /// the older ones that only need to fetch their answer.
    readings: Mutex<Readings>,
    reading_ended: Condvar,
}

#[derive(Debug, Default)]
struct Readings {
    is_running: bool,
    /// The start time of the reading that found `last_owners`.
    last_begun_at: Option<Instant>,
    last_owners: Owners,
}

impl SocketOwners {
    /// Returns the index of the process that owns the socket from `port` to `peer_port`. The table is read in pieces, so
    /// a socket can be missed while others open and close. Retry if you need an answer.
    pub fn find(&self, port: u16, peer_port: u16, processes: &[Option<u32>]) -> Option<usize> {
        let asked_at = Instant::now();
        let is_stale = |readings: &Readings| readings.last_begun_at.is_none_or(|begun_at| begun_at < asked_at);
        let must_wait = |readings: &mut Readings| readings.is_running && is_stale(readings);
        let mut readings = self.reading_ended.wait_while(self.readings.lock().unwrap(), must_wait).unwrap();
        if is_stale(&readings) {
            readings.is_running = true;
            drop(readings);
            let read = if cfg!(target_os = "linux") { read_from_proc } else { read_with_lsof };
            let (last_begun_at, last_owners) = (Some(Instant::now()), read(processes).unwrap_or_default());
            readings = self.readings.lock().unwrap();
            *readings = Readings { is_running: false, last_begun_at, last_owners };
            self.reading_ended.notify_all();
        }
        readings.last_owners.get(&(port, peer_port)).copied()
    }
}

fn read_with_lsof(processes: &[Option<u32>]) -> Option<Owners> {
    let pids: Vec<String> = processes.iter().flatten().map(u32::to_string).collect();
    let mut lsof = std::process::Command::new("lsof");
    let output = lsof.args(["-b", "-w", "-n", "-P", "-a", "-iTCP", "-Fpn", "-p", &pids.join(",")]).output().ok()?;
    let mut owner = None;
    let parse_line = |line: &str| {
        // A line `pPID` precedes the sockets of that process.
        if let Some(pid) = line.strip_prefix('p') {
            owner = processes.iter().position(|process| *process == pid.parse().ok());
        }
        let (port, peer_port) = line.strip_prefix("n127.0.0.1:")?.split_once("->127.0.0.1:")?;
        Some(((port.parse().ok()?, peer_port.parse().ok()?), owner?))
    };
    Some(String::from_utf8_lossy(&output.stdout).lines().filter_map(parse_line).collect())
}

fn read_from_proc(processes: &[Option<u32>]) -> Option<Owners> {
    let running = processes.iter().enumerate().filter_map(|(index, process)| Some((index, (*process)?)));
    let by_inode: HashMap<String, usize> =
        running.flat_map(|(index, pid)| list_socket_inodes(pid).map(move |inode| (inode, index))).collect();
    let parse_port = |address: &str| u16::from_str_radix(address.strip_prefix("0100007F:")?, 16).ok();
    let parse_line = |line: &str| {
        let mut fields = line.split_ascii_whitespace().skip(1);
        let (local, remote) = (fields.next()?, fields.next()?);
        // Most lines are of closed connections, which are in the state TIME_WAIT.
        fields.next().filter(|state| *state != "06")?;
        Some(((parse_port(local)?, parse_port(remote)?), *by_inode.get(fields.nth(5)?)?))
    };
    Some(std::fs::read_to_string("/proc/net/tcp").ok()?.lines().filter_map(parse_line).collect())
}

fn list_socket_inodes(pid: u32) -> impl Iterator<Item = String> {
    let descriptors = std::fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    descriptors.filter_map(|entry| {
        let link = std::fs::read_link(entry.path()).ok()?;
        Some(link.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.to_owned())
    })
}
