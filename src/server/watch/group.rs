//! Reads on behalf of all caught-up watchers of one reader. An event that matches a hundred of them wakes one task and
//! is looked up in the ring once.
//!
//! A watcher joins when it has nothing left to deliver, and then sleeps: the hub notifies the group instead. If the
//! group cannot serve it, because its reader has no room or the ring has moved on, the watcher leaves and reads by
//! itself from that revision. No event is lost or duplicated.
//!
//! Invariant: every event below `next` that a member wants has been delivered for it, or lies before its `from`.

use super::filter::EventFilter;
use super::index::{Index, VisibleRanges};
use super::live::{LiveWatchers, Mailbox, Registration, Shared};
use super::ring::RingRead;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tenure_model::{KeyRange, Revision, RevisionEvents};

/// A reader's label for one of its watchers. The hub does not interpret it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tag {
    pub id: i64,
    /// Whether the watcher's events should include the previous value.
    pub prev: bool,
}

/// The events ready for one member: one or more whole revisions, in order.
#[derive(Debug)]
pub struct Delivery<'a> {
    pub tag: Tag,
    pub targets: &'a [KeyRange],
    pub revisions: Vec<RevisionEvents>,
}

/// A cheap handle to a group. The task that reads the group must also poll all of its watchers.
#[derive(Debug, Clone)]
pub struct Group {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    shared: Arc<Shared>,
    slot: Arc<Mailbox>,
    id: u64,
    /// Lock order: take this before the hub's lock, never after it.
    members: Mutex<Members>,
}

#[derive(Debug)]
struct Members {
    index: Index<u64>,
    /// Boxed, because most groups have one or two members, and the map allocates room for eleven.
    members: BTreeMap<u64, Box<Member>>,
    next: Revision,
    /// Whether the ring holds more than has been read.
    behind: bool,
}

#[derive(Debug)]
struct Member {
    tag: Tag,
    wanted: EventFilter,
    parts: Arc<VisibleRanges>,
    /// The watcher's own slot.
    slot: Arc<Mailbox>,
    /// The first revision that the group delivers for this member.
    from: Revision,
    /// The events that the current read has found for this member.
    matched_events: Vec<RevisionEvents>,
}

impl Group {
    pub(super) fn new(shared: Arc<Shared>, slot: Arc<Mailbox>, id: u64) -> Self {
        let members = Members { index: Index::new(), members: BTreeMap::new(), next: 0, behind: false };
        Self { inner: Arc::new(Inner { shared, slot, id, members: Mutex::new(members) }) }
    }

    /// Waits until there may be events for a member. Cancel-safe.
    pub async fn wait_for_events(&self) {
        self.inner.slot.wake.wait().await;
    }

