//! Notices that this member keeps the holders of leases waiting, and tells all members, so that no leader takes the
//! missing renewals for dead holders.
//!
//! Invariant: what one caller can bring about, such as a slow or refused request, counts only for a namespace that it
//! has been admitted to. Only the member's own queues and budgets count for all. This module must not know what a
//! lessor makes of a report.

use super::questions::Question;
use super::{Delays, Service};
use crate::model::{NamespaceId, codec, to_millis};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// A renewal, or the check of its password, that takes longer than this is delayed.
const WAIT_MAX: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_millis(250);
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// The delays that have not been reported yet.
#[derive(Debug, Default)]
pub(in crate::service) struct DelayState {
    in_member: Arc<Notify>,
    in_namespace: Notify,
    namespaces: Mutex<BTreeSet<NamespaceId>>,
}

/// When a renewal or a login began to wait. `end_wait` reports it if it has waited too long.
#[derive(Debug, Clone, Copy)]
pub(in crate::service) struct Wait {
    began: Duration,
    /// `None` if the wait is for an election or a move. Leases get their time back after those anyway.
    term: Option<u64>,
}

/// Runs until stopped.
pub async fn report_delays(service: Service) {
    let state = service.delays().state;
    loop {
        let is_in_member = tokio::select! {
            biased;
            () = state.in_member.notified() => true,
            () = state.in_namespace.notified() => false,
        };
        let namespaces = Vec::from_iter(std::mem::take(&mut *state.namespaces.lock()));
        if namespaces.is_empty() && !is_in_member {
            continue;
        }
        let namespaces = (!is_in_member).then_some(namespaces);
        service.delays().apply_report(namespaces.as_deref());
        // This member may relay for groups whose leaders it does not know, so it tells everybody.
        if let Ok(report) = codec::encode(&Question::RenewalsDelayed { namespaces }) {
            let told = service.core.cluster().questions().ask_others(report.into(), REPORT_TIMEOUT);
            tokio::join!(told, tokio::time::sleep(REPORT_INTERVAL));
        }
    }
}

impl<'a> Delays<'a> {
    /// Notify this when the member cannot read or admit renewals, whatever their namespace.
    pub(crate) fn overload_signal(self) -> &'a Arc<Notify> {
        &self.state.in_member
    }

    /// Records a delayed renewal in this handle's namespace.
    pub(in crate::service) fn record_in_namespace(self) {
        self.record(self.core.namespace.id);
    }

    fn record(self, namespace: NamespaceId) {
        self.state.namespaces.lock().insert(namespace);
        self.state.in_namespace.notify_one();
    }

    /// Records a delay for each second that this runs. Run it beside a renewal.
    pub(in crate::service) async fn record_while_waiting(self) -> Infallible {
        loop {
            let wait = self.begin_wait();
            tokio::time::sleep(WAIT_MAX).await;
            self.end_wait(wait, self.core.namespace.id);
        }
    }

    pub(in crate::service) fn begin_wait(self) -> Wait {
        Wait { began: self.core.parts().clock.monotonic(), term: self.find_serving_term() }
    }

    /// Records a delay in `namespace` if the wait was long although the cluster had a working leader.
    pub(in crate::service) fn end_wait(self, wait: Wait, namespace: NamespaceId) {
        let waited = self.core.parts().clock.monotonic().saturating_sub(wait.began);
        if waited < WAIT_MAX || wait.term.is_none() || wait.term != self.find_serving_term() {
            return;
        }
        // A leader that has died counts as the leader for another moment.
        let silence_ms = self.core.parts().consensus.state().millis_since_leader_heard;
        if silence_ms.is_some_and(|silence_ms| silence_ms < to_millis(waited) / 2) {
            self.record(namespace);
        }
    }

    fn find_serving_term(self) -> Option<u64> {
        let (term, leader) = self.core.parts().consensus.leader().term_and_leader();
        (leader.is_some() && self.core.is_open()).then_some(term)
    }

    /// Passes a report to the lessors of all groups on this member. `None` stands for all namespaces.
    pub(in crate::service) fn apply_report(self, namespaces: Option<&[NamespaceId]>) {
        for replica in std::iter::once(self.service.clone()).chain(self.service.groups().list_running()) {
            let parts = replica.core.parts();
            let mut hosted = parts.consensus.readers().ids();
            hosted.retain(|id| namespaces.is_none_or(|reported| reported.binary_search(id).is_ok()));
            parts.lessor.record_delay(&hosted);
        }
    }
}
