//! Loads the keys for signed tokens. Keys for etcd-style JWTs come from files. An identity provider's keys come from
//! its discovery document or from a file.
//!
//! Invariants: the last fetched keys are cached on disk, so a member that starts while the provider is down can still
//! verify tokens. Keys are fetched at most once in ten seconds, however many tokens name an unknown key.

use super::config::{Oidc, OwnTokenFiles};
use super::error::{NodeError, setting};
use crate::env::{Clock, TaskSet};
use crate::net::root_cause;
use crate::net::tls::{ClientFiles, ClientTls, TlsError};
use crate::service::auth::jwt::device::Relay;
use crate::service::auth::jwt::{OwnTokens, Provider, ProviderKeys};
use futures_util::future::BoxFuture;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// The key cache's file name in the data directory.
const KEPT: &str = "oidc-keys.json";
/// The regular refresh interval. A key that the provider has retired is accepted for at most this long.
const LOOK: Duration = Duration::from_secs(600);
const AGAIN: Duration = Duration::from_secs(10);
const WITHIN: Duration = Duration::from_secs(3);
/// Discovery documents and key sets are only a few kilobytes long.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// Anybody can start a sign-in, so the calls that it causes are bounded.
const RELAYED_MAX: usize = 8;

/// Loads the keys that sign and verify etcd-style JWTs.
pub(super) fn own_tokens(files: &OwnTokenFiles) -> Result<Arc<OwnTokens>, NodeError> {
    let failed = |problem: String| setting(format!("auth-token: {problem}"));
    let read = |path: &PathBuf| {
        crate::env::read_small_file(path).map_err(|error| failed(format!("{}: {error}", path.display())))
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
pub(super) struct Lookup {
    provider: Arc<Provider>,
    file: Option<PathBuf>,
    kept: PathBuf,
    http: reqwest::Client,
    clock: Arc<dyn Clock>,
}

impl Lookup {
    /// Creates the lookup with the keys from the configured file or the disk cache.
    ///
    /// # Errors
    /// If a configured file cannot be read or has invalid content.
    pub(super) fn new(oidc: Oidc, data_dir: &Path, clock: Arc<dyn Clock>) -> Result<Self, NodeError> {
        let Oidc { settings, keys: file, authorities } = oidc;
        let failed = |error: TlsError| setting(error.to_string());
        let tls = ClientTls::load(&ClientFiles { authorities, ..ClientFiles::default() }).map_err(failed)?;
        let http = reqwest::Client::builder()
            .user_agent(concat!("tenure/", env!("CARGO_PKG_VERSION")))
            .timeout(WITHIN)
            .tls_backend_preconfigured(tls.http1().config())
            .build()
            .map_err(|error| setting(format!("the identity provider cannot be asked: {}", root_cause(&error))))?;
        let relay = HttpRelay {
            http: http.clone(),
            description_url: description_url(&settings.issuer),
            turns: Semaphore::new(RELAYED_MAX),
        };
        let provider = Arc::new(Provider::new(settings));
        provider.set_relay(Box::new(relay));
        let lookup = Self { provider, file, kept: data_dir.join(KEPT), http, clock };
        if let Some(path) = &lookup.file {
            let keys =
                lookup.in_file(path).map_err(|problem| setting(format!("oidc-keys {}: {problem}", path.display())))?;
            lookup.provider.looked(Some(keys));
        } else if let Some(keys) = lookup.recalled() {
            lookup.provider.looked(Some(keys));
        }
        Ok(lookup)
    }

    pub(super) fn provider(&self) -> Arc<Provider> {
        Arc::clone(&self.provider)
    }

    fn in_file(&self, path: &Path) -> Result<ProviderKeys, String> {
        crate::env::read_small_text(path).map_err(|error| error.to_string())?.parse()
    }

    fn recalled(&self) -> Option<ProviderKeys> {
        let kept: Kept = serde_json::from_slice(&std::fs::read(&self.kept).ok()?).ok()?;
        kept.keys.parse().ok().filter(|_| kept.issuer == self.provider.settings().issuer)
    }

    /// Refreshes the provider's keys until stopped.
    pub(super) async fn run(self, tasks: TaskSet) {
        let mut is_away = false;
        let mut looked_at = None;
        loop {
            let now = self.clock.monotonic();
            let too_soon = looked_at.is_some_and(|at: Duration| now.saturating_sub(at) < AGAIN);
            let found = if too_soon { Ok(None) } else { self.look(&tasks).await.map(Some) };
            if !too_soon {
                looked_at = Some(now);
            }
            match found {
                Ok(found) => {
                    if found.is_some() && std::mem::take(&mut is_away) {
                        tracing::info!("the identity provider's keys are available again");
                    }
                    self.provider.looked(found);
                }
                Err(problem) => {
                    if !std::mem::replace(&mut is_away, true) {
                        let issuer = &self.provider.settings().issuer;
                        tracing::warn!(issuer, problem, "cannot load the identity provider's keys; keeping old ones");
                    }
                    self.provider.looked(None);
                }
            }
            let pause = if is_away { AGAIN } else { LOOK };
            tokio::select! {
                () = tokio::time::sleep(pause) => {}
                () = self.provider.wanted() => {}
            }
        }
    }

    async fn look(&self, tasks: &TaskSet) -> Result<ProviderKeys, String> {
        if let Some(path) = &self.file {
            return self.in_file(path);
        }
        let issuer = self.provider.settings().issuer.clone();
        let description = description_url(&issuer);
        let text = self.get(&description).await?;
        let described: Description = serde_json::from_str(&text).map_err(|error| format!("{description}: {error}"))?;
        if described.issuer != issuer {
            return Err(format!("it calls itself {:?}: set oidc-issuer to that", described.issuer));
        }
        let text = self.get(&described.jwks_uri).await?;
        let keys = text.parse().map_err(|problem| format!("{}: {problem}", described.jwks_uri))?;
        let (path, kept) = (self.kept.clone(), Kept { issuer, keys: text });
        let written = tasks.blocking(move || {
            let new = path.with_extension("new");
            std::fs::write(&new, serde_json::to_vec(&kept)?)?;
            std::fs::rename(&new, &path)
        });
        if let Some(Err(error)) = written.await {
            tracing::warn!(%error, "cannot cache the identity provider's keys on disk");
        }
        Ok(keys)
    }

    async fn get(&self, url: &str) -> Result<String, String> {
        read_text(url, self.http.get(url).send().await.and_then(reqwest::Response::error_for_status)).await
    }
}

fn description_url(issuer: &str) -> String {
    format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'))
}

async fn read_text(url: &str, answer: reqwest::Result<reqwest::Response>) -> Result<String, String> {
    let failed = |error: reqwest::Error| format!("{url}: {}", root_cause(&error));
    let (mut answer, mut body) = (answer.map_err(failed)?, Vec::new());
    while let Some(chunk) = answer.chunk().await.map_err(failed)? {
        body.extend_from_slice(&chunk);
        if body.len() > ANSWER_BYTES_MAX {
            return Err(format!("{url}: the answer is longer than {ANSWER_BYTES_MAX} bytes"));
        }
    }
    String::from_utf8(body).map_err(|_| format!("{url}: this is no text"))
}

#[derive(Debug)]
struct HttpRelay {
    http: reqwest::Client,
    description_url: String,
    turns: Semaphore,
}

impl HttpRelay {
    /// Ignores the status, because the provider's refusals are JSON too.
    async fn fetch_json(&self, url: &str, request: reqwest::RequestBuilder) -> Result<Value, String> {
        let _turn = self.turns.try_acquire().map_err(|_| "too many sign-ins are waiting for it")?;
        serde_json::from_str(&read_text(url, request.send().await).await?).map_err(|error| format!("{url}: {error}"))
    }
}

impl Relay for HttpRelay {
    fn fetch_description(&self) -> BoxFuture<'_, Result<Value, String>> {
        Box::pin(self.fetch_json(&self.description_url, self.http.get(&self.description_url)))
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
