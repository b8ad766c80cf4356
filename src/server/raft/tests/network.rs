//! Three members over an in-memory transport.

use super::*;
use crate::protocol::message::{AppendAnswer, Call};
use crate::protocol::types::Types;
use crate::protocol::wire;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use openraft::ChangeMembers;
use openraft::raft::AppendEntriesRequest;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use tenure_model::codec;
use tokio::sync::watch;

/// More than any test writes, so snapshots only happen when a test asks for them.
pub(super) const LOG_BYTES: u64 = 1 << 20;

/// The simulated network: its members, and which of them are partitioned from all others.
#[derive(Debug, Default)]
pub struct Net {
    pub(super) members: Mutex<BTreeMap<MemberId, Consensus>>,
    pub partitioned: Mutex<BTreeSet<MemberId>>,
    /// The callers and receivers between which no call gets through. Calls in the other direction still do.
    pub(super) blocked_calls: Mutex<BTreeSet<(MemberId, MemberId)>>,
    /// How many of the next leadership transfer requests get lost.
    pub(super) transfers_to_drop: Mutex<usize>,
    /// The directions in which messages are held back until they are released.
    pub(super) held: watch::Sender<BTreeSet<Direction>>,
    /// For each attempt to open a stream, the member that it was addressed to.
    pub(super) streams_opened: Mutex<Vec<Peer>>,
    /// The appends that a follower could not safely have applied.
    pub(super) wrong_appends: Mutex<Vec<String>>,
    pub(super) has_declined_notice: AtomicBool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Direction {
    Request { from: MemberId, to: MemberId },
    Response { from: MemberId, to: MemberId },
}

impl Net {
    pub(super) async fn wait_until_released(&self, way: Direction) {
        drop(self.held.subscribe().wait_for(|held| !held.contains(&way)).await);
    }

    pub(super) fn hold_messages(&self, way: Direction) {
        self.held.send_modify(|held| held.extend([way]));
    }

    pub(super) fn release_messages(&self, way: Direction) {
        self.held.send_modify(|held| held.retain(|other| *other != way));
    }

    pub(super) fn connect(&self, from: MemberId, to: MemberId) -> Result<Consensus, TransportError> {
        let cut = self.partitioned.lock();
        let (member, is_blocked) =
            (self.members.lock().get(&to).cloned(), self.blocked_calls.lock().contains(&(from, to)));
        match member {
            Some(member) if !cut.contains(&from) && !cut.contains(&to) && !is_blocked => Ok(member),
            _ => Err(TransportError::Unreachable(format!("no way to {to}"))),
        }
    }

    /// The entries must follow the previous one without a gap, and the commit index must not be from a later term.
    pub(super) fn check_append(&self, bytes: &[u8]) {
        let append: AppendEntriesRequest<Types> = wire::decode("append", bytes).unwrap();
        let next = append.prev_log_id.map_or(0, |previous| previous.index + 1);
        let has_gap = append.entries.first().is_some_and(|first| first.log_id.index != next);
        if has_gap || append.leader_commit.is_some_and(|commit| commit.leader_id > append.vote.leader_id) {
            self.wrong_appends.lock().push(append.to_string());
        }
    }

    pub(super) fn should_drop_request(&self, request: &[u8]) -> bool {
        match codec::decode("request", request) {
            Ok(Call::TransferLeader(_)) => {
                let mut lost = self.transfers_to_drop.lock();
                let is_lost = *lost > 0;
                *lost -= usize::from(is_lost);
                is_lost
            }
            _ => false,
        }
    }
}

#[derive(Debug, Clone)]
pub(super) struct MemoryTransport {
    pub(super) net: Arc<Net>,
    pub(super) from: MemberId,
}

impl Transport for MemoryTransport {
    fn call(
        &self,
        peer: Peer,
        _: Lane,
        request: Bytes,
        _: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let wire = self.clone();
        Box::pin(async move {
            if wire.net.should_drop_request(&request) {
                return Err(TransportError::Failed("the connection was reset".to_owned()));
            }
            let member = wire.net.connect(wire.from, peer.id)?;
            wire.net.wait_until_released(Direction::Request { from: wire.from, to: peer.id }).await;
            let answer = member.responder().answer(request).await;
            wire.net.wait_until_released(Direction::Response { from: peer.id, to: wire.from }).await;
            answer
        })
    }

