//! The state machine as openraft sees it: applies what is committed, builds and installs snapshots.

use crate::machine::Away;
use crate::model::{Fault, codec};
use crate::raft::protocol::types::{LogId, Payload, StoredMembership, Types, log_id, position};
use crate::raft::snapshots::Snapshots;
use crate::raft::snapshots::builder::Builder;
use crate::raft::snapshots::stored::Stored;
use crate::raft::state::applier::{Applier, Step};
use crate::raft::state::restored::membership_of;
use crate::storage::mutant::Mutant;
use futures_util::{Stream, StreamExt};
use openraft::EntryPayload;
use openraft::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use std::io;
use std::sync::Arc;

pub(crate) type Core = openraft::Raft<Types, StateMachine>;

/// Our implementation of openraft's `RaftStateMachine`.
#[derive(Debug)]
pub(crate) struct StateMachine {
    pub(crate) applier: Arc<Applier>,
    pub(crate) snapshots: Arc<Snapshots>,
}

impl StateMachine {
    fn apply_entry(&self, at: &LogId, payload: &Payload) -> Result<Step, Fault> {
        let at = position(at);
        match payload {
            EntryPayload::Normal(batch) => self.applier.apply_batch(at, &batch.bytes),
            EntryPayload::Blank => self.applier.note(at, None),
            EntryPayload::Membership(membership) => self.applier.note(at, Some(codec::encode(membership)?)),
        }
    }

    /// Applies one namespace's long command on another thread, so that entries of other namespaces can be applied
    /// meanwhile.
    fn apply_away(&self, away: Away, responder: Option<ApplyResponder<Types>>) {
        let (applier, tasks) = (self.applier.clone(), self.snapshots.tasks.clone());
        tasks.clone().spawn("long command", async move {
            let applied = tasks.blocking(move || applier.apply_away(away).map_err(|fault| applier.fail(fault)));
            // After a fault or a panic, its handler has already ended the process.
            if let (Some(Ok(outcomes)), Some(responder)) = (applied.await, responder) {
                responder.send(outcomes);
            }
        });
    }

    fn state(&self) -> Result<(Option<LogId>, StoredMembership), Fault> {
        let machine = self.applier.machine();
        Ok((machine.applied().map(log_id), membership_of(&machine)?))
    }
}

impl RaftStateMachine<Types> for StateMachine {
    type SnapshotData = Stored;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        self.state().map_err(|fault| self.applier.fail(fault))
    }

    async fn apply<S>(&mut self, mut entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<Types>, io::Error>> + Unpin + Send,
    {
        while let Some(next) = entries.next().await {
            let (entry, responder) = next?;
            if self.applier.planted() == Some(Mutant::AppliedAheadOfData) {
                self.applier.progress.send_modify(|progress| progress.applied = Some(position(&entry.log_id)));
                tokio::task::yield_now().await;
            }
            if self.applier.planted() != Some(Mutant::ApplyAheadOfFlush) {
                self.applier.flushed.covers(entry.log_id.index).await;
            }
            loop {
                self.applier.allowed(entry.log_id.index).await;
                let step = self.apply_entry(&entry.log_id, &entry.payload);
                let step = step.map_err(|fault| self.applier.fail(fault))?;
                if let Step::Restored(digest, _) = step {
                    self.snapshots.note_activated(digest, entry.log_id.index);
                    self.snapshots.soon();
                }
                match step {
                    Step::Done(outcomes) | Step::Restored(_, outcomes) => {
                        if let Some(responder) = responder {
                            responder.send(outcomes);
                        }
                        break;
                    }
                    Step::Away(away) => {
                        self.apply_away(*away, responder);
                        break;
                    }
                    Step::Wait => {}
                    Step::WaitForBack => self.applier.all_back().await,
                    Step::Load(wanted) => {
                        let loaded = self.snapshots.prepare_for_apply(&self.applier, wanted).await;
                        loaded.map_err(|fault| self.applier.fail(fault))?;
                    }
                }
            }
        }
        self.snapshots.consider();
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        self.applier.all_back().await;
        match self.snapshots.builder(&self.applier) {
            Ok(builder) => builder,
            Err(fault) => {
                drop(self.applier.fail(fault));
                self.snapshots.no_builder(&self.applier)
            }
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMetaOf<Types>, stored: Stored) -> Result<(), io::Error> {
        self.applier.all_back().await;
        self.snapshots.install(&self.applier, meta, stored).await.map_err(|fault| self.applier.fail(fault))
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<SnapshotOf<Types, Stored>>, io::Error> {
        Ok(self.snapshots.current())
    }
}
