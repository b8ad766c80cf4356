//! Runs in which the value files and snapshots of several members are damaged, beside the usual faults.
//!
//! Every value keeps a good copy on some member. So no request may find one lost, and in the end every member must have
//! all of them again, in files that can be read.

use super::client::{Client, new_write_record, put_op, single_op_txn};
use super::host::{BlockStores, build_keyring, open_snapshots};
use super::ledger::{Branch, Write, WriteOutcome};
use super::nemesis::Nemesis;
use super::rng::Rng;
use super::swarm::{Fault, RunParameters};
use super::world::{Report, World};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tenure_machine::Machines;
use tenure_model::log::Txn;
use tenure_model::{Caller, Compare, CompareOp, CompareTarget, Failure, KeyRange, LeaseChoice, RangeOp};
use tenure_raft::MemberId;
use tenure_storage::disk::{Disk, read_fully};
use tenure_storage::encryption::{EncryptedDisk, OVERHEAD_BYTES};
use tenure_storage::simdisk::SimDisk;

const DIR: &str = "/data/snapshot";
/// The archive: values that are never overwritten, and that fill a block each.
const ARCHIVE_KEYS: u64 = 15;
const ARCHIVE_VALUE_BYTES: usize = 15_000;
const SETUP_TIMEOUT_US: u64 = 60_000_000;
/// Damage that no read meets waits for the next scrub.
const REPAIR_TIMEOUT_US: u64 = 150_000_000;
const REPAIR_CHECK_INTERVAL_US: u64 = 1_000_000;

fn archive_key(number: u64) -> Bytes {
    format!("archive/{number}").into()
}

fn archive_marker(number: u64) -> String {
    format!("<archive {number}>")
}

fn archive_value(number: u64) -> Bytes {
    (archive_marker(number) + &"a".repeat(ARCHIVE_VALUE_BYTES)).into()
}

impl Client {
    async fn write_archive(mut self) {
        // This raises the feature level.
        self.create_namespace().await;
        for number in 0..ARCHIVE_KEYS {
            let txn = single_op_txn(put_op(&archive_key(number), &archive_value(number), LeaseChoice::Detach));
            let write = Write { is_retried: true, ..new_write_record(format!("archive {number}"), Branch::default()) };
            while !matches!(self.write(write.clone(), txn.clone()).await.0, WriteOutcome::Acked { .. }) {}
        }
    }

    /// Reads the archive, and makes writes that apply can decide only with one of its values.
    async fn use_archive(mut self) {
        while !self.should_stop() {
            let number = self.rng.below(ARCHIVE_KEYS);
            let (range, value) = (KeyRange::key(archive_key(number)), archive_value(number));
            let is_wrong = if self.rng.percent_chance(50) {
                let linearizable = self.rng.percent_chance(50);
                let seen = self.read(range, linearizable, 0).await;
                seen.is_some_and(|seen| seen.iter().any(|kv| kv.value != value))
            } else {
                let who = self.unique_name("check");
                let (key, own) = (Bytes::from("checked"), Bytes::from(who.clone()));
                let compares = vec![Compare { range, op: CompareOp::Equal, target: CompareTarget::Value(value) }];
                let txn = Txn { compares, ..single_op_txn(put_op(&key, &own, LeaseChoice::Detach)) };
                let write = new_write_record(who, Branch { puts: vec![(key, own)], deletes: Vec::new() });
                matches!(self.write(write, txn).await.0, WriteOutcome::Acked { succeeded: false, .. })
            };
            if is_wrong {
                self.ledger.record_violation(format!("wrong byte: in the value of archive/{number}"));
            }
            self.sleep_randomly(10, 200).await;
        }
    }
}

/// Damages files, and sees to it that every value keeps a good copy.
struct Damager {
    rng: Rng,
    next_us: u64,
    /// The member that is never damaged. Without one, only the archive is, and each of its values on all members but one.
    spared: Option<MemberId>,
    damaged_snapshots: BTreeSet<(MemberId, PathBuf)>,
    count: u64,
}

