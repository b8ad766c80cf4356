//! One run: the machines, the network, the clients, and their shared time.
//!
//! Everything runs on one thread, one tick at a time: parcels arrive, faults are injected, then each process runs up to
//! the new time, in random order. A healing phase follows the faults: everything is repaired, and the cluster must
//! respond and converge in bounded time.

use super::client::{Client, put_op, single_op_txn};
use super::groups::find_replica;
use super::host::{DiskCopy, Environment, Host, Process, Trace, build_paused_runtime};
use super::invariants;
use super::ledger::WriteOutcome;
use super::nemesis::Nemesis;
use super::net::{Fingerprint, Net};
use super::operator::MembershipRequests;
use super::replicas::ReplicaDisks;
use super::rng::Rng;
use super::swarm::RunParameters;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;
use tenure_model::LeaseChoice;
use tenure_model::group::GroupId;
use tenure_raft::MemberId;
use tenure_storage::simdisk::{SimDisk, Survivors};
use tokio::runtime::Runtime;
use tokio::time::Instant;

/// The interval between checks of the members' logs.
const CHECK_INTERVAL_US: u64 = 200_000;
/// How long a healed cluster may take to answer through every member, and then to agree.
const RESPONSE_TIMEOUT_US: u64 = 15_000_000;
const CONVERGENCE_TIMEOUT_US: u64 = 15_000_000;
const IDLE_TICK_US: u64 = 25_000;

pub(crate) struct World {
    setting: Environment,
    rng: Rng,
    hosts: BTreeMap<MemberId, Host>,
    clients: Runtime,
    clients_origin: Instant,
    /// Clients that have not finished.
    running_clients: Arc<AtomicU64>,
    pub(crate) is_stopping: Arc<AtomicBool>,
    orders: Arc<Mutex<MembershipRequests>>,
    trace: Trace,
    fingerprints: Vec<Fingerprint>,
    last_check_us: u64,
}

/// The results and statistics of a run.
#[derive(Debug, Default)]
pub(crate) struct Report {
    pub(crate) seed: u64,
    pub(crate) violations: Vec<String>,
    pub(crate) trace: Vec<String>,
    /// One for each tick, and one for the end.
    pub(crate) fingerprints: Vec<Fingerprint>,
    pub(crate) faults: u64,
    pub(crate) terms: u64,
    pub(crate) acked: u64,
    pub(crate) namespace_writes: u64,
    pub(crate) unknown: u64,
    pub(crate) reads: u64,
    pub(crate) events: u64,
    pub(crate) grants: u64,
    pub(crate) changes: u64,
    pub(crate) revocations: u64,
    pub(crate) move_events: BTreeMap<&'static str, u64>,
    pub(crate) revisions: u64,
    pub(crate) messages: u64,
    pub(crate) states: u64,
    pub(crate) log_entries_checked: u64,
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "seed {}: {} faults, {} terms, {} revisions, {} acked, {} in namespaces, {} unknown, {} reads, {} watched, {} grants, \
             {} member changes, {} parcels, hash {:08x}",
            self.seed,
            self.faults,
            self.terms,
            self.revisions,
            self.acked,
            self.namespace_writes,
            self.unknown,
            self.reads,
            self.events,
            self.grants,
            self.changes,
            self.messages,
            self.fingerprints.last().map_or(0, |last| last.hash)
        )
    }
}

impl World {
    /// Starts the members. `adjust` changes the parameters that the seed has chosen.
    pub(crate) fn start(seed: u64, adjust: impl FnOnce(RunParameters) -> RunParameters) -> Self {
        drop(super::take_panics());
        tenure_env::simulation::seed_this_thread(seed);
        let mut rng = Rng::new(seed);
        let swarm = adjust(RunParameters { is_encrypted: seed % 2 == 1, ..RunParameters::random(&mut rng) });
        let net = Net::new(&swarm, rng.fork());
        let setting = Environment { swarm, net, ledger: Arc::default() };
        let clients = build_paused_runtime(seed, Default::default());
        let clients_origin = clients.block_on(async { Instant::now() });
        let mut world = Self {
            setting,
            rng,
            hosts: BTreeMap::new(),
            clients,
            clients_origin,
            running_clients: Arc::default(),
            is_stopping: Arc::default(),
            orders: Arc::default(),
            trace: Trace::default(),
            fingerprints: Vec::new(),
            last_check_us: 0,
        };
        world.start_members();
        world
    }

    pub(crate) fn fork_rng(&mut self) -> Rng {
        self.rng.fork()
    }

