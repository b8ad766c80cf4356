//! Tests of claims on three members, one of which lags behind.

use super::{Acquired, ClaimRequest, Session};
use crate::tests::{ServiceCluster, anonymous_context};
use crate::{Context, LeaseGrant, QueueRequest, Service};
use bytes::Bytes;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_model::log::{Command, Op};
use tenure_model::{Caller, ClaimKind, ClaimName, Failure, Idempotency, KeyRange, LeaseId, Rejection};
use tenure_raft::tests::LONG;
use tenure_test_support::wait::eventually;
use tokio::sync::oneshot;

async fn grant_lease(service: &Service, id: LeaseId) {
    let grant = LeaseGrant { id: Some(id), ttl_ms: 600_000, ..LeaseGrant::default() };
    service.lease().grant(&anonymous_context(LONG), grant, None).await.unwrap();
}

fn build_request(of: &ClaimName, lease: LeaseId) -> ClaimRequest {
    ClaimRequest { of: of.clone(), session: Session::Lease(lease), value: Bytes::new(), permits: 1, limit: None }
}

const HOLDER: LeaseId = 1;
const WAITER: LeaseId = 2;
const NEXT: LeaseId = 3;

async fn acquire_lock(service: &Service, of: &ClaimName, lease: LeaseId) {
    let taken = service
        .claim()
        .acquire(&anonymous_context(LONG), build_request(of, lease), Duration::ZERO, None)
        .await
        .unwrap();
    assert!(matches!(taken.body, Acquired::Held(_)), "{taken:?}");
}

/// Starts three members, grants all leases, and lets `HOLDER` take a lock.
async fn start_cluster_with_held_lock() -> (ServiceCluster, ClaimName) {
    let members = ServiceCluster::start().await;
    let of = ClaimName::new(ClaimKind::Lock, "l");
    for lease in [HOLDER, WAITER, NEXT] {
        grant_lease(&members.services[&1], lease).await;
    }
    acquire_lock(&members.services[&1], &of, HOLDER).await;
    (members, of)
}

/// Returns the leases of the claims that a member knows, in queue order.
fn list_queued_leases(service: &Service, of: &ClaimName) -> Vec<LeaseId> {
    let queue = service.claim().read_queue(&service.core.view(), &Caller::System, of).unwrap();
    queue.claims.iter().map(|claim| claim.lease).collect()
}

/// The API that a test's waiter uses.
#[derive(Debug, Clone, Copy)]
enum LockApi {
    Claims,
    /// etcd's lock service.
    Queues,
}

async fn wait_for_lock(service: Service, door: LockApi, of: ClaimName, lease: LeaseId) -> Result<String, Failure> {
    match door {
        LockApi::Claims => {
            let told = service.claim().acquire(&anonymous_context(LONG), build_request(&of, lease), LONG, None).await?;
            Ok(format!("{:?}", told.body))
        }
        LockApi::Queues => {
            let name = "_tenure/locks/l".into();
            let asked = QueueRequest { name, lease: Some(lease), ttl_ms: 0, value: None };
            Ok(format!("{:?}", service.queue().enter(&anonymous_context(LONG), asked).await?.body))
        }
    }
}

