//! Remembers for a moment which callers were admitted. A relayed request is one of thousands a second, and admitting a
//! caller may take a signature check.
//!
//! Invariant: an entry is tied to the caller's TLS key, so nobody else can use it. It must not know why a caller was
//! admitted.

use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::Clock;

/// How long a removed member may go on relaying.
const ADMISSION_TTL: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct RecentAdmissions {
    clock: Arc<dyn Clock>,
    /// Maps the hash of a caller's TLS key to the time at which its admission expires.
    expiries: Mutex<BTreeMap<u128, Duration>>,
}

impl RecentAdmissions {
    pub(super) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, expiries: Mutex::default() }
    }

    pub(super) fn contains(&self, tls_key: u128) -> bool {
        self.expiries.lock().get(&tls_key).is_some_and(|expiry| self.clock.monotonic() < *expiry)
    }

    pub(super) fn insert(&self, tls_key: u128) {
        let (now, mut expiries) = (self.clock.monotonic(), self.expiries.lock());
        expiries.retain(|_, expiry| now < *expiry);
        expiries.insert(tls_key, now + ADMISSION_TTL);
    }
}
