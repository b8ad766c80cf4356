//! Describes groups, from the table and from what their members report.
//!
//! Invariant: it works without any leader, and a member that does not answer affects only its own entry.
//!
//! This module must not know what a caller may see.

use crate::cluster::roster::DESCRIBE_TIMEOUT;
use crate::namespaces::NamespaceReport;
use crate::questions::Question;
use crate::{Answer, Groups, KnownMember, MemberRole, MemberStanding};
use futures_util::future::join_all;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use tenure_messages::cluster::{GroupInfo, GroupState, Id, MoveInfo, ReplicaInfo};
use tenure_model::group::moves::{Move, MoveStage};
use tenure_model::group::{GROUP_0, Group, GroupId, ReplicaId, Stage};
use tenure_model::{Failure, NamespaceId, codec};

/// What a member reports about its replica.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReplicaReport {
    id: ReplicaId,
    term: u64,
    leader: Option<ReplicaId>,
    applied_index: Option<u64>,
    namespaces: Vec<(NamespaceId, NamespaceReport)>,
}

impl Groups<'_> {
    /// Describes all groups, group 0 first.
    pub async fn list(self) -> Answer<Vec<GroupInfo>> {
        self.try_catch_up().await;
        let table = self.core.group_table();
        let others = join_all(table.groups.iter().map(|(id, group)| self.describe_other(*id, group)));
        let (first, others) = tokio::join!(self.describe_group_0(), others);
        Answer::new(self.core.header(), std::iter::once(first).chain(others).collect())
    }

    /// # Errors
    /// If there is no such group.
    pub async fn describe(self, id: GroupId) -> Result<Answer<GroupInfo>, Failure> {
        self.try_catch_up().await;
        let info = match id {
            GROUP_0 => self.describe_group_0().await,
            id => self.describe_other(id, self.core.group_table().require_group(id)?).await,
        };
        Ok(Answer::new(self.core.header(), info))
    }

    async fn describe_group_0(self) -> GroupInfo {
        let members = self.service.roster().describe_cluster().await.body.members;
        let names = members.iter().map(|member| member.name.clone()).collect();
        let replicas = members.into_iter().map(|member| ReplicaInfo {
            id: member.id,
            member: member.name,
            role: member.role,
            state: member.state,
            applied_index: member.applied_index,
        });
        let view = self.core.table_view();
        let namespaces = 1 + view.namespaces().len() - view.group_table().placements.len();
        self.build_info(GROUP_0, GroupState::Ready, namespaces, names, replicas.collect())
    }

    async fn describe_other(self, id: GroupId, group: &Group) -> GroupInfo {
        let reports = self.fetch_reports(id, group, Vec::new()).await;
        // A deposed leader may not have noticed yet.
        let newest_term = reports.values().map(|report| report.term).max();
        let describe = |(member, replica): (&u64, &ReplicaId)| {
            let report = reports.get(replica);
            let state = match report {
                None => MemberStanding::Unreachable,
                Some(report) if report.leader.is_none() || Some(report.term) != newest_term => {
                    MemberStanding::Candidate
                }
                Some(report) if report.leader == Some(*replica) => MemberStanding::Leader,
                Some(_) => MemberStanding::Follower,
            };
            let role = if group.voters.contains(replica) { MemberRole::Voter } else { MemberRole::Learner };
            let applied_index = report.and_then(|report| report.applied_index);
            ReplicaInfo { id: Id(*replica), member: self.display_name(*member), role, state, applied_index }
        };
        let state = match group.stage {
            Stage::New | Stage::Founded => GroupState::Forming,
            Stage::Formed if self.is_lost(group) => GroupState::Lost,
            Stage::Formed if group.is_settled() => GroupState::Ready,
            Stage::Formed => GroupState::Changing,
        };
        let namespaces = self.core.group_table().list_namespaces_in(id).count();
        let members = group.members.iter().map(|member| self.display_name(*member)).collect();
        self.build_info(id, state, namespaces, members, group.replicas.iter().map(describe).collect())
    }

    fn build_info(
        self,
        id: GroupId,
        state: GroupState,
        namespaces: usize,
        mut members: Vec<String>,
        mut replicas: Vec<ReplicaInfo>,
    ) -> GroupInfo {
        members.sort();
        replicas.sort_by(|a, b| a.member.cmp(&b.member));
        let leader = replicas.iter().find(|replica| replica.state == MemberStanding::Leader);
        let leader = leader.map(|replica| replica.member.clone());
        GroupInfo { id, state, leader, namespaces, members, replicas, current_move: self.describe_move(id) }
    }

    /// Leaves out the progress, which takes another question (`fetch_copy_progress`).
    fn describe_move(self, id: GroupId) -> Option<MoveInfo> {
        let view = self.core.table_view();
        let Move { namespace, from, to, stage, .. } = view.group_table().current_move?;
        let namespace = Some(view.name_of_namespace(namespace)?.to_string());
        let stage = match stage {
            MoveStage::Preparing => "preparing".to_owned(),
            MoveStage::Copying => "copying".to_owned(),
        };
        [from, to].contains(&id).then_some(MoveInfo { namespace, from, to, stage, ..MoveInfo::default() })
    }

    /// Returns the members that answer for a group without relaying, ordered by name.
    pub fn list_holders(self, id: GroupId) -> Vec<KnownMember> {
        let (table, mut members) = (self.core.group_table(), self.service.roster().list());
        if let Some(group) = table.groups.get(&id) {
            members.retain(|member| group.list_holders().any(|holder| holder == member.id));
        }
        members.sort_by(|a, b| a.name.cmp(&b.name));
        members
    }

    /// Returns a member's name, or its id if it has been removed.
    pub(super) fn display_name(self, member: u64) -> String {
        self.core.cluster().roster().get(member).map_or_else(|| format!("{member:016x}"), |member| member.name)
    }

    /// Returns what the replica that has applied the most knows about these namespaces.
    pub(crate) async fn fetch_namespace_reports(
        self,
        id: GroupId,
        namespaces: Vec<NamespaceId>,
    ) -> Vec<(NamespaceId, NamespaceReport)> {
        let table = self.core.group_table();
        let Some(group) = table.groups.get(&id) else { return Vec::new() };
        let reports = self.fetch_reports(id, group, namespaces).await.into_values();
        reports.max_by_key(|report| report.applied_index).map(|report| report.namespaces).unwrap_or_default()
    }

    /// Whether a member's replica of a group says that it hears from a leader.
    pub(crate) async fn knows_leader(self, member: u64, group: GroupId) -> bool {
        let question = Question::Replica { group, namespaces: Vec::new() };
        self.ask_member::<ReplicaReport>(member, &question).await.is_some_and(|report| report.leader.is_some())
    }

    async fn fetch_reports(
        self,
        id: GroupId,
        group: &Group,
        namespaces: Vec<NamespaceId>,
    ) -> BTreeMap<ReplicaId, ReplicaReport> {
        let question = Question::Replica { group: id, namespaces };
        let asked = group.replicas.keys().map(|member| self.ask_member::<ReplicaReport>(*member, &question));
        join_all(asked).await.into_iter().flatten().map(|report| (report.id, report)).collect()
    }

    /// Asks a question whose answer is an `Option<T>`. Also returns `None` if the member does not answer in time.
    pub(super) async fn ask_member<T: DeserializeOwned>(self, member: u64, question: &Question) -> Option<T> {
        let question = codec::encode(question).ok()?.into();
        let answer = self.core.cluster().questions().ask_member(member, question, DESCRIBE_TIMEOUT).await;
        codec::decode("a member's report", &answer.ok()??).ok()?
    }

    pub(crate) fn build_report(self, group: GroupId, namespaces: &[NamespaceId]) -> Option<ReplicaReport> {
        let running = self.find_running(group)?;
        let consensus = &running.core.parts().consensus;
        let state = consensus.state();
        let report = |id: &NamespaceId| Some((*id, NamespaceReport::new(&consensus.readers().get(*id)?.view())));
        let namespaces = namespaces.iter().filter_map(report).collect();
        Some(ReplicaReport {
            id: state.id,
            term: state.term,
            leader: state.leader,
            applied_index: state.applied,
            namespaces,
        })
    }
}
