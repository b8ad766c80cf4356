//! The keys of a range in creation order, which is how locks, semaphores and elections queue.
//!
//! Invariant: a `QueueOrder` that was moved to a revision equals one built from scratch there. Moving costs only as
//! much as has changed in between. It is a cache for readers: apply must not know it, and it must not know who may
//! read.

use super::range::{LiveKey, count_live_keys, find_live_version, iter_live_keys};
use super::view::View;
use crate::state::index::Direction;
use crate::state::values::ValueCache;
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Weak};
use tenure_model::claim::{RESTORE_HOLD_KEY, is_claim_key, parse_permits};
use tenure_model::{Failure, KeyRange, LeaseId, Revision};

/// One entry of a queue. Entries sort by token, then by key.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct QueuedKey {
    pub token: Revision,
    pub key: Bytes,
    /// Only semaphores use this.
    pub permits: u64,
}

#[derive(Debug)]
pub struct QueueOrder {
    range: KeyRange,
    revision: Revision,
    /// Identifies the history that `revision` belongs to. Installing a snapshot replaces it.
    store: Weak<ValueCache>,
    entries: VecDeque<QueuedKey>,
    tokens: BTreeMap<Bytes, Revision>,
}

impl QueueOrder {
    pub fn new(range: KeyRange) -> Self {
        Self { range, revision: 0, store: Weak::new(), entries: VecDeque::new(), tokens: BTreeMap::new() }
    }

    pub fn revision(&self) -> Revision {
        self.revision
    }

    pub fn entries(&self) -> &VecDeque<QueuedKey> {
        &self.entries
    }

    /// How many entries are ahead of this key.
    pub fn position(&self, key: &[u8]) -> Option<usize> {
        let token = *self.tokens.get(key)?;
        Some(self.entries.partition_point(|entry| (entry.token, &entry.key[..]) < (token, key)))
    }

    /// Updates the order to `revision`, which may be older or newer than the current one.
    pub fn move_to_revision(&mut self, view: &View, revision: Revision) -> Result<(), Failure> {
        let revision = view.read_source().resolve_read_revision(revision)?;
        let store = Arc::downgrade(&view.root.values);
        // Taking the store marks this order as unusable, in case a read fails halfway.
        let has_same_store = std::mem::take(&mut self.store).ptr_eq(&store);
        if has_same_store && (view.compacted_revision()..=view.revision()).contains(&self.revision) {
            self.apply_changes(view, revision)?;
        } else {
            let live = iter_live_keys(&view.root, &self.range, Direction::Forward, revision, 0);
            self.entries = live.map(|live| read_entry(view, live)).collect::<Result<_, _>>()?;
            self.entries.make_contiguous().sort_unstable();
            self.tokens = self.entries.iter().map(|entry| (entry.key.clone(), entry.token)).collect();
        }
        (self.revision, self.store) = (revision, store);
        Ok(())
    }

    fn apply_changes(&mut self, view: &View, revision: Revision) -> Result<(), Failure> {
        if revision == self.revision {
            return Ok(());
        }
        for part in self.range.visible_parts() {
            for record in view.root.index.iter(&part, Direction::Forward, revision.min(self.revision)) {
                if let Some(position) = self.position(record.key()) {
                    self.entries.remove(position);
                    self.tokens.remove(record.key());
                }
                if let Some(live) = find_live_version(record, revision) {
                    let entry = read_entry(view, live)?;
                    self.tokens.insert(entry.key.clone(), entry.token);
                    self.entries.insert(self.entries.partition_point(|other| *other < entry), entry);
                }
            }
        }
        Ok(())
    }
}

fn read_entry(view: &View, live: LiveKey<'_>) -> Result<QueuedKey, Failure> {
    let kv = view.read_source().read_key_value(live.key, live.place, false)?;
    Ok(QueuedKey { token: kv.create_revision, key: live.key.copy_key(), permits: parse_permits(&kv.value) })
}

impl View {
    /// Returns the lease that blocks all claims after a restore, until it has expired.
    pub fn find_restore_hold(&self) -> Option<LeaseId> {
        self.root.index.get(RESTORE_HOLD_KEY.as_bytes()).map(|key| key.lease()).filter(|lease| *lease != 0)
    }

    /// Whether this key is a claim that was last written before `revision`. A restore never brings back a claim as it
    /// was, so such a key has had no event since then.
    pub fn is_claim_unchanged_since(&self, key: &Bytes, revision: Revision) -> bool {
        let found = self.root.index.get(key);
        found.is_some_and(|found| found.lease() != 0 && found.head.main < revision && is_claim_key(key, found.lease()))
    }

    /// Counts the entries of a queue without visiting them.
    pub fn queue_length(&self, range: &KeyRange) -> u64 {
        count_live_keys(&self.root, range, self.revision())
    }
}
