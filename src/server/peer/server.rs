//! The server side of the peer port: checks incoming requests and passes them on.
//!
//! Until this member belongs to a cluster, only `Meet` requests are answered. Invariants: a request that fails the
//! handshake is refused with the reason and never reaches a handler; a snapshot stream ends if its sender goes silent;
//! a request that is not in the peer protocol gets an explanation, and is logged once.

use super::admission::{Caller, JoinTimeKeys};
use super::codec::{Call, CallResponse as Answered, Message, MessageCodec};
use super::frames;
use super::handler::{Answerer, answer_call};
use super::hello::{HandshakeError, Hello, Identity};
use super::introduction::Introduction;
use super::recent_admissions::RecentAdmissions;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_env::Clock;
use tenure_model::limits;
use tenure_net::relay::{RelayHandler, RelayReply, box_relay_body};
use tenure_net::tls::{Certificate, MemberTls, verify_endorsement};
use tenure_net::{Client, LogThrottle, Unprotected, accept_upgrade, is_upgrade_request};
use tenure_raft::{Lane, PlantedBug, TransportError};
use tenure_telemetry::peers::PeerMetrics;
use tonic::body::Body;
use tonic::codegen::http::{self, HeaderValue, StatusCode, header};
use tonic::codegen::{self, BoxStream as AnswerStream, StdError};
use tonic::metadata::MetadataMap;
use tonic::server::{Grpc, StreamingService, UnaryService};
use tonic::{Request, Response, Status, Streaming};

/// The gRPC methods of the peer port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum PeerMethod {
    /// Any number of calls between members of one cluster, multiplexed over one stream. A caller may ask for the
    /// frame protocol here instead.
    Exchange,
    /// Unary requests between members that are not in one cluster yet.
    Meet,
    /// A stream of requests on one lane.
    Stream(Lane),
    /// A client's request that another member passes on. It is plain HTTP/2, and only a refusal is in gRPC's format.
    Relay,
}

pub(super) const EXCHANGE: &str = "/tenure.peer.v1.Peer/Exchange";
pub(super) const MEET: &str = "/tenure.peer.v1.Peer/Meet";
pub(super) const RELAY: &str = "/tenure.peer.v1.Peer/Relay";
const APPEND: &str = "/tenure.peer.v1.Peer/Append";
const CONTROL: &str = "/tenure.peer.v1.Peer/Control";
const SNAPSHOT: &str = "/tenure.peer.v1.Peer/Snapshot";

pub(super) const PEER_METHODS: [(&str, PeerMethod); 6] = [
    (EXCHANGE, PeerMethod::Exchange),
    (MEET, PeerMethod::Meet),
    (RELAY, PeerMethod::Relay),
    (APPEND, PeerMethod::Stream(Lane::Append)),
    (CONTROL, PeerMethod::Stream(Lane::Control)),
    (SNAPSHOT, PeerMethod::Stream(Lane::Snapshot)),
];

/// The header that carries the caller's `Introduction`, if it has one.
pub(super) const INTRODUCTION_HEADER: &str = "tenure-introduction";
/// The header that names the sender's member key, if that differs from its TLS key. Callers send it, and so do
/// responses to `Meet`.
const KEY_HEADER: &str = "tenure-key";
/// The refusal of a member that is still starting. It is no cause for concern.
pub(super) const NOT_READY_MESSAGE: &str = "the member is not ready for its peers yet";
/// A `Meet` request is read before its sender is known, and a connection may carry thousands at once.
const MEET_BYTES_MAX: usize = 64 << 10;
/// The next chunk of a snapshot must arrive within this time.
const SNAPSHOT_IDLE_TIMEOUT: Duration = Duration::from_secs(20);

pub(super) fn lane_path(lane: Lane) -> &'static str {
    match lane {
        Lane::Append => APPEND,
        Lane::Control => CONTROL,
        Lane::Snapshot => SNAPSHOT,
    }
}

/// Adds the header that names this member's key, if that differs from its TLS key.
pub(super) fn add_endorsement_header(vouched: Option<&str>, metadata: &mut MetadataMap) {
    if let Some(vouched) = vouched.and_then(|text| text.parse().ok()) {
        metadata.insert(KEY_HEADER, vouched);
    }
}

