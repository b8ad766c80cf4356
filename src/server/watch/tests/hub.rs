//! Tests of the hub, one behaviour each.

use super::*;
use futures_util::FutureExt;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use tenure_model::{Failure, Rejection, Stamp, Why};

#[tokio::test]
async fn a_watcher_gets_what_matches_and_nothing_else() {
    let store = store_with_default_limits();
    let mut key = store.watch(&[KeyRange::key("a")], None);
    let mut prefix = store.watch(&[KeyRange::prefix("a")], None);
    store.put("b");
    store.put("a");
    store.put("a/b");
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut key, 3).await, ["a"]);
    assert!(has_no_item_ready(&mut key).await);
    assert_eq!(expect_keys_at(&mut prefix, 3).await, ["a"]);
    assert_eq!(expect_keys_at(&mut prefix, 4).await, ["a/b"]);
    assert!(has_no_item_ready(&mut prefix).await);
}

#[tokio::test]
async fn a_transaction_arrives_whole_and_in_its_own_order() {
    let store = store_with_default_limits();
    let mut watcher = store.watch(&[KeyRange::prefix("x"), KeyRange::key("b"), KeyRange::prefix("xa")], None);
    store.apply_and_publish(&[("xb", true), ("c", true), ("xa", false), ("b", true)]);
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut watcher, 2).await, ["xb", "xa", "b"]);
    assert!(has_no_item_ready(&mut watcher).await);
}

#[tokio::test]
async fn kinds_filter_events_not_revisions() {
    let store = store_with_default_limits();
    let spec = WatchSpec { kinds: Kinds { puts: false, deletes: true }, ..build_watch_spec(&[KeyRange::all()], None) };
    let mut watcher = store.hub.watch(spec).unwrap();
    store.put("a");
    store.apply_and_publish(&[("a", false), ("b", true)]);
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut watcher, 3).await, ["a"]);
    watcher.request_progress();
    assert!(matches!(expect_item(&mut watcher).await, WatchItem::Progress(3)));
}

#[tokio::test]
async fn a_nudge_reaches_each_watcher_once_whether_it_waits_or_not() {
    let store = store_with_default_limits();
    let mut waiting = store.watch(&[KeyRange::all()], None);
    let mut busy = store.watch(&[KeyRange::all()], None);
    {
        let next = waiting.next();
        tokio::pin!(next);
        assert!(futures_util::poll!(next.as_mut()).is_pending());
        store.put("a");
        store.hub.nudge_watchers();
        assert!(matches!(next.await, WatchItem::Nudged));
    }
    store.hub.match_all_published();
    assert!(matches!(expect_item(&mut busy).await, WatchItem::Nudged));
    for watcher in [&mut waiting, &mut busy] {
        assert_eq!(expect_keys_at(watcher, 2).await, ["a"]);
        assert!(has_no_item_ready(watcher).await);
    }
}

#[tokio::test]
async fn hidden_keys_are_visible_only_to_watches_inside_their_prefix() {
    let store = store_with_default_limits();
    let mut all = store.watch(&[KeyRange::all()], None);
    let mut hidden = store.watch(&[KeyRange::prefix("_tenure/")], None);
    store.apply_and_publish(&[("_tenure/locks/a", true), ("z", true)]);
    store.put("_tenure/locks/b");
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut all, 2).await, ["z"]);
    assert!(has_no_item_ready(&mut all).await);
    assert_eq!(expect_keys_at(&mut hidden, 2).await, ["_tenure/locks/a"]);
    assert_eq!(expect_keys_at(&mut hidden, 3).await, ["_tenure/locks/b"]);
}

#[tokio::test]
async fn a_start_in_the_past_is_served_from_the_ring_or_from_history() {
    for options in [HubOptions::default(), tiny_hub_options()] {
        let store = TestStore::new(options);
        for _ in 0..100 {
            store.put("a");
        }
        let mut watcher = store.watch(&[KeyRange::key("a")], Some(10));
        for revision in 11..=101 {
            assert_eq!(expect_keys_at(&mut watcher, revision).await, ["a"]);
        }
        assert!(has_no_item_ready(&mut watcher).await);
        store.put("a");
        store.hub.match_all_published();
        assert_eq!(expect_keys_at(&mut watcher, 102).await, ["a"]);
    }
}

