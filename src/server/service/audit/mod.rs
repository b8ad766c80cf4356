//! The audit log: one line of JSON for each change, refusal, login and administrative action, and optionally for reads.
//!
//! Invariants: a request has one line, written when its response begins or when it is abandoned; changes that it causes
//! later get their own lines, with its id. No line contains values, passwords or tokens. Lines wait for the writer in a
//! bounded buffer; those that do not fit are counted, and the count is logged in its own line. In strict mode, no
//! change is made while lines cannot be written.
//!
//! Live statistics (`observations`) are collected from the same requests at the same point, with or without a log.

mod effect;
mod frequent_items;
mod latency;
mod observations;
mod recent;
mod request_summary;
mod trail;

pub(super) use effect::is_mutating;
pub use frequent_items::FrequentItems;
pub use observations::OperationStats;
pub(crate) use observations::{Observation, RequestStats};
pub use recent::RECENT_LINES_MAX;
pub use request_summary::Ending;
pub use trail::Request;
pub use trail::{AuthMethod, Trail};

use bytes::Bytes;
use observations::Observations;
use parking_lot::Mutex;
use recent::RecentLines;
use serde::Serialize;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tenure_env::{Clock, format_timestamp};
use tenure_machine::Reader;
use tenure_model::{KeyRange, LeaseId, NamespaceId, Revision};
use tenure_telemetry::Metrics;
use tokio::sync::Notify;

/// The size limit of the line buffer. The writer may hold about as much again.
const WAITING_BYTES_MAX: usize = 8 << 20;
/// The initial capacity of a line. Most lines are shorter.
const LINE_BYTES: usize = 320;
/// How long lines are batched. A write per line would cost more than building the line.
const BATCH_DELAY: Duration = Duration::from_millis(10);

/// Which reads are audited, in addition to the events that always are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum AuditedReads {
    #[default]
    None,
    All,
    /// Reads of keys under one of these prefixes.
    Below(Vec<KeyRange>),
}

#[derive(Debug, Clone, Default)]
pub struct AuditOptions {
    pub reads: AuditedReads,
    /// Refuse changes while lines cannot be written.
    pub strict: bool,
}

/// A JSON line, serialized field by field because every write produces one.
#[derive(Debug, Default)]
struct Line(Vec<u8>);

impl Line {
    fn add_string_field(&mut self, name: &str, text: &str) {
        self.write_field_name(name);
        if text.bytes().all(|byte| byte >= b' ' && byte != b'"' && byte != b'\\') {
            self.0.push(b'"');
            self.0.extend_from_slice(text.as_bytes());
            self.0.push(b'"');
        } else {
            self.write_value(text);
        }
    }

    fn add_json_field(&mut self, name: &str, value: &(impl Serialize + ?Sized)) {
        self.write_field_name(name);
        self.write_value(value);
    }

    fn write_field_name(&mut self, name: &str) {
        self.0.extend_from_slice(if self.0.is_empty() { b"{\"" } else { b",\"" });
        self.0.extend_from_slice(name.as_bytes());
        self.0.extend_from_slice(b"\":");
    }

    /// Appends a JSON value. Serialization cannot fail for the types that are logged.
    fn write_value(&mut self, value: &(impl Serialize + ?Sized)) {
        if serde_json::to_writer(&mut self.0, value).is_err() {
            self.0.extend_from_slice(b"null");
        }
    }
}

/// A member's audit log and its active observations. With neither, it costs next to nothing. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub struct Audit {
    log: Option<Arc<Log>>,
    observations: Arc<Observations>,
}

#[derive(Debug)]
struct Log {
    options: AuditOptions,
    member: Arc<str>,
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    buffer: Mutex<LineBuffer>,
    has_lines: Notify,
    recent: Mutex<RecentLines>,
    /// Reads the table of namespaces.
    namespaces: OnceLock<Reader>,
}

#[derive(Debug, Default)]
struct LineBuffer {
    lines: Vec<u8>,
    /// The number of lines dropped because the buffer was full, and not yet reported.
    lost: u64,
    /// The writer has so far failed to write the last batch.
    is_stuck: bool,
}

/// Returns the time of a line, which is its first field. These texts sort like the times themselves.
pub fn read_line_time(line: &[u8]) -> &[u8] {
    line.split(|byte| *byte == b'"').nth(3).unwrap_or_default()
}

impl Audit {
    #[must_use]
    pub fn new(options: AuditOptions, member: Arc<str>, clock: Arc<dyn Clock>, metrics: Metrics) -> Self {
        let log = Log {
            options,
            member,
            clock,
            metrics,
            buffer: Mutex::default(),
            has_lines: Notify::new(),
            recent: Mutex::default(),
            namespaces: OnceLock::new(),
        };
        Self { log: Some(Arc::new(log)), observations: Arc::default() }
    }

    pub(super) fn set_namespace_reader(&self, reader: Reader) {
        if let Some(log) = &self.log {
            log.namespaces.get_or_init(|| reader);
        }
    }

    /// Returns the newest lines of one namespace, or of all, newest first. Returns `None` if there is no log.
    pub(super) fn list_recent_lines(&self, namespace: Option<NamespaceId>, limit: usize) -> Option<Vec<Bytes>> {
        Some(self.log.as_ref()?.recent.lock().list(namespace, limit))
    }

