//! The auth tables: users, roles and tokens, and how commands change them.
//!
//! Invariants: every change keeps the tables, their indexes and the state hash consistent. A refused change has no
//! effect. A user's `since` rises with every password change and exceeds that of any earlier user of the same name,
//! which invalidates earlier authentications. Every role that a user has exists; `root` needs no record. All sizes are
//! bounded.

mod hashes;
mod image;
mod keys;
mod ranges;

pub(in crate::machine) use image::PortableAuth;

use super::hash::Sum;
use super::numbers::{FEATURE_LEVEL_0_3, Numbers, OWNERS_FEATURE_LEVEL};
use crate::model::auth::ON_CALL;
use crate::model::key::{COMPACT_KEY, union};
use crate::model::{AuthCommand, AuthRefusal, KeyRange, PasswordHash, Permission, ROOT, ReadyRole, TokenHash, limits};
use bytes::Bytes;
use imbl::{OrdMap, OrdSet};
use ranges::{covered, merged};
use std::sync::Arc;

/// The auth revision before any change.
pub(super) const FIRST_REVISION: i64 = 1;
/// How many expired tokens are removed each time one is issued. More than one, so that the table shrinks.
const EXPIRED_PER_ISSUE: usize = 16;

/// A named token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Key {
    pub(crate) name: Arc<str>,
    pub(crate) user: Arc<str>,
    /// The auth revision at which the token was created.
    pub(crate) revision: i64,
    /// The creation time. This and the other times are in log time.
    pub(crate) created_ms: u64,
    pub(crate) ends_ms: Option<u64>,
    pub(crate) used_ms: Option<u64>,
}

impl Key {
    pub(crate) fn counts(&self, now_ms: u64) -> bool {
        self.ends_ms.is_none_or(|ends_ms| ends_ms > now_ms)
    }
}

