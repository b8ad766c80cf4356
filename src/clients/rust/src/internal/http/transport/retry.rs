//! Decides what a running client does about a failed request. It must not know what the client is doing.
//!
//! | What came back | What happens |
//! |---|---|
//! | nothing, or an answer that is not Tenure's | the request is repeated, at the next address |
//! | Tenure says to retry | the same, after a pause with jitter |
//! | Tenure refuses the credentials, or lacks the namespace | the same for a while, except with a fixed token |
//! | any other refusal | the client ends with that error |
//!
//! Until a member has served the client, only outages are retried. So wrong settings fail at once.

use super::{Client, Error, Kind};
use crate::internal::time::Instant;
use std::fmt::Display;
use std::time::Duration;

/// Enough to update a password's file, or to add the users and namespaces of a new store.
const REFUSAL_PATIENCE: Duration = Duration::from_secs(30);
/// One request can be served before the caller of a refused one has asked what to do. It asks within this time.
const RECOVERY_GRACE: Duration = Duration::from_secs(5);

/// How the members have treated a client.
#[derive(Debug, Default)]
pub(super) struct RetryState {
    pub(super) was_served: bool,
    /// The first refusal since the last request that was served.
    refused_at: Option<Instant>,
    /// When a request was last served after refusals.
    recovered_at: Option<Instant>,
    has_warned: bool,
}

impl RetryState {
    pub(super) fn record<T>(&mut self, outcome: &Result<T, Error>) {
        match outcome {
            Ok(_) => {
                let recovered_at = self.refused_at.map(|_| Instant::now()).or(self.recovered_at);
                *self = Self { was_served: true, recovered_at, ..Self::default() };
            }
            Err(error) if error.refuses_credentials() || error.has_code("namespace-not-found") => {
                self.refused_at.get_or_insert_with(Instant::now);
            }
            Err(_) => {}
        }
    }
}

impl Client {
    /// Whether a running client repeats the request that has failed with this error.
    #[must_use]
    pub fn should_retry(&self, error: &Error) -> bool {
        match error.problem() {
            _ if matches!(error.kind(), Kind::Unavailable | Kind::OutcomeUnknown) => true,
            _ if error.is_foreign() => self.retries.lock().was_served,
            Some(problem) => problem.retryable || self.should_retry_refusal(&problem.code, error),
            None => false,
        }
    }

    /// Whether the members refuse this very client with this code, and that may still pass. It warns the first time.
    pub(crate) fn should_retry_refusal(&self, code: &str, error: &dyn Display) -> bool {
        let credentials = self.credentials();
        let is_replaceable =
            credentials.may_be_accepted_later() || (credentials.is_anonymous() && self.pool.lock().has_certificate());
        let has_no_limit = match code {
            "unauthenticated" if is_replaceable => self.is_serving || credentials.has_token_source(),
            "namespace-not-found" => false,
            _ => return false,
        };
        let mut state = self.retries.lock();
        // Only a refused request sets `refused_at`. So an open stream that is told of its namespace's removal ends at once.
        let Some(refused_at) = state.refused_at.filter(|_| state.was_served) else {
            return state.recovered_at.is_some_and(|at| at.elapsed() < RECOVERY_GRACE);
        };
        let has_time = refused_at.elapsed() < REFUSAL_PATIENCE;
        if has_time && !has_no_limit && !std::mem::replace(&mut state.has_warned, true) {
            drop(state);
            (self.warn)(&format!("{error}; retrying for {} s", REFUSAL_PATIENCE.as_secs()));
        }
        has_time || has_no_limit
    }

    /// Makes the client retry a refused password for ever, because its program serves others.
    pub fn keep_serving(&mut self) {
        self.is_serving = true;
    }

    /// Passes the warnings of `should_retry` to this function, instead of logging them.
    #[must_use]
    pub fn redirect_warnings(self, warn: fn(&str)) -> Self {
        Self { warn, ..self }
    }
}
