//! Trusts a certificate bundle as OpenSSL's clients do: it may hold CAs, or a server's self-signed certificate.

use super::{ClientTls, TlsError, crypto_provider};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use std::path::Path;
use std::sync::Arc;
use tenure_dial::read_certificates;
use x509_parser::time::ASN1Time;

/// Trusts the certificates in this file, and the system's CAs.
pub(crate) fn load_bundle(path: &Path) -> Result<ClientTls, TlsError> {
    let certificates = read_certificates(path)?;
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates.iter().cloned().chain(rustls_native_certs::load_native_certs().certs));
    let authorities = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), crypto_provider()).build();
    let authorities = authorities.map_err(|error| TlsError::for_file(path, error))?;
    let mut config = ClientTls::with_no_roots()?.config();
    config.dangerous().set_certificate_verifier(Arc::new(BundleVerifier { certificates, authorities }));
    Ok(ClientTls::from_config(config))
}

#[derive(Debug)]
struct BundleVerifier {
    certificates: Vec<CertificateDer<'static>>,
    authorities: Arc<WebPkiServerVerifier>,
}

fn is_valid_at(certificate: &CertificateDer<'_>, now: UnixTime) -> bool {
    let Ok(now) = ASN1Time::from_timestamp(now.as_secs().cast_signed()) else { return false };
    x509_parser::parse_x509_certificate(certificate).is_ok_and(|(_, parsed)| parsed.validity().is_valid_at(now))
}

impl ServerCertVerifier for BundleVerifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.certificates.contains(shown) {
            return self.authorities.verify_server_cert(shown, intermediates, name, ocsp, now);
        }
        // `openssl req -x509` marks its certificate as a CA, and rustls refuses that for a server.
        verify_server_name(&ParsedCertificate::try_from(shown)?, name)?;
        if is_valid_at(shown, now) {
            Ok(ServerCertVerified::assertion())
        } else {
            Err(CertificateError::Expired.into())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls12_signature(message, shown, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.authorities.verify_tls13_signature(message, shown, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.authorities.supported_verify_schemes()
    }
}
