//! The two changes that a member may make to a committed proposal, if it needs a value of which no copy is left.
//!
//! It must not know when a change is safe.

use super::{Command, Op, Proposal, Txn};
use crate::Caller;

impl Proposal {
    /// Replaces this with a proposal that changes nothing in its namespace.
    pub fn void(&mut self) {
        *self = Self::new(Caller::System, Command::Txn(Txn::default())).in_namespace(self.namespace);
    }

    /// Whether the size of the values in its reply can roll this back. After `drop_reads` it no longer can.
    pub fn has_reply_limit(&self) -> bool {
        matches!(&self.command, Command::Txn(txn) if txn.reply_limit.is_some())
    }

    /// Keeps what this writes, but no longer asks for any value in the reply.
    pub fn drop_reads(&mut self) {
        // A retry of the request must not get that reply.
        self.idempotency.iter_mut().for_each(|idempotency| idempotency.fingerprint = [0; 16]);
        if let Command::Txn(txn) = &mut self.command {
            txn.drop_reads();
        }
    }
}

impl Txn {
    fn drop_reads(&mut self) {
        for op in self.success.iter_mut().chain(&mut self.failure) {
            match op {
                Op::Put(put) => put.prev_kv = false,
                Op::Delete { prev_kv, .. } | Op::MergePatch { prev_kv, .. } => *prev_kv = false,
                Op::Range(range) => range.count_only = true,
                Op::Txn(inner) => inner.drop_reads(),
                Op::Add { .. } | Op::RateTake { .. } | Op::Session { .. } => {}
            }
        }
    }
}
