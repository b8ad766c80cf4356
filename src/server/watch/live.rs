//! The state that a hub shares with its watchers: the ring and the set of live watchers.
//!
//! Publishing touches only the ring. Matching runs in the hub's own task, slightly behind the published revision;
//! `matched` says how far it has got. A watcher's `Mailbox` holds a hint: the first matching revision that its reader
//! has not taken yet. The reader clears the hint *before* it reads the ring, so any later match sets it again and no
//! event is missed.

use super::History;
use super::index::{Index, VisibleRanges};
use super::ring::{Ring, RingRead};
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use tenure_env::{Signal, TaskSet};
use tenure_model::limits::memory_shares::GroupShares;
use tenure_model::{Failure, Revision, RevisionEvents, Why, limits};
use tenure_telemetry::Metrics;
use tokio::sync::{Notify, Semaphore};

/// The number of events that the hub's task matches before it yields.
const MATCH_EVENTS_MAX: usize = 512;

#[derive(Debug, Clone)]
pub struct HubOptions {
    pub ring_bytes: usize,
    /// The most events that a stream takes at once. The rest waits in the ring or in history.
    pub queue_events: usize,
    pub queue_bytes: usize,
    pub streams: usize,
    /// The maximum number of concurrent history reads.
    pub catch_ups: usize,
}

impl Default for HubOptions {
    fn default() -> Self {
        Self {
            ring_bytes: limits::WATCH_RING_BYTES_MAX,
            queue_events: limits::WATCH_QUEUE_EVENTS_MAX,
            queue_bytes: limits::WATCH_QUEUE_BYTES_MAX,
            streams: limits::WATCH_STREAMS_MAX,
            catch_ups: limits::WATCH_CATCH_UPS_MAX,
        }
    }
}

impl HubOptions {
    pub fn from_shares(shares: GroupShares) -> Self {
        Self { ring_bytes: shares.watch_ring_bytes, catch_ups: shares.watch_catch_ups, ..Self::default() }
    }
}

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) options: HubOptions,
    pub(super) ring: RwLock<Ring>,
    pub(super) live: Mutex<LiveWatchers>,
    /// Every revision up to this one has been matched against the live watchers.
    pub(super) matched: AtomicI64,
    /// The number of registered streams. The publisher reads it to avoid waking a hub that has no watchers.
    pub(super) streams: AtomicUsize,
    pub(super) published: Notify,
    /// Whether the hub has ended, as on shutdown. Set with `live` held. It is separate from the token of `tasks`, whose
    /// single lock all watchers would contend for on every event.
    pub(super) is_shut_down: AtomicBool,
    pub(super) keeps_unwatched_events: bool,
    pub(super) history: Arc<dyn History>,
    pub(super) history_permits: Arc<Semaphore>,
    pub(super) tasks: TaskSet,
    pub(super) metrics: Metrics,
}

#[derive(Debug)]
pub(super) struct LiveWatchers {
    /// The mailbox to notify for each watcher: its own, or that of the group that reads for it.
    pub(super) index: Index<Arc<Mailbox>>,
    pub(super) slots: BTreeMap<u64, Arc<Mailbox>>,
    pub(super) groups: BTreeMap<u64, Arc<Mailbox>>,
    /// Watchers to wake once a revision is matched, whatever keys they watch. Keyed by revision and watcher id.
    pub(super) scheduled_wakeups: BTreeMap<(Revision, u64), Arc<Mailbox>>,
    pub(super) next_id: u64,
}

/// The mailbox through which the hub notifies one reader.
#[derive(Debug, Default)]
pub(super) struct Mailbox {
    /// The first matching revision since the reader last took the hint, or 0 if there is none.
    hint: AtomicI64,
    pub(super) wake: Signal,
    /// Whether the reader must recheck something that does not arrive as an event.
    pub(super) nudged: AtomicBool,
    /// Whether a group reads for this watcher. Set with `live` held.
    pub(super) grouped: AtomicBool,
    /// The first revision that a lagging reader has not delivered, or 0 if it does not lag.
    pub(super) behind: AtomicI64,
    pub(super) in_history: AtomicBool,
    /// The watched ranges, for reports on slow readers.
    pub(super) parts: Option<Arc<VisibleRanges>>,
    pub(super) reader: OnceLock<Reader>,
}

impl Mailbox {
    /// Returns the first revision that is waiting for the reader, if any.
    pub(super) fn first_pending_revision(&self) -> Option<Revision> {
        let waiting = [self.behind.load(Ordering::Relaxed), self.peek_hint().unwrap_or(0)];
        waiting.into_iter().filter(|revision| *revision != 0).min()
    }

    pub(super) fn set_hint_and_wake(&self, revision: Revision) {
        if self.try_set_hint(revision) {
            self.wake.notify();
        }
    }

