//! A member's settings: one table of keys, four layers and one validation step.
//!
//! Precedence: flag > environment (`TENURE_…`) > file (TOML) > default. Each value remembers its source. `Config` holds
//! the values as text. `Config::check` parses them once into `Checked`, which the rest of the process reads. Unknown
//! keys are rejected with a suggestion. This module must not know the command-line library, and must not read the
//! environment or a terminal itself.

mod doubts;
mod etcd;
mod keys;
pub mod parse;
mod signed;
#[cfg(test)]
mod tests;
mod tls;

pub use etcd::etcd_flags;
pub use keys::{KEYS, KeyDef};
pub use signed::{Oidc, OwnTokenFiles};
pub use tls::{Tls, TlsMode};

use super::audit::Target as AuditTarget;
use crate::backup::Retention;
use crate::model::limits;
use crate::net::Proxies;
use crate::net::tls::{Naming, ServerFiles};
use crate::service::Invitation;
use crate::service::audit::{AuditOptions, AuditedReads};
use crate::service::auth::PasswordPolicy;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fmt::{self, Display};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;
use thiserror::Error;

/// Read when it exists and no other file is named.
pub const DEFAULT_FILE: &str = "/etc/tenure/tenure.toml";
const ENV_PREFIX: &str = "TENURE_";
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
    /// The process's environment. Variables that do not start with `TENURE_` or `ETCD_` are ignored.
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
        let file = match crate::env::read_small_text(path) {
            Ok(text) => Some(ConfigFile { path: path.to_owned(), text }),
            Err(error) if named.is_none() && error.kind() == std::io::ErrorKind::NotFound => None,
            Err(error) => return Err(ConfigError::one(format!("{}: {error}", path.display()))),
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
    fn one(problem: String) -> Self {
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
    /// Likely mistakes that are not errors, such as a misspelled environment variable.
    pub warnings: Vec<String>,
}

impl Config {
    pub fn layer(layers: Layers) -> Result<Self, ConfigError> {
        let mut settings: BTreeMap<&'static str, Setting> = KEYS
            .iter()
            .map(|key| (key.name, Setting { text: key.default.to_owned(), source: Source::Default }))
            .collect();
        let mut problems = Vec::new();
        if let Some(file) = &layers.file {
            match file_settings(file) {
                Ok(values) => overlay(&mut settings, values, Source::File),
                Err(error) => problems.extend(error.problems),
            }
        }
        let mut warnings = Vec::new();
        let from_env = env_settings(&layers.env, &mut warnings);
        let etcd = etcd::translate(&layers.flags, &layers.env);
        overlay(&mut settings, etcd.env.clone(), Source::Env);
        overlay(&mut settings, from_env, Source::Env);
        overlay(&mut settings, etcd.flags.clone(), Source::Flag);
        for (name, text) in layers.flags {
            match keys::find(&name) {
                Some(key) => {
                    let text = etcd::shared_value(key.name, &text);
                    overlay(&mut settings, vec![(key.name, text)], Source::Flag);
                }
                None if etcd::is_flag(&name) => {}
                None => problems.push(unknown_key(&name, "--")),
            }
        }
        if etcd.joins() {
            let text = |name| settings.get(name).map_or("", |setting: &Setting| setting.text.as_str());
            let others = etcd::others(text("initial-cluster"), text("name"));
            overlay(&mut settings, vec![("join", others), ("initial-cluster", String::new())], Source::Flag);
        }
        warnings.extend(etcd.warnings);
        problems.extend(etcd.problems);
        if !problems.is_empty() {
            return Err(ConfigError { problems });
        }
        Ok(Self { settings, file: layers.file.map(|file| file.path), warnings })
    }

    /// Parses and cross-checks every setting.
    pub fn check(self) -> Result<Checked, ConfigError> {
        let mut check = Check { config: &self, problems: Vec::new() };
        let checked = check.all();
        let problems = check.problems;
        if problems.is_empty() { Ok(checked) } else { Err(ConfigError { problems }) }
    }

    fn shown(&self, advertise_client: &str) -> Vec<ShownSetting> {
        KEYS.iter()
            .filter_map(|key| {
                let setting = self.settings.get(key.name)?;
                let text = if key.name == "advertise-client" { advertise_client } else { &setting.text };
                Some(ShownSetting { name: key.name, value: key.shown(text).to_owned(), source: setting.source })
            })
            .collect()
    }
}

fn overlay(settings: &mut BTreeMap<&'static str, Setting>, values: Vec<(&'static str, String)>, source: Source) {
    for (name, text) in values {
        settings.insert(name, Setting { text, source });
    }
}

