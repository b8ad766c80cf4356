//! Runs random operations on histories that share engines, and checks each history against its own map of records.

use super::*;
use crate::storage::sled::SledFactory;
use crate::test_settings::short_or_long;
use proptest::prelude::*;
use std::collections::BTreeMap;

#[derive(Debug, Clone)]
enum Step {
    /// Appends one batch. Each revision is given as the value sizes of its records.
    Append(Vec<Vec<usize>>),
    /// Every n-th record in the oldest `percent` of history dies. If `told`, this is reported with `note_dead`.
    /// Otherwise trims have to find out.
    Die {
        every: usize,
        offset: usize,
        percent: i64,
        told: bool,
    },
    Trim {
        percent: i64,
        budget: usize,
    },
    Pin(i64),
    Unpin,
    Settle,
    /// Drops the history and starts a new one.
    Anew,
}

fn sizes() -> impl Strategy<Value = usize> {
    prop_oneof![4 => 0usize..200, 3 => 200usize..3000, 1 => 3000usize..40_000]
}

fn steps() -> impl Strategy<Value = Step> {
    let batch = prop::collection::vec(prop::collection::vec(sizes(), 1..6), 1..12);
    prop_oneof![
        8 => batch.prop_map(Step::Append),
        4 => (1usize..6, 0usize..6, 0i64..=100, any::<bool>())
            .prop_map(|(every, offset, percent, told)| Step::Die { every, offset, percent, told }),
        6 => (0i64..=100, 1usize..400).prop_map(|(percent, budget)| Step::Trim { percent, budget }),
        1 => (0i64..=100).prop_map(Step::Pin),
        1 => Just(Step::Unpin),
        2 => Just(Step::Settle),
        1 => prop::bool::weighted(0.2).prop_map(|anew| if anew { Step::Anew } else { Step::Settle }),
    ]
}

type Make = Arc<dyn Fn() -> Result<Arc<dyn Engine>, Fault> + Send + Sync>;

struct World {
    store: BlockStore,
    records: BTreeMap<Place, Arc<Record>>,
    dead: BTreeSet<Place>,
    untold: Vec<Place>,
    /// The pins, each with the records that were already dead when it was taken.
    pins: Vec<(Pin, BTreeSet<Place>)>,
    main: i64,
}

impl World {
    fn new(make: Make) -> Self {
        let of_store = Arc::clone(&make);
        let rotation = Some(rotation(move || of_store(), 15_000));
        Self::of(BlockStore::new(make().unwrap(), BlockOptions { rotation, ..options() }).unwrap())
    }

    fn of(store: BlockStore) -> Self {
        Self { store, records: BTreeMap::new(), dead: BTreeSet::new(), untold: Vec::new(), pins: Vec::new(), main: 0 }
    }

    fn run(&mut self, step: &Step) {
        match step {
            Step::Append(revisions) => {
                let mut batch = Vec::new();
                for revision in revisions {
                    self.main += 1;
                    batch.extend((0u32..).zip(revision).map(|(sub, bytes)| record(self.main, sub * 2, *bytes)));
                }
                self.records.extend(batch.iter().map(|record| (record.place(), Arc::clone(record))));
                self.store.append(batch).unwrap();
            }
            Step::Die { every, offset, percent, told } => {
                let upto = self.main * percent / 100;
                let old = self.records.keys().copied().filter(|place| place.0 <= upto && !self.dead.contains(place));
                let dying: Vec<_> = old.skip(*offset).step_by(*every).collect();
                for (main, sub) in dying {
                    self.dead.insert((main, sub));
                    if *told {
                        self.store.note_dead(main, sub);
                    } else {
                        self.untold.push((main, sub));
                    }
                }
            }
            Step::Trim { percent, budget } => {
                let dead = &self.dead;
                let keep = |main, sub, _: &Record| !dead.contains(&(main, sub));
                self.store.trim(self.main * percent / 100, &keep, *budget).unwrap();
            }
            Step::Pin(percent) => {
                let pin = self.store.pin(self.main * percent / 100);
                self.pins.push((pin, self.dead.clone()));
            }
            Step::Unpin => drop(self.pins.pop()),
            Step::Settle => self.store.settle().unwrap(),
            Step::Anew => {
                let next = Self::of(self.store.beside());
                *self = next;
            }
        }
    }

