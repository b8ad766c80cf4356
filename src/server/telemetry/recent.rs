//! Gauges of the last few minutes, for `doctor`. It has no history of its own, and totals since the start hide a disk
//! or a link that has only just become slow. This module must not know what counts as slow.

use super::sampled::{encode_gauge, encode_labelled_series, register_scrape_callback};
use super::totals::DurationSum;
use parking_lot::Mutex;
use prometheus_client::encoding::EncodeMetric;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

const READ_INTERVAL: Duration = Duration::from_secs(5);
/// Ten minutes of readings.
const READINGS_MAX: usize = 120;
/// A mean reaches back only as far as it must to cover this many durations.
const DURATIONS_MIN: f64 = 3.0;

/// The running totals at one moment.
#[derive(Debug, Default)]
pub struct Reading {
    pub leader_changes: u64,
    pub refusals: u64,
    pub mass_expired_leases: u64,
    /// By group.
    pub flushes: BTreeMap<u64, DurationSum>,
    /// By the peer's name.
    pub round_trips: BTreeMap<String, DurationSum>,
}

/// Registers the gauges, and returns the task that keeps their history.
pub fn register<F>(registry: &mut Registry, read: F) -> impl Future<Output = ()> + use<F>
where
    F: Fn() -> Reading + Clone + Send + Sync + 'static,
{
    let newest_first = Arc::new(Mutex::new(VecDeque::from([Reading::default()])));
    let (history, read_now) = (newest_first.clone(), read.clone());
    register_scrape_callback(registry, move |encoder| {
        let (now, history) = (read_now(), history.lock());
        let changes = now.leader_changes.saturating_sub(history.back().map_or(0, |oldest| oldest.leader_changes));
        encode_gauge(encoder, "tenure_recent_leader_changes", "Leader changes in the last ten minutes", changes)?;

        let refusals = now.refusals.saturating_sub(history.back().map_or(0, |oldest| oldest.refusals));
        let help = "Requests refused, and watchers cut off, for lack of memory or connections in the last ten minutes";
        encode_gauge(encoder, "tenure_recent_refusals", help, refusals)?;

        let expired =
            now.mass_expired_leases.saturating_sub(history.back().map_or(0, |oldest| oldest.mass_expired_leases));
        let help = "Leases that expired together with many others in the last ten minutes";
        encode_gauge(encoder, "tenure_recent_mass_expired_leases", help, expired)?;

        let flushes = now.flushes.iter().map(|(group, sum)| {
            compute_latest_mean(*sum, history.iter().map(|then| then.flushes.get(group).copied().unwrap_or_default()))
        });
        let slowest = ConstGauge::new(flushes.fold(0.0, f64::max));
        let help = "Mean time of the latest log flushes in the slowest group, or 0 after ten minutes without one";
        slowest.encode(encoder.encode_descriptor(
            "tenure_recent_fsync_seconds",
            help,
            None,
            slowest.metric_type(),
        )?)?;

        let round_trips = now.round_trips.iter().map(|(peer, sum)| {
            let earlier = history.iter().map(|then| then.round_trips.get(peer).copied().unwrap_or_default());
            (peer, ConstGauge::new(compute_latest_mean(*sum, earlier)))
        });
        let help = "Mean round-trip time of the latest heartbeats, or 0 after ten minutes without one";
        encode_labelled_series(encoder, "tenure_recent_round_trip_seconds", help, "peer", round_trips)
    });
    async move {
        loop {
            tokio::time::sleep(READ_INTERVAL).await;
            let (reading, mut history) = (read(), newest_first.lock());
            history.push_front(reading);
            history.truncate(READINGS_MAX);
        }
    }
}

/// Returns 0 if nothing was added since the oldest reading.
fn compute_latest_mean(now: DurationSum, newest_first: impl Iterator<Item = DurationSum>) -> f64 {
    let mut mean = 0.0;
    for then in newest_first.filter(|then| then.count < now.count) {
        mean = (now.seconds - then.seconds) / (now.count - then.count);
        if now.count - then.count >= DURATIONS_MIN {
            break;
        }
    }
    mean
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_fast_past_does_not_hide_a_few_slow_durations() {
        let sums = [(9_004.0, 10.0), (9_003.0, 9.5), (9_000.0, 9.0), (0.0, 0.0)];
        let sums = sums.map(|(count, seconds)| DurationSum { count, seconds });
        let means = [4, 2, 1].map(|readings| compute_latest_mean(sums[0], sums.into_iter().take(readings)));
        assert_eq!(means.to_vec(), [0.25, 0.5, 0.0]);
    }
}
