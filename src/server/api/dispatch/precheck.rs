//! What a REST request's method, URL and headers decide: whether it runs at all, and how long it may last. This module
//! must not know who the caller is.

use super::empty_values::reject_empty_values;
use super::unchecked_conditions::reject_unchecked_conditions;
use crate::State;
use crate::access::browser;
use crate::access::credentials::Relayed;
use crate::body::Body;
use crate::errors::habits;
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::priority::asks_to_wait;
use crate::routes::{Operation, RouteMatch};
use hyper::header::ALLOW;
use hyper::http::request::Parts;
use hyper::{Method, Uri};
use tenure_model::limits::CONNECTIONS_MAX;
use tenure_net::OverCapacity;

pub(super) struct RouteDecision {
    /// The operation that metrics and the audit log count the request as. A preflight has none.
    pub(super) operation: Option<Operation>,
    pub(super) next: NextStep,
}

pub(super) enum NextStep {
    Run { operation: Operation, rest: usize },
    AnswerPreflight(hyper::Response<Body>),
    Reject(Problem),
}

/// Runs the checks that do not depend on the caller.
pub(super) fn precheck_request(parts: &Parts, found: RouteMatch, state: &State) -> RouteDecision {
    let operation = if let RouteMatch::Operation { operation, .. } = found { Some(operation) } else { None };
    if !is_relayed(parts)
        && let Err(problem) = browser::reject_cross_site(parts, state)
    {
        return RouteDecision { operation, next: NextStep::Reject(problem) };
    }
    if let Some(response) = browser::preflight_response(parts, &state.options) {
        return RouteDecision { operation: None, next: NextStep::AnswerPreflight(response) };
    }
    let path = parts.uri.path();
    let next = match found {
        RouteMatch::Operation { operation, .. }
            if !operation.def().is_public() && parts.extensions.get::<OverCapacity>().is_some() =>
        {
            let problem = Problem::from(state.service.admission().reject_overloaded())
                .with_detail("too many connections to this member have requests in progress".to_owned());
            let hint = format!(
                "use HTTP/2 or another member; this one accepts as many connections as `ulimit -Hn` and its free \
                 memory allow, up to {CONNECTIONS_MAX}"
            );
            NextStep::Reject(problem.with_hint(hint))
        }
        RouteMatch::Operation { operation, rest } => reject_empty_values(parts, operation)
            .and_then(|()| reject_unchecked_conditions(&parts.headers, operation.def()))
            .map_or_else(NextStep::Reject, |()| NextStep::Run { operation, rest }),
        RouteMatch::OtherMethods(methods) => NextStep::Reject(method_not_allowed_error(&parts.method, path, &methods)),
        RouteMatch::Nothing => {
            let problem = Problem::new(Code::NoSuchRoute, format!("there is nothing at {path}"));
            NextStep::Reject(habits::add_translation(problem, parts))
        }
    };
    RouteDecision { operation, next }
}

fn method_not_allowed_error(method: &Method, path: &str, methods: &[&'static str]) -> Problem {
    // The usual mistake is POST instead of PUT, or the reverse.
    let meant = match method.as_str() {
        "POST" if methods.contains(&"PUT") => "PUT".to_owned(),
        "PUT" | "PATCH" if methods.contains(&"POST") => "POST".to_owned(),
        _ => methods.join(", "),
    };
    Problem::new(Code::MethodNotAllowed, format!("{method} is not allowed at {path}"))
        .with_hint(format!("use {meant}"))
        .with_alternatives(ALLOW, methods)
}

pub(super) fn is_relayed(parts: &Parts) -> bool {
    parts.extensions.get::<Relayed>().is_some()
}

/// How long a request may stay open. At shutdown, a relay waits only for the short ones.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifetime {
    Short,
    /// A claim whose wait may be in its body. It has no memory budget, because a claim's renewal does not wait, and
    /// must get through while waiters fill their share of the memory.
    MaybeLong,
    /// The request may stay open indefinitely, so it has a memory budget.
    Long,
}

impl Lifetime {
    pub(super) fn from_request(operation: Operation, uri: &Uri) -> Self {
        use Operation::{ElectionHold, ElectionObserve, KvImport, LeaseHold, LockHold, SemaphoreHold, WatchGet};
        match operation {
            WatchGet | ElectionObserve | LeaseHold | LockHold | SemaphoreHold | ElectionHold | KvImport => Self::Long,
            _ if asks_to_wait(uri) => Self::Long,
            _ if operation.def().waits_for_claim => Self::MaybeLong,
            _ => Self::Short,
        }
    }
}

pub(super) fn has_wait_param(uri: &Uri) -> bool {
    uri.query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with("wait=")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::errors::problem::ProblemContext;

    #[test]
    fn wrong_method_error_suggests_the_right_method() {
        let problem = method_not_allowed_error(&Method::POST, "/v1/kv/a", &["GET", "HEAD", "PUT", "PATCH", "DELETE"]);
        let around = ProblemContext { is_write: false, revision: None, request_id: "", pretty: false };
        let text = String::from_utf8(problem.to_json(around)).unwrap();
        assert!(text.contains(r#""hint":"use PUT""#), "{text}");
    }
}
