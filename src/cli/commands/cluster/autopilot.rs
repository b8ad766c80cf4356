//! `autopilot`: showing and changing what the cluster does by itself.
//!
//! This module must not know how autopilot decides.

use crate::args::{AutopilotCommand, AutopilotSettings};
use crate::client::{Method, Request, format_api_duration};
use crate::commands::access::tokens::{fetch_or_null, json_request, send_and_print};
use crate::commands::listing::{array_items, format_cell, format_count, join_cells};
use crate::exit::CliError;
use crate::output::units::format_size;
use crate::session::Session;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::time::Duration;

pub(super) const AUTOPILOT: &str = "/v1/autopilot";
const STEPS_SHOWN: usize = 10;

pub(crate) async fn run_autopilot_command(session: &mut Session, command: &AutopilotCommand) -> Result<(), CliError> {
    let read = Request::new(Method::Get, AUTOPILOT);
    let body = match command {
        AutopilotCommand::Status => return show_status(session, &read).await,
        AutopilotCommand::Plan => return send_and_print(session, &read, describe_plan).await.map(drop),
        AutopilotCommand::On(settings) => {
            settings_to_json(settings, fetch_or_null(session, &read).await["state"] == "paused")
        }
        AutopilotCommand::Pause => json!({"state": "paused"}),
        AutopilotCommand::Resume if fetch_or_null(session, &read).await["state"] == "off" => {
            let hint = "turn it on with `tenure autopilot on`".to_owned();
            return Err(CliError::other("autopilot is off, so there is nothing to resume").with_hint(hint));
        }
        AutopilotCommand::Resume => json!({"state": "on"}),
        AutopilotCommand::Off => json!({"state": "off"}),
    };
    let request = json_request(Method::Patch, AUTOPILOT, &body);
    send_and_print(session, &request, |status| vec![describe_state(status)]).await.map(drop)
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

fn describe_state(status: &Value) -> String {
    match status["state"].as_str() {
        Some("on") => {
            let groups = match status["groups"].as_u64().unwrap_or(0) {
                0 => "will not create Raft groups".to_owned(),
                count => format!(
                    "{} of {}",
                    format_count(count, "Raft group", "Raft groups"),
                    format_count(status["replicas"].as_u64().unwrap_or(0), "replica", "replicas")
                ),
            };
            format!("autopilot is on; it will maintain at most {} voters and {groups}", status["voters"])
        }
        Some("paused") => "autopilot is paused until you run `tenure autopilot resume`".to_owned(),
        _ => "autopilot is off".to_owned(),
    }
}

/// Describes one thing that autopilot is waiting for.
pub(super) fn describe_wait(wait: &Value) -> String {
    let label = if wait["needs_operator"] == true { "action needed" } else { "waiting" };
    format!("{label}: {}", format_cell(&wait["text"]))
}

fn describe_plan(status: &Value) -> Vec<String> {
    let is_on = status["state"] == "on";
    let mut steps = Vec::new();
    if let Some(step) = status.get("next") {
        let label = if is_on { "next action:" } else { "if enabled, autopilot would" };
        steps.push(format!("{label} {}", format_cell(&step["text"])));
        steps.push(format!("reason: {}", format_cell(&step["reason"])));
    }
    // While autopilot is off, its next action says enough, unless something needs an operator.
    let shows_all = is_on || steps.is_empty();
    let waits = array_items(&status["waiting"]).iter().filter(|wait| shows_all || wait["needs_operator"] == true);
    steps.extend(waits.map(describe_wait));
    let steps = if steps.is_empty() { vec!["no actions are pending".to_owned()] } else { steps };
    std::iter::once(describe_state(status)).chain(steps).collect()
}

fn describe_delays(status: &Value) -> [String; 2] {
    let format_ms = |name: &str| humantime::format_duration(Duration::from_millis(status[name].as_u64().unwrap_or(0)));
    let (stable, dead) = (format_ms("stable_after_ms"), format_ms("dead_after_ms"));
    let rate = status["bandwidth"].as_u64().filter(|rate| *rate > 0);
    let rate = rate.map_or_else(|| "none".to_owned(), |rate| format!("{}/s", format_size(rate)));
    [
        format!("a member is considered stable after {stable} of uptime, and dead after {dead} of downtime"),
        format!("bandwidth limit for copying replicas: {rate}"),
    ]
}

fn describe_named_groups(status: &Value) -> Option<String> {
    let held = array_items(&status["members"]).iter().flat_map(|member| array_items(&member["groups"]));
    let named = held.filter(|group| !array_items(&status["managed_groups"]).contains(group));
    let named: BTreeSet<u64> = named.filter_map(Value::as_u64).collect();
    (!named.is_empty()).then(|| format!("pinned groups, which autopilot does not move: {}", join_cells(&json!(named))))
}

async fn show_status(session: &mut Session, request: &Request) -> Result<(), CliError> {
    let Some(status) = session.fetch_or_print_json::<Value>(request).await? else { return Ok(()) };
    let mut lines = describe_plan(&status);
    lines.splice(1..1, describe_delays(&status));
    lines.extend(describe_named_groups(&status));
    lines.iter().map(String::as_str).chain([""]).try_for_each(|line| session.out.print_line(line))?;
    let format_groups = |groups: &Value| match array_items(groups).len() {
        0 => "-".to_owned(),
        1 => format!("group {}", join_cells(groups)),
        _ => format!("groups {}", join_cells(groups)),
    };
    let to_row = |member: &Value| {
        let cells = ["name", "zone", "role", "health", "drain"].map(|name| format_cell(&member[name]));
        // Every member has a replica of group 0, which the status leaves out.
        let held: Value = std::iter::once(json!(0)).chain(array_items(&member["groups"]).iter().cloned()).collect();
        cells.into_iter().chain([&member["leads"], &held].map(format_groups)).collect()
    };
    let columns = ["NAME", "ZONE", "ROLE", "HEALTH", "DRAIN", "LEADER OF", "REPLICA OF"];
    session.out.print_table(&columns, array_items(&status["members"]).iter().map(to_row).collect())?;
    let steps = array_items(&status["steps"]);
    if steps.is_empty() {
        return Ok(());
    }
    ["", "recent actions:"].into_iter().try_for_each(|line| session.out.print_line(line))?;
    let to_row = |step: &Value| ["time", "text", "reason"].map(|name| format_cell(&step[name])).to_vec();
    session.out.print_table(&["TIME", "ACTION", "REASON"], steps.iter().take(STEPS_SHOWN).map(to_row).collect())
}
