//! Raft groups: the table that group 0 keeps of the others, and the commands that change it or copy it to a group.
//!
//! Invariants: group and replica ids are never reused. A member has at most one replica of a group in the table. This
//! module must not know how replicas are started, or how they reach each other.

pub mod autopilot;
pub mod moves;
pub mod restores;

use super::auth::guest::Guest;
use super::backup_policy::{BackupPolicy, FIRST_TIMELINE};
use super::codec::Since;
use super::log::NamespaceLimits;
use super::{NamespaceId, Rejection, Revision};
use autopilot::{AutopilotCommand, AutopilotMode, AutopilotTable, FormerVoters};
use moves::{Move, MoveId};
use restores::{OpenRestore, RestoreId, RestoreTable};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

pub type GroupId = u64;
/// A replica's node id in its group's Raft.
pub type ReplicaId = u64;

/// The group that all members are in. It has `default`, the cluster's users and the table of groups.
pub const GROUP_0: GroupId = 0;
/// Replica ids start above this number, and member ids stay below it.
const REPLICA_ID_BASE: ReplicaId = 1 << 53;
pub const GROUPS_MAX: usize = 64;
/// Each group has its own log. More logs than this on one disk slow each other down.
pub const GROUPS_PER_MEMBER_MAX: usize = 8;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupTable {
    pub groups: BTreeMap<GroupId, Group>,
    /// The namespaces that are not in group 0.
    pub placements: BTreeMap<NamespaceId, Placement>,
    pub last_group: GroupId,
    pub replicas_issued: u64,
    /// Counts the changes that concern a group. All versions are values of this counter.
    pub last_version: u64,
    /// The version of the last change to who is root, or to a guest's account.
    pub rights_version: u64,
    /// Set only in the state of a group other than 0, which has no table: the version that the group has applied.
    pub copied_version: u64,
    /// The group whose state has this table.
    pub own_group: GroupId,
    /// A group other than 0 has it only if it takes part.
    pub current_move: Option<Move>,
    /// How all groups are backed up, or `None` if they are not. Only group 0 has it.
    #[serde(with = "Since::<5>")]
    pub backup_policy: Option<BackupPolicy>,
    /// The timeline that all groups are backed up to, unless it is the first. Only group 0 has it.
    #[serde(with = "Since::<5>")]
    pub later_timeline: Option<u32>,
    /// `None` until somebody configures autopilot. Only group 0 has it.
    #[serde(with = "Since::<5>")]
    pub autopilot: Option<AutopilotTable>,
    /// Each group has its own.
    #[serde(with = "Since::<10>")]
    pub restores: RestoreTable,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Group {
    /// The members that should hold the group.
    pub members: BTreeSet<u64>,
    /// The replicas by member. One whose member is not in `members` is leaving.
    pub replicas: BTreeMap<u64, ReplicaId>,
    /// The voters that the group's leader last reported, and the index of that membership in the group's log.
    pub voters: BTreeSet<ReplicaId>,
    pub voters_index: u64,
    pub stage: Stage,
    /// The version of the last change that concerns this group.
    pub version: u64,
    /// The newest version that the group is known to have applied.
    pub applied_version: u64,
    /// The deleted namespaces that the group may still be serving, each with the version of its deletion.
    pub pending_deletions: BTreeMap<String, u64>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    /// The table has not accepted a founder yet.
    #[default]
    New,
    /// The founder has a log, and adds the other replicas.
    Founded,
    /// The group has had all its voters, so it may hold namespaces.
    Formed,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Placement {
    pub group: GroupId,
    pub limits: NamespaceLimits,
}

impl GroupTable {
    pub fn backup_timeline(&self) -> u32 {
        self.later_timeline.unwrap_or(FIRST_TIMELINE)
    }

    pub fn autopilot_mode(&self) -> AutopilotMode {
        self.autopilot.as_ref().map(|autopilot| autopilot.settings.mode).unwrap_or_default()
    }

    /// Returns the command that must precede a change of the voters, if any. Only autopilot keeps former voters, so a
    /// cluster that has never had it needs none.
    pub fn announce_voter_change(&self, former_voters: FormerVoters) -> Option<GroupCommand> {
        self.autopilot
            .is_some()
            .then_some(GroupCommand::Autopilot(AutopilotCommand::AnnounceVoterChange(former_voters)))
    }

    /// Returns what the latest change of the voters has announced. Before feature level 6 none does, and the safe guess
    /// is that autopilot has only demoted a member.
    pub fn former_voters(&self) -> FormerVoters {
        match self.autopilot.as_ref().and_then(|autopilot| autopilot.former_voters) {
            Some(announced) => announced,
            None if self.autopilot_mode() == AutopilotMode::Off => FormerVoters::Leave,
            None => FormerVoters::BecomeLearners,
        }
    }

    /// Whether autopilot places a group.
    pub fn is_managed(&self, group: GroupId) -> bool {
        self.autopilot.as_ref().is_some_and(|autopilot| autopilot.groups.contains(&group))
    }

    /// Leaves the placement of a group to the operator.
    pub fn stop_managing(&mut self, group: GroupId) {
        if let Some(autopilot) = &mut self.autopilot
            && autopilot.groups.remove(&group)
        {
            autopilot.version += 1;
        }
    }

    /// Returns autopilot's limit in bytes per second, if it applies to a replica. It does until the replica votes.
    pub fn find_copy_bandwidth(&self, group: GroupId, replica: ReplicaId) -> Option<u64> {
        let settings = self.autopilot.as_ref()?.settings;
        let is_learner = !self.groups.get(&group)?.voters.contains(&replica);
        (is_learner && settings.mode != AutopilotMode::Off && settings.bandwidth > 0).then_some(settings.bandwidth)
    }

    pub fn last_replica_id(&self) -> ReplicaId {
        REPLICA_ID_BASE + self.replicas_issued
    }

    pub fn require_group(&self, id: GroupId) -> Result<&Group, Rejection> {
        self.groups.get(&id).ok_or_else(|| Rejection::group_not_found(id))
    }

    pub fn group_of_namespace(&self, namespace: NamespaceId) -> GroupId {
        self.placements.get(&namespace).map_or(GROUP_0, |placement| placement.group)
    }

    pub fn list_namespaces_in(&self, group: GroupId) -> impl Iterator<Item = (NamespaceId, NamespaceLimits)> {
        let placed = self.placements.iter().filter(move |(_, placement)| placement.group == group);
        placed.map(|(id, placement)| (*id, placement.limits))
    }

    /// Returns the groups that a member holds or should hold.
    pub fn list_groups_on(&self, member: u64) -> impl Iterator<Item = (GroupId, &Group)> {
        let is_there = move |group: &Group| group.members.contains(&member) || group.replicas.contains_key(&member);
        self.groups.iter().filter(move |(_, group)| is_there(group)).map(|(id, group)| (*id, group))
    }

    /// Whether a replica is gone for good. A table from before the replica's id was issued cannot tell. A voter
    /// that went missing is kept, because the group may need it for a majority.
    pub fn is_replica_removed(&self, group: GroupId, replica: ReplicaId) -> bool {
        let is_known = |group: &Group| group.has_replica(replica) || group.voters.contains(&replica);
        replica <= self.last_replica_id() && !self.groups.get(&group).is_some_and(is_known)
    }

    /// Whether another replica has taken this one's place on its member.
    pub fn is_replica_superseded(&self, group: GroupId, member: u64, replica: ReplicaId) -> bool {
        let current = self.groups.get(&group).and_then(|group| group.replicas.get(&member));
        replica <= self.last_replica_id() && current.is_some_and(|current| *current != replica)
    }

    /// Gives a group a new version to follow.
    pub fn mark_changed(&mut self, id: GroupId) {
        if let Some(group) = self.groups.get_mut(&id) {
            self.last_version += 1;
            group.version = self.last_version;
        }
    }
}

impl Group {
    pub fn has_replica(&self, replica: ReplicaId) -> bool {
        self.replicas.values().any(|known| *known == replica)
    }

    /// Whether a replica still votes although its member has reported it missing.
    pub fn is_missing_voter(&self, replica: ReplicaId) -> bool {
        self.voters.contains(&replica) && !self.has_replica(replica)
    }

    /// Returns the replica that may create the group's first log: the oldest one, while the group is new.
    pub fn founder(&self) -> Option<ReplicaId> {
        self.replicas.values().copied().min().filter(|_| self.stage == Stage::New)
    }

    /// Returns the members whose replica votes.
    pub fn list_holders(&self) -> impl Iterator<Item = u64> {
        self.replicas.iter().filter(|(_, replica)| self.voters.contains(replica)).map(|(member, _)| *member)
    }

    /// Whether the group votes on exactly the members that it should.
    pub fn is_settled(&self) -> bool {
        self.replicas.keys().eq(&self.members) && self.voters == self.replicas.values().copied().collect()
    }

    /// Has `founder` begin again if the group has lost its majority before it could hold any data. The other members
    /// then delete their replicas, and enrol new ones.
    pub fn start_over_if_stuck(&mut self, founder: u64) {
        if self.stage == Stage::Founded && self.list_holders().count() <= self.voters.len() / 2 {
            self.replicas.retain(|member, _| *member == founder);
            (self.stage, self.voters, self.voters_index) = (Stage::New, BTreeSet::new(), 0);
        }
    }

    /// Records the group's committed membership, and forgets leaving replicas that are no longer in it.
    pub fn record_membership(&mut self, membership: &GroupMembership) {
        let GroupMembership { index, voters, learners } = membership;
        let is_in_raft = |replica: &ReplicaId| voters.contains(replica) || learners.contains(replica);
        self.replicas.retain(|member, replica| self.members.contains(member) || is_in_raft(replica));
        (self.voters, self.voters_index) = (voters.clone(), *index);
        self.stage = if self.stage == Stage::Formed || self.is_settled() { Stage::Formed } else { Stage::Founded };
    }
}

/// A committed membership of a group's Raft.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMembership {
    pub index: u64,
    pub voters: BTreeSet<ReplicaId>,
    pub learners: BTreeSet<ReplicaId>,
}

/// New variants must be appended. `Follow` goes into the log of the group, and the others into that of group 0,
/// unless they say otherwise.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum GroupCommand {
    /// Replies with the new group's id.
    Add {
        members: BTreeSet<u64>,
    },
    SetMembers {
        group: GroupId,
        members: BTreeSet<u64>,
    },
    /// Replies with a new replica id for a member that has no log of the group. It is refused unless the member's
    /// replica is still `replaces`, so that a late duplicate does not discard a running replica.
    Enrol {
        group: GroupId,
        member: u64,
        replaces: Option<ReplicaId>,
    },
    /// A leader's report. It is refused if the group has changed in the table since `version`.
    RecordMembership {
        group: GroupId,
        version: u64,
        membership: GroupMembership,
    },
    /// A leader's report that its group has applied `version`.
    RecordProgress {
        group: GroupId,
        version: u64,
        revision_floor: Revision,
    },
    /// Replies with the new namespace's id.
    CreateNamespace {
        name: String,
        hosts: Vec<String>,
        placement: Placement,
    },
    Follow(GroupUpdate),
    /// Gives a missing voter its place back, because its files have turned up again.
    Reinstate {
        group: GroupId,
        member: u64,
        replica: ReplicaId,
    },
    /// Replies with the move's id. It is refused while another move is under way.
    BeginMove {
        namespace: NamespaceId,
        to: GroupId,
        max_pause_ms: u64,
    },
    /// Decides a move for the target, which must have adopted its copy. It is refused if the move is over.
    FinishMove {
        id: MoveId,
    },
    /// Decides a move for the source. It is refused if the move is over.
    UndoMove {
        id: MoveId,
    },
    /// It is refused while the group has namespaces, or takes part in a move.
    Remove {
        group: GroupId,
    },
    /// Needs feature level 5.
    SetBackupPolicy(Option<BackupPolicy>),
    /// Switches the backups to another timeline, unless they have already left `from`. Needs feature level 5.
    StartBackupTimeline {
        from: u32,
        to: u32,
    },
    /// Changes nothing but log time, so that the backup of an idle group shows that it is current. Any group takes it.
    /// Needs feature level 5.
    AdvanceTime,
    /// Needs feature level 5.
    Autopilot(AutopilotCommand),
    /// Announces a restore in the log of the group that it changes, and replies with its id. Needs feature level 10.
    BeginRestore(OpenRestore),
    /// Ends a restore in the same log, whether or not it was activated. Needs feature level 10.
    EndRestore {
        id: RestoreId,
    },
}

