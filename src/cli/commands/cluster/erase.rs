//! `compact --erase`: compacts, has all members erase their files, and waits for them.
//!
//! Invariant: it succeeds only if every member reports that it has finished this erasure or a later one. It keeps no
//! state, so it can be run again at any time.
//!
//! This module must not know which files a member has.

use crate::client::{Error, Kind, Method, Request};
use crate::commands::listing::{array_items, format_cell};
use crate::env::host_time;
use crate::exit::{CliError, UNHEALTHY};
use crate::output::Mode;
use crate::session::{Session, print_note};
use serde_json::Value;
use std::time::Duration;

const PATH: &str = "/v1/erase";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the cluster may be unavailable while the members work.
const OUTAGE_PATIENCE: Duration = Duration::from_secs(30);
/// A member that is only busy may miss a poll, so it counts as down after this many.
const UNANSWERED_POLLS_MAX: u32 = 3;
const RETRY_HINT: &str = "run this command again once that is resolved; until it succeeds, the data is not erased";

pub(super) async fn compact_and_erase(session: &mut Session, compaction: &Request) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let start = Request::new(Method::Post, PATH);
    if session.print_if_curl(compaction)? {
        return session.print_if_curl(&start).map(drop);
    }
    // A user who may compact but not erase must find out before any history is gone.
    session.client.send(&Request::new(Method::Get, PATH)).await.map_err(explain_refusal)?;
    let compacted = compact(session, compaction).await?;
    let mut status = erase(session, &start).await.map_err(|error| error.with_hint(RETRY_HINT.to_owned()))?;
    status["compacted_revision"] = compacted;
    let printed = match mode {
        Mode::Human => print_result(session, &status),
        _ => session.out.print_raw_json(status.to_string().as_bytes()),
    };
    // A closed pipe counts as success, so it must not hide a failure.
    if status["state"] == "done" {
        return printed;
    }
    let left = array_items(&status["members"]).iter().filter(|member| member["state"] != "done");
    let names: Vec<_> = left.map(|member| format_cell(&member["name"])).collect();
    let error = CliError::new(UNHEALTHY, format!("{} may still hold the data", names.join(", ")));
    Err(error.with_hint(RETRY_HINT.to_owned()))
}

fn explain_refusal(error: Error) -> CliError {
    if error.problem().is_some_and(|problem| problem.status == 404) {
        return CliError::other("this member cannot erase: upgrade all members to 0.4.0 or later");
    }
    error.into()
}

/// Returns the compacted revision. It is not an error if an earlier run has compacted that far already.
async fn compact(session: &Session, request: &Request) -> Result<Value, Error> {
    match session.client.send(request).await {
        Ok(answer) => Ok(answer.json::<Value>()?["compacted_revision"].clone()),
        Err(error) => error.problem().and_then(|problem| problem.more.get("compacted_revision").cloned()).ok_or(error),
    }
}

/// Starts the erasure and shows the members' steps. Returns the status once none of them is working.
async fn erase(session: &Session, start: &Request) -> Result<Value, CliError> {
    let mut status: Value = session.client.send(start).await?.json()?;
    let (id, mut previous, mut unanswered_polls) = (status["id"].as_u64(), Value::Null, 0);
    loop {
        if id.is_none() || status["id"].as_u64() < id {
            return Err(CliError::new(UNHEALTHY, "the members that were erasing have stopped or restarted"));
        }
        let members = array_items(&status["members"]);
        for member in members.iter().filter(|member| !array_items(&previous["members"]).contains(member)) {
            if member["step"].is_string() && session.mode == Mode::Human {
                print_note(&format!("{}: {}", format_cell(&member["name"]), format_cell(&member["step"])));
            }
        }
        let have_all_answered = members.iter().all(|member| member["state"] != "unreachable");
        unanswered_polls = if have_all_answered { 0 } else { unanswered_polls + 1 };
        if status["state"] != "running" && (have_all_answered || unanswered_polls >= UNANSWERED_POLLS_MAX) {
            return Ok(status);
        }
        previous = std::mem::replace(&mut status, poll_status(session).await?);
    }
}

async fn poll_status(session: &Session) -> Result<Value, Error> {
    let deadline = host_time() + OUTAGE_PATIENCE;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        match session.client.send(&Request::new(Method::Get, PATH)).await {
            Err(error)
                if matches!(error.kind(), Kind::Unavailable | Kind::OutcomeUnknown) && host_time() < deadline => {}
            answer => return answer?.json(),
        }
    }
}

fn print_result(session: &mut Session, status: &Value) -> Result<(), CliError> {
    let (revision, namespace) = (&status["compacted_revision"], session.client.namespace().unwrap_or("default"));
    session.out.print_line(format!(
        "compacted the history of namespace {namespace} up to revision {revision}; other namespaces were not compacted"
    ))?;
    for member in array_items(&status["members"]) {
        let name = format_cell(&member["name"]);
        for path in array_items(&member["deleted_replicas"]) {
            session.out.print_line(format!("{name}: deleted the lost replica {}", format_cell(path)))?;
        }
        for problem in array_items(&member["problems"]) {
            session.out.print_line(format!("{name}: not erased: {}", format_cell(problem)))?;
        }
        if member["state"] == "done" {
            session.out.print_line(format!("{name}: erased the discarded data from its files"))?;
        }
    }
    for location in array_items(&status["backups"]) {
        let location = format_cell(location);
        session.out.print_line(format!("the backups in {location} still hold the data until they expire"))?;
    }
    session.out.print_line("saved snapshots, exports, audit logs and the disks of former members are not erased")
}
