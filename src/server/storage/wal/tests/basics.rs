//! Tests of the log's normal operation.

use super::harness::*;
use crate::disk::Disk;
use crate::realdisk::RealDisk;
use crate::simdisk::{Operation, SimDisk, Survivors};
use crate::wal::{
    CompletionCallback, SHORT_SEGMENT_BYTES, SHORT_SEGMENTS_MAX, Threading, Wal, WalEntry, WalOptions, segment,
};
use bytes::Bytes;
use parking_lot::Mutex;
use std::path::Path;
use std::sync::{Arc, mpsc};
use std::time::Duration;

fn expect_success_callback() -> CompletionCallback {
    Box::new(|outcome| outcome.unwrap())
}

fn open_new_driver(segment_bytes: u64) -> Driver {
    Driver::open(&SimDisk::new(), segment_bytes, None).unwrap()
}

fn close_and_reopen(driver: &Driver, segment_bytes: u64) -> Driver {
    driver.wal.close();
    Driver::open(&driver.disk, segment_bytes, None).unwrap()
}

#[test]
fn a_new_log_is_empty() {
    let driver = open_new_driver(2048);
    assert!(driver.latest_model().has_same_state(&Model::default()));
    assert_eq!(driver.wal.first_index(), None);
    assert_eq!(driver.wal.read(0, 10, 100).unwrap(), []);
    let again = close_and_reopen(&driver, 2048);
    assert!(again.latest_model().has_same_state(&Model::default()));
}

#[test]
fn entries_are_readable_before_they_are_durable() {
    let mut driver = open_new_driver(2048);
    driver.queue_call(&Call::Append(vec![5, 6]));
    assert_eq!(driver.outcomes.lock().acked, 0);
    assert!(model_from_wal(&driver.wal).has_same_state(driver.latest_model()));
    driver.queue_call(&Call::Truncate(1));
    assert!(model_from_wal(&driver.wal).has_same_state(driver.latest_model()));
    driver.wal.run_writer_inline();
    assert_eq!(driver.outcomes.lock().acked, 3);
}

#[test]
fn many_calls_share_one_write_and_one_sync() {
    let mut driver = open_new_driver(1 << 16);
    let before = driver.disk.operation_count();
    driver.queue_and_write(&[
        Call::Vote,
        Call::Append(vec![100; 20]),
        Call::Append(vec![100]),
        Call::Committed,
        Call::Truncate(3),
    ]);
    assert_eq!(trace_segments(&driver.disk, usize::try_from(before).unwrap()), [Operation::Write, Operation::SyncData]);
    assert_eq!(driver.outcomes.lock().acked, 23);
}

#[test]
fn a_committed_position_alone_writes_nothing() {
    let mut driver = open_new_driver(1 << 16);
    let before = driver.disk.operation_count();
    driver.queue_call(&Call::Committed);
    driver.wal.run_writer_inline();
    assert_eq!(driver.disk.operation_count(), before);
    let committed = driver.wal.committed();
    let again = close_and_reopen(&driver, 1 << 16);
    assert_eq!(again.wal.committed(), committed, "close writes it");
}

#[test]
fn everything_survives_a_clean_restart() {
    let mut driver = open_new_driver(2048);
    driver.queue_and_write(&mixed_calls());
    let committed = driver.wal.committed();
    let again = close_and_reopen(&driver, 2048);
    assert!(again.latest_model().has_same_state(driver.latest_model()));
    assert_eq!(again.wal.committed(), committed);
    driver.wal.close();
    let before = again.disk.operation_count();
    let third = close_and_reopen(&again, 2048);
    let writes = trace_segments(&third.disk, usize::try_from(before).unwrap());
    assert!(!writes.contains(&Operation::Write), "an end that is marked is left alone");
}

#[test]
fn a_restart_with_another_segment_size_works() {
    let mut driver = open_new_driver(2048);
    driver.queue_and_write(&mixed_calls());
    for segment_bytes in [1024, 8192, 2048] {
        let newest = driver.latest_model().clone();
        driver = close_and_reopen(&driver, segment_bytes);
        assert!(driver.latest_model().has_same_state(&newest));
        driver.queue_and_write(&[Call::Append(vec![600; 8])]);
    }
}

