//! The result of a dry run: what its writes would have changed.

use bytes::Bytes;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use tenure_machine::{DryRunOutcome, Usage, View};
use tenure_model::failure::TooMany;
use tenure_model::log::Reply;
use tenure_model::{Event, EventKind, Rejection, limits};

/// Collects the effects of the writes that a request would have proposed. All of its writes share one.
#[derive(Debug, Default)]
pub struct DryRun(Mutex<Option<DryRunEffects>>, Mutex<TotalGrowth>);

#[derive(Debug, Default)]
struct TotalGrowth {
    writes: u64,
    usage: Usage,
    /// The digests of the created keys, because several writes may create the same one. Empty if keys are not limited.
    keys: BTreeSet<[u8; 32]>,
}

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

    /// Each write is tried on the unchanged store, so check here that all of them together fit its limits.
    pub(crate) fn check_total_growth(&self, trial: &DryRunOutcome, view: &View) -> Result<(), Rejection> {
        let (mut total, stats, limits) = (self.1.lock(), view.stats(), view.namespace_limits());
        let events = trial.events.iter().flat_map(|revision| revision.events.iter());
        let created = events.filter(|event| limits.keys.is_some() && event.kv.version == 1);
        total.keys.extend(created.map(|event| <[u8; 32]>::from(Sha256::digest(&event.kv.key))));
        total.usage.bytes += trial.growth.bytes;
        total.usage.leases += trial.growth.leases;
        total.writes += 1;
        // Apply has checked a single write exactly, with the keys that it deletes.
        if total.writes == 1 {
            return Ok(());
        }
        if total.usage.bytes > stats.quota_bytes.saturating_sub(stats.used_bytes) {
            return Err(Rejection::QuotaExceeded { quota_bytes: stats.quota_bytes });
        }
        let counts = [
            (TooMany::Keys, limits.keys, stats.keys, total.keys.len() as u64),
            (TooMany::Leases, limits.leases, stats.leases, total.usage.leases),
        ];
        counts.into_iter().try_for_each(|(what, limit, used, added)| match limit {
            Some(limit) if added > limit.saturating_sub(used) => Err(Rejection::LimitReached { what, limit }),
            _ => Ok(()),
        })
    }

    pub(crate) fn record_effects(&self, trial: &DryRunOutcome) {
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
