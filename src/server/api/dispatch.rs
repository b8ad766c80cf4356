//! Takes a request through the access check, the router and the handler, and adds the headers that every response
//! carries.

use super::access::check::{AccessCheck, IdentifiedCaller, IdentifyError, Protocol, Scope};
use super::access::credentials::{Credentials, client_ip, find_certified_name};
use super::access::recheck::AccessRecheck;
use super::access::token_expiry::TokenLimits;
use super::access::{browser, resolve_namespace};
use super::body::Body;
use super::call::{Call, Outcome, Reply};
use super::errors::problem::{Problem, ProblemContext};
use super::errors::status::{Applied, Code};
use super::errors::{limits, refusal};
use super::etcd::gateway::{self, Gateway};
use super::etcd::{self, Etcd};
use super::headers::find_header;
use super::long_request::LongRequest;
use super::operation::{Effect, OperationDef};
use super::priority::{asks_to_wait, choose_priority};
use super::relay::{self, Continuation, Destination, Relay, Relayed, RepeatableRequest, Reroute, Route};
use super::request_id::{self, X_REQUEST_ID};
use super::rest::codec::message;
use super::routes::{Operation, ROUTES, RouteMatch};
use super::{State, console, rest};
use crate::model::group::GroupId;
use crate::model::limits::CONNECTIONS_MAX;
use crate::model::{AuthRefusal, Failure, Rejection};
use crate::net::relay::{RelayHandler, RelayTransport};
use crate::net::{OverCapacity, Unprotected, set_low_priority};
use crate::service::audit::{Ending, Request as Told, Trail};
use crate::service::{Header, Priority, Service};
use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use hyper::header::{ALLOW, CONTENT_LENGTH, ETAG, HeaderMap, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode, Uri};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use rest::codec::query;
use std::io;
use std::ops::ControlFlow;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use sync_wrapper::SyncWrapper;
use tower::ServiceExt;

const TENURE_REVISION: HeaderName = HeaderName::from_static("tenure-revision");
const TENURE_SERVED_BY: HeaderName = HeaderName::from_static("tenure-served-by");
const TENURE_LEADER: HeaderName = HeaderName::from_static("tenure-leader");
const TENURE_TERM: HeaderName = HeaderName::from_static("tenure-term");
const TENURE_OLDEST_REVISION: HeaderName = HeaderName::from_static("tenure-oldest-revision");
const TENURE_STALENESS_MS: HeaderName = HeaderName::from_static("tenure-staleness-ms");
/// Paths that a member still serves when it is out of service, for supervisors and for `doctor`.
const OUT_OF_SERVICE_PATHS: [&str; 6] = ["/livez", "/metrics", "/version", "/v1/status", "/v1/cluster", "/v1/config"];

/// Returns the label values of `HttpMetrics`: one per route, then one each for unrouted requests, gRPC and the gateway.
#[must_use]
pub fn operation_ids() -> Vec<&'static str> {
    ROUTES.iter().map(|route| route.operation_id).chain(["none", ETCD_GRPC, ETCD_GATEWAY]).collect()
}

const ETCD_GRPC: &str = "etcdGrpc";
const ETCD_GATEWAY: &str = "etcdGateway";

/// Returns the function that the listener calls for each request. It routes everything this member serves over HTTP,
/// but relays nothing to other members.
pub fn handler<B>(
    state: Arc<State>,
) -> impl Fn(hyper::Request<B>) -> BoxFuture<'static, Response> + Clone + Send + Sync + 'static
where
    B: hyper::body::Body<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<axum::BoxError>,
{
    let answer = build_handler(state, None);
    move |request| answer(request.map(axum::body::Body::new))
}

/// The handlers of a member that relays requests to other members, and answers those that they relay.
pub(crate) struct Handlers {
    state: Arc<State>,
    answer: SharedHandler,
}

impl Handlers {
    pub(crate) fn new(state: Arc<State>, transport: Arc<dyn RelayTransport>) -> Self {
        Self { answer: build_handler(Arc::clone(&state), Some(Arc::new(Relay::new(transport)))), state }
    }

    pub(crate) fn for_clients(
        self,
    ) -> impl Fn(hyper::Request<hyper::body::Incoming>) -> BoxFuture<'static, Response> + Clone + Send + Sync + 'static
    {
        move |request| (self.answer)(request.map(axum::body::Body::new))
    }

