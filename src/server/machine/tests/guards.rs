//! Tests guards in the machine: their lookup against a naive scan, rejected writes, and the feature level.

use super::auth::{
    apply_as, change_auth, current_view, grant_permission, missing_right, new_rig_with_users, txn_command, user_caller,
};
use super::support::{Rig, add_op, anonymous_proposal, build_compare, build_txn, delete_op, put_op, put_op_with_lease};
use bytes::Bytes;
use proptest::prelude::*;
use std::collections::BTreeSet;
use tenure_model::key::HIDDEN_END;
use tenure_model::log::{Command, Op, Proposal};
use tenure_model::{
    Access, Caller, ClaimKind, ClaimName, Compare, CompareOp, CompareTarget, Fence, Guard, HIDDEN_PREFIX, KeyRange,
    LeaseChoice, PutOp, Rate, Rejection, Revert, Reverted, Revision,
};

const CLAIM_KEY: &str = "_tenure/locks/deploy/1";
/// Random keys are made of these, so that they share prefixes and fall on both sides of the hidden keys.
const KEY_PIECES: &[&[u8]] = &[b"a", b"b", b"/", b"\0", b"\xff", b"_", b"_tenure", b"_tenure/", b"_tenure0"];

fn new_rig_at_level(level: u32) -> Rig {
    let mut rig = Rig::new();
    rig.apply_command(Command::RaiseFeatureLevel { level }).unwrap();
    rig
}

/// Stores `app/x` with a TTL, takes the lock `deploy`, and guards `app/` with it. Returns the holder's fence.
fn new_guarded_rig(level: u32) -> (Rig, Fence) {
    let mut rig = new_rig_at_level(level);
    rig.apply_ops(vec![put_op_with_lease("app/x", "1", LeaseChoice::Implicit { id: 2, ttl_ms: 60_000 })]).unwrap();
    rig.apply_command(Command::LeaseGrant { id: 1, ttl_ms: 60_000 }).unwrap();
    let token = rig.apply_ops(vec![put_op_with_lease(CLAIM_KEY, "", LeaseChoice::Attach(1))]).unwrap().revision;
    rig.put("_tenure/guards/app/", "deploy");
    (rig, Fence { of: ClaimName::new(ClaimKind::Lock, "deploy"), token })
}

/// Returns one command for each way to write below `app/`. `seen` is a revision after the put of `app/x`.
fn guarded_commands(seen: Revision) -> Vec<Command> {
    let is_missing = build_compare("app/x", CompareOp::Equal, CompareTarget::Version(0));
    let nested = Op::Txn(Box::new(build_txn(vec![], vec![put_op("app/x", "2")], vec![])));
    let rate = Rate { interval_ns: 1_000_000_000, burst: 1 };
    let changes = vec![Reverted { key: "app/x".into(), value: None }];
    vec![
        txn_command(vec![put_op("free", "1"), put_op("app/x", "2")]),
        txn_command(vec![put_op_with_lease("app/new", "1", LeaseChoice::Implicit { id: 3, ttl_ms: 9_000 })]),
        txn_command(vec![delete_op("app/x")]),
        txn_command(vec![Op::Delete { range: KeyRange::all(), prev_kv: false }]),
        txn_command(vec![add_op("app/x", 1)]),
        txn_command(vec![Op::RateTake { key: "app/rate".into(), rate, cost: 1, lease: 3 }]),
        txn_command(vec![put_op("free", "1"), nested]),
        // The guard that counts is the one before the command.
        txn_command(vec![delete_op("_tenure/guards/app/"), put_op("app/x", "2")]),
        Command::Txn(build_txn(vec![is_missing], vec![], vec![put_op("app/x", "2")])),
        Command::TtlSet { key: "app/x".into(), id: 3, ttl_ms: 9_000 },
        Command::TtlClear { key: "app/x".into() },
        Command::Revert(Revert { range: KeyRange::prefix("app/"), seen, leased: true, changes }),
    ]
}

