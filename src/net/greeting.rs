//! Connection setup before the first request: TLS detection, the handshake, and reading the client's certificate.
//!
//! Invariants: setup is bounded in time; a plaintext client on a TLS-only port is let through to receive an error, but
//! is never served; the reason for a refusal is logged once.

use super::limits::Limits;
use super::quiet::Quiet;
use super::tls::{Certificate, ServerTls, about, explain};
use super::wire::{HANDSHAKE, Wire};
use futures_util::future::BoxFuture;
use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// How long a refused client has to read the reason.
const FAREWELL: Duration = Duration::from_millis(500);

/// A request extension that marks a plaintext request on a port that requires TLS.
#[derive(Debug, Clone, Copy)]
pub struct Unprotected;

/// A request extension that marks a request received over TLS.
#[derive(Debug, Clone, Copy)]
pub struct Encrypted;

/// A request extension: the host name that the client sent in the TLS handshake (SNI).
#[derive(Debug, Clone)]
pub struct ServerName(pub Arc<str>);

/// A connection that has completed setup.
pub(super) struct Greeted {
    pub(super) wire: Wire,
    pub(super) certificate: Option<Certificate>,
    pub(super) is_unprotected: bool,
    pub(super) host: Option<ServerName>,
    /// Completes when the client's certificate is revoked.
    pub(super) revocation: BoxFuture<'static, ()>,
}

impl Greeted {
    fn plain(stream: TcpStream, is_unprotected: bool) -> Self {
        Self {
            wire: Wire::Plain(stream),
            certificate: None,
            is_unprotected,
            host: None,
            revocation: Box::pin(pending()),
        }
    }
}

/// Detects TLS and runs the handshake. Returns `None` if the client disconnected, timed out or was refused.
pub(super) async fn greet(
    stream: TcpStream,
    client: IpAddr,
    tls: Option<&ServerTls>,
    limits: &Limits,
    quiet: &Quiet,
) -> Option<Greeted> {
    let Some(tls) = tls else { return Some(Greeted::plain(stream, false)) };
    // On a TLS-only port, a client has no reason to delay its handshake.
    let within = if tls.takes_plaintext() { limits.idle_timeout } else { limits.head_timeout };
    match timeout(within, begins_handshake(&stream)).await {
        Ok(Ok(true)) => {}
        Ok(Ok(false)) => return Some(Greeted::plain(stream, !tls.takes_plaintext())),
        Ok(Err(error)) => {
            tracing::debug!(%error, "connection lost before its first byte");
            return None;
        }
        Err(_) => {
            tracing::debug!("connection closed: timed out waiting for its first byte");
            return None;
        }
    }
    let Ok(shaken) = timeout(limits.head_timeout, tls.accept(stream)).await else {
        tracing::debug!("connection closed: the TLS handshake timed out");
        return None;
    };
    match shaken {
        Ok((stream, chain)) => {
            let certificate = chain.first().and_then(|own| about(own).ok()).map(|about| Certificate(Arc::new(about)));
            let host = stream.get_ref().1.server_name().map(|host| ServerName(host.into()));
            let wire = Wire::Tls(Box::new(stream.into()));
            let revocation = Box::pin(tls.clone().revocation(chain));
            Some(Greeted { wire, certificate, is_unprotected: false, host, revocation })
        }
        Err((error, stream)) => {
            match explain(&error) {
                Some(why) if quiet.may_say(&client.to_string()) => {
                    tracing::warn!(%client, "a TLS handshake failed: {why}");
                }
                _ => tracing::debug!(%error, "a TLS handshake failed"),
            }
            timeout(FAREWELL, see_off(stream)).await.ok();
            None
        }
    }
}

/// Drains the connection before closing it. Closing with unread data resets it, and the client would miss the reason
/// for the refusal.
async fn see_off(mut stream: TcpStream) {
    let mut unread = [0; 1_024];
    if stream.shutdown().await.is_ok() {
        while stream.read(&mut unread).await.is_ok_and(|length| length > 0) {}
    }
}

async fn begins_handshake(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    match stream.peek(&mut first).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(first == [HANDSHAKE]),
    }
}
