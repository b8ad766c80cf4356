//! Runs the replicas that this member should have: it starts those on disk, creates those that the table asks for, and
//! deletes those that the table has dropped.
//!
//! Invariants: a replica without a log starts under a new id, because under its old one it could vote twice; a replica
//! on disk starts even if group 0 has no leader; files are deleted only once the table says that their id is gone for
//! good. It must not know how a group changes its membership.

use super::duties::TableWatch;
use super::replica::{ReplicaBackups, ReplicaParts, ReplicaStore, RunningReplica};
use crate::kv::compactor::AutoCompact;
use crate::{PlantedBug, Service};
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::Fault;
use tenure_model::group::{Group, GroupCommand, GroupId, GroupTable, ReplicaId};
use tenure_raft::build_replica_node;
use tenure_storage::Fatal;
use tokio::sync::watch;

const ENROL_TIMEOUT: Duration = Duration::from_secs(5);
const ENROL_RETRY_PAUSE: Duration = Duration::from_millis(100);
const CREATE_RETRY_PAUSE: Duration = Duration::from_secs(5);
/// Entries of group 0 that are applied within this time are checked for changes of the table together.
const BATCH_DELAY: Duration = Duration::from_millis(5);
/// The batch delay while the cluster has no groups.
const BATCH_DELAY_WITHOUT_GROUPS: Duration = Duration::from_millis(100);

pub struct Supervisor {
    /// The handle on `default`.
    pub service: Service,
    pub groups: tenure_raft::Groups,
    pub store: Arc<dyn ReplicaStore>,
    pub auto_compact: watch::Receiver<AutoCompact>,
    /// Backs up each replica's group while that replica leads it.
    pub backups: Option<Arc<dyn ReplicaBackups>>,
    /// Called if a replica cannot be started or deleted.
    pub fatal: Fatal,
}

impl fmt::Debug for Supervisor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Supervisor").finish_non_exhaustive()
    }
}

impl Supervisor {
    /// Publishes the table, and starts one task for moves and one for each group that concerns this member.
    /// Runs until stopped.
    pub async fn run(self) {
        let this = Arc::new(self);
        let core = &this.service.core;
        this.service.groups().state.raft.get_or_init(|| this.groups.clone());
        // Stored replicas start whatever the table says. The table may be behind, and their groups may need their
        // votes.
        let mut due = match this.use_store(|store| store.list_groups()).await {
            Ok(stored) => stored,
            Err(fault) => return (this.fatal)(&fault),
        };

        let (mut applied, mut supervised) = (core.cluster().reads().watch_administration(), BTreeSet::new());
        let published = watch::Sender::new(core.group_table());
        let (mover, table) = (Arc::clone(&this), published.subscribe());
        core.parts().tasks.spawn_until_stop("moves", async move {
            mover.service.groups().carry_out_moves(&mover.groups, table).await;
        });
        loop {
            applied.mark_unchanged();
            let table = core.group_table();
            published.send_if_modified(|known| !Arc::ptr_eq(&std::mem::replace(known, Arc::clone(&table)), &table));
            due.extend(table.list_groups_on(core.member().id).map(|(id, _)| id));
            for group in due.drain(..).filter(|group| supervised.insert(*group)) {
                core.parts().tasks.spawn("group", Arc::clone(&this).supervise(group, published.subscribe()));
            }
            if applied.changed().await.is_err() {
                return;
            }
            tokio::time::sleep(if table.groups.is_empty() { BATCH_DELAY_WITHOUT_GROUPS } else { BATCH_DELAY }).await;
        }
    }

    async fn supervise(self: Arc<Self>, group: GroupId, mut table: TableWatch) {
        while !self.service.stopping().is_cancelled() {
            if let Err(fault) = self.run_next_replica(group, &mut table).await {
                return (self.fatal)(&fault);
            }
        }
    }

    /// Runs one replica until it is removed or the member stops.
    async fn run_next_replica(&self, group: GroupId, table: &mut TableWatch) -> Result<(), Fault> {
        let stopping = self.service.stopping();
        let Some(started) = stopping.run_until_cancelled(Box::pin(self.start_replica(group, table))).await else {
            return Ok(());
        };
        let (running, is_new) = started?;

        let id = running.service.core.raft_id();
        self.backups.iter().for_each(|backups| running.start_backups(&**backups, table.clone()));
        self.service.core.record_other_group();
        let now = self.service.core.parts().clock.monotonic();
        self.service.groups().state.loaded_at.write().entry(group).or_insert(now);
        self.groups.insert(group, id, running.consensus().clone());
        self.service.groups().state.running.write().insert(group, Arc::downgrade(&running.service.state));

        let Some(removed) = stopping.run_until_cancelled(run_until_removed(&running, is_new, table)).await else {
            // The member is stopping. The replica is still in its group, so its files must stay.
            running.wait_for_tasks().await;
            return Ok(());
        };
        removed?;

        // The replica stops first, or it would take the loss of its files for a storage fault.
        self.service.groups().state.running.write().remove(&group);
        self.groups.remove(group, id);
        running.stop().await;
        self.use_store(move |store| store.remove(group)).await?;
        tracing::info!(group, replica = format!("{id:016x}"), "deleted a replica that was removed from its group");
        Ok(())
    }

