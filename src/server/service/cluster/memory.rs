//! Decides whether this member has memory to grow, and whether it can afford a large delete.
//!
//! A member that is killed for lack of memory would be killed again when it applies the same entries at its restart. So
//! a write is refused before it is proposed. It must not measure memory, and apply never depends on it.

use super::memory_pools::Pools;
use crate::cluster::capacity::Resource;
use crate::rules::cache::SchemaCache;
use crate::watch::buffers::WatchBuffers;
use crate::{Memory, Service};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::log::{Op, Txn};
use tenure_model::{KeyRange, Rejection};
use tenure_telemetry::memory::MemoryUse;

/// Growth stops at `STOP_PERCENT` of the limit, and goes on below `WARN_PERCENT`.
const WARN_PERCENT: u64 = 80;
const STOP_PERCENT: u64 = 85;
/// Deleting scattered keys frees memory that the member can use again, but cannot return to the system. So growth also
/// goes on once the data has shrunk to `SHRUNK_PERCENT`, until it has its former size or the use reaches `HARD_PERCENT`.
const SHRUNK_PERCENT: u64 = 90;
const HARD_PERCENT: u64 = 97;
/// About what an entry of the index or of another table takes, and the share of its size that an old version takes.
const ENTRY_BYTES: u64 = 250;
const HISTORY_SHARE: u64 = 16;
/// What each deleted key takes until its delete has been applied and published.
const DELETE_BYTES_PER_KEY: u64 = 700;
/// A delete of up to this many keys is never held back, so that there is always a way to shrink.
const DELETE_KEYS_MIN: u64 = 1_000;
/// Larger deletes may take the use up to this share of the limit. It is well below `HARD_PERCENT`, or the deletes that
/// make room could stop growth for good.
const DELETE_PERCENT: u64 = 92;
/// One that does not fit waits for this share of its timeout, because the deletes before it return their memory only
/// after a second or two.
const DELETE_WAIT_PERCENT: u32 = 75;
const DELETE_POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug)]
pub(crate) struct MemoryState {
    latest: Mutex<Option<MemoryUse>>,
    pressure: Mutex<Pressure>,
    pub(super) pools: Pools,
}

impl MemoryState {
    pub(crate) fn new(watch_buffers: Arc<WatchBuffers>, schemas: SchemaCache) -> Self {
        Self { latest: Mutex::default(), pressure: Mutex::default(), pools: Pools::new(watch_buffers, schemas) }
    }
}

#[derive(Debug, Default)]
struct Pressure {
    is_low: bool,
    /// The estimated size of the data when growth was first stopped, until the use falls below `WARN_PERCENT`.
    full_data_bytes: Option<u64>,
}

impl Pressure {
    fn update(&mut self, percent: u64, estimate_data_bytes: impl Fn() -> u64) {
        self.is_low = match self.full_data_bytes {
            _ if percent < WARN_PERCENT => {
                self.full_data_bytes = None;
                false
            }
            None if percent < STOP_PERCENT => false,
            None => {
                self.full_data_bytes = Some(estimate_data_bytes());
                true
            }
            Some(_) if percent >= HARD_PERCENT => true,
            Some(full) if self.is_low => estimate_data_bytes() >= full / 100 * SHRUNK_PERCENT,
            Some(full) => estimate_data_bytes() >= full,
        };
    }
}

