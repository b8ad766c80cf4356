//! The server side of the peer port: checks incoming requests and passes them on.
//!
//! Until this member belongs to a cluster, only `Meet` requests are answered. Invariants: a request that fails the
//! handshake is refused with the reason and never reaches a handler; a snapshot stream ends if its sender goes silent;
//! a request that is not in the peer protocol gets an explanation, and is logged once.

use super::admission::{Acquaintances, Caller, Known};
use super::codec::{Answer as Answered, Call, Message, Messages};
use super::hello::{Hello, Identity, Refusal};
use super::introduction::Introduction;
use crate::env::Clock;
use crate::model::limits;
use crate::net::tls::{Certificate, MemberTls, known_by};
use crate::net::{Quiet, Unprotected};
use crate::raft::{Consensus, Lane, MemberId, TransportError};
use crate::telemetry::peers::PeerMetrics;
use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use std::fmt::Debug;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tonic::body::Body;
use tonic::codegen::http::{self, HeaderValue, StatusCode, header};
use tonic::codegen::{self, BoxStream as AnswerStream, StdError};
use tonic::metadata::MetadataMap;
use tonic::server::{Grpc, StreamingService, UnaryService};
use tonic::{Request, Response, Status, Streaming};

/// The gRPC methods of the peer port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Entrance {
    /// Any number of calls between members of one cluster, multiplexed over one stream.
    Exchange,
    /// Unary requests between members that are not in one cluster yet.
    Meet,
    /// A stream of requests on one lane.
    Stream(Lane),
}

pub(super) const EXCHANGE: &str = "/tenure.peer.v1.Peer/Exchange";
pub(super) const MEET: &str = "/tenure.peer.v1.Peer/Meet";
const APPEND: &str = "/tenure.peer.v1.Peer/Append";
const CONTROL: &str = "/tenure.peer.v1.Peer/Control";
const SNAPSHOT: &str = "/tenure.peer.v1.Peer/Snapshot";

pub(super) const ENTRANCES: [(&str, Entrance); 5] = [
    (EXCHANGE, Entrance::Exchange),
    (MEET, Entrance::Meet),
    (APPEND, Entrance::Stream(Lane::Append)),
    (CONTROL, Entrance::Stream(Lane::Control)),
    (SNAPSHOT, Entrance::Stream(Lane::Snapshot)),
];

/// The header that carries the caller's `Introduction`, if it has one.
pub(super) const INTRODUCTION: &str = "tenure-introduction";
/// The header that names the sender's member key, if that differs from its TLS key. Callers send it, and so do
/// responses to `Meet`.
const KEY: &str = "tenure-key";
/// The refusal of a member that is still starting. It is no cause for concern.
pub(super) const NOT_YET: &str = "the member is not ready for its peers yet";
/// The next chunk of a snapshot must arrive within this time.
const SNAPSHOT_IDLE: Duration = Duration::from_secs(20);

pub(super) fn lane_path(lane: Lane) -> &'static str {
    match lane {
        Lane::Append => APPEND,
        Lane::Control => CONTROL,
        Lane::Snapshot => SNAPSHOT,
    }
}

/// Adds the header that names this member's key, if that differs from its TLS key.
pub(super) fn vouch(vouched: Option<&str>, metadata: &mut MetadataMap) {
    if let Some(vouched) = vouched.and_then(|text| text.parse().ok()) {
        metadata.insert(KEY, vouched);
    }
}

