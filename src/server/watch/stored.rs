//! Adapts a store to the `History` trait that hubs read. It must not know the watchers.

use super::History;
use std::sync::OnceLock;
use tenure_machine::Reader;
use tenure_model::{EventPage, Failure, Fault, KeyRange, Rejection, Revision};

/// A store's history. It stays valid when the store's state is replaced.
#[derive(Debug)]
pub(super) struct StoreHistory(pub(super) Reader);

impl History for StoreHistory {
    fn revision(&self) -> Revision {
        self.0.view().revision()
    }

    fn compacted_revision(&self) -> Revision {
        self.0.view().compacted_revision()
    }

    fn events(&self, ranges: &[KeyRange], from: Revision, max_records: usize) -> Result<EventPage, Fault> {
        match self.0.view().events_in_ranges(ranges, from, max_records) {
            Ok(page) => Ok(page),
            // The caller detects a concurrent compaction through `compacted_revision`.
            Err(Failure::Rejected(Rejection::Compacted { .. })) => Ok(EventPage::default()),
            Err(failure) => Err(failure
                .to_damage_fault()
                .unwrap_or_else(|| Fault::Invariant(format!("reading history: {failure}")))),
        }
    }
}

/// The history of a store that is opened after its hub is created.
#[derive(Debug, Default)]
pub struct LateHistory(OnceLock<StoreHistory>);

impl LateHistory {
    pub fn set(&self, reader: Reader) {
        // This is called once, when the member starts.
        drop(self.0.set(StoreHistory(reader)));
    }
}

impl History for LateHistory {
    fn revision(&self) -> Revision {
        self.0.get().map_or(0, History::revision)
    }

    fn compacted_revision(&self) -> Revision {
        self.0.get().map_or(0, History::compacted_revision)
    }

    fn events(&self, ranges: &[KeyRange], from: Revision, max_records: usize) -> Result<EventPage, Fault> {
        self.0.get().map_or_else(|| Ok(EventPage::default()), |stored| stored.events(ranges, from, max_records))
    }
}
