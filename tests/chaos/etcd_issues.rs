//! Regression tests for correctness bugs that etcd had, named by etcd's issue numbers. These are the ones that are
//! easiest to test with real processes. (#17247, #17780, #18667 and #19179 are in the state machine and watch tests.)

use super::fleet::Fleet;
use super::{eventually_blocking, lock_test_machine};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};
use tenure_test_support::http::Client;
use tenure_test_support::proxy::LinkRule;

const RECOVERY_TIMEOUT: Duration = Duration::from_secs(40);

fn isolate_member(fleet: &Fleet, slot: usize, rule: LinkRule) {
    let me = fleet.member_number(slot);
    let others = (0..fleet.member_count()).map(|slot| fleet.member_number(slot)).filter(|number| *number != me);
    fleet.net.set_link_rule(&others.flat_map(|other| [(me, other), (other, me)]).collect::<Vec<_>>(), rule);
}

/// Runs `count` two-key transactions through this member.
fn run_two_key_txns(fleet: &Fleet, slot: usize, count: usize, tag: &str) {
    let mut client = fleet.client(slot, Duration::from_secs(5));
    for number in 0..count {
        let body = format!(
            r#"{{"then":[{{"put":{{"key":"{tag}/a","value":"{number}"}}}},{{"put":{{"key":"{tag}/b/{number}","value":"x"}}}}]}}"#
        );
        let answer = client.request("POST", "/v1/txn", &[("content-type", "application/json")], body.as_bytes());
        // The outcome does not matter here, only the load.
        drop(answer);
    }
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn issue_13766_members_stay_consistent_after_kills() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &["--snapshot-bytes=16KiB"], false);
    for round in 0..4 {
        std::thread::scope(|scope| {
            let shared = &fleet;
            for slot in 0..3 {
                scope.spawn(move || run_two_key_txns(shared, slot, 60, &format!("t{slot}/{round}")));
            }
        });
        let slots: Vec<usize> = if round % 2 == 0 { vec![0, 1, 2] } else { vec![round % 3] };
        slots.iter().for_each(|slot| assert!(fleet.kill(*slot), "it had ended before"));
        slots.iter().for_each(|slot| fleet.launch(*slot));
        fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
        fleet.assert_same_state_hash(&[0, 1, 2]);
    }
}

#[test]
fn issue_14370_single_member_keeps_acknowledged_writes() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(1, &[], true);
    for round in 0..8 {
        let key = format!("k/{round}");
        let revision = fleet.put(0, &key, "x");
        // Crash immediately, so that only a flush before the response can have saved the write.
        if fleet.has_disks() {
            fleet.cut_power(&[0]).unwrap();
        } else {
            fleet.kill(0);
        }
        fleet.launch(0);
        fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
        assert_eq!(fleet.get(0, &key).as_deref(), Some("x"), "VIOLATION: {key} of revision {revision} is lost");
    }
}

/// Snapshots are installed while history is compacted and the state is rewritten below them.
#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn issues_14685_and_20271_snapshot_sent_during_compaction_is_complete() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &["--snapshot-bytes=16KiB"], false);
    for round in 0..3 {
        let slot = (fleet.wait_for_leader().0 + 1) % 3;
        let others = [(slot + 1) % 3, (slot + 2) % 3];
        isolate_member(&fleet, slot, LinkRule::Lose);
        // Write enough for several snapshots, so that the log is purged.
        for number in 0..160 {
            let revision = fleet.put(others[number % 2], &format!("k/{}/{round}", number % 40), &"x".repeat(2_000));
            if number % 10 == 9 {
                let target = format!("/v1/compact?revision={revision}");
                fleet.request(others[0], "POST", &target, Duration::from_secs(5)).expect("compacted");
            }
        }
        fleet.net.heal();
        for number in 0..30 {
            let revision = fleet.put(others[number % 2], &format!("after/{number}"), &"x".repeat(2_000));
            let target = format!("/v1/compact?revision={}", revision - 1);
            fleet.request(others[0], "POST", &target, Duration::from_secs(5)).expect("compacted");
        }
        fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
        fleet.assert_same_state_hash(&[0, 1, 2]);
    }
    assert!(fleet.snapshots_installed() >= 2, "too few snapshots were installed");
    assert!(fleet.find_panic_lines().is_empty(), "{:?}", fleet.find_panic_lines());
}

