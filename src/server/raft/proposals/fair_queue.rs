//! Fair queueing of proposals. Each namespace has its own queue, and busy namespaces take turns so that each gets an
//! equal share of the log.
//!
//! Invariants: a namespace's proposals stay in arrival order; nothing waits while the batch has room; a namespace that
//! sends many or large proposals waits for the others' turns, never the reverse. A long command goes in a batch of its
//! own, and only one is in flight. Its namespace is paused until it is applied, as is any namespace whose next command
//! is long too.

use super::answer::Ticket;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use tenure_model::{NamespaceId, limits};

/// The credit that a namespace gets per turn: enough for a few dozen small proposals.
const TURN_BYTES: i64 = 16 << 10;
/// The fixed cost of a proposal, on top of its size.
const PROPOSAL_BYTES: i64 = 256;

/// A proposal that waits for its batch.
#[derive(Debug)]
pub(crate) struct QueuedProposal {
    /// The result of `Proposal::encode`.
    pub encoded: Bytes,
    /// The deadline on the monotonic clock.
    pub deadline: Duration,
    pub(crate) ticket: Ticket,
    /// Whether another member forwarded it. If so, it is never forwarded again.
    pub(crate) forwarded: bool,
    /// The namespace that is charged for it.
    pub namespace: NamespaceId,
    /// Whether it takes long to apply. If so, its namespace waits until it is applied, while other namespaces go on.
    pub(crate) is_long: bool,
}

#[derive(Debug, Default)]
pub(super) struct FairQueue {
    queues: BTreeMap<NamespaceId, NamespaceQueue>,
    /// The namespaces that have queued proposals, in the order of their turns.
    order: VecDeque<NamespaceId>,
    waiting: usize,
    /// The namespaces that are paused until the long command is applied.
    paused: BTreeSet<NamespaceId>,
}

#[derive(Debug, Default)]
struct NamespaceQueue {
    items: VecDeque<QueuedProposal>,
    /// The credit left from this namespace's turns. It is negative if the namespace has used more than its share.
    credit: i64,
}

fn credit_cost(item: &QueuedProposal) -> i64 {
    i64::try_from(item.encoded.len()).unwrap_or(i64::MAX / 2).saturating_add(PROPOSAL_BYTES)
}

impl FairQueue {
    pub(super) fn len(&self) -> usize {
        self.waiting
    }

    /// Returns the number of queued proposals in namespaces that are not paused.
    pub(super) fn ready_len(&self) -> usize {
        self.waiting - self.paused.iter().map(|namespace| self.namespace_len(*namespace)).sum::<usize>()
    }

    pub(super) fn namespace_len(&self, namespace: NamespaceId) -> usize {
        self.queues.get(&namespace).map_or(0, |line| line.items.len())
    }

    pub(super) fn push(&mut self, item: QueuedProposal) {
        let line = self.queues.entry(item.namespace).or_default();
        // A paused namespace gets its turn back from `resume_paused`. With a turn now, this proposal could overtake the
        // long command.
        if line.items.is_empty() && !self.paused.contains(&item.namespace) {
            self.order.push_back(item.namespace);
        }
        line.items.push_back(item);
        self.waiting += 1;
    }

