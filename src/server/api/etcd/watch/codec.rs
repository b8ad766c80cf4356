//! Encodes the responses of a watch stream. When many watches report the same change, it is encoded once and copied
//! for each of them.
//!
//! Invariant: the bytes are the same as if each response were encoded on its own. This module must not know
//! where responses come from.

use super::super::chunked_response::FRAME_HEADER_BYTES;
use super::super::pb::etcdserverpb as pb;
use bytes::BufMut;
use prost::Message;
use std::sync::{Arc, Weak};
use tonic::Status;

const WATCH_ID_FIELD_NUMBER: u32 = 2;
/// An idle stream keeps at most this much. For a larger response, copying the values is most of the work anyway.
const CACHED_BYTES_MAX: usize = 8 << 10;

/// A response for one watch.
#[derive(Debug)]
pub(super) struct SharedResponse {
    pub(super) watch_id: i64,
    /// All other fields. Its own `watch_id` is 0, which is not encoded.
    pub(super) content: Arc<pb::WatchResponse>,
}

impl From<pb::WatchResponse> for SharedResponse {
    fn from(response: pb::WatchResponse) -> Self {
        Self { watch_id: response.watch_id, content: Arc::new(pb::WatchResponse { watch_id: 0, ..response }) }
    }
}

#[derive(Debug, Default)]
pub(super) struct WatchCodec {
    /// The content that `cached_encoding` belongs to. It is compared by address, which `Weak` keeps from being reused.
    cached_content: Weak<pb::WatchResponse>,
    cached_encoding: Vec<u8>,
    /// The length of the header field at the start of `cached_encoding`.
    cached_header_bytes: usize,
}

impl WatchCodec {
    /// Appends a response with its frame header.
    pub(super) fn encode_frame(&mut self, response: SharedResponse, to: &mut Vec<u8>) -> Result<(), Status> {
        let start = to.len();
        to.put_bytes(0, FRAME_HEADER_BYTES);
        self.encode_response(response, to);
        let length = u32::try_from(to.len() - start - FRAME_HEADER_BYTES);
        let length = length.map_err(|_| Status::resource_exhausted("an answer of more than 4 GiB"))?;
        to[start + 1..start + FRAME_HEADER_BYTES].copy_from_slice(&length.to_be_bytes());
        Ok(())
    }

    fn encode_response(&mut self, response: SharedResponse, to: &mut impl BufMut) {
        let SharedResponse { watch_id, content } = response;
        if self.cached_content.as_ptr() != Arc::as_ptr(&content) {
            if Arc::strong_count(&content) == 1 || content.encoded_len() > CACHED_BYTES_MAX {
                return pb::WatchResponse { watch_id, ..Arc::unwrap_or_clone(content) }.encode_raw(to);
            }
            self.cached_content = Arc::downgrade(&content);
            self.cached_encoding = content.encode_to_vec();
            self.cached_header_bytes = pb::WatchResponse { header: content.header, ..Default::default() }.encoded_len();
        }
        // The id follows the header, because the JSON gateway prints fields in the order of their encoding.
        let (header, rest) = self.cached_encoding.split_at(self.cached_header_bytes);
        to.put_slice(header);
        if watch_id != 0 {
            prost::encoding::int64::encode(WATCH_ID_FIELD_NUMBER, &watch_id, to);
        }
        to.put_slice(rest);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_responses_have_the_normal_encoding() {
        let response = |watch_id, reason: &str| pb::WatchResponse {
            header: Some(pb::ResponseHeader { revision: 3, ..pb::ResponseHeader::default() }),
            watch_id,
            cancel_reason: reason.to_owned(),
            ..pb::WatchResponse::default()
        };
        let long = "x".repeat(CACHED_BYTES_MAX);
        let [a, b, long] = ["a", "b", &long].map(|reason| SharedResponse::from(response(9, reason)).content);
        let queued = [(0, a.clone()), (-1, a.clone()), (5, b.clone()), (300, a), (7, b), (1, long.clone()), (2, long)];
        let mut codec = WatchCodec::default();
        for (watch_id, content) in queued {
            let (expected, mut bytes) = (response(watch_id, &content.cancel_reason), Vec::new());
            codec.encode_response(SharedResponse { watch_id, content }, &mut bytes);
            assert_eq!(bytes, expected.encode_to_vec());
        }
        assert!(codec.cached_encoding.len() < CACHED_BYTES_MAX, "an idle stream keeps little");
    }
}
