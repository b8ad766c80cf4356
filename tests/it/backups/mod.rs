//! Backups, and getting data back from them.

pub(crate) mod api;
mod buckets;
mod continuous;
mod lost_values;
mod operations;
mod overlapping;
mod present;
mod restore_and_recover;
mod restore_cluster;
mod scope;
mod settings;
mod timelines;
mod unshared;
