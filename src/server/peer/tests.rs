//! Tests of client and server over real sockets, with a handler that counts the requests that reach it.

use super::server::{PEER_METHODS, PeerMethod};
use super::*;
use crate::admission::KnownMembership;
use crate::handler::Answerer;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tenure_env::{Clock, Entropy, SeededEntropy, SystemClock, TaskSet};
use tenure_model::limits;
use tenure_net::relay::{RelayError, RelayReply, box_relay_body};
use tenure_net::tls::{Authority, ClientAuth, Holder, Issued, LoadedTls, MemberKey, MemberTls, ServerFiles, Validity};
use tenure_net::{Limits, Listener, Security};
use tenure_raft::{Incarnation, Lane, Member, MemberId, Peer, Transport, TransportError};
use tenure_telemetry::peers::PeerMetrics;
use tokio::sync::{Notify, mpsc};
use tokio_util::sync::CancellationToken;
use tonic::codegen::http;

const LONG: Duration = Duration::from_secs(20);
const REMOVED: MemberId = 9;
const N1: Identity = Identity { cluster_id: 0xc1, node_id: 1, incarnation: Incarnation(0xa1) };
const N2: Identity = Identity { cluster_id: 0xc1, node_id: 2, incarnation: Incarnation(0xa2) };

pub(super) fn generate_member_key() -> MemberKey {
    MemberKey::from_pem(&MemberKey::generate_pem().unwrap()).unwrap()
}

/// Echoes each request, except that `hang` is never answered and `fail` returns an error.
#[derive(Debug, Default)]
pub(super) struct Echo {
    known: KnownMembership,
    request_count: AtomicUsize,
    ended: Arc<Notify>,
}

impl Answerer for Echo {
    fn answer(&self, request: Bytes) -> BoxFuture<'static, Result<Bytes, TransportError>> {
        self.request_count.fetch_add(1, Ordering::SeqCst);
        Box::pin(async move {
            match &request[..] {
                b"hang" => std::future::pending().await,
                b"fail" => Err(TransportError::Failed("no".into())),
                _ => Ok(request),
            }
        })
    }

    fn answer_stream(
        &self,
        _: Lane,
        requests: BoxStream<'static, Bytes>,
    ) -> BoxStream<'static, Result<Bytes, TransportError>> {
        self.request_count.fetch_add(1, Ordering::SeqCst);
        /// Notifies the test when the request stream is dropped.
        struct NotifyOnDrop(Arc<Notify>);
        impl Drop for NotifyOnDrop {
            fn drop(&mut self) {
                self.0.notify_one();
            }
        }
        let told = NotifyOnDrop(self.ended.clone());
        requests
            .map(move |request| {
                let _kept = &told;
                Ok(request)
            })
            .boxed()
    }

    fn known(&self) -> KnownMembership {
        self.known.clone()
    }

    fn has_removed(&self, id: MemberId) -> bool {
        id == REMOVED
    }
}

struct TestServer {
    tls: MemberTls,
    address: SocketAddr,
    url: String,
    echo: Arc<Echo>,
    peer_server: PeerServer,
    /// The number of requests that arrived as gRPC.
    grpc_requests: Arc<AtomicUsize>,
    closing: CancellationToken,
    tasks: TaskSet,
}

impl TestServer {
    async fn start() -> Self {
        Self::start_at(([127, 0, 0, 1], 0).into()).await
    }

    async fn start_at(address: SocketAddr) -> Self {
        Self::start_with(address, MemberTls::new(generate_member_key().into()).unwrap()).await
    }

