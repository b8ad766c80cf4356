//! Fair queueing of proposals. Each namespace has its own queue, and busy namespaces take turns so that each gets an
//! equal share of the log.
//!
//! Invariants: a namespace's proposals stay in arrival order; nothing waits while the batch has room; a namespace that
//! sends many or large proposals waits for the others' turns, never the reverse. A long command goes in a batch of its
//! own, and only one is in flight. Its namespace is paused until it is applied, as is any namespace whose next command
//! is long too.

use super::answer::Ticket;
use crate::model::{NamespaceId, limits};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// The credit that a namespace gets per turn: enough for a few dozen small proposals.
const TURN_BYTES: i64 = 16 << 10;
/// The fixed cost of a proposal, on top of its size.
const PROPOSAL_BYTES: i64 = 256;

/// A proposal that waits for its batch.
#[derive(Debug)]
pub(crate) struct Queued {
    /// `codec::encode` of the proposal.
    pub(crate) encoded: Bytes,
    /// The deadline on the monotonic clock.
    pub(crate) deadline: Duration,
    pub(crate) ticket: Ticket,
    /// Whether another member forwarded it. If so, it is never forwarded again.
    pub(crate) forwarded: bool,
    /// The namespace that is charged for it.
    pub(crate) namespace: NamespaceId,
    /// Whether it takes long to apply. If so, its namespace waits until it is applied, while other namespaces go on.
    pub(crate) is_long: bool,
}

#[derive(Debug, Default)]
pub(super) struct Turns {
    lines: BTreeMap<NamespaceId, Line>,
    /// The namespaces that have queued proposals, in the order of their turns.
    order: VecDeque<NamespaceId>,
    waiting: usize,
    /// The namespaces that are paused until the long command is applied.
    resting: BTreeSet<NamespaceId>,
}

#[derive(Debug, Default)]
struct Line {
    items: VecDeque<Queued>,
    /// The credit left from this namespace's turns. It is negative if the namespace has used more than its share.
    credit: i64,
}

fn cost(item: &Queued) -> i64 {
    i64::try_from(item.encoded.len()).unwrap_or(i64::MAX / 2).saturating_add(PROPOSAL_BYTES)
}

impl Turns {
    pub(super) fn len(&self) -> usize {
        self.waiting
    }

    /// Returns the number of queued proposals in namespaces that are not paused.
    pub(super) fn ready(&self) -> usize {
        self.waiting - self.resting.iter().map(|namespace| self.len_of(*namespace)).sum::<usize>()
    }

    pub(super) fn len_of(&self, namespace: NamespaceId) -> usize {
        self.lines.get(&namespace).map_or(0, |line| line.items.len())
    }

    pub(super) fn push(&mut self, item: Queued) {
        let line = self.lines.entry(item.namespace).or_default();
        if line.items.is_empty() && !self.resting.contains(&item.namespace) {
            self.order.push_back(item.namespace);
        }
        line.items.push_back(item);
        self.waiting += 1;
    }

    /// Takes the proposals for one log entry. Returns at least one, unless all namespaces with proposals are now
    /// paused.
    pub(super) fn take(&mut self) -> Vec<Queued> {
        let mut taken = Vec::with_capacity(self.waiting.min(limits::BATCH_PROPOSALS_MAX));
        let mut bytes = 0;
        while let Some(namespace) = self.order.front().copied() {
            let is_alone = self.order.len() == 1;
            let Some(line) = self.lines.get_mut(&namespace) else { break };
            line.credit = if is_alone { i64::MAX } else { line.credit.min(0).saturating_add(TURN_BYTES) };
            while line.credit > 0
                && let Some(item) = line.items.front()
            {
                if item.is_long {
                    if !self.resting.is_empty() {
                        break;
                    }
                    if taken.is_empty() {
                        taken.extend(line.items.pop_front());
                        self.waiting -= 1;
                        self.order.pop_front();
                        self.resting.insert(namespace);
                    }
                    return taken;
                }
                let is_full = taken.len() >= limits::BATCH_PROPOSALS_MAX
                    || !taken.is_empty() && bytes + item.encoded.len() > limits::BATCH_BYTES_MAX;
                if is_full {
                    // This namespace stays in front, so it continues its turn in the next batch.
                    return taken;
                }
                bytes += item.encoded.len();
                line.credit = line.credit.saturating_sub(cost(item));
                taken.extend(line.items.pop_front());
                self.waiting -= 1;
            }
            self.order.pop_front();
            if line.items.is_empty() {
                self.lines.remove(&namespace);
            } else if line.items.front().is_some_and(|item| item.is_long) && !self.resting.is_empty() {
                self.resting.insert(namespace);
            } else {
                self.order.push_back(namespace);
            }
        }
        taken
    }

    /// Resumes the paused namespaces, once the long command is applied or has failed.
    pub(super) fn rested(&mut self) {
        for namespace in std::mem::take(&mut self.resting) {
            match self.lines.get(&namespace) {
                Some(line) if !line.items.is_empty() => self.order.push_back(namespace),
                _ => drop(self.lines.remove(&namespace)),
            }
        }
    }