#[test]
fn uncached_entries_are_read_correctly_from_disk() {
    let mut driver = open_new_driver(4096);
    for _ in 0..40 {
        driver.queue_and_write(&[Call::Append(vec![150, 20])]);
    }
    assert!(driver.disk.list(Path::new(DIR)).unwrap().len() > 3);
    assert!(model_from_wal(&driver.wal).has_same_state(driver.latest_model()));
    assert_eq!(driver.wal.read(3, 70, 400).unwrap().len(), 6, "ends with the entry that reaches the limit");
    driver.disk.fail_reads(true);
    assert!(driver.wal.read(0, 1, 0).is_err(), "old entries are on disk only");
    assert_eq!(driver.wal.read(79, 80, 0).unwrap().len(), 1, "new ones in memory");
}

#[test]
fn uncached_entry_corrupted_on_disk_fails_to_read() {
    let mut driver = open_new_driver(1 << 16);
    for _ in 0..20 {
        driver.queue_and_write(&[Call::Append(vec![200])]);
    }
    let path = Path::new(DIR).join(&segment_files(&driver.disk)[0]);
    let file = driver.disk.open(&path).unwrap();
    let at =
        u64::try_from(driver.disk.contents(&path).unwrap().windows(8).position(|w| w == 3_u64.to_le_bytes()).unwrap());
    file.write_at(b"X", at.unwrap() + 20).unwrap();
    let outcomes: Vec<bool> = (0..20).map(|index| driver.wal.read(index, index + 1, 0).is_ok()).collect();
    assert!(outcomes.contains(&false), "the damaged entry is refused");
    assert!(outcomes.contains(&true), "the others are not");
}

#[test]
fn purge_deletes_whole_segments_and_keeps_the_vote() {
    let mut driver = open_new_driver(2048);
    driver.queue_and_write(&[Call::Vote]);
    for _ in 0..20 {
        driver.queue_and_write(&[Call::Append(vec![400])]);
    }
    let before = segment_files(&driver.disk).len();
    assert!(before >= 5);
    driver.queue_and_write(&[Call::Purge(9)]);
    let names = segment_files(&driver.disk);
    assert!(names.len() < before && names[0] != "0000000001.wal", "{names:?}");
    assert_eq!(file_names_with_suffix(&driver.disk, ".dropped"), [""; 0], "their space is freed");
    let steps = driver.disk.trace().iter().filter(|(kind, _)| *kind == Operation::SetLen).count();
    assert!(steps >= 7 * (before - names.len()), "a part at a time: {steps}");
    assert!(model_from_wal(&driver.wal).has_same_state(driver.latest_model()));
    driver.disk.crash(Survivors::Nothing);
    driver.wal.close_without_flushing();
    let again = Driver::open(&driver.disk, 2048, None).unwrap();
    assert!(again.latest_model().vote.is_some());
    assert!(again.latest_model().has_same_state(driver.latest_model()));
}

#[test]
fn dropped_segment_stays_intact_while_it_has_a_reader() {
    let mut driver = open_new_driver(2048);
    driver.queue_and_write(&vec![Call::Append(vec![400]); 20]);
    let path = Path::new(DIR).join("0000000001.wal");
    let whole = driver.disk.contents(&path).unwrap();
    let read = driver.wal.inner.shared.state.lock().files[&1].clone();
    driver.queue_and_write(&[Call::Purge(9)]);
    assert_eq!(file_names_with_suffix(&driver.disk, ".dropped"), ["0000000001.wal.dropped"]);
    let mut found = vec![0; whole.len()];
    assert_eq!(read.file.read_at(&mut found, 0).unwrap(), whole.len());
    assert_eq!(found, whole);
    drop(read);
    driver.queue_and_write(&[Call::Vote]);
    assert_eq!(file_names_with_suffix(&driver.disk, ".dropped"), [""; 0]);
}

