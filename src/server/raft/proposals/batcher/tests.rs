//! Tests of the batcher against a fake Raft whose responses the test controls.

use super::*;
use crate::protocol::types::{Outcomes, to_log_id};
use openraft::errors::{ForwardReason, ForwardToLeader};
use openraft::raft::ClientWriteResponse;
use parking_lot::Mutex;
use prometheus_client::registry::Registry;
use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use tenure_env::ManualClock;
use tenure_model::log::{Batch, Command, Outcome as Applied, Reply};
use tenure_model::{Caller, LogPosition};
use tokio::sync::{Notify, oneshot, watch};

const LONG: Duration = Duration::from_secs(60);

type Write = (Batch, Callback<ClientWriteResult<Types>>);

type Forward = (Vec<Forwarded>, oneshot::Sender<Result<Vec<ProposalResult>, TransportError>>);

/// A fake log that holds each batch until the test responds to it.
#[derive(Default)]
struct FakeLog {
    writes: Mutex<VecDeque<Write>>,
    arrived: Notify,
    route_override: Mutex<Option<Route>>,
    /// If set, requests for the other members' wall clocks hang.
    wall_clocks_hang: AtomicBool,
    /// How many more requests for a quorum's wall clocks will fail.
    wall_clock_failures_left: AtomicU64,
    forwards: Mutex<VecDeque<Forward>>,
}

impl Log for FakeLog {
    async fn write(&self, batch: LogBatch, answer: Callback<ClientWriteResult<Types>>) {
        self.writes.lock().push_back((Batch::decode(&batch.bytes).unwrap(), answer));
        self.arrived.notify_one();
    }

    fn applied_time(&self) -> AppliedTime {
        AppliedTime::default()
    }

    async fn wait_for_earlier_terms(&self, _: u64) {}

    fn is_long_command(&self, _: &Proposal) -> bool {
        false
    }

    async fn fetch_agreed_clock(&self, own: ClockOffset) -> Option<ClockOffset> {
        if self.wall_clocks_hang.load(Ordering::Relaxed) {
            std::future::pending::<()>().await;
        }
        let unheard =
            self.wall_clock_failures_left.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(1));
        unheard.is_err().then_some(own)
    }

    fn route(&self) -> Route {
        self.route_override.lock().clone().unwrap_or(Route::Here { term: 1 })
    }

    async fn forward(
        &self,
        _: Peer,
        batch: Vec<Forwarded>,
        _: Duration,
        _: &mut InFlightGuard,
    ) -> Result<Vec<ProposalResult>, TransportError> {
        let (send, answer) = oneshot::channel();
        self.forwards.lock().push_back((batch, send));
        self.arrived.notify_one();
        answer.await.unwrap()
    }
}

impl FakeLog {
    async fn next_write(&self) -> Write {
        loop {
            if let Some(write) = self.writes.lock().pop_front() {
                return write;
            }
            self.arrived.notified().await;
        }
    }

    async fn next_forward(&self) -> Forward {
        loop {
            if let Some(forward) = self.forwards.lock().pop_front() {
                return forward;
            }
            self.arrived.notified().await;
        }
    }

    fn set_route(&self, route: Option<Route>) {
        *self.route_override.lock() = route;
    }
}

fn remote_leader_route() -> Route {
    Route::To(Peer { id: 2, member: crate::Member::default() })
}

struct Fixture {
    log: Arc<FakeLog>,
    clock: Arc<ManualClock>,
    batcher: Batcher,
    tasks: TaskSet,
}

impl Fixture {
    fn new() -> Self {
        let (log, clock, tasks) = (Arc::new(FakeLog::default()), Arc::new(ManualClock::new(1_000)), TaskSet::new());
        let metrics = Metrics::new(&mut Registry::default());
        let batcher = Batcher::start(log.clone(), clock.clone(), metrics, &tasks);
        Self { log, clock, batcher, tasks }
    }

    fn spawn_proposal(&self, bytes: u64, timeout: Duration) -> oneshot::Receiver<ProposalResult> {
        let (send, receive) = oneshot::channel();
        let batcher = self.batcher.clone();
        self.tasks.spawn("proposer", async move {
            let answer = batcher.propose(&build_quota_proposal(bytes), timeout).await;
            drop(send.send(answer));
        });
        receive
    }
}

/// Yields until all other tasks are blocked.
async fn yield_to_other_tasks() {
    for _ in 0..1_000 {
        tokio::task::yield_now().await;
    }
}

