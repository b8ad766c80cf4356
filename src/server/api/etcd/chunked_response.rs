//! Encodes responses that contain stored values piece by piece as the client reads them, because they can be very
//! large.
//!
//! Invariants: a large value is sent from the store's own buffer, without a copy. Everything not yet written to the
//! client counts against the member's byte budget.

use super::errors::failure_to_status;
use super::pb::etcdserverpb as pb;
use super::pb::mvccpb::KeyValue;
use super::{ResponseStream, unavailable_status};
use bytes::{BufMut, Bytes};
use futures_util::StreamExt;
use hyper::body::{Body, Frame, SizeHint};
use hyper::header::{HeaderMap, HeaderValue};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use std::collections::VecDeque;
use std::mem;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::vec;
use sync_wrapper::SyncWrapper;
use tenure_model::limits::SMALL_MESSAGE_BYTES_MAX;
use tenure_service::{Admission, Service};
use tonic::Status;

/// The length of a gRPC message's frame header: a flag and the message's length.
pub(super) const FRAME_HEADER_BYTES: usize = 5;
/// The approximate size of a piece. Smaller messages are encoded in one go.
pub(super) const PIECE_BYTES: usize = 64 << 10;
/// Values longer than this are not copied.
const COPIED_BYTES_MAX: usize = 4 << 10;
/// The field number of `value` in `mvccpb.KeyValue`.
const VALUE_FIELD_NUMBER: u32 = 5;

/// A message that holds stored values.
pub(super) trait SplittableMessage: Message + Sized {
    /// Splits the message into parts, with the same fields in the same order as its normal encoding.
    fn split_into_parts(self, parts: &mut MessageParts);
}

impl SplittableMessage for pb::RangeResponse {
    fn split_into_parts(mut self, parts: &mut MessageParts) {
        let kvs = mem::take(&mut self.kvs);
        parts.append_fields(&Self { header: self.header.take(), ..Self::default() });
        parts.append_key_values(2, kvs);
        parts.append_fields(&self);
    }
}

impl SplittableMessage for pb::PutResponse {
    fn split_into_parts(self, parts: &mut MessageParts) {
        parts.append_fields(&Self { header: self.header, prev_kv: None });
        parts.append_key_values(2, self.prev_kv.into_iter().collect());
    }
}

impl SplittableMessage for pb::DeleteRangeResponse {
    fn split_into_parts(mut self, parts: &mut MessageParts) {
        let kvs = mem::take(&mut self.prev_kvs);
        parts.append_fields(&self);
        parts.append_key_values(3, kvs);
    }
}

impl SplittableMessage for pb::TxnResponse {
    fn split_into_parts(mut self, parts: &mut MessageParts) {
        use pb::response_op::Response;
        let responses = mem::take(&mut self.responses);
        parts.append_fields(&self);
        for op in responses {
            parts.begin_nested_field(3, op.encoded_len());
            match op.response {
                None => {}
                Some(Response::ResponseRange(range)) => parts.append_nested_message(1, range),
                Some(Response::ResponsePut(put)) => parts.append_nested_message(2, put),
                Some(Response::ResponseDeleteRange(delete)) => parts.append_nested_message(3, delete),
                Some(Response::ResponseTxn(txn)) => parts.append_nested_message(4, txn),
            }
        }
    }
}

/// A message split into lists of stored values and the encoded bytes around them.
#[derive(Debug, Default)]
pub(super) struct MessageParts {
    lists: VecDeque<KeyValueList>,
    trailing_bytes: Vec<u8>,
}

#[derive(Debug)]
struct KeyValueList {
    leading_bytes: Vec<u8>,
    field: u32,
    kvs: vec::IntoIter<KeyValue>,
}

impl MessageParts {
    /// Appends fields to the current message. In protobuf, concatenated encodings form one message.
    fn append_fields(&mut self, message: &impl Message) {
        append_encoded(message, &mut self.trailing_bytes);
    }

    fn begin_nested_field(&mut self, field: u32, length: usize) {
        encode_field_header(field, length, &mut self.trailing_bytes);
    }

    fn append_nested_message(&mut self, field: u32, message: impl SplittableMessage) {
        self.begin_nested_field(field, message.encoded_len());
        message.split_into_parts(self);
    }

    fn append_key_values(&mut self, field: u32, kvs: Vec<KeyValue>) {
        if !kvs.is_empty() {
            self.lists.push_back(KeyValueList {
                leading_bytes: mem::take(&mut self.trailing_bytes),
                field,
                kvs: kvs.into_iter(),
            });
        }
    }

