//! An instance's turn, which is a claim on a semaphore. This module must not know what happens during a turn.

use crate::args::Rollout;
use serde_json::json;
use std::convert::Infallible;
use std::time::Duration;
use tenure_client::internal::claim::{AcquireError, Claim, ClaimKind, ClaimPlan};
use tenure_messages::access::PermissionCheck;
use tenure_shell::client::{Client, Method, Request};
use tenure_shell::session::print_note;
use tokio::sync::watch;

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
    async fn acquire(&mut self) {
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

    /// Holds a turn whenever one is wanted. A lost turn is acquired again, because a restart cannot be taken back.
    pub(super) async fn hold_while_wanted(
        &mut self,
        is_wanted: &watch::Sender<bool>,
        is_held: &watch::Sender<bool>,
    ) -> Infallible {
        self.report_missing_right().await;
        let mut is_wanted = is_wanted.subscribe();
        loop {
            is_wanted.wait_for(|is_wanted| *is_wanted).await.ok();
            let hold = async {
                self.acquire().await;
                is_held.send_replace(true);
                self.renew_until_lost().await;
            };
            tokio::select! {
                () = hold => {}
                _ = is_wanted.changed() => {}
            }
            is_held.send_if_modified(std::mem::take);
            self.release().await;
        }
    }

    /// The first change may be weeks away.
    async fn report_missing_right(&self) {
        let name = &self.plan.name;
        let question = json!({ "action": "take", "semaphores": name });
        let answer = self.client.send(&Request::new(Method::Post, "/v1/auth/check").with_json_body(&question)).await;
        if answer.and_then(|answer| answer.json::<PermissionCheck>()).is_ok_and(|answer| !answer.allowed) {
            print_note(&format!(
                "{}: cannot take turns, so no change will arrive: the role needs --take-semaphore {name}",
                self.label
            ));
        }
    }

    pub(super) async fn release(&mut self) {
        if let Some(claim) = &self.claim {
            tokio::time::timeout(RELEASE_TIMEOUT, claim.release(Some(RELEASE_TIMEOUT))).await.ok();
        }
        self.claim = None;
    }
}
