//! Starts and stops one replica of a group other than 0: its Raft, its watch hubs, its lessor and its service.
//!
//! Invariant: a replica shares none of these with another group, so one group's changes never end another's watches or
//! leases. It must not know when a replica should run, or where its files are.

use super::duties::TableWatch;
use crate::core::GroupReplica;
use crate::kv::compactor::{self, AutoCompact};
use crate::leases::lessor;
use crate::{Groups, Lessor, Parts, Service, Watchers, auth};
use futures_util::future::BoxFuture;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_model::Fault;
use tenure_model::group::{Group, GroupId, ReplicaId, Stage};
use tenure_raft::{Consensus, GroupTransport, NewStore, StartError, Transport};
use tenure_storage::Fatal;
use tenure_storage::snapshot::SnapshotStore;
use tenure_storage::wal::{Recovered, Wal};
use tenure_telemetry::Metrics;
use tenure_watch::{Hub, HubOptions, Hubs, LateHistory};
use tokio::sync::watch;

/// How long a replica's tasks may take to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// Keeps the files of this member's replicas, at most one for each group. The methods block.
pub trait ReplicaStore: fmt::Debug + Send + Sync + 'static {
    /// Returns the groups whose files are on this member.
    fn list_groups(&self) -> Result<Vec<GroupId>, Fault>;

    /// Opens a group's replica. Returns `None` if there is no usable log, and `create` may then be called.
    fn open(&self, group: GroupId) -> Result<Option<ReplicaParts>, Fault>;

    /// Creates an empty replica.
    fn create(&self, group: GroupId, replica: ReplicaId) -> Result<ReplicaParts, Fault>;

    /// Deletes a stopped replica. After a crash, all of it is there or none.
    fn remove(&self, group: GroupId) -> Result<(), Fault>;
}

/// Writes a group's continuous backups.
pub trait ReplicaBackups: Send + Sync + 'static {
    /// Returns the task that does so for one replica. `service` is the handle on its root store.
    fn run(&self, group: GroupId, service: &Service, parts: &Parts) -> BoxFuture<'static, ()>;
}

impl Groups<'_> {
    /// Returns the task that backs up this handle's group.
    pub fn run_backups(self, backups: &dyn ReplicaBackups) -> BoxFuture<'static, ()> {
        backups.run(self.core.group_id(), self.service, self.core.parts())
    }
}

/// A replica's opened files, and the settings to run it with.
pub struct ReplicaParts {
    /// `id` is the replica's id.
    pub options: tenure_raft::Options,
    pub wal: Wal,
    pub recovered: Recovered,
    pub snapshots: SnapshotStore,
    pub new_store: NewStore,
    pub machine: tenure_machine::Options,
    /// Reaches the other members, and is used by this replica alone.
    pub transport: Arc<dyn Transport>,
    pub metrics: Metrics,
    pub fatal: Fatal,
}

impl fmt::Debug for ReplicaParts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ReplicaParts").field("options", &self.options).finish_non_exhaustive()
    }
}

pub(super) struct RunningReplica {
    /// The handle on the group's root store.
    pub(super) service: Service,
    transport: Arc<dyn Transport>,
}

