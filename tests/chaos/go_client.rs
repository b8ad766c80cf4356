//! etcd's Go client uses a namespace that keeps moving between three groups, while members are killed and partitioned.
//! The program in `go` makes the load and checks it. `TENURE_GO_CLIENT` names its binary, and `TENURE_CHAOS_ROUNDS`
//! sets how often each fault is injected.

use super::fleet::{Fleet, READY_WITHIN};
use super::moves::{FLAGS, Mover, NAMESPACES, create_groups_and_namespaces};
use super::nemesis::{FaultOutcome, Nemesis};
use super::{choose_seed, eventually_blocking, lock_test_machine, report_skipped, size_for_run};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use std::ffi::OsStr;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::Ordering;
use std::time::Duration;

const NAMESPACE: &str = NAMESPACES[0];
const DOMAIN: &str = "etcd.example";
/// The slots of each group's members.
const GROUP_SLOTS: [&[usize]; 3] = [&[0, 1, 2, 3, 4, 5], &[0, 1, 2], &[3, 4, 5]];

/// A fault that is aimed at a move. "The group" is the move's source or its target, chosen at random.
#[derive(Debug, Clone, Copy)]
enum MoveFault {
    KillLeader,
    KillGroup,
    KillRelay,
    CutRelayFromGroup,
    /// Group 0 has no majority on either side of this partition.
    CutSourceFromTarget,
    CutLeaderFromRest,
}

impl MoveFault {
    const ALL: [Self; 6] = [
        Self::KillLeader,
        Self::KillGroup,
        Self::KillRelay,
        Self::CutRelayFromGroup,
        Self::CutSourceFromTarget,
        Self::CutLeaderFromRest,
    ];

    /// Waits for a move that this fault can hit, and injects it.
    fn inject(self, fleet: &mut Fleet, rng: &mut StdRng) -> FaultOutcome {
        let end = rng.random_range(0..2);
        let (ends, leader) = eventually_blocking("a move is under way", READY_WITHIN, || {
            // Polling any faster would be more load than the clients make.
            std::thread::sleep(Duration::from_millis(30));
            let groups = fleet.get_json(0, "/v1/groups")?["groups"].take();
            let moving = groups.as_array()?.iter().find_map(|group| group.get("move"))?;
            let ends = ["from", "to"].map(|name| usize::try_from(moving[name].as_u64().unwrap()).unwrap());
            let leader = (0..fleet.member_count()).find(|slot| groups[ends[end]]["leader"] == fleet.name(*slot))?;
            // Group 0 runs on all members, so it has no relays and cannot be separated from another group.
            let can_hit = match self {
                Self::KillLeader | Self::CutLeaderFromRest => true,
                Self::KillGroup | Self::KillRelay | Self::CutRelayFromGroup => ends[end] != 0,
                Self::CutSourceFromTarget => !ends.contains(&0),
            };
            can_hit.then_some((ends, leader))
        });
        let group = GROUP_SLOTS[ends[end]];
        let all_except = |slots: &[usize]| -> Vec<usize> {
            GROUP_SLOTS[0].iter().copied().filter(|slot| !slots.contains(slot)).collect()
        };
        let relay = all_except(group).choose(rng).copied();
        // The delay spreads the faults over the stages of a move.
        std::thread::sleep(Duration::from_millis(rng.random_range(0..100)));
        eprintln!("{self:?} in group {}, in a move from {} to {}", ends[end], ends[0], ends[1]);
        let mut nemesis = Nemesis { fleet, rng };
        match self {
            Self::KillLeader => nemesis.kill_and_restart(&[leader]),
            Self::KillGroup => nemesis.kill_and_restart(group),
            Self::KillRelay => nemesis.kill_and_restart(&[relay.unwrap()]),
            Self::CutRelayFromGroup => nemesis.partition_between(&[relay.unwrap()], group),
            Self::CutSourceFromTarget => nemesis.partition_between(GROUP_SLOTS[ends[0]], GROUP_SLOTS[ends[1]]),
            Self::CutLeaderFromRest => nemesis.partition_between(&[leader], &all_except(&[leader])),
        }
    }
}

/// The running Go program. It prints its violations to standard error, and is killed when dropped.
struct GoClient(Child);

impl GoClient {
    fn start(binary: &OsStr, fleet: &Fleet) -> Self {
        let mut command = Command::new(binary);
        command.arg(format!("{NAMESPACE}.{DOMAIN}"));
        command.args((0..fleet.member_count()).map(|slot| fleet.view.address(slot).to_string()));
        let mut client = Self(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
        let mut line = String::new();
        BufReader::new(client.0.stdout.take().unwrap()).read_line(&mut line).unwrap();
        assert_eq!(line, "ready\n", "the Go program did not start");
        client
    }

    fn finish(mut self) -> ExitStatus {
        drop(self.0.stdin.take());
        eventually_blocking("the Go program has made its checks", 3 * READY_WITHIN, || self.0.try_wait().unwrap())
    }
}

impl Drop for GoClient {
    fn drop(&mut self) {
        let _already_gone = self.0.kill();
        let _already_gone = self.0.wait();
    }
}

fn inject_faults(fleet: &mut Fleet, rng: &mut StdRng, mover: &Mover) {
    let mut faults = MoveFault::ALL.repeat(size_for_run("TENURE_CHAOS_ROUNDS", 3, 8));
    faults.shuffle(rng);
    for fault in faults {
        // A partition that no traffic hit proves nothing, so it is repeated. A kill fails only if a member has crashed.
        let what = eventually_blocking("the fault has an effect", 2 * READY_WITHIN, || {
            let outcome = fault.inject(fleet, rng);
            if matches!(fault, MoveFault::CutRelayFromGroup) { outcome.ok() } else { Some(outcome.unwrap()) }
        });
        eprintln!("  {what}");
        fleet.wait_until_ready(READY_WITHIN).unwrap();
        let before = mover.finished.load(Ordering::Relaxed);
        eventually_blocking("a move finishes after the fault", READY_WITHIN, || {
            (mover.finished.load(Ordering::Relaxed) > before).then_some(())
        });
    }
}

#[test]
#[ignore = "needs Go: `.ci/run go-chaos` runs it"]
fn go_client_keeps_its_guarantees_through_moves_and_partitions() {
    let Some(binary) = std::env::var_os("TENURE_GO_CLIENT") else {
        return report_skipped("etcd's Go client under faults", "TENURE_GO_CLIENT is not set");
    };
    let _machine = lock_test_machine();
    let seed = choose_seed("go_client");
    let mut rng = StdRng::seed_from_u64(seed);
    let mut fleet = Fleet::start(6, &[&FLAGS[..], &["--namespace-domain", DOMAIN]].concat(), false);
    create_groups_and_namespaces(&fleet);
    let client = GoClient::start(&binary, &fleet);
    let (view, mover) = (fleet.view.clone(), Mover::default());
    mover.run_during(&view, &[NAMESPACE], StdRng::from_rng(&mut rng), || inject_faults(&mut fleet, &mut rng, &mover));
    eprintln!("go_client (seed {seed}): {:?} moves finished, {:?} undone", mover.finished, mover.undone);
    let status = client.finish();
    assert_eq!(fleet.find_panic_lines(), Vec::<String>::new());
    assert!(status.success(), "go_client (seed {seed}) FAILED with {status}: see the violations above");
    eventually_blocking("the program's counter is in the namespace that moved", READY_WITHIN, || {
        let response = fleet.request(0, "GET", &format!("/v1/kv/counter?ns={NAMESPACE}"), READY_WITHIN)?;
        (response.status == 200).then_some(())
    });
}
