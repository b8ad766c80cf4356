//! The checked settings of the public API. A member runs with `Settings`, which can grow.

use crate::net::Proxies;
use crate::net::tls::{Naming, ServerFiles};
use crate::node::config::{
    AutoCompact, Backup, Config, ConfigError, ElectionTimeout, Forming, LogFormat, MetricsAddress, Oidc, OwnTokenFiles,
    Settings, ShownSetting, Tls,
};
use crate::node::{AuditTarget, NodeError, run_with_settings};
use crate::service::Invitation;
use crate::service::audit::AuditOptions;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Defines the struct, and its conversions from and to `Settings`, which has the same fields and more.
macro_rules! with_conversions {
    ($(#[$attribute:meta])* pub struct $name:ident { $($(#[$doc:meta])* pub $field:ident: $type:ty,)* }) => {
        $(#[$attribute])*
        pub struct $name { $($(#[$doc])* pub $field: $type,)* }

        impl $name {
            fn from_settings(settings: Settings) -> Self {
                Self { $($field: settings.$field,)* }
            }

            /// The settings that this type has no field for come from `shown`.
            fn into_settings(self) -> Settings {
                let others = Settings::from_shown(&self.shown);
                Settings { $($field: self.$field,)* ..others }
            }
        }
    };
}

with_conversions! {
    /// Settings that have been parsed and agree with each other.
    #[derive(Debug, Clone)]
    pub struct Checked {
        pub name: String,
        pub data_dir: PathBuf,
        pub listen_client: SocketAddr,
        /// Additional client addresses.
        pub listen_client_too: Vec<SocketAddr>,
        /// Client addresses that each serve a single namespace.
        pub listen_namespace: Vec<(String, SocketAddr)>,
        pub namespace_domain: Option<String>,
        pub streams_max: u32,
        /// The advertised client URL. Defaults to `listen_client`.
        pub advertise_client: String,
        /// Whether `advertise-client` was set explicitly.
        pub advertise_client_set: bool,
        /// `None` if the client port does not use TLS.
        pub tls: Option<Tls>,
        pub client_naming: Naming,
        pub proxies: Proxies,
        /// A separate port for health checks and metrics only.
        pub listen_metrics: Option<MetricsAddress>,
        pub listen_peer: SocketAddr,
        /// Whether `listen-peer` was set explicitly. If so, failing to bind it is fatal.
        pub listen_peer_set: bool,
        /// The advertised peer URL. Empty if it is derived from the bound address.
        pub advertise_peer: String,
        pub forming: Forming,
        /// The certificate files of the peer port. `None` if members authenticate each other by their keys alone.
        pub peer_tls: Option<ServerFiles>,
        pub join_token: Option<(String, Invitation)>,
        pub cluster_secret_file: Option<PathBuf>,
        pub quota_bytes: u64,
        pub auto_compact: AutoCompact,
        pub snapshot_bytes: u64,
        pub value_cache_bytes: u64,
        pub admission_bytes: u64,
        pub heartbeat: Duration,
        pub election_timeout: ElectionTimeout,
        pub max_request_bytes: usize,
        /// `None` selects the default, which depends on the disk's size.
        pub disk_reserve_bytes: Option<u64>,
        /// How long a disk write may stall before the process exits. `None` means no limit.
        pub disk_stall_abort: Option<Duration>,
        pub watch_progress_notify_interval: Duration,
        pub auth_token_ttl: Duration,
        pub auth_token: Option<OwnTokenFiles>,
        pub oidc: Option<Oidc>,
        pub shutdown_timeout: Duration,
        pub log_format: LogFormat,
        /// Directives `[target=]level`, separated by commas.
        pub log_level: String,
        pub cors_origin: Vec<String>,
        pub etcd_metrics: bool,
        /// Where the audit log goes, and what it records.
        pub audit: Option<(AuditTarget, AuditOptions)>,
        pub backup: Option<Backup>,
        /// Every key with its effective value and source.
        pub shown: Vec<ShownSetting>,
        /// The file that was read, if any.
        pub file: Option<PathBuf>,
        pub warnings: Vec<String>,
    }
}

/// Reads the settings again from the same sources as at startup.
pub type Reread = Box<dyn Fn() -> Result<Checked, ConfigError> + Send + Sync>;

impl Config {
    /// Parses and cross-checks every setting.
    pub fn check(self) -> Result<Checked, ConfigError> {
        Settings::from_config(&self).map(Checked::from_settings)
    }
}

impl Checked {
    /// Replaces client port 0 with the port that was actually bound, also in the default advertised URL.
    #[must_use]
    pub fn with_bound_port(self, address: SocketAddr) -> Self {
        Self::from_settings(self.into_settings().with_bound_port(address))
    }

    /// Describes each doubtful setting. This looks at the files of this host.
    #[must_use]
    pub fn find_likely_mistakes(&self) -> Vec<String> {
        self.clone().into_settings().find_likely_mistakes()
    }
}

/// Runs one member until it is told to stop.
///
/// # Errors
/// If it cannot start. Once it serves, a storage fault ends the process instead.
pub fn run(config: Checked, reread: Reread) -> Result<(), NodeError> {
    run_with_settings(config.into_settings(), Box::new(move || reread().map(Checked::into_settings)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::config::Layers;

    #[test]
    fn changed_fields_and_settings_without_a_field_reach_the_member() {
        let flags = [("password-min-length".to_owned(), "14".to_owned())].into();
        let checked = Config::from_layers(Layers { flags, ..Layers::default() }).unwrap().check().unwrap();
        let settings = Checked { quota_bytes: 7, ..checked }.into_settings();
        assert_eq!((settings.password_min_length, settings.quota_bytes), (14, 7));
    }
}
