//! A test cluster of three members with the full command core, over an in-memory transport.

use crate::audit::Audit;
use crate::auth::JwtConfig;
use crate::leases::lessor;
use crate::{Context, Lessor, Member, Options, Parts, Service, Watchers};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tenure_env::{Clock, SeededEntropy, TaskSet};
use tenure_machine::{Changes, Readers};
use tenure_model::log::Op;
use tenure_model::{Caller, EventPage, Fault, KeyRange, LeaseChoice, NamespaceId, PutOp, Revision};
use tenure_net::tls::MemberKey;
use tenure_raft::Publisher;
use tenure_raft::tests::network::Cluster;
use tenure_raft::tests::{LONG, RuntimeClock};
use tenure_storage::simdisk::SimDisk;
use tenure_storage::snapshot::SnapshotStore;
use tenure_telemetry::{Metrics, Registry};
use tenure_watch::{History, Hub, HubOptions, Hubs};

/// An empty history, for hubs whose watchers never lag.
#[derive(Debug)]
struct NoHistory;

impl History for NoHistory {
    fn revision(&self) -> Revision {
        1
    }

    fn compacted_revision(&self) -> Revision {
        0
    }

    fn events(&self, _: &[KeyRange], _: Revision, _: usize) -> Result<EventPage, Fault> {
        Ok(EventPage::default())
    }
}

/// Blocks the publishing of a change of thousands of keys for as long as the test keeps it closed.
#[derive(Debug)]
struct GatedPublisher {
    watchers: Watchers,
    is_closed: Arc<AtomicBool>,
}

impl Publisher for GatedPublisher {
    fn notify(&self, changes: &Changes) {
        let is_large = changes.events.iter().any(|revision| revision.events.len() > 1000);
        while is_large && self.is_closed.load(Ordering::SeqCst) {
            std::thread::sleep(Duration::from_millis(1));
        }
        self.watchers.notify(changes);
    }

    fn remove_namespace(&self, namespace: NamespaceId, readers: &Readers) {
        self.watchers.remove_namespace(namespace, readers);
    }
}

/// The members, each with its service, lessor and hub. A hub wakes no watchers until `start_watch_hub`.
pub(super) struct ServiceCluster {
    pub(super) cluster: Cluster,
    pub(super) services: BTreeMap<u64, Service>,
    pub(super) is_gate_closed: Arc<AtomicBool>,
    hubs: BTreeMap<u64, Hubs>,
    tasks: TaskSet,
}

impl ServiceCluster {
    pub(super) async fn start() -> Self {
        // Raft reports the end of an outage as a monotonic time, so the lessors must use the same clock.
        let clock: Arc<dyn Clock> = Arc::new(RuntimeClock::new());
        let tasks = TaskSet::new();
        let metrics = Metrics::new(&mut Registry::default());
        let hub = || Hub::new(Arc::new(NoHistory), HubOptions::default(), tasks.clone(), metrics.clone());
        let hubs: BTreeMap<u64, Hubs> = (1..=3).map(|id| (id, Hubs::new(hub()))).collect();
        let lessors: BTreeMap<u64, Arc<Lessor>> =
            (1..=3).map(|id| (id, Arc::new(Lessor::new(clock.clone())))).collect();
        let told = |id| Watchers { lessor: Arc::clone(&lessors[&id]), hubs: hubs[&id].clone() };
        let is_gate_closed = Arc::new(AtomicBool::new(false));
        let gate = |id| GatedPublisher { watchers: told(id), is_closed: Arc::clone(&is_gate_closed) };
        let cluster = Cluster::start_with(None, |id| Arc::new(gate(id))).await;
        let service = |id: u64| {
            let node = &cluster.nodes[&id];
            let (consensus, lessor, tasks) = (node.consensus.clone(), lessors[&id].clone(), node.tasks.clone());
            tasks.spawn_until_stop(
                "lessor",
                lessor::run(lessor.clone(), consensus.clone(), metrics.clone(), Audit::default()),
            );
            let parts = Parts {
                consensus,
                snapshots: SnapshotStore::open(Arc::new(SimDisk::new()), "/none").unwrap(),
                hubs: hubs[&id].clone(),
                clock: clock.clone(),
                entropy: Arc::new(SeededEntropy::new(id)),
                audit: Audit::default(),
                lessor,
                tasks,
                metrics: metrics.clone(),
                key: Arc::new(MemberKey::from_pem(&MemberKey::generate_pem().unwrap()).unwrap()),
            };
            let member = Member { cluster_id: 1, id, name: format!("m{id}").into() };
            Service::new(
                parts,
                Options {
                    member,
                    admission_bytes: 1 << 20,
                    token_ttl: Duration::from_secs(300),
                    signed: JwtConfig::default(),
                },
            )
        };
        let services: BTreeMap<u64, Service> = (1..=3).map(|id| (id, service(id))).collect();
        for service in services.values() {
            service.settings().raise_to_baseline_level().await.unwrap();
        }
        Self { cluster, services, is_gate_closed, hubs, tasks }
    }

    /// Starts notifying this member's watchers, including of earlier changes.
    pub(super) fn start_watch_hub(&self, id: u64) {
        self.tasks.spawn_until_stop("hub", self.hubs[&id].default_hub().clone().run());
    }

    pub(super) fn count_watchers(&self, id: u64) -> usize {
        self.hubs[&id].stream_count()
    }

    pub(super) fn has_key(&self, id: u64, key: &'static str) -> bool {
        let view = self.cluster.nodes[&id].consensus.reader().view();
        view.get(&Caller::Anonymous, &key.into(), 0).unwrap().is_some()
    }

    pub(super) async fn put_key(&self, id: u64, key: &'static str, lease: LeaseChoice) {
        let put = PutOp {
            key: key.into(),
            value: "v".into(),
            content_type: None,
            lease,
            prev_kv: false,
            ignore_value: false,
        };
        self.services[&id].kv().run_single_op(&anonymous_context(LONG), Op::Put(put), None).await.unwrap();
    }

    pub(super) async fn stop(self) {
        self.tasks.stop(LONG).await;
        self.cluster.stop().await;
    }
}

pub(super) fn anonymous_context(timeout: Duration) -> Context {
    Context::new(Caller::Anonymous, timeout)
}
