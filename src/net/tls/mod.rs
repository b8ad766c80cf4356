//! TLS for both ends of a connection: what certificates and keys say, how a port offers them, and how others are met.
//!
//! Invariants: one crypto provider (ring) for everything; a file that cannot be used is named with its cause, and
//! replaces nothing; each handshake looks at certificates anew, as no session is ever resumed. The only home of
//! rustls. It must not know who may do what.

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

pub(super) use about::shown_key;
pub use about::{About, about, moment};
pub use client::{ClientFiles, ClientTls};
pub use explain::{explain, refusal, speaks_no_tls};
pub use files::{read_certificates, read_key};
pub use keys::{MemberKey, PublicKey, Signature, known_by};
pub use members::{Calling, MemberTls};
pub use mint::{Authority, Holder, Issued, Validity, self_signed};
pub use server::{Certificate, ClientAuth, Naming, Served, ServerFiles, ServerTls};
pub use suites::{Version, Versions};

use rustls::crypto::CryptoProvider;
use rustls::crypto::ring::{self, kx_group};
use std::path::Path;
use std::sync::{Arc, OnceLock};
use thiserror::Error;

/// Why a certificate, a key or a list cannot be used; begins with its file.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
#[error("{0}")]
pub struct TlsError(String);

impl TlsError {
    #[must_use]
    pub fn of(path: &Path, why: impl std::fmt::Display) -> Self {
        Self(format!("{}: {why}", path.display()))
    }
}

/// For clients of libraries that ask the process for what TLS is made of.
pub fn provide() {
    // Whoever was first has installed the same.
    CryptoProvider::install_default(CryptoProvider::clone(&provider())).ok();
}

#[expect(deprecated, reason = "what it lacks, key exchange against quantum computers, ring has not")]
fn provider() -> Arc<CryptoProvider> {
    static PROVIDER: OnceLock<Arc<CryptoProvider>> = OnceLock::new();
    // A server of rustls takes P-384 wherever it may, which costs three times the handshake and one more round trip.
    // Everybody who speaks TLS 1.3 has to know P-256.
    let quick =
        || CryptoProvider { kx_groups: vec![kx_group::X25519, kx_group::SECP256R1], ..ring::default_provider() };
    Arc::clone(PROVIDER.get_or_init(|| Arc::new(quick())))
}

#[cfg(test)]
mod tests;