    /// Takes the proposals for one log entry. Returns at least one, unless all namespaces with proposals are now
    /// paused.
    pub(super) fn take_batch(&mut self) -> Vec<QueuedProposal> {
        let mut taken = Vec::with_capacity(self.waiting.min(limits::BATCH_PROPOSALS_MAX));
        let mut bytes = 0;
        while let Some(namespace) = self.order.front().copied() {
            let is_alone = self.order.len() == 1;
            let Some(line) = self.queues.get_mut(&namespace) else { break };
            // Debt carries over, so that large proposals cost later turns. Unused credit does not, so that a namespace
            // cannot save up for a burst.
            line.credit = if is_alone { i64::MAX } else { line.credit.min(0).saturating_add(TURN_BYTES) };

            while line.credit > 0
                && let Some(item) = line.items.front()
            {
                if item.is_long {
                    // Another long command is in flight. Apply runs one at a time, so a second one in the log would
                    // hold up every entry behind it.
                    if !self.paused.is_empty() {
                        break;
                    }
                    // Apply moves a long command to another thread only if it is alone in its entry. If this batch has
                    // other proposals already, the command starts the next one.
                    if taken.is_empty() {
                        taken.extend(line.items.pop_front());
                        self.waiting -= 1;
                        self.order.pop_front();
                        self.paused.insert(namespace);
                    }
                    return taken;
                }

                // The first proposal is taken whatever its size, or an oversized one would never be sent.
                let is_full = taken.len() >= limits::BATCH_PROPOSALS_MAX
                    || !taken.is_empty() && bytes + item.encoded.len() > limits::BATCH_BYTES_MAX;
                if is_full {
                    // This namespace stays in front, so it continues its turn in the next batch.
                    return taken;
                }
                bytes += item.encoded.len();
                line.credit = line.credit.saturating_sub(credit_cost(item));
                taken.extend(line.items.pop_front());
                self.waiting -= 1;
            }

            self.order.pop_front();
            if line.items.is_empty() {
                self.queues.remove(&namespace);
            } else if line.items.front().is_some_and(|item| item.is_long) && !self.paused.is_empty() {
                // This namespace cannot go on until the long command in flight is applied. Left in `order`, it would
                // keep this loop spinning.
                self.paused.insert(namespace);
            } else {
                self.order.push_back(namespace);
            }
        }
        taken
    }

    /// Resumes the paused namespaces, once the long command is applied or has failed.
    pub(super) fn resume_paused(&mut self) {
        for namespace in std::mem::take(&mut self.paused) {
            match self.queues.get(&namespace) {
                Some(line) if !line.items.is_empty() => self.order.push_back(namespace),
                _ => drop(self.queues.remove(&namespace)),
            }
        }
    }

    /// Removes and returns the proposals that match the predicate, in order.
    pub(super) fn extract_if(&mut self, is_meant: impl Fn(&QueuedProposal) -> bool) -> Vec<QueuedProposal> {
        let all = std::mem::take(self);
        // The long command is still in flight, so the pushes below must not give paused namespaces a turn.
        self.paused.clone_from(&all.paused);
        let mut extracted = Vec::new();
        for item in all.into_items() {
            if is_meant(&item) { extracted.push(item) } else { self.push(item) }
        }
        extracted
    }

    fn into_items(mut self) -> impl Iterator<Item = QueuedProposal> {
        let order = std::mem::take(&mut self.order).into_iter().chain(std::mem::take(&mut self.paused));
        order.filter_map(move |namespace| self.queues.remove(&namespace)).flat_map(|line| line.items)
    }
}

#[cfg(test)]
mod tests {
    use super::super::answer::result_channel;
    use super::*;

    fn push_proposals(turns: &mut FairQueue, namespace: NamespaceId, bytes: usize, count: usize) {
        for _ in 0..count {
            turns.push(build_proposal(namespace, bytes));
        }
    }

    fn build_proposal(namespace: NamespaceId, bytes: usize) -> QueuedProposal {
        let (encoded, ticket) = (vec![0; bytes].into(), result_channel().0);
        QueuedProposal { encoded, deadline: Duration::MAX, ticket, forwarded: false, namespace, is_long: false }
    }

    /// Takes the next batch and counts its proposals per namespace.
    fn take_batch_counts(turns: &mut FairQueue) -> Vec<(NamespaceId, usize)> {
        let mut counts = BTreeMap::new();
        turns.take_batch().iter().for_each(|item| *counts.entry(item.namespace).or_default() += 1);
        counts.into_iter().collect()
    }

