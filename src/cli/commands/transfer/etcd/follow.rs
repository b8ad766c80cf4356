//! Applies the source's changes from the copied revision until the cut-over.

use super::clusters::PassError;
use super::copy::{EtcdImport, TXN_BYTES_MAX, TXN_WRITES_MAX};
use crate::client::etcd::pb::mvccpb::Event;
use crate::client::etcd::pb::mvccpb::event::EventType;
use crate::client::etcd::{Change, Changes, Etcd, EtcdError, Write};
use std::time::Duration;
use tenure_env::Clock;
use tenure_shell::listing::format_count;
use tenure_shell::session::print_note;
use tenure_shell::signals::Signals;

/// Interval for checking the source's progress and the leases.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// The first etcd patch releases in which progress notifications never overtake events. Earlier ones had a bug there.
const RELIABLE_PROGRESS_SINCE: &[(u32, u32, u32)] = &[(3, 4, 25), (3, 5, 8)];

/// The revisions of the source and the target at the end of an import.
pub(super) struct FinalRevisions {
    pub(super) source_revision: i64,
    pub(super) revision: i64,
}

/// The applied revision and the source's revision at the last progress report.
#[derive(Default)]
struct StallDetector {
    applied: i64,
    source_revision: i64,
}

impl StallDetector {
    /// Records a progress report, and returns whether the watch must be recreated because nothing has arrived although
    /// changes were pending. Some etcd releases lose track of a slow watcher during compaction and never send to it
    /// again.
    fn record_and_detect_stall(&mut self, applied: i64, there: i64) -> bool {
        let is_forgotten = applied == self.applied && applied < self.source_revision;
        *self = Self { applied, source_revision: there };
        is_forgotten
    }
}

/// The progress of following the source.
struct FollowState {
    /// Every change up to this source revision has been applied to the target.
    applied: i64,
    /// The source revision to reach before the import counts as synced and may finish.
    goal: i64,
    synced: bool,
    cutting_over: bool,
}

impl EtcdImport {
    pub(super) async fn follow_changes(
        &mut self,
        copied: i64,
        signals: &mut Signals,
    ) -> Result<FinalRevisions, PassError> {
        let goal = self.fetch_source_revision().await?;
        let mut state = FollowState { applied: copied, goal, synced: false, cutting_over: false };
        let mut changes = self.watch_source_after(copied).await?;
        let (mut told_at, mut told) = (self.clusters.clock.monotonic(), StallDetector::default());
        loop {
            if state.applied >= state.goal {
                if self.until_synced || state.cutting_over {
                    return self.cut_over(&state).await;
                }
                if !state.synced {
                    state.synced = true;
                    print_note(&format!(
                        "synced at etcd revision {}; now copying new changes. To cut over, stop all writes to etcd, \
                         then press Ctrl-C or send SIGTERM.",
                        state.applied
                    ));
                }
            }
            tokio::select! {
                _ = signals.next(), if !state.cutting_over => {
                    state.cutting_over = true;
                    state.goal = self.fetch_source_revision().await?;
                    print_note(&format!("cutting over: waiting for etcd revision {}", state.goal));
                }
                change = changes.next() => self.handle_watch_result(change, &mut state, &mut changes).await?,
                () = tokio::time::sleep(POLL_INTERVAL) => changes.request_progress(),
            }
            self.leases.renew_due(&mut self.clusters).await?;
            let now = self.clusters.clock.monotonic();
            if now.saturating_sub(told_at) >= REPORT_INTERVAL {
                told_at = now;
                let there = self.fetch_source_revision().await?;
                let (applied, count) = (state.applied, self.changes_applied);
                let count = format_count(count, "change", "changes");
                print_note(&format!("copied {count} so far, up to etcd revision {applied} of {there}"));
                if told.record_and_detect_stall(applied, there) {
                    print_note(&format!(
                        "no response from etcd for {}s; restarting the watch",
                        REPORT_INTERVAL.as_secs()
                    ));
                    changes = self.watch_source_after(applied).await?;
                }
            }
        }
    }

    async fn handle_watch_result(
        &mut self,
        change: Result<Change, EtcdError>,
        state: &mut FollowState,
        changes: &mut Changes,
    ) -> Result<(), PassError> {
        match change {
            Ok(Change::Events(events)) => {
                state.applied = state.applied.max(self.apply_events(events).await?);
                Ok(())
            }
            Ok(Change::Progress(revision)) => {
                if has_reliable_progress_notify(&self.clusters.source.about.version) {
                    state.applied = state.applied.max(revision);
                }
                Ok(())
            }
            Err(EtcdError::Unavailable { .. }) => {
                *changes = self.watch_source_after(state.applied).await?;
                Ok(())
            }
            Err(EtcdError::LoggedOut { .. }) => {
                tokio::time::sleep(POLL_INTERVAL).await;
                self.clusters.source.etcd.fail_over().await;
                *changes = self.watch_source_after(state.applied).await?;
                Ok(())
            }
            Err(error) => Err(self.classify_read_error(error)),
        }
    }

