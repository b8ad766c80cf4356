//! `namespace`: managing namespaces and their limits.

use super::accounts::{at, change, with_json};
use super::listing::{joined, list, text};
use crate::cli::args::{NamespaceCommand, NamespaceSet};
use crate::cli::exit::{CONDITION_FAILED, CliError};
use crate::cli::session::Session;
use crate::client::{Method, Request, duration_text};
use serde_json::{Value, json};

const NAMESPACES: &str = "/v1/namespaces";

/// Formats a usage as `USED of LIMIT`, or as `USED` if there is no limit.
fn usage(namespace: &Value, name: &str) -> String {
    match &namespace[format!("max_{name}")] {
        Value::Null => text(&namespace[name]),
        limit => format!("{} of {limit}", namespace[name]),
    }
}

fn row(namespace: &Value) -> Vec<String> {
    let [keys, bytes, leases] = ["keys", "bytes", "leases"].map(|name| usage(namespace, name));
    vec![
        text(&namespace["name"]),
        text(&namespace["revision"]),
        keys,
        bytes,
        leases,
        text(&namespace["max_history"]),
        joined(&namespace["hosts"]),
    ]
}

fn wanted(set: &NamespaceSet) -> Value {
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
        wanted["max_history"] = json!(limit.0.map(duration_text));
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

pub(in crate::cli) async fn namespace(session: &mut Session, command: &NamespaceCommand) -> Result<(), CliError> {
    match command {
        NamespaceCommand::List => {
            let columns = ["NAME", "REVISION", "KEYS", "BYTES", "LEASES", "HISTORY", "HOSTS"];
            list(session, NAMESPACES, "namespaces", &columns, row).await
        }
        NamespaceCommand::Create(set) => {
            let mut body = wanted(set);
            body["name"] = json!(set.of.name);
            let said = format!("namespace {0} is there: --ns {0}, or TENURE_NAMESPACE, works in it", set.of.name);
            change(session, &with_json(Method::Post, NAMESPACES, &body), &said).await
        }
        NamespaceCommand::Show(of) => show(session, &Request::new(Method::Get, at(NAMESPACES, &of.name))).await,
        NamespaceCommand::Set(set) => {
            show(session, &with_json(Method::Patch, at(NAMESPACES, &set.of.name), &wanted(set))).await
        }
        NamespaceCommand::Delete(delete) => {
            let name = &delete.of.name;
            let request = Request::new(Method::Delete, at(NAMESPACES, name)).maybe("confirm", delete.confirm.as_ref());
            let outcome = change(session, &request, &format!("namespace {name} is gone")).await;
            outcome.map_err(|error| match error.exit_code() {
                CONDITION_FAILED => error.advised(format!("`--confirm {name}` does it")),
                _ => error,
            })
        }
    }
}

async fn show(session: &mut Session, request: &Request) -> Result<(), CliError> {
    let Some(found) = session.fetch_for_human::<Value>(request).await? else { return Ok(()) };
    let names = ["name", "revision", "keys", "bytes", "leases", "history", "hosts"];
    names.iter().zip(row(&found)).try_for_each(|(name, value)| session.out.line(format!("{name:<10} {value}")))
}
