//! A follower whose log ends with uncommitted entries of a later leader than the snapshot's installs that snapshot, and
//! starts after a crash at any step of that.

use super::network::{Cluster, MemoryTransport, Net};
use super::*;
use crate::link::send_snapshot::send_snapshot;
use crate::protocol::message::Purpose;
use crate::protocol::types::{LogId, Types, Vote, to_log_id};
use crate::protocol::wire::Portable;
use crate::snapshots::stored::SnapshotHandle;
use futures_util::StreamExt;
use openraft::EntryPayload;
use openraft::alias::{EntryOf, SnapshotOf};
use openraft::raft::{AppendEntriesRequest, SnapshotResponse};
use tenure_model::LogPosition;
use tenure_storage::simdisk::Survivors;

const FOLLOWER: MemberId = 3;
/// How many entries the snapshot has beyond those that the follower shares with the leader.
const MISSED_ENTRIES: u64 = 5;

/// Member 1 has led, member 2 has then reached only the follower, and now member 1 leads again.
struct Scenario {
    cluster: Cluster,
    /// The stopped follower's disk.
    disk: SimDisk,
    /// The last entry that the follower shares with the leader. It does not know that this one is committed.
    shared: LogId,
    /// The last entry of the leader's snapshot.
    end: LogId,
}

async fn start_follower(disk: &SimDisk) -> Node {
    Node::start(disk, Options { mutant: None, ..Options::new(FOLLOWER) }).await.unwrap()
}

fn build_log_id(vote: Vote, index: u64) -> LogId {
    to_log_id(LogPosition { term: vote.leader_id.term, node: vote.leader_id.node_id, index })
}

/// Appends `count` empty entries of the vote's leader. Returns whether the follower has the previous entry.
async fn append(node: &Node, vote: Vote, previous: LogId, count: u64, leader_commit: Option<LogId>) -> bool {
    let build = |index| EntryOf::<Types> { log_id: build_log_id(vote, index), payload: EntryPayload::Blank };
    let entries = (previous.index + 1..=previous.index + count).map(build).collect();
    let request = AppendEntriesRequest { vote, prev_log_id: Some(previous), entries, leader_commit };
    node.consensus.raft().append_entries(request).await.unwrap().is_ok()
}

impl Scenario {
    async fn start(tail_entries: u64) -> Self {
        let mut cluster = Cluster::start(None).await;
        let find_end = |cluster: &Cluster, id| cluster.nodes[&id].consensus.link().log.last_position().unwrap();
        eventually("the follower has caught up", LONG, async || find_end(&cluster, FOLLOWER) == find_end(&cluster, 1))
            .await;
        cluster.stop_member(FOLLOWER).await;
        let (leader, disk) = (&cluster.nodes[&1], cluster.disks[&FOLLOWER].fork());
        let before = to_log_id(find_end(&cluster, 1));
        leader.put("shared", "v").await.unwrap();
        let shared = to_log_id(find_end(&cluster, 1));
        let mut log = leader.consensus.link().log.clone();
        let entries =
            openraft::storage::RaftLogReader::try_get_log_entries(&mut log, before.index + 1..).await.unwrap();
        for number in 0..MISSED_ENTRIES {
            leader.put(&format!("missed/{number}"), "v").await.unwrap();
        }
        let end = to_log_id(leader.consensus.storage().write_snapshot(LONG).await.unwrap());
        assert_eq!(end.index, shared.index + MISSED_ENTRIES);

        disk.restart_process();
        let follower = start_follower(&disk).await;
        let vote = Vote::new_committed(end.leader_id.term + 1, 2);
        let request = AppendEntriesRequest { vote, prev_log_id: Some(before), entries, leader_commit: None };
        follower.consensus.raft().append_entries(request).await.unwrap().unwrap();
        assert!(append(&follower, vote, shared, tail_entries, None).await);
        follower.stop().await;
        Self { cluster, disk, shared, end }
    }

    fn leader_vote(&self) -> Vote {
        Vote::new_committed(self.end.leader_id.term + 2, 1)
    }

