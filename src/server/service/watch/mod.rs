//! Watch streams, independent of the protocol: first the state if requested, then every change.
//!
//! They are served from this member's applied state, without asking the leader. Invariants: the listing and the changes
//! after it meet without a gap or an overlap; rights are checked at the start and again for everything that is sent; a
//! stream holds only what it sent last, within the member's budget; nothing is skipped silently, and events that are no
//! longer available are reported as missing.

pub(super) mod publisher;

use super::admission::BudgetUser;
use super::auth::RightsVersion;
use super::questions::Question;
use super::{Admission, Answer, Change, Context, OnCompacted, Service, WatchRequest, WatchStart, WatchStep, Watches};
use crate::machine::View;
use crate::model::{
    Caller, Event, Failure, KeyRange, KeyValue, ListOp, Rejection, Revision, RevisionEvents, Why, codec, key, limits,
};
use crate::storage::mutant::{self, Mutant};
use crate::telemetry::watch::WatchLag;
use crate::watch::{Closed, Delivery, Group, Reader, Tag, WatchItem, WatchSpec, Watched, Watcher, events_bytes};
use bytes::Bytes;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Interval, MissedTickBehavior};

/// How long a stream waits for buffer space. Streams whose readers have stalled are cut off.
const BUFFER_WAIT: Duration = Duration::from_secs(10);
/// How long another member may take to list its watchers.
const ASK_TIMEOUT: Duration = Duration::from_millis(500);
/// The bytes charged for an entry or event besides its key and value.
const ITEM_OVERHEAD_BYTES: usize = 192;
/// The number of entries per page of the listing.
const PAGE_ENTRIES: u64 = 1_000;

/// An open watch. Dropping it frees everything it holds.
#[derive(Debug)]
pub struct WatchStream {
    service: Service,
    caller: Caller,
    request: WatchRequest,
    watcher: Watcher,
    /// Signals that rights may have changed, so that they are rechecked even on an idle stream.
    rights: tokio::sync::watch::Receiver<RightsVersion>,
    listing: Option<Box<Listing>>,
    /// Events taken from the watcher and not yet returned. They are kept here while waiting for buffer space.
    pending_events: Vec<RevisionEvents>,
    progress_ticks: Option<Interval>,
    /// The budget reservation for the step that was returned last.
    reservation: Option<Admission>,
    ended: bool,
}

/// The part of the initial state that is still to be sent, at one revision.
#[derive(Debug)]
struct Listing {
    revision: Revision,
    reset_due: bool,
    ranges: VecDeque<KeyRange>,
    resume: Option<Bytes>,
}

