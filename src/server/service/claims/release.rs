//! Reads, releases and force-releases claims.

use super::id::resolve_lease;
use super::queue_position::{Confirmed, QueuedClaim};
use super::{Claim, txns};
use crate::{Answer, Claims, Context, ReadOptions};
use std::time::Duration;
use tenure_model::{Caller, ClaimKind, ClaimName, Failure, HIDDEN_PREFIX, Idempotency, LeaseId, Rejection, Revision};

/// How many times a forced release is attempted while the holders keep changing.
const FORCE_RELEASE_ATTEMPTS: u32 = 5;

impl Claims<'_> {
    /// Returns the claim with this id. A waiting claim is returned once it is held, or after `wait`.
    pub async fn get(
        self,
        context: &Context,
        read: ReadOptions,
        of: &ClaimName,
        id: LeaseId,
        wait: Duration,
    ) -> Result<Answer<Claim>, Failure> {
        let (header, view) = self.core.read_view(context, read).await?;
        let lease = resolve_lease(&view, of, id);
        let claim = match self.read_claim(&view, &context.caller, of, &of.claim_key(lease), view.revision())? {
            Some(claim) if claim.lease == lease => Some(claim),
            // Other clients may name their keys differently.
            _ => self.read_queue(&view, &context.caller, of)?.find(id).cloned(),
        };
        // A view that is held while waiting would keep its whole state in memory.
        drop(view);
        let claim = claim.ok_or_else(|| claim_not_found_error(of, id))?;
        let lease = claim.lease;
        if claim.held || wait.is_zero() {
            return Ok(Answer::new(header, claim));
        }
        let is_waiting = self.core.view().is_lease_owner(&context.caller, lease);
        let mut queued = QueuedClaim {
            service: self.service.clone(),
            context: context.clone(),
            name: of.clone(),
            key: claim.key,
            token: claim.token,
            lease,
            own_ttl_ms: None,
            withdraw_on_drop: false,
            is_waiting,
            is_repeatable: false,
        };
        let (header, claim) =
            match tokio::time::timeout(wait, queued.run_with_keep_alive(queued.wait_until_confirmed_held())).await {
                Ok(confirmed) => confirmed.map(|Confirmed { header, claim, .. }| (header, claim))?,
                Err(_) => queued.read_as_waiting()?,
            };
        queued.keep_after_drop();
        Ok(Answer::new(header, claim))
    }

    /// Deletes the claim with this id, held or waiting, and revokes the lease if it was made for the claim.
    pub async fn release(
        self,
        context: &Context,
        of: &ClaimName,
        id: LeaseId,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<()>, Failure> {
        // Try with local state first. The transaction checks that it is still current, and the next waiter is spared a
        // barrier. An idempotent request's outcome is stored, so it gets only one try.
        let mut confirmed = idempotency.is_some();
        if confirmed {
            self.core.read_barrier(context).await?;
        }
        let (answer, lease, ends) = loop {
            let (claim, lease, ends) = {
                let view = self.core.view();
                let lease = resolve_lease(&view, of, id);
                let ends = view.lease(lease).is_some_and(|lease| lease.implicit);
                (view.get(&context.caller, &of.claim_key(lease), 0)?, lease, ends)
            };
            let token = match (claim, &idempotency) {
                (Some(kv), _) => kv.create_revision,
                (None, _) if !confirmed => {
                    confirmed = true;
                    self.core.read_barrier(context).await?;
                    continue;
                }
                // A retry finds no claim, and gets the answer of the first request.
                (None, Some(_)) => 0,
                (None, None) => return Err(claim_not_found_error(of, id)),
            };
            let txn = txns::delete_claims(&[(of.claim_key(lease), token)]);
            let answer = match self.run_txn(context, txn.clone(), idempotency.clone()).await {
                // A full store must not keep a lock held. The token makes the delete safe without a stored outcome.
                Err(Failure::Rejected(Rejection::IdempotencyTableFull)) => self.run_txn(context, txn, None).await?,
                answer => answer?,
            };
            if answer.body && (token != 0 || answer.replayed) {
                break (answer, lease, ends);
            }
            if confirmed {
                return Err(claim_not_found_error(of, id));
            }
            confirmed = true;
            self.core.read_barrier(context).await?;
        };
        // The lease ended with its last key, unless other keys were attached to it.
        if ends && self.core.view().lease(lease).is_some() && !self.has_claim_with_id(lease)? {
            // The fence of the released claim, if the request had it, no longer holds.
            match self.service.lease().revoke(&context.for_follow_up(context.timeout), lease, None).await {
                Ok(_) | Err(Failure::Rejected(_)) => {}
                Err(failure) => return Err(failure),
            }
        }
        Ok(Answer { header: answer.header, body: (), replayed: answer.replayed })
    }

    /// Whether a claim that has its own id uses this lease. It may be on another name, or have been created just now.
    fn has_claim_with_id(self, lease: LeaseId) -> Result<bool, Failure> {
        let view = self.core.view();
        for key in
            view.lease_keys(&Caller::System, lease, usize::MAX).iter().filter(|key| key.starts_with(HIDDEN_PREFIX))
        {
            if view
                .get(&Caller::System, key, 0)?
                .is_some_and(|kv| kv.content_type.as_deref() == Some(txns::CLAIM_WITH_ID))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Deletes the holders' claims and returns them. A semaphore without any claims left forgets its limit.
    ///
    /// With a `token`, only that holder's claim is deleted, and the limit stays.
    pub async fn force_release(
        self,
        context: &Context,
        of: &ClaimName,
        token: Option<Revision>,
    ) -> Result<Answer<Vec<Claim>>, Failure> {
        let clears_limit = of.kind == ClaimKind::Semaphore && token.is_none();
        for _ in 0..FORCE_RELEASE_ATTEMPTS {
            self.core.read_barrier(context).await?;
            let queue = self.read_queue(&self.core.view(), &context.caller, of)?;
            let is_chosen = |claim: &&Claim| token.is_none_or(|token| claim.token == token);
            let holders: Vec<Claim> = queue.holders().filter(is_chosen).cloned().collect();
            if holders.is_empty() && !(clears_limit && queue.limit.is_some()) {
                return Err(claim_not_found_error(of, 0));
            }
            if clears_limit {
                self.service.auth().authorize(&context.caller, &txns::delete_unused_limit(of))?;
            }
            let keys: Vec<_> = holders.iter().map(|claim| (claim.key.clone(), claim.token)).collect();
            if !self.run_txn(context, txns::delete_claims(&keys), None).await?.body {
                continue;
            }
            if clears_limit {
                self.run_txn(context, txns::delete_unused_limit(of), None).await?;
            }
            return Ok(Answer::new(self.core.header(), holders));
        }
        Err(Failure::not_proposed(tenure_model::Why::Timeout))
    }
}

fn claim_not_found_error(of: &ClaimName, lease: LeaseId) -> Failure {
    Rejection::ClaimNotFound { of: of.clone(), lease }.into()
}
