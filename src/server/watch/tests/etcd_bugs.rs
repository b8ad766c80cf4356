//! Regression tests for the bugs in etcd's table of watch bugs that the hub alone could have, named by etcd's issue
//! number. The machine's tests cover #17247 (a transaction's values in a cache), #17780 (the revision goes back),
//! #18667 (reading a compacted revision inside a transaction) and #19179 (a delete at the compacted revision). Bugs
//! that need several members are in `tests/it/etcd/watch_bugs.rs` (#15220, #15271 and #20221 again) and
//! `tests/chaos/etcd_issues.rs` (#20418, a stale read after a leader change).

use super::*;

/// A watch on a future revision returned old events and notifications.
#[tokio::test]
async fn issue_15220_future_revision_gets_no_old_events_or_progress() {
    let store = TestStore::new(tiny_hub_options());
    let mut watcher = store.watch(&[KeyRange::all()], Some(100));
    for _ in 0..99 {
        let revision = store.put("a");
        store.hub.match_all_published();
        watcher.request_progress();
        assert!(revision >= 100 || has_no_item_ready(&mut watcher).await, "not silent at {revision}");
    }
    store.put("a");
    store.hub.match_all_published();
    assert!(matches!(expect_item(&mut watcher).await, WatchItem::Events(events) if events.revision == 101));
}

/// A watch on a future revision got notifications below its start, and then old events, when it had to catch up: after
/// the ring had moved on, or after a snapshot was installed.
#[tokio::test]
async fn issue_20221_a_future_start_is_kept_through_catching_up() {
    for installed in [false, true] {
        let store = TestStore::new(tiny_hub_options());
        let mut watcher = store.watch(&[KeyRange::all()], Some(100));
        for _ in 0..60 {
            store.put("a");
        }
        watcher.request_progress();
        if installed {
            store.hub.reset(store.revision());
        }
        store.hub.match_all_published();
        assert!(has_no_item_ready(&mut watcher).await && watcher.progress().is_none());
        // Write far more than the ring holds while the reader is idle.
        for _ in 0..80 {
            if installed {
                store.apply_without_publishing(&[("a", true)]);
            } else {
                store.put("a");
            }
        }
        if installed {
            store.hub.reset(store.revision());
        }
        store.hub.match_all_published();
        let mut next = 101;
        while next <= store.revision() {
            match expect_item(&mut watcher).await {
                WatchItem::Events(events) => {
                    assert_eq!(events.revision, next);
                    next += 1;
                }
                WatchItem::Progress(revision) => assert!(revision >= 100 && revision < next),
                other => panic!("{other:?}"),
            }
        }
    }
}

/// Progress was announced before events that precede it had been sent.
#[tokio::test]
async fn issue_15220_progress_is_in_step_with_the_stream() {
    let store = TestStore::new(tiny_hub_options());
    let mut watcher = store.watch(&[KeyRange::key("a")], None);
    for i in 0..300 {
        store.put(if i % 3 == 0 { "a" } else { "b" });
    }
    let (mut progress, mut seen) = (0, 0);
    while progress < store.revision() {
        store.hub.match_all_published();
        watcher.request_progress();
        match expect_item(&mut watcher).await {
            WatchItem::Events(events) => {
                assert!(events.revision > progress, "{} after progress {progress}", events.revision);
                seen += 1;
            }
            WatchItem::Progress(revision) => progress = revision,
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(seen, 100);
}

/// A watch went back in time after a snapshot was installed.
#[tokio::test]
async fn issue_15271_a_snapshot_install_does_not_repeat_events() {
    let store = TestStore::new(tiny_hub_options());
    let mut watcher = store.watch(&[KeyRange::all()], None);
    for _ in 0..10 {
        store.put("a");
    }
    store.hub.match_all_published();
    let mut last = 1;
    for _ in 0..4 {
        last = expect_events(&mut watcher).await.revision;
    }
    store.hub.reset(store.revision());
    store.put("a");
    store.hub.match_all_published();
    for revision in last + 1..=12 {
        assert_eq!(expect_events(&mut watcher).await.revision, revision);
    }
}

/// Events were lost when a stream starved.
#[tokio::test]
async fn issue_17529_a_starved_stream_loses_nothing() {
    let store = TestStore::new(tiny_hub_options());
    let mut watcher = store.watch(&[KeyRange::all()], None);
    let mut expected = 2;
    for round in 0..40 {
        for _ in 0..round {
            store.put("a");
            store.hub.match_all_published();
        }
        if round % 3 == 0 && expected <= store.revision() {
            assert_eq!(expect_events(&mut watcher).await.revision, expected);
            expected += 1;
        }
    }
    for revision in expected..=store.revision() {
        assert_eq!(expect_events(&mut watcher).await.revision, revision);
    }
}

/// A watch that started at the compacted revision silently lost a delete at that revision. The delete must be
/// delivered, or reported as a gap once a later compaction has passed it.
#[tokio::test]
async fn issue_18089_delete_at_compacted_revision_is_delivered_or_reported() {
    let store = TestStore::new(tiny_hub_options());
    store.put("a");
    let deleted = store.apply_and_publish(&[("a", false)]);
    for _ in 0..50 {
        store.put("b");
    }
    let mut early = store.watch(&[KeyRange::key("a")], Some(deleted - 1));
    store.compact(deleted);
    let mut watcher = store.watch(&[KeyRange::key("a")], Some(deleted - 1));
    let events = expect_events(&mut watcher).await;
    assert_eq!((events.revision, &events.events[0].kind), (deleted, &EventKind::Delete(DeleteReason::Deleted)));
    store.compact(deleted + 1);
    let WatchItem::Compacted { requested, .. } = expect_item(&mut early).await else { panic!("a silent gap") };
    assert_eq!(requested, deleted);
}

/// An event was delivered twice: to the live set and again on catching up.
#[tokio::test]
async fn issue_17247_changing_between_live_and_catch_up_repeats_nothing() {
    let store = TestStore::new(tiny_hub_options());
    let mut watcher = store.watch(&[KeyRange::all()], None);
    let mut expected = 2;
    for round in 0..200_usize {
        store.put("a");
        // Matching happens late, immediately, or after the reader has already taken the event.
        if round % 5 != 0 {
            store.hub.match_all_published();
        }
        if round % 17 < 8 {
            continue;
        }
        while expected <= store.hub.revision() - i64::from(round % 3 == 0) {
            store.hub.match_all_published();
            assert_eq!(expect_events(&mut watcher).await.revision, expected);
            expected += 1;
        }
    }
    assert!(expected > 150);
}
