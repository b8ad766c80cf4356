//! The keys of a mirror at one revision, and what has become of those that are gone.
//!
//! Invariant: a listing that comes through a watch changes nothing until it is complete. This module must not send
//! requests, or know a clock.

use super::emptiness::{Origin, Presence, is_other_store};
use super::{Contents, Target};
use crate::internal::follow::{Follower, Position};
use crate::internal::http::{Entry, WatchEvent, WatchUpdate, bytes_to_json_field};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;
use tenure_dial::internal::service_names::{InstanceName, SERVICES_PREFIX, reason_key_to_instance_key};

/// The `reason` of a delete that the mirror makes up, because a new listing lacks the key. The key may have been
/// deleted, have expired, or be missing from a backup.
pub const RESET_REASON: &str = "reset";
/// If more of a target's keys must be fetched, the whole target is listed instead.
const UNREAD_KEYS_MAX: usize = 32;

type Entries = BTreeMap<Vec<u8>, Arc<Entry>>;

/// Where a saved copy comes from. Files of 0.8.0 have only `stores`, or none of this.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Provenance {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_at: Option<Position>,
    /// The targets that had no keys.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub empty: BTreeSet<String>,
    /// The services that come from another store than `read_at`, each with the identity of its own. That is empty if
    /// the store was only set back.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub stores: BTreeMap<String, String>,
}

/// What the state lacks of a target.
#[derive(Debug, Default)]
pub(super) enum Unread {
    #[default]
    All,
    Keys(BTreeSet<Vec<u8>>),
}

#[derive(Debug, Default)]
struct Tracked {
    unread: Unread,
    presence: Presence,
    /// The last change that an event or the history has shown.
    last_change: Option<i64>,
    /// Whether the history has been searched since the last listing.
    has_history: bool,
}

#[derive(Debug, Default)]
pub struct State {
    pub(super) contents: Contents,
    keeps_vanished_services: bool,
    position: Option<Position>,
    entries: Entries,
    targets: BTreeMap<Target, Tracked>,
    /// The services whose entries come from another store.
    vanished: BTreeMap<String, Origin>,
    /// The part of a listing that has arrived, and the connection that it came from.
    listing: Entries,
    listing_connection: u64,
    /// With `Contents::Names`, all keys share this entry.
    blank: Arc<Entry>,
}

fn find_service(key: &[u8]) -> Option<String> {
    InstanceName::from_key(key).map(|name| name.service)
}

fn select<'a>(entries: &'a Entries, target: &Target) -> impl Iterator<Item = (&'a Vec<u8>, &'a Arc<Entry>)> {
    let from = entries.range::<[u8], _>((Bound::Included(target.name()), Bound::Unbounded));
    from.take_while(|(key, _)| target.covers(key))
}

impl State {
    #[must_use]
    pub fn new(contents: Contents, keeps_vanished_services: bool) -> Self {
        Self { contents, keeps_vanished_services, ..Self::default() }
    }

    /// Returns `None` before the first listing, unless there is a copy.
    #[must_use]
    pub fn position(&self) -> Option<&Position> {
        self.position.as_ref()
    }

    #[must_use]
    pub fn revision(&self) -> i64 {
        self.position.as_ref().map_or(0, |position| position.revision)
    }

    pub fn targets(&self) -> impl ExactSizeIterator<Item = &Target> {
        self.targets.keys()
    }

    /// Returns a target's keys in order, with their entries.
    pub fn list(&self, target: &Target) -> impl Iterator<Item = (&[u8], &Entry)> {
        select(&self.entries, target).map(|(key, entry)| (&key[..], &**entry))
    }

    #[must_use]
    pub fn find(&self, key: &[u8]) -> Option<&Entry> {
        self.entries.get(key).map(|entry| &**entry)
    }

    pub fn list_all(&self) -> impl Iterator<Item = (&[u8], &Entry)> {
        self.entries.iter().map(|(key, entry)| (&key[..], &**entry))
    }

    /// Returns the services that keep their last instances, because the store was replaced by one that lacks them.
    pub fn list_vanished(&self) -> impl Iterator<Item = &str> {
        self.vanished.keys().map(String::as_str)
    }

