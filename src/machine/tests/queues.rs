//! The cached order of a queue, compared with a sorted range read.

use super::support::{Rig, put, single};
use crate::machine::QueueOrder;
use crate::model::claim::permits;
use crate::model::{Command, KeyRange, RangeOp, RangeSort, Revision};
use proptest::prelude::*;

fn assert_order_at(rig: &Rig, order: &mut QueueOrder, revision: Revision) {
    order.move_to(&rig.machine.reader().view(), revision).unwrap();
    let sorted = rig.range(&RangeOp { revision, sort: RangeSort::Create, ..RangeOp::newest(KeyRange::prefix("q/")) });
    assert_eq!((order.entries().len(), sorted.kvs.len()), (sorted.count as usize, sorted.count as usize));
    for (at, (entry, kv)) in order.entries().iter().zip(&sorted.kvs).enumerate() {
        assert_eq!((&entry.key, entry.token, entry.permits), (&kv.key, kv.create_revision, permits(&kv.value)));
        assert_eq!(order.position(&kv.key), Some(at));
    }
}

proptest! {
    #[test]
    fn a_moved_order_equals_a_sorted_read(steps in prop::collection::vec((0..10, 0..8_i64), 1..80)) {
        let (mut rig, mut order) = (Rig::new(), QueueOrder::new(KeyRange::prefix("q/")));
        for (action, number) in steps {
            let (key, view) = (format!("q/{number}"), rig.machine.reader().view());
            let revision = (view.revision() - number).max(view.compacted_revision()).max(1);
            drop(view);
            match action {
                0..=2 => drop(rig.put(&key, &action.to_string())),
                3 => drop(rig.ops(vec![put(&key, ""), put(&format!("q/{}", number + 1), ""), put("r", "")]).unwrap()),
                4..=5 => drop(rig.delete(single(&key))),
                6 => {
                    rig.command(Command::Compact { revision }).ok();
                    rig.trim();
                }
                _ => assert_order_at(&rig, &mut order, revision),
            }
        }
    }
}

#[test]
fn an_order_is_rebuilt_for_another_history_with_the_same_revision() {
    let mut order = QueueOrder::new(KeyRange::prefix("q/"));
    for key in ["q/a", "q/b"] {
        let mut rig = Rig::new();
        let revision = rig.put(key, "");
        assert_order_at(&rig, &mut order, revision);
    }
}

#[test]
fn whole_subtrees_of_deleted_keys_are_still_there_at_older_revisions() {
    let mut rig = Rig::new();
    let full = (0..1000).map(|at| rig.put(&format!("q/{at:03}"), "")).max().unwrap();
    let thinned = rig.delete(KeyRange { start: "q/010".into(), end: Some("q/990".into()) });
    for revision in [full, thinned] {
        assert_order_at(&rig, &mut QueueOrder::new(KeyRange::prefix("q/")), revision);
    }
}
