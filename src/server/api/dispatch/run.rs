//! Runs the handler of a REST operation for a caller that is identified, and turns its outcome into a response. This
//! module must not know how the request was routed.

use super::response::{add_member_headers, error_response};
use crate::access::credentials::{Credentials, find_certified_name};
use crate::access::recheck::AccessRecheck;
use crate::access::token_expiry::TokenLimits;
use crate::body::Body;
use crate::call::{Call, Outcome, Reply};
use crate::errors::problem::Problem;
use crate::errors::status::{Applied, Code};
use crate::errors::{habits, limits, refusal};
use crate::headers::find_header;
use crate::rest::codec::{dry_run, message};
use crate::routes::Operation;
use futures_util::FutureExt;
use hyper::header::{ETAG, HeaderMap};
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use tenure_model::{AuthRefusal, Failure, Rejection};

pub(super) async fn run_operation(
    operation: Operation,
    mut call: Call,
    permission: Result<(), Failure>,
    token: &TokenLimits,
    access: &AccessRecheck,
) -> hyper::Response<Body> {
    let (state, service) = (Arc::clone(&call.state), call.service.clone());
    let (mutates, request_id) = (call.operation.can_change_state(), call.request_id.clone());
    if let Err(failure) = permission {
        // The caller may have no access to the namespace, so this response does not carry its revision.
        let problem = allow_retry_after_account_change(failure.into(), &call.parts.headers);
        let problem = Box::pin(refusal::audit_and_explain_forbidden(&mut call, problem)).await;
        return error_response(&state.service, problem, &request_id, mutates, false);
    }
    let outcome = match AssertUnwindSafe(call_until_revoked(operation, &mut call, token, access)).catch_unwind().await {
        Ok(outcome) => outcome,
        Err(_) => {
            state.http.count_panic();
            tracing::error!(operation = call.operation.route.operation_id, "a handler panicked");
            Err(Problem::new(Code::Internal, "the request failed with an internal error")
                .with_applied(Applied::Unknown))
        }
    };
    match outcome {
        Ok(Reply { header, mut response }) => {
            let header = header.unwrap_or_else(|| service.header());
            add_member_headers(response.headers_mut(), &header);
            response
        }
        Err(problem) => {
            let problem = allow_retry_after_account_change(problem, &call.parts.headers);
            let problem = if mutates { problem } else { allow_retry_after_auth_enabled(problem, &call) };
            let problem = Box::pin(refusal::audit_and_explain_forbidden(&mut call, problem)).await;
            let problem = habits::add_translation(problem, &call.parts);
            let mut problem = limits::add_limit_details(problem, operation, &service);
            if let Some(name) = service.namespace() {
                problem = problem.with_namespace_name(name).with_header_if_unset(service.header());
            }
            error_response(&service, problem, &request_id, mutates, call.pretty)
        }
    }
}

/// A restore, or a change of the account, refuses the user's requests that are under way. A password or a certificate
/// may still be valid afterwards, unlike a token.
fn allow_retry_after_account_change(problem: Problem, headers: &HeaderMap) -> Problem {
    let has_changed = matches!(problem.cause(), Some(Failure::Rejected(Rejection::Auth(AuthRefusal::OldRevision))));
    if has_changed && matches!(Credentials::from_rest(headers), Ok(Credentials::Password { .. } | Credentials::Nothing))
    {
        return problem.mark_retryable().with_hint("send the request again");
    }
    problem
}

/// A request that began while authentication was off runs as anonymous, whatever credentials it has. If it is refused
/// for that, a 401 would end a client that may have the right.
fn allow_retry_after_auth_enabled(problem: Problem, call: &Call) -> Problem {
    let is_anonymous = matches!(problem.cause(), Some(Failure::Rejected(Rejection::Auth(AuthRefusal::NobodyGiven))));
    let has_credentials = || {
        !matches!(Credentials::from_rest(&call.parts.headers), Ok(Credentials::Nothing))
            || find_certified_name(&call.parts.extensions, call.state.options.client_naming).is_some()
    };
    if !is_anonymous || !has_credentials() {
        return problem;
    }
    Problem::new(Code::NotReady, "authentication was turned on while this request ran")
        .with_hint("send the request again")
}

/// Calls the handler. It is refused if the caller loses the right meanwhile. A read, or a wait for a claim, is also
/// refused if the caller's token is revoked.
async fn call_until_revoked(
    operation: Operation,
    call: &mut Call,
    token: &TokenLimits,
    access: &AccessRecheck,
) -> Outcome {
    if find_header(&call.parts.headers, message::TENURE_MESSAGE).is_some() {
        Box::pin(message::attach_from_header(call)).await?;
    }
    let (is_write, waits_for_claim) = (call.operation.effect.is_write(), call.operation.waits_for_claim);
    let can_change_state = call.operation.can_change_state();
    let handler = pin!(call_handler_or_dry_run(operation, call));
    let handler = pin!(access.run(handler, Result::is_ok));
    let checked = if is_write && !waits_for_claim {
        handler.await
    } else {
        let checked = token.run_until_revoked(handler).await.filter(|_| is_write || !token.is_revoked());
        checked.unwrap_or_else(|| Err(AuthRefusal::InvalidToken.into()))
    };
    // The handler may have done its work. A claim with an id also stays in its queue until its TTL ends.
    checked.unwrap_or_else(|denial| {
        let problem = Problem::from(denial);
        Err(if can_change_state { problem.with_applied(Applied::Unknown) } else { problem })
    })
}

/// Runs the handler. For a dry run, replaces its response with a report of what the write would have done.
async fn call_handler_or_dry_run(operation: Operation, call: &mut Call) -> Outcome {
    let outcome = operation.call_handler(call).await;
    match (call.dry_run.as_ref().and_then(|dry_run| dry_run.take()), outcome) {
        (Some(tried), Ok(reply)) => {
            let tag = reply.response.headers().get(ETAG).cloned();
            drop(reply);
            Box::pin(dry_run::dry_run_response(call, tried, tag)).await
        }
        (_, outcome) => outcome,
    }
}
