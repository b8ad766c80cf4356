//! A copy of some keys and prefixes that follows the store. Everything that keeps running on stored data reads it here.
//!
//! A reader uses it in one of two ways. One that handles each change calls `next`, and the keys are listed through the
//! watch. One that builds its output from the whole state calls `read`, and then `wait_for_change`. Its keys are listed
//! with ordinary reads, so it can add targets as it goes, and it still works where watches are limited.
//!
//! Invariants: the entries of all targets that have been read are those of one revision. Keys are listed again only if
//! events may have been missed, if a backlog of them lasts, or if the reader asks for it. This module must not know what
//! the keys are used for.

mod emptiness;
mod requests;
mod state;
#[cfg(test)]
mod tests;

pub use emptiness::{Emptiness, Need};
pub use requests::WATCH_TARGETS_MAX;
pub use state::{Provenance, RESET_REASON, State};

use super::follow::{self, Follower, Position};
use super::freshness::Freshness;
use super::http::{Client, Entry, Error, Method, Request, WatchEvent, WatchUpdate};
use state::Unread;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The pause before keys are listed again after an error.
pub const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Changes that keep coming delay a reader by at most this many debounce periods.
const DEBOUNCE_PERIODS_MAX: u32 = 10;
/// Events that come closer together than this may be a backlog, whose early states are out of date.
const BACKLOG_GAP: Duration = Duration::from_millis(5);
/// If a backlog takes longer than this, a listing is the quicker way to the newest state.
const BACKLOG_TIME_MAX: Duration = Duration::from_millis(100);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Target {
    Key(Vec<u8>),
    Prefix(Vec<u8>),
}

impl Target {
    pub fn from_prefix(prefix: impl Into<Vec<u8>>) -> Self {
        Self::Prefix(prefix.into())
    }

    #[must_use]
    pub fn name(&self) -> &[u8] {
        let (Self::Key(name) | Self::Prefix(name)) = self;
        name
    }

    fn covers(&self, key: &[u8]) -> bool {
        match self {
            Self::Key(own) => own == key,
            Self::Prefix(prefix) => key.starts_with(prefix),
        }
    }
}

/// What a mirror knows about each key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Contents {
    Names,
    #[default]
    Values,
    /// Also whether the key is secret. Events do not say that, so `read` fetches the keys that have changed.
    MarkedValues,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Options {
    pub contents: Contents,
    /// Whether a service keeps its instances if another store lacks it, until one registers.
    pub keeps_vanished_services: bool,
    /// Saves a request, for a reader that does not compare one listing with the next.
    pub ignores_store_identity: bool,
}

#[derive(Debug)]
pub enum Update {
    /// A listing has replaced the state. Holds a delete event for each key that the state had before and no longer has.
    Listed(Vec<WatchEvent>),
    /// The changes of one revision.
    Changed(Vec<WatchEvent>),
    /// The result of a check whether the state is current.
    Probed(Result<(), Error>),
}

pub struct Mirror {
    client: Client,
    state: State,
    ignores_store_identity: bool,
    /// Whether `read` has fixed the state's revision, so that the watch continues from there.
    has_read_revision: bool,
    /// Whether a change has been applied since the last `read`, so that a cancelled wait does not lose it.
    has_unread_change: bool,
    follower: Option<Box<Follower>>,
    /// If this is set, the watch waits for the cluster to confirm its first listing, and reports here.
    freshness: Option<Freshness>,
    /// The error of the last probe, if it failed.
    outage: Option<Error>,
}

impl Mirror {
    pub fn new(client: Client, targets: impl IntoIterator<Item = Target>, options: Options) -> Self {
        let mut state = State::new(options.contents, options.keeps_vanished_services);
        targets.into_iter().for_each(|target| state.add_target(target));
        let ignores_store_identity = options.ignores_store_identity;
        Self {
            client,
            state,
            ignores_store_identity,
            has_read_revision: false,
            has_unread_change: false,
            follower: None,
            freshness: None,
            outage: None,
        }
    }

    /// Makes `read` return the keys of an earlier revision.
    #[must_use]
    pub fn at_revision(mut self, revision: i64) -> Self {
        self.state.move_to(Position { revision, store: None });
        Self { has_read_revision: true, ..self }
    }

