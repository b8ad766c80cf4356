//! The accept loop and the life of each connection's task.

use super::connection::{
    AckTimeout, Activity, Client, InFlightBody, KeepConnection, OverCapacity, SilenceTracker, Socket, TickLimits,
};
use super::connection_slots::{Slot, Slots};
use super::counters::{Load, PortShare};
use super::half_close::RequestBody;
use super::handshake::{Encrypted, Unprotected, negotiate_tls};
use super::handshake_queue::HandshakeQueue;
use super::hangup::Hangup;
use super::limits::Limits;
use super::log_throttle::LogThrottle;
use super::ping::ClientProbe;
use super::proxies::{Proxies, read_proxy_header};
use super::tls::ServerTls;
use super::turns::{StreamExecutor, run_in_turns};
use super::upgrade::Takeover;
use hyper::body::{Body, Incoming};
use hyper::header::{CONNECTION, HeaderName, HeaderValue};
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use rustix::io::Errno;
use socket2::{SockRef, TcpKeepalive};
use std::convert::Infallible;
use std::error::Error;
use std::future::{Future, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tenure_dial::Wire;
use tenure_env::TaskSet;
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::{Sleep, sleep};
use tokio_util::sync::CancellationToken;

/// The interval of the idle check; see `IdleWatchdog`.
const TICK: Duration = Duration::from_secs(30);
/// The number of connections that the kernel queues until they are accepted. Beyond it, a client's first packets are
/// dropped and it retries 0.2 to 1 s later. A burst of a few hundred clients must fit.
const BACKLOG: u32 = 4096;
/// TCP keep-alive timing for silent connections.
const PROBE_AFTER: Duration = Duration::from_secs(30);
const PROBE_EVERY: Duration = Duration::from_secs(10);
/// The header size limit for HTTP/2. It may exceed that of HTTP/1, because etcd's clients send 20 kB of metadata.
const H2_HEAD_BYTES_MAX: usize = 32 << 10;
const H2_STREAM_WINDOW: u32 = 256 << 10;
const H2_CONNECTION_WINDOW: u32 = 1 << 20;
/// All relayed requests of a member share one connection, and a few stalled uploads must not hold up the others.
const H2_PEER_CONNECTION_WINDOW: u32 = 64 << 20;
/// How long a retired HTTP/2 connection still takes requests. Without it, each retry in an outage would cost a handshake.
const RETIREMENT_DELAY: Duration = Duration::from_secs(1);
const GRPC_UNAVAILABLE: &str = "14";
const TENURE_CLIENT_ADDRESS: HeaderName = HeaderName::from_static("tenure-client-address");
/// How often an HTTP/2 peer is pinged, and how long it has to respond.
const H2_PING_INTERVAL: Duration = Duration::from_secs(30);
const H2_PING_TIMEOUT: Duration = Duration::from_secs(20);

/// How long a closing connection waits for a request that its client may be sending right now. That request is answered
/// with `Connection: close`. If it hit a closed connection, the client could not know its outcome.
const LAST_REQUEST_WAIT: Duration = Duration::from_millis(50);
/// How long an idle connection may take to close after that, since its peer may never respond.
const LINGER: Duration = Duration::from_secs(1);
/// The maximum number of load balancer connections that are still waiting for their PROXY header or for a slot.
const PENDING_PROXIED_MAX: u32 = 1_024;
/// How long a new connection waits for a slot to become free.
const SLOT_WAIT: Duration = Duration::from_secs(2);

/// A request extension: the name of the port that received the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Port(pub Arc<str>);

/// A bound address, not yet accepting.
#[derive(Debug)]
pub struct Listener {
    /// Never empty.
    sockets: Vec<BoundSocket>,
    /// The address of the first socket.
    address: SocketAddr,
    tls: Option<ServerTls>,
    proxies: Proxies,
    disconnect: CancellationToken,
    is_for_peers: bool,
    share: PortShare,
}

#[derive(Debug)]
struct BoundSocket {
    socket: TcpListener,
    port: Option<Port>,
}

impl Listener {
    /// `[::]` means all addresses, also on a system without IPv6.
    pub async fn bind(mut address: SocketAddr) -> io::Result<Self> {
        let socket = match if address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() } {
            Err(error) if address.ip().is_unspecified() && Errno::from_io_error(&error) == Some(Errno::AFNOSUPPORT) => {
                address.set_ip(std::net::Ipv4Addr::UNSPECIFIED.into());
                TcpSocket::new_v4()?
            }
            socket => socket?,
        };
        // A restarted member takes its port back at once.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        let socket = socket.listen(BACKLOG)?;
        let address = socket.local_addr()?;
        Ok(Self {
            sockets: vec![BoundSocket { socket, port: None }],
            address,
            tls: None,
            proxies: Proxies::default(),
            disconnect: CancellationToken::new(),
            is_for_peers: false,
            share: PortShare::default(),
        })
    }

    /// Also listens on `address`. Requests received there carry `port` as an extension.
    pub async fn also_bind(mut self, address: SocketAddr, port: Option<Port>) -> io::Result<Self> {
        let sockets = Self::bind(address).await?.sockets.into_iter();
        self.sockets.extend(sockets.map(|bound| BoundSocket { port: port.clone(), ..bound }));
        Ok(self)
    }

    /// Uses TLS for new connections.
    #[must_use]
    pub fn with_tls(self, tls: Option<ServerTls>) -> Self {
        Self { tls, ..self }
    }

    /// Trusts these load balancers to report the client's address.
    #[must_use]
    pub fn with_proxies(self, proxies: Proxies) -> Self {
        Self { proxies, ..self }
    }

    /// Cuts the connections that are open when `disconnect` is cancelled. Later ones are served as usual.
    pub fn with_disconnect_token(self, disconnect: CancellationToken) -> Self {
        Self { disconnect, ..self }
    }

    /// Limits the connections and the open requests to what the port has memory for.
    pub fn with_share(self, share: PortShare) -> Self {
        Self { share, ..self }
    }

    /// Expects HTTP/2 connections from other members, each of which carries the requests of many clients.
    pub fn for_peers(self) -> Self {
        Self { is_for_peers: true, ..self }
    }

    /// Returns the bound address, with the actual port if 0 was requested.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Duplicates the listener so that another server can use the same sockets. A connection goes to whichever accepts
    /// it first.
    ///
    /// # Errors
    /// The process has no file descriptor left.
    pub fn try_clone(&self) -> io::Result<Self> {
        let again = |BoundSocket { socket, port }: &BoundSocket| {
            let socket = std::net::TcpListener::from(socket.as_fd().try_clone_to_owned()?);
            Ok::<_, io::Error>(BoundSocket { socket: TcpListener::from_std(socket)?, port: port.clone() })
        };
        let sockets = self.sockets.iter().map(again).collect::<io::Result<_>>()?;
        Ok(Self {
            sockets,
            address: self.address,
            tls: self.tls.clone(),
            proxies: self.proxies.clone(),
            disconnect: self.disconnect.clone(),
            is_for_peers: self.is_for_peers,
            share: self.share.clone(),
        })
    }

    /// Accepts connections until `stop` is cancelled, gives open requests up to `drain` to finish, then cuts the rest.
    /// Returns once every connection is closed: true if none had to be cut.
    pub async fn serve<H, F, B>(
        self,
        handler: H,
        limits: Limits,
        tasks: TaskSet,
        stop: CancellationToken,
        drain: Duration,
    ) -> bool
    where
        H: Fn(Request<RequestBody>) -> F + Clone + Send + Sync + 'static,
        F: Future<Output = Response<B>> + Send + 'static,
        B: Body<Data = hyper::body::Bytes> + Unpin + Send + 'static,
        B::Error: Into<Box<dyn Error + Send + Sync>>,
    {
        let overload = Arc::clone(&self.share.overload);
        let places = Slots::new(limits.connections_max, self.share);
        let (builder, cut) = (build_http_server(&limits, self.is_for_peers), CancellationToken::new());
        let shared = Arc::new(Shared {
            builder,
            limits,
            tls: self.tls,
            log_throttle: LogThrottle::default(),
            handshakes: HandshakeQueue::new(overload),
            force_close: cut,
        });
        let introductions = Arc::new(Semaphore::new(PENDING_PROXIED_MAX as usize));
        let spawn = |connection: Pin<Box<dyn Future<Output = ()> + Send>>| match self.is_for_peers {
            true => tasks.spawn("peer connection", connection),
            false => tasks.spawn("connection", run_in_turns(connection)),
        };
        let admit = async |Accepted { mut stream, from, port }, within| {
            let client = Client(from.ip().to_canonical());
            let disconnect =
                if self.disconnect.is_cancelled() { CancellationToken::new() } else { self.disconnect.child_token() };
            if self.proxies.contains(client.0) {
                let Ok(introducing) = Arc::clone(&introductions).try_acquire_owned() else { return };
                let (places, stop) = (Arc::clone(&places), stop.clone());
                let (handler, shared) = (handler.clone(), Arc::clone(&shared));
                spawn(Box::pin(async move {
                    let Some(client) = read_proxied_client(&mut stream, client, &shared).await else { return };
                    let place = places.acquire(client.0, &stop, SLOT_WAIT).await;
                    drop(introducing);
                    if let Some(place) = place {
                        place.activity.disconnect.get_or_init(|| disconnect.clone());
                        disconnect
                            .run_until_cancelled(Box::pin(serve_connection(
                                stream, client, port, place, handler, shared,
                            )))
                            .await;
                    }
                }));
                return;
            }
            if let Some(place) = places.acquire(client.0, &stop, within).await {
                place.activity.disconnect.get_or_init(|| disconnect.clone());
                let serving =
                    Box::pin(serve_connection(stream, client, port, place, handler.clone(), Arc::clone(&shared)));
                spawn(Box::pin(async move {
                    disconnect.run_until_cancelled(serving).await;
                }));
            } else {
                tracing::debug!("connection rejected: the connection limit is reached");
            }
        };
        let mut turn = 0;
        while let Some(accepted) = stop.run_until_cancelled(accept(&self.sockets, &mut turn)).await {
            match accepted {
                Ok(accepted) => admit(accepted, SLOT_WAIT).await,
                Err(error) => {
                    // Most likely out of file descriptors. Retrying immediately would spin.
                    tracing::warn!(%error, "failed to accept a connection");
                    let pause = sleep(Duration::from_millis(50));
                    stop.run_until_cancelled(pause).await;
                }
            }
        }
        // Serve the connections in the kernel's backlog, since their clients may already have sent a request.
        for BoundSocket { socket, port } in self.sockets {
            let Ok(socket) = socket.into_std() else { continue };
            let waiting = std::iter::from_fn(|| socket.accept().ok()).take(BACKLOG as usize);
            for (stream, from) in waiting {
                if let Ok(stream) = to_tokio_stream(stream) {
                    admit(Accepted { stream, from, port: port.clone() }, Duration::ZERO).await;
                }
            }
        }
        let ended = async {
            // This cannot fail, because the semaphore is never closed.
            drop(introductions.acquire_many(PENDING_PROXIED_MAX).await);
            places.wait_until_all_free().await;
        };
        let in_time = tokio::time::timeout(drain, ended).await.is_ok();
        if !in_time {
            shared.force_close.cancel();
            // The tasks end at their next poll.
            places.wait_until_all_free().await;
        }
        in_time
    }
}

