//! Drives the planners of a whole fleet, with programs that crash, hang and start slowly, and instances that join, stop
//! and are killed. Any step can come between an instance's read of the record and its write.

use super::Version;
use super::planner::{Plan, Planner, Rules};
use super::record::{Change, Outcome, Record, View};
use super::status::{Peer, ProcessId, State};
use crate::env::{Entropy, SeededEntropy};
use std::collections::BTreeSet;
use std::time::Duration;

const TICK: Duration = Duration::from_secs(1);
const SETTLE: Duration = Duration::from_secs(2);
const HEALTHY_WITHIN: Duration = Duration::from_secs(8);
const TTL: Duration = Duration::from_secs(4);
const FAULT_TICKS: u32 = 120;
const HEALING_TICKS: u32 = 2000;

/// What the program does with a version.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Behaviour {
    Works,
    Crashes,
    Hangs,
    /// These two break down just after they have settled.
    CrashesLater,
    HangsLater,
}

struct Host {
    process: ProcessId,
    planner: Planner<usize>,
    start_time: Duration,
    /// The version, and when it was started.
    program: Option<(usize, Duration)>,
    /// A plan that is not stored yet, and the record that it was made from.
    pending: Option<(Plan<usize>, Record)>,
    is_taken_down: bool,
}

struct Fleet {
    seed: u64,
    random: SeededEntropy,
    rules: Rules,
    now: Duration,
    /// By value.
    behaviours: Vec<Behaviour>,
    /// The value at each revision.
    history: Vec<usize>,
    store: View,
    /// The first `at_once` hold a turn.
    queue: Vec<ProcessId>,
    hosts: Vec<Host>,
    /// When the registration and the turn of a killed instance expire.
    expiries: Vec<(Duration, ProcessId)>,
    last_process: ProcessId,
    /// The revisions with which a program has died, or a killed instance has vanished, during their rollout.
    fatal: BTreeSet<Option<i64>>,
    /// The revisions that have failed with a value that never passes a check.
    failed: BTreeSet<Option<i64>>,
}

impl Fleet {
    fn below(&self, bound: usize) -> usize {
        usize::try_from(self.random.next_u64() % bound as u64).unwrap()
    }

    fn read(&self, revision: usize) -> Version<usize> {
        Version { value: self.history[revision], change: Change { revision: revision.try_into().ok(), source: 1 } }
    }

    fn newest(&self) -> Version<usize> {
        self.read(self.history.len() - 1)
    }

    fn find_good(&self) -> Option<Version<usize>> {
        self.store.find_good_revision(1).map(|revision| self.read(revision.try_into().unwrap()))
    }

    fn write(&mut self, behaviour: Behaviour) {
        self.history.push(self.behaviours.len());
        self.behaviours.push(behaviour);
    }

    fn join(&mut self) {
        self.last_process += 1;
        let mut planner = Planner::starting(self.rules, self.last_process, self.newest(), self.find_good());
        planner.name = self.last_process.to_string();
        let start_time = TICK * [0, 0, 1, 5][self.below(4)];
        self.hosts.push(Host {
            process: self.last_process,
            planner,
            start_time,
            program: None,
            pending: None,
            is_taken_down: false,
        });
    }

    fn forget(&mut self, process: ProcessId) {
        self.store.peers.retain(|peer| peer.process != Some(process));
        self.queue.retain(|other| *other != process);
    }

    fn depart(&mut self, mut host: Host) {
        host.planner.on_stop();
        self.store.record = host.planner.plan_departure(&self.store);
        self.forget(host.process);
        self.join();
    }

    /// Returns whether the program passes its check, or `None` if it has exited.
    fn probe(&self, host: &Host) -> Option<bool> {
        let Some((value, since)) = host.program else { return Some(false) };
        let (is_up, is_late) =
            (self.now >= since + host.start_time, self.now > since + host.start_time + SETTLE + 2 * TICK);
        match self.behaviours[value] {
            Behaviour::Crashes => None,
            Behaviour::CrashesLater if is_late => None,
            Behaviour::Hangs => Some(false),
            Behaviour::HangsLater if is_late => Some(false),
            _ => Some(is_up),
        }
    }