    fn is_needed(&self, place: Place) -> bool {
        let pinned = |(pin, dead): &(Pin, BTreeSet<Place>)| place.0 <= pin.main() && !dead.contains(&place);
        !self.dead.contains(&place) || self.pins.iter().any(pinned)
    }

    fn check(&self) {
        for (place, record) in &self.records {
            let found = self.store.get(place.0, place.1).unwrap();
            assert!(found.as_ref().is_none_or(|found| found == record), "{place:?}");
            assert!(found.is_some() || !self.is_needed(*place), "{place:?} was lost");
            assert_eq!(self.store.get(place.0, place.1 + 1).unwrap(), None);
        }
        for from in [0, self.main / 3, self.main] {
            let mut walked = BTreeMap::new();
            let mut next = from;
            loop {
                let part = self.store.walk(next, 7).unwrap();
                let Some(last) = part.last() else { break };
                next = last.main + 1;
                for record in part {
                    assert!(walked.last_key_value().is_none_or(|(last, _)| *last < record.place()));
                    walked.insert(record.place(), Arc::new(record));
                }
            }
            for (place, record) in &walked {
                assert_eq!(self.records.get(place), Some(record));
            }
            for place in self.records.range((from, 0)..).map(|(place, _)| place) {
                assert!(walked.contains_key(place) || !self.is_needed(*place), "{place:?} was skipped");
            }
        }
    }

    /// Checks that, with nothing pinned and everything trimmed, the space used is bounded by the live data.
    fn check_space(&mut self) {
        self.pins.clear();
        // These reports come late, so trims may already have found some of the records.
        for (main, sub) in self.untold.drain(..) {
            self.store.note_dead(main, sub);
        }
        let dead = &self.dead;
        trim_all(&self.store, self.main, &|main, sub, _| !dead.contains(&(main, sub)));
        self.store.settle().unwrap();
        let stats = self.store.stats();
        let needed = self.records.iter().filter(|(place, _)| !dead.contains(*place));
        let needed: usize = needed.map(|(_, record)| record.weight()).sum();
        let bound = 2 * needed + limits::BLOCK_BYTES_TARGET;
        assert!(usize::try_from(stats.bytes).unwrap() <= bound, "{stats:?}, {needed} needed");
        assert!(stats.live_bytes <= stats.bytes && stats.live_records <= stats.records, "{stats:?}");
        self.check();
    }
}

fn play(make: Make, steps: &[(usize, Step)]) {
    let first = World::new(make);
    let mut worlds = [World::of(first.store.beside()), World::of(first.store.beside()), first];
    for (number, (which, step)) in steps.iter().enumerate() {
        worlds[*which].run(step);
        if number % 5 == 0 {
            worlds.iter().for_each(World::check);
        }
    }
    worlds.iter().for_each(World::check);
    worlds.iter_mut().for_each(World::check_space);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(short_or_long(10, 60)))]
    #[test]
    fn in_memory(steps in prop::collection::vec((0usize..3, steps()), 1..90)) {
        play(Arc::new(|| Ok(Arc::new(MemoryEngine::new()) as Arc<dyn Engine>)), &steps);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4))]
    #[test]
    fn in_sled(steps in prop::collection::vec((0usize..3, steps()), 20..60)) {
        let dir = tempfile::tempdir().unwrap();
        let factory = SledFactory::new(dir.path().join("state")).unwrap();
        play(Arc::new(move || Ok(Arc::new(factory.make()?) as Arc<dyn Engine>)), &steps);
    }
}
