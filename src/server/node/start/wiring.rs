//! The last stages of a member's start, none of which can fail: the service, the background tasks, and the API's state.

use super::backup_tasks::{BackupTarget, start_backup_tasks};
use super::{ConfiguredFiles, Node, PeerNetwork, RunningRaft};
use crate::data_dir::autopilot_marker;
use crate::data_dir::encryption;
use crate::data_dir::loose_files::DataDirFiles;
use crate::data_dir::replica_dirs::ReplicaDirs;
use crate::join::{second_cluster, wrong_cluster};
use crate::recovery::backup_reader::list_retention_flags;
use crate::recovery::restore_forming;
use crate::tasks::jwt_keys::OidcKeyFetcher;
use crate::tasks::start_check::StartObstacles;
use crate::tasks::{audit_writer, cluster_log, disk_watch, memory_watch, reload};
use crate::vitals::VitalsReader;
use crate::{fatal, metrics_scrape, reporter};
use std::net::SocketAddr;
use std::sync::Arc;
use tenure_env::TaskSet;
use tenure_peer::PeerRelay;
use tenure_raft::Consensus;
use tenure_service::audit::Audit;
use tenure_service::auth::PasswordPolicy;
use tenure_service::groups::{ReplicaBackups, Supervisor};
use tenure_service::replicated::{self, Replicated};
use tenure_service::{Service, auth, compactor, lessor};
use tenure_telemetry::certificates::CertificateEnds;
use tenure_telemetry::grpc::GrpcMetrics;
use tenure_telemetry::{HttpMetrics, LogControl, Registry};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

/// The share of the shutdown timeout that relayed requests may take. The relay must close before the clients'
/// connections do. Otherwise, a holder would conclude that the clients have left, and revoke the leases of their holds.
const RELAY_DRAIN_PERCENT: u32 = 40;

pub(crate) struct Services {
    service: Service,
    audit: Audit,
}

pub(crate) fn start_service(
    node: &Node,
    files: &ConfiguredFiles,
    peers: &PeerNetwork,
    raft: &RunningRaft,
    out_of_service: Option<String>,
) -> Services {
    let Node { config, clock, entropy, metrics, tasks, .. } = node;
    let RunningRaft { consensus, snapshots, lessor, hubs, identity, .. } = raft;
    let member = tenure_service::Member {
        cluster_id: identity.cluster_id,
        id: identity.node_id,
        name: config.name.as_str().into(),
    };
    let audit = match &config.audit {
        Some((_, options)) => Audit::new(options.clone(), member.name.clone(), clock.clone(), metrics.clone()),
        None => Audit::default(),
    };
    let service = Service::new(
        tenure_service::Parts {
            consensus: consensus.clone(),
            snapshots: snapshots.clone(),
            hubs: hubs.clone(),
            clock: clock.clone(),
            entropy: entropy.clone(),
            lessor: lessor.clone(),
            tasks: tasks.clone(),
            metrics: metrics.clone(),
            key: peers.key.clone(),
            audit: audit.clone(),
        },
        tenure_service::Options {
            member,
            admission_bytes: config.admission_bytes,
            token_ttl: config.auth_token_ttl,
            signed: auth::JwtConfig {
                own: files.own_tokens.clone(),
                provider: files.oidc_keys.as_ref().map(OidcKeyFetcher::provider),
            },
        },
    );
    service.memory().set_shares(config.shares);
    service.passwords().set_policy(PasswordPolicy::new(config.password_min_length, config.password_retry_delay));
    service.auth().set_open_policy(config.to_open_policy());
    service.ports().set_own_listeners(config.listen_namespace.clone());
    if let Some(reason) = out_of_service {
        service.health().take_out_of_service(reason);
    }
    Services { service, audit }
}

/// The handles on the background tasks that `serve` needs.
pub(crate) struct BackgroundTasks {
    /// Cancelled to cut off all clients, if this store turns out to be in the wrong cluster.
    pub(crate) disconnect: CancellationToken,
    /// Runs the audit log. It stops last, so that it records what the other tasks do as they end.
    pub(crate) audit_tasks: TaskSet,
    pub(crate) reload: reload::Targets,
}