    /// Removes and returns the proposals that match the predicate, in order.
    pub(super) fn extract(&mut self, is_meant: impl Fn(&Queued) -> bool) -> Vec<Queued> {
        let all = std::mem::take(self);
        self.resting.clone_from(&all.resting);
        let mut extracted = Vec::new();
        for item in all.into_items() {
            if is_meant(&item) { extracted.push(item) } else { self.push(item) }
        }
        extracted
    }

    fn into_items(mut self) -> impl Iterator<Item = Queued> {
        let order = std::mem::take(&mut self.order).into_iter().chain(std::mem::take(&mut self.resting));
        order.filter_map(move |namespace| self.lines.remove(&namespace)).flat_map(|line| line.items)
    }
}

#[cfg(test)]
mod tests {
    use super::super::answer::slot;
    use super::*;

    fn push(turns: &mut Turns, namespace: NamespaceId, bytes: usize, count: usize) {
        for _ in 0..count {
            turns.push(queued(namespace, bytes));
        }
    }

    fn queued(namespace: NamespaceId, bytes: usize) -> Queued {
        let (encoded, ticket) = (vec![0; bytes].into(), slot().0);
        Queued { encoded, deadline: Duration::MAX, ticket, forwarded: false, namespace, is_long: false }
    }

    /// Takes the next batch and counts its proposals per namespace.
    fn next(turns: &mut Turns) -> Vec<(NamespaceId, usize)> {
        let mut counts = BTreeMap::new();
        turns.take().iter().for_each(|item| *counts.entry(item.namespace).or_default() += 1);
        counts.into_iter().collect()
    }

    #[test]
    fn who_sends_little_is_in_the_next_entry_whatever_others_send() {
        let mut turns = Turns::default();
        push(&mut turns, 1, 100, 5_000);
        assert_eq!(next(&mut turns), [(1, limits::BATCH_PROPOSALS_MAX)], "alone it has all");
        push(&mut turns, 2, 100, 1);
        push(&mut turns, 3, 100, 3);
        let [(1, many), (2, 1), (3, 3)] = next(&mut turns)[..] else { panic!("one had to wait") };
        assert_eq!(many, limits::BATCH_PROPOSALS_MAX - 4, "there is room for what is left");
    }

    #[test]
    fn large_ones_wait_for_as_many_small_ones_as_they_are_worth() {
        let mut turns = Turns::default();
        push(&mut turns, 1, limits::BATCH_BYTES_MAX, 3);
        push(&mut turns, 2, 1_000, 2_000);
        let (mut small, mut large) = (0, 0);
        while large < 2 {
            for (namespace, count) in next(&mut turns) {
                *(if namespace == 1 { &mut large } else { &mut small }) += count;
            }
        }
        let worth = limits::BATCH_BYTES_MAX / 1_256;
        assert!(small >= worth.min(2_000) * 9 / 10, "{small} of {worth}");
    }

    #[test]
    fn what_takes_long_goes_alone_and_only_its_namespace_waits_for_it() {
        let mut turns = Turns::default();
        let long = |namespace| Queued { is_long: true, ..queued(namespace, 10) };
        push(&mut turns, 1, 10, 2);
        turns.push(long(1));
        push(&mut turns, 1, 10, 1);
        push(&mut turns, 2, 10, 1);
        turns.push(long(2));
        push(&mut turns, 3, 10, 1);
        assert_eq!(next(&mut turns), [(1, 2)]);
        assert_eq!((next(&mut turns), turns.ready()), (vec![(1, 1)], 3));
        push(&mut turns, 1, 10, 1);
        assert_eq!(next(&mut turns), [(2, 1), (3, 1)], "the second long one waits for the first");
        assert_eq!((turns.ready(), turns.len()), (0, 3));
        assert_eq!(turns.extract(|item| item.namespace == 1 && item.encoded.is_empty()).len(), 0);
        assert_eq!((turns.ready(), turns.len()), (0, 3), "who rests goes on resting");
        turns.rested();
        assert_eq!(next(&mut turns), [(1, 2)]);
        assert_eq!(next(&mut turns), [(2, 1)]);
        turns.rested();
        assert!(turns.lines.is_empty() && turns.order.is_empty() && turns.len() == 0);
    }

    #[test]
    fn several_with_much_share_and_each_keeps_its_order() {
        let mut turns = Turns::default();
        for namespace in 1..=4 {
            push(&mut turns, namespace, 200, 1_000);
        }
        let mut had = [0; 5];
        for _ in 0..8 {
            next(&mut turns).iter().for_each(|(namespace, count)| had[usize::try_from(*namespace).unwrap()] += count);
        }
        assert!(had[1..].iter().all(|count| (400..=624).contains(count)), "{had:?}");
        assert_eq!(turns.len(), 4_000 - 8 * limits::BATCH_PROPOSALS_MAX);
        let meant = turns.extract(|item| item.namespace == 2);
        assert_eq!((meant.len(), turns.len_of(2)), (1_000 - had[2], 0));
        while turns.len() > 0 {
            assert!(!turns.take().is_empty());
        }
        assert!(turns.lines.is_empty() && turns.order.is_empty());
    }
}
