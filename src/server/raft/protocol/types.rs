//! The types that openraft is instantiated with, and the conversions between its types and the model's.
//!
//! Invariants: an entry's payload is a batch's encoded bytes, which are never decoded before apply. Only `Member` and
//! `MemberId` are exported from `raft`.

use crate::protocol::incarnation::Incarnation;
use bytes::Bytes;
use openraft::alias::{LogIdOf, StoredMembershipOf};
use openraft::impls::{BoxedErrorSource, InlineBatch, leader_id_adv};
use openraft::raft::responder::Responder;
use openraft::{ChangeMembers, EntryPayload, RaftTypeConfig};
use serde::{Deserialize, Serialize};
use std::fmt::{self, Debug};
use tenure_model::LogPosition;
use tenure_model::log::Outcome;

/// A member's id. It is assigned once and never reused.
pub type MemberId = u64;

/// A member's entry in the replicated membership.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    pub name: String,
    pub peer_url: String,
    pub client_url: String,
    /// Identifies the member's data directory. A member whose data was wiped gets a different one.
    pub incarnation: Incarnation,
}

/// openraft's type configuration. Log entries carry encoded batches.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Types;

// Implemented by hand, because openraft's macro does not accept a custom responder.
impl RaftTypeConfig for Types {
    type D = LogBatch;
    type R = Outcomes;
    type NodeId = MemberId;
    type Node = Member;
    type Term = u64;
    type LeaderId = leader_id_adv::LeaderId<u64, MemberId>;
    type Vote = Vote;
    type Membership = Membership;
    type MembershipEdit = ChangeMembers<MemberId, Member>;
    type Payload = Payload;
    type Entry = openraft::Entry<Self::LeaderId, Payload>;
    type AsyncRuntime = super::runtime::Runtime;
    type Responder<T>
        = Callback<T>
    where
        T: Send + 'static;
    type Batch<T>
        = InlineBatch<T>
    where
        T: Send + 'static;
    type ErrorSource = BoxedErrorSource;
}

pub(crate) type Payload = EntryPayload<LogBatch, Membership>;
pub(crate) type LogId = LogIdOf<Types>;
pub(crate) type Vote = openraft::Vote<leader_id_adv::LeaderId<u64, MemberId>>;
pub(crate) type Membership = openraft::Membership<MemberId, Member>;
pub(crate) type StoredMembership = StoredMembershipOf<Types>;

/// The responder for a write: a closure that openraft calls wherever it finishes the write. A batch therefore costs one
/// allocation, with no task or channel between apply and the waiters. It is dropped without being called if Raft stops
/// first.
pub(crate) struct Callback<T>(Box<dyn FnOnce(T) + Send>);

impl<T> Callback<T> {
    pub(crate) fn new(call: impl FnOnce(T) + Send + 'static) -> Self {
        Self(Box::new(call))
    }
}

impl<T> fmt::Debug for Callback<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Callback")
    }
}

impl<T: Send + 'static> Responder<Types, T> for Callback<T> {
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}

/// One `model::log::Batch`, encoded by the proposer.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct LogBatch {
    pub bytes: Bytes,
}

impl fmt::Debug for LogBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "LogBatch({} bytes)", self.bytes.len())
    }
}

impl fmt::Display for LogBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

/// The result of applying each proposal of a batch, in order. It is empty for entries that are not batches.
#[derive(Debug, Default)]
pub(crate) struct Outcomes(pub(crate) Vec<Outcome>);

pub(crate) fn to_position(log_id: &LogId) -> LogPosition {
    LogPosition { term: log_id.leader_id.term, node: log_id.leader_id.node_id, index: log_id.index }
}

pub(crate) fn to_log_id(position: LogPosition) -> LogId {
    let leader = leader_id_adv::LeaderId { term: position.term, node_id: position.node };
    LogId::new(leader, position.index)
}
