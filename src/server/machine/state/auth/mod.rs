//! The auth tables: users, roles and tokens, and how commands change them.
//!
//! Invariants: every change keeps the tables, their indexes and the state hash consistent. A refused change has no
//! effect. A user's `since` rises with every password change and exceeds that of any earlier user of the same name,
//! which invalidates earlier authentications. Every role that a user has exists; `root` needs no record. All sizes are
//! bounded.

mod guests;
mod hashes;
mod image;
mod named_tokens;
mod ranges;
mod roots;

pub(crate) use image::PortableAuth;

use super::hash::HashSum;
use super::scalars::Numbers;
use crate::levels;
use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use ranges::{is_covered, merge_permission_ranges};
use std::sync::Arc;
use tenure_model::auth::{ACCOUNT_BYTES, ON_CALL};
use tenure_model::key::{COMPACT_KEY, union};
use tenure_model::log::AuthCommand;
use tenure_model::{
    AuthRefusal, BuiltinRole, KeyRange, LogTime, NamedTokenId, PasswordHash, Permission, ROOT, TokenHash, limits,
};

/// The auth revision before any change.
pub(super) const FIRST_REVISION: i64 = 1;
/// How many expired tokens are removed each time one is issued. More than one, so that the table shrinks.
const EXPIRED_PER_ISSUE: usize = 16;
/// The bytes that each user, role and permission counts in addition to its text.
const ENTRY_OVERHEAD_BYTES: usize = 64;

/// A named token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NamedToken {
    pub(crate) name: Arc<str>,
    pub(crate) user: Arc<str>,
    /// The auth revision at which the token was created.
    pub(crate) revision: i64,
    /// This and `ends_ms` are in elapsed time.
    pub(crate) created_ms: u64,
    pub(crate) ends_ms: Option<u64>,
    /// How far the time of day was ahead of elapsed time when the token was created.
    pub(crate) offset_ms: i64,
    /// A time of day.
    pub(crate) used_ms: Option<u64>,
}

impl NamedToken {
    /// Returns the time of day at which it ends.
    pub(crate) fn find_end(&self, now: LogTime) -> Option<u64> {
        self.ends_ms.map(|ends_ms| now.find_end(ends_ms, self.offset_ms))
    }

