//! Replication, elections and membership with three members.

use super::network::*;
use super::*;
use crate::link::read_index::Requester;
use crate::protocol::message::{Head, Purpose};
use crate::protocol::types::Vote;
use futures_util::StreamExt;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::raft::{TransferLeaderRequest, VoteRequest};
use std::task::Poll;
use tenure_env::Clock as _;
use tenure_model::group::GroupCommand;
use tenure_model::group::autopilot::{AutopilotCommand, AutopilotMode, AutopilotPatch, FormerVoters};
use tenure_model::{Outcome as Known, Why, codec};
use tenure_storage::mutant::PlantedBug;
use tokio::sync::oneshot;

#[tokio::test(start_paused = true)]
async fn writes_reach_every_member_and_survive_leader_loss() {
    let cluster = Cluster::start(None).await;
    for i in 0..30 {
        cluster.nodes[&1].put(&format!("k{i}"), "v").await.unwrap();
    }
    cluster.nodes[&1].consensus.read_barrier(LONG).await.unwrap();
    for id in 2..=3 {
        eventually("followers apply", LONG, async || cluster.nodes[&id].get("k29").is_some()).await;
        let written = cluster.nodes[&id].put(&format!("through-{id}"), "v").await.unwrap();
        assert!(written.result.is_ok());
        cluster.nodes[&id].consensus.read_barrier(LONG).await.unwrap();
        assert!(
            cluster.nodes[&id].get(&format!("through-{id}")).is_some(),
            "a follower's barrier waits for the leader's log"
        );
    }
    cluster.net.partitioned.lock().insert(1);
    let leader = cluster.wait_for_leader_among(&[2, 3]).await;
    cluster.nodes[&leader].put("after", "v").await.unwrap();
    // The old leader still thinks it leads; it can neither write nor confirm a read.
    let barrier = cluster.nodes[&1].consensus.read_barrier(Duration::from_secs(3)).await;
    assert!(barrier.is_err());
    let write = cluster.nodes[&1].consensus.submit(&build_put_proposal("lost", "v"), Duration::from_secs(1)).await;
    assert!(matches!(write, Err(Failure::Unavailable { .. })), "{write:?}");
    cluster.net.partitioned.lock().clear();
    eventually("the old leader follows", LONG, async || cluster.nodes[&1].get("after").is_some()).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn live_learner_does_not_make_a_quorum() {
    let cluster = Cluster::start(None).await;
    let (leader, learner) = (&cluster.nodes[&1], &cluster.nodes[&3]);
    leader.consensus.raft().change_membership(ChangeMembers::RemoveVoters([3].into()), true).await.unwrap();
    leader.put("before", "v").await.unwrap();
    eventually("the learner follows", LONG, async || learner.get("before").is_some()).await;
    // Two of three members remain, but only one of two voters.
    cluster.net.partitioned.lock().insert(2);
    let write = leader.put("without", "v").await;
    assert!(write.is_err(), "{write:?}");
    for node in [leader, learner] {
        assert!(node.consensus.read_barrier(LONG).await.is_err());
        assert_eq!(node.get("without"), None);
    }
    cluster.net.partitioned.lock().clear();
    eventually("writes resume", LONG, async || leader.put("after", "v").await.is_ok()).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leader_that_the_others_cannot_call_hands_over() {
    let cluster = Cluster::start(None).await;
    cluster.nodes[&1].run(Command::RaiseFeatureLevel { level: 6 }).await.unwrap();
    cluster.net.blocked_calls.lock().extend([(2, 1), (3, 1)]);
    cluster.wait_for_leader_among(&[2, 3]).await;
    for id in 2..=3 {
        eventually("writes resume", LONG, async || cluster.nodes[&id].put("k", "v").await.is_ok()).await;
    }
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn voter_that_all_can_call_takes_over() {
    let cluster = Cluster::start(None).await;
    cluster.nodes[&1].run(Command::RaiseFeatureLevel { level: 6 }).await.unwrap();
    cluster.net.blocked_calls.lock().insert((2, 1));
    cluster.wait_for_leader_among(&[3]).await;
    let list_broken = || cluster.nodes[&1].consensus.reachability().list_broken_links();
    assert_eq!(list_broken()[0].id, 2);
    cluster.net.blocked_calls.lock().clear();
    eventually("the link counts as mended", LONG, async || list_broken().is_empty()).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn interrupted_change_ends_as_it_was_meant_to_while_autopilot_is_on() {
    let interrupt = async |former_voters| {
        let cluster = Cluster::start(None).await;
        let (first, mode) = (&cluster.nodes[&1], Some(AutopilotMode::On));
        first.run(Command::RaiseFeatureLevel { level: 6 }).await.unwrap();
        let turn_on = AutopilotCommand::Configure(AutopilotPatch { mode, ..AutopilotPatch::default() });
        first.run(Command::Group(GroupCommand::Autopilot(turn_on))).await.unwrap();
        let (membership, roster) = (first.consensus.membership(), first.consensus.roster());
        let change = membership.change_voters([1].into(), former_voters);
        // It needs no waker, because `change` wakes this task before its second step.
        let become_joint =
            std::future::poll_fn(|_| if roster.list_voter_sets().len() == 1 { Poll::Pending } else { Poll::Ready(()) });
        // The second step is taken only if `change` is polled again.
        tokio::select! {
            biased;
            () = become_joint => {}
            outcome = change => panic!("the change has ended: {outcome:?}"),
        }
        eventually("a leader finishes it", LONG, async || roster.voters() == [1].into()).await;
        assert_eq!(roster.get(2).is_none(), former_voters == FormerVoters::Leave);
        cluster.stop().await;
    };
    tokio::join!(interrupt(FormerVoters::Leave), interrupt(FormerVoters::BecomeLearners));
}

#[tokio::test(start_paused = true)]
async fn lagging_member_catches_up_from_a_snapshot() {
    let cluster = Cluster::start(None).await;
    cluster.nodes[&1].put("k0", "v").await.unwrap();
    cluster.net.partitioned.lock().insert(3);
    let first = &cluster.nodes[&1];
    for round in 0..3 {
        for i in 0..20 {
            first.put(&format!("r{round}-{i}"), "v").await.unwrap();
        }
        first.consensus.storage().write_snapshot(LONG).await.unwrap();
    }
    eventually("the log is purged", LONG, async || first.consensus.state().purged.is_some()).await;
    cluster.net.partitioned.lock().clear();
    eventually("the third catches up", LONG, async || cluster.nodes[&3].get("r2-19").is_some()).await;
    eventually("it was by a snapshot", LONG, async || {
        let third = cluster.nodes[&3].consensus.state();
        third.snapshot.is_some() && third.purged == third.snapshot
    })
    .await;
    first.put("after", "v").await.unwrap();
    eventually("and follows", LONG, async || cluster.nodes[&3].get("after").is_some()).await;
    let disk = cluster.disks[&3].clone();
    cluster.stop().await;

    // The member can restart from the installed snapshot.
    let node = Node::start(&disk, Options { mutant: None, ..Options::new(3) }).await.unwrap();
    assert!(node.get("r2-19").is_some());
    node.stop().await;
}

#[tokio::test(start_paused = true)]
async fn member_catches_up_if_its_stream_hangs_across_a_purge() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    let to_third = Direction::Request { from: 1, to: 3 };
    cluster.net.hold_messages(to_third);
    for key in ["a", "b", "c"] {
        first.put(key, "v").await.unwrap();
        first.consensus.storage().write_snapshot(LONG).await.unwrap();
    }
    first.put("last", "v").await.unwrap();
    cluster.net.release_messages(to_third);
    eventually("the third catches up", LONG, async || cluster.nodes[&3].get("last").is_some()).await;
    eventually("the log is purged", LONG, async || first.consensus.state().purged.is_some()).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn unreachable_member_is_retried_with_pauses_at_its_newest_address() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    cluster.net.partitioned.lock().insert(3);
    let (clock, url) = (RuntimeClock::new(), "http://moved:2380");
    let begun = clock.monotonic();
    let change = Change::Update { id: 3, name: None, peer_url: Some(url.into()), client_url: None };
    first.consensus.membership().change(change, LONG).await.unwrap();
    let attempts = || cluster.net.streams_opened.lock().iter().filter(|peer| peer.member.peer_url == url).count();
    eventually("it is tried five times", LONG, async || attempts() >= 5).await;
    let (attempts, elapsed) = (attempts(), clock.monotonic().saturating_sub(begun));
    assert!(attempts as u128 <= 1 + elapsed.as_millis() / 50, "{attempts} attempts in {elapsed:?}");
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn membership_change_waits_for_one_that_was_abandoned() {
    let cluster = Cluster::start(None).await;
    let consensus = &cluster.nodes[&1].consensus;
    let set_url = |url: &str| {
        let change = Change::Update { id: 3, name: None, peer_url: None, client_url: Some(url.into()) };
        consensus.membership().change(change, LONG)
    };
    for round in 0..20 {
        drop(futures_util::FutureExt::now_or_never(set_url("http://abandoned")));
        let url = format!("http://wanted-{round}");
        set_url(&url).await.unwrap();
        eventually("it is listed", LONG, async || consensus.roster().get(3).unwrap().client_url == url).await;
    }
    cluster.stop().await;
}

/// Otherwise the member would have to apply the whole log since the last snapshot.
#[tokio::test(start_paused = true)]
async fn lagging_member_gets_a_fresh_snapshot_if_the_log_has_grown() {
    let cluster = Cluster::start(None).await;
    cluster.net.partitioned.lock().insert(3);
    let first = &cluster.nodes[&1];
    for key in ["a", "b"] {
        first.put(key, "v").await.unwrap();
        first.consensus.storage().write_snapshot(LONG).await.unwrap();
    }
    eventually("the log is purged", LONG, async || first.consensus.state().purged.is_some()).await;
    let long = "v".repeat(16 << 10);
    for i in 0..10 {
        first.put(&format!("k{i}"), &long).await.unwrap();
    }
    let last = first.consensus.state().last_log;
    cluster.net.partitioned.lock().clear();
    eventually("the third catches up", LONG, async || cluster.nodes[&3].get("k9").is_some()).await;
    eventually("by a snapshot of now", LONG, async || cluster.nodes[&3].consensus.state().snapshot >= last).await;
    // If the log has grown only a little, the existing snapshot is sent.
    cluster.net.partitioned.lock().insert(3);
    let mut newest = None;
    for key in ["c", "d"] {
        first.put(key, "v").await.unwrap();
        newest = Some(first.consensus.storage().write_snapshot(LONG).await.unwrap().index);
    }
    eventually("the log is purged", LONG, async || first.consensus.state().purged > last).await;
    first.put("e", "v").await.unwrap();
    cluster.net.partitioned.lock().clear();
    eventually("the third catches up again", LONG, async || cluster.nodes[&3].get("e").is_some()).await;
    eventually("by a snapshot", LONG, async || cluster.nodes[&3].consensus.state().snapshot == newest).await;
    assert_eq!(first.consensus.state().snapshot, newest, "none was written for it");
    cluster.stop().await;
}

/// Returns whether the leader applies an entry that the followers commit while its own disk hangs.
async fn leader_applies_while_disk_hangs(mutant: Option<PlantedBug>) -> bool {
    let cluster = Cluster::start(mutant).await;
    let first = &cluster.nodes[&1];
    first.put("before", "v").await.unwrap();
    cluster.nodes[&1].disk_driver.set_hung(true);
    let answered = first.consensus.submit(&build_put_proposal("hung", "v"), Duration::from_millis(1500)).await;
    // Wait for the commit, so that only the hung disk can keep the leader from applying the entry.
    eventually("both followers have applied the entry", LONG, async || {
        [2, 3].iter().all(|id| cluster.nodes[id].get("hung").is_some())
    })
    .await;
    let applied = first.get("hung").is_some();
    assert_eq!(answered.is_ok(), applied);
    cluster.nodes[&1].disk_driver.set_hung(false);
    eventually("it is applied in the end", LONG, async || first.get("hung").is_some()).await;
    cluster.stop().await;
    applied
}

#[tokio::test(start_paused = true)]
async fn leader_applies_only_entries_flushed_to_its_own_disk() {
    assert!(!leader_applies_while_disk_hangs(None).await);
    assert!(
        leader_applies_while_disk_hangs(Some(PlantedBug::ApplyAheadOfFlush)).await,
        "the check does not find the bug it is there for"
    );
}

#[tokio::test(start_paused = true)]
async fn leader_with_hung_disk_transfers_leadership_and_rejects_requests() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("before", "v").await.unwrap();
    cluster.nodes[&1].disk_driver.set_hung(true);
    cluster.stall.write_began();
    // The leader keeps sending heartbeats, so no follower would start an election by itself.
    let leader = cluster.wait_for_leader_among(&[2, 3]).await;
    cluster.nodes[&leader].put("meanwhile", "v").await.unwrap();
    let stalled =
        |result| matches!(result, Err(Failure::Unavailable { why: Why::DiskStalled, outcome: Known::NotProposed }));
    assert!(stalled(first.put("refused", "v").await.map(drop)));
    assert!(stalled(first.consensus.read_barrier(LONG).await));
    assert!(first.get("meanwhile").is_none(), "nothing is applied that this disk does not hold");
    cluster.nodes[&1].disk_driver.set_hung(false);
    cluster.stall.write_ended();
    eventually("it follows", LONG, async || first.get("meanwhile").is_some()).await;
    assert!(first.get("refused").is_none());
    cluster.stop().await;
}

/// Returns a cluster that member 2 leads. Member 1's disk hangs, so it cannot flush the last write.
async fn start_with_unflushed_follower() -> Cluster {
    let cluster = Cluster::start(None).await;
    let (follower, leader) = (&cluster.nodes[&1].consensus, &cluster.nodes[&2]);
    follower.membership().change(Change::Lead { to: Some(2) }, LONG).await.unwrap();
    leader.put("before", "v").await.unwrap();
    eventually("it follows", LONG, async || cluster.nodes[&1].get("before").is_some()).await;
    cluster.nodes[&1].disk_driver.set_hung(true);
    leader.put("unflushed", "v").await.unwrap();
    cluster
}

#[tokio::test(start_paused = true)]
async fn follower_answers_heartbeats_during_a_flush_until_its_disk_counts_as_stalled() {
    let cluster = start_with_unflushed_follower().await;
    let (follower, leader) = (&cluster.nodes[&1].consensus, &cluster.nodes[&2]);
    let last = leader.consensus.state().last_log;
    eventually("it has the entry", LONG, async || follower.state().last_log >= last).await;

    let flush_began = tokio::time::Instant::now();
    let find_state =
        || leader.consensus.roster().local_states().unwrap().into_iter().find(|state| state.id == 1).unwrap();
    eventually("it answers a heartbeat that was sent during the flush", LONG, async || {
        let flush_ms = flush_began.elapsed().as_millis();
        find_state().last_contact_ms.is_some_and(|age_ms| u128::from(age_ms) < flush_ms)
    })
    .await;
    cluster.stall.write_began();
    eventually("the leader stops counting on it", LONG, async || !find_state().in_reach).await;
    cluster.nodes[&1].disk_driver.set_hung(false);
    cluster.stall.write_ended();
    eventually("it counts again", LONG, async || find_state().in_reach).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn snapshot_of_committed_entries_is_acknowledged_only_once_they_are_flushed() {
    let cluster = start_with_unflushed_follower().await;
    let (follower, leader) = (&cluster.nodes[&1].consensus, &cluster.nodes[&2]);
    leader.consensus.storage().write_snapshot(LONG).await.unwrap();
    let snapshot = leader.consensus.snapshots().newest_snapshot().unwrap();
    let committed = || follower.raft().metrics().borrow_watched().local_committed;
    eventually("it knows that the entry is committed", LONG, async || committed() >= snapshot.meta.last_log_id).await;

    let (digest, bytes) = snapshot.snapshot.digest_and_size().unwrap();
    let purpose = Purpose::Install(leader.consensus.raft().metrics().borrow_watched().vote);
    let head =
        Bytes::from(codec::encode(&Head { purpose, meta: snapshot.meta, digest, bytes, is_assembled: false }).unwrap());
    let requests = futures_util::stream::iter([head]).chain(snapshot.snapshot.into_chunks(0)).boxed();
    let mut responses = follower.responder().answer_stream(Lane::Snapshot, requests).skip(1);
    let early = tokio::time::timeout(Duration::from_millis(500), responses.next()).await;
    cluster.nodes[&1].disk_driver.set_hung(false);
    assert!(early.is_err(), "{early:?}");
    responses.next().await.unwrap().unwrap();
    cluster.stop().await;
}

/// A deposed leader receives old responses late. The first lets it commit, and it announces that to the followers. It
/// must not mistake the second for a response to that announcement.
#[tokio::test(start_paused = true)]
async fn late_responses_do_not_confirm_a_deposed_leader() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("k", "old").await.unwrap();
    let last = |id: MemberId| cluster.nodes[&id].consensus.state().last_log;
    let before = last(1);
    eventually("all have it", LONG, async || (2..=3).all(|id| last(id) == before)).await;
    (2..=3).for_each(|from| cluster.net.hold_messages(Direction::Response { from, to: 1 }));
    let tasks = TaskSet::new();
    let (written, late) = oneshot::channel();
    let old_leader = first.consensus.clone();
    tasks.spawn("late write", async move {
        drop(written.send(old_leader.submit(&build_put_proposal("late", "v"), LONG).await))
    });
    eventually("the others have it", LONG, async || (2..=3).all(|id| last(id) > before)).await;
    let questions =
        (2..=3).flat_map(|id| [Direction::Request { from: 1, to: id }, Direction::Request { from: id, to: 1 }]);
    questions.clone().for_each(|way| cluster.net.hold_messages(way));
    let leader = cluster.wait_for_leader_among(&[2, 3]).await;
    cluster.nodes[&leader].put("k", "new").await.unwrap();
    let (passed, mut barrier) = oneshot::channel();
    let old_leader = first.consensus.clone();
    tasks.spawn("read", async move { drop(passed.send(old_leader.read_barrier(LONG).await)) });
    let a_moment = Duration::from_millis(50);
    tokio::time::sleep(a_moment).await;
    cluster.net.release_messages(Direction::Response { from: 2, to: 1 });
    eventually("it commits", LONG, async || first.get("late").is_some()).await;
    tokio::time::sleep(a_moment).await;
    assert!(first.consensus.state().is_leader, "in its own eyes");
    cluster.net.release_messages(Direction::Response { from: 3, to: 1 });
    tokio::time::sleep(a_moment).await;
    if let Ok(Ok(())) = barrier.try_recv() {
        assert_eq!(first.get("k").as_deref(), Some("new"), "a read that was stale");
    }
    questions.for_each(|way| cluster.net.release_messages(way));
    assert!(late.await.unwrap().is_ok());
    while first.consensus.read_barrier(LONG).await.is_err() {}
    assert_eq!(first.get("k").as_deref(), Some("new"));
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn read_on_a_deposed_leader_goes_on_with_the_next_leader() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("k", "old").await.unwrap();
    cluster.net.partitioned.lock().insert(1);
    let leader = cluster.wait_for_leader_among(&[2, 3]).await;
    cluster.nodes[&leader].put("k", "new").await.unwrap();

    assert!(first.consensus.link().is_leader(), "it cannot know of the election");
    let mut read = Box::pin(first.consensus.read_barrier(LONG));
    assert!(futures_util::poll!(&mut read).is_pending());
    cluster.net.partitioned.lock().clear();
    read.await.unwrap();
    assert_eq!(first.get("k").as_deref(), Some("new"));
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn hung_follower_does_not_delay_leader_reads() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("k", "v").await.unwrap();
    let clock = RuntimeClock::new();
    let begun = clock.monotonic();
    // Always block the member that responded last time. A call never times out on this transport, so a read succeeds
    // only if the leader asks the other member while the first call is pending.
    for hung in [2, 3].repeat(10) {
        cluster.net.hold_messages(Direction::Response { from: hung, to: 1 });
        first.consensus.read_barrier(LONG).await.unwrap();
        cluster.net.release_messages(Direction::Response { from: hung, to: 1 });
    }
    let took = clock.monotonic().saturating_sub(begun);
    assert!(took < Duration::from_secs(5), "twenty reads took {took:?}");
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn follower_read_confirms_leader_unless_its_term_is_later() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("k", "v").await.unwrap();
    let state = first.consensus.state();
    (2..=3).for_each(|id| cluster.net.hold_messages(Direction::Request { from: 1, to: id }));
    let index =
        async |id, term| first.consensus.link().confirm_read_index_with_follower(Requester { id, term }).await.unwrap();
    assert_eq!(index(2, state.term).await, state.applied);
    assert_eq!(index(2, state.term + 1).await, None);
    assert_eq!(index(9, state.term).await, None, "it has no vote");
    (2..=3).for_each(|id| cluster.net.release_messages(Direction::Request { from: 1, to: id }));
    cluster.stop().await;
}

/// `disable_leader_lease` relies on this, and openraft does not promise it.
#[tokio::test(start_paused = true)]
async fn openraft_drops_the_lease_of_a_leader_that_transfers_to_itself() {
    let cluster = Cluster::start(None).await;
    cluster.nodes[&1].put("before", "v").await.unwrap();
    let follower = cluster.nodes[&2].consensus.raft();
    let read_vote = async || follower.with_raft_state(|state| *state.vote_ref()).await.unwrap();
    let leader = read_vote().await;
    let build_request = || {
        let last_log_id = cluster.nodes[&1].consensus.raft().metrics().borrow_watched().last_applied;
        VoteRequest { vote: Vote::new(leader.leader_id.term + 1, 3), last_log_id, leadership_transfer_from: None }
    };
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert!(!follower.pre_vote(build_request()).await.unwrap().vote_granted);
    assert!(!follower.vote(build_request()).await.unwrap().vote_granted);

    drop(follower.handle_transfer_leader(TransferLeaderRequest::new(leader, 1, None)).await);
    // The follower starts no election and goes on following. Neither entries nor heartbeats bring the lease back.
    cluster.nodes[&1].put("after", "v").await.unwrap();
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!((read_vote().await, cluster.nodes[&2].get("after")), (leader, Some("v".to_owned())));
    assert!(follower.pre_vote(build_request()).await.unwrap().vote_granted);
    assert!(follower.vote(build_request()).await.unwrap().vote_granted);
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leader_resumes_writes_after_a_failed_transfer() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("before", "v").await.unwrap();
    *cluster.net.transfers_to_drop.lock() = usize::MAX;
    let term = first.consensus.state().term;
    let moved = first.consensus.membership().change(Change::Lead { to: Some(3) }, LONG).await;
    let refused = matches!(moved, Err(Failure::Unavailable { why: Why::Timeout, outcome: Known::NotProposed }));
    assert!(refused, "{moved:?}");
    let written = first.consensus.submit(&build_put_proposal("after", "v"), Duration::from_secs(10)).await;
    assert!(written.is_ok(), "a transfer that nobody took ended all writes: {written:?}");
    let state = first.consensus.state();
    assert!(state.is_leader && state.term > term, "{state:?}");
    eventually("whom it was offered follows", LONG, async || cluster.nodes[&3].get("after").is_some()).await;
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn lost_transfer_request_is_retried() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("before", "v").await.unwrap();
    // One attempt sends a message to each of the other two members, not only to the target.
    *cluster.net.transfers_to_drop.lock() = 2;
    let moved = first.consensus.membership().change(Change::Lead { to: Some(3) }, LONG).await;
    assert!(moved.is_ok(), "{moved:?}");
    assert_eq!(*cluster.net.transfers_to_drop.lock(), 0);
    assert_eq!(cluster.wait_for_leader_among(&[3]).await, 3);
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn transfer_skips_unreachable_and_resigned_voters() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("before", "v").await.unwrap();
    let term = first.consensus.state().term;
    let leads_on = || {
        let state = first.consensus.state();
        state.is_leader && state.term == term
    };
    // One follower is unreachable, and the other has resigned.
    cluster.net.partitioned.lock().insert(2);
    cluster.nodes[&3].consensus.leader().resign().await;
    first.consensus.leader().transfer().await;
    assert!(leads_on());
    let moved = first.consensus.membership().change(Change::Lead { to: Some(2) }, LONG).await;
    assert!(matches!(moved, Err(Failure::Unavailable { why: Why::Timeout, .. })), "{moved:?}");
    assert!(leads_on());
    first.put("after", "v").await.unwrap();
    cluster.net.partitioned.lock().clear();
    first.consensus.leader().transfer().await;
    assert_eq!(cluster.wait_for_leader_among(&[2]).await, 2);
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn isolated_leader_reports_that_it_is_leaderless() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("before", "v").await.unwrap();
    let mut forsaken = Box::pin(first.consensus.leader().wait_until_leaderless());
    let patience = first.consensus.options().election_max;
    assert!(tokio::time::timeout(patience * 3, &mut forsaken).await.is_err(), "it leads");
    cluster.net.partitioned.lock().extend([2, 3]);
    // It still considers itself the leader, but no follower hears from it.
    tokio::time::timeout(LONG, forsaken).await.unwrap();
    cluster.net.partitioned.lock().clear();
    cluster.stop().await;
}

#[tokio::test(start_paused = true)]
async fn leadership_is_transferred_to_a_reachable_voter() {
    let cluster = Cluster::start(None).await;
    let first = &cluster.nodes[&1];
    first.put("before", "v").await.unwrap();
    eventually("both have it", LONG, async || (2..=3).all(|id| cluster.nodes[&id].get("before").is_some())).await;
    cluster.net.partitioned.lock().insert(3);
    eventually("its silence is noticed", LONG, async || first.consensus.link().transfer_candidates() == [2]).await;
    first.consensus.leader().transfer().await;
    eventually("it leads no more", LONG, async || !first.consensus.state().is_leader).await;
    assert_eq!(cluster.wait_for_leader_among(&[2]).await, 2);
    first.put("after", "v").await.unwrap();
    cluster.net.partitioned.lock().clear();
    cluster.stop().await;
}
