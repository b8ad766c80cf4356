//! Tenure: a strongly consistent store for the small data a fleet must agree on.
//!
//! ARCHITECTURE.md is the map of the code. Each module's docs state its purpose, its invariants and what it must not
//! know. Imports point from higher ranks to lower ones, which `tests/tidy` checks: `model, env, telemetry, net` <
//! `schema, storage` < `machine` < `watch, raft` < `backup, service` < `peer, api` < `node`.
//!
//! This crate is the server. It is not offered to other programs: an item is `pub` only because the command line in
//! `src/cli` or a test needs it.

// The future of a gRPC call nests deeper than the compiler's default limit.
#![recursion_limit = "256"]

pub mod api;
pub mod backup;
pub mod env;
pub mod machine;
pub mod model;
pub mod net;
pub mod node;
pub mod peer;
pub mod raft;
pub mod schema;
pub mod service;
pub mod storage;
pub mod telemetry;
pub mod watch;
