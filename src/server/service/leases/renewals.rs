//! Forwards lease renewals from this member to the leader in batches.
//!
//! One batch is in flight at a time, and renewals that arrive meanwhile share the next, so each batch costs the leader
//! one leadership check. A renewal that needs more than a lookup (its lease is being expired, or it must be logged) is
//! sent individually. Invariants: the leader's check begins after every renewal in the batch was requested; no batch
//! waits for a lease; the queue is never longer than the number of requests. It must not know what becomes of a
//! lease: only the leader does.

use crate::questions::{Question, Renewed};
use crate::{Answer, Context, Parts, Service};
use futures_util::future::join_all;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_model::{Caller, Failure, LeaseId, NamespaceId, Revision, Why, limits};
use tokio::sync::{Semaphore, oneshot};

/// How long a batch may take before its renewals are sent individually.
const BATCH_TIMEOUT: Duration = Duration::from_secs(1);
/// Individual renewals share their connection with votes and read barriers, and must leave room for those.
const SINGLE_RENEWALS_MAX: usize = limits::PEER_CALLS_MAX / 2;

#[derive(Debug)]
pub(crate) struct Renewals {
    queue: Mutex<RenewalQueue>,
    single_renewals: Semaphore,
}

impl Default for Renewals {
    fn default() -> Self {
        Self { queue: Mutex::default(), single_renewals: Semaphore::new(SINGLE_RENEWALS_MAX) }
    }
}

#[derive(Debug, Default)]
struct RenewalQueue {
    waiting: Vec<PendingRenewal>,
    /// A task is sending batches, and will pick up all waiting renewals.
    is_sending: bool,
}

#[derive(Debug)]
struct PendingRenewal {
    namespace: NamespaceId,
    caller: Caller,
    id: LeaseId,
    reply_to: oneshot::Sender<Option<(u64, Revision)>>,
}

impl Renewals {
    /// Queues a renewal. Returns true if the caller has to start the sending task.
    fn enqueue(&self, waiting: PendingRenewal) -> bool {
        let mut gathered = self.queue.lock();
        gathered.waiting.push(waiting);
        !std::mem::replace(&mut gathered.is_sending, true)
    }

    /// Takes the next batch. An empty one means that the sending task must stop.
    fn take_batch(&self) -> Vec<PendingRenewal> {
        let mut gathered = self.queue.lock();
        let count = gathered.waiting.len().min(limits::RENEWALS_PER_REQUEST_MAX);
        gathered.is_sending = count > 0;
        gathered.waiting.drain(..count).collect()
    }

    /// Forwards a renewal to the leader, in a batch if possible.
    pub(super) async fn forward_to_leader(
        &self,
        service: &Service,
        context: &Context,
        id: LeaseId,
    ) -> Result<Answer<u64>, Failure> {
        let Parts { clock, tasks, .. } = service.core.parts();
        let until = clock.monotonic().saturating_add(context.timeout);
        let (told, answered) = oneshot::channel();
        let namespace = service.core.namespace.id;
        if self.enqueue(PendingRenewal { namespace, caller: context.caller.clone(), id, reply_to: told }) {
            tasks.spawn("renewals", forward_batches(service.clone()));
        }
        let (ttl_ms, revision) = match tokio::time::timeout(context.timeout, answered).await {
            Ok(Ok(Some(renewed))) => renewed,
            _ => {
                let time_left = || until.saturating_sub(clock.monotonic());
                let permit = tokio::time::timeout(time_left(), self.single_renewals.acquire()).await;
                let _permit = permit.map_err(|_| Failure::not_proposed(Why::Timeout))?;
                let question = Question::KeepAlive { caller: context.caller.clone(), id };
                question.ask_leader(&service.core, time_left()).await?
            }
        };
        Ok(Answer::new(service.core.header_at(revision), ttl_ms))
    }
}

async fn forward_batches(service: Service) {
    loop {
        let waiting = service.lease().state.take_batch();
        if waiting.is_empty() {
            return;
        }
        let mut by_namespace: BTreeMap<NamespaceId, Vec<PendingRenewal>> = BTreeMap::new();
        for one in waiting {
            by_namespace.entry(one.namespace).or_default().push(one);
        }
        join_all(by_namespace.into_iter().map(|(namespace, waiting)| forward_batch(&service, namespace, waiting)))
            .await;
    }
}

async fn forward_batch(service: &Service, namespace: NamespaceId, waiting: Vec<PendingRenewal>) {
    // A request that gets no answer here asks the leader itself, and learns the reason that way.
    let Ok(service) = service.namespace_table().find_by_id(namespace) else { return };
    let question = Question::KeepAlives(waiting.iter().map(|one| (one.caller.clone(), one.id)).collect());
    let asked = service.stopping().run_until_cancelled(question.ask_leader(&service.core, BATCH_TIMEOUT));
    let Renewed { ttls_ms, revision } = asked.await.and_then(Result::ok).unwrap_or_default();
    let renewed = ttls_ms.into_iter().chain(std::iter::repeat(None));
    for (one, ttl_ms) in waiting.into_iter().zip(renewed) {
        // The request may have been dropped meanwhile.
        one.reply_to.send(ttl_ms.map(|ttl_ms| (ttl_ms, revision))).ok();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build_renewal(id: LeaseId) -> PendingRenewal {
        PendingRenewal { namespace: 0, caller: Caller::Anonymous, id, reply_to: oneshot::channel().0 }
    }

    fn collect_lease_ids(taken: Vec<PendingRenewal>) -> Vec<LeaseId> {
        taken.into_iter().map(|one| one.id).collect()
    }

    #[test]
    fn renewals_that_arrive_during_a_batch_share_the_next_one() {
        let renewals = Renewals::default();
        assert!(renewals.enqueue(build_renewal(1)));
        assert_eq!(collect_lease_ids(renewals.take_batch()), [1]);
        assert!(!renewals.enqueue(build_renewal(2)) && !renewals.enqueue(build_renewal(3)), "the first still asks");
        assert_eq!(collect_lease_ids(renewals.take_batch()), [2, 3]);
        assert!(renewals.take_batch().is_empty());
        assert!(renewals.enqueue(build_renewal(4)), "nobody asks any more");
    }

    #[test]
    fn batch_size_is_bounded_and_the_rest_goes_in_the_next_batch() {
        let renewals = Renewals::default();
        for id in 0..i64::try_from(limits::RENEWALS_PER_REQUEST_MAX).unwrap() + 1 {
            renewals.enqueue(build_renewal(id));
        }
        assert_eq!(renewals.take_batch().len(), limits::RENEWALS_PER_REQUEST_MAX);
        assert_eq!(renewals.take_batch().len(), 1);
    }
}
