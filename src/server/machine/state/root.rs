//! One immutable state of the machine (a root), and the cell from which readers get the newest one.
//!
//! Invariants: cloning a root is O(1), because all its parts are structurally shared. A published root never changes.
//! Roots are published only between batches. A record may be removed from the block store only when no root that
//! indexes it is still held (`PublishedRoot::min_trimmed_revision`).

use super::auth::AuthState;
use super::clock::{Clock, StoreFacts};
use super::hash::{HashSum, ItemHasher, ItemKind};
use super::idempotency;
use super::index::Index;
use super::leases::{AttachedKeys, Leases};
use super::messages::Messages;
use super::namespaces::Namespaces;
use super::parked::ParkedInstances;
use super::rules::{RuleIndex, SecretPattern, WriterQueue, find_covering_scopes};
use super::scalars::Numbers;
use super::timeline::Timeline;
use super::values::ValueCache;
use crate::levels;
use arc_swap::ArcSwap;
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::sync::{Arc, Weak};
use tenure_model::key::rules::SECRET_PREFIX;
use tenure_model::key::rules::Scope;
use tenure_model::log::{Batch, NamespaceLimits};
use tenure_model::{KeyRange, LogPosition, LogTime, Revision, limits};
use tenure_storage::blocks::MissingRecord;
use tenure_storage::record::Place;

#[derive(Debug, Clone)]
pub(crate) struct Root {
    pub(crate) index: Index,
    pub(crate) leases: Leases,
    /// The bytes that all leases count against the quota.
    pub(crate) lease_bytes: u64,
    /// The number of lease starts in this store. Each start gets its own generation.
    pub(crate) lease_starts: u64,
    /// The keys attached to each lease. Each key's `Head` has the reverse mapping.
    pub(crate) attached: AttachedKeys,
    pub(crate) parked: ParkedInstances,
    pub(crate) idempotency: idempotency::Table,
    pub(crate) timeline: Timeline,
    pub(crate) messages: Messages,
    pub(crate) rules: Arc<RuleIndex>,
    pub(crate) writer_queue: WriterQueue,
    pub(crate) auth: AuthState,
    pub(crate) numbers: Numbers,
    pub(crate) clock: Clock,
    /// The maximum size of a value. `None` until a leader has set it.
    pub(crate) value_bytes_max: Option<u64>,
    /// The namespace's limits, such as the number of keys and leases and how long history is kept.
    pub(crate) limits: Limits,
    /// Whether a fault has made this namespace read-only.
    pub(crate) is_stopped: bool,
    /// Whether this is the frozen source of a move, or a copy that has not been opened yet.
    pub(crate) is_closed: bool,
    /// The other namespaces. Only the store of `default` has any.
    pub(crate) namespaces: Namespaces,
    /// The last write that the quota refused. It is not part of the replicated state, and images omit it.
    pub(crate) last_quota_rejection: Option<QuotaRejection>,
    /// The sum of the hashes of current records and table entries, such as leases, attachments and idempotency records.
    pub(crate) sum: HashSum,
    pub(crate) applied: Option<LogPosition>,
    pub(crate) membership: Option<(Option<LogPosition>, Bytes)>,
    /// The revision up to which compacted versions have been removed from the index. It differs between members.
    pub(crate) trimmed_revision: Revision,
    pub(crate) values: Arc<ValueCache>,
}

/// A namespace's limits other than its quota.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Limits {
    pub(crate) keys: Option<u64>,
    pub(crate) leases: Option<u64>,
    pub(crate) history_ms: Option<u64>,
    pub(crate) requests: Option<u64>,
    pub(crate) watches: Option<u64>,
}

impl Limits {
    /// Returns 0 if no limit is set, so that the state hash matches releases without limits.
    fn hash(self) -> u128 {
        if self == Self::default() {
            return 0;
        }
        let number = |limit: Option<u64>| limit.map_or(-1, u64::cast_signed);
        let part = ItemHasher::new(ItemKind::Limits).add_number(number(self.keys));
        let part = part.add_number(number(self.leases)).add_number(number(self.history_ms));
        part.add_number(number(self.requests)).add_number(number(self.watches)).finish()
    }
}

/// A write that the quota refused: how many bytes it would have added, and when.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QuotaRejection {
    pub(crate) bytes: u64,
    pub(crate) at_ms: u64,
}

