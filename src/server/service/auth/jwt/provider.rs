//! Verifies tokens from a company's identity provider (OpenID Connect).
//!
//! Invariants: the keys in use are those fetched last; an outage of the provider removes no keys. A token signed by an
//! unknown key triggers a fetch and waits for it. If that fails, the token is neither accepted nor rejected.

use super::{Bearer, Rules, crypto, reject_token, validate_time_claims};
use futures_util::future::BoxFuture;
use jsonwebtoken::errors::ErrorKind;
use jsonwebtoken::jwk::{Jwk, JwkSet};
use jsonwebtoken::{Algorithm, AlgorithmFamily, DecodingKey, Header, Validation, decode, decode_header};
use serde_json::{Map, Value};
use std::str::FromStr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_model::auth::qualified_names::SEPARATOR;
use tenure_model::{AuthRefusal, Caller, Failure, Why, limits};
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
    /// The other clients that a token may be issued to. They are no audiences, or their own tokens would count too.
    pub authorized_parties: Vec<String>,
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

#[derive(Debug, Clone, Default)]
struct KnownKeys {
    keys: ProviderKeys,
    /// Whether the latest fetch has failed, so that the provider may have others by now.
    may_be_outdated: bool,
}

#[derive(Debug)]
pub struct Provider {
    settings: Settings,
    /// The scopes that a sign-in asks for. If there are none, it asks for the usual ones that the provider supports.
    pub scopes: Vec<String>,
    /// The current keys. Receivers are notified after every fetch, even a failed one.
    keys: watch::Sender<KnownKeys>,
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
            keys: watch::channel(KnownKeys::default()).0,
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
        self.keys.send_modify(|known| match found {
            Some(keys) => *known = KnownKeys { keys, may_be_outdated: false },
            None => known.may_be_outdated = true,
        });
    }

    /// Lets the waiting requests go on with the result of the latest fetch.
    pub fn skip_fetch(&self) {
        self.keys.send_modify(|_| {});
    }

    /// Verifies a token and returns its bearer.
    ///
    /// # Errors
    /// `Unacceptable`, with the reason. `ProviderUnreachable` if only the provider could tell.
    pub(in crate::auth) async fn verify_token(&self, token: &str, now_ms: u64) -> Result<Bearer, Failure> {
        let header = read_header(token)?;
        let keys = self.find_keys_for(&header).await?;
        Ok(self.verify_with_keys(token, &header, &keys, now_ms)?)
    }

    async fn find_keys_for(&self, header: &Header) -> Result<ProviderKeys, Failure> {
        let mut updates = self.keys.subscribe();
        let has_key =
            |known: &KnownKeys| known.keys.0.iter().any(|key| key.may_have_signed(header.alg, header.kid.as_deref()));
        let mut has_timed_out = false;
        if !has_key(&updates.borrow_and_update()) {
            self.refresh_requested.notify_one();
            has_timed_out = tokio::time::timeout(KEY_FETCH_WAIT, updates.changed()).await.is_err();
        }
        let known = updates.borrow().clone();
        // A client gives up its token after a refusal, but retries after this.
        if !has_key(&known) && (has_timed_out || known.may_be_outdated) {
            return Err(Failure::not_proposed(Why::ProviderUnreachable));
        }
        Ok(known.keys)
    }

    fn verify_with_keys(
        &self,
        token: &str,
        header: &Header,
        keys: &ProviderKeys,
        now_ms: u64,
    ) -> Result<Bearer, AuthRefusal> {
        let id = header.kid.as_deref();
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
            self.check_purpose(&claims)?;
            let caller =
                Caller::External { name: self.read_user_name(&claims)?, roles: self.map_claims_to_roles(&claims)? };
            return Ok(Bearer { caller, ends_ms: Some(ends_ms) });
        }
        reject_token("it is not signed by any of the provider's keys")
    }

    fn check_purpose(&self, claims: &Map<String, Value>) -> Result<(), AuthRefusal> {
        // Logout tokens and other security events (RFC 8417) have this claim, even if their header has no type.
        if claims.get("events").is_some_and(Value::is_object) {
            return reject_token("it reports an event, such as a logout, and is no login (`events`)");
        }
        let Settings { client_ids, authorized_parties, .. } = &self.settings;
        match claims.get("azp").and_then(Value::as_str) {
            Some(client) if !client_ids.iter().chain(authorized_parties).any(|known| known == client) => {
                reject_token(format!(
                    "it was issued to another client (`azp`): to accept it, add {client:?} to --oidc-authorized-parties"
                ))
            }
            _ => Ok(()),
        }
    }

    fn read_user_name(&self, claims: &Map<String, Value>) -> Result<String, AuthRefusal> {
        let Settings { user_claim: claim, user_prefix: prefix, .. } = &self.settings;
        let Some(name) = claims.get(claim).and_then(Value::as_str).filter(|name| !name.is_empty()) else {
            return reject_token(format!("it has no user name (`{claim}`)"));
        };
        if super::rules::is_marked_unverified(claims, claim) {
            return reject_token(format!("its email address was never verified (`{claim}_verified` or `xms_edov`)"));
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

fn read_header(token: &str) -> Result<Header, AuthRefusal> {
    let Ok(header) = decode_header(token) else {
        return reject_token("it is not a JWT, or its algorithm is unknown");
    };
    if header.alg.family() == AlgorithmFamily::Hmac {
        return reject_token("a provider's token must be signed by a key, not by a secret");
    }
    // A type such as `logout+jwt` names a purpose (RFC 8725). Only ID tokens and access tokens identify a caller.
    let kind = header.typ.as_deref().unwrap_or_default().to_ascii_lowercase();
    match kind.trim_start_matches("application/").strip_suffix("+jwt") {
        None | Some("at" | "id" | "id_token") => Ok(header),
        Some(_) => reject_token("it is neither an ID token nor an access token (`typ`)"),
    }
}

/// Roles are limited because they are sent with every proposal.
const ROLES_MAX: usize = 64;
