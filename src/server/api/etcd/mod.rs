//! The etcd v3 API: gRPC on the client port, and the JSON gateway, which is a codec in front of it.
//!
//! Invariants: both share one set of conversions and one error table, and `service` decides what a call means. Every
//! stream ends at shutdown and buffers a bounded amount of output. It must not know REST's names, or anything below
//! `service`.
//!
//! Streams are built outside the gRPC methods. Inside them, the methods' lifetimes would make the compiler repeat the
//! `Send` check of everything a stream holds.

mod audit;
mod auth;
mod call_metrics;
mod chunked_response;
mod cluster;
mod concurrency;
mod convert;
mod errors;
mod fast_path;
pub(super) mod gateway;
mod health;
mod incoming;
mod kv;
mod lease;
mod maintenance;
mod methods;
mod pb;
mod relayed;
mod streams;
mod watch;

pub(super) use audit::ByGateway;
pub(super) use call_metrics::read_method_totals;

use super::State;
use super::access::check::{AccessCheck, IdentifiedCaller, IdentifyError, Protocol};
use super::access::credentials::Relayed;
use super::access::recheck::AccessRecheck;
use super::access::required::RequiredAccess;
use super::access::token_expiry::{TokenEnd, TokenLimits};
use super::access::{other_hosts, resolve_namespace};
use super::relay::{Continuation, Relay, RepeatableRequest, resume_after_moves};
use crate::headers::find_header;
use crate::long_request::LongRequest;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use chunked_response::{BudgetPolicy, attach_final_body};
use errors::{
    NO_LEADER, etcd_error_to_status, failure_to_status, status_to_trailers, to_resumable_status, translate_size_error,
};
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use hyper::body::{Body as _, Frame};
use hyper::header::CONTENT_TYPE;
use hyper::{StatusCode, Version, http};
use methods::{
    AUTHENTICATE, CAMPAIGN, HEALTH_CHECK, KEEP_ALIVE, LOCK, OBSERVE, RANGE, REVOKE, TXN, UNKNOWN_METHOD_ACCESS, WATCH,
    find_method,
};
use pb::etcdserverpb as etcd;
use std::convert::Infallible;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;
use streams::handled_requests::HandledRequests;
use tenure_model::limits::{TIMEOUT_ETCD_MS, TIMEOUT_MAX_MS};
use tenure_model::{AuthRefusal, Caller, Failure, Rejection};
use tenure_net::{Encrypted, OverCapacity};
use tenure_service::audit::Trail;
use tenure_service::{Admission, Admits, Context, CountedRequest, Priority, Service};
use tonic::Status;
use tonic::codec::CompressionEncoding;
use tower::util::BoxCloneSyncService;

/// The response stream of a call.
type ResponseStream<T> = BoxStream<'static, Result<T, Status>>;

/// How much a message may exceed the write limit, to allow for its envelope and for ranges of long keys.
const MESSAGE_OVERHEAD_BYTES: usize = 512 << 10;
/// Fixed overhead that a request or response is charged in the byte budget, on top of its message.
const CALL_OVERHEAD_BYTES: usize = 512;

/// The handle that implements every gRPC service. It is cheap to clone.
#[derive(Debug, Clone)]
pub(super) struct GrpcHandler {
    state: Arc<State>,
    /// The service of the namespace that the request is for.
    service: Service,
    /// The URL by which the client reached its namespace. The members' own addresses do not lead there.
    url: Option<Arc<str>>,
    trail: Option<Arc<Trail>>,
}

pub(super) struct Etcd {
    handler: GrpcHandler,
    relay: Option<Arc<Relay>>,
    reflection: Option<Reflection>,
    method_metrics: call_metrics::MetricsByMethod,
    message_bytes_max: usize,
}

type ReflectionService = BoxCloneSyncService<Request, http::Response<tonic::body::Body>, Infallible>;

struct Reflection {
    v1: ReflectionService,
    v1alpha: ReflectionService,
}

impl fmt::Debug for Etcd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Etcd").finish_non_exhaustive()
    }
}