fn file_settings(file: &ConfigFile) -> Result<Vec<(&'static str, String)>, ConfigError> {
    let shown = file.path.display();
    let table: toml::Table = toml::from_str(&file.text)
        .map_err(|error| ConfigError::one(format!("{shown}: {}", error.to_string().trim())))?;
    let mut values = Vec::new();
    let mut problems = Vec::new();
    for (name, value) in table {
        match (keys::find(&name), scalar_text(&value, if name == "oidc-roles" { "; " } else { "," })) {
            (None, _) => problems.push(format!("{shown}: {}", unknown_key(&name, ""))),
            (Some(key), Some(text)) => values.push((key.name, text)),
            (Some(_), None) => problems.push(format!(
                "{shown}: {name}: a {} is not expected here, write text, a number, true or false",
                value.type_str()
            )),
        }
    }
    if problems.is_empty() { Ok(values) } else { Err(ConfigError { problems }) }
}

/// Converts a TOML value to text. A list becomes its items joined by `separator`.
fn scalar_text(value: &toml::Value, separator: &str) -> Option<String> {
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

/// Reads settings from the environment. Unknown variables are not an error, because Kubernetes injects `TENURE_PORT`
/// and others for a service of that name, but a likely typo gets a warning. An empty variable counts as unset.
fn env_settings(env: &BTreeMap<String, String>, warnings: &mut Vec<String>) -> Vec<(&'static str, String)> {
    let mut values = Vec::new();
    for (variable, text) in env {
        let Some(rest) = variable.strip_prefix(ENV_PREFIX) else { continue };
        let name = rest.to_ascii_lowercase().replace('_', "-");
        match keys::find(&name) {
            Some(_) if text.is_empty() => {}
            Some(key) => values.push((key.name, unquoted(text).to_owned())),
            None => {
                if let Some(key) = keys::suggestion(&name).filter(|_| !keys::CLIENT_VARIABLES.contains(&rest)) {
                    warnings
                        .push(format!("{variable} is not a setting and is ignored; did you mean {}?", env_name(key)));
                }
            }
        }
    }
    values
}

/// Strips surrounding quotes and a trailing carriage return. Tools that pass on an env file verbatim, such as Docker,
/// leave those in the value.
fn unquoted(text: &str) -> &str {
    let text = text.trim_end_matches('\r');
    let within = |quote: char| text.strip_prefix(quote)?.strip_suffix(quote);
    within('"').or_else(|| within('\'')).unwrap_or(text)
}

/// Returns the name of the environment variable for a key.
#[must_use]
pub fn env_name(key: &str) -> String {
    format!("{ENV_PREFIX}{}", key.to_ascii_uppercase().replace('-', "_"))
}

fn unknown_key(name: &str, dashes: &str) -> String {
    match keys::suggestion(name) {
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
pub enum Forming {
    /// It founds a cluster of one.
    Alone,
    /// It forms a cluster of these members, given by name and peer URL. The list includes itself.
    Static(Vec<(String, String)>),
    /// It forms a cluster once `expect` members have found each other.
    Expect { expect: usize, join: Vec<String> },
    /// It joins an existing cluster as a learner.
    Join(Vec<String>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MetricsAddress {
    pub address: SocketAddr,
    /// Whether the port uses TLS, with the client port's certificate.
    pub is_secure: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ElectionTimeout {
    pub min: Duration,
    pub max: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogFormat {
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

impl Checked {
    /// The text of a setting. New settings are read from here, because a new field would break programs that build a `Checked`.
    fn text(&self, name: &str) -> &str {
        self.shown.iter().find(|shown| shown.name == name).map_or("", |shown| &shown.value)
    }

    pub(super) fn password_policy(&self) -> PasswordPolicy {
        PasswordPolicy::new(
            parse::count(self.text("password-min-length")).unwrap_or_default(),
            parse::duration(self.text("password-retry-delay")).unwrap_or_default(),
        )
    }

    /// Replaces client port 0 with the port that was actually bound, also in the default advertised URL.
    #[must_use]
    pub fn bound(mut self, address: SocketAddr) -> Self {
        let scheme = Tls::scheme(self.tls.as_ref());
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

/// Collects problems while it parses, so that one run reports them all.
struct Check<'a> {
    config: &'a Config,
    problems: Vec<String>,
}

impl Check<'_> {
    fn all(&mut self) -> Checked {
        let mut listen = self.value("listen-client", parse::addresses, Vec::new()).into_iter();
        let listen_client = listen.next().unwrap_or(SocketAddr::from(([127, 0, 0, 1], 0)));
        let tls = self.tls();
        let advertised = self.text("advertise-client").to_owned();
        let advertise_client_set = !advertised.is_empty();
        let advertise_client = match advertised.as_str() {
            "" => format!("{}://{listen_client}", Tls::scheme(tls.as_ref())),
            _ => advertised,
        };
        self.require("advertise-client", parse::client_url(&advertise_client).map(drop));
        let name = self.value("name", parse::name, String::new());
        let advertise_peer = self.text("advertise-peer").to_owned();
        if !advertise_peer.is_empty() {
            self.require("advertise-peer", parse::peer_url(&advertise_peer).map(drop));
        }
        let checked = Checked {
            listen_peer: self.value("listen-peer", parse::address, SocketAddr::from(([127, 0, 0, 1], 0))),
            listen_peer_set: self.is_set("listen-peer"),
            forming: self.forming(&name),
            peer_tls: self.peer_tls(),
            join_token: self.value("join-token", parse::join_token, None),
            cluster_secret_file: self.file("cluster-secret-file"),
            advertise_peer,
            name,
            data_dir: self.value("data-dir", parse::path, PathBuf::new()),
            listen_client,
            listen_client_too: listen.collect(),
            listen_namespace: self.value("listen-namespace", parse::namespaces, Vec::new()),
            namespace_domain: self.value("namespace-domain", parse::domain, None),
            streams_max: self.value("max-concurrent-streams", parse::streams, 0),
            proxies: self.value("proxy-protocol", Proxies::parse, Proxies::default()),
            listen_metrics: self.value("listen-metrics", parse::metrics_address, None),
            client_naming: self.value("tls-client-user", tls::naming, Naming::CommonName),
            tls,
            quota_bytes: self.bytes("quota-bytes", 4096, u64::MAX),
            auto_compact: self.value("auto-compact", parse::auto_compact, AutoCompact::Off),
            snapshot_bytes: self.bytes("snapshot-bytes", 4096, u64::MAX),
            value_cache_bytes: self.bytes("value-cache-bytes", 0, u64::MAX),
            admission_bytes: self.bytes("admission-bytes", 4096, u64::MAX),
            heartbeat: self.duration("heartbeat", Duration::from_millis(5)),
            election_timeout: self.value(
                "election-timeout",
                parse::election_timeout,
                ElectionTimeout { min: Duration::MAX, max: Duration::MAX },
            ),
            max_request_bytes: self.max_request_bytes(),
            disk_reserve_bytes: Some(self.bytes("disk-reserve-bytes", 0, u64::MAX))
                .filter(|_| self.is_set("disk-reserve-bytes")),
            disk_stall_abort: self.disk_stall_abort(),
            watch_progress_notify_interval: self.duration("watch-progress-notify-interval", Duration::from_millis(100)),
            auth_token_ttl: self.auth_token_ttl(),
            auth_token: self.value("auth-token", signed::auth_token, None),
            oidc: self.oidc(),
            shutdown_timeout: self.duration("shutdown-timeout", Duration::from_millis(100)),
            log_format: self.value("log-format", parse::log_format, LogFormat::Auto),
            log_level: self.value("log-level", parse::log_level, String::new()),
            cors_origin: self.value("cors-origin", parse::origins, Vec::new()),
            etcd_metrics: self.value("etcd-metrics", parse::boolean, true),
            audit: self.audit(),
            backup: self.backup(),
            shown: self.config.shown(&advertise_client),
            advertise_client,
            advertise_client_set,
            file: self.config.file.clone(),
            warnings: self.config.warnings.clone(),
        };
        self.check_password_policy();
        if self.problems.is_empty() {
            self.relations(&checked);
        }
        checked
    }

    fn check_password_policy(&mut self) {
        if self.value("password-min-length", parse::count, 0) > limits::AUTH_PASSWORD_BYTES_MAX {
            self.require("password-min-length", Err(format!("must be at most {}", limits::AUTH_PASSWORD_BYTES_MAX)));
        }
        if self.duration("password-retry-delay", Duration::ZERO) > PASSWORD_DELAY_MAX {
            self.require("password-retry-delay", Err(format!("must be at most {PASSWORD_DELAY_MAX:?}")));
        }
    }

    fn audit(&mut self) -> Option<(AuditTarget, AuditOptions)> {
        let reads = self.value("audit-reads", parse::audited_reads, AuditedReads::None);
        let strict = self.value("audit-strict", parse::boolean, false);
        let bytes_max = self.bytes("audit-log-bytes", 1 << 16, u64::MAX);
        let files = self.value("audit-log-files", parse::count, 0);
        let target = match self.text("audit-log") {
            "" => return None,
            "stderr" => AuditTarget::Stderr,
            path => AuditTarget::File { path: path.into(), bytes_max, files: u32::try_from(files).unwrap_or(u32::MAX) },
        };
        Some((target, AuditOptions { reads, strict }))
    }

    fn backup(&mut self) -> Option<Backup> {
        let key_file = self.file("backup-key-file");
        let retention = Retention {
            age: self.duration("backup-keep", Duration::ZERO),
            images: self.value("backup-images", parse::count, 1),
            image_every: self.duration("backup-every", Duration::from_secs(60)),
        };
        let to = self.text("backup-to").to_owned();
        (!to.is_empty()).then_some(Backup { to, key_file, retention })
    }

    fn forming(&mut self, name: &str) -> Forming {
        let members = self.value("initial-cluster", parse::initial_cluster, Vec::new());
        let expect = self.value("bootstrap-expect", parse::count, 0);
        let join = self.value("join", parse::peer_urls, Vec::new());
        // The command that `member add` prints must work on a host whose settings were written to found the cluster.
        let source = |name| self.config.settings.get(name).map(|setting| setting.source);
        let overrides_list = !members.is_empty() && expect == 0 && source("join") > source("initial-cluster");
        if !join.is_empty() && (overrides_list || !self.text("join-token").is_empty()) {
            return Forming::Join(join);
        }
        if !members.is_empty() {
            if !join.is_empty() || expect > 0 {
                let problem = "give either this or join and bootstrap-expect, not both".to_owned();
                self.require("initial-cluster", Err(problem));
            } else if !members.iter().any(|(member, _)| member == name) {
                self.require("initial-cluster", Err(format!("this member's own name, {name:?}, is not among them")));
            }
            return if members.len() == 1 { Forming::Alone } else { Forming::Static(members) };
        }
        match (expect, join.is_empty()) {
            (0, true) | (1, _) => Forming::Alone,
            (0, false) => Forming::Join(join),
            (expect, false) => Forming::Expect { expect, join },
            (_, true) => {
                self.require("bootstrap-expect", Err("needs join, to find the others".to_owned()));
                Forming::Alone
            }
        }
    }

    /// Checks the constraints between settings. Runs only if each setting is valid by itself.
    fn relations(&mut self, checked: &Checked) {
        if checked.tls.is_none() && checked.listen_metrics.is_some_and(|at| at.is_secure) {
            self.require("listen-metrics", Err("https:// needs tls-cert".to_owned()));
        }
        let needs_tls = checked.tls.as_ref().is_some_and(|tls| tls.mode == TlsMode::Require);
        let says_tls = checked.advertise_client.starts_with("https://");
        if says_tls && checked.tls.is_none() {
            self.require(
                "advertise-client",
                Err("this member speaks no TLS: give it tls-cert, or say http://".to_owned()),
            );
        } else if needs_tls && !says_tls {
            self.require("advertise-client", Err("this member takes nothing but TLS: say https://".to_owned()));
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
                "disk-stall-abort {abort:?}: must be at least two of the longest election timeouts, {:?}",
                checked.election_timeout.max * 2
            ));
        }
        if checked.admission_bytes < u64::try_from(checked.max_request_bytes).unwrap_or(u64::MAX) {
            self.problems.push("admission-bytes: must hold at least one request of max-request-bytes".to_owned());
        }
        if checked.max_request_bytes < limits::KEY_BYTES_MAX {
            self.problems.push(format!("max-request-bytes: must hold a key of {} bytes", limits::KEY_BYTES_MAX));
        }
    }

    fn text(&self, name: &'static str) -> &str {
        self.config.settings.get(name).map_or("", |setting| setting.text.as_str())
    }

    fn is_set(&self, name: &str) -> bool {
        self.config.settings.get(name).is_some_and(|setting| setting.source != Source::Default)
    }

    fn value<T>(&mut self, name: &'static str, parse: fn(&str) -> Result<T, String>, otherwise: T) -> T {
        let parsed = parse(self.text(name));
        match parsed {
            Ok(value) => value,
            Err(problem) => {
                self.require(name, Err(problem));
                otherwise
            }
        }
    }

    /// Accepts up to 64 MiB but caps the result slightly lower, because a request must fit in one log record.
    fn max_request_bytes(&mut self) -> usize {
        let bytes = usize::try_from(self.bytes("max-request-bytes", 1024, 64 << 20)).unwrap_or(usize::MAX);
        bytes.min(limits::REQUEST_BYTES_CEILING)
    }

    fn bytes(&mut self, name: &'static str, min: u64, max: u64) -> u64 {
        let bytes = self.value(name, parse::bytes, min);
        if bytes < min || bytes > max {
            self.require(name, Err(format!("must be between {min} and {max} bytes")));
        }
        bytes
    }

    fn duration(&mut self, name: &'static str, min: Duration) -> Duration {
        let duration = self.value(name, parse::duration, min);
        if duration < min {
            self.require(name, Err(format!("must be at least {min:?}")));
        }
        duration
    }

    fn auth_token_ttl(&mut self) -> Duration {
        const NAME: &str = "auth-token-ttl";
        let ttl = self.duration(NAME, Duration::from_secs(limits::AUTH_TOKEN_TTL_MIN_S));
        if ttl > Duration::from_secs(limits::AUTH_TOKEN_TTL_MAX_S) {
            self.require(NAME, Err("must be at most 720h".to_owned()));
        }
        ttl
    }

    /// 0 means never, so the minimum does not apply to it.
    fn disk_stall_abort(&mut self) -> Option<Duration> {
        const NAME: &str = "disk-stall-abort";
        if self.value(NAME, parse::duration, Duration::ZERO).is_zero() {
            return None;
        }
        Some(self.duration(NAME, Duration::from_secs(1)))
    }

    fn require(&mut self, name: &'static str, result: Result<(), String>) {
        let Err(problem) = result else { return };
        let setting = self.config.settings.get(name);
        let text = setting.map_or("", |setting| keys::find(name).map_or("", |key| key.shown(&setting.text)));
        let source = match setting.map_or(Source::Default, |setting| setting.source) {
            Source::Default => "the default".to_owned(),
            Source::Flag => format!("flag --{name}"),
            Source::Env => env_name(name),
            Source::File => self.config.file.as_ref().map_or("the file".to_owned(), |path| path.display().to_string()),
        };
        self.problems.push(format!("{name} = {text:?} (from {source}): {problem}"));
    }
}
