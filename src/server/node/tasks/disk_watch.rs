//! Watches free disk space, so that growth is refused while there is still room to recover: for deletes, compaction,
//! snapshots and a restart. The reserve is what the replicas need for that, plus a margin.

use crate::config::Settings;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock, TaskSet};
use tenure_model::limits::DISK_RESERVE_BYTES_DEFAULT;
use tenure_raft::{Consensus, SpaceNeed};
use tenure_service::cluster::capacity::Headroom;
use tenure_service::{DiskSpace, Service};
use tenure_telemetry::Metrics;
use tenure_telemetry::memory;
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_millis(200);
/// The interval while the headroom changes and is below `CLOSE_BYTES`. Writes through other members do not count
/// against this one's allowance, and a fast writer fills hundreds of megabytes in a second.
const CLOSE_INTERVAL: Duration = Duration::from_millis(20);
const CLOSE_BYTES: u64 = 1 << 30;
/// The directory's size is only informational, so it is measured less often.
const SIZE_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The default margin is at most this share of the file system, so that a small one is usable at all.
const MARGIN_PERCENT_MAX: u64 = 5;

/// Returns the free and total space of the file system that holds `path`.
pub(crate) fn read_disk_space(path: &Path) -> io::Result<DiskSpace> {
    let stat = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    Ok(DiskSpace { free: bytes(stat.f_bavail), total: bytes(stat.f_blocks) })
}

/// Returns the part of the reserve that does not depend on the store: the configured value, or the default.
fn choose_margin_bytes(space: DiskSpace, set: Option<u64>) -> u64 {
    set.unwrap_or_else(|| DISK_RESERVE_BYTES_DEFAULT.min(space.total / 100 * MARGIN_PERCENT_MAX))
}

/// Returns `usual_bytes`, or less if the disk would not hold that `times` over.
#[must_use]
pub(crate) fn scale_to_disk(space: DiskSpace, usual_bytes: u64, times: u64) -> u64 {
    const LEAST: u64 = 1 << 20;
    (space.total / times).max(LEAST).min(usual_bytes)
}

/// Polls free space until stopped. To avoid flapping, growth is accepted again only once the margin is free twice.
pub(crate) async fn run(
    service: Service,
    metrics: Metrics,
    tasks: TaskSet,
    clock: Arc<dyn Clock>,
    settings: watch::Receiver<Settings>,
) {
    let root = settings.borrow().data_dir.clone();
    let (mut is_low, mut used_bytes, mut headroom_bytes, mut logged_margin) = (false, 0, 0, None);
    let (mut pause, mut next_size_check) = (Duration::ZERO, Duration::ZERO);
    loop {
        service.disk().wait_for_next_measurement(std::mem::replace(&mut pause, INTERVAL)).await;
        let (dir, is_size_due, replicas) =
            (root.clone(), clock.monotonic() >= next_size_check, service.groups().list_local_replicas());
        let began = service.disk().begin_measurement();
        let read = move || {
            let needs: Vec<_> = replicas.iter().map(Consensus::measure_space_need).collect();
            (needs, read_disk_space(&dir), is_size_due.then(|| measure_dir_bytes(&dir)), memory::read_available_bytes())
        };
        let Some((needs, space, size, available_bytes)) = tasks.run_blocking(read).await else {
            continue;
        };
        if let Some(size) = size {
            (used_bytes, next_size_check) = (size, clock.monotonic() + SIZE_CHECK_INTERVAL);
        }
        let space = match space {
            Ok(space) => space,
            Err(error) => {
                tracing::warn!(%error, "cannot read the free space of the data directory");
                service.disk().allow_growth(began, u64::MAX);
                continue;
            }
        };

        let margin = choose_margin_bytes(space, settings.borrow().disk_reserve_bytes);
        let reserve = margin.saturating_add(needs.iter().map(SpaceNeed::bytes).sum());
        if logged_margin.replace(margin) != Some(margin) {
            tracing::info!(reserve, free = space.free, "monitoring free disk space");
        }
        // Set here instead of during a scrape, which a hung disk would block.
        metrics.disk_free.set(i64::try_from(space.free).unwrap_or(i64::MAX));
        metrics.disk_reserve.set(i64::try_from(reserve).unwrap_or(i64::MAX));
        is_low = space.free < if is_low { reserve.saturating_add(margin) } else { reserve };
        service.disk().note_usage(is_low, space, margin, used_bytes);

        let beyond_reserve = space.free.saturating_sub(reserve);
        if std::mem::replace(&mut headroom_bytes, beyond_reserve) != beyond_reserve && beyond_reserve < CLOSE_BYTES {
            pause = CLOSE_INTERVAL;
        }
        let disk_bytes = if is_low { 0 } else { beyond_reserve };
        needs.iter().for_each(|need| need.report_headroom(disk_bytes, space.free));
        // A member that is low still passes writes on while most voters have space.
        service.disk().allow_growth(began, disk_bytes.max(choose_margin_bytes(space, None)));
        let memory_bytes = available_bytes.into_iter().chain(service.memory().growth_bytes()).min();
        service.disk().note_headroom(Headroom { disk_bytes, memory_bytes });
    }
}

/// Returns the bytes allocated to the files under `dir`. Files that vanish meanwhile count as zero.
fn measure_dir_bytes(dir: &Path) -> u64 {
    use std::os::unix::fs::MetadataExt;
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    entries
        .flatten()
        .map(|entry| match entry.metadata() {
            Ok(metadata) if metadata.is_dir() => measure_dir_bytes(&entry.path()),
            Ok(metadata) => metadata.blocks().saturating_mul(512),
            Err(_) => 0,
        })
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_small_disk_keeps_a_small_margin_and_small_files() {
        let small = DiskSpace { free: 0, total: 24 << 20 };
        assert_eq!(choose_margin_bytes(small, None), (24 << 20) / 100 * 5);
        assert_eq!(choose_margin_bytes(small, Some(10 << 20)), 10 << 20, "what was set is what counts");
        assert_eq!(choose_margin_bytes(DiskSpace { free: 0, total: 1 << 40 }, None), 256 << 20);
        assert_eq!(scale_to_disk(small, 64 << 20, 16), (24 << 20) / 16);
        assert_eq!(scale_to_disk(DiskSpace { free: 0, total: 1 << 40 }, 64 << 20, 16), 64 << 20);
    }
}
