//! One key in the index: its newest version (`Head`) and the locations of its older versions.
//!
//! A member may hold millions, so a key's record, its name and a small value share one allocation. What most keys lack is in
//! a second one (`Details`).
//!
//! Invariants: a key is immutable once it is in the tree, except for its cache state, which never affects a reply.
//! Older versions have strictly increasing revisions, all below the head's. A key has at most one version per revision.
//! This module must not know what values mean.

use super::slot::{MemoryChange, ValueSlot};
use bytes::Bytes;
use imbl::Vector;
use smallvec::SmallVec;
use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tenure_model::{LeaseId, Revision};
use triomphe::ThinArc;

/// The largest value that a record holds itself. Every read copies it, which for a larger one costs more than sharing.
pub(crate) const INLINE_VALUE_BYTES_MAX: usize = 512;

/// The newest version of a key, which may be a tombstone.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Head {
    pub(crate) main: Revision,
    pub(crate) create: Revision,
    /// 0 for a tombstone.
    pub(crate) version: i64,
    /// The stored record's hash, kept so that it can be subtracted from the state hash without reading the record.
    pub(crate) hash: [u64; 2],
    pub(crate) value_size: u32,
    pub(crate) sub: u32,
}

impl Head {
    pub(crate) fn is_live(&self) -> bool {
        self.version > 0
    }

    pub(crate) fn place(&self) -> VersionRef {
        VersionRef { main: self.main, sub: self.sub, tombstone: !self.is_live() }
    }
}

/// Where a version is stored, and whether it is a tombstone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct VersionRef {
    pub(crate) main: Revision,
    pub(crate) sub: u32,
    pub(crate) tombstone: bool,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Details {
    /// The lease that the key is attached to now. The stored record has the lease that it was written with.
    pub(crate) lease: LeaseId,
    pub(crate) content_type: Option<Arc<str>>,
    pub(crate) history: History,
}

static NO_DETAILS: Details = Details { lease: 0, content_type: None, history: History::None };

/// Where a new record keeps its value in memory.
pub(crate) enum Caching<'a> {
    /// In the record, where it cannot be evicted.
    Inline(&'a [u8]),
    Slot(Bytes),
    /// In a slot, once it is read.
    Later,
}

/// The part of a record that has a fixed size.
#[derive(Debug)]
pub(crate) struct KeyFields {
    pub(crate) head: Head,
    details: Option<Box<Details>>,
    /// `None` if the value follows the key's name, and for a tombstone.
    slot: Option<Box<ValueSlot>>,
    name_length: u32,
    /// Whether an inline value counts towards the cache's memory use. A slot has its own flag.
    is_inline_counted: AtomicBool,
    /// Whether the key's lease may have changed since the stored version was written.
    pub(crate) has_lease_changed: bool,
}

/// A shared handle to a key's record.
#[derive(Debug, Clone)]
pub(crate) struct KeyRecord(ThinArc<KeyFields, u8>);

impl Deref for KeyRecord {
    type Target = KeyFields;

    fn deref(&self) -> &KeyFields {
        &self.0.header.header
    }
}

impl KeyRecord {
    pub(crate) fn new(key: &[u8], head: Head, details: Details, caching: Caching<'_>) -> Self {
        let slot = match caching {
            _ if !head.is_live() => None,
            Caching::Inline(value) => {
                return Self::from_parts(&[key, value].concat(), key.len(), head, details, None, false);
            }
            Caching::Slot(value) => Some(ValueSlot::with_value(value)),
            Caching::Later => Some(ValueSlot::default()),
        };
        Self::from_parts(key, key.len(), head, details, slot, false)
    }

    fn from_parts(
        bytes: &[u8],
        name_length: usize,
        head: Head,
        details: Details,
        slot: Option<ValueSlot>,
        has_lease_changed: bool,
    ) -> Self {
        let is_plain = matches!(details, Details { lease: 0, content_type: None, history: History::None });
        let fields = KeyFields {
            head,
            details: (!is_plain).then(|| Box::new(details)),
            slot: slot.map(Box::new),
            name_length: u32::try_from(name_length).expect("a key is limited to a few MiB"),
            is_inline_counted: AtomicBool::new(false),
            has_lease_changed,
        };
        Self(ThinArc::from_header_and_slice(fields, bytes))
    }

