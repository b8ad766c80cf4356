//! The events that watchers receive: one per key and revision.

use super::{KeyValue, Revision};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeleteReason {
    Deleted,
    Expired,
    LeaseRevoked,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EventKind {
    /// `kv.version == 1` means created.
    Put,
    /// `kv` holds only the key and, as `mod_revision`, the revision of the delete.
    Delete(DeleteReason),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event {
    pub kind: EventKind,
    pub kv: KeyValue,
    /// The key's previous version, if there was one.
    pub prev: Option<PrevRef>,
}

/// The location of a key's previous version. Its value is only fetched for watchers that ask for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PrevRef {
    pub main: Revision,
    pub sub: u32,
}

/// A page of history, filtered to the requested keys.
#[derive(Debug, Clone, Default)]
pub struct EventPage {
    /// The revisions that changed the requested keys, each with all of its matching events.
    pub revisions: Vec<RevisionEvents>,
    /// The page is complete up to and including this revision. Continue after it.
    pub upto: Revision,
}

/// The author and time of a revision. Revisions stored by earlier releases have neither.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Stamp {
    /// The time of day. It goes back if the clock is set back. 0 if unknown.
    pub at_ms: u64,
    /// The user who made the change. `None` if unknown or if there was none, as for an expiry or an anonymous request.
    pub author: Option<Arc<str>>,
}

/// All events of one revision, in the order of the transaction's operations.
#[derive(Debug, Clone)]
pub struct RevisionEvents {
    pub revision: Revision,
    pub stamp: Stamp,
    pub events: Arc<[Event]>,
}
