//! How far the members are behind with passing renewals on. The code is pure: the time is passed in.
//!
//! Invariant: a lag is a distance. However long it lasts and however often it is reported, leases end later by the
//! largest current report, and by no more than `LAG_MAX`. This module must not know why a member is behind.

use std::collections::BTreeMap;
use std::time::Duration;
use tenure_model::NamespaceId;

pub(crate) const LAG_MAX: Duration = Duration::from_secs(300);
/// A report counts for as long as its lag, within these bounds. That bridges the gap to the next report of a slow member,
/// and lets refused holders retry.
const REPORT_SPAN_MIN: Duration = Duration::from_secs(2);
const REPORT_SPAN_MAX: Duration = Duration::from_secs(10);

/// The reports by namespace. `None` stands for all namespaces.
#[derive(Debug, Default)]
pub(super) struct Lags(BTreeMap<Option<NamespaceId>, Vec<Report>>);

#[derive(Debug)]
struct Report {
    lag: Duration,
    until: Duration,
}

impl Lags {
    pub(super) fn record(&mut self, lags: &[(Option<NamespaceId>, Duration)], now: Duration) {
        self.0.retain(|_, reports| {
            reports.retain(|report| report.until > now);
            !reports.is_empty()
        });
        for &(namespace, lag) in lags {
            let until = now + lag.clamp(REPORT_SPAN_MIN, REPORT_SPAN_MAX);
            self.0.entry(namespace).or_default().push(Report { lag: lag.min(LAG_MAX), until });
        }
    }

    /// Returns the moment until which all renewals in this namespace have been heard.
    pub(super) fn find_heard_until(&self, namespace: NamespaceId, now: Duration) -> Duration {
        let reports = [None, Some(namespace)].into_iter().filter_map(|scope| self.0.get(&scope)).flatten();
        now.saturating_sub(
            reports.filter(|report| report.until > now).map(|report| report.lag).max().unwrap_or_default(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find_lag_s(lags: &Lags, namespace: NamespaceId, second: u64) -> u64 {
        second - lags.find_heard_until(namespace, Duration::from_secs(second)).as_secs()
    }

    #[test]
    fn lasting_lag_does_not_add_up_and_concerns_only_its_namespace() {
        let mut lags = Lags::default();
        (0..=1_000).for_each(|second| lags.record(&[(Some(1), Duration::from_secs(3))], Duration::from_secs(second)));
        assert_eq!([1, 2].map(|namespace| find_lag_s(&lags, namespace, 1_001)), [3, 0]);
        assert_eq!(find_lag_s(&lags, 1, 1_003), 0);
        assert_eq!(lags.0[&Some(1)].len(), 3);
    }

    #[test]
    fn largest_report_counts_up_to_the_cap_and_a_smaller_one_outlasts_it() {
        let mut lags = Lags::default();
        lags.record(&[(None, Duration::MAX)], Duration::from_secs(1_000));
        lags.record(&[(None, Duration::from_secs(4))], Duration::from_secs(1_008));
        assert_eq!([1_009, 1_010, 1_012].map(|second| find_lag_s(&lags, 7, second)), [LAG_MAX.as_secs(), 4, 0]);
    }
}
