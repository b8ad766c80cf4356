//! Decides what one instance does next, from what has happened to its program and from the fleet's record.
//!
//! Invariants: a healthy program is stopped only during a turn, while enough others serve, and for a change that has not
//! failed. A program that does not work gets each version that might, again and again. This module must not know the
//! store, a process or a clock.

use super::record::{Attempt, Candidate, Failure, Outcome, Record, STOPPED, View};
use super::status::{ProcessId, State, Status};
use super::version::{Change, Version};
use std::time::Duration;
use tenure_dial::internal::Backoff;

const RETRY_DELAY: Duration = Duration::from_secs(1);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(30);
/// The time to become healthy doubles with every second failure, up to this multiple, in case the program is merely slow.
const PATIENCE_FACTOR_MAX: u32 = 16;
/// A version that has run for this long replaces the last good one here, even if its rollout never ends.
const TRUSTED_AFTER: Duration = Duration::from_secs(3600);
/// A version that works for this long while the record stays the same is not to blame for a vanished instance.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(600);
/// See `choose_pause_before_resuming`.
const RESUME_PAUSE: Backoff = Backoff::new(Duration::from_secs(10), Duration::from_secs(3600));
/// A program that had settled is unhealthy after this many failed checks in a row.
const FAILED_CHECKS_MAX: u32 = 3;

#[derive(Debug, Clone, Copy)]
pub(super) struct Rules {
    pub(super) at_once: u64,
    pub(super) settle: Duration,
    pub(super) healthy_within: Duration,
}

#[derive(Debug, Clone, PartialEq)]
enum Condition {
    NotStarted,
    /// Its check fails, or has not run yet.
    Starting(Option<String>),
    PassingSince(Duration),
    Healthy {
        failed_checks: u32,
    },
    /// It had settled, and now its check fails.
    Unhealthy,
    /// It runs, but has not become healthy in time.
    Overdue,
    Exited,
}

pub(super) struct Plan<V> {
    /// It must be stored before a healthy program is stopped.
    pub(super) record: Record,
    pub(super) start: Option<Version<V>>,
    /// `None` if the instance keeps what it has, whether that is a turn or not.
    pub(super) wants_turn: Option<bool>,
    pub(super) status: Status,
    pub(super) held_by: Option<Failure>,
    /// Whether nothing that the others do matters until something happens here.
    pub(super) is_idle: bool,
}

#[derive(Debug)]
pub(super) struct Planner<V> {
    rules: Rules,
    process: ProcessId,
    pub(super) name: String,
    newest: Version<V>,
    is_blocked: bool,
    /// Whether the program no longer has what it was given, as when its file was edited.
    pub(super) has_drifted: bool,
    /// The version that the program was last started with, or is about to be.
    running: Version<V>,
    /// The last version that worked, and while that is rolling out, the last good one.
    worked: Vec<Version<V>>,
    has_settled_once: bool,
    /// Whether the last good version has stopped working here too, so that a failure says nothing about a change.
    is_broken_anyway: bool,
    condition: Condition,
    /// When the program was last started, exited or became unhealthy.
    since: Duration,
    /// The starts that have failed, and those that a newer version has cut short, since the program was last healthy.
    failures: u32,
    interruptions: u32,
    /// The last new version that has failed here, and why.
    rejected: Option<(Version<V>, String)>,
    /// What the program is trying, or has passed while that is still rolling out.
    candidate: Option<Candidate>,
    unsaved: Vec<(Candidate, Outcome)>,
    /// An unsaved outcome of the last good version, which is no candidate.
    unsaved_for_good: Option<(Candidate, Outcome)>,
    /// The fleet's last good version. It is set only if `render` has found an existing file, such as a package's
    /// default.
    replacement: Option<Version<V>>,
    /// The record as it was last stored, and since when it has been like that.
    last_record: Option<(Record, Duration)>,
}

/// Each point of `View::measure_doubt` makes the pause four times as long. After a kill it is 640 s. That must be more
/// than `FORGOTTEN_AFTER`, so that an instance which already runs the change can clear it before another is put at
/// risk.
fn choose_pause_before_resuming(doubt: u32) -> Duration {
    RESUME_PAUSE.pause_after(2 * doubt)
}

impl<V: Clone + PartialEq> Planner<V> {
    /// For a program that already has this version.
    pub(super) fn running(rules: Rules, process: ProcessId, version: Version<V>) -> Self {
        let condition = Condition::Healthy { failed_checks: 0 };
        Self { condition, has_settled_once: true, ..Self::starting(rules, process, version.clone(), Some(version)) }
    }

