//! Users and named tokens, each as a whole: what REST and the command line manage.
//!
//! Invariants: a change is one proposal, so that nothing is half changed; what was changed by somebody else meanwhile is
//! looked at again; a failure after a change never says that nothing was changed.

use super::password::Attempt;
use super::{Password, Token, refused};
use crate::machine::{FEATURE_LEVEL_0_3, Holdings, KeyInfo, UserInfo};
use crate::model::{AuthCommand, AuthRefusal, Caller, Failure, KeyId, Need, Permission, ROOT, ReadyRole, Rejection};
use crate::service::{Answer, Context, ReadOptions, Service, millis, unknown_since};
use futures_util::future::join_all;
use std::net::IpAddr;
use std::time::Duration;

/// How often what is there is looked at again.
const ATTEMPTS: usize = 4;
const REVOCATIONS_AT_ONCE: usize = 64;

/// A role as an administrator sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoleInfo {
    pub name: String,
    /// `None`: it may do everything.
    pub permissions: Option<Vec<Permission>>,
    /// It is always there, and cannot be changed.
    pub ready: Option<ReadyRole>,
}

/// Whom a named token stands for.
#[derive(Debug, Clone)]
pub enum KeyHolder {
    User(String),
    /// A user of the token's name, made for it, without a password.
    Roles(Vec<String>),
}

/// Whether somebody may do something, and by what.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    pub allowed: bool,
    pub because: String,
}

impl Service {
    /// Turns authentication on, where somebody can then turn it off again.
    ///
    /// # Errors
    /// `RootUserMissing`, also of a root who has no password and did not come by a certificate.
    pub async fn auth_enable_safely(&self, context: &Context, root_has_certificate: bool) -> Result<(), Failure> {
        self.barrier(context).await?;
        let root = self.newest().credentials(ROOT);
        if !root_has_certificate && root.is_some_and(|root| root.password.is_none()) {
            let problem =
                "user root has no password: ask for this with root's certificate, or give root one".to_owned();
            return Err(Rejection::Invalid { field: "enabled".to_owned(), problem }.into());
        }
        self.auth_enable(context).await.map(drop)
    }

