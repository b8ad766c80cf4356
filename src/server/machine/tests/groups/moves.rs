//! Tests a namespace's move as entries in three logs. Every state on the way is also checked to survive a snapshot.

use super::Log;
use crate::tests::namespaces::{LIMITS, put_in_namespace, system_proposal};
use crate::{LeaseChange, Machines, Options, View};
use bytes::Bytes;
use tenure_model::group::moves::MoveId;
use tenure_model::group::{GroupCommand, GroupId};
use tenure_model::log::{Batch, Command, NamespaceCommand, NamespaceLimits, Proposal, Reply, Restore, RestoreKind};
use tenure_model::{Idempotency, NamespaceId, Rejection, codec};

const ALL_ROUTES: [(GroupId, GroupId); 3] = [(0, 1), (1, 0), (1, 2)];
const OWN_LIMITS: NamespaceLimits = NamespaceLimits { keys: Some(77), ..LIMITS };

/// Groups 0 to 2, and one namespace with a key.
struct Cluster {
    logs: [Log; 3],
    namespace: NamespaceId,
}

impl Cluster {
    fn with_namespace_in(group: GroupId) -> Self {
        Self::at_level(4, group)
    }

    fn at_level(level: u32, group: GroupId) -> Self {
        let mut first = Log::at_level(level);
        first.add_formed_group();
        first.add_formed_group();
        let namespace = if group == 0 {
            let create = NamespaceCommand::Create { name: "a".to_owned(), limits: LIMITS, hosts: Vec::new() };
            let Ok(Reply::TableChanged { id }) = first.apply(Command::Namespace(create)) else { panic!("not created") };
            id
        } else {
            first.create_namespace("a", group).unwrap()
        };
        let mut cluster = Self { logs: [first, Log::new(), Log::new()], namespace };
        cluster.follow(group);
        cluster.put(group).unwrap();
        cluster
    }

    fn log(&mut self, group: GroupId) -> &mut Log {
        &mut self.logs[usize::try_from(group).unwrap()]
    }

    fn follow(&mut self, group: GroupId) {
        let [first, others @ ..] = &mut self.logs;
        if let Some(log) = group.checked_sub(1).map(|at| &mut others[usize::try_from(at).unwrap()])
            && log.plan_update(group, first).is_some()
        {
            log.follow(group, first);
        }
    }

    fn put(&mut self, group: GroupId) -> Result<Reply, Rejection> {
        let proposal = put_in_namespace(self.namespace, &["k"]);
        self.log(group).propose(proposal)
    }

    fn view(&mut self, group: GroupId) -> Option<View> {
        let namespace = self.namespace;
        self.log(group).machines.readers().get(namespace).map(|reader| reader.view())
    }

    /// Returns the groups that accept a write.
    fn list_writable(&mut self) -> Vec<GroupId> {
        (0..3).filter(|group| self.put(*group).is_ok()).collect()
    }

    fn begin(&mut self, to: GroupId) -> Result<MoveId, Rejection> {
        let begin = GroupCommand::BeginMove { namespace: self.namespace, to, max_pause_ms: 1 };
        self.log(0).change(begin)
    }

    /// Begins a move, and returns once the source is frozen.
    fn freeze(&mut self, from: GroupId, to: GroupId) -> MoveId {
        let id = self.begin(to).unwrap();
        self.follow(to);
        self.follow(from);
        id
    }

    fn export(&mut self, from: GroupId, id: MoveId) -> Vec<Bytes> {
        let (image, mut blocks) = (self.log(from).machines.export_frozen(id).unwrap(), Vec::new());
        let mut keep = |block: &[u8]| {
            blocks.push(Bytes::copy_from_slice(block));
            Ok(())
        };
        image.write_to(&|| Ok(()), &mut keep).unwrap();
        blocks
    }

    fn restore(&mut self, group: GroupId, kind: RestoreKind, image: &[Bytes]) -> Result<Reply, Rejection> {
        let namespace = self.namespace;
        let (log, restore) = (self.log(group), Command::Restore(Restore { kind, ..Restore::default() }));
        let blocks = image.iter().cloned().map(Ok);
        let copy = Machines::restore_with_shared_storage(&log.machines.reader(), &Options::default(), blocks).unwrap();
        let proposals = vec![system_proposal(restore).in_namespace(namespace)];
        let (at, batch) = (log.next_position(), Batch { proposed_at_ms: 1_000, elapsed_ms: 0, proposals });
        let result = log.machines.restore_backup(Some(namespace), copy, at, &batch).unwrap().outcomes.remove(0).result;
        assert_eq!(log.take_backup().state_hash(), log.machines.state_hash());
        result
    }

    fn adopt(&mut self, to: GroupId, id: MoveId, image: &[Bytes]) -> Result<Reply, Rejection> {
        self.restore(to, RestoreKind::Adoption(id), image)
    }

