//! Who asks: tokens and passwords become callers; users, roles and tokens are changed by proposals.
//!
//! Invariants: what a caller may do is decided by `machine`, never here; a password leaves this module
//! only as a salted hash, a token only towards who authenticated; hashing happens on the blocking pool,
//! a bounded number at once; whatever a member lags behind, a token or password that counts is found
//! behind a read barrier before it is refused.

mod accounts;
mod callers;
pub mod jwt;
mod keeper;
mod names;
mod password;
mod places;
mod policy;
mod review;
mod roles;
mod tokens;

pub use accounts::{KeyHolder, RoleInfo, Verdict};
pub(crate) use callers::EntryRefusal;
pub use keeper::run;
pub use password::Password;
pub(crate) use policy::PasswordPolicy;
pub(crate) use review::Grant;
pub(crate) use roles::RoleEdit;
pub use tokens::Token;

use super::{Answer, Context, Parts, ReadOptions, Service};
use crate::machine::{AUTH_FEATURE_LEVEL, Credentials, Demand, FEATURE_LEVEL_0_3, Request};
use crate::model::{
    AuthCommand, AuthRefusal, Caller, Command, Failure, KeyRange, Need, PasswordHash, Permission, ROOT, Rejection,
    Reply, Why,
};
use jwt::{OwnTokens, Provider};
use parking_lot::Mutex;
use password::Passwords;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokens::Tokens;
use tokio::sync::watch;

/// For what is asked of the cluster before a request itself is looked at.
const AUTHENTICATE: Duration = Duration::from_secs(5);
/// How long a member may take to say which release it is of.
const ABOUT: Duration = Duration::from_millis(500);
/// The first release that knows users.
const SINCE_RELEASE: [u64; 3] = [0, 1, 0];

/// What a request shows of who sent it.
#[derive(Clone, Copy)]
pub enum Shown<'a> {
    Nothing,
    Token(&'a str),
    Password {
        user: &'a str,
        password: &'a str,
    },
    /// Found right where the connection was made.
    Certificate(&'a str),
}

impl std::fmt::Debug for Shown<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Nothing => "Nothing",
            Self::Token(_) => "Token(…)",
            Self::Password { .. } => "Password(…)",
            Self::Certificate(user) => return write!(f, "Certificate({user:?})"),
        })
    }
}

/// What an operation takes before it is looked at more closely: what it does to keys is checked where it does it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Admits {
    Anybody,
    /// Any user.
    Users,
    /// The role root.
    Root,
    /// Who looks after the members.
    Operators,
    /// Who takes backups.
    Backups,
    /// The role root, as far as this member knows: for what is this member's alone, and must work without a leader.
    RootHere,
    /// As `RootHere`, for who looks after the members.
    OperatorsHere,
}

/// What changes when somebody's rights may have: of the cluster, and how often in another namespace.
pub(super) type Rights = (AuthStatus, u64);

/// Whether authentication is on, and the revision of users and roles.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuthStatus {
    pub enabled: bool,
    pub auth_revision: i64,
}

/// Signed tokens that count here besides those of the store's own.
#[derive(Debug, Clone, Default)]
pub struct Signed {
    /// As etcd has them.
    pub own: Option<Arc<OwnTokens>>,
    pub provider: Option<Arc<Provider>>,
}

/// What the service keeps for all this.
#[derive(Debug)]
pub(super) struct Auth {
    signed: Signed,
    passwords: Passwords,
    policy: OnceLock<PasswordPolicy>,
    planning: tokio::sync::Mutex<()>,
    tokens: Tokens,
    /// Of the state applied here; streams look at their rights again when it changes.
    changes: watch::Sender<Rights>,
    /// When the last read barrier began after which rights were looked at.
    confirmed: Mutex<Option<Duration>>,
}

impl Auth {
    pub(super) fn new(parts: &Parts, token_ttl: Duration, signed: Signed) -> Self {
        let passwords = Passwords::new(parts.tasks.clone(), parts.clock.clone(), parts.entropy.clone());
        let changes = watch::channel((AuthStatus { enabled: false, auth_revision: 0 }, 0)).0;
        let tokens = Tokens::new(token_ttl, parts.clock.monotonic());
        Self {
            signed,
            passwords,
            policy: OnceLock::new(),
            planning: tokio::sync::Mutex::default(),
            tokens,
            changes,
            confirmed: Mutex::default(),
        }
    }
}

