//! The format of a relayed request and of its response: the length of a head, the head, and then the body as it is.
//!
//! The client's headers travel inside the head, so that they can never be taken for the relay's own. The order of the
//! fields is part of the peer protocol. It must not know what any header means.

use super::Reroute;
use axum::BoxError;
use axum::body::Body;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::body::{Body as HttpBody, Frame, SizeHint};
use hyper::header::{HeaderMap, HeaderName, HeaderValue};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::net::IpAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tenure_model::codec;
use tenure_model::group::GroupId;
use tenure_net::relay::{RelayBody, box_relay_body};

const LENGTH_BYTES: usize = size_of::<u32>();
/// Far more than the client port accepts, and what a request takes along when it follows a move.
const HEAD_BYTES_MAX: usize = (1 << 20) + tenure_net::relay::CONTINUATION_BYTES_MAX;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct RequestHead {
    pub(super) group: GroupId,
    pub(super) method: String,
    pub(super) uri: String,
    pub(super) headers: Headers,
    pub(super) client: Option<IpAddr>,
    pub(super) is_encrypted: bool,
    /// The name in the client's certificate.
    pub(super) certified_name: Option<String>,
    /// The namespace that the request names. The holder cannot see the port or the TLS handshake that may have named it.
    pub(super) namespace: Option<String>,
    pub(super) is_from_gateway: bool,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ResponseHead {
    pub(super) status: u16,
    pub(super) headers: Headers,
    /// The holder is out of touch with its group, or shutting down.
    pub(super) should_try_another: bool,
    /// See `net::AckTimeout`.
    pub(super) ack_timeout: Option<Duration>,
    /// See `HoldTtl`.
    pub(super) hold_ttl: Option<Duration>,
    pub(super) reroute: Option<Reroute>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Headers(Vec<(String, Bytes)>);

impl Headers {
    pub(super) fn from_map(headers: &HeaderMap) -> Self {
        Self(
            headers
                .iter()
                .map(|(name, value)| (name.as_str().to_owned(), Bytes::copy_from_slice(value.as_bytes())))
                .collect(),
        )
    }

    pub(super) fn into_map(self) -> Result<HeaderMap, BoxError> {
        let parse =
            |(name, value): (String, Bytes)| Ok((HeaderName::try_from(name)?, HeaderValue::from_maybe_shared(value)?));
        self.0.into_iter().map(parse).collect()
    }
}

#[derive(Debug, Serialize, Deserialize)]
struct Envelope<H> {
    head: H,
    /// The body's length, if it is known in advance.
    length: Option<u64>,
    /// The body has no data and no trailers. gRPC clients need this to recognize an error that is sent in the headers.
    is_empty: bool,
}

pub(super) fn seal(head: impl Serialize, body: Body) -> Result<RelayBody, BoxError> {
    let encoded = codec::encode(&Envelope { head, length: body.size_hint().exact(), is_empty: body.is_end_stream() })?;
    let mut first = BytesMut::with_capacity(LENGTH_BYTES + encoded.len());
    first.put_u32(u32::try_from(encoded.len())?);
    first.put_slice(&encoded);
    let rest = (!body.is_end_stream()).then_some(body);
    Ok(box_relay_body(PrefixedBody { first: first.freeze(), rest, left: None }))
}

pub(super) async fn open<H: DeserializeOwned>(mut sealed: RelayBody) -> Result<(H, Body), BoxError> {
    let mut received = Bytes::new();
    read_at_least(&mut sealed, &mut received, LENGTH_BYTES).await?;
    let head_bytes =
        Some(received.get_u32() as usize).filter(|bytes| *bytes <= HEAD_BYTES_MAX).ok_or("the head is too long")?;
    read_at_least(&mut sealed, &mut received, head_bytes).await?;
    let Envelope { head, length, is_empty } = codec::decode("a relayed head", &received.split_to(head_bytes))?;
    Ok((head, Body::new(PrefixedBody { first: received, rest: (!is_empty).then_some(sealed), left: length })))
}

async fn read_at_least(body: &mut RelayBody, received: &mut Bytes, bytes: usize) -> Result<(), BoxError> {
    while received.len() < bytes {
        let more = body.frame().await.ok_or("the head is incomplete")??.into_data().unwrap_or_default();
        *received = if received.is_empty() { more } else { [&received[..], &more[..]].concat().into() };
    }
    Ok(())
}

/// Some bytes, followed by a body.
struct PrefixedBody<B> {
    first: Bytes,
    rest: Option<B>,
    /// How many bytes are still to come, if that is known.
    left: Option<u64>,
}

impl<B: HttpBody<Data = Bytes> + Unpin> HttpBody for PrefixedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let Self { first, rest, left } = &mut *self;
        let frame = match rest {
            _ if !first.is_empty() => Some(Ok(Frame::data(std::mem::take(first)))),
            Some(rest) => ready!(Pin::new(rest).poll_frame(cx)),
            None => None,
        };
        if let (Some(left), Some(Ok(frame))) = (left, &frame) {
            *left = left.saturating_sub(frame.data_ref().map_or(0, Bytes::len) as u64);
        }
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.first.is_empty() && self.rest.as_ref().is_none_or(HttpBody::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.left.map(SizeHint::with_exact).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::stream;
    use http_body_util::StreamBody;

    fn split_into_chunks(bytes: &[u8], size: usize) -> RelayBody {
        let frames: Vec<_> =
            bytes.chunks(size).map(|chunk| Ok::<_, BoxError>(Frame::data(Bytes::copy_from_slice(chunk)))).collect();
        box_relay_body(StreamBody::new(stream::iter(frames)))
    }

    #[tokio::test]
    async fn head_and_body_survive_any_chunking() {
        let sealed = seal("head", Body::from("the body")).unwrap().collect().await.unwrap().to_bytes();
        for size in 1..=sealed.len() {
            let (head, body) = open::<String>(split_into_chunks(&sealed, size)).await.unwrap();
            assert_eq!((&*head, body.size_hint().exact()), ("head", Some(8)));
            assert_eq!(body.collect().await.unwrap().to_bytes(), "the body");
        }
    }

    #[tokio::test]
    async fn truncated_or_oversized_head_is_an_error() {
        let sealed = seal("head", Body::empty()).unwrap().collect().await.unwrap().to_bytes();
        for length in 0..sealed.len() {
            assert!(open::<String>(split_into_chunks(&sealed[..length], 3)).await.is_err());
        }
        assert!(open::<String>(split_into_chunks(&[0xff; 8], 8)).await.is_err());
    }
}