impl Watches<'_> {
    /// Opens a watch. The answer's revision is its starting point: the stream begins with the state at that revision,
    /// or with later changes. A start that is ahead of this member waits for it.
    ///
    /// # Errors
    /// `Compacted` unless the request asks for a resync, a missing right, or too many streams.
    pub async fn open(self, context: &Context, request: WatchRequest) -> Result<Answer<WatchStream>, Failure> {
        if let Some(revision) = request.min_revision {
            self.core.wait_for_revision(revision, context.timeout).await?;
        }
        request.targets.iter().for_each(|target| context.audit_read(target));
        self.core.ensure_rights_are_current(context).await?;
        // Subscribe before the first check, so that no change is missed.
        let rights = self.service.auth().subscribe_to_rights();
        let view = self.core.view();
        authorize_targets(&view, &context.caller, &request.targets)?;
        if let Some(limit) = view.namespace_limits().watches
            && u64::try_from(self.core.parts().hubs.stream_count_in(self.core.namespace.id)).unwrap_or(u64::MAX)
                >= limit
        {
            return Err(Failure::not_proposed(Why::TooManyStreams));
        }
        let (watcher, listing) = self.start_watcher(&view, &request)?;
        if !request.keys_only {
            self.service.rules().audit_watch(context, &request.targets);
        }
        let revision = watcher.start_revision();
        let ticks = request.progress_every.map(|every| {
            let mut ticks = tokio::time::interval(every);
            // The first tick is due after one period, not immediately.
            ticks.reset();
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            ticks
        });
        let stream = WatchStream {
            service: self.service.clone(),
            caller: context.caller.clone(),
            request,
            watcher,
            rights,
            listing,
            pending_events: Vec::new(),
            progress_ticks: ticks,
            reservation: None,
            ended: false,
        };
        Ok(Answer::new(self.core.header_at(revision), stream))
    }

    /// # Errors
    /// `NamespaceNotFound` if the namespace has been deleted.
    pub fn open_group(self, caller: Caller) -> Result<WatchGroup, Failure> {
        Ok(WatchGroup { service: self.service.clone(), caller, group: self.core.watch_hub()?.create_group() })
    }

    /// Measures how far the streams are behind, for the metrics.
    #[must_use]
    pub fn measure_lag(self) -> WatchLag {
        let lag = self.core.parts().hubs.lag();
        let number = |count: usize| u64::try_from(count).unwrap_or(u64::MAX);
        WatchLag {
            slowest_revisions: lag.slowest_revisions,
            catching_up: number(lag.catching_up),
            buffered_bytes: self.state.used_bytes(),
        }
    }

    /// Counts this namespace's open watches. In `default`, counts those of all namespaces.
    pub(super) fn count_open(self) -> usize {
        let hubs = &self.core.parts().hubs;
        if self.core.is_default() { hubs.stream_count() } else { hubs.stream_count_in(self.core.namespace.id) }
    }

    /// Lists the watched ranges that contain one of these keys, with their number of watchers on all members that
    /// answer.
    pub async fn find_watchers(self, keys: Vec<Bytes>) -> Vec<Watched> {
        let mut all: BTreeMap<KeyRange, u64> = BTreeMap::new();
        let mut add = |watched: Vec<Watched>| {
            watched.into_iter().for_each(|watched| *all.entry(watched.range).or_default() += watched.watchers);
        };
        add(self.core.watch_hub().map_or_else(|_| Vec::new(), |hub| hub.find_watched_ranges(&keys)));
        if let Ok(question) = codec::encode(&Question::Watched(keys).scope_to_namespace(self.core.namespace.id)) {
            let answers = self.core.parts().consensus.questions().ask_others(question.into(), ASK_TIMEOUT).await;
            answers.iter().filter_map(|answer| codec::decode("answer of a member", answer).ok()).for_each(add);
        }
        all.into_iter().map(|(range, watchers)| Watched { range, watchers }).collect()
    }

    fn start_watcher(self, view: &View, request: &WatchRequest) -> Result<(Watcher, Option<Box<Listing>>), Failure> {
        let asked = match request.start {
            WatchStart::Now if request.initial => return self.start_with_listing(view, request, false),
            WatchStart::Now => return Ok((self.register_watcher(request, None)?, None)),
            WatchStart::After(revision) | WatchStart::At(revision) => revision,
        };
        let includes = matches!(request.start, WatchStart::At(_)) || mutant::is_active(Mutant::WatchResumesTwice);
        let after = if includes { asked.saturating_sub(1) } else { asked };
        let (compacted, current) = (view.compacted_revision(), view.revision());
        let started = if asked < compacted {
            Err(Rejection::Compacted { requested: asked, compacted, current }.into())
        } else {
            self.register_watcher(request, Some(after))
        };
        match started {
            Err(Failure::Rejected(Rejection::Compacted { .. })) if request.on_compacted == OnCompacted::Resync => {
                self.start_with_listing(&self.core.view(), request, true)
            }
            started => Ok((started?, None)),
        }
    }

    /// Starts with the state at the view's revision, followed by the changes after it.
    fn start_with_listing(
        self,
        view: &View,
        request: &WatchRequest,
        reset_due: bool,
    ) -> Result<(Watcher, Option<Box<Listing>>), Failure> {
        let revision = view.revision();
        let watcher = self.register_watcher(request, Some(revision))?;
        let ranges = key::union(&request.targets).into();
        Ok((watcher, Some(Box::new(Listing { revision, reset_due, ranges, resume: None }))))
    }

    fn register_watcher(self, request: &WatchRequest, after: Option<Revision>) -> Result<Watcher, Failure> {
        self.core.watch_hub()?.watch(WatchSpec { targets: request.targets.clone(), after, kinds: request.kinds })
    }
}

fn authorize_targets(view: &View, caller: &Caller, targets: &[KeyRange]) -> Result<(), Rejection> {
    targets.iter().try_for_each(|target| view.require_access(caller, target))
}