/// A second snapshot is in flight before the first has been installed.
#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn issue_18055_follower_survives_back_to_back_snapshots() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &["--snapshot-bytes=16KiB"], false);
    let slot = (fleet.wait_for_leader().0 + 1) % 3;
    let other = (slot + 1) % 3;
    isolate_member(&fleet, slot, LinkRule::Lose);
    for round in 0..6 {
        for number in 0..40 {
            fleet.put(other, &format!("k/{round}/{number}"), &"x".repeat(2_000));
        }
        // Long enough for a snapshot transfer to start, but usually not to finish.
        fleet.net.heal();
        std::thread::sleep(Duration::from_millis(60 * round));
        isolate_member(&fleet, slot, if round % 2 == 0 { LinkRule::Lose } else { LinkRule::Hold });
    }
    assert!(fleet.net.affected_bytes() > 0);
    fleet.net.heal();
    fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
    fleet.assert_same_state_hash(&[0, 1, 2]);
    assert!(fleet.snapshots_installed() >= 1, "no snapshot was installed");
    assert!(fleet.find_panic_lines().is_empty(), "{:?}", fleet.find_panic_lines());
}

/// A read that waited through an election must not be answered using a read barrier from before it.
#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn issues_20418_and_7331_leader_pauses_cause_no_stale_reads() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    fleet.put(0, "n", "0");
    let (over, floor, reads) =
        (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
    let addresses: Vec<_> = (0..3).map(|slot| fleet.view.address(slot)).collect();
    let writer = {
        let (over, floor, addresses) = (Arc::clone(&over), Arc::clone(&floor), addresses.clone());
        std::thread::spawn(move || {
            let mut slot = 0;
            for value in 1..u64::MAX {
                // Retry until the write is acknowledged. After that, every read must see it.
                let key = format!("n{value}");
                loop {
                    if over.load(Ordering::SeqCst) {
                        return value;
                    }
                    let mut client = Client::new(addresses[slot], Duration::from_millis(1_500));
                    let headers = [("idempotency-key", key.as_str())];
                    let body = value.to_string();
                    let answer = client.request("PUT", "/v1/kv/n?timeout=1s", &headers, body.as_bytes());
                    if answer.is_ok_and(|answer| answer.status < 300) {
                        break;
                    }
                    slot = (slot + 1) % 3;
                }
                floor.store(value, Ordering::SeqCst);
            }
            0
        })
    };
    let readers: Vec<_> = (0..6)
        .map(|reader| {
            let (over, floor, reads) = (Arc::clone(&over), Arc::clone(&floor), Arc::clone(&reads));
            let address = addresses[reader % 3];
            std::thread::spawn(move || {
                let mut client = Client::new(address, Duration::from_secs(5));
                while !over.load(Ordering::SeqCst) {
                    let least = floor.load(Ordering::SeqCst);
                    let Ok(answer) = client.get("/v1/kv/n?timeout=2s") else { continue };
                    if answer.status == 200 {
                        let seen: u64 = String::from_utf8_lossy(&answer.body).parse().unwrap();
                        assert!(seen >= least, "VIOLATION: read {seen} after {least} was acknowledged");
                        reads.fetch_add(1, Ordering::SeqCst);
                    }
                }
            })
        })
        .collect();
    let (_, before) = fleet.wait_for_leader();
    for round in 0..8_u64 {
        let (leader, _) = fleet.wait_for_leader();
        fleet.pause(leader);
        // Pause for about an election timeout, so that pauses end before, during and after elections.
        std::thread::sleep(Duration::from_millis(350 + 150 * round));
        fleet.resume(leader);
        let target = floor.load(Ordering::SeqCst) + 3;
        eventually_blocking("writes go on", RECOVERY_TIMEOUT, || {
            (floor.load(Ordering::SeqCst) >= target).then_some(())
        });
    }
    over.store(true, Ordering::SeqCst);
    let written = writer.join().unwrap();
    for reader in readers {
        reader.join().expect("no read was stale");
    }
    let (_, after) = fleet.wait_for_leader();
    assert!(after > before, "no pause brought an election");
    let reads = reads.load(Ordering::SeqCst);
    eprintln!("{written} writes, {reads} reads, terms {before} to {after}");
    assert!(reads > 50 && written > 20, "too little happened");
}

