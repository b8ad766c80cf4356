//! Runs random operations on histories that share engines, and checks each history against its own map of records.

use super::*;
use crate::sled::SledFactory;
use proptest::prelude::*;
use std::collections::BTreeMap;
use tenure_test_support::settings::short_or_long;

#[derive(Debug, Clone)]
enum Step {
    /// Appends one batch. Each revision is given as the value sizes of its records.
    Append(Vec<Vec<usize>>),
    /// Every n-th record in the oldest `percent` of history dies. If `is_reported`, this is reported with `note_dead`.
    /// Otherwise trims have to find out.
    KillRecords {
        every: usize,
        offset: usize,
        percent: i64,
        is_reported: bool,
    },
    Trim {
        percent: i64,
        budget: usize,
    },
    Pin(i64),
    Unpin,
    WaitUntilIdle,
    /// Drops the history and starts a new one.
    ReplaceHistory,
}

fn arbitrary_value_size() -> impl Strategy<Value = usize> {
    prop_oneof![4 => 0usize..200, 3 => 200usize..3000, 1 => 3000usize..40_000]
}

fn arbitrary_step() -> impl Strategy<Value = Step> {
    let batch = prop::collection::vec(prop::collection::vec(arbitrary_value_size(), 1..6), 1..12);
    prop_oneof![
        8 => batch.prop_map(Step::Append),
        4 => (1usize..6, 0usize..6, 0i64..=100, any::<bool>())
            .prop_map(|(every, offset, percent, told)| Step::KillRecords { every, offset, percent, is_reported: told }),
        6 => (0i64..=100, 1usize..400).prop_map(|(percent, budget)| Step::Trim { percent, budget }),
        1 => (0i64..=100).prop_map(Step::Pin),
        1 => Just(Step::Unpin),
        2 => Just(Step::WaitUntilIdle),
        1 => prop::bool::weighted(0.2).prop_map(|anew| if anew { Step::ReplaceHistory } else { Step::WaitUntilIdle }),
    ]
}

type EngineFactory = Arc<dyn Fn() -> Result<Arc<dyn Engine>, Fault> + Send + Sync>;

struct ModelledStore {
    store: BlockStore,
    records: BTreeMap<Place, Arc<Record>>,
    dead: BTreeSet<Place>,
    unreported_dead: Vec<Place>,
    /// The pins, each with the records that were already dead when it was taken.
    pins: Vec<(Pin, BTreeSet<Place>)>,
    main: i64,
}

impl ModelledStore {
    fn new(make: EngineFactory) -> Self {
        let of_store = Arc::clone(&make);
        let rotation = Some(small_rotation_policy(move || of_store(), 15_000));
        Self::from_store(BlockStore::new(make().unwrap(), BlockOptions { rotation, ..default_options() }).unwrap())
    }

    fn from_store(store: BlockStore) -> Self {
        Self {
            store,
            records: BTreeMap::new(),
            dead: BTreeSet::new(),
            unreported_dead: Vec::new(),
            pins: Vec::new(),
            main: 0,
        }
    }

    fn apply_step(&mut self, step: &Step) {
        match step {
            Step::Append(revisions) => {
                let mut batch = Vec::new();
                for revision in revisions {
                    self.main += 1;
                    batch.extend((0u32..).zip(revision).map(|(sub, bytes)| make_record(self.main, sub * 2, *bytes)));
                }
                self.records.extend(batch.iter().map(|record| (record.place(), Arc::clone(record))));
                self.store.append(batch).unwrap();
            }
            Step::KillRecords { every, offset, percent, is_reported: told } => {
                let upto = self.main * percent / 100;
                let old = self.records.keys().copied().filter(|place| place.0 <= upto && !self.dead.contains(place));
                let dying: Vec<_> = old.skip(*offset).step_by(*every).collect();
                for (main, sub) in dying {
                    self.dead.insert((main, sub));
                    if *told {
                        self.store.note_dead(main, sub);
                    } else {
                        self.unreported_dead.push((main, sub));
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
            Step::WaitUntilIdle => self.store.wait_until_idle().unwrap(),
            Step::ReplaceHistory => {
                let next = Self::from_store(self.store.new_sibling());
                *self = next;
            }
        }
    }

    fn must_be_readable(&self, place: Place) -> bool {
        let pinned = |(pin, dead): &(Pin, BTreeSet<Place>)| place.0 <= pin.revision() && !dead.contains(&place);
        !self.dead.contains(&place) || self.pins.iter().any(pinned)
    }

    fn assert_matches_model(&self) {
        for (place, record) in &self.records {
            let found = self.store.get(place.0, place.1).unwrap();
            assert!(found.as_ref().is_none_or(|found| found == record), "{place:?}");
            assert!(found.is_some() || !self.must_be_readable(*place), "{place:?} was lost");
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
                assert!(walked.contains_key(place) || !self.must_be_readable(*place), "{place:?} was skipped");
            }
        }
    }

    /// Checks that, with nothing pinned and everything trimmed, the space used is bounded by the live data.
    fn assert_space_is_bounded(&mut self) {
        self.pins.clear();
        // These reports come late, so trims may already have found some of the records.
        for (main, sub) in self.unreported_dead.drain(..) {
            self.store.note_dead(main, sub);
        }
        let dead = &self.dead;
        trim_until_done(&self.store, self.main, &|main, sub, _| !dead.contains(&(main, sub)));
        self.store.wait_until_idle().unwrap();
        let stats = self.store.stats();
        let needed = self.records.iter().filter(|(place, _)| !dead.contains(*place));
        let needed: usize = needed.map(|(_, record)| record.approximate_size()).sum();
        let bound = 2 * needed + limits::BLOCK_BYTES_TARGET;
        assert!(usize::try_from(stats.bytes).unwrap() <= bound, "{stats:?}, {needed} needed");
        assert!(stats.live_bytes <= stats.bytes && stats.live_records <= stats.records, "{stats:?}");
        self.assert_matches_model();
    }
}

fn run_steps_against_model(make: EngineFactory, steps: &[(usize, Step)]) {
    let first = ModelledStore::new(make);
    let mut worlds = [
        ModelledStore::from_store(first.store.new_sibling()),
        ModelledStore::from_store(first.store.new_sibling()),
        first,
    ];
    for (number, (which, step)) in steps.iter().enumerate() {
        worlds[*which].apply_step(step);
        if number % 5 == 0 {
            worlds.iter().for_each(ModelledStore::assert_matches_model);
        }
    }
    worlds.iter().for_each(ModelledStore::assert_matches_model);
    worlds.iter_mut().for_each(ModelledStore::assert_space_is_bounded);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(short_or_long(10, 60)))]
    #[test]
    fn store_matches_model_on_memory_engine(steps in prop::collection::vec((0usize..3, arbitrary_step()), 1..90)) {
        run_steps_against_model(Arc::new(|| Ok(Arc::new(MemoryEngine::new()) as Arc<dyn Engine>)), &steps);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4))]
    #[test]
    fn store_matches_model_on_sled_engine(steps in prop::collection::vec((0usize..3, arbitrary_step()), 20..60)) {
        let dir = tempfile::tempdir().unwrap();
        let factory = SledFactory::new(dir.path().join("state")).unwrap();
        run_steps_against_model(Arc::new(move || Ok(Arc::new(factory.create_engine()?) as Arc<dyn Engine>)), &steps);
    }
}
