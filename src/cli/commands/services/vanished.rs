//! Keeps the instances of a service that has vanished, because the store was replaced by one that lacks it.
//!
//! Invariant: only the store's identity shows that. A service that is missing from the same store has left, whatever the
//! history says. This module must not know a clock, or who uses the instances.

use crate::client::{Client, Entry, Error, Method, Request};
use std::collections::BTreeMap;
use tenure_client::Instance;
use tenure_client::internal::discover::is_other_store;
use tenure_client::internal::follow::Position;
use tenure_client::internal::instance::{InstanceName, ROLLOUT_RECORD, SERVICES_PREFIX};

/// Asks for the store's identity, which only a watch reports. The user must be able to read `prefix`.
pub(in crate::commands) async fn fetch_position(
    client: &Client,
    prefix: impl AsRef<[u8]>,
    revision: i64,
) -> Result<Position, Error> {
    let request = Request::new(Method::Get, "/v1/watch").with("prefix", prefix).with("values", "false");
    let store = match client.open_stream(&request.with("wait", "1ms")).await {
        Ok(answer) => answer.header("tenure-store").map(Into::into),
        // A limit on watches must not stop the updates.
        Err(error) if error.has_code("throttled") => None,
        Err(error) => return Err(error),
    };
    Ok(Position { revision, store })
}

#[derive(Debug)]
struct LastListing {
    position: Position,
    /// The stored values, because a parsed instance has lost the spelling of its numbers.
    entries: Vec<Entry>,
    has_vanished: bool,
}

/// The instances that each service had when it last had any, unless they have left.
#[derive(Debug, Default)]
pub(in crate::commands) struct LastInstances {
    services: BTreeMap<String, LastListing>,
    /// Set when a listing shows that a service's last instance has left. The caller resets it.
    pub(in crate::commands) has_seen_departure: bool,
}

impl LastInstances {
    /// Takes the entries that `prefix` has at `position`. Adds those of the services that have vanished, and returns
    /// the names of these services.
    pub(in crate::commands) fn add_vanished(
        &mut self,
        prefix: &str,
        position: &Position,
        entries: &mut Vec<Entry>,
    ) -> Vec<String> {
        let mut found = BTreeMap::new();
        for entry in &*entries {
            if let Ok(instance) = Instance::from_entry(&entry.key_bytes(), &entry.value_bytes()) {
                let empty = || LastListing { position: position.clone(), entries: Vec::new(), has_vanished: false };
                found.entry(instance.name).or_insert_with(empty).entries.push(entry.clone());
            }
        }
        let mut vanished = Vec::new();
        self.services.retain(|name, last| {
            if found.contains_key(name) || !format!("{SERVICES_PREFIX}{name}/").starts_with(prefix) {
                return true;
            }
            last.has_vanished |= is_other_store(&last.position, position);
            if last.has_vanished {
                vanished.push(name.clone());
                entries.extend_from_slice(&last.entries);
            }
            self.has_seen_departure |= !last.has_vanished;
            last.has_vanished
        });
        self.services.append(&mut found);
        entries.sort_by_cached_key(Entry::key_bytes);
        vanished
    }

    /// Takes a delete from a watch. For a service that has vanished, it shows that an instance had registered.
    pub(in crate::commands) fn record_delete(&mut self, key: &[u8]) {
        let name = std::str::from_utf8(key).ok().and_then(|key| key.strip_prefix(SERVICES_PREFIX)?.split_once('/'));
        if let Some((service, _)) = name
            && !key.ends_with(ROLLOUT_RECORD.as_bytes())
            && let Some(last) = self.services.get_mut(service)
        {
            last.entries.retain(|entry| entry.key_bytes() != key);
            if last.has_vanished || last.entries.is_empty() {
                self.services.remove(service);
                self.has_seen_departure = true;
            }
        }
    }

    /// Stops keeping an instance of a service that has vanished.
    pub(in crate::commands) fn stop_keeping(&mut self, name: &InstanceName) {
        let Some(last) = self.services.get_mut(&name.service) else { return };
        let key = name.store_key().into_bytes();
        last.entries.retain(|entry| entry.key_bytes() != key);
        if last.entries.is_empty() {
            self.services.remove(&name.service);
            self.has_seen_departure = true;
        }
    }

    pub(in crate::commands) fn retain(&mut self, is_wanted: impl Fn(&str) -> bool) {
        self.services.retain(|name, _| is_wanted(name));
    }
}
