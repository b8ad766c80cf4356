//! Checks that a seed replays: a run has the same events again, while another thread competes for the cores.

use crate::seeds::{choose_seeds, format_replay_command};
use crate::world::Report;
use crate::{autopilot, damage, failover, groups, log_damage, world};

fn assert_replays(seed_count: u64, run_seed: fn(u64) -> Report) {
    if cfg!(not(tokio_unstable)) {
        return eprintln!(
            "SKIPPED the replay of seeds: use `cargo sim`. If you set RUSTFLAGS, add `--cfg tokio_unstable`"
        );
    }
    for seed in choose_seeds(seed_count) {
        eprintln!("to repeat this: {} -- --include-ignored", format_replay_command("replay::", seed));
        let alone = run_seed(seed);
        let disturbed = std::thread::scope(|scope| {
            let run = scope.spawn(|| run_seed(seed));
            // Besides keeping a core busy, this changes which ids the tasks of the run get.
            let runtime = crate::host::build_paused_runtime(0, Default::default());
            while !run.is_finished() {
                runtime.block_on(runtime.spawn(async {})).unwrap();
            }
            run.join().unwrap()
        });
        let pairs = alone.fingerprints.iter().zip(&disturbed.fingerprints);
        let same = pairs.take_while(|(one, other)| one == other).last();
        assert!(alone.messages > 0, "nothing happened");
        assert!(alone.fingerprints == disturbed.fingerprints, "the runs diverge after {same:?}:\n{alone}\n{disturbed}");
    }
}

#[test]
fn plain_cluster() {
    assert_replays(tenure_test_support::settings::short_or_long(1, 10), world::run_seed);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn with_failover() {
    assert_replays(2, failover::run_seed);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn with_damage() {
    assert_replays(2, damage::run_seed);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn with_log_damage() {
    assert_replays(2, log_damage::run_seed);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn with_groups() {
    assert_replays(2, groups::run_seed);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn with_a_lost_group() {
    assert_replays(2, groups::lost::run_seed);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn with_moves() {
    assert_replays(2, groups::moves::run_seed);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn with_autopilot() {
    assert_replays(2, autopilot::run_seed);
}
