//! Watches as streams of whole revisions.

use crate::internal::follow::{FollowPlan, Follower, Step};
use crate::internal::http::WatchEvent;
use crate::{Error, Result, Tenure};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream};
use futures_util::{Stream, StreamExt as _, TryFutureExt as _};
use std::borrow::Cow;
use std::pin::Pin;
use std::task::{Context, Poll};

/// What one revision changed in the watched keys, or a snapshot of all of them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Revision {
    /// The store's revision, which [`WatchBuilder::after`] takes.
    pub number: i64,
    /// Whether `changes` lists all watched keys. Forget the keys that you knew before.
    pub is_snapshot: bool,
    /// The keys that were written or deleted.
    pub changes: Vec<Change>,
}

/// A key that was written or deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The key. [`Change::name`] has it as text.
    pub key: Vec<u8>,
    /// The new value, or `None` if the key was deleted or has expired.
    pub value: Option<Vec<u8>>,
}

impl Change {
    /// Returns the key as text. Bytes that are not UTF-8 become `U+FFFD`.
    #[must_use]
    pub fn name(&self) -> Cow<'_, str> {
        String::from_utf8_lossy(&self.key)
    }

    /// Returns the new value as text. Bytes that are not UTF-8 become `U+FFFD`.
    #[must_use]
    pub fn text(&self) -> Option<Cow<'_, str>> {
        self.value.as_deref().map(String::from_utf8_lossy)
    }
}

impl Tenure {
    /// Watches all keys below a prefix.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// t.put("app/color", "blue").await?;
    /// let mut changes = t.watch("app/").initial().stream();
    /// let first = changes.next().await.unwrap()?;
    /// assert!(first.is_snapshot && first.changes[0].name() == "app/color");
    ///
    /// t.delete("app/color").await?;
    /// assert_eq!(changes.next().await.unwrap()?.changes[0].value, None);
    /// # Ok(()) });
    /// ```
    pub fn watch(&self, prefix: impl AsRef<[u8]>) -> WatchBuilder {
        WatchBuilder::new(self, "prefix", prefix.as_ref())
    }

    /// Watches one key.
    ///
    /// ```
    /// # tenure_test_node::run(async |t| {
    /// let mut changes = t.watch_key("ready").await?;
    /// # t.put("ready/not", "no").await?;
    /// t.put("ready", "yes").await?;
    /// assert_eq!(changes.next().await.unwrap()?.changes[0].text().unwrap(), "yes");
    /// # Ok(()) });
    /// ```
    pub fn watch_key(&self, key: impl AsRef<[u8]>) -> WatchBuilder {
        WatchBuilder::new(self, "key", key.as_ref())
    }
}

/// The options of a watch. Await it to get a [`Watch`] that sees every change from then on.
#[derive(Debug)]
#[must_use = "nothing is watched until you await it or call `stream`"]
pub struct WatchBuilder {
    tenure: Tenure,
    plan: FollowPlan,
}

impl WatchBuilder {
    fn new(tenure: &Tenure, parameter: &'static str, target: &[u8]) -> Self {
        let plan = FollowPlan { parameter, target: target.to_vec(), initial: false, after: None };
        Self { tenure: tenure.clone(), plan }
    }

    /// Starts with a snapshot of the watched keys. If the watch later misses changes because they were compacted or the
    /// store was replaced, it delivers a new snapshot instead of [`Error::Compacted`].
    pub fn initial(mut self) -> Self {
        self.plan.initial = true;
        self
    }

    /// Starts with the changes after this revision. There is then no snapshot unless they were compacted.
    pub fn after(mut self, revision: i64) -> Self {
        self.plan.after = Some(revision);
        self
    }

    /// Returns a watch that connects when it is first polled. Use it with [`initial`](Self::initial) or
    /// [`after`](Self::after): otherwise it misses the changes before that moment.
    pub fn stream(self) -> Watch {
        Watch(self.into_future().try_flatten_stream().fuse().boxed())
    }
}

impl IntoFuture for WatchBuilder {
    type Output = Result<Watch>;
    type IntoFuture = BoxFuture<'static, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move {
            let follower = Follower::open(self.tenure.http, self.plan, self.tenure.timeout).await?;
            Ok(Watch(stream::try_unfold(follower, next_revision).fuse().boxed()))
        })
    }
}

async fn next_revision(mut follower: Follower) -> Result<Option<(Revision, Follower)>> {
    let (number, is_snapshot, events) = match follower.next().await.map_err(Error::from)? {
        Step::Listing(number, events) => (number, true, events),
        Step::Changes(number, events) => (number, false, events),
    };
    let to_change = |event: WatchEvent| Change { key: event.key, value: event.is_put.then_some(event.value) };
    let changes = events.into_iter().map(to_change).collect();
    Ok(Some((Revision { number, is_snapshot, changes }, follower)))
}

/// A stream of revisions, each once and in order.
///
/// Once it has connected, it waits out every outage. It ends only after an error that a retry cannot fix, such as
/// [`Error::Compacted`] or [`Error::Denied`]. It owns its client, so you can move it to another task.
#[must_use = "a watch does nothing unless it is polled"]
pub struct Watch(BoxStream<'static, Result<Revision>>);

impl Watch {
    /// Returns the next revision, or `None` after an error. Cancel safe.
    pub async fn next(&mut self) -> Option<Result<Revision>> {
        self.0.next().await
    }
}

impl Stream for Watch {
    type Item = Result<Revision>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.poll_next_unpin(context)
    }
}

impl std::fmt::Debug for Watch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Watch").finish_non_exhaustive()
    }
}
