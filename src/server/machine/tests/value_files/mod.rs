//! A machine that keeps large values in value files, and restarts from snapshots that refer to them, behaves like one
//! that does neither.

mod adopted_blocks;
mod scratch;

use super::against_model::{PrintSeedOnPanic, choose_seeds};
use super::generate::TestRng;
use super::support::{Rig, assert_verify_agrees_with_restore, new_block_store, put_op};
use crate::{BlockCopies, Image, Machine};
use bytes::Bytes;
use std::cell::Cell;
use std::path::Path;
use std::sync::Arc;
use tenure_model::log::Command;
use tenure_model::{KeyRange, RangeOp, Revision};
use tenure_storage::blocks::Search;
use tenure_storage::disk::Disk;
use tenure_storage::simdisk::{SimDisk, Survivors};
use tenure_storage::snapshot::{SnapshotId, SnapshotMeta, SnapshotStore};
use tenure_test_support::settings::short_or_long;

const DIR: &str = "/snapshot";
const KEYS: u64 = 40;
const FILE_BYTES: u64 = 24 << 10;

struct Member {
    rig: Rig,
    disk: SimDisk,
    snapshots: SnapshotStore,
}

impl Member {
    fn new() -> Self {
        let disk = SimDisk::new();
        Self { rig: Rig::new(), snapshots: SnapshotStore::open(Arc::new(disk.clone()), DIR).unwrap(), disk }
    }

    fn use_value_files(&self) {
        self.rig.machine.values.store.use_value_files(Arc::clone(self.snapshots.value_files()), FILE_BYTES);
    }

    fn write_snapshot(&self) -> SnapshotId {
        self.write_image(&self.rig.machine.image(), false)
    }

    fn write_image(&self, image: &Image, offers_blocks: bool) -> SnapshotId {
        let go_on = || Ok(());
        let (last, membership, extra) = (image.applied().unwrap(), Bytes::new(), Bytes::new());
        let meta = SnapshotMeta { cluster_id: 1, last, membership, revision: 1, created_wall_ms: 0, extra };
        let mut export = image.block_store().begin_export(self.snapshots.yield_hooks()).unwrap();
        let mut writer = self.snapshots.begin_snapshot_with_references(meta).unwrap();
        let next_offset = Cell::new(writer.next_block_offset());
        let mut copies = offers_blocks.then(|| BlockCopies::new(&next_offset));
        let mut emit = |block: &[u8]| writer.write_block(block).map(|()| next_offset.set(writer.next_block_offset()));
        image.write_snapshot(export.as_mut(), copies.as_mut(), &go_on, &mut emit).unwrap();
        export.iter().for_each(|export| export.make_durable(&go_on).unwrap());
        let summary = writer.finish().unwrap();
        export.into_iter().for_each(|export| export.finish());
        let id = SnapshotId::from_meta(&summary.meta);
        if let Some(copies) = copies {
            copies.offer_to(image.block_store(), self.snapshots.read(id).unwrap().random_access_handle()).unwrap();
        }
        id
    }

    /// Cuts the power, and loads the newest snapshot, whose history stays in its files.
    fn restart(&mut self, survivors: Survivors) {
        self.disk = self.disk.fork();
        self.disk.crash(survivors);
        self.snapshots = SnapshotStore::open(Arc::new(self.disk.clone()), DIR).unwrap();
        let reader = self.snapshots.newest_loadable().unwrap().snapshot.unwrap().1.keep_references();
        let file = reader.random_access_handle();
        self.rig.machine = Machine::restore_from_file(file, new_block_store(), &self.rig.options, reader).unwrap();
    }

