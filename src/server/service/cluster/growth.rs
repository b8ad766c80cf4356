//! Limits how much this member admits between two measurements of its disk, so that no writer can outrun them.
//!
//! A write counts from its admission until a measurement that began after it had finished. Admitting one takes no lock
//! and no system call. This module must not know the disk, or what is written.

use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::{Notify, watch};

/// The disk space that is counted for each byte of a write. One byte of a small key uses up to twelve bytes in the log,
/// the history and the reserve together. The factor is higher than that, because several members admit writes at once.
const DISK_BYTES_PER_BYTE: u64 = 32;

#[derive(Debug)]
pub(super) struct GrowthAllowance {
    /// The bytes of all writes that were admitted, and of those that have finished.
    admitted_bytes: AtomicU64,
    finished_bytes: AtomicU64,
    /// Writes are admitted while `admitted_bytes` is below this. The last one may exceed it, so any write fits.
    limit_bytes: AtomicU64,
    pub(super) renewed: watch::Sender<()>,
    pub(super) used_up: Notify,
}

/// The bytes of the writes that had finished when a measurement began.
#[derive(Debug, Clone, Copy)]
pub struct MeasuredWrites(u64);

/// A write in progress.
#[derive(Debug)]
pub(crate) struct AdmittedGrowth<'a> {
    allowance: &'a GrowthAllowance,
    bytes: u64,
}

impl Drop for AdmittedGrowth<'_> {
    fn drop(&mut self) {
        self.allowance.finished_bytes.fetch_add(self.bytes, Ordering::Relaxed);
    }
}

impl Default for GrowthAllowance {
    /// There is no limit until the first measurement.
    fn default() -> Self {
        let (admitted_bytes, finished_bytes, renewed, used_up) = Default::default();
        Self { admitted_bytes, finished_bytes, limit_bytes: AtomicU64::new(u64::MAX), renewed, used_up }
    }
}

impl GrowthAllowance {
    pub(super) fn try_admit(&self, bytes: u64) -> Option<AdmittedGrowth<'_>> {
        let limit = self.limit_bytes.load(Ordering::Relaxed);
        let add = |admitted| (admitted < limit).then_some(admitted + bytes);
        let added = self.admitted_bytes.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
        added.is_ok().then(|| AdmittedGrowth { allowance: self, bytes })
    }

    pub(super) fn begin_measurement(&self) -> MeasuredWrites {
        MeasuredWrites(self.finished_bytes.load(Ordering::Relaxed))
    }

    /// Lets the writes that the measurement may have missed, and new ones, take `disk_bytes`.
    pub(super) fn renew(&self, MeasuredWrites(measured): MeasuredWrites, disk_bytes: u64) {
        self.limit_bytes.store(measured.saturating_add(disk_bytes / DISK_BYTES_PER_BYTE), Ordering::Relaxed);
        self.renewed.send_replace(());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn write_counts_until_a_measurement_begins_after_it_has_finished() {
        let allowance = GrowthAllowance::default();
        let renew = |began| allowance.renew(began, 100 * DISK_BYTES_PER_BYTE);
        renew(allowance.begin_measurement());
        drop(allowance.try_admit(99).unwrap());
        let large = allowance.try_admit(5_000).unwrap();
        assert!(allowance.try_admit(1).is_none());
        let began = allowance.begin_measurement();
        drop(large);
        renew(began);
        assert!(allowance.try_admit(1).is_none(), "the measurement may have missed the large write");
        renew(allowance.begin_measurement());
        assert!(allowance.try_admit(1).is_some());
    }
}
