//! A rolling upgrade: three members of the last release are replaced with this version one by one, under load and on
//! the same data. Clients must not notice. The campaign's checkers verify every response and every watch, a retried
//! request is applied exactly once, a renewed lease does not expire, and no member's state ever diverges.
//!
//! An upgrade may also stop halfway, so clusters of two versions get the short forms of the campaign and of the moves,
//! and send each other snapshots.
//!
//! `TENURE_RELEASED` is the path of the last release's binary.

use super::fleet::{Fleet, View};
use super::load::Load;
use super::verdict::{check_final_state, find_violations};
use super::witness::Observers;
use super::{campaign, choose_seed, eventually_blocking, lock_test_machine, moves};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tenure_test_support::act::{RequestOptions, perform_action};
use tenure_test_support::http::Client;
use tenure_test_support::op::{Action, Answer, Op};
use tenure_test_support::process::binary_path;

/// Long enough for the members to compare their states, which they do every two seconds.
const PHASE_DURATION: Duration = Duration::from_millis(2_500);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// The longest that a client may wait for a response while it tries one member after another.
const ANSWERED_WITHIN: Duration = Duration::from_secs(15);

/// A client's loop. It keeps retrying until it is told to stop.
type ClientLoop = fn(&View, &Load, &AtomicBool) -> Vec<Op>;

fn spawn_client(
    view: &Arc<View>,
    load: &Arc<Load>,
    stopping: &Arc<AtomicBool>,
    work: ClientLoop,
) -> JoinHandle<Vec<Op>> {
    let (view, load, stopping) = (Arc::clone(view), Arc::clone(load), Arc::clone(stopping));
    std::thread::spawn(move || work(&view, &load, &stopping))
}

/// Asks one member after the other until there is an answer.
fn retry_on_each_member<T>(view: &View, what: &str, mut ask: impl FnMut(&mut Client) -> Option<T>) -> T {
    let mut slots = (0..view.len()).cycle();
    eventually_blocking(what, ANSWERED_WITHIN, || ask(&mut Client::new(view.address(slots.next()?), REQUEST_TIMEOUT)))
}

/// Increments a counter repeatedly. Each result must be one more than the last.
fn increment_until_stopped(view: &View, load: &Load, stopping: &AtomicBool) -> Vec<Op> {
    let action = Action::Add { key: "steadfast/count".to_owned(), by: 1 };
    let mut ops = Vec::new();
    while !stopping.load(Ordering::SeqCst) {
        let manner =
            RequestOptions { timeout: Some("2s".to_owned()), idempotency_key: Some(format!("count-{}", ops.len())) };
        let call = load.now();
        let answer = retry_on_each_member(view, "an addition is answered", |client| {
            Some(perform_action(client, &action, &manner))
                .filter(|answer| !matches!(answer, Answer::No | Answer::Unknown))
        });
        let Answer::Sum { value, .. } = answer else { panic!("{answer:?}") };
        assert_eq!(usize::try_from(value), Ok(ops.len() + 1), "VIOLATION: not done once: {answer:?}");
        ops.push(Op { call, returned: load.now(), action: action.clone(), answer });
        std::thread::sleep(Duration::from_millis(5));
    }
    ops
}

/// Attaches a key to a lease and keeps renewing it. The checkers would notice if the key disappeared.
fn renew_lease_until_stopped(view: &View, load: &Load, stopping: &AtomicBool) -> Vec<Op> {
    let ask = |client: &mut Client, method: &str, target: &str| {
        let answer = client.request(method, target, &[], b"").ok()?;
        assert_ne!(answer.status, 404, "VIOLATION: {target}: {}", String::from_utf8_lossy(&answer.body));
        (answer.status < 300).then(|| answer.json())
    };
    // This runs before any member is replaced, so neither request is retried.
    retry_on_each_member(view, "a lease is granted", |client| ask(client, "POST", "/v1/leases?ttl=20s&id=5e55"));
    let call = load.now();
    let put = retry_on_each_member(view, "a key is put on it", |client| {
        ask(client, "PUT", "/v1/kv/steadfast/leased?lease=5e55")
    });
    let action = Action::Put { key: "steadfast/leased".to_owned(), value: String::new() };
    let answer = Answer::Written { revision: put["revision"].as_i64().expect("a revision") };
    let op = Op { call, returned: load.now(), action, answer };
    while !stopping.load(Ordering::SeqCst) {
        retry_on_each_member(view, "a lease is renewed", |client| ask(client, "POST", "/v1/leases/5e55/keepalive"));
        std::thread::sleep(Duration::from_millis(500));
    }
    vec![op]
}

/// Runs the load long enough for the members to compare their states, and checks that writes continue.
fn assert_writes_continue(load: &Load, when: &str) {
    let before = load.written_count();
    std::thread::sleep(PHASE_DURATION);
    assert!(load.written_count() > before + 50, "hardly anything is written {when}");
}

fn feature_level(fleet: &Fleet, slot: usize) -> Option<u64> {
    fleet.get_json(slot, "/v1/status")?["feature_level"].as_u64()
}

/// The leader raises the level by itself once all members run this version.
fn wait_for_max_feature_level(fleet: &Fleet) {
    for slot in 0..fleet.member_count() {
        eventually_blocking("the feature level rises", RECOVERY_TIMEOUT, || {
            (feature_level(fleet, slot)? == u64::from(tenure_machine::levels::MAX)).then_some(())
        });
    }
}