    /// Takes every step before the decision.
    fn copy(&mut self, from: GroupId, to: GroupId) -> MoveId {
        let id = self.freeze(from, to);
        let image = self.export(from, id);
        self.adopt(to, id, &image).unwrap();
        id
    }

    fn decide_and_follow(&mut self, decision: GroupCommand) {
        self.log(0).change(decision).unwrap();
        (1..3).for_each(|group| self.follow(group));
    }
}

#[test]
fn at_most_one_group_takes_writes_after_each_step() {
    for (from, to) in ALL_ROUTES {
        let mut cluster = Cluster::with_namespace_in(from);
        let id = cluster.begin(to).unwrap();
        assert_eq!(cluster.list_writable(), [from], "the source serves until the target expects the namespace");
        cluster.follow(to);
        cluster.follow(from);
        assert!(cluster.list_writable().is_empty());
        let (image, revision) = (cluster.export(from, id), cluster.view(from).unwrap().revision());
        for _ in 0..2 {
            assert_eq!(cluster.adopt(to, id, &image), Ok(Reply::Restored { revision }));
            assert!(cluster.list_writable().is_empty());
        }
        assert_eq!(cluster.restore(from, RestoreKind::Backup, &image), Err(Rejection::namespace_closed()));
        cluster.log(0).change(GroupCommand::FinishMove { id }).unwrap();
        cluster.follow(to);
        assert_eq!(cluster.list_writable(), [to]);
        cluster.follow(from);
        assert_eq!(cluster.view(to).unwrap().revision(), revision + 1);
        assert!(cluster.view(from).is_none() && cluster.restore(from, RestoreKind::Backup, &image).is_err());
        assert_eq!(cluster.log(0).change(GroupCommand::UndoMove { id }), Err(Rejection::ChangeInProgress));
    }
}

#[test]
fn placement_version_rises_with_each_move_and_takeover_from_level_5_on() {
    for level in [4, 5] {
        let mut cluster = Cluster::at_level(level, 1);
        let (mut versions, mut oldest) = (vec![cluster.view(1).unwrap().placement_version()], None);
        for (from, to) in [(1, 2), (2, 0), (0, 1)] {
            let id = cluster.copy(from, to);
            let backup = oldest.get_or_insert_with(|| cluster.export(from, id));
            cluster.decide_and_follow(GroupCommand::FinishMove { id });
            cluster.restore(to, RestoreKind::Backup, backup).unwrap();
            versions.push(cluster.view(to).unwrap().placement_version());
        }
        cluster.restore(0, RestoreKind::Takeover(1), &oldest.unwrap()).unwrap();
        let restarted = cluster.log(0).take_backup();
        versions.push(restarted.readers().get(cluster.namespace).unwrap().view().placement_version());
        assert!(if level == 4 { versions == [0; 5] } else { versions.is_sorted_by(|a, b| a < b) }, "{versions:?}");
    }
}

#[test]
fn outcome_names_its_placement_from_level_6_on() {
    for level in [5, 6] {
        let mut cluster = Cluster::at_level(level, 0);
        let id = cluster.copy(0, 1);
        cluster.decide_and_follow(GroupCommand::FinishMove { id });
        let placement_version = cluster.view(1).unwrap().placement_version();
        let proposals = vec![put_in_namespace(cluster.namespace, &["k"])];
        let (log, batch) = (cluster.log(1), Batch { proposed_at_ms: 1_000, elapsed_ms: 0, proposals });
        let at = log.next_position();
        let outcome = log.machines.apply_batch(at, &batch).unwrap().outcomes.remove(0);

        assert!(outcome.result.is_ok() && placement_version > 0);
        assert_eq!(outcome.placement_version, if level == 6 { placement_version } else { 0 });
        assert_eq!(codec::encode(&outcome).unwrap()[0] == 6, level == 6, "0.4.0 must be able to read it below level 6");
    }
}

#[test]
fn undone_move_thaws_the_source_and_refuses_late_steps() {
    for (from, to) in ALL_ROUTES {
        let mut cluster = Cluster::with_namespace_in(from);
        let id = cluster.copy(from, to);
        let image = cluster.export(from, id);
        assert_eq!(cluster.begin(3 - from - to), Err(Rejection::ChangeInProgress));
        cluster.decide_and_follow(GroupCommand::UndoMove { id });
        assert_eq!((cluster.list_writable(), cluster.view(to).is_none()), (vec![from], true));
        cluster.freeze(from, to);
        assert_eq!(cluster.adopt(to, id, &image), Err(Rejection::ChangeInProgress));
        assert_eq!(cluster.log(0).change(GroupCommand::FinishMove { id }), Err(Rejection::ChangeInProgress));
    }
}

