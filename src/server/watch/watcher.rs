//! The reader of one watch stream: its position, and where it reads the next events from.
//!
//! Invariant: every matching event below `next` has been delivered or is in `ready`. While `behind` is false, nothing
//! between `next` and the slot's hint matches, so the reader skips ahead to the hint.

use super::filter::{EventFilter, Kinds};
use super::group::{Group, Tag};
use super::live::{Reader, Registration, Shared};
use super::ring::{RingRead, events_bytes};
use std::collections::VecDeque;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tenure_model::{EventPage, Failure, Fault, KeyRange, Revision, RevisionEvents, Why};

/// The initial and maximum number of events per history read. The actual number adapts to the events' size.
const READ_RECORDS_FIRST: usize = 64;
const READ_RECORDS_MAX: usize = 1024;

#[derive(Debug, Clone)]
pub struct WatchSpec {
    /// The key ranges to watch: 1 to `limits::WATCH_TARGETS_MAX`, which may overlap.
    pub targets: Vec<KeyRange>,
    /// The revision after which events are delivered. `None` starts after the current revision.
    pub after: Option<Revision>,
    pub kinds: Kinds,
}

#[derive(Debug, Clone)]
pub enum WatchItem {
    /// All matching events of one revision. Never empty.
    Events(RevisionEvents),
    /// Every matching event up to this revision has been delivered.
    Progress(Revision),
    /// `Hub::nudge_watchers` was called.
    Nudged,
    /// The next events have been compacted, so the watch ends. `requested` is the first missing revision.
    Compacted { requested: Revision, compacted: Revision, current: Revision },
    /// The watch has ended.
    Closed(Closed),
}

#[derive(Debug, Clone)]
pub enum Closed {
    /// The member is shutting down.
    Stopping,
    /// The watch has already returned `WatchItem::Compacted`.
    Compacted,
    /// History could not be read.
    Fault(Fault),
}

/// A watch. Dropping it frees everything it holds.
pub struct Watcher {
    registration: Registration,
    filter: EventFilter,
    /// The group that reads on this watcher's behalf whenever it has caught up.
    group: Option<Group>,
    /// Identifies this watcher to the group's reader.
    tag: Option<Tag>,
    start: Revision,
    next: Revision,
    behind: bool,
    ready: VecDeque<RevisionEvents>,
    progress_wanted: bool,
    /// The history read in progress. It is stored here so that cancelling `next` does not lose it.
    history_read: Option<HistoryFuture>,
    read_records: usize,
    in_history: bool,
    closed: Option<Closed>,
}

type HistoryFuture = Pin<Box<dyn Future<Output = Result<HistoryRead, Fault>> + Send>>;

#[derive(Debug)]
struct HistoryRead {
    page: EventPage,
    /// The compacted revision after the read. If it is past the read's start, the page may have gaps.
    compacted: Revision,
}

enum Step {
    /// Something was read, so step again.
    Advanced,
    Idle,
    ReadHistory,
}

impl Drop for Watcher {
    fn drop(&mut self) {
        if let Some(group) = &self.group {
            group.remove_watcher(self.registration.id);
        }
    }
}

impl Watcher {
    pub(super) fn new(registration: Registration, spec: WatchSpec, next: Revision) -> Self {
        Self {
            registration,
            filter: EventFilter { targets: spec.targets.into(), kinds: spec.kinds },
            group: None,
            tag: None,
            start: next.saturating_sub(1),
            next,
            behind: true,
            ready: VecDeque::new(),
            progress_wanted: false,
            history_read: None,
            read_records: READ_RECORDS_FIRST,
            in_history: false,
            closed: None,
        }
    }

    /// The revision after which this watch began.
    #[must_use]
    pub fn start_revision(&self) -> Revision {
        self.start
    }

