//! Exports one namespace's state to a temporary file, which is removed once it has been read.

use crate::env::yield_if_background;
use crate::model::{Fault, NamespaceId, Revision, codec};
use crate::raft::snapshots::{BuiltBy, Snapshots};
use crate::raft::state::applier::Applier;
use crate::storage::snapshot::{RawSnapshot, SnapshotMeta};
use std::sync::Arc;

impl Snapshots {
    /// Writes one namespace to its own file and returns the file with its revision. Returns `None` if the namespace
    /// does not exist.
    pub(crate) async fn export_namespace(
        self: &Arc<Self>,
        applier: &Applier,
        namespace: NamespaceId,
    ) -> Result<Option<(Revision, RawSnapshot)>, Fault> {
        let (image, last) = loop {
            applier.wait_for_long_command_in(namespace).await;
            let machine = applier.lock_machines();
            if applier.is_applying_long_command(namespace) {
                continue;
            }
            let Some(image) = machine.export_namespace(namespace) else { return Ok(None) };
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
        let written = self.run_low_priority(move || {
            let mut writer = this.store.begin_snapshot(meta)?;
            let stopping = this.tasks.stopping();
            let go_on = || {
                yield_if_background();
                if stopping.is_cancelled() { Err(Fault::Invariant("this member is ending".into())) } else { Ok(()) }
            };
            image.write_to(&go_on, &mut |bytes| writer.write_block(bytes))?;
            writer.finish_without_publishing()
        });
        written.await.map(|raw| Some((revision, raw)))
    }
}