    /// For a program that has yet to start, which takes no turn.
    pub(super) fn starting(rules: Rules, process: ProcessId, newest: Version<V>, fallback: Option<Version<V>>) -> Self {
        let mut planner = Self {
            rules,
            process,
            name: String::new(),
            newest: newest.clone(),
            is_blocked: false,
            has_drifted: false,
            running: newest.clone(),
            worked: vec![fallback.unwrap_or_else(|| newest.clone())],
            has_settled_once: false,
            is_broken_anyway: false,
            condition: Condition::NotStarted,
            since: Duration::ZERO,
            failures: 0,
            interruptions: 0,
            rejected: None,
            candidate: None,
            unsaved: Vec::new(),
            unsaved_for_good: None,
            replacement: None,
            last_record: None,
        };
        planner.set_newest(Some(newest));
        planner
    }

    pub(super) fn running_version(&self) -> &Version<V> {
        &self.running
    }

    pub(super) fn is_healthy(&self) -> bool {
        matches!(self.condition, Condition::Healthy { .. })
    }

    /// Whether the program has settled with the version that it runs.
    pub(super) fn has_settled(&self) -> bool {
        self.is_healthy() || self.condition == Condition::Unhealthy
    }

    /// `None` means that the keys cannot be read, or make no version.
    pub(super) fn set_newest(&mut self, newest: Option<Version<V>>) {
        self.is_blocked = newest.is_none();
        let Some(newest) = newest else { return };
        // Other keys or another template may give the same result.
        self.label_equal_versions(&newest);
        // The values are the same, so their check holds for the new revision.
        if let Some(candidate) = self.candidate.as_mut().filter(|own| own.change != self.running.change) {
            (candidate.change, candidate.key_count) = (self.running.change, self.running.count_keys());
            if self.is_healthy() {
                self.add_outcome(Outcome::Passed);
            }
        }
        self.rejected.take_if(|(rejected, _)| *rejected != newest);
        self.newest = newest;
    }

    fn label_equal_versions(&mut self, read: &Version<V>) {
        let known = self.worked.iter_mut().take(1).chain([&mut self.running]);
        known.filter(|known| known.value == read.value).for_each(|known| known.clone_from(read));
    }

    /// Whether the program has only a file that was there before the command.
    pub(super) fn has_unknown_version(&self) -> bool {
        self.worked[0].change == Change::default()
    }

    /// Gives such a program the fleet's last good version, for as long as it cannot have the newest.
    pub(super) fn set_replacement(&mut self, good: Version<V>) {
        if self.has_unknown_version() {
            self.label_equal_versions(&good);
        }
        self.replacement = Some(good);
    }

    fn to_candidate(&self, version: &Version<V>) -> Candidate {
        Candidate {
            change: version.change,
            is_source_proven: self.worked.iter().all(|known| known.change.source == version.change.source),
            key_count: version.count_keys(),
        }
    }

    /// Going back to the last good version is no attempt, unless that undoes a change.
    fn find_candidate(&self, version: &Version<V>) -> Option<Candidate> {
        let is_good = self.worked.last().is_some_and(|good| good.value == version.value);
        (!is_good || *version == self.newest && self.worked.len() > 1).then(|| self.to_candidate(version))
    }

    fn add_outcome(&mut self, outcome: Outcome) {
        if let Some(candidate) = self.candidate {
            self.unsaved.retain(|(other, _)| other.change != candidate.change);
            self.unsaved.push((candidate, outcome));
        } else {
            self.unsaved_for_good = Some((self.to_candidate(&self.running), outcome));
        }
    }

    fn trust_if_long_running(&mut self, now: Duration) {
        if self.is_healthy() && now.saturating_sub(self.since) > TRUSTED_AFTER {
            self.worked.truncate(1);
        }
    }

    pub(super) fn on_start(&mut self, version: Version<V>, now: Duration) {
        self.trust_if_long_running(now);
        self.replacement.take_if(|good| good.value == version.value);
        self.is_broken_anyway |= self.condition == Condition::Unhealthy && self.candidate.is_none();
        if let Condition::Starting(Some(why)) = &self.condition
            && version.value == self.worked[0].value
            && self.candidate.is_some()
        {
            self.add_outcome(Outcome::Failed(format!("it was undone while {why}")));
        }
        self.interruptions += u32::from(matches!(self.condition, Condition::Starting(_)));
        (self.candidate, self.has_drifted) = (self.find_candidate(&version), false);
        (self.running, self.condition, self.since) = (version, Condition::Starting(None), now);
    }

