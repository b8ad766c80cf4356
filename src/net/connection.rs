//! Tracks a connection's activity without a clock read or a timer per request.
//!
//! hyper's own header timeout also runs while a keep-alive connection is idle, and costs a timer for each request. Here
//! the socket records activity in flags. The connection's task checks them once per tick, and starts a short timer only
//! for a request head that did not arrive in one piece.

use super::authority::Authority;
use super::share::Share;
use super::wire::{HANDSHAKE, Noticing};
use hyper::body::{Body, Frame, SizeHint};
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The first line of the HTTP/2 client preface (RFC 9113 §3.4), which is enough to detect HTTP/2.
const H2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n";

/// A response extension that closes the connection once sent data has gone unacknowledged for this long. It is for
/// responses where a lost connection must be noticed, and applies for the rest of the connection.
#[derive(Debug, Clone, Copy)]
pub struct Vanishing(pub Duration);

/// A request extension: the client's IP address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Client(pub IpAddr);

/// A request extension that marks a request as over the port's limits on busy connections or open requests. Only
/// requests that are answered immediately may be served.
#[derive(Debug, Clone, Copy)]
pub struct NoPlace;

/// State shared by a connection's socket, its requests and its task.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// Bytes arrived while no request was being served, and no request has begun since.
    head_open: AtomicBool,
    /// The peer speaks HTTP/2, where frames between requests are normal.
    multiplexed: AtomicBool,
    /// A write is waiting for the peer to take bytes.
    write_blocked: AtomicBool,
    /// The `Vanishing` timeout in milliseconds, until the socket has applied it. 0 means none.
    vanishing_ms: AtomicU32,
    leaving: AtomicBool,
    /// The number of requests whose response has not been handed over completely.
    in_flight: AtomicU32,
    /// The limit on busy connections was already reached when this one became busy.
    crowded: AtomicBool,
    /// Increases with every read and write that moved bytes.
    moved: AtomicU64,
    share: Share,
    /// The port's count of arrivals when this connection was last used.
    idle_since: AtomicU64,
    /// The first byte looked like a TLS handshake, on a port without TLS.
    speaks_tls: AtomicBool,
}

impl Activity {
    pub(super) fn new(share: Share) -> Self {
        let idle_since = AtomicU64::new(share.arrivals());
        Self { share, idle_since, ..Self::default() }
    }

    fn used(&self) {
        self.idle_since.store(self.share.arrivals(), Relaxed);
    }

    /// Returns a logical timestamp of the last use. Smaller is earlier.
    pub(super) fn idle_since(&self) -> u64 {
        self.idle_since.load(Relaxed)
    }

    /// Whether no request is in flight.
    pub(super) fn is_idle(&self) -> bool {
        self.in_flight.load(Relaxed) == 0
    }

    /// Whether the connection may serve long-running requests; see `NoPlace`.
    pub(super) fn has_place(&self) -> bool {
        !self.crowded.load(Relaxed)
    }

    pub(super) fn head_is_open(&self) -> bool {
        self.head_open.load(Relaxed) && self.is_http1()
    }

    pub(super) fn speaks_tls(&self) -> bool {
        self.speaks_tls.load(Relaxed)
    }

    fn is_http1(&self) -> bool {
        !self.multiplexed.load(Relaxed)
    }

    /// Marks the connection as about to close.
    pub(super) fn leave(&self) {
        self.leaving.store(true, Relaxed);
    }

    /// Whether the response must carry `Connection: close`. HTTP/2 has a frame for that instead.
    pub(super) fn answers_last(&self) -> bool {
        self.leaving.load(Relaxed) && self.is_http1()
    }

    /// Whether this is an idle HTTP/1 connection. Its next request may be on the way, and HTTP/1 cannot refuse it
    /// cleanly.
    pub(super) fn awaits_request(&self) -> bool {
        self.is_http1() && self.is_idle()
    }

