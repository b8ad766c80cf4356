//! Measures how long writes stall, and checks that no request fails needlessly: when the leader is lost, during a
//! leadership transfer, during a rolling restart, and under full load without faults.
//!
//! Small samples are judged by their median, and large enough ones by their 99th percentile (`TENURE_KILLS=50`,
//! `TENURE_HAND_OVERS=30`, with a release binary in `TENURE_TEST_BINARY`).

use super::fleet::{Fleet, View};
use super::{env_number, eventually_blocking, lock_test_machine, report_skipped};
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tenure_test_support::http::{Client, RequestError, Response};
use tenure_test_support::proxy::LinkRule;
use tenure_test_support::strace::Injection;
use tenure_test_support::wait::check_duration;

/// How long writes may stall after a fault of the leader.
const FAILOVER_STALL_MAX: Duration = Duration::from_millis(500);
/// Followers suspect a leader early only once they know its link, and only if no deposed one has just answered them.
const CALM: Duration = Duration::from_secs(2);
const TRANSFER_STALL_MAX: Duration = Duration::from_millis(50);
const GIVE_UP_AFTER: Duration = Duration::from_secs(30);

/// The outcomes of one writer's writes.
#[derive(Debug, Default)]
struct WriteResults {
    /// When each write was acknowledged.
    acknowledged: Vec<Instant>,
    /// Keys that were acknowledged.
    keys: Vec<String>,
    /// The attempts that had to be retried, with the reasons.
    retried: Vec<String>,
    /// The writes that were never acknowledged.
    failed: Vec<String>,
    slowest: Duration,
}

/// Writers that fail over to another member on an error or timeout, as a client should. They use idempotency keys, so
/// retries are safe.
struct Writers {
    stopping: Arc<AtomicBool>,
    count: Arc<AtomicU64>,
    threads: Vec<std::thread::JoinHandle<WriteResults>>,
}

impl Writers {
    fn start(view: &Arc<View>, count: usize, tag: &str) -> Self {
        let (stopping, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let threads = (0..count).map(|writer| {
            let (view, stopping, done) = (Arc::clone(view), Arc::clone(&stopping), Arc::clone(&done));
            let tag = format!("{tag}/{writer}");
            std::thread::spawn(move || run_writer(&view, writer, &tag, &stopping, &done))
        });
        let threads = threads.collect();
        Self { stopping, count: done, threads }
    }

    fn wait_for_more_writes(&self, more: u64) {
        let before = self.count.load(Ordering::SeqCst);
        eventually_blocking("writes are acknowledged", GIVE_UP_AFTER, || {
            (self.count.load(Ordering::SeqCst) >= before + more).then_some(())
        });
    }

    fn stop(self) -> WriteResults {
        self.stopping.store(true, Ordering::SeqCst);
        let mut all = WriteResults::default();
        for thread in self.threads {
            let writes = thread.join().expect("a writer ended");
            all.acknowledged.extend(writes.acknowledged);
            all.keys.extend(writes.keys);
            all.retried.extend(writes.retried);
            all.failed.extend(writes.failed);
            all.slowest = all.slowest.max(writes.slowest);
        }
        all.acknowledged.sort_unstable();
        all
    }
}

fn run_writer(view: &View, writer: usize, tag: &str, stopping: &AtomicBool, done: &AtomicU64) -> WriteResults {
    let mut writes = WriteResults::default();
    let mut slot = writer % view.len();
    let mut client = Client::new(view.address(slot), Duration::from_secs(5));
    for number in 0.. {
        if stopping.load(Ordering::SeqCst) {
            break;
        }
        let key = format!("{tag}/{number}");
        let begun = Instant::now();
        loop {
            let headers = [("idempotency-key", key.as_str())];
            let answer = client.request("PUT", &format!("/v1/kv/{key}?timeout=3s"), &headers, b"x");
            let why = match answer {
                Ok(answer) if answer.status < 300 => break,
                Ok(answer) => format!("{}: {}", answer.status, String::from_utf8_lossy(&answer.body)),
                Err(RequestError::NotSent(error) | RequestError::Unknown(error)) => error.to_string(),
            };
            writes.retried.push(format!("{key} through slot {slot}: {why}"));
            if begun.elapsed() > GIVE_UP_AFTER {
                writes.failed.push(key);
                return writes;
            }
            slot = (slot + 1) % view.len();
            client = Client::new(view.address(slot), Duration::from_secs(5));
        }
        done.fetch_add(1, Ordering::SeqCst);
        writes.slowest = writes.slowest.max(begun.elapsed());
        writes.acknowledged.push(Instant::now());
        writes.keys.push(key);
    }
    writes
}

/// Asserts that all of these keys exist, using a linearizable listing through this member.
fn assert_keys_exist(fleet: &Fleet, slot: usize, tag: &str, keys: &[String]) {
    let mut there = BTreeSet::new();
    let mut cursor = String::new();
    loop {
        let target = format!("/v1/kv?prefix={tag}/&keys_only&limit=10000{cursor}");
        let page = eventually_blocking("the keys are listed", GIVE_UP_AFTER, || fleet.get_json(slot, &target));
        let items = page["items"].as_array().expect("items").iter();
        there.extend(items.map(|item| item["key"].as_str().expect("a text key").to_owned()));
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => break,
        }
    }
    let lost: Vec<&String> = keys.iter().filter(|key| !there.contains(*key)).collect();
    assert!(lost.is_empty(), "VIOLATION: acknowledged and lost: {lost:?}");
}

