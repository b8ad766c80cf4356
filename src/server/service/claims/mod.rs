//! Claims: the one mechanism behind locks, semaphores and elections. A claim is a key attached to a lease. The claims
//! on a name queue by their create revision, which is also the fencing token (`model::claim`).
//!
//! Invariants: only the queue decides whether a claim is held, so our clients and those of etcd's concurrency package
//! exclude each other; a client is told that it holds a claim only if it did when its own write was applied, or if a
//! later linearizable read confirmed both claim and lease; a client that stops waiting leaves the queue, unless its
//! request can be repeated; the same lease, claim id or idempotency key gets the same claim. A handover involves no
//! timer: a waiter is woken by the deletion that unblocks it.

mod acquire;
mod election;
pub(super) mod etcd_queues;
mod hold;
mod id;
mod put;
mod queue;
pub(super) mod queue_orders;
mod queue_position;
mod release;
#[cfg(test)]
mod tests;
pub(super) mod txns;

pub use acquire::Acquired;
pub use election::Leader;
pub use election::Observer;
pub use hold::Hold;
pub use hold::HoldStep;
pub use put::{ClaimPut, ClaimPutResult};
pub use queue::ClaimList;
pub use queue_position::SavedClaim;

use bytes::Bytes;
use tenure_model::{ClaimName, LeaseId, LeaseLabel, Revision};

/// The lease to attach a claim to.
#[derive(Debug, Clone)]
pub enum Session {
    /// A new lease that ends with the claim. The label identifies the claim to people.
    New {
        ttl_ms: u64,
        label: LeaseLabel,
    },
    Lease(LeaseId),
}

#[derive(Debug, Clone)]
pub struct ClaimRequest {
    pub of: ClaimName,
    pub session: Session,
    /// The value that an election's candidate publishes. Empty for locks and semaphores.
    pub value: Bytes,
    /// The number of permits for a semaphore; 1 for locks and elections.
    pub permits: u64,
    /// A semaphore's limit: stored if it has none yet, and otherwise required to match.
    pub limit: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claim {
    pub of: ClaimName,
    /// The claim's key. Other clients may name their keys differently from ours.
    pub key: Bytes,
    pub held: bool,
    /// The number of claims ahead of this one.
    pub position: u64,
    pub token: Revision,
    pub lease: LeaseId,
    pub label: LeaseLabel,
    pub value: Bytes,
    pub permits: u64,
    pub ttl_ms: u64,
    /// The lease's remaining time. `None` if only another member knows it.
    pub remaining_ms: Option<u64>,
}

/// All claims on a name, holders first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimQueue {
    pub of: ClaimName,
    /// A semaphore's limit. `None` if it has not been set.
    pub limit: Option<u64>,
    pub claims: Vec<Claim>,
    pub revision: Revision,
}

impl ClaimQueue {
    pub fn holders(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().take_while(|claim| claim.held)
    }

    pub fn waiters(&self) -> impl Iterator<Item = &Claim> {
        self.claims.iter().skip_while(|claim| claim.held)
    }

    #[must_use]
    pub fn find(&self, lease: LeaseId) -> Option<&Claim> {
        self.claims.iter().find(|claim| claim.lease == lease)
    }
}
