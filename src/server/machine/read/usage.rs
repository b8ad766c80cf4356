//! Compares what a store holds with its namespace's limits.

use super::View;

/// How much of one limit is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LimitUsage {
    /// `bytes`, `keys`, `leases`, `watches` or `requests`.
    pub name: &'static str,
    pub used: u64,
    pub limit: u64,
    /// Whether writes that need more are refused.
    pub is_reached: bool,
}

impl LimitUsage {
    pub fn percent(self) -> u64 {
        self.used.saturating_mul(100).checked_div(self.limit).unwrap_or(u64::MAX)
    }
}

impl View {
    /// Returns the usage of each limit that is set.
    pub fn list_limit_usage(&self) -> impl Iterator<Item = LimitUsage> + use<> {
        let (stats, limits) = (self.stats(), self.root.limits);
        // A write that would not even fit an empty store says nothing about this one.
        let was_too_large = self.root.last_quota_rejection.is_some_and(|refused| refused.bytes > stats.quota_bytes);
        let is_reached = stats.used_bytes >= stats.quota_bytes || (stats.is_full && !was_too_large);
        let bytes = LimitUsage { name: "bytes", used: stats.used_bytes, limit: stats.quota_bytes, is_reached };
        let count = |name, used, limit: Option<u64>| {
            Some(LimitUsage { name, used, limit: limit?, is_reached: Some(used) >= limit })
        };
        let all = [Some(bytes), count("keys", stats.keys, limits.keys), count("leases", stats.leases, limits.leases)];
        all.into_iter().flatten()
    }
}