    /// Starts the stored replica, or else waits until the table asks for a new one. Also returns whether it is new.
    async fn start_replica(&self, group: GroupId, table: &mut TableWatch) -> Result<(RunningReplica, bool), Fault> {
        let (parts, is_new) = match self.use_store(move |store| store.open(group)).await? {
            Some(parts) => (parts, false),
            None => (self.create_replica(group, table).await, true),
        };
        match RunningReplica::start(&self.service, group, parts, table, self.auto_compact.clone()).await {
            Ok(running) => Ok((running, is_new)),
            Err(error) => Err(Fault::corrupt("a replica", format!("group {group}: {error}"))),
        }
    }

    async fn create_replica(&self, group: GroupId, table: &mut TableWatch) -> ReplicaParts {
        let member = self.service.core.member().id;
        loop {
            let is_wanted =
                |table: &Arc<GroupTable>| table.groups.get(&group).is_some_and(|group| group.members.contains(&member));
            // If the table lists a replica here, this member has no log for it. Under that id it could vote twice in a
            // term, so it asks for a new one.
            let replaces = wait_for_table(table, is_wanted).await.groups[&group].replicas.get(&member).copied();
            let enrolled = match replaces {
                Some(old) if PlantedBug::BlankReplicaKeepsNumber.is_active() => Ok(old),
                _ => {
                    self.service.groups().propose(&GroupCommand::Enrol { group, member, replaces }, ENROL_TIMEOUT).await
                }
            };
            match enrolled {
                Ok(id) => {
                    tracing::info!(group, replica = format!("{id:016x}"), "creating a replica");
                    return self.create_replica_files(group, id).await;
                }
                Err(failure) => tracing::debug!(group, %failure, "failed to get a replica id, will retry"),
            }
            tokio::time::sleep(ENROL_RETRY_PAUSE).await;
        }
    }

    /// Waits while the files cannot be written, as on a full disk. The member's other groups go on meanwhile.
    async fn create_replica_files(&self, group: GroupId, id: ReplicaId) -> ReplicaParts {
        loop {
            match self.use_store(move |store| store.create(group, id)).await {
                Ok(parts) => return parts,
                Err(fault) => tracing::warn!(group, %fault, "failed to create a replica, will retry"),
            }
            tokio::time::sleep(CREATE_RETRY_PAUSE).await;
        }
    }

    async fn use_store<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn ReplicaStore) -> Result<T, Fault> + Send + 'static,
    ) -> Result<T, Fault> {
        let store = Arc::clone(&self.store);
        let done = self.service.core.parts().tasks.run_blocking(move || work(&*store)).await;
        done.unwrap_or_else(|| Err(Fault::Invariant("work on a replica's files panicked".to_owned())))
    }
}

/// Returns once the table has dropped the replica. Until then, it creates the group's first log if that falls to this
/// replica, and tells the table if the replica had been reported missing.
async fn run_until_removed(running: &RunningReplica, mut is_blank: bool, table: &mut TableWatch) -> Result<(), Fault> {
    let core = &running.service.core;
    let (group, id, member) = (core.group_id(), core.raft_id(), core.member());
    loop {
        // Only the founder creates a log, because two first logs would split the group. A replica that was loaded from
        // disk has one already.
        let has_work = |group: &Group| (is_blank && group.founder() == Some(id)) || group.is_missing_voter(id);
        let is_due = |table: &Arc<GroupTable>| {
            table.is_replica_removed(group, id) || table.groups.get(&group).is_some_and(has_work)
        };
        let table = wait_for_table(table, is_due).await;
        if table.is_replica_removed(group, id) {
            return Ok(());
        }
        if table.groups[&group].is_missing_voter(id) {
            // The files have turned up while their id still votes, and the group may need that vote for a majority.
            let reinstate = GroupCommand::Reinstate { group, member: member.id, replica: id };
            if let Err(failure) = running.service.groups().propose(&reinstate, ENROL_TIMEOUT).await {
                tracing::debug!(group, %failure, "failed to reinstate a replica, will retry");
            }
            tokio::time::sleep(ENROL_RETRY_PAUSE).await;
        } else {
            let founder = build_replica_node(member.id, member.name.to_string());
            running.consensus().membership().bootstrap([(id, founder)].into()).await?;
            is_blank = false;
        }
    }
}

/// Waits until the group table meets a condition, and returns it. Never returns if the table's sender is dropped.
async fn wait_for_table(table: &mut TableWatch, is_met: impl FnMut(&Arc<GroupTable>) -> bool) -> Arc<GroupTable> {
    match table.wait_for(is_met).await.map(|table| Arc::clone(&table)) {
        Ok(table) => table,
        Err(_) => std::future::pending().await,
    }
}
