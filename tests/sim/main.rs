//! The seeded simulation. It runs the real consensus adapter, service and state machine for three or more members, under
//! faults, with simulated disks, an in-memory transport and simulated clocks.
//!
//! `cargo sim` runs it. Each seed is one run. `seeds` says how they are chosen, and `TENURE_SIM_FAULTS=Late,Pause`
//! selects the kinds of fault for all of them. A seed replays exactly: `docs/internals/testing.md` says how, and what
//! the exceptions are.
#![allow(
    clippy::print_stderr,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test harness: it reports to the terminal, fails by panics, and is where simulated time is made"
)]

mod autopilot;
mod backups;
mod client;
mod damage;
mod failover;
mod groups;
mod host;
mod invariants;
mod ledger;
mod log_damage;
mod nemesis;
mod net;
mod operator;
mod past;
mod replay;
mod replicas;
mod rng;
mod seeds;
mod swarm;
mod teardown;
mod tenant;
mod workload;
mod world;

use seeds::run_seeds;
use std::cell::RefCell;
use std::sync::Once;
use world::Report;

thread_local! {
    static PANICS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Returns the panics of this thread's tasks since the last call. The runtime would otherwise swallow them.
fn take_panics() -> Vec<String> {
    PANICS.with(|panics| std::mem::take(&mut *panics.borrow_mut()))
}

fn install_panic_recorder() {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |panic| {
            PANICS.with(|panics| panics.borrow_mut().push(panic.to_string()));
            before(panic);
        }));
    });
}

#[test]
fn seeds_keep_every_invariant() {
    let reports = run_seeds("seeds", 4, world::run_seed);
    let sum = |count: fn(&Report) -> u64| reports.iter().map(count).sum::<u64>();
    // A run in which nothing happened proves nothing.
    let runs = reports.len() as u64;
    assert!(sum(|report| report.acked) > 0 && sum(|report| report.states) > 0, "nothing happened");
    if runs < 10 {
        return;
    }
    assert!(sum(|report| report.faults) >= 5 * runs, "too few faults acted");
    // The limit is far below the usual 107 per run, because any change to the code changes the runs.
    assert!(sum(|report| report.acked) >= 50 * runs, "too few writes were acknowledged");
    assert!(sum(|report| report.namespace_writes) >= 5 * runs, "too few writes in namespaces");
    assert!(sum(|report| report.states) >= 100 * runs, "too few states were compared");
    assert!(sum(|report| report.log_entries_checked) > 0 && sum(|report| report.events) > 0);
}

#[test]
fn failover_is_quick_and_only_when_needed() {
    run_seeds("failover", 8, failover::run_seed);
}

#[test]
fn damage_is_repaired_and_never_served() {
    let reports = run_seeds("damage", 1, damage::run_seed);
    let damages: u64 = reports.iter().map(|report| report.faults).sum();
    assert!(damages > 0, "nothing was damaged");
    assert!(reports.len() < 10 || damages >= 5 * reports.len() as u64, "too little was damaged");
}

#[test]
fn log_heals_and_loses_no_write() {
    let reports = run_seeds("log_heals", 2, log_damage::run_seed);
    assert!(reports.iter().all(|report| report.faults > 0), "nothing was damaged");
}

#[test]
fn groups_keep_every_invariant() {
    let reports = run_seeds("groups", 2, groups::run_seed);
    let sum = |count: fn(&Report) -> u64| reports.iter().map(count).sum::<u64>();
    assert!(sum(|report| report.namespace_writes) > 0, "nothing happened");
    if reports.len() >= 10 {
        assert!(sum(|report| report.revocations) > 0 && sum(|report| report.changes) > 0, "too little happened");
    }
}

#[test]
fn group_that_is_lost_during_a_change_is_reported() {
    run_seeds("lost_during", 1, groups::lost::run_seed);
}

#[test]
fn moves_keep_every_invariant() {
    let reports = run_seeds("moves", 2, groups::moves::run_seed);
    let count = |event: &str| reports.iter().filter_map(|report| report.move_events.get(event)).sum::<u64>();
    let events = ["finished", "undone"].into_iter().chain(groups::moves::STEPS);
    let counts: Vec<_> = events.map(|event| (event, count(event))).collect();
    eprintln!("moves, and faults after each step: {counts:?}");
    assert!(reports.iter().any(|report| report.namespace_writes > 0), "nothing happened");
    assert!(reports.len() < 8 || counts.iter().all(|(_, count)| *count > 0), "too little happened");
}

#[test]
fn autopilot_keeps_every_invariant() {
    let reports = run_seeds("autopilot", 1, autopilot::run_seed);
    assert!(reports.iter().all(|report| report.namespace_writes > 0 && report.faults > 0), "nothing happened");
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn idle_groups_cost_the_bucket_little() {
    backups::costs::count_requests();
}

#[test]
fn times_keep_their_meaning_when_clocks_step() {
    let reports = run_seeds("clocks", 3, backups::clocks::run_seed);
    assert!(reports.iter().any(|report| report.states > 0), "no moment was checked");
}

#[test]
fn backups_restore_what_their_status_says() {
    let reports = run_seeds("backups", 4, backups::run_seed);
    let restores: u64 = reports.iter().map(|report| report.states).sum();
    eprintln!("{restores} moments were restored");
    assert!(restores >= reports.len() as u64, "too few moments were restored");
}
