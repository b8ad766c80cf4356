//! The byte stream of a connection, plain or TLS, and how to dial one.
//!
//! Nothing above this module sees whether the bytes are encrypted. Invariants: small writes are not delayed
//! (`TCP_NODELAY`); on Linux, a dialled connection gives up on a peer that acknowledges nothing.

use super::ClientTls;
use crate::certificate_fields::leaf_key_hash;
use rustls::pki_types::ServerName;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpStream, ToSocketAddrs};
use tokio_rustls::{TlsConnector, TlsStream};

/// The first byte of a TLS handshake. No HTTP request begins with it.
pub const TLS_HANDSHAKE_BYTE: u8 = 0x16;

/// Whether an outgoing connection uses TLS.
#[derive(Debug, Clone, Default)]
pub enum Security {
    #[default]
    Plain,
    Tls(ClientTls),
}

/// A connection, plain or TLS.
#[derive(Debug)]
pub enum Wire {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

/// The timeouts of an outgoing connection.
#[derive(Debug, Clone, Copy)]
pub struct DialTimeouts {
    pub connect: Duration,
    /// The connection closes once sent data has gone unacknowledged for this long (`TCP_USER_TIMEOUT`).
    pub unacknowledged: Duration,
}

impl Security {
    /// Connects to `HOST:PORT`.
    ///
    /// # Errors
    /// The name does not resolve, the connection times out, or one end refuses the other.
    pub async fn dial(&self, authority: &str, patience: DialTimeouts) -> io::Result<Wire> {
        self.connect(authority, authority, patience).await
    }

    /// Connects to `address`, and expects the host in `authority` there.
    pub(crate) async fn connect(
        &self,
        authority: &str,
        address: impl ToSocketAddrs,
        patience: DialTimeouts,
    ) -> io::Result<Wire> {
        let connected = async {
            let stream = TcpStream::connect(address).await?;
            stream.set_nodelay(true)?;
            Ok(match self {
                Self::Plain => Wire::Plain(stream),
                Self::Tls(tls) => Wire::Tls(Box::new(handshake(tls, authority, stream).await?)),
            })
        };
        let connected = tokio::time::timeout(patience.connect, connected).await;
        let wire: io::Result<Wire> =
            connected.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the connection attempt timed out"))?;
        let wire = wire?;
        wire.set_ack_timeout(patience.unacknowledged)?;
        Ok(wire)
    }
}

/// Runs the TLS handshake with `HOST:PORT`.
async fn handshake(tls: &ClientTls, authority: &str, stream: TcpStream) -> io::Result<TlsStream<TcpStream>> {
    let host = authority.rsplit_once(':').map_or(authority, |(host, _)| host);
    let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
    let name = ServerName::try_from(host).map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    Ok(TlsConnector::from(Arc::clone(&tls.0)).connect(name, stream).await?.into())
}

impl Wire {
    /// Returns the hash of the key that the peer presented.
    #[must_use]
    pub fn peer_key_hash(&self) -> Option<u128> {
        match self {
            Self::Plain(_) => None,
            Self::Tls(stream) => stream.get_ref().1.peer_certificates().and_then(leaf_key_hash),
        }
    }

    #[cfg(target_os = "linux")]
    fn tcp_stream(&self) -> &TcpStream {
        match self {
            Self::Plain(stream) => stream,
            Self::Tls(stream) => stream.get_ref().0,
        }
    }
}

/// A socket that can time out when its peer acknowledges nothing.
pub trait SetAckTimeout {
    /// Closes the connection once sent data has gone unacknowledged for this long. Only Linux supports this.
    fn set_ack_timeout(&self, unacknowledged: Duration) -> io::Result<()>;
}

impl SetAckTimeout for Wire {
    #[cfg(target_os = "linux")]
    fn set_ack_timeout(&self, unacknowledged: Duration) -> io::Result<()> {
        let unacknowledged = u32::try_from(unacknowledged.as_millis()).unwrap_or(u32::MAX);
        Ok(rustix::net::sockopt::set_tcp_user_timeout(self.tcp_stream(), unacknowledged)?)
    }

    /// The connection lasts until an HTTP/2 ping times out or the kernel stops retransmitting. The equivalent option of
    /// macOS, `TCP_RXT_CONNDROPTIME`, cannot be set without `unsafe`.
    #[cfg(not(target_os = "linux"))]
    fn set_ack_timeout(&self, _: Duration) -> io::Result<()> {
        Ok(())
    }
}

impl AsyncRead for Wire {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buf),
            Self::Tls(stream) => Pin::new(stream).poll_read(cx, buf),
        }
    }
}

impl AsyncWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, buf),
            Self::Tls(stream) => Pin::new(stream).poll_write(cx, buf),
        }
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write_vectored(cx, bufs),
            Self::Tls(stream) => Pin::new(stream).poll_write_vectored(cx, bufs),
        }
    }

    fn is_write_vectored(&self) -> bool {
        match self {
            Self::Plain(stream) => stream.is_write_vectored(),
            Self::Tls(stream) => stream.is_write_vectored(),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(stream) => Pin::new(stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(cx),
        }
    }
}
