//! The parameters of a rate limit. Each request carries the policy, and the store only keeps how much has been used.

use serde::{Deserialize, Serialize};

/// One permit every `interval_ns`, and at most `burst` of them at once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rate {
    pub interval_ns: u64,
    pub burst: u64,
}

impl Rate {
    /// Returns the time to refill from empty to full, or `None` on overflow.
    #[must_use]
    pub fn refill_ns(self) -> Option<u64> {
        self.interval_ns.checked_mul(self.burst)
    }
}
