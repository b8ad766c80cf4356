//! Makes the mark of a secret go with its value. Every write that copies a secret gets its new marks from here.
//!
//! Invariant: a mark is written by the same command as the value. So both are refused together, and the check of a
//! schema knows that it must not quote the value.
//!
//! This module must not know where a value comes from.

use crate::{Context, Rules};
use bytes::Bytes;
use tenure_model::log::Op;
use tenure_model::{Failure, LeaseChoice, PutOp};

impl Rules<'_> {
    /// Appends puts to a transaction's branch, which mark those of `secret_keys` that no rule covers yet.
    pub async fn append_marks(
        self,
        context: &Context,
        branch: &mut Vec<Op>,
        secret_keys: &[Bytes],
    ) -> Result<(), Failure> {
        if secret_keys.is_empty() {
            return Ok(());
        }
        // A member that is behind could rely on a mark that has been removed.
        self.core.read_barrier(context).await?;
        let mut secrets = self.find_secrets();
        for op in &*branch {
            match op {
                Op::Put(put) => secrets.plan_rule(&put.key, Some(&put.value)),
                Op::Delete { range, .. } => range.single_key().into_iter().for_each(|key| secrets.plan_rule(key, None)),
                _ => {}
            }
        }
        let (value, lease) = (Bytes::new(), LeaseChoice::Detach);
        let put = PutOp { key: Bytes::new(), value, content_type: None, lease, prev_kv: false, ignore_value: false };
        branch.extend(secrets.plan_marks(secret_keys).into_iter().map(|key| Op::Put(PutOp { key, ..put.clone() })));
        Ok(())
    }
}
