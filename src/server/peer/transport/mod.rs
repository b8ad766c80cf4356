//! Implements `raft::Transport`. The append and control connections use the frame protocol, and the snapshot lane
//! uses gRPC. There each
//! Raft stream is an HTTP/2 stream, and the calls of a lane share one more.
//!
//! Invariants: there is at most one set of connections per peer; a refused handshake is logged once, not on every
//! attempt; dropping a stream's responses ends its requests too.

mod relay;

pub use relay::PeerRelay;

use super::codec::{Call, CallResponse, Message, MessageCodec};
use super::exchange::{Exchange, ResponseReader};
use super::frames::{self, StreamOpener};
use super::hello::{HandshakeError, Hello, Identity, check_incarnation};
use super::introduction::Introduction;
use super::link::{ConnectOptions, Dialler, find_connect_error, parse_authority};
use super::lookup::look_up_and_dial;
use super::server::{EXCHANGE, INTRODUCTION_HEADER, NOT_READY_MESSAGE, add_endorsement_header, lane_path};
use bytes::Bytes;
use futures_util::future::{BoxFuture, Shared};
use futures_util::stream::BoxStream;
use futures_util::{FutureExt, Stream, StreamExt};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_env::{Clock, Entropy, TaskSet};
use tenure_model::limits;
use tenure_net::relay::RelayConnection;
use tenure_net::tls::{MemberTls, OutgoingTls};
use tenure_net::{DialTimeouts, Security, UpgradeReply, Upgraded, request_upgrade, root_cause};
use tenure_raft::{Lane, Member, MemberId, Peer, Transport, TransportError};
use tenure_telemetry::peers::{PeerCalls, PeerMetrics};
use tokio::sync::oneshot;
use tonic::client::Grpc;
use tonic::codegen::http::{self, uri::PathAndQuery};
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

/// The time allowed for opening a stream of appends, snapshot chunks or calls, even if its requests have a shorter
/// timeout.
const OPEN_TIMEOUT_MIN: Duration = Duration::from_secs(2);
/// Connections to a peer that has been unused for this long are dropped when another peer's are created.
const UNUSED_PEER_TTL: Duration = Duration::from_secs(60);
/// How long shutdown waits for the tasks that serve calls.
const STOP_TIMEOUT: Duration = Duration::from_secs(1);
/// The pause before dialling a peer that turned the last connection away. Each attempt costs a TLS handshake.
const REFUSAL_PAUSE: Duration = Duration::from_millis(100);
const SHUTTING_DOWN: &str = "the connection is being closed";

/// The settings for connections to other members. The timeouts scale with `election_max`.
#[derive(Debug, Clone)]
pub struct Settings {
    pub tls: MemberTls,
    pub election_max: Duration,
    pub metrics: PeerMetrics,
}

impl Settings {
    pub(super) fn dial_timeouts(&self) -> DialTimeouts {
        DialTimeouts {
            connect: (self.election_max * 2).max(Duration::from_secs(1)),
            unacknowledged: (self.election_max * 8).max(Duration::from_secs(4)),
        }
    }

    pub(super) fn connect_options(&self, security: Security) -> ConnectOptions {
        ConnectOptions {
            security,
            timeouts: self.dial_timeouts(),
            ping_interval: self.election_max.max(Duration::from_millis(200)),
            ping_timeout: (self.election_max * 4).max(Duration::from_secs(2)),
        }
    }
}

/// The client side of the peer protocol. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct PeerTransport(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    me: OnceLock<(Identity, Introduction)>,
    /// Whether a leader has reported that this member was removed.
    removed: Arc<AtomicBool>,
    settings: Settings,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    /// The tasks that open the call streams and read their responses. They are separate from the node's tasks, because
    /// calls must keep working while the node transfers leadership.
    tasks: TaskSet,
    peers: Mutex<BTreeMap<MemberId, Arc<Connections>>>,
}

#[derive(Debug)]
struct Connections {
    me: Identity,
    peer: Peer,
    hello: MetadataValue<Ascii>,
    introduction: Option<MetadataValue<Ascii>>,
    /// The TLS configuration for calls to this peer, or `None` without TLS.
    outgoing_tls: Option<OutgoingTls>,
    append: LaneConnection,
    control: LaneConnection,
    snapshot: LaneConnection,
    /// The lock is held while the connection is being opened.
    relay: tokio::sync::Mutex<Option<RelayConnection>>,
    last_used: Mutex<Duration>,
    removed: Arc<AtomicBool>,
    metrics: PeerMetrics,
    call_metrics: PeerCalls,
    /// The last problem with this peer that was logged.
    last_problem: Mutex<Option<PeerProblem>>,
}

