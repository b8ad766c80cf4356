//! Decides from a command and its reply whether it has changed anything, and which keys it has compared.

use tenure_model::log::{Command, Op, OpReply, Reply, Txn, TxnReply};
use tenure_model::{Compare, CompareTarget, KeyRange};

/// Whether the command could change something. A write whose condition fails changes nothing, but is still audited.
pub(crate) fn is_mutating(command: &Command) -> bool {
    match command {
        Command::Txn(txn) => has_writes(txn),
        Command::LeaseRenew { .. } => false,
        _ => true,
    }
}

fn has_writes(txn: &Txn) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match op {
        Op::Range(_) => false,
        Op::Txn(inner) => has_writes(inner),
        _ => true,
    })
}

/// Returns false only if the reply shows that its command has changed nothing.
pub(super) fn may_have_changed(reply: &Reply) -> bool {
    match reply {
        Reply::Txn(txn) => has_written(txn),
        Reply::Reverted { written, deleted, .. } => written + deleted > 0,
        _ => true,
    }
}

fn has_written(txn: &TxnReply) -> bool {
    txn.results.iter().any(|result| match result {
        OpReply::Range(_) => false,
        OpReply::Delete { deleted, .. } => *deleted > 0,
        OpReply::RateTake { allowed, .. } => *allowed,
        OpReply::Txn(inner) => has_written(inner),
        OpReply::Put { .. } | OpReply::Add { .. } | OpReply::MergePatch { .. } | OpReply::Session { .. } => true,
    })
}

/// Returns the keys that a comparison tells its caller something about.
pub(super) fn find_compared_range(Compare { range, target, .. }: &Compare) -> KeyRange {
    if let CompareTarget::Holder(fence) = target { fence.of.claims_range() } else { range.clone() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_and_a_read_change_nothing() {
        let read = Txn {
            success: vec![Op::Range(tenure_model::RangeOp::at_latest_revision(KeyRange::all()))],
            ..Txn::default()
        };
        let delete = Op::Delete { range: KeyRange::all(), prev_kv: false };
        let write =
            Txn { failure: vec![Op::Txn(Box::new(Txn { success: vec![delete], ..Txn::default() }))], ..read.clone() };
        assert!(!is_mutating(&Command::LeaseRenew { id: 1 }) && !is_mutating(&Command::Txn(read)));
        assert!(is_mutating(&Command::Txn(write)));
    }
}
