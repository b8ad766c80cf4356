//! A client that increments a counter in its own namespace alongside the main load. It retries forever, and each
//! increment must be applied exactly once.

use super::fleet::View;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::Duration;
use tenure_test_support::http::Client;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(20);
const COUNTER: &str = "/v1/counters/count?ns=beside";

pub(crate) struct Tenant {
    stopping: Arc<AtomicBool>,
    thread: JoinHandle<Result<i64, String>>,
}

impl Tenant {
    pub(crate) fn start(view: &Arc<View>) -> Self {
        let stopping = Arc::new(AtomicBool::new(false));
        let (view, told) = (Arc::clone(view), Arc::clone(&stopping));
        Self { stopping, thread: std::thread::spawn(move || increment_until_stopped(&view, &told)) }
    }

    /// Stops the client. Returns how many increments were acknowledged, or the violation that it found.
    pub(crate) fn stop(self) -> Result<i64, String> {
        self.stopping.store(true, Ordering::SeqCst);
        self.thread.join().unwrap_or_else(|_| Err("the one beside panicked".to_owned()))
    }
}

fn increment_until_stopped(view: &View, stopping: &AtomicBool) -> Result<i64, String> {
    let mut slots = (0..view.len()).cycle();
    let mut ask = |target: &str, headers: &[(&str, &str)], body: &[u8]| {
        let slot = slots.next()?;
        Client::new(view.address(slot), REQUEST_TIMEOUT).request("POST", target, headers, body).ok()
    };
    // Accept 409: an earlier attempt may have created the namespace.
    while !ask("/v1/namespaces", &[], br#"{"name":"beside"}"#).is_some_and(|made| matches!(made.status, 201 | 409)) {
        if stopping.load(Ordering::SeqCst) {
            return Err("no namespace could be made".to_owned());
        }
        std::thread::sleep(PAUSE);
    }
    let mut count = 0;
    while !stopping.load(Ordering::SeqCst) {
        let key = format!("beside-{count}");
        let Some(answer) = ask(COUNTER, &[("idempotency-key", &key)], b"") else {
            std::thread::sleep(PAUSE);
            continue;
        };
        let text = || String::from_utf8_lossy(&answer.body).into_owned();
        match answer.status {
            200 if answer.json()["value"].as_i64() == Some(count + 1) => count += 1,
            200 => return Err(format!("VIOLATION: beside, addition {} was answered with {}", count + 1, text())),
            404 => return Err(format!("VIOLATION: the namespace is gone: {}", text())),
            _ => {}
        }
        std::thread::sleep(PAUSE);
    }
    Ok(count)
}
