//! Tells a service whose instances have left from one that the store has forgotten.
//!
//! An instance that deregisters or expires leaves a delete, which a watch delivers and the history keeps. A store that
//! was set up anew, or restored without its leases, has no such record. Neither has one that was compacted since, so
//! without a record we do not know, and keep the instances. This module must not know a clock, or who uses them.

use crate::client::{Client, Error};
use crate::commands::keys::follow::{Followed, find_last_change};
use std::collections::BTreeMap;
use tenure_client::Instance;
use tenure_client::internal::instance::SERVICES_PREFIX;

/// Whether the history shows that instances have left a service which has none at `revision`.
pub(super) async fn has_departures(client: &Client, service: &str, revision: i64) -> Result<bool, Error> {
    let prefix = format!("{SERVICES_PREFIX}{service}/");
    let target = Followed { parameter: "prefix", name: prefix.as_bytes() };
    Ok(find_last_change(client, &[target], revision).await?.is_some())
}

pub(in crate::commands) fn describe_vanished(service: &str) -> String {
    format!(
        "the store has no instance of {service}, and no record that they have left; keeping the last ones until one \
         registers (to drop them, restart with --allow-empty)"
    )
}

/// The instances that each service had when it last had any, unless they are known to have left.
#[derive(Debug, Default)]
pub(in crate::commands) struct LastInstances(BTreeMap<String, Vec<Instance>>);

impl LastInstances {
    /// Takes the instances that the store has at `revision`, of one service or of all. Adds those of the services that
    /// have vanished, and returns the names of these services.
    pub(in crate::commands) async fn add_vanished(
        &mut self,
        client: &Client,
        service: Option<&str>,
        revision: i64,
        instances: &mut Vec<Instance>,
    ) -> Result<Vec<String>, Error> {
        let is_covered = |name: &str| service.is_none_or(|service| service == name);
        let mut found = BTreeMap::<_, Vec<_>>::new();
        for instance in &*instances {
            found.entry(instance.name.clone()).or_default().push(instance.clone());
        }
        let mut vanished = Vec::new();
        for (name, last) in self.0.iter().filter(|(name, _)| is_covered(name) && !found.contains_key(*name)) {
            if !has_departures(client, name, revision).await? {
                vanished.push(name.clone());
                instances.extend_from_slice(last);
            }
        }
        self.0.retain(|name, _| !is_covered(name) || vanished.contains(name));
        self.0.append(&mut found);
        Ok(vanished)
    }

    pub(in crate::commands) fn record_delete(&mut self, key: &[u8]) {
        let name = std::str::from_utf8(key).ok().and_then(|key| key.strip_prefix(SERVICES_PREFIX)?.split_once('/'));
        if let Some((service, instance)) = name
            && let Some(last) = self.0.get_mut(service)
        {
            last.retain(|other| other.instance != instance);
            if last.is_empty() {
                self.0.remove(service);
            }
        }
    }

    pub(in crate::commands) fn retain(&mut self, is_wanted: impl Fn(&str) -> bool) {
        self.0.retain(|name, _| is_wanted(name));
    }
}
