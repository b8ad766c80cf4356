//! Tenure: a strongly consistent store for the small data a fleet must agree on.
//!
//! The code map is ARCHITECTURE.md; each module's own docs say what it is, what always holds in it,
//! and what it must not know. Imports point down the ranks: `model, env, telemetry, net` < `storage`
//! < `machine` < `watch, raft` < `backup, service` < `peer, api` < `node`; `tests/tidy.rs` fails if one does not. The
//! program that this is the server of has its root in `program.rs`.

// The future of a gRPC call nests deeper than the compiler's default limit.
#![recursion_limit = "256"]

pub mod api;
pub mod backup;
mod compat;
pub mod env;
pub mod machine;
pub mod model;
pub mod net;
pub mod node;
pub mod peer;
pub mod raft;
pub mod service;
pub mod storage;
pub mod telemetry;
#[cfg(test)]
#[path = "../tests/support/settings.rs"]
mod test_settings;
pub mod watch;
