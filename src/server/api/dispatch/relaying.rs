//! Relays a REST request to a member that holds its group. This module must not know how that member is found or
//! reached.

use super::precheck::Lifetime;
use super::response::{TENURE_SERVED_BY, name_to_header_value};
use crate::access::browser;
use crate::access::check::Protocol;
use crate::errors::problem::{Problem, ProblemContext};
use crate::relay::{Destination, Relay, Route};
use crate::request_id::{self, X_REQUEST_ID};
use crate::routes::Operation;
use crate::{State, rest};
use axum::response::Response;
use hyper::header::{HeaderMap, HeaderValue};
use hyper::http::request::Parts;
use tenure_model::Failure;
use tenure_model::group::GroupId;

/// A namespace's own users may see what it holds, so that request counts as one in the namespace.
pub(super) fn find_namespace_in_path(parts: &Parts, operation: Operation) -> Option<&str> {
    (operation == Operation::NamespaceGet).then(|| parts.uri.path().rsplit('/').next()).flatten()
}

pub(super) fn route_rest_request(parts: &Parts, operation: Operation, path_param_offset: usize) -> Route<'_> {
    let path_tail = parts.uri.path().get(path_param_offset..).filter(|_| operation == Operation::GroupLeaderMove);
    Route {
        protocol: Protocol::Rest,
        required_access: operation.def().required_access(),
        namespace_in_path: find_namespace_in_path(parts, operation),
        group_in_path: path_tail.and_then(rest::cluster::groups::parse_group_id),
    }
}

/// The holder counts and audits the request. This member counts only those that it could not relay.
pub(super) async fn relay_rest_request(
    state: &State,
    relay: &Relay,
    destination: Destination,
    operation: Operation,
    parts: Parts,
    body: axum::body::Body,
) -> Response {
    let (group, own_id) = (destination.group, request_id::find_in_headers(&parts.headers).map(str::to_owned));
    let origin = (!state.options.cors_origins.is_empty()).then(|| parts.headers.clone());
    let may_last_long = Lifetime::from_request(operation, &parts.uri) != Lifetime::Short;
    let relayed = relay.pass_on(state, destination, parts, body, may_last_long).await;
    let mut response = relayed.unwrap_or_else(|failure| relay_error_response(state, operation, group, own_id, failure));
    origin.inspect(|request| browser::add_cors_headers(request, &state.options, response.headers_mut()));
    response
}

fn relay_error_response(
    state: &State,
    operation: Operation,
    group: GroupId,
    own_id: Option<String>,
    failure: Failure,
) -> Response {
    let request_id = own_id.unwrap_or_else(|| request_id::find_or_generate(&HeaderMap::new(), state));
    let problem = Problem::from(failure).with_detail(format!("no answer came from the members of group {group}"));
    let is_write = operation.def().can_change_state();
    let mut response =
        problem.into_response(ProblemContext { is_write, revision: None, request_id: &request_id, pretty: false });
    response.headers_mut().insert(TENURE_SERVED_BY, name_to_header_value(&state.service.header().member_name));
    if let Ok(id) = HeaderValue::try_from(request_id) {
        response.headers_mut().insert(X_REQUEST_ID, id);
    }
    state.http.observe(operation.index(), response.status().as_u16(), None);
    response.map(axum::body::Body::new)
}
