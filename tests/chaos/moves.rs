//! Two namespaces move between three groups on six members, under load and faults. Each one's history is checked as if
//! it had never moved. `TENURE_CHAOS_MOVES` sets how many moves must finish.

use super::fleet::{Fleet, View};
use super::load::Load;
use super::nemesis::{Fault, Nemesis};
use super::verdict::{find_violations, read_state};
use super::witness::Observers;
use super::{choose_seed, eventually_blocking, lock_test_machine, size_for_run};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tenure_test_support::http::Client;
use tenure_test_support::op::State;

pub(crate) const NAMESPACES: [&str; 2] = ["one", "two"];
pub(crate) const FLAGS: [&str; 1] = ["--snapshot-bytes=256KiB"];
const FAULTS: [Fault; 7] = [
    Fault::KillOne,
    Fault::KillLeader,
    Fault::KillMajority,
    Fault::PauseOne,
    Fault::CutOff,
    Fault::CutOffLeader,
    Fault::Restart,
];
const TIMEOUT: Duration = Duration::from_secs(60);
const RUN_TIMEOUT: Duration = Duration::from_secs(600);

/// Returns the response's status and body, if one arrives.
fn post(view: &View, slot: usize, target: &str, body: &Value) -> Option<(u16, Value)> {
    let response = Client::new(view.address(slot), TIMEOUT).request("POST", target, &[], body.to_string().as_bytes());
    response.ok().map(|response| (response.status, response.json()))
}

pub(crate) fn create_groups_and_namespaces(fleet: &Fleet) {
    for (group, namespace) in [1, 2].into_iter().zip(NAMESPACES) {
        let members: Vec<String> = (0..3).map(|at| fleet.name(3 * (group - 1) + at)).collect();
        // An attempt with an unknown outcome may have added the group.
        eventually_blocking("the group is ready", TIMEOUT, || {
            let found = fleet.get_json(0, &format!("/v1/groups/{group}"));
            let found = found.or_else(|| Some(post(&fleet.view, 0, "/v1/groups", &json!({"members": members}))?.1))?;
            (found["state"] == "ready").then_some(())
        });
        eventually_blocking("the namespace is created", TIMEOUT, || {
            let (status, _) = post(&fleet.view, 0, "/v1/namespaces", &json!({"name": namespace, "group": group}))?;
            matches!(status, 201 | 409).then_some(())
        });
    }
}

#[derive(Default)]
pub(crate) struct Mover {
    is_stopping: AtomicBool,
    pub(crate) finished: AtomicU64,
    pub(crate) undone: AtomicU64,
}

