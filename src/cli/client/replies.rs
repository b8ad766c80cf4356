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
}