    /// Returns the revision up to which all matching events have been delivered, so a new watch may resume after it.
    /// `None` while the watch waits for a future start revision.
    #[must_use]
    pub fn progress(&self) -> Option<Revision> {
        let shared = &self.registration.shared;
        // Read `matched` first: if there is no hint afterwards, nothing up to `matched` is outstanding.
        let matched = shared.matched_revision();
        let position = match (self.ready.front(), self.registration.slot.peek_hint()) {
            _ if self.registration.is_grouped() => self.group_position().max(self.next) - 1,
            (Some(events), _) => events.revision - 1,
            (None, _) if self.behind => self.next - 1,
            (None, Some(hint)) => self.next.max(hint) - 1,
            (None, None) => matched.max(self.next - 1),
        };
        (position <= shared.published_revision().max(shared.history.revision())).then_some(position)
    }

    /// Records which client reads this watch. Only the first call has an effect.
    pub fn set_reader(&self, reader: Reader) {
        self.registration.slot.reader.get_or_init(|| reader);
    }

    #[must_use]
    pub fn reader(&self) -> Reader {
        self.registration.slot.reader.get().cloned().unwrap_or_default()
    }

    /// Lets `group` read on this watcher's behalf whenever the watcher has caught up. This cannot be undone.
    pub fn join(&mut self, group: &Group, tag: Tag) {
        self.group = Some(group.clone());
        self.tag = Some(tag);
    }

    fn group_position(&self) -> Revision {
        self.group.as_ref().map_or(0, Group::next_undelivered_revision)
    }

    /// Hands reading over to the watcher's group, if it has one.
    pub(super) fn hand_over_to_group(&mut self) {
        let Some((group, tag)) = self.group.as_ref().zip(self.tag) else { return };
        if !self.registration.is_grouped()
            && let Some(from) = group.try_add_watcher(&self.registration, tag, &self.filter, self.next)
        {
            self.next = from;
        }
    }

    /// Makes `next` return `Progress` once no event is ready. A watch that waits for a future start revision stays
    /// silent.
    pub fn request_progress(&mut self) {
        self.progress_wanted = true;
    }

    /// Waits for the next item. Cancel-safe: dropping the future loses nothing. After `Compacted` or `Closed` it always
    /// returns `Closed`.
    pub async fn next(&mut self) -> WatchItem {
        loop {
            if self.is_shut_down() {
                return WatchItem::Closed(Closed::Stopping);
            }
            if let Some(closed) = &self.closed {
                return WatchItem::Closed(closed.clone());
            }
            if self.registration.slot.take_nudge() {
                return WatchItem::Nudged;
            }
            if let Some(events) = self.next_ready() {
                return WatchItem::Events(events);
            }
            let step = self.advance();
            self.publish_position();
            let idle = match step {
                Step::Idle => true,
                Step::Advanced => {
                    // A watcher that has events to deliver yields when they are written out.
                    if self.ready.is_empty() {
                        tokio::task::yield_now().await;
                    }
                    false
                }
                Step::ReadHistory => {
                    let slot = Arc::clone(&self.registration.slot);
                    let read = tokio::select! {
                        biased;
                        read = self.finish_history_read() => read,
                        // A nudge interrupts the wait. A hint stays in the slot until the read is done.
                        () = slot.wake.wait() => None,
                    };
                    if let Some(item) = read {
                        return item;
                    }
                    false
                }
            };
            // Check this after the step, so that repeated progress requests cannot starve reading.
            if self.progress_wanted && self.ready.is_empty() {
                if let Some(revision) = self.progress() {
                    self.progress_wanted = false;
                    return WatchItem::Progress(revision);
                }
                // The start revision is in the future, and may come without a matching event.
                self.registration.wake_at_revision(self.next - 1);
            }
            if idle {
                self.hand_over_to_group();
                self.registration.slot.wake.wait().await;
            }
        }
    }