fn is_missing_fence(rejection: &Rejection) -> bool {
    matches!(rejection, Rejection::FenceRequired(_))
}

#[test]
fn write_without_the_fence_changes_nothing_and_succeeds_with_it() {
    let (_, Fence { token, .. }) = new_guarded_rig(4);
    for command in guarded_commands(token) {
        let (mut rig, fence) = new_guarded_rig(4);
        let before = rig.machine.state_hash();
        let applied = rig.apply(vec![anonymous_proposal(command.clone())]);
        let result = &applied.outcomes[0].result;
        assert!(result.as_ref().is_err_and(is_missing_fence), "{command:?}: {result:?}");
        assert!(applied.events.is_empty() && applied.leases.is_empty(), "{command:?}");
        assert_eq!(rig.machine.state_hash(), before, "{command:?}");
        let result = rig.apply_proposal(Proposal { fences: vec![fence], ..anonymous_proposal(command.clone()) });
        assert!(result.is_ok(), "{command:?}: {result:?}");
        assert_ne!(rig.machine.state_hash(), before, "{command:?}");
    }
}

#[test]
fn only_a_compare_that_names_the_holders_token_counts_as_a_fence() {
    let (mut rig, fence) = new_guarded_rig(4);
    let (token, waiter_key) = (fence.token, "_tenure/locks/deploy/5");
    rig.apply_command(Command::LeaseGrant { id: 5, ttl_ms: 60_000 }).unwrap();
    let waiter = rig.apply_ops(vec![put_op_with_lease(waiter_key, "", LeaseChoice::Attach(5))]).unwrap().revision;
    let table = [
        (Compare::from_fence(fence.clone()), true),
        (build_compare(CLAIM_KEY, CompareOp::Equal, CompareTarget::CreateRevision(token)), true),
        (Compare::from_fence(Fence { token: waiter, ..fence }), false),
        (build_compare(waiter_key, CompareOp::Equal, CompareTarget::CreateRevision(waiter)), false),
        (build_compare(CLAIM_KEY, CompareOp::NotEqual, CompareTarget::CreateRevision(token)), false),
        (build_compare(CLAIM_KEY, CompareOp::Equal, CompareTarget::ModRevision(token)), false),
        (build_compare("other", CompareOp::Equal, CompareTarget::CreateRevision(token)), false),
    ];
    for (compare, is_fence) in table {
        // Both branches write, so the outcome of the compare does not matter.
        let txn = build_txn(vec![compare.clone()], vec![put_op("app/y", "1")], vec![put_op("app/y", "2")]);
        let result = rig.apply_txn(txn).map(drop).map_err(|rejection| is_missing_fence(&rejection));
        assert_eq!(result, if is_fence { Ok(()) } else { Err(true) }, "{compare:?}");
    }
}

#[test]
fn guards_have_no_effect_below_level_4() {
    let (_, Fence { token, .. }) = new_guarded_rig(3);
    for command in guarded_commands(token) {
        let result = new_guarded_rig(3).0.apply_command(command.clone());
        assert!(result.is_ok(), "{command:?}: {result:?}");
    }
    let (mut rig, _) = new_guarded_rig(3);
    assert!(!current_view(&rig).is_guarded(&"app/x".into()).unwrap());
    rig.apply_command(Command::RaiseFeatureLevel { level: 4 }).unwrap();
    for mut rig in [rig.restore_copy(), rig] {
        assert!(is_missing_fence(&rig.apply_ops(vec![put_op("app/x", "2")]).unwrap_err()));
    }
}

