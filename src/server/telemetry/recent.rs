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

/// What has happened in the last ten minutes.
#[derive(Debug)]
pub struct RecentSample {
    pub leader_changes: u64,
    pub refusals: u64,
    pub mass_expired_leases: u64,
    /// The mean time of the latest flushes in the slowest group.
    pub flush_seconds: f64,
    /// The mean time of the latest heartbeats, by the peer's name.
    pub round_trip_seconds: BTreeMap<String, f64>,
}

/// The readings of the last ten minutes, newest first. Clones share them.
#[derive(Debug, Clone)]
pub struct History(Arc<Mutex<VecDeque<Reading>>>);

impl Default for History {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(VecDeque::from([Reading::default()]))))
    }
}

impl History {
    /// Runs until stopped.
    pub async fn record_readings(self, read: impl Fn() -> Reading) {
        loop {
            tokio::time::sleep(READ_INTERVAL).await;
            let (reading, mut history) = (read(), self.0.lock());
            history.push_front(reading);
            history.truncate(READINGS_MAX);
        }
    }

    pub fn compare_with(&self, now: &Reading) -> RecentSample {
        let history = self.0.lock();
        let count_added = |total: fn(&Reading) -> u64| total(now).saturating_sub(history.back().map_or(0, total));
        let flushes = now.flushes.iter().map(|(group, sum)| {
            compute_latest_mean(*sum, history.iter().map(|then| then.flushes.get(group).copied().unwrap_or_default()))
        });
        let round_trips = now.round_trips.iter().map(|(peer, sum)| {
            let earlier = history.iter().map(|then| then.round_trips.get(peer).copied().unwrap_or_default());
            (peer.clone(), compute_latest_mean(*sum, earlier))
        });
        RecentSample {
            leader_changes: count_added(|reading| reading.leader_changes),
            refusals: count_added(|reading| reading.refusals),
            mass_expired_leases: count_added(|reading| reading.mass_expired_leases),
            flush_seconds: flushes.fold(0.0, f64::max),
            round_trip_seconds: round_trips.collect(),
        }
    }
}

/// Registers the gauges. Call it once per registry. `sample` is called at each scrape.
pub fn register(registry: &mut Registry, sample: impl Fn() -> RecentSample + Send + Sync + 'static) {
    register_scrape_callback(registry, move |encoder| {
        let recent = sample();
        let help = "Leader changes in the last ten minutes";
        encode_gauge(encoder, "tenure_recent_leader_changes", help, recent.leader_changes)?;
        let help = "Requests refused, and watchers cut off, for lack of memory or connections in the last ten minutes";
        encode_gauge(encoder, "tenure_recent_refusals", help, recent.refusals)?;
        let help = "Leases that expired together with many others in the last ten minutes";
        encode_gauge(encoder, "tenure_recent_mass_expired_leases", help, recent.mass_expired_leases)?;

        let slowest = ConstGauge::new(recent.flush_seconds);
        let help = "Mean time of the latest log flushes in the slowest group, or 0 after ten minutes without one";
        slowest.encode(encoder.encode_descriptor(
            "tenure_recent_fsync_seconds",
            help,
            None,
            slowest.metric_type(),
        )?)?;

        let round_trips = recent.round_trip_seconds.iter().map(|(peer, seconds)| (peer, ConstGauge::new(*seconds)));
        let help = "Mean round-trip time of the latest heartbeats, or 0 after ten minutes without one";
        encode_labelled_series(encoder, "tenure_recent_round_trip_seconds", help, "peer", round_trips)
    });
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
