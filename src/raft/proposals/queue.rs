//! Queues proposals for the batcher, and decides when the next batch is sent.
//!
//! If nothing is in flight, the first proposal is sent at once. While one batch is in flight, a second is sent as soon
//! as it is as large as the first. This keeps batches from shrinking as callers return one by one, and it keeps the
//! disk busy, which writes one batch at a time anyway. If a batch would be smaller than the previous ones, the queue
//! first yields to other tasks a few times, because callers that were just answered often propose again. A push wakes
//! the batcher only if it makes a batch ready.
//!
//! Invariants: the queue is bounded; at most two ordinary batches and one long command are in flight; proposals that
//! are left at shutdown fail when they are dropped.

use crate::model::{Why, limits};
use crate::raft::proposals::turns::{Queued, Turns};
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;

/// How many times a small batch yields before it is sent. Of 0, 8, 16, 32 and 64, values from 16 up used a sixth less
/// CPU time per put than 0, with three members and 64 clients. On an idle member, the yields take on the order of ten
/// microseconds.
const GATHER_TURNS: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct Queue {
    state: Mutex<State>,
    ready: Notify,
    /// Notified when no batch is in flight any more.
    landed: Notify,
    /// Whether the last batch was refused because there was no leader.
    refused: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    waiting: Turns,
    closed: bool,
    batches_in_flight: usize,
    /// Whether a long command is in flight. It does not count in `batches_in_flight`.
    is_long_in_flight: bool,
    proposals_in_flight: usize,
    /// The sizes of the last two batches. There are two because two batches alternate in flight.
    sizes: [usize; 2],
}

impl State {
    fn is_ready(&self) -> bool {
        match self.batches_in_flight {
            0 => self.waiting.ready() > 0,
            batches if batches < limits::BATCHES_IN_FLIGHT_MAX => {
                self.waiting.ready() >= self.proposals_in_flight.clamp(1, limits::BATCH_PROPOSALS_MAX)
            }
            _ => false,
        }
    }

    /// Whether the next batch would be smaller than one of the last two.
    fn is_small(&self) -> bool {
        self.waiting.ready() < self.sizes[0].max(self.sizes[1])
    }

    /// Takes the next batch, which is never empty. Returns `None` if everything has to wait for a long command.
    fn cut(&mut self) -> Option<Vec<Queued>> {
        let items = self.waiting.take();
        if items.first()?.is_long {
            self.is_long_in_flight = true;
        } else {
            self.sizes = [self.sizes[1], items.len()];
            self.batches_in_flight += 1;
            self.proposals_in_flight += items.len();
        }
        Some(items)
    }

    fn has_landed(&self) -> bool {
        self.batches_in_flight == 0 && !self.is_long_in_flight
    }
}

impl Queue {
    pub(crate) fn push(&self, item: Queued) -> Result<(), Why> {
        let mut state = self.state.lock();
        if state.closed {
            return Err(Why::ShuttingDown);
        }
        // A namespace with few queued proposals is admitted even if others have filled the queue.
        let has_much = state.waiting.len_of(item.namespace) >= limits::PROPOSAL_QUEUE_SHARE_MIN;
        if has_much && state.waiting.len() >= limits::PROPOSAL_QUEUE_MAX {
            return Err(Why::Overloaded);
        }
        state.waiting.push(item);
        let ready = state.is_ready();
        drop(state);
        if ready {
            self.ready.notify_one();
        }
        Ok(())
    }

