//! Counters: `/v1/counters/{key}`. A counter is an ordinary key that holds a decimal int64 as text.

use super::codec::fields::QueryOrBodyParams;
use super::codec::keys::KEY_ENCODING;
use super::codec::query::AllowedParams;
use super::codec::{idempotency, response};
use super::kv::unexpected_reply_error;
use super::ttl::validate_and_round_ttl;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, WRITE, parse_read_options};
use crate::errors::problem::Problem;
use crate::json::Writer;
use crate::receive;
use hyper::StatusCode;
use tenure_model::log::{Op, OpReply, Reply, TxnReply};
use tenure_model::{KeyRange, KeyValue, LeaseChoice, RangeOp, Rejection};

const GET: AllowedParams = AllowedParams { allowed: &[READ, KEY_ENCODING, NAMESPACE, ALWAYS] };
const ADD: AllowedParams = AllowedParams {
    allowed: &[&["add", "initial", "min", "max", "on_limit", "ttl"], KEY_ENCODING, WRITE, NAMESPACE, ALWAYS],
};

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET)?;
    let key = call.decode_key(&query)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let range = RangeOp::at_latest_revision(KeyRange::key(key.clone()));
    let answer = call.service.kv().range(&context, parse_read_options(&query)?, range).await?;
    let kv = answer.body.kvs.first();
    let value = match kv.map(|kv| (kv, parse_counter_value(kv))) {
        None => 0,
        Some((_, Some(value))) => value,
        Some((kv, None)) => {
            return Err(Problem::from(Rejection::NotACounter { key: kv.key.clone() }).with_header(answer.header));
        }
    };
    let mut json = Writer::with_capacity(96 + key.len());
    json.begin_object();
    json.write_store_key(&key);
    json.write_i64("value", value);
    json.write_bool("exists", kv.is_some());
    json.write_i64("revision", kv.map_or(answer.header.revision, |kv| kv.mod_revision));
    json.end_object();
    call.json_response(StatusCode::OK, Some(answer.header), json)
}

/// Parses a counter as the state machine does: a decimal int64 with nothing around it.
fn parse_counter_value(kv: &KeyValue) -> Option<i64> {
    let text = std::str::from_utf8(&kv.value).ok()?;
    text.parse().ok().filter(|_| !text.starts_with('+'))
}

pub(crate) async fn add(call: &mut Call) -> Outcome {
    let query = call.parse_query(&ADD)?;
    let key = call.decode_key(&query)?;
    let context = call.build_context(&query)?;
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let ttl_ms = scalars.take_duration("ttl")?.map(|ttl| validate_and_round_ttl("ttl", ttl)).transpose()?;
    let lease = match ttl_ms {
        None => LeaseChoice::Keep,
        Some(ttl_ms) => LeaseChoice::Implicit { id: call.service.lease().new_id(), ttl_ms },
    };
    let (min, max) = (scalars.take_int("min")?, scalars.take_int("max")?);
    let op = Op::Add {
        key: key.clone(),
        by: scalars.take_int_or("add", 1)?,
        initial: scalars.take_int_or("initial", 0)?,
        min,
        max,
        clamp: scalars.take_choice("on_limit", &[("fail", false), ("clamp", true)])?,
        lease,
    };
    scalars.reject_unknown_fields()?;
    if min.zip(max).is_some_and(|(min, max)| min > max) {
        return Err(Problem::invalid_parameter("min", "`min` is greater than `max`"));
    }
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    let answer = call.service.kv().run_single_op(&context, op, idempotency).await?;
    let mut json = Writer::with_capacity(96 + key.len());
    match answer.body {
        Reply::Txn(TxnReply { revision, results, .. }) => match results.first() {
            Some(&OpReply::Add { value, previous, clamped, .. }) => {
                response::write_counter_result(
                    &mut json,
                    &response::CounterResult { key: &key, value, previous, revision, clamped },
                );
            }
            _ => return Err(unexpected_reply_error("another operation's reply")),
        },
        Reply::Outcome { revision, .. } => response::write_outcome_only_replay(&mut json, Some(&key), revision),
        _ => return Err(unexpected_reply_error("another command's reply")),
    }
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_decimal_int64_is_a_counter() {
        let kv = |value: &'static str| KeyValue {
            key: "a".into(),
            value: value.into(),
            value_size: 0,
            content_type: None,
            create_revision: 1,
            mod_revision: 1,
            version: 1,
            lease: 0,
        };
        assert_eq!(parse_counter_value(&kv("-42")), Some(-42));
        for other in ["", "+1", " 1", "1\n", "1.0", "9223372036854775808", "0x1"] {
            assert_eq!(parse_counter_value(&kv(other)), None, "{other:?}");
        }
    }
}
