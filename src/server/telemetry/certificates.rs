//! Metrics for certificate expiry times, sampled at each scrape.

use super::sampled;
use prometheus_client::registry::Registry;

/// Expiry times in seconds since 1970. 0 means that there is no such certificate.
#[derive(Debug, Clone, Copy, Default)]
pub struct CertificateEnds {
    pub server: u64,
    /// The earliest expiry among the client CAs.
    pub client_authorities: u64,
    pub peer: u64,
}

/// Registers the metrics. Call it once per registry. `ends` is called at each scrape.
pub fn register(registry: &mut Registry, ends: impl Fn() -> CertificateEnds + Send + Sync + 'static) {
    sampled::register_gauges(registry, move || {
        let ends = ends();
        [
            (
                "tenure_tls_certificate_expiry_timestamp_seconds",
                "When the certificate that clients are shown ends; 0 without TLS",
                ends.server,
            ),
            (
                "tenure_tls_client_ca_expiry_timestamp_seconds",
                "When the first of the authorities of clients ends; 0 without",
                ends.client_authorities,
            ),
            (
                "tenure_tls_peer_certificate_expiry_timestamp_seconds",
                "When the certificate that members are shown ends; 0 where they know each other by keys alone",
                ends.peer,
            ),
        ]
    });
}
