//! Makes a relayed `/hold` stream behave like a direct one, although the holder sees only the relaying member.
//!
//! Invariants: a lease is revoked when its client goes away, but not when the relaying member does; a client that has
//! stopped running does not keep its lease for ever, and loses it no earlier than one TTL after it last answered.
//!
//! This module must not know how a lease is renewed or revoked.

use axum::body::Body;
use futures_util::future::BoxFuture;
use futures_util::{FutureExt, StreamExt, stream};
use http_body_util::{BodyStream, StreamBody};
use hyper::body::Frame;
use std::io;
use std::task::{Poll, ready};
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_net::ClientProbe;

/// How long the relaying member has to show that it is still there after a stream was dropped.
const RELAY_PING_TIMEOUT: Duration = Duration::from_secs(1);

/// On the relaying member, runs `on_drop` if the stream is dropped before its end.
pub(super) fn run_if_dropped(body: Body, tasks: TaskSet, on_drop: BoxFuture<'static, ()>) -> Body {
    let (mut lines, mut guard) = (BodyStream::new(body), RunOnDrop { work: Some(on_drop), tasks });
    Body::new(StreamBody::new(stream::poll_fn(move |cx| {
        let next = ready!(lines.poll_next_unpin(cx));
        if !next.as_ref().is_some_and(|frame| frame.as_ref().is_ok_and(Frame::is_data)) {
            guard.cancel();
        }
        Poll::Ready(next)
    })))
}

struct RunOnDrop {
    work: Option<BoxFuture<'static, ()>>,
    tasks: TaskSet,
}

impl RunOnDrop {
    fn cancel(&mut self) {
        self.work = None;
    }
}

impl Drop for RunOnDrop {
    fn drop(&mut self) {
        if let Some(work) = self.work.take() {
            self.tasks.spawn_until_stop("close of a relayed hold", work);
        }
    }
}

/// A response extension: the TTL of the lease that the stream renews for its client.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HoldTtl(pub(crate) Duration);

/// On the relaying member, aborts a stream once its client has not answered a ping for `ttl`.
pub(super) fn end_when_client_is_silent(body: Body, client: ClientProbe, ttl: Duration) -> Body {
    let mut silence = Box::pin(
        async move {
            loop {
                tokio::time::sleep(ttl / 3).await;
                if tokio::time::timeout(ttl, client.wait_for_client()).await.is_err() {
                    return;
                }
            }
        }
        .fuse(),
    );
    let mut lines = BodyStream::new(body);
    Body::new(StreamBody::new(stream::poll_fn(move |cx| match silence.poll_unpin(cx) {
        Poll::Ready(()) => {
            Poll::Ready(Some(Err(axum::Error::new(io::Error::other("the client does not answer pings")))))
        }
        Poll::Pending => lines.poll_next_unpin(cx),
    })))
}

/// On the holder, delays dropping a stream until it is known whether the client or the relaying member went away.
pub(super) fn keep_if_relay_is_lost(body: Body, relay: ClientProbe, tasks: TaskSet) -> Body {
    let mut guard = DropAfterPing { lines: Some(BodyStream::new(body)), relay, tasks };
    Body::new(StreamBody::new(stream::poll_fn(move |cx| guard.poll_next_line(cx))))
}

struct DropAfterPing {
    lines: Option<BodyStream<Body>>,
    relay: ClientProbe,
    tasks: TaskSet,
}

impl DropAfterPing {
    fn poll_next_line(
        &mut self,
        cx: &mut std::task::Context<'_>,
    ) -> Poll<Option<Result<Frame<bytes::Bytes>, axum::Error>>> {
        self.lines.as_mut().map_or(Poll::Ready(None), |lines| lines.poll_next_unpin(cx))
    }
}

impl Drop for DropAfterPing {
    fn drop(&mut self) {
        let (lines, relay) = (self.lines.take(), self.relay.clone());
        self.tasks.spawn_until_stop("end of a relayed hold", async move {
            // If the relaying member is silent, its client may still be running. The mark must be set before the stream
            // is dropped, which would otherwise revoke the client's lease.
            if tokio::time::timeout(RELAY_PING_TIMEOUT, relay.wait_for_client()).await.is_err() {
                relay.mark_cut_off();
            }
            drop(lines);
        });
    }
}
