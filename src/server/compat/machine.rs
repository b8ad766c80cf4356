//! The public API of the state machine, in the released commands and replies.

use super::model::{convert, try_convert};
use crate::machine::{
    AppliedBatch, Changes, DetachedEntry, DryRunOutcome, EntryResult, FinishedEntry, LeaseChange, Machine, Machines,
    NarrowRight, NeedsRights, Readers, View, must_wait_for, validate_command,
};
use crate::model::{
    AuthCommand, Batch, Caller, ChangesOp, Command, Compare, DiffOp, Failure, Fault, HistoryOp, KeyRange, ListOp,
    LogPosition, NamespaceId, NamespaceLimits, Need, Op, Proposal, RangeOp, Rejection, Reply, Revision, RevisionEvents,
    Txn, TxnReply, log,
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    pub result: Result<Reply, Rejection>,
    /// Whether this is the stored outcome of an earlier request with the same idempotency key.
    pub replayed: bool,
}

impl Outcome {
    pub(crate) fn from_log(log::Outcome { result, replayed, .. }: log::Outcome) -> Result<Self, Fault> {
        Ok(Self { result: try_convert(&result)?, replayed })
    }
}

fn convert_outcomes(outcomes: Vec<log::Outcome>) -> Result<Vec<Outcome>, Fault> {
    outcomes.into_iter().map(Outcome::from_log).collect()
}

/// The result of applying a batch.
#[derive(Debug)]
pub struct Applied {
    /// One outcome per proposal, in order.
    pub outcomes: Vec<Outcome>,
    /// The events of the revisions that the batch created, in ascending order.
    pub events: Vec<RevisionEvents>,
    /// The batch's lease changes, in order.
    pub leases: Vec<LeaseChange>,
    /// The store's revision after the batch.
    pub revision: Revision,
}

impl Applied {
    fn from_result(AppliedBatch { outcomes, events, leases, revision }: AppliedBatch) -> Result<Self, Fault> {
        Ok(Self { outcomes: convert_outcomes(outcomes)?, events, leases, revision })
    }
}

/// The result of one log entry.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct AppliedEntry {
    /// One outcome per proposal, in order.
    pub outcomes: Vec<Outcome>,
    /// The changes in each namespace that the entry touched, ordered by id.
    pub changes: Vec<Changes>,
    /// Stores that were deleted or replaced. Dropping a large one takes a while, so that is left to the caller.
    pub retired: Vec<(NamespaceId, Machine)>,
}

impl AppliedEntry {
    fn from_result(EntryResult { outcomes, changes, retired, .. }: EntryResult) -> Result<Self, Fault> {
        Ok(Self { outcomes: convert_outcomes(outcomes)?, changes, retired })
    }
}

/// The store after its entry was applied.
#[derive(Debug)]
pub struct DetachedResult {
    machine: Machine,
    pub outcomes: Vec<Outcome>,
    /// What the entry changed.
    pub told: Changes,
}

/// The result of a dry run.
#[derive(Debug)]
pub struct DryRunResult {
    pub outcome: Outcome,
    /// The events that the proposal would produce.
    pub events: Vec<RevisionEvents>,
}

#[deprecated(note = "use `Changes`")]
pub type Elsewhere = Changes;

/// The result of a log entry, with `default` apart from the other namespaces.
#[deprecated(note = "use `AppliedEntry`")]
#[derive(Debug)]
pub struct AppliedAll {
    pub applied: Applied,
    pub elsewhere: Vec<Changes>,
    pub ended: Vec<(NamespaceId, Machine)>,
}

/// Rejects commands that can never be applied: empty keys, too many operations, a key written twice.
///
/// # Errors
/// The rejection that apply would give.
pub fn validate(command: &Command) -> Result<(), Rejection> {
    // A command that cannot be read is not rejected by apply. It is a fault.
    command.to_log().map_or(Ok(()), |command| validate_command(&command))
}

/// Whether this entry must wait until the namespace `away` is reattached.
#[must_use]
pub fn affects_namespace(batch: &Batch, away: NamespaceId) -> bool {
    batch.to_log().map_or(true, |batch| must_wait_for(&batch, away))
}

impl Machine {
    /// Applies one log entry. After a fault the machine is not usable.
    ///
    /// # Errors
    /// Only faults. A rejected proposal is reported in its outcome.
    pub fn apply(&mut self, at: LogPosition, batch: &Batch) -> Result<Applied, Fault> {
        Applied::from_result(self.apply_batch(at, &batch.to_log()?)?)
    }

    /// Replaces the state with a backup's, at a revision above both histories.
    ///
    /// # Errors
    /// As `start_new_history`.
    pub fn replace_with_backup(&mut self, backup: Self, at: LogPosition, batch: &Batch) -> Result<Applied, Fault> {
        Applied::from_result(self.continue_from_backup(backup, at, &batch.to_log()?)?)
    }
}

impl Machines {
    /// Applies one log entry. After a fault the machines are not usable.
    ///
    /// # Errors
    /// Only faults. A rejected proposal is reported in its outcome.
    pub fn apply_entry(&mut self, at: LogPosition, batch: &Batch) -> Result<AppliedEntry, Fault> {
        AppliedEntry::from_result(self.apply_batch(at, &batch.to_log()?)?)
    }

    /// Applies a log entry that restores a backup into the namespace `only`, or else into all namespaces.
    ///
    /// # Errors
    /// As `Machine::replace_with_backup`.
    pub fn apply_restore(
        &mut self,
        only: Option<NamespaceId>,
        backup: Self,
        at: LogPosition,
        batch: &Batch,
    ) -> Result<AppliedEntry, Fault> {
        AppliedEntry::from_result(self.restore_backup(only, backup, at, &batch.to_log()?)?)
    }

