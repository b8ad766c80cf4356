//! Follows keys through whichever member is in touch with the cluster, and delivers whole revisions.
//!
//! A member serves watches from its own state, even while it is cut off. So this also asks the cluster for its revision
//! every few seconds, and leaves a member that does not get there.
//!
//! Invariants: a watch starts no earlier than the cluster's revision when it was opened. A listing is delivered whole,
//! or not at all.

use super::freshness::Freshness;
use super::http::{Client, Error, Method, Patience, ReconnectingWatch, Request, WatchEvent, WatchUpdate};
use super::time::Instant;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use std::borrow::Cow;
use std::time::Duration;

/// The time between checks of the cluster's revision. A member sends a bookmark twice in that time.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(200);

#[derive(Debug, Clone)]
pub(crate) struct FollowPlan {
    /// `key` or `prefix`.
    pub(crate) parameter: &'static str,
    /// The keys or prefixes. There is at least one.
    pub(crate) targets: Vec<Vec<u8>>,
    pub(crate) initial: bool,
    pub(crate) after: Option<i64>,
    pub(crate) freshness: Freshness,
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
    /// The result of a check whether the cluster can be reached.
    Probed(Result<(), Error>),
}

pub struct Follower {
    client: Client,
    watch: ReconnectingWatch<'static>,
    /// The part of a listing that has arrived, and the connection that it came from.
    listing: Vec<WatchEvent>,
    listing_connection: u64,
    probe_request: Request,
    probe: BoxFuture<'static, Result<Probe, Error>>,
    /// The oldest probe whose revision the watch has not reached.
    unreached: Option<Probe>,
    freshness: Freshness,
    /// Where the watch stood at the last probe, if that was behind the cluster.
    lagged_at: Option<i64>,
}

impl Follower {
    /// Opens the watch. It keeps trying for `timeout`, or tries each endpoint once if there is none.
    pub(crate) async fn open(client: Client, plan: FollowPlan, timeout: Option<Duration>) -> Result<Self, Error> {
        let request = Request::new(Method::Get, "/v1/watch").flag("initial", plan.initial);
        let request = plan.targets.iter().fold(request, |request, key| request.append_param(plan.parameter, key));
        let patience = timeout.map_or(Patience::ONE_ROUND, Patience::for_timeout);
        let target = plan.targets.first().map_or(&[][..], Vec::as_slice);
        let opened = Self::connect(client, request, target, plan.after, patience).await;
        if opened.as_ref().err().is_none_or(Error::is_transient) {
            plan.freshness.record_attempt(opened.as_ref().err());
        }
        opened.map(|follower| Self { freshness: plan.freshness, ..follower })
    }

    /// Opens any watch, and tries each endpoint once. `target` is one of its keys or prefixes.
    pub async fn from_request(client: Client, request: Request, target: &[u8], after: i64) -> Result<Self, Error> {
        Self::connect(client, request, target, Some(after), Patience::ONE_ROUND).await
    }

    async fn connect(
        client: Client,
        request: Request,
        target: &[u8],
        after: Option<i64>,
        patience: Patience,
    ) -> Result<Self, Error> {
        let probe_request = revision_request(target);
        loop {
            let first = fetch_revision(&client, &probe_request, patience).await?;
            let request = request.clone().with("bookmarks", "1s").with("min_revision", first.revision.to_string());
            let mut watch = ReconnectingWatch::with_client(Cow::Owned(client.clone()), request, after);
            match watch.connect().await {
                Ok(()) if watch.connection_count() > 0 => {
                    let probe = probe_later(client.clone(), probe_request.clone()).boxed();
                    let listing = Vec::new();
                    return Ok(Self {
                        client,
                        watch,
                        listing,
                        listing_connection: 1,
                        probe_request,
                        probe,
                        lagged_at: None,
                        unreached: Some(first),
                        freshness: Freshness::default(),
                    });
                }
                Err(error) if !error.is_transient() => return Err(error),
                Err(error) if patience.until.is_none_or(|until| until <= Instant::now()) => {
                    return Err(error);
                }
                _ => tokio::time::sleep(RETRY_DELAY).await,
            }
        }
    }

    /// Returns the next step. It retries forever, except after an error that a retry cannot fix. Cancel safe.
    pub async fn next(&mut self) -> Result<Step, Error> {
        loop {
            // The caller has handled all earlier steps by now.
            if let Some(reached) = self.unreached.take_if(|probe| self.watch.resume_revision() >= Some(probe.revision))
            {
                self.freshness.confirm(reached.sent);
            }
            let update = tokio::select! {
                // What has arrived comes first. Otherwise a slow reader would look like a lagging member.
                biased;
                update = self.watch.next() => update?,
                probed = &mut self.probe => {
                    self.probe = probe_later(self.client.clone(), self.probe_request.clone()).boxed();
                    self.freshness.record_attempt(probed.as_ref().err());
                    self.unreached = self.unreached.or(probed.as_ref().ok().copied());
                    return Ok(Step::Probed(probed.map(|probe| self.leave_if_stuck(probe.revision))));
                }
            };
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

    /// Reconnects if the watch was behind the cluster at the last probe, and has not moved since.
    fn leave_if_stuck(&mut self, cluster_revision: i64) {
        let position = self.watch.resume_revision();
        if position.is_some() && position == self.lagged_at {
            self.watch.reconnect();
        }
        self.lagged_at = position.filter(|position| *position < cluster_revision);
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

async fn fetch_revision(client: &Client, request: &Request, patience: Patience) -> Result<Probe, Error> {
    #[derive(serde::Deserialize)]
    struct Counted {
        revision: i64,
    }
    let timed = client.send_repeatedly(request, patience).await?;
    Ok(Probe { revision: timed.answer.json::<Counted>()?.revision, sent: timed.sent })
}

async fn probe_later(client: Client, request: Request) -> Result<Probe, Error> {
    tokio::time::sleep(PROBE_INTERVAL).await;
    fetch_revision(&client, &request, Patience::ONE_ROUND).await
}
