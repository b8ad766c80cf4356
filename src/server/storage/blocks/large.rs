//! Keeps the blocks that hold large values in value files, which snapshots can refer to. Other blocks stay in the
//! engine.
//!
//! Each file counts as an engine, so reading, copying and erasing treat it like one. Invariant: only the write-behind
//! thread appends to the open file, or closes it. This module must not know snapshots.

use super::file_engine::{FileEngine, FileSettings};
use super::generations::{Destination, Generation};
use super::state::Engines;
use super::{BlockStore, Shared};
use crate::value_files::{Slot, ValueFile, ValueFiles};
use std::sync::Arc;
use tenure_model::Fault;

impl Engines {
    /// Adds a value file to the engines, and returns its number among them.
    pub(super) fn add_file(&mut self, file: Arc<FileEngine>) -> u64 {
        let number = self.allocate_engine_number();
        self.generations.files.push(Generation::from_file(number, file));
        number
    }

    /// Registers a block that a loaded snapshot refers to, and returns the number of its file among the engines.
    pub(super) fn adopt_slot(&mut self, file: &Arc<ValueFile>, id: u64, slot: Slot) -> u64 {
        let known = self.generations.files.iter().rev().find_map(|generation| {
            let engine = generation.file.as_ref().filter(|engine| engine.file.number() == file.number())?;
            Some((generation.number, Arc::clone(engine)))
        });
        let (number, engine) = known.unwrap_or_else(|| {
            let engine = FileEngine::new(Arc::clone(file));
            (self.add_file(Arc::clone(&engine)), engine)
        });
        engine.set_slot(id, slot);
        number
    }

    /// Lets the next large block start a new file.
    pub(super) fn close_open_file(&mut self) {
        self.generations.open_file = None;
        self.retired.extend(self.generations.take_empty_engines());
    }
}

impl Shared {
    /// Returns the file that takes large blocks, and creates one if none is open.
    pub(super) fn open_value_file(&self, files: &Arc<ValueFiles>) -> Result<Destination, Fault> {
        {
            let engines = &mut self.state.lock().engines;
            let has_failed = engines.generations.find_open_file().is_some_and(Generation::has_failed_sync);
            if std::mem::take(&mut engines.damage.is_open_file_suspect) || has_failed {
                engines.close_open_file();
            }
            if let Some(open) = engines.generations.find_open_file() {
                return Ok(open.to_destination());
            }
        }
        let engine = FileEngine::new(files.create()?);
        let engines = &mut self.state.lock().engines;
        let number = engines.add_file(Arc::clone(&engine));
        engines.generations.open_file = Some(number);
        Ok(Destination { number, engine })
    }

    pub(super) fn close_value_file_if_full(&self) {
        let engines = &mut self.state.lock().engines;
        let (Some(settings), Some(open)) = (&engines.file_settings, engines.generations.find_open_file()) else {
            return;
        };
        if open.measure_bytes() >= settings.full_bytes(engines.generations.value_file_bytes()) {
            engines.close_open_file();
        }
    }
}

impl BlockStore {
    /// Returns the size of the large blocks that are not in value files, if the store should begin to use such files:
    /// because those blocks have reached `bytes_min`, or because it was loaded from some. sled keeps large blocks in
    /// memory far beyond its cache's size, so they may take no more than what waits for the engine.
    pub fn find_need_for_value_files(&self, bytes_min: u64) -> Option<u64> {
        let bytes_min = bytes_min.min(self.shared.options.pending_bytes_max as u64);
        let engines = &self.shared.state.lock().engines;
        if engines.file_settings.is_some() {
            return None;
        }
        let outside_bytes = engines.large_bytes.saturating_sub(engines.generations.value_file_content_bytes());
        (outside_bytes >= bytes_min || !engines.generations.files.is_empty()).then_some(outside_bytes)
    }

    /// Writes large blocks to value files from now on, for all histories that share the engines. A file takes at least
    /// `full_bytes_min`. The next export moves the blocks that were written before.
    pub fn use_value_files(&self, files: Arc<ValueFiles>, full_bytes_min: u64) {
        self.shared.state.lock().engines.file_settings = Some(FileSettings { files, full_bytes_min });
    }
}
