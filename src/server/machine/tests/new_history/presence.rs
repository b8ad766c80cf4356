//! Tests that a restore of a running store leaves its presence as it is, and takes back only data.

use super::restore_onto;
use crate::tests::support::*;
use crate::{LeaseChange, LeftOut, levels};
use proptest::prelude::*;
use tenure_model::claim::RESTORE_HOLD_KEY;
use tenure_model::log::{Command, LeasePolicy, Op};
use tenure_model::{DeleteReason, KeyRange, KeyValue, LeaseChoice, LeaseId, RangeOp};

const POLICIES: [LeasePolicy; 3] = [LeasePolicy::KeepData, LeasePolicy::Keep, LeasePolicy::Drop];

fn new_rig() -> Rig {
    let mut rig = Rig::new();
    rig.apply_command(Command::RaiseFeatureLevel { level: levels::RESTORES_KEEP_PRESENCE }).unwrap();
    rig
}

fn grant(rig: &mut Rig, id: LeaseId) {
    rig.apply_command(Command::LeaseGrant { id, ttl_ms: 30_000 }).unwrap();
}

fn put(rig: &mut Rig, key: &str, value: &str, lease: LeaseChoice) {
    rig.apply_ops(vec![put_op_with_lease(key, value, lease)]).unwrap();
}

fn ttl(id: LeaseId) -> LeaseChoice {
    LeaseChoice::Implicit { id, ttl_ms: 5_000 }
}

fn read(rig: &Rig, key: &[u8]) -> Option<KeyValue> {
    rig.read_range(&RangeOp::at_latest_revision(KeyRange::key(key.to_vec()))).kvs.pop()
}

fn list_values(rig: &Rig) -> Vec<String> {
    let all = rig.read_range(&RangeOp::at_latest_revision(KeyRange::prefix(""))).kvs;
    all.iter().map(|entry| format!("{}={}", entry.key.escape_ascii(), entry.value.escape_ascii())).collect()
}

/// Returns a store after a failover from `old` to `new`, and its backup from before.
fn fail_over() -> (Rig, Rig) {
    let mut rig = new_rig();
    grant(&mut rig, 1);
    put(&mut rig, "leader", "old", LeaseChoice::Attach(1));
    put(&mut rig, "members/old", "old", LeaseChoice::Attach(1));
    put(&mut rig, "services/web/old", "old", ttl(11));
    put(&mut rig, "cart", "old", ttl(12));
    let backup = rig.restore_copy();
    for id in [1, 11, 12] {
        rig.apply_command(Command::LeaseRevoke { id, reason: DeleteReason::Expired }).unwrap();
    }
    grant(&mut rig, 2);
    grant(&mut rig, 3);
    put(&mut rig, "leader", "new", LeaseChoice::Attach(2));
    put(&mut rig, "services/web/new", "new", ttl(13));
    put(&mut rig, "session", "new", ttl(14));
    (rig, backup)
}

#[test]
fn running_programs_keep_their_keys_and_former_ones_return_only_on_request() {
    let (live, data) = (["leader=new", "services/web/new=new"], "cart=old");
    let former = vec![data, live[0], "members/old=old", live[1], "services/web/old=old"];
    for (policy, expected, leases) in [
        (LeasePolicy::KeepData, vec![data, live[0], live[1]], vec![2, 3, 12, 13]),
        (LeasePolicy::Keep, former, vec![1, 2, 3, 11, 12, 13]),
        (LeasePolicy::Drop, live.to_vec(), vec![2, 3, 13]),
    ] {
        let (mut rig, backup) = fail_over();
        let changes = restore_onto(&mut rig, &backup, policy, true);
        assert_eq!(list_values(&rig), expected);
        assert_eq!(rig.machine.root.leases.ids().collect::<Vec<_>>(), leases);
        let is_touched = |change: &LeaseChange| {
            matches!(change, LeaseChange::Started { id: 2 | 3 | 13, .. } | LeaseChange::Ended { id: 2 | 3 | 13 })
        };
        assert!(!changes.iter().any(is_touched), "their time runs on: {changes:?}");
    }
}

#[test]
fn only_what_is_gone_counts_as_left_out() {
    let ((rig, backup), mut left_out) = (fail_over(), LeftOut::default());
    let (saved, running) = (backup.machine.reader().view(), rig.machine.reader().view());
    saved.count_left_out(Some(&running), LeasePolicy::KeepData, &mut left_out);
    assert_eq!(left_out, LeftOut { leases: 2, keys: 2, claims: 0 });
}

#[test]
fn store_that_never_had_a_key_gets_the_backups_presence() {
    let ((_, backup), mut rig) = (fail_over(), new_rig());
    restore_onto(&mut rig, &backup, LeasePolicy::KeepData, false);
    assert_eq!(list_values(&rig), list_values(&backup));
}

