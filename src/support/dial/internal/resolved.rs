//! Dials a host whose name the caller has resolved. It must not know how that was done.

use crate::{DialTimeouts, Security, Wire};
use std::io;
use std::net::SocketAddr;

/// Like `Security::dial`, with the addresses of the host in `authority`.
///
/// # Errors
/// The connection times out, or one end refuses the other.
pub async fn dial_addresses(
    security: &Security,
    authority: &str,
    addresses: &[SocketAddr],
    timeouts: DialTimeouts,
) -> io::Result<Wire> {
    security.connect(authority, addresses, timeouts).await
}
