//! Starts a new history from a restored backup.
//!
//! Invariants: the revision rises past anything the old history can have reached, and everything below counts as
//! compacted, so a client that remembers an old revision gets an error instead of waiting. Idempotency records are
//! dropped, and a backup confers no claim and no login. Leases restart with their full TTL, or are dropped with their
//! keys. Every remaining key keeps its value, revisions and version. `apply::present` has what stays as it is now.

use crate::apply::{AppliedBatch, Present, current_version_bytes};
use crate::levels;
use crate::read::View;
use crate::state::root::Root;
use crate::writer::{LeaseChange, Machine};
use bytes::Bytes;
use std::collections::BTreeSet;
use tenure_model::claim::is_own_claim_key;
use tenure_model::failure::TooMany;
use tenure_model::log::{Batch, Command, KeptPresent, LeasePolicy, Op, Outcome, Proposal, Reply, Txn};
use tenure_model::{
    Caller, ClaimKind, DeleteReason, Fault, HIDDEN_PREFIX, KeyRange, LogPosition, Rejection, Revision, limits,
};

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

impl View {
    /// Adds what a restore of this store leaves out to `total`. `target` is the store that it replaces, if there is one.
    pub fn count_left_out(&self, target: Option<&Self>, policy: LeasePolicy, total: &mut LeftOut) {
        let target = target.map(|target| &*target.root);
        let policy = Root::resolve_policy(target, policy);
        let target = target.filter(|target| target.keeps_presence());
        for (id, lease) in self.root.leases.iter() {
            let is_dropped = !self.root.is_restored(id, &lease, policy);
            total.leases += u64::from(is_dropped && !target.is_some_and(|target| target.is_presence_lease(id)));
            for key in self.root.attached.keys(id) {
                if !key.starts_with(HIDDEN_PREFIX) {
                    total.keys += u64::from(is_dropped && !target.is_some_and(|target| target.is_presence_key(key)));
                } else if is_own_claim_key(key) {
                    total.claims += 1;
                }
            }
        }
    }
}

impl Root {
    /// Gives this backup the clocks of the store that it replaces, advanced to the restore's entry. Any tokens that it
    /// has by now are that store's.
    fn continue_time_of(&mut self, former: &Self, at: LogPosition, batch: &Batch) {
        let mut running = former.clone();
        running.advance_time(at, batch);
        if running.clock.is_unused() && self.clock.is_unused() {
            self.numbers.now_ms = self.numbers.now_ms.max(running.numbers.now_ms);
            return;
        }
        self.idempotency.restart_clock(at.term, &mut self.sum);
        (self.numbers.now_ms, self.clock) = (running.numbers.now_ms, running.clock);
    }
}

impl Machine {
    /// Checks that a restore of this store keeps the namespace `target` within its limits. As with a write, what is over
    /// its limit already may stay, but not grow.
    pub(super) fn require_within_limits_of(&self, target: &View, policy: LeasePolicy) -> Result<(), Rejection> {
        let Root { index, attached, numbers, auth, .. } = &self.root;
        let (policy, stays) = (Root::resolve_policy(Some(&target.root), policy), target.root.keeps_presence());
        let (mut keys, mut leases, mut bytes) = (index.live_key_count(), 0, numbers.live_bytes);
        // The keys of the backup that do not come back, or whose name is taken.
        let mut absent = BTreeSet::new();
        for (id, lease) in self.root.leases.iter() {
            let is_restored = self.root.is_restored(id, &lease, policy);
            absent.extend(attached.keys(id).filter(|key| !is_restored || is_own_claim_key(key)).map(|key| &key[..]));
            if is_restored && !(stays && target.root.is_presence_lease(id)) {
                (leases, bytes) = (leases + 1, bytes + lease.quota_bytes());
            }
        }
        if stays {
            for (_, lease) in target.root.iter_presence_leases() {
                (leases, bytes) = (leases + 1, bytes + lease.quota_bytes());
            }
            for key in target.root.iter_presence() {
                absent.insert(key.key());
                (keys, bytes) = (keys + 1, bytes + current_version_bytes(key));
            }
        }
        for key in absent.into_iter().filter_map(|key| index.get(key)).filter(|key| key.head.is_live()) {
            (keys, bytes) = (keys.saturating_sub(1), bytes.saturating_sub(current_version_bytes(key)));
        }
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

    /// Makes this backup the state of a new cluster: blocks its claims, ends its logins, raises the revision by at least
    /// `bump`, and sets the log position and membership. Returns the new revision. Call it before applying anything to
    /// this machine.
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
        // This comes first, so that the blocked claims get tokens which the lost history cannot have had.
        self.raise_revision(bump)?;
        self.filter_leases(policy)?;
        self.block_claims(|_| false)?;
        self.restart_leases();
        self.raise_revision(1)?;
        self.root.auth.revoke_all_login_tokens(&mut self.root.sum);
        self.root.membership = Some((Some(at), membership));
        self.root.clock = self.root.clock.without_steps();
        let revision = self.forget_history(at);
        self.publish();
        Ok(revision)
    }

    fn raise_revision(&mut self, bump: Revision) -> Result<(), Fault> {
        let revision = self.root.numbers.revision.checked_add(bump).filter(|raised| *raised <= limits::REVISION_MAX);
        self.root.numbers.revision =
            revision.ok_or_else(|| Fault::Invariant("the revision cannot be raised any further".into()))?;
        Ok(())
    }