    pub(crate) fn new_client(&mut self, name: &str) -> Client {
        Client::new(name.to_owned(), (&self.setting.net, &self.setting.ledger), self.rng.fork(), &self.is_stopping)
    }

    pub(crate) fn have_clients_ended(&mut self) -> bool {
        self.running_clients.load(Ordering::Relaxed) == 0
    }

    /// Deletes a replica's files on a member that is down.
    pub(crate) fn lose_replica(&self, member: MemberId, replica: u64) {
        self.hosts[&member].replica_disks.lose(replica);
    }

    pub(crate) fn count_replica_disks(&self, group: u64) -> usize {
        self.hosts.values().filter(|host| host.replica_disks.list_groups().contains(&group)).count()
    }

    pub(crate) fn now_us(&self) -> u64 {
        self.setting.net.now_us()
    }

    pub(crate) fn net(&self) -> &Net {
        &self.setting.net
    }

    pub(crate) fn swarm(&self) -> &RunParameters {
        &self.setting.swarm
    }

    pub(crate) fn trace(&self) -> &Trace {
        &self.trace
    }

    pub(crate) fn running_members(&self) -> Vec<MemberId> {
        self.hosts.values().filter(|host| host.is_up()).map(|host| host.id).collect()
    }

    pub(crate) fn has_recovered(&self, id: MemberId) -> bool {
        self.hosts[&id].process.as_ref().is_some_and(Process::has_recovered)
    }

    pub(crate) fn has_leader(&self, id: MemberId) -> bool {
        self.hosts[&id].process.as_ref().is_some_and(|process| process.read_state(&process.consensus).leader.is_some())
    }

    pub(crate) fn is_paused(&self, id: MemberId) -> bool {
        self.hosts[&id].paused_until_us > self.now_us()
    }

    /// Whether a member's process was started before this moment, and has not been killed.
    pub(crate) fn has_run_since(&self, id: MemberId, moment_us: u64) -> bool {
        self.hosts[&id].process.as_ref().is_some_and(|process| process.began_us <= moment_us)
    }

    /// Returns the members that have not been removed.
    pub(crate) fn unremoved_members(&self) -> Vec<MemberId> {
        self.hosts.values().filter(|host| !host.is_removed).map(|host| host.id).collect()
    }

    /// Returns the leader with the highest term.
    pub(crate) fn leader(&self) -> Option<MemberId> {
        let processes = self.hosts.values().filter_map(|host| Some((host.id, host.process.as_ref()?)));
        let leading =
            processes.filter_map(|(id, process)| Some(((*process.consensus.leader().watch_term().borrow())?, id)));
        leading.max().map(|(_, id)| id)
    }

    /// Whether this member leads the group and is in contact with a quorum.
    pub(crate) fn is_confirmed_leader(&self, id: MemberId, group: GroupId) -> bool {
        let process = self.hosts.get(&id).and_then(|host| host.process.as_ref());
        let replica = self.net().member_handles(id).and_then(|member| find_replica(&member, group));
        process.zip(replica).is_some_and(|(process, replica)| process.read_state(&replica).is_confirmed_leader())
    }

    pub(crate) fn kill(&mut self, id: MemberId, survivors: Option<Survivors>, until_us: u64) {
        if let Some(host) = self.hosts.get_mut(&id).filter(|host| host.is_up()) {
            self.setting.ledger.record_kill(id, host.generation);
            host.kill(&self.setting.net, survivors);
            host.down_until_us = until_us;
        }
    }

    pub(crate) fn disk_of(&self, id: MemberId) -> SimDisk {
        self.hosts[&id].disk.clone()
    }

    /// Returns the last purged and the last entry of a running member's log.
    pub(crate) fn log_range_of(&self, id: MemberId) -> Option<(Option<u64>, Option<u64>)> {
        let wal = &self.hosts[&id].process.as_ref()?.wal;
        Some((wal.purged().map(|(index, _)| index), wal.last_index()))
    }

    pub(crate) fn copy_disks(&self) -> Vec<DiskCopy> {
        self.hosts.values().map(Host::copy_disks).collect()
    }

    /// Starts all members on older disks, once no message of theirs is on its way any more.
    pub(crate) fn roll_back(&mut self, copies: Vec<DiskCopy>) {
        let until_us = self.now_us() + 1_000_000;
        self.running_members().into_iter().for_each(|id| self.kill(id, None, until_us));
        for (host, copy) in self.hosts.values_mut().zip(copies) {
            host.replace_disks(&copy);
            host.down_until_us = until_us;
        }
        self.forget_history();
    }

    /// Drops the records of the invariants that hold only within one history.
    pub(crate) fn forget_history(&self) {
        self.setting.ledger.forget_history();
    }