#[derive(Debug, Clone)]
pub(crate) struct AuthState {
    enabled: bool,
    revision: i64,
    users: OrdMap<Arc<str>, Arc<User>>,
    roles: OrdMap<Arc<str>, Arc<Role>>,
    tokens: OrdMap<TokenHash, Arc<Token>>,
    /// Login tokens, ordered by expiry time.
    ends: OrdSet<(u64, TokenHash)>,
    /// Login tokens, ordered by user and then by expiry time.
    of_users: OrdSet<(Arc<str>, u64, TokenHash)>,
    /// Named tokens.
    keys: OrdMap<TokenHash, Arc<Key>>,
    /// When each user last authenticated, in log time.
    logins: OrdMap<Arc<str>, u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct User {
    pub(crate) password: Option<PasswordHash>,
    /// The user's roles, sorted and without duplicates.
    pub(crate) roles: Vec<Arc<str>>,
    pub(crate) since: i64,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Role {
    /// The permissions, sorted by range. No range appears twice.
    pub(crate) permissions: Vec<Permission>,
    /// The key ranges that the permissions add up to, here and in the next two fields.
    reads: Vec<KeyRange>,
    writes: Vec<KeyRange>,
    takes: Vec<KeyRange>,
}

impl Role {
    fn new(permissions: Vec<Permission>) -> Self {
        let reads = merged(permissions.iter().filter(|one| one.access.reads()));
        let writes = merged(permissions.iter().filter(|one| one.access.writes()));
        let takes = union(&permissions.iter().filter_map(Permission::to_take_range).collect::<Vec<_>>());
        Self { permissions, reads, writes, takes }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Token {
    pub(crate) user: Arc<str>,
    /// The auth revision at which the token was issued.
    pub(crate) revision: i64,
    pub(crate) ttl_ms: u64,
    pub(crate) ends_ms: u64,
}

impl Default for AuthState {
    fn default() -> Self {
        Self {
            enabled: false,
            revision: FIRST_REVISION,
            users: OrdMap::new(),
            roles: OrdMap::new(),
            tokens: OrdMap::new(),
            ends: OrdSet::new(),
            of_users: OrdSet::new(),
            keys: OrdMap::new(),
            logins: OrdMap::new(),
        }
    }
}

/// Lookups.
impl AuthState {
    pub(crate) fn enabled(&self) -> bool {
        self.enabled
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    pub(crate) fn user(&self, name: &str) -> Option<&User> {
        self.users.get(name).map(|user| &**user)
    }

    /// Returns the table's shared copy of a user's name.
    pub(crate) fn name_of(&self, user: &str) -> Option<Arc<str>> {
        self.users.get_key_value(user).map(|(name, _)| Arc::clone(name))
    }

    pub(crate) fn role(&self, name: &str) -> Option<&Role> {
        self.roles.get(name).map(|role| &**role)
    }

    /// Returns the built-in role of this name, unless a user-defined role already had the name.
    pub(crate) fn ready_role(&self, name: &str) -> Option<ReadyRole> {
        ReadyRole::named(name).filter(|_| !self.roles.contains_key(name))
    }

    /// Whether this is the built-in role `on-call`, and not a user-defined role of that name.
    pub(crate) fn is_ready_on_call(&self, name: &str, feature_level: u32) -> bool {
        name == ON_CALL && feature_level >= FEATURE_LEVEL_0_3 && !self.roles.contains_key(name)
    }

    pub(crate) fn list_holders(&self, role: &str) -> impl Iterator<Item = &Arc<str>> {
        self.users.iter().filter(move |(_, user)| user.position(role).is_ok()).map(|(name, _)| name)
    }

    pub(crate) fn last_login_ms(&self, user: &str) -> Option<u64> {
        self.logins.get(user).copied()
    }

    pub(crate) fn users(&self) -> impl Iterator<Item = &Arc<str>> {
        self.users.keys()
    }

    pub(crate) fn roles(&self) -> impl Iterator<Item = &Arc<str>> {
        self.roles.keys()
    }

    /// Returns the login token with this hash, unless it has expired.
    pub(crate) fn token(&self, hash: &TokenHash, now_ms: u64) -> Option<&Token> {
        self.tokens.get(hash).map(|token| &**token).filter(|token| token.ends_ms > now_ms)
    }

    pub(crate) fn next_end_ms(&self) -> Option<u64> {
        self.ends.get_min().map(|(end_ms, _)| *end_ms)
    }

    fn roles_of(&self, user: &User) -> impl Iterator<Item = &Role> {
        user.roles.iter().filter_map(|role| self.role(role))
    }

    /// Whether the permissions of a user's roles let it read all of a range.
    pub(crate) fn lets_read(&self, user: &User, range: &KeyRange) -> bool {
        covered(range, || self.roles_of(user).map(|role| &role.reads[..]))
    }

    pub(crate) fn lets_write(&self, user: &User, range: &KeyRange) -> bool {
        covered(range, || self.roles_of(user).map(|role| &role.writes[..]))
    }

    pub(crate) fn lets_take(&self, user: &User, range: &KeyRange) -> bool {
        covered(range, || self.roles_of(user).map(|role| &role.takes[..]))
    }

    pub(crate) fn lets_take_any(&self, user: &User) -> bool {
        self.roles_of(user).any(|role| !role.takes.is_empty())
    }

    pub(crate) fn lets_write_all(&self, user: &User) -> bool {
        // etcd clients express "all keys" as the range from "\0" on.
        self.lets_write(user, &KeyRange { start: "\0".into(), end: None })
    }

    /// Whether a user may write every key, or has the right to compact. A rule for a prefix of `COMPACT_KEY` does not
    /// give that right, because such rules are meant for locks.
    pub(crate) fn lets_compact(&self, user: &User) -> bool {
        let is_compact_rule = |rule: &Permission| rule.access.writes() && rule.range == KeyRange::key(COMPACT_KEY);
        self.lets_write_all(user) || self.roles_of(user).flat_map(|role| &role.permissions).any(is_compact_rule)
    }
}

impl User {
    /// Creates a user that is authenticated externally and has no entry in the tables.
    pub(crate) fn external(roles: &[String]) -> Self {
        Self { password: None, roles: roles.iter().map(|role| role.as_str().into()).collect(), since: 0 }
    }

    pub(crate) fn is_root(&self) -> bool {
        self.roles.iter().any(|role| **role == *ROOT)
    }

    fn position(&self, role: &str) -> Result<usize, usize> {
        self.roles.binary_search_by(|had| (**had).cmp(role))
    }
}

fn too_many(what: impl Into<String>, of: &str, limit: usize) -> AuthRefusal {
    AuthRefusal::TooMany { what: what.into(), of: of.into(), limit: u64::try_from(limit).unwrap_or(u64::MAX) }
}

/// Mutations. Commands must already have passed validation.
impl AuthState {
    pub(crate) fn change(&mut self, command: &AuthCommand, numbers: Numbers, sum: &mut Sum) -> Result<(), AuthRefusal> {
        let (now_ms, has_ready) = (numbers.now_ms, numbers.feature_level >= OWNERS_FEATURE_LEVEL);
        let is_level_4 = numbers.feature_level >= FEATURE_LEVEL_0_3;
        let is_on_call = |role: &str| self.is_ready_on_call(role, numbers.feature_level);
        match command {
            guard if is_level_4 && guard.is_revision_guard() => {
                if *guard == AuthCommand::expect_revision(self.revision) {
                    Ok(())
                } else {
                    Err(AuthRefusal::OldRevision)
                }
            }
            // Scripts for 0.2.0 may create their own `on-call`. That must not change the rights of the built-in role's
            // users.
            AuthCommand::RoleAdd { name } if is_on_call(name) && self.list_holders(name).next().is_some() => {
                Err(AuthRefusal::ReadyRole(name.clone()))
            }
            AuthCommand::RoleAdd { name: role }
            | AuthCommand::RoleDelete { name: role }
            | AuthCommand::RoleGrant { role, .. }
            | AuthCommand::RoleRevoke { role, .. }
                if has_ready && self.ready_role(role).is_some() =>
            {
                Err(AuthRefusal::ReadyRole(role.clone()))
            }
            AuthCommand::Enable => self.enable(sum),
            AuthCommand::Disable => {
                self.disable(sum);
                Ok(())
            }
            AuthCommand::UserAdd { name, password } => self.add_user(name, password.as_ref(), sum),
            AuthCommand::UserDelete { name } => self.delete_user(name, sum),
            AuthCommand::UserPassword { name, password } => self.change_password(name, password, sum),
            AuthCommand::UserGrant { user, role } => {
                let is_ready = role == ROOT || is_on_call(role) || (has_ready && self.ready_role(role).is_some());
                self.grant_role(user, role, is_ready, sum)
            }
            AuthCommand::UserRevoke { user, role } => self.revoke_role(user, role, sum),
            AuthCommand::RoleAdd { name } => self.add_role(name, sum),
            AuthCommand::RoleDelete { name } => self.delete_role(name, sum),
            AuthCommand::RoleGrant { role, permission } => self.grant_permission(role, permission, sum),
            AuthCommand::RoleRevoke { role, range } => self.revoke_permission(role, range, sum),
            AuthCommand::TokenIssue { hash, user, since, ttl_ms } => {
                if !(is_level_4 && hash.is_blank()) {
                    self.issue(*hash, *ttl_ms, user, *since, now_ms, sum)?;
                }
                if is_level_4 && let Some(user) = self.name_of(user) {
                    self.put_login(user, now_ms, sum);
                }
                Ok(())
            }
            AuthCommand::TokensRenew { hashes } => {
                hashes.iter().for_each(|hash| {
                    self.renew(hash, now_ms, sum);
                    self.use_key(hash, now_ms, sum);
                });
                Ok(())
            }
            AuthCommand::TokensExpire => {
                self.expire(now_ms, limits::AUTH_TOKENS_MAX, sum);
                Ok(())
            }
            AuthCommand::All { changes } => {
                let (mut tables, mut changed) = (self.clone(), *sum);
                changes.iter().try_for_each(|change| tables.change(change, numbers, &mut changed))?;
                (*self, *sum) = (tables, changed);
                Ok(())
            }
            AuthCommand::KeyCreate { hash, name, user, ttl_ms } => {
                self.create_key(*hash, name, user, *ttl_ms, now_ms, sum)
            }
            AuthCommand::KeyDelete { id } => self.delete_key(*id, sum),
            AuthCommand::TokenEnd { hash } => {
                self.drop_token(hash, sum);
                Ok(())
            }
        }
    }

    fn settle(&mut self, enabled: bool, revision: i64, sum: &mut Sum) {
        sum.remove(hashes::settings(self.enabled, self.revision));
        (self.enabled, self.revision) = (enabled, revision);
        sum.add(hashes::settings(self.enabled, self.revision));
    }

    fn advance(&mut self, sum: &mut Sum) {
        self.settle(self.enabled, self.revision + 1, sum);
    }

    fn enable(&mut self, sum: &mut Sum) -> Result<(), AuthRefusal> {
        if self.enabled {
            return Ok(());
        }
        let root = self.user(ROOT).ok_or(AuthRefusal::RootUserMissing)?;
        if !root.is_root() {
            return Err(AuthRefusal::RootRoleMissing);
        }
        self.settle(true, self.revision, sum);
        Ok(())
    }

    fn disable(&mut self, sum: &mut Sum) {
        if self.enabled {
            self.settle(false, self.revision + 1, sum);
            self.drop_tokens(sum);
        }
    }

    fn add_user(&mut self, name: &str, password: Option<&PasswordHash>, sum: &mut Sum) -> Result<(), AuthRefusal> {
        if self.users.contains_key(name) {
            return Err(AuthRefusal::UserExists(name.into()));
        }
        if self.users.len() >= limits::AUTH_USERS_MAX {
            return Err(too_many("the cluster", "users", limits::AUTH_USERS_MAX));
        }
        self.advance(sum);
        self.put_user(name.into(), User { password: password.cloned(), roles: Vec::new(), since: self.revision }, sum);
        Ok(())
    }

    fn known(&self, name: &str) -> Result<User, AuthRefusal> {
        self.user(name).cloned().ok_or_else(|| AuthRefusal::UserNotFound(name.into()))
    }

    fn known_role(&self, name: &str) -> Result<&Role, AuthRefusal> {
        self.role(name).ok_or_else(|| AuthRefusal::RoleNotFound(name.into()))
    }

    fn delete_user(&mut self, name: &str, sum: &mut Sum) -> Result<(), AuthRefusal> {
        if self.enabled && name == ROOT {
            return Err(AuthRefusal::RootIsNeeded);
        }
        self.known(name)?;
        self.advance(sum);
        self.drop_tokens_of(name, sum);
        if let Some(at_ms) = self.logins.remove(name) {
            sum.remove(hashes::login(name, at_ms));
        }
        if let Some(old) = self.users.remove(name) {
            sum.remove(hashes::user(name, &old));
        }
        Ok(())
    }

    fn change_password(&mut self, name: &str, password: &PasswordHash, sum: &mut Sum) -> Result<(), AuthRefusal> {
        let user = self.known(name)?;
        self.advance(sum);
        self.drop_tokens_of(name, sum);
        // A user that has no password does not get one.
        let password = user.password.as_ref().map(|_| password.clone());
        self.put_user(name.into(), User { password, since: self.revision, ..user }, sum);
        Ok(())
    }

    fn grant_role(&mut self, name: &str, role: &str, is_ready: bool, sum: &mut Sum) -> Result<(), AuthRefusal> {
        let mut user = self.known(name)?;
        if !is_ready {
            self.known_role(role)?;
        }
        let Err(at) = user.position(role) else { return Ok(()) };
        if user.roles.len() >= limits::AUTH_USER_ROLES_MAX {
            return Err(too_many(name, "roles", limits::AUTH_USER_ROLES_MAX));
        }
        user.roles.insert(at, role.into());
        self.advance(sum);
        self.put_user(name.into(), user, sum);
        Ok(())
    }

    fn revoke_role(&mut self, name: &str, role: &str, sum: &mut Sum) -> Result<(), AuthRefusal> {
        if self.enabled && name == ROOT && role == ROOT {
            return Err(AuthRefusal::RootIsNeeded);
        }
        let mut user = self.known(name)?;
        let at = user.position(role).map_err(|_| AuthRefusal::RoleNotGranted)?;
        user.roles.remove(at);
        self.advance(sum);
        self.put_user(name.into(), user, sum);
        Ok(())
    }

    fn add_role(&mut self, name: &str, sum: &mut Sum) -> Result<(), AuthRefusal> {
        if self.roles.contains_key(name) {
            return Err(AuthRefusal::RoleExists(name.into()));
        }
        if self.roles.len() >= limits::AUTH_ROLES_MAX {
            return Err(too_many("the cluster", "roles", limits::AUTH_ROLES_MAX));
        }
        self.advance(sum);
        self.put_role(name.into(), Vec::new(), sum);
        Ok(())
    }

    fn delete_role(&mut self, name: &str, sum: &mut Sum) -> Result<(), AuthRefusal> {
        if self.enabled && name == ROOT {
            return Err(AuthRefusal::RootIsNeeded);
        }
        self.known_role(name)?;
        self.advance(sum);
        if let Some(old) = self.roles.remove(name) {
            sum.remove(hashes::role(name, &old.permissions));
        }
        let holders = self.users.iter().filter(|(_, user)| user.position(name).is_ok());
        let holders: Vec<_> = holders.map(|(holder, user)| (holder.clone(), User::clone(user))).collect();
        for (holder, mut user) in holders {
            user.roles.retain(|role| **role != *name);
            self.put_user(holder, user, sum);
        }
        Ok(())
    }

    fn grant_permission(&mut self, role: &str, permission: &Permission, sum: &mut Sum) -> Result<(), AuthRefusal> {
        let mut permissions = self.known_role(role)?.permissions.clone();
        match permissions.binary_search_by(|had| had.range.cmp(&permission.range)) {
            Ok(at) => permissions[at].access = permission.access,
            Err(at) => permissions.insert(at, permission.clone()),
        }
        if permissions.len() > limits::AUTH_ROLE_PERMISSIONS_MAX {
            return Err(too_many(role, "permissions", limits::AUTH_ROLE_PERMISSIONS_MAX));
        }
        if permissions.iter().map(permission_bytes).sum::<usize>() > limits::AUTH_ROLE_BYTES_MAX {
            return Err(too_many(role, "bytes of keys in its permissions", limits::AUTH_ROLE_BYTES_MAX));
        }
        self.advance(sum);
        self.put_role(role.into(), permissions, sum);
        Ok(())
    }

    fn revoke_permission(&mut self, role: &str, range: &KeyRange, sum: &mut Sum) -> Result<(), AuthRefusal> {
        let mut permissions = self.known_role(role)?.permissions.clone();
        let at = permissions.binary_search_by(|had| had.range.cmp(range));
        permissions.remove(at.map_err(|_| AuthRefusal::PermissionNotGranted)?);
        self.advance(sum);
        self.put_role(role.into(), permissions, sum);
        Ok(())
    }

    fn put_user(&mut self, name: Arc<str>, user: User, sum: &mut Sum) {
        sum.add(hashes::user(&name, &user));
        if let Some(old) = self.users.insert(name.clone(), Arc::new(user)) {
            sum.remove(hashes::user(&name, &old));
        }
    }

    fn put_login(&mut self, user: Arc<str>, at_ms: u64, sum: &mut Sum) {
        sum.add(hashes::login(&user, at_ms));
        if let Some(old) = self.logins.insert(user.clone(), at_ms) {
            sum.remove(hashes::login(&user, old));
        }
    }

    fn put_role(&mut self, name: Arc<str>, permissions: Vec<Permission>, sum: &mut Sum) {
        sum.add(hashes::role(&name, &permissions));
        if let Some(old) = self.roles.insert(name.clone(), Arc::new(Role::new(permissions))) {
            sum.remove(hashes::role(&name, &old.permissions));
        }
    }
}

fn permission_bytes(permission: &Permission) -> usize {
    permission.range.start.len() + permission.range.end.as_ref().map_or(0, Bytes::len)
}

/// Login tokens.
impl AuthState {
    fn issue(
        &mut self,
        hash: TokenHash,
        ttl_ms: u64,
        name: &str,
        since: i64,
        now_ms: u64,
        sum: &mut Sum,
    ) -> Result<(), AuthRefusal> {
        let user = self.user(name).filter(|user| user.since == since).ok_or(AuthRefusal::OldRevision)?;
        if user.password.is_none() {
            return Err(AuthRefusal::Failed);
        }
        self.expire(now_ms, EXPIRED_PER_ISSUE, sum);
        let name: Arc<str> = name.into();
        let mut had = self.of_user(&name);
        let first = had.next().copied();
        if let Some(first) = first.filter(|_| had.count() + 1 >= limits::AUTH_USER_TOKENS_MAX) {
            self.drop_token(&first, sum);
        }
        if self.tokens.len() >= limits::AUTH_TOKENS_MAX {
            return Err(too_many("the cluster", "tokens", limits::AUTH_TOKENS_MAX));
        }
        let ends_ms = now_ms.saturating_add(ttl_ms);
        self.put_token(hash, Token { user: name, revision: self.revision, ttl_ms, ends_ms }, sum);
        Ok(())
    }

    /// Returns a user's login tokens, earliest expiry first.
    fn of_user(&self, name: &Arc<str>) -> impl Iterator<Item = &TokenHash> {
        let first = (name.clone(), 0, TokenHash::new([0; 32]));
        let name = name.clone();
        self.of_users.range(first..).take_while(move |(user, _, _)| *user == name).map(|(_, _, hash)| hash)
    }

    fn renew(&mut self, hash: &TokenHash, now_ms: u64, sum: &mut Sum) {
        if let Some(token) = self.token(hash, now_ms).cloned() {
            self.put_token(*hash, Token { ends_ms: now_ms.saturating_add(token.ttl_ms), ..token }, sum);
        }
    }

    fn expire(&mut self, now_ms: u64, most: usize, sum: &mut Sum) {
        let over: Vec<_> = self.ends.iter().take_while(|(ends_ms, _)| *ends_ms <= now_ms).take(most).copied().collect();
        over.iter().for_each(|(_, hash)| self.drop_token(hash, sum));
    }

    fn put_token(&mut self, hash: TokenHash, token: Token, sum: &mut Sum) {
        self.drop_token(&hash, sum);
        sum.add(hashes::token(&hash, &token));
        self.ends.insert((token.ends_ms, hash));
        self.of_users.insert((token.user.clone(), token.ends_ms, hash));
        self.tokens.insert(hash, Arc::new(token));
    }

    fn drop_token(&mut self, hash: &TokenHash, sum: &mut Sum) {
        if let Some(token) = self.tokens.remove(hash) {
            sum.remove(hashes::token(hash, &token));
            self.ends.remove(&(token.ends_ms, *hash));
            self.of_users.remove(&(token.user.clone(), token.ends_ms, *hash));
        }
    }

    fn drop_tokens_of(&mut self, name: &str, sum: &mut Sum) {
        let name: Arc<str> = name.into();
        let tokens: Vec<_> = self.of_user(&name).copied().collect();
        tokens.iter().for_each(|hash| self.drop_token(hash, sum));
        self.drop_keys(|key| key.user == name, sum);
    }

    /// Revokes all login tokens.
    pub(crate) fn drop_tokens(&mut self, sum: &mut Sum) {
        let tokens: Vec<_> = self.tokens.keys().copied().collect();
        tokens.iter().for_each(|hash| self.drop_token(hash, sum));
    }

    /// Prepares restored tables to replace those at auth revision `former`. Invalidates all tokens and earlier
    /// authentications.
    pub(crate) fn succeed(&mut self, former: i64, sum: &mut Sum) {
        if self.users.is_empty() && self.roles.is_empty() && former == FIRST_REVISION && self.revision == former {
            return;
        }
        self.drop_tokens(sum);
        self.drop_keys(|_| true, sum);
        self.settle(self.enabled, self.revision.max(former) + 1, sum);
        let users: Vec<_> = self.users.iter().map(|(name, user)| (name.clone(), User::clone(user))).collect();
        for (name, user) in users {
            self.put_user(name, User { since: self.revision, ..user }, sum);
        }
    }
}