    async fn start_with(address: SocketAddr, tls: MemberTls) -> Self {
        let meeting: MeetHandler = Arc::new(|question: Bytes, _, _| {
            Box::pin(async move { if question.is_empty() { Err("who?".to_owned()) } else { Ok(question) } })
        });
        let door = PeerServer::new(meeting, tls.clone(), Arc::new(SystemClock::new()), PeerMetrics::default());
        let (closing, tasks) = (CancellationToken::new(), TaskSet::new());
        let listener = Listener::bind(address).await.unwrap().with_tls(Some(tls.server_tls()));
        let address = listener.address();
        let url = format!("http://{address}");
        let limits = Limits {
            connections_max: 16,
            streams_max: 1_000,
            head_bytes_max: 16 << 10,
            headers_max: 100,
            head_timeout: LONG,
            idle_timeout: LONG,
            stall_timeout: LONG,
        };
        let for_requests = door.clone();
        let grpc_requests = Arc::<AtomicUsize>::default();
        let counter = grpc_requests.clone();
        let handler = move |request: http::Request<_>| {
            counter.fetch_add(usize::from(request.version() == http::Version::HTTP_2), Ordering::SeqCst);
            for_requests.clone().handle(request)
        };
        let serving = listener.serve(handler, limits, tasks.clone(), closing.clone(), Duration::ZERO);
        tasks.spawn("door", serving.map(drop));
        let known = KnownMembership { members: [(N1.node_id, N1.incarnation)].into(), since: Some(7) };
        Self {
            tls,
            address,
            url,
            echo: Arc::new(Echo { known, ..Echo::default() }),
            peer_server: door,
            grpc_requests,
            closing,
            tasks,
        }
    }

    async fn start_admitting() -> Self {
        let there = Self::start().await;
        there.peer_server.start_admitting(N2, JoinTimeKeys::default(), there.echo.clone());
        there
    }

    /// Returns this server as N1 knows it.
    fn as_peer(&self) -> Peer {
        let member =
            Member { name: "n2".into(), peer_url: self.url.clone(), incarnation: N2.incarnation, ..Member::default() };
        Peer { id: N2.node_id, member }
    }

    fn request_count(&self) -> usize {
        self.echo.request_count.load(Ordering::SeqCst)
    }

    async fn stop(self) {
        self.closing.cancel();
        assert!(self.tasks.stop(LONG).await);
    }
}

fn build_settings() -> Settings {
    Settings {
        tls: MemberTls::new(generate_member_key().into()).unwrap(),
        election_max: Duration::from_millis(300),
        metrics: PeerMetrics::default(),
    }
}

fn build_clock_and_entropy() -> (Arc<dyn Clock>, Arc<dyn Entropy>) {
    (Arc::new(SystemClock::new()), Arc::new(SeededEntropy::new(1)))
}

fn build_transport(me: Identity) -> PeerTransport {
    let (clock, entropy) = build_clock_and_entropy();
    let transport = PeerTransport::new(build_settings(), clock, entropy);
    transport.set_identity(me, Introduction::default());
    transport
}

async fn call_peer(me: Identity, peer: Peer, what: &'static str) -> Result<Bytes, TransportError> {
    build_transport(me).call(peer, Lane::Control, Bytes::from_static(what.as_bytes()), LONG).await
}

#[tokio::test]
async fn every_lane_carries_bytes_in_order_and_calls_and_appends_use_frames() {
    let there = TestServer::start_admitting().await;
    let transport = build_transport(N1);
    for lane in [Lane::Append, Lane::Control, Lane::Snapshot] {
        let answer = transport.call(there.as_peer(), lane, Bytes::from_static(b"hello"), LONG).await.unwrap();
        assert_eq!(answer, "hello");
        let large = Bytes::from(vec![7; 3 << 20]);
        let pieces = vec![Bytes::from_static(b"one"), large.clone(), Bytes::new(), Bytes::from_static(b"last")];
        let answers =
            transport.stream(there.as_peer(), lane, stream::iter(pieces.clone()).boxed(), LONG).await.unwrap();
        // The responses end when the requests do.
        let answers: Vec<Bytes> = answers.map(Result::unwrap).collect().await;
        assert!(answers == pieces);
    }
    // The control lane's stream, and the snapshot lane's call and stream.
    assert_eq!(there.grpc_requests.load(Ordering::SeqCst), 3);
    there.stop().await;
}

#[tokio::test]
async fn identity_mismatch_is_rejected_before_the_handler() {
    let there = TestServer::start_admitting().await;
    let as_known = there.as_peer();
    let wiped = Peer { member: Member { incarnation: Incarnation(9), ..as_known.member.clone() }, ..as_known.clone() };
    let exchanged = Peer { id: 3, ..as_known.clone() };
    for (me, peer, fact) in [
        (Identity { cluster_id: 0xc2, ..N1 }, as_known.clone(), "cluster id differs"),
        (Identity { incarnation: Incarnation(5), ..N1 }, as_known.clone(), "incarnation differs: member 1"),
        (N1, wiped, "incarnation differs: member 2"),
        (N1, exchanged, "node id differs"),
    ] {
        match call_peer(me, peer.clone(), "hello").await {
            Err(TransportError::Unreachable(why)) => assert!(why.starts_with(fact), "{why}"),
            other => panic!("{fact}: {other:?}"),
        }
        let requests = stream::once(std::future::ready(Bytes::from_static(b"append"))).boxed();
        let opened = build_transport(me).stream(peer, Lane::Append, requests, LONG).await;
        assert!(matches!(opened.err(), Some(TransportError::Unreachable(_))), "{fact}");
    }
    assert_eq!(there.request_count(), 0);
    assert!(call_peer(N1, as_known, "hello").await.is_ok());
    there.stop().await;
}

