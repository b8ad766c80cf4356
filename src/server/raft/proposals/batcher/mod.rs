//! The batcher combines many proposals into one log entry, or into one message to the leader.
//!
//! Callers encode their own proposal and queue it, and `queue` decides when a batch is sent. On the leader, one task
//! stamps the batch with the log time and hands it to Raft, and apply sends the results straight to the callers. A
//! follower forwards the batch to the leader, which never forwards it again.
//!
//! Invariants: a proposal is reported as not proposed, or retried, only if Raft refused it before appending or it was
//! never sent; a queued proposal is dropped, not proposed, if its deadline has passed, or if its caller has gone and it
//! is not essential.

use crate::proposals::answer::{ProposalResult, ResultReceiver, result_channel};
use crate::proposals::fair_queue::QueuedProposal;
use crate::proposals::log_clock::{AppliedTime, ClockOffset};
use crate::proposals::queue::{InFlightGuard, Queue};
use crate::proposals::timekeeper::Timekeeper;
use crate::protocol::message::Forwarded;
use crate::protocol::transport::{Peer, TransportError};
use crate::protocol::types::{Callback, LogBatch, Types};
use bytes::Bytes;
use futures_util::future::join_all;
use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use std::fmt::{self, Debug};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_env::{Clock, TaskSet};
use tenure_model::log::{Proposal, join_proposals};
use tenure_model::{Failure, Fault, Outcome, Why, limits, to_millis};
use tenure_telemetry::metrics::Metrics;
use tokio::sync::{mpsc, watch};

/// The backoff after the first refusal. It doubles with each further one, up to the maximum. The maximum is short
/// because it delays pending proposals during a leader change, and a retry only costs a local lookup of the leader.
const BACKOFF: Backoff = Backoff::new(Duration::from_millis(1), Duration::from_millis(8));

/// The operations of Raft and the state machine that the batcher needs.
pub(crate) trait Log: Send + Sync + 'static {
    /// Submits a batch to Raft. `answer` is called once, or dropped if Raft stops.
    fn write(&self, batch: LogBatch, answer: Callback<ClientWriteResult<Types>>) -> impl Future<Output = ()> + Send;
    fn applied_time(&self) -> AppliedTime;
    /// Returns once the entries before `term` are applied.
    fn wait_for_earlier_terms(&self, term: u64) -> impl Future<Output = ()> + Send;
    /// Whether the command takes so long to apply that other namespaces should not wait for it.
    fn is_long_command(&self, proposal: &Proposal) -> bool;
    /// Returns the wall clock that most voters have, or `None` if no quorum answers. `own` is this member's.
    fn fetch_agreed_clock(&self, own: ClockOffset) -> impl Future<Output = Option<ClockOffset>> + Send;
    /// Returns where to send the next batch.
    fn route(&self) -> Route;
    /// Sends a batch to the leader. Returns one result per proposal, or an error for the whole batch. It frees the
    /// batch's slot early if that leader is replaced.
    fn forward(
        &self,
        to: Peer,
        batch: Vec<Forwarded>,
        timeout: Duration,
        flight: &mut InFlightGuard,
    ) -> impl Future<Output = Result<Vec<ProposalResult>, TransportError>> + Send;
}

/// Where the leader is, as far as this member knows.
#[derive(Debug, Clone)]
pub(crate) enum Route {
    /// This member leads in `term`.
    Here {
        term: u64,
    },
    To(Peer),
    Nowhere,
}

/// A batch that was certainly not appended and is waiting to be retried.
struct RejectedBatch {
    items: Vec<QueuedProposal>,
    attempt: u32,
    flight: InFlightGuard,
}

/// The callers' handle to the batcher. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct Batcher {
    queue: Arc<Queue>,
    is_long: Arc<dyn Fn(&Proposal) -> bool + Send + Sync>,
    clock: Arc<dyn Clock>,
    pub(crate) timekeeper: Arc<Timekeeper>,
    metrics: Metrics,
}

impl fmt::Debug for Batcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Batcher").finish_non_exhaustive()
    }
}

