//! The state machine as openraft sees it: applies what is committed, builds and installs snapshots.

use crate::protocol::types::{LogId, Outcomes, Payload, StoredMembership, Types, to_log_id, to_position};
use crate::protocol::wire;
use crate::snapshots::Snapshots;
use crate::snapshots::builder::Builder;
use crate::snapshots::stored::SnapshotHandle;
use crate::state::applier::{Applier, Step};
use crate::state::restored::decode_membership;
use futures_util::{Stream, StreamExt, TryFutureExt};
use openraft::EntryPayload;
use openraft::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use std::io;
use std::sync::Arc;
use tenure_env::TaskSet;
use tenure_machine::DetachedEntry;
use tenure_model::Fault;
use tenure_storage::mutant::PlantedBug;

pub(crate) type RaftNode = openraft::Raft<Types, StateMachine>;

/// Our implementation of openraft's `RaftStateMachine`.
#[derive(Debug)]
pub(crate) struct StateMachine {
    pub(crate) applier: Arc<Applier>,
    pub snapshots: Arc<Snapshots>,
}

impl StateMachine {
    /// Cancels `work` at its next wait once Raft has shut down. It could otherwise wait for ever. Blocking work that it
    /// has started keeps running.
    async fn run_until_stopped(&self, work: impl Future<Output = io::Result<()>>) -> io::Result<()> {
        let result = self.applier.stopped.run_until_cancelled(work).await;
        result.unwrap_or_else(|| Err(io::Error::other("this replica has stopped")))
    }

    async fn apply_entries(
        &self,
        mut entries: impl Stream<Item = io::Result<EntryResponder<Types>>> + Unpin,
    ) -> io::Result<()> {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            if self.applier.planted_bug() == Some(PlantedBug::AppliedAheadOfData) {
                self.applier.progress.send_modify(|progress| progress.applied = Some(to_position(&entry.log_id)));
                tokio::task::yield_now().await;
            }
            // Other members can commit an entry before it is on this disk. Applying it then would expose a state that a
            // crash takes back.
            if self.applier.planted_bug() != Some(PlantedBug::ApplyAheadOfFlush) {
                self.applier.flush_tracker.wait_for_index(entry.log_id.index).await;
            }

            // A step that waits has not finished the entry, so the same entry is tried again afterwards.
            loop {
                self.applier.health.wait_until(|health| health.may_apply(entry.log_id.index)).await;
                let step = self.apply_entry(&entry.log_id, &entry.payload);
                let step = step.map_err(|fault| self.applier.report_fatal(fault))?;
                if let Step::Restored(_) = step {
                    // Until a snapshot covers this entry, a restart has to load the backup and apply the entry again.
                    self.snapshots.record_activation(entry.log_id.index);
                    self.snapshots.request_snapshot();
                }
                match step {
                    Step::Done(outcomes) | Step::Restored(outcomes) => break respond(responder, outcomes),
                    Step::Unanswered => break,
                    Step::LongCommand(away) => break self.spawn_long_command(away, responder),
                    Step::WaitForRepair => {
                        wait_for_repair(&self.applier, &self.snapshots.tasks, entry.log_id.index).await?;
                    }
                    Step::WaitForLimit => {}
                    Step::WaitForLongCommand => self.applier.wait_for_long_commands().await,
                    Step::LoadBackup(wanted) => {
                        let loaded = self.snapshots.wait_for_backup_and_load(&self.applier, wanted).await;
                        loaded.map_err(|fault| self.applier.report_fatal(fault))?;
                    }
                }
            }
        }

