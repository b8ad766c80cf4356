//! A namespace's move from one Raft group (the source) to another (the target).
//!
//! Invariants: a cluster has at most one move under way. It leaves the table with the one entry that decides it, and
//! the two groups learn the decision from where the namespace is placed then. This module must not know how the
//! namespace's image travels.

use super::{GroupId, GroupTable};
use crate::{NamespaceId, Rejection};
use serde::{Deserialize, Serialize};

/// The table's version when the move began, so a later move has a higher id.
pub type MoveId = u64;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Move {
    pub id: MoveId,
    pub namespace: NamespaceId,
    pub from: GroupId,
    pub to: GroupId,
    pub stage: MoveStage,
    /// The move is undone if `Copying` takes longer than this.
    pub max_pause_ms: u64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum MoveStage {
    /// The source keeps serving until the target has confirmed that it expects the namespace.
    Preparing,
    /// The source is frozen, and its image travels.
    Copying,
}

impl GroupTable {
    /// Returns the move for which the group with this table may adopt a closed copy.
    pub fn incoming_move(&self) -> Option<Move> {
        self.current_move.filter(|current| current.to == self.own_group)
    }

    /// Returns the move for which the group with this table has frozen a namespace.
    pub fn outgoing_move(&self) -> Option<Move> {
        self.current_move.filter(|current| current.from == self.own_group && current.stage == MoveStage::Copying)
    }

    /// Whether a move has been decided. A table from before the move cannot tell.
    pub fn is_move_over(&self, id: MoveId) -> bool {
        id <= self.last_version.max(self.copied_version) && self.current_move.is_none_or(|current| current.id != id)
    }

    /// Freezes the source if the target has applied the move.
    pub fn advance_move(&mut self) {
        let Some(current) = self.current_move.filter(|current| current.stage == MoveStage::Preparing) else { return };
        // Group 0 has no entry, because it has applied whatever is in the table.
        if self.groups.get(&current.to).is_none_or(|target| target.applied_version >= current.id) {
            self.current_move = Some(Move { stage: MoveStage::Copying, ..current });
            self.mark_changed(current.from);
        }
    }

    /// Takes the move out of the table, and has both groups follow.
    pub fn end_move(&mut self) {
        if let Some(Move { from, to, .. }) = self.current_move.take() {
            self.mark_changed(from);
            self.mark_changed(to);
        }
    }
}

impl Rejection {
    pub fn namespace_closed() -> Self {
        Rejection::NamespaceClosed("the namespace is moving to another group: retry in a moment".to_owned())
    }
}
