//! A shortcut past tonic for the most frequent calls: `Range`, `Put` and `Txn`. It saves two buffers of 8 KiB and
//! several boxes for each call.
//!
//! Invariant: it takes only a well-formed, uncompressed message that arrives in one frame. Everything else goes to tonic
//! unchanged, so that errors do not depend on the route. Both routes call the same handlers. This module must not know
//! what a call means.

use super::chunked_response::{ChunkedResponse, FRAME_HEADER_BYTES};
use super::kv::large_txn::estimate_txn_bytes;
use super::methods::{PUT, RANGE, TXN};
use super::{GrpcHandler, status_response};
use crate::headers::find_header;
use axum::body::Body;
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use hyper::body::Frame;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use prost::Message;
use smallvec::SmallVec;
use std::mem;
use tenure_model::limits::SMALL_TREE_BYTES_MAX;
use tonic::Status;
use tonic::metadata::MetadataMap;

/// The fields of a message of this size share its buffer. Smaller ones are copied, so that they do not keep it alive.
const SHARED_BYTES_MIN: usize = 2 << 10;

type BodyFrames = SmallVec<Result<Frame<Bytes>, axum::Error>, 1>;

/// Answers the call, or returns `None` if the request is for tonic. `bytes_max` limits the size of the message.
///
/// Answering takes the headers, extensions and body out of `request`. Passing the request by value would make each
/// call's future larger, and so more expensive to move.
pub(super) async fn try_serve_directly(
    handler: &GrpcHandler,
    request: &mut Request,
    bytes_max: usize,
) -> Option<Response> {
    if !matches!(request.uri().path(), RANGE | PUT | TXN) || find_header(request.headers(), "grpc-encoding").is_some() {
        return None;
    }
    let frames = read_first_frames(request.body_mut()).await;
    let call = extract_message(&frames, bytes_max).and_then(|message| start_call(handler, request, message));
    let Some(call) = call else {
        let unread = BodyStream::new(mem::take(request.body_mut()));
        *request.body_mut() = Body::new(StreamBody::new(stream::iter(frames).chain(unread)));
        return None;
    };
    // A frame from the JSON gateway holds part of the byte budget. Release it, because the call reserves its own.
    drop(frames);
    Some(match call.await {
        Ok(reply) => {
            let mut response = Response::new(Body::new(reply));
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
            response
        }
        Err(status) => status_response(status),
    })
}

/// Reads the whole body if it is one complete message in one frame. Otherwise stops at the first frame that differs.
async fn read_first_frames(body: &mut Body) -> BodyFrames {
    let mut frames = BodyFrames::new();
    while let Some(frame) = body.frame().await {
        if frame.as_ref().is_ok_and(|frame| frame.data_ref().is_some_and(Bytes::is_empty)) {
            continue;
        }
        frames.push(frame);
        if extract_message(&frames, usize::MAX).is_none() {
            break;
        }
    }
    frames
}

/// Returns the message, if `frames` is one data frame with exactly one uncompressed message.
fn extract_message(frames: &BodyFrames, bytes_max: usize) -> Option<Bytes> {
    let [Ok(frame)] = &frames[..] else { return None };
    let data = frame.data_ref()?;
    let ([0, length @ ..], message) = data.split_first_chunk::<FRAME_HEADER_BYTES>()? else { return None };
    let is_whole = u32::from_be_bytes(*length) as usize == message.len();
    (is_whole && message.len() <= bytes_max).then(|| data.slice(FRAME_HEADER_BYTES..))
}

/// Returns the running call. Returns `None`, and leaves `request` alone, if the message is malformed or needs
/// memory to be decoded.
fn start_call<'a>(
    handler: &'a GrpcHandler,
    request: &mut Request,
    message: Bytes,
) -> Option<BoxFuture<'a, Result<ChunkedResponse, Status>>> {
    Some(match request.uri().path() {
        RANGE => Box::pin(handler.serve_range(decode_request(request, message)?)),
        PUT => Box::pin(handler.serve_put(decode_request(request, message)?)),
        TXN if estimate_txn_bytes(&message) <= SMALL_TREE_BYTES_MAX => {
            Box::pin(handler.serve_txn(decode_request(request, message)?))
        }
        _ => return None,
    })
}

fn decode_request<T: Message + Default>(request: &mut Request, message: Bytes) -> Option<tonic::Request<T>> {
    // A frame from the JSON gateway is always copied, because it holds part of the byte budget.
    let is_shared = message.len() >= SHARED_BYTES_MIN && request.extensions().get::<super::ByGateway>().is_none();
    let message = if is_shared { T::decode(message) } else { T::decode(&message[..]) }.ok()?;
    let metadata = MetadataMap::from_headers(mem::take(request.headers_mut()));
    Some(tonic::Request::from_parts(metadata, mem::take(request.extensions_mut()), message))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the message that takes the shortcut, and checks that no byte is lost either way.
    async fn read_message(input: &[&'static [u8]]) -> Option<Bytes> {
        let data: Vec<_> = input.iter().map(|data| Ok::<_, Status>(Bytes::from_static(data))).collect();
        let mut body = Body::from_stream(stream::iter(data));
        let frames = read_first_frames(&mut body).await;
        let message = extract_message(&frames, 3);
        let mut all: Vec<u8> = frames.into_iter().flat_map(|frame| frame.unwrap().into_data().unwrap()).collect();
        all.extend(body.collect().await.unwrap().to_bytes());
        assert_eq!(all, input.concat());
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
