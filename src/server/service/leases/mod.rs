//! Client operations on leases and key TTLs.
//!
//! Invariants: a renewal is answered only if leadership was confirmed by a round that began after the request arrived,
//! the lease exists in the state that round reaches, and that confirmation is younger than the lease's TTL, so that the
//! answer is true when it is given; only the leader knows a lease's remaining time.

pub mod lessor;
mod renew_on_put;
pub(super) mod renewals;

use super::questions::{Question, Renewed};
use super::{Answer, Context, Header, Leases, ReadOptions};
use bytes::Bytes;
use lessor::{LessorReply, Renewal};
use std::time::Duration;
use tenure_machine::{LeaseInfo, View};
use tenure_model::log::{Command, Reply};
use tenure_model::{
    Caller, Failure, Idempotency, KeyRange, LeaseId, LeaseLabel, Need, Outcome, RangeOp, Rejection, Why, limits,
};
use tenure_storage::mutant::PlantedBug;

/// How many leases a listing copies at a time. It is small because most pages are full long before the scan ends.
const LIST_CHUNK_LEASES: usize = 32;

#[derive(Debug, Clone, Default)]
pub struct LeaseGrant {
    /// The lease's id. `None` picks a random one.
    pub id: Option<LeaseId>,
    pub ttl_ms: u64,
    pub label: LeaseLabel,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaseState {
    pub id: LeaseId,
    pub ttl_ms: u64,
    pub remaining_ms: u64,
    /// The lease was created for one key, by a put with a TTL.
    pub implicit: bool,
    pub label: LeaseLabel,
    /// The attached keys, if requested: those that the caller may read, up to the limit.
    pub keys: Option<Vec<Bytes>>,
}

#[derive(Debug, Clone, Default)]
pub struct LeaseList {
    /// Lists only leases whose name has this prefix.
    pub name_prefix: String,
    /// Also lists leases that were created by puts with a TTL.
    pub implicit: bool,
    /// The lowest id to list.
    pub from: LeaseId,
    pub limit: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeasePage {
    pub items: Vec<LeaseState>,
    /// The ids of the listed leases that the caller may not renew or revoke.
    pub read_only: Vec<LeaseId>,
    /// The id at which the next page begins. A page may be shorter than its limit and still have a next one.
    pub next: Option<LeaseId>,
}

/// A key's lease and TTL. `lease` is 0 if it has none.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct KeyTtl {
    pub lease: LeaseId,
    pub ttl_ms: u64,
    pub remaining_ms: u64,
}

fn unexpected_reply_error<T>(reply: &Reply) -> Result<T, Failure> {
    Err(Failure::Fault(format!("a command about leases was answered with {reply:?}")))
}

impl Leases<'_> {
    /// Draws a random lease id. Apply refuses it in the unlikely case that it is taken.
    #[must_use]
    pub fn new_id(self) -> LeaseId {
        self.core.parts().entropy.positive_id()
    }

