//! Gives extreme values to every setting, and runs a member with each value that is accepted.

use super::{Quantity, U64_MAX, assert_no_failures, find_panic};
use crate::support::rest_client::TIMEOUT;
use crate::support::{binary_path, http_client};
use futures_util::{StreamExt, future, stream};
use rustix::process::{Pid, Signal, kill_process};
use std::collections::BTreeMap;
use std::process::Stdio;
use tenure_node::config::{Config, KEYS, Layers, Settings, etcd_flags};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, BufReader};
use tokio::process::Command;

type Flags = BTreeMap<String, String>;

const CONCURRENT_MEMBERS: usize = 4;
/// Requests that make a member use its settings. They may be refused, for example for lack of disk space.
const REQUESTS: &[(&str, &str)] = &[
    ("/v1/txn", r#"{"then":[{"put":{"key":"k","value":"v","ttl":"1h"}},{"get":{"key":"k"}}]}"#),
    ("/v3/watch", r#"{"create_request":{"key":"aw==","progress_notify":true}}"#),
    ("/v3/maintenance/status", "{}"),
    ("/v1/doctor", ""),
    ("/v1/backups", ""),
    ("/metrics", ""),
];
const LOGIN_REQUESTS: &[(&str, &str)] = &[
    ("/v3/auth/user/add", r#"{"name":"root","password":"password"}"#),
    ("/v3/auth/user/grant", r#"{"user":"root","role":"root"}"#),
    ("/v3/auth/enable", "{}"),
    ("/v3/auth/authenticate", r#"{"name":"root","password":"password"}"#),
];

fn to_flags(pairs: &[(&str, &str)]) -> Flags {
    pairs.iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn is_accepted(flags: &Flags) -> bool {
    let config = Config::from_layers(Layers { flags: flags.clone(), ..Layers::default() });
    config.and_then(|config| Settings::from_config(&config)).is_ok()
}

/// Runs a member until it has answered the requests, stops it, and returns what went wrong.
async fn find_failure(flags: &Flags) -> Option<String> {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("secret"), "secret").unwrap();
    let mut command = Command::new(binary_path());
    command.env_clear().current_dir(dir.path()).stderr(Stdio::piped()).kill_on_drop(true);
    command.args(["serve", "--listen-client=127.0.0.1:0", "--listen-peer=127.0.0.1:0", "--audit-log=audit"]);
    command.arg("--backup-to").arg(dir.path().join("backups"));
    let mut child = command.args(flags.iter().map(|(name, value)| format!("--{name}={value}"))).spawn().unwrap();
    let (mut stderr, mut log) = (BufReader::new(child.stderr.take().unwrap()), String::new());
    let run = async {
        while !log.contains("://127.0.0.1:") && stderr.read_line(&mut log).await.unwrap() > 0 {}
        if let Some((_, rest)) = log.split_once("://127.0.0.1:") {
            let port: String = rest.chars().take_while(char::is_ascii_digit).collect();
            let http = http_client();
            let logins = if flags.contains_key("auth-token") { LOGIN_REQUESTS } else { &[] };
            for (path, body) in REQUESTS.iter().chain(logins) {
                let url = format!("http://127.0.0.1:{port}{path}");
                let request = if body.is_empty() { http.get(url) } else { http.post(url).body(*body) };
                request.header("content-type", "application/json").send().await.ok();
            }
            kill_process(Pid::from_raw(child.id().unwrap().cast_signed()).unwrap(), Signal::TERM).unwrap();
        }
        stderr.read_to_string(&mut log).await.unwrap();
        child.wait().await.unwrap()
    };
    let ended = tokio::time::timeout(TIMEOUT, run).await;
    let is_clean = ended.as_ref().is_ok_and(|status| status.success());
    let problem = find_panic(&log).or_else(|| (!is_clean).then(|| format!("{ended:?}: {log}")));
    problem.map(|problem| format!("{flags:?}: {problem}"))
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn no_setting_panics() {
    let mut cases = Vec::new();
    for key in KEYS {
        let values = Quantity::from_value_name(key.value_name).unwrap().map_or(&[][..], Quantity::extremes);
        cases.extend(values.iter().map(|value| to_flags(&[(key.name, value)])));
    }
    // Quantities inside other values, and those that are accepted only together.
    let (range, jwt) = (format!("1s..{U64_MAX}"), format!("jwt,sign-method=HS256,priv-key=secret,ttl={U64_MAX}"));
    let long_range = format!("9000y..{U64_MAX}");
    for pairs in [
        &[("auth-token", jwt.as_str())][..],
        &[("election-timeout", &range), ("disk-stall-abort", "0")],
        &[("election-timeout", &long_range), ("heartbeat", "4000y"), ("disk-stall-abort", "0")],
    ] {
        cases.push(to_flags(pairs));
        assert!(is_accepted(&to_flags(pairs)), "{pairs:?}");
    }
    // etcd's flags are translated to the settings above, so it is enough to check them.
    for name in etcd_flags().filter(|name| !name.ends_with("-urls")) {
        for value in Quantity::Number.extremes() {
            is_accepted(&to_flags(&[(name, value)]));
        }
    }
    cases.retain(is_accepted);
    assert!(cases.len() > 20, "{cases:?}");
    let runs = stream::iter(&cases).map(find_failure).buffer_unordered(CONCURRENT_MEMBERS);
    assert_no_failures(&runs.filter_map(future::ready).collect::<Vec<_>>().await);
}
