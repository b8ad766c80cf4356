//! Tracks the watches of one stream, and collects their answers to the client's progress requests.
//!
//! A request starts a round. The round ends when every watch has reported at least the revision that the store had when
//! it began. A request during a round queues another round. A watch that starts at a future revision does not report,
//! so the round waits for it.
//!
//! Clients take the result as the position of every watch. So watches that have caught up with the store count with
//! their position at the end of the round. If one watch has sent an event newer than another's reported position, the
//! round is repeated.

use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use tenure_env::Signal;
use tenure_model::Revision;
use tokio_util::sync::CancellationToken;

#[derive(Debug, Default)]
pub(super) struct WatchRegistry {
    inner: Mutex<Inner>,
    /// The newest revision for which any watch has sent a change.
    newest_sent_revision: AtomicI64,
}

#[derive(Debug, Default)]
struct Inner {
    watches: BTreeMap<i64, WatchEntry>,
    next_id: i64,
    round: Option<ProgressRound>,
}

/// Wakes a watch to report its progress, or to end.
#[derive(Debug, Default)]
pub(super) struct WatchSignal {
    wakeup: Signal,
    should_end: AtomicBool,
}

impl WatchSignal {
    pub(super) async fn wait(&self) {
        self.wakeup.wait().await;
    }

    pub(super) fn should_end(&self) -> bool {
        self.should_end.load(Ordering::Acquire)
    }

    fn request_progress(&self) {
        self.wakeup.notify();
    }

    fn request_end(&self) {
        self.should_end.store(true, Ordering::Release);
        self.wakeup.notify();
    }
}

#[derive(Debug)]
struct WatchEntry {
    signal: Arc<WatchSignal>,
    ended: CancellationToken,
    progress: ProgressState,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ProgressState {
    NotRequested,
    Awaited,
    ReportedAt(Revision),
}

#[derive(Debug)]
struct ProgressRound {
    /// The store's revision when the round began.
    start_revision: Revision,
    /// How many watches have not reported yet.
    awaited: usize,
    is_next_queued: bool,
}

/// How a watch's progress report affected the current round.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ReportOutcome {
    NotRequested,
    /// The watch has not yet reached the round's revision.
    Behind,
    Recorded,
}

impl WatchRegistry {
    pub(super) fn len(&self) -> usize {
        self.inner.lock().watches.len()
    }

    pub(super) fn list_ids(&self) -> Vec<i64> {
        self.inner.lock().watches.keys().copied().collect()
    }

    pub(super) fn next_id(&self) -> i64 {
        self.inner.lock().next_id
    }

    pub(super) fn set_next_id(&self, id: i64) {
        self.inner.lock().next_id = id;
    }

    pub(super) fn is_round_running(&self) -> bool {
        self.inner.lock().round.is_some()
    }

    /// Picks a new watch's id: the client's if it gives one, or else the next free one. Returns `None` if the client's
    /// id is taken.
    pub(super) fn choose_watch_id(&self, asked: i64) -> Option<i64> {
        let mut inner = self.inner.lock();
        if asked != 0 {
            return (!inner.watches.contains_key(&asked)).then_some(asked);
        }
        while inner.watches.contains_key(&inner.next_id) {
            inner.next_id += 1;
        }
        inner.next_id += 1;
        Some(inner.next_id - 1)
    }

    pub(super) fn add(&self, id: i64, bell: Arc<WatchSignal>, ended: CancellationToken) {
        let mut inner = self.inner.lock();
        let mut answer = ProgressState::NotRequested;
        if let Some(round) = &mut inner.round {
            (round.awaited, answer) = (round.awaited + 1, ProgressState::Awaited);
            bell.request_progress();
        }
        inner.watches.insert(id, WatchEntry { signal: bell, ended, progress: answer });
    }

