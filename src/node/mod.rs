//! The composition root (rank 6): the checked configuration, the wiring of one member, and the order
//! of its start and its end. Everything below is handed its `Options`; only this module knows all of
//! them. It must not know the command line.
//!
//! Start: lock and identity, log, snapshots, consensus (which restores the machine), then the port is
//! opened. End: the port closes and open requests get time, waits and streams end, leadership is handed
//! over, the log closes.

mod addresses;
mod asker;
mod audit;
pub mod backups;
mod banner;
mod certificates;
mod chronicle;
pub mod config;
mod disk_watch;
mod facts;
mod fatal;
mod forming;
pub mod identity;
mod keys;
mod lobby;
mod monitor;
mod open_files;
mod peer_port;
mod privacy;
mod progress;
mod reception;
pub mod recover;
pub mod reload;
pub mod rescue;
pub mod restore;
mod restore_forming;
mod restore_mark;
mod secret;
mod signed;
mod stores;
mod supervisor;
mod wrong_cluster;

use crate::api;
use crate::backup::{Place, Shipper};
use crate::env::{Clock, Entropy, SystemClock, SystemEntropy, TaskSet, give_way};
use crate::machine;
use crate::model::limits;
use crate::net::tls::MemberTls;
use crate::net::{Limits, Listener, Port};
use crate::peer::{self, Door, PeerTransport, Settings};
use crate::raft::{Consensus, DiskStall, Incarnation, Options, Parts, StartError};
use crate::service::audit::Audit;
use crate::service::compactor::{self, AutoCompact};
use crate::service::replicated::{self, Replicated};
use crate::service::{self, Lessor, Service, Watchers, auth, lessor};
use crate::telemetry::certificates::CertificateEnds;
use crate::telemetry::grpc::GrpcMetrics;
use crate::telemetry::{self, HttpMetrics, LogControl, Metrics, Registry};
use crate::watch::{Hub, HubOptions, Hubs, LateHistory};
use addresses::Advertised;
use asker::Asker;
use banner::banner;
use certificates::PortTls;
use config::{Checked, Forming};
use forming::{Formed, form};
use identity::{DataDir, Identity};
use monitor::Monitor;
use peer_port::PeerPort;
use reception::{Pass, Reachable, Reception, RestoreState};
use reload::Reread;
use restore_mark::Mark;
use secret::Secret;
use signed::Lookup;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use supervisor::Supervisor;
use thiserror::Error;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

/// How long the log's committed tail may take to apply before start is called a failure.
const RECOVERY: Duration = Duration::from_secs(600);
/// Of the shutdown's time, what open requests may take of it.
const DRAIN_PERCENT: u32 = 60;

#[derive(Debug, Error)]
pub enum NodeError {
    #[error(transparent)]
    Identity(#[from] identity::IdentityError),
    #[error("{0}")]
    Log(#[from] crate::storage::wal::WalError),
    #[error(transparent)]
    Start(#[from] StartError),
    #[error(transparent)]
    Fault(#[from] crate::model::Fault),
    #[error(
        "the log is empty although this member had begun one: it is lost\nhint: restore the whole data directory, or start from a backup with `tenure snapshot restore`"
    )]
    LogLost,
    #[error(
        "this member was removed from its cluster\nhint: to bring this host back, give it an empty --data-dir and start it with --join"
    )]
    Removed,
    #[error("what was logged before the start was not applied within {} s", RECOVERY.as_secs())]
    NotRecovered,
    #[error("{context}: {source}{hint}")]
    Io { context: String, source: io::Error, hint: String },
    #[error("{0}")]
    Setting(String),
}

/// Of an address to listen on; `flag` chooses another.
fn io_error(context: String, flag: &'static str) -> impl FnOnce(io::Error) -> NodeError {
    move |source| {
        let in_use = source.kind() == io::ErrorKind::AddrInUse && !flag.is_empty();
        let hint = if in_use {
            format!("\nhint: another process listens there; choose {flag} HOST:PORT")
        } else {
            String::new()
        };
        NodeError::Io { context, source, hint }
    }
}

fn setting(problem: String) -> NodeError {
    NodeError::Setting(problem)
}

