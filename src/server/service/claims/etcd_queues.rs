//! Queues of leased keys under any name, as etcd's lock and election services create them. Keys are `<name>/<lease in
//! hex>`, ordered by create revision, and the first is the holder.
//!
//! Claims are such queues too, so locking `_tenure/locks/deploy` here and acquiring the lock `deploy` through `claims`
//! exclude each other. Invariants: a client is told that it is first only if it was when its own write was applied, or
//! if a later linearizable read confirmed both entry and lease; an entry that a call created is removed if the call is
//! abandoned.

use super::txns::build_put;
use super::{SavedClaim, txns};
use crate::{Answer, Context, Header, LeaseGrant, Queues, Service, mark_outcome_unknown};
use bytes::Bytes;
use std::time::Duration;
use tenure_machine::{QueueOrder, View};
use tenure_model::claim::check_etcd_name;
use tenure_model::log::{Op, OpReply, Reply, Txn};
use tenure_model::{
    ClaimKind, ClaimName, Compare, CompareOp, CompareTarget, Failure, KeyRange, KeyValue, LeaseChoice, LeaseId, Need,
    RangeOp, Rejection, Revision, Why,
};
use tenure_watch::{Kinds, WatchSpec, Watcher};

/// The timeout for withdrawing the entry of an abandoned call. After that, it expires with its lease.
const WITHDRAWAL_TIMEOUT: Duration = Duration::from_secs(5);
/// A lease is renewed this often while its entry waits, or more often if its TTL is short.
const RENEW_INTERVAL_MAX: Duration = Duration::from_secs(20);

#[derive(Debug, Clone)]
pub struct QueueRequest {
    pub name: Bytes,
    /// The lease to attach the entry to. `None` grants a new one.
    pub lease: Option<LeaseId>,
    /// The TTL of a newly granted lease.
    pub ttl_ms: u64,
    /// The entry's value, which also overwrites that of an existing entry. `None` creates an empty entry and leaves an
    /// existing one unchanged.
    pub value: Option<Bytes>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueEntry {
    pub key: Bytes,
    /// The revision that the entry was created at.
    pub token: Revision,
    pub lease: LeaseId,
}

/// Observes the first entry of a queue.
#[derive(Debug)]
pub struct QueueObserver {
    service: Service,
    context: Context,
    range: KeyRange,
    watcher: Watcher,
    last_reported: Option<(Bytes, Revision)>,
}

struct Enqueued {
    entry: QueueEntry,
    guard: WithdrawGuard,
    /// The revision at which the transaction was answered.
    revision: Revision,
}

/// A guard that withdraws the entry unless the call succeeds.
struct WithdrawGuard {
    service: Service,
    context: Context,
    entry: Option<QueueEntry>,
}

impl Drop for WithdrawGuard {
    fn drop(&mut self) {
        let Some(entry) = self.entry.take() else { return };
        let (service, context) = (self.service.clone(), self.context.clone());
        self.service.core.parts().tasks.spawn("leave a queue", async move {
            service.claim().withdraw(context, &entry.key, entry.token, true).await;
        });
    }
}

/// Returns the range of keys under `<name>/`.
fn queue_key_range(name: &Bytes) -> KeyRange {
    let mut start = name.to_vec();
    start.push(b'/');
    KeyRange::prefix(start)
}

fn entry_key(name: &Bytes, lease: LeaseId) -> Bytes {
    [&queue_key_range(name).start[..], format!("{lease:x}").as_bytes()].concat().into()
}

fn compare_create_revision(key: &Bytes, revision: Revision) -> Compare {
    Compare { range: KeyRange::key(key.clone()), op: CompareOp::Equal, target: CompareTarget::CreateRevision(revision) }
}

impl Queues<'_> {
    /// Queues an entry unless the lease has one, and returns once it is first. It waits indefinitely: dropping the call
    /// leaves the queue.
    ///
    /// # Errors
    /// Those of a write, and `LeaseNotFound` or `KeyNotFound` if the entry was deleted while it waited.
    pub async fn enter(self, context: &Context, request: QueueRequest) -> Result<Answer<QueueEntry>, Failure> {
        self.enter_or_resume(context, request, &mut None).await
    }

