//! A claim's place in its queue: waiting for its turn, and leaving when the caller stops waiting.
//!
//! Invariants: dropping a `QueuedClaim` without calling `keep_after_drop` leaves the queue, unless the request can be
//! repeated; a wait reads the state only after registering for the change that it waits for, so no change is missed; a
//! lease that was created for a waiting call is kept alive by the member that serves the call.

use super::queue::{ClaimStatus, QueueHead, claim_gone_error};
use super::{Claim, txns};
use crate::{Claims, Context, Header, Service};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tenure_machine::View;
use tenure_model::{Caller, ClaimName, Failure, Fence, KeyRange, LeaseId, Rejection, Revision, Why, limits};
use tenure_storage::mutant::PlantedBug;
use tenure_watch::{Hub, KeyWait, Kinds, WatchSpec, Watcher};

/// How many times to try withdrawing the claim of a disconnected client. After that, it expires with its lease.
const WITHDRAWAL_ATTEMPTS: u32 = 5;
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(5);
const SHUTDOWN_WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before retrying a confirmation that found no leader.
const CONFIRM_RETRY_DELAY: Duration = Duration::from_millis(50);

/// A queued claim, managed on behalf of one call.
#[derive(Debug)]
pub(super) struct QueuedClaim {
    pub(super) service: Service,
    pub(super) context: Context,
    pub(super) name: ClaimName,
    pub(super) key: Bytes,
    pub(super) token: Revision,
    pub(super) lease: LeaseId,
    /// The lease's TTL, if the lease was created for this claim and has to be kept alive here.
    pub(super) own_ttl_ms: Option<u64>,
    /// This call created the claim, so the claim is withdrawn when the call ends.
    pub(super) withdraw_on_drop: bool,
    /// The claim is the caller's own, and has not been reported as held. It is withdrawn if the caller loses its
    /// permission.
    pub(super) is_waiting: bool,
    /// The request has a claim id or an idempotency key. A repetition may be using the claim on another connection, so
    /// a disconnect does not withdraw it.
    pub(super) is_repeatable: bool,
}

/// The fields of a `QueuedClaim` that let its call continue in another group.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct SavedClaim {
    pub(super) token: Revision,
    pub(super) lease: LeaseId,
    pub(super) own_ttl_ms: Option<u64>,
    pub(super) withdraw_on_drop: bool,
    pub(super) is_repeatable: bool,
}

/// A claim that a linearizable view has shown as held.
pub(super) struct Confirmed {
    pub(super) header: Header,
    pub(super) claim: Claim,
    /// When the confirmation began, on the monotonic clock. The claim's own lease was renewed after that.
    pub(super) began_at: Duration,
}

impl Drop for QueuedClaim {
    fn drop(&mut self) {
        if (self.withdraw_on_drop && !self.is_repeatable) || self.check_waiter_permission().is_err() {
            let (service, context) = (self.service.clone(), self.context_with_timeout(WITHDRAWAL_TIMEOUT));
            let (key, token, is_waiting) = (self.key.clone(), self.token, self.is_waiting);
            let tasks = self.service.core.parts().tasks.clone();
            tasks.spawn(
                "leave a queue",
                async move { service.claim().withdraw(context, &key, token, is_waiting).await },
            );
        }
    }
}

impl QueuedClaim {
    pub(super) fn to_saved(&self) -> SavedClaim {
        let Self { token, lease, own_ttl_ms, withdraw_on_drop, is_repeatable, .. } = *self;
        SavedClaim { token, lease, own_ttl_ms, withdraw_on_drop, is_repeatable }
    }

    /// Lets the claim outlive this call.
    pub(super) fn keep_after_drop(&mut self) {
        (self.withdraw_on_drop, self.is_waiting) = (false, false);
    }

    /// Reads the claim as of `revision` and adopts its token. If `was_refused`, a try found the name taken, so there
    /// may be no claim. In that case the token is 0.
    pub(super) fn load_claim_and_token(
        &mut self,
        view: &View,
        revision: Revision,
        was_refused: bool,
    ) -> Result<Option<Claim>, Failure> {
        let claim = self.service.claim().read_claim(view, &self.context.caller, &self.name, &self.key, revision)?;
        self.token = claim.as_ref().map_or(0, |claim| claim.token);
        self.is_waiting |= claim.as_ref().is_some_and(|claim| !claim.held);
        // This member may already know that the claim has been deleted since.
        let is_there = view.get(&self.context.caller, &self.key, 0)?.is_some_and(|kv| kv.create_revision == self.token);
        if is_there || (was_refused && claim.is_none()) {
            return Ok(claim);
        }
        self.keep_after_drop();
        Err(claim_gone_error(view, &self.name, self.lease))
    }

    /// Fails if a waiter has lost the right to its claim.
    fn check_waiter_permission(&self) -> Result<(), Failure> {
        if self.is_waiting { self.service.claim().check_key_permission(&self.context, &self.key) } else { Ok(()) }
    }

    pub(super) fn context_with_timeout(&self, timeout: Duration) -> Context {
        self.context.for_follow_up(timeout)
    }

