//! Compiled schemas, by their source. No entry can be out of date, and namespaces with the same schema share one.
//!
//! This module must not know which keys a schema covers.

use crate::Pool;
use bytes::Bytes;
use parking_lot::Mutex;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tenure_model::limits::memory_shares::MemoryShares;
use tenure_schema::Schema;

const TYPICAL_SCHEMAS: usize = 64;

/// All groups of a member share one.
#[derive(Debug, Clone)]
pub(crate) struct SchemaCache {
    compiled: Arc<Cache<Bytes, Arc<Schema>, BySize>>,
    /// The memory for the checks that are running.
    pub(super) checks: Pool,
    /// The most that a check may take if it runs alone.
    largest_check_bytes: Arc<AtomicU64>,
    /// Reads compile schemas too, and cannot wait for a budget. So only one schema is compiled at a time.
    compile_lock: Arc<Mutex<()>>,
}

#[derive(Debug, Clone)]
struct BySize;

impl Weighter<Bytes, Arc<Schema>> for BySize {
    fn weight(&self, source: &Bytes, schema: &Arc<Schema>) -> u64 {
        (source.len() + schema.estimate_bytes()) as u64
    }
}

impl Default for SchemaCache {
    fn default() -> Self {
        // With several shards, the largest schemas would not fit in theirs.
        let (mut options, shares) = (OptionsBuilder::new(), MemoryShares::default());
        let options =
            options.shards(1).estimated_items_capacity(TYPICAL_SCHEMAS).weight_capacity(shares.schema_cache_bytes);
        let options = options.build().expect("all required options are set");
        let compiled = Cache::with_options(options, BySize, DefaultHashBuilder::default(), DefaultLifecycle::default());
        Self {
            compiled: Arc::new(compiled),
            checks: Pool::new(shares.schema_check_bytes),
            largest_check_bytes: Arc::new(u64::MAX.into()),
            compile_lock: Arc::default(),
        }
    }
}

impl SchemaCache {
    pub(crate) fn resize(&self, shares: MemoryShares) {
        self.compiled.set_capacity(shares.schema_cache_bytes);
        self.checks.resize(shares.schema_check_bytes);
    }

    pub(crate) fn set_largest_check_bytes(&self, bytes: u64) {
        self.largest_check_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn largest_check_bytes(&self) -> u64 {
        self.largest_check_bytes.load(Ordering::Relaxed)
    }

    /// Returns the memory that `compile` would need now.
    pub(super) fn estimate_compile_bytes(&self, source: &[u8]) -> usize {
        if self.compiled.contains_key(source) { 0 } else { Schema::estimate_compile_bytes(source) }
    }

    pub(super) fn compile(&self, source: &[u8]) -> Result<Arc<Schema>, String> {
        if let Some(schema) = self.compiled.get(source) {
            return Ok(schema);
        }
        let _alone = self.compile_lock.lock();
        if let Some(schema) = self.compiled.get(source) {
            return Ok(schema);
        }
        let schema = Arc::new(Schema::compile(source)?);
        self.compiled.insert(Bytes::copy_from_slice(source), Arc::clone(&schema));
        Ok(schema)
    }
}
