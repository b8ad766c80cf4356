//! The CLI's OpenID Connect client. It gets a token by the device flow, in which the user confirms a code in a browser,
//! and refreshes the token before it expires.
//!
//! Invariant: tokens and device codes never appear in messages.

use super::{Error, encode_component};
#[doc(hidden)]
pub use crate::client::compat::client_oidc::*;
use crate::net::root_cause;
use crate::net::tls::{ClientFiles, ClientTls};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use serde::Deserialize;
use serde_json::Value;
use std::fmt;
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The scopes to request if the provider supports them. `groups` often determines the roles, and `offline_access`
/// allows refreshing without a browser.
const SCOPES: [&str; 5] = ["openid", "profile", "email", "groups", "offline_access"];
const DEVICE_GRANT_TYPE: &str = "urn:ietf:params:oauth:grant-type:device_code";
/// The standard's polling interval, used if the provider gives none.
const POLL_INTERVAL_S: u64 = 5;
const SLOW_DOWN_STEP: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub struct Provider {
    http: reqwest::Client,
    issuer: String,
    client_id: String,
    discovery: Description,
}

#[derive(Debug, Deserialize)]
struct Description {
    token_endpoint: String,
    device_authorization_endpoint: Option<String>,
    #[serde(default)]
    scopes_supported: Vec<String>,
}

/// A device code that the user has to confirm in a browser.
#[derive(Deserialize)]
pub struct Device {
    device_code: String,
    pub user_code: String,
    pub verification_uri: String,
    pub verification_uri_complete: Option<String>,
    expires_in: u64,
    interval: Option<u64>,
}

/// An ID token to log in with, and the refresh token that gets the next one.
#[derive(Clone, PartialEq, Eq, Deserialize)]
pub struct Tokens {
    pub id_token: String,
    pub refresh_token: Option<String>,
}

impl fmt::Debug for Device {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Device").field("user_code", &self.user_code).finish_non_exhaustive()
    }
}

impl fmt::Debug for Tokens {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Tokens(…)")
    }
}

/// An error response from the provider.
struct ErrorResponse {
    code: String,
    text: String,
}

impl ErrorResponse {
    fn parse(answer: &Value) -> Self {
        let member = |name: &str| answer.get(name).and_then(Value::as_str);
        let code = member("error").unwrap_or("an answer that is none").to_owned();
        let text = member("error_description").map_or_else(|| code.clone(), |why| format!("{code}: {why}"));
        Self { code, text }
    }
}

