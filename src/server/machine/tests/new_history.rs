//! Tests what a restored state keeps and drops when it starts a new history.

use super::support::*;
use crate::model::key::REVISION_KEY;
use crate::model::log::{Command, LeasePolicy, Txn};
use crate::model::{
    Caller, Failure, KeyRange, LeaseChoice, LeaseRemaining, LeaseStart, LogPosition, RangeOp, Rejection, Revision,
};
use bytes::Bytes;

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
    assert_eq!((stats.keys, stats.leases, stats.idempotency_records, stats.retained_bytes), (2, 0, 0, 0));
    assert_eq!(
        rig.read_range(&RangeOp::at_latest_revision(single_key_range("kept"))).kvs,
        kept.kvs,
        "value, revisions and version stay"
    );
    assert!(rig.read_range(&RangeOp::at_latest_revision(KeyRange::prefix("_tenure/"))).kvs.is_empty());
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
    assert_eq!(rig.machine.start_new_history(LeasePolicy::Drop, BUMP, BEGINNING, Bytes::new()).unwrap(), 1 + BUMP);
    assert!(rig.machine.start_new_history(LeasePolicy::Drop, Revision::MAX - 5, BEGINNING, Bytes::new()).is_err());
}

#[test]
fn kept_leases_restart_with_their_full_ttl_and_without_claims() {
    let mut rig = new_populated_rig();
    let start = LeaseStart { id: 5, generation: rig.machine.root.leases.get(5).unwrap().generation };
    let leases = vec![LeaseRemaining { start, remaining_ms: 7 }];
    rig.apply_command(Command::LeaseCheckpoint { term: rig.machine.term, leases }).unwrap();
    let leased = rig.read_range(&RangeOp::at_latest_revision(KeyRange::all())).kvs;
    rig.machine.start_new_history(LeasePolicy::Keep, BUMP, BEGINNING, Bytes::new()).unwrap();
    let rig = rig.restore_copy();
    assert_eq!(rig.read_range(&RangeOp::at_latest_revision(KeyRange::all())).kvs, leased);
    assert!(rig.read_range(&RangeOp::at_latest_revision(KeyRange::prefix("_tenure/"))).kvs.is_empty());
    let lease = rig.machine.root.leases.get(5).unwrap();
    assert_eq!((lease.ttl_ms, lease.remaining_ms), (10_000, None));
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
