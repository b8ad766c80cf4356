//! Automatic compaction. The leader proposes it as configured: by available space, by age or by number of revisions.
//! Above the quota's pressure threshold, a configured age is capped at one minute, and a number of revisions at 1,000.

use crate::{CompactTarget, Context, Service};
use std::time::Duration;
use tenure_machine::View;
use tenure_model::{Revision, limits, to_millis};
use tokio::sync::watch;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AutoCompact {
    Off,
    /// Keep as much history as fits in spare quota.
    KeepRoom,
    KeepAge(Duration),
    KeepRevisions(i64),
}

const AGE_UNDER_PRESSURE: Duration = Duration::from_secs(60);
const REVISIONS_UNDER_PRESSURE: i64 = 1000;
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);
const CHECK_INTERVAL_MAX: Duration = Duration::from_secs(10);

/// Returns the compaction target, if any. `pressed` means that usage is above the quota's pressure threshold.
fn choose_target(setting: AutoCompact, min_age: Duration, view: &View, pressed: bool) -> Option<CompactTarget> {
    match setting {
        AutoCompact::Off => None,
        AutoCompact::KeepRoom => find_oldest_revision_to_keep(view).map(CompactTarget::Revision),
        AutoCompact::KeepAge(age) => {
            Some(CompactTarget::KeepAge(if pressed { age.min(AGE_UNDER_PRESSURE) } else { age }))
        }
        // The revisions that an import has skipped must not use up the count.
        AutoCompact::KeepRevisions(keep)
            if !pressed && view.is_revision_skipped(view.revision().saturating_sub(keep)) =>
        {
            None
        }
        AutoCompact::KeepRevisions(keep) if !pressed && !min_age.is_zero() => {
            let by_age = view.revision_reached_by(view.time().elapsed_ms.saturating_sub(to_millis(min_age)))?;
            let oldest = by_age.min(view.revision().saturating_sub(keep));
            (oldest > view.compacted_revision()).then_some(CompactTarget::Revision(oldest))
        }
        AutoCompact::KeepRevisions(keep) => {
            Some(CompactTarget::KeepRevisions(if pressed { keep.min(REVISIONS_UNDER_PRESSURE) } else { keep }))
        }
    }
}

/// Returns how many bytes history may use. Live data takes priority.
fn history_budget_bytes(quota_bytes: u64, used_bytes: u64, retained_bytes: u64) -> u64 {
    let rest = used_bytes.saturating_sub(retained_bytes);
    let unpressed = (quota_bytes / 100 * limits::QUOTA_PRESSURE_PERCENT).saturating_sub(rest);
    unpressed.min(quota_bytes / limits::HISTORY_QUOTA_PART).min(limits::HISTORY_BYTES_MAX)
}

/// Returns the revision to compact to, so that history fits its size and age limits. The last minute is always kept.
fn find_oldest_revision_to_keep(view: &View) -> Option<Revision> {
    let reached = |age_ms: u64| view.revision_reached_by(view.time().elapsed_ms.saturating_sub(age_ms));
    let stats = view.stats();
    let by_size = view.compaction_target_for_size(history_budget_bytes(
        stats.quota_bytes,
        stats.used_bytes,
        stats.retained_bytes,
    ));
    let by_size = by_size.and_then(|oldest| Some(oldest.min(reached(to_millis(AGE_UNDER_PRESSURE))?)));
    by_size.max(reached(limits::HISTORY_AGE_MS)).filter(|oldest| *oldest > view.compacted_revision())
}

/// Returns the check interval: a tenth of the retained age, within bounds.
fn check_interval(setting: AutoCompact) -> Duration {
    match setting {
        AutoCompact::KeepAge(age) => (age / 10).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX),
        AutoCompact::Off | AutoCompact::KeepRoom | AutoCompact::KeepRevisions(_) => CHECK_INTERVAL_MAX,
    }
}

/// Makes compaction by a number of revisions spare the younger ones, in all groups.
pub fn set_min_age(service: &Service, age: Duration) {
    *service.core.compaction_min_age().lock() = age;
}

