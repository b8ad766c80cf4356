//! The messages that members exchange.
//!
//! Invariant: messages that a released version sends or understands keep their bytes, so variants are only ever
//! appended, and a new field is marked with `codec::Since`.

use crate::protocol::incarnation::Incarnation;
use crate::protocol::types::{Member, MemberId, Types, Vote};
use crate::protocol::wire::{self, Portable, WireVoteRequest};
use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendResult, TransferLeaderRequest};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use tenure_model::codec::Since;
use tenure_model::group::moves::MoveId;
use tenure_model::namespace::{DEFAULT_ID, NamespaceId};
use tenure_model::{Fault, LogPosition};
use tenure_storage::record::Place;

/// A request sent with `Transport::call`. `remaining_ms` is the time left until the caller's deadline.
#[derive(Serialize, Deserialize)]
pub(crate) enum Call {
    Vote(WireVoteRequest),
    PreVote(WireVoteRequest),
    TransferLeader(#[serde(with = "wire")] TransferLeaderRequest<Types>),
    /// An append without entries. Response: `WireHeartbeatResponse`.
    Heartbeat(#[serde(with = "wire")] AppendEntriesRequest<Types>),
    /// Forwards proposals to the leader. Response: `Vec<ProposalResult>`.
    Propose(Vec<Forwarded>),
    /// No member sends this. It keeps the tags of the variants after it.
    RetiredReadIndex,
    /// A higher layer's question to the leader. Response: `Result<Bytes, Failure>`.
    Ask {
        question: Bytes,
        remaining_ms: u64,
    },
    /// Asks for the member's wall clock. Response: the time in ms.
    WallClock,
    /// Asks the leader for a membership change. Response: `Result<MemberId, Failure>`.
    Change {
        change: Change,
        remaining_ms: u64,
    },
    /// Asks the leader for the state of all members. Response: `Option<Vec<MemberState>>`, `None` if the receiver does
    /// not lead.
    Members,
    /// Asks a member to describe itself. Response: `About`.
    About,
    /// Asks whether the receiver has seen no term later than this one. Response: `bool`.
    IsLatestTerm(u64),
    /// Asks a voter whether it would accept a leadership transfer. Response: `bool`.
    WouldLead,
    /// Asks whether a member with this id exists. Response: `Option<bool>`, `None` if the receiver does not lead.
    IsMember(MemberId),
    /// Asks for the hash of the state at this entry. Response: `Option<u128>`, `None` if the hash is unknown.
    StateHash(LogPosition),
    /// Delivers the result of a state comparison. The response is empty.
    Verdict(Verdict),
    /// Asks the receiver to send member `to` a snapshot that reaches at least entry `at_least`. Response: `Result<(),
    /// Failure>`, once the snapshot is installed.
    SendImage {
        to: MemberId,
        at_least: u64,
        remaining_ms: u64,
    },
    /// Asks the receiver to send member `to` the staged backup with this digest. Response: `Result<bool, Failure>`,
    /// whether the receiver had it.
    SendStaged {
        to: MemberId,
        digest: [u8; 32],
    },
    /// A higher layer's question to any member. Response: `Option<Bytes>`, `None` if it has no answer.
    AskAny(Bytes),
    /// Asks the leader for the index to apply before a read. The sender had seen no term later than `term` when it asked.
    /// Response: `Result<u64, Failure>`.
    ReadIndexFor {
        id: MemberId,
        term: u64,
        remaining_ms: u64,
    },
    /// Asks the leader of a move's target to adopt the staged image. Response: `Result<(), Failure>`.
    Adopt {
        id: MoveId,
        namespace: NamespaceId,
        digest: [u8; 32],
    },
    /// Asks for copies of records, whose positions are in order. Response: `Option<Copies>`, `None` if the receiver's
    /// state cannot be trusted.
    FindCopies {
        namespace: NamespaceId,
        places: Vec<Place>,
    },
    /// Asks what the receiver has done with a proposal in a committed entry. Response: `ProposalFate`.
    FindFate {
        index: u64,
        position: usize,
    },
    /// Asks the receiver to call the sender. Response: `bool`, whether that worked.
    ProbeLink {
        id: MemberId,
        member: Member,
    },
    /// Asks which members the receiver can call, and be called by. Response: `BTreeSet<MemberId>`, which is empty unless
    /// it has one of those that the sender has `missed`.
    ListLinks {
        missed: BTreeSet<MemberId>,
    },
    /// Asks for how many milliseconds the receiver's oldest unflushed entry has waited. Response: `Option<u64>`.
    FlushDelay,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum ProposalFate {
    Pending,
    Applied,
    Voided,
    /// It needs a value of which no member has a copy.
    Stuck {
        /// Whether the member may have applied it before its last start, when it still had the value.
        may_have_applied: bool,
    },
}

/// A follower's response in a stream of appends.
#[derive(Serialize, Deserialize)]
pub(crate) struct AppendAnswer {
    #[serde(with = "wire")]
    pub(crate) result: AppendResult<Types>,
    /// Whether the follower can do without commit notices for the entries that it acknowledges.
    #[serde(with = "Since::<10>")]
    pub(crate) declines_notice: bool,
}

/// A proposal that a follower forwards to the leader.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Forwarded {
    pub remaining_ms: u64,
    /// The result of `Proposal::encode`.
    pub encoded: Bytes,
}

pub(crate) type Meta = openraft::alias::SnapshotMetaOf<Types>;

/// A membership change or a leadership transfer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Adds a member that has no data directory yet, under this id.
    Add {
        id: MemberId,
        member: Member,
    },
    /// Admits a joining member, either as the member that was added under its name or as a new learner.
    TakeIn {
        id: MemberId,
        member: Member,
    },
    Update {
        id: MemberId,
        name: Option<String>,
        peer_url: Option<String>,
        client_url: Option<String>,
    },
    /// Promotes a learner that is at most `max_lag` entries behind, or gets there within `wait_ms`.
    Promote {
        id: MemberId,
        max_lag: u64,
        wait_ms: u64,
    },
    Remove {
        id: MemberId,
        force: bool,
    },
    /// Replaces a voter with a learner in a single change.
    Replace {
        old: MemberId,
        new: MemberId,
        max_lag: u64,
        wait_ms: u64,
    },
    /// Transfers leadership to this voter or, if `None`, to the most up-to-date one.
    Lead {
        to: Option<MemberId>,
    },
    /// Changes a member's incarnation, so that it is identified by a key from now on.
    Rekey {
        id: MemberId,
        from: Incarnation,
        to: Incarnation,
    },
}

/// A member's replication state, as the leader knows it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberState {
    pub id: MemberId,
    pub member: Member,
    pub voter: bool,
    pub leads: bool,
    /// The last index at which the member's log is known to match the leader's.
    pub matched: Option<u64>,
    /// The number of entries that the member lacks.
    pub lag: u64,
    /// The time since the leader last heard from the member.
    pub last_contact_ms: Option<u64>,
    pub in_reach: bool,
}