    pub(crate) fn key(&self) -> &[u8] {
        &self.0.slice[..self.name_length as usize]
    }

    pub(crate) fn copy_key(&self) -> Bytes {
        Bytes::copy_from_slice(self.key())
    }

    pub(crate) fn details(&self) -> &Details {
        self.details.as_deref().unwrap_or(&NO_DETAILS)
    }

    pub(crate) fn lease(&self) -> LeaseId {
        self.details().lease
    }

    pub(crate) fn content_type(&self) -> &Option<Arc<str>> {
        &self.details().content_type
    }

    pub(crate) fn history(&self) -> &History {
        &self.details().history
    }

    pub(crate) fn slot(&self) -> Option<&ValueSlot> {
        self.slot.as_deref()
    }

    /// Empty unless the value is inline.
    fn inline_value(&self) -> &[u8] {
        &self.0.slice[self.name_length as usize..]
    }

    /// Returns the newest value if it is in memory.
    pub(crate) fn find_cached_value(&self) -> Option<Bytes> {
        match &self.slot {
            Some(slot) => slot.get(),
            None => self.head.is_live().then(|| Bytes::copy_from_slice(self.inline_value())),
        }
    }

    /// Like `ValueSlot::set_counted`, for a value that is inline.
    pub(crate) fn set_inline_counted(&self, is_counted: bool) -> MemoryChange {
        let was_counted = self.is_inline_counted.swap(is_counted, Ordering::Relaxed);
        let bytes = self.inline_value().len() as u64;
        MemoryChange { added: bytes * u64::from(is_counted), removed: bytes * u64::from(was_counted) }
    }

    #[cfg(test)]
    pub(crate) fn counted_bytes(&self) -> u64 {
        let is_counted = self.is_inline_counted.load(Ordering::Relaxed);
        self.slot().map_or(self.inline_value().len() as u64 * u64::from(is_counted), ValueSlot::counted_bytes)
    }

    /// Whether there is another handle to this record.
    pub(crate) fn is_shared(&self) -> bool {
        ThinArc::strong_count(&self.0) > 1
    }

    /// Returns a copy with a different history. The cached value carries over.
    pub(crate) fn with_history(&self, history: History) -> Self {
        let details = Details { lease: self.lease(), content_type: self.content_type().clone(), history };
        self.with_details(details, self.has_lease_changed)
    }

    /// Returns a copy attached to this lease, which counts as changed even if it is the same. The cached value carries over.
    pub(crate) fn with_lease(&self, lease: LeaseId) -> Self {
        self.with_details(Details { lease, ..self.details().clone() }, true)
    }

    fn with_details(&self, details: Details, has_lease_changed: bool) -> Self {
        let slot = self.slot().map(ValueSlot::copy_uncounted);
        Self::from_parts(&self.0.slice, self.key().len(), self.head, details, slot, has_lease_changed)
    }

    /// The version that was the newest at `revision`.
    pub(crate) fn version_at(&self, revision: Revision) -> Option<VersionRef> {
        if self.head.main <= revision { Some(self.head.place()) } else { self.history().find_at_or_before(revision) }
    }

    pub(crate) fn is_live_at(&self, revision: Revision) -> bool {
        self.version_at(revision).is_some_and(|place| !place.tombstone)
    }

    /// Checks whether a version is indexed and still visible: it can be read at `compacted` or later, or it is a delete
    /// at `compacted` itself, whose event is kept with the others of that revision.
    pub(crate) fn is_version_retained(&self, main: Revision, sub: u32, compacted: Revision) -> bool {
        let head = self.head.place();
        if (head.main, head.sub) == (main, sub) {
            return !head.tombstone || main >= compacted;
        }
        let Some((place, next)) = self.history().find_exact(main) else { return false };
        let superseded_at = next.unwrap_or(self.head.main);
        place.sub == sub && if place.tombstone { main >= compacted } else { superseded_at > compacted }
    }

    /// True if this version is indexed.
    pub(crate) fn has_version(&self, main: Revision, sub: u32) -> bool {
        (self.head.main, self.head.sub) == (main, sub)
            || self.history().find_exact(main).is_some_and(|(place, _)| place.sub == sub)
    }

