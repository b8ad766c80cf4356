//! A seeded checker that compares each stream with the full list of events. It mixes random writes, compactions,
//! snapshot installs, slow readers, resumes, future starts, and groups with and without room. A second test checks the
//! same rules with real threads.

use super::*;
use proptest::prelude::*;
use tenure_test_support::settings::short_or_long;

const KEYS: [&str; 7] = ["a", "a/1", "a/2", "b", "c", "_tenure/locks/x", "_tenure0"];

#[derive(Debug, Clone)]
enum Step {
    /// Writes and publishes one transaction: each key's position in `KEYS`, and whether it is put or deleted.
    Write(Vec<(usize, bool)>),
    Install(usize),
    Match,
    /// Compacts this many eighths of the history.
    Compact(i64),
    /// Opens a stream at an offset from the newest revision, in the group or by itself.
    Open(Vec<usize>, Option<i64>, bool),
    Read(prop::sample::Index, usize),
    /// Reads the group, with room for this many responses.
    ReadGroup(usize),
    Progress(prop::sample::Index),
    Drop(prop::sample::Index),
}

fn candidate_targets() -> Vec<KeyRange> {
    let span = KeyRange { start: "a/1".into(), end: Some("c".into()) };
    let mut ranges = vec![KeyRange::all(), KeyRange::prefix("a"), KeyRange::prefix("_tenure/"), span];
    ranges.extend(KEYS.map(KeyRange::key));
    ranges
}

fn arbitrary_step() -> impl Strategy<Value = Step> {
    let txn =
        || prop::collection::btree_map(0..KEYS.len(), any::<bool>(), 1..4).prop_map(|txn| txn.into_iter().collect());
    let offset = prop_oneof![Just(None), (-40_i64..10).prop_map(Some)];
    prop_oneof![
        12 => txn().prop_map(Step::Write),
        1 => (1_usize..20).prop_map(Step::Install),
        4 => Just(Step::Match),
        1 => (1_i64..=8).prop_map(Step::Compact),
        2 => (prop::collection::vec(0..candidate_targets().len(), 1..4), offset, any::<bool>())
            .prop_map(|(t, o, grouped)| Step::Open(t, o, grouped)),
        3 => (0_usize..6).prop_map(Step::ReadGroup),
        6 => (any::<prop::sample::Index>(), 1_usize..12).prop_map(|(w, n)| Step::Read(w, n)),
        2 => any::<prop::sample::Index>().prop_map(Step::Progress),
        1 => any::<prop::sample::Index>().prop_map(Step::Drop),
    ]
}

/// One stream, and what it is expected to deliver next.
struct Stream {
    watcher: Watcher,
    /// The stream's tag id, if it is in the group.
    id: Option<i64>,
    targets: Vec<KeyRange>,
    /// The revision up to which all matching events were delivered.
    position: Revision,
}

impl Stream {
    fn open(
        store: &TestStore,
        group: Option<(&Group, i64)>,
        targets: &[KeyRange],
        after: Option<Revision>,
    ) -> Option<Self> {
        let result = store.hub.watch(build_watch_spec(targets, after));
        let compacted = store.history.compacted_revision();
        let refused = after.is_some_and(|after| after + 1 < compacted);
        assert_eq!(result.is_err(), refused, "after {after:?}, compacted {compacted}: {result:?}");
        let mut watcher = result.ok()?;
        let position = watcher.start_revision();
        assert_eq!(position, after.unwrap_or(store.hub.revision()));
        if let Some((group, id)) = group {
            watcher.join(group, Tag { id, prev: false });
        }
        Some(Self { watcher, id: group.map(|(_, id)| id), targets: targets.to_vec(), position })
    }

    /// The first revision not yet delivered that has anything for this stream.
    fn next_expected_events(&self, store: &TestStore) -> Option<(Revision, Vec<Event>)> {
        let revisions = store.history.revisions.lock();
        revisions.iter().filter(|events| events.revision > self.position).find_map(|all| {
            let shown = |event: &&Event| self.targets.iter().any(|target| target.contains_visible(&event.kv.key));
            let events: Vec<Event> = all.events.iter().filter(shown).cloned().collect();
            (!events.is_empty()).then_some((all.revision, events))
        })
    }

