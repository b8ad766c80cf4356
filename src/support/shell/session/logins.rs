//! The tokens that `tenure login` stores in `~/.config/tenure/logins.json`, each for the endpoint and namespace that
//! issued it.
//!
//! Invariants: only its owner can read the file, and it is always complete. A token is never sent to another endpoint,
//! and a namespace's token never to the default namespace. An identity provider's token is renewed before it expires,
//! by one process at a time, because a refresh token may be valid only once. A token that a new login replaces is kept for
//! `logout`. It is not ended earlier, because running commands would lose their locks or go on as another user.

use super::context::config_dir;
use crate::client::{Credentials, Endpoint, oidc};
use crate::exit::CliError;
use crate::runtime::block_on;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::ErrorKind;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use tenure_dial::internal::replace_file;
use tenure_env::{Clock as _, SystemClock};

type Logins = BTreeMap<String, Login>;

/// The endpoints and namespace that a login applies to.
#[derive(Debug, Clone, Copy)]
pub struct LoginScope<'a> {
    pub endpoints: &'a [Endpoint],
    pub namespace: Option<&'a str>,
}

impl LoginScope<'_> {
    /// Returns the login's keys in the file. A space is a safe separator, since URLs contain none.
    fn file_keys(self) -> impl Iterator<Item = String> {
        let namespace = self.namespace.filter(|name| *name != "default");
        self.endpoints.iter().map(move |endpoint| match namespace {
            Some(name) => format!("{} {name}", endpoint.base_url()),
            None => endpoint.base_url().to_owned(),
        })
    }
}

/// How many replaced tokens are kept for an endpoint and namespace. Older ones are left to expire.
const FORMER_TOKENS_MAX: usize = 32;

/// Returns the keys of the tokens that the login with this key has replaced, newest first.
fn list_former_keys(key: &str) -> impl DoubleEndedIterator<Item = String> {
    (1..=FORMER_TOKENS_MAX).map(move |age| format!("former-{age}:{key}"))
}

/// A token is renewed when it has fewer seconds left than this.
const RENEW_MARGIN_S: u64 = 30;

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Login {
    /// A token issued by the cluster itself.
    Token(String),
    /// A token issued by an identity provider.
    Issued { token: String, refresh_token: Option<String>, issuer: String, client_id: String },
}

impl Login {
    pub fn token(&self) -> &str {
        match self {
            Self::Token(token) | Self::Issued { token, .. } => token,
        }
    }

    /// Checks whether the token is about to expire and can be renewed.
    fn needs_renewal(&self) -> bool {
        let now = SystemClock::new().wall_ms() / 1000;
        matches!(self, Self::Issued { token, refresh_token: Some(_), .. } if oidc::parse_token_expiry(token).is_some_and(|end| end < now + RENEW_MARGIN_S))
    }

    /// Renews the login at its provider if it is about to expire. Otherwise returns it unchanged.
    async fn renew_if_needed(self) -> Result<Self, CliError> {
        match &self {
            Self::Issued { refresh_token: Some(refresh), issuer, client_id, .. } if self.needs_renewal() => {
                let provider = oidc::Provider::discover(issuer, client_id).await?;
                let again = |error| CliError::from(error).with_hint("log in again: tenure login --oidc".to_owned());
                let tokens = provider.refresh_tokens(refresh).await.map_err(again)?;
                let (issuer, client_id) = (issuer.clone(), client_id.clone());
                Ok(Self::Issued { token: tokens.id_token, refresh_token: tokens.refresh_token, issuer, client_id })
            }
            _ => Ok(self),
        }
    }
}

fn logins_file_path() -> Option<PathBuf> {
    Some(config_dir()?.join("logins.json"))
}

fn file_error(path: &Path, error: &std::io::Error) -> CliError {
    CliError::io(&path.display().to_string(), error)
}

fn load(path: &Path) -> Result<Logins, CliError> {
    match std::fs::read(path) {
        Ok(text) => serde_json::from_slice(&text).map_err(|error| {
            let problem = format!("{}: {error}", path.display());
            CliError::other(problem).with_hint("remove the file, and log in again".to_owned())
        }),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Logins::new()),
        Err(error) => Err(file_error(path, &error)),
    }
}

/// Returns the login for these endpoints, if they all have the same one.
fn find_shared_login(logins: &Logins, of: LoginScope<'_>) -> Option<Login> {
    let mut found = of.file_keys().map(|key| logins.get(&key));
    let first = found.next()??;
    found.all(|other| other == Some(first)).then(|| first.clone())
}

/// Returns the stored credentials, renewed if necessary. A namespace without a login falls back to the cluster's.
pub(crate) fn load_credentials(wanted: LoginScope<'_>) -> Result<Credentials, CliError> {
    for scope in [wanted, LoginScope { namespace: None, ..wanted }] {
        let Some(first) = read_credentials(scope)? else { continue };
        // After a refusal, there is no fallback. Otherwise a logout would give a running command the cluster's login.
        let (endpoints, namespace) = (scope.endpoints.to_vec(), scope.namespace.map(str::to_owned));
        return Ok(first.follow_saved_login(move || {
            read_credentials(LoginScope { endpoints: &endpoints, namespace: namespace.as_deref() }).ok()?
        }));
    }
    Ok(Credentials::default())
}

