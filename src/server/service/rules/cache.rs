//! Compiled schemas, by their source. No entry can be out of date, and namespaces with the same schema share one.
//!
//! This module must not know which keys a schema covers.

use crate::schema::Schema;
use bytes::Bytes;
use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{DefaultHashBuilder, OptionsBuilder, Weighter};
use std::sync::Arc;

const CACHE_BYTES_MAX: u64 = 128 << 20;
const TYPICAL_SCHEMAS: usize = 64;

#[derive(Debug, Clone)]
pub(in crate::service) struct SchemaCache(Arc<Cache<Bytes, Arc<Schema>, BySize>>);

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
        let mut options = OptionsBuilder::new();
        let options = options.shards(1).estimated_items_capacity(TYPICAL_SCHEMAS).weight_capacity(CACHE_BYTES_MAX);
        let options = options.build().expect("all required options are set");
        Self(Arc::new(Cache::with_options(options, BySize, DefaultHashBuilder::default(), DefaultLifecycle::default())))
    }
}

impl SchemaCache {
    pub(super) fn compile(&self, source: &[u8]) -> Result<Arc<Schema>, String> {
        if let Some(schema) = self.0.get(source) {
            return Ok(schema);
        }
        let schema = Arc::new(Schema::compile(source)?);
        self.0.insert(Bytes::copy_from_slice(source), Arc::clone(&schema));
        Ok(schema)
    }
}
