//! Serves transactions that would write nothing in the current state. They need not go through the log.
//!
//! Invariant: a view gives the same reply as applying the transaction to its state would. This module must not know how
//! fresh the view is.

use super::compare::BranchPlan;
use super::txn_in_progress::set_reply_revision;
use crate::error::MachineError;
use crate::read::authority::{Authorized, AuthorizedOp};
use crate::read::{Mask, MaskedView, ReadSource, View};
use tenure_model::log::{Op, OpReply, ReplyBudget, Txn, TxnReply};
use tenure_model::{Caller, Failure};

impl View {
    /// Checks whether a transaction is authorised and would only read.
    pub fn would_only_read(&self, caller: &Caller, txn: &Txn) -> bool {
        let always_writes =
            txn.compares.is_empty() && !txn.success.iter().all(|op| matches!(op, Op::Range(_) | Op::Txn(_)));
        if always_writes {
            return false;
        }
        let Ok(txn) = self.authorize(caller, txn) else { return false };
        self.read_source().plan_branches(txn).is_ok_and(|plan| !plan.has_writes(txn))
    }

    /// Runs a read-only transaction. Returns `None` if it would write or is not authorised.
    ///
    /// # Errors
    /// As `range`.
    pub fn run_read_only_txn(&self, caller: &Caller, txn: &Txn) -> Result<Option<TxnReply>, Failure> {
        let Ok(txn) = self.authorize(caller, txn) else { return Ok(None) };
        self.read_source().run_read_only_txn(txn)
    }
}

impl<M: Mask> MaskedView<'_, M> {
    /// Runs a transaction that has no write in any branch.
    ///
    /// # Errors
    /// As `range`. A comparison with a hidden value is refused, also in a branch that would not run.
    pub fn run_read_only_txn(&self, txn: &Txn) -> Result<TxnReply, Failure> {
        let (source, authorized) = self.authorize(txn)?;
        source.reject_hidden_compares(txn)?;
        let reply = source.run_read_only_txn(authorized)?;
        reply.ok_or_else(|| Failure::Fault("a transaction that writes was run as a read".to_owned()))
    }
}

impl ReadSource<'_> {
    /// Returns `None` if the transaction would write.
    fn run_read_only_txn(&self, txn: Authorized<&Txn>) -> Result<Option<TxnReply>, Failure> {
        let plan = self.plan_branches(txn)?;
        if plan.has_writes(txn) {
            return Ok(None);
        }
        let mut budget = ReplyBudget::new(txn.get().reply_limit);
        let mut reply = plan.run_txn(txn, None, &mut |op, _| match op {
            AuthorizedOp::Range(range) => Ok(OpReply::Range(self.read_range(range, &mut budget)?)),
            AuthorizedOp::Write(_) | AuthorizedOp::Txn(_) => Err(MachineError::invariant("not a read")),
        })?;
        set_reply_revision(&mut reply, self.newest);
        Ok(Some(reply))
    }
}

impl BranchPlan {
    fn has_writes(&self, txn: Authorized<&Txn>) -> bool {
        let mut nested = self.nested.iter();
        txn.branch_ops(self.failed_if.is_empty()).any(|op| match op.classify() {
            AuthorizedOp::Txn(inner) => nested.next().is_none_or(|plan| plan.has_writes(inner)),
            AuthorizedOp::Range(_) => false,
            AuthorizedOp::Write(_) => true,
        })
    }
}
