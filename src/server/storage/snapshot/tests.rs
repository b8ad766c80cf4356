//! Snapshot files: damage at every byte, crashes between all steps, and what is kept.

use super::*;
use crate::simdisk::{Injected, Operation, SimDisk, Survivors};
use proptest::prelude::*;

const DIR: &str = "/data/snapshot";

fn make_meta(index: u64) -> SnapshotMeta {
    SnapshotMeta {
        cluster_id: 7,
        last: LogPosition { term: 3, node: 1, index },
        membership: Bytes::from_static(b"members"),
        revision: 40 + i64::try_from(index).unwrap(),
        created_wall_ms: 1_800_000_000_000,
        extra: Bytes::from_static(b"extra"),
    }
}

fn open_store(disk: &SimDisk) -> SnapshotStore {
    let keys = crate::encryption::tests::keys_of_this_test();
    SnapshotStore::open(crate::encryption::EncryptedDisk::wrap(Arc::new(disk.clone()), &keys), DIR).unwrap()
}

fn sample_blocks(index: u64) -> Vec<Vec<u8>> {
    let byte = index.to_le_bytes()[0];
    vec![vec![byte; 10], vec![byte ^ 1; 1], vec![byte ^ 2; 3000]]
}

fn write_snapshot(store: &SnapshotStore, index: u64, blocks: &[Vec<u8>]) -> Result<SnapshotSummary, Fault> {
    let mut writer = store.begin_snapshot(make_meta(index))?;
    for block in blocks {
        writer.write_block(block)?;
    }
    writer.finish()
}

fn snapshot_id(index: u64) -> SnapshotId {
    SnapshotId { index, term: 3 }
}

fn snapshot_path(index: u64) -> PathBuf {
    Path::new(DIR).join(snapshot_id(index).file_name())
}

fn list_snapshot_indexes(store: &SnapshotStore) -> Vec<u64> {
    store.list().unwrap().iter().map(|file| file.id.index).collect()
}

fn newest_index_and_damaged_count(store: &SnapshotStore) -> (Option<u64>, usize) {
    let found = store.newest_verified().unwrap();
    let index = found.snapshot.map(|(summary, reader)| {
        let read: Result<Vec<Bytes>, Fault> = reader.collect();
        assert_eq!(read.unwrap(), sample_blocks(summary.meta.last.index));
        summary.meta.last.index
    });
    (index, found.damaged.len())
}

/// Verifies and reads a file with these bytes, and checks that both agree.
fn verify_and_read_bytes(bytes: &[u8]) -> Result<(SnapshotSummary, Vec<Bytes>), Fault> {
    let disk = SimDisk::new();
    disk.create_dir_all(Path::new(DIR)).unwrap();
    disk.create_synced_file(&snapshot_path(1), bytes);
    let summary = verify_file(&disk, &snapshot_path(1));
    let read = open_store(&disk).read(snapshot_id(1)).and_then(Iterator::collect);
    assert_eq!(summary.is_ok(), read.is_ok(), "verification and reading agree");
    Ok((summary?, read?))
}

fn small_snapshot_bytes() -> Vec<u8> {
    let disk = SimDisk::new();
    write_snapshot(&open_store(&disk), 1, &sample_blocks(1)[..2]).unwrap();
    disk.contents(&snapshot_path(1)).unwrap()
}

#[test]
fn snapshot_round_trips_its_blocks_and_metadata() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    assert_eq!(newest_index_and_damaged_count(&store), (None, 0));
    let written = write_snapshot(&store, 1, &sample_blocks(1)).unwrap();
    assert_eq!((written.blocks, written.payload_bytes), (3, 3011));
    assert_eq!(written.file_bytes, u64::try_from(disk.contents(&snapshot_path(1)).unwrap().len()).unwrap());
    assert_eq!(verify_file(&disk, &snapshot_path(1)).unwrap(), written);
    // After a restart as well.
    let store = open_store(&disk);
    assert_eq!(store.list().unwrap()[0].good, None);
    let found = store.newest_verified().unwrap();
    let (summary, reader) = found.snapshot.unwrap();
    assert_eq!((&summary, reader.meta()), (&written, &make_meta(1)));
    let ahead = store.read(snapshot_id(1)).unwrap().read_ahead(2).unwrap();
    assert_eq!(reader.map(Result::unwrap).collect::<Vec<_>>(), sample_blocks(1));
    assert_eq!(ahead.map(Result::unwrap).collect::<Vec<_>>(), sample_blocks(1));
    assert_eq!(store.list().unwrap()[0].good, Some(true));
}