    /// Like `enter`, but continues with the entry in `known`, or else records the new entry there.
    pub async fn enter_or_resume(
        self,
        context: &Context,
        request: QueueRequest,
        known: &mut Option<SavedClaim>,
    ) -> Result<Answer<QueueEntry>, Failure> {
        let range = queue_key_range(&request.name);
        let (service, own) = (self.service.clone(), context.clone());
        let Enqueued { entry, mut guard, revision } = match *known {
            Some(known) => self.resume(context, &request.name, known).await.map_err(mark_outcome_unknown)?,
            // Use a separate task, which can withdraw the entry if the call is dropped meanwhile.
            None => {
                self.service.claim().run_detached(async move { service.queue().enqueue(&own, request).await }).await?
            }
        };
        let withdraw_on_drop = guard.entry.is_some();
        *known = Some(SavedClaim { token: entry.token, lease: entry.lease, withdraw_on_drop, ..SavedClaim::default() });
        let header = tokio::select! {
            turn = self.wait_for_turn(context, &range, &entry, revision) => turn.map_err(mark_outcome_unknown)?,
            failure = self.keep_alive_until_rejected(context, entry.lease) => return Err(failure),
        };
        self.service.claim().check_key_permission(context, &entry.key)?;
        guard.entry = None;
        Ok(Answer::new(header, entry))
    }

    async fn resume(self, context: &Context, name: &Bytes, known: SavedClaim) -> Result<Enqueued, Failure> {
        let entry = QueueEntry { key: entry_key(name, known.lease), token: known.token, lease: known.lease };
        let guard = WithdrawGuard {
            service: self.service.clone(),
            context: context.for_follow_up(WITHDRAWAL_TIMEOUT),
            entry: known.withdraw_on_drop.then(|| entry.clone()),
        };
        self.core.read_barrier(context).await?;
        Ok(Enqueued { entry, guard, revision: self.core.view().revision() })
    }

    /// Call it before `txn` adds an entry to the queue `name`. It refuses a misspelled name of a claim, and keeps a claim
    /// from being granted right after a restore.
    pub async fn prepare_to_join(self, context: &Context, name: &[u8], txn: &Txn) -> Result<(), Failure> {
        check_etcd_name(name)?;
        match ClaimKind::ALL.into_iter().find_map(|kind| ClaimName::parse_key(kind, name)) {
            Some((name, _)) => self.service.claim().block_name_after_restore(context, &name, txn).await,
            None => Ok(()),
        }
    }

    async fn enqueue(self, context: &Context, request: QueueRequest) -> Result<Enqueued, Failure> {
        check_etcd_name(&request.name)?;
        let lease = match request.lease {
            Some(lease) => lease,
            None => {
                let grant = LeaseGrant { ttl_ms: request.ttl_ms, ..LeaseGrant::default() };
                self.service.lease().grant(context, grant, None).await?.body.id
            }
        };
        let key = entry_key(&request.name, lease);
        let value = request.value.clone().unwrap_or_default();
        let txn = Txn {
            compares: vec![compare_create_revision(&key, 0)],
            success: vec![build_put(&key, value.clone(), LeaseChoice::Attach(lease))],
            failure: vec![Op::Range(RangeOp::at_latest_revision(KeyRange::key(key.clone())))],
            reply_limit: None,
        };
        self.prepare_to_join(context, &request.name, &txn).await?;
        let Reply::Txn(reply) = self.service.kv().run_txn(context, txn, None).await?.body else {
            return Err(unexpected_reply_error());
        };
        let withdrawal = context.for_follow_up(WITHDRAWAL_TIMEOUT);
        let mut guard = WithdrawGuard { service: self.service.clone(), context: withdrawal, entry: None };
        if reply.succeeded {
            let entry = QueueEntry { key, token: reply.revision, lease };
            guard.entry = Some(entry.clone());
            self.core.wait_for_own_write(reply.revision, context.timeout).await.map_err(mark_outcome_unknown)?;
            return Ok(Enqueued { entry, guard, revision: reply.revision });
        }
        self.core.wait_for_own_write(reply.revision, context.timeout).await?;
        // Another call queued the entry and owns it, so this one does not withdraw it.
        let Some(OpReply::Range(found)) = reply.results.first() else { return Err(unexpected_reply_error()) };
        let kv = found.kvs.first().ok_or_else(unexpected_reply_error)?;
        let entry = QueueEntry { key, token: kv.create_revision, lease };
        let rewrites = request.value.is_some() && (kv.is_masked() || kv.value != value);
        if rewrites && !self.set_value(context, &entry, value).await?.body {
            return Err(entry_gone_error(&entry));
        }
        Ok(Enqueued { entry, guard, revision: reply.revision })
    }

