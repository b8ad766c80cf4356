//! The client object and its settings. The other modules add its calls, and send them through `read` and `write`.

use crate::internal::fences::{InheritedFences, format_scope};
use crate::internal::http::{self, Answer, Credentials, Endpoint, Options, Patience, Request};
use crate::scope::Deadline;
use crate::{Error, Result};
use futures_util::TryFutureExt as _;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::{ClientFiles, ClientTls};

const DEFAULT_ENDPOINT: &str = "127.0.0.1:2379";
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(10);
/// The cluster remembers an `Idempotency-Key` for ten minutes, so a write must not be repeated for that long.
const TIMEOUT_MAX: Duration = Duration::from_secs(300);

/// A client of one cluster. Clones are cheap and share their connections.
#[derive(Debug, Clone)]
pub struct Tenure {
    pub(crate) http: http::Client,
    pub(crate) timeout: Duration,
    /// The claims that writes depend on.
    fences: Vec<Fence>,
    /// The fences of the `tenure lock` commands that this program runs under. Only writes to keys carry them.
    inherited_fences: Arc<[String]>,
}

#[derive(Debug, Clone)]
struct Fence {
    header: String,
    deadline: Deadline,
}

impl Tenure {
    /// Creates a client for these members, separated by commas. Each is `HOST`, `HOST:PORT`, or a URL. The default port
    /// is 2379. Connections are opened when they are needed.
    ///
    /// # Errors
    /// [`Error::Invalid`] if an endpoint is not valid.
    pub fn connect(endpoints: &str) -> Result<Self> {
        Self::builder(endpoints).build()
    }

    /// Creates a client with the settings of [`Builder::from_env`].
    ///
    /// # Errors
    /// [`Error::Invalid`] if a setting is not valid.
    pub fn from_env() -> Result<Self> {
        Builder::from_env()?.build()
    }

    /// Like [`Tenure::connect`], for a client with more settings.
    pub fn builder(endpoints: &str) -> Builder {
        Builder {
            endpoints: endpoints.to_owned(),
            credentials: Ok(Credentials::default()),
            namespace: None,
            files: ClientFiles::default(),
            tls: None,
            timeout: DEFAULT_TIMEOUT,
            inherited: InheritedFences::default(),
        }
    }

    /// Returns a client whose writes carry this message. `tenure log` and the audit log show it.
    #[must_use]
    pub fn with_message(&self, message: &str) -> Self {
        Self { http: self.http.clone().with_message(Some(message)), ..self.clone() }
    }

    /// Returns a client whose writes also depend on this claim.
    pub(crate) fn with_fence(mut self, header: String, deadline: Deadline) -> Self {
        self.fences.push(Fence { header, deadline });
        self
    }

    /// Returns the value of `Tenure-Fence`, or an error if one of the claims is known to be lost.
    pub(crate) fn fence_header(&self) -> Result<Option<String>> {
        if self.fences.iter().any(|fence| fence.deadline.has_passed()) {
            return Err(Error::Fenced);
        }
        let headers: Vec<&str> = self.fences.iter().map(|fence| fence.header.as_str()).collect();
        Ok(Some(headers.join(",")).filter(|header| !header.is_empty()))
    }

    /// Sends a request that is safe to repeat as it is.
    pub(crate) async fn read(&self, request: &Request) -> Result<Answer, http::Error> {
        Ok(self.http.send_repeatedly(request, Patience::for_timeout(self.timeout)).await?.answer)
    }

    /// Sends a write with this client's fences, so that it is applied at most once.
    pub(crate) async fn write(&self, request: Request) -> Result<Answer> {
        self.write_with_fences(request, &[]).await
    }

    /// Like `write`, with the inherited fences too.
    pub(crate) async fn write_keys(&self, request: Request) -> Result<Answer> {
        self.write_with_fences(request, &self.inherited_fences).await
    }

