//! A run with six members and two groups besides group 0. Faults strike only members 1 to 3, where group 1 starts, and
//! may cost group 0 its majority. Group 2 is on the other three, and must not notice.

mod clients;
pub(crate) mod lost;
mod movers;
pub(crate) mod moves;

use super::client::Client;
use super::net::MemberHandles;
use super::rng::Rng;
use super::swarm::RunParameters;
use super::world::{Report, World};
use clients::LostReplicas;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tenure_model::Caller;
use tenure_model::group::GroupId;
use tenure_raft::{Consensus, MemberId};
use tenure_storage::simdisk::Survivors;

const MEMBERS: u64 = 6;
const FAULTY_GROUP: GroupId = 1;
const FAULTY_MEMBERS: [MemberId; 3] = [1, 2, 3];
const QUIET_GROUP: GroupId = 2;
const QUIET_MEMBERS: [MemberId; 3] = [4, 5, 6];
/// How long each phase without faults may take.
const PHASE_TIMEOUT_US: u64 = 30_000_000;

pub(crate) fn run_seed(seed: u64) -> Report {
    let (mut world, lost) = (start_world(seed), Arc::default());
    start_clients(&mut world, &lost);
    let faults = inject_faults(&mut world, &lost);
    heal_and_converge(&mut world, lost);
    world.finish(seed, faults)
}

fn start_world(seed: u64) -> World {
    let quiet_network = |swarm: RunParameters| RunParameters {
        members: MEMBERS,
        groups: true,
        delay_us: (200, swarm.delay_us.1.min(6_000)),
        loss_rate: 0,
        response_loss_rate: 0,
        ..swarm
    };
    let mut world = World::start(seed, quiet_network);
    let setup = new_client(&mut world, "setup");
    world.spawn_client(Box::pin(setup.create_groups()));
    world.run_until("the groups are set up", PHASE_TIMEOUT_US, World::have_clients_ended);
    world
}

fn heal_and_converge(world: &mut World, lost: Arc<LostReplicas>) {
    world.heal();
    world.is_stopping.store(true, Ordering::Relaxed);
    world.run_until("the clients come to their end", PHASE_TIMEOUT_US, World::have_clients_ended);
    let checker = new_client(world, "checker");
    world.spawn_client(Box::pin(checker.wait_until_groups_are_ready(lost)));
    world.run_until("the groups are ready", PHASE_TIMEOUT_US, World::have_clients_ended);
    world.run_until("all leases end and all replicas agree", PHASE_TIMEOUT_US, have_groups_converged);
}

/// Authentication is on, so the clients act as the system.
fn new_client(world: &mut World, name: &str) -> Client {
    let mut client = world.new_client(name);
    client.caller = Caller::System;
    client
}

fn start_clients(world: &mut World, lost: &Arc<LostReplicas>) {
    let tasks: [futures_util::future::BoxFuture<'static, ()>; 6] = [
        Box::pin(new_client(world, "t0").run_namespace_workload()),
        Box::pin(new_client(world, "t1").run_namespace_workload()),
        Box::pin(new_client(world, "counter").run_counter_workload(clients::FAULTY_NAMESPACE)),
        Box::pin(new_client(world, "rights").grant_and_revoke_root()),
        Box::pin(new_client(world, "quiet").use_quiet_group()),
        Box::pin(new_client(world, "operator").move_and_lose_replicas(lost.clone())),
    ];
    tasks.into_iter().for_each(|task| world.spawn_client(task));
}

/// Runs the fault phase. Returns how many faults there were.
fn inject_faults(world: &mut World, lost: &LostReplicas) -> u64 {
    let (mut rng, mut faults, mut next_us) = (world.fork_rng(), 0, 0);
    let mut isolated: Vec<(u64, MemberId)> = Vec::new();
    let end_us = world.now_us() + world.swarm().fault_phase_ms * 1000;
    while world.now_us() < end_us && !world.has_violations() {
        let now_us = world.now_us();
        isolated.extract_if(.., |(until_us, _)| *until_us <= now_us).for_each(|(_, id)| set_links(world, id, false));
        faults += u64::from(lose_due_replica(world, &mut rng, lost));
        if now_us >= next_us {
            next_us = now_us + rng.between(300, 2 * world.swarm().fault_every_ms) * 1000;
            isolated.extend(inject_fault(world, &mut rng));
            faults += 1;
        }
        world.tick();
    }
    faults
}

