//! Divides a member's memory limit among its caches, buffers and clients. `docs/internals/memory.md` says what happens
//! when each reaches its share.
//!
//! Invariant: with plenty of memory, no share is below the constant in `limits` that it replaces. This module must not
//! know how much memory is in use.

use crate::limits;

const MIB: u64 = 1 << 20;

/// What one of these takes, including the small requests, responses and events that are never refused.
const CONNECTION_BYTES: usize = 20 << 10;
const REQUEST_BYTES: usize = 24 << 10;
/// A watch, a wait or a hold, with its connection.
pub const LONG_REQUEST_BYTES: usize = 28 << 10;
pub const WATCH_BYTES: usize = 3 << 10;
/// A plan holds the values that it writes, and as many former ones.
pub const PLAN_BYTES: usize = 2 * limits::REVERT_BYTES_MAX;
pub const SCHEMA_CHECK_BYTES: usize = 4 * limits::CHECKED_BYTES_MAX;

const RECORDING_BYTES_MAX: u64 = 64 * MIB;
const VALID_KEYS_BYTES_MAX: u64 = 32 * MIB;
const SCHEMA_CACHE_BYTES_MAX: u64 = 128 * MIB;
/// Each worker may be building a page that no budget counts yet. With its JSON, it usually takes a tenth of this.
const LIMIT_BYTES_PER_WORKER: u64 = 128 * MIB;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemoryShares {
    /// The defaults of the two settings.
    pub value_cache_bytes: u64,
    pub admission_bytes: u64,
    /// How far `admission-bytes` may grow by borrowing. It is 0 if the operator has set the size.
    pub admission_ceiling_bytes: u64,
    /// The most worker threads to start, unless the operator has chosen their number.
    pub workers_max: usize,
    pub connections: usize,
    /// Open requests on all connections.
    pub requests: usize,
    /// Watches, waits and holds. They have less than all requests, so that there is room for short ones.
    pub long_request_bytes: u64,
    pub watch_buffer_bytes: u64,
    pub recording_bytes: u64,
    pub plan_bytes: u64,
    pub schema_check_bytes: u64,
    pub schema_cache_bytes: u64,
    /// What is known of the keys that last passed a schema's check.
    pub valid_keys_bytes: u64,
    pub group_0: GroupShares,
    pub other_groups: GroupShares,
}

/// What each of a member's replicas has of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct GroupShares {
    /// `None` means `value-cache-bytes`.
    pub value_cache_bytes: Option<u64>,
    pub write_behind_bytes: usize,
    pub log_cache_bytes: usize,
    pub engine_cache_bytes: u64,
    pub watch_ring_bytes: usize,
    pub watch_catch_ups: usize,
    /// A start reads each log segment into memory as a whole.
    pub log_segment_bytes: u64,
}

impl Default for MemoryShares {
    fn default() -> Self {
        Self::for_limit(u64::MAX)
    }
}

fn to_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

impl MemoryShares {
    pub fn for_limit(limit_bytes: u64) -> Self {
        let part = |parts: u64| (limit_bytes / parts / MIB).max(1) * MIB;
        let build_group = |buffer_bytes: u64| GroupShares {
            value_cache_bytes: None,
            write_behind_bytes: to_usize(buffer_bytes).min(limits::WRITE_BEHIND_BYTES_MAX),
            log_cache_bytes: to_usize(buffer_bytes).min(limits::LOG_CACHE_BYTES),
            // There are many engines, and each may exceed its cache several times over.
            engine_cache_bytes: part(256).min(limits::ENGINE_CACHE_BYTES),
            watch_ring_bytes: to_usize(buffer_bytes).min(limits::WATCH_RING_BYTES_MAX),
            watch_catch_ups: (to_usize(buffer_bytes) / limits::WALK_BYTES_MAX).clamp(1, limits::WATCH_CATCH_UPS_MAX),
            log_segment_bytes: part(32).min(limits::WAL_SEGMENT_BYTES),
        };
        let value_cache_bytes = Some(part(64).min(limits::VALUE_CACHE_BYTES_DEFAULT));
        Self {
            value_cache_bytes: part(8).min(limits::VALUE_CACHE_BYTES_DEFAULT),
            admission_bytes: part(8).min(limits::ADMISSION_BYTES_DEFAULT),
            admission_ceiling_bytes: 0,
            workers_max: to_usize(limit_bytes / LIMIT_BYTES_PER_WORKER),
            connections: (to_usize(part(8)) / CONNECTION_BYTES).min(limits::CONNECTIONS_MAX),
            requests: (to_usize(part(6)) / REQUEST_BYTES).min(limits::OPEN_REQUESTS_MAX),
            long_request_bytes: part(8),
            watch_buffer_bytes: part(16).min(limits::WATCH_BUFFERED_BYTES_MAX),
            recording_bytes: part(32).min(RECORDING_BYTES_MAX),
            plan_bytes: part(16),
            schema_check_bytes: part(16),
            schema_cache_bytes: part(32).min(SCHEMA_CACHE_BYTES_MAX),
            valid_keys_bytes: part(128).min(VALID_KEYS_BYTES_MAX),
            group_0: build_group(part(32)),
            // A member holds up to eight of them.
            other_groups: GroupShares { value_cache_bytes, ..build_group(part(256)) },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn member_with_plenty_of_memory_admits_as_much_as_one_without_a_limit() {
        let list = |shares: MemoryShares| {
            let MemoryShares { admission_bytes, connections, requests, watch_buffer_bytes, recording_bytes, .. } =
                shares;
            (admission_bytes, connections, requests, watch_buffer_bytes, recording_bytes)
        };
        let plenty = MemoryShares::for_limit(24 << 30);
        assert_eq!(list(plenty), list(MemoryShares::default()));
        let most_bytes = limits::OPEN_REQUESTS_MAX * LONG_REQUEST_BYTES + limits::WATCH_STREAMS_MAX * WATCH_BYTES;
        assert!(plenty.long_request_bytes >= most_bytes as u64);
    }

    #[test]
    fn long_requests_leave_connections_and_requests_for_short_ones() {
        let shares = MemoryShares::for_limit(256 * MIB);
        let long_requests = to_usize(shares.long_request_bytes) / LONG_REQUEST_BYTES;
        assert!(long_requests < shares.connections.min(shares.requests) / 4 * 3);
    }
}