/// Handles admitted requests once this member belongs to a cluster.
pub trait Answerer: Debug + Send + Sync + 'static {
    fn answer(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, TransportError>>;
    fn answer_stream(
        &self,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, TransportError>>;
    fn known(&self) -> Known;
    /// Whether this member leads and knows that `id` is not a member.
    fn has_removed(&self, id: MemberId) -> bool;
}

impl Answerer for Consensus {
    fn answer(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let consensus = self.clone();
        Box::pin(async move { consensus.responder().answer(request).await })
    }

    fn answer_stream(
        &self,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, TransportError>> {
        self.responder().answer_stream(lane, requests)
    }

    fn known(&self) -> Known {
        let members = self.roster().list().into_iter().map(|(id, member)| (id, member.incarnation)).collect();
        Known { members, since: self.roster().committed_index() }
    }

    fn has_removed(&self, id: MemberId) -> bool {
        self.roster().contains(id) == Some(false)
    }
}

/// Handles a `Meet` request. It gets the request and the hash of the caller's key (`None` without TLS), and returns the
/// response or the reason for refusing.
pub type Meeting = Arc<dyn Fn(Bytes, Option<u128>) -> BoxFuture<'static, Result<Bytes, String>> + Send + Sync>;

/// The server side of the peer port. It is cheap to clone.
#[derive(Clone)]
pub struct Door(Arc<Inner>);

struct Inner {
    inside: OnceLock<Inside>,
    meeting: Meeting,
    tls: MemberTls,
    quiet: Quiet,
    metrics: PeerMetrics,
}

#[derive(Debug)]
struct Inside {
    me: Identity,
    met: Acquaintances,
    answerer: Arc<dyn Answerer>,
}

impl Debug for Door {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Door").field("inside", &self.0.inside).finish_non_exhaustive()
    }
}

impl Door {
    #[must_use]
    pub fn new(meeting: Meeting, tls: MemberTls, clock: Arc<dyn Clock>, metrics: PeerMetrics) -> Self {
        Self(Arc::new(Inner { inside: OnceLock::new(), meeting, tls, quiet: Quiet::new(clock), metrics }))
    }

    /// Starts admitting members of this cluster.
    pub fn open(&self, me: Identity, met: Acquaintances, answerer: Arc<dyn Answerer>) {
        // The node calls this only once.
        drop(self.0.inside.set(Inside { me, met, answerer }));
    }

    /// Answers one request on the peer port.
    pub async fn handle<B>(self, request: http::Request<B>) -> http::Response<Body>
    where
        B: codegen::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<StdError> + Send,
    {
        let asked = ENTRANCES.iter().find(|(path, _)| *path == request.uri().path());
        match asked.map(|(_, entrance)| *entrance) {
            Some(Entrance::Exchange) => self.grpc::<Answered, Call>().streaming(Exchanges(self), request).await,
            Some(Entrance::Meet) => self.grpc::<Bytes, Bytes>().unary(Meetings(self), request).await,
            Some(Entrance::Stream(lane)) => {
                self.grpc::<Bytes, Bytes>().streaming(Streams { door: self, lane }, request).await
            }
            None => self.stranger(&request),
        }
    }

    fn grpc<E: Message, D: Message>(&self) -> Grpc<Messages<E, D>> {
        Grpc::new(Messages::new(&self.0.metrics))
            .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
    }

    fn stranger<B>(&self, request: &http::Request<B>) -> http::Response<Body> {
        if self.0.quiet.may_say("a client") {
            let (method, path) = (request.method(), request.uri().path());
            tracing::warn!(%method, path, "a client came to the peer port; clients go to the address of --listen-client");
        }
        let text = "this is the port for other members; clients go to the address of --listen-client\n";
        let mut answer = http::Response::new(Body::new(text.to_owned()));
        *answer.status_mut() = StatusCode::MISDIRECTED_REQUEST;
        answer.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
        answer
    }

    fn admit<T>(&self, request: &Request<T>) -> Result<Admitted, Status> {
        let Some(Inside { me, met, answerer }) = self.0.inside.get() else {
            return Err(Status::failed_precondition(NOT_YET));
        };
        let refuse = |Refusal(why): Refusal| {
            if self.0.quiet.may_say(&why) {
                tracing::warn!("a member was refused at the peer port: {why}");
            }
            why
        };
        let hello = Hello::read(request.metadata()).and_then(|hello| hello.is_for(*me).map(|()| hello));
        let said = hello.and_then(|hello| Ok((hello, sender(request)?)));
        let (hello, key) = said.map_err(|refusal| Status::failed_precondition(refuse(refusal)))?;
        let caller = Caller { says: hello.from, key, introduction: introduction(request.metadata()) };
        match caller.admit(me.node_id, &answerer.known(), met) {
            Ok(()) => Ok(Admitted { answerer: answerer.clone(), hello: Hello { from: *me, to: hello.from } }),
            // This status is how a removed member learns that it was removed.
            Err(refusal) if answerer.has_removed(hello.from.node_id) => Err(Status::permission_denied(refuse(refusal))),
            Err(refusal) => Err(Status::failed_precondition(refuse(refusal))),
        }
    }
}

/// Returns the hash of the sender's member key, or `None` without TLS.
fn sender<T>(request: &Request<T>) -> Result<Option<u128>, Refusal> {
    if request.extensions().get::<Unprotected>().is_some() {
        return Err(Refusal("members here speak TLS to each other, by certificates of their authority".to_owned()));
    }
    let shown = request.extensions().get::<Certificate>().map(|Certificate(about)| about.key_hash);
    Ok(shown.map(|shown| known_as(request.metadata(), shown)))
}

/// Returns the hash of the member key of a peer whose TLS key has the hash `shown`. That is `shown` itself, unless a
/// valid header names another key.
pub(super) fn known_as(metadata: &MetadataMap, shown: u128) -> u128 {
    let vouched = metadata.get(KEY).and_then(|text| text.to_str().ok());
    vouched.and_then(|text| known_by(text, shown)).unwrap_or(shown)
}

fn introduction(metadata: &MetadataMap) -> Introduction {
    let text = metadata.get(INTRODUCTION).and_then(|text| text.to_str().ok());
    text.and_then(Introduction::read).unwrap_or_default()
}

struct Admitted {
    answerer: Arc<dyn Answerer>,
    hello: Hello,
}

impl Admitted {
    fn response<T>(&self, message: T) -> Response<T> {
        let mut response = Response::new(message);
        Hello::write(&self.hello.header(), response.metadata_mut());
        response
    }
}

fn failed(error: &TransportError) -> Status {
    Status::internal(error.to_string())
}

type Answer<T> = BoxFuture<'static, Result<Response<T>, Status>>;

struct Exchanges(Door);

impl StreamingService<Call> for Exchanges {
    type Response = Answered;
    type ResponseStream = AnswerStream<Answered>;
    type Future = Answer<AnswerStream<Answered>>;

    fn call(&mut self, request: Request<Streaming<Call>>) -> Self::Future {
        let admitted = self.0.admit(&request);
        Box::pin(async move {
            let admitted = admitted?;
            let answerer = Arc::clone(&admitted.answerer);
            // A malformed request ends the stream with an error, which also fails the calls that are still open.
            let answers = request.into_inner().map(move |call| {
                let answerer = Arc::clone(&answerer);
                async move { Ok(answer(answerer, call?).await) }
            });
            let answers = answers.buffer_unordered(limits::PEER_CALLS_MAX);
            let answers: AnswerStream<Answered> = Box::pin(answers);
            Ok(admitted.response(answers))
        })
    }
}

/// Answers one call, and gives up after its timeout, because the caller has stopped waiting by then.
async fn answer(answerer: Arc<dyn Answerer>, Call { number, within, request }: Call) -> Answered {
    let outcome = match tokio::time::timeout(within, answerer.answer(request)).await {
        Ok(Ok(answer)) if answer.len() > Answered::OUTCOME_MAX => {
            Err(format!("the answer of {} bytes is too long", answer.len()))
        }
        Ok(outcome) => outcome.map_err(|error| error.to_string()),
        Err(_) => Err("no answer in time".to_owned()),
    };
    Answered { number, outcome }
}

struct Meetings(Door);

impl UnaryService<Bytes> for Meetings {
    type Response = Bytes;
    type Future = Answer<Bytes>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        let key = match sender(&request) {
            Ok(key) => key,
            Err(Refusal(why)) => return Box::pin(std::future::ready(Err(Status::failed_precondition(why)))),
        };
        let (answer, tls) = ((self.0.0.meeting)(request.into_inner(), key), self.0.0.tls.clone());
        Box::pin(async move {
            let mut answer = answer.await.map(Response::new).map_err(Status::failed_precondition)?;
            vouch(tls.vouched().as_deref(), answer.metadata_mut());
            Ok(answer)
        })
    }
}

