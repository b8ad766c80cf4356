//! Builds machines from the blocks of images.
//!
//! Invariants: the blocks are not trusted. Order, counts, references between tables and the state hash are checked, and
//! any mismatch is a `Fault::Corrupt`. A restored machine has the same hash and gives the same replies as the original.

mod decode;
mod gaps;
pub(crate) mod verify;

use super::file::BlockOffsets;
use crate::image::{
    ATTACHMENTS, AUTH, CLOCK, CLOCK_OFFSET, CLOSED, END, End, GROUPS, HEADER, Header, IDEMPOTENCY, LEASES, LIMITS,
    LOST, MESSAGES, NAMESPACE, NAMESPACES, OWNERS, PARKED, PortableLease, RECORDS, REVISION_FLOOR, STOPPED,
    VALUE_LIMIT,
};
use crate::levels;
use crate::state::auth::PortableAuth;
use crate::state::hash;
use crate::state::idempotency::Portable;
use crate::state::index::{History, Index, KeyRecord};
use crate::state::leases::{self, Lease};
use crate::state::root::Root;
use crate::state::scalars::logical_bytes;
use crate::state::values::ValueCache;
use crate::writer::{Machine, Options};
use bytes::Bytes;
use decode::{CacheRoom, DecodedBlock, RecordBlock};
use gaps::ImageGaps;
use std::sync::Arc;
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, LeaseId, NamespaceId, codec};
use tenure_storage::blocks::{BlockStore, EncodedBlock, Remains, Search};
use tenure_storage::record::Place;
use tenure_storage::snapshot::{LOCAL_KIND, Reference, ReferencedFiles, SnapshotBytes};

/// The number of threads that decode record blocks, and how many bytes they get at a time. Referenced blocks count for
/// less, because they are read only while they are decoded.
const DECODER_THREADS: usize = 4;
const DECODED_BYTES: u64 = 4 << 20;
const REFERENCED_BYTES_DIVISOR: u64 = 4;
/// The entries of overwritten keys are merged once there are this many, and one part in this many of all. Otherwise a
/// long history would need many times more memory to load than to serve.
const OVERWRITES_MIN: usize = if cfg!(test) { 2 } else { 32 << 10 };
const OVERWRITES_SHARE: usize = 8;
/// The number of keys to index between two calls of `give_way`.
const KEYS_PER_YIELD: usize = 128;
const WRITTEN_TWICE: &str = "a key written twice at one revision";

/// How a load indexes the records of a namespace.
pub(crate) enum Indexing {
    Build,
    /// Uses the entries of a later state for the keys that have not changed. The value cache must be untracked.
    ShareWith(Index),
    /// Loads neither keys nor leases, so the state hash is not checked.
    Skip,
}

/// The machines loaded from a member's image, with `default` first.
pub(crate) struct RestoredMachines {
    /// Each machine with its namespace id.
    pub(crate) machines: Vec<(NamespaceId, Machine)>,
}

impl RestoredMachines {
    /// Loads images into an empty block store. If `file` is the blocks' source, history stays in that file and the
    /// block store must be new.
    ///
    /// # Errors
    /// `Corrupt` if the blocks are not whole images; faults of the blocks or of the store.
    pub(crate) fn load(
        file: Option<SnapshotBytes>,
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
    ) -> Result<Self, Fault> {
        let values = Arc::new(ValueCache::new(store, options.value_cache_bytes));
        Self::load_with_cache(file, values, options, blocks, &|_| Indexing::Build)
    }

    /// Like `load`, but uses an existing value cache.
    pub(crate) fn load_with_cache(
        file: Option<SnapshotBytes>,
        values: Arc<ValueCache>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
        indexing: &dyn Fn(NamespaceId) -> Indexing,
    ) -> Result<Self, Fault> {
        let value_files = file.as_ref().and_then(SnapshotBytes::value_files);
        let places = match file.filter(SnapshotBytes::matches_stream) {
            None => None,
            Some(file) => {
                let (places, engine) = BlockOffsets::open(file);
                values.store.adopt_engine(engine)?;
                Some(places)
            }
        };
        let mut id = DEFAULT_ID;
        let mut restore = ImageLoader {
            value_files,
            indexing: indexing(id),
            ..ImageLoader::new(new_empty_root(&values, options), options, places)
        };
        let mut machines = Vec::new();
        for block in blocks {
            let block = block?;
            if block.first() != Some(&NAMESPACE) {
                restore.load_block(&block)?;
                continue;
            }
            let next = codec::decode("the number of a namespace in the image", &block.slice(1..))?;
            if next <= id {
                return Err(corrupt_image_error("namespaces out of order"));
            }
            let following =
                restore.start_next_namespace(new_empty_root(&Arc::new(values.new_sibling()), options), &block);
            machines.push((id, Machine::from_root(std::mem::replace(&mut restore, following).finish()?)));
            (id, restore.indexing) = (next, indexing(next));
        }
        machines.push((id, Machine::from_root(restore.finish()?)));
        Ok(Self { machines })
    }
}

