//! Notices that many leases of a namespace expire at once. Holders rarely die together, so that points to the network
//! or the store. The code is pure: the time is passed in.

use std::collections::BTreeMap;
use std::time::Duration;
use tenure_model::NamespaceId;

/// Leases that lose contact together expire over a part of their TTL, depending on when each was last renewed.
pub(super) const WINDOW: Duration = Duration::from_secs(30);
/// "Many" are at least this number, and a tenth of the namespace's leases.
const MANY_MIN: u64 = 10;
const MANY_DIVISOR: u64 = 10;

#[derive(Debug, Default)]
pub(super) struct MassExpiries {
    bursts: BTreeMap<NamespaceId, Burst>,
    /// All leases that have been part of a mass expiry.
    pub(super) total: u64,
}

/// The expiries in one window.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Burst {
    began: Duration,
    pub(super) leases_before: u64,
    pub(super) expired: u64,
}

impl MassExpiries {
    /// Counts `expired` out of `leases`. Returns the burst once it is large, and again whenever it has doubled.
    pub(super) fn record(&mut self, namespace: NamespaceId, expired: u64, leases: u64, now: Duration) -> Option<Burst> {
        self.bursts.retain(|_, burst| now < burst.began + WINDOW);
        let burst = self.bursts.entry(namespace).or_insert(Burst { began: now, leases_before: leases, expired: 0 });
        let (before, many) = (burst.expired, MANY_MIN.max(burst.leases_before / MANY_DIVISOR));
        burst.expired += expired;
        let count_doublings = |count: u64| (count / many).checked_ilog2();
        count_doublings(burst.expired)?;
        self.total += if before < many { burst.expired } else { expired };
        (count_doublings(burst.expired) > count_doublings(before)).then_some(*burst)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_large_share_within_the_window_counts() {
        let mut expiries = MassExpiries::default();
        let mut record =
            |expired, second| Some(expiries.record(1, expired, 1_000, Duration::from_secs(second))?.expired);
        assert_eq!([record(99, 0), record(99, 31)], [None, None]);
        assert_eq!([record(1, 32), record(50, 33), record(50, 34)], [Some(100), None, Some(200)]);
        assert_eq!(expiries.record(2, 9, 9, Duration::from_secs(35)), None);
        assert_eq!(expiries.total, 200);
    }
}