    pub(crate) fn for_monitoring(
        &self,
    ) -> impl Fn(hyper::Request<hyper::body::Incoming>) -> BoxFuture<'static, Response> + Clone + Send + Sync + use<>
    {
        let answer = Arc::clone(&self.answer);
        move |request| serve_monitoring(&answer, request.map(axum::body::Body::new))
    }

    pub(crate) fn for_relayed_requests(&self) -> RelayHandler {
        let (state, answer) = (Arc::clone(&self.state), Arc::clone(&self.answer));
        Arc::new(move |request| {
            let (state, answer) = (Arc::clone(&state), Arc::clone(&answer));
            Box::pin(async move { relay::serve_relayed(&state, &*answer, request).await })
        })
    }
}

/// Serves only the public health and metrics endpoints, and relays nothing to other members.
pub fn monitoring_handler<B>(
    state: Arc<State>,
) -> impl Fn(hyper::Request<B>) -> BoxFuture<'static, Response> + Clone + Send + Sync + 'static
where
    B: hyper::body::Body<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<axum::BoxError>,
{
    let answer = build_handler(state, None);
    move |request| serve_monitoring(&answer, request.map(axum::body::Body::new))
}

fn serve_monitoring(answer: &SharedHandler, request: Request) -> BoxFuture<'static, Response> {
    match request.uri().path() {
        "/health" | "/version" | "/metrics" => answer(request),
        path if path.starts_with("/livez") || path.starts_with("/readyz") => answer(request),
        path => {
            let problem = Problem::new(Code::NoSuchRoute, format!("there is nothing at {path}"));
            let problem = problem.with_hint("this address serves only /livez, /readyz, /health, /version and /metrics");
            let around =
                ProblemContext { is_write: !request.method().is_safe(), revision: None, request_id: "", pretty: false };
            Box::pin(ready(problem.into_response(around).map(axum::body::Body::new)))
        }
    }
}

type SharedHandler = Arc<dyn Fn(Request) -> BoxFuture<'static, Response> + Send + Sync>;

struct RestApi {
    state: Arc<State>,
    relay: Option<Arc<Relay>>,
}

/// etcd's gRPC services, and the JSON gateway in front of them.
struct EtcdApi {
    etcd: Arc<Etcd>,
    gateway: Gateway,
}

/// Returns a concrete type. Inside generic code, the compiler would inspect all of this state for every trait check.
fn build_handler(state: Arc<State>, relay: Option<Arc<Relay>>) -> SharedHandler {
    let api =
        Arc::new(EtcdApi { etcd: Arc::new(Etcd::new(Arc::clone(&state), relay.clone())), gateway: Gateway::new() });
    let rest = Arc::new(RestApi { state, relay });
    let router = super::routes::build_router(handle_rest_request).with_state(Arc::clone(&rest));
    Arc::new(move |request| dispatch_by_protocol(&rest, &api, &router, request))
}

fn dispatch_by_protocol(
    rest: &Arc<RestApi>,
    api: &Arc<EtcdApi>,
    router: &Router,
    request: Request,
) -> BoxFuture<'static, Response> {
    let state = &rest.state;
    if request.extensions().get::<Unprotected>().is_some() {
        return Box::pin(ready(reject_plaintext(state, &request)));
    }
    if let Some(why) = state.service.health().out_of_service_reason()
        && !OUT_OF_SERVICE_PATHS.contains(&request.uri().path())
    {
        return Box::pin(ready(reject_out_of_service(state, &request, why)));
    }
    if etcd::is_grpc(request.headers()) {
        return Box::pin(serve_etcd_grpc(Arc::clone(state), Arc::clone(api), request));
    }
    if let Some(found) = RouteMatch::find_key_operation(request.method(), request.uri().path()) {
        return handle_rest_request(Arc::clone(rest), found, request);
    }
    if etcd::is_gateway_path(request.uri().path()) {
        return Box::pin(serve_etcd_gateway(Arc::clone(state), Arc::clone(api), request));
    }
    let request = match console::try_serve_file(request, &state.options) {
        ControlFlow::Break(page) => return Box::pin(ready(page)),
        ControlFlow::Continue(request) => request,
    };
    let answer = router.clone().oneshot(request);
    Box::pin(answer.map(|answer| answer.unwrap_or_else(|never| match never {})))
}

