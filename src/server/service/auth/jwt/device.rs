//! Runs the identity provider's device flow (RFC 8628) for clients that cannot call the provider, such as the console.
//!
//! Invariant: a member keeps no state between the steps, so any member can handle the next one. It must not know HTTP.

pub(crate) use super::provider::ProviderClient;

use super::Provider;
use serde::Deserialize;
use serde_json::Value;

const SCOPES: [&str; 4] = ["openid", "profile", "email", "groups"];
const GRANT_TYPE: &str = "urn:ietf:params:oauth:grant-type:device_code";

#[derive(Deserialize)]
pub(crate) struct Challenge {
    pub(crate) device_code: String,
    pub(crate) user_code: String,
    #[serde(alias = "verification_url")]
    pub(crate) verification_uri: String,
    pub(crate) verification_uri_complete: Option<String>,
    /// Seconds to wait between two polls.
    pub(crate) interval: Option<u64>,
}

pub(crate) enum SignInStatus {
    Pending,
    SlowDown,
    Confirmed { token: String },
    Denied { reason: String },
}

impl Provider {
    pub(crate) fn set_http_client(&self, relay: Box<dyn ProviderClient>) {
        self.http_client.get_or_init(|| relay);
    }

    pub(crate) async fn begin_sign_in(&self) -> Result<Challenge, String> {
        let description = self.require_http_client()?.fetch_discovery_document().await?;
        let offered = description["scopes_supported"].as_array().map(Vec::as_slice).unwrap_or_default();
        let scopes: Vec<&str> = SCOPES
            .into_iter()
            .filter(|scope| *scope == "openid" || offered.iter().any(|offer| offer == scope))
            .collect();
        let answer = self
            .post_with_client_id(&description["device_authorization_endpoint"], &[("scope", &scopes.join(" "))])
            .await?;
        Challenge::deserialize(&answer).map_err(|_| describe_error(&answer))
    }

    pub(crate) async fn poll_sign_in(&self, device_code: &str) -> Result<SignInStatus, String> {
        let description = self.require_http_client()?.fetch_discovery_document().await?;
        let answer = self
            .post_with_client_id(
                &description["token_endpoint"],
                &[("grant_type", GRANT_TYPE), ("device_code", device_code)],
            )
            .await?;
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
        let client_id = self.settings().client_ids.first().map_or("", String::as_str);
        self.require_http_client()?.post_form(url, &[&[("client_id", client_id)], fields].concat()).await
    }
}

fn describe_error(answer: &Value) -> String {
    answer["error_description"].as_str().or(answer["error"].as_str()).unwrap_or("its response is incomplete").to_owned()
}
