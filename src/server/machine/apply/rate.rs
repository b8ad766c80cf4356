//! Rate limits: GCRA with integer arithmetic, on elapsed time. The stored value is the time at which the bucket will be
//! full again, in nanoseconds. From feature level 4 on it also has the time and rate of the last take. A bucket without
//! a stored value is full.
//!
//! Invariants: any span of time allows at most the burst plus one permit per interval. A refusal or a zero-cost check
//! writes nothing. The decision depends only on elapsed time, never on when the stored value's lease expires. A client that
//! waits as long as a refusal says gets its permit, unless another client takes it.

use super::txn_in_progress::OpenTxn;
use super::write::KeyWrite;
use crate::error::MachineError;
use crate::levels;
use bytes::Bytes;
use tenure_model::log::OpReply;
use tenure_model::{LeaseChoice, LeaseId, Rate, limits};

const NS_PER_MS: u64 = 1_000_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct RateDecision {
    /// When the bucket is full again after this take. It is stored if the take was allowed.
    full_at_ns: u64,
    allowed: bool,
    remaining: u64,
    retry_after_ns: u64,
    reset_ns: u64,
}

/// Decides whether `cost` permits can be taken. `full_at_ns` is the stored time, or any past time if none is stored.
fn try_take_permits(full_at_ns: u64, now_ns: u64, rate: Rate, cost: u64) -> RateDecision {
    let refill_ns = rate.refill_ns().unwrap_or(u64::MAX);
    // A stricter policy must not inherit more debt than it could have allowed itself.
    let debt_ns = full_at_ns.saturating_sub(now_ns).min(refill_ns);
    let free_ns = refill_ns - debt_ns;
    let cost_ns = rate.interval_ns.saturating_mul(cost.max(1));
    let allowed = cost_ns <= free_ns;
    let taken_ns = if allowed && cost > 0 { cost_ns } else { 0 };
    RateDecision {
        full_at_ns: now_ns.saturating_add(debt_ns + taken_ns),
        allowed,
        remaining: (free_ns - taken_ns) / rate.interval_ns.max(1),
        retry_after_ns: cost_ns.saturating_sub(free_ns),
        reset_ns: debt_ns + taken_ns,
    }
}

/// Encodes the stored value in the format of feature level 4 and later.
fn encode_state(full_at_ns: u64, now_ns: u64, rate: Rate) -> String {
    format!("{full_at_ns} {now_ns} {}", rate.interval_ns)
}

/// Returns when the bucket is full again under `rate`, which may differ from the rate that `stored` was written with.
///
/// The permits that were missing after the last take refill at the new rate, but never later than at the old one,
/// because the stored value expires then.
fn compute_bucket_full_time(rate: Rate, stored: &str, now_ns: u64) -> u64 {
    let refill_ns = rate.refill_ns().unwrap_or(u64::MAX);
    let numbers: Option<Vec<u64>> = stored.splitn(3, ' ').map(|number| number.parse().ok()).collect();
    match numbers.unwrap_or_default()[..] {
        [full_at_ns, taken_at_ns, interval_ns @ 1..=u64::MAX] => {
            let debt_ns = u128::from(full_at_ns.saturating_sub(taken_at_ns));
            let debt_ns = (debt_ns * u128::from(rate.interval_ns)).div_ceil(u128::from(interval_ns));
            let debt_ns = u64::try_from(debt_ns).unwrap_or(u64::MAX).min(refill_ns);
            // A value from a backup or an import can lie ahead of this cluster's elapsed time.
            if taken_at_ns > now_ns { 0 } else { full_at_ns.min(taken_at_ns.saturating_add(debt_ns)) }
        }
        // A value from before level 4 cannot be converted. It counts only if this rate could have produced it.
        [full_at_ns] if full_at_ns.saturating_sub(now_ns) <= refill_ns => full_at_ns,
        _ => 0,
    }
}

