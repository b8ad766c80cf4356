//! What the simulation needs to run autopilot, and to look at it. It must not add logic of its own.

pub use crate::model::group::autopilot::{AutopilotMode, AutopilotPatch};
pub use crate::service::autopilot::{AutopilotStatus, Readmission};

use crate::model::Failure;
use crate::raft::{Consensus, Member};
use crate::service::autopilot::DrainOptions;
use crate::service::{Context, Service};
use std::collections::BTreeSet;

/// Runs a member's autopilot task until it is stopped.
pub async fn run(service: Service, zone: String) {
    service.autopilot().run(zone).await;
}

/// # Errors
/// If a setting is invalid, or there is no leader.
pub async fn configure(service: &Service, context: &Context, patch: AutopilotPatch) -> Result<(), Failure> {
    service.autopilot().configure(context, patch).await
}

/// # Errors
/// If there is no leader.
pub async fn describe(service: &Service, context: &Context) -> Result<AutopilotStatus, Failure> {
    service.autopilot().describe(context).await.map(|answer| answer.body)
}

/// # Errors
/// If the member cannot be drained, or there is no leader.
pub async fn drain_and_remove(service: &Service, context: &Context, id_or_name: &str) -> Result<(), Failure> {
    service.autopilot().drain(context, id_or_name, DrainOptions { removes: true, is_forced: false }).await
}

pub async fn readmit(service: &Service, id: u64, member: Member) -> Readmission {
    service.autopilot().readmit(id, member).await
}

/// Returns the time in ms since 1970 and the text of each step that a member has applied, newest first.
#[must_use]
pub fn list_steps(consensus: &Consensus) -> Vec<(u64, String)> {
    let view = consensus.reader().view();
    let steps = view.group_table().autopilot.iter().flat_map(|autopilot| &autopilot.recent_steps);
    steps.map(|step| (step.wall_ms, format!("{}, because {}", step.text, step.reason))).collect()
}

/// Returns the voters in a replica's newest membership, committed or not. There are two sets during a change.
#[must_use]
pub fn list_voter_sets(consensus: &Consensus) -> Vec<BTreeSet<u64>> {
    consensus.roster().list_voter_sets()
}

/// Whether a member that an operator drains has neither a vote nor a replica left, or has been removed.
#[must_use]
pub fn is_drained(consensus: &Consensus, member: u64) -> bool {
    let (view, roster) = (consensus.reader().view(), consensus.roster());
    let is_marked = view.group_table().autopilot.as_ref().is_some_and(|table| table.departures.contains_key(&member));
    let is_empty = !roster.voters().contains(&member) && view.group_table().list_groups_on(member).next().is_none();
    roster.get(member).is_none() || (is_marked && is_empty)
}
