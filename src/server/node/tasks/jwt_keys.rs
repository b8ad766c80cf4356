//! Loads the keys for signed tokens. Keys for etcd-style JWTs come from files. An identity provider's keys come from
//! its discovery document or from a file.
//!
//! Invariants: the last fetched keys are cached on disk, so a member that starts while the provider is down can still
//! verify tokens. Keys are fetched at most once in ten seconds, however many tokens name an unknown key.

use crate::config::{Oidc, OwnTokenFiles};
use crate::error::{NodeError, setting_error};
use futures_util::future::BoxFuture;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::replace_file;
use tenure_env::{Clock, TaskSet};
use tenure_net::tls::{ClientFiles, ClientTls, TlsError};
use tenure_net::{check_listed_url, root_cause};
use tenure_service::auth::jwt::device::ProviderClient;
use tenure_service::auth::jwt::{OwnTokens, Provider, ProviderKeys};
use tokio::sync::Semaphore;

/// The key cache's file name in the data directory.
const KEY_CACHE_FILE: &str = "oidc-keys.json";
/// The regular refresh interval. A key that the provider has retired is accepted for at most this long.
const REFRESH_INTERVAL: Duration = Duration::from_secs(600);
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(10);
const HTTP_TIMEOUT: Duration = Duration::from_secs(3);
/// Discovery documents and key sets are only a few kilobytes long.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// Anybody can start a sign-in, so the calls that it causes are bounded.
const RELAYED_CALLS_MAX: usize = 8;

/// Loads the keys that sign and verify etcd-style JWTs.
pub(crate) fn load_jwt_keys(files: &OwnTokenFiles) -> Result<Arc<OwnTokens>, NodeError> {
    let failed = |problem: String| setting_error(format!("auth-token: {problem}"));
    let read = |path: &PathBuf| {
        tenure_env::read_small_file(path).map_err(|error| failed(format!("{}: {error}", path.display())))
    };
    let public = files.public.as_ref().map(read).transpose()?;
    let private = files.private.as_ref().map(read).transpose()?;
    OwnTokens::new(files.method, public.as_deref(), private.as_deref(), files.ttl).map(Arc::new).map_err(failed)
}

#[derive(Debug, Serialize, Deserialize)]
struct Kept {
    issuer: String,
    keys: String,
}

#[derive(Debug, Deserialize)]
struct Description {
    issuer: String,
    jwks_uri: String,
}

#[derive(Debug)]
pub(crate) struct OidcKeyFetcher {
    provider: Arc<Provider>,
    file: Option<PathBuf>,
    cache_path: PathBuf,
    http: reqwest::Client,
    clock: Arc<dyn Clock>,
}

impl OidcKeyFetcher {
    /// Creates the lookup with the keys from the configured file or the disk cache.
    ///
    /// # Errors
    /// If a configured file cannot be read or has invalid content.
    pub(crate) fn new(
        oidc: Oidc,
        scopes: &[String],
        data_dir: &Path,
        clock: Arc<dyn Clock>,
    ) -> Result<Self, NodeError> {
        let Oidc { settings, keys: file, authorities } = oidc;
        let failed = |error: TlsError| setting_error(error.to_string());
        let tls = ClientTls::load(&ClientFiles { authorities, ..ClientFiles::default() }).map_err(failed)?;
        let http = reqwest::Client::builder()
            .user_agent(concat!("tenure/", env!("CARGO_PKG_VERSION")))
            .timeout(HTTP_TIMEOUT)
            // This covers redirects.
            .https_only(settings.issuer.starts_with("https://"))
            .tls_backend_preconfigured(tls.to_http1().config())
            .build()
            .map_err(|error| setting_error(format!("cannot query the identity provider: {}", root_cause(&error))))?;
        let relay = HttpRelay {
            http: http.clone(),
            discovery_url: build_discovery_url(&settings.issuer),
            permits: Semaphore::new(RELAYED_CALLS_MAX),
        };
        let mut provider = Provider::new(settings);
        provider.scopes = scopes.to_vec();
        let provider = Arc::new(provider);
        provider.set_http_client(Box::new(relay));
        let lookup = Self { provider, file, cache_path: data_dir.join(KEY_CACHE_FILE), http, clock };
        if let Some(path) = &lookup.file {
            lookup.provider.store_fetched_keys(Some(read_key_file(path).map_err(setting_error)?));
        } else if let Some(keys) = lookup.load_cached_keys() {
            lookup.provider.store_fetched_keys(Some(keys));
        }
        Ok(lookup)
    }

    pub(crate) fn provider(&self) -> Arc<Provider> {
        Arc::clone(&self.provider)
    }

    fn load_cached_keys(&self) -> Option<ProviderKeys> {
        let kept: Kept = serde_json::from_slice(&std::fs::read(&self.cache_path).ok()?).ok()?;
        tenure_dial::files::decode_text_lossy(kept.keys.as_bytes())
            .parse()
            .ok()
            .filter(|_| kept.issuer == self.provider.settings().issuer)
    }

