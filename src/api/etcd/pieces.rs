//! Encodes responses that contain stored values piece by piece as the client reads them, because they can be very
//! large.
//!
//! Invariants: a large value is sent from the store's own buffer, without a copy. Everything not yet written to the
//! client counts against the member's byte budget.

use super::errors::status;
use super::methods::{SNAPSHOT, WATCH};
use super::pb::etcdserverpb as pb;
use super::pb::mvccpb::KeyValue;
use crate::service::{Admission, Service};
use axum::body::Body as Outgoing;
use bytes::{BufMut, Bytes};
use hyper::Response;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::HeaderMap;
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use std::collections::VecDeque;
use std::mem;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::vec;
use tonic::Status;

/// The length of a gRPC message's frame header: a flag and the message's length.
pub(super) const FRAME_HEAD: usize = 5;
/// The approximate size of a piece. Smaller messages are encoded in one go.
pub(super) const PIECE_BYTES: usize = 64 << 10;
/// Values longer than this are not copied.
const COPIED_BYTES_MAX: usize = 4 << 10;
/// The field number of `value` in `mvccpb.KeyValue`.
const VALUE: u32 = 5;
/// Frames up to this size are not charged to the budget. A stream on a connection takes about as much memory by itself.
const UNCOUNTED_BYTES_MAX: usize = 4 << 10;

/// A message that holds stored values.
pub(super) trait Stored: Message + Sized {
    /// Splits the message into parts, with the same fields in the same order as its normal encoding.
    fn cut(self, parts: &mut Parts);
}

impl Stored for pb::RangeResponse {
    fn cut(mut self, parts: &mut Parts) {
        let kvs = mem::take(&mut self.kvs);
        parts.fields(&Self { header: self.header.take(), ..Self::default() });
        parts.kvs(2, kvs);
        parts.fields(&self);
    }
}

impl Stored for pb::PutResponse {
    fn cut(self, parts: &mut Parts) {
        parts.fields(&Self { header: self.header, prev_kv: None });
        parts.kvs(2, self.prev_kv.into_iter().collect());
    }
}

impl Stored for pb::DeleteRangeResponse {
    fn cut(mut self, parts: &mut Parts) {
        let kvs = mem::take(&mut self.prev_kvs);
        parts.fields(&self);
        parts.kvs(3, kvs);
    }
}

impl Stored for pb::TxnResponse {
    fn cut(mut self, parts: &mut Parts) {
        use pb::response_op::Response;
        let responses = mem::take(&mut self.responses);
        parts.fields(&self);
        for op in responses {
            parts.begin(3, op.encoded_len());
            match op.response {
                None => {}
                Some(Response::ResponseRange(range)) => parts.message(1, range),
                Some(Response::ResponsePut(put)) => parts.message(2, put),
                Some(Response::ResponseDeleteRange(delete)) => parts.message(3, delete),
                Some(Response::ResponseTxn(txn)) => parts.message(4, txn),
            }
        }
    }
}

/// A message split into lists of stored values and the encoded bytes around them.
#[derive(Debug, Default)]
pub(super) struct Parts {
    lists: VecDeque<List>,
    behind: Vec<u8>,
}

#[derive(Debug)]
struct List {
    before: Vec<u8>,
    field: u32,
    kvs: vec::IntoIter<KeyValue>,
}

impl Parts {
    /// Appends fields to the current message. In protobuf, concatenated encodings form one message.
    fn fields(&mut self, message: &impl Message) {
        append(message, &mut self.behind);
    }

    fn begin(&mut self, field: u32, length: usize) {
        begin(field, length, &mut self.behind);
    }

    fn message(&mut self, field: u32, message: impl Stored) {
        self.begin(field, message.encoded_len());
        message.cut(self);
    }

    fn kvs(&mut self, field: u32, kvs: Vec<KeyValue>) {
        if !kvs.is_empty() {
            self.lists.push_back(List { before: mem::take(&mut self.behind), field, kvs: kvs.into_iter() });
        }
    }

    fn is_empty(&self) -> bool {
        self.lists.is_empty() && self.behind.is_empty()
    }
}

fn begin(field: u32, length: usize, to: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, to);
    encode_varint(length as u64, to);
}

fn append(message: &impl Message, to: &mut Vec<u8>) {
    let encoded = message.encode(to);
    debug_assert!(encoded.is_ok(), "a vector grows");
}

/// Returns the memory that these entries take until they have been sent.
pub(super) fn weight(kvs: &[KeyValue]) -> usize {
    size_of_val(kvs) + kvs.iter().map(Message::encoded_len).sum::<usize>()
}

/// The body of a successful unary response: the message's bytes, then the trailers.
#[derive(Debug)]
pub(super) struct Pieces {
    /// The part of the next piece that is already encoded.
    begun: Vec<u8>,
    /// A large value to send before `begun`.
    value: Option<Bytes>,
    rest: Parts,
    /// The memory that the response holds until it has been sent.
    bytes: usize,
    admission: Option<Admission>,
    ended: bool,
}

