//! Tests the hub against a store made of plain vectors, whose history is as hostile as the `History` contract allows.

mod checker;
mod cost;
mod etcd_bugs;
mod group;
mod hub;
mod index;

use super::*;
use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tenure_env::TaskSet;
use tenure_model::{DeleteReason, Event, EventKind, EventPage, KeyRange, KeyValue, RevisionEvents, Stamp};
use tenure_telemetry::Metrics;

/// A fake history. Revision 1 is the empty store. It has deliberate gaps below the compacted revision.
#[derive(Debug)]
struct FakeHistory {
    revisions: Mutex<Vec<RevisionEvents>>,
    state: Mutex<(Revision, Revision)>,
    reads: AtomicUsize,
    /// The number of events that reads have returned.
    events_returned: AtomicUsize,
    /// The number of non-matching events after which a read stops.
    skipped_max: usize,
}

impl History for FakeHistory {
    fn revision(&self) -> Revision {
        self.state.lock().0
    }

    fn compacted_revision(&self) -> Revision {
        self.state.lock().1
    }

    fn events(&self, ranges: &[KeyRange], from: Revision, max_records: usize) -> Result<EventPage, Fault> {
        let (newest, compacted) = *self.state.lock();
        self.reads.fetch_add(1, Ordering::Relaxed);
        let revisions = self.revisions.lock();
        let mut page = EventPage { revisions: Vec::new(), upto: newest };
        let (mut records, mut passed) = (0, 0);
        let first = revisions.partition_point(|events| events.revision < from.max(compacted));
        for whole in revisions[first..].iter().take_while(|events| events.revision <= newest) {
            if records >= max_records || passed >= self.skipped_max {
                page.upto = whole.revision - 1;
                break;
            }
            let shown = |event: &&Event| ranges.iter().any(|range| range.contains_visible(&event.kv.key));
            let events: Arc<[Event]> = whole.events.iter().filter(shown).cloned().collect();
            (records, passed) = (records + events.len(), passed + whole.events.len() - events.len());
            if !events.is_empty() {
                page.revisions.push(RevisionEvents { revision: whole.revision, stamp: Stamp::default(), events });
            }
        }
        self.events_returned.fetch_add(records, Ordering::Relaxed);
        Ok(page)
    }
}

struct TestStore {
    history: Arc<FakeHistory>,
    hub: Hub,
    tasks: TaskSet,
    metrics: Metrics,
}

fn tiny_hub_options() -> HubOptions {
    HubOptions { ring_bytes: 2_000, queue_events: 3, queue_bytes: 700, streams: 50, catch_ups: 2 }
}

fn store_with_default_limits() -> TestStore {
    TestStore::new(HubOptions::default())
}

impl TestStore {
    fn new(options: HubOptions) -> Self {
        let past = Arc::new(FakeHistory {
            revisions: Mutex::default(),
            state: Mutex::new((1, 0)),
            reads: AtomicUsize::new(0),
            events_returned: AtomicUsize::new(0),
            skipped_max: options.queue_events + 2,
        });
        let tasks = TaskSet::new();
        let metrics = Metrics::new(&mut prometheus_client::registry::Registry::default());
        let history: Arc<dyn History> = Arc::<FakeHistory>::clone(&past);
        let hub = Hub::new(history, options, tasks.clone(), metrics.clone());
        Self { history: past, hub, tasks, metrics }
    }

    /// Applies one transaction: makes it readable first, then publishes it.
    fn apply_and_publish(&self, events: &[(&str, bool)]) -> Revision {
        let events = self.apply_without_publishing(events);
        self.hub.publish(std::slice::from_ref(&events));
        events.revision
    }

    fn put(&self, key: &str) -> Revision {
        self.apply_and_publish(&[(key, true)])
    }

    fn apply_without_publishing(&self, events: &[(&str, bool)]) -> RevisionEvents {
        let revision = self.history.revision() + 1;
        let events = RevisionEvents {
            revision,
            stamp: Stamp::default(),
            events: events.iter().map(|(k, put)| build_event(revision, k, *put)).collect(),
        };
        self.history.revisions.lock().push(events.clone());
        self.history.state.lock().0 = revision;
        events
    }

    fn compact(&self, revision: Revision) {
        self.history.state.lock().1 = revision;
    }

    fn revision(&self) -> Revision {
        self.history.revision()
    }

    fn watch(&self, targets: &[KeyRange], after: Option<Revision>) -> Watcher {
        self.hub.watch(build_watch_spec(targets, after)).expect("the watch is accepted")
    }
}

fn build_watch_spec(targets: &[KeyRange], after: Option<Revision>) -> WatchSpec {
    WatchSpec { targets: targets.to_vec(), after, kinds: Kinds::ALL }
}

fn build_event(revision: Revision, key: &str, put: bool) -> Event {
    let value = if put { Bytes::from(format!("{key}@{revision}")) } else { Bytes::new() };
    let kv = KeyValue {
        key: Bytes::copy_from_slice(key.as_bytes()),
        value_size: value.len() as u64,
        value,
        content_type: None,
        create_revision: revision,
        mod_revision: revision,
        version: 1,
        lease: 0,
    };
    let kind = if put { EventKind::Put } else { EventKind::Delete(DeleteReason::Deleted) };
    Event { kind, kv, prev: None }
}

/// Waits for the next item, and panics on a timeout.
async fn expect_item(watcher: &mut Watcher) -> WatchItem {
    tokio::time::timeout(Duration::from_secs(10), watcher.next()).await.expect("the item comes")
}

async fn expect_events(watcher: &mut Watcher) -> RevisionEvents {
    match expect_item(watcher).await {
        WatchItem::Events(events) => events,
        other => panic!("events expected, got {other:?}"),
    }
}

/// Returns the keys of the next revision, and checks that it is `revision`.
async fn expect_keys_at(watcher: &mut Watcher, revision: Revision) -> Vec<String> {
    let events = expect_events(watcher).await;
    assert_eq!(events.revision, revision);
    events.events.iter().map(|event| String::from_utf8_lossy(&event.kv.key).into_owned()).collect()
}

/// Polls once, and returns true if no item is ready.
async fn has_no_item_ready(watcher: &mut Watcher) -> bool {
    futures_util::future::poll_immediate(watcher.next()).await.is_none()
}

#[expect(clippy::disallowed_methods, reason = "a test joins its tasks to see their panics")]
fn spawn<F: Future<Output: Send> + Send + 'static>(task: F) -> tokio::task::JoinHandle<F::Output> {
    tokio::spawn(task)
}
