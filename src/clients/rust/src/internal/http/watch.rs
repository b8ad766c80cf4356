//! Follows a watch indefinitely across reconnects, and delivers whole revisions in order.
//!
//! Invariants: each revision is delivered exactly once and whole, however often the connection breaks. If revisions
//! were compacted in the meantime, the result is an error or an explicit `Reset`, never a silent gap.

use super::{Client, Entry, Error, Kind, Lines, Request, TextOrBase64};
use bytes::Bytes;
use serde::Deserialize;
use std::borrow::Cow;
use std::time::Duration;
use tenure_dial::internal::Backoff;

/// A stream sends something every five seconds. One that is silent for this long is abandoned.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// The timeout for the response headers.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A change, or an entry of the initial listing.
#[derive(Debug, Clone)]
pub struct WatchEvent {
    /// The raw line, without its newline.
    pub line: Bytes,
    pub is_put: bool,
    pub revision: i64,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// The reason for a delete.
    pub reason: Option<String>,
    pub previous: Option<Entry>,
    pub initial: bool,
}

impl WatchEvent {
    /// Reads it from the raw line, because this is a released type and cannot get another field.
    pub(crate) fn parse_content_type(&self) -> Option<String> {
        #[derive(Deserialize)]
        struct Typed {
            content_type: Option<String>,
        }
        serde_json::from_slice::<Typed>(&self.line).ok()?.content_type
    }
}

/// The next item of a followed watch.
#[derive(Debug, Clone)]
pub enum WatchUpdate {
    /// All events of one revision, or one entry of the initial listing.
    Events(Vec<WatchEvent>),
    /// The listing of the state at this revision is complete.
    Synced(i64),
    /// All events up to this revision have been delivered.
    Bookmark(i64),
    /// Everything delivered so far is invalid. A new listing follows.
    Reset(i64),
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Line {
    r#type: String,
    revision: i64,
    key: Option<String>,
    key_base64: Option<String>,
    value: Option<String>,
    value_base64: Option<String>,
    reason: Option<String>,
    previous: Option<Entry>,
    initial: bool,
    partial: bool,
}

impl Line {
    fn into_event(self, line: Bytes) -> WatchEvent {
        WatchEvent {
            line,
            is_put: self.r#type == "put",
            revision: self.revision,
            key: TextOrBase64 { text: self.key.as_deref(), base64: self.key_base64.as_deref() }.to_bytes(),
            value: TextOrBase64 { text: self.value.as_deref(), base64: self.value_base64.as_deref() }.to_bytes(),
            reason: self.reason,
            previous: self.previous,
            initial: self.initial,
        }
    }
}

/// A watch that reconnects after every interruption.
#[derive(Debug)]
pub struct ReconnectingWatch<'a> {
    client: Cow<'a, Client>,
    /// The `GET /v1/watch` request, without `after`.
    request: Request,
    /// The revision up to which everything has been delivered.
    after: Option<i64>,
    lines: Option<Lines>,
    /// The events of a revision that is still incomplete.
    partial: Vec<WatchEvent>,
    backoff: Backoff,
    disconnect_error: Option<Error>,
    /// How often the watch has connected. After the first time it retries forever.
    connection_count: u64,
}

impl<'a> ReconnectingWatch<'a> {
    /// Creates a watch that resumes after the revision `after`, if one is given.
    #[must_use]
    pub fn new(client: &'a Client, request: Request, after: Option<i64>) -> Self {
        Self::with_client(Cow::Borrowed(client), request, after)
    }

    pub(crate) fn with_client(client: Cow<'a, Client>, request: Request, after: Option<i64>) -> Self {
        Self {
            client,
            request: request.streaming(),
            after,
            lines: None,
            partial: Vec::new(),
            backoff: Backoff::new(PAUSE_FIRST, PAUSE_MAX),
            connection_count: 0,
            disconnect_error: None,
        }
    }

    /// Returns the request for the next connection.
    #[must_use]
    pub fn reconnect_request(&self) -> Request {
        self.request.clone().with_optional_param("after", self.after)
    }

    /// Returns the revision after which a new watch can resume.
    #[must_use]
    pub fn resume_revision(&self) -> Option<i64> {
        self.after
    }

    /// Returns how often the watch has connected. An incomplete listing starts over with each connection.
    pub(crate) fn connection_count(&self) -> u64 {
        self.connection_count
    }

