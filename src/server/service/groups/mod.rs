//! Raft groups: where they run, and which of them run on this member. Group 0's log has the table of groups. Every other
//! group follows that table by itself, so no step depends on the member that was asked for a change.
//!
//! `admin` changes the table, `status` and `health` describe the groups, `supervisor` runs this member's replicas,
//! and `duties` is what a replica does to follow the table. `moves` begins a namespace's move after `move_checks`,
//! `mover` carries it out, and `gather` builds a snapshot of all groups. It must not know how a request reaches another
//! member.

mod admin;
mod duties;
mod gather;
mod health;
mod lost;
mod move_checks;
mod mover;
mod moves;
mod replica;
mod status;
mod supervisor;

pub use replica::ReplicaBackups;
pub use replica::{ReplicaParts, ReplicaStore};
pub use supervisor::Supervisor;
pub use tenure_messages::cluster::{GroupInfo, GroupState};
pub use tenure_model::group::moves::MoveStage;
pub use tenure_raft::CopyProgress;

use super::{Context, Groups, PlantedBug, Service, State, mark_outcome_unknown};
use parking_lot::RwLock;
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{OnceLock, Weak};
use std::time::Duration;
use tenure_model::group::{GROUP_0, Group, GroupId, GroupTable, Stage};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Failure, NamespaceId, Rejection, Why};

/// How long a request for an unknown namespace or group waits for the newest table.
const TABLE_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(super) struct LocalGroups {
    /// The services of this member's running replicas. They are held weakly, because each of them holds this list.
    running: RwLock<BTreeMap<GroupId, Weak<State>>>,
    /// When each group's first replica since this member started had loaded.
    loaded_at: RwLock<BTreeMap<GroupId, Duration>>,
    /// The groups whose replica has passed a readiness check since this member started.
    caught_up: RwLock<BTreeSet<GroupId>>,
    /// Set once the supervisor runs.
    raft: OnceLock<tenure_raft::Groups>,
}

/// Returns the weight of a group for a namespace or a member. In rendezvous hashing, the highest weight wins.
pub(super) fn weigh_for_rendezvous(group: GroupId, name: &str) -> [u8; 32] {
    Sha256::new().chain_update(group.to_be_bytes()).chain_update(name).finalize().into()
}

/// Chooses a group by rendezvous hashing, so that a new group takes only its share of the names.
fn choose_group(groups: impl Iterator<Item = GroupId>, namespace: &str) -> GroupId {
    groups.max_by_key(|group| weigh_for_rendezvous(*group, namespace)).unwrap_or(GROUP_0)
}

