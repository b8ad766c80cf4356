//! Writes a snapshot while entries continue to be applied.

use crate::protocol::message::Meta;
use crate::protocol::types::{Types, to_log_id};
use crate::snapshots::stored::SnapshotHandle;
use crate::snapshots::{BuiltBy, FAILURE_PAUSE, LocalSnapshot, Snapshots};
use crate::state::applier::Applier;
use crate::state::health::Event;
use crate::state::restored::decode_membership;
use openraft::alias::SnapshotOf;
use openraft::{RaftSnapshotBuilder, Snapshot};
use std::cell::Cell;
use std::io;
use std::sync::Arc;
use tenure_env::yield_if_background;
use tenure_machine::{BlockCopies, Images};
use tenure_model::{Fault, codec};
use tenure_storage::blocks::BlockExport;
use tenure_storage::mutant::PlantedBug;
use tenure_storage::snapshot::{SnapshotId, SnapshotMeta, SnapshotSummary};

/// Writes one snapshot to the store.
pub(crate) struct Builder {
    snapshots: Arc<Snapshots>,
    applier: Arc<Applier>,
    captured: Option<CapturedState>,
}

struct CapturedState {
    image: Images,
    file_meta: SnapshotMeta,
    meta: Meta,
}

impl Builder {
    async fn write_and_publish(&self, work: CapturedState) {
        let CapturedState { image, file_meta: stored, meta } = work;
        let at = stored.last.index;
        // A crash must not leave a snapshot that is ahead of the log on this disk.
        if self.applier.planted_bug() != Some(PlantedBug::SnapshotAheadOfFlush) {
            self.applier.flush_tracker.wait_for_index(at).await;
        }

        let snapshots = self.snapshots.clone();
        match self.snapshots.run_low_priority(move || snapshots.write_snapshot_file(&image, stored)).await {
            Ok(Some(stored)) => {
                self.snapshots.tail.finish_snapshot(true);
                self.snapshots.health.report(Event::SnapshotWritten);
                self.snapshots.set_newest(LocalSnapshot { meta, summary: stored });
            }
            // The member is shutting down, and the log still has every entry.
            Ok(None) => {}
            // The repair asks for another snapshot, but would not if this were recorded in `failure`.
            Err(fault) if fault.is_value_damaged() => self.snapshots.tail.finish_snapshot(false),
            Err(fault) => {
                // Nothing is lost, because the log is still complete. The next attempt comes when it has grown a little
                // more. Until then openraft keeps using the previous snapshot.
                tracing::warn!(%fault, at, "failed to write a snapshot");
                *self.snapshots.failure.lock() = Some(fault.to_string());
                self.snapshots.write_failed.notify_waiters();
                self.snapshots.tail.finish_snapshot(false);
                self.snapshots.tasks.stopping().run_until_cancelled(tokio::time::sleep(FAILURE_PAUSE)).await;
            }
        }
    }
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = SnapshotHandle;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types, SnapshotHandle>, io::Error> {
        if let Some(work) = self.captured.take() {
            self.write_and_publish(work).await;
        }

        // An error would stop Raft, so a snapshot that was not written is answered with the previous one.
        let nothing = Snapshot { meta: Meta::default(), snapshot: SnapshotHandle::Nothing };
        Ok(self.snapshots.newest_snapshot().unwrap_or(nothing))
    }
}

impl Snapshots {
    /// Returns a builder for a snapshot of the state that is applied now.
    pub(crate) fn new_builder(self: &Arc<Self>, applier: &Arc<Applier>) -> Result<Builder, Fault> {
        Ok(Builder { snapshots: self.clone(), applier: applier.clone(), captured: self.capture_state(applier)? })
    }

    /// A builder that builds nothing.
    pub(crate) fn new_noop_builder(self: &Arc<Self>, applier: &Arc<Applier>) -> Builder {
        Builder { snapshots: self.clone(), applier: applier.clone(), captured: None }
    }

