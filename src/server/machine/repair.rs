//! Says which of a store's records are missing because of damage, and puts copies of them back.
//!
//! Invariants: nothing here changes logical state. A copy is accepted only if it matches the hash that the index keeps
//! of a newest version, or comes from a store with the same history. It must not know where other stores are.

use crate::image::outline::is_within;
use crate::image::salvage::{Origin, SalvagedImage};
use crate::read::Reader;
use crate::state::hash;
use crate::state::index::{Direction, Index, KeyRecord};
use crate::state::root::Root;
use crate::state::scalars::Numbers;
use bytes::Bytes;
use imbl::OrdMap;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;
use tenure_model::log::{Batch, Command, Op, Proposal};
use tenure_model::{Fault, KeyRange, LeaseChoice, NamespaceId, PutOp, Revision, Stamp};
use tenure_storage::blocks::{BlockStore, MissingRecord, Salvage, Search};
use tenure_storage::mutant::PlantedBug;
use tenure_storage::record::{Block, Place, Record, RecordKind, encode_block};

/// One answer has at least one copy, and no more once it is this large.
const COPIES_BYTES_MAX: usize = 1 << 20;

/// One state of one store. It keeps that state's history from being trimmed.
#[derive(Debug, Clone)]
pub struct Repair {
    root: Arc<Root>,
    /// All stores of its group, whose index entries a scratch store can share.
    pub(super) group: Arc<OrdMap<NamespaceId, Reader>>,
}

/// What a store has of the records that it was asked for. Members send it to each other.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Copies {
    revision: Revision,
    compacted: Revision,
    /// How many of the positions this answers, from the first on.
    pub answered: usize,
    /// The copies, as a block.
    block: Option<Bytes>,
    /// The positions that this store has no copy of, and will not get from its own files. A record from an uncommitted
    /// entry does not count as a copy here, because the asker may reject it.
    pub lacking: Vec<Place>,
}

impl Copies {
    /// Returns the answer of a member that has no such store.
    pub fn without_store(places: &[Place], is_final: bool) -> Self {
        Self { answered: places.len(), lacking: if is_final { places.to_vec() } else { Vec::new() }, ..Self::default() }
    }

    /// Answers with records from log entries that may never be committed. `records` must be sorted by position. The
    /// asker takes a record only if it matches a hash in its index.
    pub fn from_uncommitted(places: &[Place], records: &[Arc<Record>]) -> Result<Self, Fault> {
        let (mut lacking, mut found, mut bytes) = (Vec::new(), Vec::new(), 0);
        for &place in places {
            if bytes >= COPIES_BYTES_MAX {
                break;
            }
            lacking.push(place);
            if let Ok(at) = records.binary_search_by_key(&place, |record| record.place()) {
                bytes += records[at].approximate_size();
                found.push(Arc::clone(&records[at]));
            }
        }
        let block = (!found.is_empty()).then(|| encode_block(&found)).transpose()?;
        // These numbers make `accept_copies` reject each record that no hash confirms.
        Ok(Self { revision: 0, compacted: Revision::MAX, answered: lacking.len(), block, lacking })
    }
}

/// The readable versions of a store whose records are missing.
#[derive(Debug, Default)]
pub struct Losses {
    /// The versions that may yet be found, and the damaged blocks that have not been examined.
    pub unsettled: u64,
    pub lost_versions: u64,
    /// The keys whose current value is lost, and the revision of that value.
    pub lost_keys: Vec<(Bytes, Revision)>,
}

/// Returns the puts in all branches of a transaction.
fn list_puts(command: &Command) -> Vec<&PutOp> {
    let mut txns = match command {
        Command::Txn(txn) => vec![txn],
        _ => Vec::new(),
    };
    let mut puts = Vec::new();
    while let Some(txn) = txns.pop() {
        for op in txn.success.iter().chain(&txn.failure) {
            match op {
                Op::Put(put) => puts.push(put),
                Op::Txn(nested) => txns.push(nested),
                _ => {}
            }
        }
    }
    puts
}

impl Reader {
    pub fn begin_repair(&self) -> Repair {
        Repair { root: self.published.newest(), group: Arc::default() }
    }
}

impl Repair {
    fn store(&self) -> &BlockStore {
        &self.root.values.store
    }

    pub fn revision(&self) -> Revision {
        self.root.numbers.revision
    }

    /// Returns the puts after `revision`, oldest first. It leaves out records that are missing because of damage.
    pub fn list_puts_after(&self, mut revision: Revision) -> Result<Vec<Arc<Record>>, Fault> {
        let mut puts = Vec::new();
        loop {
            let records = self.store().walk_present(revision + 1, usize::MAX)?;
            let Some(last) = records.last() else { return Ok(puts) };
            revision = last.main;
            puts.extend(records.into_iter().filter(|record| record.kind == RecordKind::Put).map(Arc::new));
        }
    }

    pub(super) fn find_live_index(&self, namespace: NamespaceId) -> Index {
        self.group.get(&namespace).map(|reader| reader.published.newest().index.clone()).unwrap_or_default()
    }