fn log_format(config: &Checked) -> telemetry::LogFormat {
    match config.log_format {
        config::LogFormat::Auto => telemetry::LogFormat::Auto,
        config::LogFormat::Text => telemetry::LogFormat::Text,
        config::LogFormat::Json => telemetry::LogFormat::Json,
    }
}

/// Runs one member until it is told to stop.
///
/// # Errors
/// If it cannot start. Once it serves, a storage fault ends the process instead.
pub fn run(config: Checked, reread: Reread) -> Result<(), NodeError> {
    let logs = telemetry::logs::install(log_format(&config), &config.log_level);
    let logs = logs.map_err(|error| NodeError::Setting(error.to_string()))?;
    for warning in config.warnings.iter().chain(&config.list_doubts()) {
        tracing::warn!("{warning}");
    }
    privacy::make_new_files_private();
    open_files::raise_limit();
    // A core is left to the log's writer and to the kernel: on two cores, one worker takes a fifth to a quarter less
    // processor time for a put than two, which wake each other.
    let workers = std::thread::available_parallelism().map_or(1, |cores| cores.get() - 1).max(1);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(workers)
        .enable_all()
        .thread_name("tenure")
        .build()
        .map_err(io_error("start the runtime".to_owned(), ""))?;
    let result = runtime.block_on(serve(config, reread, logs));
    runtime.shutdown_timeout(Duration::from_secs(1));
    result
}

