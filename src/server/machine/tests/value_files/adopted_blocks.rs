//! A machine that reads its history from the snapshots that it writes behaves like one that does not.

use super::{Member, apply_random_command, assert_same_history};
use crate::tests::against_model::{PrintSeedOnPanic, choose_seeds};
use crate::tests::generate::TestRng;
use crate::tests::support::{Rig, restore_machine};
use crate::{Image, Machine, Options, View};
use std::sync::Arc;
use tenure_model::log::Command;
use tenure_model::{Caller, KeyRange, RangeOp, RangeReply};
use tenure_storage::blocks::{BlockOptions, BlockStore, EraseStep, Rotation};
use tenure_storage::engine::Engine;
use tenure_storage::memory::MemoryEngine;
use tenure_test_support::settings::short_or_long;

/// It caches no values, and every commit fills an engine.
fn new_member() -> Member {
    let new_engine = || Arc::new(MemoryEngine::new()) as Arc<dyn Engine>;
    let rotation = Rotation { full_bytes_min: 1, ..Rotation::new(Arc::new(move || Ok(new_engine()))) };
    let options = BlockOptions { rotation: Some(rotation), ..BlockOptions::new(Arc::new(|fault| panic!("{fault}"))) };
    let store = Arc::new(BlockStore::new(new_engine(), options).unwrap());
    let mut member = Member::new();
    member.rig.options = Options { value_cache_bytes: 0, ..Options::default() };
    member.rig.machine = Machine::new(store, &member.rig.options);
    member
}

fn read_oldest_keys(view: &View) -> RangeReply {
    let oldest = RangeOp { revision: view.compacted_revision().max(1), ..RangeOp::at_latest_revision(KeyRange::all()) };
    view.range(&Caller::Anonymous, &oldest).unwrap()
}

fn count_versions(image: &Image, options: &Options) -> u64 {
    let mut blocks = Vec::new();
    let mut keep = |block: &[u8]| {
        blocks.push(block.to_vec().into());
        Ok(())
    };
    image.write_to(&|| Ok(()), &mut keep).unwrap();
    restore_machine(options, blocks).unwrap().values.store.stats().records
}

fn put_many(rig: &mut Rig, text: &str) {
    for key in 0..2_000 {
        rig.put(&format!("k{key}"), &text.repeat(100));
    }
    rig.machine.values.store.wait_until_idle().unwrap();
}

fn compact_all(rig: &mut Rig) {
    rig.apply_command(Command::Compact { revision: rig.machine.reader().view().revision() }).unwrap();
}

#[test]
fn adopting_changes_no_reply_of_any_reader_and_no_image() {
    for seed in choose_seeds(short_or_long(2, 50), short_or_long(1, 50)) {
        let (_announce, mut dice) = (PrintSeedOnPanic(seed), TestRng(seed));
        let (mut member, mut plain) = (new_member(), Rig::new());
        let (mut unwritten, mut old_view, mut old_image) = (None, None, None::<[Image; 2]>);
        for step in 0..400 {
            apply_random_command(&mut dice, [&mut member.rig, &mut plain]);
            if step == 200 && seed.is_multiple_of(2) {
                member.use_value_files();
            }
            let machine = &mut member.rig.machine;
            match dice.below(24) {
                0..=5 => drop(machine.trim_step(1 + dice.below(20) as usize).unwrap()),
                6 | 7 => member.rig.trim_fully(),
                8 | 9 => machine.values.store.wait_until_idle().unwrap(),
                10..=13 => match unwritten.take() {
                    None => unwritten = Some(machine.image()),
                    Some(image) => drop(member.write_image(&image, true)),
                },
                14 | 15 => match old_view.take() {
                    None => old_view = Some((machine.reader().view(), plain.machine.reader().view())),
                    Some((actual, expected)) => assert!(read_oldest_keys(&actual) == read_oldest_keys(&expected)),
                },
                // The machine does not track the root of a standalone image, so only the pin keeps its records.
                16 | 17 => match old_image.take() {
                    None => old_image = Some([&*machine, &plain.machine].map(|of| of.image().into_standalone())),
                    Some([actual, expected]) => {
                        assert_eq!(count_versions(&actual, &plain.options), count_versions(&expected, &plain.options));
                    }
                },
                18 => assert_same_history(&member.rig, &plain),
                _ => {}
            }
        }
        assert_same_history(&member.rig, &plain);
    }
}

#[test]
fn engines_are_dropped_once_no_reader_needs_what_the_snapshot_lacks() {
    let mut member = new_member();
    put_many(&mut member.rig, "old");
    let old_view = member.rig.machine.reader().view();
    put_many(&mut member.rig, "new");
    compact_all(&mut member.rig);
    let store = Arc::clone(&member.rig.machine.values.store);
    let before = store.stats();

    member.write_image(&member.rig.machine.image(), true);
    member.rig.trim_fully();
    assert_eq!(store.stats().records, before.records);
    assert!(read_oldest_keys(&old_view).kvs.iter().all(|pair| pair.value.starts_with(b"old")));

    drop(old_view);
    member.rig.trim_fully();
    store.wait_until_idle().unwrap();
    let after = store.stats();
    assert_eq!(after.records + after.tail_records, 2_000);
    assert!(before.engines > 3, "{before:?}");
    assert_eq!(after.engines, 2, "only the snapshot and the newest engine are left");
    assert_eq!(after.engines_begun, before.engines_begun + 1, "nothing was written again");
}

#[test]
fn snapshot_from_before_an_erasure_brings_no_record_back() {
    let mut member = new_member();
    put_many(&mut member.rig, "old");
    let image = member.rig.machine.image();
    member.rig.put("k7", "new");
    compact_all(&mut member.rig);
    member.rig.trim_fully();
    member.write_image(&image, true);
    drop(image);

    let (reader, store) = (member.rig.machine.reader(), Arc::clone(&member.rig.machine.values.store));
    store.begin_erasure();
    let eraser = reader.try_begin_erasure().unwrap();
    while eraser.erase_in_next_block().unwrap() != EraseStep::Done {}
    drop(eraser);
    member.rig.trim_fully();
    assert_eq!(store.walk(1, usize::MAX).unwrap().iter().filter(|record| record.key == "k7").count(), 1);
}
