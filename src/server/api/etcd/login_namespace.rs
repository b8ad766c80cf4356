//! Sends a login as `NAME@NAMESPACE` to that namespace, for clients that can set neither a header nor another port.
//!
//! It runs before a call is relayed, because only the namespace's group knows its users. It must not check credentials.

use super::chunked_response::FRAME_HEADER_BYTES;
use super::pb::etcdserverpb::AuthenticateRequest;
use crate::State;
use crate::access::resolve_namespace::resolve_namespace;
use axum::body::Body;
use axum::extract::Request;
use futures_util::{StreamExt, stream};
use http_body_util::{BodyExt, BodyStream, StreamBody};
use prost::Message;
use tenure_model::namespace::NAMESPACE_HEADER;

/// No more of a body is read before it is charged to the byte budget. The longest name and password fit.
const PEEK_BYTES_MAX: usize = 4 << 10;
const PEEK_FRAMES_MAX: usize = 16;

pub(super) async fn select_by_user_name(request: &mut Request, state: &State) {
    if !matches!(resolve_namespace(request.uri(), request.headers(), request.extensions(), state), Ok(None)) {
        return;
    }
    let Some(login) = peek_at_login(request.body_mut()).await else { return };
    if let Some(namespace) = state.service.login().find_namespace_in_login(&login.name).await
        && let Ok(namespace) = namespace.try_into()
    {
        request.headers_mut().insert(NAMESPACE_HEADER, namespace);
    }
}

/// Leaves the body as it was. Returns `None` unless it is one small, uncompressed message.
async fn peek_at_login(body: &mut Body) -> Option<AuthenticateRequest> {
    let (mut rest, mut frames, mut bytes) = (std::mem::take(body), Vec::new(), Vec::new());
    while find_message(&bytes).is_none() && bytes.len() < PEEK_BYTES_MAX && frames.len() < PEEK_FRAMES_MAX {
        let Some(frame) = rest.frame().await else { break };
        let data = frame.as_ref().ok().and_then(|frame| frame.data_ref());
        let has_data = data.map(|data| bytes.extend(data.iter().take(PEEK_BYTES_MAX))).is_some();
        frames.push(frame);
        if !has_data {
            break;
        }
    }
    *body = Body::new(StreamBody::new(stream::iter(frames).chain(BodyStream::new(rest))));
    AuthenticateRequest::decode(find_message(&bytes)?).ok()
}

fn find_message(bytes: &[u8]) -> Option<&[u8]> {
    let ([0, length @ ..], rest) = bytes.split_first_chunk::<FRAME_HEADER_BYTES>()? else { return None };
    rest.get(..u32::from_be_bytes(*length) as usize)
}
