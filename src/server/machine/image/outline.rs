//! Outlines: what the index knows of a key's versions, for an image whose records may not be readable.
//!
//! An image has two tables of them. One covers the records that are lost. The other covers those in value files, and is
//! read only if one of those is damaged. Invariant: no version is in both. This module must not know where copies are.

use super::write_table;
use crate::state::hash;
use crate::state::index::{self, Caching, Details, Direction, Head, KeyRecord};
use crate::state::root::Root;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use tenure_model::{Fault, KeyRange, Revision};
use tenure_storage::blocks::MissingRecord;
use tenure_storage::record::Place;

/// A key with more versions takes several outlines.
const VERSIONS_MAX: usize = 4096;
const VERSION_BYTES: usize = 8;
/// How many keys are examined between two calls of `go_on`.
pub(super) const KEYS_PER_YIELD: usize = 1024;

pub(super) type LostRecords = BTreeMap<Place, MissingRecord>;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Outline {
    pub(super) key: Bytes,
    /// The newest version, if the table covers it.
    pub(super) head: Option<PortableHead>,
    /// The positions of older versions, and whether each is a delete.
    pub(super) older: Vec<(Place, bool)>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct PortableHead {
    pub(super) place: Place,
    create: Revision,
    version: i64,
    content_type: Option<String>,
    hash: u128,
    value_size: u32,
    /// The value of a lost record, if the cache still had it.
    pub(super) value: Option<Bytes>,
}

impl PortableHead {
    fn new(key: &KeyRecord, value: Option<Bytes>) -> Self {
        let Head { main, sub, create, version, value_size, hash } = key.head;
        let (content_type, hash) = (key.content_type().as_deref().map(str::to_owned), hash::join_halves(hash));
        Self { place: (main, sub), create, version, content_type, hash, value_size, value }
    }

    /// The lease is left at 0, because the image has a table of attachments.
    pub(super) fn into_record(self, key: &[u8]) -> KeyRecord {
        let Self { place: (main, sub), create, version, value_size, .. } = self;
        let head = Head { main, create, version, hash: hash::split_into_halves(self.hash), value_size, sub };
        let details = Details { content_type: self.content_type.map(Into::into), ..Details::default() };
        KeyRecord::new(key, head, details, Caching::Later)
    }
}

impl Outline {
    fn estimate_bytes(&self) -> usize {
        let value = self.head.as_ref().and_then(|head| head.value.as_ref());
        self.key.len() + self.older.len() * VERSION_BYTES + value.map_or(0, Bytes::len)
    }
}

/// Whether one of these spans, which are in order, contains `place`.
pub(crate) fn is_within(spans: &[RangeInclusive<Place>], place: Place) -> bool {
    spans.get(spans.partition_point(|span| *span.end() < place)).is_some_and(|span| span.contains(&place))
}

fn outline_key(root: &Root, key: &KeyRecord, lost: &LostRecords, is_covered: impl Fn(Place) -> bool) -> Vec<Outline> {
    let is_wanted = |at: &index::VersionRef| {
        is_covered((at.main, at.sub)) && key.is_version_retained(at.main, at.sub, root.numbers.compacted)
    };
    let find_value = || lost.get(&(key.head.main, key.head.sub))?.value.clone();
    let mut head = is_wanted(&key.head.place()).then(|| PortableHead::new(key, find_value()));
    let older: Vec<_> = key.versions().skip(1).filter(is_wanted).map(|at| ((at.main, at.sub), at.tombstone)).collect();
    let chunks = older.chunks(VERSIONS_MAX).chain((older.is_empty() && head.is_some()).then_some(&[][..]));
    chunks.map(|older| Outline { key: key.copy_key(), head: head.take(), older: older.to_vec() }).collect()
}

/// Emits the outlines of the records in `spans` that are not lost.
pub(super) fn write_referenced(
    kind: u8,
    root: &Root,
    (spans, lost): (&[RangeInclusive<Place>], &LostRecords),
    go_on: &dyn Fn() -> Result<(), Fault>,
    emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let Some(first) = spans.first() else { return Ok(()) };
    let is_covered = |place| is_within(spans, place) && !lost.contains_key(&place);
    let mut went_on = Ok(());
    let keys = root.index.iter(&KeyRange::all(), Direction::Forward, first.start().0 - 1).enumerate();
    let keys = keys.take_while(|(count, _)| {
        if count.is_multiple_of(KEYS_PER_YIELD) {
            went_on = go_on();
        }
        went_on.is_ok()
    });
    write_table(
        kind,
        keys.flat_map(|(_, key)| outline_key(root, key, lost, is_covered)),
        Outline::estimate_bytes,
        emit,
    )?;
    went_on
}

pub(super) fn write_lost(
    kind: u8,
    root: &Root,
    lost: &LostRecords,
    emit: &mut dyn FnMut(&[u8]) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let keys: BTreeSet<&Bytes> = lost.values().map(|missing| &missing.key).collect();
    let keys = keys.into_iter().filter_map(|key| root.index.get(key));
    let outlines = keys.flat_map(|key| outline_key(root, key, lost, |place| lost.contains_key(&place)));
    write_table(kind, outlines, Outline::estimate_bytes, emit).map(drop)
}
