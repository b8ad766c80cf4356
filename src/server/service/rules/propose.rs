//! Proposes a write under a schema: tries it on the newest state, validates the result, and proposes it on the condition
//! that the result is still the same. If another write came first, it starts again.
//!
//! Invariants: an attempt is repeated only after a rejection that left no trace. Writers of one scope take turns, on this
//! member through a lock and between members through `View::is_turn_of`. Both are only for progress; apply decides.
//!
//! This module must not know the rules of JSON Schema.

use super::Purpose;
use crate::Context;
use crate::core::Core;
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_machine::View;
use tenure_model::key::rules::Scope;
use tenure_model::limits::SCHEMA_TURN_MS;
use tenure_model::log::{Command, Outcome, Proposal, SchemaCheck};
use tenure_model::{Failure, Rejection, Why};

fn is_unchecked(outcome: &Outcome) -> bool {
    matches!(outcome.result, Err(Rejection::SchemaUnchecked(_)))
}

impl Core {
    pub(crate) fn needs_validation(&self, view: &View, command: &Command) -> bool {
        !view.find_rules_in_reach(command).is_empty()
    }

    /// Proposes any command. A violation is returned as a rejection in the outcome.
    pub(crate) async fn propose_if_valid(&self, context: &Context, proposal: &Proposal) -> Result<Outcome, Failure> {
        if !self.needs_validation(&self.view(), &proposal.command) {
            let outcome = self.propose_when_open(context, proposal).await?;
            // This member may not have applied a new schema yet.
            if !is_unchecked(&outcome) {
                return Ok(outcome);
            }
        }
        Box::pin(self.validate_and_propose(context, proposal)).await
    }

    async fn validate_and_propose(&self, context: &Context, proposal: &Proposal) -> Result<Outcome, Failure> {
        let (clock, writer) = (&self.parts().clock, self.parts().entropy.next_u64());
        let deadline = clock.monotonic().saturating_add(context.timeout);
        let timed_out = || Failure::not_proposed(Why::Timeout);
        let with_time_left = || {
            let timeout = deadline.checked_sub(clock.monotonic()).filter(|left| !left.is_zero());
            timeout.map(|timeout| Context::new(context.caller.clone(), timeout)).ok_or_else(timed_out)
        };
        let find_scopes = || self.view().find_rules_in_reach(&proposal.command).scopes;
        let lock = self.namespace.share.scope_locks.find_lock(&find_scopes());
        let _turn = tokio::time::timeout(context.timeout, lock.lock()).await.map_err(|_| timed_out())?;
        loop {
            self.read_barrier(&with_time_left()?).await?;
            self.ensure_exists()?;
            self.wait_for_turn(writer, &find_scopes(), with_time_left()?.timeout).await;
            let trial = match self.simulate_and_validate(&with_time_left()?, proposal, Purpose::Write).await {
                Err(Failure::Rejected(rejection)) => return Ok(Outcome::new(Err(rejection))),
                trial => trial?,
            };
            // A command that the dry run rejects is proposed too, so that apply records its outcome as for any other.
            let check = SchemaCheck { seen: trial.seen, digest: trial.digest, writer };
            let checked = Proposal { check: Some(check), ..proposal.clone() };
            let outcome = self.propose_when_open(&with_time_left()?, &checked).await?;
            if !is_unchecked(&outcome) {
                return Ok(outcome);
            }
        }
    }

    /// The wait is bounded, because an earlier writer may have given up.
    async fn wait_for_turn(&self, writer: u64, scopes: &BTreeSet<Scope>, timeout: Duration) {
        let mut applied = self.parts().consensus.reads().watch_applied();
        let turn = applied.wait_for(|_| self.view().is_turn_of(writer, scopes, self.estimate_elapsed_ms()));
        tokio::time::timeout(timeout.min(Duration::from_millis(SCHEMA_TURN_MS)), turn).await.ok();
    }
}