    pub(crate) fn is_valid_at(&self, now: LogTime) -> bool {
        self.find_end(now).is_none_or(|ends_ms| ends_ms > now.time_of_day_ms)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct AuthState {
    enabled: bool,
    revision: i64,
    users: OrdMap<Arc<str>, Arc<User>>,
    roles: OrdMap<Arc<str>, Arc<Role>>,
    tokens: OrdMap<TokenHash, Arc<LoginToken>>,
    /// Login tokens, ordered by expiry time.
    tokens_by_expiry: OrdSet<(u64, TokenHash)>,
    /// Login tokens, ordered by user and then by expiry time.
    tokens_by_user: OrdSet<(Arc<str>, u64, TokenHash)>,
    /// Named tokens.
    named_tokens: OrdMap<TokenHash, Arc<NamedToken>>,
    /// When each user last authenticated, as a time of day.
    last_logins: OrdMap<Arc<str>, u64>,
    guests: guests::Guests,
    /// The logical size of all users and roles.
    bytes: usize,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct User {
    pub(crate) password: Option<PasswordHash>,
    /// The user's roles, sorted and without duplicates.
    pub(crate) roles: Vec<Arc<str>>,
    pub(crate) since: i64,
    /// The auth revision at which the user was added, which tells it from earlier users of its name. It is 0 if that was
    /// below feature level 5. It is part of the scope of the user's idempotency keys, so a later user finds none.
    pub(crate) created: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Role {
    /// The permissions, sorted by range. No range appears twice.
    pub(crate) permissions: Vec<Permission>,
    /// The key ranges that the permissions add up to, here and in the next three fields.
    readable_ranges: Vec<KeyRange>,
    writable_ranges: Vec<KeyRange>,
    claimable_ranges: Vec<KeyRange>,
    masked_ranges: Vec<KeyRange>,
}

impl Role {
    fn new(permissions: Vec<Permission>) -> Self {
        let reads = merge_permission_ranges(permissions.iter().filter(|one| one.access.allows_read()));
        let writes = merge_permission_ranges(permissions.iter().filter(|one| one.access.allows_write()));
        let takes = union(&permissions.iter().filter_map(Permission::to_take_range).collect::<Vec<_>>());
        let masked_ranges = union(&permissions.iter().filter_map(Permission::to_masked_range).collect::<Vec<_>>());
        Self { permissions, readable_ranges: reads, writable_ranges: writes, claimable_ranges: takes, masked_ranges }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LoginToken {
    pub(crate) user: Arc<str>,
    /// The auth revision at which the token was issued.
    pub(crate) revision: i64,
    pub(crate) ttl_ms: u64,
    /// In elapsed time. The token is removed then.
    pub(crate) ends_ms: u64,
    /// How far the time of day was ahead of elapsed time when the token was last renewed.
    pub(crate) offset_ms: i64,
}

impl LoginToken {
    /// Returns the time of day at which it ends.
    pub(crate) fn find_end(&self, now: LogTime) -> u64 {
        now.find_end(self.ends_ms, self.offset_ms)
    }
}

impl Default for AuthState {
    fn default() -> Self {
        Self {
            enabled: false,
            revision: FIRST_REVISION,
            users: OrdMap::new(),
            roles: OrdMap::new(),
            tokens: OrdMap::new(),
            tokens_by_expiry: OrdSet::new(),
            tokens_by_user: OrdSet::new(),
            named_tokens: OrdMap::new(),
            last_logins: OrdMap::new(),
            guests: OrdMap::new(),
            bytes: 0,
        }
    }
}

/// Lookups.
impl AuthState {
    pub(crate) fn is_enabled(&self) -> bool {
        self.enabled
    }

    pub(crate) fn is_unchanged(&self) -> bool {
        self.revision == FIRST_REVISION
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    pub(crate) fn bytes(&self) -> u64 {
        u64::try_from(self.bytes).unwrap_or(u64::MAX)
    }

    /// Checks that users and roles fit beside a quota, or are no larger than they were `before`.
    pub(crate) fn require_within_allowance(&self, before: &Self, quota_bytes: u64) -> Result<(), AuthRefusal> {
        let limit = quota_bytes.max(limits::AUTH_ALLOWANCE_BYTES_MIN);
        if self.bytes() <= limit.max(before.bytes()) {
            return Ok(());
        }
        Err(AuthRefusal::TooMany { what: "the namespace".into(), of: ACCOUNT_BYTES.into(), limit })
    }

    pub(crate) fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).map(|user| &**user)
    }

    /// Returns the table's shared copy of a user's name.
    pub(crate) fn shared_user_name(&self, user: &str) -> Option<Arc<str>> {
        self.users.get_key_value(user).map(|(name, _)| Arc::clone(name))
    }

    pub(crate) fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name).map(|role| &**role)
    }

    /// Returns the built-in role of this name, unless a user-defined role already had the name.
    pub(crate) fn builtin_role(&self, name: &str) -> Option<BuiltinRole> {
        BuiltinRole::from_name(name).filter(|_| !self.roles.contains_key(name))
    }

    /// Whether this is the built-in role `on-call`, and not a user-defined role of that name.
    pub(crate) fn is_builtin_on_call_role(&self, name: &str, feature_level: u32) -> bool {
        name == ON_CALL && feature_level >= levels::NARROW_RIGHTS && !self.roles.contains_key(name)
    }

    pub(crate) fn list_users_with_role(&self, role: &str) -> impl Iterator<Item = &Arc<str>> {
        self.users.iter().filter(move |(_, user)| user.find_role_index(role).is_ok()).map(|(name, _)| name)
    }

    pub(crate) fn last_login_ms(&self, user: &str) -> Option<u64> {
        self.last_logins.get(user).copied()
    }

    pub(crate) fn user_names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.users.keys()
    }

    pub(crate) fn role_names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.roles.keys()
    }

    /// Returns the login token with this hash, unless it has expired.
    pub(crate) fn find_login_token(&self, hash: &TokenHash, now: LogTime) -> Option<&LoginToken> {
        self.tokens.get(hash).map(|token| &**token).filter(|token| token.find_end(now) > now.time_of_day_ms)
    }

    pub(crate) fn find_login_token_hash(&self, id: NamedTokenId) -> Option<TokenHash> {
        self.tokens.range(TokenHash::min_with_id(id)..).next().map(|(hash, _)| *hash).filter(|hash| hash.id() == id)
    }

    pub(crate) fn next_token_expiry_ms(&self) -> Option<u64> {
        self.tokens_by_expiry.get_min().map(|(end_ms, _)| *end_ms)
    }

    fn user_roles(&self, user: &User) -> impl Iterator<Item = &Role> {
        user.roles.iter().filter_map(|role| self.role(role))
    }

    /// Whether the permissions of a user's roles let it read all of a range.
    pub(crate) fn can_read(&self, user: &User, range: &KeyRange) -> bool {
        is_covered(range, || self.user_roles(user).map(|role| &role.readable_ranges[..]))
    }

    /// Like `can_read`, but `read-masked` is enough for any part of the range.
    pub(crate) fn can_read_masked(&self, user: &User, range: &KeyRange) -> bool {
        is_covered(range, || {
            self.user_roles(user).flat_map(|role| [&role.readable_ranges[..], &role.masked_ranges[..]])
        })
    }

    pub(crate) fn has_masked_right(&self, user: &User) -> bool {
        self.user_roles(user).any(|role| !role.masked_ranges.is_empty())
    }

    /// Returns the ranges whose values a user's permissions let it read. They may overlap.
    pub(crate) fn list_readable_ranges(&self, user: &User) -> impl Iterator<Item = &KeyRange> {
        self.user_roles(user).flat_map(|role| role.readable_ranges.iter().chain(&role.claimable_ranges))
    }

    pub(crate) fn can_write(&self, user: &User, range: &KeyRange) -> bool {
        is_covered(range, || self.user_roles(user).map(|role| &role.writable_ranges[..]))
    }

    pub(crate) fn can_take_claims(&self, user: &User, range: &KeyRange) -> bool {
        is_covered(range, || self.user_roles(user).map(|role| &role.claimable_ranges[..]))
    }

    pub(crate) fn can_take_any_claim(&self, user: &User) -> bool {
        self.user_roles(user).any(|role| !role.claimable_ranges.is_empty())
    }

    pub(crate) fn can_write_all_keys(&self, user: &User) -> bool {
        // etcd clients express "all keys" as the range from "\0" on.
        self.can_write(user, &KeyRange { start: "\0".into(), end: None })
    }

    /// Whether a user may write every key, or has the right to compact. A rule for a prefix of `COMPACT_KEY` does not
    /// give that right, because such rules are meant for locks.
    pub(crate) fn can_compact(&self, user: &User) -> bool {
        let is_compact_rule =
            |rule: &Permission| rule.access.allows_write() && rule.range == KeyRange::key(COMPACT_KEY);
        self.can_write_all_keys(user) || self.user_roles(user).flat_map(|role| &role.permissions).any(is_compact_rule)
    }
}

impl User {
    /// Creates a user that is authenticated externally and has no entry in the tables.
    pub(crate) fn from_external_roles(roles: &[String]) -> Self {
        Self { password: None, roles: roles.iter().map(|role| role.as_str().into()).collect(), since: 0, created: 0 }
    }