    fn is_empty(&self) -> bool {
        self.lists.is_empty() && self.trailing_bytes.is_empty()
    }
}

fn encode_field_header(field: u32, length: usize, to: &mut Vec<u8>) {
    encode_key(field, WireType::LengthDelimited, to);
    encode_varint(length as u64, to);
}

fn append_encoded(message: &impl Message, to: &mut Vec<u8>) {
    let encoded = message.encode(to);
    debug_assert!(encoded.is_ok(), "a vector grows");
}

/// Returns the memory that these entries take until they have been sent.
pub(super) fn estimate_memory_bytes(kvs: &[KeyValue]) -> usize {
    size_of_val(kvs) + kvs.iter().map(Message::encoded_len).sum::<usize>()
}

/// The body of a successful unary response: the message's bytes, then the trailers.
#[derive(Debug)]
pub(super) struct ChunkedResponse {
    /// The part of the next piece that is already encoded.
    next_piece_start: Vec<u8>,
    /// A large value to send before `next_piece_start`.
    pending_value: Option<Bytes>,
    remaining: MessageParts,
    later_pages: Option<Box<LaterPages>>,
    /// The memory that the response holds until it has been sent.
    budget_bytes: usize,
    admission: Option<Admission>,
    ended: bool,
}

/// The pages of a streamed range that have not been read yet.
#[derive(Debug)]
struct LaterPages {
    pages: SyncWrapper<ResponseStream<pb::RangeResponse>>,
    /// How many bytes of the announced message they must have.
    bytes: usize,
}

impl ChunkedResponse {
    /// Begins a response with the frame header for a message of `length` bytes.
    fn with_length(length: usize) -> Result<Self, Status> {
        let told = u32::try_from(length).map_err(|_| Status::resource_exhausted("an answer of more than 4 GiB"))?;
        let mut begun = Vec::with_capacity(FRAME_HEADER_BYTES + length.min(PIECE_BYTES));
        begun.put_u8(0);
        begun.put_u32(told);
        Ok(Self {
            next_piece_start: begun,
            pending_value: None,
            remaining: MessageParts::default(),
            later_pages: None,
            budget_bytes: length,
            admission: None,
            ended: false,
        })
    }

    /// Encodes a message without stored values in one piece.
    pub(super) fn from_whole_message(message: &impl Message) -> Result<Self, Status> {
        let mut response = Self::with_length(message.encoded_len())?;
        append_encoded(message, &mut response.next_piece_start);
        Ok(response)
    }

    pub(super) fn from_message(message: impl SplittableMessage) -> Result<Self, Status> {
        let length = message.encoded_len();
        let mut response = Self::with_length(length)?;
        if length <= PIECE_BYTES {
            append_encoded(&message, &mut response.next_piece_start);
        } else {
            message.split_into_parts(&mut response.remaining);
            response.budget_bytes +=
                response.remaining.lists.iter().map(|list| size_of_val(list.kvs.as_slice())).sum::<usize>();
        }
        Ok(response)
    }

    /// Sends `header` and `pages` as one message of `length` bytes. Each page is read when the one before has been sent.
    pub(super) fn from_pages(
        length: usize,
        header: Option<pb::ResponseHeader>,
        pages: ResponseStream<pb::RangeResponse>,
    ) -> Result<Self, Status> {
        let (mut response, start) = (Self::with_length(length)?, pb::RangeResponse { header, ..Default::default() });
        append_encoded(&start, &mut response.next_piece_start);
        response.later_pages =
            Some(Box::new(LaterPages { pages: SyncWrapper::new(pages), bytes: length - start.encoded_len() }));
        Ok(response)
    }

    /// Reads the next page of a streamed range. It fails if the revision was compacted meanwhile, or if the pages no longer
    /// have the announced length, because a key's lease can change without a new revision.
    fn poll_next_page(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        let Some(later) = &mut self.later_pages else { return Poll::Ready(Ok(())) };
        let interrupted = || unavailable_status("the range changed while it was sent, try again");
        let mut page = ready!(later.pages.get_mut().poll_next_unpin(cx)).ok_or_else(interrupted)??;
        // Only the last page has a header, which was sent first. It also has the count, so it is never empty.
        let is_last = page.header.take().is_some();
        later.bytes = later.bytes.checked_sub(page.encoded_len()).ok_or_else(interrupted)?;
        if is_last != (later.bytes == 0) {
            return Poll::Ready(Err(interrupted()));
        }
        if is_last {
            self.later_pages = None;
        }
        page.split_into_parts(&mut self.remaining);
        Poll::Ready(Ok(()))
    }

