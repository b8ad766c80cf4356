//! Protects a namespace that becomes a cluster of its own, where its former cluster's authentication no longer applies.
//!
//! A namespace's snapshot does not say whether that cluster had authentication on, so this assumes that it had.

use crate::machine::Machines;

/// What a restore has done about a namespace that had no authentication of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamespaceAuth {
    TurnedOn,
    LeftOff,
}

pub(super) fn protect_namespace(state: &mut Machines, without_auth: bool) -> Option<NamespaceAuth> {
    if !state.is_single_namespace() || state.reader().view().auth_status().0 {
        return None;
    }
    Some(if !without_auth && state.try_enable_auth() { NamespaceAuth::TurnedOn } else { NamespaceAuth::LeftOff })
}
