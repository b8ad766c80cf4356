//! Queues proposals for the batcher, and decides when the next batch is sent.
//!
//! If nothing is in flight, the first proposal is sent at once. While one batch is in flight, a second is sent as soon
//! as it is as large as the first. This keeps batches from shrinking as callers return one by one, and it keeps the
//! disk busy, which writes one batch at a time anyway. If a batch would be smaller than the previous ones, the queue
//! first yields to other tasks a few times, because callers that were just answered often propose again. A push wakes
//! the batcher only if it makes a batch ready.
//!
//! Invariants: the queue is bounded; at most two ordinary batches and one long command are in flight, besides those
//! that wait for a replaced leader; proposals that are left at shutdown fail when they are dropped.

use crate::proposals::fair_queue::{FairQueue, QueuedProposal};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tenure_model::{Why, limits};
use tokio::sync::Notify;

/// How many times a small batch yields before it is sent. Of 0, 8, 16, 32 and 64, values from 16 up used a sixth less
/// CPU time per put than 0, with three members and 64 clients. On an idle member, the yields take on the order of ten
/// microseconds.
const BATCHING_YIELDS: usize = 16;
/// How many renewals, releases and logins a full queue still takes.
const ESSENTIAL_RESERVE: usize = limits::PROPOSAL_QUEUE_MAX / 4;

#[derive(Debug, Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    ready: Notify,
    /// Notified when no batch is in flight any more.
    drained: Notify,
    /// Whether the last batch was refused because there was no leader.
    last_batch_rejected: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    waiting: FairQueue,
    closed: bool,
    batches_in_flight: usize,
    /// Whether a long command is in flight. It does not count in `batches_in_flight`.
    is_long_in_flight: bool,
    proposals_in_flight: usize,
    /// The sizes of the last two batches. There are two because two batches alternate in flight.
    recent_batch_sizes: [usize; 2],
}

impl State {
    fn is_batch_ready(&self) -> bool {
        match self.batches_in_flight {
            0 => self.waiting.ready_len() > 0,
            batches if batches < limits::BATCHES_IN_FLIGHT_MAX => {
                self.waiting.ready_len() >= self.proposals_in_flight.clamp(1, limits::BATCH_PROPOSALS_MAX)
            }
            _ => false,
        }
    }

    /// Whether the next batch would be smaller than one of the last two.
    fn is_next_batch_small(&self) -> bool {
        self.waiting.ready_len() < self.recent_batch_sizes[0].max(self.recent_batch_sizes[1])
    }

    /// Takes the next batch, which is never empty. Returns `None` if everything has to wait for a long command.
    fn take_batch(&mut self) -> Option<Vec<QueuedProposal>> {
        let items = self.waiting.take_batch();
        debug_assert!(items.len() <= limits::BATCH_PROPOSALS_MAX, "a batch must stay within its limit");
        debug_assert!(items.len() == 1 || !items.iter().any(|item| item.is_long), "a long command must be alone");
        if items.first()?.is_long {
            // It does not count as a batch, or it would take a slot from the other namespaces for as long as it runs.
            self.is_long_in_flight = true;
        } else {
            self.recent_batch_sizes = [self.recent_batch_sizes[1], items.len()];
            self.batches_in_flight += 1;
            self.proposals_in_flight += items.len();
        }
        Some(items)
    }

    fn has_nothing_in_flight(&self) -> bool {
        self.batches_in_flight == 0 && !self.is_long_in_flight
    }
}

impl Queue {
    pub(crate) fn push(&self, item: QueuedProposal, is_essential: bool) -> Result<(), Why> {
        let mut state = self.state.lock();
        // Nothing takes batches any more, so the proposal would wait until its deadline.
        if state.closed {
            return Err(Why::ShuttingDown);
        }
        // A namespace with few queued proposals is admitted even if others have filled the queue.
        let has_much = state.waiting.namespace_len(item.namespace) >= limits::PROPOSAL_QUEUE_SHARE_MIN;
        let reserve = if is_essential { ESSENTIAL_RESERVE } else { 0 };
        if has_much && state.waiting.len() >= limits::PROPOSAL_QUEUE_MAX + reserve {
            return Err(Why::Overloaded);
        }

        state.waiting.push(item);
        let ready = state.is_batch_ready();
        drop(state);
        if ready {
            self.ready.notify_one();
        }
        Ok(())
    }

