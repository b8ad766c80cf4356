//! The bytes of the openraft values that are stored or sent to other members. Each has a type of our own here, so a new
//! version of openraft changes only the conversions.
//!
//! Invariant: the types keep the bytes that 0.3.0 wrote. This module must not know who sends or stores them.

use crate::protocol::types::{
    LogBatch, LogId, Member, MemberId, Membership, Payload, StoredMembership, Types, Vote, to_log_id, to_position,
};
use bytes::Bytes;
use openraft::alias::{EntryOf, SnapshotMetaOf};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError, TransferLeaderRequest,
    VoteRequest, VoteResponse,
};
use serde::de::{DeserializeOwned, Error};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet};
use tenure_model::{Fault, LogPosition, codec};

/// A value that is written as another type.
pub(crate) trait Portable: Sized {
    type Wire: Serialize + DeserializeOwned;

    fn to_wire(&self) -> Self::Wire;
    fn from_wire(wire: Self::Wire) -> Result<Self, Fault>;
}

pub(crate) fn encode(value: &impl Portable) -> Result<Vec<u8>, Fault> {
    codec::encode(&value.to_wire())
}

pub(crate) fn decode<T: Portable>(what: &str, bytes: &[u8]) -> Result<T, Fault> {
    T::from_wire(codec::decode(what, bytes)?)
}

/// For a field with `#[serde(with = "wire")]`.
pub(crate) fn serialize<S: Serializer>(value: &impl Portable, serializer: S) -> Result<S::Ok, S::Error> {
    value.to_wire().serialize(serializer)
}

pub(crate) fn deserialize<'de, T: Portable, D: Deserializer<'de>>(deserializer: D) -> Result<T, D::Error> {
    T::from_wire(T::Wire::deserialize(deserializer)?).map_err(D::Error::custom)
}

impl Portable for () {
    type Wire = ();

    fn to_wire(&self) {}

    fn from_wire((): ()) -> Result<Self, Fault> {
        Ok(())
    }
}

impl<T: Portable, E: Portable> Portable for Result<T, E> {
    type Wire = Result<T::Wire, E::Wire>;

    fn to_wire(&self) -> Self::Wire {
        self.as_ref().map(T::to_wire).map_err(E::to_wire)
    }

    fn from_wire(wire: Self::Wire) -> Result<Self, Fault> {
        wire.map_or_else(|error| E::from_wire(error).map(Err), |value| T::from_wire(value).map(Ok))
    }
}

impl Portable for Option<LogId> {
    type Wire = Option<LogPosition>;

    fn to_wire(&self) -> Self::Wire {
        self.as_ref().map(to_position)
    }