    /// Starts the audit trail of a request. Returns `None` if there is no log and no active observation.
    #[must_use]
    pub fn start_trail<'a>(&self, request: impl FnOnce() -> Request<'a>) -> Option<Arc<Trail>> {
        let rounds = self.observations.active_recorders();
        let is_told = self.log.is_some() || !rounds.is_empty();
        is_told.then(|| Arc::new(Trail::new(self.log.clone(), rounds, &request())))
    }

    /// Starts collecting live request statistics. Returns `None` if too many observations are active.
    #[must_use]
    pub(crate) fn start_observation(&self) -> Option<Observation> {
        self.observations.start()
    }

    /// Logs that a lease expired, with the keys that were deleted with it.
    pub(crate) fn log_lease_expiry(
        &self,
        namespace: Option<&Arc<str>>,
        lease: LeaseId,
        owner: Option<&str>,
        keys: Vec<Bytes>,
        revision: Revision,
    ) {
        let Some(log) = &self.log else { return };
        let request = Request { api: "member", operation: "lease_expire", ..Request::default() };
        let trail = Trail::new(Some(Arc::clone(log)), Vec::new(), &request);
        namespace.into_iter().for_each(|namespace| trail.record_namespace(namespace));
        trail.record_lease_expiry(lease, owner, keys, revision);
        trail.finish(Ending::Done, "");
    }

    /// Logs that this member has admitted another, which gets a copy of the data.
    pub fn log_member_join(&self, name: &str, description: &str) {
        let Some(log) = &self.log else { return };
        let request = Request { api: "member", operation: "member_join", administers: true, ..Request::default() };
        let trail = Trail::new(Some(Arc::clone(log)), Vec::new(), &request);
        trail.add_member_target(name);
        trail.record_message(description);
        trail.finish(Ending::Done, "");
    }

    /// Logs a step that autopilot has taken.
    pub(crate) fn log_autopilot_step(&self, description: &str) {
        let Some(log) = &self.log else { return };
        let request = Request { api: "member", operation: "autopilot_step", administers: true, ..Request::default() };
        let trail = Trail::new(Some(Arc::clone(log)), Vec::new(), &request);
        trail.record_message(description);
        trail.finish(Ending::Done, "");
    }

    #[must_use]
    pub fn is_on(&self) -> bool {
        self.log.is_some()
    }

    /// Takes the next batch of lines to write. Waits for a first line, then briefly for more.
    pub async fn wait_for_lines(&self) -> Vec<u8> {
        let Some(log) = &self.log else { return std::future::pending().await };
        loop {
            if log.buffer.lock().lines.is_empty() {
                log.has_lines.notified().await;
            }
            tokio::time::sleep(BATCH_DELAY).await;
            let lines = log.take_lines();
            if !lines.is_empty() {
                return lines;
            }
        }
    }

    /// Takes the buffered lines without waiting.
    #[must_use]
    pub fn take_buffered_lines(&self) -> Vec<u8> {
        self.log.as_ref().map(|log| log.take_lines()).unwrap_or_default()
    }

    /// Records whether the last attempt to write a batch from `wait_for_lines` failed.
    pub fn set_stuck(&self, is_stuck: bool) {
        if let Some(log) = &self.log {
            log.buffer.lock().is_stuck = is_stuck;
        }
    }

    /// Counts lines that were taken but never written.
    pub fn count_lost_lines(&self, lines: u64) {
        if let Some(log) = &self.log {
            log.metrics.audit_lost.inc_by(lines);
        }
    }
}

impl Log {
    /// Whether changes must be refused now, because they could not be audited.
    fn should_reject_changes(&self) -> bool {
        self.options.strict && {
            let waiting = self.buffer.lock();
            waiting.is_stuck || waiting.lines.len() >= WAITING_BYTES_MAX / 2
        }
    }

    fn start_line(&self) -> Line {
        let mut line = Line(Vec::with_capacity(LINE_BYTES));
        line.add_string_field("time", &format_timestamp(self.clock.wall_ms()));
        line.add_string_field("member", &self.member);
        line
    }

    fn buffer_line(&self, Line(line): &Line) {
        let mut waiting = self.buffer.lock();
        if waiting.lines.len() >= WAITING_BYTES_MAX {
            waiting.lost += 1;
            drop(waiting);
            self.metrics.audit_lost.inc();
            return;
        }
        let was_empty = waiting.lines.is_empty();
        waiting.lines.extend_from_slice(line);
        waiting.lines.extend_from_slice(b"}\n");
        drop(waiting);
        self.metrics.audit_lines.inc();
        if was_empty {
            self.has_lines.notify_one();
        }
    }

    fn remember_line(&self, namespace: Option<&str>, Line(mut line): Line) {
        let namespace = namespace.and_then(|name| self.namespaces.get()?.view().find_namespace_id(name));
        line.push(b'}');
        self.recent.lock().push(namespace, line.into());
    }

    fn take_lines(&self) -> Vec<u8> {
        let mut waiting = self.buffer.lock();
        let mut lines = std::mem::take(&mut waiting.lines);
        let lost = std::mem::take(&mut waiting.lost);
        drop(waiting);
        if lost > 0 {
            let mut told = self.start_line();
            told.add_json_field("lost", &lost);
            lines.extend_from_slice(&told.0);
            lines.extend_from_slice(b"}\n");
        }
        lines
    }
}
