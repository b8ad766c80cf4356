//! Executes the individual write operations of a transaction.

use super::patch::{self, PatchError};
use super::txn_in_progress::OpenTxn;
use super::write::KeyWrite;
use crate::error::MachineError;
use crate::levels;
use crate::read::authority::Authorized;
use crate::read::iter_live_keys;
use crate::state::index::{Direction, KeyRecord};
use bytes::Bytes;
use tenure_model::key::REVISION_KEY;
use tenure_model::limits::REVISION_JUMP_MAX;
use tenure_model::log::{Op, OpReply, ReplyEncoding};
use tenure_model::{DeleteReason, KeyRange, KeyValue, LeaseChoice, PutOp, Rejection};

const JSON: &str = "application/json";

impl OpenTxn<'_> {
    pub(super) fn apply_write_op(&mut self, op: Authorized<&Op>, operation: u32) -> Result<OpReply, MachineError> {
        match op.get() {
            Op::Put(put) => self.apply_put(put),
            Op::Delete { range, prev_kv } => self.apply_delete(range, *prev_kv),
            Op::MergePatch { key, patch, prev_kv, lease } => self.apply_merge_patch(key, patch, *prev_kv, *lease),
            Op::Add { key, by, initial, min, max, clamp, lease } => {
                let bounds = CounterBounds { min: *min, max: *max, clamp: *clamp };
                self.add_to_counter(key, *by, *initial, &bounds, *lease, operation)
            }
            Op::RateTake { key, rate, cost, lease } => self.take_rate_permits(key, *rate, *cost, *lease),
            Op::Session { id, ttl_ms, label, unless } => self.grant_session_lease(*id, *ttl_ms, label, unless.as_ref()),
            Op::Txn(_) | Op::Range(_) => Err(MachineError::invariant("not a write")),
        }
    }

    /// Returns a key's index entry, even if the key is deleted.
    pub(super) fn find_index_entry(&self, key: &[u8]) -> Option<KeyRecord> {
        self.machine.root.index.get(key).cloned()
    }

    fn read_prev_kv(&mut self, old: Option<&KeyRecord>, wanted: bool) -> Result<Option<KeyValue>, MachineError> {
        let Some(old) = old.filter(|_| wanted) else { return Ok(None) };
        let kv = self.read_source().read_key_value(old, old.head.place(), false)?;
        Ok(Some(self.reply_budget.count_entry(kv)?))
    }

    fn apply_delete(&mut self, range: &KeyRange, prev_kv: bool) -> Result<OpReply, MachineError> {
        if prev_kv {
            // The index has the sizes, so values that cannot fit are neither read nor deleted.
            let mut budget = self.reply_budget;
            for live in iter_live_keys(&self.machine.root, range, Direction::Forward, self.main, 0) {
                budget.count_bytes(ReplyEncoding::ENTRY_BYTES + u64::from(live.key.head.value_size))?;
            }
        }
        let removed = self.delete_range(range, DeleteReason::Deleted, prev_kv)?;
        let prev = removed.kvs.into_iter().map(|kv| self.reply_budget.count_entry(kv)).collect::<Result<_, _>>()?;
        Ok(OpReply::Delete { deleted: removed.deleted, prev })
    }

    /// Moves this transaction ahead to the revision that `value` names, unless it has written something already.
    fn jump_to_revision(&mut self, value: &[u8]) -> Result<(), Rejection> {
        let numbers = &mut self.machine.root.numbers;
        let can_jump = numbers.feature_level >= levels::REVISION_JUMPS && self.superseded.is_empty();
        let wanted = str::from_utf8(value).ok().and_then(|text| text.parse().ok());
        let Some(wanted) = wanted.filter(|wanted| can_jump && *wanted > self.main) else { return Ok(()) };
        if wanted > REVISION_JUMP_MAX {
            let problem = format!("the revision can be raised to {REVISION_JUMP_MAX} at most");
            return Err(Rejection::invalid("value", problem));
        }
        // If there is no history to keep, the skipped revisions count as compacted. Clients that hold one then list
        // again.
        if self.machine.root.timeline.is_empty() {
            numbers.compacted = wanted;
        }
        self.main = wanted;
        Ok(())
    }

    fn apply_put(&mut self, put: &PutOp) -> Result<OpReply, MachineError> {
        if put.key == REVISION_KEY {
            self.jump_to_revision(&put.value)?;
        }
        let indexed = self.find_index_entry(&put.key);
        let old = filter_live(indexed.as_ref());
        if put.lease == LeaseChoice::KeepOfExisting && old.is_none() {
            return Err(Rejection::KeyNotFound { key: put.key.clone() }.into());
        }
        let prev = self.read_prev_kv(old, put.prev_kv)?;
        let (value, content_type) = if put.ignore_value {
            let old = old.ok_or_else(|| Rejection::KeyNotFound { key: put.key.clone() })?;
            (self.read_source().read_current_value(old)?, old.content_type().clone())
        } else {
            self.check_value_size(put.value.len(), 0)?;
            let declared = put.content_type.as_deref().map(|declared| self.machine.content_types.intern(declared));
            (put.value.clone(), declared)
        };
        let written =
            self.write_key(KeyWrite { key: &put.key, old: indexed.as_ref(), value, content_type, lease: put.lease })?;
        Ok(OpReply::Put {
            key: written.key,
            version: written.version,
            created: written.version == 1,
            lease: written.lease,
            prev,
        })
    }

    /// Checks a value against the size limit. A value that is already over the limit is accepted if it does not grow.
    pub(super) fn check_value_size(&self, bytes: usize, before: usize) -> Result<(), Rejection> {
        let number = |count| u64::try_from(count).unwrap_or(u64::MAX);
        match self.machine.root.value_bytes_max {
            Some(limit) if number(bytes) > limit && bytes > before => {
                Err(Rejection::TooLarge { bytes: number(bytes), limit })
            }
            _ => Ok(()),
        }
    }

    fn add_to_counter(
        &mut self,
        key: &Bytes,
        by: i64,
        initial: i64,
        bounds: &CounterBounds,
        lease: LeaseChoice,
        operation: u32,
    ) -> Result<OpReply, MachineError> {
        let indexed = self.find_index_entry(key);
        let old = filter_live(indexed.as_ref());
        let (previous, content_type) = match old {
            None => (initial, None),
            Some(old) => {
                let stored = self.read_source().read_current_value(old)?;
                let previous = parse_counter(&stored).ok_or_else(|| Rejection::NotACounter { key: key.clone() })?;
                (previous, old.content_type().clone())
            }
        };
        let (value, clamped) = bounds.add_within_bounds(previous, by).map_err(|error| match error {
            AddError::Overflow => Rejection::Overflow { key: key.clone() },
            AddError::OutOfRange => Rejection::OutOfRange {
                key: key.clone(),
                current: previous,
                min: bounds.min,
                max: bounds.max,
                operation,
            },
        })?;
        let written = self.write_key(KeyWrite {
            key,
            old: indexed.as_ref(),
            value: value.to_string().into(),
            content_type,
            lease,
        })?;
        Ok(OpReply::Add {
            key: written.key,
            value,
            previous,
            existed: old.is_some(),
            clamped,
            version: written.version,
            lease: written.lease,
        })
    }

    fn apply_merge_patch(
        &mut self,
        key: &Bytes,
        patch: &Bytes,
        prev_kv: bool,
        lease: LeaseChoice,
    ) -> Result<OpReply, MachineError> {
        let indexed = self.find_index_entry(key);
        let old = filter_live(indexed.as_ref()).ok_or_else(|| Rejection::KeyNotFound { key: key.clone() })?;
        let prev = self.read_prev_kv(Some(old), prev_kv)?;
        let stored = self.read_source().read_current_value(old)?;
        let value = patch::merge(&stored, patch).map_err(|error| match error {
            PatchError::Target => Rejection::NotJson { key: key.clone() },
            PatchError::Patch => Rejection::invalid("patch", "not JSON, or nested too deep"),
        })?;
        self.check_value_size(value.len(), stored.len())?;
        let content_type = old.content_type().clone().unwrap_or_else(|| self.machine.content_types.intern(JSON));
        let written = self.write_key(KeyWrite {
            key,
            old: indexed.as_ref(),
            value: value.into(),
            content_type: Some(content_type),
            lease,
        })?;
        Ok(OpReply::MergePatch { key: written.key, version: written.version, lease: written.lease, prev })
    }
}