    /// Sets the hint unless there already is one. Returns true if the reader must be woken.
    fn try_set_hint(&self, revision: Revision) -> bool {
        // This runs for every watcher of a group, so try a plain load first. A stale hint is harmless: a reader that
        // has just taken it reads the ring afterwards, and the revision being matched is already there.
        self.hint.load(Ordering::Relaxed) == 0
            && self.hint.compare_exchange(0, revision, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    /// Takes the first matching revision since the last call, if any. Call this before reading the ring.
    pub(super) fn take_hint(&self) -> Option<Revision> {
        Some(self.hint.swap(0, Ordering::AcqRel)).filter(|hint| *hint != 0)
    }

    /// Whether the reader was nudged since the last call.
    pub(super) fn take_nudge(&self) -> bool {
        self.nudged.load(Ordering::Relaxed) && self.nudged.swap(false, Ordering::Acquire)
    }

    pub(super) fn peek_hint(&self) -> Option<Revision> {
        Some(self.hint.load(Ordering::Acquire)).filter(|hint| *hint != 0)
    }
}

/// The client that reads a stream. It is for diagnostics only and affects no decision.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reader {
    pub user: Option<Arc<str>>,
    pub address: Option<IpAddr>,
}

/// A watcher's entry in the live set. Dropping it removes the entry.
#[derive(Debug)]
pub(super) struct Registration {
    pub(super) shared: Arc<Shared>,
    pub(super) slot: Arc<Mailbox>,
    pub(super) id: u64,
    pub(super) parts: Arc<VisibleRanges>,
    /// The revision at which to wake the watcher.
    wake_revision: Option<Revision>,
}

impl Shared {
    /// Adds a watcher to the live set. Also returns the newest revision published by then.
    pub(super) fn register_watcher(
        self: &Arc<Self>,
        parts: VisibleRanges,
    ) -> Result<(Registration, Revision), Failure> {
        let mut live = self.live.lock();
        if self.is_shut_down() || self.tasks.stopping().is_cancelled() {
            return Err(Failure::not_proposed(Why::ShuttingDown));
        }
        if live.slots.len() >= self.options.streams {
            return Err(Failure::not_proposed(Why::TooManyStreams));
        }
        if live.slots.is_empty() {
            // There were no watchers, so nothing published so far needs matching.
            self.matched.fetch_max(self.ring.read().revision(), Ordering::AcqRel);
        }
        live.next_id += 1;
        let id = live.next_id;
        let parts = Arc::new(parts);
        let slot = Arc::new(Mailbox { parts: Some(Arc::clone(&parts)), ..Mailbox::default() });
        live.index.insert(&parts, id, &slot);
        live.slots.insert(id, Arc::clone(&slot));
        self.streams.store(live.slots.len(), Ordering::Release);
        self.metrics.watchers.inc();
        drop(live);
        // Read the revision only now: later publishers see the new stream, and the caller can read whatever was
        // published earlier.
        let current = self.ring.read().revision();
        Ok((Registration { shared: Arc::clone(self), slot, id, parts, wake_revision: None }, current))
    }

    /// Matches a bounded number of revisions, and adds the mailboxes to wake to `told`. Returns true if more
    /// revisions remain.
    pub(super) fn match_next_batch(&self, told: &mut Vec<Arc<Mailbox>>) -> bool {
        let mut tell = |slot: &Arc<Mailbox>, revision| {
            if slot.try_set_hint(revision) {
                told.push(Arc::clone(slot));
            }
        };
        let mut live = self.live.lock();
        let from = self.matched.load(Ordering::Acquire).saturating_add(1);
        let (taken, published) = {
            let ring = self.ring.read();
            (ring.read_from(from, MATCH_EVENTS_MAX, usize::MAX), ring.revision())
        };
        let (matched, more) = match taken {
            RingRead::NotPublished => return false,
            // Matching fell behind the ring, or the store jumped. Every watcher has to check for itself.
            RingRead::Evicted => {
                let alone = live.slots.values().filter(|slot| !slot.grouped.load(Ordering::Relaxed));
                alone.chain(live.groups.values()).for_each(|slot| tell(slot, from));
                (published, false)
            }
            RingRead::Revisions { revisions, more } => {
                let mut matched = from;
                for RevisionEvents { revision, events, .. } in &revisions {
                    for event in events.iter() {
                        live.index.for_each_watcher(&event.kv.key, |slot| tell(slot, *revision));
                    }
                    matched = *revision;
                }
                (matched, more)
            }
        };
        self.matched.store(matched, Ordering::Release);
        while let Some(first) = live.scheduled_wakeups.first_entry().filter(|first| first.key().0 <= matched) {
            told.push(first.remove());
        }
        more
    }

    pub(super) fn matched_revision(&self) -> Revision {
        self.matched.load(Ordering::Acquire)
    }

    pub(super) fn read_ring(&self, from: Revision) -> RingRead {
        self.ring.read().read_from(from, self.options.queue_events, self.options.queue_bytes)
    }

    pub(super) fn published_revision(&self) -> Revision {
        self.ring.read().revision()
    }

    pub(super) fn is_shut_down(&self) -> bool {
        self.is_shut_down.load(Ordering::Acquire)
    }
}

impl LiveWatchers {
    pub(super) fn new() -> Self {
        Self {
            index: Index::new(),
            slots: BTreeMap::new(),
            groups: BTreeMap::new(),
            scheduled_wakeups: BTreeMap::new(),
            next_id: 0,
        }
    }
}

impl Registration {
    /// Schedules a wake-up for when `revision` has been matched.
    pub(super) fn wake_at_revision(&mut self, revision: Revision) {
        if self.wake_revision.is_some() {
            return;
        }
        self.wake_revision = Some(revision);
        let mut live = self.shared.live.lock();
        if self.shared.matched_revision() < revision {
            live.scheduled_wakeups.insert((revision, self.id), Arc::clone(&self.slot));
        } else {
            self.slot.wake.notify();
        }
    }

    /// Whether a group reads for this watcher.
    pub(super) fn is_grouped(&self) -> bool {
        self.slot.grouped.load(Ordering::Relaxed)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut live = self.shared.live.lock();
        live.index.remove(&self.parts, self.id);
        live.slots.remove(&self.id);
        if let Some(due) = self.wake_revision {
            live.scheduled_wakeups.remove(&(due, self.id));
        }
        self.shared.streams.store(live.slots.len(), Ordering::Release);
        self.shared.metrics.watchers.dec();
    }
}
