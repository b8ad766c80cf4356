//! Signed tokens (JWT): those from a company's identity provider (`provider`), and the kind that etcd issues with
//! `--auth-token=jwt` (`etcd_style`).
//!
//! Invariants: a token is valid only if it is signed by a key for exactly its algorithm, so a public key is never used
//! as an HMAC secret and unsigned tokens are refused; times must be numbers, and are compared with this member's wall
//! clock.

mod crypto;
pub mod device;
mod etcd_style;
mod provider;
mod rules;
#[cfg(test)]
mod tests;

pub use etcd_style::{OwnTokens, SignMethod};
pub use provider::Provider;
pub use provider::{ProviderKeys, Settings as ProviderSettings};
pub use rules::Rules;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};
use tenure_model::{AuthRefusal, Caller, NamespaceId};

/// How far a provider's clock may be ahead of ours.
const CLOCK_SKEW_S: u64 = 60;
const TOKEN_BYTES_MAX: usize = 64 << 10;

/// The caller that a token identifies, and the token's expiry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bearer {
    pub caller: Caller,
    /// The expiry in wall clock time.
    pub ends_ms: Option<u64>,
}

/// Whether a token looks like a JWT. The cluster's opaque tokens are shorter and lack the two dots.
///
/// A token in a body can be far longer than one in a header, and its claims are parsed before they are verified.
#[must_use]
pub(crate) fn is_signed(token: &str) -> bool {
    token.len() <= TOKEN_BYTES_MAX && token.starts_with("ey") && token.bytes().filter(|byte| *byte == b'.').count() == 2
}

/// The claim that holds the user's namespace in JWTs that this cluster issues. It is the id, because a later namespace
/// may reuse the name.
const NAMESPACE: &str = "tenure_namespace";

/// How a token identifies its namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TokenNamespace<'a> {
    Named(&'a str),
    Numbered(NamespaceId),
}

/// Reads the namespace claim without verifying the token. It is then verified in that namespace.
#[must_use]
pub(crate) fn read_namespace_claim(token: &str) -> Option<NamespaceId> {
    let claims = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    let claims: Value = serde_json::from_slice(&claims).ok()?;
    claims.get(NAMESPACE)?.as_u64()
}

fn reject_token<T>(why: impl Into<String>) -> Result<T, AuthRefusal> {
    Err(AuthRefusal::Unacceptable(why.into()))
}

/// Checks the token's time claims, and returns its expiry if it is valid now.
fn validate_time_claims(claims: &Map<String, Value>, now_ms: u64) -> Result<u64, AuthRefusal> {
    let seconds = |name: &'static str| match claims.get(name) {
        None => Ok(None),
        // Some providers write fractional seconds.
        Some(Value::Number(number)) => match number.as_u64() {
            Some(seconds) => Ok(Some(seconds)),
            None => number.to_string().split('.').next().and_then(|whole| whole.parse().ok()).map(Some).ok_or(name),
        },
        Some(_) => Err(name),
    };
    let times = || Ok::<_, &str>((seconds("exp")?, seconds("nbf")?, seconds("iat")?));
    let (exp, nbf, iat) = match times() {
        Ok(times) => times,
        Err(name) => return reject_token(format!("its `{name}` is not a time")),
    };
    let Some(exp) = exp else { return reject_token("it has no expiry time (`exp`)") };
    let ends_ms = exp.saturating_mul(1000);
    if ends_ms <= now_ms {
        return reject_token("it has expired");
    }
    let begins = nbf.max(iat).unwrap_or_default().saturating_sub(CLOCK_SKEW_S).saturating_mul(1000);
    if begins > now_ms { reject_token("it is not valid yet: compare the clocks") } else { Ok(ends_ms) }
}

#[cfg(test)]
mod times {
    use super::*;
    use serde_json::json;

    #[test]
    fn time_claims_must_be_numeric_and_currently_valid() {
        let end = |claims: Value| validate_time_claims(claims.as_object().unwrap(), 1_000_000);
        assert_eq!(end(json!({"exp": 1001})), Ok(1_001_000));
        assert_eq!(end(json!({"exp": 1001.9, "nbf": 1059, "iat": 1000})), Ok(1_001_000));
        for wrong in [
            json!({}),
            json!({"exp": 1000}),
            json!({"exp": "1001"}),
            json!({"exp": -5}),
            json!({"exp": null}),
            json!({"exp": 1001, "nbf": "999999"}),
            json!({"exp": 1001, "nbf": 1061}),
            json!({"exp": 1001, "iat": 1061}),
            json!({"exp": 1001, "iat": []}),
        ] {
            assert!(matches!(end(wrong.clone()), Err(AuthRefusal::Unacceptable(_))), "{wrong}");
        }
    }
}
