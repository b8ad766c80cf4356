//! Lets the holder cut off a relayed watcher that has stopped reading, although other clients share its connection.
//!
//! Invariant: the connection gets only small copies of a response, so it never holds one of the watch's buffers.
//!
//! This module must not know what the response contains, or when a client counts as stalled.

use axum::body::Body;
use bytes::{Buf, Bytes};
use futures_util::{FutureExt, StreamExt, stream};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Frame;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tenure_env::TaskSet;
use tenure_net::Hangup;
use tokio_util::sync::CancellationToken;

/// The size of an HTTP/2 frame.
const PIECE_BYTES: usize = 16 << 10;

/// The part of a response that the connection has not taken yet.
struct Unsent {
    chunk: Bytes,
    rest: BodyStream<Body>,
}

impl Unsent {
    fn poll_next_piece(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.chunk.is_empty() {
            match ready!(self.rest.poll_next_unpin(cx)?).map(Frame::into_data) {
                Some(Ok(chunk)) => self.chunk = chunk,
                Some(Err(trailers)) => return Poll::Ready(Some(Ok(trailers))),
                None => return Poll::Ready(None),
            }
        }
        let piece = Bytes::copy_from_slice(&self.chunk[..self.chunk.len().min(PIECE_BYTES)]);
        self.chunk.advance(piece.len());
        if self.chunk.is_empty() {
            // An empty `Bytes` still owns its buffer.
            self.chunk = Bytes::new();
        }
        Poll::Ready(Some(Ok(Frame::data(piece))))
    }
}

/// Returns a body that gives up its memory on a hangup, and then ends with an error.
pub(super) fn end_on_hangup(body: Body, hangup: &Hangup, tasks: &TaskSet) -> Body {
    let unsent = Arc::new(Mutex::new(Some(Unsent { chunk: Bytes::new(), rest: BodyStream::new(body) })));
    let ended = CancellationToken::new();
    hangup.attach_to(&ended);

    // The connection does not poll the body of a stalled stream, so a task must free it.
    let (to_free, cancelled) = (Arc::downgrade(&unsent), ended.clone().cancelled_owned());
    tasks.spawn_until_stop("end of a relayed watch", async move {
        cancelled.await;
        drop(to_free.upgrade().and_then(|unsent| unsent.lock().take()));
    });

    // The guard ends the task if the body is dropped first.
    let guard = ended.clone().drop_guard();
    let mut hung_up = Box::pin(ended.cancelled_owned().map(move |()| drop(guard)).fuse());
    Body::new(StreamBody::new(stream::poll_fn(move |cx| match &mut *unsent.lock() {
        Some(unsent) if hung_up.poll_unpin(cx).is_pending() => unsent.poll_next_piece(cx),
        _ => Poll::Ready(Some(Err(axum::Error::new(io::Error::other("the client has stopped reading"))))),
    })))
}
