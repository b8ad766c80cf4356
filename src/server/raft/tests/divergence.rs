//! Members whose state has diverged are detected, and are repaired with the majority's state.

use super::network::Cluster;
use super::*;
use crate::protocol::message::{Head, Purpose, Verdict};
use crate::protocol::transport::Lane;
use futures_util::{StreamExt, stream};
use openraft::async_runtime::watch::WatchReceiver;
use tenure_model::{Outcome as Known, Why, codec};
use tenure_storage::mutant::PlantedBug;

/// Starts a cluster in which only member `odd` corrupts values that begin with "flip".
async fn start_with_corrupting_member(odd: MemberId) -> Cluster {
    let mutant = move |id| (id == odd).then_some(PlantedBug::FlipStateByte);
    Cluster::start_with_member_mutants(mutant, |_| Arc::new(NoopPublisher)).await
}

fn is_rejected_as_diverged(result: Result<(), Failure>) -> bool {
    matches!(result, Err(Failure::Unavailable { why: Why::Diverged, outcome: Known::NotProposed }))
}

/// Waits until a member's state is rebuilt and confirmed, and checks that it does not serve meanwhile.
async fn wait_until_rebuilt(consensus: Consensus) {
    let health = &consensus.link().applier.health;
    let following = async {
        health.wait_until(|health| health.divergence() == DivergenceStatus::Outvoted).await;
        loop {
            let now = health.get().divergence();
            if now == DivergenceStatus::Sound {
                break;
            }
            let barrier = consensus.read_barrier(LONG).await;
            // The state may have been confirmed between the two checks.
            assert!(
                is_rejected_as_diverged(barrier)
                    || consensus.integrity().divergence_status() == DivergenceStatus::Sound,
                "a wrong state was served"
            );
            health.wait_until(|health| health.divergence() != now).await;
        }
    };
    assert!(tokio::time::timeout(LONG, following).await.is_ok(), "never found or never rebuilt");
}

fn have_same_state_hash(cluster: &Cluster) -> bool {
    let hashes = cluster.nodes.values().map(|node| {
        let view = node.consensus.reader().view();
        (view.applied(), view.state_hash())
    });
    let hashes: Vec<_> = hashes.collect();
    hashes.iter().all(|hash| *hash == hashes[0])
}

