//! The reads that accept the right `read-masked`. The methods of `View` itself accept only the full right.
//!
//! Invariants: a secret is masked before its bytes count toward a page's limit, so the length of a page does not reveal
//! its size. A request whose outcome would depend on a masked value is refused. This module must not know what makes a
//! key secret.

use super::authority::{Authorized, NeedsRights};
use super::range::estimate_reply_bytes;
use super::{ReadSource, View, iter_live_keys};
use crate::state::index::Direction;
use bytes::Bytes;
use std::fmt::Debug;
use tenure_model::log::{Op, ReplyBudget, ReplyLimit, Txn};
use tenure_model::{
    Caller, ChangesOp, ChangesPage, CompareTarget, DiffOp, DiffPage, Failure, HistoryOp, HistoryPage, KeyPattern,
    KeyRange, KeyValue, ListOp, ListPage, RangeOp, RangeReply, Rejection, Revision,
};

/// Decides which versions a caller must not see.
pub trait Mask: Debug {
    fn hides(&self, key: &[u8], written_at: Revision) -> bool;

    fn apply_to(&self, kv: KeyValue) -> KeyValue {
        if self.hides(&kv.key, kv.mod_revision) { kv.into_masked() } else { kv }
    }
}

/// A view as one caller sees it. If the caller has the full right to what it reads, the mask is never asked.
#[derive(Debug)]
pub struct MaskedView<'a, M> {
    view: &'a View,
    caller: &'a Caller,
    mask: M,
}

impl<'a, M: Mask> MaskedView<'a, M> {
    pub fn new(view: &'a View, caller: &'a Caller, mask: M) -> Self {
        Self { view, caller, mask }
    }

    pub(crate) fn authorize<'r, T: NeedsRights>(
        &self,
        request: &'r T,
    ) -> Result<(ReadSource<'_>, Authorized<&'r T>), Rejection> {
        let source = self.view.read_source();
        if let Ok(request) = self.view.authorize(self.caller, request) {
            return Ok((source, request));
        }
        let request = self.view.authorizer().authorize_masked(self.caller, request)?;
        Ok((ReadSource { mask: Some(&self.mask), ..source }, request))
    }

    pub fn range(&self, op: &RangeOp) -> Result<RangeReply, Failure> {
        self.range_within(op, None)
    }

    pub fn range_within(&self, op: &RangeOp, limit: Option<ReplyLimit>) -> Result<RangeReply, Failure> {
        let (source, op) = self.authorize(op)?;
        Ok(source.read_range(op, &mut ReplyBudget::new(limit))?)
    }

    /// Reads one key at `revision`, or at the newest revision if that is 0.
    pub fn get(&self, key: &Bytes, revision: Revision) -> Result<Option<KeyValue>, Failure> {
        Ok(self.range(&RangeOp { revision, ..RangeOp::at_latest_revision(KeyRange::key(key.clone())) })?.kvs.pop())
    }

    pub fn list(&self, op: &ListOp) -> Result<ListPage, Failure> {
        let (source, op) = self.authorize(op)?;
        Ok(source.list_keys(op)?)
    }

    /// Lists the keys that match `pattern`. The caller needs the same rights as for listing the whole range.
    pub fn search(&self, op: &ListOp, pattern: &KeyPattern) -> Result<ListPage, Failure> {
        let (source, op) = self.authorize(op)?;
        Ok(source.search_keys(op, pattern)?)
    }

    pub fn history(&self, op: &HistoryOp) -> Result<Option<HistoryPage>, Failure> {
        let (source, op) = self.authorize(op)?;
        Ok(source.read_key_history(op)?)
    }

    pub fn changes(&self, op: &ChangesOp) -> Result<ChangesPage, Failure> {
        let (source, op) = self.authorize(op)?;
        Ok(source.list_changes(op)?)
    }

    /// With `allows_loss`, a current value at `op.from` may be lost. It then has only its size, and always differs.
    pub fn diff(&self, op: &DiffOp, allows_loss: bool) -> Result<DiffPage, Failure> {
        let (source, op) = self.authorize(op)?;
        Ok(source.diff(op, allows_loss)?)
    }

    /// Like `diff` with `allows_loss`, but leaves it to the caller to check the right to each key that it returns.
    pub fn diff_unchecked(&self, op: &DiffOp) -> Result<DiffPage, Failure> {
        let source = ReadSource { mask: Some(&self.mask), ..self.view.read_source() };
        Ok(source.diff(self.view.authorize(&Caller::System, op)?, true)?)
    }

    /// Estimates the memory that the reply to a range takes. It is 0 if the caller may not read the range.
    pub fn estimate_reply_bytes(&self, op: &RangeOp) -> u64 {
        if op.count_only { 0 } else { self.authorize(op).map_or(0, |(source, _)| estimate_reply_bytes(&source, op)) }
    }
}

impl ReadSource<'_> {
    pub(super) fn hides(&self, key: &[u8], written_at: Revision) -> bool {
        self.mask.is_some_and(|mask| mask.hides(key, written_at))
    }

    pub(crate) fn reject_hidden_compares(&self, txn: &Txn) -> Result<(), Rejection> {
        for compare in txn.compares.iter().filter(|compare| matches!(compare.target, CompareTarget::Value(_))) {
            let mut keys = iter_live_keys(self.root, &compare.range, Direction::Forward, self.newest, 0);
            if let Some(hidden) = keys.find(|live| self.hides(live.key.key(), live.place.main)) {
                return Err(Rejection::secret_hidden(&hidden.key.copy_key()));
            }
        }
        txn.success.iter().chain(&txn.failure).try_for_each(|op| match op {
            Op::Txn(inner) => self.reject_hidden_compares(inner),
            _ => Ok(()),
        })
    }
}
