//! Keeps the registry up to date with the services that the user may read.
//!
//! Invariant: an outage, or a store that came back empty, changes nothing in the registry.
//! This module must not know DNS.

use super::cache::Cache;
use super::registry::Registry;
use crate::client::{Client, Error, Method, Request};
use crate::commands::access::auth::WHOAMI;
use crate::commands::keys::follow::RETRY_DELAY;
use crate::commands::services::absent::{Absence, REASON_PREFIXES, fetch_absences, list_reason_prefixes};
use crate::commands::services::lost::LOSS_AGE_MAX;
use crate::session::print_note;
use futures_util::future::try_join_all;
use parking_lot::RwLock;
use serde::Deserialize;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tenure_client::internal::follow::{Follower, Position, Step};
use tenure_client::internal::http::WatchEvent;
use tenure_dial::internal::service_names::{LOST_CONTACT_TAG, SERVICES_PREFIX};
use tenure_env::{Clock as _, SystemClock};
use tenure_messages::access::Caller;
use tenure_model::limits::WATCH_TARGETS_MAX;
use tokio::time::sleep;

/// How often a user who may read only some services looks for new rights. A lost right ends the watch at once.
const RIGHTS_INTERVAL: Duration = Duration::from_secs(10);
/// Each prefix of services is watched together with those of its reasons.
const PREFIXES_PER_WATCH: usize = WATCH_TARGETS_MAX / (1 + REASON_PREFIXES.len());

/// Returns the readable prefixes that cover whole services, such as `services/web/` and `services/team-`.
fn list_service_prefixes(caller: &Caller) -> Vec<String> {
    let covers_services = |prefix: &String| {
        prefix.strip_prefix(SERVICES_PREFIX).is_some_and(|name| !name.strip_suffix('/').unwrap_or(name).contains('/'))
    };
    let is_read = |action: &String| action == "read" || action == "read-masked";
    let readable = caller.rules.iter().flatten().filter(|rule| rule.actions.iter().any(is_read));
    let prefixes = readable.filter_map(|rule| Some(rule.target.get("prefix")?.as_str()?.to_owned()));
    let mut prefixes: Vec<_> = prefixes.filter(covers_services).collect();
    prefixes.sort();
    prefixes.dedup_by(|longer, shorter| longer.starts_with(shorter.as_str()));
    prefixes
}

/// What the store has below some prefixes.
#[derive(Default)]
struct Listing {
    entries: BTreeMap<Vec<u8>, Vec<u8>>,
    /// The keys of the instances that are in maintenance, were deleted after they had lost contact, or fail their check.
    keys_with_reason: Vec<Vec<u8>>,
    absences: Vec<Absence>,
    /// `None` if the namespace does not exist.
    position: Option<Position>,
}

struct Source<'a> {
    client: &'a Client,
    registry: &'a RwLock<Registry>,
    clock: SystemClock,
    is_in_outage: Cell<bool>,
    /// `None` once it is loaded.
    cache: Cell<Option<&'a Cache<'a>>>,
    allows_empty: bool,
}

