//! Helpers that all providers use to find credentials: files, helper programs, token services and renewal.

use super::http::{check_url, host_and_port};
use async_trait::async_trait;
use bytes::Bytes;
use object_store::client::{HttpClient, HttpRequest};
use object_store::{CredentialProvider, Error, HeaderMap};
use serde_json::Value;
use std::fmt;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock as _, SystemClock};
use tenure_net::root_cause;
use tokio::sync::Mutex;

const PROGRAM_TIMEOUT: Duration = Duration::from_secs(15);
/// The lifetime assumed for credentials without an expiry time, so that a changed file is noticed.
const DEFAULT_LIFETIME_MS: u64 = 600_000;
const RENEWAL_RETRY_MS: u64 = 30_000;

pub(super) fn read_file(path: &str) -> Result<String, String> {
    let text = tenure_env::read_small_text(path).map_err(|error| format!("{path}: {error}"))?;
    Ok(text.trim().to_owned())
}

pub(super) fn parse_json(text: &str, origin: &str) -> Result<Value, String> {
    serde_json::from_str(text).map_err(|error| format!("{origin} is not JSON: {error}"))
}

pub(super) fn require_string_field(json: &Value, name: &str) -> Result<String, String> {
    json[name].as_str().map(str::to_owned).ok_or_else(|| format!("the credentials have no field {name}"))
}

/// Checks that a credential is printable ASCII. The library panics if one is not a valid header value.
pub(super) fn check_printable(value: String, name: &str) -> Result<String, String> {
    if value.bytes().all(|byte| (b' '..=b'~').contains(&byte)) {
        Ok(value)
    } else {
        Err(format!("{name} has a line break or another character that is not printable ASCII"))
    }
}

