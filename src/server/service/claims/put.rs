//! The one call that a program repeats in a loop: it creates a claim, finds it again, or renews it. The client chooses
//! an id for its claim, and the lease's id follows from it (see `id`).
//!
//! Invariants: a call that names a token never creates a claim, so a holder always learns that it has lost one. Every
//! answer follows a grant or a renewal of the lease that began after the call did. A disconnect or a timeout leaves the
//! claim in the queue until its lease expires. If a claim and its lease end while a proposal is delayed between
//! members, only a call that is still open creates them again. This module must not know how ids are written in
//! requests.

use super::acquire::{ClaimProposal, Submitted, missing_claim_error};
use super::id::{find_token, resolve_lease};
use super::queue_position::{Confirmed, QueuedClaim};
use super::{Claim, ClaimRequest, Session, txns};
use crate::{Answer, Claims, Context, mark_outcome_unknown};
use bytes::Bytes;
use std::time::Duration;
use tenure_machine::View;
use tenure_model::log::ReleasedAfter;
use tenure_model::{Failure, LeaseId, Rejection, Revision, to_millis};

/// How many times to try if the lease keeps appearing or ending between the look and the write.
const ENQUEUE_ATTEMPTS: u32 = 4;

#[derive(Debug, Clone)]
pub struct ClaimPut {
    /// The claim to create if there is none. Its session describes the lease to grant if there is none.
    pub request: ClaimRequest,
    pub lease: LeaseId,
    /// The client named `lease` itself, so it may be in use for something else. Otherwise it is derived from the name.
    pub is_lease_id: bool,
    /// The TTL that the client counts on, if it gave one.
    pub ttl_ms: Option<u64>,
    /// The client gave a candidate's value. Otherwise an existing candidate keeps its own.
    pub has_value: bool,
    /// The token of the claim that the client believes it holds.
    pub token: Option<Revision>,
    pub wait: Duration,
    /// The client never uses this id again, so a call that finds the claim ended is a delayed one.
    pub is_once: bool,
}

#[derive(Debug, Clone)]
pub struct ClaimPutResult {
    pub claim: Claim,
    /// How long the call waited before the renewal that the claim's TTL counts from.
    pub waited_ms: u64,
}

/// How one attempt finds or creates the claim, judging by this member's state.
struct Attempt {
    lease: LeaseId,
    /// A new claim is attached to the existing lease. Otherwise its lease is granted with it.
    has_lease: bool,
    /// The TTL of the lease, if it exists.
    ttl_ms: Option<u64>,
    /// The claim's key on the other lease that its id can stand for.
    other_key: Option<Bytes>,
    unless: Option<ReleasedAfter>,
}

