//! Exactly once: increments are retried with idempotency keys until they are answered. The counter must equal the
//! number of acknowledged increments, plus at most those with an unknown outcome.

use super::replay::Replay;
use crate::ledger::Records;
use std::collections::BTreeSet;

pub(crate) fn check(book: &Records, replay: &Replay) -> Vec<String> {
    let mut found = Vec::new();
    for (key, counter) in &book.counters {
        let text =
            replay.version_at(key, replay.newest_revision()).map(|kv| String::from_utf8_lossy(&kv.value).into_owned());
        let value: u64 = text.and_then(|text| text.parse().ok()).unwrap_or(0);
        let acked = counter.acked.len() as u64;
        if value < acked || value > acked + counter.unknown_outcomes {
            found.push(format!(
                "exactly once: {key:?} is {value} after {acked} acknowledged and {} unsettled additions",
                counter.unknown_outcomes
            ));
        }
        let distinct: BTreeSet<i64> = counter.acked.iter().copied().collect();
        if distinct.len() != counter.acked.len() {
            found.push(format!("exactly once: two additions to {key:?} were answered with one value"));
        }
    }
    found
}
