//! Drives the planners of a whole fleet, with programs that crash, hang and start slowly, and values that go bad later.
//! Instances are deployed, stopped, killed and restarted, and the store is compacted and restored. Each seed has its
//! own choice of these faults. Any step can come between an instance's read of the record and its write.

use super::planner::{Plan, Planner, Rules};
use super::record::{Record, View};
use super::status::{Peer, ProcessId, State};
use super::verdict::{Question, judge};
use super::version::{Change, Origin, Version};
use crate::env::{Entropy, SeededEntropy};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

const TICK: Duration = Duration::from_secs(1);
const SETTLE: Duration = Duration::from_secs(2);
const HEALTHY_WITHIN: Duration = Duration::from_secs(8);
const TTL: Duration = Duration::from_secs(4);
/// A liveness probe stops a program that has hung for this long, which is before the planner would give up.
const LIVENESS_LIMIT: Duration = Duration::from_secs(7);
const FAULT_TICKS: u32 = 120;
/// After a kill, the longest pause before a retry is an hour. The clock jumps while every program is healthy.
const HEALING_TICKS: u32 = 1500;
const IDLE_JUMP: Duration = Duration::from_secs(200);
/// The first two are in one prefix, and only the second is ever deleted.
const KEYS: [&str; 3] = ["a/1", "a/2", "b/1"];

/// What the program does with a value.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Behaviour {
    Works,
    Crashes,
    Hangs,
    /// These break down just after they have settled. The last takes its whole container with it.
    CrashesLater,
    HangsLater,
    ExhaustsMemory,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fault {
    BadChanges,
    ValuesGoBad,
    Deploys,
    Kills,
    LivenessProbes,
    Deletes,
    Compaction,
    Restores,
}

/// The store's keys from some revision on.
#[derive(Debug, Clone)]
struct Configuration {
    since: i64,
    /// The index of its `Behaviour`. An undo and a restore bring an earlier one back.
    value: usize,
    keys: BTreeMap<&'static str, i64>,
    /// The key that was written or deleted. It is `None` after a restore.
    changed: Option<&'static str>,
}

struct Host {
    process: ProcessId,
    planner: Planner<usize>,
    start_time: Duration,
    /// The value, and when it was started.
    program: Option<(usize, Duration)>,
    hangs_since: Option<Duration>,
    /// A plan that is not stored yet, and the record that it was made from.
    pending: Option<(Plan<usize>, Record)>,
    is_taken_down: bool,
    /// The index in the history that it has last read, and the revision by which it knows that.
    last_read: (usize, Option<i64>),
}

struct Fleet {
    seed: u64,
    random: SeededEntropy,
    faults: BTreeSet<Fault>,
    rules: Rules,
    now: Duration,
    behaviours: Vec<Behaviour>,
    history: Vec<Configuration>,
    revision: i64,
    compacted: i64,
    backup: Option<(Configuration, Record)>,
    store: View,
    /// The first `at_once` hold a turn.
    queue: Vec<ProcessId>,
    hosts: Vec<Host>,
    /// When the registration and the turn of a killed instance expire.
    expiries: Vec<(Duration, ProcessId)>,
    /// When the supervisor starts an instance again.
    restarts: Vec<Duration>,
    /// The instances that a deploy has yet to replace.
    outdated: Vec<ProcessId>,
    last_process: ProcessId,
    /// The indices in the history whose values have failed while they were the newest.
    failed: BTreeSet<usize>,
    /// When the newest values last ended an instance without any evidence.
    interrupted: Option<(usize, Duration)>,
}

impl Fleet {
    fn below(&self, bound: usize) -> usize {
        usize::try_from(self.random.next_u64() % bound as u64).unwrap()
    }

    fn describe(&self) -> String {
        let Self { seed, faults, behaviours, history, compacted, store, now, .. } = self;
        format!("seed {seed} at {now:?} with {faults:?}\n{behaviours:?}\n{history:?}\ncompacted {compacted}\n{store:?}")
    }

