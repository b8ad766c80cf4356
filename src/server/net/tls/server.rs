//! The server side of TLS: a port's certificate, and the verification of client certificates.
//!
//! Invariants: the configuration is replaced as a whole or not at all; a client's certificate is verified at each
//! handshake, and again whenever the configuration is replaced.

use super::suites::{Versions, restrict_cipher_suites};
use super::{CertificateInfo, TlsError, crypto_provider, parse_certificate};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_name;
use rustls::crypto::ring::Ticketer;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};
use rustls::pki_types::{PrivateKeyDer, pem::PemObject as _};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error};
use rustls::{RootCertStore, ServerConfig, SignatureScheme};
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tenure_dial::files::join_certificate_and_key;
use tenure_dial::{TrustStore, check_key_size, read_certified_key, read_revocations};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

/// Whether clients must present a certificate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// Clients are not asked for a certificate.
    #[default]
    None,
    /// A certificate is optional, but must be valid if presented.
    Optional,
    Required,
}

/// The files and options of a port's TLS configuration.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// The CAs that may issue client certificates.
    pub client_authorities: Option<PathBuf>,
    pub revocations: Option<PathBuf>,
    pub client_auth: ClientAuth,
    /// A client's certificate must be valid for one of these hosts. Empty allows any.
    pub client_hosts: Vec<String>,
    /// The common name of a client's certificate must be one of these. Empty allows any.
    pub client_names: Vec<String>,
    pub versions: Versions,
    /// The cipher suites for TLS 1.2. Empty allows all.
    pub suites: Vec<String>,
}

impl ServerFiles {
    /// Returns every file that this configuration reads.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        let optional = [&self.client_authorities, &self.revocations].into_iter().flatten();
        [&self.certificate, &self.key].into_iter().chain(optional).map(PathBuf::as_path)
    }
}

/// A port's loaded TLS configuration.
pub struct LoadedTls {
    pub(super) config: Arc<ServerConfig>,
    pub(super) certified_key: Arc<CertifiedKey>,
    pub(super) verifier: Option<Arc<dyn ClientCertVerifier>>,
    /// The fields of the certificate that the port presents.
    pub own: CertificateInfo,
    pub client_authorities: Vec<CertificateInfo>,
    /// `None` on client ports.
    pub(super) outgoing: Option<OutgoingConfig>,
}

/// The TLS configuration for outgoing calls to other members.
#[derive(Debug)]
pub(super) struct OutgoingConfig {
    /// Verifies the other member against the CA, if there is one.
    pub(super) authority: Option<Arc<TrustStore>>,
    /// Sent with the certificate, to prove which member's key stands behind it.
    pub(super) endorsement: Option<String>,
}

impl fmt::Debug for LoadedTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Served").field("own", &self.own).finish_non_exhaustive()
    }
}

impl LoadedTls {
    /// # Errors
    /// A file cannot be read or has the wrong content, or two files do not match.
    pub fn load(files: &ServerFiles) -> Result<Self, TlsError> {
        Self::from_key(files, read_certified_key(&files.certificate, &files.key))
    }

    /// Like `load`, for a key whose file is encrypted. `pem` is its content.
    pub fn load_with_key(files: &ServerFiles, pem: &[u8]) -> Result<Self, TlsError> {
        let parse = || PrivateKeyDer::from_pem_slice(pem).map_err(|why| TlsError::for_file(&files.key, why));
        Self::from_key(files, join_certificate_and_key(&files.certificate, &files.key, parse))
    }

    fn from_key(files: &ServerFiles, key: Result<rustls::sign::CertifiedKey, TlsError>) -> Result<Self, TlsError> {
        let provider = restrict_cipher_suites(crypto_provider(), &files.suites).map_err(TlsError::new)?;
        let shown = Arc::new(key?);
        let own = parse_certificate(&shown.cert[0]).map_err(|why| TlsError::for_file(&files.certificate, why))?;
        let (verifier, client_authorities) = match files.client_auth {
            ClientAuth::None => (None, Vec::new()),
            ClientAuth::Optional | ClientAuth::Required => build_client_verifier(files).map(|(v, a)| (Some(v), a))?,
        };
        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&files.versions.to_rustls_versions())
            .map_err(|error| TlsError::new(format!("cannot set up TLS: {error}")))?;
        let mut config = match &verifier {
            None => builder.with_no_client_auth(),
            Some(verifier) => builder.with_client_cert_verifier(Arc::clone(verifier)),
        }
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&shown))));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // The client keeps its session in a ticket, so sessions take no memory here.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        if verifier.is_some() {
            // A client that resumes a session presents no certificate, so an expired or revoked one would get in.
            config.send_tls13_tickets = 0;
        } else {
            config.ticketer = Ticketer::new().map_err(|error| TlsError::new(format!("cannot set up TLS: {error}")))?;
        }
        Ok(Self { config: Arc::new(config), certified_key: shown, verifier, own, client_authorities, outgoing: None })
    }

    fn has_revoked(&self, chain: &[CertificateDer<'static>]) -> bool {
        let Some(verifier) = &self.verifier else { return false };
        let Some((own, between)) = chain.split_first() else { return false };
        let verified = verifier.verify_client_cert(own, between, UnixTime::now());
        matches!(verified, Err(Error::InvalidCertificate(CertificateError::Revoked)))
    }
}

