//! Lease tests on three members, such as a partitioned leader being replaced.

use crate::LeaseGrant;
use crate::tests::{ServiceCluster, anonymous_context};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_model::log::{Command, NamespaceCommand, Op, Proposal, Reply, Txn};
use tenure_model::{Caller, DeleteReason, EventKind, KeyRange, LeaseChoice, PutOp, RangeOp, Rejection};
use tenure_raft::tests::LONG;
use tenure_test_support::wait::eventually;
use tokio::time::Instant;

const TTL: Duration = Duration::from_secs(2);

fn build_grant(id: i64, ttl: Duration) -> LeaseGrant {
    LeaseGrant { id: Some(id), ttl_ms: ttl.as_millis().try_into().unwrap(), ..LeaseGrant::default() }
}

#[tokio::test(start_paused = true)]
async fn new_leader_restarts_ttls_and_old_leader_cannot_expire_or_renew() {
    let members = ServiceCluster::start().await;
    let first = &members.services[&1];
    for (id, key) in [(7, "silent"), (8, "kept")] {
        first.lease().grant(&anonymous_context(LONG), build_grant(id, TTL), None).await.unwrap();
        members.put_key(1, key, LeaseChoice::Attach(id)).await;
    }
    first.lease().keep_alive(&anonymous_context(LONG), 8).await.unwrap();
    for id in 2..=3 {
        eventually("followers apply", LONG, async || members.has_key(id, "kept")).await;
    }
    tokio::time::sleep(TTL * 3 / 4).await;
    let cut = Instant::now();
    members.cluster.net.partitioned.lock().insert(1);
    // The old leader does not know yet, but must not answer a renewal that it cannot confirm.
    let stale = first.lease().keep_alive(&anonymous_context(Duration::from_secs(1)), 7).await;
    assert!(stale.is_err(), "{stale:?}");
    let leader = members.cluster.wait_for_leader_among(&[2, 3]).await;
    let second = &members.services[&leader];
    second.lease().keep_alive(&anonymous_context(LONG), 8).await.unwrap();
    let mut kept = Instant::now();
    while members.has_key(leader, "silent") {
        assert!(cut.elapsed() < LONG, "the lease never ended");
        let sent = Instant::now();
        second.lease().keep_alive(&anonymous_context(LONG), 8).await.unwrap();
        kept = sent;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert!(cut.elapsed() >= TTL, "ended {:?} after the old leader could still have renewed it", cut.elapsed());
    assert!(members.has_key(leader, "kept"), "a renewed lease ended with the other");
    eventually("the other ends too", LONG, async || !members.has_key(leader, "kept")).await;
    assert!(kept.elapsed() >= TTL, "ended {:?} after it was renewed", kept.elapsed());
    // By the old leader's clock its leases ran out long ago, but it could not expire them.
    assert!(members.has_key(1, "silent") && members.has_key(1, "kept"));
    members.cluster.net.partitioned.lock().clear();
    eventually("the old leader follows", LONG, async || !members.has_key(1, "kept")).await;
    let hashes = || {
        let views = members.cluster.nodes.values().map(|node| node.consensus.reader().view());
        views.map(|view| (view.applied().map(|at| at.index), view.state_hash())).collect::<Vec<_>>()
    };
    eventually("all have the same state", LONG, async || hashes().windows(2).all(|pair| pair[0] == pair[1])).await;
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn expiry_with_stale_term_or_generation_expires_nothing() {
    let members = ServiceCluster::start().await;
    let first = &members.services[&1];
    first.lease().grant(&anonymous_context(LONG), build_grant(7, LONG), None).await.unwrap();
    members.put_key(1, "key", LeaseChoice::Attach(7)).await;
    let consensus = &members.cluster.nodes[&1].consensus;
    let term = consensus.state().term;
    let start = |generation| tenure_model::LeaseStart { id: 7, generation };
    let generation = consensus.reader().view().lease(7).unwrap().generation;
    let expire = async |term, generation| {
        let command = Command::LeaseExpire { term, leases: vec![start(generation)] };
        let proposal = Proposal::new(Caller::System, command);
        consensus.submit(&proposal, LONG).await.unwrap().result
    };
    let refused = expire(term - 1, generation).await;
    assert_eq!(refused, Err(Rejection::StaleTerm { proposed: term - 1, current: term }));
    let passed_over = expire(term, generation + 1).await;
    assert!(matches!(passed_over, Ok(Reply::LeasesExpired { leases: 0, deleted: 0, .. })), "{passed_over:?}");
    assert!(members.has_key(1, "key"));
    let ended = expire(term, generation).await;
    assert!(matches!(ended, Ok(Reply::LeasesExpired { leases: 1, deleted: 1, .. })), "{ended:?}");
    let range = RangeOp::at_latest_revision(KeyRange::all());
    assert_eq!(consensus.reader().view().range(&Caller::Anonymous, &range).unwrap().count, 0);
    let events = consensus.reader().view().events(2, 100).unwrap();
    assert_eq!(events.last().unwrap().events[0].kind, EventKind::Delete(DeleteReason::Expired));
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn lease_stays_alive_while_its_renewal_waits_for_a_long_command() {
    let members = ServiceCluster::start().await;
    let consensus = &members.cluster.nodes[&1].consensus;
    let propose = async |command| {
        let proposal = Proposal::new(Caller::System, command);
        consensus.submit(&proposal, LONG).await.unwrap().result.unwrap();
    };
    let txn = |success| Command::Txn(Txn { success, ..Txn::default() });
    let put = |number: usize| {
        let (key, value, lease) = (format!("k{number}").into(), "v".into(), LeaseChoice::Detach);
        Op::Put(PutOp { key, value, content_type: None, lease, prev_kv: false, ignore_value: false })
    };
    propose(Command::RaiseFeatureLevel { level: 3 }).await;
    let limits = consensus.reader().view().namespace_limits();
    propose(Command::Namespace(NamespaceCommand::Create { name: "other".into(), limits, hosts: Vec::new() })).await;
    for first in (0..8200).step_by(100) {
        propose(txn((first..first + 100).map(put).collect())).await;
    }
    let (leases, context) = (members.services[&1].lease(), anonymous_context(LONG));
    leases.grant(&context, build_grant(7, TTL), None).await.unwrap();

    members.is_gate_closed.store(true, Ordering::SeqCst);
    let delete = Box::pin(propose(txn(vec![Op::Delete { range: KeyRange::all(), prev_kv: false }])));
    let renew = Box::pin(async {
        eventually("the delete is under way", LONG, async || consensus.reads().is_applying_long_command(0)).await;
        let mut renewal = Box::pin(leases.keep_alive(&context, 7));
        let early = tokio::time::timeout(TTL * 3 / 2, &mut renewal).await;
        let remaining_ms = leases.remaining_ms(7);
        members.is_gate_closed.store(false, Ordering::SeqCst);
        assert!(early.is_err(), "it was answered during the delete");
        assert!(remaining_ms > Some(0), "the lease ran out while its renewal waited");
        renewal.await.unwrap();
    });
    tokio::join!(delete, renew);
    members.stop().await;
}
