//! Follows a watch indefinitely across reconnects, and delivers whole revisions in order.
//!
//! Invariants: each revision is delivered exactly once and whole, however often the connection breaks. If revisions
//! were compacted in the meantime, or another store answers, the result is an error or an explicit `Reset`, never a
//! silent gap. A masked value ends the watch with an error, unless the caller has allowed it. This module does not
//! notice a member that lags: `internal::follow` adds that.

use super::{Client, Entry, Error, Lines, Problem, Request, Stream, from_text_or_base64};
use crate::internal::time::{Instant, add_jitter};
use bytes::Bytes;
use futures_util::future::{BoxFuture, OptionFuture};
use parking_lot::Mutex;
use serde::Deserialize;
use std::sync::Arc;
use std::time::Duration;
use tenure_dial::internal::Backoff;

/// A stream sends something every five seconds. One that is silent for this long is abandoned.
const SILENCE_MAX: Duration = Duration::from_secs(20);
/// The timeout for the response headers.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE_FIRST: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);

/// A change, or an entry of the initial listing.
#[derive(Debug, Clone, Default)]
pub struct WatchEvent {
    /// The raw line, without its newline.
    pub line: Bytes,
    pub is_put: bool,
    pub revision: i64,
    pub key: Vec<u8>,
    pub value: Vec<u8>,
    /// Whether `value` is empty only because it is secret.
    pub is_masked: bool,
    /// The reason for a delete.
    pub reason: Option<String>,
    /// The message that the writer has attached.
    pub message: Option<String>,
    pub previous: Option<Entry>,
    pub initial: bool,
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
    secret: bool,
    reason: Option<String>,
    message: Option<String>,
    previous: Option<Entry>,
    initial: bool,
    partial: bool,
    confirmed_ms: Option<u64>,
}

impl Line {
    fn into_event(self, line: Bytes) -> WatchEvent {
        WatchEvent {
            line,
            is_put: self.r#type == "put",
            is_masked: self.r#type == "put" && self.secret && self.value.is_none() && self.value_base64.is_none(),
            revision: self.revision,
            key: from_text_or_base64(self.key.as_deref(), self.key_base64.as_deref()),
            value: from_text_or_base64(self.value.as_deref(), self.value_base64.as_deref()),
            reason: self.reason,
            message: self.message,
            previous: self.previous,
            initial: self.initial,
        }
    }
}

/// A pause and an attempt to connect, which outlast a cancelled `next`. The result is `None` after a timeout. The mutex
/// keeps the watch `Sync`.
struct Opening(Mutex<BoxFuture<'static, Option<Result<Stream, Error>>>>);

impl std::fmt::Debug for Opening {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Opening")
    }
}

/// A watch that reconnects after every interruption.
#[derive(Debug)]
pub(crate) struct ReconnectingWatch {
    client: Client,
    /// The `GET /v1/watch` request without `after`, or the request that observes an election.
    request: Request,
    allows_masked: bool,
    /// The revision up to which everything has been delivered.
    after: Option<i64>,
    /// The store that `after` belongs to.
    store: Option<Arc<str>>,
    /// A stream that does not resume starts no earlier than this.
    min_revision: Option<i64>,
    /// The revision of a `Reset` that has not been delivered yet.
    pending_reset: Option<i64>,
    opening: Option<Opening>,
    lines: Option<Lines>,
    /// Whether the last stream came from a member. If one of its lines is invalid, it would send the same again.
    is_from_member: bool,
    /// The stream did not start before this moment. The times in its bookmarks count from here.
    requested_at: Instant,
    /// When the revision of the last bookmark was current.
    confirmed_at: Option<Instant>,
    /// The events of a revision that is still incomplete.
    partial: Vec<WatchEvent>,
    backoff: Backoff,
    disconnect_error: Option<Error>,
    /// How often the watch has connected. After the first time it retries forever.
    connection_count: u64,
}

