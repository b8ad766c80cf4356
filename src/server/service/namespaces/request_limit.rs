//! A namespace's limit of requests per second on this member.
//!
//! Invariant: only requests that pass the checks of credentials and rights use up the namespace's budget. Each sender also
//! has a budget of the same size for all its requests, which bounds the refused ones. It must not know any protocol.

use super::member_usage::NamespaceShare;
use super::request_budget::{Exhausted, SECOND_MS, Sender};
use crate::model::{NamespaceId, Rejection, RejectionKind, to_millis};
use crate::service::NamespaceTable;
use std::sync::Arc;

/// How long a namespace counts as being at its limit after a refusal.
const REFUSAL_MEMORY_MS: u64 = 60_000;

/// A request that has used a part of its namespace's budget, if that has one.
#[derive(Debug, Default)]
pub(crate) struct CountedRequest(Option<Arc<NamespaceShare>>);

impl CountedRequest {
    /// Gives that part back. Call it if the request turns out to lack a right.
    pub(crate) fn refund(self) {
        self.0.inspect(|share| share.requests.lock().refund());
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
