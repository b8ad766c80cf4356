//! Time to live: `/v1/ttl/{key}`, and the `ttl`, `lease` and `keep_ttl` of writes.

use super::codec::fields::Fields;
use super::codec::keys::KEY_ENCODING;
use super::codec::query::{AllowedParams, Query};
use super::codec::{idempotency, response};
use crate::State;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, READ, WRITE, parse_read_options};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::receive;
use crate::rest::codec::fields::QueryOrBodyParams;
use hyper::StatusCode;
use std::time::Duration;
use tenure_env::format_timestamp;
use tenure_model::limits::{LEASE_TTL_MAX_MS, LEASE_TTL_MIN_MS};
use tenure_model::{LeaseChoice, LeaseId, to_millis};
use tenure_service::{Answer, KeyTtl};

const GET_PARAMS: AllowedParams = AllowedParams { allowed: &[READ, KEY_ENCODING, NAMESPACE, ALWAYS] };
const PUT_PARAMS: AllowedParams = AllowedParams { allowed: &[&["ttl"], KEY_ENCODING, WRITE, NAMESPACE, ALWAYS] };
const DELETE_PARAMS: AllowedParams = AllowedParams { allowed: &[KEY_ENCODING, WRITE, NAMESPACE, ALWAYS] };

/// The parameters with which a write chooses its key's lease.
pub(crate) const LEASE_PARAMS: &[&str] = &["ttl", "lease", "keep_ttl"];

/// Generates ids for the implicit leases of writes with a TTL.
pub(crate) type LeaseIdGenerator<'a> = &'a dyn Fn() -> LeaseId;

/// TTLs are rounded up to a multiple of this.
const GRANULARITY_MS: u64 = 100;

pub(crate) fn validate_and_round_ttl(name: &str, ttl: Duration) -> Result<u64, Problem> {
    let ms = to_millis(ttl);
    if !(LEASE_TTL_MIN_MS..=LEASE_TTL_MAX_MS).contains(&ms) {
        return Err(Problem::new(Code::BadTtl, format!("`{name}` is {ms} ms")).with_string_field("parameter", name));
    }
    Ok(ms.div_ceil(GRANULARITY_MS) * GRANULARITY_MS)
}

/// Parses a lease id in hexadecimal, as responses show it.
pub(crate) fn parse_lease_id(name: &str, text: &str) -> Result<LeaseId, Problem> {
    let id = LeaseId::from_str_radix(text, 16).ok().filter(|id| *id > 0 && !text.starts_with('+'));
    let wrong = || {
        Problem::invalid_parameter(name, format!("`{name}` must be a lease ID: 1 to 16 hexadecimal digits, not all 0"))
    };
    id.filter(|_| text.len() <= 16).ok_or_else(wrong)
}

/// The lease parameters of a write. `into_lease_choice` falls back to `unsaid` if none is given.
struct LeaseParams {
    ttl: Option<u64>,
    lease: Option<LeaseId>,
    keep: Option<bool>,
}

impl LeaseParams {
    fn into_lease_choice(self, new_id: LeaseIdGenerator<'_>, unsaid: LeaseChoice) -> Result<LeaseChoice, Problem> {
        match (self.ttl, self.lease, self.keep.unwrap_or(false)) {
            (Some(ttl_ms), None, false) => Ok(LeaseChoice::Implicit { id: new_id(), ttl_ms }),
            (None, Some(lease), false) => Ok(LeaseChoice::Attach(lease)),
            (None, None, true) => Ok(LeaseChoice::Keep),
            (None, None, false) if self.keep.is_some() => Ok(LeaseChoice::Detach),
            (None, None, false) => Ok(unsaid),
            _ => Err(Problem::invalid_parameter("ttl", "give only one of `ttl`, `lease` and `keep_ttl`")),
        }
    }
}

pub(crate) fn lease_choice_from_query(call: &Call, query: &Query, unsaid: LeaseChoice) -> Result<LeaseChoice, Problem> {
    let said = LeaseParams {
        ttl: query.get_duration("ttl")?.map(|ttl| validate_and_round_ttl("ttl", ttl)).transpose()?,
        lease: query.get_string("lease")?.map(|text| parse_lease_id("lease", text)).transpose()?,
        keep: query.get_optional_flag("keep_ttl")?,
    };
    said.into_lease_choice(&|| call.service.lease().new_id(), unsaid)
}

