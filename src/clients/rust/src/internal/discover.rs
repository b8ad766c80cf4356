//! The registered instances, as a list that a mirror keeps up to date.
//!
//! Invariant: the list is the state at one revision, apart from the services that the mirror keeps. It stays as it is
//! while no member responds, so an outage never looks as if the services had disappeared.

use super::freshness::Freshness;
use super::http::{Client, Error};
use super::instance::{Instance, ROLLOUT_RECORD, SERVICES_PREFIX};
use super::mirror::{Mirror, Options, Target, Update};
use serde::Serialize;
use std::collections::BTreeMap;

/// Something that the user should hear of, but that does not end the discovery.
#[derive(Debug)]
pub enum Notice<'a> {
    /// An entry is not a valid instance, and is left out.
    Invalid {
        key: &'a [u8],
        why: &'a str,
    },
    /// The store was replaced by one that lacks this service, which keeps its last instances.
    Vanished(&'a str),
    Unreachable(&'a Error),
    /// The members respond again.
    Reachable,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    Added,
    Changed,
    Removed,
}

#[derive(Debug, Serialize)]
struct Document<'a> {
    revision: i64,
    items: Vec<&'a Instance>,
}

/// Returns the key prefix of each named service, or that of all services if `names` is empty.
#[must_use]
pub fn list_service_prefixes(names: &[String]) -> Vec<String> {
    match names {
        [] => vec![SERVICES_PREFIX.to_owned()],
        names => names.iter().map(|name| format!("{SERVICES_PREFIX}{name}/")).collect(),
    }
}

pub struct Roster {
    mirror: Mirror,
    instances: BTreeMap<Vec<u8>, Instance>,
    on_notice: fn(Notice<'_>),
}

impl Roster {
    #[must_use]
    pub fn new(client: Client, names: &[String], options: Options, on_notice: fn(Notice<'_>)) -> Self {
        let mirror = Mirror::new(client, list_service_prefixes(names).into_iter().map(Target::from_prefix), options);
        Self { mirror: mirror.with_freshness(Freshness::default()), instances: BTreeMap::new(), on_notice }
    }

    pub(crate) fn with_freshness(self, freshness: Freshness) -> Self {
        Self { mirror: self.mirror.with_freshness(freshness), ..self }
    }

    /// Returns the instances in the order of their keys.
    pub fn instances(&self) -> impl Iterator<Item = &Instance> {
        self.instances.values()
    }

    pub(crate) fn has_vanished_service(&self) -> bool {
        self.mirror.state().list_vanished().next().is_some()
    }

    pub fn to_json_document(&self) -> impl Serialize + '_ {
        Document { revision: self.mirror.state().revision(), items: self.instances().collect() }
    }

    /// Lists the instances once, instead of following them.
    pub async fn read(&mut self) -> Result<(), Error> {
        self.mirror.read_all().await?;
        self.update(self.list_keys());
        Ok(())
    }

    /// Waits for a listing or a change, and returns what differs after it. That may be nothing. It waits out outages, and
    /// fails only with an error that a retry cannot fix. Cancel safe.
    pub async fn next(&mut self) -> Result<Vec<(Change, Instance)>, Error> {
        loop {
            let was_away = self.mirror.outage().is_some();
            let keys = match self.mirror.next().await? {
                Update::Listed(deletes) => {
                    self.mirror.state().list_vanished().for_each(|name| (self.on_notice)(Notice::Vanished(name)));
                    deletes.into_iter().map(|delete| delete.key).chain(self.list_keys()).collect()
                }
                Update::Changed(events) => events.into_iter().map(|event| event.key).collect(),
                Update::Probed(contact) => {
                    match (contact, was_away) {
                        (Ok(()), true) => (self.on_notice)(Notice::Reachable),
                        (Err(error), false) => (self.on_notice)(Notice::Unreachable(&error)),
                        _ => {}
                    }
                    continue;
                }
            };
            return Ok(self.update(keys));
        }
    }

    fn list_keys(&self) -> Vec<Vec<u8>> {
        self.mirror.state().list_all().map(|(key, _)| key.to_vec()).collect()
    }

    /// Updates the instances with these keys from the mirror, and returns what has changed. An entry that is not a valid
    /// instance counts as deleted.
    fn update(&mut self, keys: Vec<Vec<u8>>) -> Vec<(Change, Instance)> {
        let mut changes = Vec::new();
        for key in keys.into_iter().filter(|key| !key.ends_with(ROLLOUT_RECORD.as_bytes())) {
            let parsed = self.mirror.state().find(&key).map(|entry| Instance::from_entry(&key, &entry.value_bytes()));
            if let Some(Err(why)) = &parsed {
                (self.on_notice)(Notice::Invalid { key: &key, why });
            }
            changes.extend(match parsed.and_then(Result::ok) {
                None => self.instances.remove(&key).map(|last| (Change::Removed, last)),
                Some(now) => match self.instances.insert(key, now.clone()) {
                    None => Some((Change::Added, now)),
                    Some(before) => (before != now).then_some((Change::Changed, now)),
                },
            });
        }
        changes.sort_by_key(|(change, _)| *change != Change::Removed);
        changes
    }
}
