//! Tests with a log that is truncated, bit-flipped, zeroed, overwritten or duplicated at every byte.

use super::harness::*;
use crate::disk::Disk;
use crate::mutant::PlantedBug;
use crate::simdisk::{SimDisk, Survivors};
use crate::wal::segment::HEADER_BYTES;
use crate::wal::{WalError, record};
use std::path::{Path, PathBuf};

const SEGMENT_BYTES: u64 = 8192;

/// A single-segment log, with the position of every record.
struct SampleLog {
    driver: Driver,
    path: PathBuf,
    bytes: Vec<u8>,
    /// End of each record, and the call it completes.
    records: Vec<(usize, usize)>,
    last_group: usize,
    end: usize,
}

fn build_sample_log() -> SampleLog {
    let mut driver = Driver::open(&SimDisk::new(), SEGMENT_BYTES, None).unwrap();
    let path = Path::new(DIR).join("0000000001.wal");
    let start = aligned_data_end(&driver.disk.contents(&path).unwrap());
    let mut records = vec![(start, 0)];
    let mut last_group = start;
    let groups: Vec<Vec<Call>> = vec![
        vec![Call::Vote],
        vec![Call::Append(vec![100]), Call::Append(vec![33])],
        vec![Call::Append(vec![61]), Call::Truncate(2), Call::Append(vec![0]), Call::Append(vec![300])],
        vec![Call::Purge(0), Call::Vote],
        vec![Call::Append(vec![200]), Call::Vote, Call::Append(vec![120]), Call::Truncate(3), Call::Append(vec![77])],
    ];
    for group in groups {
        last_group = records.last().unwrap().0;
        for call in group {
            let payload = match &call {
                Call::Append(lengths) => lengths[0],
                Call::Truncate(_) => 0,
                _ => 16,
            };
            driver.queue_call(&call);
            let end = records.last().unwrap().0 + record::size_on_disk(payload);
            records.push((end, driver.history.len() - 1));
        }
        driver.wal.run_writer_inline();
    }
    let bytes = driver.disk.contents(&path).unwrap();
    let end = records.last().unwrap().0;
    assert!(bytes[end..].iter().all(|byte| *byte == 0) && bytes[last_group] != 0, "the records are where expected");
    driver.wal.close_without_flushing();
    SampleLog { driver, path, bytes, records, last_group, end }
}

fn aligned_data_end(bytes: &[u8]) -> usize {
    let end = bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    end.next_multiple_of(record::ALIGNMENT)
}

impl SampleLog {
    fn disk_with_segment_bytes(&self, bytes: &[u8]) -> SimDisk {
        let disk = SimDisk::new();
        disk.create_dir_all(Path::new(DIR)).unwrap();
        disk.create_synced_file(&self.path, bytes);
        disk
    }

    /// Returns the newest call whose records all end at or before `at`.
    fn last_call_before_offset(&self, at: usize) -> usize {
        self.records.iter().rev().find(|(end, _)| *end <= at).map_or(0, |(_, call)| *call)
    }

    fn recover_from_bytes(&self, bytes: &[u8], mutant: Option<PlantedBug>) -> Result<(Driver, usize), String> {
        let disk = self.disk_with_segment_bytes(bytes);
        let opened = Driver::open(&disk, SEGMENT_BYTES, mutant).map_err(|error| error.to_string())?;
        let found = self.driver.history.iter().rposition(|model| model.has_same_state(opened.latest_model()));
        let found = found.unwrap_or_else(|| panic!("recovered what never was: {:?}", opened.latest_model()));
        Ok((opened, found))
    }

    /// Checks that a log with bytes changed from `from` on loses only the records there, and that the garbage does not
    /// affect later appends.
    fn assert_prefix_recovered(&self, bytes: &[u8], from: usize) {
        let (mut opened, found) =
            self.recover_from_bytes(bytes, None).unwrap_or_else(|error| panic!("changed from {from}: {error}"));
        let expected = self.last_call_before_offset(from);
        assert!(found >= expected, "changed from {from}: call {found} instead of {expected}");
        opened.serial = 1 << 40;
        opened.queue_and_write(&[Call::Append(vec![9])]);
        opened.disk.crash(Survivors::Nothing);
        opened.wal.close_without_flushing();
        reopen_and_check_recovered(&opened, &opened.disk, SEGMENT_BYTES, None).unwrap();
    }

    fn assert_open_rejected(&self, bytes: &[u8], what: &str) {
        let disk = self.disk_with_segment_bytes(bytes);
        let before = disk.operation_count();
        assert!(Driver::open(&disk, SEGMENT_BYTES, None).is_err(), "{what} was not noticed");
        let trace = disk.trace().split_off(usize::try_from(before).unwrap());
        assert!(trace.iter().all(|(_, path)| !path.starts_with(DIR)), "{what}: a refused log is left alone");
        assert_eq!(disk.contents(&self.path).unwrap(), bytes);
    }
}

