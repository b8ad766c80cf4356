//! Tests the table of Raft groups, and how a group's own state follows it.

mod clocks;
mod moves;

use super::namespaces::{LIMITS, image_blocks, put_in_namespace, restore_machines, system_proposal};
use super::support::new_block_store;
use crate::{Machines, Options};
use bytes::Bytes;
use tenure_model::backup_policy::BackupPolicy;
use tenure_model::group::{GroupCommand, GroupMembership, GroupTable, Placement, ReplicaId, Stage};
use tenure_model::log::{AuthCommand, Batch, Command, NamespaceCommand, NamespaceLimits, Proposal, Reply};
use tenure_model::{Caller, LogPosition, Rejection};

/// The state that one group's log produces.
pub(super) struct Log {
    pub(super) machines: Machines,
    index: u64,
}

impl Log {
    pub(super) fn new() -> Self {
        Self { machines: Machines::new(new_block_store(), &Options::default()), index: 0 }
    }

    pub(super) fn at_level(level: u32) -> Self {
        let mut log = Self::new();
        log.apply(Command::RaiseFeatureLevel { level }).unwrap();
        log
    }

    pub(super) fn next_position(&mut self) -> LogPosition {
        self.index += 1;
        LogPosition { term: 1, node: 1, index: self.index }
    }

    /// Also checks that the resulting state survives a snapshot.
    pub(super) fn propose(&mut self, proposal: Proposal) -> Result<Reply, Rejection> {
        let (at, batch) =
            (self.next_position(), Batch { proposed_at_ms: 1_000, elapsed_ms: 0, proposals: vec![proposal] });
        let result = self.machines.apply_batch(at, &batch).unwrap().outcomes.remove(0).result;
        assert_eq!(self.take_backup().state_hash(), self.machines.state_hash());
        result
    }

    pub(super) fn apply(&mut self, command: Command) -> Result<Reply, Rejection> {
        self.propose(system_proposal(command))
    }

    pub(super) fn change(&mut self, command: GroupCommand) -> Result<u64, Rejection> {
        let Reply::TableChanged { id } = self.apply(Command::Group(command))? else { panic!("no id") };
        Ok(id)
    }

    pub(super) fn take_backup(&self) -> Machines {
        restore_machines(&Options::default(), &image_blocks(&self.machines)).unwrap()
    }

    pub(super) fn table(&self) -> GroupTable {
        GroupTable::clone(self.machines.reader().view().group_table())
    }

    fn enrol(&mut self, member: u64, replaces: Option<ReplicaId>) -> Result<ReplicaId, Rejection> {
        self.change(GroupCommand::Enrol { group: 1, member, replaces })
    }

    fn report_voters(&mut self, group: u64, voters: &[ReplicaId]) -> Result<u64, Rejection> {
        let membership =
            GroupMembership { index: self.index, voters: voters.iter().copied().collect(), learners: [].into() };
        self.change(GroupCommand::RecordMembership { group, version: self.table().groups[&group].version, membership })
    }

    pub(super) fn add_formed_group(&mut self) -> u64 {
        let group = self.change(GroupCommand::Add { members: [1].into() }).unwrap();
        let replica = self.change(GroupCommand::Enrol { group, member: 1, replaces: None }).unwrap();
        self.report_voters(group, &[replica]).unwrap()
    }

    pub(super) fn create_namespace(&mut self, name: &str, group: u64) -> Result<u64, Rejection> {
        let placement = Placement { group, limits: LIMITS };
        self.change(GroupCommand::CreateNamespace { name: name.to_owned(), hosts: Vec::new(), placement })
    }

    pub(super) fn plan_update(&self, group: u64, cluster: &Self) -> Option<Command> {
        let update = self.machines.readers().plan_group_update(group, &cluster.machines.reader().view())?;
        Some(Command::Group(GroupCommand::Follow(update)))
    }

    pub(super) fn follow(&mut self, group: u64, cluster: &mut Self) {
        self.apply(self.plan_update(group, cluster).unwrap()).unwrap();
        let view = self.machines.reader().view();
        let (version, revision_floor) = (view.group_table().copied_version, view.revision_floor());
        cluster.change(GroupCommand::RecordProgress { group, version, revision_floor }).unwrap();
    }

    fn change_auth(&mut self, changes: Vec<AuthCommand>) {
        self.apply(Command::Auth(AuthCommand::All { changes })).unwrap();
    }
}

#[test]
fn groups_need_feature_level_4() {
    let mut cluster = Log::at_level(3);
    assert!(matches!(cluster.change(GroupCommand::Add { members: [1].into() }), Err(Rejection::Invalid { .. })));
    assert_eq!(cluster.table(), GroupTable::default());
}

#[test]
fn member_holds_at_most_eight_groups() {
    let mut cluster = Log::at_level(4);
    for id in 1..=8 {
        assert_eq!(cluster.change(GroupCommand::Add { members: [1, 2, 3].into() }), Ok(id));
    }
    let before = cluster.table();
    assert!(cluster.change(GroupCommand::Add { members: [3].into() }).is_err());
    assert!(cluster.change(GroupCommand::Add { members: [4, 5].into() }).is_err());
    assert_eq!(cluster.table(), before);
}

