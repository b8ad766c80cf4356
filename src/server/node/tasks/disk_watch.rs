//! Watches free disk space, so that growth is refused while there is still room to recover: for deletes, compaction and
//! the log itself.

use crate::env::TaskSet;
use crate::model::limits::DISK_RESERVE_BYTES_DEFAULT;
use crate::node::config::Settings;
use crate::service::cluster::capacity::Headroom;
use crate::service::{DiskSpace, Service};
use crate::telemetry::Metrics;
use crate::telemetry::memory;
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::sync::watch;

/// Short, because a fast writer fills hundreds of megabytes in a second.
const INTERVAL: Duration = Duration::from_millis(200);
/// The directory's size is only informational, so it is measured once per this many polls.
const POLLS_PER_SIZE_CHECK: u32 = 25;
/// The default reserve is at most this share of the file system, so that a small one is usable at all.
const RESERVE_PERCENT_MAX: u64 = 5;

/// Returns the free and total space of the file system that holds `path`.
pub(in crate::node) fn read_disk_space(path: &Path) -> io::Result<DiskSpace> {
    let stat = rustix::fs::statvfs(path)?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.f_frsize);
    Ok(DiskSpace { free: bytes(stat.f_bavail), total: bytes(stat.f_blocks) })
}

/// Returns the low watermark: the configured value, or the default.
fn choose_reserve_bytes(space: DiskSpace, set: Option<u64>) -> u64 {
    set.unwrap_or_else(|| DISK_RESERVE_BYTES_DEFAULT.min(space.total / 100 * RESERVE_PERCENT_MAX))
}

/// Returns a log segment size that lets a small disk hold several segments.
#[must_use]
pub(in crate::node) fn choose_segment_bytes(space: DiskSpace, most: u64) -> u64 {
    const LEAST: u64 = 1 << 20;
    (space.total / 16).clamp(LEAST, most)
}

/// Polls free space until stopped. To avoid flapping, growth is accepted again only at twice the watermark.
pub(in crate::node) async fn run(
    service: Service,
    metrics: Metrics,
    tasks: TaskSet,
    settings: watch::Receiver<Settings>,
) {
    let root = settings.borrow().data_dir.clone();
    let mut ticks = tokio::time::interval(INTERVAL);
    let (mut low, mut used, mut look, mut told) = (false, 0, 0_u32, None);
    loop {
        ticks.tick().await;
        let (dir, measure) = (root.clone(), look.is_multiple_of(POLLS_PER_SIZE_CHECK));
        look = look.wrapping_add(1);
        let read =
            move || (read_disk_space(&dir), measure.then(|| measure_dir_bytes(&dir)), memory::read_available_bytes());
        let Some((space, size, available_bytes)) = tasks.run_blocking(read).await else {
            continue;
        };
        used = size.unwrap_or(used);
        match space {
            Ok(space) => {
                let reserve = choose_reserve_bytes(space, settings.borrow().disk_reserve_bytes);
                if told.replace(reserve) != Some(reserve) {
                    tracing::info!(reserve, free = space.free, "monitoring free disk space");
                }
                // Set here instead of during a scrape, which a hung disk would block.
                metrics.disk_free.set(i64::try_from(space.free).unwrap_or(i64::MAX));
                metrics.disk_reserve.set(i64::try_from(reserve).unwrap_or(i64::MAX));
                low = space.free < if low { reserve.saturating_mul(2) } else { reserve };
                service.disk().note_usage(low, space, used);
                let disk_bytes = if low { 0 } else { space.free - reserve };
                let memory_bytes = available_bytes.into_iter().chain(service.memory().growth_bytes()).min();
                service.disk().note_headroom(Headroom { disk_bytes, memory_bytes });
            }
            Err(error) => tracing::warn!(%error, "cannot read the free space of the data directory"),
        }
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
    fn a_small_disk_keeps_a_small_reserve() {
        let small = DiskSpace { free: 0, total: 24 << 20 };
        assert_eq!(choose_reserve_bytes(small, None), (24 << 20) / 100 * 5);
        assert_eq!(choose_reserve_bytes(small, Some(10 << 20)), 10 << 20, "what was set is what counts");
        assert_eq!(choose_reserve_bytes(DiskSpace { free: 0, total: 1 << 40 }, None), 256 << 20);
        assert_eq!(choose_segment_bytes(small, 64 << 20), (24 << 20) / 16);
        assert_eq!(choose_segment_bytes(DiskSpace { free: 0, total: 1 << 40 }, 64 << 20), 64 << 20);
    }
}
