//! Backups, and getting data back from them.

pub(crate) mod api;
mod buckets;
mod continuous;
mod restore_and_recover;
mod restore_cluster;
mod settings;
mod timelines;
