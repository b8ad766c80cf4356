//! The state's scalar values, and how sizes count against the quota.

use serde::{Deserialize, Serialize};
use tenure_model::codec::Since;
use tenure_model::{Revision, limits};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Numbers {
    pub(crate) revision: Revision,
    /// The compacted revision, or 0 if there has been no compaction.
    pub(crate) compacted: Revision,
    /// Elapsed time. `Clock` has the time of day.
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
