//! Rate limits that all clients share. The cluster counts the permits, so this module must not know a clock.

use crate::internal::http::{Method, Request, format_api_duration};
use crate::{Result, Tenure};
use futures_util::future::BoxFuture;
use std::time::Duration;
use tenure_messages::coordination::RateDecision;

/// The answer to a request for permits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
#[must_use = "a refusal is not an error: check `allowed`"]
pub struct RateLimit {
    /// Whether you got the permits.
    pub allowed: bool,
    /// How many permits are left.
    pub remaining: u64,
    /// The time until there are enough permits. It is zero if you got them.
    pub retry_after: Duration,
}

impl Tenure {
    /// Takes one of `limit` permits, which refill steadily within `per`.
    pub fn rate_limit(&self, name: impl AsRef<[u8]>, limit: u64, per: Duration) -> RateLimitBuilder {
        let request = Request::for_key(Method::Post, "/v1/ratelimits/", name.as_ref());
        let request = request.with("limit", limit.to_string()).with("per", format_api_duration(per));
        RateLimitBuilder { tenure: self.clone(), request }
    }
}

/// A request for permits, from [`Tenure::rate_limit`].
#[derive(Debug)]
#[must_use = "nothing is taken until you await it"]
pub struct RateLimitBuilder {
    tenure: Tenure,
    request: Request,
}

impl RateLimitBuilder {
    /// Takes this many permits instead of one.
    pub fn cost(self, permits: u64) -> Self {
        Self { request: self.request.with("cost", permits.to_string()), ..self }
    }

    /// Sets how many permits can be saved up. The default is the limit.
    pub fn burst(self, permits: u64) -> Self {
        Self { request: self.request.with("burst", permits.to_string()), ..self }
    }
}

impl IntoFuture for RateLimitBuilder {
    type Output = Result<RateLimit>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let RateDecision { allowed, remaining, retry_after_ms, .. } =
                self.tenure.write(self.request).await?.json()?;
            Ok(RateLimit { allowed, remaining, retry_after: Duration::from_millis(retry_after_ms) })
        })
    }
}
