//! The command that `run` starts, stops and forwards signals to.
//!
//! Invariants: two instances of it never run at once, and it is not started again once the user has asked it to stop.
//! This module must not know where its variables come from.

use super::cache::Cache;
use super::environment::Environment;
use crate::args::RunArgs;
use crate::rolling::{Program, Setback, Version};
use rustix::process::Signal;
use tenure_shell::exit::{CliError, DONE, WRAPPER_FAILED};
use tenure_shell::session::print_note;
use tenure_shell::signals::{Signals, signal_exit_code};
use tenure_shell::warden::{CommandEnd, NO_DEADLINE, WrappedCommand};

pub(super) struct Process<'a> {
    args: &'a RunArgs,
    cache: Option<&'a Cache<'a>>,
    signals: Signals,
    /// The command with its variables, while it runs.
    running: Option<(WrappedCommand, Environment)>,
}

fn is_stop_signal(signal: Signal) -> bool {
    signal == Signal::INT || signal == Signal::TERM
}

impl<'a> Process<'a> {
    pub(super) fn new(args: &'a RunArgs, cache: Option<&'a Cache<'a>>) -> Result<Self, CliError> {
        Ok(Self { args, cache, signals: Signals::listen_for_server()?, running: None })
    }

    /// Stops the command and all that it started. Fails if it must not be started again.
    async fn stop_for_restart(&mut self, command: WrappedCommand) -> Result<(), CliError> {
        let mut outcome = Ok(());
        let record_signals = async {
            loop {
                let signal = self.signals.next().await;
                if is_stop_signal(signal) {
                    outcome = Err(CliError::SilentExit(signal_exit_code(signal)));
                }
            }
        };
        command.stop_and_wait(Signal::TERM, record_signals).await?;
        outcome
    }
}

fn describe_end(end: Result<CommandEnd, CliError>, was_asked: bool) -> Setback {
    let to_exit = |end: CommandEnd| end.into_result().err().unwrap_or(CliError::SilentExit(DONE));
    match end {
        Ok(end @ CommandEnd::Exited(status)) if !was_asked => {
            Setback::Failed { why: format!("the command ended with {status}"), exit: to_exit(end) }
        }
        Ok(end) => Setback::Stopped(to_exit(end)),
        // It could not be started, which a changed PATH can cause.
        Err(error) if !was_asked => Setback::from_error(error),
        Err(error) => Setback::Stopped(error),
    }
}

impl Program<Environment> for Process<'_> {
    async fn start(&mut self, environment: &Environment) -> Result<(), Setback> {
        if let Some((command, former)) = self.running.take() {
            print_note(&format!("run: {} changed; restarting the command", former.describe_changes(environment)));
            self.stop_for_restart(command).await.map_err(Setback::Stopped)?;
        }
        let command = WrappedCommand::start(&self.args.command, &environment.to_pairs(), self.args.grace, NO_DEADLINE);
        let failed = |error| Setback::from_error(CliError::new(WRAPPER_FAILED, format!("start the command: {error}")));
        self.running = Some((command.map_err(failed)?, environment.clone()));
        Ok(())
    }

    async fn supervise<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Setback> {
        let (mut work, mut is_stopping) = (std::pin::pin!(work), false);
        loop {
            let wait_for_exit = async {
                match &mut self.running {
                    Some((command, _)) => command.wait_for_exit().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                biased;
                signal = self.signals.next() => {
                    is_stopping |= is_stop_signal(signal);
                    match &mut self.running {
                        Some((command, _)) => command.forward_signal(signal),
                        None if is_stopping => return Err(Setback::Stopped(CliError::SilentExit(signal_exit_code(signal)))),
                        None => {}
                    }
                }
                end = wait_for_exit => {
                    self.running = None;
                    return Err(describe_end(end, is_stopping));
                }
                // A command that is shutting down must not be started again.
                done = &mut work, if !is_stopping => return Ok(done),
            }
        }
    }

    fn keep(&mut self, version: &Version<Environment>) -> Result<(), Setback> {
        self.cache.inspect(|cache| cache.save(version));
        Ok(())
    }
}
