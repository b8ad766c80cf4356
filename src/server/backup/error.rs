//! Backup errors, worded for the operator.

use tenure_model::{Fault, Why};
use thiserror::Error;

#[derive(Debug, Clone, Error)]
pub enum BackupError {
    /// The request or the configuration is invalid, or cannot be satisfied.
    #[error("{0}")]
    Wanted(String),
    /// The store does not respond, or refuses the request.
    #[error("{what}: {why}")]
    Store { what: String, why: String },
    /// An object disappeared after it was listed, which happens when log segments are merged.
    #[error("{0} is missing from the backup")]
    Gone(String),
    #[error("{what} is damaged: {why}")]
    Damaged { what: String, why: String },
    #[error(transparent)]
    Fault(#[from] Fault),
}

impl BackupError {
    pub(super) fn store(what: &str, why: impl ToString) -> Self {
        Self::Store { what: what.to_owned(), why: why.to_string() }
    }

    /// Whether `store` was given the failure of a member that is not ready.
    pub(super) fn is_not_ready(&self) -> bool {
        matches!(self, Self::Store { why, .. } if *why == Why::NotReady.to_string())
    }

    pub(super) fn damaged(what: &str, why: impl ToString) -> Self {
        Self::Damaged { what: what.to_owned(), why: why.to_string() }
    }
}
