//! Authentication: resolves tokens and passwords to callers, and changes users, roles and tokens through proposals.
//!
//! Invariants: `machine` decides what a caller may do, never this module; a password leaves this module only as a
//! salted hash, and a token only to the client that authenticated; hashing runs on the blocking pool with bounded
//! concurrency; a token or password is refused only after a read barrier, so a lagging member still finds a valid one;
//! nobody is identified or admitted while the `AuthMode` is unknown.

mod accounts;
mod callers;
mod guests;
pub mod jwt;
mod names;
mod open_access;
mod open_tokens;
mod password;
mod password_checker;
mod password_queue;
mod policy;
mod review;
mod roles;
mod tasks;
pub mod tokens;

pub use open_access::{Hold, OpenAccess, OpenPolicy};
pub use open_tokens::OpenToken;
pub use password::Password;
pub(super) use password_checker::PasswordState;
pub use policy::PasswordPolicy;
pub(super) use roles::PlanLock;
pub use roles::{RoleEdit, RoleInfo, StoredRole};
pub use tasks::run;
pub use tokens::KeyHolder;
pub use tokens::Token;
pub(super) use tokens::TokenState;

use super::{Answer, Auth, Context, ReadOptions};
use jwt::{OwnTokens, Provider};
use open_access::OpenState;
use std::sync::Arc;
use std::time::Duration;
use tenure_machine::{NeedsRights, RequiredRights};
use tenure_model::{AuthRefusal, Caller, Failure, Need, Why};
use tokio::sync::watch;

/// The timeout for calls to the cluster that are made to authenticate a request.
const AUTHENTICATE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long an operation that needs no leader waits for this member to catch up. `doctor` makes several in a row.
pub const LOCAL_WAIT_MAX: Duration = Duration::from_millis(500);
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// The credentials that a request presents.
#[derive(Clone, Copy)]
pub enum PresentedCredentials<'a> {
    Nothing,
    Token(&'a str),
    Password {
        user: &'a str,
        password: &'a str,
    },
    /// The name in a certificate that was verified in the TLS handshake.
    Certificate(&'a str),
}

impl std::fmt::Debug for PresentedCredentials<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Nothing => "Nothing",
            Self::Token(_) => "Token(…)",
            Self::Password { .. } => "Password(…)",
            Self::Certificate(user) => return write!(f, "Certificate({user:?})"),
        })
    }
}

/// The callers that may attempt an operation. Access to keys is checked later, where the operation runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admits {
    Anybody,
    /// Any user.
    Users,
    /// The role root.
    Root,
    /// Callers that may operate the members.
    Operators,
    /// Callers that may take backups.
    Backups,
    /// The role root, checked against local state. For operations that affect only this member and must work without a
    /// leader.
    RootHere,
    /// Like `RootHere`, for operators.
    OperatorsHere,
}

/// A value that changes whenever any rights may have changed: the cluster's status, and the count of changes in all
/// namespaces.
pub(super) type RightsVersion = (AuthStatus, u64);

/// Whether authentication is on, and the revision of users and roles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuthStatus {
    pub enabled: bool,
    pub auth_revision: i64,
}

/// Whether callers must authenticate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuthMode {
    On,
    Off,
    /// This member's state is new, or damage has set it back, and it has not caught up yet. Or it has a `Hold`.
    Unknown,
}

/// The kinds of JWT that this member accepts in addition to the store's own tokens.
#[derive(Debug, Clone, Default)]
pub struct JwtConfig {
    /// JWTs like etcd's.
    pub own: Option<Arc<OwnTokens>>,
    pub provider: Option<Arc<Provider>>,
}

#[derive(Debug)]
pub(super) struct AuthState {
    pub(super) jwt_config: JwtConfig,
    /// Follows the state applied here. Streams check their rights again when it changes.
    changes: watch::Sender<RightsVersion>,
    open: OpenState,
}