impl Batcher {
    pub(crate) fn start(log: Arc<impl Log>, clock: Arc<dyn Clock>, metrics: Metrics, tasks: &TaskSet) -> Self {
        let queue = Arc::new(Queue::default());
        // There is room for the batches in flight, and for as many that wait for a replaced leader.
        let (refuse, refused) = mpsc::channel(2 * (limits::BATCHES_IN_FLIGHT_MAX + 1));
        let (gauge, timekeeper) = (log.clone(), Arc::new(Timekeeper::new(clock.clone())));

        let worker = Worker {
            log,
            clock: clock.clone(),
            metrics: metrics.clone(),
            timekeeper: timekeeper.clone(),
            queue: queue.clone(),
            retry_sender: refuse,
            retry_receiver: refused,
            tasks: tasks.clone(),
        };
        tasks.spawn_until_stop("batcher", worker.run());

        let is_long = Arc::new(move |proposal: &Proposal| gauge.is_long_command(proposal));
        Self { queue, is_long, clock, timekeeper, metrics }
    }

    pub(crate) fn has_batch_in_flight(&self) -> bool {
        !self.queue.has_nothing_in_flight()
    }

    /// Refuses new and queued proposals, then waits up to `within` for the batches in flight.
    pub(crate) async fn drain(&self, within: Duration) {
        self.queue.close();
        // Batches that are still in flight after that fail when the caller stops Raft.
        drop(tokio::time::timeout(within, self.queue.wait_for_in_flight()).await);
    }

    /// Queues a proposal and waits up to `timeout` for its outcome.
    pub(crate) async fn propose(&self, proposal: &Proposal, timeout: Duration) -> ProposalResult {
        let mut waiting = self.enqueue(proposal.encode()?.into(), timeout, proposal, false)?;

        let pending = PendingGuard::new(&self.metrics);
        let answer = match tokio::time::timeout(timeout, &mut waiting).await {
            Ok(answer) => answer,
            // Without `give_up`, the batcher could still submit a proposal that was reported as not proposed.
            Err(_) => waiting.give_up(self.queue.timeout_reason()),
        };
        drop(pending);

        match answer {
            Ok(_) => self.metrics.proposals_committed.inc(),
            Err(_) => self.metrics.proposals_failed.inc(),
        };
        answer
    }
}

impl Batcher {
    fn enqueue(
        &self,
        encoded: Bytes,
        timeout: Duration,
        proposal: &Proposal,
        forwarded: bool,
    ) -> Result<ResultReceiver, Failure> {
        let deadline = self.clock.monotonic().saturating_add(timeout);
        let (mut ticket, waiting) = result_channel();
        // A process that exits during an election still wants its lock released.
        ticket.outlives_caller = proposal.command.is_essential();
        let (namespace, is_long) = (proposal.namespace, (self.is_long)(proposal));
        let queued = QueuedProposal { encoded, deadline, ticket, forwarded, namespace, is_long };
        self.queue.push(queued, proposal.command.is_essential()).map_err(Failure::not_proposed)?;
        Ok(waiting)
    }

    /// Proposes a batch that another member forwarded, and never forwards it again. The sender enforces the deadlines,
    /// so this waits for as long as the sender does.
    pub(crate) async fn propose_forwarded(&self, batch: Vec<Forwarded>) -> Vec<ProposalResult> {
        let queued = batch.into_iter().map(|item| {
            // Decode the peer's bytes first. Once they are in the log, an entry that cannot be applied is a fault.
            let proposal = Proposal::decode(&item.encoded)?;
            self.enqueue(item.encoded, Duration::from_millis(item.remaining_ms), &proposal, true)
        });
        let queued: Vec<Result<ResultReceiver, Failure>> = queued.collect();
        join_all(queued.into_iter().map(|queued| async move { queued?.await })).await
    }
}

impl Batcher {
    /// Like `propose_forwarded`, but refuses the queued proposals as soon as this member stops leading.
    ///
    /// They must not wait for their turn. After a leader change, the old and the new leader may each have the maximum
    /// number of batches in flight to the other, and they would deadlock.
    pub(crate) async fn propose_while_leading(
        &self,
        batch: Vec<Forwarded>,
        mut leading: watch::Receiver<Option<u64>>,
    ) -> Vec<ProposalResult> {
        let answers = self.propose_forwarded(batch);
        tokio::pin!(answers);
        tokio::select! {
            biased;
            answers = &mut answers => return answers,
            // The channel closes at shutdown, when the queue is closed too.
            _ = leading.wait_for(Option::is_none) => {}
        }

        for item in self.queue.take_forwarded() {
            item.ticket.send_result(Err(Failure::not_proposed(Why::NoLeader)));
        }
        answers.await
    }
}

/// Counts a proposal in the pending gauge until it is dropped, which also covers a caller that goes away.
struct PendingGuard<'a>(&'a Metrics);

impl<'a> PendingGuard<'a> {
    fn new(metrics: &'a Metrics) -> Self {
        metrics.proposals_pending.inc();
        Self(metrics)
    }
}

