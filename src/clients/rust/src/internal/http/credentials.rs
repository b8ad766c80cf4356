//! The credentials that a request is sent with.
//!
//! Invariant: secrets leave the process only in requests. `Debug` and errors do not show them.

use super::{Error, run_detached};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use reqwest::header::HeaderValue;
use std::fmt;
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::files::read_text_from;
use tenure_dial::internal::trim_file_password;

/// More than any token that a member accepts.
const FILE_BYTES_MAX: u64 = 64 << 10;
/// Renewing a saved login can take a request to an identity provider.
const READ_AGAIN_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Default)]
pub struct Credentials {
    user: Option<String>,
    header: Option<HeaderValue>,
    namespace: Option<String>,
    /// The wrappers keep `Builder`, which holds this type, `UnwindSafe`.
    token_source: Option<Arc<AssertUnwindSafe<TokenSource>>>,
    origin: Option<Arc<AssertUnwindSafe<Origin>>>,
}

/// Where the credentials came from. They are read there again when a member refuses them, and no sooner. So a new
/// password can be put into its file before it is valid.
struct Origin {
    read: Box<dyn Fn() -> Option<Credentials> + Send + Sync>,
    is_file: bool,
    /// What the last reading has found, if that differs from the first.
    replacement: Mutex<Option<HeaderValue>>,
    /// Held during a reading, so that one which hangs occupies only one thread.
    turn: Arc<tokio::sync::Mutex<()>>,
}

type TokenSource = Box<dyn Fn() -> BoxFuture<'static, Result<String, String>> + Send + Sync>;

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match (&self.user, &self.header) {
            (None, None) if self.token_source.is_none() => "Nobody",
            (None, _) => "Token(…)",
            (Some(_), _) => "Password(…)",
        })
    }
}

impl Credentials {
    /// Creates credentials with only a user name. That is enough to print a request, but not to send it.
    #[must_use]
    pub fn from_user_name(user: impl Into<String>) -> Self {
        Self { user: Some(user.into()), ..Self::default() }
    }

    /// # Errors
    /// The name is empty or contains a colon, which HTTP Basic authentication cannot carry.
    pub fn from_password(user: &str, password: &str) -> Result<Self, Error> {
        if user.is_empty() || user.contains(':') {
            return Err(Error::Usage("a user name must not be empty or contain a colon".to_owned()));
        }
        let encoded = BASE64_STANDARD.encode(format!("{user}:{password}"));
        let header = sensitive_header(&format!("Basic {encoded}"), "a password")?;
        Ok(Self { user: Some(user.to_owned()), header: Some(header), ..Self::default() })
    }

