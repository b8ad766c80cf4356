//! Leases in the replicated state: grant, restart, checkpoint, revoke and expire.
//!
//! Invariants: every change to a lease goes through `start_lease`, `remove_lease` or `checkpoint_leases`, which keep
//! the table, its hash, its size and the batch's list of changes consistent. Each start gets a new generation, so a
//! decision about an earlier start never affects a later one. No timers run here.

use super::LeaseChange;
use super::txn_in_progress::OpenTxn;
use crate::error::MachineError;
use crate::state::leases::{self, LEASE_BYTES, Lease, label_bytes};
use crate::writer::Machine;
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::failure::TooMany;
use tenure_model::log::{OpReply, ReleasedAfter, Reply};
use tenure_model::{
    DeleteReason, LeaseChoice, LeaseId, LeaseLabel, LeaseRemaining, LeaseStart, Rejection, RevisionEvents,
};
use tenure_storage::mutant::PlantedBug;

impl OpenTxn<'_> {
    /// Grants a lease inside a transaction. The quota is checked when the transaction ends.
    pub(super) fn grant_session_lease(
        &mut self,
        id: LeaseId,
        ttl_ms: u64,
        label: &LeaseLabel,
        unless: Option<&ReleasedAfter>,
    ) -> Result<OpReply, MachineError> {
        let root = &self.machine.root;
        if root.leases.contains(id) {
            return Err(Rejection::LeaseExists(id).into());
        }
        // Members trim the index at different times, but all keep the deletions after the compacted revision.
        if let Some(ReleasedAfter { key, after, other_key }) = unless
            && (*after < root.numbers.compacted
                || std::iter::once(key).chain(other_key).any(|key| root.find_deletion(key) > Some(*after)))
        {
            return Err(Rejection::LeaseNotFound(id).into());
        }
        let label = Some(label).filter(|label| **label != LeaseLabel::default()).cloned().map(Arc::new);
        self.machine.start_lease(id, ttl_ms, label, true);
        self.has_grown = true;
        Ok(OpReply::Session { lease: id })
    }
}

impl Machine {
    pub(super) fn grant_lease(
        &mut self,
        id: LeaseId,
        ttl_ms: u64,
        label: Option<&LeaseLabel>,
    ) -> Result<Reply, MachineError> {
        if self.root.leases.contains(id) {
            return Err(Rejection::LeaseExists(id).into());
        }
        self.check_room_for_lease(label.map_or(0, label_bytes))?;
        let label = label.filter(|label| **label != LeaseLabel::default()).cloned().map(Arc::new);
        self.start_lease(id, ttl_ms, label, false);
        Ok(Reply::LeaseGranted { id, ttl_ms, revision: self.root.numbers.revision })
    }

    fn check_room_for_lease(&mut self, label_bytes: u64) -> Result<(), Rejection> {
        let leases = u64::try_from(self.root.leases.len()).unwrap_or(u64::MAX);
        if let Some(limit) = self.root.limits.leases.filter(|limit| leases >= *limit) {
            return Err(Rejection::LimitReached { what: TooMany::Leases, limit });
        }
        self.check_quota(self.root.used_bytes() + LEASE_BYTES + label_bytes)
    }

    /// Checks that a total usage of `used_bytes` fits the quota.
    pub(super) fn check_quota(&mut self, used_bytes: u64) -> Result<(), Rejection> {
        let quota_bytes = self.root.numbers.quota_bytes;
        if used_bytes <= quota_bytes {
            return Ok(());
        }
        self.rejected_usage_bytes = used_bytes;
        Err(Rejection::QuotaExceeded { quota_bytes })
    }

    /// Starts or restarts a lease with a new generation. A new lease belongs to the proposal's author; an existing one
    /// keeps its owner.
    pub(super) fn start_lease(&mut self, id: LeaseId, ttl_ms: u64, label: Option<Arc<LeaseLabel>>, implicit: bool) {
        self.root.lease_starts += 1;
        let generation = self.root.lease_starts;
        if let Some(user) = self.author.clone().filter(|_| !self.root.leases.contains(id)) {
            self.root.sum.add(leases::owner_hash(id, &user));
            self.root.leases.set_owner(id, user);
        }
        self.put_lease(id, Lease { ttl_ms, remaining_ms: None, generation, label, implicit });
        self.lease_changes.push(LeaseChange::Started { id, ttl_ms });
    }

    /// Puts a lease of another state in place as it is, so that its time runs on.
    pub(super) fn install_lease(&mut self, id: LeaseId, lease: Lease, owner: Option<&Arc<str>>) {
        self.remove_lease(id);
        if let Some(user) = owner {
            self.root.sum.add(leases::owner_hash(id, user));
            self.root.leases.set_owner(id, Arc::clone(user));
        }
        self.put_lease(id, lease);
    }

    fn put_lease(&mut self, id: LeaseId, lease: Lease) {
        let root = &mut self.root;
        root.sum.add(leases::lease_hash(id, &lease));
        root.lease_bytes += lease.quota_bytes();
        if let Some(old) = root.leases.insert(id, lease) {
            root.sum.remove(leases::lease_hash(id, &old));
            root.lease_bytes -= old.quota_bytes();
        }
    }