    /// Loads a snapshot as another member would, and checks that the transfer can resume anywhere.
    fn send_snapshot(&self, id: SnapshotId, dice: &mut TestRng) -> Rig {
        let mut raw = self.snapshots.read_raw(id).unwrap();
        let bytes = raw.by_ref().collect::<Result<Vec<_>, _>>().unwrap().concat();
        assert_eq!(raw.length(), bytes.len() as u64);
        let offset = dice.below(raw.length());
        raw.seek(offset);
        assert!(raw.collect::<Result<Vec<_>, _>>().unwrap().concat() == bytes[offset as usize..], "from {offset} on");
        let mut import = SnapshotStore::open(Arc::new(SimDisk::new()), DIR).unwrap().import().unwrap();
        import.write(&bytes).unwrap();
        let machine = Machine::restore(new_block_store(), &self.rig.options, import.verify().unwrap().read().unwrap());
        Rig { machine: machine.unwrap(), ..Rig::new() }
    }

    /// Changes a byte in a value file, cuts one short, or removes one.
    fn damage_value_file(&self, dice: &mut TestRng) {
        let names = self.disk.list(Path::new(DIR)).unwrap().into_iter().filter(|name| name.contains(".values"));
        let path = Path::new(DIR).join(dice.pick(&names.collect::<Vec<_>>()));
        let bytes = self.disk.contents(&path).unwrap();
        let (file, at) = (self.disk.open(&path).unwrap(), dice.below(bytes.len() as u64));
        match dice.below(4) {
            0 => self.disk.remove(&path).unwrap(),
            1 => file.set_len(at).unwrap(),
            _ => file.write_at(&[!bytes[at as usize]], at).unwrap(),
        }
    }

    fn count_value_file_bytes(&self) -> u64 {
        let names = self.disk.list(Path::new(DIR)).unwrap().into_iter().filter(|name| name.contains(".values"));
        names.map(|name| self.disk.contents(&Path::new(DIR).join(name)).unwrap().len() as u64).sum()
    }
}

fn assert_same_history(actual: &Rig, expected: &Rig) {
    assert_eq!(actual.machine.state_hash(), expected.machine.state_hash());
    let view = expected.machine.reader().view();
    let (oldest, newest) = (view.compacted_revision().max(1), view.revision());
    for revision in [oldest, oldest.midpoint(newest), newest] {
        let all = RangeOp { revision, ..RangeOp::at_latest_revision(KeyRange::all()) };
        assert!(actual.read_range(&all) == expected.read_range(&all), "the keys differ at revision {revision}");
    }
    let count_versions = |rig: &Rig| rig.restore_copy().machine.values.store.stats().records;
    assert_eq!(count_versions(actual), count_versions(expected), "a compacted version is left, or another is missing");
}

fn apply_random_command(dice: &mut TestRng, rigs: [&mut Rig; 2]) {
    let view = rigs[0].machine.reader().view();
    let (key, revision) = (dice.below(KEYS), view.revision());
    let compact_to =
        view.compacted_revision() + dice.below((revision - view.compacted_revision()) as u64 + 1) as Revision;
    let mut build_put = |key: u64| {
        let length = dice.pick(&[10, 300, 1_500, 3_000, 9_000, 20_000]);
        put_op(&format!("k{:02}", key % KEYS), &format!("{revision}{}", "x".repeat(length)))
    };
    let puts = [build_put(key), build_put(key + 1), build_put(key + 2)];
    let choice = dice.below(20) as usize;
    for rig in rigs {
        match choice {
            0 | 1 => drop(rig.apply_command(Command::Compact { revision: compact_to })),
            2 => drop(rig.delete(KeyRange::prefix(format!("k{}", key / 10)))),
            3 | 4 => drop(rig.delete(KeyRange::key(format!("k{key:02}")))),
            _ => drop(rig.apply_ops(puts[..=choice % 3].to_vec()).unwrap()),
        }
    }
}