impl ReconnectingWatch {
    /// Creates a watch that resumes after the revision `after`, if one is given.
    pub(crate) fn new(client: Client, request: Request, after: Option<i64>) -> Self {
        Self {
            client,
            // The parameter is only ever sent as `values=false`.
            allows_masked: request.has_param("values"),
            request: request.streaming(),
            after,
            store: None,
            min_revision: None,
            pending_reset: None,
            opening: None,
            lines: None,
            is_from_member: false,
            requested_at: Instant::now(),
            confirmed_at: None,
            partial: Vec::new(),
            backoff: Backoff::new(PAUSE_FIRST, PAUSE_MAX),
            connection_count: 0,
            disconnect_error: None,
        }
    }

    /// Returns the request for the next connection.
    #[must_use]
    pub(crate) fn reconnect_request(&self) -> Request {
        if self.is_election() {
            return self.request.clone();
        }
        let min_revision = self.min_revision.filter(|_| self.after.is_none() || self.connection_count == 0);
        self.request.clone().with_optional_param("after", self.after).with_optional_param("min_revision", min_revision)
    }

    /// An election's stream does not resume, because each one starts with the current leader.
    pub(crate) fn is_election(&self) -> bool {
        self.request.path.ends_with("/observe")
    }

    pub(crate) fn allow_masked(&mut self) {
        self.allows_masked = true;
    }

    pub(crate) fn store(&self) -> Option<Arc<str>> {
        self.store.clone()
    }

    pub(crate) fn set_store(&mut self, store: Option<Arc<str>>) {
        self.store = store;
    }

    pub(crate) fn set_min_revision(&mut self, revision: i64) {
        self.min_revision = Some(revision);
    }

    /// Returns how much the current connection has received, if there is one.
    pub(crate) fn received_bytes(&self) -> Option<u64> {
        self.lines.as_ref().map(Lines::received_bytes)
    }

    pub(crate) fn confirmed_at(&self) -> Option<Instant> {
        self.confirmed_at
    }

    /// Whether the watch survives a compaction, by listing again.
    pub(crate) fn can_start_over(&self) -> bool {
        self.request.has_param("initial") || self.is_election()
    }

    pub(crate) fn has_partial_revision(&self) -> bool {
        !self.partial.is_empty() || self.lines.as_ref().is_some_and(Lines::has_unread_bytes)
    }

    /// Treats another store, which is at `revision`, like a compaction: lists again, or fails without `initial`.
    pub(crate) fn start_over(&mut self, revision: i64) -> Result<(), Error> {
        self.reconnect();
        if !self.can_start_over() {
            let after = self.after.unwrap_or_default();
            let detail = format!("the store was replaced, so the changes after revision {after} are not available");
            let problem = serde_json::json!({
                "code": "compacted", "title": "Store replaced", "status": 410, "detail": detail, "retryable": false,
            });
            return Err(Error::Refused(Box::new(Problem::decode(410, problem.to_string().as_bytes()))));
        }
        self.forget_position();
        (self.store, self.pending_reset) = (None, Some(revision));
        Ok(())
    }

    /// There is no revision to resume from until the next listing is complete.
    fn forget_position(&mut self) {
        (self.after, self.min_revision) = (None, None);
        self.request = self.request.clone().without_param("after").without_param("min_revision");
    }