fn list_files(disk: &SimDisk, suffix: &str) -> Vec<PathBuf> {
    let names = disk.list(Path::new(DIR)).unwrap_or_default().into_iter().filter(|name| name.ends_with(suffix));
    names.map(|name| Path::new(DIR).join(name)).collect()
}

pub(crate) fn flip_byte(disk: &SimDisk, path: &Path, at: u64) -> Option<()> {
    let (byte, file) = (*disk.contents(path)?.get(usize::try_from(at).ok()?)?, disk.open(path).ok()?);
    file.write_at(&[byte.wrapping_add(1)], at).and_then(|()| file.sync_data()).ok()
}

impl Damager {
    fn step(&mut self, world: &mut World) {
        if world.now_us() < self.next_us {
            return;
        }
        self.next_us = world.now_us() + self.rng.between(100_000, 900_000);
        let Some(what) = self.damage_files(world) else { return };
        self.count += 1;
        world.trace().record(format!("{:>6} ms Damage: {what}", world.now_us() / 1000));
    }

    fn damage_files(&mut self, world: &mut World) -> Option<String> {
        let members = world.unremoved_members();
        let Some(spared) = self.spared else {
            let number = self.rng.below(ARCHIVE_KEYS);
            let victims = members.into_iter().filter(|id| *id != 1 + number % world.swarm().members);
            let hit: Vec<_> = victims.filter(|id| self.damage_archive_value(&world.disk_of(*id), number)).collect();
            self.perhaps_restart(world, *hit.first()?);
            return Some(format!("archive/{number} on members {hit:?}"));
        };
        let victim = *self.rng.pick(&members).filter(|id| **id != spared)?;
        let disk = world.disk_of(victim);
        let path = if self.rng.percent_chance(25) {
            self.pick_snapshot(world, victim)?
        } else {
            self.rng.pick(&list_files(&disk, ".values"))?.clone()
        };
        let how = self.damage_file(&disk, &path)?;
        self.perhaps_restart(world, victim);
        Some(format!("{} on member {victim} {how}", path.display()))
    }

    /// A restart empties the caches, from which most damage would be repaired.
    fn perhaps_restart(&mut self, world: &mut World, id: MemberId) {
        if self.rng.percent_chance(25) {
            world.kill(id, None, world.now_us() + self.rng.between(20_000, 500_000));
        }
    }

    fn damage_archive_value(&mut self, disk: &SimDisk, number: u64) -> bool {
        let marker = archive_marker(number);
        let mut damage = |path: &PathBuf| {
            let file = EncryptedDisk::wrap(Arc::new(disk.fork()), &build_keyring(true)).open_read(path).ok()?;
            let mut content = vec![0; usize::try_from(file.len().ok()?).ok()?];
            read_fully(&*file, &mut content, 0).ok()?;
            let start = content.windows(marker.len()).position(|window| window == marker.as_bytes())?;
            let at = (start + marker.len()) as u64 + self.rng.below(ARCHIVE_VALUE_BYTES as u64);
            // In an encrypted file, that is a byte of the chunk that has this one.
            let chunks_before = file.for_salvage().map_or(0, |_| at / file.append_alignment() as u64);
            flip_byte(disk, path, at + chunks_before * OVERHEAD_BYTES as u64)
        };
        list_files(disk, ".values").iter().filter_map(&mut damage).count() > 0
    }

    /// A simulated member cannot fetch a snapshot while it starts, so it always keeps one that reaches its log.
    fn pick_snapshot(&mut self, world: &World, id: MemberId) -> Option<PathBuf> {
        let files = list_files(&world.disk_of(id), ".snap");
        let [older, newest] = &files[..] else { return None };
        if files.iter().any(|path| self.damaged_snapshots.contains(&(id, path.clone()))) {
            return None;
        }
        let index_of = |path: &Path| path.file_name()?.to_str()?.split('-').next()?.parse::<u64>().ok();
        let (purged, last) = world.log_range_of(id)?;
        let is_log_whole = purged <= index_of(older) && last >= index_of(newest) && self.rng.percent_chance(70);
        let path = if is_log_whole { newest } else { older };
        self.damaged_snapshots.insert((id, path.clone()));
        Some(path.clone())
    }

