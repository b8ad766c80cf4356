//! The sequence of engines under the block store. When an engine is full, an empty one takes over the writes. The full
//! one is never written again, and is eventually deleted as a whole.
//!
//! Engines grow with every write and never shrink, so dropping one is the only way to free space. An engine is dropped
//! when its last block is gone. While the files together are too large for their content, the remaining blocks of the
//! sparsest engine are copied to the newest, in small chunks between commits. A snapshot file that blocks are read from
//! counts as an engine that was full from the start. Value files are a second sequence, with a budget of its own.
//!
//! The block map records which engine holds each block, so readers need not know. A reader that still uses a replaced
//! engine keeps it alive.

use super::file_engine::FileEngine;
use crate::engine::Engine;
use crate::record::Place;
use std::collections::BTreeSet;
use std::fmt::{self, Debug};
use std::sync::Arc;
use tenure_model::Fault;

/// An engine whose content fills at least this share of its file is not worth copying. sled's files do not get much
/// more than half full.
const SPARSE_PERCENT: u64 = 40;
/// The allowed total size of the value files, as a percentage of their content. At least a third of the sparsest file is
/// then dead, so freeing a byte takes at most two bytes of copying.
const VALUE_FILES_PERCENT: u64 = 150;
/// The maximum number of value files. Each start begins a new one, and each takes a file descriptor.
const VALUE_FILES_MAX: usize = 48;

/// Identifies a block by the number of its history and the position of its first record.
pub(super) type BlockKey = (u64, Place);

/// The policy for when to start a new engine, and how to create it.
#[derive(Clone)]
pub struct Rotation {
    /// Creates an empty engine.
    pub factory: Arc<dyn Fn() -> Result<Arc<dyn Engine>, Fault> + Send + Sync>,
    /// An engine is full at this many bytes, or at 1/`full_share` of all engines' bytes if that is more.
    pub full_bytes_min: u64,
    pub full_share: u64,
    /// The allowed total size of all files, as a percentage of their content. `full_bytes_min` is always allowed.
    pub factor_percent: u64,
    /// The maximum number of engines. Beyond it, the one with the least content is copied to the newest.
    pub engines_max: usize,
}

impl Rotation {
    /// Returns the default policy: an engine is full at 24 MiB or an eighth of the total, files may take 1.8 times
    /// their content, and there are at most sixteen engines.
    #[must_use]
    pub fn new(factory: Arc<dyn Fn() -> Result<Arc<dyn Engine>, Fault> + Send + Sync>) -> Self {
        Self { factory, full_bytes_min: 24 << 20, full_share: 8, factor_percent: 180, engines_max: 16 }
    }

    pub(super) fn is_full(&self, file_bytes: u64, all_file_bytes: u64) -> bool {
        file_bytes >= self.full_bytes_min.max(all_file_bytes / self.full_share.max(1))
    }

    fn exceeds_space_budget(&self, all_file_bytes: u64, content_bytes: u64) -> bool {
        all_file_bytes > self.full_bytes_min.max(content_bytes / 100 * self.factor_percent)
    }
}

impl Debug for Rotation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Rotation")
            .field("full_bytes_min", &self.full_bytes_min)
            .field("full_share", &self.full_share)
            .field("factor_percent", &self.factor_percent)
            .field("engines_max", &self.engines_max)
            .finish_non_exhaustive()
    }
}

/// An engine, and the blocks that the map assigns to it.
#[derive(Debug)]
pub(super) struct Generation {
    /// The engine's number. Numbers are never reused.
    pub(super) number: u64,
    pub(super) engine: Arc<dyn Engine>,
    /// The same engine, if it is a value file.
    pub(super) file: Option<Arc<FileEngine>>,
    pub(super) blocks: BTreeSet<BlockKey>,
    content_bytes: u64,
    /// The file size when it was last measured.
    pub(super) file_bytes: u64,
}

/// An engine that receives blocks, and its number.
pub(super) struct Destination {
    pub(super) number: u64,
    pub(super) engine: Arc<dyn Engine>,
}

/// All engines in use, oldest first. The newest always exists and receives the writes.
#[derive(Debug)]
pub(super) struct Generations {
    pub(super) newest: Generation,
    older: Vec<Generation>,
    pub(super) files: Vec<Generation>,
    /// The number of the value file that receives large blocks, if there is one.
    pub(super) open_file: Option<u64>,
    /// The number of the value file that an export is assigning its blocks to. It is neither dropped nor drained.
    pub(super) filling_file: Option<u64>,
    /// Engines with a lower number are drained, however full they are.
    pub(super) replaced_below: u64,
}

impl Generation {
    pub(super) fn new(number: u64, engine: Arc<dyn Engine>) -> Self {
        Self { number, engine, file: None, blocks: BTreeSet::new(), content_bytes: 0, file_bytes: 0 }
    }

    pub(super) fn from_file(number: u64, file: Arc<FileEngine>) -> Self {
        Self { file: Some(Arc::clone(&file)), ..Self::new(number, file) }
    }

