//! Serves transactions that would write nothing in the current state. They need not go through the log.
//!
//! Invariant: a view gives the same reply as applying the transaction to its state would. This module must not know how
//! fresh the view is.

use super::compare::Plan;
use super::work::set_revision;
use crate::machine::read::View;
use crate::machine::read::authority::{Authorized, Opened};
use crate::machine::stop::Stop;
use crate::model::{Caller, Failure, Op, OpReply, Txn, TxnReply};

impl View {
    /// Checks whether a transaction is authorised and would only read.
    #[must_use]
    pub fn only_reads(&self, caller: &Caller, txn: &Txn) -> bool {
        let always_writes =
            txn.compares.is_empty() && !txn.success.iter().all(|op| matches!(op, Op::Range(_) | Op::Txn(_)));
        if always_writes {
            return false;
        }
        let Ok(txn) = self.authorized(caller, txn) else { return false };
        self.source().plan(txn).is_ok_and(|plan| !plan.writes(txn))
    }

    /// Runs a read-only transaction. Returns `None` if it would write or is not authorised.
    ///
    /// # Errors
    /// As `range`.
    pub fn read_txn(&self, caller: &Caller, txn: &Txn) -> Result<Option<TxnReply>, Failure> {
        let Ok(txn) = self.authorized(caller, txn) else { return Ok(None) };
        let source = self.source();
        let plan = source.plan(txn)?;
        if plan.writes(txn) {
            return Ok(None);
        }
        let mut reply = plan.run(txn, None, &mut |op, _| match op {
            Opened::Range(range) => Ok(OpReply::Range(source.range(range)?)),
            Opened::Write(_) | Opened::Txn(_) => Err(Stop::invariant("not a read")),
        })?;
        set_revision(&mut reply, self.revision());
        Ok(Some(reply))
    }
}

impl Plan {
    fn writes(&self, txn: Authorized<&Txn>) -> bool {
        let mut nested = self.nested.iter();
        txn.branch(self.failed_if.is_empty()).any(|op| match op.opened() {
            Opened::Txn(inner) => nested.next().is_none_or(|plan| plan.writes(inner)),
            Opened::Range(_) => false,
            Opened::Write(_) => true,
        })
    }
}
