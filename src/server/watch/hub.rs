//! The hub: takes events from apply, and wakes the watchers that they match.

use super::History;
use super::group::Group;
use super::index::to_visible_ranges;
use super::live::{HubOptions, LiveWatchers, Mailbox, Reader, Shared};
use super::ring::Ring;
use super::watcher::{KeyWait, WatchSpec, Watcher};
use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicUsize, Ordering};
use std::time::Duration;
use tenure_env::{TaskSet, start_aligned_interval};
use tenure_model::{Failure, KeyRange, Rejection, Revision, RevisionEvents, limits};
use tenure_telemetry::Metrics;
use tokio::sync::{Notify, Semaphore};

/// The number of readers that the hub's task wakes before it yields. Each has work to do, and requests should not wait
/// behind thousands of them.
const WAKE_MAX: usize = 16;
/// The ring shrinks only if less than this was published in the last interval. What it keeps then lasts for a minute, so a
/// fleet that reconnects need not read history.
const QUIET_BYTES_MAX: usize = limits::IDLE_CACHE_BYTES / 16;
const SHRINK_INTERVAL: Duration = Duration::from_secs(4);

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
pub struct SlowWatch {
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
        Self::from_parts(history, options, tasks, metrics, catch_ups, true)
    }

    /// Creates a hub for another store, sharing this one's limit on history reads. There can be thousands of these, so
    /// they keep no events while they have no watchers.
    pub(super) fn create_sibling(&self, history: Arc<dyn History>, options: HubOptions) -> Self {
        let Shared { tasks, metrics, history_permits: catch_ups, .. } = &*self.shared;
        Self::from_parts(history, options, tasks.clone(), metrics.clone(), Arc::clone(catch_ups), false)
    }

    fn from_parts(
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
            live: Mutex::new(LiveWatchers::new()),
            matched: AtomicI64::new(revision),
            streams: AtomicUsize::new(0),
            published: Notify::new(),
            is_shut_down: AtomicBool::new(false),
            keeps_unwatched_events,
            history,
            history_permits: catch_ups,
            tasks,
            metrics,
            options,
        };
        Self { shared: Arc::new(shared) }
    }

    /// Spawns `run` on the member's task set.
    pub(super) fn spawn(self) {
        self.shared.tasks.clone().spawn("watch hub", self.run());
    }

    pub(super) fn should_drop_events(&self) -> bool {
        !self.shared.keeps_unwatched_events && self.stream_count() == 0
    }

    /// Shuts the hub down and ends its watchers.
    pub(super) fn shut_down(&self) {
        drop(ShutdownGuard(&self.shared));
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
        self.wake_matcher();
    }

    /// Makes every watcher continue from history. Call this when the store has jumped to `revision` without publishing
    /// the revisions before it, as after a snapshot install, and `revision` is readable.
    pub fn reset(&self, revision: Revision) {
        self.shared.ring.write().reset(revision);
        self.wake_matcher();
    }

    /// Makes every watcher return `Nudged`, to signal that something its caller depends on has changed.
    pub fn nudge_watchers(&self) {
        for slot in self.shared.live.lock().slots.values() {
            slot.nudged.store(true, Ordering::Release);
            slot.wake.notify();
        }
    }

    fn wake_matcher(&self) {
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
    pub fn stream_count(&self) -> usize {
        self.shared.streams.load(Ordering::Acquire)
    }

    /// Whether a stream or a wait may concern this key. It does not wait while the hub is matching events.
    pub(super) fn may_watch(&self, key: &[u8]) -> bool {
        let Some(live) = self.shared.live.try_lock() else { return true };
        let mut is_watched = false;
        live.index.for_each_watched_range(key, |_, _| is_watched = true);
        is_watched
    }

    /// Returns the watched ranges in which any of these keys is visible.
    #[must_use]
    pub fn find_watched_ranges(&self, keys: &[Bytes]) -> Vec<Watched> {
        let mut ranges: BTreeMap<KeyRange, usize> = BTreeMap::new();
        let live = self.shared.live.lock();
        for key in keys {
            live.index.for_each_watched_range(key, |range, watchers| {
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
        let slots: Vec<Arc<Mailbox>> = {
            let live = self.shared.live.lock();
            live.slots.values().chain(live.groups.values()).cloned().collect()
        };
        let first = slots.iter().filter_map(|slot| slot.first_pending_revision()).min();
        let slowest = first.map_or(0, |first| published.saturating_add(1).saturating_sub(first));
        Lag {
            slowest_revisions: u64::try_from(slowest).unwrap_or(0),
            catching_up: slots.iter().filter(|slot| slot.in_history.load(Ordering::Relaxed)).count(),
        }
    }

    /// Returns the streams that still have a revision up to `published` waiting, slowest first. Visits every stream.
    #[must_use]
    pub fn list_slow_watches(&self, published: Revision, most: usize) -> Vec<SlowWatch> {
        let newest = self.revision();
        let slots: Vec<Arc<Mailbox>> = self.shared.live.lock().slots.values().cloned().collect();
        let due = |slot: Arc<Mailbox>| Some((slot.first_pending_revision().filter(|first| *first <= published)?, slot));
        let mut slow: Vec<(Revision, Arc<Mailbox>)> = slots.into_iter().filter_map(due).collect();
        slow.sort_by_key(|(first, _)| *first);
        let told = |(first, slot): (Revision, Arc<Mailbox>)| SlowWatch {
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
        tokio::select! {
            biased;
            () = self.match_events() => {}
            () = self.keep_ring_small(), if self.shared.options.ring_bytes > limits::IDLE_CACHE_BYTES => {}
        }
    }

    /// Drops the events that every watcher has taken, so that a burst of writes costs no memory afterwards.
    async fn keep_ring_small(&self) {
        let (mut ticks, mut pushed_bytes) = (start_aligned_interval(SHRINK_INTERVAL), 0);
        loop {
            ticks.tick().await;
            let earlier = std::mem::replace(&mut pushed_bytes, self.shared.ring.read().pushed_bytes());
            if pushed_bytes.wrapping_sub(earlier) < QUIET_BYTES_MAX && self.shared.ring.read().can_shrink() {
                // The hub's task needs the events that it has not matched, and a watcher those that it has not taken.
                let revision = self.revision();
                let matched =
                    if self.stream_count() == 0 { revision } else { self.shared.matched.load(Ordering::Acquire) };
                let taken = revision.saturating_sub_unsigned(self.lag().slowest_revisions);
                self.shared.ring.write().shrink(matched.min(taken));
            }
        }
    }

    async fn match_events(&self) {
        let _over = ShutdownGuard(&self.shared);
        let stopping = self.shared.tasks.stopping().clone();
        let mut told = Vec::new();
        loop {
            while self.shared.match_next_batch(&mut told) {
                wake_in_batches(&mut told).await;
                tokio::task::yield_now().await;
            }
            wake_in_batches(&mut told).await;
            if stopping.run_until_cancelled(self.shared.published.notified()).await.is_none()
                || self.shared.is_shut_down()
            {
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
            return Err(Rejection::invalid("targets", problem).into());
        }
        let (registration, current) = self.shared.register_watcher(to_visible_ranges(&spec.targets))?;
        let next = spec.after.unwrap_or(current).saturating_add(1);
        let compacted = self.shared.history.compacted_revision();
        if next < compacted {
            return Err(Rejection::Compacted { requested: next, compacted, current }.into());
        }
        Ok(Watcher::new(registration, spec, next))
    }

    /// Registers a wait for changes to one key, without their content. Register first, then read the key, then wait.
    pub fn register_key_wait(&self, key: Bytes) -> Result<KeyWait, Failure> {
        let (registration, _) = self.shared.register_watcher(to_visible_ranges(&[KeyRange::key(key)]))?;
        Ok(KeyWait::new(registration))
    }

    /// Creates a group for watchers that are polled by one task.
    #[must_use]
    pub fn create_group(&self) -> Group {
        let mut live = self.shared.live.lock();
        live.next_id += 1;
        let (id, slot) = (live.next_id, Arc::new(Mailbox::default()));
        live.groups.insert(id, Arc::clone(&slot));
        Group::new(Arc::clone(&self.shared), slot, id)
    }
}

async fn wake_in_batches(told: &mut Vec<Arc<Mailbox>>) {
    for (woken, slot) in told.drain(..).enumerate() {
        if woken > 0 && woken % WAKE_MAX == 0 {
            tokio::task::yield_now().await;
        }
        slot.wake.notify();
    }
}

/// Ends all watchers when it is dropped.
struct ShutdownGuard<'a>(&'a Shared);

impl Drop for ShutdownGuard<'_> {
    fn drop(&mut self) {
        let live = self.0.live.lock();
        self.0.is_shut_down.store(true, Ordering::Release);
        live.slots.values().for_each(|slot| slot.wake.notify());
    }
}

#[cfg(test)]
impl Hub {
    pub(super) fn match_all_published(&self) {
        let mut told = Vec::new();
        while self.shared.match_next_batch(&mut told) {}
        told.iter().for_each(|slot| slot.wake.notify());
    }

    pub(super) fn is_empty(&self) -> bool {
        let live = self.shared.live.lock();
        live.index.is_empty() && live.slots.is_empty() && live.groups.is_empty() && live.scheduled_wakeups.is_empty()
    }
}
