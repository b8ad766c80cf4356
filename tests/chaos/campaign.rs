//! Injects one fault after another into a cluster under load until the run's targets are met, then checks the history.
//!
//! The targets come from the environment (`scripts/chaos.sh` sets them): `TENURE_CHAOS_SECONDS`, `_OPS`, `_FAULTS`,
//! `_LEADERS` and `_CUTS`. All must be reached within `_MAX_SECONDS`. `_MEMBERS` and `_CLIENTS` set the number of
//! members and clients, and `_PACE_MS` the minimum time between a client's operations.

use super::fleet::Fleet;
use super::load::Load;
use super::nemesis::{Fault, FaultOutcome, Nemesis, list_shuffled_faults};
use super::tenant::Tenant;
use super::verdict::{check_final_state, find_violations};
use super::witness::Observers;
use super::{choose_seed, env_number, lock_test_machine, size_for_run};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::PathBuf;
use std::time::{Duration, Instant};
use tenure_test_support::op::Answer;

/// How many operations must complete between a fault's start and the end of its window.
const WINDOW_OPS: u64 = 50;
const WINDOW_WITHIN: Duration = Duration::from_secs(45);
/// All members must serve again this soon after a fault ends, even on a busy machine. The report shows the outages.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct Targets {
    seconds: u64,
    max_seconds: u64,
    ops: u64,
    faults: u64,
    leaders: u64,
    cuts: u64,
}

#[derive(Debug, Default)]
struct FaultStats {
    injected: u64,
    counted: u64,
    ops: u64,
    uncounted: Vec<String>,
}

/// The time span of one fault, counted or not, on the journals' clock. Used to attribute outages to faults.
#[derive(Debug)]
struct FaultWindow {
    fault: Fault,
    from: u64,
    to: u64,
}

struct Campaign {
    fleet: Fleet,
    load: Load,
    witness: Observers,
    rng: StdRng,
    targets: Targets,
    tallies: BTreeMap<Fault, FaultStats>,
    windows: Vec<FaultWindow>,
    failures: Vec<String>,
    begun: Instant,
}

impl Campaign {
    fn elapsed_seconds(&self) -> u64 {
        self.begun.elapsed().as_secs()
    }

    fn counted_faults(&self) -> u64 {
        self.tallies.values().map(|tally| tally.counted).sum()
    }

    fn counted_power_cuts(&self) -> u64 {
        let cuts = self.tallies.iter().filter(|(fault, _)| fault.is_power_cut());
        cuts.map(|(_, tally)| tally.counted).sum()
    }

    fn list_unmet_targets(&self) -> Vec<String> {
        let leaders = u64::try_from(self.witness.leader_count()).unwrap().saturating_sub(1);
        let cuts = if self.fleet.has_disks() { self.targets.cuts } else { 0 };
        let rows = [
            ("seconds", self.elapsed_seconds(), self.targets.seconds),
            ("operations", self.load.answered_count(), self.targets.ops),
            ("faults", self.counted_faults(), self.targets.faults),
            ("leader changes", leaders, self.targets.leaders),
            ("power cuts", self.counted_power_cuts(), cuts),
        ];
        let short = rows.iter().filter(|(_, is, wanted)| is < wanted);
        short.map(|(what, is, wanted)| format!("{is} of {wanted} {what}")).collect()
    }

    fn run(&mut self) {
        let mut weighted = false;
        loop {
            for fault in list_shuffled_faults(&self.fleet, &mut self.rng, weighted) {
                let over = self.list_unmet_targets().is_empty()
                    && (weighted || self.elapsed_seconds() >= self.targets.seconds);
                if over || !self.failures.is_empty() || self.load.has_failed() {
                    return;
                }
                if self.elapsed_seconds() > self.targets.max_seconds {
                    self.failures.push(format!("out of time with {}", self.list_unmet_targets().join(", ")));
                    return;
                }
                self.inject_and_recover(fault);
            }
            // The first deck has one of each kind, so that no kind is left out of a short run.
            weighted = true;
            if self.list_unmet_targets().is_empty() {
                return;
            }
        }
    }

