//! Tracks a connection's activity without a timer per request.
//!
//! hyper's own header timeout also runs while a keep-alive connection is idle, and costs a timer for each request. Here
//! the socket records activity in flags. The connection's task checks them once per tick, and starts a short timer only
//! for a request head that did not arrive in one piece.

use super::authority::AuthorityRewriter;
use super::counters::{Counters, Load};
use super::drain::Drain;
use super::half_close::{HalfClose, RequestBody};
use super::ping::{ClientProbe, PingWriter, Pings, StreamEnd};
use super::upgrade::Takeover;
use hyper::StatusCode;
use hyper::body::{Body, Frame, Incoming, SizeHint};
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tenure_dial::{SetAckTimeout, TLS_HANDSHAKE_BYTE};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_util::sync::CancellationToken;

/// The first line of the HTTP/2 client preface (RFC 9113 §3.4), which is enough to detect HTTP/2.
const H2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n";

/// A response extension that closes the connection once sent data has gone unacknowledged for this long. It is for
/// responses where a lost connection must be noticed, and applies for the rest of the connection.
#[derive(Debug, Clone, Copy)]
pub struct AckTimeout(pub Duration);

/// A response extension that keeps its connection in use although it says "unavailable".
#[derive(Debug, Clone, Copy)]
pub struct KeepConnection;

/// A request extension: the client's IP address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Client(pub IpAddr);

/// A request extension that marks a request as over the port's limits on busy connections or open requests. Only
/// requests that are answered immediately may be served.
#[derive(Debug, Clone, Copy)]
pub struct OverCapacity;

impl OverCapacity {
    /// Takes the mark off a request, if the port's reserve has room for it. Call it only for essential requests.
    pub fn waive<B>(request: &mut hyper::Request<B>) {
        if request.extensions().get() == Some(&Load::OnReserve) {
            request.extensions_mut().remove::<Self>();
        }
    }
}

/// State shared by a connection's socket, its requests and its task.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// Bytes arrived while no request was being served, and no request has begun since.
    is_reading_head: AtomicBool,
    /// The peer speaks HTTP/2, where frames between requests are normal.
    is_http2: AtomicBool,
    is_retired: AtomicBool,
    /// A write is waiting for the peer to take bytes.
    write_blocked: AtomicBool,
    /// The `AckTimeout` in milliseconds, until the socket has applied it. 0 means none.
    ack_timeout_ms: AtomicU32,
    is_closing: AtomicBool,
    /// The number of requests whose response has not been handed over completely.
    in_flight: AtomicU32,
    /// The limit on busy connections was already reached when this one became busy.
    is_over_limit: AtomicBool,
    /// Increases with every read and write that moved bytes.
    io_count: AtomicU64,
    counters: Counters,
    /// The port's count of arrivals when this connection was last used.
    idle_since: AtomicU64,
    /// The first byte looked like a TLS handshake, on a port without TLS.
    saw_tls_handshake: AtomicBool,
    pings: Arc<Pings>,
    half_close: Arc<HalfClose>,
    /// The work that takes over the connection after an upgrade.
    pub(super) takeover: Takeover,
    /// Cuts the connection.
    pub(super) disconnect: OnceLock<CancellationToken>,
}

impl Activity {
    pub(super) fn new(share: Counters) -> Self {
        let idle_since = AtomicU64::new(share.arrival_count());
        Self { counters: share, idle_since, ..Self::default() }
    }

    fn mark_used(&self) {
        self.idle_since.store(self.counters.arrival_count(), Relaxed);
    }

    /// Returns a logical timestamp of the last use. Smaller is earlier.
    pub(super) fn idle_since(&self) -> u64 {
        self.idle_since.load(Relaxed)
    }

