//! Seeds election timeouts and the timing of blocking work, so that a simulated run replays.
//!
//! A simulation runs all its members on one thread, and seeds that thread. Invariant: a real member never does. This
//! module must not know what is simulated.

use super::{Entropy, SeededEntropy, SystemEntropy};
use rand::SeedableRng;
pub use rand::rngs::SmallRng;
use std::cell::RefCell;

/// How often other tasks may run before simulated blocking work, and again before its result arrives.
const YIELDS_MAX: u64 = 3;

thread_local! {
    static SEEDED: RefCell<Option<SeededEntropy>> = const { RefCell::new(None) };
}

/// From now on, `seed` decides this thread's election timeouts, and when its blocking work runs.
pub fn seed_this_thread(seed: u64) {
    SEEDED.set(Some(SeededEntropy::new(seed)));
}

pub(super) fn is_simulated() -> bool {
    SEEDED.with_borrow(Option::is_some)
}

fn next_random() -> u64 {
    SEEDED.with_borrow(|seeded| seeded.as_ref().map_or_else(|| SystemEntropy.next_u64(), Entropy::next_u64))
}

/// Returns a generator for a library that cannot be given an `Entropy`. It is not fit for secrets.
pub fn new_thread_rng() -> SmallRng {
    SmallRng::seed_from_u64(next_random())
}

/// Runs `work` while no task runs, so `work` must not wait for one.
pub(super) async fn run_between_tasks<T: Send + 'static>(work: Box<dyn FnOnce() -> T + Send>) -> T {
    yield_randomly().await;
    // Tokio refuses blocking calls on a runtime's own thread. The new thread needs the runtime for its clock.
    let runtime = tokio::runtime::Handle::current();
    let thread = std::thread::spawn(move || {
        let _entered = runtime.enter();
        work()
    });
    // A simulation notices only the panics of its own thread.
    let Ok(result) = thread.join() else { panic!("blocking work has panicked") };
    yield_randomly().await;
    result
}

async fn yield_randomly() {
    for _ in 0..next_random() % (YIELDS_MAX + 1) {
        tokio::task::yield_now().await;
    }
}
