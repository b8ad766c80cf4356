//! Tells `run` and the templates when to read their keys again: after a burst of changes has ended, when an outage
//! begins, or after a timeout.
//!
//! This module must not know what the keys are used for.

use crate::client::{Client, Error, Method, Request};
use serde_json::Value;
use std::time::Duration;
use tenure_client::internal::follow::{Follower, Step};
use tokio::time::{sleep, timeout};

/// The keys are read this often even without an event, because local files may have changed too.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
pub(in crate::commands) const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Changes that keep coming delay the next read by at most this many debounce periods.
const DEBOUNCE_PERIODS_MAX: u32 = 10;

/// A key or a prefix to follow.
#[derive(Debug, Clone, Copy)]
pub(in crate::commands) struct Followed<'a> {
    /// `key` or `prefix`.
    pub(in crate::commands) parameter: &'static str,
    pub(in crate::commands) name: &'a [u8],
}

/// Returns when the keys should be read again. `revision` is that of the last read, if there was one.
pub(in crate::commands) async fn wait_for_changes_to_settle(
    client: &Client,
    targets: &[Followed<'_>],
    revision: Option<i64>,
    debounce: Duration,
) {
    // Without a watch, this falls back to polling. If the cause is an outage, the next read reports it.
    let Some((revision, first)) = revision.zip(targets.first()) else { return sleep(RETRY_DELAY).await };
    let request = Request::new(Method::Get, "/v1/watch").with("values", "false");
    let request = targets.iter().fold(request, |request, target| request.append_param(target.parameter, target.name));
    let Ok(mut watch) = Follower::from_request(client.clone(), request, first.name, revision).await else {
        return sleep(RETRY_DELAY).await;
    };
    match timeout(RECHECK_INTERVAL, wait_for_event(&mut watch)).await {
        Ok(Ok(())) => {}
        Ok(Err(_)) => return sleep(RETRY_DELAY).await,
        Err(_) => return,
    }
    let settle = async { while let Ok(Ok(())) = timeout(debounce, wait_for_event(&mut watch)).await {} };
    timeout(debounce.saturating_mul(DEBOUNCE_PERIODS_MAX), settle).await.ok();
}

async fn wait_for_event(watch: &mut Follower) -> Result<(), Error> {
    while let Step::Probed(contact) = watch.next().await? {
        contact?;
    }
    Ok(())
}

/// Returns the newest revision up to `revision` that wrote or deleted one of the keys, if the history still has one.
pub(in crate::commands) async fn find_last_change(
    client: &Client,
    targets: &[Followed<'_>],
    revision: i64,
) -> Result<Option<i64>, Error> {
    let mut newest = None;
    for target in targets {
        let request = Request::new(Method::Get, "/v1/log").with(target.parameter, target.name).flag("keys_only", true);
        match client.send(&request.with("before", (revision + 1).to_string()).with("limit", "1")).await {
            Ok(answer) => newest = newest.max(answer.json::<Value>()?["items"][0]["revision"].as_i64()),
            Err(error) if error.is_transient() => return Err(error),
            // The revision may have been compacted meanwhile.
            Err(_) => {}
        }
    }
    Ok(newest)
}
