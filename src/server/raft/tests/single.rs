//! A single-member cluster keeps its acknowledged writes across any shutdown or crash.

use super::*;
use openraft::RaftSnapshotBuilder;
use std::path::Path;
use tenure_model::{Outcome as Known, Why};
use tenure_storage::disk::Disk;
use tenure_storage::simdisk::Survivors;

#[tokio::test(start_paused = true)]
async fn writes_survive_a_restart() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    let revision_before = node.consensus.reads().watch_applied().borrow().revision;
    for i in 0..20 {
        let outcome = node.put(&format!("k{i}"), &format!("v{i}")).await.unwrap();
        assert_eq!(unwrap_put_key(&outcome), format!("k{i}"));
    }
    node.consensus.read_barrier(LONG).await.unwrap();
    let revision = node.consensus.reads().watch_applied().borrow().revision;
    assert_eq!(revision, revision_before + 20);
    node.stop().await;

    let node = Node::restart(&disk).await;
    for i in 0..20 {
        assert_eq!(node.get(&format!("k{i}")), Some(format!("v{i}")));
    }
    let state = node.consensus.state();
    assert!(state.is_leader && state.recovered, "{state:?}");
    assert_eq!(state.millis_since_quorum_ack, Some(0));
    assert_eq!(node.consensus.reads().watch_applied().borrow().revision, revision);
    assert_eq!(node.consensus.roster().list(), [(1, build_member(1))].into());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn concurrent_proposals_get_their_own_outcomes() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    let keys: Vec<String> = (0..600).map(|i| format!("k{i}")).collect();
    let outcomes = futures_util::future::join_all(keys.iter().map(|key| node.put(key, "v"))).await;
    let mut revisions = std::collections::BTreeSet::new();
    for (key, outcome) in keys.iter().zip(outcomes) {
        let outcome = outcome.unwrap();
        assert_eq!(&unwrap_put_key(&outcome), key);
        let Ok(Reply::Txn(txn)) = outcome.result else { panic!() };
        revisions.insert(txn.revision);
    }
    assert_eq!(revisions.len(), keys.len());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn nothing_is_served_before_recovery() {
    let disk = SimDisk::new();
    let node = Node::start(&disk, default_options()).await.unwrap();
    let refused =
        |result| matches!(result, Err(Failure::Unavailable { why: Why::NotReady, outcome: Known::NotProposed }));
    assert!(refused(node.put("k", "v").await.map(drop)));
    assert!(refused(node.consensus.read_barrier(LONG).await));
    assert!(!node.consensus.state().recovered);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn second_bootstrap_is_rejected() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    assert!(node.consensus.membership().bootstrap([(1, build_member(1))].into()).await.is_err());
    node.stop().await;
    let node = Node::restart(&disk).await;
    assert!(node.consensus.membership().bootstrap([(1, build_member(1))].into()).await.is_err());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn proposal_after_shutdown_fails_as_shutting_down() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    let consensus = node.consensus.clone();
    node.stop().await;
    let answer = consensus.submit(&build_put_proposal("k", "v"), LONG).await;
    assert!(matches!(answer, Err(Failure::Unavailable { why: Why::ShuttingDown, .. })), "{answer:?}");
}

#[tokio::test(start_paused = true)]
async fn replica_that_stops_with_entries_left_to_apply_drops_them_without_a_fault() {
    let node = Node::bootstrap(&SimDisk::new()).await;
    node.pause_applying();
    assert!(node.consensus.submit(&build_put_proposal("k", "v"), Duration::from_secs(1)).await.is_err());
    assert!(node.consensus.state().committed > node.consensus.state().applied);
    node.consensus.shutdown().await;
    node.consensus.storage().close_stores().await;

    node.resume_applying();
    tokio::time::sleep(LONG).await;
    drop(node.consensus.link().applier.report_fatal(Fault::Invariant("of work that was still running".into())));
    assert_eq!(*node.faults.lock(), Vec::<String>::new());
    let applier = Arc::downgrade(&node.consensus.link().applier);
    node.stop().await;
    eventually("its state is freed", LONG, async || applier.upgrade().is_none()).await;
}

#[tokio::test(start_paused = true)]
async fn removed_replica_leaves_the_files_of_the_next_one_alone() {
    let (disk, dir) = (SimDisk::new(), Path::new("/data/snapshot"));
    let node = Node::bootstrap(&disk).await;
    let old_store = node.consensus.snapshots().store().clone();
    let still_loading = old_store.import().unwrap();
    let old_names = disk.list(dir).unwrap();
    node.consensus.shutdown().await;
    node.consensus.storage().close_stores().await;
    node.stop().await;

    let _arriving = SnapshotStore::open(Arc::new(disk.clone()), dir).unwrap().import().unwrap();
    assert_eq!(disk.list(dir).unwrap(), old_names, "the next replica uses the same name");
    drop(still_loading);
    assert!(old_store.import().is_err());
    assert_eq!(disk.list(dir).unwrap(), old_names);
}

