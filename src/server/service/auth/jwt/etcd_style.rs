//! Tokens like etcd's with `--auth-token=jwt`: a user's name and the auth revision, signed by a member.
//!
//! Invariant: a token stays valid as long as neither its user nor the password has changed. Changes to other users do
//! not affect it.

use super::{Bearer, NAMESPACE, crypto, reject_token, validate_time_claims};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, EncodingKey, Header, Validation, decode, encode};
use serde_json::{Map, Value, json};
use std::fmt;
use std::str::FromStr;
use std::time::Duration;
use tenure_model::{AuthRefusal, Caller};

/// A signing algorithm, parsed from etcd's name for it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SignMethod(Algorithm);

impl FromStr for SignMethod {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let known = Algorithm::from_str(name).map(Self);
        known.map_err(|_| {
            format!("{name:?} is not one of RS256 to RS512, PS256 to PS512, ES256, ES384, EdDSA, HS256 to HS512")
        })
    }
}

pub struct OwnTokens {
    algorithm: Algorithm,
    /// The signing key. Without it, tokens are accepted but not issued.
    signing_key: Option<EncodingKey>,
    verifying_key: DecodingKey,
    ttl: Duration,
}

impl fmt::Debug for OwnTokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnTokens").field("algorithm", &self.algorithm).finish_non_exhaustive()
    }
}

impl OwnTokens {
    /// Creates the issuer from the contents of key files.
    ///
    /// # Errors
    /// Neither key is given, one is not a key for this algorithm, or they do not match.
    pub fn new(
        SignMethod(algorithm): SignMethod,
        public: Option<&[u8]>,
        private: Option<&[u8]>,
        ttl: Duration,
    ) -> Result<Self, String> {
        crypto::install_provider();
        let wrong =
            |what: &str, error: &dyn fmt::Display| format!("{what} is not a valid key for {algorithm:?}: {error}");
        let signing = private.map(|pem| match algorithm.family() {
            AlgorithmFamily::Hmac => EncodingKey::from_secret(pem),
            AlgorithmFamily::Rsa => EncodingKey::from_rsa_pem(pem),
            AlgorithmFamily::Ec => match crypto::convert_sec1_to_pkcs8(algorithm, pem) {
                Some(der) => Ok(EncodingKey::from_ec_der(&der)),
                None => EncodingKey::from_ec_pem(pem),
            },
            AlgorithmFamily::Ed => EncodingKey::from_ed_pem(pem),
        });
        let signing = signing.transpose().map_err(|error| wrong("priv-key", &error))?;
        let given =
            public.filter(|_| algorithm.family() != AlgorithmFamily::Hmac).map(|pem| match algorithm.family() {
                AlgorithmFamily::Rsa => DecodingKey::from_rsa_pem(pem),
                AlgorithmFamily::Ec => DecodingKey::from_ec_pem(pem),
                _ => DecodingKey::from_ed_pem(pem),
            });
        let given = given.transpose().map_err(|error| wrong("pub-key", &error))?;
        let verifying = match (given, &signing) {
            (Some(public), _) => public,
            (None, Some(private)) => {
                crypto::derive_verification_key(algorithm, private).map_err(|error| wrong("priv-key", &error))?
            }
            (None, None) => {
                return Err("give a priv-key, or a pub-key to only verify tokens that others have signed".to_owned());
            }
        };
        let own = Self { algorithm, signing_key: signing, verifying_key: verifying, ttl };
        if own.signing_key.is_some() {
            let nobody = Caller::User { name: String::new(), auth_revision: 0 };
            let token = own.issue(&nobody, 0).map_err(|error| wrong("priv-key", &error))?;
            own.decode_claims(&token).ok_or("priv-key and pub-key do not match")?;
        }
        Ok(own)
    }

    /// Issues a token for a caller whose password was verified at the caller's auth revision.
    ///
    /// # Errors
    /// This member has no private key.
    pub(in crate::auth) fn issue(&self, caller: &Caller, now_ms: u64) -> Result<String, String> {
        let key = self.signing_key.as_ref().ok_or("this member has no priv-key to sign tokens with")?;
        let exp = now_ms / 1000 + self.ttl.as_secs();
        let claims = match caller {
            Caller::User { name, auth_revision } => json!({"username": name, "revision": auth_revision, "exp": exp}),
            Caller::Tenant { namespace, name, auth_revision } => {
                json!({"username": name, "revision": auth_revision, "exp": exp, NAMESPACE: namespace})
            }
            _ => return Err("only users have tokens".to_owned()),
        };
        encode(&Header::new(self.algorithm), &claims, key).map_err(|error| error.to_string())
    }

    /// Verifies a token and returns its bearer. Returns `None` if it was not signed with this cluster's key.
    pub(in crate::auth) fn verify(&self, token: &str, now_ms: u64) -> Option<Result<Bearer, AuthRefusal>> {
        let claims = self.decode_claims(token)?;
        let (name, revision) = (claims.get("username").and_then(Value::as_str), claims.get("revision"));
        let (Some(name), Some(auth_revision)) = (name, revision.and_then(Value::as_i64)) else {
            return Some(reject_token("it must have a `username` and a `revision`"));
        };
        let name = name.to_owned();
        let caller = match claims.get(NAMESPACE).map(Value::as_u64) {
            None => Caller::User { name, auth_revision },
            Some(Some(namespace)) => Caller::Tenant { namespace, name, auth_revision },
            Some(None) => return Some(reject_token(format!("its `{NAMESPACE}` is not a number"))),
        };
        Some(validate_time_claims(&claims, now_ms).map(|ends_ms| Bearer { caller, ends_ms: Some(ends_ms) }))
    }

    fn decode_claims(&self, token: &str) -> Option<Map<String, Value>> {
        let mut validation = Validation::new(self.algorithm);
        validation.required_spec_claims.clear();
        (validation.validate_exp, validation.validate_aud) = (false, false);
        decode(token, &self.verifying_key, &validation).ok().map(|token| token.claims)
    }
}
