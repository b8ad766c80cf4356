//! Named tokens, for programs that have no password.
//!
//! Invariants: a named token is valid until its user is deleted or gets a new password, it is revoked, or it expires.
//! Disabling authentication does not invalidate it. Its last use is approximate, because only occasional proposals
//! record it.

use super::{AuthState, Key, hashes, too_many};
use crate::machine::state::hash::Sum;
use crate::model::{AuthRefusal, KeyId, TokenHash, limits};
use std::sync::Arc;

impl AuthState {
    /// Returns the named token with this hash, unless it has expired.
    pub(crate) fn key(&self, hash: &TokenHash, now_ms: u64) -> Option<&Key> {
        self.keys.get(hash).map(|key| &**key).filter(|key| key.counts(now_ms))
    }

    /// Returns all named tokens, including expired ones.
    pub(crate) fn keys(&self) -> impl Iterator<Item = (KeyId, &Key)> {
        self.keys.iter().map(|(hash, key)| (hash.id(), &**key))
    }

    pub(super) fn create_key(
        &mut self,
        hash: TokenHash,
        name: &str,
        user: &str,
        ttl_ms: Option<u64>,
        now_ms: u64,
        sum: &mut Sum,
    ) -> Result<(), AuthRefusal> {
        let user = self.name_of(user).ok_or_else(|| AuthRefusal::UserNotFound(user.to_owned()))?;
        if self.keys.len() >= limits::AUTH_KEYS_MAX {
            return Err(too_many("the cluster", "named tokens", limits::AUTH_KEYS_MAX));
        }
        let ends_ms = ttl_ms.map(|ttl_ms| now_ms.saturating_add(ttl_ms));
        let (name, revision) = (name.into(), self.revision);
        let key = Key { name, user, revision, created_ms: now_ms, ends_ms, used_ms: None };
        self.put_key(hash, key, sum);
        Ok(())
    }

    pub(super) fn delete_key(&mut self, id: KeyId, sum: &mut Sum) -> Result<(), AuthRefusal> {
        let found = self.keys.range(TokenHash::first_of(id)..).next().map(|(hash, _)| *hash);
        let hash = found.filter(|hash| hash.id() == id).ok_or(AuthRefusal::KeyNotFound(id))?;
        self.drop_key(&hash, sum);
        Ok(())
    }

    pub(super) fn use_key(&mut self, hash: &TokenHash, now_ms: u64, sum: &mut Sum) {
        if let Some(key) = self.key(hash, now_ms).cloned() {
            self.put_key(*hash, Key { used_ms: Some(now_ms), ..key }, sum);
        }
    }

    pub(super) fn put_key(&mut self, hash: TokenHash, key: Key, sum: &mut Sum) {
        self.drop_key(&hash, sum);
        sum.add(hashes::key(&hash, &key));
        self.keys.insert(hash, Arc::new(key));
    }

    fn drop_key(&mut self, hash: &TokenHash, sum: &mut Sum) {
        if let Some(key) = self.keys.remove(hash) {
            sum.remove(hashes::key(hash, &key));
        }
    }

    pub(crate) fn drop_keys(&mut self, which: impl Fn(&Key) -> bool, sum: &mut Sum) {
        let gone: Vec<_> = self.keys.iter().filter(|(_, key)| which(key)).map(|(hash, _)| *hash).collect();
        gone.iter().for_each(|hash| self.drop_key(hash, sum));
    }
}