    pub(crate) fn is_root(&self) -> bool {
        self.roles.iter().any(|role| **role == *ROOT)
    }

    fn find_role_index(&self, role: &str) -> Result<usize, usize> {
        self.roles.binary_search_by(|had| (**had).cmp(role))
    }
}

fn too_many_error(what: impl Into<String>, of: &str, limit: usize) -> AuthRefusal {
    AuthRefusal::TooMany { what: what.into(), of: of.into(), limit: u64::try_from(limit).unwrap_or(u64::MAX) }
}

/// Mutations. Commands must already have passed validation.
impl AuthState {
    pub(crate) fn apply_command(
        &mut self,
        command: &AuthCommand,
        numbers: Numbers,
        now: LogTime,
        sum: &mut HashSum,
    ) -> Result<(), AuthRefusal> {
        let has_builtin_roles = numbers.feature_level >= levels::BUILTIN_ROLES;
        let is_on_call = |role: &str| self.is_builtin_on_call_role(role, numbers.feature_level);
        match command {
            AuthCommand::RequireRevision { revision } if *revision == self.revision => Ok(()),
            AuthCommand::RequireRevision { .. } => Err(AuthRefusal::OldRevision),
            // Users may create their own `on-call`. That must not change the rights of the built-in role's
            // users.
            AuthCommand::RoleAdd { name } if is_on_call(name) && self.list_users_with_role(name).next().is_some() => {
                Err(AuthRefusal::ReadyRole(name.clone()))
            }
            AuthCommand::RoleAdd { name: role }
            | AuthCommand::RoleDelete { name: role }
            | AuthCommand::RoleGrant { role, .. }
            | AuthCommand::RoleRevoke { role, .. }
                if has_builtin_roles && self.builtin_role(role).is_some() =>
            {
                Err(AuthRefusal::ReadyRole(role.clone()))
            }
            AuthCommand::Enable => self.enable(sum),
            AuthCommand::Disable => {
                self.disable(sum);
                Ok(())
            }
            AuthCommand::UserAdd { name, password } => self.add_user(name, password.as_ref(), numbers, sum),
            AuthCommand::UserDelete { name } => self.delete_user(name, sum),
            AuthCommand::UserPassword { name, password } => self.change_password(name, password, sum),
            AuthCommand::UserGrant { user, role } => {
                let is_ready =
                    role == ROOT || is_on_call(role) || (has_builtin_roles && self.builtin_role(role).is_some());
                self.grant_role(user, role, is_ready, sum)
            }
            AuthCommand::UserRevoke { user, role } => self.revoke_role(user, role, sum),
            AuthCommand::RoleAdd { name } => self.add_role(name, sum),
            AuthCommand::RoleDelete { name } => self.delete_role(name, sum),
            AuthCommand::RoleGrant { role, permission } => self.grant_permission(role, permission, sum),
            AuthCommand::RoleRevoke { role, range } => self.revoke_permission(role, range, sum),
            AuthCommand::TokenIssue { hash, user, since, ttl_ms } => {
                let name = self.make_room_for_login(user, *since, numbers, sum)?;
                let (revision, ends_ms) = (self.revision, now.after(*ttl_ms).elapsed_ms);
                let token = LoginToken { user: name, revision, ttl_ms: *ttl_ms, ends_ms, offset_ms: now.offset_ms() };
                self.put_login_token(*hash, token, sum);
                if numbers.feature_level >= levels::LOGIN_RECORDS {
                    self.record_login(user, now.time_of_day_ms, sum);
                }
                Ok(())
            }
            AuthCommand::RecordLogin { user } => {
                self.record_login(user, now.time_of_day_ms, sum);
                Ok(())
            }
            AuthCommand::TokensRenew { hashes } => {
                hashes.iter().for_each(|hash| {
                    self.renew_login_token(hash, now, sum);
                    self.record_named_token_use(hash, now, sum);
                });
                Ok(())
            }
            AuthCommand::TokensExpire => {
                self.expire_login_tokens(now.elapsed_ms, usize::MAX, sum);
                Ok(())
            }
            AuthCommand::All { changes } => {
                let (mut tables, mut changed) = (self.clone(), *sum);
                changes.iter().try_for_each(|change| tables.apply_command(change, numbers, now, &mut changed))?;
                if numbers.feature_level >= levels::KEPT_ACCOUNT_REVISIONS {
                    tables.keep_account_revisions(self, changes, &mut changed);
                }
                (*self, *sum) = (tables, changed);
                Ok(())
            }
            AuthCommand::KeyCreate { hash, name, user, ttl_ms } => {
                self.create_named_token(*hash, name, user, *ttl_ms, now, sum)
            }
            AuthCommand::KeyDelete { id } => self.revoke_named_token(*id, sum),
            AuthCommand::TokenEnd { hash } => {
                self.remove_login_token(hash, sum);
                Ok(())
            }
        }
    }

