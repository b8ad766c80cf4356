//! Answers questions about accounts: what may a caller do, who has a right, what does a user hold, and what would a
//! command change.
//!
//! Invariant: `UserRights` decides every answer about a right, as it does for real requests. Nothing here checks that
//! the caller may ask: `service` must do that first.

use super::authority::{AccessLevel, NeedsRights, RequiredRights};
use super::rights::UserRights;
use super::{NamedTokenInfo, View};
use crate::state::auth::{AuthState, User};
use crate::state::cluster::NamespaceScope;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tenure_model::auth::ON_CALL;
use tenure_model::auth::guest::Guest;
use tenure_model::auth::qualified_names::{SEPARATOR, format_deleted_owner, is_same_owner, strip_account_revision};
use tenure_model::auth::rule::{Action, CLAIM_KINDS, Rule, Target, list_rules};
use tenure_model::key::union;
use tenure_model::log::AuthCommand;
use tenure_model::{
    Access, BuiltinRole, Caller, ClaimName, KeyRange, LeaseId, LogTime, NamedTokenId, Need, ROOT, TokenHash,
};

/// How much of a right a role gives.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Coverage {
    All,
    /// Some of the keys.
    Part,
    /// Through a backup, or through a member that the user adds.
    Indirect,
}

#[derive(Debug, Clone)]
pub struct RoleCoverage {
    pub role: String,
    pub coverage: Coverage,
    pub users: Vec<String>,
}

/// What belongs to a user, or to former users of that name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UserResources {
    pub tokens: Vec<NamedTokenInfo>,
    pub leases: Vec<LeaseId>,
    /// The claims on those leases.
    pub claims: Vec<ClaimName>,
}

/// One effect of a command. `None` means that the user, role or guest does not exist.
#[derive(Debug, Clone)]
pub enum AccountChange {
    Role { name: String, before: Option<Vec<Rule>>, after: Option<Vec<Rule>> },
    User { name: String, before: Option<Vec<Arc<str>>>, after: Option<Vec<Arc<str>>>, has_new_password: bool },
    Guest { before: Vec<String>, after: Guest },
    TokenCreated(NamedTokenInfo),
    TokenRevoked(NamedTokenInfo),
}

impl View {
    pub fn list_user_names(&self) -> impl Iterator<Item = &str> {
        self.root.auth.user_names().map(|name| &**name)
    }

    /// Returns the user-defined roles, followed by the built-in ones.
    pub fn list_role_names(&self) -> impl Iterator<Item = &str> {
        let ready = BuiltinRole::ALL.iter().map(|role| role.name()).chain([ROOT, ON_CALL]);
        let ready = ready.filter(|name| self.root.auth.role(name).is_none() && self.is_builtin_role(name));
        self.root.auth.role_names().map(|name| &**name).chain(ready.collect::<Vec<_>>())
    }

    pub fn is_builtin_role(&self, name: &str) -> bool {
        name == ROOT
            || self.builtin_role(name).is_some()
            || self.root.auth.is_builtin_on_call_role(name, self.feature_level())
    }

    pub fn find_role_rules(&self, name: &str) -> Option<Vec<Rule>> {
        let rule = match self.builtin_role(name) {
            Some(BuiltinRole::Reader) => {
                Rule::On { action: Action::Access(Access::Read), target: Target::Keys(KeyRange::all()) }
            }
            Some(BuiltinRole::Backup) => Rule::Global("backup"),
            Some(BuiltinRole::Operator) => Rule::Global("operate"),
            None if name == ROOT => Rule::Global("admin"),
            None if self.is_builtin_role(name) => Rule::Global(ON_CALL),
            None => return self.root.auth.role(name).map(|role| list_rules(&role.permissions)),
        };
        Some(vec![rule])
    }

    pub fn list_role_holders(&self, role: &str) -> Vec<String> {
        self.root.auth.list_users_with_role(role).map(ToString::to_string).collect()
    }

    /// Returns this namespace's guests, ordered by name.
    pub fn list_guests(&self) -> impl Iterator<Item = &Guest> {
        self.scope.iter().flat_map(|NamespaceScope { namespace, cluster }| {
            cluster.namespaces.find_name(*namespace).into_iter().flat_map(|name| cluster.auth.list_guests_of(name))
        })
    }

    /// Returns the roles that a user of this store has in namespaces. Only `default` has such users.
    pub fn list_guest_entries(&self, user: &str) -> Vec<Guest> {
        let entries = self.root.auth.list_guest_entries(user);
        entries.filter(|guest| self.find_namespace_id(&guest.namespace).is_some()).cloned().collect()
    }