    fn forget_history(&mut self, at: LogPosition) -> Revision {
        self.lease_changes.clear();
        let (revision, root) = (self.root.numbers.revision, &mut self.root);
        root.idempotency.clear(&mut root.sum);
        root.numbers.compacted = revision;
        root.timeline.release_compacted(revision, revision);
        root.messages.remove_before(revision, &mut root.sum);
        root.applied = Some(at);
        revision
    }

    /// Replaces the data with a backup's, at a revision above both histories. Keeps the quota, the value size limit,
    /// log time, the feature level and the membership. `batch` says what else stays.
    ///
    /// # Errors
    /// As `start_new_history` and `Present::read_running`.
    pub(crate) fn continue_from_backup(
        &mut self,
        mut backup: Self,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<AppliedBatch, Fault> {
        let former = &self.root;
        match batch.kept_present() {
            Some(kept) => backup.keep_present(&Present::read_running(former)?, kept, batch.lease_policy())?,
            None => backup.replace_present(former, batch.lease_policy())?,
        }
        let revision = backup.forget_history(at);
        let root = &mut backup.root;
        let ended = former.leases.ids().filter(|id| !root.leases.contains(*id)).map(|id| LeaseChange::Ended { id });
        let started = root.leases.iter().filter(|(id, lease)| former.leases.get(*id).as_ref() != Some(lease));
        let started = started.map(|(id, lease)| LeaseChange::Started { id, ttl_ms: lease.ttl_ms });
        let leases = ended.chain(started).collect();
        root.membership.clone_from(&former.membership);
        root.continue_time_of(former, at, batch);
        root.numbers.quota_bytes = former.numbers.quota_bytes;
        root.numbers.placement_version = former.numbers.placement_version;
        root.set_max_value_size(former.value_bytes_max);
        root.numbers.txn_limit = former.numbers.txn_limit;
        root.numbers.feature_level = root.numbers.feature_level.max(former.numbers.feature_level);
        self.install(backup);
        let outcome = Outcome::new(Ok(Reply::Restored { revision }));
        Ok(AppliedBatch { outcomes: vec![outcome], events: Vec::new(), leases, revision })
    }

    fn keep_present(&mut self, present: &Present, kept: KeptPresent, policy: LeasePolicy) -> Result<(), Fault> {
        if kept.keeps_accounts && !present.is_unused() {
            self.keep_accounts(present.accounts());
        } else {
            self.root.auth.invalidate_sessions_after_restore(present.accounts().revision(), &mut self.root.sum);
        }
        // A namespace that is blank now, but was not in the backup, has been deleted and added again.
        let is_same_store = kept.is_same_cluster && (!present.is_blank() || self.root.is_blank());
        if present.has_presence {
            self.keep_decisions_and_presence(present, is_same_store, policy)?;
        } else {
            self.filter_leases(policy)?;
            self.keep_decisions(present, is_same_store)?;
            self.restart_leases();
        }
        // A watch that is up to date waits for the next revision, and a watch may start at the compacted revision. So
        // one is skipped, or that watch would go on as if nothing had changed.
        self.raise_revision(2)
    }

    /// Prepares this backup as restores below `levels::RESTORES_KEEP_PRESENT` do: nothing of `former` stays, and
    /// nobody holds a claim.
    fn replace_present(&mut self, former: &Root, policy: LeasePolicy) -> Result<(), Fault> {
        let next = former.numbers.revision.max(self.root.numbers.revision) + 1;
        let skips = former.numbers.feature_level >= levels::RESTORE_SKIPS_REVISION && next < limits::REVISION_MAX;
        let bump = next + Revision::from(skips) - self.root.numbers.revision;
        self.root.lease_starts = self.root.lease_starts.max(former.lease_starts);
        self.apply_lease_policy(policy)?;
        self.root.auth.invalidate_sessions_after_restore(former.auth.revision(), &mut self.root.sum);
        self.raise_revision(bump)
    }

    fn apply_lease_policy(&mut self, policy: LeasePolicy) -> Result<(), Fault> {
        if policy == LeasePolicy::Keep {
            let deletes =
                ClaimKind::ALL.map(|kind| Op::Delete { range: KeyRange::prefix(kind.key_prefix()), prev_kv: false });
            self.apply_without_log([Command::Txn(Txn { success: deletes.into(), ..Txn::default() })])?;
        }
        let ids: Vec<_> = self.root.leases.ids().collect();
        for ids in ids.chunks(limits::BATCH_PROPOSALS_MAX) {
            self.apply_without_log(ids.iter().map(|&id| match policy {
                LeasePolicy::Drop => Command::LeaseRevoke { id, reason: DeleteReason::LeaseRevoked },
                // This also drops the lease's checkpoint.
                LeasePolicy::Keep | LeasePolicy::KeepData => Command::LeaseRenew { id },
            }))?;
        }
        Ok(())
    }

    fn apply_without_log(&mut self, commands: impl IntoIterator<Item = Command>) -> Result<(), Fault> {
        let propose = |command| Proposal::new(Caller::System, command);
        let proposals = commands.into_iter().map(propose).collect();
        let next = self.root.applied.map_or(1, |applied| applied.index + 1);
        let at = LogPosition { index: next, ..self.root.applied.unwrap_or_default() };
        self.apply_batch(at, &Batch { proposed_at_ms: 0, elapsed_ms: 0, proposals }).map(drop)
    }
}
