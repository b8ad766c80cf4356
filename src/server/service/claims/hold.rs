//! A claim that a stream holds: the member keeps its lease alive, and reports its status.
//!
//! Invariants: a claim with its own lease is reported as held only right after a renewal, so a stream that is silent
//! for the TTL has lost it. A member that shuts down leaves a held claim to its holder, as a member that crashes does.
//! This module must not know the format of the stream.

use super::Claim;
use super::queue::QueueHead;
use super::queue_position::QueuedClaim;
use std::time::Duration;
use tenure_model::{Failure, Why};
use tenure_net::ClientProbe;

const RENEW_RETRY_DELAY: Duration = Duration::from_millis(200);
/// How often a stream reports the status of its claim.
const STATUS_INTERVAL: Duration = Duration::from_secs(5);

/// A claim that lasts as long as `next` keeps being called.
#[derive(Debug)]
pub struct Hold {
    queued: QueuedClaim,
    /// The deadline for waiting, on the monotonic clock.
    wait_deadline: Option<Duration>,
    held: bool,
    /// The claim as it was created, which is reported first.
    initial_claim: Option<Claim>,
    /// The last renewal found no leader, or the client did not answer. The TTL bounds how long that can go on.
    renew_soon: bool,
    probe: ClientProbe,
}

impl Drop for Hold {
    fn drop(&mut self) {
        if self.held && (self.queued.service.stopping().is_cancelled() || self.probe.is_cut_off()) {
            self.queued.keep_after_drop();
        }
    }
}

/// A status update from a `Hold`.
#[derive(Debug, Clone)]
pub enum HoldStep {
    Stands(Claim),
    /// The wait timed out while another claim was held.
    Refused {
        holder: Option<Claim>,
        waiting: u64,
    },
    /// The claim is lost, or the member is shutting down.
    Lost(Failure),
}

impl Hold {
    pub(super) fn new(mut queued: QueuedClaim, claim: Claim, until: Option<Duration>) -> Self {
        queued.is_waiting &= !claim.held;
        Self {
            queued,
            wait_deadline: until,
            held: claim.held,
            initial_claim: Some(claim),
            renew_soon: false,
            probe: ClientProbe::default(),
        }
    }

    /// Returns the probe that must get an answer from the client before each renewal.
    pub fn client_probe(&self) -> ClientProbe {
        self.probe.clone()
    }

    /// The TTL of the claim's own lease, which this stream renews.
    pub fn own_ttl(&self) -> Option<Duration> {
        self.queued.own_ttl_ms.map(Duration::from_millis)
    }

    /// Returns the next status: the first one immediately, then on each change, and again every few seconds. Nothing
    /// follows `Refused` or `Lost`. The lease is kept alive only during these calls.
    pub async fn next(&mut self) -> HoldStep {
        if let Some(claim) = self.initial_claim.take() {
            return HoldStep::Stands(claim);
        }
        let step = if self.held { self.next_step_as_holder().await } else { self.next_step_as_waiter().await };
        if step.is_err() && !self.held {
            self.queued.withdraw_if_stopping().await;
        }
        step.unwrap_or_else(HoldStep::Lost)
    }

    /// Returns the time until the next status update. The claim's own lease is renewed at the same time, so that the
    /// status is true when it is sent.
    fn next_update_delay(&self) -> Duration {
        if self.renew_soon {
            return RENEW_RETRY_DELAY;
        }
        let ttl_ms = self.queued.own_ttl_ms.unwrap_or(u64::MAX);
        Duration::from_millis(ttl_ms / 3).min(STATUS_INTERVAL)
    }

    async fn renew_own_lease(&mut self) -> Result<(), Failure> {
        let Some(ttl_ms) = self.queued.own_ttl_ms else { return Ok(()) };
        if tokio::time::timeout(Duration::from_millis(ttl_ms / 3), self.probe.wait_for_client()).await.is_err() {
            self.renew_soon = true;
            return Ok(());
        }
        let within = Duration::from_millis(ttl_ms).saturating_sub(self.next_update_delay());
        let renewed =
            self.queued.service.lease().keep_alive(&self.queued.context_with_timeout(within), self.queued.lease).await;
        self.renew_soon = matches!(renewed, Err(Failure::Unavailable { .. }));
        match renewed {
            Ok(_) | Err(Failure::Unavailable { .. }) => Ok(()),
            Err(failure) => Err(failure),
        }
    }

    async fn next_step_as_holder(&mut self) -> Result<HoldStep, Failure> {
        loop {
            let queued = &self.queued;
            let mut own = queued.service.core.watch_hub()?.register_key_wait(queued.key.clone())?;
            queued.read_current()?;
            tokio::select! {
                running = own.changed() => if !running {
                    return Err(Failure::not_proposed(Why::ShuttingDown));
                },
                () = tokio::time::sleep(self.next_update_delay()) => {}
                () = queued.service.stopping().cancelled() => return Err(Failure::not_proposed(Why::ShuttingDown)),
            }
            self.renew_own_lease().await?;
            if !self.renew_soon {
                return self.queued.read_current().map(|(_, claim)| HoldStep::Stands(claim));
            }
        }
    }

    async fn next_step_as_waiter(&mut self) -> Result<HoldStep, Failure> {
        let queued = &self.queued;
        let now = queued.service.core.parts().clock.monotonic();
        let left = self.wait_deadline.map_or(Duration::MAX, |until| until.saturating_sub(now));
        let pause = self.next_update_delay();
        tokio::select! {
            confirmed = queued.wait_until_confirmed_held() => {
                let claim = confirmed?.claim;
                self.held = true;
                queued.service.core.parts().metrics.claim_handovers.inc();
                self.queued.is_waiting = false;
                Ok(HoldStep::Stands(claim))
            }
            () = tokio::time::sleep(pause.min(left)) => {
                if left > pause {
                    self.renew_own_lease().await?;
                    return self.queued.read_as_waiting().map(|(_, claim)| HoldStep::Stands(claim));
                }
                if !queued.leave_queue().await? {
                    self.wait_deadline = None;
                    return self.queued.read_as_waiting().map(|(_, claim)| HoldStep::Stands(claim));
                }
                let QueueHead { holder, waiting } = queued.read_holder_and_other_waiters()?;
                Ok(HoldStep::Refused { holder, waiting })
            }
            () = queued.service.stopping().cancelled() => Err(Failure::not_proposed(Why::ShuttingDown)),
        }
    }
}
