//! The `tenure` program: `tenure serve`, and the client commands that `tenure-agent` does not have. `dispatch` is where
//! a run starts.
//!
//! Invariants: data goes to stdout, everything else to stderr. Every outcome has the exit code that `exit` lists. Keys
//! in arguments are taken byte for byte. A client command is a `client::Request` that is either sent or printed as a
//! `curl` line. This crate must not know the state machine, storage or Raft. It uses only the server modules that are
//! imported here, and `client` must not know the rest of the crate.

mod allocator;
mod args;
mod bench;
pub mod client;
mod commands;
mod dispatch;
mod init;
mod server_flags;

pub use dispatch::run;
