//! Adds up the statistics that the members report for the same period.

use serde::Serialize;
use std::collections::BTreeMap;
use tenure_messages::cluster::top::{Count, Counts, MemberActivity, OperationActivity, Size, Subject, Watch};

/// The combined statistics of all members.
#[derive(Debug, Default, Serialize)]
pub(super) struct Report {
    pub(super) members: Vec<String>,
    /// The members that were not asked or did not respond, each with the reason.
    pub(super) missing: BTreeMap<String, String>,
    pub(super) for_ms: u64,
    pub(super) requests: u64,
    pub(super) operations: Vec<Operation>,
    pub(super) keys: Vec<Count>,
    pub(super) prefixes: Vec<Count>,
    pub(super) clients: Vec<Count>,
    pub(super) watches: Vec<Watch>,
    /// The sizes of prefixes, or `None` if no member has computed them yet.
    pub(super) sizes: Option<Vec<Size>>,
    /// The entries of `/v1/groups`, if there is a group besides 0.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) groups: Vec<serde_json::Value>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub(super) struct Operation {
    pub(super) api: String,
    pub(super) operation: String,
    pub(super) requests: u64,
    pub(super) failed: u64,
    pub(super) median_us: u64,
    pub(super) p99_us: u64,
}

pub(super) fn merge_member_stats(seen: Vec<MemberActivity>, missing: BTreeMap<String, String>) -> Report {
    let for_ms = seen.iter().map(|seen| seen.for_ms).sum::<u64>().checked_div(u64::try_from(seen.len()).unwrap_or(1));
    let watches = seen.iter().flat_map(|seen| {
        let member = seen.member.clone();
        seen.watches.iter().cloned().map(move |watch| Watch { member: member.clone(), ..watch })
    });
    let mut watches: Vec<Watch> = watches.collect();
    watches.sort_by_key(|watch| std::cmp::Reverse(watch.behind));
    Report {
        groups: Vec::new(),
        missing,
        for_ms: for_ms.unwrap_or(0),
        requests: seen.iter().map(|seen| seen.requests).sum(),
        operations: merge_operations(&seen),
        keys: merge_counts(&seen, |seen| &seen.keys),
        prefixes: drop_redundant_prefixes(merge_counts(&seen, |seen| &seen.prefixes)),
        clients: merge_counts(&seen, |seen| &seen.clients),
        watches,
        sizes: seen.iter().find_map(|seen| seen.sizes.clone()),
        members: seen.into_iter().map(|seen| seen.member).collect(),
    }
}

/// The totals of one operation over all members.
#[derive(Default)]
struct OperationTotals {
    requests: u64,
    failed: u64,
    latencies: BTreeMap<u64, u64>,
}

fn merge_operations(seen: &[MemberActivity]) -> Vec<Operation> {
    let mut all: BTreeMap<(&str, &str), OperationTotals> = BTreeMap::new();
    for OperationActivity { api, operation, requests, failed, latency_us } in
        seen.iter().flat_map(|seen| &seen.operations)
    {
        let sum = all.entry((api, operation)).or_default();
        sum.requests += requests;
        sum.failed += failed;
        latency_us.iter().for_each(|(longest, count)| *sum.latencies.entry(*longest).or_default() += count);
    }
    let told = |((api, operation), sum): ((&str, &str), OperationTotals)| Operation {
        api: api.to_owned(),
        operation: operation.to_owned(),
        requests: sum.requests,
        failed: sum.failed,
        median_us: latency_at_percentile(&sum.latencies, 50),
        p99_us: latency_at_percentile(&sum.latencies, 99),
    };
    let mut operations: Vec<Operation> = all.into_iter().map(told).collect();
    operations.sort_by_key(|operation| std::cmp::Reverse(operation.requests));
    operations
}

/// Returns the latency at the given percentile.
fn latency_at_percentile(latencies: &BTreeMap<u64, u64>, percent: u64) -> u64 {
    let all: u64 = latencies.values().sum();
    let mut left = (all * percent).div_ceil(100);
    for (longest, count) in latencies {
        if *count >= left {
            return *longest;
        }
        left -= count;
    }
    0
}

