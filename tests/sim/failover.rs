//! Checks progress around a change of leader, also with slow flushes and long round trips.
//!
//! Each seed has two faults. The first must depose nobody. The second replaces the leader, and every healthy member must
//! then take writes again within a bound that follows from the run's disks and network. The seeds go through the kinds of
//! fault in turn, so that a short run has them all.

use super::client::Client;
use super::net::{CallOutcome, Firewall, MemberHandles};
use super::rng::Rng;
use super::swarm::RunParameters;
use super::world::{Report, World};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tenure_model::Caller;
use tenure_model::log::{Command, Proposal, Txn};
use tenure_raft::MemberId;

/// Longer than every bound, so that a write that waits for the old leader is noticed.
const WRITE_TIMEOUT: Duration = Duration::from_secs(20);
const SETUP_TIMEOUT_US: u64 = 30_000_000;
const DEAD_LEASE: i64 = 1;
const TERMS_PER_TTL: u64 = 3;

#[derive(Debug, Clone, Copy)]
enum Nuisance {
    FollowerStalls,
    /// The connections between the leader and one follower are closed, and new ones refused.
    LinkIsRejected,
    LeadersProxyRestarts,
    AllProxiesRestart,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Loss {
    Killed,
    Paused,
    DiskHangs,
    Isolated,
    /// Of five members, one follower stays on the leader's side.
    Split,
    AllRestart,
    /// Leadership is transferred again and again, while a lease's holder is dead.
    Churn,
}

const NUISANCES: [Nuisance; 4] =
    [Nuisance::FollowerStalls, Nuisance::LinkIsRejected, Nuisance::LeadersProxyRestarts, Nuisance::AllProxiesRestart];
const LOSSES: [Loss; 7] =
    [Loss::Killed, Loss::Paused, Loss::DiskHangs, Loss::Isolated, Loss::Split, Loss::AllRestart, Loss::Churn];

struct Run {
    world: World,
    rng: Rng,
    /// For each member, when its last acknowledged write was sent.
    written_us: Arc<Mutex<BTreeMap<MemberId, u64>>>,
}

pub(crate) fn run_seed(seed: u64) -> Report {
    let mut rng = Rng::new(!seed);
    let turn = usize::try_from(seed).unwrap();
    let (round, loss) = (turn / LOSSES.len(), LOSSES[turn % LOSSES.len()]);
    // Each round shifts the nuisances, so that four rounds have every pair.
    let nuisance = NUISANCES[(round + loss as usize) % NUISANCES.len()];
    let flush_us = *rng.pick(&[2_000, 2_000, 250_000, 500_000]).unwrap();
    let one_way_us = *rng.pick(&[500, 500, 75_000, 150_000]).unwrap();
    let world = World::start(seed, |swarm| RunParameters {
        sync_us: (flush_us * 9 / 10, flush_us),
        delay_us: (one_way_us * 9 / 10, one_way_us),
        members: if loss == Loss::Split { 5 } else { swarm.members },
        loss_rate: 0,
        response_loss_rate: 0,
        ..swarm
    });
    world.trace().record(format!("{} members, flush {flush_us} us, one way {one_way_us} us", world.swarm().members));
    let mut run = Run { world, rng, written_us: Arc::default() };
    run.commit(Command::RaiseFeatureLevel { level: tenure_machine::levels::MAX });
    let term = run.highest_term();
    // Without writes, only heartbeats keep the leader in place.
    run.pass_time(1_500_000);
    run.start_clients();
    run.cause_nuisance(nuisance);
    if run.highest_term() != term {
        run.world.record_violation("stability: a healthy leader was replaced".to_owned());
    }
    run.replace_leader(loss);
    run.world.finish(seed, 2)
}

async fn propose(client: &Client, member: MemberId, command: Command) -> bool {
    let proposal = Proposal::new(Caller::System, command);
    let write = move |home: MemberHandles| async move { home.consensus.submit(&proposal, WRITE_TIMEOUT).await.is_ok() };
    let outcome = client.net.call_member(member, WRITE_TIMEOUT, move |home| Box::pin(write(home))).await;
    matches!(outcome, CallOutcome::Response(true))
}

impl Run {
    fn commit(&mut self, command: Command) {
        let (client, (done, mut is_done)) = (self.world.new_client("setup"), tokio::sync::oneshot::channel());
        self.world.spawn_client(Box::pin(async move {
            while !propose(&client, 1, command.clone()).await {}
            done.send(()).ok();
        }));
        self.world.run_until("a command is committed", SETUP_TIMEOUT_US, |_| is_done.try_recv().is_ok());
    }