impl AuthState {
    pub(super) fn new(signed: JwtConfig) -> Self {
        let changes = watch::Sender::new((AuthStatus { enabled: false, auth_revision: 0 }, 0));
        Self { jwt_config: signed, changes, open: OpenState::default() }
    }
}

fn reject_auth<T>(refusal: AuthRefusal) -> Result<T, Failure> {
    Err(refusal.into())
}

impl<'a> Auth<'a> {
    /// The identity provider whose tokens this member accepts.
    #[must_use]
    pub fn identity_provider(self) -> Option<&'a Arc<Provider>> {
        self.state.jwt_config.provider.as_ref()
    }

    pub async fn read_status(self, context: &Context) -> Result<Answer<AuthStatus>, Failure> {
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        let (enabled, auth_revision) = view.auth_status();
        Ok(Answer::new(header, AuthStatus { enabled, auth_revision }))
    }

    fn local_status(self) -> AuthStatus {
        let (enabled, auth_revision) = self.core.view().auth_status();
        AuthStatus { enabled, auth_revision }
    }

    /// Whether authentication is on in this member's state. `false` does not prove that it is off in the cluster, because
    /// the member may not have caught up.
    #[must_use]
    pub fn is_enabled(self) -> bool {
        self.local_status().enabled
    }

    pub fn mode(self) -> AuthMode {
        match (self.is_mode_known(), self.is_enabled()) {
            (false, _) => AuthMode::Unknown,
            (true, true) => AuthMode::On,
            (true, false) => AuthMode::Off,
        }
    }

    /// A namespace in another group also depends on group 0, which has the cluster's users and tokens.
    pub fn is_mode_known(self) -> bool {
        self.core.cluster().is_state_known()
            && self.core.parts().consensus.is_state_known()
            && self.find_hold().is_none()
    }

    /// Waits until the mode is known.
    ///
    /// # Errors
    /// `NotReady`.
    pub async fn wait_until_mode_is_known(self, timeout: Duration) -> Result<(), Failure> {
        let (cluster, own) = (self.core.cluster(), &self.core.parts().consensus);
        let known = async {
            let clock = &self.core.parts().clock;
            let deadline = clock.monotonic().saturating_add(timeout);
            let known =
                tokio::join!(cluster.wait_until_state_is_known(timeout), own.wait_until_state_is_known(timeout));
            while known == (true, true) && self.find_hold().is_some() && clock.monotonic() < deadline {
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            self.is_mode_known()
        };
        match self.core.shutdown_token().run_until_cancelled(known).await {
            Some(true) => Ok(()),
            _ => Err(Failure::not_proposed(Why::NotReady)),
        }
    }

    /// Like `is_enabled`, but never guesses.
    ///
    /// # Errors
    /// `NotReady`.
    pub async fn wait_and_check_enabled(self) -> Result<bool, Failure> {
        self.wait_until_mode_is_known(LOCAL_WAIT_MAX).await.map(|()| self.is_enabled())
    }

    /// Catches up with the leader, and waits for one for the whole `timeout`, as a change of members does.
    pub async fn catch_up_with_leader(self, timeout: Duration) -> Result<(), Failure> {
        let clock = &self.core.parts().clock;
        let deadline = clock.monotonic().saturating_add(timeout);
        loop {
            match self.core.read_barrier(&Context::system(deadline.saturating_sub(clock.monotonic()))).await {
                Err(Failure::Unavailable { why: Why::NoLeader, .. }) if clock.monotonic() + RETRY_PAUSE < deadline => {}
                settled => return settled,
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Whether authentication is on, rechecked after a read barrier if it seems off. A request with credentials
    /// suggests that it is on, and this member may not have applied that yet.
    pub async fn confirm_enabled(self) -> bool {
        if !self.is_enabled() && self.core.parts().consensus.state().leader.is_some() {
            self.core.read_barrier(&Context::system(AUTHENTICATE_TIMEOUT)).await.ok();
        }
        self.is_enabled()
    }

    /// Whether the cluster has authentication on and this namespace is not `default`. The namespace cannot turn it off
    /// then, and the cluster's root may log in to it.
    pub(super) fn is_enforced_by_cluster(self) -> bool {
        !self.core.is_default() && self.core.cluster_view().auth_status().0
    }

    /// The receiver changes whenever this member applies a change of users, roles or authentication in any namespace.
    pub(super) fn subscribe_to_rights(self) -> watch::Receiver<RightsVersion> {
        self.state.changes.subscribe()
    }

    /// Fails unless the caller is among those that `admits` names. With `is_on_call_duty`, the role `on-call` is admitted wherever operators are.
    pub async fn admit(
        self,
        caller: &Caller,
        admits: Admits,
        is_on_call_duty: bool,
        timeout: Duration,
    ) -> Result<(), Failure> {
        let has_leader = || self.core.parts().consensus.state().leader.is_some();
        match admits {
            Admits::Users => {
                let admitted = self.check_admission(caller, admits, is_on_call_duty);
                if admitted.is_ok() || !matches!(caller, Caller::User { .. }) || !has_leader() {
                    return admitted;
                }
                // The user may have just become a guest through another member.
                Box::pin(self.core.read_barrier(&Context::system(timeout))).await.ok();
            }
            // With no leader and no authentication, skip the barrier and let the operation report the problem.
            Admits::Root | Admits::Operators | Admits::Backups if self.is_enabled() || has_leader() => {
                let confirmed = self.core.read_barrier(&Context::system(timeout)).await;
                if self.is_enabled() {
                    confirmed?;
                }
            }
            _ => {}
        }
        self.check_admission(caller, admits, is_on_call_duty)
    }

    /// Like `admit`, on the state that this member has now.
    pub fn check_admission(self, caller: &Caller, admits: Admits, is_on_call_duty: bool) -> Result<(), Failure> {
        match admits {
            Admits::Anybody => Ok(()),
            Admits::Users => self.authorize(caller, &Need::Grant),
            Admits::Root | Admits::RootHere => self.authorize(caller, &Need::Administer),
            Admits::Backups => self.authorize(caller, &Need::Backup),
            Admits::Operators | Admits::OperatorsHere if is_on_call_duty => {
                self.authorize(caller, &RequiredRights::for_on_call_role())
            }
            Admits::Operators | Admits::OperatorsHere => self.authorize(caller, &Need::Operate),
        }
    }

    /// Returns the refusal once `check_admission` fails.
    pub async fn wait_until_denied(self, caller: &Caller, admits: Admits, is_on_call_duty: bool) -> Failure {
        let mut rights = self.subscribe_to_rights();
        loop {
            if let Err(denial) = self.check_admission(caller, admits, is_on_call_duty) {
                return denial;
            }
            // This cannot fail, because `self` owns the sender.
            rights.changed().await.ok();
        }
    }

    /// Checks a request against the rights that this member knows.
    pub fn authorize(self, caller: &Caller, request: &dyn NeedsRights) -> Result<(), Failure> {
        if !self.is_mode_known() && *caller != Caller::System {
            return Err(Failure::not_proposed(Why::NotReady));
        }
        Ok(self.core.view().require_access(caller, request)?)
    }

    /// Whether one of the caller's roles has `read-masked`, on any keys.
    pub fn has_masked_right(self, caller: &Caller) -> bool {
        self.core.view().has_masked_right(caller)
    }

    /// Fails unless the caller has the right, as far as this member knows.
    pub fn require(self, context: &Context, need: &Need) -> Result<(), Failure> {
        self.authorize(&context.caller, need)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_hides_secrets() {
        let shown = format!(
            "{:?} {:?} {:?}",
            PresentedCredentials::Token("canary"),
            PresentedCredentials::Password { user: "u", password: "canary" },
            Password::new("canary".into()),
        );
        assert!(!shown.contains("canary"), "{shown}");
    }
}
