//! Paged reads: listings, a key's history, recent changes and diffs.

use super::limits::LIST_PAGE_BYTES_MAX;
use super::{DeleteReason, KeyRange, KeyValue, RangeSort, Revision, SortOrder, Stamp};
use bytes::Bytes;

#[derive(Debug, Clone)]
pub struct ListOp {
    /// The whole requested range. `count` refers to this range, not to the page.
    pub range: KeyRange,
    /// Where this page starts (from a cursor): the first key at or after it; for a descending
    /// listing the first key strictly before it.
    pub resume: Option<Bytes>,
    /// The revision to read at. 0 means the newest.
    pub revision: Revision,
    pub limit: u64,
    /// The page ends once keys and values exceed this many bytes. It always has at least one entry.
    pub bytes_max: usize,
    pub keys_only: bool,
    /// Also count the whole range.
    pub count: bool,
    /// Return only the count.
    pub count_only: bool,
    /// Group keys by the part up to the first delimiter after `prefix_len` bytes.
    pub delimiter: Option<Delimiter>,
    pub modified_after: Option<Revision>,
    pub order: SortOrder,
    /// The sort field. Only listings sorted by `Key` can be resumed.
    pub sort: RangeSort,
}

impl ListOp {
    /// Returns a read of the first page of `range` at the newest revision, in key order.
    #[must_use]
    pub fn at_latest_revision(range: KeyRange, limit: u64) -> Self {
        Self {
            range,
            resume: None,
            revision: 0,
            limit,
            bytes_max: LIST_PAGE_BYTES_MAX,
            keys_only: false,
            count: false,
            count_only: false,
            delimiter: None,
            modified_after: None,
            order: SortOrder::Ascending,
            sort: RangeSort::Key,
        }
    }
}

#[derive(Debug, Clone)]
pub struct Delimiter {
    pub bytes: Bytes,
    /// The length of the listing's prefix. The search for the delimiter starts after it.
    pub prefix_len: usize,
}

#[derive(Debug, Clone, Default)]
pub struct ListPage {
    pub items: Vec<KeyValue>,
    /// Common prefixes, when a delimiter was given. They count towards `limit`.
    pub prefixes: Vec<Bytes>,
    pub count: Option<u64>,
    /// Where the next page resumes; `None` at the end.
    pub next: Option<Bytes>,
    /// Whether more entries follow this page. If so, `next` is set, unless the sort order cannot be resumed.
    pub more: bool,
    /// The revision the page was read at.
    pub revision: Revision,
}

#[derive(Debug, Clone)]
pub struct HistoryOp {
    pub key: Bytes,
    pub limit: u64,
    /// Only versions strictly before this revision.
    pub before: Option<Revision>,
    pub keys_only: bool,
}

#[derive(Debug, Clone, Default)]
pub struct HistoryPage {
    pub compacted_revision: Revision,
    pub items: Vec<HistoryItem>,
    pub more: bool,
}

#[derive(Debug, Clone)]
pub enum HistoryItem {
    Put(KeyValue, Stamp),
    Delete { revision: Revision, reason: DeleteReason, stamp: Stamp },
}

/// A read of the changes to any key in a range, newest first.
#[derive(Debug, Clone)]
pub struct ChangesOp {
    pub range: KeyRange,
    /// Only changes before this position: a revision, and the index of a write within it.
    pub before: Option<(Revision, u32)>,
    pub limit: u64,
    pub keys_only: bool,
}

#[derive(Debug, Clone, Default)]
pub struct ChangesPage {
    pub compacted_revision: Revision,
    pub items: Vec<Changed>,
    /// Where the next page resumes; `None` at the end.
    pub next: Option<(Revision, u32)>,
}

#[derive(Debug, Clone)]
pub struct Changed {
    pub key: Bytes,
    pub item: HistoryItem,
}

/// A read of the differences in a range between two revisions. `from` may be before or after `to`.
#[derive(Debug, Clone)]
pub struct DiffOp {
    pub range: KeyRange,
    pub from: Revision,
    pub to: Revision,
    /// Where this page starts.
    pub resume: Option<Bytes>,
    pub limit: u64,
    /// The page ends once keys and values exceed this many bytes. It always has room for one difference.
    pub bytes_max: usize,
}

#[derive(Debug, Clone, Default)]
pub struct DiffPage {
    /// The differences. May be empty if every key on this page was changed back to its earlier state.
    pub items: Vec<Difference>,
    pub next: Option<Bytes>,
}

/// A key whose value or content type differs, or that exists at one of the revisions only.
#[derive(Debug, Clone)]
pub struct Difference {
    pub key: Bytes,
    pub before: Option<KeyValue>,
    pub after: Option<KeyValue>,
    /// The revision and stamp of the key's newest change between the two revisions.
    pub revision: Revision,
    pub stamp: Stamp,
}
