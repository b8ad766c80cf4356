//! Guests: users of the cluster who have roles in a namespace, from feature level 5 on.

use serde::{Deserialize, Serialize};

/// The roles that one user of the cluster has in one namespace.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Guest {
    pub user: String,
    pub namespace: String,
    /// Names of the namespace's roles, sorted and without duplicates.
    pub roles: Vec<String>,
}
