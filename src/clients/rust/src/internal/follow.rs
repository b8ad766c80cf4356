//! Follows keys or an election through whichever member is in touch with the cluster, and delivers whole revisions.
//!
//! A member serves watches from its own state, even while it is cut off. So unless a bookmark has just confirmed the
//! stream, this asks the cluster for its revision every few seconds, and leaves a member that falls silent or does not get
//! there. A revision that goes back reveals another store.
//!
//! Invariants: a watch starts no earlier than the cluster's revision when it was opened, or else reports that it is not
//! current. A `Step` has a whole listing, or nothing of it.

use super::claim::ClaimKind;
use super::freshness::Freshness;
use super::http::{Client, Error, Method, Patience, ReconnectingWatch, Request, WatchEvent, WatchUpdate};
use super::time::Instant;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, OptionFuture};
use std::sync::Arc;
use std::time::Duration;

/// The time between checks of the cluster's revision. A member sends a bookmark twice in that time.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
const BOOKMARK_INTERVAL: Duration = Duration::from_secs(1);
/// A bookmark stands in for a probe up to this age. Those of a busy member are late, and probes would add to its load.
const BOOKMARK_AGE_MAX: Duration = Duration::from_secs(4);
/// If a stream was slow to open, all its bookmarks seem older than they are. So it is opened again after this many late
/// ones in a row, and whenever their number has doubled. A watch without `initial` keeps its stream, because
/// a compaction during the reconnect would end it.
const LATE_BOOKMARKS_BEFORE_RECONNECT: u32 = 32;
/// An outage is reported after this long, however long the client's timeout is.
const PROBE_TIMEOUT: Duration = Duration::from_secs(8);
/// A member is left if it sends nothing during this many probes. A listing gets more, because it must start over.
const SILENT_PROBES_MAX: u32 = 2;
const SILENT_PROBES_MAX_IN_LISTING: u32 = 5;
const RETRY_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug, Clone)]
pub(crate) struct FollowPlan {
    /// `key` or `prefix`.
    pub(crate) parameter: &'static str,
    pub(crate) target: Vec<u8>,
    pub(crate) initial: bool,
    pub(crate) after: Option<i64>,
}

/// The cluster's revision. It covers every write that was acknowledged before `sent`.
#[derive(Debug, Clone, Copy)]
struct Probe {
    revision: i64,
    sent: Instant,
}

#[derive(Debug)]
pub enum Step {
    /// All keys as they are at this revision. It replaces everything that was delivered before.
    Listing(i64, Vec<WatchEvent>),
    Changes(i64, Vec<WatchEvent>),
}

/// Unlike in a `Step`, a listing comes entry by entry, so it need not fit into memory.
#[derive(Debug)]
pub enum Update {
    Watched(WatchUpdate),
    /// The result of a check whether everything has been delivered.
    Probed(Result<(), Error>),
}

/// A revision that a store has had.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Position {
    pub revision: i64,
    pub store: Option<Arc<str>>,
}

/// What the stream had done by the last successful probe.
#[derive(Debug, Default)]
struct Progress {
    received_bytes: Option<u64>,
    silent_probes: u32,
    /// Where the watch stood, if that was behind the cluster.
    lagged_at: Option<i64>,
}

pub struct Follower {
    client: Client,
    watch: ReconnectingWatch,
    /// Whether to wait for a cluster that was never reached, instead of failing.
    is_patient: bool,
    /// False while the stream waits for a probe.
    can_connect: bool,
    /// The part of a listing that has arrived, and the connection that it came from.
    listing: Vec<WatchEvent>,
    listing_connection: u64,
    probe_request: Request,
    probe: BoxFuture<'static, Result<Probe, Error>>,
    /// When `probe` starts. `None` once it has.
    probe_at: Option<tokio::time::Instant>,
    late_bookmarks: u32,
    bookmark_read_at: Instant,
    has_probe_failed: bool,
    /// The oldest probe whose revision the watch has not reached.
    unreached: Option<Probe>,
    /// The caller's `after`, for as long as it may lie in the future.
    future_after: Option<i64>,
    /// The highest position in this store before the running probe was sent.
    highest_revision: Option<i64>,
    progress: Progress,
    /// When the last update was returned, and how long the caller has kept the running probe from being polled.
    returned_at: Option<Instant>,
    unpolled_time: Duration,
    freshness: Freshness,
}

