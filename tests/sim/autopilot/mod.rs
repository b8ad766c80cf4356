//! A run in which autopilot looks after members in three zones, while clients count in several namespaces. First only the
//! network fails, and clients must make progress. Then members also join, leave, die, lose their disks and return at
//! random, and newcomers fail in the middle of a change. The long form has 12 members and 24 groups.

mod checks;
mod clients;
mod links;

use super::host::{LIFE_STEP, slot_of};
use super::rng::Rng;
use super::swarm::RunParameters;
use super::world::{Report, World};
use checks::Checks;
use links::{NetworkFault, Progress, STALL_MAX_US};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tenure_model::group::autopilot::{AutopilotMode, AutopilotPatch};
use tenure_raft::MemberId;
use tenure_storage::simdisk::Survivors;
use tenure_test_support::settings::short_or_long;

pub(crate) const ZONES: u64 = 3;
const STABLE_AFTER_MS: u64 = 4_000;
const DEAD_AFTER_MS: u64 = 5_000;
const NAMESPACES: [&str; 4] = ["a", "b", "c", "d"];
const DAY_MS: i64 = 86_400_000;
const SETTLE_TIMEOUT_US: u64 = 180_000_000;

/// The members that have been admitted, and whose hosts have not been started yet.
type Admitted = Arc<Mutex<Vec<MemberId>>>;

struct Run {
    world: World,
    rng: Rng,
    checks: Checks,
    groups: u64,
    admitted: Admitted,
    last_slot: u64,
    /// The member that is being drained.
    leaving: Option<MemberId>,
    wiped: Vec<MemberId>,
    network_fault: Option<NetworkFault>,
    faults: u64,
}

pub(crate) fn run_seed(seed: u64) -> Report {
    let (members, groups) = short_or_long((6, 4), (12, 24));
    let mut run = Run::start(seed, members, groups);
    run.check_liveness();
    run.checks.take_newcomers();
    let end_us = run.world.now_us() + short_or_long(20, 60) * 1_000_000;
    let mut next_fault_us = 0;
    while run.world.now_us() < end_us && !run.world.has_violations() {
        if run.world.now_us() >= next_fault_us {
            next_fault_us = run.world.now_us() + run.rng.between(1_000, 6_000) * 1000;
            run.inject_random_fault();
        }
        run.tick();
        run.strike_newcomers();
    }
    run.network_fault = None;
    run.world.heal();
    run.settle("the placement settles after the faults");
    run.checks.check_placement(&run.world, groups);
    run.world.is_stopping.store(true, Ordering::Relaxed);
    run.world.run_until("the clients come to their end", SETTLE_TIMEOUT_US, World::have_clients_ended);
    Report { changes: run.checks.count_steps(), ..run.world.finish(seed, run.faults) }
}

impl Run {
    fn start(seed: u64, members: u64, groups: u64) -> Self {
        let adjust = |swarm: RunParameters| RunParameters {
            members: ZONES,
            groups: true,
            autopilot: true,
            // Coarser than in other runs, because there are so many replicas.
            tick_us: 10_000,
            sync_us: (10_000, 20_000),
            delay_us: (200, swarm.delay_us.1.min(6_000)),
            loss_rate: 0,
            ..swarm
        };
        let mut world = World::start(seed, adjust);
        let mut rng = world.fork_rng();
        let patch = AutopilotPatch {
            mode: Some(AutopilotMode::On),
            voters: rng.pick(&[3, 5]).copied(),
            groups: Some(groups),
            dead_after_ms: Some(DEAD_AFTER_MS),
            stable_after_ms: Some(STABLE_AFTER_MS),
            ..AutopilotPatch::default()
        };
        let (checks, admitted) = (Checks::default(), Arc::default());
        let mut run = Self {
            world,
            rng,
            checks,
            groups,
            admitted,
            last_slot: members,
            leaving: None,
            wiped: Vec::new(),
            network_fault: None,
            faults: 0,
        };
        (ZONES + 1..=members).for_each(|id| run.join(id));
        run.wait_for_clients("the members join");
        let operator = run.world.new_client("operator");
        run.world.spawn_client(Box::pin(operator.configure_autopilot(patch)));
        run.wait_for_clients("autopilot is turned on");
        run.settle("the groups are placed");
        let operator = run.world.new_client("setup");
        run.world.spawn_client(Box::pin(operator.create_namespaces(&NAMESPACES)));
        run.wait_for_clients("the namespaces are created");
        for name in NAMESPACES {
            let counter = run.world.new_client(name);
            run.world.spawn_client(Box::pin(counter.run_counter_workload(name)));
        }
        run
    }