    /// Captures the applied state for a snapshot. Returns `None` if nothing has been applied, or the replica's
    /// health forbids it.
    fn capture_state(&self, applier: &Applier) -> Result<Option<CapturedState>, Fault> {
        self.use_value_files_if_due(applier);
        // Report this before the state is captured, so that damage found later still calls for another snapshot.
        self.health.report(Event::SnapshotBegun);
        let machine = applier.lock_whole_machines().ok().filter(|_| self.health.get().may_snapshot_and_purge());
        let Some(machine) = machine else { return Ok(None) };
        let Some(at) = machine.applied() else { return Ok(None) };
        if applier.has_long_command() {
            return Err(Fault::Invariant("a snapshot must not lack a detached namespace".into()));
        }

        let meta = Meta { last_log_id: Some(to_log_id(at)), last_membership: decode_membership(&machine)? };
        let membership = machine.membership().map(|(_, bytes)| bytes).unwrap_or_default();
        let image = machine.image();
        self.tail.begin_snapshot();
        drop(machine);

        let stored = SnapshotMeta {
            cluster_id: self.cluster_id,
            last: at,
            membership,
            revision: image.revision(),
            created_wall_ms: self.clock.wall_ms(),
            extra: codec::encode(&BuiltBy(self.id))?.into(),
        };
        Ok(Some(CapturedState { image, file_meta: stored, meta }))
    }

    /// Writes a snapshot file. Returns `None` if the member is shutting down: shutdown must not wait for a large file,
    /// and the log still has all the data.
    fn write_snapshot_file(&self, image: &Images, meta: SnapshotMeta) -> Result<Option<SnapshotSummary>, Fault> {
        let begun = self.clock.monotonic();
        match self.write_image(image, meta) {
            Ok(stored) => {
                let took = self.clock.monotonic().saturating_sub(begun);
                self.metrics.snapshot_build.observe(took.as_secs_f64());
                *self.last_duration.lock() = took;
                Ok(Some(stored))
            }
            Err(_) if self.tasks.stopping().is_cancelled() => Ok(None),
            Err(fault) => {
                // Its copies may have filled the disk. If they cannot be removed, the first fault says more.
                drop(self.store.remove_unused_value_files());
                Err(fault)
            }
        }
    }

    fn write_image(&self, image: &Images, meta: SnapshotMeta) -> Result<SnapshotSummary, Fault> {
        let go_on = || {
            yield_if_background();
            if self.tasks.stopping().is_cancelled() {
                return Err(Fault::Invariant("a snapshot was written on after the end".into()));
            }
            Ok(())
        };

        let export = image.block_store().map(|store| store.begin_export(self.store.yield_hooks()));
        let mut export = export.transpose()?.flatten();
        let mut writer = match export {
            Some(_) => self.store.begin_snapshot_with_references(meta)?,
            None => self.store.begin_snapshot(meta)?,
        };
        writer.count_as_next_snapshot();

        let next_offset = Cell::new(writer.next_block_offset());
        // A repair cannot replay the log past a restore, so the first snapshot after one is its only usable copy.
        let large_store =
            image.block_store().filter(|store| store.wants_snapshot_blocks() && !self.has_restore_after_newest());
        let mut copies = large_store.map(|_| BlockCopies::new(&next_offset));
        let mut emit = |bytes: &[u8]| {
            go_on()?;
            writer.write_block(bytes)?;
            next_offset.set(writer.next_block_offset());
            Ok(())
        };
        image.write_snapshot(export.as_mut(), copies.as_mut(), &go_on, &mut emit)?;

        // The values must be durable before `finish` publishes the snapshot, or a crash could leave it referring to
        // data that is not on disk.
        export.iter().try_for_each(|export| export.make_durable(&go_on))?;
        let summary = writer.finish()?;
        export.into_iter().for_each(BlockExport::finish);

        if let Some((store, copies)) = large_store.zip(copies) {
            let reader = self.store.read(SnapshotId::from_meta(&summary.meta));
            // The snapshot is published, so it counts even if this fails.
            if let Err(fault) = reader.and_then(|reader| copies.offer_to(store, reader.random_access_handle())) {
                tracing::warn!(%fault, "failed to open the new snapshot, so the history also stays where it is");
            }
        }
        Ok(summary)
    }
}