    pub(crate) fn pause(&mut self, id: MemberId, until_us: u64) {
        if let Some(host) = self.hosts.get_mut(&id) {
            host.pause(until_us);
        }
    }

    pub(crate) fn hang_disk(&mut self, id: MemberId, until_us: u64) {
        if let Some(host) = self.hosts.get_mut(&id) {
            host.hang_disk(until_us);
        }
    }

    /// Includes the members that are stopped.
    pub(crate) fn set_all_wall_clock_offsets(&mut self, offset_ms: i64) {
        self.hosts.values_mut().for_each(|host| host.set_wall_clock_offset(offset_ms));
    }

    /// Shifts a member's wall clock. No guarantee depends on wall clocks, so each member's may be wrong in its own way.
    pub(crate) fn set_wall_clock_offset(&mut self, id: MemberId, offset_ms: i64) {
        if let Some(host) = self.hosts.get_mut(&id) {
            host.set_wall_clock_offset(offset_ms);
        }
    }

    pub(crate) fn request_membership_change(&self) {
        self.orders.lock().pending_changes += 1;
    }

    fn start_members(&mut self) {
        self.orders.lock().next_id = self.setting.swarm.members;
        for id in 1..=self.setting.swarm.members {
            self.start_host(id);
        }
    }

    pub(crate) fn start_host(&mut self, id: MemberId) {
        let rng = self.rng.fork();
        let host = self.hosts.entry(id).or_insert_with(|| Host::new(id, rng));
        if let Err(error) = host.start(&self.setting) {
            self.setting.ledger.record_violation(format!("a member does not start: {error}"));
        }
    }

    pub(crate) fn start_clients(&mut self) {
        let parts = (self.setting.net.clone(), self.setting.ledger.clone());
        let mut client = |name: String| Client::new(name, (&parts.0, &parts.1), self.rng.fork(), &self.is_stopping);
        let mut tasks: Vec<futures_util::future::BoxFuture<'static, ()>> = Vec::new();
        for at in 0..self.setting.swarm.workers {
            let mut worker = client(format!("w{at}"));
            worker.writes_large_values = self.setting.swarm.large_values;
            tasks.push(Box::pin(worker.run_key_workload()));
        }
        for id in 1..=self.setting.swarm.members {
            tasks.push(Box::pin(client(format!("r{id}")).read_continuously(id)));
        }
        for at in 0..2 {
            tasks.push(Box::pin(client(format!("f{at}")).run_watch_workload()));
            tasks.push(Box::pin(client(format!("l{at}")).run_lease_workload()));
            tasks.push(Box::pin(client(format!("h{at}")).run_lock_workload()));
        }
        for at in 0..2 {
            tasks.push(Box::pin(client(format!("p{at}")).run_history_queries()));
        }
        tasks.push(Box::pin(client("l2".to_owned()).run_lease_workload()));
        tasks.push(Box::pin(client("f2".to_owned()).run_watch_workload()));
        for at in 2..5 {
            tasks.push(Box::pin(client(format!("h{at}")).run_lock_workload()));
        }
        if self.setting.swarm.namespaces {
            for at in 0..2 {
                tasks.push(Box::pin(client(format!("t{at}")).run_namespace_workload()));
            }
        }
        tasks.push(Box::pin(client("op".to_owned()).run_membership_changes(self.orders.clone())));
        for task in tasks {
            self.spawn_client(task);
        }
    }

    pub(crate) fn spawn_client(&self, task: futures_util::future::BoxFuture<'static, ()>) {
        let busy = self.running_clients.clone();
        busy.fetch_add(1, Ordering::Relaxed);
        self.clients.spawn(async move {
            task.await;
            busy.fetch_sub(1, Ordering::Relaxed);
        });
    }

    /// Advances the network, the members and the clients by one tick.
    pub(crate) fn tick(&mut self) {
        let tick_us = self.setting.swarm.tick_us;
        let now_us = self.now_us() + tick_us;
        self.setting.net.deliver_due_messages(now_us);
        let mut order: Vec<MemberId> = self.hosts.keys().copied().collect();
        self.rng.shuffle(&mut order);
        for id in order {
            let Some(host) = self.hosts.get_mut(&id) else { continue };
            if !host.is_up() && !host.is_removed && now_us >= host.down_until_us {
                self.start_host(id);
            } else {
                host.tick(now_us, tick_us);
            }
        }
        let target = self.clients_origin + Duration::from_micros(now_us);
        self.clients.block_on(async { tokio::time::sleep_until(target).await });
        self.start_and_remove_hosts();
        self.fingerprints.push(self.net().fingerprint());
        if now_us >= self.last_check_us + CHECK_INTERVAL_US {
            self.last_check_us = now_us;
            self.check_member_invariants();
        }
        for panic in super::take_panics() {
            self.setting.ledger.record_violation(format!("a panic: {panic}"));
        }
    }