#[test]
fn a_snapshot_may_be_empty_or_larger_than_every_buffer() {
    let store = open_store(&SimDisk::new());
    assert_eq!(write_snapshot(&store, 1, &[]).unwrap().blocks, 0);
    let large: Vec<Vec<u8>> = (0u8..40).map(|n| vec![n; 30_000 * usize::from(n) + 1]).collect();
    write_snapshot(&store, 2, &large).unwrap();
    let read: Vec<Bytes> = store.read(snapshot_id(2)).unwrap().map(Result::unwrap).collect();
    assert_eq!(read, large);
    // A stream can be dropped before its end.
    let mut ahead = store.read(snapshot_id(2)).unwrap().read_ahead(1).unwrap();
    assert_eq!(ahead.next().unwrap().unwrap(), large[0]);
    drop(ahead);
}

#[test]
fn a_block_may_be_longer_than_any_request_but_not_empty() {
    let store = open_store(&SimDisk::new());
    assert!(store.begin_snapshot(make_meta(1)).unwrap().write_block(&[]).is_err());
    let long = vec![vec![7; (16 << 20) + 1]];
    write_snapshot(&store, 2, &long).unwrap();
    let read: Vec<Bytes> = store.read(snapshot_id(2)).unwrap().map(Result::unwrap).collect();
    assert_eq!(read, long);
    let huge = SnapshotMeta { extra: vec![0; 2 << 20].into(), ..make_meta(1) };
    assert!(store.begin_snapshot(huge).is_err());
}

#[test]
fn every_bit_flip_and_truncation_is_detected() {
    let file = small_snapshot_bytes();
    assert!(verify_and_read_bytes(&file).is_ok());
    for at in 0..file.len() {
        assert!(verify_and_read_bytes(&file[..at]).is_err(), "cut at {at}");
        for bit in 0..8 {
            let mut damaged = file.clone();
            damaged[at] ^= 1 << bit;
            assert!(verify_and_read_bytes(&damaged).is_err(), "bit {bit} of byte {at}");
        }
    }
    let longer: Vec<u8> = file.iter().copied().chain([0]).collect();
    assert!(verify_and_read_bytes(&longer).is_err());
}

#[test]
fn swapped_and_missing_blocks_are_detected_by_their_own_checksums() {
    let disk = SimDisk::new();
    write_snapshot(&open_store(&disk), 1, &[vec![1; 8], vec![2; 8]]).unwrap();
    let file = disk.contents(&snapshot_path(1)).unwrap();
    let first = format::encode_header(&make_meta(1), Format::SelfContained).unwrap().len();
    let second = first + 16;
    let mut swapped = file.clone();
    swapped[first..first + 16].copy_from_slice(&file[second..second + 16]);
    swapped[second..second + 16].copy_from_slice(&file[first..first + 16]);
    assert!(verify_and_read_bytes(&swapped).unwrap_err().to_string().contains("checksum of block 0"));
    let mut missing = file.clone();
    missing.drain(second..second + 16);
    assert!(verify_and_read_bytes(&missing).unwrap_err().to_string().contains("wrong number of blocks"));
}

/// etcd's client uses this length to recognise that a backup ends with a digest.
#[test]
fn the_digest_follows_a_multiple_of_512_bytes() {
    let store = open_store(&SimDisk::new());
    for (index, bytes) in (1..).zip((1..1100).step_by(37)) {
        let written = write_snapshot(&store, index, &[vec![7; bytes]]).unwrap();
        assert_eq!(written.file_bytes % 512, 32, "{bytes} bytes");
    }
}