/// The connection for one lane.
#[derive(Debug)]
struct LaneConnection {
    dialler: Dialler,
    channel: Channel,
    /// Whether the last connection for frames was dialled, but then refused or lost during the handshake.
    was_refused: AtomicBool,
    /// The session that is open or being opened.
    session: Mutex<Option<Arc<Session>>>,
}

/// The calls and streams of one connection. It ends when the connection is lost.
#[derive(Debug)]
struct Session {
    calls: Exchange,
    /// Completes once the protocol is known, with `None` for gRPC.
    stream_opener: Shared<oneshot::Receiver<Result<Option<StreamOpener>, TransportError>>>,
}

/// Why calls to a peer fail.
#[derive(Debug, PartialEq, Eq)]
enum PeerProblem {
    Unreachable,
    Rejected(String),
}

impl PeerTransport {
    #[must_use]
    pub fn new(settings: Settings, clock: Arc<dyn Clock>, entropy: Arc<dyn Entropy>) -> Self {
        let peers = Mutex::new(BTreeMap::new());
        Self(Arc::new(Inner {
            me: OnceLock::new(),
            removed: Arc::default(),
            settings,
            clock,
            entropy,
            tasks: TaskSet::new(),
            peers,
        }))
    }

    /// Returns a transport with the same identity and settings that shares no connection with this one.
    pub fn with_own_connections(&self) -> Self {
        let settings = Settings { metrics: PeerMetrics::default(), ..self.0.settings.clone() };
        let other = Self::new(settings, self.0.clock.clone(), self.0.entropy.clone());
        if let Some((me, introduction)) = self.0.me.get() {
            other.set_identity(*me, introduction.clone());
        }
        other
    }

    /// Stops the tasks that serve calls, which fails any open calls.
    pub async fn shutdown(&self) {
        self.0.tasks.stop(STOP_TIMEOUT).await;
    }

    /// Sets this member's identity and the introduction that it joined with. Until then, every peer is unreachable.
    pub fn set_identity(&self, me: Identity, introduction: Introduction) {
        self.0.me.get_or_init(|| (me, introduction));
    }
}

impl Inner {
    fn get_or_create_connections(&self, peer: &Peer) -> Result<Arc<Connections>, TransportError> {
        let (me, introduction) =
            self.me.get().ok_or_else(|| TransportError::Unreachable("this member has no identity yet".into()))?;
        let now = self.clock.monotonic();
        let mut peers = self.peers.lock();
        let is_good = |known: &&Arc<Connections>| {
            let is_current = |calling| self.settings.tls.is_outgoing_tls_current(calling);
            known.peer.member == peer.member && known.outgoing_tls.as_ref().is_none_or(is_current)
        };
        if let Some(known) = peers.get(&peer.id).filter(is_good) {
            *known.last_used.lock() = now;
            return Ok(known.clone());
        }
        // In a cluster from the data of 0.1.0, peers have no keys until they have elected a leader and registered them.
        let key = peer.member.incarnation.key_hash();
        let calling =
            (key.is_some() || self.settings.tls.is_by_authority).then(|| self.settings.tls.build_outgoing_tls(key));
        let calling = calling.transpose().map_err(|error| TransportError::Unreachable(error.to_string()))?;
        let security = calling.as_ref().map_or(Security::Plain, |calling| Security::Tls(calling.tls.clone()));
        let open = || {
            let care = self.settings.connect_options(security.clone());
            let dialler = Dialler::new(&peer.member.peer_url, care, self.clock.clone(), self.entropy.clone())?;
            Ok(LaneConnection {
                channel: dialler.build_lazy_channel()?,
                dialler,
                was_refused: AtomicBool::new(false),
                session: Mutex::default(),
            })
        };
        let connections = Arc::new(Connections {
            me: *me,
            peer: peer.clone(),
            hello: Hello { from: *me, to: me.expected_for_peer(peer) }.to_header(),
            introduction: (!introduction.is_empty()).then(|| introduction.to_base64().parse().ok()).flatten(),
            outgoing_tls: calling,
            append: open().map_err(TransportError::Unreachable)?,
            control: open().map_err(TransportError::Unreachable)?,
            snapshot: open().map_err(TransportError::Unreachable)?,
            relay: tokio::sync::Mutex::default(),
            last_used: Mutex::new(now),
            removed: Arc::clone(&self.removed),
            metrics: self.settings.metrics.clone(),
            call_metrics: self.settings.metrics.calls_to(peer.id),
            last_problem: Mutex::new(None),
        });
        peers.retain(|_, known| now.saturating_sub(*known.last_used.lock()) < UNUSED_PEER_TTL);
        peers.insert(peer.id, connections.clone());
        Ok(connections)
    }
}