/// Runs a program and returns its output. Errors mention only `name`, because the arguments may hold secrets.
pub(super) async fn run_program(name: &str, program: &str, arguments: &[&str]) -> Result<String, String> {
    let mut command = tokio::process::Command::new(program);
    let running = command.args(arguments).stdin(Stdio::null()).kill_on_drop(true).output();
    let output =
        tokio::time::timeout(PROGRAM_TIMEOUT, running).await.map_err(|_| format!("{name} did not finish in time"))?;
    let output = output.map_err(|error| format!("these credentials need {name}, which cannot be run: {error}"))?;
    if !output.status.success() {
        let complaint = String::from_utf8_lossy(&output.stderr);
        return Err(format!(
            "{name} failed ({}): {}",
            output.status,
            complaint.trim().lines().next().unwrap_or_default()
        ));
    }
    Ok(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

/// Sends a GET to a token service, or a POST if there is a body.
pub(super) async fn call_token_service(
    client: &HttpClient,
    url: &str,
    headers: &[(&str, &str)],
    body: String,
) -> Result<String, String> {
    check_url(url)?;
    let host = host_and_port(url).unwrap_or_default();
    let request = build_request(url, headers, body).ok_or_else(|| format!("a header for {host} is malformed"))?;
    let answer = client.execute(request).await.map_err(|error| root_cause(&error))?;
    let status = answer.status();
    let body: Bytes = answer.into_body().bytes().await.map_err(|error| format!("{host}: {}", root_cause(&error)))?;
    let body = String::from_utf8_lossy(&body);
    if !status.is_success() {
        let words: Vec<&str> = body.split_whitespace().take(40).collect();
        return Err(format!("the token service at {host} returned {status}: {}", words.join(" ")));
    }
    Ok(body.trim().to_owned())
}

fn build_request(url: &str, headers: &[(&str, &str)], body: String) -> Option<HttpRequest> {
    let method = if body.is_empty() { "GET" } else { "POST" };
    let mut request = HttpRequest::new(body.into());
    *request.method_mut() = method.parse().ok()?;
    *request.uri_mut() = url.parse().ok()?;
    let headers = headers.iter().map(|(name, value)| Some((name.parse().ok()?, value.parse().ok()?)));
    *request.headers_mut() = headers.collect::<Option<HeaderMap>>()?;
    Some(request)
}

pub(super) struct Expiring<C> {
    pub(super) credential: C,
    /// When it expires, if that is known.
    pub(super) expiry_ms: Option<u64>,
}

/// Where credentials come from.
pub(super) trait CredentialSource: Send + Sync + 'static {
    type Credential: Send + Sync;

    fn fetch(&self, now_ms: u64) -> impl Future<Output = Result<Expiring<Self::Credential>, String>> + Send;
}

struct Cached<C> {
    credential: Arc<C>,
    renew_ms: u64,
    /// 0 if it is unknown. Such a credential is not used after a failed renewal, because it may have been withdrawn.
    expiry_ms: u64,
}

/// Renews credentials after half of their lifetime. If that fails, they stay in use until shortly before they expire.
pub(super) struct CachedCredentials<S: CredentialSource> {
    source: S,
    current: Mutex<Option<Cached<S::Credential>>>,
}

impl<S: CredentialSource> CachedCredentials<S> {
    pub(super) fn new(source: S) -> Arc<Self> {
        Arc::new(Self { source, current: Mutex::new(None) })
    }

    async fn find_or_renew(&self, clock: impl Fn() -> u64) -> Result<Arc<S::Credential>, String> {
        let mut current = self.current.lock().await;
        let now_ms = clock();
        if let Some(cached) = current.as_ref().filter(|cached| now_ms < cached.renew_ms) {
            return Ok(cached.credential.clone());
        }
        match (self.source.fetch(now_ms).await, current.as_mut()) {
            (Ok(Expiring { credential, expiry_ms }), _) => {
                let renew_ms = now_ms.midpoint(expiry_ms.unwrap_or(now_ms + DEFAULT_LIFETIME_MS));
                let cached = Cached { credential: Arc::new(credential), renew_ms, expiry_ms: expiry_ms.unwrap_or(0) };
                Ok(current.insert(cached).credential.clone())
            }
            (Err(why), Some(cached)) if clock() + RENEWAL_RETRY_MS < cached.expiry_ms => {
                tracing::warn!("cannot renew the credentials for backups, so the former ones stay in use: {why}");
                cached.renew_ms = clock() + RENEWAL_RETRY_MS;
                Ok(cached.credential.clone())
            }
            (Err(why), _) => Err(why),
        }
    }
}

impl<S: CredentialSource> fmt::Debug for CachedCredentials<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cached")
    }
}

#[async_trait]
impl<S: CredentialSource> CredentialProvider for CachedCredentials<S> {
    type Credential = S::Credential;

    async fn get_credential(&self) -> Result<Arc<S::Credential>, Error> {
        let credential = self.find_or_renew(|| SystemClock::new().wall_ms()).await;
        credential.map_err(|why| Error::Generic { store: "credentials", source: why.into() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    /// Issues its time as a credential for an hour, but only on the hour.
    struct HourlySource;

    impl CredentialSource for HourlySource {
        type Credential = u64;

        async fn fetch(&self, now_ms: u64) -> Result<Expiring<u64>, String> {
            let issued = Expiring { credential: now_ms, expiry_ms: Some(now_ms + HOUR_MS) };
            now_ms.is_multiple_of(HOUR_MS).then_some(issued).ok_or_else(|| "down".to_owned())
        }
    }

    #[tokio::test]
    async fn failed_renewal_keeps_the_credentials_until_they_expire() {
        let cached = CachedCredentials::new(HourlySource);
        for (now_ms, expected) in
            [(0, Some(0)), (HOUR_MS / 2 + 1, Some(0)), (HOUR_MS - 1, None), (HOUR_MS, Some(HOUR_MS))]
        {
            assert_eq!(cached.find_or_renew(|| now_ms).await.ok().as_deref(), expected.as_ref(), "{now_ms}");
        }
    }
}