    /// Returns the revision after which a new watch can resume.
    #[must_use]
    pub(crate) fn resume_revision(&self) -> Option<i64> {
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
    pub(crate) fn take_disconnect_error(&mut self) -> Option<Error> {
        self.disconnect_error.take()
    }

    /// Returns the next item, reconnecting as often as necessary. It is cancel-safe.
    ///
    /// # Errors
    /// The first connection fails, or the watch is refused with an error that a retry cannot fix.
    pub(crate) async fn next(&mut self) -> Result<WatchUpdate, Error> {
        loop {
            if let Some(revision) = self.pending_reset.take() {
                return Ok(WatchUpdate::Reset(revision));
            }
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
                Ok(Err(error)) if self.may_be_from_restore(&error) => {
                    self.reset_connection();
                    continue;
                }
                Ok(Err(error @ Error::NotTenure { .. })) => return Err(error),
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
            match self.process_line(line) {
                Ok(update) => {
                    self.backoff.reset();
                    if let Some(update) = update {
                        return Ok(update);
                    }
                }
                Err(error) if self.is_from_member => return Err(error),
                Err(error) => self.handle_error(error)?,
            }
        }
    }

    /// Tries to connect once. A timeout is not an error: the next try goes to another endpoint.
    pub(crate) async fn connect(&mut self) -> Result<(), Error> {
        if self.opening.is_none() {
            let pause = (self.connection_count > 0).then(|| add_jitter(self.backoff.next_pause()));
            self.requested_at = Instant::now() + pause.unwrap_or_default();
            let (client, request) = (self.client.clone(), self.reconnect_request());
            self.opening = Some(Opening(Mutex::new(Box::pin(async move {
                OptionFuture::from(pause.map(tokio::time::sleep)).await;
                tokio::time::timeout(OPEN_TIMEOUT, client.open_stream(&request)).await.ok()
            }))));
        }
        let opened = OptionFuture::from(self.opening.as_mut().map(|opening| opening.0.get_mut())).await;
        self.opening = None;
        match opened.flatten() {
            Some(Ok(stream)) => {
                self.connection_count += 1;
                let start = stream.header("tenure-revision").and_then(|revision| revision.parse().ok());
                if let Some(store) = stream.header("tenure-store")
                    && **self.store.get_or_insert_with(|| store.into()) != *store
                {
                    return self.start_over(start.unwrap_or_default());
                }
                // Without an initial listing, resume from where the first stream started, even if that stream breaks
                // before it sends anything.
                if !self.request.has_param("initial") {
                    self.after = self.after.or(start);
                }
                self.is_from_member = stream.header("tenure-served-by").is_some();
                self.lines = Some(Lines::new(stream));
            }
            Some(Err(error)) if self.connection_count == 0 => return Err(error),
            Some(Err(error)) => self.handle_error(error)?,
            None => self.client.switch_to_next_endpoint(),
        }
        Ok(())
    }

    /// A restore ends open streams as if their credentials were revoked. Only a new request shows whether they are.
    fn may_be_from_restore(&self, error: &Error) -> bool {
        error.problem().is_some_and(|problem| problem.status == 401 || (problem.status == 410 && self.is_election()))
    }

    fn reset_connection(&mut self) {
        (self.lines, self.opening) = (None, None);
        self.partial.clear();
    }

    fn handle_error(&mut self, error: Error) -> Result<(), Error> {
        self.reset_connection();
        if !self.client.should_retry(&error) {
            return Err(error);
        }
        self.disconnect_error = Some(error);
        Ok(())
    }

    /// A time in the future means that the member's clock runs faster than ours. That lead must not add up.
    fn convert_stream_time(&mut self, since_start: Duration) -> Instant {
        self.requested_at = self.requested_at - since_start.saturating_sub(self.requested_at.elapsed());
        self.requested_at + since_start
    }

    /// After an error, a new connection delivers the same revision again.
    fn decode_event(&mut self, line: Line, text: Bytes) -> Result<WatchEvent, Error> {
        let event = line.into_event(text);
        if !self.allows_masked && (event.is_masked || event.previous.as_ref().is_some_and(Entry::is_masked)) {
            self.reset_connection();
            return Err(Error::from_masked_key(&event.key));
        }
        Ok(event)
    }

    fn process_line(&mut self, text: Bytes) -> Result<Option<WatchUpdate>, Error> {
        let line: Line = serde_json::from_slice(&text).map_err(|error| Error::NotTenure {
            endpoint: "the watched member".to_owned(),
            message: format!("a line is not the expected JSON: {error}"),
        })?;
        let revision = line.revision;
        Ok(match line.r#type.as_str() {
            "put" | "delete" if line.initial => Some(WatchUpdate::Events(vec![self.decode_event(line, text)?])),
            "put" | "delete" | "leader" | "vacant" => {
                let whole = !line.partial;
                let event = self.decode_event(line, text)?;
                self.partial.push(event);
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
                self.confirmed_at = line.confirmed_ms.map(|ms| self.convert_stream_time(Duration::from_millis(ms)));
                Some(WatchUpdate::Bookmark(revision))
            }
            "reset" => {
                self.forget_position();
                self.request = self.request.clone().flag("initial", true);
                Some(WatchUpdate::Reset(revision))
            }
            // Ignore line types from later versions.
            _ => None,
        })
    }
}