async fn serve(config: Checked, reread: Reread, logs: LogControl) -> Result<(), NodeError> {
    // From here on it ends nothing; it is answered once there is something to change.
    let hangup = on_signal(SignalKind::hangup())?;
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    let entropy: Arc<dyn Entropy> = Arc::new(SystemEntropy);
    let address = config.listen_client;
    // First, because it is the slip that is made most often and nothing has to be undone for it.
    let mut listener =
        Listener::bind(address).await.map_err(io_error(format!("listen on {address}"), "--listen-client"))?;
    for address in config.listen_client_too.clone() {
        let both = listener.and(address, None).await;
        listener = both.map_err(io_error(format!("listen on {address}"), "--listen-client"))?;
    }
    for (name, address) in &config.listen_namespace {
        let both = listener.and(*address, Some(Port(name.as_str().into()))).await;
        listener = both.map_err(io_error(format!("listen on {address} for {name}"), "--listen-namespace"))?;
    }
    let config = config.bound(listener.address());
    let peer_port = PeerPort::bind(&config).await?;
    let monitor = Monitor::bind(&config).await?;
    let data = Arc::new(DataDir::open(&config.data_dir)?);
    let tls = PortTls::load(&config, &config.data_dir, clock.clone())?;
    let listener = listener.with_tls(tls.as_ref().map(PortTls::port)).behind(config.proxies.clone());
    let monitor = monitor.with_tls(tls.as_ref().map(PortTls::port));
    let audit_log = config.audit.as_ref().map(|(target, _)| audit::Output::open(target.clone())).transpose();
    let audit_log = audit_log.map_err(io_error("write the audit log".to_owned(), "--audit-log"))?;
    let own_tokens = config.auth_token.as_ref().map(signed::own_tokens).transpose()?;
    let lookup = config.oidc.clone().map(|oidc| Lookup::new(oidc, &config.data_dir, clock.clone())).transpose()?;
    let backup_place = config.backup.as_ref().map(|backup| Place::create(&backup.to)).transpose();
    let backup_place = backup_place.map_err(|error| setting(format!("--backup-to {error}")))?;
    if let (Some(place), Some(file)) =
        (&backup_place, config.backup.as_ref().and_then(|backup| backup.key_file.as_ref()))
    {
        crate::backup::check_key_file(file, place)
            .await
            .map_err(|error| setting(format!("--backup-key-file {error}")))?;
    }
    let mark = Mark::load(&data)?;
    let out_of_service = wrong_cluster::load_reason(&config.data_dir, &config.forming)?;
    let identity = data.identity(&*entropy)?;
    let mut registry = Registry::default();
    let metrics = Metrics::new(&mut registry);
    let (tasks, history) = (TaskSet::new(), Arc::new(LateHistory::default()));
    let supervisor = Supervisor::meet(&tasks).await;
    let hubs = Hubs::new(Hub::new(history.clone(), HubOptions::default(), tasks.clone(), metrics.clone()));
    let disk = disk_stall(&config, &clock);
    let key = keys::own(&config.data_dir)?;
    let peer_tls = PortTls::of_members(&config, key.clone(), clock.clone())?;
    let member_tls = match &peer_tls {
        Some(port) => MemberTls::by_authority(key.clone(), port.served()),
        None => MemberTls::new(key.clone()).map_err(|error| setting(error.to_string()))?,
    };
    let is_by_authority = peer_tls.is_some();
    let settings =
        Settings { tls: member_tls.clone(), election_max: config.election_timeout.max, metrics: metrics.peers.clone() };
    let secret = config.cluster_secret_file.as_deref().map(Secret::read).transpose()?;
    let asker = Asker {
        settings: settings.clone(),
        clock: clock.clone(),
        entropy: entropy.clone(),
        secret: secret.clone(),
        invitation: config.join_token.clone(),
    };
    let at = Reachable {
        name: config.name.clone(),
        peer_url: peer_port.url(&config, mark.as_ref().and_then(|mark| mark.voter_url(&config.name))),
        client_url: config.advertise_client.clone(),
    };
    let adoptable = !matches!(config.forming, Forming::Alone);
    let session = entropy.next_u64();
    let pass = Pass { key: key.clone(), secret, is_by_authority, clock: clock.clone(), session };
    let restore = RestoreState::new(mark, matches!(config.forming, Forming::Static(_)));
    let reception = Reception::new(data.clone(), identity, at, pass, adoptable, restore, tasks.clone());
    let door = Door::new(reception.meeting(), member_tls.clone(), clock.clone(), metrics.peers.clone());
    let peers = peer_port.serve(door.clone(), &member_tls);
    // This may change the log and the snapshots, so they are opened afterwards.
    let settled = restore_forming::settle(&config.forming, &reception, &asker);
    supervisor.patiently(lobby::beside(&listener, &tasks, settled)).await?;
    let stores = stores::open(&data, &clock, &metrics, &disk)?;
    let lessor = Arc::new(Lessor::new(clock.clone()));
    let (snapshots, backed_up) = (stores.snapshots.clone(), stores.snapshots.clone());
    let has_log = stores.recovered.last_index.is_some() || stores.recovered.purged.is_some();
    if reception.identity().bootstrapped && !has_log {
        return Err(NodeError::LogLost);
    }
    let formed = form(&config.forming, has_log, &data, &reception, &asker);
    let Formed { identity, members } = supervisor.patiently(lobby::beside(&listener, &tasks, formed)).await?;
    let transport = PeerTransport::new(settings, clock.clone(), entropy.clone());
    let me = peer::Identity {
        cluster_id: identity.cluster_id,
        node_id: identity.node_id,
        incarnation: identity.incarnation.into(),
    };
    let parts = Parts {
        wal: stores.wal,
        recovered: stores.recovered,
        snapshots: stores.snapshots,
        new_store: stores.new_store,
        machine: machine::Options {
            value_cache_bytes: config.value_cache_bytes,
            give_way,
            ..machine::Options::default()
        },
        transport: Arc::new(transport.clone()),
        publisher: Arc::new(Watchers { hubs: hubs.clone(), lessor: lessor.clone() }),
        clock: clock.clone(),
        metrics: metrics.clone(),
        tasks: tasks.clone(),
        fatal: fatal::handler(),
    };
    let consensus = Consensus::start(raft_options(&config, &identity, disk.clone()), parts).await?;
    peers.must_serve(&consensus)?;
    asker.refuse_copy(&consensus, identity.node_id, session).await?;
    let met = keys::Met::load(&config.data_dir)?;
    transport.identify(me, met.introduction());
    history.set(consensus.reader());
    tasks.spawn("watch hub", hubs.root().clone().run());
    let founds_alone = members.as_ref().is_some_and(|members| members.len() == 1);
    if let Some(members) = members.filter(|_| !has_log) {
        consensus.bootstrap(members).await?;
    }
    door.open(me, met.acquaintances(), Arc::new(consensus.clone()));
    reception.open(consensus.clone());
    let advertised = Advertised::new(&config, reception.card());
    let announced = addresses::announce(consensus.clone(), identity.clone(), advertised, asker.clone());
    tasks.spawn_until_stop("own addresses", announced);
    let own = Incarnation::of_key(key.hash());
    tasks.spawn_until_stop("own key", keys::announce(consensus.clone(), identity.node_id, own));
    tasks.spawn_until_stop("identity", note_begun(consensus.clone(), data.clone(), identity.clone(), tasks.clone()));
    // With others, recovery waits for a leader: meanwhile this member already says that it is not ready.
    if (founds_alone || consensus.members().len() == 1) && !consensus.wait_recovered(RECOVERY).await {
        return Err(NodeError::NotRecovered);
    }
    let member =
        service::Member { cluster_id: identity.cluster_id, id: identity.node_id, name: config.name.as_str().into() };
    let audit = match &config.audit {
        Some((_, options)) => Audit::new(options.clone(), member.name.clone(), clock.clone(), metrics.clone()),
        None => Audit::default(),
    };
    let service = Service::new(
        service::Parts {
            consensus: consensus.clone(),
            snapshots,
            hubs,
            clock: clock.clone(),
            entropy: entropy.clone(),
            lessor: lessor.clone(),
            tasks: tasks.clone(),
            metrics: metrics.clone(),
            key,
            audit: audit.clone(),
        },
        service::Options {
            member,
            admission_bytes: config.admission_bytes,
            token_ttl: config.auth_token_ttl,
            signed: auth::Signed { own: own_tokens, provider: lookup.as_ref().map(Lookup::provider) },
        },
    );
    service.set_password_policy(config.password_policy());
    service.set_namespace_ports(config.listen_namespace.clone());
    if let Some(reason) = out_of_service {
        service.take_out_of_service(reason);
    }
    let disconnect = CancellationToken::new();
    let guard = wrong_cluster::Guard {
        reception: reception.clone(),
        consensus: consensus.clone(),
        service: service.clone(),
        tasks: tasks.clone(),
        data_dir: config.data_dir.clone(),
        was_founded_alone_now: founds_alone,
        disconnect: disconnect.clone(),
    };
    tasks.spawn_until_stop("wrong cluster", guard.run());
    tasks.spawn_until_stop(
        "silent members",
        wrong_cluster::visit_silent_members(consensus.clone(), asker.clone(), identity.cluster_id),
    );
    let (settings, in_effect) = watch::channel(config.clone());
    let auto_compact = watch::channel(reload::auto_compact(&config)).0;
    background(&in_effect, auto_compact.subscribe(), &service, &metrics, &tasks);
    // It ends last: what others do at their end is told, too.
    let (auditing, reopen) = (TaskSet::new(), Arc::new(Notify::new()));
    if let Some(output) = audit_log {
        auditing.spawn("audit log", audit::run(audit.clone(), output, reopen.clone(), auditing.clone()));
    }
    if let Some(lookup) = lookup {
        tasks.spawn_until_stop("identity provider", lookup.run(tasks.clone()));
    }
    if let (Some(place), Some(backup)) = (backup_place, config.backup.clone()) {
        let noting = service.clone();
        let shipper = Shipper {
            place,
            key_file: backup.key_file,
            cluster_id: identity.cluster_id,
            retention: backup.retention,
            scratch: config.data_dir.join(backups::SCRATCH),
            consensus: consensus.clone(),
            snapshots: backed_up,
            clock: clock.clone(),
            metrics: metrics.clone(),
            tasks: tasks.clone(),
            told: Arc::new(move |trouble| noting.note_backup(trouble)),
        };
        tasks.spawn_until_stop("backup", shipper.run());
    }
    let split_watch = restore_forming::watch_for_split(reception.clone(), asker, consensus.clone(), service.clone());
    tasks.spawn_until_stop("split watch", split_watch);
    let told = chronicle::run(consensus.clone(), service.clone(), config.election_timeout.max);
    tasks.spawn_until_stop("chronicle", told);
    tasks.spawn_until_stop("lessor", lessor::run(lessor, consensus.clone(), metrics.clone(), audit.clone()));
    let http = HttpMetrics::new(&mut registry, &api::operation_ids());
    let grpc = if config.etcd_metrics { GrpcMetrics::new(&mut registry) } else { GrpcMetrics::default() };
    register_collectors(&config, &mut registry, &metrics, &service, &consensus);
    let mut files = vec![reopen];
    for port in [tls, peer_tls].into_iter().flatten() {
        let now = Arc::new(Notify::new());
        tasks.spawn_until_stop("certificates", port.keep(service.clone(), tasks.clone(), now.clone()));
        files.push(now);
    }
    let shown = watch::channel(reload::shown(&config)).0;
    let options = api::Options {
        listen: listener.address(),
        cors_origins: config.cors_origin.clone(),
        request_bytes_max: config.max_request_bytes,
        client_naming: config.client_naming,
        namespace_domain: config.namespace_domain.clone(),
        etcd: api::EtcdOptions {
            progress_every: config.watch_progress_notify_interval,
            leader_patience: config.election_timeout.max * 3,
        },
        config: shown.subscribe(),
    };
    let (logs_too, service_too) = (logs.clone(), service.clone());
    let reloaded = reload::Parts { settings, auto_compact, shown, logs: logs_too, service: service_too, disk, files };
    tasks.spawn_until_stop("reload", reload::run(hangup, reread, reloaded));
    let state = api::State {
        service: service.clone(),
        registry,
        http,
        grpc,
        logs,
        clock,
        entropy,
        tasks: tasks.clone(),
        options,
    };
    banner(&config, &listener, &service, log_format(&config).is_json(), state.clock.wall_ms());
    tasks.spawn("supervisor", supervisor.accompany(service));
    let state = Arc::new(state);
    monitor.serve(state.clone(), &tasks);
    tasks.spawn_until_stop("rescue", rescue::run(config.data_dir.clone(), state.service.clone()));
    let result = until_told(
        (listener.cut_on(disconnect), config.streams_max),
        state,
        &tasks,
        config.shutdown_timeout,
        &consensus,
    )
    .await;
    transport.end().await;
    peers.end().await;
    auditing.stop(AUDITING).await;
    result
}

