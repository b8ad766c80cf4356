//! `/v1/groups`: the Raft groups and their replicas.

use super::{Id, MemberRole, MemberStanding};
use serde::{Deserialize, Serialize};

/// `G` is `Value` for a reader that passes the groups on as JSON.
#[derive(Debug, Serialize, Deserialize)]
pub struct GroupList<G = GroupInfo> {
    pub groups: Vec<G>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct GroupInfo {
    pub id: u64,
    pub state: GroupState,
    pub leader: Option<String>,
    pub namespaces: usize,
    /// The names of the members that the group should run on.
    pub members: Vec<String>,
    pub replicas: Vec<ReplicaInfo>,
    /// The move that this group is the source or the target of.
    #[serde(rename = "move", skip_serializing_if = "Option::is_none")]
    pub current_move: Option<MoveInfo>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GroupState {
    /// The group has never had all its voters.
    Forming,
    /// The group does not vote on exactly the members that it should.
    Changing,
    Ready,
    /// A majority of its voters have lost their files or left the cluster.
    Lost,
    #[serde(other)]
    Unknown,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ReplicaInfo {
    pub id: Id,
    pub member: String,
    pub role: MemberRole,
    pub state: MemberStanding,
    pub applied_index: Option<u64>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MoveInfo {
    /// `None` if the caller may not list namespaces.
    pub namespace: Option<String>,
    pub from: u64,
    pub to: u64,
    pub stage: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sent_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total_bytes: Option<u64>,
}
