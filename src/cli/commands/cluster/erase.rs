//! `compact --erase`: compacts, has all members erase their files, and waits for them.
//!
//! Invariant: it succeeds only if every member reports that it has finished this erasure or a later one. It keeps no
//! state, so it can be run again at any time.
//!
//! This module must not know which files a member has.

use crate::client::{Answer, Error, Kind, Method, Request};
use crate::commands::history::approval::require_approval;
use serde_json::Value;
use std::time::Duration;
use tenure_env::host_time;
use tenure_messages::cluster::{Compaction, EraseState, EraseStatus};
use tenure_shell::exit::{CliError, UNHEALTHY};
use tenure_shell::output::Mode;
use tenure_shell::session::{Session, print_note};

const PATH: &str = "/v1/erase";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the cluster may be unavailable while the members work.
const OUTAGE_PATIENCE: Duration = Duration::from_secs(30);
/// A member that is only busy may miss a poll, so it counts as down after this many.
const UNANSWERED_POLLS_MAX: u32 = 3;
const RETRY_HINT: &str = "run this command again once that is resolved; until it succeeds, the data is not erased";

pub(super) async fn compact_and_erase(
    session: &mut Session,
    compaction: &Request,
    has_yes: bool,
) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let start = Request::new(Method::Post, PATH);
    if session.print_if_curl(compaction)? {
        return session.print_if_curl(&start).map(drop);
    }
    // A user who may compact but not erase must find out before any history is gone.
    session.client.send(&Request::new(Method::Get, PATH)).await?;
    let namespace = session.client.namespace().unwrap_or("default");
    require_approval(
        has_yes,
        &format!("Discard and erase history of the namespace {namespace}? This cannot be undone."),
    )?;
    let compacted = compact(session, compaction).await?;
    let answer = erase(session, &start).await.map_err(|error| error.with_hint(RETRY_HINT.to_owned()))?;
    let (status, mut document) = (answer.json::<EraseStatus>()?, answer.json::<Value>()?);
    document["compacted_revision"] = compacted.into();
    let printed = match mode {
        Mode::Human => print_result(session, &status, compacted),
        _ => session.out.print_raw_json(document.to_string().as_bytes()),
    };
    // A closed pipe counts as success, so it must not hide a failure.
    if status.state == EraseState::Done {
        return printed;
    }
    let left = status.members.iter().filter(|member| member.state != EraseState::Done);
    let names: Vec<_> = left.map(|member| member.name.as_str()).collect();
    let error = CliError::new(UNHEALTHY, format!("{} may still hold the data", names.join(", ")));
    Err(error.with_hint(RETRY_HINT.to_owned()))
}

/// Returns the compacted revision. It is not an error if an earlier run has compacted that far already.
async fn compact(session: &Session, request: &Request) -> Result<i64, Error> {
    match session.client.send(request).await {
        Ok(answer) => Ok(answer.json::<Compaction>()?.compacted_revision),
        Err(error) => error.problem().and_then(|problem| problem.more.get("compacted_revision")?.as_i64()).ok_or(error),
    }
}

/// Starts the erasure and shows the members' steps. Returns the status once none of them is working.
async fn erase(session: &Session, start: &Request) -> Result<Answer, CliError> {
    let mut answer = session.client.send(start).await?;
    let (id, mut previous, mut unanswered_polls) = (answer.json::<EraseStatus>()?.id, Vec::new(), 0);
    loop {
        let status: EraseStatus = answer.json()?;
        if status.id < id {
            return Err(CliError::new(UNHEALTHY, "the members that were erasing have stopped or restarted"));
        }
        let members = &status.members;
        for member in members.iter().filter(|member| !previous.contains(*member)) {
            if let (Some(step), Mode::Human) = (&member.step, session.mode) {
                print_note(&format!("{}: {step}", member.name));
            }
        }
        let have_all_answered = members.iter().all(|member| member.state != EraseState::Unreachable);
        unanswered_polls = if have_all_answered { 0 } else { unanswered_polls + 1 };
        if status.state != EraseState::Running && (have_all_answered || unanswered_polls >= UNANSWERED_POLLS_MAX) {
            return Ok(answer);
        }
        previous = status.members;
        answer = poll_status(session).await?;
    }
}

async fn poll_status(session: &Session) -> Result<Answer, Error> {
    let deadline = host_time() + OUTAGE_PATIENCE;
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        match session.client.send(&Request::new(Method::Get, PATH)).await {
            Err(error)
                if matches!(error.kind(), Kind::Unavailable | Kind::OutcomeUnknown) && host_time() < deadline => {}
            answer => return answer,
        }
    }
}

fn print_result(session: &mut Session, status: &EraseStatus, revision: i64) -> Result<(), CliError> {
    let namespace = session.client.namespace().unwrap_or("default");
    session.out.print_line(format!(
        "compacted the history of namespace {namespace} up to revision {revision}; other namespaces were not compacted"
    ))?;
    for member in &status.members {
        let name = &member.name;
        for path in &member.deleted_replicas {
            session.out.print_line(format!("{name}: deleted the lost replica {path}"))?;
        }
        for problem in &member.problems {
            session.out.print_line(format!("{name}: not erased: {problem}"))?;
        }
        if member.state == EraseState::Done {
            session.out.print_line(format!("{name}: erased the discarded data from its files"))?;
        }
    }
    for location in &status.backups {
        session.out.print_line(format!("the backups in {location} still hold the data until they expire"))?;
    }
    session.out.print_line("saved snapshots, exports, audit logs and the disks of former members are not erased")
}
