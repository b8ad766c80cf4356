//! The handle to one member's consensus. `replica` is the shared core, and each component (reads, membership and so on)
//! is a separate type on top of it. `consensus` starts them all, and `peers` dispatches other members' requests to
//! them.

mod apply_stall;
mod backup_work;
pub(super) mod consensus;
pub(super) mod disk_scrub;
pub(super) mod erase;
mod export;
pub(super) mod integrity;
pub(super) mod leadership;
mod lost_entries;
pub(super) mod membership;
pub(super) mod peers;
pub(super) mod questions;
pub(super) mod reads;
pub(super) mod repair;
pub(super) mod replica;
pub(super) mod restore;
pub(super) mod retention;
pub(super) mod roster;
pub(super) mod storage;
mod unblock;
mod uncommitted;