/// A disk that keeps a write for longer than two election timeouts no longer serves a leader.
fn disk_stall(config: &Checked, clock: &Arc<dyn Clock>) -> DiskStall {
    DiskStall::new(clock.clone(), config.election_timeout.max * 2, config.disk_stall_abort)
}

fn raft_options(config: &Checked, identity: &Identity, disk: DiskStall) -> Options {
    Options {
        cluster_id: identity.cluster_id,
        heartbeat: config.heartbeat,
        election_min: config.election_timeout.min,
        election_max: config.election_timeout.max,
        snapshot_log_bytes: config.snapshot_bytes,
        disk: Some(disk),
        ..Options::new(identity.node_id)
    }
}

/// The identity says that there is a log only when its first entry is durable. What is applied is.
async fn note_begun(consensus: Consensus, data: Arc<DataDir>, identity: Identity, tasks: TaskSet) {
    if identity.bootstrapped || consensus.applied().wait_for(|applied| applied.applied.is_some()).await.is_err() {
        return;
    }
    let saved = tasks.blocking(move || data.save(&Identity { bootstrapped: true, ..identity })).await;
    if let Some(Err(error)) = saved {
        tracing::warn!(%error, "the identity could not be updated, the next start tries again");
    }
}

fn background(
    settings: &watch::Receiver<Checked>,
    auto_compact: watch::Receiver<AutoCompact>,
    service: &Service,
    metrics: &Metrics,
    tasks: &TaskSet,
) {
    tasks.spawn_until_stop("tokens", auth::run(service.clone()));
    let wanted = settings.clone();
    let wanted = move || {
        let settings = wanted.borrow();
        let value_bytes_max = u64::try_from(settings.max_request_bytes).unwrap_or(u64::MAX);
        Replicated { quota_bytes: settings.quota_bytes, value_bytes_max }
    };
    tasks.spawn_until_stop("replicated settings", replicated::run(service.clone(), wanted));
    tasks.spawn_until_stop("automatic compaction", compactor::run(service.clone(), auto_compact));
    let watch = disk_watch::run(service.clone(), metrics.clone(), tasks.clone(), settings.clone());
    tasks.spawn_until_stop("disk watch", watch);
    tasks.spawn_until_stop("disk room", service::disk_room::run(service.clone()));
}