    /// Returns the size to charge to the byte budget.
    pub(super) fn budget_bytes(&self) -> usize {
        self.budget_bytes
    }

    /// Holds this share of the byte budget until the pieces have been sent.
    pub(super) fn with_admission(self, admission: Admission) -> Self {
        Self { admission: Some(admission), ..self }
    }

    /// Like `with_admission`, for a completed write, which is answered even if the byte budget is exhausted.
    pub(super) fn with_write_admission(self, mut admission: Admission) -> Self {
        admission.grow_to(self.budget_bytes);
        self.with_admission(admission)
    }

    fn next_piece(&mut self) -> Option<Bytes> {
        if let Some(value) = self.pending_value.take() {
            return Some(value);
        }
        let mut piece = mem::take(&mut self.next_piece_start);
        while piece.len() < PIECE_BYTES && self.pending_value.is_none() {
            let Some(list) = self.remaining.lists.front_mut() else {
                piece.append(&mut self.remaining.trailing_bytes);
                break;
            };
            piece.append(&mut list.leading_bytes);
            match list.kvs.next() {
                None => drop(self.remaining.lists.pop_front()),
                Some(kv) => {
                    encode_field_header(list.field, kv.encoded_len(), &mut piece);
                    self.encode_key_value(kv, &mut piece);
                }
            }
        }
        (!piece.is_empty()).then(|| piece.into())
    }

    fn encode_key_value(&mut self, mut kv: KeyValue, piece: &mut Vec<u8>) {
        if kv.value.len() <= COPIED_BYTES_MAX {
            return append_encoded(&kv, piece);
        }
        let (value, lease) = (mem::take(&mut kv.value), mem::take(&mut kv.lease));
        append_encoded(&kv, piece);
        encode_field_header(VALUE_FIELD_NUMBER, value.len(), piece);
        self.pending_value = Some(value);
        // Encode the field that follows the value.
        append_encoded(&KeyValue { lease, ..KeyValue::default() }, &mut self.next_piece_start);
    }

    fn is_drained(&self) -> bool {
        self.pending_value.is_none() && self.next_piece_start.is_empty() && self.remaining.is_empty()
    }
}