    /// Starts the time for becoming healthy, once the former program has stopped or the reload has ended.
    pub(super) fn on_started(&mut self, now: Duration) {
        self.since = now;
    }

    /// Returns why the version has failed, if this check decides that.
    pub(super) fn on_check(&mut self, result: Result<(), String>, now: Duration) -> Option<String> {
        use Condition::{Healthy, Overdue, PassingSince, Starting, Unhealthy};
        self.trust_if_long_running(now);
        let factor = 2_u32.saturating_pow(self.failures.div_ceil(2)).min(PATIENCE_FACTOR_MAX);
        let is_late = now.saturating_sub(self.since) >= self.rules.healthy_within.saturating_mul(factor);
        match (&self.condition, result.map_err(|why| format!("the health check fails: {why}"))) {
            (Starting(_) | Overdue, Ok(())) => self.condition = PassingSince(now),
            (Starting(_) | PassingSince(_), Err(why)) if is_late => {
                self.fail(Overdue, &why);
                return Some(why);
            }
            (Starting(_) | PassingSince(_), Err(why)) => self.condition = Starting(Some(why)),
            (Healthy { failed_checks }, Err(_)) if failed_checks + 1 < FAILED_CHECKS_MAX => {
                self.condition = Healthy { failed_checks: failed_checks + 1 };
            }
            (Healthy { .. }, Err(why)) => {
                (self.condition, self.since) = (Unhealthy, now);
                self.add_outcome(Outcome::Died(why));
            }
            (Unhealthy, Err(why)) if is_late && self.list_versions().len() > 1 => {
                self.fail(Overdue, &why);
                return Some(why);
            }
            (Healthy { .. } | Unhealthy, Ok(())) => {
                if !self.is_healthy() {
                    self.add_outcome(Outcome::Passed);
                }
                self.condition = Healthy { failed_checks: 0 };
            }
            _ => {}
        }
        None
    }

    /// Returns how much longer the program has to pass its check, if it does and has not settled yet.
    pub(super) fn time_to_settle(&self, now: Duration) -> Option<Duration> {
        let Condition::PassingSince(since) = self.condition else { return None };
        Some(self.rules.settle.saturating_sub(now.saturating_sub(since)))
    }

    pub(super) fn on_settled(&mut self) {
        self.add_outcome(Outcome::Passed);
        self.rejected.take_if(|(rejected, _)| rejected.value == self.running.value);
        let good = self.worked.pop().filter(|good| good.value != self.running.value);
        self.worked = [self.running.clone()].into_iter().chain(good).collect();
        (self.failures, self.interruptions, self.has_settled_once, self.is_broken_anyway) = (0, 0, true, false);
        self.condition = Condition::Healthy { failed_checks: 0 };
    }

    /// Records that the program has exited, or could not be started or reloaded. Returns whether the command goes on. It
    /// ends if the program had settled, or has never worked with any version.
    pub(super) fn on_exit(&mut self, why: &str, now: Duration) -> bool {
        let had_settled = self.has_settled();
        self.fail(Condition::Exited, why);
        self.since = now;
        !had_settled && (self.has_settled_once || (self.failures as usize) < self.list_versions().len())
    }

    fn fail(&mut self, condition: Condition, why: &str) {
        self.add_outcome(if self.has_settled() { Outcome::Died } else { Outcome::Failed }(why.to_owned()));
        self.is_broken_anyway |= self.candidate.is_none() && !self.has_settled();
        if self.running == self.newest {
            self.rejected = Some((self.running.clone(), why.to_owned()));
        }
        (self.condition, self.failures) = (condition, self.failures.saturating_add(1));
    }

    /// Records that the command is stopped. If the program has not settled, that is neither a failure nor a pass.
    pub(super) fn on_stop(&mut self) {
        let state = match &self.condition {
            Condition::Starting(Some(why)) => why,
            Condition::Starting(None) | Condition::PassingSince(_) => "the program was starting",
            _ => return,
        };
        // A retry that is cut short must not replace the failure that came before it.
        if self.rejected.as_ref().is_none_or(|(rejected, _)| *rejected != self.running) {
            self.add_outcome(Outcome::Failed(format!("{STOPPED} {state}")));
        }
    }

    /// Returns the record that an instance leaves behind: its failures, and nothing that would count as vanished.
    pub(super) fn plan_departure(&self, view: &View) -> Record {
        let mut record = self.update_record(view, None, Duration::ZERO);
        let is_kept =
            |own: &Attempt| own.has_failed() && (!self.is_broken_anyway || view.record.is_good(own.candidate.change));
        record.attempts.retain(|attempt| attempt.process != self.process || is_kept(attempt));
        record
    }