    fn newest(&self) -> &Configuration {
        self.history.last().unwrap()
    }

    /// Reads as a new instance does, which does not see a delete that is compacted.
    fn read_at(&self, revision: i64) -> Version<usize> {
        let found = self.history.iter().rfind(|it| it.since <= revision).unwrap();
        let in_history = Some(found.since).filter(|since| *since > self.compacted);
        let change = Change { revision: found.keys.values().copied().chain(in_history).max(), source: 1 };
        let keys = found.keys.iter().map(|(key, revision)| (key.as_bytes().to_vec(), *revision)).collect();
        Version { value: found.value, change, origin: Some(Origin { store_revision: revision, keys: Rc::new(keys) }) }
    }

    fn read_newest(&self, host: &mut Host) {
        let (mut newest, at) = (self.read_at(self.revision), self.history.len() - 1);
        if host.last_read.0 == at {
            newest.change.revision = host.last_read.1;
        }
        host.last_read = (at, newest.change.revision);
        host.planner.set_newest(Some(newest));
    }

    fn find_good(&self) -> Option<Version<usize>> {
        let good = self.store.find_good_revision(1)?;
        let read = self.read_at(good.max(self.compacted));
        let change = Change { revision: Some(good), source: 1 };
        (read.change.revision <= Some(good)).then_some(Version { change, ..read })
    }

    fn change(&mut self, value: usize, key: &'static str, is_delete: bool) {
        self.revision += 1;
        let mut keys = self.newest().keys.clone();
        match is_delete && keys.contains_key(key) {
            true => drop(keys.remove(key)),
            false => drop(keys.insert(key, self.revision)),
        }
        self.history.push(Configuration { since: self.revision, value, keys, changed: Some(key) });
    }

    fn write(&mut self, behaviour: Behaviour) {
        let key = KEYS[self.below(KEYS.len())];
        self.behaviours.push(behaviour);
        self.change(self.behaviours.len() - 1, key, key == KEYS[1] && self.faults.contains(&Fault::Deletes));
    }

    /// Leases are dropped, so each instance reads the keys again before it registers.
    fn restore(&mut self, (saved, record): (Configuration, Record)) {
        self.revision += 1;
        self.history.push(Configuration { since: self.revision, changed: None, ..saved });
        (self.compacted, self.store) = (self.revision, View { record, peers: Vec::new() });
        (self.queue, self.expiries) = (Vec::new(), Vec::new());
        for mut host in std::mem::take(&mut self.hosts) {
            self.read_newest(&mut host);
            host.pending = None;
            self.publish(&host);
            self.hosts.push(host);
        }
    }

    fn join(&mut self) {
        self.last_process += 1;
        let newest = self.read_at(self.revision);
        let last_read = (self.history.len() - 1, newest.change.revision);
        let fallback = self.find_good().filter(|good| good.change.revision < newest.change.revision);
        let mut planner = Planner::starting(self.rules, self.last_process, newest, fallback);
        planner.name = self.last_process.to_string();
        self.hosts.push(Host {
            process: self.last_process,
            planner,
            start_time: TICK * [0, 0, 1, 5][self.below(4)],
            program: None,
            hangs_since: None,
            pending: None,
            is_taken_down: false,
            last_read,
        });
    }

    fn forget(&mut self, process: ProcessId) {
        self.store.peers.retain(|peer| peer.process != process);
        self.queue.retain(|other| *other != process);
    }

    fn depart(&mut self, mut host: Host) {
        host.planner.on_stop();
        self.store.record = host.planner.plan_departure(&self.store);
        self.forget(host.process);
        self.restarts.push(self.now + TICK * [0, 0, 3][self.below(3)]);
    }

    fn kill(&mut self, host: &Host) {
        self.expiries.push((self.now + TTL, host.process));
        self.restarts.push(self.now);
    }

    /// Whether the program runs the newest values, and knows them as such.
    fn is_on_newest(&self, host: &Host) -> bool {
        let at = self.history.len() - 1;
        host.program.is_some_and(|(value, _)| value == self.newest().value) && host.last_read.0 == at
    }

