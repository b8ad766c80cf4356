//! The watch hub: delivers key changes to watchers, in revision order and in bounded memory.
//!
//! Apply publishes each revision's events once, into a bounded ring buffer (`ring`), and continues. Its cost does not
//! depend on the number of watchers. The hub's own task (`Hub::run`) matches published events against the live watchers
//! (`index`: an exact-key map and an interval tree) and only *wakes* those that match. Each watcher then reads from its
//! own position (`watcher`): from the ring or, once the ring has moved past it, from the store's history at its own
//! pace. So a slow watcher holds one position and at most one chunk of events, and blocks nothing. A `group` reads once
//! for all caught-up watchers that one task polls.
//!
//! Invariants: a watcher gets every matching event after its start exactly once, in revision order, with all events of
//! a revision together. Progress never runs ahead of what was delivered. A gap is always reported as `Compacted`. This
//! module must not know protocols, HTTP, JSON or protobuf.

mod filter;
mod group;
mod hub;
mod hubs;
mod index;
mod intervals;
mod live;
mod ring;
mod stored;
mod watcher;

pub use filter::Kinds;
pub use group::Tag;
pub use group::{Delivery, Group};
pub use hub::SlowWatch;
pub use hub::{Hub, Watched};
pub use hubs::Hubs;
pub use live::{HubOptions, Reader};
pub use ring::events_bytes;
pub use stored::LateHistory;
pub use watcher::{Closed, KeyWait, WatchItem, WatchSpec, Watcher};

use std::fmt::Debug;
use tenure_model::{EventPage, Fault, KeyRange, Revision};

/// Access to the store's history. Each call sees the current state. The publisher makes a revision readable here before
/// it publishes that revision to the hub.
pub trait History: Debug + Send + Sync + 'static {
    /// The newest revision that can be read.
    fn revision(&self) -> Revision;
    /// Returns the revision from which events are complete. Earlier ones may be gone. 0 if nothing was compacted.
    fn compacted_revision(&self) -> Revision;
    /// Returns about `max_records` events visible in `ranges`, from revision `from` on, in order and in whole
    /// revisions. Scans at least one revision if there is one, but may find no events. Blocks on disk I/O.
    fn events(&self, ranges: &[KeyRange], from: Revision, max_records: usize) -> Result<EventPage, Fault>;
}

#[cfg(test)]
mod tests;
