//! Roles as a whole: listing, replacing, editing and renaming them.
//!
//! Invariant: a change is one proposal, planned against one revision of users and roles. It applies only to
//! that revision, so concurrent changes cannot undo each other. It must not know JSON.

use super::reject_auth;
use crate::{Answer, Context, ReadOptions, Roles};
use std::collections::BTreeMap;
use tenure_machine::View;
use tenure_model::auth::ON_CALL;
use tenure_model::auth::rule::{Rule, list_rules};
use tenure_model::log::AuthCommand;
use tenure_model::{
    Access, AuthRefusal, BuiltinRole, Caller, Failure, KeyRange, Need, Permission, ROOT, Rejection, Why,
};

#[derive(Debug, Clone)]
pub struct RoleEdit {
    pub grant: Vec<Permission>,
    pub revoke: Vec<Permission>,
    pub new_name: Option<String>,
}

/// A role as an administrator sees it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RoleInfo {
    pub name: String,
    /// The role's permissions. `None` means that it may do everything.
    pub permissions: Option<Vec<Permission>>,
    /// Set for a built-in role, which always exists and cannot be changed.
    pub ready: Option<BuiltinRole>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredRole {
    pub info: RoleInfo,
    pub is_new: bool,
}

/// Lets one change of roles be planned at a time on this member.
#[derive(Debug, Default)]
pub(crate) struct PlanLock(tokio::sync::Mutex<()>);

impl Roles<'_> {
    pub async fn list_names(self, context: &Context) -> Result<Answer<Vec<String>>, Failure> {
        self.core.read(context, ReadOptions::default(), |view| view.roles(&context.caller)).await
    }

    pub async fn list(self, context: &Context) -> Result<Answer<Vec<RoleInfo>>, Failure> {
        let (header, view) = self.core.read_view(context, ReadOptions::default()).await?;
        view.require_access(&context.caller, &Need::Administer)?;
        let mut names: Vec<String> = view.list_role_names().map(str::to_owned).collect();
        names.sort();
        let infos =
            names.into_iter().map(|name| read_role_info(&view, &context.caller, name)).collect::<Result<_, _>>()?;
        Ok(Answer::new(header, infos))
    }

    pub async fn describe(self, context: &Context, name: &str) -> Result<Answer<RoleInfo>, Failure> {
        self.core
            .read(context, ReadOptions::default(), |view| read_role_info(view, &context.caller, name.to_owned()))
            .await
    }

    /// Lists a role's permissions for its holders and for root. For `root`, which has all permissions, it returns
    /// `None` only if a role named `root` was added, and otherwise fails with `RoleNotFound` (see
    /// `View::role_permissions`).
    pub async fn list_permissions(
        self,
        context: &Context,
        name: &str,
    ) -> Result<Answer<Option<Vec<Permission>>>, Failure> {
        self.core.read(context, ReadOptions::default(), |view| view.role_permissions(&context.caller, name)).await
    }

    /// Lists what these roles allow, as far as this member knows.
    pub fn list_rules(self, roles: &[String]) -> impl Iterator<Item = Rule> {
        let view = self.core.view();
        roles.iter().filter_map(move |role| view.find_role_rules(role)).flatten()
    }

    pub fn list_caller_roles(self, caller: &Caller) -> Vec<String> {
        self.core.view().list_caller_roles(caller)
    }

    pub fn is_builtin(self, name: &str) -> bool {
        self.core.view().is_builtin_role(name)
    }

    pub async fn add(self, context: &Context, name: String) -> Result<Answer<i64>, Failure> {
        self.service.accounts().propose_change(context, AuthCommand::RoleAdd { name }).await
    }

    pub async fn delete(self, context: &Context, name: String) -> Result<Answer<i64>, Failure> {
        self.service.accounts().propose_change(context, AuthCommand::RoleDelete { name }).await
    }

    pub async fn grant(self, context: &Context, role: String, permission: Permission) -> Result<Answer<i64>, Failure> {
        self.service.accounts().propose_change(context, AuthCommand::RoleGrant { role, permission }).await
    }

    pub async fn revoke(self, context: &Context, role: String, range: KeyRange) -> Result<Answer<i64>, Failure> {
        self.service.accounts().propose_change(context, AuthCommand::RoleRevoke { role, range }).await
    }

    /// Creates a role. With `replaces`, an existing role gets these permissions instead of its own.
    pub async fn put(
        self,
        context: &Context,
        name: &str,
        permissions: Vec<Permission>,
        replaces: bool,
    ) -> Result<Answer<StoredRole>, Failure> {
        let plan = |view: &View| {
            let old = match view.role_permissions(&context.caller, name) {
                // The state machine allows a custom `on-call` role while no user has the built-in one.
                _ if view.is_builtin_role(name) && name == ON_CALL => None,
                _ if view.is_builtin_role(name) => return reject_auth(AuthRefusal::ReadyRole(name.to_owned())),
                Ok(_) if !replaces => return reject_auth(AuthRefusal::RoleExists(name.to_owned())),
                Err(Rejection::Auth(AuthRefusal::RoleNotFound(_))) => None,
                found => found?,
            };
            let info = RoleInfo { name: name.to_owned(), permissions: Some(permissions.clone()), ready: None };
            Ok((
                plan_permission_changes(name, old.as_deref(), &permissions),
                StoredRole { info, is_new: old.is_none() },
            ))
        };
        self.propose_with_replanning(context, plan).await
    }

    /// Grants and revokes single rights, and renames the role for all its users.
    pub async fn edit(self, context: &Context, name: &str, edit: &RoleEdit) -> Result<Answer<RoleInfo>, Failure> {
        let new_name = edit.new_name.as_deref().unwrap_or(name);
        let plan = |view: &View| {
            if let Some(builtin) = [name, new_name].into_iter().find(|name| view.is_builtin_role(name)) {
                return reject_auth(AuthRefusal::ReadyRole(builtin.to_owned()));
            }
            if new_name != name && view.find_role_rules(new_name).is_some() {
                return reject_auth(AuthRefusal::RoleExists(new_name.to_owned()));
            }
            let old = view.role_permissions(&context.caller, name)?.unwrap_or_default();
            let new = edit.apply_to(&old)?;
            let changes = if new_name == name {
                plan_permission_changes(name, Some(&old), &new)
            } else {
                let grant = |user| AuthCommand::UserGrant { user, role: new_name.to_owned() };
                let mut changes = vec![AuthCommand::RoleDelete { name: name.to_owned() }];
                changes.extend(plan_permission_changes(new_name, None, &new));
                changes.extend(view.list_role_holders(name).into_iter().map(grant));
                changes
            };
            Ok((changes, RoleInfo { name: new_name.to_owned(), permissions: Some(new), ready: None }))
        };
        self.propose_with_replanning(context, plan).await
    }

    /// Proposes the changes that `plan` returns, and plans again if a concurrent change got there first.
    async fn propose_with_replanning<T>(
        self,
        context: &Context,
        plan: impl Fn(&View) -> Result<(Vec<AuthCommand>, T), Failure>,
    ) -> Result<Answer<T>, Failure> {
        let clock = &self.core.parts().clock;
        let deadline = clock.monotonic() + context.timeout;
        // Without the lock, concurrent plans would mostly invalidate each other.
        let _turn = tokio::time::timeout(context.timeout, self.state.0.lock()).await;
        while clock.monotonic() < deadline {
            let (_, view) = self.core.read_view(context, ReadOptions::default()).await?;
            view.require_access(&context.caller, &Need::Administer)?;
            let ((mut changes, planned), (_, revision)) = (plan(&view)?, view.auth_status());
            drop(view);
            if !changes.is_empty() {
                changes.insert(0, AuthCommand::RequireRevision { revision });
            }
            match self.service.accounts().propose_changes(context, changes).await {
                Err(Failure::Rejected(Rejection::Auth(
                    AuthRefusal::OldRevision
                    | AuthRefusal::PermissionNotGranted
                    | AuthRefusal::RoleNotFound(_)
                    | AuthRefusal::RoleExists(_),
                ))) => {}
                changed => return changed.map(|answer| Answer::new(answer.header, planned)),
            }
        }
        Err(Failure::not_proposed(Why::Timeout))
    }
}

