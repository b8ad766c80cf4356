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
pub(super) enum Last {
    /// Abort with an error, so that the client does not mistake a partial response for a complete one.
    Broken,
    /// End with these trailers, which is how gRPC reports an error.
    Trailers(HeaderMap),
}

struct Until {
    /// The inner body. It is dropped when the token expires, which frees its resources.
    body: Option<Body>,
    over: Pin<Box<Sleep>>,
    last: Option<Last>,
}

/// Cuts a stream off after `left`. A body of known length is returned unchanged.
pub(super) fn until(body: Body, left: Duration, last: Last) -> Body {
    if body.size_hint().exact().is_some() {
        return body;
    }
    Body::new(Until { body: Some(body), over: Box::pin(tokio::time::sleep(left)), last: Some(last) })
}

impl HttpBody for Until {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        if self.body.is_some() && self.over.as_mut().poll(cx).is_ready() {
            self.body = None;
        }
        match &mut self.body {
            Some(body) => Pin::new(body).poll_frame(cx),
            None => Poll::Ready(self.last.take().map(|last| match last {
                Last::Broken => Err(axum::Error::new(io::Error::other("the token has run out"))),
                Last::Trailers(trailers) => Ok(Frame::trailers(trailers)),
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
