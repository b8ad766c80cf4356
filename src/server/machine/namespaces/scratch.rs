//! Scratch stores, in which a repair rebuilds an earlier state beside the live one.
//!
//! A second index would double the member's memory. So a scratch store uses the live index's entry for each key that is
//! the same in both, and caches no values. Invariant: the live store's cache accounting does not change. This module must
//! not know which records are wanted.

use super::Machines;
use crate::image::restore::{Indexing, RestoredMachines};
use crate::repair::Repair;
use crate::state::index::{Caching, KeyRecord};
use crate::state::root::Root;
use crate::state::values::ValueCache;
use crate::writer::{Machine, Options};
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::log::Batch;
use tenure_model::{Fault, LogPosition};
use tenure_storage::blocks::BlockStore;
use tenure_storage::snapshot::SnapshotBytes;

impl Machines {
    pub fn new_scratch(store: Arc<BlockStore>, options: &Options) -> Self {
        let values = Arc::new(ValueCache::new_untracked(store));
        Self::from_default(Machine::from_root(Root::empty(
            values,
            options.quota_bytes,
            options.idempotency_records_max,
        )))
    }

    /// Like `restore_from_file`. Without `live`, it builds no index, so the stores can only be asked for copies.
    pub fn load_scratch(
        file: SnapshotBytes,
        store: Arc<BlockStore>,
        options: &Options,
        blocks: impl Iterator<Item = Result<Bytes, Fault>>,
        live: Option<&Repair>,
    ) -> Result<Self, Fault> {
        let values = Arc::new(ValueCache::new_untracked(store));
        let options = Options { value_cache_bytes: 0, ..options.clone() };
        let indexing = |id| live.map_or(Indexing::Skip, |live| Indexing::ShareWith(live.find_live_index(id)));
        Self::from_restored(RestoredMachines::load_with_cache(Some(file), values, &options, blocks, &indexing)?)
    }

    /// Applies an entry to scratch stores, and frees what they need not keep of its writes.
    pub fn apply_to_scratch(&mut self, at: LogPosition, batch: &Batch, live: &Repair) -> Result<(), Fault> {
        for changes in self.apply_batch(at, batch)?.changes {
            let live = live.find_live_index(changes.namespace);
            self.update_store(changes.namespace, |Machine { root, .. }| {
                for event in changes.events.iter().flat_map(|revision| &*revision.events) {
                    let Some(own) = root.index.get(&event.kv.key) else { continue };
                    let shared =
                        live.find_covering_entry(own, own.head.main).filter(|live| live.lease() == own.lease());
                    let without_value = || KeyRecord::new(own.key(), own.head, own.details().clone(), Caching::Later);
                    root.index.insert(shared.map_or_else(without_value, KeyRecord::clone));
                }
            });
        }
        Ok(())
    }
}
