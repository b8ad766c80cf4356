//! `role`: what each role allows.
//!
//! Invariants: a missing or empty argument removes nothing; a command that takes rights away says on standard error how
//! to put them back.

use super::rules::{
    describe_rule, format_field, format_names_field, format_permissions_field, format_rule, options_to_rules,
    rule_to_option, split_rules_by_action,
};
use super::tokens::{ROLES, USERS, resource_exists, send_and_print, send_and_report, try_fetch, try_get};
use crate::args::{RoleCommand, RoleReplace, RoleSet};
use crate::client::{Kind, Method, Request, quote};
use serde_json::json;
use tenure_messages::access::{LoginMethods, Role, Rule, UserList};
use tenure_shell::exit::CliError;
use tenure_shell::listing::fetch_and_print_list;
use tenure_shell::session::{Session, print_note};

fn role_request(method: Method, name: &str) -> Request {
    Request::for_named_resource(method, ROLES, name, "")
}

pub(crate) async fn run_role_command(session: &mut Session, command: &RoleCommand) -> Result<(), CliError> {
    match command {
        RoleCommand::List => {
            let describe: fn(&Rule) -> String = if session.out.is_terminal() { describe_rule } else { format_rule };
            let row =
                |role: &Role| vec![role.name.clone(), role.rules.iter().map(describe).collect::<Vec<_>>().join("; ")];
            fetch_and_print_list(session, ROLES, "roles", &["NAME", "ALLOWS"], row).await
        }
        RoleCommand::Show(role) => show_role(session, &role.name).await,
        RoleCommand::Add(set) => {
            let name = &set.name;
            if resource_exists(session, &role_request(Method::Get, name)).await? {
                let hint = "`tenure role grant` adds permissions to it, and `tenure role set` replaces them";
                return Err(CliError::other(format!("role {name} already exists")).with_hint(hint.to_owned()));
            }
            change_rules(session, set, Method::Put, "rules").await
        }
        RoleCommand::Set(set) => replace_rules(session, set).await,
        RoleCommand::Grant(set) => change_rules(session, set, Method::Patch, "grant").await,
        RoleCommand::Revoke(set) => change_rules(session, set, Method::Patch, "revoke").await,
        RoleCommand::Rename { name, new_name } => {
            let request = role_request(Method::Patch, name).with_json_body(&json!({"name": new_name}));
            send_and_report(session, &request, &format!("renamed role {name} to {new_name}")).await?;
            if try_get::<LoginMethods>(session, "/v1/auth/login").await.is_some_and(|methods| methods.oidc.is_some()) {
                print_note(&format!("if a rule in oidc-roles assigns the role {name}, change it there too"));
            }
            Ok(())
        }
        RoleCommand::Remove(role) => {
            send_and_report(session, &role_request(Method::Delete, &role.name), &format!("deleted role {}", role.name))
                .await
        }
    }
}

async fn show_role(session: &mut Session, name: &str) -> Result<(), CliError> {
    let mut lines = format_field("role", [name.to_owned()]);
    // The caller may lack the permission to list users.
    if let Some(UserList { users }) = try_get(session, USERS).await {
        let holders = users.into_iter().filter(|user| user.roles.iter().any(|role| role == name));
        lines.extend(format_names_field("users", &holders.map(|user| user.name).collect::<Vec<_>>()));
    }
    let describe = |role: &Role| [lines, format_permissions_field(Some(&role.rules))].concat();
    send_and_print(session, &role_request(Method::Get, name), describe).await.map(drop)
}

async fn replace_rules(session: &mut Session, RoleReplace { role, none }: &RoleReplace) -> Result<(), CliError> {
    let is_empty = options_to_rules(role).is_empty();
    if *none && !is_empty {
        return Err(CliError::Usage("--none and permissions are both given: use only one".to_owned()));
    }
    if is_empty && !none && may_have_rules(session, &role.name).await? {
        let name = quote(role.name.as_bytes());
        let hint = format!(
            "to remove all permissions, run `tenure role set {name} --none`. To see them, run `tenure role show {name}`"
        );
        return Err(CliError::Usage("you gave no permissions: nothing was changed".to_owned()).with_hint(hint));
    }
    change_rules(session, role, Method::Put, "rules").await
}

/// With `--curl`, it cannot ask.
async fn may_have_rules(session: &Session, name: &str) -> Result<bool, CliError> {
    if session.is_curl_mode() {
        return Ok(true);
    }
    match session.client.send(&role_request(Method::Get, name)).await {
        Err(error) if error.kind() == Kind::NotFound => Ok(false),
        answer => Ok(answer?.json::<Role>().map(|role| !role.builtin && !role.rules.is_empty())?),
    }
}

/// Sends the rules as `field`, and shows which rights were added and removed.
async fn change_rules(session: &mut Session, set: &RoleSet, method: Method, field: &str) -> Result<(), CliError> {
    let (name, rules) = (&set.name, options_to_rules(set));
    if rules.is_empty() && method == Method::Patch {
        return Err(CliError::Usage(format!(
            "specify the permission to {field}, such as --read app/ or --take-lock deploy"
        )));
    }
    let before = try_fetch::<Role>(session, &role_request(Method::Get, name)).await;
    let request = role_request(method, name).with_json_body(&json!({field: rules}));
    let verb = if before.is_none() && method == Method::Put { "created" } else { "updated" };
    let after = send_and_print(session, &request, |_: &Role| vec![format!("{verb} role {name}")]).await?;
    // A new role has no difference to show.
    let (Some(before), Some(after)) = (before.filter(|role| !role.builtin), after) else { return Ok(()) };
    let (before, after) = (split_rules_by_action(&before.rules), split_rules_by_action(&after.rules));
    let removed: Vec<&Rule> = before.iter().filter(|rule| !after.contains(rule)).collect();
    after
        .iter()
        .filter(|rule| !before.contains(rule))
        .for_each(|rule| print_note(&format!("added: {}", describe_rule(rule))));
    removed.iter().for_each(|rule| print_note(&format!("removed: {}", describe_rule(rule))));
    if !removed.is_empty() {
        let options: Vec<String> = removed.into_iter().map(rule_to_option).collect();
        print_note(&format!("to undo this: tenure role grant {} {}", quote(name.as_bytes()), options.join(" ")));
    }
    Ok(())
}
