//! Tests one member's guarantees under faults, with the real binary: kills, power cuts, failing and full disks, memory
//! limits and damaged files. Also tests that each history checker can fail.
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

mod campaign;
mod crash;
mod damage;
mod disk;
mod fuzz;
#[cfg(target_os = "linux")]
mod memory;
mod powercut;
mod refusal;
mod self_test;
mod server;
mod stall;
mod workload;

use tenure_test_support::settings::{choose_seed, size_for_run};
use tenure_test_support::skip::report_skipped;
use tenure_test_support::wait::eventually_blocking;