    /// Whether no request is in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.load(Relaxed) == 0
    }

    pub(super) fn has_partial_head(&self) -> bool {
        self.is_reading_head.load(Relaxed) && self.is_http1()
    }

    pub(super) fn saw_tls_handshake(&self) -> bool {
        self.saw_tls_handshake.load(Relaxed)
    }

    fn is_http1(&self) -> bool {
        !self.is_http2.load(Relaxed)
    }

    /// Marks the connection as about to close.
    pub(super) fn mark_closing(&self) {
        self.is_closing.store(true, Relaxed);
    }

    /// Makes the client use a new connection for later requests, so that a load balancer can choose another member. Open
    /// streams go on.
    pub(super) fn retire(&self) {
        self.is_retired.store(true, Relaxed);
    }

    pub(super) fn is_retired(&self) -> bool {
        self.is_retired.load(Relaxed)
    }

    /// Whether the response must carry `Connection: close`. HTTP/2 has a frame for that instead. After a 413 the rest
    /// of the body may never be read, so the client must not send its next request on this connection.
    pub(super) fn needs_close_header(&self, status: StatusCode) -> bool {
        (self.is_closing.load(Relaxed) || self.is_retired() || status == StatusCode::PAYLOAD_TOO_LARGE)
            && self.is_http1()
    }

    /// Whether this is an idle HTTP/1 connection. Its next request may be on the way, and HTTP/1 cannot refuse it
    /// cleanly.
    pub(super) fn is_idle_http1(&self) -> bool {
        self.is_http1() && self.is_idle()
    }

    /// Sets the timeout for unacknowledged data. It takes effect with the next write.
    pub(super) fn set_ack_timeout(&self, AckTimeout(within): AckTimeout) {
        #[cfg(not(target_os = "linux"))]
        {
            static WARNING: std::sync::Once = std::sync::Once::new();
            WARNING.call_once(|| {
                tracing::warn!(
                    "this system has no TCP_USER_TIMEOUT: if a client becomes unreachable, a lease or claim that its \
                     connection holds may last for minutes"
                );
            });
        }
        self.ack_timeout_ms.store(u32::try_from(within.as_millis()).unwrap_or(u32::MAX), Relaxed);
    }

    /// Lets a response's probe see how this connection ends, and ping it if it speaks HTTP/2.
    pub(super) fn attach_probe(&self, probe: &ClientProbe) {
        self.pings.set_http2(!self.is_http1());
        probe.attach_to(&self.pings);
    }

    pub(super) fn wrap_request_body(&self, body: Incoming) -> RequestBody {
        self.half_close.forbid();
        RequestBody::new(body, self.is_http1().then(|| Arc::clone(&self.half_close)))
    }

    /// Counts a request as in flight until the guard is dropped.
    pub(super) fn begin_request(self: &Arc<Self>) -> InFlight {
        self.is_reading_head.store(false, Relaxed);
        let is_first = self.in_flight.fetch_add(1, Relaxed) == 0;
        if is_first {
            self.counters.mark_busy();
        }
        // A stream of renewals can keep a connection busy long after the port has room again, so it is judged anew.
        let load = if is_first || self.is_over_limit.load(Relaxed) {
            self.counters.measure_busy_load()
        } else {
            Load::HasRoom
        };
        self.is_over_limit.store(load != Load::HasRoom, Relaxed);
        // Every connection may have one request, so that a few HTTP/2 clients cannot keep all others out.
        let request_load = self.counters.begin_request();
        InFlight { load: if is_first { load } else { load.max(request_load) }, activity: Arc::clone(self) }
    }
}

#[derive(Debug)]
pub(super) struct InFlight {
    activity: Arc<Activity>,
    pub(super) load: Load,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        // On HTTP/1, the same task reads the next request, which may be a renewal.
        super::turns::set_low_priority(false);
        self.activity.mark_used();
        self.activity.counters.end_request();
        if self.activity.in_flight.fetch_sub(1, Relaxed) == 1 {
            self.activity.counters.mark_idle();
        }
    }
}

