//! From a request to its answer: guard, route, handler, and what every answer carries.

use super::access::{Credentials, Reach, client};
use super::body::Body;
use super::call::{Call, Outcome, Reply};
use super::etcd::{self, Etcd};
use super::problem::{Around, Problem};
use super::routes::{Found, Operation, ROUTES};
use super::status::Code;
use super::until::{Last, until};
use super::{State, addressed, browser, console, limits, ops, refusal, rest};
use crate::env::Entropy;
use crate::model::limits::{CONNECTIONS_MAX, TIMEOUT_DEFAULT_MS};
use crate::model::namespace::USER_NAMESPACE_HEADER;
use crate::model::{Caller, ClaimKind, Failure};
use crate::net::{NoPlace, Unprotected};
use crate::service::audit::{Ending, Request as Told, Trail};
use crate::service::auth::jwt::Bearer;
use crate::service::{Admits, Header, Service};
use axum::Router;
use axum::extract::Request;
use axum::response::Response;
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, ready};
use hyper::header::{ALLOW, CONTENT_LENGTH, ETAG, HeaderMap, HeaderName, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use rest::query;
use std::ops::ControlFlow;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;
use sync_wrapper::SyncWrapper;
use tower::ServiceExt;

pub(crate) const TENURE_REVISION: HeaderName = HeaderName::from_static("tenure-revision");
const TENURE_SERVED_BY: HeaderName = HeaderName::from_static("tenure-served-by");
const TENURE_LEADER: HeaderName = HeaderName::from_static("tenure-leader");
const TENURE_TERM: HeaderName = HeaderName::from_static("tenure-term");
const TENURE_STALENESS_MS: HeaderName = HeaderName::from_static("tenure-staleness-ms");
pub(super) const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
const REQUEST_ID_BYTES_MAX: usize = 128;
/// What a member still answers when it is out of service, for supervisors and for `doctor`.
const ABOUT_THE_PROCESS: [&str; 6] = ["/livez", "/metrics", "/version", "/v1/status", "/v1/cluster", "/v1/config"];

/// The label values of `HttpMetrics`: one per route, then one for what no route took.
#[must_use]
pub fn operation_ids() -> Vec<&'static str> {
    ROUTES.iter().map(|route| route.operation_id).chain(["none", ETCD_GRPC, ETCD_GATEWAY]).collect()
}

const ETCD_GRPC: &str = "etcdGrpc";
const ETCD_GATEWAY: &str = "etcdGateway";

/// What the listener calls with each request: the router of everything this member serves over HTTP.
pub fn handler<B>(
    state: Arc<State>,
) -> impl Fn(hyper::Request<B>) -> BoxFuture<'static, Response> + Clone + Send + Sync + 'static
where
    B: hyper::body::Body<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<axum::BoxError>,
{
    let answer = answering(state);
    move |request| answer(request.map(axum::body::Body::new))
}

/// Of all this, what is open to anybody and tells how the member is.
pub fn monitoring<B>(
    state: Arc<State>,
) -> impl Fn(hyper::Request<B>) -> BoxFuture<'static, Response> + Clone + Send + Sync + 'static
where
    B: hyper::body::Body<Data = bytes::Bytes> + Send + 'static,
    B::Error: Into<axum::BoxError>,
{
    let answer = answering(state);
    move |request| match request.uri().path() {
        "/health" | "/version" | "/metrics" => answer(request.map(axum::body::Body::new)),
        path if path.starts_with("/livez") || path.starts_with("/readyz") => answer(request.map(axum::body::Body::new)),
        path => {
            let problem = Problem::new(Code::NoSuchRoute, format!("there is nothing at {path}"));
            let problem = problem.hint("this address answers /livez, /readyz, /health, /version and /metrics");
            let around = Around { mutates: !request.method().is_safe(), revision: None, request_id: "", pretty: false };
            Box::pin(ready(problem.into_response(around).map(axum::body::Body::new)))
        }
    }
}

