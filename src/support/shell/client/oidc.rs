//! The CLI's OpenID Connect client. It gets a token by the device flow, in which the user confirms a code in a browser,
//! and refreshes the token before it expires.
//!
//! Invariant: tokens and device codes never appear in messages, and never leave this host unencrypted.

use super::{Error, encode_component};
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use reqwest::StatusCode;
use serde::Deserialize;
use serde_json::Value;
use std::fmt;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_dial::{ClientFiles, ClientTls, check_listed_url, root_cause};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// The scopes to request if the provider supports them. `groups` often determines the roles, and `offline_access`
/// allows refreshing without a browser.
const SCOPES: [&str; 5] = ["openid", "profile", "email", "groups", "offline_access"];
const DEVICE_GRANT_TYPE: &str = "urn:ietf:params:oauth:grant-type:device_code";
/// The standard's polling interval, used if the provider gives none.
const POLL_INTERVAL_S: u64 = 5;
const SLOW_DOWN_STEP: Duration = Duration::from_secs(5);
/// The pause doubles after each failed poll, up to this long.
const BACKOFF_MAX: Duration = Duration::from_secs(60);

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
    #[serde(default)]
    code_challenge_methods_supported: Value,
}

/// A device code that the user has to confirm in a browser.
#[derive(Deserialize)]
pub struct Device {
    device_code: String,
    pub user_code: String,
    /// Google has the name from a draft of the standard.
    #[serde(alias = "verification_url")]
    pub verification_uri: String,
    pub verification_uri_complete: Option<String>,
    expires_in: u64,
    interval: Option<u64>,
    /// The secret of PKCE, if the flow was started with its challenge.
    #[serde(skip)]
    pub code_verifier: Option<String>,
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

/// Why a request to the provider did not succeed.
#[derive(Debug)]
enum RequestError {
    /// The provider could not be reached or is out of order. A retry may succeed.
    Unavailable(String),
    /// The provider refused the request, or its response is invalid. `code` is OAuth's error code, or empty.
    Refused { code: String, text: String },
}

impl RequestError {
    fn from_response(status: StatusCode, answer: &Value) -> Self {
        let member = |name: &str| answer.get(name).and_then(Value::as_str);
        let code = member("error").unwrap_or_default().to_owned();
        let text = match member("error_description") {
            _ if code.is_empty() => format!("it sent an unexpected response with status {status}"),
            Some(why) => format!("{code}: {why}"),
            None => code.clone(),
        };
        let is_temporary = match code.as_str() {
            // Some providers send these with status 429.
            "authorization_pending" | "slow_down" => false,
            "server_error" | "temporarily_unavailable" => true,
            _ => {
                status.is_server_error()
                    || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&status)
            }
        };
        if is_temporary { Self::Unavailable(text) } else { Self::Refused { code, text } }
    }

    fn text(&self) -> &str {
        let (Self::Unavailable(text) | Self::Refused { text, .. }) = self;
        text
    }
}

