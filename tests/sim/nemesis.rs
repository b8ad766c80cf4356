//! Schedules a run's faults: injects them into the machines and the network, and ends them again.

use super::host::Trace;
use super::rng::Rng;
use super::swarm::{Fault, RunParameters};
use super::world::World;
use std::time::Duration;
use tenure_model::Caller;
use tenure_raft::MemberId;
use tenure_service::{CompactTarget, Context};
use tenure_storage::simdisk::Survivors;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The fault schedule: when the next fault is due, and the pending repairs.
pub(crate) struct Nemesis {
    rng: Rng,
    next_us: u64,
    /// The leader at the previous step.
    previous_leader: Option<MemberId>,
    repairs: Vec<(u64, Repair)>,
    /// When the next snapshot or compaction is due. These are independent of the faults.
    next_maintenance_us: u64,
    /// How many faults took effect.
    pub(crate) injected_count: u64,
}

enum Repair {
    Link(MemberId, MemberId),
    Slow(MemberId),
}

impl Nemesis {
    pub(crate) fn new(rng: Rng) -> Self {
        Self {
            rng,
            next_us: 1_500_000,
            previous_leader: None,
            repairs: Vec::new(),
            next_maintenance_us: 1_000_000,
            injected_count: 0,
        }
    }

    /// Performs the repairs, maintenance and faults that are due.
    pub(crate) fn step(&mut self, world: &mut World) {
        let now_us = world.now_us();
        let (due, later) = std::mem::take(&mut self.repairs).into_iter().partition(|(at, _)| *at <= now_us);
        self.repairs = later;
        for (_, mend) in due {
            match mend {
                Repair::Link(from, to) => world.net().restore_link(from, to),
                Repair::Slow(to) => world.net().set_extra_latency(to, 0),
            }
        }
        if now_us >= self.next_maintenance_us {
            self.next_maintenance_us = now_us + self.rng.between(200_000, 1_200_000);
            self.trigger_maintenance(world);
        }
        let swarm: &RunParameters = world.swarm();
        let led = std::mem::replace(&mut self.previous_leader, world.leader());
        let begins = led != self.previous_leader && self.previous_leader.is_some();
        if now_us < self.next_us && !(begins && self.rng.percent_chance(swarm.new_leader_fault_percent)) {
            return;
        }
        let every_us = swarm.fault_every_ms * 1000;
        let fault = self.rng.pick(&swarm.faults).copied();
        self.next_us = now_us + self.rng.between(every_us / 2, every_us * 3 / 2);
        if let Some(fault) = fault
            && let Some(what) = self.inject_fault(fault, world)
        {
            self.injected_count += 1;
            record_in_trace(world.trace(), now_us, &format!("{fault:?}: {what}"));
        }
    }

    fn pick_end_time_us(&mut self, world: &World, low_ms: u64, high_ms: u64) -> u64 {
        world.now_us() + self.rng.between(low_ms, high_ms) * 1000
    }

    /// Picks a running member, usually the leader, where the most can go wrong.
    fn pick_victim(&mut self, world: &World) -> Option<MemberId> {
        let up = world.running_members();
        let leader = world.leader().filter(|_| self.rng.percent_chance(60));
        leader.or_else(|| self.rng.pick(&up).copied())
    }

    fn cut_link_until(&mut self, world: &World, from: MemberId, to: MemberId, until_us: u64) {
        world.net().cut_link(from, to);
        self.repairs.push((until_us, Repair::Link(from, to)));
    }

    /// Injects the fault. Returns a description, or `None` if nothing was done.
    fn inject_fault(&mut self, fault: Fault, world: &mut World) -> Option<String> {
        let victim = self.pick_victim(world)?;
        match fault {
            Fault::Kill => {
                let until_us = self.pick_end_time_us(world, 20, 2_500);
                world.kill(victim, None, until_us);
            }
            Fault::PowerCut => {
                let until_us = self.pick_end_time_us(world, 20, 2_500);
                world.kill(victim, Some(self.pick_surviving_writes()), until_us);
            }
            Fault::PowerCutAll => {
                if self.rng.percent_chance(60) {
                    return None;
                }
                for id in world.running_members() {
                    let until_us = self.pick_end_time_us(world, 20, 1_000);
                    world.kill(id, Some(self.pick_surviving_writes()), until_us);
                }
                return Some("everybody".to_owned());
            }
            Fault::Pause => {
                let until_us = self.pick_end_time_us(world, 100, 4_000);
                world.pause(victim, until_us);
            }
            Fault::DiskHang => {
                let until_us = self.pick_end_time_us(world, 100, 3_000);
                world.hang_disk(victim, until_us);
            }
            Fault::WallStep => {
                let offset_ms = 60_000 * (i64::try_from(self.rng.below(120)).unwrap_or(0) - 60);
                if self.rng.percent_chance(30) {
                    world.set_all_wall_clock_offsets(offset_ms);
                    return Some(format!("all members by {offset_ms} ms"));
                }
                world.set_wall_clock_offset(victim, offset_ms);
                // Usually isolate it too: a leader that relied on the wall clock would wrongly keep leading.
                if self.rng.percent_chance(75) {
                    self.inject_network_fault(Fault::Isolate, victim, world);
                }
                return Some(format!("member {victim} by {offset_ms} ms"));
            }
            Fault::Isolate | Fault::OneWay | Fault::Split | Fault::Slow => {
                return self.inject_network_fault(fault, victim, world);
            }
            Fault::Late => return Some(self.delay_traffic(world.leader().unwrap_or(victim), world)),
            Fault::Transfer => {
                let home = world.net().member_handles(victim)?;
                home.runtime.clone().spawn(async move { home.consensus.leader().transfer().await });
            }
            Fault::Membership => world.request_membership_change(),
        }
        Some(format!("member {victim}"))
    }

