//! Whole members in one process, over simulated disks and an in-memory transport. Nearly all tests use the paused
//! clock.
//!
//! With the feature `test-cluster`, the tests of `service` get the members and their network too.

#![allow(clippy::unwrap_used, reason = "these are test helpers in either build")]
#![cfg_attr(not(test), allow(dead_code, reason = "the tests of `service` use only some"))]

#[cfg(test)]
mod cluster;
#[cfg(test)]
mod commit_demand;
#[cfg(test)]
mod contradicted_tail;
#[cfg(test)]
mod damage;
#[cfg(test)]
mod damaged_snapshots;
#[cfg(test)]
mod divergence;
#[cfg(test)]
mod long_commands;
#[cfg(test)]
mod lost_entries;
pub mod network;
#[cfg(test)]
mod order;
mod paused_time;
#[cfg(test)]
mod purged;
#[cfg(test)]
mod salvage;
#[cfg(test)]
mod single;
#[cfg(test)]
mod suspicion;
#[cfg(test)]
mod value_files;

use super::*;
use crate::protocol::transport::NoPeers;
use bytes::Bytes;
use parking_lot::Mutex;
use paused_time::{BlockStores, DiskDriver};
use std::sync::Arc;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_model::codec::{decode, encode};
use tenure_model::log::{Command, Op, OpReply, Outcome, Proposal, Reply, Txn};
use tenure_model::{Caller, Failure, Fault, LeaseChoice, PutOp};
use tenure_storage::blocks::{BlockOptions, BlockStore, Rotation};
use tenure_storage::memory::MemoryEngine;
use tenure_storage::simdisk::SimDisk;
use tenure_storage::snapshot::SnapshotStore;
use tenure_storage::wal::{Recovered, Threading, Wal, WalOptions};
use tenure_telemetry::Registry;
use tenure_telemetry::metrics::Metrics;

pub use paused_time::RuntimeClock;
use tenure_test_support::wait::eventually;

pub const LONG: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
struct NoopPublisher;

impl Publisher for NoopPublisher {
    fn notify(&self, _: &tenure_machine::Changes) {}
}

fn memory_store_factory(faults: Arc<Mutex<Vec<String>>>) -> NewStore {
    rotating_store_factory(faults, None)
}

fn rotating_store_factory(faults: Arc<Mutex<Vec<String>>>, rotation: Option<Rotation>) -> NewStore {
    let fatal: tenure_storage::Fatal = Arc::new(move |fault: &Fault| faults.lock().push(fault.to_string()));
    Arc::new(move || {
        let options = BlockOptions { rotation: rotation.clone(), ..BlockOptions::new(fatal.clone()) };
        Ok(Arc::new(BlockStore::new(Arc::new(MemoryEngine::default()), options)?))
    })
}

/// A running member. Its simulated disk outlives it.
pub struct Node {
    pub consensus: Consensus,
    pub tasks: TaskSet,
    faults: Arc<Mutex<Vec<String>>>,
    disk_driver: DiskDriver,
}

fn build_member(id: MemberId) -> Member {
    Member { name: format!("m{id}"), ..Member::default() }
}

fn open_wal(disk: &SimDisk, faults: &Arc<Mutex<Vec<String>>>) -> (Wal, Recovered) {
    let (faults, threading) = (faults.clone(), Threading::Pumped);
    let fatal = Arc::new(move |fault: &Fault| faults.lock().push(fault.to_string()));
    let options =
        WalOptions { segment_bytes: 64 << 10, threading, mutant: None, ..WalOptions::new("/data/wal", fatal) };
    Wal::open(Arc::new(disk.clone()), options).unwrap()
}

impl Node {
    async fn start_with(
        disk: &SimDisk,
        options: Options,
        transport: Arc<dyn Transport>,
        publisher: Arc<dyn Publisher>,
    ) -> Result<Self, StartError> {
        Self::start_with_storage(disk, options, transport, publisher, None, tenure_machine::Options::default()).await
    }

