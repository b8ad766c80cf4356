//! One simulated machine: a disk that outlives its process, and a process with its own runtime and clock.
//!
//! Each process has a current-thread runtime with paused time, driven one tick at a time. Killing the process drops its
//! runtime and all of its tasks. Pausing it skips its ticks, so its clock jumps afterwards, as after SIGSTOP. The log
//! writer runs inline, between simulated syncs.

use super::ledger::Ledger;
use super::net::{MemberHandles, Net};
use super::replicas::{ReplicaDisks, SimReplicaStore};
use super::rng::Rng;
use super::swarm::RunParameters;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tenure_env::{Clock, SeededEntropy, TaskSet};
use tenure_machine::{Changes, Readers};
use tenure_model::Fault;
use tenure_model::namespace::{DEFAULT_ID, NamespaceId};
use tenure_net::tls::MemberKey;
use tenure_node::start::backup_tasks::start_backup_tasks;
use tenure_raft::has_had_entries;
use tenure_raft::{Consensus, Groups, Incarnation, Member, MemberId, NewStore, Options, Parts, Publisher, State};
use tenure_service::compactor::AutoCompact;
use tenure_service::groups::Supervisor;
use tenure_service::{Lessor, Service, Watchers, lessor};
use tenure_storage::Fatal;
use tenure_storage::blocks::{BlockOptions, BlockStore};
use tenure_storage::encryption::{DataKey, EncryptedDisk, Keyring};
use tenure_storage::memory::MemoryEngine;
use tenure_storage::simdisk::{SimDisk, Survivors};
use tenure_storage::snapshot::SnapshotStore;
use tenure_storage::wal::{Recovered, Threading, Wal, WalOptions};
use tenure_telemetry::{Metrics, Registry};
use tenure_watch::{Hub, HubOptions, Hubs, LateHistory};
use tokio::runtime::{Builder, Runtime};
use tokio::time::Instant;

pub(crate) const CLUSTER_ID: u64 = 0x7e57;
/// The member that bootstraps the cluster. It does so again if a power cut wipes its log.
const FOUNDER: MemberId = 1;
/// The start time of the simulated wall clocks.
pub(crate) const EPOCH_MS: u64 = 1_700_000_000_000;

/// A member that has lost its disk comes back with an id that is this much higher, and with the same name.
pub(crate) const LIFE_STEP: MemberId = 100;

/// Returns the number in a member's name.
pub(crate) fn slot_of(id: MemberId) -> u64 {
    id % LIFE_STEP
}

/// Builds a runtime whose time is paused between ticks. `seed` fixes tokio's random choices, and each task finds the
/// blocks of `stores` written.
#[cfg_attr(not(tokio_unstable), expect(unused_variables, reason = "only tokio's unstable API takes them"))]
pub(crate) fn build_paused_runtime(seed: u64, stores: BlockStores) -> Runtime {
    let mut builder = Builder::new_current_thread();
    #[cfg(tokio_unstable)]
    builder
        .rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()))
        .on_after_task_poll(move |_| stores.wait_for_writers());
    builder.enable_time().start_paused(true).build().expect("a runtime can be built")
}

/// The process's own clock, and a wall clock that may be stepped.
#[derive(Debug)]
pub(crate) struct SimClock {
    origin: Instant,
    began_us: u64,
    wall_offset_ms: Arc<AtomicI64>,
}

impl Clock for SimClock {
    fn monotonic(&self) -> Duration {
        Instant::now().saturating_duration_since(self.origin) + Duration::from_secs(1)
    }

    fn wall_ms(&self) -> u64 {
        let since = Instant::now().saturating_duration_since(self.origin) + Duration::from_micros(self.began_us);
        let wall = EPOCH_MS + u64::try_from(since.as_millis()).unwrap_or(u64::MAX);
        wall.saturating_add_signed(self.wall_offset_ms.load(Ordering::Relaxed))
    }
}

/// Forwards applied changes to the watch hub, the lessor and the ledger.
#[derive(Debug)]
struct ChangePublisher {
    watchers: Watchers,
    ledger: Arc<Ledger>,
    net: Net,
    member: MemberId,
    consensus: Arc<OnceLock<Consensus>>,
}

