//! The stages of a member's start, from binding its ports until Raft runs. `serve` calls them in the order of this
//! file, which is also the order in which errors are found.

pub mod backup_tasks;
pub(super) mod banner;
pub(super) mod holds;
pub(super) mod open_files;
pub(super) mod wiring;

use super::config::{Forming, Settings};
use super::data_dir::identity::{DataDir, Identity};
use super::data_dir::identity_scrub::IdentityFiles;
use super::data_dir::keys::MemberKeys;
use super::data_dir::stores::{self, Stores};
use super::data_dir::{autopilot_marker, departure, encryption, member_key};
use super::error::{NodeError, RECOVERY_TIMEOUT, io_error, setting_error};
use super::fatal;
use super::join::client::FormingClient;
use super::join::forming::{FormedCluster, form_or_join_cluster};
use super::join::secret::Secret;
use super::join::server::{Credentials, JoinHandler, NameAndUrls, RestoreState};
use super::join::{waiting, wrong_cluster};
use super::ports::certificates::PortTls;
use super::ports::monitoring::MetricsPort;
use super::ports::peer::{PeerPort, RunningPeerPort};
use super::recovery::recover::suggest_recover;
use super::recovery::restore_forming;
use super::recovery::restore_marker::RestoreMarker;
use super::tasks::announce_urls::{self, AdvertisedUrls};
use super::tasks::audit_writer;
use super::tasks::disk_watch;
use super::tasks::jwt_keys::{self, OidcKeyFetcher};
use super::tasks::systemd::SystemdNotifier;
use std::sync::Arc;
use tenure_backup::{Place, check_key_file};
use tenure_env::{Clock, Entropy, SystemClock, SystemEntropy, TaskSet, yield_if_background};
use tenure_net::tls::{MemberKey, MemberTls};
use tenure_net::{Listener, Port};
use tenure_peer::{PeerServer, PeerTransport, Settings as PeerSettings};
use tenure_raft::{Consensus, DiskStall, Groups, Incarnation, Options, Parts, has_had_entries};
use tenure_service::auth::jwt::OwnTokens;
use tenure_service::{Lessor, Watchers};
use tenure_storage::snapshot::SnapshotStore;
use tenure_telemetry::Metrics;
use tenure_watch::{Hub, HubOptions, Hubs, LateHistory};

pub(super) struct Ports {
    pub(super) client: Listener,
    pub(super) peer: PeerPort,
    pub(super) monitor: MetricsPort,
    /// The configuration with the client port's actual address.
    pub(super) config: Settings,
}

/// Binds all ports. This comes first, because a port in use is the most common mistake and nothing has to be undone
/// yet.
pub(super) async fn bind_ports(config: Settings) -> Result<Ports, NodeError> {
    let address = config.listen_client;
    let mut listener =
        Listener::bind(address).await.map_err(io_error(format!("listen on {address}"), "--listen-client"))?;
    for address in config.listen_client_too.clone() {
        let both = listener.also_bind(address, None).await;
        listener = both.map_err(io_error(format!("listen on {address}"), "--listen-client"))?;
    }
    for (name, address) in &config.listen_namespace {
        let both = listener.also_bind(*address, Some(Port(name.as_str().into()))).await;
        listener = both.map_err(io_error(format!("listen on {address} for {name}"), "--listen-namespace"))?;
    }
    let config = config.with_bound_port(listener.address());
    Ok(Ports {
        client: listener,
        peer: PeerPort::bind(&config).await?,
        monitor: MetricsPort::bind(&config).await?,
        config,
    })
}

/// What every later stage needs. It holds the lock on the data directory, so it must be dropped after all of them.
pub(super) struct Node {
    pub(super) config: Settings,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) entropy: Arc<dyn Entropy>,
    pub(super) metrics: Metrics,
    pub(super) tasks: TaskSet,
    pub(super) disk: DiskStall,
    keys: Arc<MemberKeys>,
    data: Arc<DataDir>,
}

pub(super) fn open_data_dir(config: Settings, metrics: Metrics) -> Result<Node, NodeError> {
    let mut data = DataDir::open(&config.data_dir)?;
    if data.has_unfinished_restore() {
        let problem = format!("a restore into {} was interrupted", config.data_dir.display());
        return Err(setting_error(format!("{problem}\nhint: delete that directory, and run the restore again")));
    }
    let keys = Arc::new(encryption::apply_settings(&mut data, &config)?);
    let data = Arc::new(data);
    // Without --join, an empty member would create a cluster of its own.
    if matches!(config.forming, Forming::Join(_) | Forming::Expect { .. })
        && departure::clear_if_departed(&data).map_err(io_error(format!("clear {}", config.data_dir.display()), ""))?
    {
        tracing::info!("this member was drained and removed, so it joins as a new member");
    }
    let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
    // A disk that stalls a write for longer than two election timeouts is too slow for a leader.
    let disk = DiskStall::new(clock.clone(), config.election_timeout.max * 2, config.disk_stall_abort);
    Ok(Node { config, clock, entropy: Arc::new(SystemEntropy), metrics, tasks: TaskSet::new(), disk, keys, data })
}

