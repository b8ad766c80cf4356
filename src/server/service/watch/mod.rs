//! Watch streams, independent of the protocol: first the state if requested, then every change.
//!
//! They are served from this member's applied state, and only bookmarks need the leader. Invariants: the listing and the changes
//! after it meet without a gap or an overlap; rights are checked at the start and again for everything that is sent; a
//! stream holds only what it sent last, within the member's budget; nothing is skipped silently, and events that are no
//! longer available are reported as missing. A watch is audited when it opens, so a secret that is hidden from its
//! caller then stays hidden.

pub(super) mod buffers;
pub(crate) mod catalog;
pub(super) mod liveness;
pub(super) mod publisher;

use super::auth::RightsVersion;
use super::questions::Question;
use super::rules::masking::HiddenSecrets;
use super::{
    Admission, Answer, Change, Context, OnCompacted, OnSecret, Priority, Service, WatchRequest, WatchStart, WatchStep,
    Watches,
};
use buffers::{WatchBuffer, WatchClient};
use bytes::Bytes;
use liveness::BookmarkTimer;
use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::{Mask, View};
use tenure_model::limits::memory_shares::WATCH_BYTES;
use tenure_model::{
    Caller, DeleteReason, Event, EventKind, Failure, KeyRange, KeyValue, ListOp, Need, Rejection, Revision,
    RevisionEvents, Why, codec, key, limits,
};
use tenure_storage::mutant::PlantedBug;
use tenure_telemetry::watch::WatchLag;
use tenure_watch::{Closed, Delivery, Group, Reader, Tag, WatchItem, WatchSpec, Watched, Watcher, events_bytes};

/// How long another member may take to list its watchers.
const ASK_TIMEOUT: Duration = Duration::from_millis(500);
/// The bytes charged for an entry or event besides its key and value.
const ITEM_OVERHEAD_BYTES: usize = 192;
/// A value takes this many times its size while it is encoded as JSON.
const ENCODED_COPIES: u64 = 3;
/// The number of entries per page of the listing.
const PAGE_ENTRIES: u64 = 1_000;

/// An open watch. Dropping it frees everything it holds.
#[derive(Debug)]
pub struct WatchStream {
    service: Service,
    caller: Caller,
    request: WatchRequest,
    on_secret: OnSecret,
    /// The parts of the targets that the caller could read in full when the watch opened. `None` if that was all of
    /// them.
    shown: Option<Box<[KeyRange]>>,
    watcher: Watcher,
    /// Signals that rights may have changed, so that they are rechecked even on an idle stream.
    rights: tokio::sync::watch::Receiver<RightsVersion>,
    listing: Option<Box<Listing>>,
    progress_ticks: Option<BookmarkTimer>,
    client: Arc<WatchClient>,
    /// The room for the step that was returned last, or that has been waited for.
    buffer: Option<WatchBuffer>,
    /// The size of the next step, if there was no room for it. It has been dropped, and is read again once there is.
    awaited_bytes: Option<usize>,
    _own_memory: Admission,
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

impl Listing {
    /// Drops leading ranges without keys, so that `has_more_to_list` is false after the last entry.
    fn skip_empty_ranges(&mut self, service: &Service, view: &View, caller: &Caller) -> Result<(), Failure> {
        let view = service.core.mask_view(view, caller);
        while let Some(range) = self.ranges.front().cloned()
            && view.list(&ListOp { limit: 1, ..build_list_op(range, self, true) })?.items.is_empty()
        {
            self.ranges.pop_front();
        }
        Ok(())
    }
}

impl Watches<'_> {
    /// Opens a watch. The answer's revision is its starting point: the stream begins with the state at that revision,
    /// or with later changes. A start that is ahead of this member waits for it. With a resync, one that is
    /// ahead of the whole cluster starts over. The stream fails at the first value that is hidden from the caller.
    ///
    /// # Errors
    /// `Compacted` unless the request asks for a resync, a missing right, or too many streams.
    pub fn open(
        self,
        context: &Context,
        request: WatchRequest,
    ) -> impl Future<Output = Result<Answer<WatchStream>, Failure>> {
        self.open_with(context, request, OnSecret::Refuse)
    }