    /// Asks a watch to end. The returned token is cancelled once it has ended.
    pub(super) fn cancel(&self, id: i64) -> Option<CancellationToken> {
        let inner = self.inner.lock();
        let entry = inner.watches.get(&id)?;
        entry.signal.request_end();
        Some(entry.ended.clone())
    }

    pub(super) fn remove(&self, id: i64) {
        let mut inner = self.inner.lock();
        let was_awaited = inner.watches.remove(&id).is_some_and(|entry| entry.progress == ProgressState::Awaited);
        if let Some(round) = inner.round.as_mut().filter(|_| was_awaited) {
            round.awaited -= 1;
        }
    }

    /// Starts a round, or queues one if a round is running.
    pub(super) fn start_or_queue_round(&self, revision: Revision) {
        let mut inner = self.inner.lock();
        match &mut inner.round {
            Some(round) => round.is_next_queued = true,
            None => inner.start_round(revision, false),
        }
    }

    pub(super) fn record_progress(&self, id: i64, revision: Revision) -> ReportOutcome {
        let inner = &mut *self.inner.lock();
        let Some(round) = &mut inner.round else { return ReportOutcome::NotRequested };
        match inner.watches.get_mut(&id) {
            Some(entry) if entry.progress == ProgressState::Awaited && revision < round.start_revision => {
                ReportOutcome::Behind
            }
            Some(entry) if entry.progress == ProgressState::Awaited => {
                entry.progress = ProgressState::ReportedAt(revision);
                round.awaited -= 1;
                ReportOutcome::Recorded
            }
            _ => ReportOutcome::NotRequested,
        }
    }

    /// Records that a change at this revision is being sent.
    pub(super) fn record_sent_revision(&self, revision: Revision) {
        self.newest_sent_revision.fetch_max(revision, Ordering::Relaxed);
    }

    /// Returns the lowest position of all watches, once, when the round is over. `standing` gives the watches that have
    /// caught up with the store, and the revision that they have reached.
    pub(super) fn try_finish_round(&self, standing: impl FnOnce() -> (Revision, BTreeSet<i64>)) -> Option<Revision> {
        let mut inner = self.inner.lock();
        let round = inner.round.as_ref().filter(|round| round.awaited == 0 && round.start_revision < Revision::MAX)?;
        let (from, again) = (round.start_revision, round.is_next_queued);
        let (up, of) = standing();
        let places = inner.watches.iter().filter_map(|(id, entry)| match entry.progress {
            ProgressState::ReportedAt(revision) => Some(if of.contains(id) { up.max(revision) } else { revision }),
            ProgressState::NotRequested | ProgressState::Awaited => None,
        });
        let least = places.min();
        inner.round = None;
        if least.is_some_and(|least| least < self.newest_sent_revision.load(Ordering::Relaxed)) {
            inner.start_round(from, again);
            return None;
        }
        for entry in inner.watches.values_mut() {
            entry.progress = ProgressState::NotRequested;
        }
        if again {
            // This is a placeholder. `start_queued_round` starts the real round once this round's response is queued.
            inner.round = Some(ProgressRound { start_revision: Revision::MAX, awaited: 0, is_next_queued: true });
        }
        Some(least.unwrap_or(from))
    }

    /// Starts the round that was queued during the previous one.
    pub(super) fn start_queued_round(&self, revision: Revision) {
        let mut inner = self.inner.lock();
        if inner.round.as_ref().is_some_and(|round| round.start_revision == Revision::MAX) {
            inner.start_round(revision, false);
        }
    }
}

