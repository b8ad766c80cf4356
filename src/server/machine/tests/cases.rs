//! Tests of etcd's semantics, and of cases that other implementations get wrong.

use super::support::*;
use crate::Machine;
use tenure_model::CompareOp::{Equal, Greater, Less, NotEqual};
use tenure_model::log::{Command, Op, OpReply, Reply};
use tenure_model::{
    Caller, Compare, CompareTarget, DeleteReason, EventKind, KeyRange, LeaseChoice, LeaseRemaining, LeaseStart,
    RangeOp, RangeSort, Rejection, SortOrder,
};

fn reply_keys(reply: &tenure_model::RangeReply) -> Vec<&str> {
    reply.kvs.iter().map(|kv| std::str::from_utf8(&kv.key).unwrap()).collect()
}

#[test]
fn the_empty_store_is_at_revision_1() {
    let mut rig = Rig::new();
    assert_eq!(rig.machine.reader().view().revision(), 1);
    assert_eq!(rig.put("a", "1"), 2);
    assert_eq!(rig.delete(single_key_range("missing")), 2, "deleting nothing writes nothing");
    assert_eq!(rig.apply_ops(vec![get_op("a")]).unwrap().revision, 2, "reading writes nothing");
    assert_eq!(rig.delete(single_key_range("a")), 3);
}

#[test]
fn one_transaction_has_one_revision() {
    let mut rig = Rig::new();
    let applied = rig.apply(vec![anonymous_proposal(Command::Txn(build_txn(
        vec![],
        vec![put_op("a", "1"), put_op("b", "2")],
        vec![],
    )))]);
    assert_eq!(applied.events.len(), 1);
    assert_eq!(applied.events[0].revision, 2);
    assert_eq!(applied.events[0].events.iter().map(|e| e.kv.mod_revision).collect::<Vec<_>>(), [2, 2]);
}

#[test]
fn a_value_compare_of_a_missing_key_never_holds() {
    let mut rig = Rig::new();
    for op in [Equal, NotEqual, Less, Greater] {
        let reply = rig
            .apply_txn(build_txn(vec![build_compare("x", op, CompareTarget::Value("".into()))], vec![], vec![]))
            .unwrap();
        assert!(!reply.succeeded, "{op:?}");
        assert_eq!(reply.failed_if, [0]);
    }
    for target in [CompareTarget::Version(0), CompareTarget::ModRevision(0), CompareTarget::Lease(0)] {
        assert!(rig.apply_txn(build_txn(vec![build_compare("x", Equal, target)], vec![], vec![])).unwrap().succeeded);
    }
}

#[test]
fn a_range_compare_holds_for_every_key() {
    let mut rig = Rig::new();
    let all = |op, target| Compare { range: KeyRange::prefix("p/"), op, target };
    assert!(rig.apply_txn(build_txn(vec![all(Equal, CompareTarget::Version(0))], vec![], vec![])).unwrap().succeeded);
    rig.put("p/a", "1");
    rig.put("p/b", "1");
    rig.put("p/b", "2");
    assert!(rig.apply_txn(build_txn(vec![all(Greater, CompareTarget::Version(0))], vec![], vec![])).unwrap().succeeded);
    assert!(!rig.apply_txn(build_txn(vec![all(Equal, CompareTarget::Version(1))], vec![], vec![])).unwrap().succeeded);
    assert!(!rig.apply_txn(build_txn(vec![all(Equal, CompareTarget::Version(0))], vec![], vec![])).unwrap().succeeded);
}

#[test]
fn nested_compares_see_the_state_before_the_outer_writes() {
    let mut rig = Rig::new();
    let inner = build_txn(
        vec![build_compare("a", Equal, CompareTarget::Version(0))],
        vec![put_op("inner-then", "1"), get_op("a")],
        vec![put_op("inner-else", "1")],
    );
    let reply = rig.apply_ops(vec![put_op("a", "1"), Op::Txn(Box::new(inner))]).unwrap();
    let OpReply::Txn(inner) = &reply.results[1] else { panic!("{reply:?}") };
    assert!(inner.succeeded, "the put of the outer transaction must not be seen by the compare");
    assert_eq!(inner.revision, 2);
    let OpReply::Range(range) = &inner.results[1] else { panic!("{inner:?}") };
    assert_eq!(reply_keys(range), ["a"], "but by the read");
}