pub(crate) fn start_background_tasks(
    node: &Node,
    files: ConfiguredFiles,
    peers: &mut PeerNetwork,
    raft: &RunningRaft,
    services: Services,
    logs: LogControl,
) -> BackgroundTasks {
    let Node { config, metrics, tasks, disk, .. } = node;
    let PeerNetwork { reception, asker, .. } = peers;
    let RunningRaft { consensus, identity, .. } = raft;
    let Services { service, audit } = services;
    let disconnect = CancellationToken::new();
    let detector = wrong_cluster::Detector {
        reception: reception.clone(),
        consensus: consensus.clone(),
        service: service.clone(),
        tasks: tasks.clone(),
        data_dir: config.data_dir.clone(),
        was_founded_alone_now: raft.founds_alone,
        was_formed_with_others_now: raft.forms_with_others,
        clock: node.clock.clone(),
        disconnect: disconnect.clone(),
    };
    tasks.spawn_until_stop("wrong cluster", detector.run());
    let visits = wrong_cluster::notify_unreachable_members(consensus.clone(), asker.clone(), identity.cluster_id);
    tasks.spawn_until_stop("silent members", visits);
    let detector = second_cluster::SecondClusterDetector {
        reception: reception.clone(),
        asker: asker.clone(),
        consensus: consensus.clone(),
        service: service.clone(),
    };
    tasks.spawn_until_stop("second cluster", detector.run(config.forming.clone()));
    let (settings, in_effect) = watch::channel(config.clone());
    let auto_compact = watch::channel(reload::to_compaction_policy(config)).0;
    tasks.spawn_until_stop("tokens", auth::run(service.clone()));
    let (wanted, txn_ops_max) = (in_effect.clone(), config.txn_ops_max);
    let wanted = move || {
        let settings = wanted.borrow();
        let value_bytes_max = u64::try_from(settings.max_request_bytes).unwrap_or(u64::MAX);
        Replicated { quota_bytes: settings.quota_bytes, value_bytes_max, txn_ops_max }
    };
    let settings_changed = Arc::new(Notify::new());
    tasks.spawn_until_stop("replicated settings", replicated::run(service.clone(), wanted, settings_changed.clone()));
    compactor::set_min_age(&service, config.auto_compact_min_age);
    tasks.spawn_until_stop("automatic compaction", compactor::run(service.clone(), auto_compact.subscribe()));
    let target = files.backup_place.zip(config.backup.clone()).map(|(place, settings)| BackupTarget {
        place,
        key_file: settings.key_file,
        retention: settings.retention,
        retention_flags: list_retention_flags(config),
        cluster_id: identity.cluster_id,
        data_dir: config.data_dir.clone(),
    });
    let loose_files = DataDirFiles {
        root: config.data_dir.clone(),
        cluster_id: identity.cluster_id,
        has_backup_location: target.is_some(),
    };
    let backups = start_backup_tasks(target, &service, consensus, tasks);
    service.erasure().set_files(Arc::new(loose_files));
    encryption::report_state(&node.keys, &service, None);
    let watch = encryption::watch_change(node.data.clone(), node.keys.clone(), service.clone(), tasks.clone());
    tasks.spawn_until_stop("encryption", watch);
    let supervisor = build_group_supervisor(node, raft, service.clone(), auto_compact.subscribe(), backups);
    tasks.spawn_until_stop("groups", supervisor.run());
    start_autopilot(node, &service);
    reception.accept_rejoins(service.clone());
    let watch = memory_watch::run(service.clone(), tasks.clone(), in_effect.clone());
    tasks.spawn_until_stop("memory watch", watch);
    let watch = disk_watch::run(service.clone(), metrics.clone(), tasks.clone(), node.clock.clone(), in_effect);
    tasks.spawn_until_stop("disk watch", watch);
    tasks.spawn_until_stop("disk room", tenure_service::cluster::capacity::run(service.clone()));
    tasks.spawn_until_stop("delayed renewals", tenure_service::delays::report_delays(service.clone()));
    let (auditing, reopen) = (TaskSet::new(), Arc::new(Notify::new()));
    if let Some(output) = files.audit_log {
        auditing.spawn("audit log", audit_writer::run(audit.clone(), output, reopen.clone(), auditing.clone()));
    }
    if let Some(lookup) = files.oidc_keys {
        tasks.spawn_until_stop("identity provider", lookup.run(tasks.clone()));
    }
    let split_watch =
        restore_forming::watch_for_split(reception.clone(), asker.clone(), consensus.clone(), service.clone());
    tasks.spawn_until_stop("split watch", split_watch);
    let told = cluster_log::log_cluster_events(consensus.clone(), service.clone(), config.election_timeout.max);
    tasks.spawn_until_stop("chronicle", told);
    tasks.spawn_until_stop("lessor", lessor::run(raft.lessor.clone(), consensus.clone(), metrics.clone(), audit));
    let mut rereads = vec![reopen];
    for port in [files.tls, peers.tls.take()].into_iter().flatten() {
        let now = Arc::new(Notify::new());
        tasks.spawn_until_stop("certificates", port.reload_on_change(service.clone(), tasks.clone(), now.clone()));
        rereads.push(now);
    }
    let shown = watch::channel(reload::settings_to_json(config)).0;
    let reload = reload::Targets {
        settings,
        auto_compact,
        shown,
        logs,
        service,
        disk: disk.clone(),
        settings_changed,
        reopen_signals: rereads,
    };
    BackgroundTasks { disconnect, audit_tasks: auditing, reload }
}

