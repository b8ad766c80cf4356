//! A run in which the clocks step: back and forward, on one member and on all, while they run and while they are stopped.
//!
//! Afterwards, the history and the backups are asked for times that the clocks have shown. They must give the state of
//! that moment. They may offer a choice only if the clocks have shown the time more than once.

use super::oracle::{Contents, read_contents};
use super::{BackupSetup, HEALING_TIMEOUT_US, MEMBERS, NAMESPACES, Run, checks};
use crate::groups::find_replica;
use crate::host::EPOCH_MS;
use crate::rng::Rng;
use crate::world::Report;
use std::ops::Range;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tenure_backup::rebuild::{OccurrenceChoice, RestoreRequest};

const HOUR_MS: i64 = 3_600_000;
/// The small ones make the clocks show a time twice within a run.
const STEPS_MS: [i64; 7] = [-365 * 24 * HOUR_MS, -2 * HOUR_MS, -12_000, -6_000, 6_000, 2 * HOUR_MS, 365 * 24 * HOUR_MS];
const PHASES: usize = 5;
const MOMENTS: usize = 6;
/// How long a write may take from its timestamp to the first member that applies it.
const APPLY_DELAY_MAX_MS: u64 = 600;
/// How long the members may take to elect leaders, and to notice a step.
const SETTLING_MS: u64 = 2_500;

/// A span of true time in which most clocks were off by the same amount.
#[derive(Debug)]
struct Phase {
    span_ms: Range<u64>,
    offset_ms: i64,
}

impl Phase {
    fn to_shown_ms(&self, true_ms: u64) -> u64 {
        (EPOCH_MS + true_ms).saturating_add_signed(self.offset_ms)
    }

    fn may_have_shown(&self, at_ms: u64) -> bool {
        (self.to_shown_ms(self.span_ms.start) - SETTLING_MS..self.to_shown_ms(self.span_ms.end) + SETTLING_MS)
            .contains(&at_ms)
    }
}

struct ClockRun {
    run: Run,
    phases: Vec<Phase>,
    /// The true times at which any namespace changed, with the contents of all.
    states: Vec<(u64, [Contents; 3])>,
}

pub(crate) fn run_seed(seed: u64) -> Report {
    let mut rng = Rng::new(!seed);
    let mut setup = BackupSetup::new(&mut rng);
    // Nothing is that old, unless a step counts towards its age.
    setup.retention.age = Duration::from_secs(3_600);
    let mut clocks = ClockRun { run: Run::start_with(seed, setup, rng), phases: Vec::new(), states: Vec::new() };
    clocks.step_and_write();
    let run = &mut clocks.run;
    run.world.heal();
    run.world.is_stopping.store(true, Ordering::Relaxed);
    run.wait_for("the clients end", HEALING_TIMEOUT_US, |run| run.world.have_clients_ended() && run.has_settled());
    run.wait_for("the backup catches up", HEALING_TIMEOUT_US, |run| run.has_listed_the_present() && !run.is_alarm_on());
    let checked = (0..MOMENTS).map(|_| clocks.check_random_moment()).sum::<Result<u64, String>>();
    let revisions =
        clocks.states.last().map_or(0, |(_, all)| all.iter().map(|(revision, _)| revision.cast_unsigned()).sum());
    clocks.run.world.forget_history();
    let mut report = Report { revisions, ..clocks.run.world.finish(seed, PHASES as u64) };
    match checked {
        Ok(count) => report.states = count,
        Err(violation) => report.violations.push(format!("{violation}, in {:?}", clocks.phases)),
    }
    report
}

impl Run {
    /// Whether the status reaches the end of the log but not beyond, and a restore of the newest state has every write.
    fn has_listed_the_present(&self) -> bool {
        let (place, history) = (self.setup.bucket.copy(), self.histories.last().unwrap());
        let newest_ms = self.newest_log_time();
        let end_ms =
            checks::read_status(&self.setup, &place).pop().and_then(|status| Some(status.periods.last()?.to_ms));
        end_ms.is_some_and(|end_ms| (newest_ms - 30_000..=newest_ms).contains(&end_ms))
            && checks::restore(&self.setup, &place, 1, None) == Ok(NAMESPACES.map(|name| Some(history.newest(name).1)))
    }
}

impl ClockRun {
    fn true_ms(&self) -> u64 {
        self.run.world.now_us() / 1000
    }

    fn step_and_write(&mut self) {
        let mut offset_ms = 0;
        for _ in 0..PHASES {
            let start_ms = self.true_ms();
            let end_ms = start_ms + self.run.rng.between(6_000, 14_000);
            self.write_until(start_ms + SETTLING_MS);
            if self.run.rng.percent_chance(50) {
                let (member, step_ms) = (self.run.rng.between(1, 3), *self.run.rng.pick(&STEPS_MS).unwrap());
                self.run.world.set_wall_clock_offset(member, offset_ms + step_ms);
            }
            self.write_until(end_ms);
            self.phases.push(Phase { span_ms: start_ms..end_ms, offset_ms });
            if self.phases.len() == PHASES {
                return;
            }
            if self.run.rng.percent_chance(40) {
                let restart_us = self.run.world.now_us() + self.run.rng.between(100, 3_000) * 1000;
                MEMBERS.into_iter().for_each(|id| self.run.world.kill(id, None, restart_us));
                self.write_until(restart_us / 1000 - 50);
            }
            let is_corrected = offset_ms != 0 && self.run.rng.percent_chance(50);
            offset_ms = if is_corrected { 0 } else { offset_ms + self.run.rng.pick(&STEPS_MS).unwrap() };
            self.run.world.set_all_wall_clock_offsets(offset_ms);
        }
    }

