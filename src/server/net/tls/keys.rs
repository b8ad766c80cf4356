//! A member's own key, which identifies it to other members and signs statements for them.
//!
//! Invariants: a peer that presents the key's certificate in a handshake holds the key; neither key nor certificate
//! expires.

use super::TlsError;
use super::builtin_ca::{Validity, build_certificate_params, to_tls_error};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use rcgen::{KeyPair, PKCS_ED25519, SigningKey as _};
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, alg_id};
use rustls::sign::CertifiedKey;
use std::fmt;
use std::time::Duration;
use tenure_dial::hash_public_key;

const NAME: &str = "tenure member";
/// A validity that never ends in practice. The dates are not checked.
const UNLIMITED_VALIDITY: Validity = Validity { now_ms: 0, lasts: Duration::from_secs(8_000 * 365 * 24 * 3_600) };

/// The public half of a member's key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PublicKey(pub [u8; 32]);

fn build_endorsement_payload(shown: u128) -> Vec<u8> {
    [&b"tenure: speaks by"[..], &shown.to_be_bytes()].concat()
}

/// Verifies an endorsement from `sign_endorsement`, and returns the hash of the member key that signed it. `shown` is
/// the key hash of the certificate that the peer presented.
#[must_use]
pub fn verify_endorsement(vouched: &str, shown: u128) -> Option<u128> {
    let bytes = BASE64_URL_SAFE_NO_PAD.decode(vouched).ok()?;
    let (public, signature) = bytes.split_first_chunk()?;
    let public = PublicKey(*public);
    public.has_signed(&build_endorsement_payload(shown), signature.try_into().ok()?).then(|| public.hash())
}

/// A member key's signature over a statement.
pub type Signature = [u8; 64];

impl PublicKey {
    #[must_use]
    pub fn hash(self) -> u128 {
        hash_public_key(&self.0)
    }

    /// Whether `signature` is this key's valid signature over `statement`.
    #[must_use]
    pub fn has_signed(self, statement: &[u8], signature: &Signature) -> bool {
        let algorithms = super::crypto_provider().signature_verification_algorithms.all;
        let algorithm = algorithms.iter().find(|algorithm| algorithm.signature_alg_id() == alg_id::ED25519);
        algorithm.is_some_and(|algorithm| algorithm.verify_signature(&self.0, statement, signature).is_ok())
    }
}

/// A member's key pair, with its self-signed certificate.
pub struct MemberKey {
    pair: KeyPair,
    public: PublicKey,
    certificate: CertificateDer<'static>,
}

impl fmt::Debug for MemberKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("MemberKey").field(&self.public).finish()
    }
}

impl MemberKey {
    /// Generates a key and returns it as PEM.
    ///
    /// # Errors
    /// No randomness is available.
    pub fn generate_pem() -> Result<String, TlsError> {
        KeyPair::generate_for(&PKCS_ED25519).map(|pair| pair.serialize_pem()).map_err(to_tls_error)
    }

    /// # Errors
    /// The text is not a member key.
    pub fn from_pem(text: &str) -> Result<Self, TlsError> {
        let no_key = || TlsError::new("this is not a member key".to_owned());
        let pair = KeyPair::from_pem(text).map_err(|_| no_key())?;
        let public = pair.public_key_raw().try_into().map_err(|_| no_key())?;
        let certificate =
            build_certificate_params(NAME, &[], UNLIMITED_VALIDITY)?.self_signed(&pair).map_err(to_tls_error)?;
        Ok(Self { pair, public: PublicKey(public), certificate: certificate.der().clone() })
    }

    /// Signs an endorsement that the holder of the certificate with key hash `shown` also holds this key.
    ///
    /// # Errors
    /// None are known.
    pub(super) fn sign_endorsement(&self, shown: u128) -> Result<String, TlsError> {
        let signature = self.sign(&build_endorsement_payload(shown))?;
        Ok(BASE64_URL_SAFE_NO_PAD.encode([&self.public.0[..], &signature].concat()))
    }

    pub fn to_pem(&self) -> String {
        self.pair.serialize_pem()
    }

    #[must_use]
    pub fn public(&self) -> PublicKey {
        self.public
    }

    #[must_use]
    pub fn hash(&self) -> u128 {
        self.public.hash()
    }

    /// # Errors
    /// None are known.
    pub fn sign(&self, statement: &[u8]) -> Result<Signature, TlsError> {
        let signature = self.pair.sign(statement).map_err(to_tls_error)?;
        signature.try_into().map_err(|_| TlsError::new("the signature has the wrong length".to_owned()))
    }

    pub(super) fn to_certified_key(&self, provider: &CryptoProvider) -> Result<CertifiedKey, TlsError> {
        let key = PrivateKeyDer::Pkcs8(self.pair.serialize_der().into());
        let certified = CertifiedKey::from_der(vec![self.certificate.clone()], key, provider);
        certified.map_err(|error| TlsError::new(format!("this member's key cannot be used: {error}")))
    }
}
