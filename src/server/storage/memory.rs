//! An in-memory engine with the same contract as the real one, for tests and simulation.
//!
//! Like the real engine's file, it only grows: `disk_bytes` counts everything ever written. It must not know what the
//! entries mean.

use super::engine::{Engine, EngineBatch};
use bytes::Bytes;
use parking_lot::RwLock;
use std::collections::BTreeMap;
use tenure_model::Fault;

#[derive(Debug, Default)]
pub struct MemoryEngine {
    state: RwLock<State>,
}

#[derive(Debug, Default)]
struct State {
    entries: BTreeMap<Bytes, Bytes>,
    written_bytes: u64,
}

impl MemoryEngine {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    #[cfg(test)]
    pub fn entries(&self) -> BTreeMap<Bytes, Bytes> {
        self.state.read().entries.clone()
    }

    /// Removes an entry, to simulate an engine that lost it.
    #[cfg(test)]
    pub(crate) fn simulate_lost_entry(&self, key: &[u8]) {
        self.state.write().entries.remove(key);
    }
}

impl Engine for MemoryEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        Ok(self.state.read().entries.get(key).cloned())
    }

    fn commit(&self, batch: EngineBatch) -> Result<(), Fault> {
        let mut state = self.state.write();
        for (key, value) in batch {
            state.written_bytes += u64::try_from(key.len() + value.len()).unwrap_or(u64::MAX);
            state.entries.insert(key, value);
        }
        Ok(())
    }

    fn disk_bytes(&self) -> Result<u64, Fault> {
        Ok(self.state.read().written_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine_suite as suite;

    #[test]
    fn memory_engine_satisfies_the_engine_contract() {
        suite::assert_engine_contract(&MemoryEngine::new());
    }
}