    #[must_use]
    pub fn to_provenance(&self) -> Provenance {
        let empty = self.targets.iter().filter(|(_, tracked)| tracked.presence != Presence::HasKeys);
        let to_store =
            |(name, origin): (&String, &Origin)| (name.clone(), origin.as_deref().unwrap_or_default().to_owned());
        Provenance {
            read_at: self.position.clone().filter(|position| position.store.is_some()),
            empty: empty.map(|(target, _)| String::from_utf8_lossy(target.name()).into_owned()).collect(),
            stores: self.vanished.iter().map(to_store).collect(),
        }
    }

    pub(super) fn load(&mut self, provenance: &Provenance, entries: impl IntoIterator<Item = Entry>) {
        self.position.clone_from(&provenance.read_at);
        for (target, tracked) in self.targets.iter_mut().filter(|_| provenance.read_at.is_some()) {
            let is_empty = provenance.empty.contains(&*String::from_utf8_lossy(target.name()));
            tracked.presence = if is_empty { Presence::Emptied(0) } else { Presence::HasKeys };
        }
        let entries = entries.into_iter().map(|entry| (entry.key_bytes(), entry.into()));
        self.entries = entries.filter(|(key, _)| self.is_covered(key)).collect();
        let stores = provenance.stores.iter().filter(|_| self.keeps_vanished_services);
        self.vanished =
            stores.map(|(name, store)| (name.clone(), (!store.is_empty()).then(|| store.as_str().into()))).collect();
        self.forget_empty_services();
    }

    pub(super) fn add_target(&mut self, target: Target) {
        self.targets.entry(target).or_default();
    }

    /// Returns whether any was removed.
    pub(super) fn retain_targets(&mut self, is_wanted: impl Fn(&Target) -> bool) -> bool {
        let removed: Vec<_> = self.targets.extract_if(.., |target, _| !is_wanted(target)).collect();
        let keys = removed.iter().flat_map(|(target, _)| self.list(target)).map(|(key, _)| key.to_vec());
        for key in Vec::from_iter(keys.filter(|key| !self.is_covered(key))) {
            self.entries.remove(&key);
        }
        self.forget_empty_services();
        !removed.is_empty()
    }

    fn list_covering(&self, key: &[u8]) -> impl Iterator<Item = &Target> {
        let prefixes = self.targets.range(Target::Prefix(Vec::new())..=Target::from_prefix(key));
        let own = self.targets.get_key_value(&Target::Key(key.to_vec()));
        prefixes.chain(own).map(|(target, _)| target).filter(|target| target.covers(key))
    }

    pub(super) fn is_covered(&self, key: &[u8]) -> bool {
        self.list_covering(key).next().is_some()
    }

    /// Returns `None` for a target that is new.
    pub(super) fn find_unread(&self, target: &Target) -> Option<&Unread> {
        self.targets.get(target).map(|tracked| &tracked.unread)
    }

    pub(super) fn mark_all_unread(&mut self) {
        self.listing.clear();
        for tracked in self.targets.values_mut() {
            (tracked.unread, tracked.has_history) = (Unread::All, false);
        }
    }

    pub(super) fn mark_read(&mut self, target: &Target) {
        self.update_presence(target).unread = Unread::Keys(BTreeSet::new());
    }

    pub(super) fn find_presence(&self, target: &Target) -> Presence {
        self.targets.get(target).map(|tracked| tracked.presence.clone()).unwrap_or_default()
    }

    fn update_presence(&mut self, target: &Target) -> &mut Tracked {
        let (has_keys, revision) = (self.list(target).any(|(_, entry)| !entry.is_folder_marker()), self.revision());
        let tracked = self.targets.entry(target.clone()).or_default();
        tracked.presence.update(has_keys, revision);
        tracked
    }

    /// Whether the history must be searched for the target's last change. For a single key that exists, its
    /// `mod_revision` is the answer.
    pub(super) fn may_lack_deletes(&self, target: &Target) -> bool {
        let is_existing_key = matches!(target, Target::Key(key) if self.entries.contains_key(key));
        !is_existing_key && self.targets.get(target).is_some_and(|tracked| !tracked.has_history)
    }

