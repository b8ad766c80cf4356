//! The composition root: the validated configuration, the wiring of one member, and its startup and shutdown order.
//! Each lower crate receives its own `Options`, and only this crate knows all of them. It must not know the command
//! line.
//!
//! Startup: lock and identity, log, snapshots, consensus (which restores the state machine), then the client port is
//! served. Shutdown: leadership is transferred, the port closes, waits and streams end, other open requests get time to
//! finish, the log closes.

pub mod config;
mod data_dir;
pub mod doctor;
mod error;
mod fatal;
mod join;
mod metrics_scrape;
mod ports;
pub mod recovery;
mod reporter;
pub mod start;
mod tasks;
mod vitals;

pub use data_dir::identity;
pub use data_dir::keys::{KeyError, KeyFiles};
pub(crate) use error::NodeError;
pub use recovery::restore_parts;
pub use recovery::{backups, recover, restore};
pub use tasks::{reload, rescue};

use config::Settings;
use error::io_error;
use futures_util::FutureExt;
use ports::certificates::PortTls;
use start::Node;
use start::banner::print_banner;
use start::holds::settle_holds;
use std::sync::Arc;
use std::time::Duration;
use tasks::reload::ReadSettings;
use tasks::systemd::SystemdNotifier;
use tenure_env::{TaskSet, set_timer_grid};
use tenure_model::limits::memory_shares::MemoryShares;
use tenure_net::{Limits, Listener, PortShare};
use tenure_raft::Groups;
use tenure_telemetry::{LogControl, Metrics, Registry};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio_util::sync::CancellationToken;

/// The share of the shutdown timeout that open requests may take. It must exceed `RELAY_DRAIN_PERCENT`.
const DRAIN_PERCENT: u32 = 60;
/// How long the audit log may take to write its last lines.
const AUDIT_FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

fn log_format(config: &Settings) -> tenure_telemetry::LogFormat {
    match config.log_format {
        config::LogFormat::Auto => tenure_telemetry::LogFormat::Auto,
        config::LogFormat::Text => tenure_telemetry::LogFormat::Text,
        config::LogFormat::Json => tenure_telemetry::LogFormat::Json,
    }
}

/// Runs one member until it is told to stop. `reread` is called on every SIGHUP.
///
/// # Errors
/// If it cannot start. Once it serves, a storage fault ends the process instead.
pub fn run(config: Settings, reread: ReadSettings) -> Result<(), NodeError> {
    let logs = tenure_telemetry::logs::install(log_format(&config), &config.log_level);
    let logs = logs.map_err(|error| NodeError::Setting(error.to_string()))?;
    for warning in config.warnings.iter().chain(&config.find_likely_mistakes()) {
        tracing::warn!("{warning}");
    }
    data_dir::permissions::make_new_files_private();
    start::open_files::raise_limit();
    let config = config.fit_into_memory();
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(choose_worker_count(std::env::var_os("TOKIO_WORKER_THREADS").as_deref(), cores, &config.shares))
        .enable_all()
        .thread_name("tenure")
        .build()
        .map_err(io_error("start the runtime".to_owned(), ""))?;
    let result = runtime.block_on(serve(config, reread, logs));
    runtime.shutdown_timeout(Duration::from_secs(1));
    result
}

/// Returns the number in `TOKIO_WORKER_THREADS`, or the default. Tokio itself would panic on a bad value.
fn choose_worker_count(variable: Option<&std::ffi::OsStr>, cores: usize, shares: &MemoryShares) -> usize {
    const WORKERS_MAX: usize = 512;
    if let Some(text) = variable.filter(|text| !text.is_empty()) {
        match text.to_str().and_then(|text| text.parse().ok()) {
            Some(count @ 1..=WORKERS_MAX) => return count,
            _ => tracing::warn!(
                "TOKIO_WORKER_THREADS={text:?} is ignored: set it to a number from 1 to {WORKERS_MAX}, or unset it"
            ),
        }
    }
    // Leave one core to the log writer and the kernel. On two cores, one worker uses 20 to 25 percent less CPU time per
    // put than two workers, which keep waking each other. Each worker also needs memory of its own.
    (cores - 1).min(shares.workers_max).max(1)
}

