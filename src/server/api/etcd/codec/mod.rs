//! Reads the messages of a gRPC call, and frames those of its response.
//!
//! Invariant: every method reads its request here, with the same limits and errors. A request that is one uncompressed
//! message in one frame needs no buffer. tonic's `Streaming` joins and decompresses any other. This module must not
//! know what a call means.

pub(super) mod handled_requests;
pub(super) mod incoming;

use super::chunked_response::{BudgetPolicy, BudgetedBody, ChunkedResponse, FRAME_HEADER_BYTES};
use super::errors::translate_size_error;
use super::{ByGateway, GrpcHandler, ResponseStream};
use crate::headers::find_header;
use axum::BoxError;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::{Buf, Bytes};
use futures_util::{StreamExt, stream};
use handled_requests::HandledRequests;
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Frame;
use hyper::header::{CONTENT_TYPE, HeaderMap, HeaderValue};
use incoming::take_charged_body;
use prost::Message;
use smallvec::SmallVec;
use std::marker::PhantomData;
use std::mem;
use tonic::codec::{BufferSettings, CompressionEncoding, DecodeBuf, Decoder, EncodeBody};
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Status, Streaming};
use tonic_prost::ProstEncoder;

/// The fields of a message of this size share its buffer. Smaller ones are copied, so that they do not keep it alive.
const SHARED_BYTES_MIN: usize = 2 << 10;
/// The first size of a buffer. Every client keeps streams open, and tonic's default is 8 KiB for each direction.
const BUFFER_BYTES: usize = 256;
/// How many bytes of ready responses may share a frame.
const BATCH_BYTES: usize = 32 << 10;

type BodyFrames = SmallVec<Result<Frame<Bytes>, axum::Error>, 1>;

/// What a handler takes as a request's message.
pub(super) trait FromMessage: Sized + Send + 'static {
    fn from_message(message: Bytes) -> Result<Self, Status>;
}

impl<T: Message + Default + 'static> FromMessage for T {
    fn from_message(message: Bytes) -> Result<Self, Status> {
        let decoded = if message.len() >= SHARED_BYTES_MIN { T::decode(message) } else { T::decode(&message[..]) };
        decoded.map_err(|error| Status::internal(error.to_string()))
    }
}

/// A message that its handler decodes itself.
pub(super) struct Undecoded(pub(super) Bytes);

impl FromMessage for Undecoded {
    fn from_message(message: Bytes) -> Result<Self, Status> {
        Ok(Self(message))
    }
}

struct MessageDecoder<T>(PhantomData<T>);

impl<T: FromMessage> Decoder for MessageDecoder<T> {
    type Item = T;
    type Error = Status;

    fn decode(&mut self, message: &mut DecodeBuf<'_>) -> Result<Option<T>, Status> {
        T::from_message(message.copy_to_bytes(message.remaining())).map(Some)
    }

    fn buffer_settings(&self) -> BufferSettings {
        BufferSettings::new(BUFFER_BYTES, BATCH_BYTES)
    }
}

/// These methods empty the request. Passing it by value would make each call's future larger, and so more expensive to
/// move.
impl GrpcHandler {
    /// Reads a call's only message. It is charged to the byte budget while it arrives, unless it comes in one frame and
    /// has at most `uncharged_bytes_max`.
    pub(super) async fn read_request<T: FromMessage>(
        &self,
        request: &mut Request,
        uncharged_bytes_max: usize,
    ) -> Result<tonic::Request<T>, Status> {
        let message = match take_whole_message(request, uncharged_bytes_max.min(self.message_bytes_max())).await {
            Some(message) => T::from_message(message)?,
            None => {
                let joined = Box::pin(self.join_message(request)).await;
                joined.map_err(|status| translate_size_error(&status).unwrap_or(status))?
            }
        };
        Ok(attach_metadata(request, message))
    }

    async fn join_message<T: FromMessage>(&self, request: &mut Request) -> Result<T, Status> {
        let mut messages = self.decode_body(request)?;
        let message = messages.message().await?.ok_or_else(|| Status::internal("Missing request message."))?;
        // A call runs only once its request has ended without an error.
        match messages.message().await? {
            None => Ok(message),
            Some(_) => Err(Status::internal("More than one request message.")),
        }
    }

    pub(super) fn open_request_stream<T: FromMessage>(
        &self,
        request: &mut Request,
    ) -> Result<tonic::Request<Streaming<T>>, Status> {
        HandledRequests::track(request, self.service());
        self.decode_body(request).map(|messages| attach_metadata(request, messages))
    }

    /// The size limit applies to a message both before and after decompression.
    fn decode_body<T: FromMessage>(&self, request: &mut Request) -> Result<Streaming<T>, Status> {
        let (encoding, bytes_max) = (parse_encoding(request.headers())?, self.message_bytes_max());
        let body = take_charged_body(request, self.service(), bytes_max);
        Ok(Streaming::new_request(MessageDecoder(PhantomData), body, encoding, Some(bytes_max)))
    }

    pub(super) fn encode_response(&self, message: &impl Message) -> Result<Response, Status> {
        let body = ChunkedResponse::from_whole_message(message)?;
        Ok(build_response(BudgetedBody::new(body, self.service(), BudgetPolicy::FailIfExhausted)))
    }

