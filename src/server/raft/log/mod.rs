//! Raft's log on this disk, and how much of it is durable.

pub(super) mod flushed;
pub(super) mod salvage;
pub(super) mod store;
mod vote;
