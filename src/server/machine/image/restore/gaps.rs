//! Indexes the versions whose records an image cannot supply, from their outlines.
//!
//! Invariant: the index and the state hash come out as if every record had been read. This module must not know how a
//! record is repaired.

use super::{Indexing, WRITTEN_TWICE, corrupt_image_error};
use crate::image::outline::{Outline, is_within};
use crate::state::index::{self, History, KeyRecord};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use tenure_model::Fault;
use tenure_storage::blocks::{BlockStore, MissingRecord, Remains, Search};
use tenure_storage::record::Place;

#[derive(Default)]
pub(super) struct ImageGaps {
    /// The spans of the blocks that this load found damaged, in order.
    damaged: Vec<RangeInclusive<Place>>,
    /// Those blocks, and the ones that were damaged already when the image was written.
    remains: Vec<Remains>,
    missing: BTreeMap<Place, MissingRecord>,
    keys: BTreeMap<Bytes, MissingVersions>,
}

#[derive(Default)]
struct MissingVersions {
    /// The newest version, without a history.
    head: Option<KeyRecord>,
    older: Vec<index::VersionRef>,
}

impl ImageGaps {
    pub(super) fn add_damaged_block(&mut self, remains: Remains, cause: &Fault) {
        if self.damaged.is_empty() {
            tracing::error!(fault = %cause, "found damaged data on this member's disk");
        }
        self.damaged.push(remains.span.clone());
        self.remains.push(remains);
    }

    pub(super) fn add_known_remains(&mut self, remains: impl Iterator<Item = Remains>) {
        self.remains.extend(remains);
    }

    pub(super) fn has_damaged_blocks(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// Takes all versions that are `Lost`, and otherwise only those in damaged blocks.
    pub(super) fn add_outlines(&mut self, outlines: Vec<Outline>, search: Search) {
        for Outline { key, head, older } in outlines {
            let is_missing = |place| search == Search::Lost || is_within(&self.damaged, place);
            let to_missing = |value| MissingRecord { key: key.clone(), search, value };
            if let Some(mut head) = head.filter(|head| is_missing(head.place)) {
                self.missing.insert(head.place, to_missing(head.value.take()));
                self.keys.entry(key.clone()).or_default().head = Some(head.into_record(&key));
            }
            for ((main, sub), tombstone) in older.into_iter().filter(|(place, _)| is_missing(*place)) {
                self.missing.insert((main, sub), to_missing(None));
                self.keys.entry(key.clone()).or_default().older.push(index::VersionRef { main, sub, tombstone });
            }
        }
    }

    pub(super) fn count_versions(&self) -> u64 {
        self.missing.len() as u64
    }

    pub(super) fn last_place(&self) -> Option<Place> {
        self.missing.keys().next_back().copied()
    }

    /// Returns the keys whose newest version is missing, without their histories.
    pub(super) fn into_heads(self) -> impl Iterator<Item = KeyRecord> {
        self.keys.into_values().filter_map(|missing| missing.head)
    }

    /// Adds the missing versions to `keys`, which are sorted, and tells the store about them.
    pub(super) fn fill_in(
        self,
        keys: &mut Vec<KeyRecord>,
        store: &BlockStore,
        indexing: &Indexing,
    ) -> Result<(), Fault> {
        let loaded_count = keys.len();
        for (key, MissingVersions { mut head, older: mut places }) in self.keys {
            let at = keys[..loaded_count].binary_search_by(|loaded| loaded.key().cmp(&key)).ok();
            let loaded = at.map(|at| &keys[at]);
            if let (Some(loaded), Indexing::ShareWith(_)) = (loaded, indexing) {
                // A shared entry also knows the versions that could not be read.
                places.retain(|place| !loaded.has_version(place.main, place.sub));
                head = head.filter(|newest| !loaded.has_version(newest.head.main, newest.head.sub));
            }
            places.extend(loaded.into_iter().flat_map(KeyRecord::versions).skip(usize::from(head.is_none())));
            places.sort_by_key(|place| place.main);
            let newest = head.as_ref().or(loaded).filter(|_| !key.is_empty());
            let newest = newest.ok_or_else(|| corrupt_image_error("an outline of no key"))?;
            if !places.iter().map(|place| place.main).chain([newest.head.main]).is_sorted_by(|a, b| a < b) {
                return Err(corrupt_image_error(WRITTEN_TWICE));
            }
            // An outline does not say which lease the record was written with, so that counts as changed.
            let whole = newest.with_history(History::from_versions(places.into_iter())).with_lease(newest.lease());
            match at {
                Some(at) => keys[at] = whole,
                None => keys.push(whole),
            }
        }
        if keys.len() > loaded_count {
            keys.sort_by(|a, b| a.key().cmp(b.key()));
        }
        store.add_gaps(self.missing, self.remains, self.damaged.len() as u64);
        Ok(())
    }
}