    /// Waits until the watched keys may have changed, for a caller that then reads their state. It needs no events, so
    /// the watch goes on after a compaction or a restore. Cancel safe.
    pub async fn wait_for_change(&mut self) -> Result<(), Failure> {
        match self.next().await {
            WatchItem::Events(_) | WatchItem::Progress(_) | WatchItem::Nudged => {}
            WatchItem::Compacted { current, .. } => self.resume_after(current),
            WatchItem::Closed(Closed::Fault(fault)) => return Err(fault.into()),
            WatchItem::Closed(_) => return Err(Failure::not_proposed(Why::ShuttingDown)),
        }
        Ok(())
    }

    /// Goes on after `Compacted`, for a caller that needs no event up to `revision`.
    pub fn resume_after(&mut self, revision: Revision) {
        (self.next, self.closed) = (revision + 1, None);
    }

    /// Whether the hub has ended: the member is shutting down, or the namespace was deleted.
    #[must_use]
    pub fn is_shut_down(&self) -> bool {
        self.registration.shared.is_shut_down()
    }

    /// Returns the next revision that has already been read, if any. Never waits.
    pub fn next_ready(&mut self) -> Option<RevisionEvents> {
        let events = self.ready.pop_front()?;
        let count = u64::try_from(events.events.len()).unwrap_or(u64::MAX);
        self.registration.shared.metrics.watch_events.inc_by(count);
        self.publish_position();
        Some(events)
    }

    /// Reads again from `revision`, which `next` has returned since it last waited. Until then, it holds no events.
    pub fn rewind_to(&mut self, revision: Revision) {
        (self.ready, self.history_read) = (VecDeque::new(), None);
        (self.next, self.behind) = (revision, true);
        self.publish_position();
    }

    /// Publishes this reader's position for lag measurements.
    fn publish_position(&self) {
        let first = self.ready.front().map(|events| events.revision);
        let behind = first.unwrap_or(if self.behind { self.next } else { 0 });
        self.registration.slot.behind.store(behind, Ordering::Relaxed);
        self.registration.slot.in_history.store(self.in_history, Ordering::Relaxed);
    }

    fn advance(&mut self) -> Step {
        if self.history_read.is_some() {
            return Step::ReadHistory;
        }
        match (self.registration.slot.take_hint(), self.behind) {
            (None, false) => return Step::Idle,
            (Some(hint), false) => self.next = self.next.max(hint),
            (_, true) => {}
        }
        match self.registration.shared.read_ring(self.next) {
            RingRead::NotPublished => {
                self.behind = false;
                self.in_history = false;
                Step::Idle
            }
            RingRead::Revisions { revisions, more } => {
                self.behind = more;
                self.in_history = false;
                self.queue_matching_events(revisions);
                Step::Advanced
            }
            RingRead::Evicted => {
                self.behind = true;
                if !self.in_history {
                    self.in_history = true;
                    self.registration.shared.metrics.watch_catchups.inc();
                }
                let targets = Arc::clone(&self.filter.targets);
                let shared = &self.registration.shared;
                self.history_read = Some(start_history_read(shared, targets, self.next, self.read_records));
                Step::ReadHistory
            }
        }
    }

    /// Waits for the history read in progress.
    async fn finish_history_read(&mut self) -> Option<WatchItem> {
        let reading = self.history_read.as_mut()?;
        let stopping = self.registration.shared.tasks.stopping();
        let Some(read) = stopping.run_until_cancelled(reading).await else {
            return Some(WatchItem::Closed(Closed::Stopping));
        };
        self.history_read = None;
        match read {
            Ok(read) if self.next < read.compacted => {
                self.closed = Some(Closed::Compacted);
                // The read may have finished long ago. The client needs a revision that it can still resume at.
                let history = &self.registration.shared.history;
                let (compacted, current) = (history.compacted_revision(), history.revision());
                return Some(WatchItem::Compacted { requested: self.next, compacted, current });
            }
            Ok(read) if read.page.upto < self.next => {
                let problem = format!("history ends at {} but {} was published", read.page.upto, self.next);
                self.closed = Some(Closed::Fault(Fault::Invariant(problem)));
            }
            Ok(read) => self.queue_history_page(read.page),
            // Every client knows how to go on after a compaction, and would retry any other error forever.
            Err(fault) if fault.is_value_lost() => {
                self.closed = Some(Closed::Compacted);
                let current = self.registration.shared.history.revision();
                return Some(WatchItem::Compacted { requested: self.next, compacted: self.next + 1, current });
            }
            Err(fault) => self.closed = Some(Closed::Fault(fault)),
        }
        None
    }