    pub(super) fn remove_lease(&mut self, id: LeaseId) {
        let root = &mut self.root;
        if let Some((old, owner)) = root.leases.remove(id) {
            if let Some(user) = owner {
                root.sum.remove(leases::owner_hash(id, &user));
            }
            root.sum.remove(leases::lease_hash(id, &old));
            root.lease_bytes -= old.quota_bytes();
            root.parked.remove_lease(id, &mut root.sum);
            self.lease_changes.push(LeaseChange::Ended { id });
        }
    }

    pub(super) fn renew_lease(&mut self, id: LeaseId) -> Result<Reply, MachineError> {
        let Some(Lease { ttl_ms, label, implicit, .. }) = self.root.leases.get(id) else {
            return Err(Rejection::LeaseNotFound(id).into());
        };
        self.start_lease(id, ttl_ms, label, implicit);
        Ok(Reply::LeaseRenewed { id, ttl_ms, revision: self.root.numbers.revision })
    }

    /// Gives every lease its whole TTL.
    pub(crate) fn restart_leases(&mut self) {
        let leases = self.root.leases.clone();
        for (id, Lease { ttl_ms, label, implicit, .. }) in leases.iter() {
            self.start_lease(id, ttl_ms, label, implicit);
        }
    }

    pub(super) fn revoke_lease(
        &mut self,
        id: LeaseId,
        reason: DeleteReason,
        events: &mut Vec<RevisionEvents>,
    ) -> Result<Reply, MachineError> {
        if !self.root.leases.contains(id) {
            return Err(Rejection::LeaseNotFound(id).into());
        }
        let deleted = self.delete_lease_and_keys(id, reason, events)?;
        Ok(Reply::LeaseRevoked { deleted, revision: self.root.numbers.revision })
    }

    fn delete_lease_and_keys(
        &mut self,
        id: LeaseId,
        reason: DeleteReason,
        events: &mut Vec<RevisionEvents>,
    ) -> Result<u64, MachineError> {
        self.run_in_txn(events, |txn| txn.revoke_lease(id, reason))
    }

    /// Rejects a proposal from another term. Only the leader of the entry's own term tracked these leases' time.
    fn require_current_term(&self, proposed: u64) -> Result<(), Rejection> {
        let current = self.term;
        if proposed == current || PlantedBug::FormerLeaderExpires.is_active() {
            Ok(())
        } else {
            Err(Rejection::StaleTerm { proposed, current })
        }
    }

    fn is_current_lease_generation(&self, start: LeaseStart) -> bool {
        self.root.leases.get(start.id).is_some_and(|lease| lease.generation == start.generation)
    }

    /// Expires the leases that were not restarted meanwhile. Each lease's keys are deleted at a separate revision.
    pub(super) fn expire_leases(
        &mut self,
        term: u64,
        leases: &[LeaseStart],
        events: &mut Vec<RevisionEvents>,
    ) -> Result<Reply, MachineError> {
        self.require_current_term(term)?;
        let (mut ended, mut deleted) = (0, 0);
        for start in leases {
            if self.is_current_lease_generation(*start) {
                deleted += self.delete_lease_and_keys(start.id, DeleteReason::Expired, events)?;
                ended += 1;
            }
        }
        Ok(Reply::LeasesExpired { leases: ended, deleted, revision: self.root.numbers.revision })
    }

    pub(super) fn checkpoint_leases(&mut self, term: u64, leases: &[LeaseRemaining]) -> Result<Reply, MachineError> {
        self.require_current_term(term)?;
        let mut noted = 0;
        for LeaseRemaining { start, remaining_ms } in leases {
            if !self.is_current_lease_generation(*start) {
                continue;
            }
            if let Some(lease) = self.root.leases.get(start.id) {
                self.put_lease(start.id, Lease { remaining_ms: Some(*remaining_ms), ..lease });
                noted += 1;
            }
        }
        Ok(Reply::LeasesCheckpointed { leases: noted })
    }

    pub(super) fn set_key_ttl(&mut self, key: &Bytes, id: LeaseId, ttl_ms: u64) -> Result<Reply, MachineError> {
        let revision = self.root.numbers.revision;
        let current = self.get_key_lease(key)?;
        match self.root.leases.get(current) {
            Some(lease) if lease.implicit => {
                self.start_lease(current, ttl_ms, None, true);
                Ok(Reply::Ttl { lease: current, ttl_ms, revision })
            }
            Some(_) => Err(Rejection::SharedLease { key: key.clone(), lease: current }.into()),
            None => {
                self.check_room_for_lease(0)?;
                self.attach_lease(key, LeaseChoice::Implicit { id, ttl_ms })?;
                Ok(Reply::Ttl { lease: id, ttl_ms, revision })
            }
        }
    }

    pub(super) fn clear_key_ttl(&mut self, key: &Bytes) -> Result<Reply, MachineError> {
        self.get_key_lease(key)?;
        self.attach_lease(key, LeaseChoice::Detach)?;
        Ok(Reply::Ttl { lease: 0, ttl_ms: 0, revision: self.root.numbers.revision })
    }

    /// Returns the lease of an existing key, or 0 if it has none.
    fn get_key_lease(&self, key: &Bytes) -> Result<LeaseId, Rejection> {
        let live = self.root.index.get(key).filter(|key| key.head.is_live());
        live.map(|key| key.lease()).ok_or_else(|| Rejection::KeyNotFound { key: key.clone() })
    }

    fn attach_lease(&mut self, key: &Bytes, choice: LeaseChoice) -> Result<(), MachineError> {
        self.run_in_txn(&mut Vec::new(), |txn| txn.attach_lease(key, choice))
    }
}
