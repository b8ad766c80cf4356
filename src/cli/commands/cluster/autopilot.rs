//! `autopilot`: showing and changing what the cluster does by itself.
//!
//! This module must not know how autopilot decides.

use crate::args::{AutopilotCommand, AutopilotSettings};
use crate::client::{Method, Request, format_api_duration};
use crate::commands::access::tokens::{fetch_or_null, json_request, send_and_print};
use crate::commands::listing::{array_items, format_cell, format_count, join_cells};
use crate::exit::CliError;
use crate::session::Session;
use indicatif::HumanBytes;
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
        Some("on") => format!(
            "autopilot is on: up to {} voters, {} of {} replicas",
            status["voters"],
            format_count(status["groups"].as_u64().unwrap_or(0), "group", "groups"),
            status["replicas"]
        ),
        Some("paused") => "autopilot is paused until you run `tenure autopilot resume`".to_owned(),
        _ => "autopilot is off".to_owned(),
    }
}

fn describe_step(step: &Value) -> String {
    format!("{}, because {}", format_cell(&step["text"]), format_cell(&step["reason"]))
}

/// Returns a line for the next step, and one for each thing that autopilot is waiting for.
pub(super) fn describe_next_steps(status: &Value) -> Vec<String> {
    let label = if status["state"] == "on" { "next" } else { "would do" };
    let next = status.get("next").map(|step| format!("{label}: {}", describe_step(step)));
    let waits = array_items(&status["waiting"]).iter().map(|wait| {
        let label = if wait["needs_operator"] == true { "needs you" } else { "waiting" };
        format!("{label}: {}", format_cell(&wait["text"]))
    });
    next.into_iter().chain(waits).collect()
}

fn describe_plan(status: &Value) -> Vec<String> {
    let steps = describe_next_steps(status);
    let steps = if steps.is_empty() { vec!["nothing to do".to_owned()] } else { steps };
    std::iter::once(describe_state(status)).chain(steps).collect()
}

fn describe_delays(status: &Value) -> String {
    let format_ms = |name: &str| humantime::format_duration(Duration::from_millis(status[name].as_u64().unwrap_or(0)));
    let rate = status["bandwidth"].as_u64().filter(|rate| *rate > 0);
    format!(
        "members are stable after {} and dead after {}; replicas are copied {}",
        format_ms("stable_after_ms"),
        format_ms("dead_after_ms"),
        rate.map_or_else(|| "without a limit".to_owned(), |rate| format!("at up to {}/s", HumanBytes(rate)))
    )
}

fn describe_named_groups(status: &Value) -> Option<String> {
    let held = array_items(&status["members"]).iter().flat_map(|member| array_items(&member["groups"]));
    let named = held.filter(|group| !array_items(&status["managed_groups"]).contains(group));
    let named: BTreeSet<u64> = named.filter_map(Value::as_u64).collect();
    (!named.is_empty())
        .then(|| format!("groups that stay on the members that you named: {}", join_cells(&json!(named))))
}

async fn show_status(session: &mut Session, request: &Request) -> Result<(), CliError> {
    let Some(status) = session.fetch_or_print_json::<Value>(request).await? else { return Ok(()) };
    let mut lines = describe_plan(&status);
    lines.insert(1, describe_delays(&status));
    lines.extend(describe_named_groups(&status));
    lines.iter().map(String::as_str).chain([""]).try_for_each(|line| session.out.print_line(line))?;
    let to_row = |member: &Value| {
        let cells = ["name", "zone", "role", "health", "drain"].map(|name| format_cell(&member[name]));
        cells.into_iter().chain(["leads", "groups"].map(|name| join_cells(&member[name]))).collect()
    };
    let columns = ["NAME", "ZONE", "ROLE", "HEALTH", "DRAIN", "LEADS", "GROUPS"];
    session.out.print_table(&columns, array_items(&status["members"]).iter().map(to_row).collect())?;
    let steps = array_items(&status["steps"]);
    if !steps.is_empty() {
        ["", "latest steps:"].into_iter().try_for_each(|line| session.out.print_line(line))?;
    }
    let mut lines =
        steps.iter().take(STEPS_SHOWN).map(|step| format!("{}  {}", format_cell(&step["time"]), describe_step(step)));
    lines.try_for_each(|line| session.out.print_line(line))
}