#[tokio::test(start_paused = true)]
async fn diverged_follower_is_rebuilt_from_the_majority() {
    let cluster = start_with_corrupting_member(3).await;
    let third = &cluster.nodes[&3];
    tokio::join!(wait_until_rebuilt(third.consensus.clone()), async {
        cluster.nodes[&1].put("k", "flip").await.unwrap();
        eventually("the wrong value is there", LONG, async || third.get("k").as_deref() == Some("glip")).await;
        // The member must not restart from this snapshot of its wrong state later.
        third.consensus.storage().write_snapshot(LONG).await.unwrap();
    });
    assert_eq!(third.get("k").as_deref(), Some("flip"));
    cluster.nodes[&1].put("after", "v").await.unwrap();
    third.put("through-it", "v").await.unwrap();
    eventually("one hash", LONG, async || have_same_state_hash(&cluster)).await;
    let disk = cluster.disks[&3].clone();
    cluster.stop().await;
    let node = Node::start(&disk, Options { mutant: None, ..Options::new(3) }).await.unwrap();
    assert_eq!(node.get("k").as_deref(), Some("flip"), "the wrong snapshot was kept");
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn diverged_leader_transfers_leadership_and_is_rebuilt() {
    let cluster = start_with_corrupting_member(1).await;
    let first = &cluster.nodes[&1];
    let (_, written) = tokio::join!(wait_until_rebuilt(first.consensus.clone()), first.put("k", "flip"));
    written.unwrap();
    assert_eq!(cluster.nodes[&1].get("k").as_deref(), Some("flip"));
    let leader = cluster.wait_for_leader_among(&[2, 3]).await;
    cluster.nodes[&leader].put("after", "v").await.unwrap();
    eventually("one hash", LONG, async || have_same_state_hash(&cluster)).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn writes_are_rejected_until_a_majority_agrees_on_the_state() {
    let cluster = start_with_corrupting_member(2).await;
    let first = &cluster.nodes[&1];
    cluster.net.partitioned.lock().insert(3);
    first.put("k", "flip").await.unwrap();
    eventually("both know that they differ", LONG, async || {
        [1, 2]
            .iter()
            .all(|id| cluster.nodes[id].consensus.integrity().divergence_status() == DivergenceStatus::Undecided)
    })
    .await;
    assert!(is_rejected_as_diverged(first.put("refused", "v").await.map(drop)));
    assert!(is_rejected_as_diverged(cluster.nodes[&2].put("refused", "v").await.map(drop)));
    first.consensus.read_barrier(LONG).await.unwrap();
    tokio::join!(wait_until_rebuilt(cluster.nodes[&2].consensus.clone()), async {
        cluster.net.partitioned.lock().clear()
    });
    eventually("the majority writes again", LONG, async || {
        first.consensus.integrity().divergence_status() == DivergenceStatus::Sound
    })
    .await;
    first.put("after", "v").await.unwrap();
    assert!(first.get("refused").is_none());
    assert_eq!(cluster.nodes[&2].get("k").as_deref(), Some("flip"), "called right without having been replaced");
    eventually("one hash", LONG, async || have_same_state_hash(&cluster)).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn members_with_equal_state_are_not_flagged_as_diverged() {
    let cluster = start_with_corrupting_member(0).await;
    for i in 0..50 {
        cluster.nodes[&1].put(&format!("k{i}"), "flip").await.unwrap();
    }
    let index = cluster.nodes[&1].consensus.state().applied.unwrap();
    let agreed = |id: &MemberId| cluster.nodes[id].consensus.link().agreement.findings().agreed_index >= index;
    eventually("all are told that they agree", LONG, async || [1, 2, 3].iter().all(agreed)).await;
    assert!(
        cluster.nodes.values().all(|node| node.consensus.integrity().divergence_status() == DivergenceStatus::Sound)
    );
    cluster.stop().await;
}

/// Partitions member 3, so that it cannot be rebuilt, and outvotes it until it pauses apply.
async fn start_with_outvoted_member(majority: &[MemberId]) -> Cluster {
    let cluster = start_with_corrupting_member(0).await;
    cluster.net.partitioned.lock().insert(3);
    let link = cluster.nodes[&3].consensus.link();
    // The verdict is repeated, because one from the leader may still be on its way.
    eventually("it pauses apply", LONG, async || {
        link.agreement.apply_verdict(&Verdict::Outvoted { sound: majority.to_vec() });
        !link.applier.health.get().may_apply(u64::MAX)
    })
    .await;
    cluster
}

/// Writes a key that member 3 misses, ends the partition, and waits until the member serves the key.
async fn assert_third_member_catches_up(cluster: Cluster) {
    cluster.nodes[&1].put("after", "v").await.unwrap();
    cluster.net.partitioned.lock().clear();
    let third = &cluster.nodes[&3];
    eventually("it serves the write", LONG, async || {
        third.consensus.integrity().divergence_status() == DivergenceStatus::Sound && third.get("after").is_some()
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn member_applies_again_if_it_is_confirmed_before_it_is_rebuilt() {
    let cluster = start_with_outvoted_member(&[1, 2]).await;
    cluster.nodes[&3].consensus.link().agreement.apply_verdict(&Verdict::Agreed { at: 0 });
    assert_third_member_catches_up(cluster).await;
}

#[tokio::test(start_paused = true)]
async fn member_is_rebuilt_if_those_that_outvoted_it_have_left() {
    let cluster = start_with_outvoted_member(&[8, 9]).await;
    assert_third_member_catches_up(cluster).await;
}

#[tokio::test(start_paused = true)]
async fn suspected_divergence_persists_across_a_restart() {
    let disk = SimDisk::new();
    let node = Node::bootstrap(&disk).await;
    node.put("k", "v").await.unwrap();
    let store = node.consensus.snapshots().store().clone();
    node.stop().await;
    store.set_suspect(true).unwrap();
    let node = Node::restart(&disk).await;
    assert!(is_rejected_as_diverged(node.consensus.read_barrier(LONG).await));
    // A sole voter is its own majority.
    eventually("it is confirmed", LONG, async || {
        node.consensus.integrity().divergence_status() == DivergenceStatus::Sound
    })
    .await;
    node.put("after", "v").await.unwrap();
    eventually("and that is noted", LONG, async || {
        !SnapshotStore::open(Arc::new(disk.clone()), "/data/snapshot").unwrap().is_suspect().unwrap()
    })
    .await;
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn interrupted_snapshot_transfer_resumes_at_its_offset() {
    let cluster = Cluster::start_with(None, |_| Arc::new(NoopPublisher)).await;
    let first = &cluster.nodes[&1];
    cluster.net.partitioned.lock().insert(3);
    let value: String = (0..2000u32).map(|i| format!("{i:x}")).collect();
    for i in 0..200 {
        first.put(&format!("k{i}"), &value).await.unwrap();
    }
    first.consensus.storage().write_snapshot(LONG).await.unwrap();
    let snapshot = first.consensus.snapshots().newest_snapshot().unwrap();
    let (digest, bytes) = snapshot.snapshot.digest_and_size().unwrap();
    let vote = first.consensus.raft().metrics().borrow_watched().vote;
    let head = Head { purpose: Purpose::Install(vote), meta: snapshot.meta, digest, bytes, is_assembled: false };
    let head = Bytes::from(codec::encode(&head).unwrap());
    let pieces: Vec<Bytes> = snapshot.snapshot.into_chunks(0).collect().await;
    assert!(pieces.len() > 2, "{} pieces are too few to break off between them", pieces.len());
    let third = cluster.nodes[&3].consensus.clone();
    let send = |pieces: Vec<Bytes>| {
        let requests = stream::iter(std::iter::once(head.clone()).chain(pieces)).boxed();
        third.responder().answer_stream(Lane::Snapshot, requests).collect::<Vec<_>>()
    };
    let offset =
        |answer: &Result<Bytes, TransportError>| -> u64 { codec::decode("offset", answer.as_ref().unwrap()).unwrap() };
    let answers = send(pieces[..1].to_vec()).await;
    assert_eq!((offset(&answers[0]), answers.len()), (0, 2));
    assert!(answers[1].is_err(), "a part was taken for the whole");
    let answers = send(pieces[1..].to_vec()).await;
    assert_eq!(offset(&answers[0]), u64::try_from(pieces[0].len()).unwrap());
    assert!(answers[1].is_ok(), "{:?}", answers[1]);
    assert_eq!(cluster.nodes[&3].get("k199"), Some(value));
    cluster.net.partitioned.lock().clear();
    cluster.stop().await;
}