#[tokio::test(start_paused = true)]
async fn acknowledged_writes_survive_a_power_cut() {
    for seed in 0..6u64 {
        let disk = SimDisk::new();
        let node = Node::bootstrap(&disk).await;
        // Otherwise the member's own first entries could use up the operations before the cut.
        node.put("first", "v").await.unwrap();
        disk.cut_power_after(disk.operation_count() + 5 + seed * 7);
        let mut answered = Vec::new();
        for i in 0.. {
            let key = format!("k{i}");
            match node.consensus.submit(&build_put_proposal(&key, "v"), Duration::from_secs(2)).await {
                Ok(_) => answered.push(key),
                Err(_) => break,
            }
        }
        assert!(!answered.is_empty(), "the cut came too early to show anything");
        node.stop_ignoring_faults().await;
        disk.crash(Survivors::Seeded(seed));
        let node = Node::restart(&disk).await;
        for key in answered {
            assert!(node.get(&key).is_some(), "seed {seed}: {key} was answered and is lost");
        }
        node.put("after", "v").await.unwrap();
        node.stop().await;
    }
}

async fn put_keys(node: &Node, from: u32, to: u32) {
    let value = "v".repeat(1000);
    for i in from..to {
        node.put(&format!("k{i}"), &value).await.unwrap();
    }
}

async fn write_snapshot(node: &Node) -> u64 {
    node.consensus.storage().write_snapshot(LONG).await.unwrap().index
}