#[tokio::test]
async fn a_slow_watcher_falls_back_to_history_and_rejoins() {
    let store = TestStore::new(tiny_hub_options());
    let mut slow = store.watch(&[KeyRange::key("a")], None);
    for _ in 0..200 {
        store.put("a");
        store.hub.match_all_published();
    }
    for revision in 2..=201 {
        assert_eq!(expect_keys_at(&mut slow, revision).await, ["a"]);
    }
    assert_eq!(store.metrics.watch_catchups.get(), 1);
    store.put("a");
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut slow, 202).await, ["a"]);
    assert_eq!(store.metrics.watch_catchups.get(), 1, "the last one came from the ring");
}

#[tokio::test]
async fn a_quiet_watcher_needs_no_history_however_much_others_write() {
    let store = TestStore::new(tiny_hub_options());
    let mut quiet = store.watch(&[KeyRange::key("quiet")], None);
    assert!(has_no_item_ready(&mut quiet).await);
    for _ in 0..500 {
        store.put("busy");
        store.hub.match_all_published();
    }
    store.compact(490);
    assert_eq!(quiet.progress(), Some(501));
    store.put("quiet");
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut quiet, 502).await, ["quiet"]);
    assert_eq!(store.metrics.watch_catchups.get(), 0);
}

/// A watcher that lags among writes to other keys advances as far as history was scanned, even where nothing matched.
#[tokio::test]
async fn lagging_watcher_advances_past_writes_to_other_keys() {
    let store = TestStore::new(tiny_hub_options());
    let mut lagging = store.watch(&[KeyRange::key("a")], None);
    for round in 0..10 {
        for _ in 0..20 {
            store.put("busy");
        }
        if round % 3 == 0 {
            store.put("a");
        }
    }
    store.hub.match_all_published();
    for revision in [22, 83, 144, 205] {
        assert_eq!(expect_keys_at(&mut lagging, revision).await, ["a"]);
    }
    let reads = store.history.reads.load(Ordering::Relaxed);
    assert!((20..45).contains(&reads), "{reads} reads of history, each passes {} others", store.history.skipped_max);
    lagging.request_progress();
    assert!(matches!(expect_item(&mut lagging).await, WatchItem::Progress(205)));
    // Nothing matches this watcher: it gets no events, but its position still advances.
    let mut nothing = store.watch(&[KeyRange::key("b")], Some(1));
    nothing.request_progress();
    loop {
        match expect_item(&mut nothing).await {
            WatchItem::Progress(205) => break,
            WatchItem::Progress(revision) => assert!(revision < 205),
            other => panic!("{other:?}"),
        }
        nothing.request_progress();
    }
}

#[tokio::test]
async fn watch_from_a_compacted_revision_is_rejected() {
    let store = TestStore::new(tiny_hub_options());
    for _ in 0..50 {
        store.put("a");
    }
    store.compact(20);
    for after in [0, 10, 18] {
        let refused = store.hub.watch(build_watch_spec(&[KeyRange::key("a")], Some(after))).unwrap_err();
        let Failure::Rejected(rejection) = refused else { panic!("{refused:?}") };
        assert_eq!(rejection, Rejection::Compacted { requested: after + 1, compacted: 20, current: 51 });
    }
    assert!(store.hub.is_empty());
    for after in [19, 20] {
        let mut first = store.watch(&[KeyRange::key("a")], Some(after));
        assert_eq!(expect_keys_at(&mut first, after + 1).await, ["a"]);
    }
}