    /// Keeps as many revisions as fit the stream's byte limit, and at least one. The rest is read again later.
    fn queue_history_page(&mut self, page: EventPage) {
        let EventPage { mut revisions, upto } = page;
        let bytes_max = self.registration.shared.options.queue_bytes;
        let (mut kept, mut events, mut bytes) = (0, 0, 0);
        for revision in &revisions {
            let more = events_bytes(&revision.events);
            if kept > 0 && bytes + more > bytes_max {
                break;
            }
            (kept, events, bytes) = (kept + 1, events + revision.events.len(), bytes + more);
        }
        // Size the next read to fill the limit with events like these. Any excess would be read twice.
        if let Some(fitting) = (events * bytes_max).checked_div(bytes) {
            self.read_records = fitting.clamp(1, READ_RECORDS_MAX);
        }
        let told = kept == revisions.len();
        revisions.truncate(kept);
        self.queue_matching_events(revisions);
        if told {
            // Nothing matches between the last event and `upto`, which may be far ahead if other keys are busy.
            self.next = self.next.max(upto + 1);
        }
    }

    fn queue_matching_events(&mut self, revisions: Vec<RevisionEvents>) {
        for events in revisions {
            debug_assert!(events.revision >= self.next, "read back to {} at {}", events.revision, self.next);
            self.next = events.revision + 1;
            if let Some(wanted) = self.filter.select_events(&events) {
                self.ready.push_back(wanted);
            }
        }
    }
}

fn start_history_read(
    shared: &Arc<Shared>,
    targets: Arc<[KeyRange]>,
    from: Revision,
    max_records: usize,
) -> HistoryFuture {
    let shared = Arc::clone(shared);
    Box::pin(async move {
        let Ok(permit) = Arc::clone(&shared.history_permits).acquire_owned().await else {
            return Err(Fault::Invariant("the hub's permits are gone".to_owned()));
        };
        let history = Arc::clone(&shared.history);
        let read = move || {
            // The read itself holds the permit, so dropping the watcher does not let an extra read start.
            let _permit = permit;
            let page = history.events(&targets, from, max_records)?;
            Ok(HistoryRead { page, compacted: history.compacted_revision() })
        };
        let panicked = || Fault::Invariant("reading history panicked".to_owned());
        shared.tasks.run_blocking(read).await.unwrap_or_else(|| Err(panicked()))
    })
}

impl std::fmt::Debug for Watcher {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watcher")
            .field("wanted", &self.filter)
            .field("next", &self.next)
            .field("behind", &self.behind)
            .finish_non_exhaustive()
    }
}

/// Waits for one key to change. It has no position and delivers no events, only a notification.
#[derive(Debug)]
pub struct KeyWait {
    registration: Registration,
}

impl KeyWait {
    pub(super) fn new(registration: Registration) -> Self {
        Self { registration }
    }

    /// Returns true once the key may have changed since registration or the last call, and false when the member is
    /// shutting down. The caller must read the key again, and may have seen the change already.
    pub async fn changed(&mut self) -> bool {
        loop {
            if self.registration.shared.is_shut_down() {
                return false;
            }
            if self.registration.slot.take_hint().is_some() {
                return true;
            }
            self.registration.slot.wake.wait().await;
        }
    }
}

#[cfg(test)]
impl Watcher {
    pub(super) fn has_no_hint(&self) -> bool {
        self.registration.slot.peek_hint().is_none()
    }

    pub(super) fn is_reading_history(&self) -> bool {
        self.history_read.is_some()
    }
}
