//! Reads the files of an open log back, by name and past the page cache, as the next start would find them.
//!
//! It writes a damaged anchor again, and ends a damaged segment. It must not know how the entries in one are replaced.

use super::index::Position;
use super::recover::saturating_offset;
use super::{Wal, record, segment};
use crate::disk::{DiskFile, is_host_error, read_fully};
use tenure_model::Fault;

/// One pass over the segments, up to where the log ended when it began.
#[derive(Debug)]
pub struct LogCheck {
    wal: Wal,
    next: Position,
    end: Position,
    /// The newest segment that was found damaged.
    pub damaged_segment: Option<u32>,
}

impl Wal {
    pub fn begin_check(&self) -> LogCheck {
        let end = self.inner.shared.state.lock().written;
        LogCheck { wal: self.clone(), next: Position::default(), end, damaged_segment: None }
    }

    /// Flushes the anchor, and writes it again if it is damaged. Returns whether it was.
    pub fn mend_anchor(&self) -> Result<bool, Fault> {
        let (shared, disk) = (&self.inner.shared, &*self.inner.disk);
        // The writer needs the lock for each group, so it is not held during this flush.
        let file = shared.anchor.lock().handle();
        let is_flushed = file.as_ref().is_some_and(|file| file.sync_data().is_ok());
        let mut anchor = shared.anchor.lock();
        if is_flushed && anchor.is_intact(disk)? {
            return Ok(false);
        }
        if file.is_some() {
            tracing::error!(dir = %self.inner.options.dir.display(), "found the log's anchor damaged, and writes it again");
        }
        anchor.attach(disk).map(|()| file.is_some())
    }
}

impl LogCheck {
    /// Reads about `max_bytes`, and returns how many it has read. Returns `None` at the end.
    pub fn check_next_records(&mut self, max_bytes: u64) -> Result<Option<u64>, Fault> {
        let state = self.wal.inner.shared.state.lock();
        let mut files = state.files.range(self.next.segment..);
        let Some((&number, open)) = files.next().filter(|(number, _)| **number <= self.end.segment) else {
            return Ok(None);
        };
        let (seed, end) = (open.seed, files.next().map_or(self.end.offset, |(_, next)| next.previous_end));
        drop(state);

        let from = self.next.max(Position::new(number, segment::HEADER_BYTES)).offset;
        let path = self.wal.inner.options.dir.join(segment::file_name(number));
        let file = match self.wal.inner.disk.open_read(&path) {
            Err(error) if is_host_error(&error) => return Err(Fault::io(format!("open {}", path.display()), &error)),
            file => file.ok(),
        };
        let len = (end - from).min(u32::try_from(max_bytes).unwrap_or(u32::MAX));
        let reached = file.and_then(|file| check_records(&*file, seed, from, len as usize));
        self.next = match reached {
            Some(offset) if offset < end => Position { segment: number, offset },
            _ => Position::new(number + 1, 0),
        };

        // A purge may have dropped the segment meanwhile.
        if reached.is_none() && self.wal.inner.shared.state.lock().files.contains_key(&number) {
            tracing::error!(path = %path.display(), "found a damaged log file");
            self.damaged_segment = Some(number);
            let is_active = self.wal.inner.shared.state.lock().tail.segment == number;
            if is_active {
                self.wal.cut_segment()?;
            }
        }
        Ok(Some(len.into()))
    }
}

/// Checks a segment's header, and the records that begin in the `len` bytes at `from`. Returns where those end.
fn check_records(file: &dyn DiskFile, seed: u32, from: u32, len: usize) -> Option<u32> {
    let read = |at: u32, len: usize| {
        let mut bytes = vec![0; len];
        file.evict_from_cache(at.into(), len as u64);
        (read_fully(file, &mut bytes, at.into()).ok()? == len).then_some(bytes)
    };
    let (header, found_seed) = segment::Header::decode(&read(0, segment::HEADER_BYTES)?).ok()?;
    if found_seed != seed || file.len().ok()? < header.allocated.into() {
        return None;
    }

    let (bytes, mut checked) = (read(from, len)?, 0);
    while checked < len {
        let at = from + saturating_offset(checked);
        let header = match record::decode_record(&bytes[checked..], seed, at) {
            Some((header, _)) => header,
            // The record may reach beyond what was read.
            None => {
                let header = record::decode_header(&read(at, record::HEADER_BYTES)?, seed, at)?;
                record::decode_record(&read(at, record::size_on_disk(header.len as usize))?, seed, at)?.0
            }
        };
        checked += record::size_on_disk(header.len as usize);
    }
    Some(from + saturating_offset(checked))
}
