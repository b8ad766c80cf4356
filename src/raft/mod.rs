//! Consensus (rank 3), the only home of openraft: the log store and the state machine adapter, the
//! batcher in front, the read barrier, log time, snapshots' schedule, the comparison of members' states,
//! the watchdog over the log's disk, and the handle on it all.
//!
//! Its parts import one way, each only from those before it (`tests/tidy.rs`): `protocol` and `settings`, `log`, `state`,
//! `snapshots`, `proposals`, `link`, and `handle` on top.
//!
//! Invariants: an answered write is durable on a quorum and applied; only what was refused before
//! the append is called not proposed; state never runs ahead of the log on this disk, and the log is
//! purged only up to the second-newest verified snapshot. It must not know HTTP, gRPC, sockets, or
//! what a command means; openraft's types do not leave it.

mod handle;
mod link;
mod log;
mod proposals;
mod protocol;
mod settings;
mod snapshots;
mod state;

#[cfg(test)]
pub(crate) mod tests;

pub use handle::consensus::{Consensus, Parts, StartError};
pub use handle::integrity::Integrity;
pub use handle::leadership::Leadership;
pub use handle::membership::Membership;
pub use handle::peers::Responder;
pub use handle::questions::{LeaderHandler, MemberHandler, Questions};
pub use handle::reads::Reads;
pub use handle::replica::State;
pub use handle::restore::{Restores, Staged};
pub use handle::roster::Roster;
pub use handle::storage::Storage;
pub use link::agreement::Standing;
pub use protocol::incarnation::Incarnation;
pub use protocol::message::{About, Change, MemberState};
pub use protocol::transport::{Lane, NoPeers, Peer, Transport, TransportError};
pub use protocol::types::{Member, MemberId};
pub use settings::{DiskStall, Options};
pub use snapshots::seed::{Replayed, Seed, is_restore, log_time, plant, replay, replay_entry};
pub(crate) use snapshots::seed::{plant_voters, plant_with, replay_with_restores};
pub use state::applier::{Progress, Publisher};
pub use state::restored::NewStore;
