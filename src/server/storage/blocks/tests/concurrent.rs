//! Tests of concurrent readers while one thread appends and trims, and engines are replaced.

use super::*;
use std::sync::atomic::{AtomicBool, AtomicI64};

const REVISIONS: i64 = 12_000;

/// Every third revision stays live forever.
fn stays_live(main: i64) -> bool {
    main % 3 == 0
}

fn value_size_for_revision(main: i64) -> usize {
    usize::try_from(main * 37 % 400).unwrap()
}

struct SharedStore {
    store: BlockStore,
    /// The newest appended revision, and the revision up to which history is compacted.
    newest: AtomicI64,
    compacted: AtomicI64,
    done: AtomicBool,
}

impl SharedStore {
    fn assert_lookup_result(&self, place: Place, found: Option<&Record>) {
        let (main, sub) = place;
        match found {
            Some(found) => assert_eq!(*found, *make_record(main, sub, value_size_for_revision(main))),
            // `compacted` is read after the lookup, so a record that is still not compacted must have been there.
            None => {
                assert!(!stays_live(main) && main <= self.compacted.load(Ordering::SeqCst), "{place:?} was not found")
            }
        }
    }

    fn append_and_trim(&self) {
        for main in 1..=REVISIONS {
            self.store
                .append((0..2).map(|sub| make_record(main, sub, value_size_for_revision(main))).collect())
                .unwrap();
            self.newest.store(main, Ordering::SeqCst);
            if main % 50 == 0 {
                let from = self.compacted.load(Ordering::SeqCst);
                let upto = main - 1000;
                self.compacted.store(upto.max(from), Ordering::SeqCst);
                for dead in (from + 1..=upto).filter(|main| !stays_live(*main) && main % 2 == 0) {
                    (0..2).for_each(|sub| self.store.note_dead(dead, sub));
                }
                self.store.trim(upto, &|main, _, _| stays_live(main), 300).unwrap();
            }
            if main % 1000 == 900 {
                // Make sure that blocks reach the engine before they are trimmed, however slow the writer is.
                self.store.wait_until_idle().unwrap();
            }
        }
    }

    fn read_random_records(&self, mut seed: u64) {
        while !self.done.load(Ordering::SeqCst) {
            let newest = self.newest.load(Ordering::SeqCst);
            seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let main = i64::try_from((seed >> 33) % newest.max(1).cast_unsigned()).unwrap() + 1;
            let place = (main, u32::from(seed & 1 == 1));
            if main <= newest {
                let found = self.store.get(place.0, place.1).unwrap();
                self.assert_lookup_result(place, found.as_deref());
            }
        }
    }

    fn walk_and_check_records(&self) {
        let mut next = 1;
        let mut rounds = 0;
        while !self.done.load(Ordering::SeqCst) || rounds == 0 {
            let newest = self.newest.load(Ordering::SeqCst);
            let run = self.store.walk(next, 100).unwrap();
            for record in &run {
                self.assert_lookup_result(record.place(), Some(record));
            }
            let last = run.last().map_or(newest, |record| record.main);
            assert!(run.last().is_none_or(|record| record.sub == 1), "the last revision is whole");
            let seen: BTreeSet<Place> = run.iter().map(|record| record.place()).collect();
            for place in (next..=last.min(newest)).flat_map(|main| [(main, 0), (main, 1)]) {
                if !seen.contains(&place) {
                    self.assert_lookup_result(place, None);
                }
            }
            next = if run.is_empty() { 1 } else { last + 1 };
            rounds += i32::from(run.is_empty());
        }
    }
}

#[test]
fn readers_never_see_a_wrong_or_missing_record() {
    let factory = || Ok(Arc::new(MemoryEngine::new()) as Arc<dyn Engine>);
    let rotation = Some(small_rotation_policy(factory, 100_000));
    let store = BlockStore::new(factory().unwrap(), BlockOptions { rotation, ..default_options() }).unwrap();
    let world =
        SharedStore { store, newest: AtomicI64::new(0), compacted: AtomicI64::new(0), done: AtomicBool::new(false) };
    std::thread::scope(|scope| {
        let world = &world;
        let readers = [
            scope.spawn(|| world.read_random_records(1)),
            scope.spawn(|| world.read_random_records(2)),
            scope.spawn(|| world.walk_and_check_records()),
        ];
        let writer = scope.spawn(|| world.append_and_trim());
        let wrote = writer.join();
        world.done.store(true, Ordering::SeqCst);
        for reader in readers {
            reader.join().unwrap();
        }
        wrote.unwrap();
    });
    world.store.wait_until_idle().unwrap();
    let stats = world.store.stats();
    assert!(stats.engines_begun > stats.engines, "engines went meanwhile: {stats:?}");
    for main in (1..=REVISIONS).filter(|main| stays_live(*main)) {
        world.assert_lookup_result((main, 1), world.store.get(main, 1).unwrap().as_deref());
    }
}
