//! Decides what one instance does next, from its program's `Condition` and the `Standing` of each change.
//!
//! The rules are:
//!
//! 1. One instance at a time tries a change that is not proven, or as many as `--at-once`. A change is proven while its
//!    last result is a pass. Other new instances start with the good values, which are the last that reached everybody.
//! 2. An instance that serves gives up its values only while the others serve, as far as `--at-once` allows. It never
//!    does so for values that have failed.
//! 3. An instance that does not serve goes first. If the good values fail too, it tries failed ones again. A new
//!    instance of `run` does not serve yet. One of `render` counts as serving.
//! 4. Only a new write, or a pass under rule 3, lets a halted rollout go on. An undo, a restore and a corrected template
//!    count as writes.
//! 5. A turn that is cut short by a kill or a stop uses one of the change's `tries`, and so does an instance that
//!    vanishes with the change before it is everywhere. The change is then no longer proven. With no try left, it has failed.
//!
//! Invariant: no clock changes a standing. This module must not know the store, a process or a clock.

use super::health::{Condition, Health};
use super::record::{Attempt, Candidate, Halt, Outcome, Record, Standing, View};
use super::status::{ProcessId, State, Status};
use super::version::{Change, Version};
use std::time::Duration;

/// Results pile up only while the store refuses the record.
const UNSAVED_MAX: usize = 16;

#[derive(Debug, Clone, Copy)]
pub(super) struct Rules {
    pub(super) at_once: u64,
    pub(super) settle: Duration,
    pub(super) healthy_within: Duration,
}

/// Whether an instance can begin a turn.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Access {
    /// No turn begins.
    StoreIsDown,
    /// The store responds. An instance that does not serve can claim a free turn by writing it to the record.
    Connected,
    /// It holds the semaphore, for which the instances that serve queue.
    FirstInQueue,
}

/// A result that the record does not have yet.
#[derive(Debug)]
struct Unsaved {
    candidate: Candidate,
    outcome: Outcome,
    /// Whether the program had settled with these values before.
    is_repeat: bool,
}

pub(super) struct Plan<V> {
    /// It must be stored before a turn begins.
    pub(super) record: Record,
    /// How many unsaved results that record covers.
    pub(super) result_count: usize,
    pub(super) start: Option<Version<V>>,
    /// `None` if the instance keeps its place in the queue, whether it has one or not.
    pub(super) wants_turn: Option<bool>,
    pub(super) status: Status,
    pub(super) held_by: Option<Halt>,
    /// Whether nothing that the others do matters until something happens here.
    pub(super) is_idle: bool,
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "each is a separate fact")]
pub(super) struct Planner<V> {
    rules: Rules,
    process: ProcessId,
    pub(super) name: String,

    newest: Version<V>,
    /// The version that the program was last started with, or is about to be.
    running: Version<V>,
    /// The last version with which the program has settled. Until there is one, it is `good`.
    served: Version<V>,
    /// The last version that reached everybody. Without one, it is what the instance began with.
    good: Version<V>,
    /// The fleet's good version, if `render` has begun with a file of unknown origin, such as a package's default.
    replacement: Option<Version<V>>,
    /// Whether the newest keys cannot be read, or make no version.
    is_blocked: bool,
    /// Whether `newest` has changed since the program was started.
    has_news: bool,
    /// Whether the program no longer has what it was given, as when its file was edited.
    pub(super) has_drifted: bool,

    health: Health,
    is_in_turn: bool,
    /// Why `newest` has failed here.
    rejection: Option<String>,
    /// Whether the program has failed with the `good` version on this instance since it last served.
    has_good_failed: bool,
    /// Whether another instance has halted `newest`. A failure here replaces that in the record.
    was_halted: bool,
    unsaved: Vec<Unsaved>,
}

impl<V: Clone + PartialEq> Planner<V> {
    /// For a program that already has this version.
    pub(super) fn running(rules: Rules, process: ProcessId, version: Version<V>) -> Self {
        Self { health: Health::serving(), ..Self::starting(rules, process, version, None) }
    }

    /// For a program that has yet to start.
    pub(super) fn starting(rules: Rules, process: ProcessId, newest: Version<V>, good: Option<Version<V>>) -> Self {
        let good = good.filter(|good| good.value != newest.value).unwrap_or_else(|| newest.clone());
        Self {
            rules,
            process,
            name: String::new(),
            running: newest.clone(),
            newest,
            served: good.clone(),
            good,
            replacement: None,
            is_blocked: false,
            has_news: false,
            has_drifted: false,
            health: Health::default(),
            is_in_turn: false,
            rejection: None,
            has_good_failed: false,
            was_halted: false,
            unsaved: Vec::new(),
        }
    }