impl Publisher for ChangePublisher {
    fn notify(&self, changes: &Changes) {
        // Read the time first: a notified task may act at once, while this thread is descheduled and the clock
        // advances.
        let known_us = self.net.now_us();
        self.watchers.notify(changes);
        if changes.namespace == DEFAULT_ID && !changes.events.is_empty() {
            let view = self.consensus.get().map(|consensus| consensus.reader().view());
            self.ledger.record_applied(self.member, known_us, &changes.events, view.as_ref());
        }
    }

    fn is_watched(&self, namespace: NamespaceId, key: &[u8]) -> bool {
        self.watchers.is_watched(namespace, key)
    }

    fn remove_namespace(&self, namespace: NamespaceId, readers: &Readers) {
        self.watchers.remove_namespace(namespace, readers);
    }
}

/// A running member process.
pub(crate) struct Process {
    runtime: Option<Runtime>,
    origin: Instant,
    pub(crate) began_us: u64,
    reached_us: u64,
    pub(crate) consensus: Consensus,
    pub(crate) wal: Wal,
    is_disk_hung: Arc<AtomicBool>,
}

impl Process {
    /// Returns whether the process has reapplied the log that it had at startup.
    pub(crate) fn has_recovered(&self) -> bool {
        self.read_state(&self.consensus).recovered
    }

    /// Returns the state of one of this process's replicas. Outside its runtime, ages would be read on the real clock.
    pub(crate) fn read_state(&self, replica: &Consensus) -> State {
        let _entered = self.runtime.as_ref().map(|runtime| runtime.enter());
        replica.state()
    }

    pub(crate) fn describe(&self) -> String {
        let _entered = self.runtime.as_ref().map(|runtime| runtime.enter());
        let view = self.consensus.reader().view();
        let state = self.consensus.state();
        format!(
            "term {} leader {:?} last {:?} committed {:?} applied {:?} recovered {} revision {} leases {} hash {:x} voters {:?} members {:?}",
            state.term,
            state.leader,
            state.last_log,
            state.committed,
            state.applied,
            state.recovered,
            view.revision(),
            view.stats().leases,
            view.state_hash(),
            self.consensus.roster().voters(),
            self.consensus.roster().list().into_keys().collect::<Vec<_>>(),
        )
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            super::teardown::tear_down(runtime);
        }
    }
}

pub(crate) struct Host {
    pub(crate) id: MemberId,
    pub(crate) disk: SimDisk,
    pub(crate) replica_disks: ReplicaDisks,
    stores: BlockStores,
    pub(crate) process: Option<Process>,
    pub(crate) generation: u64,
    pub(crate) paused_until_us: u64,
    pub(crate) down_until_us: u64,
    hangs_until_us: u64,
    wall_offset_ms: Arc<AtomicI64>,
    /// Whether it was removed from the cluster. A retired host never restarts.
    pub(crate) is_removed: bool,
    rng: Rng,
}

/// A host's disks, as a snapshot of its volume has them.
pub(crate) struct DiskCopy {
    disk: SimDisk,
    replica_disks: ReplicaDisks,
}

/// State shared by all hosts.
#[derive(Clone)]
pub(crate) struct Environment {
    pub(crate) swarm: RunParameters,
    pub(crate) net: Net,
    pub(crate) ledger: Arc<Ledger>,
}

pub(crate) fn build_member(id: MemberId) -> Member {
    let url = |what: &str| format!("http://{what}-{}", slot_of(id));
    Member {
        name: format!("m{}", slot_of(id)),
        peer_url: url("peer"),
        client_url: url("client"),
        incarnation: Incarnation::from_key_hash(id.into()),
    }
}

pub(crate) fn build_raft_options(id: MemberId, swarm: &RunParameters) -> Options {
    Options { cluster_id: CLUSTER_ID, snapshot_log_bytes: swarm.snapshot_log_bytes, ..Options::new(id) }
}

/// Returns the members' keys. They read unencrypted files too. The session is fixed, so that a seed replays.
pub(crate) fn build_keyring(is_encrypted: bool) -> Keyring {
    if is_encrypted { Keyring::new(Some(&DataKey([1; 32])), &[], [2; 12]) } else { Keyring::default() }
}

pub(crate) fn open_snapshots(disk: SimDisk, is_encrypted: bool) -> Result<SnapshotStore, Fault> {
    SnapshotStore::open(EncryptedDisk::wrap(Arc::new(disk), &build_keyring(is_encrypted)), "/data/snapshot")
}