#[tokio::test]
async fn lagging_watcher_reports_compaction_instead_of_skipping_events() {
    let store = TestStore::new(tiny_hub_options());
    let mut watcher = store.watch(&[KeyRange::key("a")], None);
    for _ in 0..50 {
        store.put("a");
    }
    assert_eq!(expect_keys_at(&mut watcher, 2).await, ["a"]);
    store.hub.match_all_published();
    let held = watcher.progress().unwrap();
    for _ in 0..100 {
        store.put("a");
    }
    store.compact(140);
    loop {
        match expect_item(&mut watcher).await {
            WatchItem::Events(events) => assert!(events.revision > held && events.revision < 140),
            WatchItem::Compacted { requested, compacted, current } => {
                assert!(requested > held && requested < 140);
                assert_eq!((compacted, current), (140, 151));
                break;
            }
            other => panic!("{other:?}"),
        }
    }
    assert!(matches!(expect_item(&mut watcher).await, WatchItem::Closed(Closed::Compacted)));
    assert!(matches!(expect_item(&mut watcher).await, WatchItem::Closed(Closed::Compacted)));
}

#[tokio::test]
async fn compaction_after_a_history_read_is_the_one_that_is_reported() {
    struct Signal(std::sync::mpsc::Sender<()>);
    impl std::task::Wake for Signal {
        fn wake(self: Arc<Self>) {
            self.0.send(()).ok();
        }
    }
    let store = TestStore::new(tiny_hub_options());
    for _ in 0..300 {
        store.put("a");
    }
    let mut watcher = store.watch(&[KeyRange::key("a")], Some(1));
    store.compact(100);
    let (signal, read_has_finished) = std::sync::mpsc::channel();
    let waker = Waker::from(Arc::new(Signal(signal)));
    let mut next = pin!(watcher.next());
    {
        // Holding this lock blocks the history read.
        let _held = store.history.revisions.lock();
        assert!(next.as_mut().poll(&mut Context::from_waker(&waker)).is_pending());
    }
    read_has_finished.recv_timeout(Duration::from_secs(60)).unwrap();
    store.compact(200);
    let item = next.await;
    assert!(matches!(item, WatchItem::Compacted { requested: 2, compacted: 200, current: 301 }), "{item:?}");
}

#[tokio::test]
async fn watch_with_future_start_sends_nothing_until_then() {
    let store = store_with_default_limits();
    let mut watcher = store.watch(&[KeyRange::key("a")], Some(4));
    watcher.request_progress();
    for revision in 2..=3 {
        store.put("a");
        store.hub.match_all_published();
        assert!(has_no_item_ready(&mut watcher).await, "silent at {revision}");
        assert_eq!(watcher.progress(), None);
    }
    store.put("a");
    store.hub.match_all_published();
    assert!(matches!(expect_item(&mut watcher).await, WatchItem::Progress(4)), "revision 4 itself was not asked for");
    store.put("a");
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut watcher, 5).await, ["a"]);
}

/// This holds even if no event ever matches, with or without a group.
#[tokio::test]
async fn early_progress_request_is_answered_at_the_start_revision() {
    let store = store_with_default_limits();
    let group = store.hub.create_group();
    let mut alone = store.watch(&[KeyRange::key("a")], Some(3));
    let mut grouped = store.watch(&[KeyRange::key("a")], Some(3));
    let mut gone = store.watch(&[KeyRange::key("a")], Some(3));
    grouped.join(&group, Tag { id: 1, prev: false });
    for watcher in [&mut alone, &mut grouped, &mut gone] {
        watcher.request_progress();
        assert!(has_no_item_ready(watcher).await);
    }
    drop(gone);
    let waiting = spawn(async move { (expect_item(&mut alone).await, expect_item(&mut grouped).await) });
    tokio::task::yield_now().await;
    for _ in 0..2 {
        store.put("b");
        store.hub.match_all_published();
    }
    let told = waiting.await.unwrap();
    assert!(matches!(told, (WatchItem::Progress(3), WatchItem::Progress(3))), "{told:?}");
    drop(group);
    assert!(store.hub.is_empty());
}

#[tokio::test]
async fn progress_waits_for_matching_and_for_the_reader() {
    let store = store_with_default_limits();
    let mut watcher = store.watch(&[KeyRange::key("a")], None);
    assert!(has_no_item_ready(&mut watcher).await);
    store.put("b");
    store.put("a");
    store.put("b");
    assert_eq!(watcher.progress(), Some(1), "nothing was matched yet");
    store.hub.match_all_published();
    assert_eq!(watcher.progress(), Some(2), "something waits to be read");
    watcher.request_progress();
    assert_eq!(expect_keys_at(&mut watcher, 3).await, ["a"]);
    assert!(matches!(expect_item(&mut watcher).await, WatchItem::Progress(4)));
}

