//! Tests a cluster's guarantees under faults, with real processes: kills, pauses, partitions, power cuts, stuck and
//! full disks, and membership changes. Two independent checkers verify the histories.
//!
//! `cargo test --test chaos` runs a short `campaign` and a few scenarios. `scripts/test-long.sh` runs all of them, and
//! `scripts/chaos.sh` a much longer campaign. A test that cannot run on this machine prints `SKIPPED` and the reason;
//! `TENURE_FAULTS_REQUIRED=1` makes that a failure. `TENURE_SEED=…` repeats the random choices, but not the timing. The
//! tests run one at a time, so each has the machine to itself.
//!
//! `go_client` needs Go, so only `.ci/run go-chaos` runs it.
//!
//! The tests need Linux, because they read the states of threads from `/proc`.
#![cfg(target_os = "linux")]
#![allow(
    clippy::print_stderr,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    reason = "a test harness: it reports to the terminal, fails by panics and reads the real clock"
)]

mod campaign;
mod etcd_issues;
mod failover;
mod fleet;
mod go_client;
mod links;
mod load;
mod lost_disk;
mod moves;
mod nemesis;
mod tenant;
mod upgrade;
mod verdict;
mod witness;

use std::sync::{Mutex, MutexGuard, PoisonError};
use tenure_test_support::settings::{choose_seed, env_number, size_for_run};
use tenure_test_support::skip::report_skipped;
use tenure_test_support::wait::eventually_blocking;

/// Takes the lock that lets only one test run at a time.
fn lock_test_machine() -> MutexGuard<'static, ()> {
    static MACHINE: Mutex<()> = Mutex::new(());
    MACHINE.lock().unwrap_or_else(PoisonError::into_inner)
}