    pub(super) fn running_version(&self) -> &Version<V> {
        &self.running
    }

    pub(super) fn is_serving(&self) -> bool {
        self.health.is_serving()
    }

    pub(super) fn has_settled(&self) -> bool {
        self.health.has_settled
    }

    /// Whether the program has only a file that was there before the command.
    pub(super) fn has_unknown_version(&self) -> bool {
        self.served.change == Change::default()
    }

    /// Returns how much longer the program has to pass its check, if it does and is not serving yet.
    pub(super) fn time_to_settle(&self, now: Duration) -> Option<Duration> {
        let Condition::PassingSince(since) = self.health.condition else { return None };
        Some(self.rules.settle.saturating_sub(now.saturating_sub(since)))
    }

    /// `None` means that the keys cannot be read, or make no version.
    pub(super) fn set_newest(&mut self, newest: Option<Version<V>>) {
        self.is_blocked = newest.is_none();
        let Some(newest) = newest else { return };
        self.label_equal_versions(&newest);
        if newest != self.newest {
            (self.rejection, self.was_halted, self.has_news) = (None, false, true);
        }
        self.newest = newest;
    }

    /// Offers the fleet's good version to a program that has an unknown one, for as long as it cannot have the newest.
    pub(super) fn set_replacement(&mut self, good: Version<V>) {
        if self.has_unknown_version() {
            self.label_equal_versions(&good);
        }
        self.replacement = Some(good);
    }

    /// Other keys or another template may give the same values, which need no restart.
    fn label_equal_versions(&mut self, read: &Version<V>) {
        let known = [&mut self.running, &mut self.served, &mut self.good];
        known.into_iter().filter(|known| known.value == read.value).for_each(|known| known.clone_from(read));
    }

    pub(super) fn on_start(&mut self, version: Version<V>, now: Duration) {
        if let Condition::NotPassing(why) = &self.health.condition
            && self.is_in_turn
            && version.value == self.served.value
        {
            self.add_result(Outcome::Failed(format!("it was undone while {why}")));
        }
        if self.is_serving() && version == self.newest {
            self.rejection = None;
        }
        self.replacement.take_if(|good| good.value == version.value);
        self.is_in_turn = self.needs_turn(&version);
        (self.running, self.has_news, self.has_drifted) = (version, false, false);
        self.health.on_start(now);
    }

    /// Starts the time for becoming healthy, once the former program has stopped or the reload has ended.
    pub(super) fn on_started(&mut self, now: Duration) {
        self.health.since = now;
    }

    /// Returns why the version has failed, if this check decides that.
    pub(super) fn on_check(&mut self, result: Result<(), String>, now: Duration) -> Option<String> {
        let result = result.map_err(|why| format!("the health check fails: {why}"));
        // A program that had settled may recover, and with only one version there is nothing else to try.
        let limit = (!self.has_settled() || self.list_versions().len() > 1).then_some(self.rules.healthy_within);
        let has_failed = self.health.on_check(&result, limit, now);
        let why = result.err().filter(|_| has_failed)?;
        if self.health.condition == Condition::Overdue {
            self.give_up(&why);
            return Some(why);
        }
        self.add_result(Outcome::Failed(why));
        None
    }

    pub(super) fn on_settled(&mut self) {
        self.add_result(Outcome::Passed);
        self.rejection.take_if(|_| self.running == self.newest);
        (self.served, self.health, self.has_good_failed) = (self.running.clone(), Health::serving(), false);
    }

    /// Records that the program has exited, or could not be started or reloaded. Returns whether the command goes on. It
    /// ends if the program had settled, or has never worked with any version.
    pub(super) fn on_exit(&mut self, why: &str, is_success: bool, now: Duration) -> bool {
        let had_settled = self.health.has_settled;
        // Some programs end by themselves now and then, for example after a number of requests.
        if !(had_settled && is_success) {
            self.give_up(why);
        }
        self.health.fail(Condition::Exited, now);
        let has_tried_all = self.has_good_failed && self.health.failures as usize >= self.list_versions().len();
        !had_settled && (self.health.has_served || !has_tried_all)
    }

