//! Reading queues of claims.

use super::{Claim, ClaimQueue};
use crate::core::Namespace;
use crate::{Answer, Claims, Context, ReadOptions};
use bytes::Bytes;
use std::collections::VecDeque;
use tenure_machine::{QueueOrder, QueuedKey, View};
use tenure_model::claim::{count_holders, count_holders_by_permits, is_valid_name, parse_permits};
use tenure_model::{
    Caller, ClaimKind, ClaimName, Delimiter, Failure, KeyRange, KeyValue, LeaseId, ListOp, RangeOp, RangeSort,
    Rejection, Revision,
};

#[derive(Debug, Clone)]
pub struct ClaimList {
    pub kind: ClaimKind,
    pub name_prefix: String,
    pub limit: u64,
    /// The position at which the previous page ended.
    pub resume: Option<Bytes>,
}

#[derive(Debug, Clone)]
pub struct ClaimPage {
    pub items: Vec<ClaimQueue>,
    pub next: Option<Bytes>,
}

pub(super) struct QueueHead {
    pub(super) holder: Option<Claim>,
    pub(super) waiting: u64,
}

/// Where a claim stands in its queue.
pub(super) enum ClaimStatus {
    Held,
    /// The claim is blocked until one of the claims at these keys is deleted. For a semaphore they are the nearest
    /// earlier claims that leave too few permits, so a release wakes only the waiters that it was blocking.
    BlockedBy(Vec<Bytes>),
    Gone,
}

