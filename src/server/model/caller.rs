//! The identity of a request's caller. Every proposal carries it, because permissions are checked during apply.

use super::NamespaceId;
use super::namespace::DEFAULT_ID;
use serde::{Deserialize, Serialize};

/// The identity behind a request. With authentication off, every client is `Anonymous`.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Caller {
    #[default]
    Anonymous,
    /// The cluster itself: lease expiry, automatic compaction.
    System,
    /// A user of `default`. The log encodes it differently from `Tenant`. Use `Caller::from_user` and
    /// `Caller::account`, which hide the difference.
    User { name: String, auth_revision: i64 },
    /// A user authenticated by an identity provider, with the roles that this gives them. Only used from the feature
    /// level that introduced lease owners.
    External { name: String, roles: Vec<String> },
    /// A user of any other namespace.
    Tenant { namespace: NamespaceId, name: String, auth_revision: i64 },
}

/// A user of any namespace.
#[derive(Debug, Clone, Copy)]
pub struct Account<'a> {
    pub namespace: NamespaceId,
    pub name: &'a str,
    /// The revision of users and roles at which the user was authenticated. A later password change, or a new user of
    /// the same name, invalidates the caller.
    pub auth_revision: i64,
}

impl Caller {
    pub fn from_user(namespace: NamespaceId, name: String, auth_revision: i64) -> Self {
        match namespace {
            DEFAULT_ID => Self::User { name, auth_revision },
            _ => Self::Tenant { namespace, name, auth_revision },
        }
    }

    pub fn account(&self) -> Option<Account<'_>> {
        match *self {
            Self::User { ref name, auth_revision } => Some(Account { namespace: DEFAULT_ID, name, auth_revision }),
            Self::Tenant { namespace, ref name, auth_revision } if namespace != DEFAULT_ID => {
                Some(Account { namespace, name, auth_revision })
            }
            _ => None,
        }
    }

    pub fn name(&self) -> Option<&str> {
        match self {
            Self::User { name, .. } | Self::External { name, .. } | Self::Tenant { name, .. } => Some(name),
            Self::Anonymous | Self::System => None,
        }
    }
}
