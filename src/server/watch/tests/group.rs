//! Tests when a group reads for its watchers, and when it makes them read by themselves.

use super::*;
use futures_util::FutureExt as _;

/// Reads the group, accepting at most `room` members. Returns each one's tag id and revisions.
fn collect_deliveries(group: &Group, room: usize) -> Vec<(i64, Vec<Revision>)> {
    let mut handed = Vec::new();
    group.deliver_events(|Delivery { tag, revisions, .. }| {
        let has_room = handed.len() < room;
        if has_room {
            handed.push((tag.id, revisions.iter().map(|events| events.revision).collect()));
        }
        has_room
    });
    handed
}

fn watch_in_group(store: &TestStore, group: &Group, id: i64, key: &str, after: Option<Revision>) -> Watcher {
    let mut watcher = store.watch(&[KeyRange::key(key.to_owned())], after);
    watcher.join(group, Tag { id, prev: false });
    watcher
}

#[tokio::test]
async fn group_delivers_events_for_caught_up_watchers() {
    let store = store_with_default_limits();
    let group = store.hub.create_group();
    let mut watchers: Vec<Watcher> = (0..3).map(|id| watch_in_group(&store, &group, id, "a", None)).collect();
    for watcher in &mut watchers {
        assert!(has_no_item_ready(watcher).await);
    }
    assert_eq!(group.wait_for_events().now_or_never(), None);
    let revision = store.put("a");
    store.hub.match_all_published();
    assert_eq!(watchers[0].progress(), Some(revision - 1), "it is not handed out yet");
    assert_eq!(group.wait_for_events().now_or_never(), Some(()));
    assert_eq!(collect_deliveries(&group, 9), [(0, vec![revision]), (1, vec![revision]), (2, vec![revision])]);
    for watcher in &mut watchers {
        assert_eq!(watcher.progress(), Some(revision));
        assert!(has_no_item_ready(watcher).await, "it was handed out");
    }
    assert_eq!(store.metrics.watch_events.get(), 3);
    drop(watchers.pop());
    let revision = store.put("a");
    store.hub.match_all_published();
    assert_eq!(collect_deliveries(&group, 9), [(0, vec![revision]), (1, vec![revision])]);
}

/// A watcher that still has events to deliver joins once it has delivered them.
#[tokio::test]
async fn lagging_watcher_joins_the_group_after_catching_up() {
    let store = TestStore::new(tiny_hub_options());
    let group = store.hub.create_group();
    for _ in 0..40 {
        store.put("a");
    }
    let mut watcher = watch_in_group(&store, &group, 7, "a", Some(1));
    for revision in 2..=41 {
        assert_eq!(expect_keys_at(&mut watcher, revision).await, ["a"]);
        assert_eq!(collect_deliveries(&group, 9), []);
    }
    assert!(has_no_item_ready(&mut watcher).await);
    store.put("a");
    store.hub.match_all_published();
    assert_eq!(collect_deliveries(&group, 9), [(7, vec![42])]);
}

/// A watcher whose events were refused for lack of room reads them by itself, then rejoins.
#[tokio::test]
async fn watcher_reads_by_itself_after_a_rejected_delivery() {
    let store = store_with_default_limits();
    let group = store.hub.create_group();
    let mut first = watch_in_group(&store, &group, 1, "a", None);
    let mut second = watch_in_group(&store, &group, 2, "a", None);
    assert!(has_no_item_ready(&mut first).await && has_no_item_ready(&mut second).await);
    let (one, two) = (store.put("a"), store.put("a"));
    store.hub.match_all_published();
    assert_eq!(collect_deliveries(&group, 1), [(1, vec![one, two])]);
    let three = store.put("a");
    store.hub.match_all_published();
    assert_eq!(second.progress(), Some(one - 1));
    for revision in [one, two, three] {
        assert_eq!(expect_events(&mut second).await.revision, revision);
    }
    assert_eq!(collect_deliveries(&group, 9), [(1, vec![three])]);
    assert!(has_no_item_ready(&mut second).await);
    let four = store.put("a");
    store.hub.match_all_published();
    assert_eq!(collect_deliveries(&group, 9), [(1, vec![four]), (2, vec![four])]);
}

