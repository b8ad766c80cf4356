//! Applies the committed log to the state machine. No other code does.
//!
//! For each entry it waits until this disk holds it, applies it, notifies the watchers and responds to the proposers.
//! Invariants: state never runs ahead of the log on this disk; entries are applied once and in order; while Raft
//! runs, a fault ends the process through the `fatal` handler, except that a damaged value makes its entry wait
//! (`blockage`). It must not know what a command means.

use crate::log::flushed::FlushTracker;
use crate::log::store::to_io_error;
use crate::protocol::types::Outcomes;
use crate::state::blockage::{Admission, Amended, Blockage, ProposalId};
use crate::state::health::{Event, SharedHealth};
use crate::state::recent_hashes::HashHistory;
use crate::state::restored::{Digest, PreparedBackup, RestoreTarget, Restored};
use crate::state::tail::LogTail;
use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use std::fmt::{self, Debug};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_env::{Clock, block_in_place_if};
use tenure_machine::{Changes, DetachedEntry, EntryResult, LeaseChange, Machine, Machines, Reader, Readers, levels};
use tenure_model::log::{Batch, Command, Op, Outcome, RestoreKind};
use tenure_model::{Fault, LogPosition, LogTime, NamespaceId, Revision, to_millis};
use tenure_storage::Fatal;
use tenure_storage::blocks::BlockStore;
use tenure_storage::mutant::PlantedBug;
use tenure_telemetry::metrics::Metrics;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Receives the changes that apply makes, for the watch hubs and the lessor.
pub trait Publisher: Debug + Send + Sync + 'static {
    /// Called in log order, once the changes can be read and before any proposer is answered.
    fn notify(&self, changes: &Changes);

    /// Called when a namespace no longer exists. `readers` has those that remain.
    fn remove_namespace(&self, _namespace: NamespaceId, _readers: &Readers) {}

    /// Whether somebody may be waiting here for a change of this key. It must not block.
    fn is_watched(&self, _namespace: NamespaceId, _key: &[u8]) -> bool {
        true
    }
}

/// How far this member has applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    pub applied: Option<LogPosition>,
    /// The revision of `default`. It lags behind `applied` while that namespace applies a long command.
    pub revision: Revision,
    /// The times of the newest applied batch.
    pub time: LogTime,
    /// The monotonic time at which `time` was first seen.
    timed_at: Duration,
    pub(crate) has_two_clocks: bool,
}

impl Progress {
    /// Adds what has passed since the newest batch, because the log's clocks stand still while nothing is written.
    pub(crate) fn estimate_time(&self, monotonic: Duration) -> LogTime {
        let idle_ms = if self.time.elapsed_ms == 0 { 0 } else { to_millis(monotonic.saturating_sub(self.timed_at)) };
        self.time.after(idle_ms)
    }

    #[must_use]
    pub fn covers(&self, index: u64) -> bool {
        self.applied.is_some_and(|applied| applied.index >= index)
    }
}

/// The result of trying to apply an entry.
pub(crate) enum Step {
    Done(Outcomes),
    /// The entry is over, but its outcomes are not known.
    Unanswered,
    /// This entry or an earlier one needs a damaged value.
    WaitForRepair,
    /// The entry is beyond the limit that a repair has set.
    WaitForLimit,
    /// The entry must wait until a namespace has finished its long command.
    WaitForLongCommand,
    /// The entry is a long command, to be applied on another thread.
    LongCommand(Box<DetachedEntry>),
    /// This backup must be loaded first.
    LoadBackup(RestoreTarget),
    /// The entry has restored a backup.
    Restored(Outcomes),
}

