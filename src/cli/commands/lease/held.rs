//! Lease requests, and holding a lease. This process renews the lease by calls of its own, so the lease expires if the
//! process stands still. It also keeps a stream open, so a member revokes the lease as soon as the process is gone.
//!
//! Invariant: renewals move to another member early enough to keep the lease.

use crate::cli::exit::CliError;
use crate::cli::output::escape_bytes;
use crate::client::{Client, Entry, Error, Kind, Lines, Method, Request, format_api_duration};
use crate::env::host_time;
use bytes::Bytes;
use futures_util::future::LocalBoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

pub(super) const LEASES: &str = "/v1/leases";
/// How long to wait for a revoke on exit. The closed connection or the TTL ends the lease anyway.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before retrying a renewal that failed.
const RENEW_RETRY_DELAY: Duration = Duration::from_millis(200);
/// The longest gap that a member leaves between two lines.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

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

#[derive(Debug, Deserialize)]
struct Renewed {
    id: String,
    ttl_ms: u64,
}

/// The reason why a lease is no longer held.
#[derive(Debug)]
pub(in crate::cli::commands) enum HoldEnd {
    /// The lease has ended, and its keys are deleted.
    LeaseEnded,
    /// The stream has ended, or renewals have stopped. The lease lives a little longer, unless the member considers us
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

/// A lease to hold, and how.
#[derive(Debug, Clone, Copy)]
pub(in crate::cli::commands) struct HoldPlan<'a> {
    pub(in crate::cli::commands) id: &'a str,
    /// The time between renewals. The default is a third of the TTL.
    pub(in crate::cli::commands) every: Option<Duration>,
    /// The lease outlives this process.
    pub(in crate::cli::commands) keep: bool,
}

impl<'a> HoldPlan<'a> {
    /// Returns the request with which a member renews the lease itself.
    pub(super) fn to_request(self) -> Request {
        Request::new(Method::Post, format!("{LEASES}/{}/hold", self.id))
            .with_optional_param("every", self.every.map(format_api_duration))
            .with_optional_param("revoke_on_disconnect", self.keep.then_some(false))
            .streaming()
    }

    pub(super) async fn start(self, client: &'a Client) -> Result<HeldLease<'a>, Error> {
        let (stream, renews) = match client.open_stream(&self.to_request().with("renew", "false")).await {
            // A member of release 0.2.0 or earlier always renews by itself.
            Err(Error::Refused(problem)) if problem.more.get("parameter").is_some_and(|name| name == "renew") => {
                (client.open_stream(&self.to_request()).await?, false)
            }
            opened => (opened?, true),
        };
        Ok(HeldLease { client, plan: self, lines: Lines::new(stream), renews, interval: None, renewal: None })
    }
}

/// A lease that is renewed for as long as `next_line` keeps being called.
pub(super) struct HeldLease<'a> {
    client: &'a Client,
    plan: HoldPlan<'a>,
    lines: Lines,
    renews: bool,
    /// The time between this process's renewals. It is known once the stream has reported the TTL.
    interval: Option<Duration>,
    renewal: Option<LocalBoxFuture<'a, Bytes>>,
}

impl HeldLease<'_> {
    /// Returns the lines that the stream would have if the member renewed the lease.
    pub(super) async fn next_line(&mut self) -> Result<Option<Bytes>, Error> {
        let Some(interval) = self.interval else {
            let first = self.lines.next().await?;
            let ttl_ms = first.as_ref().and_then(|line| serde_json::from_slice::<Line>(line).ok()?.ttl_ms);
            let ttl = ttl_ms.filter(|_| self.renews).map(Duration::from_millis);
            self.interval = ttl.map(|ttl| self.plan.every.unwrap_or(ttl / 3));
            return Ok(first);
        };
        loop {
            let renewal =
                self.renewal.get_or_insert_with(|| Box::pin(renew_after(self.client, self.plan.id, interval)));
            let line = tokio::select! {
                line = self.lines.next() => line?,
                line = renewal => {
                    self.renewal = None;
                    return Ok(Some(line));
                }
            };
            let is_heartbeat =
                |line: &Bytes| serde_json::from_slice::<Line>(line).is_ok_and(|line| line.r#type == "heartbeat");
            if interval >= HEARTBEAT_INTERVAL || !line.as_ref().is_some_and(is_heartbeat) {
                return Ok(line);
            }
        }
    }
}

/// Renews a lease after `interval`, and returns the line that reports it. The end of the lease is left for the stream
/// to report: closing the stream before that would revoke a lease that is granted again with the same id.
async fn renew_after(client: &Client, id: &str, interval: Duration) -> Bytes {
    let request = Request::new(Method::Post, format!("{LEASES}/{id}/keepalive"));
    tokio::time::sleep(interval).await;
    loop {
        let renewed = tokio::time::timeout(interval.max(Duration::from_secs(1)), client.send(&request)).await;
        match renewed.map(|answer| answer?.json::<Renewed>()) {
            Ok(Ok(Renewed { id, ttl_ms })) => {
                return format!(r#"{{"type":"renewed","id":{},"ttl_ms":{ttl_ms}}}"#, json!(id)).into();
            }
            Ok(Err(error)) if error.kind() == Kind::Denied => return r#"{"type":"ended","code":"forbidden"}"#.into(),
            Ok(Err(error)) if error.kind() == Kind::NotFound => tokio::time::sleep(interval).await,
            Ok(Err(_)) => tokio::time::sleep(RENEW_RETRY_DELAY).await,
            Err(_) => client.switch_to_next_endpoint(),
        }
    }
}

/// Holds a lease until that fails, and returns why.
pub(in crate::cli::commands) async fn hold_until_lost(client: &Client, plan: HoldPlan<'_>, ttl: Duration) -> HoldEnd {
    // A renewal is due after half the TTL at the latest. The last third is left for switching to another member.
    let patience = ttl * 2 / 3;
    let mut held = match tokio::time::timeout(patience / 2, plan.start(client)).await {
        Ok(Ok(held)) => held,
        Ok(Err(error)) if error.kind() == Kind::NotFound => return HoldEnd::LeaseEnded,
        Ok(Err(error)) => return HoldEnd::Failed(error),
        Err(_) => {
            client.switch_to_next_endpoint();
            return HoldEnd::RenewalStopped;
        }
    };
    // Our own renewals switch members by themselves, and closing the stream would revoke a lease that is still alive.
    let patience = if held.renews { ttl } else { patience };
    let mut renewed = host_time();
    loop {
        let left = (renewed + patience).saturating_sub(host_time());
        let line = match tokio::time::timeout(left, held.next_line()).await {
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