/// Calls a gRPC service. The request may be compressed, and its size limit applies after decompression. Responses have
/// no size limit.
macro_rules! answered {
    ($server:expr, $request:expr, $bytes:expr) => {
        $server
            .accept_compressed(CompressionEncoding::Gzip)
            .max_decoding_message_size($bytes)
            .max_encoding_message_size(usize::MAX)
            .call($request)
            .await
    };
}

impl Etcd {
    pub(super) fn new(state: Arc<State>, relay: Option<Arc<Relay>>) -> Self {
        let message_bytes_max = state.options.request_bytes_max.saturating_add(MESSAGE_OVERHEAD_BYTES);
        let door = GrpcHandler { service: state.service.clone(), state, url: None, trail: None };
        Self {
            handler: door,
            relay,
            reflection: build_reflection_services(),
            method_metrics: call_metrics::MetricsByMethod::new(),
            message_bytes_max,
        }
    }

    /// Handles a gRPC call to any service.
    pub(super) async fn serve_grpc(self: &Arc<Self>, mut request: Request) -> Response {
        // No gRPC client speaks HTTP/1.1, but a web page in a browser could.
        if request.version() != Version::HTTP_2 {
            return plain_text_response(StatusCode::HTTP_VERSION_NOT_SUPPORTED, "gRPC needs HTTP/2\n");
        }
        if request.method() != http::Method::POST {
            return post_required_response();
        }
        let priority = find_priority(request.uri().path());
        tenure_net::set_low_priority(priority == Priority::Bulk && request.uri().path() != HEALTH_CHECK);
        if priority.is_essential() {
            OverCapacity::waive(&mut request);
        }
        let is_long = is_long(request.uri().path());
        let admit = || LongRequest::admit(&self.handler.service, priority, request.extensions_mut());
        let long_request = match is_long.then(admit).transpose() {
            Ok(admitted) => admitted,
            Err(failure) => {
                // Unlike a REST client that is refused a hold, this one has no other way to renew.
                if priority == Priority::Renewal {
                    self.handler.service.delays().overload().record_refusal();
                }
                return status_response(refusal_to_status(&request, &failure));
            }
        };
        let is_relayed = request.extensions().get::<Relayed>().is_some();
        let is_refusal_to_retry = !is_relayed && is_retried_by_client(&request);
        if !is_relayed {
            Continuation::remove_from(request.headers_mut());
        }
        // Leave a relayed login's error unchanged. The relay detects a move by its text, and rewords it afterwards.
        let is_login_to_retry =
            !is_relayed && request.uri().path() == AUTHENTICATE && !errors::asks_for_leader(request.headers());
        // A long call may outlast the time in which the cluster has only one group.
        let follows_moves = !is_relayed && (long_request.is_some() || self.handler.service.groups().has_others());
        let mut response = if follows_moves && let Some(method) = find_method(request.uri().path()) {
            Box::pin(self.call_and_follow_moves(request, method.required_access)).await
        } else {
            self.call_with_audit_and_metrics(request).await
        };
        if is_login_to_retry {
            errors::make_login_retryable(response.headers_mut());
        }
        if is_refusal_to_retry && errors::make_refusal_retryable(response.headers_mut()) {
            // A new connection would meet the same limit, and cost a handshake.
            response.extensions_mut().insert(tenure_net::KeepConnection);
        }
        match long_request {
            Some(admitted) => admitted.attach_to(response),
            None => response,
        }
    }

    async fn call_and_follow_moves(self: &Arc<Self>, request: Request, access: RequiredAccess) -> Response {
        let (parts, body) = request.into_parts();
        let is_resumable = matches!(parts.uri.path(), OBSERVE | WATCH | KEEP_ALIVE);
        if is_resumable && !relayed::build_route(access).is_for_movable_namespace(&parts, &self.handler.state).await {
            return self.call_with_audit_and_metrics(Request::from_parts(parts, body)).await;
        }
        // A chunk from the gateway holds a part of the byte budget, which a copy does not.
        let needs_copies = is_resumable || parts.extensions.get::<ByGateway>().is_some();
        let mut request = RepeatableRequest::new(Request::from_parts(parts, body), &self.handler.state);
        if needs_copies {
            request.keep_recent_copies();
        }
        let response = Arc::clone(self).call_with_repeats(&mut request, access).await;
        if !is_resumable || response.body().is_end_stream() {
            return response;
        }
        let etcd = Arc::clone(self);
        resume_after_moves(response, request, move |request| Arc::clone(&etcd).call_with_repeats(request, access))
    }