/// Opens the log on a disk, and starts the task that syncs it.
pub(crate) fn open_log(
    disk: &SimDisk,
    swarm: &RunParameters,
    (pump, hung): (Rng, Arc<AtomicBool>),
    fatal: &Fatal,
) -> Result<(Wal, Recovered), String> {
    let options = WalOptions {
        segment_bytes: swarm.segment_bytes,
        // A member that cannot read an entry exits. The runs with damage kill members themselves.
        cache_bytes: if swarm.log_damage { 64 << 20 } else { 32 << 10 },
        threading: Threading::Pumped,
        keys: build_keyring(swarm.is_encrypted),
        ..WalOptions::new("/data/wal", fatal.clone())
    };
    // In the other runs, a log that needs a repair shows a bug.
    let opened = if swarm.log_damage {
        let snapshots = open_snapshots(disk.clone(), swarm.is_encrypted).unwrap();
        tenure_raft::open_log(Arc::new(disk.clone()), options, &snapshots)
    } else {
        Wal::open(Arc::new(disk.clone()), options)
    };
    let (wal, recovered) = opened.map_err(|error| error.to_string())?;
    tokio::spawn(simulate_log_syncs(wal.clone(), pump, swarm.sync_us, hung));
    Ok((wal, recovered))
}

/// Returns the disk as the next process finds it. Writes by the old process during its teardown are discarded.
pub(crate) fn crash_disk(old: &SimDisk, survivors: Option<Survivors>) -> SimDisk {
    let disk = old.fork();
    match survivors {
        Some(survivors) => disk.crash(survivors),
        None => disk.restart_process(),
    }
    old.cut_power_after(0);
    disk
}

/// The block stores of one host.
#[derive(Debug, Clone, Default)]
pub(crate) struct BlockStores(Arc<Mutex<Vec<Weak<BlockStore>>>>);

impl BlockStores {
    pub(crate) fn build_factory(&self, fatal: Fatal) -> NewStore {
        let stores = self.clone();
        Arc::new(move || {
            let store = Arc::new(BlockStore::new(Arc::new(MemoryEngine::default()), BlockOptions::new(fatal.clone()))?);
            // Without `tokio_unstable`, the runtime cannot wait for the writer, so the writer must run by itself.
            #[cfg(tokio_unstable)]
            store.write_on_demand();
            stores.0.lock().push(Arc::downgrade(&store));
            Ok(store)
        })
    }

    /// Waits for each store's writer thread, so that its speed cannot decide what the next task finds.
    /// Even with nothing queued, the thread may have to copy blocks out of a value file.
    #[cfg(tokio_unstable)]
    fn wait_for_writers(&self) {
        self.0.lock().retain(|store| store.upgrade().is_some_and(|store| store.wait_until_idle().is_ok()));
    }
}

impl Host {
    pub(crate) fn new(id: MemberId, rng: Rng) -> Self {
        Self {
            id,
            disk: SimDisk::new(),
            replica_disks: ReplicaDisks::default(),
            stores: BlockStores::default(),
            process: None,
            generation: 0,
            paused_until_us: 0,
            down_until_us: 0,
            hangs_until_us: 0,
            wall_offset_ms: Arc::default(),
            is_removed: false,
            rng,
        }
    }

    pub(crate) fn is_up(&self) -> bool {
        self.process.is_some()
    }

    /// Starts the process from the contents of its disk.
    pub(crate) fn start(&mut self, setting: &Environment) -> Result<(), String> {
        let runtime = build_paused_runtime(self.rng.next(), self.stores.clone());
        self.generation += 1;
        let began_us = setting.net.now_us();
        let pump = self.rng.fork();
        let hung = Arc::new(AtomicBool::new(false));
        let started = runtime.block_on(self.build_components(setting, began_us, (pump, hung.clone())));
        let (origin, groups, service, wal) = started?;
        let consensus = groups.cluster().clone();
        let home = MemberHandles {
            runtime: runtime.handle().clone(),
            consensus: consensus.clone(),
            groups,
            service,
            generation: self.generation,
        };
        setting.net.register_member(self.id, home);
        self.process = Some(Process {
            runtime: Some(runtime),
            origin,
            began_us,
            reached_us: began_us,
            consensus,
            wal,
            is_disk_hung: hung,
        });
        Ok(())
    }