    fn damage_file(&mut self, disk: &SimDisk, path: &Path) -> Option<&'static str> {
        let at = self.rng.below(disk.contents(path)?.len().max(1) as u64);
        match self.rng.below(6) {
            0 => {
                let file = disk.open(path).ok()?;
                file.set_len(at).and_then(|()| file.sync_data()).ok().map(|()| "is cut short")
            }
            1 => disk.remove(path).and_then(|()| disk.sync_dir(Path::new(DIR))).ok().map(|()| "is removed"),
            2 => {
                disk.make_unreadable(path);
                Some("cannot be read")
            }
            _ => flip_byte(disk, path, at).map(|()| "has a bad byte"),
        }
    }
}

/// Loads a member's newest snapshot with all of its values, and reads every version in it.
fn check_files(disk: &SimDisk) -> Result<(), Failure> {
    let snapshots = open_snapshots(disk.fork(), true)?;
    let found = snapshots.newest_verified()?;
    let (Some((_, blocks)), None) = (found.snapshot, found.damaged.first()) else {
        return Err(Failure::Fault(format!("{:?}", found.damaged)));
    };
    let state =
        Machines::restore(BlockStores::default().build_factory(Arc::new(|_| {}))()?, &Default::default(), blocks)?;
    let view = state.reader().view();
    let mut next = view.compacted_revision().max(1);
    view.range(&Caller::System, &RangeOp { revision: next, ..RangeOp::at_latest_revision(KeyRange::all()) })?;
    while next <= view.revision() {
        next = view.events_in_ranges(&[KeyRange::all()], next, usize::MAX)?.upto + 1;
    }
    for number in 0..ARCHIVE_KEYS {
        // The snapshot may be older than the last of them. One that it lacks by mistake would fail its state hash.
        if view.get(&Caller::System, &archive_key(number), 0)?.is_some_and(|kv| kv.value != archive_value(number)) {
            return Err(Failure::Fault(format!("archive/{number} has a wrong byte")));
        }
    }
    Ok(())
}

fn wait_until_repaired(world: &mut World) {
    let until_us = world.now_us() + REPAIR_TIMEOUT_US;
    let mut waiting = world.unremoved_members();
    while let Some(id) = waiting.last().copied().filter(|_| !world.has_violations()) {
        match check_files(&world.disk_of(id)) {
            Ok(()) => drop(waiting.pop()),
            Err(failure) if world.now_us() > until_us => {
                world.record_violation(format!("repair: member {id} is still damaged: {failure}"));
            }
            Err(_) => world.run_idle(REPAIR_CHECK_INTERVAL_US),
        }
    }
}

pub(crate) fn run_seed(seed: u64) -> Report {
    let mut world = World::start(seed, |mut swarm| {
        // It could remove the member with the last good copy.
        swarm.faults.retain(|fault| *fault != Fault::Membership);
        RunParameters { namespaces: true, large_values: true, ..swarm }
    });
    let archivist = world.new_client("archivist");
    world.spawn_client(Box::pin(archivist.write_archive()));
    world.run_until("the archive is written", SETUP_TIMEOUT_US, World::have_clients_ended);
    // A quorum is not enough: the member that is to keep the good copy of a value must have got it.
    world.run_until("all members have the archive", SETUP_TIMEOUT_US, |world| world.have_members_same_revision());
    world.start_clients();
    for name in ["a0", "a1"] {
        let client = world.new_client(name);
        world.spawn_client(Box::pin(client.use_archive()));
    }
    let (mut nemesis, mut rng) = (Nemesis::new(world.fork_rng()), world.fork_rng());
    let spared = rng.percent_chance(50).then(|| rng.between(1, world.swarm().members));
    let mut damager = Damager { rng, next_us: 0, spared, damaged_snapshots: BTreeSet::new(), count: 0 };
    let until_us = world.now_us() + world.swarm().fault_phase_ms * 1000;
    while world.now_us() < until_us && !world.has_violations() {
        nemesis.step(&mut world);
        damager.step(&mut world);
        world.tick();
    }
    if !world.has_violations() {
        world.heal_and_wait_for_convergence();
        wait_until_repaired(&mut world);
    }
    world.finish(seed, damager.count)
}
