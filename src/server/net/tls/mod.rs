//! TLS for both ends of a connection: reading certificates and keys, and configuring servers and clients.
//!
//! The client's side and the file readers are in the crate `tenure-dial`, and re-exported here.
//!
//! Invariants: an unusable file replaces nothing. Only this module and that crate use rustls. It must not know who may do
//! what.

mod builtin_ca;
mod keys;
mod members;
mod server;
mod suites;

pub use builtin_ca::{Authority, CLOCK_SKEW_ALLOWANCE, Holder, Issued, Validity, self_signed};
pub use keys::MemberKey;
pub use keys::{PublicKey, Signature, verify_endorsement};
pub use members::{MemberTls, OutgoingTls};
pub use server::{Certificate, Naming};
pub use server::{ClientAuth, LoadedTls, ServerFiles, ServerTls};
pub use suites::Version;
pub use suites::Versions;
pub use tenure_dial::is_plaintext_peer;
pub use tenure_dial::{
    CertificateInfo, ClientFiles, ClientTls, TlsError, explain, format_unix_seconds, parse_certificate,
    read_certificates, read_key,
};

use rustls::crypto::CryptoProvider;
use tenure_dial::crypto_provider;

/// Installs the process-wide default crypto provider, for libraries that rely on it.
pub fn install_crypto_provider() {
    // An error means that an earlier call has installed the same provider.
    CryptoProvider::install_default(CryptoProvider::clone(&crypto_provider())).ok();
}

#[cfg(test)]
mod tests;