impl Drop for PendingGuard<'_> {
    fn drop(&mut self) {
        self.0.proposals_pending.dec();
    }
}

struct Worker<L> {
    log: Arc<L>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    timekeeper: Arc<Timekeeper>,
    queue: Arc<Queue>,
    retry_sender: mpsc::Sender<RejectedBatch>,
    retry_receiver: mpsc::Receiver<RejectedBatch>,
    tasks: TaskSet,
}

impl<L> Drop for Worker<L> {
    fn drop(&mut self) {
        self.queue.close();
    }
}

impl<L: Log> Worker<L> {
    async fn run(mut self) {
        loop {
            tokio::select! {
                biased;
                Some(refused) = self.retry_receiver.recv() => self.retry_batch(refused).await,
                (items, flight) = self.queue.next_batch() => self.dispatch_batch(items, flight, 0).await,
            }
        }
    }

    async fn dispatch_batch(&mut self, items: Vec<QueuedProposal>, flight: InFlightGuard, attempt: u32) {
        let now = self.clock.monotonic();
        let route = self.log.route();

        let mut live = Vec::with_capacity(items.len());
        for item in items {
            if item.deadline <= now {
                item.ticket.send_result(Err(Failure::not_proposed(self.queue.timeout_reason())));
            } else if item.forwarded && !matches!(route, Route::Here { .. }) {
                // If it were forwarded again, members that disagree about the leader would pass it back and forth.
                item.ticket.send_result(Err(Failure::not_proposed(Why::NoLeader)));
            } else {
                live.push(item);
            }
        }

        match route {
            Route::Here { term } => self.append_batch(live, flight, attempt, term).await,
            Route::To(leader) => self.forward_batch(live, flight, attempt, now, leader),
            Route::Nowhere => queue_for_retry(live, flight, attempt, &self.retry_sender),
        }
    }

    async fn append_batch(&mut self, mut live: Vec<QueuedProposal>, flight: InFlightGuard, attempt: u32, term: u64) {
        // Nothing could be committed without a quorum anyway.
        if !self.timekeeper.prepare(&*self.log, term).await {
            return queue_for_retry(live, flight, attempt, &self.retry_sender);
        }

        // Mark after the wait for the clocks, so that a timeout during it still counts as not proposed. Mark before the
        // entry is built, or it could hold a write whose caller was told that it failed.
        if !mark_all_proposed(&mut live) {
            return;
        }

        let time = self.timekeeper.read(self.log.applied_time());
        let bytes = match join_proposals(time.time_of_day_ms, time.elapsed_ms, live.iter().map(|item| &*item.encoded)) {
            Ok(bytes) => bytes,
            Err(fault) => return fail_all(live, &Failure::from(fault)),
        };
        // The conversion is exact, because a batch has at most 256 proposals.
        self.metrics.batch_proposals.observe(f64::from(u16::try_from(live.len()).unwrap_or(u16::MAX)));

        let (refuse, queue) = (self.retry_sender.clone(), self.queue.clone());
        let answer = Callback::new(move |result| deliver_write_result(result, live, flight, attempt, &refuse, &queue));
        self.log.write(LogBatch { bytes: bytes.into() }, answer).await;
    }

    fn forward_batch(
        &self,
        mut live: Vec<QueuedProposal>,
        mut flight: InFlightGuard,
        attempt: u32,
        now: Duration,
        leader: Peer,
    ) {
        debug_assert!(!live.iter().any(|item| item.forwarded), "a proposal must not be forwarded twice");
        // Mark before sending, or a caller that times out would hear "not proposed" of a write that the leader commits.
        if !mark_all_proposed(&mut live) {
            return;
        }

        // The call waits for the latest deadline, or one impatient caller would leave all outcomes unknown.
        let longest = live.iter().map(|item| item.deadline.saturating_sub(now)).max().unwrap_or_default();
        let batch = live.iter().map(|item| Forwarded {
            remaining_ms: to_millis(item.deadline.saturating_sub(now)),
            encoded: item.encoded.clone(),
        });
        let batch = batch.collect();

        let (log, refuse, queue) = (self.log.clone(), self.retry_sender.clone(), self.queue.clone());
        self.tasks.spawn_until_stop("forwarded batch", async move {
            match log.forward(leader, batch, longest, &mut flight).await {
                Ok(answers) if answers.len() == live.len() => {
                    // Clear the flag first. Delivery may queue a retry, which sets it so that timeouts say "no leader".
                    queue.set_last_batch_rejected(false);
                    deliver_forwarded_results(live, answers, flight, attempt, &refuse);
                }
                Ok(answers) => {
                    let why = format!("{} answers for {} forwarded proposals", answers.len(), live.len());
                    fail_all(live, &Failure::from(Fault::Invariant(why)));
                }
                Err(TransportError::Unreachable(_)) => queue_for_retry(live, flight, attempt, &refuse),
                // The leader may have appended the batch, so a retry could apply each write twice.
                Err(TransportError::Failed(why)) => {
                    tracing::debug!(proposals = live.len(), "the response to forwarded proposals was lost: {why}");
                    let lost = Failure::Unavailable { why: Why::NoLeader, outcome: Outcome::Unknown };
                    fail_all(live, &lost);
                }
            }
        });
    }

