//! Tracks how many bytes of a request stream have been handled. If the namespace moves, its new group gets the rest.
//!
//! The decoder reads ahead, so the end of each message is noted as it passes. This module must not know what the
//! messages contain.

use super::incoming::MessageScanner;
use crate::etcd::chunked_response::FRAME_HEADER_BYTES;
use crate::relay::Continuation;
use axum::body::Body;
use axum::extract::Request;
use http_body_util::BodyExt;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::mem;
use std::sync::Arc;
use tenure_service::Service;

/// A request extension. Offsets count from the start of the client's stream.
#[derive(Debug, Clone)]
pub(in crate::etcd) struct HandledRequests(Arc<Mutex<Offsets>>);

#[derive(Debug, Default)]
struct Offsets {
    handled: u64,
    /// The ends of the messages that have begun to arrive, and are not handled yet.
    pending_ends: VecDeque<u64>,
    scanner: MessageScanner,
}

impl HandledRequests {
    /// Adds the extension, unless the request is for `default`, which never moves.
    pub(in crate::etcd) fn track(request: &mut Request, service: &Service) {
        if service.namespace().is_none() {
            return;
        }
        let handled = Continuation::from_request(request.headers(), service).body_offset();
        let offsets = Arc::new(Mutex::new(Offsets { handled, ..Offsets::default() }));
        request.extensions_mut().insert(Self(Arc::clone(&offsets)));
        *request.body_mut() = Body::new(mem::take(request.body_mut()).map_frame(move |frame| {
            frame.data_ref().into_iter().for_each(|chunk| offsets.lock().find_message_ends(chunk));
            frame
        }));
    }

    pub(in crate::etcd) fn mark_next_handled(&self) {
        let mut offsets = self.0.lock();
        offsets.handled = offsets.pending_ends.pop_front().unwrap_or(offsets.handled);
    }

    pub(in crate::etcd) fn bytes(&self) -> u64 {
        self.0.lock().handled
    }
}

impl Offsets {
    fn find_message_ends(&mut self, mut chunk: &[u8]) {
        while let Some(payload_bytes) = self.scanner.find_next_length(&mut chunk) {
            let start = self.pending_ends.back().copied().unwrap_or(self.handled);
            self.pending_ends.push_back(start + (FRAME_HEADER_BYTES + payload_bytes) as u64);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ends_are_found_however_the_stream_is_split() {
        let stream = b"\0\0\0\0\x03abc\0\0\0\0\0\x01\0\0\0\x06\0\0\0\0\0\0\0\0";
        for size in 1..=stream.len() {
            let mut offsets = Offsets { handled: 100, ..Offsets::default() };
            stream.chunks(size).for_each(|chunk| offsets.find_message_ends(chunk));
            assert_eq!(offsets.pending_ends, [108, 113, 124], "chunks of {size}");
        }
    }
}