/// Refuses a plaintext request in the client's own protocol. Reveals only that this port requires TLS.
fn reject_plaintext(state: &State, request: &Request) -> Response {
    if etcd::is_grpc(request.headers()) {
        return etcd::status_response(etcd::tls_required_status());
    }
    reject_before_routing(state, request, Problem::new(Code::TlsRequired, "this port accepts only TLS connections"))
}

fn reject_out_of_service(state: &State, request: &Request, why: &str) -> Response {
    if etcd::is_grpc(request.headers()) {
        return etcd::status_response(etcd::unavailable_status(why));
    }
    if etcd::is_gateway_path(request.uri().path()) {
        return gateway::error_response(&etcd::unavailable_status(why));
    }
    reject_before_routing(state, request, Problem::new(Code::NotReady, why).with_hint("use another member"))
}

fn reject_before_routing(state: &State, request: &Request, problem: Problem) -> Response {
    let request_id = request_id::find_or_generate(request.headers(), state);
    error_response(&state.service, problem, &request_id, !request.method().is_safe(), false).map(axum::body::Body::new)
}

async fn serve_etcd_grpc(state: Arc<State>, api: Arc<EtcdApi>, request: Request) -> Response {
    let started = state.clock.monotonic();
    let answer = AssertUnwindSafe(api.etcd.serve_grpc(request)).catch_unwind().await;
    let answer =
        answer.unwrap_or_else(|_| report_handler_panic(&state, ETCD_GRPC, etcd::status_response(etcd::panic_status())));
    state.http.observe(
        ROUTES.len() + 1,
        answer.status().as_u16(),
        Some(state.clock.monotonic().saturating_sub(started)),
    );
    answer
}

async fn serve_etcd_gateway(state: Arc<State>, api: Arc<EtcdApi>, request: Request) -> Response {
    let started = state.clock.monotonic();
    let (parts, body) = request.into_parts();
    let origin = parts.headers.clone();
    let mut answer = if let Err(problem) = browser::reject_cross_site(&parts, &state.options) {
        let request_id = request_id::find_or_generate(&parts.headers, &state);
        error_response(&state.service, problem, &request_id, true, false).map(axum::body::Body::new)
    } else if let Some(preflight) = browser::preflight_response(&parts, &state.options) {
        preflight.map(axum::body::Body::new)
    } else {
        let answer = AssertUnwindSafe(api.gateway.handle_request(&api.etcd, Request::from_parts(parts, body)))
            .catch_unwind()
            .await;
        answer.unwrap_or_else(|_| {
            report_handler_panic(&state, ETCD_GATEWAY, gateway::error_response(&etcd::panic_status()))
        })
    };
    browser::add_cors_headers(&origin, &state.options, answer.headers_mut());
    state.http.observe(
        ROUTES.len() + 2,
        answer.status().as_u16(),
        Some(state.clock.monotonic().saturating_sub(started)),
    );
    answer
}

fn report_handler_panic(state: &State, operation: &str, answer: Response) -> Response {
    state.http.count_panic();
    tracing::error!(operation, "a handler panicked");
    answer
}

/// Each way of answering has its own future. A common one would have room for both, for as long as a request waits.
fn handle_rest_request(api: Arc<RestApi>, found: RouteMatch, mut request: Request) -> BoxFuture<'static, Response> {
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
    let admit = || LongRequest::admit(&api.state.service, priority);
    let long = match is_long(operation, request.uri()).then(admit).transpose() {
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
    let may_move = may_last_long(operation, request.uri()) || api.state.service.groups().has_others();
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

/// Whether a request may stay open indefinitely. Such requests have a memory budget, and a relay does not
/// wait for them at shutdown.
///
/// A claim's renewal does not wait, and must get through while waiters fill their share of the memory.
fn is_long(operation: Operation, uri: &Uri) -> bool {
    use Operation::{ElectionHold, ElectionObserve, KvImport, LeaseHold, LockHold, SemaphoreHold, WatchGet};
    matches!(operation, WatchGet | ElectionObserve | LeaseHold | LockHold | SemaphoreHold | ElectionHold | KvImport)
        || asks_to_wait(uri)
}

/// Like `is_long`, but includes every claim, because its wait may be in its body.
fn may_last_long(operation: Operation, uri: &Uri) -> bool {
    is_long(operation, uri) || operation.def().waits_for_claim
}

fn has_wait_param(uri: &Uri) -> bool {
    uri.query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with("wait=")))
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