impl Provider {
    /// Fetches the provider's discovery document.
    ///
    /// # Errors
    /// The provider is unreachable, or its response is invalid.
    pub async fn discover(issuer: &str, client_id: &str) -> Result<Self, Error> {
        let tls = ClientTls::load(&ClientFiles::default()).map_err(|error| Error::from_local_error("TLS", &error))?;
        let builder = reqwest::Client::builder();
        // A proxy would see the tokens of a provider that runs on this host without TLS.
        let builder = if issuer.starts_with("http://") { builder.no_proxy() } else { builder };
        let http = builder
            .user_agent(concat!("tenure/", env!("CARGO_PKG_VERSION")))
            .timeout(REQUEST_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .tls_backend_preconfigured(tls.to_http1().config())
            .build()
            .map_err(|error| Error::from_local_error("HTTP client", &error))?;
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let answer = http.get(&url).send().await.and_then(reqwest::Response::error_for_status);
        let described = match answer {
            Ok(answer) if answer.status().is_redirection() => {
                let to = answer.headers().get("location").and_then(|to| to.to_str().ok()).unwrap_or("another address");
                return Err(provider_error(issuer, &format!("it redirects to {to}; check the members' --oidc-issuer")));
            }
            Ok(answer) => answer.json().await,
            Err(error) => Err(error),
        };
        let described = described.map_err(|error| provider_error(issuer, &root_cause(&error)))?;
        Ok(Self { http, issuer: issuer.to_owned(), client_id: client_id.to_owned(), discovery: described })
    }

    pub fn list_pkce_methods(&self) -> &Value {
        &self.discovery.code_challenge_methods_supported
    }

    /// Starts the device flow. `wanted_scopes` replace the usual ones unless they are empty.
    ///
    /// # Errors
    /// The provider does not offer the device flow, or not to this client.
    pub async fn start_device_flow(
        &self,
        wanted_scopes: &[String],
        more_fields: &[(&str, &str)],
    ) -> Result<Device, Error> {
        let Some(url) = &self.discovery.device_authorization_endpoint else {
            return Err(provider_error(&self.issuer, "it does not support login with a code (device flow)"));
        };
        let offered =
            |scope: &&str| *scope == "openid" || self.discovery.scopes_supported.iter().any(|has| has == scope);
        let scopes: Vec<&str> = SCOPES.into_iter().filter(|scope| offered(scope)).collect();
        let scopes = if wanted_scopes.is_empty() { scopes.join(" ") } else { wanted_scopes.join(" ") };
        let form = [&[("client_id", &*self.client_id), ("scope", &*scopes)], more_fields].concat();
        let answer = self.post_form(url, &form).await;
        let device = answer.and_then(|(status, answer)| {
            Device::deserialize(&answer).map_err(|_| RequestError::from_response(status, &answer))
        });
        let device = device.map_err(|error| provider_error(&self.issuer, error.text()))?;
        for page in [&device.verification_uri].into_iter().chain(&device.verification_uri_complete) {
            check_listed_url(&self.issuer, page).map_err(|problem| provider_error(&self.issuer, &problem))?;
        }
        Ok(device)
    }

    /// Polls until the user has confirmed the code. While the provider is unavailable, it polls less and less often.
    ///
    /// # Errors
    /// The login was denied, or the code expired.
    pub async fn wait_for_confirmation(&self, device: &Device) -> Result<Tokens, Error> {
        let mut form = vec![("grant_type", DEVICE_GRANT_TYPE), ("device_code", device.device_code.as_str())];
        form.extend(device.code_verifier.as_deref().map(|verifier| ("code_verifier", verifier)));
        let tokens = poll_for_tokens(device, || self.request_tokens(&form)).await;
        tokens.map_err(|problem| provider_error(&self.issuer, &problem))
    }

    /// Exchanges a refresh token for new tokens.
    ///
    /// # Errors
    /// The provider requires the user to log in again.
    pub(crate) async fn refresh_tokens(&self, refresh_token: &str) -> Result<Tokens, Error> {
        let tokens = self.request_tokens(&[("grant_type", "refresh_token"), ("refresh_token", refresh_token)]).await;
        let tokens = tokens.map_err(|error| provider_error(&self.issuer, error.text()))?;
        // Not every provider issues a new refresh token.
        let refresh_token = tokens.refresh_token.or_else(|| Some(refresh_token.to_owned()));
        Ok(Tokens { refresh_token, ..tokens })
    }

    async fn request_tokens(&self, form: &[(&str, &str)]) -> Result<Tokens, RequestError> {
        let form: Vec<_> = form.iter().copied().chain([("client_id", self.client_id.as_str())]).collect();
        let (status, answer) = self.post_form(&self.discovery.token_endpoint, &form).await?;
        if answer.get("access_token").is_some() && answer.get("id_token").is_none() {
            let text = "it returned no `id_token` to identify the user".to_owned();
            return Err(RequestError::Refused { code: String::new(), text });
        }
        Tokens::deserialize(&answer).map_err(|_| RequestError::from_response(status, &answer))
    }

    /// Returns the response's status and body. A body that is not JSON, such as a proxy's error page, becomes null.
    async fn post_form(&self, url: &str, form: &[(&str, &str)]) -> Result<(StatusCode, Value), RequestError> {
        check_listed_url(&self.issuer, url).map_err(|text| RequestError::Refused { code: String::new(), text })?;
        let pair = |(name, value): &(&str, &str)| format!("{name}={}", encode_component(value.as_bytes()));
        let body = form.iter().map(pair).collect::<Vec<_>>().join("&");
        let request = self.http.post(url).header("content-type", "application/x-www-form-urlencoded").body(body);
        let failed = |error: reqwest::Error| RequestError::Unavailable(root_cause(&error));
        let answer = request.send().await.map_err(failed)?;
        let status = answer.status();
        let body = answer.bytes().await.map_err(failed)?;
        Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
    }
}

/// Calls `poll` at the pace that RFC 8628 asks for, until it gets tokens or a refusal, or the code expires.
async fn poll_for_tokens<F>(device: &Device, mut poll: impl FnMut() -> F) -> Result<Tokens, String>
where
    F: Future<Output = Result<Tokens, RequestError>>,
{
    let mut interval = Duration::from_secs(device.interval.unwrap_or(POLL_INTERVAL_S).max(1));
    let mut backoff = Backoff::new(interval, BACKOFF_MAX);
    let mut last_failure = None;
    let polling = async {
        loop {
            tokio::time::sleep(backoff.next_pause()).await;
            match poll().await {
                Ok(tokens) => return Ok(tokens),
                Err(RequestError::Unavailable(text)) => last_failure = Some(text),
                Err(RequestError::Refused { code, text }) => {
                    match code.as_str() {
                        "authorization_pending" => {}
                        "slow_down" => interval = interval.saturating_add(SLOW_DOWN_STEP),
                        _ => return Err(text),
                    }
                    backoff = Backoff::new(interval, BACKOFF_MAX);
                    last_failure = None;
                }
            }
        }
    };
    let in_time = tokio::time::timeout(Duration::from_secs(device.expires_in), polling).await;
    in_time.unwrap_or_else(|_| match last_failure {
        Some(text) => Err(format!("the code expired while the provider was unavailable: {text}")),
        None => Err("the code was not confirmed in time".to_owned()),
    })
}

fn provider_error(issuer: &str, problem: &str) -> Error {
    Error::Local { context: format!("the identity provider {issuer}"), message: problem.to_owned() }
}

/// Returns a signed token's `exp` claim, in seconds since 1970. Does not verify the signature.
#[must_use]
pub(crate) fn parse_token_expiry(token: &str) -> Option<u64> {
    let claims = BASE64_URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?;
    serde_json::from_slice::<Value>(&claims).ok()?.get("exp")?.as_u64()
}

#[cfg(test)]
mod tests {
    use super::*;

