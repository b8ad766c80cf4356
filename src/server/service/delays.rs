//! Measures how far this member is behind with the renewals of leases, and tells all members, so that no leader takes a
//! missing renewal for a dead holder.
//!
//! The lag is the age of the oldest work that the member has not passed on. While its port turns connections away, that is
//! the time since it began to. Invariants: a refusal for a right, or for a limit of a sender or namespace, never counts;
//! a slow request counts only for the namespace that it has been admitted to. This module must not know what a lessor
//! makes of a report.

use super::leases::lessor::LAG_MAX;
use super::questions::Question;
use super::{Delays, Service};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{NamespaceId, codec, to_millis};
use tenure_net::Overload;
use tokio::sync::Notify;

/// A renewal, or the check of its password, that takes longer than this is delayed.
const WAIT_MAX: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);
/// A pause of this length ends a `Stretch`.
const STRETCH_GAP_MAX: Duration = Duration::from_secs(3);
/// The alarm outlasts the last report by this much, so that a scrape of the metrics sees it.
const ALARM_LINGER: Duration = Duration::from_secs(60);
/// Times by namespace. `None` stands for all namespaces.
type ByScope = BTreeMap<Option<NamespaceId>, Duration>;

#[derive(Debug, Default)]
pub(crate) struct DelayState {
    overload: Arc<Overload>,
    /// The longest waits that have not been reported yet.
    waits: Mutex<ByScope>,
    has_waits: Notify,
    reported_at: Mutex<ByScope>,
}

/// Events that follow each other so closely that a holder may never have got through between them.
#[derive(Debug, Default)]
struct Stretch(Option<RangeInclusive<Duration>>);

impl Stretch {
    /// Adds an event, and returns the lag that the stretch amounts to.
    fn extend(&mut self, now: Duration) -> Duration {
        let ongoing = self.0.take().filter(|times| now.saturating_sub(*times.end()) < STRETCH_GAP_MAX);
        let first = ongoing.map_or(now, |times| *times.start());
        self.0 = Some(first..=now);
        now.saturating_sub(first) + WAIT_MAX
    }
}

/// When a renewal or a login began to wait. `record_wait` reports it if it has waited too long.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Wait {
    began: Duration,
    /// `None` if the wait is for an election or a move. Leases get their time back after those anyway.
    term: Option<u64>,
}

/// Runs until stopped.
pub async fn report_delays(service: Service) {
    let (delays, clock) = (service.delays(), &service.core.parts().clock);
    let (mut refusals, mut was_capped) = (Stretch::default(), false);
    loop {
        tokio::select! {
            biased;
            () = delays.state.overload.changed() => {}
            () = delays.state.has_waits.notified() => {}
        }
        let (now, backlog) = (clock.monotonic(), delays.state.overload.take_backlog());
        let mut port_lag = backlog.longest_wait;
        if backlog.has_refused {
            port_lag = port_lag.max(refusals.extend(now));
        }
        let mut lags = Vec::from_iter(std::mem::take(&mut *delays.state.waits.lock()));
        lags.extend((!port_lag.is_zero()).then_some((None, port_lag)));
        let Some(longest) = lags.iter().map(|(_, lag)| *lag).max() else { continue };

        if !delays.has_alarm() {
            tracing::warn!(
                lag_ms = to_millis(longest),
                "this member is behind with renewals, so leases end that much later"
            );
        }
        if !std::mem::replace(&mut was_capped, longest >= LAG_MAX) && was_capped {
            tracing::warn!(
                "this member is more than {} s behind with renewals: live holders can lose their leases",
                LAG_MAX.as_secs()
            );
        }
        delays.raise_alarm(&lags, now);
        delays.apply_report(&lags);
        tokio::join!(delays.tell_others(lags), tokio::time::sleep(REPORT_INTERVAL));
    }
}

impl<'a> Delays<'a> {
    /// Where the client port records that it cannot read or admit renewals, whatever their namespace.
    pub fn overload(self) -> &'a Arc<Overload> {
        &self.state.overload
    }

    /// Whether this member was behind lately, in this handle's namespace. For `default`, in any.
    pub(crate) fn has_alarm(self) -> bool {
        let now = self.core.parts().clock.monotonic();
        let concerns =
            |scope: Option<NamespaceId>| self.core.is_default() || scope.is_none_or(|id| id == self.core.namespace.id);
        self.state.reported_at.lock().iter().any(|(scope, at)| concerns(*scope) && now < *at + ALARM_LINGER)
    }

    fn raise_alarm(self, lags: &[(Option<NamespaceId>, Duration)], now: Duration) {
        let mut reported_at = self.state.reported_at.lock();
        reported_at.retain(|_, at| now < *at + ALARM_LINGER);
        reported_at.extend(lags.iter().map(|(scope, _)| (*scope, now)));
    }

    /// This member may relay for groups whose leaders it does not know, so it tells everybody.
    async fn tell_others(self, lags: Vec<(Option<NamespaceId>, Duration)>) {
        if let Ok(report) = codec::encode(&Question::RenewalLags(lags)) {
            self.core.cluster().questions().ask_others(report.into(), REPORT_TIMEOUT).await;
        }
    }

    /// Records the age of a renewal for as long as this runs beside it.
    pub(crate) async fn record_while_waiting(self) -> Infallible {
        let mut wait = self.begin_wait();
        loop {
            tokio::time::sleep(WAIT_MAX).await;
            if !self.record_wait(wait, self.core.namespace.id) {
                wait = self.begin_wait();
            }
        }
    }

    pub(crate) fn begin_wait(self) -> Wait {
        Wait { began: self.core.parts().clock.monotonic(), term: self.find_serving_term() }
    }

    /// Records the wait in `namespace` if it was long although the cluster had a working leader. Returns whether it was.
    pub(crate) fn record_wait(self, wait: Wait, namespace: NamespaceId) -> bool {
        let waited = self.core.parts().clock.monotonic().saturating_sub(wait.began);
        if waited < WAIT_MAX || wait.term.is_none() || wait.term != self.find_serving_term() {
            return false;
        }
        // A leader that has died counts as the leader for another moment.
        let silence_ms = self.core.parts().consensus.state().millis_since_leader_heard;
        if silence_ms.is_none_or(|silence_ms| silence_ms >= to_millis(waited) / 2) {
            return false;
        }
        let mut waits = self.state.waits.lock();
        let longest = waits.entry(Some(namespace)).or_default();
        *longest = waited.max(*longest);
        self.state.has_waits.notify_one();
        true
    }

    fn find_serving_term(self) -> Option<u64> {
        let (term, leader) = self.core.parts().consensus.leader().term_and_leader();
        (leader.is_some() && self.core.is_open()).then_some(term)
    }

    /// Passes a report to the lessors of all groups on this member. Followers keep it too, in case they are elected.
    pub(crate) fn apply_report(self, lags: &[(Option<NamespaceId>, Duration)]) {
        for replica in std::iter::once(self.service.clone()).chain(self.service.groups().list_running()) {
            replica.core.parts().lessor.record_lags(lags);
        }
    }
}
