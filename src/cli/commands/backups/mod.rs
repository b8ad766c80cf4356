//! The commands that take backups and get data back.

mod outcome;
pub(crate) mod recover;
pub(crate) mod restore;
mod restore_groups;
mod restore_keys;
pub(crate) mod snapshot;
mod temp_dir;
mod upload;
