//! Starts members whose disks are partly or fully lost, damaged, or out of date. A member never serves data that it
//! cannot trust, and can always come back, if only as a new member.

use super::fleet::Fleet;
use super::lock_test_machine;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_test_support::zeros::len_without_trailing_zeros;

const RECOVERY_TIMEOUT: Duration = Duration::from_secs(40);

fn list_files_with_suffix(dir: &Path, suffix: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path());
    let mut files: Vec<PathBuf> = entries.filter(|path| path.to_string_lossy().ends_with(suffix)).collect();
    files.sort();
    files
}

fn flip_bit_in_middle(path: &Path) {
    let mut bytes = std::fs::read(path).unwrap();
    let at = len_without_trailing_zeros(&bytes) / 2;
    bytes[at] ^= 0x10;
    std::fs::write(path, bytes).unwrap();
}

fn put_numbered_keys(fleet: &Fleet, slot: usize, tag: &str, count: usize) {
    for number in 0..count {
        fleet.put(slot, &format!("{tag}/{number}"), &"x".repeat(1_000));
    }
}

fn assert_numbered_keys_exist(fleet: &Fleet, slot: usize, tag: &str, count: usize) {
    for number in 0..count {
        assert!(fleet.get(slot, &format!("{tag}/{number}")).is_some(), "VIOLATION: {tag}/{number} is lost");
    }
}

fn pick_follower(fleet: &mut Fleet) -> usize {
    (fleet.wait_for_leader().0 + 1) % 3
}

fn restart_member_and_check_keys(fleet: &mut Fleet, slot: usize, tag: &str, count: usize) {
    fleet.launch(slot);
    fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
    fleet.assert_same_state_hash(&[0, 1, 2]);
    assert_numbered_keys_exist(fleet, slot, tag, count);
}

/// Replaces the slot's member, which cannot restart, and checks that no data is lost.
fn replace_member_and_check_keys(fleet: &mut Fleet, slot: usize, tag: &str, count: usize) {
    let member = |fleet: &Fleet, slot: usize| {
        let other = (slot + 1) % 3;
        let known = fleet.get_json(other, &format!("/v1/cluster/members/{}", fleet.name(slot))).expect("it is known");
        known["id"].as_str().expect("an id").to_owned()
    };
    let before = member(fleet, slot);
    fleet.replace_member(slot).unwrap();
    assert_ne!(member(fleet, slot), before, "a member's id was used again");
    fleet.assert_same_state_hash(&[0, 1, 2]);
    assert_numbered_keys_exist(fleet, slot, tag, count);
}

