//! The messages between a wrapper and its warden, each one line of JSON.
//!
//! Both ends are the same binary, so the format has no versions. It must not know what the command's claim is.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines};

/// The warden's name in `ps`. It differs from ours, so that after every `tenure` is killed by name the warden can still
/// stop the command.
pub(super) const WARDEN_PROCESS_NAME: &str = "command-guard";
/// The first argument that starts a warden. It is not a command that users would type.
pub(super) const WARDEN_ARGUMENT: &str = "__guard";

/// The process group of a command.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) enum Group {
    /// The wrapper's, so that the command can use the terminal.
    Shared,
    /// One of its own. Except for SIGINT, only the command gets forwarded signals, because it may pass them on.
    Own,
    /// Like `Own`, and SIGTERM reaches the whole group too. A job's `trap` waits for its foreground child.
    OwnForJob,
    /// One of its own, which gets forwarded signals as a whole.
    OwnSignalAll,
}

/// A message from the wrapper to the warden.
#[derive(Serialize, Deserialize)]
pub(super) enum Order {
    /// The command must have ended by this `host_time`. The first of these starts it.
    GoneBy(Duration),
    /// Forward this signal after the delay. One from the terminal has reached the wrapper's whole process group.
    Signal { number: i32, delay: Duration, is_from_terminal: bool },
    /// Stop the whole process tree, first with this signal.
    Stop(i32),
    /// The command was not interrupted, so the processes that it left may run on.
    Detach,
    /// What to revoke if the wrapper is killed. It replaces the last such order.
    Revoke(Option<Revocation>),
}

/// A lease, and how to reach its cluster.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Revocation {
    pub(super) endpoints: Vec<String>,
    pub(super) namespace: Option<String>,
    pub(super) authorization: Option<String>,
    pub(super) lease: String,
}

/// A message from the warden to the wrapper.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Report {
    Started,
    /// The command has exited and left processes running. The wrapper answers `Stop` or `Detach`.
    LeftProcesses,
    /// The command's wait status.
    Exited(i32),
    Stopped,
    NotStarted {
        message: String,
        code: u8,
    },
}

#[derive(Debug)]
pub(super) struct Channel {
    pub(super) socket: UnixStream,
    lines: Lines<BufReader<tokio::net::UnixStream>>,
}

impl Channel {
    pub(super) fn new(socket: UnixStream) -> std::io::Result<Self> {
        socket.set_nonblocking(true)?;
        let lines = BufReader::new(tokio::net::UnixStream::from_std(socket.try_clone()?)?).lines();
        Ok(Self { socket, lines })
    }

    pub(super) fn send(&self, message: &impl Serialize) {
        send_message(&self.socket, message);
    }

    /// Returns `None` once the other end is gone. Cancel safe.
    pub(super) async fn receive<T: DeserializeOwned>(&mut self) -> Option<T> {
        serde_json::from_str(&self.lines.next_line().await.ok()??).ok()
    }
}

/// Errors are ignored: if the other end is gone, `Channel::receive` says so.
pub(super) fn send_message(mut socket: &UnixStream, message: &impl Serialize) {
    if let Ok(line) = serde_json::to_string(message) {
        socket.write_all((line + "\n").as_bytes()).ok();
    }
}
