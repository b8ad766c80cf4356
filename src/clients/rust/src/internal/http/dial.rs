//! Opens connections to an endpoint, for the parts of the `tenure` program that speak gRPC or their own HTTP.

use super::Endpoint;
use std::io;
use std::time::Duration;
use tenure_dial::{DialTimeouts, Security, Wire};

const TIMEOUTS: DialTimeouts =
    DialTimeouts { connect: Duration::from_secs(5), unacknowledged: Duration::from_secs(30) };

impl Endpoint {
    /// Opens a connection for HTTP/1.1.
    ///
    /// # Errors
    /// The endpoint is unreachable, or the TLS handshake fails.
    pub async fn dial(&self) -> io::Result<Wire> {
        let security = self.tls().map_or(Security::Plain, |tls| Security::Tls(tls.to_http1()));
        security.dial(self.authority(), TIMEOUTS).await
    }

    /// Like `dial`, but for HTTP/2.
    pub async fn dial_http2(self) -> io::Result<Wire> {
        self.tls().cloned().map_or(Security::Plain, Security::Tls).dial(self.authority(), TIMEOUTS).await
    }
}
