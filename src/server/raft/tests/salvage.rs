//! Damages a log at every place, and checks what a start makes of it.

use crate::log::salvage::{copy_readable_log, open_log};
use crate::log::store::LogStore;
use crate::protocol::entry::{self, Entry};
use crate::protocol::types::{LogBatch, Vote, to_log_id};
use crate::protocol::wire;
use bytes::Bytes;
use openraft::EntryPayload;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tenure_model::{LogPosition, codec};
use tenure_storage::disk::Disk;
use tenure_storage::encryption::Keyring;
use tenure_storage::simdisk::{Operation, SimDisk, Survivors};
use tenure_storage::snapshot::{SnapshotMeta, SnapshotStore};
use tenure_storage::wal::{Threading, Wal, WalEntry, WalError, WalOptions};

const DIR: &str = "/data/wal";
const SNAPSHOT: LogPosition = LogPosition { term: 1, node: 1, index: 12 };
const LAST: LogPosition = LogPosition { term: 3, node: 1, index: 24 };
const LAST_TERM: u64 = 4;
const BLOCK_BYTES: usize = 512;

fn build_options(dir: &str) -> WalOptions {
    WalOptions { segment_bytes: 2048, threading: Threading::Pumped, ..WalOptions::new(dir, Arc::new(|_| {})) }
}

fn open_snapshots(disk: &SimDisk) -> SnapshotStore {
    SnapshotStore::open(Arc::new(disk.clone()), "/data/snapshot").unwrap()
}

fn append(wal: &Wal, term: u64, indexes: Range<u64>) {
    for index in indexes {
        let payload = EntryPayload::Normal(LogBatch { bytes: format!("{:.<90}", format!("<{index}>")).into() });
        let bytes = entry::encode(&Entry { log_id: to_log_id(LogPosition { term, node: 1, index }), payload }).unwrap();
        wal.append(vec![WalEntry { index, bytes }], Box::new(drop));
        wal.run_writer_inline();
    }
}

/// Writes a log in which term 3 has replaced the entries of term 2.
fn write_log(is_replicated: bool) -> (SimDisk, Wal) {
    let disk = SimDisk::new();
    let (membership, extra) = (Bytes::new(), Bytes::new());
    let meta = SnapshotMeta { cluster_id: 1, last: SNAPSHOT, membership, revision: 0, created_wall_ms: 0, extra };
    open_snapshots(&disk).begin_snapshot(meta).unwrap().finish().unwrap();
    let (wal, _) = Wal::open(Arc::new(disk.clone()), build_options(DIR)).unwrap();
    wal.set_replicated(is_replicated);
    wal.purge(2, codec::encode(&LogPosition { index: 2, ..SNAPSHOT }).unwrap().into(), Box::new(drop));
    for (term, indexes) in [(1, 3..19), (2, 19..21), (3, 19..25), (LAST_TERM, 25..25)] {
        wal.truncate_after(indexes.start - 1, Box::new(drop));
        wal.save_vote(wire::encode(&Vote::new(term, 1)).unwrap().into(), Box::new(drop));
        append(&wal, term, indexes);
    }
    wal.run_writer_inline();
    (disk, wal)
}

/// Returns the disk after a kill, and after a clean stop.
fn write_stopped_logs(is_replicated: bool) -> [SimDisk; 2] {
    let (disk, wal) = write_log(is_replicated);
    let killed = disk.fork();
    wal.close();
    [killed, disk]
}

fn read_files(disk: &SimDisk) -> Vec<(PathBuf, Vec<u8>)> {
    let paths = disk.list(Path::new(DIR)).unwrap().into_iter().map(|name| Path::new(DIR).join(name));
    paths.map(|path| (path.clone(), disk.contents(&path).unwrap())).collect()
}

fn for_each_damage(disk: &SimDisk, check: impl Fn(&SimDisk, &str)) {
    for (path, good) in read_files(disk) {
        let run = |what: String, damage: &dyn Fn(&SimDisk)| {
            let disk = disk.fork();
            damage(&disk);
            check(&disk, &format!("{}: {what}", path.display()));
        };
        let write =
            |disk: &SimDisk, bytes: &[u8], at: usize| disk.open(&path).unwrap().write_at(bytes, at as u64).unwrap();
        run("removed".to_owned(), &|disk| disk.remove(&path).unwrap());
        for at in (0..good.iter().rposition(|byte| *byte != 0).unwrap_or(0)).step_by(7) {
            run(format!("flip at {at}"), &|disk| write(disk, &[good[at] ^ 1], at));
            run(format!("zeros at {at}"), &|disk| write(disk, &[0; BLOCK_BYTES], at));
            run(format!("cut at {at}"), &|disk| disk.open(&path).unwrap().set_len(at as u64).unwrap());
        }
    }
}

