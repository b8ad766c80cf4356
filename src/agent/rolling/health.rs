//! Follows a program through its starts, checks and exits, and says how long to pause between restarts.
//!
//! This module must not know which version the program has, the other instances, a process or a clock.

use std::time::Duration;
use tenure_dial::internal::Backoff;

const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// The time to become healthy doubles with every second failure, up to this multiple, in case the program is merely slow.
const PATIENCE_FACTOR_MAX: u32 = 16;
/// A program stops serving after this many failed checks in a row.
const FAILED_CHECKS_MAX: u32 = 3;

#[derive(Debug, Clone, Default, PartialEq)]
pub(super) enum Condition {
    #[default]
    NotStarted,
    /// Its check has not run yet.
    Started,
    NotPassing(String),
    PassingSince(Duration),
    Serving {
        failed_checks: u32,
    },
    /// It runs, but has not passed its check in time.
    Overdue,
    Exited,
}

#[derive(Debug, Default)]
pub(super) struct Health {
    pub(super) condition: Condition,
    /// When the program was last started, exited or stopped serving.
    pub(super) since: Duration,
    /// Whether the program has settled since it was last started, and whether it ever has.
    pub(super) has_settled: bool,
    pub(super) has_served: bool,
    /// The starts that have failed, and those that a newer version has cut short, since the program last served.
    pub(super) failures: u32,
    interruptions: u32,
}

impl Health {
    pub(super) fn serving() -> Self {
        Self {
            condition: Condition::Serving { failed_checks: 0 },
            has_settled: true,
            has_served: true,
            ..Self::default()
        }
    }

    pub(super) fn is_serving(&self) -> bool {
        matches!(self.condition, Condition::Serving { .. })
    }

    pub(super) fn on_start(&mut self, now: Duration) {
        self.interruptions += u32::from(matches!(self.condition, Condition::NotPassing(_)));
        (self.condition, self.since, self.has_settled) = (Condition::Started, now, false);
    }

    /// Returns whether the program has stopped serving, or has become overdue. Without a `limit`, it never becomes that.
    pub(super) fn on_check(&mut self, result: &Result<(), String>, limit: Option<Duration>, now: Duration) -> bool {
        use Condition::{Exited, NotPassing, NotStarted, Overdue, PassingSince, Serving, Started};
        let factor = 2_u32.saturating_pow(self.failures.div_ceil(2)).min(PATIENCE_FACTOR_MAX);
        let is_overdue = limit.is_some_and(|limit| now.saturating_sub(self.since) >= limit.saturating_mul(factor));
        match (&self.condition, result) {
            (NotStarted | Exited, _) | (PassingSince(_), Ok(())) | (Overdue, Err(_)) => {}
            (Started | NotPassing(_) | Overdue, Ok(())) => self.condition = PassingSince(now),
            (Serving { .. }, Ok(())) => self.condition = Serving { failed_checks: 0 },
            (Serving { failed_checks }, Err(_)) if failed_checks + 1 < FAILED_CHECKS_MAX => {
                self.condition = Serving { failed_checks: failed_checks + 1 };
            }
            (Serving { .. }, Err(why)) => {
                (self.condition, self.since) = (NotPassing(why.clone()), now);
                return true;
            }
            (_, Err(_)) if is_overdue => {
                self.fail(Overdue, now);
                return true;
            }
            (_, Err(why)) => self.condition = NotPassing(why.clone()),
        }
        false
    }

    /// `condition` is `Overdue` or `Exited`.
    pub(super) fn fail(&mut self, condition: Condition, now: Duration) {
        (self.condition, self.since, self.has_settled) = (condition, now, false);
        self.failures = self.failures.saturating_add(1);
    }

    /// An undo or a fix need not wait. But changes that keep coming must not keep a slow program from starting.
    pub(super) fn may_interrupt(&self, now: Duration) -> bool {
        now.saturating_sub(self.since) >= RETRY_DELAY * (2_u32.saturating_pow(self.interruptions) - 1)
    }

    /// The first fallback has no pause.
    pub(super) fn may_restart(&self, now: Duration) -> bool {
        let pause = self.failures.checked_sub(2).map(|n| Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX).pause_after(n / 2));
        now.saturating_sub(self.since) >= pause.unwrap_or_default()
    }
}
