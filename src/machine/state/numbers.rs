//! The numbers that stand for themselves in a state, the feature levels, and what counts for the quota.

use crate::model::Revision;
use serde::{Deserialize, Serialize};

/// The commands and formats of this release.
pub(crate) const FEATURE_LEVEL_MAX: u32 = FEATURE_LEVEL_0_3;
/// From this level on every member knows users, roles and tokens.
pub const AUTH_FEATURE_LEVEL: u32 = 2;
/// From this level on leases belong to the user they were granted to, values have a limit, and there are named tokens,
/// ready roles, and changes of users and roles that are made together.
pub const OWNERS_FEATURE_LEVEL: u32 = 3;
/// The level of release 0.3. ARCHITECTURE.md lists what it changes.
pub(crate) const FEATURE_LEVEL_0_3: u32 = 4;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Numbers {
    pub(crate) revision: Revision,
    /// 0: never compacted.
    pub(crate) compacted: Revision,
    pub(crate) now_ms: u64,
    pub(crate) feature_level: u32,
    pub(crate) quota_bytes: u64,
    /// Logical bytes of current keys.
    pub(crate) live_bytes: u64,
}

/// What every version counts for beside its key, value and content type.
const VERSION_OVERHEAD_BYTES: u64 = 64;

pub(crate) fn logical_bytes(key: usize, value: usize, content_type: Option<&str>) -> u64 {
    let bytes = key + value + content_type.map_or(0, str::len);
    VERSION_OVERHEAD_BYTES + u64::try_from(bytes).unwrap_or(u64::MAX / 4)
}
