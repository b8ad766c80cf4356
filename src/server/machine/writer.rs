//! The single writer. It owns the working state and publishes it after every batch.

use crate::read::{ReadSource, Reader};
use crate::state::index::VersionRef;
use crate::state::root::{PublishedRoot, Root};
use crate::state::values::ValueCache;
use bytes::Bytes;
use std::fmt;
use std::sync::Arc;
use tenure_model::log::SchemaCheck;
use tenure_model::{Fault, LeaseId, LogPosition, limits};
use tenure_storage::blocks::BlockStore;
use tenure_storage::record::Record;

#[derive(Debug, Clone)]
pub struct Options {
    /// The memory budget for caching current values, in bytes.
    pub value_cache_bytes: u64,
    /// The quota of an empty store; afterwards `Command::SetQuota` decides. Must be the same on all
    /// members, so leave it alone outside tests.
    pub quota_bytes: u64,
    /// The maximum number of idempotency records. Must also be the same on all members.
    pub idempotency_records_max: usize,
    /// A hook that the threads loading an image call often, to yield the CPU.
    pub give_way: fn(),
}

impl Default for Options {
    fn default() -> Self {
        Self {
            value_cache_bytes: limits::VALUE_CACHE_BYTES_DEFAULT,
            quota_bytes: limits::QUOTA_BYTES_DEFAULT,
            idempotency_records_max: limits::IDEMPOTENCY_RECORDS_MAX,
            give_way: || {},
        }
    }
}

/// A lease event that the owner of the lease timers must know about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseChange {
    /// The lease was granted, renewed through the log, or given a TTL. Its full TTL starts now.
    Started {
        id: LeaseId,
        ttl_ms: u64,
    },
    Ended {
        id: LeaseId,
    },
}

pub struct Machine {
    pub(super) root: Root,
    pub(super) published: Arc<PublishedRoot>,
    pub(super) values: Arc<ValueCache>,
    /// Records of the current batch that are not in the block store yet.
    pub(super) pending_records: Vec<Arc<Record>>,
    /// The current batch's lease changes, in order.
    pub(super) lease_changes: Vec<LeaseChange>,
    /// The term of the entry being applied.
    pub(super) term: u64,
    /// The user that made the current proposal, if authors are recorded.
    pub(super) author: Option<Arc<str>>,
    /// The message of the current proposal.
    pub(super) message: Option<Arc<str>>,
    /// What was validated of the current proposal.
    pub(super) schema_check: Option<SchemaCheck>,
    /// Whether this is a private copy, whose writes are validated afterwards.
    pub(super) is_dry_run: bool,
    /// Whether the cluster has authentication enabled. Set only in namespaces other than `default`.
    pub(super) is_cluster_auth_enabled: bool,
    /// The total usage, in bytes, that the quota most recently refused.
    pub(super) rejected_usage_bytes: u64,
    pub(super) content_types: ContentTypes,
    /// Versions that writes removed from the index, and that are not yet marked dead in the block store.
    pub(super) dead_versions: Vec<VersionRef>,
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machine").field("numbers", &self.root.numbers).field("applied", &self.root.applied).finish()
    }
}

impl Machine {
    /// Creates an empty store. The block store must be empty.
    #[must_use]
    pub fn new(store: Arc<BlockStore>, options: &Options) -> Self {
        let values = Arc::new(ValueCache::new(store, options.value_cache_bytes));
        Self::from_root(Root::empty(values, options.quota_bytes, options.idempotency_records_max))
    }

    pub(super) fn from_root(root: Root) -> Self {
        root.values.set_trimmed_revision(root.trimmed_revision);
        Self {
            published: Arc::new(PublishedRoot::new(root.clone())),
            values: root.values.clone(),
            pending_records: Vec::new(),
            lease_changes: Vec::new(),
            term: 0,
            author: None,
            message: None,
            schema_check: None,
            is_dry_run: false,
            is_cluster_auth_enabled: false,
            rejected_usage_bytes: 0,
            content_types: ContentTypes::default(),
            dead_versions: Vec::new(),
            root,
        }
    }

    pub(super) fn set_applied_and_publish(&mut self, at: LogPosition) -> Result<(), Fault> {
        require_increasing_index(self.root.applied, at)?;
        self.root.applied = Some(at);
        self.publish();
        Ok(())
    }

    /// Reads the working state, between two proposals.
    pub(super) fn read_source(&self) -> ReadSource<'_> {
        ReadSource { root: &self.root, pending: &self.pending_records, newest: self.root.numbers.revision, mask: None }
    }

    pub(super) fn publish(&mut self) {
        self.published.publish(self.root.clone());
    }

    /// Replaces the state with that of a machine loaded from an image. Existing readers see the new state.
    pub fn install(&mut self, mut restored: Self) {
        restored.take_over_readers(self);
        *self = restored;
    }

    pub(super) fn take_over_readers(&mut self, former: &Self) {
        self.published = Arc::clone(&former.published);
        self.publish();
    }

    #[must_use]
    pub fn state_hash(&self) -> u128 {
        self.root.state_hash()
    }

    #[must_use]
    pub fn applied(&self) -> Option<LogPosition> {
        self.root.applied
    }

    /// Returns the log position and content of the last membership entry.
    #[must_use]
    pub fn membership(&self) -> Option<(Option<LogPosition>, Bytes)> {
        self.root.membership.clone()
    }

    #[must_use]
    pub fn reader(&self) -> Reader {
        Reader::new(self.published.clone())
    }
}

pub(super) fn require_increasing_index(last: Option<LogPosition>, at: LogPosition) -> Result<(), Fault> {
    match last.filter(|last| last.index >= at.index) {
        Some(last) => Err(Fault::Invariant(format!("log entry {} was applied after {}", at.index, last.index))),
        None => Ok(()),
    }
}

/// Interns the few content types in use, so that a million keys share one string.
#[derive(Debug, Default)]
pub(super) struct ContentTypes {
    recent: Vec<Arc<str>>,
}

const CONTENT_TYPES_SHARED: usize = 16;

impl ContentTypes {
    pub(super) fn intern(&mut self, declared: &str) -> Arc<str> {
        if let Some(known) = self.recent.iter().find(|known| &***known == declared) {
            return known.clone();
        }
        if self.recent.len() == CONTENT_TYPES_SHARED {
            self.recent.remove(0);
        }
        let new: Arc<str> = declared.into();
        self.recent.push(new.clone());
        new
    }
}