/// Owns the state machine and the data that is shared with its users.
pub(crate) struct Applier {
    machine: Mutex<Machines>,
    readers: Readers,
    /// The namespace that is applying a long command on another thread, if any.
    detached_namespace: watch::Sender<Option<NamespaceId>>,
    /// Stores that were deleted or replaced. Dropping them takes a while, so the trimmer does it.
    retired: Mutex<Vec<Machine>>,
    /// Set when a namespace has moved away, until `take_snapshot_request` is called.
    is_snapshot_wanted: AtomicBool,
    pub progress: watch::Sender<Progress>,
    /// Signals each change of the state, except for entries that hold only transactions.
    pub(crate) administration: watch::Sender<()>,
    tail: Arc<LogTail>,
    hash_history: HashHistory,
    pub health: SharedHealth,
    pub(crate) blockage: Blockage,
    /// A loaded backup, ready for a log entry to activate it.
    prepared: Mutex<PreparedBackup>,
    pub(crate) flush_tracker: Arc<FlushTracker>,
    #[cfg_attr(
        not(any(test, feature = "planted-bugs")),
        expect(dead_code, reason = "no bug is planted in this build")
    )]
    mutant: Option<PlantedBug>,
    /// The block store under the machine.
    store: ArcSwap<BlockStore>,
    publisher: Arc<dyn Publisher>,
    pub(crate) clock: Arc<dyn Clock>,
    metrics: Metrics,
    fatal: Fatal,
    /// Cancelled once Raft has shut down. openraft's shutdown does not stop its worker, which would go on applying.
    pub(crate) stopped: CancellationToken,
}

impl Debug for Applier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Applier").field("progress", &self.progress()).finish_non_exhaustive()
    }
}

pub(crate) struct ApplierOptions {
    pub(crate) flush_tracker: Arc<FlushTracker>,
    pub(crate) tail: Arc<LogTail>,
    pub health: SharedHealth,
    pub(crate) voided: Vec<ProposalId>,
    pub(crate) mutant: Option<PlantedBug>,
    pub publisher: Arc<dyn Publisher>,
    pub clock: Arc<dyn Clock>,
    pub metrics: Metrics,
    pub fatal: Fatal,
}

impl Applier {
    pub(crate) fn new(restored: Restored, options: ApplierOptions) -> Self {
        let Restored { machine, store } = restored;
        let ApplierOptions { flush_tracker, tail, health, voided, mutant, publisher, clock, metrics, fatal } = options;
        let readers = machine.readers();
        let progress = measure_applied_progress(&machine, &readers, clock.monotonic());
        for (namespace, reader) in readers.all().iter() {
            // The lessor loads the leases itself when this member becomes the leader.
            publisher.notify(&describe_replacement(*namespace, reader, Vec::new()));
        }
        let hashes = HashHistory::default();
        hashes.reset(machine.applied(), machine.state_hash());
        Self {
            machine: Mutex::new(machine),
            readers,
            detached_namespace: watch::Sender::new(None),
            retired: Mutex::default(),
            is_snapshot_wanted: AtomicBool::new(false),
            progress: watch::Sender::new(progress),
            administration: watch::Sender::default(),
            tail,
            hash_history: hashes,
            blockage: Blockage::new(voided, health.clone()),
            health,
            prepared: Mutex::new(None),
            flush_tracker,
            mutant,
            store: ArcSwap::new(store),
            publisher,
            clock,
            metrics,
            fatal,
            stopped: CancellationToken::new(),
        }
    }

    #[cfg(any(test, feature = "planted-bugs"))]
    pub(crate) fn planted_bug(&self) -> Option<PlantedBug> {
        self.mutant
    }

    #[cfg(not(any(test, feature = "planted-bugs")))]
    #[expect(clippy::unused_self, reason = "the same call in both builds")]
    pub(crate) const fn planted_bug(&self) -> Option<PlantedBug> {
        None
    }

