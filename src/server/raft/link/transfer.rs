//! Transfers leadership to another member, and takes it back if the transfer fails.
//!
//! Once a leader has started a transfer, it accepts no more writes in its term, and openraft cannot cancel the
//! transfer. So the target is first asked whether it is willing, and the wait is bounded. If the target does not take
//! over within an election timeout, this member tries the next voter or ends the transfer. To end it, this member steps
//! down by voting for the target in the next term, and then starts an election for the term after that.
//!
//! Invariant: each step is an ordinary Raft step (granting a vote, starting an election), so nothing here can produce
//! two leaders in one term.

use crate::raft::link::Link;
use crate::raft::protocol::message::Call;
use crate::raft::protocol::transport::{Lane, Peer, TransportError};
use crate::raft::protocol::types::{MemberId, Types, Vote, to_log_id};
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::VoteRequest;
use openraft::{Instant, ServerState};
use std::pin::pin;
use std::time::Duration;

/// How many times one voter is asked to take over.
const TRANSFER_ATTEMPTS: u32 = 3;

/// The outcome of a leadership transfer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TransferOutcome {
    /// This member has stepped down: another member is a candidate or already leads.
    SteppedDown,
    /// The transfer started but did not complete. This member still leads, but accepts no writes.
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
    ///
    /// The request is a single message that may be lost, so it is repeated meanwhile. A duplicate is harmless, because
    /// it belongs to a past term.
    pub(crate) async fn transfer_leadership_to(&self, heir: MemberId, patience: Duration) -> TransferOutcome {
        let Some(member) = self.server_metrics.borrow_watched().membership_config.membership().get_node(&heir).cloned()
        else {
            return TransferOutcome::Declined;
        };
        let (heir_at, mut passed) = (Peer { id: heir, member }, TransferOutcome::Declined);
        let mut server = self.raft.server_metrics();
        for _ in 0..TRANSFER_ATTEMPTS {
            let mut round = pin!(tokio::time::sleep(patience / TRANSFER_ATTEMPTS));
            let willing = tokio::select! {
                willing = self.call(heir_at.clone(), Lane::Control, &Call::WouldLead, patience) => willing,
                () = &mut round => continue,
            };
            match willing {
                Ok(true) => {}
                Ok(false) | Err(TransportError::Unreachable(_)) => return passed,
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
            let taken = async {
                while server.borrow_watched().state == ServerState::Leader {
                    if server.changed().await.is_err() {
                        return;
                    }
                }
            };
            tokio::select! {
                () = taken => return TransferOutcome::SteppedDown,
                () = round => {}
            }
        }
        passed
    }

    /// Ends a failed transfer to `heir`: this member steps down and starts an election.
    pub(crate) async fn abort_transfer(&self, heir: MemberId) {
        let term = {
            let server = self.server_metrics.borrow_watched();
            if server.state != ServerState::Leader {
                return;
            }
            server.vote.leader_id.term
        };
        let step_down = VoteRequest::<Types> {
            vote: Vote::new(term + 1, heir),
            last_log_id: self.log.last_position().map(to_log_id),
            leadership_transfer: true,
        };
        // If either call fails, Raft has stopped or another member was faster.
        drop(self.raft.vote(step_down).await);
        drop(self.raft.trigger().elect(false).await);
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
