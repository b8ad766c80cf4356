//! Finds the messages in a request's body as it arrives, and charges each to the byte budget before the decoder makes
//! room for it. This module must not know what the messages contain.

use crate::etcd::ByGateway;
use crate::etcd::chunked_response::FRAME_HEADER_BYTES;
use crate::etcd::errors::failure_to_status;
use axum::body::Body;
use axum::extract::Request;
use futures_util::TryStreamExt;
use http_body_util::{BodyStream, StreamBody};
use tenure_model::limits::SMALL_MESSAGE_BYTES_MAX;
use tenure_service::Service;

/// Follows the boundaries of messages through chunks of any size.
#[derive(Debug, Default)]
pub(super) struct MessageScanner {
    partial_header: Vec<u8>,
    payload_bytes_left: usize,
}

impl MessageScanner {
    /// Consumes `chunk` up to the end of the next message's header, and returns the length of its payload.
    pub(super) fn find_next_length(&mut self, chunk: &mut &[u8]) -> Option<usize> {
        loop {
            let skipped = self.payload_bytes_left.min(chunk.len());
            self.payload_bytes_left -= skipped;
            let (byte, rest) = chunk[skipped..].split_first()?;
            *chunk = rest;
            self.partial_header.push(*byte);
            if let Some([_, length @ ..]) = self.partial_header.first_chunk::<FRAME_HEADER_BYTES>() {
                self.payload_bytes_left = u32::from_be_bytes(*length) as usize;
                self.partial_header.clear();
                return Some(self.payload_bytes_left);
            }
        }
    }
}

/// Takes the body, which fails if the budget has no room for a message. The decoder keeps its buffer until it drops the
/// body, so the largest message counts for that long.
pub(in crate::etcd) fn take_charged_body(request: &mut Request, service: &Service, bytes_max: usize) -> Body {
    let body = std::mem::take(request.body_mut());
    // The gateway has charged its JSON.
    if request.extensions().get::<ByGateway>().is_some() {
        return body;
    }
    let (service, mut scanner) = (service.clone(), MessageScanner::default());
    let (mut charged_bytes, mut admission) = (SMALL_MESSAGE_BYTES_MAX, None);
    let mut charge = move |mut chunk: &[u8]| {
        while let Some(payload_bytes) = scanner.find_next_length(&mut chunk) {
            // The decoder refuses a message that is too large, with a better error.
            if (charged_bytes + 1..=bytes_max).contains(&payload_bytes) {
                drop(admission.take());
                admission = Some(
                    service.admission().admit_request(payload_bytes).map_err(|failure| failure_to_status(&failure))?,
                );
                charged_bytes = payload_bytes;
            }
        }
        Ok(())
    };
    let frames = BodyStream::new(body).and_then(move |frame| {
        let charged = frame.data_ref().map_or(Ok(()), |chunk| charge(chunk));
        std::future::ready(charged.map(|()| frame).map_err(|status: tonic::Status| axum::Error::new(status)))
    });
    Body::new(StreamBody::new(frames))
}
