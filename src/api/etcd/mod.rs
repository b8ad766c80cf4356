//! The etcd v3 door: gRPC on the client port, and the JSON gateway, which is a codec in front of it.
//!
//! Invariants: one set of conversions and one table of errors serve both; what a call means is decided in
//! `service`. Streams are made outside the services' methods, whose lifetimes would have the compiler ask anew for each
//! whether all that they hold may be sent between threads. Every stream ends at shutdown, and holds a bounded part of what it has still to say. It must
//! not know REST's names, nor anything below `service`.

mod audited;
mod auth;
mod cluster;
mod concurrency;
mod convert;
mod errors;
mod gateway;
mod given;
mod health;
mod json;
mod kv;
mod lease;
mod maintenance;
mod measured;
mod pb;
mod pieces;
mod watch;

use super::access::{Credentials, client, is_on_call_method, method_admits};
use super::until::{Last, until};
use super::{State, addressed};
use crate::model::limits::{TIMEOUT_ETCD_MS, TIMEOUT_MAX_MS};
use crate::model::{AuthRefusal, Caller, Failure, Need, Rejection, Why};
use crate::net::{Encrypted, NoPlace};
use crate::service::audit::Trail;
use crate::service::auth::jwt::Bearer;
use crate::service::{Admission, Admits, Context, Service};
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use errors::{NO_LEADER, known, status};
use futures_util::stream::BoxStream;
use hyper::header::CONTENT_TYPE;
use hyper::{StatusCode, Version, http};
use pb::etcdserverpb as etcd;
use pieces::{Counting, outgoing};
use std::convert::Infallible;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;
use tonic::codec::CompressionEncoding;
use tonic::metadata::MetadataMap;
use tower::util::BoxCloneSyncService;

/// The stream of a call's answers.
type Answers<T> = BoxStream<'static, Result<T, Status>>;

/// What a request may be longer than a write: a message around it, and ranges of long keys.
const MESSAGE_OVERHEAD_BYTES: usize = 512 << 10;
/// A gRPC message's frame: a flag and the length.
const FRAME_HEAD: usize = 5;
/// What a request or answer costs besides its message.
const CALL_BYTES: usize = 512;

/// Whose refusals are answers on the stream, as etcd gives them.
const WATCH: &str = "/etcdserverpb.Watch/Watch";
/// Whose methods for anybody are about the namespace, too.
const AUTH: &str = "/etcdserverpb.Auth/";
const SNAPSHOT: &str = "/etcdserverpb.Maintenance/Snapshot";

/// What even a connection without a place may ask.
const HEALTH: &str = "/grpc.health.v1.Health/Check";

const PANICKED: &str = "etcdserver: this request failed inside";

/// Every service's code hangs on this: a cheap handle.
#[derive(Debug, Clone)]
pub(super) struct Door {
    state: Arc<State>,
    /// Of the namespace that is asked.
    service: Service,
    /// By what a namespace's clients reach it, which the members' addresses do not.
    url: Option<Arc<str>>,
    trail: Option<Arc<Trail>>,
}

#[derive(Clone)]
pub(super) struct Etcd {
    door: Door,
    reflection: Option<Reflection>,
    gateway: gateway::Gateway,
    message_bytes_max: usize,
}

type Reflecting = BoxCloneSyncService<Request, http::Response<tonic::body::Body>, Infallible>;

#[derive(Clone)]
struct Reflection {
    v1: Reflecting,
    v1alpha: Reflecting,
}

impl fmt::Debug for Etcd {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Etcd").finish_non_exhaustive()
    }
}