#[test]
fn transaction_that_writes_a_key_twice_is_rejected() {
    let mut rig = Rig::new();
    let nested = |success, failure| Op::Txn(Box::new(build_txn(vec![], success, failure)));
    let twice: Vec<Vec<Op>> = vec![
        vec![put_op("k", "1"), put_op("k", "2")],
        vec![put_op("k", "1"), delete_op("k")],
        vec![delete_op("k"), put_op("k", "1")],
        vec![Op::Delete { range: KeyRange::prefix("k"), prev_kv: false }, put_op("k1", "1")],
        vec![put_op("k", "1"), nested(vec![put_op("k", "2")], vec![])],
        vec![put_op("k", "1"), nested(vec![], vec![put_op("k", "2")])],
        vec![put_op("k", "1"), nested(vec![], vec![nested(vec![delete_op("k")], vec![])])],
        vec![nested(vec![put_op("k", "1")], vec![]), nested(vec![], vec![delete_op("k")])],
        vec![nested(vec![], vec![delete_op("k")]), nested(vec![put_op("k", "1")], vec![])],
        vec![nested(vec![put_op("k", "1")], vec![delete_op("k")]), delete_op("k")],
        vec![put_op("k", "1"), nested(vec![put_op("a", "1")], vec![delete_op("k")])],
        vec![nested(vec![put_op("l", "1")], vec![]), Op::Delete { range: KeyRange::prefix("l"), prev_kv: false }],
        vec![nested(vec![delete_op("a"), delete_op("k")], vec![delete_op("j"), delete_op("b")]), put_op("k", "1")],
        vec![put_op("k", "1"), add_op("k", 1)],
    ];
    for ops in twice {
        let reversed = build_txn(vec![], vec![], ops.clone());
        assert!(matches!(rig.apply_ops(ops.clone()), Err(Rejection::DuplicateKey(_))), "{ops:?}");
        assert!(
            matches!(rig.apply_txn(reversed), Err(Rejection::DuplicateKey(_))),
            "in a branch that is not taken: {ops:?}"
        );
    }
    rig.apply_ops(vec![delete_op("k"), Op::Delete { range: KeyRange::prefix("k"), prev_kv: false }]).unwrap();
    rig.apply_ops(vec![nested(vec![put_op("k", "1")], vec![put_op("k", "2")])]).unwrap();
    rig.apply_ops(vec![nested(vec![put_op("k", "1")], vec![delete_op("k")])]).expect("only one branch runs");
    rig.apply_ops(vec![nested(vec![nested(vec![delete_op("k")], vec![])], vec![put_op("k", "1")]), put_op("l", "1")])
        .unwrap();
    rig.apply_txn(build_txn(vec![], vec![put_op("k", "1")], vec![delete_op("k")])).unwrap();
    let whole = Op::Delete { range: KeyRange::all(), prev_kv: false };
    rig.apply_ops(vec![whole, put_op("_tenure/locks/a", "1")])
        .expect("a whole-store delete does not touch hidden keys");
}

#[test]
fn operations_are_limited_across_nesting() {
    let mut rig = Rig::new();
    let many = |count: usize| (0..count).map(|n| put_op(&format!("k{n}"), "")).collect::<Vec<_>>();
    assert!(rig.apply_ops(many(128)).is_ok());
    assert!(matches!(rig.apply_ops(many(129)), Err(Rejection::TooManyOps { .. })));
    let nested = |count| Op::Txn(Box::new(build_txn(vec![], many(count), vec![])));
    assert!(rig.apply_ops(vec![nested(127)]).is_ok());
    assert!(matches!(rig.apply_ops(vec![nested(128)]), Err(Rejection::TooManyOps { .. })));
    let mut deep = get_op("a");
    for _ in 0..32 {
        deep = Op::Txn(Box::new(build_txn(vec![], vec![deep], vec![])));
    }
    assert!(matches!(rig.apply_ops(vec![deep]), Err(Rejection::TooManyOps { .. })));
    assert!(matches!(rig.apply_ops(vec![put_op("", "1")]), Err(Rejection::EmptyKey)));
}

