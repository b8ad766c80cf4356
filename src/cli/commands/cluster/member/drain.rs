//! `member drain`, which starts the drains and then follows autopilot's progress.
//!
//! This module must not know which steps a drain takes.

use super::replace::MEMBERS;
use crate::args::MemberDrain;
use crate::client::{Answer, Method, Request, quote};
use crate::commands::cluster::autopilot::{AUTOPILOT, describe_wait};
use serde_json::Value;
use std::time::Duration;
use tenure_env::host_time;
use tenure_messages::cluster::autopilot::{AutopilotStatus, MemberStatus};
use tenure_shell::exit::{CliError, OUTCOME_UNKNOWN};
use tenure_shell::output::Mode;
use tenure_shell::session::{Session, print_note};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(super) async fn drain_members(session: &mut Session, args: &MemberDrain) -> Result<(), CliError> {
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let (mut last_answer, mut accepted) = (None, Vec::new());
    for member in &args.members {
        let method = if args.cancel { Method::Delete } else { Method::Post };
        let request = Request::for_named_resource(method, MEMBERS, member, "/drain");
        match session.send_or_print_curl(&request.flag("remove", args.remove).flag("force", args.force)).await {
            Ok(None) => {}
            Ok(Some(answer)) => {
                last_answer = Some(answer);
                accepted.push(member.as_str());
            }
            Err(CliError::Client(error)) if args.ignore_missing && error.has_code("member-not-found") => {
                print_note(&format!("skipped {member}, which is not a member"));
            }
            Err(error) => return Err(explain_refusal(error, if args.cancel { &[] } else { &accepted })),
        }
    }
    let Some(mut answer) = last_answer else { return Ok(()) };
    if !args.cancel {
        answer = wait_until_drained(session, &accepted, answer, args.wait).await?;
    }
    if mode != Mode::Human {
        return session.out.print_json(&answer.json::<Value>()?);
    }
    accepted.iter().try_for_each(|member| {
        session.out.print_line(match args {
            MemberDrain { cancel: true, .. } => format!("{member} is no longer being drained"),
            MemberDrain { remove: true, .. } => {
                format!("drained {member}. It will be removed from the cluster when you stop it")
            }
            _ => format!("drained {member}: it is now a learner, and you can stop or remove it"),
        })
    })
}

fn explain_refusal(error: CliError, draining: &[&str]) -> CliError {
    if !draining.is_empty() {
        let names: Vec<String> = draining.iter().map(|name| quote(name.as_bytes())).collect();
        print_note(&format!(
            "the other drains have begun; to stop them, run `tenure member drain {} --cancel`",
            names.join(" ")
        ));
    }
    let hint = match &error {
        CliError::Client(refusal) if refusal.has_code("cannot-drain") => {
            "`tenure autopilot status` shows whether autopilot is on, and which members remain; --force allows \
             fewer than three members"
        }
        _ => return error,
    };
    error.with_hint(hint.to_owned())
}

/// Prints progress until none of `members` holds anything. Returns the last status.
async fn wait_until_drained(
    session: &Session,
    members: &[&str],
    mut answer: Answer,
    wait: Duration,
) -> Result<Answer, CliError> {
    let (deadline, mut printed) = (host_time() + wait, Vec::new());
    loop {
        let status: AutopilotStatus = answer.json()?;
        let is_named = |known: &&MemberStatus| {
            members.iter().any(|member| known.name == *member || u64::from_str_radix(member, 16) == Ok(known.id.0))
        };
        let mut left = status.members.iter().filter(is_named);
        let Some(busy) = left.find(|known| known.drain.as_deref() != Some("drained")) else { return Ok(answer) };
        let name = &busy.name;
        if busy.drain.is_none() {
            return Err(CliError::other(format!("the drain of {name} was cancelled")));
        }
        if host_time() >= deadline {
            let hint =
                "the drain continues while autopilot is on; `tenure autopilot plan` shows what it is waiting for";
            let message = format!("{name} is not drained yet");
            return Err(CliError::Failed { message, hint: Some(hint.to_owned()), code: OUTCOME_UNKNOWN });
        }
        let lines = match status.state.as_str() {
            "on" => {
                let next = status.next.map(|step| format!("waiting for autopilot to {}", step.text));
                next.into_iter().chain(status.waiting.iter().map(describe_wait)).collect()
            }
            _ => vec![format!("waiting: autopilot is {}", status.state)],
        };
        lines.iter().filter(|line| !printed.contains(*line)).for_each(|line| print_note(line));
        printed = lines;
        tokio::time::sleep(POLL_INTERVAL).await;
        // The cluster may be between two leaders.
        if let Ok(newer) = session.client.send(&Request::new(Method::Get, AUTOPILOT)).await
            && newer.json::<AutopilotStatus>().is_ok()
        {
            answer = newer;
        }
    }
}