#[test]
fn unknown_format_is_reported() {
    let mut file = small_snapshot_bytes();
    file[8] = 9;
    assert!(verify_and_read_bytes(&file).unwrap_err().to_string().contains("format version 9"));
    assert!(verify_and_read_bytes(b"something else entirely").unwrap_err().to_string().contains("not a snapshot"));
}

proptest! {
    #[test]
    fn random_bytes_are_rejected(garbage in prop::collection::vec(any::<u8>(), 0..2000), behind_header in any::<bool>()) {
        let mut bytes = garbage;
        if behind_header {
            let mut file = format::encode_header(&make_meta(1), Format::SelfContained).unwrap();
            file.append(&mut bytes);
            bytes = file;
        }
        prop_assert!(verify_and_read_bytes(&bytes).is_err());
    }

    #[test]
    fn declared_block_length_beyond_the_file_is_rejected(length in any::<u32>(), tail in 0usize..100) {
        let mut file = format::encode_header(&make_meta(1), Format::SelfContained).unwrap();
        file.extend_from_slice(&length.to_le_bytes());
        file.extend(vec![0; tail]);
        prop_assert!(verify_and_read_bytes(&file).is_err());
    }
}

#[test]
fn only_the_newest_two_snapshots_are_kept() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    assert!(store.second_newest_verified().unwrap().snapshot.is_none());
    write_snapshot(&store, 10, &sample_blocks(10)).unwrap();
    assert!(store.second_newest_verified().unwrap().snapshot.is_none(), "one is not enough to purge by");
    for index in [20, 30, 300] {
        write_snapshot(&store, index, &sample_blocks(index)).unwrap();
    }
    assert_eq!(list_snapshot_indexes(&store), [300, 30]);
    assert_eq!(store.second_newest_verified().unwrap().snapshot.unwrap().meta.last.index, 30);
    assert_eq!(disk.list(Path::new(DIR)).unwrap().len(), 2);
    assert!(write_snapshot(&store, 200, &sample_blocks(200)).is_err(), "older than the newest");
    write_snapshot(&store, 300, &sample_blocks(300)).unwrap();
    assert_eq!(list_snapshot_indexes(&store), [300, 30]);
}

#[test]
fn damaged_newest_snapshot_is_reported_and_the_older_one_is_used() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    for index in [10, 20] {
        write_snapshot(&store, index, &sample_blocks(index)).unwrap();
    }
    let mut damaged = disk.contents(&snapshot_path(20)).unwrap();
    let last = damaged.len() - 1;
    damaged[last] ^= 1;
    disk.create_synced_file(&snapshot_path(20), &damaged);
    let store = open_store(&disk);
    let found = store.newest_verified().unwrap();
    assert_eq!(found.snapshot.unwrap().0.meta.last.index, 10);
    assert_eq!(found.damaged[0].path, snapshot_path(20));
    assert!(found.damaged[0].fault.to_string().contains("digest"));
    assert!(store.second_newest_verified().unwrap().snapshot.is_none(), "the log before the good one is still needed");
    // A state rebuilt from the older snapshot may be written at a position before the damaged one.
    write_snapshot(&store, 15, &sample_blocks(15)).unwrap();
    assert_eq!(list_snapshot_indexes(&store), [15, 10]);
    assert_eq!(newest_index_and_damaged_count(&store), (Some(15), 0));
}

#[test]
fn all_damaged_snapshots_are_reported_and_none_is_returned() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    for index in [10, 20] {
        write_snapshot(&store, index, &sample_blocks(index)).unwrap();
        disk.create_synced_file(&snapshot_path(index), b"TENURESN");
    }
    assert_eq!(newest_index_and_damaged_count(&open_store(&disk)), (None, 2));
}