    /// # Errors
    /// The token is empty or has characters other than visible ASCII.
    pub fn from_token(token: &str) -> Result<Self, Error> {
        if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err(Error::Usage(
                "a token must not be empty, and may contain only visible ASCII characters".to_owned(),
            ));
        }
        let header = sensitive_header(&format!("Bearer {token}"), "a token")?;
        Ok(Self { header: Some(header), ..Self::default() })
    }

    /// Sets the namespace, for requests that have no query to carry it, such as gRPC calls.
    #[must_use]
    pub fn with_namespace(self, namespace: Option<String>) -> Self {
        Self { namespace, ..self }
    }

    #[must_use]
    pub fn namespace(&self) -> Option<&str> {
        self.namespace.as_deref()
    }

    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        self.user.is_none() && self.header.is_none() && self.token_source.is_none()
    }

    pub(crate) fn from_token_source(source: TokenSource) -> Self {
        Self { token_source: Some(Arc::new(AssertUnwindSafe(source))), ..Self::default() }
    }

    pub(super) fn has_token_source(&self) -> bool {
        self.token_source.is_some()
    }

    /// Whether waiting can help after a refusal. A revoked token stays revoked.
    pub(super) fn may_be_accepted_later(&self) -> bool {
        self.user.is_some() || self.has_token_source() || self.origin.as_ref().is_some_and(|origin| origin.is_file)
    }

    fn with_origin(self, is_file: bool, read: impl Fn() -> Option<Self> + Send + Sync + 'static) -> Self {
        let origin = Origin { read: Box::new(read), is_file, replacement: Mutex::default(), turn: Arc::default() };
        Self { origin: Some(Arc::new(AssertUnwindSafe(origin))), ..self }
    }

    /// Only a regular file can be read twice. Reading a pipe again would block.
    fn with_file(self, path: &Path, parse: impl Fn(&str) -> Result<Self, Error> + Send + Sync + 'static) -> Self {
        let Some(path) = std::path::absolute(path).ok().filter(|path| path.is_file()) else { return self };
        // The file is empty for a moment while it is written.
        self.with_origin(true, move || parse(&read_file(&path).ok().filter(|text| !text.trim().is_empty())?).ok())
    }

    /// Keeps the present credentials if their origin has no usable ones.
    pub(super) async fn read_again(&self) {
        let Some(origin) = self.origin.clone() else { return };
        let (turns, first) = (Arc::clone(&origin.turn), self.header.clone());
        let reading = async {
            let turn = Arc::clone(&turns).lock_owned().await;
            run_detached(move || {
                if let Some(header) = (origin.read)().map(|found| found.header) {
                    *origin.replacement.lock() = header.filter(|header| Some(header) != first.as_ref());
                }
                drop(turn);
            })
            .ok();
            drop(turns.lock().await);
        };
        tokio::time::timeout(READ_AGAIN_TIMEOUT, reading).await.ok();
    }

    pub(super) async fn fetch_authorization(&self, timeout: Duration) -> Result<Option<HeaderValue>, String> {
        let Some(source) = &self.token_source else { return Ok(self.authorization_header()) };
        let token = tokio::time::timeout(timeout, (source.0)()).await.unwrap_or_else(|_| Err("timed out".to_owned()));
        let fresh = token.and_then(|token| Self::from_token(token.trim()).map_err(|error| error.to_string()));
        Ok(fresh.map_err(|why| format!("the token function failed: {why}"))?.header)
    }

    pub(super) fn authorization_header(&self) -> Option<HeaderValue> {
        let replacement = self.origin.as_ref().and_then(|origin| origin.replacement.lock().clone());
        replacement.or_else(|| self.header.clone())
    }

    /// Returns the value of the `Authorization` header, for callers that build their own requests. It does not change
    /// when the credentials are read again.
    #[must_use]
    pub fn authorization(&self) -> Option<&str> {
        self.header.as_ref().and_then(|header| header.to_str().ok())
    }

    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.user.as_deref()
    }

    /// Makes a refusal read the password from this file again.
    #[must_use]
    pub fn follow_password_file(self, path: &Path) -> Self {
        let user = self.user.clone().unwrap_or_default();
        self.with_file(path, move |text| Self::from_password(&user, trim_file_password(text)))
    }

    /// Makes a refusal call `read`, on a thread that may block.
    #[must_use]
    pub fn follow_saved_login(self, read: impl Fn() -> Option<Self> + Send + Sync + 'static) -> Self {
        self.with_origin(false, read)
    }

    /// Reads a token from this file, now and after each refusal.
    pub fn from_token_file(path: &Path) -> Result<Self, Error> {
        let parse = |text: &str| Self::from_token(text.trim());
        let token = read_file(path)
            .map_err(|error| error.to_string())
            .and_then(|text| parse(&text).map_err(|error| error.to_string()));
        Ok(token.map_err(|why| Error::Usage(format!("token file {}: {why}", path.display())))?.with_file(path, parse))
    }
}

fn read_file(path: &Path) -> std::io::Result<String> {
    read_text_from(std::fs::File::open(path)?, FILE_BYTES_MAX)
}

fn sensitive_header(text: &str, what: &str) -> Result<HeaderValue, Error> {
    // Discard the header's own error, which could reveal the secret.
    let mut header = HeaderValue::from_str(text).map_err(|_| Error::Usage(format!("{what} that cannot be sent")))?;
    header.set_sensitive(true);
    Ok(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_sent_in_the_header_but_never_printed() {
        let ann = Credentials::from_password("ann", "p:w").unwrap();
        assert_eq!(ann.authorization(), Some("Basic YW5uOnA6dw=="));
        assert_eq!(format!("{ann:?}"), "Password(…)");
        let token = Credentials::from_token("abc.1").unwrap();
        assert_eq!(token.authorization(), Some("Bearer abc.1"));
        assert!(!format!("{token:?}{:?}", token.authorization_header()).contains("abc"));
        assert_eq!(Credentials::default().authorization(), None);
        assert_eq!(Credentials::from_user_name("a b").authorization(), None);
    }

    #[tokio::test]
    async fn file_is_read_again_unless_it_is_empty_or_gone() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "\u{feff}first\r\n").unwrap();
        let token = Credentials::from_token_file(file.path()).unwrap();
        for (text, expected) in [("second\n", "second"), ("", "second"), ("a b", "second"), ("first", "first")] {
            std::fs::write(&file, text).unwrap();
            token.read_again().await;
            assert_eq!(token.authorization_header().unwrap(), format!("Bearer {expected}"), "{text:?}");
        }
        drop(file);
        token.read_again().await;
        assert_eq!(token.authorization_header().unwrap(), "Bearer first");
    }

    #[test]
    fn invalid_credentials_are_rejected_without_revealing_them() {
        for wrong in [Credentials::from_password("", "canary"), Credentials::from_password("a:b", "canary")] {
            assert!(!wrong.unwrap_err().to_string().contains("canary"));
        }
        for wrong in ["", "canary token", "canary\n", "canäry"] {
            assert!(!Credentials::from_token(wrong).unwrap_err().to_string().contains("can"));
        }
        assert!(Credentials::from_password("ann", "ü\n\0").is_ok());
    }
}