    /// Waits until the entry is first. `at` is the revision of an answer about the entry, which this member has
    /// applied.
    async fn wait_for_turn(
        self,
        context: &Context,
        range: &KeyRange,
        entry: &QueueEntry,
        at: Revision,
    ) -> Result<Header, Failure> {
        let hub = &self.core.watch_hub()?;
        // A stopping member refuses new waits, so register them only if the entry is not first.
        let (mut own, mut before) = (None, None);
        let predecessor = |view: &View, revision| {
            self.service.claim().with_queue_order(view, &context.caller, range, revision, |order| {
                let ahead = order.entries().partition_point(|other| other.token < entry.token);
                order.entries().range(..ahead).next_back().cloned()
            })
        };
        // The answer is as good as a barrier for the state at its revision. Deletions that this member applied since
        // then are unconfirmed, and may be as stale as the answer.
        let mut confirmed = {
            let view = self.core.view();
            view.compacted_revision() <= at && predecessor(&view, at)?.is_none()
        };
        loop {
            let view = self.core.view();
            let own_key = RangeOp { keys_only: true, ..RangeOp::at_latest_revision(KeyRange::key(entry.key.clone())) };
            let there = self.service.kv().read_for_caller(&view, context, &own_key)?.kvs.pop();
            if there.is_none_or(|kv| kv.create_revision != entry.token) {
                return Err(entry_gone_error(entry));
            }
            let Some(earlier) = predecessor(&view, view.revision())? else {
                if !confirmed {
                    drop(view);
                    self.core.read_barrier(context).await?;
                    confirmed = true;
                    continue;
                }
                return match view.lease(entry.lease) {
                    Some(_) => Ok(self.core.header_at(view.revision())),
                    None => Err(Rejection::LeaseNotFound(entry.lease).into()),
                };
            };
            drop(view);
            let (own, waited) = match (&mut own, &mut before) {
                (Some(own), Some((key, waited))) if *key == earlier.key => (own, waited),
                // Register first and then read again, so that no change is missed.
                _ => {
                    if own.is_none() {
                        own = Some(hub.register_key_wait(entry.key.clone())?);
                    }
                    before = Some((earlier.key.clone(), hub.register_key_wait(earlier.key)?));
                    continue;
                }
            };
            let running = tokio::select! {
                running = waited.changed() => running,
                running = own.changed() => running,
            };
            if !running {
                return Err(Failure::not_proposed(Why::ShuttingDown));
            }
            confirmed = false;
        }
    }

    async fn keep_alive_until_rejected(self, context: &Context, lease: LeaseId) -> Failure {
        loop {
            let ttl = Duration::from_millis(self.service.lease().ttl_ms(lease).unwrap_or_default());
            tokio::time::sleep((ttl / 3).min(RENEW_INTERVAL_MAX)).await;
            // Other failures mean that there is no leader, and the lease does not expire meanwhile.
            if let Err(refused @ Failure::Rejected(_)) = self.service.lease().keep_alive(context, lease).await {
                return refused;
            }
        }
    }

    /// Writes a new value into an entry. Returns false if the entry is gone.
    pub async fn set_value(self, context: &Context, entry: &QueueEntry, value: Bytes) -> Result<Answer<bool>, Failure> {
        let lease = if entry.lease == 0 { LeaseChoice::Keep } else { LeaseChoice::Attach(entry.lease) };
        let success = vec![build_put(&entry.key, value, lease)];
        self.run_txn(
            context,
            Txn {
                compares: vec![compare_create_revision(&entry.key, entry.token)],
                success,
                failure: Vec::new(),
                reply_limit: None,
            },
        )
        .await
    }

