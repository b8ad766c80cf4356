//! A one-shot channel that carries a proposal's result from the batcher to its caller.
//!
//! Both halves share one lock that records whether the proposal has been handed to Raft. So a timeout in the queue is
//! always reported as "not proposed", and a later timeout never is. Invariants: the result is delivered exactly once;
//! dropping one half never leaves the other without a result; a proposal whose caller has gone is not handed to
//! Raft, unless it is marked to outlive it.

use parking_lot::Mutex;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tenure_model::log;
use tenure_model::{Failure, Outcome, Why};

pub(crate) type ProposalResult = Result<log::Outcome, Failure>;

#[derive(Debug)]
enum State {
    /// In the queue, or refused by Raft before it was appended.
    Queued(Option<Waker>),
    /// Handed to Raft, which now decides the outcome.
    Proposed(Option<Waker>),
    Answered(Box<ProposalResult>),
    /// The caller has its result. If it gave up while the proposal was queued, the proposal must not be submitted.
    Ended,
}

/// The batcher's half.
#[derive(Debug)]
pub(crate) struct Ticket {
    state: Option<Arc<Mutex<State>>>,
    /// Propose it even if the caller has gone.
    pub(crate) outlives_caller: bool,
}

/// The caller's half.
#[derive(Debug)]
pub(crate) struct ResultReceiver(Arc<Mutex<State>>);

pub(crate) fn result_channel() -> (Ticket, ResultReceiver) {
    let state = Arc::new(Mutex::new(State::Queued(None)));
    (Ticket { state: Some(state.clone()), outlives_caller: false }, ResultReceiver(state))
}

impl Ticket {
    /// Marks the proposal as handed to Raft. Returns `false` if its caller has given up or gone away.
    pub(crate) fn mark_proposed(&self) -> bool {
        // A client that has gone may have done this through another member, and undone it since. A late request for a
        // lock would bring back a released claim.
        let Some(state) = self.state.as_ref().filter(|state| self.outlives_caller || Arc::strong_count(state) > 1)
        else {
            return false;
        };
        let mut state = state.lock();
        match &mut *state {
            State::Queued(waker) => {
                *state = State::Proposed(waker.take());
                true
            }
            State::Proposed(_) => true,
            // The caller may have been told that nothing was proposed, so the proposal must not take effect.
            State::Answered(_) | State::Ended => false,
        }
    }

    /// Marks the proposal as queued again, because Raft refused it before appending it.
    pub(crate) fn mark_queued(&self) {
        let Some(state) = &self.state else { return };
        let mut state = state.lock();
        if let State::Proposed(waker) = &mut *state {
            *state = State::Queued(waker.take());
        }
    }

    pub(crate) fn send_result(mut self, answer: ProposalResult) {
        self.complete_with(|_| answer);
    }

    fn complete_with(&mut self, answer: impl FnOnce(Outcome) -> ProposalResult) {
        let Some(shared) = self.state.take() else { return };
        let mut state = shared.lock();
        let (waker, outcome) = match &mut *state {
            State::Queued(waker) => (waker.take(), Outcome::NotProposed),
            State::Proposed(waker) => (waker.take(), Outcome::Unknown),
            State::Answered(_) | State::Ended => return,
        };
        *state = State::Answered(Box::new(answer(outcome)));
        drop(state);
        if let Some(waker) = waker {
            waker.wake();
        }
    }
}

impl Drop for Ticket {
    fn drop(&mut self) {
        self.complete_with(|outcome| Err(Failure::Unavailable { why: Why::ShuttingDown, outcome }));
    }
}

impl ResultReceiver {
    /// Stops waiting. Returns the result if there is one, or else an error that says whether the proposal may have
    /// reached Raft.
    pub(crate) fn give_up(self, why: Why) -> ProposalResult {
        let mut state = self.0.lock();
        match std::mem::replace(&mut *state, State::Ended) {
            State::Answered(answer) => *answer,
            State::Queued(_) | State::Ended => Err(Failure::not_proposed(why)),
            // Raft may still commit it, so a caller that took it for not proposed could make the write twice.
            State::Proposed(_) => Err(Failure::Unavailable { why, outcome: Outcome::Unknown }),
        }
    }
}