    async fn write_with_fences(&self, request: Request, inherited: &[String]) -> Result<Answer> {
        let fences = inherited.iter().cloned().chain(self.fence_header()?).reduce(|all, next| format!("{all},{next}"));
        let request = request.with_fence(fences.as_deref()).with_new_idempotency_key()?;
        let written = self.read(&request).await.map_err(Error::from);
        // With several fences, the next renewal finds out which one is lost.
        if let (Err(Error::Fenced), [only], []) = (&written, self.fences.as_slice(), inherited) {
            only.deadline.end();
        }
        match written {
            Err(Error::Other(cause)) if cause.code() == Some("lease-not-found") => Err(Error::Fenced),
            written => written,
        }
    }
}

/// The settings of a client.
///
/// A password or token goes to another host only over TLS, or to an endpoint that you write with `http://`.
///
/// ```
/// # use std::time::Duration;
/// # use tenure_client::Tenure;
/// let t = Tenure::builder("https://10.0.0.1,https://10.0.0.2,https://10.0.0.3")
///     .user("ann", "s3cret")
///     .namespace("team-a")
///     .timeout(Duration::from_secs(3))
///     .build()?;
/// # assert!(!format!("{t:?}").contains("s3cret"));
/// # Ok::<(), tenure_client::Error>(())
/// ```
#[must_use]
pub struct Builder {
    endpoints: String,
    credentials: Result<Credentials, http::Error>,
    namespace: Option<String>,
    files: ClientFiles,
    /// The wrapper keeps the builder `UnwindSafe`.
    tls: Option<AssertUnwindSafe<ClientTls>>,
    timeout: Duration,
    inherited: InheritedFences,
}

/// It leaves out the endpoints, because they are not checked yet and may contain a password.
impl std::fmt::Debug for Builder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Builder").field("namespace", &self.namespace).finish_non_exhaustive()
    }
}

impl Builder {
    /// Reads the variables that the `tenure` command reads: `TENURE_ENDPOINTS` (default `127.0.0.1:2379`),
    /// `TENURE_NAMESPACE`, `TENURE_TOKEN`, `TENURE_USER` (`NAME:PASSWORD`, or `NAME` with `TENURE_PASSWORD_FILE`),
    /// `TENURE_TOKEN_FILE` if none of these is set, `TENURE_CA`, `TENURE_CERT` and `TENURE_KEY_FILE`. The file of a
    /// password or token is read again whenever a member refuses it. Under `tenure lock`, writes to keys in the lock's
    /// cluster and namespace carry `TENURE_FENCE`.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a variable is set but empty, the variables contradict each other, or the password file
    /// cannot be read.
    pub fn from_env() -> Result<Self> {
        Self::from_variables(|name| std::env::var_os(name).map(|value| value.to_string_lossy().into_owned()))
    }

    fn from_variables(lookup: impl Fn(&str) -> Option<String>) -> Result<Self> {
        let variable = |name: &str| match lookup(name) {
            Some(value) if value.is_empty() => {
                Err(Error::invalid(format!("{name} is set but empty: give it a value, or unset it")))
            }
            value => Ok(value),
        };
        let path = |name: &str| variable(name).map(|value| value.map(PathBuf::from));
        variable("TENURE_FENCE")?;
        let builder = Self {
            inherited: InheritedFences::from_variables(&lookup),
            namespace: variable("TENURE_NAMESPACE")?,
            files: ClientFiles {
                authorities: path("TENURE_CA")?,
                certificate: path("TENURE_CERT")?,
                key: path("TENURE_KEY_FILE")?,
            },
            ..Tenure::builder(variable("TENURE_ENDPOINTS")?.as_deref().unwrap_or(DEFAULT_ENDPOINT))
        };
        let user = variable("TENURE_USER")?;
        let inline = user.as_deref().and_then(|user| user.split_once(':'));
        match (variable("TENURE_TOKEN")?, &user, inline, path("TENURE_PASSWORD_FILE")?) {
            (None, None, _, None) => Ok(match path("TENURE_TOKEN_FILE")? {
                Some(file) => Self { credentials: Credentials::from_token_file(&file), ..builder },
                None => builder,
            }),
            (Some(token), None, _, None) => Ok(builder.token(&token)),
            (None, _, Some((name, password)), None) => Ok(builder.user(name, password)),
            (None, Some(name), None, Some(file)) => match tenure_dial::files::read_text(&file) {
                Ok(text) => {
                    let first = Credentials::from_password(name, http::trim_file_password(&text));
                    Ok(Self { credentials: first.map(|first| first.follow_password_file(&file)), ..builder })
                }
                Err(error) => Err(Error::invalid(format!("TENURE_PASSWORD_FILE: {}: {error}", file.display()))),
            },
            _ => Err(Error::invalid(
                "set only one of: TENURE_TOKEN; TENURE_USER=NAME:PASSWORD; TENURE_USER=NAME with TENURE_PASSWORD_FILE",
            )),
        }
    }