/// The opened files and backup location that the settings name.
pub(super) struct ConfiguredFiles {
    pub(super) tls: Option<PortTls>,
    pub(super) audit_log: Option<audit_writer::AuditWriter>,
    pub(super) own_tokens: Option<Arc<OwnTokens>>,
    pub(super) oidc_keys: Option<OidcKeyFetcher>,
    pub(super) backup_place: Option<Place>,
}

pub(super) async fn open_configured_files(
    Node { config, clock, data, .. }: &Node,
) -> Result<ConfiguredFiles, NodeError> {
    let tls = PortTls::load_for_client_port(config, data, clock.clone())?;
    let audit_log =
        config.audit.as_ref().map(|(target, _)| audit_writer::AuditWriter::open(target.clone())).transpose();
    let audit_log = audit_log.map_err(io_error("write the audit log".to_owned(), "--audit-log"))?;
    let own_tokens = config.auth_token.as_ref().map(jwt_keys::load_jwt_keys).transpose()?;
    let lookup = config
        .oidc
        .clone()
        .map(|oidc| OidcKeyFetcher::new(oidc, &config.oidc_scopes, &config.data_dir, clock.clone()))
        .transpose()?;
    let backup_place = config.backup.as_ref().map(|backup| Place::create(&backup.to)).transpose();
    let backup_place = backup_place.map_err(|error| setting_error(format!("--backup-to {error}")))?;
    let key_file = config.backup.as_ref().and_then(|backup| backup.key_file.as_ref());
    if let (Some(place), Some(file)) = (&backup_place, key_file) {
        check_key_file(file, place).await.map_err(|error| setting_error(format!("--backup-key-file {error}")))?;
    }
    Ok(ConfiguredFiles { tls, audit_log, own_tokens, oidc_keys: lookup, backup_place })
}

/// What the data directory records about this member.
pub(super) struct MemberRecords {
    pub(super) marker: Option<RestoreMarker>,
    pub(super) out_of_service: Option<String>,
    pub(super) identity: Identity,
}

pub(super) fn load_member_records(Node { config, entropy, data, .. }: &Node) -> Result<MemberRecords, NodeError> {
    Ok(MemberRecords {
        marker: RestoreMarker::load(data)?,
        out_of_service: wrong_cluster::load_out_of_service_reason(&config.data_dir, &config.forming)?,
        identity: data.load_or_create_identity(&**entropy)?,
    })
}

/// Everything needed to call other members and to answer them.
pub(super) struct PeerNetwork {
    pub(super) port: RunningPeerPort,
    pub(super) door: PeerServer,
    pub(super) reception: JoinHandler,
    pub(super) asker: FormingClient,
    pub(super) tls: Option<PortTls>,
    pub(super) key: Arc<MemberKey>,
    /// A random number that distinguishes this process from another one with a copy of its data directory.
    session: u64,
}

pub(super) fn open_peer_port(
    node: &Node,
    port: PeerPort,
    id: Identity,
    marker: Option<RestoreMarker>,
) -> Result<PeerNetwork, NodeError> {
    let Node { config, clock, entropy, metrics, tasks, data, .. } = node;
    let key = member_key::load_or_generate_key(&config.data_dir, &data.keyring)?;
    let tls = PortTls::load_for_peer_port(config, key.clone(), clock.clone())?;
    let member_tls = match &tls {
        Some(port) => MemberTls::from_ca_config(key.clone(), port.watch_config()),
        None => MemberTls::new(key.clone()).map_err(|error| setting_error(error.to_string()))?,
    };
    let is_by_authority = tls.is_some();
    let settings = PeerSettings {
        tls: member_tls.clone(),
        election_max: config.election_timeout.max,
        metrics: metrics.peers.clone(),
    };
    let secret = config.cluster_secret_file.as_deref().map(Secret::read).transpose()?;
    let asker = FormingClient {
        settings,
        clock: clock.clone(),
        entropy: entropy.clone(),
        secret: secret.clone(),
        invitation: config.join_token.clone(),
    };
    let at = NameAndUrls {
        name: config.name.clone(),
        peer_url: port.advertised_url(config, marker.as_ref().and_then(|marker| marker.voter_url(&config.name))),
        client_url: config.advertise_client.clone(),
    };
    let adoptable = !matches!(config.forming, Forming::Alone);
    let session = entropy.next_u64();
    let open_access = config.to_open_policy().access;
    let pass = Credentials {
        key: key.clone(),
        secret,
        uses_peer_ca: is_by_authority,
        open_access,
        clock: clock.clone(),
        session,
    };
    let restore = RestoreState::new(marker, matches!(config.forming, Forming::Static(_)));
    let reception = JoinHandler::new(data.clone(), id, at, pass, adoptable, restore, tasks.clone());
    let door = PeerServer::new(reception.to_peer_callback(), member_tls.clone(), clock.clone(), metrics.peers.clone());
    let port = port.serve(door.clone(), &member_tls);
    Ok(PeerNetwork { port, door, reception, asker, tls, key, session })
}

