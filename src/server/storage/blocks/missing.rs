//! What a history remembers of its missing records, and of the damaged blocks that held them. `gaps` keeps that up to
//! date. This module must not know the block map.

use super::engine_key;
use crate::engine::Engine;
use crate::record::{Block, Place, Record, guess_records};
use crate::value_files::{Extent, ValueFile};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;
use tenure_model::{Fault, Revision};

/// How far the search for a missing record has got.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Search {
    Open,
    /// This member's files have no copy.
    NotHere,
    /// No member has a copy.
    Lost,
}

#[derive(Debug, Clone)]
pub struct MissingRecord {
    pub key: Bytes,
    pub search: Search,
    /// The value, if it was still cached. The record cannot be rebuilt from it, because its time and author are gone.
    pub value: Option<Bytes>,
}

/// A damaged block that has left the map.
#[derive(Debug, Clone)]
pub struct Remains {
    pub span: RangeInclusive<Place>,
    pub(super) source: RemainsSource,
}

#[derive(Debug, Clone)]
pub(super) enum RemainsSource {
    /// `file` is `None` if it could not be opened.
    ValueFile {
        extent: Extent,
        file: Option<Arc<ValueFile>>,
    },
    Engine {
        engine: Arc<dyn Engine>,
        id: u64,
    },
}

/// What could be read from a damaged block.
pub enum Salvage {
    Intact(Block),
    /// Any field of these records may be wrong.
    Guessed(Vec<Record>),
}

#[derive(Debug, Default)]
pub(super) struct Gaps {
    pub(super) missing: BTreeMap<Place, MissingRecord>,
    pub(super) remains: Vec<Remains>,
    /// Increases whenever records go missing, come back or are rewritten. A scan that overlaps that may be incomplete.
    pub(super) changes: u64,
    /// Records that were compacted when their block was given up do not count as missing. A reader of an older state may
    /// still expect them below this revision.
    pub(super) complete_from: Revision,
}

impl MissingRecord {
    pub(super) fn to_fault(&self, (main, _): Place) -> Fault {
        match self.search {
            Search::Lost => Fault::lost_version(&self.key, main),
            Search::Open | Search::NotHere => Fault::damaged_value(format!("revision {main} is being repaired")),
        }
    }
}

impl Remains {
    /// Returns `None` for an extent that does not say which records it has.
    pub fn from_extent(extent: Extent, file: Option<Arc<ValueFile>>) -> Option<Self> {
        let (first, last) = extent.span?;
        Some(Self { span: first..=last, source: RemainsSource::ValueFile { extent, file } })
    }

    /// Returns the block's place in a value file. Only such remains outlast a restart.
    pub fn extent(&self) -> Option<&Extent> {
        if let RemainsSource::ValueFile { extent, .. } = &self.source { Some(extent) } else { None }
    }

    pub fn salvage(&self) -> Salvage {
        let (block, bytes) = match &self.source {
            RemainsSource::ValueFile { file: None, .. } => (None, None),
            RemainsSource::ValueFile { extent, file: Some(file) } => match file.read_extent(extent) {
                Ok(mut blocks) => (blocks.pop().map(|stored| stored.block), None),
                Err(_) => (None, file.read_remains(extent).ok()),
            },
            RemainsSource::Engine { engine, id } => {
                let bytes = engine.get(&engine_key(*id)).ok().flatten();
                (bytes.clone().and_then(|bytes| Block::open(bytes).ok()), bytes)
            }
        };
        match block.filter(|block| block.first_place() == *self.span.start()) {
            Some(block) => Salvage::Intact(block),
            None => Salvage::Guessed(bytes.map(guess_records).unwrap_or_default()),
        }
    }
}

impl Gaps {
    pub(super) fn require_present(&self, place: Place) -> Result<(), Fault> {
        self.missing.get(&place).map_or(Ok(()), |missing| Err(missing.to_fault(place)))
    }

    pub(super) fn drop_unneeded_remains(&mut self) {
        let Self { missing, remains, .. } = self;
        remains.retain(|remains| missing.range(remains.span.clone()).next().is_some());
    }
}
