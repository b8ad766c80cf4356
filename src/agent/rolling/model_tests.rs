//! Drives the planners of a whole fleet, with programs that crash, hang, start slowly or exit with 0, and a database that
//! goes down. Instances are deployed, probed, killed and restarted, and the store is compacted and restored. Each seed
//! has its own choice of these faults. Any step can come between an instance's read of the record and its write.
//!
//! Rules 1 and 2 are checked after every step against `Truth`, which follows the programs and not the record.

use super::planner::{Access, Plan, Planner, Rules};
use super::record::{Halt, Record, View};
use super::status::{Peer, ProcessId, State};
use super::verdict::{Question, judge};
use super::version::{Change, Origin, Version};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;
use tenure_env::{Entropy, SeededEntropy};

const TICK: Duration = Duration::from_secs(1);
const SETTLE: Duration = Duration::from_secs(2);
const HEALTHY_WITHIN: Duration = Duration::from_secs(8);
const TTL: Duration = Duration::from_secs(4);
/// A liveness probe stops a program that has hung for this long, which is before the planner would give up.
const LIVENESS_LIMIT: Duration = Duration::from_secs(7);
const FAULT_TICKS: u32 = 120;
const HEALING_TICKS: u32 = 1500;
/// The clock jumps while every program serves, because time must not let a halted rollout go on.
const IDLE_JUMP: Duration = Duration::from_secs(3600);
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
    Outages,
    CleanExits,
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

/// The revision and the number of keys, by which an instance knows a change.
type ChangeId = (Option<i64>, Option<usize>);

fn identify(version: &Version<usize>) -> ChangeId {
    (version.change.revision, version.count_keys())
}

/// How the last try of a change has ended.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Truth {
    Passed,
    /// It only takes a pass back.
    CutShort,
    Failed {
        /// Only a try that begins after this step can prove it again.
        step: u64,
        /// The instance, if its failure is all that speaks against the change.
        only_on: Option<ProcessId>,
    },
}

/// `learn_endings` fills it in.
const FAILED: Truth = Truth::Failed { step: 0, only_on: None };

/// A start of a program that has neither settled nor failed yet.
#[derive(Debug, Clone, Copy)]
struct Try {
    step: u64,
    /// Whether the instance has given up values with which it was serving.
    is_takedown: bool,
    /// Whether it began with a change that was not proven.
    is_unproven: bool,
}

/// The others cannot know how a try has ended until its instance has reached the store.
#[derive(Debug, Clone, Copy)]
struct Ending {
    change: ChangeId,
    value: usize,
    truth: Truth,
    began: Option<Try>,
}

struct Host {
    process: ProcessId,
    planner: Planner<usize>,
    start_time: Duration,
    /// The value, and when it was started.
    program: Option<(usize, Duration)>,
    hangs_since: Option<Duration>,
    pending: Option<PendingPlan>,
    /// The value that it began with, for lack of good ones.
    only_value: Option<usize>,
    current_try: Option<Try>,
    endings: Vec<Ending>,
    has_served: bool,
    has_old_value_failed: bool,
    /// The index in the history that it has last read, and the revision by which it knows that.
    last_read: (usize, Option<i64>),
}

struct PendingPlan {
    plan: Plan<usize>,
    /// What it was made from.
    record: Record,
    ending_count: usize,
}

impl Host {
    fn change(&self) -> ChangeId {
        identify(self.planner.running_version())
    }

    fn end_try(&mut self, truth: Truth) {
        let value = self.planner.running_version().value;
        self.endings.push(Ending { change: self.change(), value, truth, began: self.current_try.take() });
    }
}

struct Backup {
    configuration: Configuration,
    record: Record,
    truths: BTreeMap<ChangeId, Truth>,
}