impl OpenTxn<'_> {
    pub(super) fn take_rate_permits(
        &mut self,
        key: &Bytes,
        rate: Rate,
        cost: u64,
        lease: LeaseId,
    ) -> Result<OpReply, MachineError> {
        let indexed = self.find_index_entry(key);
        let live = indexed.as_ref().filter(|key| key.head.is_live());
        let stored = live.map(|key| self.read_source().read_current_value(key)).transpose()?.unwrap_or_default();
        // Any other value under this key counts as a full bucket.
        let stored = std::str::from_utf8(&stored).unwrap_or_default();
        // A bucket refills during a downtime too, or a client that has waited as it was told would be refused.
        let root = &self.machine.root;
        let now_ns = root.numbers.now_ms.saturating_add(root.clock.downtime_ms()).saturating_mul(NS_PER_MS);
        let stores_rate = self.machine.root.numbers.feature_level >= levels::STORED_RATES;
        let full_at_ns =
            if stores_rate { compute_bucket_full_time(rate, stored, now_ns) } else { stored.parse().unwrap_or(0) };
        let verdict = try_take_permits(full_at_ns, now_ns, rate, cost);
        if verdict.allowed && cost > 0 {
            let ttl_ms = verdict.reset_ns.div_ceil(NS_PER_MS).max(limits::LEASE_TTL_MIN_MS);
            let value = if stores_rate {
                encode_state(verdict.full_at_ns, now_ns, rate)
            } else {
                verdict.full_at_ns.to_string()
            };
            self.write_key(KeyWrite {
                key,
                old: indexed.as_ref(),
                value: value.into(),
                content_type: None,
                lease: LeaseChoice::Implicit { id: lease, ttl_ms },
            })?;
        }
        Ok(OpReply::RateTake {
            allowed: verdict.allowed,
            remaining: verdict.remaining,
            retry_after_ms: verdict.retry_after_ns.div_ceil(NS_PER_MS),
            reset_ms: verdict.reset_ns.div_ceil(NS_PER_MS),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// A reference token bucket. `level_ns` is its content, in nanoseconds of refill.
    struct ReferenceBucket {
        level_ns: u128,
        at_ns: u128,
    }

    impl ReferenceBucket {
        fn try_take(&mut self, now_ns: u64, rate: Rate, cost: u64) -> bool {
            let full = u128::from(rate.interval_ns) * u128::from(rate.burst);
            self.level_ns = (self.level_ns + u128::from(now_ns) - self.at_ns).min(full);
            self.at_ns = u128::from(now_ns);
            let cost_ns = u128::from(cost) * u128::from(rate.interval_ns);
            let allowed = self.level_ns >= cost_ns;
            if allowed {
                self.level_ns -= cost_ns;
            }
            allowed
        }
    }

    proptest! {
        #[test]
        fn rate_limit_agrees_with_a_reference_token_bucket(
            interval_ns in 1_u64..5_000_000_000,
            burst in 1_u64..20,
            steps in prop::collection::vec((0_u64..8_000, 1_u64..20), 1..60),
        ) {
            let rate = Rate { interval_ns, burst };
            let (mut now_ns, mut stored) = (1_700_000_000_000 * NS_PER_MS, 0);
            let mut bucket = ReferenceBucket { level_ns: u128::from(interval_ns) * u128::from(burst), at_ns: u128::from(now_ns) };
            for (pause_ms, cost) in steps {
                let cost = cost.min(burst);
                now_ns += pause_ms * NS_PER_MS;
                let looked = try_take_permits(stored, now_ns, rate, 0);
                prop_assert_eq!(looked.full_at_ns.max(now_ns), stored.max(now_ns));
                let verdict = try_take_permits(stored, now_ns, rate, cost);
                prop_assert_eq!(verdict.allowed, bucket.try_take(now_ns, rate, cost));
                prop_assert_eq!(u128::from(verdict.remaining), bucket.level_ns / u128::from(interval_ns));
                if verdict.allowed {
                    stored = verdict.full_at_ns;
                    prop_assert_eq!(verdict.retry_after_ns, 0);
                } else {
                    // The retry time is exact: the take succeeds then, and not one nanosecond earlier.
                    let then = now_ns + verdict.retry_after_ns;
                    prop_assert!(try_take_permits(stored, then, rate, cost).allowed);
                    prop_assert!(!try_take_permits(stored, then - 1, rate, cost).allowed);
                }
                // A refilled bucket behaves like one without a stored value.
                let later = now_ns + verdict.reset_ns;
                prop_assert_eq!(try_take_permits(stored, later, rate, cost), try_take_permits(0, later, rate, cost));
            }
        }
    }

    #[test]
    fn a_stricter_policy_does_not_inherit_an_impossible_debt() {
        let hourly = Rate { interval_ns: 3_600_000_000_000, burst: 10 };
        let stored = try_take_permits(0, 0, hourly, 10).full_at_ns;
        let strict = Rate { interval_ns: 1_000_000_000, burst: 1 };
        let verdict = try_take_permits(stored, 0, strict, 1);
        assert_eq!((verdict.allowed, verdict.retry_after_ns), (false, 1_000_000_000));
    }
}
