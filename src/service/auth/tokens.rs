//! Tokens: whose they are, their issue against a password, and when their use is to be noted.
//!
//! Invariants: after each use a token counts for at least the whole time that was promised; many uses make one
//! renewal. So it is issued for longer than that, and renewed while more than that is left.

use super::callers::{MARK, token_of};
use super::jwt::Bearer;
use super::password::{Attempt, random};
use super::{AUTHENTICATE, Shown, refused};
use crate::machine::{FEATURE_LEVEL_0_3, TokenInfo, TokenLife};
use crate::model::{
    AuthCommand, AuthRefusal, Caller, Command, Failure, NamespaceId, Outcome, Rejection, TokenHash, Why, limits,
};
use crate::service::audit::Came;
use crate::service::{Answer, Context, Password, Service, millis};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// How often a password is checked again because it was changed meanwhile.
const ISSUE_ATTEMPTS: usize = 4;
/// How often the use of a named token or of an account is noted, for who asks whether it is still needed.
const NOTE_USE_MS: u64 = 3_600_000;

/// A token as its client gets it.
#[derive(Clone, PartialEq, Eq)]
pub struct Token(String);

impl Token {
    #[must_use]
    pub fn into_text(self) -> String {
        self.0
    }

    pub(super) fn hash(&self) -> TokenHash {
        hash_of(&self.0)
    }
}

impl std::fmt::Debug for Token {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Token(…)")
    }
}

/// What is kept for them.
#[derive(Debug)]
pub(super) struct Tokens {
    /// How long one counts after its last use.
    pub(super) promised: Duration,
    /// Log time as it was applied last, and when that was.
    pub(super) log_time: Mutex<(u64, Duration)>,
    /// To be renewed, by namespace.
    used: Mutex<BTreeSet<(NamespaceId, TokenHash)>>,
    pub(super) wanted: Notify,
    /// Users whose log-in is to be recorded.
    pub(super) logins: Mutex<BTreeSet<(NamespaceId, String)>>,
    /// Whether `log_time` is known to include the time that this member was down.
    is_time_current: AtomicBool,
}

impl Tokens {
    pub(super) fn new(promised: Duration, now: Duration) -> Self {
        Self {
            promised,
            log_time: Mutex::new((0, now)),
            used: Mutex::default(),
            wanted: Notify::new(),
            logins: Mutex::default(),
            is_time_current: AtomicBool::new(false),
        }
    }

    fn note_use(&self, token: (NamespaceId, TokenHash)) {
        let mut used = self.used.lock();
        // When there are too many, the next use asks again.
        if used.len() < limits::AUTH_RENEWALS_MAX && used.insert(token) {
            self.wanted.notify_one();
        }
    }

    pub(super) fn take_used(&self) -> BTreeSet<(NamespaceId, TokenHash)> {
        std::mem::take(&mut self.used.lock())
    }
}

/// For how long a token is issued: half as long again as it counts after a use, as far as that goes.
fn issued_ms(promised_ms: u64) -> u64 {
    promised_ms.saturating_add(promised_ms / 2).min(limits::AUTH_TOKEN_TTL_MAX_S * 1_000)
}

/// A token of which less is left is renewed when it is used: somewhat more than what is promised, as log time may be a
/// tenth fast. Of one that was issued for no longer than that, it is nearly all.
fn renewed_below_ms(promised_ms: u64, issued_ms: u64) -> u64 {
    promised_ms.saturating_add(promised_ms / 8).min(issued_ms - issued_ms / 32)
}

pub(super) fn hash_of(token: &str) -> TokenHash {
    TokenHash::new(Sha256::digest(token.as_bytes()).into())
}

impl Service {
    pub(super) async fn by_token(&self, token: &str) -> Result<Bearer, Failure> {
        let hash = hash_of(token);
        let found = match self.newest().token(&hash) {
            Some(found) => Some(found),
            None => {
                self.barrier(&Context::system(AUTHENTICATE)).await?;
                self.newest().token(&hash)
            }
        };
        let Some(token) = found else { return refused(AuthRefusal::InvalidToken) };
        let named_end = self.newest().find_named_token(&hash).and_then(|named| named.ends_ms);
        let ends_ms = match named_end {
            Some(ends_ms) => Some(self.check_token_end(ends_ms).await?),
            None => None,
        };
        if self.is_due(&token) {
            self.inner.auth.tokens.note_use((self.namespace_id(), hash));
        }
        Ok(Bearer { caller: token.caller, ends_ms })
    }

