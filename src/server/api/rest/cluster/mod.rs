//! The operations for those who run the cluster: members, groups, namespaces, backups and diagnostics.

pub(in crate::api) mod autopilot;
pub(in crate::api) mod backups;
pub(in crate::api) mod erasure;
pub(in crate::api) mod groups;
pub(in crate::api) mod maintenance;
pub(in crate::api) mod members;
pub(in crate::api) mod namespaces;
pub(in crate::api) mod reports;
pub(in crate::api) mod top;
