//! The parsed settings that a member runs with. This module must not know where their texts came from.

use super::{
    AuditTarget, AutoCompact, Backup, Config, ConfigError, ElectionTimeout, Forming, LogFormat, MetricsAddress, Oidc,
    OwnTokenFiles, RootPassword, SettingsParser, ShownSetting, Tls, TlsMode,
};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use tenure_model::limits::memory_shares::MemoryShares;
use tenure_net::Proxies;
use tenure_net::tls::{ClientAuth, Naming, ServerFiles};
use tenure_service::Invitation;
use tenure_service::audit::AuditOptions;
use tenure_service::auth::{OpenAccess, OpenPolicy};

/// Settings that have been parsed and agree with each other.
#[derive(Debug, Clone)]
pub struct Settings {
    pub(crate) name: String,
    pub(crate) data_dir: PathBuf,
    pub(crate) key_files: crate::KeyFiles,
    pub(crate) listen_client: SocketAddr,
    /// Additional client addresses.
    pub(crate) listen_client_too: Vec<SocketAddr>,
    /// Client addresses that each serve a single namespace.
    pub(crate) listen_namespace: Vec<(String, SocketAddr)>,
    pub(crate) namespace_domain: Option<String>,
    pub(crate) streams_max: u32,
    /// The advertised client URL. Defaults to `listen_client`.
    pub(crate) advertise_client: String,
    /// Whether `advertise-client` was set explicitly.
    pub(crate) advertise_client_set: bool,
    /// `None` if the client port does not use TLS.
    pub(crate) tls: Option<Tls>,
    pub(crate) client_naming: Naming,
    pub(crate) proxies: Proxies,
    /// A separate port for health checks and metrics only.
    pub(crate) listen_metrics: Option<MetricsAddress>,
    pub(crate) listen_peer: SocketAddr,
    /// Whether `listen-peer` was set explicitly. If so, failing to bind it is fatal.
    pub(crate) listen_peer_set: bool,
    /// The advertised peer URL. Empty if it is derived from the bound address.
    pub(crate) advertise_peer: String,
    pub(crate) forming: Forming,
    /// Whether this member turns autopilot on if it creates a cluster.
    pub(crate) starts_autopilot: bool,
    /// Empty if the member has none.
    pub(crate) zone: String,
    /// The certificate files of the peer port. `None` if members authenticate each other by their keys alone.
    pub(crate) peer_tls: Option<ServerFiles>,
    pub(crate) join_token: Option<(String, Invitation)>,
    pub(crate) cluster_secret_file: Option<PathBuf>,
    pub(crate) quota_bytes: u64,
    pub(crate) auto_compact: AutoCompact,
    pub(crate) auto_compact_min_age: Duration,
    pub(crate) txn_ops_max: usize,
    pub(crate) snapshot_bytes: u64,
    /// `None` selects the limit of the host, the cgroup or `ulimit`, and 0 none.
    pub(crate) memory_limit: Option<u64>,
    pub(crate) shares: MemoryShares,
    pub(crate) value_cache_bytes: u64,
    pub(crate) admission_bytes: u64,
    pub(crate) heartbeat: Duration,
    pub(crate) election_timeout: ElectionTimeout,
    pub(crate) max_request_bytes: usize,
    /// `None` selects the default, which depends on the disk's size.
    pub(crate) disk_reserve_bytes: Option<u64>,
    /// How long a disk write may stall before the process exits. `None` means no limit.
    pub(crate) disk_stall_abort: Option<Duration>,
    pub(crate) watch_progress_notify_interval: Duration,
    pub(crate) initial_root_password: Option<RootPassword>,
    pub(crate) allows_open_access: bool,
    pub(crate) auth_token_ttl: Duration,
    pub(crate) auth_token: Option<OwnTokenFiles>,
    pub(crate) oidc: Option<Oidc>,
    pub(crate) oidc_scopes: Vec<String>,
    pub(crate) password_min_length: usize,
    pub(crate) password_retry_delay: Duration,
    pub(crate) shutdown_timeout: Duration,
    pub(crate) log_format: LogFormat,
    /// Directives `[target=]level`, separated by commas.
    pub(crate) log_level: String,
    pub(crate) cors_origin: Vec<String>,
    pub(crate) etcd_metrics: bool,
    /// Where the audit log goes, and what it records.
    pub(crate) audit: Option<(AuditTarget, AuditOptions)>,
    pub(crate) backup: Option<Backup>,
    /// The settings file that was read.
    pub(crate) file: Option<PathBuf>,
    /// Every key with its effective value and source.
    pub shown: Vec<ShownSetting>,
    pub warnings: Vec<String>,
}

impl Settings {
    /// Parses and cross-checks every setting.
    pub fn from_config(config: &Config) -> Result<Self, ConfigError> {
        let mut parser = SettingsParser { config, problems: Vec::new() };
        let settings = parser.parse_all();
        if parser.problems.is_empty() { Ok(settings) } else { Err(ConfigError { problems: parser.problems }) }
    }

    pub(crate) fn to_open_policy(&self) -> OpenPolicy {
        let required_tls = self.tls.as_ref().filter(|tls| tls.mode == TlsMode::Require);
        let requires_certificate = required_tls.is_some_and(|tls| tls.files.client_auth == ClientAuth::Required);
        let access = match (requires_certificate, self.allows_open_access) {
            (true, _) => OpenAccess::Certified,
            (false, true) => OpenAccess::Anybody,
            (false, false) => OpenAccess::Loopback,
        };
        let namespace_addresses = self.listen_namespace.iter().map(|(_, address)| address);
        let addresses = || [&self.listen_client].into_iter().chain(&self.listen_client_too);
        let loopback = addresses().find(|address| address.ip().is_loopback() || address.ip().is_unspecified());
        OpenPolicy {
            access,
            is_exposed: addresses().chain(namespace_addresses).any(|address| !address.ip().is_loopback())
                || !self.proxies.is_empty(),
            loopback_port: loopback.map(SocketAddr::port),
            requires_tls: required_tls.is_some(),
            has_initial_root_password: self.initial_root_password.is_some(),
        }
    }

    /// Replaces client port 0 with the port that was actually bound, also in the default advertised URL.
    pub(crate) fn with_bound_port(mut self, address: SocketAddr) -> Self {
        let scheme = Tls::url_scheme(self.tls.as_ref());
        if self.listen_client.port() == 0 && self.advertise_client == format!("{scheme}://{}", self.listen_client) {
            self.advertise_client = format!("{scheme}://{}", SocketAddr::new(self.listen_client.ip(), address.port()));
            let shown = self.shown.iter_mut().filter(|shown| shown.name == "advertise-client");
            shown.for_each(|shown| shown.value.clone_from(&self.advertise_client));
        }
        if self.listen_client.port() == 0 {
            self.listen_client.set_port(address.port());
        }
        self
    }
}