impl Follower {
    fn new(client: Client, request: Request, probe_request: Request, after: Option<i64>) -> Self {
        Self {
            watch: ReconnectingWatch::new(client.clone(), request.with("bookmarks", "1s"), after),
            probe: fetch_revision(client.clone(), probe_request.clone(), Patience::ONE_ROUND).boxed(),
            client,
            probe_request,
            is_patient: false,
            can_connect: false,
            listing: Vec::new(),
            listing_connection: 0,
            probe_at: None,
            late_bookmarks: 0,
            bookmark_read_at: Instant::now(),
            has_probe_failed: false,
            unreached: None,
            future_after: after,
            highest_revision: None,
            progress: Progress::default(),
            returned_at: None,
            unpolled_time: Duration::ZERO,
            freshness: Freshness::default(),
        }
    }

    /// Follows any watch. `target` is one of its keys or prefixes. The first step fails if no member responds.
    #[must_use]
    pub fn from_request(client: Client, request: Request, target: &[u8], after: Option<i64>) -> Self {
        Self::new(client, request, revision_request(target), after)
    }

    /// Like `from_request`, but a store that has not reached the position is another one, and is not waited for.
    #[must_use]
    pub fn from_position(client: Client, request: Request, target: &[u8], position: Position) -> Self {
        let mut follower = Self::from_request(client, request, target, Some(position.revision));
        follower.watch.set_store(position.store);
        Self { future_after: None, highest_revision: Some(position.revision), ..follower }
    }

    /// Follows an election. The line of each event is its state, which is repeated after a reconnect.
    #[must_use]
    pub fn from_election(client: Client, name: &str) -> Self {
        let request = |rest| ClaimKind::Election.request(Method::Get, name, rest);
        Self::new(client, request("/observe"), request(""), None)
    }

    /// Delivers events whose values are masked, instead of failing on the first.
    pub fn allow_masked(&mut self) {
        self.watch.allow_masked();
    }

    /// Waits for as long as it takes to reach the cluster, instead of failing the first step.
    pub(crate) fn with_patience(self, freshness: Freshness) -> Self {
        Self { is_patient: true, freshness, ..self }
    }

    /// Returns once the stream is open, or fails after `timeout`.
    pub(crate) async fn open(client: Client, plan: FollowPlan, timeout: Duration) -> Result<Self, Error> {
        let request = Request::new(Method::Get, "/v1/watch").flag("initial", plan.initial);
        let request = request.with(plan.parameter, &plan.target);
        let mut follower =
            Self::from_request(client, request, &plan.target, plan.after).with_patience(Freshness::default());
        let opened = follower.connect(Patience::for_timeout(timeout)).await;
        if let Some(error) = opened.as_ref().err().filter(|error| error.is_transient()) {
            follower.freshness.record_attempt(Some(error));
        }
        opened.map(|()| follower)
    }

