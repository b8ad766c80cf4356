//! A member's status, alarms and readiness checks.
//!
//! It only collects what other modules have found. It must not measure or repair anything.

use super::certificates;
use super::certificates::CERTIFICATE;
use crate::auth::Hold;
use crate::cluster::capacity::Resource;
use crate::{Certificates, Check, Context, Health, Service, Status};
use bytes::Bytes;
use futures_util::future::OptionFuture;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_machine::RequiredRights;
use tenure_machine::{LimitUsage, View};
use tenure_messages::cluster::Encryption;
use tenure_model::backup_policy::{BackupAlarm, BackupTrouble};
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::namespace::DEFAULT_NAME;
use tenure_model::{Caller, NamespaceId, Revision, to_millis};
use tenure_raft::{DamageReport, DivergenceStatus, LISTED_KEYS_MAX};
use tenure_telemetry::damage::DamageSample;
use tenure_telemetry::limits::LimitSample;

/// The member serves, but its log grows because it cannot write a snapshot.
pub const SNAPSHOT_FAILED: &str = "snapshot-failed";
/// The disk that holds the member's log is not responding.
pub const SLOW_DISK: &str = "slow-disk";
/// The cluster's backups have fallen behind.
pub const BACKUP: &str = "backup-behind";
/// A namespace was found damaged and is read-only.
pub const NAMESPACE_STOPPED: &str = "namespace-stopped";
/// The cluster has found a second cluster that was made from the same restore.
pub const SPLIT_RESTORE: &str = "split-restore";
/// An address in this member's `--join`, or in another's, leads from one cluster to another.
pub const SECOND_CLUSTER: &str = "second-cluster";
/// The member's disk is nearly full, but enough others have room.
pub const DISK_LOW: &str = "disk-low";
/// The alarm of a member that is near its memory limit.
pub const MEMORY_LOW: &str = "memory-low";
/// The alarm while writes that add data are refused, because too few voters have memory left.
pub const MEMORY_FULL: &str = "memory-full";
/// This member has damaged values that it has not repaired, or a key's value is lost.
pub const VALUES_DAMAGED: &str = "values-damaged";
pub const LOG_DAMAGED: &str = "log-damaged";
/// Autopilot cannot go on until an operator acts. Only the leader raises it.
pub const AUTOPILOT_BLOCKED: &str = "autopilot-blocked";
/// This store runs where another cluster expects one of its members.
pub const WRONG_CLUSTER: &str = "wrong-cluster";
/// This member has lately been behind with renewals, so leases end later.
pub const RENEWALS_DELAYED: &str = "renewals-delayed";
/// This member has not got past a committed log entry for ten seconds.
pub const APPLY_STALLED: &str = "apply-stalled";
const NEAR_LIMIT_PERCENT: u64 = 80;
/// Bounds the series in the metrics.
const NAMESPACE_SERIES_MAX: usize = 100;

pub struct LostKey {
    pub namespace: Arc<str>,
    pub key: Bytes,
    /// The revision that wrote the lost value.
    pub revision: Revision,
}

#[derive(Debug, Default)]
pub(crate) struct HealthState {
    started: Duration,
    /// Another cluster expects one of its members at this address.
    is_in_wrong_cluster: AtomicBool,
    has_split_restore: AtomicBool,
    has_met_second_cluster: AtomicBool,
    /// Why this member no longer serves data.
    out_of_service: OnceLock<String>,
    /// What is wrong with the backups of the groups that this member leads.
    backup_alarms: Mutex<BTreeMap<GroupId, BackupAlarm>>,
    missing_voters: Mutex<Vec<String>>,
    /// The loaded certificates, by port.
    certificates: Mutex<BTreeMap<&'static str, Certificates>>,
    encryption: Mutex<Option<Encryption>>,
}

impl HealthState {
    pub(crate) fn new(started: Duration) -> Self {
        Self { started, ..Self::default() }
    }
}

