//! Raw HTTP requests, for input that no well-behaved client would send.

#![expect(clippy::large_futures, reason = "a test may hold a whole exchange on its stack")]

use crate::support::Node;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Longer than any server timeout that a test waits for.
const TIMEOUT: Duration = Duration::from_secs(40);

/// A connection, and the bytes received on it that have not been parsed yet.
pub(crate) struct RawConnection {
    stream: TcpStream,
    received: Vec<u8>,
}

/// A raw HTTP response.
#[derive(Debug)]
pub(crate) struct RawResponse {
    pub(crate) status: u16,
    pub(crate) head: String,
    pub(crate) body: Vec<u8>,
}

impl RawResponse {
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().skip(1).find_map(|line| {
            let (known, value) = line.split_once(':')?;
            known.eq_ignore_ascii_case(name).then_some(value.trim())
        })
    }

    pub(crate) fn error_code(&self) -> String {
        let json: serde_json::Value = serde_json::from_slice(&self.body).unwrap_or_default();
        json["code"].as_str().unwrap_or_default().to_owned()
    }
}

impl RawConnection {
    pub(crate) async fn connect(node: &Node) -> Self {
        let stream = TcpStream::connect(node.address()).await.expect("the port is open");
        stream.set_nodelay(true).expect("a socket option");
        Self::from_stream(stream)
    }

    pub(crate) fn from_stream(stream: TcpStream) -> Self {
        Self { stream, received: Vec::new() }
    }

    /// Writes the bytes, and returns whether the peer still accepted them.
    pub(crate) async fn send(&mut self, bytes: &[u8]) -> bool {
        self.stream.write_all(bytes).await.is_ok()
    }

    /// Reads the next response by its `Content-Length`. Returns `None` if the connection ends first.
    pub(crate) async fn read_response(&mut self) -> Option<RawResponse> {
        tokio::time::timeout(TIMEOUT, self.read_response_without_timeout()).await.expect("an answer or an end in time")
    }

    async fn read_response_without_timeout(&mut self) -> Option<RawResponse> {
        let end = loop {
            if let Some(at) = self.received.windows(4).position(|window| window == b"\r\n\r\n") {
                break at + 4;
            }
            self.read_more().await?;
        };
        let head = String::from_utf8_lossy(&self.received[..end]).into_owned();
        let status = head.split(' ').nth(1)?.parse().ok()?;
        let mut raw = RawResponse { status, head, body: Vec::new() };
        let length: usize = raw.header("content-length").and_then(|length| length.parse().ok()).unwrap_or(0);
        while self.received.len() < end + length {
            self.read_more().await?;
        }
        raw.body = self.received[end..end + length].to_vec();
        self.received.drain(..end + length);
        Some(raw)
    }

    async fn read_more(&mut self) -> Option<()> {
        let mut chunk = [0; 16 << 10];
        match self.stream.read(&mut chunk).await {
            Ok(0) | Err(_) => None,
            Ok(count) => {
                self.received.extend_from_slice(&chunk[..count]);
                Some(())
            }
        }
    }

    /// Waits for the peer to close; false if it sends something or takes too long.
    pub(crate) async fn is_closed_within(&mut self, within: Duration) -> bool {
        matches!(tokio::time::timeout(within, self.read_more()).await, Ok(None))
    }
}

/// Sends one request on a new connection, and returns the response.
pub(crate) async fn send_raw_request(node: &Node, request: &[u8]) -> RawResponse {
    let mut wire = RawConnection::connect(node).await;
    wire.send(request).await;
    wire.read_response()
        .await
        .unwrap_or_else(|| panic!("no answer to {}", String::from_utf8_lossy(&request[..request.len().min(200)])))
}

pub(crate) async fn get(node: &Node, target: &str) -> RawResponse {
    send_raw_request(node, format!("GET {target} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes()).await
}

pub(crate) async fn put(node: &Node, target: &str, body: &[u8]) -> RawResponse {
    let mut request =
        format!("PUT {target} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {}\r\n\r\n", body.len()).into_bytes();
    request.extend_from_slice(body);
    send_raw_request(node, &request).await
}
