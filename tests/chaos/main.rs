//! The promises of a cluster under faults, with real processes: kills, pauses, partitions, power cuts,
//! stuck and full disks, changes of the membership; histories judged by two independent checkers.
//!
//! `cargo test` runs a short `campaign` and a few scenarios. `scripts/test-long.sh` runs all of them,
//! and `scripts/chaos.sh` a much longer campaign. What cannot run here prints `SKIPPED` and why;
//! `TENURE_FAULTS_REQUIRED=1` makes that a failure. `TENURE_SEED=…` repeats the choices, not the timing.
//! Tests here run one after the other: each has the machine to itself.
#![allow(
    clippy::print_stderr,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test harness: it reports to the terminal, fails by panics and reads the real clock"
)]

#[path = "../support/act.rs"]
#[allow(dead_code, reason = "another test program uses the rest")]
mod act;
mod campaign;
#[path = "../support/check.rs"]
mod check;
mod etcd_issues;
mod failover;
mod fleet;
#[path = "../support/http.rs"]
mod http;
#[path = "../support/linear.rs"]
mod linear;
mod load;
mod lost_disk;
#[path = "../support/mount.rs"]
#[allow(dead_code, reason = "another test program uses the rest")]
mod mount;
mod nemesis;
#[path = "../support/op.rs"]
mod op;
#[path = "../support/ports.rs"]
mod ports;
mod proxy;
#[path = "../support/settings.rs"]
mod settings;
#[path = "../support/skip.rs"]
mod skip;
#[path = "../support/sockets.rs"]
mod sockets;
mod tenant;
mod upgrade;
mod verdict;
mod witness;
#[path = "../support/zeros.rs"]
mod zeros;

use settings::{env_number, seed, size};
use skip::skipped;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The machine, for one test at a time.
fn machine() -> MutexGuard<'static, ()> {
    static MACHINE: Mutex<()> = Mutex::new(());
    MACHINE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Waits until `done` gives a value; panics after `within`.
fn eventually<T>(what: &str, within: Duration, mut done: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + within;
    loop {
        if let Some(value) = done() {
            return value;
        }
        assert!(Instant::now() < deadline, "not within {within:?}: {what}");
        std::thread::sleep(Duration::from_millis(5));
    }
}