    fn inject_and_recover(&mut self, fault: Fault) {
        if self.fleet.is_mixed() {
            // The two versions take turns.
            self.fleet.make_leader("/v1/cluster/leader", self.windows.len() % 2);
        }
        let (before, from, began) = (self.load.answered_count(), self.load.now(), Instant::now());
        let acted = Nemesis { fleet: &mut self.fleet, rng: &mut self.rng }.inject_fault(fault);
        if let Err(why) = self.fleet.wait_until_ready(RECOVERY_TIMEOUT) {
            self.failures.push(format!("after {fault:?}: {why}"));
        }
        let patience = Instant::now() + WINDOW_WITHIN;
        let written = self.load.written_count();
        while self.load.answered_count() < before + WINDOW_OPS || self.load.written_count() == written {
            if Instant::now() > patience {
                self.failures.push(format!("after {fault:?} nothing is written within {WINDOW_WITHIN:?}"));
                break;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        self.windows.push(FaultWindow { fault, from, to: self.load.now() });
        self.record_fault(fault, &acted, self.load.answered_count() - before, began.elapsed());
    }

    fn record_fault(&mut self, fault: Fault, acted: &FaultOutcome, ops: u64, took: Duration) {
        let tally = self.tallies.entry(fault).or_default();
        tally.injected += 1;
        tally.ops += ops;
        let counts = acted.is_ok() && ops >= WINDOW_OPS;
        if counts {
            tally.counted += 1;
        } else {
            tally.uncounted.push(format!("{acted:?}, {ops} operations"));
        }
        eprintln!(
            "[{:>5} s] {:>4} {fault:?}: {}{}; {ops} operations in {:.1} s; {} in all, {} leaders",
            self.begun.elapsed().as_secs(),
            self.counted_faults(),
            if counts { "" } else { "VOID " },
            match acted {
                Ok(what) | Err(what) => what,
            },
            took.as_secs_f64(),
            self.load.answered_count(),
            self.witness.leader_count(),
        );
    }
}

/// Returns the longest gap between acknowledged writes, for each kind of fault and overall.
fn measure_outages(written: &mut [u64], windows: &[FaultWindow]) -> (BTreeMap<Fault, Duration>, Duration) {
    written.sort_unstable();
    let mut by_fault = BTreeMap::new();
    let mut longest = 0;
    for pair in written.windows(2) {
        let gap = pair[1] - pair[0];
        longest = longest.max(gap);
        // Skip gaps under 20 ms: they are not outages, and there are very many of them.
        if gap < 20_000_000 {
            continue;
        }
        let touched = windows.iter().filter(|window| window.from <= pair[1] && pair[0] <= window.to);
        for window in touched {
            let worst = by_fault.entry(window.fault).or_insert(Duration::ZERO);
            *worst = (*worst).max(Duration::from_nanos(gap));
        }
    }
    (by_fault, Duration::from_nanos(longest))
}

/// Snapshot often, so that faults also hit snapshot writes, log purges and catch-up by snapshot.
const FLAGS: [&str; 3] = ["--snapshot-bytes=256KiB", "--disk-reserve-bytes=64MiB", "--disk-stall-abort=20s"];

fn run_campaign(name: &str, fleet: Fleet, enough: Targets) {
    let (seed, members) = (choose_seed(name), fleet.member_count());
    let clients = env_number("TENURE_CHAOS_CLIENTS").unwrap_or(18);
    let pace = Duration::from_millis(env_number("TENURE_CHAOS_PACE_MS").unwrap_or(10));
    let load = Load::start(&fleet.view, clients, pace, seed);
    let witness = Observers::start(&fleet.view);
    let tenant = Tenant::start(&fleet.view);
    let mut campaign = Campaign {
        fleet,
        load,
        witness,
        rng: StdRng::seed_from_u64(seed),
        targets: enough,
        tallies: BTreeMap::new(),
        windows: Vec::new(),
        failures: Vec::new(),
        begun: Instant::now(),
    };
    campaign.run();
    let lacks = campaign.list_unmet_targets();
    let Campaign { mut fleet, load, witness, tallies, windows, mut failures, begun, .. } = campaign;
    let ran = begun.elapsed();
    let journal = load.stop();
    let beside = tenant.stop().unwrap_or_else(|why| {
        failures.push(why);
        0
    });
    // Wait until the witness has recorded the last acknowledged revision.
    let last = journal.ops.iter().filter_map(|op| op.answer.revision()).max().unwrap_or(1);
    let patience = Instant::now() + RECOVERY_TIMEOUT;
    while witness.last_recorded_revision() < last && Instant::now() < patience {
        std::thread::sleep(Duration::from_millis(20));
    }
    // Operations with an unknown outcome may still be applied until the members have caught up.
    std::thread::sleep(Duration::from_secs(3));
    let testimony = witness.stop();
    let hash = check_final_state(&mut fleet, &testimony.log).unwrap_or_else(|why| {
        failures.push(why);
        String::new()
    });
    failures.extend(fleet.find_panic_lines());
    let (violations, keys) = find_violations(&journal, &testimony);
    failures.extend(violations.into_iter().map(|what| format!("VIOLATION: {what}")));
    if failures.is_empty() && !lacks.is_empty() {
        failures.push(format!("too little happened: {}", lacks.join(", ")));
    }

    let count = |wanted: fn(&Answer) -> bool| journal.ops.iter().filter(|op| wanted(&op.answer)).count();
    let (unknown, refused) = (count(|answer| *answer == Answer::Unknown), count(|answer| *answer == Answer::No));
    let answered = journal.ops.len() - unknown - refused;
    let mut written: Vec<u64> =
        journal.ops.iter().filter(|op| matches!(op.answer, Answer::Written { .. })).map(|op| op.returned).collect();
    let (gaps, longest) = measure_outages(&mut written, &windows);
    let mut report =
        format!("\n{:<16} {:>6} {:>6} {:>10} {:>16}\n", "fault", "struck", "counts", "operations", "longest outage");
    let mut void = 0;
    for (fault, tally) in &tallies {
        let gap = gaps.get(fault).copied().unwrap_or_default();
        writeln!(
            report,
            "{:<16} {:>6} {:>6} {:>10} {:>14.2} s",
            format!("{fault:?}"),
            tally.injected,
            tally.counted,
            tally.ops,
            gap.as_secs_f64()
        )
        .unwrap();
        void += tally.uncounted.len();
        for why in &tally.uncounted {
            writeln!(report, "    void: {why}").unwrap();
        }
    }
    let leaders = testimony.leaders.len().saturating_sub(1);
    let cuts: u64 = tallies.iter().filter(|(fault, _)| fault.is_power_cut()).map(|(_, tally)| tally.counted).sum();
    let counted: u64 = tallies.values().map(|tally| tally.counted).sum();
    writeln!(
        report,
        "\n{name} (seed {seed}): {members} members, {clients} clients, {:.0} s\n\
         {answered} operations answered, {beside} in a namespace beside, {unknown} unknown, {refused} not applied, {} repeated safely\n\
         {counted} faults count, {void} void; {cuts} power cuts; {leaders} leader changes; {} snapshots installed; longest outage {:.2} s\n\
         {} revisions, {} compactions, {} stretches of watches compared, {keys} keys searched for a linear order\n\
         state hash {hash}, the same on every member",
        ran.as_secs_f64(),
        journal.retries,
        fleet.snapshots_installed(),
        longest.as_secs_f64(),
        testimony.log.len(),
        testimony.compactions,
        testimony.watch_digests.len(),
    )
    .unwrap();
    eprintln!("{report}");
    assert!(failures.is_empty(), "{name} (seed {seed}) FAILED:\n{}", failures.join("\n"));
    assert!(void <= 2 + usize::try_from(counted).unwrap() / 10, "{name}: {void} faults are void");
    drop(fleet);
    eprintln!("{name}: PASSED");
}

/// The short run picks a few kinds of fault at random. The long run has time for all of them.
#[test]
fn faults_break_no_promise() {
    let _machine = lock_test_machine();
    let enough = Targets {
        seconds: size_for_run("TENURE_CHAOS_SECONDS", 12, 90),
        max_seconds: env_number("TENURE_CHAOS_MAX_SECONDS").unwrap_or(600),
        ops: size_for_run("TENURE_CHAOS_OPS", 500, 3_000),
        faults: size_for_run("TENURE_CHAOS_FAULTS", 5, 15),
        leaders: size_for_run("TENURE_CHAOS_LEADERS", 1, 4),
        cuts: size_for_run("TENURE_CHAOS_CUTS", 0, 2),
    };
    let members = env_number("TENURE_CHAOS_MEMBERS").unwrap_or(3);
    run_campaign("chaos", Fleet::start_with_disks_and_clocks(members, &FLAGS), enough);
}

/// Runs the short form on three members, of which one is upgraded.
pub(crate) fn run_with_release(released: PathBuf) {
    let enough = Targets { seconds: 12, max_seconds: 600, ops: 500, faults: 6, leaders: 2, cuts: 0 };
    let name = format!("chaos with {}", released.display());
    run_campaign(&name, Fleet::start_mixed(released, 3, &FLAGS, true), enough);
}