/// The order of versions, as far as their numbers go.
fn knows_users(version: &str) -> bool {
    let parts = version.split(['.', '-', '+']).map(|part| part.parse().unwrap_or(0));
    parts.take(SINCE_RELEASE.len()).collect::<Vec<u64>>() >= SINCE_RELEASE.to_vec()
}

fn refused<T>(refusal: AuthRefusal) -> Result<T, Failure> {
    Err(refusal.into())
}

/// Who asks.
impl Service {
    /// The identity provider whose people count here.
    #[must_use]
    pub fn identity_provider(&self) -> Option<&Arc<Provider>> {
        self.inner.auth.signed.provider.as_ref()
    }

    /// Call this once, before any request.
    pub(crate) fn set_password_policy(&self, policy: PasswordPolicy) {
        self.inner.auth.policy.get_or_init(|| policy);
    }

    async fn pace_attempt<T>(
        &self,
        user: &str,
        from: Option<IpAddr>,
        attempt: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        match self.inner.auth.policy.get() {
            Some(policy) => policy.pace_attempt(user, from, attempt).await,
            None => attempt.await,
        }
    }

    fn auth_status_here(&self) -> AuthStatus {
        let (enabled, auth_revision) = self.newest().auth();
        AuthStatus { enabled, auth_revision }
    }

    /// As far as this member knows.
    #[must_use]
    pub fn is_auth_enabled(&self) -> bool {
        self.auth_status_here().enabled
    }

    /// Changes whenever users, roles or authentication as a whole do, in any namespace, in the state applied here.
    pub(super) fn auth_changes(&self) -> watch::Receiver<Rights> {
        self.inner.auth.changes.subscribe()
    }

    /// For what is answered without a leader. A member that stood still or is cut off cannot know that the rights it
    /// has are the present ones: the leader has to have confirmed them a moment ago.
    ///
    /// # Errors
    /// `TooStale`: with authentication on, nobody confirms them.
    pub(super) async fn ensure_rights_are_current(&self, context: &Context) -> Result<(), Failure> {
        if context.caller == Caller::System || !self.is_auth_enabled() {
            return Ok(());
        }
        let Parts { clock, consensus, .. } = &self.inner.parts;
        let (began, confirmed) = (clock.monotonic(), &self.inner.auth.confirmed);
        if confirmed.lock().is_some_and(|at| began.saturating_sub(at) <= consensus.election_max()) {
            return Ok(());
        }
        self.barrier(context).await.map_err(|_| Failure::not_proposed(Why::TooStale))?;
        let mut confirmed = confirmed.lock();
        *confirmed = (*confirmed).max(Some(began));
        Ok(())
    }

    /// Whether the caller may ask for such an operation at all.
    ///
    /// # Errors
    /// As `View::allows`.
    pub async fn admit_caller(&self, caller: &Caller, admits: Admits, timeout: Duration) -> Result<(), Failure> {
        self.admit_for_duty(caller, admits, false, timeout).await
    }

    /// As `admit_caller`. With `is_on_call_duty`, the role `on-call` is admitted wherever operators are.
    pub(crate) async fn admit_for_duty(
        &self,
        caller: &Caller,
        admits: Admits,
        is_on_call_duty: bool,
        timeout: Duration,
    ) -> Result<(), Failure> {
        let need = match admits {
            Admits::Anybody => return Ok(()),
            Admits::Users => Need::Grant,
            Admits::Root | Admits::Operators | Admits::Backups => {
                // Without a leader and without authentication, the operation itself says what is missing.
                if self.auth_status_here().enabled || self.leader_id().is_some() {
                    let confirmed = self.barrier(&Context::system(timeout)).await;
                    if self.auth_status_here().enabled {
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
            self.authorize(caller, &Demand::on_call())
        } else {
            self.authorize(caller, &need)
        }
    }

    /// Checks a request against the rights that this member knows.
    pub(crate) fn authorize(&self, caller: &Caller, request: &dyn Request) -> Result<(), Failure> {
        Ok(self.newest().allows(caller, request)?)
    }
}

/// What etcd's clients ask of users and roles.
impl Service {
    /// Whether the caller has a right, as far as this member knows.
    ///
    /// # Errors
    /// As `View::allows`.
    pub fn may(&self, context: &Context, need: &Need) -> Result<(), Failure> {
        Ok(self.newest().allows(&context.caller, need)?)
    }

    pub async fn auth_status(&self, context: &Context) -> Result<Answer<AuthStatus>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        let (enabled, auth_revision) = view.auth();
        Ok(self.answer(header, AuthStatus { enabled, auth_revision }, false))
    }

    /// The roles of a user, for the user and for root.
    pub async fn user(&self, context: &Context, name: &str) -> Result<Answer<Vec<String>>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        Ok(self.answer(header, view.user(&context.caller, name)?, false))
    }

    pub async fn users(&self, context: &Context) -> Result<Answer<Vec<String>>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        Ok(self.answer(header, view.users(&context.caller)?, false))
    }

