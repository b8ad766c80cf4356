//! Manages users and turns authentication on and off. Changes to roles and named tokens are proposed here too.
//!
//! Invariants: a change is one proposal, so it is atomic; if a user was changed concurrently, the user is read again; a
//! failure after a change never claims that nothing was changed.

use super::guests::{GuestChanges, sort_and_dedup};
use super::password::Attempt;
use super::password_checker::Purpose;
use super::{Password, names, reject_auth};
use crate::{Accounts, Answer, Context, ReadOptions, mark_outcome_unknown};
use futures_util::future::join_all;
use std::net::IpAddr;
use tenure_machine::{Credentials, UserInfo, UserResources};
use tenure_model::log::{AuthCommand, Command, Reply};
use tenure_model::{AuthRefusal, Caller, Failure, Need, PasswordHash, ROOT, Rejection};

/// How many times an update is attempted when it races with another change.
const UPDATE_ATTEMPTS: usize = 4;
const REVOCATIONS_AT_ONCE: usize = 64;
impl Accounts<'_> {
    pub async fn enable_auth(self, context: &Context) -> Result<Answer<i64>, Failure> {
        self.propose_change(context, AuthCommand::Enable).await
    }

    /// Turns authentication on, but only if root will be able to log in and turn it off again.
    ///
    /// # Errors
    /// `RootUserMissing`, or `Invalid` if root has no password and did not present a certificate.
    pub async fn enable_auth_safely(self, context: &Context, root_has_certificate: bool) -> Result<(), Failure> {
        self.core.read_barrier(context).await?;
        let root = self.core.view().credentials(ROOT);
        if !root_has_certificate && root.is_some_and(|root| root.password.is_none()) {
            let problem = "user root has no password: set one, or send this request with root's certificate".to_owned();
            return Err(Rejection::invalid("enabled", problem).into());
        }
        self.enable_auth(context).await.map(drop)
    }

    /// Creates root and turns authentication on, in one log entry. Does nothing if another member has done that, or if
    /// the cluster has been used meanwhile.
    pub async fn close_new_cluster(self, context: &Context, password: Password) -> Result<(), Failure> {
        let password = Some(self.hash_password(context, ROOT, password).await?);
        self.core.read_barrier(context).await?;
        if !self.core.view().is_unused() {
            return Ok(());
        }
        let changes = vec![
            AuthCommand::UserAdd { name: ROOT.to_owned(), password },
            AuthCommand::UserGrant { user: ROOT.to_owned(), role: ROOT.to_owned() },
            AuthCommand::Enable,
        ];
        match self.propose_changes(context, changes).await {
            Ok(_) => tracing::info!("created the user root, and turned authentication on"),
            Err(Failure::Rejected(Rejection::Auth(AuthRefusal::UserExists(_)))) => {}
            Err(failure) => return Err(failure),
        }
        self.core.read_barrier(context).await
    }

    /// # Errors
    /// `Invalid` in a namespace while the cluster has authentication on, and if it would lock out other hosts.
    pub async fn disable_auth(self, context: &Context) -> Result<Answer<i64>, Failure> {
        let refusal = if self.service.auth().is_enforced_by_cluster() {
            let problem = "authentication cannot be disabled in a namespace while it is enabled for the cluster";
            Err(Rejection::invalid("enabled", problem))
        } else {
            self.service.auth().ensure_may_turn_off("enabled")
        };
        if refusal.is_err() {
            self.core.view().require_access(&context.caller, &Need::Administer)?;
        }
        refusal?;
        self.propose_change(context, AuthCommand::Disable).await
    }

    pub async fn list_names(self, context: &Context) -> Result<Answer<Vec<String>>, Failure> {
        self.core.read(context, ReadOptions::default(), |view| view.users(&context.caller)).await
    }

    pub async fn list(self, context: &Context) -> Result<Answer<Vec<UserInfo>>, Failure> {
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        let names = view.users(&context.caller)?;
        let infos = names.iter().map(|name| view.user_info(&context.caller, name)).collect::<Result<_, _>>()?;
        Ok(Answer::new(header, infos))
    }

    pub async fn describe(self, context: &Context, name: &str) -> Result<Answer<UserInfo>, Failure> {
        self.core.read(context, ReadOptions::default(), |view| view.user_info(&context.caller, name)).await
    }

    /// Lists a user's roles. Only that user and root may ask.
    pub async fn list_user_roles(
        self,
        context: &Context,
        read: ReadOptions,
        name: &str,
    ) -> Result<Answer<Vec<String>>, Failure> {
        self.core.read(context, read, |view| view.user_roles(&context.caller, name)).await
    }

    /// Waits until this member's accounts are as current as `read` asks for.
    pub async fn wait_until_readable(self, context: &Context, read: ReadOptions) -> Result<(), Failure> {
        self.core.read_view(context, read).await.map(drop)
    }

    /// Whether somebody has added a user to any namespace. A root that comes from the member's settings does not count.
    pub fn has_added_users(self) -> bool {
        let has_initial_root = self.service.auth().open_policy().is_some_and(|policy| policy.has_initial_root_password);
        let namespaces = self.service.namespace_table().list_handles().into_iter();
        namespaces.map(|service| service.core.view().list_user_names().count()).sum::<usize>()
            > usize::from(has_initial_root)
    }

    pub fn last_login_ms(self, user: &str) -> Option<u64> {
        self.core.view().last_login_ms(user)
    }

    pub async fn list_user_holdings(self, context: &Context, user: &str) -> Result<UserResources, Failure> {
        let (_, view) = self.core.read_view(context, ReadOptions::default()).await?;
        view.require_access(&context.caller, &Need::User(user.to_owned()))?;
        Ok(view.list_user_resources(user))
    }

    /// Whether the caller is this user of this namespace.
    pub fn is_same_user(self, caller: &Caller, user: &str) -> bool {
        caller.account().is_some_and(|account| account.name == user && account.namespace == self.core.namespace.id)
    }

    /// Adds a user without roles. A user without a password cannot log in with one.
    pub async fn add(
        self,
        context: &Context,
        name: String,
        password: Option<Password>,
    ) -> Result<Answer<i64>, Failure> {
        let password = match password {
            Some(password) => Some(self.hash_password(context, &name, password).await?),
            None => None,
        };
        self.propose_change(context, AuthCommand::UserAdd { name, password }).await
    }

    /// Adds a user and grants the roles in one proposal.
    pub async fn create(
        self,
        context: &Context,
        name: String,
        password: Option<Password>,
        roles: Vec<String>,
    ) -> Result<Answer<UserInfo>, Failure> {
        let has_password = password.as_ref().is_some_and(|password| !password.text().is_empty());
        let password = match password {
            Some(password) => Some(self.hash_password(context, &name, password).await?),
            None => None,
        };
        let mut changes = vec![AuthCommand::UserAdd { name: name.clone(), password }];
        changes.extend(roles.iter().map(|role| AuthCommand::UserGrant { user: name.clone(), role: role.clone() }));
        let header = self.propose_changes(context, changes).await?.header;
        Ok(Answer::new(header, UserInfo { name, roles: sort_and_dedup(roles), has_password }))
    }

    /// Changes a user's password and roles in one proposal. `None` keeps the current value.
    pub async fn update(
        self,
        context: &Context,
        name: &str,
        password: Option<Password>,
        roles: Option<Vec<String>>,
    ) -> Result<Answer<UserInfo>, Failure> {
        let password = match password {
            Some(password) => Some(self.hash_password(context, name, password).await?),
            None => None,
        };
        for _ in 0..UPDATE_ATTEMPTS {
            let user = self.describe(context, name).await?.body;
            let mut changes = Vec::new();
            let mut had = user.roles.clone();
            match password.clone() {
                Some(password) if user.has_password => {
                    changes.push(AuthCommand::UserPassword { name: name.to_owned(), password });
                }
                // As in etcd, a user without a password can get one only by being created again.
                Some(password) => {
                    changes.push(AuthCommand::UserDelete { name: name.to_owned() });
                    changes.push(AuthCommand::UserAdd { name: name.to_owned(), password: Some(password) });
                    had = Vec::new();
                }
                None => {}
            }
            let has_password = password.as_ref().map_or(user.has_password, |hash| !hash.as_str().is_empty());
            let wanted = roles.as_ref().unwrap_or(&user.roles);
            let user = || name.to_owned();
            let gone = had.iter().filter(|role| !wanted.contains(role));
            changes.extend(gone.map(|role| AuthCommand::UserRevoke { user: user(), role: role.clone() }));
            let new = wanted.iter().filter(|role| !had.contains(role));
            changes.extend(new.map(|role| AuthCommand::UserGrant { user: user(), role: role.clone() }));
            match self.propose_changes(context, changes).await {
                Err(Failure::Rejected(Rejection::Auth(AuthRefusal::RoleNotGranted))) => {}
                changed => {
                    let info = UserInfo { name: user(), roles: sort_and_dedup(wanted.clone()), has_password };
                    return changed.map(|answer| Answer::new(answer.header, info));
                }
            }
        }
        reject_auth(AuthRefusal::OldRevision)
    }

    pub async fn set_password(
        self,
        context: &Context,
        name: String,
        password: Password,
    ) -> Result<Answer<i64>, Failure> {
        let password = self.hash_password(context, &name, password).await?;
        self.propose_change(context, AuthCommand::UserPassword { name, password }).await
    }

    /// Changes the caller's password. It requires the current one, so that a leaked token cannot take over the account.
    pub async fn change_own_password(
        self,
        context: &Context,
        from: Option<IpAddr>,
        current: &str,
        new: Password,
    ) -> Result<Answer<UserInfo>, Failure> {
        let name = context.caller.name().ok_or(AuthRefusal::NobodyGiven)?;
        context.audit_target_user(name);
        let user = self.describe(context, name).await?.body;
        let attempt = Attempt { namespace: self.core.namespace.id, user: name, password: current, from };
        match self
            .service
            .passwords()
            .throttle_attempt(attempt, Purpose::Change, Box::pin(self.service.passwords().identify(attempt)))
            .await
        {
            // A 401 would make clients think that their login has expired.
            Err(failure) if failure.is_access_denied() => {
                context.trail.iter().for_each(|trail| trail.record_access_denial(&failure));
                let problem = "this is not your current password: try again, or ask root for a new one".to_owned();
                return Err(Rejection::invalid("current_password", problem).into());
            }
            checked => drop(checked?),
        }
        let change = AuthCommand::UserPassword {
            name: name.to_owned(),
            password: self.service.passwords().validate_and_hash(new).await?,
        };
        Ok(Answer::new(self.propose_change(context, change).await?.header, user))
    }

    /// Sets root's password, creates the user root if needed, and grants it the role root.
    ///
    /// # Errors
    /// `Invalid` if root has no password and logs in by certificate.
    pub async fn reset_root(self, context: &Context, password: Password) -> Result<(), Failure> {
        self.core.read_barrier(context).await?;
        match self.core.view().credentials(ROOT) {
            None => self.add(context, ROOT.to_owned(), Some(password)).await.map(drop)?,
            Some(Credentials { password: None, .. }) => {
                let problem = "user root has no password and authenticates with a certificate".to_owned();
                return Err(Rejection::invalid("password", problem).into());
            }
            Some(_) => self.set_password(context, ROOT.to_owned(), password).await.map(drop)?,
        }
        self.grant_role(context, ROOT.to_owned(), ROOT.to_owned()).await.map(drop)
    }

    pub async fn grant_role(self, context: &Context, user: String, role: String) -> Result<Answer<i64>, Failure> {
        self.propose_change(context, AuthCommand::UserGrant { user, role }).await
    }

    pub async fn revoke_role(self, context: &Context, user: String, role: String) -> Result<Answer<i64>, Failure> {
        self.propose_change(context, AuthCommand::UserRevoke { user, role }).await
    }

    pub async fn delete(self, context: &Context, name: String) -> Result<Answer<i64>, Failure> {
        self.propose_change(context, AuthCommand::UserDelete { name }).await
    }

    /// Removes a user, and returns what the user held. `ends_leases` revokes the user's leases, even if the user was
    /// removed earlier.
    pub async fn delete_with_holdings(
        self,
        context: &Context,
        name: &str,
        ends_leases: bool,
    ) -> Result<Answer<UserResources>, Failure> {
        let before = self.list_user_holdings(context, name).await?;
        match self.delete(context, name.to_owned()).await {
            Err(Failure::Rejected(Rejection::Auth(AuthRefusal::UserNotFound(_))))
                if ends_leases && !before.leases.is_empty() => {}
            Ok(answer) if !ends_leases => return Ok(Answer::new(answer.header, before)),
            deleted => drop(deleted?),
        }
        let after = self.revoke_leases_of(context, name).await?;
        Ok(Answer::new(self.core.header(), UserResources { tokens: before.tokens, ..after }))
    }

    /// Revokes the leases of an owner who has just lost access, and returns them with their claims.
    pub(super) async fn revoke_leases_of(self, context: &Context, owner: &str) -> Result<UserResources, Failure> {
        // The owner may have been granted more leases meanwhile, and may be the caller.
        let context = Context { caller: Caller::System, fences: Vec::new(), ..context.clone() };
        let after = self.list_user_holdings(&context, owner).await.map_err(mark_outcome_unknown)?;
        for leases in after.leases.chunks(REVOCATIONS_AT_ONCE) {
            for revoked in join_all(leases.iter().map(|id| self.service.lease().revoke(&context, *id, None))).await {
                if !matches!(revoked, Err(Failure::Rejected(Rejection::LeaseNotFound(_)))) {
                    revoked.map_err(mark_outcome_unknown)?;
                }
            }
        }
        Ok(after)
    }

    /// Hashes a password. Checks the caller's permission first, because hashing is expensive.
    async fn hash_password(self, context: &Context, user: &str, password: Password) -> Result<PasswordHash, Failure> {
        context.audit_target_user(user);
        self.core.view().require_access(&context.caller, &Need::Administer)?;
        // No password matches an empty hash. Unlike a user without a hash, this one can get a password via etcd's API.
        if password.text().is_empty() && user != ROOT {
            return Ok(PasswordHash::new(String::new()));
        }
        self.service.passwords().validate_and_hash(password).await
    }

    pub(super) async fn propose_changes(
        self,
        context: &Context,
        changes: Vec<AuthCommand>,
    ) -> Result<Answer<i64>, Failure> {
        self.core.view().require_access(&context.caller, &Need::Administer)?;
        if changes.is_empty() {
            context.trail.iter().for_each(|trail| trail.record_no_change());
            self.wait_for_groups(context).await?;
            return Ok(Answer::new(self.core.header(), self.core.view().auth_status().1));
        }
        self.propose_change(context, AuthCommand::All { changes }).await
    }

    /// Proposes a change, and returns the new revision of users and roles.
    pub(super) async fn propose_change(self, context: &Context, change: AuthCommand) -> Result<Answer<i64>, Failure> {
        let command = Command::Auth(change.clone());
        tenure_machine::validate_command(&command)?;
        self.core.read_barrier(context).await?;
        let view = self.core.view();
        // Only administrators may learn which names exist. Other callers are refused at apply time.
        let ((was_enabled, old_revision), mut guests) = (view.auth_status(), GuestChanges::default());
        if view.require_access(&context.caller, &Need::Administer).is_ok() {
            names::check_new_names(&view, &change)?;
            guests = self.plan_guest_changes(&view, &change);
        }
        let preview = self.core.parts().audit.is_on().then(|| view.preview_auth_change(&change)).flatten();
        drop(view);
        for command in guests.before {
            Box::pin(self.change_guests(context, command)).await?;
        }
        let answer = match self.core.propose(context, command, None).await {
            Err(refusal @ Failure::Rejected(Rejection::Auth(_))) if !refusal.is_access_denied() => {
                self.wait_for_groups(context).await?;
                return Err(refusal);
            }
            answer => answer?,
        };
        let Reply::Auth { auth_revision, .. } = answer.body else {
            return Err(Failure::Fault(format!("a change of users was answered with {:?}", answer.body)));
        };
        if let (Some(trail), Some((mut changes, expected_revision))) = (&context.trail, preview) {
            changes.extend(guests.effects);
            // These change neither the revision nor anything that the preview lists.
            let is_unlisted =
                matches!(change, AuthCommand::TokenEnd { .. }) || (change == AuthCommand::Enable && !was_enabled);
            if changes.is_empty() && auth_revision == old_revision && !is_unlisted {
                trail.record_no_change();
            }
            trail.record_account_changes(changes, expected_revision == auth_revision);
        }
        for command in guests.after {
            Box::pin(self.change_guests(context, command)).await.map_err(mark_outcome_unknown)?;
        }
        self.wait_for_groups(context).await?;
        Ok(Answer::new(answer.header, auth_revision))
    }

    /// In `default`, waits until the other groups know the roots' and guests' accounts. A change that turns out to be
    /// made already waits too, because it may repeat one whose outcome was unknown.
    async fn wait_for_groups(self, context: &Context) -> Result<(), Failure> {
        if !self.core.is_default() {
            return Ok(());
        }
        Box::pin(self.service.groups().wait_until_rights_applied(context)).await
    }
}
