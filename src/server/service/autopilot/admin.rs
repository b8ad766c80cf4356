//! An operator's requests: changing autopilot's settings, and draining members.
//!
//! Invariant: a request is one entry in group 0's log, and does not wait for its effect. The API layer has checked the
//! caller's rights. It must not know which steps follow.

use super::plan::MEMBERS_MIN;
use super::steps::STEP_TIMEOUT;
use crate::{Autopilot, Context};
use std::time::Duration;
use tenure_model::group::autopilot::{AutopilotCommand, AutopilotMode, AutopilotPatch, Departure};
use tenure_model::{Failure, Rejection};

const RETRY_PAUSE: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy)]
pub struct DrainOptions {
    /// Remove the member once it is drained and has stopped.
    pub removes: bool,
    /// Allow fewer than three members to remain.
    pub is_forced: bool,
}

fn refusal(problem: String) -> Failure {
    Rejection::CannotDrain(problem).into()
}

impl Autopilot<'_> {
    /// # Errors
    /// `Invalid` for a setting that is out of range.
    pub async fn configure(self, context: &Context, patch: AutopilotPatch) -> Result<(), Failure> {
        context.ensure_auditable()?;
        self.propose(AutopilotCommand::Configure(patch), context.timeout).await?;
        tracing::info!(state = patch.mode.map(AutopilotMode::name), "changed autopilot's settings");
        Ok(())
    }

    /// Turns autopilot on in a cluster that this member has created, unless an operator has turned it on or off first.
    /// Returns once either is committed.
    pub async fn turn_on_in_new_cluster(self) {
        self.service.settings().wait_for_baseline_level().await;
        while self.propose(AutopilotCommand::TurnOnUnlessChosen, STEP_TIMEOUT).await.is_err() {
            tokio::time::sleep(RETRY_PAUSE).await;
        }
        tracing::info!(state = self.mode().name(), "applied --autopilot to the new cluster");
    }

    /// Has a member hand everything over. It gets nothing new until the drain is cancelled.
    ///
    /// # Errors
    /// If there is no such member, autopilot is off, or too few members would remain.
    pub async fn drain(self, context: &Context, id_or_name: &str, options: DrainOptions) -> Result<(), Failure> {
        let (member, name) = self.find_drainable(context, id_or_name).await?;
        let table = self.read_table();
        if table.settings.mode == AutopilotMode::Off {
            return Err(refusal("autopilot is off, and it does the draining: turn it on first".to_owned()));
        }

        // Members that are departing or have never started cannot take anything over.
        let mut others = self.core.cluster().roster().list();
        others.retain(|id, other| {
            *id != member && !table.departures.contains_key(id) && !other.incarnation.is_awaiting_join()
        });
        if others.is_empty() {
            return Err(refusal(format!("{name} is the last member: add another first")));
        }
        if others.len() < MEMBERS_MIN && !options.is_forced && !table.departures.contains_key(&member) {
            return Err(refusal(format!(
                "without {name}, the cluster would not survive a failure: add another member first, or force the drain"
            )));
        }

        let departure = if options.removes { Departure::Leaving } else { Departure::Draining };
        let command = if options.is_forced {
            AutopilotCommand::SetDeparture { member, departure: Some(departure) }
        } else {
            AutopilotCommand::StartGuardedDrain { member, departure }
        };
        self.propose(command, context.timeout).await
    }

    /// # Errors
    /// If there is no such member.
    pub async fn cancel_drain(self, context: &Context, id_or_name: &str) -> Result<(), Failure> {
        let (member, _) = self.find_drainable(context, id_or_name).await?;
        if !self.read_table().departures.contains_key(&member) {
            return Ok(());
        }
        self.propose(AutopilotCommand::SetDeparture { member, departure: None }, context.timeout).await
    }

    /// Returns the member's id and name.
    async fn find_drainable(self, context: &Context, id_or_name: &str) -> Result<(u64, String), Failure> {
        context.audit_member_change(id_or_name)?;
        self.core.cluster().read_barrier(context.timeout).await?;
        let (id, member) = self.service.roster().find(id_or_name)?;
        if let Some(Departure::Replaced { .. }) = self.read_table().departures.get(&id) {
            let problem = format!("{} has lost its disk, and is being replaced already", member.name);
            return Err(Rejection::invalid("id", problem).into());
        }
        Ok((id, member.name))
    }

    /// Whether an operator has asked for this member to be drained and then removed.
    pub fn is_leaving(self) -> bool {
        self.read_table().departures.get(&self.core.member().id) == Some(&Departure::Leaving)
    }
}
