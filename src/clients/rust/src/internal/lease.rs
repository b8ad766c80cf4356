//! Lease requests, and holding a lease. This process renews the lease by calls of its own, so the lease expires if the
//! process stands still. On a direct connection it also keeps an *armed* stream open: when that closes and no renewal
//! follows, the member revokes the lease. A stream through a proxy is not armed, because it also closes with the proxy.
//! When an armed stream ends, this renews once.
//!
//! Invariants: only a member's word that the lease has ended stops the renewals. An armed stream is never closed while
//! the lease is wanted.

use super::http::{Client, Error, Kind, Lines, Method, Patience, Request, Stream, format_api_duration};
use crate::internal::time::{Instant, add_jitter, sleep_until};
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_messages::coordination::Renewed;
use tokio::time::{sleep, timeout};

pub const LEASES: &str = "/v1/leases";
/// How long to wait for a revoke on exit. The closed connection or the TTL ends the lease anyway.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(200);
const RETRY_DELAY_MAX: Duration = Duration::from_secs(1);
/// The least time that a renewal gets before it counts as failed.
const RENEW_TIMEOUT_MIN: Duration = Duration::from_secs(1);
/// Giving up on a paused member would close an armed stream, which it would notice only when it resumes.
const ARM_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// A member sends a line at least every 5 seconds.
const SILENCE_MAX: Duration = Duration::from_secs(6);
/// A member that sees an armed stream close expects a renewal between 0.2 and 1.5 seconds later. Jitter stays within
/// that.
const RENEWAL_AFTER_CLOSE: Duration = Duration::from_millis(700);

/// What happens while a lease is held.
#[derive(Debug)]
pub enum HoldEvent {
    /// The lease's TTL counts anew from `sent`.
    Renewed { sent: Instant },
    /// A renewal has failed, and will be retried.
    Failed(Error),
    /// The member has shown that the stream is alive.
    Heartbeat,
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

impl HoldPlan<'_> {
    /// Returns the request with which a member renews the lease itself.
    pub fn to_request(self) -> Request {
        Request::new(Method::Post, format!("{LEASES}/{}/hold", self.id))
            .with_optional_param("every", self.every.map(format_api_duration))
            .with_optional_param("revoke_on_disconnect", self.keep.then_some(false))
            .streaming()
    }

    /// Has a member check the plan and renew the lease once.
    pub async fn check(self, client: &Client) -> Result<Renewed, Error> {
        let stream = client.open_stream(&self.to_unarmed_request()).await?;
        let endpoint = stream.endpoint().to_owned();
        let line = timeout(SILENCE_MAX, Lines::new(stream).next()).await.unwrap_or(Ok(None))?;
        let renewed = line.and_then(|line| serde_json::from_slice(&line).ok());
        renewed.ok_or_else(|| Error::NoAnswer { endpoint, message: "the stream reported no renewal".to_owned() })
    }

    /// Holds the lease through any outage, and returns when it has expired or was revoked.
    pub async fn hold(self, client: &Client, ttl: Duration, on_event: impl Fn(HoldEvent)) {
        let interval = self.every.unwrap_or(ttl / 3);
        let renewals = async {
            keep_renewing(client, self.id, interval, Instant::now(), &on_event).await;
            // The stream ends by itself within this time. Closing it could revoke a new lease with the same id.
            sleep(interval + RETRY_DELAY).await;
        };
        tokio::select! {
            () = Box::pin(renewals) => {}
            () = Box::pin(self.keep_stream_open(client, &on_event)) => {}
        }
    }

    /// Returns when the lease has ended.
    async fn keep_stream_open(self, client: &Client, on_event: &impl Fn(HoldEvent)) {
        let mut backoff = Backoff::new(RETRY_DELAY, RETRY_DELAY_MAX);
        loop {
            // Whether the stream, or the request for it, can make a member revoke the lease.
            let mut is_armed = false;
            let has_ended = match self.open_stream(client, &mut is_armed).await {
                Ok(stream) => {
                    backoff.reset();
                    read_stream(Lines::new(stream), is_armed, on_event).await
                }
                Err(error) => {
                    // Only the request for an armed stream counts as a write.
                    is_armed &= error.kind() == Kind::OutcomeUnknown;
                    error.kind() == Kind::NotFound
                }
            };
            if has_ended {
                return;
            }
            if is_armed {
                sleep(add_jitter(RENEWAL_AFTER_CLOSE)).await;
                let (request, patience) = (renew_request(self.id), Patience::for_timeout(RENEW_TIMEOUT_MIN));
                Box::pin(client.send_repeatedly(&request, patience)).await.ok();
            }
            sleep(add_jitter(backoff.next_pause())).await;
        }
    }

