//! The startup banner, printed to standard error before the log lines of normal operation.

use crate::config::{Settings, TlsMode};
use serde_json::json;
use tenure_net::Listener;
use tenure_net::tls::format_unix_seconds;
use tenure_raft::Consensus;
use tenure_service::Service;
use tenure_service::auth::{AuthMode, OpenAccess};
use tenure_telemetry::build_info::{INSTALL_COMMAND, IS_OPTIMISED};
use tenure_telemetry::stderr::{self, Priority};

pub(crate) fn print_banner(
    config: &Settings,
    listener: &Listener,
    service: &Service,
    consensus: &Consensus,
    is_json: bool,
    wall_ms: u64,
) {
    // Until a member has caught up with its cluster, its state may be empty or out of date.
    let is_caught_up = consensus.state().recovered;
    let (address, status, auth) = (listener.address(), service.health().status(), service.auth().predict_mode());
    let mode = config.tls.as_ref().map(|tls| tls.mode);
    let is_local = address.ip().is_loopback();
    let tls = match mode {
        Some(TlsMode::Require) => "TLS",
        Some(TlsMode::Allow | TlsMode::Prefer) => "TLS, but plaintext, too",
        None if is_local => "no TLS",
        None => "NO TLS",
    };
    let auth_status = match (auth, is_local) {
        (AuthMode::On, _) => "auth on",
        (AuthMode::Off, true) => "no auth",
        (AuthMode::Off, false) => match config.to_open_policy().access {
            OpenAccess::Loopback => "no auth, so this host only",
            OpenAccess::Certified => "client certificates",
            OpenAccess::Anybody => "NO AUTH",
        },
        (AuthMode::Unknown, _) => "auth not known yet",
    };
    let encryption = if config.key_files.current.is_some() { "encryption on" } else { "no encryption" };
    let place = if is_local { " (loopback)" } else { "" };
    let (scheme, url, option) = match config.advertise_client.starts_with("https://") {
        true => ("https", format!("https://{address}"), " --cacert CA"),
        false => ("http", address.to_string(), ""),
    };
    let role = if status.is_leader { "leader" } else { "follower" };
    let rest = format!("{scheme}://{address}/v1");
    let console = format!("{scheme}://{address}/ui/");
    let greeting = if is_json {
        // Use the same format as the log lines that follow, but ignore the log level.
        json!({
            "timestamp": format_unix_seconds(i64::try_from(wall_ms / 1000).unwrap_or_default()),
            "level": "INFO",
            "message": "serving",
            "version": env!("CARGO_PKG_VERSION"),
            "optimised": IS_OPTIMISED,
            "name": *status.name,
            "role": role,
            "revision": status.revision,
            "data_dir": config.data_dir,
            "rest": rest,
            "console": console,
            "tls": tls,
            "auth": auth_status,
            "encryption": encryption,
            "target": tenure_telemetry::logs::to_log_target(module_path!()),
        })
        .to_string()
    } else {
        let state = match (is_caught_up, status.learner) {
            (false, _) => "starting".to_owned(),
            (true, true) => format!("learner  revision {}", status.revision),
            (true, false) => format!("{role}  revision {}", status.revision),
        };
        let tls = if matches!(mode, Some(TlsMode::Allow | TlsMode::Prefer)) { "TLS optional" } else { tls };
        let note = match IS_OPTIMISED {
            true => String::new(),
            false => format!("\n  note   this build is not optimised. For a fast one, run `{INSTALL_COMMAND}`"),
        };
        format!(
            "tenure {}  member {}  {state}   data {}   {encryption}, {tls}, {auth_status}{place}\n  \
             REST   {rest}       API  {scheme}://{address}/openapi.yaml\n  \
             try    curl{option} -X PUT {url}/v1/kv/hello -d world\n  \
             open   {console} in a browser for the console{note}",
            env!("CARGO_PKG_VERSION"),
            status.name,
            config.data_dir.display(),
        )
    };
    stderr::write(format!("{greeting}\n").as_bytes(), Priority::Normal);
}
