//! Repeatedly sends SIGKILL at random moments under load. Acknowledged writes must survive, writes with an unknown
//! outcome happen at most once, rejected writes never happen, and no answered read turns out to be wrong.

use super::campaign::Campaign;
use super::server::{LaunchConfig, crash};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use tenure_test_support::process::PROCESS_TIMEOUT;

#[test]
fn kills_cause_no_lost_or_phantom_writes() {
    let seed = super::choose_seed("crash");
    let mut rng = StdRng::seed_from_u64(seed);
    let scratch = tempfile::tempdir().unwrap();
    // Snapshot often, so that kills also hit snapshot writes and log purges.
    let setup = LaunchConfig::new(&scratch.path().join("data"), scratch.path(), &["--snapshot-bytes=128KiB"]);
    let mut campaign = Campaign::new(setup, seed);
    let mut server = campaign.setup.start();
    for _ in 0..super::size_for_run("TENURE_FAULT_KILLS", 15, 100) {
        let delay = Duration::from_millis(rng.random_range(1..=400));
        let ops = campaign.run_load_during_fault(server, |server, answered| {
            // On a busy machine, the delay alone may pass before the clients have done anything.
            super::eventually_blocking("the load has begun", PROCESS_TIMEOUT, || (answered() >= 20).then_some(()));
            std::thread::sleep(delay);
            crash(server);
        });
        // Occasionally kill the member during startup too.
        if rng.random_ratio(1, 8) {
            let starting = campaign.setup.launch();
            std::thread::sleep(Duration::from_millis(rng.random_range(1..=150)));
            crash(starting);
        }
        server = campaign.setup.start();
        campaign.verify_fault_window(ops);
    }
    campaign.run_final_checks(server, "crash");
}
