//! The media types and headers that all streaming responses share.

use crate::api::body::Body;
use crate::api::call::Reply;
use crate::service::Header;
use hyper::Response;
use hyper::header::{CACHE_CONTROL, CONTENT_TYPE, HeaderName, HeaderValue};

pub(in crate::api::rest) const NDJSON: &str = "application/x-ndjson";
pub(in crate::api::rest) const SSE: &str = "text/event-stream";
/// Tells a browser how soon to reconnect after a stream has ended.
pub(in crate::api::rest) const SSE_RETRY: &[u8] = b"retry: 1000\n\n";
const X_ACCEL_BUFFERING: HeaderName = HeaderName::from_static("x-accel-buffering");

/// Builds a streaming response that asks proxies not to buffer or transform it.
pub(in crate::api::rest) fn reply_with_stream(header: Header, body: Body, content_type: &'static str) -> Reply {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-cache, no-transform"));
    headers.insert(X_ACCEL_BUFFERING, HeaderValue::from_static("no"));
    Reply { header: Some(header), response }
}