/// Returns the longest gap between two acknowledgements that overlaps the time from `from` to `to`.
fn longest_write_gap(acknowledged: &[Instant], from: Instant, to: Instant) -> Duration {
    let pairs = acknowledged.windows(2).filter(|pair| pair[1] >= from && pair[0] <= to);
    pairs.map(|pair| pair[1] - pair[0]).max().expect("writes went on")
}

fn median(times: &mut [Duration]) -> Duration {
    times.sort_unstable();
    times[times.len() / 2]
}

fn percentile_99(times: &mut [Duration]) -> Duration {
    times.sort_unstable();
    times[(times.len() * 99).div_ceil(100) - 1]
}

/// Applies `fault` to the leader several times, and checks for how long writes stall. `fault` may return a guard,
/// which is dropped once writes have resumed.
fn assert_writes_resume<T>(what: &str, stall_max: Duration, fault: impl Fn(&mut Fleet, usize) -> T) {
    let _machine = lock_test_machine();
    let rounds = env_number("TENURE_KILLS").unwrap_or(5);
    let mut fleet = Fleet::start(3, &[], false);
    let mut times = Vec::new();
    for round in 0..rounds {
        let ((leader, term), tag) = (fleet.wait_for_leader(), format!("lost/{round}"));
        std::thread::sleep(CALM);
        let writers = Writers::start(&fleet.view, 6, &tag);
        writers.wait_for_more_writes(30);
        let began = Instant::now();
        let lasting = fault(&mut fleet, leader);
        writers.wait_for_more_writes(30);
        let resumed = Instant::now();

        std::thread::sleep(CALM);
        drop(lasting);
        fleet.net.heal();
        if fleet.is_running(leader) {
            fleet.resume(leader)
        } else {
            fleet.launch(leader)
        }
        let writes = writers.stop();
        assert!(writes.failed.is_empty(), "{:?}", writes.failed);
        times.push(longest_write_gap(&writes.acknowledged, began, resumed));
        fleet.wait_until_ready(Duration::from_secs(30)).unwrap();
        assert_keys_exist(&fleet, leader, &tag, &writes.keys);
        assert!(fleet.wait_for_leader().1 > term, "no new leader: the fault did nothing");
    }
    let (half, most) = (median(&mut times), percentile_99(&mut times));
    eprintln!("{what}, {rounds} times: writes stood still for {half:?} in the middle, {most:?} at most (p99)");
    let judged = if rounds >= 50 { most } else { half };
    assert!(judged <= stall_max, "{times:?}");
    assert!(most <= stall_max + Duration::from_millis(1_500), "{times:?}");
}

fn delay_flushes(fleet: &Fleet, slot: usize, by: &str) -> Result<Injection, String> {
    let scratch = fleet.data_dir(slot).parent().unwrap();
    Injection::attach(fleet.process(slot).pid(), &format!("fdatasync:delay_enter={by}"), scratch)
}

#[test]
#[ignore = "timed: `.ci/run timed` runs it"]
fn writes_resume_soon_after_the_leader_is_killed() {
    assert_writes_resume("the leader is killed", FAILOVER_STALL_MAX, Fleet::kill);
}

#[test]
#[ignore = "timed: `.ci/run timed` runs it"]
fn writes_resume_soon_after_the_leader_falls_silent() {
    assert_writes_resume("the leader is paused", FAILOVER_STALL_MAX, |fleet, leader| fleet.pause(leader));
    assert_writes_resume("the leader is cut off", FAILOVER_STALL_MAX, |fleet, leader| {
        // Member numbers start at 1.
        fleet.net.isolate(fleet.member_number(leader), fleet.member_count() + 1);
    });
}

