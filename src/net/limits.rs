//! The limits that a listener puts on its connections.

use std::time::Duration;

/// What a listener allows its peers.
#[derive(Debug, Clone)]
pub struct Limits {
    /// `places` tells who gets one.
    pub connections_max: usize,
    /// Requests that one HTTP/2 connection may have open.
    pub streams_max: u32,
    pub head_bytes_max: usize,
    pub headers_max: usize,
    /// From the first byte of a request's head to its last.
    pub head_timeout: Duration,
    /// Without a request.
    pub idle_timeout: Duration,
    /// Without the peer taking a byte of its answer.
    pub stall_timeout: Duration,
}
