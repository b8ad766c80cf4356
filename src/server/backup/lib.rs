//! Continuous backups. While this member leads a Raft group, it ships that group's log to a directory or bucket as it
//! is applied, and periodically a full image of the state. The state at any moment can be rebuilt from these.
//!
//! Each timeline of a cluster has a folder for each group, with `image/` and `log/` (`catalog`). Invariants: no object
//! is ever overwritten; an image counts only once it has been read back and verified, and only then are older ones
//! deleted; a segment holds only applied entries, so any member that ships the same range ships the same entries; a
//! restore never combines two histories (`timeline`); what counts as restorable comes from the objects (`survey`). It
//! must not know requests, or what a command means.

mod catalog;
mod encryption;
mod error;
mod idle_notices;
mod inspect;
mod location;
mod markers;
mod names;
pub mod rebuild;
pub mod scratch;
mod segment;
mod shipper;
pub mod survey;
pub mod timeline;
mod verify;

pub use catalog::list_cluster_ids;
pub use catalog::{Catalog, Image};
pub use encryption::snapshot_file::{decrypt_snapshot, encrypt_snapshot, is_encrypted_snapshot};
pub use encryption::{EncryptingWriter, check_key_file, find_key_problem, read_key_id};
pub use error::BackupError;
pub use location::Place;
pub use rebuild::{
    OccurrenceChoice, Rebuilt, RestorePoint, rebuild_groups, rebuild_with_summary, uncovered_time_error,
};
pub use shipper::Retention;
pub use shipper::{AuditState, GroupShipper};
pub use verify::remove_scratch_dir;