/// What a member reports about itself.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    pub version: String,
    pub leads: bool,
    pub applied: Option<u64>,
    /// The size of the member's data directory.
    pub db_bytes: u64,
}

/// The result of a state comparison for one member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Verdict {
    /// The member's state at this index matches the majority's.
    Agreed {
        at: u64,
    },
    Undecided,
    Outvoted {
        /// The members that have the majority's state.
        sound: Vec<MemberId>,
    },
}

/// What the receiver should do with a snapshot.
#[derive(Debug, Clone)]
pub(crate) enum Purpose {
    /// Install the leader's snapshot on a follower that is behind the leader's log. Response: `SnapshotResponse`.
    Install(Vote),
    /// Replace the state of a member that has diverged or is blocked. The response is empty.
    Repair,
    /// Stage a file that a log entry will restore. Response: `Result<(), Failure>`.
    Stage {
        /// The namespace to replace. `default` stands for all namespaces.
        namespace: NamespaceId,
        /// Whether the file is the image of a namespace that is moving to the receiver's group.
        is_move: bool,
    },
    /// Nothing follows the head. The receiver responds with this namespace's image instead (`handle::export`).
    Export(NamespaceId),
    /// Like `Export`, for a snapshot that `member` can start from.
    Fetch { member: MemberId, at_least: u64 },
}

/// The bytes of a `Purpose`. It has a variant for each kind of staged file.
#[derive(Serialize, Deserialize)]
pub(crate) enum WirePurpose {
    Install(#[serde(with = "wire")] Vote),
    Repair,
    StageAll,
    StageNamespace(NamespaceId),
    StageMove(NamespaceId),
    Export(NamespaceId),
    Fetch(MemberId, u64),
}

impl Portable for Purpose {
    type Wire = WirePurpose;

    fn to_wire(&self) -> WirePurpose {
        match *self {
            Self::Install(vote) => WirePurpose::Install(vote),
            Self::Repair => WirePurpose::Repair,
            Self::Stage { namespace, is_move: true } => WirePurpose::StageMove(namespace),
            Self::Stage { namespace: DEFAULT_ID, .. } => WirePurpose::StageAll,
            Self::Stage { namespace, .. } => WirePurpose::StageNamespace(namespace),
            Self::Export(namespace) => WirePurpose::Export(namespace),
            Self::Fetch { member, at_least } => WirePurpose::Fetch(member, at_least),
        }
    }

    fn from_wire(wire: WirePurpose) -> Result<Self, Fault> {
        Ok(match wire {
            WirePurpose::Install(vote) => Self::Install(vote),
            WirePurpose::Repair => Self::Repair,
            WirePurpose::StageAll => Self::Stage { namespace: DEFAULT_ID, is_move: false },
            WirePurpose::StageNamespace(namespace) => Self::Stage { namespace, is_move: false },
            WirePurpose::StageMove(namespace) => Self::Stage { namespace, is_move: true },
            WirePurpose::Export(namespace) => Self::Export(namespace),
            WirePurpose::Fetch(member, at_least) => Self::Fetch { member, at_least },
        })
    }
}

/// The first message of a snapshot stream. The response is the number of bytes that the receiver already has.
#[derive(Serialize, Deserialize)]
pub(crate) struct Head {
    #[serde(with = "wire")]
    pub(crate) purpose: Purpose,
    #[serde(with = "wire")]
    pub meta: Meta,
    pub digest: [u8; 32],
    pub bytes: u64,
    /// Whether the file is assembled while it is sent. Its digest is not known yet, so `digest` only identifies it.
    #[serde(with = "Since::<5>")]
    pub(crate) is_assembled: bool,
}