struct Fleet {
    seed: u64,
    random: SeededEntropy,
    faults: BTreeSet<Fault>,
    rules: Rules,
    /// How long a registration outlives a kill.
    ttl: Duration,
    now: Duration,
    behaviours: Vec<Behaviour>,
    history: Vec<Configuration>,
    revision: i64,
    compacted: i64,
    backup: Option<Backup>,
    store: View,
    /// The first `at_once` hold a turn.
    queue: Vec<ProcessId>,
    hosts: Vec<Host>,
    /// When the registration and the turn of a killed instance expire.
    expiries: Vec<(Duration, Host)>,
    /// When the supervisor starts an instance again.
    restarts: Vec<Duration>,
    /// The instances that a deploy has yet to replace.
    outdated: Vec<ProcessId>,
    last_process: ProcessId,
    /// What every program does until the given time, because its database is down.
    outage: Option<(Behaviour, Duration)>,
    steps: u64,
    truths: BTreeMap<ChangeId, Truth>,
    /// The values that have reached everybody at some time.
    good_values: BTreeSet<usize>,
    halt_count: usize,
    /// How many instances were killed with each change, or stopped while they tried it.
    interruptions: BTreeMap<ChangeId, u64>,
}

impl Fleet {
    fn below(&self, bound: usize) -> usize {
        usize::try_from(self.random.next_u64() % bound as u64).unwrap()
    }