/// Runs until stopped, and follows changes of the setting.
pub async fn run(service: Service, mut setting: watch::Receiver<AutoCompact>) {
    loop {
        let now = *setting.borrow_and_update();
        let compacting = compact_periodically(&service, now);
        tokio::pin!(compacting);
        tokio::select! {
            () = &mut compacting => {}
            changed = setting.changed() => if changed.is_err() {
                // The sender is gone, so the setting can no longer change.
                compacting.await;
            },
        }
    }
}

/// Compacts periodically while this member leads. Never returns.
async fn compact_periodically(service: &Service, setting: AutoCompact) {
    let context = Context::system(Duration::from_secs(10));
    let mut ticks = tokio::time::interval(check_interval(setting));
    loop {
        ticks.tick().await;
        if !service.health().status().is_leader {
            continue;
        }
        let min_age = *service.default_namespace_handle().core.compaction_min_age().lock();
        for service in service.namespace_table().list_handles() {
            let view = service.core.view();
            let (stats, compacted) = (view.stats(), view.compacted_revision());
            let pressed = stats.used_bytes > stats.quota_bytes / 100 * limits::QUOTA_PRESSURE_PERCENT;
            let own = view.namespace_limits().history_ms.map(|ms| AutoCompact::KeepAge(Duration::from_millis(ms)));
            let target = choose_target(own.unwrap_or(setting), min_age, &view, pressed);
            drop(view);
            let Some(target) = target else { continue };
            match service.past().compact(&context, target).await {
                Ok(answer) if answer.body > compacted => {
                    tracing::debug!(revision = answer.body, pressed, "compacted automatically");
                }
                Ok(_) => {}
                Err(failure) => tracing::debug!(%failure, "automatic compaction failed, will retry"),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use tenure_machine::{Machine, Options};
    use tenure_model::Fault;
    use tenure_storage::blocks::{BlockOptions, BlockStore};
    use tenure_storage::memory::MemoryEngine;

    fn target_for_empty_store(setting: AutoCompact, pressed: bool) -> Option<CompactTarget> {
        let store = MemoryEngine::new();
        let fatal = Arc::new(|fault: &Fault| panic!("{fault}"));
        let store = BlockStore::new(Arc::new(store), BlockOptions::new(fatal)).unwrap();
        choose_target(
            setting,
            Duration::ZERO,
            &Machine::new(Arc::new(store), &Options::default()).reader().view(),
            pressed,
        )
    }

    #[test]
    fn quota_pressure_shortens_retention_but_never_extends_it() {
        let hour = AutoCompact::KeepAge(Duration::from_secs(3600));
        assert_eq!(target_for_empty_store(hour, false), Some(CompactTarget::KeepAge(Duration::from_secs(3600))));
        assert_eq!(target_for_empty_store(hour, true), Some(CompactTarget::KeepAge(AGE_UNDER_PRESSURE)));
        let short = AutoCompact::KeepAge(Duration::from_secs(5));
        assert_eq!(target_for_empty_store(short, true), Some(CompactTarget::KeepAge(Duration::from_secs(5))));
        assert_eq!(
            target_for_empty_store(AutoCompact::KeepRevisions(10), true),
            Some(CompactTarget::KeepRevisions(10))
        );
        assert_eq!(target_for_empty_store(AutoCompact::Off, true), None);
        assert_eq!(target_for_empty_store(AutoCompact::KeepRoom, false), None, "there is nothing to forget");
    }

    #[test]
    fn history_gets_a_quarter_of_the_quota_and_yields_to_live_data() {
        let gib = |tenths: u64| (tenths << 30) / 10;
        assert_eq!(history_budget_bytes(gib(20), gib(3), gib(1)), gib(5));
        assert_eq!(history_budget_bytes(gib(20), gib(14), gib(2)) / (1 << 20), 307, "12 of 15 tenths live");
        assert_eq!(history_budget_bytes(gib(20), gib(19), gib(2)), 0);
        assert_eq!(history_budget_bytes(gib(1000), gib(19), gib(2)), limits::HISTORY_BYTES_MAX);
    }
}