    /// Like `open`. `on_secret` decides what the stream does with a value that is hidden from the caller.
    pub async fn open_with(
        self,
        context: &Context,
        request: WatchRequest,
        on_secret: OnSecret,
    ) -> Result<Answer<WatchStream>, Failure> {
        self.catch_up().await;
        if let Some(revision) = request.min_revision {
            self.core.wait_for_revision(revision, context.timeout).await?;
        }
        request.targets.iter().for_each(|target| context.audit_read(target));
        self.core.ensure_rights_are_usable(context).await?;
        let is_from_other_store =
            request.on_compacted == OnCompacted::Resync && self.is_ahead_of_store(context, request.start).await?;
        // Subscribe before the first check, so that no change is missed.
        let rights = self.service.auth().subscribe_to_rights();
        let view = self.core.view();
        let list_parts = |target| view.list_readable_parts(&context.caller, target);
        let shown: Option<Box<[KeyRange]>> = match authorize_targets(&view, &context.caller, &request.targets)? {
            Right::Full => None,
            Right::Masked => Some(request.targets.iter().flat_map(list_parts).collect()),
        };
        if let Some(limit) = view.namespace_limits().watches
            && self.count_in_namespace() as u64 >= limit
        {
            return Err(Failure::not_proposed(Why::TooManyStreams));
        }
        // The request, the watcher and the hub's index each have the keys.
        let key_bytes = |target: &KeyRange| {
            3 * (ITEM_OVERHEAD_BYTES + target.start.len() + target.end.as_ref().map_or(0, Bytes::len))
        };
        let own_bytes =
            request.targets.iter().chain(shown.iter().flatten()).map(key_bytes).sum::<usize>().max(WATCH_BYTES);
        let own_memory = self.service.memory().admit_long_request(Priority::Ordinary, own_bytes)?;
        let (watcher, listing) = match is_from_other_store {
            true => self.start_with_listing(&view, &request, true)?,
            false => self.start_watcher(&view, &request)?,
        };
        if !request.keys_only {
            self.service.rules().audit_watch(context, shown.as_deref().unwrap_or(&request.targets));
        }
        let revision = watcher.start_revision();
        let ticks = request.progress_every.map(|every| BookmarkTimer::new(self.service.clone(), every));
        let stream = WatchStream {
            service: self.service.clone(),
            caller: context.caller.clone(),
            request,
            on_secret,
            shown,
            watcher,
            rights,
            listing,
            progress_ticks: ticks,
            client: WatchClient::new(|| {}),
            buffer: None,
            awaited_bytes: None,
            _own_memory: own_memory,
            ended: false,
        };
        let mut header = self.core.header_at(revision);
        if header.leader_name.is_none() {
            header.staleness_ms = self.core.parts().consensus.state().millis_since_leader_heard;
        }
        Ok(Answer::new(header, stream))
    }

    /// Fetches the commits that a follower has not asked for, because nobody watched their keys.
    pub async fn catch_up(self) {
        self.core.parts().consensus.reads().catch_up().await;
    }

    /// Whether a watch resumes after a revision that the cluster has not reached. Its client saw it in another store.
    pub async fn is_ahead_of_store(self, context: &Context, start: WatchStart) -> Result<bool, Failure> {
        let is_ahead = || matches!(start, WatchStart::After(seen) if seen > self.core.view().revision());
        if is_ahead() {
            Box::pin(self.core.read_barrier(context)).await?;
        }
        Ok(is_ahead())
    }

    /// Returns a name for this store's history. A cluster or a namespace that is created anew has another.
    pub fn format_store_id(self) -> String {
        format!("{:016x}-{}", self.core.member().cluster_id, self.core.namespace.id)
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
        if self.core.is_default() { self.core.parts().hubs.stream_count() } else { self.count_in_namespace() }
    }

