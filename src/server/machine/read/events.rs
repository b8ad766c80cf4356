//! Rebuilds the events of past revisions from the stored records.

use super::{ReadSource, record_into_key_value};
use crate::error::MachineError;
use crate::state::index::VersionRef;
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::event::PrevRef;
use tenure_model::{Event, EventKind, EventPage, KeyValue, Rejection, Revision, RevisionEvents};
use tenure_storage::record::{Record, RecordKind};

impl ReadSource<'_> {
    /// Returns the events of `wanted` keys from revision `from` on, in whole revisions, for about `max_records`
    /// records. Other keys are skipped before an event is built. Every record from the compacted revision on is still
    /// stored, even if it was superseded.
    pub(crate) fn read_events(
        &self,
        from: Revision,
        max_records: usize,
        wanted: &dyn Fn(&[u8]) -> bool,
    ) -> Result<EventPage, MachineError> {
        let numbers = self.root.numbers;
        if from < numbers.compacted {
            return Err(Rejection::Compacted {
                requested: from,
                compacted: numbers.compacted,
                current: numbers.revision,
            }
            .into());
        }
        if from > numbers.revision {
            return Ok(EventPage { revisions: Vec::new(), upto: numbers.revision });
        }
        let walked = self.root.values.store.walk_filtered(from, max_records.max(1), wanted)?;
        // The store may be ahead of this root.
        let upto = walked.upto.map_or(numbers.revision, |upto| upto.min(numbers.revision));
        let mut records = walked.records;
        records.truncate(records.partition_point(|record| record.main <= numbers.revision));
        let mut records = records.into_iter().peekable();
        let mut revisions = Vec::with_capacity(records.len());
        while let Some(record) = records.next() {
            let (revision, stamp) = (record.main, record.stamp.clone());
            let first = self.rebuild_event(record)?;
            let mut others = Vec::new();
            while let Some(record) = records.next_if(|record| record.main == revision) {
                others.push(self.rebuild_event(record)?);
            }
            let events: Arc<[Event]> =
                if others.is_empty() { Arc::new([first]) } else { std::iter::once(first).chain(others).collect() };
            revisions.push(RevisionEvents { revision, stamp, events });
        }
        Ok(EventPage { revisions, upto })
    }

    fn rebuild_event(&self, record: Record) -> Result<Event, MachineError> {
        // The state before the compacted revision may already be trimmed, so it is never reported. A key's first
        // version has no previous state.
        if record.main <= self.root.numbers.compacted || record.version == 1 {
            return Ok(record_into_event(record, None));
        }
        let key = self.root.index.get(&record.key);
        let key = key.ok_or_else(|| MachineError::invariant("a record that was not compacted is not indexed"))?;
        let before = key.previous_version(record.main, record.create_revision, record.version);
        Ok(record_into_event(record, before))
    }
}

/// Builds the watch event for a record, given the version before it.
pub(crate) fn build_event(record: &Record, before: Option<VersionRef>) -> Event {
    record_into_event(record.clone(), before)
}

/// Like `build_event`, but consumes the record.
fn record_into_event(record: Record, before: Option<VersionRef>) -> Event {
    let prev = before.filter(|place| !place.tombstone).map(|place| PrevRef { main: place.main, sub: place.sub });
    match record.kind {
        RecordKind::Put => Event { kind: EventKind::Put, kv: record_into_key_value(record), prev },
        RecordKind::Tombstone(reason) => {
            let kv = KeyValue {
                key: record.key,
                value: Bytes::new(),
                value_size: 0,
                content_type: None,
                create_revision: 0,
                mod_revision: record.main,
                version: 0,
                lease: 0,
            };
            Event { kind: EventKind::Delete(reason), kv, prev }
        }
    }
}
