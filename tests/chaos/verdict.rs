//! Verifies a whole run: both checkers pass on all operations, each member's watch events match the recorded log,
//! revisions and terms never decrease, and all members end in the same state.

use super::eventually_blocking;
use super::fleet::Fleet;
use super::load::{Journal, ObservedRevision};
use super::witness::{Observations, WatchDigest, hash_log};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use tenure_test_support::check::{Violation, check_history};
use tenure_test_support::linear;
use tenure_test_support::op::{Log, Op, State};

const HEAL_WITHIN: Duration = Duration::from_secs(60);

/// Returns all violations (none is a pass), and how many keys were checked for linearizability.
pub(crate) fn find_violations(journal: &Journal, testimony: &Observations) -> (Vec<String>, usize) {
    let mut found = testimony.violations.clone();
    if let Err(Violation { kind, detail }) = check_history(&State::empty(), &journal.ops, &testimony.log) {
        found.push(format!("by revisions: {kind:?}: {}", shorten_detail(&detail)));
    }
    let keys = match linear::check_linearizability(&journal.ops) {
        Ok(keys) => keys,
        Err((key, verdict)) => {
            found.push(format!(
                "by values: key {key} is {verdict:?}: {}",
                shorten_detail(&format_ops_on_key(&journal.ops, &key))
            ));
            0
        }
    };
    found.extend(find_revision_decrease(&journal.observed_revisions));
    found.extend(find_watch_mismatch(&testimony.watch_digests, &testimony.log));
    (found, keys)
}

fn shorten_detail(text: &str) -> String {
    text.chars().filter(|letter| *letter != '-').take(6_000).collect()
}

fn format_ops_on_key(ops: &[Op], key: &String) -> String {
    let mut ops: Vec<&Op> = ops.iter().filter(|op| op.action.keys().contains(&key)).collect();
    ops.sort_by_key(|op| op.call);
    format!("{ops:#?}")
}

/// Checks that the revisions reported by one process never decrease, whatever the kind of read.
pub(crate) fn find_revision_decrease(sights: &[ObservedRevision]) -> Option<String> {
    let mut lives: BTreeMap<u64, Vec<ObservedRevision>> = BTreeMap::new();
    for sight in sights {
        lives.entry(sight.generation).or_default().push(*sight);
    }
    lives.into_iter().find_map(|(life, mut by_call)| {
        let mut by_return = by_call.clone();
        by_call.sort_by_key(|sight| sight.call);
        by_return.sort_by_key(|sight| sight.returned);
        let mut returned = by_return.into_iter().peekable();
        let mut floor = 0;
        by_call.into_iter().find_map(|sight| {
            while let Some(earlier) = returned.next_if(|earlier| earlier.returned < sight.call) {
                floor = floor.max(earlier.revision);
            }
            let back = sight.revision < floor;
            back.then(|| format!("process {life} went back from revision {floor}: {sight:?}"))
        })
    })
}

/// Checks that each watch response matches the recorded log for its range of revisions.
pub(crate) fn find_watch_mismatch(heard: &[WatchDigest], log: &Log) -> Option<String> {
    let last = log.last_key_value().map_or(1, |(revision, _)| *revision);
    heard.iter().find_map(|stretch| {
        let WatchDigest { slot, after, upto, digest: told } = stretch;
        // Skip responses beyond the end of the recorded log: there is nothing to compare them with.
        if *upto > last || upto <= after {
            return None;
        }
        let right = hash_log(log.range(after + 1..=*upto)) == *told;
        (!right).then(|| format!("the watch of slot {slot} told other events in {} ..= {upto}", after + 1))
    })
}

