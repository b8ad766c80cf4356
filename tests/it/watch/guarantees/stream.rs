//! One watch, as NDJSON or server-sent events. It has its own socket, so that a stalled reader really blocks the
//! server's writes.

use super::oracle::Line;
use std::collections::VecDeque;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpSocket, TcpStream};

/// The buffer is small, so that the server soon notices a stalled reader.
const RECEIVE_BUFFER_BYTES: u32 = 8 << 10;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) struct WatchStream {
    socket: BufReader<TcpStream>,
    body: VecDeque<u8>,
    /// How much of `body` is known to hold no newline.
    searched_bytes: usize,
    is_sse: bool,
    /// The id of the server-sent event that is being read.
    event_id: Option<i64>,
    pub(super) starts_after: i64,
}

/// The response to a watch request.
#[derive(Debug)]
pub(super) enum OpenOutcome {
    Opened(Box<WatchStream>),
    /// The HTTP status and the problem document.
    Rejected(u16, String),
}

fn invalid_data_error(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_owned())
}

impl WatchStream {
    pub(super) async fn open(address: &str, target: &str, sse: bool, headers: &str) -> io::Result<OpenOutcome> {
        tokio::time::timeout(CONNECT_TIMEOUT, Self::open_without_timeout(address, target, sse, headers))
            .await
            .map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
    }

    async fn open_without_timeout(address: &str, target: &str, sse: bool, headers: &str) -> io::Result<OpenOutcome> {
        let socket = TcpSocket::new_v4()?;
        socket.set_recv_buffer_size(RECEIVE_BUFFER_BYTES)?;
        let mut socket = socket.connect(address.parse().map_err(|_| invalid_data_error("no address"))?).await?;
        let accept = if sse { "text/event-stream" } else { "application/x-ndjson" };
        let request = format!("GET {target} HTTP/1.1\r\nHost: {address}\r\nAccept: {accept}\r\n{headers}\r\n");
        socket.write_all(request.as_bytes()).await?;
        let mut socket = BufReader::with_capacity(2 << 10, socket);
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if socket.read_line(&mut head).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        let status =
            head.split(' ').nth(1).and_then(|text| text.parse().ok()).ok_or_else(|| invalid_data_error("no status"))?;
        let header = |name: &str| {
            let find = |line: &str| line.to_ascii_lowercase().strip_prefix(name).map(|text| text.trim().to_owned());
            head.lines().find_map(find)
        };
        if status != 200 {
            let length = header("content-length:").and_then(|text| text.parse().ok()).unwrap_or(0);
            let mut body = vec![0; length];
            socket.read_exact(&mut body).await?;
            return Ok(OpenOutcome::Rejected(status, String::from_utf8_lossy(&body).into_owned()));
        }
        let starts_after = header("tenure-revision:").and_then(|text| text.parse().ok());
        let starts_after = starts_after.ok_or_else(|| invalid_data_error("no revision"))?;
        Ok(OpenOutcome::Opened(Box::new(Self {
            socket,
            body: VecDeque::new(),
            searched_bytes: 0,
            is_sse: sse,
            event_id: None,
            starts_after,
        })))
    }

    /// Reads the next chunk of the body. Returns false at the end.
    async fn read_chunk(&mut self) -> io::Result<bool> {
        let mut size = String::new();
        if self.socket.read_line(&mut size).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let size = usize::from_str_radix(size.trim(), 16).map_err(|_| invalid_data_error("no size of a chunk"))?;
        let mut bytes = vec![0; size + 2];
        self.socket.read_exact(&mut bytes).await?;
        self.body.extend(&bytes[..size]);
        Ok(size > 0)
    }

    async fn read_raw_line(&mut self) -> io::Result<Option<Vec<u8>>> {
        loop {
            let end = self.body.iter().skip(self.searched_bytes).position(|byte| *byte == b'\n');
            if let Some(at) = end {
                let line = self.body.drain(..=self.searched_bytes + at).collect();
                self.searched_bytes = 0;
                return Ok(Some(line));
            }
            self.searched_bytes = self.body.len();
            if !self.read_chunk().await? {
                return Ok(None);
            }
        }
    }

    /// Returns the next line, or `None` at a clean end. A malformed line is an `InvalidData` error.
    pub(super) async fn next_line(&mut self) -> io::Result<Option<Line>> {
        while let Some(text) = self.read_raw_line().await? {
            let text = text.trim_ascii_end();
            let json = if self.is_sse {
                if let Some(id) = text.strip_prefix(b"id: ") {
                    self.event_id = std::str::from_utf8(id).ok().and_then(|id| id.parse().ok());
                }
                text.strip_prefix(b"data: ").unwrap_or_default()
            } else {
                text
            };
            if json.is_empty() {
                continue;
            }
            let line: Line = serde_json::from_slice(json).map_err(|error| invalid_data_error(&error.to_string()))?;
            let resumable = !line.partial && !line.initial && !matches!(line.kind.as_str(), "reset" | "problem");
            if self.is_sse && self.event_id.take() != resumable.then_some(line.revision) {
                return Err(invalid_data_error(&format!("another id than of {line:?}")));
            }
            return Ok(Some(line));
        }
        Ok(None)
    }
}
