//! Key listings: paged by count and bytes, in either direction, and optionally one level of a hierarchy at a time.
//!
//! The keys below a delimiter are returned as one prefix and then skipped with a seek, however many there are.
//!
//! A search is a listing that skips the keys that do not match a pattern. Its page also ends once it has skipped many
//! keys, so a page may be empty although more follow.

use super::ReadSource;
use super::authority::Authorized;
use super::range::{ENTRY_OVERHEAD_BYTES, LiveKey, count_live_keys, iter_live_keys, sort_candidates};
use crate::error::MachineError;
use crate::state::index::Direction;
use bytes::Bytes;
use tenure_model::key::prefix_end;
use tenure_model::{Delimiter, KeyPattern, KeyRange, ListOp, ListPage, RangeSort, Revision, SortOrder};

/// The most keys that one page of a search skips, and the most bytes of their names.
const SKIPPED_KEYS_MAX: usize = 10_000;
const SKIPPED_BYTES_MAX: usize = 4 << 20;

impl ReadSource<'_> {
    pub(crate) fn list_keys(&self, op: Authorized<&ListOp>) -> Result<ListPage, MachineError> {
        let op = op.get();
        let revision = self.resolve_read_revision(op.revision)?;
        let mut page = ListPage { revision, ..ListPage::default() };
        if op.count || op.count_only {
            page.count = Some(count_live_keys(self.root, &op.range, revision));
        }
        if op.count_only {
            return Ok(page);
        }
        let mut filling = PageBuilder::new(page, op);
        if op.sort == RangeSort::Key {
            self.list_in_key_order(&mut filling, revision, None)?;
        } else {
            self.list_sorted(&mut filling, revision)?;
        }
        Ok(filling.page)
    }

    /// Lists the keys that match `pattern`, always in key order and without a count.
    pub(crate) fn search_keys(&self, op: Authorized<&ListOp>, pattern: &KeyPattern) -> Result<ListPage, MachineError> {
        let op = op.get();
        let revision = self.resolve_read_revision(op.revision)?;
        let mut filling = PageBuilder::new(ListPage { revision, ..ListPage::default() }, op);
        self.list_in_key_order(&mut filling, revision, Some(pattern))?;
        Ok(filling.page)
    }

    fn list_in_key_order(
        &self,
        filling: &mut PageBuilder<'_>,
        revision: Revision,
        pattern: Option<&KeyPattern>,
    ) -> Result<(), MachineError> {
        let op = filling.op;
        let direction = match op.order {
            SortOrder::Ascending => Direction::Forward,
            SortOrder::Descending => Direction::Backward,
        };
        let newer_than = op.modified_after.unwrap_or(0);
        let mut rest = RemainingRange::new(op);
        'seek: loop {
            let range = rest.range.clone();
            let visible = iter_live_keys(self.root, &range, direction, revision, newer_than);
            // The requested range decides whether a key is hidden, not the point where a page resumes.
            for live in visible.filter(|live| op.range.contains_visible(live.key.key())) {
                let is_match = pattern.is_none_or(|pattern| pattern.matches(live.key.key()));
                let ends_page = if is_match { filling.is_full() } else { !filling.can_skip_more() };
                if ends_page {
                    filling.page.next = Some(rest.next_page_cursor(direction));
                    filling.page.more = true;
                    return Ok(());
                }
                if !is_match {
                    filling.skipped_keys += 1;
                    filling.skipped_bytes += live.key.key().len();
                    rest.last_key = Some(live.key.key());
                    continue;
                }
                if let Some(group) =
                    op.delimiter.as_ref().and_then(|delimiter| find_common_prefix(delimiter, live.key.key()))
                {
                    rest.skip_common_prefix(&group, direction);
                    filling.add_common_prefix(group);
                    continue 'seek;
                }
                rest.last_key = Some(live.key.key());
                self.add_to_page(filling, live)?;
            }
            return Ok(());
        }
    }

    /// Lists in an order other than by key. Such a listing has only a first page.
    fn list_sorted(&self, filling: &mut PageBuilder<'_>, revision: Revision) -> Result<(), MachineError> {
        let op = filling.op;
        let mut found = Vec::new();
        for live in iter_live_keys(self.root, &op.range, Direction::Forward, revision, op.modified_after.unwrap_or(0)) {
            found.push(self.build_sort_candidate(live, op.sort, false)?);
        }
        sort_candidates(&mut found, op.sort, op.order);
        for candidate in found {
            if filling.is_full() {
                filling.page.more = true;
                return Ok(());
            }
            self.add_to_page(filling, candidate.live)?;
        }
        Ok(())
    }

    fn add_to_page(&self, filling: &mut PageBuilder<'_>, live: LiveKey<'_>) -> Result<(), MachineError> {
        let kv = self.read_key_value(live.key, live.place, filling.op.keys_only)?;
        filling.bytes += ENTRY_OVERHEAD_BYTES + kv.key.len() + kv.value.len();
        filling.page.items.push(kv);
        Ok(())
    }
}

