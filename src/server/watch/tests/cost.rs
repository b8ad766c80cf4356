//! The cost of matching, counted in steps rather than time.

use super::super::index::{Index, to_visible_ranges};
use super::*;
use crate::hub::Lag;

const WATCHERS: u64 = 10_000;

#[test]
fn matching_cost_is_logarithmic_in_the_number_of_watchers() {
    let mut index = Index::new();
    for id in 0..WATCHERS {
        let targets = [
            KeyRange::key(format!("key/{id:05}")),
            KeyRange::prefix(format!("dir/{id:05}/")),
            KeyRange { start: format!("span/{id:05}").into(), end: Some(format!("span/{:05}", id + 3).into()) },
        ];
        index.insert(&to_visible_ranges(&targets), id, &id);
    }
    for (key, matches) in
        [("key/04711", 1), ("dir/04711/x", 1), ("span/04711", 3), ("dir/", 0), ("nothing", 0), ("zzz", 0)]
    {
        let mut hits = Vec::new();
        let cost = index.for_each_watcher(key.as_bytes(), |id| hits.push(*id));
        assert_eq!(hits.len(), matches, "{key}");
        assert!(cost < 200, "{key} cost {cost} steps among {WATCHERS} watchers");
    }
}

#[test]
fn watchers_of_one_prefix_share_one_tree_node() {
    let mut index = Index::new();
    let parts = to_visible_ranges(&[KeyRange::prefix("a/")]);
    for id in 0..WATCHERS {
        index.insert(&parts, id, &id);
    }
    assert!(index.for_each_watcher(b"b", |_| ()) < 10);
    assert_eq!(index.for_each_watcher(b"a/x", |_| ()), 2 + 10_000);
}

/// However many watchers there are, the publisher touches only the ring, and a reader that has not read since the last
/// event is not woken twice.
#[tokio::test]
async fn publishing_touches_no_watcher_until_matching_runs() {
    let store = TestStore::new(HubOptions { streams: 10_000, ..HubOptions::default() });
    let mut watchers: Vec<Watcher> = (0..1_000).map(|_| store.watch(&[KeyRange::all()], None)).collect();
    for _ in 0..100 {
        store.put("a");
    }
    assert!(watchers.iter().all(Watcher::has_no_hint), "publishing alone tells nobody");
    store.hub.match_all_published();
    for watcher in &mut watchers {
        assert_eq!(expect_events(watcher).await.revision, 2);
    }
}

/// Thousands of mostly idle streams each hold only their position, and get all their events when they finally read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn thousands_of_idle_streams_catch_up_on_all_their_events() {
    const STREAMS: usize = 4_000;
    const KEYS: usize = 100;
    const ROUNDS: i64 = 30;
    let options = HubOptions { streams: STREAMS, ring_bytes: 64 << 10, ..HubOptions::default() };
    let store = TestStore::new(options);
    store.tasks.spawn("watch-hub", store.hub.clone().run());
    let key = |at: usize| format!("key/{:03}", at % KEYS);
    let mut streams: Vec<Watcher> = (0..STREAMS).map(|at| store.watch(&[KeyRange::key(key(at))], None)).collect();
    for _ in 0..ROUNDS {
        for at in 0..KEYS {
            store.put(&key(at));
        }
    }
    let revision = store.revision();
    // The first writes to the watched keys have already dropped out of the ring.
    let lag = store.hub.lag();
    assert!(lag.slowest_revisions <= u64::try_from(revision).unwrap() && lag.catching_up == 0, "{lag:?}");
    for (at, stream) in streams.iter_mut().enumerate() {
        let mut seen = 0;
        while seen < ROUNDS {
            let events = expect_events(stream).await;
            assert_eq!(events.revision, 2 + seen * i64::try_from(KEYS).unwrap() + i64::try_from(at % KEYS).unwrap());
            seen += 1;
        }
    }
    assert!(store.metrics.watch_catchups.get() > 0, "nobody had to catch up: the run proves nothing");
    drop(streams);
    assert!(store.hub.is_empty());
    assert_eq!(store.hub.lag(), Lag::default());
}

