//! Waiting for a condition, and checking how long something took. It must not know what is waited for.
//!
//! A timeout here only turns a hang into a failure, so it must be far longer than a busy machine needs. A test that
//! cares about speed calls [`check_duration`].

use std::time::{Duration, Instant};

/// The pauses between two polls. They grow, so that a short wait ends soon and a long one costs little.
fn list_pauses() -> impl Iterator<Item = Duration> {
    [1, 2, 4, 8].into_iter().chain(std::iter::repeat(15)).map(Duration::from_millis)
}

/// Polls until `is_done` returns true. Panics after `within`, even while a poll is still running.
pub async fn eventually(what: &str, within: Duration, mut is_done: impl AsyncFnMut() -> bool) {
    let polling = async {
        for pause in list_pauses() {
            if is_done().await {
                return;
            }
            tokio::time::sleep(pause).await;
        }
    };
    assert!(tokio::time::timeout(within, polling).await.is_ok(), "not within {within:?}: {what}");
}

/// Like [`eventually`], for tests without an async runtime. It returns the first value that `poll` finds.
#[track_caller]
pub fn eventually_blocking<T>(what: &str, within: Duration, poll: impl FnMut() -> Option<T>) -> T {
    let Some(value) = poll_for(within, poll) else { panic!("not within {within:?}: {what}") };
    value
}

/// Like [`eventually_blocking`], but returns `None` after `within`.
pub fn poll_for<T>(within: Duration, mut poll: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + within;
    for pause in list_pauses() {
        let value = poll();
        if value.is_some() || Instant::now() >= deadline {
            return value;
        }
        std::thread::sleep(pause);
    }
    None
}

/// Reports a duration, and fails if it is over its limit and `TENURE_TIMED` is set. Beside other tests, a duration says
/// more about the machine than about the code. So only `.ci/run timed` sets that variable: it finds the
/// tests that call this function, and runs them one at a time.
#[track_caller]
pub fn check_duration(what: &str, took: Duration, limit: Duration) {
    eprintln!("{what} took {took:?}, and its limit is {limit:?}");
    assert!(took < limit || std::env::var_os("TENURE_TIMED").is_none(), "{what} took {took:?}, more than {limit:?}");
}