fn new_empty_root(values: &Arc<ValueCache>, options: &Options) -> Root {
    Root::empty(Arc::clone(values), options.quota_bytes, options.idempotency_records_max)
}

struct ImageLoader {
    root: Root,
    indexing: Indexing,
    offsets: Option<BlockOffsets>,
    /// `None` unless the blocks may refer to value files.
    value_files: Option<ReferencedFiles>,
    header: Option<Header>,
    attachments: Vec<(Bytes, LeaseId)>,
    /// The keys of each block, with their older versions in that block: one run per block, sorted by key, in block
    /// order.
    versions: Vec<KeyRecord>,
    /// How many of `versions` are known to follow an earlier entry for their key.
    overwrites: usize,
    /// The total number of versions loaded.
    records: u64,
    /// Record blocks waiting to be decoded, and how much they count towards `DECODED_BYTES`.
    undecoded: Vec<RecordBlock>,
    undecoded_bytes: u64,
    /// The bytes of records whose values are cached; `value_bytes_max` is the limit.
    value_bytes: u64,
    value_bytes_max: u64,
    give_way: fn(),
    last: Place,
    gaps: ImageGaps,
    end: Option<End>,
}

fn corrupt_image_error(detail: impl Into<String>) -> Fault {
    Fault::corrupt("the image", detail)
}

fn to_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}

impl ImageLoader {
    fn new(root: Root, options: &Options, places: Option<BlockOffsets>) -> Self {
        Self::with_cache_budget(root, options.value_cache_bytes, options.give_way, places)
    }

    fn with_cache_budget(root: Root, value_bytes_max: u64, give_way: fn(), places: Option<BlockOffsets>) -> Self {
        Self {
            root,
            indexing: Indexing::Build,
            offsets: places,
            value_files: None,
            value_bytes: 0,
            value_bytes_max,
            give_way,
            header: None,
            attachments: Vec::new(),
            versions: Vec::new(),
            overwrites: 0,
            records: 0,
            undecoded: Vec::new(),
            undecoded_bytes: 0,
            last: (0, 0),
            gaps: ImageGaps::default(),
            end: None,
        }
    }

    /// Starts loading the next namespace's image. `block` is the block with its id.
    fn start_next_namespace(&mut self, root: Root, block: &Bytes) -> Self {
        let mut places = self.offsets.take();
        if let Some(places) = &mut places {
            places.advance_past(block);
        }
        let Self { value_bytes, value_bytes_max, give_way, .. } = *self;
        Self {
            value_bytes,
            value_files: self.value_files.take(),
            ..Self::with_cache_budget(root, value_bytes_max, give_way, places)
        }
    }