    fn step(&mut self, mut host: Host) {
        use Behaviour::{Crashes, CrashesLater, ExhaustsMemory, Hangs, HangsLater};
        if self.below(3) > 0 && host.pending.is_none() {
            self.read_newest(&mut host);
        }
        let (at, is_on_newest) = (self.history.len() - 1, self.is_on_newest(&host));
        let (value, started) = host.program.unwrap_or((0, self.now + TICK));
        let age = self.now.checked_sub(started + host.start_time);
        let is_late = age > Some(SETTLE + 2 * TICK);
        let behaviour = self.behaviours[value];
        if host.program.is_some() && (behaviour == Crashes || (behaviour == CrashesLater && is_late)) {
            // An instance that has never had other values cannot blame these.
            let is_evidence = host.planner.has_settled() && self.has_evidence(&host);
            self.failed.extend((is_on_newest && is_evidence).then_some(at));
            (host.program, host.pending) = (None, None);
            if !host.planner.on_exit("it crashed", self.now) {
                return self.depart(host);
            }
        } else if behaviour == ExhaustsMemory && is_late {
            return self.kill(&host);
        } else {
            let passes = age.is_some() && behaviour != Hangs && !(behaviour == HangsLater && is_late);
            host.planner.on_check(if passes { Ok(()) } else { Err("it hangs".to_owned()) }, self.now);
            let since = host.hangs_since.unwrap_or(self.now).max(started.min(self.now));
            host.hangs_since = (!passes).then_some(since);
            if !passes && self.faults.contains(&Fault::LivenessProbes) && self.now >= since + LIVENESS_LIMIT {
                if is_on_newest && host.is_taken_down && behaviour == Hangs && host.last_read.0 == at {
                    self.interrupted = Some((at, self.now));
                }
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

    /// Whether the record has this instance's attempt, or calls its values good.
    fn has_evidence(&self, host: &Host) -> bool {
        let change = host.planner.running_version().change;
        let mut attempts = self.store.record.attempts.iter();
        let is_known_to_all =
            self.hosts.iter().all(|other| other.last_read.0 != host.last_read.0 || other.last_read == host.last_read);
        is_known_to_all
            && (self.store.record.is_good(change) || attempts.any(|attempt| attempt.process == host.process))
    }

    fn plan(&self, host: &Host) -> Plan<usize> {
        let has_turn = self.queue.iter().zip(0..self.rules.at_once).any(|(process, _)| *process == host.process);
        host.planner.plan(&self.store, has_turn, self.now)
    }

    fn publish(&mut self, host: &Host) {
        let peer = Peer { name: host.process.to_string(), process: host.process, status: self.plan(host).status };
        self.store.peers.retain(|other| other.process != peer.process);
        self.store.peers.push(peer);
    }

    fn carry_out(&mut self, host: &mut Host) {
        let Some((plan, _)) = host.pending.take().filter(|(_, read)| *read == self.store.record) else { return };
        self.store.record = plan.record;
        host.planner.on_saved(&self.store, self.now);
        let is_current = host.last_read.0 == self.history.len() - 1;
        if plan.status.state == State::FellBack && is_current && self.behaviour() == Behaviour::Crashes {
            let has_failed_now = plan.status.failure.is_some_and(|(revision, _)| revision == Some(self.newest().since));
            self.failed.extend(has_failed_now.then_some(host.last_read.0));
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
            self.check_takedown(host);
            host.is_taken_down = true;
        }
        host.program = Some((version.value, self.now));
        host.planner.on_start(version, self.now);
        self.publish(host);
    }

    fn check_takedown(&self, host: &Host) {
        let is_down = |other: &&Host| other.is_taken_down || (other.program.is_some() && !other.planner.has_settled());
        let down = self.hosts.iter().filter(is_down).count() as u64;
        assert!(down < self.rules.at_once, "{down} instances are down already: {}", self.describe());
        let at = host.last_read.0;
        let is_current = at == self.history.len() - 1 && self.behaviour() != Behaviour::Works;
        assert!(!(is_current && self.failed.contains(&at)), "a failed change spreads: {}", self.describe());
        let is_recent = self.interrupted.is_some_and(|(hung, when)| hung == at && self.now < when + 3 * LIVENESS_LIMIT);
        assert!(!(is_current && is_recent), "a change that hangs spreads: {}", self.describe());
    }

    /// Returns whether the wait for a prefix succeeds, and whether it should.
    fn ask(&self, prefix: &str) -> (bool, bool) {
        let is_inside = |it: &&Configuration| it.changed.is_some_and(|key| key.starts_with(prefix));
        let visible = self.history.iter().filter(is_inside).map(|it| it.since).filter(|it| *it > self.compacted);
        let written = self.newest().keys.iter().filter(|(key, _)| key.starts_with(prefix)).map(|(_, it)| *it);
        let revision = written.chain(visible).max().unwrap();
        let question = Question { revision, prefix: Some(prefix), compacted_revision: self.compacted };

        let select =
            |it: &Configuration| Vec::from_iter(it.keys.clone().into_iter().filter(|key| key.0.starts_with(prefix)));
        let has_values = |peer: &Peer| {
            let host = self.hosts.iter().find(|host| host.process == peer.process).unwrap();
            let own = self.history.iter().filter(|it| it.value == host.planner.running_version().value);
            // An undo gives equal values other revisions. The instance knows them by those that it has read.
            let last_write = |it: &&Configuration| it.keys.values().copied().max();
            let own = own.filter(|it| last_write(it) <= host.planner.running_version().change.revision);
            host.planner.is_healthy()
                && own.max_by_key(last_write).is_some_and(|it| select(it) == select(self.newest()))
        };
        (judge(&self.store, question).has_succeeded, self.store.peers.iter().all(has_values))
    }

    /// A registration cannot know of a kill, or of a change that its instance has not read.
    fn check_verdicts(&mut self) {
        if !self.expiries.is_empty() || self.hosts.is_empty() {
            return;
        }
        for mut host in std::mem::take(&mut self.hosts) {
            self.read_newest(&mut host);
            host.pending = None;
            self.publish(&host);
            self.hosts.push(host);
        }
        for prefix in ["a/", "b/"] {
            let (has_succeeded, is_true) = self.ask(prefix);
            assert!(is_true || !has_succeeded, "the wait for {prefix} succeeds wrongly: {}", self.describe());
            assert!(
                has_succeeded || !is_true || self.may_lag(prefix),
                "the wait for {prefix} does not succeed: {}",
                self.describe()
            );
        }
    }

    /// The wait also reports that the last change has failed on an instance which is gone. And it takes a key that was
    /// added and deleted again for a change.
    fn may_lag(&self, prefix: &str) -> bool {
        let last = self.history.iter().rfind(|it| it.changed.is_some_and(|key| key.starts_with(prefix)));
        let is_deleted = |it: &&Configuration| it.changed == Some(KEYS[1]) && !it.keys.contains_key(KEYS[1]);
        self.store.list_failures().any(|it| it.candidate.change.revision == last.map(|it| it.since))
            || (prefix == "a/" && self.history.iter().filter(is_deleted).count() > 1)
    }

    fn tick(&mut self) {
        self.continue_deploy();
        self.now += TICK;
        self.revision += i64::from(self.below(4) == 0);
        let now = self.now;
        for (_, process) in Vec::from_iter(self.expiries.extract_if(.., |(at, _)| *at <= now)) {
            self.forget(process);
        }
        (0..self.restarts.extract_if(.., |at| *at <= now).count()).for_each(|_| self.join());
        for left in (1..=self.hosts.len()).rev() {
            let host = self.hosts.remove(self.below(left));
            self.step(host);
        }
        if self.below(4) == 0 {
            self.check_verdicts();
        }
    }

    fn continue_deploy(&mut self) {
        if self.below(3) == 0
            && let Some(process) = self.outdated.pop()
            && let Some(at) = self.hosts.iter().position(|host| host.process == process)
        {
            let host = self.hosts.remove(at);
            self.depart(host);
        }
    }

    fn inject_fault(&mut self) {
        use Behaviour::{Crashes, CrashesLater, ExhaustsMemory, Hangs, HangsLater, Works};
        if self.hosts.is_empty() {
            return;
        }
        let in_turn = self.hosts.iter().position(|host| host.is_taken_down);
        let victim = in_turn.filter(|_| self.below(2) == 0).unwrap_or_else(|| self.below(self.hosts.len()));
        let has = |fault| self.faults.contains(&fault);
        let bad = [Crashes, Hangs, CrashesLater, HangsLater][self.below(4)];
        match self.below(150) {
            0..3 => self.write(Works),
            3..6 if has(Fault::BadChanges) => self.write(bad),
            6 if has(Fault::BadChanges) && has(Fault::Kills) => self.write(ExhaustsMemory),
            // An undo.
            7 => self.change(self.history[self.history.len().saturating_sub(2)].value, KEYS[0], false),
            8 if self.hosts.len() < 50 => self.join(),
            9..12 if has(Fault::Kills) => {
                let host = self.hosts.remove(victim);
                self.kill(&host);
            }
            12..15 if has(Fault::Deploys) => self.outdated.push(self.hosts[victim].process),
            15 if has(Fault::Deploys) => self.outdated = self.hosts.iter().map(|host| host.process).collect(),
            // A turn is lost, as in an outage.
            16 => self.queue.retain(|process| *process != self.hosts[victim].process),
            17 | 18 if has(Fault::ValuesGoBad) => {
                let value = self.history[self.below(self.history.len())].value;
                self.behaviours[value] = bad;
            }
            19 | 20 if has(Fault::Compaction) => self.compacted = self.revision,
            21..24 if self.backup.is_none() => self.backup = Some((self.newest().clone(), self.store.record.clone())),
            24..27 if has(Fault::Restores) => self.backup.take().into_iter().for_each(|backup| self.restore(backup)),
            _ => {}
        }
    }

    fn run_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        for _ in 0..HEALING_TICKS {
            if holds(self) {
                return;
            }
            self.tick();
            let is_resting = |peer: &Peer| matches!(peer.status.state, State::Current | State::Held | State::FellBack);
            if self.do_all_run(|value| self.works(value)) && self.store.peers.iter().all(is_resting) {
                self.now += IDLE_JUMP;
            }
        }
        panic!("never {what}: {}", self.describe());
    }

    fn behaviour(&self) -> Behaviour {
        self.behaviours[self.newest().value]
    }

    fn works(&self, value: usize) -> bool {
        self.behaviours[value] == Behaviour::Works
    }

    fn do_all_run(&self, is_wanted: impl Fn(usize) -> bool) -> bool {
        let runs_it = |host: &Host| host.planner.is_healthy() && is_wanted(host.planner.running_version().value);
        self.restarts.is_empty() && self.hosts.iter().all(runs_it)
    }

    fn run_until_all_have_newest(&mut self, what: &str) {
        self.run_until(what, |fleet| fleet.do_all_run(|value| value == fleet.newest().value));
    }
}

fn create_fleet(seed: u64) -> Fleet {
    use Fault::{BadChanges, Compaction, Deletes, Deploys, Kills, LivenessProbes, Restores, ValuesGoBad};
    let random = SeededEntropy::new(seed);
    let all = [BadChanges, ValuesGoBad, Deploys, Kills, LivenessProbes, Deletes, Compaction, Restores];
    let at_once = [1, 1, 2, 5][usize::try_from(seed % 4).unwrap()];
    Fleet {
        seed,
        faults: all.into_iter().filter(|_| random.next_u64().is_multiple_of(2)).collect(),
        random,
        rules: Rules { at_once, settle: SETTLE, healthy_within: HEALTHY_WITHIN },
        now: Duration::ZERO,
        behaviours: vec![Behaviour::Works],
        history: vec![Configuration { since: 1, value: 0, keys: KEYS.map(|key| (key, 1)).into(), changed: None }],
        revision: 1,
        compacted: 0,
        backup: None,
        store: View::default(),
        queue: Vec::new(),
        hosts: Vec::new(),
        expiries: Vec::new(),
        restarts: Vec::new(),
        outdated: Vec::new(),
        last_process: 0,
        failed: BTreeSet::new(),
        interrupted: None,
    }
}

/// Returns how many changes have failed.
fn run_seed(seed: u64) -> usize {
    let mut fleet = create_fleet(seed);
    (0..=fleet.below(if seed.is_multiple_of(7) { 50 } else { 8 })).for_each(|_| fleet.join());
    fleet.run_until("started", |fleet| fleet.find_good().is_some());
    for _ in 0..FAULT_TICKS {
        fleet.inject_fault();
        fleet.tick();
    }
    fleet.outdated.clear();
    if fleet.behaviour() == Behaviour::Works {
        fleet.run_until_all_have_newest("on the newest values, although they work");
    }
    // A version that breaks down late can reach the last instance of a small fleet first, and then counts as good.
    fleet.run_until("healthy, although a version works", |fleet| {
        let is_older = |good: &Version<usize>| good.change.revision < fleet.read_at(fleet.revision).change.revision;
        let has_way = fleet.find_good().is_some_and(|good| fleet.works(good.value) && is_older(&good));
        !has_way || fleet.do_all_run(|value| fleet.works(value))
    });

    // The values in use begin to fail, and the fix must get past the crash loops.
    if fleet.faults.contains(&Fault::ValuesGoBad) {
        let bad = [Behaviour::CrashesLater, Behaviour::HangsLater][fleet.below(2)];
        fleet.behaviours.fill(bad);
        (0..fleet.below(30)).for_each(|_| fleet.tick());
        fleet.write(Behaviour::Works);
        fleet.run_until_all_have_newest("on the fix");
    }

    // The database is down for a long time. When it comes back, few instances may be on a change that has failed.
    fleet.faults.remove(&Fault::LivenessProbes);
    let (newest, is_behind) =
        (fleet.newest().value, |peer: &Peer| matches!(peer.status.state, State::Held | State::FellBack));
    if fleet.behaviour() == Behaviour::Hangs && fleet.restarts.is_empty() && fleet.store.peers.iter().all(is_behind) {
        fleet.behaviours.fill(Behaviour::Hangs);
        for _ in 0..60 {
            fleet.tick();
            let trying = fleet.hosts.iter().filter(|host| host.planner.running_version().value == newest).count();
            assert!(
                trying as u64 <= fleet.rules.at_once,
                "{trying} instances retry a bad change: {}",
                fleet.describe()
            );
        }
    }

    // The database fails over, and the new one comes up only after the first attempts have failed.
    fleet.behaviours.fill(Behaviour::Hangs);
    fleet.write(Behaviour::Hangs);
    (0..fleet.below(40)).for_each(|_| fleet.tick());
    *fleet.behaviours.last_mut().unwrap() = Behaviour::Works;
    fleet.run_until_all_have_newest("on the new database");

    // A pipeline applies a change, and then deploys.
    fleet.write(Behaviour::Works);
    if fleet.faults.contains(&Fault::Deploys) {
        (0..fleet.below(6)).for_each(|_| fleet.tick());
        fleet.outdated = fleet.hosts.iter().map(|host| host.process).collect();
    }
    fleet.run_until("done with a good change", |fleet| {
        fleet.outdated.is_empty()
            && fleet.find_good() == Some(fleet.read_at(fleet.revision))
            && fleet.ask("") == (true, true)
    });
    fleet.failed.len()
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn fleet_keeps_serving_stops_bad_changes_and_heals() {
    let seeds: u64 = std::env::var("TENURE_ROLLOUT_SEEDS").map_or(150, |count| count.parse().unwrap());
    assert!((0..seeds).map(run_seed).sum::<usize>() as u64 > seeds / 4, "too few changes have failed");
}
