//! A crypto provider for `jsonwebtoken` based on ring, which TLS already uses.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jsonwebtoken::crypto::{CryptoProvider, JwtSigner, JwtVerifier, KeyUtils};
use jsonwebtoken::errors::{Error, ErrorKind};
use jsonwebtoken::signature::{Error as Unsigned, Signer, Verifier};
use jsonwebtoken::{Algorithm, DecodingKey, DecodingKeyKind, EncodingKey};
use ring::hmac;
use ring::rand::SystemRandom;
use ring::signature::{
    self, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair, RsaEncoding, RsaKeyPair, RsaParameters,
    RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};

static PROVIDER: CryptoProvider = CryptoProvider {
    signer_factory: |algorithm, key| match key.family() == algorithm.family() {
        true => Ok(Box::new(RingSigner { algorithm: *algorithm, key: key.clone() })),
        false => Err(ErrorKind::InvalidKeyFormat.into()),
    },
    verifier_factory: |algorithm, key| match key.family() == algorithm.family() {
        true => Ok(Box::new(RingVerifier { algorithm: *algorithm, key: key.clone() })),
        false => Err(ErrorKind::InvalidKeyFormat.into()),
    },
    // Needed only to create JWKs, which we never do.
    key_utils: KeyUtils::new_unimplemented(),
};

/// Installs the provider. Call this before signing or verifying.
pub(super) fn install_provider() {
    // It is installed once per process. An error means that an earlier call has done it.
    PROVIDER.install_default().ok();
}

fn to_signature_error(error: impl std::fmt::Display) -> Unsigned {
    Unsigned::from_source(error.to_string())
}

struct RingSigner {
    algorithm: Algorithm,
    key: EncodingKey,
}

struct RingVerifier {
    algorithm: Algorithm,
    key: DecodingKey,
}

fn find_hmac_algorithm(algorithm: Algorithm) -> Option<hmac::Algorithm> {
    match algorithm {
        Algorithm::HS256 => Some(hmac::HMAC_SHA256),
        Algorithm::HS384 => Some(hmac::HMAC_SHA384),
        Algorithm::HS512 => Some(hmac::HMAC_SHA512),
        _ => None,
    }
}

fn find_rsa_algorithm(algorithm: Algorithm) -> Option<(&'static dyn RsaEncoding, &'static RsaParameters)> {
    match algorithm {
        Algorithm::RS256 => Some((&signature::RSA_PKCS1_SHA256, &signature::RSA_PKCS1_2048_8192_SHA256)),
        Algorithm::RS384 => Some((&signature::RSA_PKCS1_SHA384, &signature::RSA_PKCS1_2048_8192_SHA384)),
        Algorithm::RS512 => Some((&signature::RSA_PKCS1_SHA512, &signature::RSA_PKCS1_2048_8192_SHA512)),
        Algorithm::PS256 => Some((&signature::RSA_PSS_SHA256, &signature::RSA_PSS_2048_8192_SHA256)),
        Algorithm::PS384 => Some((&signature::RSA_PSS_SHA384, &signature::RSA_PSS_2048_8192_SHA384)),
        Algorithm::PS512 => Some((&signature::RSA_PSS_SHA512, &signature::RSA_PSS_2048_8192_SHA512)),
        _ => None,
    }
}

fn find_ecdsa_algorithm(
    algorithm: Algorithm,
) -> Option<(&'static EcdsaSigningAlgorithm, &'static dyn VerificationAlgorithm)> {
    match algorithm {
        Algorithm::ES256 => Some((&signature::ECDSA_P256_SHA256_FIXED_SIGNING, &signature::ECDSA_P256_SHA256_FIXED)),
        Algorithm::ES384 => Some((&signature::ECDSA_P384_SHA384_FIXED_SIGNING, &signature::ECDSA_P384_SHA384_FIXED)),
        _ => None,
    }
}

impl Signer<Vec<u8>> for RingSigner {
    fn try_sign(&self, message: &[u8]) -> Result<Vec<u8>, Unsigned> {
        let (key, random) = (self.key.as_bytes(), SystemRandom::new());
        if let Some(digest) = find_hmac_algorithm(self.algorithm) {
            return Ok(hmac::sign(&hmac::Key::new(digest, key), message).as_ref().to_vec());
        }
        if let Some((encoding, _)) = find_rsa_algorithm(self.algorithm) {
            let pair = RsaKeyPair::from_der(key).map_err(to_signature_error)?;
            let mut signed = vec![0; pair.public().modulus_len()];
            pair.sign(encoding, &random, message, &mut signed).map_err(to_signature_error)?;
            return Ok(signed);
        }
        if let Some((algorithm, _)) = find_ecdsa_algorithm(self.algorithm) {
            let pair = EcdsaKeyPair::from_pkcs8(algorithm, key, &random).map_err(to_signature_error)?;
            return Ok(pair.sign(&random, message).map_err(to_signature_error)?.as_ref().to_vec());
        }
        let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(key).map_err(to_signature_error)?;
        Ok(pair.sign(message).as_ref().to_vec())
    }
}

