//! Tests that change the store exactly between two steps of a reader or the writer.

use super::*;
use std::collections::VecDeque;

type Hook = Box<dyn FnOnce() + Send>;

/// Callbacks to run just before an engine's next calls, one per call.
#[derive(Default)]
struct Hooks {
    before_get: Mutex<VecDeque<Hook>>,
    before_commit: Mutex<VecDeque<Hook>>,
}

fn run_next_hook(hooks: &Mutex<VecDeque<Hook>>) {
    let hook = hooks.lock().pop_front();
    if let Some(hook) = hook {
        hook();
    }
}

struct HookedEngine {
    engine: MemoryEngine,
    hooks: Arc<Hooks>,
}

impl Debug for HookedEngine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hooked")
    }
}

impl Engine for HookedEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        run_next_hook(&self.hooks.before_get);
        self.engine.get(key)
    }
    fn commit(&self, batch: EngineBatch) -> Result<(), Fault> {
        run_next_hook(&self.hooks.before_commit);
        self.engine.commit(batch)
    }
    fn disk_bytes(&self) -> Result<u64, Fault> {
        self.engine.disk_bytes()
    }
}

fn hooked_store(full: Option<u64>) -> (Arc<BlockStore>, Arc<Hooks>) {
    let hooks = Arc::new(Hooks::default());
    let of_factory = Arc::clone(&hooks);
    let make = move || {
        let engine = HookedEngine { engine: MemoryEngine::new(), hooks: Arc::clone(&of_factory) };
        Ok(Arc::new(engine) as Arc<dyn Engine>)
    };
    let first = make().unwrap();
    let rotation = full.map(|full| small_rotation_policy(make, full));
    (Arc::new(BlockStore::new(first, BlockOptions { rotation, ..default_options() }).unwrap()), hooks)
}

fn append_revisions(store: &BlockStore, mains: i64) {
    for main in 1..=mains {
        store.append(vec![make_record(main, 0, 1000)]).unwrap();
    }
}

fn survives_trim(main: i64, _: u32, _: &Record) -> bool {
    main % 9 == 1
}

/// Merges the first blocks into one that starts at the same position as the first did.
fn trim_and_merge_first_blocks(store: &BlockStore) {
    (1..=60).filter(|main| main % 9 != 1).for_each(|main| store.note_dead(main, 0));
    let progress = store.trim(60, &survives_trim, usize::MAX).unwrap();
    assert!(progress.removed > 40, "{progress:?}");
}

#[test]
fn block_replaced_between_lookup_and_read_stays_readable() {
    for main in [1, 10, 19, 46] {
        let (store, hooks) = hooked_store(None);
        append_revisions(&store, 100);
        store.wait_until_idle().unwrap();
        let of_hook = Arc::clone(&store);
        hooks.before_get.lock().push_back(Box::new(move || {
            trim_and_merge_first_blocks(&of_hook);
            of_hook.wait_until_idle().unwrap();
        }));
        assert_eq!(store.get(main, 0).unwrap(), Some(make_record(main, 0, 1000)));
        assert!(hooks.before_get.lock().is_empty(), "the block was replaced meanwhile");
    }
}

#[test]
fn walk_misses_no_record_when_blocks_are_replaced_concurrently() {
    let (store, hooks) = hooked_store(None);
    append_revisions(&store, 100);
    store.wait_until_idle().unwrap();
    let of_hook = Arc::clone(&store);
    hooks.before_get.lock().push_back(Box::new(|| ()));
    hooks.before_get.lock().push_back(Box::new(move || {
        trim_and_merge_first_blocks(&of_hook);
        of_hook.wait_until_idle().unwrap();
    }));
    let walked: BTreeSet<i64> = store.walk(1, usize::MAX).unwrap().iter().map(|record| record.main).collect();
    assert!(hooks.before_get.lock().is_empty());
    assert!((1..=60).filter(|main| main % 9 == 1).chain(61..=100).all(|main| walked.contains(&main)), "{walked:?}");
}

#[test]
fn a_block_replaced_while_it_is_copied_to_a_new_engine_stays_readable() {
    let (store, hooks) = hooked_store(Some(50_000));
    let (of_copy, of_write) = (Arc::clone(&store), Arc::clone(&store));
    let of_copy_hooks = Arc::clone(&hooks);
    // Only the copy reads from the engine, so the first read is of the first block to be copied.
    hooks.before_get.lock().push_back(Box::new(move || {
        trim_and_merge_first_blocks(&of_copy);
        let mut before_commit = of_copy_hooks.before_commit.lock();
        // The next commit writes the copy, and the one after that the merged block.
        before_commit.push_back(Box::new(|| ()));
        before_commit.push_back(Box::new(move || {
            for main in (1..=60).filter(|main| main % 9 == 1) {
                assert_eq!(of_write.get(main, 0).unwrap(), Some(make_record(main, 0, 1000)));
            }
        }));
    }));
    for main in 1..=500 {
        store.append(vec![make_record(main, 0, 1000)]).unwrap();
        if main % 50 == 0 {
            // Here a single commit could hold more than a full engine.
            store.wait_until_idle().unwrap();
        }
    }
    assert_eq!((hooks.before_get.lock().len(), hooks.before_commit.lock().len()), (0, 0), "{:?}", store.stats());
    assert!(store.stats().engines_begun > store.stats().engines);
    for main in (1..=60).filter(|main| main % 9 == 1).chain(61..=500) {
        assert_eq!(store.get(main, 0).unwrap(), Some(make_record(main, 0, 1000)));
    }
}

#[test]
fn a_block_replaced_while_it_is_written_stays_readable() {
    let (store, hooks) = hooked_store(None);
    let (filled, wait) = std::sync::mpsc::sync_channel(1);
    let (of_first, of_second) = (Arc::clone(&store), Arc::clone(&store));
    hooks.before_commit.lock().push_back(Box::new(move || {
        wait.recv().unwrap();
        trim_and_merge_first_blocks(&of_first);
    }));
    hooks.before_commit.lock().push_back(Box::new(move || {
        for main in (1..=60).filter(|main| main % 9 == 1).chain(61..=100) {
            assert_eq!(of_second.get(main, 0).unwrap(), Some(make_record(main, 0, 1000)));
        }
    }));
    append_revisions(&store, 100);
    filled.send(()).unwrap();
    store.wait_until_idle().unwrap();
    assert!(hooks.before_commit.lock().is_empty());
    for main in (1..=60).filter(|main| main % 9 == 1).chain(61..=100) {
        assert_eq!(store.get(main, 0).unwrap(), Some(make_record(main, 0, 1000)));
    }
}

#[test]
fn history_can_be_dropped_while_its_blocks_are_copied() {
    let (store, hooks) = hooked_store(Some(50_000));
    let ending = store.new_sibling();
    append_revisions(&ending, 20);
    hooks.before_get.lock().push_back(Box::new(move || drop(ending)));
    let mut main = 0;
    while !hooks.before_get.lock().is_empty() {
        main += 1;
        store.append(vec![make_record(main, 0, 1000)]).unwrap();
        (1..=main).for_each(|main| store.note_dead(main, 0));
        store.trim(main, &|_, _, _| false, usize::MAX).unwrap();
    }
    store.wait_until_idle().unwrap();
    store.append(vec![make_record(main + 1, 0, 1000)]).unwrap();
    assert_eq!(store.get(main + 1, 0).unwrap(), Some(make_record(main + 1, 0, 1000)));
}
