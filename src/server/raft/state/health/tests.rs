//! Checks every event in every state that a replica can reach.

use super::Event::*;
use super::*;
use crate::protocol::types::to_log_id;
use tenure_model::LogPosition;

fn id(term: u64, index: u64) -> LogId {
    to_log_id(LogPosition { term, node: 1, index })
}

fn list_events() -> Vec<Event> {
    let mut events = vec![Agreed, Undecided, Outvoted, RebuildAt(7), Rebuilt, RolledBack, LostEntriesAreBack];
    events.extend([SnapshotDamaged, SnapshotBegun, SnapshotWritten]);
    events.extend([true, false].into_iter().flat_map(|is_so| [Blocked(is_so), Repairing(is_so)]));
    events
}

fn list_states() -> Vec<Health> {
    let mut states = vec![Health::at_start(true, false, Some(id(2, 5)))];
    for at in 0.. {
        let Some(&state) = states.get(at) else { break };
        for next in list_events().into_iter().map(|event| state.after(event)) {
            if !states.contains(&next) {
                states.push(next);
            }
        }
    }
    // Four kinds of divergence, one of them also with a limit; three logs; three snapshots; two flags.
    assert_eq!(states.len(), 5 * 3 * 3 * 4);
    states
}

#[test]
fn each_fault_ends_only_with_its_own_cure() {
    for (before, event) in
        list_states().into_iter().flat_map(|state| list_events().into_iter().map(move |e| (state, e)))
    {
        let (after, case) = (before.after(event), format!("{event:?} in {before:?}"));
        let ends = |fault: fn(Health) -> bool| fault(before) && !fault(after);
        assert!(!ends(Health::is_rolled_back), "{case}");
        assert!(!ends(Health::is_suspect) || event == Agreed, "{case}");
        assert!(!ends(|health| !health.is_state_trusted()) || event == Agreed, "{case}");
        assert!(!ends(|health| !health.may_lead()) || event == LostEntriesAreBack, "{case}");
        assert!(!ends(Health::is_blocked) || event == Blocked(false), "{case}");
        assert!(!ends(Health::is_snapshot_outdated) || event == SnapshotWritten, "{case}");
        assert_eq!(after.after(event), after, "an event may be reported twice: {case}");
    }
}

#[test]
fn each_fault_takes_effect_in_every_state() {
    for state in list_states() {
        for fault in [Outvoted, Blocked(true), Repairing(true), RolledBack] {
            assert!(!state.after(fault).may_snapshot_and_purge(), "{fault:?} in {state:?}");
        }
        for fault in [Outvoted, Blocked(true), RolledBack] {
            assert!(state.after(fault).check_serving().is_err(), "{fault:?} in {state:?}");
        }
        assert!(!state.after(Undecided).is_state_trusted(), "{state:?}");
        assert!(state.after(SnapshotDamaged).after(SnapshotWritten).is_snapshot_outdated(), "it was begun too early");
    }
}

#[test]
fn only_the_log_limits_the_vote() {
    for state in list_states() {
        let votes = [None, Some(id(1, 9)), Some(id(2, 4)), Some(id(2, 5)), Some(id(3, 1))];
        let expected = match state.log {
            Log::Whole => [true; 5],
            Log::LostUpTo(_) => [false, false, false, true, true],
            Log::RolledBack => [false; 5],
        };
        assert_eq!(
            (votes.map(|last| state.may_vote_for(last)), state.may_lead()),
            (expected, expected[0]),
            "{state:?}"
        );
    }
}

#[test]
fn every_state_but_a_rollback_can_heal() {
    let cures = [Agreed, LostEntriesAreBack, Blocked(false), Repairing(false), SnapshotBegun, SnapshotWritten];
    for state in list_states() {
        assert!(state.may_apply(u64::MAX) || state.needs_rebuild(), "nothing would resume apply in {state:?}");
        assert_eq!(cures.into_iter().fold(state, Health::after), Health::at_start(false, state.is_rolled_back(), None));
    }
}
