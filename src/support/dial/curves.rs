//! Adds what ring lacks to the crypto provider: P-521 keys, and ECDSA signatures with SHA-512. `etcd --auto-tls` uses
//! both.
//!
//! Invariant: whatever ring can do is still done by ring and preferred, because it is many times faster. It must not know
//! what is trusted.

use p521::ecdh::EphemeralSecret;
use p521::ecdsa::signature::Signer as _;
use p521::ecdsa::signature::hazmat::PrehashVerifier as _;
use p521::elliptic_curve::Generate as _;
use p521::elliptic_curve::sec1::ToSec1Point as _;
use p521::pkcs8::DecodePrivateKey as _;
use p521::{PublicKey, Sec1Point, SecretKey};
use rustls::crypto::{ActiveKeyExchange, CryptoProvider, KeyProvider, SharedSecret, SupportedKxGroup};
use rustls::pki_types::{AlgorithmIdentifier, InvalidSignature, PrivateKeyDer, alg_id};
use rustls::pki_types::{SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer};
use rustls::sign::{Signer, SigningKey, public_key_to_spki};
use rustls::{Error, NamedGroup, PeerMisbehaved, SignatureAlgorithm, SignatureScheme};
use sha2::{Digest, Sha256, Sha384, Sha512};
use std::fmt;
use std::sync::Arc;

static P256_SHA512: Ecdsa = Ecdsa { curve: alg_id::ECDSA_P256, hash: alg_id::ECDSA_SHA512, verify: verify_p256 };
static P384_SHA512: Ecdsa = Ecdsa { curve: alg_id::ECDSA_P384, hash: alg_id::ECDSA_SHA512, verify: verify_p384 };
static P521_SHA256: Ecdsa =
    Ecdsa { curve: alg_id::ECDSA_P521, hash: alg_id::ECDSA_SHA256, verify: verify_p521::<Sha256> };
static P521_SHA384: Ecdsa =
    Ecdsa { curve: alg_id::ECDSA_P521, hash: alg_id::ECDSA_SHA384, verify: verify_p521::<Sha384> };
static P521_SHA512: Ecdsa =
    Ecdsa { curve: alg_id::ECDSA_P521, hash: alg_id::ECDSA_SHA512, verify: verify_p521::<Sha512> };

/// Extends ring's provider. Call it only once: rustls wants static tables, so they are leaked.
pub(crate) fn extend_provider(mut provider: CryptoProvider) -> CryptoProvider {
    let algorithms = &mut provider.signature_verification_algorithms;
    let added: [&dyn SignatureVerificationAlgorithm; 5] =
        [&P521_SHA512, &P384_SHA512, &P256_SHA512, &P521_SHA384, &P521_SHA256];
    algorithms.all = [algorithms.all, &added].concat().leak();
    // TLS 1.3 uses only a scheme's first algorithm. In TLS 1.2 a scheme names the hash, and goes with any curve.
    let mut mapping = algorithms.mapping.to_vec();
    mapping.push((SignatureScheme::ECDSA_NISTP521_SHA512, &[]));
    for (scheme, of_scheme) in &mut mapping {
        let hash = match scheme {
            SignatureScheme::ECDSA_NISTP256_SHA256 => alg_id::ECDSA_SHA256,
            SignatureScheme::ECDSA_NISTP384_SHA384 => alg_id::ECDSA_SHA384,
            SignatureScheme::ECDSA_NISTP521_SHA512 => alg_id::ECDSA_SHA512,
            _ => continue,
        };
        let more = added.iter().filter(|algorithm| algorithm.signature_alg_id() == hash);
        *of_scheme = of_scheme.iter().chain(more).copied().collect::<Vec<_>>().leak();
    }
    algorithms.mapping = mapping.leak();
    provider.key_provider = Box::leak(Box::new(Keys { ring: provider.key_provider }));
    provider
}

type Verify = fn(key: &[u8], message: &[u8], signature: &[u8]) -> p521::ecdsa::signature::Result<()>;

#[derive(Debug)]
struct Ecdsa {
    curve: AlgorithmIdentifier,
    hash: AlgorithmIdentifier,
    verify: Verify,
}

impl SignatureVerificationAlgorithm for Ecdsa {
    fn verify_signature(&self, key: &[u8], message: &[u8], signature: &[u8]) -> Result<(), InvalidSignature> {
        (self.verify)(key, message, signature).map_err(|_| InvalidSignature)
    }

    fn public_key_alg_id(&self) -> AlgorithmIdentifier {
        self.curve
    }

    fn signature_alg_id(&self) -> AlgorithmIdentifier {
        self.hash
    }
}

