//! Names key types and signature algorithms, for messages about those that are not supported.
//!
//! It must not decide what is accepted.

use super::der::{Fields, INTEGER, OID, Reader, SEQUENCE};
use rustls::pki_types::{CertificateDer, alg_id};

#[cfg(feature = "p521")]
pub(crate) const SUPPORTED_KEYS: &str = "RSA with 2048 to 4096 bits, ECDSA with P-256, P-384 or P-521, or Ed25519";
#[cfg(not(feature = "p521"))]
pub(crate) const SUPPORTED_KEYS: &str = "RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519; P-521 and \
                                         ECDSA with SHA-512 need the Cargo feature `p521`";

const EC_PUBLIC_KEY: &str = "1.2.840.10045.2.1";

const NAMES: &[(&str, &str)] = &[
    ("1.2.840.10040.4.1", "DSA"),
    ("1.2.840.10040.4.3", "DSA with SHA-1"),
    ("1.2.840.10045.3.1.1", "ECDSA P-192"),
    ("1.2.840.10045.3.1.7", "ECDSA P-256"),
    ("1.2.840.10045.4.1", "ECDSA with SHA-1"),
    ("1.2.840.10045.4.3.1", "ECDSA with SHA-224"),
    ("1.2.840.10045.4.3.2", "ECDSA with SHA-256"),
    ("1.2.840.10045.4.3.3", "ECDSA with SHA-384"),
    ("1.2.840.10045.4.3.4", "ECDSA with SHA-512"),
    ("1.2.840.113549.1.1.1", "RSA"),
    ("1.2.840.113549.1.1.4", "RSA with MD5"),
    ("1.2.840.113549.1.1.5", "RSA with SHA-1"),
    ("1.2.840.113549.1.1.10", "RSA-PSS"),
    ("1.2.840.113549.1.1.11", "RSA with SHA-256"),
    ("1.2.840.113549.1.1.12", "RSA with SHA-384"),
    ("1.2.840.113549.1.1.13", "RSA with SHA-512"),
    ("1.2.840.113549.1.1.14", "RSA with SHA-224"),
    ("1.2.156.10197.1.301", "SM2"),
    ("1.3.36.3.3.2.8.1.1.7", "ECDSA brainpoolP256r1"),
    ("1.3.36.3.3.2.8.1.1.11", "ECDSA brainpoolP384r1"),
    ("1.3.36.3.3.2.8.1.1.13", "ECDSA brainpoolP512r1"),
    ("1.3.101.112", "Ed25519"),
    ("1.3.101.113", "Ed448"),
    ("1.3.132.0.10", "ECDSA secp256k1"),
    ("1.3.132.0.33", "ECDSA P-224"),
    ("1.3.132.0.34", "ECDSA P-384"),
    ("1.3.132.0.35", "ECDSA P-521"),
    ("2.16.840.1.101.3.4.3.2", "DSA with SHA-256"),
    ("2.16.840.1.101.3.4.3.17", "ML-DSA-44"),
    ("2.16.840.1.101.3.4.3.18", "ML-DSA-65"),
    ("2.16.840.1.101.3.4.3.19", "ML-DSA-87"),
];

/// Names the algorithm in the content of an `AlgorithmIdentifier`. An unknown one is shown as its object identifier.
pub(crate) fn name_algorithm(identifier: &[u8]) -> String {
    let mut identifier = Reader(identifier);
    let Some(mut oid) = identifier.read(OID).map(format_oid) else { return "an unknown algorithm".to_owned() };
    if oid == EC_PUBLIC_KEY {
        let Some(curve) = identifier.read(OID) else { return "ECDSA with explicit curve parameters".to_owned() };
        oid = format_oid(curve);
    }
    NAMES.iter().find(|(known, _)| *known == oid).map_or_else(|| format!("OID {oid}"), |(_, name)| (*name).to_owned())
}

/// Names the type of a certificate's key, such as `Ed448` or `RSA with 1024 bits`.
#[must_use]
pub fn name_key_type(certificate: &CertificateDer<'_>) -> String {
    let Some(fields) = Fields::parse(certificate) else { return "unknown".to_owned() };
    count_rsa_bits(&fields).map_or_else(|| name_algorithm(fields.key_algorithm), |bits| format!("RSA with {bits} bits"))
}

/// Returns the size of the certificate's key, if that is an RSA key.
pub(crate) fn count_rsa_bits(fields: &Fields<'_>) -> Option<usize> {
    if fields.key_algorithm != alg_id::RSA_ENCRYPTION.as_ref() {
        return None;
    }
    let modulus = Reader(fields.key).enter(SEQUENCE)?.read(INTEGER)?;
    let unused = usize::try_from(modulus.first()?.leading_zeros()).ok()?;
    Some(modulus.len() * 8 - unused)
}

fn format_oid(oid: &[u8]) -> String {
    let decode = |digits: &[u8]| digits.iter().fold(0, |number: u64, digit| number << 7 | u64::from(digit & 0x7f));
    // The limit keeps a peer from filling the log.
    let mut numbers = oid.split_inclusive(|digit| digit & 0x80 == 0).take(16).map(decode);
    // The first number holds the first two components.
    let both = numbers.next().unwrap_or_default();
    let first = (both / 40).min(2);
    [first, both - first * 40].into_iter().chain(numbers).map(|n| n.to_string()).collect::<Vec<_>>().join(".")
}