    /// Returns the version before the one at `main`. `create` and `version` are that one's create revision and version
    /// number.
    pub(crate) fn previous_version(&self, main: Revision, create: Revision, version: i64) -> Option<VersionRef> {
        // Each write since the key's creation added one version, so the position can be computed unless the key was
        // deleted since. That avoids a search, which slows down as versions accumulate.
        let later = usize::try_from(self.head.version - version).ok().filter(|_| self.head.create == create);
        let at = later.and_then(|later| self.history().len().checked_sub(later + 1));
        let next = |at: &usize| self.history().entry(at + 1).map_or(self.head.main, |next| next.main);
        match at.filter(|at| next(at) == main) {
            Some(at) => Some(self.history().get(at)),
            None => self.version_at(main - 1),
        }
    }

    /// Versions from the newest to the oldest.
    pub(crate) fn versions(&self) -> impl Iterator<Item = VersionRef> + '_ {
        std::iter::once(self.head.place()).chain((0..self.history().len()).rev().map(|at| self.history().get(at)))
    }

    /// Like `versions`, but starts at the version that was current at `revision`.
    pub(crate) fn versions_upto(&self, revision: Revision) -> impl Iterator<Item = VersionRef> + '_ {
        let head = Some(self.head.place()).filter(|head| head.main <= revision);
        let older = if head.is_some() { self.history().len() } else { self.history().count_upto(revision) };
        head.into_iter().chain((0..older).rev().map(|at| self.history().get(at)))
    }

    /// Counts the oldest versions in the history for which `is_version_retained` is false.
    pub(crate) fn count_compacted_versions(&self, compacted: Revision) -> usize {
        // The common case, which costs one lookup.
        if self.history().entry(0).is_none_or(|oldest| oldest.main > compacted) {
            return 0;
        }
        // The version current at `compacted` stays if it is a put, or was written there.
        let upto = self.history().count_upto(compacted);
        if self.head.main <= compacted {
            return upto;
        }
        match upto.checked_sub(1).map(|newest| (newest, self.history().get(newest))) {
            Some((newest, place)) if !place.tombstone || place.main == compacted => newest,
            _ => upto,
        }
    }

    /// Returns what compaction removes because of the write at `main`: how many of the oldest versions, and whether the
    /// whole key goes. The version at `main` may go too, unless `main` is the compacted revision itself.
    pub(crate) fn plan_trim(&self, main: Revision, compacted: Revision) -> (usize, bool) {
        let upto = compacted.min(main + 1);
        (self.count_compacted_versions(upto), self.head.main < upto && !self.head.is_live())
    }
}

/// A key's older versions, oldest first. Most keys have none. A put copies the newest few and shares the rest.
#[derive(Debug, Clone, Default)]
pub(crate) enum History {
    #[default]
    None,
    One(Entry),
    Few(Box<[Entry]>),
    Many(Box<LongHistory>),
}

/// More than `FEW_MAX` versions.
#[derive(Debug, Clone)]
pub(crate) struct LongHistory {
    /// A copy of the first entry of `older`. Most writes read it, and the original is far away in memory.
    oldest: Option<Entry>,
    /// The older versions. `newest` is moved here once it has `FEW_MAX` entries, because copying a node of this vector
    /// costs more than copying those.
    older: Arc<Vector<Entry>>,
    /// The newest 1 to `FEW_MAX` versions.
    newest: SmallVec<Entry, FEW_MAX>,
}

impl LongHistory {
    fn new(older: Vector<Entry>, newest: SmallVec<Entry, FEW_MAX>) -> Self {
        Self { oldest: older.front().copied(), older: Arc::new(older), newest }
    }

    /// Builds a history from `entries`, which must not be empty.
    fn from_entries(entries: impl Iterator<Item = Entry>) -> Self {
        let mut older: Vector<Entry> = entries.collect();
        let newest = older.pop_back().into_iter().collect();
        Self::new(older, newest)
    }

    fn len(&self) -> usize {
        self.older.len() + self.newest.len()
    }

    fn get(&self, at: usize) -> Option<Entry> {
        if at == 0 && self.oldest.is_some() {
            return self.oldest;
        }
        match at.checked_sub(self.older.len()) {
            None => self.older.get(at).copied(),
            Some(at) => self.newest.get(at).copied(),
        }
    }

