//! Verifies tokens from a company's identity provider (OpenID Connect).
//!
//! Invariants: the keys in use are those fetched last; an outage of the provider removes no keys. A token signed by an
//! unknown key triggers a fetch and waits for it.

use super::{Bearer, Rules, crypto, reject_token, validate_time_claims};
use futures_util::future::BoxFuture;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Validation, decode, decode_header};
use serde_json::{Map, Value};
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_model::auth::qualified_names::SEPARATOR;
use tenure_model::{AuthRefusal, Caller, limits};
use tokio::sync::{Notify, watch};

/// How long a request waits for the provider's keys to be fetched.
const KEY_FETCH_WAIT: Duration = Duration::from_secs(4);

/// Calls the provider.
pub trait ProviderClient: std::fmt::Debug + Send + Sync {
    fn fetch_discovery_document(&self) -> BoxFuture<'_, Result<Value, String>>;
    fn post_form<'a>(&'a self, url: &'a str, form: &'a [(&'a str, &'a str)]) -> BoxFuture<'a, Result<Value, String>>;
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    pub issuer: String,
    /// The accepted audiences. `tenure login` uses the first as its client id.
    pub client_ids: Vec<String>,
    /// The claim that holds the user's name.
    pub user_claim: String,
    /// A prefix for that name, so that it cannot be mistaken for one of the store's own users.
    pub user_prefix: String,
    pub rules: Rules,
}

#[derive(Debug, Clone)]
struct Key {
    id: Option<String>,
    /// The only algorithm that this key may be used with, if it names one.
    algorithm: Option<Algorithm>,
    key: DecodingKey,
}

/// The keys that a provider signs with.
#[derive(Debug, Clone, Default)]
pub struct ProviderKeys(Arc<Vec<Key>>);

impl Key {
    fn from_jwk(jwk: &Jwk) -> Option<Self> {
        let signs =
            jwk.common.public_key_use.as_ref().is_none_or(|to| *to == jsonwebtoken::jwk::PublicKeyUse::Signature);
        let key = DecodingKey::from_jwk(jwk).ok()?;
        // A published HMAC key is not secret, so it must not verify tokens.
        let is_public = key.family() != AlgorithmFamily::Hmac;
        let algorithm = match &jwk.common.key_algorithm {
            Some(named) => Some(Algorithm::from_str(&named.to_string()).ok()?),
            None => None,
        };
        (signs && is_public).then(|| Self { id: jwk.common.key_id.clone(), algorithm, key })
    }

    fn may_have_signed(&self, algorithm: Algorithm, id: Option<&str>) -> bool {
        self.key.family() == algorithm.family()
            && self.algorithm.is_none_or(|own| own == algorithm)
            && (id.is_none() || self.id.is_none() || self.id.as_deref() == id)
    }
}

impl FromStr for ProviderKeys {
    type Err = String;

    /// Parses a key set as served at `jwks_uri`.
    fn from_str(text: &str) -> Result<Self, String> {
        let set: JwkSet = serde_json::from_str(text).map_err(|error| format!("not a valid key set (JWKS): {error}"))?;
        let keys: Vec<Key> = set.keys.iter().filter_map(Key::from_jwk).collect();
        if keys.is_empty() { Err("the key set contains no signing key".to_owned()) } else { Ok(Self(Arc::new(keys))) }
    }
}

#[derive(Debug)]
pub struct Provider {
    settings: Settings,
    /// The scopes that a sign-in asks for. If there are none, it asks for the usual ones that the provider supports.
    pub scopes: Vec<String>,
    /// The current keys. Receivers are notified after every fetch, even a failed one.
    keys: watch::Sender<ProviderKeys>,
    refresh_requested: Notify,
    pub(super) http_client: OnceLock<Box<dyn ProviderClient>>,
}

impl Provider {
    #[must_use]
    pub fn new(settings: Settings) -> Self {
        crypto::install_provider();
        Self {
            settings,
            scopes: Vec::new(),
            keys: watch::channel(ProviderKeys::default()).0,
            refresh_requested: Notify::new(),
            http_client: OnceLock::new(),
        }
    }

