//! Runs the identity provider's device flow (RFC 8628) for clients that cannot call the provider, such as the console.
//!
//! Invariant: a member keeps no state between the steps, so any member can handle the next one. The PKCE verifier
//! therefore travels inside the device code that the client gets. It must not know HTTP.

pub use super::provider::ProviderClient;

use super::Provider;
use crate::auth::password::random_bytes;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tenure_env::Entropy;
use tenure_net::check_listed_url;

const SCOPES: [&str; 4] = ["openid", "profile", "email", "groups"];
const GRANT_TYPE: &str = "urn:ietf:params:oauth:grant-type:device_code";
/// Marks a device code of the form `pkce.VERIFIER.CODE`.
const PKCE_PREFIX: &str = "pkce.";

/// The secret of one sign-in with PKCE (RFC 7636), and what the provider is told of it first.
pub struct ProofKey {
    pub verifier: String,
    challenge: String,
}

impl std::fmt::Debug for ProofKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ProofKey(…)")
    }
}

impl ProofKey {
    /// Returns `None` unless `methods`, which the provider's discovery document lists, include `S256`.
    pub fn generate(methods: &Value, entropy: &dyn Entropy) -> Option<Self> {
        methods.as_array()?.iter().find(|method| *method == "S256")?;
        Some(Self::from_verifier(URL_SAFE_NO_PAD.encode(random_bytes::<32>(entropy))))
    }

    fn from_verifier(verifier: String) -> Self {
        Self { challenge: URL_SAFE_NO_PAD.encode(Sha256::digest(&verifier)), verifier }
    }

    /// Returns the fields for the request that starts the device flow.
    #[must_use]
    pub fn to_form_fields(&self) -> [(&str, &str); 2] {
        [("code_challenge", &self.challenge), ("code_challenge_method", "S256")]
    }
}

#[derive(Deserialize)]
pub struct Challenge {
    pub device_code: String,
    pub user_code: String,
    #[serde(alias = "verification_url")]
    pub verification_uri: String,
    pub verification_uri_complete: Option<String>,
    /// Seconds to wait between two polls.
    pub interval: Option<u64>,
}

pub enum SignInStatus {
    Pending,
    SlowDown,
    Confirmed { token: String },
    Denied { reason: String },
}

impl Provider {
    pub fn set_http_client(&self, relay: Box<dyn ProviderClient>) {
        self.http_client.get_or_init(|| relay);
    }

    pub async fn begin_sign_in(&self, entropy: &dyn Entropy) -> Result<Challenge, String> {
        let description = self.require_http_client()?.fetch_discovery_document().await?;
        let offered = description["scopes_supported"].as_array().map(Vec::as_slice).unwrap_or_default();
        let scopes: Vec<&str> = SCOPES
            .into_iter()
            .filter(|scope| *scope == "openid" || offered.iter().any(|offer| offer == scope))
            .collect();
        let scopes = if self.scopes.is_empty() { scopes.join(" ") } else { self.scopes.join(" ") };
        let proof = ProofKey::generate(&description["code_challenge_methods_supported"], entropy);
        let fields: Vec<_> = proof.iter().flat_map(ProofKey::to_form_fields).chain([("scope", &*scopes)]).collect();
        let answer = self.post_with_client_id(&description["device_authorization_endpoint"], &fields).await?;
        let mut challenge = Challenge::deserialize(&answer).map_err(|_| describe_error(&answer))?;
        for page in [&challenge.verification_uri].into_iter().chain(&challenge.verification_uri_complete) {
            check_listed_url(&self.settings().issuer, page)?;
        }
        if let Some(ProofKey { verifier, .. }) = proof {
            challenge.device_code = format!("{PKCE_PREFIX}{verifier}.{}", challenge.device_code);
        }
        Ok(challenge)
    }

    pub async fn poll_sign_in(&self, device_code: &str) -> Result<SignInStatus, String> {
        let description = self.require_http_client()?.fetch_discovery_document().await?;
        let mut fields = vec![("grant_type", GRANT_TYPE)];
        match device_code.strip_prefix(PKCE_PREFIX).and_then(|rest| rest.split_once('.')) {
            Some((verifier, code)) => fields.extend([("device_code", code), ("code_verifier", verifier)]),
            None => fields.push(("device_code", device_code)),
        }
        let answer = self.post_with_client_id(&description["token_endpoint"], &fields).await?;
        Ok(match (answer["id_token"].as_str(), answer["error"].as_str()) {
            (Some(token), _) => SignInStatus::Confirmed { token: token.to_owned() },
            (_, Some("authorization_pending")) => SignInStatus::Pending,
            (_, Some("slow_down")) => SignInStatus::SlowDown,
            _ => SignInStatus::Denied { reason: describe_error(&answer) },
        })
    }

    fn require_http_client(&self) -> Result<&dyn ProviderClient, String> {
        self.http_client.get().map(Box::as_ref).ok_or_else(|| "this member cannot send requests to it".to_owned())
    }

    async fn post_with_client_id(&self, endpoint: &Value, fields: &[(&str, &str)]) -> Result<Value, String> {
        let url = endpoint.as_str().ok_or("it does not support the device flow")?;
        check_listed_url(&self.settings().issuer, url)?;
        let client_id = self.settings().client_ids.first().map_or("", String::as_str);
        self.require_http_client()?.post_form(url, &[&[("client_id", client_id)], fields].concat()).await
    }
}

fn describe_error(answer: &Value) -> String {
    answer["error_description"].as_str().or(answer["error"].as_str()).unwrap_or("its response is incomplete").to_owned()
}

#[cfg(test)]
mod tests {
    #[test]
    fn challenge_matches_the_example_of_rfc_7636() {
        let proof = super::ProofKey::from_verifier("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk".to_owned());
        assert_eq!(proof.challenge, "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM");
    }
}
