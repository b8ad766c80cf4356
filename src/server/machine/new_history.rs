//! Starts a new history from a restored backup.
//!
//! Invariants: the revision rises past anything the old history can have reached, and everything below counts as
//! compacted, so a client that remembers an old revision gets an error instead of waiting. Claims, idempotency records
//! and login tokens are dropped, because a backup must not confer ownership. Leases are dropped with their keys, or
//! restart with their full TTL. Every remaining key keeps its value, revisions and version.

use crate::machine::apply::AppliedBatch;
use crate::machine::levels;
use crate::machine::read::View;
use crate::machine::state::root::Root;
use crate::machine::state::scalars::logical_bytes;
use crate::machine::writer::{LeaseChange, Machine};
use crate::model::failure::TooMany;
use crate::model::log::{Batch, Command, LeasePolicy, Op, Outcome, Proposal, Reply, Txn};
use crate::model::{
    Caller, ClaimKind, DeleteReason, Fault, HIDDEN_PREFIX, KeyRange, LogPosition, Rejection, Revision, limits,
};
use bytes::Bytes;

const CLAIM_KINDS: [ClaimKind; 3] = [ClaimKind::Lock, ClaimKind::Semaphore, ClaimKind::Election];

/// What a restore leaves out of a backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct LeftOut {
    pub leases: u64,
    /// Keys with a lease or a TTL, except those under `_tenure/`.
    pub keys: u64,
    /// Holders and waiters of locks, semaphores and elections.
    pub claims: u64,
}

impl Machine {
    pub(super) fn count_dropped_by_restore(&self, policy: LeasePolicy, total: &mut LeftOut) {
        let (claim_prefixes, dropped) =
            (CLAIM_KINDS.map(ClaimKind::key_prefix), u64::from(policy == LeasePolicy::Drop));
        for id in self.root.leases.ids() {
            total.leases += dropped;
            for key in self.root.attached.keys(id) {
                if !key.starts_with(HIDDEN_PREFIX) {
                    total.keys += dropped;
                } else if claim_prefixes.iter().any(|prefix| key.starts_with(prefix)) {
                    total.claims += 1;
                }
            }
        }
    }

    /// Checks that a restore of this store keeps the namespace `target` within its limits. As with a write, what is over
    /// its limit already may stay, but not grow.
    pub(super) fn require_within_limits_of(&self, target: &View, policy: LeasePolicy) -> Result<(), Rejection> {
        let Root { index, leases, attached, numbers, lease_bytes, auth, .. } = &self.root;
        let is_kept = policy == LeasePolicy::Keep;
        let claim_prefixes = CLAIM_KINDS.map(ClaimKind::key_prefix);
        let is_dropped = |key: &&Bytes| !is_kept || claim_prefixes.iter().any(|prefix| key.starts_with(prefix));
        let (mut keys, mut bytes) =
            (index.live_key_count(), numbers.live_bytes + if is_kept { *lease_bytes } else { 0 });
        for key in leases.ids().flat_map(|id| attached.keys(id)).filter(is_dropped).filter_map(|key| index.get(key)) {
            let value_bytes = usize::try_from(key.head.value_size).unwrap_or(usize::MAX);
            keys = keys.saturating_sub(1);
            bytes = bytes.saturating_sub(logical_bytes(key.key.len(), value_bytes, key.head.content_type.as_deref()));
        }
        let leases = if is_kept { u64::try_from(leases.len()).unwrap_or(u64::MAX) } else { 0 };
        let (now, limits) = (target.stats(), target.root.limits);
        for (what, limit, before, after) in
            [(TooMany::Keys, limits.keys, now.keys, keys), (TooMany::Leases, limits.leases, now.leases, leases)]
        {
            if let Some(limit) = limit.filter(|limit| after > before && after > *limit) {
                return Err(Rejection::LimitReached { what, limit });
            }
        }
        if bytes > now.quota_bytes.max(now.used_bytes) {
            return Err(Rejection::QuotaExceeded { quota_bytes: now.quota_bytes });
        }
        Ok(auth.require_within_allowance(&target.root.auth, now.quota_bytes)?)
    }