/// One caller's watches, served by one task. Their changes are read together while they are caught up. Each watch's own
/// stream delivers all other messages, and does any catching up.
#[derive(Debug)]
pub struct WatchGroup {
    service: Service,
    caller: Caller,
    group: Group,
}

impl WatchGroup {
    /// Waits until one of the watches may have changes. Cancel safe.
    pub async fn wait_for_changes(&self) {
        self.group.wait_for_events().await;
    }

    /// Returns the revision up to which changes have been delivered, and the watches that are caught up.
    #[must_use]
    pub fn progress_and_watch_ids(&self) -> (Revision, BTreeSet<i64>) {
        self.group.progress_and_member_ids()
    }

    /// Passes the available changes to `hand`, watch by watch with its id, without waiting. If a watch has lost its
    /// permission, or `hand` returns false for lack of room, its own stream takes over. Returns true if there is more,
    /// in which case `wait_for_changes` completes again.
    pub fn deliver_changes(&self, mut hand: impl FnMut(i64, Vec<Change>) -> bool) -> bool {
        // Take the view after the changes were published, so that a caller whose rights ended earlier does not receive
        // them.
        let view = OnceCell::new();
        self.group.deliver_events(|Delivery { tag, targets, revisions }| {
            let view = view.get_or_init(|| self.service.core.ensure_not_diverged().map(|()| self.service.core.view()));
            let Some(view) = view.as_ref().ok().filter(|view| authorize_targets(view, &self.caller, targets).is_ok())
            else {
                return false;
            };
            let changes = revisions.into_iter().map(|events| {
                let previous = if tag.prev { read_previous_values(view, &events)? } else { Vec::new() };
                Ok(Change { events, previous })
            });
            match changes.collect::<Result<_, Failure>>() {
                Ok(changes) => hand(tag.id, changes),
                Err(_) => false,
            }
        })
    }
}

/// Returns the state before each event, unless it has been compacted or is lost.
fn read_previous_values(view: &View, events: &RevisionEvents) -> Result<Vec<Option<KeyValue>>, Failure> {
    let read = |event: &Event| match event.prev.map(|prev| view.read_previous_version(prev)) {
        Some(Ok(kv)) => Ok(Some(kv)),
        Some(Err(Failure::Rejected(Rejection::Compacted { .. }))) | None => Ok(None),
        Some(Err(failure)) if failure.is_value_lost() => Ok(None),
        Some(Err(failure)) => Err(failure),
    };
    events.events.iter().map(read).collect()
}

impl WatchStream {
    /// Joins a group, which delivers this watch's changes under `id` while it is caught up.
    pub fn join(&mut self, group: &WatchGroup, id: i64) {
        self.watcher.join(&group.group, Tag { id, prev: self.request.prev });
    }

    /// Records the reader's user and address, for the report on slow watches.
    pub fn record_client_address(&self, address: Option<IpAddr>) {
        let user = self.caller.name().map(Into::into);
        self.watcher.set_reader(Reader { user, address });
    }

    /// The revision after which the changes of this stream begin.
    #[must_use]
    pub fn start_revision(&self) -> Revision {
        self.watcher.start_revision()
    }

    /// Returns the revision up to which everything has been delivered. `None` while the start is in the future.
    #[must_use]
    pub fn progress(&self) -> Option<Revision> {
        match self.pending_events.first() {
            Some(events) => Some(events.revision - 1),
            None => self.watcher.progress(),
        }
    }

    /// If the stream has ended because its namespace moved, returns the revision after which it continues there. The
    /// initial state cannot be continued halfway.
    pub(crate) fn find_resume_revision(&self) -> Option<Revision> {
        (self.service.has_moved() && self.listing.is_none()).then(|| self.progress().unwrap_or(self.start_revision()))
    }

    /// Makes `next` return `Progress` once no change is pending.
    pub fn request_progress(&mut self) {
        self.watcher.request_progress();
    }

