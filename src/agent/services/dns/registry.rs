//! The instances that are published, and those that are kept although they have lost contact.
//!
//! Invariant: a service is reported as missing only if a confirmed list would have included it. This module must not know
//! queries, the store or a clock.

use super::records::{InstanceRecords, RecordBuilder};
use crate::services::absent::{Absence, Cause};
use crate::services::lost::{KEPT_FOR, LOSS_AGE_MAX, LostInstances};
use hickory_proto::op::ResponseCode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tenure_client::Instance;
use tenure_client::internal::instance::{ROLLOUT_RECORD, SERVICES_PREFIX};
use tenure_client::internal::mirror::Provenance;
use tenure_shell::output::escape_bytes;
use tenure_shell::session::print_note;

const WARNINGS_REMEMBERED_MAX: usize = 10_000;
const WARNING_CHARS_MAX: usize = 400;

#[derive(Debug)]
pub(super) struct Registry {
    builder: RecordBuilder,
    /// The key prefixes that the user may read, and whether each one's list has been confirmed. `None` at the start.
    prefixes: Option<BTreeMap<String, bool>>,
    services: BTreeMap<ServiceName, Service>,
    warnings: Mutex<BTreeSet<String>>,
    /// Increases whenever `list_published` may have changed.
    pub(super) version: u64,
    /// Where the instances come from. `None` until a member has sent a listing.
    pub(super) provenance: Option<Provenance>,
}

#[derive(Debug, Default)]
struct Service {
    /// By key.
    live: BTreeMap<Vec<u8>, Registered>,
    /// Instances that have lost contact. They are published while `live` is empty.
    lost: LostInstances<Registered>,
}

#[derive(Debug)]
struct Registered {
    /// The stored value, kept for the cache file.
    value: String,
    records: InstanceRecords,
}

/// Sorts the spellings of one DNS name together, with the one in lower case last.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct ServiceName {
    lower_case: String,
    exact: String,
}

impl ServiceName {
    fn new(name: &str) -> Self {
        Self { lower_case: name.to_ascii_lowercase(), exact: name.to_owned() }
    }

    fn from_key(key: &[u8]) -> Self {
        Self::new(String::from_utf8_lossy(key).split('/').nth(1).unwrap_or_default())
    }
}

fn is_under(key: &[u8], prefixes: &[String]) -> bool {
    prefixes.iter().any(|prefix| key.starts_with(prefix.as_bytes()))
}

impl Registry {
    pub(super) fn new(builder: RecordBuilder) -> Self {
        Self {
            builder,
            prefixes: None,
            services: BTreeMap::new(),
            warnings: Mutex::default(),
            version: 0,
            provenance: None,
        }
    }

    /// Returns at least one instance, or the code that says why there is none. `name` must be in lower case.
    pub(super) fn find_instances(&self, name: &str) -> Result<Vec<&InstanceRecords>, ResponseCode> {
        // Different users may write `Web` and `web`, so their instances must not mix.
        let mut spellings =
            self.services.range(..=ServiceName::new(name)).rev().take_while(|(other, _)| other.lower_case == name);
        let service = spellings.next().map(|(_, service)| service);
        for (hidden, _) in spellings {
            self.warn_once(&format!("leaving out the service {}: another differs only in letter case", hidden.exact));
        }
        let service = service.ok_or_else(|| self.explain_absence(name))?;
        Ok(service.list_published().map(|(_, instance)| &instance.records).collect())
    }

    /// Returns the stored values, by their keys.
    pub(super) fn list_published(&self) -> BTreeMap<String, String> {
        let published = self.services.values().flat_map(Service::list_published);
        published.map(|(key, instance)| (String::from_utf8_lossy(key).into_owned(), instance.value.clone())).collect()
    }

    /// Takes the provenance of the services under `prefixes`.
    pub(super) fn set_provenance(&mut self, prefixes: &[String], mut provenance: Provenance) {
        let others = self.provenance.take().unwrap_or_default().stores.into_iter();
        let is_other = |name: &str| !is_under(format!("{SERVICES_PREFIX}{name}/").as_bytes(), prefixes);
        provenance.stores.extend(others.filter(|(name, _)| is_other(name)));
        self.provenance = Some(Provenance { empty: BTreeSet::new(), ..provenance });
    }

