//! Injects faults one at a time, and verifies that each took effect.
//!
//! Each fault starts, lasts for a while, and ends. It counts only if its effect was observed: a running process died,
//! every thread stopped, bytes were held back, a thread was stuck on the disk, the disk was reported full, the leader
//! changed…

use super::eventually_blocking;
use super::fleet::Fleet;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use tenure_test_support::proxy::LinkRule;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fault {
    KillOne,
    KillLeader,
    KillMajority,
    KillAll,
    PauseOne,
    PauseLeader,
    PauseMajority,
    /// One member, or the leader, is partitioned from all others in both directions.
    CutOff,
    CutOffLeader,
    /// The leader with a minority on one side, the majority on the other.
    Split,
    /// The leader can send but not receive, or the reverse.
    DeafLeader,
    MuteLeader,
    /// Two halves that only one member connects.
    Bridge,
    Slow,
    PowerOne,
    PowerLeader,
    PowerAll,
    StuckDisk,
    FullDisk,
    NoSpace,
    /// A member's wall clock jumps forward or back by an hour or by years, and is then reset.
    Clock,
    Transfer,
    Restart,
    Replace,
}

/// A description of the fault: `Ok` if its effect was observed, otherwise `Err`.
pub(crate) type FaultOutcome = Result<String, String>;

impl Fault {
    pub(crate) const ALL: [Self; 24] = [
        Self::KillOne,
        Self::KillLeader,
        Self::KillMajority,
        Self::KillAll,
        Self::PauseOne,
        Self::PauseLeader,
        Self::PauseMajority,
        Self::CutOff,
        Self::CutOffLeader,
        Self::Split,
        Self::DeafLeader,
        Self::MuteLeader,
        Self::Bridge,
        Self::Slow,
        Self::PowerOne,
        Self::PowerLeader,
        Self::PowerAll,
        Self::StuckDisk,
        Self::FullDisk,
        Self::NoSpace,
        Self::Clock,
        Self::Transfer,
        Self::Restart,
        Self::Replace,
    ];

    /// Returns how often this fault appears in a weighted deck.
    const fn weight(self) -> usize {
        match self {
            Self::KillLeader | Self::PauseLeader | Self::Transfer | Self::PowerOne | Self::PowerLeader => 3,
            Self::KillOne | Self::PauseOne | Self::CutOffLeader | Self::PowerAll | Self::Split => 2,
            Self::KillMajority
            | Self::KillAll
            | Self::PauseMajority
            | Self::CutOff
            | Self::DeafLeader
            | Self::MuteLeader
            | Self::Bridge
            | Self::Slow
            | Self::StuckDisk
            | Self::FullDisk
            | Self::NoSpace
            | Self::Clock
            | Self::Restart
            | Self::Replace => 1,
        }
    }

    pub(crate) const fn is_power_cut(self) -> bool {
        matches!(self, Self::PowerOne | Self::PowerLeader | Self::PowerAll)
    }

    const fn needs_disks(self) -> bool {
        self.is_power_cut() || matches!(self, Self::StuckDisk | Self::FullDisk | Self::NoSpace)
    }
}

/// Returns every kind of fault that this machine supports, shuffled. If `weighted`, each appears as often as its
/// weight.
pub(crate) fn list_shuffled_faults(fleet: &Fleet, rng: &mut StdRng, weighted: bool) -> Vec<Fault> {
    let only = std::env::var("TENURE_CHAOS_ONLY").unwrap_or_default();
    let asked = |fault: &Fault| only.is_empty() || only.split(',').any(|name| name == format!("{fault:?}"));
    let possible = Fault::ALL.into_iter().filter(|fault| {
        (fleet.has_disks() || !fault.needs_disks())
            && asked(fault)
            && (fleet.has_fake_clocks() || *fault != Fault::Clock)
            // A new member runs this version, so replacements would end the mix.
            && (!fleet.is_mixed() || *fault != Fault::Replace)
    });
    let mut deck: Vec<Fault> =
        possible.flat_map(|fault| std::iter::repeat_n(fault, if weighted { fault.weight() } else { 1 })).collect();
    assert!(!deck.is_empty(), "TENURE_CHAOS_ONLY={only} leaves no fault");
    deck.shuffle(rng);
    deck
}

/// A frozen file system that blocks writes until this is dropped. A watchdog process thaws it if this process dies.
struct FrozenFileSystem {
    path: String,
    watchdog: Child,
}

