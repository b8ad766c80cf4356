//! Tracks the tokens that requests in progress were made with, so that revoking one ends its streams and waits.
//!
//! Invariants: a token is kept from expiring while a request is open, so that it can still be revoked; a token that
//! expires anyway, as in a long outage, ends nothing; turning authentication off ends nothing. This module must not know
//! how a request is ended.

use super::PresentedCredentials;
use super::jwt;
use crate::{Service, Tokens};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tenure_machine::{TokenInfo, TokenLife};
use tenure_model::{Caller, Need, TokenHash};
use tokio_util::sync::CancellationToken;

/// Requests end at the second check that misses their token. Until then, a stream whose user was deleted or has a new
/// password can end by itself, with a last line that says why.
const CHECK_INTERVAL_MIN: Duration = Duration::from_millis(200);
/// A revocation ends its requests within this time plus `CHECK_INTERVAL_MIN`. The manual promises about a second.
const CHECK_INTERVAL_MAX: Duration = Duration::from_millis(800);
/// A check looks up every open token. With thousands of them, it runs less often, to leave the processor to requests.
const INTERVAL_PER_TOKEN: Duration = Duration::from_micros(100);
/// A check also renews tokens, and needs a recent `idle_end_ms` to tell a revocation from an expiry.
const CHECKS_PER_TTL: u64 = 8;

/// The open tokens of one group's namespaces.
#[derive(Debug, Default)]
pub(super) struct OpenTokens(Mutex<BTreeMap<TokenHash, Weak<OpenToken>>>);

/// A stored token, shared by all requests in progress that were made with it.
#[derive(Debug)]
pub struct OpenToken {
    /// The namespace that stores the token.
    home: Service,
    hash: TokenHash,
    caller: Caller,
    /// The time of day at which a login token expires, as last seen. `u64::MAX` for a named token.
    idle_end_ms: AtomicU64,
    was_missing: AtomicBool,
    revoked: CancellationToken,
}

impl OpenToken {
    /// Completes shortly after this member has applied the token's revocation.
    pub async fn wait_until_revoked(&self) {
        self.revoked.cancelled().await;
    }

    /// Whether data must be withheld now. Call it after the data was read, so that nothing that was written after the
    /// revocation goes out. A caller whose account has changed is refused wherever data is read, so that needs no check.
    pub fn is_revoked(&self) -> bool {
        self.is_missing() && self.home.auth().authorize(&self.caller, &Need::Grant).is_ok()
    }

    fn is_missing(&self) -> bool {
        matches!(self.look_up(), Lookup::Missing)
    }

    fn look_up(&self) -> Lookup {
        let view = self.home.core.view();
        let Some(token) = view.token(&self.hash) else {
            let has_expired = self.idle_end_ms.load(Ordering::Relaxed) <= view.time_of_day_ms();
            let is_missing = !has_expired && view.auth_status().0 && self.home.core.ensure_exists().is_ok();
            return if is_missing { Lookup::Missing } else { Lookup::Lapsed };
        };
        if let TokenLife::Renewed { ends_ms, .. } = token.life {
            self.idle_end_ms.store(ends_ms, Ordering::Relaxed);
        }
        Lookup::Found(token)
    }
}

/// What the store says about an open token.
enum Lookup {
    Found(TokenInfo),
    /// It was revoked, or its account has changed.
    Missing,
    /// It has expired, authentication is off, or its namespace has left this store. None of these ends a request.
    Lapsed,
}

impl Tokens<'_> {
    /// Tracks the token that identified `caller` until the result is dropped. Returns `None` for credentials that cannot
    /// be revoked.
    pub fn track(self, caller: &Caller, shown: PresentedCredentials<'_>) -> Option<Arc<OpenToken>> {
        let PresentedCredentials::Token(token) = shown else { return None };
        if caller.account().is_none() || jwt::is_signed(token) {
            return None;
        }
        let (home, hash) = (self.service.namespace_table().find_caller_namespace(caller), TokenHash::from_token(token));
        let mut all = home.tokens().state.open.0.lock();
        // The namespace may have moved away and back, which leaves an older entry with a store that is no longer used.
        if let Some(open) = all.get(&hash).and_then(Weak::upgrade).filter(|open| open.home.core.ensure_exists().is_ok())
        {
            return Some(open);
        }
        let open = Arc::new(OpenToken {
            home: home.clone(),
            hash,
            caller: caller.clone(),
            idle_end_ms: AtomicU64::new(u64::MAX),
            was_missing: AtomicBool::new(false),
            revoked: CancellationToken::new(),
        });
        all.insert(hash, Arc::downgrade(&open));
        Some(open)
    }
}

/// Signals the requests of revoked tokens, and counts an open request as a use of its token. Runs until stopped.
pub(super) async fn check_open_tokens(service: &Service) {
    let tokens = service.tokens();
    let mut interval = CHECK_INTERVAL_MIN;
    loop {
        tokio::time::sleep(interval).await;
        let open: Vec<Arc<OpenToken>> = {
            let mut all = tokens.state.open.0.lock();
            all.retain(|_, open| open.strong_count() > 0);
            all.values().filter_map(Weak::upgrade).collect()
        };
        let (mut shortest_ttl_ms, mut needs_second_check) = (u64::MAX, false);
        for open in &open {
            let lookup = open.look_up();
            let is_missing = matches!(lookup, Lookup::Missing);
            let was_missing = open.was_missing.swap(is_missing, Ordering::Relaxed);
            needs_second_check |= is_missing && !was_missing;
            if is_missing && was_missing {
                open.revoked.cancel();
            }
            if let Lookup::Found(token) = lookup {
                open.home.tokens().record_use(open.hash, &token);
                if let TokenLife::Renewed { ttl_ms, .. } = token.life {
                    shortest_ttl_ms = shortest_ttl_ms.min(ttl_ms);
                }
            }
        }
        // If the renewal queue is full, some tokens may not have fitted. Check again soon, before they expire.
        let has_work_left = needs_second_check || tokens.state.is_renewal_queue_full();
        interval = if has_work_left { CHECK_INTERVAL_MIN } else { choose_interval(open.len(), shortest_ttl_ms) };
    }
}

fn choose_interval(token_count: usize, shortest_ttl_ms: u64) -> Duration {
    let for_count = INTERVAL_PER_TOKEN * u32::try_from(token_count).unwrap_or(u32::MAX);
    let for_ttl = Duration::from_millis(shortest_ttl_ms / CHECKS_PER_TTL);
    for_count.min(for_ttl).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_slow_down_only_for_many_tokens_with_long_ttls() {
        assert_eq!(choose_interval(0, u64::MAX), CHECK_INTERVAL_MIN);
        assert_eq!(choose_interval(1_000, 300_000), CHECK_INTERVAL_MIN);
        assert_eq!(choose_interval(5_000, 300_000), Duration::from_millis(500));
        assert_eq!(choose_interval(100_000, 4_000), Duration::from_millis(500));
        assert_eq!(choose_interval(100_000, 300_000), CHECK_INTERVAL_MAX);
        assert_eq!(choose_interval(100_000, 1_500), CHECK_INTERVAL_MIN);
    }
}
