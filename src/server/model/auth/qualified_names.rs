//! Stored names of users and roles that also say where they belong, from feature level 4 on.
//!
//! Invariant: no new user or role has `SEPARATOR` in its name. It must not know the auth tables.

use crate::model::namespace::DEFAULT_NAME;

pub(crate) const SEPARATOR: char = '\0';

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
