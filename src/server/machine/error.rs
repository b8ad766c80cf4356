//! The state machine's internal error type.

use tenure_model::{Failure, Fault, Rejection};

/// The reason why a command or a read failed.
#[derive(Debug)]
pub(crate) enum MachineError {
    Rejected(Rejection),
    Fault(Fault),
}

impl MachineError {
    pub(crate) fn invariant(message: &str) -> Self {
        Self::Fault(Fault::Invariant(message.into()))
    }
}

impl From<Rejection> for MachineError {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl From<Fault> for MachineError {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

impl From<MachineError> for Failure {
    fn from(stop: MachineError) -> Self {
        match stop {
            MachineError::Rejected(rejection) => rejection.into(),
            MachineError::Fault(fault) => fault.into(),
        }
    }
}