pub(crate) fn lease_choice_from_fields(
    new_id: LeaseIdGenerator<'_>,
    fields: &mut Fields<'_>,
    unsaid: LeaseChoice,
) -> Result<LeaseChoice, Problem> {
    let said = LeaseParams {
        ttl: fields.take_duration("ttl")?.map(|ttl| validate_and_round_ttl("ttl", ttl)).transpose()?,
        lease: fields.take_string("lease")?.map(|text| parse_lease_id("lease", &text)).transpose()?,
        keep: fields.take_bool("keep_ttl")?,
    };
    said.into_lease_choice(new_id, unsaid)
}

/// Returns the time `left_ms` from now on this member's wall clock. It is only for display, and nothing depends on it.
pub(crate) fn format_expiry_time(state: &State, left_ms: u64) -> String {
    format_timestamp(state.clock.wall_ms().saturating_add(left_ms))
}

/// Returns when a key that was just written will expire, if this member knows.
pub(crate) fn format_lease_expiry(call: &Call, lease: LeaseId) -> Option<String> {
    call.service.lease().remaining_ms(lease).map(|left_ms| format_expiry_time(&call.state, left_ms))
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query = call.parse_query(&GET_PARAMS)?;
    let key = call.decode_key(&query)?;
    call.require_acceptable_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let answer = call.service.lease().get_key_ttl(&context, parse_read_options(&query)?, key.clone()).await?;
    respond_with_ttl(call, &key, answer)
}

pub(crate) async fn put(call: &mut Call) -> Outcome {
    let query = call.parse_query(&PUT_PARAMS)?;
    let key = call.decode_key(&query)?;
    call.require_content_type(&["application/json"])?;
    let context = call.build_context(&query)?;
    let body = receive::read_whole_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let ttl = scalars.take_duration("ttl")?;
    scalars.reject_unknown_fields()?;
    let ttl =
        ttl.ok_or_else(|| Problem::invalid_parameter("ttl", "`ttl` is missing").with_hint("for example ?ttl=30s"))?;
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    let ttl_ms = validate_and_round_ttl("ttl", ttl)?;
    let answer = call.service.lease().set_key_ttl(&context, key.clone(), ttl_ms, idempotency).await?;
    respond_with_ttl(call, &key, answer)
}

pub(crate) async fn delete(call: &mut Call) -> Outcome {
    let query = call.parse_query(&DELETE_PARAMS)?;
    let key = call.decode_key(&query)?;
    let context = call.build_context(&query)?;
    let idempotency = idempotency::from_request(call, &query, b"", &context.caller)?;
    let answer = call.service.lease().clear_key_ttl(&context, key.clone(), idempotency).await?;
    respond_with_ttl(call, &key, answer)
}

fn respond_with_ttl(call: &mut Call, key: &[u8], answer: Answer<KeyTtl>) -> Outcome {
    let KeyTtl { lease, ttl_ms, remaining_ms } = answer.body;
    let mut json = Writer::with_capacity(160 + key.len());
    json.begin_object();
    json.write_store_key(key);
    if lease == 0 {
        json.write_raw_json("ttl_ms", b"null");
    } else {
        json.write_u64("ttl_ms", ttl_ms);
        json.write_u64("remaining_ms", remaining_ms);
        json.write_string("expires_at", &format_expiry_time(&call.state, remaining_ms));
        response::write_lease_id(&mut json, lease);
    }
    json.end_object();
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rest::codec::query::parse_duration;

    #[test]
    fn ttls_are_bounded_and_rounded_up_to_the_granularity() {
        let ms =
            |text: &str| validate_and_round_ttl("ttl", parse_duration(text).unwrap()).map_err(|problem| problem.code());
        assert_eq!(ms("1s"), Ok(1000));
        assert_eq!(ms("1001ms"), Ok(1100));
        assert_eq!(ms("365d"), Ok(365 * 86_400_000));
        assert_eq!(ms("999ms"), Err(Code::BadTtl));
        assert_eq!(ms("8760h1ms"), Err(Code::BadTtl));
    }

    #[test]
    fn lease_ids_are_hexadecimal_and_positive() {
        for (text, id) in [("1", 1), ("0000000000003f9a", 0x3f9a), ("7fffffffffffffff", i64::MAX), ("FF", 255)] {
            assert_eq!(parse_lease_id("lease", text).map_err(|problem| problem.code()), Ok(id));
        }
        for text in ["", "0", "-1", "+1", "8000000000000000", "00000000000000001", "xyz", "0x1"] {
            assert!(parse_lease_id("lease", text).is_err(), "{text:?}");
        }
    }
}