    fn from_wire(wire: Self::Wire) -> Result<Self, Fault> {
        Ok(wire.map(to_log_id))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WireVote {
    term: u64,
    candidate: MemberId,
    /// Whether a quorum has granted it.
    is_committed: bool,
}

impl From<WireVote> for Vote {
    fn from(WireVote { term, candidate, is_committed }: WireVote) -> Self {
        if is_committed { Self::new_committed(term, candidate) } else { Self::new(term, candidate) }
    }
}

impl Portable for Vote {
    type Wire = WireVote;

    fn to_wire(&self) -> WireVote {
        WireVote { term: self.leader_id.term, candidate: self.leader_id.node_id, is_committed: self.committed }
    }

    fn from_wire(wire: WireVote) -> Result<Self, Fault> {
        Ok(wire.into())
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WireMembership {
    /// A joint configuration has two sets.
    voters: Vec<BTreeSet<MemberId>>,
    members: BTreeMap<MemberId, Member>,
}

impl Portable for Membership {
    type Wire = WireMembership;

    fn to_wire(&self) -> WireMembership {
        let members = self.nodes().map(|(id, member)| (*id, member.clone())).collect();
        WireMembership { voters: self.get_joint_config().clone(), members }
    }

    fn from_wire(WireMembership { voters, members }: WireMembership) -> Result<Self, Fault> {
        Self::new(voters, members).map_err(|error| Fault::corrupt("a membership", error.to_string()))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WireVoteRequest {
    vote: WireVote,
    last_entry: Option<LogPosition>,
    /// Whether the leader has asked the candidate to take over.
    is_transfer: bool,
}

impl From<VoteRequest<Types>> for WireVoteRequest {
    fn from(VoteRequest { vote, last_log_id, leadership_transfer_from }: VoteRequest<Types>) -> Self {
        Self {
            vote: vote.to_wire(),
            last_entry: last_log_id.to_wire(),
            is_transfer: leadership_transfer_from.is_some(),
        }
    }
}

impl WireVoteRequest {
    /// openraft needs to know which leader asked for a transfer, and the message does not name it. The candidate stands
    /// in the term after that leader's. So it is taken to be the receiver's leader, `followed`, if the terms fit.
    pub(crate) fn into_request(self, followed: Option<Vote>) -> VoteRequest<Types> {
        let is_author =
            |leader: &Vote| self.is_transfer && self.vote.term.checked_sub(1) == Some(leader.leader_id.term);
        let leadership_transfer_from = followed.filter(is_author);
        VoteRequest { vote: self.vote.into(), last_log_id: self.last_entry.map(to_log_id), leadership_transfer_from }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WireVoteResponse {
    vote: WireVote,
    is_granted: bool,
    last_entry: Option<LogPosition>,
}

impl Portable for VoteResponse<Types> {
    type Wire = WireVoteResponse;

    fn to_wire(&self) -> WireVoteResponse {
        let Self { vote, vote_granted, last_log_id } = self;
        WireVoteResponse { vote: vote.to_wire(), is_granted: *vote_granted, last_entry: last_log_id.to_wire() }
    }

    fn from_wire(WireVoteResponse { vote, is_granted, last_entry }: WireVoteResponse) -> Result<Self, Fault> {
        Ok(Self { vote: vote.into(), vote_granted: is_granted, last_log_id: last_entry.map(to_log_id) })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WireTransfer {
    from: WireVote,
    to: MemberId,
    last_entry: Option<LogPosition>,
}

impl Portable for TransferLeaderRequest<Types> {
    type Wire = WireTransfer;

    fn to_wire(&self) -> WireTransfer {
        let last_entry = self.last_log_id().map(to_position);
        WireTransfer { from: self.from_leader().to_wire(), to: *self.to_node_id(), last_entry }
    }

    fn from_wire(WireTransfer { from, to, last_entry }: WireTransfer) -> Result<Self, Fault> {
        Ok(Self::new(from.into(), to, last_entry.map(to_log_id)))
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum WireTransferError {
    VoteChanged { expected: WireVote, actual: WireVote },
    LogNotFlushed { expected: Option<LogPosition>, actual: Option<LogPosition> },
}

impl Portable for TransferLeaderError<Types> {
    type Wire = WireTransferError;

    fn to_wire(&self) -> WireTransferError {
        match self {
            Self::VoteChanged { expected, actual } => {
                WireTransferError::VoteChanged { expected: expected.to_wire(), actual: actual.to_wire() }
            }
            Self::LogNotFlushed { expected, actual } => {
                WireTransferError::LogNotFlushed { expected: expected.to_wire(), actual: actual.to_wire() }
            }
        }
    }

    fn from_wire(wire: WireTransferError) -> Result<Self, Fault> {
        Ok(match wire {
            WireTransferError::VoteChanged { expected, actual } => {
                Self::VoteChanged { expected: expected.into(), actual: actual.into() }
            }
            WireTransferError::LogNotFlushed { expected, actual } => {
                Self::LogNotFlushed { expected: expected.map(to_log_id), actual: actual.map(to_log_id) }
            }
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WireAppend {
    vote: WireVote,
    previous: Option<LogPosition>,
    entries: Vec<WireEntry>,
    committed: Option<LogPosition>,
}

#[derive(Serialize, Deserialize)]
struct WireEntry {
    at: LogPosition,
    payload: WirePayload,
}

#[derive(Serialize, Deserialize)]
enum WirePayload {
    Blank,
    Batch(Bytes),
    Membership(WireMembership),
}

impl WireEntry {
    fn new(entry: &EntryOf<Types>) -> Self {
        let payload = match &entry.payload {
            Payload::Blank => WirePayload::Blank,
            Payload::Normal(batch) => WirePayload::Batch(batch.bytes.clone()),
            Payload::Membership(membership) => WirePayload::Membership(membership.to_wire()),
        };
        Self { at: to_position(&entry.log_id), payload }
    }

    fn into_entry(self) -> Result<EntryOf<Types>, Fault> {
        let payload = match self.payload {
            WirePayload::Blank => Payload::Blank,
            WirePayload::Batch(bytes) => Payload::Normal(LogBatch { bytes }),
            WirePayload::Membership(membership) => Payload::Membership(Membership::from_wire(membership)?),
        };
        Ok(openraft::Entry { log_id: to_log_id(self.at), payload })
    }
}

impl Portable for AppendEntriesRequest<Types> {
    type Wire = WireAppend;

    fn to_wire(&self) -> WireAppend {
        let Self { vote, prev_log_id, entries, leader_commit } = self;
        let entries = entries.iter().map(WireEntry::new).collect();
        WireAppend {
            vote: vote.to_wire(),
            previous: prev_log_id.to_wire(),
            entries,
            committed: leader_commit.to_wire(),
        }
    }

    fn from_wire(WireAppend { vote, previous, entries, committed }: WireAppend) -> Result<Self, Fault> {
        let entries = entries.into_iter().map(WireEntry::into_entry).collect::<Result<_, _>>()?;
        Ok(Self {
            vote: vote.into(),
            prev_log_id: previous.map(to_log_id),
            entries,
            leader_commit: committed.map(to_log_id),
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum WireAppendError {
    Conflict(LogPosition),
    HigherVote(WireVote),
}

/// openraft can describe the follower's log along with a conflict, but our message has no field for that. So
/// the leader finds the last entry that both logs share by binary search.
impl Portable for AppendError<Types> {
    type Wire = WireAppendError;

    fn to_wire(&self) -> WireAppendError {
        match self {
            Self::Conflict { log_id, hint: _ } => WireAppendError::Conflict(to_position(log_id)),
            Self::HigherVote(vote) => WireAppendError::HigherVote(vote.to_wire()),
        }
    }

    fn from_wire(wire: WireAppendError) -> Result<Self, Fault> {
        Ok(match wire {
            WireAppendError::Conflict(at) => Self::Conflict { log_id: to_log_id(at), hint: None },
            WireAppendError::HigherVote(vote) => Self::HigherVote(vote.into()),
        })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum WireHeartbeatResponse {
    Success,
    /// Never sent. It keeps the tags of the later variants.
    PartialSuccess(Option<LogPosition>),
    Conflict,
    HigherVote(WireVote),
    /// Like `Conflict`, but the member knows that damage has cost it the entry, so it is safe to send that again.
    LostToDamage,
}

impl From<AppendResult<Types>> for WireHeartbeatResponse {
    fn from(result: AppendResult<Types>) -> Self {
        match result {
            Ok(_) => Self::Success,
            Err(AppendError::Conflict { .. }) => Self::Conflict,
            Err(AppendError::HigherVote(vote)) => Self::HigherVote(vote.to_wire()),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct WireSnapshotMeta {
    last_entry: Option<LogPosition>,
    membership_entry: Option<LogPosition>,
    membership: WireMembership,
    /// Always empty.
    snapshot_id: String,
}

impl Portable for SnapshotMetaOf<Types> {
    type Wire = WireSnapshotMeta;

    fn to_wire(&self) -> WireSnapshotMeta {
        WireSnapshotMeta {
            last_entry: self.last_log_id.to_wire(),
            membership_entry: self.last_membership.log_id().to_wire(),
            membership: self.last_membership.membership().to_wire(),
            snapshot_id: String::new(),
        }
    }

    fn from_wire(wire: WireSnapshotMeta) -> Result<Self, Fault> {
        let membership = Membership::from_wire(wire.membership)?;
        let last_membership = StoredMembership::new(wire.membership_entry.map(to_log_id), membership);
        Ok(Self { last_log_id: wire.last_entry.map(to_log_id), last_membership })
    }
}

impl Portable for SnapshotResponse<Types> {
    type Wire = WireVote;

    fn to_wire(&self) -> WireVote {
        self.vote.to_wire()
    }

    fn from_wire(wire: WireVote) -> Result<Self, Fault> {
        Ok(Self { vote: wire.into() })
    }
}