impl Connections {
    fn lane_connection(&self, lane: Lane) -> &LaneConnection {
        match lane {
            Lane::Append => &self.append,
            Lane::Control => &self.control,
            Lane::Snapshot => &self.snapshot,
        }
    }

    fn build_handshake_headers(&self) -> MetadataMap {
        let mut headers = MetadataMap::new();
        Hello::insert_header(&self.hello, &mut headers);
        if let Some(introduction) = &self.introduction {
            headers.insert(INTRODUCTION_HEADER, introduction.clone());
        }
        add_endorsement_header(self.outgoing_tls.as_ref().and_then(|calling| calling.vouched.as_deref()), &mut headers);
        headers
    }

    /// Opens a connection for frames and checks that the peer has the expected identity. Returns `None` for the
    /// snapshot lane.
    ///
    /// The request is HTTP/1.1, although TLS has agreed on HTTP/2: a peer accepts no other ALPN protocol, and
    /// recognizes the version by the first bytes.
    async fn open_frames(&self, lane: Lane) -> Result<Option<Upgraded>, TransportError> {
        if lane == Lane::Snapshot {
            return Ok(None);
        }
        let LaneConnection { dialler, was_refused, .. } = self.lane_connection(lane);
        if was_refused.swap(false, Ordering::Relaxed) {
            tokio::time::sleep(REFUSAL_PAUSE).await;
        }
        let request = http::Request::post(EXCHANGE).header(http::header::HOST, dialler.authority()).body(());
        let mut request = request.map_err(|error| TransportError::Unreachable(error.to_string()))?;
        request.headers_mut().extend(self.build_handshake_headers().into_headers());
        let wire = dialler.dial().await.map_err(|error| self.report_unreachable(error.to_string()))?;
        let checked = self.check_upgrade_reply(request_upgrade(wire, request, frames::PROTOCOL).await);
        was_refused.store(checked.is_err(), Ordering::Relaxed);
        checked.map(Some)
    }

    fn check_upgrade_reply(&self, reply: io::Result<UpgradeReply>) -> Result<Upgraded, TransportError> {
        let UpgradeReply { headers, connection } = reply.map_err(|error| {
            self.report_unreachable(format!("{}: {}", self.peer.member.peer_url, root_cause(&error)))
        })?;
        if let Some(refusal) = Status::from_header_map(&headers).filter(|status| status.code() != Code::Ok) {
            return Err(self.classify_status(&refusal));
        }
        let connection = connection.ok_or_else(|| self.report_rejection(HandshakeError::not_a_peer_port()))?;
        self.check_peer_identity(&MetadataMap::from_headers(headers))?;
        Ok(connection)
    }

