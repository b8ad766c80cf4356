//! Describes what autopilot sees, what it would do next, and what it has done. Only the leader knows all of that.
//!
//! This module must not know how the description is shown to a client.

use super::facts::{ClusterFacts, MemberFacts, MemberHealth};
use super::plan::{Wait, plan_next_step};
use crate::questions::Question;
use crate::{Answer, Autopilot, Context};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tenure_model::Failure;
use tenure_model::group::GroupId;
use tenure_model::group::autopilot::{AutopilotSettings, Departure, StepRecord};

/// While autopilot runs, the members' answers are always newer than this, so a request does not wait for them.
const OBSERVATION_AGE_MAX: Duration = Duration::from_millis(3_500);

#[derive(Debug, Serialize, Deserialize)]
pub struct AutopilotStatus {
    pub settings: AutopilotSettings,
    pub next: Option<StepDescription>,
    pub waits: Vec<Wait>,
    /// Ordered by name.
    pub members: Vec<MemberStatus>,
    pub managed_groups: Vec<GroupId>,
    /// Newest first.
    pub recent_steps: Vec<StepRecord>,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct StepDescription {
    pub action: String,
    pub text: String,
    pub reason: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct MemberStatus {
    pub id: u64,
    pub name: String,
    pub zone: String,
    pub is_voter: bool,
    pub health: MemberHealth,
    pub departure: Option<Departure>,
    pub groups: Vec<GroupId>,
    pub leads: Vec<GroupId>,
}

impl AutopilotStatus {
    /// Whether there is nothing to do, and nothing to wait for.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        self.next.is_none() && self.waits.is_empty()
    }
}

fn describe_member(facts: &ClusterFacts, id: u64, member: &MemberFacts) -> MemberStatus {
    MemberStatus {
        id,
        name: member.name.clone(),
        zone: member.zone.clone(),
        is_voter: member.is_voter,
        health: member.health,
        departure: member.departure.clone(),
        groups: facts.list_groups_on(id).collect(),
        leads: facts.list_groups_led_by(id).collect(),
    }
}

impl Autopilot<'_> {
    /// # Errors
    /// If there is no leader.
    pub async fn describe(self, context: &Context) -> Result<Answer<AutopilotStatus>, Failure> {
        let cluster = self.service.default_namespace_handle();
        cluster.core.read_barrier(context).await?;
        let status = Question::AutopilotStatus.ask_leader(&cluster.core, context.timeout).await;
        // The question changes nothing, so its outcome is never in doubt.
        let status = status.map_err(|failure| match failure {
            Failure::Unavailable { why, .. } => Failure::not_proposed(why),
            failure => failure,
        })?;
        Ok(Answer::new(self.core.header(), status))
    }

    pub(crate) async fn describe_as_leader(self) -> Result<AutopilotStatus, Failure> {
        let (facts, table) = self.collect_facts(OBSERVATION_AGE_MAX).await?;
        let mut plan = plan_next_step(&facts);
        // The rounds know which waits have lasted, and which steps keep failing.
        for text in self.list_blockers() {
            match plan.waits.iter_mut().find(|wait| wait.text == text) {
                Some(wait) => wait.needs_operator = true,
                None => plan.waits.push(Wait { text, needs_operator: true }),
            }
        }
        let mut members: Vec<_> =
            facts.members.iter().map(|(id, member)| describe_member(&facts, *id, member)).collect();
        members.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(AutopilotStatus {
            settings: table.settings,
            next: plan.next.map(|step| StepDescription {
                action: step.action.name().to_owned(),
                text: step.text,
                reason: step.reason,
            }),
            waits: plan.waits,
            members,
            managed_groups: table.groups.into_iter().collect(),
            recent_steps: table.recent_steps.into(),
        })
    }
}