    /// Starts a writer on each member, and lease holders, whose leases must not end early.
    fn start_clients(&mut self) {
        for member in self.world.running_members() {
            let (mut client, written_us) = (self.world.new_client("writer"), self.written_us.clone());
            self.world.spawn_client(Box::pin(async move {
                loop {
                    let sent_us = client.net.now_us();
                    if propose(&client, member, Command::Txn(Txn::default())).await {
                        written_us.lock().insert(member, sent_us);
                    }
                    client.sleep_randomly(50, 100).await;
                }
            }));
            let holder = self.world.new_client(&format!("l{member}"));
            self.world.spawn_client(Box::pin(holder.run_lease_workload()));
        }
    }

    fn list_handles(&self) -> Vec<MemberHandles> {
        self.world.running_members().into_iter().filter_map(|id| self.world.net().member_handles(id)).collect()
    }

    fn highest_term(&self) -> Option<u64> {
        self.list_handles().iter().map(|home| home.consensus.leader().term_and_leader().0).max()
    }

    fn pass_time(&mut self, duration_us: u64) {
        let until_us = self.world.now_us() + duration_us;
        self.world.run_until("time passes", u64::MAX / 2, |world| world.now_us() >= until_us);
    }

    fn list_followers(&self, leader: MemberId) -> Vec<MemberId> {
        self.world.unremoved_members().into_iter().filter(|id| *id != leader).collect()
    }

    /// The time for an election and the first writes after it, once the leader is known to be lost.
    fn recovery_us(&self) -> u64 {
        let RunParameters { sync_us, delay_us, tick_us, .. } = self.world.swarm();
        200_000 + 8 * sync_us.1 + 22 * (delay_us.1 + tick_us)
    }

    fn expect_writes(&mut self, members: &[MemberId], within_us: u64) {
        let (since_us, written_us) = (self.world.now_us(), self.written_us.clone());
        self.world.run_until(&format!("writes through {members:?} in {} ms", within_us / 1000), within_us, |_| {
            members.iter().all(|id| written_us.lock().get(id).is_some_and(|sent_us| *sent_us > since_us))
        });
    }

    fn cause_nuisance(&mut self, nuisance: Nuisance) {
        use Nuisance::*;
        let Some(leader) = self.world.leader() else { return self.world.record_violation("no leader".to_owned()) };
        let (all, followers) = (self.world.running_members(), self.list_followers(leader));
        let follower = *self.rng.pick(&followers).unwrap();
        self.world.trace().record(format!("{} ms: {nuisance:?}, leader {leader}", self.world.now_us() / 1000));
        match nuisance {
            FollowerStalls => {
                for _ in 0..4 {
                    let stall_us = self.rng.between(700_000, 1_500_000);
                    self.world.pause(follower, self.world.now_us() + stall_us);
                    self.pass_time(stall_us + 100_000);
                }
            }
            LinkIsRejected => self.reject(&[(leader, follower), (follower, leader)], 1_000_000),
            LeadersProxyRestarts => self.reject(&Vec::from_iter(followers.iter().map(|id| (*id, leader))), 1_000_000),
            AllProxiesRestart => {
                self.reject(&Vec::from_iter(all.iter().flat_map(|from| all.iter().map(|to| (*from, *to)))), 200_000);
            }
        }
        self.pass_time(1_000_000);
        self.expect_writes(&all, self.recovery_us());
    }