fn register_collectors(
    config: &Checked,
    registry: &mut Registry,
    metrics: &Metrics,
    service: &Service,
    consensus: &Consensus,
) {
    telemetry::process::register(registry);
    let serving = service.clone();
    telemetry::certificates::register(registry, move || {
        let ends = serving.certificates().ends;
        let first = |usage| {
            let of_usage = ends.iter().filter(|certificate| certificate.usage == usage);
            of_usage.filter_map(|certificate| u64::try_from(certificate.ends).ok()).min().unwrap_or_default()
        };
        CertificateEnds { server: first("server"), client_authorities: first("client-ca"), peer: first("peer") }
    });
    let lagging = service.clone();
    telemetry::watch::register(registry, move || lagging.watch_lag());
    let (known, others) = (service.clone(), consensus.clone());
    let facts = move || facts::of(&known, &others);
    telemetry::member::register(registry, metrics.peers.clone(), facts.clone());
    if config.etcd_metrics {
        telemetry::etcd::register(registry, metrics, service.header().member_id, facts);
    }
}

fn on_signal(kind: SignalKind) -> Result<Signal, NodeError> {
    signal(kind).map_err(io_error("wait for signals".to_owned(), ""))
}

/// What a port of this process allows.
fn listening(connections_max: usize) -> Limits {
    Limits {
        connections_max,
        streams_max: limits::STREAMS_MAX,
        head_bytes_max: limits::HEAD_BYTES_MAX,
        headers_max: limits::HEADERS_MAX,
        head_timeout: Duration::from_secs(limits::HEAD_TIMEOUT_S),
        idle_timeout: Duration::from_secs(limits::IDLE_TIMEOUT_S),
        stall_timeout: Duration::from_secs(limits::STALL_TIMEOUT_S),
    }
}