    /// Logs in with a user name and password.
    pub fn user(self, name: &str, password: &str) -> Self {
        Self { credentials: Credentials::from_password(name, password), ..self }
    }

    /// Logs in with a token, such as one from `tenure token add`.
    pub fn token(self, token: &str) -> Self {
        Self { credentials: Credentials::from_token(token), ..self }
    }

    /// Logs in with tokens that expire. `fetch` is called for every request, so it should cache its token. While it
    /// fails, the cluster counts as unavailable.
    pub fn token_fn<F, E>(self, fetch: impl Fn() -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = Result<String, E>> + Send + 'static,
        E: std::fmt::Display + 'static,
    {
        let credentials =
            Credentials::from_token_source(Box::new(move || Box::pin(fetch().map_err(|error| error.to_string()))));
        Self { credentials: Ok(credentials), ..self }
    }

    /// Works in this namespace.
    pub fn namespace(self, name: impl Into<String>) -> Self {
        Self { namespace: Some(name.into()), ..self }
    }

    /// Trusts the CA certificates in this file instead of the system's. Endpoints without a scheme then use TLS.
    pub fn ca(mut self, file: impl Into<PathBuf>) -> Self {
        self.files.authorities = Some(file.into());
        self
    }

    /// Presents this client certificate, and reloads it when it is renewed. Endpoints without a scheme then use TLS.
    pub fn certificate(mut self, certificate: impl Into<PathBuf>, key: impl Into<PathBuf>) -> Self {
        (self.files.certificate, self.files.key) = (Some(certificate.into()), Some(key.into()));
        self
    }

    /// Uses these TLS settings instead of any files. [`ClientTls::from_config`] takes a configuration of rustls.
    /// Endpoints without a scheme then use TLS.
    pub fn tls(self, tls: ClientTls) -> Self {
        Self { tls: Some(AssertUnwindSafe(tls)), ..self }
    }

    /// Sets how long a call keeps trying, on all members together. The default is 10 seconds, the limit 5 minutes.
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Creates the client.
    ///
    /// # Errors
    /// [`Error::Invalid`] if a setting is not valid, a file cannot be used, or credentials would go unencrypted to an
    /// endpoint on another host that has no scheme.
    pub fn build(self) -> Result<Tenure> {
        if self.timeout.is_zero() || self.timeout > TIMEOUT_MAX {
            return Err(Error::invalid("`timeout` must be more than zero, and at most 5 minutes"));
        }
        if self.namespace.as_deref() == Some("") {
            return Err(Error::invalid("`namespace` is empty: name one, such as `default`, or leave it out"));
        }
        if self.endpoints.contains('@') {
            return Err(Error::invalid("an endpoint cannot contain a user name: use `Builder::user` or TENURE_USER"));
        }
        let texts = self.endpoints.split(',').map(str::trim).filter(|text| !text.is_empty());
        let (endpoints, files) = match &self.tls {
            Some(tls) => (texts.map(|text| Endpoint::parse_with_tls(text, tls)).collect(), ClientFiles::default()),
            None => (Endpoint::parse_all(texts, &self.files), self.files),
        };
        let (endpoints, credentials) = (endpoints?, self.credentials?);
        // `Client::new` checks this too, but its error names the option of the command line.
        if !credentials.is_anonymous() {
            http::check_credentials_allowed(&endpoints, "`Builder::ca` (TENURE_CA)")?;
        }
        let inherited_fences = self.inherited.select(&format_scope(self.namespace.as_deref(), &self.endpoints)).into();
        let http = http::Client::new(Options {
            endpoints,
            timeout: self.timeout,
            send_timeout: false,
            credentials,
            namespace: self.namespace,
        })?;
        Ok(Tenure { http: http.follow_tls_files(&files), timeout: self.timeout, fences: Vec::new(), inherited_fences })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from_variables(variables: &[(&str, &str)]) -> Result<Tenure> {
        let lookup =
            |name: &str| variables.iter().find(|(known, _)| *known == name).map(|(_, value)| (*value).to_owned());
        Builder::from_variables(lookup)?.build()
    }

    #[test]
    fn settings_come_from_the_variables_of_the_command_line() {
        let t = from_variables(&[]).unwrap();
        assert_eq!(
            (t.http.endpoints()[0].base_url(), t.http.credentials().is_anonymous()),
            ("http://127.0.0.1:2379", true)
        );
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, b"\xff\xfep\0:\0w\0\r\0\n\0").unwrap();
        let from_file = [("TENURE_USER", "ann"), ("TENURE_PASSWORD_FILE", file.path().to_str().unwrap())];
        for variables in [&from_file[..], &[("TENURE_USER", "ann:p:w")]] {
            assert_eq!(
                from_variables(variables).unwrap().http.credentials().authorization(),
                Some("Basic YW5uOnA6dw==")
            );
        }
        let t = from_variables(&[("TENURE_ENDPOINTS", "a, b:1,"), ("TENURE_NAMESPACE", "team")]).unwrap();
        assert_eq!((t.http.endpoints().len(), t.http.namespace()), (2, Some("team")));
    }

    #[test]
    fn empty_settings_are_refused() {
        for name in ["ENDPOINTS", "NAMESPACE", "TOKEN", "TOKEN_FILE", "USER", "PASSWORD_FILE", "CA", "CERT", "KEY_FILE"]
        {
            let name = format!("TENURE_{name}");
            let error = from_variables(&[(&name, "")]).unwrap_err();
            assert!(error.to_string().starts_with(&format!("{name} is set but empty")), "{error}");
        }
        let builder = || Tenure::builder("localhost");
        for empty in [
            builder().namespace(""),
            builder().token(""),
            builder().user("", "pw"),
            builder().ca(""),
            Tenure::builder(""),
        ] {
            assert!(matches!(empty.build(), Err(Error::Invalid(_))));
        }
    }

    #[test]
    fn credentials_go_to_another_host_in_plain_text_only_with_http() {
        let logins: [fn(Builder) -> Builder; 3] = [
            |builder| builder.user("ann", "canary"),
            |builder| builder.token("canary"),
            |builder| builder.token_fn(async || Ok::<_, String>("canary".to_owned())),
        ];
        for log_in in logins {
            let Err(Error::Invalid(refusal)) = log_in(Tenure::builder("localhost,db1")).build() else { panic!() };
            let refusal = refusal.to_string();
            assert!(["https://db1:2379", "Builder::ca", "http://db1:2379"].iter().all(|fix| refusal.contains(fix)));
            log_in(Tenure::builder("localhost,http://db1,https://db2")).build().unwrap();
            log_in(Tenure::builder("db1")).tls(ClientTls::with_no_roots().unwrap()).build().unwrap();
        }
        Tenure::connect("db1").unwrap();
    }

    #[test]
    fn invalid_settings_are_refused_without_showing_secrets() {
        for variables in [
            &[("TENURE_USER", "ann")][..],
            &[("TENURE_USER", "ann:canary"), ("TENURE_TOKEN", "canary")],
            &[("TENURE_TOKEN", "canary canary")],
            &[("TENURE_ENDPOINTS", "http://ann:canary@host")],
            &[("TENURE_ENDPOINTS", "http://ann:canary,canary@host")],
            &[("TENURE_ENDPOINTS", ",")],
            &[("TENURE_CA", "no-such-file")],
        ] {
            let error = from_variables(variables).unwrap_err();
            assert!(
                matches!(error, Error::Invalid(_)) && !format!("{error} {error:?}").contains("canary"),
                "{error:?}"
            );
        }
        let builder = Tenure::builder("ann:canary@host").token("canary");
        assert!(!format!("{builder:?}").contains("canary"));
        assert!(Tenure::builder("host").timeout(Duration::MAX).build().is_err());
    }
}
