//! Commands, the proposal that carries a command, and the batch of proposals that forms one log entry.

use super::{AuthCommand, NamespaceCommand, NamespaceLimits, Op, Txn};
use crate::codec::Since;
use crate::group::moves::MoveId;
use crate::group::restores::RestoreId;
use crate::group::{GroupCommand, GroupId};
use crate::namespace::DEFAULT_ID;
use crate::{
    Caller, DeleteReason, Fence, Idempotency, LeaseId, LeaseLabel, LeaseRemaining, LeaseStart, NamespaceId, Revert,
    Revision,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// One Raft log entry: many proposals at one time.
#[derive(Debug, Clone, PartialEq)]
pub struct Batch {
    /// The time of day, in ms since 1970.
    pub proposed_at_ms: u64,
    /// Elapsed time, of which apply uses `max(last, this)`. If it is 0, and always below feature level 10,
    /// `proposed_at_ms` stands for both clocks.
    pub elapsed_ms: u64,
    pub proposals: Vec<Proposal>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct Proposal {
    pub caller: Caller,
    pub idempotency: Option<Idempotency>,
    pub namespace: NamespaceId,
    /// Set if the write's result has been validated against its schemas. Needs feature level 5.
    pub check: Option<SchemaCheck>,
    /// Stored with the revision that the command creates. Needs feature level 5.
    pub message: Option<String>,
    /// The command runs only if all these claims are still held.
    pub fences: Vec<Fence>,
    pub command: Command,
}

/// An operation on the replicated state. New variants must be appended. An unknown variant in the log is a fault, and
/// is never skipped.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Command {
    Txn(Txn),
    /// Discards the versions that were superseded at or before `revision`.
    Compact {
        revision: Revision,
    },
    RaiseFeatureLevel {
        level: u32,
    },
    /// Sets the quota. It is replicated because apply enforces it. The leader proposes its own setting.
    SetQuota {
        bytes: u64,
    },
    LeaseGrant {
        id: LeaseId,
        ttl_ms: u64,
    },
    LeaseRevoke {
        id: LeaseId,
        reason: DeleteReason,
    },
    /// Grants a lease with a name and metadata.
    LeaseGrantLabelled {
        id: LeaseId,
        ttl_ms: u64,
        label: LeaseLabel,
    },
    /// Ends leases that the leader found expired. Rejected unless `term` is the entry's own term, so a former leader
    /// cannot expire anything. A lease that has been restarted in the meantime is skipped.
    LeaseExpire {
        term: u64,
        leases: Vec<LeaseStart>,
    },
    /// Records the remaining time of long leases for the next leader. The term and generation checks of `LeaseExpire`
    /// apply.
    LeaseCheckpoint {
        term: u64,
        leases: Vec<LeaseRemaining>,
    },
    /// Logs the first renewal after a checkpoint, so that the next leader ignores that checkpoint.
    LeaseRenew {
        id: LeaseId,
    },
    /// Gives an existing key a TTL, or restarts its TTL, without creating a revision. `id` is used if a new implicit
    /// lease is needed.
    TtlSet {
        key: Bytes,
        id: LeaseId,
        ttl_ms: u64,
    },
    /// Detaches a key from its lease without creating a revision.
    TtlClear {
        key: Bytes,
    },
    FencesTag(Reserved),
    /// It is the only command in its log entry.
    Restore(Restore),
    /// A change of users, roles or tokens.
    Auth(AuthCommand),
    /// Sets the maximum size of a value. It is replicated because apply enforces it. The leader proposes its own limit.
    SetValueLimit {
        bytes: u64,
    },
    /// Atomically restores keys to earlier values, unless they have changed in the meantime.
    Revert(Revert),
    NamespaceTag(Reserved),
    /// Creates or deletes a namespace, or changes its limits.
    Namespace(NamespaceCommand),
    /// Sets the limits of the namespace that it is applied to.
    SetLimits(NamespaceLimits),
    /// Changes the table of Raft groups, or a group's copy of it.
    Group(GroupCommand),
    /// Several reverts of disjoint ranges, in key order, at one revision. Needs feature level 5.
    Reverts(Vec<Revert>),
    MessageTag(Reserved),
    CheckTag(Reserved),
    /// Removes the values from these idempotency records, for an erasure. Needs feature level 5.
    ShortenOutcomes {
        sequences: Vec<u64>,
    },
    /// Sets the maximum number of operations in a transaction. Needs feature level 5.
    SetTxnLimit {
        ops: u64,
    },
}

/// Has no value, so a variant with it never exists. It keeps its position free as the tag of a wrapper: see `encoding`.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub enum Reserved {}

/// What the proposing member has validated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaCheck {
    /// The revision on which it tried the command.
    pub seen: Revision,
    /// The digest of the writes that the command made under schemas then.
    pub digest: u128,
    /// A random number that is the same for all attempts of one write.
    pub writer: u64,
}