impl Memory<'_> {
    /// Records the latest measurement, which is `None` if the member has no limit.
    pub fn note_use(self, memory: Option<MemoryUse>) {
        let previous = std::mem::replace(&mut *self.state.latest.lock(), memory);
        self.lend_spare_memory(memory);
        if self.is_near_limit() {
            self.recall_loan();
        }
        let mut pressure = self.state.pressure.lock();
        if previous.map(|memory| memory.limit_bytes) != memory.map(|memory| memory.limit_bytes) {
            pressure.full_data_bytes = None;
        }
        pressure.update(memory.map_or(0, MemoryUse::percent), || self.estimate_data_bytes());
        let (used, limit) = memory.map_or((0, 0), |memory| (memory.used_bytes, memory.limit_bytes));
        match (self.service.disk().set_low_on(Resource::Memory, pressure.is_low), pressure.is_low) {
            (false, true) => tracing::warn!(
                used,
                limit,
                "memory is nearly used up: writes that add data are refused unless most voters have enough"
            ),
            (true, false) => tracing::info!(used, limit, "this member has enough free memory again"),
            _ => {}
        }
    }

    /// Estimates the memory that the data of all replicas takes. It is only compared with an earlier estimate.
    fn estimate_data_bytes(self) -> u64 {
        let estimate_replica = |replica: &Service| -> u64 {
            let readers = replica.core.parts().consensus.readers().all();
            let stats = readers.values().map(|reader| reader.view().stats());
            stats
                .map(|stats| {
                    let entries = stats.indexed_keys + stats.leases + stats.idempotency_records;
                    entries * ENTRY_BYTES + stats.cached_value_bytes + stats.retained_bytes / HISTORY_SHARE
                })
                .sum()
        };
        self.service.groups().list_running().iter().chain([self.service]).map(estimate_replica).sum()
    }

    /// Returns the latest measurement, or `None` if the member has no limit.
    pub fn latest_use(self) -> Option<MemoryUse> {
        *self.state.latest.lock()
    }

    /// Returns whether the operator should be warned, and watches must give back what they have borrowed.
    pub(crate) fn is_near_limit(self) -> bool {
        self.latest_use().is_some_and(|memory| memory.percent() >= WARN_PERCENT)
    }

    /// Returns how much the member can grow before it is low on memory, or `None` if it has no limit.
    pub fn growth_bytes(self) -> Option<u64> {
        let MemoryUse { used_bytes, limit_bytes } = self.latest_use()?;
        Some((limit_bytes / 100 * STOP_PERCENT).saturating_sub(used_bytes))
    }

    /// Returns at most how many keys the range deletes of `txn` remove, if they are enough to need `wait_until_delete_fits`.
    pub(crate) fn count_large_delete(self, txn: &Txn) -> Option<u64> {
        Some(count_deleted_keys(txn, &|range| self.core.view().count_keys_in(range)))
            .filter(|keys| *keys > DELETE_KEYS_MIN)
    }

    /// Waits until this member has the memory to delete `keys` keys, or refuses.
    pub(crate) async fn wait_until_delete_fits(self, keys: u64, timeout: Duration) -> Result<(), Rejection> {
        let deadline = self.core.parts().clock.monotonic() + timeout * DELETE_WAIT_PERCENT / 100;
        while let Err(keys_max) = self.reserve_for_delete(keys) {
            if self.core.parts().clock.monotonic() >= deadline || self.core.shutdown_token().is_cancelled() {
                return Err(Rejection::TooLargeForMemory(format!(
                    "this member has too little memory left to delete more than {keys_max} keys at once. Delete narrower \
                     prefixes or ranges, and compact after each"
                )));
            }
            tokio::time::sleep(DELETE_POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Counts the delete's memory as used until the next measurement. The error is how many keys would fit.
    fn reserve_for_delete(self, keys: u64) -> Result<(), u64> {
        let Some(memory) = &mut *self.state.latest.lock() else { return Ok(()) };
        let fitting =
            (memory.limit_bytes / 100 * DELETE_PERCENT).saturating_sub(memory.used_bytes) / DELETE_BYTES_PER_KEY;
        if keys > fitting {
            return Err((fitting - fitting % DELETE_KEYS_MIN).max(DELETE_KEYS_MIN));
        }
        memory.used_bytes += keys * DELETE_BYTES_PER_KEY;
        Ok(())
    }
}

/// Returns at most how many keys the range deletes of a transaction remove.
fn count_deleted_keys(txn: &Txn, count_keys_in: &dyn Fn(&KeyRange) -> u64) -> u64 {
    let count = |op: &Op| match op {
        Op::Delete { range, .. } if range.single_key().is_none() => count_keys_in(range),
        Op::Txn(inner) => count_deleted_keys(inner, count_keys_in),
        _ => 0,
    };
    txn.success.iter().map(count).sum::<u64>().max(txn.failure.iter().map(count).sum())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes measurements of the use in percent and the size of the data. Returns whether memory is low after each.
    fn measure<const N: usize>(measurements: [(u64, u64); N]) -> [bool; N] {
        let mut pressure = Pressure::default();
        measurements.map(|(percent, data_bytes)| {
            pressure.update(percent, || data_bytes);
            pressure.is_low
        })
    }

    #[test]
    fn growth_stops_near_the_limit_and_goes_on_well_below_it() {
        let measured = measure([(84, 990), (85, 1000), (81, 1000), (79, 1000), (84, 1100), (85, 1100)]);
        assert_eq!(measured, [false, true, true, false, false, true]);
    }

    #[test]
    fn deleted_data_makes_room_even_if_its_memory_is_not_returned() {
        assert_eq!(
            measure([(85, 1000), (86, 950), (86, 800), (86, 950), (86, 1000)]),
            [true, true, false, false, true]
        );
        assert_eq!(measure([(85, 1000), (88, 500), (97, 600)]), [true, false, true], "unless it is not reused");
    }
}
