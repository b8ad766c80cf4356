//! Tests what a restored state keeps and drops when it starts a new history, or replaces a running store.

mod presence;

use super::support::*;
use crate::LeaseChange;
use bytes::Bytes;
use tenure_model::claim::RESTORE_HOLD_KEY;
use tenure_model::key::REVISION_KEY;
use tenure_model::log::{Batch, Command, KeptPresent, LeasePolicy, Restore, Txn};
use tenure_model::{
    Caller, Failure, KeyRange, KeyValue, LeaseChoice, LeaseRemaining, LeaseStart, LogPosition, RangeOp, Rejection,
    Revision,
};

const BUMP: Revision = 1_000_000_000;
const BEGINNING: LogPosition = LogPosition { term: 0, node: 7, index: 0 };

fn new_populated_rig() -> Rig {
    let mut rig = Rig::new();
    rig.put("kept", "1");
    rig.put("kept", "2");
    rig.put("gone", "1");
    rig.delete(KeyRange::key("gone"));
    rig.apply_command(Command::LeaseGrant { id: 5, ttl_ms: 10_000 }).unwrap();
    rig.apply_ops(vec![
        put_op_with_lease("leased/1", "x", LeaseChoice::Attach(5)),
        put_op_with_lease("leased/2", "y", LeaseChoice::Attach(5)),
    ])
    .unwrap();
    rig.apply_command(Command::LeaseGrant { id: 6, ttl_ms: 10_000 }).unwrap();
    rig.apply_ops(vec![put_op_with_lease("ttl", "z", LeaseChoice::Implicit { id: 9, ttl_ms: 5_000 })]).unwrap();
    rig.apply_ops(vec![put_op_with_lease("_tenure/locks/deploy/5", "", LeaseChoice::Attach(5))]).unwrap();
    rig.apply(vec![idempotent_proposal(
        "once",
        1,
        Command::Txn(Txn { success: vec![add_op("hits", 1)], ..Txn::default() }),
    )]);
    rig
}

#[test]
fn new_history_keeps_only_keys_without_leases() {
    let mut rig = new_populated_rig();
    let (before, kept) =
        (rig.machine.reader().view(), rig.read_range(&RangeOp::at_latest_revision(single_key_range("kept"))));
    let revision =
        rig.machine.start_new_history(LeasePolicy::Drop, BUMP, BEGINNING, Bytes::from_static(b"members")).unwrap();
    let view = rig.machine.reader().view();
    assert!(revision >= before.revision() + BUMP, "{revision}");
    assert_eq!((view.revision(), view.compacted_revision()), (revision, revision));
    let stats = view.stats();
    let hidden = list_keys(&rig, "_tenure/");
    assert_eq!((stats.keys, stats.leases, stats.idempotency_records, stats.retained_bytes), (4, 2, 0, 0));
    assert!(hidden[0].key.starts_with(b"_tenure/locks/deploy/") && hidden[1].key == RESTORE_HOLD_KEY);
    assert_eq!(
        rig.read_range(&RangeOp::at_latest_revision(single_key_range("kept"))).kvs,
        kept.kvs,
        "value, revisions and version stay"
    );
    assert!(rig.read_range(&RangeOp::at_latest_revision(KeyRange::prefix("leased/"))).kvs.is_empty());
    let past = view.get(&Caller::Anonymous, &Bytes::from_static(b"kept"), before.revision());
    assert!(matches!(past, Err(Failure::Rejected(Rejection::Compacted { .. }))), "{past:?}");
    assert_eq!(
        (view.applied(), view.membership()),
        (Some(BEGINNING), Some((Some(BEGINNING), Bytes::from_static(b"members"))))
    );
}

#[test]
fn new_history_survives_a_restore_and_accepts_writes() {
    let mut rig = new_populated_rig();
    let revision = rig.machine.start_new_history(LeasePolicy::Drop, BUMP, BEGINNING, Bytes::new()).unwrap();
    let mut restored = rig.restore_copy();
    assert_eq!(restored.machine.reader().view().state_hash(), rig.machine.reader().view().state_hash());
    for rig in [&mut rig, &mut restored] {
        rig.index = BEGINNING.index;
        assert_eq!(rig.put("new", "1"), revision + 1);
        let again =
            idempotent_proposal("once", 1, Command::Txn(Txn { success: vec![add_op("hits", 1)], ..Txn::default() }));
        assert!(!rig.apply(vec![again]).outcomes[0].replayed, "what was answered before is forgotten");
        rig.trim_fully();
    }
    assert_eq!(restored.machine.reader().view().state_hash(), rig.machine.reader().view().state_hash());
}