    /// Waits for the next batch. This is cancel safe.
    pub(crate) async fn next_batch(self: &Arc<Self>) -> (Vec<QueuedProposal>, InFlightGuard) {
        let mut turns = 0;
        loop {
            let is_ready = {
                let mut state = self.state.lock();
                // While batches are in flight, the next one waits and grows. Otherwise load would produce many tiny log
                // entries.
                let is_ready = state.is_batch_ready();
                if is_ready
                    && (turns >= BATCHING_YIELDS || !state.is_next_batch_small())
                    && let Some(items) = state.take_batch()
                {
                    let (proposals, is_long) = (items.len(), items[0].is_long);
                    let flight = InFlightGuard { queue: self.clone(), proposals, is_long, has_slot: true };
                    return (items, flight);
                }
                is_ready
            };
            if is_ready {
                turns += 1;
                tokio::task::yield_now().await;
            } else {
                self.ready.notified().await;
            }
        }
    }

    /// Removes and returns the queued proposals that other members forwarded, in order.
    pub(crate) fn take_forwarded(&self) -> Vec<QueuedProposal> {
        self.state.lock().waiting.extract_if(|item| item.forwarded)
    }

    /// Records whether the last batch was refused because there was no leader.
    pub(crate) fn set_last_batch_rejected(&self, refused: bool) {
        self.last_batch_rejected.store(refused, Ordering::Relaxed);
    }

    /// Returns the reason to report for a proposal that times out in the queue.
    pub(crate) fn timeout_reason(&self) -> Why {
        if self.last_batch_rejected.load(Ordering::Relaxed) { Why::NoLeader } else { Why::Timeout }
    }

    pub(crate) fn has_nothing_in_flight(&self) -> bool {
        self.state.lock().has_nothing_in_flight()
    }

    /// Waits until nothing is in flight.
    pub(crate) async fn wait_for_in_flight(&self) {
        loop {
            // Create the future before the check, so that a batch that finishes in between still wakes it.
            let landed = self.drained.notified();
            if self.has_nothing_in_flight() {
                return;
            }
            landed.await;
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.state.lock().closed
    }

    /// Refuses all new proposals and drops the queued ones.
    pub(crate) fn close(&self) {
        let waiting = {
            let mut state = self.state.lock();
            state.closed = true;
            std::mem::take(&mut state.waiting)
        };
        drop(waiting);
    }
}

/// A guard for a batch in flight. Dropping it makes room for the next batch.
#[derive(Debug)]
pub(crate) struct InFlightGuard {
    queue: Arc<Queue>,
    proposals: usize,
    is_long: bool,
    has_slot: bool,
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.release();
    }
}

impl InFlightGuard {
    /// Makes room for the next batch, although this one has not been answered. A long command has no such slot, and its
    /// namespace must go on waiting for it.
    pub(crate) fn free_slot(&mut self) {
        if !self.is_long {
            self.release();
        }
    }

