//! Lists the registered instances and keeps that list up to date.
//!
//! Invariant: every published list is the state at one revision. Nothing is published while no member responds, so an
//! outage never looks as if the services had disappeared.

use super::super::is_transient;
use crate::cli::instance::{Instance, SERVICES_PREFIX};
use crate::cli::output::escape_bytes;
use crate::cli::session::print_note;
use crate::client::{Client, Entry, Error, Kind, Lines, Method, Request};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tokio::sync::watch;

/// How long one request waits for a change. After that, we check that the member is still in touch with the cluster.
const LONG_POLL_WAIT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Default)]
pub(super) struct InstanceList {
    pub(super) revision: i64,
    /// The instances, by key.
    pub(super) instances: BTreeMap<Vec<u8>, Instance>,
}

#[derive(Debug, Serialize)]
struct Document<'a> {
    revision: i64,
    items: Vec<&'a Instance>,
}

impl InstanceList {
    pub(super) fn to_json_document(&self) -> impl Serialize + '_ {
        Document { revision: self.revision, items: self.instances.values().collect() }
    }

    /// Returns the instances of a service that have an address.
    pub(super) fn addressable_instances<'a>(&'a self, service: &'a str) -> impl Iterator<Item = &'a Instance> {
        self.instances.values().filter(move |instance| instance.name == service && instance.address.is_some())
    }

    /// Adds or updates an instance, or drops it if the entry is invalid. Returns whether the roster changed.
    fn apply_put(&mut self, entry: &Entry) -> bool {
        let key = entry.key_bytes();
        match Instance::from_entry(&key, &entry.value_bytes()) {
            Ok(instance) => self.instances.insert(key, instance.clone()) != Some(instance),
            Err(why) => {
                print_note(&format!("discover: {} is left out: {why}", escape_bytes(&key)));
                self.instances.remove(&key).is_some()
            }
        }
    }
}

#[derive(Debug, Deserialize)]
struct Changes {
    revision: i64,
    events: Vec<Event>,
}

#[derive(Debug, Deserialize)]
struct Event {
    r#type: String,
    #[serde(flatten)]
    entry: Entry,
}

/// Returns one list request per named service, or one for all services if `names` is empty.
pub(super) fn build_list_requests(names: &[String]) -> Vec<Request> {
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
pub(super) struct ServiceQuery<'a> {
    pub(super) client: &'a Client,
    pub(super) names: &'a [String],
}

impl ServiceQuery<'_> {
    pub(super) async fn list_instances(&self) -> Result<InstanceList, Error> {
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
                let entry = serde_json::from_slice(&line);
                roster.apply_put(&entry.map_err(|error| invalid_json_error(&error))?);
            }
        }
        Ok(roster)
    }

    /// Publishes the current state and every later one. Returns only on a permanent error.
    pub(super) async fn watch_and_publish(
        &self,
        published: &watch::Sender<Option<InstanceList>>,
    ) -> Result<Infallible, Error> {
        let mut roster: Option<InstanceList> = None;
        let mut is_away = false;
        loop {
            let outcome = match &mut roster {
                None => self.list_instances().await.map(|listed| {
                    let is_new = published.borrow().as_ref().is_none_or(|old| old.instances != listed.instances);
                    roster = Some(listed);
                    is_new
                }),
                Some(roster) => self.apply_next_changes(roster).await,
            };
            match outcome {
                Ok(has_changed) => {
                    if std::mem::take(&mut is_away) {
                        print_note("discover: the members answer again");
                    }
                    if has_changed {
                        published.send_replace(roster.clone());
                    }
                }
                // The missed changes were compacted, so list again.
                Err(error) if error.kind() == Kind::Compacted && roster.is_some() => roster = None,
                Err(error) if is_transient(&error) => {
                    if !std::mem::replace(&mut is_away, true) {
                        print_note(&format!("discover: no member answers, what is known stays: {error}"));
                    }
                    tokio::time::sleep(RETRY_DELAY).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits for the next changes and applies them. Returns whether the roster changed.
    async fn apply_next_changes(&self, roster: &mut InstanceList) -> Result<bool, Error> {
        let request = Request::new(Method::Get, "/v1/watch")
            .with("after", roster.revision.to_string())
            .with("wait", format!("{}s", LONG_POLL_WAIT.as_secs()))
            .with_wait(LONG_POLL_WAIT);
        let prefixes = service_key_prefixes(self.names);
        let request = prefixes.iter().fold(request, |request, prefix| request.append_param("prefix", prefix));
        let changes: Changes = self.client.send(&request).await?.json()?;
        let mut has_changed = false;
        for Event { r#type, entry } in &changes.events {
            has_changed |= match r#type.as_str() {
                "put" => roster.apply_put(entry),
                _ => roster.instances.remove(&entry.key_bytes()).is_some(),
            };
        }
        roster.revision = changes.revision;
        if changes.events.is_empty() {
            // A partitioned member also reports no events. Only a member in touch with the cluster can serve this read.
            let confirm = Request::new(Method::Get, "/v1/kv").with("prefix", &prefixes[0]).flag("count_only", true);
            self.client.send(&confirm).await?;
        }
        Ok(has_changed)
    }
}

fn invalid_json_error(error: &serde_json::Error) -> Error {
    Error::NotTenure { endpoint: "the member".to_owned(), message: format!("a line is not the expected JSON: {error}") }
}