#[test]
fn replica_id_is_never_reused_and_late_duplicate_changes_nothing() {
    let mut cluster = Log::at_level(4);
    cluster.change(GroupCommand::Add { members: [1, 2, 3].into() }).unwrap();
    let first = cluster.enrol(1, None).unwrap();
    let second = cluster.enrol(1, Some(first)).unwrap();
    assert!(first > 1 << 53 && second > first);
    for (member, replaces) in [(1, None), (1, Some(first)), (4, None)] {
        assert_eq!(cluster.enrol(member, replaces), Err(Rejection::ChangeInProgress));
    }
    let table = cluster.table();
    assert_eq!([first, second, second + 1].map(|id| table.is_replica_removed(1, id)), [true, false, false]);
}

#[test]
fn missing_voter_is_kept_and_can_come_back() {
    let mut cluster = Log::at_level(4);
    cluster.add_formed_group();
    let voter = cluster.table().groups[&1].replicas[&1];
    let blank = cluster.enrol(1, Some(voter)).unwrap();
    assert!(!cluster.table().is_replica_removed(1, voter) && cluster.table().is_replica_superseded(1, 1, voter));
    let reinstate = |replica| GroupCommand::Reinstate { group: 1, member: 1, replica };
    cluster.change(reinstate(voter)).unwrap();
    assert!(cluster.table().groups[&1].is_settled() && cluster.table().is_replica_removed(1, blank));
    assert_eq!(cluster.change(reinstate(blank)), Err(Rejection::ChangeInProgress));
}

#[test]
fn founder_that_was_replaced_cannot_found_the_group() {
    let mut cluster = Log::at_level(4);
    cluster.change(GroupCommand::Add { members: [1, 2, 3].into() }).unwrap();
    let [lost, second] = [1, 2].map(|member| cluster.enrol(member, None).unwrap());
    cluster.enrol(1, Some(lost)).unwrap();
    assert_eq!(cluster.report_voters(1, &[lost]), Err(Rejection::ChangeInProgress));
    cluster.report_voters(1, &[second]).unwrap();
    assert_eq!((cluster.table().groups[&1].stage, cluster.table().groups[&1].founder()), (Stage::Founded, None));
    assert!(cluster.create_namespace("early", 1).is_err());
}

#[test]
fn group_starts_over_only_before_it_has_formed_and_from_level_5_on() {
    for (level, voters, expected) in [(5, 1, Stage::New), (4, 1, Stage::Founded), (5, 3, Stage::Formed)] {
        let mut cluster = Log::at_level(level);
        cluster.change(GroupCommand::Add { members: [1, 2, 3].into() }).unwrap();
        let replicas = [1, 2, 3].map(|member| cluster.enrol(member, None).unwrap());
        cluster.report_voters(1, &replicas[..1]).unwrap();
        cluster.report_voters(1, &replicas[..voters]).unwrap();
        cluster.enrol(2, Some(replicas[1])).unwrap();
        cluster.enrol(1, Some(replicas[0])).unwrap();
        let table = cluster.table();
        assert_eq!(
            (table.groups[&1].stage, table.is_replica_removed(1, replicas[2])),
            (expected, expected == Stage::New)
        );
    }
}

#[test]
fn group_creates_changes_and_deletes_its_own_namespaces_only() {
    let (mut cluster, mut group) = (Log::at_level(4), Log::new());
    let [own, other] = [(); 2].map(|()| cluster.add_formed_group());
    let [a, b] = [("a", own), ("b", other)].map(|(name, group)| cluster.create_namespace(name, group).unwrap());
    let repeated = group.plan_update(own, &cluster).unwrap();
    group.follow(own, &mut cluster);
    assert_eq!((cluster.machines.readers().ids(), group.machines.readers().ids()), (vec![0], vec![0, a]));
    assert!(matches!(cluster.propose(put_in_namespace(a, &["k"])), Err(Rejection::NamespaceNotFound(_))));
    assert!(matches!(group.propose(put_in_namespace(b, &["k"])), Err(Rejection::NamespaceNotFound(_))));

    let limits = NamespaceLimits { keys: Some(1), ..LIMITS };
    cluster.apply(Command::Namespace(NamespaceCommand::Set { id: a, limits, hosts: Vec::new() })).unwrap();
    group.follow(own, &mut cluster);
    assert!(matches!(group.propose(put_in_namespace(a, &["k", "l"])), Err(Rejection::LimitReached { .. })));

    cluster.apply(Command::Namespace(NamespaceCommand::Delete { id: a })).unwrap();
    assert!(cluster.table().groups[&own].pending_deletions.keys().eq(["a"]));
    group.follow(own, &mut cluster);
    assert!(cluster.table().groups[&own].pending_deletions.is_empty());
    assert_eq!(group.apply(repeated), Err(Rejection::ChangeInProgress));
    assert_eq!((group.machines.readers().ids(), group.plan_update(own, &cluster)), (vec![0], None));
}

