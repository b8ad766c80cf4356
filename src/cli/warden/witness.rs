//! Finds out whether a signal was sent to the wrapper alone, or to the process group that it shares with the command.
//! In the second case the command has the signal already, and forwarding would deliver it twice.
//!
//! A signal does not say where it was sent. So a companion, the witness, stays in the group and records the signals that
//! it gets. The warden asks it before it forwards one.
//!
//! Invariant: without an answer from the witness, the signal is forwarded.

use super::protocol::Channel;
use crate::env::host_time;
use crate::exit::CliError;
use crate::signals::Signals;
use futures_util::stream::{once, unfold};
use futures_util::{Stream, StreamExt as _};
use rustix::process::{Pid, Signal, getpgid};
use std::os::fd::AsFd as _;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

pub(crate) const WITNESS_ARGUMENT: &str = "__witness";
/// A service manager signals the processes of a unit one by one, and begins with the wrapper.
const SETTLE_TIME: Duration = Duration::from_millis(20);
const SYSTEMD_UNIT_VARIABLE: &str = "INVOCATION_ID";
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// Two signals in quick succession may reach the wrapper as one. The spare sighting must not swallow a later signal.
const SIGHTING_LIFETIME: Duration = Duration::from_millis(500);

/// The companion's work: it answers each question with the signals since the last one.
pub(crate) async fn run_witness() -> Result<(), CliError> {
    let mut signals = Signals::listen_for_server()?;
    let channel = std::io::stdin().as_fd().try_clone_to_owned().and_then(|socket| Channel::new(socket.into()));
    let mut channel = channel.map_err(|error| CliError::io("standard input", &error))?;
    let mut seen = Vec::new();
    loop {
        tokio::select! {
            signal = signals.next() => seen.push(signal.as_raw()),
            question = channel.receive::<()>() => {
                if question.is_none() {
                    return Ok(());
                }
                while let Some(signal) = signals.take_pending().await {
                    seen.push(signal.as_raw());
                }
                channel.send(&std::mem::take(&mut seen));
            }
        }
    }
}

/// A signal that the wrapper or the warden has received.
pub(super) struct Received {
    pub(super) signal: Signal,
    pub(super) is_from_wrapper: bool,
    /// How long to wait before forwarding it.
    pub(super) delay: Duration,
}

/// A signal that the witness got. It cancels one copy from the wrapper and one from the warden, so it is stored twice.
struct Sighting {
    signal: i32,
    is_for_wrapper: bool,
    at: Duration,
}

/// The warden's connection to the witness.
pub(super) struct Witness {
    /// `None` if the command has its own process group.
    channel: Option<Channel>,
    unanswered: usize,
    sightings: Vec<Sighting>,
}

impl Witness {
    /// Waits until the witness handles signals.
    pub(super) async fn connect(channel: Option<Channel>) -> Self {
        let mut witness = Self { channel, unanswered: 0, sightings: Vec::new() };
        witness.fetch_sightings().await;
        witness
    }

    /// Returns the signals to forward, each when it is due. `group` is the wrapper's, if the command was started in it.
    pub(super) fn filter_signals(
        mut self,
        received: mpsc::Receiver<Received>,
        command: Pid,
        group: Option<Pid>,
    ) -> impl Stream<Item = Signal> {
        let start = async move {
            // The command has only just started, so it may have missed the signals so far.
            self.fetch_sightings().await;
            self.sightings.clear();
            (self, received)
        };
        let next_missed = move |(mut witness, mut received): (Self, mpsc::Receiver<Received>)| async move {
            loop {
                let next = received.recv().await?;
                if group.is_none() || !witness.has_seen(&next).await || getpgid(Some(command)).ok() != group {
                    return Some((next, (witness, received)));
                }
            }
        };
        let delay = async |next: Received| {
            if !next.delay.is_zero() {
                sleep(next.delay).await;
            }
            next.signal
        };
        // Checks run in order. Delays overlap, so that a second signal overtakes `--drain`.
        once(start).flat_map(move |state| unfold(state, next_missed)).map(delay).buffer_unordered(usize::MAX)
    }

    async fn has_seen(&mut self, received: &Received) -> bool {
        // The warden is outside the group, so its signal was sent to each process. systemd then includes the command,
        // but `killall` and `start-stop-daemon` do not.
        if !received.is_from_wrapper && std::env::var_os(SYSTEMD_UNIT_VARIABLE).is_none() {
            return false;
        }
        self.sightings.retain(|sighting| host_time() < sighting.at + SIGHTING_LIFETIME);
        let is_same = |sighting: &Sighting| {
            sighting.signal == received.signal.as_raw() && sighting.is_for_wrapper == received.is_from_wrapper
        };
        if !self.sightings.iter().any(is_same) {
            sleep(SETTLE_TIME).await;
            self.fetch_sightings().await;
        }
        self.sightings.iter().position(is_same).map(|index| self.sightings.remove(index)).is_some()
    }

    async fn fetch_sightings(&mut self) {
        let Some(channel) = &mut self.channel else { return };
        channel.send(&());
        self.unanswered += 1;
        while self.unanswered > 0
            && let Ok(Some(signals)) = timeout(ANSWER_TIMEOUT, channel.receive::<Vec<i32>>()).await
        {
            self.unanswered -= 1;
            for signal in signals {
                self.sightings.extend([true, false].map(|is_for_wrapper| Sighting {
                    signal,
                    is_for_wrapper,
                    at: host_time(),
                }));
            }
        }
    }
}