    /// Sets the timeout for unacknowledged data. It takes effect with the next write.
    pub(super) fn notice_within(&self, Vanishing(within): Vanishing) {
        self.vanishing_ms.store(u32::try_from(within.as_millis()).unwrap_or(u32::MAX), Relaxed);
    }

    /// Counts a request as in flight until the guard is dropped.
    pub(super) fn begin_request(self: &Arc<Self>) -> InFlight {
        self.head_open.store(false, Relaxed);
        if self.in_flight.fetch_add(1, Relaxed) == 0 {
            self.crowded.store(!self.share.begin(), Relaxed);
        }
        InFlight { has_place: self.share.open(), activity: Arc::clone(self) }
    }
}

#[derive(Debug)]
pub(super) struct InFlight {
    activity: Arc<Activity>,
    has_place: bool,
}

impl InFlight {
    /// Whether this request is within the port's limit on open requests, counted across all clients.
    pub(super) fn has_place(&self) -> bool {
        self.has_place
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.activity.used();
        self.activity.share.close();
        if self.activity.in_flight.fetch_sub(1, Relaxed) == 1 {
            self.activity.share.end();
        }
    }
}

/// Counts the ticks for which a connection has moved no bytes.
#[derive(Debug, Default)]
pub(super) struct Silence {
    seen: u64,
    ticks: u32,
}

/// How many ticks without a byte are allowed.
#[derive(Debug, Clone, Copy)]
pub(super) struct Patience {
    pub(super) idle_ticks: u32,
    pub(super) stalled_ticks: u32,
}

