//! Lease requests, and holding a lease: a member keeps it alive for as long as our connection is open, so it ends with
//! this process, however that exits.
//!
//! Invariant: the holder learns that a member has stopped renewing early enough to switch to another member.

use crate::cli::exit::CliError;
use crate::cli::output::escape_bytes;
use crate::client::{Client, Entry, Error, Kind, Lines, Method, Request, format_api_duration};
use crate::env::host_time;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

pub(super) const LEASES: &str = "/v1/leases";
/// How long to wait for a revoke on exit. The closed connection or the TTL ends the lease anyway.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Deserialize)]
pub(super) struct Lease {
    pub(super) id: String,
    pub(super) name: Option<String>,
    pub(super) metadata: Option<Value>,
    pub(super) ttl_ms: u64,
    pub(super) remaining_ms: u64,
    pub(super) keys: Option<Vec<Entry>>,
}

/// One line of the stream that a member sends while it holds a lease.
#[derive(Debug, Deserialize)]
pub(super) struct Line {
    pub(super) r#type: String,
    pub(super) ttl_ms: Option<u64>,
    pub(super) code: Option<String>,
}

/// The reason why a lease is no longer held.
#[derive(Debug)]
pub(in crate::cli::commands) enum HoldEnd {
    /// The lease has ended, and its keys are deleted.
    LeaseEnded,
    /// This member has stopped renewing it. The lease lives a little longer, unless the member considers us
    /// disconnected.
    RenewalStopped,
    Failed(Error),
}

/// Refuses an id that is not hexadecimal, because it could name another path.
pub(super) fn lease_path(id: &str, action: &str) -> Result<String, CliError> {
    if id.is_empty() || id.len() > 16 || !id.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Err(CliError::Usage(format!(
            "{} is no lease: an id has 1 to 16 hexadecimal digits",
            escape_bytes(id.as_bytes())
        )));
    }
    Ok(format!("{LEASES}/{id}{action}"))
}

pub(in crate::cli::commands) fn grant_request(
    ttl: Duration,
    name: Option<&str>,
    id: Option<&str>,
    metadata: Option<Value>,
) -> Request {
    let request = Request::new(Method::Post, LEASES)
        .with("ttl", format_api_duration(ttl))
        .with_optional_param("name", name)
        .with_optional_param("id", id);
    match metadata {
        Some(metadata) => request.with_json_body(&json!({ "metadata": metadata })),
        None => request,
    }
}

pub(in crate::cli::commands) fn hold_request(id: &str, every: Option<Duration>, keep: bool) -> Request {
    let request = Request::new(Method::Post, format!("{LEASES}/{id}/hold"))
        .with_optional_param("every", every.map(format_api_duration));
    let request = if keep { request.with("revoke_on_disconnect", "false") } else { request };
    request.streaming()
}

/// Holds a lease with this request until that fails, and returns why.
pub(in crate::cli::commands) async fn hold_until_lost(client: &Client, request: &Request, ttl: Duration) -> HoldEnd {
    // A member renews after half the TTL at the latest. The last third is left for switching to another member.
    let patience = ttl * 2 / 3;
    let mut lines = match tokio::time::timeout(patience / 2, client.open_stream(request)).await {
        Ok(Ok(stream)) => Lines::new(stream),
        Ok(Err(error)) if error.kind() == Kind::NotFound => return HoldEnd::LeaseEnded,
        Ok(Err(error)) => return HoldEnd::Failed(error),
        Err(_) => {
            client.switch_to_next_endpoint();
            return HoldEnd::RenewalStopped;
        }
    };
    let mut renewed = host_time();
    loop {
        let left = (renewed + patience).saturating_sub(host_time());
        let line = match tokio::time::timeout(left, lines.next()).await {
            Ok(Ok(Some(line))) => serde_json::from_slice::<Line>(&line),
            Ok(_) => return HoldEnd::RenewalStopped,
            Err(_) => {
                client.switch_to_next_endpoint();
                return HoldEnd::RenewalStopped;
            }
        };
        match line {
            Ok(Line { code: Some(code), .. }) if code == "lease-not-found" => return HoldEnd::LeaseEnded,
            Ok(Line { code: None, ttl_ms, .. }) => renewed = if ttl_ms.is_some() { host_time() } else { renewed },
            Ok(_) | Err(_) => return HoldEnd::RenewalStopped,
        }
    }
}

/// Revokes a lease, which deletes its keys. Errors are ignored.
pub(in crate::cli::commands) async fn revoke_best_effort(client: &Client, id: &str) {
    let request = Request::new(Method::Delete, format!("{LEASES}/{id}"));
    // If no member can be reached, the lease expires with its TTL.
    tokio::time::timeout(REVOKE_TIMEOUT, client.send(&request)).await.ok();
}
