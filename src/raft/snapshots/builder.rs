//! Writes a snapshot while entries continue to be applied.

use crate::machine::Images;
use crate::model::{Fault, codec};
use crate::raft::protocol::message::Meta;
use crate::raft::protocol::types::{Types, log_id};
use crate::raft::snapshots::stored::Stored;
use crate::raft::snapshots::{BuiltBy, Local, Snapshots};
use crate::raft::state::applier::Applier;
use crate::raft::state::restored::membership_of;
use crate::storage::mutant::Mutant;
use crate::storage::snapshot::SnapshotMeta;
use openraft::alias::SnapshotOf;
use openraft::{RaftSnapshotBuilder, Snapshot};
use std::io;
use std::sync::Arc;

/// Writes one snapshot to the store.
pub(crate) struct Builder {
    snapshots: Arc<Snapshots>,
    applier: Arc<Applier>,
    work: Option<Work>,
}

struct Work {
    image: Images,
    stored: SnapshotMeta,
    meta: Meta,
}

impl Builder {
    async fn build(&self, work: Work) {
        let Work { image, stored, meta } = work;
        let at = stored.last.index;
        if self.applier.planted() != Some(Mutant::SnapshotAheadOfFlush) {
            self.applier.flushed.covers(at).await;
        }
        let snapshots = self.snapshots.clone();
        match self.snapshots.background(move || snapshots.write(&image, stored)).await {
            Ok(Some(stored)) => {
                self.snapshots.tail.end(true);
                self.snapshots.published(Local { meta, stored });
            }
            Ok(None) => {}
            Err(fault) => {
                // Nothing is lost, because the log is still complete. The next attempt comes when it has grown a little
                // more. Until then openraft keeps using the previous snapshot.
                tracing::warn!(%fault, at, "failed to write a snapshot");
                *self.snapshots.failure.lock() = Some(fault.to_string());
                self.snapshots.tail.end(false);
            }
        }
    }
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = Stored;

    async fn build_snapshot(&mut self) -> Result<SnapshotOf<Types, Stored>, io::Error> {
        if let Some(work) = self.work.take() {
            self.build(work).await;
        }
        let nothing = Snapshot { meta: Meta::default(), snapshot: Stored::Nothing };
        Ok(self.snapshots.current().unwrap_or(nothing))
    }
}

impl Snapshots {
    /// Returns a builder for a snapshot of the state that is applied now.
    pub(crate) fn builder(self: &Arc<Self>, applier: &Arc<Applier>) -> Result<Builder, Fault> {
        Ok(Builder { snapshots: self.clone(), applier: applier.clone(), work: self.pin(applier)? })
    }

    /// A builder that builds nothing.
    pub(crate) fn no_builder(self: &Arc<Self>, applier: &Arc<Applier>) -> Builder {
        Builder { snapshots: self.clone(), applier: applier.clone(), work: None }
    }

    /// Captures the applied state for a snapshot. Returns `None` if nothing has been applied.
    fn pin(&self, applier: &Applier) -> Result<Option<Work>, Fault> {
        let machine = applier.machine();
        let Some(at) = machine.applied() else { return Ok(None) };
        let meta = Meta { last_log_id: Some(log_id(at)), last_membership: membership_of(&machine)? };
        let membership = machine.membership().map(|(_, bytes)| bytes).unwrap_or_default();
        let image = machine.image();
        self.tail.begin();
        drop(machine);
        let stored = SnapshotMeta {
            cluster_id: self.cluster_id,
            last: at,
            membership,
            revision: image.revision(),
            created_wall_ms: self.clock.wall_ms(),
            extra: codec::encode(&BuiltBy(self.id))?.into(),
        };
        Ok(Some(Work { image, stored, meta }))
    }
}
