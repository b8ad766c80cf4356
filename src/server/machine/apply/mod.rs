//! Applies one proposal: authorises it, replays or refuses it by its idempotency key, executes it, and records the
//! outcome.
//!
//! Invariants: a rejected command changes nothing but the idempotency table. A command's result depends only on the
//! state before it and on log time.

mod auth;
mod compare;
mod fence;
mod groups;
mod guard;
mod lease;
mod left_out;
mod maintenance;
mod namespaces;
mod ops;
mod patch;
mod precheck;
mod presence;
mod present;
mod rate;
mod read_only;
mod revert;
mod schema;
mod txn_in_progress;
mod validate;
mod write;

pub(super) use present::Present;
pub(super) use schema::CoveredWrites;
pub use validate::{validate_command, validate_envelope, validate_within_limit};
pub(super) use write::current_version_bytes;

use crate::error::MachineError;
use crate::levels;
use crate::read::authority::{Authorized, Authorizer};
use crate::state::cluster::NamespaceScope;
use crate::state::idempotency::{Lookup, ScopedRequest};
use crate::state::root::{Limits, QuotaRejection, Root};
use crate::writer::{LeaseChange, Machine};
use std::sync::Arc;
use tenure_model::log::{Batch, Command, NamespaceLimits, Outcome, Proposal, Reply};
use tenure_model::{Fault, LogPosition, Rejection, Revision, RevisionEvents};
use validate::reject_cluster_command;

/// The result of applying a batch.
#[derive(Debug)]
pub struct AppliedBatch {
    /// One outcome per proposal, in order.
    pub outcomes: Vec<Outcome>,
    /// The events of the revisions that the batch created, in ascending order.
    pub events: Vec<RevisionEvents>,
    /// The batch's lease changes, in order.
    pub leases: Vec<LeaseChange>,
    /// The store's revision after the batch.
    pub revision: Revision,
}

impl Machine {
    /// Applies one log entry. After a fault the machine is not usable.
    ///
    /// # Errors
    /// Only faults. A rejected proposal is reported in its outcome.
    pub fn apply_batch(&mut self, at: LogPosition, batch: &Batch) -> Result<AppliedBatch, Fault> {
        self.begin_entry(at, batch);
        let mut events = Vec::new();
        let mut outcomes = Vec::with_capacity(batch.proposals.len());
        for proposal in &batch.proposals {
            outcomes.push(self.apply_proposal(None, proposal, &mut events)?);
        }
        let leases = self.finish_entry(at)?;
        Ok(AppliedBatch { outcomes, events, leases, revision: self.root.numbers.revision })
    }

    /// Starts a log entry by advancing log time and the term. Call it before the first proposal.
    pub(super) fn begin_entry(&mut self, at: LogPosition, batch: &Batch) {
        let root = &mut self.root;
        let passed_ms = root.advance_time(at, batch);
        root.idempotency.skip_time_jump_on_new_term(at.term, passed_ms, &mut root.sum);
        self.term = at.term;
    }

    /// Finishes a log entry: stores its writes and publishes them to readers. Returns its lease changes.
    pub(super) fn finish_entry(&mut self, at: LogPosition) -> Result<Vec<LeaseChange>, Fault> {
        self.values.store.append(std::mem::take(&mut self.pending_records))?;
        self.values.evict_to_budget(&self.root.index);
        self.set_applied_and_publish(at)?;
        Ok(std::mem::take(&mut self.lease_changes))
    }

    pub(super) fn apply_proposal(
        &mut self,
        scope: Option<&NamespaceScope>,
        proposal @ Proposal { caller, idempotency, command, .. }: &Proposal,
        events: &mut Vec<RevisionEvents>,
    ) -> Result<Outcome, Fault> {
        let tables = Authorizer::new(&self.root, scope);
        let author = tables.resolve_author_name(caller);
        let idempotency =
            idempotency.as_ref().map(|asked| ScopedRequest::new(caller, tables.find_creation_revision(caller), asked));
        let authorized = tables
            .authorize(caller, proposal)
            .and_then(|allowed| scope.map_or(Ok(()), |_| reject_cluster_command(command)).map(|()| allowed));
        self.is_cluster_auth_enabled = scope.is_some_and(|scope| scope.cluster.auth.is_enabled());
        let now_ms = self.root.numbers.now_ms;
        self.root.idempotency.remove_expired(now_ms, &mut self.root.sum);
        let proposal = match authorized {
            Ok(proposal) => proposal,
            Err(rejection) => return Ok(Outcome::new(Err(rejection))),
        };
        if let Some(asked) = &idempotency {
            match self.root.idempotency.find_outcome(asked, now_ms)? {
                Lookup::Outcome(result) => return Ok(Outcome { replayed: true, ..Outcome::new(result) }),
                Lookup::OtherRequest => return Ok(Outcome::new(Err(Rejection::IdempotencyKeyReused))),
                Lookup::Nothing if self.root.idempotency.is_full(self.root.numbers) => {
                    return Ok(Outcome::new(Err(Rejection::IdempotencyTableFull)));
                }
                Lookup::Nothing => {}
            }
        }
        self.author = author;
        let result = match self.validate_and_execute(proposal, events) {
            Ok(reply) => Ok(reply),
            Err(MachineError::Rejected(rejection)) => Err(rejection),
            Err(MachineError::Fault(fault)) => return Err(fault),
        };
        self.message = None;
        let check = self.schema_check.take();
        if matches!(result, Err(Rejection::SchemaUnchecked(_))) {
            // The member tries again with the same idempotency key, so this outcome must not be stored.
            return Ok(Outcome::new(result));
        }
        if let Some(check) = check {
            self.root.writer_queue.remove(check.writer);
        }
        if let Err(Rejection::QuotaExceeded { .. }) = result {
            let bytes = self.rejected_usage_bytes.saturating_sub(self.root.used_bytes());
            self.root.last_quota_rejection = Some(QuotaRejection { bytes, at_ms: now_ms });
        }
        if let Some(asked) = idempotency {
            let root = &mut self.root;
            root.idempotency.store_outcome(asked, &result, root.numbers.revision, now_ms, &mut root.sum)?;
        }
        Ok(Outcome::new(result))
    }