/// etcd #18667: a read of a compacted revision inside a transaction.
#[test]
fn issue_18667_a_transaction_that_reads_a_compacted_revision_is_rejected_whole() {
    let mut rig = Rig::new();
    for value in ["1", "2", "3"] {
        rig.put("a", value);
    }
    rig.apply_command(Command::Compact { revision: 3 }).unwrap();
    let before = rig.machine.reader().view().state_hash();
    let read_at = |revision| Op::Range(RangeOp { revision, ..RangeOp::at_latest_revision(single_key_range("a")) });
    for trimmed in [false, true] {
        if trimmed {
            rig.trim_fully();
        }
        for (revision, compacted) in [(2, true), (5, false)] {
            let result = rig.apply_ops(vec![put_op("b", "1"), put_op("c", "1"), read_at(revision)]);
            match result {
                Err(Rejection::Compacted { requested: 2, compacted: 3, current: 4 }) => assert!(compacted),
                Err(Rejection::FutureRevision { requested: 5, current: 4 }) => assert!(!compacted),
                other => panic!("{other:?}"),
            }
        }
        let view = rig.machine.reader().view();
        assert_eq!((view.revision(), view.state_hash()), (4, before), "nothing of it was applied");
        assert_eq!(view.stats().indexed_keys, 1);
    }
    let reply = rig.apply_ops(vec![put_op("a", "new"), read_at(3), get_op("a")]).unwrap();
    let values: Vec<_> = reply.results[1..]
        .iter()
        .map(|result| if let OpReply::Range(range) = result { range.kvs[0].value.clone() } else { panic!() })
        .collect();
    assert_eq!(values, ["2", "new"], "an old revision is read as it was, the newest with own writes");
}