    fn load_block(&mut self, block: &Bytes) -> Result<(), Fault> {
        if self.end.is_some() {
            return Err(corrupt_image_error("blocks after its end"));
        }
        let Some(kind) = block.first() else { return Err(corrupt_image_error("an empty block")) };
        if self.header.is_some() == (*kind == HEADER) {
            return Err(corrupt_image_error("its header is not its first block"));
        }
        let content = block.slice(1..);
        let lies_at = self.offsets.as_mut().map(|places| places.advance_past(block).saturating_add(1));
        if self.value_files.is_some()
            && let Some(reference) = Reference::parse(block)?
        {
            return self.load_reference(reference);
        }
        match *kind {
            LEASES | OWNERS | ATTACHMENTS | IDEMPOTENCY | MESSAGES | PARKED
                if matches!(self.indexing, Indexing::Skip) =>
            {
                Ok(())
            }
            HEADER => self.load_header(codec::decode("the image's header", &content)?),
            LEASES => self.load_leases(codec::decode("the image's leases", &content)?),
            OWNERS => self.load_lease_owners(codec::decode("the image's owners of leases", &content)?),
            MESSAGES => {
                for (revision, message) in codec::decode::<Vec<_>>("the image's messages", &content)? {
                    self.root.messages.insert(revision, message, &mut self.root.sum);
                }
                Ok(())
            }
            PARKED => {
                for instance in codec::decode::<Vec<_>>("the image's parked instances", &content)? {
                    self.root.parked.insert(instance, &mut self.root.sum);
                }
                Ok(())
            }
            VALUE_LIMIT => {
                self.root.set_max_value_size(Some(codec::decode("the image's limit of values", &content)?));
                Ok(())
            }
            LIMITS => {
                self.root.set_limits(codec::decode("the image's limits", &content)?);
                Ok(())
            }
            STOPPED => {
                self.root.set_stopped(true);
                Ok(())
            }
            CLOSED => {
                self.root.set_closed(true);
                Ok(())
            }
            NAMESPACES => {
                let table = codec::decode("the image's namespaces", &content)?;
                self.root.namespaces.restore(table, &mut self.root.sum).map_err(corrupt_image_error)
            }
            REVISION_FLOOR => {
                let floor = codec::decode("the image's revision floor", &content)?;
                self.root.namespaces.raise_revision_floor(floor, &mut self.root.sum);
                Ok(())
            }
            GROUPS => {
                self.root.namespaces.set_groups(codec::decode("the image's groups", &content)?, &mut self.root.sum);
                Ok(())
            }
            ATTACHMENTS => self.load_attachments(codec::decode("the image's attachments", &content)?),
            IDEMPOTENCY => codec::decode::<Vec<Portable>>("the image's idempotency records", &content)?
                .into_iter()
                .try_for_each(|record| self.root.idempotency.restore_record(record, &mut self.root.sum)),
            CLOCK => {
                self.root.clock = codec::decode("the image's clock", &content)?;
                Ok(())
            }
            CLOCK_OFFSET => {
                let steps = codec::decode("the image's steps of time", &content)?;
                self.root.idempotency.restore_clock_offset(steps, &mut self.root.sum)
            }
            AUTH => {
                codec::decode::<Vec<PortableAuth>>("the image's users and roles", &content)?.into_iter().try_for_each(
                    |entry| self.root.auth.restore_entry(entry, &mut self.root.sum).map_err(corrupt_image_error),
                )
            }
            RECORDS => self.queue_record_block(RecordBlock::Inline { content, lies_at }, to_u64(block.len())),
            LOCAL_KIND if self.value_files.is_some() => {
                self.load_record_blocks()?;
                if self.gaps.has_damaged_blocks() {
                    self.gaps.add_outlines(codec::decode("the image's outlines", &content)?, Search::Open);
                }
                Ok(())
            }
            LOST => {
                self.gaps.add_outlines(codec::decode("the image's lost records", &content)?, Search::Lost);
                Ok(())
            }
            END => {
                self.end = Some(codec::decode("the image's end", &content)?);
                Ok(())
            }
            unknown => Err(corrupt_image_error(format!("block kind {unknown} is unknown to this release"))),
        }
    }

    fn load_reference(&mut self, reference: Reference) -> Result<(), Fault> {
        let files = self.value_files.as_mut().ok_or_else(|| corrupt_image_error("a reference without value files"))?;
        let bytes = reference.bytes() / REFERENCED_BYTES_DIVISOR;
        let extents = reference.extents.into_iter().map(|extent| (files.open(extent.file), extent));
        match reference.kind {
            RECORDS => {
                let block = RecordBlock::Referenced(extents.collect());
                self.queue_record_block(block, bytes)
            }
            LOCAL_KIND => {
                self.gaps
                    .add_known_remains(extents.filter_map(|(file, extent)| Remains::from_extent(extent, file.ok())));
                Ok(())
            }
            unknown => Err(corrupt_image_error(format!("a reference of kind {unknown} is unknown to this release"))),
        }
    }

    fn load_header(&mut self, header: Header) -> Result<(), Fault> {
        if header.numbers.feature_level > levels::MAX {
            return Err(Fault::Invariant(format!(
                "the image needs feature level {}, this release knows {}",
                header.numbers.feature_level,
                levels::MAX
            )));
        }
        if !header.timeline.is_valid() || header.numbers.compacted > header.numbers.revision {
            return Err(corrupt_image_error("its numbers contradict each other"));
        }
        self.header = Some(header);
        Ok(())
    }

    fn load_leases(&mut self, leases: Vec<PortableLease>) -> Result<(), Fault> {
        for PortableLease { id, ttl_ms, remaining_ms, generation, label, implicit } in leases {
            let lease = Lease { ttl_ms, remaining_ms, generation, label: label.map(Arc::new), implicit };
            self.root.sum.add(leases::lease_hash(id, &lease));
            self.root.lease_bytes += lease.quota_bytes();
            if self.root.leases.insert(id, lease).is_some() {
                return Err(corrupt_image_error("a lease twice"));
            }
        }
        Ok(())
    }

