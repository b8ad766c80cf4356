//! Evaluates the compares of a transaction and its nested transactions, and picks their branches, before any write.

use crate::error::MachineError;
use crate::read::authority::{Authorized, AuthorizedOp};
use crate::read::{ReadSource, iter_live_keys};
use crate::state::index::{Direction, KeyRecord};
use tenure_model::log::{OpReply, Txn, TxnReply};
use tenure_model::{Compare, CompareOp, CompareTarget};

/// The branch that a transaction takes, and the plans of the transactions nested in that branch.
pub(super) struct BranchPlan {
    /// The positions of the compares that failed. If there are none, the success branch runs.
    pub(super) failed_if: Vec<u32>,
    /// One per nested transaction of the branch, in order.
    pub(super) nested: Vec<BranchPlan>,
}

impl BranchPlan {
    /// Runs a transaction, calling `operate` for each operation that is not itself a transaction. `operate` also gets
    /// the position of the enclosing top-level operation. `top` is that position for a nested `txn`.
    pub(super) fn run_txn<'a>(
        &self,
        txn: Authorized<&'a Txn>,
        top: Option<u32>,
        operate: &mut dyn FnMut(AuthorizedOp<'a>, u32) -> Result<OpReply, MachineError>,
    ) -> Result<TxnReply, MachineError> {
        let succeeded = self.failed_if.is_empty();
        let mut nested = self.nested.iter();
        let mut results = Vec::with_capacity(txn.branch_ops(succeeded).len());
        for (position, op) in (0u32..).zip(txn.branch_ops(succeeded)) {
            let operation = top.unwrap_or(position);
            results.push(match op.classify() {
                AuthorizedOp::Txn(inner) => {
                    let plan =
                        nested.next().ok_or_else(|| MachineError::invariant("a nested transaction without a plan"))?;
                    OpReply::Txn(plan.run_txn(inner, Some(operation), operate)?)
                }
                opened => operate(opened, operation)?,
            });
        }
        // The revision is filled in once the whole tree has run.
        Ok(TxnReply { succeeded, failed_if: self.failed_if.clone(), revision: 0, results })
    }
}

impl ReadSource<'_> {
    pub(super) fn plan_branches(&self, txn: Authorized<&Txn>) -> Result<BranchPlan, MachineError> {
        let mut failed_if = Vec::new();
        for (position, compare) in (0u32..).zip(txn.compares()) {
            if !self.evaluate_compare(compare)? {
                failed_if.push(position);
            }
        }
        let nested = txn
            .branch_ops(failed_if.is_empty())
            .filter_map(|op| {
                if let AuthorizedOp::Txn(inner) = op.classify() { Some(self.plan_branches(inner)) } else { None }
            })
            .collect::<Result<_, MachineError>>()?;
        Ok(BranchPlan { failed_if, nested })
    }

    /// Checks that a compare holds for every key in its range. A range without keys is compared as one missing key.
    pub(super) fn evaluate_compare(&self, compare: Authorized<&Compare>) -> Result<bool, MachineError> {
        let compare = compare.get();
        if let CompareTarget::Holder(fence) = &compare.target {
            return self.is_fence_held(fence);
        }
        if let Some(key) = compare.range.single_key() {
            let key = self.root.index.get(key).filter(|key| key.head.is_live());
            return self.evaluate_compare_on_key(compare, key);
        }
        let mut keys =
            iter_live_keys(self.root, &compare.range, Direction::Forward, self.root.numbers.revision, 0).peekable();
        if keys.peek().is_none() {
            return self.evaluate_compare_on_key(compare, None);
        }
        for live in keys {
            if !self.evaluate_compare_on_key(compare, Some(live.key))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn evaluate_compare_on_key(&self, compare: &Compare, key: Option<&KeyRecord>) -> Result<bool, MachineError> {
        let head = key.map(|key| &key.head);
        let number = |actual: Option<i64>, wanted: i64| actual.unwrap_or(0).cmp(&wanted);
        let ordering = match &compare.target {
            CompareTarget::Version(wanted) => number(head.map(|head| head.version), *wanted),
            CompareTarget::CreateRevision(wanted) => number(head.map(|head| head.create), *wanted),
            CompareTarget::ModRevision(wanted) => number(head.map(|head| head.main), *wanted),
            CompareTarget::Holder(_) => return Err(MachineError::invariant("a holder is not a property of a key")),
            CompareTarget::Lease(wanted) => number(key.map(KeyRecord::lease), *wanted),
            CompareTarget::Value(wanted) => match key {
                None => return Ok(false),
                // Sizes decide most comparisons for equality without reading the value.
                Some(key) if compare.op == CompareOp::Equal && !sizes_match(key.head.value_size, wanted.len()) => {
                    return Ok(false);
                }
                Some(key) => self.read_current_value(key)?.cmp(wanted),
            },
        };
        Ok(compare.op.holds(ordering))
    }
}

fn sizes_match(stored: u32, wanted: usize) -> bool {
    usize::try_from(stored).is_ok_and(|stored| stored == wanted)
}