    fn check_progress(&mut self, store: &TestStore, revision: Revision) {
        assert!(revision >= self.position, "progress went back from {} to {revision}", self.position);
        assert!(revision <= store.revision(), "progress {revision} is ahead of the store");
        if let Some((due, _)) = self.next_expected_events(store) {
            assert!(revision < due, "progress {revision} ran ahead of the event at {due}");
        }
        self.position = revision;
    }

    fn check_events(&mut self, store: &TestStore, events: &RevisionEvents) {
        let (revision, wanted) = self.next_expected_events(store).expect("events that were due");
        assert_eq!(events.revision, revision);
        assert_eq!(&events.events[..], &wanted[..], "at revision {revision}");
        self.position = revision;
    }

    fn check_item(&mut self, store: &TestStore, group: &Group, item: WatchItem) {
        let due = self.next_expected_events(store);
        match item {
            WatchItem::Events(events) => self.check_events(store, &events),
            WatchItem::Progress(revision) => self.check_progress(store, revision),
            WatchItem::Compacted { requested, compacted, current } => {
                assert_eq!((compacted, current), (store.history.compacted_revision(), store.revision()));
                assert!(requested > self.position && requested < compacted);
                assert!(due.is_none_or(|(revision, _)| requested <= revision), "something was skipped before the gap");
                let group = self.id.map(|id| (group, id));
                *self = Self::open(store, group, &self.targets, Some(compacted)).expect("resuming there is allowed");
            }
            item @ (WatchItem::Nudged | WatchItem::Closed(_)) => panic!("{item:?}"),
        }
    }
}

/// Delivers the group's ready events while there is room. Returns the number of responses.
fn read_group(store: &TestStore, group: &Group, streams: &mut [Stream], mut room: usize) -> usize {
    let mut answers = 0;
    group.deliver_events(|Delivery { tag, targets, revisions }| {
        if room == 0 {
            return false;
        }
        let stream = streams.iter_mut().find(|stream| stream.id == Some(tag.id)).expect("a stream that is there");
        assert_eq!(targets, &stream.targets[..]);
        assert!(!revisions.is_empty());
        revisions.iter().for_each(|events| stream.check_events(store, events));
        (room, answers) = (room - 1, answers + 1);
        true
    });
    answers
}

/// Reads until this stream advances, or checks that it is silent. Returns the number of responses that the group gave
/// meanwhile.
async fn read_until_advanced(store: &TestStore, group: &Group, streams: &mut [Stream], pick: usize) -> usize {
    let mut answers = 0;
    let before = streams[pick].position;
    if streams[pick].next_expected_events(store).is_none() {
        streams[pick].watcher.request_progress();
        if before > store.revision() {
            // The group may have events for other streams.
            answers += read_group(store, group, streams, usize::MAX);
            assert!(has_no_item_ready(&mut streams[pick].watcher).await, "a future start must be silent");
            return answers;
        }
    }
    let due = tokio::time::Instant::now() + Duration::from_secs(10);
    while streams[pick].position == before {
        let item = tokio::select! {
            item = streams[pick].watcher.next() => Some(item),
            () = group.wait_for_events() => None,
            () = tokio::time::sleep_until(due) => panic!("nothing comes"),
        };
        match item {
            Some(WatchItem::Progress(revision)) if revision == before => {
                streams[pick].check_progress(store, revision);
                break;
            }
            Some(item) => streams[pick].check_item(store, group, item),
            None => answers += read_group(store, group, streams, usize::MAX),
        }
    }
    answers
}