    /// Opens a gRPC stream and checks that the peer has the expected identity.
    async fn open_stream<E: Message, D: Message>(
        &self,
        line: &LaneConnection,
        path: &'static str,
        requests: impl Stream<Item = E> + Send + 'static,
    ) -> Result<Streaming<D>, TransportError> {
        let mut grpc = Grpc::new(line.channel.clone())
            .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::PEER_MESSAGE_BYTES_MAX);
        grpc.ready().await.map_err(|error| TransportError::Unreachable(error.to_string()))?;
        let mut request = Request::new(requests);
        *request.metadata_mut() = self.build_handshake_headers();
        let answers = grpc.streaming(request, PathAndQuery::from_static(path), MessageCodec::new(&self.metrics)).await;
        let answers = answers.map_err(|status| self.classify_status(&status))?;
        self.check_peer_identity(answers.metadata())?;
        Ok(answers.into_inner())
    }

    /// Returns a lane's session, and opens one if there is none. A separate task opens it, because the first caller may
    /// stop being polled while others wait for the same session.
    fn get_or_open_session(self: &Arc<Self>, lane: Lane, tasks: &TaskSet) -> Arc<Session> {
        let mut known = self.lane_connection(lane).session.lock();
        if let Some(open) = known.as_ref().filter(|open| !open.calls.has_ended()) {
            return Arc::clone(open);
        }
        let ((open, opened), (report_opener, stream_opener)) = (oneshot::channel(), oneshot::channel());
        let (exchange, calls, reading) = Exchange::new(tasks.stopping(), opened);
        let connections = Arc::clone(self);
        tasks.spawn("session with a peer", async move {
            let url = connections.peer.member.peer_url.clone();
            let options = connections.lane_connection(lane).dialler.options();
            let (silence_max, within) = (options.ping_timeout, options.timeouts.connect + OPEN_TIMEOUT_MIN);
            // Neither branch keeps the connections alive. They are dropped once they are unused, which ends the session.
            match run_opening_step(&reading, within, connections.open_frames(lane)).await {
                Ok(Some(socket)) => {
                    let metrics = connections.metrics.clone();
                    drop(connections);
                    let (opener, running) = frames::run_caller(socket, calls, &reading, silence_max, &metrics);
                    report_opener.send(Ok(Some(opener))).ok();
                    open.send(()).ok();
                    if let Some(error) = reading.run_until_closed(running).await {
                        reading.fail_all_calls(&format!("{url}: {}", root_cause(&error)));
                    }
                }
                Ok(None) => {
                    report_opener.send(Ok(None)).ok();
                    let line = connections.lane_connection(lane);
                    let opening = connections.open_stream::<_, CallResponse>(line, EXCHANGE, calls);
                    let Ok(answers) = run_opening_step(&reading, within, opening).await else { return };
                    drop(connections);
                    open.send(()).ok();
                    reading.dispatch_responses(answers, |status| format!("{url}: {}", describe_status(status))).await;
                }
                Err(error) => drop(report_opener.send(Err(error))),
            }
        });
        Arc::clone(known.insert(Arc::new(Session { calls: exchange, stream_opener: stream_opener.shared() })))
    }

    /// Sends a stream of requests and returns their responses.
    async fn start_stream(
        self: &Arc<Self>,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
        tasks: &TaskSet,
    ) -> Result<BoxStream<'static, Result<Bytes, TransportError>>, TransportError> {
        if lane == Lane::Append {
            let protocol = self.get_or_open_session(lane, tasks).stream_opener.clone();
            let protocol = protocol.await.map_err(|_| TransportError::Unreachable(SHUTTING_DOWN.to_owned()))?;
            if let Some(opener) = protocol? {
                return opener.open(requests).await;
            }
        }
        let answers = self.open_stream(self.lane_connection(lane), lane_path(lane), requests).await?;
        let connections = Arc::clone(self);
        Ok(answers.map(move |answer| answer.map_err(|status| connections.classify_status(&status))).boxed())
    }

    async fn call(
        self: &Arc<Self>,
        lane: Lane,
        request: Bytes,
        within: Duration,
        tasks: &TaskSet,
    ) -> Result<Bytes, TransportError> {
        if request.len() > Call::REQUEST_MAX {
            return Err(TransportError::Unreachable(format!("a request of {} bytes is too long", request.len())));
        }
        self.count_if_failed(self.get_or_open_session(lane, tasks).calls.call(request, within).await)
    }

    /// Counts a failed request in the peer's metrics. A failure to open the call stream is not counted itself, only
    /// each call that it fails.
    fn count_if_failed<T>(&self, outcome: Result<T, TransportError>) -> Result<T, TransportError> {
        if outcome.is_err() {
            self.call_metrics.failures.inc();
        }
        outcome
    }

    /// Checks the identity that the peer states in its response.
    fn check_peer_identity(&self, metadata: &MetadataMap) -> Result<(), TransportError> {
        let answered = Hello::from_metadata(metadata).and_then(|hello| {
            hello.check_recipient(self.me)?;
            check_incarnation(hello.from.node_id, hello.from.incarnation, self.peer.member.incarnation)
        });
        match answered {
            Ok(()) => {
                if self.last_problem.lock().take().is_some() {
                    let Member { name, peer_url, .. } = &self.peer.member;
                    tracing::info!(peer = %name, url = %peer_url, "the peer is reachable again");
                }
                Ok(())
            }
            Err(refusal) => Err(self.report_rejection(refusal)),
        }
    }

    fn report_rejection(&self, HandshakeError(why): HandshakeError) -> TransportError {
        self.log_problem_once(PeerProblem::Rejected(why.clone()), &why);
        TransportError::Unreachable(why)
    }

    fn report_unreachable(&self, why: String) -> TransportError {
        self.log_problem_once(PeerProblem::Unreachable, &why);
        TransportError::Unreachable(why)
    }

    /// Logs a problem with the peer, unless it is the same as the last one.
    fn log_problem_once(&self, trouble: PeerProblem, why: &str) {
        let mut last = self.last_problem.lock();
        if last.as_ref() == Some(&trouble) {
            return;
        }
        let Member { name, peer_url, .. } = &self.peer.member;
        match &trouble {
            PeerProblem::Unreachable => {
                tracing::warn!(peer = %name, url = %peer_url, "the peer cannot be reached: {why}")
            }
            PeerProblem::Rejected(_) => {
                tracing::warn!(peer = %name, url = %peer_url, "the handshake with the peer was rejected: {why}")
            }
        }
        *last = Some(trouble);
    }

    fn classify_status(&self, status: &Status) -> TransportError {
        // The peer returns these refusals before it passes the request on, so the request had no effect.
        if status.code() == Code::FailedPrecondition && status.message() == NOT_READY_MESSAGE {
            return TransportError::Unreachable(NOT_READY_MESSAGE.to_owned());
        }
        if status.code() == Code::FailedPrecondition {
            return self.report_rejection(HandshakeError(status.message().to_owned()));
        }
        // Only a leader reports a removal. Trust the report only if the peer is authenticated by its key.
        if status.code() == Code::PermissionDenied && self.peer.member.incarnation.key_hash().is_some() {
            self.removed.store(true, Ordering::Relaxed);
            return self.report_rejection(HandshakeError(status.message().to_owned()));
        }
        // The port speaks HTTP/2 but not the peer protocol. It may be a client port.
        if status.code() == Code::Unimplemented {
            return self.report_rejection(HandshakeError::not_a_peer_port());
        }
        match find_connect_error(status) {
            Some(why) => self.report_unreachable(why),
            None => TransportError::Failed(format!("{}: {}", self.peer.member.peer_url, describe_status(status))),
        }
    }

    fn timeout_error(&self, timeout: Duration) -> TransportError {
        let url = &self.peer.member.peer_url;
        TransportError::Failed(format!("{url}: no response within {} ms", timeout.as_millis()))
    }
}

