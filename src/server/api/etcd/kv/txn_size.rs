//! Estimates the memory of a transaction before it is decoded. An operation of two bytes takes hundreds once it is
//! decoded, so the operations are counted first. This module must not know what they mean.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

/// A decoded operation or comparison in a list that has just grown, and its copy in the proposal.
const OP_BYTES: usize = 512;
/// prost refuses messages that are nested deeper.
const DEPTH_MAX: usize = 100;
/// The field numbers of `TxnRequest.compare` and `RequestOp.request_txn`.
const COMPARE: u32 = 1;
const REQUEST_TXN: u32 = 4;

/// Estimates the memory of a decoded `TxnRequest`, without its keys and values.
pub(super) fn estimate_txn_bytes(message: &[u8]) -> usize {
    count_ops(message, 0) * OP_BYTES
}

fn count_ops(txn: &[u8], depth: usize) -> usize {
    let count_nested = |op| {
        let nested = iter_nested_fields(op).filter(|(number, _)| *number == REQUEST_TXN && depth < DEPTH_MAX);
        nested.map(|(_, txn)| 1 + count_ops(txn, depth + 1)).sum()
    };
    iter_nested_fields(txn).map(|(number, op)| 1 + if number == COMPARE { 0 } else { count_nested(op) }).sum()
}

/// Yields the number and the bytes of each field that has a length. Like the decoder, it stops at a malformed field.
fn iter_nested_fields(mut message: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    std::iter::from_fn(move || {
        while !message.is_empty() {
            let (number, wire_type) = decode_key(&mut message).ok()?;
            if wire_type == WireType::LengthDelimited {
                let length = usize::try_from(decode_varint(&mut message).ok()?).ok()?;
                return Some((number, message.split_off(..length)?));
            }
            skip_field(wire_type, number, &mut message, DecodeContext::default()).ok()?;
        }
        None
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::pb::etcdserverpb::{Compare, RequestOp, TxnRequest, request_op};
    use prost::Message;

    #[test]
    fn operations_are_counted_in_nested_transactions_and_after_unknown_fields() {
        let inner = TxnRequest {
            compare: vec![Compare::default(); 2],
            success: vec![RequestOp::default(); 3],
            failure: vec![],
        };
        let nested = RequestOp { request: Some(request_op::Request::RequestTxn(inner)) };
        let txn = TxnRequest { failure: vec![nested], ..TxnRequest::default() }.encode_to_vec();
        assert_eq!(count_ops(&txn, 0), 7);
        assert_eq!(count_ops(&[&[9 << 3, 1], &txn[..]].concat(), 0), 7);
    }
}
