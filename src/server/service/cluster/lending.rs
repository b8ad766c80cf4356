//! Decides how far the clients' budgets may grow beyond their shares, from the memory that is in use. The code is pure.
//!
//! Invariants: nothing is lent while the member uses `LENDING_PERCENT` of its limit or more; a budget's limit shrinks only
//! as its loan is repaid, so the reserves above it stay free for more urgent requests.

use tenure_telemetry::memory::MemoryUse;

/// Memory is lent up to this percentage of the limit. The rest is kept for writes and the guaranteed shares.
const LENDING_PERCENT: u64 = 70;

/// A budget's guaranteed share, current limit and use, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Account {
    pub(crate) share: u64,
    /// The share with its current loan.
    pub(crate) limit: u64,
    pub(crate) used: u64,
}

/// Returns what each budget may borrow until the next measurement. `promised_bytes` are reserved, but may not be
/// allocated yet.
pub(super) fn find_spare_bytes(memory: MemoryUse, promised_bytes: u64) -> u64 {
    // Two budgets may take it at the same time.
    (memory.limit_bytes / 100 * LENDING_PERCENT).saturating_sub(memory.used_bytes + promised_bytes) / 2
}

impl Account {
    pub(crate) fn find_next_limit(self, spare_bytes: u64, ceiling: u64) -> u64 {
        (self.used.min(self.limit) + spare_bytes).min(ceiling).max(self.share)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_grows_only_while_memory_is_spare_and_shrinks_as_it_is_repaid() {
        let find_limit = |used_by_member, limit, used| {
            let spare = find_spare_bytes(MemoryUse { used_bytes: used_by_member, limit_bytes: 1000 }, 0);
            Account { share: 125, limit, used }.find_next_limit(spare, 500)
        };
        assert_eq!(find_limit(200, 125, 0), 250);
        assert_eq!(find_limit(450, 250, 250), 375);
        assert_eq!(find_limit(200, 400, 400), 500, "the ceiling holds");
        assert_eq!(find_limit(800, 375, 400), 375, "the use of a reserve raises nothing");
        assert_eq!(find_limit(800, 375, 300), 300);
        assert_eq!(find_limit(990, 300, 0), 125, "the share is guaranteed");
    }
}