/// Checks that all members converge on the state that replaying `log` produces. Returns the state hash.
pub(crate) fn check_final_state(fleet: &mut Fleet, log: &Log) -> Result<String, String> {
    let deadline = Instant::now() + HEAL_WITHIN;
    let hashes = loop {
        let hashes: Vec<_> = (0..fleet.member_count()).filter_map(|slot| fleet.get_json(slot, "/v1/hash")).collect();
        let level = hashes.len() == fleet.member_count()
            && hashes.iter().all(|hash| hash["applied_index"] == hashes[0]["applied_index"]);
        if level {
            break hashes;
        }
        if Instant::now() > deadline {
            return Err(format!("not level within {HEAL_WITHIN:?}: {hashes:?}"));
        }
        std::thread::sleep(Duration::from_millis(50));
    };
    if hashes.iter().any(|hash| *hash != hashes[0]) {
        return Err(format!("the members differ: {hashes:?}"));
    }
    let mut state = State::empty();
    state.replay(log);
    for slot in 0..fleet.member_count() {
        let listed = read_state(fleet, slot, "consistency=stale")?;
        if listed != state {
            let wrong = state.keys.iter().find(|(key, version)| listed.keys.get(*key) != Some(version));
            let name = fleet.name(slot);
            return Err(format!(
                "{name} lists {} keys at revision {}, the account has {} at {}; first that differs: {wrong:?}",
                listed.keys.len(),
                listed.revision,
                state.keys.len(),
                state.revision
            ));
        }
    }
    Ok(hashes[0]["hash"].as_str().unwrap_or_default().to_owned())
}

/// Lists all keys through one member. `params` are added to each request.
pub(crate) fn read_state(fleet: &Fleet, slot: usize, params: &str) -> Result<State, String> {
    let mut state = State::default();
    let mut cursor = String::new();
    loop {
        let target = format!("/v1/kv?prefix=&limit=1000&{params}{cursor}");
        let page = eventually_blocking("a member lists what it has", HEAL_WITHIN, || fleet.get_json(slot, &target));
        state.revision = page["revision"].as_i64().ok_or("no revision")?;
        for item in page["items"].as_array().ok_or("no items")? {
            let text = |name: &str| item[name].as_str().map(str::to_owned).ok_or_else(|| format!("no {name}: {item}"));
            let revision = item["mod_revision"].as_i64().ok_or("no mod_revision")?;
            state.keys.insert(text("key")?, (revision, text("value")?));
        }
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return Ok(state),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observed_revision(life: u64, call: u64, returned: u64, revision: i64) -> ObservedRevision {
        ObservedRevision { generation: life, call, returned, revision }
    }

    #[test]
    fn decreasing_revision_in_one_process_is_detected() {
        let fine = [
            observed_revision(1, 0, 10, 5),
            observed_revision(1, 5, 20, 4),
            observed_revision(1, 21, 30, 5),
            observed_revision(2, 40, 50, 3),
        ];
        assert_eq!(find_revision_decrease(&fine), None);
        let bad = [observed_revision(1, 0, 10, 5), observed_revision(1, 11, 20, 4)];
        assert!(find_revision_decrease(&bad).is_some());
    }

    #[test]
    fn watch_that_differs_from_the_log_is_detected() {
        let change = |value: &str| BTreeMap::from([("k".to_owned(), Some(value.to_owned()))]);
        let log: Log = (2..10).map(|revision| (revision, change(&format!("v{revision}")))).collect();
        let tell =
            |after: i64, upto: i64, told: &Log| WatchDigest { slot: 0, after, upto, digest: hash_log(told.iter()) };
        let part = |from: i64, to: i64| log.range(from..=to).map(|(at, change)| (*at, change.clone())).collect::<Log>();
        assert_eq!(
            find_watch_mismatch(&[tell(1, 4, &part(2, 4)), tell(4, 9, &part(5, 9)), tell(9, 30, &Log::new())], &log),
            None
        );
        assert!(find_watch_mismatch(&[tell(1, 4, &part(2, 3))], &log).is_some(), "lost");
        assert!(find_watch_mismatch(&[tell(4, 6, &part(4, 6))], &log).is_some(), "told twice");
        let mut other = part(2, 4);
        other.insert(3, change("x"));
        assert!(find_watch_mismatch(&[tell(1, 4, &other)], &log).is_some(), "another value");
    }
}