type Answering = Arc<dyn Fn(Request) -> BoxFuture<'static, Response> + Send + Sync>;

/// Of a known type: inside what is generic, the compiler would look through all of this state for each question.
fn answering(state: Arc<State>) -> Answering {
    let door = Arc::new(Etcd::new(Arc::clone(&state)));
    let router = super::routes::router(handle).with_state(Arc::clone(&state));
    Arc::new(move |request| answer(&state, &door, &router, request))
}

fn answer(state: &Arc<State>, door: &Arc<Etcd>, router: &Router, request: Request) -> BoxFuture<'static, Response> {
    if request.extensions().get::<Unprotected>().is_some() {
        return Box::pin(ready(unprotected(state, &request)));
    }
    if let Some(why) = state.service.why_out_of_service()
        && !ABOUT_THE_PROCESS.contains(&request.uri().path())
    {
        return Box::pin(ready(refuse_out_of_service(state, &request, why)));
    }
    if etcd::is_grpc(request.headers()) {
        return Box::pin(etcd_grpc(Arc::clone(state), Arc::clone(door), request));
    }
    if etcd::is_gateway(request.uri().path()) {
        return Box::pin(etcd_gateway(Arc::clone(state), Arc::clone(door), request));
    }
    let request = match console::page(request, &state.options) {
        ControlFlow::Break(page) => return Box::pin(ready(page)),
        ControlFlow::Continue(request) => request,
    };
    let answer = router.clone().oneshot(request);
    Box::pin(answer.map(|answer| answer.unwrap_or_else(|never| match never {})))
}

/// Whoever speaks no TLS where it must is told so in its protocol, and nothing else.
fn unprotected(state: &State, request: &Request) -> Response {
    if etcd::is_grpc(request.headers()) {
        return Etcd::unprotected();
    }
    let (mutates, request_id) = (!request.method().is_safe(), request_id(request.headers(), state));
    let problem = Problem::new(Code::TlsRequired, "this port speaks nothing but TLS");
    fail(state, problem, &request_id, mutates, false).map(axum::body::Body::new)
}

fn refuse_out_of_service(state: &State, request: &Request, why: &str) -> Response {
    if etcd::is_grpc(request.headers()) || etcd::is_gateway(request.uri().path()) {
        return Etcd::unavailable(request, why);
    }
    let (mutates, request_id) = (!request.method().is_safe(), request_id(request.headers(), state));
    let problem = Problem::new(Code::NotReady, why).hint("use another member");
    fail(state, problem, &request_id, mutates, false).map(axum::body::Body::new)
}

async fn etcd_grpc(state: Arc<State>, door: Arc<Etcd>, request: Request) -> Response {
    let started = state.clock.monotonic();
    let answer = AssertUnwindSafe(door.grpc(request)).catch_unwind().await;
    let answer = answer.unwrap_or_else(|_| panicked(&state, ETCD_GRPC, Etcd::grpc_panicked()));
    state.http.observe(
        ROUTES.len() + 1,
        answer.status().as_u16(),
        Some(state.clock.monotonic().saturating_sub(started)),
    );
    answer
}

async fn etcd_gateway(state: Arc<State>, door: Arc<Etcd>, request: Request) -> Response {
    let started = state.clock.monotonic();
    let (parts, body) = request.into_parts();
    let origin = parts.headers.clone();
    let mut answer = if let Err(problem) = browser::guard(&parts, &state.options) {
        let request_id = request_id(&parts.headers, &state);
        fail(&state, problem, &request_id, true, false).map(axum::body::Body::new)
    } else if let Some(preflight) = browser::preflight(&parts, &state.options) {
        preflight.map(axum::body::Body::new)
    } else {
        let answer = AssertUnwindSafe(door.gateway(Request::from_parts(parts, body))).catch_unwind().await;
        answer.unwrap_or_else(|_| panicked(&state, ETCD_GATEWAY, Etcd::gateway_panicked()))
    };
    browser::share(&origin, &state.options, answer.headers_mut());
    state.http.observe(
        ROUTES.len() + 2,
        answer.status().as_u16(),
        Some(state.clock.monotonic().saturating_sub(started)),
    );
    answer
}

