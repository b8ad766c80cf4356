//! The history engine backed by sled 0.34.7. This is the only file that uses sled.
//!
//! Invariants: a database always starts empty, its directory is removed when it is dropped, and nothing relies on what
//! sled leaves on disk. It must not know what the entries mean.

use super::disk::{Disk as _, SYNC_STEP_BYTES, remove_incrementally};
use super::engine::{Engine, EngineBatch};
use super::realdisk::RealDisk;
use bytes::Bytes;
use std::fs::File;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use tenure_model::{Fault, limits};

/// sled's segment size. A file grows one segment at a time and keeps segments that are at least half full. With this
/// size, a file takes about 1.8 times its content from 24 MiB on. With 8 MiB it takes three times at first. A tree node
/// larger than a quarter of a segment gets its own file.
const SEGMENT_BYTES: usize = 1 << 20;

/// Gives each database of a process its own directory, because sled may remove a dropped one's directory late.
static NEXT_DB_NUMBER: AtomicU64 = AtomicU64::new(1);

/// Decoy keys force sled to evict our pages from its cache. sled evicts from one of its 256 cache shards only after 64
/// page accesses there, and never evicts the last page. One of our leaves takes about 100 KiB and is accessed only a
/// few times, so it would stay cached. Small, frequently accessed pages in every shard push it out. The decoys cover
/// all shards because pages are assigned to shards in turn, and ascending keys produce leaves of eight keys.
const DECOY_KEYS: u16 = 8 * 288;
const DECOY_STEP: usize = 8;
const DECOY_ROUNDS: usize = 64;
/// A reader calls `let_go` itself after this many times the cache size has been read, because the writer thread is then
/// far behind.
const CACHES_READ_MAX: u64 = 4;
/// The name that sled gives its data file.
const DB_FILE_NAME: &str = "db";
const SYNC_INTERVAL_BYTES: u64 = 2 * SYNC_STEP_BYTES;
/// An engine asks for `let_go` after this many times the cache size has been written to it. Doing that more often makes
/// sled's file grow faster.
const CACHES_WRITTEN_MAX: u64 = 8;

#[derive(Debug)]
pub struct SledEngine {
    db: ::sled::Db,
    decoys: OnceLock<::sled::Tree>,
    /// Bytes read since the last `let_go`.
    bytes_read: AtomicU64,
    /// Bytes committed since the last `let_go`. sled keeps them all in memory.
    held_bytes: AtomicU64,
    cache_bytes: u64,
    /// Bytes committed since the file was last synced.
    unsynced_bytes: AtomicU64,
    file: File,
    /// Dropped after `db`.
    _files: DirGuard,
}

/// The directory of a database, removed with it.
#[derive(Debug)]
struct DirGuard(PathBuf);

impl Drop for DirGuard {
    fn drop(&mut self) {
        // Best effort: leftovers are wiped at the next start, and only cost space until then.
        drop(remove_incrementally(&RealDisk, &self.0.join(DB_FILE_NAME)));
        drop(std::fs::remove_dir_all(&self.0));
    }
}

impl SledEngine {
    /// Wipes `dir` and opens an empty database below it, which removes its files when it is dropped.
    ///
    /// # Errors
    /// A fault if the directory cannot be wiped or sled cannot open.
    pub fn wipe_and_open(dir: &Path) -> Result<Self, Fault> {
        wipe_dir(dir)?;
        Self::open_in_new_subdir(dir, limits::ENGINE_CACHE_BYTES)
    }

    fn open_in_new_subdir(dir: &Path, cache_bytes: u64) -> Result<Self, Fault> {
        let path = dir.join(NEXT_DB_NUMBER.fetch_add(1, Ordering::Relaxed).to_string());
        create_private_dir(&path)?;
        let files = DirGuard(path.clone());
        // `temporary` avoids an fsync of the whole file when the database is dropped.
        let db = ::sled::Config::new()
            .path(&path)
            .temporary(true)
            .segment_size(SEGMENT_BYTES)
            .cache_capacity(cache_bytes)
            .flush_every_ms(None)
            .open()
            .map_err(|error| sled_error_to_fault("open the engine", &error))?;
        let file = File::open(path.join(DB_FILE_NAME)).map_err(|error| Fault::io("open the engine's file", &error))?;
        let [bytes_read, held_bytes, unsynced_bytes] = [0; 3].map(AtomicU64::new);
        Ok(Self {
            db,
            decoys: OnceLock::new(),
            bytes_read,
            held_bytes,
            cache_bytes,
            unsynced_bytes,
            file,
            _files: files,
        })
    }
}

