//! Networks that are only half broken. Every member that is in a majority with working links must go on serving.

use super::fleet::Fleet;
use super::{eventually_blocking, lock_test_machine};
use std::time::{Duration, Instant};
use tenure_test_support::proxy::{Firewall, LinkRule};

const STALL_MAX: Duration = Duration::from_secs(8);
/// Longer than `STALL_MAX`, so that a member that serves only at first is noticed.
const FAULT_TIME: Duration = Duration::from_secs(12);
const FLAP_TIME: Duration = Duration::from_millis(1_300);

/// Returns the slots, with the leader's first.
fn list_slots(fleet: &mut Fleet) -> Vec<usize> {
    fleet.net.heal();
    fleet.wait_until_ready(Duration::from_secs(60)).unwrap();
    eventually_blocking("the new cluster has its feature level", Duration::from_secs(60), || {
        fleet.get_json(0, "/v1/status").filter(|status| status["feature_level"] == status["feature_level_max"])
    });
    let (leader, count) = (fleet.wait_for_leader().0, fleet.member_count());
    (0..count).map(|at| (leader + at) % count).collect()
}

/// Writes and reads through each of `slots` for as long as the fault lasts.
fn assert_progress(fleet: &Fleet, shape: &str, slots: &[usize]) {
    let began = Instant::now();
    let use_member = |slot: usize| {
        let (mut served, mut longest) = (began, Duration::ZERO);
        let send = |method| fleet.request(slot, method, "/v1/kv/k?timeout=1s", Duration::from_secs(2));
        while began.elapsed() < FAULT_TIME {
            let has_served =
                ["PUT", "GET"].into_iter().all(|method| send(method).is_some_and(|answer| answer.status < 300));
            longest = longest.max(served.elapsed());
            served = if has_served { Instant::now() } else { served };
            std::thread::sleep(Duration::from_millis(50));
        }
        longest
    };
    let stalls: Vec<Duration> = std::thread::scope(|scope| {
        let clients: Vec<_> = slots.iter().map(|slot| scope.spawn(|| use_member(*slot))).collect();
        clients.into_iter().map(|client| client.join().unwrap()).collect()
    });
    eprintln!("{shape}: the longest stall of each member was {stalls:.1?}");
    assert!(stalls.iter().all(|stall| *stall <= STALL_MAX), "VIOLATION: with {shape}, members stalled for {stalls:?}");
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn three_members_serve_in_a_half_broken_network() {
    type Break = fn(&Fleet, [usize; 3]);
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(3, &[], false);
    // The first member leads. Each shape says whether it still has to serve.
    let shapes: [(&str, bool, Break); 6] = [
        ("a deaf leader", false, |fleet, [a, b, c]| fleet.net.set_link_rule(&[(b, a), (c, a)], LinkRule::Lose)),
        ("a mute leader", false, |fleet, [a, b, c]| fleet.net.set_link_rule(&[(a, b), (a, c)], LinkRule::Lose)),
        ("no incoming connections", false, |fleet, [a, b, c]| fleet.net.set_firewall(&[(b, a), (c, a)], Firewall::All)),
        ("no new connections", false, |fleet, [a, b, c]| fleet.net.set_firewall(&[(b, a), (c, a)], Firewall::New)),
        ("one firewall", true, |fleet, [a, b, _]| fleet.net.set_firewall(&[(b, a)], Firewall::All)),
        ("one cut link", true, |fleet, [a, b, _]| fleet.net.set_link_rule(&[(a, b), (b, a)], LinkRule::Hold)),
    ];
    for (shape, does_leader_serve, break_network) in shapes {
        let slots = list_slots(&mut fleet);
        break_network(&fleet, [0, 1, 2].map(|at| fleet.member_number(slots[at])));
        assert_progress(&fleet, shape, &slots[usize::from(!does_leader_serve)..]);
    }
    let leader = fleet.wait_for_leader().0;
    let report = fleet.request(leader, "GET", "/v1/doctor", Duration::from_secs(30)).unwrap();
    let report: serde_json::Value = serde_json::from_slice(&report.body).unwrap();
    assert!(report["findings"].as_array().unwrap().iter().any(|finding| finding["check"] == "broken-link"), "{report}");

    let slots = list_slots(&mut fleet);
    let ([a, b], net) = ([0, 1].map(|at| fleet.member_number(slots[at])), fleet.net.clone());
    let flapping = std::thread::spawn(move || {
        let rules = [LinkRule::Lose, LinkRule::Lose, LinkRule::Pass].into_iter().cycle();
        for rule in rules.take(9) {
            net.set_link_rule(&[(a, b), (b, a)], rule);
            std::thread::sleep(FLAP_TIME);
        }
    });
    assert_progress(&fleet, "a link that flaps", &slots);
    flapping.join().unwrap();
}

#[test]
#[ignore = "slow: scripts/test-long.sh runs it"]
fn five_members_serve_across_a_bridge() {
    let _machine = lock_test_machine();
    let mut fleet = Fleet::start(5, &[], false);
    let slots = list_slots(&mut fleet);
    let [a, b, _bridge, c, d] = [0, 1, 2, 3, 4].map(|at| fleet.member_number(slots[at]));
    let links = [(a, c), (a, d), (b, c), (b, d)].into_iter().flat_map(|(near, far)| [(near, far), (far, near)]);
    fleet.net.set_link_rule(&Vec::from_iter(links), LinkRule::Hold);
    assert_progress(&fleet, "a bridge", &slots);
}