    /// Records that the command is stopped. While the check passes, that says nothing about a proven version.
    pub(super) fn on_stop(&mut self, view: &View) {
        let is_proven = view.find_standing(self.to_candidate(&self.running)) == Standing::Proven;
        match &self.health.condition {
            Condition::PassingSince(_) if self.is_in_turn && !is_proven && !view.is_rolled_out(self.running.change) => {
                self.add_result(Outcome::stopped_while("the program was settling"));
            }
            Condition::Started => self.add_result(Outcome::stopped_while("the program was starting")),
            Condition::NotPassing(why) => self.add_result(Outcome::stopped_while(why)),
            _ => {}
        }
    }

    /// Called with each view that is read, before a plan is made from it.
    pub(super) fn on_fetched(&mut self, view: &View) {
        self.was_halted |= view.find_halt(self.to_candidate(&self.newest)).is_some_and(|it| it.process != self.process);
    }

    /// Called once the record of a plan is stored. `view` must contain that record.
    pub(super) fn on_saved(&mut self, view: &View, result_count: usize) {
        self.unsaved.drain(..result_count.min(self.unsaved.len()));
        if view.is_rolled_out(self.served.change) {
            self.good = self.served.clone();
        }
    }

    /// Records that the running version does not work.
    fn give_up(&mut self, why: &str) {
        self.add_result(Outcome::Failed(why.to_owned()));
        self.has_good_failed |= self.running.value == self.good.value;
        if self.running == self.newest {
            self.rejection = Some(why.to_owned());
        }
    }

    /// A result ends the turn.
    fn add_result(&mut self, outcome: Outcome) {
        self.unsaved.drain(..self.unsaved.len().saturating_sub(UNSAVED_MAX));
        let is_repeat = self.health.has_served && self.running.value == self.served.value;
        self.unsaved.push(Unsaved { candidate: self.to_candidate(&self.running), outcome, is_repeat });
        self.is_in_turn = false;
    }

    /// Returns the record that an instance leaves behind.
    pub(super) fn plan_departure(&self, view: &View) -> Record {
        let mut view = self.add_unsaved(view);
        view.record.end_turn(self.process);
        view.record.release_holder(self.process, None);
        // A host on which nothing has ever worked shows nothing about a change. It goes first under rule 3, so it would
        // halt every rollout.
        let is_broken = !self.health.has_served && self.has_good_failed && self.good.value != self.newest.value;
        if is_broken && !self.was_halted {
            view.record.withdraw_failure(self.process, self.to_candidate(&self.newest));
        }
        view.record
    }

    pub(super) fn plan(&self, view: &View, access: Access, now: Duration) -> Plan<V> {
        let mut view = self.add_unsaved(view);
        let wanted = self.find_wanted(&view);
        let start = match &self.health.condition {
            Condition::Serving { .. } => wanted.filter(|_| {
                access == Access::FirstInQueue && view.count_others_down(self.process) < self.rules.at_once
            }),
            _ => self.choose_while_down(&view, access, now),
        };
        let held_by = view.find_halt(self.to_candidate(&self.newest));
        let held_by = held_by.filter(|_| self.is_behind() && self.rejection.is_none());
        let status = self.describe(wanted.is_some(), held_by.is_some());

        let is_first_start = self.health.condition == Condition::NotStarted && start == Some(&self.newest);
        if is_first_start && view.find_standing(self.to_candidate(&self.newest)) == Standing::Failed {
            view.record.forget_results_of_good(self.to_candidate(&self.newest));
        }
        let current_turn = self.is_in_turn.then_some(&self.running);
        match start.map_or(current_turn, |next| Some(next).filter(|next| self.needs_turn(next))) {
            Some(version) => {
                view.begin_turn(self.to_attempt(self.to_candidate(version), Outcome::Trying), !self.health.has_served);
            }
            None => view.record.end_turn(self.process),
        }
        view.record.release_holder(self.process, Some(self.to_candidate(start.unwrap_or(&self.running))));
        // While it is not registered, this instance may just not be allowed to see the others.
        if self.is_serving() && self.running == self.newest && view.is_registered(self.process) {
            view.finish_if_everywhere(self.to_candidate(&self.running), self.process);
        }
        Plan {
            result_count: self.unsaved.len(),
            start: start.cloned(),
            // Without the rights for the record, only the queue keeps the next instance from failing in the same way.
            wants_turn: self.is_serving().then_some(wanted.is_some()),
            is_idle: status.state == State::Current
                && view.record.is_good(self.served.change)
                && !view.record.is_holder(self.process),
            record: view.record,
            status,
            held_by,
        }
    }

