//! Users, roles, permissions and tokens, and the errors about them.
//!
//! Invariants:
//! - These types hold no secrets. A password is stored as its salted hash and a token as its hash, and `Debug` hides
//!   even those.
//! - Keys and permissions use the same range type.

pub mod guest;
pub mod qualified_names;
pub mod rule;

use super::{KeyRange, LeaseId, NamespaceId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::fmt;
use thiserror::Error;

/// The role that may do everything, and the user that must have it while authentication is on.
pub const ROOT: &str = "root";
/// A built-in role from feature level 4 on: `operator` without the rights to add members or change their addresses.
pub const ON_CALL: &str = "on-call";
/// What `AuthRefusal::TooMany` counts if users and roles outgrow their allowance.
pub const ACCOUNT_BYTES: &str = "bytes of users and roles";

/// Built-in roles. Each exists from its feature level on, unless a role with that name had already been created.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BuiltinRole {
    /// May read everything, including hidden keys.
    Reader,
    /// May take backups, which contain all data.
    Backup,
    /// May manage members. This amounts to root, because a member that it adds receives all data.
    Operator,
}

impl BuiltinRole {
    pub const ALL: &[Self] = &[Self::Reader, Self::Backup, Self::Operator];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::Backup => "backup",
            Self::Operator => "operator",
        }
    }

    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|role| role.name() == name)
    }

    #[must_use]
    pub fn allows(self, need: &Need) -> bool {
        match need {
            Need::Read(_) | Need::ReadMasked(_) | Need::Secret(_) | Need::LeaseKeys(_) | Need::Session(_) => {
                self == Self::Reader
            }
            Need::Backup => self == Self::Backup,
            Need::Operate => self == Self::Operator,
            Need::Write(_)
            | Need::Lease(_)
            | Need::Grant
            | Need::Administer
            | Need::User(_)
            | Need::Role(_)
            | Need::Namespace(_) => false,
        }
    }
}

/// A salted password hash, as text that includes the algorithm and its cost.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PasswordHash(String);

impl PasswordHash {
    #[must_use]
    pub fn new(text: String) -> Self {
        Self(text)
    }

    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for PasswordHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PasswordHash(…)")
    }
}

/// The SHA-256 of the token that a client presents.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TokenHash([u8; 32]);

impl TokenHash {
    #[must_use]
    pub fn new(hash: [u8; 32]) -> Self {
        Self(hash)
    }

    pub fn from_token(token: &str) -> Self {
        Self(Sha256::digest(token.as_bytes()).into())
    }

    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    #[must_use]
    pub fn id(&self) -> NamedTokenId {
        let (first, _) = self.0.split_at(8);
        first.iter().fold(0, |id, byte| id << 8 | NamedTokenId::from(*byte))
    }

    /// Returns the smallest hash that has this id.
    #[must_use]
    pub fn min_with_id(id: NamedTokenId) -> Self {
        let mut hash = [0; 32];
        hash[..8].copy_from_slice(&id.to_be_bytes());
        Self(hash)
    }
}

impl fmt::Debug for TokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TokenHash(…)")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Access {
    Read,
    Write,
    ReadWrite,
}

impl Access {
    #[must_use]
    pub fn allows_read(self) -> bool {
        matches!(self, Self::Read | Self::ReadWrite)
    }

    #[must_use]
    pub fn allows_write(self) -> bool {
        matches!(self, Self::Write | Self::ReadWrite)
    }
}

/// The access that a role has to one key range. Like any range, it covers hidden keys only if it starts inside the
/// hidden prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Permission {
    pub range: KeyRange,
    pub access: Access,
}

/// The id by which a named token is revoked: the first eight bytes of its hash.
pub type NamedTokenId = u64;

/// One right that a request needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Need {
    Read(KeyRange),
    Write(KeyRange),
    /// The right to attach keys to this lease, renew it or revoke it. It is checked because attached keys are deleted
    /// with the lease. The lease's owner has it. Others need write access to every attached key, and there must be at
    /// least one.
    Lease(LeaseId),
    /// The right to grant a lease, or to do anything else that every authenticated user may do.
    Grant,
    /// The right to change the store as a whole.
    Administer,
    /// The right to see all keys attached to this lease.
    LeaseKeys(LeaseId),
    /// The right to see this user.
    User(String),
    /// The right to see this role.
    Role(String),
    /// The right to see that this lease exists, and its name. The lease's owner has it, and so does a caller that may
    /// read or write every attached key.
    Session(LeaseId),
    /// The right to change membership and leadership, and to inspect the members' status.
    Operate,
    /// The right to take a backup.
    Backup,
    /// The right to do anything at all in a namespace other than `default`.
    Namespace(NamespaceId),
    /// The right to read these keys, but perhaps not the values of secrets. A refusal names `Read` instead, which
    /// earlier releases can decode.
    ReadMasked(KeyRange),
    /// The full right to read this key, for a caller who may read it masked. Only refusals name it, and none of
    /// apply's.
    Secret(Bytes),
}

impl Need {
    /// Returns the action's name as it appears in error responses.
    #[must_use]
    pub fn action(&self) -> &'static str {
        match self {
            Self::Read(_)
            | Self::ReadMasked(_)
            | Self::Secret(_)
            | Self::LeaseKeys(_)
            | Self::User(_)
            | Self::Role(_)
            | Self::Session(_) => "read",
            Self::Write(_) | Self::Lease(_) | Self::Grant => "write",
            Self::Administer | Self::Operate | Self::Backup | Self::Namespace(_) => "admin",
        }
    }
}

/// Why authentication or a change of users and roles was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Error)]
pub enum AuthRefusal {
    #[error("you must log in")]
    NobodyGiven,
    #[error("the token is unknown or has expired")]
    InvalidToken,
    #[error("the user's password, or the user, was changed after this request was authenticated")]
    OldRevision,
    #[error("authentication failed: wrong user name or password")]
    Failed,
    #[error("authentication is not enabled")]
    NotEnabled,
    #[error("user root does not exist")]
    RootUserMissing,
    #[error("user root does not have the role root")]
    RootRoleMissing,
    #[error("while authentication is enabled there must be a user root with the role root")]
    RootIsNeeded,
    #[error("the user name is empty")]
    UserNameEmpty,
    #[error("the role name is empty")]
    RoleNameEmpty,
    #[error("user {0} already exists")]
    UserExists(String),
    #[error("user {0} does not exist")]
    UserNotFound(String),
    #[error("role {0} already exists")]
    RoleExists(String),
    #[error("role {0} does not exist")]
    RoleNotFound(String),
    #[error("the user does not have this role")]
    RoleNotGranted,
    #[error("the role does not have this permission")]
    PermissionNotGranted,
    #[error("a permission's range must contain at least one key, and its first key must not be empty")]
    BadPermission,
    #[error("{what} has more than {limit} {of}")]
    TooMany { what: String, of: String, limit: u64 },
    #[error("the client certificate names the user {0:?}, who does not exist")]
    NobodyCertified(String),
    #[error("token {0:016x} does not exist")]
    KeyNotFound(NamedTokenId),
    #[error("{0} is the name of a built-in role")]
    ReadyRole(String),
    #[error("the token is not accepted: {0}")]
    Unacceptable(String),
}

impl AuthRefusal {
    /// Returns whether this is a limit that waiting does not lift. The token limit is not, since login tokens expire.
    pub fn is_lasting_limit(&self) -> bool {
        matches!(self, Self::TooMany { of, .. } if of != "tokens")
    }
}
