//! `whoami` and `can`: what a user may do, and who may do something.
//!
//! It must not work out any right itself: the members answer.

use super::accounts::{send_and_print, with_json};
use super::auth::WHOAMI;
use super::listing::{joined, list_answer, text};
use super::rules::{describe_rights, parse_keys};
use super::users::on_user;
use crate::cli::args::{Action, Can};
use crate::cli::exit::{CliError, DENIED};
use crate::cli::session::Session;
use crate::client::{Method, Request};
use clap::ValueEnum as _;
use serde_json::{Value, json};

pub(in crate::cli) async fn whoami(session: &mut Session) -> Result<(), CliError> {
    let describe = |found: &Value| {
        let (roles, namespace) = (joined(&found["roles"]), text(&found["namespace"]));
        let title = match found["user"].as_str() {
            Some(user) if namespace != "default" => {
                format!("{user}, with the roles {roles}, in the namespace {namespace}")
            }
            Some(user) => format!("{user}, with the roles {roles}, by {}", text(&found["via"])),
            None => "nobody: authentication is off, and every request may do everything".to_owned(),
        };
        [vec![title], describe_rights(&found["rules"])].concat()
    };
    send_and_print(session, &Request::new(Method::Get, WHOAMI), describe).await.map(drop)
}

/// Runs `can`. The answer "no" also gives the exit code `DENIED`.
pub(in crate::cli) async fn can(session: &mut Session, can: &Can) -> Result<(), CliError> {
    if let Some(who) = &can.who {
        if who.is_some() && can.what.is_some() {
            return Err(CliError::Usage("name one key or prefix: tenure can [ACTION] --who WHAT".to_owned()));
        }
        return list_who(
            session,
            &build_question(can.action.unwrap_or(Action::Read), who.as_deref().or(can.what.as_deref()))?,
        )
        .await;
    }
    let Some(action) = can.action else {
        let Some(user) = &can.of else { return whoami(session).await };
        return send_and_print(session, &on_user(Method::Get, user).flag("details", true), |user| {
            describe_rights(&user["rules"])
        })
        .await
        .map(drop);
    };
    let mut question = build_question(action, can.what.as_deref())?;
    if let Some(user) = &can.of {
        question["user"] = json!(user);
    }
    let describe = |found: &Value| {
        vec![format!("{}: {}", if found["allowed"] == true { "yes" } else { "no" }, text(&found["because"]))]
    };
    let found = send_and_print(session, &with_json(Method::Post, "/v1/auth/check", &question), describe).await?;
    if found.is_none_or(|found| found["allowed"] == true) { Ok(()) } else { Err(CliError::Told(DENIED)) }
}

fn build_question(action: Action, what: Option<&str>) -> Result<Value, CliError> {
    let name = action.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned());
    match (what, action) {
        (Some(lock), Action::Lock | Action::Take) => Ok(json!({"action": name, "locks": lock})),
        (Some(keys), _) => {
            let (field, value) = parse_keys(keys);
            Ok(json!({"action": name, field: value}))
        }
        (None, Action::Read | Action::Write | Action::Lock | Action::Take) => {
            Err(CliError::Usage(format!("say of what: tenure can {name} WHAT")))
        }
        (None, _) => Ok(json!({"action": name})),
    }
}

pub(super) fn ask_who(question: &Value) -> Request {
    let mut request = with_json(Method::Post, "/v1/auth/who", question);
    request.read_only = true;
    request
}

async fn list_who(session: &mut Session, question: &Value) -> Result<(), CliError> {
    let row = |grant: &Value| {
        let names = |field: &str| if grant[field].is_null() { "(hidden)".to_owned() } else { joined(&grant[field]) };
        vec![
            text(&grant["role"]),
            text(&grant["namespace"]),
            text(&grant["covers"]),
            names("users"),
            names("oidc_claims"),
        ]
    };
    list_answer(
        session,
        &ask_who(question),
        "grants",
        &["ROLE", "NAMESPACE", "COVERS", "USERS", "IDENTITY PROVIDER"],
        row,
    )
    .await
}
