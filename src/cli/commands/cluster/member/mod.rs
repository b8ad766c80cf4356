//! `member` and `leader`: showing and changing membership and leadership.

mod drain;
mod remove;
mod replace;

use super::MEMBER_CHANGE_TIMEOUT;
use crate::args::{LeaderCommand, MemberAdd, MemberCommand};
use crate::client::{Method, Request, format_api_duration, quote};
use crate::commands::access::tokens::{send_and_report, try_get};
use replace::{MEMBERS, SYSTEMD_HINT};
use tenure_dial::Address;
use tenure_messages::cluster::{AddedMember, ClusterInfo, ClusterMember, NewLeader, Status};
use tenure_shell::exit::CliError;
use tenure_shell::listing::{fetch_or_print_items, format_optional};
use tenure_shell::output::Mode;
use tenure_shell::session::{Session, print_note};

const CLIENT_PORT: u16 = 2379;
const PEER_PORT: u16 = 2380;

pub(crate) async fn run_member_command(session: &mut Session, command: &MemberCommand) -> Result<(), CliError> {
    match command {
        MemberCommand::List => list_members(session).await,
        MemberCommand::Add(MemberAdd { name, peer_url, client_url }) => {
            let peer_url = parse_peer_url(peer_url)?;
            let client_url = client_url.as_deref().map(|text| parse_client_url(session, text)).transpose()?;
            let request = Request::new(Method::Post, MEMBERS)
                .with("name", name)
                .with("peer_url", &peer_url)
                .with_optional_param("client_url", client_url.as_ref());
            let Some(added) = session.fetch_or_print_json::<AddedMember>(&request).await? else { return Ok(()) };
            session.out.print_line(format!("added {name} as a learner. On its host, run:"))?;
            session.out.print_line(format!("  {}", added.join))?;
            session.out.flush()?;
            print_note(SYSTEMD_HINT);
            if try_get::<Status>(session, "/v1/status").await.is_none_or(|own| own.autopilot.as_deref() != Some("on")) {
                print_note(&format!(
                    "once it has caught up, make it a voter: tenure member promote {}",
                    quote(name.as_bytes())
                ));
            }
            Ok(())
        }
        MemberCommand::Promote(promote) => {
            let request = Request::for_named_resource(Method::Post, MEMBERS, &promote.member, "/promote")
                .with("wait", format_api_duration(promote.wait))
                .with_optional_param("max_lag", promote.max_lag)
                .with_wait(promote.wait + MEMBER_CHANGE_TIMEOUT);
            send_and_report(session, &request, &format!("promoted {} to voter", promote.member)).await
        }
        MemberCommand::Drain(args) => drain::drain_members(session, args).await,
        MemberCommand::Remove(args) => remove::remove_member(session, args).await,
        MemberCommand::Replace(args) => replace::replace_member(session, args).await,
    }
}

fn parse_peer_url(text: &str) -> Result<String, CliError> {
    let url = Address::parse(text).and_then(|address| address.to_url("http", PEER_PORT));
    url.map_err(|why| CliError::other(format!("PEER_URL: {why}")))
}

/// Without a scheme, the new member is assumed to use TLS if this command does.
fn parse_client_url(session: &Session, text: &str) -> Result<String, CliError> {
    let has_tls = session.client.endpoints().iter().any(|endpoint| endpoint.tls().is_some());
    let scheme = if has_tls { "https" } else { "http" };
    let url = Address::parse(text).and_then(|address| address.to_url(scheme, CLIENT_PORT));
    url.map_err(|why| CliError::other(format!("--client-url: {why}")))
}

pub(crate) async fn show_or_move_leader(
    session: &mut Session,
    command: Option<&LeaderCommand>,
) -> Result<(), CliError> {
    if let Some(LeaderCommand::Move { to }) = command {
        let request = Request::new(Method::Post, "/v1/cluster/leader").with_optional_param("to", to.as_ref());
        let Some(moved) = session.fetch_or_print_json::<NewLeader>(&request).await? else { return Ok(()) };
        return session.out.print_line(format!("{} is now the leader", moved.leader));
    }
    let mode = session.mode.require_one_of(Mode::BASIC)?;
    let request = Request::new(Method::Get, "/v1/cluster");
    let Some(answer) = session.send_or_print_curl(&request).await? else { return Ok(()) };
    let cluster: ClusterInfo = answer.json()?;
    let leader = cluster.leader.as_deref();
    match (mode, leader) {
        (Mode::Human, Some(leader)) => session.out.print_line(leader),
        (Mode::Human, None) => Err(CliError::other("the member that responded does not know of a leader")),
        _ => session.out.print_json(&serde_json::json!({ "leader": leader, "term": cluster.term })),
    }
}

async fn list_members(session: &mut Session) -> Result<(), CliError> {
    let row = |ClusterMember { name, id, role, state, lag_entries, peer_url, client_url, .. }| {
        vec![
            name,
            id.to_string(),
            role.to_string(),
            state.to_string(),
            format_optional(lag_entries),
            peer_url,
            client_url,
        ]
    };
    let request = Request::new(Method::Get, MEMBERS);
    let Some(members) = fetch_or_print_items(session, &request, "members").await? else { return Ok(()) };
    let mut rows: Vec<Vec<String>> = members.into_iter().map(row).collect();
    if session.out.is_terminal() {
        rows.sort();
    }
    session.out.print_table(&["NAME", "ID", "ROLE", "STATE", "LAG", "PEER", "CLIENT"], rows)?;
    super::groups::note_other_groups(session).await
}