    fn start_and_remove_hosts(&mut self) {
        let (boot, retire) = {
            let mut orders = self.orders.lock();
            (std::mem::take(&mut orders.hosts_to_start), std::mem::take(&mut orders.hosts_to_remove))
        };
        for id in boot {
            self.start_host(id);
        }
        retire.into_iter().for_each(|id| self.retire_host(id));
    }

    /// Stops a host for good.
    pub(crate) fn retire_host(&mut self, id: MemberId) {
        self.kill(id, None, u64::MAX);
        if let Some(host) = self.hosts.get_mut(&id) {
            (host.is_removed, host.replica_disks) = (true, ReplicaDisks::default());
        }
    }

    /// Checks each running member's log, revision and state against the invariants.
    fn check_member_invariants(&mut self) {
        let mut book = self.setting.ledger.lock_records();
        let mut found = Vec::new();
        for host in self.hosts.values() {
            let Some(process) = &host.process else { continue };
            found.extend(book.log_matching.check_log(host.id, &process.wal));
            // Skip members that are still replaying their log after a restart.
            if process.has_recovered() {
                let view = process.consensus.reader().view();
                found.extend(book.member_revisions.check_monotonic(host.id, view.revision()));
                found.extend(book.state_machine.check_applied_state(host.id, &view));
            }
        }
        drop(book);
        found.into_iter().for_each(|violation| self.setting.ledger.record_violation(violation));
    }

    pub(crate) fn record_violation(&self, violation: String) {
        self.setting.ledger.record_violation(violation);
    }

    pub(crate) fn has_violations(&self) -> bool {
        self.setting.ledger.has_violations()
    }

    pub(crate) fn run_until(&mut self, what: &str, within_us: u64, mut done: impl FnMut(&mut Self) -> bool) {
        let until_us = self.now_us() + within_us;
        while !self.has_violations() && !done(self) {
            if self.now_us() > until_us {
                let state = self.describe_members();
                self.setting
                    .ledger
                    .record_violation(format!("healing: not within {} s: {what}; {state}", within_us / 1_000_000));
                return;
            }
            self.tick();
        }
    }

    /// Lets time pass in longer ticks, which is enough while no client is running.
    pub(crate) fn run_idle(&mut self, duration_us: u64) {
        let until_us = self.now_us() + duration_us;
        self.setting.swarm.tick_us = IDLE_TICK_US;
        self.run_until("time passes", u64::MAX / 2, |world| world.now_us() >= until_us);
    }

    pub(crate) fn describe_members(&self) -> String {
        let each = self.hosts.values().filter(|host| !host.is_removed).map(|host| {
            let state = host.process.as_ref().map(Process::describe);
            format!("member {}: {state:?}", host.id)
        });
        each.collect::<Vec<_>>().join("; ")
    }

    /// Returns the members according to the leader.
    pub(crate) fn members_known_to_leader(&self) -> Vec<MemberId> {
        let leader = self.leader().and_then(|id| self.hosts.get(&id)?.process.as_ref());
        leader.map(|process| process.consensus.roster().list().into_keys().collect()).unwrap_or_default()
    }

    /// Ends all faults.
    pub(crate) fn heal(&mut self) {
        self.setting.net.heal();
        for host in self.hosts.values_mut() {
            host.pause(0);
            host.hang_disk(0);
            host.down_until_us = host.down_until_us.min(self.setting.net.now_us());
        }
    }

