//! The startup banner, printed to standard error before the log lines of normal operation.

use crate::net::Listener;
use crate::net::tls::{ClientAuth, format_unix_seconds};
use crate::node::config::{Settings, TlsMode};
use crate::service::Service;
use serde_json::json;

#[expect(clippy::print_stderr, reason = "the one greeting of a server started by a person")]
pub(in crate::node) fn print_banner(
    config: &Settings,
    listener: &Listener,
    service: &Service,
    is_json: bool,
    wall_ms: u64,
) {
    let (address, status, auth) = (listener.address(), service.health().status(), service.auth().is_enabled());
    let mode = config.tls.as_ref().map(|tls| tls.mode);
    let (is_local, is_safe) = (address.ip().is_loopback(), mode == Some(TlsMode::Require));
    let tls = match mode {
        Some(TlsMode::Require) => "TLS",
        Some(TlsMode::Allow | TlsMode::Prefer) => "TLS, but plaintext, too",
        None if is_local => "no TLS",
        None => "NO TLS",
    };
    let guard = match (auth, is_local) {
        (true, _) => "auth on",
        (false, true) => "no auth",
        (false, false) => "NO AUTH",
    };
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
            "name": *status.name,
            "role": role,
            "revision": status.revision,
            "data_dir": config.data_dir,
            "rest": rest,
            "console": console,
            "tls": tls,
            "auth": guard,
            "target": module_path!(),
        })
        .to_string()
    } else {
        format!(
            "tenure {}  node {}  {role}  revision {}   data {} (kept)   {tls}, {guard}{place}\n  REST   {rest}       API  {scheme}://{address}/openapi.yaml\n  try    curl{option} -X PUT {url}/v1/kv/hello -d world\n  open   {console} in a browser for the console",
            env!("CARGO_PKG_VERSION"),
            status.name,
            status.revision,
            config.data_dir.display(),
        )
    };
    eprintln!("{greeting}");
    let asks_who = auth || config.tls.as_ref().is_some_and(|tls| tls.files.client_auth == ClientAuth::Required);
    let missing = match (is_safe, asks_who) {
        (true, true) => return,
        (true, false) => "without authentication: anyone who can connect can read and write everything",
        (false, true) => "without TLS: passwords, tokens and values can be read in transit",
        (false, false) => "without TLS or authentication: anyone who can connect can read and write everything",
    };
    if !is_local {
        tracing::warn!(%address, "serving beyond this host {missing}");
    }
}
