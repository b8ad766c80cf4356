//! `guest`: the roles that the cluster's users have in a namespace.

use super::holdings::report_leases;
use super::rules::{describe_roles, format_field, format_names_field, format_permissions_field};
use super::tokens::{resource_exists, send_and_print, try_fetch};
use crate::args::{GuestCommand, GuestName, GuestSet, UserRemove};
use crate::client::{Method, Request, quote};
use serde_json::json;
use std::collections::BTreeMap;
use tenure_messages::access::{Guest, Removal};
use tenure_shell::exit::CliError;
use tenure_shell::listing::{fetch_and_print_list, join_cells};
use tenure_shell::session::{Session, print_note};

const GUESTS: &str = "/v1/guests";

pub(super) fn guest_request(method: Method, name: &str) -> Request {
    Request::for_named_resource(method, GUESTS, name, "")
}

/// Returns the roles that an account has in namespaces, each as `ROLE@NAMESPACE`.
pub(super) fn list_namespace_roles(roles: &BTreeMap<String, Vec<String>>) -> Vec<String> {
    roles.iter().flat_map(|(namespace, roles)| roles.iter().map(move |role| format!("{role}@{namespace}"))).collect()
}

pub(crate) async fn run_guest_command(session: &mut Session, command: &GuestCommand) -> Result<(), CliError> {
    match command {
        GuestCommand::List => {
            let row = |guest: &Guest| vec![guest.name.clone(), join_cells(&guest.roles)];
            fetch_and_print_list(session, GUESTS, "guests", &["NAME", "ROLES"], row).await
        }
        GuestCommand::Show(GuestName { name }) => {
            let describe = |guest: &Guest| {
                [
                    format_field("guest", [name.clone()]),
                    format_names_field("roles", &guest.roles),
                    format_permissions_field(guest.rules.as_deref()),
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
            let said = format!("granted {name} guest access to {place}, with {}", describe_roles(roles));
            change_roles(session, name, roles, &request, &said).await.map(drop)
        }
        GuestCommand::Remove(UserRemove { name, all }) => {
            let request = guest_request(Method::Delete, name).flag("all", *all);
            let answer = change_roles(session, name, &[], &request, &format!("removed guest {name}")).await?;
            report_leases(&answer.holdings.unwrap_or_default(), *all, "guest", name);
            Ok(())
        }
    }
}

/// Sends a request that leaves a guest with `roles`, and says how to bring back those that it removes. The result
/// is empty unless the request removes the guest.
async fn change_roles(
    session: &mut Session,
    name: &str,
    roles: &[String],
    request: &Request,
    said: &str,
) -> Result<Removal, CliError> {
    let before = try_fetch::<Guest>(session, &guest_request(Method::Get, name)).await;
    let before = before.map(|guest| guest.roles).unwrap_or_default();
    let answer = send_and_print(session, request, |_| vec![said.to_owned()]).await?;
    if before.iter().any(|had| !roles.contains(had)) {
        let words: Vec<String> = before.iter().map(|word| quote(word.as_bytes())).collect();
        print_note(&format!("to undo this: tenure guest set {} {}", quote(name.as_bytes()), words.join(" ")));
    }
    Ok(answer.unwrap_or_default())
}