#[tokio::test]
async fn a_snapshot_install_sends_every_watcher_to_history() {
    let store = store_with_default_limits();
    let mut watcher = store.watch(&[KeyRange::key("a")], None);
    let mut gone = store.watch(&[KeyRange::key("a")], Some(2));
    let mut future = store.watch(&[KeyRange::key("a")], Some(30));
    store.put("a");
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut watcher, 2).await, ["a"]);
    for _ in 0..40 {
        store.apply_without_publishing(&[("a", true)]);
    }
    store.hub.reset(store.revision());
    store.hub.match_all_published();
    for revision in 3..=42 {
        assert_eq!(expect_keys_at(&mut watcher, revision).await, ["a"]);
    }
    assert_eq!(expect_keys_at(&mut future, 31).await, ["a"]);
    store.compact(10);
    assert!(matches!(expect_item(&mut gone).await, WatchItem::Compacted { requested: 3, compacted: 10, current: 42 }));
}

#[tokio::test]
async fn gap_in_published_revisions_is_filled_from_history() {
    let store = store_with_default_limits();
    let mut watcher = store.watch(&[KeyRange::key("a")], None);
    store.put("a");
    for _ in 0..3 {
        store.apply_without_publishing(&[("a", true)]);
    }
    store.put("a");
    store.hub.match_all_published();
    for revision in 2..=6 {
        assert_eq!(expect_keys_at(&mut watcher, revision).await, ["a"]);
    }
}

#[tokio::test]
async fn dropped_watcher_no_longer_counts_against_the_stream_limit() {
    let store = TestStore::new(HubOptions { streams: 2, ..tiny_hub_options() });
    let first = store.watch(&[KeyRange::prefix("a"), KeyRange::key("b"), KeyRange::all()], None);
    let second = store.hub.register_key_wait(Bytes::from_static(b"b")).unwrap();
    let refused = store.hub.watch(build_watch_spec(&[KeyRange::all()], None)).unwrap_err();
    assert!(matches!(refused, Failure::Unavailable { why: Why::TooManyStreams, .. }));
    assert_eq!((store.hub.stream_count(), store.metrics.watchers.get()), (2, 2));
    drop(first);
    let third = store.watch(&[KeyRange::all()], None);
    drop((second, third));
    assert_eq!((store.hub.stream_count(), store.metrics.watchers.get()), (0, 0));
    assert!(store.hub.is_empty());
}

#[tokio::test]
async fn nudge_is_delivered_during_a_history_read() {
    let store = TestStore::new(tiny_hub_options());
    for _ in 0..300 {
        store.put("a");
    }
    let mut watcher = store.watch(&[KeyRange::key("a")], Some(1));
    {
        // Holding this lock blocks the history read.
        let _held = store.history.revisions.lock();
        let mut next = pin!(watcher.next());
        let mut cx = Context::from_waker(Waker::noop());
        assert!(next.as_mut().poll(&mut cx).is_pending(), "history is read elsewhere");
        store.hub.nudge_watchers();
        assert!(matches!(next.poll(&mut cx), Poll::Ready(WatchItem::Nudged)));
    }
    for revision in 2..=301 {
        assert_eq!(expect_keys_at(&mut watcher, revision).await, ["a"]);
    }
}

#[tokio::test]
async fn cancelling_next_loses_no_events() {
    let store = TestStore::new(tiny_hub_options());
    for _ in 0..300 {
        store.put("a");
    }
    let mut watcher = store.watch(&[KeyRange::key("a")], Some(1));
    {
        // Holding this lock blocks the history read.
        let _held = store.history.revisions.lock();
        assert!(watcher.next().now_or_never().is_none(), "history is read elsewhere");
        assert!(watcher.is_reading_history());
    }
    for revision in 2..=301 {
        let polled = futures_util::future::poll_immediate(watcher.next()).await;
        let events = match polled {
            Some(WatchItem::Events(events)) => events,
            None => expect_events(&mut watcher).await,
            Some(other) => panic!("{other:?}"),
        };
        assert_eq!(events.revision, revision);
    }
}