impl RunningReplica {
    pub(super) async fn start(
        cluster: &Service,
        group: GroupId,
        parts: ReplicaParts,
        table: &TableWatch,
        auto_compact: watch::Receiver<AutoCompact>,
    ) -> Result<Self, StartError> {
        let ReplicaParts { options, wal, recovered, snapshots, new_store, machine, transport, metrics, fatal } = parts;
        let Parts { consensus: group_0, clock, entropy, tasks, key, audit, .. } = cluster.core.parts();
        let (tasks, history) = (tasks.new_child(), Arc::new(LateHistory::default()));
        let hub_options = HubOptions::from_shares(cluster.memory().shares().other_groups);
        let hubs = Hubs::new(Hub::new(history.clone(), hub_options, tasks.clone(), metrics.clone()));
        let lessor = Arc::new(Lessor::new(clock.clone()));
        let replica = GroupReplica { group, id: options.id, cluster: group_0.clone() };
        let parts = tenure_raft::Parts {
            wal,
            recovered,
            snapshots: snapshots.clone(),
            new_store,
            machine,
            transport: Arc::new(build_group_transport(group, group_0, transport.clone())),
            publisher: Arc::new(Watchers { hubs: hubs.clone(), lessor: lessor.clone() }),
            clock: clock.clone(),
            metrics: metrics.clone(),
            tasks: tasks.clone(),
            fatal,
        };
        let consensus = Box::pin(Consensus::start(options, parts)).await?;
        let cluster_state = group_0.reader();
        let is_alone =
            move || cluster_state.view().group_table().groups.get(&group).is_some_and(|group| group.members.len() == 1);
        consensus.use_clocks_of(group_0, Box::new(is_alone));
        history.set(consensus.reader());
        let (clock, entropy, key, audit) = (clock.clone(), entropy.clone(), key.clone(), audit.clone());
        let parts = Parts { consensus, snapshots, hubs, clock, entropy, lessor, tasks, metrics, key, audit };
        let running = Self { service: cluster.start_group(parts, replica), transport };
        running.spawn_tasks(table, auto_compact);
        Ok(running)
    }

    fn spawn_tasks(&self, table: &TableWatch, auto_compact: watch::Receiver<AutoCompact>) {
        let Parts { consensus, hubs, lessor, tasks, metrics, audit, .. } = self.service.core.parts();
        tasks.spawn("watch hub", hubs.default_hub().clone().run());
        tasks
            .spawn_until_stop("lessor", lessor::run(lessor.clone(), consensus.clone(), metrics.clone(), audit.clone()));
        tasks.spawn_until_stop("tokens", auth::run(self.service.clone()));
        tasks.spawn_until_stop("automatic compaction", compactor::run(self.service.clone(), auto_compact));
        let (service, table) = (self.service.clone(), table.clone());
        tasks.spawn_until_stop("group duties", async move {
            tokio::join!(service.groups().follow_table(table.clone()), service.groups().reconcile_membership(table));
        });
    }

    /// Waits for the group to form first. Until then it may start over, with another log.
    pub(super) fn start_backups(&self, backups: &dyn ReplicaBackups, mut table: TableWatch) {
        let (id, backups) = (self.service.core.group_id(), self.service.groups().run_backups(backups));
        self.tasks().spawn_until_stop("backup", async move {
            let is_forming = |group: &Group| group.stage != Stage::Formed;
            table.wait_for(|table| !table.groups.get(&id).is_some_and(is_forming)).await.ok();
            backups.await;
        });
    }

    pub(super) fn consensus(&self) -> &Consensus {
        &self.service.core.parts().consensus
    }

    fn tasks(&self) -> &TaskSet {
        &self.service.core.parts().tasks
    }

    /// Waits for the tasks when the member stops. The member shuts down Raft itself, once its requests are answered.
    pub(super) async fn wait_for_tasks(&self) {
        self.tasks().stop(STOP_TIMEOUT).await;
    }

    /// Stops the replica while the member runs on. Afterwards its directory can be deleted and used again, even if
    /// blocking work, such as loading a snapshot, is still running.
    pub(super) async fn stop(self) {
        self.tasks().stopping().cancel();
        self.consensus().shutdown().await;
        self.transport.close();
        self.wait_for_tasks().await;
        self.service.health().set_backup_alarm(None);
        self.consensus().storage().close_stores().await;
    }
}

fn build_group_transport(group: GroupId, cluster: &Consensus, members: Arc<dyn Transport>) -> GroupTransport {
    let table = cluster.reader();
    let is_superseded = move |member, replica| table.view().group_table().is_replica_superseded(group, member, replica);
    let table = cluster.reader();
    let find_bandwidth = Arc::new(move |replica| table.view().group_table().find_copy_bandwidth(group, replica));
    GroupTransport { group, cluster: cluster.clone(), members, is_superseded: Box::new(is_superseded), find_bandwidth }
}