/// This member's cluster identity, with its opened log and snapshots.
pub(super) struct JoinedMember {
    formed: FormedCluster,
    stores: Stores,
    has_log: bool,
}

/// Waits until this member belongs to a cluster. Meanwhile `listener` only reports that the process is alive.
pub(super) async fn wait_for_cluster(
    node: &Node,
    peers: &PeerNetwork,
    listener: &Listener,
    supervisor: &SystemdNotifier,
) -> Result<JoinedMember, NodeError> {
    let Node { config, clock, metrics, tasks, disk, data, .. } = node;
    let PeerNetwork { reception, asker, .. } = peers;
    // This may change the log and the snapshots, so they are opened afterwards.
    let settled = restore_forming::found_or_join_restored_cluster(config, reception, asker);
    supervisor.report_ready_if_slow(waiting::serve_while_forming(listener, tasks, settled)).await?;
    let stores = stores::open(data, config.shares.group_0, clock, metrics, disk).map_err(|error| match error {
        NodeError::Log(error) => NodeError::Log(suggest_recover(error, config)),
        error => error,
    })?;
    let has_log = has_had_entries(&stores.recovered);
    if reception.identity().bootstrapped && !has_log {
        return Err(NodeError::LogLost);
    }
    let formed = Box::pin(form_or_join_cluster(&config.forming, &stores.recovered, reception, asker));
    let formed = supervisor.report_ready_if_slow(waiting::serve_while_forming(listener, tasks, formed)).await?;
    Ok(JoinedMember { formed, stores, has_log })
}

/// A running Raft, and what it publishes to.
pub(super) struct RunningRaft {
    /// Group 0.
    pub(super) consensus: Consensus,
    pub(super) groups: Groups,
    pub(super) transport: PeerTransport,
    pub(super) snapshots: SnapshotStore,
    pub(super) lessor: Arc<Lessor>,
    pub(super) hubs: Hubs,
    pub(super) identity: Identity,
    /// Whether this start founded a cluster of one.
    pub(super) founds_alone: bool,
    /// Whether this start formed a cluster with other new members.
    pub(super) forms_with_others: bool,
}

