//! Rate limits. Each key has one stored value under the hidden prefix, and the policy comes with the request. Only
//! apply knows the authoritative time, so reading a limit goes through the log just as taking permits does.

use crate::{Answer, Context, RateLimits};
use bytes::Bytes;
use tenure_model::key::RATE_LIMIT_PREFIX;
use tenure_model::log::{Op, OpReply, Reply, TxnReply};
use tenure_model::{Failure, Idempotency, KeyRange, Rate};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RateState {
    pub allowed: bool,
    pub remaining: u64,
    pub retry_after_ms: u64,
    pub reset_ms: u64,
}

/// Returns the key that stores a rate limit's timestamp.
fn storage_key(key: &[u8]) -> Bytes {
    [RATE_LIMIT_PREFIX.as_bytes(), key].concat().into()
}

impl RateLimits<'_> {
    /// Takes `cost` permits if they are available. A cost of 0 only reads the state.
    pub async fn take(
        self,
        context: &Context,
        key: &[u8],
        rate: Rate,
        cost: u64,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<RateState>, Failure> {
        let lease = self.core.parts().entropy.positive_id();
        let op = Op::RateTake { key: storage_key(key), rate, cost, lease };
        let Answer { header, body, replayed } = self.service.kv().run_single_op(context, op, idempotency).await?;
        let unexpected =
            |what: &dyn std::fmt::Debug| Failure::Fault(format!("a rate limit was answered with {what:?}"));
        let Reply::Txn(TxnReply { results, .. }) = &body else { return Err(unexpected(&body)) };
        let Some(&OpReply::RateTake { allowed, remaining, retry_after_ms, reset_ms }) = results.first() else {
            return Err(unexpected(&results.first()));
        };
        Ok(Answer { header, body: RateState { allowed, remaining, retry_after_ms, reset_ms }, replayed })
    }

    /// Refills a rate limit.
    pub async fn refill(
        self,
        context: &Context,
        key: &[u8],
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Reply>, Failure> {
        let range = KeyRange::key(storage_key(key));
        self.service.kv().run_single_op(context, Op::Delete { range, prev_kv: false }, idempotency).await
    }
}
