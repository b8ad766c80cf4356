//! The reader of one stream. It reconnects to any available member, and sometimes stalls or disconnects on purpose.

use super::oracle::{ChangeRecord, KEY_COUNT, Line, StreamChecker};
use super::stream::{OpenOutcome, WatchStream};
use rand::RngExt;
use rand::rngs::StdRng;
use std::io;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::watch;

/// The reader reconnects if nothing arrives for this long, not even a bookmark.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);
const RECONNECT_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug)]
pub(super) struct SharedState {
    pub(super) record: Mutex<ChangeRecord>,
    pub(super) addresses: Vec<String>,
    /// The record's last revision.
    last_revision: watch::Sender<i64>,
    /// The revision at which readers stop.
    final_revision: AtomicI64,
    delivered_events: AtomicU64,
}

impl SharedState {
    pub(super) fn new(record: ChangeRecord, addresses: Vec<String>) -> Self {
        let grown = watch::Sender::new(record.last_revision());
        Self {
            record: Mutex::new(record),
            addresses,
            last_revision: grown,
            final_revision: AtomicI64::new(i64::MAX),
            delivered_events: AtomicU64::new(0),
        }
    }

    pub(super) fn set_final_revision(&self, end: i64) {
        self.final_revision.store(end, Ordering::SeqCst);
        self.last_revision.send_modify(|_| {});
    }

    /// Returns the number of events checked so far, over all streams.
    pub(super) fn delivered_events(&self) -> u64 {
        self.delivered_events.load(Ordering::Relaxed)
    }

    fn final_revision(&self) -> i64 {
        self.final_revision.load(Ordering::SeqCst)
    }

    async fn wait_for_revision(&self, revision: i64) {
        let mut grown = self.last_revision.subscribe();
        // This cannot fail, because `self` owns the sender.
        grown.wait_for(|last| *last >= revision).await.ok();
    }

    async fn wait_until_final_revision_set(&self) {
        let mut grown = self.last_revision.subscribe();
        grown.wait_for(|_| self.final_revision() < i64::MAX).await.ok();
    }
}

#[derive(Debug)]
pub(super) struct Reader {
    pub(super) checker: StreamChecker,
    pub(super) connections_opened: u64,
    name: String,
    shared: Arc<SharedState>,
    rng: StdRng,
    query: String,
    uses_sse: bool,
    wants_initial_state: bool,
    /// Whether the reader takes its start position from the first response.
    starts_from_now: bool,
    should_stall: bool,
    should_disconnect: bool,
    /// For a reader that feeds the record, the member that it connects to first.
    recorded_member: Option<usize>,
    partial_revision: Vec<Line>,
}

/// Why the reader stopped following a connection.
enum StreamEnd {
    Done,
    Reconnect,
    Violation(String),
}

impl Reader {
    pub(super) fn new_recorder(member: usize, shared: Arc<SharedState>, seed: u64) -> Self {
        let rng = rand::SeedableRng::seed_from_u64(seed ^ u64::try_from(member).unwrap());
        let query = (vec![true; KEY_COUNT], "&prev".to_owned());
        let mut reader = Self::new(member, query, shared, rng);
        (
            reader.uses_sse,
            reader.wants_initial_state,
            reader.starts_from_now,
            reader.should_stall,
            reader.should_disconnect,
        ) = (false, false, false, false, false);
        (reader.checker.wants_previous, reader.checker.wants_puts, reader.checker.wants_deletes) = (true, true, true);
        (reader.name, reader.recorded_member) = (format!("the recorder of n{}", member + 1), Some(member));
        reader.query = "&prev".to_owned();
        reader.checker.position = reader.shared.record.lock().unwrap().last_revision();
        reader
    }