#[test]
fn namespace_created_again_in_another_group_starts_above_its_old_revision() {
    let (mut cluster, mut first, mut second) = (Log::at_level(4), Log::new(), Log::new());
    cluster.add_formed_group();
    cluster.add_formed_group();
    let old = cluster.create_namespace("a", 1).unwrap();
    first.follow(1, &mut cluster);
    (0..5).for_each(|_| drop(first.propose(put_in_namespace(old, &["k"])).unwrap()));
    let reached = first.machines.readers().get(old).unwrap().view().revision();
    cluster.apply(Command::Namespace(NamespaceCommand::Delete { id: old })).unwrap();
    first.follow(1, &mut cluster);
    let new = cluster.create_namespace("a", 2).unwrap();
    second.follow(2, &mut cluster);
    assert!(second.machines.readers().get(new).unwrap().view().revision() > reached);
}

#[test]
fn group_follows_changes_to_who_is_root_and_no_others() {
    let add = |name: &str| AuthCommand::UserAdd { name: name.to_owned(), password: None };
    let grant = |name: &str| AuthCommand::UserGrant { user: name.to_owned(), role: "root".to_owned() };
    let (mut cluster, mut group) = (Log::at_level(4), Log::new());
    cluster.add_formed_group();
    let namespace = cluster.create_namespace("a", 1).unwrap();
    cluster.change_auth(vec![add("root"), grant("root"), add("ann"), grant("ann")]);
    cluster.apply(Command::Auth(AuthCommand::Enable)).unwrap();
    group.follow(1, &mut cluster);
    let put_as = |caller| Proposal { caller, ..put_in_namespace(namespace, &["k"]) };
    let ann = Caller::User { name: "ann".to_owned(), auth_revision: i64::MAX };
    assert!(group.propose(put_as(Caller::Anonymous)).is_err() && group.propose(put_as(ann.clone())).is_ok());

    cluster.change_auth(vec![add("bob")]);
    assert_eq!(group.plan_update(1, &cluster), None);
    cluster.change_auth(vec![AuthCommand::UserRevoke { user: "ann".to_owned(), role: "root".to_owned() }]);
    assert!(cluster.table().rights_version > cluster.table().groups[&1].applied_version);
    group.follow(1, &mut cluster);
    assert!(matches!(group.propose(put_as(ann)), Err(Rejection::PermissionDenied(_))));
}

#[test]
fn new_cluster_from_a_backup_has_no_groups() {
    let mut cluster = Log::at_level(4);
    cluster.add_formed_group();
    cluster.create_namespace("elsewhere", 1).unwrap();
    let mut backup = cluster.take_backup();
    assert!(["elsewhere", "unknown"].iter().all(|name| backup.require_namespace(name).is_err()));
    backup.start_new_history(tenure_model::log::LeasePolicy::Drop, 0, cluster.next_position(), Bytes::new()).unwrap();
    let view = backup.reader().view();
    assert_eq!((&**view.group_table(), view.namespaces()), (&GroupTable::default(), Vec::new()));
}

#[test]
fn restore_onto_a_running_cluster_keeps_its_groups() {
    let mut cluster = Log::at_level(4);
    let without_groups = cluster.take_backup();
    cluster.add_formed_group();
    let id = cluster.create_namespace("elsewhere", 1).unwrap();
    let with_namespace = cluster.take_backup();
    cluster.apply(Command::Namespace(NamespaceCommand::Delete { id })).unwrap();
    cluster.add_formed_group();
    let groups = cluster.table().groups.len();
    for backup in [without_groups, with_namespace] {
        let (at, batch) =
            (cluster.next_position(), Batch { proposed_at_ms: 1_000, elapsed_ms: 0, proposals: Vec::new() });
        let rights_version = cluster.table().rights_version;
        cluster.machines.restore_backup(None, backup, at, &batch).unwrap();
        assert_eq!((cluster.table().groups.len(), cluster.machines.reader().view().namespaces()), (groups, Vec::new()));
        assert!(cluster.table().groups.values().all(|group| group.version > rights_version));
        assert_eq!(cluster.take_backup().state_hash(), cluster.machines.state_hash());
    }
}

#[test]
fn backup_policy_needs_level_5_and_leaves_no_trace_once_it_is_cleared() {
    let policy = BackupPolicy { location: "s3://backups".to_owned(), is_encrypted: true, key_id: None };
    let set = GroupCommand::SetBackupPolicy(Some(policy.clone()));
    let mut log = Log::at_level(5);
    let before = log.machines.state_hash();
    log.change(set).unwrap();
    assert_eq!(log.take_backup().reader().view().group_table().backup_policy, Some(policy));
    assert_ne!(log.machines.state_hash(), before);
    log.change(GroupCommand::SetBackupPolicy(None)).unwrap();
    assert_eq!(log.machines.state_hash(), before);
}
