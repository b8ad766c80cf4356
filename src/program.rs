//! The `tenure` command line and the client that it uses to talk to members. Only the allocator is in `main.rs`.
//!
//! This is a separate package from the server (`lib.rs`), and uses the server modules imported here. `client` has the
//! same rank as the server's `api` and `peer`, and `cli` has the highest rank.

pub mod cli;
pub mod client;

use tenure::{env, internal, model, net, node};
