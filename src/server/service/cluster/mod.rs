//! What all members share: the membership, join tokens, the replicated settings and disk space. It must not know the
//! keys that the cluster stores.

pub(crate) mod capacity;
pub(super) mod feature_level;
mod growth;
pub(super) mod join_tokens;
pub(in crate::service) mod lending;
pub(super) mod membership;
pub(crate) mod memory;
pub(in crate::service) mod memory_pools;
mod replacement;
pub mod replicated;
pub(super) mod roster;