/// If the ring moved on unread, or a snapshot was installed, each watcher reads history by itself.
#[tokio::test]
async fn members_read_history_when_events_have_left_the_ring() {
    let store = TestStore::new(tiny_hub_options());
    let group = store.hub.create_group();
    let mut watcher = watch_in_group(&store, &group, 1, "a", None);
    assert!(has_no_item_ready(&mut watcher).await);
    for _ in 0..40 {
        store.put("a");
    }
    store.hub.match_all_published();
    assert!(store.hub.lag().slowest_revisions >= 40, "{:?}", store.hub.lag());
    assert_eq!(collect_deliveries(&group, 9), []);
    for revision in 2..=41 {
        assert_eq!(expect_keys_at(&mut watcher, revision).await, ["a"]);
    }
    assert!(has_no_item_ready(&mut watcher).await);
    assert_eq!(watcher.progress(), Some(41));
    store.apply_without_publishing(&[("a", true)]);
    store.hub.reset(42);
    store.hub.match_all_published();
    assert_eq!(group.wait_for_events().now_or_never(), Some(()));
    assert_eq!(collect_deliveries(&group, 9), []);
    assert_eq!(expect_keys_at(&mut watcher, 42).await, ["a"]);
}

/// If more is waiting than one read takes, the reader is woken again even without new writes.
#[tokio::test]
async fn group_wakes_again_while_events_remain() {
    let store = TestStore::new(tiny_hub_options());
    let group = store.hub.create_group();
    let mut watcher = watch_in_group(&store, &group, 1, "a", None);
    assert!(has_no_item_ready(&mut watcher).await);
    for _ in 0..5 {
        store.put("a");
    }
    store.hub.match_all_published();
    let mut revisions = Vec::new();
    while group.wait_for_events().now_or_never().is_some() {
        revisions.extend(collect_deliveries(&group, 9).into_iter().flat_map(|(_, revisions)| revisions));
        assert_eq!(watcher.progress(), revisions.last().copied());
    }
    assert_eq!(revisions, [2, 3, 4, 5, 6]);
    assert_eq!(store.hub.lag().slowest_revisions, 0);
}

/// A member with a future start gets none of the earlier events that other members get.
#[tokio::test]
async fn group_respects_a_future_start_revision() {
    let store = store_with_default_limits();
    let group = store.hub.create_group();
    let mut now = watch_in_group(&store, &group, 1, "a", None);
    let mut later = watch_in_group(&store, &group, 2, "a", Some(4));
    // The order matters: a watcher with a later start must not keep others out of the group.
    assert!(has_no_item_ready(&mut later).await && has_no_item_ready(&mut now).await);
    store.put("a");
    store.put("a");
    store.hub.match_all_published();
    assert_eq!(group.progress_and_member_ids(), (1, [1, 2].into()));
    assert_eq!(collect_deliveries(&group, 9), [(1, vec![2, 3])]);
    assert_eq!(group.progress_and_member_ids(), (3, [1, 2].into()));
    assert_eq!(later.progress(), None);
    store.put("a");
    store.hub.match_all_published();
    assert_eq!(collect_deliveries(&group, 9), [(1, vec![4])]);
    assert_eq!(later.progress(), Some(4));
    store.put("a");
    store.hub.match_all_published();
    assert_eq!(collect_deliveries(&group, 9), [(1, vec![5]), (2, vec![5])]);
}

/// The hint arrives between the watcher's last read of the ring and its attempt to join.
#[tokio::test]
async fn watcher_with_a_pending_hint_does_not_join() {
    let store = store_with_default_limits();
    let group = store.hub.create_group();
    let mut watcher = watch_in_group(&store, &group, 1, "a", None);
    let revision = store.put("a");
    store.hub.match_all_published();
    watcher.hand_over_to_group();
    assert_eq!(collect_deliveries(&group, 9), []);
    assert_eq!(expect_events(&mut watcher).await.revision, revision);
}

/// The group has already read past a revision that is not matched yet, and would not return to it.
#[tokio::test]
async fn watcher_behind_the_group_does_not_join() {
    let store = store_with_default_limits();
    let group = store.hub.create_group();
    let mut first = watch_in_group(&store, &group, 1, "a", None);
    let mut second = store.watch(&[KeyRange::key("b")], None);
    assert!(has_no_item_ready(&mut first).await && has_no_item_ready(&mut second).await);
    second.join(&group, Tag { id: 2, prev: false });
    let one = store.put("a");
    store.hub.match_all_published();
    let two = store.put("b");
    assert_eq!(collect_deliveries(&group, 9), [(1, vec![one])]);
    assert!(has_no_item_ready(&mut second).await, "it is not matched yet");
    store.hub.match_all_published();
    assert_eq!(expect_events(&mut second).await.revision, two);
    assert!(has_no_item_ready(&mut second).await);
    let three = store.put("b");
    store.hub.match_all_published();
    assert_eq!(collect_deliveries(&group, 9), [(2, vec![three])]);
}