impl Groups<'_> {
    /// Whether the cluster has a group besides 0, as far as this member knows.
    pub fn has_others(self) -> bool {
        !self.core.table_view().group_table().groups.is_empty()
    }

    /// Returns the handle on the root store of a group other than 0, if a replica of it runs here.
    pub(super) fn find_running(self, group: GroupId) -> Option<Service> {
        self.state.running.read().get(&group)?.upgrade().map(Service::from_state)
    }

    /// Returns the handles on the root stores of the groups other than 0 that run here.
    pub(crate) fn list_running(self) -> Vec<Service> {
        self.state.running.read().values().filter_map(Weak::upgrade).map(Service::from_state).collect()
    }

    /// Returns this member's replicas of all groups, including group 0. Call it on the handle of that group.
    pub fn list_local_replicas(self) -> Vec<tenure_raft::Consensus> {
        let others = self.list_running();
        others.iter().chain([self.service]).map(|replica| replica.core.parts().consensus.clone()).collect()
    }

    /// Returns the members that this one cannot exchange calls with although others could, in any of its groups.
    pub fn list_broken_links(self) -> BTreeSet<u64> {
        let mut broken =
            BTreeSet::from_iter(self.core.cluster().reachability().list_broken_links().iter().map(|peer| peer.id));
        for replica in self.list_running() {
            let peers = replica.core.parts().consensus.reachability().list_broken_links();
            broken.extend(peers.iter().map(|peer| tenure_raft::member_of_replica(&peer.member)));
        }
        broken
    }

    /// Returns a namespace's group, or `None` if this member does not know the namespace.
    pub async fn find_group_of(self, name: &str) -> Option<GroupId> {
        let look_up = || {
            let view = self.core.table_view();
            view.find_namespace_id(name).map(|id| view.group_table().group_of_namespace(id))
        };
        // `default` is not in the table of names, so the lookup would report it as unknown.
        if let Some(group) = if name == DEFAULT_NAME { Some(GROUP_0) } else { look_up() } {
            return Some(group);
        }
        // The namespace may have just been created through another member.
        Box::pin(self.try_catch_up()).await;
        look_up()
    }

    /// Brings the table up to date if group 0 has a leader.
    pub async fn try_catch_up(self) {
        if self.core.cluster().state().leader.is_some() {
            self.core.cluster().read_barrier(TABLE_TIMEOUT).await.ok();
        }
    }

    /// Returns the members that can answer for a group in this one's place, or `None` if this member should answer.
    pub fn find_other_holders(self, id: GroupId) -> Option<Vec<u64>> {
        let table = self.core.group_table();
        let group = table.groups.get(&id)?;
        // A replica that runs here is not enough: a learner may still be copying, and a removed one gets no updates.
        let is_holder = |replica| group.voters.contains(&replica) && group.has_replica(replica);
        if self.find_running(id).is_some_and(|running| is_holder(running.core.raft_id())) {
            return None;
        }
        Some(group.list_holders().filter(|member| *member != self.core.member().id).collect())
    }

    /// Whether this member runs a replica of the group that knows a leader, and is not shutting down.
    pub fn can_serve(self, group: GroupId) -> bool {
        self.find_running(group)
            .is_some_and(|running| !running.stopping().is_cancelled() && running.core.header().leader_name.is_some())
    }

    /// Whether this handle's group has applied a version of the table that this member has not.
    pub(super) fn is_ahead_of_table(self) -> bool {
        let id = self.core.group_id();
        let known = || self.core.group_table().groups.get(&id).map_or(0, |group| group.version);
        id != GROUP_0 && self.core.cluster_view().group_table().copied_version > known()
    }

    /// Prefers the groups that autopilot places, because an operator's own are meant for particular namespaces.
    pub fn choose_for_namespace(self, name: &str) -> GroupId {
        let table = self.core.group_table();
        let usable = table.groups.iter().filter(|(_, group)| group.stage == Stage::Formed && !self.is_lost(group));
        let (managed, named): (Vec<_>, Vec<_>) = usable.map(|(id, _)| *id).partition(|id| table.is_managed(*id));
        choose_group(if managed.is_empty() { named } else { managed }.into_iter(), name)
    }

    /// Whether a majority of the group's voters have lost their files or left the cluster, so that it cannot serve again.
    fn is_lost(self, group: &Group) -> bool {
        self.has_lost_majority(group.list_holders(), group.voters.len())
    }

    /// Whether too few of `holders` are still members to form a majority of this many voters.
    fn has_lost_majority(self, holders: impl Iterator<Item = u64>, voters: usize) -> bool {
        holders.filter(|member| self.is_member(*member)).count() <= voters / 2
    }

    fn is_member(self, member: u64) -> bool {
        self.core.cluster().roster().get(member).is_some()
    }

    /// Returns a namespace's id and its group, which must be lost.
    pub(super) fn find_in_lost_group(self, name: &str) -> Result<(NamespaceId, GroupId), Rejection> {
        let view = self.core.table_view();
        let id = view.find_namespace_id(name).ok_or_else(|| Rejection::NamespaceNotFound(name.to_owned()))?;
        let group = view.group_table().group_of_namespace(id);
        if view.group_table().groups.get(&group).is_some_and(|group| self.is_lost(group)) {
            return Ok((id, group));
        }
        let problem = format!(
            "{name} is in group {group}, which may still serve: remove its dead members with `tenure member remove \
             --force` first"
        );
        Err(Rejection::invalid("lost_namespace", problem))
    }

    /// Refuses a name while a group may still be serving a deleted namespace under it.
    pub(super) fn ensure_name_is_free(self, name: &str) -> Result<(), Rejection> {
        let table = self.core.group_table();
        // A lost group never confirms a deletion, and would block the name for good.
        match table.groups.iter().find(|(_, group)| group.pending_deletions.contains_key(name) && !self.is_lost(group))
        {
            Some((id, _)) => {
                let problem =
                    format!("group {id} is still deleting a namespace of this name: retry once it has a leader");
                Err(Rejection::invalid("name", problem))
            }
            None => Ok(()),
        }
    }

    /// Waits until a group has applied every change that concerns it. Fails with an unknown outcome.
    pub(super) async fn wait_until_applied(self, context: &Context, id: GroupId) -> Result<(), Failure> {
        let version_of = |table: &GroupTable| table.groups.get(&id).map_or(0, |group| group.version);
        self.wait_for_version(context, version_of, |table| table.groups.get(&id).into_iter().collect()).await
    }

    /// Like `wait_until_applied`, for the group that a namespace is in. One that it moves to later applies the table first.
    pub(super) async fn wait_until_namespace_applied(self, context: &Context, id: NamespaceId) -> Result<(), Failure> {
        self.core.cluster().read_barrier(context.timeout).await.map_err(mark_outcome_unknown)?;
        match self.core.group_table().group_of_namespace(id) {
            GROUP_0 => Ok(()),
            group => self.wait_until_applied(context, group).await,
        }
    }

    /// Waits until every group with namespaces has applied the last change to who is root. Any other group applies it
    /// before it gets a namespace. Fails with an unknown outcome.
    pub(super) async fn wait_until_rights_applied(self, context: &Context) -> Result<(), Failure> {
        if !self.has_others() || PlantedBug::RightsAnsweredEarly.is_active() {
            return Ok(());
        }
        self.wait_for_version(context, |table| table.rights_version, |table| self.list_groups_in_use(table)).await
    }

    fn list_groups_in_use(self, table: &GroupTable) -> Vec<&Group> {
        let has_namespaces =
            |id, group: &Group| !group.pending_deletions.is_empty() || table.list_namespaces_in(id).next().is_some();
        // A lost group never applies another version, so waiting for it would make every change of rights time out.
        let in_use = table.groups.iter().filter(|(id, group)| has_namespaces(**id, group) && !self.is_lost(group));
        in_use.map(|(_, group)| group).collect()
    }

    async fn wait_for_version(
        self,
        context: &Context,
        version_of: impl Fn(&GroupTable) -> u64,
        groups_of: impl Fn(&GroupTable) -> Vec<&Group>,
    ) -> Result<(), Failure> {
        if context.dry_run.is_some() {
            return Ok(());
        }
        self.core.cluster().read_barrier(context.timeout).await.map_err(mark_outcome_unknown)?;
        // After the barrier, this version includes the caller's change. It is read once, so that later changes do not
        // prolong the wait.
        let version = version_of(&self.core.group_table());
        let is_applied = |table: &GroupTable| groups_of(table).iter().all(|group| group.applied_version >= version);
        self.wait_for_table(context.timeout, is_applied).await.map_err(mark_outcome_unknown)
    }

    async fn wait_for_table(self, timeout: Duration, is_done: impl Fn(&GroupTable) -> bool) -> Result<(), Failure> {
        let mut applied = self.core.cluster().reads().watch_applied();
        let done = async { applied.wait_for(|_| is_done(&self.core.group_table())).await.is_ok() };
        match tokio::time::timeout(timeout, self.core.shutdown_token().run_until_cancelled(done)).await {
            Ok(Some(true)) => Ok(()),
            Ok(_) => Err(Failure::not_proposed(Why::ShuttingDown)),
            Err(_) => Err(Failure::not_proposed(Why::Timeout)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place_names(formed: u64) -> Vec<GroupId> {
        (0..3_000).map(|number| choose_group(1..=formed, &format!("team-{number}"))).collect()
    }

    #[test]
    fn new_group_takes_its_share_of_the_names_and_no_others_change() {
        assert!(place_names(0).iter().all(|group| *group == GROUP_0));
        let (two, three) = (place_names(2), place_names(3));
        for id in 1..=3 {
            assert!((900..1_100).contains(&three.iter().filter(|group| **group == id).count()));
        }
        assert!(two.iter().zip(&three).all(|(before, after)| before == after || *after == 3));
    }
}