struct Accepted {
    stream: TcpStream,
    from: SocketAddr,
    port: Option<Port>,
}

/// Accepts a connection on any of the sockets. They take turns at being polled first.
async fn accept(sockets: &[BoundSocket], turn: &mut usize) -> io::Result<Accepted> {
    *turn = (*turn + 1) % sockets.len();
    let (before, after) = sockets.split_at(*turn);
    let each = || after.iter().chain(before);
    poll_fn(|cx| {
        let mut accepted = each().map(|BoundSocket { socket, port }| {
            let accepted = socket.poll_accept(cx);
            accepted.map_ok(|(stream, from)| Accepted { stream, from, port: port.clone() })
        });
        accepted.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await
}

/// Reads the client's address from a load balancer's PROXY header.
async fn read_proxied_client(stream: &mut TcpStream, proxy: Client, shared: &Shared) -> Option<Client> {
    match tokio::time::timeout(shared.limits.head_timeout, read_proxy_header(stream)).await {
        Ok(Ok(said)) => Some(said.map_or(proxy, |address| Client(address.to_canonical()))),
        Ok(Err(error)) => {
            if error.kind() == io::ErrorKind::InvalidData && shared.log_throttle.should_log(&proxy.0.to_string()) {
                tracing::warn!(proxy = %proxy.0, "refused a connection from a load balancer: {error}");
            }
            None
        }
        Err(_) => None,
    }
}

fn to_tokio_stream(stream: std::net::TcpStream) -> io::Result<TcpStream> {
    stream.set_nonblocking(true)?;
    TcpStream::from_std(stream)
}

struct Shared {
    builder: Builder<StreamExecutor>,
    limits: Limits,
    tls: Option<ServerTls>,
    log_throttle: LogThrottle,
    handshakes: HandshakeQueue,
    force_close: CancellationToken,
}

fn build_http_server(limits: &Limits, is_for_peers: bool) -> Builder<StreamExecutor> {
    let mut builder = Builder::new(StreamExecutor { takes_turns: !is_for_peers });
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(None)
        .max_headers(limits.headers_max)
        .max_buf_size(limits.head_bytes_max);
    builder
        .http2()
        .timer(TokioTimer::new())
        .max_concurrent_streams(limits.streams_max)
        // Clients reset streams whose deadlines pass while this member is stalled. That is not an attack.
        .max_pending_accept_reset_streams(limits.streams_max as usize)
        .max_header_list_size(u32::try_from(limits.head_bytes_max.max(H2_HEAD_BYTES_MAX)).unwrap_or(u32::MAX))
        .initial_stream_window_size(H2_STREAM_WINDOW)
        .initial_connection_window_size(H2_CONNECTION_WINDOW)
        .keep_alive_interval(H2_PING_INTERVAL)
        .keep_alive_timeout(H2_PING_TIMEOUT);
    if is_for_peers {
        // A request that is refused before its body is read causes a reset, and h2 never forgets one.
        builder.http2().max_local_error_reset_streams(None).initial_connection_window_size(H2_PEER_CONNECTION_WINDOW);
    }
    builder
}

async fn serve_connection<H, F, B>(
    stream: TcpStream,
    client: Client,
    port: Option<Port>,
    place: Slot,
    handler: H,
    shared: Arc<Shared>,
) where
    H: Fn(Request<RequestBody>) -> F + Clone + Send + Sync + 'static,
    F: Future<Output = Response<B>> + Send + 'static,
    B: Body<Data = hyper::body::Bytes> + Unpin + Send + 'static,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    let stream = match set_socket_options(&stream, shared.limits.stall_timeout).and_then(|()| reset_readiness(stream)) {
        Ok(stream) => stream,
        Err(error) => return tracing::debug!(%error, "connection lost before its first request"),
    };
    let peer = stream.peer_addr().ok();
    let leaves = async {
        place.close.cancelled().await;
        sleep(LINGER).await;
    };
    // Boxed, or the connection would keep the memory of the handshake for as long as it lives.
    let handshake = Box::pin(negotiate_tls(
        stream,
        client.0,
        shared.tls.as_ref(),
        &shared.limits,
        &shared.log_throttle,
        &shared.handshakes,
    ));
    let greeted = tokio::select! {
        greeted = handshake => greeted,
        () = leaves => None,
        () = shared.force_close.cancelled() => None,
    };
    let Some(greeted) = greeted else { return };
    let (place, activity) = (&place, &place.activity);
    let (certificate, host, is_unprotected, mut revocation) =
        (greeted.certificate, greeted.host, greeted.is_unprotected, greeted.revocation);
    let is_encrypted = matches!(greeted.wire, Wire::Tls(_));
    let io = TokioIo::new(Socket::new(greeted.wire, Arc::clone(activity)));
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(client);
        if is_encrypted {
            request.extensions_mut().insert(Encrypted);
        }
        if let Some(certificate) = &certificate {
            request.extensions_mut().insert(certificate.clone());
        }
        if let Some(host) = &host {
            request.extensions_mut().insert(host.clone());
        }
        if let Some(port) = &port {
            request.extensions_mut().insert(port.clone());
        }
        if is_unprotected {
            request.extensions_mut().insert(Unprotected);
        }
        let in_flight = activity.begin_request();
        if in_flight.load != Load::HasRoom {
            request.extensions_mut().insert(in_flight.load);
            request.extensions_mut().insert(OverCapacity);
            place.warn_over_limit(client.0);
        }
        let answer = handler(request.map(|body| activity.wrap_request_body(body)));
        let activity = Arc::clone(activity);
        async move {
            let mut answer = answer.await;
            if is_unavailable(&answer) && answer.extensions().get::<KeepConnection>().is_none() {
                activity.retire();
            }
            if activity.needs_close_header(answer.status()) {
                answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
            }
            if let Some(timeout) = answer.extensions().get::<AckTimeout>() {
                activity.set_ack_timeout(*timeout);
                // Only holds have this timeout. Their clients need to know whether a proxy is in between.
                answer.headers_mut().extend(peer.and_then(format_address).map(|peer| (TENURE_CLIENT_ADDRESS, peer)));
            }
            if let Some(probe) = answer.extensions().get::<ClientProbe>() {
                activity.attach_probe(probe);
            }
            if let Some((hangup, disconnect)) = answer.extensions().get::<Hangup>().zip(activity.disconnect.get()) {
                hangup.attach_to(disconnect);
            }
            if answer.status() == StatusCode::SWITCHING_PROTOCOLS
                && let Some(takeover) = answer.extensions().get::<Takeover>()
            {
                activity.takeover.take_from(takeover);
            }
            Ok::<_, Infallible>(answer.map(|inner| InFlightBody { inner, _in_flight: in_flight }))
        }
    });
    let mut serving = pin!(shared.builder.serve_connection_with_upgrades(io, service));
    let patience = TickLimits {
        idle_ticks: duration_to_ticks(shared.limits.idle_timeout),
        stalled_ticks: duration_to_ticks(shared.limits.stall_timeout),
    };
    let mut watch = IdleWatchdog {
        silence: SilenceTracker::default(),
        tick_limits: patience,
        head_timer: None,
        tick: Box::pin(sleep(TICK)),
    };
    let (mut leaving, mut cut) = (pin!(place.close.cancelled()), pin!(shared.force_close.cancelled()));
    let (mut farewell, mut linger, mut upgraded) = (None, None, None);
    let (mut retirement, mut has_sent_goaway) = (None, false);
    poll_fn(|cx| {
        if activity.is_retired()
            && !has_sent_goaway
            && upgraded.is_none()
            && retirement.get_or_insert_with(|| Box::pin(sleep(RETIREMENT_DELAY))).as_mut().poll(cx).is_ready()
        {
            // Unlike an eviction, this waits for slow readers.
            has_sent_goaway = true;
            serving.as_mut().graceful_shutdown();
        }
        if linger.is_none() && leaving.as_mut().poll(cx).is_ready() {
            activity.mark_closing();
            let farewell = farewell.get_or_insert_with(|| Box::pin(sleep(LAST_REQUEST_WAIT)));
            if !activity.is_idle_http1() || farewell.as_mut().poll(cx).is_ready() {
                linger = Some(Box::pin(sleep(LINGER)));
                if upgraded.is_none() {
                    serving.as_mut().graceful_shutdown();
                }
            }
        }
        if farewell.is_some() && cut.as_mut().poll(cx).is_ready() {
            return Poll::Ready(());
        }
        if revocation.as_mut().poll(cx).is_ready() {
            tracing::warn!(client = %client.0, "connection closed: its certificate was revoked");
            return Poll::Ready(());
        }
        if upgraded.is_none()
            && let Poll::Ready(ended) = serving.as_mut().poll(cx)
        {
            if let Err(error) = ended {
                tracing::debug!(%error, "connection ended");
                if activity.saw_tls_handshake() && shared.log_throttle.should_log(&client.0.to_string()) {
                    tracing::warn!(client = %client.0, "TLS client on a plaintext port: set --tls-cert or use http://");
                }
            }
            let Some(work) = activity.takeover.take() else { return Poll::Ready(()) };
            // It counts as one long request, so that the connection is never evicted as idle.
            upgraded = Some((work, activity.begin_request()));
        }
        if let Some((work, _)) = &mut upgraded {
            return work.as_mut().poll(cx);
        }
        if linger.as_mut().is_some_and(|linger| linger.as_mut().poll(cx).is_ready()) && activity.is_idle() {
            return Poll::Ready(());
        }
        watch.poll(cx, activity, shared.limits.head_timeout)
    })
    .await;
}

