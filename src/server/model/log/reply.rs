//! The results of applying commands. Replies are deterministic and may be stored for idempotent replay.

use crate::codec::Since;
use crate::{KeyValue, LeaseId, RangeReply, Rejection, Revision};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Outcome {
    pub result: Result<Reply, Rejection>,
    /// Whether this is the stored outcome of an earlier request with the same idempotency key.
    pub replayed: bool,
    /// The `placement_version` of the store that applied the command. It is 0 in `default`, below level 6, for
    /// restores, and if the command was rejected before it reached a store.
    #[serde(with = "Since::<6>")]
    pub placement_version: u64,
}

impl Outcome {
    pub fn new(result: Result<Reply, Rejection>) -> Self {
        Self { result, replayed: false, placement_version: 0 }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    Txn(TxnReply),
    Compact {
        compacted_revision: Revision,
        revision: Revision,
    },
    FeatureLevel {
        level: u32,
    },
    Quota {
        bytes: u64,
    },
    LeaseGranted {
        id: LeaseId,
        ttl_ms: u64,
        revision: Revision,
    },
    LeaseRevoked {
        deleted: u64,
        revision: Revision,
    },
    /// A replay of an idempotent request whose full answer was too large to keep (over 4 KiB).
    Outcome {
        succeeded: bool,
        revision: Revision,
    },
    LeasesExpired {
        leases: u64,
        deleted: u64,
        revision: Revision,
    },
    LeasesCheckpointed {
        leases: u64,
    },
    LeaseRenewed {
        id: LeaseId,
        ttl_ms: u64,
        revision: Revision,
    },
    /// A key's lease after its TTL was changed; 0 if it has none now.
    Ttl {
        lease: LeaseId,
        ttl_ms: u64,
        revision: Revision,
    },
    /// The state was replaced with a backup.
    Restored {
        revision: Revision,
    },
    /// Users or roles were changed as requested. `auth_revision` is their revision afterwards.
    Auth {
        auth_revision: i64,
        revision: Revision,
    },
    ValueLimit {
        bytes: u64,
    },
    /// Keys were restored to earlier values.
    Reverted {
        written: u64,
        deleted: u64,
        revision: Revision,
    },
    /// The table of namespaces or of groups was changed. `id` is that of the namespace, group, replica or move.
    TableChanged {
        id: u64,
    },
    /// The namespace's limits were set.
    Limits,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TxnReply {
    /// The compares held, so `success` ran.
    pub succeeded: bool,
    /// Positions of the compares that did not hold.
    pub failed_if: Vec<u32>,
    /// The store's revision after the transaction: its own if it wrote.
    pub revision: Revision,
    pub results: Vec<OpReply>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum OpReply {
    Put { key: Bytes, version: i64, created: bool, lease: LeaseId, prev: Option<KeyValue> },
    Delete { deleted: u64, prev: Vec<KeyValue> },
    Range(RangeReply),
    Add { key: Bytes, value: i64, previous: i64, existed: bool, clamped: bool, version: i64, lease: LeaseId },
    MergePatch { key: Bytes, version: i64, lease: LeaseId, prev: Option<KeyValue> },
    Txn(TxnReply),
    RateTake { allowed: bool, remaining: u64, retry_after_ms: u64, reset_ms: u64 },
    Session { lease: LeaseId },
}