#[test]
fn group_that_skips_a_decision_drops_its_outdated_store() {
    // The target goes from one move's copy straight to the next move.
    let mut cluster = Cluster::with_namespace_in(1);
    let id = cluster.copy(1, 2);
    cluster.log(0).change(GroupCommand::UndoMove { id }).unwrap();
    cluster.follow(1);
    cluster.put(1).unwrap();
    let id = cluster.copy(1, 2);
    assert_eq!(cluster.view(2).unwrap().revision(), cluster.view(1).unwrap().revision());

    // The source is still frozen when the namespace comes back.
    cluster.log(0).change(GroupCommand::FinishMove { id }).unwrap();
    cluster.follow(2);
    cluster.put(2).unwrap();
    cluster.copy(2, 1);
    assert_eq!(cluster.view(1).unwrap().revision(), cluster.view(2).unwrap().revision());
}

#[test]
fn limits_that_change_during_a_move_arrive_with_it() {
    for (from, to) in ALL_ROUTES {
        let mut cluster = Cluster::with_namespace_in(from);
        let id = cluster.copy(from, to);
        let set = NamespaceCommand::Set { id: cluster.namespace, limits: OWN_LIMITS, hosts: Vec::new() };
        cluster.log(0).apply(Command::Namespace(set)).unwrap();
        cluster.decide_and_follow(GroupCommand::FinishMove { id });
        assert_eq!(cluster.view(to).unwrap().namespace_limits(), OWN_LIMITS, "from {from} to {to}");
    }
}

#[test]
fn deleting_a_moving_namespace_ends_the_move_and_both_stores() {
    for (from, to) in ALL_ROUTES {
        let mut cluster = Cluster::with_namespace_in(from);
        cluster.copy(from, to);
        let delete = NamespaceCommand::Delete { id: cluster.namespace };
        cluster.log(0).apply(Command::Namespace(delete)).unwrap();
        (1..3).for_each(|group| cluster.follow(group));
        assert!((0..3).all(|group| cluster.view(group).is_none() && cluster.log(group).table().current_move.is_none()));
    }
}

#[test]
fn idempotency_keys_move_and_leases_stop_while_closed() {
    let mut cluster = Cluster::with_namespace_in(0);
    let namespace = cluster.namespace;
    let grant = Proposal {
        idempotency: Some(Idempotency { key: "once".into(), fingerprint: [1; 16] }),
        ..system_proposal(Command::LeaseGrant { id: 7, ttl_ms: 5_000 }).in_namespace(namespace)
    };
    let granted = cluster.log(0).propose(grant.clone());
    let mut apply = |command: GroupCommand| {
        let (log, proposals) = (cluster.log(0), vec![system_proposal(Command::Group(command))]);
        let (at, batch) = (log.next_position(), Batch { proposed_at_ms: 1_000, elapsed_ms: 0, proposals });
        let changes = log.machines.apply_batch(at, &batch).unwrap().changes;
        (log.table().current_move, changes.into_iter().flat_map(|changes| changes.leases).collect::<Vec<_>>())
    };
    let id = apply(GroupCommand::BeginMove { namespace, to: 1, max_pause_ms: 1 }).0.unwrap().id;
    let frozen = apply(GroupCommand::RecordProgress { group: 1, version: id, revision_floor: 0 });
    assert_eq!(frozen.1, [LeaseChange::Ended { id: 7 }]);
    assert_eq!(apply(GroupCommand::UndoMove { id }).1, [LeaseChange::Started { id: 7, ttl_ms: 5_000 }]);

    let id = cluster.copy(0, 1);
    cluster.decide_and_follow(GroupCommand::FinishMove { id });
    assert!(granted.is_ok() && cluster.log(1).propose(grant) == granted);
}

#[test]
fn backup_from_the_middle_of_a_move_opens_its_store_and_is_not_restored_during_one() {
    for (from, to) in [(0, 1), (1, 0)] {
        let mut cluster = Cluster::with_namespace_in(from);
        cluster.copy(from, to);
        let (mut founded, restored) = (cluster.log(0).take_backup(), cluster.log(0).take_backup());
        founded
            .start_new_history(tenure_model::log::LeasePolicy::Drop, 0, cluster.log(0).next_position(), Bytes::new())
            .unwrap();
        let log = cluster.log(0);
        let (at, batch) = (log.next_position(), Batch { proposed_at_ms: 1_000, elapsed_ms: 0, proposals: Vec::new() });
        let refused = log.machines.restore_backup(None, restored, at, &batch).unwrap().outcomes.remove(0).result;
        assert_eq!(refused, Err(Rejection::ChangeInProgress));
        let closed: Vec<_> = founded.readers().all().values().skip(1).map(|store| store.view().is_closed()).collect();
        assert_eq!(closed, [false]);
    }
}
