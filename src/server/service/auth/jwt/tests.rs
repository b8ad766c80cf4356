//! Tests of valid and invalid signed tokens.

use super::provider::{Provider, ProviderKeys, Settings};
use super::{Bearer, OwnTokens, SignMethod};
use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use jsonwebtoken::{Algorithm, EncodingKey, Header, encode};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;
use tenure_model::{Caller, Failure, Why};

const NOW_MS: u64 = 1_000_000;
const ISSUER: &str = "https://id.example";

/// A private key, and its public part as providers publish it.
struct TestKeyPair {
    der: Vec<u8>,
    public: Vec<u8>,
}

fn generate_p256_key() -> TestKeyPair {
    let random = SystemRandom::new();
    let der = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &random).unwrap().as_ref().to_vec();
    let pair = EcdsaKeyPair::from_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &der, &random).unwrap();
    TestKeyPair { public: pair.public_key().as_ref().to_vec(), der }
}

fn generate_ed25519_key() -> TestKeyPair {
    let der = Ed25519KeyPair::generate_pkcs8(&SystemRandom::new()).unwrap().as_ref().to_vec();
    let pair = Ed25519KeyPair::from_pkcs8(&der).unwrap();
    TestKeyPair { public: pair.public_key().as_ref().to_vec(), der }
}

fn build_jwk(kid: &str, pair: &TestKeyPair) -> Value {
    let text = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
    match pair.public.len() {
        32 => json!({"kty": "OKP", "crv": "Ed25519", "kid": kid, "x": text(&pair.public)}),
        _ => json!({"kty": "EC", "crv": "P-256", "kid": kid, "alg": "ES256", "use": "sig",
            "x": text(&pair.public[1..33]), "y": text(&pair.public[33..])}),
    }
}

fn build_key_set(all: &[Value]) -> ProviderKeys {
    json!({"keys": all}).to_string().parse().unwrap()
}

fn build_provider() -> Provider {
    Provider::new(Settings {
        issuer: ISSUER.into(),
        client_ids: vec!["tenure".into(), "ci".into()],
        authorized_parties: vec!["pipeline".into()],
        user_claim: "email".into(),
        user_prefix: "oidc:".into(),
        rules: "groups=ops:operator; aud=*:reader".parse().unwrap(),
    })
}

fn valid_claims() -> Value {
    json!({"iss": ISSUER, "aud": ["other", "ci"], "exp": 1100, "email": "ann@example.com", "groups": ["ops"]})
}

fn sign_token(kid: Option<&str>, pair: &TestKeyPair, claims: &Value) -> String {
    let (algorithm, key) = match pair.public.len() {
        32 => (Algorithm::EdDSA, EncodingKey::from_ed_der(&pair.der)),
        _ => (Algorithm::ES256, EncodingKey::from_ec_der(&pair.der)),
    };
    encode(&Header { kid: kid.map(str::to_owned), ..Header::new(algorithm) }, claims, &key).unwrap()
}

fn expected_bearer() -> Bearer {
    let caller =
        Caller::External { name: "oidc:ann@example.com".into(), roles: vec!["operator".into(), "reader".into()] };
    Bearer { caller, ends_ms: Some(1_100_000) }
}

/// Verifies a token while a fetch would find nothing new.
async fn verify_without_news(provider: &Provider, token: &str) -> Result<Bearer, Failure> {
    let skip_fetches = async {
        loop {
            provider.wait_for_refresh_request().await;
            provider.skip_fetch();
        }
    };
    tokio::select! {
        verified = provider.verify_token(token, NOW_MS) => verified,
        never = skip_fetches => never,
    }
}

async fn assert_rejected(provider: &Provider, token: &str, why: &str) {
    match verify_without_news(provider, token).await {
        Err(Failure::Rejected(said)) => assert!(said.to_string().contains(why), "{said}, not {why}"),
        other => panic!("{why}: {other:?}"),
    }
}

fn claims_with_override(name: &str, value: Value) -> Value {
    let mut claims = valid_claims();
    claims[name] = value;
    claims
}