        if self.applier.take_snapshot_request() {
            self.snapshots.request_snapshot();
        }
        self.snapshots.use_value_files_if_due(&self.applier);
        self.snapshots.request_snapshot_if_due();
        Ok(())
    }

    fn apply_entry(&self, at: &LogId, payload: &Payload) -> Result<Step, Fault> {
        let at = to_position(at);
        // A planted bug must be caught by the test that is meant for it, and not here.
        debug_assert!(
            at.index < self.applier.flush_tracker.first_unflushed() || self.applier.planted_bug().is_some(),
            "the state must not run ahead of the flushed log"
        );
        match payload {
            EntryPayload::Normal(batch) => self.applier.apply_batch(at, &batch.bytes),
            EntryPayload::Blank => self.applier.apply_raft_entry(at, None),
            EntryPayload::Membership(membership) => self.applier.apply_raft_entry(at, Some(wire::encode(membership)?)),
        }
    }

    /// Applies one namespace's long command on another thread, so that entries of other namespaces can be applied
    /// meanwhile.
    fn spawn_long_command(&self, mut away: Box<DetachedEntry>, responder: Option<ApplyResponder<Types>>) {
        let (applier, tasks) = (self.applier.clone(), self.snapshots.tasks.clone());
        tasks.clone().spawn("long command", async move {
            loop {
                let of = applier.clone();
                let apply = move || of.apply_long_command(away).map_err(|fault| of.report_fatal(fault));
                away = match tasks.run_blocking(apply).await {
                    Some(Ok(Step::LongCommand(stuck))) => stuck,
                    Some(Ok(Step::Done(outcomes))) => return respond(responder, outcomes),
                    // A fault or a panic has already been reported.
                    _ => return,
                };
                if wait_for_repair(&applier, &tasks, away.index()).await.is_err() {
                    return;
                }
            }
        });
    }

    fn read_applied_state(&self) -> Result<(Option<LogId>, StoredMembership), Fault> {
        let machine = self.applier.lock_machines();
        Ok((machine.applied().map(to_log_id), decode_membership(&machine)?))
    }
}

fn respond(responder: Option<ApplyResponder<Types>>, outcomes: Outcomes) {
    if let Some(responder) = responder {
        responder.send(outcomes);
    }
}

/// Waits until the entry at `index` should be tried again. Fails if the member stops first.
async fn wait_for_repair(applier: &Applier, tasks: &TaskSet, index: u64) -> io::Result<()> {
    let admitted = tasks.stopping().run_until_cancelled(applier.blockage.wait_for_admission(index)).await;
    admitted.ok_or_else(|| io::Error::other("this member stopped while it waited for a damaged value"))
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = SnapshotHandle;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        self.read_applied_state().map_err(|fault| self.applier.report_fatal(fault))
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + Send,
    {
        self.run_until_stopped(self.apply_entries(entries)).await
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        // A long command has its namespace's store out of the machine, so a snapshot taken now would lack it.
        if self.applier.stopped.run_until_cancelled(self.applier.wait_for_long_commands()).await.is_none() {
            return self.snapshots.new_noop_builder(&self.applier);
        }
        match self.snapshots.new_builder(&self.applier) {
            Ok(builder) => builder,
            Err(fault) => {
                drop(self.applier.report_fatal(fault));
                self.snapshots.new_noop_builder(&self.applier)
            }
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        stored: SnapshotHandle,
    ) -> Result<(), io::Error> {
        let SnapshotHandle::Received(import) = stored else {
            return Err(self
                .applier
                .report_fatal(Fault::Invariant("only a received snapshot can be installed".into())));
        };
        let applier = &self.applier;
        let prepare = |loaded| async move {
            if *meta != loaded {
                return Err(Fault::corrupt("received snapshot", "it is not what the leader said it is"));
            }
            // A long command that finished afterwards would put its old store back into the new state.
            applier.wait_for_long_commands().await;
            // The log writes in flight must be durable first, or a crash could keep the snapshot and lose them.
            applier.flush_tracker.wait_for_all().await;
            Ok(())
        };
        let (owner, at) = (applier.clone(), import.summary().meta.last.index);
        let replace_state = move |restored| {
            owner.replace_state(restored);
            tracing::info!(at, "caught up from a snapshot");
            Ok(())
        };
        let install = self.snapshots.install(import, prepare, replace_state);
        self.run_until_stopped(install.map_err(|fault| applier.report_fatal(fault))).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<Types, SnapshotHandle>>, io::Error> {
        Ok(self.snapshots.newest_snapshot())
    }
}