impl Root {
    /// The empty store: revision 1, nothing compacted.
    pub(crate) fn empty(values: Arc<ValueCache>, quota_bytes: u64, idempotency_records_max: usize) -> Self {
        Self {
            index: Index::default(),
            leases: Leases::default(),
            lease_bytes: 0,
            lease_starts: 0,
            attached: AttachedKeys::default(),
            parked: ParkedInstances::default(),
            idempotency: idempotency::Table::new(idempotency_records_max),
            timeline: Timeline::default(),
            messages: Messages::default(),
            rules: Arc::default(),
            writer_queue: WriterQueue::default(),
            auth: AuthState::default(),
            numbers: Numbers {
                revision: 1,
                compacted: 0,
                now_ms: 0,
                feature_level: levels::INITIAL,
                quota_bytes,
                live_bytes: 0,
                placement_version: 0,
                txn_limit: None,
            },
            clock: Clock::default(),
            value_bytes_max: None,
            limits: Limits::default(),
            is_stopped: false,
            is_closed: false,
            namespaces: Namespaces::default(),
            last_quota_rejection: None,
            sum: HashSum::default(),
            applied: None,
            membership: None,
            trimmed_revision: 0,
            values,
        }
    }

    pub(crate) fn time(&self) -> LogTime {
        self.clock.read(self.numbers.now_ms)
    }

    /// Advances both clocks to those of an entry, and returns the time that has elapsed.
    pub(crate) fn advance_time(&mut self, at: LogPosition, batch: &Batch) -> u64 {
        let Numbers { now_ms, feature_level, revision, compacted, .. } = self.numbers;
        let passed_ms = self.clock.advance(now_ms, at, batch, StoreFacts { feature_level, revision, compacted });
        self.numbers.now_ms = now_ms.saturating_add(passed_ms);
        passed_ms
    }

    /// Logical bytes that count for the quota.
    pub(crate) fn used_bytes(&self) -> u64 {
        let tables = self.idempotency.bytes() + self.lease_bytes + self.parked.bytes();
        self.numbers.live_bytes + self.timeline.bytes() + tables
    }

    /// Checks whether puts are refused for lack of space: the quota is used up, or a recently refused write would still
    /// not fit.
    pub(crate) fn is_over_quota(&self) -> bool {
        let (used, Numbers { quota_bytes, now_ms, .. }) = (self.used_bytes(), self.numbers);
        let recent = |refused: &QuotaRejection| now_ms.saturating_sub(refused.at_ms) < limits::QUOTA_REFUSAL_KEPT_MS;
        used >= quota_bytes
            || self.last_quota_rejection.filter(recent).is_some_and(|refused| used + refused.bytes > quota_bytes)
    }

    /// Returns the readable versions whose records are missing because of damage, in order.
    pub(crate) fn list_missing_records(&self) -> Vec<(Place, MissingRecord)> {
        let Numbers { revision, compacted, .. } = self.numbers;
        let mut missing = self.values.store.list_missing(0..=revision);
        missing.retain(|((main, sub), missing)| {
            self.index.get(&missing.key).is_some_and(|key| key.is_version_retained(*main, *sub, compacted))
        });
        missing
    }

    pub(crate) fn set_limits(&mut self, limits: Limits) {
        self.sum.remove(self.limits.hash());
        self.limits = limits;
        self.sum.add(self.limits.hash());
    }

    pub(crate) fn set_stopped(&mut self, is_stopped: bool) {
        set_flag(&mut self.is_stopped, is_stopped, ItemKind::Stopped, &mut self.sum);
    }

    pub(crate) fn set_closed(&mut self, is_closed: bool) {
        set_flag(&mut self.is_closed, is_closed, ItemKind::Closed, &mut self.sum);
    }

    /// Clears the table of namespaces and their guests, which belong to the cluster and not to a single namespace.
    pub(crate) fn clear_namespaces(&mut self) {
        let namespaces = std::mem::take(&mut self.namespaces);
        self.sum.remove(namespaces.hash());
        self.auth.remove_guests_if(|_| true, &mut self.sum);
    }

    /// Returns this namespace's limits, including its quota.
    pub(crate) fn limits_with_quota(&self) -> NamespaceLimits {
        let Limits { keys, leases, history_ms, requests, watches } = self.limits;
        NamespaceLimits { bytes: self.numbers.quota_bytes, keys, leases, history_ms, requests, watches }
    }

    /// Sets the maximum size of a value.
    pub(crate) fn set_max_value_size(&mut self, bytes: Option<u64>) {
        if let Some(old) = self.value_bytes_max {
            self.sum.remove(value_limit_hash(old));
        }
        self.value_bytes_max = bytes;
        if let Some(new) = bytes {
            self.sum.add(value_limit_hash(new));
        }
    }

