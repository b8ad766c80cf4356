//! Scratch stores: they reach the same states as the live store, without a second index.

use crate::state::index::Direction;
use crate::tests::support::*;
use crate::{Machines, Options};
use std::sync::Arc;
use tenure_model::log::{Batch, Command};
use tenure_model::{KeyRange, LogPosition};

fn build_batch(commands: impl IntoIterator<Item = Command>) -> Batch {
    Batch { proposed_at_ms: 0, elapsed_ms: 0, proposals: commands.into_iter().map(anonymous_proposal).collect() }
}

#[test]
fn scratch_store_has_own_entries_only_for_keys_that_differ_from_the_live_ones() {
    let (mut rig, options) = (Rig::new(), Options::default());
    // The large values put the versions of a key into different blocks.
    for _ in 0..3 {
        for key in ["changed", "leased", "same", "trimmed"] {
            rig.put(key, &"v".repeat(400_000));
        }
    }
    let (image, before) = (rig.image_blocks(), rig.machine.root.clone());
    let put = |key| Command::Txn(build_txn(Vec::new(), vec![put_op(key, "new")], Vec::new()));
    let batch =
        build_batch([put("changed"), put("added"), Command::TtlSet { key: "leased".into(), id: 7, ttl_ms: 9_000 }]);
    let at = LogPosition { index: 100, ..before.applied.unwrap() };
    rig.machine.apply_batch(at, &batch).unwrap();
    let trimmed = before.index.get(b"trimmed").unwrap();
    rig.machine.root.index.insert(trimmed.with_history(trimmed.history().without_oldest(1)));
    rig.machine.publish();

    let mut live = rig.machine.reader().begin_repair();
    live.group = Arc::new(imbl::OrdMap::unit(0, rig.machine.reader()));
    let load = |live| {
        let reader = write_snapshot_file(&image);
        Machines::load_scratch(reader.random_access_handle(), new_block_store(), &options, reader, live).unwrap()
    };
    let list_shared = |scratch: &Machines| {
        let keys = scratch.get(0).unwrap().root.index.iter(&KeyRange::all(), Direction::Forward, 0);
        let shared = keys.filter(|key| std::ptr::eq(key.key(), rig.machine.root.index.get(key.key()).unwrap().key()));
        shared.map(|key| key.copy_key()).collect::<Vec<_>>()
    };
    let records = load(None);
    assert_eq!(records.count_keys(), 0);
    assert!(records.reader().begin_repair().can_ever_have((2, 0)));

    let mut scratch = load(Some(&live));
    assert_eq!(list_shared(&scratch), ["same"]);
    for key in before.index.iter(&KeyRange::all(), Direction::Forward, 0) {
        let loaded = scratch.get(0).unwrap().root.index.get(key.key()).unwrap();
        assert!(loaded.versions().eq(key.versions()) && loaded.lease() == 0, "{:?}", key.key());
    }
    scratch.apply_to_scratch(at, &batch, &live).unwrap();
    assert_eq!(list_shared(&scratch), ["added", "changed", "same"]);
    assert_eq!(scratch.state_hash(), rig.machine.state_hash());

    scratch.apply_to_scratch(LogPosition { index: 101, ..at }, &build_batch([put("same")]), &live).unwrap();
    assert!(rig.machine.root.index.get(b"same").unwrap().counted_bytes() > 0, "the live cache still counts it");
}
