//! The operations for those who run the cluster: members, groups, namespaces, backups and diagnostics.

pub(crate) mod autopilot;
pub(crate) mod backups;
pub(crate) mod erasure;
pub(crate) mod groups;
pub(crate) mod maintenance;
pub(crate) mod members;
pub(crate) mod namespaces;
pub(crate) mod reports;
pub(crate) mod top;
