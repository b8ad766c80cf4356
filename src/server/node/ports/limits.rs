//! The limits that all ports of this process share.

use crate::model::limits;
use crate::net::Limits;
use std::time::Duration;

pub(in crate::node) fn build_limits(connections_max: usize) -> Limits {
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