fn build_quota_proposal(bytes: u64) -> Proposal {
    Proposal::new(Caller::default(), Command::SetQuota { bytes })
}

fn build_outcomes(batch: &Batch) -> Outcomes {
    let outcome = |proposal: &Proposal| match proposal.command {
        Command::SetQuota { bytes } => Applied::new(Ok(Reply::Quota { bytes })),
        _ => panic!("{proposal:?}"),
    };
    Outcomes(batch.proposals.iter().map(outcome).collect())
}

fn commit_write((batch, answer): Write) {
    let log_id = to_log_id(LogPosition { term: 1, node: 1, index: 1 });
    let data = build_outcomes(&batch);
    openraft::raft::responder::Responder::on_complete(
        answer,
        Ok(ClientWriteResponse { log_id, data, membership: None }),
    );
}

fn reject_write((_, answer): Write, leader_id: Option<u64>) {
    let reason = ForwardReason::LeaseExpired;
    let forward = ForwardToLeader { leader_id, leader_node: None, reason };
    openraft::raft::responder::Responder::on_complete(answer, Err(ClientWriteError::ForwardToLeader(forward)));
}

fn unwrap_quota_bytes(answer: &ProposalResult) -> u64 {
    match answer {
        Ok(Applied { result: Ok(Reply::Quota { bytes }), .. }) => *bytes,
        other => panic!("{other:?}"),
    }
}

