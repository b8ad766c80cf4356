//! Tests with engines that fail, stall, or lose or corrupt blocks.

use super::*;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

/// Returns a store that sends its faults to a channel instead of ending the process.
pub(super) fn store_with_fault_channel(engine: Arc<dyn Engine>) -> (BlockStore, Receiver<Fault>) {
    let (tell, told) = sync_channel(99);
    let fatal: Fatal = Arc::new(move |fault: &Fault| tell.send(fault.clone()).unwrap());
    let options = BlockOptions { pending_bytes_max: 100_000, ..BlockOptions::new(fatal) };
    (BlockStore::new(engine, options).unwrap(), told)
}

#[derive(Debug, Clone, Copy)]
enum FailureMode {
    ReturnError,
    BreakInvariant,
    Panic,
}

/// An engine that breaks after a given number of commits.
#[derive(Debug)]
struct FailingEngine {
    engine: MemoryEngine,
    commits_left: AtomicU64,
    how: FailureMode,
}

impl Engine for FailingEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.engine.get(key)
    }
    fn commit(&self, batch: EngineBatch) -> Result<(), Fault> {
        let left = self.commits_left.load(Ordering::Relaxed);
        if left == 0 {
            match self.how {
                FailureMode::ReturnError => return Err(Fault::io("commit", &std::io::Error::other("EIO"))),
                FailureMode::BreakInvariant => return Err(Fault::Invariant("a bug in the engine".into())),
                FailureMode::Panic => panic!("a bug in the engine"),
            }
        }
        self.commits_left.store(left - 1, Ordering::Relaxed);
        self.engine.commit(batch)
    }
    fn disk_bytes(&self) -> Result<u64, Fault> {
        self.engine.disk_bytes()
    }
}

#[test]
fn bug_in_a_commit_fails_the_store_and_wakes_blocked_appends() {
    for how in [FailureMode::BreakInvariant, FailureMode::Panic] {
        let engine = FailingEngine { engine: MemoryEngine::new(), commits_left: AtomicU64::new(3), how };
        let (store, told) = store_with_fault_channel(Arc::new(engine));
        // This is far more than may be pending, so the last appends can only return because the store failed.
        let refused = (1..=5000).find_map(|main| store.append(vec![make_record(main, 0, 1000)]).err()).unwrap();
        let fault = told.recv().unwrap();
        assert_eq!(refused.to_string(), fault.to_string());
        assert!(store.wait_until_idle().is_err() && store.get(1, 0).is_err() && store.walk(1, 1).is_err());
        assert!(store.trim(9, &|_, _, _| true, 9).is_err());
        store.close();
        assert!(told.try_recv().is_err(), "told once");
    }
}

/// Appends far more than may be pending while nothing can be written, calls `mend`, and waits until all is written.
fn assert_blocks_wait_in_memory(engine: Arc<dyn Engine>, options: BlockOptions, mend: impl FnOnce()) {
    let store = BlockStore::new(engine, BlockOptions { pending_bytes_max: 100_000, ..options }).unwrap();
    store.allow_overfull_queue();
    let assert_readable =
        || (1..=2000).for_each(|main| assert_eq!(store.get(main, 0).unwrap(), Some(make_record(main, 0, 1000))));
    (1..=2000).for_each(|main| store.append(vec![make_record(main, 0, 1000)]).unwrap());
    assert!(store.wait_until_idle().is_err() && store.find_write_failure().is_some());
    assert_readable();
    mend();
    // Each call returns at once until the writer's next attempt.
    while store.wait_until_idle().is_err() {
        std::thread::yield_now();
    }
    assert_eq!(store.stats().pending_bytes, 0);
    assert_readable();
}

fn options_that_abort_on_a_fault() -> BlockOptions {
    BlockOptions::new(Arc::new(|_| std::process::abort()))
}

#[test]
fn scratch_store_returns_the_write_error_once_its_queue_is_full() {
    let engine =
        FailingEngine { engine: MemoryEngine::new(), commits_left: AtomicU64::new(0), how: FailureMode::ReturnError };
    let (store, told) = store_with_fault_channel(Arc::new(engine));
    let refused = (1..=200).find_map(|main| store.append(vec![make_record(main, 0, 1000)]).err());
    assert!(matches!(refused, Some(Fault::Io { .. })), "{refused:?}");
    assert_eq!(store.get(1, 0).unwrap(), Some(make_record(1, 0, 1000)));
    assert!(told.try_recv().is_err(), "the process goes on");
}

#[test]
fn failed_commit_keeps_blocks_in_memory_until_a_new_engine_takes_them() {
    let broken =
        FailingEngine { engine: MemoryEngine::new(), commits_left: AtomicU64::new(3), how: FailureMode::ReturnError };
    let engines_left = Arc::new(AtomicU64::new(0));
    let left = Arc::clone(&engines_left);
    let rotation = Rotation::new(Arc::new(move || match left.swap(0, Ordering::Relaxed) {
        0 => Err(Fault::io("open", &std::io::ErrorKind::StorageFull.into())),
        _ => Ok(Arc::new(MemoryEngine::new())),
    }));
    let options = BlockOptions { rotation: Some(rotation), ..options_that_abort_on_a_fault() };
    assert_blocks_wait_in_memory(Arc::new(broken), options, || engines_left.store(1, Ordering::Relaxed));
}

#[test]
fn blocks_leave_the_last_disk_space_to_the_next_snapshot() {
    let spare_bytes = Arc::new(AtomicU64::new(500_000));
    let spare = Arc::clone(&spare_bytes);
    let measure_spare_bytes = Arc::new(move || spare.load(Ordering::Relaxed));
    let options = BlockOptions { measure_spare_bytes, ..options_that_abort_on_a_fault() };
    assert_blocks_wait_in_memory(Arc::new(MemoryEngine::new()), options, || {
        spare_bytes.store(5_000_000, Ordering::Relaxed)
    });
}

