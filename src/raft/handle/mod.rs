//! The handle on one member's consensus. `replica` is the shared core, each topic is a type of its own on top of it,
//! `consensus` starts them all, and `peers` passes them the requests of other members.

pub(super) mod consensus;
pub(super) mod integrity;
pub(super) mod leadership;
pub(super) mod membership;
pub(super) mod peers;
pub(super) mod questions;
pub(super) mod reads;
pub(super) mod replica;
pub(super) mod restore;
pub(super) mod roster;
pub(super) mod storage;