impl Pieces {
    pub(super) fn of(message: impl Stored) -> Result<Self, Status> {
        let length = message.encoded_len();
        let told = u32::try_from(length).map_err(|_| Status::resource_exhausted("an answer of more than 4 GiB"))?;
        let mut begun = Vec::with_capacity(FRAME_HEAD + length.min(PIECE_BYTES));
        begun.put_u8(0);
        begun.put_u32(told);
        let (mut rest, mut bytes) = (Parts::default(), length);
        if length <= PIECE_BYTES {
            append(&message, &mut begun);
        } else {
            message.cut(&mut rest);
            bytes += rest.lists.iter().map(|list| size_of_val(list.kvs.as_slice())).sum::<usize>();
        }
        Ok(Self { begun, value: None, rest, bytes, admission: None, ended: false })
    }

    /// Returns the size to charge to the byte budget.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Builds a response that sends these pieces instead of its message, which tonic would encode into one buffer.
    pub(super) fn answer<T: Default>(mut self, admission: Admission) -> tonic::Response<T> {
        self.admission = Some(admission);
        let mut response = tonic::Response::new(T::default());
        response.extensions_mut().insert(InPlace(Arc::new(self)));
        response
    }

    /// Like `answer`, for a completed write, which is answered even if the byte budget is exhausted.
    pub(super) fn owed<T: Default>(self, mut admission: Admission) -> tonic::Response<T> {
        admission.cover(self.bytes);
        self.answer(admission)
    }

    fn next(&mut self) -> Option<Bytes> {
        if let Some(value) = self.value.take() {
            return Some(value);
        }
        let mut piece = mem::take(&mut self.begun);
        while piece.len() < PIECE_BYTES && self.value.is_none() {
            let Some(list) = self.rest.lists.front_mut() else {
                piece.append(&mut self.rest.behind);
                break;
            };
            piece.append(&mut list.before);
            match list.kvs.next() {
                None => drop(self.rest.lists.pop_front()),
                Some(kv) => {
                    begin(list.field, kv.encoded_len(), &mut piece);
                    self.key_value(kv, &mut piece);
                }
            }
        }
        (!piece.is_empty()).then(|| piece.into())
    }

    fn key_value(&mut self, mut kv: KeyValue, piece: &mut Vec<u8>) {
        if kv.value.len() <= COPIED_BYTES_MAX {
            return append(&kv, piece);
        }
        let (value, lease) = (mem::take(&mut kv.value), mem::take(&mut kv.lease));
        append(&kv, piece);
        begin(VALUE, value.len(), piece);
        self.value = Some(value);
        // Encode the field that follows the value.
        append(&KeyValue { lease, ..KeyValue::default() }, &mut self.begun);
    }

    fn is_last(&self) -> bool {
        self.value.is_none() && self.begun.is_empty() && self.rest.is_empty()
    }
}

impl Body for Pieces {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        if let Some(piece) = self.next() {
            let share = if self.is_last() {
                self.admission.take()
            } else {
                self.admission.as_mut().map(|all| all.split(piece.len()))
            };
            let held = match share {
                Some(share) => share.hold(piece),
                None => piece,
            };
            return Poll::Ready(Some(Ok(Frame::data(held))));
        }
        if mem::replace(&mut self.ended, true) {
            return Poll::Ready(None);
        }
        Poll::Ready(Some(trailers(&Status::ok(""))))
    }

    fn is_end_stream(&self) -> bool {
        self.ended
    }
}

/// Builds the trailers that end a call.
fn trailers(status: &Status) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::with_capacity(2);
    status.add_header(&mut trailers)?;
    Ok(Frame::trailers(trailers))
}

/// A response extension that carries the pieces through tonic.
#[derive(Debug, Clone)]
struct InPlace(Arc<Pieces>);

/// The body of a response that is not sent as `Pieces`. A large frame counts against the byte budget until it is
/// written. With `IfThereIsRoom`, an exhausted budget ends the call with an error.
struct Counted {
    body: tonic::body::Body,
    service: Service,
    counting: Counting,
    ended: bool,
}

