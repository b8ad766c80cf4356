//! Authentication: resolves tokens and passwords to callers, and changes users, roles and tokens through proposals.
//!
//! Invariants: `machine` decides what a caller may do, never this module; a password leaves this module only as a
//! salted hash, and a token only to the client that authenticated; hashing runs on the blocking pool with bounded
//! concurrency; a token or password is refused only after a read barrier, so a lagging member still finds a valid one.

mod accounts;
mod callers;
mod guests;
pub mod jwt;
mod names;
mod open_tokens;
mod password;
mod password_checker;
mod password_queue;
mod policy;
mod review;
mod roles;
mod tasks;
pub(crate) mod tokens;

#[doc(hidden)]
pub use crate::compat::renamed::service_auth::*;
pub(crate) use open_tokens::OpenToken;
pub use password::Password;
pub(super) use password_checker::PasswordState;
pub(crate) use policy::PasswordPolicy;
pub(crate) use review::Grant;
pub use review::Verdict;
pub(super) use roles::PlanLock;
pub(crate) use roles::RoleEdit;
pub use roles::{RoleInfo, StoredRole};
pub use tasks::run;
pub(super) use tokens::TokenState;
pub use tokens::{KeyHolder, Token};

use super::{Answer, Auth, Context, ReadOptions};
use crate::machine::{NeedsRights, RequiredRights};
use crate::model::{AuthRefusal, Caller, Failure, Need};
use jwt::{OwnTokens, Provider};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// The timeout for calls to the cluster that are made to authenticate a request.
const AUTHENTICATE_TIMEOUT: Duration = Duration::from_secs(5);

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
}

impl AuthState {
    pub(super) fn new(signed: JwtConfig) -> Self {
        Self { jwt_config: signed, changes: watch::Sender::new((AuthStatus { enabled: false, auth_revision: 0 }, 0)) }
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

    /// Whether authentication is on, as far as this member knows.
    #[must_use]
    pub fn is_enabled(self) -> bool {
        self.local_status().enabled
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

    /// Checks that the caller may ask for this kind of operation at all.
    pub async fn admit(self, caller: &Caller, admits: Admits, timeout: Duration) -> Result<(), Failure> {
        self.admit_with_on_call(caller, admits, false, timeout).await
    }

    /// Like `admit`. With `is_on_call_duty`, the role `on-call` is admitted wherever operators are.
    pub(crate) async fn admit_with_on_call(
        self,
        caller: &Caller,
        admits: Admits,
        is_on_call_duty: bool,
        timeout: Duration,
    ) -> Result<(), Failure> {
        let need = match admits {
            Admits::Anybody => return Ok(()),
            Admits::Users => {
                let admitted = self.authorize(caller, &Need::Grant);
                if admitted.is_ok() || !matches!(caller, Caller::User { .. }) {
                    return admitted;
                }
                // The user may have just become a guest through another member.
                if self.core.parts().consensus.state().leader.is_some() {
                    Box::pin(self.core.read_barrier(&Context::system(timeout))).await.ok();
                }
                Need::Grant
            }
            Admits::Root | Admits::Operators | Admits::Backups => {
                // With no leader and no authentication, skip the barrier and let the operation report the problem.
                if self.is_enabled() || self.core.parts().consensus.state().leader.is_some() {
                    let confirmed = self.core.read_barrier(&Context::system(timeout)).await;
                    if self.is_enabled() {
                        confirmed?;
                    }
                }
                match admits {
                    Admits::Operators => Need::Operate,
                    Admits::Backups => Need::Backup,
                    _ => Need::Administer,
                }
            }
            Admits::RootHere => Need::Administer,
            Admits::OperatorsHere => Need::Operate,
        };
        if is_on_call_duty && need == Need::Operate {
            self.authorize(caller, &RequiredRights::for_on_call_role())
        } else {
            self.authorize(caller, &need)
        }
    }

    /// Checks a request against the rights that this member knows.
    pub(crate) fn authorize(self, caller: &Caller, request: &dyn NeedsRights) -> Result<(), Failure> {
        Ok(self.core.view().require_access(caller, request)?)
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
