//! What a state of the machine consists of: the index, the tables beside it, its numbers and its hash.
//!
//! Invariants: each table keeps its own accounts and hashes; cloning any of them is O(1). It must not know
//! requests, rights, or how a state comes to be.

pub(super) mod auth;
pub(super) mod cluster;
pub(super) mod hash;
pub(super) mod idempotency;
pub(super) mod index;
pub(super) mod leases;
pub(super) mod namespaces;
pub(super) mod numbers;
mod packed;
pub(super) mod root;
pub(super) mod timeline;
pub(super) mod values;

pub use numbers::{AUTH_FEATURE_LEVEL, OWNERS_FEATURE_LEVEL};
