//! Shows in the backup that a group is idle while others are written to, so a backup that ends early is one that has
//! stalled. The same holds after another group's backup has begun anew, because the two would otherwise have no moment in
//! common.
//!
//! Group 0's leader collects a notice for each idle group.
//!
//! Invariant: this does not count as a write, so an idle cluster proposes nothing. It must not know how backups are
//! written.

use crate::{Context, ContinuousBackup, Service};
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_machine::levels;
use tenure_model::backup_periods::{IdleNotice, IdleNotices};
use tenure_model::backup_policy::ListedEnd;
use tenure_model::codec::Since;
use tenure_model::group::{GROUP_0, GroupCommand, GroupId};
use tenure_model::log::Command;
use tenure_model::namespace::DEFAULT_ID;
use tokio::sync::watch;

/// Well below the ten seconds after which a group counts as behind.
const INTERVAL: Duration = Duration::from_secs(3);
/// How far the time of a group with a notice may fall behind. Its images become due and expire by that time.
const LOG_TIME_LAG_MAX_MS: u64 = 3_600_000;

/// How far a group is, as its leader reports it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct GroupProgress {
    pub(crate) group: GroupId,
    pub(crate) applied: u64,
    /// The time that the other groups must reach. It is not before the newest write to any of its namespaces.
    needed_ms: u64,
    /// Whether the log up to `applied` has been uploaded.
    #[serde(with = "Since::<6>")]
    is_shipped: bool,
    /// Only group 0 has it.
    #[serde(with = "Since::<10>")]
    listed_end: Option<ListedEnd>,
}

fn build_idle_notices(groups: &[GroupProgress], until_ms: u64) -> IdleNotices {
    let shipped = groups.iter().filter(|of| of.is_shipped && until_ms > 0);
    shipped.map(|of| (of.group, IdleNotice { until_ms, index: of.applied })).collect()
}

/// Runs on every member that has a backup location, until it is stopped.
pub async fn run(service: Service) {
    let mut previous_ms = 0;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let mut led = service.continuous_backup().list_led_groups();
        led.retain(|replica| replica.settings().has_baseline_level());
        if led.is_empty() || !service.groups().has_others() {
            continue;
        }
        let groups = service.reports().collect_group_progress().await;
        let newest_ms = groups.iter().map(|group| group.needed_ms).max().unwrap_or(0);
        // A write from the last moments may not be applied yet, so the notices reach only to the previous round.
        let until_ms = std::mem::replace(&mut previous_ms, newest_ms);
        let notices = build_idle_notices(&groups, until_ms.min(newest_ms));
        if service.core.is_leader() {
            service.continuous_backup().state.idle_notices.send_replace(notices);
        }

        led.retain(|replica| replica.core.view().time_of_day_ms() < newest_ms.saturating_sub(LOG_TIME_LAG_MAX_MS));
        let advance = async |replica: &Service| {
            let (context, command) = (Context::system(INTERVAL), Command::Group(GroupCommand::AdvanceTime));
            if let Err(failure) = replica.core.propose(&context, command, None).await {
                tracing::debug!(%failure, "failed to advance the time of an idle group, will retry");
            }
        };
        join_all(led.iter().map(advance)).await;
    }
}

/// Returns what `record_listed_end` last got on group 0's leader, if that member answers.
pub async fn fetch_listed_end(service: &Service) -> Option<ListedEnd> {
    if service.core.view().feature_level() < levels::LISTED_BACKUP_ENDS {
        return None;
    }
    // A leader that has been replaced may answer too.
    let ends = service.reports().collect_group_progress().await.into_iter().filter_map(|of| of.listed_end);
    ends.min_by_key(|end| end.age)
}

impl ContinuousBackup<'_> {
    pub fn record_chain_start(self, at_ms: u64) {
        self.state.chain_start_ms.fetch_max(at_ms, Ordering::Relaxed);
    }

    pub fn record_listed_end(self, end: Option<ListedEnd>) {
        *self.state.listed_end.lock() = end.map(|end| (end, self.core.parts().clock.monotonic()));
    }

    fn read_listed_end(self) -> Option<ListedEnd> {
        let (end, recorded_at) = (*self.state.listed_end.lock())?;
        Some(ListedEnd { age: end.age + self.core.parts().clock.monotonic().saturating_sub(recorded_at), ..end })
    }

    pub fn watch_idle_notices(self) -> watch::Receiver<IdleNotices> {
        self.state.idle_notices.subscribe()
    }

    /// Returns the handles on the root stores of the groups that this member leads.
    fn list_led_groups(self) -> Vec<Service> {
        let all = std::iter::once(self.service.clone()).chain(self.service.groups().list_running());
        all.filter(|replica| replica.core.is_leader()).collect()
    }

    pub(crate) fn list_own_progress(self) -> Vec<GroupProgress> {
        self.list_led_groups().iter().map(measure_progress).collect()
    }
}

fn measure_progress(replica: &Service) -> GroupProgress {
    let (readers, root) = (replica.core.parts().consensus.readers(), replica.core.view());
    // Every entry advances the time of the root store, but only its own commands that of any other.
    let others = readers.ids().into_iter().filter(|id| *id != DEFAULT_ID).filter_map(|id| readers.get(id));
    let in_root_ms = root.find_revision_time(root.revision()).ok().flatten().unwrap_or(0);
    let chain_start_ms = replica.continuous_backup().state.chain_start_ms.load(Ordering::Relaxed);
    let applied = root.applied().map_or(0, |at| at.index);
    let has_listed_end = replica.core.group_id() == GROUP_0 && root.feature_level() >= levels::LISTED_BACKUP_ENDS;
    let written_ms = others.map(|reader| reader.view().time_of_day_ms()).fold(in_root_ms.max(chain_start_ms), u64::max);
    GroupProgress {
        group: replica.core.group_id(),
        listed_end: replica.continuous_backup().read_listed_end().filter(|_| has_listed_end),
        applied,
        is_shipped: replica.core.parts().consensus.storage().backup_work().has_shipped(applied),
        // The clock may have been set back since those writes.
        needed_ms: written_ms.min(replica.core.view().time_of_day_ms()),
    }
}