impl Body for ChunkedResponse {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Self::Data>, Self::Error>>> {
        let mut piece = self.next_piece();
        if piece.is_none() && self.later_pages.is_some() {
            if let Err(status) = ready!(self.poll_next_page(cx)) {
                (self.later_pages, self.ended) = (None, true);
                return Poll::Ready(Some(build_trailers(&status)));
            }
            piece = self.next_piece();
        }
        if let Some(piece) = piece {
            let share = if self.later_pages.is_some() {
                // The next page needs the same room.
                None
            } else if self.is_drained() {
                self.admission.take()
            } else {
                self.admission.as_mut().map(|all| all.split(piece.len()))
            };
            let held = match share {
                Some(share) => share.attach_to(piece),
                None => piece,
            };
            return Poll::Ready(Some(Ok(Frame::data(held))));
        }
        if mem::replace(&mut self.ended, true) {
            return Poll::Ready(None);
        }
        let mut trailers = HeaderMap::with_capacity(1);
        trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"));
        Poll::Ready(Some(Ok(Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        self.ended
    }
}

/// Builds the trailers that end a call.
pub(super) fn build_trailers(status: &Status) -> Result<Frame<Bytes>, Status> {
    let mut trailers = HeaderMap::with_capacity(2);
    status.add_header(&mut trailers)?;
    Ok(Frame::trailers(trailers))
}

/// A body that has not reserved its memory. A large frame counts against the byte budget until it is written.
pub(super) struct BudgetedBody<B> {
    body: B,
    service: Service,
    policy: BudgetPolicy,
    ended: bool,
}

impl<B> BudgetedBody<B> {
    pub(super) fn new(body: B, service: &Service, policy: BudgetPolicy) -> Self {
        Self { body, service: service.clone(), policy, ended: false }
    }
}

impl<B: Body<Data = Bytes, Error = Status> + Unpin> Body for BudgetedBody<B> {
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
        if bytes <= SMALL_MESSAGE_BYTES_MAX {
            return Poll::Ready(frame);
        }
        let share = match self.policy {
            BudgetPolicy::FailIfExhausted => self.service.admission().admit(bytes),
            BudgetPolicy::ForceCharge => Ok(self.service.admission().charge(bytes)),
        };
        Poll::Ready(match share {
            Ok(share) => frame.map(|frame| frame.map(|frame| frame.map_data(|bytes| share.attach_to(bytes)))),
            Err(failure) => {
                self.ended = true;
                Some(build_trailers(&failure_to_status(&failure)))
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

/// How a `BudgetedBody` is charged to the byte budget.
#[derive(Debug, Clone, Copy)]
pub(super) enum BudgetPolicy {
    /// Charge even if the budget is exhausted, because a running backup matters more than other requests.
    ForceCharge,
    /// End the call if the budget is exhausted.
    FailIfExhausted,
}

#[cfg(test)]
mod tests {
    use super::*;
    use pb::response_op::Response as Op;
    use proptest::prelude::*;

    fn sample_header() -> Option<pb::ResponseHeader> {
        Some(pb::ResponseHeader { cluster_id: 1, member_id: 2, revision: 3, raft_term: 4 })
    }

    fn sample_key_values(sizes: &[usize]) -> Vec<KeyValue> {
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

    fn sample_range_response(sizes: &[usize]) -> pb::RangeResponse {
        pb::RangeResponse { header: sample_header(), kvs: sample_key_values(sizes), more: true, count: 1000 }
    }

    fn collect_pieces(message: impl SplittableMessage) -> Vec<Bytes> {
        let mut pieces = ChunkedResponse::from_message(message).unwrap();
        let mut all = Vec::new();
        while let Some(piece) = pieces.next_piece() {
            all.push(piece);
        }
        assert!(pieces.is_drained());
        all
    }

    /// Checks that the pieces add up to the normal encoding of the message.
    fn assert_pieces_match_encoding(message: impl SplittableMessage + Clone) {
        let whole = message.encode_to_vec();
        let all = collect_pieces(message).concat();
        assert_eq!(all[..FRAME_HEADER_BYTES], [&[0][..], &u32::try_from(whole.len()).unwrap().to_be_bytes()].concat());
        assert!(all[FRAME_HEADER_BYTES..] == whole, "other bytes");
    }

    #[test]
    fn pieces_match_normal_encoding_for_every_response_type() {
        let sizes = [10, 5_000, 0, 70_000, 4_096, 4_097];
        let put = pb::PutResponse { header: sample_header(), prev_kv: sample_key_values(&[80_000]).pop() };
        let delete =
            pb::DeleteRangeResponse { header: sample_header(), deleted: 6, prev_kvs: sample_key_values(&sizes) };
        let op = |response| pb::ResponseOp { response: Some(response) };
        let inner = pb::TxnResponse {
            header: Some(pb::ResponseHeader::default()),
            succeeded: false,
            responses: vec![op(Op::ResponseRange(sample_range_response(&sizes))), pb::ResponseOp { response: None }],
        };
        let responses = vec![
            op(Op::ResponsePut(put.clone())),
            op(Op::ResponseTxn(inner)),
            op(Op::ResponseDeleteRange(delete.clone())),
            op(Op::ResponseRange(sample_range_response(&[]))),
        ];
        assert_pieces_match_encoding(sample_range_response(&sizes));
        assert_pieces_match_encoding(put);
        assert_pieces_match_encoding(delete);
        assert_pieces_match_encoding(pb::TxnResponse { header: sample_header(), succeeded: true, responses });
    }

    #[test]
    fn large_values_are_not_copied_and_small_ones_are_batched() {
        let message = sample_range_response(&[100_000]);
        let value = message.kvs[0].value.clone();
        assert!(collect_pieces(message).iter().any(|piece| piece.as_ptr() == value.as_ptr()));
        let many = collect_pieces(sample_range_response(&[100; 5_000]));
        assert!(many.len() < 12 && many.iter().all(|piece| piece.len() < 2 * PIECE_BYTES), "{}", many.len());
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]
        #[test]
        fn pieces_match_normal_encoding_for_any_value_sizes(
            sizes in prop::collection::vec(prop_oneof![0..100_usize, 4_000..4_200_usize, 60_000..70_000_usize], 0..40)
        ) {
            assert_pieces_match_encoding(sample_range_response(&sizes));
        }
    }
}
