//! Range reads with etcd's semantics: limit, filters, sorting and counts, at any readable revision.

use super::authority::Authorized;
use super::{ReadSource, detach_from_block};
use crate::error::MachineError;
use crate::state::index::{Direction, KeyRecord, VersionRef};
use crate::state::root::Root;
use crate::state::scalars::Numbers;
use bytes::Bytes;
use std::cmp::Ordering;
use tenure_model::log::{ReplyBudget, ReplyEncoding};
use tenure_model::{KeyRange, KeyValue, RangeOp, RangeReply, RangeSort, Rejection, Revision, SortOrder};

/// The bytes that an entry counts in addition to its key and value.
pub(super) const ENTRY_OVERHEAD_BYTES: usize = 64;

/// A key that exists at the revision being read, with its version at that revision.
#[derive(Clone, Copy)]
pub(crate) struct LiveKey<'a> {
    pub key: &'a KeyRecord,
    pub place: VersionRef,
}

/// Returns the keys of a range that exist at `revision`, in ascending or descending order.
pub(crate) fn iter_live_keys<'a>(
    root: &'a Root,
    range: &KeyRange,
    direction: Direction,
    revision: Revision,
    newer_than: Revision,
) -> impl Iterator<Item = LiveKey<'a>> + use<'a> {
    let mut parts = range.visible_parts();
    if direction == Direction::Backward {
        parts.reverse();
    }
    parts
        .into_iter()
        .flat_map(move |part| root.index.iter(&part, direction, newer_than).skip_deleted_by(revision))
        .filter_map(move |key| find_live_version(key, revision).filter(|live| live.place.main > newer_than))
}

pub(super) fn find_live_version(key: &KeyRecord, revision: Revision) -> Option<LiveKey<'_>> {
    let place = key.version_at(revision).filter(|place| !place.tombstone)?;
    Some(LiveKey { key, place })
}

pub(crate) fn count_live_keys(root: &Root, range: &KeyRange, revision: Revision) -> u64 {
    range.visible_parts().iter().map(|part| root.index.count_at_revision(part, revision)).sum()
}

/// Estimates the memory that the reply to a range takes, from the index alone. An older version counts with the size of
/// the key's newest. It is only the first reservation: `ReplyBudget` counts what the reply really holds.
pub(super) fn estimate_reply_bytes(source: &ReadSource<'_>, op: &RangeOp) -> u64 {
    let root = source.root;
    let Numbers { revision: newest, compacted, .. } = root.numbers;
    let revision = if (compacted.max(1)..newest).contains(&op.revision) { op.revision } else { newest };
    let reads_values = !op.keys_only || op.sort == RangeSort::Value;
    let measure = |live: LiveKey<'_>| {
        let candidate = Candidate { live, create: live.key.head.create, rank: 0, value: Bytes::new() };
        let has_value = reads_values && !source.hides(live.key.key(), live.place.main);
        let value_bytes = if has_value { u64::from(live.key.head.value_size) } else { 0 };
        let name_bytes = live.key.key().len() + live.key.content_type().as_deref().map_or(0, str::len);
        matches_revision_filters(op, &candidate).then_some(ReplyEncoding::ENTRY_BYTES + name_bytes as u64 + value_bytes)
    };
    if let Some(key) = op.range.single_key() {
        return root.index.get(key).and_then(|key| find_live_version(key, revision)).and_then(measure).unwrap_or(0);
    }
    let sizes = iter_live_keys(root, &op.range, choose_direction(op), revision, 0).filter_map(measure);
    // A sort by value reads all values before it applies the limit.
    let limit = if op.limit == 0 || op.sort == RangeSort::Value { u64::MAX } else { op.limit };
    let visited = if op.sort == RangeSort::Key { usize::try_from(limit).unwrap_or(usize::MAX) } else { usize::MAX };
    let (sum, largest) = sizes.take(visited).fold((0, 0), |(sum, largest), bytes| (sum + bytes, bytes.max(largest)));
    let bytes_max = if op.bytes_max == 0 || op.sort == RangeSort::Value { u64::MAX } else { op.bytes_max };
    sum.min(limit.saturating_mul(largest)).min(bytes_max.saturating_add(largest))
}

fn choose_direction(op: &RangeOp) -> Direction {
    match (op.sort, op.order) {
        (RangeSort::Key, SortOrder::Descending) => Direction::Backward,
        _ => Direction::Forward,
    }
}

