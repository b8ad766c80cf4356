//! Stored names of users and roles that also say where they belong, from feature level 4 on.
//!
//! Invariant: no new user or role has `SEPARATOR` in its name. It must not know the auth tables.

use crate::namespace::DEFAULT_NAME;

pub const SEPARATOR: char = '\0';
/// No namespace has it in its name.
const ACCOUNT_SEPARATOR: char = '#';

/// Returns a user or role name qualified with its namespace.
pub fn qualify_name(name: &str, namespace: &str) -> String {
    format!("{name}{SEPARATOR}{namespace}")
}

/// Adds to the qualified name of a user of the cluster the auth revision that created the account, so that a later user
/// of that name owns none of its leases. From feature level 6 on.
pub fn add_account_revision(qualified: &str, created: i64) -> String {
    format!("{qualified}{ACCOUNT_SEPARATOR}{created}")
}

/// Reverses `add_account_revision`. Any other name is returned as it is.
pub fn strip_account_revision(stored: &str) -> &str {
    let is_qualified = |name: &str| name.strip_suffix(DEFAULT_NAME).is_some_and(|name| name.ends_with(SEPARATOR));
    stored.rsplit_once(ACCOUNT_SEPARATOR).map(|(name, _)| name).filter(|name| is_qualified(name)).unwrap_or(stored)
}

/// Whether a lease with this owner belongs to `name`. A lease from before feature level 6 names no account revision.
pub fn is_same_owner(owner: &str, name: &str) -> bool {
    owner == name || owner == strip_account_revision(name)
}

/// Returns the owner name that a removed user's leases get, so that a later user of that name does not inherit them.
pub fn format_deleted_owner(user: &str) -> String {
    qualify_name(user, "")
}

/// The user behind the stored author of a version, or behind the owner of a lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Author<'a> {
    pub name: &'a str,
    /// The user belongs to the cluster, and acted in a namespace other than `default`.
    pub is_cluster_user: bool,
}

impl<'a> Author<'a> {
    pub fn parse(stored: &'a str) -> Self {
        match strip_account_revision(stored).rsplit_once(SEPARATOR) {
            Some((name, home @ ("" | DEFAULT_NAME))) => Self { name, is_cluster_user: !home.is_empty() },
            _ => Self { name: stored, is_cluster_user: false },
        }
    }
}