    pub async fn grant(
        self,
        context: &Context,
        grant: LeaseGrant,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<LeaseState>, Failure> {
        let LeaseGrant { id, ttl_ms, label } = grant;
        let id = id.unwrap_or_else(|| self.new_id());
        let command = if label == LeaseLabel::default() {
            Command::LeaseGrant { id, ttl_ms }
        } else {
            Command::LeaseGrantLabelled { id, ttl_ms, label: label.clone() }
        };
        self.service.disk().ensure_cluster_has_space()?;
        let Answer { header, body, replayed } = self.core.propose(context, command, idempotency).await?;
        // A replay answers with the id of the first request.
        let Reply::LeaseGranted { id, ttl_ms, .. } = body else { return unexpected_reply_error(&body) };
        let body = LeaseState { id, ttl_ms, remaining_ms: ttl_ms, implicit: false, label, keys: None };
        Ok(Answer { header, body, replayed })
    }

    /// Ends a lease and deletes its keys. Returns how many keys it deleted.
    pub async fn revoke(
        self,
        context: &Context,
        id: LeaseId,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<u64>, Failure> {
        let command = Command::LeaseRevoke { id, reason: tenure_model::DeleteReason::LeaseRevoked };
        let Answer { header, body, replayed } = self.core.propose(context, command, idempotency).await?;
        match body {
            Reply::LeaseRevoked { deleted, .. } => Ok(Answer { header, body: deleted, replayed }),
            other => unexpected_reply_error(&other),
        }
    }

    /// Restarts a lease's TTL at some moment after the call, and returns the TTL.
    ///
    /// # Errors
    /// `LeaseNotFound` if the lease has ended. Its keys are gone too.
    pub async fn keep_alive(self, context: &Context, id: LeaseId) -> Result<Answer<u64>, Failure> {
        tokio::select! {
            biased;
            renewed = self.route_renewal(context, id) => renewed,
            never = self.service.delays().record_while_waiting() => match never {},
        }
    }

    async fn route_renewal(self, context: &Context, id: LeaseId) -> Result<Answer<u64>, Failure> {
        if self.core.parts().consensus.leader().watch_term().borrow().is_none() {
            return self.state.forward_to_leader(self.service, context, id).await;
        }
        match self.keep_alive_as_leader(context, id).await {
            // This member has lost leadership meanwhile.
            Err(Failure::Unavailable { why: Why::NoLeader, outcome: Outcome::NotProposed }) => {
                self.state.forward_to_leader(self.service, context, id).await
            }
            settled => settled,
        }
    }

    pub(super) async fn keep_alive_as_leader(self, context: &Context, id: LeaseId) -> Result<Answer<u64>, Failure> {
        let clock = &self.core.parts().clock;
        let until = clock.monotonic().saturating_add(context.timeout);
        // Subscribe to the lessor only if we have to wait.
        let mut settled = None;
        loop {
            let begun = clock.monotonic();
            let context = Context { timeout: until.saturating_sub(begun), ..context.clone() };
            if context.timeout.is_zero() {
                return Err(Failure::not_proposed(Why::Timeout));
            }
            if let Some(settled) = &mut settled {
                tokio::sync::watch::Receiver::mark_unchanged(settled);
            }
            let renewal = self.try_renew_once(&context, id).await?;
            match renewal {
                RenewalAttempt::Renewed { ttl_ms, header } => {
                    let confirmed = clock.monotonic().saturating_sub(begun);
                    if is_confirmation_fresh(confirmed, ttl_ms) {
                        self.core.parts().metrics.lease_keepalives.inc();
                        return Ok(Answer::new(header, ttl_ms));
                    }
                }
                RenewalAttempt::RetryNow => {}
                RenewalAttempt::WaitAndRetry => match &mut settled {
                    Some(settled) => self.wait_for_lessor_change(settled, context.timeout).await?,
                    // The receiver reports later changes. The next attempt sees the earlier ones.
                    None => settled = Some(self.core.parts().lessor.subscribe_to_changes()),
                },
            }
        }
    }

    async fn wait_for_lessor_change(
        self,
        settled: &mut tokio::sync::watch::Receiver<u64>,
        within: Duration,
    ) -> Result<(), Failure> {
        tokio::select! {
            waited = tokio::time::timeout(within, settled.changed()) => match waited {
                Ok(Ok(())) => Ok(()),
                Ok(Err(_)) => Err(Failure::not_proposed(Why::ShuttingDown)),
                Err(_) => Err(Failure::not_proposed(Why::Timeout)),
            },
            () = self.core.shutdown_token().cancelled() => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    }

    /// Renews, as the leader, the leases that another member forwarded in one batch.
    pub(super) async fn keep_alive_batch(
        self,
        asked: &[(Caller, LeaseId)],
        timeout: Duration,
    ) -> Result<Renewed, Failure> {
        let parts = self.core.parts();
        let begun = parts.clock.monotonic();
        self.renew_unconfirmed_if_lagging(asked.iter().map(|(caller, id)| (caller, *id)));
        self.confirm_leadership(timeout).await?;
        if parts.consensus.reads().is_applying_long_command(self.core.namespace.id) {
            // Waiting would hold up the batches of other namespaces. These renewals are retried one by one.
            return Ok(Renewed::default());
        }
        let view = self.core.view();
        let renew = |(caller, id): &(Caller, LeaseId)| {
            let lease = view.lease(*id)?;
            view.require_access(caller, &Command::LeaseRenew { id: *id }).ok()?;
            let renewed = parts.lessor.renew(self.core.namespace.id, &lease);
            matches!(renewed, LessorReply::Known(Renewal::Renewed)).then_some(lease.ttl_ms)
        };
        let renewed: Vec<Option<u64>> = asked.iter().map(renew).collect();
        let confirmed = parts.clock.monotonic().saturating_sub(begun);
        let counts =
            renewed.into_iter().map(|ttl_ms| ttl_ms.filter(|ttl_ms| is_confirmation_fresh(confirmed, *ttl_ms)));
        let counts: Vec<Option<u64>> = counts.collect();
        let count = counts.iter().flatten().count();
        parts.metrics.lease_keepalives.inc_by(u64::try_from(count).unwrap_or(u64::MAX));
        Ok(Renewed { ttls_ms: counts, revision: view.revision() })
    }

    /// On a slow cluster, a holder may give up on each renewal before leadership is confirmed. It is alive all the same,
    /// and a later deadline is safe on any member. Only the answer needs the confirmation.
    fn renew_unconfirmed_if_lagging<'c>(self, asked: impl IntoIterator<Item = (&'c Caller, LeaseId)>) {
        let (lessor, namespace) = (&self.core.parts().lessor, self.core.namespace.id);
        if !lessor.has_lag(namespace) {
            return;
        }
        let view = self.core.view();
        let allowed = asked
            .into_iter()
            .filter(|(caller, id)| view.require_access(caller, &Command::LeaseRenew { id: *id }).is_ok());
        for lease in allowed.filter_map(|(_, id)| view.lease(id)) {
            lessor.renew(namespace, &lease);
        }
    }

    async fn confirm_leadership(self, timeout: Duration) -> Result<(), Failure> {
        if PlantedBug::KeepAliveWithoutQuorum.is_active() {
            return Ok(());
        }
        self.core.parts().consensus.reads().confirm_leadership(timeout).await
    }

    async fn try_renew_once(self, context: &Context, id: LeaseId) -> Result<RenewalAttempt, Failure> {
        self.renew_unconfirmed_if_lagging([(&context.caller, id)]);
        self.confirm_leadership(context.timeout).await?;
        let (reads, namespace) = (self.core.parts().consensus.reads(), self.core.namespace.id);
        if !self.core.is_open() {
            // The lease gets its whole TTL when the store opens, here or in another group.
            self.core.wait_until_open(context.timeout).await?;
            return self.core.ensure_exists().map(|()| RenewalAttempt::RetryNow);
        }
        let is_behind = reads.is_applying_long_command(namespace);
        let view = self.core.view();
        let Some(lease) = view.lease(id) else { return Err(Rejection::LeaseNotFound(id).into()) };
        view.require_access(&context.caller, &Command::LeaseRenew { id })?;
        match self.core.parts().lessor.renew(namespace, &lease) {
            // A long command is being applied and may revoke this lease, so the answer waits for it. Each attempt keeps
            // the lease alive.
            _ if is_behind => {
                let patience = Duration::from_millis(lease.ttl_ms / 3).min(context.timeout);
                Box::pin(reads.wait_for_namespace(namespace, patience)).await.ok();
                Ok(RenewalAttempt::RetryNow)
            }
            LessorReply::Known(Renewal::Renewed) => {
                Ok(RenewalAttempt::Renewed { ttl_ms: lease.ttl_ms, header: self.core.header_at(view.revision()) })
            }
            LessorReply::Known(Renewal::MustLog) => {
                let answer = self.core.propose(context, Command::LeaseRenew { id }, None).await?;
                let Reply::LeaseRenewed { ttl_ms, .. } = answer.body else {
                    return unexpected_reply_error(&answer.body);
                };
                Ok(RenewalAttempt::Renewed { ttl_ms, header: answer.header })
            }
            // The view has the lease and the lessor does not, so the lessor is about to hear of its grant or its end.
            LessorReply::Known(Renewal::Unknown) => {
                tokio::task::yield_now().await;
                Ok(RenewalAttempt::RetryNow)
            }
            LessorReply::Known(Renewal::Expiring) | LessorReply::Loading => Ok(RenewalAttempt::WaitAndRetry),
            // This member was just elected, and the lessor does not know yet.
            LessorReply::NotLeader if self.core.is_leader() => Ok(RenewalAttempt::WaitAndRetry),
            LessorReply::NotLeader => Err(Failure::not_proposed(Why::NoLeader)),
        }
    }

    /// Returns a lease with its remaining time, and at most `keys` of its keys.
    pub async fn describe(
        self,
        context: &Context,
        read: ReadOptions,
        id: LeaseId,
        keys: Option<usize>,
    ) -> Result<Answer<LeaseState>, Failure> {
        let (header, view) = self.core.read_view(context, read).await?;
        let Some(lease) = view.lease(id) else { return Err(Rejection::LeaseNotFound(id).into()) };
        let mut body = Self::build_lease_state(lease);
        if !view.can_see_lease(&context.caller, id) {
            // A caller that only knows the id may learn that the lease exists, and nothing else.
            body.label = LeaseLabel::default();
        }
        self.fill_remaining_times(context, [(id, &mut body.remaining_ms)]).await?;
        if let Some(limit) = keys {
            body.keys = Some(view.lease_keys(&context.caller, id, limit));
        }
        Ok(Answer::new(header, body))
    }

    /// Waits for `wait`, and returns true only if the lease has certainly not been renewed after the moment that
    /// `start` returns. The barrier, the short timeout and the lack of refusals show that the cluster could have served
    /// a renewal. During a lag, a renewal may be on its way. After an outage, every lease looks renewed.
    pub async fn stays_unrenewed(
        self,
        id: LeaseId,
        start: impl Future<Output = Option<Duration>>,
        wait: Duration,
    ) -> bool {
        let (clock, context) = (&self.core.parts().clock, Context::system(wait / 2));
        // A lease that is revoked and granted again with the same id has another generation.
        let find_generation = || self.core.view().lease(id).map(|lease| lease.generation);
        let count_refusals = || self.core.parts().metrics.admission_refused.get();
        let (generation, refusals, waited) = (find_generation(), count_refusals(), tokio::time::sleep(wait));
        let Some(start) = start.await else { return false };
        let (barrier, ()) = tokio::join!(self.core.read_barrier(&context), waited);
        let described = self.describe(&context, ReadOptions::default(), id, None).await;
        barrier.and(described).is_ok_and(|Answer { body: lease, .. }| {
            let since_renewal = Duration::from_millis(lease.ttl_ms.saturating_sub(lease.remaining_ms));
            since_renewal > clock.monotonic().saturating_sub(start)
                && find_generation() == generation
                && count_refusals() == refusals
                && !self.core.parts().lessor.has_lag(self.core.namespace.id)
        })
    }

    pub fn was_paused_within(self, time: Duration) -> bool {
        let parts = self.core.parts();
        let resumed_at = parts.consensus.leader().check_outages().resumed_at;
        resumed_at.is_some_and(|resumed_at| resumed_at + time > parts.clock.monotonic())
    }

    /// Lists the leases that the caller may see, ordered by id.
    pub async fn list(
        self,
        context: &Context,
        read: ReadOptions,
        list: LeaseList,
    ) -> Result<Answer<LeasePage>, Failure> {
        let (header, view) = self.core.read_view(context, read).await?;
        let scan = usize::try_from(limits::LIST_PAGE_MAX).unwrap_or(usize::MAX);
        let read_from = |from| view.leases(from, LIST_CHUNK_LEASES);
        let chunks = std::iter::successors(Some(read_from(list.from)), |chunk| {
            Some(read_from(chunk.last()?.id.checked_add(1)?))
        });
        let mut page = LeasePage::default();
        for (scanned, lease) in chunks.flatten().enumerate() {
            if scanned == scan || page.items.len() == list.limit {
                page.next = Some(lease.id);
                break;
            }
            if list.matches_filter(&lease) && view.can_see_lease(&context.caller, lease.id) {
                if view.require_access(&context.caller, &Need::Lease(lease.id)).is_err() {
                    page.read_only.push(lease.id);
                }
                page.items.push(Self::build_lease_state(lease));
            }
        }
        self.fill_remaining_times(context, page.items.iter_mut().map(|item| (item.id, &mut item.remaining_ms))).await?;
        Ok(Answer::new(header, page))
    }

    /// The remaining time starts as the whole TTL. `fill_remaining_times` corrects it.
    fn build_lease_state(lease: LeaseInfo) -> LeaseState {
        let LeaseInfo { id, ttl_ms, implicit, label, .. } = lease;
        let label = label.as_deref().cloned().unwrap_or_default();
        LeaseState { id, ttl_ms, remaining_ms: ttl_ms, implicit, label, keys: None }
    }

    /// Replaces each TTL with the lease's remaining time. A follower asks the leader for it.
    async fn fill_remaining_times(
        self,
        context: &Context,
        leases: impl IntoIterator<Item = (LeaseId, &mut u64)>,
    ) -> Result<(), Failure> {
        let mut unknown = Vec::new();
        for (id, left) in leases {
            match self.local_remaining_ms(id, *left) {
                Some(known) => *left = known,
                None => unknown.push((id, left)),
            }
        }
        if unknown.is_empty() {
            return Ok(());
        }
        let question = Question::Left(unknown.iter().map(|(id, _)| *id).collect());
        let told: Vec<Option<u64>> = question.ask_leader(self.core, context.timeout).await?;
        for ((_, left), told) in unknown.into_iter().zip(told) {
            *left = told.unwrap_or(0).min(*left);
        }
        Ok(())
    }

    /// Returns a lease's remaining time, which is the whole TTL right after an election. `None` on a follower.
    fn local_remaining_ms(self, id: LeaseId, ttl_ms: u64) -> Option<u64> {
        let (parts, namespace) = (self.core.parts(), self.core.namespace.id);
        let Some(lease) = self.core.view().lease(id) else { return self.core.is_leader().then_some(0) };
        match parts.lessor.remaining_ms(namespace, &lease, parts.consensus.leader().check_outages()) {
            // The time does not run while the namespace moves.
            LessorReply::Known(None) if self.core.view().is_closed() => Some(ttl_ms),
            LessorReply::Known(left_ms) => Some(left_ms.unwrap_or(0).min(ttl_ms)),
            LessorReply::Loading => Some(ttl_ms),
            LessorReply::NotLeader if self.core.is_leader() => Some(ttl_ms),
            LessorReply::NotLeader => None,
        }
    }

    /// Returns a lease's TTL in this member's state. Does not wait for a barrier.
    #[must_use]
    pub fn ttl_ms(self, id: LeaseId) -> Option<u64> {
        if id == 0 { None } else { self.core.view().lease(id).map(|lease| lease.ttl_ms) }
    }

    /// Whether the lease exists and a client granted it explicitly. Does not wait for a barrier.
    #[must_use]
    pub fn is_shared(self, id: LeaseId) -> bool {
        id != 0 && self.core.view().lease(id).is_some_and(|lease| !lease.implicit)
    }

    /// Returns a lease's remaining time, if this member knows it.
    #[must_use]
    pub fn remaining_ms(self, id: LeaseId) -> Option<u64> {
        let ttl_ms = self.ttl_ms(id)?;
        self.local_remaining_ms(id, ttl_ms)
    }

    pub async fn get_key_ttl(
        self,
        context: &Context,
        read: ReadOptions,
        key: Bytes,
    ) -> Result<Answer<KeyTtl>, Failure> {
        let (header, view) = self.core.read_view(context, read).await?;
        let range = RangeOp { keys_only: true, ..RangeOp::at_latest_revision(KeyRange::key(key.clone())) };
        context.audit_read(&range.range);
        let found = self.core.mask_view(&view, &context.caller).range(&range)?;
        let Some(kv) = found.kvs.first() else { return Err(Rejection::KeyNotFound { key }.into()) };
        let mut body = Self::read_key_ttl(&view, kv.lease);
        if body.ttl_ms > 0 {
            self.fill_remaining_times(context, [(body.lease, &mut body.remaining_ms)]).await?;
        }
        Ok(Answer::new(header, body))
    }

    fn read_key_ttl(view: &View, lease: LeaseId) -> KeyTtl {
        match view.lease(lease) {
            Some(LeaseInfo { id, ttl_ms, .. }) => KeyTtl { lease: id, ttl_ms, remaining_ms: ttl_ms },
            None => KeyTtl::default(),
        }
    }

    /// Sets or restarts the TTL of an existing key, without a new revision or an event.
    ///
    /// # Errors
    /// `SharedLease` if the key is attached to an explicitly granted lease.
    pub async fn set_key_ttl(
        self,
        context: &Context,
        key: Bytes,
        ttl_ms: u64,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<KeyTtl>, Failure> {
        let command = Command::TtlSet { key, id: self.new_id(), ttl_ms };
        self.service.disk().ensure_cluster_has_space()?;
        self.change_key_ttl(context, command, idempotency).await
    }

    /// Detaches a key from its lease, so that the key outlives it.
    pub async fn clear_key_ttl(
        self,
        context: &Context,
        key: Bytes,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<KeyTtl>, Failure> {
        self.change_key_ttl(context, Command::TtlClear { key }, idempotency).await
    }

    async fn change_key_ttl(
        self,
        context: &Context,
        command: Command,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<KeyTtl>, Failure> {
        let Answer { header, body, replayed } = self.core.propose(context, command, idempotency).await?;
        let Reply::Ttl { lease, ttl_ms, .. } = body else { return unexpected_reply_error(&body) };
        Ok(Answer { header, body: KeyTtl { lease, ttl_ms, remaining_ms: ttl_ms }, replayed })
    }
}

/// The outcome of one renewal attempt.
enum RenewalAttempt {
    Renewed {
        ttl_ms: u64,
        header: Header,
    },
    /// The lease is being expired, or the lessor is still taking over. Wait until that is settled.
    WaitAndRetry,
    RetryNow,
}

/// Whether a leadership confirmation that took this long is still fresh enough for the lease. After a stall, another
/// member may lead and may have expired it.
fn is_confirmation_fresh(confirmed: Duration, ttl_ms: u64) -> bool {
    confirmed < Duration::from_millis(ttl_ms) / 3
}

impl LeaseList {
    fn matches_filter(&self, lease: &LeaseInfo) -> bool {
        let name = lease.label.as_ref().and_then(|label| label.name.as_deref()).unwrap_or_default();
        (self.implicit || !lease.implicit) && name.starts_with(&self.name_prefix)
    }
}