impl RoleEdit {
    fn apply_to(&self, old: &[Permission]) -> Result<Vec<Permission>, Rejection> {
        let mut rights: BTreeMap<&KeyRange, Access> = old.iter().map(|had| (&had.range, had.access)).collect();
        for revoked in &self.revoke {
            match (rights.remove(&revoked.range), revoked.access) {
                (Some(had), access) if had == access => {}
                (Some(Access::ReadWrite), access) => {
                    rights.insert(&revoked.range, if access.allows_read() { Access::Write } else { Access::Read });
                }
                _ => {
                    let rule: String =
                        list_rules(std::slice::from_ref(revoked)).iter().map(ToString::to_string).collect();
                    let problem =
                        format!("the role has no rule to {rule}: specify the permission exactly as it was granted");
                    return Err(Rejection::invalid("revoke", problem));
                }
            }
        }
        for granted in &self.grant {
            let access = rights.entry(&granted.range).or_insert(granted.access);
            if *access != granted.access {
                *access = Access::ReadWrite;
            }
        }
        Ok(rights.into_iter().map(|(range, access)| Permission { range: range.clone(), access }).collect())
    }
}

/// Returns the commands that give a role the `new` permissions. They create the role if `old` is `None`.
fn plan_permission_changes(role: &str, old: Option<&[Permission]>, new: &[Permission]) -> Vec<AuthCommand> {
    let add = old.is_none().then(|| AuthCommand::RoleAdd { name: role.to_owned() });
    let old = old.unwrap_or_default();
    let gone = old.iter().filter(|old| !new.iter().any(|new| new.range == old.range));
    let revokes = gone.map(|old| AuthCommand::RoleRevoke { role: role.to_owned(), range: old.range.clone() });
    let added = new.iter().filter(|new| !old.contains(new));
    let grants = added.map(|new| AuthCommand::RoleGrant { role: role.to_owned(), permission: new.clone() });
    add.into_iter().chain(revokes).chain(grants).collect()
}

fn read_role_info(view: &View, caller: &Caller, name: String) -> Result<RoleInfo, Rejection> {
    if name == ROOT {
        view.require_access(caller, &Need::Role(name.clone()))?;
        return Ok(RoleInfo { name, permissions: None, ready: None });
    }
    Ok(RoleInfo { permissions: view.role_permissions(caller, &name)?, ready: view.builtin_role(&name), name })
}
