//! Transfers leadership to another member.
//!
//! Once a leader has started a transfer, it accepts no more writes in its term. So the target is first asked whether it
//! is willing. If it does not take over within an election timeout, openraft makes this member stand for election again.

use crate::link::Link;
use crate::protocol::message::Call;
use crate::protocol::transport::{Lane, Peer, TransportError};
use crate::protocol::types::MemberId;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::{Instant, ServerState};
use std::pin::pin;
use std::time::Duration;

/// How many times one voter is asked to take over.
const TRANSFER_ATTEMPTS: u32 = 3;

/// The outcome of a leadership transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TransferOutcome {
    /// This member no longer leads.
    SteppedDown,
    /// The transfer started but did not complete. This member accepts no writes until it has been elected again.
    Incomplete,
    /// The target is unreachable or unwilling. This member leads as before.
    Declined,
}

impl Link {
    /// Returns the voters that could take over leadership, most up to date first. Skips voters that we have not heard
    /// from recently, unless that would leave none.
    pub(crate) fn transfer_candidates(&self) -> Vec<MemberId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let Some(replication) = metrics.replication.as_ref() else { return Vec::new() };
        let heard = |id: &MemberId| {
            let at = metrics.heartbeat.as_ref().and_then(|heard| heard.get(id)?.as_ref());
            at.is_some_and(|at| at.elapsed() <= self.leader_contact.timeout)
        };
        let matched = |id: &MemberId| replication.get(id).and_then(|at| at.as_ref().map(|at| at.index));
        let mut heirs: Vec<MemberId> = metrics.membership_config.voter_ids().filter(|id| *id != self.id).collect();
        heirs.sort_by_key(|id| std::cmp::Reverse((heard(id), matched(id))));
        // Keep at least one, because a newly elected leader has not heard from any member yet.
        let in_reach = heirs.iter().filter(|id| heard(id)).count();
        heirs.truncate(in_reach.max(1));
        heirs
    }

    /// Transfers leadership to `heir` if it is willing, and waits up to `patience` for this member to step down.
    /// Then it waits as long for the next leader.
    ///
    /// The request is a single message that may be lost, so it is repeated meanwhile. A duplicate is harmless, because
    /// it belongs to a past term.
    pub(crate) async fn transfer_leadership_to(&self, heir: MemberId, patience: Duration) -> TransferOutcome {
        let Some(member) = self.server_metrics.borrow_watched().membership_config.membership().get_node(&heir).cloned()
        else {
            return TransferOutcome::Declined;
        };
        let (heir_at, mut passed) = (Peer { id: heir, member }, TransferOutcome::Declined);
        let (term, mut server) = (self.term(), self.raft.server_metrics());

        let mut give_up = pin!(tokio::time::sleep(patience));
        for _ in 0..TRANSFER_ATTEMPTS {
            let round = tokio::time::sleep(patience / TRANSFER_ATTEMPTS);
            // Ask first, because a leader that has started a transfer accepts no more writes in its term, even if the
            // target never takes over. A distant target may take longer than a round to answer.
            let willing = tokio::select! {
                willing = self.call(heir_at.clone(), Lane::Control, &Call::WouldLead, patience) => willing,
                () = &mut give_up => break,
            };
            match willing {
                Ok(true) => {}
                Ok(false) | Err(TransportError::Unreachable(_)) => break,
                // Wait out the round, or calls that fail at once would use up all attempts in a moment.
                Err(TransportError::Failed(_)) => {
                    round.await;
                    continue;
                }
            }

            if self.raft.trigger().transfer_leader(heir).await.is_err() {
                // Raft has stopped on this member, so another one will lead.
                return TransferOutcome::SteppedDown;
            }
            passed = TransferOutcome::Incomplete;
            tokio::select! {
                _ = server.wait_until(|now| now.state != ServerState::Leader || now.vote.leader_id.term > term) => break,
                () = tokio::time::sleep(patience / TRANSFER_ATTEMPTS) => {}
            }
        }

        if passed == TransferOutcome::Declined {
            return passed;
        }
        match self.wait_for_leader_after(term, patience).await {
            // The target did not take over, and this member was elected again.
            Some(leader) if leader == self.id => TransferOutcome::Incomplete,
            None if self.is_leader() && self.term() == term => TransferOutcome::Incomplete,
            _ => TransferOutcome::SteppedDown,
        }
    }

    pub(crate) fn term(&self) -> u64 {
        self.server_metrics.borrow_watched().vote.leader_id.term
    }

    /// Waits until a leader is elected in a term after `term`, and returns its id. Returns `None` on timeout.
    pub(crate) async fn wait_for_leader_after(&self, term: u64, within: Duration) -> Option<MemberId> {
        let mut server = self.raft.server_metrics();
        let known = async {
            loop {
                {
                    let server = server.borrow_watched();
                    if let Some(leader) = server.current_leader.filter(|_| server.vote.leader_id.term > term) {
                        return Some(leader);
                    }
                }
                server.changed().await.ok()?;
            }
        };
        tokio::time::timeout(within, known).await.ok().flatten()
    }
}
