//! Tenure: a strongly consistent store for the small data a fleet must agree on.
//!
//! ARCHITECTURE.md is the map of the code. Each module's docs state its purpose, its invariants and what it must not
//! know. Imports point from higher ranks to lower ones, which `tests/tidy` checks: `model, env, telemetry, net` <
//! `schema, storage` < `machine` < `watch, raft` < `backup, service` < `peer, api` < `node`.
//!
//! This crate is the server. The command-line program is in `src/cli`.

// The future of a gRPC call nests deeper than the compiler's default limit.
#![recursion_limit = "256"]

pub mod api;
pub mod backup;
mod compat;
pub mod env;
#[doc(hidden)]
pub mod internal;
pub mod machine;
pub mod model;
pub mod net;
pub mod node;
pub mod peer;
pub mod raft;
mod schema;
pub mod service;
pub mod storage;
pub mod telemetry;
pub mod watch;
