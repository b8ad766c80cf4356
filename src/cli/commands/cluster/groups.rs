//! `group`: showing and changing the Raft groups that store namespaces.
//!
//! This module must not know how the server changes a group.

use super::MEMBER_CHANGE_TIMEOUT;
use super::autopilot::AUTOPILOT;
use crate::args::{GroupCommand, GroupPlacement};
use crate::client::{Method, Request, format_api_duration};
use crate::commands::access::tokens::{json_request, send_and_print, send_and_report, try_get};
use serde_json::json;
use tenure_messages::cluster::autopilot::AutopilotStatus;
use tenure_messages::cluster::{
    GroupInfo, GroupList, GroupState, MemberRole, MemberStanding, MoveInfo, NewLeader, ReplicaInfo,
};
use tenure_shell::exit::{CliError, OUTCOME_UNKNOWN};
use tenure_shell::listing::{fetch_or_print_items, format_optional, join_cells};
use tenure_shell::output::Mode;
use tenure_shell::output::units::format_size;
use tenure_shell::session::{Session, print_note};

const GROUPS: &str = "/v1/groups";

pub(crate) async fn run_group_command(session: &mut Session, command: &GroupCommand) -> Result<(), CliError> {
    match command {
        GroupCommand::List => list_groups(session).await,
        GroupCommand::Add(placement) => place_group(session, Method::Post, GROUPS, placement).await,
        GroupCommand::Set { group, placement } => {
            note_if_managed(session, *group).await;
            place_group(session, Method::Patch, &format!("{GROUPS}/{group}"), placement).await
        }
        GroupCommand::Remove { group } => {
            let request = Request::new(Method::Delete, format!("{GROUPS}/{group}"));
            send_and_report(session, &request, &format!("deleted group {group}")).await
        }
        GroupCommand::Leader { group, to } => move_leader(session, *group, to.as_deref()).await,
    }
}

/// Returns an empty list if the request fails for any reason, and with `--curl`.
pub(in crate::commands) async fn fetch_groups(session: &Session) -> Vec<GroupInfo> {
    try_get::<GroupList>(session, GROUPS).await.map(|list| list.groups).unwrap_or_default()
}

async fn note_if_managed(session: &Session, group: u64) {
    let Some(status) = try_get::<AutopilotStatus>(session, AUTOPILOT).await else { return };
    if status.state != "off" && status.managed_groups.contains(&group) {
        print_note(&format!(
            "this pins group {group} to the members that you named: autopilot will stop moving it, and will add \
             another group to replace it"
        ));
    }
}

async fn list_groups(session: &mut Session) -> Result<(), CliError> {
    let request = Request::new(Method::Get, GROUPS);
    let Some(groups) = fetch_or_print_items::<GroupInfo>(session, &request, "groups").await? else { return Ok(()) };
    let (members, replicas) =
        if session.out.is_terminal() { ("ASSIGNED MEMBERS", "CURRENT REPLICAS") } else { ("MEMBERS", "REPLICAS") };
    let columns = ["GROUP", "STATE", "LEADER", "NAMESPACES", members, replicas];
    session.out.print_table(&columns, groups.iter().map(group_table_row).collect())?;
    match groups.iter().find_map(|group| group.current_move.as_ref()) {
        Some(current) => session.out.print_line(describe_move(current)),
        None => Ok(()),
    }
}

/// Adds to a table of members, which describes only group 0, what they are in the other groups.
pub(super) async fn note_other_groups(session: &mut Session) -> Result<(), CliError> {
    if session.mode != Mode::Human {
        return Ok(());
    }
    session.out.flush()?;
    let others = fetch_groups(session).await.into_iter().skip(1).map(|group| {
        let leader = group.leader.as_deref().map_or_else(|| "no leader".to_owned(), |name| format!("leader {name}"));
        format!("\n  group {} runs on {} ({leader})", group.id, join_cells(&group.members))
    });
    let others = others.collect::<Vec<_>>().concat();
    if !others.is_empty() {
        print_note(&format!("this table describes only group 0. Other groups:{others}"));
    }
    Ok(())
}

pub(super) fn describe_move(current: &MoveInfo) -> String {
    let what =
        current.namespace.as_deref().map_or_else(|| "a namespace".to_owned(), |name| format!("namespace {name}"));
    let sent = match (current.sent_bytes, current.total_bytes) {
        (Some(sent), Some(total)) => format!(", {} of {} sent", format_size(sent), format_size(total)),
        _ => String::new(),
    };
    format!("{what} is moving from group {} to group {}: {}{sent}", current.from, current.to, current.stage)
}

