//! Creates and revokes tokens, finds their users, and decides when a use has to be recorded.
//!
//! Invariants: after each use a token stays valid for at least the promised time; many uses cause one renewal. It is
//! therefore issued for longer than promised, and renewed while more than the promised time is left.

use super::jwt::{self, Bearer};
use super::open_tokens::OpenTokens;
use super::password::random_bytes;
use super::{AUTHENTICATE_TIMEOUT, reject_auth};
use crate::{Answer, Context, ReadOptions, Tokens};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_machine::{NamedTokenInfo, TokenInfo, TokenLife};
use tenure_model::log::AuthCommand;
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Account, AuthRefusal, Caller, Failure, NamedTokenId, NamespaceId, TokenHash, limits, to_millis};
use tokio::sync::Notify;

/// How often the use of a named token or an account is recorded, so that unused ones can be found.
const RECORD_USE_INTERVAL_MS: u64 = 3_600_000;
/// The prefix of named tokens, and of all tokens outside `default`.
pub(super) const TOKEN_PREFIX: &str = "tnr_";

/// A token's secret text, as the client receives it.
#[derive(Clone, PartialEq, Eq)]
pub struct Token(pub(super) String);

impl Token {
    #[must_use]
    pub fn into_text(self) -> String {
        self.0
    }

    pub(super) fn hash(&self) -> TokenHash {
        TokenHash::from_token(&self.0)
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Token(…)")
    }
}

#[derive(Debug)]
pub(crate) struct TokenState {
    /// How long a token stays valid after its last use.
    pub(crate) idle_ttl: Duration,
    /// Tokens waiting to be renewed, with their namespaces.
    pending_renewals: Mutex<BTreeSet<(NamespaceId, TokenHash)>>,
    pub(super) renewal_requested: Notify,
    pub(super) open: OpenTokens,
    /// Users whose login is waiting to be recorded.
    pub(super) pending_logins: Mutex<BTreeSet<(NamespaceId, String)>>,
}

impl TokenState {
    pub(crate) fn new(promised: Duration) -> Self {
        Self {
            idle_ttl: promised,
            pending_renewals: Mutex::default(),
            renewal_requested: Notify::new(),
            open: OpenTokens::default(),
            pending_logins: Mutex::default(),
        }
    }

    fn queue_renewal(&self, namespace: NamespaceId, hash: TokenHash) {
        let mut used = self.pending_renewals.lock();
        // If the set is full, the token's next use tries again.
        if used.len() < limits::AUTH_RENEWALS_MAX && used.insert((namespace, hash)) {
            self.renewal_requested.notify_one();
        }
    }

    pub(super) fn is_renewal_queue_full(&self) -> bool {
        self.pending_renewals.lock().len() >= limits::AUTH_RENEWALS_MAX
    }

    pub(super) fn take_pending_renewals(&self) -> BTreeSet<(NamespaceId, TokenHash)> {
        std::mem::take(&mut self.pending_renewals.lock())
    }
}

/// Returns the TTL to issue a token with: 1.5 times the promised time, capped at the maximum TTL.
pub(super) fn issued_ttl_ms(promised_ms: u64) -> u64 {
    promised_ms.saturating_add(promised_ms / 2).min(limits::AUTH_TOKEN_TTL_MAX_S * 1_000)
}

/// Returns the remaining time below which a use renews the token. It is somewhat more than the promised time, because
/// this member only estimates the time. For a token issued for no longer than that, it is nearly the whole TTL.
fn renewal_threshold_ms(promised_ms: u64, issued_ms: u64) -> u64 {
    promised_ms.saturating_add(promised_ms / 8).min(issued_ms - issued_ms / 32)
}

/// Returns the id of a stored token, and the namespace that stores it. `None` for a signed token, which is not stored.
#[must_use]
pub fn locate_token(token: &str) -> Option<(NamedTokenId, &str)> {
    let namespace = token.strip_prefix(TOKEN_PREFIX).and_then(|rest| rest.split_once('.')).map(|(name, _)| name);
    (!jwt::is_signed(token)).then(|| (TokenHash::from_token(token).id(), namespace.unwrap_or(DEFAULT_NAME)))
}

/// The identity that a named token acts as.
#[derive(Debug, Clone)]
pub enum KeyHolder {
    User(String),
    /// A new user with these roles, named after the token and without a password.
    Roles(Vec<String>),
}