#[test]
fn member_that_lost_its_disk_cannot_rejoin_under_its_name() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let slot = pick_follower(&mut fleet);
    put_numbered_keys(&fleet, slot, "before", 20);
    fleet.kill(slot);
    std::fs::remove_dir_all(fleet.data_dir(slot)).unwrap();
    let said = fleet.launch_expecting_failure(slot);
    assert!(said.contains("lost"), "it does not say why:\n{said}");
    replace_member_and_check_keys(&mut fleet, slot, "before", 20);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn wiped_voter_and_stale_voter_elect_no_leader() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let (leader, _) = fleet.wait_for_leader();
    let (stale, lost) = ((leader + 1) % 3, (leader + 2) % 3);
    put_numbered_keys(&fleet, leader, "all", 5);
    fleet.kill(stale);
    // Only the leader and the member that will lose its disk acknowledge these writes.
    put_numbered_keys(&fleet, leader, "two", 20);
    fleet.kill(leader);
    fleet.kill(lost);
    std::fs::remove_dir_all(fleet.data_dir(lost)).unwrap();
    fleet.launch(stale);
    fleet.launch(lost);
    // No write or read may succeed, even after many election timeouts.
    for _ in 0..5 {
        for slot in [stale, lost] {
            let write = fleet.client(slot, Duration::from_secs(3)).request("PUT", "/v1/kv/new?timeout=1s", &[], b"x");
            assert!(!write.is_ok_and(|answer| answer.status < 300), "VIOLATION: written without a majority");
            let read = fleet.request(slot, "GET", "/v1/kv/all/0?timeout=1s", Duration::from_secs(3));
            assert!(read.is_none_or(|answer| answer.status >= 500), "VIOLATION: read without a majority");
        }
    }
    // Once the old leader is back, all the data is there.
    fleet.kill(lost);
    fleet.launch(leader);
    assert_numbered_keys_exist(&fleet, leader, "all", 5);
    assert_numbered_keys_exist(&fleet, leader, "two", 20);
    fleet.assert_same_state_hash(&[leader, stale]);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn member_gets_lost_segments_back_but_fails_to_start_without_its_vote() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &["--snapshot-bytes=16KiB"], false);
    let slot = pick_follower(&mut fleet);
    put_numbered_keys(&fleet, slot, "before", 60);
    fleet.kill(slot);
    let wal = fleet.data_dir(slot).join("wal");
    // First remove only the segments, then the whole directory with its copies of the vote and the identity.
    for path in list_files_with_suffix(&wal, ".wal") {
        std::fs::remove_file(path).unwrap();
    }
    restart_member_and_check_keys(&mut fleet, slot, "before", 60);
    fleet.kill(slot);
    std::fs::remove_dir_all(&wal).unwrap();
    let said = fleet.launch_expecting_failure(slot);
    assert!(said.contains("hint"), "it does not say what to do:\n{said}");
    replace_member_and_check_keys(&mut fleet, slot, "before", 60);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn member_with_a_damaged_log_gets_its_entries_back() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let slot = pick_follower(&mut fleet);
    put_numbered_keys(&fleet, slot, "before", 40);
    fleet.kill(slot);
    let log = list_files_with_suffix(&fleet.data_dir(slot).join("wal"), ".wal").pop().expect("a log");
    flip_bit_in_middle(&log);
    restart_member_and_check_keys(&mut fleet, slot, "before", 40);
    assert!(fleet.count_in_logs("damaged") > 0, "it does not report the damage:\n{}", fleet.log_tail(slot));
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn torn_log_tail_is_truncated_and_the_member_catches_up() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let slot = pick_follower(&mut fleet);
    put_numbered_keys(&fleet, slot, "before", 20);
    fleet.kill(slot);
    let log = list_files_with_suffix(&fleet.data_dir(slot).join("wal"), ".wal").pop().expect("a log");
    let mut bytes = std::fs::read(&log).unwrap();
    let end = len_without_trailing_zeros(&bytes).next_multiple_of(512);
    bytes[end..end + 300].fill(0xA5);
    std::fs::write(&log, bytes).unwrap();
    put_numbered_keys(&fleet, (slot + 1) % 3, "meanwhile", 20);
    fleet.launch(slot);
    fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
    fleet.assert_same_state_hash(&[0, 1, 2]);
    assert!(fleet.get(slot, "meanwhile/19").is_some());
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn member_survives_damage_to_one_or_all_of_its_snapshots() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &["--snapshot-bytes=16KiB"], false);
    let slot = pick_follower(&mut fleet);
    let snapshots = fleet.data_dir(slot).join("snapshot");
    let mut count = 0;
    while list_files_with_suffix(&snapshots, ".snap").len() < 2 && count < 2_000 {
        fleet.put(slot, &format!("before/{count}"), &"x".repeat(1_000));
        count += 1;
    }
    fleet.kill(slot);
    flip_bit_in_middle(&list_files_with_suffix(&snapshots, ".snap").pop().expect("a snapshot"));
    fleet.launch(slot);
    fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
    fleet.assert_same_state_hash(&[0, 1, 2]);
    fleet.kill(slot);
    list_files_with_suffix(&snapshots, ".snap").iter().for_each(|path| flip_bit_in_middle(path));
    restart_member_and_check_keys(&mut fleet, slot, "before", count);
}

/// Overwrites every file under `dir` with garbage, and returns how many there were.
fn overwrite_with_garbage(dir: &Path) -> usize {
    let entries = std::fs::read_dir(dir).unwrap().flatten().map(|entry| entry.path());
    let garble_one = |path: PathBuf| {
        if path.is_dir() {
            return overwrite_with_garbage(&path);
        }
        std::fs::write(path, [0xA5; 4096]).unwrap();
        1
    };
    entries.map(garble_one).sum()
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn lost_or_damaged_state_dir_is_rebuilt() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &["--snapshot-bytes=64KiB"], false);
    let slot = pick_follower(&mut fleet);
    put_numbered_keys(&fleet, slot, "before", 150);
    let state = fleet.data_dir(slot).join("state");
    fleet.kill(slot);
    std::fs::remove_dir_all(&state).unwrap();
    fleet.launch(slot);
    fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
    fleet.assert_same_state_hash(&[0, 1, 2]);
    fleet.kill(slot);
    let garbled = overwrite_with_garbage(&state);
    assert!(garbled > 0, "nothing was damaged");
    restart_member_and_check_keys(&mut fleet, slot, "before", 150);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn restart_of_all_members_creates_no_second_cluster() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    put_numbered_keys(&fleet, 0, "before", 5);
    let id = |fleet: &Fleet, slot: usize| fleet.get_json(slot, "/v1/status").expect("an answer")["cluster_id"].clone();
    let before = id(&fleet, 0);
    (0..3).for_each(|slot| assert!(fleet.kill(slot), "it had ended before"));
    // The founder alone must not found a new cluster, although its settings list all members.
    fleet.launch(0);
    std::thread::sleep(Duration::from_secs(2));
    let write = fleet.client(0, Duration::from_secs(3)).request("PUT", "/v1/kv/alone?timeout=1s", &[], b"x");
    assert!(write.map_or(true, |answer| answer.status >= 300), "VIOLATION: written without a majority");
    fleet.launch(1);
    fleet.launch(2);
    fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
    assert!((0..3).all(|slot| id(&fleet, slot) == before), "another cluster was founded");
    assert!(fleet.get(1, "before/4").is_some() && fleet.get(2, "alone").is_none());
    fleet.assert_same_state_hash(&[0, 1, 2]);
}
