//! A namespace's limit of requests per second on this member.
//!
//! Invariant: only requests that pass the checks of credentials and rights use up the namespace's budget. Each sender also
//! has a budget of the same size for all its requests, which bounds the refused ones. It must not know any protocol.

use super::member_usage::NamespaceShare;
use crate::model::{Caller, NamespaceId, Rejection, RejectionKind};
use crate::service::{NamespaceTable, to_millis};
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

/// One request, in the unit of `TokenBucket::left`.
const TOKEN: u64 = 1_000;
const SECOND_MS: u64 = 1_000;
/// How long a namespace counts as being at its limit after a refusal.
const REFUSAL_MEMORY_MS: u64 = 60_000;

/// Whose budget a request is charged to, besides the namespace's.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Sender {
    Anonymous,
    /// The credentials are invalid. A client whose token has expired must hear that, whatever other hosts send.
    Unidentified(Option<IpAddr>),
    User {
        home: Option<NamespaceId>,
        name: String,
    },
}

impl From<&Caller> for Sender {
    fn from(caller: &Caller) -> Self {
        let home = caller.account().map(|account| account.namespace);
        caller.name().map_or(Self::Anonymous, |name| Self::User { home, name: name.to_owned() })
    }
}

/// A request that has used a part of its namespace's budget, if that has one.
#[derive(Debug, Default)]
pub(crate) struct CountedRequest(Option<Arc<NamespaceShare>>);

impl CountedRequest {
    /// Gives that part back. Call it if the request turns out to lack a right.
    pub(crate) fn refund(self) {
        self.0.inspect(|share| share.requests.lock().namespace.left += TOKEN);
    }
}

impl NamespaceTable<'_> {
    /// Counts a request in this handle's namespace. One that is not admitted counts only for its sender.
    ///
    /// # Errors
    /// `TooManyRequests`.
    pub(crate) fn count_request(
        self,
        sender: impl FnOnce() -> Sender,
        is_admitted: bool,
    ) -> Result<CountedRequest, Rejection> {
        let Some(limit) = self.core.view().namespace_limits().requests else { return Ok(CountedRequest::default()) };
        let (share, name) = (&self.core.namespace.share, &self.core.namespace.name);
        let problem = match share.requests.lock().try_take(sender(), is_admitted, limit, self.read_bucket_clock()) {
            Ok(()) => return Ok(CountedRequest(is_admitted.then(|| Arc::clone(share)))),
            Err(Exhausted::Namespace) => {
                format!("namespace {name} has reached its limit of {limit} requests per second on this member")
            }
            Err(Exhausted::Sender) => format!(
                "namespace {name} allows {limit} requests per second on this member, and yours exceed that, counting \
                 those that were refused for their credentials or rights"
            ),
        };
        Err(RejectionKind::TooManyRequests.with_problem(problem))
    }

    /// Whether a namespace of this handle's group has lately had a request refused for its limit.
    pub(in crate::service) fn is_at_request_limit(self, namespace: NamespaceId) -> bool {
        let refused_at_ms = self.state.get(namespace).and_then(|share| share.requests.lock().refused_at_ms);
        refused_at_ms.is_some_and(|at_ms| self.read_bucket_clock().saturating_sub(at_ms) < REFUSAL_MEMORY_MS)
    }

    /// The clock is shifted by a second, so that a new bucket is full.
    fn read_bucket_clock(self) -> u64 {
        to_millis(self.core.parts().clock.monotonic()).saturating_add(SECOND_MS)
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Exhausted {
    Namespace,
    Sender,
}

#[derive(Debug, Default)]
pub(in crate::service) struct RequestBudget {
    namespace: TokenBucket,
    senders: BTreeMap<Sender, TokenBucket>,
    /// Buckets that are full again are dropped whenever the table doubles.
    sweep_at: usize,
    refused_at_ms: Option<u64>,
}

impl RequestBudget {
    fn try_take(&mut self, sender: Sender, is_admitted: bool, limit: u64, now_ms: u64) -> Result<(), Exhausted> {
        if is_admitted && !self.namespace.refill(limit, now_ms) {
            self.refused_at_ms = Some(now_ms);
            return Err(Exhausted::Namespace);
        }
        if self.senders.len() >= self.sweep_at {
            self.senders.retain(|_, bucket| now_ms.saturating_sub(bucket.refilled_at_ms) < SECOND_MS);
            self.sweep_at = 2 * self.senders.len() + 1;
        }
        let own = self.senders.entry(sender).or_default();
        if !own.refill(limit, now_ms) {
            return Err(Exhausted::Sender);
        }
        own.left -= TOKEN;
        self.namespace.left -= if is_admitted { TOKEN } else { 0 };
        Ok(())
    }
}

/// A token bucket that holds at most one second's worth of requests.
#[derive(Debug, Default)]
struct TokenBucket {
    /// The requests left, in thousandths.
    left: u64,
    refilled_at_ms: u64,
}

impl TokenBucket {
    /// Returns whether a request is left.
    fn refill(&mut self, per_second: u64, now_ms: u64) -> bool {
        let passed_ms = now_ms.saturating_sub(self.refilled_at_ms);
        // The cap leaves room for refunds.
        let capacity = per_second.saturating_mul(TOKEN).min(u64::MAX / 2);
        self.left = self.left.saturating_add(passed_ms.saturating_mul(per_second)).min(capacity);
        self.refilled_at_ms = self.refilled_at_ms.max(now_ms);
        self.left >= TOKEN
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_taken(budget: &mut RequestBudget, sender: &Sender, is_admitted: bool, at_ms: u64, count: usize) -> usize {
        (0..count).filter(|_| budget.try_take(sender.clone(), is_admitted, 10, SECOND_MS + at_ms).is_ok()).count()
    }

    #[test]
    fn budget_enforces_requests_per_second() {
        let mut budget = RequestBudget::default();
        let sent = [(0, 20), (50, 20), (150, 20), (1_150, 5), (60_000, 50)];
        let taken = sent.map(|(at_ms, count)| count_taken(&mut budget, &Sender::Anonymous, true, at_ms, count));
        assert_eq!(taken, [10, 0, 1, 5, 10]);
    }

    #[test]
    fn refused_requests_are_bounded_and_use_up_nobody_else() {
        let (mut budget, user) =
            (RequestBudget::default(), |name: &str| Sender::User { home: None, name: name.into() });
        assert_eq!(count_taken(&mut budget, &Sender::Anonymous, false, 0, 50), 10);
        assert_eq!(count_taken(&mut budget, &user("ann"), true, 0, 6), 6);
        assert_eq!(count_taken(&mut budget, &user("bob"), true, 0, 6), 4);
        for host in 0..1_000_u32 {
            let sender = Sender::Unidentified(Some(IpAddr::from(host.to_be_bytes())));
            assert_eq!(count_taken(&mut budget, &sender, false, u64::from(host) * 100, 1), 1);
        }
        assert!(budget.senders.len() < 30, "{}", budget.senders.len());
    }
}
