//! A member's settings: one table of keys, four layers and one validation step.
//!
//! Precedence: flag > environment (`TENURE_…`) > file (TOML) > default. Each value remembers its source. `Config` holds
//! the values as text. They are parsed once into `Settings`, which the rest of the process reads. Unknown keys are
//! rejected with a suggestion. This module must not know the command-line library, and must not read the environment or
//! a terminal itself.

mod address;
mod environment;
mod etcd;
mod jwt;
mod keys;
pub(super) mod memory;
pub mod parse;
pub(super) mod secret_files;
pub(crate) mod settings;
#[cfg(test)]
mod tests;
mod tls;
mod warnings;

pub use environment::env_name;
pub use etcd::etcd_flags;
pub(crate) use jwt::{Oidc, OwnTokenFiles};
pub use keys::KEYS;
pub(crate) use keys::KeyDef;
pub use settings::Settings;
pub(crate) use tls::{Tls, TlsMode};

use super::data_dir::identity;
use super::tasks::audit_writer::Target as AuditTarget;
use crate::data_dir::keys::reject_key_as_path;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tenure_backup::Retention;
use tenure_env::{parse_duration, parse_lifetime};
use tenure_model::limits;
use tenure_model::limits::memory_shares::MemoryShares;
use tenure_net::Proxies;
use tenure_net::tls::Naming;
use tenure_service::audit::{AuditOptions, AuditedReads};
use thiserror::Error;

/// Read when it exists and no other file is named.
pub(crate) const DEFAULT_FILE: &str = "/etc/tenure/tenure.toml";
const PASSWORD_DELAY_MAX: Duration = Duration::from_secs(60);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Source {
    Default,
    File,
    Env,
    Flag,
}

impl Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Default => "default",
            Self::File => "file",
            Self::Env => "env",
            Self::Flag => "flag",
        })
    }
}

/// One effective setting as `/v1/config` and `tenure config show` present it: secrets are masked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ShownSetting {
    pub name: &'static str,
    pub value: String,
    pub source: Source,
}

#[derive(Debug, Clone)]
pub struct ConfigFile {
    pub path: PathBuf,
    pub text: String,
}

/// The raw layers, before they are parsed.
#[derive(Debug, Clone, Default)]
pub struct Layers {
    /// Command-line flags as typed, by key name.
    pub flags: BTreeMap<String, String>,
    /// The process's environment. Only the variables of Tenure, etcd and etcd's images are read.
    pub env: BTreeMap<String, String>,
    pub file: Option<ConfigFile>,
}

impl Layers {
    /// Collects the layers. Reads the named file, or else `DEFAULT_FILE` if it exists.
    pub fn gather(
        flags: BTreeMap<String, String>,
        env: BTreeMap<String, String>,
        named: Option<&Path>,
    ) -> Result<Self, ConfigError> {
        let path = named.unwrap_or(Path::new(DEFAULT_FILE));
        let file = match tenure_env::read_small_text(path) {
            Ok(text) => Some(ConfigFile { path: path.to_owned(), text }),
            Err(error) if named.is_none() && error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => return Err(ConfigError::from_problem(format!("{}: {error}", path.display()))),
        };
        Ok(Self { flags, env, file })
    }
}

/// All the problems found in the settings, not just the first.
#[derive(Debug, Clone, Error, PartialEq, Eq)]
#[error("{}", problems.join("\n"))]
pub struct ConfigError {
    pub problems: Vec<String>,
}

impl ConfigError {
    fn from_problem(problem: String) -> Self {
        Self { problems: vec![problem] }
    }
}

#[derive(Debug, Clone)]
struct Setting {
    text: String,
    source: Source,
}

/// The layered settings, as text.
#[derive(Debug, Clone)]
pub struct Config {
    settings: BTreeMap<&'static str, Setting>,
    file: Option<PathBuf>,
    /// From `ETCD_ROOT_PASSWORD`. It is no setting, so that nothing shows it.
    root_password: Option<RootPassword>,
    /// Likely mistakes that are not errors, such as a misspelled environment variable.
    pub warnings: Vec<String>,
}

