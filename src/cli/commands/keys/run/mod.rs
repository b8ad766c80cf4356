//! `run`: runs a command with keys as its environment, and with `--restart` starts it again when they change.
//!
//! Invariants: two instances of the command never run at once. A running command is stopped only for an environment
//! that has been read completely, is valid and differs. This module must not know how keys become variables.

mod cache;
mod environment;

use super::follow::{RETRY_DELAY, wait_for_changes_to_settle};
use super::pages::Pager;
use crate::args::RunArgs;
use crate::client::{Method, Request};
use crate::exit::{CliError, OUTCOME_UNKNOWN, UNAVAILABLE, WRAPPER_FAILED};
use crate::guard::{CommandEnd, GuardedCommand, NO_DEADLINE};
use crate::session::{Session, print_note};
use crate::signals::{Signals, is_from_terminal, signal_exit_code};
use cache::Cache;
use environment::Environment;
use rustix::process::Signal;
use tokio::time::sleep;

pub(crate) async fn run(session: &mut Session, args: &RunArgs) -> Result<(), CliError> {
    session.reject_curl("run")?;
    let cache = args.cache.as_deref().map(|path| Cache::new(path, session.client.namespace(), args));
    let mut source = Source { session, args, revision: None, cache };
    let mut environment = source.read_or_load().await.map_err(|error| CliError::Failed {
        message: error.message(),
        hint: error.hint(),
        code: WRAPPER_FAILED,
    })?;
    let mut signals = Signals::listen()?;
    loop {
        environment.warnings().for_each(|warning| print_note(&format!("run: {warning}")));
        let command = GuardedCommand::start(&args.command, &environment.to_pairs(), args.grace, NO_DEADLINE);
        let mut command =
            command.map_err(|error| CliError::new(WRAPPER_FAILED, format!("start the command: {error}")))?;
        let changed = {
            let mut change = Box::pin(source.wait_for_other_environment(&environment));
            let mut may_restart = args.restart;
            loop {
                tokio::select! {
                    biased;
                    signal = signals.next() => {
                        // A command that is shutting down must not be started again.
                        may_restart &= !is_stop_signal(signal);
                        if !is_from_terminal(signal) {
                            command.forward_signal(signal);
                        }
                    }
                    end = command.wait_for_exit() => return end?.into_result(),
                    changed = &mut change, if may_restart => break changed,
                }
            }
        };
        print_note(&format!("run: {} changed; restarting the command", environment.describe_changes(&changed)));
        stop_for_restart(command, &mut signals).await?;
        environment = changed;
    }
}

fn is_stop_signal(signal: Signal) -> bool {
    signal == Signal::INT || signal == Signal::TERM
}

/// Stops the command and all that it started. Fails if it must not be started again.
async fn stop_for_restart(mut command: GuardedCommand, signals: &mut Signals) -> Result<(), CliError> {
    command.stop(Signal::TERM);
    let mut stop_signal = None;
    let end = loop {
        tokio::select! {
            biased;
            signal = signals.next() => if is_stop_signal(signal) {
                stop_signal = Some(signal);
            },
            end = command.wait_for_exit() => break end?,
        }
    };
    match (end, stop_signal) {
        (end @ CommandEnd::GuardKilled, _) => end.into_result(),
        (_, Some(signal)) => Err(CliError::SilentExit(signal_exit_code(signal))),
        (_, None) => Ok(()),
    }
}

/// Reads and watches the prefixes.
struct Source<'a> {
    session: &'a mut Session,
    args: &'a RunArgs,
    /// The revision of the last read, even if its keys made no valid environment.
    revision: Option<i64>,
    cache: Option<Cache<'a>>,
}

impl Source<'_> {
    /// Falls back to the cache in an outage. A refusal is no outage: the cache must not get around it.
    async fn read_or_load(&mut self) -> Result<Environment, CliError> {
        match (self.read().await, &self.cache) {
            (Err(error), Some(cache)) if matches!(error.exit_code(), UNAVAILABLE | OUTCOME_UNKNOWN) => {
                match cache.load() {
                    Ok(environment) => {
                        print_note(&format!(
                            "run: {}; starting with the cached variables in {}",
                            error.message(),
                            cache.path.display()
                        ));
                        Ok(environment)
                    }
                    Err(unusable) => Err(error.with_hint(format!("the cache cannot be used: {}", unusable.message()))),
                }
            }
            (read, _) => read,
        }
    }

    /// Reads all prefixes at one revision.
    async fn read(&mut self) -> Result<Environment, CliError> {
        let (mut environment, mut revision) = (Environment::default(), None);
        for prefix in &self.args.prefixes {
            let request = Request::new(Method::Get, "/v1/kv").with("prefix", &prefix.0);
            let mut pager = Pager::new(request.with_optional_param("revision", revision));
            let mut layer = environment.add_layer(&prefix.0, self.args.keep_case);
            while let Some(page) = pager.next_page(self.session).await? {
                revision = Some(page.revision);
                if let Err(error) = page.items.iter().try_for_each(|entry| layer.add(entry)) {
                    self.revision = revision;
                    return Err(error);
                }
            }
        }
        self.revision = revision;
        if self.args.fail_if_empty {
            environment.require_keys_in_every_prefix()?;
        }
        if let Some(Err(error)) = self.cache.as_ref().map(|cache| cache.save(&environment)) {
            print_note(&format!("run: cannot write the cache: {}", error.message()));
        }
        Ok(environment)
    }

    /// Waits until the keys make a valid environment that differs from `current`. Reports each problem once.
    async fn wait_for_other_environment(&mut self, current: &Environment) -> Environment {
        let mut reported = None;
        loop {
            let watch = Request::new(Method::Get, "/v1/watch");
            let watch = self.args.prefixes.iter().fold(watch, |watch, prefix| watch.append_param("prefix", &prefix.0));
            wait_for_changes_to_settle(&self.session.client, watch, self.revision, self.args.debounce).await;
            match self.read().await {
                Ok(environment) if !environment.has_same_variables(current) => return environment,
                Ok(_) => {
                    if reported.take().is_some() {
                        print_note("run: the command's environment is up to date again");
                    }
                }
                Err(error) => {
                    let problem = error.message();
                    if reported.as_ref() != Some(&problem) {
                        print_note(&format!("run: {problem}; the command keeps its current environment"));
                    }
                    reported = Some(problem);
                    sleep(RETRY_DELAY).await;
                }
            }
        }
    }
}