fn unwrap_unavailable(answer: ProposalResult) -> (Why, Outcome) {
    match answer {
        Err(Failure::Unavailable { why, outcome }) => (why, outcome),
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn each_proposal_gets_its_own_outcome_and_batches_grow_under_load() {
    let bench = Fixture::new();
    let first = bench.spawn_proposal(1, LONG);
    let first_write = bench.log.next_write().await;
    let second = bench.spawn_proposal(2, LONG);
    let second_write = bench.log.next_write().await;
    assert_eq!((first_write.0.proposals.len(), second_write.0.proposals.len()), (1, 1), "a lone writer does not wait");
    let rest: Vec<_> = (3..300).map(|bytes| bench.spawn_proposal(bytes, LONG)).collect();
    yield_to_other_tasks().await;
    assert!(bench.log.writes.lock().is_empty(), "two are in flight");
    commit_write(second_write);
    let third_write = bench.log.next_write().await;
    assert_eq!(third_write.0.proposals.len(), limits::BATCH_PROPOSALS_MAX);
    commit_write(first_write);
    commit_write(third_write);
    commit_write(bench.log.next_write().await);
    assert_eq!(unwrap_quota_bytes(&first.await.unwrap()), 1);
    assert_eq!(unwrap_quota_bytes(&second.await.unwrap()), 2);
    for (bytes, answer) in (3..300).zip(rest) {
        assert_eq!(unwrap_quota_bytes(&answer.await.unwrap()), bytes);
    }
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn proposal_that_times_out_in_the_queue_is_not_proposed() {
    let bench = Fixture::new();
    let _one = bench.spawn_proposal(1, LONG);
    let held = bench.log.next_write().await;
    let _two = bench.spawn_proposal(2, LONG);
    let held_too = bench.log.next_write().await;
    let late = bench.spawn_proposal(4, Duration::from_millis(50));
    let answer = late.await.unwrap();
    assert_eq!(unwrap_unavailable(answer), (Why::Timeout, Outcome::NotProposed));
    commit_write(held);
    commit_write(held_too);
    let after = bench.spawn_proposal(5, LONG);
    let write = bench.log.next_write().await;
    assert!(
        write.0.proposals.iter().all(|proposal| *proposal != build_quota_proposal(4)),
        "the late one was proposed after all"
    );
    commit_write(write);
    assert_eq!(unwrap_quota_bytes(&after.await.unwrap()), 5);
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn timeout_after_submission_has_unknown_outcome() {
    let bench = Fixture::new();
    let answer = bench.spawn_proposal(1, Duration::from_millis(50));
    let write = bench.log.next_write().await;
    assert_eq!(unwrap_unavailable(answer.await.unwrap()), (Why::Timeout, Outcome::Unknown));
    commit_write(write);
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn rejected_batch_is_retried_until_accepted() {
    let bench = Fixture::new();
    let answer = bench.spawn_proposal(1, LONG);
    for _ in 0..12 {
        reject_write(bench.log.next_write().await, None);
    }
    commit_write(bench.log.next_write().await);
    assert_eq!(unwrap_quota_bytes(&answer.await.unwrap()), 1);
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn a_refused_proposal_whose_deadline_passes_is_not_proposed() {
    let bench = Fixture::new();
    let answer = bench.spawn_proposal(1, Duration::from_secs(1));
    let write = bench.log.next_write().await;
    bench.clock.advance(Duration::from_secs(2));
    reject_write(write, None);
    assert_eq!(unwrap_unavailable(answer.await.unwrap()), (Why::NoLeader, Outcome::NotProposed));
    assert!(bench.log.writes.lock().is_empty());
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn follower_forwards_a_batch_as_one_message() {
    let bench = Fixture::new();
    bench.log.set_route(Some(remote_leader_route()));
    let first = bench.spawn_proposal(1, LONG);
    let (batch, answer) = bench.log.next_forward().await;
    assert_eq!(batch[0].remaining_ms, 60_000);
    answer.send(Ok(vec![Ok(Applied { replayed: true, ..Applied::new(Ok(Reply::Quota { bytes: 1 })) })])).unwrap();
    assert_eq!(unwrap_quota_bytes(&first.await.unwrap()), 1);
    let one = bench.spawn_proposal(1, LONG);
    let held = bench.log.next_forward().await;
    let two = bench.spawn_proposal(2, LONG);
    let held_too = bench.log.next_forward().await;
    let rest: Vec<_> = (3..6).map(|bytes| bench.spawn_proposal(bytes, LONG)).collect();
    yield_to_other_tasks().await;
    held.1.send(Err(TransportError::Failed("gone".into()))).unwrap();
    held_too.1.send(Err(TransportError::Failed("gone".into()))).unwrap();
    assert_eq!(unwrap_unavailable(one.await.unwrap()), (Why::NoLeader, Outcome::Unknown), "it was sent");
    assert_eq!(unwrap_unavailable(two.await.unwrap()), (Why::NoLeader, Outcome::Unknown), "it was sent");
    let (batch, _) = bench.log.next_forward().await;
    assert_eq!(batch.len(), rest.len());
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn unsent_or_rejected_forward_is_retried() {
    let bench = Fixture::new();
    bench.log.set_route(Some(remote_leader_route()));
    let answer = bench.spawn_proposal(1, LONG);
    let unreachable = Err(TransportError::Unreachable("nobody there".into()));
    bench.log.next_forward().await.1.send(unreachable).unwrap();
    for why in [Why::NoLeader, Why::ShuttingDown] {
        let refused = Err(Failure::not_proposed(why));
        bench.log.next_forward().await.1.send(Ok(vec![refused])).unwrap();
    }
    let (_, forward) = bench.log.next_forward().await;
    bench.log.set_route(None);
    forward.send(Ok(vec![Err(Failure::not_proposed(Why::NoLeader))])).unwrap();
    commit_write(bench.log.next_write().await);
    assert_eq!(unwrap_quota_bytes(&answer.await.unwrap()), 1);
    assert!(bench.tasks.stop(LONG).await);
}

/// After a leader change, the old and the new leader have both of their in-flight slots filled with batches forwarded
/// to each other. They must not deadlock.
#[tokio::test(start_paused = true)]
async fn old_and_new_leader_do_not_deadlock_on_forwarded_batches() {
    let (old, new) = (Fixture::new(), Fixture::new());
    // The new leader's batches are queued at the old leader, whose own slots hold batches for the new one.
    old.log.set_route(Some(remote_leader_route()));
    new.log.set_route(Some(remote_leader_route()));
    let mut forwards = Vec::new();
    let mut waiting = Vec::new();
    for bench in [&old, &new] {
        for bytes in 1..=2 {
            waiting.push(bench.spawn_proposal(bytes, LONG));
            forwards.push(bench.log.next_forward().await);
        }
    }
    let mut from_new = forwards.split_off(2);
    let (lead, leading) = watch::channel(Some(1));
    let carried: Vec<_> = from_new.iter_mut().map(|(batch, _)| std::mem::take(batch)).collect();
    let answers = carried.into_iter().map(|batch| old.batcher.propose_while_leading(batch, leading.clone()));
    let answers = join_all(answers);
    tokio::pin!(answers);
    assert!(futures_util::poll!(&mut answers).is_pending(), "they wait behind what the old leader has under way");
    lead.send_replace(None);
    for (answers, (_, forward)) in answers.await.into_iter().zip(from_new) {
        let refused = (Why::NoLeader, Outcome::NotProposed);
        assert!(answers.iter().all(|answer| unwrap_unavailable(answer.clone()) == refused), "{answers:?}");
        new.log.set_route(None);
        forward.send(Ok(answers)).unwrap();
        commit_write(new.log.next_write().await);
    }
    for proposed in waiting.split_off(2) {
        assert!(proposed.await.unwrap().is_ok());
    }
    drop((waiting, forwards));
    assert!(old.tasks.stop(LONG).await && new.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn forwarded_proposal_is_not_forwarded_again() {
    let bench = Fixture::new();
    let forwarded =
        || vec![Forwarded { remaining_ms: 1_000, encoded: build_quota_proposal(1).encode().unwrap().into() }];
    bench.log.set_route(Some(remote_leader_route()));
    let answers = bench.batcher.propose_forwarded(forwarded()).await;
    assert_eq!(unwrap_unavailable(answers.into_iter().next().unwrap()), (Why::NoLeader, Outcome::NotProposed));
    bench.log.set_route(Some(Route::Nowhere));
    let answers = bench.batcher.propose_forwarded(forwarded()).await;
    assert_eq!(unwrap_unavailable(answers.into_iter().next().unwrap()), (Why::NoLeader, Outcome::NotProposed));
    assert!(bench.log.forwards.lock().is_empty());
    bench.log.set_route(None);
    let batcher = bench.batcher.clone();
    let (answers, ()) = tokio::join!(batcher.propose_forwarded(forwarded()), async {
        commit_write(bench.log.next_write().await);
    });
    assert_eq!(unwrap_quota_bytes(&answers[0]), 1);
    let garbage = vec![Forwarded { remaining_ms: 1_000, encoded: Bytes::from_static(&[1, 255, 255]) }];
    let answers = bench.batcher.propose_forwarded(garbage).await;
    assert!(matches!(answers[0], Err(Failure::Fault(_))), "unreadable bytes must not reach the log: {answers:?}");
    assert!(bench.log.writes.lock().is_empty());
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn timeout_without_a_leader_reports_no_leader() {
    let bench = Fixture::new();
    bench.log.set_route(Some(Route::Nowhere));
    let answer = bench.spawn_proposal(1, Duration::from_millis(300));
    assert_eq!(unwrap_unavailable(answer.await.unwrap()), (Why::NoLeader, Outcome::NotProposed));
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn discarded_or_lost_write_has_unknown_outcome() {
    let bench = Fixture::new();
    let discarded = bench.spawn_proposal(1, LONG);
    let (_, answer) = bench.log.next_write().await;
    let forward = ForwardToLeader { leader_id: None, leader_node: None, reason: ForwardReason::NotLeader };
    openraft::raft::responder::Responder::on_complete(answer, Err(ClientWriteError::LogEntryDiscarded(forward)));
    assert_eq!(unwrap_unavailable(discarded.await.unwrap()).1, Outcome::Unknown);
    let lost = bench.spawn_proposal(2, LONG);
    drop(bench.log.next_write().await);
    assert_eq!(unwrap_unavailable(lost.await.unwrap()).1, Outcome::Unknown);
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn only_a_release_is_proposed_after_its_caller_has_gone() {
    let bench = Fixture::new();
    let command = Command::LeaseRevoke { id: 1, reason: tenure_model::DeleteReason::LeaseRevoked };
    let release = Proposal { command, ..build_quota_proposal(0) };
    for proposal in [&build_quota_proposal(1), &release] {
        assert!(futures_util::poll!(Box::pin(bench.batcher.propose(proposal, LONG))).is_pending());
    }
    assert_eq!(bench.log.next_write().await.0.proposals, [release]);
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn stop_fails_queued_proposals_as_not_proposed() {
    let bench = Fixture::new();
    let _one = bench.spawn_proposal(1, LONG);
    let _held = bench.log.next_write().await;
    let _two = bench.spawn_proposal(2, LONG);
    let _held_too = bench.log.next_write().await;
    let queued = bench.spawn_proposal(4, LONG);
    yield_to_other_tasks().await;
    bench.tasks.stopping().cancel();
    assert_eq!(unwrap_unavailable(queued.await.unwrap()), (Why::ShuttingDown, Outcome::NotProposed));
}

#[tokio::test(start_paused = true)]
async fn drain_waits_for_batches_in_flight_and_rejects_the_rest() {
    let bench = Fixture::new();
    let (one, two) = (bench.spawn_proposal(1, LONG), bench.spawn_proposal(2, LONG));
    let held = bench.log.next_write().await;
    let queued = bench.spawn_proposal(4, LONG);
    let batcher = bench.batcher.clone();
    let drained = batcher.drain(LONG);
    tokio::pin!(drained);
    assert!(futures_util::poll!(&mut drained).is_pending());
    let refused = (Why::ShuttingDown, Outcome::NotProposed);
    assert_eq!(unwrap_unavailable(queued.await.unwrap()), refused);
    assert_eq!(unwrap_unavailable(bench.spawn_proposal(5, LONG).await.unwrap()), refused);
    assert!(futures_util::poll!(&mut drained).is_pending());
    commit_write(held);
    drained.await;
    assert_eq!(unwrap_quota_bytes(&one.await.unwrap()), 1);
    assert_eq!(unwrap_quota_bytes(&two.await.unwrap()), 2);
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn drain_does_not_retry_rejected_batches() {
    let bench = Fixture::new();
    let one = bench.spawn_proposal(1, LONG);
    let held = bench.log.next_write().await;
    let drained = bench.batcher.drain(LONG);
    tokio::pin!(drained);
    assert!(futures_util::poll!(&mut drained).is_pending());
    reject_write(held, None);
    drained.await;
    assert_eq!(unwrap_unavailable(one.await.unwrap()), (Why::ShuttingDown, Outcome::NotProposed));
    assert!(bench.log.writes.lock().is_empty());
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn a_drain_does_not_wait_for_a_leader() {
    let bench = Fixture::new();
    bench.log.set_route(Some(Route::Nowhere));
    let one = bench.spawn_proposal(1, LONG);
    yield_to_other_tasks().await;
    let begun = tokio::time::Instant::now();
    bench.batcher.drain(LONG).await;
    assert!(begun.elapsed() <= BACKOFF.pause_after(u32::MAX));
    assert_eq!(unwrap_unavailable(one.await.unwrap()), (Why::ShuttingDown, Outcome::NotProposed));
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn drain_returns_at_its_timeout() {
    let bench = Fixture::new();
    let _one = bench.spawn_proposal(1, LONG);
    let _held = bench.log.next_write().await;
    let begun = tokio::time::Instant::now();
    bench.batcher.drain(Duration::from_secs(3)).await;
    assert_eq!(begun.elapsed(), Duration::from_secs(3));
    assert!(bench.tasks.stop(LONG).await);
}

#[tokio::test(start_paused = true)]
async fn proposal_waiting_for_wall_clocks_fails_as_not_proposed() {
    let bench = Fixture::new();
    bench.log.wall_clocks_hang.store(true, Ordering::Relaxed);
    let answer = bench.spawn_proposal(1, Duration::from_millis(50));
    assert_eq!(unwrap_unavailable(answer.await.unwrap()), (Why::Timeout, Outcome::NotProposed));
    let (late, _later) = (bench.spawn_proposal(2, LONG), bench.spawn_proposal(3, LONG));
    yield_to_other_tasks().await;
    bench.tasks.stopping().cancel();
    assert_eq!(unwrap_unavailable(late.await.unwrap()), (Why::ShuttingDown, Outcome::NotProposed));
    assert!(bench.log.writes.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn first_entry_of_a_term_waits_for_a_quorum_of_clocks() {
    let bench = Fixture::new();
    bench.log.wall_clock_failures_left.store(u64::MAX, Ordering::Relaxed);
    let answer = bench.spawn_proposal(1, Duration::from_millis(50));
    let refused = unwrap_unavailable(answer.await.unwrap());
    assert_eq!(refused, (Why::NoLeader, Outcome::NotProposed), "VIOLATION: a term began, and nobody had told the time");
    bench.log.wall_clock_failures_left.store(3, Ordering::Relaxed);
    let late = bench.spawn_proposal(2, LONG);
    let write = bench.log.next_write().await;
    assert_eq!((write.0.proposed_at_ms, write.0.proposals.len()), (bench.clock.wall_ms(), 1));
    commit_write(write);
    assert_eq!(unwrap_quota_bytes(&late.await.unwrap()), 2);
    assert!(bench.tasks.stop(LONG).await);
}
