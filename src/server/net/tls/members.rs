//! TLS between members. Each presents its own key, and recognizes the others by theirs.
//!
//! Invariants: member keys need no CA and never expire; a caller always presents a key, and other modules decide
//! whether to accept it.

use super::keys::MemberKey;
use super::server::{LoadedTls, OutgoingConfig, ServerFiles, ServerTls};
use super::{ClientTls, TlsError, crypto_provider};
use rustls::client::Resumption;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{ALL_VERSIONS, CertificateError, ClientConfig, DigitallySignedStruct, DistinguishedName, Error};
use rustls::{PeerIncompatible, ServerConfig, SignatureScheme};
use std::path::Path;
use std::sync::Arc;
use tenure_dial::{CertificateInfo, TrustStore, key_hash};
use tokio::sync::watch;

/// A member's TLS configuration for its peers. It uses either the member's own key, or certificates from a CA that all
/// members share. The CA decides which peers may connect, but each member is still identified by its key.
#[derive(Debug, Clone)]
pub struct MemberTls {
    key: Arc<MemberKey>,
    config: watch::Receiver<Arc<LoadedTls>>,
    /// Only peers with a certificate from the CA are accepted.
    pub is_by_authority: bool,
}

/// The TLS configuration for outgoing calls. It is current until the certificates are reloaded.
#[derive(Debug, Clone)]
pub struct OutgoingTls {
    pub tls: ClientTls,
    /// The endorsement to send along if the presented key is not this member's own.
    pub vouched: Option<String>,
    source: Arc<LoadedTls>,
}

impl LoadedTls {
    fn from_member_key(certified: CertifiedKey) -> Result<Self, TlsError> {
        let shown = Arc::new(certified);
        let own = Arc::new(SingleCertAndKey::from(Arc::clone(&shown)));
        let builder = ServerConfig::builder_with_provider(crypto_provider()).with_protocol_versions(&[&TLS13]);
        let mut config = builder
            .map_err(tls_setup_error)?
            .with_client_cert_verifier(Arc::new(AnyKeyVerifier))
            .with_cert_resolver(own);
        config.alpn_protocols = vec![b"h2".to_vec()];
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        let calls = Some(OutgoingConfig { authority: None, endorsement: None });
        let (own, client_authorities) = (CertificateInfo::default(), Vec::new());
        Ok(Self {
            config: Arc::new(config),
            certified_key: shown,
            verifier: None,
            own,
            client_authorities,
            outgoing: calls,
        })
    }

    /// Loads CA-issued certificates for use between members. `key` is this member's own key.
    ///
    /// # Errors
    /// The same as for `load`.
    pub fn load_for_members(files: &ServerFiles, key: &MemberKey) -> Result<Self, TlsError> {
        let served = Self::load(files)?;
        let path = files.client_authorities.as_deref().unwrap_or(Path::new(""));
        let authority = Arc::new(TrustStore::load(path)?);
        let vouched = Some(key.sign_endorsement(served.own.key_hash)?);
        Ok(Self { outgoing: Some(OutgoingConfig { authority: Some(authority), endorsement: vouched }), ..served })
    }
}

impl MemberTls {
    /// Creates a configuration that uses only the member's own key.
    ///
    /// # Errors
    /// The key cannot be used.
    pub fn new(key: Arc<MemberKey>) -> Result<Self, TlsError> {
        let served =
            watch::Sender::new(Arc::new(LoadedTls::from_member_key(key.to_certified_key(&crypto_provider())?)?));
        Ok(Self { key, config: served.subscribe(), is_by_authority: false })
    }

    /// Creates a configuration that uses the certificates from `load_for_members`.
    #[must_use]
    pub fn from_ca_config(key: Arc<MemberKey>, served: watch::Receiver<Arc<LoadedTls>>) -> Self {
        Self { key, config: served, is_by_authority: true }
    }

    #[must_use]
    pub fn key(&self) -> &Arc<MemberKey> {
        &self.key
    }

    /// Returns the TLS configuration of the peer port. Without a CA it also accepts plaintext, and other modules decide
    /// what such a peer may do.
    #[must_use]
    pub fn server_tls(&self) -> ServerTls {
        ServerTls::new(self.config.clone(), !self.is_by_authority)
    }

    /// Returns the configuration for calling the member whose key hash is `known`. With `None` any key is accepted, and
    /// the caller checks it afterwards.
    ///
    /// # Errors
    /// None are known.
    pub fn build_outgoing_tls(&self, known: Option<u128>) -> Result<OutgoingTls, TlsError> {
        let by = Arc::clone(&self.config.borrow());
        let Some(OutgoingConfig { authority, endorsement: vouched }) = &by.outgoing else {
            return Err(tls_setup_error("there is no key"));
        };
        let own = Arc::new(SingleCertAndKey::from(Arc::clone(&by.certified_key)));
        let verifier: Arc<dyn ServerCertVerifier> = match authority {
            Some(authority) => Arc::clone(authority) as _,
            None => Arc::new(PinnedKeyVerifier(known)),
        };
        let versions: &[_] = if authority.is_some() { ALL_VERSIONS } else { &[&TLS13] };
        let builder = ClientConfig::builder_with_provider(crypto_provider()).with_protocol_versions(versions);
        let builder = builder.map_err(tls_setup_error)?.dangerous().with_custom_certificate_verifier(verifier);
        let mut config = builder.with_client_cert_resolver(own);
        config.alpn_protocols = vec![b"h2".to_vec()];
        config.resumption = Resumption::disabled();
        let (tls, vouched) = (ClientTls::from_config(config), vouched.clone());
        Ok(OutgoingTls { tls, vouched, source: by })
    }

    /// Returns the endorsement that links this member's certificate to its member key.
    #[must_use]
    pub fn endorsement(&self) -> Option<String> {
        self.config.borrow().outgoing.as_ref().and_then(|calls| calls.endorsement.clone())
    }

    /// Whether `calling` is still current, that is, the certificates have not been reloaded since.
    #[must_use]
    pub fn is_outgoing_tls_current(&self, calling: &OutgoingTls) -> bool {
        Arc::ptr_eq(&self.config.borrow(), &calling.source)
    }
}

fn tls_setup_error(error: impl std::fmt::Display) -> TlsError {
    TlsError::new(format!("cannot set up TLS between members: {error}"))
}

fn verify_handshake_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signed: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    verify_tls13_signature(message, certificate, signed, &crypto_provider().signature_verification_algorithms)
}

fn reject_tls12() -> Result<HandshakeSignatureValid, Error> {
    Err(PeerIncompatible::Tls12NotOffered.into())
}

fn supported_signature_schemes() -> Vec<SignatureScheme> {
    crypto_provider().signature_verification_algorithms.supported_schemes()
}

#[derive(Debug)]
struct AnyKeyVerifier;

impl ClientCertVerifier for AnyKeyVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        reject_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        supported_signature_schemes()
    }
}

/// Verifies a server by its key hash. With `None` it accepts any key.
#[derive(Debug)]
struct PinnedKeyVerifier(Option<u128>);

impl ServerCertVerifier for PinnedKeyVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.0 {
            Some(known) if key_hash(own) != Some(known) => Err(CertificateError::ApplicationVerificationFailure.into()),
            _ => Ok(ServerCertVerified::assertion()),
        }
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        reject_tls12()
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_handshake_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        supported_signature_schemes()
    }
}