fn panicked(state: &State, operation: &str, answer: Response) -> Response {
    state.http.panicked();
    tracing::error!(operation, "a handler panicked");
    answer
}

/// Answers one request; never fails, and a handler's panic is a 500.
async fn handle(state: Arc<State>, found: Found, request: Request) -> Response {
    let started = state.clock.monotonic();
    let waits = request.uri().query().is_some_and(|query| query.split('&').any(|pair| pair.starts_with("wait=")));
    let (parts, body) = request.into_parts();
    let head = parts.method == Method::HEAD;
    let request_id = request_id(&parts.headers, &state);
    // The answer's headers depend on the request's Origin only when somebody listed origins.
    let origin = (!state.options.cors_origins.is_empty()).then(|| parts.headers.clone());
    let routed = route(&parts, found, &state);
    let trail = begin(&routed, &parts, &request_id, &state);
    let mut token_ends_ms = None;
    let routed = match routed {
        Ok(Routed::Operation(operation, rest)) => match caller(&parts, operation, &state, trail.as_ref()).await {
            Ok((Bearer { caller, ends_ms }, service)) => {
                token_ends_ms = ends_ms;
                Ok(Routed::Operation(operation, (rest, caller, service)))
            }
            Err(problem) => Err((operation.index(), problem)),
        },
        Ok(Routed::Preflight(response)) => Ok(Routed::Preflight(response)),
        Err(problem) => Err(problem),
    };
    let (index, response) = match routed {
        Ok(Routed::Operation(operation, (rest, caller, service))) => {
            let call = Call {
                service,
                caller,
                trail: trail.clone(),
                state: Arc::clone(&state),
                parts,
                body: Some(SyncWrapper::new(body)),
                operation,
                rest,
                request_id: request_id.clone(),
                admission: None,
                pretty: false,
                dry_run: None,
            };
            (operation.index(), run(call).await)
        }
        Ok(Routed::Preflight(response)) => (ROUTES.len(), response),
        Err((index, problem)) => {
            let mutates = Operation::at(index).is_some_and(Operation::mutates);
            (index, fail(&state, problem, &request_id, mutates, false))
        }
    };
    if let Some(trail) = trail {
        let mutates = Operation::at(index).is_some_and(Operation::mutates);
        trail.ended(ending(response.status(), mutates), response.status().as_str());
    }
    let mut response = response;
    if let Ok(id) = HeaderValue::try_from(request_id) {
        response.headers_mut().insert(X_REQUEST_ID, id);
    }
    if let Some(request) = origin {
        browser::share(&request, &state.options, response.headers_mut());
    }
    if head {
        response = without_body(response);
    }
    let took = (!waits).then(|| state.clock.monotonic().saturating_sub(started));
    state.http.observe(index, response.status().as_u16(), took);
    let response = response.map(axum::body::Body::new);
    let Some(ends_ms) = token_ends_ms else { return response };
    let left = Duration::from_millis(ends_ms.saturating_sub(state.clock.wall_ms()));
    response.map(|body| until(body, left, Last::Broken))
}

enum Routed<T> {
    Operation(Operation, T),
    Preflight(hyper::Response<Body>),
}

