//! The members under test: real processes in numbered slots, each with its own disk where possible. Every connection
//! between them goes through `Net`. Only the nemesis changes the fleet, and clients see it through `View`.

use super::eventually_blocking;
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tenure_test_support::http::{Client, Response};
use tenure_test_support::member::{Member, set_initial_cluster};
use tenure_test_support::mount::Mount;
use tenure_test_support::process::{ServerProcess, binary_path, read_log, read_log_tail};
use tenure_test_support::proxy::{MemberProxy, Net};
use tenure_test_support::skip::find_faketime;
use tenure_test_support::wait::poll_for;

const DISK_BYTES: u64 = 1 << 30;
pub(crate) const READY_WITHIN: Duration = Duration::from_secs(60);

/// The clients' view of the members: each slot's address and life. A life is one process of one member.
#[derive(Debug)]
pub(crate) struct View {
    slots: Vec<(Mutex<SocketAddr>, AtomicU64)>,
}

impl View {
    pub(crate) fn len(&self) -> usize {
        self.slots.len()
    }

    pub(crate) fn address(&self, slot: usize) -> SocketAddr {
        *self.slots[slot].0.lock().unwrap()
    }

    pub(crate) fn process_generation(&self, slot: usize) -> u64 {
        self.slots[slot].1.load(Ordering::SeqCst)
    }
}

#[derive(Debug)]
pub(crate) struct Fleet {
    /// They come before `mounts`, so that they have ended before their disks are unmounted.
    members: Vec<Member>,
    /// The members' own disks, by their numbers.
    mounts: BTreeMap<usize, Mount>,
    pub(crate) view: Arc<View>,
    pub(crate) net: Net,
    /// The options that future launches use.
    pub(crate) flags: Vec<String>,
    /// The binary that future launches use.
    pub(crate) binary: PathBuf,
    /// In a cluster of two versions, the binary that the members in even slots run instead.
    released: Option<PathBuf>,
    last_member_number: usize,
    last_generation: u64,
    /// The log files of all members, including removed ones.
    outputs: Vec<PathBuf>,
    with_disks: bool,
    with_clocks: bool,
    scratch: TempDir,
}

impl Fleet {
    /// Starts `count` members and waits until they are ready. With `with_disks`, each gets its own disk whose power can
    /// be cut, if this machine supports that.
    pub(crate) fn start(count: usize, flags: &[&str], with_disks: bool) -> Self {
        Self::start_with_options(binary_path(), count, flags, with_disks, false)
    }

    /// Starts `count` members with another binary.
    pub(crate) fn start_with_binary(binary: PathBuf, count: usize, flags: &[&str]) -> Self {
        Self::start_with_options(binary, count, flags, false, false)
    }

    /// Starts members of a released version, and upgrades those in odd slots to this version.
    pub(crate) fn start_mixed(released: PathBuf, count: usize, flags: &[&str], with_disks: bool) -> Self {
        let mut fleet = Self::start_with_options(released.clone(), count, flags, with_disks, false);
        (fleet.binary, fleet.released) = (binary_path(), Some(released));
        for slot in (1..count).step_by(2) {
            assert!(fleet.terminate(slot).success());
            fleet.launch(slot);
            fleet.wait_until_ready(READY_WITHIN).unwrap();
        }
        fleet
    }

    pub(crate) fn is_mixed(&self) -> bool {
        self.released.is_some()
    }

    /// Transfers leadership to the member in `slot`. `path` names the leader of the cluster or of a group.
    pub(crate) fn make_leader(&self, path: &str, slot: usize) {
        let target = format!("{path}?to={}", self.name(slot));
        eventually_blocking(&target, READY_WITHIN, || {
            self.request(slot, "POST", &target, Duration::from_secs(8)).filter(|answer| answer.status == 200)
        });
    }

