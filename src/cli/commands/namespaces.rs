//! `namespace`: managing namespaces and their limits.

use super::accounts::{json_request, resource_path, send_and_report};
use super::listing::{fetch_and_print_list, format_cell, join_cells};
use crate::cli::args::{NamespaceCommand, NamespaceSet};
use crate::cli::exit::{CONDITION_FAILED, CliError};
use crate::cli::session::Session;
use crate::client::{Method, Request, format_api_duration};
use serde_json::{Value, json};

const NAMESPACES: &str = "/v1/namespaces";

/// Formats a usage as `USED of LIMIT`, or as `USED` if there is no limit.
fn format_usage(namespace: &Value, name: &str) -> String {
    match &namespace[format!("max_{name}")] {
        Value::Null => format_cell(&namespace[name]),
        limit => format!("{} of {limit}", namespace[name]),
    }
}

fn namespace_table_row(namespace: &Value) -> Vec<String> {
    let [keys, bytes, leases] = ["keys", "bytes", "leases"].map(|name| format_usage(namespace, name));
    vec![
        format_cell(&namespace["name"]),
        format_cell(&namespace["revision"]),
        keys,
        bytes,
        leases,
        format_cell(&namespace["max_history"]),
        join_cells(&namespace["hosts"]),
    ]
}

fn settings_to_json(set: &NamespaceSet) -> Value {
    let mut wanted = json!({});
    if let Some(limit) = set.max_keys {
        wanted["max_keys"] = json!(limit.0);
    }
    if let Some(bytes) = set.max_bytes {
        wanted["max_bytes"] = json!(bytes);
    }
    if let Some(limit) = set.max_leases {
        wanted["max_leases"] = json!(limit.0);
    }
    if let Some(limit) = set.max_history {
        wanted["max_history"] = json!(limit.0.map(format_api_duration));
    }
    for (name, limit) in [("max_requests", set.max_requests), ("max_watches", set.max_watches)] {
        if let Some(limit) = limit {
            wanted[name] = json!(limit.0);
        }
    }
    if let Some(hosts) = &set.hosts {
        let hosts: Vec<_> = hosts.iter().filter(|host| !host.is_empty()).collect();
        wanted["hosts"] = json!(hosts);
    }
    wanted
}

pub(in crate::cli) async fn run_namespace_command(
    session: &mut Session,
    command: &NamespaceCommand,
) -> Result<(), CliError> {
    match command {
        NamespaceCommand::List => {
            let columns = ["NAME", "REVISION", "KEYS", "BYTES", "LEASES", "HISTORY", "HOSTS"];
            fetch_and_print_list(session, NAMESPACES, "namespaces", &columns, namespace_table_row).await
        }
        NamespaceCommand::Create(set) => {
            let mut body = settings_to_json(set);
            body["name"] = json!(set.of.name);
            let said = format!("namespace {0} is there: --ns {0}, or TENURE_NAMESPACE, works in it", set.of.name);
            send_and_report(session, &json_request(Method::Post, NAMESPACES, &body), &said).await
        }
        NamespaceCommand::Show(of) => {
            send_and_print_namespace(session, &Request::new(Method::Get, resource_path(NAMESPACES, &of.name))).await
        }
        NamespaceCommand::Set(set) => {
            send_and_print_namespace(
                session,
                &json_request(Method::Patch, resource_path(NAMESPACES, &set.of.name), &settings_to_json(set)),
            )
            .await
        }
        NamespaceCommand::Delete(delete) => {
            let name = &delete.of.name;
            let request = Request::new(Method::Delete, resource_path(NAMESPACES, name))
                .with_optional_param("confirm", delete.confirm.as_ref());
            let outcome = send_and_report(session, &request, &format!("namespace {name} is gone")).await;
            outcome.map_err(|error| match error.exit_code() {
                CONDITION_FAILED => error.with_hint(format!("to delete it anyway, add `--confirm {name}`")),
                _ => error,
            })
        }
    }
}

async fn send_and_print_namespace(session: &mut Session, request: &Request) -> Result<(), CliError> {
    let Some(found) = session.fetch_or_print_json::<Value>(request).await? else { return Ok(()) };
    let names = ["name", "revision", "keys", "bytes", "leases", "history", "hosts"];
    names
        .iter()
        .zip(namespace_table_row(&found))
        .try_for_each(|(name, value)| session.out.print_line(format!("{name:<10} {value}")))
}
