//! Gets data back from a snapshot file, from the continuous backups, or from a surviving member. It must not know the
//! command line.

pub(crate) mod backup_diff;
pub(super) mod backup_reader;
pub mod backups;
pub mod contents;
pub mod left_out;
pub mod point_in_time;
pub mod recover;
pub mod restore;
pub(super) mod restore_forming;
pub(super) mod restore_marker;
pub mod restore_parts;
mod revision_jump;