    /// Repeats the call if its namespace moves before it is answered.
    fn call_with_repeats(
        self: Arc<Self>,
        request: &mut RepeatableRequest,
        access: RequiredAccess,
    ) -> BoxFuture<'_, Response> {
        let route = relayed::build_route(access);
        Box::pin(async move {
            loop {
                let mut response = self.call_with_audit_and_metrics(request.next_attempt()).await;
                request.take_progress(response.headers_mut());
                if !errors::may_mean_moved(response.headers())
                    || !request.prepare_repeat(|_| route, &self.handler.state).await
                {
                    return response;
                }
            }
        })
    }

    /// Runs the access check on a call, and notes the caller in the request's extensions.
    async fn identify_caller(&self, request: &mut Request, right: RequiredAccess) -> Result<AuthorizedCall, Status> {
        let (path, headers, extensions) = (request.uri().path(), request.headers(), request.extensions());
        // Health checks are served even when the port is over its limits on connections or requests.
        if path != HEALTH_CHECK && extensions.get::<OverCapacity>().is_some() {
            return Err(refusal_to_status(request, &self.handler.service.admission().reject_overloaded()));
        }
        let named = resolve_namespace::resolve_namespace(request.uri(), headers, extensions, &self.handler.state);
        let named = named.map_err(|problem| Status::invalid_argument(format!("etcdserver: {}", problem.detail())))?;
        let (named, trail) = (named.as_deref(), extensions.get::<Arc<Trail>>().map(Arc::as_ref));
        // The access check would answer `NotReady`, after which etcd's client opens its stream again and tells nobody.
        let is_behind = right.admits != Admits::Anybody && !self.handler.service.auth().is_mode_known();
        if is_behind && errors::asks_for_leader(headers) {
            Box::pin(self.handler.service.membership().wait_out_election()).await;
            if !self.handler.has_leader() {
                return Err(etcd_error_to_status(NO_LEADER));
            }
        }
        let check = AccessCheck {
            protocol: Protocol::Etcd,
            required_access: right,
            priority: find_priority(path),
            namespace: named,
            headers,
            extensions,
            trail,
            find_timeout: &|| parse_grpc_timeout(headers),
        };
        let checked = check.identify_and_authorize(&self.handler.state).await;
        let failure = match checked {
            Ok(IdentifiedCaller { permission: Ok(()), caller, service, token_limits, counted, access_recheck }) => {
                request.extensions_mut().insert(Identity(Ok(caller)));
                return Ok(AuthorizedCall {
                    handler: self.handler.for_request(service, request),
                    token_limits,
                    counted,
                    access_recheck,
                });
            }
            Ok(IdentifiedCaller { permission: Err(failure), .. }) => failure,
            Err(IdentifyError::Namespace(failure)) => {
                let resumable =
                    to_resumable_status(&failure, errors::asks_for_leader(headers)).filter(|_| path == WATCH);
                let status = resumable.or_else(|| missing_namespace_status(named, &failure));
                return Err(status.unwrap_or_else(|| failure_to_status(&failure)));
            }
            Err(IdentifyError::MalformedCredentials(refusal)) => refusal.into(),
            Err(IdentifyError::Entry(failure)) => failure,
            Err(IdentifyError::LoopbackOnly) => {
                let message = format!(
                    "etcdserver: {}: {}",
                    other_hosts::PROBLEM,
                    other_hosts::describe_ways_out(&self.handler.state)
                );
                return Err(Status::permission_denied(message));
            }
            Err(IdentifyError::Throttled(_, rejection)) if path == WATCH && extensions.get::<ByGateway>().is_none() => {
                // A refusal on the stream would end the client's watch for good.
                return Err(failure_to_status(&rejection.into()));
            }
            Err(IdentifyError::Throttled(_, rejection)) => rejection.into(),
        };
        if let Some(trail) = trail {
            trail.record_access_denial(&failure);
        }
        if let Some(status) = missing_namespace_status(named, &failure) {
            return Err(status);
        }
        if path != WATCH {
            return Err(failure_to_status(&failure));
        }
        if let Some(status) = to_resumable_status(&failure, errors::asks_for_leader(headers)) {
            return Err(status);
        }
        // A watch reports the refusal on its stream, as etcd does.
        request.extensions_mut().insert(Identity(Err(failure)));
        Ok(AuthorizedCall {
            handler: self.handler.for_request(self.handler.service.clone(), request),
            token_limits: TokenLimits::default(),
            counted: CountedRequest::default(),
            access_recheck: AccessRecheck::default(),
        })
    }

    async fn call_with_audit_and_metrics(&self, mut request: Request) -> Response {
        let metrics = &self.handler.state.grpc;
        let method = find_method(request.uri().path());
        let access = method.map_or(UNKNOWN_METHOD_ACCESS, |method| method.required_access);
        if let Some(relay) = self.relay.as_ref().filter(|_| self.handler.service.groups().has_others()) {
            request = match Box::pin(relayed::try_relay(&self.handler.state, relay, request, access)).await {
                ControlFlow::Break(response) => return response,
                ControlFlow::Continue(request) => request,
            };
        }
        let Some(method) = method else { return self.dispatch_to_service(request, access).await };
        let counted = self.method_metrics.begin_call(metrics, method);
        let trail = audit::begin_audit_trail(self.handler.service(), method, &mut request);
        let answer = self.dispatch_to_service(call_metrics::count_received_bytes(request, metrics), access).await;
        if let Some(trail) = trail {
            audit::end_trail_from_headers(&trail, answer.headers());
        }
        call_metrics::count_sent_bytes(answer, counted)
    }

    async fn dispatch_to_service(&self, mut request: Request, right: RequiredAccess) -> Response {
        let AuthorizedCall { handler: door, token_limits, counted, access_recheck } =
            match self.identify_caller(&mut request, right).await {
                Ok(admitted) => admitted,
                Err(status) => return status_response(status),
            };
        let answer = match fast_path::try_serve_directly(&door, &mut request, self.message_bytes_max).await {
            Some(answer) => answer,
            None if matches!(request.uri().path(), LOCK | CAMPAIGN) => {
                let mut wait = Box::pin(self.serve_with_tonic(door, request));
                let answer = token_limits.run_until_revoked(wait.as_mut()).await;
                answer.unwrap_or_else(|| status_response(failure_to_status(&AuthRefusal::InvalidToken.into())))
            }
            None => {
                let trail = door.trail.clone();
                let mut work = Box::pin(self.serve_with_tonic(door, request));
                let answer = access_recheck.run(work.as_mut(), |answer| audit::is_success(answer.headers())).await;
                answer.unwrap_or_else(|denial| {
                    trail.inspect(|trail| trail.record_access_denial(&denial));
                    status_response(failure_to_status(&denial))
                })
            }
        };
        if audit::is_access_denied(answer.headers()) {
            counted.refund();
        }
        token_limits
            .limit_stream(answer, &*self.handler.state.clock, |end| Ok(Frame::trailers(token_end_trailers(end))))
    }

    async fn serve_with_tonic(&self, handler: GrpcHandler, mut request: Request) -> Response {
        use tonic::codegen::Service as _;
        // A dead leader's clients all arrive during the election, and those with a password log in before each stream.
        // Refusing them would end their watches, and make them all open new connections.
        if matches!(request.uri().path(), WATCH | KEEP_ALIVE | AUTHENTICATE)
            && errors::asks_for_leader(request.headers())
        {
            handler.service().membership().wait_out_election().await;
        }
        if matches!(request.uri().path(), WATCH | KEEP_ALIVE) {
            request = HandledRequests::track(request, handler.service());
        }
        let request = incoming::charge_messages(request, handler.service(), self.message_bytes_max);
        let path = request.uri().path();
        let (budget_policy, bytes, budget_service) =
            (BudgetPolicy::for_method(path), self.message_bytes_max, handler.service.clone());
        let service = path.strip_prefix('/').and_then(|path| path.split_once('/')).map_or("", |(service, _)| service);
        let answered = match service {
            "etcdserverpb.KV" if path == TXN => Ok(kv::large_txn::serve_txn(handler, request, bytes).await),
            "etcdserverpb.KV" => answered!(etcd::kv_server::KvServer::new(handler), request, bytes),
            "etcdserverpb.Watch" if path == WATCH => Ok(watch::serve_watch(handler, request, bytes).await),
            "etcdserverpb.Watch" => Ok(Status::unimplemented("").into_http()),
            "etcdserverpb.Lease" if path == KEEP_ALIVE => Ok(lease::serve_keep_alive(handler, request, bytes).await),
            "etcdserverpb.Lease" => answered!(etcd::lease_server::LeaseServer::new(handler), request, bytes),
            "etcdserverpb.Cluster" => answered!(etcd::cluster_server::ClusterServer::new(handler), request, bytes),
            "etcdserverpb.Maintenance" => {
                answered!(etcd::maintenance_server::MaintenanceServer::new(handler), request, bytes)
            }
            "etcdserverpb.Auth" => answered!(etcd::auth_server::AuthServer::new(handler), request, bytes),
            "v3lockpb.Lock" => answered!(pb::v3lockpb::lock_server::LockServer::new(handler), request, bytes),
            "v3electionpb.Election" => {
                answered!(pb::v3electionpb::election_server::ElectionServer::new(handler), request, bytes)
            }
            "grpc.health.v1.Health" => {
                answered!(pb::grpc::health::v1::health_server::HealthServer::new(handler), request, bytes)
            }
            "grpc.reflection.v1.ServerReflection" if let Some(reflection) = &self.reflection => {
                reflection.v1.clone().call(request).await
            }
            "grpc.reflection.v1alpha.ServerReflection" if let Some(reflection) = &self.reflection => {
                reflection.v1alpha.clone().call(request).await
            }
            unknown => Ok(Status::unimplemented(format!("unknown service {unknown}")).into_http()),
        };
        let answered: http::Response<tonic::body::Body> = answered.unwrap_or_else(|never| match never {});
        if let Some(status) = Status::from_header_map(answered.headers()).as_ref().and_then(translate_size_error) {
            return status_response(status);
        }
        attach_final_body(answered, budget_policy, &budget_service)
    }
}