/// etcd #17247 was a cache serving a transaction's own intermediate state.
#[test]
fn issue_17247_a_rejected_transaction_leaves_nothing_in_the_cache() {
    let mut rig = Rig::new();
    rig.put("a", "old");
    let lease_missing = put_op_with_lease("z", "1", LeaseChoice::Attach(99));
    assert!(matches!(rig.apply_ops(vec![put_op("a", "aborted"), lease_missing]), Err(Rejection::LeaseNotFound(99))));
    // The next write reuses the revision and sub-revision of the aborted one.
    assert_eq!(rig.put("b", "kept"), 3);
    let reply = rig.apply_ops(vec![get_op("a"), get_op("b")]).unwrap();
    let value = |at: usize| match &reply.results[at] {
        OpReply::Range(range) => range.kvs[0].value.clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!((&value(0)[..], &value(1)[..]), (&b"old"[..], &b"kept"[..]));
}

#[test]
fn filters_do_not_change_the_count_and_ties_keep_key_order() {
    let mut rig = Rig::new();
    for (key, value) in [("a", "1"), ("b", "2"), ("c", "1"), ("d", "2")] {
        rig.put(key, value);
    }
    let all = RangeOp::at_latest_revision(KeyRange::all());
    let reply = rig.read_range(&RangeOp { min_mod_revision: 4, limit: 1, ..all.clone() });
    assert_eq!((reply_keys(&reply), reply.count, reply.more), (vec!["c"], 4, true));
    let sorted = |order| RangeOp { sort: RangeSort::Value, order, ..all.clone() };
    assert_eq!(reply_keys(&rig.read_range(&sorted(SortOrder::Ascending))), ["a", "c", "b", "d"]);
    assert_eq!(reply_keys(&rig.read_range(&sorted(SortOrder::Descending))), ["b", "d", "a", "c"]);
    let reply = rig.read_range(&RangeOp { order: SortOrder::Descending, limit: 3, ..all.clone() });
    assert_eq!((reply_keys(&reply), reply.count, reply.more), (vec!["d", "c", "b"], 4, true));
    let reply = rig.read_range(&RangeOp { limit: 4, ..all });
    assert!(!reply.more);
}

/// Only the leader of the entry's own term may expire or checkpoint a lease, and a restarted lease counts as a
/// different one.
#[test]
fn former_leader_cannot_expire_or_shorten_leases() {
    let mut rig = Rig::new();
    rig.apply_command(Command::LeaseGrant { id: 7, ttl_ms: 120_000 }).unwrap();
    rig.apply_ops(vec![put_op_with_lease("a", "1", LeaseChoice::Attach(7))]).unwrap();
    let lease = |rig: &Rig| rig.machine.reader().view().lease(7);
    let granted = lease(&rig).unwrap();
    let start = LeaseStart { id: 7, generation: granted.generation };
    let remaining = LeaseRemaining { start, remaining_ms: 1000 };
    // The rig's entries are of term 1.
    for proposed in [0, 2] {
        let refused = Err(Rejection::StaleTerm { proposed, current: 1 });
        for command in [
            Command::LeaseExpire { term: proposed, leases: vec![start] },
            Command::LeaseCheckpoint { term: proposed, leases: vec![remaining] },
        ] {
            let told = rig.apply_command(command);
            assert_eq!(told, refused, "VIOLATION: the leader of term {proposed} decided in term 1");
        }
        assert_eq!(lease(&rig), Some(granted.clone()), "VIOLATION: the lease was changed");
    }
    rig.apply_command(Command::LeaseRenew { id: 7 }).unwrap();
    let passed_over = rig.apply_command(Command::LeaseExpire { term: 1, leases: vec![start] });
    assert!(matches!(passed_over, Ok(Reply::LeasesExpired { leases: 0, deleted: 0, .. })), "{passed_over:?}");
    let start = LeaseStart { id: 7, generation: lease(&rig).unwrap().generation };
    let ended = rig.apply_command(Command::LeaseExpire { term: 1, leases: vec![start] });
    assert!(matches!(ended, Ok(Reply::LeasesExpired { leases: 1, deleted: 1, .. })), "{ended:?}");
}

#[test]
fn revoking_a_lease_deletes_its_keys_in_one_revision_in_key_order() {
    let mut rig = Rig::new();
    rig.apply_command(Command::LeaseGrant { id: 7, ttl_ms: 1000 }).unwrap();
    assert!(matches!(rig.apply_command(Command::LeaseGrant { id: 7, ttl_ms: 1000 }), Err(Rejection::LeaseExists(7))));
    assert!(matches!(rig.apply_command(Command::LeaseGrant { id: 8, ttl_ms: 999 }), Err(Rejection::Invalid { .. })));
    for key in ["c", "a", "b"] {
        rig.apply_ops(vec![put_op_with_lease(key, "1", LeaseChoice::Attach(7))]).unwrap();
    }
    rig.put("b", "detached");
    let revoke = Command::LeaseRevoke { id: 7, reason: DeleteReason::Expired };
    let applied = rig.apply(vec![anonymous_proposal(revoke.clone())]);
    assert_eq!(applied.outcomes[0].result, Ok(Reply::LeaseRevoked { deleted: 2, revision: 6 }));
    let events: Vec<_> = applied.events[0].events.iter().map(|e| (e.kv.key.clone(), e.kind.clone())).collect();
    let expired = EventKind::Delete(DeleteReason::Expired);
    assert_eq!(events, [("a".into(), expired.clone()), ("c".into(), expired)]);
    assert!(matches!(rig.apply_command(revoke), Err(Rejection::LeaseNotFound(7))));
    rig.apply_command(Command::LeaseGrant { id: 9, ttl_ms: 1000 }).unwrap();
    let revoke = Command::LeaseRevoke { id: 9, reason: DeleteReason::LeaseRevoked };
    assert_eq!(rig.apply_command(revoke), Ok(Reply::LeaseRevoked { deleted: 0, revision: 6 }));
}

#[test]
fn an_implicit_lease_lives_as_long_as_its_key_has_it() {
    let mut rig = Rig::new();
    let ttl = |id| LeaseChoice::Implicit { id, ttl_ms: 5000 };
    let leases = |rig: &Rig| rig.machine.reader().view().leases(0, 10).iter().map(|l| l.id).collect::<Vec<_>>();
    rig.apply_ops(vec![put_op_with_lease("a", "1", ttl(1))]).unwrap();
    assert_eq!(leases(&rig), [1]);
    rig.apply_ops(vec![put_op_with_lease("a", "2", LeaseChoice::Keep)]).unwrap();
    assert_eq!(leases(&rig), [1]);
    rig.apply_ops(vec![put_op_with_lease("a", "3", ttl(2))]).unwrap();
    assert_eq!(leases(&rig), [2], "a new TTL replaces the lease");
    rig.put("a", "4");
    assert!(leases(&rig).is_empty(), "a put without TTL drops it");
    rig.apply_ops(vec![put_op_with_lease("a", "5", ttl(3))]).unwrap();
    rig.delete(single_key_range("a"));
    assert!(leases(&rig).is_empty(), "a delete drops it");
    let result = rig.apply_ops(vec![put_op_with_lease("a", "6", LeaseChoice::Implicit { id: 4, ttl_ms: 999 })]);
    assert!(matches!(result, Err(Rejection::Invalid { .. })));
}

#[test]
fn version_reports_its_current_lease_until_it_is_overwritten() {
    let mut rig = Rig::new();
    let ttl = |id| LeaseChoice::Implicit { id, ttl_ms: 5000 };
    let written = rig.apply_ops(vec![put_op_with_lease("a", "1", ttl(1))]).unwrap().revision;
    rig.apply_command(Command::TtlClear { key: "a".into() }).unwrap();
    let past = Op::Range(RangeOp { revision: written, ..RangeOp::at_latest_revision(single_key_range("a")) });
    let reply = rig.apply_ops(vec![past.clone(), put_op("a", "2"), past.clone()]).unwrap();
    let after = rig.apply_ops(vec![past]).unwrap();
    let shown = [&reply.results[0], &reply.results[2], &after.results[0]].map(|result| {
        let OpReply::Range(range) = result else { panic!("a range was answered {result:?}") };
        range.kvs[0].lease
    });
    assert_eq!(shown, [0, 1, 1], "the write before it in its own transaction counts");
}

#[test]
fn hidden_keys_are_touched_only_by_ranges_starting_in_their_prefix() {
    let mut rig = Rig::new();
    for key in ["_", "_tenure/locks/x", "_tenure0", "z"] {
        rig.put(key, "1");
    }
    let reply = rig.read_range(&RangeOp::at_latest_revision(KeyRange::all()));
    assert_eq!((reply_keys(&reply), reply.count), (vec!["_", "_tenure0", "z"], 3));
    assert_eq!(rig.read_range(&RangeOp::at_latest_revision(KeyRange::prefix("_tenure/"))).count, 1);
    let reply = rig.apply_ops(vec![Op::Delete { range: KeyRange::all(), prev_kv: false }]).unwrap();
    assert!(matches!(reply.results[0], OpReply::Delete { deleted: 3, .. }));
    assert_eq!(rig.read_range(&RangeOp::at_latest_revision(single_key_range("_tenure/locks/x"))).count, 1);
}

#[test]
fn a_cursor_does_not_reach_hidden_keys() {
    let mut rig = Rig::new();
    for key in ["_", "_tenure/locks/x", "z"] {
        rig.put(key, "1");
    }
    let list = |resume: &'static str, order| tenure_model::ListOp {
        range: KeyRange::all(),
        resume: Some(resume.into()),
        revision: 0,
        limit: 10,
        bytes_max: 1000,
        keys_only: true,
        count: false,
        count_only: false,
        delimiter: None,
        modified_after: None,
        order,
        sort: RangeSort::Key,
    };
    let view = rig.machine.reader().view();
    let found = |op| view.list(&Caller::Anonymous, &op).unwrap().items.into_iter().map(|kv| kv.key).collect::<Vec<_>>();
    assert_eq!(found(list("_tenure/a", SortOrder::Ascending)), ["z"]);
    assert_eq!(found(list("_tenure/z", SortOrder::Descending)), ["_"]);
}