/// Formats a token so that its text names its namespace.
pub(super) fn format_token(namespace: &str, secret: &str) -> String {
    format!("{TOKEN_PREFIX}{namespace}.{secret}")
}

impl Tokens<'_> {
    pub async fn list_named(self, context: &Context) -> Result<Answer<Vec<NamedTokenInfo>>, Failure> {
        self.core.read(context, ReadOptions::default(), |view| view.list_named_tokens(&context.caller)).await
    }

    /// Creates a named token for a program. Its text is returned only this once.
    pub async fn create_named(
        self,
        context: &Context,
        name: String,
        holder: KeyHolder,
        ttl: Option<Duration>,
    ) -> Result<Answer<(NamedTokenInfo, Token)>, Failure> {
        let token = self.generate_named();
        let (hash, ttl_ms) = (token.hash(), ttl.map(to_millis));
        let create = |user: &str| AuthCommand::KeyCreate { hash, name: name.clone(), user: user.to_owned(), ttl_ms };
        let (user, header) = match holder {
            KeyHolder::User(user) => {
                let header = self.service.accounts().propose_changes(context, vec![create(&user)]).await?.header;
                (user, header)
            }
            KeyHolder::Roles(roles) => {
                let grant = |role| AuthCommand::UserGrant { user: name.clone(), role };
                let add = AuthCommand::UserAdd { name: name.clone(), password: None };
                let changes = std::iter::once(add).chain(roles.into_iter().map(grant)).chain([create(&name)]);
                (name.clone(), self.service.accounts().propose_changes(context, changes.collect()).await?.header)
            }
        };
        // This member can only estimate the creation time.
        let created_ms = self.core.estimate_time_of_day_ms();
        let ends_ms = ttl_ms.map(|ttl_ms| created_ms.saturating_add(ttl_ms));
        let info = NamedTokenInfo { id: hash.id(), name, user, created_ms, ends_ms, used_ms: None };
        Ok(Answer::new(header, (info, token)))
    }

    /// Revokes the named token with this id, or the login token.
    pub async fn delete_named(self, context: &Context, id: NamedTokenId) -> Result<Answer<i64>, Failure> {
        self.core.read_barrier(context).await?;
        let change = match self.core.view().find_login_token_hash(id) {
            Some(hash) => AuthCommand::TokenEnd { hash },
            None => AuthCommand::KeyDelete { id },
        };
        context.trail.iter().for_each(|trail| trail.record_target("tokens", &format!("{id:016x}")));
        self.service.accounts().propose_change(context, change).await
    }

    /// Revokes a token, whichever user holds it.
    pub async fn revoke(self, context: &Context, token: &str) -> Result<Answer<i64>, Failure> {
        let end = AuthCommand::TokenEnd { hash: TokenHash::from_token(token) };
        self.service.accounts().propose_change(&Context::system(context.timeout), end).await
    }

    pub(super) async fn identify(self, token: &str) -> Result<Bearer, Failure> {
        let hash = TokenHash::from_token(token);
        let (look_up, clock) = (|| self.core.view().token(&hash), &self.core.parts().clock);
        let mut found = look_up();
        // The log may have missed a downtime, or the correction of a clock that was ahead.
        if found.as_ref().is_none_or(|token| token.life.ends_ms().is_some_and(|ends_ms| ends_ms <= clock.wall_ms())) {
            Box::pin(self.core.parts().consensus.reads().confirm_time(AUTHENTICATE_TIMEOUT)).await?;
            found = look_up();
        }
        // This member may lack the token, or its renewal. Without a leader nothing is renewed, so a login goes on.
        let has_leader = || self.core.parts().consensus.leader().term_and_leader().1.is_some();
        let needs_renewal = |token: &TokenInfo| self.is_idle_too_long(token) && has_leader();
        if found.as_ref().is_none_or(needs_renewal) {
            self.core.read_barrier(&Context::system(AUTHENTICATE_TIMEOUT)).await?;
            found = look_up().filter(|token| !self.is_idle_too_long(token));
        }
        let Some(token) = found else { return reject_auth(AuthRefusal::InvalidToken) };
        let ends_ms = match token.life {
            TokenLife::Named { ends_ms: Some(ends_ms), .. } => {
                match ends_ms.saturating_sub(self.core.estimate_time_of_day_ms()) {
                    0 => return reject_auth(AuthRefusal::InvalidToken),
                    left_ms => Some(clock.wall_ms().saturating_add(left_ms)),
                }
            }
            _ => None,
        };
        self.record_use(hash, &token);
        Ok(Bearer { caller: token.caller, ends_ms })
    }

    pub(super) fn record_use(self, hash: TokenHash, token: &TokenInfo) {
        if self.is_renewal_due(token) {
            self.state.queue_renewal(self.core.namespace.id, hash);
        }
    }

    /// Whether a login token's time has run out, unless it was renewed in an entry that this member lacks.
    pub(super) fn is_past_idle_time(self, token: &str) -> bool {
        self.core.view().token(&TokenHash::from_token(token)).is_some_and(|token| self.is_idle_too_long(&token))
    }

    fn is_idle_too_long(self, token: &TokenInfo) -> bool {
        matches!(token.life, TokenLife::Renewed { ends_ms, .. } if ends_ms <= self.core.estimate_time_of_day_ms())
    }

    /// Has the keeper record that a user authenticated, unless that was recorded within the last hour.
    pub(super) fn queue_login_record(self, caller: &Caller) {
        let Some(Account { name, auth_revision, .. }) = caller.account() else { return };
        let home = self.service.namespace_table().find_caller_namespace(caller);
        if home.tokens().should_record_login(name)
            && home.core.view().credentials(name).is_some_and(|user| user.since <= auth_revision)
        {
            let mut logins = home.tokens().state.pending_logins.lock();
            if logins.len() < limits::AUTH_RENEWALS_MAX {
                logins.insert((home.core.namespace.id, name.to_owned()));
            }
        }
    }

    pub(super) fn should_record_login(self, user: &str) -> bool {
        let view = self.core.view();
        view.last_login_ms(user)
            .is_none_or(|at_ms| self.core.estimate_time_of_day_ms().abs_diff(at_ms) >= RECORD_USE_INTERVAL_MS)
            && !view.is_stopped()
    }

    /// Whether a use of the token has to be recorded in the log.
    pub(super) fn is_renewal_due(self, token: &TokenInfo) -> bool {
        let now_ms = self.core.estimate_time_of_day_ms();
        match token.life {
            TokenLife::Renewed { ttl_ms, ends_ms } => {
                let below_ms = renewal_threshold_ms(to_millis(self.state.idle_ttl), ttl_ms);
                ends_ms.saturating_sub(now_ms) < below_ms
            }
            TokenLife::Named { used_ms, .. } => {
                used_ms.is_none_or(|used_ms| now_ms.abs_diff(used_ms) >= RECORD_USE_INTERVAL_MS)
            }
        }
    }

    /// Named tokens always carry the prefix, so that a leaked one can be recognised.
    fn generate_named(self) -> Token {
        let token = self.generate();
        if self.core.is_default() { Token(format!("{TOKEN_PREFIX}{}", token.0)) } else { token }
    }

    pub(super) fn generate(self) -> Token {
        let secret: [u8; 32] = random_bytes(&*self.core.parts().entropy);
        let secret = URL_SAFE_NO_PAD.encode(secret);
        Token(self.service.namespace().map_or_else(|| secret.clone(), |namespace| format_token(namespace, &secret)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;
    const DAY: u64 = 24 * 60 * MINUTE;

    #[test]
    fn debug_output_hides_the_token() {
        assert!(!format!("{:?}", Token("canary".into())).contains("canary"));
    }

    #[test]
    fn token_stays_valid_for_its_full_ttl_after_each_use() {
        for promised in [1_000, 5 * MINUTE, DAY, 20 * DAY, 29 * DAY] {
            let issued = issued_ttl_ms(promised);
            let below = renewal_threshold_ms(promised, issued);
            assert!(below >= promised, "{promised}: a use with {below} left is not noted");
            assert!(issued - below >= issued / 32, "{promised}: each use is a proposal");
            assert!(issued <= promised * 3 / 2);
        }
        assert_eq!((issued_ttl_ms(5 * MINUTE), renewal_threshold_ms(5 * MINUTE, 450_000)), (450_000, 337_500));
        // The longest TTL that the store accepts.
        let most = 30 * DAY;
        assert_eq!(issued_ttl_ms(most), most);
        assert!(renewal_threshold_ms(most, most) > 29 * DAY);
        // A token that was issued for only the promised time.
        assert!(renewal_threshold_ms(5 * MINUTE, 5 * MINUTE) > 4 * MINUTE + 45_000);
    }
}
