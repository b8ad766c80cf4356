//! Keeps a stream from looking current while its member is not.
//!
//! Invariant: a bookmark follows a recent read barrier. Hearing from a leader would not do, because that leader may have
//! lost its quorum, or this member may be far behind. This module must not know what a stream delivers.

use crate::model::{Failure, Why};
use crate::service::{Context, Service, Watches};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use std::time::Duration;

/// A member counts as cut off after this long without a confirmation. An ordinary election is much shorter.
const CUT_OFF_AFTER: Duration = Duration::from_secs(8);
/// How often a request without bookmarks looks whether its member is cut off.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(250);

/// Says when a stream may send its next bookmark.
pub(crate) struct BookmarkTimer(BoxStream<'static, ()>);

impl BookmarkTimer {
    pub(crate) fn new(service: Service, interval: Duration) -> Self {
        Self(Box::pin(stream::unfold(service, move |service| async move {
            tokio::time::sleep(interval).await;
            // Box the future, or every idle stream would reserve memory for it.
            Box::pin(service.watches().wait_until_current()).await;
            Some(((), service))
        })))
    }

    /// Cancel safe.
    pub(crate) async fn wait_until_due(&mut self) {
        self.0.next().await;
    }
}

impl std::fmt::Debug for BookmarkTimer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("BookmarkTimer")
    }
}

impl Watches<'_> {
    async fn wait_until_current(self) {
        while self.core.confirm_state(&Context::system(CUT_OFF_AFTER)).await.is_err() {
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    /// Fails if this member is cut off. It waits for the end of an election.
    pub(crate) async fn ensure_current(self) -> Result<(), Failure> {
        let confirmed = Box::pin(tokio::time::timeout(CUT_OFF_AFTER, self.wait_until_current()));
        match self.service.stopping().run_until_cancelled(confirmed).await {
            Some(confirmed) => confirmed.map_err(|_| Failure::not_proposed(Why::NoLeader)),
            None => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    }

    /// Returns the error that ends a request once this member is cut off.
    pub(crate) async fn wait_until_cut_off(self) -> Failure {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if let Err(failure) = self.ensure_current().await {
                return failure;
            }
        }
    }
}
