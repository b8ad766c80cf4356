//! Protects a namespace that becomes a cluster of its own, where its former cluster's authentication no longer applies.

use super::restore::Source;
use crate::machine::Machines;

/// What a restore has done about a namespace that had no authentication of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NamespaceAuth {
    TurnedOn,
    LeftOff,
}

pub(super) fn protect_namespace(state: &mut Machines, source: &mut Source, may_enable_auth: bool) {
    if !state.is_extracted_namespace() || state.reader().view().auth_status().0 {
        return;
    }
    // Its tokens contain its former name, so the new cluster refuses them.
    source.namespaces_with_tokens.clear();
    let is_enabled = may_enable_auth && state.try_enable_auth();
    source.namespace_auth = Some(if is_enabled { NamespaceAuth::TurnedOn } else { NamespaceAuth::LeftOff });
}
