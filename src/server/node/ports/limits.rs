//! The limits that all ports of this process share.

use std::time::Duration;
use tenure_model::limits;
use tenure_net::Limits;

pub(crate) fn build_limits(connections_max: usize) -> Limits {
    Limits {
        connections_max,
        streams_max: limits::STREAMS_MAX,
        head_bytes_max: limits::HEAD_BYTES_MAX,
        headers_max: limits::HEADERS_MAX,
        head_timeout: Duration::from_secs(limits::HEAD_TIMEOUT_S),
        idle_timeout: Duration::from_secs(limits::IDLE_TIMEOUT_S),
        stall_timeout: Duration::from_secs(limits::STALL_TIMEOUT_S),
    }
}