    fn copy_disk(&self) -> SimDisk {
        let disk = self.disk.fork();
        disk.crash(Survivors::Everything);
        disk
    }

    fn snapshot(&self) -> SnapshotOf<Types, SnapshotHandle> {
        self.cluster.nodes[&1].consensus.snapshots().newest_snapshot().unwrap()
    }

    /// Returns whether the follower has acknowledged the snapshot.
    async fn install(&self, node: &Node) -> bool {
        let net = Arc::new(Net::default());
        net.members.lock().insert(FOLLOWER, node.consensus.clone());
        let (transport, peer) =
            (MemoryTransport { net, from: 1 }, Peer { id: FOLLOWER, member: build_member(FOLLOWER) });
        let purpose = Purpose::Install(self.leader_vote());
        let sent = send_snapshot::<<SnapshotResponse<Types> as Portable>::Wire>(
            &transport,
            peer,
            purpose,
            self.snapshot(),
            LONG,
        );
        tokio::time::timeout(Duration::from_secs(2), sent).await.is_ok_and(|response| response.is_ok())
    }

    /// Checks that the follower has the snapshot's state, and that its log continues from there.
    async fn assert_log_continues(&self, node: &Node) {
        let next = build_log_id(self.leader_vote(), self.end.index + 1);
        assert!(append(node, self.leader_vote(), self.end, 1, Some(next)).await);
        eventually("the next entry is applied", LONG, async || node.consensus.state().applied == Some(next.index))
            .await;
        assert!(node.get("shared").is_some() && node.get("missed/0").is_some());
    }
}

async fn crash_at_every_step(tail_entries: u64) {
    let scenario = Scenario::start(tail_entries).await;
    for step in 0.. {
        let disk = scenario.copy_disk();
        let node = start_follower(&disk).await;
        let cut = disk.operation_count() + step;
        disk.cut_power_after(cut);
        let is_acknowledged = scenario.install(&node).await;
        // The purge is written after the response.
        tokio::time::sleep(Duration::from_millis(20)).await;
        let is_complete = disk.operation_count() < cut;
        node.stop_ignoring_faults().await;

        for survivors in [Survivors::Nothing, Survivors::Everything, Survivors::Seeded(step)] {
            let disk = disk.fork();
            disk.crash(survivors);
            let node = start_follower(&disk).await;
            // A conflict with the entry that a heartbeat names counts as a rolled-back disk.
            let matched = if is_acknowledged { scenario.end } else { scenario.shared };
            assert!(append(&node, scenario.leader_vote(), matched, 0, None).await, "step {step}, {survivors:?}");
            assert!(is_acknowledged || scenario.install(&node).await, "step {step}, {survivors:?}");
            scenario.assert_log_continues(&node).await;
            node.stop().await;
        }
        if is_complete {
            assert!(is_acknowledged);
            break;
        }
    }
    scenario.cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn crash_while_a_snapshot_replaces_a_shorter_tail_loses_nothing() {
    crash_at_every_step(2).await;
}

#[tokio::test(start_paused = true)]
async fn crash_while_a_snapshot_replaces_a_longer_tail_loses_nothing() {
    crash_at_every_step(MISSED_ENTRIES + 2).await;
}

/// 0.8.0 left such a directory if it crashed between publishing the snapshot and purging the log.
#[tokio::test(start_paused = true)]
async fn member_starts_on_a_snapshot_beside_a_contradicted_tail() {
    let scenario = Scenario::start(2).await;
    let disk = scenario.copy_disk();
    let mut import = SnapshotStore::open(Arc::new(disk.clone()), "/data/snapshot").unwrap().import().unwrap();
    let mut chunks = scenario.snapshot().snapshot.into_chunks(0);
    while let Some(chunk) = chunks.next().await {
        import.write(&chunk).unwrap();
    }
    import.verify().unwrap().publish().unwrap();
    disk.restart_process();

    let node = start_follower(&disk).await;
    scenario.assert_log_continues(&node).await;
    node.stop().await;
    scenario.cluster.stop().await;
}