    fn describe(&self) -> String {
        let Self { seed, faults, behaviours, history, compacted, store, now, truths, .. } = self;
        format!(
            "seed {seed} at {now:?} with {faults:?}\n{behaviours:?}\n{history:?}\ncompacted {compacted}\n{truths:?}\n{store:?}"
        )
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
    fn restore(&mut self, Backup { configuration, record, truths }: Backup) {
        self.revision += 1;
        self.history.push(Configuration { since: self.revision, changed: None, ..configuration });
        (self.compacted, self.store) = (self.revision, View { record, peers: Vec::new() });
        (self.queue, self.expiries) = (Vec::new(), Vec::new());
        self.truths = truths;
        for mut host in std::mem::take(&mut self.hosts) {
            self.read_newest(&mut host);
            (host.pending, host.endings) = (None, Vec::new());
            host.current_try.iter_mut().for_each(|own| own.is_unproven = false);
            self.publish(&host);
            self.hosts.push(host);
        }
    }

    fn join(&mut self) {
        self.last_process += 1;
        let newest = self.read_at(self.revision);
        let last_read = (self.history.len() - 1, newest.change.revision);
        let fallback = self.find_good().filter(|good| good.change.revision < newest.change.revision);
        let only_value = fallback.is_none().then_some(newest.value);
        let mut planner = Planner::starting(self.rules, self.last_process, newest, fallback);
        planner.name = self.last_process.to_string();
        self.hosts.push(Host {
            process: self.last_process,
            planner,
            start_time: TICK * [0, 0, 1, 5][self.below(4)],
            program: None,
            hangs_since: None,
            pending: None,
            only_value,
            current_try: None,
            endings: Vec::new(),
            has_served: false,
            has_old_value_failed: false,
            last_read,
        });
    }

    fn forget(&mut self, process: ProcessId) {
        self.store.peers.retain(|peer| peer.process != process);
        self.queue.retain(|other| *other != process);
    }

    fn depart(&mut self, mut host: Host) {
        *self.interruptions.entry(host.change()).or_default() += u64::from(host.current_try.is_some());
        if host.current_try.is_some() && host.planner.time_to_settle(self.now).is_none() {
            host.end_try(Truth::CutShort);
        }
        host.planner.on_stop(&self.store);
        host.planner.on_fetched(&self.store);
        self.store.record = host.planner.plan_departure(&self.store);
        self.learn_endings(&mut host, usize::MAX);
        if !host.has_served && host.has_old_value_failed {
            self.truths
                .retain(|_, truth| !matches!(truth, Truth::Failed { only_on, .. } if *only_on == Some(host.process)));
        }
        self.forget(host.process);
        self.restarts.push(self.now + TICK * [0, 0, 3][self.below(3)]);
    }

    fn kill(&mut self, host: Host) {
        *self.interruptions.entry(host.change()).or_default() += 1;
        self.expiries.push((self.now + self.ttl, host));
        self.restarts.push(self.now);
    }

    fn is_old(&self, host: &Host, value: usize) -> bool {
        self.good_values.contains(&value) || host.only_value == Some(value)
    }

    fn learn_endings(&mut self, host: &mut Host, count: usize) {
        for Ending { change, value, truth, began } in
            Vec::from_iter(host.endings.drain(..count.min(host.endings.len())))
        {
            host.has_served |= truth == Truth::Passed;
            host.has_old_value_failed |= truth == FAILED && self.is_old(host, value);
            // Old values are never withdrawn, but an instance that serves must still not take them after a failure.
            let is_evidence = !self.is_old(host, value) || began.is_some_and(|began| began.is_takedown);
            let truth = match (self.truths.get(&change), truth) {
                (Some(Truth::Failed { step, .. }), Truth::Passed)
                    if is_evidence && began.is_some_and(|it| it.step < *step) =>
                {
                    continue;
                }
                (_, Truth::Passed) => Truth::Passed,
                (Some(Truth::Failed { .. }), _) => continue,
                _ if !is_evidence => continue,
                (_, Truth::Failed { .. }) => Truth::Failed { step: self.steps, only_on: Some(host.process) },
                (_, Truth::CutShort) => Truth::CutShort,
            };
            self.halt_count += usize::from(matches!(truth, Truth::Failed { .. }));
            self.truths.insert(change, truth);
            let proven = self.hosts.iter_mut().filter(|other| truth == Truth::Passed && other.change() == change);
            proven.filter_map(|other| other.current_try.as_mut()).for_each(|own| own.is_unproven = false);
        }
    }

    /// Returns `None` if the instance has ended.
    fn run_program(&mut self, mut host: Host) -> Option<Host> {
        use Behaviour::{Crashes, CrashesLater, ExhaustsMemory, Hangs, HangsLater};
        let Some((value, started)) = host.program else { return Some(host) };
        let age = self.now.checked_sub(started + host.start_time);
        let is_late = age > Some(SETTLE + 2 * TICK);
        let outage = self.outage.filter(|(_, until)| self.now < *until);
        let behaviour = outage.map_or(self.behaviours[value], |(behaviour, _)| behaviour);
        let has_crashed = behaviour == Crashes || (behaviour == CrashesLater && is_late);
        let may_finish = self.faults.contains(&Fault::CleanExits) && host.planner.is_serving();
        let has_finished = may_finish && self.below(15 * (self.hosts.len() + 1)) == 0;
        if has_crashed || has_finished {
            if has_crashed {
                host.end_try(FAILED);
            }
            (host.program, host.pending) = (None, None);
            if host.planner.on_exit("it exited", !has_crashed, self.now) {
                return Some(host);
            }
            self.depart(host);
            return None;
        }
        if behaviour == ExhaustsMemory && is_late {
            self.kill(host);
            return None;
        }

        let passes = age.is_some() && behaviour != Hangs && !(behaviour == HangsLater && is_late);
        let was_serving = host.planner.is_serving();
        let failure = host.planner.on_check(if passes { Ok(()) } else { Err("it hangs".to_owned()) }, self.now);
        if failure.is_some() || (was_serving && !host.planner.is_serving()) {
            host.end_try(FAILED);
        }
        let since = host.hangs_since.unwrap_or(self.now).max(started);
        host.hangs_since = (!passes).then_some(since);
        if !passes && self.faults.contains(&Fault::LivenessProbes) && self.now >= since + LIVENESS_LIMIT {
            self.depart(host);
            return None;
        }
        if host.planner.time_to_settle(self.now) == Some(Duration::ZERO) {
            host.end_try(Truth::Passed);
            host.planner.on_settled();
            host.pending = None;
        }
        Some(host)
    }

    fn step(&mut self, mut host: Host) {
        self.steps += 1;
        if self.below(3) > 0 && host.pending.is_none() {
            self.read_newest(&mut host);
        }
        let Some(mut host) = self.run_program(host) else { return };
        if host.pending.is_none() {
            self.publish(&host);
            host.planner.on_fetched(&self.store);
            let (record, ending_count) = (self.store.record.clone(), host.endings.len());
            host.pending = Some(PendingPlan { plan: self.plan(&host), record, ending_count });
        }
        if self.below(4) > 0 {
            self.carry_out(&mut host);
        }
        self.hosts.push(host);
        self.check_rule_one();
    }

    fn plan(&self, host: &Host) -> Plan<usize> {
        let is_first = self.queue.iter().zip(0..self.rules.at_once).any(|(process, _)| *process == host.process);
        host.planner.plan(&self.store, if is_first { Access::FirstInQueue } else { Access::Connected }, self.now)
    }

    fn publish(&mut self, host: &Host) {
        let peer = Peer { name: host.process.to_string(), process: host.process, status: self.plan(host).status };
        self.store.peers.retain(|other| other.process != peer.process);
        self.store.peers.push(peer);
    }

    fn carry_out(&mut self, host: &mut Host) {
        let pending = host.pending.take().filter(|pending| pending.record == self.store.record);
        let Some(PendingPlan { plan, ending_count, .. }) = pending else { return };
        self.store.record = plan.record;
        host.planner.on_saved(&self.store, plan.result_count);
        self.learn_endings(host, ending_count);
        let running = host.planner.running_version();
        self.good_values.extend(self.store.record.is_good(running.change).then_some(running.value));
        self.good_values.extend(self.find_good().map(|good| good.value));
        if self.plan(host).start != plan.start {
            return;
        }
        match plan.wants_turn {
            Some(true) if !self.queue.contains(&host.process) => self.queue.push(host.process),
            Some(false) => self.queue.retain(|other| *other != host.process),
            _ => {}
        }

        let Some(version) = plan.start else { return };
        let (change, is_takedown) = (identify(&version), host.planner.is_serving());
        if is_takedown {
            self.check_rule_two(change);
        }
        let is_unproven = !self.is_old(host, version.value) && self.truths.get(&change) != Some(&Truth::Passed);
        host.current_try = Some(Try { step: self.steps, is_takedown, is_unproven });
        host.program = Some((version.value, self.now));
        host.planner.on_start(version, self.now);
        self.publish(host);
    }

    fn check_rule_one(&self) {
        let is_trying = |host: &&Host| host.current_try.is_some_and(|own| own.is_unproven);
        let count = self.hosts.iter().filter(is_trying).count() as u64;
        assert!(count <= self.rules.at_once, "rule 1: {count} instances try an unproven change: {}", self.describe());
    }

    fn check_rule_two(&self, change: ChangeId) {
        let is_down =
            |other: &&Host| other.current_try.is_some() || (other.program.is_some() && !other.planner.has_settled());
        let down = self.hosts.iter().filter(is_down).count() as u64;
        assert!(down < self.rules.at_once, "rule 2: {down} instances are down already: {}", self.describe());
        let truth = self.truths.get(&change).filter(|truth| matches!(truth, Truth::Failed { .. }));
        assert!(
            truth.is_none(),
            "rule 2: an instance that serves takes {change:?} after {truth:?}: {}",
            self.describe()
        );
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
            host.planner.is_serving()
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
        self.store.list_halts().iter().any(|it| it.candidate.change.revision == last.map(|it| it.since))
            || (prefix == "a/" && self.history.iter().filter(is_deleted).count() > 1)
    }

    fn tick(&mut self) {
        self.continue_deploy();
        self.now += TICK;
        self.revision += i64::from(self.below(4) == 0);
        let now = self.now;
        for (_, mut host) in Vec::from_iter(self.expiries.extract_if(.., |(at, _)| *at <= now)) {
            // What it had not stored is lost.
            if host.endings.is_empty() && host.current_try.is_some() {
                host.end_try(Truth::CutShort);
                self.learn_endings(&mut host, 1);
            }
            self.forget(host.process);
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
        let in_turn = self.hosts.iter().position(|host| host.current_try.is_some());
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
                self.kill(host);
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
            21..24 if self.backup.is_none() => {
                let (configuration, record) = (self.newest().clone(), self.store.record.clone());
                self.backup = Some(Backup { configuration, record, truths: self.truths.clone() });
            }
            24..27 if has(Fault::Restores) => self.backup.take().into_iter().for_each(|backup| self.restore(backup)),
            27 | 28 if has(Fault::Outages) => self.begin_outage(),
            _ => {}
        }
    }

    fn begin_outage(&mut self) {
        let behaviour = [Behaviour::Crashes, Behaviour::Hangs][self.below(2)];
        self.outage = Some((behaviour, self.now + TICK * [2, 6, 30][self.below(3)]));
    }

    fn pass_time(&mut self) {
        self.tick();
        let is_resting = |peer: &Peer| matches!(peer.status.state, State::Current | State::Held | State::FellBack);
        if self.outage.is_none()
            && self.do_all_run(|value| self.works(value))
            && self.store.peers.iter().all(is_resting)
        {
            self.now += IDLE_JUMP;
        }
    }

    fn run_until(&mut self, what: &str, holds: impl Fn(&Self) -> bool) {
        for _ in 0..HEALING_TICKS {
            if holds(self) {
                return;
            }
            self.pass_time();
        }
        panic!("never {what}: {}", self.describe());
    }

    fn works(&self, value: usize) -> bool {
        self.behaviours[value] == Behaviour::Works
    }

    fn do_all_run(&self, is_wanted: impl Fn(usize) -> bool) -> bool {
        let runs_it = |host: &Host| host.planner.is_serving() && is_wanted(host.planner.running_version().value);
        self.restarts.is_empty() && self.hosts.iter().all(runs_it)
    }

    fn has_no_try_left(&self) -> bool {
        let change = identify(&self.read_at(self.revision));
        let is_used_up = |halt: &Halt| halt.candidate.change.revision == change.0 && halt.why.contains("tries");
        let has_failed = self.store.list_halts().iter().any(is_used_up);
        let lost = self.interruptions.get(&change).copied().unwrap_or(0);
        assert!(!has_failed || lost >= 3 * self.rules.at_once, "failed after {lost} tries: {}", self.describe());
        has_failed
    }

    fn run_until_all_have_newest(&mut self, what: &str) {
        self.run_until(what, |fleet| fleet.do_all_run(|value| value == fleet.newest().value));
    }
}

fn create_fleet(seed: u64) -> Fleet {
    use Fault::{
        BadChanges, CleanExits, Compaction, Deletes, Deploys, Kills, LivenessProbes, Outages, Restores, ValuesGoBad,
    };
    let random = SeededEntropy::new(seed);
    let all =
        [BadChanges, ValuesGoBad, Outages, CleanExits, Deploys, Kills, LivenessProbes, Deletes, Compaction, Restores];
    let at_once = [1, 1, 2, 5][usize::try_from(seed % 4).unwrap()];
    Fleet {
        seed,
        faults: all.into_iter().filter(|_| random.next_u64().is_multiple_of(2)).collect(),
        random,
        rules: Rules { at_once, settle: SETTLE, healthy_within: HEALTHY_WITHIN },
        ttl: TTL,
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
        outage: None,
        steps: 0,
        truths: BTreeMap::new(),
        good_values: BTreeSet::new(),
        halt_count: 0,
        interruptions: BTreeMap::new(),
    }
}

/// Returns how often a rollout was halted while there were faults.
fn run_seed(seed: u64) -> usize {
    use Behaviour::{Crashes, CrashesLater, Hangs, HangsLater, Works};
    let mut fleet = create_fleet(seed);
    (0..=fleet.below(if seed.is_multiple_of(7) { 50 } else { 8 })).for_each(|_| fleet.join());
    fleet.run_until("started", |fleet| fleet.find_good().is_some());
    for _ in 0..FAULT_TICKS {
        fleet.inject_fault();
        fleet.tick();
    }
    let halt_count = fleet.halt_count;
    (fleet.outdated, fleet.outage) = (Vec::new(), None);
    (0..30).for_each(|_| fleet.pass_time());

    // Whatever has happened, a new write lets the rollout go on.
    fleet.write(Works);
    fleet.run_until_all_have_newest("on a change that works");
    fleet.run_until("done", |fleet| fleet.find_good().is_some_and(|good| good.value == fleet.newest().value));

    // A bad change is held, and then the database is down for a while.
    fleet.write(Crashes);
    (0..20).for_each(|_| fleet.tick());
    fleet.begin_outage();
    (0..40).for_each(|_| fleet.tick());
    fleet.outage = None;
    fleet.run_until("back on the good values", |fleet| fleet.do_all_run(|value| fleet.works(value)));

    // The values in use begin to fail, and the fix must get past the crash loops.
    let bad = [CrashesLater, HangsLater][fleet.below(2)];
    fleet.behaviours.fill(bad);
    (0..fleet.below(30)).for_each(|_| fleet.tick());
    fleet.write(Works);
    fleet.run_until_all_have_newest("on the fix");

    // The database fails over, and the new one comes up only after the first tries have failed.
    let [old, new] = [(); 2].map(|()| [Hangs, Crashes][fleet.below(2)]);
    fleet.behaviours.fill(old);
    fleet.write(new);
    (0..fleet.below(40)).for_each(|_| fleet.tick());
    *fleet.behaviours.last_mut().unwrap() = Works;
    fleet.run_until_all_have_newest("on the new database");

    // A pipeline applies a change, and then deploys.
    fleet.write(Works);
    if fleet.faults.contains(&Fault::Deploys) {
        (0..fleet.below(6)).for_each(|_| fleet.tick());
        fleet.outdated = fleet.hosts.iter().map(|host| host.process).collect();
    }
    let is_done =
        |fleet: &Fleet| fleet.find_good() == Some(fleet.read_at(fleet.revision)) && fleet.ask("") == (true, true);
    fleet.run_until("done with a good change", |fleet| {
        fleet.outdated.is_empty() && (is_done(fleet) || fleet.has_no_try_left())
    });
    halt_count
}

/// Returns fleets of twelve instances for each slot, all on their first values, and with only these faults.
fn start_fleets(faults: &[Fault]) -> impl Iterator<Item = Fleet> {
    (0..12).filter(|seed| seed % 4 != 3).map(move |seed| {
        let mut fleet = Fleet { faults: faults.iter().copied().collect(), ..create_fleet(seed) };
        // As by default, a liveness probe is much quicker.
        fleet.rules.healthy_within = 3 * LIVENESS_LIMIT;
        (0..12 * fleet.rules.at_once).for_each(|_| fleet.join());
        fleet.run_until("started", |fleet| fleet.find_good().is_some() && fleet.do_all_run(|value| value == 0));
        fleet
    })
}

#[test]
fn change_that_gets_its_instances_killed_or_stopped_fails_and_is_given_up() {
    for behaviour in [Behaviour::ExhaustsMemory, Behaviour::Hangs] {
        for mut fleet in start_fleets(&[Fault::LivenessProbes]) {
            fleet.write(behaviour);
            fleet.run_until("out of tries", Fleet::has_no_try_left);
            fleet.run_until("back on the good values", |fleet| fleet.do_all_run(|value| value == 0));
        }
    }
}

#[test]
fn registrations_of_killed_instances_do_not_make_a_change_good() {
    for seed in (0..24).filter(|seed| seed % 4 < 2) {
        let mut fleet = Fleet { faults: BTreeSet::new(), ttl: 5 * TTL, ..create_fleet(seed) };
        (0..4).for_each(|_| fleet.join());
        fleet.run_until("started", |fleet| fleet.find_good().is_some() && fleet.do_all_run(|value| value == 0));
        fleet.write(Behaviour::ExhaustsMemory);
        fleet.run_until("out of tries", Fleet::has_no_try_left);
    }
}

#[test]
fn lost_host_does_not_fail_a_good_change_however_many_instances_it_had() {
    for (mut fleet, lost) in start_fleets(&[]).zip([1, 8].into_iter().cycle()) {
        fleet.write(Behaviour::Works);
        let has_it = |host: &Host| host.planner.running_version().value == 1;
        fleet.run_until("under way", |fleet| fleet.hosts.iter().filter(|host| has_it(host)).count() >= lost);
        for (delay, host) in (0..).zip(Vec::from_iter(fleet.hosts.extract_if(.., |host| has_it(host)))) {
            fleet.kill(host);
            // Each registration has been renewed at its own moment.
            fleet.expiries.last_mut().unwrap().0 += TICK * (delay % 4);
        }
        fleet.run_until("done", |fleet| fleet.find_good().is_some_and(|good| good.value == 1));
        assert!(!fleet.has_no_try_left());
    }
}

#[test]
fn restored_values_that_crash_later_do_not_reach_everybody() {
    for mut fleet in start_fleets(&[]) {
        let (configuration, record) = (fleet.newest().clone(), fleet.store.record.clone());
        fleet.write(Behaviour::Works);
        fleet.run_until("done", |fleet| fleet.find_good().is_some_and(|good| good.value == 1));
        fleet.behaviours[0] = Behaviour::CrashesLater;
        fleet.restore(Backup { configuration, record, truths: BTreeMap::new() });
        (0..200).for_each(|_| fleet.tick());
        let untouched = fleet.hosts.iter().filter(|host| host.planner.running_version().value == 1).count() as u64;
        assert!(untouched >= 6 * fleet.rules.at_once, "only {untouched} instances are left: {}", fleet.describe());
    }
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn fleet_keeps_serving_stops_bad_changes_and_heals() {
    let seeds: u64 = std::env::var("TENURE_ROLLOUT_SEEDS").map_or(150, |count| count.parse().unwrap());
    assert!((0..seeds).map(run_seed).sum::<usize>() as u64 > seeds / 4, "too few rollouts were halted");
}