    /// Starts members for a campaign, with their own disks and adjustable clocks.
    pub(crate) fn start_with_disks_and_clocks(count: usize, flags: &[&str]) -> Self {
        let wanted = std::env::var("TENURE_CHAOS_ONLY").map_or(true, |only| only.contains("Clock"));
        if wanted && find_faketime().is_none() {
            super::report_skipped("stepped clocks", "libfaketime is not installed");
        }
        Self::start_with_options(binary_path(), count, flags, true, find_faketime().is_some())
    }

    fn start_with_options(binary: PathBuf, count: usize, flags: &[&str], with_disks: bool, with_clocks: bool) -> Self {
        let nowhere = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
        let view = View { slots: (0..count).map(|_| (Mutex::new(nowhere), AtomicU64::new(0))).collect() };
        let mut fleet = Self {
            members: Vec::new(),
            mounts: BTreeMap::new(),
            view: Arc::new(view),
            net: Net::default(),
            flags: flags.iter().map(|flag| (*flag).to_owned()).collect(),
            binary,
            released: None,
            last_member_number: 0,
            last_generation: 0,
            outputs: Vec::new(),
            with_disks,
            with_clocks,
            scratch: tempfile::tempdir().unwrap(),
        };
        for _ in 0..count {
            let member = fleet.allocate_member();
            fleet.members.push(member);
        }
        set_initial_cluster(&mut fleet.members);
        (0..count).for_each(|slot| fleet.launch(slot));
        fleet.wait_until_ready(READY_WITHIN).unwrap_or_else(|why| panic!("the members do not get ready: {why}"));
        fleet
    }

    fn allocate_member(&mut self) -> Member {
        self.last_member_number += 1;
        let mut member = Member::new(self.scratch.path(), self.last_member_number);
        member.add_proxy(&self.net, member.number);
        match self.with_disks.then(|| Mount::new(DISK_BYTES)) {
            Some(Ok(mount)) => member.data_dir = self.mounts.entry(member.number).or_insert(mount).path().join("data"),
            Some(Err(why)) => {
                super::report_skipped("disks of their own, power cuts, stuck and full disks", &why);
                self.with_disks = false;
            }
            None => {}
        }
        std::fs::write(clock_file(&member), "+0").expect("the clock's file");
        self.outputs.push(member.log_path());
        member
    }