#[test]
fn repeated_idempotent_request_replays_the_first_response() {
    let mut rig = Rig::new();
    let command = |by| Command::Txn(build_txn(vec![], vec![add_op("n", by)], vec![]));
    let first = rig.apply(vec![idempotent_proposal("k", 1, command(1))]).outcomes.remove(0);
    assert!(!first.replayed);
    let again = rig.apply(vec![idempotent_proposal("k", 1, command(1))]).outcomes.remove(0);
    assert!(again.replayed);
    assert_eq!(again.result, first.result);
    assert_eq!(rig.machine.reader().view().revision(), 2, "applied once");
    let other = rig.apply(vec![idempotent_proposal("k", 2, command(5))]).outcomes.remove(0);
    assert_eq!(other.result, Err(Rejection::IdempotencyKeyReused));
    let mut of_other = idempotent_proposal("k", 2, command(5));
    of_other.caller = Caller::User { name: "ann".into(), auth_revision: 1 };
    assert!(!rig.apply(vec![of_other]).outcomes.remove(0).replayed, "keys are each caller's own");
    // Ten minutes on a clock that runs 10% fast.
    rig.now_ms += 660_000;
    assert!(rig.apply(vec![idempotent_proposal("k", 1, command(1))]).outcomes.remove(0).replayed, "old, but kept");
    rig.now_ms += 1;
    assert!(!rig.apply(vec![idempotent_proposal("k", 1, command(1))]).outcomes.remove(0).replayed, "too old");
}

