//! Connection setup before the first request: TLS detection, the handshake, and reading the client's certificate.
//!
//! Invariants: setup is bounded in time; a plaintext client on a TLS-only port is let through to receive an error, but
//! is never served; the reason for a refusal is logged once.

use super::handshake_queue::HandshakeQueue;
use super::limits::Limits;
use super::log_throttle::LogThrottle;
use super::tls::{Certificate, ServerTls, explain, parse_certificate};
use futures_util::future::BoxFuture;
use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::{TLS_HANDSHAKE_BYTE, Wire};
use tokio::io::{AsyncReadExt, AsyncWriteExt, Interest};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// How long a refused client has to read the reason.
const REJECTION_DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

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
pub(super) struct Established {
    pub(super) wire: Wire,
    pub(super) certificate: Option<Certificate>,
    pub(super) is_unprotected: bool,
    pub(super) host: Option<ServerName>,
    /// Completes when the client's certificate is revoked.
    pub(super) revocation: BoxFuture<'static, ()>,
}

impl Established {
    fn from_plaintext(stream: TcpStream, is_unprotected: bool) -> Self {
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
pub(super) async fn negotiate_tls(
    stream: TcpStream,
    client: IpAddr,
    tls: Option<&ServerTls>,
    limits: &Limits,
    quiet: &LogThrottle,
    queue: &HandshakeQueue,
) -> Option<Established> {
    let Some(tls) = tls else { return Some(Established::from_plaintext(stream, false)) };
    // On a TLS-only port, a client has no reason to delay its handshake.
    let within = if tls.allows_plaintext() { limits.idle_timeout } else { limits.head_timeout };
    match timeout(within, starts_with_tls_handshake(&stream)).await {
        Ok(Ok(true)) => {}
        Ok(Ok(false)) => return Some(Established::from_plaintext(stream, !tls.allows_plaintext())),
        Ok(Err(error)) => {
            tracing::debug!(%error, "connection lost before its first byte");
            return None;
        }
        Err(_) => {
            tracing::debug!("connection closed: timed out waiting for its first byte");
            return None;
        }
    }
    let has_turn = timeout(limits.head_timeout, queue.wait_for_turn()).await.is_ok();
    // This does not wait, because the first bytes are still unread.
    if !has_turn || stream.ready(Interest::READABLE).await.ok()?.is_read_closed() {
        tracing::debug!("connection closed while it waited for its TLS handshake");
        return None;
    }
    let Ok(shaken) = timeout(limits.head_timeout, tls.accept(stream)).await else {
        tracing::debug!("connection closed: the TLS handshake timed out");
        return None;
    };
    match shaken {
        Ok((stream, chain)) => {
            let certificate =
                chain.first().and_then(|own| parse_certificate(own).ok()).map(|about| Certificate(Arc::new(about)));
            let host = stream.get_ref().1.server_name().map(|host| ServerName(host.into()));
            let wire = Wire::Tls(Box::new(stream.into()));
            let revocation = Box::pin(tls.clone().wait_for_revocation(chain));
            Some(Established { wire, certificate, is_unprotected: false, host, revocation })
        }
        Err((error, stream)) => {
            match explain(&error) {
                Some(why) if quiet.should_log(&client.to_string()) => {
                    tracing::warn!(%client, "a TLS handshake failed: {why}");
                }
                _ => tracing::debug!(%error, "a TLS handshake failed"),
            }
            timeout(REJECTION_DRAIN_TIMEOUT, drain_and_close(stream)).await.ok();
            None
        }
    }
}

/// Drains the connection before closing it. Closing with unread data resets it, and the client would miss the reason
/// for the refusal.
async fn drain_and_close(mut stream: TcpStream) {
    let mut unread = [0; 1_024];
    if stream.shutdown().await.is_ok() {
        while stream.read(&mut unread).await.is_ok_and(|length| length > 0) {}
    }
}

async fn starts_with_tls_handshake(stream: &TcpStream) -> io::Result<bool> {
    let mut first = [0];
    match stream.peek(&mut first).await? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        _ => Ok(first == [TLS_HANDSHAKE_BYTE]),
    }
}
