//! Images: one state of the machine as a stream of blocks, for snapshots.
//!
//! An image has a header, the small tables in blocks of bounded size, every readable version in revision order, and an
//! end block with counts and the state hash. A version that is lost has only an outline.
//!
//! Invariants: taking an image is O(1) and does not block apply. The data it needs stays in the block store until it is
//! dropped. The records it contains depend only on logical state, not on what has been trimmed, although their packing
//! does.

mod file;
pub(super) mod outline;
mod records;
pub(super) mod restore;
pub(super) mod salvage;

pub use file::BlockCopies;

use crate::levels;
use crate::state::auth::PortableAuth;
use crate::state::idempotency;
#[cfg(feature = "planted-bugs")]
use crate::state::leases;
use crate::state::leases::{Lease, label_bytes};
use crate::state::root::{Limits, Root};
use crate::state::scalars::Numbers;
use crate::state::timeline::Timeline;
use crate::writer::Machine;
use bytes::Bytes;
use outline::LostRecords;
use records::WrittenRecords;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;
use tenure_model::group::GroupTable;
use tenure_model::{Fault, LeaseId, LeaseLabel, LogPosition, Revision, codec};
use tenure_storage::blocks::{BlockExport, BlockStore, CopiedHistory, Pin, Remains, Search};
#[cfg(feature = "planted-bugs")]
use tenure_storage::mutant::PlantedBug;
use tenure_storage::snapshot::{LOCAL_KIND, Reference};

/// The block kinds. A block's first byte is its kind.
pub(super) const HEADER: u8 = 1;
pub(super) const ATTACHMENTS: u8 = 3;
pub(super) const IDEMPOTENCY: u8 = 4;
pub(super) const END: u8 = 6;
/// Blocks of the block store, each prefixed with its length.
pub(super) const RECORDS: u8 = 7;
pub(super) const BLOCK_LENGTH_BYTES: usize = 4;
/// Leases. Kind 2 held leases without generations, and was never released.
pub(super) const LEASES: u8 = 8;
/// The auth tables. Omitted if unused, so that images without users match those of releases without them.
pub(super) const AUTH: u8 = 9;
/// The offset of the idempotency records' clock. Absent in images from builds that aged records by elapsed time.
pub(super) const CLOCK_OFFSET: u8 = 10;
/// The block kinds for lease owners and the value size limit. Written only if set, at a feature level that supports
/// them.
pub(super) const OWNERS: u8 = 11;
pub(super) const VALUE_LIMIT: u8 = 12;
/// The block kinds for the table of namespaces and a namespace's limits. Written only if set.
pub(super) const NAMESPACES: u8 = 13;
pub(super) const LIMITS: u8 = 14;
/// The id of the namespace whose image follows.
pub(super) const NAMESPACE: u8 = 15;
/// Marks a namespace as read-only after a fault.
pub(super) const STOPPED: u8 = 16;
/// The highest revision of any deleted namespace.
pub(super) const REVISION_FLOOR: u8 = 17;
/// The table of Raft groups. Written only if there are groups besides 0.
pub(super) const GROUPS: u8 = 18;
/// Marks a namespace as closed for a move.
pub(super) const CLOSED: u8 = 19;
/// The messages of revisions. Written only if there are any.
pub(super) const MESSAGES: u8 = 20;
/// The outlines of lost records. Written only if there are any, from feature level 6 on.
pub(super) const LOST: u8 = 21;
/// The instances that wait for the end of their maintenance. Written only if there are any, from feature level 9 on.
pub(super) const PARKED: u8 = 22;
/// The time of day and its steps. Written from feature level 10 on.
pub(super) const CLOCK: u8 = 23;

