//! The parts of the machine's state: the index, the other tables, the scalar values and the hash.
//!
//! Invariants: each table maintains its own sizes and hashes, and cloning any of them is O(1). This module must not
//! know requests, rights, or how a state is produced.

pub(super) mod auth;
pub(crate) mod clock;
pub(super) mod cluster;
pub(super) mod hash;
pub(super) mod idempotency;
pub(super) mod index;
pub(super) mod leases;
pub(super) mod messages;
pub(super) mod namespaces;
mod packed;
pub(super) mod parked;
pub(super) mod root;
pub(super) mod rules;
pub(super) mod scalars;
pub(super) mod timeline;
pub(super) mod values;