    pub(super) fn has_vanished_service(&self) -> bool {
        let mut names = self.provenance.iter().flat_map(|provenance| provenance.stores.keys());
        names.any(|name| self.services.contains_key(&ServiceName::new(name)))
    }

    pub(super) fn has_listing(&self) -> bool {
        self.provenance.is_some()
    }

    /// Whether the store has answered since the start, or the cache has stood in for it.
    pub(super) fn has_started(&self) -> bool {
        self.prefixes.is_some() || !self.services.is_empty()
    }

    pub(super) fn explain_absence(&self, name: &str) -> ResponseCode {
        let Some(prefixes) = &self.prefixes else { return ResponseCode::ServFail };
        let key = format!("{SERVICES_PREFIX}{name}/");
        match prefixes.iter().find(|(prefix, _)| key.starts_with(*prefix)) {
            Some((_, true)) => ResponseCode::NXDomain,
            Some((_, false)) => ResponseCode::ServFail,
            None => ResponseCode::Refused,
        }
    }

    /// Stops publishing whatever lies outside these prefixes.
    pub(super) fn set_readable(&mut self, prefixes: &[String]) {
        self.version += 1;
        let before = self.prefixes.take().unwrap_or_default();
        self.prefixes =
            Some(prefixes.iter().map(|prefix| (prefix.clone(), before.get(prefix) == Some(&true))).collect());
        self.services.retain(|_, Service { live, lost, .. }| {
            live.retain(|key, _| is_under(key, prefixes));
            lost.retain(|key| is_under(key, prefixes));
            !live.is_empty() || !lost.is_empty()
        });
    }

    /// Records that the lists under `prefixes` are current. Kept instances go only now, so they outlast an outage.
    pub(super) fn confirm(&mut self, prefixes: &[String], now: Duration) {
        self.prefixes.get_or_insert_default().extend(prefixes.iter().map(|prefix| (prefix.clone(), true)));
        self.services.retain(|ServiceName { exact: name, .. }, service| {
            if !service.live.is_empty() {
                service.lost.forget_earlier_losses(now);
                return true;
            }
            let is_kept = service.lost.are_usable(now);
            if !is_kept {
                self.version += 1;
                print_note(&format!("dns: no instance of {name} has come back; dropping those that lost contact"));
            }
            is_kept
        });
    }

    /// Returns the services under `prefixes` that have an instance, live or lost, which a listing lacks.
    pub(super) fn list_incomplete(&self, prefixes: &[String], entries: &BTreeMap<Vec<u8>, Vec<u8>>) -> Vec<String> {
        let incomplete =
            self.services.iter().filter(|(_, service)| service.list_missing(prefixes, entries).next().is_some());
        incomplete.map(|(name, _)| name.exact.clone()).collect()
    }

    /// Replaces everything under `prefixes`. `absences` say why the missing instances have left. One whose reason is
    /// unknown, as after a restore, counts as lost.
    pub(super) fn replace(
        &mut self,
        prefixes: &[String],
        entries: &BTreeMap<Vec<u8>, Vec<u8>>,
        absences: &[Absence],
        now: Duration,
    ) {
        entries.iter().for_each(|(key, value)| self.put(key, value));
        let absences: BTreeMap<_, _> = absences.iter().map(|absence| (absence.entry.key_bytes(), absence)).collect();
        let (mut departures, mut dropped) = (Vec::new(), Vec::new());
        for service in self.services.values() {
            for key in service.list_missing(prefixes, entries) {
                match (service.live.contains_key(key), absences.get(key)) {
                    (true, Some(absence)) if absence.cause != Cause::Excluded && absence.ago < LOSS_AGE_MAX => {
                        departures.push((
                            now.saturating_sub(absence.ago),
                            absence.cause == Cause::LostContact,
                            key.clone(),
                        ));
                    }
                    (true, None) => departures.push((now, true, key.clone())),
                    // Its loss is known already, even if the history no longer has it.
                    (false, None | Some(Absence { cause: Cause::LostContact, .. })) => {}
                    _ => dropped.push(key.clone()),
                }
            }
        }
        dropped.iter().for_each(|key| self.forget(key));
        // The last departure of a service decides whether its lost instances stay.
        departures.sort();
        for (at, is_loss, key) in departures {
            if is_loss { self.record_loss(&key, at) } else { self.remove(&key) }
        }
    }