#[test]
fn changing_a_guard_takes_the_right_to_its_prefix_from_level_4_on() {
    let (mut rig, ann) = (new_rig_with_users(), user_caller("ann"));
    change_auth(&mut rig, grant_permission("app", Access::ReadWrite, KeyRange::prefix("_tenure/guards/"))).unwrap();
    let put_guard = |prefix: &str| txn_command(vec![put_op(&format!("_tenure/guards/{prefix}"), "deploy")]);
    apply_as(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: 3 }).unwrap();
    apply_as(&mut rig, &ann, put_guard("r/")).unwrap();
    apply_as(&mut rig, &Caller::System, Command::RaiseFeatureLevel { level: 4 }).unwrap();
    for command in [put_guard("r/"), put_guard(""), txn_command(vec![delete_op("_tenure/guards/r/")])] {
        assert!(missing_right(&apply_as(&mut rig, &ann, command.clone())).is_some(), "{command:?}");
    }
    apply_as(&mut rig, &ann, put_guard("b/")).unwrap();
}

fn arbitrary_key() -> impl Strategy<Value = Bytes> {
    prop::collection::vec(prop::sample::select(KEY_PIECES), 0..4).prop_map(|pieces| Bytes::from(pieces.concat()))
}

fn arbitrary_range() -> impl Strategy<Value = KeyRange> {
    prop_oneof![
        arbitrary_key().prop_map(KeyRange::key),
        arbitrary_key().prop_map(KeyRange::prefix),
        (arbitrary_key(), prop::option::of(arbitrary_key())).prop_map(|(start, end)| KeyRange { start, end }),
    ]
}

fn put_guard_op(prefix: &[u8]) -> Op {
    Op::Put(PutOp {
        key: Guard::key(prefix),
        value: "deploy".into(),
        content_type: None,
        lease: LeaseChoice::Detach,
        prev_kv: false,
        ignore_value: false,
    })
}

/// Whether `range` has a key that begins with `prefix` and is not hidden. If so, the first such key is one of three.
fn has_guarded_key(range: &KeyRange, prefix: &[u8]) -> bool {
    let candidates: [&[u8]; 3] = [prefix, &range.start, HIDDEN_END];
    candidates.into_iter().any(|key| range.contains(key) && key.starts_with(prefix) && !key.starts_with(HIDDEN_PREFIX))
}

proptest! {
    #[test]
    fn guard_lookup_agrees_with_a_naive_scan(
        steps in prop::collection::vec((0..10_u8, arbitrary_key(), any::<prop::sample::Index>()), 0..40),
        ranges in prop::collection::vec(arbitrary_range(), 1..30),
    ) {
        let (mut rig, mut prefixes) = (new_rig_at_level(4), BTreeSet::<Bytes>::new());
        // These keys are next to the guards, and are not guards.
        rig.put("_tenure/guards", "deploy");
        rig.put("_tenure/guards0", "deploy");
        for (action, prefix, index) in steps {
            match action {
                0..=5 => {
                    rig.apply_ops(vec![put_guard_op(&prefix)]).unwrap();
                    prefixes.insert(prefix);
                }
                6..=8 if !prefixes.is_empty() => {
                    let prefix = prefixes.iter().nth(index.index(prefixes.len())).unwrap().clone();
                    rig.delete(KeyRange::key(Guard::key(&prefix)));
                    prefixes.remove(&prefix);
                }
                _ => {
                    let revision = current_view(&rig).revision();
                    rig.apply_command(Command::Compact { revision }).ok();
                    rig.trim_fully();
                }
            }
        }
        let view = current_view(&rig);
        prop_assert_eq!(view.read_source().has_guards(), !prefixes.is_empty());
        for range in ranges {
            let guards = view.read_source().find_guards(&range).unwrap();
            let mut found: Vec<Bytes> = guards.into_iter().map(|guard| guard.prefix).collect();
            // The service refuses a guard of hidden keys. If one exists anyway, a range around it may report it.
            found.retain(|prefix| range.start.starts_with(HIDDEN_PREFIX) || !prefix.starts_with(HIDDEN_PREFIX));
            found.sort();
            let expected = prefixes.iter().filter(|prefix| has_guarded_key(&range, prefix));
            prop_assert_eq!(found, expected.cloned().collect::<Vec<_>>(), "{:?}", range);
        }
    }
}
