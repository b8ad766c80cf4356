//! A watchdog around an engine. A call that panics ends the process, and one that hangs is reported.
//!
//! Invariants: a panic inside the engine becomes a fault, and never unwinds into the caller. A call that runs longer
//! than the limit is reported at each of the monitor's wake-ups. The monitor counts its own wake-ups, so it needs no clock. It must not
//! know which engine it watches.

use super::Fatal;
use super::engine::{Engine, EngineBatch};
use bytes::Bytes;
use parking_lot::{Condvar, Mutex};
use std::fmt::{self, Debug};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tenure_model::{Fault, limits};

const TICK: Duration = Duration::from_secs(1);

/// Gets the time for which a call has been hanging, about once a second. Returns whether that must end the process.
pub type HangHandler = Arc<dyn Fn(Duration) -> bool + Send + Sync>;

pub struct WatchdogEngine<E> {
    engine: E,
    calls: Arc<CallTracker>,
    fatal: Fatal,
    monitor: Option<JoinHandle<()>>,
}

impl<E: Debug> Debug for WatchdogEngine<E> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Watched").field(&self.engine).finish()
    }
}

#[derive(Debug, Default)]
struct CallTracker {
    state: Mutex<State>,
    stopped: Condvar,
}

#[derive(Debug, Default)]
struct State {
    tick: u64,
    /// The name and start tick of each outstanding call. Free slots are reused.
    slots: Vec<Option<(&'static str, u64)>>,
    free: Vec<usize>,
    stop: bool,
}

impl<E: Engine> WatchdogEngine<E> {
    /// Any call that hangs ends the process.
    ///
    /// # Errors
    /// A fault if the monitor's thread cannot be started.
    #[cfg(test)]
    pub fn new(engine: E, fatal: Fatal) -> Result<Self, Fault> {
        Self::with_hang_handler(engine, fatal, Arc::new(|_| true))
    }

    pub fn with_hang_handler(engine: E, fatal: Fatal, on_hang: HangHandler) -> Result<Self, Fault> {
        Self::with_limit(engine, fatal, on_hang, TICK, limits::ENGINE_WATCHDOG_S)
    }

    fn with_limit(
        engine: E,
        fatal: Fatal,
        on_hang: HangHandler,
        tick: Duration,
        ticks_max: u64,
    ) -> Result<Self, Fault> {
        let calls = Arc::new(CallTracker::default());
        let (watched, report) = (Arc::clone(&calls), Arc::clone(&fatal));
        let monitor = std::thread::Builder::new()
            .name("engine-watch".into())
            .spawn(move || watched.watch_for_hung_calls(&report, &on_hang, tick, ticks_max))
            .map_err(|error| Fault::io("start the engine's monitor", &error))?;
        Ok(Self { engine, calls, fatal, monitor: Some(monitor) })
    }

    fn run_watched<T>(&self, name: &'static str, work: impl FnOnce(&E) -> Result<T, Fault>) -> Result<T, Fault> {
        let _outstanding = self.calls.register_call(name);
        // The engine is not used again after a panic: the fault ends the process.
        catch_unwind(AssertUnwindSafe(|| work(&self.engine))).unwrap_or_else(|panic| {
            let fault = Fault::Invariant(format!("the engine panicked in {name}: {}", super::panic_message(&*panic)));
            (self.fatal)(&fault);
            Err(fault)
        })
    }
}

impl<E> Drop for WatchdogEngine<E> {
    fn drop(&mut self) {
        self.calls.state.lock().stop = true;
        self.calls.stopped.notify_all();
        if let Some(monitor) = self.monitor.take() {
            // A monitor that panicked in the handler has nothing more to do.
            drop(monitor.join());
        }
    }
}

impl CallTracker {
    fn register_call(&self, name: &'static str) -> CallGuard<'_> {
        let mut state = self.state.lock();
        let entry = Some((name, state.tick));
        let slot = if let Some(slot) = state.free.pop() {
            state.slots[slot] = entry;
            slot
        } else {
            state.slots.push(entry);
            state.slots.len() - 1
        };
        CallGuard { calls: self, slot }
    }

    fn watch_for_hung_calls(&self, fatal: &Fatal, on_hang: &HangHandler, tick: Duration, ticks_max: u64) {
        let mut state = self.state.lock();
        let mut reported = false;
        while !state.stop {
            let woken = !self.stopped.wait_for(&mut state, tick).timed_out();
            if woken {
                continue;
            }
            state.tick += 1;
            let now = state.tick;
            // Allow one extra tick, since a call may have begun just before a wake-up.
            let oldest = state.slots.iter().flatten().min_by_key(|(_, began)| *began).copied();
            let Some((name, began)) = oldest.filter(|(_, began)| now - began > ticks_max && !reported) else {
                continue;
            };
            let hung_for = tick * u32::try_from(now - began - 1).unwrap_or(u32::MAX);
            drop(state);
            if on_hang(hung_for) {
                reported = true;
                fatal(&Fault::Invariant(format!("the engine's {name} has not returned for {} s", hung_for.as_secs())));
            }
            state = self.state.lock();
        }
    }
}

struct CallGuard<'a> {
    calls: &'a CallTracker,
    slot: usize,
}

impl Drop for CallGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.calls.state.lock();
        state.slots[self.slot] = None;
        state.free.push(self.slot);
    }
}