/// Who asks, and in which namespace. What is open to anybody does not look who it is.
async fn caller(
    parts: &Parts,
    operation: Operation,
    state: &State,
    trail: Option<&Arc<Trail>>,
) -> Result<(Bearer, Service), Problem> {
    let (admits, reach) = (operation.admits(), operation.reach());
    let named = match reach {
        Reach::Member if admits == Admits::Anybody => None,
        _ => addressed::namespace(&parts.uri, &parts.headers, &parts.extensions, state)?,
    };
    // What a namespace has is its people's to see.
    let of_path = (operation == Operation::NamespaceGet).then(|| parts.uri.path().rsplit('/').next()).flatten();
    let of_path = of_path.filter(|name| state.service.knows_namespace(name));
    let named = named.as_deref().or(of_path);
    if reach != Reach::Namespace && addressed::is_beside(named) && query::namespace(parts.uri.query())?.is_none() {
        let problem = format!("{} is the cluster's, and not at an address of a namespace", parts.uri.path());
        return Err(Problem::new(Code::NoSuchRoute, problem));
    }
    if admits == Admits::Anybody {
        let service = match named {
            Some(name) => state.service.open(name).await?,
            None => state.service.clone(),
        };
        return Ok((Bearer { caller: Caller::Anonymous, ends_ms: None }, service));
    }
    let credentials = Credentials::of(&parts.headers).map_err(Failure::from)?;
    let credentials = credentials.or_certificate(&parts.extensions, state.options.client_naming);
    credentials.tell(trail);
    let named = named.filter(|_| reach == Reach::Namespace);
    let home = parts.headers.get(USER_NAMESPACE_HEADER).and_then(|name| name.to_str().ok());
    let entered = state.service.try_enter(named, home, credentials.shown(), client(&parts.extensions)).await;
    match (trail, &entered) {
        (Some(trail), Ok((bearer, service))) => service.audit_caller(trail, &bearer.caller, credentials.shown()),
        (Some(trail), Err(refusal)) => trail.failed(&refusal.to_failure()),
        (None, _) => {}
    }
    let (bearer, service) = entered.map_err(limits::explain_entry)?;
    let service = if reach == Reach::Namespace { service } else { state.service.clone() };
    if let (Some(trail), Some(name)) = (trail, service.namespace()) {
        trail.within(name);
    }
    Ok((bearer, service))
}

/// Checks that the caller may ask for such an operation at all.
async fn admit(Call { operation, service, caller, .. }: &Call) -> Result<(), Failure> {
    let admits = operation.admits();
    // What any user may see of the cluster is open to a namespace's users too.
    let home = (admits == Admits::Users && operation.reach() == Reach::Cluster).then(|| service.find_home(caller));
    let timeout = Duration::from_millis(TIMEOUT_DEFAULT_MS);
    home.as_ref().unwrap_or(service).admit_for_duty(caller, admits, operation.is_on_call_duty(), timeout).await
}

/// What the audit log is to know of a request for one of the operations, whether it gets that far or not.
fn begin(
    routed: &Result<Routed<usize>, (usize, Problem)>,
    parts: &Parts,
    request_id: &str,
    state: &State,
) -> Option<Arc<Trail>> {
    let operation = match routed {
        Ok(Routed::Operation(operation, _)) => *operation,
        Ok(Routed::Preflight(_)) => return None,
        Err((index, _)) => Operation::at(*index)?,
    };
    let trail = state.service.audit().begin(|| Told {
        api: "rest",
        operation: ROUTES[operation.index()].operation_id,
        address: client(&parts.extensions),
        request_id,
        administers: operation.administers(),
        is_public: operation.admits() == Admits::Anybody,
    })?;
    trail.note_action(operation.name_action());
    Some(trail)
}

fn ending(status: StatusCode, mutates: bool) -> Ending {
    match status.as_u16() {
        401 | 403 => Ending::Refused,
        500 | 504 if mutates => Ending::Unknown,
        400.. => Ending::Failed,
        _ => Ending::Done,
    }
}

