//! Admits a REST request, and repeats it if its namespace moves to another group meanwhile. This module must not know
//! how a single attempt is answered.

use super::attempt::{RestApi, answer_rest_request};
use super::precheck::Lifetime;
use super::relaying::route_rest_request;
use super::response::reject_before_routing;
use crate::access::browser;
use crate::access::credentials::Relayed;
use crate::errors::limits;
use crate::long_request::LongRequest;
use crate::priority::choose_priority;
use crate::relay::{self, Continuation, RepeatableRequest, Reroute};
use crate::routes::{Operation, RouteMatch};
use axum::extract::Request;
use axum::response::Response;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use hyper::StatusCode;
use std::sync::Arc;
use tenure_net::OverCapacity;

/// Each way of answering has its own future. A common one would have room for both, for as long as a request waits.
pub(super) fn handle_rest_request(
    api: Arc<RestApi>,
    found: RouteMatch,
    mut request: Request,
) -> BoxFuture<'static, Response> {
    let RouteMatch::Operation { operation, rest } = found else {
        return answer_rest_request(api, found, request).boxed();
    };
    let is_relayed = request.extensions().get::<Relayed>().is_some();
    if !is_relayed {
        Continuation::remove_from(request.headers_mut());
    }
    let priority = choose_priority(operation, request.uri());
    if priority.is_essential() {
        OverCapacity::waive(&mut request);
    }
    let lifetime = Lifetime::from_request(operation, request.uri());
    let admit = || LongRequest::admit(&api.state.service, priority, request.extensions_mut());
    let long = match (lifetime == Lifetime::Long).then(admit).transpose() {
        Ok(long) => long,
        Err(failure) => {
            api.state.http.observe(operation.index(), StatusCode::TOO_MANY_REQUESTS.as_u16(), None);
            let problem = limits::explain_long_requests_limit(failure.into());
            let mut response = reject_before_routing(&api.state, &request, problem);
            browser::add_cors_headers(request.headers(), &api.state.options, response.headers_mut());
            return ready(response).boxed();
        }
    };
    // A long request may outlast the time in which the cluster has only one group.
    let may_move = lifetime != Lifetime::Short || api.state.service.groups().has_others();
    let response = if is_relayed || !may_move {
        answer_rest_request(api, found, request).boxed()
    } else {
        answer_and_follow_moves(api, operation, rest, request).boxed()
    };
    match long {
        Some(long) => response.map(|response| long.attach_to(response)).boxed(),
        None => response,
    }
}

/// Answers a request, and follows its namespace if that moves.
async fn answer_and_follow_moves(api: Arc<RestApi>, operation: Operation, rest: usize, request: Request) -> Response {
    let mut request = Box::new(RepeatableRequest::new(request, &api.state));
    let response = answer_with_repeats(Arc::clone(&api), operation, rest, &mut request).await;
    if Reroute::from_response(&response) != Some(Reroute::Resume) {
        return response;
    }
    relay::resume_after_moves(response, *request, move |request| {
        answer_with_repeats(Arc::clone(&api), operation, rest, request)
    })
}

fn answer_with_repeats(
    api: Arc<RestApi>,
    operation: Operation,
    rest: usize,
    request: &mut RepeatableRequest,
) -> BoxFuture<'_, Response> {
    Box::pin(async move {
        // A later error that knows nothing of the request's progress would claim that nothing has changed.
        let mut error_with_progress = None;
        loop {
            let found = RouteMatch::Operation { operation, rest };
            let mut response = answer_rest_request(Arc::clone(&api), found, request.next_attempt()).await;
            let has_progress = request.take_progress(response.headers_mut());
            if has_progress {
                response = read_into_memory(response).await;
            }
            if Reroute::from_response(&response) != Some(Reroute::Repeat)
                || !request.prepare_repeat(|parts| route_rest_request(parts, operation, rest), &api.state).await
            {
                let has_lost_token = operation.def().waits_for_claim && response.status() == StatusCode::UNAUTHORIZED;
                let is_complete = has_progress || has_lost_token || response.status().is_success();
                return error_with_progress.filter(|_| !is_complete).unwrap_or(response);
            }
            if has_progress {
                error_with_progress = Some(response);
            }
        }
    })
}

/// The body of a relayed error can no longer be read once the request has been sent elsewhere.
async fn read_into_memory(error: Response) -> Response {
    let (parts, body) = error.into_parts();
    Response::from_parts(parts, axum::body::to_bytes(body, usize::MAX).await.unwrap_or_default().into())
}
