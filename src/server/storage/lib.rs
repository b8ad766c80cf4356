//! On-disk storage: the write-ahead log, snapshot files and the value files that they refer to, the ordered key-value
//! engine, and the block store for history records on top of that engine.
//!
//! Invariants: the log, the snapshots and their value files are the source of truth, and all their I/O goes through
//! `disk::Disk`. The engine's files are a cache that is rebuilt at every start. It must not know Raft, what a
//! transaction means, async, or any clock.

pub mod blocks;
pub mod disk;
pub mod encryption;
pub mod engine;
#[cfg(test)]
mod engine_suite;
pub mod memory;
pub mod mutant;
pub mod realdisk;
pub mod record;
pub mod simdisk;
pub mod sled;
pub mod snapshot;
pub mod value_files;
pub mod wal;
pub mod watched;

use std::any::Any;
use std::sync::Arc;
use tenure_model::Fault;

/// The handler for a fault that must end the process.
pub type Fatal = Arc<dyn Fn(&Fault) + Send + Sync>;

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message")
}
