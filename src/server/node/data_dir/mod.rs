//! The data directory: its identity, its keys, its permissions and the stores in it. It must not know the network.

pub(super) mod autopilot_marker;
pub(super) mod departure;
pub(crate) mod encryption;
pub(super) mod etcd_dir;
pub mod identity;
pub(super) mod identity_scrub;
pub(crate) mod keys;
pub(super) mod loose_files;
pub(super) mod member_key;
pub(super) mod permissions;
pub(crate) mod private_files;
pub(super) mod replica_dirs;
pub(super) mod stores;