impl ReadSource<'_> {
    pub(crate) fn read_range(
        &self,
        op: Authorized<&RangeOp>,
        budget: &mut ReplyBudget,
    ) -> Result<RangeReply, MachineError> {
        let op = op.get();
        let revision = self.resolve_read_revision(op.revision)?;
        if let Some(key) = op.range.single_key() {
            return self.read_single_key(key, op, revision, budget);
        }
        let count = count_live_keys(self.root, &op.range, revision);
        if op.count_only {
            return Ok(RangeReply { kvs: Vec::new(), count, more: false });
        }
        let limit = if op.limit == 0 { usize::MAX } else { usize::try_from(op.limit).unwrap_or(usize::MAX) };
        // A sort by value holds all values until the reply is built.
        let (mut found, mut sort_budget) = (Vec::new(), *budget);
        for live in iter_live_keys(self.root, &op.range, choose_direction(op), revision, 0) {
            let candidate = self.build_sort_candidate(live, op.sort, has_create_revision_filter(op))?;
            if !matches_revision_filters(op, &candidate) {
                continue;
            }
            // A match beyond the limit means that there are more.
            if op.sort == RangeSort::Key && found.len() == limit {
                let (kvs, _) = self.read_candidate_values(&found, op, budget)?;
                return Ok(RangeReply { kvs, count, more: true });
            }
            sort_budget.count_bytes(candidate.value.len() as u64)?;
            found.push(candidate);
        }
        sort_candidates(&mut found, op.sort, op.order);
        let more = found.len() > limit;
        found.truncate(limit);
        let (kvs, cut) = self.read_candidate_values(&found, op, budget)?;
        Ok(RangeReply { kvs, count, more: more || cut })
    }

    /// The fast path for a single key, which most reads are. It takes one index lookup.
    fn read_single_key(
        &self,
        key: &[u8],
        op: &RangeOp,
        revision: Revision,
        budget: &mut ReplyBudget,
    ) -> Result<RangeReply, MachineError> {
        let live = self.root.index.get(key).and_then(|key| find_live_version(key, revision));
        let mut reply = RangeReply { kvs: Vec::new(), count: u64::from(live.is_some()), more: false };
        let Some(live) = live.filter(|_| !op.count_only) else { return Ok(reply) };
        let candidate = self.build_sort_candidate(live, RangeSort::Key, has_create_revision_filter(op))?;
        if matches_revision_filters(op, &candidate) {
            reply.kvs.push(budget.count_entry(self.read_key_value(live.key, live.place, op.keys_only)?)?);
        }
        Ok(reply)
    }

    /// Reads the values of the keys found. Also returns whether `bytes_max` cut the result short.
    fn read_candidate_values(
        &self,
        found: &[Candidate<'_>],
        op: &RangeOp,
        budget: &mut ReplyBudget,
    ) -> Result<(Vec<KeyValue>, bool), MachineError> {
        let bytes_max =
            if op.bytes_max == 0 { usize::MAX } else { usize::try_from(op.bytes_max).unwrap_or(usize::MAX) };
        let (mut kvs, mut bytes) = (Vec::new(), 0_usize);
        for candidate in found {
            if bytes >= bytes_max {
                return Ok((kvs, true));
            }
            let kv = self.read_key_value(candidate.live.key, candidate.live.place, op.keys_only)?;
            bytes = bytes.saturating_add(ENTRY_OVERHEAD_BYTES + kv.key.len() + kv.value.len());
            kvs.push(budget.count_entry(kv)?);
        }
        Ok((kvs, false))
    }

    /// Collects the fields needed for sorting and filtering. Reads the record only if the index lacks them.
    pub(super) fn build_sort_candidate<'a>(
        &self,
        live: LiveKey<'a>,
        sort: RangeSort,
        needs_create: bool,
    ) -> Result<Candidate<'a>, MachineError> {
        if sort == RangeSort::Value && self.hides(live.key.key(), live.place.main) {
            return Err(Rejection::secret_hidden(&live.key.copy_key()).into());
        }
        let head = &live.key.head;
        let mut candidate = Candidate { live, create: head.create, rank: 0, value: Bytes::new() };
        let is_head = head.place() == live.place;
        let from_record = sort == RangeSort::Value
            || !is_head && (needs_create || matches!(sort, RangeSort::Create | RangeSort::Version));
        let mut version = head.version;
        if from_record && is_head {
            candidate.value = self.read_current_value(live.key)?;
        } else if from_record {
            let record = self.fetch_record(live.place)?;
            candidate.create = record.create_revision;
            version = record.version;
            if sort == RangeSort::Value {
                candidate.value = detach_from_block(&record.value);
            }
        }
        candidate.rank = match sort {
            RangeSort::Key | RangeSort::Value => 0,
            RangeSort::Version => version,
            RangeSort::Create => candidate.create,
            RangeSort::Mod => live.place.main,
        };
        Ok(candidate)
    }
}

pub(super) struct Candidate<'a> {
    pub(super) live: LiveKey<'a>,
    create: Revision,
    rank: i64,
    value: Bytes,
}

fn has_create_revision_filter(op: &RangeOp) -> bool {
    op.min_create_revision != 0 || op.max_create_revision != 0
}

fn matches_revision_filters(op: &RangeOp, candidate: &Candidate<'_>) -> bool {
    let within = |at: Revision, min: Revision, max: Revision| (min == 0 || at >= min) && (max == 0 || at <= max);
    within(candidate.live.place.main, op.min_mod_revision, op.max_mod_revision)
        && within(candidate.create, op.min_create_revision, op.max_create_revision)
}

/// Sorts stably in both directions: ties stay in key order, as in etcd.
pub(super) fn sort_candidates(found: &mut [Candidate<'_>], by: RangeSort, order: SortOrder) {
    if by == RangeSort::Key {
        return;
    }
    let rising =
        |a: &Candidate<'_>, b: &Candidate<'_>| -> Ordering { a.rank.cmp(&b.rank).then_with(|| a.value.cmp(&b.value)) };
    match order {
        SortOrder::Ascending => found.sort_by(rising),
        SortOrder::Descending => found.sort_by(|a, b| rising(b, a)),
    }
}