    /// Takes out the store that this entry concerns, if it concerns only one. The entry then counts as applied for all
    /// other namespaces.
    ///
    /// # Errors
    /// As `apply_entry`.
    pub fn detach(&mut self, at: LogPosition, batch: &Batch) -> Result<Option<DetachedEntry>, Fault> {
        self.detach_store(at, &batch.to_log()?)
    }

    /// Reattaches the store that `detach` took out.
    pub fn reattach(&mut self, DetachedResult { machine, told, .. }: DetachedResult) -> Changes {
        self.reattach_store(FinishedEntry { machine, outcomes: Vec::new(), told })
    }
}

impl DetachedEntry {
    /// # Errors
    /// As `Machines::apply_entry`.
    pub fn apply(mut self) -> Result<DetachedResult, Fault> {
        let FinishedEntry { machine, outcomes, told } = self.run()?;
        Ok(DetachedResult { machine, outcomes: convert_outcomes(outcomes)?, told })
    }
}

impl Readers {
    /// Whether this command would hold up other namespaces.
    #[must_use]
    pub fn is_slow_command(&self, command: &Command) -> bool {
        command.to_log().is_ok_and(|command| self.is_long_command(&command))
    }
}

impl View {
    /// Returns this namespace's limits, including its quota.
    #[must_use]
    pub fn limits(&self) -> NamespaceLimits {
        NamespaceLimits::from_log(self.namespace_limits())
    }

    /// Checks whether a transaction is authorised and would only read.
    #[must_use]
    pub fn is_read_only_txn(&self, caller: &Caller, txn: &Txn) -> bool {
        self.would_only_read(caller, &convert(txn))
    }

    /// Runs a read-only transaction. Returns `None` if it would write or is not authorised.
    ///
    /// # Errors
    /// As `range`.
    pub fn read_txn(&self, caller: &Caller, txn: &Txn) -> Result<Option<TxnReply>, Failure> {
        Ok(try_convert(&self.run_read_only_txn(caller, &convert(txn))?)?)
    }

    /// Applies a proposal as a dry run, at `wall_ms` or the current log time, whichever is later.
    ///
    /// # Errors
    /// A fault of the block store.
    pub fn dry_run(&self, proposal: &Proposal, wall_ms: u64) -> Result<DryRunResult, Fault> {
        let DryRunOutcome { outcome, events, .. } = self.simulate(&proposal.to_log()?, wall_ms)?;
        Ok(DryRunResult { outcome: Outcome::from_log(outcome)?, events })
    }

    /// # Errors
    /// The first right that the request needs and the caller lacks.
    pub fn check_access(&self, caller: &Caller, request: &dyn Request) -> Result<(), Rejection> {
        self.require_access(caller, &request)
    }
}

/// A request that can list all the rights that it needs.
pub trait Request {
    fn needs(&self, need: &mut dyn FnMut(Need));

    /// A narrower right that is also enough for this request.
    fn narrow_right(&self) -> Option<NarrowRight<'_>> {
        None
    }

    /// As `needs`, but leaves out the operations that `is_waived` accepts.
    fn needs_except(&self, _is_waived: &dyn Fn(&Op, &[Compare]) -> bool, need: &mut dyn FnMut(Need)) {
        self.needs(need);
    }
}

impl NeedsRights for &dyn Request {
    fn needs(&self, need: &mut dyn FnMut(Need)) {
        Request::needs(*self, need);
    }

    fn narrow_right(&self) -> Option<NarrowRight<'_>> {
        Request::narrow_right(*self)
    }

    fn needs_except(&self, is_waived: &dyn Fn(&log::Op, &[Compare]) -> bool, need: &mut dyn FnMut(Need)) {
        Request::needs_except(*self, &|op, compares| is_waived(&convert(op), compares), need);
    }
}

/// Implements `Request` through `NeedsRights`: of the type after the arrow, or else of the type itself.
macro_rules! requests {
    ($($released:ty => $own:ty $(, { $($more:item)* })?;)*) => {$(
        impl Request for $released {
            fn needs(&self, need: &mut dyn FnMut(Need)) {
                convert::<$own>(self).needs(need);
            }

            fn needs_except(&self, is_waived: &dyn Fn(&Op, &[Compare]) -> bool, need: &mut dyn FnMut(Need)) {
                convert::<$own>(self).needs_except(&|op, compares| is_waived(&convert(op), compares), need);
            }

            $($($more)*)?
        }
    )*};
    ($($shared:ty),*) => {$(
        impl Request for $shared {
            fn needs(&self, need: &mut dyn FnMut(Need)) {
                NeedsRights::needs(self, need);
            }
        }
    )*};
}

requests! { ChangesOp, DiffOp, HistoryOp, KeyRange, ListOp, Need, RangeOp }

requests! {
    AuthCommand => log::AuthCommand;
    Op => log::Op;
    Txn => log::Txn;
    Command => log::Command, {
        fn narrow_right(&self) -> Option<NarrowRight<'_>> {
            match self {
                Self::Fenced { command, .. } => command.narrow_right(),
                Self::Compact { .. } => Some(NarrowRight::Compact),
                Self::Auth(AuthCommand::UserPassword { name, .. }) => Some(NarrowRight::OwnPassword(name)),
                _ => None,
            }
        }
    };
}
