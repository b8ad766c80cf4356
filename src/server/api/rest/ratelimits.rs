//! Rate limits: `/v1/ratelimits/{key}`. Each request carries the policy. The store keeps only the time at which the
//! limit is fully refilled.

use super::codec::fields::QueryOrBodyParams;
use super::codec::keys::KEY_ENCODING;
use super::codec::query::{AllowedParams, Query};
use super::codec::{idempotency, response};
use super::kv::unexpected_reply_error;
use crate::call::{ALWAYS, Call, NAMESPACE, Outcome, WRITE};
use crate::errors::problem::Problem;
use crate::errors::status::Code;
use crate::json::Writer;
use crate::receive;
use hyper::StatusCode;
use std::time::Duration;
use tenure_messages::coordination::RateDecision;
use tenure_model::Rate;
use tenure_model::limits::LEASE_TTL_MAX_MS;
use tenure_model::log::{OpReply, Reply, TxnReply};
use tenure_service::RateState;

const POLICY: &[&str] = &["limit", "per", "burst"];
const GET: AllowedParams = AllowedParams { allowed: &[POLICY, KEY_ENCODING, NAMESPACE, ALWAYS] };
const TAKE: AllowedParams =
    AllowedParams { allowed: &[POLICY, &["cost", "strict"], KEY_ENCODING, WRITE, NAMESPACE, ALWAYS] };
const RESET: AllowedParams = AllowedParams { allowed: &[KEY_ENCODING, WRITE, NAMESPACE, ALWAYS] };

/// The shortest interval between two permits for which the store's arithmetic is accurate to 0.1%.
const INTERVAL_NS_MIN: u128 = 1_000;

struct Policy {
    limit: u64,
    rate: Rate,
}

fn build_policy(limit: Option<i64>, per: Option<Duration>, burst: Option<i64>) -> Result<Policy, Problem> {
    let positive = |name: &str, value: i64| {
        let number = u64::try_from(value).ok().filter(|number| *number > 0);
        number.ok_or_else(|| Problem::invalid_parameter(name, format!("`{name}` must be at least 1")))
    };
    let missing =
        |name: &str| Problem::invalid_parameter(name, format!("`{name}` is missing: for example limit=100&per=1m"));
    let limit = positive("limit", limit.ok_or_else(|| missing("limit"))?)?;
    let per = per.filter(|per| !per.is_zero()).ok_or_else(|| missing("per"))?;
    if per > Duration::from_millis(LEASE_TTL_MAX_MS) {
        return Err(Problem::invalid_parameter("per", "`per` must be at most 365 days"));
    }
    let burst = burst.map_or(Ok(limit), |burst| positive("burst", burst))?;
    // Round up, so that the rate never exceeds the limit.
    let interval_ns = per.as_nanos().div_ceil(u128::from(limit));
    if interval_ns < INTERVAL_NS_MIN {
        return Err(Problem::invalid_parameter("limit", "`limit` is more than one permit per microsecond"));
    }
    let rate = Rate { interval_ns: u64::try_from(interval_ns).unwrap_or(u64::MAX), burst };
    match rate.refill_ns().filter(|ns| ns / 1_000_000 <= LEASE_TTL_MAX_MS) {
        Some(_) => Ok(Policy { limit, rate }),
        None => Err(Problem::invalid_parameter("burst", "`burst` takes more than 365 days to refill")),
    }
}

fn state_to_json(limit: u64, &RateState { allowed, remaining, retry_after_ms, reset_ms }: &RateState) -> Writer {
    Writer::from_message(&RateDecision { allowed, limit, remaining, retry_after_ms, reset_ms })
}

pub(crate) async fn get(call: &mut Call) -> Outcome {
    let query: Query = call.parse_query(&GET)?;
    let key = call.decode_key(&query)?;
    call.require_acceptable_type(&["application/json"])?;
    let Policy { limit, rate } =
        build_policy(query.get_int("limit")?, query.get_duration("per")?, query.get_int("burst")?)?;
    let context = call.build_context(&query)?;
    let answer = call.service.rate_limit().take(&context, &key, rate, 0, None).await?;
    call.json_response(StatusCode::OK, Some(answer.header), state_to_json(limit, &answer.body))
}