#[test]
fn partly_freed_segments_are_removed_at_the_next_start() {
    let mut driver = open_new_driver(2048);
    driver.queue_and_write(&vec![Call::Append(vec![400]); 20]);
    let read = driver.wal.inner.shared.state.lock().files[&1].clone();
    driver.queue_and_write(&[Call::Purge(9)]);
    drop(read);
    let again = close_and_reopen(&driver, 2048);
    assert_eq!(file_names_with_suffix(&again.disk, ".dropped"), [""; 0]);
    assert!(again.latest_model().has_same_state(driver.latest_model()));
}

#[test]
fn purge_beyond_the_end_restarts_the_log_after_that_index() {
    let mut driver = open_new_driver(2048);
    driver.queue_and_write(&[Call::Append(vec![100; 3]), Call::Purge(1000), Call::Append(vec![5])]);
    assert_eq!(driver.wal.first_index(), Some(1001));
    let again = close_and_reopen(&driver, 2048);
    assert!(again.latest_model().has_same_state(driver.latest_model()));
    assert_eq!(again.wal.first_index(), Some(1001));
}

#[test]
fn preallocated_segment_keeps_the_log_writable_on_a_full_disk() {
    let mut driver = open_new_driver(4096);
    // Two segments and the anchor.
    driver.disk.set_capacity(Some(3 * 4096));
    assert!(driver.wal.preallocated_free_bytes() > 4096);
    driver.queue_and_write(&[Call::Append(vec![2000]), Call::Append(vec![2000]), Call::Append(vec![500])]);
    assert_eq!(driver.outcomes.lock().acked, 3, "the reserve was used");
    assert!(driver.wal.preallocated_free_bytes() < 4096, "and could not be made anew");
    driver.queue_and_write(&[Call::Purge(1), Call::Append(vec![100])]);
    assert_eq!(driver.outcomes.lock().acked, 5);
    assert_eq!(driver.outcomes.lock().fatal, 0);
    assert!(driver.wal.preallocated_free_bytes() > 4096, "the deleted segment's space is reserved again");
    driver.queue_and_write(&[Call::Append(vec![1000; 20])]);
    assert_eq!(driver.outcomes.lock().fatal, 1, "beyond the reserve a full disk is final");
}

#[test]
fn append_with_an_index_gap_is_fatal() {
    let driver = open_new_driver(2048);
    let outcome = Arc::new(Mutex::new(None));
    let seen = outcome.clone();
    let entry = |index| WalEntry { index, bytes: Bytes::new() };
    driver.wal.append(vec![entry(0), entry(2)], Box::new(move |result| *seen.lock() = Some(result)));
    assert!(matches!(*outcome.lock(), Some(Err(_))));
    assert_eq!(driver.outcomes.lock().fatal, 1);
}

#[test]
fn calls_after_close_are_rejected_but_not_fatal() {
    let mut driver = open_new_driver(2048);
    driver.wal.close();
    driver.queue_call(&Call::Vote);
    let told = driver.outcomes.lock();
    assert_eq!((told.acked, told.rejected, told.fatal), (0, 1, 0));
}

#[test]
fn an_empty_append_is_acknowledged_in_order() {
    let mut driver = open_new_driver(2048);
    driver.queue_call(&Call::Append(vec![5]));
    driver.queue_call(&Call::Append(vec![]));
    driver.wal.run_writer_inline();
    driver.queue_call(&Call::Append(vec![]));
    driver.wal.run_writer_inline();
    assert_eq!(driver.outcomes.lock().acked, 3);
}

fn real_disk_options(dir: &Path) -> WalOptions {
    let mut options = WalOptions::new(dir.join("wal"), Arc::new(|fault| panic!("{fault}")));
    options.segment_bytes = 1 << 16;
    options.cache_bytes = 4096;
    options.queue_bytes = 10_000;
    options
}

