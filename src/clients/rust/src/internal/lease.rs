//! Lease requests, and holding a lease. This process renews the lease by calls of its own, so the lease expires if the
//! process stands still. It also keeps a stream open, so a member revokes the lease as soon as the process is gone.
//!
//! Invariant: renewals move to another member early enough to keep the lease.

use super::http::{Client, Entry, Error, Kind, Lines, Method, Patience, Request, format_api_duration};
use crate::internal::time::{Instant, timeout_at};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;

pub const LEASES: &str = "/v1/leases";
/// How long to wait for a revoke on exit. The closed connection or the TTL ends the lease anyway.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause before retrying a renewal that failed.
const RENEW_RETRY_DELAY: Duration = Duration::from_millis(200);
/// The longest gap that a member leaves between two lines.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);

#[derive(Debug, Deserialize)]
pub struct Lease {
    pub id: String,
    pub name: Option<String>,
    pub metadata: Option<Value>,
    pub ttl_ms: u64,
    pub remaining_ms: u64,
    pub keys: Option<Vec<Entry>>,
}

/// One line of the stream that a member sends while it holds a lease.
#[derive(Debug, Deserialize)]
pub struct Line {
    pub r#type: String,
    pub ttl_ms: Option<u64>,
    pub code: Option<String>,
}

#[derive(Debug, Deserialize)]
struct Renewed {
    id: String,
    ttl_ms: u64,
}

/// The reason why a lease is no longer held.
#[derive(Debug)]
pub enum HoldEnd {
    /// The lease has ended, and its keys are deleted.
    LeaseEnded,
    /// The stream has ended, or renewals have stopped. The lease lives a little longer, unless the member considers us
    /// disconnected.
    RenewalStopped,
    Failed(Error),
}

pub fn grant_request(ttl: Duration, name: Option<&str>, id: Option<&str>, metadata: Option<Value>) -> Request {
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
pub struct HoldPlan<'a> {
    pub id: &'a str,
    /// The time between renewals. The default is a third of the TTL.
    pub every: Option<Duration>,
    /// The lease outlives this process.
    pub keep: bool,
}

impl<'a> HoldPlan<'a> {
    /// Returns the request with which a member renews the lease itself.
    pub fn to_request(self) -> Request {
        Request::new(Method::Post, format!("{LEASES}/{}/hold", self.id))
            .with_optional_param("every", self.every.map(format_api_duration))
            .with_optional_param("revoke_on_disconnect", self.keep.then_some(false))
            .streaming()
    }

    pub async fn start(self, client: &'a Client) -> Result<HeldLease<'a>, Error> {
        let (stream, renews) = match client.open_stream(&self.to_request().with("renew", "false")).await {
            // A member of release 0.2.0 or earlier always renews by itself.
            Err(error) if error.refuses_parameter("renew") => (client.open_stream(&self.to_request()).await?, false),
            opened => (opened?, true),
        };
        Ok(HeldLease {
            client,
            plan: self,
            lines: Lines::new(stream),
            renews,
            interval: None,
            renewal: None,
            renewed_at: None,
        })
    }
}

/// A lease that is renewed for as long as `next_line` keeps being called.
pub struct HeldLease<'a> {
    client: &'a Client,
    plan: HoldPlan<'a>,
    lines: Lines,
    renews: bool,
    /// The time between this process's renewals. It is known once the stream has reported the TTL.
    interval: Option<Duration>,
    renewal: Option<BoxFuture<'a, Renewal>>,
    /// When the last renewal of this process that succeeded was sent.
    renewed_at: Option<Instant>,
}

/// The line that reports a renewal, and when the renewal was sent if it succeeded.
struct Renewal {
    line: Bytes,
    sent: Option<Instant>,
}

impl HeldLease<'_> {
    /// Returns the lines that the stream would have if the member renewed the lease.
    pub async fn next_line(&mut self) -> Result<Option<Bytes>, Error> {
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
                Renewal { line, sent } = renewal => {
                    (self.renewal, self.renewed_at) = (None, sent);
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
async fn renew_after(client: &Client, id: &str, interval: Duration) -> Renewal {
    let request = Request::new(Method::Post, format!("{LEASES}/{id}/keepalive"));
    tokio::time::sleep(interval).await;
    loop {
        let renewed =
            client.send_repeatedly(&request, Patience::for_timeout(interval.max(Duration::from_secs(1)))).await;
        match renewed.and_then(|timed| Ok((timed.answer.json::<Renewed>()?, timed.sent))) {
            Ok((Renewed { id, ttl_ms }, sent)) => {
                let line = format!(r#"{{"type":"renewed","id":{},"ttl_ms":{ttl_ms}}}"#, json!(id)).into();
                return Renewal { line, sent: Some(sent) };
            }
            Err(error) if error.kind() == Kind::Denied => {
                return Renewal { line: r#"{"type":"ended","code":"forbidden"}"#.into(), sent: None };
            }
            Err(error) if error.kind() == Kind::NotFound => tokio::time::sleep(interval).await,
            Err(_) => tokio::time::sleep(RENEW_RETRY_DELAY).await,
        }
    }
}

/// Holds a lease until that fails, and returns why. `on_renewed` gets the moment from which each new TTL counts.
pub async fn hold_until_lost(
    client: &Client,
    plan: HoldPlan<'_>,
    ttl: Duration,
    mut on_renewed: impl FnMut(Instant),
) -> HoldEnd {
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
    let mut renewed = Instant::now();
    loop {
        let line = match timeout_at(renewed + patience, held.next_line()).await {
            Ok(Ok(Some(line))) => serde_json::from_slice::<Line>(&line),
            Ok(_) => return HoldEnd::RenewalStopped,
            Err(_) => {
                client.switch_to_next_endpoint();
                return HoldEnd::RenewalStopped;
            }
        };
        match line {
            Ok(Line { code: Some(code), .. }) if code == "lease-not-found" => return HoldEnd::LeaseEnded,
            Ok(Line { code: None, ttl_ms: None, .. }) => {}
            Ok(Line { code: None, .. }) => {
                let previous = std::mem::replace(&mut renewed, Instant::now());
                // A member that renews by itself has done so at some time since its last line.
                if let Some(sent) = if held.renews { held.renewed_at } else { Some(previous) } {
                    on_renewed(sent);
                }
            }
            Ok(_) | Err(_) => return HoldEnd::RenewalStopped,
        }
    }
}

/// Revokes a lease, which deletes its keys. Errors are ignored.
pub async fn revoke_best_effort(client: &Client, id: &str) {
    let request = Request::new(Method::Delete, format!("{LEASES}/{id}"));
    // If no member can be reached, the lease expires with its TTL.
    tokio::time::timeout(REVOKE_TIMEOUT, client.send_repeatedly(&request, Patience::ONE_ROUND)).await.ok();
}
