//! Opens the on-disk state: the log, the snapshots, and the storage engine that holds the history.

use super::identity::DataDir;
use crate::error::{NodeError, io_error};
use crate::fatal;
use crate::tasks::disk_watch;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tenure_env::{Clock, sync_then_pause, yield_if_background};
use tenure_model::Fault;
use tenure_model::limits::memory_shares::GroupShares;
use tenure_raft::{DiskStall, NewStore, open_log};
use tenure_storage::Fatal;
use tenure_storage::blocks::{BlockOptions, BlockStore, CommitWrapper, Rotation};
use tenure_storage::encryption::{EncryptedEngine, Keyring};
use tenure_storage::engine::{Engine, MissingEngine};
use tenure_storage::realdisk::RealDisk;
use tenure_storage::sled::SledFactory;
use tenure_storage::snapshot::{SnapshotStore, YieldHooks};
use tenure_storage::wal::{Observer, Recovered, Wal, WalOptions};
use tenure_storage::watched::{HangHandler, WatchdogEngine};
use tenure_telemetry::Metrics;

/// A small disk holds at least this many log segments, and this many full engines.
const SEGMENTS_PER_DISK: u64 = 32;
const ENGINES_PER_DISK: u64 = 16;

type NewEngine = Arc<dyn Fn() -> Result<Arc<dyn Engine>, Fault> + Send + Sync>;

pub(crate) struct Stores {
    pub(crate) wal: Wal,
    pub(crate) recovered: Recovered,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) new_store: NewStore,
}

pub(crate) fn open(
    data: &DataDir,
    buffers: GroupShares,
    clock: &Arc<dyn Clock>,
    metrics: &Metrics,
    stall: &DiskStall,
) -> Result<Stores, NodeError> {
    let fatal = fatal::build_fault_handler();
    let disk = Arc::new(RealDisk);
    let space =
        disk_watch::read_disk_space(&data.root).map_err(io_error(format!("measure {}", data.root.display()), ""))?;
    let segment_bytes = disk_watch::scale_to_disk(space, buffers.log_segment_bytes, SEGMENTS_PER_DISK);
    // This wipes `state/`. It comes first, because on a full disk the log needs that space.
    let engines = SledFactory::new(data.state())?.with_cache_bytes(buffers.engine_cache_bytes);
    let options = WalOptions {
        segment_bytes,
        cache_bytes: buffers.log_cache_bytes,
        observer: Arc::new(LogWriteTimer {
            clock: Arc::clone(clock),
            metrics: metrics.clone(),
            stall: stall.clone(),
            started_at: Mutex::new(None),
        }),
        keys: data.keyring.clone(),
        ..WalOptions::new(data.wal(), Arc::clone(&fatal))
    };
    let snapshots = SnapshotStore::open_with_hooks(
        data.snapshot_disk(),
        data.snapshot(),
        YieldHooks { give_way: yield_if_background, take_turns: sync_then_pause },
    )?;
    let (wal, recovered) = std::thread::scope(|scope| {
        // Verify the newest snapshot in parallel. The store caches the result, including damage, for when the state is
        // loaded.
        scope.spawn(|| drop(snapshots.newest_loadable()));
        open_log(disk, options, &snapshots)
    })?;
    let root = data.root.clone();
    let measure_free_bytes = move || disk_watch::read_disk_space(&root).map_or(u64::MAX, |space| space.free);
    let mut rotation =
        Rotation::new(build_engine_factory(engines, data.keyring.clone(), stall.clone(), snapshots.clone()));
    rotation.full_bytes_min = disk_watch::scale_to_disk(space, rotation.full_bytes_min, ENGINES_PER_DISK);
    let options = BlockOptions {
        around_commit: build_commit_timer(Arc::clone(clock), metrics),
        pending_bytes_max: buffers.write_behind_bytes,
        measure_spare_bytes: Arc::new(move || measure_free_bytes().saturating_sub(segment_bytes)),
        ..BlockOptions::new(ignore_faults_once_closed(snapshots.clone(), fatal))
    };
    let new_store = build_store_factory(rotation, options);
    Ok(Stores { wal, recovered, snapshots, new_store })
}

/// Opens the log, runs `work`, and closes the log again. Raft must not be running on this directory.
pub(crate) fn with_offline_log<T>(data: &DataDir, work: impl FnOnce(&Wal) -> Result<T, Fault>) -> Result<T, Fault> {
    // Every fault is also returned to the caller.
    let told = Arc::new(|fault: &Fault| tracing::debug!(%fault, "storage fault while using the log offline"));
    let opened =
        Wal::open(Arc::new(RealDisk), WalOptions { keys: data.keyring.clone(), ..WalOptions::new(data.wal(), told) });
    let (wal, _) = opened.map_err(|error| Fault::corrupt("the log", error.to_string()))?;
    let result = work(&wal);
    wal.close();
    result
}

