//! Floods sled with batches of all sizes, along with overwrites, trims and reads, and checks that nothing stalls.

use super::*;
use crate::sled::SledFactory;
use crate::watched::WatchdogEngine;
use std::collections::VecDeque;
use std::time::Duration;
use tenure_env::{Clock, SystemClock};
use tenure_test_support::wait::check_duration;

const STALL_MAX: Duration = Duration::from_secs(1);
const BATCH_SIZES: [u32; 10] = [1, 2, 3, 8, 16, 32, 64, 128, 256, 512];

struct LoadTest {
    store: BlockStore,
    clock: Arc<SystemClock>,
    main: i64,
    /// Revisions not yet dead, and how many records each has.
    recent: VecDeque<(i64, u32)>,
    slowest: (Duration, String),
    slowest_commit: Arc<Mutex<Duration>>,
    _dir: tempfile::TempDir,
}

impl LoadTest {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let factory = SledFactory::new(dir.path().join("state")).unwrap();
        let make = move || {
            Ok(Arc::new(WatchdogEngine::new(factory.create_engine()?, panicking_fatal_handler())?) as Arc<dyn Engine>)
        };
        let first = make().unwrap();
        let clock = Arc::new(SystemClock::new());
        let slowest_commit = Arc::new(Mutex::new(Duration::ZERO));
        let (timer, slowest) = (Arc::clone(&clock), Arc::clone(&slowest_commit));
        let around_commit: CommitWrapper = Arc::new(move |commit| {
            let begun = timer.monotonic();
            commit();
            let took = timer.monotonic() - begun;
            let mut slowest = slowest.lock();
            *slowest = took.max(*slowest);
        });
        let rotation = Some(Rotation::new(Arc::new(make)));
        let store = BlockStore::new(first, BlockOptions { rotation, around_commit, ..default_options() }).unwrap();
        Self { store, clock, main: 0, recent: VecDeque::new(), slowest: Default::default(), slowest_commit, _dir: dir }
    }

    fn time_call<T>(&mut self, what: &str, work: impl FnOnce(&BlockStore) -> T) -> T {
        let begun = self.clock.monotonic();
        let done = work(&self.store);
        let took = self.clock.monotonic() - begun;
        if took > self.slowest.0 {
            self.slowest = (took, format!("{what} at {}", self.main));
        }
        done
    }

    /// Appends one batch, then trims and reads. The newest hundred revisions stay live, and every 64th record forever.
    fn append_trim_and_read(&mut self, batch: u32) {
        self.main += 1;
        let main = self.main;
        let records: Vec<_> =
            (0..batch).map(|sub| make_record(main, sub, 32 + usize::try_from(sub % 200).unwrap())).collect();
        self.time_call("append", |store| store.append(records)).unwrap();
        let upto = main - 100;
        let is_needed = move |main: i64, sub: u32| main > upto || (main + i64::from(sub)) % 64 == 0;
        self.recent.push_back((main, batch));
        while let Some((main, batch)) = self.recent.pop_front_if(|(main, _)| *main <= upto) {
            (0..batch).filter(|sub| !is_needed(main, *sub)).for_each(|sub| self.store.note_dead(main, sub));
        }
        let keep = move |main: i64, sub: u32, _: &Record| is_needed(main, sub);
        self.time_call("trim", |store| store.trim(upto, &keep, usize::try_from(batch).unwrap() * 2 + 50)).unwrap();
        let found = self.time_call("get", |store| store.get(main - main % 64 / 2, 0)).unwrap();
        assert!(found.is_some() || main < 64);
    }

    /// Writes batches of every size. The largest come last, so the live revisions then have over 3,000 records.
    fn run_round(&mut self) {
        for batch in BATCH_SIZES {
            for _ in 0..(512 / batch).min(64) {
                self.append_trim_and_read(batch);
            }
        }
    }

    /// Returns the duration of the slowest call or commit, and what it was.
    fn finish(self) -> (Duration, String) {
        self.store.wait_until_idle().unwrap();
        let stats = self.store.stats();
        assert!(stats.records > 3_000, "{stats:?}");
        let commit = *self.slowest_commit.lock();
        self.slowest.max((commit, "a commit".to_owned()))
    }
}

#[test]
fn a_short_flood_does_not_stall() {
    let mut test = LoadTest::new();
    (0..100).for_each(|_| test.run_round());
    let (took, what) = test.finish();
    check_duration(&what, took, STALL_MAX);
}

#[test]
#[ignore = "takes 30 s"]
fn a_long_flood_does_not_stall() {
    let mut test = LoadTest::new();
    while test.clock.monotonic() < Duration::from_secs(30) {
        test.run_round();
    }
    let (took, what) = test.finish();
    assert!(took < STALL_MAX, "{what} took {took:?}");
}