#[test]
fn concurrent_appends_and_reads_work_on_a_real_disk() {
    let temp = tempfile::tempdir().unwrap();
    let (wal, _) = Wal::open(Arc::new(RealDisk), real_disk_options(temp.path())).unwrap();
    let (acks, acked) = mpsc::channel();
    for index in 0..300_u64 {
        let acks = acks.clone();
        let entry = WalEntry { index, bytes: make_payload(index, 400) };
        wal.append(vec![entry], Box::new(move |outcome| acks.send((index, outcome.is_ok())).unwrap()));
    }
    let reader = wal.clone();
    let read = std::thread::spawn(move || reader.read(0, 300, usize::MAX).unwrap());
    let order: Vec<(u64, bool)> = acked.iter().take(300).collect();
    assert_eq!(order, (0..300).map(|index| (index, true)).collect::<Vec<_>>());
    wal.save_vote(Bytes::from_static(b"v"), expect_success_callback());
    wal.close();
    let entries = read.join().unwrap();
    assert!(entries.iter().all(|entry| entry.bytes == make_payload(entry.index, 400)));
    let (wal, recovered) = Wal::open(Arc::new(RealDisk), real_disk_options(temp.path())).unwrap();
    assert_eq!((recovered.last_index, recovered.torn_bytes), (Some(299), 0));
    assert_eq!(recovered.vote, Some(Bytes::from_static(b"v")));
    assert_eq!(read_all_entries(&wal).unwrap().len(), 300);
}

#[test]
fn idle_log_writes_a_durability_mark() {
    let disk = SimDisk::new();
    let mut options = sim_disk_options(1 << 14, None, Arc::new(|fault| panic!("{fault}")));
    options.threading = Threading::Own;
    options.idle_mark = Some(Duration::from_millis(1));
    let (wal, _) = Wal::open(Arc::new(disk.clone()), options).unwrap();
    let (acks, acked) = mpsc::channel();
    let writes = |disk: &SimDisk| disk.trace().iter().filter(|(operation, _)| *operation == Operation::Write).count();
    // Count on the writer's thread, because the mark may be written before this thread wakes up.
    let counted = disk.clone();
    wal.append(
        vec![WalEntry { index: 0, bytes: make_payload(1, 50) }],
        Box::new(move |_| acks.send(writes(&counted)).unwrap()),
    );
    let acknowledged = acked.recv().unwrap();
    while writes(&disk) == acknowledged {
        std::thread::yield_now();
    }
    wal.close_without_flushing();
    // Damage the acknowledged entry. The mark after it proves that this is not a torn write.
    let path = Path::new(DIR).join(&segment_files(&disk)[0]);
    let mut bytes = disk.contents(&path).unwrap();
    let at = bytes.windows(8).rposition(|window| window == 1_u64.to_le_bytes()).unwrap();
    bytes[at] ^= 1;
    disk.remove(&path).unwrap();
    disk.create_synced_file(&path, &bytes);
    let error = Driver::open(&disk, 1 << 14, None).err().expect("damage is refused").to_string();
    assert!(error.contains("0000000001.wal") && error.contains("tenure recover"), "{error}");
}

#[test]
fn panicking_callback_fails_the_whole_log() {
    let told = Arc::new(Mutex::new(Outcomes::default()));
    let mut options = sim_disk_options(1 << 14, None, counting_fatal_handler(&told));
    options.threading = Threading::Own;
    let (wal, _) = Wal::open(Arc::new(SimDisk::new()), options).unwrap();
    wal.save_vote(Bytes::from_static(b"a"), Box::new(|_| panic!("planted by a test")));
    let (acks, acked) = mpsc::channel();
    wal.save_vote(Bytes::from_static(b"b"), Box::new(move |outcome| acks.send(outcome.is_ok()).unwrap()));
    assert!(!acked.recv().unwrap_or(false));
    wal.close();
    assert_eq!(told.lock().fatal, 1);
}

#[test]
fn last_handle_can_be_dropped_inside_a_callback() {
    let mut options = sim_disk_options(1 << 14, None, Arc::new(|fault| panic!("{fault}")));
    options.threading = Threading::Own;
    let (wal, _) = Wal::open(Arc::new(SimDisk::new()), options).unwrap();
    let handle = wal.clone();
    let (acks, acked) = mpsc::channel();
    wal.save_vote(
        Bytes::new(),
        Box::new(move |_| {
            drop(handle);
            acks.send(()).unwrap();
        }),
    );
    drop(wal);
    acked.recv().unwrap();
}

