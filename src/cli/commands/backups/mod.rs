//! The commands that take backups and get data back.

mod consent;
mod effects;
mod losses;
mod moments;
mod newest;
mod outcome;
pub(crate) mod recover;
pub(crate) mod restore;
mod restore_groups;
mod restore_keys;
pub(crate) mod scope;
pub(crate) mod snapshot;
pub(crate) mod status;
mod upload;
pub(crate) mod verify;
