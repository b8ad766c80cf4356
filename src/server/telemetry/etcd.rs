//! Exports our metrics under the names that etcd's stock dashboards and alerts use.

use super::member::MemberSample;
use super::{Metrics, sampled};
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

/// The major and minor version of etcd that every member claims to implement.
pub const CLUSTER_VERSION: &str = "3.6";

/// Registers `etcd_cluster_version`, by which dashboards find etcd clusters.
pub fn register_cluster_version(registry: &mut Registry) {
    let one = Gauge::<i64>::default();
    one.set(1);
    let labelled = registry.sub_registry_with_label(("cluster_version".into(), CLUSTER_VERSION.into()));
    labelled.register("etcd_cluster_version", "The version of etcd's API, as its label", one);
}

/// Registers the metrics. Call it once per registry. `facts` is called at each scrape.
pub fn register<F>(registry: &mut Registry, metrics: &Metrics, server_id: u64, facts: F)
where
    F: Fn() -> MemberSample + Send + Sync + 'static,
{
    // A registry writes its own metrics before those of sub-registries, so this puts etcd's names last.
    let registry = registry.sub_registry_with_labels(std::iter::empty());
    let id = Gauge::<i64>::default();
    id.set(1);
    let label = ("server_id".into(), format!("{server_id:x}").into());
    registry.sub_registry_with_label(label).register("etcd_server_id", "This member's id, as its label", id);
    register_cluster_version(registry);
    registry.register(
        "etcd_server_has_leader",
        "1 if this member is in contact with a leader that has a quorum",
        metrics.has_leader.clone(),
    );
    registry.register("etcd_server_is_leader", "1 if this member leads", metrics.is_leader.clone());
    registry.register("etcd_server_leader_changes_seen", "Leader changes seen", metrics.leader_changes.clone());
    registry.register("etcd_server_proposals_committed", "Proposals committed", metrics.proposals_committed.clone());
    // A proposal is answered once it is applied, so committed and applied share one counter.
    registry.register("etcd_server_proposals_applied", "Proposals applied", metrics.proposals_committed.clone());
    registry.register("etcd_server_proposals_pending", "Proposals pending", metrics.proposals_pending.clone());
    registry.register("etcd_server_proposals_failed", "Proposals failed", metrics.proposals_failed.clone());
    registry.register(
        "etcd_disk_wal_fsync_duration_seconds",
        "Time of one fdatasync of the log",
        metrics.wal_fsync.clone(),
    );
    registry.register(
        "etcd_disk_backend_commit_duration_seconds",
        "Time to write history, which happens after the response",
        metrics.engine_commit.clone(),
    );
    registry.register("etcd_debugging_mvcc_keys_total", "Live keys", metrics.keys.clone());
    registry.register("etcd_debugging_mvcc_watcher_total", "Open watch streams", metrics.watchers.clone());
    let peers = metrics.peers.clone();
    let (sent, received) = (peers.sent_bytes.clone(), peers.received_bytes.clone());
    registry.register("etcd_network_peer_sent_bytes", "Bytes of messages to other members", sent);
    registry.register("etcd_network_peer_received_bytes", "Bytes of messages from other members", received);
    sampled::register_scrape_callback(registry, move |encoder| {
        let facts = facts();
        for (name, help, value) in [
            // Report the bytes that count against the quota, because etcd's alerts compare size with quota.
            ("etcd_mvcc_db_total_size_in_bytes", "Live and retained logical bytes", facts.logical_bytes),
            ("etcd_mvcc_db_total_size_in_use_in_bytes", "Live and retained logical bytes", facts.logical_bytes),
            ("etcd_server_quota_backend_bytes", "Quota of logical bytes", facts.quota_bytes),
        ] {
            sampled::encode_gauge(encoder, name, help, value)?;
        }
        let ids: Vec<_> = facts.peers.iter().map(|(id, _)| (*id, format!("{id:x}"))).collect();
        peers.encode_series(
            encoder,
            "etcd_network_peer_round_trip_time_seconds",
            "etcd_network_peer_sent_failures",
            "To",
            &ids,
        )
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn etcd_metric_names_report_our_values_and_come_last() {
        let mut registry = Registry::default();
        let metrics = Metrics::new(&mut registry);
        let peers = vec![(27, "n2".to_owned())];
        let facts = MemberSample { logical_bytes: 5, quota_bytes: 9, peers, ..MemberSample::default() };
        register(&mut registry, &metrics, 26, move || facts.clone());
        metrics.proposals_committed.inc();
        metrics.peers.sent_bytes.inc_by(8);
        let mut text = String::new();
        prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
        assert!(text.starts_with("# HELP tenure_"), "{text}");
        for line in [
            "etcd_mvcc_db_total_size_in_bytes 5",
            "etcd_mvcc_db_total_size_in_use_in_bytes 5",
            "etcd_server_quota_backend_bytes 9",
            "etcd_server_has_leader 0",
            "etcd_cluster_version{cluster_version=\"3.6\"} 1",
            "etcd_server_id{server_id=\"1a\"} 1",
            "etcd_server_proposals_committed_total 1",
            "etcd_disk_wal_fsync_duration_seconds_count 0",
            "etcd_network_peer_sent_bytes_total 8",
            "etcd_network_peer_sent_failures_total{To=\"1b\"} 0",
            "etcd_network_peer_round_trip_time_seconds_count{To=\"1b\"} 0",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing in\n{text}");
        }
    }
}