struct Streams {
    door: Door,
    lane: Lane,
}

impl StreamingService<Bytes> for Streams {
    type Response = Bytes;
    type ResponseStream = AnswerStream<Bytes>;
    type Future = Answer<AnswerStream<Bytes>>;

    fn call(&mut self, request: Request<Streaming<Bytes>>) -> Self::Future {
        let (admitted, lane) = (self.door.admit(&request), self.lane);
        Box::pin(async move {
            let admitted = admitted?;
            let idle = (lane == Lane::Snapshot).then_some(SNAPSHOT_IDLE);
            let requests = pieces(request.into_inner(), idle);
            let answers = admitted.answerer.answer_stream(lane, requests);
            let answers = answers.map(|answer| answer.map_err(|error| failed(&error)));
            let answers: AnswerStream<Bytes> = Box::pin(answers);
            Ok(admitted.response(answers))
        })
    }
}

/// Yields the requests of a stream. Ends at the first error, or if no request arrives within `idle`.
fn pieces(requests: Streaming<Bytes>, idle: Option<Duration>) -> BoxStream<'static, Bytes> {
    let next = move |mut requests: Streaming<Bytes>| async move {
        let piece = match idle {
            Some(idle) => tokio::time::timeout(idle, requests.message()).await.ok()?,
            None => requests.message().await,
        };
        piece.ok().flatten().map(|piece| (piece, requests))
    };
    stream::unfold(requests, next).boxed()
}