#[tokio::test]
async fn only_unsent_requests_fail_as_unreachable() {
    let there = TestServer::start_admitting().await;
    let late = build_transport(N1).call(
        there.as_peer(),
        Lane::Control,
        Bytes::from_static(b"hang"),
        Duration::from_millis(200),
    );
    assert!(matches!(late.await, Err(TransportError::Failed(_))), "it was sent");
    assert_eq!(there.request_count(), 1);
    assert!(matches!(call_peer(N1, there.as_peer(), "fail").await, Err(TransportError::Failed(_))));
    let peer = there.as_peer();
    there.stop().await;
    let transport = build_transport(N1);
    for _ in 0..3 {
        let gone = transport.call(peer.clone(), Lane::Control, Bytes::from_static(b"hello"), LONG).await;
        assert!(matches!(gone, Err(TransportError::Unreachable(_))), "{gone:?}");
    }
    let nowhere = Peer { member: Member { peer_url: String::new(), ..peer.member }, ..peer };
    assert!(matches!(call_peer(N1, nowhere, "hello").await, Err(TransportError::Unreachable(_))));
}

#[tokio::test]
async fn failures_and_bytes_are_counted() {
    let there = TestServer::start_admitting().await;
    let (settings, (clock, entropy)) = (build_settings(), build_clock_and_entropy());
    let (metrics, calls) = (settings.metrics.clone(), settings.metrics.calls_to(N2.node_id));
    let transport = PeerTransport::new(settings, clock, entropy);
    transport.set_identity(N1, Introduction::default());
    let peer = there.as_peer();
    let call = |what: &'static str| transport.call(peer.clone(), Lane::Control, Bytes::from(what), LONG);
    call("hello").await.unwrap();
    // A call has a 16-byte header, and a response a 9-byte header.
    assert_eq!((metrics.sent_bytes.get(), metrics.received_bytes.get(), calls.failures.get()), (21, 14, 0));
    call("fail").await.unwrap_err();
    assert_eq!(calls.failures.get(), 1);
    there.stop().await;
    call("hello").await.unwrap_err();
    let requests = stream::once(std::future::ready(Bytes::from_static(b"append"))).boxed();
    assert!(transport.stream(peer.clone(), Lane::Append, requests, LONG).await.is_err());
    assert_eq!((calls.failures.get(), metrics.calls_to(3).failures.get()), (3, 0));
}

#[tokio::test]
async fn timed_out_calls_do_not_block_other_calls() {
    let there = TestServer::start_admitting().await;
    let transport = build_transport(N1);
    let call = |what: &'static str, within| {
        transport.call(there.as_peer(), Lane::Control, Bytes::from_static(what.as_bytes()), within)
    };
    // A call that times out before the connection is open would fail as unreachable.
    call("hello", LONG).await.unwrap();
    let hanging: Vec<_> = (0..2 * limits::PEER_CALLS_MAX).map(|_| call("hang", Duration::from_millis(300))).collect();
    let (hanging, answer) = tokio::join!(futures_util::future::join_all(hanging), call("hello", LONG));
    assert!(hanging.iter().all(|late| matches!(late, Err(TransportError::Failed(_)))));
    assert_eq!(answer.unwrap(), "hello");
    there.stop().await;
}

