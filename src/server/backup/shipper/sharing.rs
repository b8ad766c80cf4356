//! Checks that this member's location is the one that group 0's leader writes to. The same path can be a different
//! directory on each host, and then each leader continues a copy of its own.
//!
//! Invariant: the alarm needs an entry that the leader has listed both before and after this member has missed it. So an
//! object that is lost for all, a failed request and a leader that does not answer raise none. It must not know how the
//! leader is asked.

use super::GroupShipper;
use crate::catalog::Catalog;
use crate::timeline::Timeline;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_model::backup_policy::ListedEnd;
use tenure_model::group::GROUP_0;

/// How often a shared location is checked while the leader stays. A bucket charges for each request.
const CHECK_INTERVAL: Duration = Duration::from_secs(600);
const RETRY_MIN: Duration = Duration::from_secs(1);
/// The longest pause while the alarm is on, or while the leader has nothing to compare with.
const RETRY_MAX: Duration = Duration::from_secs(30);
/// How long a network file system may take to show another host's file.
const VISIBILITY_DELAY: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_secs(2);
const BARRIER_TIMEOUT: Duration = Duration::from_secs(5);

enum Finding {
    Shared,
    Separate,
    Unreachable,
}

impl GroupShipper {
    /// Never returns. Every member has a replica of group 0, so the other groups need no check of their own.
    pub(super) async fn check_location_is_shared(&self) {
        if self.group != GROUP_0 {
            return std::future::pending().await;
        }
        let (mut retries, mut failures) = (Backoff::new(RETRY_MIN, RETRY_MAX), Backoff::new(RETRY_MIN, CHECK_INTERVAL));
        loop {
            let leader = self.consensus.leader().term_and_leader();
            let pause = match self.compare_with_leader().await {
                Some(Finding::Shared) => {
                    self.audit.alarms.lock().separate_location = None;
                    failures.reset();
                    CHECK_INTERVAL
                }
                Some(Finding::Separate) => {
                    self.report_separate_location();
                    RETRY_MAX
                }
                Some(Finding::Unreachable) => failures.next_pause(),
                None => retries.next_pause(),
            };
            let leader_changes = async {
                while self.consensus.leader().term_and_leader() == leader {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            };
            if tokio::time::timeout(pause, leader_changes).await.is_ok() {
                retries.reset();
            }
        }
    }

    fn report_separate_location(&self) {
        let text = format!(
            "{} on this member lacks what the leader has written to its own --backup-to, so each leader would continue \
             a different copy. Give all members one shared directory, or a bucket",
            self.place.public_name()
        );
        if self.audit.alarms.lock().separate_location.replace(text.clone()).is_none() {
            tracing::warn!("{text}");
        }
    }

    /// Returns `None` if this member leads, or the leader has no listing to compare with.
    async fn compare_with_leader(&self) -> Option<Finding> {
        if self.is_leader() {
            return None;
        }
        // An earlier listing may show only what this member has uploaded itself, or what was copied to its location.
        self.consensus.read_barrier(BARRIER_TIMEOUT).await.ok()?;
        let applied = self.consensus.reads().watch_applied().borrow().applied?.index;
        let end = self.wait_for_leaders_listing(|end, _| end.index >= applied).await?;
        match self.look_for(end).await {
            Finding::Separate => {}
            settled => return Some(settled),
        }

        let missed_at = self.clock.monotonic();
        tokio::time::sleep(VISIBILITY_DELAY).await;
        let again = self.wait_for_leaders_listing(|end, asked_at| missed_at + end.age <= asked_at).await?;
        if again.timeline != end.timeline || again.index < end.index {
            return None;
        }
        Some(self.look_for(end).await)
    }

    /// Waits for a listing that `is_recent` accepts. That also gets the monotonic time at which the leader was asked.
    async fn wait_for_leaders_listing(&self, is_recent: impl Fn(ListedEnd, Duration) -> bool) -> Option<ListedEnd> {
        while !self.is_leader() {
            let asked_at = self.clock.monotonic();
            let end = (self.fetch_listed_end)().await?;
            if is_recent(end, asked_at) {
                return Some(end);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        None
    }

    fn is_leader(&self) -> bool {
        self.consensus.leader().watch_term().borrow().is_some()
    }

    async fn look_for(&self, end: ListedEnd) -> Finding {
        let folder = Timeline { cluster: self.cluster_id, number: end.timeline }.group_folder(GROUP_0);
        match Catalog::reaches_index(&self.place, &folder, end.index).await {
            Ok(true) => Finding::Shared,
            Ok(false) => Finding::Separate,
            Err(error) => {
                tracing::debug!(%error, "cannot check whether the backup location is the leader's; will retry");
                Finding::Unreachable
            }
        }
    }
}