    async fn connect(&mut self, patience: Patience) -> Result<(), Error> {
        loop {
            let probe = fetch_revision(self.client.clone(), self.probe_request.clone(), patience).await?;
            self.record_probe(probe)?;
            self.schedule_probe(PROBE_INTERVAL);
            let connected = self.watch.connect().await;
            let is_late = patience.until.is_none_or(|until| until <= Instant::now());
            match connected {
                Ok(()) if self.watch.connection_count() > 0 => return Ok(()),
                Err(error) if is_late || !error.is_transient() => return Err(error),
                _ => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Returns the position up to which everything has been delivered. There is none during a listing.
    #[must_use]
    pub fn position(&self) -> Option<Position> {
        let revision = self.watch.resume_revision().filter(|revision| Some(*revision) != self.future_after)?;
        Some(Position { revision, store: self.watch.store() })
    }

    /// Returns how often the watch has connected. An incomplete listing starts over with each connection.
    pub(crate) fn connection_count(&self) -> u64 {
        self.watch.connection_count()
    }

    /// Takes the error that last broke the connection.
    pub fn take_disconnect_error(&mut self) -> Option<Error> {
        self.watch.take_disconnect_error()
    }

    /// Returns the next step. It retries forever, except after an error that a retry cannot fix. Cancel safe.
    pub async fn next(&mut self) -> Result<Step, Error> {
        loop {
            let Update::Watched(update) = self.next_update().await? else { continue };
            if self.listing_connection != self.watch.connection_count() {
                self.listing_connection = self.watch.connection_count();
                self.listing.clear();
            }
            match update {
                WatchUpdate::Events(events) => match events.first() {
                    Some(first) if !first.initial => return Ok(Step::Changes(first.revision, events)),
                    _ => self.listing.extend(events),
                },
                WatchUpdate::Synced(revision) => return Ok(Step::Listing(revision, std::mem::take(&mut self.listing))),
                WatchUpdate::Reset(_) => self.listing.clear(),
                WatchUpdate::Bookmark(_) => {}
            }
        }
    }

    /// Like `next`, without collecting listings.
    pub async fn next_update(&mut self) -> Result<Update, Error> {
        self.unpolled_time += self.returned_at.take().map_or(Duration::ZERO, Instant::elapsed);
        let update = self.wait_for_update().await?;
        match &update {
            Update::Probed(result) => {
                self.unreached = None;
                self.freshness.record_attempt(result.as_ref().err());
            }
            Update::Watched(WatchUpdate::Reset(_)) => {
                (self.unreached, self.future_after, self.highest_revision) = (None, None, None);
                self.freshness.record_reset();
                self.schedule_probe(Duration::ZERO);
            }
            Update::Watched(WatchUpdate::Bookmark(revision)) => self.record_bookmark(*revision),
            Update::Watched(_) => {}
        }
        self.returned_at = Some(Instant::now());
        Ok(update)
    }

    async fn wait_for_update(&mut self) -> Result<Update, Error> {
        loop {
            // The caller has handled all earlier updates by now.
            if let Some(probe) = self.unreached.filter(|probe| self.has_reached(probe.revision)) {
                self.freshness.confirm(probe.sent);
                return Ok(Update::Probed(Ok(())));
            }
            let probe = async {
                OptionFuture::from(self.probe_at.map(tokio::time::sleep_until)).await;
                self.probe_at = None;
                (&mut self.probe).await
            };
            let probed = tokio::select! {
                // What has arrived comes first. Otherwise a slow reader would look like a lagging member.
                biased;
                update = self.watch.next(), if self.can_connect => return match update {
                    Err(error) if self.is_patient && error.is_transient() => {
                        self.can_connect = false;
                        Ok(Update::Probed(Err(error)))
                    }
                    update => update.map(Update::Watched),
                },
                probed = probe => probed,
            };
            let problem = match probed {
                Ok(probe) => self.record_probe(probe).map(|()| self.leave_if_stalled(probe.revision)),
                Err(error) => self.record_failed_probe(error),
            };
            self.schedule_probe(if self.has_probe_failed { PROBE_INTERVAL / 2 } else { PROBE_INTERVAL });
            if let Some(error) = problem? {
                return Ok(Update::Probed(Err(error)));
            }
        }
    }

    /// A position counts only on a stream that has delivered something, because it may be from another store.
    fn has_reached(&self, revision: i64) -> bool {
        let is_live = self.watch.received_bytes().is_some_and(|bytes| bytes > 0 || self.future_after.is_some());
        is_live && self.watch.resume_revision() >= Some(revision)
    }

    fn reconnect_if_always_late(&mut self, confirmed_at: Instant) {
        let gap = std::mem::replace(&mut self.bookmark_read_at, Instant::now()).elapsed();
        // Bookmarks that come in a burst have only waited for a slow reader.
        let is_late = confirmed_at.elapsed() > BOOKMARK_INTERVAL && gap > BOOKMARK_INTERVAL / 2;
        self.late_bookmarks = if is_late { self.late_bookmarks.saturating_add(1) } else { 0 };
        let is_due = self.late_bookmarks >= LATE_BOOKMARKS_BEFORE_RECONNECT && self.late_bookmarks.is_power_of_two();
        if is_due && self.watch.can_start_over() {
            self.watch.reconnect();
            self.progress = Progress::default();
        }
    }

    fn record_bookmark(&mut self, revision: i64) {
        let Some(confirmed_at) = self.watch.confirmed_at() else { return };
        self.reconnect_if_always_late(confirmed_at);
        if confirmed_at.elapsed() > BOOKMARK_AGE_MAX {
            return;
        }
        (self.future_after, self.progress) = (None, Progress::default());
        // `wait_for_update` reports this like a probe that has succeeded.
        self.unreached = Some(Probe { revision, sent: confirmed_at });
        // A probe that has been sent goes on, because cancelling it would close its connection.
        if self.probe_at.is_some() {
            self.delay_probe(PROBE_INTERVAL);
        }
    }

    fn delay_probe(&mut self, delay: Duration) {
        self.highest_revision = self.highest_revision.max(self.position().map(|position| position.revision));
        self.unpolled_time = Duration::ZERO;
        self.probe_at = Some(tokio::time::Instant::now() + delay);
    }

    fn schedule_probe(&mut self, delay: Duration) {
        self.delay_probe(delay);
        let probe = fetch_revision(self.client.clone(), self.probe_request.clone(), Patience::ONE_ROUND);
        self.probe = Box::pin(async move {
            let timed_out = |_| Error::NoAnswer { endpoint: "the cluster".to_owned(), message: "timed out".to_owned() };
            tokio::time::timeout(PROBE_TIMEOUT, probe).await.map_err(timed_out)?
        });
    }

    fn record_probe(&mut self, probe: Probe) -> Result<(), Error> {
        if Some(probe.revision) < self.highest_revision {
            self.watch.start_over(probe.revision)?;
        }
        // The end of an outage cuts the pause between two attempts short.
        if std::mem::take(&mut self.has_probe_failed) && self.watch.received_bytes().is_none() {
            self.watch.reconnect();
        }
        if self.watch.connection_count() == 0 {
            self.freshness.record_attempt(None);
        }
        self.can_connect = true;
        self.watch.set_min_revision(probe.revision);
        self.future_after.take_if(|start| *start <= probe.revision);
        self.unreached = self.unreached.filter(|older| older.revision <= probe.revision).or(Some(probe));
        Ok(())
    }

    /// `Ok(Some(_))` is an error to report while the watch goes on. `Err` means that the watch cannot start.
    fn record_failed_probe(&mut self, error: Error) -> Result<Option<Error>, Error> {
        self.has_probe_failed = true;
        if self.can_connect || (self.is_patient && error.is_transient()) {
            // A probe also times out if the caller is too busy to poll it.
            let may_be_own_fault = self.unpolled_time > PROBE_INTERVAL / 2 && matches!(error, Error::NoAnswer { .. });
            return Ok((!may_be_own_fault).then_some(error));
        }
        if self.watch.is_election() || error.problem().is_none_or(|problem| problem.status == 401) {
            return Err(error);
        }
        // A member without a leader still serves a watch, and the watch's own refusal is clearer than the probe's.
        self.can_connect = true;
        Ok(error.is_transient().then_some(error))
    }

    /// Reconnects if the stream is silent, or was behind the cluster at the last probe and has not moved since.
    fn leave_if_stalled(&mut self, cluster_revision: i64) -> Option<Error> {
        let (position, received_bytes) = (self.watch.resume_revision(), self.watch.received_bytes());
        let before = std::mem::take(&mut self.progress);
        // A watch that waits for a future revision gets no bookmarks.
        let is_silent = received_bytes == before.received_bytes && self.future_after.is_none();
        let silent_probes = if is_silent { before.silent_probes + 1 } else { 0 };
        let limit = if position.is_some() { SILENT_PROBES_MAX } else { SILENT_PROBES_MAX_IN_LISTING };
        let is_stuck = position.is_some() && position == before.lagged_at && !self.watch.has_partial_revision();
        if silent_probes < limit && !is_stuck {
            let lagged_at = position.filter(|position| *position < cluster_revision && received_bytes.is_some());
            self.progress = Progress { received_bytes, silent_probes, lagged_at };
            return None;
        }
        if received_bytes.is_some() {
            self.watch.reconnect();
        }
        let (endpoint, message) = ("the watched member".to_owned(), "its stream has stalled".to_owned());
        Some(
            self.watch
                .take_disconnect_error()
                .filter(|_| received_bytes.is_none())
                .unwrap_or(Error::NoAnswer { endpoint, message }),
        )
    }
}

/// Returns the cheapest linearizable read that the right to watch `target` allows.
fn revision_request(target: &[u8]) -> Request {
    let start = if target.is_empty() { b"-" } else { target };
    Request::new(Method::Get, "/v1/kv")
        .with("start", start)
        .with("end", [start, b"\0"].concat())
        .flag("count_only", true)
}

async fn fetch_revision(client: Client, request: Request, patience: Patience) -> Result<Probe, Error> {
    #[derive(serde::Deserialize)]
    struct Counted {
        revision: i64,
    }
    let timed = Box::pin(client.send_repeatedly(&request, patience)).await?;
    let revision = match timed.answer.header("tenure-revision").and_then(|revision| revision.parse().ok()) {
        Some(revision) => revision,
        None => timed.answer.json::<Counted>()?.revision,
    };
    Ok(Probe { revision, sent: timed.sent })
}
