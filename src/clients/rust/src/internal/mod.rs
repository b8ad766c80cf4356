//! The HTTP layer, and the protocols for claims, leases, registration and discovery. The public API and the `tenure`
//! command line are both built on them. They are not part of this crate's API.
//!
//! Invariant: nothing here spawns a task or prints, and threads only look up names and read credentials. Whoever polls
//! a future here drives the protocol, so a process that stands still stops renewing. It must not know the public API,
//! terminals or exit codes.

pub mod claim;
pub mod discover;
pub mod fences;
pub mod follow;
pub(crate) mod freshness;
pub mod http;
pub mod instance;
pub mod lease;
pub mod mirror;
mod process;
pub mod register;
pub mod time;

pub use process::host_name;
