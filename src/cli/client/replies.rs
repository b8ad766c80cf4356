//! The REST replies that several commands read. A reply that only one module reads has its type there.
//!
//! Invariant: a field is required only if every release sends it to every caller. The types have only the fields that
//! commands use, so `-o json` must print the reply itself. This module must not send requests.

use serde::Deserialize;

#[derive(Debug, Deserialize)]
pub(crate) struct Items<T> {
    pub(crate) items: Vec<T>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct WriteResult {
    pub(crate) revision: i64,
    pub(crate) deleted: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
pub(crate) struct BackupStatus {
    pub(crate) location: Option<String>,
    pub(crate) timeline: Option<u32>,
    pub(crate) warning: Option<String>,
    #[serde(default)]
    pub(crate) groups: Vec<GroupBackups>,
}

/// What the member's own location can restore of one group.
#[derive(Debug, Deserialize)]
pub(crate) struct GroupBackups {
    pub(crate) id: u64,
    pub(crate) namespaces: Vec<String>,
    pub(crate) periods: Vec<BackupPeriod>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct BackupPeriod {
    pub(crate) to: String,
}