    pub(crate) fn count_in_namespace(self) -> usize {
        self.core.parts().hubs.stream_count_in(self.core.namespace.id)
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
        let includes = matches!(request.start, WatchStart::At(_)) || PlantedBug::WatchResumesTwice.is_active();
        let after = if includes { asked.saturating_sub(1) } else { asked };
        let (compacted, current) = (view.compacted_revision(), view.revision());
        let started = if asked < compacted && has_missed_nothing(view, request, after + 1) {
            self.register_watcher(request, Some(current))
        } else if asked < compacted {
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

/// Whether a watch can go on although the history from `first_missed` on is gone, because it is of one claim that has not
/// changed. etcd's clients wait for a lock with such a watch, and leave the queue if it fails.
fn has_missed_nothing(view: &View, request: &WatchRequest, first_missed: Revision) -> bool {
    let [target] = &request.targets[..] else { return false };
    request.on_compacted == OnCompacted::Fail
        && target.single_key().is_some_and(|key| view.is_claim_unchanged_since(key, first_missed))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Right {
    Full,
    Masked,
}

fn authorize_targets(view: &View, caller: &Caller, targets: &[KeyRange]) -> Result<Right, Rejection> {
    if targets.iter().all(|target| view.require_access(caller, target).is_ok()) {
        return Ok(Right::Full);
    }
    targets.iter().try_for_each(|target| view.require_access(caller, &Need::ReadMasked(target.clone())))?;
    Ok(Right::Masked)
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

    /// Takes the room for changes that `deliver_changes` has passed on, if there is any.
    pub fn try_take_buffer(&self, client: &Arc<WatchClient>, changes: &[Change]) -> Option<WatchBuffer> {
        self.service.watches().try_take_buffer(client, measure_changes(changes))
    }

    /// Returns the revision up to which changes have been delivered, and the watches that are caught up.
    #[must_use]
    pub fn progress_and_watch_ids(&self) -> (Revision, BTreeSet<i64>) {
        self.group.progress_and_member_ids()
    }

    /// Passes the available changes to `hand`, watch by watch with its id, without waiting. If a watch has lost the
    /// full right to read, or `hand` returns false for lack of room, its own stream takes over. Returns true if there
    /// is more, in which case `wait_for_changes` completes again.
    pub fn deliver_changes(&self, mut hand: impl FnMut(i64, Vec<Change>) -> bool) -> bool {
        // Take the view after the changes were published, so that a caller whose rights ended earlier does not receive
        // them.
        let view = OnceCell::new();
        self.group.deliver_events(|Delivery { tag, targets, revisions }| {
            let view = view.get_or_init(|| self.service.core.ensure_not_diverged().map(|()| self.service.core.view()));
            let Some(view) =
                view.as_ref().ok().filter(|view| authorize_targets(view, &self.caller, targets) == Ok(Right::Full))
            else {
                return false;
            };
            let changes = revisions.into_iter().map(|events| {
                let previous =
                    if tag.prev { read_previous_values(&self.service, view, &events, None)? } else { Vec::new() };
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
fn read_previous_values(
    service: &Service,
    view: &View,
    events: &RevisionEvents,
    mask: Option<&HiddenSecrets<'_>>,
) -> Result<Vec<Option<KeyValue>>, Failure> {
    let (memory, mut bytes) = (service.memory(), 0);
    // One revision may have deleted any amount of data.
    let largest_bytes = if events.events.len() > 1 { memory.find_largest_bytes() } else { u64::MAX };
    let read = |event: &Event| match event.prev.map(|prev| view.read_previous_version(prev)) {
        Some(Ok(kv)) => {
            let kv = if let Some(mask) = mask { mask.apply_to(kv) } else { kv };
            bytes += ENCODED_COPIES * kv.value.len() as u64;
            memory.ensure_fits(bytes, largest_bytes)?;
            Ok(Some(kv))
        }
        Some(Err(Failure::Rejected(Rejection::Compacted { .. }))) | None => Ok(None),
        Some(Err(failure)) if failure.is_value_lost() => Ok(None),
        Some(Err(failure)) => Err(failure),
    };
    events.events.iter().map(read).collect()
}

impl WatchStream {
    /// Joins a group, which delivers this watch's changes under `id` while it is caught up. A group masks nothing, so a
    /// masked watch stays on its own.
    pub fn join(&mut self, group: &WatchGroup, id: i64) {
        if self.shown.is_none() {
            self.watcher.join(&group.group, Tag { id, prev: self.request.prev });
        }
    }

    /// Counts this watch's buffers as that client's.
    pub fn set_client(&mut self, client: Arc<WatchClient>) {
        self.client = client;
    }

    /// Returns the room for the step that was returned last, so that it can be kept beyond the next.
    pub fn take_buffer(&mut self) -> Option<WatchBuffer> {
        self.buffer.take()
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
        self.watcher.progress()
    }

    /// For a bookmark at `revision`, returns how long after the stream's start that revision was still current.
    pub fn find_confirmed_time(&self, revision: Revision) -> Option<Duration> {
        self.progress_ticks.as_ref()?.find_confirmed_time(revision)
    }

    /// Whether more entries of the initial state follow those that were returned.
    pub fn has_more_to_list(&self) -> bool {
        self.listing.as_ref().is_some_and(|listing| !listing.ranges.is_empty())
    }

    /// Returns why a lease was revoked, if the change is such a revoke and has a message. Other changes skip the
    /// lookup.
    pub fn find_revoke_message(&self, change: &Change) -> Option<Arc<str>> {
        let is_revoke = change.events.events.first()?.kind == EventKind::Delete(DeleteReason::LeaseRevoked);
        is_revoke.then(|| self.service.past().find_message(change.events.revision))?
    }

    /// Returns the revision after which another stream can continue this one. The initial state cannot be continued
    /// halfway.
    pub fn find_delivered_revision(&self) -> Option<Revision> {
        self.listing.is_none().then(|| self.progress().unwrap_or(self.start_revision()))
    }

    /// If the stream has ended because its namespace moved, returns the revision after which it continues there.
    pub fn find_resume_revision(&self) -> Option<Revision> {
        self.find_delivered_revision().filter(|_| self.service.has_moved())
    }

    /// Makes `next` return `Progress` once no change is pending.
    pub fn request_progress(&mut self) {
        self.watcher.request_progress();
    }

    /// Returns the next step, or `None` once the stream has ended. Calling it releases the previous step's buffer
    /// space. Cancel safe.
    pub async fn next(&mut self) -> Option<WatchStep> {
        self.buffer = None;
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
                if PlantedBug::WatchSkipsCompacted.is_active() =>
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
                watcher.set_reader(self.watcher.reader());
                (self.watcher, self.listing) = (watcher, listing);
                Some(WatchStep::Reset(view.revision()))
            }
            Err(failure) => Some(WatchStep::Failed(failure)),
        }
    }

    async fn next_step(&mut self) -> Result<Option<WatchStep>, Failure> {
        loop {
            if let Some(bytes) = self.awaited_bytes {
                // Box the future: waiting is rare, and otherwise every stream would reserve memory for it as long as it
                // lives.
                self.buffer = Some(Box::pin(self.service.watches().wait_for_buffer(&self.client, bytes)).await?);
                self.awaited_bytes = None;
            }
            let step = if self.listing.is_some() {
                self.list_next_page()?
            } else {
                self.recheck_rights()?;
                match next_watch_item(&self.service, &mut self.watcher, &mut self.progress_ticks).await {
                    WatchItem::Events(events) => {
                        let first = events.revision;
                        let step = self.build_changes_step(events);
                        if !matches!(step, Ok(Some(_))) {
                            self.watcher.rewind_to(first);
                        }
                        step?
                    }
                    WatchItem::Nudged => None,
                    WatchItem::Progress(revision) => Some(WatchStep::Progress(revision)),
                    WatchItem::Compacted { requested, compacted, current } => {
                        let view = self.service.core.view();
                        if !has_missed_nothing(&view, &self.request, requested) {
                            return Err(Rejection::Compacted { requested, compacted, current }.into());
                        }
                        self.watcher.resume_after(view.revision());
                        None
                    }
                    WatchItem::Closed(Closed::Fault(fault)) => return Err(fault.into()),
                    WatchItem::Closed(Closed::Stopping | Closed::Compacted) => return Ok(None),
                }
            };
            if step.is_some() {
                return Ok(step);
            }
            // An idle watch must not keep the room that it has waited for.
            self.buffer = None;
        }
    }

    /// Rechecks the rights if they may have changed. Watchers are nudged after every such change, so one that is missed
    /// here wakes the stream later.
    fn recheck_rights(&mut self) -> Result<(), Rejection> {
        if !self.rights.has_changed().unwrap_or(false) {
            return Ok(());
        }
        self.rights.mark_unchanged();
        authorize_targets(&self.service.core.view(), &self.caller, &self.request.targets).map(drop)
    }

    fn build_mask<'a>(&'a self, view: &'a View) -> HiddenSecrets<'a> {
        HiddenSecrets::new(view, &self.caller, self.service.core.schema_cache()).show_only_in(self.shown.as_deref())
    }

    fn build_change(&self, view: &View, mut events: RevisionEvents, right: Right) -> Result<Change, Failure> {
        let (mask, compacted) = (
            (right == Right::Masked || self.shown.is_some()).then(|| self.build_mask(view)),
            view.compacted_revision(),
        );
        // The rules that made older values secret may have been compacted with them.
        if mask.is_some() && events.revision < compacted {
            return Err(Rejection::Compacted { requested: events.revision, compacted, current: view.revision() }.into());
        }
        let has_previous = self.request.prev && (mask.is_none() || events.revision > compacted);
        let previous =
            if has_previous { read_previous_values(&self.service, view, &events, mask.as_ref())? } else { Vec::new() };
        if let Some(mask) = mask {
            let mask_event = |event: &Event| match event.kind {
                EventKind::Put => Event { kv: mask.apply_to(event.kv.clone()), ..event.clone() },
                EventKind::Delete(_) => event.clone(),
            };
            // Other watchers share the events, so this makes a copy.
            events.events = events.events.iter().map(mask_event).collect();
            self.on_secret.check(events.events.iter().map(|event| &event.kv).chain(previous.iter().flatten()))?;
        }
        Ok(Change { events, previous })
    }

    /// Adds the events that are ready, up to a stream's byte limit. Returns `None` if there is no room for them.
    fn build_changes_step(&mut self, first: RevisionEvents) -> Result<Option<WatchStep>, Failure> {
        let mut view = self.service.core.view();
        let mut right = authorize_targets(&view, &self.caller, &self.request.targets)?;
        let (mut changes, mut bytes, mut next) = (Vec::new(), 0, Some(first));
        while let Some(events) = next {
            let revision = events.revision;
            // The view must have the rules of the revision, and more events may have arrived since it was taken.
            if revision > view.revision() {
                view = self.service.core.view();
                right = authorize_targets(&view, &self.caller, &self.request.targets)?;
            }
            match self.build_change(&view, events, right) {
                // The changes before a refused one are delivered first.
                Err(failure) if failure.is_access_denied() && !changes.is_empty() => {
                    self.watcher.rewind_to(revision);
                    break;
                }
                change => changes.push(change?),
            }
            bytes += measure_changes(&changes[changes.len() - 1..]);
            next = if bytes < limits::WATCH_QUEUE_BYTES_MAX { self.watcher.next_ready() } else { None };
        }
        drop(view);
        #[cfg(feature = "planted-bugs")]
        if PlantedBug::WatchSplitsRevision.is_active() {
            changes = changes.into_iter().flat_map(split_in_half).collect();
        }
        Ok(self.try_reserve_buffer(bytes).then_some(WatchStep::Changes(changes)))
    }

    /// Returns `None` if there is no room for the page.
    fn list_next_page(&mut self) -> Result<Option<WatchStep>, Failure> {
        let view = self.service.core.view();
        while let Some(listing) = &mut self.listing {
            if std::mem::take(&mut listing.reset_due) {
                return Ok(Some(WatchStep::Reset(listing.revision)));
            }
            let Some(range) = listing.ranges.front().cloned() else {
                let revision = listing.revision;
                self.listing = None;
                return Ok(Some(WatchStep::Synced(revision)));
            };
            let op = build_list_op(range, listing, self.request.keys_only);
            let mut page = self.service.core.mask_view(&view, &self.caller).list(&op)?;
            if self.shown.is_some() {
                let mask = self.build_mask(&view);
                page.items = page.items.into_iter().map(|kv| mask.apply_to(kv)).collect();
            }
            self.on_secret.check(&page.items)?;
            if !page.items.is_empty() && !self.try_reserve_buffer(page.items.iter().map(entry_bytes).sum()) {
                return Ok(None);
            }
            if let Some(listing) = &mut self.listing {
                listing.resume = page.next.filter(|_| !page.items.is_empty());
                if listing.resume.is_none() {
                    listing.ranges.pop_front();
                    listing.skip_empty_ranges(&self.service, &view, &self.caller)?;
                }
            }
            if !page.items.is_empty() {
                return Ok(Some(WatchStep::Listed(page.items)));
            }
        }
        Err(Failure::Fault("a watch lost its listing".to_owned()))
    }

    /// Takes the room for a step, or else notes how much to wait for. Returns whether there is room.
    fn try_reserve_buffer(&mut self, bytes: usize) -> bool {
        let waited_for = self.buffer.take().filter(|buffer| buffer.has_room_for(bytes));
        self.buffer = waited_for.or_else(|| self.service.watches().try_take_buffer(&self.client, bytes));
        self.awaited_bytes = self.buffer.is_none().then_some(bytes);
        self.buffer.is_some()
    }
}

impl Change {
    pub fn measure_bytes(&self) -> usize {
        events_bytes(&self.events.events) + self.previous.iter().flatten().map(entry_bytes).sum::<usize>()
    }
}

fn measure_changes(changes: &[Change]) -> usize {
    changes.iter().map(Change::measure_bytes).sum()
}

/// Returns the watcher's next item, and requests progress whenever a tick is due.
async fn next_watch_item(service: &Service, watcher: &mut Watcher, ticks: &mut Option<BookmarkTimer>) -> WatchItem {
    loop {
        let Some(ticks) = ticks else { return watcher.next().await };
        tokio::select! {
            biased;
            item = watcher.next() => return item,
            () = ticks.wait_until_due() => {
                if PlantedBug::BookmarkAhead.is_active() {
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