    /// Refreshes the provider's keys until stopped.
    pub(crate) async fn run(self, tasks: TaskSet) {
        let mut is_away = false;
        let mut looked_at = None;
        loop {
            let now = self.clock.monotonic();
            let too_soon = looked_at.is_some_and(|at: Duration| now.saturating_sub(at) < FETCH_INTERVAL_MIN);
            let found = if too_soon { Ok(None) } else { self.fetch_keys(&tasks).await.map(Some) };
            if !too_soon {
                looked_at = Some(now);
            }
            match found {
                Ok(None) => self.provider.skip_fetch(),
                Ok(found) => {
                    if std::mem::take(&mut is_away) {
                        tracing::info!("the identity provider's keys are available again");
                    }
                    self.provider.store_fetched_keys(found);
                }
                Err(problem) => {
                    if !std::mem::replace(&mut is_away, true) {
                        let issuer = &self.provider.settings().issuer;
                        tracing::warn!(issuer, problem, "cannot load the identity provider's keys; keeping old ones");
                    }
                    self.provider.store_fetched_keys(None);
                }
            }
            let pause = if is_away { FETCH_INTERVAL_MIN } else { REFRESH_INTERVAL };
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = self.provider.wait_for_refresh_request() => {}
            }
        }
    }

    async fn fetch_keys(&self, tasks: &TaskSet) -> Result<ProviderKeys, String> {
        if let Some(path) = &self.file {
            return read_key_file(path);
        }
        let issuer = self.provider.settings().issuer.clone();
        let description = build_discovery_url(&issuer);
        let text = self.fetch_text(&description).await?;
        let described: Description = serde_json::from_str(&text).map_err(|error| format!("{description}: {error}"))?;
        if described.issuer != issuer {
            return Err(format!("it reports its issuer as {:?}: set oidc-issuer to that", described.issuer));
        }
        check_listed_url(&issuer, &described.jwks_uri)?;
        let text = self.fetch_text(&described.jwks_uri).await?;
        let keys = text.parse().map_err(|problem| format!("{}: {problem}", described.jwks_uri))?;
        let (path, kept) = (self.cache_path.clone(), Kept { issuer, keys: text });
        let written = tasks
            .run_blocking(move || replace_file(&path, &path.with_extension("new"), 0o666, &serde_json::to_vec(&kept)?));
        if let Some(Err(error)) = written.await {
            tracing::warn!(%error, "cannot cache the identity provider's keys on disk");
        }
        Ok(keys)
    }

    async fn fetch_text(&self, url: &str) -> Result<String, String> {
        read_response_text(url, self.http.get(url).send().await.and_then(reqwest::Response::error_for_status)).await
    }
}

pub(super) fn read_key_file(path: &Path) -> Result<ProviderKeys, String> {
    let keys = tenure_env::read_small_text(path).map_err(|error| error.to_string()).and_then(|text| text.parse());
    keys.map_err(|problem| format!("oidc-keys {}: {problem}", path.display()))
}

fn build_discovery_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}

async fn read_response_text(url: &str, answer: reqwest::Result<reqwest::Response>) -> Result<String, String> {
    let failed = |error: reqwest::Error| format!("{url}: {}", root_cause(&error));
    let (mut answer, mut body) = (answer.map_err(failed)?, Vec::new());
    while let Some(chunk) = answer.chunk().await.map_err(failed)? {
        body.extend_from_slice(&chunk);
        if body.len() > ANSWER_BYTES_MAX {
            return Err(format!("{url}: the response is longer than {ANSWER_BYTES_MAX} bytes"));
        }
    }
    tenure_dial::files::decode_text(&body).map(String::from).map_err(|_| format!("{url}: the response is not text"))
}

#[derive(Debug)]
struct HttpRelay {
    http: reqwest::Client,
    discovery_url: String,
    permits: Semaphore,
}

impl HttpRelay {
    /// Ignores the status, because the provider's refusals are JSON too.
    async fn fetch_json(&self, url: &str, request: reqwest::RequestBuilder) -> Result<Value, String> {
        let _turn = self.permits.try_acquire().map_err(|_| "too many logins are waiting for it")?;
        serde_json::from_str(&read_response_text(url, request.send().await).await?)
            .map_err(|error| format!("{url}: {error}"))
    }
}

impl ProviderClient for HttpRelay {
    fn fetch_discovery_document(&self) -> BoxFuture<'_, Result<Value, String>> {
        Box::pin(self.fetch_json(&self.discovery_url, self.http.get(&self.discovery_url)))
    }

    fn post_form<'a>(&'a self, url: &'a str, form: &'a [(&'a str, &'a str)]) -> BoxFuture<'a, Result<Value, String>> {
        let pairs: Vec<String> = form
            .iter()
            .map(|(name, value)| format!("{name}={}", utf8_percent_encode(value, NON_ALPHANUMERIC)))
            .collect();
        let request = self.http.post(url).header("content-type", "application/x-www-form-urlencoded");
        Box::pin(self.fetch_json(url, request.body(pairs.join("&"))))
    }
}