/// Runs one step of opening a session. If it fails, so do the calls that wait for the session.
async fn run_opening_step<T>(
    reading: &ResponseReader,
    within: Duration,
    step: impl Future<Output = Result<T, TransportError>>,
) -> Result<T, TransportError> {
    let outcome = match reading.run_until_closed(tokio::time::timeout(within, step)).await {
        Some(Ok(outcome)) => outcome,
        Some(Err(_)) => Err(TransportError::Unreachable("no response in time".to_owned())),
        None => Err(TransportError::Unreachable(SHUTTING_DOWN.to_owned())),
    };
    outcome.inspect_err(|(TransportError::Unreachable(why) | TransportError::Failed(why))| reading.fail_all_calls(why))
}

/// Returns the root cause of a status, or its message if it has none.
pub(super) fn describe_status(status: &Status) -> String {
    std::error::Error::source(status).map_or_else(|| status.message().to_owned(), root_cause)
}

impl Transport for PeerTransport {
    fn is_port_closed(&self, peer: Peer) -> BoxFuture<'static, bool> {
        let timeouts = self.0.settings.dial_timeouts();
        Box::pin(async move {
            let Ok(authority) = parse_authority(&peer.member.peer_url) else { return false };
            let dialled = look_up_and_dial(&Security::Plain, &authority, timeouts).await;
            dialled.is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
        })
    }

    fn was_removed(&self) -> bool {
        self.0.removed.load(Ordering::Relaxed)
    }

    fn close(&self) {
        self.0.tasks.stopping().cancel();
        self.0.peers.lock().clear();
    }

    fn call(
        &self,
        peer: Peer,
        lane: Lane,
        request: Bytes,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        let (connections, tasks) = (self.0.get_or_create_connections(&peer), self.0.tasks.clone());
        Box::pin(async move { connections?.call(lane, request, timeout, &tasks).await })
    }

    fn stream(
        &self,
        peer: Peer,
        lane: Lane,
        requests: BoxStream<'static, Bytes>,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<BoxStream<'static, Result<Bytes, TransportError>>, TransportError>> {
        let (connections, tasks) = (self.0.get_or_create_connections(&peer), self.0.tasks.clone());
        let timeout = if lane == Lane::Control { timeout } else { timeout.max(OPEN_TIMEOUT_MIN) };
        // Otherwise the connection would keep sending requests after the responses are dropped.
        let (until_dropped, dropped) = oneshot::channel::<()>();
        let requests = requests.take_until(dropped).boxed();
        Box::pin(async move {
            let connections = connections?;
            let opened = tokio::time::timeout(timeout, connections.start_stream(lane, requests, &tasks)).await;
            let answers =
                connections.count_if_failed(opened.unwrap_or_else(|_| Err(connections.timeout_error(timeout))))?;
            let answers = answers.map(move |answer| {
                let _until_dropped = &until_dropped;
                connections.count_if_failed(answer)
            });
            Ok(answers.boxed())
        })
    }
}