impl Config {
    pub fn from_layers(mut layers: Layers) -> Result<Self, ConfigError> {
        let mut settings: BTreeMap<&'static str, Setting> = list_defaults().collect();
        let mut problems = Vec::new();
        if let Some(file) = &layers.file {
            match parse_file_settings(file) {
                Ok(values) => override_settings(&mut settings, values, Source::File),
                Err(error) => problems.extend(error.problems),
            }
        }
        // An image reads these itself, so etcd's configuration file does not replace them.
        let image = etcd::ImageVariables::read(&layers.env);
        override_settings(&mut settings, image.list_settings(), Source::Env);
        let mut warnings = etcd::expand_config_file(&mut layers).map_err(ConfigError::from_problem)?;
        let variables = environment::read_variables(&layers.env);
        let etcd = etcd::translate(&layers.flags, &layers.env);
        override_settings(&mut settings, etcd.env.clone(), Source::Env);
        override_settings(&mut settings, variables.values, Source::Env);
        override_settings(&mut settings, etcd.flags.clone(), Source::Flag);
        for (name, text) in layers.flags {
            match keys::find(&name) {
                Some(key) => {
                    let text = etcd::convert_shared_value(key.name, &text);
                    override_settings(
                        &mut settings,
                        text.into_iter().map(|text| (key.name, text)).collect(),
                        Source::Flag,
                    );
                }
                None if etcd::is_flag(&name) => {}
                None => problems.push(format_unknown_key(&name, "--")),
            }
        }
        if etcd.is_joining_existing() {
            let text = |name| settings.get(name).map_or("", |setting: &Setting| setting.text.as_str());
            let others = etcd::list_other_peer_urls(text("initial-cluster"), text("name"));
            override_settings(&mut settings, vec![("join", others), ("initial-cluster", String::new())], Source::Flag);
        }
        let is_set = |name: &str| settings.get(name).is_some_and(|setting| setting.source != Source::Default);
        let text = |name: &str| settings.get(name).map_or("", |setting| setting.text.as_str());
        for slip in variables.slips {
            if keys::is_missing_protection(slip.meant, text) {
                problems.push(slip.to_error());
            } else {
                warnings.extend(slip.to_warning());
            }
        }
        let typed = settings.iter().filter(|(_, setting)| setting.source == Source::Flag).map(|(name, _)| name);
        problems.extend(typed.filter(|name| keys::is_missing_protection(name, text)).map(|name| {
            let is_file = keys::find(name).is_some_and(|key| key.value_name == "FILE");
            let fix = if is_file { "name a file" } else { "give it a value" };
            format!("--{name} is empty, perhaps because a variable is not set: {fix}, or leave the setting out")
        }));
        // Consent that an etcd flag implies gives way to a setting of the operator's own, and to any sign against it.
        if let Some(source) = etcd.find_consent_to_open_access().filter(|_| !is_set("allow-open-access"))
            && !image.wants_logins(text)
        {
            override_settings(&mut settings, vec![("allow-open-access", "true".to_owned())], source);
        }
        warnings.extend(etcd.warnings);
        problems.extend(etcd.problems);
        if !problems.is_empty() {
            return Err(ConfigError { problems });
        }
        Ok(Self { settings, file: layers.file.map(|file| file.path), root_password: image.root_password, warnings })
    }

    fn list_shown_settings(&self, advertise_client: &str) -> Vec<ShownSetting> {
        KEYS.iter()
            .filter_map(|key| {
                let setting = self.settings.get(key.name)?;
                let text = if key.name == "advertise-client" { advertise_client } else { &setting.text };
                Some(ShownSetting {
                    name: key.name,
                    value: key.mask_if_secret(text).to_owned(),
                    source: setting.source,
                })
            })
            .collect()
    }
}

fn list_defaults() -> impl Iterator<Item = (&'static str, Setting)> {
    KEYS.iter().map(|key| (key.name, Setting { text: key.default.to_owned(), source: Source::Default }))
}

