//! The state that a hub shares with its watchers: the ring, and who is live.
//!
//! Publishing touches only the ring. Matching runs in the hub's own task, behind the published
//! revision by a moment; `matched` says how far. A watcher's `Slot` holds the first matching revision
//! that its reader has not taken yet; the reader clears it *before* it looks at the ring, so whatever
//! is matched later sets it again, and nothing falls between.

use super::History;
use super::index::{Index, Parts};
use super::ring::{Ring, Taken};
use crate::env::{Signal, TaskSet};
use crate::model::{Failure, Revision, RevisionEvents, Why, limits};
use crate::telemetry::Metrics;
use parking_lot::{Mutex, RwLock};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::sync::{Notify, Semaphore};

/// Revisions matched before the hub's task lets others run.
const MATCH_EVENTS_MAX: usize = 512;

#[derive(Debug, Clone)]
pub struct HubOptions {
    pub ring_bytes: usize,
    /// What a stream takes at once; the rest waits in the ring or in history.
    pub queue_events: usize,
    pub queue_bytes: usize,
    pub streams: usize,
    /// History reads running at once.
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

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) options: HubOptions,
    pub(super) ring: RwLock<Ring>,
    pub(super) live: Mutex<Live>,
    /// Every revision up to this one has been matched against the live watchers.
    pub(super) matched: AtomicI64,
    /// Streams registered; read by the publisher to skip waking a hub that has nobody to tell.
    pub(super) streams: AtomicUsize,
    pub(super) published: Notify,
    /// The member is shutting down. Not the token of `tasks`: it has one lock, at which all watchers would meet
    /// at every event. Set with `live` held.
    pub(super) over: AtomicBool,
    pub(super) keeps_unwatched_events: bool,
    pub(super) history: Arc<dyn History>,
    pub(super) catch_ups: Arc<Semaphore>,
    pub(super) tasks: TaskSet,
    pub(super) metrics: Metrics,
}

#[derive(Debug)]
pub(super) struct Live {
    /// Whom to leave word for, by the watcher: its own slot, or that of the group which reads for it.
    pub(super) index: Index<Arc<Slot>>,
    pub(super) slots: BTreeMap<u64, Arc<Slot>>,
    pub(super) groups: BTreeMap<u64, Arc<Slot>>,
    /// Who is to be woken, whatever it watches, once a revision is matched: by that revision and the watcher.
    pub(super) due: BTreeMap<(Revision, u64), Arc<Slot>>,
    pub(super) next_id: u64,
}

/// Where the hub leaves word for one reader.
#[derive(Debug, Default)]
pub(super) struct Slot {
    /// The first matching revision since the reader last looked; 0 is none.
    hint: AtomicI64,
    pub(super) wake: Signal,
    /// The reader is to look at what does not come as an event.
    pub(super) nudged: AtomicBool,
    /// A group reads for it. Set with `live` held.
    pub(super) grouped: AtomicBool,
    /// The first revision that a lagging reader has not handed out; 0 if it does not lag.
    pub(super) behind: AtomicI64,
    pub(super) in_history: AtomicBool,
    /// What it follows, for who looks at slow readers.
    pub(super) parts: Option<Arc<Parts>>,
    pub(super) reader: OnceLock<Reader>,
}

impl Slot {
    /// The first revision that waits for the reader, if any does.
    pub(super) fn first_due(&self) -> Option<Revision> {
        let waiting = [self.behind.load(Ordering::Relaxed), self.peek().unwrap_or(0)];
        waiting.into_iter().filter(|revision| *revision != 0).min()
    }

    pub(super) fn offer(&self, revision: Revision) {
        if self.leave_word(revision) {
            self.wake.give();
        }
    }

