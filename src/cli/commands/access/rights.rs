//! `whoami` and `can`: what a user may do, and who may do something.
//!
//! It must not work out any right itself: the members answer.

use super::auth::WHOAMI;
use super::guests::{guest_request, list_namespace_roles};
use super::rules::{describe_rights, parse_key_pattern};
use super::tokens::{fetch_or_null, json_request, send_and_print};
use super::users::user_request;
use crate::args::{Action, Can};
use crate::client::{Method, Request};
use crate::commands::listing::{array_items, format_cell, join_cells, send_and_print_list};
use crate::exit::{CliError, DENIED, NOT_FOUND};
use crate::session::Session;
use clap::ValueEnum as _;
use serde_json::{Value, json};

pub(crate) async fn whoami(session: &mut Session) -> Result<(), CliError> {
    let describe = |found: &Value| {
        let (roles, namespace) = (join_cells(&found["roles"]), format_cell(&found["namespace"]));
        let title = match found["user"].as_str() {
            Some(user) if found["is_guest"] == true => {
                format!("{user}, a guest with the roles {roles}, in the namespace {namespace}")
            }
            Some(user) if namespace != "default" => {
                format!("{user}, with the roles {roles}, in the namespace {namespace}")
            }
            Some(user) => format!("{user}, with the roles {roles}, by {}", format_cell(&found["via"])),
            None => "nobody: authentication is off, and every request may do everything".to_owned(),
        };
        let elsewhere = Some(list_namespace_roles(found).join(", ")).filter(|roles| !roles.is_empty());
        let elsewhere = elsewhere.map(|roles| format!("roles in namespaces: {roles}"));
        [vec![title], describe_rights(&found["rules"]), elsewhere.into_iter().collect()].concat()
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
        return list_rights_of(session, user).await;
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

/// Prints the rights of one of the namespace's own users, or else of its guest of that name.
async fn list_rights_of(session: &mut Session, name: &str) -> Result<(), CliError> {
    let describe = |user: &Value| describe_rights(&user["rules"]);
    let own = send_and_print(session, &user_request(Method::Get, name).flag("details", true), describe).await;
    let guest = guest_request(Method::Get, name);
    if own.as_ref().is_err_and(|error| error.exit_code() == NOT_FOUND)
        && !fetch_or_null(session, &guest).await.is_null()
    {
        return send_and_print(session, &guest, describe).await.map(drop);
    }
    own.map(drop)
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
        let guests = array_items(&grant["guests"]).iter().map(|guest| json!(format!("{} (guest)", format_cell(guest))));
        let users = array_items(&grant["users"]).iter().cloned().chain(guests);
        vec![
            format_cell(&grant["role"]),
            format_cell(&grant["namespace"]),
            format_cell(&grant["covers"]),
            if grant["users"].is_null() { names("users") } else { join_cells(&users.collect()) },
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