    /// The permissions of a role, for who has it and for root; `None` for `root`, which has all.
    pub async fn role(&self, context: &Context, name: &str) -> Result<Answer<Option<Vec<Permission>>>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        Ok(self.answer(header, view.role(&context.caller, name)?, false))
    }

    pub async fn roles(&self, context: &Context) -> Result<Answer<Vec<String>>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        Ok(self.answer(header, view.roles(&context.caller)?, false))
    }

    pub async fn auth_enable(&self, context: &Context) -> Result<Answer<i64>, Failure> {
        self.change_auth(context, AuthCommand::Enable).await
    }

    /// # Errors
    /// In a namespace of a cluster that has authentication, there always is.
    pub async fn auth_disable(&self, context: &Context) -> Result<Answer<i64>, Failure> {
        if self.space.is_some() && self.in_default().is_auth_enabled() {
            self.newest().allows(&context.caller, &Need::Administer)?;
            let problem = "the cluster has authentication, and so have all its namespaces".to_owned();
            return Err(Rejection::Invalid { field: "enabled".to_owned(), problem }.into());
        }
        self.change_auth(context, AuthCommand::Disable).await
    }

    /// Without a password nobody can authenticate as this user by one.
    pub async fn user_add(
        &self,
        context: &Context,
        name: String,
        password: Option<Password>,
    ) -> Result<Answer<i64>, Failure> {
        let password = match password {
            Some(password) => Some(self.hashed(context, &name, password).await?),
            None => None,
        };
        self.change_auth(context, AuthCommand::UserAdd { name, password }).await
    }

    pub async fn user_password(
        &self,
        context: &Context,
        name: String,
        password: Password,
    ) -> Result<Answer<i64>, Failure> {
        let password = self.hashed(context, &name, password).await?;
        self.change_auth(context, AuthCommand::UserPassword { name, password }).await
    }

    pub async fn user_delete(&self, context: &Context, name: String) -> Result<Answer<i64>, Failure> {
        self.change_auth(context, AuthCommand::UserDelete { name }).await
    }

    pub async fn user_grant(&self, context: &Context, user: String, role: String) -> Result<Answer<i64>, Failure> {
        self.change_auth(context, AuthCommand::UserGrant { user, role }).await
    }

    pub async fn user_revoke(&self, context: &Context, user: String, role: String) -> Result<Answer<i64>, Failure> {
        self.change_auth(context, AuthCommand::UserRevoke { user, role }).await
    }

    pub async fn role_add(&self, context: &Context, name: String) -> Result<Answer<i64>, Failure> {
        self.change_auth(context, AuthCommand::RoleAdd { name }).await
    }

    pub async fn role_delete(&self, context: &Context, name: String) -> Result<Answer<i64>, Failure> {
        self.change_auth(context, AuthCommand::RoleDelete { name }).await
    }

    pub async fn role_grant(
        &self,
        context: &Context,
        role: String,
        permission: Permission,
    ) -> Result<Answer<i64>, Failure> {
        self.change_auth(context, AuthCommand::RoleGrant { role, permission }).await
    }

    pub async fn role_revoke(&self, context: &Context, role: String, range: KeyRange) -> Result<Answer<i64>, Failure> {
        self.change_auth(context, AuthCommand::RoleRevoke { role, range }).await
    }

    /// Root's password, whatever it was; a user root with the role root, if there is none.
    ///
    /// # Errors
    /// Root has no password, but a certificate.
    pub async fn reset_root(&self, context: &Context, password: Password) -> Result<(), Failure> {
        self.barrier(context).await?;
        match self.newest().credentials(ROOT) {
            None => self.user_add(context, ROOT.to_owned(), Some(password)).await.map(drop)?,
            Some(Credentials { password: None, .. }) => {
                let problem = "user root has none, and comes in by a certificate".to_owned();
                return Err(Rejection::Invalid { field: "password".to_owned(), problem }.into());
            }
            Some(_) => self.user_password(context, ROOT.to_owned(), password).await.map(drop)?,
        }
        self.user_grant(context, ROOT.to_owned(), ROOT.to_owned()).await.map(drop)
    }

    /// A hash costs time: nobody gets it who may not change users anyway.
    async fn hashed(&self, context: &Context, user: &str, password: Password) -> Result<PasswordHash, Failure> {
        context.note_user(user);
        self.newest().allows(&context.caller, &Need::Administer)?;
        // No password matches an empty hash. Unlike a user without a hash, this one can get a password through etcd's API.
        if password.text().is_empty() && user != ROOT {
            return Ok(PasswordHash::new(String::new()));
        }
        self.hash_new_password(password).await
    }

    async fn hash_new_password(&self, password: Password) -> Result<PasswordHash, Failure> {
        if password.text().is_empty() {
            let problem = "it is empty: check that the variable or file that should hold it is set".to_owned();
            return Err(Rejection::Invalid { field: "password".to_owned(), problem }.into());
        }
        if let Some(policy) = self.inner.auth.policy.get() {
            policy.check_length(&password)?;
        }
        self.inner.auth.passwords.hash(password).await
    }

    /// Answers the revision of users and roles.
    async fn change_auth(&self, context: &Context, change: AuthCommand) -> Result<Answer<i64>, Failure> {
        let command = Command::Auth(change.clone());
        crate::machine::validate(&command)?;
        self.ensure_all_know_users(context).await?;
        let grants_take = |change: &AuthCommand| matches!(change, AuthCommand::RoleGrant { permission, .. } if permission.to_take_range().is_some());
        if change.list_changes().iter().any(grants_take) {
            self.ensure_feature_level(context, FEATURE_LEVEL_0_3).await?;
        }
        self.barrier(context).await?;
        let view = self.newest();
        // Others must not learn which names exist. Apply refuses them.
        if view.allows(&context.caller, &Need::Administer).is_ok() {
            names::check_new_names(&view, &change)?;
        }
        let preview = self.audit().is_on().then(|| view.preview_auth(&change)).flatten();
        drop(view);
        let answer = self.propose(context, command, None).await?;
        let Reply::Auth { auth_revision, .. } = answer.body else {
            return Err(Failure::Fault(format!("a change of users was answered with {:?}", answer.body)));
        };
        if let (Some(trail), Some((changes, expected_revision))) = (&context.trail, preview) {
            trail.note_account_changes(changes, expected_revision == auth_revision);
        }
        Ok(self.answer(answer.header, auth_revision, false))
    }

    /// A member of a release that knows no users could not follow the log any more.
    async fn ensure_all_know_users(&self, context: &Context) -> Result<(), Failure> {
        if self.newest().feature_level() >= AUTH_FEATURE_LEVEL {
            return Ok(());
        }
        self.newest().allows(&context.caller, &Need::Administer)?;
        let consensus = &self.inner.parts.consensus;
        let about = consensus.about_members(ABOUT).await;
        for (id, member) in consensus.members() {
            let problem = match about.get(&id) {
                None => "does not answer",
                Some(about) if !knows_users(&about.version) => "is of a release without users",
                Some(_) => continue,
            };
            let problem = format!("member {} {problem}: all members must know users before there are any", member.name);
            return Err(Rejection::Invalid { field: "feature_level".to_owned(), problem }.into());
        }
        let raise = Command::RaiseFeatureLevel { level: AUTH_FEATURE_LEVEL };
        self.propose(&Context::system(context.timeout), raise, None).await.map(|_| ())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn releases_are_told_apart_by_their_numbers() {
        assert!(knows_users("0.1.0") && knows_users("0.10.0") && knows_users("1.0.0") && knows_users("0.1.0-rc.1"));
        assert!(!knows_users("0.0.9") && !knows_users("") && !knows_users("x"));
    }

    #[test]
    fn secrets_are_not_shown() {
        let shown = format!(
            "{:?} {:?} {:?}",
            Shown::Token("canary"),
            Shown::Password { user: "u", password: "canary" },
            Password::new("canary".into()),
        );
        assert!(!shown.contains("canary"), "{shown}");
    }
}
