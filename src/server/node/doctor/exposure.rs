//! Works out from a member's settings whom it serves.

use super::facts::MemberReport;
use std::net::SocketAddr;

impl MemberReport {
    /// Whether it lets other hosts read and change all data while authentication is off, if only through a proxy.
    #[must_use]
    pub fn is_open_without_authentication(&self) -> bool {
        !self.requires_certificates() && self.setting("allow-open-access") != "false"
    }

    pub(super) fn is_exposed(&self) -> bool {
        let listens = [self.setting("listen-client"), self.setting("listen-namespace")].join(",");
        listens.split(',').any(is_externally_reachable) || !self.setting("proxy-protocol").is_empty()
    }

    pub(super) fn has_tls(&self) -> bool {
        !self.setting("tls-cert").is_empty() || self.setting("tls-auto") == "true"
    }

    pub(super) fn requires_certificates(&self) -> bool {
        self.has_tls()
            && matches!(self.setting("tls-mode"), "" | "require")
            && !self.setting("tls-client-ca").is_empty()
            && matches!(self.setting("tls-client-auth"), "" | "required")
    }
}

/// Checks whether other hosts may reach an address such as `10.0.0.1:2379` or `team=0.0.0.0:2381`.
fn is_externally_reachable(address: &str) -> bool {
    let address = address.rsplit('=').next().unwrap_or(address).trim();
    match address.parse::<SocketAddr>() {
        Ok(address) => !address.ip().is_loopback(),
        Err(_) => !address.is_empty() && !address.starts_with("localhost:"),
    }
}
