//! Tells a member that hangs from one that is slow to produce a download. It must not know what is downloaded.

use super::{DEADLINE_GRACE, Endpoint};
use std::time::Duration;

#[derive(Debug)]
pub(super) struct HangDetector {
    http: reqwest::Client,
    url: String,
    timeout: Duration,
}

impl HangDetector {
    pub(super) fn new(http: reqwest::Client, endpoint: &Endpoint, timeout: Duration) -> Self {
        Self { http, url: format!("{}/livez", endpoint.base_url()), timeout }
    }

    async fn wait_until_hung(&self) {
        loop {
            tokio::time::sleep(DEADLINE_GRACE).await;
            let check = Box::pin(self.http.get(&self.url).timeout(self.timeout).send());
            if check.await.is_err_and(|error| error.is_timeout()) {
                return;
            }
        }
    }
}

/// Returns `None` after `limit`, or as soon as the detector finds that the member hangs.
pub(super) async fn wait_unless_hung<T>(
    detector: Option<&HangDetector>,
    limit: Duration,
    work: impl Future<Output = T>,
) -> Option<T> {
    let hung = futures_util::future::OptionFuture::from(detector.map(HangDetector::wait_until_hung));
    tokio::select! {
        biased;
        done = tokio::time::timeout(limit, work) => done.ok(),
        Some(()) = hung => None,
    }
}