    fn set_enabled_and_revision(&mut self, enabled: bool, revision: i64, sum: &mut HashSum) {
        sum.remove(hashes::hash_settings(self.enabled, self.revision));
        (self.enabled, self.revision) = (enabled, revision);
        sum.add(hashes::hash_settings(self.enabled, self.revision));
    }

    fn bump_revision(&mut self, sum: &mut HashSum) {
        self.set_enabled_and_revision(self.enabled, self.revision + 1, sum);
    }

    fn enable(&mut self, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        if self.enabled {
            return Ok(());
        }
        let root = self.user(ROOT).ok_or(AuthRefusal::RootUserMissing)?;
        if !root.is_root() {
            return Err(AuthRefusal::RootRoleMissing);
        }
        self.set_enabled_and_revision(true, self.revision, sum);
        Ok(())
    }

    /// Turns authentication on, and adds the user root if there is none. Apply never calls this.
    ///
    /// # Errors
    /// If the user root lacks the role root, which a restore must not grant.
    pub(crate) fn enable_with_root(&mut self, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        if self.user(ROOT).is_none() {
            // No password matches this hash, until `auth reset-root` sets one.
            self.bump_revision(sum);
            let password = Some(PasswordHash::new("!".to_owned()));
            self.put_user(
                ROOT.into(),
                User { password, roles: vec![ROOT.into()], since: self.revision, created: 0 },
                sum,
            );
        }
        self.enable(sum)
    }