struct PageBuilder<'a> {
    page: ListPage,
    bytes: usize,
    skipped_keys: usize,
    skipped_bytes: usize,
    op: &'a ListOp,
}

impl<'a> PageBuilder<'a> {
    fn new(page: ListPage, op: &'a ListOp) -> Self {
        Self { page, bytes: 0, skipped_keys: 0, skipped_bytes: 0, op }
    }

    fn can_skip_more(&self) -> bool {
        self.skipped_keys < SKIPPED_KEYS_MAX && self.skipped_bytes < SKIPPED_BYTES_MAX
    }

    fn is_full(&self) -> bool {
        let entries = self.page.items.len() + self.page.prefixes.len();
        let limit = usize::try_from(self.op.limit.max(1)).unwrap_or(usize::MAX);
        entries >= limit || entries > 0 && self.bytes >= self.op.bytes_max
    }

    fn add_common_prefix(&mut self, group: Bytes) {
        self.bytes += ENTRY_OVERHEAD_BYTES + group.len();
        self.page.prefixes.push(group);
    }
}

/// The part of the range that has not been visited yet.
struct RemainingRange<'a> {
    range: KeyRange,
    /// The last key returned or skipped since `range` was updated.
    last_key: Option<&'a [u8]>,
}

impl RemainingRange<'_> {
    fn new(op: &ListOp) -> Self {
        let mut range = op.range.clone();
        if let Some(resume) = &op.resume {
            match op.order {
                SortOrder::Ascending if *resume > range.start => range.start = resume.clone(),
                SortOrder::Descending if range.end.as_ref().is_none_or(|end| resume < end) => {
                    range.end = Some(resume.clone());
                }
                SortOrder::Ascending | SortOrder::Descending => {}
            }
        }
        Self { range, last_key: None }
    }

    fn skip_common_prefix(&mut self, group: &Bytes, direction: Direction) {
        self.last_key = None;
        match (direction, prefix_end(group)) {
            (Direction::Forward, Some(end)) => self.range.start = end,
            // Nothing can come after such a group.
            (Direction::Forward, None) => self.range.end = Some(self.range.start.clone()),
            (Direction::Backward, _) => self.range.end = Some(group.clone()),
        }
    }

    fn next_page_cursor(&self, direction: Direction) -> Bytes {
        match (direction, self.last_key) {
            (Direction::Forward, None) => self.range.start.clone(),
            (Direction::Forward, Some(key)) => key.iter().copied().chain([0]).collect(),
            (Direction::Backward, None) => self.range.end.clone().unwrap_or_default(),
            (Direction::Backward, Some(key)) => Bytes::copy_from_slice(key),
        }
    }
}

/// Returns the key up to and including the first delimiter after the listing's prefix.
fn find_common_prefix(delimiter: &Delimiter, key: &[u8]) -> Option<Bytes> {
    if delimiter.bytes.is_empty() {
        return None;
    }
    let behind = key.get(delimiter.prefix_len..)?;
    let at = behind.windows(delimiter.bytes.len()).position(|window| window == &delimiter.bytes[..])?;
    Some(Bytes::copy_from_slice(&key[..delimiter.prefix_len + at + delimiter.bytes.len()]))
}
