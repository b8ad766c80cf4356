//! The replicated settings, which apply depends on: the leader proposes its own configured values. Also the feature
//! level, which rises once every member supports it.
//!
//! Invariant: a feature is never proposed below the level that introduced it.

use crate::machine::{
    FEATURE_LEVEL_0_3, FEATURE_LEVEL_0_4, FEATURE_LEVEL_0_5, FEATURE_LEVEL_0_6, FEATURE_LEVEL_0_7, FEATURE_LEVEL_0_8,
    FEATURE_LEVEL_MAX, OWNERS_FEATURE_LEVEL,
};
use crate::model::log::Command;
use crate::model::{Failure, Rejection};
use crate::service::auth::Hold;
use crate::service::{ClusterSettings, Context, Service};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// How often the leader compares the replicated settings with its own.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// While a member is not ready for a higher level, the leader asks for the members' releases once in this many checks.
const CHECKS_PER_VERSION_POLL: u32 = 10;
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a member may take to report its release.
const DESCRIBE_TIMEOUT: Duration = Duration::from_millis(500);
/// Each level with the first release that supports it, newest first.
const LEVELS: [(u32, [u64; 3]); 7] = [
    (FEATURE_LEVEL_0_8, [0, 8, 0]),
    (FEATURE_LEVEL_0_7, [0, 7, 0]),
    (FEATURE_LEVEL_0_6, [0, 6, 0]),
    (FEATURE_LEVEL_0_5, [0, 5, 0]),
    (FEATURE_LEVEL_0_4, [0, 4, 0]),
    (FEATURE_LEVEL_0_3, [0, 3, 0]),
    (OWNERS_FEATURE_LEVEL, [0, 2, 0]),
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replicated {
    pub quota_bytes: u64,
    /// The maximum size of a value, however it is produced. It equals the request size limit.
    pub value_bytes_max: u64,
}

/// Runs until stopped, and reads the current settings at each check.
pub async fn run(service: Service, settings: impl Fn() -> Replicated) {
    run_with_txn_limit(service, settings, None, Arc::default()).await;
}

/// `Replicated` is a released type, so it cannot carry the limit on a transaction's operations.
/// `settings_changed` starts a check before the interval has passed.
pub(crate) async fn run_with_txn_limit(
    service: Service,
    settings: impl Fn() -> Replicated,
    txn_ops: Option<usize>,
    settings_changed: Arc<Notify>,
) {
    let mut looks = tokio::time::interval(CHECK_INTERVAL);
    let mut until_asked = 0;
    loop {
        tokio::select! {
            _ = looks.tick() => {}
            () = settings_changed.notified() => {}
        }
        // A member that is about to stop an upgrade must not complete it by raising the level.
        if !service.core.is_leader() || service.auth().find_hold() == Some(Hold::Consent) {
            until_asked = 0;
            continue;
        }
        if service.core.view().feature_level() < FEATURE_LEVEL_MAX {
            if until_asked == 0 || service.settings().has_initial_feature_level() {
                log_failure(service.settings().raise_feature_level().await);
                until_asked = CHECKS_PER_VERSION_POLL;
            }
            until_asked -= 1;
        }
        let context = Context::system(PROPOSE_TIMEOUT);
        log_failure(service.settings().propose_changed_settings(&context, settings()).await);
        if let Some(ops) = txn_ops {
            log_failure(service.settings().set_txn_limit(&context, ops).await);
        }
    }
}

fn log_failure(result: Result<(), Failure>) {
    if let Err(failure) = result {
        tracing::debug!(%failure, "failed to update a replicated setting, will retry");
    }
}

impl ClusterSettings<'_> {
    /// Proposes the settings that differ from the replicated ones.
    async fn propose_changed_settings(self, context: &Context, wanted: Replicated) -> Result<(), Failure> {
        self.set_quota(context, wanted.quota_bytes).await?;
        let (view, bytes) = (self.core.view(), wanted.value_bytes_max);
        if view.feature_level() < OWNERS_FEATURE_LEVEL || view.value_bytes_max() == Some(bytes) {
            return Ok(());
        }
        drop(view);
        self.core.propose(context, Command::SetValueLimit { bytes }, None).await.map(drop)
    }

    pub(crate) fn txn_ops_max(self) -> usize {
        self.core.view().txn_ops_max()
    }

    async fn set_txn_limit(self, context: &Context, ops: usize) -> Result<(), Failure> {
        if self.txn_ops_max() == ops || self.core.view().feature_level() < FEATURE_LEVEL_0_4 {
            return Ok(());
        }
        self.core.propose(context, Command::SetTxnLimit { ops: ops as u64 }, None).await.map(drop)
    }

    /// Proposes this quota unless it is already in force.
    pub async fn set_quota(self, context: &Context, bytes: u64) -> Result<(), Failure> {
        if self.core.view().stats().quota_bytes == bytes {
            return Ok(());
        }
        self.core.propose(context, Command::SetQuota { bytes }, None).await.map(drop)
    }

    /// Raises the feature level if needed, so that a request right after an upgrade need not wait for the leader's next
    /// check.
    ///
    /// # Errors
    /// `Invalid` if a member does not support `level` yet.
    pub(in crate::service) async fn ensure_feature_level(self, context: &Context, level: u32) -> Result<(), Failure> {
        for tries in [true, false] {
            self.core.read_barrier(context).await?;
            if self.core.cluster_view().feature_level() >= level {
                return Ok(());
            }
            if tries {
                self.raise_feature_level().await?;
            }
        }
        let problem = "upgrade all members to this release first, and start any that are down".to_owned();
        Err(Rejection::invalid("feature_level", problem).into())
    }

    /// A new cluster is below the level of 0.2.0 until all its members have answered once.
    fn has_initial_feature_level(self) -> bool {
        self.core.cluster_view().feature_level() < OWNERS_FEATURE_LEVEL
    }

    /// Raises the feature level of a new cluster. It waits a little for members that start Raft later than the others.
    pub(in crate::service) async fn try_raise_initial_feature_level(self) {
        const ATTEMPTS: u32 = 10;
        const PAUSE: Duration = Duration::from_millis(50);
        for _ in 0..ATTEMPTS {
            if !self.has_initial_feature_level()
                || self.ensure_feature_level(&Context::system(PROPOSE_TIMEOUT), OWNERS_FEATURE_LEVEL).await.is_ok()
            {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Raises the level to the highest that every member supports. Beyond that, a member could not follow the log.
    async fn raise_feature_level(self) -> Result<(), Failure> {
        let consensus = self.core.cluster();
        let about = consensus.roster().describe_all(DESCRIBE_TIMEOUT).await;
        let members = consensus.roster().list().into_iter();
        let levels = members
            .map(|(id, member)| (about.get(&id).map_or(0, |about| supported_level(&about.version)), member.name));
        let Some((level, member)) = levels.min() else { return Ok(()) };
        if level <= self.core.cluster_view().feature_level() {
            tracing::debug!(member, "cannot raise the feature level until this member is upgraded");
            return Ok(());
        }
        self.service
            .default_namespace_handle()
            .core
            .propose(&Context::system(PROPOSE_TIMEOUT), Command::RaiseFeatureLevel { level }, None)
            .await?;
        tracing::info!(
            feature_level = level,
            "set the cluster's feature level to the highest that all members support"
        );
        Ok(())
    }
}

fn supported_level(version: &str) -> u32 {
    LEVELS.iter().find(|(_, release)| is_version_at_least(version, *release)).map_or(0, |(level, _)| *level)
}

/// Whether `version` is `release` or later, comparing only the numbers.
pub(in crate::service) fn is_version_at_least(version: &str, release: [u64; 3]) -> bool {
    let parts = version.split(['.', '-', '+']).map(|part| part.parse().unwrap_or(0));
    parts.take(release.len()).collect::<Vec<u64>>() >= release.to_vec()
}