#[tokio::test]
async fn restarted_peer_is_called_over_a_new_stream() {
    let there = TestServer::start_admitting().await;
    let (address, peer, transport) = (there.address, there.as_peer(), build_transport(N1));
    let call = |what: &'static str| transport.call(peer.clone(), Lane::Control, Bytes::from(what), LONG);
    assert_eq!(call("hello").await.unwrap(), "hello");
    let (in_flight, ()) = tokio::join!(call("hang"), async {
        while there.request_count() < 2 {
            tokio::task::yield_now().await;
        }
        there.stop().await;
    });
    assert!(matches!(in_flight, Err(TransportError::Failed(_))), "it was sent: {in_flight:?}");
    let gone = call("hello").await;
    assert!(matches!(gone, Err(TransportError::Unreachable(_))), "{gone:?}");
    let there = TestServer::start_at(address).await;
    there.peer_server.start_admitting(N2, JoinTimeKeys::default(), there.echo.clone());
    let back = async {
        // Calls fail until the reconnect backoff has passed.
        while call("hello").await.is_err() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(LONG, back).await.unwrap();
    assert_eq!(there.request_count(), 1);
    // At shutdown, open calls fail and the tasks stop.
    let (in_flight, ()) = tokio::join!(call("hang"), async {
        while there.request_count() < 2 {
            tokio::task::yield_now().await;
        }
        transport.shutdown().await;
    });
    assert!(matches!(in_flight, Err(TransportError::Failed(_))), "{in_flight:?}");
    there.stop().await;
}

/// If a client reads nothing, its request's future is not polled and keeps whatever it holds.
#[tokio::test]
async fn unpolled_call_does_not_block_other_calls() {
    let there = TestServer::start_admitting().await;
    let transport = build_transport(N1);
    let call = |what: &'static str| transport.call(there.as_peer(), Lane::Control, Bytes::from(what), LONG);
    let mut opening = call("first");
    assert!(futures_util::poll!(&mut opening).is_pending());
    let mut queued = call("second");
    assert!(futures_util::poll!(&mut queued).is_pending());
    assert_eq!(tokio::time::timeout(LONG, call("third")).await.unwrap().unwrap(), "third");
    assert_eq!((opening.await.unwrap(), queued.await.unwrap()), (Bytes::from("first"), Bytes::from("second")));
    there.stop().await;
}

#[tokio::test]
async fn call_to_a_silent_port_fails_as_unreachable() {
    let silent = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let member = Member { peer_url: format!("http://{}", silent.local_addr().unwrap()), ..Member::default() };
    let (peer, transport) = (Peer { id: 2, member }, build_transport(N1));
    let call = |ms| transport.call(peer.clone(), Lane::Control, Bytes::from("hello"), Duration::from_millis(ms));
    let (first, second) = tokio::join!(call(50), call(100));
    for late in [first, second] {
        assert!(matches!(late, Err(TransportError::Unreachable(_))), "{late:?}");
    }
}

#[tokio::test]
async fn peer_is_unreachable_until_it_starts_admitting() {
    let there = TestServer::start().await;
    let transport = build_transport(N1);
    let early = transport.call(there.as_peer(), Lane::Control, Bytes::from_static(b"hello"), LONG).await;
    assert!(matches!(early, Err(TransportError::Unreachable(_))), "{early:?}");
    there.peer_server.start_admitting(N2, JoinTimeKeys::default(), there.echo.clone());
    assert!(transport.call(there.as_peer(), Lane::Control, Bytes::from_static(b"hello"), LONG).await.is_ok());
    there.stop().await;
}

#[tokio::test]
async fn dropping_responses_ends_the_request_stream_on_both_sides() {
    let there = TestServer::start_admitting().await;
    let (send, requests) = mpsc::channel(4);
    let requests = stream::unfold(requests, |mut requests| async move { Some((requests.recv().await?, requests)) });
    let mut answers = build_transport(N1).stream(there.as_peer(), Lane::Append, requests.boxed(), LONG).await.unwrap();
    send.send(Bytes::from_static(b"one")).await.unwrap();
    assert_eq!(answers.next().await.unwrap().unwrap(), "one");
    drop(answers);
    tokio::time::timeout(LONG, there.echo.ended.notified()).await.expect("the other end gives the requests up");
    tokio::time::timeout(LONG, send.closed()).await.expect("this end gives the requests up");
    there.stop().await;
}

#[tokio::test]
async fn meet_requests_work_before_a_cluster_exists() {
    let there = TestServer::start().await;
    let ask = async |question: &'static [u8]| {
        let visit = MeetClient::dial(&there.url, &build_settings()).await?;
        assert_eq!(visit.key, there.tls.key().hash());
        let (answer, by) = visit.send(Bytes::from_static(question), LONG).await?;
        assert_eq!(by, visit.key);
        Ok::<_, String>(answer)
    };
    assert_eq!(ask(b"hello").await.unwrap(), "hello");
    assert_eq!(ask(b"").await.unwrap_err(), "who?");
    there.stop().await;
}