    /// Takes a saved copy for the state before the first listing. It needs entries only for services that it may keep.
    #[must_use]
    pub fn with_copy(mut self, provenance: &Provenance, entries: impl IntoIterator<Item = Entry>) -> Self {
        self.state.load(provenance, entries);
        self
    }

    pub(crate) fn with_freshness(self, freshness: Freshness) -> Self {
        Self { freshness: Some(freshness), ..self }
    }

    #[must_use]
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Whether `read` has listed the keys, and no new listing has become necessary since. A reader that calls only `next`
    /// must use `Update::Probed` instead.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.has_read_revision
    }

    /// This is false after an error of `next`.
    pub(crate) fn is_watching(&self) -> bool {
        self.follower.is_some()
    }

    pub(crate) fn outage(&self) -> Option<&Error> {
        self.outage.as_ref()
    }

    /// Makes the next `read` start over at the cluster's newest revision.
    pub fn list_again(&mut self) {
        (self.has_read_revision, self.follower, self.outage) = (false, None, None);
        self.state.mark_all_unread();
    }

    pub fn retain_targets(&mut self, is_wanted: impl Fn(&Target) -> bool) {
        if self.state.retain_targets(is_wanted) {
            self.follower = None;
        }
    }

    /// Adds the target if it is new, and fetches what the state lacks of it.
    pub async fn read(&mut self, target: &Target) -> Result<(), Error> {
        self.has_unread_change = false;
        // No store has this key, and a watch would refuse it. A template asks for it while another key is still unknown.
        if *target == Target::Key(Vec::new()) {
            return Ok(());
        }
        let parts = match self.state.find_unread(target) {
            Some(Unread::Keys(keys)) => keys.iter().cloned().map(Target::Key).collect(),
            Some(Unread::All) | None => vec![target.clone()],
        };
        for part in &parts {
            Box::pin(self.read_part(part)).await.inspect_err(|_| self.list_again())?;
        }
        if self.state.find_unread(target).is_none() {
            self.follower = None;
        }
        self.state.mark_read(target);
        Ok(())
    }

    pub async fn read_all(&mut self) -> Result<(), Error> {
        for target in Vec::from_iter(self.state.targets().cloned()) {
            self.read(&target).await?;
        }
        Ok(())
    }

    async fn read_part(&mut self, part: &Target) -> Result<(), Error> {
        let asked = self.has_read_revision.then(|| self.state.revision());
        let (revision, entries) = requests::list(&self.client, part, asked, self.state.contents).await?;
        if !self.has_read_revision {
            let store =
                if self.ignores_store_identity { None } else { requests::fetch_store(&self.client, part).await? };
            // If the identity is unknown for now, a later listing or watch is compared with the last known one.
            let store = store.or_else(|| self.state.position()?.store.clone());
            self.state.move_to(Position { revision, store });
            self.has_read_revision = true;
        }
        self.state.replace(part, entries.into_iter().map(|entry| (entry.key_bytes(), entry.into())).collect());
        Ok(())
    }

    /// Looks in the store's history for deletes from before the listing, which the keys do not show. Returns the last
    /// revision that is known to have changed one of these targets, which must have been read.
    pub async fn find_last_change(&mut self, targets: impl IntoIterator<Item = &Target>) -> Result<Option<i64>, Error> {
        let mut newest = None;
        for target in targets {
            if self.state.may_lack_deletes(target) {
                let found = requests::fetch_last_change(&self.client, target, self.state.revision()).await;
                let found = found.inspect_err(|_| self.list_again())?;
                self.state.record_history(target, found);
            }
            newest = newest.max(self.state.find_last_change(target));
        }
        Ok(newest)
    }

    /// Returns when it is worth reading again: a burst of changes has ended, or it is time to retry. Returns the error if
    /// an outage has begun, because the next read may take long to fail. Cancel safe.
    pub async fn wait_for_change(&mut self, debounce: Duration) -> Option<Error> {
        if self.has_read_revision && (self.has_unread_change || self.wait_for_news().await) {
            let limit = debounce.saturating_mul(DEBOUNCE_PERIODS_MAX);
            let has_settled = debounce >= BACKLOG_GAP && self.wait_for_pause(debounce, limit).await;
            if !has_settled && !self.wait_for_pause(BACKLOG_GAP, BACKLOG_TIME_MAX).await {
                self.list_again();
            }
            self.has_unread_change = false;
        } else if !self.has_read_revision {
            // Without a watch, this amounts to polling. The next read reports the error, if it lasts.
            sleep(RETRY_DELAY).await;
        }
        self.outage.take()
    }

    /// Applies changes until there has been none for `pause`. Returns false if that takes longer than `limit`.
    async fn wait_for_pause(&mut self, pause: Duration, limit: Duration) -> bool {
        timeout(limit, async { while timeout(pause, self.wait_for_news()).await == Ok(true) {} }).await.is_ok()
    }

    /// Waits for a change. Returns false if the keys must be listed again instead.
    async fn wait_for_news(&mut self) -> bool {
        loop {
            let update = self.next().await;
            // A store that was set back to a copy keeps its identity, and may have passed our revision meanwhile.
            if update.is_ok() && self.follower.as_ref().is_some_and(|follower| follower.connection_count() > 1) {
                self.list_again();
                return false;
            }
            match update {
                Ok(Update::Changed(_) | Update::Listed(_)) => {
                    self.has_unread_change = true;
                    return true;
                }
                Ok(Update::Probed(Ok(()))) => {}
                Ok(Update::Probed(Err(error))) => {
                    self.list_again();
                    self.outage = Some(error).filter(Error::is_transient);
                    return false;
                }
                Err(_) => return false,
            }
        }
    }

    /// Applies the next update to the state, and returns it. After an error, the keys are listed again. Cancel safe.
    pub async fn next(&mut self) -> Result<Update, Error> {
        loop {
            let follower = match &mut self.follower {
                Some(follower) => follower,
                None if self.state.targets().next().is_none() => std::future::pending().await,
                None => {
                    let follower = self.open_watch();
                    self.follower.insert(Box::new(follower))
                }
            };
            let mut update = match follower.next_update().await {
                Ok(follow::Update::Watched(update)) => update,
                Ok(follow::Update::Probed(result)) => {
                    self.outage = result.clone().err();
                    return Ok(Update::Probed(result));
                }
                Err(error) => {
                    self.freshness.as_ref().inspect(|freshness| freshness.record_reset());
                    self.list_again();
                    return Err(error);
                }
            };
            if let WatchUpdate::Events(events) = &mut update {
                events.retain(|event| self.state.is_covered(&event.key));
            }
            let deletes = self.state.apply(&update, follower);
            match update {
                WatchUpdate::Synced(_) => return Ok(Update::Listed(deletes)),
                WatchUpdate::Events(events) if events.first().is_some_and(|first| !first.initial) => {
                    return Ok(Update::Changed(deletes.into_iter().chain(events).collect()));
                }
                _ => {}
            }
        }
    }

    fn open_watch(&self) -> Follower {
        let targets = self.state.targets();
        // Only `read` can fetch the values that a watch on a common prefix leaves out.
        let mut watched =
            if self.has_read_revision { requests::choose_watched(targets) } else { targets.cloned().collect() };
        // The follower probes the first, and a refusal names it, so it should be one that the user knows.
        watched.sort_by_key(|target| target.name().starts_with(b"_"));
        let has_values = self.state.contents == Contents::Values && watched.len() == self.state.targets().len();
        let request = watched.iter().fold(Request::new(Method::Get, "/v1/watch"), requests::add_target);
        let request = request.with_optional_param("values", (!has_values).then_some(false));
        let (client, first) = (self.client.clone(), watched.first().map_or(&[][..], Target::name));
        match (self.state.position().filter(|_| self.has_read_revision), &self.freshness) {
            (Some(position), _) => Follower::from_position(client, request, first, position.clone()),
            (None, Some(freshness)) => Follower::from_request(client, request.flag("initial", true), first, None)
                .with_patience(freshness.clone()),
            (None, None) => Follower::from_request(client, request.flag("initial", true), first, None),
        }
    }
}