/// Kills a member and deletes its replica, if such a loss is scheduled. Returns whether it was.
fn lose_due_replica(world: &mut World, rng: &mut Rng, lost: &LostReplicas) -> bool {
    let Some((member, replica)) = lost.take_due() else { return false };
    world.trace().record(format!("{} ms: member {member} loses replica {replica:x}", world.now_us() / 1000));
    world.kill(member, None, world.now_us() + rng.between(20, 1_000) * 1000);
    world.lose_replica(member, replica);
    true
}

/// Returns a member that was isolated, and until when.
fn inject_fault(world: &mut World, rng: &mut Rng) -> Option<(u64, MemberId)> {
    let (victim, until_us) = (*rng.pick(&FAULTY_MEMBERS)?, world.now_us() + rng.between(50, 2_000) * 1000);
    let kind = *rng.pick(&["kill", "power cut", "pause", "disk hang", "isolate", "kill all"])?;
    world.trace().record(format!(
        "{} ms: {kind}, member {victim}, until {} ms",
        world.now_us() / 1000,
        until_us / 1000
    ));
    match kind {
        "kill" => world.kill(victim, None, until_us),
        "power cut" => world.kill(victim, Some(Survivors::Seeded(rng.next())), until_us),
        "pause" => world.pause(victim, until_us),
        "disk hang" => world.hang_disk(victim, until_us),
        "kill all" => FAULTY_MEMBERS.into_iter().for_each(|id| world.kill(id, Some(Survivors::Nothing), until_us)),
        _ => {
            set_links(world, victim, true);
            return Some((until_us, victim));
        }
    }
    None
}

fn set_links(world: &World, member: MemberId, is_cut: bool) {
    for (from, to) in (1..=MEMBERS).flat_map(|other| [(member, other), (other, member)]) {
        if is_cut { world.net().cut_link(from, to) } else { world.net().restore_link(from, to) }
    }
}

pub(crate) fn find_replica(member: &MemberHandles, group: GroupId) -> Option<Consensus> {
    if group == 0 { Some(member.consensus.clone()) } else { member.groups.find_replica(group) }
}

/// Whether each group has all its replicas with the same open stores, and together they have the table's namespaces.
fn have_groups_converged(world: &mut World) -> bool {
    let members: Vec<_> = (1..=MEMBERS).filter_map(|id| world.net().member_handles(id)).collect();
    let mut hosted = Vec::new();
    for (group, size) in [(0, members.len()), (FAULTY_GROUP, 3), (QUIET_GROUP, 3)] {
        let replicas = members.iter().filter_map(|member| find_replica(member, group));
        let stores: Vec<Vec<_>> = replicas
            .map(|replica| {
                let readers = replica.readers();
                let views = readers.ids().into_iter().filter_map(|id| Some((id, readers.get(id)?.view())));
                views.map(|(id, view)| (id, view.state_hash(), view.stats().leases > 0 || view.is_closed())).collect()
            })
            .collect();
        let Some(first) = stores.first() else { return false };
        if stores.len() != size
            || stores.iter().any(|other| other != first)
            || first.iter().any(|(_, _, is_busy)| *is_busy)
            || (group != 0 && world.count_replica_disks(group) != size)
        {
            return false;
        }
        hosted.extend(first.iter().skip(1).map(|(id, ..)| *id));
    }
    hosted.sort_unstable();
    members.iter().all(|member| {
        let mut listed: Vec<_> = member.consensus.reader().view().namespaces().into_iter().map(|(_, id)| id).collect();
        listed.sort_unstable();
        listed == hosted
    })
}
