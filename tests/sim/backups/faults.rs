//! The faults of a run with backups. Each seed leaves some kinds out.

use super::bucket::{Outage, Trouble};
use super::oracle::History;
use super::{MEMBERS, NAMESPACES, Run, Shortfall, TIMEOUT, enter, system_context};
use crate::groups::find_replica;
use crate::host::DiskCopy;
use crate::net::MemberHandles;
use std::time::Duration;
use tenure_model::Failure;
use tenure_raft::{Eraser, MemberId};
use tenure_service::{RestoreFailure, RestoreOptions};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Fault {
    KillLeader,
    /// A leader that has been replaced goes on with its uploads afterwards.
    PauseLeader,
    Outage,
    LoseObject,
    Move,
    Restore,
    /// Several restores, moves and erasures begin within a moment, through different members.
    Overlap,
    OtherSettings,
    /// The first copies all disks, and the next starts all members on those copies.
    RollBack,
    WrongClock,
}

const FAULTS: [Fault; 10] = [
    Fault::KillLeader,
    Fault::PauseLeader,
    Fault::Outage,
    Fault::LoseObject,
    Fault::Move,
    Fault::Restore,
    Fault::Overlap,
    Fault::OtherSettings,
    Fault::RollBack,
    Fault::WrongClock,
];

/// Replaces a namespace with a snapshot of itself.
async fn restore_in_place(home: MemberHandles, name: &str) -> Result<(), Failure> {
    let (service, context) = (enter(&home, name).await?, system_context());
    let mut chunks = service.backup().take_snapshot(&context).await?.body.chunks;
    let mut upload = service.backup().begin_upload().await?;
    while let Some(Ok(chunk)) = chunks.recv().await {
        upload = upload.write(chunk).await?;
    }
    match service.backup().restore(&context, upload, RestoreOptions::default()).await {
        Ok(_) => Ok(()),
        Err(RestoreFailure::Failed { failure, .. }) => Err(failure),
        Err(RestoreFailure::Refused(refusal)) => panic!("a namespace's own snapshot was refused: {refusal}"),
    }
}

/// Takes the steps of an erasure that remove files, on one replica.
async fn erase_files(home: MemberHandles, group: u64) {
    if let Some(replica) = find_replica(&home, group) {
        drop(Eraser(&replica).replace_log_and_snapshots(0).await);
    }
}

#[derive(Debug, Clone, Copy)]
enum Operation {
    Restore,
    Move,
    Erase,
}

impl Run {
    /// Has a member begin an operation after `delay_ms`. Its result does not matter.
    fn start_operation(&mut self, operation: Operation, member: MemberId, group: u64, delay_ms: u64) {
        let (name, client) = (*self.rng.pick(&NAMESPACES[1..]).unwrap(), self.world.new_client("operator"));
        self.world.trace().record(format!("    {operation:?} of {name} through {member}"));
        let operate = move |home: MemberHandles| async move {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            match operation {
                Operation::Restore => drop(restore_in_place(home, name).await),
                Operation::Move => {
                    drop(home.service.namespace_table().relocate(&system_context(), name, group, TIMEOUT).await);
                }
                Operation::Erase => erase_files(home, group).await,
            }
        };
        self.world.spawn_client(Box::pin(async move {
            client.net.call_member(member, TIMEOUT, move |home| Box::pin(operate(home))).await;
        }));
    }

    /// Runs the fault phase. Returns how many faults there were.
    pub(super) fn inject_faults(&mut self) -> u64 {
        let mut kinds: Vec<Fault> = FAULTS.into_iter().filter(|_| self.rng.percent_chance(55)).collect();
        // Each group has its own log time. Once those differ, a moment near a move has no single meaning.
        if kinds.contains(&Fault::Move) || kinds.contains(&Fault::Overlap) {
            kinds.retain(|kind| *kind != Fault::WrongClock);
        }
        let (mut count, mut next_us, mut copy, mut strike_us) = (0, 0, None, None);
        let end_us = self.world.now_us() + self.world.swarm().fault_phase_ms * 1000;
        while self.world.now_us() < end_us && !self.world.has_violations() {
            let now_us = self.world.now_us();
            if let Some((_, group)) = strike_us.take_if(|(at_us, _)| *at_us <= now_us) {
                self.kill_leader(group);
            }
            if let Some(&kind) = self.rng.pick(&kinds).filter(|_| now_us >= next_us) {
                (count, next_us) = (count + 1, now_us + self.rng.between(300, 2_500) * 1000);
                let group = self.rng.below(2);
                self.world.trace().record(format!("{} ms: {kind:?}, group {group}", now_us / 1000));
                self.inject(kind, group, &mut copy);
                // The leader may then change at any step of the operation, or of its backup.
                if matches!(kind, Fault::Move | Fault::Restore | Fault::Overlap) && self.rng.percent_chance(50) {
                    strike_us = Some((now_us + self.rng.between(50, 1_200) * 1000, group));
                }
            }
            self.tick();
        }
        count
    }