/// A connection that violates the peer protocol fails its own request and affects no other.
#[tokio::test]
async fn malformed_or_oversized_message_fails_only_its_own_request() {
    use tonic::body::Body;
    use tonic::codegen::Service;
    let there = TestServer::start_admitting().await;
    let (send, requests) = mpsc::channel(4);
    let requests = stream::unfold(requests, |mut requests| async move { Some((requests.recv().await?, requests)) });
    let mut bystander =
        build_transport(N1).stream(there.as_peer(), Lane::Append, requests.boxed(), LONG).await.unwrap();
    let hello = hello::Hello { from: N1, to: N2 }.to_header();
    let (clock, entropy) = build_clock_and_entropy();
    let dialler = link::Dialler::new(&there.url, build_settings().connect_options(Security::Plain), clock, entropy);
    let mut raw = dialler.unwrap().build_lazy_channel().unwrap();
    let mut refused = async |path: &str, body: &'static str| {
        let request = http::Request::post(format!("{}{path}", there.url)).header("content-type", "application/grpc");
        let request = request.header("tenure-peer", hello.to_str().unwrap()).body(Body::new(body.to_owned())).unwrap();
        std::future::poll_fn(|context| raw.poll_ready(context)).await.unwrap();
        let answer = tokio::time::timeout(LONG, raw.call(request)).await.expect("it is answered").unwrap();
        answer.headers().get("grpc-status").map(|status| status.to_str().unwrap().to_owned())
    };
    // A frame of two gigabytes, an unknown flag, and a truncated frame.
    for body in ["\0\x7f\x7f\x7f\x7fx", "\x07\0\0\0\x01x", "\0\0\0\x01\0x"] {
        let status = refused(server::MEET, body).await;
        assert!(status.as_deref().is_some_and(|status| status != "0"), "{body:?}: {status:?}");
        refused(server::EXCHANGE, body).await;
        refused(server::lane_path(Lane::Append), body).await;
    }
    // Calls that are truncated in their number or in their timeout.
    for body in ["\0\0\0\0\x01x", "\0\0\0\0\x08number 1", "\0\0\0\0\x09number 1x"] {
        refused(server::EXCHANGE, body).await;
    }
    assert_eq!(there.request_count(), 4, "only the streams were opened");
    send.send(Bytes::from_static(b"one")).await.unwrap();
    assert_eq!(bystander.next().await.unwrap().unwrap(), "one");
    assert!(call_peer(N1, there.as_peer(), "hello").await.is_ok());
    drop(bystander);
    there.stop().await;
}

#[tokio::test]
async fn calling_a_non_peer_port_gives_a_helpful_error() {
    let (closing, tasks) = (CancellationToken::new(), TaskSet::new());
    let listener = Listener::bind(([127, 0, 0, 1], 0).into()).await.unwrap();
    let url = format!("http://{}", listener.address());
    let limits = Limits {
        connections_max: 16,
        streams_max: 1_000,
        head_bytes_max: 16 << 10,
        headers_max: 100,
        head_timeout: LONG,
        idle_timeout: LONG,
        stall_timeout: LONG,
    };
    let handler = |_| async {
        let mut answer = http::Response::new(tonic::body::Body::empty());
        *answer.status_mut() = http::StatusCode::NOT_FOUND;
        answer
    };
    let serving = listener.serve(handler, limits, tasks.clone(), closing.clone(), Duration::ZERO);
    tasks.spawn("another port", serving.map(drop));
    let member = Member { peer_url: url.clone(), ..Member::default() };
    match call_peer(N1, Peer { id: 2, member }, "hello").await {
        Err(TransportError::Unreachable(why)) => assert!(why.contains("a client port"), "{why}"),
        other => panic!("{other:?}"),
    }
    let why = MeetClient::dial(&url, &build_settings()).await.unwrap_err().to_string();
    assert!(why.contains("--listen-peer"), "{why}");
    closing.cancel();
    assert!(tasks.stop(LONG).await);
}

