//! Lets `health` check a member that serves TLS with nothing but that member's own settings, as in its container.
//!
//! Invariant: only the member's own certificate file is trusted. This module must not know the user's credentials.

use crate::client::Endpoint;
use crate::client::direct::{Page, fetch_from};
use crate::server_flags::ServerFlags;
use std::error::Error;
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_dial::{Address, CertificateInfo, ClientFiles, ClientTls, parse_certificate, read_certificates, root_cause};
use tenure_node::config::Settings;

/// Shorter than the timeout of the image's health check, so that the reason is printed.
const TIMEOUT: Duration = Duration::from_secs(4);

pub(super) struct OwnMember {
    certificate: PathBuf,
    /// The key is set if clients must present a certificate. The member's own is then tried.
    files: ClientFiles,
    /// The metrics port, which asks for no certificate.
    metrics: Option<Address>,
}

impl OwnMember {
    /// Returns `None` unless the environment or the settings file turns TLS on.
    pub(super) fn from_environment() -> Option<Self> {
        let shown = Settings::from_config(&ServerFlags::from_environment().into_config().ok()?).ok()?.shown;
        let find = |name: &str| Some(&shown.iter().find(|one| one.name == name && !one.value.is_empty())?.value);
        let certificate = match find("tls-cert") {
            Some(file) => PathBuf::from(file),
            None => Some(Path::new(find("data-dir")?).join("tls/server.crt")).filter(|made| made.exists())?,
        };
        let mut files = ClientFiles { authorities: Some(certificate.clone()), ..ClientFiles::default() };
        let mut metrics = None;
        if find("tls-client-ca").is_some() && find("tls-client-auth").is_none_or(|mode| mode == "required") {
            (files.certificate, files.key) = (find("tls-cert").map(PathBuf::from), find("tls-key").map(PathBuf::from));
            metrics = find("listen-metrics").and_then(|address| Address::parse(address).ok());
        }
        Some(Self { certificate, files, metrics })
    }

    pub(super) async fn check_readiness(&self, endpoint: &Endpoint) -> Result<(), String> {
        let response = self.request_readiness(endpoint).await.map_err(|error| {
            let hint = if self.files.certificate.is_some() { "; set listen-metrics for health checks" } else { "" };
            format!("TLS with {} failed: {}{hint}", self.certificate.display(), root_cause(&*error))
        })?;
        if response.status == 200 {
            return Ok(());
        }
        Err(list_failed_checks(&response.text).unwrap_or_else(|| format!("status {}", response.status)))
    }

    async fn request_readiness(&self, endpoint: &Endpoint) -> Result<Page, Box<dyn Error + Send + Sync>> {
        let addresses: Vec<SocketAddr> = tokio::net::lookup_host(endpoint.authority()).await?.collect();
        let first = addresses.first().ok_or("the host has no address")?;
        let (scheme, port) = match &self.metrics {
            Some(metrics) => (metrics.scheme().unwrap_or("http"), metrics.port().ok_or("listen-metrics has no port")?),
            None => ("https", first.port()),
        };
        let leaf = parse_certificate(read_certificates(&self.certificate)?.first().ok_or("it is empty")?)?;
        let authority = match leaf.dns.first().filter(|_| scheme == "https").map(|name| name.replace('*', "any")) {
            // The certificate rarely names the loopback address, so ask for a name that it does have.
            Some(name) => {
                format!("{name}:{port}")
            }
            None if scheme == "https" => SocketAddr::new(choose_address(&leaf, first.ip()), port).to_string(),
            None => SocketAddr::new(first.ip(), port).to_string(),
        };
        let url = format!("{scheme}://{authority}/readyz?verbose");
        fetch_from(&url, &addresses, &ClientTls::load(&self.files)?, TIMEOUT).await
    }
}

/// Lists the checks that a verbose health response reports as failed.
pub(super) fn list_failed_checks(response: &str) -> Option<String> {
    let failed: Vec<&str> = response.lines().filter_map(|line| line.strip_prefix("[-]")).collect();
    (!failed.is_empty()).then(|| failed.join(", "))
}

/// Replaces a loopback address by one of this host's that the certificate names. Only those can be bound.
fn choose_address(leaf: &CertificateInfo, given: IpAddr) -> IpAddr {
    if !given.is_loopback() || leaf.addresses.contains(&given) {
        return given;
    }
    leaf.addresses.iter().copied().find(|address| std::net::UdpSocket::bind((*address, 0)).is_ok()).unwrap_or(given)
}
