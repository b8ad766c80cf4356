//! The three connections to a peer. Each is dialled on first use, and again after it is lost.
//!
//! Invariants: failed attempts back off exponentially and with jitter, so that a dead peer costs little; a request made
//! during the backoff fails at once and is never sent.

use super::lookup::look_up_and_dial;
use parking_lot::Mutex;
use std::fmt;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tenure_dial::internal::Backoff;
use tenure_env::{Clock, Entropy};
use tenure_net::{DialTimeouts, HyperWire, Security, Wire, root_cause};
use tenure_raft::REDIAL_PAUSE_MAX;
use tonic::codegen::Service;
use tonic::codegen::http::Uri;
use tonic::transport::{Channel, Endpoint};

const BACKOFF: Backoff = Backoff::new(Duration::from_millis(20), REDIAL_PAUSE_MAX);
/// The HTTP/2 flow-control windows, per stream and per connection.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;

/// The settings for opening connections and for checking that they are alive.
#[derive(Debug, Clone)]
pub(super) struct ConnectOptions {
    pub(super) security: Security,
    pub(super) timeouts: DialTimeouts,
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
    failures: u32,
    not_before: Duration,
}

/// Dials one lane of a peer. Clones share their backoff.
#[derive(Debug, Clone)]
pub(super) struct Dialler {
    authority: Arc<str>,
    options: ConnectOptions,
    clock: Arc<dyn Clock>,
    entropy: Arc<dyn Entropy>,
    attempts: Arc<Mutex<Attempts>>,
}

impl Dialler {
    pub(super) fn new(
        url: &str,
        options: ConnectOptions,
        clock: Arc<dyn Clock>,
        entropy: Arc<dyn Entropy>,
    ) -> Result<Self, String> {
        Ok(Self { authority: parse_authority(url)?.into(), options, clock, entropy, attempts: Arc::default() })
    }

    pub(super) fn authority(&self) -> &str {
        &self.authority
    }

    pub(super) fn options(&self) -> &ConnectOptions {
        &self.options
    }

    /// Returns a gRPC channel that connects on first use.
    pub(super) fn build_lazy_channel(&self) -> Result<Channel, String> {
        Ok(build_endpoint(&self.authority, &self.options)?.connect_with_connector_lazy(self.clone()))
    }

    pub(super) async fn dial(&self) -> Result<Wire, NotConnected> {
        let now = self.clock.monotonic();
        {
            let attempts = self.attempts.lock();
            if now < attempts.not_before {
                let wait = attempts.not_before.saturating_sub(now).as_millis();
                return Err(NotConnected(format!(
                    "{}: the last attempt failed, and the next is in {wait} ms",
                    self.authority
                )));
            }
        }
        match look_up_and_dial(&self.options.security, &self.authority, self.options.timeouts).await {
            Ok(wire) => {
                *self.attempts.lock() = Attempts::default();
                Ok(wire)
            }
            Err(error) => Err(self.record_failure(&error)),
        }
    }

    fn record_failure(&self, error: &io::Error) -> NotConnected {
        let mut attempts = self.attempts.lock();
        let pause = BACKOFF.pause_after(attempts.failures);
        attempts.failures = attempts.failures.saturating_add(1);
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
        let dialler = self.clone();
        Box::pin(async move { dialler.dial().await.map(HyperWire::new) })
    }
}

/// Returns the host and port of a peer URL. The scheme is ignored: whether members use TLS depends on what they know of
/// each other.
pub(super) fn parse_authority(url: &str) -> Result<String, String> {
    let uri: Uri = url.parse().map_err(|error| format!("peer URL {url:?}: {error}"))?;
    match uri.authority().filter(|authority| authority.port().is_some()) {
        Some(authority) => Ok(authority.as_str().to_owned()),
        None => Err(format!("peer URL {url:?}: expected http://HOST:PORT")),
    }
}

pub(super) fn build_endpoint(authority: &str, care: &ConnectOptions) -> Result<Endpoint, String> {
    let endpoint = Endpoint::from_shared(format!("http://{authority}")).map_err(|error| error.to_string())?;
    Ok(endpoint
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .http2_keep_alive_interval(care.ping_interval)
        .keep_alive_timeout(care.ping_timeout)
        .keep_alive_while_idle(true))
}

/// Returns the connection error if `error` proves that the request never left this member.
pub(super) fn find_connect_error(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let mut source = Some(error);
    while let Some(error) = source {
        if let Some(NotConnected(why)) = error.downcast_ref() {
            return Some(why.clone());
        }
        source = error.source();
    }
    None
}
