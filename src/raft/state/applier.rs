//! From the committed log to the machine: the one place that applies.
//!
//! For each entry: wait until this disk holds it, apply it, tell the watchers, answer the proposers.
//! Invariants: state never runs ahead of the log on this disk; entries are applied in order, once;
//! every responder is answered; a fault ends the process through the handler given in. It must not
//! know what a command means.

use crate::env::{Clock, unhurried};
use crate::machine::{AppliedAll, Away, Elsewhere, LeaseChange, Machine, Machines, Reader, Readers, concerns};
use crate::model::namespace::DEFAULT_ID;
use crate::model::{Batch, Command, Fault, LogPosition, NamespaceId, Op, Revision, RevisionEvents, codec, limits};
use crate::raft::log::flushed::Flushed;
use crate::raft::log::store::io_error;
use crate::raft::protocol::types::Outcomes;
use crate::raft::state::marks::Marks;
use crate::raft::state::restored::{Digest, Prepared, Restored, Wanted, restores};
use crate::raft::state::tail::Tail;
use crate::storage::Fatal;
use crate::storage::blocks::BlockStore;
use crate::storage::mutant::Mutant;
use crate::telemetry::metrics::Metrics;
use arc_swap::ArcSwap;
use parking_lot::{Mutex, MutexGuard};
use std::fmt::{self, Debug};
use std::io;
use std::sync::Arc;
use tokio::sync::watch;

/// From here on, applying is taken to wait.
const PENDING_BYTES_CROWDED: u64 = limits::WRITE_BEHIND_BYTES_MAX as u64 / 2;

/// What is told of changes: the watch hub.
pub trait Publisher: Debug + Send + Sync + 'static {
    /// The events of newly applied revisions, in order; they can be read before this is called.
    fn publish(&self, revisions: &[RevisionEvents]);
    /// What became of leases, in order, before anyone is answered.
    fn leases(&self, changes: &[LeaseChange]);
    /// The store was replaced by a snapshot at `revision`: there are no events up to it.
    fn reset(&self, revision: Revision);
    /// What a log entry did in another namespace than the default one, of which the others tell: as `publish` and
    /// `leases`.
    fn elsewhere(&self, told: &Elsewhere);
    /// Other namespaces have ended, or their states were replaced.
    fn follow(&self, readers: &Readers);
    /// One namespace was deleted, and nothing happened to the others.
    fn remove_namespace(&self, _namespace: NamespaceId, readers: &Readers) {
        self.follow(readers);
    }
}

/// How far this member has applied.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    pub applied: Option<LogPosition>,
    pub revision: Revision,
    /// Log time of the newest applied batch.
    pub now_ms: u64,
}

impl Progress {
    #[must_use]
    pub fn covers(&self, index: u64) -> bool {
        self.applied.is_some_and(|applied| applied.index >= index)
    }
}

/// What came of trying to apply an entry.
pub(crate) enum Step {
    Done(Outcomes),
    /// It is to wait.
    Wait,
    /// It is to wait until the namespace that is away is back.
    WaitForBack,
    /// It takes long, and concerns one namespace, which is to apply it apart.
    Away(Box<Away>),
    /// It needs this backup, loaded.
    Load(Wanted),
    /// It has put this backup in the place of the state.
    Restored(Digest, Outcomes),
}

/// The machine, and what is shared around it.
pub(crate) struct Applier {
    machine: Mutex<Machines>,
    readers: Readers,
    /// The namespace that applies a long command apart.
    away: watch::Sender<Option<NamespaceId>>,
    /// Of namespaces that have ended: to drop them takes a while.
    ended: Mutex<Vec<Machine>>,
    pub(crate) progress: watch::Sender<Progress>,
    tail: Arc<Tail>,
    marks: Marks,
    /// Entries beyond this index wait.
    limit: watch::Sender<u64>,
    /// A backup's state that an entry may put in the place of this one.
    pub(crate) prepared: Mutex<Prepared>,
    pub(crate) flushed: Arc<Flushed>,
    #[cfg_attr(not(any(test, debug_assertions)), expect(dead_code, reason = "no bug is planted in this build"))]
    mutant: Option<Mutant>,
    /// The block store under the machine.
    store: ArcSwap<BlockStore>,
    publisher: Arc<dyn Publisher>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    fatal: Fatal,
}