pub(crate) async fn take_permits(call: &mut Call) -> Outcome {
    let query = call.parse_query(&TAKE)?;
    let key = call.decode_key(&query)?;
    let context = call.build_context(&query)?;
    let body = receive::read_json_body(call).await?;
    let mut scalars = QueryOrBodyParams::new(&query, &body)?;
    let policy = build_policy(scalars.take_int("limit")?, scalars.take_duration("per")?, scalars.take_int("burst")?);
    let cost = scalars.take_int_or("cost", 1)?;
    let strict = scalars.take_flag("strict")?;
    scalars.reject_unknown_fields()?;
    let Policy { limit, rate } = policy?;
    let cost = u64::try_from(cost).ok().filter(|cost| *cost > 0);
    let cost = cost.ok_or_else(|| Problem::invalid_parameter("cost", "`cost` must be at least 1"))?;
    if cost > rate.burst {
        let detail = format!("`cost` is {cost}, but at most {} permits can be acquired at once", rate.burst);
        return Err(Problem::new(Code::CostOverBurst, detail).with_string_field("parameter", "cost"));
    }
    let idempotency = idempotency::from_request(call, &query, &body, &context.caller)?;
    let answer = call.service.rate_limit().take(&context, &key, rate, cost, idempotency).await?;
    if strict && !answer.body.allowed {
        let refusal = state_to_json(limit, &answer.body).into_fields();
        let wait = humantime::format_duration(match answer.body.retry_after_ms {
            ms @ ..1000 => Duration::from_millis(ms),
            ms => Duration::from_secs(ms.div_ceil(1000)),
        });
        let detail = format!("{} of {cost} permits are left, try again in {wait}", answer.body.remaining);
        let problem = Problem::new(Code::RateLimited, detail).with_fields(&refusal);
        return Err(problem.with_retry_after(answer.body.retry_after_ms.div_ceil(1000)).with_header(answer.header));
    }
    idempotency::respond_to_write(
        call,
        StatusCode::OK,
        answer.header,
        answer.replayed,
        state_to_json(limit, &answer.body),
    )
}

pub(crate) async fn reset(call: &mut Call) -> Outcome {
    let query = call.parse_query(&RESET)?;
    let key = call.decode_key(&query)?;
    let context = call.build_context(&query)?;
    let idempotency = idempotency::from_request(call, &query, b"", &context.caller)?;
    let answer = call.service.rate_limit().refill(&context, &key, idempotency).await?;
    let mut json = Writer::with_capacity(64);
    match answer.body {
        Reply::Txn(TxnReply { revision, results, .. }) => match results.first() {
            Some(OpReply::Delete { deleted, .. }) => response::write_delete_result(&mut json, *deleted, revision, None),
            _ => return Err(unexpected_reply_error("another operation's reply")),
        },
        _ => return Err(unexpected_reply_error("another command's reply")),
    }
    idempotency::respond_to_write(call, StatusCode::OK, answer.header, answer.replayed, json)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn policy_rounds_to_a_stricter_rate_and_rejects_bad_values() {
        let minute = Some(Duration::from_secs(60));
        let hundred = build_policy(Some(100), minute, None).unwrap();
        assert_eq!(hundred.rate, Rate { interval_ns: 600_000_000, burst: 100 });
        assert_eq!(build_policy(Some(7), minute, Some(2)).unwrap().rate, Rate { interval_ns: 8_571_428_572, burst: 2 });
        for (limit, per, burst) in [
            (None, minute, None),
            (Some(1), None, None),
            (Some(0), minute, None),
            (Some(1), Some(Duration::ZERO), None),
            (Some(1), minute, Some(0)),
            (Some(1), Some(Duration::from_secs(366 * 86_400)), None),
            (Some(1), minute, Some(i64::MAX)),
            (Some(i64::MAX), minute, None),
        ] {
            assert!(build_policy(limit, per, burst).is_err(), "{limit:?} {per:?} {burst:?}");
        }
    }
}