#[test]
fn snapshot_with_a_mismatched_file_name_counts_as_damaged() {
    let disk = SimDisk::new();
    write_snapshot(&open_store(&disk), 10, &sample_blocks(10)).unwrap();
    disk.create_synced_file(&snapshot_path(11), &disk.contents(&snapshot_path(10)).unwrap());
    assert_eq!(newest_index_and_damaged_count(&open_store(&disk)), (Some(10), 1));
}

#[test]
fn a_file_that_cannot_be_read_counts_as_damaged() {
    let disk = SimDisk::new();
    write_snapshot(&open_store(&disk), 10, &sample_blocks(10)).unwrap();
    let store = open_store(&disk);
    disk.fail_reads(true);
    assert_eq!(newest_index_and_damaged_count(&store), (None, 1));
}

#[test]
fn an_unfinished_snapshot_leaves_nothing() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    let mut writer = store.begin_snapshot(make_meta(1)).unwrap();
    writer.write_block(b"block").unwrap();
    let two_at_once = store.begin_snapshot(make_meta(2)).unwrap();
    drop((writer, two_at_once));
    assert_eq!(disk.list(Path::new(DIR)).unwrap(), Vec::<String>::new());
    let import = store.import().unwrap();
    // Simulate a crash, so that the import is not cleaned up by its drop.
    disk.restart_process();
    std::mem::forget(import);
    assert_eq!(disk.list(Path::new(DIR)).unwrap().len(), 1);
    let store = open_store(&disk);
    assert_eq!(disk.list(Path::new(DIR)).unwrap(), Vec::<String>::new());
    assert_eq!(newest_index_and_damaged_count(&store), (None, 0));
}

/// Returns a disk with two snapshots, its operation count after reopening, and the operations that a third one takes.
fn measure_third_snapshot_steps() -> (SimDisk, u64, u64) {
    let disk = SimDisk::with_page_bytes(512);
    let store = open_store(&disk);
    write_snapshot(&store, 10, &sample_blocks(10)).unwrap();
    write_snapshot(&store, 20, &sample_blocks(20)).unwrap();
    let before = disk.operation_count();
    let fork = disk.fork();
    let third = open_store(&fork);
    let opened = fork.operation_count() - before;
    write_snapshot(&third, 30, &sample_blocks(30)).unwrap();
    (disk, before + opened, fork.operation_count() - before - opened)
}

#[test]
fn a_power_cut_after_any_step_leaves_a_good_snapshot() {
    let (disk, opened, steps) = measure_third_snapshot_steps();
    assert!(steps >= 6, "create, write, flush, rename, flush, remove, flush: {steps}");
    let mut outcomes = Vec::new();
    for step in 0..=steps {
        let survivors = (0..20).map(Survivors::Seeded).chain([Survivors::Nothing, Survivors::Everything]);
        for survivors in survivors {
            let disk = disk.fork();
            let store = open_store(&disk);
            disk.cut_power_after(opened + step);
            let written = write_snapshot(&store, 30, &sample_blocks(30));
            disk.crash(survivors);
            let store = open_store(&disk);
            let (index, damaged) = newest_index_and_damaged_count(&store);
            assert_eq!(damaged, 0, "a half-written file never has a name, after step {step}, {survivors:?}");
            let index = index.unwrap();
            assert!(index == 30 || index == 20 && written.is_err(), "after step {step}, {survivors:?}: {index}");
            let second = store.second_newest_verified().unwrap().snapshot.unwrap().meta.last.index;
            assert_eq!(second, if index == 30 { 20 } else { 10 });
            outcomes.push(index);
            // Further snapshots can still be written.
            write_snapshot(&store, 40, &sample_blocks(40)).unwrap();
            assert_eq!(list_snapshot_indexes(&store)[..2], [40, index]);
        }
    }
    assert!(outcomes.contains(&20) && outcomes.contains(&30));
}

