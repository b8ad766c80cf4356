//! The members under test: real processes in numbered slots, each with its own disk where possible. Every connection
//! between them goes through `Net`. Only the nemesis changes the fleet, and clients see it through `View`.

use super::eventually;
use super::proxy::{MEMBERS_MAX, MemberProxy, Net, bind_listener};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs::File;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tenure_test_support::http::{Client, Response};
use tenure_test_support::mount::Mount;
use tenure_test_support::ports::free_port;
use tenure_test_support::skip::find_faketime;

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
struct Member {
    /// The member's number. Its name is `n` followed by this number.
    number: usize,
    child: Option<Child>,
    client: SocketAddr,
    peer: SocketAddr,
    /// The advertised peer URL.
    url: String,
    bootstrap_flags: Vec<String>,
    /// The file that holds its wall-clock offset, if libfaketime is available.
    clock: Option<PathBuf>,
    output: PathBuf,
    data: PathBuf,
    mount: Option<Mount>,
    _proxy: MemberProxy,
}

#[derive(Debug)]
pub(crate) struct Fleet {
    members: Vec<Member>,
    pub(crate) view: Arc<View>,
    pub(crate) net: Net,
    flags: Vec<String>,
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

pub(crate) fn binary_path() -> PathBuf {
    std::env::var_os("TENURE_TEST_BINARY").map_or_else(|| env!("CARGO_BIN_EXE_tenure").into(), PathBuf::from)
}

impl Fleet {
    /// Starts `count` members and waits until they are ready. With `with_disks`, each gets its own disk whose power can
    /// be cut, if this machine supports that.
    pub(crate) fn start(count: usize, flags: &[&str], with_disks: bool) -> Self {
        Self::start_with_options(binary_path(), count, flags, with_disks, false)
    }