#[tokio::test]
async fn shutdown_closes_watchers_and_rejects_new_ones() {
    let store = store_with_default_limits();
    let mut watcher = store.watch(&[KeyRange::all()], None);
    let mut wait = store.hub.register_key_wait(Bytes::from_static(b"a")).unwrap();
    let hub = store.hub.clone();
    store.tasks.spawn("watch-hub", hub.run());
    let (item, changed, ended) =
        tokio::join!(watcher.next(), wait.changed(), store.tasks.stop(Duration::from_secs(10)));
    assert!(matches!(item, WatchItem::Closed(Closed::Stopping)));
    assert!(!changed && ended);
    let refused = store.hub.watch(build_watch_spec(&[KeyRange::all()], None)).unwrap_err();
    assert!(matches!(refused, Failure::Unavailable { why: Why::ShuttingDown, .. }));
}

#[tokio::test]
async fn a_key_wait_wakes_for_its_key_alone() {
    let store = store_with_default_limits();
    let mut wait = store.hub.register_key_wait(Bytes::from_static(b"a")).unwrap();
    store.put("b");
    store.put("a/b");
    store.hub.match_all_published();
    assert!(futures_util::future::poll_immediate(wait.changed()).await.is_none());
    store.apply_and_publish(&[("a", false)]);
    store.hub.match_all_published();
    assert_eq!(futures_util::future::poll_immediate(wait.changed()).await, Some(true));
    assert!(futures_util::future::poll_immediate(wait.changed()).await.is_none());
}

#[tokio::test]
async fn watch_with_no_or_too_many_targets_is_rejected() {
    let store = store_with_default_limits();
    for count in [0, 65] {
        let targets = vec![KeyRange::all(); count];
        assert!(matches!(
            store.hub.watch(build_watch_spec(&targets, None)),
            Err(Failure::Rejected(Rejection::Invalid { .. }))
        ));
    }
    drop(store.watch(&vec![KeyRange::all(); 64], None));
    assert!(store.hub.is_empty());
}

#[test]
#[should_panic(expected = "revision 2 published after 2")]
fn publishing_out_of_order_panics() {
    let store = store_with_default_limits();
    store.put("a");
    store.hub.publish(&[RevisionEvents {
        revision: 2,
        stamp: Stamp::default(),
        events: [build_event(2, "a", true)].into(),
    }]);
}

#[tokio::test]
async fn a_revision_larger_than_the_ring_still_arrives_whole() {
    let store = TestStore::new(tiny_hub_options());
    let keys: Vec<String> = (0..400).map(|i| format!("k{i:03}")).collect();
    let mut watcher = store.watch(&[KeyRange::prefix("k")], None);
    store.apply_and_publish(&keys.iter().map(|key| (key.as_str(), false)).collect::<Vec<_>>());
    store.put("k");
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut watcher, 2).await, keys);
    assert_eq!(expect_keys_at(&mut watcher, 3).await, ["k"]);
}

#[tokio::test]
async fn unread_streams_are_listed_as_slow_with_their_client() {
    let store = store_with_default_limits();
    let (mut read, unread) = (
        store.watch(&[KeyRange::prefix("a/")], None),
        store.watch(&[KeyRange::key("b"), KeyRange::prefix("a/")], None),
    );
    let reader = Reader { user: Some("ann".into()), address: None };
    unread.set_reader(reader.clone());
    unread.set_reader(Reader::default());
    let before = store.revision();
    let first = store.put("a/1");
    store.put("c");
    store.hub.match_all_published();
    assert_eq!(expect_keys_at(&mut read, first).await, ["a/1"]);
    assert!(has_no_item_ready(&mut read).await);
    assert_eq!(store.hub.list_slow_watches(before, 9), [], "it had no time yet");
    let ranges = vec![KeyRange::prefix("a/"), KeyRange::key("b")];
    let slow = SlowWatch { revisions: 2, in_history: false, ranges, reader };
    assert_eq!(store.hub.list_slow_watches(first, 9), [slow]);
    assert_eq!(store.hub.list_slow_watches(first, 0), []);
    drop(unread);
    assert_eq!(store.hub.list_slow_watches(first, 9), []);
}