/// Whether a response says that this member cannot serve now, in HTTP's way or in gRPC's.
fn is_unavailable(response: &Response<impl Body>) -> bool {
    let has_grpc_status = || response.headers().get("grpc-status").is_some_and(|status| status == GRPC_UNAVAILABLE);
    response.status() == StatusCode::SERVICE_UNAVAILABLE || (response.body().is_end_stream() && has_grpc_status())
}

fn format_address(address: SocketAddr) -> Option<HeaderValue> {
    SocketAddr::new(address.ip().to_canonical(), address.port()).to_string().try_into().ok()
}

/// Sets socket options that detect a vanished peer even on a silent connection, and a peer that answers probes but
/// reads nothing.
#[cfg_attr(not(target_os = "linux"), expect(unused_variables, reason = "only `IdleWatchdog` detects a stall there"))]
fn set_socket_options(stream: &TcpStream, stall_timeout: Duration) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let socket = SockRef::from(stream);
    socket.set_tcp_keepalive(&TcpKeepalive::new().with_time(PROBE_AFTER).with_interval(PROBE_EVERY))?;
    #[cfg(target_os = "linux")]
    socket.set_tcp_user_timeout(Some(stall_timeout))?;
    Ok(())
}

/// Makes the first read wait until epoll reports the socket, which also says whether the client has already closed it.
///
/// Tokio takes an accepted socket for readable before that. A member that has stalled would then run the requests in
/// its backlog, whose clients have long gone to another member. One of them could bring back a claim that was released.
fn reset_readiness(stream: TcpStream) -> io::Result<TcpStream> {
    TcpStream::from_std(stream.into_std()?)
}