/// A leader that was paused must not expire leases that were renewed elsewhere meanwhile, and must not renew any on its
/// own.
#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn issues_15247_12528_and_20615_paused_leader_expires_and_renews_no_lease() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    let (leader, term) = fleet.wait_for_leader();
    let other = (leader + 1) % 3;
    for id in ["a1", "a2"] {
        let answer = fleet.request(other, "POST", &format!("/v1/leases?id={id}&ttl=3s"), Duration::from_secs(5));
        assert_eq!(answer.map(|answer| answer.status), Some(201));
        let mut client = fleet.client(other, Duration::from_secs(5));
        client.request("PUT", &format!("/v1/kv/leased/{id}?lease={id}"), &[], b"x").expect("written");
    }
    let keep = |fleet: &Fleet, slot: usize, id: &str| {
        let target = format!("/v1/leases/{id}/keepalive?timeout=1s");
        fleet.request(slot, "POST", &target, Duration::from_secs(2)).map(|answer| answer.status)
    };
    fleet.pause(leader);
    eventually_blocking("another leads", RECOVERY_TIMEOUT, || {
        let status = fleet.get_json(other, "/v1/status")?;
        (status["term"].as_u64() > Some(term) && status["leader"].is_string()).then_some(())
    });
    // The new leader revokes one lease. The other is renewed past its deadline on the old leader's clock.
    let revoked = fleet.request(other, "DELETE", "/v1/leases/a2", Duration::from_secs(5));
    assert_eq!(revoked.map(|answer| answer.status), Some(200));
    let address = fleet.view.address(leader);
    let asked_while_paused = std::thread::spawn(move || {
        let mut client = Client::new(address, Duration::from_secs(20));
        client.request("POST", "/v1/leases/a2/keepalive?timeout=10s", &[], b"").map(|answer| answer.status).ok()
    });
    let until = Instant::now() + Duration::from_secs(5);
    let mut kept = 0;
    while Instant::now() < until {
        kept += u32::from(keep(&fleet, other, "a1") == Some(200));
        std::thread::sleep(Duration::from_millis(200));
    }
    assert!(kept > 5, "it was hardly kept alive");
    fleet.resume(leader);
    assert_ne!(asked_while_paused.join().unwrap(), Some(200), "VIOLATION: a revoked lease was renewed");
    let until = Instant::now() + Duration::from_secs(4);
    while Instant::now() < until {
        keep(&fleet, other, "a1");
        for slot in 0..3 {
            assert!(fleet.get(slot, "leased/a1").is_some(), "VIOLATION: a lease that was kept alive has ended");
            assert_ne!(keep(&fleet, slot, "a2"), Some(200), "VIOLATION: a revoked lease was renewed");
        }
    }
    assert_eq!(fleet.get(leader, "leased/a2"), None);
    fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
    fleet.assert_same_state_hash(&[0, 1, 2]);
}

/// openraft #2080: the cluster keeps working when two members cannot reach each other but both reach a third.
#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn a_partial_partition_does_not_stop_the_cluster() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    for round in 0..3 {
        let (leader, _) = fleet.wait_for_leader();
        let (one, two) = (fleet.member_number(leader), fleet.member_number((leader + 1 + round % 2) % 3));
        let before = fleet.net.affected_bytes();
        fleet.net.set_link_rule(&[(one, two), (two, one)], LinkRule::Hold);
        for number in 0..20 {
            // Write through any member that is the leader or can reach it.
            let slot = (leader + number) % 3;
            let target = format!("/v1/kv/k/{round}/{number}?timeout=2s");
            eventually_blocking("written through some member", Duration::from_secs(15), || {
                let through = |slot: usize| {
                    let mut client = fleet.client(slot, Duration::from_secs(4));
                    let headers = [("idempotency-key", target.as_str())];
                    let answer = client.request("PUT", &target, &headers, b"x").ok()?;
                    (answer.status < 300).then_some(())
                };
                through(slot).or_else(|| through((slot + 1) % 3))
            });
            std::thread::sleep(Duration::from_millis(100));
        }
        assert!(fleet.net.affected_bytes() > before, "the cut held nothing back");
        fleet.net.heal();
        fleet.wait_until_ready(RECOVERY_TIMEOUT).unwrap();
    }
    fleet.assert_same_state_hash(&[0, 1, 2]);
}