#[test]
fn log_with_many_short_segments_goes_on_with_long_ones() {
    let (temp, long) = (tempfile::tempdir().unwrap(), u64::from(SHORT_SEGMENT_BYTES) + 4096);
    let options = WalOptions::new(temp.path().join("wal"), Arc::new(|fault| panic!("{fault}")));
    let options = WalOptions { segment_bytes: long, threading: Threading::Pumped, ..options };
    let (wal, _) = Wal::open(Arc::new(RealDisk), options).unwrap();
    // Every third segment is queued before the one before it has a file.
    for index in 1..=SHORT_SEGMENTS_MAX as u64 + 4 {
        wal.append(vec![WalEntry { index, bytes: make_payload(index, 10) }], expect_success_callback());
        wal.cut_segment().unwrap();
        if index % 3 != 1 {
            wal.run_writer_inline();
        }
    }
    let lengths: Vec<u64> = (1..=u32::try_from(SHORT_SEGMENTS_MAX).unwrap() + 5)
        .map(|number| std::fs::read(temp.path().join("wal").join(segment::file_name(number))).unwrap())
        .map(|bytes| {
            assert_eq!(segment::Header::decode(&bytes).unwrap().0.allocated as usize, bytes.len());
            bytes.len() as u64
        })
        .collect();
    assert_eq!(lengths[..SHORT_SEGMENTS_MAX], [u64::from(SHORT_SEGMENT_BYTES); SHORT_SEGMENTS_MAX]);
    assert_eq!(lengths.last(), Some(&long));
    assert_eq!(wal.disk_bytes(), lengths.iter().sum::<u64>() + long);
}

#[test]
fn spare_that_did_not_fit_is_reserved_before_the_segment_is_full() {
    let mut driver = Driver::open(&SimDisk::new(), 4096, None).unwrap();
    driver.disk.set_capacity(Some(0));
    driver.queue_and_write(&[Call::Append(vec![3500])]);
    driver.queue_and_write(&[Call::Append(vec![1000])]);
    assert!(driver.wal.preallocated_free_bytes() < 4096, "the spare was used, and there is no room for the next");
    driver.disk.set_capacity(None);
    driver.queue_and_write(&[Call::Append(vec![1000])]);
    assert!(driver.wal.preallocated_free_bytes() > 4096);
}

#[test]
fn entry_without_its_key_is_not_damage_and_changes_nothing() {
    use crate::encryption::{DataKey, Keyring};
    use crate::wal::{WalError, has_only_entries_with_key};

    let disk = SimDisk::new();
    let open = |keys: Keyring| {
        Wal::open(
            Arc::new(disk.clone()),
            WalOptions { keys, cache_bytes: 0, ..sim_disk_options(2048, None, Arc::new(|_| {})) },
        )
    };
    let keys = |byte| Keyring::new(Some(&DataKey([byte; 32])), &[], tenure_env::draw_secret());
    let path = Path::new(DIR).join(segment::file_name(1));
    let entries: Vec<_> = (1..=2).map(|index| WalEntry { index, bytes: make_payload(index, 100) }).collect();
    for (entry, keys) in entries.iter().zip([Keyring::default(), keys(1)]) {
        let (wal, _) = open(keys.clone()).unwrap();
        wal.append(vec![entry.clone()], Box::new(drop));
        wal.close();
        assert_eq!(has_only_entries_with_key(&disk.contents(&path).unwrap(), keys.current_key()), entry.index == 1);
    }

    let before = disk.contents(&path);
    assert!(!has_only_entries_with_key(before.as_ref().unwrap(), None));
    for keys in [Keyring::default(), keys(2)] {
        assert!(matches!(open(keys), Err(WalError::CannotDecrypt { .. })));
        assert_eq!(disk.contents(&path), before);
    }
    assert_eq!(open(keys(1)).unwrap().0.read(1, 3, usize::MAX).unwrap(), entries);
}
