//! Acquires a claim: by trying once, by waiting for it, or by only joining the queue.
//!
//! Invariant: a claim is withdrawn if its client disconnects during the proposal. The proposal runs in its own task,
//! and a result that is never received leaves the queue when dropped. A request with an idempotency key is the
//! exception: its claim stays until its lease ends, so that a repetition finds it.

use super::queue::{QueueHead, read_semaphore_limit};
use super::queue_position::{Confirmed, QueuedClaim, SavedClaim};
use super::{Claim, ClaimRequest, Hold, Session, txns};
use crate::{Answer, Claims, Context, Header, mark_outcome_unknown};
use std::time::Duration;
use tenure_machine::View;
use tenure_model::log::{Reply, Txn, TxnReply};
use tenure_model::{ClaimKind, ClaimName, Failure, Idempotency, LeaseId, Outcome, Rejection, Why, to_millis};
use tenure_telemetry::Metrics;
use tokio::sync::oneshot;

/// The outcome of a request for a claim.
#[derive(Debug, Clone)]
pub enum Acquired {
    Held(Claim),
    Waiting(Claim),
    Refused { holder: Option<Claim>, waiting: u64, waited_ms: u64 },
}

/// A request's transaction, and how it treats the claim.
pub(super) struct ClaimProposal {
    pub(super) txn: Txn,
    pub(super) lease: LeaseId,
    /// The transaction claims the name only if it is free.
    pub(super) only_if_free: bool,
    pub(super) is_repeatable: bool,
    pub(super) idempotency: Option<Idempotency>,
}

/// The result of a request's transaction.
pub(super) struct Submitted {
    pub(super) queued: QueuedClaim,
    /// The claim as the transaction left it. `None` if a try found the name taken.
    pub(super) claim: Option<Claim>,
    pub(super) header: Header,
    replayed: bool,
}

impl Submitted {
    /// Whether this request created the claim, as opposed to finding one that an earlier request created.
    pub(super) fn is_new(&self) -> bool {
        self.queued.withdraw_on_drop && !self.replayed
    }

    /// Renews a claim that this request has found, and reads it again.
    pub(super) async fn renew(&mut self, timeout: Duration) -> Result<(), Failure> {
        let (header, claim) = self.queued.renew_and_read(timeout).await.map_err(mark_outcome_unknown)?;
        (self.header, self.claim) = (header, Some(claim));
        Ok(())
    }
}

/// A guard that counts a waiter in the metrics.
struct WaiterGuard(Metrics);

impl WaiterGuard {
    fn new(metrics: &Metrics) -> Self {
        metrics.claim_waiters.inc();
        Self(metrics.clone())
    }
}

impl Drop for WaiterGuard {
    fn drop(&mut self) {
        self.0.claim_waiters.dec();
    }
}