    /// Returns the next step, or `None` once the stream has ended. Calling it releases the previous step's buffer
    /// space. Cancel safe.
    pub async fn next(&mut self) -> Option<WatchStep> {
        self.reservation = None;
        if self.ended || self.watcher.is_shut_down() {
            return None;
        }
        let step = self.next_step().await;
        let check = |step| match self.service.core.ensure_not_diverged() {
            // A step from before a move is still valid, and `progress` already counts it as delivered.
            Err(failure) if !self.service.has_moved() => Err(failure),
            _ => Ok(step),
        };
        let step = match step.and_then(check) {
            Ok(step) => step,
            Err(_) if self.service.has_moved() => None,
            Err(Failure::Rejected(Rejection::Compacted { .. })) if self.request.on_compacted == OnCompacted::Resync => {
                self.restart_with_reset()
            }
            Err(Failure::Rejected(Rejection::Compacted { current, .. }))
                if mutant::is_active(Mutant::WatchSkipsCompacted) =>
            {
                self.watcher = self.service.watches().register_watcher(&self.request, Some(current)).ok()?;
                Some(WatchStep::Progress(current))
            }
            Err(failure) => Some(WatchStep::Failed(failure)),
        };
        self.ended = matches!(step, None | Some(WatchStep::Failed(_)));
        step
    }

    fn restart_with_reset(&mut self) -> Option<WatchStep> {
        let view = self.service.core.view();
        match self.service.watches().start_with_listing(&view, &self.request, false) {
            Ok((watcher, listing)) => {
                self.pending_events.clear();
                watcher.set_reader(self.watcher.reader());
                (self.watcher, self.listing) = (watcher, listing);
                Some(WatchStep::Reset(view.revision()))
            }
            Err(failure) => Some(WatchStep::Failed(failure)),
        }
    }

    async fn next_step(&mut self) -> Result<Option<WatchStep>, Failure> {
        if let Some(listing) = &mut self.listing {
            if std::mem::take(&mut listing.reset_due) {
                return Ok(Some(WatchStep::Reset(listing.revision)));
            }
            // Box the future: listing is brief, and otherwise every stream would reserve memory for it as long as it
            // lives.
            return Box::pin(self.list_next_page()).await.map(Some);
        }
        while self.pending_events.is_empty() {
            self.recheck_rights()?;
            match next_watch_item(&self.service, &mut self.watcher, &mut self.progress_ticks).await {
                WatchItem::Events(events) => self.collect_ready_events(events),
                WatchItem::Nudged => {}
                WatchItem::Progress(revision) => return Ok(Some(WatchStep::Progress(revision))),
                WatchItem::Compacted { requested, compacted, current } => {
                    return Err(Rejection::Compacted { requested, compacted, current }.into());
                }
                WatchItem::Closed(Closed::Fault(fault)) => return Err(fault.into()),
                WatchItem::Closed(Closed::Stopping | Closed::Compacted) => return Ok(None),
            }
        }
        self.build_changes_step().await.map(Some)
    }

    /// Rechecks the rights if they may have changed. Watchers are nudged after every such change, so one that is missed
    /// here wakes the stream later.
    fn recheck_rights(&mut self) -> Result<(), Rejection> {
        if !self.rights.has_changed().unwrap_or(false) {
            return Ok(());
        }
        self.rights.mark_unchanged();
        authorize_targets(&self.service.core.view(), &self.caller, &self.request.targets)
    }

    /// Collects the events that are ready, up to a stream's byte limit.
    fn collect_ready_events(&mut self, first: RevisionEvents) {
        let mut bytes = events_bytes(&first.events);
        self.pending_events.push(first);
        while bytes < limits::WATCH_QUEUE_BYTES_MAX
            && let Some(events) = self.watcher.next_ready()
        {
            bytes += events_bytes(&events.events);
            self.pending_events.push(events);
        }
    }

    async fn build_changes_step(&mut self) -> Result<WatchStep, Failure> {
        let view = self.service.core.view();
        authorize_targets(&view, &self.caller, &self.request.targets)?;
        let mut changes = Vec::with_capacity(self.pending_events.len());
        let mut bytes = 0;
        for events in &self.pending_events {
            bytes += events_bytes(&events.events);
            let previous = if self.request.prev { read_previous_values(&view, events)? } else { Vec::new() };
            bytes += previous.iter().flatten().map(entry_bytes).sum::<usize>();
            changes.push(Change { events: events.clone(), previous });
        }
        drop(view);
        #[cfg(feature = "planted-bugs")]
        if mutant::is_active(Mutant::WatchSplitsRevision) {
            changes = changes.into_iter().flat_map(split_in_half).collect();
        }
        self.reserve_buffer(bytes).await?;
        self.pending_events.clear();
        Ok(WatchStep::Changes(changes))
    }