/// Returns only an error that a retry cannot fix, such as a revoked token.
pub(super) async fn follow_services(
    client: &Client,
    registry: &RwLock<Registry>,
    cache: Option<&Cache<'_>>,
    allows_empty: bool,
) -> Error {
    let source = Source {
        client,
        registry,
        clock: SystemClock::new(),
        is_in_outage: Cell::new(false),
        cache: Cell::new(cache),
        allows_empty,
    };
    loop {
        match source.follow_until_rights_change().await {
            Err(error) if error.is_transient() || error.has_code("forbidden") => source.report_contact(Err(error)),
            // A store that is set up anew lacks the namespace for a while. That counts as an empty list.
            Err(error) if error.has_code("namespace-not-found") && registry.read().has_started() => {
                let all = [SERVICES_PREFIX.to_owned()];
                source.apply_listing(&all, Listing::default());
                registry.write().confirm(&all, source.now());
                source.report_contact(Err(error));
            }
            Err(error) if client.should_retry(&error) => source.report_contact(Err(error)),
            Err(error) => return error,
            Ok(()) => {
                print_note("dns: your rights have changed; listing the services again");
                continue;
            }
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Whether the instance that a deletion has removed may still be running.
fn is_loss_of_contact(deletion: &WatchEvent) -> bool {
    deletion.reason.as_deref() == Some("expired")
        || deletion.message.as_ref().is_some_and(|text| text.starts_with(LOST_CONTACT_TAG))
}

/// Returns the key of the instance whose absence this key explains.
fn reason_key_to_instance_key(key: &[u8]) -> Option<Vec<u8>> {
    let name = REASON_PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix.as_bytes()))?;
    Some([SERVICES_PREFIX.as_bytes(), name].concat())
}

impl Source<'_> {
    fn now(&self) -> Duration {
        LOSS_AGE_MAX + self.clock.monotonic()
    }

    async fn follow_until_rights_change(&self) -> Result<(), Error> {
        // Try all services first. If that is forbidden, follow the readable prefixes.
        let Err(error) = Box::pin(self.follow(&[SERVICES_PREFIX.to_owned()])).await;
        if !error.has_code("forbidden") || error.is_about_masked_key() {
            return Err(error);
        }

        let caller = self.fetch_caller().await?;
        let prefixes = list_service_prefixes(&Caller::deserialize(&caller).unwrap_or_default());
        self.registry.write().set_readable(&prefixes);
        print_note(&match prefixes.as_slice() {
            [] => format!("dns: warning: you may read no service's prefix; your role needs --read {SERVICES_PREFIX}"),
            _ => format!("dns: publishing only what you may read: {}", prefixes.join(", ")),
        });
        let rights_change = async {
            sleep(RIGHTS_INTERVAL).await;
            while !self.fetch_caller().await.is_ok_and(|now| now != caller) {
                sleep(RIGHTS_INTERVAL).await;
            }
        };
        tokio::select! {
            Err(error) = try_join_all(prefixes.chunks(PREFIXES_PER_WATCH).map(|some| self.follow(some))) => Err(error),
            () = rights_change => Ok(()),
        }
    }

    async fn fetch_caller(&self) -> Result<serde_json::Value, Error> {
        match self.client.send(&Request::new(Method::Get, WHOAMI)).await {
            // A guest who has been removed may not even ask this.
            Err(error) if error.has_code("forbidden") => Ok(serde_json::Value::Null),
            answer => answer?.json(),
        }
    }

    async fn follow(&self, prefixes: &[String]) -> Result<Infallible, Error> {
        let request = Request::new(Method::Get, "/v1/watch").flag("initial", true);
        let watched = prefixes.iter().cloned().chain(prefixes.iter().flat_map(|prefix| list_reason_prefixes(prefix)));
        let request = watched.fold(request, |request, prefix| request.append_param("prefix", &prefix));
        let mut follower = Follower::from_request(self.client.clone(), request, prefixes[0].as_bytes(), None);
        loop {
            match follower.next().await? {
                Step::Listing(revision, entries) => {
                    let position =
                        Position { revision, store: follower.position().and_then(|position| position.store) };
                    self.apply_listing(prefixes, self.complete_listing(prefixes, entries, position).await?);
                }
                Step::Changes(_, events) => self.apply_changes(&events, follower.position()),
                Step::Probed(contact) => {
                    if contact.is_ok() {
                        self.registry.write().confirm(prefixes, self.now());
                    }
                    self.report_contact(contact);
                }
            }
        }
    }

    /// Asks why the instances that a listing lacks have left.
    async fn complete_listing(
        &self,
        prefixes: &[String],
        events: Vec<WatchEvent>,
        position: Position,
    ) -> Result<Listing, Error> {
        let mut listing = Listing::default();
        for event in events {
            match reason_key_to_instance_key(&event.key) {
                Some(key) => listing.keys_with_reason.push(key),
                None => drop(listing.entries.insert(event.key, event.value)),
            }
        }
        let incomplete = self.registry.read().list_incomplete(prefixes, &listing.entries);
        for service in incomplete {
            match fetch_absences(self.client, Some(&service), Some(position.revision)).await {
                Ok(absences) => listing.absences.extend(absences),
                Err(error) if error.is_transient() => return Err(error),
                // The revision may have been compacted meanwhile, and the reasons with it.
                Err(error) => {
                    print_note(&format!("dns: cannot find out why instances of {service} have left: {error}"))
                }
            }
        }
        Ok(Listing { position: Some(position), ..listing })
    }

    fn apply_listing(&self, prefixes: &[String], Listing { entries, keys_with_reason, absences, position }: Listing) {
        let mut registry = self.registry.write();
        if !self.allows_empty {
            if let Some(store) = position.as_ref().and_then(|position| position.store.as_deref())
                && let Some(cache) = self.cache.take().filter(|_| !registry.has_listing)
            {
                cache.load_other_stores_into(&mut registry, store);
            }
            registry.mark_vanished(prefixes, &entries, position.as_ref());
        }
        registry.position = position;
        registry.replace(prefixes, &entries, &absences, self.now());
        keys_with_reason.iter().for_each(|key| registry.stop_keeping(key));
    }

    fn apply_changes(&self, events: &[WatchEvent], position: Option<Position>) {
        let (mut registry, now) = (self.registry.write(), self.now());
        registry.position = position;
        for event in events {
            match reason_key_to_instance_key(&event.key) {
                Some(key) if event.is_put => registry.stop_keeping(&key),
                Some(_) => {}
                None if event.is_put => registry.put(&event.key, &event.value),
                None if is_loss_of_contact(event) => registry.record_loss(&event.key, now),
                None => registry.remove(&event.key),
            }
        }
    }

    fn fall_back_to_cache(&self) {
        let mut registry = self.registry.write();
        if let Some(cache) = self.cache.take().filter(|_| !registry.has_listing) {
            cache.load_into(&mut registry);
        }
    }

    fn report_contact(&self, contact: Result<(), Error>) {
        // A refusal is no outage, and the cache must not get around it.
        if contact.as_ref().is_err_and(Error::is_transient) {
            self.fall_back_to_cache();
        }
        match (self.is_in_outage.replace(contact.is_err()), contact) {
            (false, Err(error)) => print_note(&format!("dns: not current; answering with what is known: {error}")),
            (true, Ok(())) => print_note("dns: current again"),
            _ => {}
        }
    }
}
