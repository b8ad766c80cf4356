//! Tests of valid and invalid signed tokens.

use super::provider::{Provider, ProviderKeys, Settings};
use super::{Bearer, OwnTokens, SignMethod};
use crate::model::{AuthRefusal, Caller};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

const NOW_MS: u64 = 1_000_000;
const ISSUER: &str = "https://id.example";

/// A private key, and its public part as providers publish it.
struct Pair {
    der: Vec<u8>,
    public: Vec<u8>,
}

fn curve() -> Pair {
    let random = SystemRandom::new();
    let der = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap().as_ref().to_vec();
    let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &der, &random).unwrap();
    Pair { public: pair.public_key().as_ref().to_vec(), der }
}

fn edwards() -> Pair {
    let der = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap().as_ref().to_vec();
    let pair = Ed25519KeyPair::from_pkcs8(&der).unwrap();
    Pair { public: pair.public_key().as_ref().to_vec(), der }
}

fn jwk(kid: &str, pair: &Pair) -> Value {
    let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    match pair.public.len() {
        32 => json!({"kty": "OKP", "crv": "Ed25519", "kid": kid, "x": text(&pair.public)}),
        _ => json!({"kty": "EC", "crv": "P-256", "kid": kid, "alg": "ES256", "use": "sig",
            "x": text(&pair.public[1..33]), "y": text(&pair.public[33..])}),
    }
}

fn keys(all: &[Value]) -> ProviderKeys {
    format!("\u{feff}{}", json!({"keys": all})).parse().unwrap()
}

fn provider() -> Provider {
    Provider::new(Settings {
        issuer: ISSUER.into(),
        client_ids: vec!["tenure".into(), "ci".into()],
        user_claim: "email".into(),
        user_prefix: "oidc:".into(),
        rules: "groups=ops:operator; aud=*:reader".parse().unwrap(),
    })
}

fn claims() -> Value {
    json!({"iss": ISSUER, "aud": ["other", "ci"], "exp": 1100, "email": "ann@example.com", "groups": ["ops"]})
}

fn signed(kid: Option<&str>, pair: &Pair, claims: &Value) -> String {
    let (algorithm, key) = match pair.public.len() {
        32 => (Algorithm::EdDSA, EncodingKey::from_ed_der(&pair.der)),
        _ => (Algorithm::ES256, EncodingKey::from_ec_der(&pair.der)),
    };
    encode(&Header { kid: kid.map(str::to_owned), ..Header::new(algorithm) }, claims, &key).unwrap()
}

fn ann() -> Bearer {
    let caller =
        Caller::External { name: "oidc:ann@example.com".into(), roles: vec!["operator".into(), "reader".into()] };
    Bearer { caller, ends_ms: Some(1_100_000) }
}

async fn refused(provider: &Provider, token: &str, why: &str) {
    match provider.bearer(token, NOW_MS).await {
        Err(AuthRefusal::Unacceptable(said)) => assert!(said.contains(why), "{said}, not {why}"),
        other => panic!("{why}: {other:?}"),
    }
}

fn with(name: &str, value: Value) -> Value {
    let mut claims = claims();
    claims[name] = value;
    claims
}

#[tokio::test(start_paused = true)]
async fn a_providers_tokens_count_for_whom_and_as_long_as_they_say() {
    let (provider, one, two) = (provider(), curve(), edwards());
    provider.looked(Some(keys(&[jwk("one", &one), jwk("two", &two)])));
    for (kid, pair) in [(Some("one"), &one), (Some("two"), &two), (None, &one), (None, &two)] {
        assert_eq!(provider.bearer(&signed(kid, pair, &claims()), NOW_MS).await, Ok(ann()));
    }
    for (claims, why) in [
        (with("iss", json!("https://other.example")), "another provider"),
        (with("iss", Value::Null), "iss"),
        (with("aud", json!("others")), "somebody else"),
        (with("aud", json!([])), "somebody else"),
        (with("exp", json!(1000)), "run out"),
        (with("exp", json!("1100")), "no time"),
        (with("nbf", json!(1090)), "not count yet"),
        (with("email", json!("")), "who it is of"),
        (with("email", json!(["ann"])), "who it is of"),
        (with("email", json!("x".repeat(300))), "too long"),
        (with("email_verified", json!(false)), "verified"),
    ] {
        refused(&provider, &signed(Some("one"), &one, &claims), why).await;
    }
}

