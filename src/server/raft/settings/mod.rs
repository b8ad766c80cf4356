//! A member's consensus options, and the openraft configuration that is built from them.

mod disk;

pub use disk::DiskStall;

use crate::protocol::types::MemberId;
use openraft::{Config, SnapshotPolicy};
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{Fault, to_millis};
use tenure_storage::mutant::PlantedBug;

/// The maximum number of entries in one message to a follower. The log store limits their size.
const APPEND_ENTRIES_MAX: u64 = 256;
/// The backoff before retrying a follower. A follower that has just installed a snapshot or come back waits this long.
const BACKOFF: &str = "50ms 100ms ..200ms";
const DEFAULT_ELECTION_MIN: Duration = Duration::from_millis(300);
const DEFAULT_ELECTION_MAX: Duration = Duration::from_millis(600);

/// One member's settings.
#[derive(Debug, Clone)]
pub struct Options {
    pub id: MemberId,
    /// The cluster that snapshots must belong to.
    pub cluster_id: u64,
    pub heartbeat: Duration,
    pub election_min: Duration,
    pub election_max: Duration,
    /// A snapshot is taken when the log has grown by this much since the last one, or by a quarter of
    /// the last snapshot's size if that is more.
    pub snapshot_log_bytes: u64,
    /// Detects whether the log's disk hangs. `None` disables the watchdog.
    pub disk: Option<DiskStall>,
    /// A planted bug, for the tests that must find it.
    pub mutant: Option<PlantedBug>,
}

impl Options {
    #[must_use]
    pub fn new(id: MemberId) -> Self {
        Self {
            id,
            cluster_id: 0,
            heartbeat: Duration::from_millis(100),
            election_min: DEFAULT_ELECTION_MIN,
            election_max: DEFAULT_ELECTION_MAX,
            snapshot_log_bytes: 64 << 20,
            disk: None,
            mutant: tenure_storage::mutant::PlantedBug::find_selected(),
        }
    }

    pub(crate) fn has_raised_election_timeout(&self) -> bool {
        self.election_min > DEFAULT_ELECTION_MIN || self.election_max > DEFAULT_ELECTION_MAX
    }
}

pub(crate) fn build_raft_config(options: &Options) -> Result<Arc<Config>, Fault> {
    let election_max_ms = to_millis(options.election_max);
    let config = Config {
        cluster_name: "tenure".into(),
        heartbeat_interval: to_millis(options.heartbeat),
        election_timeout_min: to_millis(options.election_min),
        election_timeout_max: election_max_ms,
        install_snapshot_timeout: 60_000,
        max_payload_entries: APPEND_ENTRIES_MAX,
        backoff: Some(BACKOFF.into()),
        // `snapshots` triggers snapshots by log size, and purges the log up to the second-newest verified snapshot. So
        // openraft must do neither by itself.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        // `handle::leadership::elections` decides when to stand.
        enable_elect: false,
        enable_pre_vote: Some(true),
        // A restarted leader must win a new election, because it knows neither its lease nor what other members have
        // seen.
        enable_leader_restore: Some(false),
        // A leader without a quorum is silent for this long, so that followers that still hear it can elect another. They
        // wait for up to both election timeouts, and then need time for a pre-vote.
        quorum_loss_probe_interval: Some(election_max_ms + election_max_ms.max(to_millis(options.election_min) * 2)),
        // `link::network` lets openraft see lost entries only if the member knows of their loss.
        allow_log_reversion: Some(true),
        ..Config::default()
    };
    let config = config.validate().map_err(|error| Fault::Invariant(format!("raft settings: {error}")))?;
    Ok(Arc::new(config))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_defaults_are_valid() {
        let config = build_raft_config(&Options::new(1)).unwrap();
        assert_eq!(config.heartbeat_interval, 100);
        assert_eq!(config.enable_pre_vote, Some(true));
    }

    #[test]
    fn an_election_timeout_below_the_heartbeat_is_refused() {
        let options = Options { election_min: Duration::from_millis(50), ..Options::new(1) };
        assert!(build_raft_config(&options).is_err());
    }
}