async fn move_leader(session: &mut Session, group: u64, to: Option<&str>) -> Result<(), CliError> {
    let request = Request::new(Method::Post, format!("{GROUPS}/{group}/leader")).with_optional_param("to", to);
    let describe = |moved: &NewLeader| vec![format!("{} is now the leader of group {group}", moved.leader)];
    match send_and_print(session, &request, describe).await {
        // The usual hint is to promote the member, which gives it no vote in this group.
        Err(CliError::Client(error)) if group > 0 && error.has_code("not-a-voter") => Err(CliError::from(error)
            .with_hint(format!(
                "choose a member with a voting replica of group {group}; `tenure group ls` lists them"
            ))),
        outcome => outcome.map(drop),
    }
}

fn group_table_row(group: &GroupInfo) -> Vec<String> {
    // The API's state is about the voters alone.
    let state = if group.state == GroupState::Ready && group.leader.is_none() {
        "no-leader".to_owned()
    } else {
        group.state.to_string()
    };
    let (leader, members) = (format_optional(group.leader.as_ref()), join_cells(&group.members));
    vec![group.id.to_string(), state, leader, group.namespaces.to_string(), members, format_replicas(group)]
}

/// Lists the members that have a replica, and labels learners and unreachable replicas.
fn format_replicas(group: &GroupInfo) -> String {
    let format_replica = |replica: &ReplicaInfo| {
        let member = replica.member.clone();
        match (replica.role == MemberRole::Learner, replica.state == MemberStanding::Unreachable) {
            (false, false) => member,
            (true, false) => format!("{member} (learner)"),
            (false, true) => format!("{member} (unreachable)"),
            (true, true) => format!("{member} (learner, unreachable)"),
        }
    };
    join_cells(group.replicas.iter().map(format_replica))
}

/// Adds or changes a group, and fails unless it is ready in time.
async fn place_group(
    session: &mut Session,
    method: Method,
    path: &str,
    placement: &GroupPlacement,
) -> Result<(), CliError> {
    let body = json!({ "members": placement.members, "wait": format_api_duration(placement.wait) });
    let is_new = method == Method::Post;
    let request = json_request(method, path, &body).with_wait(placement.wait + MEMBER_CHANGE_TIMEOUT);
    let describe = |group: &GroupInfo| {
        let (id, members) = (group.id, join_cells(&group.members));
        match group.state {
            GroupState::Ready if is_new => vec![format!("created Raft group {id} with replicas on {members}")],
            GroupState::Ready => vec![format!("Raft group {id} now has replicas on {members}")],
            _ => Vec::new(),
        }
    };
    match send_and_print(session, &request, describe).await {
        Ok(Some(group)) if group.state != GroupState::Ready => Err(unfinished_error(&group)),
        Ok(_) => Ok(()),
        // The usual hint names --idempotency-key, which these requests do not take.
        Err(error) if error.exit_code() == OUTCOME_UNKNOWN => {
            Err(error.with_hint("check with `tenure group ls` whether it took effect before you retry".to_owned()))
        }
        Err(error) => Err(error),
    }
}

/// The exit code is not `UNAVAILABLE`, which promises that nothing happened: a script that then repeated `group add`
/// would add a second group.
fn unfinished_error(group: &GroupInfo) -> CliError {
    let message = format!(
        "group {} is still {}: it should run on {}; its replicas so far: {}",
        group.id,
        group.state,
        join_cells(&group.members),
        format_replicas(group)
    );
    let hint = "it continues by itself while those members are running, so do not repeat this command; `tenure group \
                ls` shows the progress";
    CliError::Failed { message, hint: Some(hint.to_owned()), code: OUTCOME_UNKNOWN }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn unfinished_change_names_its_replicas_and_does_not_claim_that_nothing_happened() {
        let replica = |member, role, state| json!({"id": "1", "member": member, "role": role, "state": state});
        let replicas = [
            replica("n4", "voter", "leader"),
            replica("n5", "voter", "unreachable"),
            replica("n6", "learner", "follower"),
            replica("n7", "learner", "unreachable"),
        ];
        let group =
            json!({"id": 2, "state": "changing", "namespaces": 0, "members": ["n4", "n6", "n7"], "replicas": replicas});
        let error = unfinished_error(&serde_json::from_value(group).unwrap());
        assert_eq!(
            error.message(),
            "group 2 is still changing: it should run on n4, n6, n7; its replicas so far: n4, n5 (unreachable), \
             n6 (learner), n7 (learner, unreachable)"
        );
        let document: Value = serde_json::from_str(&tenure_shell::output::errors::format_problem_json(&error)).unwrap();
        assert_eq!((error.exit_code(), &document["applied"]), (OUTCOME_UNKNOWN, &json!("unknown")));
    }
}
