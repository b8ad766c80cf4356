//! Transactions of a caller who may read some of their keys only masked.
//!
//! Apply cannot tell which keys are secret, so it returns and compares values only for the full right. A transaction
//! that never writes is therefore answered outside the log. Of any other, a branch that only reads is left out of the
//! proposal, and is read here at the revision that apply reports. Such a branch writes nothing, so that is the state it
//! would have seen.
//!
//! This module must not know which API a transaction came from.

use super::reply_memory::{ReplyMemory, can_write, is_over_limit};
use crate::rules::masking::HiddenSecrets;
use crate::{Answer, Context, Kv, OnSecret, ReadOptions};
use tenure_machine::{Mask as _, View};
use tenure_model::log::{Command, Op, OpReply, Reply, Txn, TxnReply};
use tenure_model::{Caller, Failure, Idempotency, Need, PutOp, RangeOp, Rejection, Revision};

/// Takes the operations out of a branch if all of them are reads that the caller may make.
fn take_reads(branch: &mut Vec<Op>, view: &View, caller: &Caller) -> Option<Vec<RangeOp>> {
    let to_read = |op: &Op| match op {
        Op::Range(op) if view.require_access(caller, &Need::ReadMasked(op.range.clone())).is_ok() => Some(op.clone()),
        _ => None,
    };
    let reads: Vec<RangeOp> = branch.iter().map(to_read).collect::<Option<_>>()?;
    branch.clear();
    Some(reads).filter(|reads| !reads.is_empty())
}

fn check_results(txn: &Txn, reply: &TxnReply, on_secret: OnSecret) -> Result<(), Failure> {
    let branch = if reply.succeeded { &txn.success } else { &txn.failure };
    branch.iter().zip(&reply.results).try_for_each(|pair| match pair {
        (Op::Range(op), OpReply::Range(found)) if !op.keys_only => Ok(on_secret.check(&found.kvs)?),
        (Op::Txn(inner), OpReply::Txn(reply)) => check_results(inner, reply, on_secret),
        _ => Ok(()),
    })
}

/// A value stays secret after its mark is removed, but the key's next version is not. So a write that keeps the value, or a
/// part of it, would unmask it.
fn reject_unmasking_writes(txn: &Txn, view: &View, hidden: &HiddenSecrets<'_>) -> Result<(), Rejection> {
    txn.success.iter().chain(&txn.failure).try_for_each(|op| match op {
        Op::Txn(inner) => reject_unmasking_writes(inner, view, hidden),
        Op::Put(PutOp { key, ignore_value: true, .. }) | Op::MergePatch { key, .. } => {
            let written_at = view.find_create_revision(key).and(view.find_last_change(key));
            let is_unmasked = written_at.is_some_and(|at| hidden.hides(key, at)) && !hidden.hides(key, Revision::MAX);
            if is_unmasked { Err(Rejection::secret_hidden(key)) } else { Ok(()) }
        }
        _ => Ok(()),
    })
}

/// Turns a replay into one without results.
pub(super) fn drop_results(reply: &mut Reply) {
    if let Reply::Txn(TxnReply { succeeded, revision, .. }) = *reply {
        *reply = Reply::Outcome { succeeded, revision };
    }
}

impl Kv<'_> {
    /// Returns whether the caller has `read-masked` somewhere, and lacks a full right for this transaction.
    ///
    /// # Errors
    /// If the transaction would show such a caller a secret by carrying it into a new version.
    pub(super) fn check_masked_right(self, caller: &Caller, txn: &Txn) -> Result<bool, Rejection> {
        let view = self.core.view();
        if !view.has_masked_right(caller) {
            return Ok(false);
        }
        reject_unmasking_writes(txn, &view, &HiddenSecrets::new(&view, caller, self.core.schema_cache()))?;
        Ok(view.require_access(caller, txn).is_err())
    }

    pub(super) async fn run_masked_txn(
        self,
        context: &Context,
        mut txn: Txn,
        idempotency: Option<Idempotency>,
        on_secret: OnSecret,
        mut memory: Option<&mut ReplyMemory<'_>>,
    ) -> Result<Answer<Reply>, Failure> {
        let (caller, command) = (&context.caller, Command::Txn(txn.clone()));
        self.core.validate_command(&command)?;
        // Only apply can handle fences and dry runs. Without writes, an idempotency key has nothing to protect.
        if !can_write(&txn) && context.fences.is_empty() && context.dry_run.is_none() {
            let run = |view: &View| self.core.mask_view(view, caller).run_read_only_txn(&txn);
            let Answer { header, body, .. } = self.core.read(context, ReadOptions::default(), run).await?;
            check_results(&txn, &body, on_secret)?;
            let reply = Reply::Txn(body);
            if let Some(trail) = &context.trail {
                trail.record_proposal(&command, Some(&reply), Some(header.revision), false);
            }
            return Ok(Answer::new(header, reply));
        }
        drop(command);

        let [on_success, on_failure] =
            [&mut txn.success, &mut txn.failure].map(|branch| take_reads(branch, &self.core.view(), caller));
        let mut answer = self.run_txn_unmasked(context, txn, idempotency).await?;
        let Reply::Txn(reply) = &mut answer.body else { return Ok(answer) };
        let Some(reads) = (if reply.succeeded { on_success } else { on_failure }) else { return Ok(answer) };
        if answer.replayed {
            // The stored results may be from a time when the caller had the full right.
            drop_results(&mut answer.body);
            return Ok(answer);
        }
        reads.iter().for_each(|op| context.audit_read(&op.range));
        let at_applied =
            |op: RangeOp| RangeOp { revision: if op.revision > 0 { op.revision } else { reply.revision }, ..op };
        let mut reads = Txn { success: reads.into_iter().map(at_applied).map(Op::Range).collect(), ..Txn::default() };
        // Only the reads are repeated with more memory, because a second proposal would be answered as a replay.
        let found = loop {
            reads.reply_limit = memory.as_ref().map(|memory| memory.limit());
            let read_all = |view: &View| self.core.mask_view(view, caller).run_read_only_txn(&reads);
            match (self.core.read(context, ReadOptions::default(), read_all).await, &mut memory) {
                (Err(failure), Some(memory)) if is_over_limit(&failure) => memory.grow()?,
                (found, _) => break found?.body,
            }
        };
        check_results(&reads, &found, on_secret)?;
        reply.results = found.results;
        Ok(answer)
    }
}