    async fn build_components(
        &mut self,
        setting: &Environment,
        began_us: u64,
        (pump, hung): (Rng, Arc<AtomicBool>),
    ) -> Result<(Instant, Groups, Service, Wal), String> {
        let (id, swarm) = (self.id, &setting.swarm);
        let origin = Instant::now();
        let clock: Arc<dyn Clock> =
            Arc::new(SimClock { origin, began_us, wall_offset_ms: self.wall_offset_ms.clone() });
        let tasks = TaskSet::new();
        let metrics = Metrics::new(&mut Registry::default());
        let fatal: Fatal = {
            let (ledger, life) = (setting.ledger.clone(), self.generation);
            Arc::new(move |fault: &Fault| ledger.record_fatal_fault(id, life, fault))
        };
        let (wal, recovered) = open_log(&self.disk, swarm, (pump, hung.clone()), &fatal)
            .map_err(|error| format!("member {id}: {error}"))?;
        let has_log = has_had_entries(&recovered);
        let snapshots =
            open_snapshots(self.disk.clone(), swarm.is_encrypted).map_err(|fault| format!("member {id}: {fault}"))?;
        let late: Arc<OnceLock<Consensus>> = Arc::default();
        let hub_options = HubOptions { ring_bytes: swarm.ring_bytes, ..HubOptions::default() };
        let history = Arc::new(LateHistory::default());
        let hubs = Hubs::new(Hub::new(history.clone(), hub_options, tasks.clone(), metrics.clone()));
        let lessor = Arc::new(Lessor::new(clock.clone()));
        let feed = ChangePublisher {
            watchers: Watchers { hubs: hubs.clone(), lessor: lessor.clone() },
            ledger: setting.ledger.clone(),
            net: setting.net.clone(),
            member: id,
            consensus: late.clone(),
        };
        let parts = Parts {
            wal: wal.clone(),
            recovered,
            snapshots: snapshots.clone(),
            new_store: self.stores.build_factory(fatal.clone()),
            machine: tenure_machine::Options { value_cache_bytes: 16 << 10, ..tenure_machine::Options::default() },
            transport: Arc::new(setting.net.transport_for(id)),
            publisher: Arc::new(feed),
            clock: clock.clone(),
            metrics: metrics.clone(),
            tasks: tasks.clone(),
            fatal: fatal.clone(),
        };
        let options = build_raft_options(id, swarm);
        let consensus = Consensus::start(options, parts).await.map_err(|error| format!("member {id}: {error}"))?;
        drop(late.set(consensus.clone()));
        history.set(consensus.reader());
        tasks.spawn("watch hub", hubs.default_hub().clone().run());
        if id == FOUNDER && !has_log {
            let founders = (1..=swarm.members).map(|id| (id, build_member(id))).collect();
            consensus.membership().bootstrap(founders).await.map_err(|fault| format!("member {id}: {fault}"))?;
        }
        let service = Service::new(
            tenure_service::Parts {
                audit: Default::default(),
                consensus: consensus.clone(),
                snapshots,
                hubs,
                clock,
                entropy: Arc::new(SeededEntropy::new(self.rng.next())),
                lessor: lessor.clone(),
                tasks: tasks.clone(),
                metrics: metrics.clone(),
                key: Arc::new(MemberKey::generate_pem().and_then(|key| MemberKey::from_pem(&key)).unwrap()),
            },
            tenure_service::Options {
                member: tenure_service::Member { cluster_id: CLUSTER_ID, id, name: build_member(id).name.into() },
                admission_bytes: 64 << 20,
                token_ttl: Duration::from_secs(300),
                signed: Default::default(),
            },
        );
        tasks.spawn_until_stop("lessor", lessor::run(lessor, consensus.clone(), metrics, Default::default()));
        let raiser = service.clone();
        tasks.spawn_until_stop("feature level", async move {
            while !raiser.settings().has_baseline_level() {
                raiser.settings().raise_to_baseline_level().await.ok();
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        });
        tasks.spawn_until_stop("delayed renewals", tenure_service::delays::report_delays(service.clone()));
        let backups = swarm.backups.as_ref().and_then(|setup| {
            start_backup_tasks(setup.build_target(id, self.generation), &service, &consensus, &tasks)
        });
        let groups = Groups::new(consensus);
        if swarm.groups {
            let (disks, rng) = (self.replica_disks.clone(), Mutex::new(self.rng.fork()));
            let store = SimReplicaStore {
                member: id,
                disks,
                stores: self.stores.clone(),
                setting: setting.clone(),
                rng,
                is_disk_hung: hung,
                fatal: fatal.clone(),
            };
            let auto_compact = tokio::sync::watch::channel(AutoCompact::Off).1;
            let supervisor = Supervisor {
                service: service.clone(),
                groups: groups.clone(),
                store: Arc::new(store),
                auto_compact,
                backups,
                fatal,
            };
            tasks.spawn_until_stop("groups", supervisor.run());
        }
        if swarm.autopilot {
            let (service, zone) = (service.clone(), format!("zone-{}", slot_of(id) % super::autopilot::ZONES));
            tasks.spawn_until_stop("autopilot", async move { service.autopilot().run(zone).await });
        }
        Ok((origin, groups, service, wal))
    }

    /// Lets the process run up to now.
    pub(crate) fn tick(&mut self, now_us: u64, tick_us: u64) {
        let Some(process) = self.process.as_mut().filter(|_| now_us >= self.paused_until_us) else { return };
        process.is_disk_hung.store(now_us < self.hangs_until_us, Ordering::Relaxed);
        let stood_us = now_us.saturating_sub(process.reached_us);
        let target = process.origin + Duration::from_micros(now_us - process.began_us);
        let Some(runtime) = &process.runtime else { return };
        runtime.block_on(async {
            if stood_us > 2 * tick_us {
                // The process was paused: jump its clock, so that all overdue timers fire at once.
                let ahead = Duration::from_micros(stood_us - tick_us);
                let left = target.saturating_duration_since(Instant::now());
                tokio::time::advance(ahead.min(left)).await;
            }
            tokio::time::sleep_until(target).await;
        });
        process.reached_us = now_us;
    }

    pub(crate) fn pause(&mut self, until_us: u64) {
        self.paused_until_us = until_us;
    }

    pub(crate) fn hang_disk(&mut self, until_us: u64) {
        self.hangs_until_us = until_us;
    }

    pub(crate) fn set_wall_clock_offset(&mut self, offset_ms: i64) {
        self.wall_offset_ms.store(offset_ms, Ordering::Relaxed);
    }

    pub(crate) fn copy_disks(&self) -> DiskCopy {
        DiskCopy { disk: self.disk.fork(), replica_disks: self.replica_disks.copy() }
    }

    /// The host must be down.
    pub(crate) fn replace_disks(&mut self, copy: &DiskCopy) {
        (self.disk, self.replica_disks) = (crash_disk(&copy.disk, None), copy.replica_disks.crash(None));
    }

    /// Kills the process abruptly. `survivors` simulates a power cut, and selects which unsynced writes survive.
    pub(crate) fn kill(&mut self, net: &Net, survivors: Option<Survivors>) {
        net.unregister_member(self.id);
        self.disk = crash_disk(&self.disk, survivors);
        self.replica_disks = self.replica_disks.crash(survivors);
        self.process = None;
        self.hangs_until_us = 0;
        self.paused_until_us = 0;
    }
}

/// Simulates the log's disk. Each sync takes a random time, and writes that arrive meanwhile go into the next one.
async fn simulate_log_syncs(wal: Wal, mut rng: Rng, sync_us: (u64, u64), hung: Arc<AtomicBool>) {
    loop {
        tokio::time::sleep(Duration::from_micros(rng.between(sync_us.0, sync_us.1))).await;
        if !hung.load(Ordering::Relaxed) {
            wal.run_writer_inline();
        }
    }
}

/// A trace of the run's events, printed on failure.
#[derive(Debug, Default)]
pub(crate) struct Trace(Mutex<Vec<String>>);

impl Trace {
    pub(crate) fn record(&self, line: String) {
        self.0.lock().push(line);
    }

    pub(crate) fn last_lines(&self, count: usize) -> Vec<String> {
        let lines = self.0.lock();
        lines[lines.len().saturating_sub(count)..].to_vec()
    }
}
