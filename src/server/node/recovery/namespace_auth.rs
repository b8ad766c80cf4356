//! Protects a namespace that becomes a cluster of its own, where its former cluster's authentication no longer applies.

use crate::machine::Machines;

/// What a restore has done about a namespace that had no authentication of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamespaceAuth {
    TurnedOn,
    LeftOff,
}

/// Returns `None` unless `state` is a single namespace that had no authentication of its own.
pub(super) fn protect_namespace(state: &mut Machines, may_enable_auth: bool) -> Option<NamespaceAuth> {
    if !state.is_extracted_namespace() || state.reader().view().auth_status().0 {
        return None;
    }
    Some(if may_enable_auth && state.try_enable_auth() { NamespaceAuth::TurnedOn } else { NamespaceAuth::LeftOff })
}
