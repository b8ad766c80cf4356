//! Estimates cheaply, from the index, how many keys a command touches.

use super::range::count_live_keys;
use crate::state::root::Root;
use tenure_model::log::{Command, Op, Txn};
use tenure_model::{KeyRange, LeaseId, RangeOp};

/// Counting a lease's keys stops at this number.
const LEASE_KEYS_MAX: usize = 1 << 14;

impl Root {
    /// Estimates how many keys applying the command visits.
    pub(crate) fn estimate_command_keys(&self, command: &Command) -> u64 {
        match command {
            Command::Txn(txn) => self.estimate_txn_keys(txn),
            Command::LeaseRevoke { id, .. } => self.estimate_lease_keys(*id),
            Command::LeaseExpire { leases, .. } => leases.iter().map(|lease| self.estimate_lease_keys(lease.id)).sum(),
            _ => command
                .list_reverts()
                .iter()
                .map(|revert| self.estimate_range_keys(&revert.range) + revert.changes.len() as u64)
                .sum(),
        }
    }

    fn estimate_txn_keys(&self, Txn { compares, success, failure, .. }: &Txn) -> u64 {
        let compared: u64 = compares.iter().map(|compare| self.estimate_range_keys(&compare.range)).sum();
        let done = |ops: &[Op]| -> u64 { ops.iter().map(|op| self.estimate_op_keys(op)).sum() };
        compared + done(success).max(done(failure))
    }

    fn estimate_op_keys(&self, op: &Op) -> u64 {
        match op {
            Op::Delete { range, .. } | Op::Range(RangeOp { range, .. }) => self.estimate_range_keys(range),
            Op::Txn(txn) => self.estimate_txn_keys(txn),
            _ => 1,
        }
    }

    fn estimate_range_keys(&self, range: &KeyRange) -> u64 {
        if range.single_key().is_some() { 1 } else { count_live_keys(self, range, self.numbers.revision) }
    }

    fn estimate_lease_keys(&self, id: LeaseId) -> u64 {
        u64::try_from(self.attached.keys(id).take(LEASE_KEYS_MAX).count()).unwrap_or(u64::MAX)
    }
}
