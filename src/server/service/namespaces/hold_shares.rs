//! Keeps one user or namespace from taking all the memory for holds and for claims that wait.
//!
//! Invariant: once that memory is nearly used up, a user or namespace that has more holds than there is room left gets no
//! more. This module must not know any protocol.

use super::request_budget::Sender;
use crate::NamespaceTable;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use tenure_model::Rejection;

/// The open holds of a namespace. Each has a reference to the namespace's counter, and one to its sender's.
#[derive(Debug, Default)]
pub(crate) struct OpenHolds {
    all: Arc<()>,
    senders: Mutex<SenderCounters>,
}

#[derive(Debug, Default)]
struct SenderCounters {
    by_sender: BTreeMap<Sender, Arc<()>>,
    /// Senders without holds are dropped whenever the table doubles.
    sweep_at: usize,
}

/// Counts a hold until it is dropped.
#[derive(Debug)]
pub struct CountedHold {
    _counters: [Arc<()>; 2],
}

impl NamespaceTable<'_> {
    /// Counts a hold in this handle's namespace. It already has its memory.
    ///
    /// # Errors
    /// `TooManyRequests` if the sender or the namespace has more than its share.
    pub fn count_hold(self, sender: Sender) -> Result<CountedHold, Rejection> {
        let holds = &self.core.namespace.share.holds;
        let SenderCounters { by_sender, sweep_at } = &mut *holds.senders.lock();
        if by_sender.len() >= *sweep_at {
            by_sender.retain(|_, counter| Arc::strong_count(counter) > 1);
            *sweep_at = 2 * by_sender.len() + 1;
        }
        // Without logins, one host may be the whole fleet, behind its proxy.
        let is_user = matches!(sender, Sender::User { .. });
        let own = by_sender.entry(sender).or_default();
        if let Some(left) = self.service.memory().count_last_long_requests() {
            let whose = match Arc::strong_count(&holds.all) > left && self.core.has_other_namespaces() {
                true => Some("this namespace"),
                false => (is_user && Arc::strong_count(own) > left).then_some("your user"),
            };
            if let Some(whose) = whose {
                return Err(Rejection::TooManyRequests(format!(
                    "{whose} has more than its share of the holds and waiting claims that this member has memory for: \
                     close some, use another member, or raise the member's memory limit"
                )));
            }
        }
        Ok(CountedHold { _counters: [Arc::clone(&holds.all), Arc::clone(own)] })
    }
}