/// Handles a `Meet` request. It gets the request, the hash of the caller's key and the caller's
/// address, and returns the response or the reason for refusing.
pub type MeetHandler =
    Arc<dyn Fn(Bytes, u128, Option<IpAddr>) -> BoxFuture<'static, Result<Bytes, String>> + Send + Sync>;

/// The server side of the peer port. It is cheap to clone.
#[derive(Clone)]
pub struct PeerServer(Arc<Inner>);

struct Inner {
    cluster: OnceLock<ClusterContext>,
    meet_handler: MeetHandler,
    relay_handler: OnceLock<RelayHandler>,
    recent_relays: RecentAdmissions,
    tls: MemberTls,
    log_throttle: LogThrottle,
    metrics: PeerMetrics,
}

#[derive(Debug)]
struct ClusterContext {
    me: Identity,
    join_time_keys: JoinTimeKeys,
    answerer: Arc<dyn Answerer>,
}

impl Debug for PeerServer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Door").field("inside", &self.0.cluster).finish_non_exhaustive()
    }
}

impl PeerServer {
    #[must_use]
    pub fn new(meeting: MeetHandler, tls: MemberTls, clock: Arc<dyn Clock>, metrics: PeerMetrics) -> Self {
        Self(Arc::new(Inner {
            cluster: OnceLock::new(),
            meet_handler: meeting,
            relay_handler: OnceLock::new(),
            recent_relays: RecentAdmissions::new(clock.clone()),
            tls,
            log_throttle: LogThrottle::new(clock),
            metrics,
        }))
    }

    /// Starts admitting members of this cluster.
    pub fn start_admitting(&self, me: Identity, met: JoinTimeKeys, answerer: Arc<dyn Answerer>) {
        // The node calls this only once.
        drop(self.0.cluster.set(ClusterContext { me, join_time_keys: met, answerer }));
    }

    /// Starts serving the requests that members relay. Only the first call counts.
    pub fn set_relay_handler(&self, handler: RelayHandler) {
        self.0.relay_handler.get_or_init(|| handler);
    }

    /// Answers one request on the peer port.
    pub async fn handle<B>(self, request: http::Request<B>) -> http::Response<Body>
    where
        B: codegen::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<StdError> + Send,
    {
        let asked = PEER_METHODS.iter().find(|(path, _)| *path == request.uri().path());
        match asked.map(|(_, entrance)| *entrance) {
            Some(PeerMethod::Exchange) if is_upgrade_request(request.headers(), frames::PROTOCOL) => {
                self.upgrade_to_frames(request)
            }
            Some(PeerMethod::Exchange) => {
                self.build_grpc_server::<Answered, Call>().streaming(ExchangeService(self), request).await
            }
            Some(PeerMethod::Meet) => {
                let mut server = self.build_grpc_server::<Bytes, Bytes>().max_decoding_message_size(MEET_BYTES_MAX);
                server.unary(MeetService(self), request).await
            }
            Some(PeerMethod::Stream(lane)) => {
                self.build_grpc_server::<Bytes, Bytes>().streaming(LaneService { server: self, lane }, request).await
            }
            Some(PeerMethod::Relay) => self.serve_relay(request).await.unwrap_or_else(Status::into_http),
            None => self.reject_non_peer_request(&request),
        }
    }

    /// An empty request only asks whether the caller is admitted. Its response states this member's identity.
    async fn serve_relay<B>(self, request: http::Request<B>) -> Result<http::Response<Body>, Status>
    where
        B: codegen::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<StdError> + Send,
    {
        let (parts, body) = request.into_parts();
        let tls_key = parts.extensions.get::<Certificate>().map(|Certificate(about)| about.key_hash);
        let is_admitted = !body.is_end_stream() && tls_key.is_some_and(|key| self.0.recent_relays.contains(key));
        let mut metadata = MetadataMap::new();
        if !is_admitted {
            match self.admit_caller(&Request::from_parts(
                MetadataMap::from_headers(parts.headers),
                parts.extensions,
                (),
            )) {
                Ok(Admitted { hello, .. }) => Hello::insert_header(&hello.to_header(), &mut metadata),
                Err(_) if PlantedBug::RelayAdmitsAnybody.is_active() => {}
                Err(refusal) => return Err(refusal),
            }
            tls_key.into_iter().for_each(|key| self.0.recent_relays.insert(key));
        }
        let handler = self.0.relay_handler.get().ok_or_else(|| Status::failed_precondition(NOT_READY_MESSAGE))?;
        let mut response = http::Response::new(Body::empty());
        if body.is_end_stream() {
            *response.headers_mut() = metadata.into_headers();
            return Ok(response);
        }
        let RelayReply { body, probe } = handler(box_relay_body(body)).await;
        *response.body_mut() = Body::new(body);
        if let Some(probe) = probe {
            response.extensions_mut().insert(probe);
        }
        Ok(response)
    }