/// Checks that damage before the last group is refused, and that damage within it keeps the records before the damage.
pub(super) fn check_bit_flip_at_every_byte(mutant: Option<PlantedBug>) -> Result<(), String> {
    let specimen = build_sample_log();
    for at in 0..specimen.end + 64 {
        let mut bytes = specimen.bytes.clone();
        bytes[at] ^= 1 << (at % 8);
        match specimen.recover_from_bytes(&bytes, mutant) {
            Ok((opened, found)) => {
                opened.wal.close_without_flushing();
                if at < specimen.last_group {
                    return Err(format!("byte {at} of what was durable was flipped and call {found} recovered"));
                }
                let containing = specimen.last_call_before_offset(at);
                if found != containing {
                    return Err(format!("byte {at} flipped: call {found} instead of {containing}"));
                }
            }
            Err(error) if at >= specimen.last_group => return Err(format!("byte {at} of a torn end: {error}")),
            Err(_) => {}
        }
    }
    Ok(())
}

#[test]
fn bit_flip_is_rejected_in_durable_data_and_truncated_in_the_tail() {
    check_bit_flip_at_every_byte(None).unwrap();
}

#[test]
fn bit_flip_in_durable_data_is_rejected_without_changing_the_log() {
    let specimen = build_sample_log();
    for at in (0..specimen.last_group).step_by(11) {
        let mut bytes = specimen.bytes.clone();
        bytes[at] ^= 0x80;
        specimen.assert_open_rejected(&bytes, &format!("flip at {at}"));
    }
}

/// Returns the end of the first segment's checkpoint. Damage before it is never a torn write.
fn checkpoint_end_offset(specimen: &SampleLog) -> usize {
    let checkpoint = crate::wal::record::Checkpoint::default().encode();
    let end = HEADER_BYTES + record::size_on_disk(checkpoint.len());
    assert!(end <= specimen.records[0].0);
    end
}

#[test]
fn zeroed_tail_keeps_earlier_records_unless_it_hits_the_checkpoint() {
    let specimen = build_sample_log();
    let tearable = checkpoint_end_offset(&specimen);
    for at in 0..specimen.end {
        let mut bytes = specimen.bytes.clone();
        bytes[at..].fill(0);
        if bytes[..tearable] == specimen.bytes[..tearable] {
            specimen.assert_prefix_recovered(&bytes, at.max(tearable));
        } else {
            specimen.assert_open_rejected(&bytes, &format!("zeros from {at}"));
        }
    }
}

#[test]
fn garbage_tail_at_any_offset_keeps_earlier_records() {
    let specimen = build_sample_log();
    let mut noise = 0x1234_5678_u32;
    for at in (checkpoint_end_offset(&specimen)..specimen.end + 100).step_by(3) {
        let mut bytes = specimen.bytes.clone();
        for byte in &mut bytes[at..] {
            noise = noise.wrapping_mul(1_664_525).wrapping_add(1_013_904_223);
            *byte = noise.to_le_bytes()[3];
        }
        specimen.assert_prefix_recovered(&bytes, at);
    }
}

#[test]
fn truncated_segment_file_is_rejected_at_any_length() {
    // Files are allocated before they get their name, so no crash makes one shorter.
    let specimen = build_sample_log();
    for at in 0..specimen.bytes.len() {
        if at % 5 == 0 || at < 100 {
            specimen.assert_open_rejected(&specimen.bytes[..at], &format!("cut at {at}"));
        }
    }
}

#[test]
fn duplicated_last_block_is_discarded_on_recovery() {
    let specimen = build_sample_log();
    for block in [8, 64, 512] {
        for at in (specimen.end..specimen.end + 600).step_by(8) {
            let mut bytes = specimen.bytes.clone();
            bytes.copy_within(specimen.end - block..specimen.end, at);
            specimen.assert_prefix_recovered(&bytes, at);
        }
        let blocks = specimen.end / block;
        let mut bytes = specimen.bytes.clone();
        bytes.copy_within((blocks - 1) * block..blocks * block, blocks * block);
        specimen.assert_prefix_recovered(&bytes, blocks * block);
    }
}

