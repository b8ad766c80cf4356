//! Estimates cheaply, from the index, how many keys a command touches.

use super::range::count;
use crate::machine::state::root::Root;
use crate::model::{Command, KeyRange, LeaseId, Op, RangeOp, Txn};

/// Counting a lease's keys stops at this number.
const LEASE_KEYS_MAX: usize = 1 << 14;

impl Root {
    /// Estimates how many keys applying the command visits.
    pub(in crate::machine) fn extent(&self, command: &Command) -> u64 {
        match command {
            Command::Txn(txn) => self.txn_extent(txn),
            Command::Fenced { command, .. } | Command::In { command, .. } => self.extent(command),
            Command::LeaseRevoke { id, .. } => self.lease_extent(*id),
            Command::LeaseExpire { leases, .. } => leases.iter().map(|lease| self.lease_extent(lease.id)).sum(),
            Command::Revert(revert) => self.range_extent(&revert.range),
            _ => 0,
        }
    }

    fn txn_extent(&self, Txn { compares, success, failure }: &Txn) -> u64 {
        let compared: u64 = compares.iter().map(|compare| self.range_extent(&compare.range)).sum();
        let done = |ops: &[Op]| -> u64 { ops.iter().map(|op| self.op_extent(op)).sum() };
        compared + done(success).max(done(failure))
    }

    fn op_extent(&self, op: &Op) -> u64 {
        match op {
            Op::Delete { range, .. } | Op::Range(RangeOp { range, .. }) => self.range_extent(range),
            Op::Txn(txn) => self.txn_extent(txn),
            _ => 1,
        }
    }

    fn range_extent(&self, range: &KeyRange) -> u64 {
        if range.single_key().is_some() { 1 } else { count(self, range, self.numbers.revision) }
    }

    fn lease_extent(&self, id: LeaseId) -> u64 {
        u64::try_from(self.attached.keys(id).take(LEASE_KEYS_MAX).count()).unwrap_or(u64::MAX)
    }
}