    /// Returns the revision that deleted a key, if it is deleted and the index still has it.
    pub(crate) fn find_deletion(&self, key: &[u8]) -> Option<Revision> {
        self.index.get(key).filter(|key| !key.head.is_live()).map(|key| key.head.main)
    }

    pub(crate) fn state_hash(&self) -> u128 {
        let numbers = self.numbers;
        let scalars = [
            numbers.revision.cast_unsigned(),
            numbers.compacted.cast_unsigned(),
            numbers.now_ms,
            u64::from(numbers.feature_level),
            numbers.quota_bytes,
            self.timeline.bytes(),
            self.lease_starts,
            numbers.txn_limit.unwrap_or(0),
        ];
        let mut sum = self.sum;
        sum.add(self.clock.hash());
        // The limit counts only once it is set, so that earlier states keep their hash.
        sum.finish(&scalars[..scalars.len() - usize::from(numbers.txn_limit.is_none())])
    }

    /// Returns the scopes of all schemas, in order.
    pub(crate) fn list_scopes(&self) -> &[Scope] {
        self.rules.list_scopes(&self.index)
    }

    /// Like `list_scopes`, but with those of removed schemas.
    pub(crate) fn list_known_scopes(&self) -> &[Scope] {
        self.rules.list_known_scopes(&self.index)
    }

    /// Returns the scopes that cover a key, outermost first.
    pub(crate) fn find_scopes<'a>(&'a self, key: &[u8]) -> impl Iterator<Item = &'a Scope> {
        find_covering_scopes(self.list_scopes(), key)
    }

    /// Returns the patterns that exist, followed by those that were removed last.
    pub(crate) fn list_secret_patterns(&self) -> &[SecretPattern] {
        self.rules.list_secret_patterns(&self.index)
    }

    /// Counts the marks that `SECRET_PATTERNS_MAX` limits.
    pub(crate) fn count_secret_patterns(&self) -> usize {
        if self.numbers.feature_level < levels::UNLIMITED_PLAIN_MARKS {
            let marks = self.index.count_at_revision(&KeyRange::prefix(SECRET_PREFIX), self.numbers.revision);
            return usize::try_from(marks).unwrap_or(usize::MAX);
        }
        self.list_secret_patterns().partition_point(|pattern| pattern.removed_at == Revision::MAX)
    }
}

/// A flag counts in the hash only while it is set.
fn set_flag(flag: &mut bool, value: bool, kind: ItemKind, sum: &mut HashSum) {
    let hash = ItemHasher::new(kind).finish();
    match (std::mem::replace(flag, value), value) {
        (false, true) => sum.add(hash),
        (true, false) => sum.remove(hash),
        _ => {}
    }
}

pub(crate) fn value_limit_hash(bytes: u64) -> u128 {
    ItemHasher::new(ItemKind::ValueLimit).add_number(bytes.cast_signed()).finish()
}

/// The cell in which roots are published. It outlives the machine, so readers keep their handle when an image replaces
/// the state.
#[derive(Debug)]
pub(crate) struct PublishedRoot {
    newest: ArcSwap<Root>,
    /// Earlier roots that were still held when they were replaced.
    held_roots: Mutex<Vec<Weak<Root>>>,
}

impl PublishedRoot {
    pub(crate) fn new(root: Root) -> Self {
        Self { newest: ArcSwap::from_pointee(root), held_roots: Mutex::new(Vec::new()) }
    }

    pub(crate) fn newest(&self) -> Arc<Root> {
        self.newest.load_full()
    }

    /// Publishes `root` and returns the previous one.
    pub(crate) fn publish(&self, root: Root) -> Arc<Root> {
        let old = self.newest.swap(Arc::new(root));
        let mut lingering = self.held_roots.lock();
        lingering.retain(|root| root.strong_count() > 0);
        if Arc::strong_count(&old) > 1 {
            lingering.push(Arc::downgrade(&old));
        }
        old
    }

    /// Returns the lowest `trimmed_revision` among the roots that can still be read. Roots with the same
    /// `trimmed_revision` index the same versions, apart from newer writes.
    pub(crate) fn min_trimmed_revision(&self, values: &Arc<ValueCache>) -> Revision {
        let mut lingering = self.held_roots.lock();
        lingering.retain(|root| root.strong_count() > 0);
        // Ignore roots from before an install: they read from a different block store.
        let held = lingering.iter().filter_map(Weak::upgrade).filter(|root| Arc::ptr_eq(&root.values, values));
        held.map(|root| root.trimmed_revision).min().unwrap_or(Revision::MAX).min(self.newest.load().trimmed_revision)
    }
}