/// Counts the ticks for which a connection has moved no bytes.
#[derive(Debug, Default)]
pub(super) struct SilenceTracker {
    last_io_count: u64,
    ticks: u32,
}

/// How many ticks without a byte are allowed.
#[derive(Debug, Clone, Copy)]
pub(super) struct TickLimits {
    pub(super) idle_ticks: u32,
    pub(super) stalled_ticks: u32,
}

impl SilenceTracker {
    /// Records a tick. Returns true if the connection has been silent for too long.
    pub(super) fn tick(&mut self, activity: &Activity, patience: TickLimits) -> bool {
        let moved = activity.io_count.load(Relaxed);
        if moved != self.last_io_count {
            self.last_io_count = moved;
            self.ticks = 0;
            return false;
        }
        self.ticks += 1;
        if activity.write_blocked.load(Relaxed) {
            return self.ticks >= patience.stalled_ticks;
        }
        // A request being served may be quiet for long: a blocking read, a watch without events. The code that reads a
        // request body enforces its own timeout.
        activity.is_idle() && self.ticks >= patience.idle_ticks
    }
}

/// A socket that records its reads and writes in `Activity`.
#[derive(Debug)]
pub(super) struct Socket<S> {
    inner: S,
    activity: Arc<Activity>,
    /// How many bytes of the HTTP/2 preface have matched so far; `None` once it is decided.
    preface: Option<usize>,
    /// Rewrites a URL in `:authority`. `None` after the first HEADERS frame, or if the peer does not speak HTTP/2.
    authority: Option<AuthorityRewriter>,
    has_written: bool,
    ping: PingWriter,
    /// Set once an HTTP/1 connection is closed for writing.
    drain: Option<Drain>,
}

impl<S> Socket<S> {
    pub(super) fn new(inner: S, activity: Arc<Activity>) -> Self {
        Self {
            inner,
            activity,
            preface: Some(0),
            authority: Some(AuthorityRewriter::new()),
            has_written: false,
            ping: PingWriter::default(),
            drain: None,
        }
    }

    fn record_read(&mut self, bytes: &[u8]) {
        if let Some(matched) = self.preface {
            if matched == 0 && bytes[0] == TLS_HANDSHAKE_BYTE {
                self.activity.saw_tls_handshake.store(true, Relaxed);
            }
            let expected = &H2_PREFACE[matched..];
            let common = expected.len().min(bytes.len());
            self.preface = if expected[..common] != bytes[..common] {
                None
            } else if common == expected.len() {
                self.activity.is_http2.store(true, Relaxed);
                None
            } else {
                Some(matched + common)
            };
        }
        self.activity.io_count.fetch_add(1, Relaxed);
        self.activity.pings.record_read();
        self.activity.half_close.record_read();
        if self.activity.is_idle() {
            self.activity.mark_used();
            self.activity.is_reading_head.store(true, Relaxed);
        }
    }

    /// Applies a pending `AckTimeout` before a write, so that it covers the bytes written.
    fn apply_ack_timeout(&self) -> io::Result<()>
    where
        S: SetAckTimeout,
    {
        if self.activity.ack_timeout_ms.load(Relaxed) == 0 {
            return Ok(());
        }
        let within = self.activity.ack_timeout_ms.swap(0, Relaxed);
        self.inner.set_ack_timeout(Duration::from_millis(within.into()))
    }

