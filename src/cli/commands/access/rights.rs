//! `whoami` and `can`: what a user may do, and who may do something.
//!
//! It must not work out any right itself: the members answer.

use super::guests::{guest_request, list_namespace_roles};
use super::rules::{describe_rule, format_field, format_names_field, format_permissions_field, parse_key_pattern};
use super::tokens::{json_request, send_and_print, try_fetch};
use super::users::user_request;
use crate::args::{Action, Can};
use crate::client::{Method, Request, WHOAMI};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::ValueEnum as _;
use serde_json::{Value, json};
use tenure_messages::access::{Caller, Grant, Guest, PermissionCheck, Rule, User};
use tenure_shell::exit::{CliError, DENIED, NOT_FOUND};
use tenure_shell::listing::{format_cell, join_cells, send_and_print_list};
use tenure_shell::session::Session;

const CHECK: &str = "/v1/auth/check";

pub(crate) async fn whoami(session: &mut Session) -> Result<(), CliError> {
    send_and_print(session, &Request::new(Method::Get, WHOAMI), describe_caller).await.map(drop)
}

fn describe_caller(caller: &Caller) -> Vec<String> {
    let Some(user) = caller.user.as_deref() else {
        return vec!["authentication is off, so every request is allowed".to_owned()];
    };
    let user = if caller.is_guest { format!("{user} (guest)") } else { user.to_owned() };
    let namespace = Some(caller.namespace.as_str()).filter(|name| *name != "default");
    let method = caller.via.as_deref().map(|via| if via == "mtls" { "client certificate" } else { via });
    let guest_roles =
        list_namespace_roles(&caller.namespace_roles).into_iter().map(|role| match role.rsplit_once('@') {
            Some((role, namespace)) => format!("{role} in namespace {namespace}"),
            None => role,
        });
    [
        format_field("user", [user]),
        format_field("namespace", namespace.map(str::to_owned)),
        format_field("credentials", method.map(str::to_owned)),
        format_names_field("roles", &caller.roles),
        format_permissions_field(caller.rules.as_deref()),
        format_field("guest roles", guest_roles),
    ]
    .concat()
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
    let describe =
        |found: &PermissionCheck| vec![format!("{}: {}", if found.allowed { "yes" } else { "no" }, found.because)];
    let found = send_and_print(session, &json_request(Method::Post, CHECK, &question), describe).await?;
    if found.is_none_or(|found| found.allowed) { Ok(()) } else { Err(CliError::SilentExit(DENIED)) }
}

/// Asks whether the caller may read a key. An error counts as "no".
pub(in crate::commands) async fn can_read_key(session: &Session, key: &[u8]) -> bool {
    let mut request = json_request(Method::Post, CHECK, &json!({"action": "read", "key_base64": STANDARD.encode(key)}));
    request.read_only = true;
    try_fetch::<PermissionCheck>(session, &request).await.is_some_and(|check| check.allowed)
}

/// Prints the rights of one of the namespace's own users, or else of its guest of that name.
async fn list_rights_of(session: &mut Session, name: &str) -> Result<(), CliError> {
    let describe = |rules: Option<&[Rule]>| match rules {
        Some([]) => vec![format!("{name} has no permissions")],
        rules => rules.into_iter().flatten().map(|rule| format!("{name} may {}", describe_rule(rule))).collect(),
    };
    let request = user_request(Method::Get, name).flag("details", true);
    let own = send_and_print(session, &request, |user: &User| describe(user.rules.as_deref())).await;
    let guest = guest_request(Method::Get, name);
    if own.as_ref().is_err_and(|error| error.exit_code() == NOT_FOUND)
        && try_fetch::<Guest>(session, &guest).await.is_some()
    {
        return send_and_print(session, &guest, |guest: &Guest| describe(guest.rules.as_deref())).await.map(drop);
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
        (None, Action::Read | Action::ReadMasked | Action::Write | Action::Lock | Action::Take) => {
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
    let is_terminal = session.out.is_terminal();
    let access = if is_terminal {
        format!("MAY {}", format_cell(&question["action"]).to_uppercase())
    } else {
        "COVERS".to_owned()
    };
    let row = |grant: &Grant| {
        let covers = match grant.covers.as_str() {
            "all" if is_terminal => "yes",
            "part" if is_terminal => "only some of it",
            "indirect" if is_terminal => "indirectly (can get a copy of all data)",
            covers => covers,
        };
        let hidden = || "(hidden)".to_owned();
        let guests = grant.guests.iter().map(|guest| format!("{guest} (guest)"));
        let users = grant.users.as_ref().map_or_else(hidden, |users| join_cells(users.iter().cloned().chain(guests)));
        let claims = grant.oidc_claims.as_ref().map_or_else(hidden, join_cells);
        vec![grant.role.clone(), grant.namespace.clone(), covers.to_owned(), users, claims]
    };
    let columns = ["ROLE", "NAMESPACE", &access, "USERS", "IDENTITY PROVIDER"];
    send_and_print_list(session, &who_can_request(question), "grants", &columns, row).await
}