    /// Called after this process has written the rollout's record, which `view` must contain. The results of its
    /// attempts that are in that record need not be remembered here any more.
    pub(super) fn on_saved(&mut self, view: &View, now: Duration) {
        let record = &view.record;
        let is_stored = |(candidate, outcome): &(Candidate, Outcome)| {
            let mut own = record.attempts.iter().filter(|attempt| attempt.process == self.process);
            (*outcome == Outcome::Passed && view.is_rolled_out(candidate.change))
                || own.any(|own| (&own.candidate, &own.outcome) == (candidate, outcome))
        };
        // A check may have added an outcome meanwhile. Those before it in the list are saved or superseded.
        let pending = self.unsaved.pop().filter(|last| !is_stored(last) && Some(last.0) == self.candidate);
        (self.unsaved, self.unsaved_for_good) = (Vec::from_iter(pending), None);
        if self.is_healthy() && view.is_rolled_out(self.running.change) {
            self.candidate = None;
        }
        if view.is_rolled_out(self.worked[0].change) {
            self.worked.truncate(1);
        }
        if self.last_record.as_ref().is_none_or(|(last, _)| last != record) {
            self.last_record = Some((record.clone(), now));
        }
    }

    /// Returns how long the program has been healthy without any news in the record.
    fn measure_quiet_time(&self, view: &View, now: Duration) -> Duration {
        let unchanged = self.last_record.as_ref().filter(|(last, _)| *last == view.record && self.is_healthy());
        unchanged.map_or(Duration::ZERO, |(_, since)| now.saturating_sub(self.since.max(*since)))
    }

    /// Whether this instance takes up an attempt that has ended without a result, and that no new instance has
    /// continued.
    fn may_resume(&self, view: &View, candidate: Candidate, now: Duration) -> bool {
        let is_own = |attempt: &Attempt| attempt.process == self.process && attempt.candidate == candidate;
        let has_begun =
            view.record.attempts.iter().any(|attempt| is_own(attempt) && attempt.outcome == Outcome::Trying);
        let is_due = |doubt| has_begun || self.measure_quiet_time(view, now) >= choose_pause_before_resuming(doubt);
        view.measure_doubt(candidate).is_some_and(is_due)
    }

    /// The versions that an unhealthy program gets in turn.
    fn list_versions(&self) -> Vec<&Version<V>> {
        [&self.newest].into_iter().chain(self.worked.iter().filter(|known| known.value != self.newest.value)).collect()
    }

    /// `has_turn` says whether this instance holds a turn.
    pub(super) fn plan(&self, view: &View, has_turn: bool, now: Duration) -> Plan<V> {
        let is_new = !self.is_blocked && self.newest.value != self.running.value && self.rejected.is_none();
        let newest = self.to_candidate(&self.newest);
        let has_nothing_better = self.has_unknown_version() && view.record.is_good(newest.change);
        let may_be_held = is_new && !has_nothing_better && !self.may_resume(view, newest, now);
        let held_by = view.find_failure(newest).filter(|_| may_be_held);
        let untried = (is_new && held_by.is_none()).then_some(&self.newest);
        let replacement = self
            .replacement
            .as_ref()
            .filter(|good| self.has_unknown_version() && view.measure_doubt(self.to_candidate(good)).is_some());
        let wanted = untried.or(replacement).or((self.has_drifted && !self.is_blocked).then_some(&self.running));

        let start = match &self.condition {
            Condition::Healthy { .. } => {
                wanted.filter(|_| has_turn && view.count_others_down(self.process) < self.rules.at_once)
            }
            Condition::NotStarted => {
                let has_room = view.count_other_attempts(newest, self.process) < self.rules.at_once;
                let is_early = view.should_start_with(self.worked[0].change, newest, has_room);
                Some(if is_early { &self.worked[0] } else { &self.newest })
            }
            Condition::Unhealthy => wanted,
            Condition::Starting(Some(_)) => untried.filter(|_| self.may_interrupt(view, now)),
            Condition::Starting(None) | Condition::PassingSince(_) => None,
            Condition::Overdue | Condition::Exited => untried.or_else(|| self.choose_retry(view, now)),
        };

        let state = match self.has_settled() {
            false => self.describe_start(),
            true if self.is_blocked => State::Blocked,
            true if wanted.is_some() => State::Waiting,
            true if held_by.is_some() => State::Held,
            true if self.rejected.is_some() => State::FellBack,
            true => State::Current,
        };
        let failure = self.rejected.clone().map(|(_, why)| (self.newest.change.revision, why));
        let (worked, is_unhealthy) = (&self.worked[0], self.condition == Condition::Unhealthy);
        let divergence = worked.find_divergence(Some(&self.newest).filter(|_| !self.is_blocked));
        let record = self.update_record(view, start, self.measure_quiet_time(view, now));
        let is_rollout_over =
            record.is_good(worked.change) && record.attempts.iter().all(|it| it.candidate.change != worked.change);

        Plan {
            record,
            start: start.cloned(),
            // Ending a turn before the program works again would let the next instance fail in the same way.
            wants_turn: self.is_healthy().then_some(wanted.is_some()),
            status: Status { state, change: worked.change, divergence, is_unhealthy, failure },
            held_by,
            is_idle: state == State::Current && is_rollout_over,
        }
    }

