//! The etcd v3 API: gRPC on the client port, and the JSON gateway, which is a codec in front of it.
//!
//! Invariants: both share one set of conversions and one error table, and `service` decides what a call means. Every
//! stream ends at shutdown and buffers a bounded amount of output. It must not know REST's names, or anything below
//! `service`.

mod audit;
mod auth;
mod call_metrics;
mod chunked_response;
mod cluster;
mod codec;
mod concurrency;
mod convert;
mod errors;
pub(super) mod gateway;
mod health;
mod kv;
mod lease;
mod login_namespace;
mod maintenance;
mod methods;
mod pb;
mod reflection;
mod relayed;
mod watch;

pub(super) use audit::ByGateway;
pub(super) use call_metrics::read_method_totals;

use super::State;
use super::access::check::{AccessCheck, IdentifiedCaller, IdentifyError, Protocol};
use super::access::credentials::Relayed;
use super::access::recheck::AccessRecheck;
use super::access::token_expiry::{TokenEnd, TokenLimits};
use super::access::{other_hosts, resolve_namespace};
use super::relay::{Continuation, Relay, RepeatableRequest, resume_after_moves};
use crate::headers::find_header;
use crate::long_request::LongRequest;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use errors::{NO_LEADER, etcd_error_to_status, failure_to_status, status_to_trailers, to_resumable_status};
use futures_util::future::BoxFuture;
use futures_util::stream::BoxStream;
use hyper::body::{Body as _, Frame};
use hyper::header::CONTENT_TYPE;
use hyper::{StatusCode, Version, http};
use methods::{Lasts, MethodDef, Retries, find_method};
use std::ops::ControlFlow;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::limits::{TIMEOUT_ETCD_MS, TIMEOUT_MAX_MS};
use tenure_model::{AuthRefusal, Caller, Failure, Rejection};
use tenure_net::{Encrypted, OverCapacity};
use tenure_service::audit::Trail;
use tenure_service::{Admission, Admits, Context, CountedRequest, Priority, Service};
use tonic::Status;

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
    method_metrics: call_metrics::MetricsByMethod,
}

