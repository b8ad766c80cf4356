//! Raises the cluster's feature level.
//!
//! New clusters, old data directories and restored backups start below `levels::BASELINE`. Until it is reached, a member
//! serves no client, and autopilot and the replicated settings wait. So no other code in the service tests for an
//! earlier level. Expiry and compaction need not wait, because every level has their commands.
//!
//! Invariant: the level never rises beyond what a member that has reported its release supports. This module must not know
//! what a level changes.

use crate::{ClusterSettings, Context};
use std::time::Duration;
use tenure_machine::{View, levels};
use tenure_model::log::Command;
use tenure_model::{Failure, Why};

/// Each level from the baseline on, with the first release that supports it. The newest is first.
const RELEASES: [(u32, [u64; 3]); 2] = [(10, [0, 9, 0]), (9, [0, 8, 0])];
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a member may take to report its release.
const DESCRIBE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long the first raise waits for members that start Raft later than the others.
const LATE_MEMBER_WAIT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A member that runs a release from before the baseline.
#[derive(Debug)]
pub struct OutdatedMember {
    pub name: String,
    pub version: String,
}

/// The levels that the members support, as far as they have answered.
#[derive(Debug)]
struct Support {
    /// It is 0 if a member is outdated.
    lowest: u32,
    has_silent_members: bool,
    has_majority: bool,
}

impl Support {
    /// Returns the level to which a cluster below the baseline can rise now.
    fn choose_first_level(&self, is_new_cluster: bool) -> Option<u32> {
        // A dead member must not keep the cluster from serving, or nobody could remove it. It may come back with the
        // last release, unless the cluster is only just being formed.
        let ceiling = if self.has_silent_members && !is_new_cluster { levels::BASELINE } else { levels::MAX };
        (self.has_majority && self.lowest >= levels::BASELINE).then(|| self.lowest.min(ceiling))
    }
}

/// Whether the cluster has served nobody yet, with this release or an earlier one.
pub(crate) fn is_new_cluster(view: &View) -> bool {
    view.feature_level() == levels::INITIAL && view.is_unused()
}

impl ClusterSettings<'_> {
    /// Whether this handle's group is at the baseline. A further group learns of it from group 0.
    #[must_use]
    pub fn has_baseline_level(self) -> bool {
        self.core.cluster_view().feature_level() >= levels::BASELINE
    }

    pub(crate) async fn wait_for_baseline_level(self) {
        while !self.has_baseline_level() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Asks every member for its release. This needs no leader.
    pub async fn find_outdated_member(self) -> Option<OutdatedMember> {
        let roster = self.core.cluster().roster();
        let mut versions = roster.fetch_versions(DESCRIBE_TIMEOUT).await.into_iter();
        let (id, version) = versions.find(|(_, version)| find_supported_level(version).is_none())?;
        Some(OutdatedMember { name: roster.get(id)?.name, version })
    }

    /// Raises the level to the baseline at least. Any member may call it.
    ///
    /// # Errors
    /// `Unavailable` without a leader or a majority of answers, and while a member is outdated.
    pub async fn raise_to_baseline_level(self) -> Result<(), Failure> {
        // A member that is catching up may have neither the current level nor all members.
        self.core.read_barrier(&Context::system(PROPOSE_TIMEOUT)).await?;
        let clock = &self.core.parts().clock;
        let deadline = clock.monotonic() + LATE_MEMBER_WAIT;
        while !self.has_baseline_level() {
            let support = self.fetch_support().await;
            if !support.has_silent_members || clock.monotonic() >= deadline {
                let level = support.choose_first_level(is_new_cluster(&self.core.cluster_view()));
                self.propose_level(level.ok_or(Failure::not_proposed(Why::NotReady))?).await?;
                // A follower gets the outcome before it has applied the entry.
                return self.core.read_barrier(&Context::system(PROPOSE_TIMEOUT)).await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Raises the level to the highest that every member supports. Beyond that, a member could not follow the log.
    pub(super) async fn raise_feature_level(self) -> Result<(), Failure> {
        let support = self.fetch_support().await;
        if support.has_silent_members {
            return Ok(());
        }
        self.propose_level(support.lowest).await
    }

    async fn fetch_support(self) -> Support {
        let roster = self.core.cluster().roster();
        let (versions, voters) = (roster.fetch_versions(DESCRIBE_TIMEOUT).await, roster.voters());
        Support {
            lowest: versions.values().map(|version| find_supported_level(version).unwrap_or(0)).min().unwrap_or(0),
            has_silent_members: roster.list().keys().any(|id| !versions.contains_key(id)),
            has_majority: voters.iter().filter(|id| versions.contains_key(id)).count() * 2 > voters.len(),
        }
    }

    async fn propose_level(self, level: u32) -> Result<(), Failure> {
        if level > self.core.cluster_view().feature_level() {
            self.core.propose(&Context::system(PROPOSE_TIMEOUT), Command::RaiseFeatureLevel { level }, None).await?;
            tracing::info!(
                feature_level = level,
                "set the cluster's feature level to the highest that its members support"
            );
        }
        Ok(())
    }
}

/// Returns `None` for a release from before the baseline. Only the numbers of `version` count.
fn find_supported_level(version: &str) -> Option<u32> {
    let numbers: Vec<u64> = version.split(['.', '-', '+']).map(|part| part.parse().unwrap_or(0)).take(3).collect();
    RELEASES.iter().find(|(_, release)| numbers[..] >= release[..]).map(|(level, _)| *level)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_numerically() {
        let versions = ["", "x", "0.7.9", "0.8.0-rc.1", "0.8.3", "0.10.0", "1.0.0", env!("CARGO_PKG_VERSION")];
        let max = Some(levels::MAX);
        assert_eq!(versions.map(find_supported_level), [None, None, None, Some(9), Some(9), max, max, max]);
    }

    #[test]
    fn silent_member_keeps_an_old_cluster_at_the_baseline_and_an_outdated_one_below_it() {
        let choose = |lowest, has_silent_members, has_majority, is_new| {
            Support { lowest, has_silent_members, has_majority }.choose_first_level(is_new)
        };
        assert_eq!(choose(10, false, true, false), Some(10));
        assert_eq!(choose(10, true, true, false), Some(9));
        assert_eq!(choose(10, true, true, true), Some(10));
        assert_eq!(choose(9, false, true, true), Some(9));
        assert_eq!(choose(10, true, false, true), None);
        assert_eq!(choose(0, false, true, false), None);
    }
}
