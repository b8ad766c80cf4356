//! The single writer: owns the working state, publishes it after every batch.

use crate::machine::read::Reader;
use crate::machine::state::index::Place;
use crate::machine::state::root::{Published, Root};
use crate::machine::state::values::{Hand, Values};
use crate::model::{Fault, LeaseId, LogPosition, limits};
use crate::storage::blocks::BlockStore;
use crate::storage::record::Record;
use bytes::Bytes;
use std::fmt;
use std::sync::Arc;

#[derive(Debug, Clone)]
pub struct Options {
    /// Bytes of current values kept in memory.
    pub value_cache_bytes: u64,
    /// The quota of an empty store; afterwards `Command::SetQuota` decides. Must be the same on all
    /// members, so leave it alone outside tests.
    pub quota_bytes: u64,
    /// Idempotency records kept at most. Must be the same on all members, too.
    pub idempotency_records_max: usize,
    /// Called often by the threads that load an image.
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

/// What whoever counts a lease's time must know.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LeaseChange {
    /// Granted, renewed through the log, or given a TTL: it has the whole of it from now on.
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
    pub(super) published: Arc<Published>,
    pub(super) values: Arc<Values>,
    /// Records of the batch under way, not yet in the block store.
    pub(super) pending: Vec<Arc<Record>>,
    /// What the batch under way did to leases, in order.
    pub(super) lease_changes: Vec<LeaseChange>,
    /// The term of the entry under way.
    pub(super) term: u64,
    /// The user whose proposal is under way, if that is kept.
    pub(super) author: Option<Arc<str>>,
    /// In a namespace: whether the cluster has authentication.
    pub(super) is_guarded: bool,
    /// The bytes that were to be used when the quota refused it last.
    pub(super) wanted_bytes: u64,
    pub(super) hand: Hand,
    pub(super) content_types: ContentTypes,
    /// Versions that left the index when their keys were written, of which the block store is yet to be told.
    pub(super) outlived: Vec<Place>,
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Machine").field("numbers", &self.root.numbers).field("applied", &self.root.applied).finish()
    }
}

impl Machine {
    /// The empty store, over an empty block store.
    #[must_use]
    pub fn new(store: Arc<BlockStore>, options: &Options) -> Self {
        let values = Arc::new(Values::new(store, options.value_cache_bytes));
        Self::from_root(Root::empty(values, options.quota_bytes, options.idempotency_records_max))
    }

    pub(super) fn from_root(root: Root) -> Self {
        root.values.set_trimmed(root.trimmed);
        Self {
            published: Arc::new(Published::new(root.clone())),
            values: root.values.clone(),
            pending: Vec::new(),
            lease_changes: Vec::new(),
            term: 0,
            author: None,
            is_guarded: false,
            wanted_bytes: 0,
            hand: Hand::default(),
            content_types: ContentTypes::default(),
            outlived: Vec::new(),
            root,
        }
    }

    /// Notes a log entry without proposals: a blank one, or a membership.
    ///
    /// # Errors
    /// A fault if the log went backwards.
    pub fn note(&mut self, at: LogPosition, membership: Option<Bytes>) -> Result<(), Fault> {
        if let Some(membership) = membership {
            self.root.membership = Some((Some(at), membership));
        }
        self.advance(at)
    }

    pub(super) fn advance(&mut self, at: LogPosition) -> Result<(), Fault> {
        ensure_in_order(self.root.applied, at)?;
        self.root.applied = Some(at);
        self.publish();
        Ok(())
    }

    pub(super) fn publish(&mut self) {
        self.published.publish(self.root.clone());
    }

    /// Takes over the state of a machine made from an image. Readers of this machine go on with it.
    pub fn install(&mut self, mut restored: Self) {
        restored.take_over_readers(self);
        *self = restored;
    }

    pub(super) fn take_over_readers(&mut self, former: &Self) {
        self.published = Arc::clone(&former.published);
        self.publish();
    }

    /// The hash of the state as it is now.
    #[must_use]
    pub fn state_hash(&self) -> u128 {
        self.root.state_hash()
    }

    #[must_use]
    pub fn applied(&self) -> Option<LogPosition> {
        self.root.applied
    }

    /// The last membership, and where in the log it stood.
    #[must_use]
    pub fn membership(&self) -> Option<(Option<LogPosition>, Bytes)> {
        self.root.membership.clone()
    }

    #[must_use]
    pub fn reader(&self) -> Reader {
        Reader::new(self.published.clone())
    }
}

pub(super) fn ensure_in_order(last: Option<LogPosition>, at: LogPosition) -> Result<(), Fault> {
    match last.filter(|last| last.index >= at.index) {
        Some(last) => Err(Fault::Invariant(format!("log entry {} was applied after {}", at.index, last.index))),
        None => Ok(()),
    }
}

/// The few content types in use, so that a million keys share one string.
#[derive(Debug, Default)]
pub(super) struct ContentTypes {
    recent: Vec<Arc<str>>,
}

const CONTENT_TYPES_SHARED: usize = 16;

impl ContentTypes {
    pub(super) fn shared(&mut self, declared: &str) -> Arc<str> {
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