    /// Retries a refused batch after a backoff. During shutdown the batch is dropped instead, and its proposals fail as
    /// not proposed.
    async fn retry_batch(&mut self, refused: RejectedBatch) {
        if self.queue.is_closed() {
            return;
        }

        let RejectedBatch { items, attempt, flight } = refused;
        self.queue.set_last_batch_rejected(true);
        tokio::time::sleep(BACKOFF.pause_after(attempt)).await;
        self.dispatch_batch(items, flight, attempt + 1).await;
    }
}

/// Marks the proposals as submitted, so from now on they may take effect. Removes those whose caller gave up, and
/// returns `false` if none remain.
fn mark_all_proposed(items: &mut Vec<QueuedProposal>) -> bool {
    items.retain(|item| item.ticket.mark_proposed());
    !items.is_empty()
}

/// Queues a batch for retry. It must be certain that the batch was not appended.
fn queue_for_retry(
    items: Vec<QueuedProposal>,
    flight: InFlightGuard,
    attempt: u32,
    refuse: &mpsc::Sender<RejectedBatch>,
) {
    if items.is_empty() {
        return;
    }

    // A caller that times out from now on hears "not proposed", and knows that it is safe to try again.
    for item in &items {
        item.ticket.mark_queued();
    }

    // The channel has room for every batch in flight, and for those that a replaced leader refuses. If it is full or
    // closed, dropping the tickets fails the proposals.
    drop(refuse.try_send(RejectedBatch { items, attempt, flight }));
}

/// Delivers the leader's results to the callers, and retries the proposals that it refused because it could not act as
/// leader.
fn deliver_forwarded_results(
    items: Vec<QueuedProposal>,
    answers: Vec<ProposalResult>,
    flight: InFlightGuard,
    attempt: u32,
    refuse: &mpsc::Sender<RejectedBatch>,
) {
    let mut back = Vec::new();
    for (item, answer) in items.into_iter().zip(answers) {
        match answer {
            // Only `NotProposed` may be retried. With an unknown outcome, the write could be applied twice.
            Err(Failure::Unavailable {
                why: Why::NoLeader | Why::ShuttingDown | Why::NotReady | Why::DiskStalled,
                outcome: Outcome::NotProposed,
            }) => back.push(item),
            answer => item.ticket.send_result(answer),
        }
    }
    queue_for_retry(back, flight, attempt, refuse);
}

fn deliver_write_result(
    result: ClientWriteResult<Types>,
    items: Vec<QueuedProposal>,
    flight: InFlightGuard,
    attempt: u32,
    refuse: &mpsc::Sender<RejectedBatch>,
    queue: &Queue,
) {
    match result {
        Ok(response) => {
            // Otherwise every timeout after one election would go on being reported as "no leader".
            queue.set_last_batch_rejected(false);

            let outcomes = response.data.0;
            // Outcomes are matched by position, so a caller could otherwise get the result of another's write.
            if outcomes.len() != items.len() {
                let why = format!("{} outcomes for {} proposals", outcomes.len(), items.len());
                return fail_all(items, &Failure::from(Fault::Invariant(why)));
            }

            // Let the next batch start while the callers are woken.
            drop(flight);
            for (item, outcome) in items.into_iter().zip(outcomes) {
                item.ticket.send_result(Ok(outcome));
            }
        }
        Err(ClientWriteError::ForwardToLeader(_)) => queue_for_retry(items, flight, attempt, refuse),
        // An entry that was discarded from this log may still be committed by another leader, so a retry could apply it
        // twice.
        Err(_) => fail_all(items, &Failure::Unavailable { why: Why::NoLeader, outcome: Outcome::Unknown }),
    }
}

fn fail_all(items: Vec<QueuedProposal>, failure: &Failure) {
    for item in items {
        item.ticket.send_result(Err(failure.clone()));
    }
}

#[cfg(test)]
mod tests;
