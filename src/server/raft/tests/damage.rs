//! Members whose value files and snapshots are damaged: what they repair, from where, and what happens without a copy.

use super::long_commands::{build_system_proposal, create_namespace};
use super::network::{Cluster, Direction};
use super::value_files::{DIR, VALUE_BYTES, build_value, list_files, try_start};
use super::*;
use crate::protocol::types::LogBatch;
use std::path::Path;
use tenure_machine::recovery::RecoveryOutcome::{Applied, LeftOut, NotApplied};
use tenure_machine::{Changes, Copies, LeaseChange, Readers};
use tenure_model::log::{Batch, NamespaceCommand, ReplyEncoding, ReplyLimit};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{
    Compare, CompareOp, CompareTarget, DeleteReason, HistoryOp, KeyRange, NamespaceId, RangeOp, Revision, Why, limits,
};
use tenure_storage::disk::Disk;
use tenure_storage::record::Record;

fn key_of(number: usize) -> Bytes {
    format!("k{number:03}").into()
}

/// Changes a byte in the middle of every copy of a value in the value files.
fn damage_value(disk: &SimDisk, number: usize) {
    let (value, mut copies) = (build_value(number), 0);
    for path in list_files(disk, ".values") {
        if let Some(at) = String::from_utf8_lossy(&to_ascii(disk.contents(&path).unwrap())).find(&value) {
            disk.open(&path).unwrap().write_at(b"!", (at + VALUE_BYTES / 2) as u64).unwrap();
            copies += 1;
        }
    }
    assert!(copies > 0, "value {number} is in no value file");
}

fn to_ascii(bytes: Vec<u8>) -> Vec<u8> {
    bytes.into_iter().map(|byte| if byte.is_ascii() { byte } else { 0 }).collect()
}

fn build_txn(compares: Vec<Compare>, op: Op) -> Command {
    Command::Txn(Txn { compares, success: vec![op], failure: Vec::new(), reply_limit: None })
}

/// Deletes a key. Apply needs its value only for the reply.
fn delete_with_prev(number: usize) -> Command {
    build_txn(Vec::new(), Op::Delete { range: KeyRange::key(key_of(number)), prev_kv: true })
}

/// Deletes a key if it has its value. Apply needs that value to know what to do.
fn delete_if_unchanged(number: usize) -> Command {
    let (range, target) = (KeyRange::key(key_of(number)), CompareTarget::Value(build_value(number).into()));
    build_txn(
        vec![Compare { range: range.clone(), op: CompareOp::Equal, target }],
        Op::Delete { range, prev_kv: false },
    )
}

pub(super) fn put_op(key: &str, value: &str) -> Op {
    match build_put_proposal(key, value).command {
        Command::Txn(mut txn) => txn.success.remove(0),
        other => panic!("{other:?}"),
    }
}

fn compare_equal(key: &'static str, target: CompareTarget) -> Compare {
    Compare { range: KeyRange::key(key), op: CompareOp::Equal, target }
}

pub(super) fn recover(disk: SimDisk) -> RecoveredState {
    let (wal, _) = open_wal(&disk, &Arc::default());
    let snapshots = SnapshotStore::open(Arc::new(disk), DIR).unwrap();
    OwnFiles::new(wal, snapshots, memory_store_factory(Arc::default()), Default::default()).recover_state().unwrap()
}

#[track_caller]
fn assert_refused_as_lost(result: Result<Outcome, Failure>) {
    let failure = result.and_then(|outcome| Ok(outcome.result?)).unwrap_err();
    assert!(failure.is_value_lost(), "{failure:?}");
}

impl Node {
    fn read(&self, number: usize, revision: Revision) -> Result<Option<Bytes>, Failure> {
        Ok(self.consensus.reader().view().get(&Caller::System, &key_of(number), revision)?.map(|found| found.value))
    }