    /// Switches the connection to the frame protocol. A refusal is the same as in gRPC.
    fn upgrade_to_frames<B>(self, request: http::Request<B>) -> http::Response<Body> {
        let metadata = MetadataMap::from_headers(request.headers().clone());
        let caller = Request::from_parts(metadata, request.extensions().clone(), ());
        let Admitted { answerer, hello } = match self.admit_caller(&caller) {
            Ok(admitted) => admitted,
            Err(refusal) => return refusal.into_http(),
        };
        let mut response = accept_upgrade(request, frames::PROTOCOL, move |connection| {
            Box::pin(async move {
                let is_admitted = || self.admit_caller(&caller).is_ok();
                let error = frames::run_responder(connection, answerer, is_admitted, &self.0.metrics).await;
                tracing::debug!(%error, "a peer's connection ended");
            })
        });
        let mut metadata = MetadataMap::new();
        Hello::insert_header(&hello.to_header(), &mut metadata);
        response.headers_mut().extend(metadata.into_headers());
        response
    }

    fn build_grpc_server<E: Message, D: Message>(&self) -> Grpc<MessageCodec<E, D>> {
        Grpc::new(MessageCodec::new(&self.0.metrics))
            .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
    }

    fn reject_non_peer_request<B>(&self, request: &http::Request<B>) -> http::Response<Body> {
        if self.0.log_throttle.should_log("a client") {
            let (method, path) = (request.method(), request.uri().path());
            tracing::warn!(
                %method,
                path,
                "a client connected to the peer port; clients must use the --listen-client address"
            );
        }
        let text = "this is the port for other members; clients must use the --listen-client address\n";
        let mut answer = http::Response::new(Body::new(text.to_owned()));
        *answer.status_mut() = StatusCode::MISDIRECTED_REQUEST;
        answer.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        answer
    }

    fn admit_caller<T>(&self, request: &Request<T>) -> Result<Admitted, Status> {
        let Some(ClusterContext { me, join_time_keys: met, answerer }) = self.0.cluster.get() else {
            return Err(Status::failed_precondition(NOT_READY_MESSAGE));
        };
        let refuse = |HandshakeError(why): HandshakeError| {
            if self.0.log_throttle.should_log(&why) {
                tracing::warn!("a member was refused at the peer port: {why}");
            }
            why
        };
        let hello =
            Hello::from_metadata(request.metadata()).and_then(|hello| hello.check_recipient(*me).map(|()| hello));
        let said = hello.and_then(|hello| Ok((hello, authenticate_sender(request)?)));
        let (hello, key) = said.map_err(|refusal| Status::failed_precondition(refuse(refusal)))?;
        let caller = Caller {
            claimed_identity: hello.from,
            key_hash: key,
            introduction: read_introduction_header(request.metadata()),
        };
        match caller.check_admission(me.node_id, &answerer.known(), met) {
            Ok(()) => Ok(Admitted { answerer: answerer.clone(), hello: Hello { from: *me, to: hello.from } }),
            // This status is how a removed member learns that it was removed.
            Err(refusal) if answerer.has_removed(hello.from.node_id) => Err(Status::permission_denied(refuse(refusal))),
            Err(refusal) => Err(Status::failed_precondition(refuse(refusal))),
        }
    }
}

/// Returns the hash of the sender's member key, or `None` without TLS.
fn authenticate_sender<T>(request: &Request<T>) -> Result<Option<u128>, HandshakeError> {
    if request.extensions().get::<Unprotected>().is_some() {
        return Err(HandshakeError(
            "this cluster requires TLS between members, with certificates from its CA".to_owned(),
        ));
    }
    let shown = request.extensions().get::<Certificate>().map(|Certificate(about)| about.key_hash);
    Ok(shown.map(|shown| resolve_member_key(request.metadata(), shown)))
}

