//! Autopilot's task. On the leader of group 0, it takes one planned step after another.
//!
//! Invariant: a step is logged, audited and recorded only once it has been taken. It must not choose steps.

use super::facts::ClusterFacts;
use super::plan::{Action, Step, plan_next_step};
use super::setbacks::Setbacks;
use crate::Autopilot;
use crate::questions::Question;
use std::collections::BTreeMap;
use std::time::Duration;
use tenure_model::group::autopilot::{AutopilotCommand, AutopilotMode, AutopilotTable, StepRecord};
use tenure_model::group::{GROUP_0, GroupId};
use tenure_model::{Failure, Why, codec};
use tenure_raft::Change;

const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a step, and while a group is changing.
const BUSY_INTERVAL: Duration = Duration::from_millis(200);
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(5);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

impl Autopilot<'_> {
    /// Runs until stopped. `zone` is this member's failure domain, or empty.
    pub async fn run(self, zone: String) {
        self.state.own.lock().zone = zone;
        // A round can take several seconds, and must not leave a gap in this member's health.
        let check_health = async {
            loop {
                self.check_own_health();
                tokio::time::sleep(IDLE_INTERVAL).await;
            }
        };
        tokio::join!(check_health, self.run_rounds());
    }

    async fn run_rounds(self) {
        self.service.settings().wait_for_baseline_level().await;
        let mut setbacks = Setbacks::default();
        loop {
            let pause = if self.mode() != AutopilotMode::Off && self.core.is_leader() {
                self.run_round(&mut setbacks).await
            } else {
                setbacks = Setbacks::default();
                IDLE_INTERVAL
            };
            self.set_blockers(setbacks.list_blockers());
            tokio::time::sleep(pause).await;
        }
    }

    /// Returns the pause before the next round.
    async fn run_round(self, setbacks: &mut Setbacks) -> Duration {
        let outcome = self.observe_and_act(setbacks).await;
        setbacks.record_outcome(outcome.as_ref().err());
        outcome.unwrap_or(IDLE_INTERVAL)
    }

    /// While autopilot is paused, it only observes. The error says what has failed, and why.
    async fn observe_and_act(self, setbacks: &mut Setbacks) -> Result<Duration, String> {
        let collected = self.collect_facts(Duration::ZERO).await;
        let (facts, table) = collected.map_err(|failure| format!("observe the members: {failure}"))?;
        if table.settings.mode != AutopilotMode::On {
            *setbacks = Setbacks::default();
            return Ok(IDLE_INTERVAL);
        }

        // The zones go into the table, so that a later leader knows the zone of a member that no longer answers.
        let zones: BTreeMap<_, _> = facts.members.iter().map(|(id, member)| (*id, member.zone.clone())).collect();
        if zones != table.zones {
            let record = self.propose(AutopilotCommand::RecordMembers { version: table.version, zones }, STEP_TIMEOUT);
            return record.await.map(|()| BUSY_INTERVAL).map_err(|failure| format!("record the members: {failure}"));
        }

        let plan = plan_next_step(&facts);
        setbacks.record_waits(plan.waits, table.settings, self.now());
        let Some(step) = plan.next else {
            let is_changing = facts.groups.values().any(|group| !group.is_settled && group.leader.is_some());
            return Ok(if is_changing { BUSY_INTERVAL } else { IDLE_INTERVAL });
        };
        self.take_step(&step, &facts, &table).await.map_err(|failure| format!("{}: {failure}", step.text))?;
        Ok(BUSY_INTERVAL)
    }

    fn set_blockers(self, blockers: Vec<String>) {
        let mut known = self.state.blockers.lock();
        for blocker in blockers.iter().filter(|blocker| !known.contains(blocker)) {
            tracing::warn!("autopilot needs an operator: {blocker}");
        }
        *known = blockers;
    }

    async fn take_step(self, step: &Step, facts: &ClusterFacts, table: &AutopilotTable) -> Result<(), Failure> {
        let (record, membership) =
            (self.build_record(step.action.name(), &step.text, &step.reason), self.core.cluster().membership());
        match step.action.clone() {
            Action::ChangeGroup(change) => {
                let command = AutopilotCommand::ChangeGroup { version: table.version, change, record: record.clone() };
                return self.propose(command, STEP_TIMEOUT).await.map(|()| self.log_step(&record));
            }
            Action::SetVoters(voters) => {
                let change = membership.set_voters(facts.select_members(|member| member.is_voter), voters);
                tokio::time::timeout(STEP_TIMEOUT, change).await.unwrap_or(Err(Failure::not_proposed(Why::Timeout)))?;
            }
            Action::RemoveMember(id) => {
                membership.change(Change::Remove { id, force: false }, STEP_TIMEOUT).await.map(drop)?
            }
            Action::MoveLeader { group: GROUP_0, to } => {
                membership.change(Change::Lead { to: Some(to) }, TRANSFER_TIMEOUT).await?;
            }
            Action::MoveLeader { group, to } => self.move_leader(group, to).await?,
        }
        self.log_and_record_step(record).await;
        Ok(())
    }

    /// This member may have no replica of the group, so it asks the new leader to request the transfer.
    async fn move_leader(self, group: GroupId, to: u64) -> Result<(), Failure> {
        let (question, deadline) = (codec::encode(&Question::TakeLeadership { group })?, self.now() + TRANSFER_TIMEOUT);
        // The facts show whether it arrived.
        self.core.cluster().questions().ask_member(to, question.into(), TRANSFER_TIMEOUT).await.ok();
        while self.now() < deadline {
            tokio::time::sleep(BUSY_INTERVAL).await;
            let (facts, _) = self.collect_facts(Duration::ZERO).await?;
            if facts.groups.get(&group).is_some_and(|group| group.leader == Some(to)) {
                return Ok(());
            }
        }
        Err(Failure::not_proposed(Why::Timeout))
    }

    /// Asks a group's leader to transfer the leadership to this member, and does not wait for it.
    pub(crate) fn request_leadership(self, group: GroupId) {
        let Some(replica) = self.service.groups().find_running(group) else { return };
        let (consensus, to) = (replica.core.parts().consensus.clone(), Some(replica.core.raft_id()));
        replica.core.parts().tasks.spawn_until_stop("leadership request", async move {
            if let Err(failure) = consensus.membership().change(Change::Lead { to }, TRANSFER_TIMEOUT).await {
                tracing::debug!(group, %failure, "failed to take over the leadership");
            }
        });
    }

    pub(super) fn build_record(self, action: &str, text: &str, reason: &str) -> StepRecord {
        let wall_ms = self.core.parts().clock.wall_ms();
        StepRecord { wall_ms, action: action.to_owned(), text: text.to_owned(), reason: reason.to_owned() }
    }

    fn log_step(self, StepRecord { action, text, reason, .. }: &StepRecord) {
        tracing::info!(action, reason, "autopilot: {text}");
        self.service.audit().log_autopilot_step(&format!("{text}: {reason}"));
    }

    pub(super) async fn log_and_record_step(self, record: StepRecord) {
        self.log_step(&record);
        if let Err(failure) = self.propose(AutopilotCommand::RecordStep(record), STEP_TIMEOUT).await {
            tracing::warn!(%failure, "autopilot's last step may be missing from `tenure autopilot status`");
        }
    }
}
