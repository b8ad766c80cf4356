//! Connections to a bucket and to token services: time limits, trusted certificates, and errors that name host and
//! cause.

use crate::names::ENCRYPTED_SUFFIX;
use async_trait::async_trait;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService, ReqwestConnector,
};
use object_store::{ClientConfigKey, ClientOptions};
use std::path::Path;
use std::time::Duration;
use tenure_dial::internal::TlsProblem;
use tenure_net::root_cause;
use tenure_net::tls::ClientTls;
use url::Url;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for a request that transfers part of an image or completes an upload. Other requests use the library's
/// 30 s.
const LONG_TIMEOUT: Duration = Duration::from_secs(600);
const LARGE_BODY_BYTES: usize = 256 << 10;

/// Reads an environment variable. An empty one counts as unset.
pub(super) fn read_env_var(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// A request that got no answer.
#[derive(Debug, thiserror::Error)]
#[error("cannot reach {host}: {cause}")]
pub(super) struct Unreachable {
    host: String,
    cause: String,
}

#[derive(Debug, Clone)]
pub(super) struct Connector {
    bundle: Option<ClientTls>,
    /// The variable that names a file of trusted certificates.
    bundle_variable: &'static str,
}

impl Connector {
    /// Trusts the CA file that `bundle_variable` names, or `fallback` if the variable is not set.
    pub(super) fn new(bundle_variable: &'static str, fallback: Option<String>) -> Result<Self, String> {
        let bundle = read_env_var(bundle_variable).or(fallback).map(|file| ClientTls::load_bundle(Path::new(&file)));
        let bundle = bundle.transpose().map_err(|error| format!("{bundle_variable}: {error}"))?;
        Ok(Self { bundle, bundle_variable })
    }

    /// Builds a client for token services. It allows plain HTTP, which local ones use.
    pub(super) fn build_token_client(&self) -> Result<HttpClient, String> {
        self.connect(&ClientOptions::new().with_allow_http(true)).map_err(|error| error.to_string())
    }

    fn build_client(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        let trusts_all = is_option_enabled(options, ClientConfigKey::AllowInvalidCertificates);
        match self.bundle.as_ref().filter(|_| !trusts_all) {
            None => ReqwestConnector::default().connect(options),
            Some(bundle) => build_client_with_ca_bundle(bundle, options)
                .map_err(|error| object_store::Error::Generic { store: "HTTP", source: error.into() }),
        }
    }
}

fn is_option_enabled(options: &ClientOptions, key: ClientConfigKey) -> bool {
    options.get_config_value(&key).is_some_and(|value| is_truthy(&value))
}

fn is_truthy(value: &str) -> bool {
    ["1", "true", "on", "yes", "y"].contains(&value.to_ascii_lowercase().as_str())
}

fn build_client_with_ca_bundle(bundle: &ClientTls, options: &ClientOptions) -> reqwest::Result<HttpClient> {
    let read_limit = |key| humantime::parse_duration(&options.get_config_value(&key)?).ok();
    let mut builder = reqwest::Client::builder()
        .tls_backend_preconfigured(bundle.to_http1().config())
        .https_only(!is_option_enabled(options, ClientConfigKey::AllowHttp))
        .connect_timeout(read_limit(ClientConfigKey::ConnectTimeout).unwrap_or(CONNECT_TIMEOUT))
        .timeout(read_limit(ClientConfigKey::Timeout).unwrap_or(LONG_TIMEOUT));
    if let Some(proxy) = options.get_config_value(&ClientConfigKey::ProxyUrl) {
        let excluded = options.get_config_value(&ClientConfigKey::ProxyExcludes);
        builder = builder.proxy(
            reqwest::Proxy::all(proxy)?.no_proxy(excluded.and_then(|hosts| reqwest::NoProxy::from_string(&hosts))),
        );
    }
    builder.build().map(HttpClient::new)
}

impl HttpConnector for Connector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(Connection {
            short_timeout_client: self.build_client(options)?,
            long_timeout_client: self.build_client(&options.clone().with_timeout(LONG_TIMEOUT))?,
            allows_http: is_option_enabled(options, ClientConfigKey::AllowHttp),
            bundle_variable: self.bundle_variable,
        }))
    }
}

#[derive(Debug)]
struct Connection {
    short_timeout_client: HttpClient,
    long_timeout_client: HttpClient,
    allows_http: bool,
    bundle_variable: &'static str,
}

impl Connection {
    fn explain_error(&self, error: &HttpError, is_plain: bool) -> String {
        let cause = root_cause(error);
        match TlsProblem::from_error(error) {
            _ if is_plain && !self.allows_http => "plain HTTP is not allowed for this service; use https://".to_owned(),
            Some(TlsProblem::Untrusted) => {
                format!("{cause}; set {} to a file with the CA certificate", self.bundle_variable)
            }
            Some(TlsProblem::NotTls) => "it speaks plain HTTP, not TLS; write the endpoint with http://".to_owned(),
            _ => cause,
        }
    }
}

#[async_trait]
impl HttpService for Connection {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let uri = request.uri().clone();
        let joins_parts = request.method() == "POST" && uri.query().is_some_and(|query| query.contains("uploadId"));
        let is_image = uri.path().trim_end_matches(ENCRYPTED_SUFFIX).ends_with(".snap");
        let is_long = joins_parts
            || request.body().content_length() > LARGE_BODY_BYTES
            || (request.method() == "GET" && is_image);
        let client = if is_long { &self.long_timeout_client } else { &self.short_timeout_client };
        client.execute(request).await.map_err(|error| {
            let host = host_and_port(&uri.to_string()).unwrap_or_default();
            let cause = self.explain_error(&error, uri.scheme_str() == Some("http"));
            HttpError::new(error.kind(), Unreachable { host, cause })
        })
    }
}

/// Returns only the host and port, because the rest of a URL may hold a secret.
pub(super) fn host_and_port(url: &str) -> Option<String> {
    let url = Url::parse(url).ok()?;
    Some(url[url::Position::BeforeHost..url::Position::AfterPort].to_owned())
}

/// Checks that a URL is well formed. The library would panic on its first request to a malformed one.
pub(super) fn check_url(url: &str) -> Result<(), String> {
    let is_web = Url::parse(url).is_ok_and(|url| ["http", "https"].contains(&url.scheme()));
    let is_whole =
        url.contains("://") && url.bytes().all(|byte| byte.is_ascii_graphic() && !b"\"<>\\^`{|}".contains(&byte));
    if is_web && is_whole {
        Ok(())
    } else {
        Err(format!("the endpoint {url:?} is not a URL: write it as https://HOST[:PORT]"))
    }
}

/// Checks an endpoint, and returns whether plain HTTP is allowed. An `http://` endpoint allows it, unless `variable`
/// forbids it.
pub(super) fn check_endpoint(endpoint: &str, variable: &str) -> Result<bool, String> {
    check_url(endpoint)?;
    let is_plain = endpoint.to_ascii_lowercase().starts_with("http://");
    match read_env_var(variable).map(|value| is_truthy(&value)) {
        Some(false) if is_plain => {
            Err(format!("the endpoint uses plain HTTP, and {variable} forbids that: unset it, or use https://"))
        }
        chosen => Ok(chosen.unwrap_or(is_plain)),
    }
}
