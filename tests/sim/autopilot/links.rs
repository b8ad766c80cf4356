//! Networks that are only half broken, and the check that clients make progress in them.

use super::checks::Checks;
use crate::client::Client;
use crate::groups::find_replica;
use crate::net::{CallOutcome, Firewall, MemberHandles, Net};
use crate::rng::Rng;
use crate::world::World;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::Caller;
use tenure_model::group::GroupId;
use tenure_model::log::{Command, Proposal, Txn};
use tenure_raft::MemberId;

/// The longest time without progress for a client of a voter that is in a majority with working links.
pub(super) const STALL_MAX_US: u64 = 8_000_000;
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// All packets to a member are lost, or all from it.
    OneDirection,
    /// Nobody can connect to a member, although its own connections work. Or the reverse.
    IncomingConnections,
    /// A member takes no new connections.
    NewConnections,
    SingleLink,
    /// One member cannot connect to one other.
    SingleFirewall,
    /// Two halves that only one member connects.
    Bridge,
    /// A single link that fails and recovers again and again.
    Flapping,
}

const SHAPES: [Shape; 7] = {
    use Shape::*;
    [OneDirection, IncomingConnections, NewConnections, SingleLink, SingleFirewall, Bridge, Flapping]
};

#[derive(Debug)]
pub(super) struct NetworkFault {
    shape: Shape,
    /// By sender or caller, and receiver.
    links: Vec<(MemberId, MemberId)>,
    is_broken: bool,
    next_flap_us: u64,
    pub(super) until_us: u64,
}

impl NetworkFault {
    /// Breaks links of `victim`. A single link goes to one of `peers`.
    pub(super) fn start(world: &World, rng: &mut Rng, (victim, peers): (MemberId, &[MemberId]), until_us: u64) -> Self {
        let mut others = world.unremoved_members();
        others.retain(|id| *id != victim);
        rng.shuffle(&mut others);
        let peer = *rng.pick(peers).unwrap_or(&others[0]);
        let (shape, is_reversed) = (*rng.pick(&SHAPES).unwrap(), rng.percent_chance(50));
        let to_victim = |from: &MemberId| if is_reversed { (victim, *from) } else { (*from, victim) };
        let links = match shape {
            Shape::OneDirection | Shape::IncomingConnections => others.iter().map(to_victim).collect(),
            Shape::NewConnections => others.iter().map(|from| (*from, victim)).collect(),
            Shape::SingleLink | Shape::Flapping => vec![(victim, peer), (peer, victim)],
            Shape::SingleFirewall => vec![to_victim(&peer)],
            Shape::Bridge => {
                others.retain(|id| *id != peer);
                let (near, far) = others.split_at(others.len() / 2);
                let near = near.iter().chain([&victim]);
                near.flat_map(|one| far.iter().flat_map(|other| [(*one, *other), (*other, *one)])).collect()
            }
        };
        world.trace().record(format!(
            "{} ms: {shape:?} {links:?}, until {} ms",
            world.now_us() / 1000,
            until_us / 1000
        ));
        Self { shape, links, is_broken: false, next_flap_us: 0, until_us }
    }

    /// Call it at each tick. Returns `false` once the fault has ended.
    pub(super) fn advance(&mut self, world: &World, rng: &mut Rng) -> bool {
        let now_us = world.now_us();
        if now_us >= self.until_us {
            self.set_broken(world.net(), false);
        } else if now_us >= self.next_flap_us {
            self.set_broken(world.net(), !self.is_broken);
            let is_flapping = self.shape == Shape::Flapping;
            self.next_flap_us = if is_flapping { now_us + rng.between(100, 3_000) * 1000 } else { u64::MAX };
        }
        now_us < self.until_us
    }

    fn set_broken(&mut self, net: &Net, is_broken: bool) {
        self.is_broken = is_broken;
        for &(from, to) in &self.links {
            match self.shape {
                Shape::IncomingConnections | Shape::SingleFirewall => {
                    net.set_firewall(from, to, is_broken.then_some(Firewall::All));
                }
                Shape::NewConnections => net.set_firewall(from, to, is_broken.then_some(Firewall::New)),
                _ if is_broken => net.cut_link(from, to),
                _ => net.restore_link(from, to),
            }
        }
    }

    /// Whether `member` is in a majority of `voters` between which all links work.
    fn is_in_linked_majority(&self, member: MemberId, voters: &[MemberId]) -> bool {
        (0..1_u32 << voters.len()).any(|choice| {
            let chosen =
                |id: &MemberId| voters.iter().position(|voter| voter == id).is_some_and(|at| choice >> at & 1 == 1);
            let is_majority = choice.count_ones() as usize > voters.len() / 2;
            is_majority && chosen(&member) && !self.links.iter().any(|(from, to)| chosen(from) && chosen(to))
        })
    }
}

/// When a client of each voter last wrote and read in its group.
#[derive(Debug, Clone, Default)]
pub(super) struct Progress(Arc<Mutex<BTreeMap<(GroupId, MemberId), u64>>>);

impl Progress {
    pub(super) fn start_clients(world: &mut World, checks: &Checks, until_us: u64) -> Self {
        let progress = Self::default();
        for (group, voters) in checks.list_voters() {
            for member in voters {
                progress.0.lock().insert((group, *member), world.now_us());
                let client = world.new_client("prober");
                world.spawn_client(Box::pin(client.use_replica((group, *member), progress.clone(), until_us)));
            }
        }
        progress
    }

    pub(super) fn check(&self, world: &World, checks: &Checks, fault: &NetworkFault) {
        for (group, voters) in checks.list_voters() {
            for member in voters {
                let Some(last_us) = self.0.lock().get(&(group, *member)).copied() else { continue };
                if world.now_us() > last_us + STALL_MAX_US && fault.is_in_linked_majority(*member, voters) {
                    let (since_ms, shape) = (last_us / 1000, fault.shape);
                    world.record_violation(format!(
                        "liveness: with {shape:?}, member {member} has not served group {group} of {voters:?} since \
                         {since_ms} ms"
                    ));
                }
            }
        }
    }
}

impl Client {
    async fn use_replica(mut self, (group, member): (GroupId, MemberId), progress: Progress, until_us: u64) {
        let write_and_read = move |home: MemberHandles| async move {
            let replica = find_replica(&home, group)?;
            let write = Proposal::new(Caller::System, Command::Txn(Txn::default()));
            replica.submit(&write, REQUEST_TIMEOUT).await.ok()?;
            replica.read_barrier(REQUEST_TIMEOUT).await.ok()
        };
        while self.net.now_us() < until_us && !self.should_stop() {
            let call = self.net.call_member(member, 2 * REQUEST_TIMEOUT, move |home| Box::pin(write_and_read(home)));
            if let CallOutcome::Response(Some(())) = call.await {
                progress.0.lock().insert((group, member), self.net.now_us());
            }
            self.sleep_randomly(300, 600).await;
        }
    }
}
