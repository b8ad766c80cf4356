//! The gRPC message encodings: raw bytes, and the calls and responses of an exchange.

use bytes::{Buf, BufMut, Bytes};
use std::marker::PhantomData;
use std::time::Duration;
use tenure_model::{limits, to_millis};
use tenure_telemetry::peers::PeerMetrics;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

pub(super) trait Message: Sized + Send + Sync + 'static {
    fn encode_into(self, buffer: &mut EncodeBuf<'_>);
    /// Decodes the rest of the buffer. Returns `None` if it is not a valid message of this type.
    fn decode_from(buffer: &mut DecodeBuf<'_>) -> Option<Self>;
}

impl Message for Bytes {
    fn encode_into(self, buffer: &mut EncodeBuf<'_>) {
        buffer.reserve(self.len());
        buffer.put(self);
    }

    fn decode_from(buffer: &mut DecodeBuf<'_>) -> Option<Self> {
        Some(buffer.copy_to_bytes(buffer.remaining()))
    }
}

/// A call. It is encoded as its number (8 bytes), its timeout in ms (8 bytes) and the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Call {
    pub(super) number: u64,
    pub(super) timeout: Duration,
    pub(super) request: Bytes,
}

impl Call {
    pub(super) const HEADER_BYTES: usize = 16;
    pub(super) const REQUEST_MAX: usize = limits::PEER_MESSAGE_BYTES_MAX - Self::HEADER_BYTES;
}

impl Message for Call {
    fn encode_into(self, buffer: &mut EncodeBuf<'_>) {
        buffer.reserve(Self::HEADER_BYTES + self.request.len());
        buffer.put_u64(self.number);
        buffer.put_u64(to_millis(self.timeout));
        buffer.put(self.request);
    }

    fn decode_from(buffer: &mut DecodeBuf<'_>) -> Option<Self> {
        let number = buffer.try_get_u64().ok()?;
        let within = Duration::from_millis(buffer.try_get_u64().ok()?);
        Some(Self { number, timeout: within, request: Bytes::decode_from(buffer)? })
    }
}

/// The response to a call. It is encoded as the call's number (8 bytes), a status byte and the payload. Status 0 means
/// that the payload is the result, and status 1 that it is an error message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CallResponse {
    pub(super) number: u64,
    pub(super) outcome: Result<Bytes, String>,
}

impl CallResponse {
    pub(super) const HEADER_BYTES: usize = 9;
    pub(super) const OUTCOME_MAX: usize = limits::PEER_MESSAGE_BYTES_MAX - Self::HEADER_BYTES;
}

impl Message for CallResponse {
    fn encode_into(self, buffer: &mut EncodeBuf<'_>) {
        let (kind, rest) = match self.outcome {
            Ok(answer) => (0, answer),
            Err(why) => (1, why.into()),
        };
        buffer.reserve(Self::HEADER_BYTES + rest.len());
        buffer.put_u64(self.number);
        buffer.put_u8(kind);
        buffer.put(rest);
    }

    fn decode_from(buffer: &mut DecodeBuf<'_>) -> Option<Self> {
        let number = buffer.try_get_u64().ok()?;
        let kind = buffer.try_get_u8().ok()?;
        let rest = Bytes::decode_from(buffer)?;
        let outcome = match kind {
            0 => Ok(rest),
            1 => Err(String::from_utf8_lossy(&rest).into_owned()),
            _ => return None,
        };
        Some(Self { number, outcome })
    }
}

/// A gRPC codec that encodes `E`, decodes `D`, and counts the bytes of both.
#[derive(Debug)]
pub(super) struct MessageCodec<E, D> {
    metrics: PeerMetrics,
    marker: PhantomData<fn(E) -> D>,
}

impl<E, D> MessageCodec<E, D> {
    pub(super) fn new(metrics: &PeerMetrics) -> Self {
        Self { metrics: metrics.clone(), marker: PhantomData }
    }
}

impl<E: Message, D: Message> Codec for MessageCodec<E, D> {
    type Encode = E;
    type Decode = D;
    type Encoder = Self;
    type Decoder = Self;

    fn encoder(&mut self) -> Self {
        Self::new(&self.metrics)
    }

    fn decoder(&mut self) -> Self {
        Self::new(&self.metrics)
    }
}

impl<E: Message, D: Message> Encoder for MessageCodec<E, D> {
    type Item = E;
    type Error = Status;

    fn encode(&mut self, item: E, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        let room = buffer.remaining_mut();
        item.encode_into(buffer);
        self.metrics.sent_bytes.inc_by((room - buffer.remaining_mut()) as u64);
        Ok(())
    }
}

impl<E: Message, D: Message> Decoder for MessageCodec<E, D> {
    type Item = D;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<D>, Status> {
        self.metrics.received_bytes.inc_by(buffer.remaining() as u64);
        D::decode_from(buffer).map(Some).ok_or_else(|| Status::invalid_argument("not a message of this stream"))
    }
}
