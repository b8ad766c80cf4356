//! Reads this member's vitals, which it sends to `doctor`. It must not judge them.

use crate::config::Settings;
use crate::config::secret_files::is_world_readable;
use crate::join::secret::Secret;
use crate::metrics_scrape::read_totals;
use crate::tasks::start_check::StartObstacles;
use std::path::PathBuf;
use std::time::Duration;
use tenure_messages::cluster::vitals::{DamageVitals, FlushCounts, NearLimit, RecentVitals, ReplicaVitals, Vitals};
use tenure_raft::Consensus;
use tenure_service::Service;
use tenure_telemetry::build_info::IS_OPTIMISED;
use tenure_telemetry::damage::DamageSample;
use tenure_telemetry::groups::GroupsSample;
use tenure_telemetry::limits::LimitSample;
use tenure_telemetry::recent::{History, RecentSample};
use tenure_telemetry::totals::Durations;
use tenure_telemetry::{Metrics, process};

/// It does not hold the service, because the service keeps it.
#[derive(Debug)]
pub(crate) struct VitalsReader {
    metrics: Metrics,
    consensus: Consensus,
    /// The files with secrets, by the names of their settings.
    secret_files: Vec<(&'static str, PathBuf)>,
    pub(crate) secret_checksum: u64,
    pub(crate) start_obstacles: StartObstacles,
    pub(crate) history: History,
}

impl VitalsReader {
    pub(crate) fn new(
        config: &Settings,
        metrics: Metrics,
        consensus: Consensus,
        start_obstacles: StartObstacles,
    ) -> Self {
        let secret = config.cluster_secret_file.as_deref().and_then(|file| Secret::read(file).ok());
        Self {
            metrics,
            consensus,
            secret_files: config.list_secret_files(),
            secret_checksum: secret.map_or(0, |secret| secret.checksum()),
            start_obstacles,
            history: History::default(),
        }
    }

    pub(crate) fn list_exposed_secret_files(&self) -> Vec<&'static str> {
        self.secret_files.iter().filter(|(_, file)| is_world_readable(file)).map(|(setting, _)| *setting).collect()
    }

    pub(crate) fn sample_recent(&self, service: &Service) -> RecentSample {
        self.history.compare_with(&read_totals(&self.metrics, service, &self.consensus))
    }

    pub(crate) fn read(&self, tenure_api::State { service, http, .. }: &tenure_api::State) -> Vitals {
        let (health, memory) = (service.health(), service.memory().latest_use());
        let GroupsSample { groups, replicas, .. } = service.groups().sample_metrics();
        let all_metrics = || replicas.iter().map(|replica| &replica.metrics).chain([&self.metrics]);
        let others = replicas.iter().map(|of| (of.group, describe_replica(&of.metrics, of.applied_index)));
        let watch_lags = replicas.iter().map(|replica| replica.watch_lag_revisions);
        let RecentSample { leader_changes, refusals, mass_expired_leases, flush_seconds, round_trip_seconds } =
            self.sample_recent(service);
        Vitals {
            is_unoptimised: !IS_OPTIMISED,
            memory_used_bytes: memory.as_ref().map_or(0, |memory| memory.used_bytes),
            memory_limit_bytes: memory.as_ref().map_or(0, |memory| memory.limit_bytes),
            disk_reserve_bytes: u64::try_from(self.metrics.disk_reserve.get()).unwrap_or(0),
            open_files: process::count_open_files().unwrap_or(0),
            open_files_max: process::read_open_files_limit().unwrap_or(0),
            log_time_ahead_seconds: health.log_time_ahead().as_secs(),
            watch_lag_revisions: watch_lags.fold(service.watches().measure_lag().slowest_revisions, u64::max),
            refusals: all_metrics().map(|of| of.admission_refused.get()).sum(),
            panics: http.total_panics(),
            lost_audit_lines: self.metrics.audit_lost.get(),
            snapshots_sent: service.backup().count_whole_snapshots(),
            cluster_secret_checksum: self.secret_checksum,
            is_erasure_incomplete: service.erasure().is_incomplete(),
            has_other_groups: !groups.is_empty(),
            backup_warning: health.backup_alarm().map(|alarm| alarm.text),
            exposed_secret_files: self.list_exposed_secret_files().into_iter().map(str::to_owned).collect(),
            start_obstacles: self.start_obstacles.list(),
            stopped_namespaces: health.list_stopped_namespaces().iter().map(ToString::to_string).collect(),
            near_limits: health.list_near_limits().iter().map(describe_limit).collect(),
            replicas: others.chain([(0, describe_replica(&self.metrics, 0))]).collect(),
            flushes: count_flushes(all_metrics()),
            recent: RecentVitals { leader_changes, refusals, mass_expired_leases, flush_seconds, round_trip_seconds },
            damage: describe_damage(&health.sample_damage()),
        }
    }
}

fn describe_replica(metrics: &Metrics, applied_index: u64) -> ReplicaVitals {
    ReplicaVitals {
        applied_index,
        leader_changes: metrics.leader_changes.get(),
        backup_image_time_seconds: u64::try_from(metrics.backup_image_time.get()).unwrap_or(0),
        unencrypted_backup_objects: u64::try_from(metrics.backup_unencrypted_objects.get()).unwrap_or(0),
    }
}

fn describe_limit(sample: &LimitSample) -> NearLimit {
    let &LimitSample { ref namespace, name, used, limit, is_reached } = sample;
    NearLimit { namespace: namespace.to_string(), name: name.to_owned(), used, limit, is_reached }
}

fn count_flushes<'a>(replicas: impl Iterator<Item = &'a Metrics>) -> FlushCounts {
    let mut flushes = Durations::default();
    replicas.for_each(|of| flushes.add(Durations::from_histogram(&of.wal_fsync)));
    let [all, above_100_ms, above_1_s] = [0, 100, 1_000].map(|ms| flushes.count_above(Duration::from_millis(ms)));
    FlushCounts { all, above_100_ms, above_1_s }
}

fn describe_damage(sample: &DamageSample) -> DamageVitals {
    let &DamageSample { incidents, repaired, unrepaired, blocked_replicas, lost_versions, lost_keys, scrubbed_at_ms } =
        sample;
    let scrub_end_time_seconds = scrubbed_at_ms / 1000;
    DamageVitals { incidents, repaired, unrepaired, blocked_replicas, lost_versions, lost_keys, scrub_end_time_seconds }
}