#[test]
fn new_history_works_on_an_empty_store_but_not_past_max_revision() {
    let mut rig = Rig::new();
    assert!(rig.machine.start_new_history(LeasePolicy::Drop, BUMP, BEGINNING, Bytes::new()).unwrap() > BUMP);
    assert!(rig.machine.start_new_history(LeasePolicy::Drop, Revision::MAX - 5, BEGINNING, Bytes::new()).is_err());
}

fn list_keys(rig: &Rig, prefix: &'static str) -> Vec<KeyValue> {
    rig.read_range(&RangeOp::at_latest_revision(KeyRange::prefix(prefix))).kvs
}

fn list_names(rig: &Rig, prefix: &'static str) -> Vec<Bytes> {
    list_keys(rig, prefix).into_iter().map(|entry| entry.key).collect()
}

#[test]
fn kept_leases_restart_with_their_full_ttl() {
    let mut rig = new_populated_rig();
    let start = LeaseStart { id: 9, generation: rig.machine.root.leases.get(9).unwrap().generation };
    let leases = vec![LeaseRemaining { start, remaining_ms: 7 }];
    rig.apply_command(Command::LeaseCheckpoint { term: rig.machine.term, leases }).unwrap();
    let (names, with_ttl) = (list_names(&rig, ""), list_keys(&rig, "ttl"));
    rig.machine.start_new_history(LeasePolicy::Keep, BUMP, BEGINNING, Bytes::new()).unwrap();
    let rig = rig.restore_copy();
    assert_eq!((list_names(&rig, ""), list_keys(&rig, "ttl")), (names, with_ttl));
    let lease = rig.machine.root.leases.get(9).unwrap();
    assert_eq!((lease.ttl_ms, lease.remaining_ms), (5_000, None));
}

#[test]
fn backups_claim_blocks_its_name_for_one_ttl_but_has_no_owner() {
    let mut rig = new_populated_rig();
    let [old] = &list_keys(&rig, "_tenure/locks/")[..] else { panic!() };
    rig.machine.start_new_history(LeasePolicy::Keep, BUMP, BEGINNING, Bytes::new()).unwrap();
    let rig = rig.restore_copy();
    let [blocker] = &list_keys(&rig, "_tenure/locks/deploy/")[..] else { panic!() };
    assert!(blocker.create_revision > old.create_revision + BUMP, "the old token is worthless");
    assert!(!rig.machine.root.leases.contains(old.lease), "its owner learns that the lock is lost");
    assert_eq!(rig.machine.root.leases.get(blocker.lease).unwrap().ttl_ms, 10_000);
    assert!(list_keys(&rig, "leased/").iter().all(|entry| entry.lease == blocker.lease));
}

#[test]
fn etcd_clients_claim_blocks_its_name_even_if_leases_are_dropped() {
    for policy in [LeasePolicy::Keep, LeasePolicy::Drop] {
        let mut rig = new_populated_rig();
        rig.apply_ops(vec![put_op_with_lease("etcd-lock/6", "", LeaseChoice::Attach(6))]).unwrap();
        rig.machine.start_new_history(policy, BUMP, BEGINNING, Bytes::new()).unwrap();
        assert_eq!(list_names(&rig, "etcd-lock/"), ["etcd-lock/6"]);
        assert!(!rig.machine.root.leases.contains(6), "its session cannot keep it for good");
    }
}

/// Restores `backup` onto `rig`, and checks that the result survives a snapshot.
pub(super) fn restore_onto(
    rig: &mut Rig,
    backup: &Rig,
    leases: LeasePolicy,
    is_same_cluster: bool,
) -> Vec<LeaseChange> {
    rig.index += 1;
    let at = LogPosition { term: 1, node: 1, index: rig.index };
    let present = Some(KeptPresent { keeps_accounts: true, is_same_cluster });
    let proposals = vec![anonymous_proposal(Command::Restore(Restore { leases, present, ..Restore::default() }))];
    let batch = Batch { proposed_at_ms: rig.now_ms, elapsed_ms: 0, proposals };
    let applied = rig.machine.continue_from_backup(backup.restore_copy().machine, at, &batch).unwrap();
    assert_eq!(rig.restore_copy().machine.state_hash(), rig.machine.state_hash());
    applied.leases
}

