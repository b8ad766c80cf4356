//! The key-value engine that stores history blocks. There are two implementations here, `sled` and `memory`. A third,
//! read-only one lives with the code that knows the snapshot image format.
//!
//! An engine has no delete operation. Space is reclaimed by dropping the whole engine. Nothing here is durable across a
//! crash, and nothing needs to be.

use bytes::Bytes;
use std::fmt::Debug;
use tenure_model::Fault;

/// Entries that are written atomically.
pub type EngineBatch = Vec<(Bytes, Bytes)>;

pub trait Engine: Debug + Send + Sync + 'static {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault>;
    fn commit(&self, batch: EngineBatch) -> Result<(), Fault>;
    /// Returns the size of the engine's files.
    fn disk_bytes(&self) -> Result<u64, Fault>;
    /// Releases as much cached memory as possible. This can take a while, so latency-sensitive callers should avoid it.
    fn let_go(&self) -> Result<(), Fault> {
        Ok(())
    }
    /// Returns whether so much has been read or written since the last `let_go` that another is due.
    fn is_crowded(&self) -> bool {
        false
    }
}

/// Takes the place of an engine that could not be created. It is empty, and every commit fails with that fault.
#[derive(Debug)]
pub struct MissingEngine(pub Fault);

impl Engine for MissingEngine {
    fn get(&self, _key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(None)
    }

    fn commit(&self, _batch: EngineBatch) -> Result<(), Fault> {
        Err(self.0.clone())
    }

    fn disk_bytes(&self) -> Result<u64, Fault> {
        Ok(0)
    }
}
