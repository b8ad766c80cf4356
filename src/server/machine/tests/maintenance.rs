//! Tests when an instance returns from its maintenance, and when it must not.

use super::new_history::restore_onto;
use super::support::*;
use tenure_model::log::{Command, LeasePolicy, Op};
use tenure_model::{DeleteReason, KeyRange, LeaseChoice, LeaseId, RangeOp, Rejection};

const INSTANCE: &str = "services/web/1";
const MAINTENANCE: &str = "_tenure/maintenance/web/1";
const GRANT: Command = Command::LeaseGrant { id: 5, ttl_ms: 10_000 };

fn new_rig_with_instance(level: u32, lease: LeaseChoice) -> Rig {
    let mut rig = Rig::new();
    rig.apply_command(Command::RaiseFeatureLevel { level }).unwrap();
    rig.apply_command(GRANT).unwrap();
    rig.apply_ops(vec![put_op_with_lease(INSTANCE, "h:1", lease)]).unwrap();
    rig
}

fn new_rig_in_maintenance() -> Rig {
    let mut rig = new_rig_with_instance(9, LeaseChoice::Attach(5));
    rig.apply_ops(take_out()).unwrap();
    assert_eq!(find_lease(&rig), None);
    rig
}

fn take_out() -> Vec<Op> {
    vec![delete_op(INSTANCE), put_op(MAINTENANCE, "new disk")]
}

/// Returns the instance's lease, if it is registered.
fn find_lease(rig: &Rig) -> Option<LeaseId> {
    let found = rig.read_range(&RangeOp::at_latest_revision(KeyRange::key(INSTANCE))).kvs.pop()?;
    assert_eq!(found.value, "h:1");
    Some(found.lease)
}

fn end_maintenance(rig: &mut Rig) -> Option<LeaseId> {
    rig.delete(KeyRange::key(MAINTENANCE));
    assert_eq!(rig.machine.root.parked.bytes(), 0);
    assert_eq!(rig.restore_copy().machine.state_hash(), rig.machine.state_hash());
    find_lease(rig)
}

#[test]
fn instance_returns_from_level_9_if_it_has_a_lease_that_outlives_it() {
    let own_ttl = LeaseChoice::Implicit { id: 6, ttl_ms: 10_000 };
    for (level, lease, expected) in [
        (8, LeaseChoice::Attach(5), None),
        (9, LeaseChoice::Attach(5), Some(5)),
        (9, own_ttl, None),
        (9, LeaseChoice::Detach, None),
    ] {
        let mut rig = new_rig_with_instance(level, lease);
        rig.apply_ops(take_out()).unwrap();
        assert_eq!(end_maintenance(&mut rig), expected, "{level} {lease:?}");
    }
}

#[test]
fn instance_returns_after_a_new_reason_a_refused_delete_a_compaction_and_a_snapshot() {
    let mut rig = new_rig_in_maintenance();
    rig.apply_ops(take_out()).unwrap();
    rig.apply_ops(vec![delete_op(INSTANCE), add_op(MAINTENANCE, 1)]).unwrap_err();
    rig.delete(KeyRange::prefix("services/web/10"));
    let revision = rig.put("other", "");
    rig.apply_command(Command::Compact { revision }).unwrap();
    rig.trim_fully();
    assert_eq!(end_maintenance(&mut rig.restore_copy()), Some(5));
}

#[test]
fn instance_that_has_left_meanwhile_stays_away() {
    let mut rig = new_rig_in_maintenance();
    rig.delete(KeyRange::prefix("services/"));
    assert_eq!(end_maintenance(&mut rig), None);

    let mut rig = new_rig_in_maintenance();
    rig.apply_command(Command::LeaseRevoke { id: 5, reason: DeleteReason::LeaseRevoked }).unwrap();
    // Another client may choose the same id.
    rig.apply_command(GRANT).unwrap();
    assert_eq!(end_maintenance(&mut rig), None);
}

#[test]
fn own_write_of_the_transaction_that_ends_the_maintenance_wins() {
    let mut rig = new_rig_in_maintenance();
    rig.apply_ops(vec![delete_op(MAINTENANCE), put_op(INSTANCE, "h:1")]).unwrap();
    assert_eq!(find_lease(&rig), Some(0));
}

#[test]
fn instance_returns_when_a_maintenance_with_a_lease_ends() {
    let mut rig = new_rig_in_maintenance();
    rig.apply_ops(vec![put_op_with_lease(MAINTENANCE, "", LeaseChoice::Implicit { id: 6, ttl_ms: 1_000 })]).unwrap();
    rig.apply_command(Command::LeaseRevoke { id: 6, reason: DeleteReason::Expired }).unwrap();
    assert_eq!(find_lease(&rig), Some(5));
}

#[test]
fn instance_returns_after_a_restore_that_keeps_its_lease() {
    for (policy, expected) in [(LeasePolicy::Keep, Some(5)), (LeasePolicy::Drop, None)] {
        let before = new_rig_with_instance(9, LeaseChoice::Attach(5));
        for backup in [before, new_rig_in_maintenance()] {
            let mut rig = new_rig_in_maintenance();
            restore_onto(&mut rig, &backup, policy, true);
            assert_eq!(find_lease(&rig), None);
            assert_eq!(end_maintenance(&mut rig), expected);
        }

        let mut rig = new_rig_in_maintenance();
        let backup = rig.restore_copy();
        end_maintenance(&mut rig);
        restore_onto(&mut rig, &backup, policy, true);
        assert_eq!(find_lease(&rig), expected, "the maintenance has ended since the backup");
    }
}

#[test]
fn full_store_lets_instances_return_until_the_overdraft_is_used_up() {
    let mut rig = new_rig_with_instance(9, LeaseChoice::Attach(5));
    rig.apply_ops(vec![put_op_with_lease(INSTANCE, &"x".repeat(100_000), LeaseChoice::Attach(5))]).unwrap();
    rig.apply_command(Command::SetQuota { bytes: 100 }).unwrap();
    let outcomes: Vec<_> = (0..20)
        .map(|_| {
            rig.apply_ops(take_out()).unwrap();
            rig.apply_ops(vec![delete_op(MAINTENANCE)]).map(drop)
        })
        .take_while(|outcome| !matches!(outcome, Err(Rejection::QuotaExceeded { .. })))
        .collect();
    assert_eq!(outcomes, vec![Ok(()); 9]);
    assert!(rig.machine.root.parked.bytes() > 100_000, "the instance can still return later");
}
