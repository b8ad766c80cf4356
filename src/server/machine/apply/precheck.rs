//! Rejects a transaction that is certain to fail before any part of it runs. Checks the puts of the chosen branches
//! first, in order and at any depth, then the reads. etcd uses this order, and its clients can see which of several
//! errors comes first.
//!
//! Invariant: it never rejects a transaction that would have succeeded.

use super::compare::BranchPlan;
use super::txn_in_progress::OpenTxn;
use crate::read::authority::{Authorized, AuthorizedOp};
use std::collections::BTreeSet;
use tenure_model::log::{Op, Txn};
use tenure_model::{LeaseChoice, LeaseId, PutOp, Rejection};

impl OpenTxn<'_> {
    pub(super) fn precheck(&self, txn: Authorized<&Txn>, plan: &BranchPlan) -> Result<(), Rejection> {
        let mut granted = BTreeSet::new();
        visit_planned_ops(txn, plan, &mut |opened| match opened {
            AuthorizedOp::Write(op) => {
                if let Op::Put(put) = op.get() {
                    self.precheck_put(put, &granted)?;
                }
                granted.extend(implicit_lease_id(op.get()));
                Ok(())
            }
            AuthorizedOp::Range(_) | AuthorizedOp::Txn(_) => Ok(()),
        })?;
        let source = self.read_source();
        visit_planned_ops(txn, plan, &mut |opened| match opened {
            AuthorizedOp::Range(range) => source.resolve_read_revision(range.get().revision).map(drop),
            AuthorizedOp::Write(_) | AuthorizedOp::Txn(_) => Ok(()),
        })
    }

    fn precheck_put(&self, put: &PutOp, granted: &BTreeSet<LeaseId>) -> Result<(), Rejection> {
        if put.ignore_value || put.lease == LeaseChoice::KeepOfExisting {
            let exists = self.machine.root.index.get(&put.key).is_some_and(|key| key.head.is_live());
            if !exists {
                return Err(Rejection::KeyNotFound { key: put.key.clone() });
            }
        }
        match put.lease {
            LeaseChoice::Attach(id) if id != 0 && !granted.contains(&id) && !self.machine.root.leases.contains(id) => {
                Err(Rejection::LeaseNotFound(id))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the lease that an operation may grant implicitly.
fn implicit_lease_id(op: &Op) -> Option<LeaseId> {
    match op {
        Op::Put(PutOp { lease: LeaseChoice::Implicit { id, .. }, .. })
        | Op::Add { lease: LeaseChoice::Implicit { id, .. }, .. }
        | Op::MergePatch { lease: LeaseChoice::Implicit { id, .. }, .. }
        | Op::RateTake { lease: id, .. }
        | Op::Session { id, .. } => Some(*id),
        Op::Put(_) | Op::Add { .. } | Op::MergePatch { .. } | Op::Delete { .. } | Op::Range(_) | Op::Txn(_) => None,
    }
}

/// Calls `visit` for each operation that will run, in order.
fn visit_planned_ops<'a>(
    txn: Authorized<&'a Txn>,
    plan: &BranchPlan,
    visit: &mut dyn FnMut(AuthorizedOp<'a>) -> Result<(), Rejection>,
) -> Result<(), Rejection> {
    let mut nested = plan.nested.iter();
    for op in txn.branch_ops(plan.failed_if.is_empty()) {
        match op.classify() {
            AuthorizedOp::Txn(inner) => match nested.next() {
                Some(plan) => visit_planned_ops(inner, plan, visit)?,
                None => return Ok(()),
            },
            opened => visit(opened)?,
        }
    }
    Ok(())
}