/// Answers a request here, or relays it. It never fails: a panic in a handler becomes a 500.
async fn answer_rest_request(api: Arc<RestApi>, found: RouteMatch, request: Request) -> Response {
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
                    oldest_revision: OnceLock::new(),
                };
                let response = run_operation(operation, call, permission, &token, &access_recheck).await;
                if matches!(response.status(), StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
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

fn is_relayed(parts: &Parts) -> bool {
    parts.extensions.get::<Relayed>().is_some()
}

/// A namespace's own users may see what it holds, so that request counts as one in the namespace.
fn find_namespace_in_path(parts: &Parts, operation: Operation) -> Option<&str> {
    (operation == Operation::NamespaceGet).then(|| parts.uri.path().rsplit('/').next()).flatten()
}

fn route_rest_request(parts: &Parts, operation: Operation, path_param_offset: usize) -> Route<'_> {
    let path_tail = parts.uri.path().get(path_param_offset..).filter(|_| operation == Operation::GroupLeaderMove);
    Route {
        protocol: Protocol::Rest,
        required_access: operation.def().required_access(),
        namespace_in_path: find_namespace_in_path(parts, operation),
        group_in_path: path_tail.and_then(rest::cluster::groups::parse_group_id),
    }
}

/// The holder counts and audits the request. This member counts only those that it could not relay.
async fn relay_rest_request(
    state: &State,
    relay: &Relay,
    destination: Destination,
    operation: Operation,
    parts: Parts,
    body: axum::body::Body,
) -> Response {
    let (group, own_id) = (destination.group, request_id::find_in_headers(&parts.headers).map(str::to_owned));
    let origin = (!state.options.cors_origins.is_empty()).then(|| parts.headers.clone());
    let may_last_long = may_last_long(operation, &parts.uri);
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
        return Err(Problem::new(Code::NoSuchRoute, problem));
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

struct RouteDecision {
    /// The operation that metrics and the audit log count the request as. A preflight has none.
    operation: Option<Operation>,
    next: NextStep,
}

enum NextStep {
    Run { operation: Operation, rest: usize },
    AnswerPreflight(hyper::Response<Body>),
    Reject(Problem),
}

/// Runs the checks that do not depend on the caller.
fn precheck_request(parts: &Parts, found: RouteMatch, state: &State) -> RouteDecision {
    let operation = if let RouteMatch::Operation { operation, .. } = found { Some(operation) } else { None };
    if !is_relayed(parts)
        && let Err(problem) = browser::reject_cross_site(parts, &state.options)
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
                "use HTTP/2 or another member; this one accepts as many connections as `ulimit -Hn` and its free memory \
                 allow, up to {CONNECTIONS_MAX}"
            );
            NextStep::Reject(problem.with_hint(hint))
        }
        RouteMatch::Operation { operation, rest } => NextStep::Run { operation, rest },
        RouteMatch::OtherMethods(methods) => NextStep::Reject(method_not_allowed_error(&parts.method, path, &methods)),
        RouteMatch::Nothing => NextStep::Reject(Problem::new(Code::NoSuchRoute, format!("there is nothing at {path}"))),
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

async fn run_operation(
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
    let mut response = match outcome {
        Ok(Reply { header, mut response }) => {
            let header = header.unwrap_or_else(|| service.header());
            add_member_headers(response.headers_mut(), &header);
            response
        }
        Err(problem) => {
            let problem = allow_retry_after_account_change(problem, &call.parts.headers);
            let problem = if mutates { problem } else { allow_retry_after_auth_enabled(problem, &call) };
            let problem = Box::pin(refusal::audit_and_explain_forbidden(&mut call, problem)).await;
            let mut problem = limits::add_limit_details(problem, operation, &service);
            if let Some(name) = service.namespace() {
                problem = problem.with_namespace_name(name).with_header_if_unset(service.header());
            }
            error_response(&service, problem, &request_id, mutates, call.pretty)
        }
    };
    if let Some(revision) = call.oldest_revision.get() {
        response.headers_mut().insert(TENURE_OLDEST_REVISION, (*revision).into());
    }
    response
}

