//! Reads the fields of a certificate.

use rustls::pki_types::CertificateDer;
use sha2::{Digest, Sha256};
use std::net::IpAddr;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::{FromDer, X509Certificate};

/// A certificate's fields, for display and for identifying its subject.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CertificateInfo {
    pub subject: String,
    /// The last common name in the subject, which is the one that Go's library, and so etcd, uses.
    pub common_name: Option<String>,
    pub dns: Vec<String>,
    pub uris: Vec<String>,
    pub addresses: Vec<IpAddr>,
    pub issuer: String,
    /// The serial number in hexadecimal, as openssl shows it.
    pub serial: String,
    /// The validity period, in seconds since 1970.
    pub begins: i64,
    pub ends: i64,
    pub is_authority: bool,
    /// The hash that identifies the certificate's public key.
    pub key_hash: u128,
}

/// Returns the key hash of the chain's leaf certificate.
pub(crate) fn leaf_key_hash(chain: &[CertificateDer<'_>]) -> Option<u128> {
    chain.first().and_then(key_hash)
}

/// Returns the hash of the certificate's public key.
#[must_use]
pub fn key_hash(certificate: &CertificateDer<'_>) -> Option<u128> {
    parse_certificate(certificate).ok().map(|about| about.key_hash)
}

/// Parses a certificate.
///
/// # Errors
/// The bytes are not a certificate.
pub fn parse_certificate(certificate: &CertificateDer<'_>) -> Result<CertificateInfo, String> {
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|error| error.to_string())?;
    let mut about = CertificateInfo {
        subject: parsed.subject().to_string(),
        common_name: parsed.subject().iter_common_name().last().and_then(|name| name.as_str().ok()).map(str::to_owned),
        issuer: parsed.issuer().to_string(),
        serial: parsed.raw_serial().iter().map(|byte| format!("{byte:02x}")).collect(),
        begins: parsed.validity().not_before.timestamp(),
        ends: parsed.validity().not_after.timestamp(),
        is_authority: parsed.is_ca(),
        key_hash: hash_public_key(&parsed.public_key().subject_public_key.data),
        ..CertificateInfo::default()
    };
    let names = parsed.subject_alternative_name().map_err(|error| error.to_string())?;
    for name in names.iter().flat_map(|names| &names.value.general_names) {
        match name {
            GeneralName::DNSName(name) => about.dns.push((*name).to_owned()),
            GeneralName::URI(uri) => about.uris.push((*uri).to_owned()),
            GeneralName::IPAddress(bytes) => about.addresses.extend(parse_ip_address(bytes)),
            _ => {}
        }
    }
    Ok(about)
}

/// The hash that identifies a key of any kind. It has 126 bits, which leaves room for more in messages between members.
#[must_use]
pub fn hash_public_key(public: &[u8]) -> u128 {
    let hash: [u8; 32] = Sha256::digest(public).into();
    hash.iter().take(16).fold(0, |number, byte| number << 8 | u128::from(*byte)) >> 2
}

fn parse_ip_address(bytes: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
    v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok()
}
