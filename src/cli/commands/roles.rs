//! `role`: what each role allows.
//!
//! Invariant: a command that takes rights away says on standard error how to put them back.

use super::accounts::{ROLES, USERS, change, look_up, send_and_print};
use super::listing::{items, joined, list, text};
use super::rules::{describe_rights, describe_rule, parse_options, split_actions, write_option};
use crate::cli::args::{RoleCommand, RoleSet};
use crate::cli::exit::CliError;
use crate::cli::session::{Session, note};
use crate::client::{Method, Request, quote};
use serde_json::{Value, json};

fn on_role(method: Method, name: &str) -> Request {
    Request::on_name(method, ROLES, name, "")
}

pub(in crate::cli) async fn role(session: &mut Session, command: &RoleCommand) -> Result<(), CliError> {
    match command {
        RoleCommand::List => {
            let row = |role: &Value| {
                vec![
                    text(&role["name"]),
                    items(&role["rules"]).iter().map(describe_rule).collect::<Vec<_>>().join("; "),
                ]
            };
            list(session, ROLES, "roles", &["NAME", "ALLOWS"], row).await
        }
        RoleCommand::Show(role) => show_role(session, &role.name).await,
        RoleCommand::Set(set) => change_rules(session, set, Method::Put, "rules").await,
        RoleCommand::Grant(set) => change_rules(session, set, Method::Patch, "grant").await,
        RoleCommand::Revoke(set) => change_rules(session, set, Method::Patch, "revoke").await,
        RoleCommand::Rename { name, new_name } => {
            let request = on_role(Method::Patch, name).json(&json!({"name": new_name}));
            change(session, &request, &format!("role {name} is now called {new_name}")).await?;
            if look_up(session, &Request::new(Method::Get, "/v1/auth/login")).await["oidc"].is_object() {
                note(&format!("if a rule in oidc-roles gives the role {name}, change it there too"));
            }
            Ok(())
        }
        RoleCommand::Remove(role) => {
            change(session, &on_role(Method::Delete, &role.name), &format!("role {} is gone", role.name)).await
        }
    }
}

async fn show_role(session: &mut Session, name: &str) -> Result<(), CliError> {
    let found = look_up(session, &Request::new(Method::Get, USERS)).await;
    let holders = items(&found["users"]).iter().filter(|user| items(&user["roles"]).contains(&json!(name)));
    let holders: Value = holders.map(|user| user["name"].clone()).collect();
    let title = if found.is_null() { name.to_owned() } else { format!("{name}, with the users {}", joined(&holders)) };
    send_and_print(session, &on_role(Method::Get, name), |role| [vec![title], describe_rights(&role["rules"])].concat())
        .await
        .map(drop)
}

/// Sends the rules as `field`, and shows which rights were added and removed.
async fn change_rules(session: &mut Session, set: &RoleSet, method: Method, field: &str) -> Result<(), CliError> {
    let (name, rules) = (&set.name, parse_options(set));
    if rules.is_empty() && method == Method::Patch {
        return Err(CliError::Usage(format!("name the right to {field}, such as --read app/ or --take-lock deploy")));
    }
    let before = look_up(session, &on_role(Method::Get, name)).await;
    let request = on_role(method, name).json(&json!({field: rules}));
    let after = send_and_print(session, &request, |_| vec![format!("role {name} is as said")]).await?;
    // A new role has no difference to show.
    let Some(after) = after.filter(|_| before["builtin"] == false) else { return Ok(()) };
    let (before, after) = (split_actions(&before["rules"]), split_actions(&after["rules"]));
    let removed: Vec<&Value> = before.iter().filter(|rule| !after.contains(rule)).collect();
    after
        .iter()
        .filter(|rule| !before.contains(rule))
        .for_each(|rule| note(&format!("added: {}", describe_rule(rule))));
    removed.iter().for_each(|rule| note(&format!("removed: {}", describe_rule(rule))));
    if !removed.is_empty() {
        let options: Vec<String> = removed.into_iter().map(write_option).collect();
        note(&format!(
            "to put that back: {} role grant {} {}",
            session.command_prefix(),
            quote(name.as_bytes()),
            options.join(" ")
        ));
    }
    if after.is_empty() && method == Method::Put {
        note("to look at a role without changing it, use `tenure role show`");
    }
    Ok(())
}