fn build_client_verifier(files: &ServerFiles) -> Result<(Arc<dyn ClientCertVerifier>, Vec<CertificateInfo>), TlsError> {
    let path = files.client_authorities.as_deref().unwrap_or(Path::new(""));
    let lists = files.revocations.as_deref().map(read_revocations).transpose()?.unwrap_or_default();
    let trusted = TrustStore::load(path)?;
    let authorities = trusted.certificates();
    let verifier = |authority: &CertificateDer<'static>| {
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone()).map_err(|error| TlsError::for_file(path, error))?;
        // A revocation list covers one CA. Other CAs and intermediates may have no list.
        let lists = lists.iter().filter(|list| is_crl_usable_for_ca(list, authority)).cloned();
        let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), crypto_provider())
            .with_crls(lists)
            .allow_unknown_revocation_status();
        let builder = if files.client_auth == ClientAuth::Optional { builder.allow_unauthenticated() } else { builder };
        let named = files.revocations.as_deref().unwrap_or(path);
        builder.build().map_err(|error| TlsError::for_file(named, error))
    };
    let verifiers = authorities.iter().map(verifier).collect::<Result<Vec<_>, _>>()?;
    let host = |host: &String| {
        ServerName::try_from(host.clone())
            .map_err(|_| TlsError::new(format!("{host:?} is not a valid host name or IP address")))
    };
    let hosts = files.client_hosts.iter().map(host).collect::<Result<_, _>>()?;
    let hints = verifiers.iter().flat_map(|verifier| verifier.root_hint_subjects()).cloned().collect();
    let about = |own: &CertificateDer<'_>| parse_certificate(own).map_err(|why| TlsError::for_file(path, why));
    let abouts = authorities.iter().map(about).collect::<Result<_, _>>()?;
    let is_revoked = |own: &&CertificateDer<'static>| lists.iter().any(|list| is_named_in_crl(list, own));
    let revoked = authorities.iter().filter(is_revoked).cloned().collect();
    let names = files.client_names.clone();
    Ok((Arc::new(ClientVerifier { verifiers, trusted, revoked, hosts, names, hints }), abouts))
}

fn is_named_in_crl(list: &CertificateRevocationListDer<'_>, own: &CertificateDer<'_>) -> bool {
    let (Ok((_, list)), Ok((_, own))) = (parse_x509_crl(list), parse_x509_certificate(own)) else { return false };
    list.issuer() == own.issuer()
        && list.iter_revoked_certificates().any(|entry| entry.raw_serial() == own.raw_serial())
}

/// Returns false if the list names this CA as its issuer but was not signed by it. A rotated CA often has a successor
/// of the same name, which did not sign the old lists.
fn is_crl_usable_for_ca(list: &CertificateRevocationListDer<'_>, authority: &CertificateDer<'_>) -> bool {
    let (Ok((_, list)), Ok((_, authority))) = (parse_x509_crl(list), parse_x509_certificate(authority)) else {
        return true;
    };
    if list.issuer() != authority.subject() {
        return true;
    }
    let (key, oid) = (authority.public_key(), &list.signature_algorithm.algorithm);
    // x509-parser knows RSA with SHA-1, which rustls will then refuse by name. Only the provider knows P-521 and SHA-512.
    if list.verify_signature(key).is_ok() {
        return true;
    }
    let all = crypto_provider().signature_verification_algorithms.all;
    // An identifier starts with the tag and the length of its OID.
    let has_oid = |identifier: &[u8]| identifier.get(2..).is_some_and(|rest| rest.starts_with(oid.as_bytes()));
    let algorithms: Vec<_> = all.iter().filter(|algorithm| has_oid(&algorithm.signature_alg_id())).collect();
    if algorithms.is_empty() {
        let (issuer, algorithm) = (list.issuer(), oid.to_id_string());
        tracing::error!(%issuer, algorithm, "ignoring a revocation list with an unsupported signature: sign it with SHA-256");
    }
    let (signed, signature) = (list.tbs_cert_list.as_ref(), &list.signature_value.data);
    algorithms
        .iter()
        .any(|algorithm| algorithm.verify_signature(&key.subject_public_key.data, signed, signature).is_ok())
}

/// Verifies client certificates and checks their names. Each CA has its own verifier, so that one CA's revocation lists
/// are never applied to another.
#[derive(Debug)]
struct ClientVerifier {
    /// Never empty.
    verifiers: Vec<Arc<dyn ClientCertVerifier>>,
    /// The same certificates, for clients that present one of them as their own.
    trusted: TrustStore,
    /// Those of them that a revocation list names. rustls refuses a CA's certificate before it reads the lists.
    revoked: Vec<CertificateDer<'static>>,
    /// The allowed hosts. Empty allows any.
    hosts: Vec<ServerName<'static>>,
    /// The allowed common names. Empty allows any.
    names: Vec<String>,
    hints: Vec<DistinguishedName>,
}

