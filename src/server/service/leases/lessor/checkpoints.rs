//! Decides when the remaining time of which leases is written to the log. The code is pure: the time is passed in.
//!
//! A new leader gives each lease the time that the log records. Without checkpoints, a lease whose holder has died would
//! never end while leaders change more often than its TTL. Long leases are checkpointed in every term. After a short
//! term, so are all leases that nobody has renewed since, and that would outlast another such term.

use super::core::Deadlines;
use super::find_logged_ms;
use std::time::Duration;
use tenure_machine::LeaseInfo;
use tenure_model::to_millis;

/// Leases with a longer TTL are long. After a leader change, a lease may outlive its deadline by up to this much, which
/// covers `SWEEP_INTERVAL_MAX` plus `LONG_LEASE_GAIN_MIN_MS`.
const LONG_TTL_MS: u64 = 60_000;
/// In a term of this length, every lease that is not renewed ends, or is checkpointed as a long one.
const SHORT_TERM_MS_MAX: u64 = LONG_TTL_MS;
const LONG_LEASE_GAIN_MIN_MS: u64 = 30_000;
const SWEEP_INTERVAL_MIN: Duration = Duration::from_millis(100);
const SWEEP_INTERVAL_MAX: Duration = Duration::from_secs(20);
/// Sweeps come at 1/5, 2/5 and 4/5 of the last term's length, so most of an equally short term is counted.
const FIRST_SWEEP_DIVISOR: u32 = 5;
/// Each lease delays the first sweep by this much, so that checkpoints do not crowd out the clients' writes.
const DELAY_PER_LEASE: Duration = Duration::from_micros(50);
/// A member that has just started has seen no term end. It may be restarting again and again, so it assumes a short one.
const UNKNOWN_TERM_LENGTH: Duration = Duration::from_secs(10);

/// The checkpoints of one term.
#[derive(Debug)]
pub(super) struct CheckpointPlan {
    began: Duration,
    /// The length of the last term, while both it and this one are short.
    short_term_ms: Option<u64>,
    pub(super) next_sweep: Duration,
}

impl CheckpointPlan {
    pub(super) fn new(now: Duration, last_term: Option<Duration>, leases: usize) -> Self {
        let last_term = last_term.unwrap_or(UNKNOWN_TERM_LENGTH);
        if to_millis(last_term) >= SHORT_TERM_MS_MAX || leases == 0 {
            return Self { began: now, short_term_ms: None, next_sweep: now + SWEEP_INTERVAL_MAX };
        }
        let delay = (last_term / FIRST_SWEEP_DIVISOR).max(DELAY_PER_LEASE * u32::try_from(leases).unwrap_or(u32::MAX));
        let next_sweep = now + delay.clamp(SWEEP_INTERVAL_MIN, SWEEP_INTERVAL_MAX);
        Self { began: now, short_term_ms: Some(to_millis(last_term)), next_sweep }
    }

    /// Schedules the next sweep for when the term is twice as old.
    pub(super) fn begin_sweep(&mut self, now: Duration) {
        let age = now.saturating_sub(self.began);
        self.next_sweep = now + age.min(SWEEP_INTERVAL_MAX);
        if to_millis(age) >= SHORT_TERM_MS_MAX {
            self.short_term_ms = None;
        }
    }

    /// Returns the remaining time to log for a lease, if it needs a checkpoint.
    pub(super) fn checkpoint_lease(&self, deadlines: &mut Deadlines, lease: &LeaseInfo, now: Duration) -> Option<u64> {
        let logged_ms = find_logged_ms(lease);
        // Half a term is used, because the next ones may be somewhat shorter.
        if self.short_term_ms.is_some_and(|term_ms| logged_ms > term_ms / 2) && deadlines.is_inherited(lease.id) {
            deadlines.checkpoint(lease.id, logged_ms, 0, now)
        } else if lease.ttl_ms > LONG_TTL_MS {
            deadlines.checkpoint(lease.id, logged_ms, LONG_LEASE_GAIN_MIN_MS, now)
        } else {
            None
        }
    }
}
