//! Files that only this process reads again, such as a backup image while it is verified or restored.
//!
//! Invariant: they are encrypted with a key that exists only in memory, so what a crash leaves is unreadable. This module
//! must not know what they hold.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::{Arc, LazyLock};
use tenure_env::draw_secret;
use tenure_model::Fault;
use tenure_storage::disk::{Disk, DiskFile};
use tenure_storage::encryption::{DataKey, EncryptedDisk, EncryptedEngine, Keyring};
use tenure_storage::engine::Engine;
use tenure_storage::realdisk::RealDisk;
use tenure_storage::sled::SledEngine;

pub static KEYS: LazyLock<Keyring> = LazyLock::new(|| Keyring::new(Some(&DataKey(draw_secret())), &[], draw_secret()));

/// Returns a disk that creates scratch files. It reads both those and ordinary files.
pub fn disk() -> Arc<dyn Disk> {
    EncryptedDisk::wrap(Arc::new(RealDisk), &KEYS)
}

/// Wipes `dir`, and opens an empty engine there.
pub fn open_engine(dir: &Path) -> Result<Arc<dyn Engine>, Fault> {
    Ok(EncryptedEngine::wrap(Arc::new(SledEngine::wipe_and_open(dir)?), &KEYS))
}

/// A file of `disk` as a stream. It has no buffer.
#[derive(Debug)]
pub struct ScratchFile {
    file: Arc<dyn DiskFile>,
    offset: u64,
}

impl ScratchFile {
    /// Creates an empty file, in place of any that has this path.
    pub fn create(path: &Path) -> io::Result<Self> {
        std::fs::File::create(path)?;
        Self::append(path)
    }

    /// Opens a file at its end, and creates it if it is missing.
    pub fn append(path: &Path) -> io::Result<Self> {
        let file = if path.exists() { disk().open(path)? } else { disk().create(path)? };
        Ok(Self { offset: file.len()?, file })
    }

    pub fn open(path: &Path) -> io::Result<Self> {
        Ok(Self { file: disk().open_read(path)?, offset: 0 })
    }

    pub fn measure_bytes(&self) -> io::Result<u64> {
        self.file.len()
    }
}

impl Read for ScratchFile {
    fn read(&mut self, buf: &mut [u8]) -> io::Result<usize> {
        self.file.read_at(buf, self.offset).inspect(|read| self.offset += *read as u64)
    }
}

impl Write for ScratchFile {
    fn write(&mut self, buf: &[u8]) -> io::Result<usize> {
        self.file.write_at(buf, self.offset)?;
        self.offset += buf.len() as u64;
        Ok(buf.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
