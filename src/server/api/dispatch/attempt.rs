//! One attempt to answer a REST request: the access check, the handler or the relay, the audit trail and the metrics.
//! This module must not know whether the request is repeated.

use super::precheck::{NextStep, RouteDecision, has_wait_param, is_relayed, precheck_request};
use super::relaying::{find_namespace_in_path, relay_rest_request, route_rest_request};
use super::response::{error_response, into_head_response};
use super::run::run_operation;
use crate::State;
use crate::access::check::{AccessCheck, IdentifiedCaller, IdentifyError, Protocol};
use crate::access::credentials::client_ip;
use crate::access::required::Scope;
use crate::access::token_expiry::TokenLimits;
use crate::access::{browser, other_hosts, resolve_namespace};
use crate::call::Call;
use crate::errors::limits;
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::operation::{Effect, OperationDef};
use crate::priority::choose_priority;
use crate::relay::{self, Relay};
use crate::request_id::{self, X_REQUEST_ID};
use crate::rest::codec::query;
use crate::routes::{Operation, ROUTES, RouteMatch};
use axum::extract::Request;
use axum::response::Response;
use hyper::header::HeaderValue;
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use std::io;
use std::sync::Arc;
use sync_wrapper::SyncWrapper;
use tenure_model::Failure;
use tenure_net::set_low_priority;
use tenure_service::Priority;
use tenure_service::audit::{Ending, Request as Told, Trail};

pub(super) struct RestApi {
    pub(super) state: Arc<State>,
    pub(super) relay: Option<Arc<Relay>>,
}

/// Answers a request here, or relays it. It never fails: a panic in a handler becomes a 500.
pub(super) async fn answer_rest_request(api: Arc<RestApi>, found: RouteMatch, request: Request) -> Response {
    let state = &api.state;
    let started = state.clock.monotonic();
    let waits = has_wait_param(request.uri());
    let (parts, body) = request.into_parts();
    let RouteDecision { operation, next } = precheck_request(&parts, found, state);
    if let Some(operation) = operation.filter(|operation| !operation.def().is_public()) {
        set_low_priority(choose_priority(operation, &parts.uri) == Priority::Bulk);
    }
    if let (NextStep::Run { operation, rest }, Some(relay)) = (&next, &api.relay)
        && state.service.groups().has_others()
        && let Some(destination) =
            Box::pin(route_rest_request(&parts, *operation, *rest).find_destination(&parts, state)).await
    {
        return Box::pin(relay_rest_request(state, relay, destination, *operation, parts, body)).await;
    }
    // The response headers depend on the request's Origin only if CORS origins are configured.
    let origin = (!state.options.cors_origins.is_empty() && !is_relayed(&parts)).then(|| parts.headers.clone());
    let head = parts.method == Method::HEAD;
    let request_id = request_id::find_or_generate(&parts.headers, state);
    let mutates = operation.is_some_and(|operation| operation.def().can_change_state());
    let trail = operation.and_then(|operation| begin_audit_trail(operation.def(), &parts, &request_id, state));
    let mut token = TokenLimits::default();
    let mut response = match next {
        NextStep::Run { operation, rest } => match identify_caller(&parts, operation, state, trail.as_deref()).await {
            Ok(IdentifiedCaller { caller, service, token_limits, permission, counted, access_recheck }) => {
                token = token_limits;
                let call = Call {
                    service,
                    caller,
                    trail: trail.clone(),
                    state: Arc::clone(state),
                    parts,
                    body: Some(SyncWrapper::new(body)),
                    operation: operation.def(),
                    path_param_offset: rest,
                    request_id: request_id.clone(),
                    admission: None,
                    pretty: false,
                    dry_run: None,
                };
                let response = run_operation(operation, call, permission, &token, &access_recheck).await;
                if matches!(response.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN)
                    || response.status() == StatusCode::NOT_FOUND && counted.is_renewal()
                {
                    counted.refund();
                }
                response
            }
            Err(problem) => {
                if let (Some(relay), Some(failure)) = (&api.relay, problem.cause())
                    && let Some(destination) = Box::pin(relay::find_home_of_unknown_user(failure, &parts, state)).await
                {
                    trail.inspect(|trail| trail.suppress_line());
                    return Box::pin(relay_rest_request(state, relay, destination, operation, parts, body)).await;
                }
                error_response(&state.service, problem, &request_id, mutates, false)
            }
        },
        NextStep::AnswerPreflight(response) => response,
        NextStep::Reject(problem) => error_response(&state.service, problem, &request_id, mutates, false),
    };
    if let Some(trail) = trail {
        trail.finish(status_to_audit_outcome(response.status(), mutates), response.status().as_str());
    }
    if let Ok(id) = HeaderValue::try_from(request_id) {
        response.headers_mut().insert(X_REQUEST_ID, id);
    }
    if let Some(request) = origin {
        browser::add_cors_headers(&request, &state.options, response.headers_mut());
    }
    if head {
        response = into_head_response(response);
    }
    let took = (!waits).then(|| state.clock.monotonic().saturating_sub(started));
    state.http.observe(operation.map_or(ROUTES.len(), Operation::index), response.status().as_u16(), took);
    let response = relay::append_resume_trailer(response.map(axum::body::Body::new));
    token.limit_stream(response, &*state.clock, |_| {
        Err(axum::Error::new(io::Error::other("the token has expired or was revoked")))
    })
}