#[tokio::test(start_paused = true)]
async fn no_other_signature_is_taken_for_the_providers() {
    let (provider, one, other) = (provider(), curve(), curve());
    provider.looked(Some(keys(&[jwk("one", &one)])));
    let good = signed(Some("one"), &one, &claims());
    let parts: Vec<&str> = good.split('.').collect();
    let text = |json: Value| URL_SAFE_NO_PAD.encode(json.to_string());
    for alg in ["none", "None", "NONE", ""] {
        for end in ["", parts[2]] {
            refused(&provider, &format!("{}.{}.{end}", text(json!({"alg": alg, "kid": "one"})), parts[1]), "known")
                .await;
        }
    }
    // A public key must not be accepted as an HMAC secret.
    let public = STANDARD.encode(&one.public);
    for secret in [&one.public[..], public.as_bytes()] {
        let key = EncodingKey::from_secret(secret).unwrap();
        let header = Header { kid: Some("one".into()), ..Header::new(Algorithm::HS256) };
        refused(&provider, &encode(&header, &claims(), &key).unwrap(), "not by a secret").await;
    }
    refused(&provider, &signed(Some("one"), &other, &claims()), "no key").await;
    refused(&provider, &signed(Some("one"), &edwards(), &claims()), "no key").await;
    refused(&provider, &format!("{}.{}.{}", parts[0], text(with("email", json!("root"))), parts[2]), "no key").await;
    refused(&provider, &format!("{}.{}.", parts[0], parts[1]), "no key").await;
    // A key set with only an encryption key and an HMAC secret is refused.
    let mut encrypts = jwk("one", &one);
    encrypts["use"] = json!("enc");
    let secret = json!({"kty": "oct", "kid": "one", "k": "c2VjcmV0"});
    assert!(json!({"keys": [encrypts, secret]}).to_string().parse::<ProviderKeys>().is_err());
}

#[tokio::test(start_paused = true)]
async fn a_new_key_is_looked_up_and_an_outage_takes_none_away() {
    let (provider, old, new) = (Arc::new(provider()), curve(), curve());
    provider.looked(Some(keys(&[jwk("old", &old)])));
    let looks = {
        let (provider, found) = (Arc::clone(&provider), keys(&[jwk("new", &new)]));
        async move {
            provider.wanted().await;
            provider.looked(Some(found));
        }
    };
    let token = signed(Some("new"), &new, &claims());
    let (found, ()) = tokio::join!(provider.bearer(&token, NOW_MS), looks);
    assert_eq!(found, Ok(ann()));
    provider.looked(None);
    assert_eq!(provider.bearer(&token, NOW_MS).await, Ok(ann()));
    // A key that the provider has dropped is no longer accepted, and the request waits only for a bounded time.
    refused(&provider, &signed(Some("old"), &old, &claims()), "no key").await;
}

#[test]
fn etcds_tokens_name_a_user_and_a_revision() {
    let pem = |pair: &Pair| {
        format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n", STANDARD.encode(&pair.der))
    };
    let own = |method: &str, key: &str| {
        OwnTokens::new(method.parse().unwrap(), None, Some(key.as_bytes()), Duration::from_secs(60))
    };
    for (method, key) in
        [("ES256", pem(&curve())), ("EdDSA", pem(&edwards())), ("HS256", "any text is a secret".into())]
    {
        let (tokens, other) = (own(method, &key).unwrap(), own("HS256", "another").unwrap());
        let caller = Caller::User { name: "ann".into(), auth_revision: 7 };
        let token = tokens.issue(&caller, NOW_MS).unwrap();
        assert!(super::is_signed(&token) && super::namespace_of(&token).is_none());
        assert_eq!(tokens.bearer(&token, NOW_MS), Some(Ok(Bearer { caller, ends_ms: Some(1_060_000) })));
        let tenant = Caller::Tenant { namespace: 3, name: "ann".into(), auth_revision: 7 };
        let theirs = tokens.issue(&tenant, NOW_MS).unwrap();
        assert_eq!(super::namespace_of(&theirs), Some(3));
        assert_eq!(tokens.bearer(&theirs, NOW_MS).unwrap().unwrap().caller, tenant);
        assert!(tokens.bearer(&token, NOW_MS + 60_000).unwrap().is_err(), "it has run out");
        assert!(other.bearer(&token, NOW_MS).is_none());
    }
    let ann = Caller::User { name: "ann".into(), auth_revision: 7 };
    // The SEC 1 key is the last part of the PKCS #8 document.
    let key = curve();
    let (parameters, plain) = ("-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n", 109);
    let plain = STANDARD.encode(&key.der[key.der.len() - plain..]);
    let plain = format!("{parameters}-----BEGIN EC PRIVATE KEY-----\n{plain}\n-----END EC PRIVATE KEY-----\n");
    let token = own("ES256", &plain).unwrap().issue(&ann, NOW_MS).unwrap();
    assert!(own("ES256", &pem(&key)).unwrap().bearer(&token, NOW_MS).unwrap().is_ok());
    let secret = EncodingKey::from_secret(b"s").unwrap();
    let tokens = own("HS256", "s").unwrap();
    for claims in [
        json!({"exp": 1100}),
        json!({"username": "a", "exp": 1100}),
        json!({"username": 1, "revision": 1, "exp": 1100}),
    ] {
        let token = encode(&Header::new(Algorithm::HS256), &claims, &secret).unwrap();
        assert!(tokens.bearer(&token, NOW_MS).unwrap().is_err(), "{claims}");
    }
    assert!("none".parse::<SignMethod>().is_err());
    assert!(own("RS256", &pem(&curve())).is_err());
    assert!(own("ES384", &pem(&curve())).is_err());
    assert!(OwnTokens::new("HS256".parse().unwrap(), None, None, Duration::from_secs(60)).is_err());
}