/// The key, if it exists.
fn filter_live(indexed: Option<&KeyRecord>) -> Option<&KeyRecord> {
    indexed.filter(|key| key.head.is_live())
}

/// Parses a counter: an optional minus sign and digits, within int64.
fn parse_counter(value: &[u8]) -> Option<i64> {
    if value.starts_with(b"+") {
        return None;
    }
    std::str::from_utf8(value).ok()?.parse().ok()
}

#[derive(Debug)]
struct CounterBounds {
    min: Option<i64>,
    max: Option<i64>,
    clamp: bool,
}

#[derive(Debug, PartialEq, Eq)]
enum AddError {
    Overflow,
    OutOfRange,
}

impl CounterBounds {
    /// Returns the sum and whether it was clamped. With clamping, a bound also catches a sum that would overflow.
    fn add_within_bounds(&self, previous: i64, by: i64) -> Result<(i64, bool), AddError> {
        let sum = i128::from(previous) + i128::from(by);
        let above_min = self.min.map_or(sum, |min| sum.max(min.into()));
        let within = self.max.map_or(above_min, |max| above_min.min(max.into()));
        if within != sum && !self.clamp {
            return Err(AddError::OutOfRange);
        }
        i64::try_from(within).map(|value| (value, within != sum)).map_err(|_| AddError::Overflow)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounded_add_reports_overflow_and_clamps_or_rejects() {
        let free = CounterBounds { min: None, max: None, clamp: false };
        assert_eq!(free.add_within_bounds(i64::MAX, 1), Err(AddError::Overflow));
        assert_eq!(free.add_within_bounds(i64::MIN, -1), Err(AddError::Overflow));
        assert_eq!(free.add_within_bounds(-3, 5), Ok((2, false)));
        let bounded = |clamp| CounterBounds { min: Some(0), max: Some(10), clamp };
        assert_eq!(bounded(false).add_within_bounds(9, 2), Err(AddError::OutOfRange));
        assert_eq!(bounded(false).add_within_bounds(1, -2), Err(AddError::OutOfRange));
        assert_eq!(bounded(false).add_within_bounds(9, 1), Ok((10, false)));
        assert_eq!(bounded(true).add_within_bounds(9, 2), Ok((10, true)));
        assert_eq!(bounded(true).add_within_bounds(1, -2), Ok((0, true)));
        assert_eq!(bounded(true).add_within_bounds(i64::MAX, i64::MAX), Ok((10, true)));
        let only_max = CounterBounds { min: None, max: Some(0), clamp: true };
        assert_eq!(only_max.add_within_bounds(i64::MIN, -1), Err(AddError::Overflow));
    }

    #[test]
    fn counter_must_be_plain_decimal_text() {
        for (text, value) in [("0", 0), ("-7", -7), ("9223372036854775807", i64::MAX), ("007", 7)] {
            assert_eq!(parse_counter(text.as_bytes()), Some(value));
        }
        for text in ["", "+1", " 1", "1 ", "1.0", "1e3", "9223372036854775808", "\u{661}"] {
            assert_eq!(parse_counter(text.as_bytes()), None, "{text:?}");
        }
    }
}