    /// True if the reader is to be woken.
    fn leave_word(&self, revision: Revision) -> bool {
        // The hub comes here for every watcher of a group. Who took a word that is still seen here looks at the
        // ring after it, and so after what is being matched was put there.
        self.hint.load(Ordering::Relaxed) == 0
            && self.hint.compare_exchange(0, revision, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    /// The first matching revision since the last call, if any. Call before looking at the ring.
    pub(super) fn take(&self) -> Option<Revision> {
        Some(self.hint.swap(0, Ordering::AcqRel)).filter(|hint| *hint != 0)
    }

    /// Whether the reader was nudged since the last call.
    pub(super) fn was_nudged(&self) -> bool {
        self.nudged.load(Ordering::Relaxed) && self.nudged.swap(false, Ordering::Acquire)
    }

    pub(super) fn peek(&self) -> Option<Revision> {
        Some(self.hint.load(Ordering::Acquire)).filter(|hint| *hint != 0)
    }
}

/// Who reads a stream, for people to know: nothing goes by it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reader {
    pub user: Option<Arc<str>>,
    pub address: Option<IpAddr>,
}

/// A place in the live set, given up when dropped.
#[derive(Debug)]
pub(super) struct Registration {
    pub(super) shared: Arc<Shared>,
    pub(super) slot: Arc<Slot>,
    pub(super) id: u64,
    pub(super) parts: Arc<Parts>,
    /// When it is to be woken.
    due: Option<Revision>,
}

impl Shared {
    /// A place in the live set, and the newest revision published by then.
    pub(super) fn register(self: &Arc<Self>, parts: Parts) -> Result<(Registration, Revision), Failure> {
        let mut live = self.live.lock();
        if self.is_over() || self.tasks.stopping().is_cancelled() {
            return Err(Failure::not_proposed(Why::ShuttingDown));
        }
        if live.slots.len() >= self.options.streams {
            return Err(Failure::not_proposed(Why::TooManyStreams));
        }
        if live.slots.is_empty() {
            // Nobody was there to match for.
            self.matched.fetch_max(self.ring.read().revision(), Ordering::AcqRel);
        }
        live.next_id += 1;
        let id = live.next_id;
        let parts = Arc::new(parts);
        let slot = Arc::new(Slot { parts: Some(Arc::clone(&parts)), ..Slot::default() });
        live.index.insert(&parts, id, &slot);
        live.slots.insert(id, Arc::clone(&slot));
        self.streams.store(live.slots.len(), Ordering::Release);
        self.metrics.watchers.inc();
        drop(live);
        // Read only now: whoever publishes after this lock sees the new stream, and what was published
        // before it can be read by the caller.
        let current = self.ring.read().revision();
        Ok((Registration { shared: Arc::clone(self), slot, id, parts, due: None }, current))
    }

    /// Matches a bounded number of revisions, and gives those who are to be woken for them. True if there are more.
    pub(super) fn match_some(&self, told: &mut Vec<Arc<Slot>>) -> bool {
        let mut tell = |slot: &Arc<Slot>, revision| {
            if slot.leave_word(revision) {
                told.push(Arc::clone(slot));
            }
        };
        let mut live = self.live.lock();
        let from = self.matched.load(Ordering::Acquire).saturating_add(1);
        let (taken, published) = {
            let ring = self.ring.read();
            (ring.take(from, MATCH_EVENTS_MAX, usize::MAX), ring.revision())
        };
        let (matched, more) = match taken {
            Taken::None => return false,
            // Too slow, or the store has jumped: each watcher has to look for itself.
            Taken::Gone => {
                let alone = live.slots.values().filter(|slot| !slot.grouped.load(Ordering::Relaxed));
                alone.chain(live.groups.values()).for_each(|slot| tell(slot, from));
                (published, false)
            }
            Taken::Some { revisions, more } => {
                let mut matched = from;
                for RevisionEvents { revision, events, .. } in &revisions {
                    for event in events.iter() {
                        live.index.matching(&event.kv.key, |slot| tell(slot, *revision));
                    }
                    matched = *revision;
                }
                (matched, more)
            }
        };
        self.matched.store(matched, Ordering::Release);
        while let Some(first) = live.due.first_entry().filter(|first| first.key().0 <= matched) {
            told.push(first.remove());
        }
        more
    }

    pub(super) fn matched(&self) -> Revision {
        self.matched.load(Ordering::Acquire)
    }

    pub(super) fn take(&self, from: Revision) -> Taken {
        self.ring.read().take(from, self.options.queue_events, self.options.queue_bytes)
    }

    pub(super) fn published(&self) -> Revision {
        self.ring.read().revision()
    }

    pub(super) fn is_over(&self) -> bool {
        self.over.load(Ordering::Acquire)
    }
}

impl Live {
    pub(super) fn new() -> Self {
        Self { index: Index::new(), slots: BTreeMap::new(), groups: BTreeMap::new(), due: BTreeMap::new(), next_id: 0 }
    }
}

impl Registration {
    /// Has it woken once this revision is matched.
    pub(super) fn wake_at(&mut self, revision: Revision) {
        if self.due.is_some() {
            return;
        }
        self.due = Some(revision);
        let mut live = self.shared.live.lock();
        if self.shared.matched() < revision {
            live.due.insert((revision, self.id), Arc::clone(&self.slot));
        } else {
            self.slot.wake.give();
        }
    }

    /// A group reads for it.
    pub(super) fn is_grouped(&self) -> bool {
        self.slot.grouped.load(Ordering::Relaxed)
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut live = self.shared.live.lock();
        live.index.remove(&self.parts, self.id);
        live.slots.remove(&self.id);
        if let Some(due) = self.due {
            live.due.remove(&(due, self.id));
        }
        self.shared.streams.store(live.slots.len(), Ordering::Release);
        self.shared.metrics.watchers.dec();
    }
}