/// The kinds of caller, for a member that the others know by its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CallerKind {
    Member,
    /// A member that joined while this one was offline.
    Introduced,
    /// A caller with only what any client could have: its own key and a member id.
    Stranger,
    /// A caller with a member's id and data directory, but a different key.
    Impostor,
    WithoutTls,
    OfAnotherCluster,
    Removed,
}

#[tokio::test]
async fn only_members_and_introduced_callers_are_admitted() {
    let [own, founder, newcomer, removed] = [(); 4].map(|()| generate_member_key());
    let id_of = |hash| Incarnation::from_key_hash(hash);
    let members = [(N1.node_id, id_of(founder.hash())), (N2.node_id, id_of(own.hash()))].into();
    let there = {
        let mut there = TestServer::start().await;
        there.echo = Arc::new(Echo { known: KnownMembership { members, since: Some(7) }, ..Echo::default() });
        there.peer_server.start_admitting(N2, JoinTimeKeys::default(), there.echo.clone());
        there
    };
    let relayed = Arc::new(AtomicUsize::new(0));
    let counted = relayed.clone();
    there.peer_server.set_relay_handler(Arc::new(move |body| {
        counted.fetch_add(1, Ordering::SeqCst);
        Box::pin(std::future::ready(RelayReply { body, probe: None }))
    }));
    let peer = |incarnation| Peer { member: Member { incarnation, ..there.as_peer().member }, ..there.as_peer() };
    let introduced = |key: &MemberKey, at| {
        Introduction::issue(&founder, &Introduction::default(), N1.cluster_id, key.hash(), at).unwrap()
    };
    let (late, old) = (introduced(&newcomer, 8), introduced(&removed, 7));
    let there_s = id_of(there.tls.key().hash());
    let pem = |key: &MemberKey| key.to_pem();
    let as_one = |who| {
        let (me, key, introduction, incarnation) = match who {
            CallerKind::Member => (N1, pem(&founder), None, there_s),
            CallerKind::Introduced => (Identity { node_id: 4, ..N1 }, pem(&newcomer), Some(late.clone()), there_s),
            CallerKind::Stranger => (Identity { node_id: 4, ..N1 }, MemberKey::generate_pem().unwrap(), None, there_s),
            CallerKind::Impostor => (N1, MemberKey::generate_pem().unwrap(), None, there_s),
            CallerKind::WithoutTls => (N1, pem(&founder), None, N2.incarnation),
            CallerKind::OfAnotherCluster => (Identity { cluster_id: 0xc2, ..N1 }, pem(&founder), None, there_s),
            CallerKind::Removed => (Identity { node_id: REMOVED, ..N1 }, pem(&removed), Some(old.clone()), there_s),
        };
        let tls = MemberTls::new(MemberKey::from_pem(&key).unwrap().into()).unwrap();
        let (clock, entropy) = build_clock_and_entropy();
        let transport = PeerTransport::new(Settings { tls, ..build_settings() }, clock, entropy);
        transport.set_identity(me, introduction.unwrap_or_default());
        (transport, peer(incarnation))
    };
    for who in [
        CallerKind::Member,
        CallerKind::Introduced,
        CallerKind::Stranger,
        CallerKind::Impostor,
        CallerKind::WithoutTls,
        CallerKind::OfAnotherCluster,
        CallerKind::Removed,
    ] {
        let (transport, peer) = as_one(who);
        for (_, entrance) in PEER_METHODS {
            let hello = Bytes::from_static(b"hello");
            let outcome = match entrance {
                // For `Meet`, the handler decides whether the caller may join.
                PeerMethod::Meet => continue,
                PeerMethod::Exchange => transport.call(peer.clone(), Lane::Control, hello, LONG).await.map(drop),
                PeerMethod::Relay => match transport.relay(&peer, box_relay_body("hello".to_owned())).await {
                    Ok(_) => Ok(()),
                    Err(RelayError::NotSent { why, .. }) => Err(TransportError::Unreachable(why)),
                    Err(RelayError::Lost(why)) => Err(TransportError::Failed(why)),
                },
                PeerMethod::Stream(lane) => {
                    let requests = stream::once(std::future::ready(hello)).boxed();
                    transport.stream(peer.clone(), lane, requests, LONG).await.map(drop)
                }
            };
            let is_let_in = matches!(who, CallerKind::Member | CallerKind::Introduced);
            assert_eq!(outcome.is_ok(), is_let_in, "{who:?} at {entrance:?}: {outcome:?}");
            let was_sent = matches!(outcome, Err(TransportError::Failed(_)));
            assert!(!was_sent, "{who:?}: what is refused was never taken");
        }
        assert_eq!(transport.was_removed(), who == CallerKind::Removed, "{who:?}");
    }
    assert_eq!((there.request_count(), relayed.load(Ordering::SeqCst)), (8, 2), "nobody else reached anybody");
    there.stop().await;
}

