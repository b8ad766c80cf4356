//! A response body (empty, bytes or a stream) with its share of the byte budget. Bytes hold the share until they are
//! written to the client, and a stream until it ends. A stream's large chunks are charged separately.

use bytes::Bytes;
use futures_util::Stream;
use hyper::body::{Frame, SizeHint};
use std::fmt;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tenure_service::Admission;

/// An error closes the connection before the body ends, so the client sees that it was truncated.
type ChunkStream = Pin<Box<dyn Stream<Item = io::Result<Bytes>> + Send>>;

pub struct Body {
    content: Content,
    admission: Option<Admission>,
}

enum Content {
    Full(Bytes),
    /// A stream and its total length, if known.
    Stream(ChunkStream, Option<u64>),
}

impl fmt::Debug for Body {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.content {
            Content::Full(bytes) => write!(f, "Body({} bytes)", bytes.len()),
            Content::Stream(..) => f.write_str("Body(stream)"),
        }
    }
}

impl Body {
    pub(crate) fn empty() -> Self {
        Self::from_bytes(Bytes::new())
    }

    pub fn from_bytes(bytes: impl Into<Bytes>) -> Self {
        Self { content: Content::Full(bytes.into()), admission: None }
    }

    pub(crate) fn from_stream(chunks: impl Stream<Item = io::Result<Bytes>> + Send + 'static) -> Self {
        Self { content: Content::Stream(Box::pin(chunks), None), admission: None }
    }

    /// Creates a stream that yields exactly `length` bytes or fails.
    pub(crate) fn from_sized_stream(
        length: u64,
        chunks: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
    ) -> Self {
        Self { content: Content::Stream(Box::pin(chunks), Some(length)), admission: None }
    }

    pub(crate) fn with_admission(mut self, admission: Option<Admission>) -> Self {
        self.admission = admission.or(self.admission);
        self
    }

    /// Returns the length, or `None` for a stream.
    pub(crate) fn len(&self) -> Option<usize> {
        match &self.content {
            Content::Full(bytes) => Some(bytes.len()),
            Content::Stream(..) => None,
        }
    }
}

impl hyper::body::Body for Body {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<io::Result<Frame<Bytes>>>> {
        match &mut self.content {
            Content::Full(bytes) if bytes.is_empty() => Poll::Ready(None),
            Content::Full(bytes) => {
                let bytes = std::mem::take(bytes);
                let held = match self.admission.take() {
                    Some(admission) => admission.attach_to(bytes),
                    None => bytes,
                };
                Poll::Ready(Some(Ok(Frame::data(held))))
            }
            Content::Stream(chunks, _) => {
                chunks.as_mut().poll_next(cx).map(|chunk| chunk.map(|bytes| bytes.map(Frame::data)))
            }
        }
    }

    fn is_end_stream(&self) -> bool {
        matches!(&self.content, Content::Full(bytes) if bytes.is_empty())
    }

    fn size_hint(&self) -> SizeHint {
        match &self.content {
            Content::Full(bytes) => SizeHint::with_exact(bytes.len() as u64),
            Content::Stream(_, Some(length)) => SizeHint::with_exact(*length),
            Content::Stream(_, None) => SizeHint::default(),
        }
    }
}