    /// Stops answering with an instance that is only kept because it has lost contact.
    pub(super) fn stop_keeping(&mut self, key: &[u8]) {
        let service = self.services.get(&ServiceName::from_key(key));
        if service.is_some_and(|service| !service.live.contains_key(key)) {
            self.forget(key);
        }
    }

    /// Unlike `remove`, this leaves the service's other instances as they are.
    pub(super) fn forget(&mut self, key: &[u8]) {
        self.version += 1;
        let name = ServiceName::from_key(key);
        let Some(service) = self.services.get_mut(&name) else { return };
        service.live.remove(key);
        service.lost.remove(key);
        if service.live.is_empty() && service.lost.is_empty() {
            self.services.remove(&name);
        }
    }

    pub(super) fn put_if_readable(&mut self, key: &[u8], value: &[u8]) {
        if self.prefixes.as_ref().is_none_or(|known| known.keys().any(|prefix| key.starts_with(prefix.as_bytes()))) {
            self.put(key, value);
        }
    }

    pub(super) fn put(&mut self, key: &[u8], value: &[u8]) {
        let records = match Instance::from_entry(key, value) {
            Ok(instance) => self.builder.build(&instance, |warning| self.warn_once(&warning)),
            Err(_) if key.ends_with(ROLLOUT_RECORD.as_bytes()) => None,
            Err(why) => {
                self.warn_once(&format!("leaving out {}: {why}", escape_bytes(key)));
                None
            }
        };
        let Some(records) = records else { return self.remove(key) };
        let service = self.services.entry(ServiceName::from_key(key)).or_default();
        if service.live.is_empty() && !service.lost.is_empty() {
            print_note(&format!("dns: {} has registered; dropping the instances that lost contact", escape_bytes(key)));
        }
        service.lost.remove(key);
        service.live.insert(key.to_vec(), Registered { value: String::from_utf8_lossy(value).into_owned(), records });
        self.version += 1;
    }

    /// Removes an instance that has deregistered. If it was the last, the service has most likely been shut down, so the
    /// lost ones go too.
    pub(super) fn remove(&mut self, key: &[u8]) {
        self.version += 1;
        let name = ServiceName::from_key(key);
        let Some(service) = self.services.get_mut(&name) else { return };
        if service.live.remove(key).is_some() && service.live.is_empty() {
            self.services.remove(&name);
        }
    }

    pub(super) fn record_loss(&mut self, key: &[u8], now: Duration) {
        self.version += 1;
        let name = ServiceName::from_key(key);
        let Some(service) = self.services.get_mut(&name) else { return };
        let Some((key, records)) = service.live.remove_entry(key) else { return };
        service.lost.record_loss(key, records, now);
        if service.live.is_empty() {
            service.lost.forget_earlier_losses(now);
            let (name, count, minutes) = (name.exact, service.lost.iter().len(), KEPT_FOR.as_secs() / 60);
            print_note(&format!(
                "dns: all instances of {name} have lost contact; answering with the last {count} for \
                 {minutes} minutes, or until one registers"
            ));
        }
    }

    pub(super) fn warn_once(&self, warning: &str) {
        let (warning, mut warnings) = (format!("dns: warning: {warning:.WARNING_CHARS_MAX$}"), self.warnings.lock());
        if warnings.len() == WARNINGS_REMEMBERED_MAX {
            warnings.clear();
        }
        if warnings.insert(warning.clone()) {
            print_note(&warning);
        }
    }
}

impl Service {
    fn list_missing(
        &self,
        prefixes: &[String],
        entries: &BTreeMap<Vec<u8>, Vec<u8>>,
    ) -> impl Iterator<Item = &Vec<u8>> {
        let known = self.live.keys().chain(self.lost.iter().map(|(key, _)| key));
        known.filter(|key| is_under(key, prefixes) && !entries.contains_key(*key))
    }

    fn list_published(&self) -> impl Iterator<Item = (&Vec<u8>, &Registered)> {
        let kept = self.live.is_empty().then(|| self.lost.iter()).into_iter().flatten();
        self.live.iter().chain(kept)
    }
}
