//! TLS for outgoing connections: which CAs to trust, and which certificate to present.

use super::files::{read_certificates, read_key};
use super::{TlsError, crypto_provider};
use rustls::client::Resumption;
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use std::path::PathBuf;
use std::sync::Arc;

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
    let builder = ClientConfig::builder_with_provider(crypto_provider()).with_safe_default_protocol_versions();
    builder.map_err(|error| TlsError(format!("TLS cannot be spoken: {error}")))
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
        let mut roots = RootCertStore::empty();
        if let Some(path) = &files.authorities {
            for certificate in read_certificates(path)? {
                roots.add(certificate).map_err(|error| TlsError::for_file(path, error))?;
            }
        } else {
            // Some system trust stores contain certificates that cannot be parsed.
            roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
        }
        let builder = new_config_builder()?.with_root_certificates(roots);
        let mut config = match (&files.certificate, &files.key) {
            (None, None) => builder.with_no_client_auth(),
            (Some(certificate), key) => {
                // One file may hold both.
                let key = key.as_ref().unwrap_or(certificate);
                let shown = builder.with_client_auth_cert(read_certificates(certificate)?, read_key(key)?);
                shown.map_err(|error| TlsError::for_file(key, format!("with {}: {error}", certificate.display())))?
            }
            (None, Some(key)) => return Err(TlsError::for_file(key, "a key takes its certificate, too")),
        };
        config.alpn_protocols = vec![b"h2".to_vec()];
        config.resumption = Resumption::disabled();
        Ok(Self(Arc::new(config)))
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