impl SledEngine {
    fn get_or_create_decoy_tree(&self) -> ::sled::Result<&::sled::Tree> {
        if let Some(decoys) = self.decoys.get() {
            return Ok(decoys);
        }
        let decoys = self.db.open_tree("decoys")?;
        for key in 0..DECOY_KEYS {
            decoys.insert(key.to_be_bytes(), &[])?;
        }
        Ok(self.decoys.get_or_init(|| decoys))
    }

    fn evict_cached_pages(&self) -> ::sled::Result<()> {
        let decoys = self.get_or_create_decoy_tree()?;
        for _ in 0..DECOY_ROUNDS {
            for key in (0..DECOY_KEYS).step_by(DECOY_STEP) {
                decoys.get(key.to_be_bytes())?;
            }
        }
        Ok(())
    }
}

fn create_private_dir(dir: &Path) -> Result<(), Fault> {
    RealDisk.create_dir_all(dir).map_err(|error| Fault::io("create the engine's directory", &error))
}

fn wipe_dir(dir: &Path) -> Result<(), Fault> {
    match std::fs::remove_dir_all(dir) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Fault::io("wipe the engine's directory", &error)),
        _ => Ok(()),
    }
}

fn sled_error_to_fault(context: &str, error: &::sled::Error) -> Fault {
    match error {
        ::sled::Error::Corruption { .. } => Fault::corrupt("the engine's file", error.to_string()),
        ::sled::Error::Io(error) => Fault::io(context, error),
        _ => Fault::Io { context: context.into(), message: error.to_string(), errno: None },
    }
}

/// Converts a sled value without copying its bytes.
fn ivec_to_bytes(value: ::sled::IVec) -> Bytes {
    Bytes::from_owner(value)
}

impl Engine for SledEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let found = self.db.get(key).map_err(|error| sled_error_to_fault("read from the engine", &error))?;
        let length = found.as_ref().map_or(0, |value| value.len() as u64);
        if self.bytes_read.fetch_add(length, Ordering::Relaxed) + length > CACHES_READ_MAX * self.cache_bytes {
            // This writes, which may fail on a full disk. The value has been read all the same.
            drop(self.let_go());
        }
        Ok(found.map(ivec_to_bytes))
    }

    fn commit(&self, batch: EngineBatch) -> Result<(), Fault> {
        let mut writes = ::sled::Batch::default();
        let mut length = 0;
        for (key, value) in batch {
            length += (key.len() + value.len()) as u64;
            writes.insert(&key[..], &value[..]);
        }
        self.db.apply_batch(writes).map_err(|error| sled_error_to_fault("write to the engine", &error))?;
        // This flush is not for durability, which a temporary database does not have. It bounds the buffers in flight.
        // sled hands them to a pool that stays at seven threads, and deadlocks when all seven wait for a lock whose
        // holder waits for an eighth task.
        self.db.flush().map_err(|error| sled_error_to_fault("flush the engine", &error))?;
        self.held_bytes.fetch_add(length, Ordering::Relaxed);
        // This sync is not for durability either. Without it, the kernel writes back hundreds of megabytes at once, and
        // the log's syncs have to wait for that.
        if self.unsynced_bytes.fetch_add(length, Ordering::Relaxed) + length >= SYNC_INTERVAL_BYTES {
            self.unsynced_bytes.store(0, Ordering::Relaxed);
            self.file.sync_data().map_err(|error| Fault::io("write out the engine's file", &error))?;
        }
        Ok(())
    }

    fn disk_bytes(&self) -> Result<u64, Fault> {
        self.db.size_on_disk().map_err(|error| sled_error_to_fault("measure the engine's file", &error))
    }

    fn let_go(&self) -> Result<(), Fault> {
        self.bytes_read.store(0, Ordering::Relaxed);
        self.held_bytes.store(0, Ordering::Relaxed);
        self.evict_cached_pages().map_err(|error| sled_error_to_fault("empty the engine's cache", &error))
    }

    fn is_crowded(&self) -> bool {
        self.bytes_read.load(Ordering::Relaxed) > self.cache_bytes
            || self.held_bytes.load(Ordering::Relaxed) > CACHES_WRITTEN_MAX * self.cache_bytes
    }
}

/// Creates databases under `state/`, each in its own directory.
#[derive(Debug)]
pub struct SledFactory {
    dir: PathBuf,
    cache_bytes: u64,
}

impl SledFactory {
    /// Wipes `dir`, since nothing from earlier runs is reused.
    ///
    /// # Errors
    /// A fault if the directory cannot be wiped.
    pub fn new(dir: impl Into<PathBuf>) -> Result<Self, Fault> {
        let dir = dir.into();
        wipe_dir(&dir)?;
        Ok(Self { dir, cache_bytes: limits::ENGINE_CACHE_BYTES })
    }

