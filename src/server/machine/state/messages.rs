//! The messages that explain revisions.
//!
//! Invariant: a message counts as history for the quota, and goes when compaction passes its revision.

use super::hash::{HashSum, ItemHasher, ItemKind};
use imbl::OrdMap;
use std::sync::Arc;
use tenure_model::Revision;

/// The memory that an entry takes besides its text.
const ENTRY_OVERHEAD_BYTES: u64 = 48;

#[derive(Debug, Clone, Default)]
pub(crate) struct Messages(OrdMap<Revision, Arc<str>>);

pub(crate) fn count_bytes(message: &str) -> u64 {
    ENTRY_OVERHEAD_BYTES + message.len() as u64
}

fn hash_message(revision: Revision, message: &str) -> u128 {
    ItemHasher::new(ItemKind::Message).add_number(revision).add_bytes(message.as_bytes()).finish()
}

impl Messages {
    pub(crate) fn get(&self, revision: Revision) -> Option<&Arc<str>> {
        self.0.get(&revision)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (Revision, Arc<str>)> {
        self.0.iter().map(|(revision, message)| (*revision, Arc::clone(message)))
    }

    pub(crate) fn insert(&mut self, revision: Revision, message: Arc<str>, sum: &mut HashSum) {
        sum.add(hash_message(revision, &message));
        self.0.insert(revision, message);
    }

    pub(crate) fn remove_before(&mut self, compacted: Revision, sum: &mut HashSum) {
        while let Some((revision, message)) = self.0.get_min().filter(|(revision, _)| *revision < compacted).cloned() {
            sum.remove(hash_message(revision, &message));
            self.0.remove(&revision);
        }
    }
}