    /// Waits until the claim is held in this member's local state, which may be stale.
    pub(super) async fn wait_until_held_locally(&self) -> Result<(), Failure> {
        let hub = &self.service.core.watch_hub()?;
        let mut own = hub.register_key_wait(self.key.clone())?;
        let mut before: Option<Blockers> = None;
        loop {
            let view = self.service.core.view();
            match self.service.claim().read_claim_status(
                &view,
                &self.context.caller,
                &self.name,
                &self.key,
                self.token,
            )? {
                ClaimStatus::Held => return Ok(()),
                ClaimStatus::Gone => return Err(claim_gone_error(&view, &self.name, self.lease)),
                ClaimStatus::BlockedBy(keys) => {
                    if before.as_ref().is_none_or(|before| before.keys != keys) {
                        before = Some(Blockers::register(hub, &self.name, keys)?);
                        continue;
                    }
                }
            }
            drop(view);
            let running = tokio::select! {
                running = own.changed() => running,
                running = wait_for_blocker_change(&mut before) => running,
            };
            if !running {
                return Err(Failure::not_proposed(Why::ShuttingDown));
            }
        }
    }

    /// Renews the claim's own lease until a renewal is rejected. Never returns if the caller supplied the lease.
    async fn renew_until_rejected(&self) -> Failure {
        let Some(ttl_ms) = self.own_ttl_ms else { return std::future::pending().await };
        let (period, again) = (Duration::from_millis(ttl_ms / 3), Duration::from_millis(ttl_ms / 10));
        let mut pause = period;
        loop {
            tokio::time::sleep(pause).await;
            pause = match self.service.lease().keep_alive(&self.context_with_timeout(period), self.lease).await {
                Ok(_) => period,
                Err(refused @ Failure::Rejected(_)) => return refused,
                Err(_) => again,
            };
        }
    }

