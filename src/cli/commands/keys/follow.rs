//! Tells `run` and `render` when to read their keys again: after a burst of changes has ended, or after a timeout.
//!
//! This module must not know what the keys are used for.

use crate::client::{Client, Error, ReconnectingWatch, Request, WatchUpdate};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The keys are read this often even without an event, because a member that is cut off keeps its watches open.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
pub(in crate::commands) const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Changes that keep coming delay the next read by at most this many debounce periods.
const DEBOUNCE_PERIODS_MAX: u32 = 10;

/// Returns when the keys of `watch` should be read again. `revision` is that of the last read, if there was one.
pub(in crate::commands) async fn wait_for_changes_to_settle(
    client: &Client,
    watch: Request,
    revision: Option<i64>,
    debounce: Duration,
) {
    let mut watch = ReconnectingWatch::new(client, watch.with("values", "false"), revision);
    // Without a watch, this falls back to polling. If the cause is an outage, the next read reports it.
    if revision.is_none() {
        return sleep(RETRY_DELAY).await;
    }
    match timeout(RECHECK_INTERVAL, wait_for_event(&mut watch)).await {
        Ok(Ok(())) => {}
        Ok(Err(_)) => return sleep(RETRY_DELAY).await,
        Err(_) => return,
    }
    let settle = async { while let Ok(Ok(())) = timeout(debounce, wait_for_event(&mut watch)).await {} };
    timeout(debounce.saturating_mul(DEBOUNCE_PERIODS_MAX), settle).await.ok();
}

async fn wait_for_event(watch: &mut ReconnectingWatch<'_>) -> Result<(), Error> {
    while let WatchUpdate::Bookmark(_) | WatchUpdate::Synced(_) = watch.next().await? {}
    Ok(())
}