    /// Deletes an entry if its key still has that token.
    pub async fn leave(self, context: &Context, entry: &QueueEntry) -> Result<Answer<bool>, Failure> {
        self.run_txn(context, txns::delete_claims(&[(entry.key.clone(), entry.token)])).await
    }

    async fn run_txn(self, context: &Context, txn: Txn) -> Result<Answer<bool>, Failure> {
        let Answer { header, body, replayed } = self.service.kv().run_txn(context, txn, None).await?;
        let Reply::Txn(reply) = body else { return Err(unexpected_reply_error()) };
        Ok(Answer { header, body: reply.succeeded, replayed })
    }

    pub async fn get_first(self, context: &Context, name: Bytes) -> Result<Answer<Option<KeyValue>>, Failure> {
        check_etcd_name(&name)?;
        self.core.read_barrier(context).await?;
        let (view, range) = (self.core.view(), queue_key_range(&name));
        context.audit_read(&range);
        let first = self.read_first(&view, context, &range, None)?;
        Ok(Answer::new(self.core.header_at(view.revision()), first))
    }

    /// Returns the first entry, unless its key and mod revision are the `known` ones.
    fn read_first(
        self,
        view: &View,
        context: &Context,
        range: &KeyRange,
        known: Option<&(Bytes, Revision)>,
    ) -> Result<Option<KeyValue>, Failure> {
        let front = |order: &QueueOrder| order.entries().front().map(|first| first.key.clone());
        let first = self.service.claim().with_queue_order(view, &context.caller, range, view.revision(), front)?;
        let is_known =
            |key: &Bytes| known.is_some_and(|(was, at)| was == key && view.find_last_change(key) == Some(*at));
        let Some(key) = first.filter(|key| !is_known(key)) else { return Ok(None) };
        let op = RangeOp::at_latest_revision(KeyRange::key(key));
        Ok(self.service.kv().read_for_caller(view, context, &op)?.kvs.pop())
    }

    /// Follows the first entry. One that came and went between two reads may be skipped, but the last state never is.
    pub fn observe(self, context: &Context, name: Bytes) -> Result<QueueObserver, Failure> {
        check_etcd_name(&name)?;
        let range = queue_key_range(&name);
        context.audit_read(&range);
        self.core.view().require_access(&context.caller, &Need::ReadMasked(range.clone()))?;
        let spec = WatchSpec { targets: vec![range.clone()], after: None, kinds: Kinds::ALL };
        let watcher = self.core.watch_hub()?.watch(spec)?;
        Ok(QueueObserver {
            service: self.service.clone(),
            context: context.clone(),
            range,
            watcher,
            last_reported: None,
        })
    }
}

impl QueueObserver {
    /// Returns the first entry if it has not been returned yet. Otherwise waits for another entry to be first, or for
    /// the value to change.
    ///
    /// # Errors
    /// This member is shutting down, or the read fails.
    pub async fn next(&mut self) -> Result<(Header, KeyValue), Failure> {
        if self.last_reported.is_none() {
            self.service.core.ensure_rights_are_usable(&self.context).await?;
        }
        loop {
            let view = self.service.core.view();
            let first =
                self.service.queue().read_first(&view, &self.context, &self.range, self.last_reported.as_ref())?;
            let revision = view.revision();
            drop(view);
            if let Some(kv) = first {
                self.last_reported = Some((kv.key.clone(), kv.mod_revision));
                return Ok((self.service.core.header_at(revision), kv));
            }
            self.watcher.wait_for_change().await?;
        }
    }
}

fn entry_gone_error(entry: &QueueEntry) -> Failure {
    Rejection::KeyNotFound { key: entry.key.clone() }.into()
}

fn unexpected_reply_error() -> Failure {
    Failure::Fault("a queue's transaction was answered with something else".to_owned())
}