/// Log time may jump by hours at the start of a term, because a wrong clock held it back or there was no leader.
#[test]
fn time_jump_at_a_new_term_does_not_expire_idempotency_records() {
    let mut rig = Rig::new();
    let mut is_replayed = |term, passed_ms| {
        (rig.term, rig.now_ms) = (term, rig.now_ms + passed_ms);
        let command = Command::Txn(build_txn(vec![], vec![add_op("n", 1)], vec![]));
        let replayed = rig.apply(vec![idempotent_proposal("k", 1, command)]).outcomes.remove(0).replayed;
        rig = rig.restore_copy();
        replayed
    };
    let hour = 3_600_000;
    assert!(!is_replayed(1, 0));
    assert!(is_replayed(1, 659_999));
    assert!(is_replayed(2, 2 * hour));
    assert!(is_replayed(7, hour));
    assert!(is_replayed(7, 1));
    assert!(!is_replayed(7, 1), "but within a term");
}

#[test]
fn replay_shortens_large_responses_and_skips_quota_errors() {
    let mut rig = Rig::new();
    let large = "v".repeat(5000);
    rig.put("a", &large);
    let overwrite = Command::Txn(build_txn(vec![], vec![put_op("a", "1")], vec![]));
    rig.apply(vec![idempotent_proposal("large", 1, overwrite.clone())]);
    let again = rig.apply(vec![idempotent_proposal("large", 1, overwrite)]).outcomes.remove(0);
    assert_eq!(again.result, Ok(Reply::Outcome { succeeded: true, revision: 3 }));
    rig.apply_command(Command::SetQuota { bytes: 10 }).unwrap();
    let write = Command::Txn(build_txn(vec![], vec![put_op("b", "1")], vec![]));
    let refused = rig.apply(vec![idempotent_proposal("full", 1, write.clone())]).outcomes.remove(0);
    assert_eq!(refused.result, Err(Rejection::QuotaExceeded { quota_bytes: 10 }));
    rig.apply_command(Command::SetQuota { bytes: 1 << 20 }).unwrap();
    let retried = rig.apply(vec![idempotent_proposal("full", 1, write)]).outcomes.remove(0);
    assert!(!retried.replayed && retried.result.is_ok());
}

#[test]
fn store_over_its_quota_rejects_only_growth() {
    let mut rig = Rig::new();
    rig.put("a", &"v".repeat(1000));
    rig.put("a", &"v".repeat(1000));
    rig.apply_command(Command::SetQuota { bytes: 2150 }).unwrap();
    assert!(matches!(rig.apply_ops(vec![put_op("b", "1")]), Err(Rejection::QuotaExceeded { .. })));
    assert!(matches!(
        rig.apply_command(Command::LeaseGrant { id: 1, ttl_ms: 1000 }),
        Err(Rejection::QuotaExceeded { .. })
    ));
    let used = |rig: &Rig| rig.machine.reader().view().stats().used_bytes;
    let full = used(&rig);
    rig.apply_command(Command::Compact { revision: 3 }).unwrap();
    assert!(used(&rig) < full, "compaction gives back what was superseded");
    rig.put("b", "1");
    rig.apply_command(Command::SetQuota { bytes: 10 }).unwrap();
    rig.delete(single_key_range("a"));
    rig.apply_command(Command::Compact { revision: 5 }).unwrap();
    assert_eq!(used(&rig), 66);
}