impl<E: Engine> Engine for WatchdogEngine<E> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.run_watched("get", |engine| engine.get(key))
    }

    fn commit(&self, batch: EngineBatch) -> Result<(), Fault> {
        self.run_watched("commit", |engine| engine.commit(batch))
    }

    fn disk_bytes(&self) -> Result<u64, Fault> {
        self.run_watched("disk_bytes", Engine::disk_bytes)
    }

    fn let_go(&self) -> Result<(), Fault> {
        self.run_watched("let_go", Engine::let_go)
    }

    /// Not watched, because it only reads a counter and cannot hang.
    fn is_crowded(&self) -> bool {
        self.engine.is_crowded()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine_suite as suite;
    use crate::memory::MemoryEngine;
    use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

    #[derive(Debug)]
    struct BrokenEngine {
        release: Mutex<Receiver<()>>,
    }

    impl Engine for BrokenEngine {
        fn get(&self, _: &[u8]) -> Result<Option<Bytes>, Fault> {
            self.release.lock().recv().unwrap();
            Ok(None)
        }
        fn commit(&self, _: EngineBatch) -> Result<(), Fault> {
            panic!("a bug in the engine")
        }
        fn disk_bytes(&self) -> Result<u64, Fault> {
            Ok(0)
        }
    }

    fn watched_broken_engine(ticks_max: u64) -> (WatchdogEngine<BrokenEngine>, SyncSender<()>, Receiver<Fault>) {
        let (report, reports) = sync_channel(9);
        let (release, gate) = sync_channel(9);
        let fatal: Fatal = Arc::new(move |fault: &Fault| report.send(fault.clone()).unwrap());
        let engine = BrokenEngine { release: Mutex::new(gate) };
        let on_hang = Arc::new(|hung_for| hung_for >= Duration::from_millis(50));
        let watched = WatchdogEngine::with_limit(engine, fatal, on_hang, Duration::from_millis(5), ticks_max);
        (watched.unwrap(), release, reports)
    }

    #[test]
    fn watchdog_engine_satisfies_the_engine_contract() {
        let fatal: Fatal = Arc::new(|fault: &Fault| panic!("{fault}"));
        suite::assert_engine_contract(&WatchdogEngine::new(MemoryEngine::new(), fatal).unwrap());
    }

    #[test]
    fn a_panic_in_the_engine_is_a_fault() {
        let (watched, _release, reports) = watched_broken_engine(u64::MAX);
        let fault = watched.commit(EngineBatch::new()).unwrap_err();
        assert!(fault.to_string().contains("a bug in the engine"), "{fault}");
        assert!(reports.recv().unwrap().to_string().contains("panicked in commit"));
    }

    #[test]
    fn a_call_that_hangs_is_reported_while_it_hangs() {
        let (watched, release, reports) = watched_broken_engine(3);
        std::thread::scope(|scope| {
            let call = scope.spawn(|| watched.get(b"k"));
            let fault = reports.recv().unwrap();
            assert!(fault.to_string().contains("get has not returned"), "{fault}");
            release.send(()).unwrap();
            assert_eq!(call.join().unwrap().unwrap(), None);
        });
        watched.disk_bytes().unwrap();
        assert!(reports.try_recv().is_err(), "it is reported once");
    }
}