impl FrozenFileSystem {
    fn new(path: &std::path::Path) -> Result<Self, String> {
        let path = path.to_str().expect("a plain path").to_owned();
        let watchdog = Command::new("sh")
            .args(["-c", "sleep 20; fsfreeze -u \"$0\"", &path])
            .stdin(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| error.to_string())?;
        let frozen = Self { path, watchdog };
        let status = Command::new("fsfreeze").args(["-f", &frozen.path]).status().map_err(|error| error.to_string())?;
        if status.success() { Ok(frozen) } else { Err(format!("fsfreeze: {status}")) }
    }
}

impl Drop for FrozenFileSystem {
    fn drop(&mut self) {
        let _already_thawed = Command::new("fsfreeze").args(["-u", &self.path]).stderr(Stdio::null()).status();
        let _already_gone = self.watchdog.kill();
        let _already_gone = self.watchdog.wait();
    }
}

pub(crate) struct Nemesis<'a> {
    pub(crate) fleet: &'a mut Fleet,
    pub(crate) rng: &'a mut StdRng,
}

impl Nemesis<'_> {
    /// Injects the fault, waits, and ends it. On return all members are running, but may not be ready yet.
    pub(crate) fn inject_fault(&mut self, fault: Fault) -> FaultOutcome {
        match fault {
            Fault::KillOne => {
                let one = self.pick_slot();
                self.kill_and_restart(&[one])
            }
            Fault::KillLeader => {
                let leader = self.leader_slot();
                self.kill_and_restart(&[leader])
            }
            Fault::KillMajority => {
                let some = self.pick_slots(self.quorum_size());
                self.kill_and_restart(&some)
            }
            Fault::KillAll => self.kill_and_restart(&self.all_slots()),
            Fault::PauseOne => {
                let one = self.pick_slot();
                self.pause_and_resume(&[one])
            }
            Fault::PauseLeader => {
                let leader = self.leader_slot();
                self.pause_and_resume(&[leader])
            }
            Fault::PauseMajority => {
                let some = self.pick_slots(self.quorum_size());
                self.pause_and_resume(&some)
            }
            Fault::CutOff => {
                let one = self.pick_slot();
                self.partition(&self.links_to_other_members(&[one], true, true))
            }
            Fault::CutOffLeader => {
                let leader = self.leader_slot();
                self.partition(&self.links_to_other_members(&[leader], true, true))
            }
            Fault::Split => {
                let leader = self.leader_slot();
                let mut side: Vec<usize> = self.shuffled_other_slots(leader);
                side.truncate(self.fleet.member_count() - self.quorum_size() - 1);
                side.push(leader);
                self.partition(&self.links_to_other_members(&side, true, true))
            }
            Fault::DeafLeader => {
                let leader = self.leader_slot();
                self.partition(&self.links_to_other_members(&[leader], false, true))
            }
            Fault::MuteLeader => {
                let leader = self.leader_slot();
                self.partition(&self.links_to_other_members(&[leader], true, false))
            }
            Fault::Bridge => self.partition_with_bridge(),
            Fault::Slow => self.delay_links(),
            Fault::PowerOne => {
                let one = self.pick_slot();
                self.cut_power(&[one])
            }
            Fault::PowerLeader => {
                let leader = self.leader_slot();
                self.cut_power(&[leader])
            }
            Fault::PowerAll => self.cut_power(&self.all_slots()),
            Fault::StuckDisk => self.freeze_disk(),
            Fault::FullDisk => self.fill_disk(24 << 20),
            Fault::NoSpace => self.fill_disk(0),
            Fault::Clock => self.step_clock(),
            Fault::Transfer => self.transfer_leadership(),
            Fault::Restart => self.restart_leader(),
            Fault::Replace => {
                let slot = self.rng.random_range(0..self.fleet.member_count());
                let old = self.fleet.name(slot);
                self.fleet.replace_member(slot).map(|()| format!("{old} by {}", self.fleet.name(slot)))
            }
        }
    }

    fn all_slots(&self) -> Vec<usize> {
        (0..self.fleet.member_count()).collect()
    }

    fn shuffled_other_slots(&mut self, but: usize) -> Vec<usize> {
        let mut others: Vec<usize> = self.all_slots().into_iter().filter(|slot| *slot != but).collect();
        others.shuffle(self.rng);
        others
    }

    fn pick_slot(&mut self) -> usize {
        self.rng.random_range(0..self.fleet.member_count())
    }

    fn pick_slots(&mut self, count: usize) -> Vec<usize> {
        let mut some = self.all_slots();
        some.shuffle(self.rng);
        some.truncate(count);
        some
    }

    fn quorum_size(&self) -> usize {
        self.fleet.member_count() / 2 + 1
    }

    fn leader_slot(&mut self) -> usize {
        self.fleet.wait_for_leader().0
    }

    fn format_names(&self, slots: &[usize]) -> String {
        let names: Vec<String> = slots.iter().map(|slot| self.fleet.name(*slot)).collect();
        names.join(" ")
    }

    fn sleep_randomly(&mut self, least_ms: u64, most_ms: u64) {
        std::thread::sleep(Duration::from_millis(self.rng.random_range(least_ms..=most_ms)));
    }

    pub(crate) fn kill_and_restart(&mut self, slots: &[usize]) -> FaultOutcome {
        let had_run: Vec<bool> = slots.iter().map(|slot| self.fleet.kill(*slot)).collect();
        self.sleep_randomly(0, 1_200);
        slots.iter().for_each(|slot| self.fleet.launch(*slot));
        let names = self.format_names(slots);
        if had_run.iter().all(|ran| *ran) { Ok(names) } else { Err(format!("{names}: some had ended before")) }
    }

    fn pause_and_resume(&mut self, slots: &[usize]) -> FaultOutcome {
        slots.iter().for_each(|slot| self.fleet.pause(*slot));
        self.sleep_randomly(200, 2_500);
        slots.iter().for_each(|slot| self.fleet.resume(*slot));
        Ok(self.format_names(slots))
    }

    /// Returns the links between these members and the rest: outgoing, incoming, or both.
    fn links_to_other_members(&self, inside: &[usize], out: bool, into: bool) -> Vec<(usize, usize)> {
        let mut links = Vec::new();
        for one in inside {
            for other in self.all_slots().iter().filter(|slot| !inside.contains(slot)) {
                let (one, other) = (self.fleet.member_number(*one), self.fleet.member_number(*other));
                links.extend(out.then_some((one, other)));
                links.extend(into.then_some((other, one)));
            }
        }
        links
    }

    fn partition(&mut self, links: &[(usize, usize)]) -> FaultOutcome {
        let rule = if self.rng.random() { LinkRule::Hold } else { LinkRule::Lose };
        let before = self.fleet.net.affected_bytes();
        self.fleet.net.set_link_rule(links, rule);
        self.sleep_randomly(800, 3_000);
        self.fleet.net.heal();
        let touched = self.fleet.net.affected_bytes() - before;
        let what = format!("{links:?} {rule:?}, {touched} bytes");
        if touched > 0 { Ok(what) } else { Err(what) }
    }

    fn partition_with_bridge(&mut self) -> FaultOutcome {
        let mut slots = self.all_slots();
        slots.shuffle(self.rng);
        let (left, right) = slots[1..].split_at((slots.len() - 1) / 2);
        self.partition_between(left, right)
    }

    /// Cuts the links between two sets of slots in both directions. All other links keep working.
    pub(crate) fn partition_between(&mut self, left: &[usize], right: &[usize]) -> FaultOutcome {
        let number = |slot: &usize| self.fleet.member_number(*slot);
        let both = |one: &usize| {
            right.iter().flat_map(|two| [(number(one), number(two)), (number(two), number(one))]).collect::<Vec<_>>()
        };
        let links: Vec<(usize, usize)> = left.iter().flat_map(both).collect();
        self.partition(&links)
    }

    fn delay_links(&mut self) -> FaultOutcome {
        let one = self.pick_slot();
        let links = if self.rng.random() {
            self.links_to_other_members(&[one], true, true)
        } else {
            self.links_to_other_members(&self.all_slots()[..1], true, false)
        };
        let delay = Duration::from_millis(self.rng.random_range(20..=250));
        let before = self.fleet.net.affected_bytes();
        self.fleet.net.set_link_rule(&links, LinkRule::Delay(delay));
        self.sleep_randomly(1_000, 3_000);
        self.fleet.net.heal();
        let touched = self.fleet.net.affected_bytes() - before;
        let what = format!("{links:?} by {delay:?}, {touched} bytes");
        if touched > 0 { Ok(what) } else { Err(what) }
    }

    fn cut_power(&mut self, slots: &[usize]) -> FaultOutcome {
        let ran = slots.iter().all(|slot| self.fleet.is_running(*slot));
        self.fleet.cut_power(slots)?;
        self.sleep_randomly(0, 1_000);
        slots.iter().for_each(|slot| self.fleet.launch(*slot));
        let names = self.format_names(slots);
        if ran { Ok(names) } else { Err(format!("{names}: some had ended before")) }
    }

    fn freeze_disk(&mut self) -> FaultOutcome {
        let slot = if self.rng.random() { self.leader_slot() } else { self.pick_slot() };
        let frozen = FrozenFileSystem::new(self.fleet.mount(slot).path())?;
        let patience = Instant::now() + Duration::from_secs(3);
        while !self.fleet.is_blocked_on_disk(slot) && Instant::now() < patience {
            std::thread::sleep(Duration::from_millis(5));
        }
        let stuck = self.fleet.is_blocked_on_disk(slot);
        self.sleep_randomly(300, 2_500);
        drop(frozen);
        let name = self.fleet.name(slot);
        if stuck { Ok(name) } else { Err(format!("{name}: no thread waited for the disk")) }
    }

    fn fill_disk(&mut self, leave: u64) -> FaultOutcome {
        let slot = self.pick_slot();
        let name = self.fleet.name(slot);
        let ballast = self.fleet.mount(slot).fill(leave)?;
        let patience = Instant::now() + Duration::from_secs(5);
        let mut seen = false;
        while !seen && Instant::now() < patience && self.fleet.is_running(slot) {
            let status = self.fleet.get_json(slot, "/v1/status").unwrap_or_default();
            seen = status["alarms"].as_array().is_some_and(|alarms| alarms.iter().any(|alarm| alarm == "storage-full"));
        }
        self.sleep_randomly(300, 1_500);
        // With no space left, the member exits once it has used up its reserve.
        let patience = Instant::now() + Duration::from_secs(if leave == 0 { 3 } else { 0 });
        while self.fleet.is_running(slot) && Instant::now() < patience {
            std::thread::sleep(Duration::from_millis(20));
        }
        let ended = !self.fleet.is_running(slot);
        std::fs::remove_file(ballast).map_err(|error| error.to_string())?;
        // A failed write makes the member exit a moment later.
        if leave == 0 {
            std::thread::sleep(Duration::from_secs(1));
        }
        if ended || !self.fleet.is_running(slot) {
            let status = self.fleet.wait_for_exit(slot);
            let said = self.fleet.log_tail(slot);
            self.fleet.launch(slot);
            if status.success() || said.contains("panicked") {
                return Err(format!("{name} ended with {status}:\n{said}"));
            }
            return Ok(format!("{name} ended for want of space"));
        }
        if seen { Ok(name) } else { Err(format!("{name} did not notice")) }
    }

    fn step_clock(&mut self) -> FaultOutcome {
        let slot = if self.rng.random() { self.leader_slot() } else { self.pick_slot() };
        let by = ["+3600", "-3600", "+315360000", "-315360000"][self.rng.random_range(0..4)];
        let other = (slot + 1) % self.fleet.member_count();
        self.fleet.set_wall_clock_offset(slot, by);
        let patience = Instant::now() + Duration::from_secs(4);
        let apart = |fleet: &Fleet| Some(fleet.read_wall_clock_hour(slot)? != fleet.read_wall_clock_hour(other)?);
        while apart(self.fleet) != Some(true) && Instant::now() < patience {
            std::thread::sleep(Duration::from_millis(20));
        }
        let acted = apart(self.fleet) == Some(true);
        self.sleep_randomly(500, 2_000);
        self.fleet.set_wall_clock_offset(slot, "+0");
        let what = format!("{} by {by} s", self.fleet.name(slot));
        if acted { Ok(what) } else { Err(format!("{what}: its clock stays")) }
    }

    fn transfer_leadership(&mut self) -> FaultOutcome {
        let (leader, term) = self.fleet.wait_for_leader();
        let to = self.shuffled_other_slots(leader)[0];
        let target = format!("/v1/cluster/leader?to={}", self.fleet.name(to));
        let asked = self.pick_slot();
        let answer = self.fleet.request(asked, "POST", &target, Duration::from_secs(8));
        let status = answer.as_ref().map(|answer| answer.status);
        if status != Some(200) {
            let said = answer.map(|answer| String::from_utf8_lossy(&answer.body).into_owned());
            return Err(format!("{target}: {said:?}"));
        }
        let (now, newer) = eventually_blocking("the term has risen", Duration::from_secs(10), || {
            self.fleet.find_leader_and_term().filter(|(_, newer)| *newer > term)
        });
        Ok(format!("{} to {}, term {term} to {newer}", self.fleet.name(leader), self.fleet.name(now)))
    }

    fn restart_leader(&mut self) -> FaultOutcome {
        let slot = self.leader_slot();
        let name = self.fleet.name(slot);
        let status = self.fleet.terminate(slot);
        self.fleet.launch(slot);
        if status.success() { Ok(name) } else { Err(format!("{name} ended with {status}")) }
    }
}
