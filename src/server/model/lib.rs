//! The data types that the layers share: keys, revisions, events, commands, replies, failures, callers and limits.
//!
//! Invariants: plain data only, with no I/O, async, clock or hash-ordered maps. It must not know JSON field names,
//! HTTP, protobuf, the Raft library or the storage engine. Types serialised here go into the Raft log and snapshots
//! with `postcard`, so fields are never reordered and enum variants are only ever appended. `codec` puts a version byte
//! in front, and allows for new fields.

pub mod auth;
pub mod backup_periods;
pub mod backup_policy;
pub mod caller;
pub mod claim;
pub mod codec;
pub mod command;
pub mod event;
pub mod failure;
pub mod group;
pub mod guard;
pub mod key;
pub mod limits;
pub mod log;
pub mod namespace;
mod pattern;
pub mod position;
pub mod rate;
pub mod read;
pub mod reply;
mod shell;

pub use auth::{Access, Permission, ROOT};
pub use auth::{AuthRefusal, BuiltinRole, NamedTokenId, Need, PasswordHash, TokenHash};
pub use caller::Account;
pub use caller::Caller;
pub use claim::{ClaimKind, ClaimName, Fence};
pub use command::{
    Compare, CompareOp, CompareTarget, Idempotency, LeaseChoice, LeaseLabel, PutOp, RangeOp, Revert, SortOrder,
};
pub use command::{LeaseRemaining, LeaseStart, RangeSort, Reverted};
pub use event::EventPage;
pub use event::{DeleteReason, Event, EventKind, RevisionEvents, Stamp};
pub use failure::{Failure, Fault, Outcome, Violations, Why};
pub use failure::{Rejection, Violation};
pub use guard::Guard;
pub use key::HIDDEN_PREFIX;
pub use key::KeyRange;
pub use log::time::LogTime;
pub use pattern::KeyPattern;
pub use position::LogPosition;
pub use rate::Rate;
pub use read::{Changed, DiffOp, Difference, HistoryPage};
pub use read::{ChangesOp, ChangesPage, Delimiter, DiffPage, HistoryItem, HistoryOp, ListOp, ListPage};
pub use reply::KeyValue;
pub use reply::RangeReply;
pub use shell::quote;

/// A store-wide revision. 1 is the empty store, every write transaction adds one, so the first
/// write is revision 2 (as in etcd). A restore, or a put of `key::REVISION_KEY`, can skip revisions.
/// Never negative; below 2^53 so that JSON readers keep it exact.
pub type Revision = i64;

/// A lease's id: random, positive, chosen by the proposer. 0 means "no lease".
pub type LeaseId = i64;

/// A namespace's id. It is never used twice.
pub type NamespaceId = u64;

/// Rounds down to whole milliseconds, and saturates.
pub fn to_millis(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