/// Replaces a namespace with a staged file. For `default`, it replaces all namespaces. The file is not part of the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restore {
    /// The digest of the file.
    pub digest: [u8; 32],
    #[serde(with = "Since::<5>")]
    pub leases: LeasePolicy,
    #[serde(with = "Since::<5>")]
    pub kind: RestoreKind,
    /// `None` below feature level 9, where a restore replaces everything with the backup and drops all claims.
    #[serde(with = "Since::<9>")]
    pub present: Option<KeptPresent>,
    /// The id that `GroupCommand::BeginRestore` has given it. `None` below feature level 10, and for an adoption.
    #[serde(with = "Since::<10>")]
    pub id: Option<RestoreId>,
}

/// How a restore keeps the decisions about the present.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptPresent {
    pub keeps_accounts: bool,
    /// Whether this cluster made the backup. Only then has it removed the guards and claims that only the backup has.
    /// It is false for a lost group, whose present is unknown.
    pub is_same_cluster: bool,
}

/// What a restore does with the leases in a backup.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeasePolicy {
    #[default]
    Drop,
    Keep,
    /// Keeps the plain keys that have a TTL of their own. The other leases stand for programs that ran then, so they come
    /// back only into a store that has never had a key. Needs feature level 10.
    KeepData,
}

impl LeasePolicy {
    pub fn from_keep_flag(keep_leases: bool) -> Self {
        if keep_leases { Self::Keep } else { Self::Drop }
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum RestoreKind {
    #[default]
    Backup,
    /// The file is this move's copy of a namespace. The target adds it unchanged, as a closed store.
    Adoption(MoveId),
    /// The backup also takes its namespace away from this lost group.
    Takeover(GroupId),
}

impl Batch {
    /// Returns the restore that this entry consists of, with its namespace.
    pub fn find_restore(&self) -> Option<(NamespaceId, Restore)> {
        let [Proposal { namespace, check: None, message: None, fences, command, .. }] = &self.proposals[..] else {
            return None;
        };
        if let (Command::Restore(restore), []) = (command, &fences[..]) { Some((*namespace, *restore)) } else { None }
    }

    /// Whether applying this entry may take access away from anybody. `has_auth` says whether any namespace has
    /// authentication on already.
    pub fn may_restrict_access(&self, has_auth: bool) -> bool {
        self.proposals.iter().any(|proposal| proposal.command.may_restrict_access(has_auth))
    }

    pub fn restore_kind(&self) -> RestoreKind {
        self.find_restore().unwrap_or_default().1.kind
    }

    pub fn kept_present(&self) -> Option<KeptPresent> {
        self.find_restore()?.1.present
    }

    pub fn lease_policy(&self) -> LeasePolicy {
        self.find_restore().unwrap_or_default().1.leases
    }
}

impl Proposal {
    /// Creates a proposal for `default` that has only a caller and a command.
    pub fn new(caller: Caller, command: Command) -> Self {
        let (namespace, fences) = (DEFAULT_ID, Vec::new());
        Self { caller, idempotency: None, namespace, check: None, message: None, fences, command }
    }

    pub fn in_namespace(self, namespace: NamespaceId) -> Self {
        Self { namespace, ..self }
    }
}

impl Command {
    fn may_restrict_access(&self, has_auth: bool) -> bool {
        use AuthCommand::{Enable, RecordLogin, TokenIssue, TokensExpire, TokensRenew};
        match self {
            Self::Group(GroupCommand::Follow(update)) => update.rights.is_auth_enabled,
            Self::Auth(TokenIssue { .. } | TokensRenew { .. } | TokensExpire | RecordLogin { .. }) => false,
            Self::Auth(command) => has_auth || command.list_changes().contains(&Enable),
            _ => matches!(self, Self::Restore(_)),
        }
    }

    /// Whether the command can create a revision, and so can have a message or a schema check.
    pub fn can_carry_message(&self) -> bool {
        matches!(self, Self::Txn(_) | Self::Revert(_) | Self::Reverts(_) | Self::LeaseRevoke { .. })
    }

    /// Whether the command renews or releases something, or logs a user in. A full queue refuses these last.
    pub fn is_essential(&self) -> bool {
        match self {
            Self::Txn(txn) => matches!(txn.success[..], [Op::Delete { .. }]) && txn.failure.is_empty(),
            Self::Auth(command) => matches!(command, AuthCommand::TokenIssue { .. } | AuthCommand::TokensRenew { .. }),
            _ => matches!(self, Self::LeaseRenew { .. } | Self::LeaseRevoke { .. } | Self::TtlSet { .. }),
        }
    }

    /// Returns the reverts that the command consists of, if any.
    pub fn list_reverts(&self) -> &[Revert] {
        match self {
            Self::Revert(revert) => std::slice::from_ref(revert),
            Self::Reverts(reverts) => reverts,
            _ => &[],
        }
    }

    /// Returns whether the command can do nothing but set keys for which `is_allowed` holds.
    pub fn only_sets_keys(&self, is_allowed: &dyn Fn(&[u8]) -> bool) -> bool {
        matches!(self, Self::Txn(txn) if txn.only_sets_keys(is_allowed))
    }

    /// Returns whether the command touches only the keys that it names individually.
    pub fn touches_only_single_keys(&self) -> bool {
        match self {
            Self::Txn(txn) => txn.touches_only_single_keys(),
            Self::LeaseRevoke { .. }
            | Self::LeaseExpire { .. }
            | Self::Restore(_)
            | Self::Compact { .. }
            | Self::ShortenOutcomes { .. }
            | Self::Revert(_)
            | Self::Reverts(_)
            | Self::Namespace(_)
            | Self::Group(_) => false,
            Self::RaiseFeatureLevel { .. }
            | Self::SetQuota { .. }
            | Self::SetTxnLimit { .. }
            | Self::SetValueLimit { .. }
            | Self::LeaseGrant { .. }
            | Self::LeaseGrantLabelled { .. }
            | Self::LeaseCheckpoint { .. }
            | Self::LeaseRenew { .. }
            | Self::TtlSet { .. }
            | Self::TtlClear { .. }
            | Self::SetLimits(_)
            | Self::Auth(_) => true,
            Self::FencesTag(never) | Self::NamespaceTag(never) | Self::MessageTag(never) | Self::CheckTag(never) => {
                match *never {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{KeyRange, RangeOp};

    #[test]
    fn range_commands_do_not_count_as_single_key_commands() {
        let one = |op| Command::Txn(Txn { success: vec![op], ..Txn::default() });
        let delete = |range| Op::Delete { range, prev_kv: false };
        let nested = |op| Op::Txn(Box::new(Txn { failure: vec![op], ..Txn::default() }));
        assert!(one(nested(delete(KeyRange::key("a")))).touches_only_single_keys());
        let long = [
            one(delete(KeyRange::prefix("a"))),
            one(nested(delete(KeyRange::prefix("a")))),
            one(Op::Range(RangeOp::at_latest_revision(KeyRange::all()))),
            Command::LeaseExpire { term: 1, leases: Vec::new() },
        ];
        for command in long {
            assert!(!command.touches_only_single_keys(), "{command:?}");
        }
    }
}
