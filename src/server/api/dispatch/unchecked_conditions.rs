//! Refuses a request with a condition that its operation would not check. Its sender relies on that condition.
//!
//! This module must not know who the caller is, or how a condition is checked.

use crate::errors::problem::Problem;
use crate::operation::{Effect, Honours, OperationDef};
use crate::rest::codec::conditions::may_match_an_entry;
use crate::rest::codec::fence::TENURE_FENCE;
use hyper::header::{HeaderMap, HeaderValue, IF_MATCH, IF_NONE_MATCH, IF_UNMODIFIED_SINCE};

pub(super) fn reject_unchecked_conditions(headers: &HeaderMap, operation: &OperationDef) -> Result<(), Problem> {
    for (name, value) in headers {
        let is_unchecked = match *name {
            IF_MATCH => operation.honours != Honours::BothMatches,
            IF_NONE_MATCH => operation.honours == Honours::Nothing && !is_from_a_cache(value, operation),
            IF_UNMODIFIED_SINCE => true,
            _ if name == TENURE_FENCE && operation.effect != Effect::Writes => {
                return Err(Problem::invalid_parameter(TENURE_FENCE, "only a write to the store can be fenced"));
            }
            _ => false,
        };
        if is_unchecked {
            let (method, path) = (operation.route.method, operation.route.path);
            let problem = Problem::invalid_parameter(name.as_str(), format!("{method} {path} cannot check `{name}`"));
            return Err(problem.with_hint(match operation.honours {
                Honours::BothMatches => "use If-Match with the revision",
                _ if operation.can_change_state() => {
                    "leave it out; for conditions on keys, use /v1/kv/KEY or the `if` of POST /v1/txn"
                }
                _ => "leave it out; to wait for changes, use `after` where the route has it, or GET /v1/watch",
            }));
        }
    }
    Ok(())
}

/// A proxy may give a response a tag of its own, which a cache then sends back. That matches nothing of ours, so the
/// condition holds.
fn is_from_a_cache(tags: &HeaderValue, operation: &OperationDef) -> bool {
    operation.route.method == "GET" && !tags.to_str().is_ok_and(may_match_an_entry)
}