    fn release(&mut self) {
        if !std::mem::take(&mut self.has_slot) {
            return;
        }
        let mut state = self.queue.state.lock();
        if self.is_long {
            state.is_long_in_flight = false;
            state.waiting.resume_paused();
        } else {
            state.batches_in_flight -= 1;
            state.proposals_in_flight -= self.proposals;
        }
        let (ready, landed) = (state.is_batch_ready(), state.has_nothing_in_flight());
        drop(state);
        if ready {
            self.queue.ready.notify_one();
        }
        if landed {
            self.queue.drained.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::answer::{ResultReceiver, result_channel};
    use super::*;
    use futures_util::FutureExt;
    use std::pin::pin;
    use std::time::Duration;
    use tenure_model::{Failure, Outcome};

    fn push_proposal(queue: &Queue, bytes: usize) -> ResultReceiver {
        let (item, waiting) = build_proposal(bytes);
        queue.push(item, false).unwrap();
        waiting
    }

    fn build_proposal(bytes: usize) -> (QueuedProposal, ResultReceiver) {
        let (ticket, waiting) = result_channel();
        let encoded = vec![0; bytes].into();
        (
            QueuedProposal { encoded, deadline: Duration::MAX, ticket, forwarded: false, namespace: 0, is_long: false },
            waiting,
        )
    }

    /// Returns the batch that is ready now or after the queue's yields, if any.
    fn poll_next_batch(queue: &Arc<Queue>) -> Option<(Vec<QueuedProposal>, InFlightGuard)> {
        let mut next = pin!(queue.next_batch());
        (0..=BATCHING_YIELDS).find_map(|_| next.as_mut().now_or_never())
    }

    #[test]
    fn second_batch_is_sent_once_it_is_as_large_as_the_first() {
        let queue = Arc::new(Queue::default());
        let _first = [push_proposal(&queue, 10), push_proposal(&queue, 10), push_proposal(&queue, 10)];
        let (items, one) = poll_next_batch(&queue).unwrap();
        assert_eq!(items.len(), 3);
        let _second = [push_proposal(&queue, 10), push_proposal(&queue, 10)];
        assert!(poll_next_batch(&queue).is_none(), "two are fewer than the three in flight");
        let _third = push_proposal(&queue, 10);
        let (items, two) = poll_next_batch(&queue).unwrap();
        assert_eq!(items.len(), 3);
        let _more: Vec<_> = (0..300).map(|_| push_proposal(&queue, 10)).collect();
        assert!(poll_next_batch(&queue).is_none(), "two are in flight");
        drop(one);
        let (items, three) = poll_next_batch(&queue).unwrap();
        assert_eq!(items.len(), limits::BATCH_PROPOSALS_MAX);
        assert!(poll_next_batch(&queue).is_none());
        drop((two, three));
        assert_eq!(poll_next_batch(&queue).unwrap().0.len(), 300 - limits::BATCH_PROPOSALS_MAX);
    }

    #[test]
    fn batch_smaller_than_recent_ones_yields_before_it_is_sent() {
        let queue = Arc::new(Queue::default());
        let _many = [push_proposal(&queue, 10), push_proposal(&queue, 10), push_proposal(&queue, 10)];
        drop(queue.next_batch().now_or_never().expect("nothing was before"));
        let _one = push_proposal(&queue, 10);
        let mut small = Box::pin(queue.next_batch());
        assert!(small.as_mut().now_or_never().is_none());
        let _others = [push_proposal(&queue, 10), push_proposal(&queue, 10)];
        let (items, flight) = small.now_or_never().expect("it is as large as the one before");
        assert_eq!(items.len(), 3);
        drop(flight);
        for turns in [BATCHING_YIELDS, BATCHING_YIELDS, 0] {
            let _lone = push_proposal(&queue, 10);
            let mut lone = Box::pin(queue.next_batch());
            for _ in 0..turns {
                assert!(lone.as_mut().now_or_never().is_none());
            }
            let (items, _flight) = lone.now_or_never().expect("nobody has come, or nobody came before");
            assert_eq!(items.len(), 1);
        }
    }

    #[test]
    fn finished_batch_releases_the_queued_proposals() {
        let queue = Arc::new(Queue::default());
        let _first = [push_proposal(&queue, 10), push_proposal(&queue, 10)];
        let (_, one) = poll_next_batch(&queue).unwrap();
        let _late = push_proposal(&queue, 10);
        assert!(poll_next_batch(&queue).is_none());
        drop(one);
        assert_eq!(poll_next_batch(&queue).unwrap().0.len(), 1);
    }

    #[test]
    fn a_batch_is_bounded_by_bytes_but_never_empty() {
        let queue = Arc::new(Queue::default());
        let half = limits::BATCH_BYTES_MAX / 2;
        let _waiting = [
            push_proposal(&queue, half * 3),
            push_proposal(&queue, half),
            push_proposal(&queue, half),
            push_proposal(&queue, half),
        ];
        let (items, one) = poll_next_batch(&queue).unwrap();
        assert_eq!(items.len(), 1, "larger than the bound, alone");
        let (items, _two) = poll_next_batch(&queue).unwrap();
        assert_eq!(items.len(), 2);
        drop(one);
        assert!(poll_next_batch(&queue).is_none());
    }

    #[test]
    fn push_is_rejected_when_the_queue_is_full_or_closed() {
        let queue = Arc::new(Queue::default());
        let waiting: Vec<_> = (0..limits::PROPOSAL_QUEUE_MAX).map(|_| push_proposal(&queue, 1)).collect();
        let full = queue.push(build_proposal(0).0, false);
        assert_eq!(full, Err(Why::Overloaded));
        let essential = (0..2 * ESSENTIAL_RESERVE).filter(|_| queue.push(build_proposal(0).0, true).is_ok());
        assert_eq!(essential.count(), ESSENTIAL_RESERVE);
        queue.close();
        let closed = queue.push(build_proposal(0).0, true);
        assert_eq!(closed, Err(Why::ShuttingDown));
        for waiting in waiting {
            let answer = waiting.now_or_never().unwrap();
            let not_proposed =
                matches!(answer, Err(Failure::Unavailable { why: Why::ShuttingDown, outcome: Outcome::NotProposed }));
            assert!(not_proposed, "{answer:?}");
        }
    }
}
