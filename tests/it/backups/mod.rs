//! Backups, and getting data back from them.

pub(crate) mod api;
mod buckets;
mod continuous;
mod lost_values;
mod operations;
mod restore_and_recover;
mod restore_cluster;
mod settings;
mod timelines;