    /// Triggers snapshots and compactions, in runs that enable them.
    fn trigger_maintenance(&mut self, world: &World) -> Option<()> {
        let up = world.running_members();
        let home = world.net().member_handles(*self.rng.pick(&up)?)?;
        let swarm = world.swarm();
        if swarm.snapshots && self.rng.percent_chance(40) {
            let home = home.clone();
            home.runtime
                .clone()
                .spawn(async move { drop(home.consensus.storage().write_snapshot(REQUEST_TIMEOUT).await) });
        }
        if swarm.compactions {
            // Usually keep so few revisions that slow watchers fall behind the compaction.
            let most = if self.rng.percent_chance(60) { 8 } else { 200 };
            let keep = i64::try_from(self.rng.between(1, most)).unwrap_or(1);
            home.runtime.clone().spawn(async move {
                let context = Context::new(Caller::System, REQUEST_TIMEOUT);
                drop(home.service.past().compact(&context, CompactTarget::KeepRevisions(keep)).await);
            });
        }
        Some(())
    }

    fn pick_surviving_writes(&mut self) -> Survivors {
        match self.rng.below(3) {
            0 => Survivors::Nothing,
            _ => Survivors::Seeded(self.rng.next()),
        }
    }

    fn inject_network_fault(&mut self, fault: Fault, victim: MemberId, world: &World) -> Option<String> {
        let until_us = self.pick_end_time_us(world, if fault == Fault::Slow { 2_000 } else { 300 }, 5_000);
        let everybody = world.unremoved_members();
        let others: Vec<MemberId> = everybody.iter().copied().filter(|id| *id != victim).collect();
        match fault {
            Fault::OneWay => {
                let deaf = self.rng.percent_chance(50);
                for other in others {
                    let (from, to) = if deaf { (other, victim) } else { (victim, other) };
                    self.cut_link_until(world, from, to, until_us);
                }
                return Some(format!("member {victim}, deaf: {deaf}"));
            }
            Fault::Slow => {
                let by_us = self.rng.between(200_000, 1_300_000);
                world.net().set_extra_latency(victim, by_us);
                self.repairs.push((until_us, Repair::Slow(victim)));
                return Some(format!("member {victim} by {} ms", by_us / 1000));
            }
            Fault::Split => {
                let mut order = everybody;
                self.rng.shuffle(&mut order);
                let (one, other) = order.split_at(order.len() / 2);
                for (a, b) in one.iter().flat_map(|a| other.iter().map(move |b| (*a, *b))) {
                    self.cut_link_until(world, a, b, until_us);
                    self.cut_link_until(world, b, a, until_us);
                }
                return Some(format!("{one:?} from {other:?}"));
            }
            _ => {
                for other in others {
                    self.cut_link_until(world, other, victim, until_us);
                    self.cut_link_until(world, victim, other, until_us);
                }
            }
        }
        Some(format!("member {victim}"))
    }

    /// Holds the victim's traffic for long enough to cause an election. Responses to its last requests are among the
    /// held messages, and are released so that one takes effect while others are still in flight.
    fn delay_traffic(&mut self, victim: MemberId, world: &World) -> String {
        let (deaf_us, until_us) = (world.now_us(), self.pick_end_time_us(world, 700, 1_800));
        let dumb_us = deaf_us + self.rng.between(20_000, 200_000);
        let later_us = self.rng.between(0, 400_000);
        for other in world.unremoved_members().into_iter().filter(|id| *id != victim) {
            let until_us = until_us + self.rng.between(0, 400_000);
            world.net().hold_messages(other, victim, (deaf_us, until_us));
            world.net().hold_messages(victim, other, (dumb_us, until_us + later_us));
        }
        format!("member {victim} until {} ms", until_us / 1000)
    }
}

fn record_in_trace(trace: &Trace, now_us: u64, what: &str) {
    trace.record(format!("{:>6} ms {what}", now_us / 1000));
}
