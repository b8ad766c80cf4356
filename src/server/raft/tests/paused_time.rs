//! What a member needs to run on tokio's paused clock, which jumps ahead whenever all tasks wait.
//!
//! Tokio holds that clock for blocking tasks, but not for other threads. Invariant: time does not pass while the log or
//! a block store has work to do. Both parts also work on the real clock. This module must not know what is tested.

use parking_lot::Mutex;
use std::sync::{Arc, LazyLock, Weak};
use std::time::Duration;
use tenure_env::{Clock, SystemClock, TaskSet};
use tenure_storage::blocks::BlockStore;
use tenure_storage::wal::Wal;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::time::Instant;

/// An instant before the start of every test, and the wall clock's reading then. All members share it.
static ORIGIN: LazyLock<(Instant, u64)> = LazyLock::new(|| {
    const MARGIN_MS: u64 = 3_600_000;
    let real_now = std::thread::spawn(Instant::now).join().unwrap();
    (real_now - Duration::from_millis(MARGIN_MS), SystemClock::new().wall_ms() - MARGIN_MS)
});

/// The clock of the test's runtime, on whichever thread it is read.
#[derive(Debug)]
pub struct RuntimeClock(Handle);

impl RuntimeClock {
    #[expect(clippy::new_without_default, reason = "it panics outside a runtime")]
    pub fn new() -> Self {
        Self(Handle::current())
    }
}

impl Clock for RuntimeClock {
    fn monotonic(&self) -> Duration {
        let _entered = self.0.enter();
        ORIGIN.0.elapsed()
    }

    fn wall_ms(&self) -> u64 {
        ORIGIN.1 + u64::try_from(self.monotonic().as_millis()).unwrap()
    }
}

pub(super) type BlockStores = Arc<Mutex<Vec<Weak<BlockStore>>>>;

/// Runs a log's writer and waits for the block stores every millisecond, until it is dropped.
pub(super) struct DiskDriver(Arc<Mutex<DrivenLog>>);

struct DrivenLog {
    wal: Option<Wal>,
    is_hung: bool,
}

impl DiskDriver {
    /// `wal` must have been opened with `Threading::Pumped`.
    pub(super) fn start(wal: Wal, stores: BlockStores) -> Self {
        let log = Arc::new(Mutex::new(DrivenLog { wal: Some(wal), is_hung: false }));
        let driver = Self(log.clone());
        let can_be_paused = Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread;
        TaskSet::new().spawn("disk driver", async move {
            loop {
                match &*log.lock() {
                    DrivenLog { wal: None, .. } => return,
                    DrivenLog { wal: Some(wal), is_hung: false } => wal.run_writer_inline(),
                    DrivenLog { is_hung: true, .. } => {}
                }
                if can_be_paused {
                    stores.lock().retain(|store| store.upgrade().is_some_and(|store| store.wait_until_idle().is_ok()));
                }
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        });
        driver
    }

    /// Stops or resumes the log's writer, as a hung disk would.
    pub(super) fn set_hung(&self, is_hung: bool) {
        self.0.lock().is_hung = is_hung;
    }
}

impl Drop for DiskDriver {
    fn drop(&mut self) {
        self.0.lock().wal = None;
    }
}
