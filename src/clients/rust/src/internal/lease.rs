//! Lease requests, and holding a lease. This process renews the lease by calls of its own, so the lease expires if the
//! process stands still. On a direct connection it also keeps an *armed* stream open: when that closes and no renewal
//! follows, the member revokes the lease. A stream through a proxy is not armed, because it also closes with the proxy.
//! When an armed stream ends, this renews once. Members of release 0.6.0 also revoke when the stream breaks or goes
//! silent, so with those it renews rapidly.
//!
//! Invariants: only a member's word that the lease has ended stops the renewals. An armed stream is never closed while
//! the lease is wanted.

use super::http::{Client, Entry, Error, Kind, Lines, Method, Patience, Request, Stream, format_api_duration};
use crate::internal::time::{Instant, add_jitter, sleep_until, timeout_at};
use serde::Deserialize;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;
use tenure_dial::internal::Backoff;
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
const RAPID_INTERVAL: Duration = Duration::from_millis(400);
/// A member of release 0.6.0 may notice a broken stream only when it sends its next line.
const RAPID_PERIOD: Duration = Duration::from_secs(7);

#[derive(Debug, Deserialize)]
pub struct Lease {
    pub id: String,
    pub name: Option<String>,
    pub metadata: Option<Value>,
    pub ttl_ms: u64,
    pub remaining_ms: u64,
    pub keys: Option<Vec<Entry>>,
}

/// A member's answer to a renewal.
#[derive(Debug, Deserialize)]
pub struct Renewed {
    pub id: String,
    pub ttl_ms: u64,
}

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

/// Whether a stream, or the request for one, can make a member revoke the lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Arming {
    Unarmed,
    Armed,
    /// The member is of release 0.6.0 or earlier.
    NeedsRapid,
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
        let (mut pause, mut rapid_until) = (Duration::ZERO, None);
        loop {
            let mut arming = Arming::Unarmed;
            let follow = async {
                sleep(pause).await;
                match self.open_stream(client, &mut arming).await {
                    Ok(stream) => {
                        backoff.reset();
                        self.read_stream(client, Lines::new(stream), arming, on_event).await
                    }
                    Err(error) => {
                        // Only the request for an armed stream counts as a write.
                        if error.kind() != Kind::OutcomeUnknown {
                            arming = Arming::Unarmed;
                        }
                        error.kind() == Kind::NotFound
                    }
                }
            };
            let renew_after_disconnect = async {
                if let Some(until) = rapid_until.filter(|until| Instant::now() < *until) {
                    timeout_at(until, self.renew_rapidly(client)).await.ok();
                }
                std::future::pending().await
            };
            let has_ended = tokio::select! {
                has_ended = follow => has_ended,
                never = renew_after_disconnect => never,
            };
            if has_ended {
                return;
            }
            match arming {
                Arming::Unarmed => {}
                Arming::Armed => {
                    sleep(add_jitter(RENEWAL_AFTER_CLOSE)).await;
                    self.renew_once(client).await;
                }
                Arming::NeedsRapid => rapid_until = Some(Instant::now() + RAPID_PERIOD),
            }
            pause = add_jitter(backoff.next_pause());
        }
    }

    fn to_unarmed_request(self) -> Request {
        let mut request = Self { keep: true, ..self }.to_request();
        // As with a read, an attempt that gets no answer does no harm.
        request.read_only = true;
        request
    }

    /// Sets `arming` before it sends the request for an armed stream.
    async fn open_stream(self, client: &Client, arming: &mut Arming) -> Result<Stream, Error> {
        let unarmed = match client.open_stream(&self.to_unarmed_request().with("renew", "false")).await {
            // A member of release 0.2.0 or earlier always renews by itself.
            Err(error) if error.refuses_parameter("renew") => {
                *arming = if self.keep { Arming::Unarmed } else { Arming::NeedsRapid };
                return client.open_stream(&self.to_request()).await;
            }
            opened => opened?,
        };
        if self.keep || is_through_proxy(&unarmed) {
            return Ok(unarmed);
        }
        *arming = if unarmed.header("tenure-on-disconnect").is_some() { Arming::Armed } else { Arming::NeedsRapid };
        let request = self.to_request().with("renew", "false").with_wait(ARM_TIMEOUT);
        match client.open_stream_beside(&unarmed, &request.clone().with("unless_renewed", "true")).await {
            // A member of release 0.5.0 or earlier revokes the lease as soon as the stream closes.
            Err(error) if error.refuses_parameter("unless_renewed") => {
                client.open_stream_beside(&unarmed, &request).await
            }
            opened => opened,
        }
    }

    /// Reads the stream to its end. Returns whether the lease has ended too.
    async fn read_stream(
        self,
        client: &Client,
        mut lines: Lines,
        arming: Arming,
        on_event: &impl Fn(HoldEvent),
    ) -> bool {
        let mut is_silent = false;
        loop {
            // An older member may take a silent stream for closed at any moment, without our learning of it.
            let read = tokio::select! {
                read = timeout(SILENCE_MAX, lines.next()) => read,
                never = self.renew_rapidly(client), if is_silent && arming == Arming::NeedsRapid => match never {},
            };
            is_silent = read.is_err();
            let line: Value = match read {
                Ok(Ok(Some(line))) => serde_json::from_slice(&line).unwrap_or_default(),
                Err(_) if arming != Arming::Unarmed => continue,
                _ => return false,
            };
            match line["type"].as_str() {
                Some("ended") => return line["code"] == "lease-not-found",
                Some("heartbeat") => on_event(HoldEvent::Heartbeat),
                _ => {}
            }
        }
    }

    async fn renew_once(self, client: &Client) {
        Box::pin(client.send_repeatedly(&renew_request(self.id), Patience::for_timeout(RENEW_TIMEOUT_MIN))).await.ok();
    }

    async fn renew_rapidly(self, client: &Client) -> Infallible {
        loop {
            let next = Instant::now() + RAPID_INTERVAL;
            self.renew_once(client).await;
            sleep_until(next).await;
        }
    }
}

/// Whether the member sees another address than ours. A member of release 0.5.0 or earlier does not say.
fn is_through_proxy(stream: &Stream) -> bool {
    let normalize = |address: SocketAddr| (address.ip().to_canonical(), address.port());
    stream.header("tenure-client-address").is_some_and(|seen| {
        seen.parse().ok().zip(stream.local_address()).is_none_or(|(seen, own)| normalize(seen) != normalize(own))
    })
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
