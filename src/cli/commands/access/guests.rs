//! `guest`: the roles that the cluster's users have in a namespace.

use super::holdings::report_leases;
use super::rules::{describe_roles, format_field, format_names_field, format_permissions_field};
use super::tokens::{fetch_or_null, resource_exists, send_and_print};
use crate::args::{GuestCommand, GuestName, GuestSet, UserRemove};
use crate::client::{Method, Request, quote};
use crate::commands::listing::{array_items, fetch_and_print_list, format_cell, join_cells};
use crate::exit::CliError;
use crate::session::{Session, print_note};
use serde_json::{Value, json};

const GUESTS: &str = "/v1/guests";

pub(super) fn guest_request(method: Method, name: &str) -> Request {
    Request::for_named_resource(method, GUESTS, name, "")
}

/// Returns the roles that an account has in namespaces, each as `ROLE@NAMESPACE`.
pub(super) fn list_namespace_roles(user: &Value) -> Vec<String> {
    let namespaces = user["namespace_roles"].as_object().into_iter().flatten();
    let each = namespaces.flat_map(|(namespace, roles)| array_items(roles).iter().map(move |role| (role, namespace)));
    each.map(|(role, namespace)| format!("{}@{namespace}", format_cell(role))).collect()
}

pub(crate) async fn run_guest_command(session: &mut Session, command: &GuestCommand) -> Result<(), CliError> {
    match command {
        GuestCommand::List => {
            let row = |guest: &Value| vec![format_cell(&guest["name"]), join_cells(&guest["roles"])];
            fetch_and_print_list(session, GUESTS, "guests", &["NAME", "ROLES"], row).await
        }
        GuestCommand::Show(GuestName { name }) => {
            let describe = |guest: &Value| {
                [
                    format_field("guest", [name.clone()]),
                    format_names_field("roles", &guest["roles"]),
                    format_permissions_field(&guest["rules"]),
                ]
                .concat()
            };
            send_and_print(session, &guest_request(Method::Get, name), describe).await.map(drop)
        }
        GuestCommand::Add(GuestSet { name, roles }) | GuestCommand::Set(GuestSet { name, roles }) => {
            if matches!(command, GuestCommand::Add(_))
                && resource_exists(session, &guest_request(Method::Get, name)).await?
            {
                let hint = "`tenure guest set` replaces a guest's roles";
                return Err(CliError::other(format!("{name} is already a guest")).with_hint(hint.to_owned()));
            }
            let request = guest_request(Method::Put, name).with_json_body(&json!({"roles": roles}));
            let place =
                session.client.namespace().map_or_else(|| "this namespace".to_owned(), |of| format!("namespace {of}"));
            let said = format!("granted {name} guest access to {place}, with {}", describe_roles(&json!(roles)));
            change_roles(session, name, roles, &request, &said).await.map(drop)
        }
        GuestCommand::Remove(UserRemove { name, all }) => {
            let request = guest_request(Method::Delete, name).flag("all", *all);
            let answer = change_roles(session, name, &[], &request, &format!("removed guest {name}")).await?;
            report_leases(&answer["holdings"], *all, "guest", name);
            Ok(())
        }
    }
}

/// Sends a request that leaves a guest with `roles`, and says how to bring back those that it removes.
async fn change_roles(
    session: &mut Session,
    name: &str,
    roles: &[String],
    request: &Request,
    said: &str,
) -> Result<Value, CliError> {
    let before = fetch_or_null(session, &guest_request(Method::Get, name)).await;
    let before: Vec<&str> = array_items(&before["roles"]).iter().filter_map(Value::as_str).collect();
    let answer = send_and_print(session, request, |_| vec![said.to_owned()]).await?;
    if before.iter().any(|had| !roles.iter().any(|role| role == had)) {
        let words: Vec<String> = [name].into_iter().chain(before).map(|word| quote(word.as_bytes())).collect();
        print_note(&format!("to undo this: tenure guest set {}", words.join(" ")));
    }
    Ok(answer.unwrap_or_default())
}