async fn run_steps(steps: Vec<Step>) {
    let store = TestStore::new(tiny_hub_options());
    let group = store.hub.create_group();
    let mut streams: Vec<Stream> = Vec::new();
    let mut opened = 0;
    for step in steps {
        match step {
            Step::Write(txn) => {
                store.apply_and_publish(&txn.iter().map(|(key, put)| (KEYS[*key], *put)).collect::<Vec<_>>());
            }
            Step::Install(count) => {
                for i in 0..count {
                    store.apply_without_publishing(&[(KEYS[i % KEYS.len()], true)]);
                }
                store.hub.reset(store.revision());
            }
            Step::Match => store.hub.match_all_published(),
            Step::Compact(share) => {
                let target = (store.revision() * share / 8).max(store.history.compacted_revision());
                store.compact(target);
            }
            Step::Open(picks, offset, grouped) => {
                let targets: Vec<KeyRange> = picks.iter().map(|pick| candidate_targets()[*pick].clone()).collect();
                let after = offset.map(|offset| (store.revision() + offset).max(0));
                if streams.len() < 20 {
                    opened += 1;
                    streams.extend(Stream::open(&store, grouped.then_some((&group, opened)), &targets, after));
                }
            }
            Step::Read(pick, count) if !streams.is_empty() => {
                let pick = pick.index(streams.len());
                for _ in 0..count {
                    store.hub.match_all_published();
                    read_until_advanced(&store, &group, &mut streams, pick).await;
                }
            }
            Step::ReadGroup(room) => {
                read_group(&store, &group, &mut streams, room);
            }
            Step::Progress(pick) if !streams.is_empty() => {
                let pick = pick.index(streams.len());
                let stream = &mut streams[pick];
                match stream.watcher.progress() {
                    Some(revision) if stream.position <= store.revision() => stream.check_progress(&store, revision),
                    Some(revision) => panic!("progress {revision} of a future start at {}", stream.position),
                    None => assert!(stream.position > store.revision()),
                }
            }
            Step::Drop(pick) if !streams.is_empty() => {
                streams.swap_remove(pick.index(streams.len()));
            }
            Step::Read(..) | Step::Progress(_) | Step::Drop(_) => {}
        }
    }
    // Every stream catches up with the store and reports its progress.
    store.hub.match_all_published();
    for pick in 0..streams.len() {
        while streams[pick].position < store.revision() {
            read_until_advanced(&store, &group, &mut streams, pick).await;
        }
        assert!(streams[pick].next_expected_events(&store).is_none());
    }
    drop(streams);
    drop(group);
    assert!(store.hub.is_empty());
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: short_or_long(30, 250),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn every_stream_is_ordered_unique_atomic_complete_and_resumable(steps in prop::collection::vec(arbitrary_step(), 1..250)) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
        runtime.block_on(run_steps(steps));
    }
}

/// Uses real threads: a writer at full speed, and readers that keep switching between live events and catch-up.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn concurrent_readers_lose_no_events() {
    const WRITES: usize = 6_000;
    const READERS: usize = 24;
    let store = TestStore::new(tiny_hub_options());
    store.tasks.spawn("watch-hub", store.hub.clone().run());
    let targets = candidate_targets();
    let mut readers = Vec::new();
    for reader in 0..READERS {
        let target = targets[reader % targets.len()].clone();
        let mut watcher = store.watch(std::slice::from_ref(&target), Some(1));
        let past = Arc::clone(&store.history);
        readers.push(async move {
            let mut seen = Vec::new();
            let last = 1 + i64::try_from(WRITES).expect("small");
            while watcher.progress().is_none_or(|revision| revision < last) {
                // Sometimes cancel `next` and call it again, like a stream that also sends bookmarks.
                let patience = Duration::from_micros(if reader % 3 == 0 { 50 } else { 2_000 });
                match tokio::time::timeout(patience, watcher.next()).await {
                    Ok(WatchItem::Events(events)) => seen.push((events.revision, events.events.len())),
                    Ok(other) => panic!("{other:?}"),
                    Err(_) => {}
                }
                if reader % 4 == 0 && seen.len() % 64 == 0 {
                    tokio::task::yield_now().await;
                }
            }
            let revisions = past.revisions.lock();
            let wanted: Vec<(Revision, usize)> = revisions
                .iter()
                .map(|all| {
                    (all.revision, all.events.iter().filter(|event| target.contains_visible(&event.kv.key)).count())
                })
                .filter(|(_, count)| *count > 0)
                .collect();
            assert!(seen == wanted, "reader {reader}: {} revisions seen, {} wanted", seen.len(), wanted.len());
        });
    }
    let readers: Vec<_> = readers.into_iter().map(spawn).collect();
    for i in 0..WRITES {
        store.apply_and_publish(
            &[(KEYS[i % KEYS.len()], true), (KEYS[(i * 5 + 1) % KEYS.len()], i % 2 == 0)][..1 + i % 2],
        );
        if i % 97 == 0 {
            tokio::task::yield_now().await;
        }
    }
    for reader in readers {
        tokio::time::timeout(Duration::from_secs(60), reader).await.expect("readers end").expect("no reader failed");
    }
    assert!(store.metrics.watch_catchups.get() > 0, "nobody ever fell behind: the run proves nothing");
}