fn damage_entry(disk: &SimDisk, index: u64) {
    let marker = format!("<{index}>");
    for (path, bytes) in read_files(disk) {
        if let Some(at) = bytes.windows(marker.len()).position(|window| window == marker.as_bytes()) {
            let file = disk.open(&path).unwrap();
            file.write_at(b"!", at as u64).and_then(|()| file.sync_data()).unwrap();
        }
    }
}

fn start(disk: &SimDisk) -> Result<LogStore, WalError> {
    let (wal, recovered) = open_log(Arc::new(disk.clone()), build_options(DIR), &open_snapshots(disk))?;
    Ok(LogStore::new(wal, &recovered).unwrap())
}

fn assert_nothing_is_forgotten(log: &LogStore, case: &str) {
    assert_eq!(log.vote_term(), LAST_TERM, "{case}");
    assert!(log.purged_position().unwrap().index <= SNAPSHOT.index, "{case}");
    match log.lost_at_startup() {
        Some(lost) => assert!(lost >= to_log_id(LAST), "{case}: {lost}"),
        None => assert_eq!(log.last_position(), Some(LAST), "{case}"),
    }
    let entries = log.read_raw_entries(0, u64::MAX, usize::MAX).unwrap();
    let has_term =
        |term| entries.iter().any(|found| entry::decode_log_id(&found.bytes).unwrap().leader_id.term == term);
    assert!(!(has_term(2) && has_term(3)), "{case}: truncated entries are spliced in");
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn member_with_peers_always_starts_and_knows_what_it_lacks() {
    for (disk, is_closed) in write_stopped_logs(true).iter().zip([false, true]) {
        for_each_damage(disk, |disk, case| {
            let log = start(disk).unwrap_or_else(|error| panic!("{case}: {error}"));
            assert_nothing_is_forgotten(&log, case);
            assert!(!is_closed || log.lost_at_startup() <= Some(to_log_id(LAST)), "{case}: the end was known");
        });
    }
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn only_member_starts_with_every_entry_or_leaves_its_log_alone() {
    for disk in write_stopped_logs(false) {
        for_each_damage(&disk, |disk, case| {
            let before = read_files(disk);
            let is_cut = copy_readable_log(
                disk,
                Path::new(DIR),
                &Keyring::default(),
                &build_options("/copy"),
                &open_snapshots(disk),
            );
            let (_, copy) = Wal::open(Arc::new(disk.clone()), build_options("/copy")).unwrap();
            assert!(is_cut.unwrap() || copy.last_index == Some(LAST.index), "{case}");
            let Ok(log) = start(disk) else { return assert_eq!(read_files(disk), before, "{case}") };
            assert_nothing_is_forgotten(&log, case);
            assert_eq!(log.lost_at_startup(), None, "{case}");
        });
    }
}

#[test]
fn damage_that_a_snapshot_covers_costs_nothing() {
    for (disk, index) in
        write_stopped_logs(false).iter().flat_map(|disk| (3..=SNAPSHOT.index).map(|at| (disk.fork(), at)))
    {
        damage_entry(&disk, index);
        disk.open(&read_files(&disk)[0].0).unwrap().write_at(&[0; BLOCK_BYTES], 0).unwrap();
        assert_eq!(start(&disk).unwrap().last_position(), Some(LAST), "entry {index} and the file's header");
    }
}

#[test]
fn member_does_not_start_if_both_copies_of_the_vote_may_be_lost() {
    let [disk, _] = write_stopped_logs(true);
    damage_entry(&disk, 15);
    disk.remove(&Path::new(DIR).join("ANCHOR.spare")).unwrap();
    assert!(start(&disk).is_err());

    let [killed, _] = write_stopped_logs(true);
    let files = read_files(&killed);
    for (path, bytes) in files.iter().rev().filter(|(_, bytes)| bytes[0] != 0).take(2) {
        let last = bytes.iter().rposition(|byte| *byte != 0).unwrap();
        killed.open(path).unwrap().write_at(b"!", last as u64).unwrap();
    }
    assert!(start(&killed).is_err(), "the last record may not be a torn write");
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn loss_is_remembered_after_a_power_cut_at_any_step_and_after_more_damage() {
    let [_, damaged] = write_stopped_logs(true);
    damage_entry(&damaged, 23);
    let finished = damaged.fork();
    let before = finished.operation_count();
    drop(start(&finished).unwrap());
    for (steps, seed) in
        (0..=finished.operation_count() - before).flat_map(|steps| (0..8).map(move |seed| (steps, seed)))
    {
        let disk = damaged.fork();
        let snapshots = open_snapshots(&disk);
        disk.cut_power_after(disk.operation_count() + steps);
        drop(open_log(Arc::new(disk.clone()), build_options(DIR), &snapshots));
        disk.crash(Survivors::Seeded(seed));
        let log = start(&disk).unwrap();
        assert_nothing_is_forgotten(&log, &format!("{steps} steps, seed {seed}"));
        assert_eq!(log.last_position().unwrap().index, 22);
    }
    for_each_damage(&finished, |disk, case| assert_nothing_is_forgotten(&start(disk).unwrap(), case));
}

fn list_segments(disk: &SimDisk) -> Vec<PathBuf> {
    read_files(disk).into_iter().map(|(path, _)| path).filter(|path| path.extension().unwrap() == "wal").collect()
}

/// Starts with read errors in these files, and returns the disk after a kill.
fn start_with_read_errors(disk: &SimDisk, paths: &[PathBuf]) -> SimDisk {
    let disk = disk.fork();
    paths.iter().for_each(|path| disk.make_unreadable(path));
    let log = start(&disk).unwrap();
    assert_nothing_is_forgotten(&log, &format!("{paths:?}"));
    disk.fork()
}

fn assert_all_comes_back(disk: &SimDisk, case: &str) {
    disk.make_readable();
    let is_cut =
        copy_readable_log(disk, Path::new(DIR), &Keyring::default(), &build_options("/copy"), &open_snapshots(disk))
            .unwrap();
    let (_, copy) = Wal::open(Arc::new(disk.clone()), build_options("/copy")).unwrap();
    assert_eq!((is_cut, copy.last_index), (false, Some(LAST.index)), "{case}: recover");
    let log = start(disk).unwrap();
    assert_nothing_is_forgotten(&log, case);
    assert_eq!(log.lost_at_startup(), None, "{case}");
}

#[test]
fn read_errors_that_pass_cost_nothing_however_many_starts_they_hit() {
    for disk in write_stopped_logs(true) {
        let all = list_segments(&disk);
        for paths in all.chunks(1).chain([&all[..]]) {
            let mut disk = start_with_read_errors(&disk, paths);
            for starts in 1..=3 {
                assert_all_comes_back(&disk.fork(), &format!("{paths:?}, {starts} starts"));
                disk = start_with_read_errors(&disk, &list_segments(&disk));
            }
        }
    }
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn entries_come_back_after_a_power_cut_at_any_step_of_either_start() {
    let [intact, _] = write_stopped_logs(true);
    let (unreadable, salvaged) = (intact.fork(), start_with_read_errors(&intact, &list_segments(&intact)));
    list_segments(&intact).iter().for_each(|path| unreadable.make_unreadable(path));
    salvaged.make_readable();
    for (before, name) in [(unreadable, "salvage"), (salvaged, "recall")] {
        let finished = before.fork();
        drop(start(&finished).unwrap());
        let steps_max = finished.operation_count() - before.operation_count();
        for (steps, seed) in (0..=steps_max).flat_map(|steps| (0..8).map(move |seed| (steps, seed))) {
            let disk = before.fork();
            let snapshots = open_snapshots(&disk);
            disk.cut_power_after(disk.operation_count() + steps);
            drop(open_log(Arc::new(disk.clone()), build_options(DIR), &snapshots));
            disk.crash(Survivors::Seeded(seed));
            assert_all_comes_back(&disk, &format!("{name}, {steps} steps, seed {seed}"));
        }
    }
}

#[test]
fn segments_that_were_set_aside_without_an_anchor_come_back_despite_a_later_read_error() {
    let [_, intact] = write_stopped_logs(true);
    let disk = start_with_read_errors(&intact, &list_segments(&intact));
    let (anchor, _) =
        read_files(&disk).into_iter().find(|(path, _)| path.to_string_lossy().contains(".anchor")).unwrap();
    disk.remove(&anchor).unwrap();
    assert_all_comes_back(&start_with_read_errors(&disk, &list_segments(&disk)), "a clean stop shows the end");
}

#[test]
fn entries_that_come_back_never_replace_those_of_a_later_leader() {
    let [_, intact] = write_stopped_logs(true);
    let disk = start_with_read_errors(&intact, &list_segments(&intact));
    let (wal, _) = Wal::open(Arc::new(disk.clone()), build_options(DIR)).unwrap();
    append(&wal, 1, SNAPSHOT.index + 1..19);
    append(&wal, LAST_TERM, 19..20);
    wal.close();
    disk.make_readable();
    assert_eq!(start(&disk).unwrap().last_position(), Some(LogPosition { term: LAST_TERM, node: 1, index: 19 }));
}

#[test]
fn scrub_finds_damage_in_any_entry_and_mends_the_anchor() {
    let find_damage = |wal: &Wal| {
        let mut check = wal.begin_check();
        while check.check_next_records(200).unwrap().is_some() {}
        check.damaged_segment
    };
    for index in 3..=LAST.index {
        let (disk, wal) = write_log(false);
        assert_eq!((find_damage(&wal), wal.mend_anchor().unwrap()), (None, false));
        damage_entry(&disk, index);
        disk.remove(&Path::new(DIR).join("ANCHOR.spare")).unwrap();
        assert!(find_damage(&wal).is_some(), "entry {index}");
        assert_eq!([wal.mend_anchor().unwrap(), wal.mend_anchor().unwrap()], [true, false]);
    }
}

#[test]
fn append_takes_one_flush() {
    let (disk, wal) = write_log(true);
    let before = disk.trace().len();
    append(&wal, LAST_TERM, 25..26);
    assert_eq!(disk.trace()[before..].iter().filter(|(operation, _)| *operation == Operation::SyncData).count(), 1);
}

#[test]
fn damaged_header_of_any_file_costs_nothing() {
    let [killed, _] = write_stopped_logs(false);
    for (path, _) in read_files(&killed) {
        let disk = killed.fork();
        disk.open(&path).unwrap().write_at(b"!", 20).unwrap();
        assert_eq!(start(&disk).unwrap().last_position(), Some(LAST), "{}", path.display());
    }
}

#[test]
fn vote_survives_a_power_cut_that_also_destroys_its_record() {
    let (disk, wal) = write_log(true);
    let segments = read_files(&disk).into_iter().filter(|(path, _)| path.extension().unwrap() == "wal");
    wal.save_vote(wire::encode(&Vote::new(LAST_TERM + 1, 1)).unwrap().into(), Box::new(drop));
    wal.run_writer_inline();
    let disk = disk.fork();
    disk.crash(Survivors::Nothing);
    segments.for_each(|(path, before)| disk.create_synced_file(&path, &before));
    assert_eq!(start(&disk).unwrap().vote_term(), LAST_TERM + 1);
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn short_file_does_not_pass_for_a_torn_write_when_a_power_cut_leaves_the_anchor_behind() {
    let (disk, wal) = write_log(true);
    let anchor = Path::new(DIR).join("ANCHOR.spare");
    let old_anchor = disk.contents(&anchor).unwrap();
    append(&wal, LAST_TERM, 25..28);
    disk.open(&anchor).unwrap().write_at(&old_anchor, 0).unwrap();
    let (path, bytes) = read_files(&disk).into_iter().rfind(|(path, _)| path.extension().unwrap() == "wal").unwrap();
    for len in 0..bytes.len() as u64 {
        let disk = disk.fork();
        disk.open(&path).unwrap().set_len(len).unwrap();
        let log = start(&disk).unwrap();
        let known_end = log.lost_at_startup().or(log.last_position().map(to_log_id));
        assert!(known_end >= Some(to_log_id(LogPosition { term: LAST_TERM, node: 1, index: 27 })), "cut at {len}");
    }
}