    /// Returns the roles that apply to a caller in this namespace.
    pub fn list_caller_roles(&self, caller: &Caller) -> Vec<String> {
        match self.authorizer().find_access_level(caller) {
            Ok(AccessLevel::Everything) => vec![ROOT.to_owned()],
            Ok(AccessLevel::Limited(rights)) => rights.user.roles.iter().map(ToString::to_string).collect(),
            Ok(AccessLevel::Nothing) | Err(_) => Vec::new(),
        }
    }

    /// Whether one of the caller's roles has `read-masked`, on any keys.
    pub fn has_masked_right(&self, caller: &Caller) -> bool {
        let level = self.authorizer().find_access_level(caller);
        matches!(level, Ok(AccessLevel::Limited(rights)) if rights.has_masked_right())
    }

    /// Returns the parts of `range` that the caller may read in full.
    pub fn list_readable_parts(&self, caller: &Caller, range: &KeyRange) -> Vec<KeyRange> {
        match self.authorizer().find_access_level(caller) {
            Ok(level) if level.find_missing_right(range).is_none() => vec![range.clone()],
            Ok(AccessLevel::Limited(rights)) => {
                let readable = self.root.auth.list_readable_ranges(&rights.user);
                union(&readable.filter_map(|part| part.intersect(range)).collect::<Vec<_>>())
            }
            Ok(AccessLevel::Everything | AccessLevel::Nothing) | Err(_) => Vec::new(),
        }
    }

    fn is_allowed_by_role(&self, user: &str, role: &str, request: &dyn NeedsRights) -> bool {
        let rights = UserRights {
            root: &self.root,
            name: user.into(),
            user: Cow::Owned(User::from_external_roles(&[role.to_owned()])),
        };
        role == ROOT || AccessLevel::Limited(rights).find_missing_right(request).is_none()
    }

    /// Finds a role of the caller that allows a request by itself.
    pub fn find_allowing_role(&self, caller: &Caller, request: &dyn NeedsRights) -> Option<String> {
        let name = caller.name()?;
        let roles = match caller {
            Caller::External { roles, .. } if self.scope.is_none() => roles.clone(),
            _ if self.authorizer().find_own_account(caller).is_some() => self.user_roles(&Caller::System, name).ok()?,
            _ => self.list_caller_roles(caller),
        };
        roles.into_iter().find(|role| !role.contains(SEPARATOR) && self.is_allowed_by_role(name, role, request))
    }

    /// The roles that give all or part of a right, sorted by name.
    pub fn list_covering_roles(&self, demand: &RequiredRights) -> Vec<RoleCoverage> {
        let describe = |role: &str| {
            Some(RoleCoverage { coverage: self.find_coverage(role, demand)?, role: role.to_owned(), users: Vec::new() })
        };
        let mut roles: BTreeMap<&str, RoleCoverage> =
            self.list_role_names().filter_map(|role| Some((role, describe(role)?))).collect();
        for name in self.list_user_names() {
            for role in self.root.auth.user(name).iter().flat_map(|user| &user.roles) {
                if let Some(found) = roles.get_mut(&**role) {
                    found.users.push(name.to_owned());
                }
            }
        }
        roles.into_values().collect()
    }

    fn find_coverage(&self, role: &str, demand: &RequiredRights) -> Option<Coverage> {
        if self.is_allowed_by_role("", role, demand) {
            return Some(Coverage::All);
        }
        match self.builtin_role(role) {
            Some(BuiltinRole::Operator) if self.scope.is_none() => return Some(Coverage::Indirect),
            Some(BuiltinRole::Backup)
                if demand.needs.iter().all(|need| matches!(need, Need::Read(_) | Need::ReadMasked(_))) =>
            {
                return Some(Coverage::Indirect);
            }
            _ => {}
        }
        // Two ranges overlap if they share the first key of one of them.
        let granted = self.root.auth.role(role)?.permissions.iter().map(|rule| rule.to_action_and_range().1);
        let granted: Vec<KeyRange> = granted.flat_map(|range| range.visible_parts()).collect();
        let is_partly_met = |need: &Need| {
            let (asked, to_need): (_, fn(KeyRange) -> Need) = match need {
                Need::Read(asked) => (asked, Need::Read),
                Need::ReadMasked(asked) => (asked, Need::ReadMasked),
                Need::Write(asked) => (asked, Need::Write),
                _ => return false,
            };
            granted.iter().chain(&asked.visible_parts()).filter(|part| asked.contains_visible(&part.start)).any(
                |part| {
                    let needs = vec![to_need(KeyRange::key(part.start.clone()))];
                    self.is_allowed_by_role("", role, &RequiredRights { needs, narrow_right: demand.narrow_right })
                },
            )
        };
        demand.needs.iter().all(is_partly_met).then_some(Coverage::Part)
    }

