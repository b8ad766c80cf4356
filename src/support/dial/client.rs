//! TLS for outgoing connections: which CAs to trust, and which certificate to present.

use super::files::{read_certificates, read_certified_key};
use super::{TlsError, TrustStore, client_crypto_provider};
use rustls::client::{Resumption, WantsClientCert};
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// rustls keeps eight sessions for each host, so this covers sixteen members.
const SESSIONS_MAX: usize = 128;

/// The files of a client's TLS configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientFiles {
    /// The CA certificates to trust. `None` uses the system's.
    pub authorities: Option<PathBuf>,
    /// The certificate to present to servers that ask for one. `key` is its private key.
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
}

fn new_config_builder() -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, TlsError> {
    let builder = ClientConfig::builder_with_provider(client_crypto_provider()).with_safe_default_protocol_versions();
    builder.map_err(|error| TlsError(format!("cannot set up TLS: {error}")))
}

fn new_trusting_builder(trusted: TrustStore) -> Result<ConfigBuilder<ClientConfig, WantsClientCert>, TlsError> {
    Ok(new_config_builder()?.dangerous().with_custom_certificate_verifier(Arc::new(trusted)))
}

/// A client's loaded TLS configuration.
#[derive(Debug, Clone)]
pub struct ClientTls(pub(crate) Arc<ClientConfig>);

impl ClientTls {
    #[must_use]
    pub fn from_config(config: ClientConfig) -> Self {
        Self(Arc::new(config))
    }

    /// Returns a configuration that trusts no server, for callers that make no TLS connections but whose library
    /// requires one.
    ///
    /// # Errors
    /// None are known.
    pub fn with_no_roots() -> Result<Self, TlsError> {
        Ok(Self(Arc::new(new_config_builder()?.with_root_certificates(RootCertStore::empty()).with_no_client_auth())))
    }

    /// # Errors
    /// A file cannot be read or has the wrong content, or two files do not match.
    pub fn load(files: &ClientFiles) -> Result<Self, TlsError> {
        let builder = new_trusting_builder(match &files.authorities {
            Some(path) => TrustStore::load(path)?,
            None => TrustStore::from_system_and(Vec::new()),
        })?;
        let mut config = match (&files.certificate, &files.key) {
            (None, None) => builder.with_no_client_auth(),
            (Some(certificate), key) => {
                // One file may hold both.
                let key = key.as_ref().unwrap_or(certificate);
                builder
                    .with_client_cert_resolver(Arc::new(SingleCertAndKey::from(read_certified_key(certificate, key)?)))
            }
            (None, Some(key)) => return Err(TlsError::for_file(key, "a private key requires its certificate")),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        config.resumption = Resumption::in_memory_sessions(SESSIONS_MAX);
        Ok(Self(Arc::new(config)))
    }

    /// Trusts the certificates in this file in addition to the system's. It negotiates no application protocol.
    ///
    /// # Errors
    /// The file cannot be read, or has no certificate.
    pub fn load_bundle(path: &Path) -> Result<Self, TlsError> {
        let trusted = TrustStore::from_system_and(read_certificates(path)?);
        Ok(Self::from_config(new_trusting_builder(trusted)?.with_no_client_auth()))
    }

    /// Returns a copy that negotiates HTTP/1.1 instead of HTTP/2.
    #[must_use]
    pub fn to_http1(&self) -> Self {
        let mut config = self.config();
        config.alpn_protocols = vec![b"http/1.1".to_vec()];
        Self(Arc::new(config))
    }

    /// Returns the rustls configuration, for libraries that make their own connections.
    #[must_use]
    pub fn config(&self) -> ClientConfig {
        (*self.0).clone()
    }
}
