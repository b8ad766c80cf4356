//! Keeps the registry up to date with the services that the user may read.
//!
//! Invariant: an outage, or a store that came back empty, changes nothing in the registry.
//! This module must not know DNS.

use super::cache::Cache;
use super::registry::Registry;
use crate::cache_file::Saved;
use crate::services::absent::{describe_vanished, fetch_absences, list_reason_prefixes};
use crate::services::lost::LOSS_AGE_MAX;
use futures_util::future::try_join_all;
use parking_lot::RwLock;
use serde::Deserialize;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tenure_client::internal::mirror::{
    Mirror, Options, RESET_REASON, RETRY_DELAY, State, Target, Update, WATCH_TARGETS_MAX,
};
use tenure_dial::internal::service_names::{
    LOST_CONTACT_TAG, REASON_PREFIXES, SERVICES_PREFIX, reason_key_to_instance_key,
};
use tenure_env::{Clock as _, SystemClock};
use tenure_messages::access::Caller;
use tenure_shell::client::{Client, Entry, Error, Method, Request, WHOAMI, WatchEvent};
use tenure_shell::output::escape_bytes;
use tenure_shell::session::print_note;
use tokio::time::sleep;

/// How often a user who may read only some services looks for new rights. A lost right ends the watch at once.
const RIGHTS_INTERVAL: Duration = Duration::from_secs(10);
const _: () = assert!(WATCH_TARGETS_MAX == tenure_model::limits::WATCH_TARGETS_MAX);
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

struct Source<'a> {
    client: &'a Client,
    registry: &'a RwLock<Registry>,
    clock: SystemClock,
    is_in_outage: Cell<bool>,
    cache: Option<&'a Cache<'a>>,
    has_tried_cache: Cell<bool>,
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
        cache,
        has_tried_cache: Cell::new(false),
        allows_empty,
    };
    loop {
        match source.follow_until_rights_change().await {
            Err(error) if error.is_transient() || error.has_code("forbidden") => source.report_contact(Err(error)),
            // A store that is set up anew lacks the namespace for a while.
            Err(error) if error.has_code("namespace-not-found") && registry.read().has_started() => {
                let all = [SERVICES_PREFIX.to_owned()];
                if allows_empty {
                    registry.write().replace(&all, &BTreeMap::new(), &[], source.now());
                }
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

    /// Returns a mirror that knows what has been published so far, or else what the cache has.
    fn build_mirror(&self, prefixes: &[String]) -> Mirror {
        let watched = prefixes.iter().cloned().chain(prefixes.iter().flat_map(|prefix| list_reason_prefixes(prefix)));
        let options = Options { keeps_vanished_services: !self.allows_empty, ..Options::default() };
        let mirror = Mirror::new(self.client.clone(), watched.map(Target::from_prefix), options);
        let to_entry = |(key, value)| Entry { key: Some(key), value: Some(value), ..Entry::default() };
        let registry = self.registry.read();
        match (&registry.provenance, self.cache.map(|cache| &cache.saved)) {
            (Some(provenance), _) => mirror.with_copy(provenance, registry.list_published().into_iter().map(to_entry)),
            (None, Some(Ok(saved))) => {
                mirror.with_copy(&saved.provenance, saved.contents.instances.clone().into_iter().map(to_entry))
            }
            (None, _) => mirror,
        }
    }

    async fn follow(&self, prefixes: &[String]) -> Result<Infallible, Error> {
        let mut mirror = self.build_mirror(prefixes);
        loop {
            match mirror.next().await? {
                Update::Listed(_) => self.apply_listing(prefixes, mirror.state()).await?,
                Update::Changed(events) => self.apply_changes(&events),
                Update::Probed(contact) => {
                    if contact.is_ok() {
                        self.registry.write().confirm(prefixes, self.now());
                    }
                    self.report_contact(contact);
                    continue;
                }
            }
            self.registry.write().set_provenance(prefixes, mirror.state().to_provenance());
        }
    }

    /// Asks why the instances that the listing lacks have left.
    async fn apply_listing(&self, prefixes: &[String], state: &State) -> Result<(), Error> {
        let instances = state.list_all().filter(|(key, _)| key.starts_with(SERVICES_PREFIX.as_bytes()));
        let entries = instances.map(|(key, entry)| (key.to_vec(), entry.value_bytes())).collect();
        let (incomplete, mut absences) = (self.registry.read().list_incomplete(prefixes, &entries), Vec::new());
        for service in incomplete {
            match fetch_absences(self.client, Some(&service), Some(state.revision())).await {
                Ok(found) => absences.extend(found),
                Err(error) if error.is_transient() => return Err(error),
                // The revision may have been compacted meanwhile, and the reasons with it.
                Err(error) => {
                    print_note(&format!("dns: cannot find out why instances of {service} have left: {error}"))
                }
            }
        }
        let mut registry = self.registry.write();
        registry.replace(prefixes, &entries, &absences, self.now());
        for service in state.list_vanished().filter(|name| registry.find_instances(&name.to_ascii_lowercase()).is_ok())
        {
            print_note(&format!("dns: {}", describe_vanished(service)));
        }
        state
            .list_all()
            .filter_map(|(key, _)| reason_key_to_instance_key(key))
            .for_each(|key| registry.stop_keeping(&key));
        Ok(())
    }

    fn apply_changes(&self, events: &[WatchEvent]) {
        let (mut registry, now) = (self.registry.write(), self.now());
        for event in events {
            match reason_key_to_instance_key(&event.key) {
                Some(key) if event.is_put => registry.stop_keeping(&key),
                Some(_) => {}
                None if event.is_put => registry.put(&event.key, &event.value),
                None if event.reason.as_deref() == Some(RESET_REASON) => {
                    print_note(&format!("dns: dropping {}, which had vanished", escape_bytes(&event.key)));
                    registry.forget(&event.key);
                }
                None if is_loss_of_contact(event) => registry.record_loss(&event.key, now),
                None => registry.remove(&event.key),
            }
        }
    }

    fn fall_back_to_cache(&self) {
        let mut registry = self.registry.write();
        let Some(cache) = self.cache.filter(|_| !registry.has_listing() && !self.has_tried_cache.replace(true)) else {
            return;
        };
        let path = cache.path.display();
        match &cache.saved {
            Ok(Saved { contents, .. }) => {
                contents
                    .instances
                    .iter()
                    .for_each(|(key, value)| registry.put_if_readable(key.as_bytes(), value.as_bytes()));
                print_note(&format!("dns: answering with the instances in {path} until a member responds"));
            }
            Err(why) => print_note(&format!("dns: cannot use {path}: {why}")),
        }
    }

    fn report_contact(&self, contact: Result<(), Error>) {
        // A refusal is no outage, and the cache must not get around it.
        if contact.as_ref().is_err_and(Error::is_transient) {
            self.fall_back_to_cache();
        }
        match (self.is_in_outage.replace(contact.is_err()), contact) {
            (false, Err(error)) => print_note(&format!("dns: not current; answering with what is known: {error}")),
            (true, Ok(())) if self.registry.read().has_vanished_service() => {
                print_note("dns: the members are responding again");
            }
            (true, Ok(())) => print_note("dns: current again"),
            _ => {}
        }
    }
}
