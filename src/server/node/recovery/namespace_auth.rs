//! Protects a namespace that becomes a cluster of its own, where its former cluster's authentication no longer applies.

use super::restore::RestoreError;
use tenure_machine::Machines;

/// What a restore has done about a namespace that had no authentication of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamespaceAuth {
    TurnedOn,
    LeftOff,
}

/// Returns `None` unless `state` is a single namespace that had no authentication of its own.
///
/// # Errors
/// If the namespace needs authentication, and its accounts do not allow that.
pub(super) fn protect_namespace(state: &mut Machines, needs_auth: bool) -> Result<Option<NamespaceAuth>, RestoreError> {
    if !state.is_extracted_namespace() || state.reader().view().auth_status().0 {
        return Ok(None);
    }
    if !needs_auth {
        return Ok(Some(NamespaceAuth::LeftOff));
    }
    let problem = "the namespace has a user named root without the role root, so authentication cannot stay on";
    state.enable_auth().map_err(|_| RestoreError::OpensData(problem.to_owned()))?;
    Ok(Some(NamespaceAuth::TurnedOn))
}