/// Whether a request may stay open indefinitely. Such requests have a memory budget, and a relay does not
/// wait for them at shutdown.
fn is_long(path: &str) -> bool {
    matches!(path, LOCK | CAMPAIGN | OBSERVE | WATCH | KEEP_ALIVE)
}

fn find_priority(path: &str) -> Priority {
    find_method(path).map_or(Priority::Bulk, |method| method.priority)
}

/// Whether a client needs this call to keep its leases and watches, and repeats it by itself after `Unavailable`.
fn is_retried_by_client(request: &Request) -> bool {
    matches!(request.uri().path(), WATCH | KEEP_ALIVE | OBSERVE | REVOKE | AUTHENTICATE)
        && request.extensions().get::<ByGateway>().is_none()
}

/// Returns the status for a call that the member has no room to open. If gRPC clients repeat such a call by themselves, it
/// is the status that makes them do so. `net` also retires a connection that gets this status, and the first request
/// of a new one has room.
fn refusal_to_status(request: &Request, failure: &Failure) -> Status {
    let is_grpc_range = request.uri().path() == RANGE && request.extensions().get::<ByGateway>().is_none();
    let is_repeated = is_grpc_range || is_retried_by_client(request);
    if is_repeated { etcd_error_to_status(errors::OVERLOADED) } else { failure_to_status(failure) }
}