impl Claims<'_> {
    /// Creates, finds or renews a claim, and waits at most `put.wait` until it is held. Returns `None` if
    /// `put.is_once` forbids creating it again.
    ///
    /// # Errors
    /// `LeaseNotFound` or `ClaimNotFound` if the claim with `put.token` has ended, or if the claim ended during the
    /// wait.
    pub async fn put(self, context: &Context, put: ClaimPut) -> Result<Option<Answer<ClaimPutResult>>, Failure> {
        context.trail.iter().for_each(|trail| trail.mark_polling());
        if let Some(token) = put.token {
            return self.renew_held(context, &put, token).await.map(Some);
        }
        let began = self.core.parts().clock.monotonic();
        let Some(Submitted { mut queued, claim, header, .. }) = self.enqueue_or_renew(context, &put).await? else {
            return Ok(None);
        };
        let claim = claim.ok_or_else(missing_claim_error)?;
        let (header, claim, waited) = if claim.held || put.wait.is_zero() {
            (header, claim, Duration::ZERO)
        } else {
            match self.wait_for_turn(&queued, put.wait).await.map_err(mark_outcome_unknown)? {
                Some(Confirmed { header, claim, began_at }) => (header, claim, began_at.saturating_sub(began)),
                None => {
                    let (header, claim) = queued.renew_and_read(context.timeout).await.map_err(mark_outcome_unknown)?;
                    (header, claim, put.wait)
                }
            }
        };
        queued.keep_after_drop();
        Ok(Some(Answer::new(header, ClaimPutResult { claim, waited_ms: to_millis(waited) })))
    }

    async fn enqueue_or_renew(self, context: &Context, put: &ClaimPut) -> Result<Option<Submitted>, Failure> {
        // A transaction cannot compare whether a lease exists. Apply rejects a wrong guess, and it is then made again.
        for number in 1..=ENQUEUE_ATTEMPTS {
            let planned = put.plan_attempt(&self.core.view());
            let Some(mut attempt) = planned else { return Ok(None) };
            // The last attempt has no condition, so that frequent compactions cannot fail every attempt.
            attempt.unless.take_if(|_| number == ENQUEUE_ATTEMPTS);
            match self.try_enqueue_or_renew(context, put, attempt).await {
                // This member may not have applied the change yet. If the client has gone, no attempt follows.
                Err(Failure::Rejected(
                    Rejection::LeaseExists(_) | Rejection::LeaseNotFound(_) | Rejection::ClaimNotFound { .. },
                )) => self.core.read_barrier(context).await?,
                settled => return settled.map(Some),
            }
        }
        Err(Rejection::LeaseNotFound(put.lease).into())
    }

    async fn try_enqueue_or_renew(
        self,
        context: &Context,
        put: &ClaimPut,
        Attempt { lease, has_lease, ttl_ms, other_key, unless }: Attempt,
    ) -> Result<Submitted, Failure> {
        ttl_ms.map_or(Ok(()), |ttl_ms| put.check_ttl(ttl_ms))?;
        let mut request = put.request.clone();
        if has_lease {
            request.session = Session::Lease(lease);
        }
        let txn = txns::enqueue_with_id(&request, lease, put.has_value, other_key.as_ref(), unless);
        let proposal = ClaimProposal { txn, lease, only_if_free: false, is_repeatable: true, idempotency: None };
        let mut done = self.propose_claim(context, &request, proposal).await?;
        let claim = done.claim.as_ref().ok_or_else(missing_claim_error)?;
        put.check_existing(claim)?;
        done.queued.own_ttl_ms = Some(claim.ttl_ms);
        if has_lease || !done.is_new() {
            done.renew(context.timeout).await?;
        }
        Ok(done)
    }

    async fn renew_held(
        self,
        context: &Context,
        put: &ClaimPut,
        token: Revision,
    ) -> Result<Answer<ClaimPutResult>, Failure> {
        let name = &put.request.of;
        let lost = || Failure::from(Rejection::ClaimNotFound { of: name.clone(), lease: put.lease });
        self.check_key_permission(context, &name.claim_key(put.lease))?;
        // Find the claim first. If it has ended, the lease with its id may be another claim's, and must not be renewed.
        let find = || put.find_lease_by_token(&self.core.view(), token);
        let lease = if let Some(lease) = find() {
            lease
        } else {
            self.core.read_barrier(context).await?;
            find().ok_or_else(lost)?
        };
        let queued = QueuedClaim {
            service: self.service.clone(),
            context: context.clone(),
            name: name.clone(),
            key: name.claim_key(lease),
            token,
            lease,
            own_ttl_ms: None,
            withdraw_on_drop: false,
            is_waiting: false,
            is_repeatable: true,
        };
        self.check_key_permission(context, &queued.key)?;
        let (mut header, mut claim) = queued.renew_and_read(context.timeout).await?;
        if !claim.held {
            return Err(lost());
        }
        put.check_existing(&claim)?;
        if put.has_value && claim.value != put.request.value {
            let txn = txns::proclaim(name, lease, token, put.request.value.clone(), Some(txns::CLAIM_WITH_ID));
            let updated = self.run_txn(context, txn, None).await?;
            if !updated.body {
                return Err(lost());
            }
            (header, claim.value) = (updated.header, put.request.value.clone());
        }
        Ok(Answer::new(header, ClaimPutResult { claim, waited_ms: 0 }))
    }
}

impl ClaimPut {
    /// Returns `None` if `is_once` forbids creating the claim again.
    fn plan_attempt(&self, view: &View) -> Option<Attempt> {
        let (of, id) = (&self.request.of, self.lease);
        let latest = resolve_lease(view, of, id);
        if self.is_once && view.was_deleted(&of.claim_key(latest)) {
            return None;
        }
        let may_not_share =
            |lease| self.is_lease_id && lease == id && view.lease(id).is_some_and(|lease| lease.implicit);
        let separate = of.derive_separate_lease_id(id);
        let lease = match find_token(view, of, latest) {
            Some(_) => latest,
            None if may_not_share(id) => separate,
            None => id,
        };
        let ttl_ms = view.lease(lease).map(|lease| lease.ttl_ms);
        let other_key = self.is_lease_id.then(|| of.claim_key(if lease == id { separate } else { id }));
        let unless = ReleasedAfter { key: of.claim_key(lease), after: view.revision(), other_key: other_key.clone() };
        // If an existing claim ends before the transaction runs, another one may have taken its lease's id.
        let has_lease = ttl_ms.is_some() && !may_not_share(lease);
        Some(Attempt { lease, has_lease, ttl_ms, other_key, unless: Some(unless) })
    }

    fn find_lease_by_token(&self, view: &View, token: Revision) -> Option<LeaseId> {
        let lease = resolve_lease(view, &self.request.of, self.lease);
        (find_token(view, &self.request.of, lease) == Some(token)).then_some(lease)
    }

    /// Rejects an existing lease that expires sooner than the client would believe.
    fn check_ttl(&self, actual_ms: u64) -> Result<(), Rejection> {
        if self.ttl_ms.is_none_or(|ttl_ms| ttl_ms <= actual_ms) {
            return Ok(());
        }
        let problem =
            format!("this ID belongs to a lease with a TTL of {actual_ms} ms: give that TTL, or choose another ID");
        Err(Rejection::invalid("ttl", problem))
    }

    /// Rejects an existing claim that gives the client less than it asked for.
    fn check_existing(&self, claim: &Claim) -> Result<(), Rejection> {
        self.check_ttl(claim.ttl_ms)?;
        let actual = claim.permits;
        if self.request.permits <= actual {
            return Ok(());
        }
        let problem =
            format!("the claim with this ID has `permits` {actual}: give that number, or release the claim first");
        Err(Rejection::invalid("permits", problem))
    }
}