/// Returns the usage of the limits that hold for each member by itself.
fn list_usage_of_member(replica: &Service, id: NamespaceId, view: &View) -> impl Iterator<Item = LimitUsage> + use<> {
    let (limits, used) = (view.namespace_limits(), replica.core.parts().hubs.stream_count_in(id) as u64);
    let watches = limits.watches.map(|limit| LimitUsage { name: "watches", used, limit, is_reached: used >= limit });
    // A rate limit only slows its namespace down, so it never counts as reached.
    let requests = limits.requests.filter(|_| replica.namespace_table().is_at_request_limit(id));
    watches.into_iter().chain(requests.map(|limit| LimitUsage {
        name: "requests",
        used: limit,
        limit,
        is_reached: false,
    }))
}

impl<'a> Health<'a> {
    /// Reports this member's state. Does not wait for a barrier.
    #[must_use]
    pub fn status(self) -> Status {
        let parts = self.core.parts();
        let (state, view) = (parts.consensus.state(), self.core.view());
        let stats = view.stats();
        Status {
            name: Arc::clone(&self.core.member().name),
            id: self.core.member().id,
            cluster_id: self.core.member().cluster_id,
            leader: state.leader.and(self.core.header().leader_name),
            is_leader: state.is_confirmed_leader(),
            learner: state.is_learner,
            term: state.term,
            raft_index: state.last_log.unwrap_or_default(),
            applied_index: state.applied.unwrap_or_default(),
            revision: view.revision(),
            compacted_revision: view.compacted_revision(),
            disk_space: self.service.disk().space(),
            db_bytes: self.service.disk().used_bytes(),
            db_bytes_in_use: stats.used_bytes,
            quota_bytes: stats.quota_bytes,
            feature_level: view.feature_level(),
            feature_level_max: tenure_machine::levels::MAX,
            keys: stats.keys,
            leases: stats.leases,
            watchers: u64::try_from(self.service.watches().count_open()).unwrap_or(u64::MAX),
            uptime_ms: to_millis(parts.clock.monotonic().saturating_sub(self.state.started)),
            alarms: self.list_alarms(),
            snapshot_failure: self.find_snapshot_failure(),
            apply_stall: self.find_apply_stall(),
            missing: self.missing_voters(),
            certificates: self.certificates(),
        }
    }

    /// Runs the checks behind `/readyz` and `/health`, in a fixed order.
    pub async fn check_readiness(self, timeout: Duration) -> Vec<Check> {
        let state = self.core.parts().consensus.state();
        let deadline = self.core.parts().clock.monotonic().saturating_add(timeout);
        // A probe does not wait for a restarted member to find its leader.
        let context = Context::system(if state.recovered { timeout } else { Duration::ZERO });
        let groups = self.core.is_default().then(|| self.service.groups().check_replicas(timeout));
        let (barrier, groups) = tokio::join!(self.core.read_barrier(&context), OptionFuture::from(groups));
        if barrier.is_ok() {
            // A new cluster raises its feature level as soon as it has a leader, and a probe should not fail for that.
            let remaining = deadline.saturating_sub(self.core.parts().clock.monotonic());
            tokio::time::timeout(remaining, self.service.settings().wait_for_baseline_level()).await.ok();
        }
        // During a transfer, `state` has no leader. If the barrier has passed since, there is one now.
        let has_leader = state.leader.is_some() || barrier.is_ok();
        let leader = if has_leader { Ok(()) } else { Err("no leader is known".to_owned()) };
        let barrier = barrier.map_err(|failure| failure.to_string());
        let disk = match self.core.parts().consensus.storage().stalled_for() {
            Some(stalled) => {
                Err(format!("a write to the log has been waiting for the disk for {} ms", to_millis(stalled)))
            }
            None => Ok(()),
        };
        let running = if self.core.shutdown_token().is_cancelled() { Err("shutting down".to_owned()) } else { Ok(()) };
        let vital = |name, result| Check { name, result, vital: true };
        let minor = |name, trouble: Option<String>| Check { name, result: trouble.map_or(Ok(()), Err), vital: false };
        let mut checks = vec![
            vital("running", running),
            vital("leader", leader),
            vital("linearizable-read", barrier),
            vital("disk", disk),
            vital(
                "no-corrupt-alarm",
                check_state_integrity(self.core.parts().consensus.integrity().divergence_status()),
            ),
            // The member still serves, and its log is complete.
            minor("snapshot", self.find_snapshot_failure()),
            minor("certificate", self.find_certificate_problem()),
            minor("backup", self.describe_backup_alarm()),
        ];
        // Reads may fail during a repair, so other members should get them. Damage that outlasts it only warns, because
        // all members may have it.
        let is_repairing = self
            .list_replicas()
            .iter()
            .any(|replica| replica.core.parts().consensus.repairs().is_repairing_new_damage());
        let damage = self.find_damage_alarm();
        checks.extend(damage.map(|alarm| Check { name: VALUES_DAMAGED, result: Err(alarm), vital: is_repairing }));
        checks.extend(self.explain_lag().map(|why| minor("caught-up", Some(why.to_owned()))));
        checks.extend(self.explain_hold().map(|why| vital("access", Err(why.to_owned()))));
        checks.extend(groups.flatten());
        checks
    }

