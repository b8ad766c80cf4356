//! Backups that look after themselves (rank 4): while this member leads, the log goes to a directory or a bucket as it is
//! applied, and whole images of the state now and then; from them the state of any moment can be built again.
//!
//! Below the name of the cluster lie `image/` and `log/` (`catalog`). Invariants: nothing there is written over; an image
//! counts once it has been read back and checked, and only then are older ones let go; a segment holds entries that were
//! applied, so whoever ships the same ones again ships the same. It must not know requests, or what a command means.

mod catalog;
mod error;
mod inspect;
mod place;
mod proof;
mod rebuild;
mod seal;
mod segment;
mod shipper;

pub use catalog::{Catalog, Image, Segment, list_cluster_ids};
pub use error::BackupError;
pub use inspect::{Details, inspect_images};
pub use place::Place;
pub use proof::{Proof, proof_of};
pub use rebuild::{Moment, Rebuilt, Wanted, clusters, rebuild};
pub use seal::Seal;
pub(crate) use seal::check_key_file;
pub use shipper::{Retention, Shipper, Told};