    use serde_json::json;

    /// Answers each poll with the next status and error code, and with tokens once they run out. Returns the outcome
    /// and the second of each poll.
    async fn run_polls(responses: &[(u16, &str)]) -> (Result<Tokens, String>, Vec<u64>) {
        let device = json!({"device_code": "d", "user_code": "u", "verification_url": "v", "expires_in": 300});
        let device = Device::deserialize(&device).unwrap();
        let (start, mut seconds) = (tokio::time::Instant::now(), Vec::new());
        let mut responses = responses.iter();
        let poll = || {
            seconds.push(start.elapsed().as_secs());
            std::future::ready(match responses.next() {
                Some((status, code)) => {
                    Err(RequestError::from_response(StatusCode::from_u16(*status).unwrap(), &json!({"error": code})))
                }
                None => Ok(Tokens { id_token: "t".to_owned(), refresh_token: None }),
            })
        };
        let outcome = poll_for_tokens(&device, poll).await;
        (outcome, seconds)
    }

    #[tokio::test(start_paused = true)]
    async fn polling_backs_off_after_failures_and_keeps_a_slower_pace_when_asked() {
        let pending = (400, "authorization_pending");
        let responses = [(502, ""), (400, "temporarily_unavailable"), pending, (429, "slow_down"), pending];
        let (outcome, seconds) = run_polls(&responses).await;
        assert!(outcome.is_ok());
        assert_eq!(seconds, [5, 15, 35, 40, 50, 60]);
    }

    #[tokio::test(start_paused = true)]
    async fn polling_ends_at_a_refusal_or_when_the_code_expires() {
        assert_eq!(run_polls(&[(400, "access_denied")]).await, (Err("access_denied".to_owned()), vec![5]));
        assert!(run_polls(&[(404, "")]).await.0.unwrap_err().contains("404"));
        let (outcome, seconds) = run_polls(&[(503, ""); 20]).await;
        assert!(outcome.unwrap_err().contains("503"));
        assert_eq!(seconds, [5, 15, 35, 75, 135, 195, 255]);
        let (outcome, _) = run_polls(&[(400, "authorization_pending"); 99]).await;
        assert_eq!(outcome.unwrap_err(), "the code was not confirmed in time");
    }

    #[test]
    fn listed_url_needs_tls_unless_the_provider_is_on_this_host() {
        for (issuer, url, is_safe) in [
            ("https://id.example", "https://id.example/token", true),
            ("http://localhost:1", "http://[::1]:1/token", true),
            ("https://id.example", "http://id.example/token", false),
            ("https://id.example", "http://localhost/token", false),
            ("http://localhost:1", "http://localhost@id.example/token", false),
        ] {
            assert_eq!(check_listed_url(issuer, url).is_ok(), is_safe, "{issuer} {url}");
        }
    }
}
