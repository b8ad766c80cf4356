//! A latency histogram. Each bucket is at most an eighth as wide as the values in it.

/// Enough buckets for about five hours.
const BUCKETS: usize = 256;
/// The number of buckets per doubling.
const STEPS: u64 = 8;
const STEPS_BITS: u32 = STEPS.trailing_zeros();

#[derive(Debug, Clone)]
pub(super) struct LatencyHistogram(Box<[u32; BUCKETS]>);

impl Default for LatencyHistogram {
    fn default() -> Self {
        Self(Box::new([0; BUCKETS]))
    }
}

impl LatencyHistogram {
    pub(super) fn add(&mut self, us: u64) {
        let bucket = &mut self.0[bucket_index(us)];
        *bucket = bucket.saturating_add(1);
    }

    /// Returns the non-empty buckets as (upper bound in microseconds, count).
    pub(super) fn buckets(&self) -> Vec<(u64, u64)> {
        let filled = self.0.iter().enumerate().filter(|(_, count)| **count > 0);
        filled.map(|(at, count)| (bucket_upper_bound(at), u64::from(*count))).collect()
    }
}

fn bucket_index(us: u64) -> usize {
    if us < STEPS {
        return usize::try_from(us).unwrap_or(0);
    }
    let doubling = us.ilog2() - STEPS_BITS;
    let step = (us >> doubling) - STEPS;
    usize::try_from(u64::from(doubling + 1) * STEPS + step).unwrap_or(BUCKETS).min(BUCKETS - 1)
}

fn bucket_upper_bound(bucket: usize) -> u64 {
    let bucket = u64::try_from(bucket).unwrap_or(0);
    if bucket < STEPS {
        return bucket;
    }
    ((bucket % STEPS + STEPS + 1) << (bucket / STEPS - 1)) - 1
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_bound_is_within_an_eighth_of_the_latency() {
        let times = (0..1_000_000).chain((20..34).map(|bits| (1 << bits) + 12_345));
        for us in times {
            let longest = bucket_upper_bound(bucket_index(us));
            assert!(us <= longest && longest - us <= us / 8, "{us} is told as {longest}");
        }
        assert_eq!(bucket_index(u64::MAX), BUCKETS - 1);
        let mut latencies = LatencyHistogram::default();
        [3, 3, 1_000].into_iter().for_each(|us| latencies.add(us));
        assert_eq!(latencies.buckets(), [(3, 2), (1_023, 1)]);
    }
}