    fn reject(&mut self, calls: &[(MemberId, MemberId)], duration_us: u64) {
        calls.iter().for_each(|(from, to)| self.world.net().set_firewall(*from, *to, Some(Firewall::Reject)));
        self.pass_time(duration_us);
        calls.iter().for_each(|(from, to)| self.world.net().set_firewall(*from, *to, None));
    }

    fn replace_leader(&mut self, loss: Loss) {
        use Loss::*;
        const SILENCE_US: u64 = 900_000;
        let Some(leader) = self.world.leader() else { return };
        let followers = self.list_followers(leader);
        self.world.trace().record(format!("{} ms: {loss:?}, leader {leader}", self.world.now_us() / 1000));
        let detection_us = match loss {
            Killed => {
                self.world.kill(leader, None, u64::MAX);
                0
            }
            Paused => {
                self.world.pause(leader, u64::MAX);
                SILENCE_US
            }
            DiskHangs => {
                let RunParameters { sync_us, delay_us, tick_us, .. } = self.world.swarm();
                // The leader gives its disk three times as long as the followers may take for a write in their queue.
                // A write that is on its way then waits for it.
                let detection_us = 400_000 + SILENCE_US + 3 * (2 * sync_us.1 + 4 * (delay_us.1 + tick_us));
                let until_us = self.world.now_us() + detection_us + self.recovery_us();
                self.world.hang_disk(leader, until_us);
                detection_us
            }
            Isolated | Split => {
                let (near, far) = followers.split_at(usize::from(loss == Split));
                let minority = [near, &[leader]].concat();
                for (one, other) in minority.iter().flat_map(|one| far.iter().map(move |other| (*one, *other))) {
                    self.world.net().cut_link(one, other);
                    self.world.net().cut_link(other, one);
                }
                self.expect_writes(far, SILENCE_US + self.recovery_us());
                return self.expect_no_leader(&minority);
            }
            AllRestart => {
                self.world.running_members().into_iter().for_each(|id| self.world.kill(id, None, 0));
                0
            }
            Churn => return self.expect_dead_lease_to_end(),
        };
        self.expect_writes(&followers, detection_us + self.recovery_us());
    }

    /// The old leader's heartbeats still reach these members from time to time, and must not pass for a quorum.
    fn expect_no_leader(&mut self, minority: &[MemberId]) {
        self.pass_time(3_000_000);
        for _ in 0..100 {
            self.pass_time(50_000);
            if let Some(id) = minority.iter().find(|id| self.world.has_leader(**id)) {
                return self.world.record_violation(format!("leader: member {id} reports one without a quorum"));
            }
        }
    }

    fn expect_dead_lease_to_end(&mut self) {
        let term_us = self.recovery_us().max(700_000);
        self.commit(Command::LeaseGrant { id: DEAD_LEASE, ttl_ms: TERMS_PER_TTL * term_us / 1000 });
        if !self.transfer_until_dead_lease_ends(term_us) {
            self.world
                .record_violation("leases: changes of leader kept a dead holder's lease for five TTLs".to_owned());
        }
    }

    /// Returns false if the lease has outlived five TTLs.
    fn transfer_until_dead_lease_ends(&mut self, term_us: u64) -> bool {
        (0..5 * TERMS_PER_TTL).any(|_| {
            if let Some(home) = self.world.leader().and_then(|id| self.world.net().member_handles(id)) {
                home.runtime.clone().spawn(async move { home.consensus.leader().transfer().await });
            }
            self.pass_time(term_us);
            self.list_handles().iter().all(|home| home.consensus.reader().view().lease(DEAD_LEASE).is_none())
        })
    }
}
