//! Rejects a write below a guarded prefix unless it carries the fence of the guard's claim.
//!
//! Invariants: guards and fences are both judged by the state before the command, so one transaction can write and
//! release its lock. A key must satisfy every guard that covers it. Keys are still deleted when their lease ends,
//! because attaching them to it took the fence. For the same reason, a parked instance is written again without one.
//! This module must not know which API a command came from.

use super::compare::BranchPlan;
use crate::error::MachineError;
use crate::read::authority::Authorized;
use crate::read::{ReadSource, View};
use tenure_model::log::{Command, Op, Proposal, Txn};
use tenure_model::{ClaimName, Compare, CompareOp, CompareTarget, Failure, Fence, KeyRange, PutOp};

/// What a command writes, and the compares that are evaluated on the way.
#[derive(Default)]
struct PlannedWrites<'a> {
    ranges: Vec<KeyRange>,
    compares: Vec<&'a Compare>,
}

impl<'a> PlannedWrites<'a> {
    fn add_txn(&mut self, txn: &'a Txn, plan: &BranchPlan) {
        self.compares.extend(&txn.compares);
        let mut nested = plan.nested.iter();
        for op in if plan.failed_if.is_empty() { &txn.success } else { &txn.failure } {
            match op {
                Op::Put(PutOp { key, .. })
                | Op::Add { key, .. }
                | Op::MergePatch { key, .. }
                | Op::RateTake { key, .. } => {
                    self.ranges.push(KeyRange::key(key.clone()));
                }
                Op::Delete { range, .. } => self.ranges.push(range.clone()),
                Op::Txn(inner) => nested.next().into_iter().for_each(|plan| self.add_txn(inner, plan)),
                Op::Range(_) | Op::Session { .. } => {}
            }
        }
    }
}

impl View {
    /// Checks a proposal's rights, fences and guards without running it.
    pub fn check_write(&self, proposal: &Proposal) -> Result<(), Failure> {
        Ok(self.read_source().check_fencing(self.authorize(&proposal.caller, proposal)?)?)
    }
}

impl ReadSource<'_> {
    /// Checks that a proposal's fences hold, and that they satisfy the guards.
    pub(super) fn check_fencing(&self, proposal: Authorized<&Proposal>) -> Result<(), MachineError> {
        let (fences, command) = (&proposal.get().fences, proposal.command());
        self.check_fences(fences)?;
        let mut writes = PlannedWrites::default();
        match (command.get(), command.as_txn()) {
            (_, Some(txn)) if self.has_guards() => writes.add_txn(txn.get(), &self.plan_branches(txn)?),
            (Command::TtlSet { key, .. } | Command::TtlClear { key }, _) if self.has_guards() => {
                writes.ranges.push(KeyRange::key(key.clone()));
            }
            (reverts @ (Command::Revert(_) | Command::Reverts(_)), _) if self.has_guards() => {
                let changes = reverts.list_reverts().iter().flat_map(|revert| &revert.changes);
                writes.ranges.extend(changes.map(|change| KeyRange::key(change.key.clone())));
            }
            _ => return Ok(()),
        }
        let mut held: Vec<ClaimName> = fences.iter().map(|fence| fence.of.clone()).collect();
        for range in &writes.ranges {
            for guard in self.find_guards(range)? {
                if held.contains(&guard.claim) {
                    continue;
                }
                if !self.is_any_fence_held(&writes.compares, &guard.claim)? {
                    return Err(guard.missing_fence_error().into());
                }
                held.push(guard.claim);
            }
        }
        Ok(())
    }

    /// Whether one of the compares names the token of a holder of `claim`. etcd's clients do that by comparing the
    /// create revision of their claim's key.
    fn is_any_fence_held(&self, compares: &[&Compare], claim: &ClaimName) -> Result<bool, MachineError> {
        let is_claim_key = |range: &KeyRange| range.single_key().is_some_and(|key| claim.claims_range().contains(key));
        for Compare { range, op, target } in compares {
            let token = match target {
                CompareTarget::Holder(fence) if fence.of == *claim => fence.token,
                CompareTarget::CreateRevision(token) if *op == CompareOp::Equal && is_claim_key(range) => *token,
                _ => continue,
            };
            if self.is_fence_held(&Fence { of: claim.clone(), token })? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