/// A history read is truncated to the stream's byte limit, and the rest is read later.
#[tokio::test]
async fn history_read_stays_within_the_stream_byte_limit() {
    let store = TestStore::new(tiny_hub_options());
    for _ in 0..300 {
        store.put("a");
    }
    let mut watcher = store.watch(&[KeyRange::key("a")], Some(1));
    let mut next = 2;
    while next <= 301 {
        let mut held = 0;
        let mut events = Some(expect_events(&mut watcher).await);
        while let Some(found) = events {
            assert_eq!(found.revision, next);
            next += 1;
            held += events_bytes(&found.events);
            events = watcher.next_ready();
        }
        assert!(held <= tiny_hub_options().queue_bytes, "{held} bytes at once");
    }
    let lag = store.hub.lag();
    assert_eq!(lag.slowest_revisions, 0, "{lag:?}");
}

/// Events beyond a stream's byte limit are read twice, which must remain rare.
#[tokio::test]
async fn catch_up_rarely_reads_an_event_twice() {
    for events in [2_000, 20_000] {
        let store = TestStore::new(HubOptions { ring_bytes: 2_000, ..HubOptions::default() });
        for _ in 0..events {
            store.put("a");
        }
        let mut watcher = store.watch(&[KeyRange::key("a")], Some(1));
        for _ in 0..events {
            expect_events(&mut watcher).await;
        }
        let told = store.history.events_returned.load(Ordering::Relaxed);
        assert!(told <= events + events / 20, "{told} events were read for {events}");
    }
}

#[tokio::test]
async fn lag_reports_the_slowest_stream() {
    let store = TestStore::new(tiny_hub_options());
    let mut quick = store.watch(&[KeyRange::key("a")], None);
    let slow = store.watch(&[KeyRange::key("b")], None);
    for _ in 0..4 {
        store.put("a");
    }
    store.put("b");
    store.put("c");
    store.hub.match_all_published();
    for revision in 2..=5 {
        assert_eq!(expect_events(&mut quick).await.revision, revision);
    }
    assert!(has_no_item_ready(&mut quick).await);
    assert_eq!(store.hub.lag(), Lag { slowest_revisions: 2, catching_up: 0 });
    drop(slow);
    assert_eq!(store.hub.lag().slowest_revisions, 0);
}

#[tokio::test]
async fn lag_is_that_of_the_slowest_stream_in_any_namespace() {
    let (default, other) = (store_with_default_limits(), store_with_default_limits());
    let hubs = Hubs::new(default.hub.clone());
    hubs.insert(1, other.hub.clone());
    let _unread = [&default, &other].map(|store| store.watch(&[KeyRange::key("a")], None));
    for (store, puts) in [(&default, 1), (&other, 3)] {
        for _ in 0..puts {
            store.put("a");
        }
        store.hub.match_all_published();
    }
    assert_eq!((default.hub.lag().slowest_revisions, hubs.lag().slowest_revisions), (1, 3));
}

#[tokio::test(start_paused = true)]
async fn ring_keeps_a_burst_only_until_every_watcher_has_taken_it() {
    const BURST: usize = 20_000;
    let store = store_with_default_limits();
    store.hub.clone().spawn();
    let mut slow = store.watch(&[KeyRange::key("a")], None);
    for _ in 0..BURST {
        store.put("a");
    }
    tokio::time::sleep(Duration::from_secs(60)).await;
    for _ in 0..BURST {
        expect_events(&mut slow).await;
    }
    assert!(has_no_item_ready(&mut slow).await);
    assert_eq!(store.history.reads.load(Ordering::Relaxed), 0, "the slow watcher has needed no history");

    tokio::time::sleep(Duration::from_secs(10)).await;
    let mut late = store.watch(&[KeyRange::key("a")], Some(1));
    assert_eq!(expect_events(&mut late).await.revision, 2);
    assert!(store.history.reads.load(Ordering::Relaxed) > 0, "the ring has dropped the burst");
}

#[tokio::test(start_paused = true)]
async fn ring_of_a_busy_store_keeps_its_events_for_watchers_that_reconnect() {
    let store = store_with_default_limits();
    store.hub.clone().spawn();
    for _ in 0..20 {
        for _ in 0..1000 {
            store.put("a");
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
    let mut late = store.watch(&[KeyRange::key("a")], Some(1));
    assert_eq!(expect_events(&mut late).await.revision, 2);
    assert_eq!(store.history.reads.load(Ordering::Relaxed), 0);
}
