//! The state's scalar values, the feature levels, and how sizes count against the quota.

use crate::model::codec::Since;
use crate::model::{Revision, limits};
use serde::{Deserialize, Serialize};

/// The highest feature level that this release supports.
pub(crate) const FEATURE_LEVEL_MAX: u32 = FEATURE_LEVEL_0_8;
/// From this level on every member knows users, roles and tokens.
pub const AUTH_FEATURE_LEVEL: u32 = 2;
/// From this level on leases belong to the user they were granted to, values have a size limit, and there are named
/// tokens, built-in roles, and atomic groups of user and role changes.
pub const OWNERS_FEATURE_LEVEL: u32 = 3;
/// The level of release 0.3. docs/internals/formats.md lists what it changes.
pub(crate) const FEATURE_LEVEL_0_3: u32 = 4;
/// The level of release 0.4.
pub(crate) const FEATURE_LEVEL_0_4: u32 = 5;
/// The level of release 0.5.
pub(crate) const FEATURE_LEVEL_0_5: u32 = 6;
/// The level of release 0.6.
pub(crate) const FEATURE_LEVEL_0_6: u32 = 7;
/// The level of release 0.7.
pub(crate) const FEATURE_LEVEL_0_7: u32 = 8;
/// The level of release 0.8.
pub(crate) const FEATURE_LEVEL_0_8: u32 = 9;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Numbers {
    pub(crate) revision: Revision,
    /// The compacted revision, or 0 if there has been no compaction.
    pub(crate) compacted: Revision,
    pub(crate) now_ms: u64,
    pub(crate) feature_level: u32,
    pub(crate) quota_bytes: u64,
    /// Logical bytes of current keys.
    pub(crate) live_bytes: u64,
    /// Rises whenever the namespace changes its group, so that its clients never see a lower term. It is not hashed.
    #[serde(with = "Since::<5>")]
    pub(crate) placement_version: u64,
    /// The setting `max-txn-ops`, or `None` if it has never differed from the default.
    #[serde(with = "Since::<5>")]
    pub(crate) txn_limit: Option<u64>,
}

impl Numbers {
    pub(crate) fn txn_ops_max(&self) -> usize {
        self.txn_limit.map_or(limits::TXN_OPS_MAX, |ops| usize::try_from(ops).unwrap_or(usize::MAX))
    }
}

/// The bytes that every version counts in addition to its key, value and content type.
const VERSION_OVERHEAD_BYTES: u64 = 64;

pub(crate) fn logical_bytes(key: usize, value: usize, content_type: Option<&str>) -> u64 {
    let bytes = key + value + content_type.map_or(0, str::len);
    VERSION_OVERHEAD_BYTES + u64::try_from(bytes).unwrap_or(u64::MAX / 4)
}
