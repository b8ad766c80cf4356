//! Remembers which keys a watch has reported, to find those that have vanished during a reset.
//!
//! This module must not know what is done with an event.

use crate::client::{WatchEvent, WatchUpdate, bytes_to_json_field};
use serde_json::json;
use std::collections::BTreeSet;

/// The reason in these deletes. We cannot tell whether a key was deleted, has expired, or is missing from a backup.
const REASON: &str = "reset";

#[derive(Default)]
pub(super) struct KnownKeys {
    present: BTreeSet<Vec<u8>>,
    /// The keys from before a reset that the new listing has not had so far.
    unconfirmed: BTreeSet<Vec<u8>>,
}

impl KnownKeys {
    /// Returns deletes once a listing is complete, if it lacks any keys.
    pub(super) fn follow(&mut self, update: &WatchUpdate) -> Option<Vec<WatchEvent>> {
        match update {
            WatchUpdate::Events(events) => events.iter().for_each(|event| self.record(event)),
            WatchUpdate::Reset(_) => self.unconfirmed.append(&mut self.present),
            WatchUpdate::Synced(revision) if !self.unconfirmed.is_empty() => {
                let vanished = std::mem::take(&mut self.unconfirmed);
                return Some(vanished.into_iter().map(|key| build_delete(key, *revision)).collect());
            }
            WatchUpdate::Synced(_) | WatchUpdate::Bookmark(_) => {}
        }
        None
    }

    fn record(&mut self, event: &WatchEvent) {
        self.unconfirmed.remove(&event.key);
        if event.is_put {
            self.present.insert(event.key.clone());
        } else {
            self.present.remove(&event.key);
        }
    }
}

fn build_delete(key: Vec<u8>, revision: i64) -> WatchEvent {
    let (field, text) = bytes_to_json_field("key", &key);
    let line = json!({ "type": "delete", "revision": revision, field: text, "reason": REASON }).to_string().into();
    let (value, reason) = (Vec::new(), Some(REASON.to_owned()));
    WatchEvent {
        line,
        is_put: false,
        revision,
        key,
        value,
        is_masked: false,
        reason,
        message: None,
        previous: None,
        initial: false,
    }
}