    /// Starts `count` members with another binary.
    pub(crate) fn start_with_binary(binary: PathBuf, count: usize) -> Self {
        Self::start_with_options(binary, count, &[], false, false)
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
        eventually(&target, READY_WITHIN, || {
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
            view: Arc::new(view),
            net: Net::new(),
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
            let member = fleet.allocate_member(Vec::new());
            fleet.members.push(member);
        }
        let named = |member: &Member| format!("n{}={}", member.number, member.url);
        let all: Vec<String> = fleet.members.iter().map(named).collect();
        for member in &mut fleet.members {
            member.bootstrap_flags = vec!["--initial-cluster".to_owned(), all.join(",")];
        }
        (0..count).for_each(|slot| fleet.launch(slot));
        fleet.wait_until_ready(READY_WITHIN).unwrap_or_else(|why| panic!("the members do not get ready: {why}"));
        fleet
    }

    fn allocate_member(&mut self, forming: Vec<String>) -> Member {
        self.last_member_number += 1;
        let number = self.last_member_number;
        assert!(number < MEMBERS_MAX, "too many members for one run");
        let at = |port| SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let (client, peer, door) = (at(free_port()), at(free_port()), bind_listener(free_port()));
        let url = format!("http://{}", door.local_addr().unwrap());
        let mount = if self.with_disks {
            match Mount::new(DISK_BYTES) {
                Ok(mount) => Some(mount),
                Err(why) => {
                    super::report_skipped("disks of their own, power cuts, stuck and full disks", &why);
                    self.with_disks = false;
                    None
                }
            }
        } else {
            None
        };
        let output = self.scratch.path().join(format!("n{number}.log"));
        let data = match &mount {
            Some(mount) => mount.path().join("data"),
            None => self.scratch.path().join(format!("n{number}")),
        };
        self.outputs.push(output.clone());
        let clock = self.scratch.path().join(format!("n{number}.clock"));
        let clock = find_faketime().filter(|_| self.with_clocks).map(|_| clock);
        if let Some(clock) = &clock {
            std::fs::write(clock, "+0").expect("the clock's file");
        }
        let door = self.net.start_proxy(number, door, peer);
        Member {
            number,
            child: None,
            client,
            peer,
            url,
            bootstrap_flags: forming,
            clock,
            output,
            data,
            mount,
            _proxy: door,
        }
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
        let clock = self.members[slot].clock.as_ref().expect("asked only where there are clocks");
        std::fs::write(clock, by).expect("the clock's file");
    }

    /// Returns the day and hour on a member's wall clock. Reads them from the line that it logs on SIGHUP.
    pub(crate) fn read_wall_clock_hour(&self, slot: usize) -> Option<String> {
        let output = &self.members[slot].output;
        let before = read_file_lossy(output).len();
        self.signal(slot, Signal::HUP);
        let deadline = Instant::now() + Duration::from_secs(2);
        while Instant::now() < deadline {
            let new = read_file_lossy(output).split_off(before);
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
        format!("n{}", self.members[slot].number)
    }

    pub(crate) fn mount(&self, slot: usize) -> &Mount {
        self.members[slot].mount.as_ref().expect("asked only where there are disks")
    }

    pub(crate) fn is_running(&mut self, slot: usize) -> bool {
        let child = self.members[slot].child.as_mut();
        child.is_some_and(|child| child.try_wait().expect("the child can be asked").is_none())
    }

    /// Starts a member's process without waiting for it.
    pub(crate) fn launch(&mut self, slot: usize) {
        let (flags, member) = (self.flags.clone(), &mut self.members[slot]);
        assert!(member.child.is_none(), "n{} runs already", member.number);
        let released = self.released.as_ref().filter(|_| slot.is_multiple_of(2));
        spawn_member(released.unwrap_or(&self.binary), member, &flags);
        self.net.set_member_pid(member.number, member.child.as_ref().map(Child::id));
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
        for slot in 0..self.member_count() {
            while self.request(slot, "GET", "/readyz", Duration::from_secs(3)).is_none_or(|answer| answer.status != 200)
            {
                if !self.is_running(slot) {
                    return Err(format!("{} has ended:\n{}", self.name(slot), self.log_tail(slot)));
                }
                if Instant::now() > deadline {
                    return Err(format!(
                        "{} is not ready within {within:?}:\n{}",
                        self.name(slot),
                        self.log_tail(slot)
                    ));
                }
                std::thread::sleep(Duration::from_millis(20));
            }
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
        eventually("a leader is known", READY_WITHIN, || self.find_leader_and_term())
    }

    fn signal(&self, slot: usize, signal: Signal) {
        let child = self.members[slot].child.as_ref().expect("it runs");
        kill_process(Pid::from_child(child), signal).expect("the child is there");
    }

    /// Sends SIGKILL. Returns whether the member was still running.
    pub(crate) fn kill(&mut self, slot: usize) -> bool {
        let running = self.is_running(slot);
        let member = &mut self.members[slot];
        let Some(mut child) = member.child.take() else { return false };
        self.net.set_member_pid(member.number, None);
        let _already_gone = child.kill();
        child.wait().expect("the child can be waited for");
        running
    }

    /// Sends SIGSTOP and waits until every thread has stopped.
    pub(crate) fn pause(&self, slot: usize) {
        self.signal(slot, Signal::STOP);
        let tasks = self.proc_task_dir(slot);
        eventually("all threads are stopped", Duration::from_secs(20), || {
            read_thread_states(&tasks).iter().all(|state| matches!(state, 'T' | 'Z' | 'X')).then_some(())
        });
    }

    pub(crate) fn resume(&self, slot: usize) {
        self.signal(slot, Signal::CONT);
    }

    fn proc_task_dir(&self, slot: usize) -> PathBuf {
        let child = self.members[slot].child.as_ref().expect("it runs");
        format!("/proc/{}/task", child.id()).into()
    }

    /// Returns whether a thread is in uninterruptible disk sleep.
    pub(crate) fn is_blocked_on_disk(&self, slot: usize) -> bool {
        read_thread_states(&self.proc_task_dir(slot)).contains(&'D')
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub(crate) fn terminate(&mut self, slot: usize) -> ExitStatus {
        self.signal(slot, Signal::TERM);
        self.wait_for_exit(slot)
    }

    /// Waits for the process to exit by itself.
    pub(crate) fn wait_for_exit(&mut self, slot: usize) -> ExitStatus {
        let member = &mut self.members[slot];
        let mut child = member.child.take().expect("it runs");
        let status = eventually("the member ends", Duration::from_secs(30), || {
            child.try_wait().expect("the child can be waited for")
        });
        self.net.set_member_pid(member.number, None);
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
            self.members[*slot].mount.as_mut().expect("there are disks").power_on()?;
        }
        Ok(())
    }

    /// Replaces a member: a new one joins and is promoted, then the old one is removed and exits.
    pub(crate) fn replace_member(&mut self, slot: usize) -> Result<(), String> {
        let seeds: Vec<String> = self.members.iter().map(|member| member.url.clone()).collect();
        let mut newcomer = self.allocate_member(vec!["--join".to_owned(), seeds.join(",")]);
        spawn_member(&self.binary, &mut newcomer, &self.flags);
        self.net.set_member_pid(newcomer.number, newcomer.child.as_ref().map(Child::id));
        let swapped = self.promote_new_and_remove_old(slot, &newcomer);
        if swapped.is_err() {
            kill_member(&mut newcomer);
            return swapped;
        }
        let mut old = std::mem::replace(&mut self.members[slot], newcomer);
        self.last_generation += 1;
        *self.view.slots[slot].0.lock().unwrap() = self.members[slot].client;
        self.view.slots[slot].1.store(self.last_generation, Ordering::SeqCst);
        let gone = old.child.as_mut().is_none_or(|child| {
            let deadline = Instant::now() + Duration::from_secs(10);
            while Instant::now() < deadline && child.try_wait().expect("the child can be asked").is_none() {
                std::thread::sleep(Duration::from_millis(20));
            }
            child.try_wait().expect("the child can be asked").is_some()
        });
        let number = old.number;
        kill_member(&mut old);
        self.net.set_member_pid(number, None);
        if gone { Ok(()) } else { Err(format!("n{number} was removed and does not end")) }
    }

    fn promote_new_and_remove_old(&mut self, slot: usize, newcomer: &Member) -> Result<(), String> {
        let patience = Duration::from_secs(40);
        let mut there = Client::new(newcomer.client, Duration::from_secs(3));
        eventually("the newcomer answers", Duration::from_secs(40), || {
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
        eventually(&format!("{key} is written"), READY_WITHIN, || {
            let mut client = self.client(slot, Duration::from_secs(4));
            let answer = client.request("PUT", &target, &headers, value.as_bytes()).ok()?;
            (answer.status < 300).then(|| answer.json()["revision"].as_i64().expect("a revision"))
        })
    }

    /// Retries a linearizable read until it is answered.
    pub(crate) fn get(&self, slot: usize, key: &str) -> Option<String> {
        eventually(&format!("{key} is read"), READY_WITHIN, || {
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
        eventually("the members are level", READY_WITHIN, || {
            let hashes: Vec<Value> =
                slots.iter().map(|slot| self.get_json(*slot, "/v1/hash")).collect::<Option<_>>()?;
            let level = hashes.iter().all(|hash| hash["applied_index"] == hashes[0]["applied_index"]);
            level.then(|| assert!(hashes.iter().all(|hash| *hash == hashes[0]), "VIOLATION: they differ: {hashes:?}"))
        });
    }

    pub(crate) fn data_dir(&self, slot: usize) -> &Path {
        &self.members[slot].data
    }

    /// Starts a member that must refuse to start, and returns its output.
    pub(crate) fn launch_expecting_failure(&mut self, slot: usize) -> String {
        let before = read_file_lossy(&self.members[slot].output).len();
        self.launch(slot);
        let status = self.wait_for_exit(slot);
        let said = read_file_lossy(&self.members[slot].output).split_off(before);
        assert!(!status.success() && !said.contains("panicked"), "it ended with {status}:\n{said}");
        said
    }

    /// Returns the last lines of a member's output.
    pub(crate) fn log_tail(&self, slot: usize) -> String {
        let output = read_file_lossy(&self.members[slot].output);
        let lines: Vec<&str> = output.lines().collect();
        lines[lines.len().saturating_sub(15)..].join("\n")
    }

    /// Counts the snapshots installed by all members, past and present.
    pub(crate) fn snapshots_installed(&self) -> usize {
        self.count_in_logs("caught up from a snapshot")
    }

    /// Counts how often `text` appears in the output of all members, past and present.
    pub(crate) fn count_in_logs(&self, text: &str) -> usize {
        self.outputs.iter().map(|path| read_file_lossy(path).matches(text).count()).sum()
    }

    /// Returns the panic lines in all members' output.
    pub(crate) fn find_panic_lines(&self) -> Vec<String> {
        let bad = |line: &&str| line.contains("panicked at") || line.contains("stack backtrace");
        let lines = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
            read_file_lossy(path).lines().filter(bad).map(|line| format!("{name}: {line}")).collect::<Vec<_>>()
        };
        self.outputs.iter().flat_map(lines).collect()
    }
}

fn spawn_member(binary: &Path, member: &mut Member, flags: &[String]) {
    let output = File::options().create(true).append(true).open(&member.output).expect("the output file");
    let mut command = Command::new(binary);
    if let (Some(clock), Some(library)) = (&member.clock, find_faketime()) {
        // Fake only the wall clock, not monotonic time.
        command.env("LD_PRELOAD", library).env("FAKETIME_TIMESTAMP_FILE", clock);
        command.env("FAKETIME_CACHE_DURATION", "1").env("FAKETIME_DONT_FAKE_MONOTONIC", "1");
    }
    let child = command
        .args(["serve", "--name", &format!("n{}", member.number), "--auto-compact=off", "--log-format=text"])
        .arg(format!("--listen-client={}", member.client))
        .arg(format!("--listen-peer={}", member.peer))
        .arg(format!("--advertise-peer={}", member.url))
        .arg(format!("--data-dir={}", member.data.display()))
        .args(&member.bootstrap_flags)
        .args(flags)
        .stdin(Stdio::null())
        .stdout(output.try_clone().expect("a second handle"))
        .stderr(output)
        .spawn()
        .expect("the binary starts");
    member.child = Some(child);
}

fn kill_member(member: &mut Member) {
    if let Some(mut child) = member.child.take() {
        let _already_gone = child.kill();
        let _already_gone = child.wait();
    }
}

fn read_file_lossy(path: &Path) -> String {
    std::fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default()
}

/// Returns each thread's state letter.
fn read_thread_states(tasks: &Path) -> Vec<char> {
    let Ok(tasks) = std::fs::read_dir(tasks) else { return Vec::new() };
    let state = |task: std::fs::DirEntry| {
        let stat = std::fs::read_to_string(task.path().join("stat")).ok()?;
        stat.rsplit(')').next()?.trim_start().chars().next()
    };
    tasks.flatten().filter_map(state).collect()
}

impl Drop for Fleet {
    fn drop(&mut self) {
        for member in &mut self.members {
            kill_member(member);
        }
        if std::thread::panicking() {
            for slot in 0..self.members.len() {
                eprintln!("--- the end of {}'s log\n{}", self.name(slot), self.log_tail(slot));
            }
            if let Some(kept) = std::env::var_os("TENURE_CHAOS_KEEP") {
                let _best_effort = Command::new("cp").arg("-r").arg(self.scratch.path()).arg(kept).status();
            }
        }
    }
}