    #[must_use]
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Waits until a token arrives that is signed by an unknown key.
    pub async fn wait_for_refresh_request(&self) {
        self.refresh_requested.notified().await;
    }

    /// Stores the result of fetching the provider's keys. `None` means that the fetch failed, and keeps the current
    /// keys.
    pub fn store_fetched_keys(&self, found: Option<ProviderKeys>) {
        self.keys.send_modify(|keys| {
            if let Some(found) = found {
                *keys = found;
            }
        });
    }

    /// Verifies a token and returns its bearer.
    ///
    /// # Errors
    /// `Unacceptable`, with the reason.
    pub(in crate::auth) async fn verify_token(&self, token: &str, now_ms: u64) -> Result<Bearer, AuthRefusal> {
        let Ok(header) = decode_header(token) else {
            return reject_token("it is not a JWT, or its algorithm is unknown");
        };
        let id = header.kid.as_deref();
        if header.alg.family() == AlgorithmFamily::Hmac {
            return reject_token("a provider's token must be signed by a key, not by a secret");
        }
        let mut looks = self.keys.subscribe();
        let knows = |keys: &ProviderKeys| keys.0.iter().any(|key| key.may_have_signed(header.alg, id));
        if !knows(&looks.borrow_and_update()) {
            self.refresh_requested.notify_one();
            // Whether or not the fetch succeeds, continue with the keys known afterwards.
            tokio::time::timeout(KEY_FETCH_WAIT, looks.changed()).await.ok();
        }
        let keys = looks.borrow().clone();
        let mut validation = Validation::new(header.alg);
        validation.set_issuer(&[&self.settings.issuer]);
        validation.set_audience(&self.settings.client_ids);
        validation.set_required_spec_claims(&["iss", "aud"]);
        validation.validate_exp = false;
        for key in keys.0.iter().filter(|key| key.may_have_signed(header.alg, id)) {
            let claims = match decode::<Map<String, Value>>(token, &key.key, &validation) {
                Ok(token) => token.claims,
                Err(error) => match error.kind() {
                    ErrorKind::InvalidSignature => continue,
                    ErrorKind::InvalidIssuer => return reject_token("it was issued by another provider (`iss`)"),
                    ErrorKind::InvalidAudience => return reject_token("it was issued for another client (`aud`)"),
                    other => return reject_token(format!("{other:?}")),
                },
            };
            let ends_ms = validate_time_claims(&claims, now_ms)?;
            let caller =
                Caller::External { name: self.read_user_name(&claims)?, roles: self.map_claims_to_roles(&claims)? };
            return Ok(Bearer { caller, ends_ms: Some(ends_ms) });
        }
        reject_token("it is not signed by any of the provider's keys")
    }

    fn read_user_name(&self, claims: &Map<String, Value>) -> Result<String, AuthRefusal> {
        let Settings { user_claim: claim, user_prefix: prefix, .. } = &self.settings;
        let Some(name) = claims.get(claim).and_then(Value::as_str).filter(|name| !name.is_empty()) else {
            return reject_token(format!("it has no user name (`{claim}`)"));
        };
        if super::rules::is_marked_unverified(claims, claim) {
            return reject_token(format!("its email address was never verified (`{claim}_verified`)"));
        }
        let name = format!("{prefix}{name}");
        if name.len() > limits::AUTH_NAME_BYTES_MAX { reject_token("its user name is too long") } else { Ok(name) }
    }

    fn map_claims_to_roles(&self, claims: &Map<String, Value>) -> Result<Vec<String>, AuthRefusal> {
        let roles = self.settings.rules.map_to_roles(claims);
        let count = roles.iter().filter(|role| !role.contains(SEPARATOR)).count();
        if count > ROLES_MAX {
            return reject_token(format!("its claims give {count} roles, but the limit is {ROLES_MAX}"));
        }
        Ok(roles)
    }
}

/// Roles are limited because they are sent with every proposal.
const ROLES_MAX: usize = 64;
