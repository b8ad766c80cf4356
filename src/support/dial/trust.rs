//! Decides whether to trust a certificate: it comes from a trusted CA, or is trusted itself.
//!
//! The second case is needed because `openssl req -x509` marks its certificate as a CA, and rustls refuses a CA's
//! certificate as a server's or client's own. Invariant: a certificate that is trusted itself skips only the search for
//! its issuer. Its validity, its purpose, its name and the proof of its key are checked like any other's. It must not
//! know who may do what.

use super::algorithms::count_rsa_bits;
use super::der::{Fields, OID};
use super::files::read_certificates;
use super::{TlsError, crypto_provider};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, OtherError, RootCertStore, SignatureScheme};
use std::path::Path;
use std::sync::Arc;

/// The object identifiers of the extended key usages `serverAuth`, `clientAuth` and `anyExtendedKeyUsage`.
const SERVER_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 1];
const CLIENT_AUTH: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 3, 2];
const ANY_PURPOSE: &[u8] = &[0x55, 0x1d, 0x25, 0];
const RSA_BITS_MIN: usize = 2048;

/// The certificates that one end of a connection trusts. It verifies servers.
#[derive(Debug)]
pub struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    roots: RootCertStore,
}

impl TrustStore {
    /// Trusts the certificates in this file, and nothing else.
    ///
    /// # Errors
    /// The file cannot be read, or has something other than certificates.
    pub fn load(path: &Path) -> Result<Self, TlsError> {
        let (certificates, mut roots) = (read_certificates(path)?, RootCertStore::empty());
        for certificate in &certificates {
            roots.add(certificate.clone()).map_err(|error| TlsError::for_file(path, error))?;
        }
        Ok(Self { certificates, roots })
    }

    /// Trusts the system's certificates, and these.
    #[must_use]
    pub(crate) fn from_system_and(mut certificates: Vec<CertificateDer<'static>>) -> Self {
        certificates.extend(rustls_native_certs::load_native_certs().certs);
        let mut roots = RootCertStore::empty();
        // Some system trust stores contain certificates that cannot be parsed.
        roots.add_parsable_certificates(certificates.iter().cloned());
        Self { certificates, roots }
    }

    #[must_use]
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// Decides on a client's certificate that no CA has verified, for the reason `refusal`.
    ///
    /// # Errors
    /// The certificate is not trusted itself, or is not valid for a client now.
    pub fn verify_client_without_issuer(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        refusal: Error,
    ) -> Result<(), Error> {
        if self.certificates.contains(leaf) {
            return check_validity_and_purpose(leaf, CLIENT_AUTH, now);
        }
        Err(self.blame_small_issuer_key(leaf, intermediates, refusal))
    }

    /// Names an issuer's RSA key as the cause if it is too small. ring only reports a wrong signature for it.
    fn blame_small_issuer_key(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        refusal: Error,
    ) -> Error {
        if refusal != CertificateError::BadSignature.into() {
            return refusal;
        }
        let chain: Vec<_> = intermediates.iter().chain([leaf]).filter_map(|der| Fields::parse(der)).collect();
        let candidates = intermediates.iter().chain(&self.certificates).filter_map(|der| Fields::parse(der));
        let mut issuers = candidates.filter(|candidate| chain.iter().any(|issued| issued.issuer == candidate.subject));
        issuers.find_map(|issuer| refuse_small_key(&issuer, "its issuer's key")).unwrap_or(refusal)
    }
}

/// Refuses a certificate whose own RSA key is too small. The proof of that key would fail without naming the cause.
///
/// # Errors
/// The key is too small.
pub fn check_key_size(leaf: &CertificateDer<'_>) -> Result<(), Error> {
    Fields::parse(leaf).and_then(|fields| refuse_small_key(&fields, "its key")).map_or(Ok(()), Err)
}

fn refuse_small_key(fields: &Fields<'_>, which: &str) -> Option<Error> {
    // ring rounds the size up to whole bytes.
    let bits = count_rsa_bits(fields).filter(|bits| bits.next_multiple_of(8) < RSA_BITS_MIN)?;
    let why = TlsError(format!("{which} is RSA with {bits} bits, and at least {RSA_BITS_MIN} are required"));
    Some(CertificateError::Other(OtherError(Arc::new(why))).into())
}

fn check_validity_and_purpose(leaf: &CertificateDer<'_>, purpose: &[u8], time: UnixTime) -> Result<(), Error> {
    // This refuses critical extensions that rustls does not know.
    ParsedCertificate::try_from(leaf)?;
    let Fields { not_before, not_after, purposes, .. } = Fields::parse(leaf).ok_or(CertificateError::BadEncoding)?;
    if time < not_before {
        return Err(CertificateError::NotValidYetContext { time, not_before }.into());
    }
    if time > not_after {
        return Err(CertificateError::ExpiredContext { time, not_after }.into());
    }
    let is_allowed = purposes.is_none_or(|mut purposes| {
        std::iter::from_fn(|| purposes.read(OID)).any(|allowed| allowed == purpose || allowed == ANY_PURPOSE)
    });
    if is_allowed { Ok(()) } else { Err(CertificateError::InvalidPurpose.into()) }
}

impl ServerCertVerifier for TrustStore {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let parsed = ParsedCertificate::try_from(leaf)?;
        check_key_size(leaf)?;
        if self.certificates.contains(leaf) {
            check_validity_and_purpose(leaf, SERVER_AUTH, now)?;
        } else {
            let algorithms = crypto_provider().signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, algorithms)
                .map_err(|refusal| self.blame_small_issuer_key(leaf, intermediates, refusal))?;
        }
        verify_server_name(&parsed, name)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, leaf, signed, &crypto_provider().signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, leaf, signed, &crypto_provider().signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        crypto_provider().signature_verification_algorithms.supported_schemes()
    }
}
