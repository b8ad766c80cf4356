//! Runs a command on changes, in the mode that `--mode` selects.
//!
//! Invariant: the checkpoint never stays past a change whose command has failed. In the modes `each` and `latest` it
//! moves when the command has succeeded. In the others it moves when the command has been started or signalled, and in
//! `restart` it moves back if that command fails.

use super::checkpoint::Checkpoint;
use super::child::Running;
use crate::args::{RunMode, Watch};
use crate::feed::Feed;
use rustix::process::Signal;
use std::pin::Pin;
use std::process::ExitStatus;
use tenure_client::internal::follow::Position;
use tenure_shell::client::{WatchEvent, WatchUpdate};
use tenure_shell::exit::{CliError, status_to_exit_code};
use tenure_shell::session::print_note;
use tenure_shell::signals::{Signals, signal_exit_code};
use tokio::time::Sleep;

pub(super) async fn run(
    follow: &mut Feed,
    args: &Watch,
    checkpoint: &mut Option<Checkpoint>,
    signals: &mut Signals,
) -> Result<(), CliError> {
    match args.mode {
        RunMode::Each => run_for_each_event(follow, args, checkpoint, signals).await,
        RunMode::Latest | RunMode::Restart | RunMode::Signal(_) => {
            CoalescingRunner::new(args, checkpoint).await?.run(follow, signals).await
        }
    }
}

fn advance_checkpoint(checkpoint: &mut Option<Checkpoint>, position: Option<Position>) -> Result<(), CliError> {
    match (checkpoint, position) {
        (Some(checkpoint), Some(position)) => checkpoint.advance_to(position),
        _ => Ok(()),
    }
}

/// Gives a new checkpoint the position before the first change. Otherwise the next run would begin after that change.
fn start_checkpoint(checkpoint: &mut Option<Checkpoint>, follow: &Feed, events: &[WatchEvent]) -> Result<(), CliError> {
    let is_new = checkpoint.as_ref().is_some_and(|checkpoint| checkpoint.position().is_none());
    let first = events.first().filter(|first| is_new && !first.initial);
    let before = first.zip(follow.position()).map(|(first, now)| Position { revision: first.revision - 1, ..now });
    advance_checkpoint(checkpoint, before)
}

async fn run_for_each_event(
    follow: &mut Feed,
    args: &Watch,
    checkpoint: &mut Option<Checkpoint>,
    signals: &mut Signals,
) -> Result<(), CliError> {
    loop {
        let followed = tokio::select! {
            stop = signals.next() => return Err(CliError::SilentExit(signal_exit_code(stop))),
            followed = follow.next() => followed?,
        };
        if let WatchUpdate::Events(events) = followed {
            start_checkpoint(checkpoint, follow, &events)?;
            for event in &events {
                let mut child = Running::start(args, Some(event)).await?;
                let stop = tokio::select! {
                    status = child.wait_for_exit() => {
                        check_exit(status?, args)?;
                        continue;
                    }
                    stop = signals.next() => stop,
                };
                child.stop(stop).await?;
                return Err(CliError::SilentExit(signal_exit_code(stop)));
            }
        }
        advance_checkpoint(checkpoint, follow.position())?;
    }
}

/// A failed command ends a watch that has a checkpoint, so that no later change moves it. Any other watch continues.
fn check_exit(status: ExitStatus, args: &Watch) -> Result<(), CliError> {
    match &args.checkpoint {
        _ if status.success() => {}
        None => print_note(&format!("watch: the command failed: {status}")),
        Some(path) => {
            return Err(CliError::Failed {
                message: format!("the command failed: {status}; {} stays before that change", path.display()),
                hint: Some(
                    "run the watch again to retry the change. To skip changes that fail, make the command exit with 0, \
                     as with `sh -c 'COMMAND || true'`"
                        .to_owned(),
                ),
                code: status_to_exit_code(status),
            });
        }
    }
    Ok(())
}

/// The state of the modes that merge many changes into one run or signal.
struct CoalescingRunner<'a> {
    args: &'a Watch,
    checkpoint: &'a mut Option<Checkpoint>,
    child: Option<Running>,
    /// The newest change that the command has not received yet.
    pending_event: Option<WatchEvent>,
    /// The debounce timer. It fires when there has been no change for long enough.
    debounce_timer: Option<Pin<Box<Sleep>>>,
    /// The watch's current position. `delivered_position` is its position when the command was last started or
    /// signalled.
    position: Option<Position>,
    delivered_position: Option<Position>,
    /// Where the checkpoint was before the command was last started.
    checkpoint_before_start: Option<Position>,
}

enum RunnerEvent {
    StopSignal(Signal),
    WatchUpdate(WatchUpdate),
    ChildExited(ExitStatus),
    DebounceElapsed,
}

