//! Runs a command on changes, in the mode that `--mode` selects.
//!
//! Invariant: the checkpoint moves past a change only after the command has had its chance to handle it. In the modes
//! `each` and `latest` that is when it has exited, in the others when it has been started or signalled.

use super::checkpoint::Checkpoint;
use super::child::Running;
use super::show::next_change;
use crate::cli::args::{RunMode, Watch};
use crate::cli::exit::{CliError, code_of};
use crate::cli::session::note;
use crate::cli::signals::{Signals, exit_code};
use crate::client::{Follow, Followed, WatchEvent};
use rustix::process::Signal;
use std::pin::Pin;
use std::process::ExitStatus;
use tokio::time::Sleep;

pub(super) async fn run(
    follow: &mut Follow<'_>,
    args: &Watch,
    checkpoint: &mut Option<Checkpoint>,
    signals: &mut Signals,
) -> Result<(), CliError> {
    match args.mode {
        RunMode::Each => each(follow, args, checkpoint, signals).await,
        RunMode::Latest | RunMode::Restart | RunMode::Signal(_) => {
            Coalescing::new(args, checkpoint).await?.run(follow, signals).await
        }
    }
}

fn reached(checkpoint: &mut Option<Checkpoint>, position: Option<i64>) -> Result<(), CliError> {
    match (checkpoint, position) {
        (Some(checkpoint), Some(position)) => checkpoint.reached(position),
        _ => Ok(()),
    }
}

async fn each(
    follow: &mut Follow<'_>,
    args: &Watch,
    checkpoint: &mut Option<Checkpoint>,
    signals: &mut Signals,
) -> Result<(), CliError> {
    loop {
        let followed = tokio::select! {
            stop = signals.next() => return Err(CliError::Told(exit_code(stop))),
            followed = next_change(follow) => followed?,
        };
        if let Followed::Events(events) = followed {
            for event in &events {
                let mut child = Running::start(args, Some(event)).await?;
                let stop = tokio::select! {
                    status = child.ended() => {
                        tell(status?);
                        continue;
                    }
                    stop = signals.next() => stop,
                };
                child.stop(stop).await?;
                return Err(CliError::Told(exit_code(stop)));
            }
        }
        reached(checkpoint, follow.position())?;
    }
}

/// Reports a failed command. The watch continues.
fn tell(status: ExitStatus) {
    if !status.success() {
        note(&format!("watch: the command failed: {status}"));
    }
}

/// The state of the modes that merge many changes into one run or signal.
struct Coalescing<'a> {
    args: &'a Watch,
    checkpoint: &'a mut Option<Checkpoint>,
    child: Option<Running>,
    /// The newest change that the command has not received yet.
    due: Option<WatchEvent>,
    /// The debounce timer. It fires when there has been no change for long enough.
    quiet: Option<Pin<Box<Sleep>>>,
    /// The watch's current position. `covered` is its position when the command was last started or signalled.
    position: Option<i64>,
    covered: Option<i64>,
}

enum Happened {
    Stopped(Signal),
    Followed(Followed),
    Ended(ExitStatus),
    Quiet,
}

impl<'a> Coalescing<'a> {
    async fn new(args: &'a Watch, checkpoint: &'a mut Option<Checkpoint>) -> Result<Self, CliError> {
        // A command that gets signals must be running before the first change.
        let told = matches!(args.mode, RunMode::Signal(_));
        let child = if told { Some(Running::start(args, None).await?) } else { None };
        Ok(Self { args, checkpoint, child, due: None, quiet: None, position: None, covered: None })
    }

    async fn run(mut self, follow: &mut Follow<'_>, signals: &mut Signals) -> Result<(), CliError> {
        loop {
            let happened = match self.happens(follow, signals).await {
                Ok(happened) => happened,
                Err(error) => {
                    self.stop(Signal::TERM).await?;
                    return Err(error);
                }
            };
            match happened {
                Happened::Stopped(stop) => {
                    self.stop(stop).await?;
                    return Err(CliError::Told(exit_code(stop)));
                }
                Happened::Followed(followed) => {
                    if let Followed::Events(events) = followed
                        && let Some(newest) = events.into_iter().last()
                    {
                        self.due = Some(newest);
                        self.quiet = Some(Box::pin(tokio::time::sleep(self.args.debounce)));
                    }
                    self.position = follow.position();
                    if self.due.is_none() && self.child_is_done() {
                        reached(self.checkpoint, self.position)?;
                    }
                }
                Happened::Ended(status) => self.ended(status)?,
                Happened::Quiet => self.give().await?,
            }
        }
    }

    /// Returns whether the checkpoint may advance without waiting for a running command.
    fn child_is_done(&self) -> bool {
        self.args.mode != RunMode::Latest || self.child.is_none()
    }

    async fn happens(&mut self, follow: &mut Follow<'_>, signals: &mut Signals) -> Result<Happened, CliError> {
        // In mode `latest`, a change waits until the previous run has finished.
        let waits = self.args.mode == RunMode::Latest && self.child.is_some();
        let quiet = async {
            match &mut self.quiet {
                Some(quiet) if !waits => quiet.await,
                _ => std::future::pending().await,
            }
        };
        let ended = async {
            match &mut self.child {
                Some(child) => child.ended().await,
                None => std::future::pending().await,
            }
        };
        Ok(tokio::select! {
            stop = signals.next() => Happened::Stopped(stop),
            status = ended => Happened::Ended(status?),
            () = quiet => Happened::Quiet,
            followed = next_change(follow) => Happened::Followed(followed?),
        })
    }

    fn ended(&mut self, status: ExitStatus) -> Result<(), CliError> {
        self.child = None;
        match self.args.mode {
            // In signal mode, the watch exits with the command.
            RunMode::Signal(_) if status.success() => Err(CliError::Told(0)),
            RunMode::Signal(_) => Err(CliError::Told(code_of(status))),
            RunMode::Each | RunMode::Latest | RunMode::Restart => {
                tell(status);
                if self.args.mode == RunMode::Latest { reached(self.checkpoint, self.covered) } else { Ok(()) }
            }
        }
    }

    /// Passes the newest change to the command by signalling it or starting it again.
    async fn give(&mut self) -> Result<(), CliError> {
        self.quiet = None;
        let Some(event) = self.due.take() else { return Ok(()) };
        self.covered = self.position;
        match self.args.mode {
            RunMode::Signal(signal) => {
                if let Some(child) = &self.child {
                    child.signal(signal);
                }
            }
            RunMode::Each | RunMode::Latest | RunMode::Restart => {
                self.stop(Signal::TERM).await?;
                self.child = Some(Running::start(self.args, Some(&event)).await?);
            }
        }
        if self.args.mode == RunMode::Latest { Ok(()) } else { reached(self.checkpoint, self.covered) }
    }

    async fn stop(&mut self, signal: Signal) -> Result<(), CliError> {
        match self.child.take() {
            Some(child) => child.stop(signal).await,
            None => Ok(()),
        }
    }
}