/// A call that has passed the access check.
struct AuthorizedCall {
    handler: GrpcHandler,
    token_limits: TokenLimits,
    counted: CountedRequest,
    access_recheck: AccessRecheck,
}

/// A revocation is reported as unavailable. Only then does etcd's client open its streams again, with a new token if it
/// has a password. It needs that after a restore that has ended its login.
fn token_end_trailers(end: TokenEnd) -> http::HeaderMap {
    status_to_trailers(&match end {
        TokenEnd::Expired => failure_to_status(&AuthRefusal::InvalidToken.into()),
        TokenEnd::Revoked => unavailable_status("the auth token was revoked"),
    })
}

/// Builds a gRPC response that has only a status.
pub(super) fn status_response(status: Status) -> Response {
    status.into_http::<tonic::body::Body>().map(Body::new)
}

pub(super) fn panic_status() -> Status {
    Status::internal("etcdserver: the request failed with an internal error")
}

pub(super) fn tls_required_status() -> Status {
    Status::failed_precondition("etcdserver: this port accepts only TLS connections: use https://")
}

pub(super) fn unavailable_status(why: &str) -> Status {
    Status::unavailable(format!("etcdserver: {why}"))
}

/// Returns true for a gRPC request. `is_gateway_path` detects requests for the JSON gateway.
pub(super) fn is_grpc(headers: &http::HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

pub(super) fn is_gateway_path(path: &str) -> bool {
    path.starts_with("/v3/") || path.starts_with("/v3beta/")
}

fn post_required_response() -> Response {
    let mut response = plain_text_response(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    response.headers_mut().insert(hyper::header::ALLOW, http::HeaderValue::from_static("POST"));
    response
}

fn plain_text_response(status: StatusCode, text: &'static str) -> Response {
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = status;
    let kind = http::HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

fn build_reflection_services() -> Option<Reflection> {
    let builder =
        || tonic_reflection::server::Builder::configure().register_encoded_file_descriptor_set(pb::DESCRIPTORS);
    // The build has validated the descriptors. If this fails anyway, everything but reflection still works.
    Some(Reflection {
        v1: BoxCloneSyncService::new(builder().build_v1().ok()?),
        v1alpha: BoxCloneSyncService::new(builder().build_v1alpha().ok()?),
    })
}

/// The caller of a request, or the reason why it was refused.
#[derive(Debug, Clone)]
struct Identity(Result<Caller, Failure>);

impl Identity {
    fn caller_from_request<T>(request: &tonic::Request<T>) -> Result<Caller, Failure> {
        let identity = request.extensions().get::<Self>();
        identity.map_or(Ok(Caller::Anonymous), |Self(identity)| identity.clone())
    }
}

/// A namespace that does not exist is reported as unavailable. It may be created in a moment, and clients then retry.
fn missing_namespace_status(named: Option<&str>, failure: &Failure) -> Option<Status> {
    let name = named.filter(|_| matches!(failure, Failure::Rejected(Rejection::NamespaceNotFound(_))))?;
    Some(unavailable_status(&format!("namespace {name} does not exist")))
}

impl GrpcHandler {
    /// Returns a handle for one request in the namespace of `service`.
    fn for_request(&self, service: Service, request: &Request) -> Self {
        let host = service.namespace().and_then(|_| resolve_namespace::request_host(request.uri(), request.headers()));
        let scheme = if request.extensions().get::<Encrypted>().is_some() { "https" } else { "http" };
        let url = host.map(|host| format!("{scheme}://{host}").into());
        Self { state: Arc::clone(&self.state), service, url, trail: request.extensions().get().cloned() }
    }

    fn service(&self) -> &Service {
        &self.service
    }

    fn audit_failure_to_status(&self, failure: &Failure) -> Status {
        self.trail.iter().for_each(|trail| trail.record_access_denial(failure));
        failure_to_status(failure)
    }

    /// Reserves part of the member's byte budget for a request.
    fn reserve_byte_budget(&self, bytes: usize) -> Result<Admission, Status> {
        let admitted = self.service().admission().admit_request(bytes.saturating_add(CALL_OVERHEAD_BYTES));
        admitted.map_err(|failure| self.audit_failure_to_status(&failure))
    }

    fn reserve_response_budget(&self, bytes: usize, priority: Priority) -> Result<Admission, Status> {
        let admitted = self.service().admission().admit_as(priority, bytes.saturating_add(CALL_OVERHEAD_BYTES));
        admitted.map_err(|failure| self.audit_failure_to_status(&failure))
    }

    fn has_leader(&self) -> bool {
        self.service().membership().leader_id().is_some()
    }

    /// Builds the context of a unary call, with the client's deadline. Fails if the client requires a leader and there
    /// is none.
    fn unary_context<T>(&self, request: &tonic::Request<T>) -> Result<Context, Status> {
        let most = Duration::from_millis(TIMEOUT_MAX_MS);
        let timeout =
            parse_grpc_timeout(request.metadata().as_ref()).unwrap_or(Duration::from_millis(TIMEOUT_ETCD_MS)).min(most);
        Ok(Context { timeout, ..self.stream_context(request)? })
    }

    /// Builds the context of a stream. The timeout applies to each step separately.
    fn stream_context<T>(&self, request: &tonic::Request<T>) -> Result<Context, Status> {
        if errors::asks_for_leader(request.metadata().as_ref()) && !self.has_leader() {
            return Err(etcd_error_to_status(NO_LEADER));
        }
        let caller =
            Identity::caller_from_request(request).map_err(|failure| self.audit_failure_to_status(&failure))?;
        let trail = request.extensions().get().cloned();
        Ok(Context { trail, ..Context::new(caller, Duration::from_millis(TIMEOUT_ETCD_MS)) })
    }
}

/// Parses `grpc-timeout`, the client's deadline for the whole call: at most eight digits and a unit.
fn parse_grpc_timeout(headers: &http::HeaderMap) -> Option<Duration> {
    let text = find_header(headers, "grpc-timeout")?.to_str().ok()?;
    let (number, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let number: u64 = number.parse().ok().filter(|_| number.len() <= 8)?;
    Some(match unit {
        "H" => Duration::from_secs(number * 3600),
        "M" => Duration::from_secs(number * 60),
        "S" => Duration::from_secs(number),
        "m" => Duration::from_millis(number),
        "u" => Duration::from_micros(number),
        "n" => Duration::from_nanos(number),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every gRPC method has a row in `METHODS`, and every row has a method.
    #[test]
    fn every_grpc_method_has_exactly_one_access_rule() {
        use std::collections::BTreeSet;
        let pool = prost_reflect::DescriptorPool::decode(pb::DESCRIPTORS).unwrap();
        let served: BTreeSet<String> = pool
            .services()
            .flat_map(|service| service.methods().map(|method| method.full_name().to_owned()).collect::<Vec<_>>())
            .collect();
        let reflects = |name: &String| !name.starts_with("grpc.reflection.");
        let full_name = |method: &methods::MethodDef| format!("{}.{}", method.service_name(), method.name());
        let named: Vec<String> = methods::METHODS.iter().map(full_name).filter(reflects).collect();
        let rows: BTreeSet<String> = named.iter().cloned().collect();
        assert_eq!(rows, served);
        assert_eq!(rows.len(), named.len(), "a method with two rows");
    }

    #[test]
    fn grpc_timeout_is_parsed_and_ignored_if_invalid() {
        let read = |text: &'static str| {
            let mut metadata = tonic::metadata::MetadataMap::new();
            metadata.insert("grpc-timeout", tonic::metadata::MetadataValue::from_static(text));
            parse_grpc_timeout(metadata.as_ref())
        };
        assert_eq!(read("5S"), Some(Duration::from_secs(5)));
        assert_eq!(read("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        assert_eq!(read("250m"), Some(Duration::from_millis(250)));
        for text in ["", "S", "5", "5x", "-5S", "123456789S"] {
            assert_eq!(read(text), None, "{text:?}");
        }
    }
}