impl<'a> CoalescingRunner<'a> {
    async fn new(args: &'a Watch, checkpoint: &'a mut Option<Checkpoint>) -> Result<Self, CliError> {
        // A command that gets signals must be running before the first change.
        let told = matches!(args.mode, RunMode::Signal(_));
        let child = if told { Some(Running::start(args, None).await?) } else { None };
        Ok(Self {
            args,
            checkpoint,
            child,
            pending_event: None,
            debounce_timer: None,
            position: None,
            delivered_position: None,
            checkpoint_before_start: None,
        })
    }

    async fn run(mut self, follow: &mut Feed, signals: &mut Signals) -> Result<(), CliError> {
        loop {
            let happened = match self.wait_for_event(follow, signals).await {
                Ok(happened) => happened,
                Err(error) => {
                    self.stop_child(Signal::TERM).await?;
                    return Err(error);
                }
            };
            match happened {
                RunnerEvent::StopSignal(stop) => {
                    self.stop_child(stop).await?;
                    return Err(CliError::SilentExit(signal_exit_code(stop)));
                }
                RunnerEvent::WatchUpdate(followed) => {
                    // The new listing may be empty, and a signal needs no event.
                    if matches!((&followed, self.args.mode), (WatchUpdate::Reset(_), RunMode::Signal(_))) {
                        self.debounce_timer = Some(Box::pin(tokio::time::sleep(self.args.debounce)));
                    }
                    if let WatchUpdate::Events(events) = &followed {
                        start_checkpoint(self.checkpoint, follow, events)?;
                    }
                    if let WatchUpdate::Events(events) = followed
                        && let Some(newest) = events.into_iter().last()
                    {
                        self.pending_event = Some(newest);
                        self.debounce_timer = Some(Box::pin(tokio::time::sleep(self.args.debounce)));
                    }
                    self.position = follow.position();
                    if self.debounce_timer.is_none() && self.can_advance_checkpoint() {
                        advance_checkpoint(self.checkpoint, self.position.clone())?;
                    }
                }
                RunnerEvent::ChildExited(status) => self.handle_child_exit(status)?,
                RunnerEvent::DebounceElapsed => self.deliver_pending_event().await?,
            }
        }
    }

    /// Returns whether the checkpoint may advance without waiting for a running command.
    fn can_advance_checkpoint(&self) -> bool {
        self.args.mode != RunMode::Latest || self.child.is_none()
    }

    async fn wait_for_event(&mut self, follow: &mut Feed, signals: &mut Signals) -> Result<RunnerEvent, CliError> {
        // In mode `latest`, a change waits until the previous run has finished.
        let waits = self.args.mode == RunMode::Latest && self.child.is_some();
        let quiet = async {
            match &mut self.debounce_timer {
                Some(quiet) if !waits => quiet.await,
                _ => std::future::pending().await,
            }
        };
        let ended = async {
            match &mut self.child {
                Some(child) => child.wait_for_exit().await,
                None => std::future::pending().await,
            }
        };
        Ok(tokio::select! {
            stop = signals.next() => RunnerEvent::StopSignal(stop),
            status = ended => RunnerEvent::ChildExited(status?),
            () = quiet => RunnerEvent::DebounceElapsed,
            followed = follow.next() => RunnerEvent::WatchUpdate(followed?),
        })
    }

    fn handle_child_exit(&mut self, status: ExitStatus) -> Result<(), CliError> {
        self.child = None;
        match self.args.mode {
            // In signal mode, the watch exits with the command.
            RunMode::Signal(_) if status.success() => Err(CliError::SilentExit(0)),
            RunMode::Signal(_) => Err(CliError::SilentExit(status_to_exit_code(status))),
            RunMode::Each | RunMode::Latest | RunMode::Restart => {
                if let Some(checkpoint) = self.checkpoint.as_mut().filter(|_| !status.success()) {
                    checkpoint.go_back_to(self.checkpoint_before_start.take())?;
                }
                check_exit(status, self.args)?;
                if self.args.mode == RunMode::Latest {
                    advance_checkpoint(self.checkpoint, self.delivered_position.clone())
                } else {
                    Ok(())
                }
            }
        }
    }

    /// Passes the newest change to the command by signalling it or starting it again.
    async fn deliver_pending_event(&mut self) -> Result<(), CliError> {
        self.debounce_timer = None;
        let event = self.pending_event.take();
        self.delivered_position.clone_from(&self.position);
        match self.args.mode {
            RunMode::Signal(signal) => {
                if let Some(child) = &mut self.child {
                    child.send_signal(signal);
                }
            }
            RunMode::Each | RunMode::Latest | RunMode::Restart => {
                self.stop_child(Signal::TERM).await?;
                self.checkpoint_before_start = self.checkpoint.as_ref().and_then(Checkpoint::position);
                self.child = Some(Running::start(self.args, event.as_ref()).await?);
            }
        }
        if self.args.mode == RunMode::Latest {
            Ok(())
        } else {
            advance_checkpoint(self.checkpoint, self.delivered_position.clone())
        }
    }

    async fn stop_child(&mut self, signal: Signal) -> Result<(), CliError> {
        match self.child.take() {
            Some(child) => child.stop(signal).await,
            None => Ok(()),
        }
    }
}