#[tokio::test(start_paused = true)]
async fn provider_token_needs_valid_issuer_audience_times_and_user() {
    let (provider, one, two) = (build_provider(), generate_p256_key(), generate_ed25519_key());
    provider.store_fetched_keys(Some(build_key_set(&[build_jwk("one", &one), build_jwk("two", &two)])));
    for (kid, pair) in [(Some("one"), &one), (Some("two"), &two), (None, &one), (None, &two)] {
        assert_eq!(
            provider.verify_token(&sign_token(kid, pair, &valid_claims()), NOW_MS).await.unwrap(),
            expected_bearer()
        );
    }
    for (claims, why) in [
        (claims_with_override("iss", json!("https://other.example")), "another provider"),
        (claims_with_override("iss", Value::Null), "iss"),
        (claims_with_override("aud", json!("others")), "another client"),
        (claims_with_override("aud", json!("pipeline")), "another client"),
        (claims_with_override("aud", json!([])), "another client"),
        (claims_with_override("exp", json!(1000)), "has expired"),
        (claims_with_override("exp", json!("1100")), "not a time"),
        (claims_with_override("nbf", json!(1090)), "not valid yet"),
        (claims_with_override("email", json!("")), "no user name"),
        (claims_with_override("email", json!(["ann"])), "no user name"),
        (claims_with_override("email", json!("x".repeat(300))), "too long"),
        (claims_with_override("email_verified", json!(false)), "verified"),
        (claims_with_override("email_verified", json!("false")), "verified"),
        (claims_with_override("xms_edov", json!(false)), "verified"),
        (claims_with_override("azp", json!("other")), "add \"other\""),
        (claims_with_override("events", json!({"http://schemas.openid.net/event/backchannel-logout": {}})), "logout"),
    ] {
        assert_rejected(&provider, &sign_token(Some("one"), &one, &claims), why).await;
    }
    let with_type = |kind: &str| {
        let header = Header { typ: Some(kind.to_owned()), ..Header::new(Algorithm::ES256) };
        encode(&header, &claims_with_override("azp", json!("pipeline")), &EncodingKey::from_ec_der(&one.der)).unwrap()
    };
    for kind in ["JWT", "at+jwt", "application/AT+JWT"] {
        assert_eq!(provider.verify_token(&with_type(kind), NOW_MS).await.unwrap(), expected_bearer(), "{kind}");
    }
    for kind in ["logout+jwt", "application/secevent+JWT"] {
        assert_rejected(&provider, &with_type(kind), "`typ`").await;
    }
}

#[tokio::test(start_paused = true)]
async fn token_not_signed_by_a_provider_key_is_rejected() {
    let (provider, one, other) = (build_provider(), generate_p256_key(), generate_p256_key());
    provider.store_fetched_keys(Some(build_key_set(&[build_jwk("one", &one)])));
    let good = sign_token(Some("one"), &one, &valid_claims());
    let parts: Vec<&str> = good.split('.').collect();
    let text = |json: Value| URL_SAFE_NO_PAD.encode(json.to_string());
    for alg in ["none", "None", "NONE", ""] {
        for end in ["", parts[2]] {
            assert_rejected(
                &provider,
                &format!("{}.{}.{end}", text(json!({"alg": alg, "kid": "one"})), parts[1]),
                "known",
            )
            .await;
        }
    }
    // A public key must not be accepted as an HMAC secret.
    let public = STANDARD.encode(&one.public);
    for secret in [&one.public[..], public.as_bytes()] {
        let key = EncodingKey::from_secret(secret).unwrap();
        let header = Header { kid: Some("one".into()), ..Header::new(Algorithm::HS256) };
        assert_rejected(&provider, &encode(&header, &valid_claims(), &key).unwrap(), "not by a secret").await;
    }
    assert_rejected(&provider, &sign_token(Some("one"), &other, &valid_claims()), "not signed by any").await;
    assert_rejected(&provider, &sign_token(Some("one"), &generate_ed25519_key(), &valid_claims()), "not signed by any")
        .await;
    assert_rejected(
        &provider,
        &format!("{}.{}.{}", parts[0], text(claims_with_override("email", json!("root"))), parts[2]),
        "not signed by any",
    )
    .await;
    assert_rejected(&provider, &format!("{}.{}.", parts[0], parts[1]), "not signed by any").await;
    // A key set with only an encryption key and an HMAC secret is refused.
    let mut encrypts = build_jwk("one", &one);
    encrypts["use"] = json!("enc");
    let secret = json!({"kty": "oct", "kid": "one", "k": "c2VjcmV0"});
    assert!(json!({"keys": [encrypts, secret]}).to_string().parse::<ProviderKeys>().is_err());
}

