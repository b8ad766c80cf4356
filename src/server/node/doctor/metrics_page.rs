//! Reads the vitals of a member of 0.8.0, which does not send them, from its `/metrics`.
//!
//! Nothing else needs this module, its namesake in the command line, or `PageCheckup`.

use super::facts::{ClockOffset, Look};
use std::collections::BTreeMap;
use tenure_env::host_time;
use tenure_messages::cluster::Status;
use tenure_messages::cluster::vitals::{DamageVitals, FlushCounts, NearLimit, RecentVitals, ReplicaVitals, Vitals};
use tenure_service::Service;
use tenure_service::observe::reports::NoReport;
use tenure_telemetry::build_info::UNOPTIMISED_LABEL;

/// Asks over the peer channel. Also returns the member's settings, as JSON.
pub(super) async fn look_at_member(service: &Service, id: u64) -> Result<(Look, String), NoReport> {
    let asked = host_time();
    let checkup = service.reports().fetch_page_checkup(id).await?;
    let answered = host_time();
    let mut status: Status = serde_json::from_str(&checkup.status).map_err(|_| NoReport::Unsupported)?;
    status.vitals = Some(Box::new(parse_vitals(&checkup.metrics, checkup.backup_warning)));
    Ok((Look { clock: ClockOffset::measure(&status, asked, answered), status }, checkup.settings))
}

/// `backup_warning` is the one fact that the page lacks.
pub fn parse_vitals(page: &str, backup_warning: Option<String>) -> Vitals {
    let page = Page::parse(page);
    let count = |name: &str| page.count(name);
    let list_names = |name| page.list_samples(name).flat_map(|sample| sample.label_values()).collect();
    let in_groups = |name| page.list_samples(name).map(|sample| to_count(sample.value));
    let round_trips = page.list_samples("tenure_recent_round_trip_seconds");
    let round_trips = round_trips.filter_map(|sample| Some((sample.label_values().next()?, sample.value)));
    Vitals {
        is_unoptimised: page.list_samples("tenure_build_info").any(|sample| sample.labels.contains(UNOPTIMISED_LABEL)),
        memory_used_bytes: count("tenure_memory_used_bytes"),
        memory_limit_bytes: count("tenure_memory_limit_bytes"),
        disk_reserve_bytes: count("tenure_disk_reserve_bytes"),
        open_files: count("process_open_fds"),
        open_files_max: count("process_max_fds"),
        log_time_ahead_seconds: count("tenure_log_time_ahead_seconds"),
        watch_lag_revisions: in_groups("tenure_group_watch_lag_revisions")
            .fold(count("tenure_watch_lag_revisions"), u64::max),
        refusals: in_groups("tenure_group_admission_refused_total")
            .fold(count("tenure_admission_refused_total"), u64::saturating_add),
        panics: count("tenure_http_panics_total"),
        lost_audit_lines: count("tenure_audit_lost_total"),
        snapshots_sent: count("tenure_cluster_snapshots_sent"),
        cluster_secret_checksum: count("tenure_cluster_secret_checksum"),
        is_erasure_incomplete: count("tenure_erasure_incomplete") > 0,
        has_other_groups: in_groups("tenure_group_members").next().is_some(),
        backup_warning,
        exposed_secret_files: list_names("tenure_secret_file_exposed"),
        start_obstacles: Vec::new(),
        stopped_namespaces: list_names("tenure_namespace_stopped"),
        near_limits: page.list_near_limits(),
        replicas: page.list_replicas(),
        flushes: page.count_flushes(),
        recent: RecentVitals {
            leader_changes: count("tenure_recent_leader_changes"),
            refusals: count("tenure_recent_refusals"),
            mass_expired_leases: count("tenure_recent_mass_expired_leases"),
            flush_seconds: page.value("tenure_recent_fsync_seconds"),
            round_trip_seconds: round_trips.collect(),
        },
        damage: DamageVitals {
            incidents: count("tenure_damage_found_total"),
            repaired: count("tenure_damage_repaired_total"),
            unrepaired: count("tenure_damage_unrepaired"),
            blocked_replicas: count("tenure_damage_blocked"),
            lost_versions: count("tenure_lost_versions"),
            lost_keys: count("tenure_lost_keys"),
            scrub_end_time_seconds: count("tenure_scrub_end_time_seconds"),
        },
    }
}

/// Sample values, keyed by name and labels exactly as they appear in the text.
struct Page<'a>(BTreeMap<&'a str, f64>);

#[derive(Clone, Copy)]
struct Sample<'a> {
    /// The labels, with their braces.
    labels: &'a str,
    value: f64,
}

impl Sample<'_> {
    fn label_values(self) -> impl Iterator<Item = String> {
        self.labels.split('"').skip(1).step_by(2).map(str::to_owned)
    }
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
fn to_count(value: f64) -> u64 {
    value as u64
}

impl<'a> Page<'a> {
    fn parse(text: &'a str) -> Self {
        let samples = text.lines().filter(|line| !line.starts_with('#')).filter_map(|line| line.rsplit_once(' '));
        Self(samples.filter_map(|(name, value)| Some((name, value.parse().ok()?))).collect())
    }

