//! TLS settings and outgoing connections, shared by the server and the client library. It is not meant to be used
//! directly: the server re-exports it in `net` and `net::tls`.
//!
//! Invariants: one crypto provider (ring, extended by `curves`) is used for everything; an unusable file is reported with
//! its path and the cause; a session is resumed only with the configuration that verified its certificates. It must not
//! know HTTP, or anything about the product.

mod address;
mod algorithms;
mod cause;
#[cfg(feature = "program")]
mod certificate_fields;
mod client;
#[cfg(feature = "p521")]
mod curves;
mod der;
mod explain;
pub mod files;
#[doc(hidden)]
pub mod internal;
#[cfg(feature = "program")]
mod listed_url;
mod trust;
#[cfg(feature = "program")]
mod wire;

pub use address::Address;
pub use algorithms::name_key_type;
pub use cause::root_cause;
#[cfg(feature = "program")]
pub use certificate_fields::{CertificateInfo, hash_public_key, key_hash, parse_certificate};
pub use client::{ClientFiles, ClientTls};
pub use explain::{explain, find_rejection_reason, format_unix_seconds, is_plaintext_peer};
pub use files::{read_certificates, read_certified_key, read_key, read_revocations};
#[cfg(feature = "program")]
pub use listed_url::check_listed_url;
pub use trust::{TrustStore, check_key_size};
#[cfg(feature = "program")]
pub use wire::{DialTimeouts, Security, SetAckTimeout, TLS_HANDSHAKE_BYTE, Wire};

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, kx_group};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use thiserror::Error;

/// The reason why a certificate, key or revocation list cannot be used. The message starts with the file's path.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct TlsError(String);

impl TlsError {
    #[must_use]
    pub fn new(message: String) -> Self {
        Self(message)
    }

    #[must_use]
    pub fn for_file(path: &Path, why: impl std::fmt::Display) -> Self {
        Self(format!("{}: {why}", path.display()))
    }
}

/// Returns the crypto provider of all TLS connections.
#[must_use]
#[expect(deprecated, reason = "ring has no post-quantum key exchange, which is all that this provider lacks")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    // A rustls server picks P-384 whenever it can, which triples the cost of the handshake and adds a round trip. Every
    // TLS 1.3 implementation must support P-256.
    Arc::clone(PROVIDER.get_or_init(|| {
        let provider =
            CryptoProvider { kx_groups: vec![kx_group::X25519, kx_group::SECP256R1], ..ring::default_provider() };
        #[cfg(feature = "p521")]
        let provider = curves::extend_provider(provider);
        Arc::new(provider)
    }))
}

/// Returns the crypto provider with the larger curves as its last choices for key exchange. In TLS 1.2, OpenSSL uses a
/// certificate only if the client offers that certificate's curve.
fn client_crypto_provider() -> Arc<CryptoProvider> {
    let mut provider = CryptoProvider::clone(&crypto_provider());
    provider.kx_groups.push(kx_group::SECP384R1);
    #[cfg(feature = "p521")]
    provider.kx_groups.push(&curves::Secp521r1);
    Arc::new(provider)
}
