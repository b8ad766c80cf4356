//! Lets an HTTP/1 client close its sending side after a request, as `nc` does, and still get the response.
//!
//! TCP shows that exactly like a client that has gone, and hyper cancels the request. Its own `half_close` option would
//! stop that for all requests, so no wait or stream would notice a disconnect. Here the socket withholds the end of
//! input from hyper instead, for one request whose handler allows it, until the response is written.
//!
//! Invariants: an incomplete body still fails at once. A close that comes well after its request, or that the process
//! finds after a pause, still cancels the request, because that client has probably given up and retried elsewhere.
//! This module must not know which requests are allowed.

use futures_util::task::AtomicWaker;
use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use std::fmt::Debug;
use std::pin::Pin;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

/// A half-close follows the request's last byte within this time, even if its packet has to be sent twice.
const HALF_CLOSE_WITHIN_MS: u64 = 500;

pub trait ProcessClock: Debug + Send + Sync {
    fn monotonic_ms(&self) -> u64;

    /// Whether the process has just stood still, so that what it reads now may have been sent long ago.
    fn has_just_resumed(&self) -> bool;
}

/// The state that a connection's socket shares with the body of its current request.
#[derive(Debug, Default)]
pub(super) struct HalfClose {
    is_allowed: AtomicBool,
    /// The socket has withheld the end of input. It is never reset, because no request can follow.
    has_ended: AtomicBool,
    last_read_ms: AtomicU64,
    clock: OnceLock<Arc<dyn ProcessClock>>,
    socket: AtomicWaker,
    body: AtomicWaker,
}

impl HalfClose {
    pub(super) fn is_allowed(&self) -> bool {
        self.is_allowed.load(Relaxed)
    }

    /// Lets hyper see the end of input from now on.
    pub(super) fn forbid(&self) {
        if self.is_allowed() {
            self.is_allowed.store(false, SeqCst);
            if self.has_ended.load(SeqCst) {
                self.socket.wake();
            }
        }
    }

    pub(super) fn record_read(&self) {
        if self.is_allowed()
            && let Some(clock) = self.clock.get()
        {
            self.last_read_ms.store(clock.monotonic_ms(), Relaxed);
        }
    }

    /// Decides whether the socket withholds the end of input that it has read. If so, `forbid` wakes its task.
    pub(super) fn should_withhold_end(&self, cx: &Context<'_>) -> bool {
        if !self.is_allowed() || !(self.has_ended.load(SeqCst) || self.has_request_just_arrived()) {
            return false;
        }
        self.socket.register(cx.waker());
        if !self.has_ended.swap(true, SeqCst) {
            self.body.wake();
        }
        self.is_allowed.load(SeqCst)
    }

    fn has_request_just_arrived(&self) -> bool {
        let deadline_ms = self.last_read_ms.load(Relaxed) + HALF_CLOSE_WITHIN_MS;
        self.clock.get().is_some_and(|clock| clock.monotonic_ms() < deadline_ms && !clock.has_just_resumed())
    }
}

/// The body of a request that a listener has received.
#[derive(Debug)]
pub struct RequestBody {
    inner: Incoming,
    /// `None` on HTTP/2, which ends a request without closing anything.
    half_close: Option<Arc<HalfClose>>,
}

impl RequestBody {
    pub(super) fn new(inner: Incoming, half_close: Option<Arc<HalfClose>>) -> Self {
        Self { inner, half_close }
    }

    /// Lets the request finish if its client half-closes. Call it before the handler returns its future, because hyper
    /// looks for the end of input before it polls that.
    pub fn allow_half_close(&self, clock: &Arc<impl ProcessClock + 'static>) {
        let Some(half_close) = &self.half_close else { return };
        half_close.clock.get_or_init(|| Arc::clone(clock) as Arc<dyn ProcessClock>);
        half_close.is_allowed.store(true, Relaxed);
        half_close.record_read();
    }
}

impl Body for RequestBody {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        let Self { inner, half_close } = &mut *self;
        let Some(half_close) = half_close else { return Pin::new(inner).poll_frame(cx) };
        let had_ended = half_close.has_ended.load(SeqCst);
        let frame = Pin::new(inner).poll_frame(cx);
        if frame.is_pending() {
            half_close.body.register(cx.waker());
            if had_ended {
                // hyper passes on all that it has before it reads again, so the rest of the body will never come.
                half_close.forbid();
            } else if half_close.has_ended.load(SeqCst) {
                cx.waker().wake_by_ref();
            }
        }
        frame
    }

    fn is_end_stream(&self) -> bool {
        self.inner.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.inner.size_hint()
    }
}