#[test]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
fn value_files_change_no_reply_and_no_image() {
    for seed in choose_seeds(short_or_long(3, 50), short_or_long(2, 50)) {
        let (_announce, mut dice) = (PrintSeedOnPanic(seed), TestRng(seed));
        let (mut member, mut plain, mut referenced_bytes) = (Member::new(), Rig::new(), 0);
        for step in 0..300 {
            apply_random_command(&mut dice, [&mut member.rig, &mut plain]);
            if step == 30 {
                member.use_value_files();
            }
            match dice.below(25) {
                0..3 => drop(member.rig.machine.trim_step(1 + dice.below(20) as usize).unwrap()),
                3 => member.rig.trim_fully(),
                4 | 5 if step > 30 => {
                    let id = member.write_snapshot();
                    referenced_bytes += member.snapshots.referenced_bytes(id);
                    assert_same_history(&member.send_snapshot(id, &mut dice), &plain);
                    if dice.one_in(2) {
                        member.restart(Survivors::Seeded(dice.next()));
                        member.use_value_files();
                    }
                    assert_same_history(&member.rig, &plain);
                }
                _ => {}
            }
        }
        assert!(referenced_bytes > 1 << 20, "too little was referred to: {referenced_bytes} bytes");
    }
}

#[test]
fn damaged_records_change_no_hash_and_come_back_from_a_copy_even_after_they_were_lost() {
    let mut repaired = 0;
    for seed in choose_seeds(short_or_long(6, 200), short_or_long(2, 50)) {
        let (_announce, mut dice) = (PrintSeedOnPanic(seed), TestRng(seed));
        let (mut member, mut plain) = (Member::new(), Rig::new());
        for rig in [&mut member.rig, &mut plain] {
            rig.apply_command(Command::RaiseFeatureLevel { level: 6 }).unwrap();
        }
        member.use_value_files();
        (0..60).for_each(|_| apply_random_command(&mut dice, [&mut member.rig, &mut plain]));
        member.write_snapshot();
        (0..2).for_each(|_| member.damage_value_file(&mut dice));
        member.restart(Survivors::Everything);
        member.use_value_files();
        assert_eq!(member.rig.machine.state_hash(), plain.machine.state_hash());
        let repair = member.rig.machine.reader().begin_repair();
        repair.salvage().unwrap();
        if dice.one_in(2) {
            repair.advance_search(&repair.list_wanted(None), Search::Lost);
            assert_verify_agrees_with_restore(&member.rig.options, &member.rig.image_blocks());
            member.rig = member.rig.restore_copy();
            assert_eq!(member.rig.machine.state_hash(), plain.machine.state_hash());
        }
        let (repair, source) = (member.rig.machine.reader().begin_repair(), plain.machine.reader().begin_repair());
        let wanted = repair.list_wanted(None);
        for place in &wanted {
            repair.accept_copies(&source.find_copies(&[*place], true).unwrap()).unwrap();
        }
        assert_same_history(&member.rig, &plain);
        repaired += wanted.len();
    }
    assert!(repaired > 0, "the damage hit no record");
}

#[test]
fn sparse_files_are_copied_and_go_once_no_snapshot_needs_them() {
    let mut member = Member::new();
    member.use_value_files();
    let value = "x".repeat(15_000);
    for number in 0..400 {
        member.rig.put(&format!("{}/{number}", if number % 8 == 0 { "kept" } else { "gone" }), &value);
    }
    member.write_snapshot();
    let full_bytes = member.count_value_file_bytes();
    assert!((6_000_000..6_100_000).contains(&full_bytes), "each value is written once: {full_bytes}");
    member.rig.delete(KeyRange::prefix("gone/"));
    for is_needed_by_older_snapshot in [true, false] {
        let revision = member.rig.put("later", &value);
        member.rig.apply_command(Command::Compact { revision }).unwrap();
        member.rig.trim_fully();
        member.rig.machine.values.store.wait_until_idle().unwrap();
        member.write_snapshot();
        assert_eq!(member.count_value_file_bytes() >= full_bytes, is_needed_by_older_snapshot);
    }
    member.restart(Survivors::Nothing);
    assert_eq!(member.rig.read_range(&RangeOp::at_latest_revision(KeyRange::prefix("kept/"))).kvs.len(), 50);
    assert!(member.count_value_file_bytes() < full_bytes / 2, "{}", member.count_value_file_bytes());
}
