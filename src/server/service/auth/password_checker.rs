//! Checks and hashes the passwords of a namespace's users, under the member's password policy.

use super::password::{Attempt, Password, Passwords};
use super::policy::PasswordPolicy;
use super::{AUTHENTICATE_TIMEOUT, reject_auth};
use crate::{Context, Parts, PasswordChecker};
use std::sync::OnceLock;
use tenure_machine::Credentials;
use tenure_model::{AuthRefusal, Caller, Failure, NamespaceId, PasswordHash, Rejection};

/// What a password is checked for. That it has worked for one purpose lets it skip no delay for another.
#[derive(Debug, Clone, Copy)]
pub(super) enum Purpose {
    /// The password may also be tried in this other namespace.
    Login(Option<NamespaceId>),
    Change,
}

#[derive(Debug)]
pub(crate) struct PasswordState {
    passwords: Passwords,
    policy: OnceLock<PasswordPolicy>,
}

impl PasswordState {
    pub(crate) fn new(parts: &Parts) -> Self {
        let passwords = Passwords::new(parts.tasks.clone(), parts.clock.clone(), parts.entropy.clone());
        Self { passwords, policy: OnceLock::new() }
    }
}

impl PasswordChecker<'_> {
    /// Sets the password policy. Call this once, before any request.
    pub fn set_policy(self, policy: PasswordPolicy) {
        self.state.policy.get_or_init(|| policy);
    }

    /// Runs `check` under `password-retry-delay`.
    pub(super) async fn throttle_attempt<T>(
        self,
        Attempt { namespace, user, password, from }: Attempt<'_>,
        purpose: Purpose,
        check: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let Some(policy) = self.state.policy.get().filter(|policy| policy.has_delay()) else { return check.await };
        let scope = match purpose {
            Purpose::Login(other) => format!("{namespace} {other:?}"),
            Purpose::Change => namespace.to_string(),
        };
        let password = self.state.passwords.keyed_hash(&[&scope, password]);
        policy.throttle_attempt(user, from, password, check).await
    }

    /// Checks a password. If that fails, checks again after a read barrier in case this member lags behind.
    pub(super) async fn identify(self, attempt: Attempt<'_>) -> Result<Caller, Failure> {
        let caller = |since| self.core.view().caller(attempt.user.to_owned(), since);
        let here = self.core.view().credentials(attempt.user);
        if let Some(since) = self.verify(here.as_ref(), attempt).await? {
            return Ok(caller(since));
        }
        self.core.read_barrier(&Context::system(AUTHENTICATE_TIMEOUT)).await?;
        let now = self.core.view().credentials(attempt.user);
        if now != here
            && let Some(since) = self.verify(now.as_ref(), attempt).await?
        {
            return Ok(caller(since));
        }
        reject_auth(AuthRefusal::Failed)
    }

    /// Returns the auth revision at which the password was set, or `None` if it is wrong. The check takes just as long
    /// for an unknown user.
    pub(super) async fn verify(
        self,
        stored: Option<&Credentials>,
        attempt: Attempt<'_>,
    ) -> Result<Option<i64>, Failure> {
        let password = stored.and_then(|credentials| credentials.password.as_ref());
        let right = self.state.passwords.verify_attempt(attempt, password).await?;
        Ok(stored.filter(|_| right).map(|credentials| credentials.since))
    }

    pub(super) async fn validate_and_hash(self, password: Password) -> Result<PasswordHash, Failure> {
        if password.text().is_empty() {
            let problem = "it is empty: check that the variable or file that should hold it is set".to_owned();
            return Err(Rejection::invalid("password", problem).into());
        }
        if let Some(policy) = self.state.policy.get() {
            policy.check_length(&password)?;
        }
        self.state.passwords.hash(password).await
    }
}