/// Returns the hash of the member key of a peer whose TLS key has the hash `shown`. That is `shown` itself, unless a
/// valid header names another key.
pub(super) fn resolve_member_key(metadata: &MetadataMap, shown: u128) -> u128 {
    let vouched = metadata.get(KEY_HEADER).and_then(|text| text.to_str().ok());
    vouched.and_then(|text| verify_endorsement(text, shown)).unwrap_or(shown)
}

fn read_introduction_header(metadata: &MetadataMap) -> Introduction {
    let text = metadata.get(INTRODUCTION_HEADER).and_then(|text| text.to_str().ok());
    text.and_then(Introduction::from_base64).unwrap_or_default()
}

struct Admitted {
    answerer: Arc<dyn Answerer>,
    hello: Hello,
}

impl Admitted {
    fn build_response<T>(&self, message: T) -> Response<T> {
        let mut response = Response::new(message);
        Hello::insert_header(&self.hello.to_header(), response.metadata_mut());
        response
    }
}

fn to_internal_status(error: &TransportError) -> Status {
    Status::internal(error.to_string())
}

type ResponseFuture<T> = BoxFuture<'static, Result<Response<T>, Status>>;

struct ExchangeService(PeerServer);

impl StreamingService<Call> for ExchangeService {
    type Response = Answered;
    type ResponseStream = AnswerStream<Answered>;
    type Future = ResponseFuture<AnswerStream<Answered>>;

    fn call(&mut self, request: Request<Streaming<Call>>) -> Self::Future {
        let admitted = self.0.admit_caller(&request);
        Box::pin(async move {
            let admitted = admitted?;
            let answerer = Arc::clone(&admitted.answerer);
            // A malformed request ends the stream with an error, which also fails the calls that are still open.
            let answers = request.into_inner().map(move |call| {
                let answerer = Arc::clone(&answerer);
                async move { Ok(answer_call(answerer, call?).await) }
            });
            let answers = answers.buffer_unordered(limits::PEER_CALLS_MAX);
            let answers: AnswerStream<Answered> = Box::pin(answers);
            Ok(admitted.build_response(answers))
        })
    }
}

struct MeetService(PeerServer);

impl UnaryService<Bytes> for MeetService {
    type Response = Bytes;
    type Future = ResponseFuture<Bytes>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        let without_tls =
            || HandshakeError("members meet over TLS, and the caller does not use it: upgrade it".to_owned());
        let key = match authenticate_sender(&request).and_then(|key| key.ok_or_else(without_tls)) {
            Ok(key) => key,
            Err(HandshakeError(why)) => return Box::pin(std::future::ready(Err(Status::failed_precondition(why)))),
        };
        let address = request.extensions().get().map(|Client(address)| *address);
        let (answer, tls) = ((self.0.0.meet_handler)(request.into_inner(), key, address), self.0.0.tls.clone());
        Box::pin(async move {
            let mut answer = answer.await.map(Response::new).map_err(Status::failed_precondition)?;
            add_endorsement_header(tls.endorsement().as_deref(), answer.metadata_mut());
            Ok(answer)
        })
    }
}

struct LaneService {
    server: PeerServer,
    lane: Lane,
}

impl StreamingService<Bytes> for LaneService {
    type Response = Bytes;
    type ResponseStream = AnswerStream<Bytes>;
    type Future = ResponseFuture<AnswerStream<Bytes>>;

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Self::Future {
        let (admitted, lane) = (self.server.admit_caller(&request), self.lane);
        Box::pin(async move {
            let admitted = admitted?;
            let idle = (lane == Lane::Snapshot).then_some(SNAPSHOT_IDLE_TIMEOUT);
            let requests = stream_with_idle_timeout(request.into_inner(), idle);
            let answers = admitted.answerer.answer_stream(lane, requests);
            let answers = answers.map(|answer| answer.map_err(|error| to_internal_status(&error)));
            let answers: AnswerStream<Bytes> = Box::pin(answers);
            Ok(admitted.build_response(answers))
        })
    }
}

/// Yields the requests of a stream. Ends at the first error, or if no request arrives within `idle`.
fn stream_with_idle_timeout(requests: Streaming<Bytes>, idle: Option<Duration>) -> BoxStream<'static, Bytes> {
    let next = move |mut requests: Streaming<Bytes>| async move {
        let piece = match idle {
            Some(idle) => tokio::time::timeout(idle, requests.message()).await.ok()?,
            None => requests.message().await,
        };
        piece.ok().flatten().map(|piece| (piece, requests))
    };
    stream::unfold(requests, next).boxed()
}
