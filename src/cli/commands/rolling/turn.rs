//! An instance's turn, which is a claim on a semaphore. This module must not know what happens during a turn.

use crate::args::Rollout;
use crate::client::Client;
use crate::session::print_note;
use std::time::Duration;
use tenure_client::internal::claim::{AcquireError, Claim, ClaimKind, ClaimPlan};

const RETRY_DELAY: Duration = Duration::from_secs(1);
/// A claim that cannot be released expires with its TTL.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(3);
/// A semaphore keeps its first limit for good. So each instance takes a share of this one, and `--at-once` can change.
const SEMAPHORE_LIMIT: u64 = 10_100;

pub(super) struct Turn {
    client: Client,
    plan: ClaimPlan,
    label: &'static str,
    /// Kept here while it waits too, so that it can be withdrawn after a cancellation.
    claim: Option<Claim>,
}

impl Turn {
    pub(super) fn new(client: &Client, name: &str, args: &Rollout, label: &'static str) -> Self {
        let plan = ClaimPlan {
            kind: ClaimKind::Semaphore,
            name: name.to_owned(),
            ttl: args.ttl,
            owner: None,
            limit: Some(SEMAPHORE_LIMIT),
            permits: Some(SEMAPHORE_LIMIT / args.at_once),
            value: None,
            only_try: false,
            wait: None,
        };
        Self { client: client.clone(), plan, label, claim: None }
    }

    /// Waits for the turn, through any outage.
    pub(super) async fn acquire(&mut self) {
        let mut reported = None;
        while let Err(error) = self.try_acquire().await {
            if let AcquireError::Failed(error) = error
                && reported.replace(error.to_string()) != Some(error.to_string())
            {
                print_note(&format!("{}: cannot get a turn from {}: {error}; retrying", self.label, self.plan));
            }
            self.release().await;
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }

    async fn try_acquire(&mut self) -> Result<(), AcquireError> {
        let claim = Claim::new(self.client.clone(), self.plan.clone())?;
        Box::pin(self.claim.insert(claim).acquire(None)).await
    }

    async fn renew_until_lost(&mut self) {
        while let Some(claim) = &mut self.claim
            && claim.renew_when_due().await
        {}
    }

    /// Returns `None` if the turn is lost first.
    pub(super) async fn run_while_held<T>(&mut self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            () = self.renew_until_lost() => None,
            done = work => Some(done),
        }
    }

    /// Finishes `work` even if the turn is lost, because a restart cannot be taken back. The turn is then acquired again.
    pub(super) async fn hold_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            if let Some(done) = self.run_while_held(&mut work).await {
                return done;
            }
            let acquire_again = async {
                self.release().await;
                self.acquire().await;
            };
            tokio::select! {
                done = &mut work => return done,
                () = acquire_again => {}
            }
        }
    }

    pub(super) async fn release(&mut self) {
        if let Some(claim) = &self.claim {
            tokio::time::timeout(RELEASE_TIMEOUT, claim.release(Some(RELEASE_TIMEOUT))).await.ok();
        }
        self.claim = None;
    }
}
