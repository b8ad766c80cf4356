//! Names and commands that get a meaning of their own from feature level 4 on.
//!
//! The log, the snapshots and the public types have no room for more fields or variants, so these use values that no
//! client can send. Invariant: no new user or role has `SEPARATOR` in its name. It must not know the auth tables.

use super::namespace::DEFAULT_NAME;
use super::{AuthCommand, KeyRange, TokenHash};

pub(crate) const SEPARATOR: char = '\0';
const REVISION_GUARD: &str = "\0revision";

/// Returns a user or role name qualified with its namespace.
pub(crate) fn qualify_name(name: &str, namespace: &str) -> String {
    format!("{name}{SEPARATOR}{namespace}")
}

/// Returns the owner name that a removed user's leases get, so that a later user of that name does not inherit them.
pub(crate) fn format_deleted_owner(user: &str) -> String {
    qualify_name(user, "")
}

/// The user behind the stored author of a version, or behind the owner of a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Author<'a> {
    pub(crate) name: &'a str,
    /// The user belongs to the cluster, and acted in a namespace other than `default`.
    pub(crate) is_cluster_user: bool,
}

impl<'a> Author<'a> {
    pub(crate) fn parse(stored: &'a str) -> Self {
        match stored.rsplit_once(SEPARATOR) {
            Some((name, home @ ("" | DEFAULT_NAME))) => Self { name, is_cluster_user: !home.is_empty() },
            _ => Self { name: stored, is_cluster_user: false },
        }
    }
}

impl TokenHash {
    /// Returns whether a `TokenIssue` with this hash only records a login.
    pub(crate) fn is_login_marker(&self) -> bool {
        *self == Self::min_with_id(0)
    }
}

impl AuthCommand {
    /// Records that a user has authenticated, without issuing a token.
    pub(crate) fn record_login(user: String) -> Self {
        Self::TokenIssue { hash: TokenHash::min_with_id(0), user, since: 0, ttl_ms: 1_000 }
    }

    /// Returns a guard to put first in an `All`. The `All` then fails with `OldRevision` if users or roles have changed
    /// since `revision`.
    pub(crate) fn new_revision_guard(revision: i64) -> Self {
        Self::RoleRevoke { role: REVISION_GUARD.to_owned(), range: KeyRange::key(revision.to_string()) }
    }

    pub(crate) fn is_revision_guard(&self) -> bool {
        matches!(self, Self::RoleRevoke { role, .. } if role == REVISION_GUARD)
    }
}
