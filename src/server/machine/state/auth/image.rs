//! The image format of the auth tables: a sequence of entries, in blocks of their own.
//!
//! Invariants: tables that were never changed have no entries, so their images match those of releases without users.
//! Entries are validated on load, never trusted.

use super::{AuthState, FIRST_REVISION, LoginToken, NamedToken, User, hashes, permission_bytes};
use crate::state::hash::HashSum;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use tenure_model::auth::ON_CALL;
use tenure_model::auth::guest::Guest;
use tenure_model::codec::Since;
use tenure_model::{BuiltinRole, PasswordHash, Permission, ROOT, TokenHash};

/// One entry of the auth tables in an image. Add new variants only at the end.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum PortableAuth {
    Settings {
        enabled: bool,
        revision: i64,
    },
    Role {
        name: Arc<str>,
        permissions: Vec<Permission>,
    },
    User {
        name: Arc<str>,
        password: Option<PasswordHash>,
        roles: Vec<Arc<str>>,
        since: i64,
        #[serde(with = "Since::<5>")]
        created: i64,
    },
    Token {
        hash: TokenHash,
        user: Arc<str>,
        revision: i64,
        ttl_ms: u64,
        ends_ms: u64,
        #[serde(with = "Since::<10>")]
        offset_ms: i64,
    },
    Key {
        hash: TokenHash,
        name: Arc<str>,
        user: Arc<str>,
        revision: i64,
        created_ms: u64,
        ends_ms: Option<u64>,
        used_ms: Option<u64>,
        #[serde(with = "Since::<10>")]
        offset_ms: i64,
    },
    Login {
        user: Arc<str>,
        at_ms: u64,
    },
    Guest(Guest),
}

impl PortableAuth {
    pub(crate) fn estimate_bytes(&self) -> usize {
        match self {
            Self::Settings { .. } => 0,
            Self::Role { name, permissions } => name.len() + permissions.iter().map(permission_bytes).sum::<usize>(),
            Self::User { name, roles, .. } => name.len() + roles.iter().map(|role| role.len()).sum::<usize>(),
            Self::Token { user, .. } | Self::Login { user, .. } => user.len(),
            Self::Key { name, user, .. } => name.len() + user.len(),
            Self::Guest(Guest { user, roles, .. }) => user.len() + roles.iter().map(String::len).sum::<usize>(),
        }
    }
}

impl AuthState {
    /// Returns all entries for an image. Roles come before the users that have them, and users before their tokens.
    pub(crate) fn to_image_entries(&self) -> impl Iterator<Item = PortableAuth> + '_ {
        let changed = self.enabled || self.revision != FIRST_REVISION;
        let settings = changed.then_some(PortableAuth::Settings { enabled: self.enabled, revision: self.revision });
        let roles = self
            .roles
            .iter()
            .map(|(name, role)| PortableAuth::Role { name: name.clone(), permissions: role.permissions.clone() });
        let users = self.users.iter().map(|(name, user)| {
            let User { password, roles, since, created } = User::clone(user);
            PortableAuth::User { name: name.clone(), password, roles, since, created }
        });
        let tokens = self.tokens.iter().map(|(hash, token)| {
            let LoginToken { user, revision, ttl_ms, ends_ms, offset_ms } = LoginToken::clone(token);
            PortableAuth::Token { hash: *hash, user, revision, ttl_ms, ends_ms, offset_ms }
        });
        let keys = self.named_tokens.iter().map(|(hash, key)| {
            let NamedToken { name, user, revision, created_ms, ends_ms, used_ms, offset_ms } = NamedToken::clone(key);
            PortableAuth::Key { hash: *hash, name, user, revision, created_ms, ends_ms, used_ms, offset_ms }
        });
        let logins =
            self.last_logins.iter().map(|(user, at_ms)| PortableAuth::Login { user: user.clone(), at_ms: *at_ms });
        let guests = self.list_all_guests().cloned().map(PortableAuth::Guest);
        settings.into_iter().chain(roles).chain(users).chain(tokens).chain(keys).chain(logins).chain(guests)
    }

    /// Loads one entry from an image. The error describes the inconsistency.
    pub(crate) fn restore_entry(&mut self, entry: PortableAuth, sum: &mut HashSum) -> Result<(), &'static str> {
        match entry {
            PortableAuth::Settings { enabled, revision } => {
                if self.enabled || self.revision != FIRST_REVISION || revision < FIRST_REVISION {
                    return Err("settings of authentication that contradict others");
                }
                self.set_enabled_and_revision(enabled, revision, sum);
            }
            PortableAuth::Role { name, permissions } => {
                let rising = permissions.windows(2).all(|two| two[0].range < two[1].range);
                if self.roles.contains_key(&name) || !rising {
                    return Err("a role twice, or a permission");
                }
                self.put_role(name, permissions, sum);
            }
            PortableAuth::User { name, password, roles, since, created } => {
                let is_there =
                    |role: &Arc<str>| [ROOT, ON_CALL].contains(&&**role) || BuiltinRole::from_name(role).is_some();
                let known = roles.iter().all(|role| is_there(role) || self.roles.contains_key(role));
                if self.users.contains_key(&name) || !known || !roles.is_sorted() || since > self.revision {
                    return Err("a user twice, of the future, or with a role that does not exist");
                }
                self.put_user(name, User { password, roles, since, created }, sum);
            }
            PortableAuth::Token { hash, user, revision, ttl_ms, ends_ms, offset_ms } => {
                if self.tokens.contains_key(&hash) || !self.users.contains_key(&user) {
                    return Err("a token twice, or of no user");
                }
                self.put_login_token(hash, LoginToken { user, revision, ttl_ms, ends_ms, offset_ms }, sum);
            }
            PortableAuth::Key { hash, name, user, revision, created_ms, ends_ms, used_ms, offset_ms } => {
                if self.named_tokens.contains_key(&hash) || !self.users.contains_key(&user) {
                    return Err("a named token twice, or of no user");
                }
                self.put_named_token(
                    hash,
                    NamedToken { name, user, revision, created_ms, ends_ms, used_ms, offset_ms },
                    sum,
                );
            }
            PortableAuth::Login { user, at_ms } => {
                if self.last_logins.contains_key(&user) || !self.users.contains_key(&user) {
                    return Err("a last log-in twice, or of no user");
                }
                self.set_last_login(user, at_ms, sum);
            }
            PortableAuth::Guest(guest) => {
                let is_new = self.find_guest(&guest.user, &guest.namespace).is_none();
                if !is_new || self.user(&guest.user).is_none() || !guest.roles.is_sorted() {
                    return Err("a guest twice, of no user, or with roles out of order");
                }
                self.put_guest(guest, sum);
            }
        }
        Ok(())
    }

    /// Returns the tables' part of the state hash.
    pub(crate) fn recompute_hash(&self) -> HashSum {
        let mut sum = HashSum::default();
        sum.add(hashes::hash_settings(self.enabled, self.revision));
        self.roles.iter().for_each(|(name, role)| sum.add(hashes::hash_role(name, &role.permissions)));
        self.users.iter().for_each(|(name, user)| sum.add(hashes::hash_user(name, user)));
        self.tokens.iter().for_each(|(hash, token)| sum.add(hashes::hash_login_token(hash, token)));
        self.named_tokens.iter().for_each(|(hash, key)| sum.add(hashes::hash_named_token(hash, key)));
        self.last_logins.iter().for_each(|(user, at_ms)| sum.add(hashes::hash_login(user, *at_ms)));
        self.list_all_guests().for_each(|guest| sum.add(hashes::hash_guest(guest)));
        sum
    }
}
