//! Decides how long a call waits for a leader that has been replaced meanwhile.
//!
//! One that was suspected will not answer. One that has handed over will, but only after its own flush. Invariant: a call
//! that is given up may still have taken effect, so it never counts as not proposed. This module must not know how a
//! leader is chosen.

use crate::link::Link;
use crate::proposals::answer::ProposalResult;
use crate::proposals::queue::InFlightGuard;
use crate::protocol::message::{Call, Forwarded};
use crate::protocol::transport::{Lane, Peer, TransportError, to_transport_error};
use std::time::Duration;
use tenure_model::log::Proposal;
use tokio::time::sleep;

/// How long a replaced leader may take to answer a call, after this member has applied its successor's first entry.
const REPLACED_LEADER_GRACE: Duration = Duration::from_millis(50);

impl Link {
    /// Waits for a call to the current leader. Returns `None` if that leader is replaced and does not answer, because it
    /// hangs or is cut off.
    pub(crate) async fn run_until_leader_is_replaced<T>(&self, call: impl Future<Output = T>) -> Option<T> {
        let term = self.term();
        let replaced = async {
            if let Some(silence) = self.wait_for_replacement(term).await {
                sleep(self.election_max.saturating_sub(silence)).await;
            }
            Box::pin(self.wait_for_successor(term)).await;
        };
        tokio::select! {
            biased;
            answer = call => Some(answer),
            () = replaced => None,
        }
    }

    pub(super) async fn forward_until_leader_is_replaced(
        &self,
        leader: Peer,
        batch: Vec<Forwarded>,
        timeout: Duration,
        flight: &mut InFlightGuard,
    ) -> Result<Vec<ProposalResult>, TransportError> {
        let (call, term) = (Call::Propose(batch), self.term());
        let replaced = async {
            let silence = self.wait_for_replacement(term).await;
            // The batch holds one of very few slots, and later writes must not wait for a leader that has gone.
            flight.free_slot();
            if let Some(silence) = silence {
                sleep(Box::pin(self.find_patience(leader.clone(), &call, silence)).await).await;
            }
            Box::pin(self.wait_for_successor(term)).await;
        };
        tokio::select! {
            biased;
            answer = self.call(leader.clone(), Lane::Append, &call, timeout) => answer,
            () = replaced => Err(to_transport_error("the leader was replaced")),
        }
    }

    /// Waits for a later term. Returns for how long the former leader has been silent, or `None` if it is suspected.
    async fn wait_for_replacement(&self, term: u64) -> Option<Duration> {
        if self.server_changes.clone().wait_for(|()| self.term() > term).await.is_err() {
            std::future::pending::<()>().await;
        }
        let (suspicion, now) = (self.suspicion.lock(), self.leader_contact.clock.monotonic());
        let silence = now.saturating_sub(suspicion.find_last_heartbeat(term).unwrap_or(now));
        (silence < suspicion.find_unusual_silence(now)).then_some(silence)
    }

    /// Returns how much longer a leader that has handed over gets for these writes. If its disk is the reason, those that
    /// the client can safely repeat fail at once. The others wait longer, because nobody else can tell their outcome.
    async fn find_patience(&self, leader: Peer, call: &Call, silence: Duration) -> Duration {
        let began = self.leader_contact.clock.monotonic();
        let delay_ms = self.call::<Option<u64>>(leader, Lane::Control, &Call::FlushDelay, self.election_min).await;
        let is_disk_slow = delay_ms.ok().flatten().is_some_and(|ms| Duration::from_millis(ms) >= self.election_min);
        let has_key = |item: &Forwarded| Proposal::decode(&item.encoded).is_ok_and(|it| it.idempotency.is_some());
        let patience = match call {
            _ if !is_disk_slow => self.election_max,
            Call::Propose(batch) if batch.iter().all(has_key) => Duration::ZERO,
            // By then, a disk that has not answered counts as stalled.
            _ => self.election_min + self.election_max,
        };
        patience.saturating_sub(silence + self.leader_contact.clock.monotonic().saturating_sub(began))
    }

    async fn wait_for_successor(&self, term: u64) {
        let (clock, mut progress) = (&self.leader_contact.clock, self.applier.watch_progress());
        drop(progress.wait_for(|progress| progress.applied.is_some_and(|at| at.term > term)).await);
        // A long command counts as applied when it starts, and may take longer on the old leader than here.
        let began = clock.monotonic();
        self.applier.wait_for_long_commands().await;
        sleep(REPLACED_LEADER_GRACE + clock.monotonic().saturating_sub(began)).await;
    }
}