    /// Gives up the connection, and resumes at once at the endpoint that responded last.
    pub(crate) fn reconnect(&mut self) {
        self.reset_connection();
        self.backoff.reset();
    }

    /// Takes the error that broke the connection. Each error is returned once.
    pub fn take_disconnect_error(&mut self) -> Option<Error> {
        self.disconnect_error.take()
    }

    /// Returns the next item, reconnecting as often as necessary. It is cancel-safe.
    ///
    /// # Errors
    /// The first connection fails, or the watch is refused with an error that a retry cannot fix.
    pub async fn next(&mut self) -> Result<WatchUpdate, Error> {
        loop {
            let Some(lines) = &mut self.lines else {
                self.connect().await?;
                continue;
            };
            let line = match tokio::time::timeout(SILENCE_MAX, lines.next()).await {
                Ok(Ok(Some(line))) => line,
                // A member ends its streams when it shuts down, so reconnect.
                Ok(Ok(None)) => {
                    self.reset_connection();
                    continue;
                }
                Ok(Err(error)) => {
                    self.handle_error(error)?;
                    continue;
                }
                Err(_) => {
                    self.reset_connection();
                    self.client.switch_to_next_endpoint();
                    continue;
                }
            };
            self.backoff.reset();
            if let Some(followed) = self.process_line(line)? {
                return Ok(followed);
            }
        }
    }

    /// Tries to connect once. A timeout is not an error: the next try goes to another endpoint.
    pub(crate) async fn connect(&mut self) -> Result<(), Error> {
        if self.connection_count > 0 {
            tokio::time::sleep(self.backoff.next_pause()).await;
        }
        let request = self.reconnect_request();
        match tokio::time::timeout(OPEN_TIMEOUT, self.client.open_stream(&request)).await {
            Ok(Ok(stream)) => {
                let start = stream.header("tenure-revision").and_then(|revision| revision.parse().ok());
                // Without an initial listing, resume from where the first stream started, even if that stream breaks
                // before it sends anything.
                if !self.request.has_param("initial") {
                    self.after = self.after.or(start);
                }
                self.lines = Some(Lines::new(stream));
                self.connection_count += 1;
            }
            Ok(Err(error)) if self.connection_count == 0 => return Err(error),
            Ok(Err(error)) => self.handle_error(error)?,
            Err(_) => self.client.switch_to_next_endpoint(),
        }
        Ok(())
    }

    fn reset_connection(&mut self) {
        self.lines = None;
        self.partial.clear();
    }

    fn handle_error(&mut self, error: Error) -> Result<(), Error> {
        self.reset_connection();
        let passing = match (&error, error.kind()) {
            (Error::Refused(problem), _) if problem.retryable => true,
            // The token function may soon supply a valid token.
            (Error::Refused(problem), _) if problem.status == 401 => self.client.credentials().has_token_source(),
            (_, kind) => kind == Kind::Unavailable,
        };
        if !passing {
            return Err(error);
        }
        self.disconnect_error = Some(error);
        Ok(())
    }

    fn process_line(&mut self, text: Bytes) -> Result<Option<WatchUpdate>, Error> {
        let line: Line = serde_json::from_slice(&text).map_err(|error| Error::NotTenure {
            endpoint: "the watched member".to_owned(),
            message: format!("a line is not the expected JSON: {error}"),
        })?;
        let revision = line.revision;
        Ok(match line.r#type.as_str() {
            "put" | "delete" if line.initial => Some(WatchUpdate::Events(vec![line.into_event(text)])),
            "put" | "delete" => {
                let whole = !line.partial;
                self.partial.push(line.into_event(text));
                whole.then(|| {
                    self.after = Some(revision);
                    WatchUpdate::Events(std::mem::take(&mut self.partial))
                })
            }
            "synced" => {
                self.after = Some(revision);
                Some(WatchUpdate::Synced(revision))
            }
            "bookmark" => {
                self.after = Some(revision);
                Some(WatchUpdate::Bookmark(revision))
            }
            "reset" => {
                // There is no revision to resume from until the listing is complete.
                self.after = None;
                self.request = self.request.clone().flag("initial", true);
                Some(WatchUpdate::Reset(revision))
            }
            // Ignore line types from later versions.
            _ => None,
        })
    }
}