/// Brings a group from one version of the table to a later one. It is refused unless the group is at `from_version`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupUpdate {
    pub group: GroupId,
    pub from_version: u64,
    pub to_version: u64,
    pub feature_level: u32,
    pub value_bytes_max: Option<u64>,
    pub revision_floor: Revision,
    pub rights: RootRights,
    pub deleted: Vec<NamespaceId>,
    /// The namespaces that are new, or whose limits have changed.
    pub hosted: Vec<HostedNamespace>,
    pub current_move: Option<Move>,
    #[serde(with = "Since::<5>")]
    pub txn_limit: Option<u64>,
}

/// What a group needs to know of the cluster's users.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RootRights {
    pub is_auth_enabled: bool,
    pub auth_revision: i64,
    /// The users with the role `root`, each with the auth revision at which its password was set.
    pub roots: BTreeMap<String, i64>,
    /// The guests of the group's namespaces.
    #[serde(with = "Since::<5>")]
    pub guests: Vec<Guest>,
    /// The accounts of those guests, and of the roots that were created at feature level 5.
    #[serde(with = "Since::<5>")]
    pub accounts: BTreeMap<String, AccountRevisions>,
}

/// The auth revisions that identify an account and its password.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccountRevisions {
    pub created: i64,
    pub since: i64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostedNamespace {
    pub id: NamespaceId,
    pub name: String,
    pub limits: NamespaceLimits,
}

impl Rejection {
    pub fn group_not_found(id: GroupId) -> Self {
        Rejection::GroupNotFound(format!("there is no group {id}"))
    }
}