    /// Whether this store has a record, or may get it from a later write.
    pub fn can_ever_have(&self, (main, sub): Place) -> bool {
        main > self.root.numbers.revision || !matches!(self.store().get(main, sub), Ok(None))
    }

    pub(crate) fn is_needed(&self) -> bool {
        self.store().count_damaged_blocks() > 0 || self.store().has_missing(0..=Revision::MAX)
    }

    /// Returns the missing records whose search has not got as far as `search`, or all of them.
    pub fn list_wanted(&self, before: Option<Search>) -> Vec<Place> {
        let missing = self.root.list_missing_records().into_iter();
        missing.filter(|(_, missing)| before.is_none_or(|before| missing.search < before)).map(|(at, _)| at).collect()
    }

    pub fn advance_search(&self, places: &[Place], search: Search) {
        self.store().advance_search(places, search);
    }

    /// Keeps those of the ordered positions whose damaged block is in a value file. What is left of such a block
    /// outlasts a restart.
    pub fn retain_in_value_files(&self, places: &mut Vec<Place>) {
        let mut kept = BTreeSet::<Place>::new();
        for remains in self.store().list_remains().iter().filter(|remains| remains.extent().is_some()) {
            let rest = &places[places.partition_point(|place| place < remains.span.start())..];
            kept.extend(rest.iter().take_while(|place| remains.span.contains(place)));
        }
        places.retain(|place| kept.contains(place));
    }

    pub fn count_losses(&self) -> Losses {
        let mut losses = Losses { unsettled: self.store().count_damaged_blocks() as u64, ..Losses::default() };
        for (place, missing) in self.root.list_missing_records() {
            if missing.search != Search::Lost {
                losses.unsettled += 1;
                continue;
            }
            losses.lost_versions += 1;
            if missing.value.is_none() && self.find_live_key(&missing.key, place).is_some() {
                losses.lost_keys.push((missing.key, place.0));
            }
        }
        losses
    }

    /// Returns the key, if its current value is the version at `place`.
    fn find_live_key(&self, key: &[u8], place: Place) -> Option<&KeyRecord> {
        self.root.index.get(key).filter(|key| key.head.is_live() && (key.head.main, key.head.sub) == place)
    }

    /// Repeats `salvage`, which takes a limited number of records, until it finds no more damaged blocks to take.
    pub fn salvage_all(&self) -> Result<(), Fault> {
        loop {
            let before = self.store().count_damaged_blocks();
            self.salvage()?;
            if !(1..before).contains(&self.store().count_damaged_blocks()) {
                return Ok(());
            }
        }
    }

    /// Replaces the blocks that were found damaged by missing records, and saves what it can from them.
    pub fn salvage(&self) -> Result<(), Fault> {
        let Numbers { revision, compacted, .. } = self.root.numbers;
        self.store().take_out_damaged_blocks((compacted, revision), |spans| self.describe_records(spans))?;
        for remains in self.store().list_remains() {
            let records = match remains.salvage() {
                Salvage::Intact(block) => block.records_from(block.first_place())?,
                Salvage::Guessed(guesses) => {
                    let missing = self.store().list_missing(remains.span.start().0..=remains.span.end().0);
                    missing.iter().filter_map(|(at, missing)| self.confirm_guess(*at, missing, &guesses)).collect()
                }
            };
            self.store().fill_gaps(records)?;
        }
        Ok(())
    }

    fn describe_records(&self, spans: &[RangeInclusive<Place>]) -> BTreeMap<Place, MissingRecord> {
        let mut records = BTreeMap::new();
        let (Some(first), Some(last)) = (spans.first(), spans.last()) else { return records };
        for key in self.root.index.iter(&KeyRange::all(), Direction::Forward, first.start().0 - 1) {
            let versions = key.versions_upto(last.end().0).take_while(|at| at.main >= first.start().0);
            for at in versions.filter(|at| is_within(spans, (at.main, at.sub))) {
                let value = if at == key.head.place() { key.find_cached_value() } else { None };
                records.insert((at.main, at.sub), MissingRecord { key: key.copy_key(), search: Search::Open, value });
            }
        }
        records
    }

    /// Builds a key's current record from what the index knows and what a damaged block seems to say.
    fn confirm_guess(&self, (main, sub): Place, missing: &MissingRecord, guesses: &[Record]) -> Option<Arc<Record>> {
        let indexed = self.find_live_key(&missing.key, (main, sub))?;
        let (key, head) = (&missing.key, indexed.head);
        let complete = |guess: &Record| Record {
            main,
            sub,
            kind: RecordKind::Put,
            create_revision: head.create,
            version: head.version,
            lease: guess.lease,
            content_type: indexed.content_type().clone(),
            key: key.clone(),
            value: missing.value.clone().unwrap_or_else(|| guess.value.clone()),
            stamp: guess.stamp.clone(),
        };
        let is_right = |record: &Record| {
            hash::hash_record(record) == hash::join_halves(head.hash)
                || PlantedBug::RepairTrustsDamagedBlock.is_active()
        };
        let similar = guesses.iter().filter(|guess| guess.place() == (main, sub) || guess.key == *key);
        similar.map(complete).find(is_right).map(Arc::new)
    }