    /// Starts a new history from this restored state: drops leases, idempotency records and login tokens, raises the
    /// revision by `bump`, and sets the log position and membership. Returns the new revision. Call it before applying
    /// anything to this machine.
    ///
    /// # Errors
    /// A fault of the block store, or if the revision would exceed its maximum.
    pub(super) fn start_new_history(
        &mut self,
        policy: LeasePolicy,
        bump: Revision,
        at: LogPosition,
        membership: Bytes,
    ) -> Result<Revision, Fault> {
        self.apply_lease_policy(policy)?;
        let root = &mut self.root;
        root.idempotency.clear(&mut root.sum);
        root.auth.revoke_all_login_tokens(&mut root.sum);
        let revision = root.numbers.revision.checked_add(bump).filter(|revision| *revision <= limits::REVISION_MAX);
        let revision = revision.ok_or_else(|| Fault::Invariant("the revision cannot be raised any further".into()))?;
        root.numbers.revision = revision;
        root.numbers.compacted = revision;
        root.timeline.release_compacted(revision, revision);
        root.messages.remove_before(revision, &mut root.sum);
        root.applied = Some(at);
        root.membership = Some((Some(at), membership));
        self.publish();
        Ok(revision)
    }

    /// Replaces the state with a backup's, at a revision above both histories. Keeps the quota, the value size limit,
    /// log time, the feature level and the membership. Users and roles come from the backup. `batch` says whether the
    /// backup's leases are kept.
    ///
    /// # Errors
    /// As `start_new_history`.
    pub(crate) fn continue_from_backup(
        &mut self,
        mut backup: Self,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<AppliedBatch, Fault> {
        let former = &self.root;
        let (now_ms, quota_bytes) = (former.numbers.now_ms.max(batch.proposed_at_ms), former.numbers.quota_bytes);
        let (feature_level, lease_starts) = (former.numbers.feature_level, former.lease_starts);
        let (auth_revision, value_bytes_max) = (former.auth.revision(), former.value_bytes_max);
        let membership = former.membership.clone();
        let mut leases: Vec<_> = former.leases.ids().map(|id| LeaseChange::Ended { id }).collect();
        let next = former.numbers.revision.max(backup.root.numbers.revision) + 1;
        // A watch that is up to date waits for `next`, and a watch may start at the compacted revision. So `next` is
        // skipped, or that watch would go on as if nothing had changed.
        let above =
            next + Revision::from(feature_level >= levels::RESTORE_SKIPS_REVISION && next < limits::REVISION_MAX);
        // Kept leases restart with new generations, so an expiry that is still in the log cannot match them.
        backup.root.lease_starts = backup.root.lease_starts.max(lease_starts);
        let bump = above - backup.root.numbers.revision;
        let revision = backup.start_new_history(batch.lease_policy(), bump, at, Bytes::new())?;
        let root = &mut backup.root;
        let started = |id| Some(LeaseChange::Started { id, ttl_ms: root.leases.get(id)?.ttl_ms });
        leases.extend(root.leases.ids().filter_map(started));
        root.membership = membership;
        root.auth.invalidate_sessions_after_restore(auth_revision, &mut root.sum);
        root.numbers.now_ms = root.numbers.now_ms.max(now_ms);
        root.numbers.quota_bytes = quota_bytes;
        root.numbers.placement_version = self.root.numbers.placement_version;
        root.set_max_value_size(value_bytes_max);
        root.numbers.txn_limit = self.root.numbers.txn_limit;
        root.numbers.feature_level = root.numbers.feature_level.max(feature_level);
        self.install(backup);
        let outcome = Outcome::new(Ok(Reply::Restored { revision }));
        Ok(AppliedBatch { outcomes: vec![outcome], events: Vec::new(), leases, revision })
    }

    fn apply_lease_policy(&mut self, policy: LeasePolicy) -> Result<(), Fault> {
        if policy == LeasePolicy::Keep {
            let deletes =
                CLAIM_KINDS.map(|kind| Op::Delete { range: KeyRange::prefix(kind.key_prefix()), prev_kv: false });
            self.apply_without_log([Command::Txn(Txn { success: deletes.into(), ..Txn::default() })])?;
        }
        let ids: Vec<_> = self.root.leases.ids().collect();
        for ids in ids.chunks(limits::BATCH_PROPOSALS_MAX) {
            self.apply_without_log(ids.iter().map(|&id| match policy {
                LeasePolicy::Drop => Command::LeaseRevoke { id, reason: DeleteReason::LeaseRevoked },
                // This also drops the lease's checkpoint.
                LeasePolicy::Keep => Command::LeaseRenew { id },
            }))?;
        }
        Ok(())
    }

    fn apply_without_log(&mut self, commands: impl IntoIterator<Item = Command>) -> Result<(), Fault> {
        let propose = |command| Proposal { caller: Caller::System, idempotency: None, command };
        let proposals = commands.into_iter().map(propose).collect();
        let next = self.root.applied.map_or(1, |applied| applied.index + 1);
        let at = LogPosition { index: next, ..self.root.applied.unwrap_or_default() };
        self.apply_batch(at, &Batch { proposed_at_ms: 0, wall_ms: 0, proposals }).map(drop)
    }
}
