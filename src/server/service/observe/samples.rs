//! The last hour of a member's own figures, for the console's charts. It must not know how they are measured.

use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// Samples are taken at wall-clock multiples of this, so that those of different members line up.
pub const SAMPLE_INTERVAL_MS: u64 = 5_000;
const RETENTION_MS: u64 = 3_600_000;

/// The names of a sample's values. Their order is part of the peer protocol, so new ones are appended.
pub const SERIES: [&str; 15] = [
    "reads",
    "writes",
    "errors",
    "proposals",
    "read_p99_us",
    "write_p99_us",
    "fsync_p99_us",
    "apply_p99_us",
    "watch_streams",
    "keys",
    "leases",
    "data_bytes",
    "disk_bytes",
    "memory_bytes",
    "cpu_ms",
];

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Sample {
    /// The end of the interval that the sample describes.
    pub at_ms: u64,
    /// One value for each of `SERIES`, or `None` if nothing was observed. Another release may send more or fewer.
    pub values: Vec<Option<u64>>,
}

/// Samples in strictly ascending order of time.
#[derive(Debug, Default)]
pub(super) struct SampleHistory(VecDeque<Sample>);

impl SampleHistory {
    pub(crate) fn push(&mut self, sample: Sample) {
        // After the wall clock was set back, some samples lie in the future.
        self.0.retain(|kept| kept.at_ms < sample.at_ms && sample.at_ms - kept.at_ms < RETENTION_MS);
        self.0.push_back(sample);
    }

    pub(crate) fn list(&self) -> Vec<&Sample> {
        self.0.iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_history(steps: impl IntoIterator<Item = u64>) -> SampleHistory {
        let mut history = SampleHistory::default();
        steps.into_iter().for_each(|step| history.push(Sample { at_ms: step * SAMPLE_INTERVAL_MS, values: vec![] }));
        history
    }

    fn list_steps(history: &SampleHistory) -> Vec<u64> {
        history.list().iter().map(|sample| sample.at_ms / SAMPLE_INTERVAL_MS).collect()
    }

    #[test]
    fn only_the_last_hour_is_kept() {
        let history = build_history(1..=1_000);
        assert_eq!(list_steps(&history), (281..=1_000).collect::<Vec<_>>());
    }

    #[test]
    fn samples_stay_in_order_when_the_clock_is_set_back() {
        assert_eq!(list_steps(&build_history([1, 2, 3, 4, 3])), [1, 2, 3]);
    }
}
