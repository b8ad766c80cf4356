//! The encoding of a frame: the length of its payload (4 bytes), its kind (1), the number of its call or stream (8),
//! and the payload. Integers are big-endian.
//!
//! Invariant: decoding never panics, and refuses a length above the limit before it reserves memory. This module must
//! not know in which order frames may come.

use crate::codec::{Call, CallResponse};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::io;
use std::time::Duration;
use tenure_model::{limits, to_millis};
use tokio_util::codec::{Decoder, Encoder};

const HEADER_BYTES: usize = 13;

const KEEP_ALIVE: u8 = 0;
const CALL: u8 = 1;
const RESULT: u8 = 2;
const CALL_ERROR: u8 = 3;
const OPEN: u8 = 4;
const ITEM: u8 = 5;
const END: u8 = 6;
const STREAM_ERROR: u8 = 7;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Frame {
    /// Shows that the sender is still running.
    KeepAlive,
    /// The payload is the timeout in ms (8 bytes) and the request.
    Call(Call),
    Response(CallResponse),
    /// Starts the stream with this number.
    Open(u64),
    Stream(u64, StreamEvent),
}

/// What one direction of a stream carries.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum StreamEvent {
    Item(Bytes),
    End,
    /// Ends the stream with this error message.
    Error(String),
}

pub(super) fn protocol_error(why: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("the peer sent {why}"))
}

#[derive(Debug)]
pub(super) struct FrameCodec;

impl Encoder<Frame> for FrameCodec {
    type Error = io::Error;

    fn encode(&mut self, frame: Frame, to: &mut BytesMut) -> io::Result<()> {
        let mut put = |kind, number, head: &[u8], rest: &[u8]| {
            let length = head.len() + rest.len();
            let allowed = u32::try_from(length).ok().filter(|_| length <= limits::PEER_MESSAGE_BYTES_MAX);
            let allowed =
                allowed.ok_or_else(|| io::Error::other(format!("a message of {length} bytes is too long")))?;
            to.reserve(HEADER_BYTES + length);
            to.put_u32(allowed);
            to.put_u8(kind);
            to.put_u64(number);
            to.put_slice(head);
            to.put_slice(rest);
            Ok(())
        };
        match frame {
            Frame::KeepAlive => put(KEEP_ALIVE, 0, &[], &[]),
            Frame::Call(Call { number, timeout, request }) => {
                put(CALL, number, &to_millis(timeout).to_be_bytes(), &request)
            }
            Frame::Response(CallResponse { number, outcome: Ok(result) }) => put(RESULT, number, &[], &result),
            Frame::Response(CallResponse { number, outcome: Err(why) }) => put(CALL_ERROR, number, &[], why.as_bytes()),
            Frame::Open(number) => put(OPEN, number, &[], &[]),
            Frame::Stream(number, StreamEvent::Item(item)) => put(ITEM, number, &[], &item),
            Frame::Stream(number, StreamEvent::End) => put(END, number, &[], &[]),
            Frame::Stream(number, StreamEvent::Error(why)) => put(STREAM_ERROR, number, &[], why.as_bytes()),
        }
    }
}

impl Decoder for FrameCodec {
    type Item = Frame;
    type Error = io::Error;

    fn decode(&mut self, from: &mut BytesMut) -> io::Result<Option<Frame>> {
        let Some(mut header) = from.get(..HEADER_BYTES) else { return Ok(None) };
        let (length, kind, number) = (header.get_u32() as usize, header.get_u8(), header.get_u64());
        if length > limits::PEER_MESSAGE_BYTES_MAX {
            return Err(protocol_error("a frame that is too long"));
        }
        if from.len() < HEADER_BYTES + length {
            from.reserve(HEADER_BYTES + length - from.len());
            return Ok(None);
        }
        from.advance(HEADER_BYTES);
        let mut payload = from.split_to(length).freeze();
        let to_text = |payload: Bytes| String::from_utf8_lossy(&payload).into_owned();
        Ok(Some(match kind {
            KEEP_ALIVE => Frame::KeepAlive,
            CALL => {
                let timeout_ms = payload.try_get_u64().map_err(|_| protocol_error("a call without a timeout"))?;
                Frame::Call(Call { number, timeout: Duration::from_millis(timeout_ms), request: payload })
            }
            RESULT => Frame::Response(CallResponse { number, outcome: Ok(payload) }),
            CALL_ERROR => Frame::Response(CallResponse { number, outcome: Err(to_text(payload)) }),
            OPEN => Frame::Open(number),
            ITEM => Frame::Stream(number, StreamEvent::Item(payload)),
            END => Frame::Stream(number, StreamEvent::End),
            STREAM_ERROR => Frame::Stream(number, StreamEvent::Error(to_text(payload))),
            _ => return Err(protocol_error("a frame of an unknown kind")),
        }))
    }
}

impl Frame {
    /// Returns the size that the metrics count: that of the same message in gRPC.
    pub(super) fn message_bytes(&self) -> usize {
        match self {
            Self::Call(call) => Call::HEADER_BYTES + call.request.len(),
            Self::Response(response) => {
                CallResponse::HEADER_BYTES + response.outcome.as_ref().map_or_else(String::len, Bytes::len)
            }
            Self::Stream(_, StreamEvent::Item(item)) => item.len(),
            Self::KeepAlive | Self::Open(_) | Self::Stream(..) => 0,
        }
    }
}
