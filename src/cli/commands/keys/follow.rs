//! How commands follow the store. `Feed` is for those that handle each change. `run` and the templates only learn
//! when to read their keys again: after a burst of changes has ended, when an outage begins, or after a timeout.
//!
//! This module must not know what the keys are used for.

use super::known_keys::KnownKeys;
use crate::client::replies::Items;
use crate::client::{Client, Error, Method, Request, WatchUpdate};
use crate::session::print_note;
use serde::Deserialize;
use std::time::Duration;
use tenure_client::internal::follow::{Follower, Position, Step, Update};
use tokio::time::{sleep, timeout};

/// The keys are read this often even without an event, because local files may have changed too.
const RECHECK_INTERVAL: Duration = Duration::from_secs(30);
pub(in crate::commands) const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Changes that keep coming delay the next read by at most this many debounce periods.
const DEBOUNCE_PERIODS_MAX: u32 = 10;

#[derive(Debug, Deserialize)]
struct LogItem {
    revision: i64,
}

/// A follower that says on standard error when it is not current, and when it is again.
pub(in crate::commands) struct Feed {
    follower: Box<Follower>,
    /// The command's name, which begins each message.
    label: &'static str,
    is_current: bool,
    known_keys: Option<KnownKeys>,
}

impl Feed {
    pub(in crate::commands) fn new(label: &'static str, follower: Follower) -> Self {
        Self { follower: Box::new(follower), label, is_current: true, known_keys: None }
    }

    /// Ends the listing after a reset with a delete for each key that it lacks, in place of `Synced`.
    pub(super) fn report_vanished_keys(&mut self) {
        self.known_keys = Some(KnownKeys::default());
    }

    pub(in crate::commands) fn position(&self) -> Option<Position> {
        self.follower.position()
    }

    /// Cancel safe.
    pub(in crate::commands) async fn next(&mut self) -> Result<WatchUpdate, Error> {
        let label = self.label;
        let update = loop {
            match self.follower.next_update().await? {
                Update::Watched(update) => break update,
                Update::Probed(result) => match (std::mem::replace(&mut self.is_current, result.is_ok()), result) {
                    (true, Err(error)) => print_note(&format!("{label}: not current; still trying: {error}")),
                    (false, Ok(())) => print_note(&format!("{label}: current again")),
                    _ => {}
                },
            }
        };
        if let Some(error) = self.follower.take_disconnect_error().filter(|_| self.is_current) {
            print_note(&match &error {
                Error::NoAnswer { endpoint, .. } => {
                    format!("{label}: lost the connection to {endpoint} and reconnected")
                }
                _ => format!("{label}: reconnected after an interruption ({error})"),
            });
        }
        if let WatchUpdate::Reset(revision) = &update {
            print_note(&format!(
                "{label}: the missed changes were compacted, or the store was replaced; continuing with the state \
                 as of revision {revision}"
            ));
        }
        let deletes = self.known_keys.as_mut().and_then(|keys| keys.follow(&update));
        Ok(deletes.map_or(update, WatchUpdate::Events))
    }
}

/// A key or a prefix to follow.
#[derive(Debug, Clone, Copy)]
pub(in crate::commands) struct Followed<'a> {
    /// `key` or `prefix`.
    pub(in crate::commands) parameter: &'static str,
    pub(in crate::commands) name: &'a [u8],
}

/// Returns when the keys should be read again. `revision` is that of the last read, if there was one.
///
/// Returns the error if an outage has begun, because the next read may take long to fail. `on_delete` gets each key
/// that is deleted or expires meanwhile.
pub(in crate::commands) async fn wait_for_changes_to_settle(
    client: &Client,
    targets: &[Followed<'_>],
    revision: Option<i64>,
    debounce: Duration,
    mut on_delete: impl FnMut(&[u8]),
) -> Option<Error> {
    // Without a watch, this falls back to polling. If the cause is an outage, the next read reports it.
    let Some((revision, first)) = revision.zip(targets.first()) else {
        sleep(RETRY_DELAY).await;
        return None;
    };
    let request = Request::new(Method::Get, "/v1/watch").with("values", "false");
    let request = targets.iter().fold(request, |request, target| request.append_param(target.parameter, target.name));
    let mut watch = Follower::from_position(client.clone(), request, first.name, Position { revision, store: None });
    let outage = match timeout(RECHECK_INTERVAL, wait_for_news(&mut watch, &mut on_delete)).await.ok()? {
        Ok(Step::Probed(result)) => result.err().filter(Error::is_transient),
        Err(_) => None,
        Ok(_) => {
            let settle = async {
                while let Ok(Ok(Step::Changes(..))) = timeout(debounce, wait_for_news(&mut watch, &mut on_delete)).await
                {
                }
            };
            timeout(debounce.saturating_mul(DEBOUNCE_PERIODS_MAX), settle).await.ok();
            return None;
        }
    };
    sleep(RETRY_DELAY).await;
    outage
}

async fn wait_for_news(watch: &mut Follower, on_delete: &mut impl FnMut(&[u8])) -> Result<Step, Error> {
    loop {
        let step = watch.next().await?;
        if let Step::Changes(_, events) = &step {
            events.iter().filter(|event| !event.is_put).for_each(|event| on_delete(&event.key));
        }
        if !matches!(step, Step::Probed(Ok(()))) {
            return Ok(step);
        }
    }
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
            Ok(answer) => newest = newest.max(answer.json::<Items<LogItem>>()?.items.first().map(|item| item.revision)),
            Err(error) if error.is_transient() => return Err(error),
            // The revision may have been compacted meanwhile.
            Err(_) => {}
        }
    }
    Ok(newest)
}

/// Remembers the last change to some keys, because they do not show a delete, and the history is compacted.
#[derive(Debug, Default)]
pub(in crate::commands) struct LastChange {
    revision: Option<i64>,
    last_write: Option<i64>,
}

impl LastChange {
    /// Takes the keys' highest revision, what `find_last_change` has found, and the store's revision.
    pub(in crate::commands) fn update(
        &mut self,
        last_write: Option<i64>,
        in_history: Option<i64>,
        store: Option<i64>,
    ) -> Option<i64> {
        // Keys get older through a delete, which the history then shows, or if the store is restored or replaced.
        let remembered = self.revision.filter(|_| last_write >= self.last_write && store >= self.revision);
        *self = Self { revision: remembered.max(last_write).max(in_history), last_write };
        self.revision
    }
}

#[cfg(test)]
mod tests {
    use super::LastChange;

    #[test]
    fn last_change_outlasts_a_compaction_but_not_a_restore() {
        let mut last = LastChange::default();
        assert_eq!(last.update(Some(5), Some(8), Some(9)), Some(8));
        assert_eq!(last.update(Some(5), None, Some(20)), Some(8));
        assert_eq!(last.update(Some(2), None, Some(21)), Some(2));
    }
}