    fn build_command(&self, member: &Member, binary: &Path) -> Command {
        let mut command = member.build_command(binary);
        command.args(["--auto-compact=off", "--log-format=text"]).args(&self.flags);
        if let Some(library) = find_faketime().filter(|_| self.with_clocks) {
            // Fake only the wall clock, not monotonic time.
            command.env("LD_PRELOAD", library).env("FAKETIME_TIMESTAMP_FILE", clock_file(member));
            command.env("FAKETIME_CACHE_DURATION", "1").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
        }
        command
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn has_disks(&self) -> bool {
        self.with_disks
    }

    pub(crate) fn has_fake_clocks(&self) -> bool {
        self.with_clocks
    }

    /// Sets a member's wall-clock offset, such as `+3600`. Takes effect within a second.
    pub(crate) fn set_wall_clock_offset(&self, slot: usize, by: &str) {
        assert!(self.with_clocks, "asked only where there are clocks");
        std::fs::write(clock_file(&self.members[slot]), by).expect("the clock's file");
    }

    /// Returns the day and hour on a member's wall clock. Reads them from the line that it logs on SIGHUP.
    pub(crate) fn read_wall_clock_hour(&self, slot: usize) -> Option<String> {
        let output = &self.members[slot].log_path();
        let before = read_log(output).len();
        self.process(slot).signal(Signal::HUP);
        let deadline = Instant::now() + Duration::from_secs(2);
        while Instant::now() < deadline {
            let new = read_log(output).split_off(before);
            let stamp = new.lines().find(|line| line.contains('Z')).and_then(|line| line.get(..13));
            if stamp.is_some() && new.ends_with('\n') {
                return stamp.map(str::to_owned);
            }
            std::thread::sleep(Duration::from_millis(10));
        }
        None
    }

    pub(crate) fn member_number(&self, slot: usize) -> usize {
        self.members[slot].number
    }

    pub(crate) fn name(&self, slot: usize) -> String {
        self.members[slot].name()
    }

    pub(crate) fn mount(&self, slot: usize) -> &Mount {
        self.mounts.get(&self.members[slot].number).expect("asked only where there are disks")
    }

    pub(crate) fn is_running(&mut self, slot: usize) -> bool {
        self.members[slot].process.as_mut().is_some_and(ServerProcess::is_running)
    }

    /// Starts a member's process without waiting for it.
    pub(crate) fn launch(&mut self, slot: usize) {
        assert!(self.members[slot].process.is_none(), "{} runs already", self.name(slot));
        let binary = self.released.as_ref().filter(|_| slot.is_multiple_of(2)).unwrap_or(&self.binary);
        let command = self.build_command(&self.members[slot], binary);
        self.proxy(slot).open_port();
        let member = &mut self.members[slot];
        self.net.set_member_pid(member.number, Some(member.spawn(command)));
        self.last_generation += 1;
        *self.view.slots[slot].0.lock().unwrap() = member.client;
        self.view.slots[slot].1.store(self.last_generation, Ordering::SeqCst);
    }

    pub(crate) fn client(&self, slot: usize, timeout: Duration) -> Client {
        Client::new(self.members[slot].client, timeout)
    }

    pub(crate) fn request(&self, slot: usize, method: &str, target: &str, timeout: Duration) -> Option<Response> {
        self.client(slot, timeout).request(method, target, &[], b"").ok()
    }

    pub(crate) fn get_json(&self, slot: usize, target: &str) -> Option<Value> {
        let answer = self.request(slot, "GET", target, Duration::from_secs(2))?;
        (answer.status == 200).then(|| answer.json())
    }

    /// Waits until every member knows a leader and answers linearizable reads. The error names a member that does not.
    pub(crate) fn wait_until_ready(&mut self, within: Duration) -> Result<(), String> {
        let deadline = Instant::now() + within;
        for Member { number, process, .. } in &mut self.members {
            let process = process.as_mut().ok_or_else(|| format!("n{number} is not running"))?;
            let left = deadline.saturating_duration_since(Instant::now());
            process.wait_until_ready(left).map_err(|problem| format!("n{number} {problem}"))?;
        }
        Ok(())
    }

    /// Returns the leader's slot and term, according to the member that reports the highest term.
    pub(crate) fn find_leader_and_term(&mut self) -> Option<(usize, u64)> {
        let mut newest: Option<(u64, String)> = None;
        for slot in 0..self.member_count() {
            let Some(status) = self.get_json(slot, "/v1/status") else { continue };
            let term = status["term"].as_u64().unwrap_or(0);
            if let Some(leader) = status["leader"].as_str()
                && newest.as_ref().is_none_or(|(known, _)| *known < term)
            {
                newest = Some((term, leader.to_owned()));
            }
        }
        let (term, leader) = newest?;
        let slot = (0..self.member_count()).find(|slot| self.name(*slot) == leader)?;
        Some((slot, term))
    }

    /// Waits for a leader, and returns its slot and term.
    pub(crate) fn wait_for_leader(&mut self) -> (usize, u64) {
        eventually_blocking("a leader is known", READY_WITHIN, || self.find_leader_and_term())
    }

    pub(crate) fn process(&self, slot: usize) -> &ServerProcess {
        self.members[slot].process.as_ref().expect("it runs")
    }

    /// Sends SIGKILL. Returns whether the member was still running.
    pub(crate) fn kill(&mut self, slot: usize) -> bool {
        self.net.set_member_pid(self.members[slot].number, None);
        self.proxy(slot).close_port();
        self.members[slot].process.take().is_some_and(|mut process| process.kill())
    }

    pub(crate) fn proxy(&mut self, slot: usize) -> &mut MemberProxy {
        self.members[slot].proxy.as_mut().expect("every member has a proxy")
    }

    /// Sends SIGSTOP and waits until every thread has stopped.
    pub(crate) fn pause(&self, slot: usize) {
        self.process(slot).pause();
    }

    pub(crate) fn resume(&self, slot: usize) {
        self.process(slot).resume();
    }

    pub(crate) fn is_blocked_on_disk(&self, slot: usize) -> bool {
        self.process(slot).is_blocked_on_disk()
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub(crate) fn terminate(&mut self, slot: usize) -> ExitStatus {
        self.process(slot).signal(Signal::TERM);
        self.wait_for_exit(slot)
    }

    /// Waits for the process to exit by itself.
    pub(crate) fn wait_for_exit(&mut self, slot: usize) -> ExitStatus {
        let status = self.members[slot].process.take().expect("it runs").wait_for_exit(Duration::from_secs(30));
        self.net.set_member_pid(self.members[slot].number, None);
        status
    }

    /// Cuts the power to these members' disks. All are cut before any comes back.
    pub(crate) fn cut_power(&mut self, slots: &[usize]) -> Result<(), String> {
        // Pause first: a flush in progress during the cut could be reported as done when it is not.
        slots.iter().for_each(|slot| self.pause(*slot));
        for slot in slots {
            self.mount(*slot).cut_power()?;
        }
        for slot in slots {
            self.kill(*slot);
        }
        for slot in slots {
            self.mounts.get_mut(&self.members[*slot].number).expect("there are disks").power_on()?;
        }
        Ok(())
    }

    /// Replaces a member: a new one joins and is promoted, then the old one is removed and exits.
    pub(crate) fn replace_member(&mut self, slot: usize) -> Result<(), String> {
        let seeds: Vec<String> = self.members.iter().map(Member::advertised_url).collect();
        let mut newcomer = self.allocate_member();
        newcomer.arguments = vec!["--join".to_owned(), seeds.join(",")];
        let command = self.build_command(&newcomer, &self.binary);
        self.net.set_member_pid(newcomer.number, Some(newcomer.spawn(command)));
        self.promote_new_and_remove_old(slot, &newcomer)?;
        let mut old = std::mem::replace(&mut self.members[slot], newcomer);
        self.last_generation += 1;
        *self.view.slots[slot].0.lock().unwrap() = self.members[slot].client;
        self.view.slots[slot].1.store(self.last_generation, Ordering::SeqCst);
        let has_ended =
            |mut process: ServerProcess| poll_for(Duration::from_secs(10), || process.exit_status()).is_some();
        let (gone, number) = (old.process.take().is_none_or(has_ended), old.number);
        self.net.set_member_pid(number, None);
        self.mounts.remove(&number);
        if gone { Ok(()) } else { Err(format!("n{number} was removed and does not end")) }
    }

    fn promote_new_and_remove_old(&mut self, slot: usize, newcomer: &Member) -> Result<(), String> {
        let patience = Duration::from_secs(40);
        let mut there = Client::new(newcomer.client, Duration::from_secs(3));
        eventually_blocking("the newcomer answers", Duration::from_secs(40), || {
            there.get("/readyz").is_ok_and(|answer| answer.status == 200).then_some(())
        });
        let other = (slot + 1) % self.member_count();
        let promote = format!("/v1/cluster/members/n{}/promote?wait=30s", newcomer.number);
        let remove = format!("/v1/cluster/members/{}?timeout=10s", self.name(slot));
        for (method, target) in [("POST", promote), ("DELETE", remove)] {
            let deadline = Instant::now() + patience;
            loop {
                let answer = self.request(other, method, &target, patience);
                match answer {
                    Some(answer) if answer.status == 200 => break,
                    // Already gone: an earlier attempt's answer was lost.
                    Some(answer) if method == "DELETE" && answer.status == 404 => break,
                    answer if Instant::now() > deadline => {
                        let said = answer.map(|answer| String::from_utf8_lossy(&answer.body).into_owned());
                        return Err(format!("{method} {target}: {said:?}"));
                    }
                    _ => std::thread::sleep(Duration::from_millis(200)),
                }
            }
        }
        Ok(())
    }

    /// Retries a write until it is acknowledged, and returns its revision.
    pub(crate) fn put(&self, slot: usize, key: &str, value: &str) -> i64 {
        let headers = [("idempotency-key", key)];
        let target = format!("/v1/kv/{key}?timeout=2s");
        eventually_blocking(&format!("{key} is written"), READY_WITHIN, || {
            let mut client = self.client(slot, Duration::from_secs(4));
            let answer = client.request("PUT", &target, &headers, value.as_bytes()).ok()?;
            (answer.status < 300).then(|| answer.json()["revision"].as_i64().expect("a revision"))
        })
    }

    /// Retries a linearizable read until it is answered.
    pub(crate) fn get(&self, slot: usize, key: &str) -> Option<String> {
        eventually_blocking(&format!("{key} is read"), READY_WITHIN, || {
            let answer = self.request(slot, "GET", &format!("/v1/kv/{key}?timeout=2s"), Duration::from_secs(4))?;
            match answer.status {
                200 => Some(Some(String::from_utf8_lossy(&answer.body).into_owned())),
                404 => Some(None),
                _ => None,
            }
        })
    }

    /// Waits until these members have the same applied index, and asserts that their hashes match.
    pub(crate) fn assert_same_state_hash(&self, slots: &[usize]) {
        eventually_blocking("the members are level", READY_WITHIN, || {
            let hashes: Vec<Value> =
                slots.iter().map(|slot| self.get_json(*slot, "/v1/hash")).collect::<Option<_>>()?;
            let level = hashes.iter().all(|hash| hash["applied_index"] == hashes[0]["applied_index"]);
            level.then(|| assert!(hashes.iter().all(|hash| *hash == hashes[0]), "VIOLATION: they differ: {hashes:?}"))
        });
    }

    pub(crate) fn data_dir(&self, slot: usize) -> &Path {
        &self.members[slot].data_dir
    }

    /// Starts a member that must refuse to start, and returns its output.
    pub(crate) fn launch_expecting_failure(&mut self, slot: usize) -> String {
        let before = read_log(&self.members[slot].log_path()).len();
        self.launch(slot);
        let status = self.wait_for_exit(slot);
        let said = read_log(&self.members[slot].log_path()).split_off(before);
        assert!(!status.success() && !said.contains("panicked"), "it ended with {status}:\n{said}");
        said
    }

    /// Returns the last lines of a member's output.
    pub(crate) fn log_tail(&self, slot: usize) -> String {
        read_log_tail(&self.members[slot].log_path())
    }

    /// Counts the snapshots installed by all members, past and present.
    pub(crate) fn snapshots_installed(&self) -> usize {
        self.count_in_logs("caught up from a snapshot")
    }

    /// Counts how often `text` appears in the output of all members, past and present.
    pub(crate) fn count_in_logs(&self, text: &str) -> usize {
        self.outputs.iter().map(|path| read_log(path).matches(text).count()).sum()
    }

    /// Returns the panic lines in all members' output.
    pub(crate) fn find_panic_lines(&self) -> Vec<String> {
        let bad = |line: &&str| line.contains("panicked at") || line.contains("stack backtrace");
        let lines = |path: &PathBuf| {
            let name = path.parent().and_then(Path::file_name).unwrap_or_default().to_string_lossy().into_owned();
            read_log(path).lines().filter(bad).map(|line| format!("{name}: {line}")).collect::<Vec<_>>()
        };
        self.outputs.iter().flat_map(lines).collect()
    }
}

/// The file that holds a member's wall-clock offset for libfaketime.
fn clock_file(member: &Member) -> PathBuf {
    member.dir.join("clock")
}

impl Drop for Fleet {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.members.iter_mut().for_each(Member::print_report);
            self.members.iter_mut().for_each(|member| member.process = None);
            if let Some(kept) = std::env::var_os("TENURE_CHAOS_KEEP") {
                let _best_effort = Command::new("cp").arg("-r").arg(self.scratch.path()).arg(kept).status();
            }
        }
    }
}