impl Debug for Applier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Applier").field("progress", &self.progress()).finish_non_exhaustive()
    }
}

pub(crate) struct ApplierOptions {
    pub(crate) flushed: Arc<Flushed>,
    pub(crate) tail: Arc<Tail>,
    pub(crate) mutant: Option<Mutant>,
    pub(crate) publisher: Arc<dyn Publisher>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) metrics: Metrics,
    pub(crate) fatal: Fatal,
}

impl Applier {
    pub(crate) fn new(restored: Restored, options: ApplierOptions) -> Self {
        let Restored { machine, store } = restored;
        let ApplierOptions { flushed, tail, mutant, publisher, clock, metrics, fatal } = options;
        let readers = machine.readers();
        let progress = progress_of(&machine);
        publisher.reset(progress.revision);
        let marks = Marks::default();
        marks.begin(machine.applied(), machine.state_hash());
        Self {
            machine: Mutex::new(machine),
            readers,
            away: watch::Sender::new(None),
            ended: Mutex::default(),
            progress: watch::Sender::new(progress),
            tail,
            marks,
            limit: watch::Sender::new(u64::MAX),
            prepared: Mutex::new(None),
            flushed,
            mutant,
            store: ArcSwap::new(store),
            publisher,
            clock,
            metrics,
            fatal,
        }
    }

    #[cfg(any(test, debug_assertions))]
    pub(crate) fn planted(&self) -> Option<Mutant> {
        self.mutant
    }

    #[cfg(not(any(test, debug_assertions)))]
    #[expect(clippy::unused_self, reason = "the same call in both builds")]
    pub(crate) const fn planted(&self) -> Option<Mutant> {
        None
    }

