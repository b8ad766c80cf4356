//! Lets a large store read its blocks from the snapshot that it has just written, so that the engines can drop them.
//!
//! A snapshot leaves out compacted records, so its blocks do not match the store's one to one. They are swapped in
//! spans: runs of adjacent blocks. The swap waits until no reader needs the compacted records. Meanwhile the snapshot's
//! blocks are called an offer, and no trim may change the blocks that they will replace.
//!
//! Invariant: an offer can be dropped at any step, because each span is in the map either as it was or as it was
//! copied. This module must not know the snapshot's format.

use super::read::find_block_from;
use super::state::{CopiedHistory, CopiedSpan, History, HistoryHandle, Offer, SnapshotEngine};
use super::{BlockStore, Shared, engine_key, parse_engine_key};
use crate::engine::{Engine, EngineBatch};
use crate::record::Place;
use bytes::Bytes;
use std::ops::RangeInclusive;
use std::sync::Arc;
use tenure_model::{Fault, Revision};

impl Engine for SnapshotEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.file.get(&engine_key(parse_engine_key(key)? - self.first_id))
    }

    fn commit(&self, batch: EngineBatch) -> Result<(), Fault> {
        self.file.commit(batch)
    }

    fn disk_bytes(&self) -> Result<u64, Fault> {
        self.file.disk_bytes()
    }
}

impl History {
    /// Takes a span of the offer, if every reader can do without what the copy lacks.
    fn take_offered_span(&mut self, trimmable_upto: Revision) -> Option<(CopiedSpan, SnapshotEngine)> {
        // A record that was put back meanwhile is not in the copy.
        self.offer.take_if(|offer| offer.copy.gap_changes != self.gaps.changes || offer.copy.spans.is_empty());
        let Offer { copy, engine } = self.offer.as_mut()?;
        // A pin of a later revision was taken later, so its holder needs no record that was compacted before the copy.
        let has_earlier_pin = self.pins.range(..=copy.revision).next().is_some();
        if copy.compacted > trimmable_upto || has_earlier_pin {
            return None;
        }
        Some((copy.spans.pop()?, engine.clone()))
    }

    /// Whether no block, and not the tail, crosses a boundary of `places`. The last span often ends in the tail, or in
    /// a block that has grown since.
    fn is_block_aligned(&self, places: &RangeInclusive<Place>) -> bool {
        let (start, end) = (*places.start(), *places.end());
        find_block_from(self, start).is_none_or(|(first, _)| first >= start)
            && self.blocks.range(..=end).next_back().is_none_or(|(_, info)| info.last <= end)
            && self.tail.first().is_none_or(|record| record.place() > end)
    }
}

impl HistoryHandle<'_> {
    /// The new blocks count as wholly live, although records may have died since the copy. Looking for those would cost
    /// as much as the snapshot, and free nothing before the next one.
    fn replace_span(&mut self, span: CopiedSpan, engine: &SnapshotEngine) {
        let replaced: Vec<Place> = self.history.blocks.range(span.places).map(|(first, _)| *first).collect();
        replaced.into_iter().for_each(|first| self.remove_block(first));
        for block in span.blocks {
            // The engine is retired whenever it has no block, and the offer of another history may bring it back.
            if self.engines.generations.find(engine.number).is_none() {
                self.engines.generations.add_read_only_engine(engine.number, Arc::new(engine.clone()));
            }
            self.insert_snapshot_block(&block, engine.number, engine.first_id);
        }
    }
}

impl Shared {
    fn register_snapshot(&self, file: Arc<dyn Engine>) -> Result<SnapshotEngine, Fault> {
        let file_bytes = file.disk_bytes()?;
        let engines = &mut self.state.lock().engines;
        Ok(SnapshotEngine {
            file,
            number: engines.allocate_engine_number(),
            first_id: engines.allocate_block_ids(file_bytes),
        })
    }
}

impl BlockStore {
    /// Whether the store is large enough to read from its snapshots. A small one saves little space that way, and is
    /// safer with one more copy.
    pub fn wants_snapshot_blocks(&self) -> bool {
        let engines = &self.shared.state.lock().engines;
        let bytes = engines.content_bytes().saturating_sub(engines.generations.value_file_content_bytes());
        self.shared.options.rotation.as_ref().is_some_and(|rotation| bytes >= rotation.full_bytes_min)
    }

    /// Offers the blocks in `file` to the stores that they were copied from, if those share this store's engines. The
    /// key of a block in `file` is its offset.
    pub fn offer_snapshot_blocks(
        &self,
        file: Arc<dyn Engine>,
        copies: Vec<(Arc<Self>, CopiedHistory)>,
    ) -> Result<(), Fault> {
        let engine = self.shared.register_snapshot(file)?;
        for (store, copy) in copies.into_iter().filter(|(store, _)| Arc::ptr_eq(&store.shared, &self.shared)) {
            let mut state = self.shared.state.lock();
            state.open_history(store.number)?.history.offer = Some(Offer { copy, engine: engine.clone() });
        }
        Ok(())
    }

    /// Replaces this history's blocks by the offered ones, unless a reader may still need what they lack. No reader
    /// needs the records that a compaction at `trimmable_upto` has released, except for the holders of pins.
    pub fn adopt_offered_blocks(&self, trimmable_upto: Revision) -> Result<(), Fault> {
        let _one = self.trim_lock.lock();
        loop {
            let mut state = self.shared.state.lock();
            let mut opened = state.open_history(self.number)?;
            let Some((span, engine)) = opened.history.take_offered_span(trimmable_upto) else { return Ok(()) };
            if opened.history.is_block_aligned(&span.places) {
                opened.replace_span(span, &engine);
            }
            if !opened.engines.retired.is_empty() {
                self.shared.work_available.notify_one();
            }
        }
    }
}
