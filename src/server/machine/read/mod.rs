//! Authorised reads of a root: ranges, listings, histories and events.
//!
//! Invariants: a reply depends only on logical state, never on what has been trimmed. Every range goes through
//! `KeyRange::visible_parts`. Only `Authorized` requests get here.

mod accounts;
pub(super) mod authority;
mod changes;
mod diff;
mod events;
mod guards;
mod history;
mod key_count;
mod list;
mod masked;
mod queue;
mod range;
mod revision_at_time;
mod rights;
mod rules;
mod usage;
mod view;

pub use accounts::{AccountChange, Coverage, RoleCoverage, UserResources};
pub use authority::{NeedsRights, RequiredRights};
pub(crate) use events::build_event;
pub use masked::{Mask, MaskedView};
pub use queue::{QueueOrder, QueuedKey};
pub(crate) use range::{LiveKey, count_live_keys, iter_live_keys};
pub use rights::NarrowRight;
pub use usage::LimitUsage;
pub use view::{Credentials, Reader, View};
pub use view::{LeaseInfo, NamedTokenInfo, Stats, TokenInfo, TokenLife, UserInfo};

use crate::error::MachineError;
use crate::state::index::{KeyRecord, VersionRef};
use crate::state::root::Root;
use crate::state::scalars::Numbers;
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::limits::BLOCK_BYTES_TARGET;
use tenure_model::{Fault, KeyValue, Rejection, Revision};
use tenure_storage::record::Record;

/// The data that a read sees: a root, plus the current batch's records that are not in the block store yet.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ReadSource<'a> {
    pub root: &'a Root,
    /// The current batch's records, ordered by revision and sub-revision.
    pub pending: &'a [Arc<Record>],
    /// The newest revision. Inside a transaction that has written, this is the revision being created.
    pub newest: Revision,
    /// Set if the caller may read only masked. Apply never has one.
    pub(crate) mask: Option<&'a dyn Mask>,
}

impl ReadSource<'_> {
    /// Returns the revision to read at: `asked`, or the newest if that is 0. A transaction cannot ask for its own
    /// revision by number.
    pub(crate) fn resolve_read_revision(&self, asked: Revision) -> Result<Revision, Rejection> {
        let Numbers { revision: current, compacted, .. } = self.root.numbers;
        if asked <= 0 {
            Ok(self.newest)
        } else if asked > current {
            Err(Rejection::FutureRevision { requested: asked, current })
        } else if asked < compacted {
            Err(Rejection::Compacted { requested: asked, compacted, current })
        } else {
            Ok(asked)
        }
    }

    /// A key's newest value.
    pub(crate) fn read_current_value(&self, key: &KeyRecord) -> Result<Bytes, Fault> {
        if let Some(value) = key.find_cached_value() {
            return Ok(value);
        }
        let find_rescued = || self.root.values.store.find_missing((key.head.main, key.head.sub))?.value;
        let value = self.fetch_record(key.head.place()).map(|record| detach_from_block(&record.value));
        let value = value.or_else(|fault| find_rescued().ok_or(fault))?;
        self.root.values.cache_value(key, &value, &self.root.index);
        Ok(value)
    }

    /// Whether a key exists, and no member has a copy of its value.
    pub(crate) fn is_value_lost(&self, key: &KeyRecord) -> bool {
        let is_missing = self.root.values.store.find_missing((key.head.main, key.head.sub)).is_some();
        is_missing && key.head.is_live() && self.read_current_value(key).is_err_and(|fault| fault.is_value_lost())
    }

    fn find_lost_entry(&self, key: &KeyRecord, revision: Revision) -> Option<KeyValue> {
        (key.head.main <= revision && self.is_value_lost(key)).then(|| current_key_value(key, Bytes::new()))
    }

    /// Reads the record of an indexed version. It cannot be missing, because a root's records are not removed while the
    /// root is held.
    pub(crate) fn fetch_record(&self, place: VersionRef) -> Result<Arc<Record>, Fault> {
        let VersionRef { main, sub, .. } = place;
        if let Ok(at) = self.pending.binary_search_by_key(&(main, sub), |record| record.place()) {
            return Ok(self.pending[at].clone());
        }
        self.root
            .values
            .store
            .get(main, sub)?
            .ok_or_else(|| Fault::Invariant(format!("the record of revision {main}.{sub} is indexed and not stored")))
    }

    /// The state of a key at one of its versions.
    pub(crate) fn read_key_value(
        &self,
        key: &KeyRecord,
        place: VersionRef,
        keys_only: bool,
    ) -> Result<KeyValue, MachineError> {
        let is_hidden = self.hides(key.key(), place.main);
        let kv = if key.head.place() == place {
            current_key_value(key, if keys_only || is_hidden { Bytes::new() } else { self.read_current_value(key)? })
        } else {
            let stored = record_to_key_value(&*self.fetch_record(place)?, keys_only);
            KeyValue { key: key.copy_key(), value: detach_from_block(&stored.value), ..stored }
        };
        Ok(if is_hidden { kv.into_masked() } else { kv })
    }
}

impl Root {
    pub(crate) fn read_source(&self) -> ReadSource<'_> {
        ReadSource { root: self, pending: &[], newest: self.numbers.revision, mask: None }
    }
}

/// Copies a small value, which would otherwise keep its whole block of history in memory.
fn detach_from_block(value: &Bytes) -> Bytes {
    if value.len() < BLOCK_BYTES_TARGET { Bytes::copy_from_slice(value) } else { value.clone() }
}

/// Returns a key's newest state, with its current lease.
pub(crate) fn current_key_value(key: &KeyRecord, value: Bytes) -> KeyValue {
    let head = &key.head;
    KeyValue {
        key: key.copy_key(),
        value,
        value_size: u64::from(head.value_size),
        content_type: key.content_type().as_deref().map(str::to_owned),
        create_revision: head.create,
        mod_revision: head.main,
        version: head.version,
        lease: key.lease(),
    }
}

/// Converts a record to a `KeyValue`, as it was written.
pub(crate) fn record_to_key_value(record: &Record, keys_only: bool) -> KeyValue {
    let kv = record_into_key_value(record.clone());
    if keys_only { KeyValue { value: Bytes::new(), ..kv } } else { kv }
}

/// Like `record_to_key_value`, but consumes the record.
fn record_into_key_value(record: Record) -> KeyValue {
    KeyValue {
        key: record.key,
        value_size: u64::try_from(record.value.len()).unwrap_or(u64::MAX),
        value: record.value,
        content_type: record.content_type.as_deref().map(str::to_owned),
        create_revision: record.create_revision,
        mod_revision: record.main,
        version: record.version,
        lease: record.lease,
    }
}