    async fn wait_until_readable(&self, number: usize) {
        eventually("the value is repaired", LONG, async || self.read(number, 0).is_ok()).await;
        self.assert_values(number..number + 1);
    }

    async fn wait_until_lost(&self, number: usize, revision: Revision) -> String {
        let is_lost = async || self.read(number, revision).is_err_and(|failure| failure.is_value_lost());
        eventually("the value counts as lost", LONG, is_lost).await;
        self.read(number, revision).unwrap_err().to_string()
    }

    /// Writes snapshots until the log no longer has any value that was written before.
    async fn age_values(&self) {
        let before = self.consensus.state().applied;
        let write_snapshot = async || {
            self.put("age", "v").await.unwrap();
            self.consensus.storage().write_snapshot(LONG).await.unwrap();
            self.consensus.state().purged >= before
        };
        write_snapshot().await;
        // A leader keeps the entries that a follower still needs, so two snapshots may not be enough.
        eventually("the log is purged", LONG, write_snapshot).await;
    }

    /// Reads the newest snapshot as a download would.
    async fn assert_snapshot_is_whole(&self) {
        self.consensus.repairs().wait_for_round().await;
        self.consensus.storage().write_snapshot(LONG).await.unwrap();
        let snapshots = self.consensus.snapshots();
        let blocks = snapshots.store().read(snapshots.newest_id().unwrap()).unwrap();
        let copy = tenure_machine::Machines::restore(snapshots.new_block_store().unwrap(), &Default::default(), blocks);
        assert_eq!(copy.unwrap().reader().view().stats().keys, self.consensus.reader().view().stats().keys);
    }
}

/// Returns the disk of a stopped member whose only copies of the values 0 to 19 are in value files.
async fn prepare_disk(more_writes: impl AsyncFnOnce(&Node)) -> SimDisk {
    let disk = SimDisk::new();
    let node = try_start(&disk).await.unwrap();
    node.run(Command::RaiseFeatureLevel { level: 6 }).await.unwrap();
    node.put_values_and_snapshot(0..20).await;
    node.age_values().await;
    more_writes(&node).await;
    node.stop().await;
    disk
}

/// Returns three members whose only copies of the values 0 to 39 are in value files, and in no cache.
async fn prepare_cluster() -> Cluster {
    let mut cluster = Cluster::start_with(None, |_| Arc::new(NoopPublisher)).await;
    cluster.nodes[&1].run(Command::RaiseFeatureLevel { level: 6 }).await.unwrap();
    cluster.nodes[&1].put_values(0..40).await;
    for node in cluster.nodes.values() {
        node.consensus.read_barrier(LONG).await.unwrap();
        node.put_values_and_snapshot(40..41).await;
        node.age_values().await;
    }
    for id in [3, 2, 1] {
        cluster.stop_member(id).await;
    }
    for id in 1..=3 {
        cluster.start_member(id).await;
    }
    for node in cluster.nodes.values() {
        assert!(node.consensus.wait_recovered(LONG).await);
    }
    cluster
}