fn verify_p256(key: &[u8], message: &[u8], signature: &[u8]) -> p521::ecdsa::signature::Result<()> {
    let signature = p256::ecdsa::Signature::from_der(signature)?;
    p256::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(&Sha512::digest(message), &signature)
}

fn verify_p384(key: &[u8], message: &[u8], signature: &[u8]) -> p521::ecdsa::signature::Result<()> {
    let signature = p384::ecdsa::Signature::from_der(signature)?;
    p384::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(&Sha512::digest(message), &signature)
}

fn verify_p521<Hash: Digest>(key: &[u8], message: &[u8], signature: &[u8]) -> p521::ecdsa::signature::Result<()> {
    let signature = p521::ecdsa::Signature::from_der(signature)?;
    p521::ecdsa::VerifyingKey::from_sec1_bytes(key)?.verify_prehash(&Hash::digest(message), &signature)
}

/// Loads P-521 keys, and leaves all others to ring.
#[derive(Debug)]
struct Keys {
    ring: &'static dyn KeyProvider,
}

impl KeyProvider for Keys {
    fn load_private_key(&self, der: PrivateKeyDer<'static>) -> Result<Arc<dyn SigningKey>, Error> {
        let secret = match &der {
            PrivateKeyDer::Pkcs8(der) => SecretKey::from_pkcs8_der(der.secret_pkcs8_der()).ok(),
            PrivateKeyDer::Sec1(der) => SecretKey::from_sec1_der(der.secret_sec1_der()).ok(),
            _ => None,
        };
        // ring goes first, because the SEC1 reader ignores the curve's name and would take some smaller keys for P-521.
        self.ring.load_private_key(der).or_else(|error| {
            let key = secret.as_ref().and_then(P521Key::new).ok_or(error)?;
            Ok(Arc::new(key) as _)
        })
    }
}

#[derive(Clone)]
struct P521Key {
    secret: p521::ecdsa::SigningKey,
    public: Sec1Point,
}

impl P521Key {
    fn new(secret: &SecretKey) -> Option<Self> {
        let public = secret.public_key().to_sec1_point(false);
        Some(Self { secret: p521::ecdsa::SigningKey::from_bytes(&secret.to_bytes()).ok()?, public })
    }
}

impl fmt::Debug for P521Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("P521Key").finish_non_exhaustive()
    }
}

impl SigningKey for P521Key {
    fn choose_scheme(&self, offered: &[SignatureScheme]) -> Option<Box<dyn Signer>> {
        offered.contains(&self.scheme()).then(|| Box::new(self.clone()) as _)
    }

    fn public_key(&self) -> Option<SubjectPublicKeyInfoDer<'_>> {
        Some(public_key_to_spki(&alg_id::ECDSA_P521, self.public))
    }

    fn algorithm(&self) -> SignatureAlgorithm {
        SignatureAlgorithm::ECDSA
    }
}

impl Signer for P521Key {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let signature: p521::ecdsa::Signature =
            self.secret.try_sign(message).map_err(|error| Error::General(error.to_string()))?;
        Ok(signature.to_der().as_bytes().to_vec())
    }

    fn scheme(&self) -> SignatureScheme {
        SignatureScheme::ECDSA_NISTP521_SHA512
    }
}

/// Key exchange on P-521.
#[derive(Debug)]
pub(crate) struct Secp521r1;

impl SupportedKxGroup for Secp521r1 {
    fn start(&self) -> Result<Box<dyn ActiveKeyExchange>, Error> {
        let secret = EphemeralSecret::try_generate().map_err(|_| Error::FailedToGetRandomBytes)?;
        Ok(Box::new(KeyExchange { public: secret.public_key().to_sec1_point(false), secret }))
    }

    fn name(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}

struct KeyExchange {
    secret: EphemeralSecret,
    public: Sec1Point,
}

impl ActiveKeyExchange for KeyExchange {
    fn complete(self: Box<Self>, peer: &[u8]) -> Result<SharedSecret, Error> {
        // TLS allows only uncompressed points, which start with 4.
        let peer = PublicKey::from_sec1_bytes(peer).ok().filter(|_| peer.first() == Some(&4));
        let shared = self.secret.diffie_hellman(&peer.ok_or(PeerMisbehaved::InvalidKeyShare)?);
        Ok(SharedSecret::from(&shared.raw_secret_bytes()[..]))
    }

    fn pub_key(&self) -> &[u8] {
        self.public.as_bytes()
    }

    fn group(&self) -> NamedGroup {
        NamedGroup::secp521r1
    }
}
