//! The replicated state machine (rank 2): applies batches of proposals to an MVCC store, and
//! answers reads from immutable views of it.
//!
//! Its parts import one way, each only from those before it (`tests/tidy.rs`): `state`, `read`, `writer`, `apply`, and what
//! stands on these.
//!
//! Invariants: deterministic and synchronous: the answer and the new state depend on the state and
//! the batch only, never on a clock, randomness, hash order, floats, how proposals were cut into
//! batches, what has been trimmed, or whether the state was restored. A rejected command leaves no
//! trace. Revisions rise by one per writing transaction, and a key is written at most once in each.
//! One writer (`Machine`); readers hold views (`Reader`, `View`) and never see half a batch.
//! Whoever touches state holds an `Authorized` request. It must not know Raft's library, watchers,
//! deadlines, sockets or metrics.

mod apply;
mod image;
mod namespaces;
mod read;
mod renew;
mod state;
mod stop;
#[cfg(test)]
mod tests;
mod trial;
mod trim;
mod writer;

pub use crate::compat::machine::*;
pub use apply::{Applied, Outcome, validate};
pub(crate) use image::restore::verify::{Spill, Verified};
pub use namespaces::{AppliedEntry, Away, Back, Changes, Images, Machines, Readers, concerns};
pub(crate) use read::{AccountChange, Coverage, Demand, Holdings, QueueOrder, Queued, RoleCoverage};
pub use read::{
    Authorized, Credentials, KeyInfo, LeaseInfo, NarrowRight, Reader, Request, Stats, TokenInfo, TokenLife, UserInfo,
    View,
};
pub(crate) use renew::LeasePolicy;
pub use renew::LeftOut;
pub(crate) use state::numbers::{FEATURE_LEVEL_0_3, FEATURE_LEVEL_MAX};
pub use state::{AUTH_FEATURE_LEVEL, OWNERS_FEATURE_LEVEL};
pub use trial::Trial;
pub use trim::{TrimStep, Trimmed};
pub use writer::{LeaseChange, Machine, Options};
