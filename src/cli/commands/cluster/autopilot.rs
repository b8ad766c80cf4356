//! `autopilot`: showing and changing what the cluster does by itself.
//!
//! This module must not know how autopilot decides.

use crate::args::{AutopilotCommand, AutopilotSettings};
use crate::client::{Method, Request, format_api_duration};
use crate::commands::access::tokens::{json_request, send_and_print, try_get};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;
use tenure_messages::cluster::autopilot::{AutopilotStatus, MemberStatus, Step, Wait};
use tenure_shell::exit::CliError;
use tenure_shell::listing::{format_count, format_optional, join_cells};
use tenure_shell::output::units::format_size;
use tenure_shell::session::Session;

pub(super) const AUTOPILOT: &str = "/v1/autopilot";
const STEPS_SHOWN: usize = 10;

pub(crate) async fn run_autopilot_command(session: &mut Session, command: &AutopilotCommand) -> Result<(), CliError> {
    let read = Request::new(Method::Get, AUTOPILOT);
    let body = match command {
        AutopilotCommand::Status => return show_status(session, &read).await,
        AutopilotCommand::Plan => return send_and_print(session, &read, describe_plan).await.map(drop),
        AutopilotCommand::On(settings) => settings_to_json(settings, is_in_state(session, "paused").await),
        AutopilotCommand::Pause => json!({"state": "paused"}),
        AutopilotCommand::Resume if is_in_state(session, "off").await => {
            let hint = "turn it on with `tenure autopilot on`".to_owned();
            return Err(CliError::other("autopilot is off, so there is nothing to resume").with_hint(hint));
        }
        AutopilotCommand::Resume => json!({"state": "on"}),
        AutopilotCommand::Off => json!({"state": "off"}),
    };
    let request = json_request(Method::Patch, AUTOPILOT, &body);
    send_and_print(session, &request, |status| vec![describe_state(status)]).await.map(drop)
}

async fn is_in_state(session: &Session, state: &str) -> bool {
    try_get::<AutopilotStatus>(session, AUTOPILOT).await.is_some_and(|status| status.state == state)
}

/// Changing a setting does not end a pause.
fn settings_to_json(settings: &AutopilotSettings, is_paused: bool) -> Value {
    let mut body = json!({
        "voters": settings.voters,
        "groups": settings.groups,
        "replicas": settings.replicas,
        "dead_after": settings.dead_after.map(format_api_duration),
        "stable_after": settings.stable_after.map(format_api_duration),
        "bandwidth": settings.bandwidth,
    });
    if let Some(fields) = body.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
        if fields.is_empty() || !is_paused {
            fields.insert("state".to_owned(), json!("on"));
        }
    }
    body
}

fn describe_state(status: &AutopilotStatus) -> String {
    match status.state.as_str() {
        "on" => {
            let groups = match status.groups {
                0 => "will not create Raft groups".to_owned(),
                count => format!(
                    "{} of {}",
                    format_count(count, "Raft group", "Raft groups"),
                    format_count(status.replicas, "replica", "replicas")
                ),
            };
            format!("autopilot is on; it will maintain at most {} voters and {groups}", status.voters)
        }
        "paused" => "autopilot is paused until you run `tenure autopilot resume`".to_owned(),
        _ => "autopilot is off".to_owned(),
    }
}

/// Describes one thing that autopilot is waiting for.
pub(super) fn describe_wait(wait: &Wait) -> String {
    let label = if wait.needs_operator { "action needed" } else { "waiting" };
    format!("{label}: {}", wait.text)
}

fn describe_plan(status: &AutopilotStatus) -> Vec<String> {
    let is_on = status.state == "on";
    let mut steps = Vec::new();
    if let Some(step) = &status.next {
        let label = if is_on { "next action:" } else { "if enabled, autopilot would" };
        steps.push(format!("{label} {}", step.text));
        steps.push(format!("reason: {}", step.reason));
    }
    // While autopilot is off, its next action says enough, unless something needs an operator.
    let shows_all = is_on || steps.is_empty();
    let waits = status.waiting.iter().filter(|wait| shows_all || wait.needs_operator);
    steps.extend(waits.map(describe_wait));
    let steps = if steps.is_empty() { vec!["no actions are pending".to_owned()] } else { steps };
    std::iter::once(describe_state(status)).chain(steps).collect()
}

fn describe_delays(status: &AutopilotStatus) -> [String; 2] {
    let format_ms = |ms| humantime::format_duration(Duration::from_millis(ms));
    let (stable, dead) = (format_ms(status.stable_after_ms), format_ms(status.dead_after_ms));
    let rate = if status.bandwidth == 0 { "none".to_owned() } else { format!("{}/s", format_size(status.bandwidth)) };
    [
        format!("a member is considered stable after {stable} of uptime, and dead after {dead} of downtime"),
        format!("bandwidth limit for copying replicas: {rate}"),
    ]
}

fn describe_named_groups(status: &AutopilotStatus) -> Option<String> {
    let held = status.members.iter().flat_map(|member| &member.groups);
    let named: BTreeSet<_> = held.filter(|group| !status.managed_groups.contains(group)).collect();
    (!named.is_empty()).then(|| format!("pinned groups, which autopilot does not move: {}", join_cells(named)))
}

async fn show_status(session: &mut Session, request: &Request) -> Result<(), CliError> {
    let Some(status) = session.fetch_or_print_json::<AutopilotStatus>(request).await? else { return Ok(()) };
    let mut lines = describe_plan(&status);
    lines.splice(1..1, describe_delays(&status));
    lines.extend(describe_named_groups(&status));
    lines.iter().map(String::as_str).chain([""]).try_for_each(|line| session.out.print_line(line))?;
    let format_groups = |groups: &[u64]| match groups.len() {
        0 => "-".to_owned(),
        1 => format!("group {}", join_cells(groups)),
        _ => format!("groups {}", join_cells(groups)),
    };
    let to_row = |MemberStatus { name, zone, role, health, drain, groups, leads, .. }| {
        // Every member has a replica of group 0, which the status leaves out.
        let held = format_groups(&[vec![0], groups].concat());
        vec![name, format_optional(zone), role.to_string(), health, format_optional(drain), format_groups(&leads), held]
    };
    let columns = ["NAME", "ZONE", "ROLE", "HEALTH", "DRAIN", "LEADER OF", "REPLICA OF"];
    session.out.print_table(&columns, status.members.into_iter().map(to_row).collect())?;
    let steps = status.steps;
    if steps.is_empty() {
        return Ok(());
    }
    ["", "recent actions:"].into_iter().try_for_each(|line| session.out.print_line(line))?;
    let to_row = |step: Step| vec![format_optional(step.time), step.text, step.reason];
    session.out.print_table(&["TIME", "ACTION", "REASON"], steps.into_iter().take(STEPS_SHOWN).map(to_row).collect())
}