/// Creates a namespace, and returns the HTTP status.
fn create_namespace(fleet: &Fleet, slot: usize, name: &str) -> Option<u16> {
    let body = format!(r#"{{"name":"{name}"}}"#);
    let made = fleet.client(slot, REQUEST_TIMEOUT).request("POST", "/v1/namespaces", &[], body.as_bytes());
    made.ok().map(|answer| answer.status)
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn rolling_upgrade_from_a_release_does_not_affect_clients() {
    run_with_last_release(upgrade_from);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn faults_break_no_promise_in_a_cluster_of_two_versions() {
    run_with_last_release(campaign::run_with_release);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn namespaces_move_between_groups_of_two_versions() {
    run_with_last_release(moves::run_with_release);
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn each_version_installs_a_snapshot_of_the_other() {
    run_with_last_release(|released| {
        let mut fleet = Fleet::start_mixed(released, 3, &["--snapshot-bytes=16KiB"], false);
        let mut keys = 20;
        // Slot 0 runs the release, and slot 1 this version.
        for (sender, receiver) in [(0, 1), (1, 0)] {
            let installed = fleet.snapshots_installed();
            // The log is purged in the background, so the receiver may have to miss more than one round.
            eventually_blocking("a snapshot is installed", 4 * RECOVERY_TIMEOUT, || {
                fleet.make_leader("/v1/cluster/leader", sender);
                assert!(fleet.terminate(receiver).success());
                // A purge needs two snapshots, and each comes once the store has grown by half.
                for number in keys..4 * keys {
                    fleet.put(sender, &format!("k/{number}"), &"x".repeat(2_000));
                }
                keys *= 4;
                fleet.launch(receiver);
                fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
                fleet.assert_same_state_hash(&[0, 1, 2]);
                (fleet.snapshots_installed() > installed && fleet.wait_for_leader().0 == sender).then_some(())
            });
        }
        assert!(fleet.find_panic_lines().is_empty(), "{:?}", fleet.find_panic_lines());
    });
}

fn run_with_last_release(test: fn(PathBuf)) {
    let Some(released) = std::env::var_os("TENURE_RELEASED") else {
        return super::report_skipped("the upgrade", "TENURE_RELEASED names no released binary");
    };
    let _machine = lock_test_machine();
    test(released.into());
}

fn upgrade_from(released: PathBuf) {
    let (seed, begun) = (choose_seed(&format!("upgrade from {}", released.display())), Instant::now());
    let mut fleet = Fleet::start_with_binary(released, 3, &[]);
    let load = Arc::new(Load::start(&fleet.view, 9, Duration::from_millis(20), seed));
    let witness = Observers::start(&fleet.view);
    let stopping = Arc::new(AtomicBool::new(false));
    let clients = [
        spawn_client(&fleet.view, &load, &stopping, increment_until_stopped),
        spawn_client(&fleet.view, &load, &stopping, renew_lease_until_stopped),
    ];
    assert_writes_continue(&load, "with the released version");
    let status = eventually_blocking("a member tells its status", RECOVERY_TIMEOUT, || fleet.get_json(0, "/v1/status"));
    let released_level = status["feature_level_max"].as_u64().expect("a feature level");

    fleet.binary = binary_path();
    let leader = fleet.wait_for_leader().0;
    let first = (leader + 1) % 3;
    for slot in [first, leader, (leader + 2) % 3] {
        assert!(fleet.terminate(slot).success());
        fleet.launch(slot);
        fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
        assert_writes_continue(&load, &format!("with {} replaced", fleet.name(slot)));
        if slot == first {
            // Transfer leadership, so that each version leads the other for a while.
            fleet.make_leader("/v1/cluster/leader", first);
            assert_eq!(create_namespace(&fleet, first, "during"), Some(201), "at feature level {released_level}");
            assert_writes_continue(&load, "with a newer leader");
            let level =
                eventually_blocking("the feature level is known", RECOVERY_TIMEOUT, || feature_level(&fleet, first));
            assert!(level <= released_level, "raised to {level} before all members support it");
        }
    }
    wait_for_max_feature_level(&fleet);
    eventually_blocking("there can be namespaces", RECOVERY_TIMEOUT, || {
        (create_namespace(&fleet, first, "after")? == 201).then_some(())
    });
    assert_writes_continue(&load, "with all replaced");

    stopping.store(true, Ordering::SeqCst);
    let steady: Vec<Op> = clients.into_iter().flat_map(|client| client.join().expect("a promise was broken")).collect();
    let mut journal = Arc::into_inner(load).expect("nobody else has it").stop();
    journal.ops.extend(steady);
    let last = journal.ops.iter().filter_map(|op| op.answer.revision()).max().expect("answers");
    eventually_blocking("all is written down", RECOVERY_TIMEOUT, || {
        (witness.last_recorded_revision() >= last).then_some(())
    });
    // Operations with an unknown outcome may still be applied during this wait.
    std::thread::sleep(Duration::from_secs(3));
    let testimony = witness.stop();
    let hash = check_final_state(&mut fleet, &testimony.log).unwrap();
    let (violations, _) = find_violations(&journal, &testimony);
    assert!(violations.is_empty(), "VIOLATION: {}", violations.join("\n"));
    assert!(fleet.find_panic_lines().is_empty(), "{:?}", fleet.find_panic_lines());
    assert_eq!(fleet.count_in_logs("state is not the majority's"), 0, "VIOLATION: a member was outvoted");
    assert_eq!(fleet.count_in_logs("members have different states"), 0, "VIOLATION: members had different states");
    let (ops, repeats, took) = (journal.ops.len(), journal.retries, begun.elapsed().as_secs());
    eprintln!("upgrade: {ops} operations, {repeats} repeated, in {took} s; state hash {hash}");
}