    /// Waits for the next batch. This is cancel safe.
    pub(crate) async fn next(self: &Arc<Self>) -> (Vec<Queued>, Flight) {
        let mut turns = 0;
        loop {
            let is_ready = {
                let mut state = self.state.lock();
                let is_ready = state.is_ready();
                if is_ready
                    && (turns >= GATHER_TURNS || !state.is_small())
                    && let Some(items) = state.cut()
                {
                    let flight = Flight { queue: self.clone(), proposals: items.len(), is_long: items[0].is_long };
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
    pub(crate) fn take_forwarded(&self) -> Vec<Queued> {
        self.state.lock().waiting.extract(|item| item.forwarded)
    }

    /// Records whether the last batch was refused because there was no leader.
    pub(crate) fn note_refused(&self, refused: bool) {
        self.refused.store(refused, Ordering::Relaxed);
    }

    /// Returns the reason to report for a proposal that times out in the queue.
    pub(crate) fn blame(&self) -> Why {
        if self.refused.load(Ordering::Relaxed) { Why::NoLeader } else { Why::Timeout }
    }

    /// Waits until nothing is in flight.
    pub(crate) async fn landed(&self) {
        loop {
            let landed = self.landed.notified();
            if self.state.lock().has_landed() {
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
pub(crate) struct Flight {
    queue: Arc<Queue>,
    proposals: usize,
    is_long: bool,
}

impl Drop for Flight {
    fn drop(&mut self) {
        let mut state = self.queue.state.lock();
        if self.is_long {
            state.is_long_in_flight = false;
            state.waiting.rested();
        } else {
            state.batches_in_flight -= 1;
            state.proposals_in_flight -= self.proposals;
        }
        let (ready, landed) = (state.is_ready(), state.has_landed());
        drop(state);
        if ready {
            self.queue.ready.notify_one();
        }
        if landed {
            self.queue.landed.notify_waiters();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::answer::{Waiting, slot};
    use super::*;
    use crate::model::{Failure, Outcome};
    use futures_util::FutureExt;
    use std::pin::pin;
    use std::time::Duration;

    fn push(queue: &Queue, bytes: usize) -> Waiting {
        let (item, waiting) = queued(bytes);
        queue.push(item).unwrap();
        waiting
    }

    fn queued(bytes: usize) -> (Queued, Waiting) {
        let (ticket, waiting) = slot();
        let encoded = vec![0; bytes].into();
        (Queued { encoded, deadline: Duration::MAX, ticket, forwarded: false, namespace: 0, is_long: false }, waiting)
    }

    /// Returns the batch that is ready now or after the queue's yields, if any.
    fn next(queue: &Arc<Queue>) -> Option<(Vec<Queued>, Flight)> {
        let mut next = pin!(queue.next());
        (0..=GATHER_TURNS).find_map(|_| next.as_mut().now_or_never())
    }

    #[test]
    fn a_second_batch_goes_when_it_is_as_large_as_the_first() {
        let queue = Arc::new(Queue::default());
        let _first = [push(&queue, 10), push(&queue, 10), push(&queue, 10)];
        let (items, one) = next(&queue).unwrap();
        assert_eq!(items.len(), 3);
        let _second = [push(&queue, 10), push(&queue, 10)];
        assert!(next(&queue).is_none(), "two are fewer than the three in flight");
        let _third = push(&queue, 10);
        let (items, two) = next(&queue).unwrap();
        assert_eq!(items.len(), 3);
        let _more: Vec<_> = (0..300).map(|_| push(&queue, 10)).collect();
        assert!(next(&queue).is_none(), "two are in flight");
        drop(one);
        let (items, three) = next(&queue).unwrap();
        assert_eq!(items.len(), limits::BATCH_PROPOSALS_MAX);
        assert!(next(&queue).is_none());
        drop((two, three));
        assert_eq!(next(&queue).unwrap().0.len(), 300 - limits::BATCH_PROPOSALS_MAX);
    }

    #[test]
    fn a_batch_that_is_smaller_than_those_before_lets_others_run_first() {
        let queue = Arc::new(Queue::default());
        let _many = [push(&queue, 10), push(&queue, 10), push(&queue, 10)];
        drop(queue.next().now_or_never().expect("nothing was before"));
        let _one = push(&queue, 10);
        let mut small = Box::pin(queue.next());
        assert!(small.as_mut().now_or_never().is_none());
        let _others = [push(&queue, 10), push(&queue, 10)];
        let (items, flight) = small.now_or_never().expect("it is as large as the one before");
        assert_eq!(items.len(), 3);
        drop(flight);
        for turns in [GATHER_TURNS, GATHER_TURNS, 0] {
            let _lone = push(&queue, 10);
            let mut lone = Box::pin(queue.next());
            for _ in 0..turns {
                assert!(lone.as_mut().now_or_never().is_none());
            }
            let (items, _flight) = lone.now_or_never().expect("nobody has come, or nobody came before");
            assert_eq!(items.len(), 1);
        }
    }

    #[test]
    fn a_landing_releases_what_has_gathered() {
        let queue = Arc::new(Queue::default());
        let _first = [push(&queue, 10), push(&queue, 10)];
        let (_, one) = next(&queue).unwrap();
        let _late = push(&queue, 10);
        assert!(next(&queue).is_none());
        drop(one);
        assert_eq!(next(&queue).unwrap().0.len(), 1);
    }

    #[test]
    fn a_batch_is_bounded_by_bytes_but_never_empty() {
        let queue = Arc::new(Queue::default());
        let half = limits::BATCH_BYTES_MAX / 2;
        let _waiting = [push(&queue, half * 3), push(&queue, half), push(&queue, half), push(&queue, half)];
        let (items, one) = next(&queue).unwrap();
        assert_eq!(items.len(), 1, "larger than the bound, alone");
        let (items, _two) = next(&queue).unwrap();
        assert_eq!(items.len(), 2);
        drop(one);
        assert!(next(&queue).is_none());
    }

    #[test]
    fn it_refuses_above_its_bound_and_after_its_end() {
        let queue = Arc::new(Queue::default());
        let waiting: Vec<_> = (0..limits::PROPOSAL_QUEUE_MAX).map(|_| push(&queue, 1)).collect();
        let full = queue.push(queued(0).0);
        assert_eq!(full, Err(Why::Overloaded));
        queue.close();
        let closed = queue.push(queued(0).0);
        assert_eq!(closed, Err(Why::ShuttingDown));
        for waiting in waiting {
            let answer = waiting.now_or_never().unwrap();
            let not_proposed =
                matches!(answer, Err(Failure::Unavailable { why: Why::ShuttingDown, outcome: Outcome::NotProposed }));
            assert!(not_proposed, "{answer:?}");
        }
    }
}