impl Body for Counted {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        if self.ended {
            return Poll::Ready(None);
        }
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        let Some(bytes) = frame.as_ref().and_then(|frame| frame.as_ref().ok()?.data_ref()).map(Bytes::len) else {
            return Poll::Ready(frame);
        };
        if bytes <= UNCOUNTED_BYTES_MAX {
            return Poll::Ready(frame);
        }
        let share = match self.counting {
            Counting::IfThereIsRoom => self.service.admission().admit(bytes),
            Counting::Always => Ok(self.service.admission().charge(bytes)),
        };
        Poll::Ready(match share {
            Ok(share) => frame.map(|frame| frame.map(|frame| frame.map_data(|bytes| share.hold(bytes)))),
            Err(failure) => {
                self.ended = true;
                Some(trailers(&status(&failure)))
            }
        })
    }

    fn is_end_stream(&self) -> bool {
        self.ended || self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// How responses that tonic encodes are charged to the byte budget.
#[derive(Debug, Clone, Copy)]
pub(super) enum Counting {
    /// Charge even if the budget is exhausted, because a running backup matters more than other requests.
    Always,
    /// End the call if the budget is exhausted.
    IfThereIsRoom,
}

impl Counting {
    /// Returns the rule for a method. Watches have none, because their pending responses have their own limits.
    pub(super) fn of(path: &str) -> Option<Self> {
        match path {
            WATCH => None,
            SNAPSHOT => Some(Self::Always),
            _ => Some(Self::IfThereIsRoom),
        }
    }
}

/// Gives a tonic response its final body: the attached `Pieces`, or else its own body, charged as `counting` says.
pub(super) fn outgoing(
    answer: Response<tonic::body::Body>,
    counting: Option<Counting>,
    service: &Service,
) -> Response<Outgoing> {
    let (mut parts, body) = answer.into_parts();
    let in_place = parts.extensions.remove::<InPlace>().and_then(|InPlace(pieces)| Arc::into_inner(pieces));
    let body = match (in_place, counting) {
        (Some(pieces), _) => Outgoing::new(pieces),
        (None, None) => Outgoing::new(body),
        (None, Some(counting)) => Outgoing::new(Counted { body, service: service.clone(), counting, ended: false }),
    };
    Response::from_parts(parts, body)
}

#[cfg(test)]
mod tests {
    use super::*;
    use pb::response_op::Response as Op;
    use proptest::prelude::*;

    fn header() -> Option<pb::ResponseHeader> {
        Some(pb::ResponseHeader { cluster_id: 1, member_id: 2, revision: 3, raft_term: 4 })
    }

    fn kvs(sizes: &[usize]) -> Vec<KeyValue> {
        let kv = |(at, size): (usize, &usize)| KeyValue {
            key: format!("key/{at}").into(),
            create_revision: 2,
            mod_revision: 3,
            version: 1,
            value: vec![b'v'; *size].into(),
            lease: i64::from(at % 2 == 0) * 7,
        };
        sizes.iter().enumerate().map(kv).collect()
    }

    fn range(sizes: &[usize]) -> pb::RangeResponse {
        pb::RangeResponse { header: header(), kvs: kvs(sizes), more: true, count: 1000 }
    }

    fn pieces(message: impl Stored) -> Vec<Bytes> {
        let mut pieces = Pieces::of(message).unwrap();
        let mut all = Vec::new();
        while let Some(piece) = pieces.next() {
            all.push(piece);
        }
        assert!(pieces.is_last());
        all
    }

    /// Checks that the pieces add up to the normal encoding of the message.
    fn check(message: impl Stored + Clone) {
        let whole = message.encode_to_vec();
        let all = pieces(message).concat();
        assert_eq!(all[..FRAME_HEAD], [&[0][..], &u32::try_from(whole.len()).unwrap().to_be_bytes()].concat());
        assert!(all[FRAME_HEAD..] == whole, "other bytes");
    }

    #[test]
    fn every_answer_with_stored_values_is_the_same_in_pieces() {
        let sizes = [10, 5_000, 0, 70_000, 4_096, 4_097];
        let put = pb::PutResponse { header: header(), prev_kv: kvs(&[80_000]).pop() };
        let delete = pb::DeleteRangeResponse { header: header(), deleted: 6, prev_kvs: kvs(&sizes) };
        let op = |response| pb::ResponseOp { response: Some(response) };
        let inner = pb::TxnResponse {
            header: Some(pb::ResponseHeader::default()),
            succeeded: false,
            responses: vec![op(Op::ResponseRange(range(&sizes))), pb::ResponseOp { response: None }],
        };
        let responses = vec![
            op(Op::ResponsePut(put.clone())),
            op(Op::ResponseTxn(inner)),
            op(Op::ResponseDeleteRange(delete.clone())),
            op(Op::ResponseRange(range(&[]))),
        ];
        check(range(&sizes));
        check(put);
        check(delete);
        check(pb::TxnResponse { header: header(), succeeded: true, responses });
    }

    #[test]
    fn large_values_are_not_copied_and_small_ones_travel_together() {
        let message = range(&[100_000]);
        let value = message.kvs[0].value.clone();
        assert!(pieces(message).iter().any(|piece| piece.as_ptr() == value.as_ptr()));
        let many = pieces(range(&[100; 5_000]));
        assert!(many.len() < 12 && many.iter().all(|piece| piece.len() < 2 * PIECE_BYTES), "{}", many.len());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn ranges_of_any_sizes_are_the_same_in_pieces(
            sizes in prop::collection::vec(prop_oneof![0..100_usize, 4_000..4_200_usize, 60_000..70_000_usize], 0..40)
        ) {
            check(range(&sizes));
        }
    }
}