fn build_engine_factory(engines: SledFactory, keys: Keyring, stall: DiskStall, snapshots: SnapshotStore) -> NewEngine {
    let fatal = fatal::build_fault_handler();
    let on_hang: HangHandler = Arc::new(move |hung_for| stall.report_engine_hang(hung_for));
    Arc::new(move || {
        // A new engine would bring back the directory of a replica that was removed.
        if snapshots.is_closed() {
            return Err(Fault::Invariant("the replica was removed".into()));
        }
        let engine = WatchdogEngine::with_hang_handler(engines.create_engine()?, fatal.clone(), on_hang.clone())?;
        Ok(EncryptedEngine::wrap(Arc::new(engine), &keys))
    })
}

fn build_commit_timer(clock: Arc<dyn Clock>, metrics: &Metrics) -> CommitWrapper {
    let times = metrics.engine_commit.clone();
    Arc::new(move |commit| {
        let begun = clock.monotonic();
        commit();
        times.observe(clock.monotonic().saturating_sub(begun).as_secs_f64());
    })
}

/// Returns a factory for stores, each with a fresh engine. On a full disk, a store gets its first engine later.
fn build_store_factory(rotation: Rotation, options: BlockOptions) -> NewStore {
    Arc::new(move || {
        let engine = match (rotation.factory)() {
            Err(fault @ Fault::Io { .. }) => Arc::new(MissingEngine(fault)),
            engine => engine?,
        };
        Ok(Arc::new(BlockStore::new(engine, BlockOptions { rotation: Some(rotation.clone()), ..options.clone() })?))
    })
}

/// Wraps `fatal` so that it only logs once `snapshots` is closed, which happens only when the replica is removed.
///
/// A removal closes just the state machine's current block store. Others may still be open, such as one that a snapshot
/// has replaced. They fail once the directory is deleted, and that must not end the member.
fn ignore_faults_once_closed(snapshots: SnapshotStore, fatal: Fatal) -> Fatal {
    Arc::new(move |fault| {
        if snapshots.is_closed() {
            tracing::warn!(%fault, "ignoring a storage fault, because its replica was removed");
        } else {
            fatal(fault);
        }
    })
}

/// Times the log's writes and syncs: `storage` itself has no clock.
#[derive(Debug)]
struct LogWriteTimer {
    clock: Arc<dyn Clock>,
    metrics: Metrics,
    stall: DiskStall,
    started_at: Mutex<Option<Duration>>,
}

impl Observer for LogWriteTimer {
    fn started(&self) {
        self.stall.write_began();
        *self.started_at.lock() = Some(self.clock.monotonic());
    }

    fn finished(&self, bytes: usize) {
        self.stall.write_ended();
        // The time includes `write`, where a frozen or throttled disk blocks. File maintenance reports 0 bytes and is
        // not a flush.
        if let Some(begun) = self.started_at.lock().take().filter(|_| bytes > 0) {
            self.metrics.wal_fsync.observe(self.clock.monotonic().saturating_sub(begun).as_secs_f64());
        }
        self.metrics.wal_bytes.inc_by(u64::try_from(bytes).unwrap_or(u64::MAX));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tenure_env::SystemClock;
    use tenure_model::Stamp;
    use tenure_model::limits::BLOCK_BYTES_TARGET;
    use tenure_model::limits::memory_shares::MemoryShares;
    use tenure_storage::record::{Record, RecordKind};
    use tenure_telemetry::Registry;

    /// If this fails, the fault handler ends the test's process with exit code 74.
    #[test]
    fn block_store_of_a_removed_replica_fails_without_ending_the_process() {
        let root = tempfile::tempdir().unwrap();
        let data = DataDir::open(&root.path().join("1")).unwrap();
        let clock: Arc<dyn Clock> = Arc::new(SystemClock::new());
        let stall = DiskStall::new(clock.clone(), Duration::from_secs(1), None);
        let (buffers, metrics) = (MemoryShares::default().other_groups, Metrics::new(&mut Registry::default()));
        let stores = open(&data, buffers, &clock, &metrics, &stall).unwrap();
        let blocks = (stores.new_store)().unwrap();
        stores.wal.close();
        stores.snapshots.close();
        std::fs::remove_dir_all(&data.root).unwrap();

        let build_record = |main| Record {
            main,
            sub: 0,
            kind: RecordKind::Put,
            create_revision: 2,
            version: main - 1,
            lease: 0,
            content_type: None,
            key: "k".into(),
            value: vec![1; BLOCK_BYTES_TARGET].into(),
            stamp: Stamp::default(),
        };
        blocks.append((2..6).map(build_record).map(Arc::new).collect()).unwrap();
        assert!(blocks.wait_until_idle().is_err());
        // `close` joins the writer thread, so the fault handler has run before the test ends.
        blocks.close();
    }
}
