//! Named tokens, for programs that have no password.
//!
//! Invariants: a named token is valid until its user is deleted or gets a new password, it is revoked, or it expires.
//! Disabling authentication does not invalidate it. Its last use is approximate, because only occasional proposals
//! record it.

use super::{AuthState, NamedToken, hashes, too_many_error};
use crate::state::hash::HashSum;
use std::sync::Arc;
use tenure_model::{AuthRefusal, LogTime, NamedTokenId, TokenHash, limits};

impl AuthState {
    /// Returns the named token with this hash, even if it has expired.
    pub(crate) fn find_named_token(&self, hash: &TokenHash) -> Option<&NamedToken> {
        self.named_tokens.get(hash).map(|key| &**key)
    }

    /// Returns all named tokens, including expired ones.
    pub(crate) fn named_tokens(&self) -> impl Iterator<Item = (NamedTokenId, &NamedToken)> {
        self.named_tokens.iter().map(|(hash, key)| (hash.id(), &**key))
    }

    pub(super) fn create_named_token(
        &mut self,
        hash: TokenHash,
        name: &str,
        user: &str,
        ttl_ms: Option<u64>,
        now: LogTime,
        sum: &mut HashSum,
    ) -> Result<(), AuthRefusal> {
        let user = self.shared_user_name(user).ok_or_else(|| AuthRefusal::UserNotFound(user.to_owned()))?;
        if self.named_tokens.len() >= limits::AUTH_NAMED_TOKENS_MAX {
            return Err(too_many_error("the cluster", "named tokens", limits::AUTH_NAMED_TOKENS_MAX));
        }
        let ends_ms = ttl_ms.map(|ttl_ms| now.after(ttl_ms).elapsed_ms);
        let (name, revision, offset_ms) = (name.into(), self.revision, now.offset_ms());
        let key = NamedToken { name, user, revision, created_ms: now.elapsed_ms, ends_ms, offset_ms, used_ms: None };
        self.put_named_token(hash, key, sum);
        Ok(())
    }

    pub(super) fn revoke_named_token(&mut self, id: NamedTokenId, sum: &mut HashSum) -> Result<(), AuthRefusal> {
        let found = self.named_tokens.range(TokenHash::min_with_id(id)..).next().map(|(hash, _)| *hash);
        let hash = found.filter(|hash| hash.id() == id).ok_or(AuthRefusal::KeyNotFound(id))?;
        self.remove_named_token(&hash, sum);
        Ok(())
    }

    pub(super) fn record_named_token_use(&mut self, hash: &TokenHash, now: LogTime, sum: &mut HashSum) {
        if let Some(key) = self.find_named_token(hash).filter(|key| key.is_valid_at(now)).cloned() {
            self.put_named_token(*hash, NamedToken { used_ms: Some(now.time_of_day_ms), ..key }, sum);
        }
    }

    pub(super) fn put_named_token(&mut self, hash: TokenHash, key: NamedToken, sum: &mut HashSum) {
        self.remove_named_token(&hash, sum);
        sum.add(hashes::hash_named_token(&hash, &key));
        self.named_tokens.insert(hash, Arc::new(key));
    }

    fn remove_named_token(&mut self, hash: &TokenHash, sum: &mut HashSum) {
        if let Some(key) = self.named_tokens.remove(hash) {
            sum.remove(hashes::hash_named_token(hash, &key));
        }
    }

    pub(crate) fn remove_named_tokens_if(&mut self, which: impl Fn(&NamedToken) -> bool, sum: &mut HashSum) {
        let gone: Vec<_> = self.named_tokens.iter().filter(|(_, key)| which(key)).map(|(hash, _)| *hash).collect();
        gone.iter().for_each(|hash| self.remove_named_token(hash, sum));
    }
}