    /// Passes each member's ready events to `hand`, without waiting. If `hand` returns false, that member leaves the
    /// group and reads those events by itself. Returns true if more events remain, in which case `wait_for_events`
    /// wakes again.
    pub fn deliver_events(&self, mut hand: impl FnMut(Delivery<'_>) -> bool) -> bool {
        let Inner { shared, slot, members, .. } = &*self.inner;
        let mut members = members.lock();
        match (slot.take_hint(), members.behind) {
            (None, false) => return false,
            (Some(hint), false) => members.next = members.next.max(hint),
            (_, true) => {}
        }
        let (revisions, more) = match shared.read_ring(members.next) {
            RingRead::NotPublished => (Vec::new(), false),
            RingRead::Evicted => {
                members.detach_all(shared);
                (Vec::new(), false)
            }
            RingRead::Revisions { revisions, more } => (revisions, more),
        };
        if more {
            slot.wake.notify();
        }
        let mut told = Vec::new();
        for all in revisions {
            members.next = all.revision + 1;
            members.queue_matching_events(&all, &mut told);
        }
        members.behind = more;
        slot.behind.store(if more { members.next } else { 0 }, Ordering::Relaxed);
        let handed = told.into_iter().map(|id| members.deliver_to_member(shared, id, &mut hand)).sum();
        shared.metrics.watch_events.inc_by(handed);
        more
    }

    /// Takes over reading for a watcher that has delivered everything before `next`, and returns the first revision
    /// that the group will deliver. Returns `None` if the hub has notified the watcher meanwhile, or if the watcher is
    /// behind the group.
    pub(super) fn try_add_watcher(
        &self,
        registration: &Registration,
        tag: Tag,
        wanted: &EventFilter,
        next: Revision,
    ) -> Option<Revision> {
        let Inner { shared, slot, .. } = &*self.inner;
        let mut members = self.inner.members.lock();
        let mut live = shared.live.lock();
        if registration.slot.peek_hint().is_some() {
            return None;
        }
        // Nothing matched before this lock concerns the watcher. Everything matched after it goes to the group.
        let unmatched = shared.matched_revision() + 1;
        let from = next.max(unmatched);
        if members.members.is_empty() {
            (members.next, members.behind) = (unmatched, false);
        }
        if from < members.next {
            return None;
        }
        let (id, parts) = (registration.id, Arc::clone(&registration.parts));
        registration.slot.grouped.store(true, Ordering::Relaxed);
        live.index.insert(&parts, id, slot);
        members.index.insert(&parts, id, &id);
        let (slot, wanted) = (Arc::clone(&registration.slot), wanted.clone());
        members.members.insert(id, Box::new(Member { tag, wanted, parts, slot, from, matched_events: Vec::new() }));
        Some(from)
    }

    /// Returns the revision up to which the group has delivered everything, and the tag ids of its current members,
    /// including those with a future start.
    #[must_use]
    pub fn progress_and_member_ids(&self) -> (Revision, BTreeSet<i64>) {
        let ids = self.inner.members.lock().members.values().map(|member| member.tag.id).collect();
        (self.next_undelivered_revision() - 1, ids)
    }

    /// Removes a watcher that is being dropped.
    pub(super) fn remove_watcher(&self, id: u64) {
        self.inner.members.lock().remove(id);
    }

    /// Returns the revision below which everything has been delivered for the members.
    pub(super) fn next_undelivered_revision(&self) -> Revision {
        let Inner { shared, slot, members, .. } = &*self.inner;
        let members = members.lock();
        // Read `matched` before the hint, as in `Watcher::progress`.
        let matched = shared.matched_revision();
        match slot.peek_hint() {
            _ if members.behind => members.next,
            Some(hint) => members.next.max(hint),
            None => members.next.max(matched + 1),
        }
    }
}

impl Members {
    /// Queues a revision's events for the members that want them, and adds those members to `told`.
    fn queue_matching_events(&mut self, all: &RevisionEvents, told: &mut Vec<u64>) {
        let mut hit = Vec::new();
        for event in all.events.iter() {
            self.index.for_each_watcher(&event.kv.key, |id| hit.push(*id));
        }
        // A member can be hit by several events, or through overlapping targets.
        hit.sort_unstable();
        hit.dedup();
        for id in hit {
            let Some(member) = self.members.get_mut(&id).filter(|member| member.from <= all.revision) else { continue };
            let events = match &all.events[..] {
                // The index has already matched the key, so only the kind needs checking.
                [event] => member.wanted.matches_kind(event).then(|| all.clone()),
                _ => member.wanted.select_events(all),
            };
            let Some(events) = events else { continue };
            if member.matched_events.is_empty() {
                told.push(id);
            }
            member.matched_events.push(events);
        }
    }

    /// Passes a member's events to `hand` and returns how many were delivered. Removes the member if `hand` refuses.
    fn deliver_to_member(&mut self, shared: &Shared, id: u64, hand: &mut impl FnMut(Delivery<'_>) -> bool) -> u64 {
        let Some(member) = self.members.get_mut(&id) else { return 0 };
        let revisions = std::mem::take(&mut member.matched_events);
        let Some(first) = revisions.first().map(|events| events.revision) else { return 0 };
        let count = revisions.iter().map(|events| events.events.len()).sum::<usize>();
        if hand(Delivery { tag: member.tag, targets: &member.wanted.targets, revisions }) {
            return u64::try_from(count).unwrap_or(u64::MAX);
        }
        if let Some(member) = self.remove(id) {
            member.detach(&mut shared.live.lock(), id, first);
        }
        0
    }

    /// Makes all members read by themselves, because their next events are no longer in the ring.
    fn detach_all(&mut self, shared: &Shared) {
        let mut live = shared.live.lock();
        self.index = Index::new();
        for (id, member) in std::mem::take(&mut self.members) {
            let first = self.next.max(member.from);
            member.detach(&mut live, id, first);
        }
    }

    fn remove(&mut self, id: u64) -> Option<Member> {
        let member = self.members.remove(&id)?;
        self.index.remove(&member.parts, id);
        Some(*member)
    }
}

impl Member {
    /// Makes the watcher read by itself from `first`, as if the hub had just matched that revision for it.
    fn detach(self, live: &mut LiveWatchers, id: u64, first: Revision) {
        live.index.insert(&self.parts, id, &self.slot);
        self.slot.grouped.store(false, Ordering::Relaxed);
        self.slot.set_hint_and_wake(first);
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.shared.live.lock().groups.remove(&self.id);
    }
}
