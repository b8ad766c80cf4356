//! The hub: takes events from apply, and wakes the watchers that they match.

use super::History;
use super::group::Group;
use super::index::parts_of;
use super::live::{HubOptions, Live, Reader, Shared, Slot};
use super::ring::Ring;
use super::watcher::{KeyWait, WatchSpec, Watcher};
use crate::env::TaskSet;
use crate::model::{Failure, KeyRange, Rejection, Revision, RevisionEvents, limits};
use crate::telemetry::Metrics;
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use tokio::sync::{Notify, Semaphore};

/// The number of readers that the hub's task wakes before it yields. Each has work to do, and requests should not wait
/// behind thousands of them.
const WAKE_MAX: usize = 16;

/// A cheap handle on a member's hub.
#[derive(Debug, Clone)]
pub struct Hub {
    shared: Arc<Shared>,
}

/// How far the streams are behind what was published.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Lag {
    /// The number of revisions that the slowest stream has yet to deliver or skip. 0 if no stream has any waiting.
    pub slowest_revisions: u64,
    /// The number of streams that are currently reading from history.
    pub catching_up: usize,
}

/// A stream whose reader has not yet taken events that were published some time ago.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Slow {
    /// The number of revisions from the first one waiting to the newest.
    pub revisions: u64,
    /// Whether the stream is currently reading from history.
    pub in_history: bool,
    pub ranges: Vec<KeyRange>,
    pub reader: Reader,
}

/// The visible part of a watched range, and its number of watchers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watched {
    pub range: KeyRange,
    pub watchers: u64,
}

impl Hub {
    /// Creates a hub that starts at `history.revision()`. The caller must spawn `run`.
    #[must_use]
    pub fn new(history: Arc<dyn History>, options: HubOptions, tasks: TaskSet, metrics: Metrics) -> Self {
        let catch_ups = Arc::new(Semaphore::new(options.catch_ups));
        Self::with(history, options, tasks, metrics, catch_ups, true)
    }

    /// Creates a hub for another store, sharing this one's limit on history reads. There can be thousands of these, so
    /// they keep no events while they have no watchers.
    pub(super) fn beside(&self, history: Arc<dyn History>, options: HubOptions) -> Self {
        let Shared { tasks, metrics, catch_ups, .. } = &*self.shared;
        Self::with(history, options, tasks.clone(), metrics.clone(), Arc::clone(catch_ups), false)
    }

    fn with(
        history: Arc<dyn History>,
        options: HubOptions,
        tasks: TaskSet,
        metrics: Metrics,
        catch_ups: Arc<Semaphore>,
        keeps_unwatched_events: bool,
    ) -> Self {
        let revision = history.revision();
        let shared = Shared {
            ring: RwLock::new(Ring::new(revision, options.ring_bytes)),
            live: Mutex::new(Live::new()),
            matched: AtomicI64::new(revision),
            streams: AtomicUsize::new(0),
            published: Notify::new(),
            over: AtomicBool::new(false),
            keeps_unwatched_events,
            history,
            catch_ups,
            tasks,
            metrics,
            options,
        };
        Self { shared: Arc::new(shared) }
    }

    /// Spawns `run` on the member's task set.
    pub(super) fn start(self) {
        self.shared.tasks.clone().spawn("watch hub", self.run());
    }

    pub(super) fn drops_events(&self) -> bool {
        !self.shared.keeps_unwatched_events && self.streams() == 0
    }

    /// Shuts the hub down and ends its watchers.
    pub(super) fn end(&self) {
        drop(Over(&self.shared));
        self.shared.published.notify_one();
    }

    /// Publishes revisions, which must be readable already and in strictly ascending order. Never waits for a watcher.
    pub fn publish(&self, revisions: &[RevisionEvents]) {
        if revisions.is_empty() {
            return;
        }
        {
            let mut ring = self.shared.ring.write();
            for events in revisions {
                ring.push(events.clone());
            }
        }
        self.wake();
    }

    /// Makes every watcher continue from history. Call this when the store has jumped to `revision` without publishing
    /// the revisions before it, as after a snapshot install, and `revision` is readable.
    pub fn reset(&self, revision: Revision) {
        self.shared.ring.write().reset(revision);
        self.wake();
    }

    /// Makes every watcher return `Nudged`, to signal that something its caller depends on has changed.
    pub fn nudge(&self) {
        for slot in self.shared.live.lock().slots.values() {
            slot.nudged.store(true, Ordering::Release);
            slot.wake.give();
        }
    }

    fn wake(&self) {
        if self.shared.streams.load(Ordering::Acquire) > 0 {
            self.shared.published.notify_one();
        }
    }

