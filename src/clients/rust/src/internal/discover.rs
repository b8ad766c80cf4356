//! Lists the registered instances and keeps that list up to date.
//!
//! Invariant: every published list is the state at one revision. Nothing is published while no member responds, so an
//! outage never looks as if the services had disappeared.

use super::follow::{FollowPlan, Follower, Position, Step};
use super::freshness::Freshness;
use super::http::{Client, Entry, Error, Lines, Method, Request};
use super::instance::{Instance, ROLLOUT_RECORD, SERVICES_PREFIX};
use serde::Serialize;
use std::collections::BTreeMap;
use std::convert::Infallible;

/// Something that the user should hear of, but that does not end the discovery.
#[derive(Debug)]
pub enum Notice<'a> {
    /// An entry is not a valid instance, and is left out.
    Invalid {
        key: &'a [u8],
        why: &'a str,
    },
    Unreachable(&'a Error),
    /// The members respond again.
    Reachable,
}

#[derive(Debug, Clone, PartialEq, Default)]
pub struct InstanceList {
    pub revision: i64,
    /// The instances, by key.
    pub instances: BTreeMap<Vec<u8>, Instance>,
    /// Whether a store that was replaced or set back has just listed these. Missing instances have not deregistered.
    pub is_from_other_store: bool,
}

#[derive(Debug, Serialize)]
struct Document<'a> {
    revision: i64,
    items: Vec<&'a Instance>,
}

impl InstanceList {
    pub fn to_json_document(&self) -> impl Serialize + '_ {
        Document { revision: self.revision, items: self.instances.values().collect() }
    }
}

/// Whether the store was replaced or set back between two positions.
#[must_use]
pub fn is_other_store(old: &Position, new: &Position) -> bool {
    old.store.as_ref().zip(new.store.as_ref()).is_some_and(|(old, new)| old != new) || old.revision > new.revision
}

/// Returns one list request per named service, or one for all services if `names` is empty.
pub fn build_list_requests(names: &[String]) -> Vec<Request> {
    let list = |prefix: &String| Request::new(Method::Get, "/v1/kv").with("prefix", prefix);
    service_key_prefixes(names).iter().map(list).collect()
}

fn service_key_prefixes(names: &[String]) -> Vec<String> {
    match names {
        [] => vec![SERVICES_PREFIX.to_owned()],
        names => names.iter().map(|name| format!("{SERVICES_PREFIX}{name}/")).collect(),
    }
}

#[derive(Debug)]
pub struct ServiceQuery<'a> {
    pub client: &'a Client,
    pub names: &'a [String],
    pub on_notice: fn(Notice<'_>),
}

impl ServiceQuery<'_> {
    pub async fn list_instances(&self) -> Result<InstanceList, Error> {
        let mut roster = InstanceList::default();
        for request in build_list_requests(self.names) {
            let at = Some(roster.revision).filter(|revision| *revision > 0);
            let request =
                request.with_optional_param("revision", at).header("Accept", "application/x-ndjson").streaming();
            let stream = self.client.open_stream(&request).await?;
            let revision = stream.header("tenure-revision").and_then(|revision| revision.parse().ok());
            roster.revision = at.or(revision).unwrap_or_default();
            let mut lines = Lines::new(stream);
            while let Some(line) = lines.next().await? {
                let entry: Entry = serde_json::from_slice(&line).map_err(|error| invalid_json_error(&error))?;
                self.apply_put(&mut roster, entry.key_bytes(), &entry.require_unmasked()?.value_bytes());
            }
        }
        Ok(roster)
    }

    /// Publishes the current list and every later one that differs. Returns only on a permanent error.
    pub async fn watch(&self, publish: impl FnMut(&InstanceList)) -> Result<Infallible, Error> {
        self.watch_with_freshness(Freshness::default(), publish).await
    }

    pub(crate) async fn watch_with_freshness(
        &self,
        freshness: Freshness,
        mut publish: impl FnMut(&InstanceList),
    ) -> Result<Infallible, Error> {
        let targets = service_key_prefixes(self.names).into_iter().map(String::into_bytes).collect();
        let plan = FollowPlan { parameter: "prefix", targets, initial: true, after: None, freshness };
        let mut follower = Follower::from_plan(self.client.clone(), plan);
        let (mut roster, mut is_away) = (None, false);
        // Where the previous step has left the roster.
        let mut position: Option<Position> = None;
        loop {
            match follower.next().await? {
                Step::Probed(contact) => match (&contact, std::mem::replace(&mut is_away, contact.is_err())) {
                    (Ok(()), true) => (self.on_notice)(Notice::Reachable),
                    (Err(error), false) => (self.on_notice)(Notice::Unreachable(error)),
                    _ => {}
                },
                step => {
                    let before = std::mem::replace(&mut position, follower.position());
                    let before = before.filter(|_| matches!(step, Step::Listing(..)));
                    if let Some(changed) = self.apply_step(&mut roster, step) {
                        changed.is_from_other_store =
                            before.zip(position.as_ref()).is_some_and(|(old, new)| is_other_store(&old, new));
                        publish(changed);
                    }
                }
            }
        }
    }

    /// Returns the roster if it is the first one, or has changed.
    fn apply_step<'r>(&self, roster: &'r mut Option<InstanceList>, step: Step) -> Option<&'r mut InstanceList> {
        match step {
            Step::Listing(revision, entries) => {
                let mut listed = InstanceList { revision, ..InstanceList::default() };
                for entry in entries {
                    self.apply_put(&mut listed, entry.key, &entry.value);
                }
                let has_changed = roster.as_ref().is_none_or(|old| old.instances != listed.instances);
                has_changed.then_some(roster.insert(listed))
            }
            Step::Changes(revision, events) => {
                let roster = roster.as_mut()?;
                let mut has_changed = false;
                for event in events {
                    has_changed |= if event.is_put {
                        self.apply_put(roster, event.key, &event.value)
                    } else {
                        roster.instances.remove(&event.key).is_some()
                    };
                }
                roster.revision = revision;
                has_changed.then_some(roster)
            }
            Step::Probed(_) => None,
        }
    }

    /// Adds or updates an instance, or drops it if the entry is invalid. Returns whether the roster changed.
    fn apply_put(&self, roster: &mut InstanceList, key: Vec<u8>, value: &[u8]) -> bool {
        match Instance::from_entry(&key, value) {
            Ok(instance) => roster.instances.insert(key, instance.clone()) != Some(instance),
            Err(_) if key.ends_with(ROLLOUT_RECORD.as_bytes()) => false,
            Err(why) => {
                (self.on_notice)(Notice::Invalid { key: &key, why: &why });
                roster.instances.remove(&key).is_some()
            }
        }
    }
}

fn invalid_json_error(error: &serde_json::Error) -> Error {
    Error::NotTenure { endpoint: "the member".to_owned(), message: format!("a line is not the expected JSON: {error}") }
}