    fn tick(&mut self) {
        self.world.tick();
        for id in std::mem::take(&mut *self.admitted.lock()) {
            self.world.start_host(id);
        }
        if let Some(id) = self.leaving.filter(|id| self.is_drained(*id)) {
            self.world.retire_host(id);
            self.leaving = None;
        }
        self.network_fault.take_if(|fault| !fault.advance(&self.world, &mut self.rng));
        self.checks.observe(&self.world);
    }

    /// Breaks links of a group's leader for longer than a client may wait.
    fn check_liveness(&mut self) {
        let groups: Vec<_> = self.checks.list_voters().collect();
        let Some(&(group, voters)) = self.rng.pick(&groups) else { return };
        let leads = |id: &MemberId| self.world.is_confirmed_leader(*id, group);
        let victim = voters.iter().copied().find(leads).unwrap_or(voters[0]);
        let peers: Vec<MemberId> = voters.iter().copied().filter(|id| *id != victim).collect();
        let until_us = self.world.now_us() + STALL_MAX_US + short_or_long(1, 12) * 1_000_000;
        let progress = Progress::start_clients(&mut self.world, &self.checks, until_us);
        self.break_network(victim, &peers, until_us);
        while let Some(fault) = self.network_fault.as_ref().filter(|_| !self.world.has_violations()) {
            progress.check(&self.world, &self.checks, fault);
            self.tick();
        }
    }

    fn break_network(&mut self, victim: MemberId, peers: &[MemberId], until_us: u64) {
        self.network_fault = Some(NetworkFault::start(&self.world, &mut self.rng, (victim, peers), until_us));
        self.checks.excuse_network_fault(until_us);
    }

    fn run_until(&mut self, what: &str, is_done: impl Fn(&mut Self) -> bool) {
        let until_us = self.world.now_us() + SETTLE_TIMEOUT_US;
        while !self.world.has_violations() && !is_done(self) {
            if self.world.now_us() > until_us {
                self.world.record_violation(format!("healing: not in time: {what}"));
            }
            self.tick();
        }
    }

    fn wait_for_clients(&mut self, what: &str) {
        self.run_until(what, |run| run.world.have_clients_ended());
    }

    fn settle(&mut self, what: &str) {
        // The first status only explains a failure. The second is taken once no member is missing.
        let status = self.watch_status();
        self.run_until("all members are back", |run| run.is_membership_current());
        let status = if self.world.has_violations() { status } else { self.watch_status() };
        self.run_until(what, |_| status.lock().is_ok());
        self.world.trace().record(format!("the last status: {:?}", status.lock()));
    }

    fn watch_status(&mut self) -> Arc<Mutex<Result<(), String>>> {
        let (status, observer) = (Arc::new(Mutex::new(Err(String::new()))), self.world.new_client("observer"));
        self.world.spawn_client(Box::pin(observer.wait_until_settled(Arc::clone(&status))));
        status
    }

    fn list_members(&self) -> Option<BTreeSet<MemberId>> {
        let leader = self.world.net().member_handles(self.world.leader()?)?;
        Some(leader.consensus.roster().list().into_keys().collect())
    }

    /// Whether no member is about to leave, and every wiped member has been replaced.
    fn is_membership_current(&self) -> bool {
        self.leaving.is_none() && self.list_members() == Some(self.world.unremoved_members().into_iter().collect())
    }

