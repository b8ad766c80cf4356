//! The commands that change the set of namespaces and their guests, and a namespace's limits.

use crate::NamespaceId;
use crate::namespace::NamespaceColor;
use serde::{Deserialize, Serialize};

/// The resource limits of a namespace.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamespaceLimits {
    /// The quota in bytes.
    pub bytes: u64,
    pub keys: Option<u64>,
    pub leases: Option<u64>,
    /// How long history is kept. `None` uses the members' setting.
    pub history_ms: Option<u64>,
    /// Maximum requests per second, and maximum open watches, on each member.
    pub requests: Option<u64>,
    pub watches: Option<u64>,
}

/// A change to the set of namespaces. New variants must be appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum NamespaceCommand {
    Create {
        name: String,
        limits: NamespaceLimits,
        /// The host names through which clients reach the namespace.
        hosts: Vec<String>,
    },
    Set {
        id: NamespaceId,
        limits: NamespaceLimits,
        hosts: Vec<String>,
    },
    Delete {
        id: NamespaceId,
    },
    /// Replaces the roles that a user of the cluster has in a namespace. Without roles, the user is no longer a guest.
    /// Needs feature level 5.
    SetGuest {
        id: NamespaceId,
        user: String,
        roles: Vec<String>,
    },
    /// Gives `role` to exactly the guests who have the role `like`, or to none. Needs feature level 5.
    ReassignGuestRole {
        id: NamespaceId,
        role: String,
        like: Option<String>,
    },
    /// Needs feature level 5.
    SetColor {
        id: NamespaceId,
        color: Option<NamespaceColor>,
    },
}