impl ClientVerifier {
    fn require_allowed_client(&self, own: &CertificateDer<'_>) -> Result<(), Error> {
        self.require_allowed_host(own)?;
        let name =
            if self.names.is_empty() { None } else { parse_certificate(own).ok().and_then(|about| about.common_name) };
        if self.names.is_empty() || name.is_some_and(|name| self.names.contains(&name)) {
            return Ok(());
        }
        Err(CertificateError::NotValidForName.into())
    }

    fn require_allowed_host(&self, own: &CertificateDer<'_>) -> Result<(), Error> {
        let parsed = ParsedCertificate::try_from(own)?;
        let mut refusal = None;
        for host in &self.hosts {
            match verify_server_name(&parsed, host) {
                Ok(()) => return Ok(()),
                Err(error) => refusal = Some(error),
            }
        }
        refusal.map_or(Ok(()), Err)
    }
}

fn is_from_revocation_list(error: &Error) -> bool {
    matches!(error, Error::InvalidCertificate(CertificateError::Revoked) | Error::InvalidCertRevocationList(_))
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.verifiers.iter().all(|verifier| verifier.client_auth_mandatory())
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        own: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        check_key_size(own)?;
        let unknown_issuer = Error::InvalidCertificate(CertificateError::UnknownIssuer);
        let bad_signature = Error::InvalidCertificate(CertificateError::BadSignature);
        let mut refusal = unknown_issuer.clone();
        for verifier in &self.verifiers {
            match verifier.verify_client_cert(own, between, now) {
                Ok(verified) => return self.require_allowed_client(own).map(|()| verified),
                // Prefer the error from the CA that issued the certificate, which is more informative.
                Err(error) if error == unknown_issuer || is_from_revocation_list(&refusal) => {}
                Err(error) if error == bad_signature && refusal != unknown_issuer => {}
                Err(error) => refusal = error,
            }
        }
        // A revoked certificate stays revoked even if it is trusted itself.
        if is_from_revocation_list(&refusal) {
            return Err(refusal);
        }
        if self.revoked.iter().any(|revoked| revoked.as_ref() == own.as_ref()) {
            return Err(CertificateError::Revoked.into());
        }
        // Issuers are looked up by name, so an unknown CA with the name of a trusted one shows as a wrong signature.
        let verified = self.trusted.verify_client_without_issuer(own, between, now, refusal);
        verified.map_err(|error| if error == bad_signature { unknown_issuer } else { error })?;
        self.require_allowed_client(own).map(|()| ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifiers[0].verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verifiers[0].verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.verifiers[0].supported_verify_schemes()
    }
}

/// A request extension: the client's verified certificate.
#[derive(Debug, Clone)]
pub struct Certificate(pub Arc<CertificateInfo>);

/// Which field of a certificate gives the client's name.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Naming {
    #[default]
    CommonName,
    Dns,
    Uri,
    /// The certificate does not identify the client.
    None,
}

impl Certificate {
    #[must_use]
    pub fn name(&self, by: Naming) -> Option<&str> {
        let name = match by {
            Naming::CommonName => self.0.common_name.as_deref(),
            Naming::Dns => self.0.dns.first().map(String::as_str),
            Naming::Uri => self.0.uris.first().map(String::as_str),
            Naming::None => None,
        };
        name.filter(|name| !name.is_empty())
    }
}

/// The TLS configuration of a port. It changes when certificate files are reloaded.
#[derive(Debug, Clone)]
pub struct ServerTls {
    config: watch::Receiver<Arc<LoadedTls>>,
    allow_plaintext: bool,
}

/// A client's certificate chain, leaf first.
type Chain = Vec<CertificateDer<'static>>;

impl ServerTls {
    /// With `plaintext_too`, the port also accepts connections without TLS.
    #[must_use]
    pub fn new(served: watch::Receiver<Arc<LoadedTls>>, plaintext_too: bool) -> Self {
        Self { config: served, allow_plaintext: plaintext_too }
    }

    pub(crate) fn allows_plaintext(&self) -> bool {
        self.allow_plaintext
    }

    /// Runs the handshake and returns the client's certificate chain. An error comes with the TCP stream, so that the
    /// client can still read the alert.
    pub(crate) async fn accept(
        &self,
        stream: TcpStream,
    ) -> Result<(TlsStream<TcpStream>, Chain), (io::Error, TcpStream)> {
        let config = Arc::clone(&self.config.borrow().config);
        let stream = TlsAcceptor::from(config).accept(stream).into_fallible().await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        Ok((stream, chain))
    }

    /// Completes when the client's certificate is revoked.
    pub(crate) async fn wait_for_revocation(mut self, chain: Chain) {
        // A client without a certificate can never be revoked.
        while !chain.is_empty() && self.config.changed().await.is_ok() {
            let served = Arc::clone(&self.config.borrow_and_update());
            if served.has_revoked(&chain) {
                return;
            }
        }
        std::future::pending().await
    }
}
