//! Reads the running totals of counters and histograms, so that a sampler can take their differences. The code that
//! records them does no extra work for this. It must not know what is counted.

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::time::Duration;

/// The totals of one or more operations.
#[derive(Debug, Default)]
pub struct RequestTotals {
    pub requests: u64,
    /// Requests that failed through the server's fault.
    pub errors: u64,
    pub durations: Durations,
}

impl RequestTotals {
    pub fn add(&mut self, other: Self) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.durations.add(other.durations);
    }
}

/// The library reveals a histogram's contents only in the text format.
fn encode_histogram(histogram: &Histogram) -> String {
    let (mut registry, mut text) = (Registry::default(), String::new());
    registry.register("durations", "", histogram.clone());
    // Writing to a string cannot fail.
    encode(&mut text, &registry).ok();
    text
}

/// The number of durations in a histogram, and their sum.
#[derive(Debug, Clone, Copy, Default)]
pub struct DurationSum {
    pub(super) count: f64,
    pub(super) seconds: f64,
}

impl DurationSum {
    pub fn from_histogram(histogram: &Histogram) -> Self {
        let text = encode_histogram(histogram);
        let read = |name| text.lines().find_map(|line| line.strip_prefix(name)?.parse().ok()).unwrap_or(0.0);
        Self { count: read("durations_count "), seconds: read("durations_sum ") }
    }
}

/// Durations above `from_us`, up to and including `to_us`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Bucket {
    from_us: u64,
    to_us: u64,
}

/// The number of durations in each bucket. Buckets may overlap, because histograms with different bounds are added up.
#[derive(Debug, Default)]
pub struct Durations(BTreeMap<Bucket, u64>);

impl Durations {
    /// Reads a histogram of seconds.
    pub fn from_histogram(histogram: &Histogram) -> Self {
        let text = encode_histogram(histogram);
        let (mut buckets, mut from_us, mut below) = (BTreeMap::new(), 0, 0);
        for (bound, count) in text.lines().filter_map(|line| line.split_once("{le=\"")?.1.split_once("\"} ")) {
            let bound = bound.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
            // Durations beyond the last bound count as just above it.
            let to_us = bound.and_then(|bound| u64::try_from(bound.as_micros()).ok()).unwrap_or(0).max(from_us + 1);
            let count: u64 = count.parse().unwrap_or(below);
            buckets.insert(Bucket { from_us, to_us }, count.saturating_sub(below));
            (from_us, below) = (to_us, count);
        }
        Self(buckets)
    }

    /// Counts the durations above `bound`, which must be 0 or a bound of the histogram's buckets.
    pub fn count_above(&self, bound: Duration) -> u64 {
        let above = self.0.iter().filter(|(bucket, _)| Duration::from_micros(bucket.from_us) >= bound);
        above.map(|(_, count)| count).sum()
    }

    pub fn add(&mut self, other: Self) {
        other.0.into_iter().for_each(|(bucket, count)| *self.0.entry(bucket).or_default() += count);
    }

    /// Estimates the 99th percentile of the durations that were added since `earlier`. Like Prometheus, it assumes that
    /// they are spread evenly within a bucket. Returns `None` if there are none.
    pub fn estimate_p99_us_since(&self, earlier: &Self) -> Option<u64> {
        let added = |(bucket, count): (&Bucket, &u64)| {
            let count = count.saturating_sub(earlier.0.get(bucket).copied().unwrap_or(0));
            (count > 0).then_some((*bucket, u128::from(count)))
        };
        let added: Vec<(Bucket, u128)> = self.0.iter().filter_map(added).collect();
        let total: u128 = added.iter().map(|(_, count)| count).sum();
        let count_hundredths_up_to = |limit_us: u64| -> u128 {
            let share = |&(Bucket { from_us, to_us }, count): &(Bucket, u128)| {
                count * 100 * u128::from(limit_us.clamp(from_us, to_us) - from_us) / u128::from(to_us - from_us)
            };
            added.iter().map(share).sum()
        };
        let (mut low, mut high) = (0, added.iter().map(|(bucket, _)| bucket.to_us).max()?);
        while low < high {
            let middle = low.midpoint(high);
            if count_hundredths_up_to(middle) >= total * 99 { high = middle } else { low = middle + 1 }
        }
        Some(high)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_percentile_covers_only_what_was_added() {
        let histogram = Histogram::new([0.001, 0.002, 1.0]);
        histogram.observe(0.5);
        let earlier = Durations::from_histogram(&histogram);
        assert_eq!(earlier.estimate_p99_us_since(&earlier), None);
        (0..100).for_each(|_| histogram.observe(0.0015));
        assert_eq!(Durations::from_histogram(&histogram).estimate_p99_us_since(&earlier), Some(1_990));
        (0..100).for_each(|_| histogram.observe(7.0));
        assert_eq!(Durations::from_histogram(&histogram).estimate_p99_us_since(&earlier), Some(1_000_001));
    }

    #[test]
    fn a_duration_at_a_bound_is_not_above_it() {
        let histogram = Histogram::new(crate::SECONDS);
        [0.00001, 0.1, 0.2, 1.0, 2.0, 60.0].into_iter().for_each(|seconds| histogram.observe(seconds));
        let durations = Durations::from_histogram(&histogram);
        assert_eq!([0, 100, 1_000].map(|ms| durations.count_above(Duration::from_millis(ms))), [6, 4, 2]);
    }

    #[test]
    fn histograms_with_different_bounds_add_up() {
        let (fine, coarse) = (Histogram::new([0.0001, 0.001]), Histogram::new([0.01]));
        (0..98).for_each(|_| fine.observe(0.00005));
        (0..2).for_each(|_| coarse.observe(0.008));
        let mut both = Durations::from_histogram(&fine);
        both.add(Durations::from_histogram(&coarse));
        assert_eq!(both.estimate_p99_us_since(&Durations::default()), Some(5_000));
    }
}