impl Future for ResultReceiver {
    type Output = ProposalResult;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<ProposalResult> {
        let mut state = self.0.lock();
        match &mut *state {
            State::Queued(waker) | State::Proposed(waker) => {
                if !waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
                    *waker = Some(context.waker().clone());
                }
                Poll::Pending
            }
            State::Answered(_) | State::Ended => match std::mem::replace(&mut *state, State::Ended) {
                State::Answered(answer) => Poll::Ready(*answer),
                // The future was polled again after it had completed.
                _ => Poll::Ready(Err(Failure::not_proposed(Why::ShuttingDown))),
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn unwrap_unavailable(answer: ProposalResult) -> (Why, Outcome) {
        match answer {
            Err(Failure::Unavailable { why, outcome }) => (why, outcome),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn abandoned_queued_proposal_cannot_be_proposed() {
        let (ticket, waiting) = result_channel();
        assert_eq!(unwrap_unavailable(waiting.give_up(Why::Timeout)), (Why::Timeout, Outcome::NotProposed));
        assert!(!ticket.mark_proposed(), "it must not be proposed any more");
    }

    #[test]
    fn proposal_is_not_retried_after_its_caller_has_gone() {
        let (mut ticket, waiting) = result_channel();
        assert!(ticket.mark_proposed());
        drop(waiting);
        ticket.mark_queued();
        assert!(!ticket.mark_proposed());
        ticket.outlives_caller = true;
        assert!(ticket.mark_proposed());
    }

    #[test]
    fn giving_up_after_submission_reports_unknown_outcome() {
        let (ticket, waiting) = result_channel();
        assert!(ticket.mark_proposed());
        assert_eq!(unwrap_unavailable(waiting.give_up(Why::Timeout)), (Why::Timeout, Outcome::Unknown));
    }

    #[test]
    fn requeued_proposal_times_out_as_not_proposed() {
        let (ticket, waiting) = result_channel();
        assert!(ticket.mark_proposed());
        ticket.mark_queued();
        assert_eq!(unwrap_unavailable(waiting.give_up(Why::Timeout)), (Why::Timeout, Outcome::NotProposed));
    }

    #[tokio::test]
    async fn dropped_ticket_reports_whether_it_was_proposed() {
        let (ticket, waiting) = result_channel();
        drop(ticket);
        assert_eq!(unwrap_unavailable(waiting.await), (Why::ShuttingDown, Outcome::NotProposed));
        let (ticket, waiting) = result_channel();
        assert!(ticket.mark_proposed());
        drop(ticket);
        assert_eq!(unwrap_unavailable(waiting.await), (Why::ShuttingDown, Outcome::Unknown));
    }

    #[tokio::test]
    async fn result_wakes_the_waiter_whether_queued_or_proposed() {
        for claim in [false, true] {
            let (ticket, waiting) = result_channel();
            tokio::pin!(waiting);
            assert!(futures_util::poll!(&mut waiting).is_pending());
            if claim {
                assert!(ticket.mark_proposed());
            }
            ticket.send_result(Err(Failure::not_proposed(Why::NoLeader)));
            assert_eq!(unwrap_unavailable(waiting.await), (Why::NoLeader, Outcome::NotProposed));
        }
    }

    #[test]
    fn giving_up_returns_a_result_that_already_arrived() {
        let (ticket, waiting) = result_channel();
        assert!(ticket.mark_proposed());
        ticket.send_result(Err(Failure::not_proposed(Why::Overloaded)));
        assert_eq!(unwrap_unavailable(waiting.give_up(Why::Timeout)), (Why::Overloaded, Outcome::NotProposed));
    }
}
