//! Random calls, restarts and crashes against the naive model.

use super::harness::*;
use crate::simdisk::{SimDisk, Survivors};
use proptest::prelude::*;
use tenure_test_support::settings::short_or_long;

#[derive(Debug, Clone)]
enum Step {
    Call(Call),
    Close,
    Crash(u64),
    Kill,
}

fn arbitrary_step() -> impl Strategy<Value = Step> {
    let call = prop_oneof![
        8 => prop::collection::vec(prop_oneof![4 => 0..120_usize, 1 => 0..1500_usize], 1..5).prop_map(Call::Append),
        2 => Just(Call::Vote),
        2 => Just(Call::Committed),
        2 => (0..12_u64).prop_map(Call::Truncate),
        2 => prop_oneof![6 => 0..8_u64, 1 => 0..40_u64].prop_map(Call::Purge),
        6 => Just(Call::WriteGroup),
    ];
    prop_oneof![
        20 => call.prop_map(Step::Call),
        1 => Just(Step::Close),
        2 => any::<u64>().prop_map(Step::Crash),
        1 => Just(Step::Kill),
    ]
}

fn run_steps_against_model(steps: Vec<Step>, segment_bytes: u64, page: usize) {
    let disk = SimDisk::with_page_bytes(page);
    let mut driver = Driver::open(&disk, segment_bytes, None).unwrap();
    for step in steps {
        match step {
            Step::Call(call) => {
                driver.queue_call(&call);
                assert!(
                    model_from_wal(&driver.wal).has_same_state(driver.latest_model()),
                    "reads see every call at once"
                );
                continue;
            }
            Step::Close => driver.wal.close(),
            Step::Crash(seed) => {
                disk.crash(Survivors::Seeded(seed));
                driver.wal.close_without_flushing();
            }
            Step::Kill => {
                disk.restart_process();
                driver.wal.close_without_flushing();
            }
        }
        let again = Driver::open(&disk, segment_bytes, None).unwrap();
        driver.check_recovered(&again.wal).unwrap();
        driver = Driver { serial: driver.serial, ..again };
    }
    assert_eq!(driver.outcomes.lock().fatal, 0);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: short_or_long(40, 300), ..ProptestConfig::default() })]

    #[test]
    fn log_matches_model_across_restarts_and_crashes(
        steps in prop::collection::vec(arbitrary_step(), 1..80),
        segment_bytes in 1024..4096_u64,
        page in prop_oneof![Just(512_usize), Just(4096)],
    ) {
        run_steps_against_model(steps, segment_bytes, page);
    }
}
