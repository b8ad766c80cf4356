//! Asks an HTTP/2 client whether it is still running. The kernel of a stopped process goes on acknowledging data, but
//! only the process itself answers a PING frame. A probe also tells how a connection of either version has ended.
//!
//! hyper can only ping all connections at one fixed interval, so the socket writes this frame itself. Invariant: it is
//! written between two of hyper's frames. That holds right after hyper has flushed, and until its next write. This
//! module must not know leases or claims.

use futures_util::task::AtomicWaker;
use std::io;
use std::pin::Pin;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::{AcqRel, Acquire, Release};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};
use tokio::io::AsyncWrite;
use tokio::sync::Notify;

/// A PING frame (RFC 9113 §6.7): length 8, type 6, no flags, stream 0, and the payload.
const PING_FRAME: &[u8] = b"\0\0\x08\x06\0\0\0\0\0tenure\0\0";

/// A response extension that lets the response's stream check on its client.
#[derive(Debug, Clone, Default)]
pub struct ClientProbe(Arc<ProbeState>);

#[derive(Debug, Default)]
struct ProbeState {
    pings: OnceLock<Arc<Pings>>,
    is_cut_off: AtomicBool,
}

impl ClientProbe {
    /// Waits until the client shows that it is running. Returns at once on HTTP/1, which has no way to ask.
    pub async fn wait_for_client(&self) {
        let Some(pings) = self.0.pings.get().filter(|pings| pings.is_http2.load(Acquire)) else { return };
        let heard = pings.heard.notified();
        pings.is_awaited.store(true, Release);
        pings.is_due.store(true, Release);
        pings.connection.wake();
        heard.await;
    }

    /// Records that the stream ends although its client may still be there: the member that relayed it went away, or
    /// the client's token has ended.
    pub fn mark_cut_off(&self) {
        self.0.is_cut_off.store(true, Release);
    }

    pub fn is_cut_off(&self) -> bool {
        self.0.is_cut_off.load(Acquire)
    }

    /// For a stream that was dropped, returns how it has ended.
    pub fn find_ending(&self) -> StreamEnd {
        let Some(pings) = self.0.pings.get().filter(|_| !self.is_cut_off()) else { return StreamEnd::Broken };
        // Only HTTP/2 lets a client end a stream without its connection.
        let of_stream = if pings.is_http2.load(Acquire) { StreamEnd::ClosedByClient } else { StreamEnd::Broken };
        pings.ending.get().copied().unwrap_or(of_stream)
    }

    pub fn is_http2(&self) -> bool {
        self.0.pings.get().is_some_and(|pings| pings.is_http2.load(Acquire))
    }

    pub fn share_connection_of(&self, other: &Self) {
        other.0.pings.get().into_iter().for_each(|pings| self.attach_to(pings));
    }

    pub(super) fn attach_to(&self, pings: &Arc<Pings>) {
        self.0.pings.get_or_init(|| Arc::clone(pings));
    }
}

/// The state that a connection's probes share with its socket.
#[derive(Debug, Default)]
pub(super) struct Pings {
    is_due: AtomicBool,
    is_awaited: AtomicBool,
    connection: AtomicWaker,
    heard: Notify,
    is_http2: AtomicBool,
    ending: OnceLock<StreamEnd>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamEnd {
    ClosedByClient,
    /// By the client's host, or by something in the network.
    Reset,
    /// It has timed out, or this member has closed it.
    Broken,
}

impl StreamEnd {
    pub(super) fn from_error(error: &io::Error) -> Self {
        match error.kind() {
            // A killed process does not end its TLS session first.
            io::ErrorKind::UnexpectedEof => Self::ClosedByClient,
            io::ErrorKind::ConnectionReset => Self::Reset,
            _ => Self::Broken,
        }
    }
}

impl Pings {
    pub(super) fn set_http2(&self, is_http2: bool) {
        self.is_http2.store(is_http2, Release);
    }

    /// Only the first call counts.
    pub(super) fn record_end(&self, ending: StreamEnd) {
        self.ending.get_or_init(|| ending);
    }

    /// Wakes the waiting probes. Any bytes count as an answer, because only a running client sends them.
    pub(super) fn record_read(&self) {
        if self.is_awaited.load(Acquire) && self.is_awaited.swap(false, AcqRel) {
            self.heard.notify_waiters();
        }
    }
}

/// The part of a PING frame that the socket has yet to write.
#[derive(Debug, Default)]
pub(super) struct PingWriter {
    unsent: &'static [u8],
}

impl PingWriter {
    /// Starts a frame if a probe has asked for one. Call this only between two of hyper's frames.
    pub(super) fn start_if_due(&mut self, pings: &Pings, cx: &Context<'_>) {
        pings.connection.register(cx.waker());
        if self.unsent.is_empty() && pings.is_due.load(Acquire) && pings.is_due.swap(false, AcqRel) {
            self.unsent = PING_FRAME;
        }
    }

    /// Finishes a started frame. Nothing else may be written until this is ready.
    pub(super) fn poll_finish(
        &mut self,
        socket: &mut (impl AsyncWrite + Unpin),
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut *socket).poll_write(cx, self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => self.unsent = &self.unsent[written..],
            }
        }
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use std::future::poll_fn;
    use tokio::io::AsyncReadExt as _;

    #[tokio::test]
    async fn probe_sends_one_whole_frame_and_waits_for_the_next_read() {
        let (probe, pings) = (ClientProbe::default(), Arc::new(Pings::default()));
        probe.attach_to(&pings);
        assert!(probe.wait_for_client().now_or_never().is_some(), "HTTP/1 is not asked");
        pings.set_http2(true);
        pings.record_read();
        let mut waiting = Box::pin(probe.wait_for_client());
        assert!((&mut waiting).now_or_never().is_none(), "an earlier read is no answer");
        // The socket takes five bytes at a time.
        let (mut socket, mut client) = tokio::io::duplex(5);
        let (mut writer, mut frame) = (PingWriter::default(), [0; 17]);
        let write = poll_fn(|cx| {
            writer.start_if_due(&pings, cx);
            writer.poll_finish(&mut socket, cx)
        });
        tokio::try_join!(write, client.read_exact(&mut frame)).unwrap();
        assert_eq!(frame, PING_FRAME);
        assert!((&mut waiting).now_or_never().is_none());
        pings.record_read();
        assert!(waiting.now_or_never().is_some());
    }
}