/// The target size of a block. One huge record may take a block of its own.
const BLOCK_BYTES: usize = 256 << 10;
const ENTRY_OVERHEAD_BYTES: usize = 64;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Header {
    pub(super) numbers: Numbers,
    pub(super) applied: Option<LogPosition>,
    pub(super) membership: Option<(Option<LogPosition>, Bytes)>,
    pub(super) timeline: Timeline,
    pub(super) idempotency_next: u64,
    pub(super) lease_starts: u64,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PortableLease {
    pub(super) id: LeaseId,
    pub(super) ttl_ms: u64,
    pub(super) remaining_ms: Option<u64>,
    pub(super) generation: u64,
    pub(super) label: Option<LeaseLabel>,
    pub(super) implicit: bool,
}

impl PortableLease {
    fn new(id: LeaseId, lease: Lease) -> Self {
        let Lease { ttl_ms, remaining_ms, generation, label, implicit } = lease;
        Self { id, ttl_ms, remaining_ms, generation, label: label.as_deref().cloned(), implicit }
    }

    fn estimate_bytes(&self) -> usize {
        self.label.as_ref().map_or(0, |label| usize::try_from(label_bytes(label)).unwrap_or(0))
    }
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct End {
    pub(super) leases: u64,
    pub(super) attachments: u64,
    pub(super) idempotency: u64,
    pub(super) records: u64,
    pub(super) state_hash: u128,
}

/// A state that is pinned until it has been written out.
pub struct Image {
    root: Arc<Root>,
    _pin: Pin,
    /// The block store's count when the image was taken.
    gap_changes: u64,
}

impl fmt::Debug for Image {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Image").field("numbers", &self.root.numbers).finish_non_exhaustive()
    }
}

impl Machine {
    /// Returns an image of the state after the last applied entry.
    #[must_use]
    pub fn image(&self) -> Image {
        let root = self.published.newest();
        let store = &self.values.store;
        Image { _pin: store.pin(root.numbers.revision), gap_changes: store.count_gap_changes(), root }
    }
}

impl Image {
    /// Converts this to the image of a standalone store: without limits, flags or the table of namespaces.
    #[must_use]
    pub(crate) fn into_standalone(self) -> Self {
        let mut root = Root::clone(&self.root);
        root.set_limits(Limits::default());
        root.set_stopped(false);
        root.set_closed(false);
        root.clear_namespaces();
        Self { root: Arc::new(root), ..self }
    }

    pub(crate) fn block_store(&self) -> &BlockStore {
        &self.root.values.store
    }

    pub(crate) fn group_table(&self) -> &GroupTable {
        self.root.namespaces.groups()
    }

    #[must_use]
    pub fn revision(&self) -> Revision {
        self.root.numbers.revision
    }

    #[must_use]
    pub fn applied(&self) -> Option<LogPosition> {
        self.root.applied
    }

    #[must_use]
    pub fn membership(&self) -> Option<(Option<LogPosition>, Bytes)> {
        self.root.membership.clone()
    }

    /// Emits the blocks in order. Calls `go_on` for every stored block that it examines, because a long run of them may
    /// have nothing to emit.
    ///
    /// # Errors
    /// A fault from the block store, `go_on` or `emit`. It ends the stream.
    pub fn write_to(
        &self,
        go_on: &dyn Fn() -> Result<(), Fault>,
        emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.write_snapshot(None, None, go_on, emit)
    }

    /// Like `write_to`. With an `export`, it emits references to value files in place of the large blocks. The other
    /// blocks are listed in `copies`.
    pub(crate) fn write_snapshot(
        &self,
        export: Option<&mut BlockExport>,
        copies: Option<&mut BlockCopies<'_>>,
        go_on: &dyn Fn() -> Result<(), Fault>,
        emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        #[cfg(feature = "planted-bugs")]
        let forgetful = apply_snapshot_mutants(&self.root);
        #[cfg(feature = "planted-bugs")]
        let root = &forgetful;
        #[cfg(not(feature = "planted-bugs"))]
        let root = &*self.root;
        let header = Header {
            numbers: root.numbers,
            applied: root.applied,
            membership: root.membership.clone(),
            timeline: root.timeline.clone(),
            idempotency_next: root.idempotency.next_sequence(),
            lease_starts: root.lease_starts,
        };
        emit(&encode_image_block(HEADER, &header)?)?;
        let leases = root.leases.iter().map(|(id, lease)| PortableLease::new(id, lease));
        let attachments = root.attached.iter().map(|(id, key)| (id, key.clone()));
        // The end block has no counts for these tables. Its state hash covers them.
        if let Some(steps) = root.idempotency.clock_offset() {
            emit(&encode_image_block(CLOCK_OFFSET, &steps)?)?;
        }
        if !root.clock.is_unused() {
            emit(&encode_image_block(CLOCK, &root.clock)?)?;
        }
        write_table(AUTH, root.auth.to_image_entries(), PortableAuth::estimate_bytes, emit)?;
        if let Some(bytes) = root.value_bytes_max {
            emit(&encode_image_block(VALUE_LIMIT, &bytes)?)?;
        }
        if root.limits != Limits::default() {
            emit(&encode_image_block(LIMITS, &root.limits)?)?;
        }
        if root.is_stopped {
            emit(&[STOPPED])?;
        }
        if root.is_closed {
            emit(&[CLOSED])?;
        }
        if let Some(namespaces) = root.namespaces.to_portable() {
            emit(&encode_image_block(NAMESPACES, &namespaces)?)?;
        }
        if root.namespaces.revision_floor() != 0 {
            emit(&encode_image_block(REVISION_FLOOR, &root.namespaces.revision_floor())?)?;
        }
        if **root.namespaces.groups() != GroupTable::default() {
            emit(&encode_image_block(GROUPS, root.namespaces.groups())?)?;
        }
        write_table(MESSAGES, root.messages.iter(), |(_, message)| message.len(), emit)?;
        write_table(PARKED, root.parked.iter(), |parked| parked.key.len() + parked.value.len(), emit)?;
        let leases = write_table(LEASES, leases, PortableLease::estimate_bytes, emit)?;
        let owners = root.leases.owners().map(|(id, user)| (id, user.to_string()));
        write_table(OWNERS, owners, |(_, user)| user.len(), emit)?;
        let end = End {
            leases,
            attachments: write_table(ATTACHMENTS, attachments, |(_, key): &(LeaseId, Bytes)| key.len(), emit)?,
            idempotency: write_table(
                IDEMPOTENCY,
                root.idempotency.iter(),
                idempotency::Portable::estimate_bytes,
                emit,
            )?,
            records: self.write_history(export, copies, go_on, emit)?,
            state_hash: root.state_hash(),
        };
        emit(&encode_image_block(END, &end)?)
    }

    /// Emits the records and their outlines, and returns the number of versions.
    fn write_history(
        &self,
        export: Option<&mut BlockExport>,
        copies: Option<&mut BlockCopies<'_>>,
        go_on: &dyn Fn() -> Result<(), Fault>,
        emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
    ) -> Result<u64, Fault> {
        let (root, store, is_local) = (&*self.root, self.block_store(), export.is_some());
        let lost = self.list_lost_records()?;
        let next_offset = copies.as_ref().map(|copies| copies.next_offset);
        let WrittenRecords { count, outlined, spans } =
            records::write_records(root, &lost, export, next_offset, go_on, emit)?;
        if let Some(copies) = copies {
            let (Numbers { compacted, revision, .. }, gap_changes) = (root.numbers, self.gap_changes);
            let copy = CopiedHistory { compacted, revision, gap_changes, spans };
            copies.histories.push((Arc::clone(&root.values.store), copy));
        }
        outline::write_referenced(LOCAL_KIND, root, (&outlined, &lost), go_on, emit)?;
        outline::write_lost(LOST, root, &lost, emit)?;
        if is_local && !lost.is_empty() {
            // These blocks may become readable again, so their files must stay.
            let extents: Vec<_> = store.list_remains().iter().filter_map(Remains::extent).cloned().collect();
            for extents in extents.chunks(BLOCK_BYTES / ENTRY_OVERHEAD_BYTES) {
                emit(&Reference { kind: LOCAL_KIND, extents: extents.to_vec() }.encode()?)?;
            }
        }
        if store.count_gap_changes() != self.gap_changes {
            return Err(Fault::damaged_value("the history was repaired while it was written"));
        }
        Ok(count + lost.len() as u64)
    }

    /// Fails while a record may yet be found: the files that this image would replace may have its last copy.
    fn list_lost_records(&self) -> Result<LostRecords, Fault> {
        let missing: LostRecords = self.root.list_missing_records().into_iter().collect();
        let can_outline = self.root.numbers.feature_level >= levels::OUTLINED_SNAPSHOTS;
        let is_settled = missing.values().all(|missing| missing.search == Search::Lost && can_outline);
        if is_settled && self.block_store().count_damaged_blocks() == 0 {
            return Ok(missing);
        }
        Err(Fault::damaged_value("it has not been repaired yet"))
    }
}

/// Injected bugs for tests: drops a part of the state and adjusts the hash to match.
#[cfg(feature = "planted-bugs")]
fn apply_snapshot_mutants(root: &Root) -> Root {
    let mut root = root.clone();
    if PlantedBug::SnapshotForgetsRequests.is_active() {
        root.idempotency.clear(&mut root.sum);
    }
    if PlantedBug::SnapshotForgetsLeases.is_active() {
        let leases = std::mem::take(&mut root.leases);
        leases.iter().for_each(|(id, lease)| root.sum.remove(leases::lease_hash(id, &lease)));
        let attached = std::mem::take(&mut root.attached);
        attached.iter().for_each(|(id, key)| root.sum.remove(leases::attachment_hash(id, key)));
    }
    root
}

pub(crate) fn encode_image_block<T: Serialize>(kind: u8, content: &T) -> Result<Vec<u8>, Fault> {
    let mut bytes = vec![kind];
    bytes.extend(codec::encode(content)?);
    Ok(bytes)
}

/// Emits a table in blocks of bounded size, and returns its number of entries.
fn write_table<T: Serialize>(
    kind: u8,
    entries: impl Iterator<Item = T>,
    size: impl Fn(&T) -> usize,
    emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
) -> Result<u64, Fault> {
    let mut gathered: Vec<T> = Vec::new();
    let mut bytes = 0;
    let mut count = 0;
    for entry in entries {
        bytes += ENTRY_OVERHEAD_BYTES + size(&entry);
        count += 1;
        gathered.push(entry);
        if bytes >= BLOCK_BYTES {
            emit(&encode_image_block(kind, &gathered)?)?;
            gathered.clear();
            bytes = 0;
        }
    }
    if !gathered.is_empty() {
        emit(&encode_image_block(kind, &gathered)?)?;
    }
    Ok(count)
}
