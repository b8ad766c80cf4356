//! A copy of some keys and prefixes that follows the store. Everything that keeps running on stored data reads it here.
//!
//! A reader uses it in one of two ways. One that handles each change calls `next`, and the keys are listed through the
//! watch. One that builds its output from the whole state calls `read`, and then `wait_for_change`. Its keys are listed
//! with ordinary reads, so it can add targets as it goes, and it still works where watches are limited.
//!
//! Invariants: the entries of all targets that have been read are those of one revision. Keys are listed again only if
//! events may have been missed, or if the reader asks for it. This module must not know what the keys are used for.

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
    pub keeps_services: bool,
    /// Whether the keys are only read once, so that it does not matter which store they come from.
    pub is_read_once: bool,
}

#[derive(Debug)]
pub enum Update {
    /// All keys have been listed. These are deletes for the earlier keys that the listing lacks.
    Listed(Vec<WatchEvent>),
    /// The changes of one revision.
    Changed(Vec<WatchEvent>),
    /// The result of a check whether the state is current.
    Probed(Result<(), Error>),
}

pub struct Mirror {
    client: Client,
    state: State,
    is_read_once: bool,
    /// Whether `read` has fixed the state's revision, so that the watch continues from there.
    is_listed: bool,
    follower: Option<Box<Follower>>,
    /// If this is set, the watch waits for the cluster to confirm its first listing, and reports here.
    freshness: Option<Freshness>,
    /// Why the state may not be current.
    outage: Option<Error>,
}

impl Mirror {
    pub fn new(client: Client, targets: impl IntoIterator<Item = Target>, options: Options) -> Self {
        let mut state = State::new(options.contents, options.keeps_services);
        targets.into_iter().for_each(|target| state.add_target(target));
        let is_read_once = options.is_read_once;
        Self { client, state, is_read_once, is_listed: false, follower: None, freshness: None, outage: None }
    }

    /// Makes `read` return the keys of an earlier revision.
    #[must_use]
    pub fn at_revision(mut self, revision: i64) -> Self {
        self.state.move_to(Position { revision, store: None });
        Self { is_listed: true, ..self }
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

    /// Whether the keys have been read, and nothing has cast doubt on them since.
    #[must_use]
    pub fn is_current(&self) -> bool {
        self.is_listed && self.outage.is_none()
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
        (self.is_listed, self.follower, self.outage) = (false, None, None);
        self.state.mark_all_unread();
    }

    pub fn retain_targets(&mut self, is_wanted: impl Fn(&Target) -> bool) {
        if self.state.retain_targets(is_wanted) {
            self.follower = None;
        }
    }

    /// Adds the target if it is new, and fetches what the state lacks of it. Fails if the state is not current.
    pub async fn read(&mut self, target: &Target) -> Result<(), Error> {
        if let Some(outage) = &self.outage {
            return Err(outage.clone());
        }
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
        let asked = self.is_listed.then(|| self.state.revision());
        let (revision, entries) = requests::list(&self.client, part, asked, self.state.contents).await?;
        if !self.is_listed {
            let store = if self.is_read_once { None } else { requests::fetch_store(&self.client, part).await? };
            self.state.move_to(Position { revision, store });
            self.is_listed = true;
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

    /// Returns when it is worth reading again: a burst of changes has ended, an outage has begun or ended, or it is
    /// time to retry. Cancel safe.
    pub async fn wait_for_change(&mut self, debounce: Duration) {
        if self.is_listed && self.wait_for_news().await {
            let settle = async { while timeout(debounce, self.wait_for_news()).await == Ok(true) {} };
            timeout(debounce.saturating_mul(DEBOUNCE_PERIODS_MAX), settle).await.ok();
        } else if !self.is_listed {
            // Without a watch, this amounts to polling. The next read reports the error, if it lasts.
            sleep(RETRY_DELAY).await;
        }
    }

    /// Returns whether the news is a change.
    async fn wait_for_news(&mut self) -> bool {
        let was_current = self.is_current();
        loop {
            match self.next().await {
                Ok(Update::Changed(_) | Update::Listed(_)) => return true,
                Ok(Update::Probed(Err(error))) if !error.is_transient() => self.list_again(),
                Ok(Update::Probed(_)) | Err(_) => {}
            }
            if !self.is_listed || self.is_current() != was_current {
                return false;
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
        let watched = if self.is_listed { requests::choose_watched(targets) } else { targets.cloned().collect() };
        let has_values = self.state.contents == Contents::Values && watched.len() == self.state.targets().len();
        let request = watched.iter().fold(Request::new(Method::Get, "/v1/watch"), requests::add_target);
        let request = request.with_optional_param("values", (!has_values).then_some(false));
        // The follower reads this key to learn the cluster's revision.
        let first = watched.iter().map(Target::name).min_by_key(|name| name.starts_with(b"_")).unwrap_or_default();
        let client = self.client.clone();
        match (self.state.position().filter(|_| self.is_listed), &self.freshness) {
            (Some(position), _) => Follower::from_position(client, request, first, position.clone()),
            (None, Some(freshness)) => {
                Follower::from_request(client, request.flag("initial", true), first, None).be_patient(freshness.clone())
            }
            (None, None) => Follower::from_request(client, request.flag("initial", true), first, None),
        }
    }
}
