//! The faults of a stored value that cannot be read. Unlike other faults, these fail one read and leave the member running.

use super::{Damaged, Failure, Fault, Why};
use crate::{Rejection, Revision};

impl Fault {
    /// Returns the fault for a value that may yet be repaired.
    pub fn damaged_value(detail: impl Into<String>) -> Self {
        Self::Corrupt { what: Damaged::Value, detail: detail.into() }
    }

    /// Returns the fault for a value of which no member has a good copy. Clients see `detail`.
    pub fn lost_value(detail: impl Into<String>) -> Self {
        Self::Corrupt { what: Damaged::EveryCopy, detail: detail.into() }
    }

    pub fn lost_version(key: &[u8], revision: Revision) -> Self {
        let key = String::from_utf8_lossy(key);
        Self::lost_value(format!("the value of key {key:?} at revision {revision} is lost to disk damage"))
    }

    /// Whether this is about a damaged value, which may also be lost.
    pub fn is_value_damaged(&self) -> bool {
        matches!(self, Self::Corrupt { what: Damaged::Value | Damaged::EveryCopy, .. })
    }

    pub fn is_value_lost(&self) -> bool {
        matches!(self, Self::Corrupt { what: Damaged::EveryCopy, .. })
    }
}

impl From<Fault> for Failure {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Corrupt { what: Damaged::EveryCopy, detail } => Rejection::ValueLost(detail).into(),
            // Another member may have the value, and this one soon will.
            Fault::Corrupt { what: Damaged::Value, .. } => Self::not_proposed(Why::NotReady),
            fault => Self::Fault(fault.to_string()),
        }
    }
}

impl Failure {
    /// Returns the fault that a read of a damaged value has failed with, if this came from one.
    pub fn to_damage_fault(&self) -> Option<Fault> {
        match self {
            Self::Rejected(Rejection::ValueLost(problem)) => Some(Fault::lost_value(problem)),
            _ => self.is_repair_pending().then(|| Fault::damaged_value("it is being repaired")),
        }
    }

    /// Whether a read of a view has failed because a value is damaged, and may yet be repaired.
    pub fn is_repair_pending(&self) -> bool {
        matches!(self, Self::Unavailable { why: Why::NotReady, .. })
    }

    pub fn is_value_lost(&self) -> bool {
        matches!(self, Self::Rejected(Rejection::ValueLost(_)))
    }
}
