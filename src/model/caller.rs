//! Who asks. Travels inside every proposal, because rights are decided in apply.

use super::NamespaceId;
use serde::{Deserialize, Serialize};

/// The identity behind a request. With authorisation off everybody is `Anonymous`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Caller {
    #[default]
    Anonymous,
    /// The cluster itself: lease expiry, automatic compaction.
    System,
    /// A named user, authenticated at this revision of the auth tables: a later change of the user's
    /// password, or another user of that name, makes it void.
    User { name: String, auth_revision: i64 },
    /// Somebody whom an identity provider knows, with the roles that this gives. Only from the feature level on that has
    /// owners of leases.
    External { name: String, roles: Vec<String> },
    /// As `User`, by a namespace's own tables.
    Tenant { namespace: NamespaceId, name: String, auth_revision: i64 },
}

impl Caller {
    pub(crate) fn name(&self) -> Option<&str> {
        match self {
            Self::User { name, .. } | Self::External { name, .. } | Self::Tenant { name, .. } => Some(name),
            Self::Anonymous | Self::System => None,
        }
    }
}
