//! Rate limits whose rate and burst change while they are in use.

use super::support::Rig;
use proptest::prelude::*;
use tenure_model::log::{Command, Op, OpReply};
use tenure_model::{Caller, Rate};

const TEN_AN_HOUR: Rate = Rate { interval_ns: 360_000_000_000, burst: 10 };
const HUNDRED_A_SECOND: Rate = Rate { interval_ns: 10_000_000, burst: 100 };

fn new_rig_at_level(level: u32) -> Rig {
    let mut rig = Rig::new();
    rig.apply_command(Command::RaiseFeatureLevel { level }).unwrap();
    rig
}

/// Returns the permits that are left, or the milliseconds to wait.
fn take_permits(rig: &mut Rig, rate: Rate, cost: u64) -> Result<u64, u64> {
    let op = Op::RateTake { key: "r".into(), rate, cost, lease: rig.index as i64 };
    match rig.apply_ops(vec![op]).unwrap().results[0] {
        OpReply::RateTake { allowed: true, remaining, .. } => Ok(remaining),
        OpReply::RateTake { retry_after_ms, .. } => Err(retry_after_ms),
        ref other => panic!("{other:?}"),
    }
}

#[test]
fn a_raised_limit_still_counts_the_permits_that_were_taken() {
    let mut rig = new_rig_at_level(4);
    assert_eq!(take_permits(&mut rig, TEN_AN_HOUR, 1), Ok(9));
    assert_eq!(take_permits(&mut rig, HUNDRED_A_SECOND, 1), Ok(98));
}

#[test]
fn rate_limit_below_level_4_behaves_like_release_0_2() {
    let mut rig = new_rig_at_level(3);
    assert_eq!(take_permits(&mut rig, TEN_AN_HOUR, 1), Ok(9));
    assert_eq!(take_permits(&mut rig, HUNDRED_A_SECOND, 1), Err(10));
    let stored = rig.machine.reader().view().get(&Caller::System, &"r".into(), 0).unwrap().unwrap();
    assert_eq!(stored.value, "1360000000000");
    rig.apply_command(Command::RaiseFeatureLevel { level: 4 }).unwrap();
    assert_eq!(take_permits(&mut rig, TEN_AN_HOUR, 0), Ok(9));
    assert_eq!(take_permits(&mut rig, HUNDRED_A_SECOND, 1), Ok(99));
}

fn arbitrary_rate() -> impl Strategy<Value = Rate> {
    (1_000_u64..10_000, 1_u32..9, 1_u64..6)
        .prop_map(|(digits, scale, burst)| Rate { interval_ns: digits * 10_u64.pow(scale), burst })
}

proptest! {
    #[test]
    fn single_client_gets_its_permit_after_the_retry_delay(steps in prop::collection::vec((arbitrary_rate(), 0_u64..6, 0_u64..50), 1..20)) {
        let mut rig = new_rig_at_level(4);
        for (rate, cost, pause_ms) in steps {
            rig.now_ms += pause_ms;
            // A cost of 0 takes nothing, and reports the wait for one permit.
            let Err(wait_ms) = take_permits(&mut rig, rate, cost.min(rate.burst)) else { continue };
            rig.now_ms += wait_ms - 1;
            prop_assert_eq!(take_permits(&mut rig, rate, cost.clamp(1, rate.burst)), Err(1));
            rig.now_ms += 1;
            prop_assert!(take_permits(&mut rig, rate, cost.clamp(1, rate.burst)).is_ok());
        }
    }

    #[test]
    fn an_unchanged_limit_decides_alike_at_both_levels(rate in arbitrary_rate(), pauses in prop::collection::vec(0_u64..500, 1..20)) {
        let (mut old, mut new) = (new_rig_at_level(3), new_rig_at_level(4));
        for pause_ms in pauses {
            old.now_ms += pause_ms;
            new.now_ms += pause_ms;
            prop_assert_eq!(take_permits(&mut old, rate, 1), take_permits(&mut new, rate, 1));
        }
    }
}