/// For the last lines of the audit log.
const AUDITING: Duration = Duration::from_secs(2);

/// Serves until SIGTERM or SIGINT (a second one ends the waiting), then ends everything in order.
async fn until_told(
    (listener, streams_max): (Listener, u32),
    state: Arc<api::State>,
    tasks: &TaskSet,
    within: Duration,
    consensus: &Consensus,
) -> Result<(), NodeError> {
    let (mut terminate, mut interrupt) = (on_signal(SignalKind::terminate())?, on_signal(SignalKind::interrupt())?);
    let closing = CancellationToken::new();
    // Connections have a task set of their own: they are drained while the rest still runs for them.
    let connections = TaskSet::new();
    let drain = within * DRAIN_PERCENT / 100;
    let handler = api::handler(state);
    let allowed = Limits { streams_max, ..listening(open_files::shares().clients) };
    let serving = listener.serve(handler, allowed, connections.clone(), closing.clone(), drain);
    let mut serving = Box::pin(async {
        if !serving.await {
            tracing::warn!("connections were cut whose requests did not end in time");
        }
    });
    let mut removed = false;
    tokio::select! {
        () = &mut serving => {}
        () = consensus.removed() => {
            tracing::error!("this member was removed from its cluster: shutting down");
            removed = true;
        }
        _ = terminate.recv() => tracing::info!("SIGTERM: shutting down"),
        _ = interrupt.recv() => tracing::info!("interrupted: shutting down"),
    }
    // While everything still runs: what comes meanwhile is forwarded to the new leader.
    consensus.leave().await;
    closing.cancel();
    // Waits and streams end at once; requests that write or read get their answer.
    tasks.stopping().cancel();
    let ended = async {
        tokio::select! {
            () = &mut serving => consensus.shutdown().await,
            // Then open requests wait for nothing, and are answered by the end of what they wait at.
            () = consensus.forsaken() => {
                consensus.shutdown().await;
                serving.await;
            }
        }
        tasks.stop(within).await
    };
    tokio::select! {
        ended = tokio::time::timeout(within, ended) => match ended {
            Ok(true) => tracing::info!("stopped"),
            Ok(false) | Err(_) => tracing::warn!("stopped with work left after {} s: nothing acknowledged is lost", within.as_secs()),
        },
        _ = interrupt.recv() => tracing::warn!("interrupted again: stopped with work left"),
    }
    if removed { Err(NodeError::Removed) } else { Ok(()) }
}