    pub(super) fn new(
        at: usize,
        (wanted, mut query): (Vec<bool>, String),
        shared: Arc<SharedState>,
        mut rng: StdRng,
    ) -> Self {
        let position = shared.record.lock().unwrap().last_revision();
        let mut follower = StreamChecker::new(wanted, position);
        let (sse, initial, stalls, leaves) =
            (rng.random_bool(0.25), rng.random_bool(0.06), rng.random_bool(0.05), rng.random_bool(0.1));
        if rng.random_bool(0.15) {
            follower.wants_previous = true;
            query += "&prev";
        }
        if !initial && rng.random_bool(0.1) {
            (follower.wants_puts, follower.wants_deletes) =
                if rng.random_bool(0.5) { (true, false) } else { (false, true) };
            query += if follower.wants_puts { "&types=put" } else { "&types=delete" };
        }
        let from_now = !initial && rng.random_bool(0.3);
        if !initial && !from_now && rng.random_bool(0.2) {
            // Some begin in the future.
            follower.position += rng.random_range(0..100);
        }
        let name = format!("stream {at} ({query})");
        let (gathered, recorder, opened) = (Vec::new(), None, 0);
        Self {
            checker: follower,
            connections_opened: opened,
            name,
            shared,
            rng,
            query,
            uses_sse: sse,
            wants_initial_state: initial,
            starts_from_now: from_now,
            should_stall: stalls,
            should_disconnect: leaves,
            recorded_member: recorder,
            partial_revision: gathered,
        }
    }

    fn is_done(&self) -> bool {
        self.checker.position >= self.shared.final_revision()
    }

    /// Reads, reconnecting as needed, until the stream has delivered everything up to the final revision.
    pub(super) async fn run(mut self) -> Result<Self, String> {
        let mut member = self.recorded_member.unwrap_or_else(|| self.rng.random_range(0..self.shared.addresses.len()));
        while !self.is_done() {
            match self.read_from_member(member).await {
                StreamEnd::Done => {}
                StreamEnd::Reconnect => {
                    tokio::time::sleep(RECONNECT_DELAY.mul_f64(self.rng.random_range(0.1..1.0))).await
                }
                StreamEnd::Violation(wrong) => return Err(format!("{} on n{}: {wrong}", self.name, member + 1)),
            }
            member = (member + 1) % self.shared.addresses.len();
        }
        Ok(self)
    }

    /// Returns the target and headers of the next watch request.
    fn build_watch_request(&mut self) -> (String, String) {
        let position = self.checker.position;
        let mut target = format!("/v1/watch?bookmarks=2s{}", self.query);
        let mut headers = String::new();
        if self.wants_initial_state {
            // Either resume from the last position, or fetch the initial state again.
            if self.connections_opened > 0 && self.rng.random_bool(0.5) {
                target += &format!("&initial&after={position}");
                self.checker.start_connection(false);
            } else {
                target += &format!("&initial&min_revision={position}");
                self.checker.start_connection(true);
            }
        } else {
            self.checker.start_connection(false);
            // Some readers start at a future revision. The server accepts that as `after`, but not as `Last-Event-ID`.
            let is_reached = position <= self.shared.record.lock().unwrap().last_revision();
            if self.starts_from_now {
            } else if self.uses_sse && self.connections_opened > 0 && is_reached {
                headers = format!("Last-Event-ID: {position}\r\n");
            } else {
                target += &format!("&after={position}");
            }
        }
        (target, headers)
    }

