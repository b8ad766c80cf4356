//! The media types and headers that all streaming responses share.

use crate::body::Body;
use crate::call::Reply;
use hyper::Response;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue};
use tenure_service::Header;

pub(in crate::rest) const NDJSON: &str = "application/x-ndjson";
pub(in crate::rest) const SSE: &str = "text/event-stream";
/// Tells a browser how soon to reconnect after a stream has ended.
pub(in crate::rest) const SSE_RETRY: &[u8] = b"retry: 1000\n\n";
const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// Builds a streaming response that asks proxies not to buffer or transform it.
pub(in crate::rest) fn reply_with_stream(header: Header, body: Body, content_type: &'static str) -> Reply {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, no-transform"));
    headers.insert(X_ACCEL_BUFFERING, HeaderValue::from_static("no"));
    Reply { header: Some(header), response }
}
