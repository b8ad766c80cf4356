//! `--rolling`: the instances of a service take a change in turns, and fall back if it leaves them unhealthy.
//!
//! The fleet shares a semaphore (`turn`), a registration for each instance (`status`), and one durable `record` of what
//! was tried, which also counts the `tries`. The `planner` decides from those and the program's `health`, and `instance`
//! carries that out. For whoever `wait`s, `verdict` decides.
//!
//! This module must not know whether a `version` is an environment or a file.

mod health;
mod instance;
#[cfg(test)]
mod model_tests;
mod planner;
mod record;
mod registry;
mod status;
mod tries;
mod turn;
mod verdict;
mod version;
pub(super) mod wait;

use super::health_probe::HealthProbe;
use crate::args;
use instance::{Instance, STORE_PATIENCE};
use planner::{Planner, Rules};
use record::{Candidate, Standing, View};
use registry::{Registry, fetch_view};
use sha2::{Digest, Sha256};
use std::time::Duration;
use tenure_shell::client::{Client, Error};
use tenure_shell::exit::CliError;
use tenure_shell::session::print_note;
use tokio::time::timeout;
pub(super) use version::{Change, Origin, Version};

const SERVICE_PREFIX: &str = "rolling.";
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const TTL_MIN: Duration = Duration::from_secs(1);

/// Returns a `Change::source`.
pub(super) fn hash_source(bytes: &[u8]) -> u32 {
    let digest = Sha256::digest(bytes);
    u32::from_le_bytes([digest[0], digest[1], digest[2], digest[3]])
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
    /// Returns its `Change::source`, as of the last read.
    fn source_hash(&self) -> u32;

    /// Returns the newest version. If there is none, as in an outage, the source reports why.
    async fn read(&mut self) -> Option<Version<V>>;

    /// Returns the version as it was at a revision of the store.
    async fn read_at(&mut self, revision: i64) -> Result<Version<V>, CliError>;

    /// Returns when it is worth reading again.
    async fn wait_for_change(&mut self);

    /// Makes the next read ask the cluster, and not rely on what a watch has delivered so far.
    fn list_again(&mut self);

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
    /// The program must be started.
    Starting { newest: Version<V>, cached: Option<Version<V>> },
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
        let registry = Registry::new(client.clone(), format!("{SERVICE_PREFIX}{name}"), args.ttl, label);
        Ok(Some(Self { args, label, client: client.clone(), probe: probe.transpose()?, registry }))
    }

    /// Follows the source until the program ends outside a turn, or the command is stopped.
    pub(super) async fn follow<V: Clone + PartialEq>(
        &self,
        source: &mut impl Source<V>,
        program: &mut impl Program<V>,
        beginning: Beginning<V>,
    ) -> CliError {
        let &args::Rollout { at_once, settle, healthy_within, .. } = self.args;
        let (rules, process) = (Rules { at_once, settle, healthy_within }, self.registry.process);
        let prepare = async {
            // A store that has just given the keys is only busy, as when the whole fleet starts. Without the record, this
            // instance would take the newest values for good ones.
            let is_store_up = matches!(&beginning, Beginning::Starting { newest, .. } if newest.origin.is_some());
            let view =
                self.try_fetch_view(if is_store_up { self.args.ttl.max(STORE_PATIENCE) } else { STORE_PATIENCE }).await;
            let planner = match beginning {
                Beginning::Running(current) => Planner::running(rules, process, current),
                Beginning::Starting { newest, cached } => {
                    let cached = cached.filter(|_| !view.record.is_good(newest.change));
                    let good = self.read_good_before(source, &view, Some(newest.change)).await.or(cached);
                    Planner::starting(rules, process, newest, good)
                }
            };
            Instance::new(self, planner, view)
        };
        match program.supervise(Box::pin(prepare)).await {
            Ok(instance) => Box::pin(instance.run(source, program)).await.into(),
            Err(setback) => setback.into(),
        }
    }

    /// For a new instance that cannot fall back: returns the last good version if it should start with that. `newest` is
    /// `None` if the newest keys make no version.
    pub(super) async fn find_safer_start<V: PartialEq>(
        &self,
        source: &mut impl Source<V>,
        newest: Option<&Version<V>>,
    ) -> Option<Version<V>> {
        let view = self.try_fetch_view(self.args.ttl.max(STORE_PATIENCE)).await;
        let good = self.read_good_before(source, &view, newest.map(|newest| newest.change)).await?;
        let Some(newest) = newest else { return Some(good) };
        let candidate = Candidate { change: newest.change, is_source_proven: true, key_count: newest.count_keys() };
        // It could not fall back, so it leaves the turns to the others.
        (view.find_standing(candidate) != Standing::Proven).then_some(good)
    }

    async fn try_fetch_view(&self, patience: Duration) -> View {
        let fetched = timeout(patience, fetch_view(&self.client, &self.registry.name().service)).await;
        fetched.ok().and_then(Result::ok).unwrap_or_default().0
    }

    /// Reads the last good version from the history, if that is older than `newest`. Without `newest`, any will do.
    async fn read_good_before<V>(
        &self,
        source: &mut impl Source<V>,
        view: &View,
        newest: Option<Change>,
    ) -> Option<Version<V>> {
        let is_older = |good: &i64| newest.is_none_or(|newest| Some(*good) < newest.revision);
        let good = view.find_good_revision(source.source_hash()).filter(is_older)?;
        let mut read = source.read_at(good).await;
        // Keys that have not changed for long are the same at the oldest revision that is left.
        if let Err(CliError::Client(error)) = &read
            && let Some(oldest) = find_compacted_revision(error)
        {
            read = source.read_at(oldest).await;
        }
        let problem = match read {
            Ok(read) if read.change.revision <= Some(good) => {
                return Some(Version { change: Change { revision: Some(good), ..read.change }, ..read });
            }
            Ok(_) => "it is compacted".to_owned(),
            Err(error) => error.message(),
        };
        self.note(&format!("cannot read revision {good}, the last that worked: {problem}"));
        None
    }

    fn note(&self, text: &str) {
        print_note(&format!("{}: {text}", self.label));
    }
}

fn find_compacted_revision(error: &Error) -> Option<i64> {
    error.problem()?.more.get("compacted_revision")?.as_i64()
}

fn describe_revision(revision: Option<i64>) -> String {
    revision.map_or_else(|| "a configuration without a revision".to_owned(), |revision| format!("revision {revision}"))
}
