//! Translates etcd's flags and environment variables, so that whatever launches `etcd` can launch `tenure serve`.
//!
//! Invariants: an unsupported flag is rejected if ignoring it would do something other than what was asked for, as with
//! encryption. Every other flag that has no effect here gets a warning.

mod file;
mod image;
mod tls;

pub(super) use file::expand_config_file;
pub(super) use image::ImageVariables;

use super::Source;
use super::address::{CLIENT_PORT, PEER_PORT, listen_client};
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_dial::Address;
use tenure_env::parse_duration;

/// How an etcd flag is handled.
#[derive(Debug, Clone, Copy)]
enum FlagHandling {
    /// It maps to one of our settings. The function converts its value.
    Setting(&'static str, fn(&str) -> Result<String, String>),
    /// It is interpreted together with other flags.
    Combined,
    /// It has no effect. The text says why.
    Ignored(&'static str),
    /// It is rejected, because ignoring it would be wrong.
    Rejected(&'static str),
}

use FlagHandling::{Combined, Ignored, Rejected, Setting};

const NO_ADDRESS_CHECK: &str = "the source address of a peer connection is not checked against its certificate";
const HANDLED_AUTOMATICALLY: &str = "Tenure manages this automatically";
const NO_TRACES: &str = "Tenure does not support tracing";
const NO_DISCOVERY: &str = "it applies only to --discovery, which Tenure does not support";
const NO_PROXY: &str = "Tenure has no proxy mode; give clients several endpoints instead";
const USE_JOIN: &str = "use --join and --bootstrap-expect instead";
const LEASE_CHECKPOINTS: &str =
    "under a new leader, long leases keep their remaining time, and short ones start again in full";
const ONE_CERTIFICATE: &str = "a member uses the same certificate for outgoing connections";

/// The etcd flags that we have no setting of the same name for. Each also exists as an `ETCD_` variable.
const FLAGS: &[(&str, FlagHandling)] = &[
    ("listen-client-urls", Setting("listen-client", convert_listen_urls)),
    ("advertise-client-urls", Setting("advertise-client", first_url)),
    ("listen-peer-urls", Setting("listen-peer", convert_single_listen_url)),
    ("initial-advertise-peer-urls", Setting("advertise-peer", first_url)),
    ("quota-backend-bytes", Setting("quota-bytes", convert_quota)),
    ("heartbeat-interval", Setting("heartbeat", convert_millis)),
    (
        "experimental-watch-progress-notify-interval",
        Setting("watch-progress-notify-interval", convert_progress_interval),
    ),
    ("cert-file", Setting("tls-cert", keep_value)),
    ("key-file", Setting("tls-key", keep_value)),
    ("trusted-ca-file", Combined),
    ("client-cert-auth", Combined),
    ("client-crl-file", Setting("tls-client-crl", keep_value)),
    ("client-cert-allowed-hostname", Setting("tls-client-hosts", keep_value)),
    ("auto-tls", Setting("tls-auto", convert_switch)),
    ("self-signed-cert-validity", Ignored("self-signed certificates are renewed automatically")),
    ("cipher-suites", Setting("tls-cipher-suites", keep_value)),
    ("initial-cluster-state", Combined),
    ("auto-compaction-mode", Combined),
    ("auto-compaction-retention", Combined),
    ("initial-cluster-token", Ignored("every cluster gets a random id, so two cannot be confused")),
    ("snapshot-count", Ignored("use --snapshot-bytes to limit the size of the log")),
    ("max-snapshots", Ignored(HANDLED_AUTOMATICALLY)),
    ("max-wals", Ignored(HANDLED_AUTOMATICALLY)),
    ("pre-vote", Ignored("pre-vote is always on")),
    ("strict-reconfig-check", Ignored("membership changes are always checked")),
    ("enable-grpc-gateway", Ignored("the gateway is always on")),
    ("enable-v2", Ignored("etcd's v2 API is not supported")),
    ("enable-pprof", Ignored("Tenure has no pprof endpoint")),
    ("metrics", Ignored("/metrics always includes all metrics")),
    ("listen-metrics-urls", Setting("listen-metrics", first_url)),
    ("logger", Ignored("use --log-format instead")),
    ("log-outputs", Ignored("the log goes to standard error")),
    ("backend-batch-limit", Ignored(HANDLED_AUTOMATICALLY)),
    ("backend-batch-interval", Ignored(HANDLED_AUTOMATICALLY)),
    ("bcrypt-cost", Ignored("passwords are hashed with argon2id")),
    ("grpc-keepalive-min-time", Ignored("clients may ping as often as they like")),
    ("grpc-keepalive-interval", Ignored("idle connections are closed after five minutes")),
    ("grpc-keepalive-timeout", Ignored("idle connections are closed after five minutes")),
    ("wal-dir", Rejected("the log is always in --data-dir; mount the other disk on its `wal` directory")),
    ("config-file", Combined),
    ("force-new-cluster", Rejected("restore a snapshot into an empty data directory instead")),
    ("discovery", Rejected(USE_JOIN)),
    ("discovery-srv", Rejected(USE_JOIN)),
    ("discovery-token", Rejected(USE_JOIN)),
    ("discovery-endpoints", Rejected(USE_JOIN)),
    ("discovery-cacert", Ignored(NO_DISCOVERY)),
    ("discovery-cert", Ignored(NO_DISCOVERY)),
    ("discovery-dial-timeout", Ignored(NO_DISCOVERY)),
    ("discovery-fallback", Ignored(NO_DISCOVERY)),
    ("discovery-insecure-skip-tls-verify", Ignored(NO_DISCOVERY)),
    ("discovery-insecure-transport", Ignored(NO_DISCOVERY)),
    ("discovery-keepalive-time", Ignored(NO_DISCOVERY)),
    ("discovery-keepalive-timeout", Ignored(NO_DISCOVERY)),
    ("discovery-key", Ignored(NO_DISCOVERY)),
    ("discovery-password", Ignored(NO_DISCOVERY)),
    ("discovery-proxy", Ignored(NO_DISCOVERY)),
    ("discovery-request-timeout", Ignored(NO_DISCOVERY)),
    ("discovery-srv-name", Ignored(NO_DISCOVERY)),
    ("discovery-user", Ignored(NO_DISCOVERY)),
    ("cors", Combined),
    ("host-whitelist", Combined),
    ("listen-client-http-urls", Rejected("REST, gRPC and the gateway are all served at --listen-client-urls")),
    ("client-cert-file", Ignored(ONE_CERTIFICATE)),
    ("client-key-file", Ignored(ONE_CERTIFICATE)),
    ("peer-client-cert-file", Ignored(ONE_CERTIFICATE)),
    ("peer-client-key-file", Ignored(ONE_CERTIFICATE)),
    ("proxy", Combined),
    ("proxy-dial-timeout", Ignored(NO_PROXY)),
    ("proxy-failure-wait", Ignored(NO_PROXY)),
    ("proxy-read-timeout", Ignored(NO_PROXY)),
    ("proxy-refresh-interval", Ignored(NO_PROXY)),
    ("proxy-write-timeout", Ignored(NO_PROXY)),
    ("unsafe-no-fsync", Ignored("writes are always flushed to disk before they are acknowledged")),
    ("feature-gates", Ignored("Tenure has no feature gates; all features are on")),
    ("initial-election-tick-advance", Ignored("members do not wait for a full election timeout at startup")),
    ("max-learners", Ignored("there is no separate limit on learners")),
    ("compaction-batch-limit", Ignored(HANDLED_AUTOMATICALLY)),
    ("compaction-sleep-interval", Ignored(HANDLED_AUTOMATICALLY)),
    ("backend-bbolt-freelist-type", Ignored("Tenure does not use bbolt")),
    ("bootstrap-defrag-threshold-megabytes", Ignored("Tenure needs no defragmentation")),
    ("stop-grpc-service-on-defrag", Ignored("Tenure needs no defragmentation")),
    ("memory-mlock", Ignored("turn off swap on the host instead")),
    ("snapshot-catchup-entries", Ignored("use --snapshot-bytes to limit the size of the log")),
    ("downgrade-check-time", Ignored("to downgrade, restore a backup")),
    ("enable-lease-checkpoint", Ignored(LEASE_CHECKPOINTS)),
    ("enable-lease-checkpoint-persist", Ignored(LEASE_CHECKPOINTS)),
    ("enable-v2v3", Ignored("etcd's v2 API is not supported")),
    ("v2-deprecation", Ignored("etcd's v2 API is not supported")),
    ("txn-mode-write-with-shared-buffer", Ignored(HANDLED_AUTOMATICALLY)),
    ("wait-cluster-ready-timeout", Ignored("a member waits indefinitely, and logs that it is waiting")),
    ("warning-apply-duration", Ignored("slow requests are reported in the metrics")),
    ("warning-unary-request-duration", Ignored("slow requests are reported in the metrics")),
    ("raft-read-timeout", Ignored("it is derived from --election-timeout")),
    ("raft-write-timeout", Ignored("it is derived from --election-timeout")),
    ("socket-reuse-address", Ignored("a restarted member can reuse its port immediately")),
    ("socket-reuse-port", Ignored("two members cannot share a port")),
    ("set-member-localaddr", Ignored(NO_ADDRESS_CHECK)),
    ("initial-corrupt-check", Ignored("snapshots and the log are always checked at startup")),
    ("corrupt-check-time", Ignored("members compare their data automatically")),
    ("compact-hash-check-enabled", Ignored("members compare their data automatically")),
    ("compact-hash-check-time", Ignored("members compare their data automatically")),
    ("enable-distributed-tracing", Ignored(NO_TRACES)),
    ("distributed-tracing-address", Ignored(NO_TRACES)),
    ("distributed-tracing-instance-id", Ignored(NO_TRACES)),
    ("distributed-tracing-sampling-rate", Ignored(NO_TRACES)),
    ("distributed-tracing-service-name", Ignored(NO_TRACES)),
    ("debug", Ignored("use --log-level debug instead")),
    ("log-package-levels", Ignored("use --log-level with targets, such as `info,tenure::raft=debug`")),
    ("enable-log-rotation", Ignored("the log goes to standard error")),
    ("log-rotation-config-json", Ignored("the log goes to standard error")),
    ("peer-cert-file", Setting("peer-tls-cert", keep_value)),
    ("peer-key-file", Setting("peer-tls-key", keep_value)),
    ("peer-trusted-ca-file", Setting("peer-tls-ca", keep_value)),
    ("peer-crl-file", Setting("peer-tls-crl", keep_value)),
    ("peer-cert-allowed-cn", Setting("peer-tls-names", keep_value)),
    ("peer-cert-allowed-hostname", Setting("peer-tls-hosts", keep_value)),
    ("peer-client-cert-auth", Ignored("members always authenticate each other")),
    ("peer-auto-tls", Ignored("traffic between members is always encrypted")),
    ("peer-skip-client-san-verification", Ignored(NO_ADDRESS_CHECK)),
];

/// These etcd flags mean the same as the flag without the `experimental-` prefix.
const EXPERIMENTAL: &[&str] = &[
    "experimental-backend-bbolt-freelist-type",
    "experimental-bootstrap-defrag-threshold-megabytes",
    "experimental-compact-hash-check-enabled",
    "experimental-compact-hash-check-time",
    "experimental-compaction-batch-limit",
    "experimental-compaction-sleep-interval",
    "experimental-corrupt-check-time",
    "experimental-distributed-tracing-address",
    "experimental-distributed-tracing-instance-id",
    "experimental-distributed-tracing-sampling-rate",
    "experimental-distributed-tracing-service-name",
    "experimental-downgrade-check-time",
    "experimental-enable-distributed-tracing",
    "experimental-enable-lease-checkpoint",
    "experimental-enable-lease-checkpoint-persist",
    "experimental-enable-v2v3",
    "experimental-initial-corrupt-check",
    "experimental-max-learners",
    "experimental-memory-mlock",
    "experimental-peer-skip-client-san-verification",
    "experimental-set-member-localaddr",
    "experimental-snapshot-catchup-entries",
    "experimental-stop-grpc-service-on-defrag",
    "experimental-txn-mode-write-with-shared-buffer",
    "experimental-wait-cluster-ready-timeout",
    "experimental-warning-apply-duration",
    "experimental-warning-unary-request-duration",
];
/// `ETCD_` variables that are ignored silently: those that Kubernetes injects for a service called `etcd`, and others
/// that are not etcd's own settings.
const IGNORED_VARIABLES: &[&str] = &["SERVICE_", "PORT", "UNSUPPORTED_ARCH", "VERSION", "VER", "ROOT_PASSWORD"];

/// Settings that have the same name in etcd. Their `ETCD_` variables are read too.
const SHARED_SETTINGS: &[&str] = &[
    "name",
    "data-dir",
    "initial-cluster",
    "election-timeout",
    "max-request-bytes",
    "max-txn-ops",
    "max-concurrent-streams",
    "log-format",
    "log-level",
    "watch-progress-notify-interval",
    "auth-token",
    "auth-token-ttl",
    "tls-min-version",
    "tls-max-version",
];

const ENV_PREFIX: &str = "ETCD_";

/// Returns the names of the etcd-only flags, for the command-line parser.
pub fn etcd_flags() -> impl Iterator<Item = &'static str> {
    FLAGS.iter().map(|(name, _)| *name).chain(EXPERIMENTAL.iter().copied())
}

fn find_flag(name: &str) -> Option<&'static (&'static str, FlagHandling)> {
    let plain = EXPERIMENTAL.contains(&name).then(|| name.trim_start_matches("experimental-"));
    FLAGS.iter().find(|(known, _)| *known == plain.unwrap_or(name))
}

pub(super) fn is_flag(name: &str) -> bool {
    find_flag(name).is_some()
}

/// The etcd flags and variables that were given, translated to our settings.
#[derive(Debug, Default)]
pub(super) struct TranslatedFlags {
    pub(super) env: Vec<(&'static str, String)>,
    pub(super) flags: Vec<(&'static str, String)>,
    pub(super) warnings: Vec<String>,
    pub(super) problems: Vec<String>,
    /// The untranslated values, by etcd flag name.
    raw_values: BTreeMap<&'static str, (String, Source)>,
}

pub(super) fn translate(flags: &BTreeMap<String, String>, env: &BTreeMap<String, String>) -> TranslatedFlags {
    let mut found = TranslatedFlags::default();
    for (variable, text) in env {
        let Some(rest) = variable.strip_prefix(ENV_PREFIX).filter(|_| !text.is_empty()) else { continue };
        let name = rest.to_ascii_lowercase().replace('_', "-");
        if let Some(shared) = SHARED_SETTINGS.iter().find(|shared| **shared == name) {
            found.env.extend(convert_shared_value(shared, text).map(|value| (*shared, value)));
        } else if is_flag(&name) {
            found.translate_flag(&name, text, variable, Source::Env);
        } else if !IGNORED_VARIABLES.iter().any(|other| rest.starts_with(other)) {
            found.warnings.push(format!("{variable} is not a known etcd variable and is ignored"));
        }
    }
    for (name, text) in flags {
        found.translate_flag(name, text, &format!("--{name}"), Source::Flag);
    }
    found.translate_compaction();
    found.translate_client_tls();
    found.translate_access_flags();
    found
}

/// Converts the value of a shared setting from etcd's notation to ours. Returns `None` if it selects the default.
pub(super) fn convert_shared_value(name: &str, text: &str) -> Option<String> {
    Some(match name {
        "tls-min-version" | "tls-max-version" | "log-format" if text.is_empty() => return None,
        "auth-token-ttl" | "max-concurrent-streams" if text == "0" => return None,
        "watch-progress-notify-interval" if !text.is_empty() => {
            return convert_progress_interval(text).ok().filter(|value| !value.is_empty());
        }
        // etcd takes one number of milliseconds, and starts an election after one to two times that.
        "election-timeout" => match text.parse::<u64>() {
            Ok(ms) => format!("{ms}ms..{}ms", ms.saturating_mul(2)),
            Err(_) => text.to_owned(),
        },
        "log-format" if text == "console" => "text".to_owned(),
        "log-level" if !text.contains('=') => match text.to_ascii_lowercase().as_str() {
            "panic" | "dpanic" | "fatal" => "error".to_owned(),
            level => level.to_owned(),
        },
        _ => text.to_owned(),
    })
}

impl TranslatedFlags {
    fn translate_flag(&mut self, name: &str, text: &str, shown: &str, source: Source) {
        let Some((name, meaning)) = find_flag(name) else { return };
        self.raw_values.insert(name, (text.to_owned(), source));
        match meaning {
            Setting(key, words) => match words(text) {
                Ok(value) if value.is_empty() => {}
                Ok(value) if source == Source::Flag => self.flags.push((key, value)),
                Ok(value) => self.env.push((key, value)),
                Err(problem) => self.problems.push(format!("{shown} = {text:?}: {problem}")),
            },
            Combined => {}
            Rejected(_) if is_off(text) => {}
            Rejected(why) => self.problems.push(format!("{shown} is not supported: {why}")),
            Ignored(why) => self.warnings.push(format!("{shown} has no effect: {why}")),
        }
    }

    /// Combines etcd's compaction mode and retention into `auto-compact`.
    fn translate_compaction(&mut self) {
        let Some((retention, source)) = self.raw_values.get("auto-compaction-retention").cloned() else { return };
        let mode = self.raw_values.get("auto-compaction-mode").map_or("periodic", |(mode, _)| mode.as_str());
        let value = match (mode, retention.parse::<u64>()) {
            _ if retention.is_empty() || parse_duration(&retention) == Ok(Duration::ZERO) => "off".to_owned(),
            ("revision", Ok(count)) => {
                // etcd compacts only every five minutes, which gives watchers time to reconnect.
                self.add_setting(source, "auto-compact-min-age", "5m");
                count.to_string()
            }
            ("periodic" | "", Ok(hours)) => format!("{hours}h"),
            ("periodic" | "", Err(_)) => retention,
            _ => {
                self.problems.push(format!(
                    "--auto-compaction-retention = {retention:?}: not valid for --auto-compaction-mode {mode:?}"
                ));
                return;
            }
        };
        self.add_setting(source, "auto-compact", &value);
    }

    fn add_setting(&mut self, source: Source, key: &'static str, value: &str) {
        let layer = if source == Source::Flag { &mut self.flags } else { &mut self.env };
        layer.push((key, value.to_owned()));
    }

    /// Handles the flags that restrict access. In etcd, an asterisk or an empty value allows anybody.
    fn translate_access_flags(&mut self) {
        let given = |name: &str| self.raw_values.get(name).filter(|(text, _)| !text.is_empty()).cloned();
        let (pages, hosts, proxy) = (given("cors"), given("host-whitelist"), given("proxy"));
        match pages {
            Some((text, _)) if text == "*" => {
                let hint = "list each allowed origin as http://HOST[:PORT]";
                self.warnings.push(format!("--cors '*' has no effect: wildcards are not supported; {hint}"));
            }
            Some((text, Source::Flag)) => self.flags.push(("cors-origin", text)),
            Some((text, _)) => self.env.push(("cors-origin", text)),
            None => {}
        }
        if hosts.is_some_and(|(text, _)| text != "*") {
            let why = "Tenure does not filter requests by host name; use authentication to restrict access";
            self.problems.push(format!("--host-whitelist is not supported: {why}"));
        }
        if proxy.is_some_and(|(text, _)| text != "off" && !is_off(&text)) {
            self.problems.push(format!("--proxy is not supported: {NO_PROXY}"));
        }
    }

    /// etcd serves every host that can reach an address in `listen-client-urls`. Returns the source of that flag if it
    /// has such an address.
    pub(super) fn find_consent_to_open_access(&self) -> Option<Source> {
        let (urls, source) = self.raw_values.get("listen-client-urls")?;
        let addresses = listen_client(&convert_listen_urls(urls).ok()?).ok()?;
        addresses.iter().any(|address| !address.ip().is_loopback()).then_some(*source)
    }

    /// Returns whether `initial-cluster` names an existing cluster that this member should join.
    pub(super) fn is_joining_existing(&self) -> bool {
        self.raw_values.get("initial-cluster-state").is_some_and(|(state, _)| state == "existing")
    }
}

/// Returns the peer URLs of the other members in an `initial-cluster`.
pub(super) fn list_other_peer_urls(initial_cluster: &str, name: &str) -> String {
    let members = initial_cluster.split(',').filter_map(|member| member.split_once('='));
    members.filter(|(member, _)| *member != name).map(|(_, url)| url).collect::<Vec<_>>().join(",")
}

fn keep_value(text: &str) -> Result<String, String> {
    Ok(text.to_owned())
}

fn convert_millis(text: &str) -> Result<String, String> {
    let ms: u64 = text.parse().map_err(|_| "expected a number of milliseconds".to_owned())?;
    Ok(format!("{ms}ms"))
}

/// Whether a value is empty, or one of Go's spellings of false.
fn is_off(text: &str) -> bool {
    matches!(text, "" | "0" | "f" | "F" | "false" | "False" | "FALSE")
}

fn convert_switch(text: &str) -> Result<String, String> {
    let is_on = matches!(text, "1" | "t" | "T" | "True" | "TRUE");
    Ok(if is_on || (is_off(text) && !text.is_empty()) { is_on.to_string() } else { text.to_owned() })
}

/// In etcd, zero selects the default, and a very short interval is raised to the minimum.
fn convert_progress_interval(text: &str) -> Result<String, String> {
    Ok(match parse_duration(text) {
        Ok(Duration::ZERO) => String::new(),
        Ok(interval) if interval < Duration::from_millis(100) => "100ms".to_owned(),
        _ => text.to_owned(),
    })
}

/// In etcd, zero selects the default, and a negative quota means none.
fn convert_quota(text: &str) -> Result<String, String> {
    Ok(match text.parse::<i64>() {
        Ok(0) => String::new(),
        // This is the largest number that is exact in JavaScript.
        Ok(..0) => ((1_u64 << 53) - 1).to_string(),
        _ => text.to_owned(),
    })
}

fn first_url(text: &str) -> Result<String, String> {
    Ok(text.split(',').next().unwrap_or_default().trim().to_owned())
}

fn convert_listen_urls(text: &str) -> Result<String, String> {
    merge_listen_urls(text, CLIENT_PORT)
}

/// Converts listen URLs to addresses without duplicates. `0.0.0.0` replaces other addresses with the same port.
fn merge_listen_urls(text: &str, default_port: u16) -> Result<String, String> {
    let mut addresses = Vec::new();
    for url in text.split(',').filter(|url| !url.trim().is_empty()) {
        let address = Address::parse(url)?;
        let host = if address.host() == "localhost" { "127.0.0.1" } else { address.host() };
        addresses.push(format!("{host}:{}", address.port().unwrap_or(default_port)));
    }
    let everywhere: Vec<String> =
        addresses.iter().filter_map(|address| address.strip_prefix("0.0.0.0:").map(str::to_owned)).collect();
    let is_needed = |address: &String| {
        let port = address.rsplit(':').next().unwrap_or_default();
        address.starts_with("0.0.0.0:") || !everywhere.iter().any(|other| other == port)
    };
    addresses.retain(is_needed);
    addresses.sort_by_key(|address| !address.starts_with("0.0.0.0:"));
    addresses.dedup();
    Ok(addresses.join(","))
}

fn convert_single_listen_url(text: &str) -> Result<String, String> {
    let addresses = merge_listen_urls(text, PEER_PORT)?;
    if addresses.contains(',') {
        return Err(
            "only one peer address is supported; give one URL, or http://0.0.0.0:PORT for all interfaces".to_owned()
        );
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn translate_flags(given: &[(&str, &str)]) -> TranslatedFlags {
        let given = given.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        translate(&given, &BTreeMap::new())
    }

    #[test]
    fn common_etcd_flags_are_translated() {
        let found = translate_flags(&[
            ("listen-client-urls", "http://0.0.0.0:2379"),
            ("advertise-client-urls", "http://10.0.0.1:2379,http://a:2379"),
            ("heartbeat-interval", "100"),
            ("quota-backend-bytes", "8589934592"),
            ("auto-compaction-mode", "periodic"),
            ("auto-compaction-retention", "8"),
        ]);
        assert!(found.problems.is_empty() && found.warnings.is_empty(), "{found:?}");
        let expected = [
            ("advertise-client", "http://10.0.0.1:2379"),
            ("heartbeat", "100ms"),
            ("listen-client", "0.0.0.0:2379"),
            ("quota-bytes", "8589934592"),
            ("auto-compact", "8h"),
        ];
        assert_eq!(found.flags, expected.map(|(key, value)| (key, value.to_owned())));
    }

    #[test]
    fn values_that_mean_off_or_default_are_accepted() {
        use crate::config::{AutoCompact, Config, Layers, Settings};
        let load = |line: &str| {
            let flags = line.split(' ').map(|flag| flag.split_once('=').unwrap());
            let flags = flags.map(|(name, text)| (name.to_owned(), text.to_owned())).collect();
            Settings::from_config(&Config::from_layers(Layers { flags, ..Layers::default() }).unwrap()).unwrap()
        };
        let settings = load(
            "quota-backend-bytes=-1 tls-max-version= auth-token-ttl=0 max-concurrent-streams=0 max-txn-ops=0 auto-tls=F \
             watch-progress-notify-interval=0s auto-compaction-mode= auto-compaction-retention=0s client-cert-auth=0 \
             force-new-cluster=False log-format= config-file=",
        );
        assert!(settings.quota_bytes > 1 << 50 && settings.tls.is_none());
        assert_eq!((settings.auto_compact, settings.txn_ops_max), (AutoCompact::Off, 128));
        let settings = load("auto-compaction-mode=revision auto-compaction-retention=100");
        assert_eq!(settings.auto_compact_min_age, Duration::from_secs(300));
    }

    #[test]
    fn listen_urls_beyond_loopback_consent_to_open_access() {
        use crate::config::{Config, Layers, Settings};
        let allows = |flags: &[(&str, &str)], env: &[(&str, &str)]| {
            let [flags, env] =
                [flags, env].map(|all| all.iter().map(|&(name, text)| (name.into(), text.into())).collect());
            let config = Config::from_layers(Layers { flags, env, file: None }).unwrap();
            Settings::from_config(&config).unwrap().allows_open_access
        };
        let (exposed, image) =
            (("listen-client-urls", "http://0.0.0.0:2379"), ("TENURE_LISTEN_CLIENT", "0.0.0.0:2379"));
        assert!(allows(&[exposed], &[]));
        assert!(allows(&[], &[image, ("ETCD_LISTEN_CLIENT_URLS", "http://127.0.0.1:2379,http://192.0.2.1:2379")]));
        assert!(!allows(&[], &[image, ("ETCD_LISTEN_CLIENT_URLS", "http://localhost:2379")]));
        assert!(!allows(&[exposed], &[("TENURE_ALLOW_OPEN_ACCESS", "false")]));
        assert!(!allows(&[], &[image]));

        let jwt = ("ETCD_AUTH_TOKEN", "jwt,sign-method=RS256,priv-key=k");
        for sign in [
            &[jwt][..],
            &[("ETCD_ROOT_PASSWORD", "pw")],
            &[("ETCD_ROOT_PASSWORD", "")],
            &[("ETCD_ROOT_PASSWORD_FILE", "pw")],
            &[("ETCD_ROOT_PASSWORD", "pw"), ("ALLOW_NONE_AUTHENTICATION", "yes")],
            &[("ALLOW_NONE_AUTHENTICATION", "no")],
            &[("ALLOW_NONE_AUTHENTICATION", "off")],
            &[("TENURE_INITIAL_ROOT_PASSWORD_FILE", "pw")],
            &[("TENURE_OIDC_ISSUER", "https://a"), ("TENURE_OIDC_CLIENT_ID", "a"), ("TENURE_OIDC_ROLES", "sub=*:a")],
            &[("TENURE_TLS_CERT", "c"), ("TENURE_TLS_MODE", "allow"), ("TENURE_TLS_CLIENT_CA", "ca")],
        ] {
            assert!(!allows(&[exposed], sign), "{sign:?}");
            assert!(allows(&[exposed, ("allow-open-access", "true")], sign), "{sign:?}");
        }
        assert!(allows(&[exposed], &[jwt, ("ALLOW_NONE_AUTHENTICATION", "yes")]));
    }

    #[test]
    fn unsupported_flags_are_rejected() {
        for flag in ["discovery", "wal-dir"] {
            assert_eq!(translate_flags(&[(flag, "x")]).problems.len(), 1, "{flag}");
            assert!(translate_flags(&[(flag, "")]).problems.is_empty(), "{flag}");
        }
    }

    #[test]
    fn flags_without_effect_cause_warnings() {
        let found = translate_flags(&[("snapshot-count", "10000"), ("max-wals", "5")]);
        assert_eq!((found.warnings.len(), found.problems.len()), (2, 0));
    }

    #[test]
    fn access_restrictions_are_applied_or_rejected() {
        assert_eq!(
            translate_flags(&[("cors", "http://a.example")]).flags,
            [("cors-origin", "http://a.example".to_owned())]
        );
        for (flag, any, some) in [("cors", "*", ""), ("host-whitelist", "*", "a.example"), ("proxy", "off", "on")] {
            assert!(translate_flags(&[(flag, any)]).problems.is_empty(), "{flag}");
            assert_eq!(translate_flags(&[(flag, some)]).problems.len(), usize::from(!some.is_empty()), "{flag}");
        }
    }

    #[test]
    fn listen_urls_are_deduplicated() {
        let listens = |urls: &str| convert_listen_urls(urls).unwrap();
        assert_eq!(listens("http://10.0.0.1:2379,http://localhost:2379"), "10.0.0.1:2379,127.0.0.1:2379");
        assert_eq!(listens("http://127.0.0.1:2379,https://0.0.0.0:2379/"), "0.0.0.0:2379");
        assert_eq!(listens("http://127.0.0.1:1,https://0.0.0.0:2"), "0.0.0.0:2,127.0.0.1:1");
        assert!(convert_listen_urls("unix://localhost:1").unwrap_err().contains("Unix sockets"));
        assert!(convert_single_listen_url("http://a:1,http://b:1").is_err());
    }

    #[test]
    fn unknown_etcd_variable_causes_a_warning() {
        let env = [("ETCD_QUOTA", "1"), ("ETCD_PORT", "tcp://10.0.0.1:2379"), ("ETCD_SERVICE_HOST", "10.0.0.1")];
        let env = env.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let warnings = translate(&BTreeMap::new(), &env).warnings;
        assert!(
            matches!(&warnings[..], [one] if one.starts_with("ETCD_QUOTA is not a known etcd variable")),
            "{warnings:?}"
        );
    }

    #[test]
    fn etcd_variables_are_translated_like_flags() {
        let env =
            [("ETCD_NAME", "a"), ("ETCD_ELECTION_TIMEOUT", "1000"), ("ETCD_LISTEN_PEER_URLS", "http://localhost:1")];
        let env = env.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let found = translate(&BTreeMap::new(), &env);
        let expected = [("election-timeout", "1000ms..2000ms"), ("listen-peer", "127.0.0.1:1"), ("name", "a")];
        assert_eq!(found.env, expected.map(|(key, value)| (key, value.to_owned())));
    }

    #[test]
    fn existing_cluster_state_joins_through_the_other_members() {
        assert!(translate_flags(&[("initial-cluster-state", "existing")]).is_joining_existing());
        assert_eq!(list_other_peer_urls("a=http://a:1,b=http://b:1,c=http://c:1", "b"), "http://a:1,http://c:1");
    }
}