    fn to_unarmed_request(self) -> Request {
        let mut request = Self { keep: true, ..self }.to_request();
        // As with a read, an attempt that gets no answer does no harm.
        request.read_only = true;
        request
    }

    /// Sets `is_armed` before it sends the request for an armed stream.
    async fn open_stream(self, client: &Client, is_armed: &mut bool) -> Result<Stream, Error> {
        let unarmed = client.open_stream(&self.to_unarmed_request().with("renew", "false")).await?;
        if self.keep || !is_direct(&unarmed) {
            return Ok(unarmed);
        }
        *is_armed = true;
        let request = self.to_request().with("renew", "false").with("unless_renewed", "true").with_wait(ARM_TIMEOUT);
        client.open_stream_beside(&unarmed, &request).await
    }
}

/// Reads the stream to its end. Returns whether the lease has ended too.
async fn read_stream(mut lines: Lines, is_armed: bool, on_event: &impl Fn(HoldEvent)) -> bool {
    loop {
        let line: Value = match timeout(SILENCE_MAX, lines.next()).await {
            Ok(Ok(Some(line))) => serde_json::from_slice(&line).unwrap_or_default(),
            Err(_) if is_armed => continue,
            _ => return false,
        };
        match line["type"].as_str() {
            Some("ended") => return line["code"] == "lease-not-found",
            Some("heartbeat") => on_event(HoldEvent::Heartbeat),
            _ => {}
        }
    }
}

/// Whether the member sees our own address, and not that of a proxy.
fn is_direct(stream: &Stream) -> bool {
    let normalize = |address: SocketAddr| (address.ip().to_canonical(), address.port());
    let seen = stream.header("tenure-client-address").and_then(|seen| seen.parse().ok());
    seen.zip(stream.local_address()).is_some_and(|(seen, own)| normalize(seen) == normalize(own))
}

pub(crate) fn renew_request(id: &str) -> Request {
    Request::new(Method::Post, format!("{LEASES}/{id}/keepalive"))
}

/// Renews a lease until a member says that it has ended.
pub(crate) async fn keep_renewing(
    client: &Client,
    id: &str,
    interval: Duration,
    renewed_at: Instant,
    on_event: impl Fn(HoldEvent),
) {
    let (request, mut next) = (renew_request(id), renewed_at + interval);
    loop {
        sleep_until(next).await;
        let renewed = client.send_repeatedly(&request, Patience::for_timeout(interval.max(RENEW_TIMEOUT_MIN))).await;
        next = match renewed.and_then(|timed| timed.answer.json::<Renewed>().map(|_| timed.sent)) {
            Ok(sent) => {
                on_event(HoldEvent::Renewed { sent });
                sent + interval
            }
            Err(error) if error.kind() == Kind::NotFound => return,
            Err(error) => {
                on_event(HoldEvent::Failed(error));
                Instant::now() + add_jitter(RETRY_DELAY_MAX.min(interval / 4))
            }
        };
    }
}

/// Revokes a lease, which deletes its keys. `authorization` is for a client that has no credentials of its own.
pub async fn revoke(client: &Client, id: &str, authorization: Option<&str>) -> Result<(), Error> {
    let mut request = Request::new(Method::Delete, format!("{LEASES}/{id}"));
    request.headers.extend(authorization.map(|value| ("Authorization", value.to_owned())));
    client.send_repeatedly(&request, Patience::ONE_ROUND).await.map(drop)
}

/// Like `revoke`, but gives up soon and ignores errors. The lease then expires with its TTL.
pub async fn revoke_best_effort(client: &Client, id: &str) {
    timeout(REVOKE_TIMEOUT, revoke(client, id, None)).await.ok();
}
