//! TLS for both ends of a connection: reading certificates and keys, and configuring servers and clients.
//!
//! Invariants: one crypto provider (ring) is used for everything; an unusable file is reported with its path and the
//! cause, and replaces nothing; every handshake verifies certificates, because sessions are never resumed. Only this
//! module uses rustls. It must not know who may do what.

mod about;
mod bundle;
mod client;
mod explain;
mod files;
mod keys;
mod members;
mod mint;
mod server;
mod suites;

#[doc(hidden)]
pub use crate::compat::renamed::net_tls::*;
pub(super) use about::leaf_key_hash;
pub use about::{CertificateInfo, format_unix_seconds, parse_certificate};
pub use client::{ClientFiles, ClientTls};
pub use explain::{explain, find_rejection_reason, is_plaintext_peer};
pub use files::{read_certificates, read_key};
pub use keys::{MemberKey, PublicKey, Signature, verify_endorsement};
pub use members::{MemberTls, OutgoingTls};
pub use mint::{Authority, Holder, Issued, Validity, self_signed};
pub use server::{Certificate, ClientAuth, LoadedTls, Naming, ServerFiles, ServerTls};
pub use suites::{Version, Versions};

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
    pub fn for_file(path: &Path, why: impl std::fmt::Display) -> Self {
        Self(format!("{}: {why}", path.display()))
    }
}

/// Installs the process-wide default crypto provider, for libraries that rely on it.
pub fn install_crypto_provider() {
    // An error means that an earlier call has installed the same provider.
    CryptoProvider::install_default(CryptoProvider::clone(&crypto_provider())).ok();
}

#[expect(deprecated, reason = "what it lacks, key exchange against quantum computers, ring has not")]
fn crypto_provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    // A rustls server picks P-384 whenever it can, which triples the cost of the handshake and adds a round trip. Every
    // TLS 1.3 implementation must support P-256.
    let quick =
        || CryptoProvider { kx_groups: vec![kx_group::X25519, kx_group::SECP256R1], ..ring::default_provider() };
    Arc::clone(PROVIDER.get_or_init(|| Arc::new(quick())))
}

#[cfg(test)]
mod tests;