    fn inject(&mut self, kind: Fault, group: u64, copy: &mut Option<(Vec<DiskCopy>, History)>) {
        let (member, until_us) = (self.rng.between(1, 3), self.world.now_us() + self.rng.between(100, 3_000) * 1000);
        match kind {
            Fault::KillLeader => self.kill_leader(group),
            Fault::PauseLeader => self.world.pause(self.find_leader(group).unwrap_or(member), until_us),
            Fault::Outage => {
                let outage = Outage {
                    trouble: *self.rng.pick(&[Trouble::Fails, Trouble::Stalls, Trouble::LosesResponses]).unwrap(),
                    path_part: self.rng.pick(&["", "/0/", "/1/", "/log/", ".snap", ".proof"]).unwrap(),
                    percent: if self.rng.percent_chance(60) { 100 } else { 30 },
                };
                let outage = self.rng.percent_chance(70).then_some(outage);
                self.world.trace().record(format!("    {outage:?}"));
                self.setup.bucket.set_outage(outage);
            }
            Fault::LoseObject => {
                let mut names = self.setup.bucket.list_names();
                names.retain(|name| name.contains("/log/") || name.contains(".snap"));
                self.rng.pick(&names).into_iter().for_each(|name| self.setup.bucket.lose(name));
            }
            Fault::Move => self.start_operation(Operation::Move, member, group, 0),
            Fault::Restore => self.start_operation(Operation::Restore, member, group, 0),
            Fault::Overlap => {
                for member in MEMBERS {
                    let delay_ms = self.rng.below(100);
                    self.start_operation(Operation::Restore, member, group, delay_ms);
                }
                for operation in [Operation::Move, Operation::Erase] {
                    if self.rng.percent_chance(50) {
                        let (member, delay_ms) = (self.rng.between(1, 3), self.rng.below(300));
                        self.start_operation(operation, member, group, delay_ms);
                    }
                }
            }
            Fault::OtherSettings => {
                let lacks_key = self.setup.key_file.is_some() && self.rng.percent_chance(70);
                let mut shortfalls = self.setup.shortfalls.lock();
                // If all members had other settings, the cluster would adopt those.
                if shortfalls.remove(&member).is_none() && shortfalls.len() < 2 {
                    shortfalls.insert(member, if lacks_key { Shortfall::NoKey } else { Shortfall::NoLocation });
                }
                self.world.kill(member, None, 0);
            }
            Fault::RollBack => match copy.take() {
                None => *copy = Some((self.world.copy_disks(), self.histories.last().unwrap().clone())),
                Some((disks, history)) => {
                    self.histories.last_mut().unwrap().end_ms = Some(self.newest_log_time());
                    self.histories.push(history);
                    self.world.roll_back(disks);
                }
            },
            Fault::WrongClock => {
                MEMBERS.into_iter().for_each(|id| self.world.set_wall_clock_offset(id, 0));
                self.world.set_wall_clock_offset(member, *self.rng.pick(&[-18_000_000, 18_000_000]).unwrap());
            }
        }
    }

    fn find_leader(&self, group: u64) -> Option<MemberId> {
        MEMBERS.into_iter().find(|id| {
            let replica = self.world.net().member_handles(*id).and_then(|member| find_replica(&member, group));
            replica.is_some_and(|replica| replica.leader().watch_term().borrow().is_some())
        })
    }

    fn kill_leader(&mut self, group: u64) {
        if let Some(leader) = self.find_leader(group) {
            self.world.kill(leader, None, self.world.now_us() + self.rng.between(100, 2_000) * 1000);
        }
    }

    /// Ends the faults of the bucket, the settings and the clocks.
    pub(super) fn repair_backups(&mut self) {
        self.setup.bucket.set_outage(None);
        let shortfalls = std::mem::take(&mut *self.setup.shortfalls.lock());
        shortfalls.into_keys().for_each(|member| self.world.kill(member, None, 0));
        MEMBERS.into_iter().for_each(|id| self.world.set_wall_clock_offset(id, 0));
    }
}
