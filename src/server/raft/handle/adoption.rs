//! The target's side of a move: its leader adopts the staged image, and every replica removes the image afterwards.
//!
//! Invariant: an image stays for as long as its move is under way here, because an entry that adopts it may still
//! arrive. Later, such an entry is rejected without the file. This module must not know where the image came from.

use crate::handle::restore::{Restores, SWEEP_EVERY};
use crate::snapshots::temp_export::read_move_id;
use crate::state::restored::{Digest, RestoreTarget};
use std::sync::Arc;
use tenure_model::group::moves::MoveId;
use tenure_model::log::{Restore, RestoreKind};
use tenure_model::{Failure, Fault, Why};

impl Restores {
    /// # Errors
    /// `NoLeader` on a follower, `NotStaged` if this member lacks the image, or a rejection if the move is over.
    pub(super) async fn adopt_as_leader(&self, id: MoveId, image: RestoreTarget) -> Result<(), Failure> {
        if !self.replica.link.is_leader() {
            return Err(Failure::not_proposed(Why::NoLeader));
        }
        // The group applies nothing after this entry until it has the image, so it must be at hand.
        if !self.replica.snapshots.load_staged_backup(&self.replica.link.applier, image).await? {
            return Err(Failure::not_proposed(Why::NotStaged));
        }
        let adopt = Restore { digest: image.digest, kind: RestoreKind::Adoption(id), ..Restore::default() };
        self.propose_restore(image.namespace, adopt, self.replica.clock().wall_ms()).await.map(drop)
    }

    /// Runs until stopped. It looks for images whenever the table of groups has changed, or the log has been purged.
    pub(super) async fn remove_images_of_past_moves(self: Arc<Self>) {
        let mut swept_at = None;
        loop {
            tokio::time::sleep(SWEEP_EVERY).await;
            let table = Arc::clone(self.replica.link.applier.default_reader().view().group_table());
            // Only group 0 has a `last_version`. Without `copied_version`, the other groups would never remove an
            // image.
            let (version, purged) = (table.last_version.max(table.copied_version), self.replica.state().purged);
            let now = Some((version, table.current_move, purged));
            if version == 0 || swept_at == now {
                continue;
            }

            let Ok(images) = self.list_staged_images(move |id| table.is_move_over(id)).await else { continue };
            images.iter().for_each(|digest| self.replica.link.applier.discard_prepared_backup(digest));
            if !images.is_empty() {
                // A replica that is behind may still need the image, even if its entry is purged here.
                if !self.have_all_applied(purged).await {
                    continue;
                }
                self.unstage_unless_logged(move |staged| images.contains(staged)).await;
            }
            swept_at = now;
        }
    }

    async fn list_staged_images(&self, of: impl Fn(MoveId) -> bool + Send + 'static) -> Result<Vec<Digest>, Fault> {
        let store = self.replica.snapshots.store().clone();
        let list = move || {
            Ok(store
                .list_staged()?
                .into_iter()
                .filter(|digest| read_move_id(&store, digest).is_some_and(&of))
                .collect())
        };
        self.replica.snapshots.run_blocking(list).await
    }
}
