//! Exports one namespace's state, or that of all groups, to a temporary file, which is removed once it has been read.

use crate::protocol::types::MemberId;
use crate::snapshots::stored::SnapshotHandle;
use crate::snapshots::{BuiltBy, Snapshots};
use crate::state::applier::Applier;
use crate::state::restored::Digest;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_env::yield_if_background;
use tenure_machine::{Image, Images};
use tenure_model::group::moves::MoveId;
use tenure_model::{Fault, LogPosition, NamespaceId, Revision, codec};
use tenure_storage::snapshot::{RawSnapshot, SnapshotMeta, SnapshotStore, SnapshotWriter, VerifiedImport};

/// Returns the move that a staged file was exported for, or `None` for a backup.
pub(crate) fn read_move_id(store: &SnapshotStore, digest: &Digest) -> Option<MoveId> {
    let file = store.read_staged(digest).ok()??;
    codec::decode::<(BuiltBy, MoveId)>("a staged file's origin", &file.meta().extra).ok().map(|(_, id)| id)
}

/// What the file of a single namespace says about itself. Its store is called `default`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedNamespace {
    pub name: String,
    pub is_cluster_auth_enabled: bool,
}

impl SavedNamespace {
    /// Returns `None` for the file of a cluster, and for those of releases before 0.8.0.
    pub fn from_meta(meta: &SnapshotMeta) -> Option<Self> {
        codec::decode::<(BuiltBy, Self)>("a snapshot's namespace", &meta.extra).ok().map(|(_, saved)| saved)
    }

    /// Returns a file's `SnapshotMeta::extra`. A name is never empty, so `read_move_id` does not take it for a move.
    pub fn encode(&self, builder: MemberId) -> Result<Vec<u8>, Fault> {
        codec::encode(&(BuiltBy(builder), self))
    }
}

impl Snapshots {
    /// Writes one namespace to its own file and returns the file with its revision. Returns `None` if the namespace
    /// does not exist. `saved` is `None` if the file only becomes a part of a cluster's file.
    pub(crate) async fn export_namespace(
        self: &Arc<Self>,
        applier: &Applier,
        namespace: NamespaceId,
        saved: Option<&SavedNamespace>,
    ) -> Result<Option<(Revision, RawSnapshot)>, Fault> {
        let (image, last) = loop {
            applier.wait_for_long_command_in(namespace).await;
            let machine = applier.lock_whole_machines()?;
            // Another long command began before the lock was taken. Its store is out of the machine, so the namespace
            // would seem not to exist.
            if applier.is_applying_long_command(namespace) {
                continue;
            }
            let Some(image) = machine.export_namespace(namespace) else { return Ok(None) };
            break (image, machine.applied().unwrap_or_default());
        };

        let (this, revision) = (self.clone(), image.revision());
        let extra = saved.map_or_else(|| codec::encode(&BuiltBy(self.id)), |saved| saved.encode(self.id))?;
        let meta = self.build_export_meta(&image, last, extra);
        let written = self.run_low_priority(move || this.write_export(&image, this.store.begin_snapshot(meta)?));
        written.await.map(|raw| Some((revision, raw)))
    }

    /// Writes the namespace that is frozen for a move, at full speed. Returns `None` if this member has not frozen it.
    pub(crate) async fn export_frozen(
        self: &Arc<Self>,
        applier: &Applier,
        id: MoveId,
    ) -> Result<Option<SnapshotHandle>, Fault> {
        let Some(image) = applier.lock_whole_machines()?.export_frozen(id) else { return Ok(None) };
        let extra = codec::encode(&(BuiltBy(self.id), id))?;
        let (snapshots, meta) =
            (self.clone(), self.build_export_meta(&image, image.applied().unwrap_or_default(), extra));
        self.run_blocking(move || {
            let mut writer = snapshots.store.begin_snapshot(meta)?;
            writer.skip_syncs();
            let file = snapshots.write_export(&image, writer)?;
            Ok(Some(SnapshotHandle::Exported { digest: file.read_digest()?, file: Arc::new(file), snapshots }))
        })
        .await
    }

    fn build_export_meta(&self, image: &Image, last: LogPosition, extra: Vec<u8>) -> SnapshotMeta {
        SnapshotMeta {
            cluster_id: self.cluster_id,
            last,
            membership: image.membership().map(|(_, bytes)| bytes).unwrap_or_default(),
            revision: image.revision(),
            created_wall_ms: self.clock.wall_ms(),
            extra: extra.into(),
        }
    }

    /// Writes the stores of group 0 and the images of the other groups' namespaces to one file.
    pub(crate) async fn export_cluster(
        self: &Arc<Self>,
        own: Images,
        placed: BTreeMap<NamespaceId, VerifiedImport>,
    ) -> Result<RawSnapshot, Fault> {
        let default = own.default_image().ok_or_else(|| Fault::Invariant("`default` has no image".into()))?;
        let (last, extra) = (default.applied().unwrap_or_default(), codec::encode(&BuiltBy(self.id))?);
        let (this, meta) = (self.clone(), self.build_export_meta(default, last, extra));
        self.run_low_priority(move || {
            let mut writer = this.store.begin_snapshot(meta)?;
            let read_placed = |id| placed.get(&id).map(VerifiedImport::read).transpose();
            own.write_with_placed(read_placed, &|| this.yield_or_stop(), &mut |bytes| writer.write_block(bytes))?;
            writer.finish_without_publishing()
        })
        .await
    }

    fn yield_or_stop(&self) -> Result<(), Fault> {
        yield_if_background();
        if self.tasks.stopping().is_cancelled() {
            Err(Fault::Invariant("this member is ending".into()))
        } else {
            Ok(())
        }
    }

    fn write_export(&self, image: &Image, mut writer: SnapshotWriter) -> Result<RawSnapshot, Fault> {
        image.write_to(&|| self.yield_or_stop(), &mut |bytes| writer.write_block(bytes))?;
        writer.finish_without_publishing()
    }
}
