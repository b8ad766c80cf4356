//! `--rolling`: the instances of a service take a change in turns, and fall back if it leaves them unhealthy.
//!
//! Invariants: a running program is disturbed only during a turn, and for a version that was read during that turn. A turn
//! lasts until the program is healthy again, however long that takes. A failure is published before its turn ends, so the
//! next instance sees it.
//!
//! This module must not know whether a version is an environment or a file.

mod status;
mod turn;

use super::health_probe::HealthProbe;
use crate::args;
use crate::client::Client;
use crate::env::host_time;
use crate::exit::CliError;
use crate::session::print_note;
use status::{Failure, Registry, State, Status};
use std::convert::Infallible;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tokio::time::{sleep, timeout};
use turn::Turn;

const PROBE_INTERVAL: Duration = Duration::from_millis(250);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
const TTL_MIN: Duration = Duration::from_secs(1);

/// A configuration, and the last revision that changed one of its keys. Instances know a change by that revision.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Version<V> {
    pub(super) value: V,
    pub(super) revision: Option<i64>,
}

pub(super) enum Setback {
    /// The program does not work. `exit` is how the command ends if it has nothing to fall back to.
    Failed { why: String, exit: CliError },
    /// The command must end.
    Stopped(CliError),
}

impl From<Setback> for CliError {
    fn from((Setback::Failed { exit, .. } | Setback::Stopped(exit)): Setback) -> Self {
        exit
    }
}

impl Setback {
    pub(super) fn from_error(error: CliError) -> Self {
        Self::Failed { why: error.message(), exit: error }
    }
}

/// Where versions come from.
pub(super) trait Source<V> {
    /// Returns the newest version. If there is none, as in an outage, the source reports why.
    async fn read(&mut self) -> Option<Version<V>>;

    /// Returns when it is worth reading again.
    async fn wait_for_change(&mut self);

    /// Whether the program still has what it was last given.
    fn is_in_effect(&self, _value: &V) -> bool {
        true
    }
}

/// The program that gets the versions.
pub(super) trait Program<V> {
    /// Restarts or reloads the program.
    async fn start(&mut self, value: &V) -> Result<(), Setback>;

    /// Does `work`, unless the program ends or the user stops the command first.
    async fn supervise<T>(&mut self, work: impl Future<Output = T>) -> Result<T, Setback>;

    /// Records that a version has settled, so that it can be fallen back to after a restart.
    fn keep(&mut self, version: &Version<V>) -> Result<(), Setback>;
}

/// How a rollout begins.
pub(super) enum Beginning<V> {
    /// The program already has this version.
    Running(Version<V>),
    /// The program must be started, which takes no turn because it is not serving yet.
    Starting { newest: Version<V>, fallback: Option<Version<V>> },
}

/// One instance's part in the rollouts of a service.
pub(super) struct Fleet<'a> {
    args: &'a args::Rollout,
    /// The command's name, which begins each message.
    label: &'static str,
    client: Client,
    probe: Option<HealthProbe>,
    registry: Registry,
}

impl<'a> Fleet<'a> {
    /// Returns `None` without `--rolling`.
    pub(super) fn new(args: &'a args::Rollout, label: &'static str, client: &Client) -> Result<Option<Self>, CliError> {
        let Some(name) = &args.rolling else { return Ok(None) };
        if args.ttl < TTL_MIN {
            return Err(CliError::Usage("--ttl must be at least 1s".to_owned()));
        }
        let probe = args.health.as_ref().map(|at| HealthProbe::new(at, args.health_ca.as_deref(), PROBE_TIMEOUT));
        let registry = Registry::new(client.clone(), format!("rolling.{name}"), args.ttl, label);
        Ok(Some(Self { args, label, client: client.clone(), probe: probe.transpose()?, registry }))
    }