    fn load_lease_owners(&mut self, owners: Vec<(LeaseId, String)>) -> Result<(), Fault> {
        for (id, user) in owners {
            if !self.root.leases.contains(id) || self.root.leases.owner(id).is_some() {
                return Err(corrupt_image_error("an owner of no lease, or a second one"));
            }
            self.root.sum.add(leases::owner_hash(id, &user));
            let user = self.root.auth.shared_user_name(&user).unwrap_or_else(|| user.into());
            self.root.leases.set_owner(id, user);
        }
        Ok(())
    }

    fn load_attachments(&mut self, attachments: Vec<(LeaseId, Bytes)>) -> Result<(), Fault> {
        for (id, key) in attachments {
            if !self.root.leases.contains(id) {
                return Err(corrupt_image_error("a key attached to no lease"));
            }
            self.root.sum.add(leases::attachment_hash(id, &key));
            self.root.attached.insert(id, key.clone());
            self.attachments.push((key, id));
        }
        Ok(())
    }

    fn queue_record_block(&mut self, block: RecordBlock, bytes: u64) -> Result<(), Fault> {
        self.undecoded.push(block);
        self.undecoded_bytes += bytes;
        // Small records take many times their size while they are decoded, and a scratch store has little room.
        let can_wait = matches!(self.indexing, Indexing::Build) && self.undecoded_bytes < DECODED_BYTES;
        if can_wait { Ok(()) } else { self.load_record_blocks() }
    }

    /// Decodes and hashes the waiting blocks in parallel, and stores them.
    fn load_record_blocks(&mut self) -> Result<(), Fault> {
        let blocks = std::mem::take(&mut self.undecoded);
        let (bytes, give_way) = (std::mem::take(&mut self.undecoded_bytes), self.give_way);
        let room = match self.value_bytes {
            cached if cached >= self.value_bytes_max => CacheRoom::None,
            cached if cached + bytes < self.root.values.inline_room() => CacheRoom::InRecords,
            _ => CacheRoom::InSlots,
        };
        let share = blocks.len().div_ceil(DECODER_THREADS).max(1);
        let decoded: Vec<Result<Vec<DecodedBlock>, Fault>> = std::thread::scope(|scope| {
            let decode_all = |blocks: &[RecordBlock]| blocks.iter().map(|block| block.decode(room, give_way)).collect();
            let workers: Vec<_> = blocks.chunks(share).map(|blocks| scope.spawn(move || decode_all(blocks))).collect();
            let joined = workers.into_iter().map(|worker| {
                worker.join().unwrap_or_else(|_| Err(Fault::Invariant("decoding an image's block panicked".into())))
            });
            joined.collect()
        });
        let (compacted, revision) =
            self.header.as_ref().map_or((0, 0), |Header { numbers, .. }| (numbers.compacted, numbers.revision));
        for part in decoded {
            for DecodedBlock { blocks, versions, records, left_out, damaged, value_bytes } in part? {
                damaged.into_iter().for_each(|(remains, cause)| self.gaps.add_damaged_block(remains, &cause));
                self.records += records;
                self.check_record_order(&blocks)?;
                self.value_bytes += value_bytes;
                self.root.values.store.append_encoded(blocks)?;
                left_out.into_iter().for_each(|(main, sub)| self.root.values.store.note_dead(main, sub));
                self.overwrites +=
                    versions.iter().filter(|key| key.head.main > compacted && key.head.version != 1).count();
                match &self.indexing {
                    Indexing::Build => self.versions.extend(versions),
                    Indexing::ShareWith(live) => {
                        let share =
                            |own: KeyRecord| live.find_covering_entry(&own, revision).map_or(own, KeyRecord::clone);
                        self.versions.extend(versions.into_iter().map(share));
                    }
                    Indexing::Skip => {}
                }
            }
        }
        if self.overwrites >= OVERWRITES_MIN.max(self.versions.len() / OVERWRITES_SHARE) {
            self.merge_versions()?;
        }
        Ok(())
    }