/// The results of the stages are dropped in reverse order, so `node` releases the data directory's lock last.
async fn serve(config: Settings, reread: ReadSettings, logs: LogControl) -> Result<(), NodeError> {
    // From here on SIGHUP does not end the process. It is handled once there is something to reload.
    let hangup = listen_for_signal(SignalKind::hangup())?;
    data_dir::etcd_dir::refuse_new_store_in_place_of_etcd(&config)?;
    set_timer_grid(config.heartbeat);
    let ports = start::bind_ports(config).await?;
    let mut registry = Registry::default();
    let node = start::open_data_dir(ports.config, Metrics::new(&mut registry))?;
    let Node { config, tasks, .. } = &node;
    let files = start::open_configured_files(&node).await?;
    let listener =
        ports.client.with_tls(files.tls.as_ref().map(PortTls::to_server_tls)).with_proxies(config.proxies.clone());
    let monitor = ports.monitor.with_tls(files.tls.as_ref().map(PortTls::to_server_tls));
    let records = start::load_member_records(&node)?;
    let supervisor = SystemdNotifier::start(tasks).await;
    let mut peers = start::open_peer_port(&node, ports.peer, records.identity, records.marker)?;
    let joined = start::wait_for_cluster(&node, &peers, &listener, &supervisor).await?;
    let raft = start::start_raft(&node, &peers, joined).await?;

    let services = start::wiring::start_service(&node, &files, &peers, &raft, records.out_of_service);
    let mut background = start::wiring::start_background_tasks(&node, files, &mut peers, &raft, services, logs);
    let obstacles = start::wiring::start_checking_files(&node, reread.clone(), &mut background.reload);
    let (consensus, address) = (&raft.consensus, listener.address());
    let state = start::wiring::build_api_state(&node, consensus, &background.reload, obstacles, registry, address);
    tasks.spawn_until_stop("sampler", tasks::sampler::run(state.clone(), node.metrics.clone()));
    tasks.spawn_until_stop("reload", tasks::reload::reload_on_sighup(hangup, reread, background.reload));
    print_banner(
        config,
        &listener,
        &state.service,
        &raft.consensus,
        log_format(config).is_json(),
        node.clock.wall_ms(),
    );
    tasks.spawn("supervisor", supervisor.report_ready_and_stopping(state.service.clone()));
    tasks.spawn_until_stop(
        "rescue",
        tasks::rescue::serve_password_reset(config.data_dir.clone(), state.service.clone()),
    );
    let service = state.service.clone();
    let handlers = tenure_api::Handlers::new(state, Arc::new(start::wiring::start_relay(&node, &raft)));
    peers.door.set_relay_handler(handlers.for_relayed_requests());
    monitor.serve(&handlers, tasks);

    let listener = listener.with_disconnect_token(background.disconnect);
    let (shares, extra) = (config.shares, service.memory().extra_slots());
    let overload = Arc::clone(service.delays().overload());
    tasks.spawn_until_stop("backlog watch", tenure_net::watch_backlog(Arc::clone(&overload)));
    let share = PortShare { connections: shares.connections, requests: shares.requests, extra, overload };
    let listener = listener.with_share(share);
    let access = Box::pin(settle_holds(config, &service, &raft.consensus));
    let result = serve_until_stopped(&node, listener, handlers, &raft.groups, access).await;
    if matches!(result, Err(NodeError::Removed))
        && service.autopilot().is_leaving()
        && let Err(error) = data_dir::departure::mark_departed(&config.data_dir)
    {
        tracing::warn!(%error, "could not mark the data directory as removed: empty it before this member joins again");
    }
    raft.transport.shutdown().await;
    peers.port.shut_down().await;
    background.audit_tasks.stop(AUDIT_FLUSH_TIMEOUT).await;
    result
}

fn listen_for_signal(kind: SignalKind) -> Result<Signal, NodeError> {
    signal(kind).map_err(io_error("wait for signals".to_owned(), ""))
}

/// Serves until SIGTERM or SIGINT, or until `access` fails, then shuts down in order. A further SIGINT stops waiting
/// for the shutdown.
async fn serve_until_stopped(
    node: &Node,
    listener: Listener,
    handlers: tenure_api::Handlers,
    groups: &Groups,
    access: impl Future<Output = Result<(), NodeError>>,
) -> Result<(), NodeError> {
    let (tasks, within) = (&node.tasks, node.config.shutdown_timeout);
    let (mut terminate, mut interrupt) =
        (listen_for_signal(SignalKind::terminate())?, listen_for_signal(SignalKind::interrupt())?);
    let closing = CancellationToken::new();
    // Connections have their own task set, so they can drain while the tasks that they depend on still run.
    let connections = TaskSet::new();
    let drain = within * DRAIN_PERCENT / 100;
    let handler = handlers.for_clients();
    let allowed = Limits {
        streams_max: node.config.streams_max,
        ..ports::limits::build_limits(start::open_files::connection_limits().clients)
    };
    let serving = listener.serve(handler, allowed, connections.clone(), closing.clone(), drain);
    let mut serving = Box::pin(async {
        if !serving.await {
            tracing::warn!("closed connections whose requests did not finish in time");
        }
    });
    let mut result = Ok(());
    tokio::select! {
        () = &mut serving => {}
        () = groups.cluster().roster().wait_until_removed() => {
            tracing::error!("this member was removed from its cluster: shutting down");
            result = Err(NodeError::Removed);
        }
        Err(refusal) = access => result = Err(refusal),
        _ = terminate.recv() => tracing::info!("SIGTERM: shutting down"),
        _ = interrupt.recv() => tracing::info!("interrupted: shutting down"),
    }
    // Resign while everything still runs, so that incoming requests are forwarded to the new leader.
    groups.resign().await;
    closing.cancel();
    // Waits and streams end at once, unless they are relayed. Reads and writes in progress still get their responses.
    tasks.stopping().cancel();
    let ended = async {
        let drained = CancellationToken::new();
        tokio::join!(serving.map(|()| drained.cancel()), groups.shut_down_when(&drained));
        tasks.stop(within).await
    };
    tokio::select! {
        ended = tokio::time::timeout(within, ended) => match ended {
            Ok(true) => tracing::info!("stopped"),
            Ok(false) | Err(_) => {
                tracing::warn!(
                    "stopped with unfinished work after {} s: no acknowledged write is lost",
                    within.as_secs()
                );
            }
        },
        _ = interrupt.recv() => tracing::warn!("interrupted again: stopped with unfinished work"),
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_limit_lowers_only_the_default_number_of_workers() {
        let choose = |variable: Option<&str>, cores, limit_mib: u64| {
            choose_worker_count(variable.map(AsRef::as_ref), cores, &MemoryShares::for_limit(limit_mib << 20))
        };
        assert_eq!([64, 256, 1024, 65_536].map(|limit_mib| choose(None, 32, limit_mib)), [1, 2, 8, 31]);
        assert_eq!(choose(None, 1, 65_536), 1);
        assert_eq!(choose(Some("16"), 32, 256), 16);
    }
}