    pub fn with_cache_bytes(self, cache_bytes: u64) -> Self {
        Self { cache_bytes, ..self }
    }

    /// # Errors
    /// A fault if the database cannot be opened.
    pub fn create_engine(&self) -> Result<SledEngine, Fault> {
        SledEngine::open_in_new_subdir(&self.dir, self.cache_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine_suite as suite;

    #[test]
    fn sled_engine_satisfies_the_engine_contract() {
        let dir = tempfile::tempdir().unwrap();
        suite::assert_engine_contract(&SledEngine::wipe_and_open(&dir.path().join("db")).unwrap());
    }

    fn resident_bytes() -> u64 {
        let status = std::fs::read_to_string("/proc/self/status").unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
        1024 * line.trim().trim_end_matches(" kB").parse::<u64>().unwrap()
    }

    /// Runs the test in a separate process, whose allocator returns freed memory to the system at once.
    #[cfg(target_env = "gnu")]
    #[test]
    #[ignore = "slow: scripts/test-long.sh runs it"]
    fn cache_eviction_reduces_resident_memory() {
        let done = std::process::Command::new(std::env::current_exe().unwrap())
            .args(["--ignored", "--exact", "sled::tests::isolated_closed_engine_frees_its_memory"])
            .env("MALLOC_MMAP_THRESHOLD_", "8192")
            .output()
            .unwrap();
        let said = String::from_utf8_lossy(&done.stdout).into_owned();
        assert!(done.status.success() && said.contains("1 passed"), "{said}");
    }

    #[test]
    #[ignore = "started by another test"]
    fn isolated_closed_engine_frees_its_memory() {
        const BATCHES: u64 = 200;
        const EACH: u64 = 16;
        let key = |id: u64| Bytes::copy_from_slice(&id.to_be_bytes());
        let value = |id: u64| Bytes::from(vec![u8::try_from(id % 251).unwrap(); limits::BLOCK_BYTES_TARGET]);
        let dir = tempfile::tempdir().unwrap();
        let engine = SledEngine::wipe_and_open(&dir.path().join("db")).unwrap();
        let before = resident_bytes();
        for batch in 0..BATCHES {
            engine.commit((batch * EACH..(batch + 1) * EACH).map(|id| (key(id), value(id))).collect()).unwrap();
        }
        let content = BATCHES * EACH * u64::try_from(limits::BLOCK_BYTES_TARGET).unwrap();
        assert!(resident_bytes() - before > content / 2, "sled kept it: otherwise this test shows nothing");
        engine.let_go().unwrap();
        assert!(resident_bytes() - before < content / 3, "after it was let go");
        for id in 0..BATCHES * EACH {
            assert_eq!(engine.get(&key(id)).unwrap(), Some(value(id)));
            if engine.is_crowded() {
                engine.let_go().unwrap();
            }
        }
        assert!(resident_bytes() - before < content * 3 / 4, "after all of it was read");
    }

    #[test]
    fn new_engine_is_empty_even_if_its_directory_was_not() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("db");
        std::fs::create_dir_all(&path).unwrap();
        std::fs::write(path.join("db"), b"not a database").unwrap();
        let engine = SledEngine::wipe_and_open(&path).unwrap();
        engine.commit(vec![(Bytes::from_static(b"k"), Bytes::from_static(b"v"))]).unwrap();
        drop(engine);
        assert_eq!(std::fs::read_dir(&path).unwrap().count(), 0, "the files go with the engine");
        let engine = SledEngine::wipe_and_open(&path).unwrap();
        assert_eq!(engine.get(b"k").unwrap(), None);
    }

    #[test]
    fn a_factory_wipes_once_and_gives_each_engine_its_own_directory() {
        let dir = tempfile::tempdir().unwrap();
        let state = dir.path().join("state");
        std::fs::create_dir_all(state.join("old")).unwrap();
        let factory = SledFactory::new(&state).unwrap();
        assert!(!state.join("old").exists());
        let first = factory.create_engine().unwrap();
        first.commit(vec![(Bytes::from_static(b"k"), Bytes::from_static(b"v"))]).unwrap();
        let second = factory.create_engine().unwrap();
        assert_eq!(second.get(b"k").unwrap(), None);
        assert!(first.get(b"k").unwrap().is_some());
        drop(first);
        assert_eq!(std::fs::read_dir(&state).unwrap().count(), 1);
    }
}