#[test]
fn failed_operation_rolls_back_the_whole_transaction() {
    let mut rig = Rig::new();
    rig.apply_command(Command::LeaseGrant { id: 1, ttl_ms: 1000 }).unwrap();
    rig.apply_ops(vec![put_op_with_lease("a", "1", LeaseChoice::Attach(1)), put_op("text", "no number")]).unwrap();
    let view = rig.machine.reader().view();
    let state = (view.state_hash(), view.stats(), view.revision());
    let implicit = LeaseChoice::Implicit { id: 5, ttl_ms: 2000 };
    let prelude = || {
        vec![
            put_op_with_lease("a", "2", LeaseChoice::Detach),
            put_op_with_lease("new", "1", implicit),
            delete_op("gone"),
        ]
    };
    let ignore = Op::Put(tenure_model::PutOp {
        key: "missing".into(),
        value: "".into(),
        content_type: None,
        lease: LeaseChoice::Detach,
        prev_kv: false,
        ignore_value: true,
    });
    let patch = |key: &'static str| Op::MergePatch {
        key: key.into(),
        patch: "{}".into(),
        prev_kv: false,
        lease: LeaseChoice::Keep,
    };
    for (failing, code) in [
        (add_op("text", 1), Rejection::NotACounter { key: "text".into() }),
        (patch("text"), Rejection::NotJson { key: "text".into() }),
        (patch("missing"), Rejection::KeyNotFound { key: "missing".into() }),
        (ignore, Rejection::KeyNotFound { key: "missing".into() }),
        (put_op_with_lease("b", "1", LeaseChoice::Attach(9)), Rejection::LeaseNotFound(9)),
        (put_op_with_lease("b", "1", implicit), Rejection::LeaseExists(5)),
    ] {
        let ops = prelude().into_iter().chain([failing]).collect();
        assert_eq!(rig.apply_ops(ops), Err(code));
        let view = rig.machine.reader().view();
        assert_eq!((view.state_hash(), view.stats(), view.revision()), state);
    }
}

#[test]
fn history_restored_from_a_file_is_readable_and_in_the_next_image() {
    let mut rig = Rig::new();
    let large = "l".repeat(100_000);
    for round in 0..40 {
        rig.put(&format!("k{}", round % 7), &format!("{round}{}", "v".repeat(900)));
        rig.put("large", &format!("{round}{large}"));
    }
    let blocks = rig.image_blocks();
    let file = write_snapshot_file(&blocks);
    // Nothing stays in memory.
    let options = crate::Options { value_cache_bytes: 0, ..crate::Options::default() };
    let restored = Machine::restore_from_file(file.random_access_handle(), new_block_store(), &options, file).unwrap();
    let view = (rig.machine.reader().view(), restored.reader().view());
    for revision in 2..=view.0.revision() {
        for key in ["k0", "k3", "k6", "large"] {
            let got = |view: &crate::View| view.get(&Caller::Anonymous, &key.into(), revision).unwrap();
            assert_eq!(got(&view.0), got(&view.1), "{key} at {revision}");
        }
    }
    assert_eq!(super::support::image_blocks(&restored), blocks);
}

#[test]
fn reads_keep_to_the_cache_and_a_scan_pushes_no_hot_value_out() {
    const BUDGET: u64 = 100_000;
    let mut rig = Rig::with_options(crate::Options { value_cache_bytes: BUDGET, ..crate::Options::default() });
    for number in 0..1_000 {
        rig.put(&format!("k{number:03}"), &"v".repeat(1_000));
    }
    let view = rig.machine.reader().view();
    let read = |number: usize| view.get(&Caller::Anonymous, &format!("k{number:03}").into(), 0).unwrap().unwrap().value;
    // A cached value is the same allocation each time. These copies keep the addresses from being used again.
    let read_hot = || [1, 300, 600].map(|number| [(); 3].map(|()| read(number))[2].clone());
    let hot = read_hot();
    for _ in 0..3 {
        (0..1_000).for_each(|number| assert_eq!(read(number).len(), 1_000));
        assert!(view.stats().cached_value_bytes <= BUDGET + 1_000);
    }
    assert_eq!(read_hot().map(|value| value.as_ptr()), hot.each_ref().map(|value| value.as_ptr()));
}