impl Claims<'_> {
    /// Acquires a claim, waiting at most `wait`. With a `wait` of zero, it succeeds only if the claim is free now.
    ///
    /// # Errors
    /// Those of a write, and `LeaseNotFound` or `ClaimNotFound` if the claim ended while it waited.
    pub async fn acquire(
        self,
        context: &Context,
        request: ClaimRequest,
        wait: Duration,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Acquired>, Failure> {
        self.acquire_or_resume(context, request, wait, idempotency, &mut None).await
    }

    /// Like `acquire`, but continues with the claim in `known`, or else records the new claim there.
    pub async fn acquire_or_resume(
        self,
        context: &Context,
        request: ClaimRequest,
        wait: Duration,
        idempotency: Option<Idempotency>,
        known: &mut Option<SavedClaim>,
    ) -> Result<Answer<Acquired>, Failure> {
        let only_if_free = wait.is_zero() && request.of.kind != ClaimKind::Semaphore && known.is_none();
        let mut done = self.submit_or_resume(context, request, only_if_free, idempotency, known).await?;
        let queued = &mut done.queued;
        if let Some(claim) = done.claim.take_if(|claim| claim.held) {
            queued.keep_after_drop();
            return Ok(Answer { header: done.header, body: Acquired::Held(claim), replayed: done.replayed });
        }
        if only_if_free {
            let QueueHead { holder, waiting } = queued.read_holder_and_other_waiters()?;
            queued.keep_after_drop();
            let refused = Acquired::Refused { holder, waiting, waited_ms: 0 };
            return Ok(Answer { header: done.header, body: refused, replayed: done.replayed });
        }
        Box::pin(self.wait_or_leave(context, done, wait)).await.map_err(mark_outcome_unknown)
    }

    async fn wait_or_leave(
        self,
        context: &Context,
        done: Submitted,
        wait: Duration,
    ) -> Result<Answer<Acquired>, Failure> {
        let Submitted { mut queued, replayed, .. } = done;
        let began = self.core.parts().clock.monotonic();
        let turn = self.wait_for_turn(&queued, wait).await;
        if turn.is_err() {
            queued.withdraw_if_stopping().await;
        }
        let mut turn = turn?;
        let waited_ms = to_millis(self.core.parts().clock.monotonic().saturating_sub(began));
        if turn.is_none() && !queued.leave_queue().await? {
            turn =
                Some(self.wait_for_turn(&queued, context.timeout).await?.ok_or(Failure::not_proposed(Why::Timeout))?);
        }
        let (header, body) = match turn {
            Some(Confirmed { header, claim, .. }) => (header, Acquired::Held(claim)),
            None => {
                let QueueHead { holder, waiting } = queued.read_holder_and_other_waiters()?;
                (self.core.header(), Acquired::Refused { holder, waiting, waited_ms })
            }
        };
        queued.keep_after_drop();
        Ok(Answer { header, body, replayed })
    }

    /// Waits until the claim is held, and keeps its own lease alive meanwhile. Returns `None` after `wait`.
    pub(super) async fn wait_for_turn(
        self,
        queued: &QueuedClaim,
        wait: Duration,
    ) -> Result<Option<Confirmed>, Failure> {
        let parts = self.core.parts();
        let (began, _counted) = (parts.clock.monotonic(), WaiterGuard::new(&parts.metrics));
        let turn = tokio::time::timeout(wait, queued.run_with_keep_alive(queued.wait_until_confirmed_held())).await;
        let confirmed = turn.ok().transpose()?;
        if confirmed.is_some() {
            parts.metrics.claim_handovers.inc();
            parts.metrics.claim_wait.observe(parts.clock.monotonic().saturating_sub(began).as_secs_f64());
        }
        Ok(confirmed)
    }

    /// Queues a claim and answers at once. The client keeps the lease alive itself.
    pub async fn enqueue(
        self,
        context: &Context,
        request: ClaimRequest,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Acquired>, Failure> {
        let Submitted { mut queued, claim, header, replayed } =
            self.submit_detached(context, request, false, idempotency).await?;
        let claim = claim.ok_or_else(missing_claim_error)?;
        queued.keep_after_drop();
        let acquired = if claim.held { Acquired::Held(claim) } else { Acquired::Waiting(claim) };
        Ok(Answer { header, body: acquired, replayed })
    }

    /// Keeps a claim for as long as the `Hold` is polled. Without `wait`, it waits indefinitely.
    pub async fn hold(
        self,
        context: &Context,
        request: ClaimRequest,
        wait: Option<Duration>,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Result<Hold, Acquired>>, Failure> {
        self.hold_or_resume(context, request, wait, idempotency, &mut None).await
    }

    /// Like `hold`, but continues with the claim in `known`, or else records the new claim there.
    pub async fn hold_or_resume(
        self,
        context: &Context,
        request: ClaimRequest,
        wait: Option<Duration>,
        idempotency: Option<Idempotency>,
        known: &mut Option<SavedClaim>,
    ) -> Result<Answer<Result<Hold, Acquired>>, Failure> {
        let Submitted { mut queued, claim, header, replayed } =
            self.submit_or_resume(context, request, false, idempotency, known).await?;
        let claim = claim.ok_or_else(missing_claim_error)?;
        if !claim.held
            && wait.is_some_and(|wait| wait.is_zero())
            && queued.leave_queue().await.map_err(mark_outcome_unknown)?
        {
            let QueueHead { holder, waiting } = queued.read_holder_and_other_waiters()?;
            queued.keep_after_drop();
            let refused = Acquired::Refused { holder, waiting, waited_ms: 0 };
            return Ok(Answer::new(header, Err(refused)));
        }
        let until = wait.map(|wait| self.core.parts().clock.monotonic().saturating_add(wait));
        Ok(Answer { header, body: Ok(Hold::new(queued, claim, until)), replayed })
    }

    async fn submit_or_resume(
        self,
        context: &Context,
        request: ClaimRequest,
        only_if_free: bool,
        idempotency: Option<Idempotency>,
        known: &mut Option<SavedClaim>,
    ) -> Result<Submitted, Failure> {
        if let Some(known) = *known {
            return Box::pin(self.resume(context, request.of, known)).await.map_err(mark_outcome_unknown);
        }
        let done = self.submit_detached(context, request, only_if_free, idempotency).await?;
        *known = done.claim.is_some().then(|| done.queued.to_saved());
        Ok(done)
    }

    /// Finds the claim that this request has made in another group. It never creates one.
    async fn resume(self, context: &Context, name: ClaimName, known: SavedClaim) -> Result<Submitted, Failure> {
        let SavedClaim { token, lease, own_ttl_ms, withdraw_on_drop, is_repeatable } = known;
        let mut queued = QueuedClaim {
            service: self.service.clone(),
            context: context.clone(),
            key: name.claim_key(lease),
            name,
            token,
            lease,
            own_ttl_ms,
            // The client may hold the claim, so a failure here must not withdraw it.
            withdraw_on_drop: false,
            is_waiting: false,
            is_repeatable,
        };
        self.core.read_barrier(context).await?;
        self.check_key_permission(context, &queued.key)?;
        let (header, claim) = match own_ttl_ms {
            Some(_) => queued.renew_and_read(context.timeout).await?,
            None => queued.read_current()?,
        };
        (queued.withdraw_on_drop, queued.is_waiting) = (withdraw_on_drop, !claim.held);
        Ok(Submitted { queued, claim: Some(claim), header, replayed: false })
    }

    /// Submits the request in its own task.
    async fn submit_detached(
        self,
        context: &Context,
        request: ClaimRequest,
        only_if_free: bool,
        idempotency: Option<Idempotency>,
    ) -> Result<Submitted, Failure> {
        let (service, context) = (self.service.clone(), context.clone());
        self.run_detached(async move { service.claim().submit(&context, &request, only_if_free, idempotency).await })
            .await
    }

    async fn submit(
        self,
        context: &Context,
        request: &ClaimRequest,
        only_if_free: bool,
        idempotency: Option<Idempotency>,
    ) -> Result<Submitted, Failure> {
        let lease = match (&request.session, &idempotency) {
            (Session::Lease(lease), _) => *lease,
            (Session::New { .. }, None) => self.service.lease().new_id(),
            // A claim can outlive the record of its idempotency key. A late repetition then finds it by its lease.
            (Session::New { .. }, Some(Idempotency { key, fingerprint })) => {
                request.of.derive_lease_id(&[&fingerprint[..], key.as_bytes()].concat())
            }
        };
        let txn = if only_if_free { txns::claim_if_free(request, lease) } else { txns::enqueue(request, lease) };
        let proposal = ClaimProposal { txn, lease, only_if_free, is_repeatable: idempotency.is_some(), idempotency };
        let mut done = self.propose_claim(context, request, proposal).await?;
        // The client counts the TTL from this request, not from the one that created the claim.
        if !done.is_new() && done.queued.own_ttl_ms.is_some() && done.claim.is_some() {
            done.renew(context.timeout).await?;
        }
        Ok(done)
    }

    pub(super) async fn propose_claim(
        self,
        context: &Context,
        request: &ClaimRequest,
        ClaimProposal { txn, lease, only_if_free, is_repeatable, idempotency }: ClaimProposal,
    ) -> Result<Submitted, Failure> {
        if let Some(limit) = request.limit.filter(|limit| request.permits > *limit) {
            return Err(too_many_permits_error(limit));
        }
        let own_ttl_ms = match request.session {
            Session::New { ttl_ms, .. } => Some(ttl_ms),
            Session::Lease(_) => None,
        };
        self.block_name_after_restore(context, &request.of, &txn).await?;
        let answered = self.propose_and_take_view(context, txn, idempotency).await;
        let is_unknown = matches!(answered, Err(Failure::Unavailable { outcome: Outcome::Unknown, .. }));
        if is_unknown && own_ttl_ms.is_some() && !is_repeatable {
            self.revoke_lease_later(context, lease);
        }
        let (Answer { header, body, replayed }, view) = answered?;
        let Reply::Txn(reply) = &body else {
            return Err(Failure::Fault("the answer to a claim was not kept for its repetition".to_owned()));
        };
        if request.of.kind == ClaimKind::Semaphore
            && let Some(stored) = txns::find_conflicting_limit(reply)
        {
            return Err(limit_mismatch_error(request, stored));
        }
        let lease = txns::find_claim_lease(reply).unwrap_or(lease);
        let (of, key) = (&request.of, request.of.claim_key(lease));
        let leaves = txns::has_created_claim(reply, &key);
        // Create the `QueuedClaim` first, so that dropping it withdraws the claim if the caller has lost its permission
        // meanwhile.
        let mut queued = QueuedClaim {
            service: self.service.clone(),
            context: context.clone(),
            name: of.clone(),
            key,
            token: reply.revision,
            lease,
            own_ttl_ms,
            withdraw_on_drop: leaves,
            is_waiting: leaves,
            is_repeatable,
        };
        let claim = queued.load_claim_and_token(&view, header.revision, only_if_free && !reply.succeeded)?;
        let limit = read_semaphore_limit(&view, &context.caller, of, header.revision)?;
        drop(view);
        if let Some(limit) = limit.filter(|limit| request.permits > *limit) {
            queued.leave_queue().await.map_err(mark_outcome_unknown)?;
            return Err(too_many_permits_error(limit));
        }
        Ok(Submitted { queued, claim, header, replayed })
    }

    /// Right after a restore, a holder that the backup does not know may still run. This queues a claim in its place,
    /// which ends with the restore's hold. `claim` is the caller's own transaction, which it must have the right to run.
    pub(super) async fn block_name_after_restore(
        self,
        context: &Context,
        name: &ClaimName,
        claim: &Txn,
    ) -> Result<(), Failure> {
        let Some(hold) = self.core.view().find_restore_hold() else { return Ok(()) };
        self.service.auth().authorize(&context.caller, claim)?;
        let system = Context::system(context.timeout);
        match self.service.kv().run_txn(&system, txns::block_name(name, hold), None).await {
            // The caller's own claim has not been proposed.
            Err(Failure::Unavailable { why, .. }) => Err(Failure::not_proposed(why)),
            blocked => blocked.map(drop),
        }
    }

    /// Returns the transaction's answer and a view that can be read at the answer's revision. That is normally the
    /// transaction's own revision, because deletions that this member applied since are unconfirmed, and may be as
    /// stale as the answer.
    async fn propose_and_take_view(
        self,
        context: &Context,
        txn: Txn,
        idempotency: Option<Idempotency>,
    ) -> Result<(Answer<Reply>, View), Failure> {
        let answer = self.service.kv().run_txn(context, txn, idempotency).await?;
        self.core.wait_for_own_write(answer.header.revision, context.timeout).await.map_err(mark_outcome_unknown)?;
        if !answer.replayed {
            let view = self.core.view();
            if view.compacted_revision() <= answer.header.revision {
                return Ok((answer, view));
            }
        }
        // The claim in a replayed or compacted answer may have ended long ago, so read the current state.
        self.core.read_barrier(context).await.map_err(mark_outcome_unknown)?;
        let view = self.core.view();
        Ok((Answer { header: self.core.header_at(view.revision()), ..answer }, view))
    }

    /// Revokes a lease whose grant had an unknown outcome. If it was granted, nobody will use it.
    fn revoke_lease_later(self, context: &Context, lease: LeaseId) {
        let (service, context) = (self.service.clone(), context.clone());
        self.core.parts().tasks.spawn("end a lease that nobody knows of", async move {
            if let Err(failure) = service.lease().revoke(&context, lease, None).await {
                tracing::debug!(%failure, "failed to revoke a possibly granted lease, leaving it to expire");
            }
        });
    }

    /// Runs `work` to completion even if the client disconnects.
    pub(crate) async fn run_detached<T: Send + 'static>(
        self,
        work: impl Future<Output = Result<T, Failure>> + Send + 'static,
    ) -> Result<T, Failure> {
        let (give, take) = oneshot::channel();
        self.core.parts().tasks.spawn("queue a claim", async move {
            // If the receiver is gone, the result is dropped here, which withdraws the claim.
            give.send(work.await).ok();
        });
        take.await.unwrap_or_else(|_| Err(Failure::Fault("a claim's task ended without a word".to_owned())))
    }

    /// Returns whether the transaction's conditions held, once this member has applied it.
    pub(super) async fn run_txn(
        self,
        context: &Context,
        txn: Txn,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<bool>, Failure> {
        let Answer { header, body, replayed } = self.service.kv().run_txn(context, txn, idempotency).await?;
        let (succeeded, revision) = match body {
            Reply::Txn(TxnReply { succeeded, revision, .. }) | Reply::Outcome { succeeded, revision } => {
                (succeeded, revision)
            }
            other => return Err(Failure::Fault(format!("a transaction was answered with {other:?}"))),
        };
        self.core.wait_for_own_write(revision, context.timeout).await.map_err(mark_outcome_unknown)?;
        Ok(Answer { header, body: succeeded, replayed })
    }
}

pub(super) fn missing_claim_error() -> Failure {
    Failure::Fault("a claim was queued and is not there".to_owned())
}

fn too_many_permits_error(limit: u64) -> Failure {
    let problem = format!("you cannot acquire more permits than the semaphore's limit of {limit}");
    Rejection::invalid("permits", problem).into()
}

fn limit_mismatch_error(request: &ClaimRequest, stored: Option<u64>) -> Failure {
    match stored {
        Some(limit) => Rejection::LimitMismatch { of: request.of.clone(), limit }.into(),
        None => {
            let problem =
                "a new semaphore needs its number of permits: set `limit` (--limit on the command line)".to_owned();
            Rejection::invalid("limit", problem).into()
        }
    }
}