fn duration_to_ticks(within: Duration) -> u32 {
    u32::try_from(within.as_secs().div_ceil(TICK.as_secs())).unwrap_or(u32::MAX).max(1)
}

/// Ends a connection that is quiet for too long.
struct IdleWatchdog {
    silence: SilenceTracker,
    tick_limits: TickLimits,
    /// The timer for a request head that has only partly arrived.
    head_timer: Option<Pin<Box<Sleep>>>,
    tick: Pin<Box<Sleep>>,
}

impl IdleWatchdog {
    fn poll(&mut self, cx: &mut std::task::Context<'_>, activity: &Activity, head_timeout: Duration) -> Poll<()> {
        if activity.has_partial_head() {
            let timer = self.head_timer.get_or_insert_with(|| Box::pin(sleep(head_timeout)));
            if timer.as_mut().poll(cx).is_ready() {
                tracing::debug!("connection closed: timed out reading the request headers");
                return Poll::Ready(());
            }
        } else if self.head_timer.is_some() {
            self.head_timer = None;
        }
        while self.tick.as_mut().poll(cx).is_ready() {
            if self.silence.tick(activity, self.tick_limits) {
                return Poll::Ready(());
            }
            self.tick = Box::pin(sleep(TICK));
        }
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use futures_util::FutureExt;
    use http_body_util::Full;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    const LONG: Duration = Duration::from_secs(3_600);
    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: h\r\n\r\n";

    struct TestServer {
        address: SocketAddr,
        stop: CancellationToken,
        tasks: TaskSet,
    }

    async fn start_server() -> TestServer {
        let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await.unwrap();
        let (address, stop, tasks) = (listener.address(), CancellationToken::new(), TaskSet::new());
        let limits = Limits {
            connections_max: 10,
            streams_max: 100,
            head_bytes_max: 16 << 10,
            headers_max: 10,
            head_timeout: LONG,
            idle_timeout: LONG,
            stall_timeout: LONG,
        };
        let handler = |_| async { Response::new(Full::new(Bytes::from_static(b"answered"))) };
        let serving = listener.serve(handler, limits, tasks.clone(), stop.clone(), LONG);
        tasks.spawn("listener", serving.map(drop));
        TestServer { address, stop, tasks }
    }

    async fn send_request(client: &mut TcpStream) -> String {
        client.write_all(REQUEST).await.unwrap();
        let mut answer = String::new();
        while !answer.ends_with("answered") {
            let mut piece = [0; 1_024];
            let length = client.read(&mut piece).await.unwrap();
            assert!(length > 0, "it ended after {answer:?}");
            answer.push_str(std::str::from_utf8(&piece[..length]).unwrap());
        }
        answer
    }

    #[tokio::test(start_paused = true)]
    async fn request_during_shutdown_is_answered_with_connection_close() {
        let served = start_server().await;
        let mut kept = TcpStream::connect(served.address).await.unwrap();
        let mut silent = TcpStream::connect(served.address).await.unwrap();
        assert!(!send_request(&mut kept).await.contains("connection: close"));
        // A busy task keeps simulated time from advancing.
        let busy = TaskSet::new();
        busy.spawn_until_stop("busy", async {
            loop {
                tokio::task::yield_now().await;
            }
        });
        served.stop.cancel();
        assert!(send_request(&mut kept).await.contains("connection: close"));
        assert_eq!(kept.read(&mut [0]).await.unwrap(), 0);
        assert!(busy.stop(LONG).await);
        assert_eq!(silent.read(&mut [0]).await.unwrap(), 0, "who asks nothing is not waited for");
        assert!(served.tasks.stop(LONG).await);
    }

    #[tokio::test]
    async fn client_that_sends_an_unread_body_still_gets_the_response() {
        let served = start_server().await;
        let mut client = TcpStream::connect(served.address).await.unwrap();
        client.write_all(b"PUT / HTTP/1.1\r\nhost: h\r\ncontent-length: 30000000\r\n\r\n").await.unwrap();
        client.write_all(&vec![0; 30_000_000]).await.unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        assert!(answer.ends_with("answered"), "{answer}");
        tokio::time::pause();
        served.stop.cancel();
        assert!(served.tasks.stop(Duration::from_secs(3)).await, "draining does not delay the shutdown");
    }

    #[tokio::test]
    async fn backlog_connections_are_served_at_shutdown() {
        let served = start_server().await;
        // The runtime has one thread, so nothing is accepted before the next await.
        let waiting: Vec<_> = (0..3).map(|_| std::net::TcpStream::connect(served.address).unwrap()).collect();
        served.stop.cancel();
        for client in waiting {
            let mut client = to_tokio_stream(client).unwrap();
            assert!(send_request(&mut client).await.contains("connection: close"));
        }
        assert!(served.tasks.stop(LONG).await);
    }
}
