//! Keeps a stream from looking current while its member is not.
//!
//! Invariant: a bookmark follows a recent read barrier. Hearing from a leader would not do, because that leader may have
//! lost its quorum, or this member may be far behind. This module must not know what a stream delivers.

use crate::{Context, Service, Watches};
use futures_util::stream::{self, BoxStream, StreamExt as _};
use std::time::Duration;
use tenure_model::{Failure, Revision, Why};

/// A member counts as cut off after this long without a confirmation. An ordinary election is much shorter.
const CUT_OFF_AFTER: Duration = Duration::from_secs(8);
/// How often a request without bookmarks looks whether its member is cut off.
const CHECK_INTERVAL: Duration = Duration::from_secs(3);
const RETRY_DELAY: Duration = Duration::from_millis(250);
/// Bookmarks are due at multiples of this time, so that a member wakes once for many of them.
const TICK_NANOS: u32 = 20_000_000;
/// The streams of a member share one read barrier for this long.
const CONFIRMATION_AGE_MAX: Duration = Duration::from_millis(100);

/// Says when a stream may send its next bookmark.
pub struct BookmarkTimer {
    confirmations: BoxStream<'static, Option<Confirmation>>,
    latest: Option<Confirmation>,
}

/// `revision` covers every write that was acknowledged up to `since_start` after the timer was created.
#[derive(Clone, Copy)]
struct Confirmation {
    revision: Revision,
    since_start: Duration,
}

impl BookmarkTimer {
    pub fn new(service: Service, interval: Duration) -> Self {
        let start = service.core.parts().clock.monotonic();
        let confirmations = stream::unfold(service, move |service| async move {
            let due = service.core.parts().clock.monotonic().saturating_add(interval);
            let rounding = Duration::from_nanos((TICK_NANOS - due.subsec_nanos() % TICK_NANOS).into());
            tokio::time::sleep(interval.saturating_add(rounding)).await;
            // Box the future, or every idle stream would reserve memory for it.
            let confirmed_at = Box::pin(service.watches().wait_until_current(CONFIRMATION_AGE_MAX)).await;
            // The barrier may be that of another namespace, which has not waited for this one.
            let core = &service.core;
            let is_behind =
                !core.is_open() || core.parts().consensus.reads().is_applying_long_command(core.namespace.id);
            let confirmation = match confirmed_at.checked_sub(start) {
                Some(since_start) if !is_behind => Some(Confirmation { revision: core.view().revision(), since_start }),
                _ => None,
            };
            Some((confirmation, service))
        });
        Self { confirmations: confirmations.boxed(), latest: None }
    }

    /// Cancel safe.
    pub async fn wait_until_due(&mut self) {
        self.latest = self.confirmations.next().await.flatten();
    }

    /// Returns how long after the timer's creation `revision` was still current. `None` if the stream has not
    /// reached the confirmed revision.
    pub(super) fn find_confirmed_time(&self, revision: Revision) -> Option<Duration> {
        self.latest.filter(|latest| latest.revision <= revision).map(|latest| latest.since_start)
    }
}

impl std::fmt::Debug for BookmarkTimer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("BookmarkTimer")
    }
}

impl Watches<'_> {
    /// Returns the monotonic time at which this member's state was current.
    async fn wait_until_current(self, age_max: Duration) -> Duration {
        loop {
            match self.core.confirm_state_within(&Context::system(CUT_OFF_AFTER), age_max).await {
                Ok(at) => return at,
                Err(_) => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Fails if this member is cut off. It waits for the end of an election.
    pub async fn ensure_current(self) -> Result<(), Failure> {
        let age_max = self.core.parts().consensus.election_max();
        let confirmed = Box::pin(tokio::time::timeout(CUT_OFF_AFTER, self.wait_until_current(age_max)));
        match self.service.stopping().run_until_cancelled(confirmed).await {
            Some(confirmed) => confirmed.map(drop).map_err(|_| Failure::not_proposed(Why::NoLeader)),
            None => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    }

    /// Returns the error that ends a request once this member is cut off.
    pub async fn wait_until_cut_off(self) -> Failure {
        loop {
            tokio::time::sleep(CHECK_INTERVAL).await;
            if let Err(failure) = self.ensure_current().await {
                return failure;
            }
        }
    }
}