    /// Answers for some of `places`, which must be in order. `is_final` says that this store will not reach later
    /// revisions by itself.
    pub fn find_copies(&self, places: &[Place], is_final: bool) -> Result<Copies, Fault> {
        let Numbers { revision, compacted, .. } = self.root.numbers;
        let (mut copies, mut records, mut bytes) = (Copies { revision, compacted, ..Copies::default() }, Vec::new(), 0);
        for &(main, sub) in places {
            if bytes >= COPIES_BYTES_MAX {
                break;
            }
            copies.answered += 1;
            match self.store().get(main, sub) {
                Ok(Some(record)) => {
                    bytes += record.approximate_size();
                    records.push(record);
                }
                Ok(None) => copies.lacking.extend((main > revision && is_final).then_some((main, sub))),
                Err(fault) if fault.is_value_damaged() => {
                    let missing = self.store().find_missing((main, sub));
                    copies
                        .lacking
                        .extend(missing.filter(|missing| missing.search != Search::Open).map(|_| (main, sub)));
                }
                Err(fault) => return Err(fault),
            }
        }
        copies.block = (!records.is_empty()).then(|| encode_block(&records)).transpose()?;
        Ok(copies)
    }

    pub fn accept_copies(&self, copies: &Copies) -> Result<(), Fault> {
        let Some(block) = copies.block.clone().map(Block::open).transpose()? else { return Ok(()) };
        let has_same_history = self.has_same_history(copies.compacted, copies.revision);
        self.accept_records(block.records_from(block.first_place())?, has_same_history)
    }

    /// Puts back the records that the intact blocks of a snapshot have. This is the store of `namespace`.
    pub fn accept_salvaged(&self, namespace: NamespaceId, image: &SalvagedImage) -> Result<(), Fault> {
        let wanted = BTreeSet::from_iter(self.list_wanted(None));
        for found in image.blocks().filter(|found| wanted.range(found.span.clone()).next().is_some()) {
            let has_same_history = match found.certain_origin() {
                Some(origin) if origin.namespace != namespace => continue,
                Some(Origin { compacted, revision, .. }) => self.has_same_history(compacted, revision),
                None => false,
            };
            self.accept_records(image.read_records(found)?, has_same_history)?;
        }
        Ok(())
    }

    /// Puts back the missing current values that this batch wrote with plain puts. It needs no state to apply the batch
    /// to, because the index has the rest of each record, and its hash. This is the store of `namespace`.
    pub fn accept_logged_puts(&self, namespace: NamespaceId, batch: &Batch) -> Result<(), Fault> {
        let mut records = BTreeMap::new();
        for Proposal { caller, command, .. } in batch.proposals.iter().filter(|at| at.namespace == namespace) {
            for put in list_puts(command) {
                let Some(indexed) = self.root.index.get(&put.key) else { continue };
                let (key, head) = (&put.key, indexed.head);
                if self.store().find_missing((head.main, head.sub)).is_none() {
                    continue;
                }
                let lease = match put.lease {
                    LeaseChoice::Attach(id) | LeaseChoice::Implicit { id, .. } => id,
                    LeaseChoice::Detach => 0,
                    LeaseChoice::Keep | LeaseChoice::KeepOfExisting => indexed.lease(),
                };
                // A write has an author only while authentication is on.
                let guesses = [None, caller.name().map(Arc::from)].map(|author| Record {
                    main: head.main,
                    sub: head.sub,
                    kind: RecordKind::Put,
                    create_revision: head.create,
                    version: head.version,
                    lease,
                    content_type: indexed.content_type().clone(),
                    key: key.clone(),
                    value: put.value.clone(),
                    stamp: Stamp { at_ms: batch.proposed_at_ms, author },
                });
                let right = guesses.into_iter().find(|guess| hash::hash_record(guess) == hash::join_halves(head.hash));
                records.extend(right.map(|record| (record.place(), Arc::new(record.deep_copy()))));
            }
        }
        self.store().fill_gaps(records.into_values().collect())
    }

    /// A restore puts other records at old positions. It also compacts past every revision from before it.
    fn has_same_history(&self, compacted: Revision, revision: Revision) -> bool {
        compacted <= self.root.numbers.revision && self.root.numbers.compacted <= revision
    }

    fn accept_records(&self, mut records: Vec<Arc<Record>>, has_same_history: bool) -> Result<(), Fault> {
        records.retain(|record| match self.find_live_key(&record.key, record.place()) {
            Some(key) => hash::hash_record(record) == hash::join_halves(key.head.hash),
            None => {
                has_same_history
                    && self.root.index.get(&record.key).is_some_and(|key| key.has_version(record.main, record.sub))
            }
        });
        self.store().fill_gaps(records)
    }
}