    fn validate_and_execute(
        &mut self,
        authorized: Authorized<&Proposal>,
        events: &mut Vec<RevisionEvents>,
    ) -> Result<Reply, MachineError> {
        let proposal = authorized.get();
        validate_envelope(proposal)?;
        validate_within_limit(&proposal.command, self.root.numbers.txn_ops_max())?;
        self.schema_check = proposal.check;
        self.message = proposal.message.as_deref().map(Arc::from);
        self.read_source().check_fencing(authorized)?;
        self.execute_command(authorized.command(), events)
    }

    fn execute_command(
        &mut self,
        command: Authorized<&Command>,
        events: &mut Vec<RevisionEvents>,
    ) -> Result<Reply, MachineError> {
        if let Some(txn) = command.as_txn() {
            return self.run_in_txn(events, |open| open.run_txn(txn)).map(Reply::Txn);
        }
        match command.get() {
            Command::Txn(_) => Err(MachineError::invariant("a transaction is handled above")),
            Command::FencesTag(never)
            | Command::NamespaceTag(never)
            | Command::MessageTag(never)
            | Command::CheckTag(never) => match *never {},
            Command::Namespace(command) => self.apply_namespace_command(command),
            Command::Group(command) => self.apply_group_command(command.clone()),
            Command::SetLimits(limits) => Ok(self.set_limits(*limits)),
            Command::Restore(_) => Err(MachineError::invariant("a restore stands alone in its entry")),
            Command::LeaseRevoke { id, reason } => self.revoke_lease(*id, *reason, events),
            Command::LeaseGrant { id, ttl_ms } => self.grant_lease(*id, *ttl_ms, None),
            Command::LeaseGrantLabelled { id, ttl_ms, label } => self.grant_lease(*id, *ttl_ms, Some(label)),
            Command::LeaseExpire { term, leases } => self.expire_leases(*term, leases, events),
            Command::LeaseCheckpoint { term, leases } => self.checkpoint_leases(*term, leases),
            Command::LeaseRenew { id } => self.renew_lease(*id),
            Command::TtlSet { key, id, ttl_ms } => self.set_key_ttl(key, *id, *ttl_ms),
            Command::TtlClear { key } => self.clear_key_ttl(key),
            Command::Auth(command) => self.apply_auth_command(command),
            reverts @ (Command::Revert(_) | Command::Reverts(_)) => self.apply_reverts(reverts.list_reverts(), events),
            Command::Compact { revision } => self.compact(*revision),
            Command::ShortenOutcomes { sequences } => {
                let Root { idempotency, sum, numbers, .. } = &mut self.root;
                sequences.iter().try_for_each(|sequence| idempotency.shorten_outcome(*sequence, sum))?;
                Ok(Reply::Outcome { succeeded: true, revision: numbers.revision })
            }
            Command::RaiseFeatureLevel { level } => self.raise_feature_level(*level),
            Command::SetQuota { bytes } => {
                self.root.numbers.quota_bytes = *bytes;
                Ok(Reply::Quota { bytes: *bytes })
            }
            Command::SetTxnLimit { ops } => {
                self.root.numbers.txn_limit = Some(*ops);
                self.root.namespaces.mark_all_groups_changed(false, &mut self.root.sum);
                Ok(Reply::Outcome { succeeded: true, revision: self.root.numbers.revision })
            }
            Command::SetValueLimit { bytes } => {
                self.root.set_max_value_size(Some(*bytes));
                self.root.namespaces.mark_all_groups_changed(false, &mut self.root.sum);
                Ok(Reply::ValueLimit { bytes: *bytes })
            }
        }
    }

    /// Compacts to `revision`. Reads below it fail immediately, and the data is trimmed later in steps.
    fn compact(&mut self, revision: Revision) -> Result<Reply, MachineError> {
        let numbers = &mut self.root.numbers;
        let current = numbers.revision;
        if revision <= numbers.compacted {
            return Err(Rejection::Compacted { requested: revision, compacted: numbers.compacted, current }.into());
        }
        if revision > current {
            return Err(Rejection::FutureRevision { requested: revision, current }.into());
        }
        numbers.compacted = revision;
        self.root.timeline.release_compacted(revision, current);
        self.root.messages.remove_before(revision, &mut self.root.sum);
        Ok(Reply::Compact { compacted_revision: revision, revision: current })
    }

    pub(crate) fn set_limits(
        &mut self,
        NamespaceLimits { bytes, keys, leases, history_ms, requests, watches }: NamespaceLimits,
    ) -> Reply {
        self.root.numbers.quota_bytes = bytes;
        self.root.set_limits(Limits { keys, leases, history_ms, requests, watches });
        Reply::Limits
    }

    /// Raises the feature level, which never falls. A level that this release does not know is a fault, because this
    /// member cannot follow the log.
    fn raise_feature_level(&mut self, level: u32) -> Result<Reply, MachineError> {
        if level > levels::MAX {
            return Err(Fault::Invariant(format!(
                "the log asks for feature level {level}, this release knows {}",
                levels::MAX
            ))
            .into());
        }
        let Root { numbers, namespaces, sum, .. } = &mut self.root;
        numbers.feature_level = numbers.feature_level.max(level);
        namespaces.mark_all_groups_changed(false, sum);
        Ok(Reply::FeatureLevel { level: numbers.feature_level })
    }
}
