//! A run in which namespaces are created, moved between three groups, and deleted. A fault strikes a leader right after
//! it has applied a step of a move.

use super::clients::{FAULTY_NAMESPACE, LostReplicas, QUIET_NAMESPACE};
use super::{MEMBERS, find_replica, heal_and_converge, lose_due_replica, new_client, set_links, start_world};
use crate::ledger::Ledger;
use crate::rng::Rng;
use crate::world::{Report, World};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tenure_model::NamespaceId;
use tenure_model::group::GroupId;
use tenure_raft::{Consensus, MemberId};
use tenure_service::groups::MoveStage;
use tenure_storage::simdisk::Survivors;

pub(crate) const STEPS: [&str; 8] =
    ["begun", "expected", "advanced", "frozen", "adopted", "decided", "opened", "dropped"];
/// A move has about eight steps, so a good part of the moves still gets through without a fault.
const FAULT_PERCENT: u64 = 12;

pub(crate) fn run_seed(seed: u64) -> Report {
    let (mut world, lost) = (start_world(seed), Arc::<LostReplicas>::default());
    for (at, name) in [FAULTY_NAMESPACE, QUIET_NAMESPACE].into_iter().enumerate() {
        let [tenant, counter, intruder] = ["t", "c", "i"].map(|kind| new_client(&mut world, &format!("{kind}{at}")));
        world.spawn_client(Box::pin(tenant.run_namespace_workload()));
        world.spawn_client(Box::pin(counter.run_counter_workload(name)));
        world.spawn_client(Box::pin(intruder.write_into_every_group(name)));
    }
    let [mover, operator] = ["mover", "operator"].map(|name| new_client(&mut world, name));
    world.spawn_client(Box::pin(mover.move_namespaces()));
    world.spawn_client(Box::pin(operator.move_and_lose_replicas(lost.clone())));
    let faults = inject_faults(&mut world, &lost);
    heal_and_converge(&mut world, lost);
    world.finish(seed, faults)
}

/// What one replica has applied of a move.
#[derive(Default)]
struct MoveProgress {
    stage: Option<MoveStage>,
    open: BTreeSet<NamespaceId>,
    closed: BTreeSet<NamespaceId>,
}

impl MoveProgress {
    fn read(replica: &Consensus) -> Self {
        let readers = replica.readers();
        let is_closed = |id: &NamespaceId| readers.get(*id).is_some_and(|reader| reader.view().is_closed());
        let (closed, open) = readers.ids().into_iter().partition(is_closed);
        Self { stage: replica.reader().view().move_stage(), open, closed }
    }

    fn list_steps_since(&self, before: &Self, group: GroupId) -> Vec<&'static str> {
        let table = match (group, before.stage, self.stage) {
            (0, None, Some(_)) => Some("begun"),
            (0, Some(MoveStage::Preparing), Some(MoveStage::Copying)) => Some("advanced"),
            (0, Some(_), None) => Some("decided"),
            (_, None, Some(MoveStage::Preparing)) => Some("expected"),
            _ => None,
        };
        let closed = self.closed.difference(&before.closed);
        let closed = closed.map(|id| if before.open.contains(id) { "frozen" } else { "adopted" });
        let ended = before.closed.difference(&self.closed);
        let ended = ended.map(|id| if self.open.contains(id) { "opened" } else { "dropped" });
        table.into_iter().chain(closed).chain(ended).collect()
    }
}

/// Runs the fault phase. Returns how many faults there were.
fn inject_faults(world: &mut World, lost: &LostReplicas) -> u64 {
    let (mut rng, mut faults, ledger) = (world.fork_rng(), 0, world.new_client("nemesis").ledger);
    let (mut known, mut isolated) = (BTreeMap::new(), Vec::<(u64, MemberId)>::new());
    let end_us = world.now_us() + world.swarm().fault_phase_ms * 1000;
    while world.now_us() < end_us && !world.has_violations() {
        let now_us = world.now_us();
        isolated.extract_if(.., |(until_us, _)| *until_us <= now_us).for_each(|(_, id)| set_links(world, id, false));
        faults += u64::from(lose_due_replica(world, &mut rng, lost));
        for (member, group, step) in list_new_steps(world, &ledger, &mut known) {
            let is_struck = rng.percent_chance(FAULT_PERCENT);
            world.trace().record(format!("{} ms: {step} in group {group} on member {member}", now_us / 1000));
            if is_struck {
                *ledger.lock_records().move_events.entry(step).or_default() += 1;
                isolated.extend(strike(world, &mut rng, member, group));
                faults += 1;
            }
        }
        world.tick();
    }
    faults
}

/// Returns the steps that leaders have applied since the last call.
fn list_new_steps(
    world: &World,
    ledger: &Ledger,
    known: &mut BTreeMap<(MemberId, GroupId), MoveProgress>,
) -> Vec<(MemberId, GroupId, &'static str)> {
    let mut steps = Vec::new();
    for (member, group) in (1..=MEMBERS).flat_map(|member| (0..3).map(move |group| (member, group))) {
        let before = known.remove(&(member, group));
        let replica = world.net().member_handles(member).and_then(|handles| find_replica(&handles, group));
        let Some(leader) = replica.filter(|replica| replica.leader().watch_term().borrow().is_some()) else { continue };
        let now = MoveProgress::read(&leader);
        // A group lists a namespace from the entry on that shows it the decision. Group 0 lists all of them.
        let listed: BTreeSet<_> =
            leader.reader().view().namespaces().into_iter().map(|(_, id)| id).chain([0]).collect();
        if let Some(id) = now.open.difference(&listed).next() {
            ledger.record_violation(format!("two places: group {group} opened namespace {id} before the decision"));
        }
        let new = before.map(|before| now.list_steps_since(&before, group)).unwrap_or_default();
        steps.extend(new.into_iter().map(|step| (member, group, step)));
        known.insert((member, group), now);
    }
    steps
}

/// Returns a member that was isolated, and until when.
fn strike(world: &mut World, rng: &mut Rng, leader: MemberId, group: GroupId) -> Option<(u64, MemberId)> {
    let until_us = world.now_us() + rng.between(20, 900) * 1000;
    let kind = *rng.pick(&["kill", "kill", "power cut", "pause", "isolate", "power cut in the whole group"])?;
    world.trace().record(format!("    {kind}, until {} ms", until_us / 1000));
    match kind {
        "kill" => world.kill(leader, None, until_us),
        "power cut" => world.kill(leader, Some(Survivors::Seeded(rng.next())), until_us),
        "pause" => world.pause(leader, until_us),
        "isolate" => {
            set_links(world, leader, true);
            return Some((until_us, leader));
        }
        _ => {
            for member in 1..=MEMBERS {
                if world.net().member_handles(member).is_some_and(|handles| find_replica(&handles, group).is_some()) {
                    world.kill(member, Some(Survivors::Nothing), until_us);
                }
            }
        }
    }
    None
}
