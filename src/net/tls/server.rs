//! How a port offers TLS: its certificate, and which clients it lets in by theirs.
//!
//! Invariants: what is served is replaced as a whole, or not at all; a client's certificate is verified at each
//! handshake, and again whenever what it is verified by is replaced.

use super::files::{read_certificates, read_key, read_revocations};
use super::suites::{Versions, restricted};
use super::{About, TlsError, about, provider};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{NoServerSessionStorage, ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, InconsistentKeys};
use rustls::{RootCertStore, ServerConfig, SignatureScheme};
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use x509_parser::{parse_x509_certificate, parse_x509_crl};

/// Whether clients show a certificate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// They are not asked for one.
    #[default]
    None,
    /// One that is shown must be right.
    Optional,
    Required,
}

/// What a port's TLS is made of.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServerFiles {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// Whose certificates clients may show.
    pub client_authorities: Option<PathBuf>,
    pub revocations: Option<PathBuf>,
    pub client_auth: ClientAuth,
    /// A client's certificate must be for one of these hosts; none means any.
    pub client_hosts: Vec<String>,
    /// The common name of a client's certificate must be one of these; none means any.
    pub client_names: Vec<String>,
    pub versions: Versions,
    /// For TLS 1.2; none means all.
    pub suites: Vec<String>,
}

impl ServerFiles {
    /// All that is read.
    pub fn paths(&self) -> impl Iterator<Item = &Path> {
        let optional = [&self.client_authorities, &self.revocations].into_iter().flatten();
        [&self.certificate, &self.key].into_iter().chain(optional).map(PathBuf::as_path)
    }
}

/// The files' content, ready for use.
pub struct Served {
    pub(super) config: Arc<ServerConfig>,
    pub(super) shown: Arc<CertifiedKey>,
    pub(super) verifier: Option<Arc<dyn ClientCertVerifier>>,
    /// Of the certificate that is shown to clients.
    pub own: About,
    pub client_authorities: Vec<About>,
    /// `None` on client ports.
    pub(super) calls: Option<Calls>,
}

/// The TLS configuration for outgoing calls to other members.
#[derive(Debug)]
pub(super) struct Calls {
    /// Verifies the other member against the authority, if there is one.
    pub(super) authority: Option<Arc<WebPkiServerVerifier>>,
    /// Sent with the certificate, to prove which member's key stands behind it.
    pub(super) vouched: Option<String>,
}

impl fmt::Debug for Served {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Served").field("own", &self.own).finish_non_exhaustive()
    }
}

impl Served {
    /// # Errors
    /// A file cannot be read or does not hold what it should, or two do not fit together.
    pub fn load(files: &ServerFiles) -> Result<Self, TlsError> {
        let provider = restricted(provider(), &files.suites).map_err(TlsError)?;
        let chain = read_certificates(&files.certificate)?;
        let own = about(&chain[0]).map_err(|why| TlsError::of(&files.certificate, why))?;
        let key = CertifiedKey::from_der(chain, read_key(&files.key)?, &provider).map_err(|error| match error {
            Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => {
                let certificate = files.certificate.display();
                TlsError::of(&files.key, format!("this is not the key of the certificate in {certificate}"))
            }
            Error::InvalidCertificate(_) => TlsError::of(&files.certificate, error),
            error => TlsError::of(&files.key, format!("a key of a kind that is not supported: {error}")),
        })?;
        let shown = Arc::new(key);
        let (verifier, client_authorities) = match files.client_auth {
            ClientAuth::None => (None, Vec::new()),
            ClientAuth::Optional | ClientAuth::Required => client_verifier(files).map(|(v, a)| (Some(v), a))?,
        };
        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&files.versions.offered())
            .map_err(|error| TlsError(format!("TLS cannot be offered: {error}")))?;
        let mut config = match &verifier {
            None => builder.with_no_client_auth(),
            Some(verifier) => builder.with_client_cert_verifier(Arc::clone(verifier)),
        }
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(Arc::clone(&shown))));
        config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        // Who resumes a session shows no certificate: a revoked one would get in.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        Ok(Self { config: Arc::new(config), shown, verifier, own, client_authorities, calls: None })
    }

    fn has_revoked(&self, chain: &[CertificateDer<'static>]) -> bool {
        let Some(verifier) = &self.verifier else { return false };
        let Some((own, between)) = chain.split_first() else { return false };
        let verified = verifier.verify_client_cert(own, between, UnixTime::now());
        matches!(verified, Err(Error::InvalidCertificate(CertificateError::Revoked)))
    }
}

