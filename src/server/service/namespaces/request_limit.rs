//! A namespace's limit of requests per second on this member.
//!
//! Invariant: only requests that pass the checks of credentials and rights use up the namespace's budget. Each sender also
//! has a budget of the same size for all its requests, which bounds the refused ones. Each kind of request
//! that leases depend on has budgets of its own, so that no other kind can crowd it out, and senders share those fairly. It must not know any protocol.

use super::member_usage::NamespaceShare;
use super::request_budget::{Claim, Exhausted, SECOND_MS, Sender};
use crate::{NamespaceTable, Priority};
use std::sync::Arc;
use tenure_model::{NamespaceId, Rejection, to_millis};

/// How long a namespace counts as being at its limit after a refusal.
const REFUSAL_MEMORY_MS: u64 = 60_000;
/// How far the separate budgets exceed the limit of a namespace that has any leases.
const RESERVE_MIN: u64 = 100;
/// The holder of a lease with the shortest TTL renews it this often each second.
const RENEWALS_PER_LEASE: u64 = 3;

/// Returns the budget that a request of this priority uses, and how far that exceeds the namespace's limit.
fn choose_budget(priority: Priority, leases: u64) -> (Priority, u64) {
    match priority {
        Priority::Bulk | Priority::Ordinary | Priority::Upkeep => (Priority::Bulk, 0),
        _ if leases == 0 => (priority, 0),
        Priority::Essential => (priority, RESERVE_MIN),
        // After a failover, every holder may log in again.
        Priority::Login => (priority, RESERVE_MIN + leases),
        Priority::Write | Priority::Renewal => (priority, RESERVE_MIN + RENEWALS_PER_LEASE * leases),
    }
}

/// A request that has used a part of its namespace's budget, if that has one.
#[derive(Debug, Default)]
pub struct CountedRequest(Option<(Arc<NamespaceShare>, Priority)>);

impl CountedRequest {
    /// Gives that part back. Call it if the request turns out to lack a right.
    pub fn refund(self) {
        self.0.inspect(|(share, budget)| share.requests.lock().entry(*budget).or_default().refund());
    }

    /// Whether the request was counted as a renewal. One of a missing lease is its sender's doing, so refund that too.
    pub fn is_renewal(&self) -> bool {
        matches!(self.0, Some((_, Priority::Renewal)))
    }
}

impl NamespaceTable<'_> {
    /// Counts a request in this handle's namespace. One that is not admitted has no priority, and counts only for its
    /// sender. So a reserve gives nobody more guesses at a password.
    ///
    /// # Errors
    /// `TooManyRequests`.
    pub fn count_request(
        self,
        sender: impl FnOnce() -> Sender,
        admitted_as: Option<Priority>,
    ) -> Result<CountedRequest, Rejection> {
        let view = self.core.view();
        let Some(limit) = view.namespace_limits().requests else { return Ok(CountedRequest::default()) };
        let (share, name) = (&self.core.namespace.share, &self.core.namespace.name);
        let (budget, reserve) = choose_budget(admitted_as.unwrap_or(Priority::Bulk), view.stats().leases);
        let (limit, now_ms) = (limit.saturating_add(reserve), self.read_bucket_clock());
        let claim = match admitted_as {
            None => Claim::OwnBudget,
            Some(_) if reserve > 0 => Claim::FairShare,
            Some(_) => Claim::FirstCome,
        };
        let taken = share.requests.lock().entry(budget).or_default().try_take(sender(), claim, limit, now_ms);
        let problem = match taken {
            Ok(()) => return Ok(CountedRequest(admitted_as.map(|_| (Arc::clone(share), budget)))),
            Err(_) if reserve > 0 => {
                format!(
                    "namespace {name} has reached its limit of {limit} requests of this kind per second on this member"
                )
            }
            Err(Exhausted::Namespace) => {
                format!("namespace {name} has reached its limit of {limit} requests per second on this member")
            }
            Err(Exhausted::Sender) => format!(
                "namespace {name} allows {limit} requests per second on this member, and yours exceed that, counting \
                 those that were refused for their credentials or rights"
            ),
        };
        Err(Rejection::TooManyRequests(problem))
    }

    /// Whether a namespace of this handle's group has lately had a request refused for its limit.
    pub(crate) fn is_at_request_limit(self, namespace: NamespaceId) -> bool {
        let share = self.state.get(namespace);
        let refused_at_ms =
            share.and_then(|share| share.requests.lock().values().filter_map(|budget| budget.refused_at_ms).max());
        refused_at_ms.is_some_and(|at_ms| self.read_bucket_clock().saturating_sub(at_ms) < REFUSAL_MEMORY_MS)
    }

    /// The clock is shifted by a second, so that a new bucket is full.
    fn read_bucket_clock(self) -> u64 {
        to_millis(self.core.parts().clock.monotonic()).saturating_add(SECOND_MS)
    }
}