#[test]
fn disk_error_at_any_step_is_reported_and_keeps_older_snapshots() {
    let (disk, opened, steps) = measure_third_snapshot_steps();
    for step in 0..steps {
        for injected in [Injected::Eio, Injected::Enospc, Injected::ShortWrite(100)] {
            let disk = disk.fork();
            let store = open_store(&disk);
            disk.inject_fault(opened + step, injected);
            let written = write_snapshot(&store, 30, &sample_blocks(30));
            assert!(written.is_err(), "step {step}, {injected:?}");
            disk.crash(Survivors::Nothing);
            let (index, damaged) = newest_index_and_damaged_count(&open_store(&disk));
            assert!(damaged == 0 && index >= Some(20), "step {step}, {injected:?}");
        }
    }
}

#[test]
fn snapshot_is_synced_then_renamed_before_old_ones_are_removed() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    for index in [10, 20] {
        write_snapshot(&store, index, &sample_blocks(index)).unwrap();
    }
    let before = disk.trace().len();
    write_snapshot(&store, 30, &sample_blocks(30)).unwrap();
    let trace: Vec<Operation> = disk.trace()[before..].iter().map(|(operation, _)| *operation).collect();
    use Operation::{Create, Remove, Rename, SyncData, SyncDir, Write};
    assert_eq!(trace, [Create, Write, SyncData, Rename, SyncDir, Rename, SyncDir, Remove, SyncDir]);
}

/// Returns blocks so large that the file is synced, and freed, in parts.
fn large_blocks(index: u64) -> Vec<Vec<u8>> {
    (0..10).map(|block| vec![block ^ index.to_le_bytes()[0]; 1 << 20]).collect()
}

#[test]
fn large_files_are_synced_and_freed_incrementally() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    let syncs = |from: usize| {
        let trace = disk.trace();
        trace[from..].iter().filter(|(operation, _)| *operation == Operation::SyncData).count()
    };
    write_snapshot(&store, 10, &large_blocks(10)).unwrap();
    assert!(syncs(0) >= 10, "{}", syncs(0));
    let reader = store.read(snapshot_id(10)).unwrap();
    for index in [20, 30] {
        write_snapshot(&store, index, &sample_blocks(index)).unwrap();
    }
    assert_eq!(reader.map(Result::unwrap).collect::<Vec<_>>(), large_blocks(10), "who reads it reads all of it");
    write_snapshot(&store, 40, &large_blocks(40)).unwrap();
    write_snapshot(&store, 50, &sample_blocks(50)).unwrap();
    let before = disk.trace().len();
    write_snapshot(&store, 60, &sample_blocks(60)).unwrap();
    assert_eq!(syncs(before), 2, "of the new file, and of the first part of the old one");
    assert_eq!(list_snapshot_indexes(&store), [60, 50]);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn partly_freed_snapshot_never_reappears_after_a_crash() {
    let disk = SimDisk::with_page_bytes(512);
    let store = open_store(&disk);
    write_snapshot(&store, 10, &large_blocks(10)).unwrap();
    write_snapshot(&store, 20, &sample_blocks(20)).unwrap();
    let fork = disk.fork();
    let (before, third) = (fork.operation_count(), open_store(&fork));
    let opened = fork.operation_count() - before;
    write_snapshot(&third, 30, &sample_blocks(30)).unwrap();
    let steps = fork.operation_count() - before - opened;
    for step in 0..=steps {
        for survivors in [Survivors::Nothing, Survivors::Everything, Survivors::Seeded(1), Survivors::Seeded(2)] {
            let disk = disk.fork();
            let store = open_store(&disk);
            disk.cut_power_after(before + opened + step);
            drop(write_snapshot(&store, 30, &sample_blocks(30)));
            disk.crash(survivors);
            let store = open_store(&disk);
            let found = store.second_newest_verified().unwrap();
            assert!(found.damaged.is_empty() && found.snapshot.is_some(), "after step {step}, {survivors:?}");
        }
    }
}