impl Claims<'_> {
    pub async fn get_queue(
        self,
        context: &Context,
        read: ReadOptions,
        of: &ClaimName,
    ) -> Result<Answer<ClaimQueue>, Failure> {
        context.audit_read(&of.claims_range());
        self.core.read(context, read, |view| self.read_queue(view, &context.caller, of)).await
    }

    /// Lists queues by name. Locks and elections without claims are left out. A semaphore is listed while its limit is
    /// stored.
    pub async fn list_queues(
        self,
        context: &Context,
        read: ReadOptions,
        list: ClaimList,
    ) -> Result<Answer<ClaimPage>, Failure> {
        let (header, view) = self.core.read_view(context, read).await?;
        let root = list.kind.key_prefix();
        let range = KeyRange::prefix(ClaimName::new(list.kind, list.name_prefix).base_key());
        let listing = ListOp {
            resume: list.resume,
            keys_only: true,
            delimiter: Some(Delimiter { bytes: Bytes::from_static(b"/"), prefix_len: root.len() }),
            ..ListOp::at_latest_revision(range, list.limit)
        };
        let page = view.list(&context.caller, &listing)?;
        let keys: Vec<Bytes> = match list.kind {
            ClaimKind::Semaphore => page.items.into_iter().map(|kv| kv.key).collect(),
            ClaimKind::Lock | ClaimKind::Election => page.prefixes,
        };
        let names = keys.iter().filter_map(|key| ClaimName::parse_key(list.kind, key));
        let items = names.map(|(of, _)| self.read_queue(&view, &context.caller, &of)).collect::<Result<_, _>>()?;
        Ok(Answer::new(header, ClaimPage { items, next: page.next }))
    }

    pub(super) fn read_queue(self, view: &View, caller: &Caller, of: &ClaimName) -> Result<ClaimQueue, Failure> {
        let revision = view.revision();
        let sorted = view
            .range(caller, &RangeOp { sort: RangeSort::Create, ..RangeOp::at_latest_revision(of.claims_range()) })?
            .kvs;
        let limit = read_semaphore_limit(view, caller, of, revision)?;
        let holding = count_holders(of, limit.unwrap_or(0), &sorted);
        let claims = sorted.iter().enumerate().map(|(position, kv)| self.make_claim(view, of, kv, position, holding));
        Ok(ClaimQueue { of: of.clone(), limit, claims: claims.collect(), revision })
    }

    /// Reads one claim as of `revision`, with its lease's current remaining time.
    pub(super) fn read_claim(
        self,
        view: &View,
        caller: &Caller,
        of: &ClaimName,
        key: &Bytes,
        revision: Revision,
    ) -> Result<Option<Claim>, Failure> {
        let limit = read_semaphore_limit(view, caller, of, revision)?;
        let place = self.with_queue_order(view, caller, &of.claims_range(), revision, |order| {
            Some((order.position(key)?, count_queued_holders(of, limit, order.entries())))
        })?;
        let found = view.get(caller, key, revision)?.zip(place);
        Ok(found.map(|(kv, (position, holding))| self.make_claim(view, of, &kv, position, holding)))
    }

    /// Returns the first holder and the number of waiting claims.
    pub(super) fn read_head(self, view: &View, caller: &Caller, of: &ClaimName) -> Result<QueueHead, Failure> {
        let limit = read_semaphore_limit(view, caller, of, 0)?;
        self.with_queue_order(view, caller, &of.claims_range(), view.revision(), |order| {
            let holding = count_queued_holders(of, limit, order.entries());
            let first = order.entries().front().filter(|_| holding > 0);
            let first = first.map(|first| view.get(caller, &first.key, 0)).transpose()?.flatten();
            let holder = first.map(|kv| self.make_claim(view, of, &kv, 0, holding));
            Ok(QueueHead { holder, waiting: (order.entries().len() - holding) as u64 })
        })?
    }

    /// Returns the standing of the claim with this key and token.
    pub(super) fn read_claim_status(
        self,
        view: &View,
        caller: &Caller,
        of: &ClaimName,
        key: &Bytes,
        token: Revision,
    ) -> Result<ClaimStatus, Failure> {
        let limit = read_semaphore_limit(view, caller, of, 0)?;
        self.with_queue_order(view, caller, &of.claims_range(), view.revision(), |order| {
            let entries = order.entries();
            match order.position(key).filter(|at| entries[*at].token == token) {
                None => ClaimStatus::Gone,
                Some(at) if at < count_queued_holders(of, limit, entries) => ClaimStatus::Held,
                Some(at) if of.kind == ClaimKind::Semaphore => {
                    ClaimStatus::BlockedBy(find_blocking_claims(limit.unwrap_or(0), entries, at))
                }
                Some(at) => ClaimStatus::BlockedBy(vec![entries[at - 1].key.clone()]),
            }
        })
    }

    fn make_claim(self, view: &View, of: &ClaimName, kv: &KeyValue, position: usize, holding: usize) -> Claim {
        let lease = view.lease(kv.lease);
        let mut label = lease.as_ref().and_then(|lease| lease.label.as_deref().cloned()).unwrap_or_default();
        // etcd's API cannot label a lease, so its clients name the owner of a lock in the key's value.
        if of.kind == ClaimKind::Lock && label.name.is_none() {
            label.name = str::from_utf8(&kv.value).ok().filter(|owner| is_valid_name(owner)).map(str::to_owned);
        }
        Claim {
            of: of.clone(),
            key: kv.key.clone(),
            held: position < holding,
            position: u64::try_from(position).unwrap_or(u64::MAX),
            token: kv.create_revision,
            lease: kv.lease,
            label,
            value: kv.value.clone(),
            permits: if of.kind == ClaimKind::Semaphore { parse_permits(&kv.value) } else { 1 },
            ttl_ms: lease.map_or(0, |lease| lease.ttl_ms),
            remaining_ms: self.service.lease().remaining_ms(kv.lease),
        }
    }

    /// Calls `read` with the order of the keys under the prefix `range` at `revision`.
    pub(crate) fn with_queue_order<T>(
        self,
        view: &View,
        caller: &Caller,
        range: &KeyRange,
        revision: Revision,
        read: impl FnOnce(&QueueOrder) -> T,
    ) -> Result<T, Failure> {
        let Namespace { reader, share, .. } = &self.core.namespace;
        share.queue_orders.with_order(reader, view, caller, range, revision, read)
    }
}