    /// The newest revision published.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.shared.ring.read().revision()
    }

    /// Returns the number of open streams and key waits.
    #[must_use]
    pub fn streams(&self) -> usize {
        self.shared.streams.load(Ordering::Acquire)
    }

    /// Returns the watched ranges in which any of these keys is visible.
    #[must_use]
    pub fn watched(&self, keys: &[Bytes]) -> Vec<Watched> {
        let mut ranges: BTreeMap<KeyRange, usize> = BTreeMap::new();
        let live = self.shared.live.lock();
        for key in keys {
            live.index.watched(key, |range, watchers| {
                ranges.insert(range.clone(), watchers);
            });
        }
        drop(live);
        let watched = |(range, watchers)| Watched { range, watchers: u64::try_from(watchers).unwrap_or(u64::MAX) };
        ranges.into_iter().map(watched).collect()
    }

    /// Measures how far streams are behind. Visits every stream, so use it for metrics scrapes, not on a hot path.
    #[must_use]
    pub fn lag(&self) -> Lag {
        let published = self.revision();
        let slots: Vec<Arc<Slot>> = {
            let live = self.shared.live.lock();
            live.slots.values().chain(live.groups.values()).cloned().collect()
        };
        let first = slots.iter().filter_map(|slot| slot.first_due()).min();
        let slowest = first.map_or(0, |first| published.saturating_add(1).saturating_sub(first));
        Lag {
            slowest_revisions: u64::try_from(slowest).unwrap_or(0),
            catching_up: slots.iter().filter(|slot| slot.in_history.load(Ordering::Relaxed)).count(),
        }
    }

    /// Returns the streams that still have a revision up to `published` waiting, slowest first. Visits every stream.
    #[must_use]
    pub fn slow(&self, published: Revision, most: usize) -> Vec<Slow> {
        let newest = self.revision();
        let slots: Vec<Arc<Slot>> = self.shared.live.lock().slots.values().cloned().collect();
        let due = |slot: Arc<Slot>| Some((slot.first_due().filter(|first| *first <= published)?, slot));
        let mut slow: Vec<(Revision, Arc<Slot>)> = slots.into_iter().filter_map(due).collect();
        slow.sort_by_key(|(first, _)| *first);
        let told = |(first, slot): (Revision, Arc<Slot>)| Slow {
            revisions: u64::try_from(newest.saturating_add(1).saturating_sub(first)).unwrap_or(0),
            in_history: slot.in_history.load(Ordering::Relaxed),
            ranges: slot.parts.iter().flat_map(|parts| parts.iter().cloned()).collect(),
            reader: slot.reader.get().cloned().unwrap_or_default(),
        };
        slow.into_iter().take(most).map(told).collect()
    }

    /// Matches published events against the live watchers until the node stops or the hub is ended. Then ends the
    /// watchers.
    pub async fn run(self) {
        let _over = Over(&self.shared);
        let stopping = self.shared.tasks.stopping().clone();
        let mut told = Vec::new();
        loop {
            while self.shared.match_some(&mut told) {
                wake_in_turn(&mut told).await;
                tokio::task::yield_now().await;
            }
            wake_in_turn(&mut told).await;
            if stopping.run_until_cancelled(self.shared.published.notified()).await.is_none() || self.shared.is_over() {
                return;
            }
        }
    }

    /// Starts a watch. Fails with `Compacted` if the start revision is already compacted. A watch with a future start
    /// waits.
    pub fn watch(&self, spec: WatchSpec) -> Result<Watcher, Failure> {
        let count = spec.targets.len();
        if count == 0 || count > limits::WATCH_TARGETS_MAX {
            let problem = format!("{count} given, allowed are 1 to {}", limits::WATCH_TARGETS_MAX);
            return Err(Rejection::Invalid { field: "targets".to_owned(), problem }.into());
        }
        let (registration, current) = self.shared.register(parts_of(&spec.targets))?;
        let next = spec.after.unwrap_or(current).saturating_add(1);
        let compacted = self.shared.history.compacted_revision();
        if next < compacted {
            return Err(Rejection::Compacted { requested: next, compacted, current }.into());
        }
        Ok(Watcher::new(registration, spec, next))
    }

    /// Registers a wait for changes to one key, without their content. Register first, then read the key, then wait.
    pub fn wait_key(&self, key: Bytes) -> Result<KeyWait, Failure> {
        let (registration, _) = self.shared.register(parts_of(&[KeyRange::key(key)]))?;
        Ok(KeyWait::new(registration))
    }

    /// Creates a group for watchers that are polled by one task.
    #[must_use]
    pub fn group(&self) -> Group {
        let mut live = self.shared.live.lock();
        live.next_id += 1;
        let (id, slot) = (live.next_id, Arc::new(Slot::default()));
        live.groups.insert(id, Arc::clone(&slot));
        Group::new(Arc::clone(&self.shared), slot, id)
    }
}

async fn wake_in_turn(told: &mut Vec<Arc<Slot>>) {
    for (woken, slot) in told.drain(..).enumerate() {
        if woken > 0 && woken % WAKE_MAX == 0 {
            tokio::task::yield_now().await;
        }
        slot.wake.give();
    }
}

/// Ends all watchers when it is dropped.
struct Over<'a>(&'a Shared);

impl Drop for Over<'_> {
    fn drop(&mut self) {
        let live = self.0.live.lock();
        self.0.over.store(true, Ordering::Release);
        live.slots.values().for_each(|slot| slot.wake.give());
    }
}

#[cfg(test)]
impl Hub {
    pub(super) fn match_all(&self) {
        let mut told = Vec::new();
        while self.shared.match_some(&mut told) {}
        told.iter().for_each(|slot| slot.wake.give());
    }

    pub(super) fn is_empty(&self) -> bool {
        let live = self.shared.live.lock();
        live.index.is_empty() && live.slots.is_empty() && live.groups.is_empty() && live.due.is_empty()
    }
}
