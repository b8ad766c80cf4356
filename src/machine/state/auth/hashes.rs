//! Hashes of the entries in the auth tables.

use super::{FIRST_REVISION, Key, Token, User};
use crate::machine::state::hash::{Kind, Part};
use crate::model::{PasswordHash, Permission, TokenHash};

pub(super) fn user(name: &str, user: &User) -> u128 {
    let User { password, roles, since } = user;
    let part = Part::new(Kind::User)
        .field(name.as_bytes())
        .number(i64::from(password.is_some()))
        .field(password.as_ref().map_or("", PasswordHash::as_str).as_bytes())
        .number(*since);
    roles.iter().fold(part, |part, role| part.field(role.as_bytes())).finish()
}

pub(super) fn login(user: &str, at_ms: u64) -> u128 {
    Part::new(Kind::Login).field(user.as_bytes()).number(at_ms.cast_signed()).finish()
}

pub(super) fn role(name: &str, permissions: &[Permission]) -> u128 {
    let part = Part::new(Kind::Role).field(name.as_bytes());
    let permission = |part: Part, Permission { range, access }: &Permission| {
        part.field(&range.start)
            .number(i64::from(range.end.is_some()))
            .field(range.end.as_deref().unwrap_or_default())
            .number(i64::from(access.reads()) + 2 * i64::from(access.writes()))
    };
    permissions.iter().fold(part, permission).finish()
}

pub(super) fn token(hash: &TokenHash, token: &Token) -> u128 {
    let Token { user, revision, ttl_ms, ends_ms } = token;
    Part::new(Kind::Token)
        .field(hash.as_bytes())
        .field(user.as_bytes())
        .number(*revision)
        .number(ttl_ms.cast_signed())
        .number(ends_ms.cast_signed())
        .finish()
}

pub(super) fn key(hash: &TokenHash, key: &Key) -> u128 {
    let Key { name, user, revision, created_ms, ends_ms, used_ms } = key;
    // Log time is never 0, so 0 can stand for `None`.
    let moment = |ms: Option<u64>| ms.unwrap_or_default().cast_signed();
    Part::new(Kind::Key)
        .field(hash.as_bytes())
        .field(name.as_bytes())
        .field(user.as_bytes())
        .number(*revision)
        .number(created_ms.cast_signed())
        .number(moment(*ends_ms))
        .number(moment(*used_ms))
        .finish()
}

/// Returns 0 for tables that were never changed, so that the state hash matches releases without users.
pub(super) fn settings(enabled: bool, revision: i64) -> u128 {
    if !enabled && revision == FIRST_REVISION {
        return 0;
    }
    Part::new(Kind::AuthSettings).number(i64::from(enabled)).number(revision).finish()
}
