//! Writes responses in protobuf's JSON mapping, using the message descriptors. 64-bit integers are strings and bytes
//! are base64. Fields have their `.proto` names, and default values are omitted.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::{Buf, Bytes};
use prost::encoding::{WireType, decode_key, decode_varint};
use prost_reflect::{Kind, MessageDescriptor};
use std::collections::VecDeque;
use std::mem;

/// A message's bytes, in the chunks in which they arrived.
#[derive(Debug, Default)]
pub(super) struct Chunks {
    chunks: VecDeque<Bytes>,
    remaining_bytes: usize,
}

impl Chunks {
    pub(in crate::etcd) fn push(&mut self, chunk: Bytes) {
        if !chunk.is_empty() {
            self.remaining_bytes += chunk.len();
            self.chunks.push_back(chunk);
        }
    }

    /// Splits off the first `length` bytes without copying.
    pub(super) fn split_to(&mut self, mut length: usize) -> Self {
        let mut first = Self::default();
        while length > 0 {
            let Some(mut chunk) = self.chunks.pop_front() else { break };
            if chunk.len() > length {
                self.chunks.push_front(chunk.split_off(length));
            }
            length -= chunk.len();
            self.remaining_bytes -= chunk.len();
            first.push(chunk);
        }
        first
    }
}

impl From<Bytes> for Chunks {
    fn from(chunk: Bytes) -> Self {
        let mut chunks = Self::default();
        chunks.push(chunk);
        chunks
    }
}

impl Buf for Chunks {
    fn remaining(&self) -> usize {
        self.remaining_bytes
    }

    fn chunk(&self) -> &[u8] {
        self.chunks.front().map_or(&[], |chunk| &chunk[..])
    }

    fn advance(&mut self, count: usize) {
        match self.chunks.front_mut() {
            Some(chunk) if chunk.len() > count => {
                chunk.advance(count);
                self.remaining_bytes -= count;
            }
            _ => drop(self.split_to(count)),
        }
    }

    fn copy_to_bytes(&mut self, length: usize) -> Bytes {
        let mut wanted = self.split_to(length).chunks;
        match wanted.pop_front() {
            Some(one) if wanted.is_empty() => one,
            Some(first) => [first].into_iter().chain(wanted).collect::<Vec<_>>().concat().into(),
            None => Bytes::new(),
        }
    }
}

/// Converts a message to JSON incrementally, because a range can be too large to hold as text all at once.
#[derive(Debug)]
pub(super) struct JsonTranscoder {
    message: Chunks,
    /// How many bytes of the message have not arrived yet.
    missing_bytes: usize,
    has_started: bool,
    /// The stack of unfinished messages, outermost first.
    open_messages: Vec<OpenMessage>,
}

/// A message whose closing brace has not been written yet.
#[derive(Debug)]
struct OpenMessage {
    descriptor: MessageDescriptor,
    /// How many input bytes remain after this message ends.
    bytes_after: usize,
    is_empty: bool,
    /// The repeated field whose items are being written.
    open_list_field: Option<u32>,
}

impl JsonTranscoder {
    pub(in crate::etcd) fn new(descriptor: &MessageDescriptor, message: Chunks) -> Self {
        let outermost =
            OpenMessage { descriptor: descriptor.clone(), bytes_after: 0, is_empty: true, open_list_field: None };
        Self { message, missing_bytes: 0, has_started: false, open_messages: vec![outermost] }
    }

    /// Makes the message `length` bytes long. The rest of it is passed to `push` whenever `needs_input` says so.
    pub(super) fn with_length(self, length: usize) -> Self {
        Self { missing_bytes: length.saturating_sub(self.message.remaining()), ..self }
    }

    pub(super) fn push(&mut self, chunk: Bytes) {
        self.missing_bytes = self.missing_bytes.saturating_sub(chunk.len());
        self.message.push(chunk);
    }

    fn unread_bytes(&self) -> usize {
        self.message.remaining() + self.missing_bytes
    }

