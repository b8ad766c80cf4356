//! Users, roles, permissions and tokens, as commands change them and refusals speak of them.
//!
//! Invariants: no secret is here: a password is its salted hash, a token the hash of what its client
//! holds, and not even those are shown by `Debug`; one range type serves keys and permissions.

use super::{KeyRange, LeaseId, NamespaceId};
use serde::{Deserialize, Serialize};
use std::fmt;
use thiserror::Error;

/// The role that may do everything, and the user that must have it while authentication is on.
pub const ROOT: &str = "root";
/// A ready role from feature level 4 on: `operator` without the rights to add members and to change their addresses.
pub(crate) const ON_CALL: &str = "on-call";

/// Roles that are always there, from their feature level on, unless there was one of that name before.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ReadyRole {
    /// Reads everything, hidden keys too.
    Reader,
    /// Takes backups, which hold everything.
    Backup,
    /// Looks after the members. This amounts to root, because a member that it adds gets all data.
    Operator,
}

impl ReadyRole {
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
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|role| role.name() == name)
    }

    #[must_use]
    pub fn allows(self, need: &Need) -> bool {
        match need {
            Need::Read(_) | Need::LeaseKeys(_) | Need::Session(_) => self == Self::Reader,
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

/// A salted hash, as text that names its method and cost.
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

/// The SHA-256 of what a client shows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TokenHash([u8; 32]);

impl TokenHash {
    #[must_use]
    pub fn new(hash: [u8; 32]) -> Self {
        Self(hash)
    }

    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 32] {
        &self.0
    }

    #[must_use]
    pub fn id(&self) -> KeyId {
        let (first, _) = self.0.split_at(8);
        first.iter().fold(0, |id, byte| id << 8 | KeyId::from(*byte))
    }

    /// The smallest of this id.
    #[must_use]
    pub fn first_of(id: KeyId) -> Self {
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
    pub fn reads(self) -> bool {
        matches!(self, Self::Read | Self::ReadWrite)
    }

    #[must_use]
    pub fn writes(self) -> bool {
        matches!(self, Self::Write | Self::ReadWrite)
    }
}

/// What a role allows on one range of keys. Like any range, it reaches hidden keys only from below their prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Permission {
    pub range: KeyRange,
    pub access: Access,
}

/// Variants are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthCommand {
    Enable,
    Disable,
    /// Without a password nobody can authenticate as this user by one.
    UserAdd {
        name: String,
        password: Option<PasswordHash>,
    },
    UserDelete {
        name: String,
    },
    UserPassword {
        name: String,
        password: PasswordHash,
    },
    UserGrant {
        user: String,
        role: String,
    },
    UserRevoke {
        user: String,
        role: String,
    },
    RoleAdd {
        name: String,
    },
    RoleDelete {
        name: String,
    },
    RoleGrant {
        role: String,
        permission: Permission,
    },
    RoleRevoke {
        role: String,
        range: KeyRange,
    },
    /// The member that proposes this has checked the password that the user had since `since`.
    TokenIssue {
        hash: TokenHash,
        user: String,
        since: i64,
        ttl_ms: u64,
    },
    /// These tokens have been used: each has its whole TTL from now on.
    TokensRenew {
        hashes: Vec<TokenHash>,
    },
    /// Log time goes on where nothing else is written, and what has run out is removed.
    TokensExpire,
    /// All of these, or none: no token's issue, use or end is among them, and they do not nest.
    All {
        changes: Vec<AuthCommand>,
    },
    /// For a program that has no password: it counts as the user until it ends, is revoked, or the user's password changes.
    KeyCreate {
        hash: TokenHash,
        name: String,
        user: String,
        /// `None`: it does not end by itself.
        ttl_ms: Option<u64>,
    },
    KeyDelete {
        id: KeyId,
    },
    /// Whoever has it is done with it.
    TokenEnd {
        hash: TokenHash,
    },
}

impl AuthCommand {
    /// The changes in an `All`, or else the command itself.
    pub(crate) fn list_changes(&self) -> &[Self] {
        if let Self::All { changes } = self { changes } else { std::slice::from_ref(self) }
    }
}

/// What a named token is revoked by: the beginning of its hash.
pub type KeyId = u64;

/// One right that a request needs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Need {
    Read(KeyRange),
    Write(KeyRange),
    /// To attach keys to this lease, to renew or to end it: for what is attached to it goes with it. Who was granted
    /// it may; others by their right to write every key on it, of which there must be one.
    Lease(LeaseId),
    /// To grant a lease, and whatever else anybody may who is somebody.
    Grant,
    /// To change the store as a whole.
    Administer,
    /// To see all keys attached to this lease.
    LeaseKeys(LeaseId),
    /// To see this user.
    User(String),
    /// To see this role.
    Role(String),
    /// To see that there is this lease, and what it is called: for who was granted it, and who may read or write
    /// every key on it.
    Session(LeaseId),
    /// To change members and who leads, and to look at how they are.
    Operate,
    /// To take a backup.
    Backup,
    /// To do anything in a namespace other than the default one.
    Namespace(NamespaceId),
}

impl Need {
    /// The word for it, as problems name it.
    #[must_use]
    pub fn action(&self) -> &'static str {
        match self {
            Self::Read(_) | Self::LeaseKeys(_) | Self::User(_) | Self::Role(_) | Self::Session(_) => "read",
            Self::Write(_) | Self::Lease(_) | Self::Grant => "write",
            Self::Administer | Self::Operate | Self::Backup | Self::Namespace(_) => "admin",
        }
    }
}

/// Why authentication or a change of users and roles was refused.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, Error)]
pub enum AuthRefusal {
    #[error("this needs a user: authenticate")]
    NobodyGiven,
    #[error("the token is unknown or has run out")]
    InvalidToken,
    #[error("the user's password, or the user, was changed after this request was authenticated")]
    OldRevision,
    #[error("authentication failed: there is no such user and password")]
    Failed,
    #[error("authentication is not enabled")]
    NotEnabled,
    #[error("there is no user root")]
    RootUserMissing,
    #[error("user root does not have the role root")]
    RootRoleMissing,
    #[error("while authentication is enabled there must be a user root with the role root")]
    RootIsNeeded,
    #[error("the user's name is empty")]
    UserNameEmpty,
    #[error("the role's name is empty")]
    RoleNameEmpty,
    #[error("user {0} exists already")]
    UserExists(String),
    #[error("there is no user {0}")]
    UserNotFound(String),
    #[error("role {0} exists already")]
    RoleExists(String),
    #[error("there is no role {0}")]
    RoleNotFound(String),
    #[error("the user does not have this role")]
    RoleNotGranted,
    #[error("the role does not have this permission")]
    PermissionNotGranted,
    #[error("a permission's range holds at least one key, and its first key is not empty")]
    BadPermission,
    #[error("{what} has more than {limit} {of}")]
    TooMany { what: String, of: String, limit: u64 },
    #[error("there is no user {0:?}, whom the client's certificate names")]
    NobodyCertified(String),
    #[error("there is no token {0:016x}")]
    KeyNotFound(KeyId),
    #[error("{0} is the name of a role that is always there")]
    ReadyRole(String),
    #[error("the token is not accepted: {0}")]
    Unacceptable(String),
}

impl AuthRefusal {
    /// Whether this is a limit that waiting does not lift. The tokens of log-ins expire by themselves.
    pub(crate) fn is_lasting_limit(&self) -> bool {
        matches!(self, Self::TooMany { of, .. } if of != "tokens")
    }
}
