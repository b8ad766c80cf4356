//! `member replace`: says how to start the new member, waits for it, and has the cluster swap the two.
//!
//! Invariant: after the first request, the old member is named by id, so a repeated request cannot begin a second
//! replacement. It keeps no state: running the command again continues where it was interrupted.

use crate::args::MemberReplace;
use crate::client::{Answer, Error, Kind, Method, Request, format_api_duration};
use crate::commands::access::tokens::try_fetch;
use crate::commands::cluster::MEMBER_CHANGE_TIMEOUT;
use std::time::Duration;
use tenure_env::host_time;
use tenure_messages::cluster::{ClusterMember, GroupList, GroupState, MemberRole, Replacement};
use tenure_shell::exit::{CliError, OUTCOME_UNKNOWN};
use tenure_shell::output::Mode;
use tenure_shell::session::{Session, print_note};

pub(super) const MEMBERS: &str = "/v1/cluster/members";
pub(super) const SYSTEMD_HINT: &str = "with systemd, put these options in /etc/default/tenure instead (--join as \
    TENURE_JOIN, --join-token as TENURE_JOIN_TOKEN, and so on), and then start the service";
/// The default wait is long because someone has to go to the host and type the command.
const DEFAULT_WAIT: Duration = Duration::from_secs(600);
const WAIT_WITH_NAME: Duration = Duration::from_secs(60);
/// One request waits at most this long, which is below the idle timeouts of proxies.
const REQUEST_WAIT_MAX: Duration = Duration::from_secs(20);
const RETRY_DELAY: Duration = Duration::from_millis(300);

pub(super) async fn replace_member(session: &mut Session, args: &MemberReplace) -> Result<(), CliError> {
    let (mode, is_in_place) = (session.mode.require_one_of(Mode::BASIC)?, args.name.is_none());
    if is_in_place {
        session.reject_curl("replacing a member under its own name")?;
    }
    let wait = args.wait.unwrap_or(if is_in_place { DEFAULT_WAIT } else { WAIT_WITH_NAME });
    let peer_url = args.peer_url.as_deref().map(super::parse_peer_url).transpose()?;
    let request = replace_request(&args.old)
        .with_optional_param("name", args.name.as_ref())
        .with_optional_param("peer_url", peer_url.as_ref());
    if session.print_if_curl(&with_wait(&request, wait))? {
        return Ok(());
    }
    let new: Replacement =
        session.client.send(&request.flag("prepare", true).with_wait(MEMBER_CHANGE_TIMEOUT)).await?.json()?;
    // With three arguments, scripts expect one line on standard output.
    print_start_command(session, &new, is_in_place && mode == Mode::Human)?;
    print_note(&format!("waiting up to {} for the new member to catch up", humantime::format_duration(wait)));
    let answer = wait_for_swap(session, &new, wait).await.map_err(|error| explain_replace_failure(error, &new))?;
    let ClusterMember { name, role, .. } = answer.json()?;
    wait_for_replicas(session, &name, wait).await?;
    if mode != Mode::Human {
        return session.out.print_raw_json(&answer.body);
    }
    let role = if role == MemberRole::Voter { "voter" } else { "learner" };
    let old = &args.old;
    session.out.print_line(if is_in_place {
        format!("replaced member {name}; the new member is a {role}")
    } else {
        format!("replaced member {old} with {name}, which is a {role}")
    })
}

/// Waits until the member's groups have all their replicas, so that the next member can be stopped safely.
async fn wait_for_replicas(session: &Session, name: &str, wait: Duration) -> Result<(), CliError> {
    let deadline = host_time() + wait;
    loop {
        let (obstacle, is_final) = match session.client.send(&Request::new(Method::Get, "/v1/groups")).await {
            Ok(answer) => {
                let found: GroupList = answer.json()?;
                let mut held = found.groups.iter().filter(|group| group.members.iter().any(|member| member == name));
                let Some(group) = held.find(|group| group.state != GroupState::Ready) else { return Ok(()) };
                (format!("group {} is {}", group.id, group.state), group.state == GroupState::Lost)
            }
            Err(error) => (format!("the state of its groups is unknown: {error}"), false),
        };
        if is_final || host_time() >= deadline {
            let message = format!("{name} has replaced the old member, but {obstacle}");
            let hint = "do not run this command again: `tenure doctor` says what the group needs".to_owned();
            return Err(CliError::Failed { message, hint: Some(hint), code: OUTCOME_UNKNOWN });
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

fn replace_request(old: &str) -> Request {
    Request::for_named_resource(Method::Post, MEMBERS, old, "/replace")
}

fn with_wait(request: &Request, wait: Duration) -> Request {
    request.clone().with("wait", format_api_duration(wait)).with_wait(wait + MEMBER_CHANGE_TIMEOUT)
}

fn print_start_command(session: &mut Session, new: &Replacement, is_for_stdout: bool) -> Result<(), CliError> {
    let name = &new.member.name;
    let Some(command) = new.join.as_deref() else {
        print_note(&format!("the new {name} has already joined"));
        return Ok(());
    };
    for line in
        [format!("start the new {name} with an empty data directory. On its host, run:"), format!("  {command}")]
    {
        if is_for_stdout {
            session.out.print_line(line)?;
        } else {
            print_note(&line);
        }
    }
    session.out.flush()?;
    print_note(SYSTEMD_HINT);
    Ok(())
}

async fn wait_for_swap(session: &Session, new: &Replacement, wait: Duration) -> Result<Answer, Error> {
    let (old_id, new_id) = (new.replaces.to_string(), new.member.id.to_string());
    let swap = replace_request(&old_id).with("name", &new.member.name).with("peer_url", &new.member.peer_url);
    let old = Request::for_named_resource(Method::Get, MEMBERS, &old_id, "");
    let was_voter = try_fetch::<ClusterMember>(session, &old).await.is_none_or(|old| old.role != MemberRole::Learner);
    let deadline = host_time() + wait;
    loop {
        let error = match session
            .client
            .send(&with_wait(&swap, deadline.saturating_sub(host_time()).min(REQUEST_WAIT_MAX)))
            .await
        {
            Ok(answer) => return Ok(answer),
            Err(error) => error,
        };
        if error.kind() == Kind::NotFound {
            // The old member is gone: an earlier request may have made the swap and lost its answer.
            let found = session.client.send(&Request::for_named_resource(Method::Get, MEMBERS, &new_id, "")).await?;
            let is_swapped = found.json::<ClusterMember>()?.role == MemberRole::Voter || !was_voter;
            return if is_swapped { Ok(found) } else { Err(error) };
        }
        let is_busy =
            error.problem().is_some_and(|problem| matches!(&*problem.code, "learner-behind" | "change-in-progress"));
        if host_time() >= deadline || !(is_busy || matches!(error.kind(), Kind::Unavailable | Kind::OutcomeUnknown)) {
            return Err(error);
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

fn explain_replace_failure(error: Error, new: &Replacement) -> CliError {
    let (name, id) = (&new.member.name, new.member.id);
    let is_late = error.has_code("learner-behind");
    let error = if is_late {
        CliError::from(error).with_message(format!("the new {name} has not started, or has not caught up yet"))
    } else {
        error.into()
    };
    error.with_hint(format!(
        "check `tenure member ls`, then run this command again to continue; to abandon the new member, run `tenure \
         member remove {id}`"
    ))
}