#[tokio::test]
async fn nudge_reaches_a_grouped_watcher() {
    let store = store_with_default_limits();
    let group = store.hub.create_group();
    let mut watcher = watch_in_group(&store, &group, 1, "a", None);
    assert!(has_no_item_ready(&mut watcher).await);
    store.hub.nudge_watchers();
    assert!(matches!(expect_item(&mut watcher).await, WatchItem::Nudged));
    assert!(has_no_item_ready(&mut watcher).await);
    store.put("a");
    store.hub.match_all_published();
    assert_eq!(collect_deliveries(&group, 9), [(1, vec![2])]);
}

/// Uses real threads: a writer whose bursts outgrow the ring, and groups whose readers sometimes have no room.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "heavy: `.ci/run test-heavy` runs it"]
async fn nothing_is_lost_between_a_group_and_its_watchers() {
    const WRITES: i64 = 6_000;
    const READERS: usize = 4;
    const KEYS: [&str; 5] = ["a", "a/1", "a/2", "b", "c"];
    let store = TestStore::new(tiny_hub_options());
    store.tasks.spawn("watch-hub", store.hub.clone().run());
    let mut readers = Vec::new();
    for _ in 0..READERS {
        let group = store.hub.create_group();
        let ranges: Vec<KeyRange> = KEYS.map(KeyRange::key).into_iter().chain([KeyRange::prefix("a")]).collect();
        let watch = |(id, range): (usize, &KeyRange)| {
            let mut watcher = store.watch(std::slice::from_ref(range), Some(1));
            watcher.join(&group, Tag { id: id.try_into().unwrap(), prev: false });
            watcher
        };
        let mut watchers: Vec<Watcher> = ranges.iter().enumerate().map(watch).collect();
        let past = Arc::clone(&store.history);
        readers.push(async move {
            let mut seen = vec![Vec::new(); watchers.len()];
            let (mut turns, mut grouped) = (0, 0);
            while watchers.iter().any(|watcher| watcher.progress().is_none_or(|at| at <= WRITES)) {
                let nexts = watchers.iter_mut().map(|watcher| Box::pin(watcher.next()));
                let (id, item) = tokio::select! {
                    (item, id, _) = futures_util::future::select_all(nexts) => (id, item),
                    () = group.wait_for_events() => {
                        turns += 1;
                        group.deliver_events(|Delivery { tag, revisions, .. }| {
                            let has_room = (turns + tag.id) % 13 != 0;
                            if has_room {
                                grouped += 1;
                                let seen = &mut seen[usize::try_from(tag.id).unwrap()];
                                seen.extend(revisions.iter().map(|events| (events.revision, events.events.len())));
                            }
                            has_room
                        });
                        continue;
                    }
                    () = tokio::time::sleep(Duration::from_millis(1)) => continue,
                };
                match item {
                    WatchItem::Events(events) => seen[id].push((events.revision, events.events.len())),
                    other => panic!("{other:?}"),
                }
            }
            let revisions = past.revisions.lock();
            for (range, seen) in ranges.iter().zip(seen) {
                let count = |all: &RevisionEvents| {
                    all.events.iter().filter(|event| range.contains_visible(&event.kv.key)).count()
                };
                let wanted = revisions.iter().map(|all| (all.revision, count(all))).filter(|(_, count)| *count > 0);
                assert!(wanted.eq(seen.iter().copied()), "{range:?}: {} revisions seen", seen.len());
            }
            grouped
        });
    }
    let readers: Vec<_> = readers.into_iter().map(spawn).collect();
    for i in 0..usize::try_from(WRITES).unwrap() {
        store.apply_and_publish(
            &[(KEYS[i % KEYS.len()], true), (KEYS[(i * 3 + 1) % KEYS.len()], i % 2 == 0)][..1 + i % 2],
        );
        if i % (1 + i / 400) == 0 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    for reader in readers {
        let grouped = tokio::time::timeout(Duration::from_secs(60), reader).await.expect("readers end");
        assert!(grouped.expect("no reader failed") > 0, "the group never read: the run proves nothing");
    }
    assert!(store.metrics.watch_catchups.get() > 0, "nobody ever fell behind: the run proves nothing");
}