fn read_credentials(scope: LoginScope<'_>) -> Result<Option<Credentials>, CliError> {
    let Some(path) = logins_file_path() else { return Ok(None) };
    let Some(login) = find_shared_login(&load(&path)?, scope) else { return Ok(None) };
    let login = if login.needs_renewal() { renew_under_lock(&path, scope)? } else { login };
    Ok(Some(Credentials::from_token(login.token())?))
}

/// Returns the namespaces that have a login for these endpoints.
pub fn list_namespaces(endpoints: &[Endpoint]) -> Vec<String> {
    let logins = logins_file_path().and_then(|path| load(&path).ok()).unwrap_or_default();
    let is_here = |url: &str| endpoints.first().is_some_and(|endpoint| endpoint.base_url() == url);
    logins
        .keys()
        .filter_map(|key| key.split_once(' '))
        .filter(|(url, _)| is_here(url))
        .map(|(_, name)| name.to_owned())
        .collect()
}

/// Renews a login under a file lock. It reads the file again first, since another process may have just renewed it.
fn renew_under_lock(path: &Path, of: LoginScope<'_>) -> Result<Login, CliError> {
    let lock = File::options().write(true).create(true).truncate(false).mode(0o600).open(path.with_extension("lock"));
    let lock = lock.map_err(|error| file_error(path, &error))?;
    flock(&lock, FlockOperation::LockExclusive).map_err(|error| file_error(path, &error.into()))?;
    let Some(login) = find_shared_login(&load(path)?, of) else {
        return Err(CliError::other("you were logged out while this command was running; log in again".to_owned()));
    };
    let renewed = block_on(login.renew_if_needed())?;
    store(of, &renewed)?;
    Ok(renewed)
}

/// A stored login, and where it applies.
pub struct SavedLogin {
    pub login: Login,
    pub endpoints: Vec<Endpoint>,
    pub namespace: Option<String>,
}

/// Returns every login that any of these endpoints has, after those that it has replaced. A namespace without a login falls back to the cluster's.
pub fn list_saved(wanted: LoginScope<'_>) -> Result<Vec<SavedLogin>, CliError> {
    let logins = logins_file_path().map_or_else(|| Ok(Logins::new()), |path| load(&path))?;
    let is_saved = |key: String| logins.contains_key(&key);
    let has_own = wanted.file_keys().any(|key| list_former_keys(&key).any(is_saved) || is_saved(key));
    let scope = if has_own { wanted } else { LoginScope { namespace: None, ..wanted } };
    let mut found: Vec<SavedLogin> = Vec::new();
    let with_former = |(endpoint, key): (_, String)| {
        let keys: Vec<_> = list_former_keys(&key).rev().chain([key.clone()]).collect();
        keys.into_iter().map(move |key| (endpoint, key))
    };
    for (endpoint, key) in scope.endpoints.iter().zip(scope.file_keys()).flat_map(with_former) {
        let Some(login) = logins.get(&key) else { continue };
        match found.iter_mut().find(|saved| saved.login == *login) {
            Some(saved) => saved.endpoints.push(endpoint.clone()),
            None => found.push(SavedLogin {
                login: login.clone(),
                endpoints: vec![endpoint.clone()],
                namespace: scope.namespace.map(str::to_owned),
            }),
        }
    }
    Ok(found)
}

/// Stores a new login for these endpoints. An identity provider's token is not kept, because no member can end it.
pub fn replace(of: LoginScope<'_>, login: &Login) -> Result<(), CliError> {
    edit_file(|logins| {
        for key in of.file_keys() {
            let replaced = logins.insert(key.clone(), login.clone()).filter(|former| matches!(former, Login::Token(_)));
            replaced.and_then(|newest| list_former_keys(&key).try_fold(newest, |newer, key| logins.insert(key, newer)));
        }
    })
}

/// Stores a renewed login.
fn store(of: LoginScope<'_>, login: &Login) -> Result<(), CliError> {
    edit_file(|logins| logins.extend(of.file_keys().map(|key| (key, login.clone()))))
}

/// Removes a login from all endpoints that have it.
pub fn remove(login: &Login) -> Result<(), CliError> {
    edit_file(|logins| logins.retain(|_, stored| stored != login))
}

fn edit_file(edit: impl FnOnce(&mut Logins)) -> Result<(), CliError> {
    let Some(path) = logins_file_path() else {
        return Err(CliError::Usage("cannot store the token: set HOME or XDG_CONFIG_HOME".to_owned()));
    };
    let mut logins = load(&path)?;
    edit(&mut logins);
    let text = serde_json::to_vec_pretty(&logins).map_err(|error| CliError::other(error.to_string()))?;
    let temp_path = path.with_extension(format!("{}.new", std::process::id()));
    std::fs::create_dir_all(path.parent().unwrap_or(Path::new(".")))
        .and_then(|()| replace_file(&path, &temp_path, 0o600, &text))
        .map_err(|error| file_error(&path, &error))
}
