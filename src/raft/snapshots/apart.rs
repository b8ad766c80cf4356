//! Exports one namespace's state to a temporary file, which is removed once it has been read.

use crate::env::give_way;
use crate::model::{Fault, NamespaceId, Revision, codec};
use crate::raft::snapshots::{BuiltBy, Snapshots};
use crate::raft::state::applier::Applier;
use crate::storage::snapshot::{RawSnapshot, SnapshotMeta};
use std::sync::Arc;

impl Snapshots {
    /// Writes one namespace to its own file and returns the file with its revision. Returns `None` if the namespace
    /// does not exist.
    pub(crate) async fn write_apart(
        self: &Arc<Self>,
        applier: &Applier,
        namespace: NamespaceId,
    ) -> Result<Option<(Revision, RawSnapshot)>, Fault> {
        let (image, last) = loop {
            applier.back(namespace).await;
            let machine = applier.machine();
            if applier.is_away(namespace) {
                continue;
            }
            let Some(image) = machine.image_of(namespace) else { return Ok(None) };
            break (image, machine.applied().unwrap_or_default());
        };
        let revision = image.revision();
        let meta = SnapshotMeta {
            cluster_id: self.cluster_id,
            last,
            membership: image.membership().map(|(_, bytes)| bytes).unwrap_or_default(),
            revision,
            created_wall_ms: self.clock.wall_ms(),
            extra: codec::encode(&BuiltBy(self.id))?.into(),
        };
        let this = self.clone();
        let written = self.background(move || {
            let mut writer = this.store.begin(meta)?;
            let stopping = this.tasks.stopping();
            let go_on = || {
                give_way();
                if stopping.is_cancelled() { Err(Fault::Invariant("this member is ending".into())) } else { Ok(()) }
            };
            image.write_to(&go_on, &mut |bytes| writer.write_block(bytes))?;
            writer.finish_apart()
        });
        written.await.map(|raw| Some((revision, raw)))
    }
}
