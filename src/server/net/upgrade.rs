//! Switches an HTTP/1.1 connection to another protocol (RFC 9110 §7.8), on both ends.
//!
//! Invariant: on the server, the new protocol runs in the connection's own task. It keeps the connection's slot, and
//! ends when the port closes or the client's certificate is revoked. This module must not know the new protocol.

use futures_util::future::BoxFuture;
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::header::{CONNECTION, HeaderMap, HeaderValue, UPGRADE};
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use std::sync::Arc;
use std::{fmt, io};
use tenure_dial::Wire;

/// A connection that has switched protocols.
pub type Upgraded = TokioIo<hyper::upgrade::Upgraded>;

/// A response extension with the work that takes over the connection once the response is sent.
#[derive(Clone, Default)]
pub(super) struct Takeover(Arc<Mutex<Option<BoxFuture<'static, ()>>>>);

impl fmt::Debug for Takeover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Takeover").finish_non_exhaustive()
    }
}

impl Takeover {
    pub(super) fn take_from(&self, other: &Self) {
        *self.0.lock() = other.take();
    }

    pub(super) fn take(&self) -> Option<BoxFuture<'static, ()>> {
        self.0.lock().take()
    }
}

/// The server's reply to a request for an upgrade.
#[derive(Debug)]
pub struct UpgradeReply {
    pub headers: HeaderMap,
    /// `None` if the server did not switch protocols.
    pub connection: Option<Upgraded>,
}

fn insert_upgrade_headers(headers: &mut HeaderMap, protocol: &'static str) {
    headers.insert(CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(UPGRADE, HeaderValue::from_static(protocol));
}

pub fn is_upgrade_request(headers: &HeaderMap, protocol: &str) -> bool {
    headers.get(UPGRADE).is_some_and(|asked| asked == protocol)
}

/// Returns the response that accepts an upgrade. `serve` gets the connection after that response has been sent.
pub fn accept_upgrade<B, R: Default>(
    request: Request<B>,
    protocol: &'static str,
    serve: impl FnOnce(Upgraded) -> BoxFuture<'static, ()> + Send + 'static,
) -> Response<R> {
    let upgrade = hyper::upgrade::on(request);
    let work = Box::pin(async move {
        if let Ok(connection) = upgrade.await {
            serve(TokioIo::new(connection)).await;
        }
    });
    let mut response = Response::default();
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    insert_upgrade_headers(response.headers_mut(), protocol);
    response.extensions_mut().insert(Takeover(Arc::new(Mutex::new(Some(work)))));
    response
}

/// Sends `request` on a new connection, and asks the server to switch to `protocol`.
///
/// # Errors
/// If the connection fails, or the server does not speak HTTP/1.1.
pub async fn request_upgrade(wire: Wire, mut request: Request<()>, protocol: &'static str) -> io::Result<UpgradeReply> {
    insert_upgrade_headers(request.headers_mut(), protocol);
    let (mut sender, http) =
        hyper::client::conn::http1::handshake(TokioIo::new(wire)).await.map_err(io::Error::other)?;
    let reply = async {
        let mut response = sender.send_request(request.map(|()| Empty::<Bytes>::new())).await?;
        let connection = match response.status() {
            StatusCode::SWITCHING_PROTOCOLS => Some(TokioIo::new(hyper::upgrade::on(&mut response).await?)),
            _ => None,
        };
        Ok::<_, hyper::Error>(UpgradeReply { headers: response.into_parts().0.headers, connection })
    };
    tokio::pin!(reply);
    let reply = tokio::select! {
        reply = &mut reply => reply,
        // HTTP ends with the upgrade or with an error, and `reply` reports either.
        _ = http.with_upgrades() => reply.await,
    };
    reply.map_err(io::Error::other)
}