    pub(super) fn to_destination(&self) -> Destination {
        Destination { number: self.number, engine: Arc::clone(&self.engine) }
    }

    /// Returns the current size of a value file, or the last measured size of another engine.
    pub(super) fn measure_bytes(&self) -> u64 {
        self.file.as_ref().map_or(self.file_bytes, |engine| engine.file.bytes())
    }

    /// Returns the share of the file that is content, in hundredths of a percent. This cannot overflow, since files are
    /// far below 2^50 bytes.
    fn content_share(&self) -> u64 {
        self.content_bytes * 10_000 / self.measure_bytes().max(1)
    }

    /// Whether this is a value file that can never be made durable.
    pub(super) fn has_failed_sync(&self) -> bool {
        self.file.as_ref().is_some_and(|engine| engine.file.has_failed_sync())
    }

    fn is_sparse(&self) -> bool {
        self.content_bytes < self.file_bytes / 100 * SPARSE_PERCENT
    }
}

impl Generations {
    pub(super) fn new(number: u64, engine: Arc<dyn Engine>) -> Self {
        let newest = Generation::new(number, engine);
        Self { newest, older: Vec::new(), files: Vec::new(), open_file: None, filling_file: None, replaced_below: 0 }
    }

    pub(super) fn newest(&self) -> &Generation {
        &self.newest
    }

    pub(super) fn count(&self) -> usize {
        self.older.len() + 1
    }

    fn iter(&self) -> impl Iterator<Item = &Generation> {
        self.older.iter().chain([&self.newest])
    }

    pub(super) fn find(&self, number: u64) -> Option<&Generation> {
        self.iter().chain(&self.files).find(|generation| generation.number == number)
    }

    pub(super) fn list_older_numbers(&self) -> Vec<u64> {
        self.older.iter().map(|generation| generation.number).collect()
    }

    pub(super) fn find_open_file(&self) -> Option<&Generation> {
        self.files.iter().rfind(|generation| Some(generation.number) == self.open_file)
    }

    pub(super) fn value_file_bytes(&self) -> u64 {
        self.files.iter().map(Generation::measure_bytes).sum()
    }

    pub(super) fn value_file_content_bytes(&self) -> u64 {
        self.files.iter().map(|generation| generation.content_bytes).sum()
    }

    /// Returns an engine that has been read so much that it should release its cached pages.
    pub(super) fn find_engine_to_evict(&self) -> Option<Arc<dyn Engine>> {
        self.iter().find(|generation| generation.engine.is_crowded()).map(|generation| Arc::clone(&generation.engine))
    }

    fn find_mut(&mut self, number: u64) -> Option<&mut Generation> {
        let engines = self.older.iter_mut().chain([&mut self.newest]);
        engines.chain(self.files.iter_mut().rev()).find(|generation| generation.number == number)
    }

    pub(super) fn add_block(&mut self, number: u64, place: BlockKey, bytes: u64) {
        if let Some(generation) = self.find_mut(number)
            && generation.blocks.insert(place)
        {
            generation.content_bytes += bytes;
        }
    }

    /// Adds a read-only engine that already holds blocks. They are registered with `add_adopted_block`.
    pub(super) fn add_read_only_engine(&mut self, number: u64, engine: Arc<dyn Engine>) {
        self.older.push(Generation::new(number, engine));
    }

    pub(super) fn add_adopted_block(&mut self, number: u64, place: BlockKey, bytes: u64, file_bytes: u64) {
        self.add_block(number, place, bytes);
        if let Some(generation) = self.find_mut(number) {
            generation.file_bytes += file_bytes;
        }
    }

    pub(super) fn remove_block(&mut self, number: u64, place: BlockKey, bytes: u64) {
        if let Some(generation) = self.find_mut(number)
            && generation.blocks.remove(&place)
        {
            generation.content_bytes = generation.content_bytes.saturating_sub(bytes);
        }
    }

    pub(super) fn file_bytes(&self) -> u64 {
        self.iter().map(|generation| generation.file_bytes).sum()
    }

    /// Returns the engine whose blocks should be copied out, if any. With too many engines, that is the one with the
    /// least content. With files that are too large, it is the sparsest.
    pub(super) fn find_engine_to_drain(&self, rotation: &Rotation, content_bytes: u64) -> Option<&Generation> {
        if let Some(replaced) = self.find_replaced_engine() {
            return Some(replaced);
        }
        if self.count() > rotation.engines_max {
            return self.older.iter().min_by_key(|generation| generation.content_bytes);
        }
        if !rotation
            .exceeds_space_budget(self.file_bytes(), content_bytes.saturating_sub(self.value_file_content_bytes()))
        {
            return None;
        }
        self.older
            .iter()
            .filter(|generation| generation.is_sparse())
            .min_by_key(|generation| generation.content_share())
    }

