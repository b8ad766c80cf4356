//! Users, roles and named tokens, each as a whole: what REST and the command line manage.
//!
//! Invariants: a change is one proposal, so that nothing is half changed; what was changed by somebody else meanwhile is
//! looked at again; nothing that can fail comes after a change, as its failure would say that nothing was changed.

use super::{Password, Token, refused};
use crate::machine::{KeyInfo, UserInfo, View};
use crate::model::{AuthCommand, AuthRefusal, Caller, Failure, KeyId, Need, Permission, ROOT, ReadyRole, Rejection};
use crate::service::{Answer, Context, ReadOptions, Service, millis};
use std::time::Duration;

/// How often what is there is looked at again.
const ATTEMPTS: usize = 4;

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
        let has_password = password.is_some();
        let password = match password {
            Some(password) => Some(self.hashed(context, password).await?),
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
            Some(password) => Some(self.hashed(context, password).await?),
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
            let has_password = user.has_password || password.is_some();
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

    pub async fn role_infos(&self, context: &Context) -> Result<Answer<Vec<RoleInfo>>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        let mut names = view.roles(&context.caller)?;
        let ready = ReadyRole::ALL.iter().map(|role| role.name());
        names.extend(ready.filter(|name| view.ready_role(name).is_some()).map(str::to_owned));
        if !names.iter().any(|name| name == ROOT) {
            names.push(ROOT.to_owned());
        }
        names.sort();
        let infos = names.into_iter().map(|name| role_info(&view, &context.caller, name)).collect::<Result<_, _>>()?;
        Ok(self.answer(header, infos, false))
    }

    pub async fn role_info(&self, context: &Context, name: &str) -> Result<Answer<RoleInfo>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        Ok(self.answer(header, role_info(&view, &context.caller, name.to_owned())?, false))
    }

    /// A new role, or with `replaces` what an old one permits, in order; and whether it is new.
    pub async fn role_put(
        &self,
        context: &Context,
        name: &str,
        permissions: Vec<Permission>,
        replaces: bool,
    ) -> Result<Answer<(RoleInfo, bool)>, Failure> {
        for _ in 0..ATTEMPTS {
            let (_, view) = self.view(context, ReadOptions::default()).await?;
            let had = match role_info(&view, &context.caller, name.to_owned()) {
                Ok(RoleInfo { ready: Some(_), .. } | RoleInfo { permissions: None, .. }) => {
                    return refused(AuthRefusal::ReadyRole(name.to_owned()));
                }
                Ok(_) if !replaces => return refused(AuthRefusal::RoleExists(name.to_owned())),
                Ok(role) => role.permissions,
                Err(Rejection::Auth(AuthRefusal::RoleNotFound(_))) => None,
                Err(rejection) => return Err(rejection.into()),
            };
            drop(view);
            let is_new = had.is_none();
            let role = || name.to_owned();
            let mut changes: Vec<AuthCommand> =
                is_new.then(|| AuthCommand::RoleAdd { name: role() }).into_iter().collect();
            let had = had.unwrap_or_default();
            let gone = had.iter().filter(|old| !permissions.iter().any(|new| new.range == old.range));
            changes.extend(gone.map(|old| AuthCommand::RoleRevoke { role: role(), range: old.range.clone() }));
            let new = permissions.iter().filter(|new| !had.contains(new));
            changes.extend(new.map(|new| AuthCommand::RoleGrant { role: role(), permission: new.clone() }));
            match self.change_together(context, changes).await {
                // Somebody else has changed it, too.
                Err(Failure::Rejected(Rejection::Auth(
                    AuthRefusal::PermissionNotGranted | AuthRefusal::RoleNotFound(_) | AuthRefusal::RoleExists(_),
                ))) => {}
                changed => {
                    let info = RoleInfo { name: role(), permissions: Some(permissions), ready: None };
                    return changed.map(|answer| self.answer(answer.header, (info, is_new), false));
                }
            }
        }
        refused(AuthRefusal::OldRevision)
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

    /// Whether a user, or who asks, has all of these rights.
    ///
    /// # Errors
    /// Only an administrator asks about others; `UserNotFound`.
    pub async fn can(&self, context: &Context, user: Option<&str>, needs: &[Need]) -> Result<Answer<Verdict>, Failure> {
        let (header, view) = self.view(context, ReadOptions::default()).await?;
        let caller = match user {
            None => context.caller.clone(),
            Some(name) => {
                view.user(&context.caller, name)?;
                view.caller(name.to_owned(), i64::MAX)
            }
        };
        let verdicts = needs.iter().map(|need| verdict(&view, &caller, need)).collect::<Result<Vec<_>, _>>()?;
        let verdict = verdicts.iter().find(|verdict| !verdict.allowed).or_else(|| verdicts.first()).cloned();
        let nothing = Verdict { allowed: true, because: "nothing is asked for".to_owned() };
        Ok(self.answer(header, verdict.unwrap_or(nothing), false))
    }

    async fn change_together(&self, context: &Context, changes: Vec<AuthCommand>) -> Result<Answer<i64>, Failure> {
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

fn role_info(view: &View, caller: &Caller, name: String) -> Result<RoleInfo, Rejection> {
    if name == ROOT {
        view.allows(caller, &Need::Role(name.clone()))?;
        return Ok(RoleInfo { name, permissions: None, ready: None });
    }
    Ok(RoleInfo { permissions: view.role(caller, &name)?, ready: view.ready_role(&name), name })
}

fn verdict(view: &View, caller: &Caller, need: &Need) -> Result<Verdict, Rejection> {
    let allowed = match view.allows(caller, need) {
        Ok(()) => true,
        Err(Rejection::PermissionDenied(_)) => false,
        Err(rejection) => return Err(rejection),
    };
    let because = match caller {
        _ if !allowed => format!("it takes {need}"),
        Caller::User { .. } | Caller::External { .. } | Caller::Tenant { .. } if view.auth().0 => {
            match view.role_that_allows(caller, need) {
                Some(role) => format!("by the role {role}"),
                None => "by its roles together".to_owned(),
            }
        }
        _ => "authentication is off".to_owned(),
    };
    Ok(Verdict { allowed, because })
}
