//! Serves transactions that would write nothing in the current state. They need not go through the log.
//!
//! Invariant: a view gives the same reply as applying the transaction to its state would. This module must not know how
//! fresh the view is.

use super::compare::BranchPlan;
use super::txn_in_progress::set_reply_revision;
use crate::machine::error::MachineError;
use crate::machine::read::View;
use crate::machine::read::authority::{Authorized, AuthorizedOp};
use crate::model::log::{Op, OpReply, Txn, TxnReply};
use crate::model::{Caller, Failure};

impl View {
    /// Checks whether a transaction is authorised and would only read.
    pub(crate) fn would_only_read(&self, caller: &Caller, txn: &Txn) -> bool {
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
    pub(crate) fn run_read_only_txn(&self, caller: &Caller, txn: &Txn) -> Result<Option<TxnReply>, Failure> {
        let Ok(txn) = self.authorize(caller, txn) else { return Ok(None) };
        let source = self.read_source();
        let plan = source.plan_branches(txn)?;
        if plan.has_writes(txn) {
            return Ok(None);
        }
        let mut reply = plan.run_txn(txn, None, &mut |op, _| match op {
            AuthorizedOp::Range(range) => Ok(OpReply::Range(source.read_range(range)?)),
            AuthorizedOp::Write(_) | AuthorizedOp::Txn(_) => Err(MachineError::invariant("not a read")),
        })?;
        set_reply_revision(&mut reply, self.revision());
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