    fn disable(&mut self, sum: &mut HashSum) {
        if self.enabled {
            self.set_enabled_and_revision(false, self.revision + 1, sum);
            self.revoke_all_login_tokens(sum);
        }
    }

    fn add_user(
        &mut self,
        name: &str,
        password: Option<&PasswordHash>,
        numbers: Numbers,
        sum: &mut HashSum,
    ) -> Result<(), AuthRefusal> {
        if self.users.contains_key(name) {
            return Err(AuthRefusal::UserExists(name.into()));
        }
        if self.users.len() >= limits::AUTH_USERS_MAX {
            return Err(too_many_error("the cluster", "users", limits::AUTH_USERS_MAX));
        }
        self.bump_revision(sum);
        let created = if numbers.feature_level >= levels::ACCOUNT_CREATION { self.revision } else { 0 };
        let user = User { password: password.cloned(), roles: Vec::new(), since: self.revision, created };
        self.put_user(name.into(), user, sum);
        Ok(())
    }

    /// A user gets a first password by being deleted and added in one command, and must keep its leases.
    fn keep_account_revisions(&mut self, before: &Self, changes: &[AuthCommand], sum: &mut HashSum) {
        for change in changes {
            if let AuthCommand::UserAdd { name, .. } = change
                && let (Some(old), Some(new)) = (before.user(name), self.user(name))
            {
                self.put_user(name.as_str().into(), User { created: old.created, ..new.clone() }, sum);
            }
        }
    }

    fn require_user(&self, name: &str) -> Result<User, AuthRefusal> {
        self.user(name).cloned().ok_or_else(|| AuthRefusal::UserNotFound(name.into()))
    }

    fn require_role(&self, name: &str) -> Result<&Role, AuthRefusal> {
        self.role(name).ok_or_else(|| AuthRefusal::RoleNotFound(name.into()))
    }

    fn delete_user(&mut self, name: &str, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        if self.enabled && name == ROOT {
            return Err(AuthRefusal::RootIsNeeded);
        }
        self.require_user(name)?;
        self.bump_revision(sum);
        self.revoke_user_tokens(name, sum);
        if let Some(at_ms) = self.last_logins.remove(name) {
            sum.remove(hashes::hash_login(name, at_ms));
        }
        self.remove_user(name, sum);
        Ok(())
    }

