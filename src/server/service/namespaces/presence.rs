//! Whether a handle's store still serves its namespace, which may be moving, have moved, or have been deleted.
//!
//! Invariants: nothing linearizable is answered from a closed store, and requests wait for it instead. A request for a
//! namespace that has left fails as `NotReady` and has changed nothing, so it can be sent to the new group. Streams end
//! as they do at shutdown. This module must not know where the namespace has gone.

use crate::Context;
use crate::core::Core;
use std::time::Duration;
use tenure_model::log::{Outcome, Proposal};
use tenure_model::{Failure, Need, Rejection, Why};
use tokio_util::sync::CancellationToken;

impl Core {
    fn has_current_store(&self) -> bool {
        let current = || self.parts().consensus.readers().get(self.namespace.id);
        self.is_default() || current().is_some_and(|reader| reader.has_same_store(&self.namespace.reader))
    }

    /// Whether the namespace has left this handle's store, and still exists as far as this member knows.
    pub(crate) fn has_moved(&self) -> bool {
        !self.has_current_store() && self.table_view().name_of_namespace(self.namespace.id).is_some()
    }

    pub(crate) fn is_open(&self) -> bool {
        self.is_default() || (!self.view().is_closed() && self.has_current_store())
    }

    /// Fails if the namespace has moved or been deleted since this handle was made.
    pub(crate) fn ensure_exists(&self) -> Result<(), Failure> {
        if self.has_current_store() {
            return Ok(());
        }
        self.ensure_not_moved()?;
        Err(Rejection::NamespaceNotFound(self.namespace.name.to_string()).into())
    }

    fn ensure_not_moved(&self) -> Result<(), Failure> {
        if self.has_moved() { Err(Failure::not_proposed(Why::NotReady)) } else { Ok(()) }
    }

    /// Waits while the store is closed. A namespace that has been deleted is no error here.
    pub(crate) async fn wait_until_open(&self, timeout: Duration) -> Result<(), Failure> {
        if self.is_open() { Ok(()) } else { Box::pin(self.wait_for_decision(timeout)).await }
    }

    async fn wait_for_decision(&self, timeout: Duration) -> Result<(), Failure> {
        let mut applied = self.parts().consensus.reads().watch_applied();
        let is_decided = |_: &_| !self.view().is_closed() || !self.has_current_store();
        let decided = async { applied.wait_for(is_decided).await.is_ok() };
        match tokio::time::timeout(timeout, self.parts().tasks.stopping().run_until_cancelled(decided)).await {
            Ok(Some(true)) => self.ensure_not_moved(),
            Ok(_) => Err(Failure::not_proposed(Why::ShuttingDown)),
            Err(_) => Err(Failure::not_proposed(Why::Timeout)),
        }
    }

    /// Proposes a command once the store is open, and again if the store was closed before the command reached it.
    pub(crate) async fn propose_when_open(&self, context: &Context, proposal: &Proposal) -> Result<Outcome, Failure> {
        let (consensus, clock) = (&self.parts().consensus, &self.parts().clock);
        if self.is_default() {
            return consensus.submit(proposal, context.timeout).await;
        }
        let deadline = clock.monotonic().saturating_add(context.timeout);
        let left = || deadline.saturating_sub(clock.monotonic());
        loop {
            self.wait_until_open(left()).await?;
            let outcome = consensus.submit(proposal, left()).await?;
            let is_closed = match &outcome.result {
                Err(Rejection::NamespaceClosed(_)) => true,
                Err(rejection) if self.may_mean_moved(rejection) => false,
                _ => return Ok(outcome),
            };
            // This member may not have applied what the leader has.
            Box::pin(consensus.read_barrier(left())).await?;
            self.ensure_not_moved()?;
            if !is_closed {
                return Ok(outcome);
            }
        }
    }

    /// Whether a group that lacks this namespace would give this rejection.
    fn may_mean_moved(&self, rejection: &Rejection) -> bool {
        let is_missing = matches!(
            rejection,
            Rejection::NamespaceNotFound(_) | Rejection::PermissionDenied(Need::Namespace(_)) | Rejection::Auth(_)
        );
        is_missing && !self.group_table().groups.is_empty()
    }

    /// Cancelled when shutdown begins, or the namespace moves away.
    pub(crate) fn shutdown_token(&self) -> &CancellationToken {
        let stopping = self.parts().tasks.stopping();
        if self.is_default() {
            return stopping;
        }
        self.namespace.departure.get_or_init(|| {
            let hubs = &self.parts().hubs;
            let token = hubs.get_departure_token(self.namespace.id, stopping, || self.has_current_store());
            token.unwrap_or_else(|| {
                let own = stopping.child_token();
                if self.has_moved() {
                    own.cancel();
                }
                own
            })
        })
    }
}