#[tokio::test(start_paused = true)]
async fn purge_of_entries_that_only_one_snapshot_covers_is_a_fault() {
    let node = Node::bootstrap(&SimDisk::new()).await;
    put_keys(&node, 0, 10).await;
    let first = write_snapshot(&node).await;
    put_keys(&node, 10, 20).await;
    let (snapshots, raft) = (node.consensus.snapshots().clone(), node.consensus.link().raft.clone());
    let keeper = snapshots.run_snapshot_and_purge_loop(raft, |covered| covered + 1);
    let (ended, _) = tokio::join!(biased; keeper, write_snapshot(&node));
    assert!(ended.unwrap_err().to_string().contains("two snapshots"));
    assert!(node.consensus.state().purged <= Some(first));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn the_log_is_purged_up_to_the_older_of_two_snapshots() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    put_keys(&node, 0, 50).await;
    let first = write_snapshot(&node).await;
    put_keys(&node, 50, 100).await;
    assert_eq!(node.consensus.state().purged, None, "one snapshot alone lets nothing go");
    let second = write_snapshot(&node).await;
    eventually("the log is purged", LONG, async || node.consensus.state().purged == Some(first)).await;
    assert_eq!(node.consensus.state().snapshot, Some(second));
    put_keys(&node, 100, 120).await;
    node.stop().await;

    let node = Node::restart(&disk).await;
    assert_eq!(node.consensus.state().purged, Some(first));
    for i in 0..120 {
        assert!(node.get(&format!("k{i}")).is_some());
    }
    let third = write_snapshot(&node).await;
    assert!(third > second);
    eventually("the log is purged further", LONG, async || node.consensus.state().purged == Some(second)).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn log_growth_triggers_snapshots() {
    let disk = SimDisk::new();
    let options = Options { snapshot_log_bytes: 20_000, ..default_options() };
    let node = Node::start(&disk, options).await.unwrap();
    node.consensus.membership().bootstrap([(1, build_member(1))].into()).await.unwrap();
    assert!(node.consensus.wait_recovered(LONG).await);
    put_keys(&node, 0, 200).await;
    eventually("snapshots were taken and log purged", LONG, async || node.consensus.state().purged.is_some()).await;
    node.stop().await;
}

const SNAPSHOT_DIR: &str = "/data/snapshot";

fn corrupt_newest_snapshot(disk: &SimDisk) {
    let dir = Path::new(SNAPSHOT_DIR);
    let name = disk.list(dir).unwrap().into_iter().rfind(|name| name.ends_with(".snap")).unwrap();
    let file = disk.open(&dir.join(name)).unwrap();
    let middle = file.len().unwrap() / 2;
    let mut byte = [0];
    assert_eq!(file.read_at(&mut byte, middle).unwrap(), 1);
    file.write_at(&[byte[0] ^ 1], middle).unwrap();
    file.sync_data().unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_damaged_newest_snapshot_falls_back_to_the_older_and_the_log() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    put_keys(&node, 0, 50).await;
    let first = write_snapshot(&node).await;
    put_keys(&node, 50, 100).await;
    write_snapshot(&node).await;
    eventually("the log is purged", LONG, async || node.consensus.state().purged == Some(first)).await;
    node.stop().await;
    corrupt_newest_snapshot(&disk);

    let node = Node::restart(&disk).await;
    assert_eq!(node.consensus.state().snapshot, Some(first));
    for i in 0..100 {
        assert!(node.get(&format!("k{i}")).is_some());
    }
    // Two good snapshots must exist again before more of the log is purged.
    write_snapshot(&node).await;
    put_keys(&node, 100, 110).await;
    write_snapshot(&node).await;
    node.stop().await;
    corrupt_newest_snapshot(&disk);
    let node = Node::restart(&disk).await;
    for i in 0..110 {
        assert!(node.get(&format!("k{i}")).is_some());
    }
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn start_fails_when_both_snapshots_are_unusable() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    put_keys(&node, 0, 10).await;
    let first = write_snapshot(&node).await;
    put_keys(&node, 10, 20).await;
    write_snapshot(&node).await;
    eventually("the log is purged", LONG, async || node.consensus.state().purged == Some(first)).await;
    node.stop().await;
    corrupt_newest_snapshot(&disk);
    let dir = Path::new(SNAPSHOT_DIR);
    let names = disk.list(dir).unwrap();
    disk.remove(&dir.join(&names[0])).unwrap();
    let refused = Node::start(&disk, default_options()).await.err().unwrap();
    assert!(matches!(refused, StartError::LogBeginsTooLate { snapshot: None, .. }), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn start_fails_when_the_log_lost_applied_entries() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    put_keys(&node, 0, 10).await;
    write_snapshot(&node).await;
    node.stop().await;
    let wal = Path::new("/data/wal");
    for name in disk.list(wal).unwrap() {
        disk.remove(&wal.join(name)).unwrap();
    }
    let refused = Node::start(&disk, default_options()).await.err().unwrap();
    assert!(matches!(refused, StartError::AppliedBeyondLog { .. }), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_of_another_cluster_is_refused() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    put_keys(&node, 0, 10).await;
    write_snapshot(&node).await;
    node.stop().await;
    let refused = Node::start(&disk, Options { cluster_id: 7, ..default_options() }).await.err().unwrap();
    assert!(matches!(refused, StartError::Fault(Fault::Corrupt { .. })), "{refused}");
}

#[tokio::test(start_paused = true)]
async fn failed_snapshot_write_does_not_stop_the_member() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    put_keys(&node, 0, 10).await;
    // The log is preallocated, so it can still be written. Nothing else can.
    disk.set_capacity(Some(0));
    let failed = node.consensus.storage().write_snapshot(Duration::from_millis(300)).await;
    assert!(failed.is_err());
    put_keys(&node, 10, 15).await;
    disk.set_capacity(None);
    write_snapshot(&node).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn shutdown_does_not_wait_for_a_snapshot() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    put_keys(&node, 0, 10).await;
    write_snapshot(&node).await;
    let before = disk.list(Path::new(SNAPSHOT_DIR)).unwrap();
    put_keys(&node, 10, 20).await;
    node.tasks.stopping().cancel();
    let (snapshots, applier) = (node.consensus.snapshots(), &node.consensus.link().applier);
    let under_way = snapshots.new_builder(applier).unwrap().build_snapshot().await;
    assert!(under_way.is_ok(), "an error would end Raft: {under_way:?}");
    let asked_for = node.consensus.storage().write_snapshot(LONG).await;
    let refused = matches!(asked_for, Err(Failure::Unavailable { why: Why::ShuttingDown, .. }));
    assert!(refused, "{asked_for:?}");
    node.stop().await;
    assert_eq!(disk.list(Path::new(SNAPSHOT_DIR)).unwrap(), before, "nothing more, and nothing half-written");
}

#[tokio::test(start_paused = true)]
async fn log_failure_is_fatal() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    disk.cut_power_after(disk.operation_count());
    let answer = node.consensus.submit(&build_put_proposal("k", "v"), Duration::from_secs(2)).await;
    assert!(matches!(answer, Err(Failure::Unavailable { outcome: Known::Unknown, .. })), "{answer:?}");
    eventually("the log's fault and the end of raft are told", LONG, async || node.faults.lock().len() >= 2).await;
    node.stop_ignoring_faults().await;
}
