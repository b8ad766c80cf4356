//! `whoami` and `can`: what a user may do, and who may do something.
//!
//! It must not work out any right itself: the members answer.

use super::auth::WHOAMI;
use super::rules::{describe_rights, parse_key_pattern};
use super::tokens::{json_request, send_and_print};
use super::users::user_request;
use crate::args::{Action, Can};
use crate::client::{Method, Request};
use crate::commands::listing::{format_cell, join_cells, send_and_print_list};
use crate::exit::{CliError, DENIED};
use crate::session::Session;
use clap::ValueEnum as _;
use serde_json::{Value, json};

pub(crate) async fn whoami(session: &mut Session) -> Result<(), CliError> {
    let describe = |found: &Value| {
        let (roles, namespace) = (join_cells(&found["roles"]), format_cell(&found["namespace"]));
        let title = match found["user"].as_str() {
            Some(user) if namespace != "default" => {
                format!("{user}, with the roles {roles}, in the namespace {namespace}")
            }
            Some(user) => format!("{user}, with the roles {roles}, by {}", format_cell(&found["via"])),
            None => "nobody: authentication is off, and every request may do everything".to_owned(),
        };
        [vec![title], describe_rights(&found["rules"])].concat()
    };
    send_and_print(session, &Request::new(Method::Get, WHOAMI), describe).await.map(drop)
}

/// Runs `can`. The answer "no" also gives the exit code `DENIED`.
pub(crate) async fn check_permission(session: &mut Session, can: &Can) -> Result<(), CliError> {
    if let Some(who) = &can.who {
        if who.is_some() && can.what.is_some() {
            return Err(CliError::Usage("specify one key or prefix: tenure can [ACTION] --who WHAT".to_owned()));
        }
        return list_permitted_users(
            session,
            &build_permission_query(can.action.unwrap_or(Action::Read), who.as_deref().or(can.what.as_deref()))?,
        )
        .await;
    }
    let Some(action) = can.action else {
        let Some(user) = &can.of else { return whoami(session).await };
        return send_and_print(session, &user_request(Method::Get, user).flag("details", true), |user| {
            describe_rights(&user["rules"])
        })
        .await
        .map(drop);
    };
    let mut question = build_permission_query(action, can.what.as_deref())?;
    if let Some(user) = &can.of {
        question["user"] = json!(user);
    }
    let describe = |found: &Value| {
        vec![format!("{}: {}", if found["allowed"] == true { "yes" } else { "no" }, format_cell(&found["because"]))]
    };
    let found = send_and_print(session, &json_request(Method::Post, "/v1/auth/check", &question), describe).await?;
    if found.is_none_or(|found| found["allowed"] == true) { Ok(()) } else { Err(CliError::SilentExit(DENIED)) }
}

fn build_permission_query(action: Action, what: Option<&str>) -> Result<Value, CliError> {
    let name = action.to_possible_value().map_or_else(String::new, |value| value.get_name().to_owned());
    match (what, action) {
        (Some(lock), Action::Lock | Action::Take) => Ok(json!({"action": name, "locks": lock})),
        (Some(keys), _) => {
            let (field, value) = parse_key_pattern(keys);
            Ok(json!({"action": name, field: value}))
        }
        (None, Action::Read | Action::Write | Action::Lock | Action::Take) => {
            Err(CliError::Usage(format!("specify what to check: tenure can {name} WHAT")))
        }
        (None, _) => Ok(json!({"action": name})),
    }
}

pub(in crate::commands) fn who_can_request(question: &Value) -> Request {
    let mut request = json_request(Method::Post, "/v1/auth/who", question);
    request.read_only = true;
    request
}

async fn list_permitted_users(session: &mut Session, question: &Value) -> Result<(), CliError> {
    let row = |grant: &Value| {
        let names =
            |field: &str| if grant[field].is_null() { "(hidden)".to_owned() } else { join_cells(&grant[field]) };
        vec![
            format_cell(&grant["role"]),
            format_cell(&grant["namespace"]),
            format_cell(&grant["covers"]),
            names("users"),
            names("oidc_claims"),
        ]
    };
    send_and_print_list(
        session,
        &who_can_request(question),
        "grants",
        &["ROLE", "NAMESPACE", "COVERS", "USERS", "IDENTITY PROVIDER"],
        row,
    )
    .await
}
