//! Keeps background work from delaying requests: it yields the CPU and the disk, and long work frees its tokio worker.
//!
//! A low priority alone is not enough. Once scheduled, a low-priority thread still keeps the CPU for a time slice of
//! several milliseconds, and a request that crosses several members can hit more than one such slice.

use std::cell::Cell;
use std::io;
use std::time::{Duration, Instant};
use tokio::runtime::{Handle, RuntimeFlavor};

/// The nice value of background threads. Against a busy thread of normal priority, it gives a tenth of a CPU.
#[cfg(target_os = "linux")]
pub(super) const BACKGROUND_NICE: i32 = 10;

/// Other threads get at most this many parts of CPU time for each part that a yielding thread gets, which matches its
/// priority. The bound lets background work finish on a machine that is never idle.
const CPU_YIELD_RATIO: u32 = 9;

/// After a sync, the disk is left idle for this many times as long as the sync took. Factors 0, 1, 3 and 9 were
/// measured with 1 MiB syncs of about 1.5 ms. Both 3 and 9 cut the p99 write latency during a member's join from 9 to 7
/// ms, and made the join a second longer.
const DISK_PAUSE_FACTOR: u32 = 3;
/// The longest pause after a sync, so that a large file still gets finished on a slow disk.
const DISK_PAUSE_MAX: Duration = Duration::from_millis(20);

thread_local! {
    /// When this thread next yields the CPU. `None` if it never does.
    static NEXT: Cell<Option<Instant>> = Cell::new(is_background().then(now));
}

/// Runs blocking `work` inside a task. If `is_long`, the other tasks of this worker, which may be the only worker,
/// first move to another thread. Doing that for every call would cost a thread switch each time.
pub fn block_in_place_if<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    let has_workers = || Handle::try_current().is_ok_and(|on| on.runtime_flavor() == RuntimeFlavor::MultiThread);
    if is_long && has_workers() { tokio::task::block_in_place(work) } else { work() }
}

#[expect(clippy::disallowed_methods, reason = "how long others had the processor; nobody is told")]
fn now() -> Instant {
    Instant::now()
}

/// Lowers the priority of this thread and of the threads that it starts. Does nothing if the change is not permitted,
/// or on systems where it would affect the whole process.
pub(super) fn lower_priority() {
    #[cfg(target_os = "linux")]
    if !is_background() {
        rustix::process::setpriority_process(None, BACKGROUND_NICE).ok();
    }
}

#[cfg(target_os = "linux")]
fn is_background() -> bool {
    rustix::process::getpriority_process(None).is_ok_and(|nice| nice >= BACKGROUND_NICE)
}

#[cfg(not(target_os = "linux"))]
const fn is_background() -> bool {
    false
}

/// Yields the CPU to waiting threads if this is a low-priority thread, and does nothing otherwise. Work that may run in
/// the background should call this often.
pub fn yield_if_background() {
    NEXT.with(|next| {
        let Some(due) = next.get() else { return };
        let begun = now();
        if begun >= due {
            std::thread::yield_now();
            let back = now();
            next.set(Some(back + run_time_after_yield(back - begun)));
        }
    });
}

/// Returns how long to keep working after other threads had the CPU for `others`.
fn run_time_after_yield(others: Duration) -> Duration {
    others / CPU_YIELD_RATIO
}

/// Calls `sync` for part of a large file, then sleeps so that others can use the disk. Blocks the thread.
///
/// # Errors
/// Returns the error of `sync`.
pub fn sync_then_pause(sync: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
    let begun = now();
    let synced = sync();
    std::thread::sleep(pause_after_sync(now() - begun));
    synced
}

fn pause_after_sync(busy: Duration) -> Duration {
    (busy * DISK_PAUSE_FACTOR).min(DISK_PAUSE_MAX)
}

#[cfg(test)]
mod tests {
    use super::super::TaskSet;
    use super::*;

    #[test]
    fn only_low_priority_threads_yield() {
        let next = || NEXT.with(Cell::get);
        yield_if_background();
        // Under `nice`, the test's own thread has a low priority too.
        assert_eq!(next().is_some(), is_background());
        let low = move || {
            lower_priority();
            let before = next();
            yield_if_background();
            (before, std::thread::spawn(next).join().unwrap(), next())
        };
        let (before, started, after) = std::thread::spawn(low).join().unwrap();
        assert_eq!((before.is_some(), started.is_some()), (supports_thread_priority(), supports_thread_priority()));
        assert!(!supports_thread_priority() || after > before);
    }

    const fn supports_thread_priority() -> bool {
        cfg!(target_os = "linux")
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn long_work_does_not_block_other_tasks_on_a_single_worker() {
        let tasks = TaskSet::new();
        let (other_ran, ran) = std::sync::mpsc::channel();
        let (finished, result) = tokio::sync::oneshot::channel();
        let others = tasks.clone();
        tasks.spawn("long work", async move {
            others.spawn("another", async move { other_ran.send(()).unwrap() });
            finished.send(block_in_place_if(true, || ran.recv_timeout(Duration::from_secs(10)).is_ok())).unwrap();
        });
        assert!(result.await.unwrap());
        assert_eq!(block_in_place_if(false, || std::thread::current().id()), std::thread::current().id());
    }

    #[test]
    fn background_thread_keeps_a_tenth_of_the_cpu() {
        assert_eq!(run_time_after_yield(Duration::from_millis(27)), Duration::from_millis(3));
    }

    #[test]
    fn pause_is_three_times_the_sync_time_up_to_a_limit() {
        let pause = |millis| pause_after_sync(Duration::from_millis(millis)).as_millis();
        assert_eq!([0, 2, 500].map(pause), [0, 6, 20]);
        let begun = now();
        let slow = || {
            std::thread::sleep(Duration::from_millis(2));
            Err(io::ErrorKind::StorageFull.into())
        };
        assert!(sync_then_pause(&slow).is_err());
        assert!(begun.elapsed() >= Duration::from_millis(8));
    }
}