#[tokio::test(start_paused = true)]
async fn unknown_key_triggers_a_fetch_and_failed_fetch_keeps_the_keys() {
    let (provider, old, new) = (Arc::new(build_provider()), generate_p256_key(), generate_p256_key());
    provider.store_fetched_keys(Some(build_key_set(&[build_jwk("old", &old)])));
    let looks = {
        let (provider, found) = (Arc::clone(&provider), build_key_set(&[build_jwk("new", &new)]));
        async move {
            provider.wait_for_refresh_request().await;
            provider.store_fetched_keys(Some(found));
        }
    };
    let token = sign_token(Some("new"), &new, &valid_claims());
    let (found, ()) = tokio::join!(provider.verify_token(&token, NOW_MS), looks);
    assert_eq!(found.unwrap(), expected_bearer());
    let dropped = sign_token(Some("old"), &old, &valid_claims());
    assert_rejected(&provider, &dropped, "not signed by any").await;

    // While the provider hangs or is down, it may have a key that this member lacks.
    let is_unknown = |verified| matches!(verified, Err(Failure::Unavailable { why: Why::ProviderUnreachable, .. }));
    assert!(is_unknown(provider.verify_token(&dropped, NOW_MS).await));
    provider.store_fetched_keys(None);
    assert!(is_unknown(verify_without_news(&provider, &dropped).await));
    assert_eq!(provider.verify_token(&token, NOW_MS).await.unwrap(), expected_bearer());
}

#[test]
fn etcd_style_jwt_carries_user_and_auth_revision() {
    let pem = |pair: &TestKeyPair| {
        format!("-----BEGIN PRIVATE KEY-----\n{}\n-----END PRIVATE KEY-----\n", STANDARD.encode(&pair.der))
    };
    let own = |method: &str, key: &str| {
        OwnTokens::new(method.parse().unwrap(), None, Some(key.as_bytes()), Duration::from_secs(60))
    };
    for (method, key) in [
        ("ES256", pem(&generate_p256_key())),
        ("EdDSA", pem(&generate_ed25519_key())),
        ("HS256", "any text is a secret".into()),
    ] {
        let (tokens, other) = (own(method, &key).unwrap(), own("HS256", "another").unwrap());
        let caller = Caller::User { name: "ann".into(), auth_revision: 7 };
        let token = tokens.issue(&caller, NOW_MS).unwrap();
        assert!(super::is_signed(&token) && super::read_namespace_claim(&token).is_none());
        assert_eq!(tokens.verify(&token, NOW_MS), Some(Ok(Bearer { caller, ends_ms: Some(1_060_000) })));
        let tenant = Caller::Tenant { namespace: 3, name: "ann".into(), auth_revision: 7 };
        let theirs = tokens.issue(&tenant, NOW_MS).unwrap();
        assert_eq!(super::read_namespace_claim(&theirs), Some(3));
        assert_eq!(tokens.verify(&theirs, NOW_MS).unwrap().unwrap().caller, tenant);
        assert!(tokens.verify(&token, NOW_MS + 60_000).unwrap().is_err(), "it has run out");
        assert!(other.verify(&token, NOW_MS).is_none());
    }
    let ann = Caller::User { name: "ann".into(), auth_revision: 7 };
    // The SEC 1 key is the last part of the PKCS #8 document.
    let key = generate_p256_key();
    let (parameters, plain) = ("-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n", 109);
    let plain = STANDARD.encode(&key.der[key.der.len() - plain..]);
    let plain = format!("{parameters}-----BEGIN EC PRIVATE KEY-----\n{plain}\n-----END EC PRIVATE KEY-----\n");
    let token = own("ES256", &plain).unwrap().issue(&ann, NOW_MS).unwrap();
    assert!(own("ES256", &pem(&key)).unwrap().verify(&token, NOW_MS).unwrap().is_ok());
    let secret = EncodingKey::from_secret(b"s").unwrap();
    let tokens = own("HS256", "s").unwrap();
    for claims in [
        json!({"exp": 1100}),
        json!({"username": "a", "exp": 1100}),
        json!({"username": 1, "revision": 1, "exp": 1100}),
    ] {
        let token = encode(&Header::new(Algorithm::HS256), &claims, &secret).unwrap();
        assert!(tokens.verify(&token, NOW_MS).unwrap().is_err(), "{claims}");
    }
    assert!("none".parse::<SignMethod>().is_err());
    assert!(own("RS256", &pem(&generate_p256_key())).is_err());
    assert!(own("ES384", &pem(&generate_p256_key())).is_err());
    assert!(OwnTokens::new("HS256".parse().unwrap(), None, None, Duration::from_secs(60)).is_err());
}
