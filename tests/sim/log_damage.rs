//! Runs in which logs and votes are damaged, beside all the usual faults and changes of members.
//!
//! One member is damaged at a time, so every entry keeps a copy. Only read errors that pass hit all members at once. No
//! write may be lost, and in the end every log must open without a repair.

use super::damage::flip_byte;
use super::nemesis::Nemesis;
use super::rng::Rng;
use super::swarm::RunParameters;
use super::world::{Report, World};
use std::path::Path;
use std::sync::Arc;
use tenure_raft::MemberId;
use tenure_storage::disk::Disk;
use tenure_storage::simdisk::{SimDisk, Survivors};
use tenure_storage::wal::{Threading, Wal, WalOptions};

const DIR: &str = "/data/wal";
const ANCHOR: &str = "/data/wal/ANCHOR.spare";
const BLOCK_BYTES: usize = 4096;
const SETUP_TIMEOUT_US: u64 = 30_000_000;
/// Damage on a running member waits for the next scrub.
const REPAIR_TIMEOUT_S: u64 = 150;

struct Damager {
    rng: Rng,
    next_us: u64,
    /// The member that was damaged last.
    victim: Option<MemberId>,
    count: u64,
}

fn is_log_intact(disk: &SimDisk) -> bool {
    let options = WalOptions {
        threading: Threading::Pumped,
        segment_bytes: 0,
        keys: super::host::build_keyring(true),
        ..WalOptions::new(DIR, Arc::new(|_| {}))
    };
    Wal::open(Arc::new(disk.fork()), options).is_ok_and(|(_, log)| log.torn_bytes == 0)
}

fn pass_time(world: &mut World, duration_us: u64) {
    let until_us = world.now_us() + duration_us;
    world.run_until("time passes", u64::MAX / 2, |world| world.now_us() >= until_us);
}

fn wait_until_all_serve(world: &mut World) {
    world.run_until("all members serve", SETUP_TIMEOUT_US, |world| {
        world.leader().is_some() && world.unremoved_members().into_iter().all(|id| world.has_recovered(id))
    });
}

impl Damager {
    fn is_victim_healed(&self, world: &World) -> bool {
        self.victim.is_none_or(|id| world.has_recovered(id) && is_log_intact(&world.disk_of(id)))
    }

    fn step(&mut self, world: &mut World) -> Option<()> {
        if world.now_us() < self.next_us {
            return None;
        }
        self.next_us = world.now_us() + self.rng.between(100_000, 700_000);
        // The same member may be hit again while it still waits for its entries.
        let victim = if self.is_victim_healed(world) {
            *self.rng.pick(&world.running_members()).filter(|id| world.has_recovered(**id))?
        } else {
            self.victim.filter(|_| self.rng.percent_chance(15))?
        };
        let is_stopped = self.rng.percent_chance(75) && world.running_members().contains(&victim);
        if is_stopped {
            self.stop(world, victim);
        }
        // It takes both copies of the vote to stop a member, so the anchor is damaged only if the next start follows.
        let is_anchor = is_stopped && self.rng.percent_chance(10) && is_log_intact(&world.disk_of(victim));
        if is_anchor {
            flip_byte(&world.disk_of(victim), Path::new(ANCHOR), self.rng.below(12));
            world.start_host(victim);
            return None;
        }
        self.damage_log(world, victim)
    }

    /// The system has written the anchor back by now. Before that, a power cut with damage can lose writes.
    fn stop(&mut self, world: &mut World, id: MemberId) {
        world.disk_of(id).open(Path::new(ANCHOR)).and_then(|file| file.sync_data()).unwrap();
        let survivors = self.rng.percent_chance(50).then(|| Survivors::Seeded(self.rng.next()));
        world.kill(id, survivors, world.now_us() + self.rng.between(20_000, 500_000));
    }

    /// Starts all members while they cannot read some of their segments, and again after the errors have passed.
    fn restart_all_during_read_errors(&mut self, world: &mut World) {
        let members = world.running_members();
        members.iter().for_each(|id| self.stop(world, *id));
        for &id in &members {
            let disk = world.disk_of(id);
            let segments = disk.list(Path::new(DIR)).unwrap().into_iter().filter(|name| name.ends_with(".wal"));
            for name in segments.filter(|_| self.rng.percent_chance(70)) {
                disk.make_unreadable(&Path::new(DIR).join(&name));
                world
                    .trace()
                    .record(format!("{:>6} ms Damage: {name} on member {id} is unreadable", world.now_us() / 1000));
            }
            world.start_host(id);
        }
        pass_time(world, self.rng.between(100_000, 2_000_000));
        for id in members {
            self.stop(world, id);
            world.disk_of(id).make_readable();
        }
    }