    pub(super) fn encode_stream<T: Message + 'static>(
        &self,
        messages: ResponseStream<T>,
        policy: BudgetPolicy,
    ) -> Response {
        let encoder = ProstEncoder::new(BufferSettings::new(BUFFER_BYTES, BATCH_BYTES));
        let body = EncodeBody::new_server(encoder, messages, None, Default::default(), None);
        build_response(BudgetedBody::new(Box::pin(body), self.service(), policy))
    }
}

pub(super) fn build_response(
    body: impl hyper::body::Body<Data = Bytes, Error: Into<BoxError>> + Send + 'static,
) -> Response {
    let mut response = Response::new(Body::new(body));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    response
}

fn attach_metadata<T>(request: &mut Request, message: T) -> tonic::Request<T> {
    let metadata = MetadataMap::from_headers(mem::take(request.headers_mut()));
    tonic::Request::from_parts(metadata, mem::take(request.extensions_mut()), message)
}

fn parse_encoding(headers: &HeaderMap) -> Result<Option<CompressionEncoding>, Status> {
    match find_header(headers, "grpc-encoding").map(HeaderValue::as_bytes) {
        None | Some(b"identity") => Ok(None),
        Some(b"gzip") => Ok(Some(CompressionEncoding::Gzip)),
        Some(other) => {
            let name = str::from_utf8(other).map_or_else(|_| format!("{other:?}"), str::to_owned);
            let mut status =
                Status::unimplemented(format!("Content is compressed with `{name}` which isn't supported"));
            status.metadata_mut().insert("grpc-accept-encoding", MetadataValue::from_static("gzip,identity"));
            Err(status)
        }
    }
}

/// Takes the message if the body is one uncompressed message in one frame. Otherwise leaves the body's content as it
/// was.
async fn take_whole_message(request: &mut Request, bytes_max: usize) -> Option<Bytes> {
    if find_header(request.headers(), "grpc-encoding").is_some() {
        return None;
    }
    let (mut frames, mut message) = (BodyFrames::new(), None);
    while let Some(frame) = request.body_mut().frame().await {
        if frame.as_ref().is_ok_and(|frame| frame.data_ref().is_some_and(Bytes::is_empty)) {
            continue;
        }
        frames.push(frame);
        message = extract_message(&frames, bytes_max);
        if message.is_none() {
            let unread = BodyStream::new(mem::take(request.body_mut()));
            *request.body_mut() = Body::new(StreamBody::new(stream::iter(frames).chain(unread)));
            return None;
        }
    }
    if message.is_none() {
        *request.body_mut() = Body::empty();
    }
    // A frame from the JSON gateway holds part of the byte budget. It must not be shared, because the call reserves its
    // own.
    let needs_copy =
        |message: &Bytes| message.len() >= SHARED_BYTES_MIN && request.extensions().get::<ByGateway>().is_some();
    message.map(|message| if needs_copy(&message) { Bytes::copy_from_slice(&message) } else { message })
}

/// Returns the message, if `frames` is one data frame with exactly one uncompressed message.
fn extract_message(frames: &BodyFrames, bytes_max: usize) -> Option<Bytes> {
    let [Ok(frame)] = &frames[..] else { return None };
    let data = frame.data_ref()?;
    let ([0, length @ ..], message) = data.split_first_chunk::<FRAME_HEADER_BYTES>()? else { return None };
    let is_whole = u32::from_be_bytes(*length) as usize == message.len();
    (is_whole && message.len() <= bytes_max).then(|| data.slice(FRAME_HEADER_BYTES..))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the message that takes the shortcut, and checks that no byte is lost either way.
    async fn read_message(input: &[&'static [u8]]) -> Option<Bytes> {
        let data: Vec<_> = input.iter().map(|data| Ok::<_, Status>(Bytes::from_static(data))).collect();
        let mut request = Request::new(Body::from_stream(stream::iter(data)));
        let message = take_whole_message(&mut request, 3).await;
        let rest = request.into_body().collect().await.unwrap().to_bytes();
        match &message {
            Some(message) => assert_eq!((&message[..], &rest[..]), (&input.concat()[FRAME_HEADER_BYTES..], &[][..])),
            None => assert_eq!(rest, input.concat()),
        }
        message
    }

    #[tokio::test]
    async fn only_one_whole_uncompressed_message_takes_the_shortcut() {
        assert_eq!(read_message(&[b"\0\0\0\0\x03abc"]).await.unwrap(), "abc");
        assert_eq!(read_message(&[b"", b"\0\0\0\0\0", b""]).await.unwrap(), "");
        for (what, input) in [
            ("no message", &[][..]),
            ("compressed", &[&b"\x01\0\0\0\x03abc"[..]]),
            ("too large", &[b"\0\0\0\0\x04abcd"]),
            ("truncated", &[b"\0\0\0\0\x03ab"]),
            ("split", &[b"\0\0\0", b"\0\x03a", b"bc"]),
            ("two in one frame", &[b"\0\0\0\0\x01a\0\0\0\0\0"]),
            ("two in two frames", &[b"\0\0\0\0\x01a", b"\0\0\0\0\0"]),
        ] {
            assert_eq!(read_message(input).await, None, "{what}");
        }
    }
}
