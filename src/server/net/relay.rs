//! What `api` and `peer` share to pass a client's request to another member: a request and its response are one stream
//! of bytes each, and many of them share an HTTP/2 connection.
//!
//! Invariants: a client that stops reading holds up no other; a request that is reported as not sent was not sent.
//! This module must not know what the bytes mean, or how members recognise each other.

use super::ClientProbe;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use http_body_util::BodyExt;
use http_body_util::combinators::UnsyncBoxBody;
use hyper::client::conn::http2::{Builder, SendRequest};
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use std::error::Error;
use std::fmt::Debug;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::{Wire, root_cause};
use tenure_env::TaskSet;
use tokio::sync::Semaphore;

/// The most state that a stream takes along to another group. It travels in a trailer.
pub const CONTINUATION_BYTES_MAX: usize = 2 << 20;

/// How many relayed requests one member may have open at another.
pub const RELAYED_REQUESTS_MAX: u32 = 16_384;
/// How much of a response waits here for a slow client.
const STREAM_WINDOW: u32 = 64 << 10;
/// Larger than all stream windows together, so that slow clients cannot block other requests on the connection.
const CONNECTION_WINDOW: u32 = RELAYED_REQUESTS_MAX * STREAM_WINDOW + (1 << 20);

pub type RelayBody = UnsyncBoxBody<Bytes, Box<dyn Error + Send + Sync>>;

#[derive(Debug)]
pub enum RelayError {
    /// The member did not act on the request. The body comes back if none of it has been read.
    NotSent { why: String, body: Option<RelayBody> },
    /// The member may have acted on the request.
    Lost(String),
}

/// Sends relayed requests to other members.
pub trait RelayTransport: Debug + Send + Sync + 'static {
    /// `may_last_long` marks a wait, a stream or an import. A shutdown does not wait for those.
    fn send(
        &self,
        member: u64,
        request: RelayBody,
        may_last_long: bool,
    ) -> BoxFuture<'_, Result<RelayBody, RelayError>>;
}

/// The response to a relayed request.
#[derive(Debug)]
pub struct RelayReply {
    pub body: RelayBody,
    /// A probe that should check on the relaying member.
    pub probe: Option<ClientProbe>,
}

/// Answers the requests that other members relay.
pub type RelayHandler = Arc<dyn Fn(RelayBody) -> BoxFuture<'static, RelayReply> + Send + Sync>;

pub fn box_relay_body<B>(body: B) -> RelayBody
where
    B: hyper::body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<Box<dyn Error + Send + Sync>>,
{
    body.map_err(Into::into).boxed_unsync()
}

/// Runs a connection's tasks. Stopping them cuts the connection without ending its streams first.
#[derive(Debug, Clone)]
struct ConnectionTasks(TaskSet);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for ConnectionTasks {
    fn execute(&self, task: F) {
        self.0.spawn_until_stop("relay", task);
    }
}

/// The client side of an HTTP/2 connection. It is cheap to clone.
#[derive(Debug, Clone)]
pub struct RelayConnection {
    sender: SendRequest<RelayBody>,
    /// HTTP/2 would make further requests wait for a free stream, however long that takes.
    free_streams: Arc<Semaphore>,
}

impl RelayConnection {
    /// The connection closes if the other end does not answer a ping within `ping_timeout`.
    pub async fn open(
        wire: Wire,
        ping_interval: Duration,
        ping_timeout: Duration,
        tasks: &TaskSet,
    ) -> io::Result<Self> {
        let mut builder = Builder::new(ConnectionTasks(tasks.clone()));
        builder
            .timer(TokioTimer::new())
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            // Clients may cancel any number of requests, and that is no reason to close the connection.
            .max_concurrent_reset_streams(RELAYED_REQUESTS_MAX as usize)
            .max_local_error_reset_streams(None)
            .max_header_list_size(u32::try_from(2 * CONTINUATION_BYTES_MAX).unwrap_or(u32::MAX))
            .keep_alive_interval(ping_interval)
            .keep_alive_timeout(ping_timeout)
            .keep_alive_while_idle(true);
        let (sender, connection) = builder.handshake(TokioIo::new(wire)).await.map_err(io::Error::other)?;
        tasks.spawn_until_stop("relay", async move { drop(connection.await) });
        Ok(Self { sender, free_streams: Arc::new(Semaphore::new(RELAYED_REQUESTS_MAX as usize)) })
    }

    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    pub async fn send(mut self, request: Request<RelayBody>) -> Result<Response<RelayBody>, RelayError> {
        let Ok(stream) = self.free_streams.try_acquire_owned() else {
            let why = format!("{RELAYED_REQUESTS_MAX} relayed requests are open, which is the limit");
            return Err(RelayError::NotSent { why, body: Some(request.into_body()) });
        };
        let response = self.sender.try_send_request(request).await.map_err(|mut error| {
            let why = root_cause(error.error());
            match error.take_message() {
                Some(request) => RelayError::NotSent { why, body: Some(request.into_body()) },
                None => RelayError::Lost(why),
            }
        })?;
        let keep_stream = move |error: hyper::Error| {
            let _until_body_is_dropped = &stream;
            error.into()
        };
        Ok(response.map(|body| body.map_err(keep_stream).boxed_unsync()))
    }
}