    pub(crate) fn lock_machines(&self) -> MutexGuard<'_, Machines> {
        self.machine.lock()
    }

    /// Like `lock_machines`, for taking an image. Fails unless the state is that after a whole entry.
    pub(crate) fn lock_whole_machines(&self) -> Result<MutexGuard<'_, Machines>, Fault> {
        let machines = self.machine.lock();
        if self.health.get().is_blocked() || machines.interrupted_at().is_some() {
            return Err(Fault::damaged_value("a write is waiting for it"));
        }
        Ok(machines)
    }

    pub(crate) fn default_reader(&self) -> Reader {
        self.readers.default_reader().clone()
    }

    pub(crate) fn feature_level(&self) -> u32 {
        self.readers.default_reader().view().feature_level()
    }

    pub(crate) fn readers(&self) -> &Readers {
        &self.readers
    }

    pub(crate) fn drop_retired_stores(&self) {
        let retired = std::mem::take(&mut *self.retired.lock());
        drop(retired);
    }

    /// Whether a namespace has moved away since the last call. Without a new snapshot, a restart would load it again.
    pub(crate) fn take_snapshot_request(&self) -> bool {
        self.is_snapshot_wanted.swap(false, Ordering::Relaxed)
    }

    pub(crate) fn progress(&self) -> Progress {
        *self.progress.borrow()
    }

    pub(crate) fn watch_progress(&self) -> watch::Receiver<Progress> {
        self.progress.subscribe()
    }

    pub(crate) fn is_progress_awaited(&self) -> bool {
        self.progress.receiver_count() > 0
    }

    pub(crate) fn is_watched(&self, namespace: NamespaceId, key: &[u8]) -> bool {
        self.publisher.is_watched(namespace, key)
    }

    pub(crate) fn hash_history(&self) -> &HashHistory {
        &self.hash_history
    }

    /// Pauses applying on an outvoted member, and returns the index of the last applied entry.
    pub(crate) fn pause(&self) -> u64 {
        // Set the limit with the machine locked, so that no entry is applied after the returned index.
        let machine = self.machine.lock();
        let applied = machine.applied().map_or(0, |at| at.index);
        self.health.report(Event::RebuildAt(applied));
        applied
    }

    /// Waits until this namespace has finished its long command, if it is applying one.
    pub(crate) async fn wait_for_long_command_in(&self, namespace: NamespaceId) {
        self.wait_for_detached_state(|away| *away != Some(namespace)).await;
    }

    /// Waits until no namespace is applying a long command.
    pub(crate) async fn wait_for_long_commands(&self) {
        self.wait_for_detached_state(Option::is_none).await;
    }

    async fn wait_for_detached_state(&self, holds: impl Fn(&Option<NamespaceId>) -> bool) {
        if !holds(&self.detached_namespace.borrow()) {
            // This cannot fail, because `self` owns the sender.
            drop(self.detached_namespace.subscribe().wait_for(holds).await);
        }
    }

    pub(crate) fn is_applying_long_command(&self, namespace: NamespaceId) -> bool {
        *self.detached_namespace.borrow() == Some(namespace)
    }

    pub(crate) fn has_long_command(&self) -> bool {
        self.detached_namespace.borrow().is_some()
    }

    /// Gives up on a state that is blocked, and skips the entries that a snapshot at `index` covers. Does nothing if the
    /// state has got further.
    pub(crate) fn abandon_state_for(&self, index: u64) {
        let machine = self.machine.lock();
        let applied = machine.applied().map_or(0, |at| at.index);
        if applied <= index && self.health.get().is_blocked() {
            self.blockage.skip_through(applied, index);
        }
    }

    /// Returns why an entry cannot be applied now, if it cannot. Call it with the machine locked.
    fn find_obstacle(&self, at: LogPosition) -> Option<Step> {
        // The caller waited for the limit without the lock, so `pause` may have lowered it since.
        if !self.health.get().may_apply(at.index) {
            return Some(Step::WaitForLimit);
        }
        match self.blockage.admit(at.index) {
            Admission::Apply => None,
            Admission::Wait => Some(Step::WaitForRepair),
            Admission::Skip => Some(Step::Unanswered),
        }
    }

    /// Records the state hash at `at`. The hash covers all namespaces, so it is skipped while one is applying a long
    /// command.
    fn record_state_hash(&self, at: LogPosition, machine: &Machines) {
        if !self.has_long_command() && machine.interrupted_at().is_none() {
            self.hash_history.record(at, machine.state_hash());
        }
    }

    /// Applies the long command of a detached namespace, notifies the watchers and reattaches the namespace. If it
    /// needs a damaged value, it comes back as a `Step::LongCommand`.
    pub(crate) fn apply_long_command(&self, mut away: Box<DetachedEntry>) -> Result<Step, Fault> {
        debug_assert!(self.is_applying_long_command(away.namespace()), "the namespace must still be detached");
        let (begun, index) = (self.clock.monotonic(), away.index());
        // The state was given up for a peer's snapshot, which is not installed until this store is back.
        if self.blockage.skips_through().is_some() {
            let back = away.give_up()?;
            self.machine.lock().reattach_store(back);
            self.detached_namespace.send_replace(None);
            return Ok(Step::Unanswered);
        }

        let amended = self.blockage.amend(index, away.batch_mut());
        let mut back = match away.run() {
            Err(fault) if fault.is_value_damaged() => {
                // The namespace stays detached, so that nothing else is applied to it before the retry.
                self.blockage.mark_stuck((index, 0), fault, &amended);
                return Ok(Step::LongCommand(away));
            }
            back => back?,
        };

        let took = self.clock.monotonic().saturating_sub(begun);
        self.metrics.apply_duration.observe(took.as_secs_f64());
        self.tail.add_apply_time(took);
        let outcomes = std::mem::take(&mut back.outcomes);
        // Watchers must be notified before anything else is applied to that store.
        self.publisher.notify(&back.told);

        let mut machine = self.machine.lock();
        let changes = machine.reattach_store(back);
        self.update_progress(&machine);
        self.detached_namespace.send_replace(None);
        self.blockage.unmark(|stuck| stuck == index);
        if let Some(at) = machine.applied() {
            self.record_state_hash(at, &machine);
        }

        // Dropping many events takes a while, so release the lock first.
        drop(machine);
        drop(changes);
        Ok(to_final_step(&amended, outcomes))
    }

    /// Returns the block store that holds the state machines.
    pub(crate) fn block_store(&self) -> Arc<BlockStore> {
        self.store.load_full()
    }

    /// Replaces the machine by one restored from a snapshot.
    pub(crate) fn replace_state(&self, restored: Restored) {
        let current = self.machine.lock();
        self.replace_state_locked(current, restored);
    }

    /// Like `replace_state`, but only if `at` is the last entry that was applied or skipped. Returns whether it was.
    pub(crate) fn replace_state_if_at(&self, at: LogPosition, restored: Restored) -> bool {
        let current = self.machine.lock();
        // Raft goes on with the entry after the last one that it handed over. With a state from any other position,
        // entries would be missed or applied twice. Skipped entries do not advance `applied`.
        let fits = self.blockage.skipped_to().map_or(current.applied() == Some(at), |index| index == at.index);
        if fits {
            self.replace_state_locked(current, restored);
        }
        fits
    }

    fn replace_state_locked(&self, mut current: MutexGuard<'_, Machines>, restored: Restored) {
        let Restored { machine, store } = restored;
        self.store.store(store);
        let lease_changes = current.diff_leases(&machine);
        current.install(machine);
        self.hash_history.reset(current.applied(), current.state_hash());
        // This must come before the progress, or the lessor could expire a restarted lease at its old deadline.
        for (namespace, leases) in lease_changes {
            match self.readers.get(namespace) {
                Some(reader) => self.publisher.notify(&describe_replacement(namespace, &reader, leases)),
                None => self.publisher.remove_namespace(namespace, &self.readers),
            }
        }
        self.tail.reset();
        self.update_progress(&current);
        self.blockage.reset();
    }

    /// Reports a fault to the `fatal` handler, which normally ends the process. The returned error stops Raft in any
    /// case. Once Raft has shut down, the fault is only logged.
    pub(crate) fn report_fatal(&self, fault: Fault) -> io::Error {
        // A removed replica's block store is closed while apply may still run. That must not end the member.
        if self.stopped.is_cancelled() {
            tracing::warn!(%fault, "ignoring a storage fault, because its replica has already stopped");
        } else {
            (self.fatal)(&fault);
        }
        to_io_error(fault)
    }

    pub(crate) fn is_backup_prepared(&self, wanted: &RestoreTarget) -> bool {
        self.prepared.lock().as_ref().is_some_and(|(prepared, _)| prepared == wanted)
    }

    pub(crate) fn set_prepared_backup(&self, wanted: RestoreTarget, restored: Restored) {
        *self.prepared.lock() = Some((wanted, restored));
    }

    pub(crate) fn discard_prepared_backup(&self, digest: &Digest) {
        self.prepared.lock().take_if(|(prepared, _)| prepared.digest == *digest);
    }

    fn apply_restore(
        &self,
        at: LogPosition,
        batch: &Batch,
        amended: &Amended,
        wanted: RestoreTarget,
    ) -> Result<Step, Fault> {
        let mut current = self.machine.lock();
        if let Some(step) = self.find_obstacle(at) {
            return Ok(step);
        }
        // A detached store would be put back over the restored state when its command finishes.
        if self.has_long_command() {
            return Ok(Step::WaitForLongCommand);
        }

        // The file of a restore that changes nothing may be gone, so waiting for it could block apply forever.
        let only = wanted.single_namespace();
        if let Some(applied) = current.try_apply_restore_without_file(only, at, batch)? {
            self.record_state_hash(at, &current);
            self.update_progress(&current);
            return Ok(Step::Restored(Outcomes(applied.outcomes)));
        }

        match batch.kept_present().map_or(Ok(()), |_| current.read_kept_values(only)) {
            Err(fault) if fault.is_value_damaged() => {
                self.blockage.mark_stuck((at.index, 0), fault, amended);
                return Ok(Step::WaitForRepair);
            }
            read => read?,
        }
        self.blockage.unmark(|stuck| stuck == at.index);

        let prepared = self.prepared.lock().take_if(|(prepared, _)| *prepared == wanted);
        // A single namespace is loaded into the current block store, which a snapshot or another restore may have
        // replaced since.
        let prepared = prepared.filter(|(_, loaded)| only.is_none() || Arc::ptr_eq(&loaded.store, &self.block_store()));
        let Some((_, Restored { machine, store })) = prepared else { return Ok(Step::LoadBackup(wanted)) };
        let mut applied = current.restore_backup(only, machine, at, batch)?;
        self.record_state_hash(at, &current);

        if let Some(Err(rejection)) = applied.outcomes.first().map(|outcome| &outcome.result) {
            tracing::warn!(%rejection, "refused to restore a backup");
        } else if let Some(namespace) = only.filter(|_| matches!(batch.restore_kind(), RestoreKind::Adoption(_))) {
            let name = self.default_reader().view().name_of_namespace(namespace);
            tracing::info!(namespace, name = name.as_deref(), "received a namespace from another group");
        } else if let Some(namespace) = only {
            let name = self.default_reader().view().name_of_namespace(namespace);
            tracing::info!(namespace, name = name.as_deref(), "restored a namespace from a backup");
        } else {
            // Only a full restore brings a block store of its own. A single namespace was loaded into the current one.
            self.store.store(store);
            self.tail.reset();
            tracing::info!(revision = self.default_reader().view().revision(), "restored the state from a backup");
        }
        self.publish_changes(current, batch, &mut applied);
        Ok(Step::Restored(Outcomes(applied.outcomes)))
    }

    pub(crate) fn apply_batch(&self, at: LogPosition, bytes: &[u8]) -> Result<Step, Fault> {
        let mut batch = Batch::decode(bytes)?;
        if self.planted_bug() == Some(PlantedBug::FlipStateByte) {
            corrupt_put_values(&mut batch);
        }
        if batch.find_restore().is_some() {
            // A restore that needs a lost value may have been voided, and is then applied like any other entry.
            let amended = self.blockage.amend(at.index, &mut batch);
            if let Some(wanted) = RestoreTarget::from_batch(&batch) {
                return self.apply_restore(at, &batch, &amended, wanted);
            }
        }

        // Applying waits for the engine when the write-behind queue is full.
        let crowded = self.store.load().is_queue_long();
        let brief = batch.proposals.iter().all(|proposal| proposal.command.touches_only_single_keys());
        block_in_place_if(crowded || !brief, || self.apply_decoded(at, &mut batch, bytes.len()))
    }

    fn apply_decoded(&self, at: LogPosition, batch: &mut Batch, bytes: usize) -> Result<Step, Fault> {
        let begun = self.clock.monotonic();
        let mut machine = self.machine.lock();
        if let Some(step) = self.find_obstacle(at) {
            return Ok(step);
        }

        let amended = self.blockage.amend(at.index, batch);
        let away = *self.detached_namespace.borrow();
        // An entry may overtake the long command only if the result is the same as in log order. Otherwise the state
        // would depend on timing, and members would diverge.
        if away.is_some_and(|away| machine.must_wait_for(batch, away)) {
            return Ok(Step::WaitForLongCommand);
        }

        if let [proposal] = &*batch.proposals
            && self.readers.is_long_command(proposal)
        {
            // Only one namespace can be detached at a time.
            if away.is_some() {
                return Ok(Step::WaitForLongCommand);
            }
            if let Some(away) = machine.detach_store(at, batch)? {
                self.detached_namespace.send_replace(Some(away.namespace()));
                self.tail.add_bytes(bytes);
                self.update_progress(&machine);
                return Ok(Step::LongCommand(Box::new(away)));
            }
        }

        let mut applied = match (machine.apply_batch(at, batch), machine.interrupted_at()) {
            // A damaged value interrupted the entry. Other members may apply it, so this one must not fail or skip the
            // proposal. It continues there after the repair.
            (Err(fault), Some(position)) => {
                self.blockage.mark_stuck((at.index, position), fault, &amended);
                return Ok(Step::WaitForRepair);
            }
            (applied, _) => applied?,
        };

        self.record_state_hash(at, &machine);
        let took = self.clock.monotonic().saturating_sub(begun);
        self.metrics.apply_duration.observe(took.as_secs_f64());
        self.tail.add_apply_time(took);
        self.tail.add_bytes(bytes);
        self.publish_changes(machine, batch, &mut applied);
        self.blockage.unmark(|stuck| stuck == at.index);
        Ok(to_final_step(&amended, applied.outcomes))
    }

    /// Notifies watchers, the lessor and waiting reads of an applied entry, and then unlocks the machine.
    fn publish_changes(&self, machine: MutexGuard<'_, Machines>, batch: &Batch, applied: &mut EntryResult) {
        applied.changes.iter().for_each(|changes| self.publisher.notify(changes));
        for (namespace, store) in applied.retired.drain(..) {
            self.notify_if_deleted(namespace);
            // A closed store belongs to a namespace that has moved away. Without a new snapshot, a restart would load
            // it again.
            self.is_snapshot_wanted.fetch_or(store.reader().view().is_closed(), Ordering::Relaxed);
            self.retired.lock().push(store);
        }
        match batch.proposals.iter().all(|proposal| matches!(proposal.command, Command::Txn(_))) {
            true => self.update_only_progress(&machine),
            false => self.update_progress(&machine),
        }
    }

    fn notify_if_deleted(&self, namespace: NamespaceId) {
        if !self.readers.contains(namespace) {
            self.publisher.remove_namespace(namespace, &self.readers);
        }
    }

    /// Must be called with the machine locked, because a long command reports its progress from another thread.
    fn update_progress(&self, machine: &Machines) {
        self.update_only_progress(machine);
        self.administration.send_replace(());
    }

    /// Does not signal `administration`.
    fn update_only_progress(&self, machine: &Machines) {
        let last = self.progress();
        let timed_at = if machine.log_time() == last.time { last.timed_at } else { self.clock.monotonic() };
        self.progress.send_replace(measure_applied_progress(machine, &self.readers, timed_at));
    }

    pub(crate) fn apply_raft_entry(&self, at: LogPosition, membership: Option<Vec<u8>>) -> Result<Step, Fault> {
        let mut machine = self.machine.lock();
        if let Some(step) = self.find_obstacle(at) {
            return Ok(step);
        }
        machine.apply_empty_entry(at, membership.map(Into::into))?;
        self.record_state_hash(at, &machine);
        self.update_progress(&machine);
        Ok(Step::Done(Outcomes::default()))
    }
}

