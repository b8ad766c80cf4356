//! Renews a key's TTL in place of a put that would not change its value.
//!
//! Invariant: a renewal is reported only if the key still had that value after its TTL was restarted. In every other
//! case the caller goes on with the put. This module must not know HTTP.

use crate::core::Core;
use crate::{Answer, Context, Leases, ReadOptions, mark_outcome_unknown};
use tenure_machine::View;
use tenure_model::log::{Op, Txn};
use tenure_model::{Failure, KeyValue, LeaseChoice, PutOp, Rejection};

impl Leases<'_> {
    /// Gives the key the TTL of `put` without a new revision, if it has the value and content type of `put` already.
    /// Returns the key then, and otherwise `None`.
    pub async fn renew_if_unchanged(self, context: &Context, put: &PutOp) -> Result<Option<Answer<KeyValue>>, Failure> {
        let LeaseChoice::Implicit { ttl_ms, .. } = put.lease else { return Ok(None) };
        let (_, view) = self.core.read_view(context, ReadOptions::default()).await?;
        view.require_access(&context.caller, &Txn { success: vec![Op::Put(put.clone())], ..Txn::default() })?;
        let Some(mut found) = find_unchanged(self.core, &view, context, put)? else { return Ok(None) };
        // Only apply can change a TTL, and check fences and guards.
        let needs_log = view.lease(found.lease).is_none_or(|lease| lease.ttl_ms != ttl_ms)
            || !context.fences.is_empty()
            || context.dry_run.is_some()
            || view.is_guarded(&put.key)?;
        drop(view);
        let renewed = match needs_log {
            true => {
                self.set_key_ttl(context, put.key.clone(), ttl_ms, None).await.map(|set| (set.header, set.body.lease))
            }
            false => self.keep_alive(context, found.lease).await.map(|kept| (kept.header, found.lease)),
        };
        let (header, lease) = match renewed {
            Err(Failure::Rejected(
                Rejection::LeaseNotFound(_) | Rejection::KeyNotFound { .. } | Rejection::SharedLease { .. },
            )) => return Ok(None),
            renewed => renewed?,
        };
        self.core.wait_for_own_write(header.revision, context.timeout).await.map_err(mark_outcome_unknown)?;
        let current = self.core.mask_view(&self.core.view(), &context.caller).get(&put.key, 0)?;
        found.lease = lease;
        Ok(current.is_some_and(|kv| kv.mod_revision == found.mod_revision).then(|| Answer::new(header, found)))
    }
}

/// Returns the key if it has the value of `put`, and either no lease or one that exists for this key alone.
fn find_unchanged(core: &Core, view: &View, context: &Context, put: &PutOp) -> Result<Option<KeyValue>, Failure> {
    let found = match core.mask_view(view, &context.caller).get(&put.key, 0) {
        // A caller that may not read the value must not learn whether it has guessed it.
        Err(failure) if failure.is_access_denied() => None,
        found => found?.filter(|kv| !kv.is_masked()),
    };
    Ok(found.filter(|kv| {
        let is_own =
            view.lease(kv.lease).is_none_or(|lease| lease.implicit && view.count_attached_keys(lease.id, 2) == 1);
        is_own && kv.value == put.value && kv.content_type.as_deref() == put.content_type.as_deref()
    }))
}
