//! Apply accepts a write under a schema only if its result is the one that a member has seen.

use super::auth::txn_command;
use super::support::{
    Rig, add_op, anonymous_proposal, build_compare, build_txn, delete_op, idempotent_proposal, put_op,
};
use crate::Preview;
use proptest::prelude::*;
use std::collections::BTreeMap;
use tenure_model::key::rules::Scope;
use tenure_model::limits::SCHEMA_TURN_MS;
use tenure_model::log::{Command, Op, Proposal, Reply, SchemaCheck};
use tenure_model::{CompareOp, CompareTarget, KeyRange, KeyValue, Rejection};

const KEYS: &[&str] =
    &["a", "p", "p/a", "p/q/a", "p/q/b", "_tenure/schemas/p/", "_tenure/schemas/p/q/", "_tenure/schemas/a"];

fn new_rig() -> Rig {
    let mut rig = Rig::new();
    rig.apply_command(Command::RaiseFeatureLevel { level: 4 }).unwrap();
    // Below level 5, a schema is an ordinary key.
    rig.put("_tenure/schemas/p/", "0");
    rig.put("p/a", "0");
    rig.apply_command(Command::RaiseFeatureLevel { level: 5 }).unwrap();
    rig
}

fn preview(rig: &Rig, command: &Command) -> Preview {
    rig.machine.reader().view().preview_proposal(&anonymous_proposal(command.clone()), 0).unwrap().1
}

fn check(rig: &Rig, command: &Command, writer: u64) -> Proposal {
    let check =
        SchemaCheck { seen: rig.machine.reader().view().revision(), digest: preview(rig, command).digest(), writer };
    Proposal { check: Some(check), ..anonymous_proposal(command.clone()) }
}

fn is_unchecked(result: &Result<Reply, Rejection>) -> bool {
    matches!(result, Err(Rejection::SchemaUnchecked(_)))
}

/// Returns the schema and the keys of each scope that the command would write to now.
fn list_documents(rig: &Rig, command: &Command) -> Vec<String> {
    let preview = preview(rig, command);
    let describe = |scope| {
        let entries = preview.read_schema(scope).unwrap().into_iter().chain(preview.read_scope(scope, None).unwrap());
        entries.map(|KeyValue { key, value, .. }| format!("{key:?}={value:?} ")).collect()
    };
    preview.list_scopes().iter().map(describe).collect()
}

fn any_command() -> impl Strategy<Value = Command> {
    let op = || {
        (0..5, prop::sample::select(KEYS)).prop_map(|(kind, key)| match kind {
            0 => delete_op(key),
            1 => Op::Delete { range: KeyRange::prefix(key), prev_kv: false },
            2 => add_op(key, 1),
            _ => put_op(key, &kind.to_string()),
        })
    };
    (prop::sample::select(KEYS), prop::collection::vec(op(), 1..3), op()).prop_map(|(key, success, failure)| {
        let is_missing = build_compare(key, CompareOp::Equal, CompareTarget::Version(0));
        Command::Txn(build_txn(vec![is_missing], success, vec![failure]))
    })
}

proptest! {
    #[test]
    #[ignore = "heavy: `.ci/run test-heavy` runs it"]
    fn accepted_write_leaves_only_documents_that_were_validated(
        rounds in prop::collection::vec((any_command(), any_command(), prop::bool::weighted(0.2)), 1..8),
    ) {
        let mut rig = new_rig();
        for (late, early, compacts) in rounds {
            let (checked, validated) = (check(&rig, &late, 1), list_documents(&rig, &late));
            prop_assert!(validated.is_empty() || !rig.machine.reader().view().find_rules_in_reach(&late).is_empty());
            prop_assert!(!is_unchecked(&rig.apply_proposal(check(&rig, &early, 2))));
            if compacts {
                rig.apply_command(Command::Compact { revision: rig.machine.reader().view().revision() }).ok();
            }
            let (actual, mut copy) = (list_documents(&rig, &late), rig.restore_copy());
            copy.trim_fully();
            let result = rig.apply_proposal(checked.clone());
            prop_assert!(result.is_err() || actual.iter().all(|document| validated.contains(document)));
            prop_assert_eq!(copy.apply_proposal(checked), result);
            prop_assert_eq!(copy.machine.state_hash(), rig.machine.state_hash());
        }
    }
}