#[test]
fn records_copied_from_another_segment_are_not_replayed() {
    let specimen = build_sample_log();
    let mut driver = Driver::open(&SimDisk::new(), SEGMENT_BYTES, None).unwrap();
    driver.queue_and_write(&vec![Call::Append(vec![1000]); 10]);
    driver.wal.close_without_flushing();
    let other = driver.disk.contents(&Path::new(DIR).join("0000000002.wal")).unwrap();
    let mut bytes = specimen.bytes.clone();
    let end = specimen.end;
    bytes[end..].copy_from_slice(&other[end..]);
    specimen.assert_prefix_recovered(&bytes, end);
}

fn closed_log_with_several_segments() -> Driver {
    let mut driver = Driver::open(&SimDisk::new(), 2048, None).unwrap();
    driver.queue_and_write(&[Call::Vote]);
    for _ in 0..12 {
        driver.queue_and_write(&[Call::Append(vec![500])]);
    }
    driver.wal.close();
    assert!(segment_files(&driver.disk).len() >= 4);
    driver
}

fn expect_open_error(disk: &SimDisk) -> WalError {
    Driver::open(disk, 2048, None).err().expect("it is refused")
}

#[test]
fn bit_flip_in_an_older_segment_is_rejected() {
    let driver = closed_log_with_several_segments();
    let path = Path::new(DIR).join("0000000002.wal");
    let bytes = driver.disk.contents(&path).unwrap();
    for at in 0..aligned_data_end(&bytes) {
        let disk = driver.disk.fork();
        let mut bad = bytes.clone();
        bad[at] ^= 4;
        disk.create_synced_file(&path, &bad);
        expect_open_error(&disk);
    }
    for at in (HEADER_BYTES..aligned_data_end(&bytes)).step_by(8) {
        let disk = driver.disk.fork();
        let mut bad = bytes.clone();
        bad[at..].fill(0);
        disk.create_synced_file(&path, &bad);
        assert!(matches!(expect_open_error(&disk), WalError::DamagedMiddle { segment: 2, .. }));
    }
}

#[test]
fn missing_segment_is_rejected() {
    let driver = closed_log_with_several_segments();
    let names = segment_files(&driver.disk);
    for name in &names[..names.len() - 1] {
        let disk = driver.disk.fork();
        disk.remove(&Path::new(DIR).join(name)).unwrap();
        assert!(matches!(expect_open_error(&disk), WalError::MissingSegment { .. }), "{name}");
    }
}

#[test]
fn swapped_or_foreign_segment_is_rejected() {
    let driver = closed_log_with_several_segments();
    let read = |disk: &SimDisk, name: &str| disk.contents(&Path::new(DIR).join(name)).unwrap();
    let disk = driver.disk.fork();
    disk.create_synced_file(&Path::new(DIR).join("0000000002.wal"), &read(&disk, "0000000003.wal"));
    assert!(matches!(expect_open_error(&disk), WalError::Misnamed { segment: 2, header: 3 }));

    let mut other = Driver::open(&SimDisk::new(), 2048, None).unwrap();
    other.serial = 1 << 30;
    other.queue_and_write(&vec![Call::Append(vec![500]); 12]);
    let disk = driver.disk.fork();
    disk.create_synced_file(&Path::new(DIR).join("0000000003.wal"), &read(&other.disk, "0000000003.wal"));
    expect_open_error(&disk);

    let disk = driver.disk.fork();
    let mut bytes = read(&disk, "0000000001.wal");
    bytes[8] = 2;
    let crc = crc32c::crc32c(&bytes[..60]);
    bytes[60..64].copy_from_slice(&crc.to_le_bytes());
    disk.create_synced_file(&Path::new(DIR).join("0000000001.wal"), &bytes);
    assert!(matches!(expect_open_error(&disk), WalError::ForeignVersion { segment: 1, version: 2 }));
}

#[test]
fn leftovers_of_an_interrupted_purge_are_removed() {
    let mut driver = Driver::open(&SimDisk::new(), 2048, None).unwrap();
    driver.queue_and_write(&vec![Call::Append(vec![500]); 14]);
    let before = driver.disk.fork();
    driver.queue_and_write(&[Call::Purge(8)]);
    driver.wal.close_without_flushing();
    let kept = segment_files(&driver.disk);
    let old: Vec<String> = segment_files(&before).into_iter().filter(|name| !kept.contains(name)).collect();
    assert!(old.len() >= 3, "{old:?}");
    for subset in 0..1_u32 << old.len() {
        let disk = driver.disk.fork();
        for (bit, name) in old.iter().enumerate() {
            let path = Path::new(DIR).join(name);
            if subset >> bit & 1 == 1 {
                disk.create_synced_file(&path, &before.contents(&path).unwrap());
            }
        }
        reopen_and_check_recovered(&driver, &disk, 2048, None).unwrap();
        assert_eq!(segment_files(&disk), kept, "subset {subset:b}");
    }
}