fn start_autopilot(Node { config, tasks, .. }: &Node, service: &Service) {
    let (pilot, zone) = (service.clone(), config.zone.clone());
    tasks.spawn_until_stop("autopilot", async move { pilot.autopilot().run(zone).await });
    if config.starts_autopilot && autopilot_marker::exists(&config.data_dir) {
        let (founder, data_dir) = (service.clone(), config.data_dir.clone());
        tasks.spawn_until_stop("autopilot switch", async move {
            founder.autopilot().turn_on_in_new_cluster().await;
            if let Err(error) = autopilot_marker::remove(&data_dir) {
                tracing::warn!(%error, "could not remove the file AUTOPILOT; the next start will retry");
            }
        });
    }
}

fn build_group_supervisor(
    node: &Node,
    raft: &RunningRaft,
    service: Service,
    auto_compact: watch::Receiver<compactor::AutoCompact>,
    backups: Option<Arc<dyn ReplicaBackups>>,
) -> Supervisor {
    let store = ReplicaDirs {
        config: node.config.clone(),
        member: raft.identity.clone(),
        keyring: node.data.keyring.clone(),
        clock: node.clock.clone(),
        transport: raft.transport.clone(),
        disk: node.disk.clone(),
    };
    Supervisor {
        service,
        groups: raft.groups.clone(),
        store: Arc::new(store),
        auto_compact,
        backups,
        fatal: fatal::build_fault_handler(),
    }
}

/// Starts the transport for the requests that this member relays.
pub(crate) fn start_relay(Node { config, tasks, .. }: &Node, raft: &RunningRaft) -> PeerRelay {
    let relay = PeerRelay::new(&raft.transport, raft.consensus.clone());
    let patience = config.shutdown_timeout * RELAY_DRAIN_PERCENT / 100;
    let (stopping, closing) = (tasks.stopping().clone(), relay.clone());
    tasks.spawn("relay", async move {
        stopping.cancelled().await;
        closing.shut_down(patience).await;
    });
    relay
}

pub(crate) fn start_checking_files(
    Node { config, tasks, .. }: &Node,
    reread: reload::ReadSettings,
    reload: &mut reload::Targets,
) -> StartObstacles {
    let (obstacles, now) = (StartObstacles::default(), Arc::new(Notify::new()));
    reload.reopen_signals.push(now.clone());
    tasks.spawn_until_stop("start check", obstacles.clone().keep_checking(config.clone(), reread, now, tasks.clone()));
    obstacles
}

