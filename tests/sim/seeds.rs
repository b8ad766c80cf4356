//! Chooses the seeds of a simulation, and runs them on all cores. It must not know what is simulated.
//!
//! By default the seeds count from 1, so that the gate gives the same verdict every time. With `TENURE_LONG=1` they
//! count from a random number, for `TENURE_SIM_SECONDS`. `TENURE_SIM_SEEDS` names one seed or an inclusive range
//! `first..last`.

use crate::world::Report;
use parking_lot::Mutex;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tenure_test_support::settings::{env_number, short_or_long};

/// How long the long form of each simulation goes on starting seeds.
const SECONDS_DEFAULT: u64 = 45;

fn read_named_seeds() -> Option<RangeInclusive<u64>> {
    let text = std::env::var("TENURE_SIM_SEEDS").ok()?;
    let (first, last) = text.split_once("..").unwrap_or((&text, &text));
    let parse =
        |seed: &str| seed.parse().unwrap_or_else(|_| panic!("TENURE_SIM_SEEDS={text}: expected a seed or first..last"));
    Some(parse(first)..=parse(last))
}

/// Returns the named seeds, or else `count` consecutive ones.
pub(crate) fn choose_seeds(count: u64) -> RangeInclusive<u64> {
    let first = short_or_long(1, u64::from(rand::random::<u32>()));
    read_named_seeds().unwrap_or(first..=first + count - 1)
}

/// Runs at least `count` seeds unless they are named, and panics as soon as one fails. `test` selects the calling test.
pub(crate) fn run_seeds(test: &str, count: u64, run_seed: fn(u64) -> Report) -> Vec<Report> {
    crate::install_panic_recorder();
    let required = choose_seeds(count);
    let budget_s = short_or_long(0, env_number("TENURE_SIM_SECONDS").unwrap_or(SECONDS_DEFAULT));
    let deadline = Instant::now() + Duration::from_secs(if read_named_seeds().is_some() { 0 } else { budget_s });
    let seeds =
        Mutex::new((*required.start()..).take_while(|seed| required.contains(seed) || Instant::now() < deadline));
    let (reports, has_failed) = (Mutex::new(Vec::new()), AtomicBool::new(false));
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, NonZeroUsize::get) {
            scope.spawn(|| {
                while !has_failed.load(Ordering::Relaxed) {
                    let Some(seed) = seeds.lock().next() else { return };
                    let begun = Instant::now();
                    let report = std::panic::catch_unwind(|| run_seed(seed)).unwrap_or_else(|panic| {
                        has_failed.store(true, Ordering::Relaxed);
                        eprintln!("repeat it with: {}", format_replay_command(test, seed));
                        std::panic::resume_unwind(panic)
                    });
                    eprintln!("{report}, {:.1} s", begun.elapsed().as_secs_f32());
                    if !report.violations.is_empty() {
                        has_failed.store(true, Ordering::Relaxed);
                        print_failure(test, &report);
                    }
                    reports.lock().push(report);
                }
            });
        }
    });
    let reports = reports.into_inner();
    let failed: Vec<u64> =
        reports.iter().filter(|report| !report.violations.is_empty()).map(|report| report.seed).collect();
    assert!(failed.is_empty(), "VIOLATION in seeds {failed:?}");
    // The caller checks next that enough has happened in these runs.
    let ran = format!("{}..{}", required.start(), required.start() + reports.len() as u64 - 1);
    eprintln!("{} seeds have passed: {}", reports.len(), format_replay_command(test, ran));
    reports
}

fn print_failure(test: &str, report: &Report) {
    for violation in report.violations.iter().take(5) {
        eprintln!("VIOLATION {violation}");
    }
    for line in &report.trace {
        eprintln!("    {line}");
    }
    eprintln!("repeat it with: {}", format_replay_command(test, report.seed));
}

pub(crate) fn format_replay_command(test: &str, seeds: impl std::fmt::Display) -> String {
    let quote = |name| std::env::var(name).map(|value| format!("{name}={value} ")).unwrap_or_default();
    let settings = ["TENURE_LONG", "TENURE_SIM_FAULTS", "TENURE_MUTANT"].map(quote).concat();
    format!("{settings}TENURE_SIM_SEEDS={seeds} cargo sim {test}")
}
