//! Makes one good snapshot out of several damaged ones, for a start that has no other.
//!
//! Invariant: no snapshot is replaced before the mended snapshot has been loaded, which verifies it. This module must
//! not know the layout of a snapshot.

use crate::snapshots::Snapshots;
use bytes::Bytes;
use std::ops::RangeInclusive;
use std::sync::Arc;
use tenure_machine::{Machines, SalvagedImage};
use tenure_model::Fault;
use tenure_storage::disk::is_host_fault;
use tenure_storage::snapshot::{SnapshotBytes, SnapshotMeta, SnapshotStore};

/// Returns the snapshots that can be opened, newest first.
pub(super) fn scan_snapshots(
    store: &SnapshotStore,
    is_stopping: &dyn Fn() -> bool,
) -> Result<Vec<SalvagedImage>, Fault> {
    let mut images = Vec::new();
    for id in store.list_ids()? {
        match store.open_lenient(id).and_then(|file| SalvagedImage::scan(file, is_stopping)) {
            Ok(image) => images.push(image),
            Err(fault) if is_host_fault(&fault) => return Err(fault),
            Err(fault) => tracing::debug!(%fault, ?id, "could not search a snapshot for intact blocks"),
        }
    }
    Ok(images)
}

/// Calls `load` with each snapshot that ends at one of these log entries, newest first, until it succeeds.
pub(super) fn load_mended<T>(
    store: &SnapshotStore,
    indexes: RangeInclusive<u64>,
    is_stopping: &dyn Fn() -> bool,
    load: impl Fn(&SnapshotMeta, SnapshotBytes, &mut dyn Iterator<Item = Result<Bytes, Fault>>) -> Result<T, Fault>,
) -> Result<Option<T>, Fault> {
    let images = scan_snapshots(store, is_stopping)?;
    for image in &images {
        let Ok((meta, file)) = image.file().header() else { continue };
        if !indexes.contains(&meta.last.index) || is_stopping() {
            continue;
        }
        match load(meta, file, &mut image.mend(&images)) {
            Ok(loaded) => return Ok(Some(loaded)),
            Err(fault) if is_host_fault(&fault) => return Err(fault),
            Err(fault) => tracing::warn!(%fault, "could not mend a damaged snapshot"),
        }
    }
    Ok(None)
}

impl Snapshots {
    /// Replaces the damaged snapshots by a mended one that ends at one of these log entries. Returns whether it could.
    pub(crate) async fn mend_from_each_other(self: &Arc<Self>, indexes: RangeInclusive<u64>) -> Result<bool, Fault> {
        let this = Arc::clone(self);
        let mend = move || {
            let is_stopping = || this.tasks.stopping().is_cancelled();
            load_mended(&this.store, indexes, &is_stopping, |meta, file, blocks| {
                this.publish_mended(meta, file, blocks)
            })
        };
        Ok(self.run_blocking(mend).await?.is_some())
    }

    fn publish_mended(
        &self,
        meta: &SnapshotMeta,
        file: SnapshotBytes,
        blocks: &mut dyn Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<(), Fault> {
        let mut writer = match file.value_files() {
            Some(_) => self.store.begin_snapshot_with_references(meta.clone())?,
            None => self.store.begin_snapshot(meta.clone())?,
        };
        // The blocks are read only once, so that those that are written are those that are verified.
        let blocks = blocks.map(|block| block.and_then(|block| writer.write_block(&block).map(|()| block)));
        Machines::restore_from_file(file, (self.restorer.new_store)()?, &self.restorer.machine, blocks)?;
        writer.finish()?;
        tracing::info!(at = meta.last.index, "mended a damaged snapshot with the intact blocks of another");
        Ok(())
    }
}