impl Provider {
    /// Fetches the provider's discovery document.
    ///
    /// # Errors
    /// The provider is unreachable, or its response is invalid.
    pub async fn discover(issuer: &str, client_id: &str) -> Result<Self, Error> {
        let tls = ClientTls::load(&ClientFiles::default()).map_err(|error| Error::from_local_error("TLS", &error))?;
        let http = reqwest::Client::builder()
            .user_agent(concat!("tenure/", env!("CARGO_PKG_VERSION")))
            .timeout(REQUEST_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .tls_backend_preconfigured(tls.to_http1().config())
            .build()
            .map_err(|error| Error::from_local_error("HTTP client", &error))?;
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let answer = http.get(&url).send().await.and_then(reqwest::Response::error_for_status);
        let described = match answer {
            Ok(answer) => answer.json().await,
            Err(error) => Err(error),
        };
        let described = described.map_err(|error| provider_error(issuer, &root_cause(&error)))?;
        Ok(Self { http, issuer: issuer.to_owned(), client_id: client_id.to_owned(), discovery: described })
    }

    /// Starts the device flow.
    ///
    /// # Errors
    /// The provider does not offer the device flow, or not to this client.
    pub async fn start_device_flow(&self) -> Result<Device, Error> {
        let Some(url) = &self.discovery.device_authorization_endpoint else {
            return Err(provider_error(&self.issuer, "it offers no log-in by a code (device flow)"));
        };
        let offered =
            |scope: &&str| *scope == "openid" || self.discovery.scopes_supported.iter().any(|has| has == scope);
        let scopes: Vec<&str> = SCOPES.into_iter().filter(|scope| offered(scope)).collect();
        let answer = self.post_form(url, &[("client_id", &self.client_id), ("scope", &scopes.join(" "))]).await?;
        serde_json::from_value(answer.clone())
            .map_err(|_| provider_error(&self.issuer, &ErrorResponse::parse(&answer).text))
    }

    /// Polls until the user has confirmed the code.
    ///
    /// # Errors
    /// The login was denied, or the code expired.
    pub async fn wait_for_confirmation(&self, device: &Device) -> Result<Tokens, Error> {
        let mut pause = Duration::from_secs(device.interval.unwrap_or(POLL_INTERVAL_S));
        let asking = async {
            loop {
                tokio::time::sleep(pause).await;
                match self
                    .request_tokens(&[("grant_type", DEVICE_GRANT_TYPE), ("device_code", &device.device_code)])
                    .await?
                {
                    Ok(tokens) => return Ok(tokens),
                    Err(ErrorResponse { code, .. }) if code == "authorization_pending" => {}
                    Err(ErrorResponse { code, .. }) if code == "slow_down" => pause += SLOW_DOWN_STEP,
                    Err(ErrorResponse { text, .. }) => return Err(provider_error(&self.issuer, &text)),
                }
            }
        };
        let in_time = tokio::time::timeout(Duration::from_secs(device.expires_in), asking).await;
        in_time.unwrap_or_else(|_| Err(provider_error(&self.issuer, "nobody confirmed the code in time")))
    }

    /// Exchanges a refresh token for new tokens.
    ///
    /// # Errors
    /// The provider requires the user to log in again.
    pub async fn refresh_tokens(&self, refresh_token: &str) -> Result<Tokens, Error> {
        match self.request_tokens(&[("grant_type", "refresh_token"), ("refresh_token", refresh_token)]).await? {
            Ok(tokens) => {
                // Not every provider issues a new refresh token.
                let refresh_token = tokens.refresh_token.or_else(|| Some(refresh_token.to_owned()));
                Ok(Tokens { refresh_token, ..tokens })
            }
            Err(ErrorResponse { text, .. }) => Err(provider_error(&self.issuer, &text)),
        }
    }

    async fn request_tokens(&self, form: &[(&str, &str)]) -> Result<Result<Tokens, ErrorResponse>, Error> {
        let form: Vec<_> = form.iter().copied().chain([("client_id", self.client_id.as_str())]).collect();
        let answer = self.post_form(&self.discovery.token_endpoint, &form).await?;
        if answer.get("access_token").is_some() && answer.get("id_token").is_none() {
            return Err(provider_error(&self.issuer, "it gave no `id_token`, which says who somebody is"));
        }
        Ok(serde_json::from_value(answer.clone()).map_err(|_| ErrorResponse::parse(&answer)))
    }

    async fn post_form(&self, url: &str, form: &[(&str, &str)]) -> Result<Value, Error> {
        let pair = |(name, value): &(&str, &str)| format!("{name}={}", encode_component(value.as_bytes()));
        let body = form.iter().map(pair).collect::<Vec<_>>().join("&");
        let request = self.http.post(url).header("content-type", "application/x-www-form-urlencoded").body(body);
        let failed = |error: reqwest::Error| provider_error(&self.issuer, &root_cause(&error));
        let answer = request.send().await.map_err(failed)?;
        // Error responses are JSON too.
        answer.json().await.map_err(failed)
    }
}

fn provider_error(issuer: &str, problem: &str) -> Error {
    Error::Local { context: format!("the identity provider {issuer}"), message: problem.to_owned() }
}

/// Returns a signed token's `exp` claim, in seconds since 1970. Does not verify the signature.
#[must_use]
pub fn parse_token_expiry(token: &str) -> Option<u64> {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    serde_json::from_slice::<Value>(&claims).ok()?.get("exp")?.as_u64()
}