    /// Runs `wait` while the claim's own lease is kept alive.
    pub(super) async fn run_with_keep_alive<T>(
        &self,
        wait: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        tokio::select! {
            done = wait => done,
            lost = self.renew_until_rejected() => Err(lost),
            () = self.service.stopping().cancelled() => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    }

    /// Waits until a linearizable view confirms that the claim is held and its lease is alive. The answer is built from
    /// that view.
    pub(super) async fn wait_until_confirmed_held(&self) -> Result<Confirmed, Failure> {
        loop {
            self.wait_until_held_locally().await?;
            match self.confirm_held().await {
                Ok(Some(confirmed)) => return Ok(confirmed),
                Ok(None) => {}
                // Having no leader loses nothing yet, so retry. The caller has set its own timeout.
                Err(Failure::Unavailable { .. }) if !self.service.stopping().is_cancelled() => {
                    tokio::time::sleep(CONFIRM_RETRY_DELAY).await;
                }
                Err(failure) => return Err(failure),
            }
        }
    }

    async fn confirm_held(&self) -> Result<Option<Confirmed>, Failure> {
        let began_at = self.service.core.parts().clock.monotonic();
        let context = self.context_with_timeout(WITHDRAWAL_TIMEOUT);
        match self.own_ttl_ms {
            _ if PlantedBug::ClaimNotConfirmed.is_active() => {}
            // A renewal also acts as a barrier once this member has caught up with it, and gives the holder its full
            // TTL.
            Some(_) => {
                let kept = self.service.lease().keep_alive(&context, self.lease).await?;
                self.service.core.wait_for_revision(kept.header.revision, WITHDRAWAL_TIMEOUT).await?;
            }
            None => self.service.core.read_barrier(&context).await?,
        }
        let view = self.service.core.view();
        if view.lease(self.lease).is_none() {
            return Err(Rejection::LeaseNotFound(self.lease).into());
        }
        self.check_waiter_permission()?;
        let (header, claim) = self.require_in_view(&view)?;
        Ok(claim.held.then_some(Confirmed { header, claim, began_at }))
    }

    /// Renews the lease, and then reads the claim. The order matters: the id of a lease can be granted again, so only a
    /// claim that still exists after the renewal is known to be the one that was renewed.
    pub(super) async fn renew_and_read(&self, timeout: Duration) -> Result<(Header, Claim), Failure> {
        let renewed = self.service.lease().keep_alive(&self.context_with_timeout(timeout), self.lease).await?;
        // A renewal also acts as a barrier once this member has caught up with it.
        self.service.core.wait_for_own_write(renewed.header.revision, timeout).await?;
        self.read_current()
    }

    /// Reads the claim from this member's current state.
    pub(super) fn read_current(&self) -> Result<(Header, Claim), Failure> {
        self.require_in_view(&self.service.core.view())
    }

    /// Reads the claim from local state and reports it as waiting, since holding it has not been confirmed.
    pub(super) fn read_as_waiting(&self) -> Result<(Header, Claim), Failure> {
        self.read_current().map(|(header, claim)| (header, Claim { held: false, ..claim }))
    }

    fn find_in_view(&self, view: &View) -> Result<Option<Claim>, Failure> {
        let claim =
            self.service.claim().read_claim(view, &self.context.caller, &self.name, &self.key, view.revision())?;
        Ok(claim.filter(|claim| claim.token == self.token))
    }

    fn require_in_view(&self, view: &View) -> Result<(Header, Claim), Failure> {
        let claim = self.find_in_view(view)?.ok_or_else(|| claim_gone_error(view, &self.name, self.lease))?;
        Ok((self.service.core.header_at(view.revision()), claim))
    }

    /// Leaves the queue now, if this call created the claim. Returns false if the claim of a repeatable request stays
    /// because it has just become a holder: a repetition may have reported that already.
    pub(super) async fn leave_queue(&self) -> Result<bool, Failure> {
        if !self.withdraw_on_drop {
            return Ok(true);
        }
        let txn = match self.is_repeatable {
            true => txns::delete_unless_held(&self.key, Fence { of: self.name.clone(), token: self.token }),
            false => txns::delete_claims(&[(self.key.clone(), self.token)]),
        };
        let answer = self.service.claim().run_txn(&self.context_with_timeout(WITHDRAWAL_TIMEOUT), txn, None).await?;
        Ok(!(self.is_repeatable && answer.body))
    }

    /// Withdraws a waiter's claim now if the member is shutting down. Raft stops once the last response is sent, which
    /// is too early for the task that `drop` starts.
    pub(super) async fn withdraw_if_stopping(&mut self) {
        if self.withdraw_on_drop && !self.is_repeatable && self.service.stopping().is_cancelled() {
            let context = self.context_with_timeout(SHUTDOWN_WITHDRAWAL_TIMEOUT);
            self.service.claim().withdraw(context, &self.key, self.token, self.is_waiting).await;
            self.keep_after_drop();
        }
    }

    /// Returns the holder and the number of other waiters.
    pub(super) fn read_holder_and_other_waiters(&self) -> Result<QueueHead, Failure> {
        let view = self.service.core.view();
        let QueueHead { holder, waiting } = self.service.claim().read_head(&view, &self.context.caller, &self.name)?;
        let is_waiting = self.find_in_view(&view)?.is_some_and(|claim| !claim.held);
        Ok(QueueHead { holder, waiting: waiting - u64::from(is_waiting) })
    }
}

/// The claims that block a waiter, and the wait for one of them to be deleted.
struct Blockers {
    keys: Vec<Bytes>,
    wait: BlockerWait,
}

enum BlockerWait {
    /// Waits on a single key, so that a waiter far back is not woken by every release.
    SingleKey(KeyWait),
    ManyKeys(Box<Watcher>),
}

impl Blockers {
    fn register(hub: &Hub, of: &ClaimName, keys: Vec<Bytes>) -> Result<Self, Failure> {
        let wait = match &keys[..] {
            [key] => BlockerWait::SingleKey(hub.register_key_wait(key.clone())?),
            keys => {
                // If one watch cannot follow that many keys, watch every deletion in the queue.
                let some = !keys.is_empty() && keys.len() <= limits::WATCH_TARGETS_MAX;
                let targets =
                    if some { keys.iter().cloned().map(KeyRange::key).collect() } else { vec![of.claims_range()] };
                let kinds = Kinds { puts: false, deletes: true };
                BlockerWait::ManyKeys(Box::new(hub.watch(WatchSpec { targets, after: None, kinds })?))
            }
        };
        Ok(Self { keys, wait })
    }
}

/// Waits for a blocking claim to change. Returns false if the member is shutting down.
async fn wait_for_blocker_change(before: &mut Option<Blockers>) -> bool {
    match before.as_mut().map(|before| &mut before.wait) {
        None => std::future::pending().await,
        Some(BlockerWait::SingleKey(wait)) => wait.changed().await,
        Some(BlockerWait::ManyKeys(watcher)) => watcher.wait_for_change().await.is_ok(),
    }
}

impl Claims<'_> {
    pub(crate) fn check_key_permission(self, context: &Context, key: &Bytes) -> Result<(), Failure> {
        self.service.auth().authorize(&context.caller, &txns::delete_claims(&[(key.clone(), 0)]))
    }

    /// Deletes the claim of a disconnected client, if the key still has that token. If the client has lost its
    /// permission, the member deletes a waiting claim itself. A held one stays until its lease expires, since its
    /// holder may still be working.
    pub(crate) async fn withdraw(self, mut context: Context, key: &Bytes, token: Revision, is_waiting: bool) {
        let mut pause = Duration::from_millis(50);
        for _ in 0..WITHDRAWAL_ATTEMPTS {
            if self.service.has_moved() {
                return;
            }
            match self.service.kv().run_txn(&context, txns::delete_claims(&[(key.clone(), token)]), None).await {
                Err(failure) if is_waiting && failure.is_access_denied() => context.caller = Caller::System,
                Ok(_) | Err(Failure::Rejected(_)) => return,
                Err(_) if self.service.stopping().is_cancelled() => return,
                Err(failure) => tracing::debug!(%failure, "failed to withdraw a claim"),
            }
            tokio::time::sleep(pause).await;
            pause *= 3;
        }
    }
}