    fn write_until(&mut self, end_ms: u64) {
        while self.true_ms() < end_ms {
            self.run.tick();
            let contents = NAMESPACES.map(|name| self.run.histories.last().unwrap().newest(name).1);
            if self.states.last().is_none_or(|(_, last)| *last != contents) {
                self.states.push((self.true_ms(), contents));
            }
        }
    }

    /// Returns what a namespace may have held at a true time.
    fn list_states_at(&self, namespace: usize, true_ms: u64) -> Vec<Contents> {
        let [first, last] = [true_ms - 100, true_ms + APPLY_DELAY_MAX_MS]
            .map(|at_ms| self.states.partition_point(|(since_ms, _)| *since_ms <= at_ms).saturating_sub(1));
        self.states[first..=last].iter().map(|(_, all)| all[namespace]).collect()
    }

    /// Returns 1 if the moment could be checked.
    fn check_random_moment(&mut self) -> Result<u64, String> {
        let phase = self.run.rng.pick(&self.phases).unwrap();
        let true_ms = self.run.rng.between(phase.span_ms.start + 2 * SETTLING_MS, phase.span_ms.end);
        // After a group's last write, a member that is killed leaves no trace of how long it ran.
        let is_followed_by_write = |namespace: usize| {
            let [then, last] = [true_ms, phase.span_ms.end - APPLY_DELAY_MAX_MS - 200]
                .map(|at_ms| self.list_states_at(namespace, at_ms));
            last.first() > then.last()
        };
        if !(0..NAMESPACES.len()).all(is_followed_by_write) {
            return Ok(0);
        }
        let at_ms = phase.to_shown_ms(true_ms);
        let is_shown_once = self.phases.iter().filter(|phase| phase.may_have_shown(at_ms)).count() == 1;
        let now_ms = self.phases.last().unwrap().to_shown_ms(self.true_ms());
        // The clocks go on after the last phase, and a minute ahead still counts as the present.
        let last = self.phases.last().unwrap();
        let is_clear = is_shown_once && !(last.to_shown_ms(last.span_ms.end)..now_ms + 61_000).contains(&at_ms);
        // So does the time before the first phase.
        let is_clear =
            is_clear && !(EPOCH_MS..self.phases[0].to_shown_ms(self.phases[0].span_ms.start)).contains(&at_ms);
        let wrong = |what: String| format!("clocks: {at_ms}, shown at {true_ms}: {what}");
        self.check_history(at_ms, now_ms, true_ms, is_clear).map_err(wrong)?;
        self.check_restore(at_ms, now_ms, true_ms, is_clear).map_err(wrong)?;
        self.compare_choices(EPOCH_MS + true_ms, now_ms).map_err(wrong)?;
        Ok(1)
    }

    fn check_history(&self, at_ms: u64, now_ms: u64, true_ms: u64, is_clear: bool) -> Result<(), String> {
        let member = self.run.list_members().swap_remove(0);
        for (namespace, (name, group)) in NAMESPACES.into_iter().zip([0, 1, 0]).enumerate() {
            let id = member.consensus.reader().view().find_namespace_id(name).unwrap_or(0);
            let view = find_replica(&member, group).unwrap().readers().get(id).unwrap().view();
            let (revisions, expected) =
                (view.find_revisions_at(at_ms, now_ms).unwrap(), self.list_states_at(namespace, true_ms));
            let is_right = |revision| read_contents(&view, revision).is_some_and(|found| expected.contains(&found));
            if !revisions.iter().copied().any(is_right) || is_clear && revisions.len() > 1 {
                return Err(format!("the history of {name} has {revisions:?}, and not just one of {expected:?}"));
            }
        }
        Ok(())
    }

    /// A time that the clocks may never have shown has no right answer. But a restore must refuse it if the history does.
    fn compare_choices(&self, at_ms: u64, now_ms: u64) -> Result<(), String> {
        let (setup, view) = (&self.run.setup, self.run.list_members()[0].consensus.reader().view());
        let [before, revisions, after] = [at_ms - SETTLING_MS, at_ms, at_ms + SETTLING_MS]
            .map(|at_ms| view.find_revisions_at(at_ms, now_ms).unwrap());
        let request = RestoreRequest::new(setup.bucket.copy(), setup.key_file.clone());
        match checks::run_restore(setup, &RestoreRequest { at_ms: Some(at_ms), now_ms, ..request }) {
            Ok(restored) if [&before, &revisions, &after].iter().all(|found| found.len() > 1 && found[0] > 1) => {
                Err(format!("at {at_ms}, the history has {revisions:?}, but a restore gives {restored:?}"))
            }
            _ => Ok(()),
        }
    }

    fn check_restore(&self, at_ms: u64, now_ms: u64, true_ms: u64, is_clear: bool) -> Result<(), String> {
        let setup = &self.run.setup;
        let request = RestoreRequest::new(setup.bucket.copy(), setup.key_file.clone());
        let restore = |occurrence| {
            checks::run_restore(setup, &RestoreRequest { at_ms: Some(at_ms), now_ms, occurrence, ..request.clone() })
        };
        let is_right = |restored: &[Option<Contents>; 3]| {
            (0..)
                .zip(restored)
                .all(|(at, found)| found.is_some_and(|found| self.list_states_at(at, true_ms).contains(&found)))
        };
        let has_right_choice =
            || (1..=PHASES).any(|number| restore(OccurrenceChoice::Number(number)).is_ok_and(|all| is_right(&all)));
        match restore(OccurrenceChoice::Obvious) {
            Ok(restored) if is_right(&restored) => Ok(()),
            Err(refusal) if refusal.contains("--occurrence") && !is_clear && has_right_choice() => Ok(()),
            other => Err(format!("a restore gives {other:?}")),
        }
    }
}