pub(crate) fn build_api_state(
    node: &Node,
    consensus: &Consensus,
    reload: &reload::Targets,
    obstacles: StartObstacles,
    mut registry: Registry,
    listen: SocketAddr,
) -> Arc<tenure_api::State> {
    let config = &node.config;
    let http = HttpMetrics::new(&mut registry, &tenure_api::operation_ids());
    let grpc = if config.etcd_metrics { GrpcMetrics::new(&mut registry) } else { GrpcMetrics::default() };
    let vitals = Arc::new(VitalsReader::new(config, node.metrics.clone(), consensus.clone(), obstacles));
    register_metric_collectors(node, &mut registry, &reload.service, consensus, &vitals);
    let options = tenure_api::Options {
        listen,
        cors_origins: config.cors_origin.clone(),
        request_bytes_max: config.max_request_bytes,
        client_naming: config.client_naming,
        namespace_domain: config.namespace_domain.clone(),
        etcd: tenure_api::EtcdOptions {
            progress_every: config.watch_progress_notify_interval,
            leader_patience: config.election_timeout.max * 3,
        },
        config: reload.shown.subscribe(),
    };
    let (service, logs) = (reload.service.clone(), reload.logs.clone());
    let (clock, entropy, tasks) = (node.clock.clone(), node.entropy.clone(), node.tasks.clone());
    let state = Arc::new(tenure_api::State { service, registry, http, grpc, logs, clock, entropy, tasks, options });
    reporter::install(&state, vitals);
    state
}

fn register_metric_collectors(
    node: &Node,
    registry: &mut Registry,
    service: &Service,
    consensus: &Consensus,
    vitals: &Arc<VitalsReader>,
) {
    let Node { config, metrics, .. } = node;
    tenure_telemetry::process::register(registry);
    let measured = service.clone();
    tenure_telemetry::memory::register(registry, move || measured.memory().latest_use());
    let timed = service.clone();
    tenure_telemetry::member::register_log_time_ahead(registry, move || timed.health().log_time_ahead().as_secs());
    let reader = vitals.clone();
    tenure_telemetry::member::register_exposed_secrets(registry, move || reader.list_exposed_secret_files());
    let (kept, secret_checksum, obstacles) = (service.clone(), vitals.secret_checksum, vitals.start_obstacles.clone());
    tenure_telemetry::member::register_upkeep(registry, move || tenure_telemetry::member::UpkeepSample {
        secret_checksum,
        is_start_blocked: !obstacles.list().is_empty() || kept.health().certificates().failure.is_some(),
        is_erasure_incomplete: kept.erasure().is_incomplete(),
        whole_snapshots: kept.backup().count_whole_snapshots(),
    });
    let limited = service.clone();
    tenure_telemetry::limits::register(registry, move || limited.health().list_near_limits());
    let damaged = service.clone();
    tenure_telemetry::member::register_stopped_namespaces(registry, move || damaged.health().list_stopped_namespaces());
    let scrubbed = service.clone();
    tenure_telemetry::damage::register(registry, move || scrubbed.health().sample_damage());
    let serving = service.clone();
    tenure_telemetry::certificates::register(registry, move || {
        let ends = serving.health().certificates().ends;
        let first = |usage| {
            let of_usage = ends.iter().filter(|certificate| certificate.usage == usage);
            of_usage.filter_map(|certificate| u64::try_from(certificate.ends).ok()).min().unwrap_or_default()
        };
        CertificateEnds { server: first("server"), client_authorities: first("client-ca"), peer: first("peer") }
    });
    let lagging = service.clone();
    tenure_telemetry::watch::register(registry, move || lagging.watches().measure_lag());
    let grouped = service.clone();
    tenure_telemetry::groups::register(registry, move || grouped.groups().sample_metrics());
    let (totals, replicas, cluster) = (metrics.clone(), service.clone(), consensus.clone());
    let read = move || metrics_scrape::read_totals(&totals, &replicas, &cluster);
    node.tasks.spawn_until_stop("recent metrics", vitals.history.clone().record_readings(read));
    let (reader, sampled) = (vitals.clone(), service.clone());
    tenure_telemetry::recent::register(registry, move || reader.sample_recent(&sampled));
    let (known, others) = (service.clone(), consensus.clone());
    let facts = move || metrics_scrape::collect_for_metrics(&known, &others);
    tenure_telemetry::member::register(registry, metrics.peers.clone(), facts.clone());
    if config.etcd_metrics {
        tenure_telemetry::etcd::register(registry, metrics, service.header().member_id, facts);
    }
}
