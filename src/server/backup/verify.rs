//! Reads a backup back and verifies it. An unverified backup cannot be relied on.

use super::catalog::Image;
use super::encryption::Seal;
use super::error::BackupError;
use super::location::Place;
use super::names;
use super::segment::HistoryDigest;
use crate::encryption::snapshot_file::copy_to_scratch_file;
use crate::scratch::{self, ScratchFile};
use serde::{Deserialize, Serialize};
use std::io::{self, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tenure_env::{TaskSet, yield_if_background};
use tenure_machine::{Machines, Spill, Verified};
use tenure_model::Fault;
use tenure_storage::blocks::{BlockOptions, BlockStore};
use tenure_storage::disk::remove_incrementally;
use tenure_storage::engine::Engine;
use tenure_storage::memory::MemoryEngine;
use tenure_storage::realdisk::RealDisk;
use tenure_storage::snapshot::{read_file, verify_file};

/// A small cache is enough, because values need not stay in memory.
const VALUE_CACHE_BYTES: u64 = 16 << 20;
const READ_BYTES: usize = 64 << 10;
const READ_AHEAD_BLOCKS: usize = 32;

/// The record that is stored next to an image once it has been verified.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proof {
    pub keys: u64,
    /// The hash of the state, as 32 lower-case hex digits.
    pub state_hash: String,
    /// How long the verification took.
    pub load_ms: u64,
}

/// A proof as it is stored.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredProof {
    #[serde(flatten)]
    pub(super) proof: Proof,
    /// The digest of the history that ends with the image, in hex. Releases up to 0.3.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) history: Option<String>,
    /// The size of the object that was verified. Releases up to 0.3.0 did not record it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) bytes: Option<u64>,
}

impl StoredProof {
    /// Returns an error if the image no longer has the size that it was verified with.
    pub(super) fn check_size(&self, image: &Image) -> Result<(), BackupError> {
        let Some(bytes) = self.bytes.filter(|bytes| *bytes != image.bytes) else { return Ok(()) };
        let why = format!("it has {} bytes, but had {bytes} when it was verified", image.bytes);
        Err(BackupError::damaged(&image.object_name(), why))
    }
}

/// Returns the history that ends with an image, if its proof says so and can be read.
pub(super) async fn fetch_history(
    place: &Place,
    seal: &Seal,
    group: &str,
    image: &Image,
) -> Result<Option<HistoryDigest>, BackupError> {
    match fetch_proof(place, seal, group, image).await {
        Err(error @ BackupError::Store { .. }) => Err(error),
        read => Ok(read.ok().flatten().and_then(|stored| HistoryDigest::parse(&stored.history?))),
    }
}

pub(super) async fn fetch_proof(
    place: &Place,
    seal: &Seal,
    group: &str,
    image: &Image,
) -> Result<Option<StoredProof>, BackupError> {
    let name = names::with_encryption_suffix(format!("{group}/{}", image.proof_object_name()), image.is_sealed);
    let Some(bytes) = place.get(&name).await? else { return Ok(None) };
    let opened = seal.decrypting_reader(&name, image.is_sealed, &*bytes)?;
    serde_json::from_reader(opened).map(Some).map_err(|why| BackupError::damaged(&name, why))
}

/// Downloads an image into `dir`, decrypts it if needed, and returns the file's path.
pub(super) async fn download_image(
    place: &Place,
    seal: &Seal,
    group: &str,
    image: &Image,
    dir: &Path,
    tasks: &TaskSet,
) -> Result<PathBuf, BackupError> {
    let (fetched, file) = (dir.join("fetched"), dir.join("image.snap"));
    let bare = format!("{group}/{}", image.object_name());
    if !image.is_sealed {
        place.download(&bare, &file).await?;
        return Ok(file);
    }
    let name = names::with_encryption_suffix(bare, image.is_sealed);
    place.download(&name, &fetched).await?;
    let (seal, to) = (seal.clone(), file.clone());
    let opened = tasks.run_low_priority("backup", move || {
        decrypt_file(&seal, &name, &fetched, &to)?;
        remove_incrementally(&RealDisk, &fetched)
            .map_err(|error| BackupError::store(&fetched.display().to_string(), error))
    });
    opened.await.unwrap_or_else(|| Err(BackupError::store(&file.display().to_string(), "opening it panicked")))?;
    Ok(file)
}

/// Removes a scratch directory for images. Large files are removed piece by piece, because other writers' flushes would
/// have to wait for a whole file to be freed.
pub fn remove_scratch_dir(dir: &Path) -> io::Result<()> {
    let entries = match std::fs::read_dir(dir) {
        Ok(entries) => entries,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Err(error) => return Err(error),
    };
    for entry in entries {
        let entry = entry?;
        if entry.file_type()?.is_file() {
            remove_incrementally(&RealDisk, &entry.path())?;
        }
    }
    std::fs::remove_dir_all(dir)
}

fn decrypt_file(seal: &Seal, name: &str, from: &Path, to: &Path) -> Result<(), BackupError> {
    let local = |error: io::Error| BackupError::store(&to.display().to_string(), error);
    let mut opened = seal.decrypting_reader(
        name,
        true,
        BufReader::with_capacity(READ_BYTES, ScratchFile::open(from).map_err(local)?),
    )?;
    copy_to_scratch_file(name, &mut opened, to)
}

/// Verifies a whole image file and loads its state. `engine` stores whatever is added to that state later.
pub(super) fn load_image(file: &Path, engine: Arc<dyn Engine>) -> Result<Machines, Fault> {
    verify_file(&*scratch::disk(), file)?;
    let store = create_block_store(engine)?;
    let options = tenure_machine::Options {
        value_cache_bytes: VALUE_CACHE_BYTES,
        give_way: yield_if_background,
        ..tenure_machine::Options::default()
    };
    let reader = read_file(&*scratch::disk(), file)?;
    let bytes = reader.random_access_handle();
    Machines::restore_from_file(bytes, store, &options, reader.read_ahead(READ_AHEAD_BLOCKS)?)
}

/// Verifies a file as `load_image` does, but keeps no keys in memory. Temporary files go in `dir`.
pub(super) fn verify_image(file: &Path, dir: &Path) -> Result<Verified, Fault> {
    verify_file(&*scratch::disk(), file)?;
    let options = tenure_machine::Options {
        value_cache_bytes: 0,
        give_way: yield_if_background,
        ..tenure_machine::Options::default()
    };
    let store = create_block_store(Arc::new(MemoryEngine::new()))?;
    Machines::verify(store, &options, read_file(&*scratch::disk(), file)?, &mut SpillFiles(dir))
}

fn create_block_store(engine: Arc<dyn Engine>) -> Result<Arc<BlockStore>, Fault> {
    // Every fault is also returned to the caller.
    let told = Arc::new(|fault: &Fault| tracing::debug!(%fault, "the block store failed while reading a backup"));
    BlockStore::new(engine, BlockOptions::new(told)).map(Arc::new)
}

/// Spills each pile to its own file in this directory.
struct SpillFiles<'a>(&'a Path);

impl Spill for SpillFiles<'_> {
    fn append(&mut self, pile: usize, bytes: &[u8]) -> io::Result<()> {
        ScratchFile::append(&self.0.join(format!("pile-{pile}")))?.write_all(bytes)
    }

    fn take(&mut self, pile: usize) -> io::Result<Box<dyn io::Read>> {
        let path = self.0.join(format!("pile-{pile}"));
        let file = ScratchFile::open(&path)?;
        std::fs::remove_file(path)?;
        Ok(Box::new(BufReader::with_capacity(READ_BYTES, file)))
    }
}