/// Returns a semaphore's limit, if it is set.
pub(super) fn read_semaphore_limit(
    view: &View,
    caller: &Caller,
    of: &ClaimName,
    revision: Revision,
) -> Result<Option<u64>, Failure> {
    let limit = match of.kind {
        ClaimKind::Semaphore => view.get(caller, &of.base_key(), revision)?,
        ClaimKind::Lock | ClaimKind::Election => None,
    };
    Ok(limit.and_then(|kv| std::str::from_utf8(&kv.value).ok()?.parse().ok()))
}

fn count_queued_holders(of: &ClaimName, limit: Option<u64>, sorted: &VecDeque<QueuedKey>) -> usize {
    count_holders_by_permits(of, limit.unwrap_or(0), sorted.iter().map(|entry| entry.permits))
}

/// Returns the keys of the nearest earlier claims that together block the claim at `at`. Empty if it asks for more than
/// the limit: we refuse that before queueing, but another client may not.
fn find_blocking_claims(limit: u64, sorted: &VecDeque<QueuedKey>, at: usize) -> Vec<Bytes> {
    let mut used = sorted.get(at).map_or(1, |own| own.permits);
    let mut keys = Vec::new();
    for before in sorted.range(..at).rev() {
        if used > limit {
            break;
        }
        used = used.saturating_add(before.permits);
        keys.push(before.key.clone());
    }
    keys
}

/// Returns the error for a claim that no longer exists: either its lease or only the claim is gone.
pub(super) fn claim_gone_error(view: &View, of: &ClaimName, lease: LeaseId) -> Failure {
    match view.lease(lease) {
        None => Rejection::LeaseNotFound(lease).into(),
        Some(_) => Rejection::ClaimNotFound { of: of.clone(), lease }.into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn build_queued_claim(at: usize, permits: u64) -> QueuedKey {
        QueuedKey { token: 1, key: format!("{at}").into(), permits }
    }

    #[test]
    fn release_wakes_only_the_waiters_it_was_blocking() {
        let queue: VecDeque<QueuedKey> = (0..10).map(|at| build_queued_claim(at, 1)).collect();
        let woken = |released: &str| -> Vec<usize> {
            (3..10).filter(|at| find_blocking_claims(3, &queue, *at).iter().any(|key| key == released)).collect()
        };
        assert_eq!(woken("0"), [3]);
        assert_eq!(woken("2"), [3, 4, 5]);
    }

    proptest! {
        /// A waiter cannot become a holder while all its blocking claims exist, whatever else is released. Every waiter
        /// has at least one blocking claim.
        #[test]
        fn waiter_cannot_acquire_while_all_its_blockers_remain(
            wants in proptest::collection::vec(1..4_u64, 1..12), limit in 3..6_u64, gone in proptest::collection::vec(any::<bool>(), 12),
        ) {
            let of = ClaimName::new(ClaimKind::Semaphore, "s");
            let queue: VecDeque<QueuedKey> = wants.iter().enumerate().map(|(at, permits)| build_queued_claim(at, *permits)).collect();
            for at in count_queued_holders(&of, Some(limit), &queue)..queue.len() {
                let keys = find_blocking_claims(limit, &queue, at);
                prop_assert!(!keys.is_empty());
                let stays = |(other, kv): &(usize, &QueuedKey)| *other >= at || keys.contains(&kv.key) || !gone[*other];
                let left: VecDeque<QueuedKey> = queue.iter().enumerate().filter(stays).map(|(_, kv)| kv.clone()).collect();
                let now = left.iter().position(|kv| kv.key == queue[at].key).unwrap();
                prop_assert!(now >= count_queued_holders(&of, Some(limit), &left), "{at} of {wants:?} holds");
            }
        }
    }
}
