//! Consensus, the only crate that uses openraft. It contains the log store, the state machine adapter, the proposal
//! batcher, the read barrier, log time, the snapshot schedule, the comparison of members' states, the disk watchdog,
//! and the handle to all of these.
//!
//! Each part imports only from those listed before it (`tests/tidy` checks this): `protocol` and `settings`, `log`,
//! `state`, `snapshots`, `proposals`, `link`, `handle`, `groups`.
//!
//! Invariants: an acknowledged write is durable on a quorum and applied; a proposal is reported as not proposed only if
//! it was refused before the append; state never runs ahead of the log on this disk; the log is purged only up to the
//! second-newest verified snapshot. It must not know HTTP, gRPC, sockets, or what a command means, and it does not
//! expose openraft's types.

mod groups;
mod handle;
mod link;
mod log;
mod proposals;
mod protocol;
mod settings;
mod snapshots;
mod state;

#[cfg(any(test, feature = "test-cluster"))]
pub mod tests;

pub use groups::Groups;
pub use groups::{
    CopyProgress, GroupTransport, MembershipStep, TargetReplicas, build_replica_node, member_of_replica,
    plan_membership_step, take_membership_step,
};
pub use handle::consensus::StartError;
pub use handle::consensus::{Consensus, Parts};
pub use handle::erase::{EraseError, Eraser};
pub use handle::membership::Membership;
pub use handle::peers::Responder;
pub use handle::questions::LeaderHandler;
pub use handle::reads::Reads;
pub use handle::repair::{DamageReport, LISTED_KEYS_MAX, MendFiles};
pub use handle::replica::State;
pub use handle::restore::{Restores, Staged, TrialLoad};
pub use handle::retention::SpaceNeed;
pub use link::Outages;
pub use log::salvage::copy_readable_log;
pub use log::salvage::{has_had_entries, open_log};
pub use protocol::incarnation::Incarnation;
pub use protocol::message::Change;
pub use protocol::message::{About, MemberState};
pub use protocol::transport::REDIAL_PAUSE_MAX;
pub use protocol::transport::{Lane, Peer, Transport, TransportError};
pub use protocol::types::{Member, MemberId};
pub use settings::{DiskStall, Options};
pub use snapshots::own_files::{OwnFiles, RecoveredState};
pub use snapshots::seed::replay;
pub use snapshots::seed::{
    Replayed, Seed, find_adoption_time, has_commands, is_restore, log_time, replay_entry, seed_cluster,
    write_initial_voters,
};
pub use snapshots::temp_export::SavedNamespace;
pub use state::applier::{Progress, Publisher};
pub use state::health::DivergenceStatus;
pub use state::restored::NewStore;
pub use tenure_storage::mutant::PlantedBug;