/// What is asked for, or why not, with the index of the metrics it counts to.
fn route(parts: &Parts, found: Found, state: &State) -> Result<Routed<usize>, (usize, Problem)> {
    let index = match &found {
        Found::Operation { operation, .. } => operation.index(),
        Found::OtherMethods(_) | Found::Nothing => ROUTES.len(),
    };
    browser::guard(parts, &state.options).map_err(|problem| (index, problem))?;
    if let Some(response) = browser::preflight(parts, &state.options) {
        return Ok(Routed::Preflight(response));
    }
    let path = parts.uri.path();
    match found {
        Found::Operation { operation, .. }
            if operation.admits() != Admits::Anybody && parts.extensions.get::<NoPlace>().is_some() =>
        {
            let problem = Problem::new(Code::Throttled, "as many connections have requests under way as may have");
            let hint = format!(
                "use HTTP/2 or another member; one takes as many as `ulimit -Hn` allows, up to {CONNECTIONS_MAX}"
            );
            Err((index, problem.hint(hint)))
        }
        Found::Operation { operation, rest } => Ok(Routed::Operation(operation, rest)),
        Found::OtherMethods(methods) => Err((index, other_method(&parts.method, path, &methods))),
        Found::Nothing => Err((index, Problem::new(Code::NoSuchRoute, format!("there is nothing at {path}")))),
    }
}