    /// Sorts `versions` by key, and merges the entries of each key into one.
    fn merge_versions(&mut self) -> Result<(), Fault> {
        // The sort is stable, and fast because the input consists of sorted runs.
        self.versions.sort_by(|a, b| a.key().cmp(b.key()));
        self.overwrites = 0;
        let (mut merged, mut count, give_way) = (Ok(()), 0_usize, self.give_way);
        self.versions.dedup_by(|newer, older| {
            count += 1;
            if count.is_multiple_of(KEYS_PER_YIELD) {
                give_way();
            }
            if newer.key() != older.key() {
                return false;
            }
            // An entry from `Indexing::ShareWith` has the key's later versions in the image already.
            if newer.is_shared() {
                if older.head.main >= newer.head.main {
                    return true;
                }
                // The later state has trimmed versions that this one still needs.
                *newer =
                    newer.with_history(newer.history().without_oldest(newer.history().count_upto(older.head.main)));
            }
            match join_histories(older, newer) {
                Some(history) => *older = newer.with_history(history),
                None => merged = Err(corrupt_image_error(WRITTEN_TWICE)),
            }
            true
        });
        merged
    }

    fn check_record_order(&mut self, blocks: &[EncodedBlock]) -> Result<(), Fault> {
        for (first, last) in blocks.iter().filter_map(EncodedBlock::span) {
            if first <= self.last {
                return Err(corrupt_image_error("records out of order"));
            }
            self.last = last;
        }
        Ok(())
    }

    fn finish(mut self) -> Result<Root, Fault> {
        self.load_record_blocks()?;
        let (Some(header), Some(end)) = (self.header.take(), self.end.take()) else {
            return Err(corrupt_image_error("its end is missing"));
        };
        if matches!(self.indexing, Indexing::Skip) {
            return Ok(Root { numbers: header.numbers, ..self.root });
        }
        let records = self.records + self.gaps.count_versions();
        self.last = self.last.max(self.gaps.last_place().unwrap_or_default());
        let index = self.build_index()?;
        let mut root = self.root;
        root.index = index;
        root.timeline = header.timeline;
        root.idempotency.restore_sequence(header.idempotency_next);
        root.lease_starts = header.lease_starts;
        let live_bytes = root.numbers.live_bytes;
        root.numbers = header.numbers;
        root.applied = header.applied;
        root.membership = header.membership;
        root.trimmed_revision = header.numbers.compacted;
        let found = End {
            leases: to_u64(root.leases.len()),
            attachments: to_u64(root.attached.len()),
            idempotency: to_u64(root.idempotency.len()),
            records,
            state_hash: root.state_hash(),
        };
        if found != end || live_bytes != root.numbers.live_bytes || self.last.0 > root.numbers.revision {
            return Err(corrupt_image_error(format!("it promises {end:?} and holds {found:?}")));
        }
        Ok(root)
    }

    /// Builds the index by grouping the versions into keys with histories.
    fn build_index(&mut self) -> Result<Index, Fault> {
        self.merge_versions()?;
        let mut keys = std::mem::take(&mut self.versions);
        std::mem::take(&mut self.gaps).fill_in(&mut keys, &self.root.values.store, &self.indexing)?;
        self.attachments.sort();
        let mut attachments = std::mem::take(&mut self.attachments).into_iter().peekable();
        for (count, newest) in keys.iter_mut().enumerate() {
            let lease = attachments.next_if(|(key, _)| *key == newest.key()).map_or(0, |(_, id)| id);
            if lease != 0 && !newest.head.is_live() {
                return Err(corrupt_image_error("a deleted key is attached to a lease"));
            }
            if newest.lease() != lease {
                *newest = newest.with_lease(lease);
            }
            self.account_for_key(newest);
            if count.is_multiple_of(KEYS_PER_YIELD) {
                (self.give_way)();
            }
        }
        if attachments.next().is_some() {
            return Err(corrupt_image_error("a lease is attached to a key that does not exist, or a key to two"));
        }
        Ok(Index::from_sorted(keys))
    }

    fn account_for_key(&mut self, key: &KeyRecord) {
        self.root.values.start_tracking(key);
        if key.head.is_live() {
            self.root.sum.add(hash::join_halves(key.head.hash));
            let value = usize::try_from(key.head.value_size).unwrap_or(usize::MAX);
            self.root.numbers.live_bytes += logical_bytes(key.key().len(), value, key.content_type().as_deref());
        }
    }
}

/// Returns all versions of `older`, followed by the older versions of `newer`. Returns `None` if the two overlap.
fn join_histories(older: &KeyRecord, newer: &KeyRecord) -> Option<History> {
    let later = (0..newer.history().len()).map(|at| newer.history().get(at));
    let first_main = later.clone().next().map_or(newer.head.main, |place| place.main);
    let joined = later.fold(older.history().with_appended(older.head.place()), |all, place| all.with_appended(place));
    (older.head.main < first_main).then_some(joined)
}
