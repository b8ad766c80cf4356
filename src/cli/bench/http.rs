//! A minimal HTTP/1.1 client for measuring a server: one connection, one request at a time.
//!
//! It understands the responses that a member sends (with a content length, or chunked) and rejects all others.

use crate::client::{Credentials, Endpoint};
use std::fmt::Display;
use std::io;
use std::ops::Range;
use tenure_model::namespace::NAMESPACE_HEADER;
use tenure_shell::exit::CliError;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

const HEAD_BYTES_MAX: usize = 64 << 10;

#[derive(Debug)]
pub(super) struct HttpConnection {
    stream: tenure_net::Wire,
    /// Bytes received but not yet consumed.
    buffer: Vec<u8>,
}

/// Returns the authorization and namespace header lines, each only if it is set.
pub(super) fn format_auth_headers(credentials: &Credentials) -> String {
    let who = credentials.authorization().map(|value| format!("authorization: {value}\r\n"));
    let space = credentials.namespace().map(|name| format!("{NAMESPACE_HEADER}: {name}\r\n"));
    who.into_iter().chain(space).collect()
}

pub(super) fn connection_error(error: impl Display) -> CliError {
    CliError::unavailable(format!("connection failed: {error}"))
}

/// The parts of a response head that the benchmark needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ResponseHead {
    pub(super) status: u16,
    body: BodyFraming,
    pub(super) closes_connection: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BodyFraming {
    Length(usize),
    Chunked,
}

impl HttpConnection {
    pub(super) async fn open(endpoint: &Endpoint) -> io::Result<Self> {
        Ok(Self { stream: endpoint.dial().await?, buffer: Vec::with_capacity(16 << 10) })
    }

    /// Sends an encoded request and reads the whole response, discarding the body.
    pub(super) async fn send_discarding_body(&mut self, request: &[u8]) -> io::Result<ResponseHead> {
        let (head, body) = self.send_and_buffer_response(request).await?;
        self.buffer.drain(..body.end);
        Ok(head)
    }

    /// Like `send_discarding_body`, but returns the status and the body. Fails on a chunked response.
    pub(super) async fn send_and_read_body(&mut self, request: &[u8]) -> io::Result<(u16, Vec<u8>)> {
        let (head, body) = self.send_and_buffer_response(request).await?;
        let body = self.buffer.drain(..body.end).skip(body.start).collect();
        if head.body == BodyFraming::Chunked {
            Err(invalid_response_error("unexpected chunked response"))
        } else {
            Ok((head.status, body))
        }
    }

    /// Sends a request and reads the whole response into the buffer. Returns its head and the position of its body.
    async fn send_and_buffer_response(&mut self, request: &[u8]) -> io::Result<(ResponseHead, Range<usize>)> {
        self.stream.write_all(request).await?;
        self.stream.flush().await?;
        let mut from = 0;
        let head_end = loop {
            if let Some(at) = find_subslice(&self.buffer[from..], b"\r\n\r\n") {
                break from + at + 4;
            }
            from = self.buffer.len().saturating_sub(3);
            if self.buffer.len() > HEAD_BYTES_MAX {
                return Err(invalid_response_error("the response headers are too long"));
            }
            self.fill_buffer().await?;
        };
        let head = parse_head(&self.buffer[..head_end])?;
        let end = match head.body {
            BodyFraming::Length(length) => head_end + length,
            BodyFraming::Chunked => self.read_to_last_chunk(head_end).await?,
        };
        while self.buffer.len() < end {
            self.fill_buffer().await?;
        }
        Ok((head, head_end..end))
    }

    /// Reads up to the last chunk and returns the offset at which it ends.
    async fn read_to_last_chunk(&mut self, mut at: usize) -> io::Result<usize> {
        loop {
            let line_end = loop {
                match find_subslice(&self.buffer[at.min(self.buffer.len())..], b"\r\n") {
                    Some(length) => break at + length,
                    None => self.fill_buffer().await?,
                }
            };
            let size = std::str::from_utf8(&self.buffer[at..line_end]).ok();
            let size = size.and_then(|text| usize::from_str_radix(text.split(';').next()?.trim(), 16).ok());
            let size = size.ok_or_else(|| invalid_response_error("a response chunk has no size"))?;
            at = line_end + 2 + size + 2;
            if size == 0 {
                return Ok(at);
            }
        }
    }

    async fn fill_buffer(&mut self) -> io::Result<()> {
        match self.stream.read_buf(&mut self.buffer).await? {
            0 => Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the connection was closed")),
            _ => Ok(()),
        }
    }
}