#[tokio::test(start_paused = true)]
async fn lone_member_loses_only_the_damaged_versions_until_the_key_is_written_again() {
    let disk = prepare_disk(async |node| drop(node.put("k003", "newer").await.unwrap())).await;
    damage_value(&disk, 3);
    damage_value(&disk, 7);
    for _ in 0..2 {
        let node = try_start(&disk).await.unwrap();
        assert!(node.wait_until_lost(7, 0).await.contains("k007"));
        node.wait_until_lost(3, 21).await;
        assert_eq!(node.get("k003").unwrap(), "newer");
        let versions = HistoryOp { key: key_of(3), before: None, limit: 10, keys_only: false };
        let page = node.consensus.reader().view().history(&Caller::System, &versions).unwrap().unwrap();
        assert_eq!((page.items.len(), page.more), (1, true));
        [0..3, 4..7, 8..20].into_iter().for_each(|intact| node.assert_values(intact));
        assert!(node.consensus.readers().require_current_values(None).is_err(), "a backup would lack a value");
        node.age_values().await;
        node.assert_snapshot_is_whole().await;
        let report = node.consensus.repairs().report();
        assert_eq!((report.lost_versions, report.lost_keys), (2, vec![(0, key_of(7), 9)]));
        node.stop().await;
    }
    let node = try_start(&disk).await.unwrap();
    node.put_values(7..8).await;
    node.assert_values(4..20);
    node.consensus.readers().require_current_values(None).unwrap();
    eventually("the alarm ends", LONG, async || node.consensus.repairs().find_alarm().is_none()).await;
    node.run(Command::Compact { revision: node.consensus.reader().view().revision() }).await.unwrap();
    eventually("nothing is missing", LONG, async || node.consensus.readers().list_repairs().is_empty()).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn lone_member_gets_values_back_from_its_log_and_from_a_file_that_was_removed_while_open() {
    let disk = prepare_disk(async |node| _ = node.put_values_and_snapshot(20..25).await).await;
    damage_value(&disk, 22);
    let node = try_start(&disk).await.unwrap();
    node.wait_until_readable(22).await;
    disk.remove(&list_files(&disk, ".values")[0]).unwrap();
    node.consensus.repairs().request_scrub();
    eventually("the file is written again", LONG, async || node.consensus.repairs().report().repaired > 5).await;
    eventually("the scrub ends", LONG, async || node.consensus.repairs().report().scrubbed_at_ms.is_some()).await;
    node.assert_snapshot_is_whole().await;
    node.stop().await;
    let node = try_start(&disk).await.unwrap();
    node.assert_values(0..25);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn lone_member_gets_an_old_version_back_from_its_log_although_its_snapshots_are_damaged_too() {
    let mut revision = 0;
    let disk = prepare_disk(async |node| {
        // The key k020 has an intact version before a damaged one, and k003 has them the other way round.
        node.put("k020", "older").await.unwrap();
        node.put("k003", "newer").await.unwrap();
        node.put_values_and_snapshot(20..21).await;
        node.age_values().await;
        node.put_values_and_snapshot(21..25).await;
        revision = node.consensus.reader().view().revision();
        node.put("k022", "newer").await.unwrap();
    })
    .await;
    [3, 20, 22].into_iter().for_each(|number| damage_value(&disk, number));
    let node = try_start(&disk).await.unwrap();
    node.wait_until_lost(20, 0).await;
    assert_eq!(node.read(22, revision).unwrap().unwrap(), build_value(22));
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn scrub_replaces_a_snapshot_that_needs_a_damaged_block_which_the_store_has_dropped() {
    let disk = prepare_disk(async |_| {}).await;
    let node = try_start(&disk).await.unwrap();
    let snapshots = node.consensus.snapshots();
    node.put("k000", "newer").await.unwrap();
    node.run(Command::Compact { revision: node.consensus.reader().view().revision() }).await.unwrap();
    let store = node.consensus.link().applier.block_store();
    eventually("the value is trimmed", LONG, async || store.get(2, 0).unwrap().is_none()).await;
    damage_value(&disk, 0);
    let is_whole = || snapshots.store().read(snapshots.newest_id().unwrap()).unwrap().all(|block| block.is_ok());
    node.consensus.repairs().request_scrub();
    eventually("the snapshot is replaced", LONG, async || is_whole()).await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn log_is_not_purged_behind_a_value_that_is_already_damaged() {
    let disk = prepare_disk(async |node| _ = node.put_values_and_snapshot(20..25).await).await;
    let node = try_start(&disk).await.unwrap();
    damage_value(&disk, 22);
    node.age_values().await;
    node.stop().await;
    let node = try_start(&disk).await.unwrap();
    node.assert_values(0..25);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn write_that_is_the_first_to_need_a_lost_value_is_refused_now_and_after_a_restart() {
    let disk = prepare_disk(async |node| {
        create_namespace(node, "other").await;
        for first in (0..9_000).step_by(limits::TXN_OPS_MAX) {
            let put = |at| put_op(&format!("small{at}"), "v");
            let success = (first..first + limits::TXN_OPS_MAX).map(put).collect();
            node.run(Command::Txn(Txn { success, ..Txn::default() })).await.unwrap();
        }
        node.age_values().await;
    })
    .await;
    let delete_all = build_txn(Vec::new(), Op::Delete { range: KeyRange::all(), prev_kv: true });
    for (command, is_long) in [(delete_if_unchanged(7), false), (delete_all, true)] {
        let disk = disk.fork();
        let node = try_start(&disk).await.unwrap();
        assert_eq!(node.consensus.readers().is_long_command(&build_system_proposal(command.clone())), is_long);
        damage_value(&disk, 7);
        let (before, refused, after) =
            tokio::join!(node.put("before", "v"), node.run(command.clone()), node.put("after", "v"));
        assert_refused_as_lost(refused);
        assert!(before.unwrap().result.is_ok() && after.unwrap().result.is_ok());
        let applied = node.consensus.state().applied;
        assert_refused_as_lost(node.run(command).await);
        assert_eq!(node.consensus.state().applied, applied, "now it does not even get into the log");
        let (view, restarted) = (node.consensus.reader().view(), disk.fork());
        node.stop().await;
        // Even if the value comes back, the write must stay refused.
        restarted.restart_process();
        let find_damage = |path| {
            let at = restarted.contents(path).unwrap().windows(5).position(|window| window == b"!0007")?;
            Some((path, at as u64))
        };
        let files = list_files(&restarted, ".values");
        let (path, at) = files.iter().map(AsRef::as_ref).find_map(find_damage).unwrap();
        restarted.open(path).unwrap().write_at(b"0", at).unwrap();
        let node = try_start(&restarted).await.unwrap();
        assert_eq!(node.consensus.reader().view().state_hash(), view.state_hash());
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn acknowledged_write_is_applied_again_without_a_lost_value_or_else_stops_the_member() {
    let disk = prepare_disk(async |node| {
        node.run(delete_with_prev(3)).await.unwrap();
        node.run(delete_if_unchanged(7)).await.unwrap();
        node.put("last", "v").await.unwrap();
    })
    .await;
    damage_value(&disk, 3);
    let stuck = disk.fork();
    let node = try_start(&disk).await.unwrap();
    assert_eq!((node.get("k003"), node.get("k007"), node.get("last")), (None, None, Some("v".to_owned())));
    node.stop().await;

    damage_value(&stuck, 7);
    let node = Node::start(&stuck, default_options()).await.unwrap();
    eventually("it gives up", LONG, async || node.faults.lock().iter().any(|fault| fault.contains("tenure recover")))
        .await;
    node.stop_ignoring_faults().await;
    let recovered = recover(stuck);
    assert_eq!(recovered.uncertain_writes.len(), 1);
    assert_eq!(recovered.machines.readers().list_lost_keys(), [("default".into(), key_of(7))]);
    assert!(recovered.machines.reader().view().get(&Caller::System, &"last".into(), 0).unwrap().is_some());
}

#[tokio::test(start_paused = true)]
async fn recovery_keeps_later_conditional_writes_and_names_all_that_may_differ() {
    let mut last_revision = 0;
    let disk = prepare_disk(async |node| {
        let revision = || node.consensus.reader().view().revision();
        let put_if = async |compares, key| drop(node.run(build_txn(compares, put_op(key, "new"))).await.unwrap());
        let is_unchanged = || compare_equal("k007", CompareTarget::Value(build_value(7).into()));
        // This one takes no revision, whatever the lost value was.
        put_if(vec![is_unchanged(), compare_equal("absent", CompareTarget::Version(1))], "never").await;
        put_if(vec![is_unchanged()], "flag").await;
        put_if(vec![is_unchanged()], "k007").await;
        put_if(vec![compare_equal("k007", CompareTarget::ModRevision(revision()))], "k007").await;
        node.put("balance", "old").await.unwrap();
        put_if(vec![compare_equal("balance", CompareTarget::ModRevision(revision()))], "balance").await;
        put_if(vec![compare_equal("k001", CompareTarget::Version(1))], "certain").await;
        last_revision = revision();
        put_if(vec![compare_equal("flag", CompareTarget::Version(1))], "dependent").await;
    })
    .await;
    assert_eq!(recover(disk.fork()).uncertain_writes, []);
    damage_value(&disk, 7);
    let RecoveredState { machines, uncertain_writes, .. } = recover(disk);
    let view = machines.reader().view();
    assert_eq!(view.revision(), last_revision);
    for key in ["k007", "balance", "certain"] {
        assert_eq!(view.get(&Caller::System, &key.into(), 0).unwrap().unwrap().value, "new", "{key}");
    }
    let named: Vec<_> = uncertain_writes.into_iter().map(|write| (Vec::from_iter(write.keys), write.outcome)).collect();
    let expected = [
        ("never", LeftOut),
        ("flag", LeftOut),
        ("k007", LeftOut),
        ("k007", Applied),
        ("balance", Applied),
        ("dependent", NotApplied),
    ];
    assert_eq!(named, expected.map(|(key, outcome)| (vec![KeyRange::key(key)], outcome)));
}

#[tokio::test(start_paused = true)]
async fn recovery_names_a_write_that_the_size_of_a_lost_value_had_rolled_back() {
    let disk = prepare_disk(async |node| {
        node.run(Command::RaiseFeatureLevel { level: tenure_machine::levels::REPLY_LIMITS }).await.unwrap();
        let read = || vec![Op::Range(RangeOp::at_latest_revision(KeyRange::key(key_of(7))))];
        let reply_limit = Some(ReplyLimit { bytes: 1, encoding: ReplyEncoding::Text });
        // The first takes the branch that only reads, so its outcome is certain.
        for (version, key) in [(1, "never"), (0, "refused")] {
            let compares = vec![compare_equal("absent", CompareTarget::Version(version))];
            let success = [vec![put_op(key, "v")], read()].concat();
            drop(node.run(Command::Txn(Txn { compares, success, failure: read(), reply_limit })).await);
            assert_eq!(node.get(key), None);
        }
    })
    .await;
    assert_eq!(recover(disk.fork()).uncertain_writes, []);
    damage_value(&disk, 7);
    let named: Vec<_> = recover(disk).uncertain_writes.into_iter().map(|write| (write.keys, write.outcome)).collect();
    assert_eq!(named, [([KeyRange::key("refused")].into(), Applied)]);
}

/// It uses the real clock, because the paused one stands still while the block writer waits for disk space.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disk_delays_a_value_file_and_ends_nothing() {
    let disk = prepare_disk(async |_| {}).await;
    let node = try_start(&disk).await.unwrap();
    disk.set_capacity(Some(0));
    node.put_values(20..22).await;
    let blocks = node.consensus.link().applier.block_store();
    eventually("the write fails", LONG, async || blocks.find_write_failure().is_some()).await;
    node.assert_values(0..22);
    disk.set_capacity(None);
    node.age_values().await;
    node.stop().await;
    let node = try_start(&disk).await.unwrap();
    node.assert_values(0..22);
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn members_repair_each_other_and_wait_for_the_one_that_may_have_the_last_copy() {
    let mut cluster = prepare_cluster().await;
    for (id, numbers) in [(1, [1, 2]), (2, [2, 3]), (3, [3, 1])] {
        numbers.into_iter().for_each(|number| damage_value(&cluster.disks[&id], number));
    }
    cluster.stop_member(3).await;
    let leader = &cluster.nodes[&cluster.wait_for_leader_among(&[1, 2]).await];
    eventually("the write is applied", LONG, async || leader.run(delete_if_unchanged(1)).await.is_ok()).await;
    for node in cluster.nodes.values() {
        node.wait_until_readable(3).await;
        eventually("the value is gone", LONG, async || node.read(1, 0).is_ok_and(|value| value.is_none())).await;
        assert!(node.read(2, 0).is_err());
    }
    for node in cluster.nodes.values().chain(cluster.nodes.values()) {
        node.consensus.repairs().wait_for_round().await;
        assert!(node.read(2, 0).unwrap_err().is_repair_pending(), "VIOLATION: member 3 has a good copy");
        assert!(node.consensus.storage().write_snapshot(Duration::from_millis(100)).await.is_err());
    }
    cluster.start_member(3).await;
    for node in cluster.nodes.values() {
        node.consensus.repairs().wait_for_round().await;
        node.wait_until_readable(2).await;
        // Member 3 has missed the delete. If it applied that after its snapshot, the key counts would differ.
        eventually("the value is gone", LONG, async || node.read(1, 0).is_ok_and(|value| value.is_none())).await;
        node.assert_snapshot_is_whole().await;
        node.assert_values(2..41);
    }
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn last_copy_is_found_in_an_entry_that_its_member_does_not_know_to_be_committed() {
    let mut cluster = prepare_cluster().await;
    let leader = cluster.wait_for_leader_among(&[1, 2, 3]).await;
    let (other, behind) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let last_of = |id| cluster.nodes[&id].consensus.state().last_log;
    cluster.nodes[&leader].put("before", "v").await.unwrap();
    let applied = || cluster.nodes[&leader].consensus.state().applied;
    eventually("all have the same log", LONG, async || (1..=3).all(|id| last_of(id) == applied())).await;
    let before = applied();
    let answers = [other, behind].map(|from| Direction::Response { from, to: leader });
    answers.into_iter().for_each(|way| cluster.net.hold_messages(way));
    let cut_off_before_the_commit = async {
        eventually("the entry arrives", LONG, async || last_of(behind) > before).await;
        cluster.net.partitioned.lock().insert(behind);
        answers.into_iter().for_each(|way| cluster.net.release_messages(way));
    };
    tokio::join!(cluster.nodes[&leader].put_values(41..42), cut_off_before_the_commit);
    assert_eq!(cluster.nodes[&behind].get("k041"), None);
    cluster.stop_member(behind).await;
    cluster.net.partitioned.lock().clear();

    // The value 42 never reaches that member, and the value 5 is one that it has applied.
    cluster.nodes[&leader].put_values(42..43).await;
    // After a restart, the leader no longer keeps its log for that member.
    cluster.stop_member(leader).await;
    cluster.start_member(leader).await;
    for node in cluster.nodes.values() {
        eventually("it serves", LONG, async || node.put("after", "v").await.is_ok()).await;
        node.put_values_and_snapshot(43..44).await;
        node.age_values().await;
    }
    for id in [other, leader] {
        cluster.stop_member(id).await;
        [5, 41, 42].into_iter().for_each(|number| damage_value(&cluster.disks[&id], number));
    }
    for id in [leader, other, behind] {
        cluster.start_member(id).await;
    }
    for node in cluster.nodes.values() {
        node.wait_until_lost(42, 0).await;
        node.assert_values(0..42);
    }
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn record_from_an_uncommitted_entry_is_taken_only_if_it_matches_a_hash() {
    let mut originals = Vec::new();
    let disk = prepare_disk(async |node| {
        let store = node.consensus.link().applier.block_store();
        originals.extend([5, 9].map(|revision| store.get(revision, 0).unwrap().unwrap()));
        node.put("k003", "newer").await.unwrap();
    })
    .await;
    [3, 7].into_iter().for_each(|number| damage_value(&disk, number));
    let node = try_start(&disk).await.unwrap();
    node.wait_until_lost(3, 21).await;
    node.wait_until_lost(7, 0).await;
    let offer = |records: &[Arc<Record>]| {
        let copies = Copies::from_uncommitted(&[(5, 0), (9, 0)], records).unwrap();
        node.consensus.reader().begin_repair().accept_copies(&copies).unwrap();
        (node.read(3, 21).is_ok(), node.read(7, 0).is_ok())
    };
    let change = |record: &Arc<Record>| Arc::new(Record { value: "never committed".into(), ..Record::clone(record) });
    assert_eq!(offer(&originals.iter().map(change).collect::<Vec<_>>()), (false, false));
    assert_eq!(offer(&originals), (false, true), "only a current value has a hash");
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn write_that_needs_a_value_which_all_members_have_lost_is_refused_by_all() {
    let cluster = prepare_cluster().await;
    cluster.disks.values().for_each(|disk| damage_value(disk, 7));
    let follower = cluster.nodes.values().find(|node| !node.consensus.state().is_leader).unwrap();
    let mut result = follower.run(delete_if_unchanged(7)).await;
    // A busy machine may cause an election, which leaves the outcome of a forwarded write unknown.
    if let Err(Failure::Unavailable { why: Why::NoLeader, outcome: tenure_model::Outcome::Unknown }) = result {
        result = follower.run(delete_if_unchanged(7)).await;
    }
    assert_refused_as_lost(result);
    eventually("writes go on", LONG, async || follower.put("k007", "again").await.is_ok()).await;
    // The leader answers a forwarded write, so the follower may not have applied it yet.
    let hash_of = |node: &Node| node.consensus.reader().view().state_hash();
    let agrees = |node: &Node| node.read(7, 0).is_ok() && hash_of(node) == hash_of(follower);
    eventually("all agree", LONG, async || cluster.nodes.values().all(agrees)).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn member_is_rebuilt_if_the_others_have_let_go_of_the_value_that_it_needs() {
    let mut cluster = prepare_cluster().await;
    cluster.stop_member(3).await;
    damage_value(&cluster.disks[&3], 7);
    let leader = &cluster.nodes[&cluster.wait_for_leader_among(&[1, 2]).await];
    leader.run(delete_if_unchanged(7)).await.unwrap();
    leader.put_values(41..43).await;
    let_go_of_value_7(&cluster, leader).await;
    cluster.start_member(3).await;
    let node = &cluster.nodes[&3];
    eventually("it serves", LONG, async || node.put("after", "v").await.is_ok()).await;
    assert_eq!(node.get("k007"), None);
    node.assert_values(8..43);
    cluster.stop().await;
}

async fn let_go_of_value_7(cluster: &Cluster, leader: &Node) {
    leader.run(Command::Compact { revision: leader.consensus.reader().view().revision() }).await.unwrap();
    for node in cluster.nodes.values() {
        let store = node.consensus.link().applier.block_store();
        eventually("the value is trimmed", LONG, async || store.get(9, 0).unwrap().is_none()).await;
    }
}

/// Records what a member reports when its state is replaced.
#[derive(Debug, Default)]
struct Replacements {
    leases: Mutex<Vec<(NamespaceId, LeaseChange)>>,
    removed: Mutex<Vec<NamespaceId>>,
}

impl Publisher for Replacements {
    fn notify(&self, changes: &Changes) {
        if changes.replaced_at.is_some() {
            self.leases.lock().extend(changes.leases.iter().map(|change| (changes.namespace, *change)));
        }
    }

    fn remove_namespace(&self, namespace: NamespaceId, _: &Readers) {
        self.removed.lock().push(namespace);
    }
}

#[tokio::test(start_paused = true)]
async fn rebuilt_member_reports_what_the_interrupted_and_the_skipped_entries_did_to_leases() {
    let ([untouched, revoked, restarted, interrupted, granted], ttl_ms) = ([1, 2, 3, 4, 5], 5_000);
    let grant = |id| Command::LeaseGrant { id, ttl_ms };
    let revoke = |id| Command::LeaseRevoke { id, reason: DeleteReason::LeaseRevoked };
    let mut cluster = prepare_cluster().await;
    for id in [untouched, revoked, restarted] {
        cluster.nodes[&1].run(grant(id)).await.unwrap();
    }
    let deleted = create_namespace(&cluster.nodes[&1], "deleted").await;
    cluster.stop_member(3).await;
    damage_value(&cluster.disks[&3], 7);

    let leader = &cluster.nodes[&cluster.wait_for_leader_among(&[1, 2]).await];
    leader.put("leader", "is ready").await.unwrap();
    let delete_namespace = Command::Namespace(NamespaceCommand::Delete { id: deleted });
    let proposals = [grant(interrupted), delete_namespace, delete_if_unchanged(7)].map(build_system_proposal).into();
    let bytes = Batch { proposed_at_ms: 0, elapsed_ms: 0, proposals }.encode().unwrap().into();
    leader.consensus.raft().client_write(LogBatch { bytes }).await.unwrap();
    let created = create_namespace(leader, "created").await;
    for command in [revoke(revoked), revoke(restarted), grant(restarted)] {
        leader.run(command).await.unwrap();
    }
    leader.run_in(created, grant(granted)).await.unwrap();
    leader.put_values(41..43).await;
    let_go_of_value_7(&cluster, leader).await;

    let replacements = Arc::new(Replacements::default());
    cluster.start_member_with(3, replacements.clone()).await;
    let node = &cluster.nodes[&3];
    eventually("it serves", LONG, async || node.put("after", "v").await.is_ok()).await;
    let started = |namespace, id| (namespace, LeaseChange::Started { id, ttl_ms });
    let ended = (DEFAULT_ID, LeaseChange::Ended { id: revoked });
    let expected = [started(DEFAULT_ID, interrupted), ended, started(DEFAULT_ID, restarted), started(created, granted)];
    assert_eq!(*replacements.leases.lock(), expected);
    assert_eq!(*replacements.removed.lock(), [deleted]);
    assert!(node.consensus.readers().account_change_count() > 0, "streams do not check their rights again");
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn member_without_a_good_snapshot_fetches_one_at_its_start_even_from_members_that_wait_for_it() {
    let mut cluster = prepare_cluster().await;
    cluster.stop_member(3).await;
    // Both before the first read, or else one would get it from the other.
    (1..=2).for_each(|id| damage_value(&cluster.disks[&id], 0));
    for node in cluster.nodes.values() {
        assert!(node.read(0, 0).unwrap_err().is_repair_pending());
    }
    let disk = cluster.disks[&3].clone();
    for name in disk.list(Path::new(DIR)).unwrap().iter().filter(|name| name.ends_with(".snap")) {
        disk.open(&Path::new(DIR).join(name)).unwrap().write_at(b"damage", 700).unwrap();
    }
    cluster.nodes[&cluster.wait_for_leader_among(&[1, 2]).await].put_values(41..43).await;
    cluster.start_member(3).await;
    let node = &cluster.nodes[&3];
    node.consensus.read_barrier(LONG).await.unwrap();
    node.assert_values(1..43);
    node.wait_until_lost(0, 0).await;
    assert_eq!(node.consensus.repairs().report().repaired, 2, "both snapshots count");
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn member_whose_snapshots_are_gone_still_knows_whom_to_ask() {
    let mut cluster = prepare_cluster().await;
    cluster.stop_member(3).await;
    let disk = cluster.disks[&3].clone();
    for name in disk.list(Path::new(DIR)).unwrap() {
        disk.remove(&Path::new(DIR).join(name)).unwrap();
    }
    cluster.start_member(3).await;
    cluster.nodes[&3].consensus.read_barrier(LONG).await.unwrap();
    cluster.nodes[&3].assert_values(0..41);
    cluster.stop().await;
}