    /// Rule 2: returns the version for which an instance that serves gives up its values.
    fn find_wanted(&self, view: &View) -> Option<&Version<V>> {
        let may_take_newest = match view.find_standing(self.to_candidate(&self.newest)) {
            Standing::Untried => self.rejection.is_none(),
            Standing::Proven => true,
            Standing::Failed => false,
        };
        (self.is_behind() && may_take_newest).then_some(&self.newest).or(self.find_repair())
    }

    fn find_repair(&self) -> Option<&Version<V>> {
        let replacement = self.replacement.as_ref().filter(|_| self.has_unknown_version());
        replacement.or((self.has_drifted && !self.is_blocked).then_some(&self.running))
    }

    /// Rules 1 and 3: whether an instance that does not serve may start with this version.
    fn may_try(&self, version: &Version<V>, view: &View, access: Access) -> bool {
        let candidate = self.to_candidate(version);
        let is_good = version.value == self.good.value || view.record.is_good(version.change);
        if is_good || view.record.has_turn(self.process, candidate) {
            return true;
        }
        let is_turn_free = || access != Access::StoreIsDown && view.has_free_turn(self.process, self.rules.at_once);
        // If a liveness probe or a late crash has ended its predecessor, only the record knows of that.
        let has_good_failed = self.has_good_failed
            || (self.health.condition == Condition::NotStarted
                && view.find_halt(self.to_candidate(&self.good)).is_some());
        match view.find_standing(candidate) {
            Standing::Proven => true,
            Standing::Untried => is_turn_free(),
            Standing::Failed => has_good_failed && is_turn_free(),
        }
    }

    fn choose_while_down(&self, view: &View, access: Access, now: Duration) -> Option<&Version<V>> {
        let may_try = |version: &&Version<V>| self.may_try(version, view, access);
        let newest = (self.is_behind() && self.rejection.is_none()).then_some(&self.newest).filter(may_try);
        // A program that keeps failing cycles through the known versions, from the newest to the good one.
        let versions = self.list_versions();
        let at = versions.iter().position(|version| version.value == self.running.value).unwrap_or(0);
        let next = || versions.iter().copied().cycle().skip(at + 1).take(versions.len()).find(may_try);
        match self.health.condition {
            Condition::NotStarted => Some(&self.newest).filter(may_try).or(Some(&self.good)),
            Condition::NotPassing(_) if self.health.has_settled => newest.or(self.find_repair()),
            Condition::NotPassing(_) if self.has_news => newest.filter(|_| self.health.may_interrupt(now)),
            // With nothing else to try, a restart would not help a program that is merely slow.
            Condition::Overdue => newest.or_else(next).filter(|next| next.value != self.running.value),
            Condition::Exited => newest.or_else(|| next().filter(|_| self.health.may_restart(now))),
            _ => None,
        }
    }

    fn is_behind(&self) -> bool {
        !self.is_blocked && self.newest.value != self.running.value
    }

    fn needs_turn(&self, version: &Version<V>) -> bool {
        self.is_serving() || version.value != self.good.value
    }

    /// Returns the different versions that this instance knows, newest first.
    fn list_versions(&self) -> Vec<&Version<V>> {
        let mut versions = vec![&self.newest, &self.served];
        versions.extend(Some(&self.good).filter(|good| good.value != self.newest.value));
        versions.dedup_by(|older, newer| older.value == newer.value);
        versions
    }

    fn describe(&self, is_waiting: bool, is_held: bool) -> Status {
        let state = match self.health.has_settled {
            false if !self.health.has_served && (self.health.failures == 0 || self.list_versions().len() == 1) => {
                State::Starting
            }
            false if self.has_good_failed => State::Failing,
            false if self.rejection.is_some() => State::FallingBack,
            false => State::Changing,
            true if self.is_blocked => State::Blocked,
            true if is_waiting => State::Waiting,
            true if is_held => State::Held,
            true if self.rejection.is_some() => State::FellBack,
            true => State::Current,
        };
        Status {
            state,
            change: self.served.change,
            divergence: self.served.find_divergence((!self.is_blocked).then_some(&self.newest)),
            is_unhealthy: self.health.has_settled && !self.is_serving(),
            failure: self.rejection.clone().map(|why| (self.newest.change.revision, why)),
        }
    }