/// Merges the members' counts, highest lower bound first. A member that does not list an item may have missed up to
/// `missed_max` requests for it.
fn merge_counts(seen: &[MemberActivity], of: impl Fn(&MemberActivity) -> &Counts) -> Vec<Count> {
    let missed: u64 = seen.iter().map(|seen| of(seen).missed_max).sum();
    let mut all: BTreeMap<&Subject, Count> = BTreeMap::new();
    for (missed_here, count) in
        seen.iter().map(&of).flat_map(|counts| counts.items.iter().map(|count| (counts.missed_max, count)))
    {
        let sum =
            all.entry(&count.subject).or_insert_with(|| Count { requests: missed, excess: missed, ..Count::default() });
        sum.requests = (sum.requests + count.requests).saturating_sub(missed_here);
        sum.excess = (sum.excess + count.excess).saturating_sub(missed_here);
        sum.writes += count.writes;
    }
    let mut counts: Vec<Count> =
        all.into_iter().map(|(subject, sum)| Count { subject: subject.clone(), ..sum }).collect();
    counts.sort_by_key(|count| std::cmp::Reverse((count.lower_bound(), count.requests)));
    counts
}

/// Drops each prefix whose requests nearly all belong to a longer prefix below it.
fn drop_redundant_prefixes(counts: Vec<Count>) -> Vec<Count> {
    let is_below = |count: &Count, other: &Count| match (&count.subject.prefix, &other.subject.prefix) {
        (Some(prefix), Some(other)) => other.len() > prefix.len() && other.starts_with(prefix.as_str()),
        _ => false,
    };
    let says_more = |count: &Count, other: &Count| {
        count.subject.namespace == other.subject.namespace
            && is_below(count, other)
            && other.lower_bound() * 10 >= count.requests.saturating_mul(9)
    };
    let is_told = |count: &&Count| !counts.iter().any(|other| says_more(count, other));
    counts.iter().filter(is_told).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn member_stats(member: &str, keys: serde_json::Value) -> MemberActivity {
        let none = json!({ "missed_max": 0, "items": [] });
        let document = json!({
            "member": member, "for_ms": 2000, "requests": 10, "keys": keys, "prefixes": none, "clients": none, "sizes": null,
            "operations": [
                { "api": "rest", "operation": "kvPut", "requests": 10, "failed": 1, "latency_us": [[100, 9], [1_000, 1]] },
            ],
            "watches": [{ "behind": 5, "from_history": false, "address": "10.0.0.1", "on": [{ "prefix": "a/" }] }],
        });
        serde_json::from_value(document).unwrap()
    }

    #[test]
    fn item_missing_from_a_member_widens_the_error_margin() {
        let exact = member_stats(
            "n1",
            json!({ "missed_max": 0, "items": [
            { "key": "a", "requests": 50, "excess": 0, "writes": 5 }, { "key": "b", "requests": 3, "excess": 0, "writes": 0 },
        ] }),
        );
        let full = member_stats(
            "n2",
            json!({ "missed_max": 4, "items": [
            { "key": "a", "requests": 20, "excess": 3, "writes": 1 }, { "key": "c", "requests": 9, "excess": 9, "writes": 0 },
        ] }),
        );
        let report = merge_member_stats(vec![exact, full], BTreeMap::new());
        let told: Vec<_> = report
            .keys
            .iter()
            .map(|key| (key.subject.key.as_deref().unwrap(), key.requests, key.excess, key.writes))
            .collect();
        assert_eq!(told, [("a", 70, 3, 6), ("b", 7, 4, 0), ("c", 9, 9, 0)]);
        assert_eq!(
            (report.for_ms, report.requests, &report.members[..]),
            (2_000, 20, &["n1".to_owned(), "n2".to_owned()][..])
        );
        let put = &report.operations[0];
        assert_eq!((put.requests, put.failed, put.median_us, put.p99_us), (20, 2, 100, 1_000));
        assert_eq!(
            (report.watches[1].member.as_str(), report.watches[1].reader.address.as_deref()),
            ("n2", Some("10.0.0.1"))
        );
        assert_eq!(merge_member_stats(Vec::new(), BTreeMap::new()).for_ms, 0);
    }

    #[test]
    fn prefix_is_dropped_if_a_longer_one_covers_its_requests() {
        let count = |prefix: &str, requests| {
            let subject = Subject { prefix: Some(prefix.to_owned()), ..Subject::default() };
            Count { subject, requests, ..Count::default() }
        };
        let told = drop_redundant_prefixes(vec![
            count("a/", 100),
            count("a/b/", 95),
            count("a/b/c/", 50),
            count("ab/", 95),
            count("d/", 3),
        ]);
        let told: Vec<_> = told.iter().map(|count| count.subject.prefix.as_deref().unwrap()).collect();
        assert_eq!(told, ["a/b/", "a/b/c/", "ab/", "d/"]);
    }
}