    /// Whether the next field has not arrived completely. Of a nested message, the start is enough.
    pub(super) fn needs_input(&self) -> bool {
        /// The most that a field's key and its number or length take.
        const FIELD_START_BYTES: usize = 15;
        let Some(open) = self.open_messages.last() else { return false };
        if self.missing_bytes == 0 || self.unread_bytes() <= open.bytes_after {
            return false;
        }
        let Some(after_start) = self.message.remaining().checked_sub(FIELD_START_BYTES) else { return true };
        let mut bytes = self.message.chunks.iter().flatten().copied();
        let start: [u8; FIELD_START_BYTES] = std::array::from_fn(|_| bytes.next().unwrap_or(0));
        let mut start = &start[..];
        let Ok((number, WireType::LengthDelimited)) = decode_key(&mut start) else { return false };
        let is_message =
            || open.descriptor.get_field(number).is_some_and(|field| matches!(field.kind(), Kind::Message(_)));
        decode_varint(&mut start).is_ok_and(|length| length > after_start as u64) && !is_message()
    }

    /// Writes until `json` has `at_least` bytes, more input is needed, or the message ends. Returns false if it has ended.
    pub(super) fn write_at_least(&mut self, json: &mut Vec<u8>, at_least: usize) -> Result<bool, String> {
        if !mem::replace(&mut self.has_started, true) {
            json.push(b'{');
        }
        while json.len() < at_least && !self.needs_input() {
            if !self.write_next_field(json)? {
                return Ok(false);
            }
        }
        Ok(!self.open_messages.is_empty())
    }

    /// Writes one field, or the end of a message.
    fn write_next_field(&mut self, json: &mut Vec<u8>) -> Result<bool, String> {
        let unread_bytes = self.unread_bytes();
        let Some(open) = self.open_messages.last_mut() else { return Ok(false) };
        if unread_bytes <= open.bytes_after {
            if open.open_list_field.is_some() {
                json.push(b']');
            }
            json.push(b'}');
            self.open_messages.pop();
            return Ok(!self.open_messages.is_empty());
        }
        let (number, wire) = decode_key(&mut self.message).map_err(|error| error.to_string())?;
        let field = open.descriptor.get_field(number).ok_or_else(|| format!("an unknown field {number}"))?;
        if open.open_list_field == Some(number) {
            json.push(b',');
        } else {
            if open.open_list_field.take().is_some() {
                json.push(b']');
            }
            if !mem::replace(&mut open.is_empty, false) {
                json.push(b',');
            }
            json.push(b'"');
            json.extend_from_slice(field.name().as_bytes());
            json.extend_from_slice(b"\":");
            if field.is_list() {
                json.push(b'[');
                open.open_list_field = Some(number);
            }
        }
        self.write_field_value(&field.kind(), wire, json)?;
        Ok(true)
    }

    fn write_field_value(&mut self, kind: &Kind, wire: WireType, json: &mut Vec<u8>) -> Result<(), String> {
        let number = decode_varint(&mut self.message).map_err(|error| error.to_string())?;
        if wire == WireType::LengthDelimited {
            let length = usize::try_from(number).ok().filter(|length| *length <= self.unread_bytes());
            let length = length.ok_or("a field is cut short")?;
            return match kind {
                Kind::Message(descriptor) => {
                    let behind = self.unread_bytes() - length;
                    self.open_messages.push(OpenMessage {
                        descriptor: descriptor.clone(),
                        bytes_after: behind,
                        is_empty: true,
                        open_list_field: None,
                    });
                    json.push(b'{');
                    Ok(())
                }
                Kind::Bytes => write_base64(&self.message.copy_to_bytes(length), json),
                Kind::String => {
                    let text = self.message.copy_to_bytes(length);
                    let text = std::str::from_utf8(&text).map_err(|error| error.to_string())?;
                    serde_json::to_writer(json, text).map_err(|error| error.to_string())
                }
                _ => Err(format!("{kind:?} in a field of a length")),
            };
        }
        let text = match kind {
            Kind::Bool => (number != 0).to_string(),
            // Write 64-bit integers as strings, because most JSON parsers would round them.
            Kind::Int64 => format!("\"{}\"", number.cast_signed()),
            Kind::Uint64 => format!("\"{number}\""),
            Kind::Uint32 => number.to_string(),
            Kind::Int32 => number.cast_signed().to_string(),
            Kind::Enum(names) => {
                let number = number.cast_signed();
                let named = i32::try_from(number).ok().and_then(|number| names.get_value(number));
                named.map_or_else(|| number.to_string(), |named| format!("\"{}\"", named.name()))
            }
            _ => return Err(format!("{kind:?} in a field of a number")),
        };
        json.extend_from_slice(text.as_bytes());
        Ok(())
    }
}

