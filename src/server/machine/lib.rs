//! The replicated state machine: applies batches of proposals to an MVCC store, and serves reads from immutable views
//! of it.
//!
//! Each submodule imports only from those before it (checked by `tests/tidy`): `state`, `read`, `writer`, `apply`,
//! then the rest.
//!
//! Invariants:
//! - Apply is deterministic and synchronous. The reply and the new state depend only on the state and the batch, never
//!   on a clock, randomness, hash order, floats, how proposals were batched, what has been trimmed, or whether the
//!   state was restored.
//! - A rejected command leaves no trace.
//! - Each writing transaction creates one revision, and writes a key at most once. It is the next revision, unless the
//!   transaction jumps ahead by putting `REVISION_KEY`. A restore also skips revisions.
//! - There is one writer (`Machine`). Readers hold views (`Reader`, `View`) and never see half a batch.
//! - All access to the state requires an `Authorized` request.
//!
//! This module must not know the Raft library, watchers, deadlines, sockets or metrics.

mod apply;
mod dry_run;
mod erase;
mod error;
mod image;
pub mod levels;
mod namespaces;
mod new_history;
mod read;
mod repair;
mod state;
#[cfg(test)]
mod tests;
mod trim;
mod writer;

pub use apply::{validate_command, validate_envelope, validate_within_limit};
pub use dry_run::{DryRunOutcome, Preview, ScopeVersion, Usage};
pub use image::restore::verify::{Spill, Verified};
pub use image::salvage::SalvagedImage;
pub use image::{BlockCopies, Image};
pub use namespaces::{Changes, Machines, Readers};
pub use namespaces::{DetachedEntry, EntryResult, Images, SINGLE_GROUP, recovery};
pub use new_history::LeftOut;
pub use read::{
    AccountChange, Coverage, LeaseInfo, LimitUsage, Mask, MaskedView, NamedTokenInfo, NarrowRight, NeedsRights,
    QueueOrder, QueuedKey, RequiredRights, RoleCoverage, Stats, TokenInfo, TokenLife, UserInfo, UserResources,
};
pub use read::{Credentials, Reader, View};
pub use repair::{Copies, Losses, Repair};
pub use trim::TrimStep;
pub use writer::LeaseChange;
pub use writer::{Machine, Options};
