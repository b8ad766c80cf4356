//! What all members share: the membership, join tokens, the replicated settings and disk space. It must not know the
//! keys that the cluster stores.

pub mod capacity;
pub(super) mod feature_level;
mod growth;
pub(super) mod join_tokens;
pub(crate) mod lending;
pub(super) mod membership;
pub mod memory;
pub(crate) mod memory_pools;
mod replacement;
pub mod replicated;
pub(super) mod roster;