#[test]
fn parked_instance_is_that_of_the_running_store() {
    let take_out = || vec![delete_op("services/web/1"), put_op("_tenure/maintenance/web/1", "")];
    let mut rig = new_rig();
    grant(&mut rig, 1);
    put(&mut rig, "services/web/1", "old", LeaseChoice::Attach(1));
    rig.apply_ops(take_out()).unwrap();
    let backup = rig.restore_copy();

    rig.delete(KeyRange::key("_tenure/maintenance/web/1"));
    rig.delete(KeyRange::key("services/web/1"));
    restore_onto(&mut rig, &backup, LeasePolicy::KeepData, true);
    assert_eq!(list_values(&rig), [""; 0], "it has deregistered since");

    put(&mut rig, "services/web/1", "new", LeaseChoice::Attach(1));
    rig.apply_ops(take_out()).unwrap();
    restore_onto(&mut rig, &backup, LeasePolicy::KeepData, true);
    rig.delete(KeyRange::key("_tenure/maintenance/web/1"));
    assert_eq!(list_values(&rig), ["services/web/1=new"]);
}

#[derive(Debug, Clone)]
enum Step {
    Write(Vec<(&'static str, u8)>),
    Grant(LeaseId),
    Revoke(LeaseId),
    ClearTtl(&'static str),
    Save,
    Restore { backup: usize, policy: usize, is_same_cluster: bool },
}

fn generate_step() -> impl Strategy<Value = Step> {
    let key = || prop::sample::select(vec!["a", "b", "services/web/1", "etcd-lock/1", "_tenure/locks/l/2"]);
    let restore = (any::<usize>(), 0..POLICIES.len(), prop::bool::weighted(0.8));
    prop_oneof![
        6 => prop::collection::vec((key(), 0..6_u8), 1..3).prop_map(Step::Write),
        3 => (1..4_i64).prop_map(Step::Grant),
        1 => (1..4_i64).prop_map(Step::Revoke),
        1 => key().prop_map(Step::ClearTtl),
        2 => Just(Step::Save),
        2 => restore.prop_map(|(backup, policy, is_same_cluster)| Step::Restore { backup, policy, is_same_cluster }),
    ]
}

fn build_op(key: &str, kind: u8, unique: LeaseId) -> Op {
    match kind {
        0 => put_op(key, &unique.to_string()),
        1..=3 => put_op_with_lease(key, &unique.to_string(), LeaseChoice::Attach(kind.into())),
        4 => put_op_with_lease(key, &unique.to_string(), ttl(unique)),
        _ => delete_op(key),
    }
}

fn restore_and_check(rig: &mut Rig, backup: &Rig, policy: LeasePolicy, is_same_cluster: bool) {
    let (before, saved) = (rig.restore_copy(), &backup.machine.root);
    restore_onto(rig, backup, policy, is_same_cluster);
    let (former, root) = (&before.machine.root, &rig.machine.root);
    for (id, lease) in former.iter_presence_leases() {
        assert_eq!(root.leases.get(id), Some(lease));
    }
    for key in former.iter_presence().filter(|key| key.key() != RESTORE_HOLD_KEY.as_bytes()) {
        let (old, new) = (read(&before, key.key()).unwrap(), read(rig, key.key()).unwrap());
        // Only a backup that has another state at a later revision can force a new one.
        let is_free = old.mod_revision > saved.numbers.revision || read(backup, key.key()).as_ref() == Some(&old);
        assert_eq!(KeyValue { mod_revision: if is_free { new.mod_revision } else { old.mod_revision }, ..new }, old);
    }
    for key in ["a", "b", "services/web/1"].map(bytes::Bytes::from) {
        if !former.is_presence_key(&key) && !former.is_blank() {
            let comes_back = |entry: &KeyValue| match policy {
                LeasePolicy::Keep => true,
                LeasePolicy::KeepData => !saved.is_presence_key(&entry.key),
                LeasePolicy::Drop => entry.lease == 0,
            };
            // The instance of a lock's holder belongs to its claim.
            if policy != LeasePolicy::Keep || !key.starts_with(b"services/") {
                let expected = read(backup, &key).filter(comes_back).map(|entry| entry.value);
                assert_eq!(read(rig, &key).map(|entry| entry.value), expected, "{key:?}");
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn presence_survives_any_series_of_restores(steps in prop::collection::vec(generate_step(), 1..40)) {
        let mut rig = new_rig();
        let mut backups = vec![rig.restore_copy()];
        for (step, number) in steps.into_iter().zip(1..) {
            match step {
                Step::Write(writes) => {
                    let ops = writes.iter().zip(100 * number..).map(|((key, kind), id)| build_op(key, *kind, id));
                    drop(rig.apply_ops(ops.collect()));
                }
                Step::Grant(id) => drop(rig.apply_command(Command::LeaseGrant { id, ttl_ms: 30_000 })),
                Step::Revoke(id) => drop(rig.apply_command(Command::LeaseRevoke { id, reason: DeleteReason::Expired })),
                Step::ClearTtl(key) => drop(rig.apply_command(Command::TtlClear { key: key.into() })),
                Step::Save => backups.push(rig.restore_copy()),
                Step::Restore { backup, policy, is_same_cluster } => {
                    restore_and_check(&mut rig, &backups[backup % backups.len()], POLICIES[policy], is_same_cluster);
                }
            }
        }
    }
}