/// Has a service answer a request, which is bounded, may be compressed, and then counts as what comes out; answers are as
/// large as they must be.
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
    pub(super) fn new(state: Arc<State>) -> Self {
        let message_bytes_max = state.options.request_bytes_max.saturating_add(MESSAGE_OVERHEAD_BYTES);
        let door = Door { service: state.service.clone(), state, url: None, trail: None };
        Self { door, reflection: reflection(), gateway: gateway::Gateway::new(), message_bytes_max }
    }

    /// Answers a gRPC call, whichever service it is for.
    pub(super) async fn grpc(&self, request: Request) -> Response {
        // Whoever speaks HTTP/1.1 is no gRPC client; a page in a browser could be.
        if request.version() != Version::HTTP_2 {
            return plain(StatusCode::HTTP_VERSION_NOT_SUPPORTED, "gRPC needs HTTP/2\n");
        }
        self.call(request).await
    }

    /// Answers a request for one of the paths of etcd's JSON gateway.
    pub(super) async fn gateway(&self, request: Request) -> Response {
        self.gateway.answer(self, request).await
    }

    /// What a client is told of a call whose code panicked.
    pub(super) fn grpc_panicked() -> Response {
        Status::internal(PANICKED).into_http::<tonic::body::Body>().map(Body::new)
    }

    /// What a client is told that must speak TLS, and does not.
    pub(super) fn unprotected() -> Response {
        let status = Status::failed_precondition("etcdserver: this port speaks nothing but TLS: use https://");
        status.into_http::<tonic::body::Body>().map(Body::new)
    }

    pub(super) fn unavailable(request: &Request, why: &str) -> Response {
        let status = Status::unavailable(format!("etcdserver: {why}"));
        if is_grpc(request.headers()) {
            status.into_http::<tonic::body::Body>().map(Body::new)
        } else {
            gateway::refused(&status)
        }
    }

    pub(super) fn gateway_panicked() -> Response {
        gateway::refused(&Status::internal(PANICKED))
    }

    /// What answers in the namespace that is asked, and until when, if that has an end; or why nobody may ask. A watch
    /// tells it on its stream.
    async fn identify(&self, request: &mut Request) -> Result<(Door, Option<u64>), Status> {
        let (path, extensions) = (request.uri().path(), request.extensions());
        if path != HEALTH && extensions.get::<NoPlace>().is_some() {
            return Err(status(&Failure::not_proposed(Why::Overloaded)));
        }
        let named = addressed::namespace(request.uri(), request.headers(), extensions, &self.door.state);
        let named = named.map_err(|problem| Status::invalid_argument(format!("etcdserver: {}", problem.detail())))?;
        let admits = method_admits(path);
        if admits == Admits::Anybody {
            let service = match named.filter(|_| path.starts_with(AUTH)) {
                Some(name) => self.door.service.open(&name).await.map_err(|failure| unknown(&name, &failure))?,
                None => self.door.service.clone(),
            };
            return Ok((self.door.of(service, request), None));
        }
        let is_watch = path == WATCH;
        let naming = self.door.state.options.client_naming;
        let credentials = Credentials::of_grpc(request.headers()).map(|said| said.or_certificate(extensions, naming));
        let (from, trail) = (client(extensions), extensions.get::<Arc<Trail>>());
        let identified = match credentials {
            Ok(credentials) => {
                credentials.tell(trail);
                self.door.introduce(named.as_deref(), credentials, from, path, trail).await
            }
            Err(refusal) => Err(refusal.into()),
        };
        if let (Some(trail), Err(failure)) = (trail, &identified) {
            trail.failed(failure);
        }
        let (identity, service, ends_ms) = match identified {
            Ok((Bearer { caller, ends_ms }, service)) => (Identity(Ok(caller)), service, ends_ms),
            Err(failure) => match named {
                Some(name) if is_not_found(&failure) => return Err(unknown(&name, &failure)),
                _ if is_watch => (Identity(Err(failure)), self.door.service.clone(), None),
                _ => return Err(status(&failure)),
            },
        };
        // However it was named: a namespace's root is none of the cluster's.
        if service.namespace().is_some() && admits == Admits::Operators {
            return Err(self.door.of(service, request).failed(&Rejection::PermissionDenied(Need::Operate).into()));
        }
        let door = self.door.of(service, request);
        request.extensions_mut().insert(identity);
        Ok((door, ends_ms))
    }

    async fn call(&self, mut request: Request) -> Response {
        let metrics = &self.door.state.grpc;
        let Some(counted) = measured::begin(metrics, request.uri().path()) else { return self.answer(request).await };
        let trail = audited::begin(self.door.service(), &mut request);
        let answer = self.answer(measured::received(request, metrics)).await;
        if let Some(trail) = trail {
            audited::ended(&trail, answer.headers());
        }
        measured::sent(answer, counted)
    }

    async fn answer(&self, mut request: Request) -> Response {
        use tonic::codegen::Service as _;
        let (door, ends_ms) = match self.identify(&mut request).await {
            Ok(identified) => identified,
            Err(status) => return status.into_http::<tonic::body::Body>().map(Body::new),
        };
        let path = request.uri().path();
        let (counting, bytes, charged) = (Counting::of(path), self.message_bytes_max, door.service.clone());
        let service = path.strip_prefix('/').and_then(|path| path.split_once('/')).map_or("", |(service, _)| service);
        let answered = match service {
            "etcdserverpb.KV" => answered!(etcd::kv_server::KvServer::new(door), request, bytes),
            "etcdserverpb.Watch" => answered!(etcd::watch_server::WatchServer::new(door), request, bytes),
            "etcdserverpb.Lease" => answered!(etcd::lease_server::LeaseServer::new(door), request, bytes),
            "etcdserverpb.Cluster" => answered!(etcd::cluster_server::ClusterServer::new(door), request, bytes),
            "etcdserverpb.Maintenance" => {
                answered!(etcd::maintenance_server::MaintenanceServer::new(door), request, bytes)
            }
            "etcdserverpb.Auth" => answered!(etcd::auth_server::AuthServer::new(door), request, bytes),
            "v3lockpb.Lock" => answered!(pb::v3lockpb::lock_server::LockServer::new(door), request, bytes),
            "v3electionpb.Election" => {
                answered!(pb::v3electionpb::election_server::ElectionServer::new(door), request, bytes)
            }
            "grpc.health.v1.Health" => {
                answered!(pb::grpc::health::v1::health_server::HealthServer::new(door), request, bytes)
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
        let answer = outgoing(answered, counting, &charged);
        let Some(ends_ms) = ends_ms else { return answer };
        let left = Duration::from_millis(ends_ms.saturating_sub(self.door.state.clock.wall_ms()));
        answer.map(|body| until(body, left, Last::Trailers(run_out())))
    }
}

/// The last word to who has a token that ends while a stream is open.
fn run_out() -> http::HeaderMap {
    let mut trailers = http::HeaderMap::new();
    // A text that is known can be said.
    status(&AuthRefusal::InvalidToken.into()).add_header(&mut trailers).ok();
    trailers
}

/// Whether this request is for the etcd door, and for which side of it.
pub(super) fn is_grpc(headers: &http::HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

pub(super) fn is_gateway(path: &str) -> bool {
    path.starts_with("/v3/") || path.starts_with("/v3beta/")
}

fn plain(status: StatusCode, text: &'static str) -> Response {
    let mut response = Response::new(Body::from(text));
    *response.status_mut() = status;
    let kind = http::HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(CONTENT_TYPE, kind);
    response
}

fn reflection() -> Option<Reflection> {
    let builder =
        || tonic_reflection::server::Builder::configure().register_encoded_file_descriptor_set(pb::DESCRIPTORS);
    // Made from what the build has checked; without it everything else still serves.
    Some(Reflection {
        v1: BoxCloneSyncService::new(builder().build_v1().ok()?),
        v1alpha: BoxCloneSyncService::new(builder().build_v1alpha().ok()?),
    })
}

/// Who a call is from.
#[derive(Debug, Clone)]
struct Identity(Result<Caller, Failure>);

impl Identity {
    fn of<T>(request: &tonic::Request<T>) -> Result<Caller, Failure> {
        let identity = request.extensions().get::<Self>();
        identity.map_or(Ok(Caller::Anonymous), |Self(identity)| identity.clone())
    }
}

fn is_not_found(failure: &Failure) -> bool {
    matches!(failure, Failure::Rejected(Rejection::NamespaceNotFound(_)))
}

/// It may be made in a moment: a client goes on asking.
fn unknown(name: &str, failure: &Failure) -> Status {
    if is_not_found(failure) {
        Status::unavailable(format!("etcdserver: there is no namespace {name}"))
    } else {
        status(failure)
    }
}

impl Door {
    async fn introduce(
        &self,
        named: Option<&str>,
        credentials: Credentials,
        from: Option<IpAddr>,
        path: &str,
        trail: Option<&Arc<Trail>>,
    ) -> Result<(Bearer, Service), Failure> {
        let (bearer, service) = self.service.enter(named, credentials.shown(), from).await?;
        if let Some(trail) = trail {
            service.audit_caller(trail, &bearer.caller, credentials.shown());
            if let Some(name) = service.namespace() {
                trail.within(name);
            }
        }
        service
            .admit_for_duty(
                &bearer.caller,
                method_admits(path),
                is_on_call_method(path),
                Duration::from_millis(TIMEOUT_ETCD_MS),
            )
            .await?;
        Ok((bearer, service))
    }

    /// The same in the namespace of this service, as the request reached it.
    fn of(&self, service: Service, request: &Request) -> Self {
        let host = service.namespace().and_then(|_| addressed::host(request.uri(), request.headers()));
        let scheme = if request.extensions().get::<Encrypted>().is_some() { "https" } else { "http" };
        let url = host.map(|host| format!("{scheme}://{host}").into());
        Self { state: Arc::clone(&self.state), service, url, trail: request.extensions().get().cloned() }
    }

    fn service(&self) -> &Service {
        &self.service
    }

    fn failed(&self, failure: &Failure) -> Status {
        self.trail.iter().for_each(|trail| trail.failed(failure));
        status(failure)
    }

    fn admit(&self, bytes: usize) -> Result<Admission, Status> {
        self.service().admit(bytes.saturating_add(CALL_BYTES)).map_err(|failure| self.failed(&failure))
    }

    fn has_leader(&self) -> bool {
        self.service().leader_id().is_some()
    }

    /// The client asks to be refused, or cut off, while nobody leads.
    fn needs_leader(&self, metadata: &MetadataMap) -> bool {
        metadata.get("hasleader").is_some_and(|wanted| wanted == "true")
    }

    /// For a call with one answer: until when the client waits, and whether it goes on without a leader.
    fn context<T>(&self, request: &tonic::Request<T>) -> Result<Context, Status> {
        if self.needs_leader(request.metadata()) && !self.has_leader() {
            return Err(known(NO_LEADER));
        }
        let most = Duration::from_millis(TIMEOUT_MAX_MS);
        let timeout = deadline(request.metadata()).unwrap_or(Duration::from_millis(TIMEOUT_ETCD_MS)).min(most);
        let caller = Identity::of(request).map_err(|failure| self.failed(&failure))?;
        Ok(Context { trail: request.extensions().get().cloned(), ..Context::new(caller, timeout) })
    }

    /// For a stream, each of whose steps has its own time.
    fn stream_context<T>(&self, request: &tonic::Request<T>) -> Result<Context, Status> {
        if self.needs_leader(request.metadata()) && !self.has_leader() {
            return Err(known(NO_LEADER));
        }
        let caller = Identity::of(request).map_err(|failure| self.failed(&failure))?;
        let trail = request.extensions().get().cloned();
        Ok(Context { trail, ..Context::new(caller, Duration::from_millis(TIMEOUT_ETCD_MS)) })
    }
}

/// How long the client waits for the whole call: `grpc-timeout`, a number of at most eight digits and a unit.
fn deadline(metadata: &MetadataMap) -> Option<Duration> {
    let text = metadata.get("grpc-timeout")?.to_str().ok()?;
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

    /// A method without a row in the table of who may call it does not pass, and neither does a row without a method.
    #[test]
    fn every_method_says_who_may_call_it() {
        use crate::api::access::METHODS;
        use std::collections::BTreeSet;
        let pool = prost_reflect::DescriptorPool::decode(pb::DESCRIPTORS).unwrap();
        let served: BTreeSet<String> = pool
            .services()
            .flat_map(|service| service.methods().map(|method| method.full_name().to_owned()).collect::<Vec<_>>())
            .collect();
        let reflects = |name: &String| !name.starts_with("grpc.reflection.");
        let named: Vec<String> = METHODS
            .iter()
            .flat_map(|(service, methods, _)| methods.iter().map(move |method| format!("{service}.{method}")))
            .filter(reflects)
            .collect();
        let rows: BTreeSet<String> = named.iter().cloned().collect();
        assert_eq!(rows, served);
        assert_eq!(rows.len(), named.len(), "a method with two rows");
    }

    #[test]
    fn deadlines_are_read_and_nonsense_is_no_deadline() {
        let read = |text: &'static str| {
            let mut metadata = MetadataMap::new();
            metadata.insert("grpc-timeout", tonic::metadata::MetadataValue::from_static(text));
            deadline(&metadata)
        };
        assert_eq!(read("5S"), Some(Duration::from_secs(5)));
        assert_eq!(read("99999999H"), Some(Duration::from_secs(99_999_999 * 3600)));
        assert_eq!(read("250m"), Some(Duration::from_millis(250)));
        for text in ["", "S", "5", "5x", "-5S", "123456789S"] {
            assert_eq!(read(text), None, "{text:?}");
        }
    }
}