    fn step(&mut self, mut host: Host) {
        if self.below(3) > 0 && host.pending.is_none() {
            host.planner.set_newest(Some(self.newest()));
        }
        let change = host.planner.running_version().change;
        if let Some(passes) = self.probe(&host) {
            host.planner.on_check(if passes { Ok(()) } else { Err("it hangs".to_owned()) }, self.now);
        } else {
            (host.program, host.pending) = (None, None);
            if host.planner.has_settled() && !self.store.record.is_good(change) && self.has_attempt(host.process) {
                self.fatal.insert(change.revision);
            }
            if !host.planner.on_exit("it crashed", self.now) {
                return self.depart(host);
            }
        }
        if host.planner.time_to_settle(self.now) == Some(Duration::ZERO) {
            host.planner.on_settled();
            (host.is_taken_down, host.pending) = (false, None);
        }

        if host.pending.is_none() {
            self.publish(&host);
            host.pending = Some((self.plan(&host), self.store.record.clone()));
        }
        if self.below(4) > 0 {
            self.carry_out(&mut host);
        }
        self.hosts.push(host);
    }

    fn has_attempt(&self, process: ProcessId) -> bool {
        self.store.record.attempts.iter().any(|attempt| attempt.process == process)
    }

    fn plan(&self, host: &Host) -> Plan<usize> {
        let has_turn = self.queue.iter().zip(0..self.rules.at_once).any(|(process, _)| *process == host.process);
        host.planner.plan(&self.store, has_turn, self.now)
    }

    fn publish(&mut self, host: &Host) {
        let peer = Peer { name: host.process.to_string(), process: Some(host.process), status: self.plan(host).status };
        self.store.peers.retain(|other| other.process != peer.process);
        self.store.peers.push(peer);
    }

    fn carry_out(&mut self, host: &mut Host) {
        let Some((plan, _)) = host.pending.take().filter(|(_, read)| *read == self.store.record) else { return };
        host.planner.on_saved(&plan.record);
        self.store.record = plan.record;
        if let Some((revision, _)) = plan.status.failure.filter(|_| plan.status.state != State::Held) {
            let value = self.history[usize::try_from(revision.unwrap()).unwrap()];
            self.failed.extend((self.behaviours[value] == Behaviour::Crashes).then_some(revision));
        }
        if self.plan(host).start != plan.start {
            return;
        }
        match plan.wants_turn {
            Some(true) if !self.queue.contains(&host.process) => self.queue.push(host.process),
            Some(false) => self.queue.retain(|other| *other != host.process),
            _ => {}
        }

        let Some(version) = plan.start else { return };
        if host.planner.is_healthy() {
            let (seed, revision) = (self.seed, version.change.revision);
            let down = self.hosts.iter().filter(|other| other.is_taken_down || self.is_known_to_start(other)).count();
            assert!((down as u64) < self.rules.at_once, "seed {seed}: {down} instances are down already");
            assert!(
                !self.fatal.contains(&revision) && !self.failed.contains(&revision),
                "seed {seed}: {revision:?} has failed: {:?} {:?} {:?} {:?}",
                self.fatal,
                self.behaviours,
                self.history,
                self.store.record
            );
            host.is_taken_down = true;
        }
        host.program = Some((version.value, self.now));
        host.planner.on_start(version, self.now);
        self.publish(host);
    }

    fn is_known_to_start(&self, host: &Host) -> bool {
        host.program.is_some() && !host.planner.has_settled()
    }

    fn tick(&mut self) {
        self.now += TICK;
        let now = self.now;
        for (_, process) in Vec::from_iter(self.expiries.extract_if(.., |(at, _)| *at <= now)) {
            let tried = self
                .store
                .record
                .attempts
                .iter()
                .filter(|own| own.process == process && own.outcome == Outcome::Trying);
            let changes =
                tried.map(|attempt| attempt.candidate.change).filter(|change| !self.store.record.is_good(*change));
            self.fatal.extend(changes.map(|change| change.revision));
            self.forget(process);
        }
        for left in (1..=self.hosts.len()).rev() {
            let host = self.hosts.remove(self.below(left));
            self.step(host);
        }
    }