    #[test]
    fn quiet_namespace_gets_into_the_next_batch_despite_a_busy_one() {
        let mut turns = FairQueue::default();
        push_proposals(&mut turns, 1, 100, 5_000);
        assert_eq!(take_batch_counts(&mut turns), [(1, limits::BATCH_PROPOSALS_MAX)], "alone it has all");
        push_proposals(&mut turns, 2, 100, 1);
        push_proposals(&mut turns, 3, 100, 3);
        let [(1, many), (2, 1), (3, 3)] = take_batch_counts(&mut turns)[..] else { panic!("one had to wait") };
        assert_eq!(many, limits::BATCH_PROPOSALS_MAX - 4, "there is room for what is left");
    }

    #[test]
    fn namespaces_share_the_log_by_bytes_not_by_proposal_count() {
        let mut turns = FairQueue::default();
        push_proposals(&mut turns, 1, limits::BATCH_BYTES_MAX, 3);
        push_proposals(&mut turns, 2, 1_000, 2_000);
        let (mut small, mut large) = (0, 0);
        while large < 2 {
            for (namespace, count) in take_batch_counts(&mut turns) {
                *(if namespace == 1 { &mut large } else { &mut small }) += count;
            }
        }
        let worth = limits::BATCH_BYTES_MAX / 1_256;
        assert!(small >= worth.min(2_000) * 9 / 10, "{small} of {worth}");
    }

    #[test]
    fn long_command_is_batched_alone_and_pauses_only_its_namespace() {
        let mut turns = FairQueue::default();
        let long = |namespace| QueuedProposal { is_long: true, ..build_proposal(namespace, 10) };
        push_proposals(&mut turns, 1, 10, 2);
        turns.push(long(1));
        push_proposals(&mut turns, 1, 10, 1);
        push_proposals(&mut turns, 2, 10, 1);
        turns.push(long(2));
        push_proposals(&mut turns, 3, 10, 1);
        assert_eq!(take_batch_counts(&mut turns), [(1, 2)]);
        assert_eq!((take_batch_counts(&mut turns), turns.ready_len()), (vec![(1, 1)], 3));
        push_proposals(&mut turns, 1, 10, 1);
        assert_eq!(take_batch_counts(&mut turns), [(2, 1), (3, 1)], "the second long one waits for the first");
        assert_eq!((turns.ready_len(), turns.len()), (0, 3));
        assert_eq!(turns.extract_if(|item| item.namespace == 1 && item.encoded.is_empty()).len(), 0);
        assert_eq!((turns.ready_len(), turns.len()), (0, 3), "who rests goes on resting");
        turns.resume_paused();
        assert_eq!(take_batch_counts(&mut turns), [(1, 2)]);
        assert_eq!(take_batch_counts(&mut turns), [(2, 1)]);
        turns.resume_paused();
        assert!(turns.queues.is_empty() && turns.order.is_empty() && turns.len() == 0);
    }

    #[test]
    fn busy_namespaces_get_equal_shares() {
        let mut turns = FairQueue::default();
        for namespace in 1..=4 {
            push_proposals(&mut turns, namespace, 200, 1_000);
        }
        let mut had = [0; 5];
        for _ in 0..8 {
            take_batch_counts(&mut turns)
                .iter()
                .for_each(|(namespace, count)| had[usize::try_from(*namespace).unwrap()] += count);
        }
        assert!(had[1..].iter().all(|count| (400..=624).contains(count)), "{had:?}");
        assert_eq!(turns.len(), 4_000 - 8 * limits::BATCH_PROPOSALS_MAX);
        let meant = turns.extract_if(|item| item.namespace == 2);
        assert_eq!((meant.len(), turns.namespace_len(2)), (1_000 - had[2], 0));
        while turns.len() > 0 {
            assert!(!turns.take_batch().is_empty());
        }
        assert!(turns.queues.is_empty() && turns.order.is_empty());
    }
}