fn import_and_verify(
    store: &SnapshotStore,
    pieces: impl IntoIterator<Item = Result<Bytes, Fault>>,
) -> Result<VerifiedImport, Fault> {
    let mut import = store.import()?;
    for piece in pieces {
        import.write(&piece?)?;
    }
    import.verify()
}

#[test]
fn snapshot_can_be_imported_by_another_member() {
    let (here, there) = (SimDisk::new(), SimDisk::new());
    let (from, to) = (open_store(&here), open_store(&there));
    let large = vec![vec![5; 700_000], vec![6; 10]];
    let written = write_snapshot(&from, 10, &large).unwrap();
    write_snapshot(&to, 5, &sample_blocks(5)).unwrap();
    let raw = from.read_raw(snapshot_id(10)).unwrap();
    assert_eq!(raw.length(), written.file_bytes);
    let verified = import_and_verify(&to, raw).unwrap();
    assert_eq!(verified.summary(), &written);
    assert_eq!(list_snapshot_indexes(&to), [5], "not published before it is judged");
    assert_eq!(verified.read().unwrap().map(Result::unwrap).collect::<Vec<_>>(), large);
    assert_eq!(verified.publish().unwrap(), written);
    assert_eq!(list_snapshot_indexes(&to), [10, 5]);
    assert_eq!(there.contents(&snapshot_path(10)), here.contents(&snapshot_path(10)));
    // Resume an interrupted download.
    let mut rest = from.read_raw(snapshot_id(10)).unwrap();
    rest.seek(written.file_bytes - 3);
    assert_eq!(rest.next().unwrap().unwrap().len(), 3);
    assert!(rest.next().is_none());
}

#[test]
fn damaged_or_truncated_import_is_rejected_and_leaves_no_file() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    write_snapshot(&store, 5, &sample_blocks(5)).unwrap();
    let file = small_snapshot_bytes();
    for at in [0, 1, 8, 30, file.len() / 2, file.len() - 1] {
        let cut = Bytes::copy_from_slice(&file[..at]);
        assert!(matches!(import_and_verify(&store, [Ok(cut)]), Err(Fault::Corrupt { .. })), "cut at {at}");
        let mut damaged = file.clone();
        damaged[at] ^= 0x80;
        assert!(matches!(import_and_verify(&store, [Ok(damaged.into())]), Err(Fault::Corrupt { .. })), "byte {at}");
    }
    drop(import_and_verify(&store, [Ok(file.into())]).unwrap());
    assert_eq!(disk.list(Path::new(DIR)).unwrap(), [snapshot_id(5).file_name()]);
}

#[test]
fn import_older_than_the_newest_snapshot_is_rejected() {
    let (here, there) = (SimDisk::new(), SimDisk::new());
    let (from, to) = (open_store(&here), open_store(&there));
    write_snapshot(&from, 4, &sample_blocks(4)).unwrap();
    write_snapshot(&to, 5, &sample_blocks(5)).unwrap();
    let verified = import_and_verify(&to, from.read_raw(snapshot_id(4)).unwrap()).unwrap();
    assert!(verified.publish().is_err());
    assert_eq!(list_snapshot_indexes(&to), [5]);
}

#[test]
fn reader_keeps_working_after_its_snapshot_is_removed() {
    let disk = SimDisk::new();
    let store = open_store(&disk);
    write_snapshot(&store, 10, &sample_blocks(10)).unwrap();
    let reader = store.read(snapshot_id(10)).unwrap();
    for index in [20, 30] {
        write_snapshot(&store, index, &sample_blocks(index)).unwrap();
    }
    assert_eq!(list_snapshot_indexes(&store), [30, 20]);
    assert_eq!(reader.map(Result::unwrap).collect::<Vec<_>>(), sample_blocks(10));
}