impl JwtSigner for RingSigner {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

impl Verifier<Vec<u8>> for RingVerifier {
    fn verify(&self, message: &[u8], signed: &Vec<u8>) -> Result<(), Unsigned> {
        if let Some((_, parameters)) = find_rsa_algorithm(self.algorithm) {
            let verified = match self.key.kind() {
                DecodingKeyKind::RsaModulusExponent { n, e } => {
                    RsaPublicKeyComponents { n, e }.verify(parameters, message, signed)
                }
                DecodingKeyKind::SecretOrDer(key) => UnparsedPublicKey::new(parameters, key).verify(message, signed),
            };
            return verified.map_err(to_signature_error);
        }
        let key = self.key.try_get_as_bytes().map_err(to_signature_error)?;
        let verified = match (find_hmac_algorithm(self.algorithm), find_ecdsa_algorithm(self.algorithm)) {
            (Some(digest), _) => hmac::verify(&hmac::Key::new(digest, key), message, signed),
            (None, Some((_, algorithm))) => UnparsedPublicKey::new(algorithm, key).verify(message, signed),
            (None, None) => UnparsedPublicKey::new(&signature::ED25519, key).verify(message, signed),
        };
        verified.map_err(to_signature_error)
    }
}

impl JwtVerifier for RingVerifier {
    fn algorithm(&self) -> Algorithm {
        self.algorithm
    }
}

/// Converts an EC key from SEC 1, which `openssl ecparam -genkey` writes, to PKCS #8, which is read here. The two name
/// the curve in different places. Returns `None` if `pem` is not a SEC 1 key.
pub(super) fn convert_sec1_to_pkcs8(algorithm: Algorithm, pem: &[u8]) -> Option<Vec<u8>> {
    const KEY: [u8; 9] = [0x06, 0x07, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x02, 0x01];
    const P256: [u8; 10] = [0x06, 0x08, 0x2a, 0x86, 0x48, 0xce, 0x3d, 0x03, 0x01, 0x07];
    const P384: [u8; 7] = [0x06, 0x05, 0x2b, 0x81, 0x04, 0x00, 0x22];
    let (_, rest) = std::str::from_utf8(pem).ok()?.split_once("-----BEGIN EC PRIVATE KEY-----")?;
    let text: String = rest.split_once('-')?.0.split_whitespace().collect();
    let key = STANDARD.decode(text).ok()?;
    let curve = if algorithm == Algorithm::ES384 { &P384[..] } else { &P256 };
    let version: &[u8] = &[0x02, 0x01, 0x00];
    let parts = [version, &encode_der(0x30, &[&KEY, curve].concat())?, &encode_der(0x04, &key)?].concat();
    encode_der(0x30, &parts)
}

/// Encodes a DER value: tag, length, content.
fn encode_der(tag: u8, value: &[u8]) -> Option<Vec<u8>> {
    let length = u8::try_from(value.len()).ok()?;
    let head = if length < 0x80 { vec![tag, length] } else { vec![tag, 0x81, length] };
    Some([&head, value].concat())
}

/// Derives the verification key from a signing key. For HMAC, that is the secret itself.
pub(super) fn derive_verification_key(algorithm: Algorithm, key: &EncodingKey) -> Result<DecodingKey, Error> {
    let unfit = |_| Error::from(ErrorKind::InvalidKeyFormat);
    let (bytes, random) = (key.as_bytes(), SystemRandom::new());
    if find_hmac_algorithm(algorithm).is_some() {
        return DecodingKey::from_secret(bytes);
    }
    if find_rsa_algorithm(algorithm).is_some() {
        let pair = RsaKeyPair::from_der(bytes).map_err(unfit)?;
        let parts = RsaPublicKeyComponents::<Vec<u8>>::from(pair.public());
        return Ok(DecodingKey::from_rsa_raw_components(&parts.n, &parts.e));
    }
    if let Some((algorithm, _)) = find_ecdsa_algorithm(algorithm) {
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, bytes, &random).map_err(unfit)?;
        return Ok(DecodingKey::from_ec_der(pair.public_key().as_ref()));
    }
    let pair = Ed25519KeyPair::from_pkcs8_maybe_unchecked(bytes).map_err(unfit)?;
    Ok(DecodingKey::from_ed_der(pair.public_key().as_ref()))
}
