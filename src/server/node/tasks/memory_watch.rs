//! Measures the memory in use, so that growth is refused while there is still room for deletes, compaction and a restart.
//!
//! This module must not decide when memory is low.

use crate::config::Settings;
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_service::Service;
use tenure_telemetry::memory::MemoryLimits;
use tokio::sync::watch;

const INTERVAL: Duration = Duration::from_millis(250);
/// The interval while less than `CLOSE_BYTES` are left. A fast writer takes a hundred megabytes in a second.
const CLOSE_INTERVAL: Duration = Duration::from_millis(25);
const CLOSE_BYTES: u64 = 256 << 20;
/// The limits are read again after this many measurements, because a container can be resized while it runs.
const MEASUREMENTS_PER_READ: u32 = 20;

/// Measures until stopped.
pub(crate) async fn run(service: Service, tasks: TaskSet, mut settings: watch::Receiver<Settings>) {
    let mut logged_bytes = None;
    loop {
        let configured = settings.borrow_and_update().memory_limit;
        let limits = tasks.run_blocking(move || MemoryLimits::read(configured)).await.unwrap_or_default();
        if std::mem::replace(&mut logged_bytes, limits.lowest_bytes()) != limits.lowest_bytes() {
            tracing::info!(limit = limits.lowest_bytes().unwrap_or(0), "monitoring memory use");
        }
        for _ in 0..MEASUREMENTS_PER_READ {
            let memory = limits.measure_use();
            service.memory().note_use(memory);
            let is_close = memory.is_some_and(|memory| memory.free_bytes() < CLOSE_BYTES);
            tokio::time::sleep(if is_close { CLOSE_INTERVAL } else { INTERVAL }).await;
            if settings.has_changed().unwrap_or(false) {
                break;
            }
        }
    }
}
