//! Fences: checks that a claim is held at the moment of the write that it guards.
//!
//! Invariant: a claim is held only while it exists, no claim with an earlier token blocks it, and its lease is alive.

use crate::error::MachineError;
use crate::read::{LiveKey, ReadSource, iter_live_keys};
use crate::state::index::Direction;
use tenure_model::claim::count_holders;
use tenure_model::failure::Holder;
use tenure_model::{ClaimKind, ClaimName, Fence, KeyValue, Rejection};

impl ReadSource<'_> {
    /// Checks that every fence holds.
    ///
    /// # Errors
    /// `Fenced`, with the actual holder, for the first fence that does not hold.
    pub(super) fn check_fences(&self, fences: &[Fence]) -> Result<(), MachineError> {
        for fence in fences {
            let holding = self.list_holders(&fence.of)?;
            if !holding.iter().any(|claim| self.claim_matches_fence(claim, fence)) {
                let holder = holding.first();
                return Err(Rejection::Fenced {
                    of: fence.of.clone(),
                    token: fence.token,
                    holder: holder.map(|claim| Holder { token: claim.create_revision, lease: claim.lease }),
                }
                .into());
            }
        }
        Ok(())
    }

    pub(super) fn is_fence_held(&self, fence: &Fence) -> Result<bool, MachineError> {
        Ok(self.list_holders(&fence.of)?.iter().any(|claim| self.claim_matches_fence(claim, fence)))
    }

    fn claim_matches_fence(&self, claim: &KeyValue, fence: &Fence) -> bool {
        claim.create_revision == fence.token && self.root.leases.contains(claim.lease)
    }

    /// Returns the current holders' claims, ordered by token.
    fn list_holders(&self, of: &ClaimName) -> Result<Vec<KeyValue>, MachineError> {
        let claims = iter_live_keys(self.root, &of.claims_range(), Direction::Forward, self.root.numbers.revision, 0);
        let key_value = |live: LiveKey<'_>| self.read_key_value(live.key, live.place, of.kind != ClaimKind::Semaphore);
        if of.kind != ClaimKind::Semaphore {
            let first = claims.min_by_key(|live| live.key.head.create);
            return Ok(first.map(key_value).transpose()?.into_iter().collect());
        }
        let mut sorted = claims.map(key_value).collect::<Result<Vec<_>, MachineError>>()?;
        sorted.sort_by_key(|claim| claim.create_revision);
        sorted.truncate(count_holders(of, self.read_semaphore_limit(of)?, &sorted));
        Ok(sorted)
    }

    /// Returns a semaphore's limit, which is stored as decimal text under its base key. Without one, the limit is 0.
    fn read_semaphore_limit(&self, of: &ClaimName) -> Result<u64, MachineError> {
        let key = self.root.index.get(&of.base_key()).filter(|key| key.head.is_live());
        let Some(key) = key else { return Ok(0) };
        let stored = self.read_current_value(key)?;
        Ok(std::str::from_utf8(&stored).ok().and_then(|text| text.parse().ok()).unwrap_or(0))
    }
}
