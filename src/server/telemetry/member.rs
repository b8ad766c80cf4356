//! Metrics about this member and its peers, sampled at each scrape.

use super::peers::PeerMetrics;
use super::sampled::{encode_gauge, encode_labelled_series, register_gauges, register_scrape_callback, to_const_gauge};
use prometheus_client::registry::Registry;
use std::sync::Arc;

#[derive(Debug, Clone, Default)]
pub struct MemberSample {
    pub files_bytes: u64,
    /// Bytes of live data and retained history, as the quota counts them.
    pub logical_bytes: u64,
    pub quota_bytes: u64,
    pub leases: u64,
    /// Every alarm, and whether it is on.
    pub alarms: Vec<(&'static str, bool)>,
    /// The other members' ids and names.
    pub peers: Vec<(u64, String)>,
    /// The replication status of all members, if this member is the leader.
    pub followed: Vec<ReplicationStatus>,
}

/// A member's replication status, as the leader sees it.
#[derive(Debug, Clone)]
pub struct ReplicationStatus {
    pub name: String,
    pub is_reachable: bool,
    pub lag_entries: u64,
}

/// Registers the metrics. Call it once per registry. `facts` is called at each scrape.
pub fn register<F>(registry: &mut Registry, peers: PeerMetrics, facts: F)
where
    F: Fn() -> MemberSample + Send + Sync + 'static,
{
    register_scrape_callback(registry, move |encoder| {
        let facts = facts();
        encode_gauge(encoder, "tenure_store_files_bytes", "Bytes of the data directory's files", facts.files_bytes)?;
        encode_gauge(encoder, "tenure_store_quota_bytes", "Quota of logical bytes", facts.quota_bytes)?;
        encode_gauge(encoder, "tenure_leases", "Leases and TTLs", facts.leases)?;
        let alarms = facts.alarms.iter().map(|(alarm, is_on)| (alarm, to_const_gauge(u64::from(*is_on))));
        encode_labelled_series(encoder, "tenure_alarm", "1 while the alarm is on", "alarm", alarms)?;
        let reachable =
            facts.followed.iter().map(|member| (&member.name, to_const_gauge(u64::from(member.is_reachable))));
        let help = "1 if the member responds. Only the leader reports it";
        encode_labelled_series(encoder, "tenure_raft_member_reachable", help, "member", reachable)?;
        let lags = facts.followed.iter().map(|member| (&member.name, to_const_gauge(member.lag_entries)));
        let help = "Log entries that the member lacks, or all until it has responded. Only the leader reports it";
        encode_labelled_series(encoder, "tenure_raft_member_lag_entries", help, "member", lags)?;
        peers.encode_series(encoder, "tenure_peer_round_trip_seconds", "tenure_peer_failures", "peer", &facts.peers)
    });
}

/// Registers the gauge of how far log time is ahead of the wall clock. `sample` is called at each scrape.
pub fn register_log_time_ahead(registry: &mut Registry, sample: impl Fn() -> u64 + Send + Sync + 'static) {
    let help = "How far the time of the newest write is ahead of this member's clock";
    register_gauges(registry, move || [("tenure_log_time_ahead_seconds", help, sample())]);
}

/// What only `doctor` needs to know about a member.
pub struct UpkeepSample {
    pub secret_checksum: u64,
    pub is_start_blocked: bool,
    pub is_erasure_incomplete: bool,
    pub whole_snapshots: u64,
}

pub fn register_upkeep(registry: &mut Registry, sample: impl Fn() -> UpkeepSample + Send + Sync + 'static) {
    register_gauges(registry, move || {
        let UpkeepSample { secret_checksum, is_start_blocked, is_erasure_incomplete, whole_snapshots } = sample();
        [
            ("tenure_cluster_secret_checksum", "Equal on members with the same cluster secret", secret_checksum),
            ("tenure_start_blocked", "1 if a file that a start needs is gone or unusable", is_start_blocked.into()),
            ("tenure_erasure_incomplete", "1 if the newest erasure has left data behind", is_erasure_incomplete.into()),
            ("tenure_cluster_snapshots_sent", "Snapshots of the whole cluster that were requested", whole_snapshots),
        ]
    });
}

/// Registers the gauge of secrets that other users of the host can read. `sample` returns the names of their settings.
pub fn register_exposed_secrets(
    registry: &mut Registry,
    sample: impl Fn() -> Vec<&'static str> + Send + Sync + 'static,
) {
    register_scrape_callback(registry, move |encoder| {
        let (help, series) = ("Set if every user of the host can read this setting's file", sample().into_iter());
        encode_labelled_series(
            encoder,
            "tenure_secret_file_exposed",
            help,
            "setting",
            series.map(|name| (name, to_const_gauge(1))),
        )
    });
}

/// Registers the gauge of namespaces that are read-only because their data is damaged. `sample` returns their names.
pub fn register_stopped_namespaces(
    registry: &mut Registry,
    sample: impl Fn() -> Vec<Arc<str>> + Send + Sync + 'static,
) {
    register_scrape_callback(registry, move |encoder| {
        let help = "1 if this namespace is read-only because its data is damaged. At most 100 are listed";
        let series = sample().into_iter().map(|name| (name, to_const_gauge(1)));
        encode_labelled_series(encoder, "tenure_namespace_stopped", help, "tenure_namespace", series)
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scrape(facts: MemberSample, peers: &PeerMetrics) -> String {
        let mut registry = Registry::default();
        register(&mut registry, peers.clone(), move || facts.clone());
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        text
    }

    #[test]
    fn each_alarm_member_and_peer_has_its_series() {
        let peers = PeerMetrics::default();
        peers.calls_to(2).failures.inc();
        peers.calls_to(2).round_trip.observe(0.003);
        peers.calls_to(9).failures.inc();
        let followed =
            |name: &str, is_reachable, lag_entries| ReplicationStatus { name: name.into(), is_reachable, lag_entries };
        let facts = MemberSample {
            files_bytes: 7,
            quota_bytes: 9,
            leases: 3,
            alarms: vec![("corrupt", false), ("slow-disk", true)],
            peers: vec![(2, "n2".into()), (3, "n\"3".into())],
            followed: vec![followed("n1", true, 0), followed("n2", false, 12)],
            ..MemberSample::default()
        };
        let text = scrape(facts, &peers);
        for line in [
            "tenure_store_files_bytes 7",
            "tenure_store_quota_bytes 9",
            "tenure_leases 3",
            "tenure_alarm{alarm=\"corrupt\"} 0",
            "tenure_alarm{alarm=\"slow-disk\"} 1",
            "tenure_raft_member_reachable{member=\"n1\"} 1",
            "tenure_raft_member_reachable{member=\"n2\"} 0",
            "tenure_raft_member_lag_entries{member=\"n2\"} 12",
            "tenure_peer_round_trip_seconds_bucket{le=\"0.005\",peer=\"n2\"} 1",
            "tenure_peer_failures_total{peer=\"n2\"} 1",
            // The series exists although no call to this peer has failed yet.
            "tenure_peer_failures_total{peer=\"n\\\"3\"} 0",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing in\n{text}");
        }
        assert_eq!(text.matches("tenure_peer_failures_total{").count(), 2, "one is no member any more\n{text}");
    }

    #[test]
    fn follower_exports_no_replication_metrics() {
        let text = scrape(MemberSample::default(), &PeerMetrics::default());
        assert!(text.contains("tenure_leases 0") && !text.contains("tenure_raft_member"), "{text}");
    }
}