    async fn read_from_member(&mut self, member: usize) -> StreamEnd {
        let (target, headers) = self.build_watch_request();
        let shared = Arc::clone(&self.shared);
        self.partial_revision.clear();
        let mut stream = match WatchStream::open(&shared.addresses[member], &target, self.uses_sse, &headers).await {
            Err(error) => return self.classify_io_error(&error),
            Ok(OpenOutcome::Opened(stream)) => stream,
            Ok(OpenOutcome::Rejected(410, problem)) => return self.handle_compacted_error(&problem),
            Ok(OpenOutcome::Rejected(503 | 504 | 429, _)) => return StreamEnd::Reconnect,
            Ok(OpenOutcome::Rejected(status, problem)) => {
                return StreamEnd::Violation(format!("{target}: {status} {problem}"));
            }
        };
        self.connections_opened += 1;
        if std::mem::take(&mut self.starts_from_now) {
            self.checker.position = stream.starts_after;
        }
        let leaves_after = if self.should_disconnect { self.rng.random_range(1..200) } else { usize::MAX };
        for lines in 1.. {
            if self.is_done() {
                return StreamEnd::Done;
            }
            let next = tokio::time::timeout(SILENCE_TIMEOUT, stream.next_line()).await;
            let line = match next {
                Err(_) => return StreamEnd::Reconnect,
                Ok(Err(error)) => return self.classify_io_error(&error),
                // The stream ended cleanly: the member is stopping, or has just sent a problem.
                Ok(Ok(None)) => return StreamEnd::Reconnect,
                Ok(Ok(Some(line))) => line,
            };
            let problem = line.kind == "problem";
            if problem && line.code != "compacted" {
                return if matches!(line.code.as_str(), "throttled" | "shutting-down" | "not-ready") {
                    StreamEnd::Reconnect
                } else {
                    StreamEnd::Violation(format!("{line:?}"))
                };
            }
            if let Err(wrong) = self.process_line(line).await {
                return StreamEnd::Violation(wrong);
            }
            if problem || lines >= leaves_after {
                return StreamEnd::Reconnect;
            }
            if self.should_stall && self.rng.random_bool(0.02) {
                let pause = Duration::from_millis(self.rng.random_range(1_000..20_000));
                tokio::select! {
                    () = tokio::time::sleep(pause) => {}
                    () = shared.wait_until_final_revision_set() => {}
                }
            }
        }
        StreamEnd::Reconnect
    }

    /// Decides what to do after an I/O error: reconnect if the connection broke, but fail on a malformed line.
    fn classify_io_error(&self, error: &io::Error) -> StreamEnd {
        if error.kind() == io::ErrorKind::InvalidData {
            StreamEnd::Violation(error.to_string())
        } else {
            StreamEnd::Reconnect
        }
    }

    fn handle_compacted_error(&mut self, problem: &str) -> StreamEnd {
        let problem: Line = serde_json::from_str(problem).unwrap_or_default();
        let record = self.shared.record.lock().unwrap();
        match self.checker.check_compaction_gap(&record, problem.compacted_revision) {
            Ok(()) => StreamEnd::Reconnect,
            Err(wrong) => StreamEnd::Violation(wrong),
        }
    }

    async fn process_line(&mut self, line: Line) -> Result<(), String> {
        if self.recorded_member.is_some() && matches!(line.kind.as_str(), "put" | "delete") {
            let more = line.partial;
            self.partial_revision.push(line);
            if more {
                return Ok(());
            }
            let lines = std::mem::take(&mut self.partial_revision);
            let mut record = self.shared.record.lock().unwrap();
            record.append_revision(&lines)?;
            lines.into_iter().try_for_each(|line| self.checker.check_line(&record, line))?;
            let last = record.last_revision();
            drop(record);
            self.shared.delivered_events.fetch_add(1, Ordering::Relaxed);
            self.shared.last_revision.send_if_modified(|grown| std::mem::replace(grown, last) != last);
            return Ok(());
        }
        // The record may be behind this member for a moment.
        if tokio::time::timeout(SILENCE_TIMEOUT * 3, self.shared.wait_for_revision(line.revision)).await.is_err() {
            return Err(format!("nobody else tells of {}", line.revision));
        }
        let is_event = matches!(line.kind.as_str(), "put" | "delete");
        let record = self.shared.record.lock().unwrap();
        self.checker.check_line(&record, line)?;
        self.shared.delivered_events.fetch_add(is_event.into(), Ordering::Relaxed);
        Ok(())
    }
}