fn write_base64(bytes: &[u8], json: &mut Vec<u8>) -> Result<(), String> {
    json.push(b'"');
    let at = json.len();
    json.resize(at + bytes.len().div_ceil(3) * 4, 0);
    BASE64_STANDARD.encode_slice(bytes, &mut json[at..]).map_err(|error| error.to_string())?;
    json.push(b'"');
    Ok(())
}

/// Converts a whole message at once. Use it only for messages of limited size.
pub(super) fn protobuf_to_json(
    descriptor: &MessageDescriptor,
    message: Chunks,
    json: &mut Vec<u8>,
) -> Result<(), String> {
    JsonTranscoder::new(descriptor, message).write_at_least(json, usize::MAX).map(|_| ())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::pb;
    use prost::Message;
    use prost_reflect::{DescriptorPool, DynamicMessage};

    fn find_descriptor(name: &str) -> MessageDescriptor {
        DescriptorPool::decode(pb::DESCRIPTORS).unwrap().get_message_by_name(name).unwrap()
    }

    /// Returns an encoded response that has every kind of field.
    fn sample_response_bytes() -> Bytes {
        use etcd::response_op::Response;
        use pb::etcdserverpb as etcd;
        let kv = |value: &[u8]| pb::mvccpb::KeyValue {
            key: Bytes::from_static(b"k\"\n"),
            value: Bytes::copy_from_slice(value),
            mod_revision: -5,
            ..pb::mvccpb::KeyValue::default()
        };
        let header = Some(etcd::ResponseHeader { cluster_id: u64::MAX, ..etcd::ResponseHeader::default() });
        let range =
            etcd::RangeResponse { header, kvs: vec![kv(b""), kv(b"12"), kv(&[0xff; 999])], more: true, count: 3 };
        let op = |response| etcd::ResponseOp { response: Some(response) };
        let responses = vec![
            op(Response::ResponseRange(range)),
            op(Response::ResponsePut(etcd::PutResponse::default())),
            etcd::ResponseOp { response: None },
        ];
        etcd::TxnResponse { header: None, succeeded: true, responses }.encode_to_vec().into()
    }

    #[test]
    fn json_matches_prost_reflect_for_any_chunk_size() {
        let (descriptor, bytes) = (find_descriptor("etcdserverpb.TxnResponse"), sample_response_bytes());
        let options = prost_reflect::SerializeOptions::new().use_proto_field_name(true);
        let mut expected = serde_json::Serializer::new(Vec::new());
        let whole = DynamicMessage::decode(descriptor.clone(), bytes.clone()).unwrap();
        whole.serialize_with_options(&mut expected, &options).unwrap();
        let expected = String::from_utf8(expected.into_inner()).unwrap();
        for cut in [1, 2, 7, 100, 5000] {
            let mut chunks = Chunks::default();
            bytes.chunks(cut).for_each(|chunk| chunks.push(Bytes::copy_from_slice(chunk)));
            let mut transcript = JsonTranscoder::new(&descriptor, chunks);
            let mut json = Vec::new();
            let mut upto = cut;
            while transcript.write_at_least(&mut json, upto).unwrap() {
                upto = json.len() + cut;
            }
            assert_eq!(String::from_utf8(json).unwrap(), expected, "in pieces of {cut}");
        }
    }

    #[test]
    fn every_response_field_type_is_supported() {
        let pool = DescriptorPool::decode(pb::DESCRIPTORS).unwrap();
        let methods = pool.services().filter(|service| !service.full_name().starts_with("grpc."));
        let answers = methods.flat_map(|service| service.methods().map(|method| method.output()).collect::<Vec<_>>());
        let (mut left, mut seen) = (answers.collect::<Vec<_>>(), std::collections::BTreeSet::new());
        while let Some(message) = left.pop() {
            if !seen.insert(message.full_name().to_owned()) {
                continue;
            }
            for field in message.fields() {
                match field.kind() {
                    Kind::Message(inner) => left.push(inner),
                    Kind::Bytes | Kind::String => {}
                    Kind::Bool | Kind::Int32 | Kind::Int64 | Kind::Uint32 | Kind::Uint64 | Kind::Enum(_) => {
                        assert!(!field.is_list(), "{} is packed", field.full_name());
                    }
                    kind => panic!("{} is of {kind:?}", field.full_name()),
                }
            }
        }
        assert!(seen.len() > 40, "{}", seen.len());
    }
}
