//! Ends a segment early, so that a purge can delete all that the log holds now.
//!
//! This module must not know what the entries mean.

use super::{Wal, segment};
use std::path::PathBuf;
use tenure_model::Fault;

impl Wal {
    /// Starts a new segment, and returns its number.
    pub fn cut_segment(&self) -> Result<u32, Fault> {
        let mut number = None;
        self.enqueue_change(Box::new(drop), |state| {
            state.begin_segment();
            number = Some(state.tail.segment);
            Ok(())
        });
        number.ok_or_else(super::closed_fault)
    }

    /// Returns the file of a segment before this one, even if it is no longer part of the log. If there is none, a
    /// power cut cannot bring one back.
    pub fn find_segment_before(&self, number: u32) -> Result<Option<PathBuf>, Fault> {
        // An idle writer does not notice that the last reader of a dropped segment has gone.
        self.inner.shared.work_available.notify_one();
        let dir = &self.inner.options.dir;
        let names = self.inner.disk.list(dir).map_err(|error| Fault::io("list the log's directory", &error))?;
        let is_older = |name: &String| {
            let name = name.trim_end_matches(segment::DROPPED_SUFFIX).trim_end_matches(segment::DAMAGED_SUFFIX);
            segment::parse_file_name(name).is_some_and(|found| found < number)
        };
        let older = names.into_iter().find(is_older);
        if older.is_none() {
            self.inner.disk.sync_dir(dir).map_err(|error| Fault::io("sync the log's directory", &error))?;
        }
        Ok(older.map(|name| dir.join(name)))
    }

    pub fn segment_bytes(&self) -> u64 {
        self.inner.options.segment_bytes
    }

    /// Returns the disk space that a purge of all entries would free.
    pub fn purgeable_bytes(&self) -> u64 {
        self.inner.shared.state.lock().files.values().rev().skip(1).map(|open| u64::from(open.allocated)).sum()
    }
}