    fn with_appended(&self, new: Entry) -> Self {
        if self.newest.len() < FEW_MAX {
            let mut newest = self.newest.clone();
            newest.push(new);
            return Self { oldest: self.oldest, older: self.older.clone(), newest };
        }
        let mut older = Vector::clone(&self.older);
        older.extend(self.newest.iter().copied());
        Self::new(older, SmallVec::from([new]))
    }

    /// Returns a copy without the first `count` entries of `older`.
    fn without_oldest(&self, count: usize) -> Self {
        Self::new(self.older.skip(count), self.newest.clone())
    }
}

const FEW_MAX: usize = 16;

/// A `VersionRef` packed into 16 bytes. The lowest bit of `sub_and_kind` marks a tombstone.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Entry {
    main: Revision,
    sub_and_kind: u64,
}

impl Entry {
    fn new(place: VersionRef) -> Self {
        Self { main: place.main, sub_and_kind: u64::from(place.sub) << 1 | u64::from(place.tombstone) }
    }

    fn place(self) -> VersionRef {
        let sub = u32::try_from(self.sub_and_kind >> 1).unwrap_or(u32::MAX);
        VersionRef { main: self.main, sub, tombstone: self.sub_and_kind & 1 == 1 }
    }
}

impl History {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::None => 0,
            Self::One(_) => 1,
            Self::Few(few) => few.len(),
            Self::Many(many) => many.len(),
        }
    }

    fn entry(&self, at: usize) -> Option<Entry> {
        #[cfg(test)]
        tests::LOOKS.set(tests::LOOKS.get() + 1);
        match self {
            Self::None => None,
            Self::One(one) => (at == 0).then_some(*one),
            Self::Few(few) => few.get(at).copied(),
            Self::Many(many) => many.get(at),
        }
    }

    pub(crate) fn get(&self, at: usize) -> VersionRef {
        self.entry(at).expect("a position below len").place()
    }

    /// How many versions have `main <= revision`.
    pub(crate) fn count_upto(&self, revision: Revision) -> usize {
        let (mut low, mut high) = (0, self.len());
        while low < high {
            let middle = low.midpoint(high);
            if self.get(middle).main <= revision { low = middle + 1 } else { high = middle }
        }
        low
    }

    fn find_at_or_before(&self, revision: Revision) -> Option<VersionRef> {
        self.count_upto(revision).checked_sub(1).map(|at| self.get(at))
    }

    /// The version at exactly `main`, and the revision of the one after it in the history.
    fn find_exact(&self, main: Revision) -> Option<(VersionRef, Option<Revision>)> {
        let at = self.count_upto(main).checked_sub(1)?;
        let place = self.get(at);
        (place.main == main).then(|| (place, self.entry(at + 1).map(|next| next.main)))
    }

    pub(crate) fn from_versions(places: impl ExactSizeIterator<Item = VersionRef>) -> Self {
        match places.len() {
            0 => Self::None,
            1 => places.map(Entry::new).next().map_or(Self::None, Self::One),
            count if count <= FEW_MAX => Self::Few(places.map(Entry::new).collect()),
            _ => Self::Many(Box::new(LongHistory::from_entries(places.map(Entry::new)))),
        }
    }

    pub(crate) fn with_appended(&self, place: VersionRef) -> Self {
        let new = Entry::new(place);
        match self {
            Self::None => Self::One(new),
            Self::One(one) => Self::Few(Box::new([*one, new])),
            Self::Few(few) if few.len() < FEW_MAX => Self::Few(few.iter().copied().chain([new]).collect()),
            Self::Few(few) => Self::Many(Box::new(LongHistory::from_entries(few.iter().copied().chain([new])))),
            Self::Many(many) => Self::Many(Box::new(many.with_appended(new))),
        }
    }

    pub(crate) fn without_oldest(&self, count: usize) -> Self {
        let left = self.len().saturating_sub(count);
        match self {
            Self::Many(many) if left > FEW_MAX => Self::Many(Box::new(many.without_oldest(count))),
            _ => Self::from_versions((self.len() - left..self.len()).map(|at| self.get(at))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    thread_local! {
        /// Counts lookups of history entries.
        pub(super) static LOOKS: Cell<usize> = const { Cell::new(0) };
    }

    fn version_at_revision(main: Revision, tombstone: bool) -> VersionRef {
        VersionRef { main, sub: 7, tombstone }
    }

    #[test]
    fn every_form_of_history_agrees_with_a_vector() {
        let mut history = History::default();
        let mut model: Vec<VersionRef> = Vec::new();
        for step in 0..200_i64 {
            let next = version_at_revision(step * 3 + 2, step % 5 == 4);
            history = history.with_appended(next);
            model.push(next);
            for drop in [0, 1, model.len() / 2, model.len()] {
                let short = history.without_oldest(drop);
                assert_eq!((0..short.len()).map(|at| short.get(at)).collect::<Vec<_>>(), model[drop..]);
            }
            for revision in [0, step, step * 3 + 1, step * 3 + 2, 1000] {
                assert_eq!(history.find_at_or_before(revision), model.iter().rfind(|p| p.main <= revision).copied());
                assert_eq!(
                    history.find_exact(revision).map(|f| f.0),
                    model.iter().find(|p| p.main == revision).copied()
                );
            }
        }
    }

    /// Builds a key with this many writes. Also returns each write's revision, create revision and version.
    fn build_key_with_writes(writes: i64, deletes_every: i64) -> (KeyRecord, Vec<(Revision, Revision, i64)>) {
        let (mut history, mut told, mut newest) = (History::default(), Vec::new(), (0, 0, 0));
        for main in (1..=writes).map(|write| 3 * write) {
            if newest.0 > 0 {
                history = history.with_appended(version_at_revision(newest.0, newest.2 == 0));
            }
            newest = match newest {
                _ if main % deletes_every == 0 => (main, 0, 0),
                (_, _, 0) => (main, main, 1),
                (_, create, version) => (main, create, version + 1),
            };
            told.push(newest);
        }
        let (main, create, version) = newest;
        let head = Head { main, create, version, hash: [0; 2], value_size: 0, sub: 7 };
        (KeyRecord::new(b"", head, Details { history, ..Details::default() }, Caching::Later), told)
    }

    #[test]
    fn previous_version_matches_a_binary_search() {
        let (key, told) = build_key_with_writes(200, 3 * 41);
        for dropped in [0, 1, 50, 170, 199] {
            let key = key.with_history(key.history().without_oldest(dropped));
            for (main, create, version) in &told {
                assert_eq!(
                    key.previous_version(*main, *create, *version),
                    key.version_at(main - 1),
                    "{main} without {dropped}"
                );
            }
        }
    }

    #[test]
    fn previous_version_lookup_takes_constant_time() {
        for writes in [100, 10_000] {
            let (key, told) = build_key_with_writes(writes, i64::MAX);
            LOOKS.set(0);
            for (main, create, version) in &told[1..] {
                assert_eq!(key.previous_version(*main, *create, *version), Some(version_at_revision(main - 3, false)));
            }
            assert!(LOOKS.get() <= 2 * told.len(), "{} looks for {writes} versions", LOOKS.get());
        }
    }

    #[test]
    fn key_record_stays_within_its_size_budget() {
        assert_eq!(size_of::<Entry>(), 16);
        assert_eq!((size_of::<KeyFields>(), size_of::<Details>(), size_of::<ValueSlot>()), (72, 48, 48));
    }

    #[test]
    fn cached_value_carries_over_to_copies_wherever_it_is_kept() {
        for value in ["", "value"].map(Bytes::from) {
            for caching in [Caching::Inline(&value), Caching::Slot(value.clone())] {
                let value_size = u32::try_from(value.len()).unwrap();
                let head = Head { main: 2, create: 2, version: 1, hash: [0; 2], value_size, sub: 0 };
                let record = KeyRecord::new(b"name", head, Details::default(), caching);
                let copy = record.with_lease(7).with_history(History::None);
                assert_eq!((copy.key(), copy.find_cached_value()), (&b"name"[..], Some(value.clone())));
                assert_eq!((copy.lease(), copy.has_lease_changed, record.has_lease_changed), (7, true, false));
            }
        }
    }
}
