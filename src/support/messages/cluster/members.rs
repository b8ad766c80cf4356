//! `/v1/cluster`: the cluster and its members.

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

/// The id of a member or a replica. In JSON it has 16 hex digits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id(pub u64);

impl Serialize for Id {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.collect_str(&format_args!("{:016x}", self.0))
    }
}

impl<'de> Deserialize<'de> for Id {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        u64::from_str_radix(&String::deserialize(from)?, 16).map(Self).map_err(de::Error::custom)
    }
}

/// The cluster as one of its members sees it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ClusterInfo {
    pub id: String,
    pub name: String,
    pub revision: i64,
    pub term: u64,
    pub leader: Option<String>,
    pub members: Vec<ClusterMember>,
    /// The number of voters needed for a write.
    pub quorum: u64,
    /// How many more voters may fail before quorum is lost.
    pub tolerates: u64,
    /// There is a leader, and every member answers.
    pub healthy: bool,
    pub version: String,
}

#[derive(Debug, Serialize)]
pub struct MemberList {
    pub members: Vec<ClusterMember>,
}

/// A member as the cluster sees it. Fields that no member could report are `None`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ClusterMember {
    pub id: Id,
    pub name: String,
    pub role: MemberRole,
    pub state: MemberStanding,
    pub peer_url: String,
    pub client_url: String,
    pub version: Option<String>,
    pub applied_index: Option<u64>,
    pub match_index: Option<u64>,
    pub lag_entries: Option<u64>,
    pub last_contact_ms: Option<u64>,
    pub db_bytes: Option<u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    Voter,
    Learner,
    /// No member sends this. It stands for a value of a later release, here and in the other enums.
    #[default]
    #[serde(other)]
    Unknown,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberStanding {
    Leader,
    Follower,
    /// The member answers, but there is no leader.
    Candidate,
    Unreachable,
    #[default]
    #[serde(other)]
    Unknown,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct AddedMember {
    #[serde(flatten)]
    pub member: ClusterMember,
    /// The command that starts it.
    pub join: String,
}

/// A new member that has not taken the place of the old one yet.
#[derive(Debug, Serialize, Deserialize)]
pub struct Replacement {
    #[serde(flatten)]
    pub member: ClusterMember,
    pub replaces: Id,
    /// The command that starts it, unless it has joined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join: Option<String>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct NewLeader {
    pub leader: String,
}