/// A restore, or a change of the account, refuses the user's requests that are under way. A password or a certificate may
/// still be valid afterwards, unlike a token.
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

fn error_response(
    service: &Service,
    mut problem: Problem,
    request_id: &str,
    mutates: bool,
    pretty: bool,
) -> hyper::Response<Body> {
    let header = problem.take_header().unwrap_or_else(|| service.header());
    let around = ProblemContext { is_write: mutates, revision: Some(header.revision), request_id, pretty };
    if matches!(problem.code(), Code::NoLeader | Code::Timeout) {
        problem.append_unreachable_voters(&service.health().missing_voters());
    }
    if problem.code() == Code::NotReady
        && service.health().out_of_service_reason().is_none()
        && let Some(why) = service.health().explain_unknown_state()
    {
        problem = problem.with_detail(why.to_owned());
    }
    if problem.code() == Code::Internal {
        tracing::error!(request_id, "a request failed with an internal error");
    }
    let mut response = problem.into_response(around);
    add_member_headers(response.headers_mut(), &header);
    response
}

/// Runs the handler. For a dry run, replaces its response with a report of what the write would have done.
async fn call_handler_or_dry_run(operation: Operation, call: &mut Call) -> Outcome {
    let outcome = operation.call_handler(call).await;
    match (call.dry_run.as_ref().and_then(|dry_run| dry_run.take()), outcome) {
        (Some(tried), Ok(reply)) => {
            let tag = reply.response.headers().get(ETAG).cloned();
            drop(reply);
            Box::pin(rest::codec::dry_run::dry_run_response(call, tried, tag)).await
        }
        (_, outcome) => outcome,
    }
}

/// Adds the headers that say which member responded, and at which revision and term.
fn add_member_headers(headers: &mut HeaderMap, header: &Header) {
    headers.reserve(6);
    headers.insert(TENURE_REVISION, header.revision.into());
    headers.insert(TENURE_SERVED_BY, name_to_header_value(&header.member_name));
    if let Some(leader) = &header.leader_name {
        headers.insert(TENURE_LEADER, name_to_header_value(leader));
    }
    headers.insert(TENURE_TERM, header.term.into());
    if let Some(staleness_ms) = header.staleness_ms {
        headers.insert(TENURE_STALENESS_MS, staleness_ms.into());
    }
}

/// Converts a member's name to a header value, percent-encoding it if necessary.
fn name_to_header_value(name: &str) -> HeaderValue {
    HeaderValue::try_from(name).unwrap_or_else(|_| {
        let encoded = utf8_percent_encode(name, CONTROLS).to_string();
        HeaderValue::try_from(encoded).unwrap_or(HeaderValue::from_static("unnamed"))
    })
}

/// Turns a response into the response to HEAD: the same headers and `Content-Length`, but no body.
fn into_head_response(response: hyper::Response<Body>) -> hyper::Response<Body> {
    let (mut parts, body) = response.into_parts();
    let bodiless = matches!(parts.status, StatusCode::NO_CONTENT | StatusCode::NOT_MODIFIED);
    if let Some(length) = body.len().filter(|_| !bodiless) {
        parts.headers.insert(CONTENT_LENGTH, length.into());
    }
    hyper::Response::from_parts(parts, Body::empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_method_error_suggests_the_right_method() {
        let problem = method_not_allowed_error(&Method::POST, "/v1/kv/a", &["GET", "HEAD", "PUT", "PATCH", "DELETE"]);
        let around = ProblemContext { is_write: false, revision: None, request_id: "", pretty: false };
        let text = String::from_utf8(problem.to_json(around)).unwrap();
        assert!(text.contains(r#""hint":"use PUT""#), "{text}");
    }

    #[test]
    fn member_name_is_percent_encoded_when_header_invalid() {
        assert_eq!(name_to_header_value("n1"), "n1");
        assert_eq!(name_to_header_value("knöt\n"), "knöt\n".replace('ö', "%C3%B6").replace('\n', "%0A"));
    }
}