    pub(super) fn record_history(&mut self, target: &Target, last_change: Option<i64>) {
        let Some(tracked) = self.targets.get_mut(target) else { return };
        (tracked.last_change, tracked.has_history) = (tracked.last_change.max(last_change), true);
        if let (Presence::NeverSeen, Some(revision)) = (&tracked.presence, last_change) {
            tracked.presence = Presence::Emptied(revision);
        }
    }

    pub(super) fn find_last_change(&self, target: &Target) -> Option<i64> {
        let last_write = self.list(target).map(|(_, entry)| entry.mod_revision).max();
        last_write.max(self.targets.get(target).and_then(|tracked| tracked.last_change))
    }

    /// Sets the position of a new listing. In another store, all that we have counts as vanished until it is listed.
    pub(super) fn move_to(&mut self, now: Position) {
        if let Some(old) = self.position.as_ref().filter(|old| is_other_store(old, &now)) {
            let origin: Origin = old.store.clone().filter(|_| old.store != now.store);
            for tracked in self.targets.values_mut() {
                tracked.presence.vanish(&origin);
                tracked.last_change = None;
            }
            for service in
                self.entries.keys().filter(|_| self.keeps_vanished_services).filter_map(|key| find_service(key))
            {
                self.vanished.entry(service).or_insert_with(|| origin.clone());
            }
        }
        // The store that had them knows what has become of them.
        let is_back = |origin: &Origin| origin.is_some() && *origin == now.store;
        let has_services_back = self.vanished.extract_if(.., |_, origin| is_back(origin)).count() > 0;
        for (target, Tracked { presence, .. }) in &mut self.targets {
            // Such a target has just been marked with the store in between, where it only had the kept instances.
            let had_kept_keys = has_services_back && target.name().starts_with(SERVICES_PREFIX.as_bytes());
            if matches!(presence, Presence::Vanished(origin) if is_back(origin) || had_kept_keys) {
                *presence = Presence::HasKeys;
            }
        }
        self.position = Some(now);
    }

    /// Replaces the keys in `range` with those of a listing. Returns the keys that are gone.
    pub(super) fn replace(&mut self, range: &Target, listed: Entries) -> Vec<Vec<u8>> {
        let newest_write = |entries: &Entries| select(entries, range).map(|(_, entry)| entry.mod_revision).max();
        // Keys get older through a restore, after which no remembered revision holds, or through a delete, which the
        // history will show again.
        if newest_write(&listed) < newest_write(&self.entries) {
            self.targets.values_mut().for_each(|tracked| (tracked.last_change, tracked.has_history) = (None, false));
        }
        let mut gone: BTreeSet<_> = listed.keys().flat_map(|key| self.stop_keeping(key)).collect();
        let is_kept = |key: &[u8]| find_service(key).is_some_and(|service| self.vanished.contains_key(&service));
        gone.extend(select(&self.entries, range).map(|(key, _)| key).filter(|key| !is_kept(key)).cloned());
        gone.retain(|key| !listed.contains_key(key));
        gone.iter().for_each(|key| drop(self.entries.remove(key)));
        self.entries.extend(listed);
        gone.into_iter().collect()
    }

    /// Takes a key that the store has. If it is an instance of a service that has vanished, the kept ones go. If it says
    /// why a kept instance is absent, that one goes. Returns their keys.
    fn stop_keeping(&mut self, key: &[u8]) -> Vec<Vec<u8>> {
        if self.vanished.is_empty() {
            return Vec::new();
        }
        let explained = reason_key_to_instance_key(key);
        let service = find_service(explained.as_deref().unwrap_or(key));
        let Some(service) = service.filter(|service| self.vanished.contains_key(service)) else { return Vec::new() };
        let mut kept = self.list_instance_keys(&service);
        let count = kept.len();
        kept.retain(|key| explained.as_ref().is_none_or(|explained| explained == key));
        kept.iter().for_each(|key| drop(self.entries.remove(key)));
        if kept.len() == count {
            self.vanished.remove(&service);
        }
        kept
    }