    fn poll_finish_ping(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>>
    where
        S: AsyncWrite + Unpin,
    {
        self.ping.poll_finish(&mut self.inner, cx)
    }

    fn record_write<T>(&mut self, result: &Poll<io::Result<T>>) {
        self.has_written = true;
        self.activity.write_blocked.store(result.is_pending(), Relaxed);
        if matches!(result, Poll::Ready(Err(_))) {
            // The kernel reports a reset or a timeout only once. A later read would look like a close.
            self.activity.pings.record_end(StreamEnd::Broken);
        }
        if result.is_ready() {
            self.activity.io_count.fetch_add(1, Relaxed);
        }
    }
}

impl<S> Drop for Socket<S> {
    fn drop(&mut self) {
        self.activity.pings.record_end(StreamEnd::Broken);
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Socket<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let result = Pin::new(&mut self.inner).poll_read(cx, buf);
        match &result {
            Poll::Ready(Ok(())) if buf.filled().len() > before || buf.remaining() == 0 => {}
            Poll::Ready(Ok(())) if self.activity.half_close.should_withhold_end(cx) => return Poll::Pending,
            Poll::Ready(Ok(())) => self.activity.pings.record_end(StreamEnd::ClosedByClient),
            Poll::Ready(Err(error)) => self.activity.pings.record_end(StreamEnd::from_error(error)),
            Poll::Pending => {}
        }
        if matches!(result, Poll::Ready(Ok(()))) && buf.filled().len() > before {
            self.record_read(&buf.filled()[before..]);
            if self.preface.is_none() && !self.activity.is_http2.load(Relaxed) {
                self.authority = None;
            }
            self.authority.take_if(|authority| authority.rewrite(&mut buf.filled_mut()[before..]));
        }
        result
    }
}

impl<S: AsyncRead + AsyncWrite + SetAckTimeout + Unpin> AsyncWrite for Socket<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        ready!(self.poll_finish_ping(cx))?;
        self.apply_ack_timeout()?;
        let result = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.record_write(&result);
        result
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_finish_ping(cx))?;
        self.apply_ack_timeout()?;
        let result = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.record_write(&result);
        result
    }

    /// The HTTP/2 library first calls this before it has written anything, to choose the size below which it copies
    /// frames into one buffer: 256 bytes if writes are vectored, 1,024 if not. Most responses and events lie between
    /// the two and would cost a system call each, so that call returns false. Later calls come once per write, where a
    /// large frame benefits from a vectored write.
    fn is_write_vectored(&self) -> bool {
        let asks_for_copying = self.activity.is_http2.load(Relaxed) && !self.has_written;
        self.inner.is_write_vectored() && !asks_for_copying
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { activity, ping, .. } = &mut *self;
        if !activity.is_http1() {
            ping.start_if_due(&activity.pings, cx);
        }
        ready!(self.poll_finish_ping(cx))?;
        ready!(Pin::new(&mut self.inner).poll_flush(cx))?;
        // Only now is the whole response written. An earlier end of input would make hyper drop the rest.
        if self.activity.is_idle() {
            self.activity.half_close.forbid();
        }
        Poll::Ready(Ok(()))
    }

    /// Closes the connection for writing, then drains it so that an HTTP/1 client receives its last response. A
    /// connection that is evicted, or whose port is closing, is not kept open for that.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { inner, activity, drain, .. } = &mut *self;
        if drain.is_none() {
            ready!(Pin::new(&mut *inner).poll_shutdown(cx))?;
            // The last bytes belonged to the refused request, so the timeout for request heads does not apply.
            activity.is_reading_head.store(false, Relaxed);
        }
        if !activity.is_http1() || activity.is_closing.load(Relaxed) {
            return Poll::Ready(Ok(()));
        }
        drain.get_or_insert_with(Drain::new).poll(inner, cx).map(Ok)
    }
}

/// A response body that keeps its request in flight until the body has been handed over.
#[derive(Debug)]
pub(super) struct InFlightBody<B> {
    pub(super) inner: B,
    pub(super) _in_flight: InFlight,
}

impl<B: Body + Unpin> Body for InFlightBody<B> {
    type Data = B::Data;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        Pin::new(&mut self.inner).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Wire;

    const TICK_LIMITS: TickLimits = TickLimits { idle_ticks: 3, stalled_ticks: 2 };

    fn record_reads(socket: &mut Socket<()>, chunks: &[&[u8]]) {
        chunks.iter().for_each(|chunk| socket.record_read(chunk));
    }