fn to_final_step(amended: &Amended, outcomes: Vec<Outcome>) -> Step {
    amended.correct(outcomes).map_or(Step::Unanswered, |outcomes| Step::Done(Outcomes(outcomes)))
}

/// A planted bug: corrupts values, so that this member applies something other than what was proposed.
fn corrupt_put_values(batch: &mut Batch) {
    for proposal in &mut batch.proposals {
        let Command::Txn(txn) = &mut proposal.command else { continue };
        for op in &mut txn.success {
            if let Op::Put(put) = op
                && put.value.starts_with(b"flip")
            {
                put.value =
                    put.value.iter().enumerate().map(|(at, byte)| if at == 0 { byte ^ 1 } else { *byte }).collect();
            }
        }
    }
}

fn measure_applied_progress(machine: &Machines, readers: &Readers, timed_at: Duration) -> Progress {
    let default = readers.default_reader().view();
    let has_two_clocks = default.feature_level() >= levels::TWO_CLOCKS;
    Progress {
        applied: machine.applied(),
        revision: default.revision(),
        time: machine.log_time(),
        timed_at,
        has_two_clocks,
    }
}

fn describe_replacement(namespace: NamespaceId, reader: &Reader, leases: Vec<LeaseChange>) -> Changes {
    Changes { leases, replaced_at: Some(reader.view().revision()), ..Changes::empty(namespace) }
}