impl Mover {
    /// Keeps moving `namespaces`, which must be a prefix of `NAMESPACES`, until `work` returns or panics.
    pub(crate) fn run_during<T>(&self, view: &View, namespaces: &[&str], rng: StdRng, work: impl FnOnce() -> T) -> T {
        std::thread::scope(|scope| {
            scope.spawn(|| self.run(view, namespaces, rng));
            let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
            self.is_stopping.store(true, Ordering::Relaxed);
            result.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    fn run(&self, view: &View, namespaces: &[&str], mut rng: StdRng) {
        let mut groups = [1, 2];
        while !self.is_stopping.load(Ordering::Relaxed) {
            let at = rng.random_range(0..namespaces.len());
            let to = (groups[at] + rng.random_range(1..3)) % 3;
            // The shortest pause is over before the image has arrived.
            let body = json!({"group": to, "max_pause": if rng.random_ratio(1, 5) { "20ms" } else { "5s" }});
            match post(view, rng.random_range(0..view.len()), &format!("/v1/namespaces/{}/move", namespaces[at]), &body)
            {
                Some((200, _)) => {
                    groups[at] = to;
                    self.finished.fetch_add(1, Ordering::Relaxed);
                }
                Some((409, problem)) if problem["code"] == "move-undone" => {
                    self.undone.fetch_add(1, Ordering::Relaxed);
                }
                Some((409 | 503 | 504, _)) | None => {}
                Some(other) => panic!("a move was answered with {other:?}"),
            }
            std::thread::sleep(Duration::from_millis(rng.random_range(50..400)));
        }
    }
}

/// Injects faults until enough moves have finished. Returns the number of faults.
fn inject_faults(fleet: &mut Fleet, rng: &mut StdRng, mover: &Mover, wanted: u64) -> Result<u64, String> {
    let deadline = Instant::now() + RUN_TIMEOUT;
    let mut faults = 0;
    while mover.finished.load(Ordering::Relaxed) < wanted || faults < wanted / 4 {
        if Instant::now() > deadline {
            return Err(format!("fewer than {wanted} moves finished within {RUN_TIMEOUT:?}"));
        }
        if fleet.is_mixed() {
            // The two versions take turns. Slots 0 and 1 are in group 1, and slots 3 and 4 in group 2.
            let turn = usize::from(faults % 2 == 1);
            for (group, slot) in [(0, turn), (1, 1 - turn), (2, 3 + turn)] {
                fleet.make_leader(&format!("/v1/groups/{group}/leader"), slot);
            }
        }
        let fault = *FAULTS.choose(rng).unwrap();
        faults += u64::from(Nemesis { fleet, rng }.inject_fault(fault).is_ok());
        fleet.wait_until_ready(TIMEOUT)?;
        std::thread::sleep(Duration::from_secs(1));
    }
    Ok(faults)
}

fn check_namespace(fleet: &Fleet, namespace: &str, load: Load, observers: Observers) -> Vec<String> {
    let mut journal = load.stop();
    // Stale reads through a relay may come from different replicas.
    journal.observed_revisions.clear();
    // A write with an unknown outcome may still be applied until its deadline.
    std::thread::sleep(Duration::from_secs(3));
    let listed = read_state(fleet, 0, &format!("ns={namespace}")).unwrap();
    eventually_blocking("the last revision is recorded", TIMEOUT, || {
        (observers.last_recorded_revision() >= listed.revision).then_some(())
    });
    let observations = observers.stop();
    let (mut violations, keys) = find_violations(&journal, &observations);
    let mut replayed = State::empty();
    replayed.replay(&observations.log);
    violations.extend((replayed != listed).then(|| "its keys differ from what its watch has reported".to_owned()));
    eprintln!("{namespace}: {} operations on {keys} keys, {} revisions", journal.ops.len(), observations.log.len());
    assert!(observations.log.len() > 20, "too little happened in {namespace}");
    violations.into_iter().map(|what| format!("VIOLATION in {namespace}: {what}")).collect()
}

#[test]
fn namespaces_stay_linearizable_through_moves() {
    let _machine = lock_test_machine();
    run_moves(Fleet::start(6, &FLAGS, false), size_for_run("TENURE_CHAOS_MOVES", 5, 30));
}

/// Runs the short form on six members, of which every other one is upgraded.
pub(crate) fn run_with_release(released: PathBuf) {
    run_moves(Fleet::start_mixed(released, 6, &FLAGS, false), 8);
}

fn run_moves(mut fleet: Fleet, wanted: u64) {
    let seed = choose_seed("moves");
    let mut rng = StdRng::seed_from_u64(seed);
    create_groups_and_namespaces(&fleet);
    let (view, mover, mover_rng) = (fleet.view.clone(), Mover::default(), StdRng::from_rng(&mut rng));
    let clients = NAMESPACES.map(|name| {
        let load = Load::start_in(Some(name), &view, 6, Duration::from_millis(40), rng.random::<u32>().into());
        (name, load, Observers::start_in(Some(name), &view))
    });
    let faults =
        mover.run_during(&view, &NAMESPACES, mover_rng, || inject_faults(&mut fleet, &mut rng, &mover, wanted));
    eprintln!("moves (seed {seed}): {:?} finished, {:?} undone, faults: {faults:?}", mover.finished, mover.undone);
    let mut failures: Vec<String> = faults.err().into_iter().collect();
    for (name, load, observers) in clients {
        failures.extend(check_namespace(&fleet, name, load, observers));
    }
    failures.extend(fleet.find_panic_lines());
    assert!(failures.is_empty(), "moves (seed {seed}) FAILED:\n{}", failures.join("\n"));
}
