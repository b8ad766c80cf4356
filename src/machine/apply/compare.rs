//! Evaluates the compares of a transaction and its nested transactions, and picks their branches, before any write.

use crate::machine::read::authority::{Authorized, Opened};
use crate::machine::read::{Source, live_in};
use crate::machine::state::index::{Direction, KeyRecord};
use crate::machine::stop::Stop;
use crate::model::{Compare, CompareOp, CompareTarget, OpReply, Txn, TxnReply};
use std::cmp::Ordering;

/// The branch that a transaction takes, and the plans of the transactions nested in that branch.
pub(super) struct Plan {
    /// The positions of the compares that failed. If there are none, the success branch runs.
    pub(super) failed_if: Vec<u32>,
    /// One per nested transaction of the branch, in order.
    pub(super) nested: Vec<Plan>,
}

impl Plan {
    /// Runs a transaction, calling `operate` for each operation that is not itself a transaction. `operate` also gets
    /// the position of the enclosing top-level operation. `top` is that position for a nested `txn`.
    pub(super) fn run<'a>(
        &self,
        txn: Authorized<&'a Txn>,
        top: Option<u32>,
        operate: &mut dyn FnMut(Opened<'a>, u32) -> Result<OpReply, Stop>,
    ) -> Result<TxnReply, Stop> {
        let succeeded = self.failed_if.is_empty();
        let mut nested = self.nested.iter();
        let mut results = Vec::with_capacity(txn.branch(succeeded).len());
        for (position, op) in (0u32..).zip(txn.branch(succeeded)) {
            let operation = top.unwrap_or(position);
            results.push(match op.opened() {
                Opened::Txn(inner) => {
                    let plan = nested.next().ok_or_else(|| Stop::invariant("a nested transaction without a plan"))?;
                    OpReply::Txn(plan.run(inner, Some(operation), operate)?)
                }
                opened => operate(opened, operation)?,
            });
        }
        // The revision is filled in once the whole tree has run.
        Ok(TxnReply { succeeded, failed_if: self.failed_if.clone(), revision: 0, results })
    }
}

impl Source<'_> {
    pub(super) fn plan(&self, txn: Authorized<&Txn>) -> Result<Plan, Stop> {
        let mut failed_if = Vec::new();
        for (position, compare) in (0u32..).zip(txn.compares()) {
            if !self.holds(compare)? {
                failed_if.push(position);
            }
        }
        let nested = txn
            .branch(failed_if.is_empty())
            .filter_map(|op| if let Opened::Txn(inner) = op.opened() { Some(self.plan(inner)) } else { None })
            .collect::<Result<_, Stop>>()?;
        Ok(Plan { failed_if, nested })
    }

    /// Checks that a compare holds for every key in its range. A range without keys is compared as one missing key.
    fn holds(&self, compare: Authorized<&Compare>) -> Result<bool, Stop> {
        let compare = compare.get();
        if let CompareTarget::Holder(fence) = &compare.target {
            return self.fence_holds(fence);
        }
        if let Some(key) = compare.range.single_key() {
            let key = self.root.index.get(key).filter(|key| key.head.is_live());
            return self.holds_for(compare, key.map(|key| &**key));
        }
        let mut keys = live_in(self.root, &compare.range, Direction::Forward, self.root.numbers.revision, 0).peekable();
        if keys.peek().is_none() {
            return self.holds_for(compare, None);
        }
        for live in keys {
            if !self.holds_for(compare, Some(live.key))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn holds_for(&self, compare: &Compare, key: Option<&KeyRecord>) -> Result<bool, Stop> {
        let head = key.map(|key| &key.head);
        let number = |actual: Option<i64>, wanted: i64| actual.unwrap_or(0).cmp(&wanted);
        let ordering = match &compare.target {
            CompareTarget::Version(wanted) => number(head.map(|head| head.version), *wanted),
            CompareTarget::CreateRevision(wanted) => number(head.map(|head| head.create), *wanted),
            CompareTarget::ModRevision(wanted) => number(head.map(|head| head.main), *wanted),
            CompareTarget::Holder(_) => return Err(Stop::invariant("a holder is not a property of a key")),
            CompareTarget::Lease(wanted) => number(head.map(|head| head.lease), *wanted),
            CompareTarget::Value(wanted) => match key {
                None => return Ok(false),
                // Sizes decide most comparisons for equality without reading the value.
                Some(key) if compare.op == CompareOp::Equal && !has_size(key.head.value_size, wanted.len()) => {
                    return Ok(false);
                }
                Some(key) => self.value(key)?.cmp(wanted),
            },
        };
        Ok(match compare.op {
            CompareOp::Equal => ordering == Ordering::Equal,
            CompareOp::NotEqual => ordering != Ordering::Equal,
            CompareOp::Less => ordering == Ordering::Less,
            CompareOp::LessOrEqual => ordering != Ordering::Greater,
            CompareOp::Greater => ordering == Ordering::Greater,
            CompareOp::GreaterOrEqual => ordering != Ordering::Less,
        })
    }
}

fn has_size(stored: u32, wanted: usize) -> bool {
    usize::try_from(stored).is_ok_and(|stored| stored == wanted)
}
