//! Tests one member's guarantees under faults, with the real binary: kills, power cuts, failing and full disks, and
//! damaged files. Also tests that each history checker can fail.
//!
//! Seeds are printed, and `TENURE_SEED=…` repeats one (the operations, not the thread timing). A test that cannot run
//! on this machine (no root, no loop device, no strace) prints `SKIPPED` and the reason; `TENURE_FAULTS_REQUIRED=1`
//! makes that a failure.
#![allow(
    clippy::print_stderr,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test harness: it reports to the terminal, fails by panics and reads the real clock"
)]

#[path = "../support/act.rs"]
mod act;
mod campaign;
#[path = "../support/check.rs"]
mod check;
mod crash;
mod damage;
mod disk;
mod fuzz;
#[path = "../support/http.rs"]
mod http;
#[path = "../support/linear.rs"]
mod linear;
#[path = "../support/mount.rs"]
mod mount;
#[path = "../support/op.rs"]
mod op;
#[path = "../support/ports.rs"]
mod ports;
mod powercut;
#[path = "../support/ps.rs"]
mod ps;
mod refusal;
mod self_test;
mod server;
#[path = "../support/settings.rs"]
mod settings;
#[path = "../support/skip.rs"]
mod skip;
mod stall;
mod strace;
mod workload;
#[path = "../support/zeros.rs"]
mod zeros;

use settings::{choose_seed, size_for_run};
use skip::report_skipped;
use std::time::{Duration, Instant};

/// Polls until `done` returns a value. Panics after `within`.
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
