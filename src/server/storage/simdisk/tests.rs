//! Tests of the simulated disk itself: what it loses, keeps and refuses.

use super::*;

fn disk_with_file(name: &str) -> (SimDisk, Arc<dyn DiskFile>) {
    let disk = SimDisk::new();
    disk.create_dir_all(Path::new("/d")).unwrap();
    let file = disk.create(&Path::new("/d").join(name)).unwrap();
    (disk, file)
}

fn test_path(name: &str) -> PathBuf {
    Path::new("/d").join(name)
}

#[test]
fn a_crash_loses_what_was_not_synced() {
    let (disk, file) = disk_with_file("a");
    file.write_at(b"kept", 0).unwrap();
    file.sync_data().unwrap();
    disk.sync_dir(Path::new("/d")).unwrap();
    file.write_at(b"lost", 5000).unwrap();
    disk.create(&test_path("b")).unwrap();
    disk.rename(&test_path("a"), &test_path("c")).unwrap();
    assert_eq!(disk.list(Path::new("/d")).unwrap(), ["b", "c"]);
    disk.crash(Survivors::Nothing);
    assert_eq!(disk.list(Path::new("/d")).unwrap(), ["a"]);
    assert_eq!(disk.contents(&test_path("a")).unwrap(), b"kept");
    assert!(file.write_at(b"x", 0).is_err(), "handles from before the crash are dead");
}

#[test]
fn a_synced_file_without_a_synced_directory_is_gone() {
    let (disk, file) = disk_with_file("a");
    file.write_at(b"data", 0).unwrap();
    file.sync_data().unwrap();
    disk.crash(Survivors::Nothing);
    assert!(disk.list(Path::new("/d")).unwrap().is_empty());
}

#[test]
fn seeded_crashes_are_reproducible_and_keep_different_pages() {
    let mut seen = BTreeSet::new();
    for seed in 0..40 {
        let run = || {
            let (disk, file) = disk_with_file("a");
            file.allocate(4 * 4096).unwrap();
            file.sync_data().unwrap();
            disk.sync_dir(Path::new("/d")).unwrap();
            file.write_at(&[7; 4 * 4096], 0).unwrap();
            disk.crash(Survivors::Seeded(seed));
            disk.contents(&test_path("a")).unwrap()
        };
        let bytes = run();
        assert_eq!(bytes, run());
        assert!(bytes.chunks(4096).all(|page| page == [7; 4096] || page == [0; 4096]), "a page is kept or lost whole");
        seen.insert(bytes);
    }
    assert!(seen.len() > 8, "only {} of 16 subsets were seen", seen.len());
}

#[test]
fn crash_can_keep_all_unsynced_state() {
    let (disk, file) = disk_with_file("a");
    file.write_at(b"data", 3).unwrap();
    disk.rename(&test_path("a"), &test_path("b")).unwrap();
    disk.crash(Survivors::Everything);
    assert_eq!(disk.contents(&test_path("b")).unwrap(), b"\0\0\0data");
}

#[test]
fn rename_that_survives_a_crash_never_moves_an_earlier_file_of_the_same_name() {
    let (disk, old) = disk_with_file("a");
    old.write_at(b"old", 0).unwrap();
    old.sync_data().unwrap();
    disk.sync_dir(Path::new("/d")).unwrap();
    disk.remove(&test_path("a")).unwrap();
    let new = disk.create(&test_path("a")).unwrap();
    new.write_at(b"new", 0).unwrap();
    new.sync_data().unwrap();
    disk.rename(&test_path("a"), &test_path("b")).unwrap();
    let outcomes = (0..64).map(|seed| {
        let crashed = disk.fork();
        crashed.crash(Survivors::Seeded(seed));
        let read =
            |name| crashed.contents(&test_path(name)).map_or("-".into(), |bytes| String::from_utf8(bytes).unwrap());
        format!("a: {}, b: {}", read("a"), read("b"))
    });
    let expected = ["a: -, b: -", "a: -, b: new", "a: new, b: -", "a: old, b: -"];
    assert_eq!(outcomes.collect::<BTreeSet<_>>(), expected.map(String::from).into());
}

#[test]
fn data_of_a_failed_sync_is_lost_even_if_the_next_sync_succeeds() {
    let (disk, file) = disk_with_file("a");
    disk.sync_dir(Path::new("/d")).unwrap();
    file.write_at(b"data", 0).unwrap();
    disk.inject_fault(disk.operation_count(), Injected::Eio);
    assert!(file.sync_data().is_err());
    file.sync_data().unwrap();
    assert_eq!(disk.contents(&test_path("a")).unwrap(), b"data", "readable from the page cache");
    disk.crash(Survivors::Everything);
    assert_eq!(disk.contents(&test_path("a")).unwrap(), b"\0\0\0\0");
}

#[test]
fn injected_faults_hit_the_chosen_operation() {
    let (disk, file) = disk_with_file("a");
    disk.inject_fault(2, Injected::ShortWrite(2));
    disk.inject_fault(3, Injected::Enospc);
    disk.cut_power_after(4);
    file.write_at(b"abcd", 0).unwrap();
    assert!(file.write_at(b"xyz", 0).is_err());
    assert_eq!(disk.contents(&test_path("a")).unwrap(), b"xycd");
    assert_eq!(file.write_at(b"1", 0).unwrap_err().kind(), io::ErrorKind::StorageFull);
    assert!(file.sync_data().is_err(), "the power is off");
    assert_eq!(disk.operation_count(), 4);
    disk.restart_process();
    let file = disk.open(&test_path("a")).unwrap();
    file.write_at(b"ok", 0).unwrap();
    assert_eq!(disk.contents(&test_path("a")).unwrap(), b"okcd");
}

#[test]
fn capacity_is_enforced_and_freed() {
    let (disk, file) = disk_with_file("a");
    disk.set_capacity(Some(3 * 4096));
    file.allocate(2 * 4096).unwrap();
    assert_eq!(disk.free_bytes(Path::new("/d")).unwrap(), 4096);
    assert_eq!(file.allocate(4 * 4096).unwrap_err().kind(), io::ErrorKind::StorageFull);
    file.write_at(&[1; 4096], 4096).unwrap();
    disk.remove(&test_path("a")).unwrap();
    assert_eq!(disk.free_bytes(Path::new("/d")).unwrap(), 3 * 4096);
}

#[test]
fn truncated_file_reads_zeros_when_it_grows_again() {
    let (_disk, file) = disk_with_file("a");
    file.write_at(&[9; 9000], 0).unwrap();
    file.set_len(10).unwrap();
    file.set_len(9000).unwrap();
    let mut buf = vec![1; 9000];
    assert_eq!(file.read_at(&mut buf, 0).unwrap(), 9000);
    assert_eq!(&buf[..10], &[9; 10]);
    assert!(buf[10..].iter().all(|byte| *byte == 0));
}

#[test]
fn forked_disk_is_independent_of_the_original() {
    let (disk, file) = disk_with_file("a");
    let copy = disk.fork();
    file.write_at(b"later", 0).unwrap();
    assert_eq!(copy.contents(&test_path("a")).unwrap(), b"");
}
