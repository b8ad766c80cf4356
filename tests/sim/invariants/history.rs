//! History queries are correct: diffs, the revision at a given time, and reverts. Timestamps go back only with the
//! clocks, which step by whole minutes.

use super::replay::Replay;
use crate::ledger::{HistoryQuery, Records};
use bytes::Bytes;
use std::collections::BTreeSet;
use tenure_model::log::time::CLOCK_TOLERANCE_MS;
use tenure_model::{KeyRange, Revision};

pub(crate) fn check(book: &Records, replay: &Replay) -> Vec<String> {
    let times = book.revisions.iter().map(|(revision, told)| (*revision, told.events.stamp.at_ms));
    let times: Vec<(Revision, u64)> = times.collect();
    let back = times.windows(2).filter(|pair| (1..=CLOCK_TOLERANCE_MS).contains(&pair[0].1.saturating_sub(pair[1].1)));
    let mut found: Vec<String> = back.map(|pair| format!("history: log time went back: {pair:?}")).collect();
    found.extend(book.history_queries.iter().filter_map(|look| check_query(look, &times, replay)));
    found
}

fn check_query(look: &HistoryQuery, times: &[(Revision, u64)], replay: &Replay) -> Option<String> {
    match look {
        HistoryQuery::Diff { who, range, from, to, seen } => {
            let wanted = expected_diff(replay, range, *from, *to);
            (wanted != *seen).then(|| format!("history: {who}, {from} to {to}, and saw {seen:?} instead of {wanted:?}"))
        }
        HistoryQuery::Revert { who, range, to, revision } => {
            let left = expected_diff(replay, range, *to, *revision);
            (!left.is_empty()).then(|| format!("history: {who} {range:?} to {to} at {revision}, and {left:?} differs"))
        }
        HistoryQuery::Find { who, at_ms, found, floor, compacted } => {
            let by_then = |(_, time): &&(Revision, u64)| *time <= *at_ms;
            let time = times.iter().find(|(revision, _)| revision == found).map_or(0, |(_, time)| *time);
            if !times.is_sorted_by_key(|(_, time)| time) {
                // The clocks were set back. Only a time that some revision has is sure to have been shown.
                let exact = times
                    .iter()
                    .rfind(|(revision, time)| time == at_ms && revision <= floor && revision > compacted)?;
                return (time != *at_ms).then(|| format!("history: {who} {found} of time {time}, and not {exact:?}"));
            }
            // Revisions in the format of earlier releases have no timestamp, so lookups among them are approximate.
            let first = times.iter().find(|(_, time)| *time != 0)?.1;
            let known = times.iter().filter(|(revision, _)| revision <= floor).rfind(by_then)?.0;
            let is_right = *found >= known && (time <= *at_ms || found <= compacted);
            (*at_ms >= first && !is_right).then(|| {
                format!(
                    "history: {who} {found} of time {time} at {at_ms}, where {known} was known, {compacted} compacted"
                )
            })
        }
    }
}

fn expected_diff(
    replay: &Replay,
    range: &KeyRange,
    from: Revision,
    to: Revision,
) -> Vec<super::super::ledger::KeyDiff> {
    let both = [from, to].map(|at| replay.range_at(range, at));
    let keys: BTreeSet<_> = both.iter().flatten().map(|kv| kv.key.clone()).collect();
    let state = |key: &Bytes, at| replay.version_at(key, at).map(|kv| kv.value.clone());
    let states = keys.into_iter().map(|key| (state(&key, from), state(&key, to), key));
    states.filter(|(before, after, _)| before != after).map(|(before, after, key)| (key, before, after)).collect()
}
