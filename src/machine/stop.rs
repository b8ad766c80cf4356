//! The state machine's internal error type.

use crate::model::{Failure, Fault, Rejection};

/// The reason why a command or a read failed.
#[derive(Debug)]
pub(crate) enum Stop {
    Rejected(Rejection),
    Fault(Fault),
}

impl Stop {
    pub(crate) fn invariant(message: &str) -> Self {
        Self::Fault(Fault::Invariant(message.into()))
    }
}

impl From<Rejection> for Stop {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl From<Fault> for Stop {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl From<Stop> for Failure {
    fn from(stop: Stop) -> Self {
        match stop {
            Stop::Rejected(rejection) => rejection.into(),
            Stop::Fault(fault) => fault.into(),
        }
    }
}
