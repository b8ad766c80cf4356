//! `member` and `leader`: showing and changing membership and leadership.

mod replace;

use super::listing::{list, text};
use crate::cli::args::{LeaderCommand, MemberAdd, MemberCommand};
use crate::cli::exit::CliError;
use crate::cli::output::Mode;
use crate::cli::session::{Session, note};
use crate::client::{Method, Request, duration_text, quote};
use replace::{AS_SERVICE, CHANGE, MEMBERS};
use serde_json::Value;

pub(in crate::cli) async fn member(session: &mut Session, command: &MemberCommand) -> Result<(), CliError> {
    match command {
        MemberCommand::List => members(session).await,
        MemberCommand::Add(MemberAdd { name, peer_url, client_url }) => {
            let request = Request::new(Method::Post, MEMBERS)
                .with("name", name)
                .with("peer_url", peer_url)
                .maybe("client_url", client_url.as_ref());
            let Some(added) = session.fetch_for_human::<Value>(&request).await? else { return Ok(()) };
            session.out.line(format!("added {name} as a learner; on its host run"))?;
            session.out.line(format!("  {}", text(&added["join"])))?;
            note(AS_SERVICE);
            note(&format!("once it has caught up: tenure member promote {}", quote(name.as_bytes())));
            Ok(())
        }
        MemberCommand::Promote(promote) => {
            let request = Request::on_name(Method::Post, MEMBERS, &promote.member, "/promote")
                .with("wait", duration_text(promote.wait))
                .maybe("max_lag", promote.max_lag)
                .waiting(promote.wait + CHANGE);
            if session.fetch_for_human::<Value>(&request).await?.is_some() {
                session.out.line(format!("{} votes", promote.member))?;
            }
            Ok(())
        }
        MemberCommand::Remove(remove) => {
            let request = Request::on_name(Method::Delete, MEMBERS, &remove.member, "").flag("force", remove.force);
            if session.fetch_for_human::<Value>(&request).await?.is_some() {
                session.out.line(format!("{} is no member any more", remove.member))?;
            }
            Ok(())
        }
        MemberCommand::Replace(args) => replace::replace_member(session, args).await,
    }
}

pub(in crate::cli) async fn leader(session: &mut Session, command: Option<&LeaderCommand>) -> Result<(), CliError> {
    if let Some(LeaderCommand::Move { to }) = command {
        let request = Request::new(Method::Post, "/v1/cluster/leader").maybe("to", to.as_ref());
        let Some(moved) = session.fetch_for_human::<Value>(&request).await? else { return Ok(()) };
        return session.out.line(format!("{} leads", text(&moved["leader"])));
    }
    let mode = session.mode.among(Mode::BASIC)?;
    let request = Request::new(Method::Get, "/v1/cluster");
    let Some(answer) = session.send_or_print(&request).await? else { return Ok(()) };
    let cluster: Value = answer.json()?;
    let leader = cluster["leader"].as_str();
    match (mode, leader) {
        (Mode::Human, Some(leader)) => session.out.line(leader),
        (Mode::Human, None) => Err(CliError::other("no leader is known")),
        _ => session.out.json(&serde_json::json!({ "leader": leader, "term": cluster["term"] })),
    }
}

async fn members(session: &mut Session) -> Result<(), CliError> {
    let names = ["name", "id", "role", "state", "lag_entries", "peer_url", "client_url"];
    let row = |member: &Value| names.map(|name| text(&member[name])).to_vec();
    list(session, MEMBERS, "members", &["NAME", "ID", "ROLE", "STATE", "LAG", "PEER", "CLIENT"], row).await
}