    fn describe_start(&self) -> State {
        if !self.has_settled_once && (self.failures == 0 || self.list_versions().len() == 1) {
            State::Starting
        } else if self.failures > 1 || self.condition == Condition::Overdue && self.rejected.is_none() {
            State::Failing
        } else if self.rejected.is_some() {
            State::FallingBack
        } else {
            State::Changing
        }
    }

    /// An undo or a fix need not wait for a failing check's time limit. But changes that keep coming must not keep a slow
    /// program from starting, and a new instance that has chosen the last good version gives that its time.
    fn may_interrupt(&self, view: &View, now: Duration) -> bool {
        let least_time = RETRY_DELAY * (2_u32.saturating_pow(self.interruptions) - 1);
        let is_joining = !self.has_settled_once && self.failures == 0 && view.record.is_good(self.running.change);
        now.saturating_sub(self.since) >= least_time && !is_joining
    }

    fn choose_retry(&self, view: &View, now: Duration) -> Option<&Version<V>> {
        let versions = self.list_versions();
        let at = versions.iter().position(|version| version.value == self.running.value).unwrap_or(0);
        // If a database is down, all instances are unhealthy. Only a few may be on a bad change when it comes back.
        let is_crowded = |version| {
            self.find_candidate(version)
                .is_some_and(|own| view.count_other_retries(own, self.process) >= self.rules.at_once)
        };
        let next = versions.iter().cycle().skip(at + 1).take(versions.len()).copied().find(|next| !is_crowded(next))?;
        if self.condition == Condition::Overdue {
            // With nothing else to try, a restart would not help a program that is merely slow.
            return Some(next).filter(|next| next.value != self.running.value);
        }
        let pause = self.failures.checked_sub(2).map(|n| Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX).pause_after(n / 2));
        (now.saturating_sub(self.since) >= pause.unwrap_or_default()).then_some(next)
    }

    fn update_record(&self, view: &View, start: Option<&Version<V>>, quiet_time: Duration) -> Record {
        let is_trying = matches!(self.condition, Condition::Starting(_) | Condition::PassingSince(_));
        let trying = start.map_or(self.candidate.filter(|_| is_trying), |next| self.find_candidate(next));
        let mut next = view.clone();
        let is_stale = |own: &Attempt| own.outcome == Outcome::Trying && Some(own.candidate) != trying;
        next.record.attempts.retain(|attempt| attempt.process != self.process || !is_stale(attempt));
        let is_news = |(good, outcome): &&(Candidate, Outcome)| {
            *outcome != Outcome::Passed && view.needs_failure_of_good(good.change)
        };
        let outcomes = self.unsaved_for_good.iter().filter(is_news).chain(&self.unsaved).cloned();
        for (candidate, outcome) in outcomes.chain(trying.map(|own| (own, Outcome::Trying))) {
            next.record.add(Attempt { instance: self.name.clone(), process: self.process, candidate, outcome });
        }
        // A pass gives the answer that the stopped attempts have left open, and ends this instance's own failure.
        for (passed, _) in self.unsaved_for_good.iter().chain(&self.unsaved).filter(|it| it.1 == Outcome::Passed) {
            let is_over = |it: &Attempt| it.was_stopped() || (it.has_failed() && it.process == self.process);
            next.record.attempts.retain(|attempt| !is_over(attempt) || attempt.candidate.change != passed.change);
        }
        if quiet_time >= FORGOTTEN_AFTER {
            next.forget_failures(self.running.change);
        }

        let own = self.candidate.unwrap_or_else(|| self.to_candidate(&self.running));
        if self.is_healthy() && self.running == self.newest && next.has_reached_all(own.change) {
            // While it is not registered, this instance may just not be allowed to see the others.
            if next.find_peer(self.process).is_some() && next.find_failure(own).is_none() {
                next.finish_rollout(own.change);
            }
        }
        next.record
    }
}