    fn change_password(&mut self, name: &str, password: &PasswordHash, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        let user = self.require_user(name)?;
        self.bump_revision(sum);
        self.revoke_user_tokens(name, sum);
        // A user that has no password does not get one.
        let password = user.password.as_ref().map(|_| password.clone());
        self.put_user(name.into(), User { password, since: self.revision, ..user }, sum);
        Ok(())
    }

    fn grant_role(&mut self, name: &str, role: &str, is_ready: bool, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        let mut user = self.require_user(name)?;
        if !is_ready {
            self.require_role(role)?;
        }
        let Err(at) = user.find_role_index(role) else { return Ok(()) };
        if user.roles.len() >= limits::AUTH_USER_ROLES_MAX {
            return Err(too_many_error(name, "roles", limits::AUTH_USER_ROLES_MAX));
        }
        user.roles.insert(at, role.into());
        self.bump_revision(sum);
        self.put_user(name.into(), user, sum);
        Ok(())
    }

    fn revoke_role(&mut self, name: &str, role: &str, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        if self.enabled && name == ROOT && role == ROOT {
            return Err(AuthRefusal::RootIsNeeded);
        }
        let mut user = self.require_user(name)?;
        let at = user.find_role_index(role).map_err(|_| AuthRefusal::RoleNotGranted)?;
        user.roles.remove(at);
        self.bump_revision(sum);
        self.put_user(name.into(), user, sum);
        Ok(())
    }

    fn add_role(&mut self, name: &str, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        if self.roles.contains_key(name) {
            return Err(AuthRefusal::RoleExists(name.into()));
        }
        if self.roles.len() >= limits::AUTH_ROLES_MAX {
            return Err(too_many_error("the cluster", "roles", limits::AUTH_ROLES_MAX));
        }
        self.bump_revision(sum);
        self.put_role(name.into(), Vec::new(), sum);
        Ok(())
    }

    fn delete_role(&mut self, name: &str, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        if self.enabled && name == ROOT {
            return Err(AuthRefusal::RootIsNeeded);
        }
        self.require_role(name)?;
        self.bump_revision(sum);
        self.remove_role(name, sum);
        let holders = self.users.iter().filter(|(_, user)| user.find_role_index(name).is_ok());
        let holders: Vec<_> = holders.map(|(holder, user)| (holder.clone(), User::clone(user))).collect();
        for (holder, mut user) in holders {
            user.roles.retain(|role| **role != *name);
            self.put_user(holder, user, sum);
        }
        Ok(())
    }

    fn grant_permission(&mut self, role: &str, permission: &Permission, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        let mut permissions = self.require_role(role)?.permissions.clone();
        match permissions.binary_search_by(|had| had.range.cmp(&permission.range)) {
            Ok(at) => permissions[at].access = permission.access,
            Err(at) => permissions.insert(at, permission.clone()),
        }
        if permissions.len() > limits::AUTH_ROLE_PERMISSIONS_MAX {
            return Err(too_many_error(role, "permissions", limits::AUTH_ROLE_PERMISSIONS_MAX));
        }
        if permissions.iter().map(permission_bytes).sum::<usize>() > limits::AUTH_ROLE_BYTES_MAX {
            return Err(too_many_error(role, "bytes of keys in its permissions", limits::AUTH_ROLE_BYTES_MAX));
        }
        self.bump_revision(sum);
        self.put_role(role.into(), permissions, sum);
        Ok(())
    }

    fn revoke_permission(&mut self, role: &str, range: &KeyRange, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        let mut permissions = self.require_role(role)?.permissions.clone();
        let at = permissions.binary_search_by(|had| had.range.cmp(range));
        permissions.remove(at.map_err(|_| AuthRefusal::PermissionNotGranted)?);
        self.bump_revision(sum);
        self.put_role(role.into(), permissions, sum);
        Ok(())
    }

    fn put_user(&mut self, name: Arc<str>, user: User, sum: &mut HashSum) {
        self.remove_user(&name, sum);
        sum.add(hashes::hash_user(&name, &user));
        self.bytes += user_bytes(&name, &user);
        self.users.insert(name, Arc::new(user));
    }