#[test]
fn running_store_keeps_its_holders_with_their_tokens() {
    for policy in [LeasePolicy::Keep, LeasePolicy::Drop] {
        let mut rig = new_populated_rig();
        let backup = rig.restore_copy();
        rig.delete(KeyRange::prefix("_tenure/locks/"));
        rig.apply_command(Command::LeaseGrant { id: 0x1a, ttl_ms: 7_000 }).unwrap();
        for key in ["_tenure/locks/deploy/1a", "etcd-lock/1a", "services/web/1", "later"] {
            rig.apply_ops(vec![put_op_with_lease(key, "ann", LeaseChoice::Attach(0x1a))]).unwrap();
        }
        let describe = |rig: &Rig| {
            let claims = [list_keys(rig, "_tenure/"), list_keys(rig, "etcd-lock/"), list_keys(rig, "services/")]
                .concat()
                .into_iter();
            claims.map(|claim| (claim.key, claim.value, claim.create_revision, claim.lease)).collect::<Vec<_>>()
        };
        let claims = describe(&rig);
        let changes = restore_onto(&mut rig, &backup, policy, true);
        assert_eq!(describe(&rig), claims);
        assert!(changes.contains(&LeaseChange::Started { id: 0x1a, ttl_ms: 7_000 }));
        assert!(!changes.contains(&LeaseChange::Ended { id: 0x1a }));
        assert!(list_keys(&rig, "later").is_empty());
        assert_eq!(list_keys(&rig, "leased/").len(), if policy == LeasePolicy::Keep { 2 } else { 0 });
    }
}

#[test]
fn rules_stay_as_they_are_unless_a_secret_comes_back() {
    let mut rig = Rig::new();
    let removed = ["_tenure/maintenance/web/2", "_tenure/secrets/pay/*", "_tenure/secrets/same"];
    for key in removed.into_iter().chain(["pay/key", "same", "services/web/1"]) {
        rig.put(key, "old");
    }
    let backup = rig.restore_copy();
    for key in removed {
        rig.delete(KeyRange::key(key));
    }
    for key in ["pay/key", "_tenure/secrets/bank", "_tenure/maintenance/web/1"] {
        rig.put(key, "new");
    }
    let mut other_cluster = rig.restore_copy();

    restore_onto(&mut rig, &backup, LeasePolicy::Keep, true);
    let rules = ["_tenure/maintenance/web/1", "_tenure/secrets/bank", "_tenure/secrets/pay/*"];
    assert_eq!(list_names(&rig, "_tenure/"), rules);
    assert_eq!(list_names(&rig, ""), ["pay/key", "same"], "the instance in maintenance stays away");

    restore_onto(&mut other_cluster, &backup, LeasePolicy::Keep, false);
    let names = list_names(&other_cluster, "_tenure/");
    assert!(rules.iter().chain(&removed).chain(&[RESTORE_HOLD_KEY]).all(|key| names.iter().any(|name| name == key)));
}

#[test]
fn the_revision_jumps_only_ahead_and_only_from_level_4_on() {
    let mut rig = Rig::new();
    assert_eq!(rig.put(REVISION_KEY, "1000"), 2);
    rig.apply_command(Command::RaiseFeatureLevel { level: 4 }).unwrap();
    assert!(
        rig.apply_ops(vec![put_op(REVISION_KEY, "900"), put_op_with_lease("a", "", LeaseChoice::Attach(404))]).is_err()
    );
    assert!(rig.apply_ops(vec![put_op(REVISION_KEY, &Revision::MAX.to_string())]).is_err());
    assert_eq!(["x", "1000", "500"].map(|value| rig.put(REVISION_KEY, value)), [3, 1000, 1001]);
    let in_the_gap = RangeOp { revision: 700, ..RangeOp::at_latest_revision(single_key_range(REVISION_KEY)) };
    assert_eq!(rig.restore_copy().read_range(&in_the_gap).kvs[0].value, "x");
}