    /// Like `find_engine_to_drain`, for the value files. Their dead bytes may always reach `dead_bytes_min`.
    pub(super) fn find_file_to_drain(&self, dead_bytes_min: u64) -> Option<&Generation> {
        // No snapshot can refer to such a file.
        let has_failed = |file: &&Generation| file.has_failed_sync() && Some(file.number) != self.filling_file;
        if let Some(failed) = self.files.iter().filter(has_failed).find(|file| !file.blocks.is_empty()) {
            return Some(failed);
        }
        let is_closed = |file: &&Generation| ![self.open_file, self.filling_file].contains(&Some(file.number));
        let closed = self.files.iter().filter(is_closed);
        if self.files.len() > VALUE_FILES_MAX {
            return closed.min_by_key(|file| file.content_bytes);
        }
        let file_bytes: u64 = closed.clone().map(Generation::measure_bytes).sum();
        let content_bytes: u64 = closed.clone().map(|file| file.content_bytes).sum();
        let allowed_bytes = (content_bytes / 100 * VALUE_FILES_PERCENT).max(content_bytes + dead_bytes_min);
        closed.min_by_key(|file| file.content_share()).filter(|_| file_bytes > allowed_bytes)
    }

    pub(super) fn find_replaced_engine(&self) -> Option<&Generation> {
        let is_replaced = |generation: &&Generation| {
            generation.number < self.replaced_below && Some(generation.number) != self.filling_file
        };
        self.older.iter().chain(&self.files).find(is_replaced)
    }

    pub(super) fn push_newest(&mut self, next: Generation) {
        self.older.push(std::mem::replace(&mut self.newest, next));
    }

    /// Removes and returns the engines that have no blocks left and will not get any.
    pub(super) fn take_empty_engines(&mut self) -> impl Iterator<Item = Arc<dyn Engine>> {
        let in_use = [self.open_file, self.filling_file];
        let files =
            self.files.extract_if(.., move |file| file.blocks.is_empty() && !in_use.contains(&Some(file.number)));
        self.older
            .extract_if(.., |generation| generation.blocks.is_empty())
            .chain(files)
            .map(|generation| generation.engine)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::memory::MemoryEngine;

    const MIB: u64 = 1 << 20;

    fn default_rotation() -> Rotation {
        Rotation::new(Arc::new(|| Err(Fault::Invariant("unused".into()))))
    }

    /// Builds engines from (content, file size) pairs in MiB. The last one is the newest.
    fn build_generations(engines: &[(u64, u64)]) -> Generations {
        let mut all = Generations::new(0, Arc::new(MemoryEngine::new()));
        for (number, (content, file)) in (1..).zip(engines) {
            let mut next = Generation::new(number, Arc::new(MemoryEngine::new()));
            (next.content_bytes, next.file_bytes) = (content * MIB, file * MIB);
            all.push_newest(next);
        }
        all.older.remove(0);
        all
    }

    fn engine_chosen_for_draining(engines: &[(u64, u64)]) -> Option<u64> {
        let content = engines.iter().map(|(content, _)| content * MIB).sum();
        build_generations(engines)
            .find_engine_to_drain(&default_rotation(), content)
            .map(|generation| generation.number)
    }

    #[test]
    fn engine_is_full_at_its_share_of_the_total_above_a_minimum_size() {
        assert!(!default_rotation().is_full(23 * MIB, 23 * MIB));
        assert!(default_rotation().is_full(24 * MIB, 24 * MIB));
        assert!(!default_rotation().is_full(99 * MIB, 800 * MIB));
        assert!(default_rotation().is_full(100 * MIB, 800 * MIB));
    }

    #[test]
    fn sparsest_engine_is_drained_only_if_that_frees_space() {
        assert_eq!(engine_chosen_for_draining(&[(1, 14), (9, 10)]), None, "they are small");
        assert_eq!(engine_chosen_for_draining(&[(1, 99)]), None, "the newest is not sparse but new");
        assert_eq!(
            engine_chosen_for_draining(&[(70, 100), (2, 40), (70, 100)]),
            None,
            "together they are dense enough"
        );
        assert_eq!(engine_chosen_for_draining(&[(32, 100), (30, 100), (60, 100)]), Some(2));
        assert_eq!(engine_chosen_for_draining(&[(42, 100), (41, 100), (1, 100)]), None, "only the newest is sparse");
    }

    #[test]
    fn smallest_engine_is_drained_when_there_are_too_many() {
        let mut engines = [(40, 50); 17];
        engines[3].0 = 30;
        assert_eq!(engine_chosen_for_draining(&engines[..16]), None);
        assert_eq!(engine_chosen_for_draining(&engines), Some(4));
    }

    #[test]
    fn removed_block_no_longer_counts_towards_its_engine() {
        let mut all = build_generations(&[(0, 9), (0, 9)]);
        all.add_block(1, (1, (5, 0)), 100);
        all.add_block(1, (1, (5, 0)), 100);
        all.add_block(2, (1, (6, 0)), 50);
        assert_eq!((all.older[0].content_bytes, all.newest.content_bytes), (100, 50));
        all.remove_block(2, (1, (5, 0)), 100);
        assert_eq!(all.take_empty_engines().count(), 0);
        all.remove_block(1, (1, (5, 0)), 100);
        assert_eq!((all.take_empty_engines().count(), all.count(), all.newest.content_bytes), (1, 1, 50));
    }
}