fn find_subslice(haystack: &[u8], needle: &[u8]) -> Option<usize> {
    haystack.windows(needle.len()).position(|window| window == needle)
}

fn invalid_response_error(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_owned())
}

fn parse_head(head: &[u8]) -> io::Result<ResponseHead> {
    let text =
        std::str::from_utf8(head).map_err(|_| invalid_response_error("the response headers are not valid text"))?;
    let mut lines = text.split("\r\n");
    let status_line = lines
        .next()
        .and_then(|line| line.strip_prefix("HTTP/1.1 "))
        .ok_or_else(|| invalid_response_error("the response is not HTTP/1.1"))?;
    let status: u16 = status_line
        .get(..3)
        .and_then(|code| code.parse().ok())
        .ok_or_else(|| invalid_response_error("the response has no status code"))?;
    // 204 and 304 have no body whatever the headers say.
    let mut body = matches!(status, 204 | 304).then_some(BodyFraming::Length(0));
    let mut closes = false;
    for line in lines {
        let Some((name, value)) = line.split_once(':') else { continue };
        let value = value.trim();
        if name.eq_ignore_ascii_case("content-length") {
            let length =
                value.parse().map_err(|_| invalid_response_error("the response has an invalid Content-Length"))?;
            body = body.or(Some(BodyFraming::Length(length)));
        } else if name.eq_ignore_ascii_case("transfer-encoding") && value.eq_ignore_ascii_case("chunked") {
            body = body.or(Some(BodyFraming::Chunked));
        } else if name.eq_ignore_ascii_case("connection") && value.eq_ignore_ascii_case("close") {
            closes = true;
        }
    }
    let body = body.ok_or_else(|| invalid_response_error("the response has no Content-Length"))?;
    Ok(ResponseHead { status, body, closes_connection: closes })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read as _, Write as _};

    #[test]
    fn response_heads_are_parsed() {
        let parsed = |text: &str| parse_head(text.as_bytes()).ok();
        let plain = parsed("HTTP/1.1 201 Created\r\nETag: \"3\"\r\nContent-Length: 12\r\n\r\n");
        assert_eq!(plain, Some(ResponseHead { status: 201, body: BodyFraming::Length(12), closes_connection: false }));
        let chunked = parsed("HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\nconnection: close\r\n\r\n");
        assert_eq!(chunked, Some(ResponseHead { status: 200, body: BodyFraming::Chunked, closes_connection: true }));
        assert_eq!(parsed("HTTP/1.1 304 Not Modified\r\n\r\n").unwrap().body, BodyFraming::Length(0));
        for wrong in ["HTTP/1.0 200 OK\r\ncontent-length: 0\r\n\r\n", "HTTP/1.1 200 OK\r\n\r\n", "SSH-2.0\r\n\r\n"] {
            assert_eq!(parsed(wrong), None, "{wrong}");
        }
    }

    /// Responses arrive back to back on one connection, split into pieces of various sizes.
    #[tokio::test]
    async fn responses_are_read_however_the_stream_is_split() {
        let answers = concat!(
            "HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello",
            "HTTP/1.1 404 Not Found\r\ntransfer-encoding: chunked\r\n\r\n3\r\nabc\r\na;x=y\r\n0123456789\r\n0\r\n\r\n",
            "HTTP/1.1 201 Created\r\nconnection: close\r\ncontent-length: 0\r\n\r\n",
        );
        for piece in [1, 2, 3, 5, 17, 1000] {
            let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
            let endpoint = Endpoint::parse(&listener.local_addr().unwrap().to_string()).unwrap();
            let server = std::thread::spawn(move || {
                let (mut socket, _) = listener.accept().unwrap();
                socket.set_nodelay(true).unwrap();
                let mut request = [0; 4];
                socket.read_exact(&mut request).unwrap();
                answers.as_bytes().chunks(piece).for_each(|bytes| socket.write_all(bytes).unwrap());
                // Keep the socket open until the client is done.
                socket.read_to_end(&mut Vec::new()).unwrap();
            });
            let mut wire = HttpConnection::open(&endpoint).await.unwrap();
            for expected in [(200, true), (404, true), (201, false)] {
                assert_eq!(
                    wire.send_discarding_body(b"ping")
                        .await
                        .map(|head| (head.status, !head.closes_connection))
                        .unwrap(),
                    expected
                );
            }
            drop(wire);
            server.join().unwrap();
        }
    }
}