    fn add_unsaved(&self, view: &View) -> View {
        let (mut view, at_once) = (view.clone(), self.rules.at_once);
        view.count_lost_tries(self.process, at_once);
        for Unsaved { candidate, outcome, is_repeat } in &self.unsaved {
            // Rule 4: a program that recovers, or whose file is repaired, does not overrule another instance.
            let is_others = |halt: Halt| halt.process != self.process && !view.record.is_good(candidate.change);
            if !(*is_repeat && *outcome == Outcome::Passed && view.find_halt(*candidate).is_some_and(is_others)) {
                view.add_result(self.to_attempt(*candidate, outcome.clone()), self.to_candidate(&self.newest), at_once);
            }
        }
        view
    }

    fn to_candidate(&self, version: &Version<V>) -> Candidate {
        let is_source_proven =
            [&self.served, &self.good].iter().all(|known| known.change.source == version.change.source);
        Candidate { change: version.change, is_source_proven, key_count: version.count_keys() }
    }

    fn to_attempt(&self, candidate: Candidate, outcome: Outcome) -> Attempt {
        Attempt { instance: self.name.clone(), process: self.process, candidate, outcome }
    }
}

#[cfg(test)]
mod tests {
    use super::super::status::Peer;
    use super::*;

    fn version(revision: i64) -> Version<i64> {
        Version { value: revision, change: Change { revision: Some(revision), source: 1 }, origin: None }
    }

    /// Stores the instance's plan, and starts what that asks for.
    fn step(planner: &mut Planner<i64>, view: &mut View) {
        for _ in 0..2 {
            let status = planner.plan(view, Access::FirstInQueue, Duration::ZERO).status;
            view.peers.retain(|peer| peer.process != planner.process);
            view.peers.push(Peer { name: String::new(), process: planner.process, status });
            planner.on_fetched(view);
            let plan = planner.plan(view, Access::FirstInQueue, Duration::ZERO);
            view.record = plan.record;
            planner.on_saved(view, plan.result_count);
            plan.start.into_iter().for_each(|version| planner.on_start(version, Duration::ZERO));
        }
    }

    #[test]
    fn broken_host_leaves_no_failure_behind_unless_the_change_was_halted() {
        let rules = Rules { at_once: 1, settle: Duration::ZERO, healthy_within: Duration::MAX };
        for has_failed in [false, true] {
            let (mut first, mut view) = (Planner::running(rules, 1, version(1)), View::default());
            step(&mut first, &mut view);
            if has_failed {
                first.set_newest(Some(version(2)));
                step(&mut first, &mut view);
                first.on_exit("it crashed", false, Duration::ZERO);
                view = View { record: first.plan_departure(&view), peers: Vec::new() };
            }
            let mut broken = Planner::starting(rules, 2, version(2), Some(version(1)));
            for (revision, goes_on) in if has_failed { [(1, true), (2, false)] } else { [(2, true), (1, false)] } {
                step(&mut broken, &mut view);
                assert_eq!(broken.running_version().value, revision);
                assert_eq!(broken.on_exit("it crashed", false, Duration::ZERO), goes_on);
            }
            let view = View { record: broken.plan_departure(&view), peers: Vec::new() };
            assert_eq!(view.find_halt(broken.to_candidate(&version(2))).is_some(), has_failed);
        }
    }

    #[test]
    fn neither_a_recovery_nor_a_repaired_file_lets_a_halted_rollout_go_on() {
        let rules = Rules { at_once: 1, settle: Duration::ZERO, healthy_within: Duration::MAX };
        let [mut first, mut second] = [1, 2].map(|process| Planner::running(rules, process, version(1)));
        let mut view = View::default();
        step(&mut second, &mut view);
        first.set_newest(Some(version(2)));
        step(&mut first, &mut view);
        first.on_settled();
        step(&mut first, &mut view);
        second.set_newest(Some(version(2)));
        step(&mut second, &mut view);
        second.on_exit("it crashed", false, Duration::ZERO);
        step(&mut second, &mut view);
        second.on_settled();
        step(&mut second, &mut view);

        (0..3).for_each(|_| drop(first.on_check(Err("the database is down".to_owned()), Duration::ZERO)));
        step(&mut first, &mut view);
        first.on_settled();
        first.has_drifted = true;
        step(&mut first, &mut view);
        assert!(!first.is_serving(), "it reloads its file");
        first.on_settled();
        step(&mut first, &mut view);
        step(&mut second, &mut view);
        assert_eq!(second.plan(&view, Access::FirstInQueue, Duration::ZERO).status.state, State::FellBack);
    }
}