    /// Says why this member does not know yet whether authentication is on. `None` if it knows.
    pub fn explain_unknown_state(self) -> Option<&'static str> {
        self.explain_lag().or_else(|| self.explain_hold())
    }

    fn explain_hold(self) -> Option<&'static str> {
        Some(match self.service.auth().find_hold()? {
            Hold::FeatureLevel => {
                "this cluster has not raised its feature level yet, which needs a majority of its members"
            }
            Hold::RootPassword => "this cluster is new, and has not turned authentication on yet",
            Hold::Consent => "this member needs authentication or --allow-open-access to serve its cluster's clients",
        })
    }

    fn explain_lag(self) -> Option<&'static str> {
        let cluster = self.core.cluster();
        (!cluster.is_state_known()).then_some(if cluster.repairs().lacks_entries() {
            "this member has lost log entries to disk damage (alarm log-damaged), and waits for a leader that has them"
        } else if cluster.state().leader.is_some() {
            "this member is still catching up with its cluster"
        } else {
            "this member has not caught up with its cluster, and no leader has reached it"
        })
    }

    /// Returns this handle, and for `default` also those of this member's other replicas.
    fn list_replicas(self) -> Vec<Service> {
        let others = if self.core.is_default() { self.service.groups().list_running() } else { Vec::new() };
        std::iter::once(self.service.clone()).chain(others).collect()
    }

    /// Returns how far log time is ahead of this member's clock, in the group where it is furthest ahead.
    pub fn log_time_ahead(self) -> Duration {
        let newest_ms =
            self.list_replicas().iter().map(|replica| replica.core.view().time_of_day_ms()).max().unwrap_or(0);
        Duration::from_millis(newest_ms.saturating_sub(self.core.parts().clock.wall_ms()))
    }

    /// Calls `visit` for each namespace on this member, other than `default` and those that are closed for a move.
    fn for_each_namespace(self, mut visit: impl FnMut(&Service, NamespaceId, Arc<str>, &View)) {
        for replica in self.list_replicas() {
            let readers = replica.core.parts().consensus.readers();
            for (namespace, id) in replica.core.cluster_view().namespaces() {
                if let Some(view) = readers.get(id).map(|reader| reader.view()).filter(|view| !view.is_closed()) {
                    visit(&replica, id, namespace, &view);
                }
            }
        }
    }

    /// Returns the names of the namespaces on this member that are read-only because their data is damaged.
    pub fn list_stopped_namespaces(self) -> Vec<Arc<str>> {
        let mut stopped = Vec::new();
        self.for_each_namespace(|_, _, namespace, view| stopped.extend(view.is_stopped().then_some(namespace)));
        stopped.truncate(NAMESPACE_SERIES_MAX);
        stopped
    }

    /// Returns the limits that the namespaces on this member have reached or are near, the fullest first.
    pub fn list_near_limits(self) -> Vec<LimitSample> {
        let mut near = Vec::new();
        self.for_each_namespace(|replica, id, namespace, view| {
            let usages = view.list_limit_usage().chain(list_usage_of_member(replica, id, view));
            let usages = usages.filter(|of| of.is_reached || of.percent() >= NEAR_LIMIT_PERCENT);
            near.extend(usages.map(|usage| (Arc::clone(&namespace), usage)));
        });
        near.sort_by_key(|(_, usage)| Reverse((usage.is_reached, usage.percent())));
        let to_sample = |(namespace, LimitUsage { name, used, limit, is_reached })| LimitSample {
            namespace,
            name,
            used,
            limit,
            is_reached,
        };
        near.into_iter().take(NAMESPACE_SERIES_MAX).map(to_sample).collect()
    }

    pub fn count_mass_expired_leases(self) -> u64 {
        self.list_replicas().iter().map(|replica| replica.core.parts().lessor.count_mass_expired()).sum()
    }

    fn list_damage_reports(self) -> Vec<DamageReport> {
        self.list_replicas().iter().map(|replica| replica.core.parts().consensus.repairs().report()).collect()
    }

    pub fn sample_damage(self) -> DamageSample {
        let reports = self.list_damage_reports();
        let sum = |count: fn(&DamageReport) -> u64| reports.iter().map(count).sum();
        DamageSample {
            incidents: sum(|report| report.incidents),
            repaired: sum(|report| report.repaired),
            unrepaired: sum(|report| report.unrepaired),
            blocked_replicas: sum(|report| report.is_blocked.into()),
            lost_versions: sum(|report| report.lost_versions),
            lost_keys: sum(|report| report.lost_key_count),
            scrubbed_at_ms: reports.iter().map(|report| report.scrubbed_at_ms).min().flatten().unwrap_or(0),
        }
    }

    /// Returns some of the keys on this member whose current value is lost. Only those on call may see them.
    pub fn list_lost_keys(self, caller: &Caller) -> Vec<LostKey> {
        let table = self.core.table_view();
        let is_known = *caller == Caller::System || self.core.cluster().is_state_known();
        let may_see = is_known && table.require_access(caller, &RequiredRights::for_on_call_role()).is_ok();
        if !self.core.is_default() || !may_see {
            return Vec::new();
        }
        let describe = |(id, key, revision)| LostKey {
            namespace: table.name_of_namespace(id).unwrap_or_else(|| DEFAULT_NAME.into()),
            key,
            revision,
        };
        let keys = self.list_damage_reports().into_iter().flat_map(|report| report.lost_keys);
        keys.take(LISTED_KEYS_MAX).map(describe).collect()
    }

    fn find_damage_alarm(self) -> Option<String> {
        self.list_replicas().iter().find_map(|replica| {
            let alarm = replica.core.parts().consensus.repairs().find_alarm()?;
            Some(prefix_with_group(replica.core.group_id(), alarm))
        })
    }

    fn find_snapshot_failure(self) -> Option<String> {
        self.list_replicas().iter().find_map(|replica| {
            let failure = replica.core.parts().consensus.storage().snapshot_failure()?;
            Some(prefix_with_group(replica.core.group_id(), &failure))
        })
    }

    fn find_apply_stall(self) -> Option<String> {
        self.list_replicas().iter().find_map(|replica| {
            let stall = replica.core.parts().consensus.storage().describe_apply_stall()?;
            Some(prefix_with_group(replica.core.group_id(), &stall))
        })
    }

    /// Updates the metrics about the store's contents. Call this before each scrape.
    pub fn update_size_metrics(self) {
        let (view, metrics) = (self.core.view(), &self.core.parts().metrics);
        let stats = view.stats();
        let gauge = |count: u64| i64::try_from(count).unwrap_or(i64::MAX);
        metrics.revision.set(view.revision());
        metrics.compacted_revision.set(view.compacted_revision());
        metrics.keys.set(gauge(stats.keys));
        metrics.logical_bytes.set(gauge(stats.used_bytes));
    }

    fn list_alarms(self) -> Vec<&'static str> {
        let mut alarms = Vec::new();
        if self.state.is_in_wrong_cluster.load(Ordering::Relaxed) || self.out_of_service_reason().is_some() {
            alarms.push(WRONG_CLUSTER);
        }
        if self.state.has_split_restore.load(Ordering::Relaxed) {
            alarms.push(SPLIT_RESTORE);
        }
        if self.state.has_met_second_cluster.load(Ordering::Relaxed) {
            alarms.push(SECOND_CLUSTER);
        }
        let replicas = self.list_replicas();
        let is_short_of = |resource| replicas.iter().any(|replica| replica.disk().is_cluster_short_of(resource));
        if self.core.view().stats().is_full || is_short_of(Resource::Disk) {
            alarms.push("storage-full");
        } else if self.service.disk().is_low_on(Resource::Disk) {
            alarms.push(DISK_LOW);
        }
        if is_short_of(Resource::Memory) {
            alarms.push(MEMORY_FULL);
        } else if self.service.memory().is_near_limit() {
            alarms.push(MEMORY_LOW);
        }
        let mut logs = replicas.iter().map(|replica| &replica.core.parts().consensus);
        if logs.clone().any(|consensus| consensus.integrity().divergence_status() != DivergenceStatus::Sound) {
            alarms.push("corrupt");
        }
        if self.find_damage_alarm().is_some() {
            alarms.push(VALUES_DAMAGED);
        }
        if logs.clone().any(|consensus| consensus.repairs().lacks_entries()) {
            alarms.push(LOG_DAMAGED);
        }
        if logs.any(|consensus| consensus.storage().stalled_for().is_some()) {
            alarms.push(SLOW_DISK);
        }
        if self.find_apply_stall().is_some() {
            alarms.push(APPLY_STALLED);
        }
        if self.find_snapshot_failure().is_some() {
            alarms.push(SNAPSHOT_FAILED);
        }
        if self.find_certificate_problem().is_some() {
            alarms.push(CERTIFICATE);
        }
        if self.backup_alarm().is_some() {
            alarms.push(BACKUP);
        }
        if !self.service.autopilot().list_blockers().is_empty() {
            alarms.push(AUTOPILOT_BLOCKED);
        }
        if self.service.delays().has_alarm() {
            alarms.push(RENEWALS_DELAYED);
        }
        let is_stopped = if self.core.is_default() {
            !self.list_stopped_namespaces().is_empty()
        } else {
            self.core.view().is_stopped()
        };
        if is_stopped {
            alarms.push(NAMESPACE_STOPPED);
        }
        alarms
    }

    /// Records the missing voters while there is no quorum. Call it with an empty list when quorum is back.
    pub fn set_missing_voters(self, names: Vec<String>) {
        *self.state.missing_voters.lock() = names;
    }

    /// Returns the voters whose absence costs the quorum. Empty if there is a quorum, or if that is not known, as
    /// in any group other than 0.
    #[must_use]
    pub fn missing_voters(self) -> Vec<String> {
        if self.core.group_id() == GROUP_0 { self.state.missing_voters.lock().clone() } else { Vec::new() }
    }

    pub fn set_wrong_cluster_alarm(self, is_on: bool) {
        self.state.is_in_wrong_cluster.store(is_on, Ordering::Relaxed);
    }

    pub fn set_split_restore_alarm(self, is_split: bool) {
        self.state.has_split_restore.store(is_split, Ordering::Relaxed);
    }

    pub fn set_second_cluster_alarm(self, is_on: bool) {
        self.state.has_met_second_cluster.store(is_on, Ordering::Relaxed);
    }

    /// Makes the APIs refuse all requests for data until this process ends.
    pub fn take_out_of_service(self, why: String) {
        self.state.out_of_service.get_or_init(|| why);
    }

    pub fn out_of_service_reason(self) -> Option<&'a str> {
        self.state.out_of_service.get().map(String::as_str)
    }

    /// Returns what is wrong with the backups. Only a group's leader knows.
    pub fn backup_alarm(self) -> Option<BackupAlarm> {
        self.find_backup_shortfall().map(|text| BackupTrouble::Settings.with_text(text)).or_else(|| {
            let alarms = self.state.backup_alarms.lock();
            let (group, alarm) = alarms.first_key_value()?;
            Some(alarm.trouble.with_text(prefix_with_group(*group, &alarm.text)))
        })
    }

    pub(crate) fn describe_backup_alarm(self) -> Option<String> {
        self.backup_alarm().map(|alarm| alarm.text)
    }

    /// Returns how this member's backup settings fall short of the cluster's, if it leads a group.
    pub(crate) fn find_backup_shortfall(self) -> Option<String> {
        let shortfall = self.service.continuous_backup().describe_shortfall()?;
        let led = self.list_replicas().into_iter().find(|replica| replica.core.is_leader())?;
        Some(prefix_with_group(led.core.group_id(), &shortfall))
    }

    /// Records what is wrong with the backups of this handle's group. `None` clears the alarm.
    pub fn set_backup_alarm(self, alarm: Option<BackupAlarm>) {
        let (group, mut known) = (self.core.group_id(), self.state.backup_alarms.lock());
        if let Some(alarm) = alarm {
            known.insert(group, alarm);
        } else if known.remove(&group).is_some() {
            tracing::info!("{}", prefix_with_group(group, "the backup is up to date again"));
        }
    }

    pub fn set_encryption(self, encryption: Option<Encryption>) {
        *self.state.encryption.lock() = encryption;
    }

    /// Returns the state of the data directory's encryption, or `None` if it has none.
    pub fn encryption(self) -> Option<Encryption> {
        self.state.encryption.lock().clone()
    }

    /// Records the certificates that a port has loaded.
    pub fn set_certificates(self, port: &'static str, certificates: Certificates) {
        self.state.certificates.lock().insert(port, certificates);
    }

    /// Returns the certificates of all ports.
    #[must_use]
    pub fn certificates(self) -> Certificates {
        let ports = self.state.certificates.lock();
        let ends = ports.values().rev().flat_map(|port| port.ends.iter().cloned()).collect();
        Certificates { ends, failure: ports.values().find_map(|port| port.failure.clone()) }
    }

    /// Describes a certificate that needs an operator's attention.
    fn find_certificate_problem(self) -> Option<String> {
        let now = i64::try_from(self.core.parts().clock.wall_ms() / 1_000).unwrap_or(i64::MAX);
        let certificates = self.certificates();
        certificates.failure.or_else(|| certificates::describe_expiry_problem(&certificates.ends, now))
    }
}

pub(crate) fn prefix_with_group(group: GroupId, text: &str) -> String {
    if group == GROUP_0 { text.to_owned() } else { format!("group {group}: {text}") }
}

fn check_state_integrity(standing: DivergenceStatus) -> Result<(), String> {
    let why = match standing {
        DivergenceStatus::Sound => return Ok(()),
        DivergenceStatus::Undecided => "members have different states, and none has a majority: writes are refused",
        DivergenceStatus::Outvoted => {
            "this member's state differs from the majority's and is being rebuilt from a peer"
        }
        DivergenceStatus::Rebuilt => "this member's state was rebuilt and has not been verified yet",
    };
    Err(why.to_owned())
}