fn store_with_written_records(main_max: i64) -> (Arc<MemoryEngine>, BlockStore, Receiver<Fault>) {
    let engine = Arc::new(MemoryEngine::new());
    let (store, told) = store_with_fault_channel(Arc::clone(&engine) as Arc<dyn Engine>);
    for main in 1..=main_max {
        store.append(vec![make_record(main, 0, 1000)]).unwrap();
    }
    store.wait_until_idle().unwrap();
    (engine, store, told)
}

#[track_caller]
fn assert_only_one_block_has_failed(store: &BlockStore, told: &Receiver<Fault>) {
    assert!(told.try_recv().is_err(), "the process goes on");
    assert_eq!(store.count_damaged_blocks(), 1);
    assert_eq!(store.get(50, 0).unwrap(), Some(make_record(50, 0, 1000)));
}

#[test]
fn a_lost_block_is_a_fault_and_not_a_missing_record() {
    let (engine, store, told) = store_with_written_records(100);
    engine.simulate_lost_entry(&engine_key(1));
    assert!(store.get(1, 0).unwrap_err().to_string().contains("missing"));
    assert_only_one_block_has_failed(&store, &told);
}

#[test]
fn a_damaged_or_misplaced_block_is_a_fault() {
    let (engine, store, told) = store_with_written_records(100);
    let key = engine_key(1);
    let mut damaged = engine.get(&key).unwrap().unwrap().to_vec();
    damaged[5000] ^= 4;
    engine.commit(vec![(key, damaged.into())]).unwrap();
    assert!(store.walk(1, 100).unwrap_err().to_string().contains("checksum"));
    assert_only_one_block_has_failed(&store, &told);

    let (engine, store, told) = store_with_written_records(100);
    engine.commit(vec![(engine_key(1), engine.get(&engine_key(2)).unwrap().unwrap())]).unwrap();
    assert!(store.trim(100, &|_, _, _| false, 1000).unwrap_err().to_string().contains("another block"));
    assert_only_one_block_has_failed(&store, &told);
}

/// An engine whose every commit waits for a token.
#[derive(Debug)]
struct GatedEngine {
    engine: MemoryEngine,
    tokens: Mutex<Receiver<()>>,
}

impl Engine for GatedEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.engine.get(key)
    }
    fn commit(&self, batch: EngineBatch) -> Result<(), Fault> {
        // Once the sender is dropped, commits no longer wait.
        self.tokens.lock().recv().ok();
        self.engine.commit(batch)
    }
    fn disk_bytes(&self) -> Result<u64, Fault> {
        self.engine.disk_bytes()
    }
}

fn store_with_gated_commits() -> (BlockStore, SyncSender<()>) {
    let (open, tokens) = sync_channel(1000);
    let engine = GatedEngine { engine: MemoryEngine::new(), tokens: Mutex::new(tokens) };
    let options = BlockOptions { pending_bytes_max: 200_000, ..default_options() };
    (BlockStore::new(Arc::new(engine), options).unwrap(), open)
}

#[test]
fn appends_wait_for_a_slow_engine_and_memory_stays_bounded() {
    let (store, open) = store_with_gated_commits();
    let worst = AtomicU64::new(0);
    std::thread::scope(|scope| {
        let appends = scope.spawn(|| {
            for main in 1..=3000 {
                store.append(vec![make_record(main, 0, 1000)]).unwrap();
                worst.fetch_max(store.stats().pending_bytes, Ordering::Relaxed);
            }
        });
        // Writing 3 MB in commits of at most about 270 KB needs at least this many tokens.
        for _ in 0..9 {
            open.send(()).unwrap();
        }
        drop(open);
        appends.join().unwrap();
    });
    store.wait_until_idle().unwrap();
    let worst = worst.load(Ordering::Relaxed);
    assert!((100_000..220_000).contains(&worst), "{worst}");
    assert!((1..=3000).all(|main| store.get(main, 0).unwrap() == Some(make_record(main, 0, 1000))));
}

#[test]
fn stalled_engine_does_not_block_reads_or_trims_of_pending_blocks() {
    let (store, open) = store_with_gated_commits();
    for main in 1..=150 {
        store.append(vec![make_record(main, 0, 1000)]).unwrap();
    }
    assert_eq!(store.get(1, 0).unwrap(), Some(make_record(1, 0, 1000)));
    assert_eq!(store.walk(1, usize::MAX).unwrap().len(), 150);
    let progress = store.trim(100, &|main, _, _| main % 9 == 0, usize::MAX).unwrap();
    assert!(progress.removed > 70, "{progress:?}");
    assert_eq!(store.get(9, 0).unwrap(), Some(make_record(9, 0, 1000)));
    assert_eq!(store.get(10, 0).unwrap(), None);
    drop(open);
    store.wait_until_idle().unwrap();
    assert_eq!(store.get(9, 0).unwrap(), Some(make_record(9, 0, 1000)));
    assert_eq!(store.get(10, 0).unwrap(), None);
}

#[test]
fn a_full_queue_postpones_a_trim() {
    let (store, open) = store_with_gated_commits();
    for main in 1..=250 {
        if store.stats().pending_bytes < 200_000 {
            store.append(vec![make_record(main, 0, 1000)]).unwrap();
        }
    }
    let progress = store.trim(100, &|_, _, _| false, usize::MAX).unwrap();
    assert_eq!(progress, TrimProgress { more: true, ..TrimProgress::default() });
    drop(open);
}
