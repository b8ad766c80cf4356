//! The cached order of a queue, compared with a sorted range read.

use super::support::{Rig, put_op, single_key_range};
use crate::QueueOrder;
use proptest::prelude::*;
use tenure_model::claim::parse_permits;
use tenure_model::log::Command;
use tenure_model::{KeyRange, RangeOp, RangeSort, Revision};

fn assert_order_at(rig: &Rig, order: &mut QueueOrder, revision: Revision) {
    order.move_to_revision(&rig.machine.reader().view(), revision).unwrap();
    let sorted = rig.read_range(&RangeOp {
        revision,
        sort: RangeSort::Create,
        ..RangeOp::at_latest_revision(KeyRange::prefix("q/"))
    });
    assert_eq!((order.entries().len(), sorted.kvs.len()), (sorted.count as usize, sorted.count as usize));
    for (at, (entry, kv)) in order.entries().iter().zip(&sorted.kvs).enumerate() {
        assert_eq!((&entry.key, entry.token, entry.permits), (&kv.key, kv.create_revision, parse_permits(&kv.value)));
        assert_eq!(order.position(&kv.key), Some(at));
    }
}

proptest! {
    #[test]
    fn incrementally_updated_queue_order_matches_a_sorted_read(steps in prop::collection::vec((0..10, 0..8_i64), 1..80)) {
        let (mut rig, mut order) = (Rig::new(), QueueOrder::new(KeyRange::prefix("q/")));
        for (action, number) in steps {
            let (key, view) = (format!("q/{number}"), rig.machine.reader().view());
            let revision = (view.revision() - number).max(view.compacted_revision()).max(1);
            drop(view);
            match action {
                0..=2 => drop(rig.put(&key, &action.to_string())),
                3 => drop(rig.apply_ops(vec![put_op(&key, ""), put_op(&format!("q/{}", number + 1), ""), put_op("r", "")]).unwrap()),
                4..=5 => drop(rig.delete(single_key_range(&key))),
                6 => {
                    rig.apply_command(Command::Compact { revision }).ok();
                    rig.trim_fully();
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
fn deleted_subtrees_are_still_readable_at_older_revisions() {
    let mut rig = Rig::new();
    let full = (0..1000).map(|at| rig.put(&format!("q/{at:03}"), "")).max().unwrap();
    let thinned = rig.delete(KeyRange { start: "q/010".into(), end: Some("q/990".into()) });
    for revision in [full, thinned] {
        assert_order_at(&rig, &mut QueueOrder::new(KeyRange::prefix("q/")), revision);
    }
}