    /// Converts a named token's end from log time to wall time, and refuses the token if that has passed.
    async fn check_token_end(&self, ends_ms: u64) -> Result<u64, Failure> {
        let (wall_ms, is_current) = (self.inner.parts.clock.wall_ms(), &self.inner.auth.tokens.is_time_current);
        // After a restart, log time lacks the downtime until something is written.
        if wall_ms >= ends_ms && !is_current.load(Ordering::Relaxed) {
            let (cluster, system) = (self.in_default(), Context::system(AUTHENTICATE));
            Box::pin(cluster.propose(&system, Command::Auth(AuthCommand::TokensExpire), None)).await?;
            cluster.barrier(&system).await?;
            is_current.store(true, Ordering::Relaxed);
        }
        match ends_ms.saturating_sub(self.log_time_now_ms().max(self.newest().now_ms())) {
            0 => refused(AuthRefusal::InvalidToken),
            left_ms => Ok(wall_ms.saturating_add(left_ms)),
        }
    }

    /// Has the keeper record that a user authenticated, unless that was recorded within the last hour.
    pub(super) fn note_login(&self, caller: &Caller) {
        let (Caller::User { name, auth_revision } | Caller::Tenant { name, auth_revision, .. }) = caller else {
            return;
        };
        let home = self.find_home(caller);
        if home.is_login_due(name) && home.newest().credentials(name).is_some_and(|user| user.since <= *auth_revision) {
            let mut logins = self.inner.auth.tokens.logins.lock();
            if logins.len() < limits::AUTH_RENEWALS_MAX {
                logins.insert((home.namespace_id(), name.clone()));
            }
        }
    }

    pub(super) fn is_login_due(&self, user: &str) -> bool {
        let view = self.newest();
        view.last_login_ms(user).is_none_or(|at_ms| self.log_time_now_ms().saturating_sub(at_ms) >= NOTE_USE_MS)
            && !view.is_stopped()
            && self.in_default().newest().feature_level() >= FEATURE_LEVEL_0_3
    }

    /// Log time stands still while nothing is written; about what it would be now.
    pub(super) fn log_time_now_ms(&self) -> u64 {
        let (ms, at) = *self.inner.auth.tokens.log_time.lock();
        ms.saturating_add(millis(self.inner.parts.clock.monotonic().saturating_sub(at)))
    }

    /// Whether a use of the token is to be noted.
    pub(super) fn is_due(&self, token: &TokenInfo) -> bool {
        let now_ms = self.log_time_now_ms();
        match token.life {
            TokenLife::Renewed { ttl_ms, ends_ms } => {
                let below_ms = renewed_below_ms(millis(self.inner.auth.tokens.promised), ttl_ms);
                ends_ms.saturating_sub(now_ms) < below_ms
            }
            TokenLife::Named { used_ms } => used_ms.is_none_or(|used_ms| now_ms.saturating_sub(used_ms) >= NOTE_USE_MS),
        }
    }

    /// A token for a user, against the password. Without a TTL it counts as long after each use as all do.
    ///
    /// # Errors
    /// `NotEnabled`; `Failed`, whether it is the user or the password that is wrong.
    pub async fn authenticate(
        &self,
        context: &Context,
        from: Option<IpAddr>,
        (name, password): (String, Password),
        ttl: Option<Duration>,
    ) -> Result<Answer<Token>, Failure> {
        if let Some(trail) = &context.trail {
            trail.came(Came::Password, Some(&name));
            self.namespace().into_iter().for_each(|namespace| trail.within(namespace));
        }
        let attempt = Attempt { namespace: self.namespace_id(), user: &name, password: password.text(), from };
        let (caller, answer) =
            self.pace_attempt(&name, from, Box::pin(self.issue_token(context, attempt, ttl))).await?;
        self.note_login(&caller);
        if let Some(trail) = &context.trail {
            self.audit_caller(trail, &caller, Shown::Token(&answer.body.0));
        }
        Ok(answer)
    }

