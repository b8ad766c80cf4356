//! A blocking HTTP/1.1 client that knows whether a request can have reached the server: one
//! connection, no retries, no redirects. Its `Connection` also sends malformed requests. Streams and TLS need
//! `rest_client`.

use serde_json::Value;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

#[derive(Debug)]
pub struct Client {
    address: SocketAddr,
    timeout: Duration,
    namespace: Option<&'static str>,
    connection: Option<Connection>,
}

#[derive(Debug)]
pub struct Connection(BufReader<TcpStream>);

#[derive(Debug)]
pub struct Response {
    pub status: u16,
    headers: Vec<(String, String)>,
    pub body: Vec<u8>,
}

#[derive(Debug)]
pub enum RequestError {
    /// No connection: the request was never sent.
    NotSent(io::Error),
    /// No complete response arrived, so the outcome is unknown.
    Unknown(io::Error),
}

impl Response {
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(found, _)| found.eq_ignore_ascii_case(name)).map(|(_, value)| value.as_str())
    }

    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|error| {
            panic!("status {}: not JSON ({error}): {}", self.status, String::from_utf8_lossy(&self.body))
        })
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// Returns the code of a problem, or an empty string if the body is something else.
    pub fn error_code(&self) -> String {
        let problem: Value = serde_json::from_slice(&self.body).unwrap_or_default();
        problem["code"].as_str().unwrap_or_default().to_owned()
    }

    /// Returns the `Tenure-Revision` header, which every response about keys carries.
    pub fn revision(&self) -> i64 {
        let header = self.header("tenure-revision").and_then(|text| text.parse().ok());
        header.unwrap_or_else(|| panic!("no Tenure-Revision on a {}: {:?}", self.status, self.headers))
    }
}

impl Client {
    pub fn new(address: SocketAddr, timeout: Duration) -> Self {
        Self { address, timeout, namespace: None, connection: None }
    }

    pub fn in_namespace(self, namespace: Option<&'static str>) -> Self {
        Self { namespace, ..self }
    }

    pub fn get(&mut self, path: &str) -> Result<Response, RequestError> {
        self.request("GET", path, &[], b"")
    }

    pub fn request(
        &mut self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: &[u8],
    ) -> Result<Response, RequestError> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => Connection::open(self.address, self.timeout).map_err(RequestError::NotSent)?,
        };
        let namespace = self.namespace.map(|name| ("tenure-namespace", name));
        let headers = [headers, namespace.as_slice()].concat();
        let sent = connection.0.get_mut().write_all(&format_request(method, path, &headers, body));
        let response = sent.and_then(|()| read_response(&mut connection.0)).map_err(RequestError::Unknown)?;
        if response.header("connection").is_none_or(|value| !value.eq_ignore_ascii_case("close")) {
            self.connection = Some(connection);
        }
        Ok(response)
    }
}

impl Connection {
    /// `timeout` applies to connecting, and to each read and write.
    pub fn open(address: SocketAddr, timeout: Duration) -> io::Result<Self> {
        Self::from_stream(TcpStream::connect_timeout(&address, timeout)?, timeout)
    }

    pub fn from_stream(stream: TcpStream, timeout: Duration) -> io::Result<Self> {
        stream.set_nonblocking(false)?;
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        stream.set_nodelay(true)?;
        Ok(Self(BufReader::new(stream)))
    }

    /// Writes the bytes, and returns whether the server still accepted them.
    pub fn send(&mut self, bytes: &[u8]) -> bool {
        self.0.get_mut().write_all(bytes).is_ok()
    }

    /// Reads the next response. Returns `None` if the connection ends first, and panics if neither happens in time.
    pub fn read_response(&mut self) -> Option<Response> {
        read_response(&mut self.0).inspect_err(|error| assert!(!is_timeout(error), "no answer in time")).ok()
    }

    /// Waits for the server to close the connection. Returns false if it sends something or takes too long.
    pub fn is_closed_within(&mut self, within: Duration) -> bool {
        self.0.get_ref().set_read_timeout(Some(within)).expect("a socket option");
        self.0.fill_buf().map_or_else(|error| !is_timeout(&error), <[u8]>::is_empty)
    }
}

fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut)
}

pub(crate) fn format_request(method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Vec<u8> {
    let mut bytes = format!("{method} {path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n", body.len());
    for (name, value) in headers {
        bytes.push_str(&format!("{name}: {value}\r\n"));
    }
    bytes.push_str("\r\n");
    let mut bytes = bytes.into_bytes();
    bytes.extend_from_slice(body);
    bytes
}

fn read_response(connection: &mut impl BufRead) -> io::Result<Response> {
    let (status, headers) = read_head(connection)?;
    let mut response = Response { status, headers, body: Vec::new() };
    if response.header("transfer-encoding").is_some_and(|value| value.eq_ignore_ascii_case("chunked")) {
        response.body = read_chunks(connection)?;
    } else if status != 204 && status != 304 {
        let length = response.header("content-length").and_then(|text| text.parse().ok());
        let length: usize = length.ok_or_else(|| io::Error::other("an answer without a length"))?;
        response.body = vec![0; length];
        connection.read_exact(&mut response.body)?;
    }
    Ok(response)
}

fn read_line(connection: &mut impl BufRead) -> io::Result<String> {
    let mut line = String::new();
    if connection.read_line(&mut line)? == 0 {
        return Err(io::ErrorKind::UnexpectedEof.into());
    }
    Ok(line.trim_end().to_owned())
}

fn read_head(connection: &mut impl BufRead) -> io::Result<(u16, Vec<(String, String)>)> {
    let status = read_line(connection)?;
    let code = status.split(' ').nth(1).and_then(|code| code.parse().ok());
    let code = code.ok_or_else(|| io::Error::other(format!("not a status line: {status}")))?;
    let mut headers = Vec::new();
    loop {
        let line = read_line(connection)?;
        match line.split_once(':') {
            Some((name, value)) => headers.push((name.trim().to_owned(), value.trim().to_owned())),
            None if line.is_empty() => return Ok((code, headers)),
            None => return Err(io::Error::other(format!("not a header: {line}"))),
        }
    }
}

fn read_chunks(connection: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let line = read_line(connection)?;
        let length = usize::from_str_radix(line.trim(), 16).map_err(io::Error::other)?;
        let mut chunk = vec![0; length];
        connection.read_exact(&mut chunk)?;
        body.extend_from_slice(&chunk);
        read_line(connection)?;
        if length == 0 {
            return Ok(body);
        }
    }
}