    pub async fn user_infos(&self, context: &Context) -> Result<Answer<Vec<UserInfo>>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        let names = view.users(&context.caller)?;
        let infos = names.iter().map(|name| view.user_info(&context.caller, name)).collect::<Result<_, _>>()?;
        Ok(self.answer(header, infos, false))
    }

    pub async fn user_info(&self, context: &Context, name: &str) -> Result<Answer<UserInfo>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        Ok(self.answer(header, view.user_info(&context.caller, name)?, false))
    }

    pub async fn user_create(
        &self,
        context: &Context,
        name: String,
        password: Option<Password>,
        roles: Vec<String>,
    ) -> Result<Answer<UserInfo>, Failure> {
        let has_password = password.as_ref().is_some_and(|password| !password.text().is_empty());
        let password = match password {
            Some(password) => Some(self.hashed(context, &name, password).await?),
            None => None,
        };
        let mut changes = vec![AuthCommand::UserAdd { name: name.clone(), password }];
        changes.extend(roles.iter().map(|role| AuthCommand::UserGrant { user: name.clone(), role: role.clone() }));
        let header = self.change_together(context, changes).await?.header;
        Ok(self.answer(header, UserInfo { name, roles: in_order(roles), has_password }, false))
    }

    /// What is `None` stays.
    pub async fn user_change(
        &self,
        context: &Context,
        name: &str,
        password: Option<Password>,
        roles: Option<Vec<String>>,
    ) -> Result<Answer<UserInfo>, Failure> {
        let password = match password {
            Some(password) => Some(self.hashed(context, name, password).await?),
            None => None,
        };
        for _ in 0..ATTEMPTS {
            let user = self.user_info(context, name).await?.body;
            let mut changes = Vec::new();
            let mut had = user.roles.clone();
            match password.clone() {
                Some(password) if user.has_password => {
                    changes.push(AuthCommand::UserPassword { name: name.to_owned(), password });
                }
                // Who has none stays without one unless it is made anew, as etcd has it.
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
            match self.change_together(context, changes).await {
                Err(Failure::Rejected(Rejection::Auth(AuthRefusal::RoleNotGranted))) => {}
                changed => {
                    let info = UserInfo { name: user(), roles: in_order(wanted.clone()), has_password };
                    return changed.map(|answer| self.answer(answer.header, info, false));
                }
            }
        }
        refused(AuthRefusal::OldRevision)
    }

    /// Whether the caller is this user of this namespace.
    pub(crate) fn is_own_account(&self, caller: &Caller, user: &str) -> bool {
        match caller {
            Caller::User { name, .. } => name == user && self.space.is_none(),
            Caller::Tenant { name, .. } => name == user,
            _ => false,
        }
    }

    /// Changes the caller's password. It takes the current one, so that a leaked token cannot take over the account.
    pub(crate) async fn change_own_password(
        &self,
        context: &Context,
        from: Option<IpAddr>,
        current: &str,
        new: Password,
    ) -> Result<Answer<UserInfo>, Failure> {
        let name = context.caller.name().ok_or(AuthRefusal::NobodyGiven)?;
        context.note_user(name);
        self.ensure_feature_level(context, FEATURE_LEVEL_0_3).await?;
        let user = self.user_info(context, name).await?.body;
        let attempt = Attempt { namespace: self.namespace_id(), user: name, password: current, from };
        match self.pace_attempt(name, from, Box::pin(self.by_password(attempt))).await {
            // A 401 would tell clients that their log-in has ended.
            Err(failure) if failure.is_access_denied() => {
                context.trail.iter().for_each(|trail| trail.failed(&failure));
                let problem = "this is not your current password: try again, or ask root for a new one".to_owned();
                return Err(Rejection::Invalid { field: "current_password".to_owned(), problem }.into());
            }
            checked => drop(checked?),
        }
        let change = AuthCommand::UserPassword { name: name.to_owned(), password: self.hash_new_password(new).await? };
        Ok(self.answer(self.change_auth(context, change).await?.header, user, false))
    }

    /// Removes a user, and returns what the user held. `ends_leases` also works for a user who was removed before.
    pub(crate) async fn remove_user(
        &self,
        context: &Context,
        name: &str,
        ends_leases: bool,
    ) -> Result<Answer<Holdings>, Failure> {
        let before = self.list_holdings(context, name).await?;
        match self.user_delete(context, name.to_owned()).await {
            Err(Failure::Rejected(Rejection::Auth(AuthRefusal::UserNotFound(_))))
                if ends_leases && !before.leases.is_empty() => {}
            Ok(answer) if !ends_leases => return Ok(self.answer(answer.header, before, false)),
            deleted => drop(deleted?),
        }
        // The user may have been granted more leases meanwhile, and may be the caller.
        let context = Context { caller: Caller::System, fences: Vec::new(), ..context.clone() };
        let after = self.list_holdings(&context, name).await.map_err(unknown_since)?;
        for leases in after.leases.chunks(REVOCATIONS_AT_ONCE) {
            for revoked in join_all(leases.iter().map(|id| self.lease_revoke(&context, *id, None))).await {
                if !matches!(revoked, Err(Failure::Rejected(Rejection::LeaseNotFound(_)))) {
                    revoked.map_err(unknown_since)?;
                }
            }
        }
        Ok(self.answer(self.header(), Holdings { tokens: before.tokens, ..after }, false))
    }

    pub async fn keys(&self, context: &Context) -> Result<Answer<Vec<KeyInfo>>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        Ok(self.answer(header, view.keys(&context.caller)?, false))
    }

    /// A token for a program, which is told once.
    pub async fn key_create(
        &self,
        context: &Context,
        name: String,
        holder: KeyHolder,
        ttl: Option<Duration>,
    ) -> Result<Answer<(KeyInfo, Token)>, Failure> {
        let token = self.new_named_token();
        let (hash, ttl_ms) = (token.hash(), ttl.map(millis));
        let create = |user: &str| AuthCommand::KeyCreate { hash, name: name.clone(), user: user.to_owned(), ttl_ms };
        let (user, header) = match holder {
            KeyHolder::User(user) => {
                let header = self.change_together(context, vec![create(&user)]).await?.header;
                (user, header)
            }
            KeyHolder::Roles(roles) => {
                let grant = |role| AuthCommand::UserGrant { user: name.clone(), role };
                let add = AuthCommand::UserAdd { name: name.clone(), password: None };
                let changes = std::iter::once(add).chain(roles.into_iter().map(grant)).chain([create(&name)]);
                (name.clone(), self.change_together(context, changes.collect()).await?.header)
            }
        };
        // As near as this member knows it.
        let created_ms = self.log_time_now_ms();
        let ends_ms = ttl_ms.map(|ttl_ms| created_ms.saturating_add(ttl_ms));
        let info = KeyInfo { id: hash.id(), name, user, created_ms, ends_ms, used_ms: None };
        Ok(self.answer(header, (info, token), false))
    }

    pub async fn key_delete(&self, context: &Context, id: KeyId) -> Result<Answer<i64>, Failure> {
        self.ensure_owners_level(context).await?;
        self.change_auth(context, AuthCommand::KeyDelete { id }).await
    }

    pub(super) async fn change_together(
        &self,
        context: &Context,
        changes: Vec<AuthCommand>,
    ) -> Result<Answer<i64>, Failure> {
        self.newest().allows(&context.caller, &Need::Administer)?;
        if changes.is_empty() {
            return Ok(self.answer(self.header(), self.newest().auth().1, false));
        }
        self.ensure_owners_level(context).await?;
        self.change_auth(context, AuthCommand::All { changes }).await
    }
}

/// Each once, as the tables keep them.
fn in_order(mut roles: Vec<String>) -> Vec<String> {
    roles.sort();
    roles.dedup();
    roles
}