/// Starts Raft and accepts traffic from other members. A single member also waits until it has applied its log.
pub(super) async fn start_raft(
    node: &Node,
    peers: &PeerNetwork,
    joined: JoinedMember,
) -> Result<RunningRaft, NodeError> {
    let Node { config, clock, entropy, metrics, tasks, data, .. } = node;
    let PeerNetwork { port, door, reception, asker, key, session, .. } = peers;
    let JoinedMember { formed: FormedCluster { identity, members }, stores, has_log } = joined;
    let history = Arc::new(LateHistory::default());
    let hub_options = HubOptions::from_shares(config.shares.group_0);
    let hubs = Hubs::new(Hub::new(history.clone(), hub_options, tasks.clone(), metrics.clone()));
    let lessor = Arc::new(Lessor::new(clock.clone()));
    let snapshots = stores.snapshots.clone();
    let transport = PeerTransport::new(asker.settings.clone(), clock.clone(), entropy.clone());
    let me = tenure_peer::Identity {
        cluster_id: identity.cluster_id,
        node_id: identity.node_id,
        incarnation: identity.incarnation.into(),
    };
    let parts = Parts {
        wal: stores.wal,
        recovered: stores.recovered,
        snapshots: stores.snapshots,
        new_store: stores.new_store,
        machine: build_machine_options(config),
        transport: Arc::new(transport.clone()),
        publisher: Arc::new(Watchers { hubs: hubs.clone(), lessor: lessor.clone() }),
        clock: clock.clone(),
        metrics: metrics.clone(),
        tasks: tasks.clone(),
        fatal: fatal::build_fault_handler(),
    };
    let met = match member_key::Met::load(&config.data_dir) {
        // The log has the members too.
        Err(error) if has_log => {
            tracing::error!(%error, "starting without the file `peers`");
            member_key::Met::default()
        }
        met => met?,
    };
    // Raft's own transport gets its identity only once no other process is known to have it.
    let fetch_transport = transport.with_own_connections();
    fetch_transport.set_identity(me, met.parse_introduction());
    let options = build_raft_options(config, &identity, node.disk.clone());
    let started = Consensus::start_with_fetch_transport(options, parts, &fetch_transport).await;
    fetch_transport.shutdown().await;
    let consensus = started?;
    port.require_bound_unless_alone(&consensus)?;
    asker.reject_duplicate_process(&consensus, identity.node_id, *session).await?;
    transport.set_identity(me, met.parse_introduction());
    history.set(consensus.reader());
    tasks.spawn("watch hub", hubs.default_hub().clone().run());
    let founds_alone = members.as_ref().is_some_and(|members| members.len() == 1);
    let forms_with_others = members.is_some() && !founds_alone || reception.was_adopted();
    if let Some(members) = members.filter(|_| !has_log) {
        if config.starts_autopilot {
            let action = format!("write to {}", config.data_dir.display());
            autopilot_marker::create(&config.data_dir).map_err(io_error(action, "--data-dir"))?;
        }
        consensus.membership().bootstrap(members).await?;
    }
    let groups = Groups::new(consensus.clone());
    let mut known_keys = met.known_member_keys();
    // A member that has lost its membership and knows no key at all would admit every caller.
    known_keys.0.extend(consensus.repairs().lacks_entries().then(|| key.hash()));
    door.start_admitting(me, known_keys, Arc::new(groups.clone()));
    let record_keys = member_key::record_member_keys(consensus.clone(), config.data_dir.clone(), met, tasks.clone());
    tasks.spawn_until_stop("members' keys", record_keys);
    let files = IdentityFiles { data: Arc::downgrade(data), key: key.clone(), keys: node.keys.clone() };
    consensus.repairs().other_files.get_or_init(|| Arc::new(files));
    reception.accept_joins(consensus.clone());
    let advertised = AdvertisedUrls::new(config, reception.own_card());
    let announced = announce_urls::announce_urls(consensus.clone(), identity.clone(), advertised, asker.clone());
    tasks.spawn_until_stop("own addresses", announced);
    let own = Incarnation::from_key_hash(key.hash());
    tasks.spawn_until_stop("own key", member_key::register_member_key(consensus.clone(), identity.node_id, own));
    tasks.spawn_until_stop(
        "identity",
        mark_bootstrapped(consensus.clone(), data.clone(), identity.clone(), tasks.clone()),
    );
    // With other members, recovery needs a leader, so the start goes on and this member reports that it is not ready.
    let is_alone = consensus.roster().list().len() == 1 && !consensus.repairs().lacks_entries();
    if (founds_alone || is_alone) && !consensus.wait_recovered(RECOVERY_TIMEOUT).await {
        return Err(NodeError::NotRecovered);
    }
    Ok(RunningRaft { consensus, groups, transport, snapshots, lessor, hubs, identity, founds_alone, forms_with_others })
}

pub(super) fn build_machine_options(config: &Settings) -> tenure_machine::Options {
    tenure_machine::Options {
        value_cache_bytes: config.value_cache_bytes,
        give_way: yield_if_background,
        ..tenure_machine::Options::default()
    }
}

pub(super) fn build_raft_options(config: &Settings, identity: &Identity, disk: DiskStall) -> Options {
    // The log reaches back two snapshots, which must leave a small disk room for the data.
    const SNAPSHOT_LOGS_PER_DISK: u64 = 16;
    let scale = |space| disk_watch::scale_to_disk(space, config.snapshot_bytes, SNAPSHOT_LOGS_PER_DISK);
    Options {
        cluster_id: identity.cluster_id,
        heartbeat: config.heartbeat,
        election_min: config.election_timeout.min,
        election_max: config.election_timeout.max,
        snapshot_log_bytes: disk_watch::read_disk_space(&config.data_dir).map_or(config.snapshot_bytes, scale),
        disk: Some(disk),
        ..Options::new(identity.node_id)
    }
}

/// Records in the identity that there is a log. It waits for an entry to be applied, which proves it durable.
async fn mark_bootstrapped(consensus: Consensus, data: Arc<DataDir>, identity: Identity, tasks: TaskSet) {
    let mut progress = consensus.reads().watch_applied();
    if identity.bootstrapped || progress.wait_for(|progress| progress.applied.is_some()).await.is_err() {
        return;
    }
    let saved = tasks.run_blocking(move || data.save(&Identity { bootstrapped: true, ..identity })).await;
    if let Some(Err(error)) = saved {
        tracing::warn!(%error, "could not update the identity file; the next start will retry");
    }
}