    pub(crate) fn machine(&self) -> MutexGuard<'_, Machines> {
        self.machine.lock()
    }

    pub(crate) fn reader(&self) -> Reader {
        self.readers.root().clone()
    }

    pub(crate) fn readers(&self) -> &Readers {
        &self.readers
    }

    /// Drops what is left of namespaces that have ended.
    pub(crate) fn bury(&self) {
        let ended = std::mem::take(&mut *self.ended.lock());
        drop(ended);
    }

    pub(crate) fn progress(&self) -> Progress {
        *self.progress.borrow()
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Progress> {
        self.progress.subscribe()
    }

    pub(crate) fn marks(&self) -> &Marks {
        &self.marks
    }

    /// Has what is not applied yet wait; gives the index of what is.
    pub(crate) fn hold(&self) -> u64 {
        let machine = self.machine.lock();
        let applied = machine.applied().map_or(0, |at| at.index);
        self.limit.send_replace(applied);
        applied
    }

    pub(crate) fn allow_up_to(&self, index: u64) {
        self.limit.send_replace(index);
    }

    pub(crate) fn allow_all(&self) {
        self.limit.send_replace(u64::MAX);
    }

    pub(crate) async fn allowed(&self, index: u64) {
        if *self.limit.borrow() >= index {
            return;
        }
        // The sender lives as long as this does.
        drop(self.limit.subscribe().wait_for(|limit| *limit >= index).await);
    }

    /// Waits until this namespace has applied what the log has been applied to.
    pub(crate) async fn back(&self, namespace: NamespaceId) {
        self.until(|away| *away != Some(namespace)).await;
    }

    /// The same of all.
    pub(crate) async fn all_back(&self) {
        self.until(Option::is_none).await;
    }

    async fn until(&self, holds: impl Fn(&Option<NamespaceId>) -> bool) {
        if !holds(&self.away.borrow()) {
            // The sender lives as long as this does.
            drop(self.away.subscribe().wait_for(holds).await);
        }
    }

    pub(crate) fn is_away(&self, namespace: NamespaceId) -> bool {
        *self.away.borrow() == Some(namespace)
    }

    /// Members are compared by the states of all namespaces.
    fn mark(&self, at: LogPosition, machine: &Machines) {
        if self.away.borrow().is_none() {
            self.marks.note(at, machine.state_hash());
        }
    }

    /// Applies what one namespace does apart, and tells of it.
    pub(crate) fn apply_away(&self, away: Away) -> Result<Outcomes, Fault> {
        let begun = self.clock.monotonic();
        let mut back = away.apply()?;
        let took = self.clock.monotonic().saturating_sub(begun);
        self.metrics.apply_duration.observe(took.as_secs_f64());
        let outcomes = std::mem::take(&mut back.outcomes);
        // Before anything else is applied to it.
        self.publisher.elsewhere(&back.told);
        let mut machine = self.machine.lock();
        let told = machine.take_back(back);
        self.away.send_replace(None);
        if let Some(at) = machine.applied() {
            self.mark(at, &machine);
        }
        drop(machine);
        drop(told);
        // For who waits for a revision of it.
        self.progress.send_modify(|_| {});
        Ok(Outcomes(outcomes))
    }

    /// What the machines lie in.
    pub(crate) fn store(&self) -> Arc<BlockStore> {
        self.store.load_full()
    }

    /// Replaces the machine by one restored from a snapshot.
    pub(crate) fn replace(&self, restored: Restored) {
        let current = self.machine.lock();
        self.replace_locked(current, restored);
    }

    /// As `replace`, if exactly `at` is applied now.
    pub(crate) fn replace_at(&self, at: LogPosition, restored: Restored) -> bool {
        let current = self.machine.lock();
        let fits = current.applied() == Some(at);
        if fits {
            self.replace_locked(current, restored);
        }
        fits
    }

    fn replace_locked(&self, mut current: MutexGuard<'_, Machines>, restored: Restored) {
        let Restored { machine, store } = restored;
        self.store.store(store);
        current.install(machine);
        self.marks.begin(current.applied(), current.state_hash());
        let progress = progress_of(&current);
        self.publisher.reset(progress.revision);
        self.publisher.follow(&self.readers);
        drop(current);
        self.tail.forget();
        self.progress.send_replace(progress);
    }

    /// Ends the process, as far as the handler does; the error stops Raft in any case.
    pub(crate) fn fail(&self, fault: Fault) -> io::Error {
        (self.fatal)(&fault);
        io_error(fault)
    }

    pub(crate) fn is_prepared(&self, wanted: &Wanted) -> bool {
        self.prepared.lock().as_ref().is_some_and(|(prepared, _)| prepared == wanted)
    }

    pub(crate) fn prepare(&self, wanted: Wanted, restored: Restored) {
        *self.prepared.lock() = Some((wanted, restored));
    }

    pub(crate) fn forget_prepared(&self, digest: &Digest) {
        self.prepared.lock().take_if(|((_, prepared), _)| prepared == digest);
    }

    fn apply_restore(&self, at: LogPosition, batch: &Batch, wanted: Wanted) -> Result<Step, Fault> {
        let mut current = self.machine.lock();
        if *self.limit.borrow() < at.index {
            return Ok(Step::Wait);
        }
        if self.away.borrow().is_some() {
            return Ok(Step::WaitForBack);
        }
        let prepared = self.prepared.lock().take_if(|(prepared, _)| *prepared == wanted);
        let Some((_, Restored { machine, store })) = prepared else { return Ok(Step::Load(wanted)) };
        if wanted.0 != DEFAULT_ID {
            let AppliedAll { applied, elsewhere, ended } = current.succeed_one(wanted.0, machine, at, batch)?;
            self.marks.note(at, current.state_hash());
            drop(current);
            self.note_ended(ended);
            elsewhere.iter().for_each(|told| self.publisher.elsewhere(told));
            self.progress.send_modify(|progress| progress.applied = Some(at));
            tracing::info!(namespace = wanted.0, "a backup has taken the place of a namespace");
            return Ok(Step::Restored(wanted.1, Outcomes(applied.outcomes)));
        }
        let AppliedAll { applied, elsewhere, ended } = current.succeed(machine, at, batch)?;
        self.store.store(store);
        self.marks.note(at, current.state_hash());
        self.publisher.leases(&applied.leases);
        self.publisher.reset(applied.revision);
        elsewhere.iter().for_each(|told| self.publisher.elsewhere(told));
        self.note_ended(ended);
        self.publisher.follow(&self.readers);
        let progress = progress_of(&current);
        drop(current);
        self.tail.forget();
        self.progress.send_replace(progress);
        tracing::info!(revision = applied.revision, "a backup has taken the place of the state");
        Ok(Step::Restored(wanted.1, Outcomes(applied.outcomes)))
    }

    pub(crate) fn apply_batch(&self, at: LogPosition, bytes: &[u8]) -> Result<Step, Fault> {
        let mut batch: Batch = codec::decode("batch", bytes)?;
        if self.planted() == Some(Mutant::FlipStateByte) {
            flip(&mut batch);
        }
        if let Some(wanted) = restores(&batch) {
            return self.apply_restore(at, &batch, wanted);
        }
        // Applying waits for the engine when the write-behind queue is full.
        let crowded = self.store.load().stats().pending_bytes > PENDING_BYTES_CROWDED;
        let brief = batch.proposals.iter().all(|proposal| proposal.command.is_brief());
        unhurried(crowded || !brief, || self.apply_decoded(at, &batch, bytes.len()))
    }

    fn apply_decoded(&self, at: LogPosition, batch: &Batch, bytes: usize) -> Result<Step, Fault> {
        let begun = self.clock.monotonic();
        let mut machine = self.machine.lock();
        if *self.limit.borrow() < at.index {
            return Ok(Step::Wait);
        }
        let away = *self.away.borrow();
        if away.is_some_and(|away| concerns(batch, away)) {
            return Ok(Step::WaitForBack);
        }
        if let [proposal] = &*batch.proposals
            && self.readers.is_long(&proposal.command)
        {
            if away.is_some() {
                return Ok(Step::WaitForBack);
            }
            if let Some(away) = machine.send_away(at, batch)? {
                self.away.send_replace(Some(away.namespace()));
                drop(machine);
                let revision = self.progress.borrow().revision;
                self.note_applied(at, batch, (bytes, revision));
                return Ok(Step::Away(Box::new(away)));
            }
        }
        let AppliedAll { applied, elsewhere, ended } = machine.apply(at, batch)?;
        self.mark(at, &machine);
        drop(machine);
        let took = self.clock.monotonic().saturating_sub(begun);
        self.metrics.apply_duration.observe(took.as_secs_f64());
        if !applied.leases.is_empty() {
            self.publisher.leases(&applied.leases);
        }
        if !applied.events.is_empty() {
            self.publisher.publish(&applied.events);
        }
        elsewhere.iter().for_each(|told| self.publisher.elsewhere(told));
        if !ended.is_empty() {
            ended.iter().for_each(|(id, _)| self.publisher.remove_namespace(*id, &self.readers));
            self.note_ended(ended);
        }
        self.note_applied(at, batch, (bytes, applied.revision));
        Ok(Step::Done(Outcomes(applied.outcomes)))
    }

    fn note_applied(&self, at: LogPosition, batch: &Batch, (bytes, revision): (usize, Revision)) {
        self.tail.grow(bytes);
        self.progress.send_modify(|progress| {
            progress.applied = Some(at);
            progress.revision = revision;
            progress.now_ms = progress.now_ms.max(batch.proposed_at_ms);
        });
    }

    fn note_ended(&self, ended: Vec<(NamespaceId, Machine)>) {
        self.ended.lock().extend(ended.into_iter().map(|(_, machine)| machine));
    }

    pub(crate) fn note(&self, at: LogPosition, membership: Option<Vec<u8>>) -> Result<Step, Fault> {
        let mut machine = self.machine.lock();
        if *self.limit.borrow() < at.index {
            return Ok(Step::Wait);
        }
        machine.note(at, membership.map(Into::into))?;
        self.mark(at, &machine);
        drop(machine);
        self.progress.send_modify(|progress| progress.applied = Some(at));
        Ok(Step::Done(Outcomes::default()))
    }
}

/// The planted bug: what is applied here is not what was proposed.
fn flip(batch: &mut Batch) {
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

fn progress_of(machine: &Machines) -> Progress {
    let view = machine.reader().view();
    Progress { applied: machine.applied(), revision: view.revision(), now_ms: view.now_ms() }
}
