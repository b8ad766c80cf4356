//! The commands that change users, roles and tokens.

use crate::{KeyRange, NamedTokenId, PasswordHash, Permission, TokenHash};
use serde::{Deserialize, Serialize};

/// A change to users, roles or tokens. New variants must be appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthCommand {
    Enable,
    Disable,
    /// Adds a user. A user without a password cannot log in by password.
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
    /// Issues a token. The proposing member has verified the password that the user has had since revision `since`.
    TokenIssue {
        hash: TokenHash,
        user: String,
        since: i64,
        ttl_ms: u64,
    },
    /// Restarts the full TTL of tokens that have been used.
    TokensRenew {
        hashes: Vec<TokenHash>,
    },
    /// Removes expired tokens. It also advances elapsed time when nothing else is being written.
    TokensExpire,
    /// Applies all of these changes or none. They cannot issue, renew or end a token, and cannot contain another `All`.
    All {
        changes: Vec<AuthCommand>,
    },
    /// Creates a named token, for a program that has no password. It acts as the user until it expires or is revoked,
    /// or the user's password changes.
    KeyCreate {
        hash: TokenHash,
        name: String,
        user: String,
        /// `None` means that the token never expires.
        ttl_ms: Option<u64>,
    },
    KeyDelete {
        id: NamedTokenId,
    },
    /// Revokes a token at the request of its holder.
    TokenEnd {
        hash: TokenHash,
    },
    /// Records that a user has authenticated, without issuing a token.
    RecordLogin {
        user: String,
    },
    /// Goes first in an `All`, which then fails with `OldRevision` if users or roles have changed since `revision`.
    RequireRevision {
        revision: i64,
    },
}

impl AuthCommand {
    /// Returns the changes in an `All`, or else the command itself.
    pub fn list_changes(&self) -> &[Self] {
        if let Self::All { changes } = self { changes } else { std::slice::from_ref(self) }
    }
}