fn override_settings(
    settings: &mut BTreeMap<&'static str, Setting>,
    values: Vec<(&'static str, String)>,
    source: Source,
) {
    for (name, text) in values {
        settings.insert(name, Setting { text, source });
    }
}

fn parse_file_settings(file: &ConfigFile) -> Result<Vec<(&'static str, String)>, ConfigError> {
    let shown = file.path.display();
    let parsed = tenure_schema::toml_document::parse_toml(&file.text)
        .map_err(|error| ConfigError::from_problem(format!("{shown}: {}", String::from(error))))?;
    let table: toml::Table = serde::Deserialize::deserialize(toml::de::Deserializer::from(parsed))
        .map_err(|error| ConfigError::from_problem(format!("{shown}: {}", error.to_string().trim())))?;
    let mut values = Vec::new();
    let mut problems = Vec::new();
    for (name, value) in table {
        match (keys::find(&name), toml_value_to_text(&value, if name == "oidc-roles" { "; " } else { "," })) {
            (None, _) => problems.push(format!("{shown}: {}", format_unknown_key(&name, ""))),
            (Some(key), Some(text)) => values.push((key.name, text)),
            (Some(_), None) => problems.push(format!(
                "{shown}: {name}: expected a string, a whole number, true or false, but found a TOML {}",
                value.type_str()
            )),
        }
    }
    if problems.is_empty() { Ok(values) } else { Err(ConfigError { problems }) }
}

/// Converts a TOML value to text. A list becomes its items joined by `separator`.
fn toml_value_to_text(value: &toml::Value, separator: &str) -> Option<String> {
    match value {
        toml::Value::String(text) => Some(text.clone()),
        toml::Value::Integer(number) => Some(number.to_string()),
        toml::Value::Boolean(flag) => Some(flag.to_string()),
        toml::Value::Array(items) => {
            let texts: Option<Vec<&str>> = items.iter().map(toml::Value::as_str).collect();
            texts.map(|texts| texts.join(separator))
        }
        toml::Value::Float(_) | toml::Value::Datetime(_) | toml::Value::Table(_) => None,
    }
}

fn format_unknown_key(name: &str, dashes: &str) -> String {
    match keys::suggest_similar_key(name) {
        Some(near) => format!("unknown key {dashes}{name}; did you mean {dashes}{near}?"),
        None => format!("unknown key {dashes}{name}"),
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AutoCompact {
    Off,
    /// Keep as much history as fits in spare quota.
    Room,
    /// Keep this much history.
    Age(Duration),
    /// Keep this many revisions.
    Revisions(u64),
}

/// How a member without data finds its cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Forming {
    /// It founds a cluster of one.
    Alone,
    /// It forms a cluster of these members, given by name and peer URL. The list includes itself.
    Static(Vec<(String, String)>),
    /// It forms a cluster once `expect` members have found each other.
    Expect { expect: usize, join: Vec<String> },
    /// It joins an existing cluster as a learner.
    Join(Vec<String>),
}

/// The password that root gets in a new cluster.
#[derive(Clone)]
pub(crate) enum RootPassword {
    File(PathBuf),
    FromEtcdVariable(String),
}

impl fmt::Debug for RootPassword {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("RootPassword")
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct MetricsAddress {
    pub address: SocketAddr,
    /// Whether the port uses TLS, with the client port's certificate.
    pub is_secure: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ElectionTimeout {
    pub min: Duration,
    pub max: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogFormat {
    /// Text on a terminal, else JSON.
    Auto,
    Text,
    Json,
}

/// Where backups are written, and how long they are kept.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Backup {
    pub to: String,
    pub key_file: Option<PathBuf>,
    pub retention: Retention,
}

/// Collects problems while it parses, so that one run reports them all.
struct SettingsParser<'a> {
    config: &'a Config,
    problems: Vec<String>,
}

impl SettingsParser<'_> {
    fn parse_all(&mut self) -> Settings {
        let mut listen = self.parse_setting("listen-client", address::listen_client, Vec::new()).into_iter();
        let listen_client = listen.next().unwrap_or(SocketAddr::from(([127, 0, 0, 1], address::CLIENT_PORT)));
        let tls = self.parse_client_tls();
        let scheme = Tls::url_scheme(tls.as_ref());
        let advertised = self
            .parse_advertised_url("advertise-client", |text| address::client_url(text, scheme, listen_client.port()));
        let advertise_client_set = advertised.is_some();
        let advertise_client = advertised.unwrap_or_else(|| format!("{scheme}://{listen_client}"));
        let name = self.parse_setting("name", parse::name, String::new());
        let listen_peer = self.parse_setting(
            "listen-peer",
            address::listen_peer,
            SocketAddr::from(([127, 0, 0, 1], address::PEER_PORT)),
        );
        let advertise_peer =
            self.parse_advertised_url("advertise-peer", |text| address::peer_url(text, listen_peer.port()));
        let checked = Settings {
            listen_peer,
            listen_peer_set: self.is_set("listen-peer"),
            forming: self.parse_forming(&name),
            starts_autopilot: self.parse_setting("autopilot", parse::boolean, false),
            zone: self.parse_setting("zone", parse::zone, String::new()),
            peer_tls: self.parse_peer_tls(),
            join_token: self.parse_setting("join-token", parse::join_token, None),
            cluster_secret_file: self.optional_path("cluster-secret-file"),
            advertise_peer: advertise_peer.unwrap_or_default(),
            name,
            data_dir: self.parse_setting("data-dir", parse::path, PathBuf::new()),
            listen_client,
            listen_client_too: listen.collect(),
            listen_namespace: self.parse_setting("listen-namespace", parse::namespace_addresses, Vec::new()),
            namespace_domain: self.parse_setting("namespace-domain", parse::domain, None),
            streams_max: self.parse_setting("max-concurrent-streams", parse::stream_limit, 0),
            proxies: self.parse_setting("proxy-protocol", Proxies::parse, Proxies::default()),
            listen_metrics: self.parse_setting("listen-metrics", address::listen_metrics, None),
            client_naming: self.parse_setting("tls-client-user", tls::parse_user_naming, Naming::CommonName),
            tls,
            quota_bytes: self.parse_size("quota-bytes", 4096, u64::MAX),
            auto_compact: self.parse_setting("auto-compact", parse::auto_compact, AutoCompact::Off),
            auto_compact_min_age: self.parse_setting("auto-compact-min-age", parse_lifetime, Duration::ZERO),
            // Tenure's own commands rely on the default, so a lower limit is raised to it.
            txn_ops_max: self.parse_setting("max-txn-ops", parse::count, 0).max(limits::TXN_OPS_MAX),
            snapshot_bytes: self.parse_size("snapshot-bytes", 4096, u64::MAX),
            memory_limit: self.parse_setting("memory-limit", memory::parse_limit, None),
            shares: MemoryShares::default(),
            value_cache_bytes: self.parse_size("value-cache-bytes", 0, u64::MAX),
            admission_bytes: self.parse_size("admission-bytes", 4096, u64::MAX),
            heartbeat: self.parse_duration("heartbeat", Duration::from_millis(5)),
            election_timeout: self.parse_setting(
                "election-timeout",
                parse::election_timeout,
                ElectionTimeout { min: Duration::MAX, max: Duration::MAX },
            ),
            max_request_bytes: self.parse_max_request_bytes(),
            disk_reserve_bytes: self.is_set("disk-reserve-bytes").then_some(self.parse_size(
                "disk-reserve-bytes",
                0,
                u64::MAX,
            )),
            disk_stall_abort: self.parse_disk_stall_abort(),
            watch_progress_notify_interval: self
                .parse_duration("watch-progress-notify-interval", Duration::from_millis(100)),
            initial_root_password: (self.parse_secret_file("initial-root-password-file").map(RootPassword::File))
                .or_else(|| self.config.root_password.clone()),
            allows_open_access: self.parse_setting("allow-open-access", parse::boolean, false),
            auth_token_ttl: self.parse_auth_token_ttl(),
            auth_token: self.parse_setting("auth-token", jwt::parse_auth_token, None),
            oidc: self.parse_oidc(),
            oidc_scopes: self.parse_setting("oidc-scopes", jwt::parse_scopes, Vec::new()),
            password_min_length: self.parse_password_min_length(),
            password_retry_delay: self.parse_password_retry_delay(),
            shutdown_timeout: self.parse_duration("shutdown-timeout", Duration::from_millis(100)),
            log_format: self.parse_setting("log-format", parse::log_format, LogFormat::Auto),
            log_level: self.parse_setting("log-level", parse::log_level, String::new()),
            cors_origin: self.parse_setting("cors-origin", parse::cors_origins, Vec::new()),
            etcd_metrics: self.parse_setting("etcd-metrics", parse::boolean, true),
            audit: self.parse_audit(),
            backup: self.parse_backup(),
            key_files: crate::KeyFiles {
                current: self.parse_secret_file("encryption-key-file"),
                old: self.parse_secret_file("old-encryption-key-file"),
            },
            file: self.config.file.clone(),
            shown: self.config.list_shown_settings(&advertise_client),
            advertise_client,
            advertise_client_set,
            warnings: self.config.warnings.clone(),
        };
        if self.problems.is_empty() {
            self.check_constraints(&checked);
        }
        checked
    }

    /// Returns `None` if the setting is empty or invalid.
    fn parse_advertised_url(
        &mut self,
        name: &'static str,
        parse: impl FnOnce(&str) -> Result<String, String>,
    ) -> Option<String> {
        let parsed = parse(Some(self.setting_text(name)).filter(|text| !text.is_empty())?);
        parsed.map_err(|problem| self.record_if_invalid(name, Err(problem))).ok()
    }

    /// An empty value usually comes from an unset variable, and would leave the cluster without authentication or
    /// encryption.
    fn parse_secret_file(&mut self, name: &'static str) -> Option<PathBuf> {
        let path = self.optional_path(name);
        match &path {
            None if self.is_set(name) => {
                self.record_if_invalid(name, Err("name a file, or leave the setting out".to_owned()));
            }
            Some(path) => self.problems.extend(reject_key_as_path(name, path).err().map(|error| error.problem)),
            None => {}
        }
        path
    }

    fn parse_password_min_length(&mut self) -> usize {
        const NAME: &str = "password-min-length";
        let length = self.parse_setting(NAME, parse::count, 0);
        if length > limits::AUTH_PASSWORD_BYTES_MAX {
            self.record_if_invalid(NAME, Err(format!("must be at most {}", limits::AUTH_PASSWORD_BYTES_MAX)));
        }
        length
    }

    fn parse_password_retry_delay(&mut self) -> Duration {
        const NAME: &str = "password-retry-delay";
        let delay = self.parse_duration(NAME, Duration::ZERO);
        if delay > PASSWORD_DELAY_MAX {
            self.record_if_invalid(NAME, Err(format!("must be at most {PASSWORD_DELAY_MAX:?}")));
        }
        delay
    }

    fn parse_audit(&mut self) -> Option<(AuditTarget, AuditOptions)> {
        let reads = self.parse_setting("audit-reads", parse::audited_reads, AuditedReads::None);
        let strict = self.parse_setting("audit-strict", parse::boolean, false);
        let bytes_max = self.parse_size("audit-log-bytes", 1 << 16, u64::MAX);
        let files = self.parse_setting("audit-log-files", parse::count, 0);
        let target = match self.setting_text("audit-log") {
            "" => return None,
            "stderr" => AuditTarget::Stderr,
            path => AuditTarget::File { path: path.into(), bytes_max, files: u32::try_from(files).unwrap_or(u32::MAX) },
        };
        Some((target, AuditOptions { reads, strict }))
    }

    fn parse_backup(&mut self) -> Option<Backup> {
        let key_file = self.optional_path("backup-key-file");
        let retention = Retention {
            age: self.parse_setting("backup-keep", parse_lifetime, Duration::ZERO),
            images: self.parse_setting("backup-images", parse::count, 1),
            image_every: self.parse_duration("backup-every", Duration::from_secs(60)),
        };
        let to = self.setting_text("backup-to").to_owned();
        let may_be_plain = self.parse_setting("allow-unencrypted-backups", parse::boolean, false)
            || self.setting_text("encryption-key-file").is_empty();
        if !to.is_empty() && key_file.is_none() && !may_be_plain {
            let problem = "the data directory is encrypted, but these backups would not be: add --backup-key-file, or \
                           --allow-unencrypted-backups";
            self.record_if_invalid("backup-to", Err(problem.to_owned()));
        }
        (!to.is_empty()).then_some(Backup { to, key_file, retention })
    }

    fn parse_forming(&mut self, name: &str) -> Forming {
        let members = self.parse_setting("initial-cluster", parse::initial_cluster, Vec::new());
        let expect = self.parse_setting("bootstrap-expect", parse::count, 0);
        let join = self.parse_setting("join", address::join_urls, Vec::new());
        // The command that `member add` prints must work on a host whose settings were written to found the cluster.
        let source = |name| self.config.settings.get(name).map(|setting| setting.source);
        let overrides_list = !members.is_empty() && expect == 0 && source("join") > source("initial-cluster");
        if !join.is_empty() && (overrides_list || !self.setting_text("join-token").is_empty()) {
            return Forming::Join(join);
        }
        if !members.is_empty() {
            if !join.is_empty() || expect > 0 {
                let problem = "cannot be combined with join or bootstrap-expect".to_owned();
                self.record_if_invalid("initial-cluster", Err(problem));
            } else if !members.iter().any(|(member, _)| member == name) {
                // A member that was added later may have the founders' settings. Its log lists the members.
                if parse::path(self.setting_text("data-dir")).is_ok_and(|dir| identity::has_joined(&dir)) {
                    return Forming::Join(members.into_iter().map(|(_, url)| url).collect());
                }
                self.record_if_invalid(
                    "initial-cluster",
                    Err(format!("does not include this member's name, {name:?}; add it, or set name")),
                );
            }
            return if members.len() == 1 { Forming::Alone } else { Forming::Static(members) };
        }
        match (expect, join.is_empty()) {
            (0 | 1, true) => Forming::Alone,
            (0, false) => Forming::Join(join),
            (expect, false) => Forming::Expect { expect, join },
            (_, true) => {
                self.record_if_invalid(
                    "bootstrap-expect",
                    Err("needs join, with the peer URLs of the other members".to_owned()),
                );
                Forming::Alone
            }
        }
    }

    /// Checks the constraints between settings. Runs only if each setting is valid by itself.
    fn check_constraints(&mut self, checked: &Settings) {
        if checked.tls.is_none() && checked.listen_metrics.is_some_and(|at| at.is_secure) {
            self.record_if_invalid("listen-metrics", Err("https:// needs tls-cert".to_owned()));
        }
        let needs_tls = checked.tls.as_ref().is_some_and(|tls| tls.mode == TlsMode::Require);
        // A scheme in a listen address does not turn TLS on or off, so it must agree with the settings that do.
        for name in ["listen-client", "listen-namespace"] {
            let schemes = address::list_schemes(self.setting_text(name));
            if checked.tls.is_none() && schemes.contains(&"https") {
                self.record_if_invalid(name, Err("https:// needs tls-cert".to_owned()));
            } else if needs_tls && schemes.contains(&"http") {
                let problem = "this member accepts only TLS: write https://, or set tls-mode to allow";
                self.record_if_invalid(name, Err(problem.to_owned()));
            }
        }
        let says_tls = checked.advertise_client.starts_with("https://");
        if says_tls && checked.tls.is_none() {
            self.record_if_invalid(
                "advertise-client",
                Err("TLS is off on this member: set tls-cert, or write http://".to_owned()),
            );
        } else if needs_tls && !says_tls {
            self.record_if_invalid("advertise-client", Err("this member accepts only TLS: write https://".to_owned()));
        }
        if checked.heartbeat * 2 > checked.election_timeout.min {
            self.problems.push(format!(
                "heartbeat {:?}: must be at most half of the shortest election timeout, {:?}",
                checked.heartbeat, checked.election_timeout.min
            ));
        }
        if let Some(abort) = checked.disk_stall_abort
            && abort < checked.election_timeout.max * 2
        {
            self.problems.push(format!(
                "disk-stall-abort {abort:?}: must be at least twice the longest election timeout, {:?}",
                checked.election_timeout.max * 2
            ));
        }
        if checked.admission_bytes < u64::try_from(checked.max_request_bytes).unwrap_or(u64::MAX) {
            self.problems.push("admission-bytes: must be at least max-request-bytes".to_owned());
        }
        if checked.max_request_bytes < limits::KEY_BYTES_MAX {
            self.problems.push(format!(
                "max-request-bytes: must be at least {} bytes, the maximum key size",
                limits::KEY_BYTES_MAX
            ));
        }
    }

    fn setting_text(&self, name: &'static str) -> &str {
        self.config.settings.get(name).map_or("", |setting| setting.text.as_str())
    }

    fn is_set(&self, name: &str) -> bool {
        self.config.settings.get(name).is_some_and(|setting| setting.source != Source::Default)
    }

    fn parse_setting<T>(&mut self, name: &'static str, parse: fn(&str) -> Result<T, String>, otherwise: T) -> T {
        let parsed = parse(self.setting_text(name));
        match parsed {
            Ok(value) => value,
            Err(problem) => {
                self.record_if_invalid(name, Err(problem));
                otherwise
            }
        }
    }

    /// Accepts up to 64 MiB but caps the result slightly lower, because a request must fit in one log record.
    fn parse_max_request_bytes(&mut self) -> usize {
        let bytes = usize::try_from(self.parse_size("max-request-bytes", 1024, 64 << 20)).unwrap_or(usize::MAX);
        bytes.min(limits::REQUEST_BYTES_CEILING)
    }

    fn parse_size(&mut self, name: &'static str, min: u64, max: u64) -> u64 {
        let bytes = self.parse_setting(name, parse::bytes, min);
        if bytes < min || bytes > max {
            self.record_if_invalid(name, Err(format!("must be between {min} and {max} bytes")));
        }
        bytes
    }

    fn parse_duration(&mut self, name: &'static str, min: Duration) -> Duration {
        let duration = self.parse_setting(name, parse_duration, min);
        if duration < min {
            self.record_if_invalid(name, Err(format!("must be at least {min:?}")));
        }
        duration
    }

    fn parse_auth_token_ttl(&mut self) -> Duration {
        const NAME: &str = "auth-token-ttl";
        let ttl = self.parse_duration(NAME, Duration::from_secs(limits::AUTH_TOKEN_TTL_MIN_S));
        if ttl > Duration::from_secs(limits::AUTH_TOKEN_TTL_MAX_S) {
            self.record_if_invalid(NAME, Err("must be at most 720h".to_owned()));
        }
        ttl
    }

    /// 0 means never, so the minimum does not apply to it.
    fn parse_disk_stall_abort(&mut self) -> Option<Duration> {
        const NAME: &str = "disk-stall-abort";
        if self.parse_setting(NAME, parse_duration, Duration::ZERO).is_zero() {
            return None;
        }
        Some(self.parse_duration(NAME, Duration::from_secs(1)))
    }

    fn record_if_invalid(&mut self, name: &'static str, result: Result<(), String>) {
        let Err(problem) = result else { return };
        let setting = self.config.settings.get(name);
        let text = setting.map_or("", |setting| keys::find(name).map_or("", |key| key.mask_if_secret(&setting.text)));
        let source = match setting.map_or(Source::Default, |setting| setting.source) {
            Source::Default => "the default".to_owned(),
            Source::Flag => format!("flag --{name}"),
            Source::Env => env_name(name),
            Source::File => self.config.file.as_ref().map_or("the file".to_owned(), |path| path.display().to_string()),
        };
        self.problems.push(format!("{name} = {text:?} (from {source}): {problem}"));
    }
}