fn spawn_waiter(service: Service, door: LockApi, of: &ClaimName) -> oneshot::Receiver<Result<String, Failure>> {
    let entering = wait_for_lock(service, door, of.clone(), WAITER);
    let (give, waiter) = oneshot::channel();
    TaskSet::new().spawn("waiter", async move {
        give.send(entering.await).ok();
    });
    waiter
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiter_on_a_stale_member_is_not_reported_as_holder() {
    Box::pin(assert_stale_waiter_never_holds(LockApi::Claims)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn etcd_lock_waiter_on_a_stale_member_does_not_get_the_lock() {
    Box::pin(assert_stale_waiter_never_holds(LockApi::Queues)).await;
}

/// The scenario from etcd's Jepsen report on locks: a long-time waiter reads stale state, in which it is first in the
/// queue and its lease is alive. It must not be told that it holds the lock while another client does.
async fn assert_stale_waiter_never_holds(door: LockApi) {
    let (members, of) = start_cluster_with_held_lock().await;
    let (first, third) = (&members.services[&1], members.services[&3].clone());
    let mut waiter = spawn_waiter(third, door, &of);
    // The waiter's member applies the release, but does not wake the waiter yet.
    let claims = |id: u64| list_queued_leases(&members.services[&id], &of);
    eventually("the waiter is queued", LONG, async || claims(3) == [HOLDER, WAITER]).await;
    // The waiter has registered two waits: for its own claim and for the one ahead of it.
    eventually("the waiter waits", LONG, async || members.count_watchers(3) == 2).await;
    first.claim().release(&anonymous_context(LONG), &of, HOLDER, None).await.unwrap();
    eventually("its member knows", LONG, async || claims(3) == [WAITER]).await;
    members.cluster.net.partitioned.lock().insert(3);
    // The other members continue: the waiter's lease is revoked, and another client takes the lock.
    first.lease().revoke(&anonymous_context(LONG), WAITER, None).await.unwrap();
    acquire_lock(first, &of, NEXT).await;
    assert_eq!(claims(3), [WAITER], "its member knew of it: nothing was tried");
    members.start_watch_hub(3);
    let told = tokio::time::timeout(Duration::from_secs(1), &mut waiter).await;
    assert!(told.is_err(), "VIOLATION: a waiter was told {told:?} while another holds");
    members.cluster.net.partitioned.lock().clear();
    let told = waiter.await.unwrap();
    let refused = match door {
        LockApi::Claims => matches!(told, Err(Failure::Rejected(Rejection::LeaseNotFound(WAITER)))),
        LockApi::Queues => matches!(told, Err(Failure::Rejected(_))),
    };
    assert!(refused, "VIOLATION: a waiter whose lease has ended was told {told:?}");
    members.stop().await;
}

#[tokio::test]
async fn claim_is_not_reported_held_after_a_late_applied_release() {
    Box::pin(assert_late_release_grants_no_lock(LockApi::Claims)).await;
}

#[tokio::test]
async fn etcd_lock_is_not_reported_held_after_a_late_applied_release() {
    Box::pin(assert_late_release_grants_no_lock(LockApi::Queues)).await;
}

/// A claim is queued behind another. Its member applies that together with the other's release, long after both: by
/// then its lease has ended and another client holds the lock. The test uses one thread, so that nothing reads in
/// between.
async fn assert_late_release_grants_no_lock(door: LockApi) {
    let (members, of) = start_cluster_with_held_lock().await;
    let (first, third) = (&members.services[&1], members.services[&3].clone());
    let claims = |id: u64| list_queued_leases(&members.services[&id], &of);
    eventually("its member knows who holds", LONG, async || claims(3) == [HOLDER]).await;
    let late = &members.cluster.nodes[&3];
    late.pause_applying();
    let mut waiter = spawn_waiter(third, door, &of);
    eventually("the waiter is queued", LONG, async || claims(1) == [HOLDER, WAITER]).await;
    first.claim().release(&anonymous_context(LONG), &of, HOLDER, None).await.unwrap();
    let released = members.cluster.nodes[&1].consensus.state().applied;
    eventually("its member has logged that", LONG, async || late.consensus.state().committed >= released).await;
    members.cluster.net.partitioned.lock().insert(3);
    first.lease().revoke(&anonymous_context(LONG), WAITER, None).await.unwrap();
    acquire_lock(first, &of, NEXT).await;
    assert_eq!(claims(3), [HOLDER], "its member did not wait: nothing was tried");
    late.resume_applying();
    eventually("its member knows that the lock is free", LONG, async || claims(3) == [WAITER]).await;
    let told = tokio::time::timeout(Duration::from_secs(1), &mut waiter).await;
    assert!(told.is_err(), "VIOLATION: a waiter was told {told:?} while another holds");
    members.cluster.net.partitioned.lock().clear();
    members.start_watch_hub(3);
    let told = waiter.await.unwrap();
    assert!(matches!(told, Err(Failure::Rejected(_))), "VIOLATION: a waiter whose lease has ended was told {told:?}");
    members.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lock_is_released_although_the_store_has_no_room_for_the_outcome() {
    let (members, of) = start_cluster_with_held_lock().await;
    let service = &members.services[&1];
    service.core.propose(&Context::system(LONG), Command::SetQuota { bytes: 1 }, None).await.unwrap();
    let context = anonymous_context(LONG);
    let keyed = |number: u32| Some(Idempotency { key: format!("{number:0255}"), fingerprint: [0; 16] });
    let delete = |number| {
        let op = Op::Delete { range: KeyRange::key("missing"), prev_kv: false };
        service.kv().run_single_op(&context, op, keyed(number))
    };
    for first in (0..3_000).step_by(200) {
        futures_util::future::join_all((first..first + 200).map(delete)).await;
    }
    assert!(matches!(delete(3_000).await, Err(Failure::Rejected(Rejection::IdempotencyTableFull))));

    service.claim().release(&context, &of, HOLDER, keyed(3_001)).await.unwrap();
    assert!(list_queued_leases(service, &of).is_empty());
    members.stop().await;
}