fn client_verifier(files: &ServerFiles) -> Result<(Arc<dyn ClientCertVerifier>, Vec<About>), TlsError> {
    let path = files.client_authorities.as_deref().unwrap_or(Path::new(""));
    let lists = files.revocations.as_deref().map(read_revocations).transpose()?.unwrap_or_default();
    let authorities = read_certificates(path)?;
    let verifier = |authority: &CertificateDer<'static>| {
        let mut roots = RootCertStore::empty();
        roots.add(authority.clone()).map_err(|error| TlsError::of(path, error))?;
        // A list speaks for one authority; there may be others, and those between.
        let lists = lists.iter().filter(|list| may_speak_for(list, authority)).cloned();
        let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider())
            .with_crls(lists)
            .allow_unknown_revocation_status();
        let builder = if files.client_auth == ClientAuth::Optional { builder.allow_unauthenticated() } else { builder };
        let named = files.revocations.as_deref().unwrap_or(path);
        builder.build().map_err(|error| TlsError::of(named, error))
    };
    let verifiers = authorities.iter().map(verifier).collect::<Result<Vec<_>, _>>()?;
    let host = |host: &String| ServerName::try_from(host.clone()).map_err(|_| TlsError(format!("{host:?} is no host")));
    let hosts = files.client_hosts.iter().map(host).collect::<Result<_, _>>()?;
    let hints = verifiers.iter().flat_map(|verifier| verifier.root_hint_subjects()).cloned().collect();
    let about = |own: &CertificateDer<'_>| about(own).map_err(|why| TlsError::of(path, why));
    let abouts = authorities.iter().map(about).collect::<Result<_, _>>()?;
    let names = files.client_names.clone();
    Ok((Arc::new(Clients { verifiers, hosts, names, hints }), abouts))
}

/// An authority that is replaced often has a successor of the same name, which did not sign the former's lists.
fn may_speak_for(list: &CertificateRevocationListDer<'_>, authority: &CertificateDer<'_>) -> bool {
    let (Ok((_, list)), Ok((_, authority))) = (parse_x509_crl(list), parse_x509_certificate(authority)) else {
        return true;
    };
    list.issuer() != authority.subject() || list.verify_signature(authority.public_key()).is_ok()
}

/// Who gets in: by an authority each, so that one's lists are never held against another; and for which hosts.
#[derive(Debug)]
struct Clients {
    /// At least one.
    verifiers: Vec<Arc<dyn ClientCertVerifier>>,
    /// None means any.
    hosts: Vec<ServerName<'static>>,
    /// None means any.
    names: Vec<String>,
    hints: Vec<DistinguishedName>,
}

impl Clients {
    fn ensure_meant(&self, own: &CertificateDer<'_>) -> Result<(), Error> {
        self.ensure_host(own)?;
        let name = if self.names.is_empty() { None } else { about(own).ok().and_then(|about| about.common_name) };
        if self.names.is_empty() || name.is_some_and(|name| self.names.contains(&name)) {
            return Ok(());
        }
        Err(CertificateError::NotValidForName.into())
    }

    fn ensure_host(&self, own: &CertificateDer<'_>) -> Result<(), Error> {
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

impl ClientCertVerifier for Clients {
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
        let mut refusal = Error::InvalidCertificate(CertificateError::UnknownIssuer);
        for verifier in &self.verifiers {
            match verifier.verify_client_cert(own, between, now) {
                Ok(verified) => return self.ensure_meant(own).map(|()| verified),
                // Whoever knows the certificate has more to say than who does not.
                Err(Error::InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature)) => {}
                Err(error) => refusal = error,
            }
        }
        Err(refusal)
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

/// A request's extension: the certificate that its client has shown, and that was found right.
#[derive(Debug, Clone)]
pub struct Certificate(pub Arc<About>);

/// Which of a certificate's names is that of who shows it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Naming {
    #[default]
    CommonName,
    Dns,
    Uri,
    /// It names nobody.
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

/// What a port offers now, and from when on it is something else.
#[derive(Debug, Clone)]
pub struct ServerTls {
    served: watch::Receiver<Arc<Served>>,
    plaintext_too: bool,
}

/// A client's certificates, its own first.
type Chain = Vec<CertificateDer<'static>>;

impl ServerTls {
    /// `plaintext_too`: who speaks no TLS is served as before.
    #[must_use]
    pub fn new(served: watch::Receiver<Arc<Served>>, plaintext_too: bool) -> Self {
        Self { served, plaintext_too }
    }

    pub(in crate::net) fn takes_plaintext(&self) -> bool {
        self.plaintext_too
    }

    /// The handshake, and what the client has shown; or why not, with the connection, on which the client is told.
    pub(in crate::net) async fn accept(
        &self,
        stream: TcpStream,
    ) -> Result<(TlsStream<TcpStream>, Chain), (io::Error, TcpStream)> {
        let config = Arc::clone(&self.served.borrow().config);
        let stream = TlsAcceptor::from(config).accept(stream).into_fallible().await?;
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default().to_vec();
        Ok((stream, chain))
    }

    /// Ends once a client's certificate is revoked.
    pub(in crate::net) async fn revocation(mut self, chain: Chain) {
        // Where nobody can be revoked, there is nothing to wait for.
        while !chain.is_empty() && self.served.changed().await.is_ok() {
            let served = Arc::clone(&self.served.borrow_and_update());
            if served.has_revoked(&chain) {
                return;
            }
        }
        std::future::pending().await
    }
}
