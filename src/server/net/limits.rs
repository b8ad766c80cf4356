//! The limits that a listener puts on its connections.

use std::time::Duration;

/// A listener's size limits and timeouts.
#[derive(Debug, Clone)]
pub struct Limits {
    /// The maximum number of open connections. `connection_slots` decides which ones to keep.
    pub connections_max: usize,
    /// Requests that one HTTP/2 connection may have open.
    pub streams_max: u32,
    pub head_bytes_max: usize,
    pub headers_max: usize,
    /// The time allowed from the first byte of a request head to its last.
    pub head_timeout: Duration,
    /// How long a connection may stay open without a request.
    pub idle_timeout: Duration,
    /// How long the peer may go without reading a byte of its response.
    pub stall_timeout: Duration,
}