/// Members use certificates from a CA, which may issue certificates to clients too.
#[tokio::test]
async fn ca_certificate_without_the_member_key_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    let write = |name: &str, issued: Issued| {
        std::fs::write(path(&format!("{name}.crt")), issued.certificate).unwrap();
        std::fs::write(path(&format!("{name}.key")), issued.key).unwrap();
    };
    let validity = Validity { now_ms: SystemClock::new().wall_ms(), lasts: Duration::from_secs(3_600) };
    write("ca", Authority::generate("ca", validity).unwrap());
    let authority = Authority::load(&path("ca.crt"), &path("ca.key")).unwrap();
    let hosts = ["127.0.0.1".to_owned()];
    write("member", authority.issue(Holder::Server { name: "member", hosts: &hosts }, validity).unwrap());
    write("ann", authority.issue(Holder::Client { user: "ann" }, validity).unwrap());
    let by = |name: &str, key: MemberKey| {
        let files = ServerFiles {
            certificate: path(&format!("{name}.crt")),
            key: path(&format!("{name}.key")),
            client_authorities: Some(path("ca.crt")),
            client_auth: ClientAuth::Required,
            ..ServerFiles::default()
        };
        let served = LoadedTls::load_for_members(&files, &key).unwrap();
        MemberTls::from_ca_config(key.into(), tokio::sync::watch::Sender::new(served.into()).subscribe())
    };
    let (own, caller) = (generate_member_key(), generate_member_key());
    let incarnation = Incarnation::from_key_hash(own.hash());
    let members = [(N1.node_id, Incarnation::from_key_hash(caller.hash())), (N2.node_id, incarnation)].into();
    let mut there = TestServer::start_with(([127, 0, 0, 1], 0).into(), by("member", own)).await;
    there.echo = Arc::new(Echo { known: KnownMembership { members, since: Some(7) }, ..Echo::default() });
    there.peer_server.start_admitting(N2, JoinTimeKeys::default(), there.echo.clone());
    let peer = Peer { member: Member { incarnation, ..there.as_peer().member }, ..there.as_peer() };
    let call = async |tls: MemberTls| {
        let (clock, entropy) = build_clock_and_entropy();
        let transport = PeerTransport::new(Settings { tls, ..build_settings() }, clock, entropy);
        transport.set_identity(N1, Introduction::default());
        transport.call(peer.clone(), Lane::Control, Bytes::from_static(b"hello"), LONG).await
    };
    assert_eq!(call(by("member", caller)).await.unwrap(), "hello");
    for (name, why) in [("ann", "different key"), ("member", "different key")] {
        let refused = call(by(name, generate_member_key())).await;
        assert!(
            matches!(&refused, Err(TransportError::Unreachable(said)) if said.contains(why)),
            "{name}: {refused:?}"
        );
    }
    let without = call(MemberTls::new(generate_member_key().into()).unwrap()).await;
    assert!(matches!(without, Err(TransportError::Unreachable(_))), "{without:?}");
    assert_eq!(there.request_count(), 1);
    there.stop().await;
}

#[tokio::test]
async fn caller_rejects_a_peer_with_an_unexpected_key() {
    let there = TestServer::start_admitting().await;
    let known = |hash| {
        let member = Member { incarnation: Incarnation::from_key_hash(hash), ..there.as_peer().member };
        Peer { member, ..there.as_peer() }
    };
    assert_eq!(call_peer(N1, known(there.tls.key().hash()), "hello").await.unwrap(), "hello");
    match call_peer(N1, known(generate_member_key().hash()), "hello").await {
        Err(TransportError::Unreachable(why)) => assert!(why.contains("different key"), "{why}"),
        other => panic!("{other:?}"),
    }
    assert_eq!(there.request_count(), 1);
    there.stop().await;
}