    /// Follows the source until the program ends outside a turn, or the command is stopped.
    pub(super) async fn follow<V: Clone + PartialEq>(
        &self,
        source: &mut impl Source<V>,
        program: &mut impl Program<V>,
        beginning: Beginning<V>,
    ) -> CliError {
        let mut turn = Turn::new(&self.client, self.registry.service(), self.args, self.label);
        let follow = async {
            let mut instance = Instance::begin(self, source, program, beginning).await?;
            loop {
                let next = program.supervise(instance.wait_for_turn(source, &mut turn)).await?;
                turn.hold_during(instance.switch(source, program, next)).await?;
                program.supervise(turn.release()).await?;
            }
        };
        let Err(setback): Result<Infallible, Setback> = tokio::select! {
            ended = Box::pin(follow) => ended,
            never = Box::pin(self.registry.keep_registered()) => match never {},
        };
        tokio::join!(turn.release(), self.registry.deregister());
        setback.into()
    }

    fn note(&self, text: &str) {
        print_note(&format!("{}: {text}", self.label));
    }

    /// Returns once the check has passed for the settling time, or if it fails after `limit`.
    async fn wait_until_healthy(&self, limit: Duration) -> Result<(), Setback> {
        let Some(probe) = &self.probe else {
            sleep(self.args.settle).await;
            return Ok(());
        };
        let (began, mut passing_since) = (host_time(), None);
        loop {
            let (outcome, now) = (probe.run().await, host_time());
            match outcome {
                Ok(()) if now.saturating_sub(*passing_since.get_or_insert(now)) >= self.args.settle => return Ok(()),
                Ok(()) => {}
                Err(why) if now.saturating_sub(began) >= limit => {
                    return Err(Setback::from_error(CliError::other(format!("the health check fails: {why}"))));
                }
                Err(_) => passing_since = None,
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    /// Gives the program a version. Returns why that has failed, if it has.
    async fn try_version<V>(
        &self,
        program: &mut impl Program<V>,
        version: &Version<V>,
    ) -> Result<Option<String>, Setback> {
        let attempt = async {
            program.start(&version.value).await?;
            program.supervise(self.wait_until_healthy(self.args.healthy_within)).await??;
            program.keep(version)
        };
        match attempt.await {
            Ok(()) => Ok(None),
            Err(Setback::Failed { why, .. }) => Ok(Some(why)),
            Err(stopped) => Err(stopped),
        }
    }
}

fn describe_revision(revision: Option<i64>) -> String {
    revision.map_or_else(|| "the earlier configuration".to_owned(), |revision| format!("revision {revision}"))
}

struct Instance<'a, V> {
    fleet: &'a Fleet<'a>,
    /// The last version that worked, or else the one that the program was started with.
    current: Version<V>,
    /// The version that this instance has fallen back from, and why.
    rejected: Option<(Version<V>, String)>,
}

impl<'a, V: Clone + PartialEq> Instance<'a, V> {
    async fn begin(
        fleet: &'a Fleet<'a>,
        source: &mut impl Source<V>,
        program: &mut impl Program<V>,
        beginning: Beginning<V>,
    ) -> Result<Self, Setback> {
        let (newest, fallback) = match beginning {
            Beginning::Running(current) => return Ok(Self { fleet, current, rejected: None }),
            Beginning::Starting { newest, fallback } => (newest, fallback),
        };
        let mut instance = Self { fleet, current: newest.clone(), rejected: None };
        instance.publish(State::Starting);
        if let Some(fallback) = fallback.filter(|fallback| fallback.value != newest.value) {
            if program.supervise(fleet.registry.find_failure(newest.revision)).await?.is_some() {
                instance.current = fallback;
            } else if let Some(why) = fleet.try_version(program, &newest).await? {
                instance.current = fallback;
                instance.reject(newest, why);
            } else {
                return Ok(instance);
            }
        }
        // Nothing is left to fall back to. If the program exits now, so does the command.
        instance.start_current(source, program).await?;
        Ok(instance)
    }

    fn publish(&self, state: State) {
        let failure =
            self.rejected.as_ref().map(|(version, why)| Failure { revision: version.revision, why: why.clone() });
        self.fleet.registry.publish(Status { state, revision: self.current.revision, failure });
    }

    fn reject(&mut self, version: Version<V>, why: String) {
        let [failed, good] = [version.revision, self.current.revision].map(describe_revision);
        let mut text = format!("{failed} does not work: {why}");
        if version.value != self.current.value {
            text += &format!("; falling back to {good} until the next change");
        }
        self.fleet.note(&text);
        self.rejected = Some((version, why));
        self.publish(State::FallingBack);
    }

    /// Reads the newest version, and returns the one to change to, if any.
    async fn find_next(&mut self, source: &mut impl Source<V>) -> Option<Version<V>> {
        let Some(newest) = source.read().await else {
            self.publish(State::Blocked);
            return None;
        };
        if newest.value == self.current.value {
            (self.current, self.rejected) = (newest, None);
            self.publish(State::Current);
        } else if self.rejected.as_ref().is_some_and(|(rejected, _)| *rejected == newest) {
            self.publish(State::FellBack);
        } else if let Some(other) = self.fleet.registry.find_failure(newest.revision).await {
            if self.fleet.registry.state() != Some(State::Held) {
                self.fleet
                    .note(&format!("not taking {}, because it failed on {other}", describe_revision(newest.revision)));
            }
            self.publish(State::Held);
        } else {
            return Some(newest);
        }
        (!source.is_in_effect(&self.current.value)).then(|| self.current.clone())
    }

    async fn wait_for_turn(&mut self, source: &mut impl Source<V>, turn: &mut Turn) -> Version<V> {
        loop {
            while self.find_next(source).await.is_none() {
                source.wait_for_change().await;
            }
            self.publish(State::Waiting);
            turn.acquire().await;
            // While this instance waited, the change may have been replaced, or have failed elsewhere.
            if let Some(Some(next)) = turn.run_while_held(self.find_next(source)).await {
                return next;
            }
            turn.release().await;
        }
    }

    /// Returns once the program is healthy, with `next` or a later version, or with the current one again.
    async fn switch(
        &mut self,
        source: &mut impl Source<V>,
        program: &mut impl Program<V>,
        mut next: Version<V>,
    ) -> Result<(), Setback> {
        let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
        loop {
            self.publish(State::Changing);
            let Some(why) = self.fleet.try_version(program, &next).await? else {
                self.fleet.note(&format!("{} is in effect", describe_revision(next.revision)));
                self.rejected.take_if(|_| next.value != self.current.value);
                self.current = next;
                self.publish(State::Current);
                break;
            };
            self.reject(next.clone(), why);
            match self.start_current(source, program).await {
                Ok(None) => {
                    self.publish(State::FellBack);
                    break;
                }
                Ok(Some(newer)) => next = newer,
                // Ending the turn here would let the next instance fail in the same way, and then all of them.
                Err(Setback::Failed { why, .. }) => {
                    self.fleet
                        .note(&format!("the fallback does not work either: {why}; keeping the turn, and retrying"));
                    self.publish(State::Failing);
                    program.supervise(timeout(backoff.next_pause(), source.wait_for_change())).await?.ok();
                    next = program.supervise(source.read()).await?.unwrap_or(next);
                }
                Err(stopped) => return Err(stopped),
            }
        }
        // In an outage, publishing takes a whole TTL. Only the source reports that outage, so it goes on reading.
        let keep_reading = async {
            loop {
                source.wait_for_change().await;
                source.read().await;
            }
        };
        tokio::select! {
            published = program.supervise(self.fleet.registry.wait_until_published()) => published,
            never = Box::pin(keep_reading) => never,
        }
    }

    /// Starts the current version, and waits for its health without a limit, because a restart would not help a program
    /// that is merely slow. Returns a newer version if one arrives first, since that may be the fix.
    async fn start_current(
        &self,
        source: &mut impl Source<V>,
        program: &mut impl Program<V>,
    ) -> Result<Option<Version<V>>, Setback> {
        program.start(&self.current.value).await?;
        let tried = self.rejected.as_ref().map(|(rejected, _)| &rejected.value);
        let wait_for_newer = async {
            loop {
                source.wait_for_change().await;
                match source.read().await {
                    Some(newer) if newer.value != self.current.value && Some(&newer.value) != tried => return newer,
                    _ => {}
                }
            }
        };
        let wait_for_either = async {
            tokio::select! {
                _ = self.fleet.wait_until_healthy(Duration::MAX) => None,
                newer = wait_for_newer => Some(newer),
            }
        };
        let newer = program.supervise(wait_for_either).await?;
        if newer.is_none() {
            program.keep(&self.current)?;
        }
        Ok(newer)
    }
}
