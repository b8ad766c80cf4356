//! The target's side of a move: its leader adopts the staged image.
//!
//! `staged_files` removes the image afterwards. This module must not know where the image came from.

use crate::handle::restore::Restores;
use crate::state::restored::RestoreTarget;
use tenure_model::group::moves::MoveId;
use tenure_model::log::{Restore, RestoreKind};
use tenure_model::{Failure, Why};

impl Restores {
    /// # Errors
    /// `NoLeader` on a follower, `NotStaged` if this member lacks the image, or a rejection if the move is over.
    pub(in crate::handle) async fn adopt_as_leader(&self, id: MoveId, image: RestoreTarget) -> Result<(), Failure> {
        if !self.replica.link.is_leader() {
            return Err(Failure::not_proposed(Why::NoLeader));
        }
        // The group applies nothing after this entry until it has the image, so it must be at hand.
        if !self.replica.snapshots.load_staged_backup(&self.replica.link.applier, image).await? {
            return Err(Failure::not_proposed(Why::NotStaged));
        }
        let adopt = Restore { digest: image.digest, kind: RestoreKind::Adoption(id), ..Restore::default() };
        self.propose_restore(image.namespace, adopt).await.map(drop)
    }
}