    pub fn last_login_ms(&self, user: &str) -> Option<u64> {
        self.root.auth.last_login_ms(user)
    }

    pub fn find_named_token(&self, hash: &TokenHash) -> Option<NamedTokenInfo> {
        self.root.auth.find_named_token(hash).map(|key| NamedTokenInfo::new(hash.id(), key, self.time()))
    }

    pub(crate) fn has_named_tokens(&self) -> bool {
        self.root.auth.named_tokens().next().is_some()
    }

    pub fn find_login_token_hash(&self, id: NamedTokenId) -> Option<TokenHash> {
        self.root.auth.find_login_token_hash(id)
    }

    pub fn is_lease_owner(&self, caller: &Caller, id: LeaseId) -> bool {
        let name = self.authorizer().resolve_author_name(caller);
        name.zip(self.root.leases.owner(id)).is_some_and(|(name, owner)| is_same_owner(owner, &name))
    }

    pub fn list_user_resources(&self, user: &str) -> UserResources {
        let former = format_deleted_owner(user);
        let owned =
            self.root.leases.owners().filter(|(_, owner)| [user, &former].contains(&strip_account_revision(owner)));
        let leases: Vec<LeaseId> = owned.map(|(id, _)| id).collect();
        let keys = leases.iter().flat_map(|id| self.root.attached.keys(*id));
        let claims = keys.filter_map(|key| CLAIM_KINDS.into_iter().find_map(|kind| ClaimName::parse_key(kind, key)));
        let tokens = self
            .root
            .auth
            .named_tokens()
            .filter(|(_, key)| *key.user == *user)
            .map(|(id, key)| NamedTokenInfo::new(id, key, self.time()));
        UserResources { tokens: tokens.collect(), claims: claims.map(|(name, _)| name).collect(), leases }
    }

    /// Returns what a command would change in this state, and the revision of users and roles after it.
    pub fn preview_auth_change(&self, command: &AuthCommand) -> Option<(Vec<AccountChange>, i64)> {
        let (old, mut new, mut sum) = (&self.root.auth, self.root.auth.clone(), self.root.sum);
        new.apply_command(command, self.root.numbers, self.time(), &mut sum).ok()?;
        let mut changes = Vec::new();
        let roles = old.role_names().chain(new.role_names()).filter(|name| old.role(name) != new.role(name));
        for name in roles.collect::<BTreeSet<_>>() {
            let [before, after] = [old, &new].map(|auth| auth.role(name).map(|role| list_rules(&role.permissions)));
            changes.push(AccountChange::Role { name: name.to_string(), before, after });
        }
        let users = old.user_names().chain(new.user_names()).filter(|name| old.user(name) != new.user(name));
        for name in users.collect::<BTreeSet<_>>() {
            let [before, after] = [old, &new].map(|auth| auth.user(name).map(|user| user.roles.clone()));
            let has_new_password =
                old.user(name).zip(new.user(name)).is_some_and(|(old, new)| old.password != new.password);
            changes.push(AccountChange::User { name: name.to_string(), before, after, has_new_password });
            if new.user(name).is_none() {
                let lose_roles = |guest: Guest| AccountChange::Guest {
                    before: guest.roles.clone(),
                    after: Guest { roles: Vec::new(), ..guest },
                };
                changes.extend(self.list_guest_entries(name).into_iter().map(lose_roles));
            }
        }
        changes.extend(list_tokens_missing_from(&new, old, self.time()).map(AccountChange::TokenCreated));
        changes.extend(list_tokens_missing_from(old, &new, self.time()).map(AccountChange::TokenRevoked));
        Some((changes, new.revision()))
    }
}

/// The named tokens that `tables` has and `other` lacks.
fn list_tokens_missing_from(
    tables: &AuthState,
    other: &AuthState,
    now: LogTime,
) -> impl Iterator<Item = NamedTokenInfo> {
    let known: BTreeSet<_> = other.named_tokens().map(|(id, _)| id).collect();
    tables
        .named_tokens()
        .filter(move |(id, _)| !known.contains(id))
        .map(move |(id, key)| NamedTokenInfo::new(id, key, now))
}
