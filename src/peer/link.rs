//! The three connections to a peer. Each is dialled on first use, and again after it is lost.
//!
//! Invariants: failed attempts back off exponentially and with jitter, so that a dead peer costs little; a request made
//! during the backoff fails at once and is never sent.

use crate::env::{Clock, Entropy};
use crate::net::{HyperWire, Patience, Security, root_cause};
use parking_lot::Mutex;
use std::fmt;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tonic::codegen::Service;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};

const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_millis(500);
/// The HTTP/2 flow-control windows, per stream and per connection.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;

/// The settings for opening connections and for checking that they are alive.
#[derive(Debug, Clone)]
pub(super) struct Care {
    pub(super) security: Security,
    pub(super) patience: Patience,
    /// How often to ping the peer, whether the connection is idle or busy.
    pub(super) ping_interval: Duration,
    /// The connection is closed if a ping is not answered within this time.
    pub(super) ping_timeout: Duration,
}

/// The connection could not be opened, so nothing was sent.
#[derive(Debug)]
pub(super) struct NotConnected(String);

impl fmt::Display for NotConnected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for NotConnected {}

/// The backoff state: when the next connection attempt is allowed.
#[derive(Debug, Default)]
struct Attempts {
    failed: u32,
    not_before: Duration,
}

#[derive(Clone)]
struct Dialler {
    authority: Arc<str>,
    care: Care,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    attempts: Arc<Mutex<Attempts>>,
}

impl Dialler {
    async fn dial(self) -> Result<HyperWire, NotConnected> {
        let now = self.clock.monotonic();
        {
            let attempts = self.attempts.lock();
            if now < attempts.not_before {
                let wait = attempts.not_before.saturating_sub(now).as_millis();
                return Err(NotConnected(format!("{}: the next attempt is in {wait} ms", self.authority)));
            }
        }
        match self.care.security.dial(&self.authority, self.care.patience).await {
            Ok(wire) => {
                *self.attempts.lock() = Attempts::default();
                Ok(HyperWire::new(wire))
            }
            Err(error) => Err(self.failed(&error)),
        }
    }

    fn failed(&self, error: &io::Error) -> NotConnected {
        let mut attempts = self.attempts.lock();
        let pause = PAUSE_MIN.saturating_mul(1 << attempts.failed.min(10)).min(PAUSE_MAX);
        attempts.failed = attempts.failed.saturating_add(1);
        // Wait between half and all of the pause, so that members do not dial in lockstep.
        let jitter = pause / 2 * u32::try_from(self.entropy.next_u64() % 1000).unwrap_or(0) / 1000;
        attempts.not_before = self.clock.monotonic() + pause / 2 + jitter;
        NotConnected(format!("{}: {}", self.authority, root_cause(error)))
    }
}

impl Service<Uri> for Dialler {
    type Response = HyperWire;
    type Error = NotConnected;
    type Future = Pin<Box<dyn Future<Output = Result<HyperWire, NotConnected>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), NotConnected>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        Box::pin(self.clone().dial())
    }
}

/// Returns a channel to `url` that connects on first use.
pub(super) fn channel(
    url: &str,
    care: Care,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
) -> Result<Channel, String> {
    let authority = authority(url)?;
    let endpoint = endpoint(&authority, &care)?;
    let authority = authority.into();
    Ok(endpoint.connect_with_connector_lazy(Dialler { authority, care, clock, entropy, attempts: Arc::default() }))
}

/// Returns the host and port of a peer URL. The scheme is ignored: whether members use TLS depends on what they know of
/// each other.
pub(super) fn authority(url: &str) -> Result<String, String> {
    let uri: Uri = url.parse().map_err(|error| format!("peer URL {url:?}: {error}"))?;
    match uri.authority().filter(|authority| authority.port().is_some()) {
        Some(authority) => Ok(authority.as_str().to_owned()),
        None => Err(format!("peer URL {url:?}: expected http://HOST:PORT")),
    }
}

pub(super) fn endpoint(authority: &str, care: &Care) -> Result<Endpoint, String> {
    let endpoint = Endpoint::from_shared(format!("http://{authority}")).map_err(|error| error.to_string())?;
    Ok(endpoint
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keep_alive_interval(care.ping_interval)
        .keep_alive_timeout(care.ping_timeout)
        .keep_alive_while_idle(true))
}

/// Returns the connection error if `error` proves that the request never left this member.
pub(super) fn never_sent(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let mut source = Some(error);
    while let Some(error) = source {
        if let Some(NotConnected(why)) = error.downcast_ref() {
            return Some(why.clone());
        }
        source = error.source();
    }
    None
}
