//! A cache of the order of long queues, so that a waiter finds its position without reading the whole queue.
//!
//! Invariant: answers do not depend on what is cached. It must not know what a queue is for.

use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use tenure_machine::{QueueOrder, Reader, View};
use tenure_model::{Caller, Failure, KeyRange, Need, Revision};

/// Shorter queues are cheap to sort each time.
const CACHED_LENGTH_MIN: u64 = 16;
/// Cached queues per namespace. Beyond it, the one at the oldest revision is dropped.
const CACHED_QUEUES_MAX: usize = 256;

/// One namespace's cached queues, by their prefix.
#[derive(Debug, Default)]
pub(crate) struct QueueOrders(Mutex<BTreeMap<Bytes, QueueOrder>>);

impl QueueOrders {
    /// Calls `read` with the order of the keys under the prefix `range` at `revision`.
    pub(super) fn with_order<T>(
        &self,
        reader: &Reader,
        view: &View,
        caller: &Caller,
        range: &KeyRange,
        revision: Revision,
        read: impl FnOnce(&QueueOrder) -> T,
    ) -> Result<T, Failure> {
        view.require_access(caller, &Need::ReadMasked(range.clone()))?;
        let cache = &self.0;
        if view.queue_length(range) < CACHED_LENGTH_MIN {
            cache.lock().remove(&range.start);
            let mut order = QueueOrder::new(range.clone());
            order.move_to_revision(view, revision)?;
            return Ok(read(&order));
        }
        let mut cache = cache.lock();
        if cache.len() >= CACHED_QUEUES_MAX
            && !cache.contains_key(&range.start)
            && let Some(oldest) = cache.iter().min_by_key(|(_, order)| order.revision()).map(|(key, _)| key.clone())
        {
            cache.remove(&oldest);
        }
        let order = cache.entry(range.start.clone()).or_insert_with(|| QueueOrder::new(range.clone()));
        // Another request may have moved the order past `view`. Only a newer view knows which changes to undo.
        let newer = (order.revision() > view.revision()).then(|| reader.view());
        let newer = newer.filter(|newer| newer.compacted_revision() <= revision);
        order.move_to_revision(newer.as_ref().unwrap_or(view), revision)?;
        Ok(read(order))
    }
}