    #[test]
    fn head_is_partial_from_first_byte_until_request_begins() {
        let activity = Arc::new(Activity::default());
        let mut socket = Socket::new((), Arc::clone(&activity));
        assert!(!activity.has_partial_head());
        record_reads(&mut socket, &[b"GET / HT"]);
        assert!(activity.has_partial_head());
        let request = activity.begin_request();
        assert!(!activity.has_partial_head());
        record_reads(&mut socket, &[b"body bytes"]);
        assert!(!activity.has_partial_head(), "a body is not a head");
        drop(request);
        record_reads(&mut socket, &[b"P"]);
        assert!(activity.has_partial_head());
    }

    #[test]
    fn http2_preface_is_detected_across_split_reads() {
        for cut in 1..H2_PREFACE.len() {
            let activity = Arc::new(Activity::default());
            let mut socket = Socket::new((), Arc::clone(&activity));
            record_reads(&mut socket, &[&H2_PREFACE[..cut]]);
            assert!(activity.has_partial_head(), "cut at {cut}");
            record_reads(&mut socket, &[&H2_PREFACE[cut..], b"\r\nSM\r\n\r\n"]);
            assert!(!activity.has_partial_head(), "cut at {cut}");
        }
        let activity = Arc::new(Activity::default());
        record_reads(&mut Socket::new((), Arc::clone(&activity)), &[b"PRI * HTTP/1.1\r\n"]);
        assert!(activity.has_partial_head());
    }

    /// Small HTTP/2 frames are copied into one buffer, so that they share a system call.
    #[tokio::test]
    async fn http2_copies_small_frames_and_writes_large_ones_vectored() {
        use tokio::io::AsyncWriteExt;
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        for (preface, at_first) in [(H2_PREFACE, false), (&b"GET / HTTP/1.1\r\n"[..], true)] {
            let client = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            let server = Wire::Plain(listener.accept().await.unwrap().0);
            let mut socket = Socket::new(server, Arc::new(Activity::default()));
            socket.record_read(preface);
            assert_eq!(socket.is_write_vectored(), at_first);
            socket.write_all(b"settings").await.unwrap();
            assert!(socket.is_write_vectored());
            drop(client);
        }
    }

    #[cfg(target_os = "linux")]
    #[tokio::test]
    async fn ack_timeout_is_applied_to_the_socket_on_next_write() {
        use tokio::io::AsyncWriteExt;
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = tokio::net::TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let server = Wire::Plain(listener.accept().await.unwrap().0);
        let timeout = |socket: &Socket<Wire>| {
            let Wire::Plain(stream) = &socket.inner else { panic!("no TLS was spoken") };
            rustix::net::sockopt::tcp_user_timeout(stream).unwrap()
        };
        let activity = Arc::new(Activity::default());
        let mut socket = Socket::new(server, Arc::clone(&activity));
        socket.write_all(b"an answer").await.unwrap();
        assert_eq!(timeout(&socket), 0);
        activity.set_ack_timeout(AckTimeout(Duration::from_secs(15)));
        socket.write_all(b"a stream begins").await.unwrap();
        assert_eq!(timeout(&socket), 15_000);
        drop(client);
    }

    #[test]
    fn idle_connections_time_out_and_busy_ones_do_not() {
        let activity = Arc::new(Activity::default());
        let mut silence = SilenceTracker::default();
        activity.io_count.store(1, Relaxed);
        assert_eq!([0; 4].map(|_| silence.tick(&activity, TICK_LIMITS)), [false, false, false, true]);
        let mut silence = SilenceTracker::default();
        let _request = activity.begin_request();
        assert_eq!([0; 5].map(|_| silence.tick(&activity, TICK_LIMITS)), [false; 5]);
        activity.write_blocked.store(true, Relaxed);
        assert!(silence.tick(&activity, TICK_LIMITS), "an answer that is not taken ends even a busy connection");
    }
}
