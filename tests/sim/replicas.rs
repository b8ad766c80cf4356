//! The simulated files of a member's replicas in groups other than 0: one disk for each replica.

use super::host::{BlockStores, Environment, build_raft_options, crash_disk, open_log};
use super::rng::Rng;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tenure_model::Fault;
use tenure_model::group::{GroupId, ReplicaId};
use tenure_raft::MemberId;
use tenure_service::groups::{ReplicaParts, ReplicaStore};
use tenure_storage::Fatal;
use tenure_storage::simdisk::{SimDisk, Survivors};
use tenure_telemetry::{Metrics, Registry};

#[derive(Debug, Clone, Default)]
pub(crate) struct ReplicaDisks(Arc<Mutex<BTreeMap<GroupId, (ReplicaId, SimDisk)>>>);

impl ReplicaDisks {
    /// Returns what the next process finds. The old process keeps `self`, so nothing that it still does has an effect.
    pub(crate) fn crash(&self, survivors: Option<Survivors>) -> Self {
        let disks = self.0.lock();
        let crashed = disks.iter().map(|(group, (replica, disk))| (*group, (*replica, crash_disk(disk, survivors))));
        Self(Arc::new(Mutex::new(crashed.collect())))
    }

    pub(crate) fn copy(&self) -> Self {
        let copies = self.0.lock().iter().map(|(group, (replica, disk))| (*group, (*replica, disk.fork()))).collect();
        Self(Arc::new(Mutex::new(copies)))
    }

    pub(crate) fn lose(&self, lost: ReplicaId) {
        self.0.lock().retain(|_, (replica, _)| *replica != lost);
    }

    pub(crate) fn list_groups(&self) -> Vec<GroupId> {
        self.0.lock().keys().copied().collect()
    }
}

/// The store of one process.
pub(crate) struct SimReplicaStore {
    pub(crate) member: MemberId,
    pub(crate) disks: ReplicaDisks,
    pub(crate) stores: BlockStores,
    pub(crate) setting: Environment,
    pub(crate) rng: Mutex<Rng>,
    pub(crate) is_disk_hung: Arc<AtomicBool>,
    pub(crate) fatal: Fatal,
}

impl fmt::Debug for SimReplicaStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SimReplicaStore")
    }
}

impl SimReplicaStore {
    fn open_files(&self, replica: ReplicaId, disk: &SimDisk) -> Result<ReplicaParts, Fault> {
        let (swarm, syncs) = (&self.setting.swarm, (self.rng.lock().fork(), self.is_disk_hung.clone()));
        let (wal, recovered) = open_log(disk, swarm, syncs, &self.fatal).map_err(Fault::Invariant)?;
        Ok(ReplicaParts {
            options: build_raft_options(replica, swarm),
            wal,
            recovered,
            snapshots: super::host::open_snapshots(disk.clone(), swarm.is_encrypted)?,
            new_store: self.stores.build_factory(self.fatal.clone()),
            machine: Default::default(),
            transport: Arc::new(self.setting.net.transport_for(self.member)),
            metrics: Metrics::new(&mut Registry::default()),
            fatal: self.fatal.clone(),
        })
    }
}

impl ReplicaStore for SimReplicaStore {
    fn list_groups(&self) -> Result<Vec<GroupId>, Fault> {
        Ok(self.disks.list_groups())
    }

    fn open(&self, group: GroupId) -> Result<Option<ReplicaParts>, Fault> {
        let Some((replica, disk)) = self.disks.0.lock().get(&group).cloned() else { return Ok(None) };
        let parts = self.open_files(replica, &disk)?;
        if parts.recovered.has_log() {
            return Ok(Some(parts));
        }
        self.remove(group).map(|()| None)
    }

    fn create(&self, group: GroupId, replica: ReplicaId) -> Result<ReplicaParts, Fault> {
        if !self.setting.ledger.lock_records().created_replicas.insert(replica) {
            let member = self.member;
            self.setting
                .ledger
                .record_violation(format!("replica number: {replica:x} is blank again, on member {member}"));
        }
        let disk = SimDisk::new();
        self.disks.0.lock().insert(group, (replica, disk.clone()));
        self.open_files(replica, &disk)
    }

    fn remove(&self, group: GroupId) -> Result<(), Fault> {
        self.disks.0.lock().remove(&group);
        Ok(())
    }
}