impl Etcd {
    pub(super) fn new(state: Arc<State>, relay: Option<Arc<Relay>>) -> Self {
        let handler = GrpcHandler { service: state.service.clone(), state, url: None, trail: None };
        Self { handler, relay, method_metrics: call_metrics::MetricsByMethod::new() }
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
        let method @ &MethodDef { priority, .. } = find_method(request.uri().path());
        tenure_net::set_low_priority(priority == Priority::Bulk && !method.is_probe);
        if priority.is_essential() {
            OverCapacity::waive(&mut request);
        }
        let is_long = method.is_long();
        let admit = || LongRequest::admit(&self.handler.service, priority, request.extensions_mut());
        let long_request = match is_long.then(admit).transpose() {
            Ok(admitted) => admitted,
            Err(failure) => {
                // Unlike a REST client that is refused a hold, this one has no other way to renew.
                if priority == Priority::Renewal {
                    self.handler.service.delays().overload().record_refusal();
                }
                return status_response(refusal_to_status(method, &request, &failure));
            }
        };
        let is_relayed = request.extensions().get::<Relayed>().is_some();
        let is_refusal_to_retry = !is_relayed && find_retries(method, &request) == Retries::Always;
        if !is_relayed {
            Continuation::remove_from(request.headers_mut());
        }
        if method.is_login && !is_relayed {
            Box::pin(login_namespace::select_by_user_name(&mut request, &self.handler.state)).await;
        }
        // Leave a relayed login's error unchanged. The relay detects a move by its text, and rewords it afterwards.
        let is_login_to_retry = !is_relayed && method.is_login && !errors::asks_for_leader(request.headers());
        // A long call may outlast the time in which the cluster has only one group.
        let follows_moves = !is_relayed && (long_request.is_some() || self.handler.service.groups().has_others());
        let mut response = if follows_moves && method.is_known() {
            Box::pin(self.call_and_follow_moves(request, method)).await
        } else {
            self.call_with_audit_and_metrics(request, method).await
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

    async fn call_and_follow_moves(self: &Arc<Self>, request: Request, method: &'static MethodDef) -> Response {
        let (parts, body) = request.into_parts();
        let is_resumable = method.lasts == Lasts::Resumable;
        if is_resumable
            && !relayed::build_route(method.required_access).is_for_movable_namespace(&parts, &self.handler.state).await
        {
            return self.call_with_audit_and_metrics(Request::from_parts(parts, body), method).await;
        }
        // A chunk from the gateway holds a part of the byte budget, which a copy does not.
        let needs_copies = is_resumable || parts.extensions.get::<ByGateway>().is_some();
        let mut request = RepeatableRequest::new(Request::from_parts(parts, body), &self.handler.state);
        if needs_copies {
            request.keep_recent_copies();
        }
        let response = Arc::clone(self).call_with_repeats(&mut request, method).await;
        if !is_resumable || response.body().is_end_stream() {
            return response;
        }
        let etcd = Arc::clone(self);
        resume_after_moves(response, request, move |request| Arc::clone(&etcd).call_with_repeats(request, method))
    }

    /// Repeats the call if its namespace moves before it is answered.
    fn call_with_repeats<'a>(
        self: Arc<Self>,
        request: &'a mut RepeatableRequest,
        method: &'static MethodDef,
    ) -> BoxFuture<'a, Response> {
        let route = relayed::build_route(method.required_access);
        Box::pin(async move {
            loop {
                let mut response = self.call_with_audit_and_metrics(request.next_attempt(), method).await;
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
    async fn identify_caller(&self, request: &mut Request, method: &MethodDef) -> Result<AuthorizedCall, Status> {
        let (right, headers, extensions) = (method.required_access, request.headers(), request.extensions());
        if !method.is_probe && extensions.get::<OverCapacity>().is_some() {
            return Err(refusal_to_status(method, request, &self.handler.service.admission().reject_overloaded()));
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
            priority: method.priority,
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
                let resumable = to_resumable_status(&failure, errors::asks_for_leader(headers))
                    .filter(|_| method.refuses_on_stream);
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
            Err(IdentifyError::Throttled(_, rejection))
                if method.refuses_on_stream && extensions.get::<ByGateway>().is_none() =>
            {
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
        if !method.refuses_on_stream {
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

    async fn call_with_audit_and_metrics(&self, mut request: Request, method: &MethodDef) -> Response {
        let metrics = &self.handler.state.grpc;
        if let Some(relay) = self.relay.as_ref().filter(|_| self.handler.service.groups().has_others()) {
            request = match Box::pin(relayed::try_relay(&self.handler.state, relay, request, method)).await {
                ControlFlow::Break(response) => return response,
                ControlFlow::Continue(request) => request,
            };
        }
        if !method.is_known() {
            return self.dispatch_to_service(request, method).await;
        }
        let counted = self.method_metrics.begin_call(metrics, method);
        let trail = audit::begin_audit_trail(self.handler.service(), method, &mut request);
        let answer = self.dispatch_to_service(call_metrics::count_received_bytes(request, metrics), method).await;
        if let Some(trail) = trail {
            audit::end_trail_from_headers(&trail, answer.headers());
        }
        call_metrics::count_sent_bytes(answer, counted)
    }

    async fn dispatch_to_service(&self, mut request: Request, method: &MethodDef) -> Response {
        let AuthorizedCall { handler, token_limits, counted, access_recheck } =
            match self.identify_caller(&mut request, method).await {
                Ok(admitted) => admitted,
                Err(status) => return status_response(status),
            };
        let work = pin!(async {
            if method.waits_out_election && errors::asks_for_leader(request.headers()) {
                Box::pin(handler.service().membership().wait_out_election()).await;
            }
            (method.serve)(&handler, &mut request).await
        });
        let outcome = if method.lasts == Lasts::UntilClaimed {
            let outcome = token_limits.run_until_revoked(work).await;
            outcome.unwrap_or_else(|| Err(failure_to_status(&AuthRefusal::InvalidToken.into())))
        } else {
            let outcome = access_recheck.run(work, Result::is_ok).await;
            outcome.unwrap_or_else(|denial| Err(handler.audit_failure_to_status(&denial)))
        };
        let answer = outcome.unwrap_or_else(status_response);
        if audit::is_access_denied(answer.headers()) {
            counted.refund();
        }
        token_limits
            .limit_stream(answer, &*self.handler.state.clock, |end| Ok(Frame::trailers(token_end_trailers(end))))
    }
}

/// The gateway's clients repeat nothing by themselves.
fn find_retries(method: &MethodDef, request: &Request) -> Retries {
    let is_by_gateway = || request.extensions().get::<ByGateway>().is_some();
    if method.retries == Retries::Never || is_by_gateway() { Retries::Never } else { method.retries }
}

/// Returns the status for a call that the member has no room to open. If gRPC clients repeat such a call by themselves, it
/// is the status that makes them do so. `net` also retires a connection that gets this status, and the first request
/// of a new one has room.
fn refusal_to_status(method: &MethodDef, request: &Request, failure: &Failure) -> Status {
    let is_repeated = find_retries(method, request) != Retries::Never;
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

    fn message_bytes_max(&self) -> usize {
        self.state.options.request_bytes_max.saturating_add(MESSAGE_OVERHEAD_BYTES)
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

    /// Builds the context of a call that writes keys. It carries the fences in the metadata `tenure-fence`.
    fn key_write_context<T>(&self, request: &tonic::Request<T>) -> Result<Context, Status> {
        let fences = crate::rest::codec::fence::from_headers(request.metadata().as_ref())
            .map_err(|_| Status::invalid_argument("etcdserver: `tenure-fence` must have the form `name=token`"))?;
        Ok(Context { fences, ..self.unary_context(request)? })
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