    pub(crate) fn heal_and_wait_for_convergence(&mut self) {
        self.heal();
        self.run_until("a leader", RESPONSE_TIMEOUT_US, |world| {
            world.leader().is_some() && !world.members_known_to_leader().is_empty()
        });
        let answered: Arc<Mutex<Vec<MemberId>>> = Arc::default();
        let asked = self.unremoved_members();
        for id in asked.clone() {
            let mut client = self.new_client(&format!("healer{id}"));
            let answered = answered.clone();
            self.spawn_client(Box::pin(async move {
                let value = Bytes::from(client.unique_name("healed"));
                while !client.ledger.has_violations() {
                    let txn = single_op_txn(put_op(&Bytes::from("healed"), &value, LeaseChoice::Detach));
                    if matches!(client.txn(id, txn, None).await.0, WriteOutcome::Acked { .. }) {
                        answered.lock().push(id);
                        return;
                    }
                    if client.should_stop() {
                        return;
                    }
                    client.sleep_randomly(10, 100).await;
                }
            }));
        }
        self.run_until("every member answers", RESPONSE_TIMEOUT_US, |world| {
            let answered = answered.lock();
            let members = world.members_known_to_leader();
            // Members that were added in the meantime got no request.
            !members.is_empty() && members.iter().filter(|id| asked.contains(id)).all(|id| answered.contains(id))
        });
        self.is_stopping.store(true, Ordering::Relaxed);
        self.run_until("the clients come to their end", RESPONSE_TIMEOUT_US, Self::have_clients_ended);
        self.run_until("all leases end and all members agree", CONVERGENCE_TIMEOUT_US, |world| {
            let views = world.member_views();
            views.len() == world.members_known_to_leader().len()
                && views.iter().all(|(_, view)| view.stats().leases == 0)
                && invariants::find_state_mismatch(&views).is_none()
                && world.have_namespaces_converged()
        });
    }

    /// Returns whether all members have the same state in each namespace, and no leases are left.
    fn have_namespaces_converged(&self) -> bool {
        let has = |id: &MemberId| {
            let readers = self.hosts.get(id)?.process.as_ref()?.consensus.readers().clone();
            let views = readers.ids().into_iter().skip(1).filter_map(|id| Some((id, readers.get(id)?.view())));
            Some(views.map(|(id, view)| (id, view.state_hash(), view.stats().leases)).collect::<Vec<_>>())
        };
        let each: Vec<_> = self.members_known_to_leader().iter().filter_map(has).collect();
        each.windows(2).all(|two| two[0] == two[1]) && each.iter().flatten().all(|(_, _, leases)| *leases == 0)
    }

    pub(crate) fn have_members_same_revision(&self) -> bool {
        self.member_views().windows(2).all(|two| two[0].1.revision() == two[1].1.revision())
    }

    fn member_views(&self) -> Vec<(MemberId, tenure_machine::View)> {
        let members = self.members_known_to_leader();
        let of = |id: MemberId| Some((id, self.hosts.get(&id)?.process.as_ref()?.consensus.reader().view()));
        members.into_iter().filter_map(of).collect()
    }

    /// Reports the run, and stops the members.
    pub(crate) fn finish(mut self, seed: u64, faults: u64) -> Report {
        let report = self.build_report(seed, faults);
        for id in self.running_members() {
            self.kill(id, None, u64::MAX);
        }
        report
    }

    fn build_report(&self, seed: u64, faults: u64) -> Report {
        let mut violations = self.setting.ledger.violations();
        let book = self.setting.ledger.lock_records();
        if violations.is_empty() {
            violations = invariants::check_finished_run(&book);
        }
        let fate = |wanted: fn(&WriteOutcome) -> bool| {
            book.writes.iter().filter(|write| wanted(&write.outcome)).count() as u64
        };
        self.net().record_event(format!("{:?} {:?} {:?}", book.writes, book.reads, book.grants).as_bytes());
        Report {
            seed,
            fingerprints: [&self.fingerprints[..], &[self.net().fingerprint()]].concat(),
            violations,
            trace: self.trace.last_lines(40),
            faults,
            terms: book.election.term_count() as u64,
            acked: fate(|fate| matches!(fate, WriteOutcome::Acked { .. })),
            namespace_writes: book.namespace_writes,
            unknown: fate(|fate| matches!(fate, WriteOutcome::Unknown)),
            reads: book.reads.len() as u64,
            events: book.streams.iter().map(|stream| stream.messages.len() as u64).sum(),
            grants: book.grants.len() as u64,
            changes: self.orders.lock().completed_changes + book.group_changes,
            revocations: book.revocations,
            move_events: book.move_events.clone(),
            revisions: book.revisions.len() as u64,
            messages: self.setting.net.delivered_count(),
            states: book.state_machine.compared_state_count() as u64,
            log_entries_checked: book.log_matching.entries_checked,
        }
    }
}

/// Runs one seed.
pub(crate) fn run_seed(seed: u64) -> Report {
    let mut world = World::start(seed, |swarm| swarm);
    world.start_clients();
    let mut nemesis = Nemesis::new(world.rng.fork());
    let until_us = world.now_us() + world.swarm().fault_phase_ms * 1000;
    while world.now_us() < until_us && !world.has_violations() {
        nemesis.step(&mut world);
        world.tick();
    }
    if !world.has_violations() {
        world.heal_and_wait_for_convergence();
    }
    world.finish(seed, nemesis.injected_count)
}
