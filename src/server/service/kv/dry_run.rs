//! The result of a dry run: what its writes would have changed.

use crate::machine::DryRunOutcome;
use crate::model::log::Reply;
use crate::model::{Event, EventKind, limits};
use bytes::Bytes;
use parking_lot::Mutex;

/// Collects the effects of the writes that a request would have proposed. All of its writes share one.
#[derive(Debug, Default)]
pub struct DryRun(Mutex<Option<DryRunEffects>>);

/// The effects that the writes would have.
#[derive(Debug, Clone, Default)]
pub struct DryRunEffects {
    /// A transaction's conditions do not hold, so the effects are those of its failure branch.
    pub failed: bool,
    pub written: u64,
    pub deleted: u64,
    /// The first of the affected keys, up to a limit.
    pub keys: Vec<DryRunKey>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DryRunKey {
    pub key: Bytes,
    pub change: KeyChange,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KeyChange {
    Created,
    Changed,
    Deleted,
}

impl DryRun {
    /// Takes the effects recorded since the last call. `None` if nothing would have been proposed.
    pub fn take(&self) -> Option<DryRunEffects> {
        self.0.lock().take()
    }

    pub(in crate::service) fn record_effects(&self, trial: &DryRunOutcome) {
        let mut noted = self.0.lock();
        let tried = noted.get_or_insert_default();
        tried.failed |= matches!(&trial.outcome.result, Ok(Reply::Txn(txn)) if !txn.succeeded);
        trial.events.iter().flat_map(|revision| revision.events.iter()).for_each(|event| tried.add_event(event));
    }
}

impl DryRunEffects {
    fn add_event(&mut self, event: &Event) {
        let change = match event.kind {
            EventKind::Put if event.kv.version == 1 => KeyChange::Created,
            EventKind::Put => KeyChange::Changed,
            EventKind::Delete(_) => KeyChange::Deleted,
        };
        if change == KeyChange::Deleted {
            self.deleted += 1
        } else {
            self.written += 1
        }
        if self.keys.len() < limits::DRY_RUN_KEYS_MAX {
            self.keys.push(DryRunKey { key: event.kv.key.clone(), change });
        }
    }
}
