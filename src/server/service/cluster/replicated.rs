//! The replicated settings, which apply depends on: the leader proposes its own configured values. It also
//! looks for the moment at which the feature level can rise.

use crate::auth::Hold;
use crate::{ClusterSettings, Context, Service};
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::levels;
use tenure_model::Failure;
use tenure_model::log::Command;
use tokio::sync::Notify;

/// How often the leader compares the replicated settings with its own.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// While a member is not ready for a higher level, the leader asks for the members' releases once in this many checks.
const CHECKS_PER_VERSION_POLL: u32 = 10;
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Replicated {
    pub quota_bytes: u64,
    /// The maximum size of a value, however it is produced. It equals the request size limit.
    pub value_bytes_max: u64,
    pub txn_ops_max: usize,
}

/// Runs until stopped, and reads the current settings at each check. `settings_changed` starts a check before the
/// interval has passed.
pub async fn run(service: Service, settings: impl Fn() -> Replicated, settings_changed: Arc<Notify>) {
    service.settings().wait_for_baseline_level().await;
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
        if service.core.view().feature_level() < levels::MAX {
            if until_asked == 0 {
                log_failure(service.settings().raise_feature_level().await);
                until_asked = CHECKS_PER_VERSION_POLL;
            }
            until_asked -= 1;
        }
        let context = Context::system(PROPOSE_TIMEOUT);
        log_failure(service.settings().propose_changed_settings(&context, settings()).await);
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
        let Replicated { value_bytes_max: bytes, txn_ops_max: ops, .. } = wanted;
        if self.core.view().value_bytes_max() != Some(bytes) {
            self.core.propose(context, Command::SetValueLimit { bytes }, None).await?;
        }
        if self.txn_ops_max() != ops {
            self.core.propose(context, Command::SetTxnLimit { ops: ops as u64 }, None).await?;
        }
        Ok(())
    }

    pub fn txn_ops_max(self) -> usize {
        self.core.view().txn_ops_max()
    }

    /// Proposes this quota unless it is already in force.
    pub(crate) async fn set_quota(self, context: &Context, bytes: u64) -> Result<(), Failure> {
        if self.core.view().stats().quota_bytes == bytes {
            return Ok(());
        }
        self.core.propose(context, Command::SetQuota { bytes }, None).await.map(drop)
    }
}