    /// Watches the source for changes after this revision.
    async fn watch_source_after(&mut self, revision: i64) -> Result<Changes, PassError> {
        let changes = self.clusters.source.call_with_retry(async |etcd| etcd.watch(revision + 1).await).await?;
        changes.map_err(|error| self.classify_read_error(error))
    }

    async fn fetch_source_revision(&mut self) -> Result<i64, PassError> {
        Ok(self.clusters.source.call_or_fail(Etcd::count_keys).await?.1)
    }

    /// Applies events to the target, keeping each revision in one transaction if it fits. Returns the last revision.
    async fn apply_events(&mut self, events: Vec<Event>) -> Result<i64, PassError> {
        let count = events.len();
        let (mut last, mut writes) = (0, Vec::new());
        let mut events = events.into_iter().filter_map(event_to_write).peekable();
        while let Some((revision, first)) = events.next() {
            let mut whole = vec![first];
            while let Some((_, write)) = events.next_if(|(next, _)| *next == revision) {
                whole.push(write);
            }
            let bytes = |writes: &[Write]| writes.iter().map(Write::size_bytes).sum::<usize>();
            let together =
                writes.len() + whole.len() <= TXN_WRITES_MAX && bytes(&writes) + bytes(&whole) <= TXN_BYTES_MAX;
            if !together {
                self.write_batch(std::mem::take(&mut writes)).await?;
            }
            for write in whole {
                self.add_to_batch(&mut writes, write).await?;
            }
            last = revision;
        }
        self.write_batch(writes).await?;
        self.changes_applied += u64::try_from(count).unwrap_or_default();
        Ok(last)
    }

    async fn cut_over(&mut self, state: &FollowState) -> Result<FinalRevisions, PassError> {
        self.accounts.copy_users_and_roles(&mut self.clusters).await?;
        self.leases.renew_all(&mut self.clusters).await?;
        let here = self.clusters.target.call_or_fail(Etcd::count_keys).await?;
        Ok(FinalRevisions { source_revision: state.applied, revision: here.1 })
    }
}

/// Returns an event's revision and the write that reproduces it in the target.
fn event_to_write(event: Event) -> Option<(i64, Write)> {
    let deleted = event.r#type == i32::from(EventType::Delete);
    let kv = event.kv?;
    let write = if deleted {
        Write::Delete { key: kv.key }
    } else {
        Write::Put { key: kv.key, value: kv.value, lease: kv.lease }
    };
    Some((kv.mod_revision, write))
}

fn has_reliable_progress_notify(version: &str) -> bool {
    let mut parts = version.split(['.', '-']).map(|part| part.parse::<u32>().unwrap_or(0));
    let version = (parts.next().unwrap_or(0), parts.next().unwrap_or(0), parts.next().unwrap_or(0));
    match RELIABLE_PROGRESS_SINCE.iter().find(|(major, minor, _)| (*major, *minor) == (version.0, version.1)) {
        Some(from) => version >= *from,
        None => version >= (3, 6, 0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn watch_is_recreated_if_it_stalls_with_changes_pending() {
        let mut told = StallDetector::default();
        assert!(!told.record_and_detect_stall(250, 1_102), "it may be on its way");
        assert!(told.record_and_detect_stall(250, 1_102));
        assert!(!told.record_and_detect_stall(600, 1_102), "it goes on");
        assert!(!told.record_and_detect_stall(1_102, 1_102));
        assert!(!told.record_and_detect_stall(1_102, 1_102), "there is nothing to say");
        assert!(!told.record_and_detect_stall(1_102, 1_103), "it has only just been written");
        assert!(told.record_and_detect_stall(1_102, 1_104));
    }

    #[test]
    fn progress_notifications_are_trusted_only_from_fixed_etcd_versions() {
        for version in ["3.4.25", "3.5.8", "3.5.21", "3.6.0", "3.7.0-alpha.1", "4.0.0"] {
            assert!(has_reliable_progress_notify(version), "{version}");
        }
        for version in ["3.4.23", "3.5.7", "3.3.99", "", "x"] {
            assert!(!has_reliable_progress_notify(version), "{version}");
        }
    }
}