    async fn list_next_page(&mut self) -> Result<WatchStep, Failure> {
        let view = self.service.core.view();
        while let Some(listing) = &mut self.listing {
            let Some(range) = listing.ranges.front().cloned() else {
                let revision = listing.revision;
                self.listing = None;
                return Ok(WatchStep::Synced(revision));
            };
            let op = build_list_op(range, listing, self.request.keys_only);
            let page = view.list(&self.caller, &op)?;
            if page.items.is_empty() {
                listing.ranges.pop_front();
                listing.resume = None;
                continue;
            }
            drop(view);
            self.reserve_buffer(page.items.iter().map(entry_bytes).sum()).await?;
            if let Some(listing) = &mut self.listing {
                match page.next {
                    Some(next) => listing.resume = Some(next),
                    None => {
                        listing.ranges.pop_front();
                        listing.resume = None;
                    }
                }
            }
            return Ok(WatchStep::Listed(page.items));
        }
        Err(Failure::Fault("a watch lost its listing".to_owned()))
    }

    /// Reserves buffer space for what is about to be sent. If it had to wait, it rechecks the caller's rights.
    async fn reserve_buffer(&mut self, bytes: usize) -> Result<(), Failure> {
        let Watches { core, state: buffers, .. } = self.service.watches();
        let by = BudgetUser {
            held_bytes: Arc::clone(&core.namespace.share.watch_buffer_bytes),
            has_neighbours: core.has_other_namespaces(),
        };
        if let Some(share) = buffers.try_acquire(&by, bytes) {
            self.reservation = Some(share);
            return Ok(());
        }
        let share = async {
            let _first = core.namespace.share.buffer_wait_lock.lock().await;
            buffers.acquire(&by, bytes).await
        };
        let share = core.shutdown_token().run_until_cancelled(tokio::time::timeout(BUFFER_WAIT, share));
        match Box::pin(share).await {
            Some(Ok(share)) => {
                self.reservation = Some(share);
                authorize_targets(&self.service.core.view(), &self.caller, &self.request.targets)?;
                Ok(())
            }
            Some(Err(_)) => {
                core.parts().metrics.admission_refused.inc();
                Err(Failure::not_proposed(Why::Overloaded))
            }
            None => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    }
}

/// Returns the watcher's next item, and requests progress whenever a tick is due.
async fn next_watch_item(service: &Service, watcher: &mut Watcher, ticks: &mut Option<Interval>) -> WatchItem {
    loop {
        let Some(ticks) = ticks else { return watcher.next().await };
        tokio::select! {
            biased;
            item = watcher.next() => return item,
            _ = ticks.tick() => {
                if mutant::is_active(Mutant::BookmarkAhead) {
                    return WatchItem::Progress(service.core.view().revision());
                }
                watcher.request_progress();
            }
        }
    }
}

/// Splits a revision in two, for the planted bug `WatchSplitsRevision`.
#[cfg(feature = "planted-bugs")]
fn split_in_half(change: Change) -> Vec<Change> {
    let Change { events: RevisionEvents { revision, stamp, events }, previous } = change;
    let middle = events.len() / 2;
    let part = |from: usize, to: usize| Change {
        events: RevisionEvents { revision, stamp: stamp.clone(), events: events[from..to].into() },
        previous: previous.get(from..to).map(<[_]>::to_vec).unwrap_or_default(),
    };
    let parts = [part(0, middle), part(middle, events.len())];
    parts.into_iter().filter(|change| !change.events.events.is_empty()).collect()
}

fn entry_bytes(kv: &KeyValue) -> usize {
    ITEM_OVERHEAD_BYTES + kv.key.len() + kv.value.len()
}

fn build_list_op(range: KeyRange, listing: &Listing, keys_only: bool) -> ListOp {
    ListOp {
        resume: listing.resume.clone(),
        revision: listing.revision,
        bytes_max: limits::WATCH_PAGE_BYTES_MAX,
        keys_only,
        ..ListOp::at_latest_revision(range, PAGE_ENTRIES)
    }
}
