//! Guests: users of the cluster who have roles in a namespace, from feature level 5 on.

use serde::{Deserialize, Serialize};

/// The roles that one user of the cluster has in one namespace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Guest {
    pub(crate) user: String,
    pub(crate) namespace: String,
    /// Names of the namespace's roles, sorted and without duplicates.
    pub(crate) roles: Vec<String>,
}