#[test]
fn unchecked_write_leaves_no_trace_and_its_retry_may_reuse_the_idempotency_key() {
    for op in [put_op("p/a", "1"), delete_op("p/a"), put_op("_tenure/schemas/free", "")] {
        let (mut rig, command) = (new_rig(), txn_command(vec![put_op("other", ""), op]));
        let before = rig.machine.state_hash();
        assert!(is_unchecked(&rig.apply(vec![idempotent_proposal("id", 0, command.clone())]).outcomes[0].result));
        assert_eq!(rig.machine.state_hash(), before);
        rig.put("free", "");
        let check = check(&rig, &command, 1).check;
        rig.put("p", "a change outside the scope is no conflict");
        assert!(rig.apply_proposal(Proposal { check, ..idempotent_proposal("id", 0, command) }).is_ok());
    }
}

#[test]
fn writers_that_lost_a_race_go_first_in_order() {
    let (mut rig, command) = (new_rig(), txn_command(vec![add_op("p/a", 1)]));
    for checked in [1, 2, 3].map(|writer| check(&rig, &command, writer)) {
        rig.apply_proposal(checked).ok();
    }
    let turns = |rig: &Rig, later_ms| {
        let view = rig.machine.reader().view();
        [1, 2, 3].map(|writer| view.is_turn_of(writer, &[Scope("p/".into())].into(), view.time().elapsed_ms + later_ms))
    };
    assert_eq!(turns(&rig, 0), [false, true, false]);
    rig.apply_proposal(check(&rig, &command, 2)).unwrap();
    assert_eq!(turns(&rig, 0), [false, false, true]);
    assert_eq!(turns(&rig, SCHEMA_TURN_MS), [true; 3]);
}

proptest! {
    /// A step writes or deletes up to two keys. It may be previewed, applied, or both, and history may be compacted.
    #[test]
    fn changed_values_lead_from_an_earlier_preview_to_a_later_one(
        steps in prop::collection::vec((prop::collection::btree_map(0..3_u8, 0..4_u8, 1..3), 0..8_u8), 40),
    ) {
        let (mut rig, scope) = (Rig::new(), Scope("p/".into()));
        let to_values = |entries: Vec<KeyValue>| entries.into_iter().map(|entry| (entry.key, entry.value));
        let mut earlier = None;
        for (writes, choices) in steps {
            let to_op = |(key, value): (u8, u8)| match value {
                0 => delete_op(&format!("p/{key}")),
                _ => put_op(&format!("p/{key}"), &value.to_string()),
            };
            let proposal = anonymous_proposal(txn_command(writes.into_iter().map(to_op).collect()));
            let view = rig.machine.reader().view();
            let preview = view.preview_proposal(&proposal, 0).unwrap().1;
            let whole: BTreeMap<_, _> = to_values(preview.read_scope(&scope, None).unwrap()).collect();
            if let Some((version, old)) = &earlier && let Some(changed) = preview.read_changed_values(&scope, version, None) {
                let mut known = BTreeMap::clone(old);
                prop_assert!(known.keys().eq(whole.keys()));
                known.extend(to_values(changed));
                prop_assert_eq!(&known, &whole);
            }
            if choices & 1 == 0 {
                earlier = Some((preview.identify_scope(&scope), whole));
            }
            drop((preview, view));
            if choices & 2 == 0 {
                rig.apply_proposal(proposal).unwrap();
            }
            if choices & 4 == 0 {
                rig.apply_command(Command::Compact { revision: rig.machine.root.numbers.revision }).ok();
                rig.trim_fully();
            }
        }
    }
}

#[test]
fn preview_reads_only_changed_values_and_none_across_a_restore() {
    let (mut rig, scope) = (Rig::new(), Scope("p/".into()));
    for number in 0..100 {
        rig.put(&format!("p/{number}"), "old");
    }
    let preview = |rig: &Rig, key| {
        let proposal = anonymous_proposal(txn_command(vec![put_op(key, "new")]));
        rig.machine.reader().view().preview_proposal(&proposal, 0).unwrap().1
    };
    let earlier = preview(&rig, "p/1").identify_scope(&scope);
    rig.put("p/2", "other");
    let changed = preview(&rig, "p/3").read_changed_values(&scope, &earlier, None).unwrap();
    assert_eq!(changed.iter().map(|entry| &entry.value).collect::<Vec<_>>(), ["old", "other", "new"]);
    assert_eq!(preview(&rig.restore_copy(), "p/3").read_changed_values(&scope, &earlier, None), None);
}
