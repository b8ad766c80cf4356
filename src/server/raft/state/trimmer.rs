//! Removes compacted history in the background. As long as it keeps up, its steps are so short that no request waits
//! for one.
//!
//! A step holds the machine's lock only to update the index. The number of records per step adapts to how long that
//! takes, above a minimum that grows while the trimmer is behind. It must not decide what is compacted: a log entry
//! does that.

use crate::state::applier::Applier;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock, TaskSet};
use tenure_machine::{Readers, TrimStep};
use tenure_model::namespace::DEFAULT_ID;
use tenure_model::{Fault, NamespaceId};

/// The minimum number of records per step. With fewer, the same blocks would be read again and again.
const BUDGET_MIN: usize = 512;
const BUDGET_MAX: usize = 8192;
/// The minimum budget doubles after this many consecutive steps. Under a load that makes every step wait for the lock,
/// small steps would never catch up.
const BEHIND_STEPS: u32 = 16;
const LOCK_TIME_HIGH: Duration = Duration::from_millis(4);
const LOCK_TIME_LOW: Duration = Duration::from_millis(1);
/// The pause after a step that took no lock, so that the engine can catch up.
const PAUSE: Duration = Duration::from_millis(1);
/// The pause when there was nothing to trim.
const IDLE_PAUSE: Duration = Duration::from_millis(500);

pub(crate) async fn run(applier: Arc<Applier>, clock: Arc<dyn Clock>, tasks: TaskSet) {
    let (mut budget, mut behind, mut after) = (BUDGET_MIN, 0u32, DEFAULT_ID);
    loop {
        let step = {
            let (applier, clock) = (applier.clone(), clock.clone());
            move || {
                applier.drop_retired_stores();
                let (namespace, step) = trim_next_namespace(applier.readers(), after, budget)
                    .map_err(|fault| applier.report_fatal(fault))?;
                let mut held = Duration::ZERO;
                if let TrimStep::Index(compacted) = &step {
                    let mut machine = applier.lock_machines();
                    let begun = clock.monotonic();
                    let trimmed = machine.trim_index(namespace, compacted);
                    drop(machine);
                    held = clock.monotonic().saturating_sub(begun);
                    match trimmed {
                        // This lets the space of the removed versions be reclaimed. Under the lock, it would hold up
                        // apply.
                        Some(trimmed) => trimmed.finish(),
                        // A blockage lasts until a repair or a snapshot ends it, so there is no point in retrying soon.
                        None if applier.health.get().is_blocked() => held = IDLE_PAUSE,
                        // The namespace was deleted, or is applying a long command.
                        None => held = PAUSE,
                    }
                }
                Ok::<_, std::io::Error>((namespace, step, held))
            }
        };
        // A fault or a panic has already been reported, so stop trimming.
        let Some(Ok((namespace, step, held))) = tasks.run_blocking(step).await else { return };
        after = namespace;

        let pause = match step {
            TrimStep::Index(_) => {
                behind = behind.saturating_add(1);
                budget = adjust_budget(budget, held, behind);
                // Leave the lock to apply for as long as we held it. Reading the records took time too.
                held
            }
            TrimStep::More => PAUSE,
            TrimStep::Rest => {
                behind = 0;
                IDLE_PAUSE
            }
        };
        tokio::time::sleep(pause).await;
    }
}

/// Runs one step for the next namespace that has work, in round-robin order.
fn trim_next_namespace(readers: &Readers, after: NamespaceId, budget: usize) -> Result<(NamespaceId, TrimStep), Fault> {
    let ids = readers.ids();
    let (former, later) = ids.split_at(ids.partition_point(|id| *id <= after));
    for id in later.iter().chain(former) {
        let step = readers.get(*id).map_or(Ok(TrimStep::Rest), |reader| reader.trim(budget));
        match step {
            Ok(TrimStep::Rest) => {}
            // That block now waits for repair.
            Err(fault) if fault.is_value_damaged() => {}
            step => return Ok((*id, step?)),
        }
    }
    Ok((after, TrimStep::Rest))
}

fn adjust_budget(budget: usize, held: Duration, behind: u32) -> usize {
    let least = BUDGET_MIN.saturating_mul(1 << (behind / BEHIND_STEPS).min(8)).min(BUDGET_MAX);
    let next = if held > LOCK_TIME_HIGH {
        budget / 2
    } else if held < LOCK_TIME_LOW {
        budget * 2
    } else {
        budget
    };
    next.clamp(least, BUDGET_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budget_adapts_to_lock_time_within_bounds() {
        assert_eq!(adjust_budget(2048, Duration::from_millis(9), 1), 1024);
        assert_eq!(adjust_budget(BUDGET_MIN, Duration::from_millis(9), 1), BUDGET_MIN);
        assert_eq!(adjust_budget(1024, Duration::from_micros(10), 1), 2048);
        assert_eq!(adjust_budget(BUDGET_MAX, Duration::from_micros(10), 1), BUDGET_MAX);
        assert_eq!(adjust_budget(1024, Duration::from_millis(2), 1), 1024);
    }

    #[test]
    fn minimum_budget_grows_while_the_trimmer_is_behind() {
        let long = Duration::from_millis(50);
        assert_eq!(adjust_budget(BUDGET_MIN, long, BEHIND_STEPS - 1), BUDGET_MIN);
        assert_eq!(adjust_budget(BUDGET_MIN, long, BEHIND_STEPS), 2 * BUDGET_MIN);
        assert_eq!(adjust_budget(BUDGET_MIN, long, 4 * BEHIND_STEPS), BUDGET_MAX);
        assert_eq!(adjust_budget(BUDGET_MIN, long, u32::MAX), BUDGET_MAX);
    }
}
