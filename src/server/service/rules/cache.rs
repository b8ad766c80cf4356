//! Compiled schemas, by their source. No entry can be out of date, and namespaces with the same schema share one.
//! Beside them is what is known of the keys that last passed each scope's check.
//!
//! This module must not know how keys are checked.

use crate::Pool;
use bytes::Bytes;
use parking_lot::Mutex;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};
use std::hash::Hash;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use tenure_machine::ScopeVersion;
use tenure_model::NamespaceId;
use tenure_model::key::rules::Scope;
use tenure_model::limits::memory_shares::MemoryShares;
use tenure_schema::{Schema, ValidKeys};

const TYPICAL_SCHEMAS: usize = 64;

/// All groups of a member share one.
#[derive(Debug, Clone)]
pub(crate) struct SchemaCache {
    compiled: Arc<Cache<Bytes, Arc<Schema>, BySize>>,
    last_valid: Arc<Cache<(NamespaceId, Bytes), LastValid, BySize>>,
    /// The memory for the checks that are running.
    pub(super) checks: Pool,
    /// The most that a check may take if it runs alone.
    largest_check_bytes: Arc<AtomicU64>,
    /// Reads compile schemas too, and cannot wait for a budget. So only one schema is compiled at a time.
    compile_lock: Arc<Mutex<()>>,
}

#[derive(Debug, Clone)]
struct LastValid {
    /// The schema that accepted the keys. It is compared by its address, which `Weak` keeps from being reused.
    schema: Weak<Schema>,
    passed: Arc<PassedKeys>,
}

#[derive(Debug)]
pub(super) struct PassedKeys {
    pub(super) keys: ValidKeys,
    pub(super) version: ScopeVersion,
}

#[derive(Debug, Clone)]
struct BySize;

impl Weighter<(NamespaceId, Bytes), LastValid> for BySize {
    fn weight(&self, (_, scope): &(NamespaceId, Bytes), valid: &LastValid) -> u64 {
        (size_of::<Schema>() + scope.len() + valid.passed.keys.memory_bytes() + valid.passed.version.memory_bytes())
            as u64
    }
}

impl Weighter<Bytes, Arc<Schema>> for BySize {
    fn weight(&self, source: &Bytes, schema: &Arc<Schema>) -> u64 {
        (source.len() + schema.estimate_bytes()) as u64
    }
}

fn build_cache<K: Eq + Hash, V: Clone>(bytes: u64) -> Arc<Cache<K, V, BySize>>
where
    BySize: Weighter<K, V>,
{
    // With several shards, the largest entries would not fit in theirs.
    let options =
        OptionsBuilder::new().shards(1).estimated_items_capacity(TYPICAL_SCHEMAS).weight_capacity(bytes).build();
    let options = options.expect("all required options are set");
    Arc::new(Cache::with_options(options, BySize, DefaultHashBuilder::default(), DefaultLifecycle::default()))
}

impl Default for SchemaCache {
    fn default() -> Self {
        let shares = MemoryShares::default();
        Self {
            compiled: build_cache(shares.schema_cache_bytes),
            last_valid: build_cache(shares.valid_keys_bytes),
            checks: Pool::new(shares.schema_check_bytes),
            largest_check_bytes: Arc::new(u64::MAX.into()),
            compile_lock: Arc::default(),
        }
    }
}

impl SchemaCache {
    pub(crate) fn resize(&self, shares: MemoryShares) {
        self.compiled.set_capacity(shares.schema_cache_bytes);
        self.last_valid.set_capacity(shares.valid_keys_bytes);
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

    /// Returns the compiled schema and the keys that it has last accepted, if both are cached.
    pub(super) fn find_passed_keys(
        &self,
        namespace: NamespaceId,
        scope: &Scope,
        source: &[u8],
    ) -> Option<(Arc<Schema>, Arc<PassedKeys>)> {
        let (schema, valid) = (self.compiled.get(source)?, self.last_valid.get(&(namespace, scope.0.clone()))?);
        (valid.schema.as_ptr() == Arc::as_ptr(&schema)).then_some((schema, valid.passed))
    }

    pub(super) fn keep_passed_keys(&self, namespace: NamespaceId, scope: &Scope, source: &[u8], passed: PassedKeys) {
        let Some(schema) = self.compiled.get(source) else { return };
        let valid = LastValid { schema: Arc::downgrade(&schema), passed: Arc::new(passed) };
        self.last_valid.insert((namespace, Bytes::copy_from_slice(&scope.0)), valid);
    }
}