/// Finds the namespace that a request names, and runs the access check on it.
async fn identify_caller(
    parts: &Parts,
    operation: Operation,
    state: &State,
    trail: Option<&Trail>,
) -> Result<IdentifiedCaller, Problem> {
    let (Parts { uri, headers, extensions, .. }, right) = (parts, operation.def().required_access());
    let named = match right.scope {
        Scope::Member => None,
        Scope::Namespace | Scope::Cluster => resolve_namespace::resolve_namespace(uri, headers, extensions, state)?,
    };
    let in_path =
        find_namespace_in_path(parts, operation).filter(|name| state.service.namespace_table().contains(name));
    let named = named.as_deref().or(in_path);
    if right.scope != Scope::Namespace
        && resolve_namespace::is_non_default_namespace(named)
        && query::parse_namespace_param(uri.query())?.is_none()
    {
        let problem = format!("{} applies to the whole cluster and is not served at a namespace's address", uri.path());
        return Err(Problem::new(Code::NoSuchRoute, problem)
            .with_string_field("namespace", named.unwrap_or_default())
            .with_hint("send it to a member's own client address"));
    }
    let check = AccessCheck {
        protocol: Protocol::Rest,
        required_access: right,
        priority: choose_priority(operation, uri),
        namespace: named,
        headers,
        extensions,
        trail,
        find_timeout: &|| query::find_timeout_param(uri.query()),
    };
    check.identify_and_authorize(state).await.map_err(|unidentified| match unidentified {
        IdentifyError::Namespace(failure) => failure.into(),
        IdentifyError::MalformedCredentials(refusal) => Failure::from(refusal).into(),
        IdentifyError::Entry(failure) => {
            trail.inspect(|trail| trail.record_access_denial(&failure));
            limits::explain_login_failure(failure)
        }
        IdentifyError::LoopbackOnly => {
            Problem::new(Code::LoopbackOnly, other_hosts::PROBLEM).with_hint(other_hosts::describe_ways_out(state))
        }
        IdentifyError::Throttled(service, rejection) => {
            limits::add_limit_details(Failure::from(rejection).into(), operation, &service)
        }
    })
}

/// Begins the audit trail of a request, whether it reaches its handler or not.
fn begin_audit_trail(operation: &OperationDef, parts: &Parts, request_id: &str, state: &State) -> Option<Arc<Trail>> {
    let trail = state.service.audit().start_trail(|| Told {
        api: "rest",
        operation: operation.route.operation_id,
        address: client_ip(&parts.extensions),
        request_id,
        administers: operation.is_always_audited,
        is_public: operation.is_public(),
    })?;
    trail.record_action(operation.audit_name);
    if operation.effect == Effect::Writes {
        trail.expect_proposals();
    }
    if operation.is_monitoring {
        trail.mark_monitoring();
    }
    Some(trail)
}

fn status_to_audit_outcome(status: StatusCode, mutates: bool) -> Ending {
    match status.as_u16() {
        401 | 403 => Ending::Refused,
        500 | 504 if mutates => Ending::Unknown,
        400.. => Ending::Failed,
        _ => Ending::Done,
    }
}
