//! Carries out the move that the table shows. Every member runs this, and acts while it leads one of two groups: the
//! source's leader delivers the image and asks for the decision, and group 0's leader undoes a move that is overdue.
//!
//! Invariants: every step can be repeated by the next leader; the move is finished only after the target has adopted
//! its copy. Freezing, opening and dropping are not done here: the groups follow the table (`duties`). It must not know
//! who asked for the move.

use super::duties::TableWatch;
use crate::{Groups, Service};
use std::time::Duration;
use tenure_model::group::moves::{Move, MoveStage};
use tenure_model::group::{GROUP_0, GroupCommand, GroupId};
use tenure_model::{Failure, Rejection};
use tenure_raft::{Peer, TargetReplicas, build_replica_node};

/// How long the target has to confirm that it expects the namespace.
pub(super) const PREPARE_TIMEOUT: Duration = Duration::from_secs(10);
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a member checks whether a step has fallen to it.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// After this many failed deliveries the move is undone, so that writers do not wait for the whole `max_pause`.
const DELIVERY_ATTEMPTS: usize = 3;
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// These methods are called on the handle of `default`.
impl Groups<'_> {
    /// Runs until the table's sender is gone.
    pub(super) async fn carry_out_moves(self, replicas: &tenure_raft::Groups, mut table: TableWatch) {
        loop {
            let current = table.borrow_and_update().current_move;
            let work = async {
                if let Some(current) = current {
                    tokio::join!(self.undo_when_overdue(current), Box::pin(self.deliver_and_decide(replicas, current)));
                }
                std::future::pending().await
            };
            // Any change of the move cancels the work on it, so that nothing is delivered or timed for a stage that is
            // over.
            let is_running = tokio::select! {
                biased;
                changed = table.wait_for(|table| table.current_move != current) => changed.is_ok(),
                never = work => never,
            };
            if !is_running {
                return;
            }
        }
    }

    /// Each member counts the time itself, so a new leader does not start over.
    async fn undo_when_overdue(self, current: Move) {
        let limit = match current.stage {
            MoveStage::Preparing => PREPARE_TIMEOUT,
            MoveStage::Copying => Duration::from_millis(current.max_pause_ms),
        };
        tokio::time::sleep(limit).await;
        while !self.core.is_leader() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        let name = self.core.table_view().name_of_namespace(current.namespace);
        tracing::warn!(
            namespace = current.namespace,
            name = name.as_deref(),
            stage = ?current.stage,
            "a namespace move timed out: undoing it"
        );
        self.decide(&GroupCommand::UndoMove { id: current.id }).await;
    }

    async fn deliver_and_decide(self, replicas: &tenure_raft::Groups, current: Move) {
        if current.stage != MoveStage::Copying {
            return;
        }
        for _ in 0..DELIVERY_ATTEMPTS {
            let source = self.wait_until_leading_frozen_source(current).await;
            let target = self.list_replicas(current.to);
            match replicas.deliver_namespace(&source.core.parts().consensus, current, target).await {
                Ok(()) => return self.decide(&GroupCommand::FinishMove { id: current.id }).await,
                // The target knows of a decision that this member has not applied yet.
                Err(Failure::Rejected(Rejection::ChangeInProgress)) => return,
                Err(failure) => {
                    let name = self.core.table_view().name_of_namespace(current.namespace);
                    tracing::warn!(
                        namespace = current.namespace,
                        name = name.as_deref(),
                        %failure,
                        "failed to copy a namespace to its new group"
                    );
                }
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        self.decide(&GroupCommand::UndoMove { id: current.id }).await;
    }

    async fn wait_until_leading_frozen_source(self, current: Move) -> Service {
        // An image from before the source has applied the freeze could miss writes that it still acknowledges.
        let is_frozen = |source: &Service| source.core.view().group_table().outgoing_move() == Some(current);
        loop {
            let source =
                if current.from == GROUP_0 { Some(self.service.clone()) } else { self.find_running(current.from) };
            // Every member runs this. Without the leader check, each replica of the source would deliver its own image.
            if let Some(source) = source.filter(|source| source.core.is_leader() && is_frozen(source)) {
                return source;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    pub(super) fn list_replicas(self, id: GroupId) -> TargetReplicas {
        let (table, roster) = (self.core.group_table(), self.core.cluster().roster());
        // Group 0 has no entry in the table. It runs on all members.
        let Some(group) = table.groups.get(&id) else {
            let all = roster.list().into_iter().map(|(id, member)| Peer { id, member });
            return TargetReplicas { all: all.collect(), voters: roster.voters() };
        };
        let to_peer = |(member, replica): (&u64, &u64)| Peer {
            id: *replica,
            member: build_replica_node(*member, self.display_name(*member)),
        };
        TargetReplicas { all: group.replicas.iter().map(to_peer).collect(), voters: group.voters.clone() }
    }

    /// Proposes a decision until it is accepted, or is rejected because another came first.
    async fn decide(self, decision: &GroupCommand) {
        while let Err(failure @ (Failure::Unavailable { .. } | Failure::Fault(_))) =
            self.propose(decision, PROPOSE_TIMEOUT).await
        {
            tracing::debug!(%failure, "failed to decide a move, will retry");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }
}