#[test]
#[ignore = "timed: `.ci/run timed` runs it"]
fn writes_resume_soon_after_all_members_restart() {
    assert_writes_resume("all members restart", Duration::from_secs(1), |fleet, _| {
        (0..3).for_each(|slot| assert!(fleet.kill(slot)));
        (0..3).for_each(|slot| fleet.launch(slot));
    });
}

#[test]
#[ignore = "timed: `.ci/run timed` runs it"]
fn writes_resume_soon_with_slow_and_hanging_disks() {
    let machine = lock_test_machine();
    if let Err(why) = delay_flushes(&Fleet::start(1, &[], false), 0, "1ms").map(drop) {
        return report_skipped("slow and hanging disks", &why);
    }
    drop(machine);
    assert_writes_resume("the leader's disk hangs", FAILOVER_STALL_MAX, |fleet, leader| {
        delay_flushes(fleet, leader, "30s").unwrap()
    });
    assert_writes_resume("flushes take 250 ms, and the leader is killed", Duration::from_secs(3), |fleet, leader| {
        let delays = [1, 2].map(|offset| delay_flushes(fleet, (leader + offset) % 3, "250ms").unwrap());
        fleet.kill(leader);
        delays
    });
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn healthy_leader_stays_through_faults_of_others() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let (leader, term) = fleet.wait_for_leader();
    let follower = (leader + 1) % 3;
    let assert_same_leader = |fleet: &mut Fleet, fault: &str| {
        fleet.put(follower, fault, "x");
        assert_eq!(fleet.wait_for_leader(), (leader, term), "after {fault}");
    };

    let numbers = [0, 1, 2].map(|slot| fleet.member_number(slot));
    let links = Vec::from_iter(numbers.into_iter().flat_map(|from| numbers.map(|to| (from, to))));
    fleet.net.set_link_rule(&links, LinkRule::Delay(Duration::from_millis(75)));
    std::thread::sleep(Duration::from_secs(8));
    fleet.net.heal();
    assert_same_leader(&mut fleet, "long-round-trips");

    for _ in 0..12 {
        fleet.pause(follower);
        std::thread::sleep(Duration::from_millis(1_200));
        fleet.resume(follower);
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_same_leader(&mut fleet, "a-stalling-follower");

    // To this follower alone, the leader looks dead: its connections break, and its port refuses new ones.
    [leader, follower].into_iter().for_each(|slot| fleet.proxy(slot).close_port());
    fleet.net.set_link_rule(&[(numbers[leader], numbers[follower])], LinkRule::Lose);
    fleet.put(leader, "lost-on-the-link", "x");
    fleet.net.heal();
    fleet.put(leader, "breaks-the-connection", "x");
    std::thread::sleep(Duration::from_millis(500));
    [leader, follower].into_iter().for_each(|slot| fleet.proxy(slot).open_port());
    assert_same_leader(&mut fleet, "refused-connections");
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn leadership_transfer_fails_no_read_or_readiness_probe() {
    let _machine = lock_test_machine();
    let fleet = Fleet::start(3, &[], false);
    assert_eq!(fleet.request(0, "POST", "/v1/leases?ttl=1h", GIVE_UP_AFTER).unwrap().status, 201);
    let is_done = AtomicBool::new(false);
    let keep_asking = |mut client: Client, target| {
        while !is_done.load(Ordering::SeqCst) {
            let answer = client.request("GET", target, &[], b"").unwrap();
            assert_eq!(answer.status, 200, "{target}: {}", String::from_utf8_lossy(&answer.body));
            if target == "/v1/leases" {
                assert_ne!(answer.json()["items"][0]["remaining_ms"].as_u64().unwrap(), 0);
            }
        }
    };
    let transfer_to = |slot| {
        let target = format!("/v1/cluster/leader?to={}", fleet.name(slot));
        fleet.request(slot, "POST", &target, GIVE_UP_AFTER).map(|answer| answer.status)
    };
    std::thread::scope(|scope| {
        for slot in 0..3 {
            for target in ["/v1/leases", "/readyz"] {
                let client = fleet.client(slot, GIVE_UP_AFTER);
                scope.spawn(move || keep_asking(client, target));
            }
        }
        let statuses: Vec<_> = (0..12).map(|round| transfer_to(round % 3)).collect();
        is_done.store(true, Ordering::SeqCst);
        assert_eq!(statuses, [Some(200); 12]);
    });
}

#[test]
#[ignore = "timed: `.ci/run timed` runs it"]
fn leadership_transfer_is_fast_and_fails_no_request() {
    let _machine = lock_test_machine();
    let rounds = env_number("TENURE_HAND_OVERS").unwrap_or(9);
    let mut fleet = Fleet::start(3, &[], false);
    let mut times = Vec::new();
    for round in 0..rounds {
        let (leader, term) = fleet.wait_for_leader();
        let to = fleet.name((leader + 1) % 3);
        let writers = Writers::start(&fleet.view, 6, &format!("handed/{round}"));
        writers.wait_for_more_writes(60);
        let begun = Instant::now();
        let answer = fleet.request(leader, "POST", &format!("/v1/cluster/leader?to={to}"), Duration::from_secs(10));
        let status = answer.as_ref().map(|answer| answer.status);
        assert_eq!(status, Some(200), "{answer:?}");
        writers.wait_for_more_writes(60);
        let ended = Instant::now();
        let writes = writers.stop();
        assert!(writes.retried.is_empty(), "not one request may fail: {:?}", writes.retried);
        assert!(fleet.wait_for_leader().1 > term, "the lead has not moved");
        times.push(longest_write_gap(&writes.acknowledged, begun, ended));
    }
    let (half, most) = (median(&mut times), percentile_99(&mut times));
    eprintln!("{rounds} hand-overs: writes stood still for {half:?} in the middle, {most:?} at most (p99)");
    // A small sample on a machine that also builds and tests is only checked for its order of magnitude.
    let bound = if rounds >= 30 { TRANSFER_STALL_MAX } else { 5 * TRANSFER_STALL_MAX };
    assert!(half <= bound, "{times:?}");
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn stopping_member_gives_a_definite_result_for_a_free_lock() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let next_name = AtomicU64::new(0);
    let grants_by_api = [AtomicU64::new(0), AtomicU64::new(0)];
    let lock_until_stopped = |mut client: Client, uses_etcd_api: bool| {
        loop {
            // The JSON gateway needs the name in base64, and any eight digits are valid base64.
            let name = format!("{:08}", next_name.fetch_add(1, Ordering::SeqCst));
            let (target, body) = match uses_etcd_api {
                true => ("/v3/lock/lock".to_owned(), format!(r#"{{"name":"{name}"}}"#)),
                false => (format!("/v1/locks/{name}?ttl=60s"), String::new()),
            };
            let Ok(answer) = client.request("POST", &target, &[], body.as_bytes()) else { return };
            let text = String::from_utf8_lossy(&answer.body);
            let is_refused = text.contains("shutting-down") || text.contains("server stopped");
            assert!(answer.status < 300 || is_refused, "{target}: {text}");
            grants_by_api[usize::from(uses_etcd_api)].fetch_add(u64::from(!is_refused), Ordering::SeqCst);
        }
    };
    for offset_from_leader in [0, 1].repeat(4) {
        let slot = (fleet.wait_for_leader().0 + offset_from_leader) % 3;
        std::thread::scope(|scope| {
            for uses_etcd_api in [false, true].repeat(2) {
                let client = fleet.client(slot, GIVE_UP_AFTER);
                scope.spawn(move || lock_until_stopped(client, uses_etcd_api));
            }
            std::thread::sleep(Duration::from_millis(300));
            assert!(fleet.terminate(slot).success());
        });
        fleet.launch(slot);
        fleet.wait_until_ready(GIVE_UP_AFTER).unwrap();
    }
    assert!(grants_by_api.iter().all(|grants| grants.load(Ordering::SeqCst) > 0), "{grants_by_api:?}");
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn a_rolling_restart_under_load_fails_no_write() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let writers = Writers::start(&fleet.view, 9, "rolling");
    for round in 0..2 {
        for slot in 0..3 {
            writers.wait_for_more_writes(50);
            let status = fleet.terminate(slot);
            assert!(status.success(), "round {round}: {} ended with {status}", fleet.name(slot));
            writers.wait_for_more_writes(50);
            fleet.launch(slot);
            fleet.wait_until_ready(Duration::from_secs(30)).unwrap();
        }
    }
    let writes = writers.stop();
    eprintln!(
        "six restarts: {} writes, none failed, {} repeated at another member, the slowest took {:?}",
        writes.keys.len(),
        writes.retried.len(),
        writes.slowest
    );
    assert!(writes.failed.is_empty(), "{:?}", writes.failed);
    // A graceful stop is not an outage: rejected or interrupted requests succeed at once on another member.
    check_duration("the slowest write", writes.slowest, Duration::from_secs(3));
    for slot in 0..3 {
        assert_keys_exist(&fleet, slot, "rolling", &writes.keys);
    }
    assert!(fleet.find_panic_lines().is_empty(), "{:?}", fleet.find_panic_lines());
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn full_load_causes_no_election() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let (leader, term) = fleet.wait_for_leader();
    let seconds = env_number("TENURE_FULL_LOAD_SECONDS").unwrap_or(10);
    let writers = Writers::start(&fleet.view, 64, "full");
    let end = Instant::now() + Duration::from_secs(seconds);
    while Instant::now() < end {
        std::thread::sleep(Duration::from_millis(500));
        assert_eq!(fleet.find_leader_and_term(), Some((leader, term)), "an election nobody needed");
    }
    let writes = writers.stop();
    eprintln!("{} writes in {seconds} s, the leader stayed; the slowest took {:?}", writes.keys.len(), writes.slowest);
    assert!(writes.retried.is_empty(), "{:?}", writes.retried);
    assert_eq!(fleet.wait_for_leader(), (leader, term));
    assert!(writes.keys.len() > 500, "that was no load");
}

/// A partitioned member must return an error, never answer from its own stale state.
#[test]
fn partitioned_leader_serves_no_stale_linearizable_read() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let (leader, _) = fleet.wait_for_leader();
    let other = (leader + 1) % 3;
    let put = |fleet: &Fleet, slot: usize, value: &str| -> Option<Response> {
        let mut client = fleet.client(slot, Duration::from_secs(5));
        let answer = client.request("PUT", "/v1/kv/k?timeout=2s", &[], value.as_bytes()).ok()?;
        (answer.status < 300).then_some(answer)
    };
    put(&fleet, leader, "old").expect("written");
    let numbers: Vec<usize> = (0..3).map(|slot| fleet.member_number(slot)).collect();
    let cut: Vec<(usize, usize)> = numbers
        .iter()
        .filter(|number| **number != numbers[leader])
        .flat_map(|number| [(numbers[leader], *number), (*number, numbers[leader])])
        .collect();
    fleet.net.set_link_rule(&cut, LinkRule::Hold);
    // Keep reading from the old leader while the others elect a new one and write.
    let address = fleet.view.address(leader);
    let (over, stale) = (Arc::new(AtomicBool::new(false)), Arc::new(Mutex::new(Vec::new())));
    let readers: Vec<_> = (0..4)
        .map(|_| {
            let (over, seen) = (Arc::clone(&over), Arc::clone(&stale));
            std::thread::spawn(move || {
                let mut client = Client::new(address, Duration::from_secs(5));
                while !over.load(Ordering::SeqCst) {
                    let called = Instant::now();
                    if let Ok(answer) = client.get("/v1/kv/k?timeout=500ms")
                        && answer.status == 200
                    {
                        seen.lock().unwrap().push((called, answer.body));
                    }
                }
            })
        })
        .collect();
    let written = eventually_blocking("the others go on", Duration::from_secs(20), || {
        put(&fleet, other, "new").map(|_| Instant::now())
    });
    std::thread::sleep(Duration::from_secs(2));
    assert!(fleet.net.affected_bytes() > 0, "the cut held nothing back");
    fleet.net.heal();
    eventually_blocking("the former leader reads again", Duration::from_secs(20), || {
        let answer = fleet.request(leader, "GET", "/v1/kv/k?timeout=1s", Duration::from_secs(5))?;
        (answer.status == 200 && answer.body == b"new").then_some(())
    });
    over.store(true, Ordering::SeqCst);
    for reader in readers {
        reader.join().unwrap();
    }
    let seen = stale.lock().unwrap();
    let bad = seen.iter().find(|(called, body)| *called > written && body == b"old");
    assert!(bad.is_none(), "VIOLATION: a stale read: {bad:?}");
}

/// The cluster's first batch arrives while the leader cannot ask any other member for the time. If it started its term
/// without the time, the next leader's log time would jump to today, and that jump must not age earlier requests.
#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn retry_is_deduplicated_if_followers_were_paused_in_the_first_term() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let (leader, _) = fleet.wait_for_leader();
    let others = [(leader + 1) % 3, (leader + 2) % 3];
    others.iter().for_each(|slot| fleet.pause(*slot));
    let first = std::thread::scope(|scope| {
        let writer = scope.spawn(|| fleet.put(leader, "once", "x"));
        // Longer than the leader waits for a member to report its time.
        std::thread::sleep(Duration::from_millis(1_500));
        others.iter().for_each(|slot| fleet.resume(*slot));
        writer.join().unwrap()
    });
    assert!(fleet.kill(leader), "it had ended before");
    assert_eq!(fleet.put(others[0], "once", "x"), first, "VIOLATION: a write was done twice");
}
