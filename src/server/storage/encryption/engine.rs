//! Encrypts the values of an engine. Its keys are only the numbers of blocks. This module must not know the engine.

use super::Keyring;
use crate::engine::{Engine, EngineBatch};
use bytes::Bytes;
use std::sync::Arc;
use tenure_model::Fault;

#[derive(Debug)]
pub struct EncryptedEngine {
    inner: Arc<dyn Engine>,
    keys: Keyring,
}

impl EncryptedEngine {
    /// Returns `inner` itself if there is no current key. An engine starts empty, so it needs no older one.
    pub fn wrap(inner: Arc<dyn Engine>, keys: &Keyring) -> Arc<dyn Engine> {
        if keys.current_key().is_some() { Arc::new(Self { inner, keys: keys.clone() }) } else { inner }
    }
}

impl Engine for EncryptedEngine {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        let Some(mut message) = self.inner.get(key)?.map(Vec::from) else { return Ok(None) };
        let content = self.keys.decrypt(key, &mut message);
        let length = content.ok_or_else(|| Fault::corrupt("the engine's file", "a block has changed"))?.len();
        Ok(Some(Bytes::from(message).slice(super::HEADER_BYTES..).slice(..length)))
    }

    fn commit(&self, mut batch: EngineBatch) -> Result<(), Fault> {
        for (key, value) in &mut batch {
            let mut message = Vec::new();
            self.keys.encrypt(key, value, &mut message);
            *value = message.into();
        }
        self.inner.commit(batch)
    }

    fn disk_bytes(&self) -> Result<u64, Fault> {
        self.inner.disk_bytes()
    }

    fn let_go(&self) -> Result<(), Fault> {
        self.inner.let_go()
    }

    fn is_crowded(&self) -> bool {
        self.inner.is_crowded()
    }
}
