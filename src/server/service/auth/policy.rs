//! The optional password rules: a minimum length, and a delay after a failed attempt.
//!
//! Invariants: the delay applies to one user name from one address, and never refuses a request; right and wrong
//! passwords wait equally long, so the wait reveals nothing. It must not know any password except a new one.

use super::Password;
use super::password_queue::truncate_ipv6_to_subnet;
use crate::model::{Failure, Rejection};
use quick_cache::sync::Cache;
use sha2::{Digest, Sha256};
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

const SOURCES_MAX: usize = 16_384;

/// The hash of a user name, and the network that its attempts come from.
type Source = ([u8; 32], Option<IpAddr>);

#[derive(Debug)]
pub(crate) struct PasswordPolicy {
    min_length: usize,
    delay: Duration,
    /// When each source may try again. Its attempts take turns at the lock.
    next_attempts: Cache<Source, Arc<Mutex<Option<Instant>>>>,
}

impl PasswordPolicy {
    pub(crate) fn new(min_length: usize, delay: Duration) -> Self {
        Self { min_length, delay, next_attempts: Cache::new(SOURCES_MAX) }
    }

    pub(super) fn check_length(&self, password: &Password) -> Result<(), Rejection> {
        if password.text().chars().count() >= self.min_length {
            return Ok(());
        }
        let problem = format!("choose one with at least {} characters (password-min-length)", self.min_length);
        Err(Rejection::invalid("password", problem))
    }

    /// Runs an attempt to authenticate once the delay after this source's last failure is over.
    pub(super) async fn throttle_attempt<T>(
        &self,
        user: &str,
        from: Option<IpAddr>,
        attempt: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        if self.delay.is_zero() {
            return attempt.await;
        }
        let source = (Sha256::digest(user).into(), from.map(truncate_ipv6_to_subnet));
        let Ok(turn) = self.next_attempts.get_or_insert_with(&source, || Ok::<_, Infallible>(Arc::default()));
        let mut next_attempt = turn.lock().await;
        if let Some(at) = *next_attempt {
            tokio::time::sleep_until(at).await;
        }
        // An attempt that its client abandons counts as failed.
        *next_attempt = Some(sleep(self.delay).deadline());
        let outcome = attempt.await;
        *next_attempt = outcome.as_ref().is_err_and(Failure::is_access_denied).then(|| sleep(self.delay).deadline());
        outcome
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::AuthRefusal;

    #[tokio::test(start_paused = true)]
    async fn a_failure_delays_only_that_user_from_that_address() {
        let policy = PasswordPolicy::new(0, Duration::from_secs(5));
        let is_prompt = async |user, host: u8, result: Result<(), Failure>| {
            let attempt = policy.throttle_attempt(user, Some([10, 0, 0, host].into()), async { result });
            tokio::time::timeout(Duration::from_secs(3), attempt).await.is_ok()
        };
        assert!(is_prompt("ann", 1, Err(AuthRefusal::Failed.into())).await);
        assert!(is_prompt("ann", 2, Ok(())).await && is_prompt("bob", 1, Ok(())).await);
        assert!(!is_prompt("ann", 1, Ok(())).await);
        assert!(is_prompt("ann", 1, Ok(())).await && is_prompt("ann", 1, Ok(())).await);
    }
}
