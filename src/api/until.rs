//! Ends a streaming response when the caller's token expires.

use axum::body::Body;
use bytes::Bytes;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use hyper::header::HeaderMap;
use std::future::Future;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::time::Sleep;

/// How a stream ends when the token expires.
#[derive(Debug)]
pub(super) enum OnExpiry {
    /// Abort with an error, so that the client does not mistake a partial response for a complete one.
    Abort,
    /// End with these trailers, which is how gRPC reports an error.
    Trailers(HeaderMap),
}

struct ExpiringBody {
    /// The inner body. It is dropped when the token expires, which frees its resources.
    body: Option<Body>,
    expiry: Pin<Box<Sleep>>,
    on_expiry: Option<OnExpiry>,
}

/// Cuts a stream off after `left`. A body of known length is returned unchanged.
pub(super) fn end_stream_after(body: Body, left: Duration, last: OnExpiry) -> Body {
    if body.size_hint().exact().is_some() {
        return body;
    }
    Body::new(ExpiringBody { body: Some(body), expiry: Box::pin(tokio::time::sleep(left)), on_expiry: Some(last) })
}

impl HttpBody for ExpiringBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.body.is_some() && self.expiry.as_mut().poll(cx).is_ready() {
            self.body = None;
        }
        match &mut self.body {
            Some(body) => Pin::new(body).poll_frame(cx),
            None => Poll::Ready(self.on_expiry.take().map(|last| match last {
                OnExpiry::Abort => Err(axum::Error::new(io::Error::other("the token has expired"))),
                OnExpiry::Trailers(trailers) => Ok(Frame::trailers(trailers)),
            })),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_some_and(HttpBody::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::default()
    }
}