fn other_method(method: &Method, path: &str, methods: &[&'static str]) -> Problem {
    // The usual slip is POST for PUT, or the other way round.
    let meant = match method.as_str() {
        "POST" if methods.contains(&"PUT") => "PUT".to_owned(),
        "PUT" | "PATCH" if methods.contains(&"POST") => "POST".to_owned(),
        _ => methods.join(", "),
    };
    Problem::new(Code::MethodNotAllowed, format!("{method} is not possible at {path}"))
        .hint(format!("use {meant}"))
        .possible(ALLOW, methods)
}

async fn run(mut call: Call) -> hyper::Response<Body> {
    let (state, service) = (Arc::clone(&call.state), call.service.clone());
    let (operation, request_id) = (call.operation, call.request_id.clone());
    if let Err(failure) = admit(&call).await {
        // This answer does not carry the revision of a namespace that the caller may be a stranger to.
        let problem = Box::pin(refusal::explain(&mut call, failure.into())).await;
        return fail(&state, problem, &request_id, operation.mutates(), false);
    }
    let outcome = match AssertUnwindSafe(perform(&mut call)).catch_unwind().await {
        Ok(outcome) => outcome,
        Err(_) => {
            state.http.panicked();
            tracing::error!(operation = ROUTES[operation.index()].operation_id, "a handler panicked");
            Err(Problem::new(Code::Internal, "this request failed inside").applied(super::status::Applied::Unknown))
        }
    };
    match outcome {
        Ok(Reply { header, mut response }) => {
            let header = header.unwrap_or_else(|| service.header());
            stamp(response.headers_mut(), &header);
            response
        }
        Err(problem) => {
            let problem = Box::pin(refusal::explain(&mut call, problem)).await;
            let mut problem = limits::explain(problem, operation, &service);
            if let Some(name) = service.namespace() {
                problem = problem.within(name).header_or(service.header());
            }
            fail(&state, problem, &request_id, operation.mutates(), call.pretty)
        }
    }
}

fn fail(state: &State, mut problem: Problem, request_id: &str, mutates: bool, pretty: bool) -> hyper::Response<Body> {
    let header = problem.take_header().unwrap_or_else(|| state.service.header());
    let around = Around { mutates, revision: Some(header.revision), request_id, pretty };
    if matches!(problem.code(), Code::NoLeader | Code::Timeout) {
        problem.for_want_of(&state.service.missing());
    }
    if problem.code() == Code::Internal {
        tracing::error!(request_id, "a request failed inside");
    }
    let mut response = problem.into_response(around);
    stamp(response.headers_mut(), &header);
    response
}

/// A write that was only tried out is answered with what it would have done.
async fn perform(call: &mut Call) -> Outcome {
    let outcome = carry_out(call).await;
    match (call.dry_run.as_ref().and_then(|dry_run| dry_run.take()), outcome) {
        (Some(tried), Ok(reply)) => {
            let tag = reply.response.headers().get(ETAG).cloned();
            drop(reply);
            Box::pin(rest::trial::told(call, tried, tag)).await
        }
        (_, outcome) => outcome,
    }
}

/// The hot operations are inlined, warm ones have a box of their own size, and the others share one: so
/// none makes every request's future as large as the largest.
async fn carry_out(call: &mut Call) -> Outcome {
    match call.operation {
        Operation::KvGet | Operation::KvHead => rest::kv::get(call).await,
        Operation::KvPut => rest::kv::put(call).await,
        Operation::LeaseKeepalive => Box::pin(rest::leases::keep_alive(call)).await,
        Operation::LockAcquire => Box::pin(rest::claims::acquire(call, ClaimKind::Lock)).await,
        Operation::LockRelease => Box::pin(rest::claims::release(call, ClaimKind::Lock)).await,
        Operation::Txn => Box::pin(rest::txn::post(call)).await,
        _ => Box::pin(perform_other(call)).await,
    }
}

async fn perform_other(call: &mut Call) -> Outcome {
    match call.operation {
        Operation::KvGet | Operation::KvHead => rest::kv::get(call).await,
        Operation::KvPut => rest::kv::put(call).await,
        Operation::KvPatch => rest::kv::patch(call).await,
        Operation::KvDelete => rest::kv::delete(call).await,
        Operation::KvList => rest::list::get(call).await,
        Operation::KvDeleteRange => rest::list::delete(call).await,
        Operation::Txn => rest::txn::post(call).await,
        Operation::WatchGet => rest::watch::get(call).await,
        Operation::HistoryGet => rest::history::get(call).await,
        Operation::LogGet => rest::changes::log(call).await,
        Operation::DiffGet => rest::changes::diff(call).await,
        Operation::Revert => rest::revert::post(call).await,
        Operation::CounterGet => rest::counters::get(call).await,
        Operation::CounterAdd => rest::counters::add(call).await,
        Operation::TtlGet => rest::ttl::get(call).await,
        Operation::TtlPut => rest::ttl::put(call).await,
        Operation::TtlDelete => rest::ttl::delete(call).await,
        Operation::LeaseGrant => rest::leases::grant(call).await,
        Operation::LeaseList => rest::leases::list(call).await,
        Operation::LeaseGet => rest::leases::get(call).await,
        Operation::LeaseRevoke => rest::leases::revoke(call).await,
        Operation::LeaseKeepalive => rest::leases::keep_alive(call).await,
        Operation::LeaseHold => rest::hold::post(call).await,
        Operation::RateGet => rest::ratelimits::get(call).await,
        Operation::RateTake => rest::ratelimits::take(call).await,
        Operation::RateReset => rest::ratelimits::reset(call).await,
        Operation::KvImport => rest::import::post(call).await,
        Operation::Compact => rest::maintenance::compact(call).await,
        Operation::Restore => rest::maintenance::restore(call).await,
        Operation::ClusterGet => rest::cluster::get(call).await,
        Operation::MemberList => rest::cluster::members(call).await,
        Operation::MemberAdd => rest::cluster::add(call).await,
        Operation::MemberGet => rest::cluster::member(call).await,
        Operation::MemberPatch => rest::cluster::patch(call).await,
        Operation::MemberRemove => rest::cluster::remove(call).await,
        Operation::MemberPromote => rest::cluster::promote(call).await,
        Operation::MemberReplace => rest::cluster::replace(call).await,
        Operation::LeaderMove => rest::cluster::leader(call).await,
        Operation::AuthGet => rest::auth::get(call).await,
        Operation::AuthPut => rest::auth::put(call).await,
        Operation::AuthWays => rest::auth::ways(call),
        Operation::AuthLogin => rest::auth::login(call).await,
        Operation::AuthLogout => rest::auth::logout(call).await,
        Operation::AuthWhoami => rest::auth::whoami(call).await,
        Operation::AuthCheck => rest::auth::check(call).await,
        Operation::AuthWho => rest::auth::who(call).await,
        Operation::AuthOidc => rest::oidc::post(call).await,
        Operation::UserList => rest::accounts::users(call).await,
        Operation::UserAdd => rest::accounts::add_user(call).await,
        Operation::UserGet => rest::accounts::user(call).await,
        Operation::UserPatch => rest::accounts::patch_user(call).await,
        Operation::UserDelete => rest::accounts::delete_user(call).await,
        Operation::RoleList => rest::accounts::roles(call).await,
        Operation::RoleAdd => rest::accounts::add_role(call).await,
        Operation::RoleGet => rest::accounts::role(call).await,
        Operation::RolePut => rest::accounts::put_role(call).await,
        Operation::RolePatch => rest::accounts::patch_role(call).await,
        Operation::RoleDelete => rest::accounts::delete_role(call).await,
        Operation::TokenList => rest::accounts::tokens(call).await,
        Operation::TokenAdd => rest::accounts::add_token(call).await,
        Operation::NamespaceList => rest::namespaces::get_all(call).await,
        Operation::NamespaceAdd => rest::namespaces::add(call).await,
        Operation::NamespaceGet => rest::namespaces::get(call).await,
        Operation::NamespacePatch => rest::namespaces::patch(call).await,
        Operation::NamespaceDelete => rest::namespaces::delete(call).await,
        Operation::TokenDelete => rest::accounts::delete_token(call).await,
        Operation::StatusGet => rest::maintenance::status(call).await,
        Operation::TopGet => rest::top::get(call).await,
        Operation::HashGet => rest::maintenance::hash(call).await,
        Operation::ConfigGet => rest::maintenance::config(call),
        Operation::LogLevelPut => rest::maintenance::log_level(call).await,
        Operation::SnapshotGet => rest::maintenance::snapshot(call).await,
        Operation::Livez | Operation::LivezCheck => ops::health::livez(call),
        Operation::Readyz | Operation::ReadyzCheck => ops::health::readyz(call).await,
        Operation::Health => ops::health::health(call).await,
        Operation::Version => ops::version(call),
        Operation::Metrics => ops::metrics::metrics(call),
        Operation::OpenapiYaml => ops::openapi::yaml(call),
        Operation::OpenapiJson => ops::openapi::json(call),
        Operation::Root => ops::root(call),
        Operation::LockList => rest::claims::list(call, ClaimKind::Lock).await,
        Operation::LockGet => rest::claims::get(call, ClaimKind::Lock).await,
        Operation::LockAcquire => rest::claims::acquire(call, ClaimKind::Lock).await,
        Operation::LockBreak => rest::claims::break_claims(call, ClaimKind::Lock).await,
        Operation::LockHold => rest::claims::hold(call, ClaimKind::Lock).await,
        Operation::LockClaimGet => rest::claims::claim_get(call, ClaimKind::Lock).await,
        Operation::LockRelease => rest::claims::release(call, ClaimKind::Lock).await,
        Operation::SemaphoreList => rest::claims::list(call, ClaimKind::Semaphore).await,
        Operation::SemaphoreGet => rest::claims::get(call, ClaimKind::Semaphore).await,
        Operation::SemaphoreAcquire => rest::claims::acquire(call, ClaimKind::Semaphore).await,
        Operation::SemaphoreBreak => rest::claims::break_claims(call, ClaimKind::Semaphore).await,
        Operation::SemaphoreHold => rest::claims::hold(call, ClaimKind::Semaphore).await,
        Operation::SemaphoreClaimGet => rest::claims::claim_get(call, ClaimKind::Semaphore).await,
        Operation::SemaphoreRelease => rest::claims::release(call, ClaimKind::Semaphore).await,
        Operation::ElectionList => rest::claims::list(call, ClaimKind::Election).await,
        Operation::ElectionGet => rest::claims::watch_leader(call).await,
        Operation::ElectionCampaign => rest::claims::acquire(call, ClaimKind::Election).await,
        Operation::ElectionHold => rest::claims::hold(call, ClaimKind::Election).await,
        Operation::ElectionObserve => rest::claims::observe(call).await,
        Operation::ElectionClaimGet => rest::claims::claim_get(call, ClaimKind::Election).await,
        Operation::ElectionProclaim => rest::claims::proclaim(call).await,
        Operation::ElectionResign => rest::claims::release(call, ClaimKind::Election).await,
    }
}

/// Who answered, and what the answer reflects.
fn stamp(headers: &mut HeaderMap, header: &Header) {
    headers.reserve(6);
    headers.insert(TENURE_REVISION, header.revision.into());
    headers.insert(TENURE_SERVED_BY, name_value(&header.member_name));
    if let Some(leader) = &header.leader_name {
        headers.insert(TENURE_LEADER, name_value(leader));
    }
    headers.insert(TENURE_TERM, header.term.into());
    if let Some(staleness_ms) = header.staleness_ms {
        headers.insert(TENURE_STALENESS_MS, staleness_ms.into());
    }
}

/// A member's name: percent-encoded where a header cannot hold it.
fn name_value(name: &str) -> HeaderValue {
    HeaderValue::try_from(name).unwrap_or_else(|_| {
        let encoded = utf8_percent_encode(name, CONTROLS).to_string();
        HeaderValue::try_from(encoded).unwrap_or(HeaderValue::from_static("unnamed"))
    })
}

/// The client's own id if it is short and harmless in a log line, else a new one.
fn request_id(headers: &HeaderMap, state: &State) -> String {
    given_id(headers).map_or_else(|| fresh_id(state.clock.wall_ms(), &*state.entropy), str::to_owned)
}

pub(super) fn given_id(headers: &HeaderMap) -> Option<&str> {
    let sane =
        |id: &&str| (1..=REQUEST_ID_BYTES_MAX).contains(&id.len()) && id.bytes().all(|byte| byte.is_ascii_graphic());
    headers.get(X_REQUEST_ID)?.to_str().ok().filter(sane)
}

fn fresh_id(wall_ms: u64, entropy: &dyn Entropy) -> String {
    let random = u128::from(entropy.next_u64()) << 64 | u128::from(entropy.next_u64());
    let mut text = [0; ulid::ULID_LEN];
    ulid::Ulid::from_parts(wall_ms, random).array_to_str(&mut text).to_owned()
}

/// HEAD: the same head, with the length of the body that is not sent.
fn without_body(response: hyper::Response<Body>) -> hyper::Response<Body> {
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
    use crate::env::SeededEntropy;

    #[test]
    fn fresh_ids_sort_by_time() {
        let entropy = SeededEntropy::new(7);
        let (older, newer) = (fresh_id(1_700_000_000_000, &entropy), fresh_id(1_700_000_000_001, &entropy));
        assert_eq!(older.len(), 26);
        assert!(older < newer);
    }

    #[test]
    fn the_wrong_method_gets_the_right_hint() {
        let problem = other_method(&Method::POST, "/v1/kv/a", &["GET", "HEAD", "PUT", "PATCH", "DELETE"]);
        let around = Around { mutates: false, revision: None, request_id: "", pretty: false };
        let text = String::from_utf8(problem.to_json(around)).unwrap();
        assert!(text.contains(r#""hint":"use PUT""#), "{text}");
    }

    #[test]
    fn a_name_that_no_header_can_hold_is_encoded() {
        assert_eq!(name_value("n1"), "n1");
        assert_eq!(name_value("knöt\n"), "knöt\n".replace('ö', "%C3%B6").replace('\n', "%0A"));
    }
}
