//! Names the slow disks and links behind failed or frequent elections. They are not findings by themselves, because a
//! cluster that spans regions can be healthy.

use crate::doctor::facts::ClusterFacts;
use crate::doctor::finding::join_with_and;
use std::collections::BTreeMap;

/// A flush or a round trip that takes longer than this is slow.
const SLOW_SECONDS: f64 = 0.1;

/// Returns advice if any of the members that `is_involved` selects have slow disks, or slow links between them.
pub(super) fn advise_on_latency(examined: &ClusterFacts, is_involved: impl Fn(&str) -> bool) -> Option<String> {
    let (mut disks, mut links) = (Vec::new(), BTreeMap::new());
    for (name, own) in examined.member_reports().filter(|(name, _)| is_involved(name)) {
        disks.extend(format_if_slow(own.vitals.recent.flush_seconds).map(|time| format!("{time} on {name}")));
        for (peer, seconds) in &own.vitals.recent.round_trip_seconds {
            if is_involved(peer)
                && let Some(time) = format_if_slow(*seconds)
            {
                let peer = peer.as_str();
                // Both ends may have measured the link.
                links.insert((name.min(peer), name.max(peer)), format!("{time} between {name} and {peer}"));
            }
        }
    }
    let mut steps = Vec::new();
    if !disks.is_empty() {
        steps.push(format!(
            "a slow disk delays every vote: an fsync takes {}. Check what else uses the disk (`iostat -x 1`), or move \
             the data directory to a faster one",
            join_with_and(disks)
        ));
    }
    if !links.is_empty() {
        steps.push(format!(
            "a slow network link delays heartbeats and votes: a round trip takes {}. Check the link for congestion \
             and packet loss",
            join_with_and(links.values())
        ));
    }
    let last_resort = "If you cannot fix that, raise --election-timeout on all members. The default allows for fsyncs \
                       of up to about 500 ms and round trips of up to about 300 ms";
    (!steps.is_empty()).then(|| format!("{}. {last_resort}", steps.join(". Also, ")))
}

pub(super) fn format_if_slow(seconds: f64) -> Option<String> {
    (seconds > SLOW_SECONDS).then(|| format!("{:.0} ms", seconds * 1_000.0))
}
