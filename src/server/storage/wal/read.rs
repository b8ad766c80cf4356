//! Reads entries from the cache if possible, and otherwise from the segments, verifying their checksums.

use super::index::EntryLocation;
use super::payload::decrypt_entry;
use super::state::OpenSegment;
use super::{Shared, WalEntry, WalError, record, segment};
use crate::disk::read_fully;
use crate::encryption::Keyring;
use bytes::Bytes;
use tenure_model::Fault;

/// One read from disk covers at most this many bytes, or one record.
const RUN_BYTES_MAX: u32 = 1 << 20;

/// Adjacent records that are fetched with one read.
struct ReadBatch {
    first_index: u64,
    segment: u32,
    open: OpenSegment,
    slots: Vec<EntryLocation>,
}

fn record_end_offset(slot: &EntryLocation) -> u32 {
    slot.at.offset.saturating_add(u32::try_from(record::size_on_disk(slot.len as usize)).unwrap_or(u32::MAX))
}

pub(super) fn read_entries(
    shared: &Shared,
    keys: &Keyring,
    from: u64,
    to: u64,
    max_bytes: usize,
) -> Result<Vec<WalEntry>, Fault> {
    let (runs, cached) = plan_reads(shared, from, to, max_bytes)?;
    let mut entries = Vec::with_capacity(runs.iter().map(|run| run.slots.len()).sum::<usize>() + cached.len());
    for run in runs {
        read_batch_from_disk(&run, keys, &mut entries)?;
    }
    entries.extend(cached);
    Ok(entries)
}

pub(super) fn read_entry(open: &OpenSegment, keys: &Keyring, index: u64, slot: EntryLocation) -> Result<Bytes, Fault> {
    let run = ReadBatch { first_index: index, segment: slot.at.segment, open: open.clone(), slots: vec![slot] };
    let mut entries = Vec::new();
    read_batch_from_disk(&run, keys, &mut entries)?;
    Ok(entries.swap_remove(0).bytes)
}

/// Decides under the lock which entries to return, so that later changes cannot leave a gap in the result.
fn plan_reads(shared: &Shared, from: u64, to: u64, max_bytes: usize) -> Result<(Vec<ReadBatch>, Vec<WalEntry>), Fault> {
    let state = shared.state.lock();
    let Some((first, next)) = state.index.live_range() else { return Ok((Vec::new(), Vec::new())) };
    let mut runs: Vec<ReadBatch> = Vec::new();
    let mut cached = Vec::new();
    let mut bytes = 0_usize;
    for index in from.max(first)..to.min(next) {
        if let Some(found) = state.index.cached_payload(index) {
            bytes += found.len();
            cached.push(WalEntry { index, bytes: found.clone() });
        } else {
            let slot =
                state.index.entry_location(index).ok_or_else(|| Fault::Invariant(format!("log: no slot {index}")))?;
            bytes += slot.len as usize;
            match runs.last_mut() {
                Some(run) if run.can_include(&slot) => run.slots.push(slot),
                _ => {
                    let segment = slot.at.segment;
                    let open = state.files.get(&segment).cloned();
                    let open = open.ok_or_else(|| Fault::Invariant(format!("log: segment {segment} is not open")))?;
                    runs.push(ReadBatch { first_index: index, segment, open, slots: vec![slot] });
                }
            }
        }
        if bytes >= max_bytes {
            break;
        }
    }
    Ok((runs, cached))
}

impl ReadBatch {
    fn can_include(&self, slot: &EntryLocation) -> bool {
        let start = self.slots.first().map_or(0, |first| first.at.offset);
        slot.at.segment == self.segment && record_end_offset(slot).saturating_sub(start) <= RUN_BYTES_MAX
    }
}

fn read_batch_from_disk(run: &ReadBatch, keys: &Keyring, entries: &mut Vec<WalEntry>) -> Result<(), Fault> {
    let (Some(first), Some(last)) = (run.slots.first(), run.slots.last()) else { return Ok(()) };
    let start = first.at.offset;
    let mut buffer = vec![0; (record_end_offset(last) - start) as usize];
    let name = segment::file_name(run.segment);
    let filled = read_fully(&*run.open.file, &mut buffer, u64::from(start));
    let filled = filled.map_err(|error| Fault::io(format!("log: read {name}"), &error))?;
    if filled < buffer.len() {
        let at = u64::from(start) + filled as u64;
        return Err(Fault::corrupt(format!("log file {name}"), format!("it ends at byte {at}")));
    }

    let buffer = Bytes::from(buffer);
    for (index, slot) in (run.first_index..).zip(&run.slots) {
        let within = (slot.at.offset - start) as usize;
        let found = record::decode_record(&buffer[within..], run.open.seed, slot.at.offset);
        let found = found.filter(|(header, _)| header.kind.is_entry() && header.index == index);
        let (header, payload) = found.ok_or_else(|| {
            Fault::corrupt(format!("log file {name}"), format!("entry {index} at byte {}", slot.at.offset))
        })?;
        let bytes = match header.kind {
            record::Kind::EncryptedEntry => decrypt_entry(keys, index, payload).ok_or_else(|| {
                Fault::Invariant(WalError::CannotDecrypt { segment: run.segment, offset: slot.at.offset }.to_string())
            })?,
            _ => buffer.slice_ref(payload),
        };
        entries.push(WalEntry { index, bytes });
    }
    Ok(())
}