    fn inject_fault(&mut self) {
        use Behaviour::{Crashes, CrashesLater, Hangs, HangsLater, Works};
        let in_turn = self.hosts.iter().position(|host| host.is_taken_down);
        let victim = in_turn.filter(|_| self.below(2) == 0).unwrap_or_else(|| self.below(self.hosts.len()));
        match self.below(100) {
            0..4 => self.write([Works, Works, Crashes, Hangs, CrashesLater, HangsLater][self.below(6)]),
            4 => self.history.push(self.history[self.history.len().saturating_sub(2)]),
            5 if self.hosts.len() < 50 => self.join(),
            6 | 7 => {
                self.expiries.push((self.now + TTL, self.hosts.remove(victim).process));
                self.join();
            }
            8 | 9 => {
                let host = self.hosts.remove(victim);
                self.depart(host);
            }
            // A turn is lost, as in an outage.
            10 => self.queue.retain(|process| *process != self.hosts[victim].process),
            _ => {}
        }
    }

    fn run_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        for _ in 0..HEALING_TICKS {
            if holds(self) {
                return;
            }
            self.tick();
        }
        panic!("seed {}: never {what}: {:?} {:?} {:?}", self.seed, self.behaviours, self.history, self.store);
    }

    fn works(&self, value: usize) -> bool {
        self.behaviours[value] == Behaviour::Works
    }

    fn do_all_run(&self, is_wanted: impl Fn(usize) -> bool) -> bool {
        self.hosts.iter().all(|host| host.planner.is_healthy() && is_wanted(host.planner.running_version().value))
    }
}

/// Returns how many revisions have failed.
fn run_seed(seed: u64) -> usize {
    let mut fleet = Fleet {
        seed,
        random: SeededEntropy::new(seed),
        rules: Rules {
            at_once: [1, 1, 2, 5][usize::try_from(seed % 4).unwrap()],
            settle: SETTLE,
            healthy_within: HEALTHY_WITHIN,
        },
        now: Duration::ZERO,
        behaviours: vec![Behaviour::Works],
        history: vec![0],
        store: View::default(),
        queue: Vec::new(),
        hosts: Vec::new(),
        expiries: Vec::new(),
        last_process: 0,
        fatal: BTreeSet::new(),
        failed: BTreeSet::new(),
    };
    (0..=fleet.below(if seed.is_multiple_of(7) { 50 } else { 8 })).for_each(|_| fleet.join());
    fleet.run_until("started", |fleet| fleet.find_good().is_some());
    for _ in 0..FAULT_TICKS {
        fleet.inject_fault();
        fleet.tick();
    }
    // A version that breaks down late can reach the last instance of a small fleet first, and then counts as good.
    fleet.run_until("healthy, although a version works", |fleet| {
        let has_way = fleet.works(fleet.newest().value) || fleet.works(fleet.find_good().unwrap().value);
        !has_way || fleet.do_all_run(|value| fleet.works(value))
    });

    // The database is down for a long time. When it comes back, few instances may be on a change that has failed.
    let newest = fleet.newest().value;
    if fleet.behaviours[newest] == Behaviour::Hangs
        && fleet.store.peers.iter().all(|peer| matches!(peer.status.state, State::Held | State::FellBack))
    {
        fleet.behaviours.fill(Behaviour::Hangs);
        for _ in 0..60 {
            fleet.tick();
            let trying = fleet.hosts.iter().filter(|host| host.planner.running_version().value == newest).count();
            assert!(trying as u64 <= fleet.rules.at_once, "seed {seed}: {trying} instances retry a bad change");
        }
    }

    // The database fails over, and the new one comes up only after the first attempts have failed.
    fleet.behaviours.fill(Behaviour::Hangs);
    fleet.write(Behaviour::Hangs);
    (0..fleet.below(40)).for_each(|_| fleet.tick());
    *fleet.behaviours.last_mut().unwrap() = Behaviour::Works;
    fleet.run_until("on the new database", |fleet| fleet.do_all_run(|value| fleet.works(value)));

    fleet.write(Behaviour::Works);
    fleet.run_until("done with a good change", |fleet| {
        fleet.do_all_run(|value| value == fleet.newest().value) && fleet.find_good() == Some(fleet.newest())
    });
    fleet.fatal.len() + fleet.failed.len()
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn fleet_keeps_serving_stops_bad_changes_and_heals() {
    let seeds: u64 = std::env::var("TENURE_ROLLOUT_SEEDS").map_or(150, |count| count.parse().unwrap());
    assert!((0..seeds).map(run_seed).sum::<usize>() as u64 > seeds / 2, "too few changes have failed");
}
