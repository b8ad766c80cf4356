//! Turns reports of delayed renewals into outages of a namespace, up to a cap. The code is pure: the time is passed in.
//!
//! Invariant: however often reports come, the leases of a namespace go on ageing in the long run. The outages never
//! exceed `EXTRA_TIME_MAX` plus half of the time without reports.

use crate::model::NamespaceId;
use crate::raft::Outages;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const EXTRA_TIME_MAX: Duration = Duration::from_secs(300);
/// A report counts for this long, which bridges the gap to the next one from a slow member.
const REPORT_SPAN: Duration = Duration::from_secs(2);
/// The alarm outlasts the last report by this much, so that a scrape of the metrics sees it.
const ALARM_LINGER: Duration = Duration::from_secs(60);

#[derive(Debug, Default)]
pub(super) struct DelayAccounts(BTreeMap<NamespaceId, Account>);

#[derive(Debug, Default)]
struct Account {
    outages: Outages,
    reported_until: Duration,
    /// The part of the extra time that is used up.
    used: Duration,
    has_reached_cap: bool,
}

/// What an operator should hear about a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DelayNews {
    Begun,
    CapReached,
}

impl DelayAccounts {
    pub(super) fn record(&mut self, namespace: NamespaceId, now: Duration) -> Option<DelayNews> {
        let is_new = !self.0.get(&namespace).is_some_and(|account| account.is_recent(now));
        let account = self.0.entry(namespace).or_default();
        account.has_reached_cap &= !is_new;
        account.used = account.used.saturating_sub(now.saturating_sub(account.reported_until) / 2);
        let until = now + REPORT_SPAN;
        let added = until.saturating_sub(std::mem::replace(&mut account.reported_until, until).max(now));
        if account.used + added > EXTRA_TIME_MAX {
            return (!std::mem::replace(&mut account.has_reached_cap, true)).then_some(DelayNews::CapReached);
        }
        account.used += added;
        account.outages.add(until, added);
        is_new.then_some(DelayNews::Begun)
    }

    /// Returns the member's own `outages` together with those of the namespace.
    pub(super) fn add_to(&self, namespace: NamespaceId, mut outages: Outages) -> Outages {
        if let Some(Account { outages: own, .. }) = self.0.get(&namespace) {
            outages.add(own.last_end, own.total);
        }
        outages
    }

    /// Whether this namespace, or else any, was reported lately.
    pub(super) fn has_alarm(&self, namespace: Option<NamespaceId>, now: Duration) -> bool {
        self.0.iter().any(|(id, account)| namespace.is_none_or(|wanted| wanted == *id) && account.is_recent(now))
    }

    pub(super) fn retain(&mut self, exists: impl Fn(NamespaceId) -> bool) {
        self.0.retain(|namespace, _| exists(*namespace));
    }
}

impl Account {
    fn is_recent(&self, now: Duration) -> bool {
        now < self.reported_until + ALARM_LINGER
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn count_extra_time(accounts: &DelayAccounts, namespace: NamespaceId) -> Duration {
        accounts.add_to(namespace, Outages::default()).total
    }

    #[test]
    fn lasting_delay_is_capped_and_announced_once() {
        let mut accounts = DelayAccounts::default();
        let news: Vec<_> = (0..1_000).filter_map(|second| accounts.record(1, Duration::from_secs(second))).collect();
        assert_eq!(news, [DelayNews::Begun, DelayNews::CapReached]);
        assert_eq!([1, 2].map(|id| count_extra_time(&accounts, id)), [EXTRA_TIME_MAX, Duration::ZERO]);
        let has_alarm = |namespace, second| accounts.has_alarm(namespace, Duration::from_secs(second));
        assert!(has_alarm(None, 1_030) && !has_alarm(Some(2), 1_030) && !has_alarm(None, 1_100));
        assert_eq!(accounts.record(1, Duration::from_secs(1_100)), Some(DelayNews::Begun));
        assert_eq!(count_extra_time(&accounts, 1), EXTRA_TIME_MAX + REPORT_SPAN);
    }

    proptest! {
        #[test]
        fn no_rhythm_of_reports_stops_the_time_for_good(gaps_ms in prop::collection::vec(0..8_000_u64, 1..8)) {
            let (mut accounts, mut now) = (DelayAccounts::default(), Duration::ZERO);
            for gap_ms in gaps_ms.iter().cycle().take(5_000) {
                now += Duration::from_millis(*gap_ms);
                accounts.record(1, now);
            }
            prop_assert!(count_extra_time(&accounts, 1) <= EXTRA_TIME_MAX + now / 3);
        }
    }
}
