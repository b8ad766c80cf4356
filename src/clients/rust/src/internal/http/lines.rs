//! Reads newline-delimited JSON from a stream of chunks, one line of bounded length at a time.

use super::{Error, Problem, Stream};
use bytes::{Bytes, BytesMut};
use serde::de::IgnoredAny;

/// The longest line: an entry of the largest request (64 MiB) with every byte escaped as `\u0000`, plus its field
/// names.
const LINE_BYTES_MAX: usize = 385 << 20;

#[derive(Debug)]
pub struct Lines {
    stream: Stream,
    buffer: BytesMut,
    searched_bytes: usize,
    received_bytes: u64,
    ended: bool,
    /// Lines that the member announced and that have not arrived yet.
    remaining_lines: u64,
}

impl Lines {
    #[must_use]
    pub fn new(stream: Stream) -> Self {
        let missing = stream.header("tenure-count").and_then(|count| count.parse().ok()).unwrap_or(0);
        Self {
            stream,
            buffer: BytesMut::new(),
            searched_bytes: 0,
            received_bytes: 0,
            ended: false,
            remaining_lines: missing,
        }
    }

    pub(super) fn received_bytes(&self) -> u64 {
        self.received_bytes
    }

    pub(super) fn has_unread_bytes(&self) -> bool {
        !self.buffer.is_empty()
    }

    /// Returns the next non-empty line without its newline, or `None` at a clean end. A stream that is truncated or
    /// ends with a problem is an error, so a partial listing is never mistaken for a complete one.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let line = self.read_raw_line().await?;
        // A proxy that speaks HTTP/1.0 to the member, as nginx does by default, makes a truncated stream look complete.
        let is_cut = match &line {
            Some(line) => self.ended && serde_json::from_slice::<IgnoredAny>(line).is_err(),
            None => self.remaining_lines > 0,
        };
        if is_cut {
            return Err(self.stream.broken_stream_error("the response was cut off".to_owned()));
        }
        self.remaining_lines = self.remaining_lines.saturating_sub(1);
        match line.as_deref().and_then(Problem::from_stream_line) {
            Some(problem) => Err(Error::Refused(Box::new(problem))),
            None => Ok(line),
        }
    }

    async fn read_raw_line(&mut self) -> Result<Option<Bytes>, Error> {
        loop {
            if let Some(at) = self.buffer[self.searched_bytes..].iter().position(|byte| *byte == b'\n') {
                let end = self.searched_bytes + at;
                self.searched_bytes = 0;
                let line = self.buffer.split_to(end + 1).freeze().slice(..end);
                if !line.is_empty() {
                    return Ok(Some(line));
                }
                continue;
            }
            self.searched_bytes = self.buffer.len();
            if self.ended {
                self.searched_bytes = 0;
                let rest = self.buffer.split().freeze();
                return Ok((!rest.is_empty()).then_some(rest));
            }
            if self.buffer.len() > LINE_BYTES_MAX {
                return Err(Error::NotTenure {
                    endpoint: self.stream.endpoint().to_owned(),
                    message: format!("a line of more than {LINE_BYTES_MAX} bytes"),
                });
            }
            match self.stream.next_chunk().await? {
                Some(chunk) => {
                    self.received_bytes += chunk.len() as u64;
                    self.buffer.extend_from_slice(&chunk);
                }
                None => self.ended = true,
            }
        }
    }
}