    fn is_drained(&self, id: MemberId) -> bool {
        let leader = self.world.leader().and_then(|leader| self.world.net().member_handles(leader));
        leader.is_some_and(|leader| is_drained(&leader.consensus, id))
    }

    fn join(&mut self, id: MemberId) {
        let client = self.world.new_client("joiner");
        self.world.spawn_client(Box::pin(client.join_cluster(id, Arc::clone(&self.admitted))));
    }

    fn inject_random_fault(&mut self) {
        let kinds =
            ["restart", "power cut", "pause", "die", "die", "wipe", "wipe", "join", "leave", "network", "clock"];
        let Some(&victim) = self.rng.pick(&self.world.running_members()) else { return };
        let kind = *self.rng.pick(&kinds).unwrap();
        self.inject_fault(kind, victim);
    }

    /// Fails some of the members that have just been added to a group, or are getting a vote, or have just got one.
    fn strike_newcomers(&mut self) {
        for victim in self.checks.take_newcomers() {
            if self.world.running_members().contains(&victim) && self.rng.percent_chance(15) {
                let kind = *self.rng.pick(&["restart", "die", "wipe"]).unwrap();
                self.inject_fault(kind, victim);
            }
        }
    }

    fn inject_fault(&mut self, kind: &str, victim: MemberId) {
        let now_us = self.world.now_us();
        match kind {
            "network" if self.network_fault.is_none() => {
                let until_us = now_us + self.rng.between(2_000, 15_000) * 1000;
                self.break_network(victim, &[], until_us);
            }
            "clock" => self.world.set_wall_clock_offset(victim, *self.rng.pick(&[-DAY_MS, 0, DAY_MS]).unwrap()),
            "restart" => self.world.kill(victim, None, now_us + self.rng.between(100, 3_000) * 1000),
            "power cut" => self.world.kill(victim, Some(Survivors::Seeded(self.rng.next())), now_us + 1_000_000),
            "pause" => self.world.pause(victim, now_us + self.rng.between(500, 8_000) * 1000),
            "die" => self.world.kill(victim, None, now_us + self.rng.between(8_000, 20_000) * 1000),
            "wipe" if self.may_wipe(victim) => {
                self.world.retire_host(victim);
                self.wiped.push(victim);
                self.join(victim + LIFE_STEP);
            }
            "join" => {
                self.last_slot += 1;
                self.join(self.last_slot);
            }
            "leave" if self.may_leave(victim) => {
                let operator = self.world.new_client("operator");
                self.world.spawn_client(Box::pin(operator.drain_member(victim)));
                self.leaving = Some(victim);
                self.checks.excuse_drain(victim);
            }
            _ => return,
        }
        self.faults += 1;
        self.world.trace().record(format!("{} ms: {kind}, member {victim}", now_us / 1000));
    }

    /// Lost disks of two members at a time could cost a group its majority for good. One member may lose its disk again.
    fn may_wipe(&self, victim: MemberId) -> bool {
        let is_replaced = |wiped| self.list_members().is_some_and(|members| !members.contains(wiped));
        self.leaving != Some(victim)
            && self.wiped.iter().all(|wiped| slot_of(*wiped) == slot_of(victim) || is_replaced(wiped))
    }

    /// Each zone must keep enough members for one replica of every group.
    fn may_leave(&self, victim: MemberId) -> bool {
        let mates =
            self.world.unremoved_members().into_iter().filter(|id| slot_of(*id) % ZONES == slot_of(victim) % ZONES);
        self.leaving.is_none() && mates.count() as u64 > self.groups.div_ceil(8)
    }
}

/// Whether a member that an operator drains has neither a vote nor a replica left, or has been removed.
fn is_drained(consensus: &tenure_raft::Consensus, member: u64) -> bool {
    let (view, roster) = (consensus.reader().view(), consensus.roster());
    let is_marked = view.group_table().autopilot.as_ref().is_some_and(|table| table.departures.contains_key(&member));
    let is_empty = !roster.voters().contains(&member) && view.group_table().list_groups_on(member).next().is_none();
    roster.get(member).is_none() || (is_marked && is_empty)
}