    async fn start_with_storage(
        disk: &SimDisk,
        options: Options,
        transport: Arc<dyn Transport>,
        publisher: Arc<dyn Publisher>,
        rotation: Option<Rotation>,
        machine: tenure_machine::Options,
    ) -> Result<Self, StartError> {
        let faults = Arc::new(Mutex::new(Vec::new()));
        let (wal, recovered) = open_wal(disk, &faults);
        let (stores, new_store) = (BlockStores::default(), rotating_store_factory(faults.clone(), rotation));
        let disk_driver = DiskDriver::start(wal.clone(), stores.clone());
        let tasks = TaskSet::new();
        let parts = Parts {
            wal,
            recovered,
            snapshots: SnapshotStore::open(Arc::new(disk.clone()), "/data/snapshot")?,
            new_store: Arc::new(move || new_store().inspect(|store| stores.lock().push(Arc::downgrade(store)))),
            machine,
            transport,
            publisher,
            clock: Arc::new(RuntimeClock::new()),
            metrics: Metrics::new(&mut Registry::default()),
            tasks: tasks.clone(),
            fatal: {
                let faults = faults.clone();
                Arc::new(move |fault| faults.lock().push(fault.to_string()))
            },
        };
        Ok(Self { consensus: Consensus::start(options, parts).await?, tasks, faults, disk_driver })
    }

    async fn start(disk: &SimDisk, options: Options) -> Result<Self, StartError> {
        Self::start_with(disk, options, Arc::new(NoPeers), Arc::new(NoopPublisher)).await
    }

    /// Starts a new single-member cluster and waits until it is ready.
    async fn bootstrap(disk: &SimDisk) -> Self {
        let node = Self::start(disk, default_options()).await.unwrap();
        node.consensus.membership().bootstrap([(1, build_member(1))].into()).await.unwrap();
        assert!(node.consensus.wait_recovered(LONG).await);
        node
    }

    /// Restarts a single-member cluster from `disk` and waits until it is ready.
    async fn restart(disk: &SimDisk) -> Self {
        let node = Self::start(disk, default_options()).await.unwrap();
        assert!(node.consensus.wait_recovered(LONG).await);
        node
    }

    async fn put(&self, key: &str, value: &str) -> Result<Outcome, Failure> {
        self.consensus.submit(&build_put_proposal(key, value), LONG).await
    }

    /// Pauses applying. Entries are still committed.
    pub fn pause_applying(&self) {
        self.consensus.link().applier.health.force_apply_limit(Some(0));
    }

    pub fn resume_applying(&self) {
        self.consensus.link().applier.health.force_apply_limit(None);
    }

    fn get(&self, key: &str) -> Option<String> {
        let view = self.consensus.reader().view();
        let found = view.get(&Caller::Anonymous, &Bytes::copy_from_slice(key.as_bytes()), 0).unwrap();
        found.map(|found| String::from_utf8(found.value.to_vec()).unwrap())
    }

    /// Shuts the member down and checks that it had no faults.
    async fn stop(self) {
        self.consensus.shutdown().await;
        assert!(self.tasks.stop(LONG).await);
        assert_eq!(*self.faults.lock(), Vec::<String>::new());
    }

    /// Shuts down a member whose disk has failed, and ignores its faults.
    async fn stop_ignoring_faults(self) {
        self.consensus.shutdown().await;
        assert!(self.tasks.stop(LONG).await);
    }
}

fn default_options() -> Options {
    Options { mutant: None, ..Options::new(1) }
}

fn build_put_proposal(key: &str, value: &str) -> Proposal {
    let op = Op::Put(PutOp {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value: Bytes::copy_from_slice(value.as_bytes()),
        content_type: None,
        lease: LeaseChoice::Detach,
        prev_kv: false,
        ignore_value: false,
    });
    let txn = Txn { success: vec![op], ..Txn::default() };
    Proposal::new(Caller::Anonymous, Command::Txn(txn))
}

fn unwrap_put_key(outcome: &Outcome) -> String {
    match &outcome.result {
        Ok(Reply::Txn(txn)) => match txn.results.as_slice() {
            [OpReply::Put { key, .. }] => String::from_utf8(key.to_vec()).unwrap(),
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

/// Checks both directions: the message has the bytes that the releases sent, and reading those loses nothing.
pub fn check_message<T: serde::Serialize + serde::de::DeserializeOwned>(name: &str, message: &T) {
    let bytes = encode(message).unwrap();
    tenure_test_support::recordings::assert_message_is_recorded(name, &bytes);
    assert_eq!(encode(&decode::<T>(name, &bytes).unwrap()).unwrap(), bytes, "{name}");
}