    async fn issue_token(
        &self,
        context: &Context,
        attempt: Attempt<'_>,
        ttl: Option<Duration>,
    ) -> Result<(Caller, Answer<Token>), Failure> {
        let name = attempt.user;
        for _ in 0..ISSUE_ATTEMPTS {
            self.barrier(context).await?;
            let view = self.newest();
            if !view.auth().0 {
                return refused(AuthRefusal::NotEnabled);
            }
            let (credentials, (_, revision)) = (view.credentials(name), view.auth());
            let caller = view.caller(name.to_owned(), revision);
            drop(view);
            let Some(since) = self.matches(credentials.as_ref(), attempt).await? else {
                if self.is_below_a_root() {
                    let cluster = self.in_default();
                    return Box::pin(cluster.issue_token(
                        context,
                        Attempt { namespace: cluster.namespace_id(), ..attempt },
                        ttl,
                    ))
                    .await;
                }
                return refused(AuthRefusal::Failed);
            };
            if let (None, Some(own)) = (ttl, &self.inner.auth.signed.own) {
                let token = own.issue(&caller, self.inner.parts.clock.wall_ms());
                let token = token.map_err(|problem| Rejection::Invalid { field: "auth-token".to_owned(), problem })?;
                return Ok((caller, self.answer(self.header(), Token(token), false)));
            }
            let token = self.new_token();
            let ttl_ms = ttl.map_or_else(|| issued_ms(millis(self.inner.auth.tokens.promised)), millis);
            let issue = AuthCommand::TokenIssue { hash: token.hash(), user: name.to_owned(), since, ttl_ms };
            let system = Context::system(context.timeout);
            match self.propose(&system, Command::Auth(issue), None).await {
                Ok(answer) => return Ok((caller, self.answer(answer.header, token, false))),
                // The password was changed while it was being checked.
                Err(Failure::Rejected(Rejection::Auth(AuthRefusal::OldRevision))) => {}
                Err(failure) => return Err(failure),
            }
        }
        Err(Failure::Unavailable { why: Why::Overloaded, outcome: Outcome::NotProposed })
    }

    /// Ends a token, whoever has it.
    pub async fn end_token(&self, context: &Context, token: &str) -> Result<Answer<i64>, Failure> {
        self.ensure_owners_level(context).await?;
        self.change_auth(&Context::system(context.timeout), AuthCommand::TokenEnd { hash: hash_of(token) }).await
    }

    /// Marked, so that it is known where it should not be.
    pub(super) fn new_named_token(&self) -> Token {
        let token = self.new_token();
        if self.space.is_some() { token } else { Token(format!("{MARK}{}", token.0)) }
    }

    fn new_token(&self) -> Token {
        let secret: [u8; 32] = random(&*self.inner.parts.entropy);
        let secret = URL_SAFE_NO_PAD.encode(secret);
        Token(self.namespace().map_or_else(|| secret.clone(), |namespace| token_of(namespace, &secret)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: u64 = 60_000;
    const DAY: u64 = 24 * 60 * MINUTE;

    #[test]
    fn a_token_is_not_shown() {
        assert!(!format!("{:?}", Token("canary".into())).contains("canary"));
    }

    #[test]
    fn the_whole_time_is_left_after_each_use() {
        for promised in [1_000, 5 * MINUTE, DAY, 20 * DAY, 29 * DAY] {
            let issued = issued_ms(promised);
            let below = renewed_below_ms(promised, issued);
            assert!(below >= promised, "{promised}: a use with {below} left is not noted");
            assert!(issued - below >= issued / 32, "{promised}: each use is a proposal");
            assert!(issued <= promised * 3 / 2);
        }
        assert_eq!((issued_ms(5 * MINUTE), renewed_below_ms(5 * MINUTE, 450_000)), (450_000, 337_500));
        // The longest that the store takes.
        let most = 30 * DAY;
        assert_eq!(issued_ms(most), most);
        assert!(renewed_below_ms(most, most) > 29 * DAY);
        // One that was issued for the promised time alone.
        assert!(renewed_below_ms(5 * MINUTE, 5 * MINUTE) > 4 * MINUTE + 45_000);
    }
}