    fn remove_user(&mut self, name: &str, sum: &mut HashSum) {
        if let Some(old) = self.users.remove(name) {
            sum.remove(hashes::hash_user(name, &old));
            self.bytes -= user_bytes(name, &old);
        }
    }

    fn record_login(&mut self, user: &str, at_ms: u64, sum: &mut HashSum) {
        if let Some(user) = self.shared_user_name(user) {
            self.set_last_login(user, at_ms, sum);
        }
    }

    fn set_last_login(&mut self, user: Arc<str>, at_ms: u64, sum: &mut HashSum) {
        sum.add(hashes::hash_login(&user, at_ms));
        if let Some(old) = self.last_logins.insert(user.clone(), at_ms) {
            sum.remove(hashes::hash_login(&user, old));
        }
    }

    fn put_role(&mut self, name: Arc<str>, permissions: Vec<Permission>, sum: &mut HashSum) {
        self.remove_role(&name, sum);
        sum.add(hashes::hash_role(&name, &permissions));
        self.bytes += role_bytes(&name, &permissions);
        self.roles.insert(name, Arc::new(Role::new(permissions)));
    }

    fn remove_role(&mut self, name: &str, sum: &mut HashSum) {
        if let Some(old) = self.roles.remove(name) {
            sum.remove(hashes::hash_role(name, &old.permissions));
            self.bytes -= role_bytes(name, &old.permissions);
        }
    }
}

/// Leaves out the password, so that changing it never needs room.
fn user_bytes(name: &str, user: &User) -> usize {
    ENTRY_OVERHEAD_BYTES + name.len() + user.roles.iter().map(|role| role.len()).sum::<usize>()
}

fn role_bytes(name: &str, permissions: &[Permission]) -> usize {
    let entries = ENTRY_OVERHEAD_BYTES * (1 + permissions.len());
    entries + name.len() + permissions.iter().map(permission_bytes).sum::<usize>()
}

fn permission_bytes(permission: &Permission) -> usize {
    permission.range.start.len() + permission.range.end.as_ref().map_or(0, Bytes::len)
}

/// Login tokens.
impl AuthState {
    /// Checks that the user may get another token, and returns its name.
    fn make_room_for_login(
        &mut self,
        name: &str,
        since: i64,
        numbers: Numbers,
        sum: &mut HashSum,
    ) -> Result<Arc<str>, AuthRefusal> {
        let now_ms = numbers.now_ms;
        let user = self.user(name).filter(|user| user.since == since).ok_or(AuthRefusal::OldRevision)?;
        if user.password.is_none() {
            return Err(AuthRefusal::Failed);
        }
        self.expire_login_tokens(now_ms, EXPIRED_PER_ISSUE, sum);
        let name: Arc<str> = name.into();
        let spare = if numbers.feature_level >= levels::SPARE_TOKENS { limits::AUTH_SPARE_TOKENS } else { 0 };
        let is_over_limit = self.tokens.len() >= limits::AUTH_USER_TOKENS_MAX + spare
            && self.list_user_tokens(&name).nth(limits::AUTH_USER_TOKENS_MAX - 1).is_some();
        let first_to_expire = self.list_user_tokens(&name).next().copied();
        if is_over_limit && let Some(first) = first_to_expire {
            self.remove_login_token(&first, sum);
        }
        if self.tokens.len() >= limits::AUTH_TOKENS_MAX + spare {
            return Err(too_many_error("the cluster", "tokens", limits::AUTH_TOKENS_MAX + spare));
        }
        Ok(name)
    }

    /// Returns a user's login tokens, earliest expiry first.
    fn list_user_tokens(&self, name: &Arc<str>) -> impl Iterator<Item = &TokenHash> {
        let first = (name.clone(), 0, TokenHash::new([0; 32]));
        let name = name.clone();
        self.tokens_by_user.range(first..).take_while(move |(user, _, _)| *user == name).map(|(_, _, hash)| hash)
    }