impl Inner {
    fn start_round(&mut self, from: Revision, again: bool) {
        self.round = Some(ProgressRound { start_revision: from, awaited: self.watches.len(), is_next_queued: again });
        for entry in self.watches.values_mut() {
            entry.progress = ProgressState::Awaited;
            entry.signal.request_progress();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finish_round(watches: &WatchRegistry) -> Option<Revision> {
        watches.try_finish_round(|| (0, BTreeSet::new()))
    }

    fn add_watch(watches: &WatchRegistry, id: i64) {
        watches.add(id, Arc::default(), CancellationToken::new());
    }

    #[test]
    fn watch_id_is_the_requested_one_or_the_next_free() {
        let watches = WatchRegistry::default();
        add_watch(&watches, 1);
        assert_eq!(watches.choose_watch_id(1), None);
        assert_eq!(watches.choose_watch_id(7), Some(7));
        assert_eq!(watches.choose_watch_id(0), Some(0));
        assert_eq!(watches.choose_watch_id(0), Some(2), "one is taken");
    }

    #[test]
    fn round_waits_for_all_watches_and_reports_the_minimum() {
        let watches = WatchRegistry::default();
        add_watch(&watches, 0);
        add_watch(&watches, 1);
        assert_eq!(watches.record_progress(0, 9), ReportOutcome::NotRequested);
        watches.start_or_queue_round(5);
        assert_eq!(watches.record_progress(0, 4), ReportOutcome::Behind);
        assert_eq!(watches.record_progress(0, 8), ReportOutcome::Recorded);
        assert_eq!(finish_round(&watches), None);
        assert_eq!(watches.record_progress(1, 6), ReportOutcome::Recorded);
        assert_eq!(finish_round(&watches), Some(6));
        assert_eq!(finish_round(&watches), None);
    }

    #[test]
    fn request_during_a_round_queues_another_round() {
        let watches = WatchRegistry::default();
        add_watch(&watches, 0);
        watches.start_or_queue_round(5);
        watches.start_or_queue_round(6);
        assert_eq!(watches.record_progress(0, 5), ReportOutcome::Recorded);
        assert_eq!(finish_round(&watches), Some(5));
        assert_eq!(finish_round(&watches), None);
        watches.start_queued_round(7);
        assert_eq!(watches.record_progress(0, 6), ReportOutcome::Behind);
        assert_eq!(watches.record_progress(0, 7), ReportOutcome::Recorded);
        assert_eq!(finish_round(&watches), Some(7));
        assert_eq!(finish_round(&watches), None);
    }

    /// Starts a round at 5. The first watch reports 5, then a change at 7 is sent, and the second reports 7.
    fn setup_overtaken_round() -> WatchRegistry {
        let watches = WatchRegistry::default();
        add_watch(&watches, 0);
        add_watch(&watches, 1);
        watches.start_or_queue_round(5);
        assert_eq!(watches.record_progress(0, 5), ReportOutcome::Recorded);
        watches.record_sent_revision(7);
        assert_eq!(watches.record_progress(1, 7), ReportOutcome::Recorded);
        watches
    }

    #[test]
    fn round_overtaken_by_newer_changes_is_repeated() {
        let watches = setup_overtaken_round();
        assert_eq!(finish_round(&watches), None, "5 is before what was told");
        assert_eq!(
            (watches.record_progress(0, 8), watches.record_progress(1, 7)),
            (ReportOutcome::Recorded, ReportOutcome::Recorded)
        );
        assert_eq!(finish_round(&watches), Some(7));
        assert_eq!(finish_round(&watches), None);
    }

    #[test]
    fn caught_up_watch_counts_with_its_latest_revision() {
        let watches = setup_overtaken_round();
        assert_eq!(watches.try_finish_round(|| (8, [0].into())), Some(7));
    }

    #[test]
    fn round_without_watches_reports_the_store_revision() {
        let watches = WatchRegistry::default();
        watches.start_or_queue_round(5);
        assert_eq!(finish_round(&watches), Some(5));
    }

    #[test]
    fn removed_watch_does_not_block_the_round() {
        let watches = WatchRegistry::default();
        add_watch(&watches, 0);
        add_watch(&watches, 1);
        watches.start_or_queue_round(5);
        assert_eq!(watches.record_progress(0, 5), ReportOutcome::Recorded);
        watches.remove(1);
        assert_eq!(finish_round(&watches), Some(5));
    }
}