    /// Leaves the newest writes on a bare majority. Then one of those members is damaged, and the others are killed.
    fn damage_last_copy_in_reach(&mut self, world: &mut World) -> Option<()> {
        let (leader, mut followers) = (world.leader()?, world.running_members());
        followers.retain(|id| *id != leader);
        self.rng.shuffle(&mut followers);
        let (behind, current) = followers.split_at(followers.len() / 2);
        behind.iter().for_each(|id| world.net().cut_link(leader, *id));
        pass_time(world, 400_000);

        let (&victim, others) = current.split_first()?;
        others.iter().chain([&leader]).for_each(|id| world.kill(*id, None, world.now_us() + 2_500_000));
        behind.iter().for_each(|id| world.net().restore_link(leader, *id));
        self.stop(world, victim);
        self.damage_log(world, victim)
    }

    fn damage_log(&mut self, world: &mut World, victim: MemberId) -> Option<()> {
        let disk = world.disk_of(victim);
        disk.open(Path::new(ANCHOR)).and_then(|file| file.sync_data()).ok()?;
        let mut names = disk.list(Path::new(DIR)).ok()?;
        names.retain(|name| name.ends_with(".wal"));
        let path = Path::new(DIR).join(if self.rng.percent_chance(60) { names.last() } else { self.rng.pick(&names) }?);
        let (bytes, file) = (disk.contents(&path)?, disk.open(&path).ok()?);
        let last = bytes.iter().rposition(|byte| *byte != 0)?;
        let last_vote = bytes.windows(4).rposition(|head| head == [0xC7, 0x5E, 2, 0]).unwrap_or(64);
        let at = match self.rng.below(4) {
            0 => last as u64,
            1 => last_vote as u64 + self.rng.below(40),
            _ => self.rng.below(last as u64 + 1),
        };

        let how = match self.rng.below(7) {
            0 => file.set_len(at).map(|()| "is cut short").ok(),
            1 => disk.remove(&path).and_then(|()| disk.sync_dir(Path::new(DIR))).map(|()| "is removed").ok(),
            2 | 3 => file.write_at(&[0; BLOCK_BYTES], at - at % BLOCK_BYTES as u64).map(|()| "has a zeroed block").ok(),
            4 if !world.running_members().contains(&victim) => {
                disk.make_unreadable(&path);
                Some("cannot be read")
            }
            _ => flip_byte(&disk, &path, at).map(|()| "has a bad byte"),
        }?;
        file.sync_data().ok();
        (self.victim, self.count) = (Some(victim), self.count + 1);
        let (now_ms, path) = (world.now_us() / 1000, path.display());
        world.trace().record(format!("{now_ms:>6} ms Damage: {path} on member {victim} {how} at {at} of {last}"));
        Some(())
    }
}

pub(crate) fn run_seed(seed: u64) -> Report {
    let mut world = World::start(seed, |swarm| RunParameters { namespaces: true, log_damage: true, ..swarm });
    world.start_clients();
    let mut nemesis = Nemesis::new(world.fork_rng());
    let mut damager = Damager { rng: world.fork_rng(), next_us: 0, victim: None, count: 0 };
    pass_time(&mut world, damager.rng.between(500_000, 2_000_000));
    wait_until_all_serve(&mut world);
    damager.restart_all_during_read_errors(&mut world);
    wait_until_all_serve(&mut world);
    damager.damage_last_copy_in_reach(&mut world);

    let until_us = world.now_us() + world.swarm().fault_phase_ms * 1000;
    while world.now_us() < until_us && !world.has_violations() {
        nemesis.step(&mut world);
        damager.step(&mut world);
        world.tick();
    }
    world.heal();
    world.heal_and_wait_for_convergence();
    let find_damaged =
        |world: &World| world.members_known_to_leader().into_iter().find(|id| !is_log_intact(&world.disk_of(*id)));
    for waited_s in 0.. {
        match find_damaged(&world).filter(|_| !world.has_violations()) {
            Some(id) if waited_s > REPAIR_TIMEOUT_S => {
                let (files, members) = (world.disk_of(id).list(Path::new(DIR)), world.describe_members());
                world.record_violation(format!("repair: log {id} is still damaged: {files:?}; {members}"));
            }
            Some(_) => world.run_idle(1_000_000),
            None => break,
        }
    }
    world.finish(seed, damager.count)
}