    fn renew_login_token(&mut self, hash: &TokenHash, now: LogTime, sum: &mut HashSum) {
        if let Some(token) = self.find_login_token(hash, now).cloned() {
            let (ends_ms, offset_ms) = (now.after(token.ttl_ms).elapsed_ms, now.offset_ms());
            self.put_login_token(*hash, LoginToken { ends_ms, offset_ms, ..token }, sum);
        }
    }

    /// Converts all tokens from a store whose elapsed time is `from_ms` to one where it is `to_ms`. Each keeps the rest
    /// of its lifetime, and its end by the time of day.
    pub(crate) fn move_to_elapsed_time(&mut self, from_ms: u64, to_ms: u64, sum: &mut HashSum) {
        let distance_ms = to_ms.wrapping_sub(from_ms).cast_signed();
        let shift = |at_ms: u64| at_ms.saturating_add_signed(distance_ms);
        for (hash, token) in &self.tokens.clone() {
            let (ends_ms, offset_ms) = (shift(token.ends_ms), token.offset_ms.saturating_sub(distance_ms));
            self.put_login_token(*hash, LoginToken { ends_ms, offset_ms, ..LoginToken::clone(token) }, sum);
        }
        for (hash, key) in &self.named_tokens.clone() {
            let (created_ms, ends_ms) = (shift(key.created_ms), key.ends_ms.map(shift));
            let offset_ms = key.offset_ms.saturating_sub(distance_ms);
            self.put_named_token(*hash, NamedToken { created_ms, ends_ms, offset_ms, ..NamedToken::clone(key) }, sum);
        }
    }

    fn expire_login_tokens(&mut self, now_ms: u64, most: usize, sum: &mut HashSum) {
        let over: Vec<_> =
            self.tokens_by_expiry.iter().take_while(|(ends_ms, _)| *ends_ms <= now_ms).take(most).copied().collect();
        over.iter().for_each(|(_, hash)| self.remove_login_token(hash, sum));
    }

    fn put_login_token(&mut self, hash: TokenHash, token: LoginToken, sum: &mut HashSum) {
        self.remove_login_token(&hash, sum);
        sum.add(hashes::hash_login_token(&hash, &token));
        self.tokens_by_expiry.insert((token.ends_ms, hash));
        self.tokens_by_user.insert((token.user.clone(), token.ends_ms, hash));
        self.tokens.insert(hash, Arc::new(token));
    }

    fn remove_login_token(&mut self, hash: &TokenHash, sum: &mut HashSum) {
        if let Some(token) = self.tokens.remove(hash) {
            sum.remove(hashes::hash_login_token(hash, &token));
            self.tokens_by_expiry.remove(&(token.ends_ms, *hash));
            self.tokens_by_user.remove(&(token.user.clone(), token.ends_ms, *hash));
        }
    }

    fn revoke_user_tokens(&mut self, name: &str, sum: &mut HashSum) {
        let name: Arc<str> = name.into();
        let tokens: Vec<_> = self.list_user_tokens(&name).copied().collect();
        tokens.iter().for_each(|hash| self.remove_login_token(hash, sum));
        self.remove_named_tokens_if(|key| key.user == name, sum);
    }

    /// Revokes all login tokens.
    pub(crate) fn revoke_all_login_tokens(&mut self, sum: &mut HashSum) {
        let tokens: Vec<_> = self.tokens.keys().copied().collect();
        tokens.iter().for_each(|hash| self.remove_login_token(hash, sum));
    }

    /// Prepares restored tables to replace those at auth revision `former`. Invalidates all tokens and earlier
    /// authentications.
    pub(crate) fn invalidate_sessions_after_restore(&mut self, former: i64, sum: &mut HashSum) {
        if self.users.is_empty() && self.roles.is_empty() && former == FIRST_REVISION && self.revision == former {
            return;
        }
        self.revoke_all_login_tokens(sum);
        self.remove_named_tokens_if(|_| true, sum);
        self.set_enabled_and_revision(self.enabled, self.revision.max(former) + 1, sum);
        let users: Vec<_> = self.users.iter().map(|(name, user)| (name.clone(), User::clone(user))).collect();
        for (name, user) in users {
            self.put_user(name, User { since: self.revision, ..user }, sum);
        }
    }
}