#[test]
fn other_files_in_the_directory_are_left_alone() {
    let disk = SimDisk::new();
    disk.create_dir_all(Path::new(DIR)).unwrap();
    for name in ["README", "1-1.snap", "x-y.snap", "00000000000000000001.snap"] {
        disk.create_synced_file(&Path::new(DIR).join(name), b"mine");
    }
    let store = open_store(&disk);
    for index in [10, 20, 30] {
        write_snapshot(&store, index, &sample_blocks(index)).unwrap();
    }
    assert_eq!(disk.list(Path::new(DIR)).unwrap().len(), 6);
    assert_eq!(list_snapshot_indexes(&store), [30, 20]);
}

#[test]
fn removed_file_is_freed_only_after_its_last_reader_is_dropped() {
    let disk = SimDisk::new();
    let (store, elsewhere) = (open_store(&disk), open_store(&SimDisk::new()));
    let names = || disk.list(Path::new(DIR)).unwrap();
    write_snapshot(&elsewhere, 10, &large_blocks(10)).unwrap();
    // The file is opened before it gets its final name.
    let imported = import_and_verify(&store, elsewhere.read_raw(snapshot_id(10)).unwrap()).unwrap();
    let bytes = imported.read().unwrap().random_access_handle();
    imported.publish().unwrap();
    drop(imported);
    let mut whole = vec![0; usize::try_from(bytes.file_bytes()).unwrap()];
    bytes.read(&mut whole, 0).unwrap();
    for index in [20, 30, 40] {
        write_snapshot(&store, index, &sample_blocks(index)).unwrap();
        let mut again = vec![0; whole.len()];
        bytes.read(&mut again, 0).unwrap();
        assert!(again == whole, "what is read from has changed");
    }
    assert_eq!((list_snapshot_indexes(&store), names().len()), (vec![40, 30], 3));
    drop(bytes);
    write_snapshot(&store, 50, &sample_blocks(50)).unwrap();
    assert_eq!((list_snapshot_indexes(&store), names().len()), (vec![50, 40], 2), "its space is not freed");
}

#[test]
fn only_the_next_snapshot_and_unread_removed_files_count_as_space_that_comes_back() {
    let store = open_store(&SimDisk::new());
    let measure = || {
        let sizes = store.measure_sizes();
        (sizes.written_bytes, sizes.removed_bytes)
    };
    let first = write_snapshot(&store, 1, &sample_blocks(1)).unwrap();
    let reader = store.read(snapshot_id(1)).unwrap();
    write_snapshot(&store, 2, &sample_blocks(2)).unwrap();
    write_snapshot(&store, 3, &sample_blocks(3)).unwrap();
    let mut upload = store.import().unwrap();
    upload.write(&vec![0; 1 << 20]).unwrap();
    assert_eq!(measure(), (0, 0));

    drop(reader);
    let mut next = store.begin_snapshot(make_meta(4)).unwrap();
    next.count_as_next_snapshot();
    next.write_block(&vec![0; 300_000]).unwrap();
    assert_eq!(measure(), (next.next_block_offset() - format::FRAME_BYTES as u64, first.file_bytes));
}

#[test]
fn received_snapshot_can_be_published_again() {
    let (disk, store) = (SimDisk::new(), open_store(&SimDisk::new()));
    write_snapshot(&open_store(&disk), 1, &sample_blocks(1)).unwrap();
    let mut import = store.import().unwrap();
    import.write(&disk.contents(&snapshot_path(1)).unwrap()).unwrap();
    let import = import.verify().unwrap();
    assert_eq!(import.publish().unwrap(), import.publish().unwrap());
    assert_eq!(newest_index_and_damaged_count(&store), (Some(1), 0));
}

#[test]
fn crash_points_pass_with_encryption() {
    for test in [
        a_power_cut_after_any_step_leaves_a_good_snapshot,
        disk_error_at_any_step_is_reported_and_keeps_older_snapshots,
        partly_freed_snapshot_never_reappears_after_a_crash,
        a_snapshot_may_be_empty_or_larger_than_every_buffer,
        reader_keeps_working_after_its_snapshot_is_removed,
    ] {
        crate::encryption::tests::run_with_encryption(test);
    }
}
