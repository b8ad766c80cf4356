//! Translates etcd's flags and environment variables, so that whatever launches `etcd` can launch `tenure serve`.
//!
//! Invariants: an unsupported flag is rejected if ignoring it would do something other than what was asked for, as with
//! encryption. Every other flag that has no effect here gets a warning.

mod tls;

use super::Source;
use std::collections::BTreeMap;

/// How an etcd flag is handled.
#[derive(Debug, Clone, Copy)]
enum Meaning {
    /// It maps to one of our settings. The function converts its value.
    Setting(&'static str, fn(&str) -> Result<String, String>),
    /// It is interpreted together with other flags, at the end of `translate`.
    Joint,
    /// It has no effect. The text says why.
    Moot(&'static str),
    /// It is rejected, because ignoring it would be wrong.
    Refused(&'static str),
}

use Meaning::{Joint, Moot, Refused, Setting};

const NO_ADDRESSES: &str = "a member's address is not compared with its certificate when it calls";
const OWN_CARE: &str = "Tenure does this by itself";
const NO_TRACES: &str = "there are no traces yet";
const NO_DISCOVERY: &str = "it says something only with --discovery, which there is not";
const NO_PROXY: &str = "Tenure is no proxy; let clients name several members";
const JOIN: &str = "use --join and --bootstrap-expect instead";
const ONE_CERTIFICATE: &str = "a member shows the same certificate to those it calls";

/// The etcd flags that we have no setting of the same name for. Each also exists as an `ETCD_` variable.
const FLAGS: &[(&str, Meaning)] = &[
    ("listen-client-urls", Setting("listen-client", listen)),
    ("advertise-client-urls", Setting("advertise-client", first_url)),
    ("listen-peer-urls", Setting("listen-peer", listen_once)),
    ("initial-advertise-peer-urls", Setting("advertise-peer", first_url)),
    ("quota-backend-bytes", Setting("quota-bytes", quota)),
    ("heartbeat-interval", Setting("heartbeat", millis)),
    ("experimental-watch-progress-notify-interval", Setting("watch-progress-notify-interval", same)),
    ("cert-file", Setting("tls-cert", same)),
    ("key-file", Setting("tls-key", same)),
    ("trusted-ca-file", Joint),
    ("client-cert-auth", Joint),
    ("client-crl-file", Setting("tls-client-crl", same)),
    ("client-cert-allowed-hostname", Setting("tls-client-hosts", same)),
    ("auto-tls", Setting("tls-auto", same)),
    ("self-signed-cert-validity", Moot("a certificate that a member makes is renewed by itself")),
    ("cipher-suites", Setting("tls-cipher-suites", same)),
    ("initial-cluster-state", Joint),
    ("auto-compaction-mode", Joint),
    ("auto-compaction-retention", Joint),
    ("initial-cluster-token", Moot("a cluster's id is random here, so that two are never taken for one")),
    ("snapshot-count", Moot("--snapshot-bytes says how much log there may be")),
    ("max-txn-ops", Moot("a transaction has at most 128 operations")),
    ("max-snapshots", Moot(OWN_CARE)),
    ("max-wals", Moot(OWN_CARE)),
    ("pre-vote", Moot("members always ask before they stand for election")),
    ("strict-reconfig-check", Moot("changes of the membership are always checked")),
    ("enable-grpc-gateway", Moot("the gateway is always there")),
    ("enable-v2", Moot("etcd's first API is not offered")),
    ("enable-pprof", Moot("there are no profiles")),
    ("metrics", Moot("/metrics tells everything")),
    ("listen-metrics-urls", Setting("listen-metrics", first_url)),
    ("logger", Moot("--log-format chooses")),
    ("log-outputs", Moot("the log goes to standard error")),
    ("backend-batch-limit", Moot(OWN_CARE)),
    ("backend-batch-interval", Moot(OWN_CARE)),
    ("bcrypt-cost", Moot("passwords are hashed by argon2id")),
    ("grpc-keepalive-min-time", Moot("clients may ping as often as they like")),
    ("grpc-keepalive-interval", Moot("idle connections are closed after five minutes")),
    ("grpc-keepalive-timeout", Moot("idle connections are closed after five minutes")),
    ("wal-dir", Refused("the log is below --data-dir; mount its `wal` directory where it should be")),
    ("config-file", Refused("write the settings into a TOML file, and give it as --config")),
    ("force-new-cluster", Refused("restore a snapshot into an empty data directory instead")),
    ("discovery", Refused(JOIN)),
    ("discovery-srv", Refused(JOIN)),
    ("discovery-token", Refused(JOIN)),
    ("discovery-endpoints", Refused(JOIN)),
    ("discovery-cacert", Moot(NO_DISCOVERY)),
    ("discovery-cert", Moot(NO_DISCOVERY)),
    ("discovery-dial-timeout", Moot(NO_DISCOVERY)),
    ("discovery-fallback", Moot(NO_DISCOVERY)),
    ("discovery-insecure-skip-tls-verify", Moot(NO_DISCOVERY)),
    ("discovery-insecure-transport", Moot(NO_DISCOVERY)),
    ("discovery-keepalive-time", Moot(NO_DISCOVERY)),
    ("discovery-keepalive-timeout", Moot(NO_DISCOVERY)),
    ("discovery-key", Moot(NO_DISCOVERY)),
    ("discovery-password", Moot(NO_DISCOVERY)),
    ("discovery-proxy", Moot(NO_DISCOVERY)),
    ("discovery-request-timeout", Moot(NO_DISCOVERY)),
    ("discovery-srv-name", Moot(NO_DISCOVERY)),
    ("discovery-user", Moot(NO_DISCOVERY)),
    ("cors", Joint),
    ("host-whitelist", Joint),
    ("listen-client-http-urls", Refused("REST, gRPC and its gateway are all at --listen-client-urls")),
    ("client-cert-file", Moot(ONE_CERTIFICATE)),
    ("client-key-file", Moot(ONE_CERTIFICATE)),
    ("peer-client-cert-file", Moot(ONE_CERTIFICATE)),
    ("peer-client-key-file", Moot(ONE_CERTIFICATE)),
    ("proxy", Joint),
    ("proxy-dial-timeout", Moot(NO_PROXY)),
    ("proxy-failure-wait", Moot(NO_PROXY)),
    ("proxy-read-timeout", Moot(NO_PROXY)),
    ("proxy-refresh-interval", Moot(NO_PROXY)),
    ("proxy-write-timeout", Moot(NO_PROXY)),
    ("unsafe-no-fsync", Moot("what is answered has always been flushed")),
    ("feature-gates", Moot("there are no gates: what a release has is on")),
    ("initial-election-tick-advance", Moot("members do not wait for a whole election timeout at their start")),
    ("max-learners", Moot("there may be as many learners as members")),
    ("compaction-batch-limit", Moot(OWN_CARE)),
    ("compaction-sleep-interval", Moot(OWN_CARE)),
    ("backend-bbolt-freelist-type", Moot("the store has no such list")),
    ("bootstrap-defrag-threshold-megabytes", Moot("there is nothing to defragment")),
    ("stop-grpc-service-on-defrag", Moot("there is nothing to defragment")),
    ("memory-mlock", Moot("a host of a member should have no swap")),
    ("snapshot-catchup-entries", Moot("--snapshot-bytes says how much log there may be")),
    ("downgrade-check-time", Moot("the way back to a former release is a backup")),
    ("enable-lease-checkpoint", Moot("leases always keep their remaining time")),
    ("enable-lease-checkpoint-persist", Moot("leases always keep their remaining time")),
    ("enable-v2v3", Moot("etcd's first API is not offered")),
    ("v2-deprecation", Moot("etcd's first API is not offered")),
    ("txn-mode-write-with-shared-buffer", Moot(OWN_CARE)),
    ("wait-cluster-ready-timeout", Moot("a member waits for as long as it takes, and says so")),
    ("warning-apply-duration", Moot("slow requests are in the metrics")),
    ("warning-unary-request-duration", Moot("slow requests are in the metrics")),
    ("raft-read-timeout", Moot("it follows from --election-timeout")),
    ("raft-write-timeout", Moot("it follows from --election-timeout")),
    ("socket-reuse-address", Moot("a restarted member takes its port back at once")),
    ("socket-reuse-port", Moot("two members cannot share a port")),
    ("set-member-localaddr", Moot(NO_ADDRESSES)),
    ("initial-corrupt-check", Moot("snapshots and log are always checked at the start")),
    ("corrupt-check-time", Moot("members compare their states by themselves")),
    ("compact-hash-check-enabled", Moot("members compare their states by themselves")),
    ("compact-hash-check-time", Moot("members compare their states by themselves")),
    ("enable-distributed-tracing", Moot(NO_TRACES)),
    ("distributed-tracing-address", Moot(NO_TRACES)),
    ("distributed-tracing-instance-id", Moot(NO_TRACES)),
    ("distributed-tracing-sampling-rate", Moot(NO_TRACES)),
    ("distributed-tracing-service-name", Moot(NO_TRACES)),
    ("debug", Moot("--log-level debug does this")),
    ("log-package-levels", Moot("--log-level takes targets: `info,tenure::raft=debug`")),
    ("enable-log-rotation", Moot("the log goes to standard error")),
    ("log-rotation-config-json", Moot("the log goes to standard error")),
    ("peer-cert-file", Setting("peer-tls-cert", same)),
    ("peer-key-file", Setting("peer-tls-key", same)),
    ("peer-trusted-ca-file", Setting("peer-tls-ca", same)),
    ("peer-crl-file", Setting("peer-tls-crl", same)),
    ("peer-cert-allowed-cn", Setting("peer-tls-names", same)),
    ("peer-cert-allowed-hostname", Setting("peer-tls-hosts", same)),
    ("peer-client-cert-auth", Moot("members always show each other who they are")),
    ("peer-auto-tls", Moot("members always encrypt what they say to each other")),
    ("peer-skip-client-san-verification", Moot(NO_ADDRESSES)),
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
/// that are not settings.
const OTHERS_VARIABLES: &[&str] = &["SERVICE_", "PORT", "UNSUPPORTED_ARCH", "VERSION", "VER"];

/// Settings that have the same name in etcd. Their `ETCD_` variables are read too.
const SHARED: &[&str] = &[
    "name",
    "data-dir",
    "initial-cluster",
    "election-timeout",
    "max-request-bytes",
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

fn find(name: &str) -> Option<&'static (&'static str, Meaning)> {
    let plain = EXPERIMENTAL.contains(&name).then(|| name.trim_start_matches("experimental-"));
    FLAGS.iter().find(|(known, _)| *known == plain.unwrap_or(name))
}

pub(super) fn is_flag(name: &str) -> bool {
    find(name).is_some()
}

/// The etcd flags and variables that were given, translated to our settings.
#[derive(Debug, Default)]
pub(super) struct Translated {
    pub(super) env: Vec<(&'static str, String)>,
    pub(super) flags: Vec<(&'static str, String)>,
    pub(super) warnings: Vec<String>,
    pub(super) problems: Vec<String>,
    /// The untranslated values, by etcd flag name.
    given: BTreeMap<&'static str, (String, Source)>,
}

pub(super) fn translate(flags: &BTreeMap<String, String>, env: &BTreeMap<String, String>) -> Translated {
    let mut found = Translated::default();
    for (variable, text) in env {
        let Some(rest) = variable.strip_prefix(ENV_PREFIX).filter(|_| !text.is_empty()) else { continue };
        let name = rest.to_ascii_lowercase().replace('_', "-");
        if let Some(shared) = SHARED.iter().find(|shared| **shared == name) {
            found.env.push((shared, shared_value(shared, text)));
        } else if is_flag(&name) {
            found.take(&name, text, variable, Source::Env);
        } else if !OTHERS_VARIABLES.iter().any(|other| rest.starts_with(other)) {
            found.warnings.push(format!("{variable} is no variable of etcd's that is known here, and is ignored"));
        }
    }
    for (name, text) in flags {
        found.take(name, text, &format!("--{name}"), Source::Flag);
    }
    found.retention();
    found.encryption();
    found.access();
    found
}

/// Converts the value of a shared setting from etcd's notation to ours.
pub(super) fn shared_value(name: &str, text: &str) -> String {
    match name {
        // etcd takes one number of milliseconds, and starts an election after one to two times that.
        "election-timeout" => match text.parse::<u64>() {
            Ok(ms) => format!("{ms}ms..{}ms", ms.saturating_mul(2)),
            Err(_) => text.to_owned(),
        },
        "log-format" if text == "console" => "text".to_owned(),
        "log-level" if matches!(text, "panic" | "dpanic" | "fatal") => "error".to_owned(),
        _ => text.to_owned(),
    }
}

impl Translated {
    fn take(&mut self, name: &str, text: &str, shown: &str, source: Source) {
        let Some((name, meaning)) = find(name) else { return };
        self.given.insert(name, (text.to_owned(), source));
        let off = matches!(text, "false" | "");
        match meaning {
            Setting(key, words) => match words(text) {
                Ok(value) if value.is_empty() => {}
                Ok(value) if source == Source::Flag => self.flags.push((key, value)),
                Ok(value) => self.env.push((key, value)),
                Err(problem) => self.problems.push(format!("{shown} = {text:?}: {problem}")),
            },
            Joint => {}
            Refused(_) if off => {}
            Refused(why) => self.problems.push(format!("{shown} is not supported: {why}")),
            Moot(why) => self.warnings.push(format!("{shown} has no effect: {why}")),
        }
    }

    /// Combines etcd's compaction mode and retention into `auto-compact`.
    fn retention(&mut self) {
        let Some((retention, source)) = self.given.get("auto-compaction-retention").cloned() else { return };
        let mode = self.given.get("auto-compaction-mode").map_or("periodic", |(mode, _)| mode.as_str());
        let value = match (mode, retention.parse::<u64>()) {
            (_, Ok(0)) => "off".to_owned(),
            ("revision", Ok(count)) => count.to_string(),
            ("periodic", Ok(hours)) => format!("{hours}h"),
            ("periodic", Err(_)) => retention,
            _ => {
                self.problems.push(format!("--auto-compaction-retention = {retention:?}: not for mode {mode:?}"));
                return;
            }
        };
        if source == Source::Flag { &mut self.flags } else { &mut self.env }.push(("auto-compact", value));
    }

    /// Handles the flags that restrict access. In etcd, an asterisk or an empty value allows anybody.
    fn access(&mut self) {
        let given = |name: &str| self.given.get(name).filter(|(text, _)| !text.is_empty()).cloned();
        let (pages, hosts, proxy) = (given("cors"), given("host-whitelist"), given("proxy"));
        match pages {
            Some((text, _)) if text == "*" => {
                let hint = "name those that may: http://HOST[:PORT]";
                self.warnings.push(format!("--cors '*' has no effect: not every web page may use this store; {hint}"));
            }
            Some((text, Source::Flag)) => self.flags.push(("cors-origin", text)),
            Some((text, _)) => self.env.push(("cors-origin", text)),
            None => {}
        }
        if hosts.is_some_and(|(text, _)| text != "*") {
            let why = "a request counts by who it is from, not by the name it was sent to";
            self.problems.push(format!("--host-whitelist is not supported: {why}"));
        }
        if proxy.is_some_and(|(text, _)| text != "off") {
            self.problems.push(format!("--proxy is not supported: {NO_PROXY}"));
        }
    }

    /// Returns whether `initial-cluster` names an existing cluster that this member should join.
    pub(super) fn joins(&self) -> bool {
        self.given.get("initial-cluster-state").is_some_and(|(state, _)| state == "existing")
    }
}

/// Returns the peer URLs of the other members in an `initial-cluster`.
pub(super) fn others(initial_cluster: &str, name: &str) -> String {
    let members = initial_cluster.split(',').filter_map(|member| member.split_once('='));
    members.filter(|(member, _)| *member != name).map(|(_, url)| url).collect::<Vec<_>>().join(",")
}

fn same(text: &str) -> Result<String, String> {
    Ok(text.to_owned())
}

fn millis(text: &str) -> Result<String, String> {
    let ms: u64 = text.parse().map_err(|_| "expected a number of milliseconds".to_owned())?;
    Ok(format!("{ms}ms"))
}

/// In etcd, zero selects the default.
fn quota(text: &str) -> Result<String, String> {
    Ok(if text == "0" { String::new() } else { text.to_owned() })
}

fn first_url(text: &str) -> Result<String, String> {
    Ok(text.split(',').next().unwrap_or_default().trim().to_owned())
}

/// Converts listen URLs to addresses without duplicates. `0.0.0.0` replaces other addresses with the same port.
fn listen(text: &str) -> Result<String, String> {
    let urls = text.split(',').map(str::trim).filter(|url| !url.is_empty());
    let mut addresses = Vec::new();
    for url in urls {
        let address = url.strip_prefix("http://").or_else(|| url.strip_prefix("https://"));
        let expected = || match url.starts_with("unix") {
            true => "there are no Unix sockets; give http://HOST:PORT".to_owned(),
            false => "expected http://HOST:PORT or https://HOST:PORT".to_owned(),
        };
        let address = address.ok_or_else(expected)?;
        addresses.push(address.trim_end_matches('/').replace("localhost:", "127.0.0.1:"));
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

fn listen_once(text: &str) -> Result<String, String> {
    let addresses = listen(text)?;
    if addresses.contains(',') {
        return Err("members meet at one address; give one URL, or http://0.0.0.0:PORT for all".to_owned());
    }
    Ok(addresses)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn flags(given: &[(&str, &str)]) -> Translated {
        let given = given.iter().map(|(name, text)| ((*name).to_owned(), (*text).to_owned())).collect();
        translate(&given, &BTreeMap::new())
    }

    #[test]
    fn the_lines_that_start_etcd_start_this() {
        let found = flags(&[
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
    fn what_cannot_be_done_is_refused_and_not_ignored() {
        for flag in ["discovery", "wal-dir"] {
            assert_eq!(flags(&[(flag, "x")]).problems.len(), 1, "{flag}");
            assert!(flags(&[(flag, "")]).problems.is_empty(), "{flag}");
        }
    }

    #[test]
    fn what_has_no_meaning_is_said() {
        let found = flags(&[("snapshot-count", "10000"), ("max-wals", "5")]);
        assert_eq!((found.warnings.len(), found.problems.len()), (2, 0));
    }

    #[test]
    fn what_restricts_access_is_done_or_refused() {
        assert_eq!(flags(&[("cors", "http://a.example")]).flags, [("cors-origin", "http://a.example".to_owned())]);
        for (flag, any, some) in [("cors", "*", ""), ("host-whitelist", "*", "a.example"), ("proxy", "off", "on")] {
            assert!(flags(&[(flag, any)]).problems.is_empty(), "{flag}");
            assert_eq!(flags(&[(flag, some)]).problems.len(), usize::from(!some.is_empty()), "{flag}");
        }
    }

    #[test]
    fn an_address_is_listened_on_once() {
        let listens = |urls: &str| listen(urls).unwrap();
        assert_eq!(listens("http://10.0.0.1:2379,http://localhost:2379"), "10.0.0.1:2379,127.0.0.1:2379");
        assert_eq!(listens("http://127.0.0.1:2379,https://0.0.0.0:2379/"), "0.0.0.0:2379");
        assert_eq!(listens("http://127.0.0.1:1,https://0.0.0.0:2"), "0.0.0.0:2,127.0.0.1:1");
        assert!(listen("unix://localhost:1").unwrap_err().contains("Unix sockets"));
        assert!(listen_once("http://a:1,http://b:1").is_err());
    }

    #[test]
    fn a_variable_that_nobody_knows_is_told_of() {
        let env = [("ETCD_QUOTA", "1"), ("ETCD_PORT", "tcp://10.0.0.1:2379"), ("ETCD_SERVICE_HOST", "10.0.0.1")];
        let env = env.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let warnings = translate(&BTreeMap::new(), &env).warnings;
        assert!(matches!(&warnings[..], [one] if one.starts_with("ETCD_QUOTA is no variable")), "{warnings:?}");
    }

    #[test]
    fn variables_are_read_as_flags_are() {
        let env =
            [("ETCD_NAME", "a"), ("ETCD_ELECTION_TIMEOUT", "1000"), ("ETCD_LISTEN_PEER_URLS", "http://localhost:1")];
        let env = env.map(|(name, text)| (name.to_owned(), text.to_owned())).into();
        let found = translate(&BTreeMap::new(), &env);
        let expected = [("election-timeout", "1000ms..2000ms"), ("listen-peer", "127.0.0.1:1"), ("name", "a")];
        assert_eq!(found.env, expected.map(|(key, value)| (key, value.to_owned())));
    }

    #[test]
    fn an_existing_cluster_is_joined_by_the_others() {
        assert!(flags(&[("initial-cluster-state", "existing")]).joins());
        assert_eq!(others("a=http://a:1,b=http://b:1,c=http://c:1", "b"), "http://a:1,http://c:1");
    }
}