    /// Returns 0 if the member does not report the sample.
    fn value(&self, name: &str) -> f64 {
        self.0.get(name).copied().unwrap_or(0.0)
    }

    fn count(&self, name: &str) -> u64 {
        to_count(self.value(name))
    }

    /// Returns the samples of a metric that has labels.
    fn list_samples(&self, name: &'static str) -> impl Iterator<Item = Sample<'a>> {
        self.0.iter().filter_map(move |(&sample, &value)| {
            Some(Sample { labels: sample.strip_prefix(name).filter(|labels| labels.starts_with('{'))?, value })
        })
    }

    fn list_near_limits(&self) -> Vec<NearLimit> {
        let describe = |usage: Sample<'_>| {
            let (mut values, labels) = (usage.label_values(), usage.labels);
            Some(NearLimit {
                namespace: values.next()?,
                name: values.next()?,
                used: to_count(usage.value),
                limit: self.count(&format!("tenure_namespace_limit{labels}")),
                is_reached: self.count(&format!("tenure_namespace_limit_reached{labels}")) > 0,
            })
        };
        self.list_samples("tenure_namespace_usage").filter_map(describe).collect()
    }

    fn list_replicas(&self) -> BTreeMap<u64, ReplicaVitals> {
        let first = ReplicaVitals {
            applied_index: 0,
            leader_changes: self.count("tenure_raft_leader_changes_total"),
            backup_image_time_seconds: self.count("tenure_backup_image_time_seconds"),
            unencrypted_backup_objects: 0,
        };
        let describe = |index: Sample<'_>| {
            let labels = index.labels;
            let replica = ReplicaVitals {
                applied_index: to_count(index.value),
                leader_changes: self.count(&format!("tenure_group_leader_changes_total{labels}")),
                backup_image_time_seconds: self.count(&format!("tenure_group_backup_image_time_seconds{labels}")),
                unencrypted_backup_objects: 0,
            };
            Some((index.label_values().next()?.parse().ok()?, replica))
        };
        self.list_samples("tenure_group_applied_index").filter_map(describe).chain([(0, first)]).collect()
    }

    fn count_flushes(&self) -> FlushCounts {
        let count_up_to = |bound: &str| {
            let buckets =
                ["tenure_wal_fsync_duration_seconds_bucket", "tenure_group_wal_fsync_duration_seconds_bucket"];
            let (buckets, label) =
                (buckets.into_iter().flat_map(|name| self.list_samples(name)), format!("le=\"{bound}\""));
            to_count(buckets.filter(|bucket| bucket.labels.contains(&label)).map(|bucket| bucket.value).sum())
        };
        let all = count_up_to("+Inf");
        let [above_100_ms, above_1_s] = ["0.1", "1.0"].map(|bound| all.saturating_sub(count_up_to(bound)));
        FlushCounts { all, above_100_ms, above_1_s }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn labelled_samples_become_lists_and_totals() {
        let page = r#"# HELP tenure_lost_keys Keys whose current value is lost 5
tenure_lost_keys 2
tenure_watch_lag_revisions 3
tenure_group_watch_lag_revisions{group="2"} 5
tenure_admission_refused_total 1
tenure_group_admission_refused_total{group="2"} 6
tenure_group_applied_index{group="2"} 40
tenure_group_leader_changes_total{group="2"} 7
tenure_wal_fsync_duration_seconds_bucket{le="0.1"} 7
tenure_wal_fsync_duration_seconds_bucket{le="1.0"} 8
tenure_wal_fsync_duration_seconds_bucket{le="+Inf"} 9
tenure_group_wal_fsync_duration_seconds_bucket{le="0.1",group="2"} 0
tenure_group_wal_fsync_duration_seconds_bucket{le="1.0",group="2"} 1
tenure_group_wal_fsync_duration_seconds_bucket{le="+Inf",group="2"} 1
tenure_namespace_usage{tenure_namespace="a",limit="keys"} 9
tenure_namespace_limit{tenure_namespace="a",limit="keys"} 10
tenure_namespace_limit_reached{tenure_namespace="a",limit="keys"} 1
tenure_namespace_stopped{tenure_namespace="b"} 1
tenure_recent_round_trip_seconds{peer="n3"} 0.4
"#;
        let vitals = parse_vitals(page, None);
        assert_eq!((vitals.damage.lost_keys, vitals.watch_lag_revisions, vitals.refusals), (2, 5, 7));
        assert_eq!(
            vitals.replica(2),
            ReplicaVitals { applied_index: 40, leader_changes: 7, ..ReplicaVitals::default() }
        );
        assert_eq!(vitals.flushes, FlushCounts { all: 10, above_100_ms: 3, above_1_s: 1 });
        let (namespace, name) = ("a".to_owned(), "keys".to_owned());
        assert_eq!(vitals.near_limits, [NearLimit { namespace, name, used: 9, limit: 10, is_reached: true }]);
        assert_eq!(vitals.stopped_namespaces, ["b"]);
        assert_eq!(vitals.recent.round_trip_seconds, [("n3".to_owned(), 0.4)].into());
    }
}
