//! Operations specific to elections: publishing the leader's value, and observing the leader.

use super::id::resolve_lease;
use super::{Claim, ClaimQueue, txns};
use crate::{Answer, Claims, Context, ReadOptions, Service};
use bytes::Bytes;
use std::time::Duration;
use tenure_model::{ClaimKind, ClaimName, Failure, Idempotency, LeaseId, Rejection, Revision};
use tenure_watch::{Kinds, WatchSpec, Watcher};

/// An election's leader, and the revision at which it was read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    pub claim: Option<Claim>,
    pub revision: Revision,
}

impl Leader {
    /// Whether the leader and its value are the same. Ignores the remaining time, which changes constantly.
    fn has_same_token_and_value(&self, other: &Self) -> bool {
        let word = |leader: &Self| leader.claim.as_ref().map(|claim| (claim.token, claim.value.clone()));
        word(self) == word(other)
    }
}

/// Observes an election: first the current leader, then each change. It may skip a leader that came and went between
/// two reads, but never the latest state.
#[derive(Debug)]
pub struct Observer {
    service: Service,
    context: Context,
    of: ClaimName,
    watcher: Watcher,
    last_reported: Option<Leader>,
}

impl Claims<'_> {
    /// Publishes a new value for the leader, like etcd's `Proclaim`.
    ///
    /// # Errors
    /// `NotLeader` if the claim is waiting, or has stopped leading meanwhile.
    pub async fn proclaim(
        self,
        context: &Context,
        of: &ClaimName,
        id: LeaseId,
        value: Bytes,
        idempotency: Option<Idempotency>,
    ) -> Result<Answer<Claim>, Failure> {
        self.core.read_barrier(context).await?;
        let queue = self.read_queue(&self.core.view(), &context.caller, of)?;
        let lease = resolve_lease(&self.core.view(), of, id);
        let claim = queue.find(lease);
        let refused = || match claim {
            None => Failure::from(Rejection::ClaimNotFound { of: of.clone(), lease: id }),
            Some(_) => Rejection::NotLeader { of: of.clone() }.into(),
        };
        let token = match claim.filter(|claim| claim.held) {
            Some(claim) => claim.token,
            // A retry gets the answer of the first request, whichever claim leads now.
            None if idempotency.is_some() => 0,
            None => return Err(refused()),
        };
        let stored = self.core.view().get(&context.caller, &of.claim_key(lease), 0)?;
        let content_type = stored.and_then(|kv| kv.content_type);
        let txn = txns::proclaim(of, lease, token, value.clone(), content_type.as_deref());
        let answer = self.run_txn(context, txn, idempotency).await?;
        let claim = claim.filter(|_| answer.body).ok_or_else(refused)?;
        Ok(Answer { header: answer.header, body: Claim { value, ..claim.clone() }, replayed: answer.replayed })
    }

    /// Lists the candidates once the leader's token differs from `known`, or after `wait`.
    pub async fn wait_for_new_leader(
        self,
        context: &Context,
        read: ReadOptions,
        of: &ClaimName,
        known: Option<Revision>,
        wait: Duration,
    ) -> Result<Answer<ClaimQueue>, Failure> {
        let mut watcher = self.watch_election(of)?;
        let (mut header, mut view) = self.core.read_view(context, read).await?;
        let over = tokio::time::sleep(wait);
        tokio::pin!(over);
        loop {
            let leader = self.read_head(&view, &context.caller, of)?.holder.map(|claim| claim.token);
            if leader != known || over.is_elapsed() {
                return Ok(Answer::new(header, self.read_queue(&view, &context.caller, of)?));
            }
            drop(view);
            tokio::select! {
                changed = watcher.wait_for_change() => changed?,
                () = &mut over => self.core.confirm_after_wait(context, read).await?,
            }
            view = self.core.view();
            header = self.core.header_at(view.revision());
        }
    }

    pub async fn observe_election(
        self,
        context: &Context,
        read: ReadOptions,
        of: &ClaimName,
    ) -> Result<Answer<Observer>, Failure> {
        let watcher = self.watch_election(of)?;
        let (header, view) = self.core.read_view(context, read).await?;
        view.require_access(&context.caller, &of.claims_range())?;
        let (service, context, of) = (self.service.clone(), context.clone(), of.clone());
        Ok(Answer::new(header, Observer { service, context, of, watcher, last_reported: None }))
    }

    fn watch_election(self, of: &ClaimName) -> Result<Watcher, Failure> {
        debug_assert!(of.kind == ClaimKind::Election, "only elections are followed");
        let spec = WatchSpec { targets: vec![of.claims_range()], after: None, kinds: Kinds::ALL };
        self.core.watch_hub()?.watch(spec)
    }
}

impl Observer {
    /// Returns the current leader on the first call, and after that waits for a change. Cancel safe.
    pub async fn next(&mut self) -> Result<Leader, Failure> {
        loop {
            let view = self.service.core.view();
            let head = self.service.claim().read_head(&view, &self.context.caller, &self.of)?;
            let leader = Leader { claim: head.holder, revision: view.revision() };
            if self.last_reported.as_ref().is_none_or(|told| !told.has_same_token_and_value(&leader)) {
                self.last_reported = Some(leader.clone());
                return Ok(leader);
            }
            drop(view);
            self.watcher.wait_for_change().await?;
        }
    }

    /// Returns the newest revision that this member has applied, for use in a bookmark.
    #[must_use]
    pub fn revision(&self) -> Revision {
        self.service.core.view().revision()
    }
}