impl Silence {
    /// Records a tick. Returns true if the connection has been silent for too long.
    pub(super) fn tick(&mut self, activity: &Activity, patience: Patience) -> bool {
        let moved = activity.moved.load(Relaxed);
        if moved != self.seen {
            self.seen = moved;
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
    authority: Option<Authority>,
    written: bool,
}

impl<S> Socket<S> {
    pub(super) fn new(inner: S, activity: Arc<Activity>) -> Self {
        Self { inner, activity, preface: Some(0), authority: Some(Authority::new()), written: false }
    }

    fn note_read(&mut self, bytes: &[u8]) {
        if let Some(matched) = self.preface {
            if matched == 0 && bytes[0] == HANDSHAKE {
                self.activity.speaks_tls.store(true, Relaxed);
            }
            let expected = &H2_PREFACE[matched..];
            let common = expected.len().min(bytes.len());
            self.preface = if expected[..common] != bytes[..common] {
                None
            } else if common == expected.len() {
                self.activity.multiplexed.store(true, Relaxed);
                None
            } else {
                Some(matched + common)
            };
        }
        self.activity.moved.fetch_add(1, Relaxed);
        if self.activity.is_idle() {
            self.activity.used();
            self.activity.head_open.store(true, Relaxed);
        }
    }

    /// Applies a pending `Vanishing` timeout before a write, so that it covers the bytes written.
    fn before_write(&self) -> io::Result<()>
    where
        S: Noticing,
    {
        if self.activity.vanishing_ms.load(Relaxed) == 0 {
            return Ok(());
        }
        let within = self.activity.vanishing_ms.swap(0, Relaxed);
        self.inner.notice_within(Duration::from_millis(within.into()))
    }

    fn note_write<T>(&mut self, result: &Poll<io::Result<T>>) {
        self.written = true;
        self.activity.write_blocked.store(result.is_pending(), Relaxed);
        if result.is_ready() {
            self.activity.moved.fetch_add(1, Relaxed);
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Socket<S> {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let result = Pin::new(&mut self.inner).poll_read(cx, buf);
        if matches!(result, Poll::Ready(Ok(()))) && buf.filled().len() > before {
            self.note_read(&buf.filled()[before..]);
            if self.preface.is_none() && !self.activity.multiplexed.load(Relaxed) {
                self.authority = None;
            }
            self.authority.take_if(|authority| authority.mend(&mut buf.filled_mut()[before..]));
        }
        result
    }
}

impl<S: AsyncWrite + Noticing + Unpin> AsyncWrite for Socket<S> {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.before_write()?;
        let result = Pin::new(&mut self.inner).poll_write(cx, buf);
        self.note_write(&result);
        result
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.before_write()?;
        let result = Pin::new(&mut self.inner).poll_write_vectored(cx, bufs);
        self.note_write(&result);
        result
    }

    /// The HTTP/2 library first calls this before it has written anything, to choose the size below which it copies
    /// frames into one buffer: 256 bytes if writes are vectored, 1,024 if not. Most responses and events lie between
    /// the two and would cost a system call each, so that call returns false. Later calls come once per write, where a
    /// large frame benefits from a vectored write.
    fn is_write_vectored(&self) -> bool {
        let asks_for_copying = self.activity.multiplexed.load(Relaxed) && !self.written;
        self.inner.is_write_vectored() && !asks_for_copying
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_shutdown(cx)
    }
}

/// A response body that keeps its request in flight until the body has been handed over.
#[derive(Debug)]
pub(super) struct Counted<B> {
    pub(super) inner: B,
    pub(super) _in_flight: InFlight,
}

impl<B: Body + Unpin> Body for Counted<B> {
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
    use crate::net::Wire;

    const PATIENCE: Patience = Patience { idle_ticks: 3, stalled_ticks: 2 };

    fn read(socket: &mut Socket<()>, chunks: &[&[u8]]) {
        chunks.iter().for_each(|chunk| socket.note_read(chunk));
    }

    #[test]
    fn a_head_is_open_from_its_first_byte_to_the_request() {
        let activity = Arc::new(Activity::default());
        let mut socket = Socket::new((), Arc::clone(&activity));
        assert!(!activity.head_is_open());
        read(&mut socket, &[b"GET / HT"]);
        assert!(activity.head_is_open());
        let request = activity.begin_request();
        assert!(!activity.head_is_open());
        read(&mut socket, &[b"body bytes"]);
        assert!(!activity.head_is_open(), "a body is not a head");
        drop(request);
        read(&mut socket, &[b"P"]);
        assert!(activity.head_is_open());
    }

    #[test]
    fn http2_is_told_by_its_preface_however_it_is_cut() {
        for cut in 1..H2_PREFACE.len() {
            let activity = Arc::new(Activity::default());
            let mut socket = Socket::new((), Arc::clone(&activity));
            read(&mut socket, &[&H2_PREFACE[..cut]]);
            assert!(activity.head_is_open(), "cut at {cut}");
            read(&mut socket, &[&H2_PREFACE[cut..], b"\r\nSM\r\n\r\n"]);
            assert!(!activity.head_is_open(), "cut at {cut}");
        }
        let activity = Arc::new(Activity::default());
        read(&mut Socket::new((), Arc::clone(&activity)), &[b"PRI * HTTP/1.1\r\n"]);
        assert!(activity.head_is_open());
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
            socket.note_read(preface);
            assert_eq!(socket.is_write_vectored(), at_first);
            socket.write_all(b"settings").await.unwrap();
            assert!(socket.is_write_vectored());
            drop(client);
        }
    }

    #[tokio::test]
    async fn an_answer_that_must_not_outlive_its_reader_says_so_to_the_socket() {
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
        activity.notice_within(Vanishing(Duration::from_secs(15)));
        socket.write_all(b"a stream begins").await.unwrap();
        assert_eq!(timeout(&socket), 15_000);
        drop(client);
    }

    #[test]
    fn idle_connections_run_out_of_patience_and_busy_ones_do_not() {
        let activity = Arc::new(Activity::default());
        let mut silence = Silence::default();
        activity.moved.store(1, Relaxed);
        assert_eq!([0; 4].map(|_| silence.tick(&activity, PATIENCE)), [false, false, false, true]);
        let mut silence = Silence::default();
        let _request = activity.begin_request();
        assert_eq!([0; 5].map(|_| silence.tick(&activity, PATIENCE)), [false; 5]);
        activity.write_blocked.store(true, Relaxed);
        assert!(silence.tick(&activity, PATIENCE), "an answer that is not taken ends even a busy connection");
    }
}