    fn stream(
        &self,
        peer: Peer,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
        _: Duration,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, TransportError>>, TransportError>> {
        let wire = self.clone();
        Box::pin(async move {
            wire.net.streams_opened.lock().push(peer.clone());
            let member = wire.net.connect(wire.from, peer.id)?;
            let there = wire.clone();
            let requests = requests.take_while(move |request| {
                if lane == Lane::Append {
                    there.net.check_append(request);
                }
                let there = there.clone();
                async move {
                    there.net.wait_until_released(Direction::Request { from: there.from, to: peer.id }).await;
                    there.net.connect(there.from, peer.id).is_ok()
                }
            });
            let answers = member.responder().answer_stream(lane, requests.boxed());
            let back = answers.then(move |answer| {
                if let (Lane::Append, Ok(answer)) = (lane, &answer) {
                    let AppendAnswer { declines_notice, .. } = codec::decode("answer", answer).unwrap();
                    wire.net.has_declined_notice.fetch_or(declines_notice, Ordering::Relaxed);
                }
                let wire = wire.clone();
                async move {
                    wire.net.wait_until_released(Direction::Response { from: peer.id, to: wire.from }).await;
                    wire.net.connect(wire.from, peer.id).and(answer)
                }
            });
            Ok(back.boxed())
        })
    }
}

pub struct Cluster {
    pub net: Arc<Net>,
    pub nodes: BTreeMap<MemberId, Node>,
    pub disks: BTreeMap<MemberId, SimDisk>,
    /// The stall detector for member 1's disk.
    pub(super) stall: DiskStall,
}

impl Cluster {
    pub(super) async fn start(mutant: Option<PlantedBug>) -> Self {
        Self::start_with(mutant, |_| Arc::new(NoopPublisher)).await
    }

    pub async fn start_with(mutant: Option<PlantedBug>, publisher: impl Fn(MemberId) -> Arc<dyn Publisher>) -> Self {
        Self::start_with_member_mutants(|_| mutant, publisher).await
    }

    pub async fn start_with_member_mutants(
        mutant: impl Fn(MemberId) -> Option<PlantedBug>,
        publisher: impl Fn(MemberId) -> Arc<dyn Publisher>,
    ) -> Self {
        let net = Arc::new(Net::default());
        let stall = DiskStall::new(Arc::new(RuntimeClock::new()), Duration::from_millis(1200), None);
        let (mut nodes, mut disks) = (BTreeMap::new(), BTreeMap::new());
        for id in 1..=3 {
            let disk = SimDisk::new();
            let wire = Arc::new(MemoryTransport { net: net.clone(), from: id });
            let watched = (id == 1).then(|| stall.clone());
            let options =
                Options { mutant: mutant(id), snapshot_log_bytes: LOG_BYTES, disk: watched, ..Options::new(id) };
            let node = Node::start_with(&disk, options, wire, publisher(id)).await.unwrap();
            net.members.lock().insert(id, node.consensus.clone());
            nodes.insert(id, node);
            disks.insert(id, disk);
        }
        let first = &nodes[&1].consensus;
        first.membership().bootstrap([(1, build_member(1))].into()).await.unwrap();
        assert!(first.wait_recovered(LONG).await);
        for id in 2..=3 {
            first.raft().add_learner(id, build_member(id), true).await.unwrap();
        }
        let voters = ChangeMembers::AddVoterIds([2, 3].into());
        first.raft().change_membership(voters, false).await.unwrap();
        Self { net, nodes, disks, stall }
    }

    pub(super) async fn stop_member(&mut self, id: MemberId) {
        self.net.members.lock().remove(&id);
        self.nodes.remove(&id).unwrap().stop().await;
    }

    pub(super) async fn start_member(&mut self, id: MemberId) {
        self.start_member_with(id, Arc::new(NoopPublisher)).await;
    }

    pub(super) async fn start_member_with(&mut self, id: MemberId, publisher: Arc<dyn Publisher>) {
        let wire = Arc::new(MemoryTransport { net: self.net.clone(), from: id });
        let options = Options { mutant: None, snapshot_log_bytes: LOG_BYTES, ..Options::new(id) };
        let node = Node::start_with(&self.disks[&id], options, wire, publisher).await.unwrap();
        self.net.members.lock().insert(id, node.consensus.clone());
        self.nodes.insert(id, node);
    }

    pub async fn stop(mut self) {
        // Stop the followers first, so that the leader has no member to transfer leadership to.
        for (_, node) in std::mem::take(&mut self.nodes).into_iter().rev() {
            self.net.partitioned.lock().insert(node.consensus.state().id);
            node.stop().await;
        }
        assert_eq!(*self.net.wrong_appends.lock(), [""; 0]);
    }

    pub async fn wait_for_leader_among(&self, ids: &[MemberId]) -> MemberId {
        let mut leader = 0;
        eventually("a leader is elected", LONG, async || {
            let found = ids.iter().find(|id| self.nodes[id].consensus.state().is_leader);
            leader = found.copied().unwrap_or(0);
            leader != 0
        })
        .await;
        leader
    }
}
