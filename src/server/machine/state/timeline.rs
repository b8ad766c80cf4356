//! Tracks when history was written, and how many bytes of it compaction could free.
//!
//! Invariants: buckets ascend by revision and by time. Each covers the revisions from its own first up to the next
//! bucket's first. `bytes` is the sum over all buckets. The quota depends on the timeline, so it is replicated state:
//! only elapsed time and revisions decide when buckets are opened, merged and released.

use imbl::Vector;
use serde::{Deserialize, Serialize};
use tenure_model::Revision;

/// The maximum number of buckets. At the limit neighbours are merged, which makes ages coarser.
const BUCKETS_MAX: usize = 8192;
const GRAIN_MIN_MS: u64 = 1000;
/// The maximum size of a bucket, or `1 / BUCKET_SHARE` of the total if that is more. History is freed in whole buckets.
const BUCKET_BYTES_MAX: u64 = 4 << 20;
const BUCKET_SHARE: u64 = 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Bucket {
    first: Revision,
    /// Elapsed time of the first and of the last revision in it.
    first_ms: u64,
    last_ms: u64,
    /// Logical bytes that these revisions superseded, their tombstones included.
    bytes: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Timeline {
    buckets: Vector<Bucket>,
    bytes: u64,
    grain_ms: u64,
}

impl Default for Timeline {
    fn default() -> Self {
        Self { buckets: Vector::new(), bytes: 0, grain_ms: GRAIN_MIN_MS }
    }
}

impl Timeline {
    /// Superseded bytes that have not been released.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Whether nothing was ever written, or everything has been compacted.
    pub(crate) fn is_empty(&self) -> bool {
        self.buckets.is_empty()
    }

    /// Records that `revision` superseded `bytes`. `by_size` also caps the size of a bucket, which applies from
    /// `levels::TIMELINE_BY_SIZE` on.
    pub(crate) fn record_revision(&mut self, revision: Revision, now_ms: u64, bytes: u64, by_size: bool) {
        self.bytes += bytes;
        let bytes_max = self.bucket_bytes_max(by_size);
        if let Some(last) = self.buckets.back_mut()
            && now_ms < last.first_ms.saturating_add(self.grain_ms)
            && last.bytes.saturating_add(bytes) <= bytes_max
        {
            last.last_ms = now_ms;
            last.bytes += bytes;
            return;
        }
        self.buckets.push_back(Bucket { first: revision, first_ms: now_ms, last_ms: now_ms, bytes });
        while self.buckets.len() > BUCKETS_MAX {
            self.merge_buckets(by_size);
        }
    }

    fn bucket_bytes_max(&self, by_size: bool) -> u64 {
        if by_size { BUCKET_BYTES_MAX.max(self.bytes / BUCKET_SHARE) } else { u64::MAX }
    }

    /// Doubles the time span of a bucket and merges neighbours. At most `BUCKET_SHARE` pairs can be too large to merge,
    /// so the loop in `record_revision` terminates.
    fn merge_buckets(&mut self, by_size: bool) {
        let bytes_max = self.bucket_bytes_max(by_size);
        self.grain_ms = self.grain_ms.saturating_mul(2);
        let mut merged: Vec<Bucket> = Vec::with_capacity(BUCKETS_MAX);
        for bucket in &self.buckets {
            match merged.last_mut() {
                Some(last)
                    if bucket.first_ms < last.first_ms.saturating_add(self.grain_ms)
                        && last.bytes.saturating_add(bucket.bytes) <= bytes_max =>
                {
                    last.last_ms = bucket.last_ms;
                    last.bytes += bucket.bytes;
                }
                _ => merged.push(*bucket),
            }
        }
        self.buckets = merged.into_iter().collect();
    }

    /// Releases the buckets whose revisions are all at or below `compacted`.
    pub(crate) fn release_compacted(&mut self, compacted: Revision, current: Revision) {
        while let Some(front) = self.buckets.front().copied() {
            if self.bucket_last_revision(0, current) > compacted {
                break;
            }
            self.bytes -= front.bytes;
            self.buckets.pop_front();
        }
        if self.buckets.len() < BUCKETS_MAX / 4 {
            self.grain_ms = (self.grain_ms / 2).max(GRAIN_MIN_MS);
        }
    }

    /// The last revision of a bucket.
    fn bucket_last_revision(&self, at: usize, current: Revision) -> Revision {
        self.buckets.get(at + 1).map_or(current, |next| next.first - 1)
    }

    /// Returns the revision to compact to so that history takes at most `bytes`, or `None` if it already fits.
    pub(crate) fn compaction_target_for_size(&self, bytes: u64, current: Revision) -> Option<Revision> {
        let mut left = bytes;
        for (at, bucket) in self.buckets.iter().enumerate().rev() {
            match left.checked_sub(bucket.bytes) {
                Some(rest) => left = rest,
                None => return Some(self.bucket_last_revision(at, current)),
            }
        }
        None
    }

    /// Returns the newest revision known to have been reached by elapsed time `at_ms`.
    pub(crate) fn revision_at_time(&self, at_ms: u64, current: Revision) -> Option<Revision> {
        let after = match self.buckets.binary_search_by(|bucket| {
            if bucket.first_ms <= at_ms { std::cmp::Ordering::Less } else { std::cmp::Ordering::Greater }
        }) {
            Ok(at) | Err(at) => at,
        };
        let at = after.checked_sub(1)?;
        let bucket = self.buckets.get(at)?;
        Some(if bucket.last_ms <= at_ms { self.bucket_last_revision(at, current) } else { bucket.first })
    }

    /// Returns the earliest elapsed time by which `oldest`, the oldest retained revision, is known to have been reached.
    pub(crate) fn find_start_time(&self, oldest: Revision) -> Option<u64> {
        self.buckets.front().map(|bucket| if bucket.first >= oldest { bucket.first_ms } else { bucket.last_ms })
    }

    /// Checks the invariants that a damaged image could violate.
    pub(crate) fn is_valid(&self) -> bool {
        let rising = self.buckets.iter().zip(self.buckets.iter().skip(1));
        let sum = self.buckets.iter().try_fold(0u64, |sum, bucket| sum.checked_add(bucket.bytes));
        sum == Some(self.bytes)
            && self.buckets.len() <= BUCKETS_MAX
            && self.grain_ms >= GRAIN_MIN_MS
            && rising.into_iter().all(|(a, b)| a.first < b.first && a.first_ms <= b.first_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_buckets_are_released() {
        let mut timeline = Timeline::default();
        timeline.record_revision(2, 10_000, 5, false);
        timeline.record_revision(3, 10_500, 7, false);
        timeline.record_revision(4, 11_000, 11, false);
        assert_eq!(timeline.bytes(), 23);
        timeline.release_compacted(2, 4);
        assert_eq!(timeline.bytes(), 23, "revision 3 lies in the first bucket too");
        timeline.release_compacted(3, 4);
        assert_eq!(timeline.bytes(), 11);
        timeline.release_compacted(4, 4);
        assert_eq!(timeline.bytes(), 0);
        assert!(timeline.is_valid());
    }

    #[test]
    fn revision_at_a_time_is_never_too_new() {
        let mut timeline = Timeline::default();
        for revision in 2..100 {
            timeline.record_revision(revision, 400 * revision.cast_unsigned(), 1, false);
        }
        assert_eq!(timeline.revision_at_time(799, 99), None);
        for at_ms in 800_u64..50_000 {
            let exact = (at_ms / 400).min(99).cast_signed();
            let found = timeline.revision_at_time(at_ms, 99).unwrap();
            assert!(found <= exact && found >= exact - 2, "{found} at {at_ms}, not {exact}");
        }
    }

    #[test]
    fn many_buckets_become_coarser_and_keep_the_sum() {
        let mut timeline = Timeline::default();
        for second in 0..40_000_i64 {
            timeline.record_revision(second + 2, 1000 * second.cast_unsigned(), 3, false);
        }
        assert!(timeline.is_valid());
        assert_eq!(timeline.bytes(), 120_000);
        let found = timeline.revision_at_time(20_000_500, 40_001).unwrap();
        assert!((19_990..=20_002).contains(&found), "{found}");
        timeline.release_compacted(40_001, 40_001);
        assert_eq!(timeline.bytes(), 0);
    }

    #[test]
    fn write_burst_after_a_month_can_be_released_in_parts() {
        let mut timeline = Timeline::default();
        let month: i64 = 30 * 24 * 360;
        for step in 0..month {
            timeline.record_revision(step + 2, 10_000 * step.cast_unsigned(), 100, true);
        }
        assert!(timeline.buckets.len() <= BUCKETS_MAX && timeline.grain_ms > 100_000);
        let now_ms = 10_000 * month.cast_unsigned();
        for step in 0..1024 {
            timeline.record_revision(month + 2 + step, now_ms, 1 << 20, true);
        }
        let current = month + 1025;
        assert!(timeline.is_valid());
        assert_eq!(timeline.compaction_target_for_size(u64::MAX, current), None);
        let oldest = timeline.compaction_target_for_size(512 << 20, current).unwrap();
        timeline.release_compacted(oldest, current);
        let kept = timeline.bytes() >> 20;
        assert!((508..=512).contains(&kept), "{kept} MiB are left");
    }

    #[test]
    fn large_buckets_are_still_merged_at_the_bucket_limit() {
        let mut timeline = Timeline::default();
        for step in 0..40_000_i64 {
            timeline.record_revision(step + 2, 1000 * step.cast_unsigned(), 1 << 30, true);
        }
        assert!(timeline.is_valid());
        assert_eq!(timeline.bytes(), 40_000 << 30);
    }
}