    fn list_instance_keys(&self, service: &str) -> Vec<Vec<u8>> {
        let prefix = Target::from_prefix(format!("{SERVICES_PREFIX}{service}/"));
        self.list(&prefix).filter(|(key, _)| find_service(key).is_some()).map(|(key, _)| key.to_vec()).collect()
    }

    fn forget_empty_services(&mut self) {
        let mut vanished = std::mem::take(&mut self.vanished);
        vanished.retain(|service, _| !self.list_instance_keys(service).is_empty());
        self.vanished = vanished;
    }

    /// Applies what the follower has just returned. Returns a delete for each key that is gone without an event.
    pub fn apply(&mut self, update: &WatchUpdate, follower: &Follower) -> Vec<WatchEvent> {
        let is_new_connection = self.listing_connection != follower.connection_count();
        self.listing_connection = follower.connection_count();
        if is_new_connection || matches!(update, WatchUpdate::Reset(_)) {
            let mut abandoned = std::mem::take(&mut self.listing);
            // Such a reader passes each entry on at once, so it must hear of those that the next listing lacks.
            if self.contents == Contents::Names {
                self.entries.append(&mut abandoned);
            }
        }
        let gone = self.apply_at(update, follower.position());
        gone.into_iter().map(|key| build_delete(key, self.revision())).collect()
    }

    pub(super) fn apply_at(&mut self, update: &WatchUpdate, position: Option<Position>) -> Vec<Vec<u8>> {
        match (update, position) {
            (WatchUpdate::Synced(_), Some(position)) => {
                self.move_to(position);
                let listed = std::mem::take(&mut self.listing);
                let gone = self.replace(&Target::Prefix(Vec::new()), listed);
                Vec::from_iter(self.targets.keys().cloned()).iter().for_each(|target| self.mark_read(target));
                gone
            }
            (WatchUpdate::Events(events), _) if events.first().is_some_and(|first| first.initial) => {
                let entries: Vec<_> = events.iter().map(|event| (event.key.clone(), self.to_entry(event))).collect();
                self.listing.extend(entries);
                Vec::new()
            }
            (update, position) => {
                self.position = position.or(self.position.take());
                let WatchUpdate::Events(events) = update else { return Vec::new() };
                events.iter().flat_map(|event| self.apply_change(event)).collect()
            }
        }
    }

    fn apply_change(&mut self, event: &WatchEvent) -> Vec<Vec<u8>> {
        let (mut gone, mut lacks_value) = (Vec::new(), false);
        if event.is_put {
            gone = self.stop_keeping(&event.key);
            gone.retain(|key| *key != event.key);
            let entry = self.to_entry(event);
            lacks_value = entry.value.is_none() && entry.value_base64.is_none();
            self.entries.insert(event.key.clone(), entry);
        } else {
            self.entries.remove(&event.key);
        }
        for target in Vec::from_iter(self.list_covering(&event.key).cloned()) {
            let tracked = self.update_presence(&target);
            tracked.last_change = Some(event.revision);
            match &mut tracked.unread {
                Unread::Keys(keys) if lacks_value && keys.len() < UNREAD_KEYS_MAX => {
                    keys.insert(event.key.clone());
                }
                unread if lacks_value => *unread = Unread::All,
                _ => {}
            }
        }
        gone
    }

    fn to_entry(&self, event: &WatchEvent) -> Arc<Entry> {
        if self.contents == Contents::Names {
            return Arc::clone(&self.blank);
        }
        // The follower has parsed this line already. An entry without a value would make `read` fetch the key.
        Arc::new(Entry { mod_revision: event.revision, ..serde_json::from_slice(&event.line).unwrap_or_default() })
    }
}

fn build_delete(key: Vec<u8>, revision: i64) -> WatchEvent {
    let (field, text) = bytes_to_json_field("key", &key);
    let line = json!({ "type": "delete", "revision": revision, field: text, "reason": RESET_REASON });
    let reason = Some(RESET_REASON.to_owned());
    WatchEvent { line: line.to_string().into(), revision, key, reason, ..WatchEvent::default() }
}
