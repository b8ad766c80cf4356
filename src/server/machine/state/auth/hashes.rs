//! Hashes of the entries in the auth tables.

use super::{FIRST_REVISION, LoginToken, NamedToken, User};
use crate::state::hash::{ItemHasher, ItemKind};
use tenure_model::auth::guest::Guest;
use tenure_model::{PasswordHash, Permission, TokenHash};

pub(super) fn hash_user(name: &str, user: &User) -> u128 {
    let User { password, roles, since, created } = user;
    let part = ItemHasher::new(ItemKind::User)
        .add_bytes(name.as_bytes())
        .add_number(i64::from(password.is_some()))
        .add_bytes(password.as_ref().map_or("", PasswordHash::as_str).as_bytes())
        .add_number(*since);
    let part = roles.iter().fold(part, |part, role| part.add_bytes(role.as_bytes()));
    // No role has an empty name.
    if *created == 0 { part.finish() } else { part.add_bytes(b"").add_number(*created).finish() }
}

pub(super) fn hash_guest(Guest { user, namespace, roles }: &Guest) -> u128 {
    let names = [user, namespace].into_iter().chain(roles);
    names.fold(ItemHasher::new(ItemKind::Guest), |part, name| part.add_bytes(name.as_bytes())).finish()
}

pub(super) fn hash_login(user: &str, at_ms: u64) -> u128 {
    ItemHasher::new(ItemKind::Login).add_bytes(user.as_bytes()).add_number(at_ms.cast_signed()).finish()
}

pub(super) fn hash_role(name: &str, permissions: &[Permission]) -> u128 {
    let part = ItemHasher::new(ItemKind::Role).add_bytes(name.as_bytes());
    let permission = |part: ItemHasher, Permission { range, access }: &Permission| {
        part.add_bytes(&range.start)
            .add_number(i64::from(range.end.is_some()))
            .add_bytes(range.end.as_deref().unwrap_or_default())
            .add_number(i64::from(access.allows_read()) + 2 * i64::from(access.allows_write()))
    };
    permissions.iter().fold(part, permission).finish()
}

pub(super) fn hash_login_token(hash: &TokenHash, token: &LoginToken) -> u128 {
    let LoginToken { user, revision, ttl_ms, ends_ms, offset_ms } = token;
    ItemHasher::new(ItemKind::Token)
        .add_bytes(hash.as_bytes())
        .add_bytes(user.as_bytes())
        .add_number(*revision)
        .add_number(ttl_ms.cast_signed())
        .add_number(ends_ms.cast_signed())
        .add_number_unless_zero(*offset_ms)
        .finish()
}

pub(super) fn hash_named_token(hash: &TokenHash, key: &NamedToken) -> u128 {
    let NamedToken { name, user, revision, created_ms, ends_ms, offset_ms, used_ms } = key;
    // These times are never 0, so 0 can stand for `None`.
    let moment = |ms: Option<u64>| ms.unwrap_or_default().cast_signed();
    ItemHasher::new(ItemKind::Key)
        .add_bytes(hash.as_bytes())
        .add_bytes(name.as_bytes())
        .add_bytes(user.as_bytes())
        .add_number(*revision)
        .add_number(created_ms.cast_signed())
        .add_number(moment(*ends_ms))
        .add_number(moment(*used_ms))
        .add_number_unless_zero(*offset_ms)
        .finish()
}

/// Returns 0 for tables that were never changed, so that the state hash matches releases without users.
pub(super) fn hash_settings(enabled: bool, revision: i64) -> u128 {
    if !enabled && revision == FIRST_REVISION {
        return 0;
    }
    ItemHasher::new(ItemKind::AuthSettings).add_number(i64::from(enabled)).add_number(revision).finish()
}
